// The ways in which a view reads: with blocking queries, again and again, or once. Each returns a reading of reading.js.

import { get, hold, query } from './api.js';
import { useState } from './html.js';
import { useReading } from './reading.js';

/** The shortest pause between two answers, in milliseconds. Nobody reads faster. */
const REST = 250;
/** The pause between two requests for a path without blocking queries, in milliseconds. */
const POLL = 5000;

/**
 * Follows a path with blocking queries: the first answer comes at once, and the next ones after each change, or after
 * `wait` seconds. The data is null while the agent refuses in a way that `isAbsent` accepts.
 * @param {string | false} path
 * @param {import('./reading.js').Options & { wait?: number, isAbsent?: (error: any) => boolean }} [options]
 */
export function useLive(path, { wait = 60, isAbsent, ...options } = {}) {
  const begin = () => {
    let [next, cost, last] = [0, 0, undefined];
    return async (signal, tell) => {
      // After a failure or an outage, the first answer must come at once again.
      const [index, begun] = [signal === last ? next : 0, performance.now()];
      [next, last] = [0, signal];
      const answer = await hold(index ? query(path, { index, wait: `${wait}s` }) : path, wait, signal).catch((error) => {
        if (!isAbsent?.(error)) throw error;
        return { data: null, index: 0 };
      });
      if (!answer) return (next = index), 0;
      if (!index) cost = performance.now() - begun;
      // If the index goes back, the data is from another cluster. Waiting for the old index could take for ever.
      next = answer.index >= index ? answer.index : 0;
      tell({ ...answer, path });
      // Slow queries are repeated less often.
      return answer.index ? Math.max(REST, 3 * cost) : POLL;
    };
  };
  return useReading(() => path && begin(), [path, wait], options);
}

/** The same for a path without blocking queries. `again` asks at once. */
export function usePolled(path, options) {
  const [round, setRound] = useState(0);
  const step = async (signal, tell) => (tell({ ...(await get(path, signal)), path }), POLL);
  return { ...useReading(() => path && step, [path, round], { ...options, keeps: true }), again: () => setRound((last) => last + 1) };
}

/** The result of a task. It runs again when one of `inputs` changes. A result can say that it is `filtered`. */
export function useTask(task, inputs, options) {
  const step = async (signal, tell) => {
    const data = await task(signal);
    tell({ data, filtered: data?.filtered });
  };
  return useReading(() => step, inputs, options);
}

/**
 * The answer of a path, read once, and again if `mark` changes.
 * @returns {import('./reading.js').Reading}
 */
export function useOnce(path, mark, options) {
  const step = async (signal, tell) => void tell({ ...(await get(path, signal)), path });
  const reading = useReading(() => path && step, [path, mark], { ...options, keeps: true });
  return reading.path && reading.path !== path ? { state: 'loading' } : reading;
}
