// The keys whose name or value has a text, each with the line that has it.

import { opened } from './entry.js';
import { folderPath } from './folder.js';
import { html } from './html.js';
import { arrows } from './list.js';
import { useLive } from './live.js';
import { Grow, Trouble } from './parts.js';
import { link } from './place.js';
import { MASK } from './rules.js';
import { t } from './texts.js';

/** @typedef {import('./folder.js').Entry} Entry */

/** The number of characters to show before and after the text. */
const [BEFORE, AFTER] = [24, 160];

/** @param {{ folder: string, found: { contains: string }, current: string }} properties `found` is the search, for links. */
export function Found({ folder, found, current }) {
  const { data, error } = useLive(folderPath('content', folder, { contains: found.contains }));
  const row = (/** @type {Entry} */ entry) => html`<li key=${entry.Key}>
    <a href=${link('key', entry.Key, found)} aria-current=${entry.Key === current ? 'true' : undefined}>
      <span class="mono name">${entry.Key.slice(folder.length) || entry.Key}</span>
      <span class="mono faint name">${entry.Secret ? MASK : excerpt(opened(entry).text ?? '', found.contains)}</span>
    </a>
  </li>`;
  return html`
    <${Trouble} error=${error} />
    ${data && !data.Keys.length && html`<p class="empty">${t('nothing.found')}</p>`}
    <ul class="rows found" aria-label=${t('keys')} onKeyDown=${arrows}><${Grow} items=${data?.Keys ?? []}>${row}<//></ul>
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
