// Health checks: their state, their current output, and their list.

import { query } from './api.js';
import { useDatacenter } from './cluster.js';
import { html } from './html.js';
import { usePolled } from './live.js';
import { State, severity, worst } from './parts.js';
import { Empty } from './standing.js';
import { t } from './texts.js';
import { When } from './time.js';

/**
 * @typedef {{ Node: string, CheckID: string, Name: string, Status: string, Output: string, Notes?: string, Type?: string,
 *   Interval?: string, ModifyIndex: number, isCurrent?: boolean }} Check The output `isCurrent` if it comes from the agent.
 */

/** The id of the check that stands for the maintenance of a node, and the beginning of that of an instance. */
export const [NODE_MAINTENANCE, SERVICE_MAINTENANCE] = ['_node_maintenance', '_service_maintenance:'];

/** @type {(check: Check) => string} */
export const stateOf = ({ CheckID, Status }) =>
  Status === 'critical' && (CheckID === NODE_MAINTENANCE || CheckID.startsWith(SERVICE_MAINTENANCE)) ? 'maintenance' : Status;

/** @type {(checks: Check[]) => string} A maintenance explains the other failures. */
export function stateOfAll(checks) {
  const states = checks.map(stateOf);
  return states.includes('maintenance') ? 'maintenance' : worst(states);
}

/**
 * Agents send a changed output to the servers only after minutes, to spare them writes. This function gives a failing check
 * the output that the agent of this page has now, if it runs the check.
 * @returns {<One extends Check>(check: One) => One}
 */
export function useCurrentOutput() {
  const { shown, home } = useDatacenter();
  const { data } = usePolled(shown === home && query('/v1/agent/checks', { filter: 'Status != passing' }), { hidden: false });
  return (check) => {
    const own = data?.[check.CheckID];
    return own?.Node === check.Node && own.Status === check.Status ? { ...check, Output: own.Output, isCurrent: true } : check;
  };
}

/** @param {{ of: Check }} properties */
export function Output({ of: { Output: text, Status, ModifyIndex, isCurrent } }) {
  if (!text) return null;
  return html`<pre class="output" tabindex="0">${text.trim()}</pre>
    ${Status !== 'passing' && !isCurrent && html`<p class="faint as-of">${t('check.output')} <${When} index=${ModifyIndex} otherwise=${t('check.earlier')} /></p>`}`;
}

/**
 * The failing ones come first.
 * @param {{ of: Check[] }} properties
 */
export function CheckList({ of }) {
  if (!of.length) return html`<${Empty} text=${t('checks.none')} />`;
  const item = (/** @type {Check} */ check) => html`<li key=${check.CheckID}>
    <p>
      <${State} of=${stateOf(check)} />
      <strong>${check.Name || check.CheckID}</strong>
      <span class="faint">${[check.Type, check.Interval].filter(Boolean).join(' · ')}</span>
      <${When} index=${check.ModifyIndex} />
    </p>
    ${check.Notes && html`<p class="faint">${check.Notes}</p>`}
    <${Output} of=${check} />
  </li>`;
  return html`<ul class="checks">${of.toSorted((a, b) => severity(stateOf(a)) - severity(stateOf(b))).map(item)}</ul>`;
}
