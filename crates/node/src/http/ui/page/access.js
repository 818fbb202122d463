// Access control: tokens, and the policies and roles that say what their bearers may do.

import { KINDS, idOf, nameOf, sources, useAll } from './acl.js';
import { Grant } from './grant.js';
import { html } from './html.js';
import { arrows } from './list.js';
import { Grow, Search, Trouble } from './parts.js';
import { link, refine } from './place.js';
import { t } from './texts.js';
import { number, span } from './time.js';

export function Access({ view, name, search }) {
  const all = useAll();
  if (!all.policies) {
    // 401 is the answer of an agent that asks for no tokens.
    const off = all.error?.status === 401;
    return html`<h1 tabindex="-1">${t('access')}</h1>
      ${off ? html`<p class="empty">${t('access.off')}</p>` : html`<${Trouble} error=${all.error} />`}`;
  }
  const open = name || search.new;
  return html`
    <div class="pair ${open ? 'open' : ''}">
      <div class="pair-list">
        ${open ? html`<p class="title">${t('access')}</p>` : html`<h1 tabindex="-1">${t('access')}</h1>`}
        <nav class="choices" aria-label=${t('show')}>
          ${KINDS.map((kind) => html`<a href=${link(kind)} aria-current=${kind === view ? 'page' : undefined}>${t(kind)}</a>`)}
        </nav>
        <${List} key=${view} kind=${view} all=${all} current=${name} contains=${search.contains ?? ''} />
      </div>
      ${open && html`<div class="pair-detail"><${Grant} key=${`${view}/${name}`} kind=${view} id=${name} all=${all} contains=${search.contains} /></div>`}
    </div>
  `;
}

function List({ kind, all, current, contains }) {
  const wanted = contains.toLowerCase();
  const fits = (one) =>
    [idOf(one), one.Name, one.Description, ...sources(one)].some((text) => text?.toLowerCase().includes(wanted));
  const found = all[kind]?.filter(fits);
  return html`
    <${Search} value=${contains} label=${t('access.search')} onSearch=${(text) => refine({ contains: text })} />
    <p class="buttons">
      ${all.changes && html`<a class="button" href=${link(kind, '', { contains, new: 'yes' })}>${t(`new.${kind}`)}</a>`}
      <span class="end faint">${found?.length > 0 && t('here', { n: number(found.length) })}</span>
    </p>
    <${Trouble} error=${all.error} />
    ${found && !found.length && html`<p class="empty">${contains ? t('nothing.found') : t('roles.none')}</p>`}
    <ul class="rows" aria-label=${t(kind)} onKeyDown=${arrows}>
      <${Grow} items=${found ?? []}>
        ${(one) => html`<li key=${idOf(one)}>
          <a class="row short" href=${link(kind, idOf(one), { contains })} aria-current=${idOf(one) === current ? 'true' : undefined}>
            <strong class="name">${nameOf(one)}</strong>
            <span class="faint some">${kind === 'policies' ? one.Description : [...new Set(sources(one))].join(', ')}</span>
            <span class="faint when">${kind === 'tokens' ? ending(one) : usage(all.users?.get(one.ID))}</span>
          </a>
        </li>`}
      <//>
    </ul>
  `;
}

function ending({ ExpirationTime }) {
  return ExpirationTime && t('token.left', { left: span(Math.max(0, new Date(ExpirationTime) - Date.now()) / 1000) });
}

/** By how many tokens and roles something is used. */
function usage(users = []) {
  const tokens = users.filter(({ kind }) => kind === 'tokens').length;
  const roles = users.length - tokens;
  const parts = [tokens && t('tokens.n', { n: tokens }), roles && t('roles.n', { n: roles })];
  return parts.filter(Boolean).join(', ') || t('unused');
}
