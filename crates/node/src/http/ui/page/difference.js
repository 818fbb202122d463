// Shows two texts side by side, with their differences.

import { html, useMemo, useState } from './html.js';
import { t } from './texts.js';

/** The largest product of both numbers of lines. Above it, everything counts as replaced. */
const MOST = 4_000_000;
/** The largest number of rows to draw. */
const DRAWN = 2000;
/** The number of equal lines to show around a difference. */
const AROUND = 3;

/**
 * Pairs the lines of both texts: `{ left, right }`, each with its number from 1. A line without a partner has undefined
 * on the other side. An undefined text has no lines.
 */
export function compare(before, after) {
  const [a, b] = [before?.split('\n') ?? [], after?.split('\n') ?? []];
  let start = 0;
  while (start < a.length && start < b.length && a[start] === b[start]) start += 1;
  let end = 0;
  while (end < a.length - start && end < b.length - start && a.at(-1 - end) === b.at(-1 - end)) end += 1;

  const pairs = [];
  const pair = (i, j) =>
    pairs.push({ left: i === null ? undefined : [i + 1, a[i]], right: j === null ? undefined : [j + 1, b[j]] });
  for (let i = 0; i < start; i += 1) pair(i, i);
  // Removed lines are next to the lines that replace them.
  let [gone, come] = [[], []];
  const flush = () => {
    for (let k = 0; k < Math.max(gone.length, come.length); k += 1) pair(gone[k] ?? null, come[k] ?? null);
    [gone, come] = [[], []];
  };
  for (const [i, j] of steps(a.slice(start, a.length - end), b.slice(start, b.length - end))) {
    if (i !== null && j !== null) {
      flush();
      pair(start + i, start + j);
    } else if (i !== null) gone.push(start + i);
    else come.push(start + j);
  }
  flush();
  for (let k = end; k > 0; k -= 1) pair(a.length - k, b.length - k);
  return pairs;
}

/** The steps from one list of lines to the other that keep the most lines. */
function steps(a, b) {
  const way = [];
  const width = b.length + 1;
  if (a.length * b.length > MOST) {
    return [...a.map((_, i) => [i, null]), ...b.map((_, j) => [null, j])];
  }
  // The number of lines that the rests of both lists share.
  const common = new Uint32Array((a.length + 1) * width);
  for (let i = a.length - 1; i >= 0; i -= 1) {
    for (let j = b.length - 1; j >= 0; j -= 1) {
      const at = i * width + j;
      common[at] = a[i] === b[j] ? common[at + width + 1] + 1 : Math.max(common[at + width], common[at + 1]);
    }
  }
  let [i, j] = [0, 0];
  while (i < a.length || j < b.length) {
    if (i < a.length && j < b.length && a[i] === b[j]) way.push([i++, j++]);
    else if (j === b.length || (i < a.length && common[(i + 1) * width + j] >= common[i * width + j + 1]))
      way.push([i++, null]);
    else way.push([null, j++]);
  }
  return way;
}

export function Difference({ before, after, titles }) {
  const [open, setOpen] = useState(false);
  const pairs = useMemo(() => compare(before, after), [before, after]);
  const differs = pairs.map(({ left, right }) => left?.[1] !== right?.[1]);
  const near = differs.map((_, at) => open || differs.slice(Math.max(0, at - AROUND), at + AROUND + 1).some(Boolean));
  const rows = [];
  for (let at = 0; at < pairs.length; at += 1) {
    if (rows.length === DRAWN) {
      rows.push(html`<tr key=${at} class="fold"><td colspan="4">${t('lines.more', { n: pairs.length - at })}</td></tr>`);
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

/** Somebody else was faster: both versions, and the choice between them. `theirs` is undefined if it is no text. */
export function Conflict({ title, theirs, yours, onTake, onOverwrite }) {
  return html`<section class="conflict" role="alert">
    <h2>${title}</h2>
    ${theirs !== undefined && html`<${Difference} before=${theirs} after=${yours} titles=${[t('conflict.theirs'), t('conflict.yours')]} />`}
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
  return [line.slice(0, start), middle && html`<mark>${middle}</mark>`, line.slice(line.length - end)];
}
