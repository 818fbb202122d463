// A field for code: the browser's own text field, and behind it the same text in colours. Only the lines that are seen are drawn, so the
// length of the text does not matter. Below it stands the first mistake in the text.

import { mistake, pieces } from './code.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from './html.js';
import { t } from './texts.js';

/** The height of a line in pixels, as in the stylesheet. */
const LINE = 20;
/** If a line is longer, the text has no colours, and the field wraps its lines. */
const LONGEST = 5000;

/** `refused` is a mistake that the server has found: `{ line, message }`. Without `onType` the text can only be read. */
export function Editor({ text, language, label, refused, onType, onSave }) {
  const field = useRef();
  const [view, setView] = useState({ top: 0, left: 0 });
  const lines = text.split('\n');
  const found = useMistake(onType && language, text);
  const wrong = refused ?? found;
  const plain = lines.some((line) => line.length > LONGEST);
  const first = Math.max(0, Math.floor(view.top / LINE) - 2);
  const shown = plain ? [] : lines.slice(first, first + 80);
  const look = () => setView({ top: field.current.scrollTop, left: field.current.scrollLeft });
  useLayoutEffect(look, [language]);

  const moved = (x) => ({ transform: `translate(${-x}px, ${first * LINE - view.top}px)` });
  return html`<div class="editor ${plain ? 'plain' : ''}" style=${{ height: `${Math.min(Math.max(lines.length, 6), 30) * LINE + 34}px` }}>
    <div class="numbers" aria-hidden="true">
      <div style=${moved(0)}>
        ${shown.map((_, at) => {
          const number = first + at + 1;
          return html`<div class=${wrong?.line === number ? 'wrong' : ''}>${number}</div>`;
        })}
      </div>
    </div>
    <div class="field">
      <div class="paint" aria-hidden="true">
        <div style=${moved(view.left)}>
          ${shown.map((line) => html`<div>${pieces(language, line).map(([name, piece]) => html`<span class=${name}>${piece}</span>`)}</div>`)}
        </div>
      </div>
      <textarea
        ref=${field}
        aria-label=${label}
        aria-invalid=${Boolean(wrong)}
        wrap=${plain ? 'soft' : 'off'}
        spellcheck=${false}
        autocomplete="off"
        autocapitalize="off"
        value=${text}
        readonly=${!onType}
        onInput=${(event) => onType(event.target.value)}
        onScroll=${look}
        onKeyDown=${onSave && saves(onSave)}
      />
    </div>
  </div>
  ${wrong && html`<p class="mistake" role="status">${wrong.line ? t('mistake.line', wrong) : t('mistake', wrong)}</p>`}`;
}

/** Ctrl+S, or the same on a Mac. */
export function saves(save) {
  return (event) => {
    if (event.key !== 's' || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    save();
  };
}

/** What is wrong with a text, once nobody has typed for a moment. */
function useMistake(language, text) {
  const [found, setFound] = useState(null);
  useEffect(() => {
    setFound(null);
    if (!language || !text) return undefined;
    let current = true;
    const timer = setTimeout(async () => {
      const wrong = await mistake(language, text);
      if (current) setFound(wrong);
    }, 300);
    return () => {
      current = false;
      clearTimeout(timer);
    };
  }, [language, text]);
  return found;
}
