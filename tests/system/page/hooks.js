// The hooks of a file of tests. If a pattern selects none of its tests, Node calls `after` without waiting for `before`, and
// the browser and the agents would keep it running for ever.

import * as node from 'node:test';

let started;

export const before = (start) => node.before(() => (started = start()));
export const after = (stop) => node.after(() => Promise.allSettled([started]).then(stop));
