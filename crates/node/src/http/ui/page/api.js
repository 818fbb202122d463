// All requests of the page. No other file calls `fetch`.
//
// A browser opens only six connections to one server for all its tabs, and a waiting request occupies one of them. So a
// tab in the background does not wait for anything. And an action of the user first cancels the waiting requests of its
// tab, which continue after it. So a save always finds a free connection.

import { datacenter } from './place.js';
import { remembered, shared } from './shared.js';
import { t } from './texts.js';

/** When the agent stopped answering. Null while it answers. */
export const lost = shared(null);

/** Whether the cluster has no leader. Then reads return the agent's own data. */
export const leaderless = shared(false);

/** The secret of the token that all requests send. Only this tab knows it, until it is closed. */
export const token = remembered('token', '', () => sessionStorage);

/** Nobody has answered. The page shows this once for all requests. */
export class Unanswered extends Error {}

/** The agent has answered with an error. */
export class Refused extends Error {
  constructor(response, text, method = 'GET') {
    super(text || `${response.status} ${response.statusText}`);
    this.status = response.status;
    this.headers = response.headers;
    this.method = method;
  }
}

/** Reads JSON. Flags have 64 bits, so those that a number would round become texts. */
export function parse(text) {
  return JSON.parse(text.replaceAll(/([{,]\s*"[Ff]lags"\s*:\s*)(\d{16,})/g, '$1"$2"'));
}

/**
 * Reads an answer: its JSON, its headers, the index for the next wait, and whether it lacks something that the token may
 * not see. A missing key has an index, too.
 */
export async function read(response) {
  const index = Number(response.headers.get('X-Consul-Index'));
  const filtered = response.headers.has('X-Consul-Results-Filtered-By-ACLs');
  return { data: response.status === 404 ? null : parse(await response.text()), headers: response.headers, index, filtered };
}

/** Sends a short request. */
export async function get(path, signal) {
  return read(await send(path, { signal }));
}

/** Sends a short request about the agent itself, whichever datacenter is chosen. */
export async function getLocal(path) {
  return read(await send(path, { dc: '' }));
}

/** Sends a request for an action of the user. It cancels all waiting requests first. `message` says why a key changes. */
export async function act(method, path, body, message) {
  acting += 1;
  waits.forEach((wait) => wait.abort());
  try {
    return await send(path, { method, body, message });
  } finally {
    acting -= 1;
    settle();
  }
}

/** Sends a request that may wait. Returns null if an action has cancelled it. Then the caller repeats it. */
export async function hold(path, signal, take = read) {
  await calm(signal);
  const own = new AbortController();
  waits.add(own);
  try {
    return await take(await send(path, { signal: AbortSignal.any([signal, own.signal]) }));
  } catch (error) {
    if (own.signal.aborted && !signal.aborted) return null;
    throw error;
  } finally {
    waits.delete(own);
  }
}

const waits = new Set();
let acting = 0;
let calmed = [];

const isCalm = () => acting === 0 && document.visibilityState === 'visible';

/** Waits until no action is running and the tab is visible. */
export function calm(signal) {
  if (isCalm() || signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    calmed.push(resolve);
    signal?.addEventListener('abort', resolve, { once: true });
  });
}

function settle() {
  if (!isCalm()) return;
  const waiting = calmed;
  calmed = [];
  waiting.forEach((resolve) => resolve());
}

document.addEventListener('visibilitychange', () => {
  if (document.visibilityState === 'visible') settle();
  else waits.forEach((wait) => wait.abort());
});

async function send(path, { signal, dc = datacenter, message, ...request }) {
  // A browser removes `.` and `..` from a path, even if they are escaped. The request would be about something else.
  if (/^[^?]*\/\.\.?([/?]|$)/.test(path)) throw new Error(t('unnameable'));
  // With other characters `fetch` can fail as if nobody answered. This way the agent refuses the token.
  const headers = token.value ? { 'X-Consul-Token': token.value.replaceAll(/[^ -~]/g, '?') } : {};
  if (message) headers['X-Quorate-Message'] = encodeURIComponent(message);
  let response;
  try {
    response = await fetch(query(path, { dc }), { ...request, headers, signal, cache: 'no-store' });
  } catch (error) {
    if (signal?.aborted) throw error;
    lost.value ??= Date.now();
    throw new Unanswered(error.message);
  }
  lost.value = null;
  if (response.ok || (response.status === 404 && response.headers.has('X-Consul-Index'))) return response;
  throw new Refused(response, (await response.text()).trim(), request.method);
}

/** The path of a key. Slashes are escaped, because a browser would turn `a/../b` into `b`. */
export function keyPath(route, key) {
  return `${route}${encodeURIComponent(key)}`;
}

/** Adds parameters to a path. Leaves out those without a value. */
export function query(path, parameters) {
  const filled = Object.entries(parameters).filter(
    ([, value]) => value !== undefined && value !== '' && value !== false,
  );
  const text = new URLSearchParams(filled.map(([name, value]) => [name, value === true ? '' : value])).toString();
  return text ? `${path}${path.includes('?') ? '&' : '?'}${text}` : path;
}
