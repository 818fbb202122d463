// Small components that several views use.

import { Refused, Unanswered } from './api.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from './html.js';
import { shared, useShared } from './shared.js';
import { t } from './texts.js';

/** Each state has its own shape, for people who cannot distinguish the colours. */
const SHAPES = {
  passing: html`<circle cx="6" cy="6" r="4" />`,
  warning: html`<path d="M6 1.2 11.4 10.8H.6Z" />`,
  critical: html`<path d="M2.9 1.1 6 4.2l3.1-3.1 1.8 1.8L7.8 6l3.1 3.1-1.8 1.8L6 7.8l-3.1 3.1-1.8-1.8L4.2 6 1.1 2.9Z" />`,
  unknown: html`<path d="M6 2a4 4 0 1 0 0 8 4 4 0 0 0 0-8Zm0 1.6a2.4 2.4 0 1 1 0 4.8 2.4 2.4 0 0 1 0-4.8Z" />`,
};

/** A state: its shape, and its name or another `word`. */
export function State({ of, word, hidden }) {
  return html`<span class="state ${of}">
    <svg viewBox="0 0 12 12" aria-hidden="true">${SHAPES[of]}</svg>
    <span class=${hidden ? 'unseen' : ''}>${word ?? t(`state.${of}`)}</span>
  </span>`;
}

const WORST_FIRST = ['critical', 'warning', 'unknown', 'passing'];

/** The worst of several states. */
export function worst(states) {
  return WORST_FIRST.find((state) => states.includes(state)) ?? 'passing';
}

/** A number that is lower for a worse state. */
export function severity(state) {
  return WORST_FIRST.indexOf(state);
}

/** The number of instances that are passing. */
export function Instances({ of: { Passing, Warning, Critical } }) {
  const all = Passing + Warning + Critical;
  const text = Passing === all ? t('instances', { n: all }) : t('instances.some', { n: Passing, all });
  return html`<span class=${Passing === all ? '' : 'loud'}>${text}</span>`;
}

/** The error of a request. That a token may not see something is no fault, so it is not red. */
export function Trouble({ error }) {
  if (!error || error instanceof Unanswered) return null;
  const title = error.status === 403 ? t('trouble.right') : error instanceof Refused && t('trouble.refused');
  return html`<p class=${error.status === 403 && error.method === 'GET' ? 'notice' : 'trouble'} role="alert">${title && html`<strong>${title}</strong>`} ${error.message}</p>`;
}

/** A line of text with a button to copy it. */
export function Copy({ text, label }) {
  const [done, setDone] = useState(false);
  useEffect(() => {
    if (!done) return undefined;
    const timer = setTimeout(() => setDone(false), 1500);
    return () => clearTimeout(timer);
  }, [done]);
  const line = useRef();
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(text);
    } catch {
      // Browsers allow access to the clipboard only on this machine and with HTTPS.
      getSelection().selectAllChildren(line.current);
      document.execCommand('copy');
    }
    setDone(true);
  };
  return html`<div class="copy">
    ${label && html`<span class="copy-label">${label}</span>`}
    <code ref=${line} tabindex="0">${text}</code>
    <button type="button" class="quiet" onClick=${copy} aria-label=${t('copy.this', { text })}>
      ${done ? t('copied') : t('copy')}
    </button>
  </div>`;
}

/** The search field of a view. `/` moves to it, and Escape clears it. */
export function Search({ value, onSearch, label, note }) {
  const [text, setText] = useState(value);
  const timer = useRef();
  const sent = useRef(value);
  // `value` is the last search that was sent. The user can have typed more since then.
  useEffect(() => {
    if (value !== sent.current) setText((sent.current = value));
  }, [value]);
  // A late search would change the address of another view.
  useLayoutEffect(() => () => clearTimeout(timer.current), []);
  const search = (next) => {
    setText(next);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => onSearch((sent.current = next)), 200);
  };
  const onKeyDown = (event) => {
    if (event.key === 'ArrowDown') document.querySelector('main tbody :is(a, button)')?.focus();
    if (event.key !== 'Escape') return;
    event.preventDefault();
    event.stopPropagation();
    if (text) search('');
    else event.target.blur();
  };
  return html`<div class="search">
    <input
      type="search"
      data-search
      value=${text}
      placeholder=${label}
      aria-label=${label}
      spellcheck=${false}
      autocomplete="off"
      onInput=${(event) => search(event.target.value)}
      onKeyDown=${onKeyDown}
    />
    <kbd aria-hidden="true">/</kbd>
    ${note && html`<p class="search-note" role="status">${note}</p>`}
  </div>`;
}

