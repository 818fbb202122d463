// Folders as a configuration centre, used with tokens that have only rights for keys. Also signing in, and maintenance.

import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { Agent } from './agent.js';
import { Browser, until } from './browser.js';
import { after, before } from './hooks.js';

const EVIL = '<img src=x onerror="window.hacked=1">';
/** A number of JavaScript would round these flags. */
const FLAGS = '18446744073709551557';
/** Those of `quorate lock`. */
const LOCK_FLAGS = 0x2ddccbc058a50c18n;

let browser;
let home;
/** The same agent with three tokens. */
let operator;
let developer;
let reviewer;

before(async () => {
  home = mkdtempSync(join(tmpdir(), 'quorate-page-'));
  [browser, operator] = await Promise.all([Browser.start(), Agent.closed('10000000-0000-4000-8000-000000000001')]);
  await browser.call('Browser.setDownloadBehavior', { behavior: 'allow', downloadPath: home });
  await operator.put('/v1/acl/policy', { Name: 'shop', Rules: 'key_prefix "shop/" { policy = "write" }' });
  const holder = async (Description) => {
    const { SecretID } = await operator.put('/v1/acl/token', { Description, Policies: [{ Name: 'shop' }] });
    return Object.assign(Object.create(operator), { token: SecretID });
  };
  [developer, reviewer] = [await holder('developer'), await holder('reviewer')];
});
after(async () => {
  await Promise.all([browser?.close(), operator?.stop()]);
  rmSync(home, { recursive: true });
});

/** Signs in at a view and runs `what` there. Its second argument chooses between an English and a Chinese text. */
async function at(user, place, what, language = 'en') {
  const page = await browser.open(`${user.url}/ui/#/${place}`, { language });
  try {
    await page.signIn(user.token);
    await what(page, (en, zh) => (language === 'en' ? en : zh));
    assert.deepEqual(page.complaints, []);
    assert.equal(await page.run('window.hacked ?? document.querySelector("img")'), null);
  } catch (error) {
    await picture(page, `failed-${place}`);
    throw error;
  } finally {
    await page.close();
  }
}

async function picture(page, name) {
  if (process.env.PICTURES) await page.picture(`${process.env.PICTURES}/${name.replaceAll(/\W+/g, '-')}.png`);
}

async function enter(page, field, text) {
  await page.focus(field);
  await page.type(text);
}

const red = (page) => page.run('[...document.querySelectorAll(".trouble")].map((one) => one.innerText)');
const rule = (folder, fields) => operator.put(`/v1/folder/rule/${folder}`, { Versions: 10, ...fields });
const log = (folder) => operator.get(`/v1/folder/log/${folder}`);
const report = (folder, fields) => developer.put(`/v1/folder/report/${folder}`, fields);

/** Writes keys as one revision, and returns it. */
async function push(folder, values, fields) {
  const rows = Object.entries(values).map(([name, value]) => ({ Key: folder + name, Value: btoa(value) }));
  return (await developer.put(`/v1/folder/content/${folder}`, { Set: rows, ...fields })).Revision;
}

async function values(folder) {
  const { Keys } = await operator.get(`/v1/folder/content/${folder}`);
  return Object.fromEntries(Keys.map(({ Key, Value }) => [Key.slice(folder.length), atob(Value ?? '')]));
}

