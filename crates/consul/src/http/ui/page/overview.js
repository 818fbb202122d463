// The state of the cluster. The headline names the greatest harm, and each cause has one card with advice.

import { outage } from './api.js';
import { cluster, federation, useServers } from './cluster.js';
import { Failing, LISTED } from './failing.js';
import { html } from './html.js';
import { useLive } from './live.js';
import { Copy, State, severity } from './parts.js';
import { link, linkIn } from './place.js';
import { concernsAbout, cureFor, useProblems } from './problems.js';
import { flawed, isOld, isPartial, useWatched } from './reading.js';
import { useShared } from './shared.js';
import { Table, healthColumn } from './table.js';
import { language, t } from './texts.js';
import { number, span } from './time.js';
import { Traffic } from './traffic.js';

/** A server that is this many entries behind is a problem. */
const BEHIND = 2000;
/** A server without a problem can be this many entries behind, because they are on their way. */
const UNDER_WAY = 100;
/** A replica that is this many seconds behind is a problem. About one is normal. */
const LAGGING = 10;
/** The problems that every server has while there is no leader. */
const LEADERLESS = ['server_lags', 'writes_fail', 'task_failing', 'not_admitted'];

/**
 * A card.
 * @typedef {object} Concern
 * @property {string} state
 * @property {string} title
 * @property {string[]} [details]
 * @property {string} advice
 * @property {string} [command]
 * @property {boolean} [isOutage] Whether it fails the requests of all clients.
 * @property {(problem: import('./problems.js').Problem) => boolean} [explains] Such a problem gets no card of its own.
 */

export function Overview() {
  const { data } = useLive(`/v1/summary?limit=${LISTED}`, { wait: 5 });
  const reading = useWatched(cluster, { hidden: t('overview.unseen') });
  const servers = useServers(reading);
  const { Links = [], Replicas = [] } = useWatched(federation, { hidden: false }).data ?? {};
  const { problems, state } = useProblems();
  const causes = [...(servers?.isKnown ? concernsOf(servers, problems) : []), ...concernsBetween(Links, Replicas)];
  const reported = concernsAbout(problems.filter((problem) => !causes.some((cause) => cause.explains?.(problem))));
  const rank = (concern) => (concern.isOutage ? -1 : severity(concern.state));
  const concerns = [...causes, ...reported].sort((a, b) => rank(a) - rank(b));
  // Only an outage may push a service that is down off the screen.
  const later = data && failing(data.Services) ? concerns.filter((concern) => !concern.isOutage) : [];
  const headline = useVerdict(data, servers, concerns, [reading.state, state]);
  return html`
    <h1 tabindex="-1" class="verdict">${headline}</h1>
    ${servers?.isKnown && html`<p class="lead">${standing(servers)}</p>`}
    ${state === 'elsewhere' && html`<p class="notice">${t('overview.elsewhere')}</p>`}
    <${Concerns} all=${concerns.filter((concern) => !later.includes(concern))} />
    ${data && html`<${Counts} of=${data} />`}
    <div class="halves">
      <section aria-labelledby="failing">
        <h2 id="failing">${t('failing')}</h2>
        ${data ? html`<${Failing} summary=${data} />` : html`<p class="empty"><${State} of="unknown" /></p>`}
        <${Concerns} all=${later} />
      </section>
      <div>
        ${servers &&
        html`<section aria-labelledby="servers">
          <h2 id="servers">${t('servers')}</h2>
          <${Servers} of=${servers} />
        </section>`}
        <${Datacenters} links=${Links} />
        <${Copies} replicas=${Replicas} />
        <${Traffic} />
      </div>
    </div>
  `;
}

/** @param {{ all: Concern[] }} properties */
function Concerns({ all }) {
  if (!all.length) return null;
  return html`<ul class="concerns">
    ${all.map(
      ({ state, title, details = [], advice, command }) => html`<li>
        <${State} of=${state} hidden />
        <div>
          <strong>${title}</strong>
          ${details.map((line) => html`<p class="faint">${line}</p>`)}
          <p>${advice}</p>
          ${command && html`<${Copy} text=${command} />`}
        </div>
      </li>`,
    )}
  </ul>`;
}

/** The number of critical ones that are not in maintenance. */
const failing = ({ Critical, Maintenance = 0 }) => Critical - Maintenance;

