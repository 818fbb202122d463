// Changes of access that cut off the user, or the agent of a host.

import { idOf, route } from './acl.js';
import { get } from './api.js';

/** The rule that lets a token manage access, in HCL or JSON. */
const MANAGES = /\bacl"?\s*[=:]\s*"write"/;

/**
 * Whether the signed-in token can no longer manage access after one object is replaced by `after`, or deleted without it.
 * @param {string | undefined} own The accessor of that token.
 * @param {{ tokens: any[], roles: any[] }} all
 * @param {string} id
 * @param {object} [after]
 */
export async function locksOut(own, { tokens, roles }, id, after) {
  const policiesOf = (/** @type {(one: any) => any} */ changed) => {
    const token = changed(tokens.find((one) => idOf(one) === own));
    const held = roles.filter(({ ID }) => token?.Roles?.some((role) => role.ID === ID)).map(changed);
    return [token, ...held].flatMap((one) => one?.Policies ?? []).map(({ ID }) => ID);
  };
  const [before, later] = [policiesOf((one) => one), policiesOf((one) => (one && idOf(one) === id ? after : one))];
  if (before.every((policy) => policy !== id && later.includes(policy))) return false;
  const policies = await Promise.all(later.map(async (policy) => (policy === id ? after : (await get(route('policies', policy))).data)));
  return !policies.some((policy) => MANAGES.test(policy?.Rules));
}

/**
 * The hosts whose agents use a token, as far as the servers can tell.
 * @param {{ AccessorID: string, NodeIdentities?: { NodeName: string }[] }} token
 */
export async function agentsWith({ AccessorID, NodeIdentities = [] }) {
  /** @type {{ data: { Node: string, AccessorID: string }[] }} */
  const { data: hosts } = await get('/v1/operator/hosts');
  const enrolled = hosts.filter((host) => host.AccessorID === AccessorID).map(({ Node }) => Node);
  return [...new Set([...enrolled, ...NodeIdentities.map(({ NodeName }) => NodeName)])];
}
