// A folder as a unit: its content, the changes between two contents, and the request that writes them.

import { act, get, keyPath, query } from './api.js';
import { isLockKey } from './commands.js';
import { t } from './texts.js';

/**
 * @typedef {{ Key: string, Value: string | null, Flags: number | string, Secret?: boolean }} Entry `Value` is in base64.
 * @typedef {{ Revision: number, Keys: Entry[], Locks?: { Key: string }[], filtered?: boolean }} Content `Keys` lacks the keys of locks.
 * @typedef {{ Revision: number, Skipped?: string[] }} Written
 * @typedef {{ key: string, before?: Entry, after?: Entry }} Change A side is missing where the key does not exist.
 * @typedef {Change & { merged: boolean, conflict: string, marked: string | null, skipped: boolean }} Previewed A key of a draft.
 * @typedef {{ Prefix: string, Name: string, Base: number, Revision: number, Time: string, Author: string,
 *   Accessor: string, Message: string, Canary: string, Keys: number }} Draft
 */

/**
 * The path of a route for folders.
 * @param {string} route
 * @param {string} folder
 * @param {Record<string, string | number | boolean | undefined>} [parameters]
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
  const { data, filtered } = await get(folderPath('content', folder, parameters));
  return { ...data, filtered };
}

/**
 * The same for an action that a part of the folder would spoil: it fails if keys are hidden, or if the data can be old.
 * @param {string} folder
 * @param {{ at?: number }} [parameters]
 * @returns {Promise<Content>}
 */
export async function wholeContent(folder, parameters) {
  const { data, filtered } = await act('GET', folderPath('content', folder, parameters));
  if (filtered) throw new Error(t('folder.partial'));
  return data;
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
 * The names of the keys of locks. During an upgrade, the servers still list them among the files.
 * @param {Pick<Content, 'Keys' | 'Locks'>} content
 */
export function locksOf({ Keys, Locks = [] }) {
  return [...Locks, ...Keys.filter(isLockKey)].map(({ Key }) => Key);
}

/**
 * Says that a change leaves these keys alone.
 * @param {string[]} keys
 */
export function skippedText(keys) {
  return t('lock.skipped', { n: keys.length, names: keys.join(', ') });
}

/**
 * The news of a write, with the keys that the servers have skipped.
 * @param {string} text
 * @param {Written} [written]
 */
export function withSkipped(text, written) {
  return written?.Skipped ? `${text} ${skippedText(written.Skipped)}` : text;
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
 * @param {{ cas: number, overwrite?: boolean, merge?: string }} [draft] The revision of the draft that gets the changes, or 0 for a new one.
 * @returns {Promise<Written>}
 */
export async function push(folder, changes, head, draft) {
  const set = changes.flatMap(({ key, after }) => (after ? [{ Key: key, Value: after.Value ?? '', Flags: after.Flags }] : []));
  const gone = changes.filter(({ after }) => !after).map(({ key }) => key);
  const path = draft?.cas ? folderPath('amend', folder, draft) : folderPath('content', folder, { cas: draft?.cas });
  return (await act('PUT', path, stringify({ ...head, Set: set, Delete: gone }))).data;
}

/**
 * What publishing a draft would do now. `merge` is the digest that approves this result.
 * @param {Draft} draft
 * @returns {Promise<{ changes: Previewed[], conflicts: Previewed[], merge: string, contributed: boolean, filtered: boolean }>}
 */
export async function preview(draft) {
  const { data, filtered } = await get(folderPath('draft', draft.Prefix, { name: draft.Name }));
  if (data?.DraftRevision !== draft.Revision) throw new Error(t('folder.changed'));
  const all = data.Keys.map(({ Key, Before, After, Merged, Conflict, Marked, Skipped }) => ({
    key: Key,
    before: Before ?? undefined,
    after: After ?? undefined,
    merged: Merged,
    conflict: Conflict,
    marked: Marked,
    skipped: Boolean(Skipped),
  }));
  return {
    changes: all.filter((one) => !one.conflict && !same(one.before, one.after)),
    conflicts: all.filter((one) => one.conflict),
    merge: data.Merge,
    contributed: data.Contributed,
    filtered,
  };
}

/**
 * Stores changes in a draft. The server refuses a key that the draft changes too, unless they `overwrite` it. `merge` approves
 * the merged values that the draft's preview has shown.
 * @param {string} folder
 * @param {Change[]} changes
 * @param {{ Message: string, Draft: string, Canary: string }} head
 * @param {{ cas: number, overwrite?: boolean, merge?: string }} draft The revision that the user was told about, or 0. Another one stays.
 */
export async function addToDraft(folder, changes, head, draft) {
  const [now, { data: drafts }] = await Promise.all([content(folder), get(folderPath('drafts', folder))]);
  const current = new Map(now.Keys.map((one) => [one.Key, one]));
  const locks = new Set(locksOf(now));
  const overtaken = changes.find(({ key, before }) => !locks.has(key) && !same(before, current.get(key)));
  if (overtaken) throw new Error(changes.length === 1 && !overtaken.before ? t('new.taken') : t('folder.changed'));
  const old = drafts.find((/** @type {Draft} */ one) => one.Prefix === folder && one.Name === head.Draft);
  if ((old?.Revision ?? 0) !== draft.cas) throw new Error(t('draft.changed', { name: head.Draft }));
  return push(folder, changes, { ...head, Message: head.Message || (old?.Message ?? ''), Base: now.Revision }, draft);
}