/** One sentence about the greatest harm. The worst concern is the first. It says that all is well only if it knows everything. */
function useVerdict(data, servers, [worst], states) {
  const [cut, old, partial] = [useShared(outage), useShared(isOld), useShared(isPartial)];
  const isUnknown = useShared(flawed).some(({ state }) => state === 'unknown');
  if (cut?.cause === 'leaderless' || (servers?.isKnown && !servers.leader)) return t('verdict.leaderless');
  if (old) return t('verdict.unknown');
  if (worst?.isOutage) return worst.title;
  if (data && failing(data.Services)) return t('verdict.services', { n: failing(data.Services) });
  if (worst?.state === 'critical') return servers?.spare <= 0 && servers.alive < servers.voters ? t('verdict.servers') : worst.title;
  if (data && failing(data.Checks)) return t('verdict.critical', { n: failing(data.Checks) });
  if (data?.Services.Maintenance) return t('verdict.maintenance', { n: data.Services.Maintenance });
  if (data?.Checks.Warning) return t('verdict.warning', { n: data.Checks.Warning });
  if (isUnknown) return t('verdict.unknown');
  if (!data || states.includes('loading')) return t('overview');
  if (worst) return t('verdict.concerns');
  if (states.includes('elsewhere')) return t('verdict.elsewhere');
  if (data.Checks.Maintenance) return t('verdict.planned');
  if (!partial) return t('verdict.well');
  return data.Instances.Passing ? t('verdict.part') : t('overview');
}

function standing({ voters, alive, spare, leader }) {
  if (!leader) return t('standing.leaderless', { n: voters });
  if (voters === 1) return t('standing.one', { leader: leader.name });
  return spare > 0
    ? t('standing.spare', { n: alive, spare, leader: leader.name })
    : t('standing.last', { n: alive, leader: leader.name });
}

/** The problems of the servers, with advice. */
function concernsOf({ servers, majority, spare, leader, conflicts }, problems) {
  const concerns = [];
  const silent = servers.filter((server) => server.state === 'critical');
  const isAbout = ({ name, address }, { Kind, Subject }) => ['server_unreachable', 'member_silent'].includes(Kind) && [name, address].includes(Subject);
  if (!leader) {
    concerns.push({
      state: 'critical',
      title: t('concern.leaderless'),
      details: silent.map(({ name }) => t('concern.silent', { name })),
      advice: t('concern.leaderless.advice', { n: majority }),
      isOutage: true,
      explains: (problem) => LEADERLESS.includes(problem.Kind) || silent.some((server) => isAbout(server, problem)),
    });
  }
  for (const server of leader ? silent : []) {
    const { cure, command } = cureFor(problems, server);
    concerns.push({
      state: spare > 0 ? 'warning' : 'critical',
      title: t('concern.silent', { name: server.name }),
      details: [spare > 0 ? t('concern.silent.spare', { n: spare }) : t('concern.silent.last')],
      advice: cure,
      command,
      explains: (problem) => isAbout(server, problem),
    });
  }
  for (const { name, behind } of servers.filter((server) => server.state === 'passing' && server.behind > BEHIND)) {
    concerns.push({
      state: 'warning',
      title: t('concern.behind', { name, n: number(behind) }),
      advice: t('concern.behind.advice'),
      explains: ({ Kind, Node }) => Kind === 'server_lags' && Node === name,
    });
  }
  for (const { Setting: setting, Values } of conflicts) {
    const values = Object.entries(Values).map(([name, value]) => `${name} = ${value || '""'}`);
    concerns.push({
      state: 'warning',
      title: t('concern.setting', { setting }),
      advice: t('concern.setting.advice', { values: values.join(', ') }),
    });
  }
  const versions = [...new Set(servers.map((server) => server.version).filter(Boolean))].sort();
  if (versions.length > 1) {
    concerns.push({
      state: 'warning',
      title: t('concern.versions'),
      advice: t('concern.versions.advice', { versions: versions.join(', ') }),
    });
  }
  return concerns;
}

/** The problems with other datacenters. This one works without them, so they are warnings. */
function concernsBetween(links, replicas) {
  const names = links.filter((one) => !one.Reachable).map((one) => one.Datacenter);
  const cut = names.map((name) => ({
    title: t('concern.link', { name }),
    details: replicas.filter((one) => lags(one) && one.SourceDatacenter === name).map(staleCopy),
    advice: t('concern.link.advice'),
    command: 'quorate members -wan',
    explains: ({ Kind, Subject }) => Subject === `datacenter ${name}` || (Kind === 'join_failed' && Subject === 'wan'),
  }));
  const old = replicas.filter((one) => lags(one) && !names.includes(one.SourceDatacenter)).map((one) => ({
    title: staleCopy(one),
    advice: one.Error || t('concern.replica.advice'),
  }));
  return [...cut, ...old].map((concern) => ({ state: 'warning', ...concern }));
}

function staleCopy(replica) {
  return t('concern.replica', { what: copied(replica), name: replica.SourceDatacenter });
}

function lags(replica) {
  return replica.Error !== '' || replica.LagSeconds > LAGGING;
}

/** What a replica has. */
function copied({ Kind, Prefix }) {
  return Kind === 'keys' ? Prefix : t(viewOf(Kind));
}

/** The view that shows a copy of this kind. */
function viewOf(kind) {
  return kind === 'config' ? 'intentions' : kind;
}