for (const [quick, language] of [['quick: ', 'en'], ['', 'zh']]) {
  test(`${quick}a developer saves with a message, reads the log, and rolls back (${language})`, async () => {
    const folder = `shop/save-${language}/`;
    const first = { 'app.json': '{\n  "vat": 19,\n  "currency": "EUR"\n}\n', motd: 'open' };
    await rule(folder, { Format: 'auto' });
    const revision = await push(folder, first, { Message: 'the first settings' });
    const story = async (page, w) => {
      await page.sees(w('all keys', '所有键'), 'shop/');
      await page.visit(`key/${folder}app.json`);
      await enter(page, 'textarea', '{\n  "vat": }');
      await page.click(w('Save', '保存'));
      await page.sees(w('Save this change?', '保存此修改？'));
      await page.click(w('Save', '保存'));
      await page.sees(new RegExp(`${w('The agent refused the request:', '代理拒绝：')}.*app.json.*line 2`));
      await page.click(w('Cancel', '取消'));

      await enter(page, 'textarea', first['app.json'].replace('19', '7'));
      await page.press('s', 2);
      await page.sees('2 "vat": 19, 2 "vat": 7,');
      await enter(page, '[name=message]', `减税 100% ${EVIL}`);
      await picture(page, `save-${language}`);
      assert.deepEqual(await values(folder), first, 'nothing is written before the answer');
      await page.press('Enter');
      await page.sees(w('Saved.', '已保存。'));
      const [{ Author, Message }] = await log(folder);
      assert.deepEqual([Author, Message], ['developer', `减税 100% ${EVIL}`]);
      await page.click(w('History', '历史'));
      await page.sees(/20\d\d.* developer · 减税 100% <img/, /20\d\d.* developer · the first settings/);
      await picture(page, `versions-${language}`);

      await push(folder, { extra: 'new' }, { Message: 'no more greeting', Delete: [`${folder}motd`] });
      await page.click(w('Log', '记录'));
      await page.click('no more greeting');
      await page.sees(w('1 created, 0 changed, 1 deleted', '新建 1 个，修改 0 个，删除 1 个'));
      await picture(page, `log-${language}`);
      await page.click('the first settings');
      await page.sees(w(`Revision ${revision} ×`, `修订 ${revision} ×`));
      await page.click(w('Roll back to this', '回滚到此修订'));
      await page.sees(w('1 created, 1 changed, 1 deleted', '新建 1 个，修改 1 个，删除 1 个'));
      await push(folder, { late: 'unseen' });
      await developer.put(`/v1/kv/${folder}.lock?flags=${LOCK_FLAGS}`, 'held');
      await page.click(w('Roll back', '回滚'));
      await page.sees(w('The agent refused the request:', '代理拒绝：'));
      assert.equal((await values(folder)).late, 'unseen');
      await page.click(w('Cancel', '取消'));
      await page.click(w('Roll back to this', '回滚到此修订'));
      await page.sees(w('1 created, 1 changed, 2 deleted', '新建 1 个，修改 1 个，删除 2 个'));
      await page.sees(w(`Skipped, because a lock uses this key: ${folder}.lock`, `以下键正被锁使用，已跳过：${folder}.lock`));
      await page.click(w('Roll back', '回滚'));
      await page.seesNo(w('Cancel', '取消'));
      assert.deepEqual(await values(folder), first);
      assert.equal((await operator.get(`/v1/kv/${folder}.lock`))[0].Value, btoa('held'));
      assert.equal((await log(folder))[0].Keys.length, 4, 'a rollback is one revision');
    };
    await at(developer, '', story, language);
  });

  test(`${quick}a draft goes to a canary, and another token publishes it (${language})`, async () => {
    const folder = `shop/review-${language}/`;
    const first = { limit: '5', mode: 'slow' };
    const revision = await push(folder, first);
    await rule(folder, { Review: true });
    for (const Host of ['web-1', 'web-2', 'web-3']) await report(folder, { Host, Revision: revision });
    const write = async (page, w) => {
      for (const [key, text] of [['limit', '50'], ['mode', 'fast']]) {
        await page.visit(`key/${folder}${key}`);
        await enter(page, 'textarea', text);
        await page.click(w('Save', '保存'));
        await page.sees(w('This folder needs a review', '此文件夹需要审核'));
        await enter(page, '[name=draft]', 'faster');
        if (key === 'limit') await enter(page, '[name=message]', 'for the sale');
        else await page.sees(w('A draft with this name exists, by developer', '此草稿已存在，作者是 developer'));
        await picture(page, `store-${language}`);
        await page.click(w('Store the draft', '保存草稿'));
        await page.sees(w('another token must publish it', '必须由另一个令牌发布'));
      }
      await page.sees(w('0 created, 2 changed', '新建 0 个，修改 2 个'), 'for the sale');
      assert.equal(await page.run('document.querySelector(".pair-detail .first").disabled'), true);
    };
    await at(developer, 'keys', write, language);
    const choose = async (page, w) => {
      await page.click('faster');
      await page.click(w('Choose canaries', '选择灰度主机'));
      await enter(page, '[name=canary]', 'Host == "web-1"');
      await page.press('Enter');
      await page.sees(w(/web-1 .* · behind/, /web-1 .* · 落后/));
    };
    await at(operator, `keys/${folder}?show=drafts`, choose, language);
    assert.deepEqual(await values(folder), first);
    const tried = await developer.get(`/v1/folder/content/${folder}?host=web-1`);
    assert.deepEqual(tried.Keys.map(({ Value }) => atob(Value)), ['50', 'fast']);

    const review = async (page, w) => {
      await page.click('faster');
      await report(folder, { Host: 'web-1', Revision: tried.DraftRevision, Draft: 'faster' });
      await page.sees(w('web-1 Draft faster · applied', 'web-1 草稿 faster · 已应用'), '1 slow 1 fast');
      await picture(page, `draft-${language}`);
      await page.click(w('Publish', '发布'));
      await page.sees(w('2 keys change in one revision', '2 个键会在同一个修订中变更'));
      await page.click(w('Publish', '发布'));
      await page.sees(w('0 of 3 hosts have revision', '0/3 台主机已应用'));
      assert.deepEqual(await values(folder), { limit: '50', mode: 'fast' });
      const [{ Revision }] = await log(folder);
      for (const Host of ['web-1', 'web-2']) await report(folder, { Host, Revision });
      await report(folder, { Host: 'web-3', Revision, Error: `reload failed: ${EVIL}` });
      await page.sees(w(`2 of 3 hosts have revision ${Revision}`, `2/3 台主机已应用修订 ${Revision}`), /web-3 .* reload failed: <img.* web-1/);
      await picture(page, `rollout-${language}`);
      assert.deepEqual(await red(page), []);
    };
    await at(reviewer, `keys/${folder}?show=drafts`, review, language);
  });

  test(`${quick}secret values are in no view until somebody asks (${language})`, async () => {
    const folder = `shop/secret-${language}/`;
    await rule(folder, { Secret: true });
    await push(folder, { password: 'hunter1' });
    const revision = await push(folder, { password: 'hunter2' });
    await push(folder, { password: 'hunter3' }, { Draft: 'next', Base: revision });
    const look = async (page, w) => {
      const shown = () => page.run('/hunter\\d/.test(document.body.textContent + document.querySelector("textarea")?.value)');
      for (const [place, asks] of [
        [`key/${folder}password`, true],
        [`keys/${folder}?show=history&revision=${revision}`, true],
        [`key/${folder}password?history=yes`, true],
        [`keys/${folder}?show=drafts&draft=next`, true],
        [`keys/${folder}?contains=hunt&values=yes`, false],
        [`changes?prefix=${folder}`, false],
      ]) {
        await page.sees(w('There is no such page', '没有这个页面'));
        await page.visit(place);
        await page.sees('••••••••');
        assert.equal(await shown(), false, place);
        if (asks) {
          await picture(page, `secret-${language}`);
          await page.click(w('Show the value', '显示'));
          await until(`the value in ${place}`, shown);
        }
        await page.visit('nowhere');
      }
    };
    await at(developer, 'nowhere', look, language);
  });

  test(`a developer gets no red error and no wrong "none yet", and is told how to keep versions (${language})`, async () => {
    const folder = `shop/plain-${language}/`;
    for (const value of ['one', 'two']) await developer.put(`/v1/kv/${folder}motd`, value);
    const look = async (page, w) => {
      for (const [place, text] of [
        ['overview', w('The state of the servers needs a token', '查看服务器状态需要')],
        ['services', w('There is nothing here that your token may see.', '此处没有你的令牌有权查看的内容。')],
        ['nodes', 'node:read'],
        ['etcd', 'etcd_key_prefix'],
        ['tokens', 'acl:read'],
        [`keys/${folder}`, w('This folder keeps no versions', '此文件夹不保留版本')],
        [`key/${folder}motd?history=yes`, /20\d\d.* 3 B .*20\d\d.* 3 B/],
      ]) {
        await page.visit(place);
        await page.sees(text);
        assert.deepEqual(await red(page), [], place);
        await picture(page, `developer-${place}`);
      }
      await page.click(w('Keep versions', '保留版本'));
      await page.sees('operator:write', `kv rule set -versions=50 -datacenter=dc1 ${folder}`);
      await picture(page, `offer-${language}`);
    };
    await at(developer, 'keys', look, language);
  });
}

