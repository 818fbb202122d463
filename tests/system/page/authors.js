// Authors and reviewers lose nothing: no part of a change, no message, no typed text and no line of a difference.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { until } from './browser.js';
import { at, enter, holds, person, scene } from './scene.js';

const put = (path, body) => scene.agent.put(path, body);
const get = (path) => scene.agent.get(path);
const storeDraft = (folder, key, text) => put(`/v1/folder/content/${folder}`, { Draft: 'd', Set: [{ Key: folder + key, Value: btoa(text) }] });

/** Lets the next write reach the server, and loses its response. */
const loseResponse = (page) =>
  page.run(`{
    const send = fetch;
    window.fetch = async (path, request) => {
      const response = await send(path, request);
      if (request.method !== 'PUT') return response;
      window.fetch = send;
      throw new TypeError('Failed to fetch');
    };
  }`);

async function upload(page, name, rows) {
  await until('the field for a file', () => page.run('Boolean(document.querySelector("[type=file]"))'));
  await page.run(`{
    const files = new DataTransfer();
    files.items.add(new File([${JSON.stringify(JSON.stringify(rows))}], ${JSON.stringify(name)}));
    Object.assign(document.querySelector('[type=file]'), { files: files.files }).dispatchEvent(new Event('change'));
  }`);
}

test('quick: a release across subfolders is one draft, with every author and message', async () => {
  for (const key of ['prod/db', 'prod/port', 'prod/passwords/db']) await put(`/v1/kv/${key}`, 'old');
  await put('/v1/folder/rule/prod/', { Versions: 5, Review: true });
  await put('/v1/folder/rule/prod/passwords/', { Versions: 5, Review: true, Secret: true });
  const rules = 'key_prefix "prod/" { policy = "write" }';
  const [first, second] = [await person('first-author', rules), await person('second-author', rules)];
  for (const [author, key, message] of [[first, 'prod/passwords/db', 'new password'], [first, 'prod/db', 'new database'], [second, 'prod/port', 'new port']]) {
    const store = async (page) => {
      if (key.includes('passwords')) await page.click('Show the value');
      await enter(page, 'textarea', 'new');
      await page.click('Save');
      await enter(page, '[name=message]', message);
      await enter(page, '[name=draft]', 'release');
      assert.match(await page.run('document.querySelector("[name=canary]").placeholder'), /^Meta\.QuorateCanary == yes and /);
      if (!key.includes('passwords')) await page.sees('A draft with this name exists');
      await page.click('Store the draft');
      await page.sees('Draft release is stored.');
    };
    await at(`key/${key}`, store, author.SecretID);
  }
  assert.deepEqual((await get('/v1/folder/drafts/prod/')).map(({ Prefix, Keys }) => [Prefix, Keys]), [['prod/', 3]]);
  await at('keys/prod/?show=drafts&draft=release', async (page) => {
    await page.click('Publish');
    await page.sees('3 keys change in one revision');
    await page.click('Publish');
    await page.sees('is published', /new password; new database \(by first-author\); new port/, 'second-author');
  });
});

test('quick: a difference shows every change of a long file', async () => {
  const lines = Array.from({ length: 2500 }, (_, at) => `line ${at}`);
  await put('/v1/kv/long/file', lines.join('\n'));
  await storeDraft('long/', 'file', lines.with(0, 'first').with(-1, 'last').join('\n'));
  const differing = (page) => page.run('[...document.querySelectorAll("tr.differs td.come:not(.line)")].map((cell) => cell.textContent.trim())');
  const { SecretID } = await person('reviewer', 'key_prefix "long/" { policy = "write" }');
  const look = async (page) => {
    await page.sees('unchanged lines');
    assert.deepEqual(await differing(page), ['first', 'last']);
    await storeDraft('long/', 'file', lines.map((line) => `${line}!`).join('\n'));
    await page.click('Show more: 500 of the next 500 lines differ');
    await page.sees('line 2499!');
  };
  await at('keys/long/?show=drafts&draft=d', look, SecretID);
});

