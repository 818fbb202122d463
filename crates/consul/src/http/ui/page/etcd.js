// The keys of etcd's API, read-only: a page of those with a prefix, and the open key next to the list.
//
// A key is any bytes. The page and its address have its spelling: the text, with `\xNN` for each byte that is no
// visible text, and `\\` for a backslash.

import { query } from './api.js';
import { languageOf } from './code.js';
import { Editor } from './editor.js';
import { folderOf, opened } from './entry.js';
import { html, useMemo } from './html.js';
import { Path } from './keys.js';
import { useLive } from './live.js';
import { Copy, Search } from './parts.js';
import { beside, link, refine } from './place.js';
import { Empty } from './standing.js';
import { Table } from './table.js';
import { t } from './texts.js';
import { bytes, number } from './time.js';
import { Hex, download } from './value.js';

/**
 * @typedef {{ Key: string, Value: string | null, Size: number, CreateRevision: number, ModRevision: number,
 *   Version: number, Lease: string }} Entry
 * @typedef {{ Revision: number, Compacted: number, Count: number, Keys: Entry[] }} Answer
 * @typedef {{ prefix?: string, after?: string }} Part The part of the keys that the list shows.
 */

/** The number of keys on a page. */
const PAGE = 100;
/** A change outside of the list does not end its query. The store's revision appears after at most this many seconds. */
const WAIT = 5;

/** @param {{ name: string, search: Part }} place */
export function Etcd({ name, search: { prefix = '', after = '' } }) {
  const { data, state, isOld } = useKeys({ prefix, after }, { limit: PAGE }, WAIT);
  return html`<div class="pair ${name ? 'open' : ''}">
    <div class="pair-list">
      ${name ? html`<p class="title">${t('etcd')}</p>` : html`<h1 tabindex="-1">${t('etcd')}</h1>`}
      <p class="lead small">
        ${data &&
        html`<span>${t('etcd.store', { n: data.Revision })}</span>
          <span>${data.Compacted ? t('etcd.compacted', { n: data.Compacted }) : t('etcd.whole')}</span>`}
      </p>
      <${Search} value=${prefix} label=${t('changes.search')} onSearch=${(text) => refine({ prefix: text, after: '' })} />
      ${state === 'hidden' &&
      html`<p class="empty">${t('etcd.right')}</p>
        <${Copy} text=${'etcd_key_prefix "" { policy = "read" }'} />`}
      ${data && html`<${List} answer=${data} isOld=${isOld} part=${{ prefix, after }} current=${name} />`}
    </div>
    ${name && html`<div class="pair-detail"><${Key} key=${name} name=${name} part=${{ prefix, after }} /></div>`}
  </div>`;
}

/**
 * The live answer. `isOld` says that it is still that of other keys.
 *
 * @param {Record<string, string>} keys The parameters that are spellings of keys.
 * @param {Record<string, number>} [others]
 * @param {number} [wait]
 * @returns {{ data?: Answer, isOld: boolean, state: string }}
 */
function useKeys(keys, others = {}, wait = undefined) {
  const filled = Object.entries(keys).filter(([, spelling]) => spelling);
  const text = filled.map(([name, spelling]) => `${name}=${inAddress(spelling)}`).join('&');
  const asked = query(`/v1/etcd/keys${text && `?${text}`}`, others);
  const { data, state, path } = useLive(asked, { wait, keeps: true });
  return { data, state, isOld: path !== asked };
}

