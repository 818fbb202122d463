// The last runs of jobs, and the candidates of a campaign, in the view of locks.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Agent, session } from './agent.js';
import { Browser, until } from './browser.js';
import { after, before } from './hooks.js';

const HOUR = 3_600_000;

let browser;
let agent;

/** Records a run as `quorate lock -every` does, and leaves neither a lock nor a key. Returns its fence. */
async function run(key, PeriodMs) {
  const id = await session(agent, 'job');
  const { Fence } = await agent.put(`/v1/lock/${key}?session=${id}`);
  await agent.put(`/v1/job/${key}?fence=${Fence}`, { Began: Date.now() - HOUR, PeriodMs });
  await agent.put(`/v1/session/destroy/${id}`);
  await agent.request('DELETE', `/v1/kv/${key}`);
  return Fence;
}

before(async () => {
  [browser, agent] = await Promise.all([Browser.start(), Agent.closed('root')]);
  await run('report/.lock', 36 * HOUR);
  await run('billing/.lock', 1);
});
after(() => Promise.all([browser?.close(), agent?.stop()]));

async function at(place, what, options = {}) {
  const page = await browser.open(`${agent.url}/ui/#/${place}`, { token: agent.token, ...options });
  try {
    await what(page);
    assert.deepEqual(page.complaints, []);
  } finally {
    await page.close();
  }
}

async function picture(page, name) {
  if (process.env.PICTURES) await page.picture(`${process.env.PICTURES}/jobs-${name}.png`);
}

test('quick: a job shows its last run while its lock is free, and says when it is overdue', async () => {
  await at('locks', async (page) => {
    await page.sees(/billing\/\.lock free [\w .]+, overdue/, /report\/\.lock free (just now|\d+ \w+\.? ago)/);
    await picture(page, 'list');
    await page.fitsAPhone('locks');
    await picture(page, 'phone');
    const isCut = '[...document.querySelectorAll("td.main, td.main a")].some((key) => key.scrollWidth > key.clientWidth)';
    assert.equal(await page.run(isCut), false, 'the last run leaves no room for the key');
    await page.resize();
    await page.click('report/.lock');
    await page.sees('Nobody holds this lock', 'Last successful run', 'Period 36 hr', 'Node n1');
    // There is no key to show, and no lock-delay.
    assert.doesNotMatch(await page.text(), /This job is overdue|See the value|short delay/);
    const times = await page.run('[...document.querySelectorAll(".pair-detail time")].map((time) => Date.parse(time.dateTime))');
    const [{ Began, Ended }] = (await agent.get('/v1/job/report/.lock')).Runs;
    assert.deepEqual(times, [Began, Ended]);
    await page.click('billing/.lock');
    await page.sees('This job is overdue');
    await picture(page, 'overdue');
  });
  const inChinese = async (page) => {
    await page.sees('上次成功运行', '此任务已逾期');
    await picture(page, 'chinese');
  };
  await at('locks/billing/.lock', inChinese, { language: 'zh-CN' });
});

test('a job runs, becomes overdue and is forgotten while one looks', async () => {
  await at('locks/sync/.lock', async (page) => {
    await page.sees('Nobody holds this lock');
    const fence = await run('sync/.lock', 4000);
    await page.sees('Last successful run', 'Period 4 sec');
    // Nothing is written meanwhile.
    await page.sees('This job is overdue');
    await agent.request('DELETE', `/v1/job/sync/.lock?fence=${fence}`);
    await page.seesNo('Last successful run');
  });
});

test('a token sees only the jobs whose keys it may read', async () => {
  await agent.put('/v1/acl/policy', { Name: 'report', Rules: 'key_prefix "report/" { policy = "read" }' });
  const { SecretID } = await agent.put('/v1/acl/token', { Policies: [{ Name: 'report' }] });
  const look = async (page) => {
    await page.sees('report/.lock');
    assert.doesNotMatch(await page.text(), /billing|overdue/);
  };
  await at('locks', look, { token: SecretID });
});

test('the candidates of a job are shown with their leases, and without an end of their wait', async () => {
  const campaign = (candidate) => agent.put(`/v1/lock/report/.lock?ttl=90s&candidate=${candidate}`);
  const [first, second] = [(await campaign('')).Candidate, (await campaign('')).Candidate];
  await campaign(first);
  const waiting = campaign(second);
  try {
    await until('a waiter', async () => (await agent.get('/v1/lock/report/.lock')).Queue.length === 1);
    const [{ Queue }] = (await agent.get('/v1/summary/locks?prefix=report/')).Rows;
    assert.ok(Queue[0].LeaseMs > 0 && Queue[0].LeaseMs <= 90_000, JSON.stringify(Queue));
    await at('locks/report/.lock', async (page) => {
      await page.sees('Held by', 'Next in line', '1 waiting', 'Last successful run');
      await picture(page, 'running');
      await page.visit(`sessions/${Queue[0].ID}`);
      await page.sees(Queue[0].ID, /Lease \d+ (sec|min)/);
      assert.doesNotMatch(await page.text(), /Invalid|NaN|Infinity|1970|days/);
    });
  } finally {
    await agent.request('DELETE', `/v1/lock/report/.lock?candidate=${first}`);
    await waiting;
    await agent.request('DELETE', `/v1/lock/report/.lock?candidate=${second}`);
  }
});
