// The rules of folders, and the mask that they put on secret values. The page asks for the rules again and again,
// because a waiting request would take one of its few connections.

import { get, leaderless, query } from './api.js';
import { encodingIn } from './encoding.js';
import { html } from './html.js';
import { repeat } from './live.js';
import { link, place } from './place.js';
import { shared, useShared } from './shared.js';
import { t } from './texts.js';

/** @typedef {{ Prefix: string, Versions: number, Format: string, Schema: string, Secret: boolean, Review: boolean }} Rule */

const PAUSE = 5000;

/** All rules that the token may see. Undefined until they are known. */
const rules = shared(undefined);
/** The secret keys that the user has asked to see, in this view. */
const revealed = shared([]);

place.listeners.add(() => (revealed.value = revealed.value.filter((key) => place.value.view === 'key' && place.value.name === key)));

export function watchRules() {
  repeat(PAUSE, loadRules);
}

export async function loadRules() {
  let found;
  try {
    found = (await get(query('/v1/folder/rules', { stale: leaderless.value, extended: true }))).data;
  } catch (error) {
    // Servers of an earlier release have no rules.
    if (error.status !== 404) throw error;
  }
  if (JSON.stringify(found ?? []) !== JSON.stringify(rules.value)) rules.value = found ?? [];
}

/**
 * The rule with the longest prefix of a key or a folder. Null if there is none, and undefined while that is unknown.
 * @param {string} name
 * @returns {Rule | null | undefined}
 */
export function useRule(name) {
  /** @type {Rule[] | undefined} */
  const all = useShared(rules);
  return all && (all.filter(({ Prefix }) => name.startsWith(Prefix)).sort((a, b) => b.Prefix.length - a.Prefix.length)[0] ?? null);
}

/** @param {string} key */
export function reveal(key) {
  revealed.value = [...revealed.value, key];
}

/**
 * Whether the value of a key must be masked. It is while the rules are unknown.
 * @param {string} key
 * @param {boolean} [secret] What an answer has said about the key.
 */
export function useMasked(key, secret) {
  const rule = useRule(key);
  return !useShared(revealed).includes(key) && Boolean(secret || rule === undefined || rule?.Secret);
}

/**
 * The encoding that the rules name for a key, if any.
 * @param {string} key
 */
export function useEncoding(key) {
  const enclosing = (useShared(rules) ?? []).filter(({ Prefix }) => key.startsWith(Prefix)).sort((a, b) => b.Prefix.length - a.Prefix.length);
  return enclosing.filter((rule, depth) => depth === 0 || rule.Inherit).map((rule) => encodingIn(rule, key)).find(Boolean);
}

export const MASK = '••••••••';

/**
 * Draws what contains the value of a key, or a mask with a button.
 * @param {{ name: string, secret?: boolean, children: unknown }} properties
 */
export function Secret({ name, secret, children }) {
  const known = useRule(name) !== undefined;
  if (!useMasked(name, secret)) return children;
  return html`<p class="masked ${known ? '' : 'late'}">
    <span aria-hidden="true">${MASK}</span>
    <span class="faint">${known && t('secret')}</span>
    <button type="button" class="end" onClick=${() => reveal(name)}>${t('secret.show')}</button>
  </p>`;
}

/**
 * Says that a folder keeps no versions, and leads to its rule.
 * @param {{ folder: string }} properties
 */
export function Unversioned({ folder }) {
  const rule = useRule(folder);
  if (rule === undefined || rule?.Versions > 0) return null;
  return html`<p class="notice">${t('unversioned')} <a href=${link('keys', folder, { show: 'rule' })}>${t('unversioned.offer')}</a></p>`;
}
