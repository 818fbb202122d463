// Runs each command that the page offers, in a shell, as it is shown. `cluster.js` runs those that need a cluster of -init.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { test } from 'node:test';

import { Agent, session } from './agent.js';
import { Browser, until } from './browser.js';
import { after, before } from './hooks.js';

let browser;
let east;
let west;
let home;

before(async () => {
  home = mkdtempSync(join(tmpdir(), 'quorate-page-'));
  if (process.env.QUORATE) symlinkSync(resolve(process.env.QUORATE), join(home, 'quorate'));
  writeFileSync(join(home, 'run.sh'), '#!/bin/sh\necho "$QUORATE_LOCK_KEY"\n', { mode: 0o755 });
  [browser, east] = await Promise.all([Browser.start(), Agent.datacenter('east')]);
  west = await Agent.datacenter('west', east);
  await until('the link', () => east.put('/v1/kv/k?dc=west', '').catch(() => false));
  await until('the link back', () => west.put('/v1/kv/k?dc=east', '').catch(() => false));
});
after(async () => {
  await Promise.all([browser?.close(), east?.stop(), west?.stop()]);
  rmSync(home, { recursive: true });
});

/** Starts a command line whose agent is `agent`. `ended` has its exit code and its output. */
function shell(line, agent) {
  const env = { ...process.env, PATH: `${home}:${process.env.PATH}`, CONSUL_HTTP_ADDR: agent.url, no_proxy: '*' };
  const child = spawn('sh', ['-c', `exec ${line}`], { cwd: home, env });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data));
  return { child, ended: new Promise((done) => child.on('close', (code) => done({ code, output: output.trim() }))) };
}

/** The output of a command line that must succeed. */
async function run(line, agent) {
  const { code, output } = await shell(line, agent).ended;
  assert.equal(code, 0, `${line}: ${output}`);
  return output;
}

/** Runs `what` with a view of the page. Fails if the browser complains about anything. */
async function at(agent, place, what, options) {
  const page = await browser.open(`${agent.url}/ui/${place}`, options);
  try {
    await what(page);
    assert.deepEqual(page.complaints, []);
  } finally {
    await page.close();
  }
}

const offers = (page) => page.run('[...document.querySelectorAll(".copy code")].map((code) => code.textContent)');
const offer = (page, part) => until(`a command with ${part}`, async () => (await offers(page)).find((line) => line.includes(part)));
const locks = async (agent) => (await agent.get('/v1/summary/locks')).Rows;

