// The keys: one folder at a time, a search through everything below it, and the open key next to the list. A folder also
// has a history, drafts, a comparison, a rollout and a rule, each with its own file.

import { Question, say } from './action.js';
import { act, keyPath, query } from './api.js';
import { useReplica } from './cluster.js';
import { Compare } from './compare.js';
import { folderOf } from './entry.js';
import { changesToWrite, locksOf, wholeContent } from './folder.js';
import { Found } from './found.js';
import { html, useMemo, useState } from './html.js';
import { useOnce, useTask } from './live.js';
import { Log } from './log.js';
import { Choices, Field, Search } from './parts.js';
import { beside, go, goLater, link, refine } from './place.js';
import { Proposal } from './proposal.js';
import { Drafts } from './review.js';
import { Rollout } from './rollout.js';
import { FolderRule } from './rule.js';
import { Unversioned, effective, useRule, useRules } from './rules.js';
import { LiveTable, changedColumn } from './table.js';
import { t } from './texts.js';
import { bytes, number } from './time.js';
import { Export, Import } from './transfer.js';
import { NewKey, Replicated, Value } from './value.js';

/** The sides of a folder, by `show` in the address. `frame` draws a list, and what is open next to it. */
const SIDES = {
  keys: List,
  history: Log,
  drafts: Drafts,
  compare: ({ folder, search, frame }) => frame(html`<${Compare} key=${search.to} folder=${folder} target=${search.to} />`),
  rollout: ({ folder, frame }) => frame(html`<${Rollout} folder=${folder} />`),
  rule: ({ folder, frame }) => frame(html`<${FolderRule} folder=${folder} />`),
};

export function Keys({ view, name, search }) {
  const open = view === 'key';
  // A key that was opened from a search stays next to the results.
  const folder = open ? (search.in ?? folderOf(name)) : name;
  const side = !open && Object.hasOwn(SIDES, search.show) ? search.show : 'keys';
  const replica = useReplica(folder);
  // Most keys at the top are no configuration, so the list says nothing about their versions.
  const advises = !replica && (side === 'history' || (side === 'keys' && folder !== ''));
  const frame = (list, detail) => html`<div class="pair ${detail ? 'open' : ''}">
    <div class="pair-list">
      ${detail ? html`<p class="title">${t('keys')}</p>` : html`<h1 tabindex="-1">${t('keys')}</h1>`}
      <${Path} folder=${folder} to=${(prefix) => link('keys', prefix, { show: side !== 'keys' && side })} />
      <nav class="choices sides" aria-label=${t('show')}>
        ${Object.keys(SIDES).map(
          (one) => html`<a href=${link('keys', folder, { show: one !== 'keys' && one })} aria-current=${one === side ? 'page' : undefined}>${t(`side.${one}`)}</a>`,
        )}
      </nav>
      ${advises && !detail && html`<${Unversioned} folder=${folder} />`}
      ${list}
    </div>
    ${detail && html`<div class="pair-detail">${detail}</div>`}
  </div>`;
  // The list of keys stays, so that the search field keeps the focus.
  return html`<${SIDES[side]} key=${side === 'keys' ? '' : folder} folder=${folder} name=${open ? name : undefined} search=${search} frame=${frame} />`;
}

/** `name` is the open key. */
function List({ folder, name, search, frame }) {
  const [asking, setAsking] = useState(false);
  const [total, setTotal] = useState(0);
  const open = name !== undefined;
  const { contains, values, sort } = search;
  const replica = useReplica(folder);
  const found = contains ? { contains, values, in: folder } : {};
  const find = (change) => (open ? go('keys', folder, { contains, values, sort, ...change }) : refine({ ...change, page: '' }));
  const detail = open
    ? html`<${Value} key=${name} name=${name} search=${search} />`
    : search.new
      ? html`<${NewKey} key=${search.wished ?? folder} folder=${folder} wished=${search.wished} />`
      : search.import && html`<${Import} key=${folder} folder=${folder} />`;
  const list = html`
    <${Search} value=${contains ?? ''} label=${folder ? t('keys.search.in', { folder }) : t('keys.search')} onSearch=${(text) => find({ contains: text })} />
    ${!detail && html`<${Replicated} replica=${replica} view="keys" name=${folder} />`}
    <div class="buttons">
      ${!replica && html`<a class="button" href=${link('keys', folder, { new: 'yes' })}>${t('new')}</a>`}
      ${!replica && !detail && html`<${NewFolder} folder=${folder} />`}
      ${!replica && !detail && html`<a class="button quiet" href=${link('keys', folder, { import: 'yes' })}>${t('import')}</a>`}
      ${total > 0 && !contains && !detail && html`<${Export} folder=${folder} />`}
      <span class="end faint">${total > 0 && !(contains && values) && t('here', { n: number(total) })}</span>
      ${folder && total > 0 && !contains && !replica && html`<button type="button" class="quiet bad" onClick=${() => setAsking(folder)}>${t('delete.folder')}</button>`}
    </div>
    ${contains &&
    html`<${Choices}
      label=${t('keys.search')}
      value=${Boolean(values)}
      options=${[
        [false, t('search.names')],
        [true, t('search.values')],
      ]}
      onChoose=${(chosen) => find({ values: chosen && 'yes' })}
    />`}
    ${contains && values
      ? html`<${Found} folder=${folder} found=${found} current=${name} />`
      : html`<${LiveTable}
          path=${query('/v1/summary/keys', { prefix: folder, separator: contains ? '' : '/', contains })}
          label=${t('keys')}
          columns=${columnsIn(folder)}
          order="name"
          keyOf=${({ Key }) => Key}
          to=${({ Key, Folder }) => (Folder ? link('keys', Key, { sort }) : beside('key', Key, found))}
          current=${({ Key }) => Key === name}
          empty=${contains ? t('nothing.found') : t('keys.none')}
          onAnswer=${(answer) => setTotal(answer.Total)}
        />`}
    ${asking === folder && html`<${DeleteFolder} folder=${folder} onEnd=${() => setAsking(false)} />`}
  `;
  return frame(list, detail);
}

