// The table of all lists. Its order, filter and page are in the address, and it draws only one page.
//
// `Table` gets all its rows, and `LiveTable` asks the server for those of the page.

import { query } from './api.js';
import { html, useLayoutEffect, useRef, useState } from './html.js';
import { useLive } from './live.js';
import { Search, State, severity } from './parts.js';
import { place, refine } from './place.js';
import { useShared } from './shared.js';
import { Empty } from './standing.js';
import { t } from './texts.js';
import { When, number } from './time.js';

/**
 * @typedef {object} Column
 * @property {string} id Its name in the address.
 * @property {string} title
 * @property {(row: any) => unknown} cell
 * @property {(row: any) => string | number} [by] What it sorts by.
 * @property {boolean} [descending] The first click puts the largest first.
 * @property {number} [width] In pixels. The columns without a width share the rest.
 * @property {boolean} [main] It names the row, and has the row's link.
 * @property {boolean} [minor] A narrow table has it on a second line, or not at all if details are open next to it.
 * @property {boolean} [named] On that line it needs its title.
 * @property {string} [look] Classes of the stylesheet.
 *
 * @typedef {object} Layout
 * @property {string} label
 * @property {Column[]} columns
 * @property {(row: any) => string | number} keyOf
 * @property {string} [order] The order without a choice: the id of a column, after a `-` if it descends.
 * @property {string} [initial] The order without a choice, if it is not the `order` in which the server sends the rows.
 * @property {string} [id] A view with several tables gives one to all but its main table.
 * @property {(row: any) => string} [to] The address that a row opens. Or else a cell has a button of the class `opens`.
 * @property {(row: any) => boolean} [current] Whether the row is open.
 * @property {(row: any) => unknown} [below] What the row shows across all columns.
 */

/** The rows on a page. */
const PAGE = 100;
/** The server has one order for each list. For any other, the page loads the whole list, up to this many rows. */
const SORTABLE = 5000;
/** A table with more rows offers its filter. */
const FEW = 10;

/** `web-2` comes before `web-10`. */
export const collator = new Intl.Collator('en', { numeric: true });

/** @type {(id: string | undefined, name: string) => string} The name of a table's setting in the address. */
const parameter = (id, name) => (id ? `${id}.${name}` : name);

/** @type {(sort: string) => string} */
const inverse = (sort) => (sort.startsWith('-') ? sort.slice(1) : `-${sort}`);

/** @type {(columns: Column[], sort?: string) => Column | undefined} */
const columnOf = (columns, sort) => columns.find(({ id, by }) => by && (sort === id || sort === `-${id}`));

/**
 * The column with the state of each row. It sorts the worst first.
 * @param {(row: any) => string} state
 * @param {(row: any) => string} [word] Another name for the state.
 * @returns {Column}
 */
export function healthColumn(state, word) {
  const cell = (row) => html`<${State} of=${state(row)} word=${word?.(row)} />`;
  return { id: 'health', title: t('column.health'), look: 'health', cell, by: (row) => severity(state(row)) };
}

/**
 * The column with the time of each row's revision. It sorts the newest first.
 * @param {(row: any) => number} index
 * @param {(row: any) => string} [time] The time that the server has stored.
 * @returns {Column}
 */
export function changedColumn(index, time) {
  const cell = (row) => html`<${When} index=${index(row)} time=${time?.(row)} />`;
  return { id: 'changed', title: t('column.changed'), width: time ? 160 : 124, look: 'faint right', cell, by: index, descending: true };
}

/**
 * The rows with a text in one of their words.
 * @template Row
 * @param {Row[]} rows
 * @param {string} text
 * @param {(row: Row) => (string | undefined)[]} words
 */
export function matching(rows, text, words) {
  const wanted = text.toLowerCase();
  return wanted ? rows.filter((row) => words(row).some((word) => word?.toLowerCase().includes(wanted))) : rows;
}

/**
 * The search field of a table. A new search begins on the first page.
 * @param {{ label: string, id?: string, name?: string, note?: string }} properties
 */
export function Filter({ label, id, name = 'contains', note }) {
  const value = useShared(place).search[parameter(id, name)] ?? '';
  const search = (/** @type {string} */ text) => refine({ [parameter(id, name)]: text, [parameter(id, 'page')]: '' });
  return html`<${Search} value=${value} label=${label} note=${note} onSearch=${search} />`;
}