test('quick: what is typed for a draft outlasts Escape, another author, and the draft', async () => {
  await storeDraft('edited/', 'k', 'theirs 1');
  await at('keys/edited/?show=drafts&draft=d', async (page) => {
    await page.click('Edit in the draft');
    await enter(page, 'dialog textarea', 'mine');
    await page.press('Escape');
    await page.click('Edit in the draft');
    await holds(page, 'dialog textarea', 'mine');
    await storeDraft('edited/', 'k', 'theirs 2');
    await page.sees(/Somebody else has changed this while.*theirs 2/);
    await holds(page, 'dialog textarea', 'mine');
    assert.equal(await page.run('document.querySelector("dialog [type=submit]").disabled'), true);
    await page.click('Overwrite with my version');
    await page.click('Store the draft');
    await page.sees('Draft d is stored.');
    assert.equal(atob((await get('/v1/folder/content/edited/?draft=d')).Keys[0].Value), 'mine');

    await page.sees(/Draft 1 mine|1 mine/);
    await page.click('Edit in the draft');
    await enter(page, 'dialog textarea', 'later');
    await scene.agent.request('DELETE', '/v1/folder/draft/edited/?name=d');
    await page.sees('There is no such draft.');
    await holds(page, 'textarea', 'later');
  });
});

test('the message of a save outlasts Escape', async () => {
  await put('/v1/folder/rule/said/', { Versions: 5 });
  await put('/v1/kv/said/k', 'old');
  await at('key/said/k', async (page) => {
    await enter(page, 'textarea', 'new');
    await page.click('Save');
    await enter(page, '[name=message]', 'a long reason');
    await page.press('Escape');
    await page.click('Save');
    await holds(page, '[name=message]', 'a long reason');
  });
});

test('quick: a write that overtakes the save of any form is not overwritten', async () => {
  const { ID } = await put('/v1/acl/policy', { Name: 'raced' });
  const intention = '/v1/connect/intentions/exact?source=a&destination=b';
  await put(intention, { Action: 'deny' });
  await put('/v1/folder/rule/raced/', { Versions: 5 });
  for (const [place, field, button, path, theirs, read] of [
    [`policies/${ID}`, '.pair-detail form input', 'Save', `/v1/acl/policy/${ID}`, { Name: 'raced', Description: 'theirs' }],
    ['intentions?source=a&destination=b', '[name=Description]', 'Save', intention, { Action: 'deny', Description: 'theirs' }],
    ['keys/raced/?show=rule', '[name=Versions]', 'Set the rule', '/v1/folder/rule/raced/', { Versions: 5, Review: true }, '/v1/folder/rules?prefix=raced/'],
  ]) {
    await at(place, async (page) => {
      await enter(page, field, '9');
      await page.delayWrite(() => page.click(button), () => put(path, theirs));
      await page.sees('Nothing was written', 'Somebody else has changed this while');
      await holds(page, field, '9');
      assert.partialDeepStrictEqual([await get(read ?? path)].flat()[0], theirs);
    });
  }
});

test('a draft is not discarded with a change that overtakes the question', async () => {
  await storeDraft('kept/', 'k', '1');
  await at('keys/kept/?show=drafts&draft=d', async (page) => {
    await page.click('Discard the draft');
    await page.sees('Discard d?');
    await page.delayWrite(() => page.click('Discard the draft'), () => storeDraft('kept/', 'k', '2'));
    await page.sees('Nothing was written');
    assert.equal((await get('/v1/folder/drafts/kept/')).length, 1);
  });
});

test('quick: a write whose response is lost is unknown, and its repetition is not called a failure', async () => {
  await put('/v1/kv/lost', 'old');
  await at('key/lost', async (page) => {
    await enter(page, 'textarea', 'new');
    await page.click('Save');
    await page.sees('Save this change?');
    await loseResponse(page);
    await page.click('Save');
    await page.sees('It is unknown whether this was applied.');
    await page.click('Save');
    await page.sees('Saved.');
  });
  await at('roles?new=yes', async (page) => {
    await enter(page, '.pair-detail form input', 'lost');
    await loseResponse(page);
    await page.click('Create');
    await page.sees('It is unknown whether this was applied.');
    await page.click('Create');
    await page.sees('Your earlier attempt may have been applied');
  });
});

