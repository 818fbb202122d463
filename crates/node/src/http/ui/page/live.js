// Keeps data current with blocking queries: the first answer comes at once, and the next ones after each change.

import { calm, get, hold, leaderless, query } from './api.js';
import { useEffect, useState } from './html.js';
import { useShared } from './shared.js';

/** The shortest pause between two answers, in milliseconds. Nobody reads faster. */
const REST = 250;
/** The longest pause while the agent does not answer, in milliseconds. */
const PATIENCE = 4000;
/** The pause between two requests for a path without blocking queries, in milliseconds. */
const POLL = 5000;

/**
 * The current answer of a path: `data`, or the `error` of the last attempt, and the `path` of the data. The old data
 * stays until another path has answered.
 */
export function useLive(path, wait = '60s') {
  const [state, setState] = useState({});
  const stale = useShared(leaderless);
  useEffect(() => {
    if (!path) return undefined;
    const leave = new AbortController();
    const tell = (news) => setState((old) => ({ ...old, error: undefined, ...news }));
    follow(query(path, { stale }), wait, leave.signal, tell);
    return () => leave.abort();
  }, [path, wait, stale]);
  return state;
}

/** The same for a path without blocking queries. `again` asks at once. A refusal removes the old data. */
export function usePolled(path) {
  const [state, setState] = useState({});
  const [round, setRound] = useState(0);
  useEffect(() => {
    if (!path) return undefined;
    const leave = new AbortController();
    const poll = async ({ signal }) => {
      while (!signal.aborted) {
        await get(query(path, { stale: leaderless.value }), signal).then(
          (answer) => signal.aborted || setState(answer),
          (error) => signal.aborted || setState((old) => (error.status < 500 ? { error } : { ...old, error })),
        );
        await sleep(POLL, signal);
        await calm(signal);
      }
    };
    poll(leave);
    return () => leave.abort();
  }, [path, round]);
  return { ...state, again: () => setRound((last) => last + 1) };
}

/** The result of a task as `data`, or its `error`. It runs again when one of `marks` changes, and has none meanwhile. */
export function useTask(task, marks) {
  const [state, setState] = useState({});
  const mark = JSON.stringify(marks);
  useEffect(() => {
    let current = true;
    task().then(
      (data) => current && setState({ data, mark }),
      (error) => current && setState({ error, mark }),
    );
    return () => (current = false);
  }, [mark]);
  return state.mark === mark ? state : {};
}

/** The answer of a path, read once, and again if `mark` changes. */
export function useOnce(path, mark) {
  const [state, setState] = useState({});
  useEffect(() => {
    if (!path) return undefined;
    const leave = new AbortController();
    get(query(path, { stale: leaderless.value }), leave.signal).then(
      ({ data }) => setState({ data, path }),
      (error) => leave.signal.aborted || setState({ error, path }),
    );
    return () => leave.abort();
  }, [path, mark]);
  return state.path === path ? state : {};
}

async function follow(path, wait, signal, tell) {
  let [index, failures, cost] = [0, 0, 0];
  while (!signal.aborted) {
    const begun = performance.now();
    try {
      const answer = await hold(index ? query(path, { index, wait }) : path, signal);
      if (!answer) continue;
      if (!index) cost = performance.now() - begun;
      // If the index goes back, the data is from another cluster. Waiting for the old index could take for ever.
      index = answer.index >= index ? answer.index : 0;
      failures = 0;
      tell({ ...answer, path });
    } catch (error) {
      if (signal.aborted) return;
      [index, failures] = [0, failures + 1];
      tell({ error });
    }
    // Slow queries are repeated less often.
    await sleep(failures ? Math.min(REST * 2 ** failures, PATIENCE) : Math.max(REST, 3 * cost), signal);
  }
}

/** Repeats a task while the tab is visible. */
export async function repeat(pause, task) {
  for (;;) {
    await calm();
    await task().catch(() => {});
    await sleep(pause);
  }
}

export function sleep(time, signal) {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, time);
    signal?.addEventListener('abort', () => (clearTimeout(timer), resolve()), { once: true });
  });
}
