// The servers of the cluster, and the agent that serves this page. They have no blocking queries, so the page asks for
// them again and again.

import { get, leaderless, query } from './api.js';
import { repeat } from './live.js';
import { shared } from './shared.js';

const PAUSE = 2500;

/** The agent's description of itself. */
export const agent = shared(null);
/** The servers: `{ servers, voters, alive, spare, leader }`. Null until the first answer. */
export const cluster = shared(null);

/** The error if the servers are not known. */
export const unknown = shared(undefined);

export function watchCluster() {
  repeat(PAUSE, async () => {
    try {
      agent.value ??= (await get('/v1/agent/self')).data;
      const { data: leader } = await get('/v1/status/leader');
      // Without a leader, the agent lists the servers that it knows.
      const [{ data: members }, { data: raft }] = await Promise.all([
        get('/v1/agent/members'),
        get(query('/v1/operator/raft/configuration', { stale: !leader })),
      ]);
      cluster.value = together(members, raft, leader);
      leaderless.value = !leader;
      unknown.value = undefined;
    } catch (error) {
      unknown.value = error;
    }
  });
}

function together(members, { Servers, Index }, leader) {
  const servers = Servers.map((server) => {
    const member = members.find((member) => member.Tags.id === server.ID);
    return {
      id: server.ID,
      name: server.Node,
      address: server.Address,
      version: member?.Tags.build,
      leader: server.Address === leader,
      voter: server.Voter,
      behind: Index - server.LastIndex,
      // Consul's numbers: 1 is alive, 0 is unknown.
      state: { 0: 'unknown', 1: 'passing' }[member?.Status ?? 0] ?? 'critical',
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
