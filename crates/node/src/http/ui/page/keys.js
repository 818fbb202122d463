// The keys: one folder at a time, a search through everything below it, and the open key next to the list.

import { act, get, keyPath, query } from './api.js';
import { useReplica } from './cluster.js';
import { folderOf } from './entry.js';
import { html, useEffect, useState } from './html.js';
import { LongList } from './list.js';
import { Question, Search, say } from './parts.js';
import { go, link, refine } from './place.js';
import { t } from './texts.js';
import { When, bytes, number } from './time.js';
import { NewKey, Replicated, Value } from './value.js';

export function Keys({ view, name, search }) {
  const [asking, setAsking] = useState(false);
  const [total, setTotal] = useState(0);
  const open = view === 'key';
  const { contains } = search;
  // A key that was opened from a search stays next to the results.
  const folder = open ? (search.in ?? folderOf(name)) : name;
  const replica = useReplica(folder);
  const found = contains ? { contains, in: folder } : {};
  return html`
    <div class="pair ${open || search.new ? 'open' : ''}">
      <div class="pair-list">
        ${!open && !search.new ? html`<h1 tabindex="-1">${t('keys')}</h1>` : html`<p class="title">${t('keys')}</p>`}
        <${Path} folder=${folder} />
        <${Search}
          value=${contains ?? ''}
          label=${folder ? t('keys.search.in', { folder }) : t('keys.search')}
          onSearch=${(text) => (open ? go('keys', folder, { contains: text }) : refine({ contains: text }))}
        />
        ${!open && !search.new && html`<${Replicated} replica=${replica} view="keys" name=${folder} />`}
        <p class="buttons">
          ${!replica && html`<a class="button" href=${link('keys', folder, { new: 'yes' })}>${t('new')}</a>`}
          <span class="end faint">${total > 0 && t('here', { n: number(total) })}</span>
          ${folder && total > 0 && !contains && !replica && html`<button type="button" class="quiet bad" onClick=${() => setAsking(true)}>${t('delete.folder')}</button>`}
        </p>
        <${LongList}
          path=${query('/v1/summary/keys', { prefix: folder, separator: contains ? '' : '/', contains })}
          kind="low"
          label=${t('keys')}
          empty=${contains ? t('nothing.found') : t('keys.none')}
          onAnswer=${(answer) => setTotal(answer.Total)}
          row=${(key) => html`<${Row} of=${key} folder=${folder} found=${found} current=${open && key.Key === name} />`}
        />
      </div>
      ${open && html`<div class="pair-detail"><${Value} key=${name} name=${name} search=${search} /></div>`}
      ${search.new && !open && html`<div class="pair-detail"><${NewKey} key=${folder} folder=${folder} wished=${search.wished} /></div>`}
    </div>
    ${asking && html`<${DeleteFolder} folder=${folder} onEnd=${() => setAsking(false)} />`}
  `;
}

/** Links to a folder and all folders above it. `to` gives an address, and `named` leaves out folders without a name. */
export function Path({ folder, named, to = (prefix) => link('keys', prefix) }) {
  const parts = folder.split('/').slice(0, -1);
  return html`<nav class="path mono" aria-label=${t('keys.path')}>
    <a href=${to('')}>${t('keys.all')}</a>
    ${parts.map((part, at) => (part || !named) && html`<span aria-hidden="true"> / </span><a href=${to(`${parts.slice(0, at + 1).join('/')}/`)}>${part || '␀'}</a>`)}
  </nav>`;
}

function Row({ of: { Key, Folder, Size, Session, ModifyIndex }, folder, found, current }) {
  // A key with the same name as its folder would have an empty name here.
  const shown = Key.slice(folder.length) || Key;
  return html`<a class="row key" href=${Folder ? link('keys', Key) : link('key', Key, found)} aria-current=${current ? 'true' : undefined}>
    <span class="mono name">${shown}</span>
    <span class="faint some">${Folder ? '' : Session ? t('key.locked') : bytes(Size)}</span>
    <span class="faint when"><${When} index=${ModifyIndex} /></span>
  </a>`;
}

function DeleteFolder({ folder, onEnd }) {
  const [total, setTotal] = useState();
  useEffect(() => {
    get(query('/v1/summary/keys', { prefix: folder, limit: 1 })).then(({ data }) => setTotal(data.Total));
  }, []);
  const yes = async () => {
    await act('DELETE', `${keyPath('/v1/kv/', folder)}?recurse`);
    say(t('deleted', { name: folder }));
    go('keys', folderOf(folder.slice(0, -1)));
  };
  return html`<${Question} title=${t('delete.title', { name: folder })} word=${folder} action=${t('delete')} onYes=${yes} onNo=${onEnd}>
    <p>${total === undefined ? '…' : t('delete.folder.text', { n: total, folder })}</p>
  <//>`;
}
