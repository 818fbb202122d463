// What the user does. Every action runs through `useAction`, and ends as done, refused or unknown.

import { Refused, Uncertain } from './api.js';
import { html, useLayoutEffect, useRef, useState } from './html.js';
import { shared, useShared } from './shared.js';
import { Standing } from './standing.js';
import { t } from './texts.js';

/**
 * @typedef {{ error: Error & { status?: number }, follows: boolean }} Failure It `follows` an attempt with an unknown outcome.
 * @typedef {{ run: (task: () => Promise<unknown>) => Promise<boolean>, clear: () => void, busy: boolean, failure?: Failure }} Action
 */

/** For how long a message stays, without and with a button. In milliseconds. */
const [BRIEF, LONG] = [4000, 12_000];

const said = shared(null);

/**
 * Says that an action is done, with a button to undo it if there is one.
 * @param {string} text
 * @param {{ label: string, run: () => Promise<unknown> }} [back]
 */
export function say(text, back) {
  const now = { text, back };
  said.value = now;
  setTimeout(() => said.value === now && (said.value = null), back ? LONG : BRIEF);
}

/** @type {(failure: Failure) => string} */
function titleOf({ error, follows }) {
  if (error instanceof Uncertain) return t('outcome.unknown');
  if (follows) return t('outcome.earlier');
  if (error.status === 403) return t('trouble.right');
  return error instanceof Refused ? t('trouble.refused') : '';
}

/** @type {(failure: Failure) => void} Says a failure that has no place of its own. It stays until the user closes it. */
const insist = (failure) => (said.value = { text: `${titleOf(failure)} ${failure.error.message}`, stays: true });

/**
 * `run` runs one task at a time, and returns whether it is done. A failure is for `Outcome`, or is said if the component is gone.
 * @returns {Action}
 */
export function useAction() {
  const [, draw] = useState({});
  const { current: own } = useRef({ busy: false, failure: undefined, isUnsure: false, isGone: false });
  useLayoutEffect(() => () => (own.isGone = true), []);
  const set = (/** @type {object} */ change) => (Object.assign(own, change), draw({}));
  const run = async (/** @type {() => Promise<unknown>} */ task) => {
    if (own.busy) return false;
    set({ busy: true, failure: undefined });
    try {
      await task();
      set({ busy: false, isUnsure: false });
      return true;
    } catch (error) {
      set({ busy: false, failure: { error, follows: own.isUnsure }, isUnsure: own.isUnsure || error instanceof Uncertain });
      if (own.isGone) insist(own.failure);
      return false;
    }
  };
  return Object.assign(own, { run, clear: () => own.failure && set({ failure: undefined }) });
}

/** @param {{ of: Action }} properties */
export function Outcome({ of: { failure } }) {
  return failure && html`<p class="trouble" role="alert"><strong>${titleOf(failure)}</strong> ${failure.error.message}</p>`;
}

/**
 * Asks before an action, and stays open unless it is done. It is dangerous, unless it is `gentle`. If there is a `word`, the user
 * must type it first.
 * @param {{ title: string, action: string, word?: string, gentle?: boolean, wide?: boolean, disabled?: boolean,
 *   onYes: () => Promise<unknown>, onNo: () => void, children?: unknown }} properties
 */
export function Question({ title, children, action: verb, word, gentle, wide, disabled, onYes, onNo }) {
  const dialog = useRef();
  const [typed, setTyped] = useState('');
  const action = useAction();
  useLayoutEffect(() => {
    // At once, so that nothing is typed into the field behind it.
    dialog.current.showModal();
    // The change of somebody else can end the question before the user has read its failure.
    return () => action.failure && insist(action.failure);
  }, []);
  const yes = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (await action.run(onYes)) dialog.current?.close();
  };
  const close = () => (action.clear(), onNo());
  return html`<dialog ref=${dialog} class=${wide ? 'broad' : ''} aria-labelledby="question" onClose=${close} onKeyDown=${(event) => event.stopPropagation()}>
    <form onSubmit=${yes}>
      <h2 id="question">${title}</h2>
      <${Standing} urgent />
      ${children}
      ${word !== undefined &&
      html`<label>
        ${t('question.type', { word })}
        <input class="mono" value=${typed} onInput=${(event) => setTyped(event.target.value)} autocomplete="off" spellcheck=${false} />
      </label>`}
      <${Outcome} of=${action} />
      <p class="buttons">
        <button type="submit" class=${gentle ? 'first' : 'danger'} autofocus=${wide} disabled=${action.busy || disabled || (word !== undefined && typed !== word)}>${verb}</button>
        <button type="button" onClick=${() => dialog.current.close()}>${t('cancel')}</button>
      </p>
    </form>
  </dialog>`;
}

export function Said() {
  const now = useShared(said);
  const close = () => (said.value = null);
  const back = () => (close(), now.back.run().catch((error) => insist({ error, follows: false })));
  return html`<div class="said" role="status">
    ${now &&
    html`<p>
      ${now.text} ${now.back && html`<button type="button" class="quiet" onClick=${back}>${now.back.label}</button>`}
      ${now.stays && html`<button type="button" class="quiet" onClick=${close}>${t('close')}</button>`}
    </p>`}
  </div>`;
}