/** Several options, one of which is selected. */
export function Choices({ label, value, options, onChoose }) {
  return html`<div class="choices" role="group" aria-label=${label}>
    ${options.map(
      ([option, text]) =>
        html`<button type="button" aria-pressed=${option === value} onClick=${() => onChoose(option)}>${text}</button>`,
    )}
  </div>`;
}

/** A line to type in, with its label. */
export function Field({ label, onType, ...input }) {
  return html`<label class="wide">${label}<input autocomplete="off" spellcheck=${false} ...${input} onInput=${(event) => onType(event.target.value)} /></label>`;
}

/** A checkbox with its label. */
export function Tick({ label, checked, onChange }) {
  return html`<label class="tick"><input type="checkbox" checked=${checked} onChange=${(event) => onChange(event.target.checked)} />${label}</label>`;
}

/** Asks before an action. It is dangerous, unless it is `gentle`. If there is a `word`, the user must type it first. */
export function Question({ title, children, action, word, gentle, wide, disabled, onYes, onNo }) {
  const dialog = useRef();
  const [typed, setTyped] = useState('');
  const [error, setError] = useState();
  const [busy, setBusy] = useState(false);
  // At once, so that nothing is typed into the field behind it.
  useLayoutEffect(() => dialog.current.showModal(), []);
  const yes = async (event) => {
    event.preventDefault();
    setBusy(true);
    try {
      await onYes();
      dialog.current?.close();
    } catch (failure) {
      setError(failure);
      setBusy(false);
    }
  };
  return html`<dialog ref=${dialog} class=${wide ? 'broad' : ''} aria-labelledby="question" onClose=${onNo} onKeyDown=${(event) => event.stopPropagation()}>
    <form onSubmit=${yes}>
      <h2 id="question">${title}</h2>
      ${children}
      ${word !== undefined &&
      html`<label>
        ${t('question.type', { word })}
        <input class="mono" value=${typed} onInput=${(event) => setTyped(event.target.value)} autocomplete="off" spellcheck=${false} />
      </label>`}
      <${Trouble} error=${error} />
      <p class="buttons">
        <button type="submit" class=${gentle ? 'first' : 'danger'} autofocus=${wide} disabled=${busy || disabled || (word !== undefined && typed !== word)}>${action}</button>
        <button type="button" onClick=${() => dialog.current.close()}>${t('cancel')}</button>
      </p>
    </form>
  </dialog>`;
}

const said = shared(null);

/** Shows a message about an action, with a button to undo it if there is one: `{ label, run }`. */
export function say(text, back) {
  const now = { text, back };
  said.value = now;
  setTimeout(() => said.value === now && (said.value = null), back ? 12_000 : 4000);
}

export function Said() {
  const now = useShared(said);
  const back = () => {
    said.value = null;
    now.back.run();
  };
  return html`<div class="said" role="status">
    ${now &&
    html`<p>
      ${now.text} ${now.back && html`<button type="button" class="quiet" onClick=${back}>${now.back.label}</button>`}
    </p>`}
  </div>`;
}

/** Draws a list in steps, whenever its end becomes visible. */
export function Grow({ items, children, step = 100 }) {
  const [count, setCount] = useState(step);
  const end = useRef();
  useEffect(() => {
    if (!end.current) return undefined;
    const seen = new IntersectionObserver(([entry]) => entry.isIntersecting && setCount((count) => count + step), {
      rootMargin: '600px',
    });
    seen.observe(end.current);
    return () => seen.disconnect();
  }, [count < items.length]);
  return html`${items.slice(0, count).map(children)} ${count < items.length && html`<li ref=${end} class="more">${t('more')}</li>`}`;
}
