// The view of who stores how much.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Agent } from './agent.js';
import { Browser } from './browser.js';
import { after, before } from './hooks.js';

let browser;
let agent;

before(async () => {
  [browser, agent] = await Promise.all([Browser.start(), Agent.closed('root')]);
  await agent.put('/v1/operator/cluster', { QuotaBytes: 1024 * 1024 });
  for (const [key, size] of Object.entries({ 'shop/images/logo': 60_000, 'shop/rates': 25_000, 'search/index': 20_000, '%FF/odd/key': 5_000 })) {
    await agent.put(`/v1/kv/${key}`, 'x'.repeat(size));
  }
  const ACL = [{ Scheme: 'world', ID: 'anyone', Permissions: 31 }];
  await agent.put('/v1/zookeeper/import', { Zxid: 9, Nodes: ['/kafka', '/kafka/topics', '/kafka/topics/orders'].map((Path) => ({ Path, ACL })) });
  await agent.put('/v1/quota?space=consul&prefix=shop/&bytes=102400');
  await agent.put('/v1/quota?space=etcd&prefix=&bytes=204800');
});
after(() => Promise.all([browser?.close(), agent?.stop()]));

async function look(what, options = {}) {
  const page = await browser.open(`${agent.url}/ui/#/usage`, { token: agent.token, ...options });
  try {
    await what(page);
    assert.deepEqual(page.complaints, []);
  } finally {
    await page.close();
  }
}

async function picture(page, name) {
  if (process.env.PICTURES) await page.picture(`${process.env.PICTURES}/usage-${name}.png`);
}

test('quick: usage shows the largest prefixes, what is below them, and the quotas that a token may see', async () => {
  await look(async (page) => {
    await page.sees(/The cluster stores 1\d\d KB of its quota of 1 MB\. 1\d %/);
    await page.sees(/shop\/ Consul 2 100 KB 9\d KB search\/ Consul 1 20 KB/, /shop\/ Consul 2 9\d KB 100 KB 9\d % whole key space etcd 0 0 B 200 KB 0 %/);
    assert.equal(await page.run('document.querySelectorAll("main .state.warning").length'), 1);
    await picture(page, 'all');
    await page.fitsAPhone('usage');
    await picture(page, 'phone');
    await page.resize();

    await page.click('shop/');
    await page.sees(/shop\/images\/ Consul 1 6\d KB shop\/rates Consul 1 2\d KB/);
    await page.seesNo('search/');
    await agent.put('/v1/kv/shop/new/key', 'x');
    await agent.put('/v1/quota?space=consul&prefix=shop/&bytes=92160');
    await page.click('Count again');
    await page.sees('shop/new/', /90 KB 10\d %/);
    assert.equal(await page.run('document.querySelectorAll("main .state.critical").length'), 1);
    await picture(page, 'below');

    for (const [prefix, inside] of [['\\xff/', '\\xff/odd/'], ['/kafka', '/kafka/topics']]) {
      await page.click('all keys');
      await page.click(prefix);
      await page.sees(inside);
    }
  });

  await agent.put('/v1/acl/policy', { Name: 'search', Rules: 'key_prefix "search/" { policy = "read" }' });
  const { SecretID } = await agent.put('/v1/acl/token', { Policies: [{ Name: 'search' }] });
  const asTeam = async (page) => {
    await page.sees('search/', '你的令牌', 'operator:read');
    assert.doesNotMatch(await page.text(), /shop\/|还没有配额|quota set/);
    await picture(page, 'team');
  };
  await look(asTeam, { token: SecretID, language: 'zh-CN' });
});
