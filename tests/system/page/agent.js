// Real agents for the tests of the page.

import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { until } from './browser.js';

/** Below Linux's range for outgoing connections. */
let port = Number(process.env.PAGE_PORTS ?? 18_700);

export async function freePort() {
  for (;;) {
    port += 1;
    const free = await new Promise((resolve) => {
      const server = createServer().once('error', () => resolve(false));
      server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
    });
    if (free) return port;
  }
}

export class Agent {
  /** A single server in memory. */
  static async dev(...flags) {
    const agent = new Agent(await freePort());
    const alone = ['-server-port=-1', '-serf-lan-port=-1', `-dns-port=${await freePort()}`];
    agent.flags = ['-dev', '-node=n1', ...alone, ...flags];
    await agent.start();
    return agent;
  }

  /** A single server in memory with access control. This token may do everything. */
  static async closed(token, ...flags) {
    const agent = new Agent(await freePort());
    agent.token = token;
    const acl = `acl { enabled = true default_policy = "deny" tokens { initial_management = "${token}" } }`;
    agent.flags = ['-dev', '-node=n1', '-server-port=-1', '-serf-lan-port=-1', '-dns-port=-1', `-hcl=${acl}`, ...flags];
    await agent.start();
    return agent;
  }

  /** The same with a port for etcd's API. */
  static async withEtcd(token) {
    const etcdPort = await freePort();
    const agent = Object.assign(await Agent.closed(token, `-hcl=ports { etcd = ${etcdPort} }`), { etcdPort });
    // Deleting nothing is a write that takes no revision.
    await until('the port for etcd', () => agent.etcd('kv/deleterange', { key: btoa('none') }).catch(() => false));
    return agent;
  }

  /** A datacenter with one server in memory. It joins the datacenter of `other`, if there is one. */
  static async datacenter(name, other, ...flags) {
    const agent = new Agent(await freePort());
    agent.wan = await freePort();
    const ports = [`-server-port=${await freePort()}`, `-serf-lan-port=${await freePort()}`, '-dns-port=-1'];
    const join = other ? `retry_join_wan = ["127.0.0.1:${other.wan}"] retry_interval_wan = "1s"` : '';
    const wan = `-hcl=ports { serf_wan = ${agent.wan} } ${join}`;
    agent.flags = ['-dev', `-datacenter=${name}`, `-node=${name}-1`, ...ports, wan, ...flags];
    await agent.start();
    return agent;
  }

  /** Servers of one cluster, each with its data on disk. */
  static async cluster(size, ...flags) {
    const servers = [];
    for (let at = 1; at <= size; at += 1) servers.push(await Agent.member(`n${at}`));
    const joined = servers.map((server) => `-retry-join=127.0.0.1:${server.gossip}`);
    for (const server of servers) {
      server.flags.push(
        '-server',
        `-bootstrap-expect=${size}`,
        `-server-port=${await freePort()}`,
        ...joined,
        ...flags,
      );
    }
    await Promise.all(servers.map((server) => server.start()));
    return servers;
  }

  /** A client agent, which has no data. */
  static async host(name, servers, ...flags) {
    const host = await Agent.member(name);
    host.flags.push(...servers.map((server) => `-retry-join=127.0.0.1:${server.gossip}`), ...flags);
    await host.start();
    return host;
  }

  /** The first server of a cluster with join tokens. It has the token of `admin.env`. */
  static async init() {
    const agent = await Agent.member('s1');
    const https = await freePort();
    agent.secureUrl = `https://127.0.0.1:${https}`;
    agent.flags.push('-init', `-server-port=${await freePort()}`, `-hcl=ports { https = ${https} etcd = -1 zookeeper = -1 }`);
    await agent.start();
    return agent;
  }

  /** A client agent that joins the cluster of `server` by these flags. */
  static async enrolled(name, server, flags) {
    const host = Object.assign(await Agent.member(name), { token: server.token });
    host.flags.push(...flags, '-hcl=ports { https = -1 }');
    await host.start();
    return host;
  }

  /** Prepares a server that will join others. It does not run yet. */
  static async member(name) {
    const agent = new Agent(await freePort());
    agent.gossip = await freePort();
    agent.dir = mkdtempSync(join(tmpdir(), 'quorate-page-'));
    const own = [`-node=${name}`, `-data-dir=${agent.dir}`, '-bind=127.0.0.1', `-serf-lan-port=${agent.gossip}`];
    agent.flags = [...own, '-retry-interval=1s', '-dns-port=-1', '-ui'];
    return agent;
  }

  constructor(http) {
    this.port = http;
    this.url = `http://127.0.0.1:${http}`;
  }

