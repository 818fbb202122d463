// The commands that the page offers for a lock, a key, a service or a host. `tests/system/page/` runs them.

/** The flags by which clients recognize the keys of a lock and of a semaphore, as the page reads them. */
const LOCK_FLAGS = String(0x2ddccbc058a50c18n);
const SEMAPHORE_FLAGS = String(0xe0f69a2baa414de0n);

/** @typedef {{ Key: string, Flags: number | string, Value: string | null, Session?: string }} Entry */

/**
 * Whether a key belongs to a lock or a semaphore.
 * @param {Entry} [entry]
 */
export function isLockKey(entry) {
  return entry?.Flags === LOCK_FLAGS || entry?.Flags === SEMAPHORE_FLAGS;
}

/**
 * One word for a shell.
 * @param {string} word
 */
function quoted(word) {
  return /^[\w./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/**
 * A command line. It names the datacenter, because the reader's own agent can be in another one than that of the page.
 * @param {string} command
 * @param {string} datacenter
 * @param {string[]} operands
 */
export function commandLine(command, datacenter, ...operands) {
  const end = operands[0].startsWith('-') ? ['--'] : [];
  return ['quorate', command, `-datacenter=${quoted(datacenter)}`, ...end, ...operands.map(quoted)].join(' ');
}

/**
 * The command that starts or ends the maintenance of an instance, on its node. Without an id, that of the node.
 * @param {string | undefined} id
 * @param {boolean} enable
 */
export function maintenanceCommand(id, enable) {
  return `quorate maint ${enable ? '-enable' : '-disable'}${id ? ` -service=${quoted(id)}` : ''}`;
}

/**
 * The command that starts a new host.
 * @param {string} token A join token.
 */
export function joinCommand(token) {
  return `QUORATE_JOIN_TOKEN=${quoted(token)} quorate agent -data-dir /var/lib/quorate`;
}

/**
 * The command that requests a URL. It takes the token and the CA from the variables of `admin.env`, so that it has no secret.
 * @param {string} url
 * @param {boolean} needsToken
 */
export function curlCommand(url, needsToken) {
  // Unlike --cacert, this variable may be empty, as for a certificate that the system trusts.
  const ca = url.startsWith('https:') ? 'CURL_CA_BUNDLE="$CONSUL_CACERT" ' : '';
  return ca + `curl ${needsToken ? '-H "X-Consul-Token: $CONSUL_HTTP_TOKEN" ' : ''}${quoted(url)}`;
}

/**
 * The PREFIX with which `quorate lock` uses this key or one beside it. Undefined if there is none: the command removes
 * slashes from both ends, and nobody can paste a control character.
 * @param {string} key
 */
export function lockPrefix(key) {
  return /\p{Cc}/u.test(key) ? undefined : /^([^/](?:.*[^/])?)\/[^/]+$/.exec(key)?.[1];
}

/**
 * The number of holders that the value of a semaphore's PREFIX/.lock allows.
 * @param {Entry} entry
 */
function limitOf({ Value }) {
  try {
    return JSON.parse(atob(Value ?? '')).Limit;
  } catch {
    return undefined;
  }
}

/**
 * The command that contends with the holder of a key. Undefined if `quorate lock` would take another lock, or refuse.
 * @param {Entry} held
 * @param {Entry} lock PREFIX/.lock
 * @param {string} datacenter
 */
export function lockCommand(held, lock, datacenter) {
  const prefix = lockPrefix(held.Key);
  if (!prefix || lock.Key !== `${prefix}/.lock`) return undefined;
  if (held.Key === lock.Key) {
    const isLock = lock.Flags === LOCK_FLAGS || (lock.Flags === 0 && !lock.Value);
    return isLock ? commandLine('lock', datacenter, prefix, './run.sh') : undefined;
  }
  const isContender = held.Key === `${prefix}/${held.Session}` && lock.Flags === SEMAPHORE_FLAGS;
  const limit = isContender ? limitOf(lock) : undefined;
  // With -n=1 the command takes a lock, and no semaphore.
  return Number.isSafeInteger(limit) && limit > 1 ? commandLine(`lock -n=${limit}`, datacenter, prefix, './run.sh') : undefined;
}
