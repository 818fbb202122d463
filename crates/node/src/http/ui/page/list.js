// A list of any length. It loads and draws only the visible part.

import { query } from './api.js';
import { html, useLayoutEffect, useRef, useState } from './html.js';
import { useLive } from './live.js';
import { Trouble } from './parts.js';
import { t } from './texts.js';

/** The list loads its rows in steps of this size, so that scrolling a little needs no request. */
const STEP = 25;
/** Browsers cannot place elements exactly in much longer lists. */
const MOST = 300_000;

/**
 * `path` answers `{ Total, Failing, Rows }` and accepts `offset` and `limit`. `row` draws a row as a link. The
 * stylesheet has its height as `--row` for this `kind` of list. `wait` is the longest time until the list shows a
 * change that does not end a blocking query. `unseen` replaces `empty` if there are rows that the token may not see.
 */
export function LongList({ path, wait, row, empty, unseen, label, onAnswer, failing, kind = '' }) {
  const list = useRef();
  const [part, setPart] = useState();
  const live = useLive(part && query(path, { offset: part.offset, limit: part.limit }), wait);
  const { data, error } = live;
  const total = data ? ((failing ? data.Failing : data.Total) ?? data.Total) : 0;
  const begin = data ? Number(new URLSearchParams(live.path.split('?')[1]).get('offset')) : 0;

  useLayoutEffect(() => {
    const look = () => {
      const box = list.current.getBoundingClientRect();
      const height = parseFloat(getComputedStyle(list.current).getPropertyValue('--row'));
      const first = Math.max(0, Math.floor(-box.top / height / STEP) * STEP - STEP);
      const limit = Math.ceil(innerHeight / height / STEP) * STEP + 3 * STEP;
      setPart((old) =>
        old?.offset === first && old.limit === limit && old.height === height ? old : { offset: first, limit, height },
      );
    };
    look();
    addEventListener('scroll', look, { passive: true, capture: true });
    addEventListener('resize', look);
    return () => {
      removeEventListener('scroll', look, { capture: true });
      removeEventListener('resize', look);
    };
  }, []);
  useLayoutEffect(() => data && onAnswer?.(data), [data]);

  return html`
    <${Trouble} error=${error} />
    ${data && !total && html`<p class="empty">${(live.filtered && unseen) || empty}</p>`}
    <ul
      ref=${list}
      class="long ${kind}"
      aria-label=${label}
      aria-busy=${!data}
      style=${{ height: `${total && Math.min(total, MOST) * part.height}px` }}
      onKeyDown=${arrows}
    >
      ${data?.Rows.map(
        (one, at) => html`<li
          key=${begin + at}
          data-at=${begin + at}
          aria-setsize=${total}
          aria-posinset=${begin + at + 1}
          style=${{ top: `${(begin + at) * part.height}px` }}
        >
          ${row(one)}
        </li>`,
      )}
    </ul>
    ${total > MOST && html`<p class="empty">${t('list.long', { n: MOST })}</p>`}
  `;
}

/** The arrow keys move through the rows of any list. Each row must be an `li` that begins with a link or a button. */
export function arrows(event) {
  const step = { ArrowDown: 'nextElementSibling', ArrowUp: 'previousElementSibling' }[event.key];
  if (!step || event.target.matches('input, textarea, select')) return;
  for (let row = event.target.closest('li')?.[step]; row; row = row[step]) {
    const next = row.querySelector('a, button:not(:disabled)');
    if (next) {
      event.preventDefault();
      next.focus();
      return;
    }
  }
}
