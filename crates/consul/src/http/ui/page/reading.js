// The state of what a view has read. All data of the page comes through `useReading` or `useWatched`, which report its state.
// standing.js draws that state above the view, so a view draws only data, and handles no errors.

import { Refused, Unanswered, calm, outage, signedOut } from './api.js';
import { confirmed } from './contact.js';
import { useEffect, useLayoutEffect, useMemo, useState } from './html.js';
import { shared, sleep, useShared } from './shared.js';

/**
 * @typedef {object} Answer
 * @property {any} [data]
 * @property {boolean} [filtered] It lacks what the token may not see.
 * @property {string} [path]
 * @property {number} [index]
 *
 * @typedef {Answer & { state: State, error?: Error & { status?: number }, since?: number }} Reading
 * @typedef {'loading' | 'fresh' | 'old' | 'hidden' | 'unknown'} State Only `fresh` and `old` have data. That of `old` was
 *   confirmed at `since`.
 *
 * @typedef {(signal: AbortSignal, tell: (answer: Answer) => void) => Promise<number | void>} Step Reads once. It returns the
 *   pause before its next call, in milliseconds, or nothing after the last one.
 *
 * @typedef {object} Options
 * @property {string | false} [hidden] What to say if the token lacks a permission. False if the view is whole without this.
 * @property {boolean} [keeps] The last answer stays while other inputs are read.
 */

/** The first and the longest pause after a failure, in milliseconds. */
const [RETRY, PATIENCE] = [500, 4000];

/** @type {Reading} */
const LOADING = { state: 'loading' };

/** The readings of the current view that are not fresh and whole, each with its option `hidden`. */
export const flawed = shared([]);
/** Whether the view shows data that can have changed. */
export const isOld = shared(false);
/** Whether the view lacks something that the token may not see. */
export const isPartial = shared(false);

/** @type {(reading: Reading) => boolean} */
export const lacksPermission = ({ state, filtered }) => state === 'hidden' || Boolean(filtered);

for (const { listeners } of [flawed, outage]) {
  listeners.add(() => {
    isOld.value = outage.value !== null || flawed.value.some(({ state }) => state === 'old');
    isPartial.value = flawed.value.some(lacksPermission);
  });
}

/** @type {(error: Error) => boolean} Whether the same request can succeed in a moment. */
export const isTransient = (error) => error instanceof Unanswered || (error instanceof Refused && (error.status >= 500 || error.status === 429));

/** @type {(last: Reading, error: Error & { status?: number }) => Reading} */
function failed(last, error) {
  if (error.status === 403) return { state: 'hidden', error };
  if (!isTransient(error) || last.data === undefined) return { state: 'unknown', error };
  return { ...last, state: 'old', error, since: last.since ?? confirmed };
}

/**
 * Repeats a step until it is done or `signal` ends it, and publishes each reading.
 * @param {Step} step
 * @param {AbortSignal} signal
 * @param {Reading} last
 * @param {(reading: Reading) => void} publish
 */
async function follow(step, signal, last, publish) {
  const tell = (/** @type {Reading} */ reading) => signal.aborted || publish((last = reading));
  for (let retry = RETRY; ; ) {
    await calm(signal);
    if (signal.aborted) return;
    let pause;
    try {
      pause = await step(signal, (answer) => tell({ ...answer, state: 'fresh' }));
      retry = RETRY;
    } catch (error) {
      tell(failed(last, error));
      // A permission can be granted meanwhile. Any other refusal would only come again.
      if (!isTransient(error) && error.status !== 403) return;
      [pause, retry] = [retry, Math.min(2 * retry, PATIENCE)];
    }
    if (typeof pause !== 'number') return;
    await sleep(pause, signal);
  }
}

/** @type {(reading: Reading, hidden: Options['hidden']) => Reading} */
function useReported(reading, hidden) {
  const isFlawed = lacksPermission(reading) ? hidden !== false : Boolean(reading.error);
  // At once, so that no frame has the data without its state.
  useLayoutEffect(() => {
    if (!isFlawed) return undefined;
    const entry = { ...reading, hidden };
    flawed.value = [...flawed.value, entry];
    return () => (flawed.value = flawed.value.filter((other) => other !== entry));
  }, [isFlawed && reading, hidden]);
  return reading;
}

/**
 * Reads for as long as a component is drawn. `begin` makes the step, anew when one of `inputs` changes. Without a step
 * nothing is read.
 * @param {() => Step | false | undefined} begin
 * @param {unknown[]} inputs
 * @param {Options} [options]
 * @returns {Reading}
 */
export function useReading(begin, inputs, { hidden, keeps } = {}) {
  const [latest, setLatest] = useState({ reading: LOADING, step: undefined });
  const step = useMemo(begin, inputs);
  const own = latest.step === step ? latest.reading : LOADING;
  // When an outage begins or ends, the waiting requests are lost. What is read only once stays.
  const [isCut, [isDone, setDone]] = [useShared(outage) !== null, useState()];
  useEffect(() => {
    if (!step || (isDone === step && own.state === 'fresh')) return undefined;
    const leave = new AbortController();
    follow(step, leave.signal, own, (reading) => setLatest({ reading, step })).then(() => leave.signal.aborted || setDone(() => step));
    return () => leave.abort();
  }, [step, isCut]);
  return useReported(keeps && step ? latest.reading : own, hidden);
}

/**
 * A reading that many views use, so that the page repeats it for as long as it is open. `again` reads at once.
 * @param {number} pause In milliseconds.
 * @param {(signal: AbortSignal) => Promise<unknown>} task
 */
export function watched(pause, task) {
  const source = shared(LOADING);
  let leave = new AbortController();
  /** @type {Step} */
  const step = async (signal, tell) => (tell({ data: await task(signal) }), pause);
  const publish = (/** @type {Reading} */ next) => {
    const isSame = next.state === 'fresh' && source.value.state === 'fresh' && JSON.stringify(next.data) === JSON.stringify(source.value.data);
    if (!isSame) source.value = next;
  };
  const again = () => {
    leave.abort();
    const { signal } = (leave = new AbortController());
    // Unlike the reading of a view, nothing would ever begin this one anew.
    follow(step, signal, source.value, publish).then(() => sleep(PATIENCE, signal)).then(() => signal.aborted || again());
  };
  // The next token can see less.
  signedOut.listeners.add(() => ((source.value = LOADING), again()));
  outage.listeners.add(again);
  queueMicrotask(again);
  return Object.assign(source, { again });
}

/** @type {(source: ReturnType<typeof watched>, options?: Options) => Reading} */
export function useWatched(source, { hidden } = {}) {
  return useReported(useShared(source), hidden);
}
