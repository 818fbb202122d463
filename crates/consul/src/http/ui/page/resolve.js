// Changes what a draft has for some of its keys, which also resolves their conflicts. What the user types stays until it is
// stored or discarded, whatever happens to the draft meanwhile.

import { Question, say } from './action.js';
import { languageOf } from './code.js';
import { Conflict } from './difference.js';
import { useDraft } from './drafts.js';
import { Editor } from './editor.js';
import { bodyOf, opened } from './entry.js';
import { addToDraft, entryOf } from './folder.js';
import { html } from './html.js';
import { Choices } from './parts.js';
import { Secret } from './rules.js';
import { t } from './texts.js';

/**
 * @typedef {import('./folder.js').Previewed} Previewed
 * @typedef {{ side?: 'text' | 'before' | 'after', text?: string, seen: string }} Choice `side` is what the draft gets. `seen`
 *   has the values for which it was chosen.
 * @typedef {Previewed & Choice} Resolution
 */

const MARKER = /^(<<<<<<< published|>>>>>>> draft)$/m;

/** @type {(folder: string, name: string) => any[]} The choices by key, and what replaces them. */
const useChoices = (folder, name) => useDraft(`draft/${JSON.stringify([folder, name])}`);

/**
 * A conflict without markers has no first choice, because each one drops somebody's change.
 * @param {Previewed} change
 * @returns {Choice}
 */
function firstChoice({ before, after, marked, conflict }) {
  const text = after && opened(marked ? { Value: marked } : after).text;
  return { text, side: text !== undefined && (marked || !conflict) ? 'text' : undefined, seen: JSON.stringify([before?.Value, after?.Value]) };
}

/** @param {Resolution} resolution */
function changeOf({ key, before, after, side, text }) {
  if (side === 'text') return { key, before, after: entryOf(key, bodyOf(text, after), after?.Flags) };
  return { key, before, after: side === 'before' ? before : after };
}

/**
 * `keys` are as they were when the dialog opened. `preview` is the draft as it is now, and missing while it is read.
 * @param {{ draft: import('./folder.js').Draft, preview?: { changes: Previewed[], conflicts: Previewed[], merge: string },
 *   keys: Previewed[], onEnd: () => void, children?: unknown }} properties
 */
export function Resolve({ draft, preview, keys, onEnd, children }) {
  const [choices = {}, keep] = useChoices(draft.Prefix, draft.Name);
  const drop = (/** @type {string[]} */ names) => {
    const rest = Object.entries(choices).filter(([key]) => !names.includes(key));
    keep(rest.length ? Object.fromEntries(rest) : undefined);
  };
  const current = preview ? [...preview.changes, ...preview.conflicts] : keys;
  // A key that has left the draft is as it is published.
  const changes = keys.map((one) => current.find(({ key }) => key === one.key) ?? { ...one, after: one.before, marked: null, conflict: '' });
  const all = changes.map((change) => ({ ...change, ...firstChoice(change), ...choices[change.key] }));
  const isOvertaken = (/** @type {Resolution} */ one) => Boolean(preview) && one.seen !== firstChoice(one).seen;
  const open = all.some(({ side, text, marked }) => !side || (side === 'text' && marked && MARKER.test(text)));

  const yes = async () => {
    const head = { Message: '', Draft: draft.Name, Canary: draft.Canary };
    await addToDraft(draft.Prefix, all.map(changeOf), head, { cas: draft.Revision, overwrite: true, merge: preview.merge });
    drop(all.map(({ key }) => key));
    say(t('draft.stored', { name: draft.Name }));
  };
  const row = (/** @type {Resolution} */ one) => {
    const { key, before, after, side, text, seen } = one;
    const set = (/** @type {Partial<Choice>} */ change) => keep({ ...choices, [key]: { side, text, seen, ...change } });
    const sides = text === undefined ? ['before', 'after'] : ['text', 'before', 'after'];
    const theirs = firstChoice(one);
    return html`<li key=${key}>
      <p class="mono">${key}</p>
      ${isOvertaken(one) &&
      html`<${Conflict} title=${t('conflict')} name=${key} theirs=${theirs.text} yours=${text} onTake=${() => drop([key])} onOverwrite=${() => set({ seen: theirs.seen })} />`}
      <${Choices} label=${key} value=${side} options=${sides.map((option) => [option, t(`resolve.${option}`)])} onChoose=${(side) => set({ side })} />
      ${side === 'text' &&
      html`<${Secret} name=${key} secret=${before?.Secret || after?.Secret}>
        <${Editor} text=${text} language=${languageOf(key, text)} label=${t('value.of', { name: key })} onType=${(text) => set({ text })} />
      <//>`}
      ${choices[key] && !isOvertaken(one) && html`<p class="buttons"><button type="button" class="quiet" onClick=${() => drop([key])}>${t('discard')}</button></p>`}
    </li>`;
  };
  const title = keys[0].conflict ? t('resolve') : t('draft.edit');
  return html`<${Question} wide gentle title=${title} action=${t('draft.store')} disabled=${!preview || open || all.some(isOvertaken)} onYes=${yes} onNo=${onEnd}>
    <ul class="differences">${all.map(row)}</ul>
    ${open && html`<p class="faint" role="status">${t('resolve.open')}</p>`}
    ${children}
  <//>`;
}

/**
 * What the user has typed for a draft that no longer exists.
 * @param {{ folder: string, name: string }} properties
 */
export function Orphaned({ folder, name }) {
  const [choices, keep] = useChoices(folder, name);
  if (!choices) return null;
  const typed = Object.entries(choices).filter(([, { side }]) => side === 'text');
  return html`<section>
    <h2>${t('conflict.yours')}</h2>
    ${typed.map(([key, { text }]) => html`<p class="mono">${key}</p><${Secret} name=${key}><${Editor} text=${text} label=${t('value.of', { name: key })} /><//>`)}
    <p class="buttons"><button type="button" onClick=${() => keep(undefined)}>${t('discard')}</button></p>
  </section>`;
}
