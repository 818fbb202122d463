// Shows two texts side by side, with their differences.

import { compute } from './api.js';
import { html, useMemo, useState } from './html.js';
import { useTask } from './live.js';
import { Secret } from './rules.js';
import { t } from './texts.js';
import { number } from './time.js';

/** The number of rows to draw at a time. */
const DRAWN = 2000;
/** The number of equal lines to show around a difference. */
const AROUND = 3;

/** The runs of `POST /v1/diff`, if every line counts as replaced. An undefined text has no lines. */
function replaced(before, after) {
  const lines = (text) => text?.match(/[^\n]*\n|[^\n]+/g) ?? [];
  return [before === after ? { Equal: lines(before), Deleted: [], Inserted: [] } : { Equal: [], Deleted: lines(before), Inserted: lines(after) }];
}

/**
 * Pairs the lines of both texts: `{ left, right }`, each with its number from 1. A line without a partner has undefined
 * on the other side. Removed lines are next to the lines that replace them.
 */
function paired(runs) {
  let [left, right] = [0, 0];
  return runs.flatMap(({ Equal, Deleted, Inserted }) => {
    const [gone, come] = Equal.length ? [Equal, Equal] : [Deleted, Inserted];
    return Array.from({ length: Math.max(gone.length, come.length) }, (_, at) => ({
      left: at < gone.length ? [(left += 1), gone[at]] : undefined,
      right: at < come.length ? [(right += 1), come[at]] : undefined,
    }));
  });
}

/** The server finds the differences, as it does for the command line. With `keeps`, the last ones stay meanwhile. */
export function Difference({ before, after, titles, keeps }) {
  const [open, setOpen] = useState(false);
  const [most, setMost] = useState(DRAWN);
  const isPlain = !before || !after || before === after;
  const ask = async (signal) => (isPlain ? undefined : (await compute('/v1/diff', { Before: before, After: after }, signal)).data);
  const { data, state } = useTask(ask, [before, after], { keeps });
  // If the server cannot compare, both texts are shown whole.
  const isWhole = isPlain || (state !== 'loading' && state !== 'fresh');
  const pairs = useMemo(() => paired(isWhole ? replaced(before, after) : (data ?? [])), [data, isWhole, before, after]);
  if (!isWhole && !data) return html`<p class="empty" aria-busy="true">${t('more')}</p>`;
  const differs = pairs.map(({ left, right }) => left?.[1] !== right?.[1]);
  const near = differs.map((_, at) => open || differs.slice(Math.max(0, at - AROUND), at + AROUND + 1).some(Boolean));
  const rows = [];
  for (let at = 0; at < pairs.length; at += 1) {
    if (rows.length >= most) {
      const counts = { n: number(pairs.length - at), changed: number(differs.slice(at).filter(Boolean).length) };
      rows.push(html`<tr key="more" class="fold">
        <td colspan="4"><button type="button" onClick=${() => setMost(2 * most)}>${t('lines.more', counts)}</button></td>
      </tr>`);
      break;
    }
    if (near[at]) {
      rows.push(html`<${Pair} key=${at} ...${pairs[at]} differs=${differs[at]} />`);
      continue;
    }
    const from = at;
    while (at + 1 < pairs.length && !near[at + 1]) at += 1;
    const n = at - from + 1;
    rows.push(html`<tr key=${from} class="fold">
      <td colspan="4"><button type="button" class="quiet" onClick=${() => setOpen(true)}>${t('lines.equal', { n })}</button></td>
    </tr>`);
  }
  return html`<div class="difference" tabindex="0" role="region" aria-label=${titles.join(' – ')}>
    <table>
      <colgroup><col class="line" /><col /><col class="line" /><col /></colgroup>
      <thead>
        <tr>${titles.map((title) => html`<th colspan="2" scope="colgroup">${title}</th>`)}</tr>
      </thead>
      <tbody>${rows}</tbody>
    </table>
  </div>`;
}

/** Somebody else was faster: both versions, and the choice between them. `theirs` is undefined if it is no text. `name` is their key. */
export function Conflict({ title, name, theirs, yours, onTake, onOverwrite }) {
  const both = html`<${Difference} keeps before=${theirs} after=${yours} titles=${[t('conflict.theirs'), t('conflict.yours')]} />`;
  return html`<section class="conflict" role="alert">
    <h2>${title}</h2>
    ${theirs !== undefined && (name === undefined ? both : html`<${Secret} name=${name}>${both}<//>`)}
    <p class="buttons">
      <button type="button" onClick=${onTake}>${t('conflict.take')}</button>
      <button type="button" class="danger" onClick=${onOverwrite}>${t('conflict.overwrite')}</button>
    </p>
  </section>`;
}

function Pair({ left, right, differs }) {
  const [start, end] = differs && left && right ? edges(left[1], right[1]) : [0, 0];
  const side = (line, name, other) => html`
    <td class="line ${line ? name : 'none'}">${line?.[0]}</td>
    <td class=${line ? name : 'none'}>${line && (differs && other ? marked(line[1], start, end) : line[1])}</td>
  `;
  return html`<tr class=${differs ? 'differs' : ''}>${side(left, 'gone', right)} ${side(right, 'come', left)}</tr>`;
}

/** The number of characters that two lines share at their beginning and at their end. */
function edges(a, b) {
  const most = Math.min(a.length, b.length);
  let start = 0;
  while (start < most && a[start] === b[start]) start += 1;
  let end = 0;
  while (end < most - start && a.at(-1 - end) === b.at(-1 - end)) end += 1;
  return [start, end];
}

function marked(line, start, end) {
  const middle = line.slice(start, line.length - end);
  return [line.slice(0, start), middle && html`<mark>${middle === '\n' ? '↵' : middle}</mark>`, line.slice(line.length - end)];
}
