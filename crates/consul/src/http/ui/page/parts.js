// Small components that several views use.

import { html, useEffect, useLayoutEffect, useRef, useState } from './html.js';
import { isOld } from './reading.js';
import { useShared } from './shared.js';
import { t } from './texts.js';

/** Each state has its own shape, for people who cannot distinguish the colours. */
const SHAPES = {
  passing: html`<circle cx="6" cy="6" r="4" />`,
  warning: html`<path d="M6 1.2 11.4 10.8H.6Z" />`,
  critical: html`<path d="M2.9 1.1 6 4.2l3.1-3.1 1.8 1.8L7.8 6l3.1 3.1-1.8 1.8L6 7.8l-3.1 3.1-1.8-1.8L4.2 6 1.1 2.9Z" />`,
  maintenance: html`<path d="M2.2 1.5h2.8v9H2.2ZM7 1.5h2.8v9H7Z" />`,
  gone: html`<path d="M1.5 5h9v2h-9Z" />`,
  unknown: html`<path d="M6 2a4 4 0 1 0 0 8 4 4 0 0 0 0-8Zm0 1.6a2.4 2.4 0 1 1 0 4.8 2.4 2.4 0 0 1 0-4.8Z" />`,
};

/** A state: its shape, and its name or another `word`. Old data is never green. */
export function State({ of, word = t(`state.${of}`), hidden }) {
  const isDoubtful = useShared(isOld) && of === 'passing';
  return html`<span class="state ${isDoubtful ? 'unknown' : of}">
    <svg viewBox="0 0 12 12" aria-hidden="true">${SHAPES[isDoubtful ? 'unknown' : of]}</svg>
    <span class=${hidden ? 'unseen' : ''}>${isDoubtful ? t('state.was', { word }) : word}</span>
  </span>`;
}

const WORST_FIRST = ['critical', 'warning', 'maintenance', 'unknown', 'passing', 'gone'];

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
