// The join tokens of the cluster: the list, a new one, and revoking one.
//
// The secret of a new token is only in the state of this component. It never enters the address or the browser's storage.

import { Question, say } from './action.js';
import { act, keyPath } from './api.js';
import { joinCommand } from './commands.js';
import { html, useState } from './html.js';
import { usePolled } from './live.js';
import { Choices, Copy, Field } from './parts.js';
import { Table } from './table.js';
import { t } from './texts.js';
import { dated, number, span } from './time.js';

/** @typedef {{ ID: string, Server: boolean, ExpirationTime: string, UsesLeft: number | null, Token?: string }} JoinToken */

/** For how many hours a new join token may be valid. */
const LIVES = [1, 24, 7 * 24, 30 * 24, 365 * 24];

/** @type {(server: boolean) => string} */
export const roleOf = (server) => (server ? t('role.server') : t('role.client'));

export function JoinTokens() {
  const { data, again } = usePolled('/v1/operator/join-tokens');
  const [creating, setCreating] = useState(false);
  const [fresh, setFresh] = useState();
  const [asking, setAsking] = useState('');
  const revoke = async () => {
    await act('DELETE', keyPath('/v1/operator/join-token/', asking));
    if (fresh?.ID === asking) setFresh(undefined);
    say(t('revoked', { name: asking }));
    again();
  };
  /** @type {import('./table.js').Column[]} */
  const columns = [
    { id: 'id', title: 'ID', main: true, look: 'mono', cell: (one) => one.ID, by: (one) => one.ID },
    { id: 'role', title: t('column.role'), width: 124, cell: (one) => roleOf(one.Server), by: (one) => Number(!one.Server) },
    { id: 'expires', title: t('token.ends'), minor: true, named: true, cell: (one) => dated(new Date(one.ExpirationTime)), by: (one) => one.ExpirationTime },
    {
      id: 'uses',
      title: t('column.uses'),
      minor: true,
      named: true,
      cell: (one) => (one.UsesLeft === null ? t('join.unlimited') : number(one.UsesLeft)),
      by: (one) => one.UsesLeft ?? Infinity,
    },
    {
      id: 'revoke',
      title: t('revoke'),
      width: 76,
      look: 'act',
      cell: ({ ID }) => html`<button type="button" class="quiet bad" aria-label=${t('revoke.named', { name: ID })} onClick=${() => setAsking(ID)}>${t('revoke')}</button>`,
    },
  ];
  return html`
    ${data && html`<p class="buttons"><button type="button" onClick=${() => setCreating(true)}>${t('join.new')}</button></p>`}
    ${fresh &&
    html`<section class="fresh" aria-labelledby="fresh">
      <h2 id="fresh">${t('join.fresh', { id: fresh.ID })}</h2>
      <p role="status">${t('join.once')}</p>
      <${Copy} text=${joinCommand(fresh.Token)} />
      <${Copy} label=${t('join.alone')} text=${fresh.Token} />
      <p class="buttons"><button type="button" onClick=${() => setFresh(undefined)}>${t('join.hide')}</button></p>
    </section>`}
    ${data &&
    html`<${Table}
      label=${t('cluster.joining')}
      rows=${data}
      columns=${columns}
      order="expires"
      keyOf=${(one) => one.ID}
      words=${(one) => [one.ID, roleOf(one.Server)]}
      empty=${t('join.none')}
    />`}
    ${creating && html`<${Create} onCreated=${(one) => (setFresh(one), again())} onEnd=${() => setCreating(false)} />`}
    ${asking &&
    html`<${Question} title=${t('revoke.title', { name: asking })} action=${t('revoke')} onYes=${revoke} onNo=${() => setAsking('')}>
      <p>${t('join.revoke')}</p>
    <//>`}
  `;
}

/** @param {{ onCreated: (token: JoinToken) => void, onEnd: () => void }} properties */
function Create({ onCreated, onEnd }) {
  const [server, setServer] = useState(false);
  const [hours, setHours] = useState(LIVES[0]);
  const [uses, setUses] = useState('');
  const yes = async () => {
    const wish = { Server: server, TTL: `${hours}h`, Uses: uses ? Number(uses) : undefined };
    onCreated((await act('PUT', '/v1/operator/join-token', JSON.stringify(wish))).data);
  };
  const roles = [
    [false, t('join.clients')],
    [true, t('join.servers')],
  ];
  return html`<${Question} gentle title=${t('join.new')} action=${t('create')} onYes=${yes} onNo=${onEnd}>
    <${Choices} label=${t('column.role')} value=${server} options=${roles} onChoose=${setServer} />
    ${server && html`<p>${t('join.guard')}</p>`}
    <label class="wide">
      ${t('token.ends')}
      <select name="life" value=${hours} onChange=${(event) => setHours(Number(event.target.value))}>
        ${LIVES.map((life) => html`<option value=${life}>${t('token.life', { span: span(3600 * life) })}</option>`)}
      </select>
    </label>
    <${Field} name="uses" type="number" min="1" max=${2 ** 32 - 1} label=${t('join.uses')} placeholder=${t('join.unlimited')} value=${uses} onType=${setUses} />
  <//>`;
}
