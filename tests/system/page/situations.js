// Every view in every situation in which its data is old or incomplete. None may look fresh and whole.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Agent, fill, session } from './agent.js';
import { Browser, sleep, until } from './browser.js';
import { after, before } from './hooks.js';

const ADMIN = '10000000-0000-4000-8000-000000000001';
const BUILT_IN = '00000000-0000-0000-0000-000000000001';
const SIDES = { history: 'config.json', drafts: 'release', 'compare&to=search/': 'index.toml', rollout: 'web-1', rule: 'Set the rule' };

/** A place for each view and each of its parts, with a text that shows that its data has come. */
const PLACES = {
  overview: 'Queue has 1,204 messages',
  'services/search': '2 passing',
  services: 'postgres',
  nodes: 'db-1',
  'nodes/db-1': 'postgres',
  cluster: /alive n1/,
  'cluster?show=backups': 'n3',
  'intentions?source=shop&destination=postgres': 'precedence 9',
  'keys/shop/': 'rates.yaml',
  ...Object.fromEntries(Object.entries(SIDES).map(([side, text]) => [`keys/shop/?show=${side}`, text])),
  'key/shop/config.json': 'Download',
  'locks/jobs/leader': 'Fencing token',
  sessions: 'worker',
  changes: 'shop/config.json',
  etcd: 'No keys yet',
  zookeeper: /No znodes yet|Children/,
  usage: 'shop/',
  tokens: 'operator',
  [`policies/${BUILT_IN}`]: 'This policy is built in',
  roles: 'No roles yet',
};

const viewOf = (place) => place.split(/[/?]/)[0];

let browser;
let servers;
/** The client agent that serves the pages. */
let host;
/** The token of the pages. */
let operator;
/** An open page for each view. */
const pages = new Map();

before(async () => {
  const acl = `-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "${ADMIN}" agent = "${ADMIN}" } }`;
  Agent.prototype.token = ADMIN;
  [browser, servers] = await Promise.all([Browser.start(), Agent.cluster(3, acl)]);
  host = await Agent.host('host', servers, acl);
  await until('three voters', async () => (await host.get('/v1/status/peers')).length === 3);
  await host.put('/v1/folder/rule/shop/', { Versions: 5 });
  await fill(host);
  const { Revision } = await host.get('/v1/folder/content/shop/');
  await host.put('/v1/folder/report/shop/', { Host: 'web-1', Revision });
  await host.put('/v1/folder/content/shop/', { Draft: 'release', Set: [{ Key: 'shop/new', Value: btoa('1') }] });
  await host.put('/v1/connect/intentions/exact?source=shop&destination=postgres', { Action: 'allow' });
  await host.put(`/v1/kv/jobs/leader?acquire=${await session(host, 'worker', { TTL: '1h', Node: 'db-1' })}`);
  operator = await host.put('/v1/acl/token', { Description: 'operator', Policies: [{ ID: BUILT_IN }] });
});
after(() => Promise.all([browser?.close(), ...[host, ...(servers ?? [])].map((agent) => agent?.stop())]));

/** Each page costs a window, so a view gets only its first place. */
async function openAll() {
  const places = Object.keys(PLACES).filter((place, at, all) => all.findIndex((other) => viewOf(other) === viewOf(place)) === at);
  for (const place of places.filter((one) => !pages.has(one))) {
    pages.set(place, await browser.open(`${host.url}/ui/#/${place}`, { token: operator.SecretID }));
  }
  await allAreFresh();
}

async function pictures(page, name) {
  if (!process.env.PICTURES || !/overview|services|locks|expired|save/.test(name)) return;
  for (const language of ['zh', 'en']) {
    await page.run(`import('./texts.js').then(({ language }) => (language.value = '${language}'))`);
    await sleep(200);
    await page.picture(`${process.env.PICTURES}/${name.replaceAll(/\W+/g, '-')}-${language}.png`);
  }
}

/** Every page says `why` its data is old, has nothing green, and claims no emptiness. */
async function allAreOld(situation, why) {
  for (const [place, page] of pages) {
    await page.sees(why, 'last confirmed at');
    await pictures(page, `${situation} ${place}`);
    assert.equal(await page.run('document.querySelector(".state.passing")?.outerHTML'), undefined, place);
    assert.doesNotMatch(await page.text(), /Everything works|servers agree|checks? pass|No \w+ yet|No session is waiting/, place);
    assert.deepEqual(page.complaints, [], place);
  }
}

async function allAreFresh() {
  for (const [place, page] of pages) {
    await until(`${place} to be fresh`, () => page.run('!document.querySelector(".standing p")'));
    await page.sees(PLACES[place]);
  }
}

