// Whether the cluster answers. A blocking query is as silent when its agent hangs as when nothing changes. So the page asks
// for the leader again and again, and its data counts as current only for a short time after each answer.

import { Refused, getLeader, heard, outage } from './api.js';

/** @typedef {{ cause: 'agent' | 'servers' | 'leaderless', error?: Error }} Outage */

/** The pause between two questions, in milliseconds. */
const PAUSE = 2000;
/** For how long an answer counts, in milliseconds. An agent without a server needs seven seconds to say so. */
const LEASE = 10_000;

/** @type {number | undefined} When the agent has last named a leader. */
export let confirmed;

/** @type {Outage | null} What the last question has found. */
let found = null;
let asked = Date.now();
let isAsking = false;

export function watchContact() {
  // A clock, and no timeout, so that the data of a laptop that wakes up is old at once.
  setInterval(() => (judge(), ask()), PAUSE);
  document.addEventListener('visibilitychange', ask);
  ask();
}

async function ask() {
  if (isAsking || document.visibilityState !== 'visible') return;
  isAsking = true;
  try {
    found = (await getLeader()) ? null : { cause: 'leaderless' };
    if (!found) confirmed = Date.now();
  } catch (error) {
    found = { cause: error instanceof Refused ? 'servers' : 'agent', error };
  }
  [asked, isAsking] = [Date.now(), false];
  judge();
}

function judge() {
  const isOver = (/** @type {number} */ time) => Date.now() - time > LEASE;
  // An agent that answers other requests, but not this one, waits for the servers.
  /** @type {Outage | null} */
  const now = isOver(heard) ? { cause: 'agent' } : (found ?? (isOver(asked) ? { cause: 'servers' } : null));
  if (now?.cause !== outage.value?.cause || now?.error?.message !== outage.value?.error?.message) outage.value = now;
}