/**
 * What the address asks of a table. It can ask for anything.
 * @param {Layout} layout
 */
function useChoice({ id, columns, order, initial = order }) {
  const { search } = useShared(place);
  const [sort, page, contains = ''] = ['sort', 'page', 'contains'].map((name) => search[parameter(id, name)]);
  return { sort: columnOf(columns, sort) ? sort : initial, page: /^[1-9]\d{0,8}$/.test(page) ? Number(page) : 1, contains };
}

/** @type {(page: number, total: number, size: number) => number} A page beyond the end is the last one. */
const offsetOf = (page, total, size) => Math.max(0, Math.min(page, Math.ceil(total / size)) - 1) * size;

/** @type {(rows: any[], columns: Column[], sort?: string) => any[]} Equal rows keep their order. */
function sorted(rows, columns, sort) {
  const column = columnOf(columns, sort);
  if (!column) return rows;
  const sign = sort.startsWith('-') ? -1 : 1;
  const compare = (a, b) => (typeof a === 'string' ? collator.compare(a, b) : Number(a > b) - Number(a < b));
  const pairs = rows.map((row) => [column.by(row), row]);
  return pairs.sort(([a], [b]) => sign * compare(a, b)).map(([, row]) => row);
}

/**
 * With `words`, the table has a filter of its own. `partial` says that `rows` are only a part of the list, in its
 * `order`. To sort or to filter such a part would mislead.
 * @param {Layout & { rows: any[], empty?: string, words?: (row: any) => string[], partial?: boolean, size?: number }} properties
 */
export function Table({ rows, empty, words, partial, size = PAGE, ...layout }) {
  const { sort, page, contains } = useChoice(layout);
  const filters = Boolean(words) && !partial && (rows.length > FEW || contains !== '');
  const found = filters ? matching(rows, contains, words) : rows;
  const offset = offsetOf(page, found.length, size);
  const shown = (partial ? found : sorted(found, layout.columns, sort)).slice(offset, offset + size);
  return html`
    ${filters && html`<${Filter} id=${layout.id} label=${t('table.filter', { name: layout.label })} />`}
    ${found.length
      ? html`<${Sheet} ...${{ layout, offset, size }} rows=${shown} total=${found.length} sort=${partial ? layout.order : sort} fixed=${partial} />`
      : (rows.length > 0 || empty) && html`<${Empty} text=${rows.length ? t('nothing.found') : empty} />`}
  `;
}

/**
 * `path` answers `{ Total, Failing, Rows }` in the table's `order`, and accepts `offset` and `limit`. `wait` is the longest
 * time until the table shows a change that does not end a blocking query, in seconds.
 * @param {Layout & { path: string, wait?: number, empty: string, onAnswer?: (data: any) => void }} properties
 */
export function LiveTable({ path, wait, empty, onAnswer, ...layout }) {
  const { sort, page } = useChoice(layout);
  const [known, setKnown] = useState(Infinity);
  const wantsAll = sort !== layout.order && known <= SORTABLE;
  const live = useLive(query(path, wantsAll ? { limit: SORTABLE } : { offset: offsetOf(page, known, PAGE), limit: PAGE }), { wait, keeps: true });
  const { data } = live;
  // The old answer stays until the new one has come.
  const asked = new URLSearchParams(live.path?.split('?')[1]);
  const total = (asked.has('failing') ? data?.Failing : data?.Total) ?? 0;
  useLayoutEffect(() => {
    if (!data) return;
    setKnown(total);
    onAnswer?.(data);
  }, [data]);
  if (!total) return data && html`<${Empty} text=${empty} />`;

  const fixed = total > SORTABLE;
  const hasAll = data.Rows.length === total;
  const offset = hasAll ? offsetOf(page, total, PAGE) : Number(asked.get('offset'));
  const inOrder = () => {
    if (!hasAll || sort === layout.order) return data.Rows;
    return sort === inverse(layout.order) ? data.Rows.toReversed() : sorted(data.Rows, layout.columns, sort);
  };
  const rows = inOrder().slice(hasAll ? offset : 0).slice(0, PAGE);
  return html`
    ${fixed && html`<p class="empty">${t('table.long', { n: number(SORTABLE) })}</p>`}
    <${Sheet} ...${{ layout, rows, offset, total, fixed }} size=${PAGE} sort=${hasAll ? sort : layout.order} />
  `;
}

