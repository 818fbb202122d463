// A folder as a unit: its content, the changes between two contents, and the request that writes them.

import { act, get, keyPath, query } from './api.js';
import { isLockKey } from './commands.js';
import { t } from './texts.js';

/**
 * @typedef {{ Key: string, Value: string | null, Flags: number | string, Secret?: boolean }} Entry `Value` is in base64.
 * @typedef {{ Revision: number, Keys: Entry[] }} Content
 * @typedef {{ key: string, before?: Entry, after?: Entry }} Change A side is missing where the key does not exist.
 * @typedef {{ Prefix: string, Name: string, Base: number, Revision: number, Time: string, Author: string,
 *   Accessor: string, Message: string, Canary: string, Keys: number }} Draft
 */

/**
 * The path of a route for folders.
 * @param {string} route
 * @param {string} folder
 * @param {Record<string, string | number | undefined>} [parameters]
 */
export function folderPath(route, folder, parameters = {}) {
  return query(keyPath(`/v1/folder/${route}/`, folder), parameters);
}

/**
 * @param {string} folder
 * @param {{ at?: number, draft?: string }} [parameters]
 * @returns {Promise<Content>}
 */
export async function content(folder, parameters) {
  return (await get(folderPath('content', folder, parameters))).data;
}

/**
 * @param {Entry} [one]
 * @param {Entry} [other]
 */
function same(one, other) {
  if (!one || !other) return !one && !other;
  return (one.Value ?? '') === (other.Value ?? '') && String(one.Flags) === String(other.Flags);
}

/**
 * What turns one list of keys into the other, by name.
 * @param {Entry[]} from
 * @param {Entry[]} to
 * @returns {Change[]}
 */
export function changesBetween(from, to) {
  const [before, after] = [from, to].map((keys) => new Map(keys.map((one) => [one.Key, one])));
  return [...new Set([...before.keys(), ...after.keys()])]
    .sort()
    .map((key) => ({ key, before: before.get(key), after: after.get(key) }))
    .filter((change) => !same(change.before, change.after));
}

/**
 * The same without the keys of locks and semaphores, which a write must not take from their holders.
 * @param {Entry[]} from
 * @param {Entry[]} to
 * @returns {Change[]}
 */
export function changesToWrite(from, to) {
  return changesBetween(from, to).filter(({ before, after }) => !isLockKey(before) && !isLockKey(after));
}

/**
 * A key with this text or these bytes.
 * @param {string} key
 * @param {string | Uint8Array} value
 * @param {number | string} [flags]
 * @returns {Entry}
 */
export function entryOf(key, value, flags = 0) {
  const bytes = typeof value === 'string' ? new TextEncoder().encode(value) : value;
  return { Key: key, Value: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')), Flags: flags };
}

/**
 * JSON in which flags are numbers again. `parse` in api.js has turned the large ones into texts.
 * @param {unknown} value
 * @param {string} [indent]
 */
export function stringify(value, indent) {
  return JSON.stringify(value, null, indent).replaceAll(/([{,]\s*"[Ff]lags":\s*)"(\d+)"/g, '$1$2');
}

/**
 * Writes changes as one revision, or stores them as a draft. The server refuses if the folder is newer than `Base`.
 * @param {string} folder
 * @param {Change[]} changes
 * @param {{ Base: number, Message: string, Draft?: string, Canary?: string }} head
 * @param {number} [cas] The revision of the draft that this one replaces, or 0 for none.
 */
export function push(folder, changes, head, cas) {
  const set = changes.flatMap(({ key, after }) => (after ? [{ Key: key, Value: after.Value ?? '', Flags: after.Flags }] : []));
  const gone = changes.filter(({ after }) => !after).map(({ key }) => key);
  return act('PUT', folderPath('content', folder, { cas }), stringify({ ...head, Set: set, Delete: gone }));
}

/**
 * The changes of a draft, against the folder as it is now.
 * @param {Draft} draft
 * @returns {Promise<{ changes: Change[], revision: number }>}
 */
export async function changesOf(draft) {
  const [now, laid] = await Promise.all([content(draft.Prefix), content(draft.Prefix, { draft: draft.Name })]);
  // Otherwise somebody else's change would look like a part of the draft.
  if (now.Revision !== laid.Revision) throw new Error(t('folder.changed'));
  return { changes: changesBetween(now.Keys, laid.Keys), revision: now.Revision };
}

/**
 * Stores changes in a draft. The server replaces a draft of the same name, so its other changes are sent again. It
 * refuses if that draft has keys that the token may not write.
 * @param {string} folder
 * @param {Change[]} changes
 * @param {{ Message: string, Draft: string, Canary: string }} head
 * @param {number} seen The revision of the draft that the user was told about, or 0. Another one is not replaced.
 */
export async function addToDraft(folder, changes, head, seen) {
  const [now, { data: drafts }] = await Promise.all([content(folder), get(folderPath('drafts', folder))]);
  const current = new Map(now.Keys.map((one) => [one.Key, one]));
  if (changes.some(({ key, before }) => !same(before, current.get(key)))) throw new Error(t('folder.changed'));
  const old = drafts.find((/** @type {Draft} */ one) => one.Prefix === folder && one.Name === head.Draft);
  if ((old?.Revision ?? 0) !== seen) throw new Error(t('draft.changed', { name: head.Draft }));
  if (!old) return push(folder, changes, { ...head, Base: now.Revision }, seen);
  const others = await changesOf(old);
  if (old.Base < now.Revision) throw new Error(t('draft.old.add', { name: old.Name }));
  const all = new Map([...others.changes, ...changes].map((change) => [change.key, change]));
  return push(folder, [...all.values()], { ...head, Message: head.Message || old.Message, Base: now.Revision }, seen);
}
