// The checks that are not passing, for the overview. The worst come first, and equal failures share a row.

import { Output, stateOf, useCurrentOutput } from './checks.js';
import { html } from './html.js';
import { useLive } from './live.js';
import { link } from './place.js';
import { Table, changedColumn, healthColumn } from './table.js';
import { t } from './texts.js';
import { number } from './time.js';

/**
 * @typedef {import('./checks.js').Check & { ServiceName: string, Maintenance?: string }} Check
 * @typedef {Check & { key: string, nodes: Set<string> }} Group The newest of its checks, with the nodes of all.
 */

/** The number of checks that the summary lists. */
export const LISTED = 500;
/** More critical checks than these are not loaded at once. */
const CRITICAL = 5000;
/** The rows on a page. The servers follow them in a narrow window. */
const PAGE = 15;

/** @type {(check: Check) => string | undefined} The reason of a maintenance. */
const reasonOf = (check) => (stateOf(check) === 'maintenance' ? (check.Maintenance ?? check.Notes) : undefined);

/**
 * Failures are equal if they have the same status, service and name. The output does not count, because it usually has
 * the address of the instance.
 * @param {Check[]} checks
 * @returns {Group[]} Those of services first, then the one with the most nodes, and then the newest.
 */
function grouped(checks) {
  const groups = new Map();
  for (const check of checks.toSorted((a, b) => b.ModifyIndex - a.ModifyIndex)) {
    const key = JSON.stringify([check.Status, check.ServiceName, check.Name, reasonOf(check)]);
    if (!groups.has(key)) groups.set(key, { ...check, key, nodes: new Set() });
    groups.get(key).nodes.add(check.Node);
  }
  return [...groups.values()].sort((a, b) => Number(!a.ServiceName) - Number(!b.ServiceName) || b.nodes.size - a.nodes.size);
}

/** @param {{ summary: { Failing: Check[], Checks: { Passing: number, Warning: number, Critical: number } } }} properties */
export function Failing({ summary: { Failing: newest, Checks } }) {
  // The summary has the newest failures, so many warnings can push out the critical checks.
  const others = newest.filter((check) => check.Status !== 'critical');
  const lacks = newest.length - others.length < Checks.Critical && Checks.Critical <= CRITICAL;
  const critical = useLive(lacks && '/v1/health/state/critical');
  const checks = (critical.data ? [...critical.data, ...others] : newest).map(useCurrentOutput());
  const all = Checks.Warning + Checks.Critical;
  const where = (/** @type {Group} */ { nodes, Node }) => (nodes.size === 1 ? Node : t('nodes.n', { n: number(nodes.size) }));
  const what = (/** @type {Group} */ { ServiceName, Name }) =>
    ServiceName ? html`<strong>${ServiceName}</strong> <span class="faint">${Name}</span>` : html`<strong>${Name}</strong>`;
  const to = (/** @type {Group} */ { ServiceName, Node, nodes }) =>
    ServiceName ? link('services', ServiceName) : nodes.size === 1 ? link('nodes', Node) : link('nodes', '', { failing: 'yes', sort: 'health' });
  const columns = [
    healthColumn(stateOf),
    { id: 'check', title: t('column.check'), main: true, look: 'whole double', cell: what, by: (group) => `${group.ServiceName} ${group.Name}`.trim() },
    { id: 'nodes', title: t('nodes'), cell: where, by: (group) => group.nodes.size, descending: true },
    { ...changedColumn((group) => group.ModifyIndex), width: 108 },
  ];
  return html`
    <${Table}
      label=${t('failing')}
      rows=${grouped(checks)}
      columns=${columns}
      order="health"
      size=${PAGE}
      keyOf=${(group) => group.key}
      to=${to}
      below=${(group) => (reasonOf(group) ? html`<p>${reasonOf(group)}</p>` : group.Output && html`<${Output} of=${group} />`)}
      words=${(group) => [group.ServiceName, group.Name, group.Output, ...group.nodes]}
      empty=${t('failing.none', { n: Checks.Passing })}
    />
    ${all > checks.length &&
    html`<p class="empty">
      ${t('failing.part', { n: number(checks.length), all: number(all) })}
      <br /><a href=${link('services', '', { failing: 'yes', sort: 'health' })}>${t('failing.more')}</a>
    </p>`}
  `;
}
