// What an operator looks for is on the page, under its own name.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { session } from './agent.js';
import { sleep } from './browser.js';
import { at, enter, person, scene } from './scene.js';

const put = (path, body) => scene.agent.put(path, body);
const register = (Name, more) => put('/v1/agent/service/register', { Name, ...more });
const deregister = (name) => put(`/v1/agent/service/deregister/${name}`);
const headline = (page) => page.run('document.querySelector("h1").textContent');

test('quick: maintenance is called so, with its reason, also that of a node', async () => {
  await register('planned');
  await put('/v1/agent/service/maintenance/planned?enable=true&reason=new+disk');
  await at('overview', async (page) => {
    await page.sees('One service is in maintenance', /maintenance planned .* new disk/);
    await page.visit('services');
    await page.sees('maintenance planned');
    await deregister('planned');
    await page.visit('nodes/n1');
    await page.click('Start maintenance');
    await enter(page, '[name=reason]', 'new kernel');
    await page.press('Enter');
    await page.sees('n1 is in maintenance.', /maintenance Node Maintenance Mode .* new kernel/);
    await page.click('End maintenance');
    await page.sees('returns the instances of this node again');
    await page.click('End maintenance');
    await page.seesNo('new kernel');
  });
});

test('quick: a team sees its own outage, with the whole and current reason', async () => {
  await register('team', { Check: { CheckID: 'ttl', TTL: '1h' } });
  const fail = (Output) => put('/v1/agent/check/update/ttl', { Status: 'warning', Output });
  await fail(`${'a long line '.repeat(40)}\nthe cause`);
  const { SecretID } = await person('team', 'service "team" { policy = "write" } node_prefix "" { policy = "read" }');
  const look = async (page) => {
    await page.sees('One check has a warning', 'a long line the cause');
    await fail('another cause');
    await page.sees('another cause');
    await put('/v1/agent/check/fail/ttl');
    await page.sees('One service is down');
    await put('/v1/agent/check/pass/ttl');
    await page.sees('What your token may see works');
  };
  await at('overview', look, SecretID);
  await deregister('team');
  await at('overview', async (page) => (await page.sees('Everything works'), assert.equal(await headline(page), 'Everything works')));
});

test('a semaphore has holders and waiters', async () => {
  const ids = [];
  for (const name of ['a', 'b', 'c']) ids.push(await session(scene.agent, name, { TTL: '1h' }));
  const flags = 0xe0f69a2baa414de0n;
  for (const id of ids) await put(`/v1/kv/pool/${id}?acquire=${id}&flags=${flags}`);
  await put(`/v1/kv/pool/.lock?flags=${flags}`, { Limit: 2, Holders: { [ids[0]]: true, [ids[1]]: true } });
  await at(`locks/pool/${ids[2]}`, async (page) => {
    await page.sees('2 of 2 slots are held');
    await page.visit('locks');
    await page.sees('a on n1', 'not yet: c on n1');
    assert.deepEqual((await page.text()).match(/(holds|waits for) a slot/g).sort(), ['holds a slot', 'holds a slot', 'waits for a slot']);
  });
});

test('Changes shows where the old and the new value differ', async () => {
  for (const port of [5432, 6543]) await put('/v1/kv/changed', `${'é'.repeat(200)} port=${port} ${'x'.repeat(200)}`);
  await at('changes?prefix=changed', async (page) => {
    await page.sees(/…é+ port=5432.* …é+ port=6543/);
    const widths = await page.run('[...document.querySelectorAll("del, del + ins")].map((one) => Math.min(one.getBoundingClientRect().right, one.closest("td").getBoundingClientRect().right) - one.getBoundingClientRect().left)');
    assert.ok(widths.every((width) => width > 140), String(widths));
  });
});

test('quick: a change that locks out its author, or an agent, is a question that says so', async () => {
  const { SecretID, AccessorID, policy } = await person('manager', 'acl = "write"');
  const agents = await put('/v1/acl/token', { NodeIdentities: [{ NodeName: 'web-9', Datacenter: 'dc1' }] });
  const look = async (page) => {
    await page.click('Remove manager');
    await page.click('Save');
    await page.sees('Lock yourself out?');
    await page.click('Cancel');
    await page.click('Discard');
    await page.visit(`policies/${policy.ID}`);
    await enter(page, 'textarea', 'acl = "write"\noperator = "read"');
    await page.click('Save');
    await page.sees('Saved.');
    await enter(page, 'textarea', 'acl = "read"');
    await page.click('Save');
    await page.sees('Lock yourself out?');
    await page.click('Cancel');
    await page.click('Delete');
    await page.sees('Your own token loses the permission acl:write');
    await page.click('Cancel');
    await page.visit(`tokens/${agents.AccessorID}`);
    await page.sees('Register node web-9');
    await page.click('Delete');
    await page.sees('The agent of web-9 uses this token.');
  };
  await at(`tokens/${AccessorID}`, look, SecretID);
});

test('the search for instances finds the address as it is shown, in any case', async () => {
  for (const [ID, Port] of [['Found-1', 8081], ['found-2', 8082]]) await register('found', { ID, Port, Address: '10.0.0.7' });
  await at('services/found?contains=10.0.0.7:8082', async (page) => {
    await page.sees('1 passing', 'found-2');
    await page.visit('services/found?contains=FOUND');
    await page.sees('2 passing');
  });
});

test('a value that can only be read gets no parse error', async () => {
  await put('/v1/kv/broken.json', '{');
  await at('key/broken.json', async (page) => {
    await page.sees('Line 1:');
    await page.run(`Promise.all([import('./html.js'), import('./editor.js')]).then(([{ html, render }, { Editor }]) =>
      render(html\`<\${Editor} text="{" language="json" label="fixed" />\`, document.body.appendChild(document.createElement('aside'))))`);
    // The editor looks for mistakes 300 ms after a change.
    await sleep(1000);
    assert.equal(await page.run('document.querySelectorAll(".mistake").length'), 1);
  });
});

test('a host that fails its check shows the revision that it still runs', async () => {
  const push = async (text) => (await put('/v1/folder/content/rolled/', { Set: [{ Key: 'rolled/k', Value: btoa(text) }] })).Revision;
  const good = await push('good');
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-page-'));
  const env = { ...process.env, CONSUL_HTTP_ADDR: scene.agent.url, CONSUL_HTTP_TOKEN: scene.agent.token, no_proxy: '*' };
  const sync = spawn(process.env.QUORATE ?? 'quorate', ['kv', 'sync', `-check=test ! -e ${cwd}/broken`, 'rolled/', 'out'], { cwd, env, stdio: 'ignore' });
  try {
    await at('keys/rolled/?show=rollout', async (page) => {
      await page.sees(`1 of 1 host has revision ${good}`);
      writeFileSync(join(cwd, 'broken'), '');
      await push('bad');
      await page.sees('1 failed', `revision ${good} stays`);
    });
  } finally {
    sync.kill('SIGKILL');
    rmSync(cwd, { recursive: true, force: true });
  }
});

test('a token that expires by itself leads to the sign-in', async () => {
  const { SecretID } = await put('/v1/acl/token', { Policies: [{ Name: 'global-management' }], ExpirationTTL: '1m' });
  const look = async (page) => {
    await page.sees('Signed in:');
    // No token lives for less than a minute.
    await sleep(55_000);
    await page.sees('The token is unknown or has expired.');
  };
  await at('overview', look, SecretID);
});