/** @param {{ answer: Answer, isOld: boolean, part: Part, current: string }} properties */
function List({ answer: { Count, Keys }, isOld, part, current }) {
  const { prefix, after } = part;
  if (!Count && isOld) return null;
  if (!Count && !prefix && !after) {
    return html`<${Empty} text=${t('etcd.none')} />
      <${Copy} text="ports { etcd = 2379 }" />`;
  }
  const folder = folderOf(prefix);
  const rows = Keys.map((entry, at) => ({ ...entry, at, name: spell(entry.Key) }));
  const count = (/** @type {string} */ field) => ({ look: 'faint right', cell: (one) => one[field], by: (one) => one[field], descending: true });
  const columns = [
    { id: 'name', title: t('column.key'), main: true, look: 'mono spaced', cell: ({ name }) => (name.startsWith(folder) && name.slice(folder.length)) || name, by: ({ at }) => at },
    { id: 'lease', title: t('lease'), width: 104, minor: true, look: 'faint', cell: ({ Lease }) => Lease && t('etcd.leased'), by: ({ Lease }) => Lease, descending: true },
    { ...count('Size'), id: 'size', title: t('etcd.size'), width: 84, minor: true, cell: ({ Size }) => bytes(Size) },
    { ...count('Version'), id: 'version', title: t('etcd.version'), width: 92, minor: true, named: true },
    { ...count('ModRevision'), id: 'revision', title: t('column.revision'), width: 112 },
  ];
  return html`
    <p class="buttons">
      ${after && html`<a class="button" href=${link('etcd', current, { prefix })}>${t('page.first')}</a>`}
      ${Count > Keys.length && html`<a class="button" href=${link('etcd', current, { prefix, after: rows.at(-1).name })}>${t('page.next')}</a>`}
      <span class="end faint">${Count > 0 && t(after ? 'etcd.rest' : 'here', { n: number(Count) })}</span>
    </p>
    <${Table}
      label=${t('etcd')}
      rows=${rows}
      columns=${columns}
      order="name"
      partial=${Boolean(after) || Count > Keys.length}
      keyOf=${({ name }) => name}
      to=${({ name }) => beside('etcd', name, part)}
      current=${({ name }) => name === current}
      empty=${t('nothing.found')}
    />
  `;
}

/** @param {{ name: string, part: Part }} properties */
function Key({ name, part }) {
  const { data } = useKeys({ key: name });
  const entry = data?.Keys[0];
  return html`
    <header class="detail-head">
      <h1 tabindex="-1" class="mono spelling">${name}</h1>
      <a class="close" href=${beside('etcd', '', part)} aria-label=${t('close')}>×</a>
    </header>
    <${Path} folder=${folderOf(name)} named to=${(prefix) => link('etcd', '', { prefix })} />
    ${data && (entry ? html`<${Content} name=${name} entry=${entry} />` : html`<${Empty} text=${t('key.none')} />`)}
  `;
}

/** @param {{ name: string, entry: Entry }} properties */
function Content({ name, entry }) {
  const value = useMemo(() => opened(entry), [entry.Value]);
  const facts = [
    [t('etcd.created'), entry.CreateRevision],
    [t('etcd.changed'), entry.ModRevision],
    [t('etcd.version'), entry.Version],
    [t('lease'), entry.Lease ? html`<code>${entry.Lease}</code>` : t('etcd.unleased')],
    [t('etcd.size'), bytes(entry.Size)],
  ];
  return html`
    <dl class="pairs">${facts.map(([what, fact]) => html`<div><dt>${what}</dt><dd>${fact}</dd></div>`)}</dl>
    ${value.text === undefined
      ? html`<${Hex} bytes=${value.bytes} />`
      : html`<${Editor} text=${value.text} language=${languageOf(name, value.text)} label=${t('value.of', { name })} />`}
    <p class="buttons">
      <button type="button" class="end quiet" onClick=${() => download(name, value.bytes)}>${t('download')}</button>
    </p>
  `;
}

/** @type {(text: string) => string} Each byte of the text as `%NN`. */
const percents = (text) => Array.from(new TextEncoder().encode(text), (byte) => `%${hex(byte)}`).join('');

/** @type {(byte: number) => string} */
const hex = (byte) => byte.toString(16).padStart(2, '0');

/**
 * The spelling of a key.
 *
 * @param {string} base64
 * @returns {string}
 */
export function spell(base64) {
  // Each match is one byte, or as many as UTF-8 has after such a first byte.
  const units = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -[\]-~]/g;
  return atob(base64).replace(units, (unit) => {
    if (unit === '\\') return '\\\\';
    const codes = Array.from(unit, (char) => char.charCodeAt(0));
    const char = new TextDecoder('utf-8', { ignoreBOM: true }).decode(Uint8Array.from(codes));
    // Invalid bytes decode to U+FFFD. Controls and unusual spaces would make different keys look alike.
    return /[\p{C}\p{Z}\ufffd]/u.test(char) ? codes.map((code) => `\\x${hex(code)}`).join('') : char;
  });
}

/**
 * The bytes of a spelling, as the value of a parameter. Any other backslash stands for itself.
 *
 * @param {string} spelling
 * @returns {string}
 */
export function inAddress(spelling) {
  return spelling.replace(/\\x([\da-fA-F]{2})|\\(\\)|[^\w./-]/gu, (char, code, backslash) =>
    code ? `%${code}` : percents(backslash ?? char),
  );
}
