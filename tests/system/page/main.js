// The web page as people use it, with a real browser and real agents. Many tests change something while the page is
// open.
//
// Every change must pass the tests whose names begin with "quick". `run` explains how to run only these.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Agent, fill, session } from './agent.js';
import { Browser, sleep, until } from './browser.js';
import { after, before } from './hooks.js';

let browser;
let agent;

before(async () => {
  [browser, agent] = await Promise.all([Browser.start(), Agent.dev()]);
  await fill(agent);
});
after(async () => {
  await browser?.close();
  await agent?.stop();
});

/** Opens a view of the page and runs `what` there. Fails if the browser complains about anything. */
async function at(place, what, options) {
  const page = await browser.open(`${options?.agent?.url ?? agent.url}/ui/#/${place}`, options);
  try {
    await what(page);
    assert.deepEqual(page.complaints, []);
    const others = page.requests.filter((url) => !url.startsWith('http://127.0.0.1:') && !url.startsWith('blob:'));
    assert.deepEqual(others, [], 'it speaks to nobody but the agent');
  } catch (error) {
    if (process.env.PICTURES) await page.picture(`${process.env.PICTURES}/failed-${place.replaceAll(/\W+/g, '-')}.png`);
    throw error;
  } finally {
    await page.close();
  }
}

/** The number of cards on the overview. */
function cards(page) {
  return page.run('document.querySelectorAll(".concerns > li").length');
}

/** Answers the question before a key is saved. */
async function agree(page) {
  await page.sees('Save this change?');
  await page.press('Enter');
}

test('quick: the overview says what is wrong, as it happens', () =>
  at('', async (page) => {
    await page.sees(
      'One check is critical',
      'shop',
      '503 Service Unavailable',
      'Queue has 1,204 messages',
      'n1 leader',
    );
    assert.doesNotMatch(await page.text(), /Datacenter|Other datacenters|Replication/, 'there is only one');
    await agent.put('/v1/catalog/register', {
      Node: 'db-1',
      Address: '10.0.2.21',
      Check: { CheckID: 'disk', Name: 'Disk', Status: 'critical', Output: '98 % full' },
    });
    await page.sees(/critical shop .* critical Disk db-1 .* 98 % full .* warning mailer/);
    await agent.put('/v1/catalog/deregister', { Node: 'db-1', CheckID: 'disk' });
    await page.seesNo('98 % full');
  }));

test('quick: the headline names the greatest harm, and a service that is down comes before warnings', async () => {
  const own = await Agent.dev();
  try {
    await own.put('/v1/agent/service/register', { Name: 'api' });
    await own.put('/v1/agent/service/register', { Name: 'web', Check: { TTL: '1h' } });
    await own.put('/v1/kv/large', 'x'.repeat(80_000));
    const look = async (page) => {
      await own.put('/v1/operator/cluster', { QuotaBytes: 100_000 });
      await page.sees(/One service is down .* critical web .* A limit is nearly reached/);
      await own.put('/v1/kv/last', 'x'.repeat(80_000));
      await assert.rejects(own.put('/v1/kv/refused', 'x'.repeat(80_000)));
      await page.sees(/A limit is reached .* storage quota.* critical web/);
      assert.equal(await page.run('document.querySelector("h1").textContent'), 'A limit is reached');
      await page.visit('services');
      await page.sees(/critical web .* passing api/);
    };
    await at('', look, { agent: own });
  } finally {
    await own.stop();
  }
});

test('quick: who signs in sees what the token may see, and nothing after signing out', async () => {
  const token = '10000000-0000-4000-8000-000000000001';
  const closed = await Agent.closed(token);
  try {
    await closed.put('/v1/kv/hello', 'world');
    const look = async (page) => {
      await page.sees('Sign in');
      await page.seesNo('hello');
      await page.signIn(token);
      await page.sees('Signed in: Initial Management Token', 'hello');
      await page.click('Sign out');
      await page.sees('Sign in');
      await page.seesNo('hello');
      // The browser complains about every answer with an error.
      page.complaints.length = 0;
    };
    await at('keys', look, { agent: closed });
  } finally {
    await closed.stop();
  }
});

