// The page changes only what its user has seen and meant. It loses no data, no rights and no typed text.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Agent, session } from './agent.js';
import { Browser, until } from './browser.js';
import { after, before } from './hooks.js';

const TOKEN = '10000000-0000-4000-8000-000000000001';
const AS_DRAFT = 'Store the change as a draft to publish later';

let browser;
/** Without access control. */
let agent;
let closed;

before(async () => {
  [browser, agent] = await Promise.all([Browser.start(), Agent.dev()]);
  closed = await Agent.closed(TOKEN);
});
after(() => Promise.all([browser?.close(), agent?.stop(), closed?.stop()]));

/** Opens a view, signs in if the agent asks for it, and runs `what` there. */
async function at(server, place, what) {
  const page = await browser.open(`${server.url}/ui/#/${place}`);
  try {
    if (server.token) await page.signIn(server.token);
    await what(page);
    assert.deepEqual(page.complaints, []);
  } finally {
    await page.close();
  }
}

async function enter(page, field, text) {
  await page.focus(field);
  await page.type(text);
}

const holds = (page, field, text) =>
  until(`${text} in ${field}`, async () => (await page.run(`document.querySelector('${field}')?.value`)) === text);
const agree = (page) =>
  until('a question', () => page.run('{ const yes = document.querySelector("dialog[open] [type=submit]:enabled"); yes?.click(); Boolean(yes) }'));

/** Whether the browser would ask before it closes the page. */
const unsaved = (page) => page.run('!dispatchEvent(new Event("beforeunload", { cancelable: true }))');

test('templated policies are shown, and a save keeps them', async () => {
  const TemplatedPolicies = [{ TemplateName: 'builtin/service', TemplateVariables: { Name: 'web' } }];
  const role = await closed.put('/v1/acl/role', { Name: 'resolvers', TemplatedPolicies: [{ TemplateName: 'builtin/dns' }] });
  const token = await closed.put('/v1/acl/token', { TemplatedPolicies, Roles: [{ ID: role.ID }], ExpirationTTL: '1h' });
  await at(closed, 'tokens', async (page) => {
    for (const [place, path, one] of [
      [`roles/${role.ID}`, `/v1/acl/role/${role.ID}`, role],
      [`tokens/${token.AccessorID}`, `/v1/acl/token/${token.AccessorID}`, token],
    ]) {
      await page.visit(place);
      await page.sees(one.AccessorID ?? one.ID);
      await enter(page, '.pair-detail form input', 'renamed');
      await page.click('Save');
      await until('the save', async () => (await closed.get(path)).ModifyIndex > one.ModifyIndex);
      const now = await closed.get(path);
      for (const field of ['TemplatedPolicies', 'SecretID', 'ExpirationTime']) assert.deepEqual(now[field], one[field]);
    }
    await page.sees('the templated policy builtin/service (web) allows', 'the templated policy builtin/dns allows');
    await page.seesNo('Discard');
    await page.click('Remove builtin/service (web)');
    await page.click('Save');
    await page.seesNo('builtin/service');
  });
});

test('a token is not offered to delete itself', async () => {
  const { AccessorID } = await closed.get('/v1/acl/token/self');
  await at(closed, `tokens/${AccessorID}`, async (page) => {
    await page.sees('Permissions', 'Save');
    assert.doesNotMatch(await page.text(), /Delete/);
  });
});

test('"Back" does not undo signing out', async () => {
  await closed.put('/v1/kv/private', 'for the operator');
  await at(closed, 'key/private', async (page) => {
    await holds(page, 'textarea', 'for the operator');
    await page.run('location.assign("?dc=dc1#/roles")');
    await page.sees('New role');
    await page.click('Sign out');
    await page.sees('ACL token secret');
    await page.run('history.back()');
    await until('the earlier page', () => page.run('location.hash === "#/key/private"').catch(() => false));
    await page.sees('ACL token secret');
  });
});

test('a token with a character that no header can carry is refused', () =>
  at({ url: closed.url }, 'keys', async (page) => {
    await enter(page, 'input[type=password]', `${TOKEN}\u200b`);
    await page.press('Enter');
    await page.sees('ACL token secret', 'ACL not found');
    await page.signIn(TOKEN);
  }));

