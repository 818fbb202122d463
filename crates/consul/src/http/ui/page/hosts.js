// The view of the cluster: its hosts, and the sides for its join tokens, backups and rotation.
//
// Each part needs another permission, and only a cluster with join tokens has all of them. So the view shows what it gets,
// and says why the rest is missing.

import { Question, say } from './action.js';
import { act, get, keyPath } from './api.js';
import { Backups } from './backups.js';
import { cluster, ownVersion, useDatacenter, useServers } from './cluster.js';
import { html, useState } from './html.js';
import { JoinTokens, roleOf } from './joining.js';
import { usePolled, useTask } from './live.js';
import { State, worst } from './parts.js';
import { datacenter, link } from './place.js';
import { Rotation, isRotating } from './rotation.js';
import { useShared } from './shared.js';
import { Table, collator, healthColumn } from './table.js';
import { t } from './texts.js';
import { day } from './time.js';

/**
 * @typedef {{ Name: string, ExpirationTime: string, Renewed: boolean }} Certificate
 * @typedef {{ Node: string, Certificates?: Certificate[], Backups?: import('./backups.js').Schedule }} Detail
 * @typedef {{ name: string, server?: boolean, status: string, version?: string, address?: string, joined?: string,
 *   detail?: Detail }} Host `joined` is missing unless it has enrolled, and `detail` unless it has responded.
 */

const SIDES = ['hosts', 'joining', 'backups', 'rotation'];
/** Consul's numbers for the status of a member. */
const STATUS = { 1: 'alive', 2: 'leaving', 3: 'left', 4: 'failed' };
const STATES = { alive: 'passing', leaving: 'warning', left: 'warning', failed: 'critical', revoked: 'gone', unknown: 'unknown' };
/** Agents warn of a certificate that expires within this time, in milliseconds. They renew their own much earlier. */
const SOON = 30 * 86_400_000;

/** @param {{ search: { show?: string } }} place */
export function Cluster({ search }) {
  const side = SIDES.includes(search.show) ? search.show : 'hosts';
  const { shown, home } = useDatacenter();
  // An agent knows only the members of its own datacenter.
  const here = !datacenter || shown === home;
  const listed = side === 'hosts' || side === 'backups';
  const enrolled = usePolled(listed && '/v1/operator/hosts', { hidden: side === 'hosts' && t('hosts.unseen') });
  const revoked = usePolled(side === 'hosts' && '/v1/operator/hosts?revoked', { hidden: false });
  const members = usePolled(listed && here && '/v1/agent/members', { hidden: t('members.unseen') });
  const rotation = usePolled('/v1/operator/rotation', { hidden: side === 'rotation' && undefined });
  // This request reaches every member, so only the user repeats it.
  const [round, setRound] = useState(0);
  const details = useTask(async () => (here ? askMembers() : undefined), [here, round], { hidden: listed && t('details.unseen') });

  const hosts = together(enrolled.data ?? [], members.data ?? [], details.data?.all ?? [], members.state !== 'fresh' || members.filtered);
  // Servers of the previous release ignore `revoked`, and list the enrolled hosts.
  const gone = (revoked.data ?? []).filter(({ JoinTime }) => !JoinTime).map(({ Node, Server }) => ({ name: Node, server: Server, status: 'revoked' }));
  const rows = [...hosts.filter((host) => host.joined || !gone.some(({ name }) => name === host.name)), ...gone];
  const isOver = (/** @type {{ state: string }} */ { state }) => state !== 'loading';
  const plain = rotation.data?.CA === '';
  return html`
    <h1 tabindex="-1">${t('cluster')}</h1>
    <div class="narrow">
      <nav class="choices sides" aria-label=${t('show')}>
        ${SIDES.map(
          (one) => html`<a href=${link('cluster', '', { show: one !== 'hosts' && one })} aria-current=${one === side ? 'page' : undefined}>${t(`cluster.${one}`)}</a>`,
        )}
      </nav>
      ${listed &&
      here &&
      html`<button type="button" class="end" disabled=${!isOver(details)} onClick=${() => setRound(round + 1)}>
        ${isOver(details) ? t('details.again') : t('details.asking')}
      </button>`}
    </div>
    ${side !== 'rotation' &&
    isRotating(rotation.data) &&
    html`<p class="notice"><a href=${link('cluster', '', { show: 'rotation' })}>${t('rotation.running')}</a></p>`}
    ${plain && side !== 'backups' && html`<p class="notice">${t('cluster.plain')}</p>`}
    ${side === 'joining' && !plain && html`<${JoinTokens} />`}
    ${side === 'rotation' && !plain && html`<${Rotation} status=${rotation.data} />`}
    ${listed &&
    html`
      ${!here && html`<p class="notice">${t('cluster.elsewhere', { name: shown })}</p>`}
      ${isOver(enrolled) &&
      (!here || isOver(members)) &&
      (side === 'hosts' ? html`<${Hosts} hosts=${rows} onRevoked=${() => (enrolled.again(), revoked.again())} />` : html`<${Backups} hosts=${hosts} time=${details.data?.time} />`)}
    `}
  `;
}

