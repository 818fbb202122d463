// The current view. It is the part of the address after `#`, so a link to it can be shared.
//
// `#/services/web?contains=a` is { view: 'services', name: 'web', search: { contains: 'a' } }.
//
// The datacenter comes before the `#`, as in `/ui/?dc=dc2#/keys`. So every link keeps it, and a switch loads the page
// again. No draft, answer or unfinished action can get from one datacenter to another.

import { shared } from './shared.js';

const VIEWS = ['', ...'overview services nodes cluster intentions keys key locks sessions changes etcd zookeeper usage tokens policies roles'.split(' ')];
/** Views of Consul's page, by their names in its addresses, where the datacenter comes first: links to those lead here too. */
const CONSUL = {
  services: 'services',
  nodes: 'nodes',
  intentions: 'intentions',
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
  let dc;
  // There, access control is one level deeper.
  const there = rest[0] === 'acls' ? rest.slice(1) : rest;
  if (!VIEWS.includes(view) && CONSUL[there[0]]) {
    dc = decode(view).toLowerCase();
    [view, name] = [CONSUL[there[0]], there.slice(1).join('/').replace(CONSUL_ENDS, '')];
    if (view === 'keys' && name && !name.endsWith('/')) view = 'key';
  }
  return { dc, view: view || 'overview', name: decode(name), search: Object.fromEntries(new URLSearchParams(search)) };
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

/** The same for opening or closing details next to a table, which keeps its order and its page. */
export function beside(view, name, search) {
  const { sort, page } = place.value.search;
  return link(view, name, { ...search, sort, page });
}

/** The address of a view in a datacenter. */
export function linkIn(dc, { view, name, search }) {
  return `?${new URLSearchParams({ dc })}${link(view, name, search)}`;
}

export const place = shared(parse(location.hash));

// A link of Consul's page names its datacenter.
if (place.value.dc) history.replaceState(null, '', linkIn(place.value.dc, place.value));

/** The datacenter in the address. Empty for that of the agent. */
export const datacenter = (new URLSearchParams(location.search).get('dc') ?? '').toLowerCase();

addEventListener('hashchange', () => {
  const next = parse(location.hash);
  if (!next.dc || next.dc === datacenter) {
    place.value = next;
    return;
  }
  // The user can refuse to leave a draft. Then the address must still name what is shown.
  refine({});
  location.replace(linkIn(next.dc, next));
});

export function go(view, name, search) {
  location.hash = link(view, name, search);
}

/**
 * Returns the `go` for the end of an action that begins now. It does nothing if the user has gone elsewhere meanwhile,
 * and returns whether it has opened the view.
 */
export function goLater() {
  const from = location.hash;
  return (view, name, search) => {
    // `place` hears of a new address only later.
    const stayed = location.hash === from;
    if (stayed) go(view, name, search);
    return stayed;
  };
}

/** Changes the search in the address, without a new entry in the browser's history. */
export function refine(change) {
  const { view, name, search } = place.value;
  history.replaceState(null, '', link(view, name, { ...search, ...change }));
  place.value = parse(location.hash);
}
