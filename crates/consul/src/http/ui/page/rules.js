// The rules of folders, and the mask that they put on secret values. The page asks for the rules again and again,
// because a waiting request would take one of its few connections.

import { get, signedOut } from './api.js';
import { encodingIn } from './encoding.js';
import { html } from './html.js';
import { link, place } from './place.js';
import { useWatched, watched } from './reading.js';
import { shared, useShared } from './shared.js';
import { t } from './texts.js';

/**
 * @typedef {{ Pattern: string, Format: string, Encoding: string, Schema: string }} FileRule
 * @typedef {{ Prefix: string, Versions: number, Format: string, Schema: string, Secret: boolean, Review: boolean,
 *   Inherit?: boolean, Publisher?: string, Files?: FileRule[], ProtectedBy?: string[] }} Rule
 */

const PAUSE = 5000;

/**
 * `rules` are all that the token may see. `copied` says whether copied keys are secret in their source datacenter, by prefix.
 * The longest one decides.
 */
export const folders = watched(PAUSE, async (signal) => {
  const [copied, rules] = await Promise.all(['secrecy', 'rules?extended'].map(async (route) => (await get(`/v1/folder/${route}`, signal)).data));
  return { copied, rules };
});
/** The secret keys that the user has asked to see, in this view. */
const revealed = shared([]);

place.listeners.add(() => (revealed.value = revealed.value.filter((key) => place.value.view === 'key' && place.value.name === key)));
signedOut.listeners.add(() => (revealed.value = []));

/** @returns {Rule[] | undefined} */
export function useRules() {
  return useWatched(folders).data?.rules;
}

/**
 * The rule with the longest prefix of a key or a folder, and then the inherited ones from the inside out.
 * @param {Rule[]} all
 * @param {string} name
 */
export function applying(all, name) {
  const above = all.filter(({ Prefix }) => name.startsWith(Prefix)).sort((a, b) => b.Prefix.length - a.Prefix.length);
  return above.filter((rule, at) => at === 0 || rule.Inherit);
}

/**
 * The first of these, with the protection that it inherits.
 * @param {Rule[]} all
 * @param {string} name
 * @returns {Rule | null}
 */
export function effective(all, name) {
  const applied = applying(all, name);
  const held = [...applied, ...all.filter(({ Prefix }) => applied[0]?.ProtectedBy?.includes(Prefix))];
  if (held.length < 2) return held[0] ?? null;
  return {
    ...held[0],
    Versions: Math.max(...applied.map((rule) => rule.Versions)),
    Secret: held.some((rule) => rule.Secret),
    Review: held.some((rule) => rule.Review),
    Publisher: [...new Set(held.flatMap((rule) => rule.Publisher ?? []))].join(', '),
  };
}

/**
 * The effective rule of a key or a folder. Null if there is none, and undefined while that is unknown.
 * @param {string} name
 */
export function useRule(name) {
  const all = useRules();
  return all && effective(all, name);
}

/**
 * The folders with rules whose drafts can change something in `folder`, from the outside in. A rule for all keys counts only if
 * there is no other, because it would put the drafts of all teams together.
 * @param {Rule[]} all
 * @param {string} folder
 */
export function draftFolders(all, folder) {
  const above = all.map(({ Prefix }) => Prefix).filter((prefix) => folder.startsWith(prefix)).sort((a, b) => a.length - b.length);
  return above.length > 1 ? above.filter(Boolean) : above;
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
  const above = Object.entries(useShared(folders).data?.copied ?? {}).filter(([prefix]) => key.startsWith(prefix));
  const atSource = above.sort(([a], [b]) => b.length - a.length)[0]?.[1];
  return !useShared(revealed).includes(key) && Boolean(secret || atSource || rule === undefined || rule?.Secret);
}

/**
 * The encoding that the rules name for a key, if any.
 * @param {string} key
 */
export function useEncoding(key) {
  return applying(useRules() ?? [], key).map((rule) => encodingIn(rule, key)).find(Boolean);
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