test('without a token the page begins with the sign-in, and a wrong token stays there', async () => {
  const page = await browser.open(`${operator.url}/ui/`);
  try {
    await page.sees('ACL token secret');
    assert.deepEqual(await red(page), []);
    await picture(page, 'sign-in');
    await enter(page, 'input[type=password]', '10000000-0000-4000-8000-00000000dead');
    await page.press('Enter');
    await page.sees('ACL token secret', 'ACL not found');
    await page.click('Continue without a token');
    await page.sees('The state of the servers needs a token');
    await page.click('Sign in');
    await page.signIn(operator.token);
    await page.sees('One server, n1.');
  } finally {
    await page.close();
  }
});

test('a token for a part of a folder gets the mask and the review of the rule above it', async () => {
  await push('shop/wide/', { 'db/password': 'hunter1', other: 'x' });
  await rule('shop/wide/', { Secret: true, Review: true });
  await operator.put('/v1/acl/policy', { Name: 'db', Rules: 'key_prefix "shop/wide/db/" { policy = "write" }' });
  const { SecretID } = await operator.put('/v1/acl/token', { Policies: [{ Name: 'db' }] });
  await at({ url: operator.url, token: SecretID }, 'key/shop/wide/db/password', async (page) => {
    await page.sees('This value is secret.');
    await page.click('Show the value');
    await enter(page, 'textarea', 'hunter2');
    await page.click('Save');
    await enter(page, '[name=draft]', 'rotate');
    await page.press('Enter');
    await page.sees('another token must publish it', 'shop/wide/db/password changed');
    assert.deepEqual(await red(page), []);
  });
});

