// The tables with many rows: their order, filter and pages, and the worst failures first.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Agent } from './agent.js';
import { Browser, until } from './browser.js';
import { after, before } from './hooks.js';

let browser;
let agent;

const numbers = (count) => Array.from({ length: count }, (_, at) => String(at).padStart(3, '0'));

async function transact(operations) {
  for (let at = 0; at < operations.length; at += 100) await agent.put('/v1/txn', operations.slice(at, at + 100));
}

const node = (Node) => ({ Node: { Verb: 'set', Node: { Node, Address: '127.0.0.1' } } });
const instance = (Node, Service) => ({ Service: { Verb: 'set', Node, Service: { ID: Service, Service } } });
const check = (Node, ServiceID, Name, Status) => ({ Check: { Verb: 'set', Check: { Node, CheckID: Name, Name, ServiceID, Status, Output: `from ${Node}` } } });

before(async () => {
  [browser, agent] = await Promise.all([Browser.start(), Agent.dev()]);
  const hosts = numbers(130).map((number) => `web-${number}`);
  await transact(hosts.flatMap((host) => [node(host), instance(host, 'shop')]));
  await transact([check('web-120', 'shop', 'HTTP', 'critical'), check('web-121', 'shop', 'HTTP', 'critical'), check('web-129', '', 'Disk', 'critical')]);
  // These are newer, and more than the summary lists.
  await transact(hosts.flatMap((host) => ['a', 'b', 'c', 'd'].map((name) => check(host, 'shop', `Queue ${name}`, 'warning'))));
  await transact(numbers(130).map((number) => ({ KV: { Verb: 'set', Key: `k${number}`, Value: btoa('x'.repeat(Number(number))) } })));
});
after(() => Promise.all([browser?.close(), agent?.stop()]));

async function at(place, what) {
  const page = await browser.open(`${agent.url}/ui/#/${place}`);
  try {
    await what(page);
    assert.deepEqual(page.complaints, []);
  } finally {
    await page.close();
  }
}

/** Waits until the first table has this number of rows, and begins with these names. */
async function shows(page, count, ...first) {
  const names = () => page.run('[...(document.querySelector("table")?.querySelectorAll("td.main") ?? [])].map((cell) => cell.innerText)').catch(() => []);
  await until(`${count} rows from ${first}`, async () => {
    const all = await names();
    return all.length === count && first.every((name, place) => all[place] === name);
  });
}

const state = (page) => page.run('[location.hash, ...[...document.querySelectorAll("th[aria-sort]")].map((one) => `${one.textContent} ${one.ariaSort}`)]');

test('quick: a table sorts all its pages, and its order, filter and page are in the address', () =>
  at('nodes', async (page) => {
    await shows(page, 100, 'n1', 'web-000');
    await page.click('Health');
    await shows(page, 100, 'web-129', 'n1');
    await page.click('Node');
    await page.click('Node');
    await shows(page, 100, 'web-129', 'web-128');
    await page.click('Next page');
    await shows(page, 31, 'web-029');
    assert.deepEqual(await state(page), ['#/nodes?sort=-name&page=2', 'Node descending']);
    await page.press('/');
    await page.type('web-01');
    await shows(page, 10, 'web-019');
    await page.run('window.old = true; location.reload()');
    await until('the reload', () => page.run('!window.old').catch(() => false));
    await shows(page, 10, 'web-019');
    assert.deepEqual(await state(page), ['#/nodes?sort=-name&contains=web-01', 'Node descending']);

    await page.press('/');
    for (const key of ['ArrowDown', 'ArrowDown', 'Enter']) await page.press(key);
    await until('the second node', () => page.run('location.hash === "#/nodes/web-018"'));
    await page.visit('nodes?sort=nothing&page=9');
    await shows(page, 31, 'web-099');
  }));

test('quick: the overview has the worst first and equal failures in one row, and their service looks critical', () =>
  at('', async (page) => {
    await page.sees('3 checks are critical', /Changed critical shop HTTP 2 nodes .* critical Disk web-129 .* warning shop Queue . 125 nodes/);
    await shows(page, 6, 'shop HTTP', 'Disk');
    await page.sees('These rows cover 503 of the 523 checks');
    await page.click('See all services that are not passing');
    await page.sees('critical shop 0 of 130 passing');
  }));

test('a table keeps its order and its page while a row is open', () =>
  at('keys?sort=-size&page=2', async (page) => {
    await shows(page, 30, 'k029');
    await page.click('k020');
    await page.sees('k020 × 20 B');
    await shows(page, 30, 'k029');
    await page.click('Close');
    await page.seesNo('Download');
    assert.deepEqual(await state(page), ['#/keys?sort=-size&page=2', 'Size descending']);
  }));
