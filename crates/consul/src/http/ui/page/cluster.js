// The servers of the chosen datacenter, its links to the others, and the agent that serves this page. They have no
// blocking queries, so the page asks for them again and again.

import { get, getLeader, getLocal, outage, query } from './api.js';
import { datacenter } from './place.js';
import { useWatched, watched } from './reading.js';
import { shared, useShared } from './shared.js';

const PAUSE = 2500;

/** The agent's description of itself. */
export const agent = shared(null);

/** The names of all datacenters. That of the agent is the first. */
export const datacenters = watched(4 * PAUSE, async (signal) => (await getLocal('/v1/catalog/datacenters', signal)).data);

/** The `Links` and `Replicas` of the chosen datacenter. They are hidden unless the token has `operator:read`. */
export const federation = watched(2 * PAUSE, async (signal) => (await get('/v1/operator/datacenters', signal)).data);

/** The servers: `{ servers, voters, alive, spare, leader, conflicts }`. */
export const cluster = watched(PAUSE, async (signal) => {
  if (!agent.value) await describeAgent();
  const leader = await getLeader();
  const elsewhere = datacenter !== '' && datacenter !== home();
  // Without a leader, the agent lists the servers that it knows.
  const [here, health, { data: raft }] = await Promise.all([
    elsewhere ? undefined : membersHere(),
    leader ? serverHealth(elsewhere) : undefined,
    get(query('/v1/operator/raft/configuration', { stale: !leader }), signal),
  ]);
  return { ...together(here ?? membersElsewhere(health), raft, leader), conflicts: health?.SettingConflicts ?? [] };
});

/** The servers of a reading, if they are current. Otherwise only their names count, and `isKnown` is false. */
export function useServers({ state, data }) {
  const cut = useShared(outage);
  // Without a leader, gossip still tells which servers are alive.
  const isKnown = state === 'fresh' && (!cut || (cut.cause === 'leaderless' && !data.leader));
  if (isKnown || !data) return data && { ...data, isKnown };
  return { servers: data.servers.map((server) => ({ ...server, state: 'unknown', leader: false })), isKnown };
}

/** The datacenter of the agent. A token may lack the right to ask the agent, and the list needs a server. */
const home = () => datacenters.value.data?.[0] ?? agent.value?.Config.Datacenter;

/** The name of the datacenter that the page shows, and that of the agent. */
export function useDatacenter() {
  useShared(datacenters);
  useShared(agent);
  return { shown: datacenter || home(), home: home() };
}

/** The replica that a key or a folder belongs to, once it has begun. */
export function useReplica(key) {
  const replicas = useWatched(federation, { hidden: false }).data?.Replicas;
  return replicas?.find(({ Kind, Prefix, ReadOnly }) => Kind === 'keys' && ReadOnly && key.startsWith(Prefix));
}

async function describeAgent() {
  agent.value = (await getLocal('/v1/agent/self')).data;
}

async function membersHere() {
  const { data } = await getLocal('/v1/agent/members');
  // Consul's numbers: 1 is alive, 0 is unknown.
  return data.map(({ Tags, Status }) => ({ id: Tags.id, version: ownVersion(Tags.build), state: { 0: 'unknown', 1: 'passing' }[Status] ?? 'critical' }));
}

/** What the leader knows about the servers. Undefined if it does not tell, and the page can do without. */
async function serverHealth(needed) {
  const { data } = await get('/v1/operator/autopilot/health').catch((error) => {
    // If a server is not healthy, the same answer has this status.
    if (error.status === 429 && error.message.startsWith('{')) return { data: JSON.parse(error.message) };
    if (needed) throw error;
    return {};
  });
  return data;
}

/** The agent knows only the members of its own datacenter. In another one, the leader tells which servers are alive. */
function membersElsewhere(health) {
  return (health?.Servers ?? []).map(({ ID, Version, SerfStatus }) => ({
    id: ID,
    version: ownVersion(Version),
    state: { none: 'unknown', alive: 'passing' }[SerfStatus] ?? 'critical',
  }));
}

function together(members, { Servers, Index }, leader) {
  const servers = Servers.map((server) => {
    const member = members.find((member) => member.id === server.ID);
    return {
      id: server.ID,
      name: server.Node,
      address: server.Address,
      version: member?.version,
      leader: server.Address === leader,
      voter: server.Voter,
      behind: Index - server.LastIndex,
      state: member?.state ?? 'unknown',
    };
  });
  servers.sort((a, b) => (a.name < b.name ? -1 : 1));
  const voters = servers.filter((server) => server.voter);
  const majority = Math.floor(voters.length / 2) + 1;
  const alive = voters.filter((server) => server.state === 'passing').length;
  return {
    servers,
    voters: voters.length,
    majority,
    alive,
    spare: alive - majority,
    leader: servers.find((server) => server.leader),
  };
}

/** The API puts the compatible version of Consul in front. */
export function ownVersion(version) {
  return version?.replace(/^.*quorate\.|:$/g, '');
}