test('the sign-in appears although the first question about the token has failed', () =>
  at({ url: closed.url }, 'keys', async (page) => {
    await page.sees('ACL token secret');
    await page.call('Network.setBlockedURLs', { urls: ['*/v1/acl/token/self*'] });
    await page.call('Page.reload');
    await page.sees('New key');
    await page.call('Network.setBlockedURLs', { urls: [] });
    await page.signIn(TOKEN);
  }));

test('the question about a session goes when its lock changes hands', async () => {
  const [first, second] = [await session(agent, 'first', { TTL: '1h' }), await session(agent, 'second', { TTL: '1h' })];
  await agent.put(`/v1/kv/leader?acquire=${first}`);
  await at(agent, 'locks/leader', async (page) => {
    await page.click('End session');
    await page.sees('End session first on n1?');
    const verbs = [['unlock', first], ['lock', second]];
    await agent.put('/v1/txn', verbs.map(([Verb, Session]) => ({ KV: { Verb, Key: 'leader', Session } })));
    await page.sees(second);
    assert.doesNotMatch(await page.text(), /End session \w+ on n1\?/);
  });
});

test('the question about an intention goes when it changes', async () => {
  const set = (Action) => agent.put('/v1/connect/intentions/exact?source=a&destination=b', { Action });
  await set('allow');
  await at(agent, 'intentions?source=a&destination=b', async (page) => {
    await page.click('Delete');
    await page.sees('Delete a → b?');
    await set('deny');
    await page.seesNo('Delete a → b?');
  });
});

test('a value that is newer than the question is not deleted', async () => {
  await agent.put('/v1/kv/doomed', 'seen');
  await at(agent, 'key/doomed', async (page) => {
    await page.click('Delete');
    await page.sees('Delete doomed?');
    await agent.put('/v1/kv/doomed', 'newer');
    await holds(page, 'textarea', 'newer');
    await agree(page);
    await page.sees('The key has changed meanwhile, so nothing was written.');
    assert.equal(await agent.value('doomed'), 'newer');
  });
});

test('a prefix that is a dot does not stand for all keys', async () => {
  for (const key of ['.env', 'bystander']) await agent.put(`/v1/kv/${key}`, 'kept');
  await at(agent, 'keys/.', async (page) => {
    await page.click('Delete all');
    await enter(page, 'dialog input', '.');
    await agree(page);
    await page.sees(/cannot request the name|is deleted/);
    assert.equal(await agent.value('bystander'), 'kept');
  });
});

test('a name with an extra slash is a key of its own', async () => {
  await agent.put('/v1/kv/a/b', 'clean');
  for (const name of ['a//b', '/a/b']) {
    await at(agent, `key/${name}`, async (page) => {
      await page.sees('There is no such key.');
      await page.click('Create this key');
      await enter(page, 'textarea', 'made');
      await page.click('Create');
      await page.sees('Download');
      await enter(page, 'textarea', 'changed');
      await page.click('Save');
      await agree(page);
      await until('the save', async () => (await agent.value(encodeURIComponent(name))) === 'changed');
    });
  }
  assert.equal(await agent.value('a/b'), 'clean');
});

test('a save keeps the flags and the line breaks that came after its question', async () => {
  await agent.put('/v1/kv/flagged?flags=1', 'a\nb\n');
  await at(agent, 'key/flagged', async (page) => {
    await enter(page, 'textarea', 'a\nc\n');
    await page.click('Save');
    await page.sees('Save this change?');
    await agent.put('/v1/kv/flagged?flags=42', 'a\r\nb\r\n');
    await agree(page);
    await page.sees('Saved.');
    assert.deepEqual([(await agent.get('/v1/kv/flagged'))[0].Flags, await agent.value('flagged')], [42, 'a\r\nc\r\n']);
  });
});

test('an empty key that is deleted while one types is a conflict', async () => {
  await agent.put('/v1/kv/empty', '');
  await at(agent, 'key/empty', async (page) => {
    await enter(page, 'textarea', 'typed');
    await agent.request('DELETE', '/v1/kv/empty');
    await page.click('Overwrite with my version');
    await agree(page);
    await until('the save', async () => (await agent.value('empty')) === 'typed');
  });
});

test('a save warns of what it changes besides the text', async () => {
  await agent.put('/v1/kv/odd?expire=1h', 'a\r\nb\rc\r\n');
  await at(agent, 'key/odd', async (page) => {
    await page.sees('This value has mixed line endings.');
    await enter(page, 'textarea', 'typed');
    await page.click('Save');
    await page.sees('this change makes it permanent');
  });
});

