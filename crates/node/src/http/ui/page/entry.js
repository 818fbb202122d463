// Reads and writes the values of keys.

import { act, get, keyPath, query } from './api.js';
import { t } from './texts.js';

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
  const windows = /\r\n/.test(text) && !/[^\r]\n/.test(text);
  return { bytes, text: text.replaceAll('\r\n', '\n'), windows, mixed: !windows && text.includes('\r') };
}

/**
 * Writes a value if the key still has this index. 0 means that the key must not exist. Returns whether it was written.
 */
export async function write(key, body, cas, flags = 0, message = '') {
  const answer = await act('PUT', query(keyPath('/v1/kv/', key), { cas, flags: flags || undefined }), body, message);
  return answer.json();
}

/**
 * Writes a value if the key still has the text `base`. Its index can have changed without the text, because the lock
 * has a new holder, or because this page has just saved it. Returns whether the value was written.
 */
export async function replace(key, body, { index, base }, flags, message) {
  for (let at = index; ;) {
    if (await write(key, body, at, flags, message)) return true;
    const now = (await get(keyPath('/v1/kv/', key))).data?.[0];
    if (!now || now.ModifyIndex === at || opened(now).text !== base) return false;
    at = now.ModifyIndex;
  }
}

/** The message about restoring an old value. */
export async function restored(writing) {
  try {
    return (await writing) ? t('restored') : t('key.changed');
  } catch (error) {
    return error.message;
  }
}

/** The folder of a key: everything up to its last slash. */
export function folderOf(key) {
  return key.slice(0, key.lastIndexOf('/') + 1);
}
