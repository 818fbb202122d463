// All requests of the page. No other file calls `fetch`.
//
// A browser opens only six connections to one server for all its tabs, and a waiting request occupies one of them. So a
// tab in the background does not wait for anything. And an action of the user first cancels the waiting requests of its
// tab, which continue after it. So a save always finds a free connection.

import { datacenter } from './place.js';
import { remembered, shared } from './shared.js';
import { t } from './texts.js';

/** The time for a request and its whole answer, besides the wait of a blocking query. In seconds. */
const DEADLINE = 30;

/** Why nothing is current: `{ cause, error }`, as contact.js has found it. Null while the cluster answers. */
export const outage = shared(null);

/** When the agent has last answered anything. */
export let heard = Date.now();

/** The secret of the token that all requests send. Only this tab knows it, until it is closed. */
export const token = remembered('token', '', () => sessionStorage);

/** Whether the page waits for a token. Meanwhile it reads no data. */
export const signedOut = shared(false);

/** The last refusal that can mean that the token has ended. */
export const doubt = shared(null);

/** No whole answer has come in time. */
export class Unanswered extends Error {}

/** A write may have been applied, or not. */
export class Uncertain extends Error {}

/** The agent has answered with an error. */
export class Refused extends Error {
  constructor(response, text) {
    super(text || `${response.status} ${response.statusText}`);
    this.status = response.status;
    this.headers = response.headers;
  }
}

/** Reads JSON. Flags have 64 bits, so those that a number would round become texts. */
export function parse(text) {
  return JSON.parse(text.replaceAll(/([{,]\s*"[Ff]lags"\s*:\s*)(\d{16,})/g, '$1"$2"'));
}

/** Whether an answer lacks something that the token may not see. Without a token, it says only that this is possible. */
function isFiltered({ headers }) {
  return headers.has('X-Consul-Results-Filtered-By-ACLs') || headers.has('X-Quorate-Anonymous');
}

/** Reads an answer: its JSON, its headers, and the index for the next wait. A missing key has an index, too. */
async function read(response) {
  const { headers, status } = response;
  const text = await response.text();
  const data = status === 404 || !text ? null : parse(text);
  return { data, headers, index: Number(headers.get('X-Consul-Index')), filtered: isFiltered(response) };
}

/** Sends a short request. In an outage it takes the agent's own data. */
export function get(path, signal) {
  return send(tolerant(path), { signal });
}

/** The same about the agent itself, whichever datacenter is chosen. */
export function getLocal(path, signal) {
  return send(tolerant(path), { signal, dc: '' });
}

/** Has the server compute something that changes nothing. */
export function compute(path, body, signal) {
  return send(path, { method: 'POST', body: JSON.stringify(body), signal });
}

/** The address of the leader. Empty if there is none. It needs no token, so that an ended one changes nothing. */
export async function getLeader() {
  return (await send('/v1/status/leader', { secret: '' })).data;
}

/** Sends a request for an action of the user. It cancels all waiting requests first. `message` says why a key changes. */
export async function act(method, path, body, message) {
  acting += 1;
  waits.forEach((wait) => wait.abort());
  try {
    return await send(path, { method, body, message });
  } catch (error) {
    // 502 comes from a proxy that has lost the agent.
    const isOpen = error instanceof Unanswered || error.status === 502 || error.status === 504;
    throw method !== 'GET' && isOpen ? new Uncertain(error.message) : error;
  } finally {
    acting -= 1;
    settle();
  }
}

/** Sends a request that may wait for `wait` seconds. Returns null if an action has cancelled it. Then the caller repeats it. */
export async function hold(path, wait, signal, take = read) {
  const own = new AbortController();
  waits.add(own);
  try {
    return await send(tolerant(path), { signal: AbortSignal.any([signal, own.signal]), wait }, take);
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

const isCalm = () => acting === 0 && !signedOut.value && document.visibilityState === 'visible';

/** Waits until no action is running, somebody is signed in, and the tab is visible. */
export async function calm(signal) {
  while (!isCalm() && !signal.aborted) {
    await new Promise((resolve) => {
      calmed.push(resolve);
      signal.addEventListener('abort', resolve, { once: true });
    });
  }
}

function settle() {
  if (!isCalm()) return;
  const waiting = calmed;
  calmed = [];
  waiting.forEach((resolve) => resolve());
}

signedOut.listeners.add(settle);
document.addEventListener('visibilitychange', () => {
  if (document.visibilityState === 'visible') settle();
  else waits.forEach((wait) => wait.abort());
});

const tolerant = (path) => query(path, { stale: outage.value !== null });

async function send(path, { signal, dc = datacenter, secret = token.value, message, wait = 0, ...request }, take = read) {
  // A browser removes `.` and `..` from a path, even if they are escaped. The request would be about something else.
  if (/^[^?]*\/\.\.?([/?]|$)/.test(path)) throw new Error(t('unnameable'));
  // With other characters `fetch` can fail as if nobody answered. This way the agent refuses the token.
  const headers = secret ? { 'X-Consul-Token': secret.replaceAll(/[^ -~]/g, '?') } : { 'X-Quorate-Anonymous': 'true' };
  if (message) headers['X-Quorate-Message'] = encodeURIComponent(message);
  const signals = [AbortSignal.timeout((wait + DEADLINE) * 1000), signal].filter(Boolean);
  let refusal;
  try {
    const response = await fetch(query(path, { dc }), { ...request, headers, signal: AbortSignal.any(signals), cache: 'no-store' });
    heard = Date.now();
    if (response.ok || (response.status === 404 && response.headers.has('X-Consul-Index'))) return await take(response);
    refusal = new Refused(response, (await response.text()).trim());
  } catch (error) {
    throw signal?.aborted ? error : new Unanswered(t('unanswered'), { cause: error });
  }
  // Consul's clients know these words, so they do not change.
  if (secret && refusal.status === 403 && refusal.message.includes('ACL not found')) doubt.value = refusal;
  throw refusal;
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
