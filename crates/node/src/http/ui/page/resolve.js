// Changes what a draft has for some of its keys, which also resolves their conflicts.

import { languageOf } from './code.js';
import { Editor } from './editor.js';
import { bodyOf, opened } from './entry.js';
import { addToDraft, entryOf } from './folder.js';
import { html, useState } from './html.js';
import { Choices, Question, say } from './parts.js';
import { Secret } from './rules.js';
import { t } from './texts.js';

/**
 * @typedef {import('./folder.js').Previewed} Previewed
 * @typedef {Previewed & { side?: 'text' | 'before' | 'after', text?: string }} Resolution `side` is what the draft gets.
 */

const MARKER = /^(<<<<<<< published|>>>>>>> draft)$/m;

/**
 * A conflict without markers has no first choice, because each one drops somebody's change.
 * @param {Previewed} change
 * @returns {Resolution}
 */
function unresolved(change) {
  const text = change.after && opened(change.marked ? { Value: change.marked } : change.after).text;
  return { ...change, text, side: text !== undefined && (change.marked || !change.conflict) ? 'text' : undefined };
}

/** @param {Resolution} resolution */
function changeOf({ key, before, after, side, text }) {
  if (side === 'text') return { key, before, after: entryOf(key, bodyOf(text, after), after.Flags) };
  return { key, before, after: side === 'before' ? before : after };
}

/** @param {{ draft: import('./folder.js').Draft, merge?: string, keys: Previewed[], onEnd: () => void, children?: unknown }} properties */
export function Resolve({ draft, merge, keys, onEnd, children }) {
  const [all, setAll] = useState(() => keys.map(unresolved));
  const open = all.some(({ side, text, marked }) => !side || (side === 'text' && marked && MARKER.test(text)));
  const yes = async () => {
    const head = { Message: draft.Message, Draft: draft.Name, Canary: draft.Canary };
    await addToDraft(draft.Prefix, all.map(changeOf), head, { cas: draft.Revision, overwrite: true, merge });
    say(t('draft.stored', { name: draft.Name }));
  };
  const row = (/** @type {Resolution} */ { key, before, after, side, text }) => {
    const set = (/** @type {Partial<Resolution>} */ change) => setAll(all.map((one) => (one.key === key ? { ...one, ...change } : one)));
    const sides = text === undefined ? ['before', 'after'] : ['text', 'before', 'after'];
    return html`<li key=${key}>
      <p class="mono">${key}</p>
      <${Choices} label=${key} value=${side} options=${sides.map((one) => [one, t(`resolve.${one}`)])} onChoose=${(side) => set({ side })} />
      ${side === 'text' &&
      html`<${Secret} name=${key} secret=${before?.Secret || after?.Secret}>
        <${Editor} text=${text} language=${languageOf(key, text)} label=${t('value.of', { name: key })} onType=${(text) => set({ text })} />
      <//>`}
    </li>`;
  };
  const title = keys[0].conflict ? t('resolve') : t('draft.edit');
  return html`<${Question} wide gentle title=${title} action=${t('draft.store')} disabled=${open} onYes=${yes} onNo=${onEnd}>
    <ul class="differences">${all.map(row)}</ul>
    ${open && html`<p class="faint" role="status">${t('resolve.open')}</p>`}
    ${children}
  <//>`;
}
