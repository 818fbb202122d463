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
    return text.includes('\0') ? undefined : text.replaceAll('\ufffd', '\ufffd\ufffd');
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

/**
 * A text in an unknown encoding. A byte that is not UTF-8 is U+FFFD and two hexadecimal digits. `decode` doubles U+FFFD
 * itself, so different values differ.
 * @param {string} raw
 */
function escaped(raw) {
  if (raw.includes('\0')) return undefined;
  return raw.replaceAll(/[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g, (part) => {
    const bytes = Uint8Array.from(part, (char) => char.charCodeAt(0));
    return decode(bytes, 'utf-8') || Array.from(bytes, (byte) => `\ufffd${byte.toString(16)}`).join('');
  });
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