/** `0.6 ms`, `1.2 sec`, `3 min` */
function duration(seconds) {
  if (seconds >= 60) return span(seconds);
  const [unit, value] = seconds < 0.1 ? ['millisecond', seconds * 1000] : ['second', seconds];
  return new Intl.NumberFormat(language.value, { style: 'unit', unit, maximumFractionDigits: value < 1 ? 2 : 1 }).format(value);
}

function Datacenters({ links }) {
  if (!links.length) return null;
  const trip = ({ Reachable, RoundTripSeconds: seconds }) => (Reachable ? seconds !== null && duration(seconds) : t('link.unreachable'));
  const columns = [
    healthColumn((one) => (!one.Reachable ? 'critical' : one.AliveServers < one.Servers ? 'warning' : 'passing')),
    { id: 'name', title: t('datacenter'), main: true, look: 'loud', cell: (one) => one.Datacenter, by: (one) => one.Datacenter },
    { id: 'servers', title: t('servers'), width: 80, look: 'faint', cell: (one) => one.Reachable && t('link.servers', { n: one.AliveServers, all: one.Servers }) },
    { id: 'trip', title: t('link.trip'), width: 104, look: 'faint right', cell: trip, by: (one) => one.RoundTripSeconds ?? Infinity },
  ];
  const to = (one) => linkIn(one.Datacenter, { view: 'overview' });
  return html`<section aria-labelledby="links">
    <h2 id="links">${t('links')}</h2>
    <${Table} id="links" label=${t('links')} rows=${links} columns=${columns} order="name" keyOf=${(one) => one.Datacenter} to=${to} />
  </section>`;
}

function Copies({ replicas }) {
  if (!replicas.length) return null;
  const lag = ({ LagSeconds: seconds }) => (seconds === null ? t('replica.waits') : duration(seconds));
  const columns = [
    healthColumn((one) => (lags(one) ? 'warning' : 'passing')),
    { id: 'name', title: t('column.copy'), main: true, look: 'loud', cell: (one) => html`<span class=${one.Prefix && 'mono'}>${copied(one)}</span>`, by: copied },
    { id: 'from', title: t('replica.from'), width: 80, look: 'faint', cell: (one) => one.SourceDatacenter, by: (one) => one.SourceDatacenter },
    { id: 'lag', title: t('replica.lag'), width: 104, look: 'faint right', cell: lag, by: (one) => one.LagSeconds ?? Infinity, descending: true },
  ];
  const to = (one) => link(viewOf(one.Kind), one.Prefix);
  return html`<section aria-labelledby="replicas">
    <h2 id="replicas">${t('replicas')}</h2>
    <${Table} id="replicas" label=${t('replicas')} rows=${replicas} columns=${columns} order="name" keyOf=${(one) => `${one.Kind} ${one.Prefix}`} to=${to} />
  </section>`;
}

function Counts({ of }) {
  const sum = ({ Passing, Warning, Critical }) => Passing + Warning + Critical;
  const counts = [
    ['services', sum(of.Services), link('services')],
    ['instances.all', sum(of.Instances), link('services')],
    ['nodes', sum(of.Nodes), link('nodes')],
    ['keys', of.Keys, link('keys')],
    ['locks', of.Locks, link('locks')],
    ['sessions', of.Sessions, link('sessions')],
  ];
  return html`<dl class="counts">
    ${counts.map(
      ([name, count, href]) => html`<div>
        <dt><a href=${href}>${t(name)}</a></dt>
        <dd>${number(count)}</dd>
      </div>`,
    )}
  </dl>`;
}

function Servers({ of: { servers, leader: led } }) {
  const role = ({ leader, voter }) => (leader ? t('server.leads') : !voter ? t('server.learns') : led ? t('server.follows') : '');
  const log = ({ leader, state, behind }) =>
    led && !leader && state === 'passing' && (behind > UNDER_WAY ? t('server.behind', { n: number(behind) }) : t('server.level'));
  const columns = [
    healthColumn((one) => one.state),
    { id: 'name', title: t('new.name'), main: true, look: 'loud', cell: (one) => one.name, by: (one) => one.name },
    { id: 'role', title: t('column.role'), width: 92, look: 'faint', cell: role, by: role },
    { id: 'version', title: t('etcd.version'), width: 80, look: 'faint', cell: (one) => one.version, by: (one) => one.version ?? '' },
    { id: 'address', title: t('column.address'), minor: true, look: 'mono faint', cell: (one) => one.address },
    { id: 'log', title: t('column.log'), minor: true, look: 'faint', cell: log },
  ];
  return html`<${Table} id="servers" label=${t('servers')} rows=${servers} columns=${columns} order="name" keyOf=${(one) => one.id} to=${(one) => link('nodes', one.name)} />`;
}
