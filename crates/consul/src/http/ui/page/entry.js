// Reads and writes the values of keys.

import { act, get, keyPath, query } from './api.js';
import { t } from './texts.js';

/** The entry of a key in an answer. If there is no `a//b` or `/a/b`, the server answers with `a/b`. */
export function named(key, { data }) {
  return data?.find(({ Key }) => Key === key);
}

/** Decodes a value: its bytes, and its text if it is text. */
export function opened(entry) {
  const bytes = Uint8Array.from(atob(entry?.Value ?? ''), (char) => char.charCodeAt(0));
  let text;
  try {
    text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return { bytes };
  }
  // eslint-disable-next-line no-control-regex
  if (/[\0-\x08\x0e-\x1a\x1c-\x1f]/.test(text)) return { bytes };
  // A text field has only one kind of line break. Saving restores the original kind.
  const windows = /\r\n/.test(text) && !/(^|[^\r])\n/.test(text);
  const plain = text.replaceAll('\r\n', '\n');
  return { bytes, text: plain, windows, mixed: (windows ? plain : text).includes('\r') };
}

/** The text of a field, with the line breaks of the entry that it replaces. */
export function bodyOf(text, entry) {
  return opened(entry).windows ? text.replaceAll('\n', '\r\n') : text;
}

/**
 * Writes a value if the key still has this index. 0 means that the key must not exist. Returns whether it was written.
 */
export async function write(key, body, cas, flags = 0, message = '') {
  return (await act('PUT', query(keyPath('/v1/kv/', key), { cas, flags: flags || undefined }), body, message)).data;
}

/**
 * Writes a text if the key still has the text `base`. Its index can have changed without the text, because the lock
 * has a new holder, or because this page has just saved it. The key keeps the flags and the line breaks that it has
 * then. `entry` is what the user has seen. Returns whether the text was written.
 */
export async function replace(key, text, { index, base }, entry, message) {
  for (let [at, now] = [index, entry]; ;) {
    if (await write(key, bodyOf(text, now), at, now?.Flags, message)) return true;
    now = named(key, await get(keyPath('/v1/kv/', key)));
    const theirs = opened(now);
    // An attempt whose answer was lost has written it.
    if (now && theirs.text === text) return true;
    if (!now || now.ModifyIndex === at || theirs.text !== base) return false;
    // Equal texts say nothing about bytes that a field cannot hold.
    if ((base === undefined || theirs.mixed) && now.Value !== entry?.Value) return false;
    at = now.ModifyIndex;
  }
}

/** Fails unless a conditional write was made. */
export async function demand(writing) {
  if (!(await writing)) throw new Error(t('key.changed'));
}

/** The folder of a key: everything up to its last slash. */
export function folderOf(key) {
  return key.slice(0, key.lastIndexOf('/') + 1);
}
