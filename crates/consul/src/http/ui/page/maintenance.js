// Starts and ends the maintenance of an instance or a node.
//
// The agent of a node decides what the catalog has for it, and the page reaches only the agent that serves it. So there
// are three ways: ask this agent, write to the catalog for a node without an agent, or show the command for that node.

import { Question, say } from './action.js';
import { act, getLeader, keyPath, query } from './api.js';
import { NODE_MAINTENANCE, SERVICE_MAINTENANCE } from './checks.js';
import { agent, useDatacenter } from './cluster.js';
import { maintenanceCommand } from './commands.js';
import { html, useState } from './html.js';
import { Copy, Field } from './parts.js';
import { useShared } from './shared.js';
import { t } from './texts.js';

/**
 * Without the `id` of an instance, it is about the whole node.
 * @param {{ node: string, id?: string, checks: { CheckID: string }[] }} properties
 */
export function Maintenance({ node, id, checks }) {
  const [asking, setAsking] = useState('');
  const [reason, setReason] = useState('');
  const { shown, home } = useDatacenter();
  const own = useShared(agent)?.Config.NodeName === node && shown === home;
  const has = (/** @type {string} */ name) => checks.some((check) => check.CheckID === name);
  const CheckID = id ? SERVICE_MAINTENANCE + id : NODE_MAINTENANCE;
  const enable = !has(CheckID);
  const step = enable ? 'start' : 'end';
  const action = t(`maintenance.${step}`);

  if (!own && has('serfHealth')) {
    return html`<details>
      <summary>${action}</summary>
      <p class="empty">${t('maintenance.there', { node })}</p>
      <${Copy} text=${maintenanceCommand(id, enable)} />
    </details>`;
  }
  const yes = async () => {
    const Check = { CheckID, Name: id ? 'Service Maintenance Mode' : 'Node Maintenance Mode', ServiceID: id, Status: 'critical', Notes: reason };
    const route = id ? keyPath('/v1/agent/service/maintenance/', id) : '/v1/agent/maintenance';
    if (own) await act('PUT', query(route, { enable: String(enable), reason: enable && reason }));
    else if (enable) await act('PUT', '/v1/catalog/register', JSON.stringify({ Node: node, SkipNodeUpdate: true, Check }));
    else await act('PUT', '/v1/catalog/deregister', JSON.stringify({ Node: node, CheckID }));
    // An agent agrees by itself, and tells the servers when it can.
    const isInEffect = !own || (await getLeader().catch(() => ''));
    say(t(isInEffect ? (enable ? 'maintenance.started' : 'maintenance.ended') : 'maintenance.later', { name: id ?? node }));
    setAsking('');
  };
  return html`<p class="buttons"><button type="button" onClick=${() => setAsking(action)}>${action}</button></p>
    ${asking === action &&
    html`<${Question} gentle=${!enable} title=${id ? t('check.on', { name: id, node }) : node} action=${action} onYes=${yes} onNo=${() => setAsking('')}>
      <p>${id ? t(enable ? 'maintenance.start.text' : 'maintenance.end.text') : t(`maintenance.node.${step}`)}</p>
      ${enable && html`<${Field} name="reason" label=${t('maintenance.reason')} value=${reason} onType=${setReason} />`}
    <//>`}`;
}