/** @returns {Promise<{ all?: Detail[], time: number }>} */
async function askMembers() {
  const { data } = await get('/v1/operator/problems?details&stale');
  return { all: data.Details, time: Date.now() };
}

/**
 * One row for each name, the servers first.
 * @param {{ Node: string, Server: boolean, JoinTime: string }[]} enrolled
 * @param {{ Name: string, Addr: string, Status: number, Tags: Record<string, string> }[]} members
 * @param {Detail[]} details
 * @param {boolean} hidden Whether `members` can lack some.
 * @returns {Host[]}
 */
function together(enrolled, members, details, hidden) {
  const hosts = new Map();
  const add = (/** @type {string} */ name, /** @type {Partial<Host>} */ facts) =>
    hosts.set(name.toLowerCase(), { name, status: 'unknown', ...hosts.get(name.toLowerCase()), ...facts });
  for (const detail of details) add(detail.Node, { detail });
  for (const { Name, Addr, Status, Tags } of members) {
    add(Name, { server: Tags.role === 'consul', status: STATUS[Status] ?? 'unknown', version: ownVersion(Tags.build), address: Addr });
  }
  for (const { Node, Server, JoinTime } of enrolled) add(Node, { server: Server, joined: JoinTime });
  // Gossip remembers a revoked host for a while, and so does the last answer with details.
  const belongs = (/** @type {Host} */ host) => host.joined || (host.address ? host.status !== 'left' : hidden);
  return [...hosts.values()].filter(belongs).sort((a, b) => Number(!a.server) - Number(!b.server) || collator.compare(a.name, b.name));
}

/** @type {(host: Host) => Certificate | undefined} The certificate that expires first. */
const soonest = ({ detail }) => detail?.Certificates?.toSorted((a, b) => Date.parse(a.ExpirationTime) - Date.parse(b.ExpirationTime))[0];

/** @type {(certificate?: Certificate) => string} */
function stateOf(certificate) {
  const left = certificate ? Date.parse(certificate.ExpirationTime) - Date.now() : Infinity;
  return left > SOON ? 'passing' : left > 0 ? 'warning' : 'critical';
}

