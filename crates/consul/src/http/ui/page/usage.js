// Who stores how much, read-only: the cluster against its quota, the largest prefixes, and the quotas of prefixes.
//
// The address has the spelling of a prefix, as in etcd.js, because a prefix is any bytes.

import { query } from './api.js';
import { inAddress, spell } from './etcd.js';
import { html, useState } from './html.js';
import { useOnce, usePolled } from './live.js';
import { Copy, State } from './parts.js';
import { link } from './place.js';
import { isOld, isPartial } from './reading.js';
import { useShared } from './shared.js';
import { Table } from './table.js';
import { t } from './texts.js';
import { bytes, number } from './time.js';

/**
 * @typedef {{ Space: string, Prefix: string, PrefixBase64?: string, Bytes: number, Keys: number, Limit?: number }} Row
 * @typedef {{ Bytes?: number, Limit?: number, Prefixes: Row[] }} Answer It has no total without operator:read.
 * @typedef {{ space?: string, prefix?: string }} Scope The prefix whose parts are shown. Without a space, those of all spaces.
 */

const SPACES = { consul: 'Consul', etcd: 'etcd', zookeeper: 'ZooKeeper' };
/** The number of prefixes in the list. */
const LARGEST = 50;
/** From this share of a quota on, in percent, the servers warn too. */
const NEAR = 80;

/** @type {(row: Row) => string} */
const spelling = ({ Prefix, PrefixBase64 }) => (PrefixBase64 ? spell(PrefixBase64) : Prefix.replaceAll('\\', '\\\\'));

/** @type {(row: Row) => string} */
const keyOf = (row) => `${row.Space} ${spelling(row)}`;

/** @type {(row: Row) => string} */
const below = (row) => link('usage', '', { space: row.Space, prefix: spelling(row) });

/** @param {{ search: Scope }} place */
export function Usage({ search: { space = '', prefix = '' } }) {
  // The servers count the keys for each request, so the view does not repeat it on its own.
  const [round, setRound] = useState(0);
  const path = query(`/v1/usage${prefix && `?prefix=${inAddress(prefix)}`}`, { space, limit: LARGEST });
  /** @type {{ data?: Answer }} */
  const { data: usage } = useOnce(path, round);
  /** @type {{ data?: Row[] }} */
  const { data: quotas } = usePolled('/v1/quotas');
  return html`
    <h1 tabindex="-1">${t('usage')}</h1>
    ${usage && html`<${Total} usage=${usage} />`}
    <section aria-labelledby="largest">
      <h2 id="largest">${t('usage.largest')}</h2>
      ${space && html`<${Trail} space=${space} prefix=${prefix} />`}
      ${usage && html`<${Largest} rows=${usage.Prefixes} />`}
      <p class="buttons"><button type="button" class="quiet" onClick=${() => setRound(round + 1)}>${t('usage.again')}</button></p>
    </section>
    <section aria-labelledby="quotas">
      <h2 id="quotas">${t('usage.quotas')}</h2>
      ${quotas && html`<${Quotas} rows=${quotas} />`}
    </section>
  `;
}

/** @param {{ usage: Answer }} properties */
function Total({ usage: { Bytes, Limit } }) {
  if (Bytes === undefined) return html`<p class="empty">${t('usage.right')}</p>`;
  if (!Limit) return html`<p class="lead">${t('usage.unlimited', { size: bytes(Bytes) })}</p>`;
  return html`<p class="lead">
      <span>${t('usage.total', { size: bytes(Bytes), limit: bytes(Limit) })}</span>
      <${Share} used=${Bytes} limit=${Limit} />
    </p>
    <p class="empty">${t('usage.counts')}</p>`;
}

/**
 * The links to the prefixes above this one. The path of a znode has no slash at its end.
 * @param {Scope} scope
 */
function Trail({ space, prefix }) {
  const parts = prefix.match(space === 'zookeeper' ? /\/[^/]+/g : /\/*[^/]+\/?|\/+/g) ?? [];
  const upTo = (/** @type {number} */ count) => link('usage', '', { space, prefix: parts.slice(0, count).join('') });
  return html`<nav class="path mono" aria-label=${t('keys.path')}>
    <a href=${link('usage')}>${t('keys.all')}</a><span aria-hidden="true"> › </span><a href=${upTo(0)}>${SPACES[space] ?? space}</a>
    ${parts.map((part, at) => html`<span aria-hidden="true"> › </span><a href=${upTo(at + 1)}>${part}</a>`)}
  </nav>`;
}

