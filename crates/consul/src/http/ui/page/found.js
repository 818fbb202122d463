// The keys whose name or value has a text, each with the line that has it.

import { opened } from './entry.js';
import { folderPath } from './folder.js';
import { html } from './html.js';
import { useLive } from './live.js';
import { beside } from './place.js';
import { MASK } from './rules.js';
import { Table } from './table.js';
import { t } from './texts.js';

/** @typedef {import('./folder.js').Entry} Entry */

/** The number of characters to show before and after the text. */
const [BEFORE, AFTER] = [24, 160];

/** @param {{ folder: string, found: { contains: string }, current: string }} properties `found` is the search, for links. */
export function Found({ folder, found, current }) {
  const { data } = useLive(folderPath('content', folder, { contains: found.contains }), { keeps: true });
  const columns = [{ id: 'name', title: t('column.key'), main: true, look: 'mono', cell: ({ Key }) => Key.slice(folder.length) || Key, by: ({ Key }) => Key }];
  const line = (/** @type {Entry} */ entry) =>
    html`<p class="mono faint name found">${entry.Secret ? MASK : excerpt(opened(entry).text ?? '', found.contains)}</p>`;
  return html`
    ${data &&
    html`<${Table}
      label=${t('keys')}
      rows=${data.Keys}
      columns=${columns}
      order="name"
      keyOf=${({ Key }) => Key}
      to=${({ Key }) => beside('key', Key, found)}
      current=${({ Key }) => Key === current}
      below=${line}
      empty=${t('nothing.found')}
    />`}
  `;
}

/**
 * @param {string} text
 * @param {string} wanted
 */
function excerpt(text, wanted) {
  const match = new RegExp(wanted.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&'), 'i').exec(text);
  if (!match) return undefined;
  const end = match.index + match[0].length;
  const before = text.slice(Math.max(0, match.index - BEFORE), match.index).split('\n').at(-1);
  return html`${before}<mark>${match[0]}</mark>${text.slice(end, end + AFTER).split('\n')[0]}`;
}
