// People sign in at a real OIDC provider, and review each other's changes.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

import { Agent, freePort } from './agent.js';
import { Browser, until } from './browser.js';
import { after, before } from './hooks.js';
import { PASSWORD, Vault } from './vault.js';

const ROOT = '10000000-0000-4000-8000-000000000001';
const ACL = `-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "${ROOT}" agent = "${ROOT}" } }`;

let browser;
let vault;
/** Three servers, and a client agent. */
const agents = [];
let host;

before(async () => {
  [browser, vault] = await Promise.all([Browser.start(), Vault.start()]);
  for (const name of ['n1', 'n2', 'n3', 'web-1']) {
    const agent = Object.assign(await Agent.member(name), { token: ROOT });
    agents.push(agent);
    agent.flags.push(ACL, `-retry-join=127.0.0.1:${agents[0].gossip}`);
    if (name === 'web-1') host = agent;
    else agent.flags.push('-server', '-bootstrap-expect=3', `-server-port=${await freePort()}`);
  }
  await Promise.all(agents.map((agent) => agent.start()));
  const redirects = [...agents.map(({ url }) => `${url}/ui/oidc/callback`), 'http://localhost:8550/oidc/callback'];
  const Config = await vault.configure({ developers: ['developer-1', 'developer-2'], guests: ['guest-1'] }, redirects);
  await host.put('/v1/acl/policy', { Name: 'shop', Rules: 'key_prefix "shop/" { policy = "write" }' });
  await host.put('/v1/acl/role', { Name: 'developer', Policies: [{ Name: 'shop' }] });
  await host.put('/v1/acl/auth-method', { Name: 'staff', Type: 'oidc', DisplayName: 'Vault', MaxTokenTTL: '1h', Config });
  await host.put('/v1/acl/binding-rule', { AuthMethod: 'staff', Selector: 'developers in list.groups', BindType: 'role', BindName: 'developer' });
});
after(() => Promise.all([browser?.close(), vault?.stop(), ...agents.map((agent) => agent.stop())]));

async function enter(page, field, text) {
  await page.focus(field);
  await page.type(text);
}

async function atProvider(page, user) {
  await enter(page, '[name=user]', user);
  await enter(page, '[name=password]', PASSWORD);
  await page.press('Enter');
}

/** Signs in with a new tab, runs `what` there, and signs out. */
async function as(user, agent, place, what) {
  const page = await browser.open(`${agent.url}/ui/${place}`);
  await page.click('Sign in with Vault');
  await atProvider(page, user);
  await page.sees(`Signed in: ${user}`);
  assert.equal(await page.run('location.href'), `${agent.url}/ui/${place}`);
  await what(page);
  if (process.env.PICTURES) await page.picture(`${process.env.PICTURES}/login-${user}.png`);
  await page.click('Sign out');
  await page.sees('Sign in with Vault');
  assert.deepEqual(page.complaints, []);
  await page.close();
}

test('two people edit different lines of one file, and each publishes the draft of the other', async () => {
  const text = 'pool: 5\nname: shop\nhost: old\n';
  await host.put('/v1/kv/shop/db.yaml', text);
  await host.put('/v1/folder/rule/shop/', { Versions: 10, Format: 'auto', Review: true, Publisher: 'developer' });
  const propose = (name, changed) => async (page) => {
    await enter(page, 'textarea', changed);
    await page.click('Save');
    await enter(page, '[name=draft]', name);
    await page.press('Enter');
    await page.sees('You wrote this draft');
  };
  const publish = (name, ...seen) => async (page) => {
    await page.sees(...seen);
    await page.click('Publish');
    await page.sees(`Publish ${name}?`);
    await page.click('Publish');
    await page.sees(`${name} is published`);
  };
  const draft = (name) => `#/keys/shop/?show=drafts&draft=${name}`;
  await as('developer-1', host, '#/key/shop/db.yaml', propose('pool', text.replace('5', '6')));
  await as('developer-2', agents[0], '?dc=dc1#/key/shop/db.yaml', propose('host', text.replace('old', 'new')));
  await as('developer-1', agents[1], draft('pool'), async (page) => {
    await page.sees('You wrote this draft');
    await page.click('host');
    await publish('host', 'developer-2', 'host: new')(page);
  });
  await as('developer-2', host, draft('pool'), publish('pool', 'developer-1', 'pool: 6', 'host: new'));

  assert.equal(await host.get('/v1/kv/shop/db.yaml?raw'), 'pool: 6\nname: shop\nhost: new\n');
  const log = (await host.get('/v1/folder/log/shop/')).map(({ Author, Message }) => `${Author} ${Message}`);
  assert.match(log[0], /^developer-1 .* published by developer-2/);
  assert.match(log[1], /^developer-2 .* published by developer-1/);
  assert.deepEqual(await host.get('/v1/acl/tokens?authmethod=staff'), [], 'signing out deletes the token');
});

test('the page says why a login has failed', async () => {
  const page = await browser.open(`${host.url}/ui/oidc/callback?code=a&state=b`);
  await page.sees('The login was not started in this tab');
  await page.click('Sign in with Vault');
  await atProvider(page, 'guest-1');
  await page.sees('Permission denied', 'binding rule');
  await page.close();
});

test('a login begins at one server and ends at another, once', async () => {
  const login = { AuthMethod: 'staff', ClientNonce: crypto.randomUUID() };
  const { AuthURL } = await agents[0].request('POST', '/v1/acl/oidc/auth-url', { ...login, RedirectURI: `${host.url}/ui/oidc/callback` });
  const body = new URLSearchParams({ user: 'developer-1', password: PASSWORD });
  const { searchParams } = new URL((await fetch(AuthURL, { method: 'POST', body, redirect: 'manual' })).headers.get('Location'));
  const finish = (agent) => agent.request('POST', '/v1/acl/oidc/callback', { ...login, State: searchParams.get('state'), Code: searchParams.get('code') });
  assert.equal((await finish(agents[1])).Roles[0].Name, 'developer');
  await assert.rejects(finish(agents[2]), /not accepted the Code/);
});

test('quorate login gets a token through a client agent', async (context) => {
  const sink = join(host.dir, 'my.token');
  const flags = ['-method=staff', `-http-addr=${host.url}`, `-token-sink-file=${sink}`, '-oidc-callback-listen-addr=localhost:0'];
  const child = spawn(process.env.QUORATE ?? 'quorate', ['login', ...flags], { env: { ...process.env, BROWSER: 'true' } });
  context.after(() => child.kill());
  const exit = once(child, 'exit');
  let printed = '';
  child.stderr.on('data', (data) => (printed += data));
  const page = await browser.open(await until('the address', () => /(http\S+)\n/.exec(printed)?.[1]));
  await atProvider(page, 'developer-2');
  await page.sees('You can close this tab');
  assert.deepEqual(await exit, [0, null], printed);
  const user = Object.assign(Object.create(host), { token: readFileSync(sink, 'utf8') });
  assert.match((await user.get('/v1/acl/token/self?subject')).Subject, /^developer-2 /);
});
