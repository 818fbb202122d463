// The page: the menu, the messages, and the view for the current address. Start reading here.
//
//   place.js    the current view          api.js       all requests           texts.js   all texts, in all languages
//   live.js     how a view reads          reading.js   the state of its data  standing.js  draws that state
//   action.js   how the user writes       table.js     all lists              parts.js   small components

import { Access } from './access.js';
import { Said } from './action.js';
import { signedOut } from './api.js';
import { Changes } from './changes.js';
import { agent, cluster, datacenters, useDatacenter, useServers } from './cluster.js';
import { watchContact } from './contact.js';
import { Etcd } from './etcd.js';
import { Cluster } from './hosts.js';
import { html, render, useEffect, useErrorBoundary, useRef } from './html.js';
import { Intentions } from './intentions.js';
import { Keys } from './keys.js';
import { Locks } from './locks.js';
import { Node, Nodes } from './nodes.js';
import { Overview } from './overview.js';
import { datacenter, link, linkIn, place } from './place.js';
import { Service, Services } from './services.js';
import { remembered, useShared } from './shared.js';
import { Standing } from './standing.js';
import { LANGUAGES, language, t } from './texts.js';
import { SignIn, Token, bearer } from './token.js';
import { Usage } from './usage.js';
import { ZooKeeper } from './zookeeper.js';

export const VIEWS = {
  overview: Overview,
  services: (at) => (at.name ? html`<${Service} key=${at.name} ...${at} />` : html`<${Services} ...${at} />`),
  nodes: (at) => (at.name ? html`<${Node} key=${at.name} ...${at} />` : html`<${Nodes} ...${at} />`),
  cluster: Cluster,
  intentions: Intentions,
  keys: Keys,
  key: Keys,
  locks: Locks,
  sessions: Locks,
  changes: Changes,
  etcd: Etcd,
  zookeeper: ZooKeeper,
  usage: Usage,
  tokens: Access,
  policies: Access,
  roles: Access,
  oidc: () => null,
};

/** What the menu shows, with the views that belong to each. */
const MENU = {
  overview: ['overview'],
  services: ['services'],
  nodes: ['nodes'],
  cluster: ['cluster'],
  intentions: ['intentions'],
  keys: ['keys', 'key'],
  locks: ['locks', 'sessions'],
  changes: ['changes'],
  etcd: ['etcd'],
  zookeeper: ['zookeeper'],
  usage: ['usage'],
  access: ['tokens', 'policies', 'roles'],
};

const theme = remembered('theme', '');
theme.listeners.add((value) => (document.documentElement.dataset.theme = value));

function Page() {
  const at = useShared(place);
  const tongue = useShared(language);
  const main = useRef();
  const signingIn = useShared(signedOut);
  const View = signingIn ? SignIn : VIEWS[at.view];
  const group = Object.keys(MENU).find((name) => MENU[name].includes(at.view));

  useEffect(() => {
    document.documentElement.lang = tongue;
    const what = at.name || t(group ?? 'lost.page');
    document.title = [what, datacenter, 'quorate'].filter(Boolean).join(' · ');
  }, [at.view, at.name, tongue]);
  // If the link that had the focus is gone, the focus moves to the new heading.
  useEffect(() => {
    if (document.activeElement === document.body) main.current.querySelector('h1')?.focus({ preventScroll: true });
  }, [at.view, at.name]);

  return html`
    <a class="skip" href="#main" onClick=${(event) => (event.preventDefault(), main.current.focus())}>${t('skip')}</a>
    <${Aside} view=${at.view} />
    <main id="main" ref=${main} tabindex="-1">
      <${Standing} />
      <${Guard} key=${group}>
        ${View
          ? html`<${View} ...${at} />`
          : html`<h1 tabindex="-1">${t('lost.page')}</h1>
              <p><a href=${link('overview')}>${t('overview')}</a></p>`}
      <//>
    </main>
    <${Said} />
  `;
}