test('quick: differences decode a table in the encoding of its rule, and show the bytes of any other', async () => {
  const folder = 'shop/encoded/';
  await rule(folder, { Files: [{ Pattern: 'tw/*.csv', Encoding: 'big5' }] });
  const tables = (price) => ({ 'cn.csv': `\xb3\xa4\xbd\xa3,${price}`, 'tw/a.csv': `\xaa\xf8\xbc\x43,${price}`, 'de.csv': `Größe,${price}`, image: `\0\0${price}` });
  await push(folder, tables(100));
  await push(folder, tables(120), { Draft: 'prices' });
  await at(reviewer, `keys/${folder}?show=drafts&draft=prices`, async (page) => {
    await page.sees('\ufffdb3\ufffda4\ufffdbd\ufffda3,100', '\ufffdb3\ufffda4\ufffdbd\ufffda3,120', '長劍,100', '長劍,120', 'Gr\ufffdf6\ufffddfe,120');
    assert.equal(await page.run('document.querySelectorAll("tr.differs").length'), 4);
  });
});

test('an operator takes the offer of a rule, and removes it', async () => {
  const folder = 'shop/offer/';
  await push(folder, { 'a.json': '{}' });
  const own = async () => (await operator.get('/v1/folder/rules')).find(({ Prefix }) => Prefix === folder);
  await at(operator, `keys/${folder}`, async (page) => {
    await page.click('Keep versions');
    await page.click('Secret: mask the values until a user reveals them');
    await enter(page, 'textarea', '{"type": "object"}');
    await page.run(`Object.assign(document.querySelector('[name=Format]'), { value: 'auto' }).dispatchEvent(new Event('change'))`);
    await page.click('Set the rule');
    await page.sees('Remove the rule');
    await picture(page, 'rule');
    assert.deepEqual(await own(), { Prefix: folder, Versions: 50, Format: 'auto', Schema: '{"type": "object"}', Secret: true, Review: false });
    await enter(page, '[name=Versions]', '2');
    await page.press('Enter');
    await page.sees('Keep fewer versions?');
    await page.click('Cancel');
    await page.click('Remove the rule');
    await page.sees('Remove this rule?');
    await page.click('Remove the rule');
    await page.sees('This folder has no rule.');
    assert.equal(await own(), undefined);
  });
});