test('quick: who manages access makes a policy and a token that may do no more', async () => {
  const token = '10000000-0000-4000-8000-000000000001';
  const closed = await Agent.closed(token);
  const sure = (page) => until('a question', () => page.run('{ const yes = document.querySelector("dialog[open] .danger:enabled"); yes?.click(); Boolean(yes) }'));
  try {
    await closed.put('/v1/kv/web/a', 'for the shop');
    await closed.put('/v1/kv/secret', 'for nobody');
    const look = async (page) => {
      await page.click('Continue without a token');
      await page.sees('You lack a permission', 'acl:read');
      await page.click('Sign in');
      await page.signIn(token);
      await page.sees('global-management', 'builtin/global-read-only', '1 token');

      await page.click('New policy');
      await page.focus('label.wide input');
      await page.type('web');
      await page.focus('textarea');
      await page.type('key_prefix "web/" {\n  policy = "raed"\n}\n');
      await page.click('Create');
      await page.sees('Line 1: key_prefix "web/": "raed" is none of deny, read, list, write');
      await page.focus('textarea');
      await page.type('key_prefix "web/" {\n  policy = "read"\n');
      // This message moves the button.
      await page.sees('is not closed');
      await page.click('Create');
      await page.sees(/Line \d: .* is missing/);
      await page.focus('textarea');
      await page.type('key_prefix "web/" {\n  policy = "read"\n}\n');
      await page.press('s', 2);
      await page.sees('Saved.', 'Not used by any token or role.');

      await page.click('Tokens');
      await page.click('New token');
      await page.focus('label.wide input');
      await page.type('the web shop');
      await until('the new policy', () => page.run('document.querySelector("#known-Policies [value=web]") !== null'));
      await page.focus('input[list=known-Policies]');
      await page.type('web');
      // Nothing is made while a name is typed and not added: it would be lost.
      await page.click('Create');
      await page.press('Enter');
      await page.sees(/Policies web ×/);
      await page.run('for (const _ of [1, 2]) document.querySelector("form .first").click()');
      await page.sees('This is the secret of the new token', 'key_prefix "web/"', 'Everything else is denied.');
      const made = (await closed.get('/v1/acl/tokens')).find((one) => one.Description === 'the web shop');
      assert.equal(made.Policies[0].Name, 'web');
      await page.sees(made.SecretID);
      await page.click('Close');
      await page.sees(/Created Expires .* the web shop web \w+ \d+, 20\d\d, \S+ .M Never/);
      await page.click('the web shop');
      await page.sees('Show the secret');
      assert.ok(!(await page.text()).includes(made.SecretID), 'a secret is shown once');

      await page.click('Sign out');
      await page.signIn(made.SecretID);
      await page.sees('Signed in: the web shop', 'You lack a permission');
      await page.click('Keys');
      await page.sees('web/', '1 here');
      await page.seesNo('secret');
      await page.click('Sign out');
      await page.sees('Sign in');
      await page.signIn(token);

      await page.click('Access');
      await page.click('Policies');
      // The list of tokens also has a link with "web" in it, so wait until that list has gone.
      await page.sees('builtin/global-read-only', /web 1 token/);
      await page.click('web');
      await page.sees('Used by the web shop token');
      await page.click('Delete');
      await page.sees('Delete web?', 'will lose the permissions that this policy or role grants: the web shop');
      await sure(page);
      await page.sees('web is deleted.');
      await page.click('Tokens');
      await page.click('the web shop');
      await page.click('Delete');
      await page.sees('Programs that use this token are refused at once.');
      await sure(page);
      await page.sees('the web shop is deleted.', '2 here');
      assert.equal((await closed.get('/v1/acl/tokens')).length, 2);
      assert.equal((await closed.get('/v1/acl/policies')).length, 2);
      // The browser complains about every answer that refuses something.
      page.complaints.length = 0;
    };
    await at('policies', look, { agent: closed });
  } finally {
    await closed.stop();
  }
});

test('quick: services are searched, filtered and opened, and stay true', () =>
  at('services', async (page) => {
    await page.sees('critical shop 1 of 2 passing', 'postgres', 'All 5', 'Not passing 2');
    await page.press('/');
    await page.type('post');
    await page.seesNo('shop');
    await page.press('Escape');
    await page.type('ServiceMeta.version == 15');
    await page.sees('Interpreted as a filter expression', 'shop', '0 of 1 passing', 'All 1');
    await page.press('Escape');
    await page.sees('postgres');
    await page.click('shop');
    await page.sees('10.0.1.12:8080', '1 critical', '"timeout after 5000 ms"', '/v1/health/service/shop?passing');
    await agent.put('/v1/catalog/register', {
      Node: 'web-2',
      SkipNodeUpdate: true,
      Check: {
        CheckID: 'service:shop-web-2',
        Name: 'HTTP on /health',
        ServiceID: 'shop-web-2',
        Status: 'passing',
        Output: 'well again',
      },
    });
    await page.sees('2 passing');
    await page.press('Escape');
    await page.sees('All 5');
    assert.equal(await page.run('location.hash'), '#/services');
  }));

test('quick: a key is changed, and a change of somebody else is not overwritten unseen', () =>
  at('key/shop/config.json', async (page) => {
    await page.sees('shop/config.json', 'Value');
    await until('the value', () => page.run('document.querySelector("textarea")?.value.includes("EUR")'));
    const rewrite = async (value) => {
      await page.focus('textarea');
      await page.type(value);
    };
    await rewrite('{"mine": 1}');
    await page.click('Save');
    await agree(page);
    await page.sees('Saved.');
    assert.equal(await agent.value('shop/config.json'), '{"mine": 1}');
    await until('the saved value to be what is there', () =>
      page.run('document.querySelector("button.first").disabled'),
    );

    await rewrite('{"mine": 2}');
    await agent.put('/v1/kv/shop/config.json', '{"theirs": 2}');
    await page.sees('Somebody else has changed this while', '{"theirs": 2}', '{"mine": 2}');
    assert.equal(
      await page.run('document.querySelector("button.first").disabled'),
      true,
      'saving as if nothing were is not possible',
    );
    assert.equal(await agent.value('shop/config.json'), '{"theirs": 2}');
    await page.click('Overwrite with my version');
    await agree(page);
    await page.seesNo('Somebody else');
    await until('mine to be there', async () => (await agent.value('shop/config.json')) === '{"mine": 2}');

    await rewrite('{\n"fine": 1,\n"broken": }\n}');
    await page.sees('Line 3: ');
    await page.click('Discard');
    await page.seesNo('Line 3');
  }));

