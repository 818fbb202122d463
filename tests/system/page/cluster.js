// A cluster that was created with -init: its view, and the commands that need its token and its CA.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';

import { Agent, freePort } from './agent.js';
import { Browser, until } from './browser.js';
import { after, before } from './hooks.js';

let browser;
let server;

before(async () => {
  [browser, server] = await Promise.all([Browser.start(), Agent.init()]);
});
after(() => Promise.all([browser?.close(), server?.stop()]));

/** Opens an address, signs in with `token` if there is one, and runs `what` there. */
async function at(url, token, what) {
  const page = await browser.open('about:blank');
  try {
    // The browser does not know the cluster's CA.
    await page.call('Security.setIgnoreCertificateErrors', { ignore: true });
    await page.go(url);
    if (token) {
      await page.sees('admin.env');
      await page.signIn(token);
    }
    await what(page);
    assert.deepEqual(page.complaints, []);
  } finally {
    await page.close();
  }
}

const offer = (page, part) =>
  until(`a command with ${part}`, () => page.run(`[...document.querySelectorAll('.copy code')].map((code) => code.textContent).find((line) => line.includes('${part}'))`));
const enrolled = async () => (await server.get('/v1/operator/hosts')).map(({ Node }) => Node).sort();

test('quick: a join token from the page adds a host, and the page revokes both', () =>
  at(`${server.url}/ui/#/cluster?show=joining`, server.token, async (page) => {
    await page.sees('No join token is valid.');
    await page.click('New join token');
    await page.focus('[name=uses]');
    await page.type('2');
    await page.click('Create');
    const words = (await offer(page, 'QUORATE_JOIN_TOKEN')).split(' ');
    const [, secret] = words[0].split('=');
    assert.deepEqual(words, [`QUORATE_JOIN_TOKEN=${secret}`, 'quorate', 'agent', '-data-dir', '/var/lib/quorate']);
    const [{ ID, Server, UsesLeft }] = await server.get('/v1/operator/join-tokens');
    assert.deepEqual([Server, UsesLeft], [false, 2]);
    await page.sees(`${ID} client agent`);

    const host = await Agent.enrolled('web7', server, ['-join-token', secret]);
    try {
      await page.click('Hosts');
      await page.sees(/alive web7 client agent 127\.0\.0\.1 \d+\.\d+\.\d+/, 'alive s1 server, leader');
      await page.click('Revoke s1');
      await page.sees("The server keeps the gossip key, the CA's key");
      await page.focus('dialog input');
      await page.type('s1');
      await page.press('Enter');
      await page.sees('This is the last voting server');
      await page.click('Cancel');

      await page.click('Revoke web7');
      await page.sees('Revoke web7?', 'Its node, services and sessions are removed');
      await page.focus('dialog input');
      await page.type('web7');
      assert.deepEqual(await enrolled(), ['s1', 'web7']);
      await page.press('Enter');
      await page.sees('web7 is revoked.');
      assert.deepEqual(await enrolled(), ['s1']);
      await page.sees('revoked web7 client agent');
      await until('its name in a warning', async () => JSON.stringify(await server.get('/v1/agent/problems')).includes('it is web7, and it was revoked'));
      await page.call('Page.reload');
      await page.sees('revoked web7 client agent');
    } finally {
      await host.stop();
    }

    await page.click('Join tokens');
    await page.sees(ID);
    const kept = await page.run('JSON.stringify([document.body.outerHTML, location.href, localStorage, sessionStorage])');
    assert.ok(![kept, ...page.requests].some((text) => text.includes(secret)), 'the token is shown once');
    await page.click(`Revoke ${ID}`);
    await page.sees('remain members');
    await page.click('Revoke');
    await page.sees('No join token is valid.');
    assert.deepEqual(await server.get('/v1/operator/join-tokens'), []);
  }));