/** @param {{ part: number }} properties */
function Bar({ part }) {
  return html`<span class="bar" aria-hidden="true"><i style=${{ width: `${100 * Math.min(1, part)}%` }} /></span>`;
}

/**
 * The used part of a quota. It is rounded down, so that 100 % means full.
 * @param {{ used: number, limit: number }} properties
 */
function Share({ used, limit }) {
  const percent = Math.floor((100 * used) / limit);
  const word = `${number(percent)} %`;
  return html`<span class="lease">
    <${Bar} part=${used / limit} />
    ${percent < NEAR ? word : html`<${State} of=${percent < 100 ? 'warning' : 'critical'} word=${word} />`}
  </span>`;
}

/**
 * The columns that both tables have.
 * @param {(row: Row) => boolean} opens Whether there are prefixes below the row.
 * @returns {Record<string, import('./table.js').Column>}
 */
function sharedColumns(opens) {
  const name = (/** @type {Row} */ row) => spelling(row) || t('usage.whole');
  const prefix = (/** @type {Row} */ row) => (opens(row) ? html`<a class="opens" href=${below(row)}>${name(row)}</a>` : name(row));
  const figure = { minor: true, named: true, look: 'faint right', descending: true };
  return {
    prefix: { id: 'prefix', title: t('usage.prefix'), main: true, look: 'mono spaced', cell: prefix, by: spelling },
    space: { id: 'space', title: t('usage.space'), width: 110, minor: true, look: 'faint', cell: (row) => SPACES[row.Space], by: (row) => row.Space },
    keys: { ...figure, id: 'keys', title: t('keys'), width: 90, cell: (row) => number(row.Keys), by: (row) => row.Keys },
    size: { ...figure, id: 'size', title: t('etcd.size'), width: 84, cell: (row) => bytes(row.Bytes), by: (row) => row.Bytes },
    limit: { ...figure, id: 'limit', title: t('usage.quota'), width: 84, cell: (row) => row.Limit && bytes(row.Limit), by: (row) => row.Limit ?? 0 },
  };
}

/** @param {{ rows: Row[] }} properties */
function Largest({ rows }) {
  const most = Math.max(1, ...rows.map((row) => row.Bytes));
  const { prefix, space, keys, size, limit } = sharedColumns((row) => (row.Space === 'zookeeper' ? row.Keys > 1 : row.Prefix.endsWith('/')));
  const withBar = (/** @type {Row} */ row) => html`<span class="lease">${bytes(row.Bytes)}<${Bar} part=${row.Bytes / most} /></span>`;
  const columns = [prefix, space, keys, limit, { ...size, width: 190, minor: false, named: false, look: 'right', cell: withBar }];
  return html`
    <${Table} label=${t('usage.largest')} rows=${rows} columns=${columns} order="-size" partial=${rows.length >= LARGEST} keyOf=${keyOf} empty=${t('usage.none')} />
    ${rows.length >= LARGEST && html`<p class="empty">${t('usage.more', { n: LARGEST })}</p>`}
  `;
}

/** @param {{ rows: Row[] }} properties */
function Quotas({ rows }) {
  const [old, partial] = [useShared(isOld), useShared(isPartial)];
  const { prefix, space, keys, size, limit } = sharedColumns(() => true);
  const cell = (/** @type {Row} */ row) => html`<${Share} used=${row.Bytes} limit=${row.Limit} />`;
  const share = { id: 'share', title: t('usage.used'), width: 190, cell, by: (row) => row.Bytes / row.Limit, descending: true };
  return html`
    <${Table}
      id="quotas"
      label=${t('usage.quotas')}
      rows=${rows}
      columns=${[prefix, space, keys, size, limit, share]}
      order="-share"
      keyOf=${keyOf}
      words=${(row) => [spelling(row), row.Space]}
      empty=${t('usage.quotas.none')}
    />
    ${rows.length === 0 && !old && !partial && html`<${Copy} text="quorate quota set team/ 100MiB" />`}
  `;
}