test('a folder is searched by value, exported, and imported into another with its bytes and flags', async () => {
  const binary = String.fromCharCode(0, 255, 13, 10);
  await push('shop/test/', { 'db.yaml': `port: 5432\nhost: db.(old) ${EVIL}\n`, binary, empty: '' });
  await developer.put(`/v1/kv/shop/test/flagged?flags=${FLAGS}`, 'x');
  await rule('shop/live/');
  await push('shop/live/', { 'db.yaml': 'port: 1\n', obsolete: 'x' });
  const choose = async (page, path) => {
    await page.sees('Choose a file');
    const { result } = await page.call('Runtime.evaluate', { expression: 'document.querySelector("input[type=file]")' });
    await page.call('DOM.setFileInputFiles', { files: [path], objectId: result.objectId });
  };
  await at(developer, 'keys/shop/test/', async (page) => {
    await page.click('Export');
    const file = join(home, 'shop-test.json');
    await until('the export', () => existsSync(file));
    assert.match(readFileSync(file, 'utf8'), new RegExp(`"key": "shop/test/flagged",\\s+"flags": ${FLAGS},\\s+"value": "eA=="`));

    await enter(page, '[data-search]', 'db.(old)');
    await page.sees('Nothing found.');
    await page.click('Also in values');
    await page.sees(`db.yaml host: db.(old) ${EVIL}`);
    await picture(page, 'found');

    await page.visit('keys/shop/live/');
    await page.click('Import');
    for (const [text, refusal] of [
      ['{"a": 1}', 'This file is not an export'],
      ['[{"key": "a", "value": "eA=="}, {"key": "b", "value": "?"}]', 'Entry 2 of the file'],
      ['[{"key": "a"}, {"Key": "a"}]', 'The file has a twice'],
    ]) {
      writeFileSync(join(home, 'wrong.json'), text);
      await choose(page, join(home, 'wrong.json'));
      await page.sees(refusal);
    }
    await choose(page, file);
    await page.sees('shop/test/binary → shop/live/binary');
    await picture(page, 'import');
    await page.click('Show the differences');
    await page.sees('3 created, 1 changed, 0 deleted');
    await page.click('Cancel');
    await page.click('Delete the keys of this folder that are not in the file');
    await page.click('Show the differences');
    await page.sees('3 created, 1 changed, 1 deleted');
    await picture(page, 'import-differences');
    await page.click('Import');
    await page.sees('Saved.');
    assert.deepEqual(await values('shop/live/'), await values('shop/test/'));
    assert.equal((await log('shop/live/'))[0].Keys.length, 5, 'an import is one revision');

    await page.visit('key/shop/live/flagged');
    await enter(page, 'textarea', 'y');
    await page.click('Save');
    await page.sees('Save this change?');
    await page.click('Save');
    await until('the value', async () => (await values('shop/live/')).flagged === 'y');
    await page.sees(`flags ${FLAGS}`);
  });
});

test('a draft that is older than its folder is published as merged, and one is discarded', async () => {
  const folder = 'shop/old/';
  const Base = await push(folder, { a: 'm=1\n#\nn=x', b: '1' });
  await push(folder, { a: 'm=2\n#\nn=x' }, { Base, Draft: 'mine' });
  await push(folder, { a: '3' }, { Base, Draft: 'bad' });
  await at(developer, `keys/${folder}?show=drafts&draft=bad`, async (page) => {
    await page.click('Discard the draft');
    await page.sees('Discard bad?');
    await page.click('Discard the draft');
    await page.sees('bad is discarded.');
    await page.click('mine');
    await page.sees('1 m=1 1 m=2');
    await push(folder, { a: 'm=1\n#\nn=y', b: '2' });
    await page.sees('merged with a later change', '1 m=1 1 m=2 2 # 2 # 3 n=y 3 n=y');
    await page.click('Publish');
    await page.sees('Publish mine?');
    await page.click('Publish');
    await page.sees('mine is published');
    assert.deepEqual(await values(folder), { a: 'm=2\n#\nn=y', b: '2' });
    assert.deepEqual(await operator.get(`/v1/folder/drafts/${folder}`), []);
  });
});

