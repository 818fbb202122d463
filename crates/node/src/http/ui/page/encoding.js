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
  const text = (encoding ? decode(bytes, encoding) : undefined) ?? decode(bytes, detect(bytes, atob(entry.Value ?? '')));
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

/** @param {Uint8Array} bytes @param {string} raw The same bytes, each as a character. */
function detect(bytes, raw) {
  if (/^(\xff\xfe|[^\0]\0)/.test(raw)) return 'utf-16le';
  if (/^(\xfe\xff|\0[^\0])/.test(raw)) return 'utf-16be';
  const declared = /^<\?xml[^>]*encoding\s*=\s*["'](?!utf-16)([^"']+)/i.exec(raw.slice(0, 200))?.[1];
  if (declared && decode(new Uint8Array(), declared) === '') return declared;
  if (raw.startsWith('\xef\xbb\xbf') || decode(bytes, 'utf-8') !== undefined) return 'utf-8';
  const isChinese = /[\x80-\xff]{4}|(?<![A-Za-z\x80-\xff])[\x80-\xff]{2}(?![A-Za-z\x80-\xff])/.test(raw);
  return isChinese && decode(bytes, 'gb18030') !== undefined ? 'gb18030' : 'windows-1252';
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