/** Links to a folder and all folders above it. `to` gives an address, and `named` leaves out folders without a name. */
export function Path({ folder, named, to = (prefix) => link('keys', prefix) }) {
  const parts = folder.split('/').slice(0, -1);
  return html`<nav class="path mono" aria-label=${t('keys.path')}>
    <a href=${to('')}>${t('keys.all')}</a>
    ${parts.map((part, at) => (part || !named) && html`<span aria-hidden="true"> / </span><a href=${to(`${parts.slice(0, at + 1).join('/')}/`)}>${part || '␀'}</a>`)}
  </nav>`;
}

function columnsIn(folder) {
  const size = ({ Folder, Session, Size }) => !Folder && (Session ? t('key.locked') : bytes(Size));
  return [
    // A key with the same name as its folder would have an empty name here.
    { id: 'name', title: t('column.key'), main: true, look: 'mono', cell: ({ Key }) => Key.slice(folder.length) || Key, by: ({ Key }) => Key },
    { id: 'size', title: t('etcd.size'), width: 84, minor: true, look: 'faint right', cell: size, by: ({ Size }) => Size, descending: true },
    changedColumn(({ ModifyIndex }) => ModifyIndex),
  ];
}

/** A folder exists only while it has keys, so this opens its empty list. */
function NewFolder({ folder }) {
  const [name, setName] = useState();
  const yes = async () => go('keys', `${folder}${name.replace(/^\/+|\/+$/g, '')}/`);
  return html`<button type="button" class="quiet" onClick=${() => setName('')}>${t('new.folder')}</button>
    ${name !== undefined &&
    html`<${Question} gentle title=${t('new.folder')} action=${t('new.folder.open')} disabled=${!/[^/]/.test(name)} onYes=${yes} onNo=${() => setName(undefined)}>
      <${Field} name="folder" class="mono" label=${t('new.name')} value=${name} onType=${setName} />
      <p class="faint">${t('new.folder.text')}</p>
    <//>`}`;
}

function DeleteFolder({ folder, onEnd }) {
  const rules = useRules();
  if (!rules) return null;
  const isReviewed = effective(rules, folder)?.Review || rules.some(({ Prefix, Review }) => Review && Prefix.startsWith(folder));
  return html`<${isReviewed ? DraftDeletion : Deletion} folder=${folder} onEnd=${onEnd} />`;
}

function DraftDeletion({ folder, onEnd }) {
  const { data } = useTask(() => wholeContent(folder), []);
  const changes = useMemo(() => data && changesToWrite(data.Keys, []), [data]);
  return data && html`<${Proposal} title=${t('delete.title', { name: folder })} folder=${folder} changes=${changes} skipped=${locksOf(data)} draft="delete" onEnd=${onEnd} />`;
}

function Deletion({ folder, onEnd }) {
  const [message, setMessage] = useState('');
  const [round, setRound] = useState(0);
  const versioned = useRule(folder)?.Versions > 0;
  const counting = query('/v1/summary/keys', { prefix: folder, limit: 1 });
  const { data, index } = useOnce(counting, round);
  const total = data?.Total;
  const yes = async () => {
    const leave = goLater();
    // A recursive deletion takes no condition, so the page compares.
    if ((await act('GET', counting)).index !== index) {
      setRound(round + 1);
      throw new Error(t('folder.changed'));
    }
    await act('DELETE', `${keyPath('/v1/kv/', folder)}?recurse`, undefined, message);
    say(t('deleted', { name: folder }));
    leave('keys', folderOf(folder.slice(0, -1)));
  };
  return html`<${Question} title=${t('delete.title', { name: folder })} word=${folder} action=${t('delete')} disabled=${total === undefined} onYes=${yes} onNo=${onEnd}>
    <p>${total === undefined ? '…' : t(versioned ? 'delete.folder.kept' : 'delete.folder.text', { n: total, folder })}</p>
    ${versioned && html`<${Field} name="message" label=${t('message')} value=${message} onType=${setMessage} />`}
  <//>`;
}