test('quick: a second edit replaces the first on request, and a conflict with a colleague is shown and resolved', async () => {
  const folder = 'shop/merge/';
  const file = (pool, host, port) => `pool: ${pool}\nhost: ${host}\n\nport: ${port}\n`;
  await push(folder, { 'db.yaml': file(5, 'a', 1) });
  await at(developer, 'keys', async (page) => {
    for (const text of [file(6, 'a', 1), file(6, 'b', 1)]) {
      await page.visit(`key/${folder}db.yaml`);
      await enter(page, 'textarea', text);
      await page.click('Save');
      await page.click('Store the change as a draft to publish later');
      await enter(page, '[name=draft]', 'tune');
      if (text.includes('host: b')) {
        await page.sees('Your change will be added to that draft.');
        await page.click('Store the draft');
        await page.sees('edit the key in the draft, or overwrite it there');
        await page.click("Overwrite the draft's changes to these keys");
      }
      await page.click('Store the draft');
      await page.sees('Edit in the draft', 'pool: 6');
    }
    await page.sees('host: b');
    await push(folder, { 'db.yaml': file(9, 'a', 2) });
    await page.sees('One key conflicts with a later change', 'the same lines');
    assert.equal(await page.run('document.querySelector(".pair-detail .first").disabled'), true);
    await picture(page, 'conflict');
    await page.click('Resolve the conflicts');
    await page.sees(/<<<<<<< published.*pool: 9.*=======.*pool: 6.*>>>>>>> draft.*port: 2/);
    assert.equal(await page.run('document.querySelector("dialog .first").disabled'), true);
    await picture(page, 'resolve');
    await enter(page, 'textarea', file(10, 'b', 2));
    await page.click('Store the draft');
    await page.sees('Edit in the draft', 'pool: 10');
    await page.click('Publish');
    await page.sees('Publish tune?');
    await page.click('Publish');
    await page.sees('tune is published');
    assert.deepEqual(await values(folder), { 'db.yaml': file(10, 'b', 2) });
  });
});

test('two folders are compared, and the chosen files become a draft', async () => {
  await rule('shop/staging/password', { Secret: true });
  await push('shop/staging/', { routes: 'new', db: 'test-db', equal: 'x', password: 'hunter1' });
  await push('shop/prod/', { routes: 'old', db: 'live-db', equal: 'x', unused: 'x' });
  await at(developer, 'keys/shop/staging/', async (page) => {
    await page.click('Compare');
    await enter(page, '[name=target]', 'shop/prod');
    await page.press('Enter');
    await page.sees('1 created, 2 changed, 1 deleted', '1 live-db 1 test-db', 'Secret here, but not in shop/prod/');
    await page.seesNo('hunter1');
    await page.click('Promote routes');
    await page.click('Promote unused');
    await picture(page, 'compare');
    await page.click('Promote 2 files');
    await page.click('Store the draft');
    await page.sees('Edit in the draft');
    assert.equal((await values('shop/prod/')).routes, 'old');
    await page.click('Publish');
    await page.sees('2 keys change in one revision');
    await page.click('Publish');
    await page.sees('is published');
    assert.deepEqual(await values('shop/prod/'), { routes: 'new', db: 'live-db', equal: 'x' });
  });
});

test('the form of a rule names what escapes it, until it is inherited, and the log shows that change', async () => {
  const folder = 'shop/heirs/';
  await push(folder, { 'db/password': 'hunter1' });
  await rule(folder, { Secret: true, Review: true, Format: 'auto' });
  await rule(`${folder}db/`);
  await operator.put('/v1/acl/role', { Name: 'release' });
  await at(operator, `keys/${folder}?show=rule`, async (page) => {
    await page.sees(`${folder}db/ is exempt from these settings of the rule of ${folder}, because that rule is not inherited: format.`);
    await enter(page, '[name=Publisher]', 'release');
    await page.click('Add settings for some files');
    await enter(page, '[name=FilePattern]', '*.conf');
    await enter(page, '[name=FileFormat]', 'json');
    await picture(page, 'escapes');
    await page.click('Inherit: its versions, formats and schemas also apply in subfolders with rules of their own');
    await page.seesNo('is exempt');
    await page.click('Set the rule');
    await page.sees('Saved.');
    await page.click('Log');
    await page.sees(/secret review → versions=10 format=auto files=\w+ secret review publisher=release inherit/);
    await page.visit(`keys/${folder}db/?show=rule`);
    await page.sees(`also inherits the rule of ${folder}`);
    await page.visit(`key/${folder}db/password`);
    await page.sees('This value is secret.');
  });
});