/** Shows a lock, and waits until the page has heard about its key. */
async function showLock(page, key) {
  await page.run(`location.hash = ${JSON.stringify(`#/locks/${encodeURIComponent(key)}`)}`);
  await until(key, () => page.run(`document.querySelector('.pair-detail h1')?.textContent === ${JSON.stringify(key)}`));
  await page.sees('See the value of this key');
}

/** Holds a lock with `quorate lock` until the result is called. */
function hold(words, agent) {
  const { child, ended } = shell(`quorate lock -pass-stdin ${words} cat`, agent);
  return () => (child.stdin.end(), ended);
}

test('quick: the page has no command that these tests do not run', () => {
  const folder = new URL('../../../crates/consul/src/http/ui/page/', import.meta.url);
  const found = readdirSync(folder)
    .filter((name) => name.endsWith('.js'))
    .flatMap((name) => {
      const code = readFileSync(new URL(name, folder), 'utf8').replaceAll(/^\s*(\/\/|\/?\*).*$/gm, '');
      const commands = code.matchAll(/(?:(?<=[`'"]|[:}] )quorate |commandLine\([`'])([a-z][a-z -]*[a-z])|[`'"](curl|dig) /g);
      return [...commands].map(([, own, other]) => own ?? other);
    });
  assert.deepEqual(found.sort(), ['agent -data-dir', 'curl', 'dig', 'kv get', 'kv rule set -versions', 'lock', 'lock -n', 'maint', 'members -wan', 'quota set team']);
});

test('quick: the view of usage offers a command that sets a quota', async () => {
  await at(east, '#/usage', async (page) => {
    await run(await offer(page, 'quota set'), east);
    assert.deepEqual((await east.get('/v1/quotas')).map((quota) => quota.Prefix), ['team/']);
  });
});

test('quick: "Acquire this lock" waits for the lock that is shown, whatever its name and datacenter', async () => {
  // The reader's agent is always in the other datacenter.
  for (const [place, owner, reader, prefixes] of [
    ['#/locks', east, west, [['jobs/nightly'], ['-n=3'], ["it's $HOME; é", `"it's \\$HOME; é"`], ['a/../b//c'], ['x/.lock']]],
    ['?dc=west#/locks', west, east, [['jobs/nightly']]],
  ]) {
    await at(east, place, async (page) => {
      for (const [prefix, word = prefix] of prefixes) {
        const [key, release] = [`${prefix}/.lock`, hold(`-- ${word}`, owner)];
        try {
          await until(`the holder of ${key}`, async () => (await locks(owner)).some((lock) => lock.Key === key));
          await showLock(page, key);
          const line = await offer(page, 'quorate lock');
          const { child, ended } = shell(line, reader);
          await until(`${line} to wait`, async () => child.exitCode !== null || (await locks(owner))[0].Waiting === 1);
          assert.equal(child.exitCode, null, `${line} ran beside the holder of ${key}`);
          await release();
          assert.deepEqual(await ended, { code: 0, output: key });
        } finally {
          await release();
        }
      }
    });
  }
});

test('quick: "Acquire this lock" waits for a slot of a semaphore', async () => {
  const releases = [hold('-n=2 pool', east), hold('-n=2 pool', east)];
  const holders = async () => Object.keys(JSON.parse((await east.value('pool/.lock')) || '{}').Holders ?? {});
  try {
    await until('two holders', async () => (await holders()).length === 2);
    const first = await holders();
    await at(east, '#/locks', async (page) => {
      await showLock(page, `pool/${first[0]}`);
      const line = await offer(page, 'quorate lock');
      const { child, ended } = shell(line, west);
      const third = async () => (await locks(east)).find(({ Key }) => !first.includes(Key.slice('pool/'.length)));
      const contender = await until(`${line} to contend`, async () => child.exitCode !== null || (await third()));
      assert.deepEqual([child.exitCode, await holders()], [null, first], `${line} ran beside the holders`);
      await releases[0]();
      assert.deepEqual(await ended, { code: 0, output: contender.Key });
    });
  } finally {
    await Promise.all(releases.map((release) => release()));
  }
});

test('quick: a lock that the command line cannot take has no command', async () => {
  const id = await session(east, 'other', { TTL: '10m' });
  const semaphore = `flags=${0xe0f69a2baa414de0n}`;
  await east.put(`/v1/kv/single/.lock?${semaphore}`, { Limit: 1, Holders: { [id]: true } });
  await east.put(`/v1/kv/wide/.lock?${semaphore}`, { Limit: 2, Holders: {} });
  // Each key, what it is acquired with, and the keys that the page must read to decide.
  const held = [
    ['.lock', '', '', 0],
    ['slash//.lock', '', '', 0],
    ['data/.lock', '', 'of another program', 1],
    ['plain/leader', '', '', 2],
    ['wide/leader', semaphore, '', 2],
    [`single/${id}`, semaphore, '', 2],
  ];
  for (const [key, flags, value] of held) assert.equal(await east.put(`/v1/kv/${encodeURIComponent(key)}?acquire=${id}&${flags}`, value), true);
  await east.put(`/v1/lock/bare/.lock?session=${id}`);
  await at(east, '#/locks', async (page) => {
    await showLock(page, 'bare/.lock');
    const line = await offer(page, 'quorate lock');
    for (const [key, , , reads] of held) {
      const before = page.requests.length;
      await showLock(page, key);
      // A wait for a change begins after the page has shown the first answer.
      const waits = () => new Set(page.requests.slice(before).flatMap((url) => /\/v1\/kv\/[^?]+(?=\?index)/.exec(url) ?? []));
      await until(`the keys of ${key}`, () => waits().size >= reads);
      assert.deepEqual(await offers(page), [], key);
    }
    await east.put(`/v1/session/destroy/${id}`);
    assert.equal(await run(line, east), 'bare/.lock');
  });
});

test('quick: the commands for a service and for a key find them', async () => {
  const agent = await Agent.dev();
  try {
    for (const [Service, Port, dns] of [['web_1', 8081, true], ["it's", 8082, false], ['a.b', 8083, false], ['-v', 8084, false]]) {
      await agent.put('/v1/catalog/register', { Node: 'host', Address: '127.0.0.1', Service: { Service, Port } });
      await at(agent, `#/services/${encodeURIComponent(Service)}`, async (page) => {
        assert.match(await run(await offer(page, 'curl'), agent), new RegExp(`"Port": ?${Port}`));
        const dig = (await offers(page)).find((line) => line.startsWith('dig'));
        assert.equal(Boolean(dig), dns, Service);
        if (dig) assert.match(await run(dig, agent), new RegExp(`SRV\\s+1 1 ${Port} `));
      });
    }
  } finally {
    await agent.stop();
  }
  await run('quorate kv put .. dots', west);
  await at(east, '?dc=west#/key/..', async (page) => assert.equal(await run(await offer(page, 'kv get'), east), 'dots'));
});

test('quick: the command that a developer is offered sets the rule', async () => {
  const closed = await Agent.closed('10000000-0000-4000-8000-000000000001');
  const folder = "it's $HOME/";
  try {
    const { SecretID } = await closed.put('/v1/acl/token', {});
    await at(closed, `#/keys/${encodeURIComponent(folder)}?show=rule`, async (page) => {
      await page.signIn(SecretID);
      await run(`env CONSUL_HTTP_TOKEN=${closed.token} ${await offer(page, 'kv rule set')}`, closed);
    });
    assert.deepEqual((await closed.get('/v1/folder/rules')).map(({ Prefix, Versions }) => [Prefix, Versions]), [[folder, 50]]);
  } finally {
    await closed.stop();
  }
});

test('quick: the commands for an instance of another agent start and end its maintenance', async () => {
  await west.put('/v1/agent/service/register', { Name: 'cart', ID: "it's $HOME" });
  await at(east, '?dc=west#/services/cart', async (page) => {
    await page.sees('1 passing');
    await page.run('document.querySelector(".instance").click()');
    await run(await offer(page, '-enable'), west);
    await page.sees('1 in maintenance');
    await run(await offer(page, '-disable'), west);
    await page.sees('1 passing');
  });
});

test('quick: the overview names settings that differ, and its commands show and remove lost servers', async () => {
  const gossip = '-hcl={"gossip_lan":{"probe_interval":"300ms","probe_timeout":"200ms"},"autopilot":{"cleanup_dead_servers":false}}';
  const servers = await Agent.cluster(3, gossip);
  const [first, , third] = servers;
  try {
    await until('three voters', async () => (await first.get('/v1/status/peers')).length === 3);
    await third.kill();
    third.flags.push('-hcl=acl { enabled = true default_policy = "allow" }');
    await third.start();
    // One server turns on access control for all, so the page begins with the sign-in.
    await until('access control', async () => (await fetch(`${first.url}/v1/acl/token/self`)).status === 403);
    const chinese = async (page) => {
      await page.click('不使用令牌继续');
      await page.sees('服务器的 acl.enabled 设置不一致', 'n3 = true');
    };
    await at(first, '#/', chinese, { language: 'zh' });
    await at(first, '#/', async (page) => {
      await page.click('Continue without a token');
      await page.sees('The servers differ in acl.enabled', 'n1 = false, n2 = false, n3 = true');
      await third.kill();
      await run(await offer(page, 'remove-peer'), first);
      assert.equal((await first.get('/v1/status/peers')).length, 2);
      await page.seesNo('n3 = true');
    });
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
  await west.kill();
  await at(east, '#/', async (page) => assert.match(await run(await offer(page, 'members'), east), /^west-1\.west /m));
});
