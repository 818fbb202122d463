// A browser and a server with access control, for a file of tests.

import assert from 'node:assert/strict';

import { Agent } from './agent.js';
import { Browser, until } from './browser.js';
import { after, before } from './hooks.js';

const ADMIN = '10000000-0000-4000-8000-000000000001';

/** Has `browser` and `agent` once the tests run. */
export const scene = {};

before(async () => {
  [scene.browser, scene.agent] = await Promise.all([Browser.start(), Agent.closed(ADMIN, `-hcl=acl { tokens { agent = "${ADMIN}" } }`)]);
});
after(() => Promise.all([scene.browser?.close(), scene.agent?.stop()]));

/** Opens a view with a token, and runs `what` there. */
export async function at(place, what, token = ADMIN) {
  const page = await scene.browser.open(`${scene.agent.url}/ui/#/${place}`, { token });
  try {
    await what(page);
    assert.deepEqual(page.complaints, []);
  } finally {
    if (process.env.PICTURES) await page.picture(`${process.env.PICTURES}/${place.replaceAll(/\W+/g, '-')}.png`);
    await page.close();
  }
}

/** Creates a token with these rules. Returns the token, and a client that uses it. */
export async function person(Description, Rules) {
  const policy = await scene.agent.put('/v1/acl/policy', { Name: Description, Rules });
  const token = await scene.agent.put('/v1/acl/token', { Description, Policies: [{ ID: policy.ID }] });
  return { ...token, policy, client: Object.assign(new Agent(scene.agent.port), { token: token.SecretID }) };
}

export async function enter(page, field, text) {
  await page.focus(field);
  await page.type(text);
}

export const holds = (page, field, text) =>
  until(`${text} in ${field}`, async () => (await page.run(`document.querySelector('${field}')?.value`)) === text);