function Aside({ view }) {
  const servers = useServers(useShared(cluster));
  const self = useShared(agent);
  const colours = useShared(theme);
  const tongue = useShared(language);
  const closed = useShared(bearer) !== undefined;
  const { shown, home } = useDatacenter();
  // The chosen one can be unknown. The order by distance would change under the pointer.
  const names = [...new Set([home, ...[...(datacenters.value.data ?? []), shown].sort()])].filter(Boolean);
  const nav = useRef();
  // On a phone the menu is wider than the window.
  useEffect(() => {
    const chosen = nav.current.querySelector('[aria-current]');
    if (chosen) nav.current.scrollLeft = chosen.offsetLeft - (nav.current.clientWidth - chosen.offsetWidth) / 2;
  }, [view, closed]);
  const next = { '': 'dark', dark: 'light', light: '' }[colours];
  return html`<header class="aside">
    <a class="brand" href=${link('overview')}>
      <${Quorum} of=${servers?.servers ?? []} />
      <span><strong>quorate</strong> ${names.length === 1 && html`<span class="faint">${shown}</span>`}</span>
    </a>
    ${names.length > 1 && html`<${Switch} names=${names} shown=${shown} />`}
    <nav ref=${nav} aria-label=${t('menu')}>
      ${Object.entries(MENU)
        .filter(([name]) => name !== 'access' || closed)
        .map(([name, views]) => html`<a href=${link(views[0])} aria-current=${views.includes(view) ? 'page' : undefined}>${t(name)}</a>`)}
    </nav>
    <div class="settings">
      <${Token} />
      ${LANGUAGES.filter(([code]) => code !== tongue).map(
        ([code, name]) =>
          html`<button type="button" class="quiet" lang=${code} onClick=${() => (language.value = code)}>${name}</button>`,
      )}
      <button type="button" class="quiet" onClick=${() => (theme.value = next)} title=${t('theme')}>
        <svg viewBox="0 0 16 16" aria-hidden="true"><path d="M8 1.5a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13Zm0 1.4v10.2A5.1 5.1 0 0 1 8 2.9Z" fill-rule="evenodd" /></svg>
        ${t(`theme.${colours}`)}
      </button>
      ${self && html`<p class="faint">${t('agent', { name: shown === home ? self.Config.NodeName : `${self.Config.NodeName}.${home}` })} · <a href="vendor/LICENSES.txt">${t('licences')}</a></p>`}
    </div>
  </header>`;
}

/** Opens the same view in another datacenter. */
function Switch({ names, shown }) {
  const choose = ({ target }) => {
    const chosen = target.value;
    // This page stays in its datacenter. It is seen again if the user refuses to leave a draft, or goes back.
    target.value = shown;
    location.assign(linkIn(chosen, place.value));
  };
  return html`<label class="datacenter">
    <span class="faint">${t('datacenter')}</span>
    <select value=${shown} autocomplete="off" onChange=${choose}>
      ${names.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
    </select>
  </label>`;
}

/** The servers as a ring of points, filled if the server is alive. The leader's point has a ring around it. */
function Quorum({ of }) {
  const servers = of.length ? of : [{ state: 'unknown' }];
  const radius = servers.length === 1 ? 0 : 10;
  const size = servers.length > 5 ? 3 : 4.2;
  const words = of.map(({ name, state }) => `${name}: ${t(`state.${state}`)}`).join(', ');
  return html`<svg class="quorum" viewBox="-18 -18 36 36" role="img" aria-label=${words || 'quorate'}>
    ${servers.map(({ state, leader }, at) => {
      const angle = (at / servers.length) * 2 * Math.PI - Math.PI / 2;
      const [cx, cy] = [radius * Math.cos(angle), radius * Math.sin(angle)];
      return html`<g class=${state}>
        <circle cx=${cx} cy=${cy} r=${size} />
        ${leader && html`<circle class="leads" cx=${cx} cy=${cy} r=${size + 2.2} />`}
      </g>`;
    })}
  </svg>`;
}

/** Shows an error in one view. The rest of the page continues to work. */
function Guard({ children }) {
  const [error] = useErrorBoundary();
  if (!error) return children;
  return html`<h1 tabindex="-1">${t('broken')}</h1>
    <pre class="hex">${error.stack ?? String(error)}</pre>
    <p class="buttons"><button type="button" onClick=${() => location.reload()}>${t('reload')}</button></p>`;
}

addEventListener('keydown', (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const typing = event.target.matches('input, textarea, select');
  if (event.key === '/' && !typing) {
    const search = document.querySelector('[data-search]');
    if (!search) return;
    event.preventDefault();
    search.focus();
    search.select();
  }
  // Escape closes the details next to a list, or leads back to the list.
  if (event.key === 'Escape' && !typing) {
    const up = document.querySelector('.close') ?? document.querySelector('p.path a');
    up?.click();
  }
});

// A token that may not see the cluster begins with the keys.
for (const { listeners } of [cluster, bearer]) {
  listeners.add(() => cluster.value.state === 'hidden' && bearer.value && /^#?\/?$/.test(location.hash) && location.replace(link('keys')));
}

watchContact();
render(html`<${Page} />`, document.body);