test('what is discarded stays so, also in the frame in which the key gets a new index', async () => {
  await agent.put('/v1/kv/racing', 'kept');
  await at('key/racing', async (page) => {
    await until('the value', () => page.run('document.querySelector("textarea")?.value === "kept"'));
    await page.focus('textarea');
    await page.type('typed');
    await page.sees('Discard');
    // No click from outside the page can hit this frame on purpose.
    await page.run(`{
      const index = () => document.querySelector('.lead').textContent.match(/index \\d+/)[0];
      const before = index();
      new MutationObserver((_, observer) => {
        if (index() === before) return;
        observer.disconnect();
        [...document.querySelectorAll('button')].find((button) => button.textContent === 'Discard').click();
        setTimeout(() => (window.settled = true), 500);
      }).observe(document.body, { subtree: true, childList: true, characterData: true });
    }`);
    await agent.put('/v1/kv/racing?flags=1', 'kept');
    await until('the click', () => page.run('window.settled'));
    assert.equal(await page.run('document.querySelector("textarea").value'), 'kept');
  });
  await agent.request('DELETE', '/v1/kv/racing');
});

test('quick: nothing that is shown runs as a script', async () => {
  const evil = '<img src=x onerror="window.hacked=1"><script>window.hacked=1</script>';
  await agent.put('/v1/catalog/register', {
    Node: 'evil',
    Address: 'javascript:window.hacked=1',
    NodeMeta: { [`<b>${evil.slice(0, 60)}`]: evil },
    Service: { ID: evil, Service: `evil ${evil}`, Tags: [evil], Meta: { a: evil } },
    Check: { CheckID: evil, Name: evil, ServiceID: evil, Status: 'critical', Output: evil, Notes: evil },
  });
  const key = encodeURIComponent(`evil/${evil}`);
  await agent.put(`/v1/kv/${key}`, evil);
  await agent.put(`/v1/kv/${key}`, `${evil}\n${evil}`);
  const id = await session(agent, evil);
  await agent.put(`/v1/kv/${key}?acquire=${id}`, evil);
  const service = encodeURIComponent(`evil ${evil}`);
  const places = [
    '',
    'services',
    `services/${service}`,
    'nodes/evil',
    'keys/evil/',
    `key/${key}`,
    `key/${key}?history=yes`,
  ];
  places.push('locks', `locks/${key}`, `sessions/${id}`, 'changes');
  await at('nowhere', async (page) => {
    for (const place of places) {
      await page.sees('There is no such page');
      await page.run(`location.hash = ${JSON.stringify(`#/${place}`)}`);
      await page.sees('onerror="window.hacked=1"');
      assert.equal(await page.run('document.querySelectorAll("img, main script").length'), 0, place);
      await page.run('location.hash = "#/nowhere"');
    }
    assert.equal(await page.run('window.hacked'), undefined);
  });
  await agent.put(`/v1/session/destroy/${id}`);
  await agent.put('/v1/catalog/deregister', { Node: 'evil' });
  await agent.request('DELETE', '/v1/kv/evil?recurse');
});

test('quick: intentions are listed by precedence, checked, made, changed and deleted', async () => {
  const own = await Agent.dev();
  const exact = (source, destination) => `/v1/connect/intentions/exact?${new URLSearchParams({ source, destination })}`;
  const evil = '<img src=x onerror="window.hacked=1">';
  const enter = async (page, fields) => {
    for (const [name, text] of Object.entries(fields)) {
      await page.focus(`input[name=${name}]`);
      await page.type(text);
    }
  };
  const check = async (page, source, destination) => {
    await enter(page, { source, destination });
    await page.press('Enter');
  };
  try {
    const look = async (page) => {
      await page.sees('No intentions yet.', 'Allow The default, where no intention matches');
      await check(page, evil, 'db');
      await page.sees(`${evil} may connect to db. No intention matches`);

      await own.put(exact('*', '*'), { Action: 'deny' });
      await own.put(exact('web', '*'), { Action: 'allow', Description: evil });
      await own.put('/v1/config', { Kind: 'service-defaults', Name: 'admin', Protocol: 'http' });
      const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/<b>status' } }];
      await own.put('/v1/config', { Kind: 'service-intentions', Name: 'admin', Sources: [{ Name: 'web', Permissions }] });
      await page.sees(
        `Deny web → admin has HTTP permissions 9 Allow web → * ${evil} 6 Deny * → * 5`,
        `${evil} may not connect to db. Decided by * → *`,
      );
      await check(page, 'web', 'admin');
      await page.sees('web may not connect to admin.');
      await page.fitsAPhone('intentions');
      await page.resize();

      // A new description keeps the permissions, and an action replaces them.
      await page.click('Decided by web → admin');
      await page.sees('it denies every connection', '/<b>status');
      await enter(page, { Description: 'status only' });
      await page.click('Save');
      await until('the description', async () => (await own.get(exact('web', 'admin'))).Description === 'status only');
      assert.deepEqual((await own.get(exact('web', 'admin'))).Permissions, Permissions);
      await page.seesNo('Discard');
      await page.click('Allow');
      await page.click('Save');
      await page.sees('web may connect to admin.');
      await page.seesNo('HTTP permissions');

      await page.click('New intention');
      await enter(page, { SourceName: 'web', DestinationName: 'admin' });
      await page.click('Create');
      await page.sees('There is an intention for this pair already.');
      assert.equal((await own.get(exact('web', 'admin'))).Action, 'allow');
      await enter(page, { SourceName: 'web-*', DestinationName: 'db' });
      await page.click('Create');
      await page.sees('The agent refused the request:', 'wildcard');
      await enter(page, { SourceName: 'api', Description: 'orders' });
      await page.click('Allow');
      await page.click('Create');
      await page.sees('Allow api → db orders 9');
      assert.equal((await own.get(exact('api', 'db'))).Action, 'allow');

      await page.click('Source, destination or description');
      await page.type('ORDERS');
      await page.seesNo('* → *');
      await page.click('api → db');
      await enter(page, { Description: 'mine' });
      await own.put(exact('api', 'db'), { Action: 'deny', Description: 'orders leak' });
      await page.sees('Somebody else has changed this while', 'orders leak');
      await page.fitsAPhone('an intention');
      await page.resize();
      assert.equal(await page.run('document.querySelector("form .first").disabled'), true);
      await page.click('Discard my version');
      await page.click('Delete');
      await page.sees('Delete api → db?', 'may allow these connections.');
      await page.run('document.querySelector("dialog[open] .danger").click()');
      await page.sees('api → db is deleted.', 'Nothing found.');
      await assert.rejects(own.get(exact('api', 'db')), /404/);

      // An intention of the older API keeps its ID and its metadata.
      const old = { SourceName: 'api', DestinationName: 'mail', Action: 'allow', Meta: { ticket: '7' } };
      const { ID } = await own.request('POST', '/v1/connect/intentions', old);
      await page.go(`${own.url}/ui/dc1/intentions`);
      await page.click('api → mail');
      // Until the form is there, "Deny" also names rows of the list.
      await page.sees('Delete');
      await page.click('Deny');
      await page.click('Save');
      await page.sees('Deny api → mail');
      const { Action, Meta } = await own.get(`/v1/connect/intentions/${ID}`);
      assert.deepEqual({ Action, Meta }, { Action: 'deny', Meta: old.Meta });
      assert.equal(await page.run('window.hacked ?? document.querySelector("main :is(img, b)")'), null);
    };
    await at('intentions', look, { agent: own });
  } finally {
    await own.stop();
  }
});

test('intentions with a token that may only read those of one service', async () => {
  const closed = await Agent.closed('10000000-0000-4000-8000-000000000001');
  try {
    for (const destination of ['db', 'vault']) {
      await closed.put(`/v1/connect/intentions/exact?source=web&destination=${destination}`, { Action: 'allow' });
    }
    await closed.put('/v1/acl/policy', { Name: 'db', Rules: 'service "db" { policy = "read" }' });
    const { SecretID } = await closed.put('/v1/acl/token', { Policies: [{ Name: 'db' }] });
    const look = async (page) => {
      await page.signIn(SecretID);
      await page.sees('1 here', 'Allow web → db 9 Deny The default');
      await page.click('web → db');
      await page.click('Deny');
      await page.click('Save');
      await page.sees('You lack a permission');
      assert.equal((await closed.get('/v1/connect/intentions/exact?source=web&destination=db')).Action, 'allow');
    };
    await at('intentions', look, { agent: closed });
  } finally {
    await closed.stop();
  }
});

test('quick: another datacenter is chosen, changed, and lost', async () => {
  const east = await Agent.datacenter('east');
  let west;
  const choose = async (page, name) => {
    await until(name, () => page.run(`document.querySelector('.datacenter')?.textContent.includes('${name}')`));
    await page.run(`{
      const field = document.querySelector('.datacenter select');
      field.value = '${name}';
      field.dispatchEvent(new Event('change'));
    }`);
  };
  const shows = (page, value) =>
    until(value, async () => (await page.run('document.querySelector("textarea")?.value').catch(() => '')) === value);
  const look = async (page) => {
    await shows(page, 'of east');
    await choose(page, 'west');
    await shows(page, 'of west');
    const before = page.requests.length;
    await page.focus('textarea');
    await page.type('new');
    await page.click('Save');
    await agree(page);
    await page.sees('Saved.');
    await page.sees(/motd × 3 B/);
    assert.deepEqual([await east.value('motd'), await west.value('motd')], ['of east', 'new']);
    await page.click('Delete');
    await page.sees('Delete motd?');
    await page.run('document.querySelector("dialog .danger").click()');
    await page.sees('motd is deleted.');
    assert.deepEqual([await east.value('motd'), await west.value('motd')], ['of east', '']);
    await page.click('Changes');
    await page.sees('deleted motd');
    await west.put('/v1/kv/news', 'only in the west');
    await page.sees('only in the west');

    await page.click('Overview');
    await page.sees('passing west-1 leader', /east 1 of 1 [\d.]+ ms/, /<b>global\/ east \d/);
    await page.fitsAPhone('two datacenters');
    await page.resize();
    await page.click('<b>global/');
    await page.sees('Read-only: the keys under <b>global/ are copied from east.');
    await page.click('limit');
    await shows(page, '5');
    assert.equal(await page.run('document.querySelector("textarea").readOnly'), true);
    const local = page.requests.slice(before).filter((url) => url.includes('/v1/') && !/[?&]dc=west$/.test(url));
    assert.deepEqual(local.filter((url) => !/(catalog\/datacenters|agent\/self)$/.test(url)), []);

    await page.click('Overview');
    await page.sees('west-1');
    await west.kill();
    await page.sees('Datacenter west is unreachable.');
    await page.seesNo('Everything works');
    await page.click('Back to east');
    await page.sees('passing east-1 leader', /critical west unreachable/);
  };
  try {
    await east.put('/v1/kv/motd', 'of east');
    await east.put('/v1/kv/<b>global/limit', '5');
    west = await Agent.datacenter('west', east, '-hcl=replication { prefixes = { "<b>global/" = "east" } }');
    await west.put('/v1/kv/motd', 'of west');
    await at('key/motd', look, { agent: east });
  } finally {
    await Promise.all([east.stop(), west?.stop()]);
  }
});

test("quick: ZooKeeper's nodes come in pages, stay text, stay true, and need a right", async () => {
  const token = '10000000-0000-4000-8000-000000000001';
  const closed = await Agent.closed(token);
  const ACL = [{ Scheme: 'digest', ID: 'u:hash', Permissions: 5 }];
  const add = (paths, more) =>
    closed.put('/v1/zookeeper/import', { Zxid: 99, Nodes: paths.map((Path) => ({ Path, ACL, ...more })) });
  const look = async (page) => {
    await page.click('Continue without a token');
    await page.sees('You lack a permission', 'znode_prefix ""');
    await page.click('Sign in');
    await page.signIn(token);
    await page.sees('No znodes yet', 'ports { zookeeper = 2181 }');

    await add(['/many', ...Array.from({ length: 100 }, (_, at) => `/many/${String(at).padStart(3, '0')}`)]);
    await page.click('many');
    await page.sees('Children 100', 'digest:u:hash:cr', '099');
    await add(['/many/<img src=x> %41&é'], { Value: btoa('<b>one</b>'), Czxid: 26, Mzxid: 27, Version: 3 });
    await page.click('Next page');
    await page.click('<img src=x> %41&é');
    await page.sees('Created in zxid 0x1a Changed in zxid 0x1b Version 3 Children 0 Size 10 B');
    assert.equal(await page.run('document.querySelector("textarea").value'), '<b>one</b>');
    assert.equal(await page.run('document.querySelector("main :is(img, b)")'), null);
  };
  try {
    await at('zookeeper', look, { agent: closed });
  } finally {
    await closed.stop();
  }
});

test("quick: etcd's keys are any bytes, come in pages, stay true, and need a right", async () => {
  const token = '10000000-0000-4000-8000-000000000001';
  const closed = await Agent.withEtcd(token);
  const row = (key, value, more) => ({ key: btoa(key), value: btoa(value), ...more });
  const shows = (page, text) =>
    until(text, async () => (await page.run('document.querySelector("textarea")?.value')) === text);
  const look = async (page) => {
    await page.click('Continue without a token');
    await page.sees('You lack a permission', 'etcd_key_prefix ""');
    await page.click('Sign in');
    await page.signIn(token);
    await page.sees('at revision 1', 'never compacted', 'ports { etcd = 2379 }');

    // The first page ends with a key that is no UTF-8.
    const many = Array.from({ length: 101 }, (_, at) => `/many/${String(at).padStart(3, '0')}\xff`);
    await closed.etcd('kv/txn', { success: many.map((key) => ({ request_put: row(key, '\0\x01binary') })) });
    await page.sees('101 here', '/many/099\\xff');
    await page.click('Next page');
    await page.sees('1 from here on');
    await page.click('/many/100\\xff');
    await page.sees('This value is binary', '00 01 62 69');

    const odd = '/odd/<img src=x> \\x41+%41&\xc3\xa9\n';
    await closed.etcd('lease/grant', { ID: '9007199254740993', TTL: 3600 });
    await closed.etcd('kv/put', row(odd, '<b>one</b>', { lease: '9007199254740993' }));
    await page.focus('[data-search]');
    await page.type('/odd/');
    await page.sees('1 here');
    await page.click('<img src=x> \\\\x41+%41&é\\x0a');
    await page.sees('Created in revision 3 Changed in revision 3 Version 1 Lease 0020000000000001 Size 10 B');
    await shows(page, '<b>one</b>');
    assert.equal(await page.run('document.querySelector("main :is(img, b)")'), null);

    await closed.etcd('kv/compaction', { revision: 3 });
    await closed.etcd('kv/put', row(odd, 'two'));
    await page.sees('at revision 4', 'compacted at 3', 'Changed in revision 4 Version 2 Lease None');
    await shows(page, 'two');
    await closed.etcd('kv/deleterange', { key: btoa(odd) });
    await page.sees('There is no such key.', 'Nothing found.');
  };
  try {
    await at('etcd', look, { agent: closed });
  } finally {
    await closed.stop();
  }
});

test('nodes show what runs there', () =>
  at('nodes', async (page) => {
    await page.sees('web-1', '10.0.1.11', '2 of 3 passing');
    await page.press('/');
    await page.type('Meta.zone == west');
    await page.seesNo('web-1');
    await page.click('web-2');
    await page.sees('shop', 'search', '9200', 'kernel', '6.1');
  }));

test('keys are walked, searched, made, deleted and brought back', () =>
  at('keys', async (page) => {
    await page.sees('shop/', 'motd', '4 here');
    await page.click('shop/');
    await page.sees('features/', 'rates.yaml', 'all keys / shop');
    await page.press('/');
    await page.type('CHECKOUT');
    await page.click('features/new_checkout');
    await page.sees('shop/features/new_checkout', '3 B');
    await until('the value', () => page.run('document.querySelector("textarea")?.value === "25%"'));
    // The search also works while a key is open.
    await page.press('/');
    await page.type('rat');
    await page.sees('rates.yaml');
    await page.type('es');
    await page.press('ArrowDown');
    assert.equal(await page.run('document.activeElement.innerText.includes("rates.yaml")'), true);
    await page.press('/');
    await page.press('Escape');
    await page.press('Escape');
    await page.click('New key');
    await page.focus('label.wide input');
    await page.type('shop/a//b/../c d%2F?#');
    await page.focus('textarea');
    await page.type('odd');
    await page.click('Create');
    await page.sees('Saved.');
    assert.equal(await agent.value(encodeURIComponent('shop/a//b/../c d%2F?#')), 'odd', 'any name is a name');
    await page.click('Delete');
    await page.sees('Delete shop/a//b/../c d%2F?#?');
    await page.run('document.querySelector("dialog .danger").click()');
    await page.click('Undo');
    await page.sees('Restored.');
    assert.equal(await agent.value(encodeURIComponent('shop/a//b/../c d%2F?#')), 'odd');
    await page.go(`${agent.url}/ui/#/keys/shop/a/`);
    await page.click('Delete all');
    await page.sees('One key begins with shop/a/');
    await page.focus('dialog input');
    await page.type('shop/a/');
    await page.run('document.querySelector("dialog .danger").click()');
    await page.sees('shop/a/ is deleted.');
    assert.deepEqual(await agent.get('/v1/kv/?keys&separator=/'), ['motd', 'postgres/', 'search/', 'shop/']);
  }));

test('earlier versions are compared and come back with one click, also those of a deleted key', async () => {
  const versions = ['one\ntwo\nthree\n', 'one\n2\nthree\n', 'one\n2\nthree\nfour\n'];
  for (const version of versions) await agent.put('/v1/kv/history', version);
  await at('key/history?history=yes', async (page) => {
    await page.sees('This version', 'Now', 'four');
    await page.run('document.querySelectorAll(".versions .opens")[2].click()');
    await page.sees('two');
    await page.click('Restore this version');
    await page.sees('Restored.');
    assert.equal(await agent.value('history'), versions[0]);
    await agent.request('DELETE', '/v1/kv/history');
    // The row of the deletion comes later, and moves the button.
    await page.sees('Deleted now', 'deleted');
    await page.click('Restore this version');
    await until('the key to be back', async () => (await agent.value('history')) === versions[0]);
  });
});

test('values that are no text, and large ones', async () => {
  const binary = Uint8Array.from({ length: 5000 }, (_, at) => at % 256);
  await agent.put('/v1/kv/binary', binary);
  await at('key/binary', (page) => page.sees('This value is binary', '000010 10 11 12 13'));
  const lines = Array.from({ length: 8000 }, (_, at) => `"key-${at}": "${'x'.repeat(44)}",`);
  await agent.put('/v1/kv/large.json', `{\n${lines.join('\n')}\n"end": true}`.slice(0, 512 * 1024));
  await at('key/large.json', async (page) => {
    await until('the value', () => page.run('document.querySelector("textarea")?.value.length > 400000'));
    const slow = await page.run(`new Promise((resolve) => {
      const field = document.querySelector('textarea');
      const begun = performance.now();
      field.scrollTop = 90000;
      requestAnimationFrame(() => requestAnimationFrame(() => resolve(performance.now() - begun)));
    })`);
    await page.sees('key-4500');
    assert.ok(slow < 2000, `scrolling took ${slow} ms`);
  });
  await agent.request('DELETE', '/v1/kv/binary');
  await agent.request('DELETE', '/v1/kv/large.json');
});

test('a lock changes hands while one looks', async () => {
  const [first, second] = [
    await session(agent, 'worker-a', { Node: 'web-1' }),
    await session(agent, 'worker-b', { Node: 'web-2' }),
  ];
  await agent.put(`/v1/lock/jobs/leader?session=${first}`);
  const waiting = agent.put(`/v1/lock/jobs/leader?session=${second}&wait=60s`).catch(() => {});
  await at('locks', async (page) => {
    await page.sees('jobs/leader', 'worker-a on web-1', '1 waiting');
    await page.click('jobs/leader');
    await page.sees(/Held by Session worker-a .* left of .* Next in line worker-b web-2/);
    await page.click('End session');
    await page.sees('End session worker-a on web-1?', 'jobs/leader', 'Then worker-b on web-2 is next.');
    await page.run('document.querySelector("dialog .danger").click()');
    await page.sees(/Held by Session worker-b .* No session is waiting/);
    await page.go(`${agent.url}/ui/#/sessions`);
    await page.sees('worker-b', '1 lock');
    await page.seesNo('worker-a');
  });
  await waiting;
  await agent.put(`/v1/session/destroy/${second}`);
});

test('changes appear as they come, under a prefix', () =>
  at('changes?prefix=live/', async (page) => {
    await page.sees('No key has changed lately');
    await agent.put('/v1/kv/live/a', 'first');
    await agent.put('/v1/kv/other', 'not this');
    await agent.put('/v1/kv/live/a', 'second');
    await agent.request('DELETE', '/v1/kv/live/a');
    await page.sees(
      /deleted live\/a second just now changed live\/a first second just now created live\/a first just now/,
    );
    assert.ok(!(await page.text()).includes('not this'));
    await agent.request('DELETE', '/v1/kv/other');
  }));

test('few connections wait, none in a hidden tab, and a save goes first', async () => {
  const waits = (page) => [...page.open.values()].filter((url) => url.includes('index=') || url.includes('/v1/watch'));
  for (const place of [
    '',
    'services',
    'services/shop',
    'nodes',
    'nodes/web-1',
    'keys/shop/',
    'key/shop/rates.yaml',
    'key/shop/rates.yaml?history=yes',
    'locks',
    'changes',
  ]) {
    await at(place, async (page) => {
      await until('a wait', () => waits(page).length > 0);
      assert.ok(waits(page).length <= 2, `${place}: ${waits(page)}`);
    });
  }
  await at('services', async (page) => {
    const show = (state) =>
      page.run(`Object.defineProperty(document, 'visibilityState', { value: '${state}', configurable: true });
        document.dispatchEvent(new Event('visibilitychange'))`);
    await until('a wait', () => waits(page).length > 0);
    await show('hidden');
    await until('no wait', () => waits(page).length === 0);
    await agent.put('/v1/catalog/register', { Node: 'web-1', SkipNodeUpdate: true, Service: { Service: 'newcomer' } });
    await show('visible');
    await page.sees('newcomer');
    await agent.put('/v1/catalog/deregister', { Node: 'web-1', ServiceID: 'newcomer' });
  });
  // More tabs than a browser has connections.
  const pages = [];
  for (let at = 0; at < 5; at += 1) pages.push(await browser.open(`${agent.url}/ui/#/key/shop/rates.yaml`));
  const page = pages[4];
  await until('the value', () => page.run('document.querySelector("textarea")?.value.includes("orders")'));
  await page.focus('textarea');
  await page.type('# seen\n');
  await page.click('Save');
  await agree(page);
  await until('the save', async () => (await agent.value('shop/rates.yaml')) === '# seen\n');
  for (const one of pages) await one.close();
});

test('every view fits a phone', async () => {
  const places = [
    '',
    'services',
    'services/shop',
    'nodes',
    'nodes/web-1',
    'keys/shop/',
    'keys/shop/?new=yes',
    'key/shop/rates.yaml',
  ];
  places.push('key/shop/rates.yaml?history=yes', 'locks', 'sessions', 'changes', 'etcd', 'zookeeper', 'usage', 'cluster');
  await at('nowhere', async (page) => {
    for (const place of places) {
      await page.sees('There is no such page');
      await page.run(`location.hash = ${JSON.stringify(`#/${place}`)}`);
      await until(place, () => page.run('document.querySelector("main :is(td, textarea, .empty)") !== null'));
      await page.fitsAPhone(place);
      await page.run('location.hash = "#/nowhere"');
    }
  });
});

test('access control: changes of others, rights that only read, what is built in, and a small phone', async () => {
  await at('tokens', async (page) => {
    await page.sees('Access control is off');
    assert.equal(await page.run('document.querySelector("nav a[href*=tokens]")'), null, 'the menu has no such view');
  });
  const token = '10000000-0000-4000-8000-000000000001';
  const closed = await Agent.closed(token);
  const enter = async (page, secret) => {
    await page.run(`sessionStorage.setItem('token', '${secret}')`);
    await page.run('location.reload()');
  };
  const evil = '<img src=x onerror="window.hacked=1">';
  try {
    const { ID } = await closed.put('/v1/acl/policy', { Name: 'web', Rules: 'key "a" { policy = "read" }' });
    const role = await closed.put('/v1/acl/role', { Name: 'people', Description: evil, Policies: [{ ID }] });
    const auditor = await closed.put('/v1/acl/token', {
      Description: evil,
      Roles: [{ Name: 'people' }],
      Policies: [{ Name: 'builtin/global-read-only' }],
      ServiceIdentities: [{ ServiceName: 'web' }],
      NodeIdentities: [{ NodeName: 'n1', Datacenter: 'dc1' }],
      ExpirationTTL: '1h',
    });
    const look = async (page) => {
      await enter(page, token);
      await page.sees('web', 'Used by people role');
      await page.focus('textarea');
      await page.type('key "a" { policy = "write" }');
      await closed.put(`/v1/acl/policy/${ID}`, { Name: 'web', Rules: 'key "b" { policy = "read" }' });
      await page.sees('Somebody else has changed this while', 'key "b"');
      assert.match((await closed.get(`/v1/acl/policy/${ID}`)).Rules, /"b"/);
      await page.click('Overwrite with my version');
      await page.seesNo('Somebody else');
      await until('mine to be there', async () => (await closed.get(`/v1/acl/policy/${ID}`)).Rules.includes('write'));

      const places = ['tokens', 'tokens?new=yes', `tokens/${auditor.AccessorID}`, 'policies', `policies/${ID}`];
      for (const place of [...places, 'policies?new=yes', 'roles', `roles/${role.ID}`, 'roles?new=yes']) {
        await page.run(`location.hash = ${JSON.stringify(`#/${place}`)}`);
        await page.sees('Access');
        await until(place, () => page.run('document.querySelector("main :is(table, form)") !== null'));
        await page.fitsAPhone(place);
        const waits = [...page.open.values()].filter((url) => url.includes('index='));
        assert.ok(waits.length <= 2, `${place}: ${waits}`);
      }
      await page.resize();

      await page.go(`${closed.url}/ui/dc1/acls/policies/00000000-0000-0000-0000-000000000001`);
      await page.sees('global-management', 'This policy is built in', 'Initial Management Token');
      assert.equal(await page.run('document.querySelector("form button")'), null);

      await enter(page, auditor.SecretID);
      await page.click('Tokens');
      await page.click(evil);
      await page.sees(
        'Viewing the secret needs the acl:write permission.',
        'Register service web',
        /\d+ min left/,
      );
      assert.equal(await page.run('document.querySelector("form button, main .button")'), null);
      assert.equal(await page.run('window.hacked'), undefined);
    };
    await at(`policies/${ID}`, look, { agent: closed });
  } finally {
    await closed.stop();
  }
});

test('both languages, both themes, and links of Consul', async () => {
  await at('services', (page) => page.sees('服务', '未通过'), { language: 'zh-CN' });
  await at('dc1/services/shop/instances', (page) => page.sees('10.0.1.12:8080'));
  const page = await browser.open(`${agent.url}/ui/dc1/kv/shop/rates.yaml/edit`);
  await page.sees('shop/rates.yaml', 'History');
  assert.equal(await page.run('location.search + location.hash'), '?dc=dc1#/key/shop/rates.yaml');
  await page.go(`${agent.url}/ui/${encodeURIComponent('<i>north')}/kv`);
  await page.sees('This agent knows no datacenter <i>north.');
  assert.ok(!(await page.text()).includes('motd'), 'it shows no keys of another datacenter');
  await page.click('Back to dc1');
  await page.sees('motd');
  await page.click('Auto');
  assert.equal(await page.run('document.documentElement.dataset.theme'), 'dark');
  await page.go(agent.url);
  await page.sees('Overview');
  assert.equal(await page.run('document.documentElement.dataset.theme'), 'dark', 'it is remembered');
  await page.run('localStorage.clear()');
  await page.close();
});

test('a server dies while one looks, and so does the agent itself', async () => {
  const servers = await Agent.cluster(3);
  const host = await Agent.host('host', servers);
  try {
    // A client agent has no data, but must show the same.
    await at('', (page) => page.sees('Everything works', '3 servers agree', /Writes in the cluster [\d.]+\/s/), {
      agent: host,
    });
    const [first, second, third] = servers;
    await until('three voters', async () => (await first.get('/v1/status/peers')).length === 3);
    await first.put('/v1/kv/here', 'before');
    await at(
      '',
      async (page) => {
        await page.sees('Everything works', '3 servers agree', 'The quorum survives one server failure');
        await third.kill();
        await page.sees('n3 does not respond', 'cannot lose another server', /quorate operator raft remove-peer -address=127\.0\.0\.1:\d+/);
        await until('the problem', async () => (await first.get('/v1/agent/problems')).Problems.length > 0);
        // The page asks for the problems every 5 s.
        await sleep(6000);
        assert.equal(await cards(page), 1, 'the silent server explains that nobody can connect to it');
        await page.fitsAPhone('a server that does not answer');
        await second.kill();
        await page.sees('The cluster has no leader', 'Writes fail until a quorum of 2 servers', 'n2 does not respond');
        assert.equal(await cards(page), 1);
        await Promise.all([second.start(), third.start()]);
        await page.sees('Everything works');
        await page.go(`${first.url}/ui/#/key/here`);
        await until('the value', () => page.run('document.querySelector("textarea")?.value === "before"'));
        await first.kill();
        await page.sees('This agent does not respond.');
        await second.put('/v1/kv/here', 'after');
        await first.start();
        await page.seesNo('This agent does not respond');
        await until('the new value', () => page.run('document.querySelector("textarea")?.value === "after"'));
      },
      { agent: first },
    );
  } finally {
    for (const agent of [host, ...servers]) await agent.stop();
  }
});
