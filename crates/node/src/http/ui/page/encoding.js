// Which text the bytes of a value are, for differences. It decides as the servers do in `validation/encoding.rs`.

import { opened } from './entry.js';
import { t } from './texts.js';
import { bytes as size } from './time.js';

/**
 * The text of an entry, or a line that stands for bytes that are no text.
 * @param {{ Value: string | null }} entry
 * @param {string} [encoding] What its rule says. The value can be older than the rule.
 */
export function textOf(entry, encoding) {
  const { bytes } = opened(entry);
  const raw = atob(entry.Value ?? '');
  const text = (encoding ? decode(bytes, encoding) : undefined) ?? decode(bytes, stated(raw) ?? 'utf-8') ?? escaped(raw);
  return text?.replaceAll('\r\n', '\n') ?? `${t('value.binary.short', { size: size(bytes.length) })} #${checksum(bytes)}`;
}

/** @param {Uint8Array} bytes @param {string} encoding */
function decode(bytes, encoding) {
  try {
    const text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
    return text.includes('\0') ? undefined : text;
  } catch {
    return undefined;
  }
}

/** The encoding that a value itself names. @param {string} raw Its bytes, each as a character. */
function stated(raw) {
  if (raw.startsWith('\xff\xfe')) return 'utf-16le';
  if (raw.startsWith('\xfe\xff')) return 'utf-16be';
  const declared = /^<\?xml[^>]*encoding\s*=\s*["'](?!utf-16)([^"']+)/i.exec(raw.slice(0, 200))?.[1];
  return declared && decode(new Uint8Array(), declared) === '' ? declared : undefined;
}

/** A text in an unknown encoding, with `\xNN` for each byte beyond ASCII, so that different values differ. @param {string} raw */
function escaped(raw) {
  return raw.includes('\0') ? undefined : raw.replaceAll(/[\x80-\xff]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`);
}

/** FNV-1a, so that two values of one size do not look the same. @param {Uint8Array} bytes */
function checksum(bytes) {
  return (bytes.reduce((sum, byte) => Math.imul(sum ^ byte, 0x01000193), 0x811c9dc5) >>> 0).toString(16);
}

/**
 * The encoding that a rule names for a key, if any.
 * @param {{ Prefix: string, Files?: { Pattern: string, Encoding: string }[] }} rule
 * @param {string} key
 */
export function encodingIn({ Prefix, Files }, key) {
  const path = key.slice(Prefix.lastIndexOf('/') + 1);
  return Files?.find(({ Pattern }) => expression(Pattern).test(path))?.Encoding;
}

/** A file pattern, as `api/glob.rs` defines it. @param {string} pattern */
function expression(pattern) {
  const name = pattern.replace(/\/+$/, '');
  const wildcards = { '**/': '(.*/)?', '**': '.*', '*': '[^/]*' };
  const body = name.replace(/^\/+/, '').replaceAll(/\*\*\/?|\W/g, (part) => wildcards[part] ?? `\\${part}`);
  return new RegExp(`${name.includes('/') ? '^' : '(^|/)'}${body}${name === pattern ? '(/|$)' : '/'}`, 's');
}
