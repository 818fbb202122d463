// Access control: tokens, and the policies and roles that say what their bearers may do.

import { KINDS, idOf, nameOf, sources, useAll } from './acl.js';
import { Grant } from './grant.js';
import { html } from './html.js';
import { State } from './parts.js';
import { beside, link } from './place.js';
import { Filter, Table, matching } from './table.js';
import { t } from './texts.js';
import { dated, number, span } from './time.js';

export function Access({ view, name, search }) {
  const all = useAll();
  if (!all.policies) {
    return html`<h1 tabindex="-1">${t('access')}</h1>
      ${all.tokens === null && html`<p class="empty">${t('access.off')}</p>`}`;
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
  const found = matching(all[kind] ?? [], contains, (one) => [idOf(one), one.Name, one.Description, ...sources(one)]);
  return html`
    <${Filter} label=${t('access.search')} />
    <p class="buttons">
      ${all.changes && html`<a class="button" href=${link(kind, '', { contains, new: 'yes' })}>${t(`new.${kind}`)}</a>`}
      <span class="end faint">${found.length > 0 && t('here', { n: number(found.length) })}</span>
    </p>
    <${Table}
      label=${t(kind)}
      rows=${found}
      columns=${columnsOf(kind, all.users)}
      order="name"
      keyOf=${idOf}
      to=${(one) => beside(kind, idOf(one), { contains })}
      current=${(one) => idOf(one) === current}
      empty=${contains ? t('nothing.found') : t('roles.none')}
    />
  `;
}

function columnsOf(kind, users) {
  const name = { id: 'name', title: t('new.name'), main: true, look: 'loud', cell: nameOf, by: nameOf };
  const about = (one) => (kind === 'policies' ? (one.Description ?? '') : [...new Set(sources(one))].join(', '));
  const grants = { id: 'about', title: kind === 'policies' ? t('description') : t('allowed'), minor: true, look: 'faint', cell: about, by: about };
  if (kind !== 'tokens') {
    const of = (one) => users?.get(one.ID) ?? [];
    return [name, grants, { id: 'users', title: t('users'), width: 150, look: 'faint right', cell: (one) => usage(of(one)), by: (one) => of(one).length, descending: true }];
  }
  const created = (one) => Math.max(0, Date.parse(one.CreateTime) || 0);
  return [
    name,
    grants,
    { id: 'created', title: t('column.created'), width: 180, minor: true, named: true, look: 'faint', cell: (one) => created(one) && dated(new Date(created(one))), by: created, descending: true },
    { id: 'expires', title: t('token.ends'), width: 124, look: 'faint right', cell: ending, by: (one) => Date.parse(one.ExpirationTime) || Infinity },
  ];
}

function ending({ ExpirationTime }) {
  if (!ExpirationTime) return t('token.endless');
  const end = new Date(ExpirationTime);
  const left = (end - Date.now()) / 1000;
  return html`<time datetime=${ExpirationTime} title=${dated(end)}>
    ${left > 0 ? t('token.left', { left: span(left) }) : html`<${State} of="critical" word=${t('token.expired')} />`}
  </time>`;
}

/** By how many tokens and roles something is used. */
function usage(users) {
  const tokens = users.filter(({ kind }) => kind === 'tokens').length;
  const roles = users.length - tokens;
  const parts = [tokens && t('tokens.n', { n: tokens }), roles && t('roles.n', { n: roles })];
  return parts.filter(Boolean).join(', ') || t('unused');
}