  async start() {
    const program = process.env.QUORATE ?? 'quorate';
    const more = process.env.FLAGS?.split(' ') ?? [];
    this.child = spawn(program, ['agent', `-http-port=${this.port}`, ...this.flags, ...more], {
      stdio: process.env.LOGS ? 'inherit' : 'ignore',
    });
    this.gone = new Promise((resolve) => this.child.on('exit', resolve));
    await until('a leader and its registration', async () => {
      if (this.child.exitCode !== null) throw new Error(`the agent has ended: LOGS=1 shows why`);
      const env = `${this.dir}/admin.env`;
      if (this.dir && existsSync(env)) this.token = /CONSUL_HTTP_TOKEN='(.*)'/.exec(readFileSync(env, 'utf8'))?.[1];
      const nodes = await this.get('/v1/catalog/nodes').catch(() => []);
      return nodes.length > 0;
    });
  }

  async request(method, path, body) {
    const text =
      body === undefined || typeof body === 'string' || body instanceof Uint8Array ? body : JSON.stringify(body);
    const headers = this.token ? { 'X-Consul-Token': this.token } : {};
    const answer = await fetch(this.url + path, { method, body: text, headers });
    const said = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${said}`);
    return said && (said.startsWith('{') || said.startsWith('[') || /^(true|false)$/.test(said.trim()))
      ? JSON.parse(said)
      : said;
  }

  get(path) {
    return this.request('GET', path);
  }

  put(path, body) {
    return this.request('PUT', path, body);
  }

  /** A call of etcd's JSON gateway. */
  async etcd(call, body) {
    const request = { method: 'POST', body: JSON.stringify(body), headers: { Authorization: this.token } };
    const answer = await fetch(`http://127.0.0.1:${this.etcdPort}/v3/${call}`, request);
    if (!answer.ok) throw new Error(`${call}: ${answer.status} ${await answer.text()}`);
    return answer.json();
  }

  /** The value of a key as text. */
  async value(key) {
    return (await fetch(`${this.url}/v1/kv/${key}?raw`)).text();
  }

  async kill() {
    this.child.kill('SIGKILL');
    await this.gone;
  }

  async stop() {
    await this.kill();
    if (this.dir) rmSync(this.dir, { recursive: true, force: true });
  }
}

/** Fills the cluster like a small company does: services, one of them failing, settings, and locks with a queue. */
export async function fill(agent) {
  const node = (name, address, meta) =>
    agent.put('/v1/catalog/register', { Node: name, Address: address, NodeMeta: meta });
  await node('web-1', '10.0.1.11', { zone: 'east', kernel: '6.1' });
  await node('web-2', '10.0.1.12', { zone: 'west', kernel: '6.1' });
  await node('db-1', '10.0.2.21', { zone: 'east', disk: 'nvme' });
  const service = (on, Service, Port, Tags, Status, Output, more = {}) => {
    const ID = `${Service}-${on}`;
    const Check = {
      CheckID: `service:${ID}`,
      Name: more.check ?? 'HTTP on /health',
      ServiceID: ID,
      Status,
      Output,
      Type: 'http',
      Interval: '10s',
    };
    return agent.put('/v1/catalog/register', {
      Node: on,
      SkipNodeUpdate: true,
      Service: { ID, Service, Port, Tags, Meta: more.meta ?? {} },
      Check,
    });
  };
  const well = 'HTTP GET http://127.0.0.1/health: 200 OK Output: {"status":"up"}';
  await service('web-1', 'shop', 8080, ['v14', 'public'], 'passing', well, { meta: { version: '14' } });
  await service(
    'web-2',
    'shop',
    8080,
    ['v15', 'public'],
    'critical',
    'HTTP GET http://10.0.1.12:8080/health: 503 Service Unavailable\nOutput: {"status":"down","database":"timeout after 5000 ms"}',
    { meta: { version: '15' } },
  );
  await service('web-1', 'search', 9200, ['v3'], 'passing', well);
  await service('web-2', 'search', 9200, ['v3'], 'passing', well);
  await service('db-1', 'postgres', 5432, ['primary'], 'passing', 'TCP connect 10.0.2.21:5432: Success', {
    check: 'TCP 5432',
  });
  await service('web-1', 'mailer', 2525, [], 'warning', 'Queue has 1,204 messages, 1,000 are normal', {
    check: 'Length of the queue',
  });
  const keys = {
    'shop/config.json':
      '{\n  "currency": "EUR",\n  "vat": 0.19,\n  "free_shipping_from": 50,\n  "payment": ["card", "invoice"]\n}\n',
    'shop/features/dark_mode': 'on',
    'shop/features/new_checkout': '25%',
    'shop/rates.yaml': '# per day\nlimits:\n  orders: 5000\n  mails: 20000\nstrict: true\n',
    'search/index.toml': '[index]\nname = "products"\nshards = 4\n',
    'postgres/primary': 'db-1',
    motd: 'Orders close at 18:00.',
  };
  for (const [key, value] of Object.entries(keys)) await agent.put(`/v1/kv/${key}`, value);
  await agent.put(
    '/v1/kv/shop/config.json',
    keys['shop/config.json'].replace('50', '39').replace('"invoice"', '"invoice", "transfer"'),
  );
}

/** Creates a session on the agent's node. */
export async function session(agent, Name, more = {}) {
  return (await agent.put('/v1/session/create', { Name, TTL: '30s', LockDelay: '0s', NodeChecks: [], ...more })).ID;
}