test('these tests visit every view', async () => {
  const page = await browser.open(`${host.url}/ui/`, { token: ADMIN });
  const views = await page.run(`import('./app.js').then(({ VIEWS }) => Object.keys(VIEWS))`);
  await page.close();
  const visited = new Set(Object.keys(PLACES).map(viewOf));
  // This one only ends a login.
  assert.deepEqual([...visited, 'oidc'].sort(), views.sort());
});

test('with a token that sees a part, every view says so, and none looks empty', async () => {
  await host.put('/v1/acl/policy', { Name: 'team', Rules: 'service "search" { policy = "write" } key_prefix "shop/features/" { policy = "write" }' });
  const { SecretID } = await host.put('/v1/acl/token', { Policies: [{ Name: 'team' }] });
  for (const token of [SecretID, '']) {
    const page = await browser.open(`${host.url}/ui/#/nodes`, { token });
    if (!token) await page.click('Continue without a token');
    await page.sees('node:read');
    for (const place of Object.keys(PLACES)) {
      await page.visit('none');
      await page.sees('There is no such page');
      await page.visit(place);
      await page.sees(/lack a permission|may not see everything|needs? a token with|needs operator:write/);
      await pictures(page, `${token ? 'part' : 'anonymous'} ${place}`);
      assert.doesNotMatch(await page.text(), /Everything works|has no instances|No \w+ yet|Nobody holds|No sessions|There is no such/, place);
      if (place === 'services/search') await page.sees('node:read');
    }
    assert.deepEqual(page.complaints, []);
    await page.close();
  }
});

test('when the agent hangs, every view is old', async () => {
  await openAll();
  host.child.kill('SIGSTOP');
  try {
    await allAreOld('hung', 'This agent does not respond.');
    await pages.get('overview').sees('The state of the cluster is unknown', 'unknown n1');
  } finally {
    host.child.kill('SIGCONT');
  }
  await allAreFresh();
});

test('without a leader, and without any server, every view is old', async () => {
  await openAll();
  await Promise.all(servers.slice(1).map((server) => server.kill()));
  await allAreOld('leaderless', /There is no leader\.|reaches no leader/);

  const overview = pages.get('overview');
  await overview.visit('nodes/host');
  await overview.click('Start maintenance');
  await overview.click('Start maintenance');
  await overview.sees('It takes effect when a leader returns.');
  await overview.visit('overview');

  await servers[0].kill();
  await allAreOld('serverless', 'This agent reaches no leader.');
  await overview.sees('The state of the cluster is unknown', /unknown n1 .*unknown n2 .*unknown n3/);
  await Promise.all(servers.map((server) => server.start()));
  await allAreFresh();
});

test('when the token ends, every view asks for another, stops asking for data, and keeps what was typed', async () => {
  await openAll();
  const editor = pages.get('key/shop/config.json');
  await editor.focus('textarea');
  await editor.type('typed');
  await host.request('DELETE', `/v1/acl/token/${operator.AccessorID}`);
  for (const [place, page] of pages) {
    await page.sees('The token is unknown or has expired.', 'ACL token secret');
    assert.doesNotMatch(await page.text(), /shop|postgres|worker|Signed in/, place);
  }
  await pictures(editor, 'expired');
  const asked = () => [...pages.values()].flatMap((page) => page.requests).filter((url) => !/status\/leader|oidc-auth-methods/.test(url)).length;
  const earlier = asked();
  // The slowest repetition takes five seconds.
  await sleep(6000);
  assert.equal(asked(), earlier);
  await editor.signIn(ADMIN);
  await until('the typed text', () => editor.run('document.querySelector("textarea")?.value === "typed"'));
});

test('a save whose leader dies is unknown, and a second one writes it once', async () => {
  const leading = async () => (await host.get('/v1/operator/raft/configuration')).Servers.find(({ Leader }) => Leader).Node;
  const name = await leading();
  const leader = servers[Number(name.slice(1)) - 1];
  const page = await browser.open(`${leader.url}/ui/#/key/motd`, { token: ADMIN });
  await page.focus('textarea');
  await page.type('closed today');
  await page.click('Save');
  await page.sees('Save this change?');
  // The request has left when the leader dies.
  await page.delayWrite(() => page.click('Save'), () => leader.child.kill('SIGSTOP'));
  await leader.kill();
  await page.sees('It is unknown whether this was applied.', 'This agent does not respond.');
  await pictures(page, 'save');
  await leader.start();
  await page.click('Save');
  await page.sees('Saved.');
  assert.equal(atob((await host.get('/v1/kv/motd'))[0].Value), 'closed today');
});