test('"Keep versions" keeps those that the history shows', async () => {
  for (const value of ['1', '22', '333']) await put('/v1/kv/late/k', value);
  await put('/v1/folder/rule/late/', { Versions: 5 });
  await at('key/late/k?history=yes', (page) => page.sees(/3 B .* 2 B .* 1 B/));
});

test('an import keeps the layout of the exported folder, or asks for it', async () => {
  const rows = [{ key: 'from/sub/k', value: btoa('1') }];
  await at('keys/to/?import=yes', async (page) => {
    await upload(page, 'from (1).json', rows);
    await page.sees('from/sub/k → to/sub/k');
    await upload(page, 'renamed.json', rows);
    await page.sees('Which folder was exported?');
    await page.click('from/sub/');
    await page.sees('from/sub/k → to/k');
  });
});

test('an export of a folder with hidden keys fails', async () => {
  for (const key of ['half/seen', 'half/hidden']) await put(`/v1/kv/${key}`, '1');
  const { SecretID } = await person('half', 'key_prefix "half/" { policy = "read" } key "half/hidden" { policy = "deny" }');
  const look = async (page) => {
    await page.click('Export');
    await page.sees('may be hidden from your token, so nothing was done');
  };
  await at('keys/half/', look, SecretID);
});

test('a rollback does not bring back a key that has expired', async () => {
  await put('/v1/folder/rule/brief/', { Versions: 5 });
  await put('/v1/kv/brief/stays', '1');
  await put('/v1/kv/brief/banner?expire=1s', '1');
  const [{ Revision }] = await get('/v1/folder/log/brief/');
  await until('the expiry', async () => (await get('/v1/folder/content/brief/')).Keys.length === 1);
  await put('/v1/kv/brief/stays', '2');
  await at(`keys/brief/?show=history&revision=${Revision}`, async (page) => {
    await page.click('Roll back to this');
    await page.sees('Skipped, because they have expired: brief/banner');
    await page.click('Roll back');
    await page.sees('Saved.');
    assert.deepEqual(await get('/v1/kv/brief/?keys'), ['brief/stays']);
  });
});

test('a reviewed folder is deleted by a draft, and names a key that exists', async () => {
  await put('/v1/kv/reviewed/k', '1');
  await put('/v1/folder/rule/reviewed/', { Versions: 5, Review: true });
  await at('keys/reviewed/', async (page) => {
    await page.click('Delete all');
    await page.click('Store the draft');
    await page.sees('Draft delete is stored.', 'reviewed/k deleted');
    await page.visit('keys/reviewed/?new=yes&wished=reviewed/k');
    await page.click('Create');
    await enter(page, '[name=draft]', 'other');
    await page.click('Store the draft');
    await page.sees('There is a key with this name already.');
  });
});

test('the conflict of a masked value is shown, without the value', async () => {
  await put('/v1/folder/rule/masked/', { Secret: true });
  await put('/v1/kv/masked/k', 'old');
  await at('key/masked/k', async (page) => {
    await page.click('Show the value');
    await enter(page, 'textarea', 'mine');
    await page.visit('nodes');
    await put('/v1/kv/masked/k', 'theirs');
    await page.visit('key/masked/k');
    await page.sees('Somebody else has changed this while', 'This value is secret.');
    assert.doesNotMatch(await page.text(), /theirs/);
  });
});

test('"New folder" opens a folder', () =>
  at('keys/outer/', async (page) => {
    await page.click('New folder');
    await enter(page, '[name=folder]', 'inner');
    await page.press('Enter');
    await page.sees('outer / inner');
  }));