test('the advice for a dead server is that of doctor, and a join token that gets no response is unknown', async () => {
  const first = await Agent.init();
  const others = [];
  try {
    const { Token } = await first.put('/v1/operator/join-token', { Server: true, TTL: '1h' });
    for (const name of ['s2', 's3']) others.push(await Agent.enrolled(name, first, ['-join-token', Token, `-server-port=${await freePort()}`, '-hcl=ports { etcd = -1 zookeeper = -1 }']));
    await until('three voters', async () => (await first.get('/v1/operator/raft/configuration')).Servers.filter(({ Voter }) => Voter).length === 3);
    await others[1].kill();
    await at(`${first.url}/ui/#/overview`, first.token, async (page) => {
      assert.equal(await offer(page, 'revoke'), 'quorate join-token revoke -host s3');
      assert.doesNotMatch(await page.text(), /remove-peer/);
      await page.visit('cluster?show=joining');
      await page.click('New join token');
      await first.kill();
      await page.click('Create');
      await page.sees('It is unknown whether this was applied.');
    });
  } finally {
    await Promise.all([first, ...others].map((agent) => agent.stop()));
  }
});

test('quick: the hosts are asked once for their certificates and backups', () =>
  at(`${server.url}/ui/#/cluster`, server.token, async (page) => {
    const asked = () => page.requests.filter((url) => url.includes('/v1/operator/problems?details')).length;
    await page.sees(/alive s1 server, leader .* \d{4} renews itself/);
    const first = asked();
    await page.click('Backups');
    await page.sees('every 1 hr, not encrypted', `${server.dir}/backups`);
    assert.equal(asked(), first);
    await page.click('Ask the hosts again');
    await until('another request', () => asked() === first + 1);
    await page.sees('every 1 hr');
    await page.fitsAPhone('backups');
  }));

test('quick: the curl of a service works with admin.env, over HTTP and HTTPS', async () => {
  await server.put('/v1/catalog/register', { Node: 'outside', Address: '127.0.0.1', Service: { Service: 'shop', Port: 8081 } });
  for (const url of [server.url, server.secureUrl]) {
    await at(`${url}/ui/#/services/shop`, server.token, async (page) => {
      const line = await offer(page, 'curl');
      assert.ok(line.includes(url) && !line.includes(server.token), line);
      const { stdout } = await promisify(execFile)('sh', ['-c', `. ./admin.env; ${line}`], { cwd: server.dir, env: { ...process.env, no_proxy: '*' } });
      assert.equal(JSON.parse(stdout)[0].Service.Port, 8081);
    });
  }
});

test('a token that lacks permissions sees the members, and why the rest is missing', async () => {
  await server.put('/v1/acl/policy', { Name: 'nodes', Rules: 'node_prefix "" { policy = "read" }' });
  const { SecretID } = await server.put('/v1/acl/token', { Policies: [{ Name: 'nodes' }] });
  await at(`${server.url}/ui/#/cluster`, SecretID, async (page) => {
    await page.sees(/alive s1 server .* unknown/, 'enrolled hosts needs a token with acl:read', 'backups need a token with operator:read');
    assert.equal(await page.run('document.querySelector(".trouble, .act")'), null);
    await page.click('Backups');
    await page.sees('unknown s1 not reported');
    await page.click('Join tokens');
    await page.sees('You lack a permission');
  });
});

test('a cluster without join tokens shows its members, and says why it has no more', async () => {
  const plain = await Agent.dev();
  try {
    await at(`${plain.url}/ui/#/cluster`, undefined, async (page) => {
      await page.sees('was not created with -init', 'alive n1 server');
      assert.equal(await page.run('document.querySelector(".trouble, .act")'), null);
    });
  } finally {
    await plain.stop();
  }
});

test('a rotation shows its progress and its result', () =>
  at(`${server.url}/ui/#/cluster?show=rotation`, server.token, async (page) => {
    await page.sees('No secret has been replaced yet.');
    await server.put('/v1/operator/rotation', { Secrets: ['gossip'] });
    await page.sees('A rotation is replacing the gossip key', /\d of \d hosts/);
    await page.sees(/use the new secrets\. done|The last rotation/);
    await page.sees('The last rotation has replaced the gossip key');
  }));