test('under a rule, creating, deleting and restoring a key ask for a message', async () => {
  const folder = 'shop/single/';
  await rule(folder);
  const answer = async (page, message) => {
    await enter(page, '[name=message]', message);
    await page.press('Enter');
    await until(message, async () => (await log(folder))[0]?.Message === message);
  };
  await at(developer, `keys/${folder}?new=yes&wished=${folder}k`, async (page) => {
    await enter(page, 'textarea', 'kept');
    await page.click('Create');
    await answer(page, 'created');
    await page.click('Delete');
    await answer(page, 'deleted');
    await page.sees('No keys yet.');
    await page.visit(`key/${folder}k?history=yes`);
    await page.click('Restore this version');
    await answer(page, 'restored');
    assert.deepEqual(await values(folder), { k: 'kept' });
  });
});

test('the sides of a folder fit a phone, and wait on two connections at most', async () => {
  const folder = 'shop/phone/';
  await rule(folder);
  const revision = await push(folder, { ['long-'.repeat(20)]: 'x' }, { Message: 'why'.repeat(40) });
  await push(folder, { b: 'y' }, { Base: revision, Draft: 'next', Canary: 'Host == "web-1"' });
  await report(folder, { Host: 'host-'.repeat(12), Revision: revision, Error: 'failed'.repeat(30) });
  await at(operator, 'nowhere', async (page) => {
    for (const [search, text] of [
      ['show=history', 'whywhy'],
      [`show=history&revision=${revision}`, 'created'],
      ['show=drafts&draft=next', 'created'],
      ['show=compare&to=shop/other/', 'Choose all'],
      ['show=rollout', 'failedfailed'],
      ['show=rule', 'Set the rule'],
      ['import=yes', 'Choose a file'],
      ['contains=x&values=yes', 'long-'],
    ]) {
      await page.sees('There is no such page');
      await page.visit(`keys/${folder}?${search}`);
      await page.sees(text);
      await page.fitsAPhone(search);
      await picture(page, `phone-${search}`);
      const waits = [...page.open.values()].filter((url) => url.includes('index='));
      assert.ok(waits.length <= 2, `${search}: ${waits}`);
      await page.visit('nowhere');
    }
  });
});

test('an instance of this agent, and one of a node without an agent, go into maintenance and back', async () => {
  await operator.put('/v1/agent/service/register', { Name: 'cart', ID: 'cart/1?' });
  await operator.put('/v1/catalog/register', { Node: 'outside', Address: '127.0.0.1', Service: { Service: 'mail', ID: 'cart/1?' } });
  await at(operator, 'overview', async (page) => {
    await page.sees('agent n1');
    for (const service of ['cart', 'mail']) {
      const passing = async () => (await operator.get(`/v1/health/service/${service}?passing`)).length;
      await page.visit(`services/${service}`);
      await page.sees(`/v1/health/service/${service}`, '1 passing');
      await page.run('document.querySelector(".instance").click()');
      await page.click('Start maintenance');
      await enter(page, '[name=reason]', `new disk ${EVIL}`);
      await page.press('Enter');
      await page.sees('1 in maintenance', `new disk ${EVIL}`);
      await picture(page, 'maintenance');
      assert.equal(await passing(), 0);
      await page.click('End maintenance');
      await page.sees('Service discovery returns this instance again');
      await page.click('End maintenance');
      await page.sees('1 passing');
      assert.equal(await passing(), 1);
    }
  });
});

test('a rollout shows a host that has dropped out, and a failed draft is published only after a warning', async () => {
  const folder = 'shop/dropout/';
  await rule(folder);
  const first = await push(folder, { 'db/pool': '1' });
  await report(`${folder}db/`, { Host: 'db-1', Revision: first });
  const Revision = await push(folder, { 'db/pool': '2' }, { Draft: 'pool', Canary: 'Host == "web-1"' });
  await report(folder, { Host: 'web-1', Revision, Draft: 'pool', Error: 'too large' });
  await at(developer, `keys/${folder}?show=drafts&draft=pool`, async (page) => {
    await page.sees('too large', 'db/pool');
    await page.click('Publish');
    await page.sees('The draft has failed on one canary');
    await page.click('Publish');
    await page.sees('0 of 2 hosts have revision');
    await fetch(`${developer.url}/v1/folder/report/${folder}db/?host=db-1`, { method: 'DELETE', headers: { 'X-Consul-Token': developer.token } });
    await page.sees('0 of 2 hosts have revision', '1 dropped out');
  });
});