test('an overwrite keeps the fields that only the other person has changed', async () => {
  const { ID } = await put('/v1/acl/policy', { Name: 'narrowed' });
  await at(`policies/${ID}`, async (page) => {
    await enter(page, 'textarea', 'operator = "read"');
    await put(`/v1/acl/policy/${ID}`, { Name: 'narrowed', Datacenters: ['staging'] });
    await page.click('Overwrite with my version');
    await page.sees('Saved.');
    assert.partialDeepStrictEqual(await get(`/v1/acl/policy/${ID}`), { Rules: 'operator = "read"', Datacenters: ['staging'] });
    await enter(page, 'textarea', 'unsaved');
    await scene.agent.request('DELETE', `/v1/acl/policy/${ID}`);
    await page.sees('It may have been deleted.');
    await holds(page, 'textarea', 'unsaved');
  });
});

test('the question about fewer versions does not undo a later change, and a removed rule can be set again', async () => {
  await put('/v1/folder/rule/fewer/', { Versions: 9 });
  await at('keys/fewer/?show=rule', async (page) => {
    await enter(page, '[name=Versions]', '3');
    await page.click('Set the rule');
    await page.sees('Keep fewer versions?');
    await put('/v1/folder/rule/fewer/', { Versions: 9, Secret: true });
    await page.sees('Somebody else has changed this while');
    await page.click('Set the rule');
    await page.sees('nothing was written');
    await page.click('Cancel');
    await page.click('Discard my version');
    for (let round = 0; round < 2; round += 1) {
      await page.click('Remove the rule');
      await page.click('Remove the rule');
      await page.sees('This folder has no rule.');
      await enter(page, '[name=Versions]', '7');
      await page.click('Set the rule');
      await page.seesNo('This folder has no rule.');
    }
  });
});

test('teams under one rule keep their own reviewed drafts', async () => {
  await put('/v1/folder/rule/teams/', { Versions: 5 });
  await put('/v1/folder/rule/teams/a/', { Versions: 5, Review: true });
  await at('keys/teams/a/?new=yes&wished=teams/a/k', async (page) => {
    await page.click('Create');
    await enter(page, '[name=draft]', 'release');
    await page.click('Store the draft');
    await page.sees('Draft release is stored.', 'You wrote this draft');
    assert.equal((await get('/v1/folder/drafts/teams/'))[0].Prefix, 'teams/a/');
  });
});

test('what is typed during a slow save stays', async () => {
  await put('/v1/kv/slow', 'old');
  await at('key/slow', async (page) => {
    await enter(page, 'textarea', 'first');
    await page.click('Save');
    await page.sees('Save this change?');
    await page.delayWrite(() => page.click('Save'), async () => (await page.click('Cancel'), enter(page, 'textarea', 'second')));
    await page.sees('Saved.', '5 B');
    await holds(page, 'textarea', 'second');
    await page.click('Sign out');
    await page.sees('not saved will be lost');
  });
});

test('a comparison follows changes, and offers no deletion of a key that is only hidden', async () => {
  for (const key of ['st/x', 'st/pw/db', 'pr/pw/db']) await put(`/v1/kv/${key}`, 'one');
  const { SecretID } = await person('promoter', 'key_prefix "" { policy = "write" } key_prefix "st/pw/" { policy = "deny" }');
  const look = async (page) => {
    await page.sees('pr/x created');
    await put('/v1/kv/st/x', 'two');
    await page.sees('1 two');
    assert.doesNotMatch(await page.text(), /deleted/);
  };
  await at('keys/st/?show=compare&to=pr/', look, SecretID);
});

test('"Delete all" is refused after a change that its question has not seen', async () => {
  await put('/v1/kv/all/k', '1');
  await at('keys/all/', async (page) => {
    await page.click('Delete all');
    await page.sees('One key begins');
    await enter(page, 'dialog input', 'all/');
    await put('/v1/kv/all/k', '2');
    await page.press('Enter');
    await page.sees('The folder has changed meanwhile');
  });
});