test('the text of a new key and of a schema is there again when one comes back', async () => {
  for (const [place, action] of [['keys/typed/?new=yes', 'Create'], ['keys/typed/?show=rule', 'Set the rule']]) {
    await at(agent, place, async (page) => {
      await enter(page, 'textarea', '{"type": "object"}');
      await page.click('Services');
      await page.seesNo(action);
      assert.equal(await unsaved(page), true);
      await page.visit(place);
      await holds(page, 'textarea', '{"type": "object"}');
      await page.click(action);
      await until('the end of the draft', async () => !(await unsaved(page)));
    });
  }
});

test('the end of a slow action leaves the user in the view that they have gone to', async (t) => {
  const push = (folder, Draft) => closed.put(`/v1/folder/content/${folder}`, { Set: [{ Key: `${folder}k`, Value: btoa('1') }], Draft });
  await closed.put('/v1/folder/rule/log/', { Versions: 5 });
  const { Revision } = await push('log/');
  for (const key of ['log/k', 'slow/a', 'slow/b', 'slow/c', 'all/k']) await closed.put(`/v1/kv/${key}`, '2');
  for (const folder of ['good/', 'bad/']) await push(folder, 'd');
  const { ID } = await closed.put('/v1/acl/policy', { Name: 'slow' });
  await closed.put('/v1/connect/intentions/exact?source=a&destination=b', { Action: 'allow' });
  // A step is a button, or a field with its text. The last one writes.
  for (const [place, said, ...steps] of [
    ['key/slow/a', 'is deleted', 'Delete', 'Delete'],
    ['key/slow/b', /restored/i, 'Delete', 'Delete', 'Undo'],
    ['key/slow/c', 'is stored', ['textarea', '3'], 'Save', AS_DRAFT, ['[name=draft]', 'd'], 'Store the draft'],
    ['keys/slow/?new=yes&wished=slow/d', 'Saved.', ['textarea', '3'], 'Create'],
    ['keys/all/', 'is deleted', 'Delete all', ['dialog input', 'all/'], 'Delete'],
    [`keys/log/?show=history&revision=${Revision}`, 'Saved.', 'Roll back to this', 'Roll back'],
    ['keys/good/?show=drafts&draft=d', 'is published', 'Publish', 'Publish'],
    ['keys/bad/?show=drafts&draft=d', 'is discarded', 'Discard the draft', 'Discard the draft'],
    ['roles', 'Saved.', 'New role', ['.pair-detail form input', 'slow'], 'Create'],
    [`policies/${ID}`, 'is deleted', 'Delete', 'Delete'],
    ['intentions', 'Saved.', 'New intention', ['[name=SourceName]', 'c'], ['[name=DestinationName]', 'd'], 'Create'],
    ['intentions?source=a&destination=b', 'is deleted', 'Delete', 'Delete'],
  ]) {
    // The notice shows that the rules are known, which decide whether an action asks first.
    const story = async (page) => {
      await page.sees('This folder keeps no versions');
      await page.visit(place);
      for (const step of steps.slice(0, -1)) await (Array.isArray(step) ? enter(page, ...step) : page.click(step));
      await page.delayWrite(
        () => page.click(steps.at(-1)),
        () => page.run('location.hash = "#/nodes"'),
      );
      await page.sees(said);
      assert.equal(await page.run('location.hash'), '#/nodes');
    };
    await t.test(`a slow action in ${place}`, () => at(closed, 'keys/none/?show=history', story));
  }
});

test('a token that is created after its user has left is not shown in the place of another', async () => {
  const { AccessorID, SecretID } = await closed.put('/v1/acl/token', { Description: 'earlier' });
  await at(closed, 'tokens?new=yes', async (page) => {
    await enter(page, '.pair-detail form input', 'later');
    await page.delayWrite(
      () => page.click('Create'),
      () => page.visit('nodes'),
    );
    await page.sees('Saved.');
    await page.visit(`tokens/${AccessorID}`);
    await page.sees('Permissions');
    await holds(page, '.pair-detail form input', 'earlier');
    assert.doesNotMatch(await page.text(), new RegExp(SecretID));
  });
});

test('a search does not follow the user to another view', () =>
  at(agent, 'services', async (page) => {
    await page.focus('[data-search]');
    // The page hears of the address at once, and the timer of the search is due before this one.
    await page.run(`new Promise((resolve) => {
      Object.assign(document.activeElement, { value: 'late' }).dispatchEvent(new Event('input'));
      location.hash = '#/nodes';
      dispatchEvent(new Event('hashchange'));
      setTimeout(resolve, 500);
    })`);
    assert.equal(await page.run('location.hash'), '#/nodes');
  }));