/** @param {{ hosts: Host[], onRevoked: () => void }} properties */
function Hosts({ hosts, onRevoked }) {
  const leader = useServers(useShared(cluster))?.leader?.name;
  const [asking, setAsking] = useState();
  const [pending, setPending] = useState([]);
  const role = (/** @type {Host} */ { name, server }) => (name === leader ? t('role.leader') : server === undefined ? t('state.unknown') : roleOf(server));
  // Among thousands of hosts, one whose certificate ends must come first too.
  const health = (/** @type {Host} */ host) => (host.detail ? worst([STATES[host.status], stateOf(soonest(host))]) : STATES[host.status]);
  const status = (/** @type {Host} */ host) => (health(host) === STATES[host.status] ? t(`member.${host.status}`) : t('certificate'));
  const revoke = (/** @type {Host} */ host) =>
    host.joined && html`<button type="button" class="quiet bad" aria-label=${t('revoke.named', { name: host.name })} onClick=${() => setAsking(host)}>${t('revoke')}</button>`;
  /** @type {import('./table.js').Column[]} */
  const columns = [
    healthColumn(health, status),
    { id: 'name', title: t('column.host'), main: true, look: 'loud', cell: (host) => host.name, by: (host) => host.name },
    { id: 'role', title: t('column.role'), width: 124, cell: role, by: (host) => Number(!host.server) },
    { id: 'address', title: t('column.address'), minor: true, look: 'mono faint', cell: (host) => host.address, by: (host) => host.address ?? '' },
    { id: 'version', title: t('etcd.version'), width: 90, minor: true, cell: (host) => host.version, by: (host) => host.version ?? '' },
    {
      id: 'certificate',
      title: t('column.certificate'),
      width: 220,
      minor: true,
      named: true,
      cell: (host) => html`<${Expiry} host=${host} />`,
      by: (host) => Date.parse(soonest(host)?.ExpirationTime) || Infinity,
    },
  ];
  if (hosts.some((host) => host.joined)) {
    const joined = (/** @type {Host} */ host) => host.joined && day(host.joined);
    columns.push(
      { id: 'joined', title: t('column.joined'), width: 116, minor: true, named: true, look: 'faint', cell: joined, by: (host) => host.joined ?? '', descending: true },
      { id: 'revoke', title: t('revoke'), width: 76, look: 'act', cell: revoke },
    );
  }
  const yes = async () => {
    const response = await act('DELETE', keyPath('/v1/operator/host/', asking.name));
    if (response.headers.has('X-Quorate-Revocation-Pending')) setPending((names) => [...names, asking.name]);
    else say(t('revoked', { name: asking.name }));
    onRevoked();
  };
  // The question is not about another host that has taken the name.
  const replaced = asking && hosts.some((host) => host.name === asking.name && host.joined && host.joined !== asking.joined);
  return html`
    ${pending.map((name) => html`<p class="trouble" role="alert">${t('revoke.pending', { name })}</p>`)}
    <${Table}
      label=${t('cluster.hosts')}
      rows=${hosts}
      columns=${columns}
      order="health"
      keyOf=${(host) => host.name}
      to=${(host) => link('nodes', host.name)}
      words=${(host) => [host.name, host.address, host.version, role(host), status(host)]}
    />
    ${asking &&
    !replaced &&
    html`<${Question} title=${t('revoke.title', { name: asking.name })} word=${asking.name} action=${t('revoke')} onYes=${yes} onNo=${() => setAsking(undefined)}>
      <p>${t('revoke.loses')} ${asking.server && t('revoke.vote')}</p>
      <p>${t('revoke.stays')}</p>
      <p>${asking.server ? t('revoke.keeps.server') : t('revoke.keeps.client')}</p>
    <//>`}
  `;
}

/** @param {{ host: Host }} properties */
function Expiry({ host }) {
  const first = soonest(host);
  if (host.status === 'revoked') return null;
  if (!first) return html`<span class="faint">${host.detail ? t('certificate.none') : t('state.unknown')}</span>`;
  const state = stateOf(first);
  const line = (/** @type {Certificate} */ { Name, ExpirationTime, Renewed }) =>
    `${Name}: ${day(ExpirationTime)}${Renewed ? `, ${t('certificate.renewed')}` : ''}`;
  const date = day(first.ExpirationTime);
  return html`<span title=${host.detail.Certificates.map(line).join('\n')}>
    ${state === 'passing' ? date : html`<${State} of=${state} word=${state === 'warning' ? date : t('certificate.expired', { date })} />`}
    ${' '}<span class="faint">${first.Name !== 'host certificate' ? first.Name : first.Renewed && state === 'passing' && t('certificate.renewed')}</span>
  </span>`;
}
