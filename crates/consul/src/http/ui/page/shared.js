// Values that several parts of the page share.

import { useLayoutEffect, useState } from './html.js';

/** A value with its listeners. */
export function shared(first) {
  let value = first;
  const listeners = new Set();
  return {
    listeners,
    get value() {
      return value;
    },
    set value(next) {
      if (Object.is(value, next)) return;
      value = next;
      for (const listener of [...listeners]) listener(next);
    },
  };
}

/** The value for a component, which is drawn again after each change. */
export function useShared(of) {
  const [, draw] = useState();
  useLayoutEffect(() => {
    const listener = () => draw({});
    of.listeners.add(listener);
    return () => of.listeners.delete(listener);
  }, [of]);
  return of.value;
}

/** A shared value that the browser's storage keeps as text. */
export function remembered(name, first, storage = () => localStorage) {
  const read = () => {
    try {
      return storage().getItem(name) ?? first;
    } catch {
      return first;
    }
  };
  const value = shared(read());
  // "Back" can revive a page as it was left, although a later one has stored something else.
  addEventListener('pageshow', ({ persisted }) => persisted && (value.value = read()));
  value.listeners.add((next) => {
    try {
      storage().setItem(name, next);
    } catch {
      // The value is lost when the page is closed.
    }
  });
  return value;
}

/** Waits for `time` milliseconds, or until the signal ends it. */
export function sleep(time, signal) {
  return new Promise((resolve) => {
    const end = () => (clearTimeout(timer), signal?.removeEventListener('abort', end), resolve());
    const timer = setTimeout(end, signal?.aborted ? 0 : time);
    signal?.addEventListener('abort', end);
  });
}