/** Stores these keys as the draft `d` of a folder, as another user does. */
const storeDraft = (folder, values, Canary) =>
  agent.put(`/v1/folder/content/${folder}`, {
    Set: Object.entries(values).map(([name, value]) => ({ Key: folder + name, Value: btoa(value) })),
    Draft: 'd',
    Canary,
  });

async function drafted(folder) {
  const { Keys } = await agent.get(`/v1/folder/content/${folder}?draft=d`);
  return Object.fromEntries(Keys.map(({ Key, Value }) => [Key.slice(folder.length), atob(Value)]));
}

for (const exists of [false, true]) {
  const kind = exists ? 'an existing' : 'a new';
  /** Adds the key `a`. `what` orders the last click and the write of `theirs`. Only a second click may succeed. */
  const adding = async (folder, theirs, what) => {
    await agent.put(`/v1/kv/${folder}a`, 'old');
    await agent.put(`/v1/folder/content/${folder}`, { Delete: [`${folder}a`], Draft: exists ? 'd' : 'other' });
    await at(agent, `key/${folder}a`, async (page) => {
      await enter(page, 'textarea', 'mine');
      await page.click('Save');
      await page.click(AS_DRAFT);
      await enter(page, '[name=draft]', 'd');
      await until('the drafts', () => page.run('Boolean(document.querySelector("#drafts option"))'));
      await what(page, () => storeDraft(folder, theirs, 'Host == "web-1"'));
      await page.sees(/has changed meanwhile|The agent refused|is stored/);
      assert.deepEqual(await drafted(folder), { a: 'old', ...theirs });
      await holds(page, '[name=canary]', 'Host == "web-1"');
      if (theirs.a) {
        await page.click('Store the draft');
        await page.sees('conflicts with the one in draft');
        await page.click("Overwrite the draft's changes to these keys");
      }
      await page.click('Store the draft');
      await page.sees('Draft d is stored.');
      assert.deepEqual(await drafted(folder), { ...theirs, a: 'mine' });
    });
  };

  test(`an addition to ${kind} draft does not replace one that came after its question`, () =>
    adding(`asked-${exists}/`, { a: 'theirs', b: 'theirs' }, async (page, other) => {
      await other();
      await page.click('Store the draft');
    }));

  test(`an addition to ${kind} draft does not replace one that overtakes it`, () =>
    adding(`overtaken-${exists}/`, { b: 'theirs' }, (page, other) => page.delayWrite(() => page.click('Store the draft'), other)));
}

test('choosing canaries does not replace an addition that overtakes it', async () => {
  await storeDraft('chosen/', { a: '1' });
  await at(agent, 'keys/chosen/?show=drafts&draft=d', async (page) => {
    await page.click('Choose canaries');
    await page.delayWrite(
      () => page.click('Store the draft'),
      () => storeDraft('chosen/', { a: '1', b: '2' }),
    );
    await page.sees(/has changed meanwhile|is stored/);
    assert.deepEqual(await drafted('chosen/'), { a: '1', b: '2' });
  });
});

test('in a secondary datacenter, a form follows changes after a save', async () => {
  const acl = (tokens) => `-hcl=primary_datacenter = "east" acl { enabled = true default_policy = "allow" tokens { ${tokens} = "${TOKEN}" } }`;
  const east = Object.assign(await Agent.datacenter('east', null, acl('initial_management')), { token: TOKEN });
  let west;
  try {
    // The indexes of the primary are far ahead.
    for (let n = 0; n < 150; n += 1) await east.put('/v1/kv/busy', String(n));
    const { ID } = await east.put('/v1/acl/policy', { Name: 'one' });
    west = Object.assign(await Agent.datacenter('west', east, acl('replication')), { token: TOKEN });
    await until('the copy', () => west.get(`/v1/acl/policy/${ID}`).catch(() => false));
    await at(west, `policies/${ID}`, async (page) => {
      await enter(page, '.pair-detail form input', 'two');
      await page.click('Save');
      await page.sees('Saved.');
      await east.put(`/v1/acl/policy/${ID}`, { Name: 'three' });
      await holds(page, '.pair-detail form input', 'three');
    });
  } finally {
    await Promise.all([east.stop(), west?.stop()]);
  }
});