/**
 * One page of a table. `fixed` says that it cannot be sorted.
 * @param {{ layout: Layout, rows: any[], offset: number, size: number, total: number, sort?: string, fixed?: boolean }} properties
 */
function Sheet({ layout: { label, columns, keyOf, order, initial = order, id, to, current, below }, rows, offset, size, total, sort, fixed }) {
  const table = useRef();
  const looks = (/** @type {Column} */ { look, main, minor, width }) => ({
    class: [look, main && 'main', minor && 'minor', width && 'sized'].filter(Boolean).join(' '),
    style: width && { '--width': `${width}px` },
  });
  const head = (/** @type {Column} */ column) => {
    const chosen = columnOf([column], sort);
    const next = chosen ? inverse(sort) : column.descending ? `-${column.id}` : column.id;
    const choose = () => refine({ [parameter(id, 'sort')]: next !== initial && next, [parameter(id, 'page')]: '' });
    const title = html`<span>${column.title}</span>`;
    return html`<th scope="col" ...${looks(column)} aria-sort=${chosen && (sort.startsWith('-') ? 'descending' : 'ascending')}>
      ${column.by && !fixed ? html`<button type="button" onClick=${choose}>${title}</button>` : title}
    </th>`;
  };
  const body = (row) => {
    const [more, open] = [below?.(row), current?.(row) ? 'true' : undefined];
    const cell = (/** @type {Column} */ column) => html`<td ...${looks(column)} data-title=${column.named && column.title}>
      ${column.main && to ? html`<a class="opens" href=${to(row)} aria-current=${open}>${column.cell(row)}</a>` : column.cell(row) || null}
    </td>`;
    return html`<tbody key=${keyOf(row)} class=${open && 'current'}>
      <tr onClick=${openRow}>${columns.map(cell)}</tr>
      ${more && html`<tr class="below"><td colspan=${columns.length}>${more}</td></tr>`}
    </tbody>`;
  };
  const turn = (/** @type {number} */ page) => {
    refine({ [parameter(id, 'page')]: page > 1 && page });
    table.current.focus({ preventScroll: true });
    if (table.current.getBoundingClientRect().top < 0) table.current.scrollIntoView();
  };
  return html`<div class="table">
    <table ref=${table} tabindex="-1" aria-label=${label} onKeyDown=${arrows}>
      <thead><tr>${columns.map(head)}</tr></thead>
      ${rows.map(body)}
    </table>
    ${total > size && html`<${Pages} ...${{ offset, size, total, turn }} />`}
  </div>`;
}

/** @param {{ offset: number, size: number, total: number, turn: (page: number) => void }} properties */
function Pages({ offset, size, total, turn }) {
  const [page, last] = [offset / size + 1, Math.ceil(total / size)];
  const button = (/** @type {string} */ text, /** @type {number} */ to) =>
    html`<button type="button" class="quiet" disabled=${to === page} onClick=${() => turn(to)}>${text}</button>`;
  return html`<p class="buttons pages">
    <span class="faint" role="status">${t('page.rows', { from: number(offset + 1), to: number(Math.min(offset + size, total)), all: number(total) })}</span>
    <span class="end">
      ${button(t('page.first'), 1)}${button(t('page.previous'), Math.max(1, page - 1))}
      ${button(t('page.next'), Math.min(last, page + 1))}${button(t('page.last'), last)}
    </span>
  </p>`;
}

/** A click anywhere in a row opens it, unless the click was for something else, or has selected text. */
function openRow({ target, currentTarget }) {
  if (!target.closest('a, button') && getSelection().isCollapsed) currentTarget.querySelector('.opens')?.click();
}

/** The arrow keys move through the rows. */
function arrows(event) {
  const step = { ArrowDown: 'nextElementSibling', ArrowUp: 'previousElementSibling' }[event.key];
  if (!step || event.target.matches('input, textarea, select, pre') || event.target.closest('dialog')) return;
  for (let row = event.target.closest('thead, tbody, table')[step]; row?.matches('thead, tbody'); row = row[step]) {
    const next = row.querySelector('a, button:not(:disabled)');
    if (next) {
      event.preventDefault();
      next.focus();
      return;
    }
  }
}
