// Starts and ends the maintenance of an instance.
//
// The agent of a node decides what the catalog has for it, and the page reaches only the agent that serves it. So there
// are three ways: ask this agent, write to the catalog for a node without an agent, or show the command for that node.

import { act, keyPath, query } from './api.js';
import { agent, useDatacenter } from './cluster.js';
import { maintenanceCommand } from './commands.js';
import { html, useState } from './html.js';
import { Copy, Field, Question, say } from './parts.js';
import { useShared } from './shared.js';
import { t } from './texts.js';

/** @param {{ node: string, id: string, checks: { CheckID: string }[] }} properties */
export function Maintenance({ node, id, checks }) {
  const [asking, setAsking] = useState('');
  const [reason, setReason] = useState('');
  const { shown, home } = useDatacenter();
  const own = useShared(agent)?.Config.NodeName === node && shown === home;
  const has = (/** @type {string} */ name) => checks.some((check) => check.CheckID === name);
  const CheckID = `_service_maintenance:${id}`;
  const enable = !has(CheckID);
  const action = enable ? t('maintenance.start') : t('maintenance.end');

  if (!own && has('serfHealth')) {
    return html`<details>
      <summary>${action}</summary>
      <p class="empty">${t('maintenance.there', { node })}</p>
      <${Copy} text=${maintenanceCommand(id, enable)} />
    </details>`;
  }
  const yes = async () => {
    const Check = { CheckID, Name: 'Service Maintenance Mode', ServiceID: id, Status: 'critical', Notes: reason };
    if (own) await act('PUT', query(keyPath('/v1/agent/service/maintenance/', id), { enable: String(enable), reason: enable && reason }));
    else if (enable) await act('PUT', '/v1/catalog/register', JSON.stringify({ Node: node, SkipNodeUpdate: true, Check }));
    else await act('PUT', '/v1/catalog/deregister', JSON.stringify({ Node: node, CheckID }));
    say(enable ? t('maintenance.started', { name: id }) : t('maintenance.ended', { name: id }));
    setAsking('');
  };
  return html`<p class="buttons"><button type="button" onClick=${() => setAsking(action)}>${action}</button></p>
    ${asking === action &&
    html`<${Question} gentle=${!enable} title=${t('check.on', { name: id, node })} action=${action} onYes=${yes} onNo=${() => setAsking('')}>
      <p>${enable ? t('maintenance.start.text') : t('maintenance.end.text')}</p>
      ${enable && html`<${Field} name="reason" label=${t('maintenance.reason')} value=${reason} onType=${setReason} />`}
    <//>`}`;
}
