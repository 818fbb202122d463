// The current view. It is the part of the address after `#`, so a link to it can be shared.
//
// `#/services/web?contains=a` is { view: 'services', name: 'web', search: { contains: 'a' } }.

import { shared } from './shared.js';

const VIEWS = ['', ...'overview services nodes keys key locks sessions changes tokens policies roles'.split(' ')];
/** Views of Consul's page, by their names in its addresses, where the datacenter comes first: links to those lead here too. */
const CONSUL = {
  services: 'services',
  nodes: 'nodes',
  kv: 'keys',
  'lock-sessions': 'sessions',
  tokens: 'tokens',
  policies: 'policies',
  roles: 'roles',
};
/** What stands behind a name there. */
const CONSUL_ENDS =
  /\/(instances|edit|topology|intentions|upstreams|tags|health-checks|service-instances|rtt|lock-sessions|metadata)$/;

export function parse(hash) {
  const [, path, search] = /^#?\/?([^?]*)\??(.*)$/s.exec(hash);
  let [view, ...rest] = path.split('/');
  let name = rest.join('/');
  // There, access control is one level deeper.
  const there = rest[0] === 'acls' ? rest.slice(1) : rest;
  if (!VIEWS.includes(view) && CONSUL[there[0]]) {
    [view, name] = [CONSUL[there[0]], there.slice(1).join('/').replace(CONSUL_ENDS, '')];
    if (view === 'keys' && name && !name.endsWith('/')) view = 'key';
  }
  return { view: view || 'overview', name: decode(name), search: Object.fromEntries(new URLSearchParams(search)) };
}

function decode(name) {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
}

/** The address of a view. */
export function link(view, name = '', search = {}) {
  const filled = Object.entries(search).filter(([, value]) => value);
  const text = new URLSearchParams(filled).toString();
  const path = encodeURIComponent(name).replaceAll('%2F', '/');
  return `#/${view}${name && `/${path}`}${text && `?${text}`}`;
}

export const place = shared(parse(location.hash));

addEventListener('hashchange', () => {
  place.value = parse(location.hash);
});

export function go(view, name, search) {
  location.hash = link(view, name, search);
}

/** Changes the search in the address, without a new entry in the browser's history. */
export function refine(change) {
  const { view, name, search } = place.value;
  history.replaceState(null, '', link(view, name, { ...search, ...change }));
  place.value = parse(location.hash);
}
