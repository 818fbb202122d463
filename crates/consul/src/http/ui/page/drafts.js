// What was typed and not saved. It is there again when one comes back.

import { useState } from './html.js';

/** By the place where it was typed. */
const drafts = new Map();

export const hasUnsaved = () => [...drafts.values()].some((draft) => !draft.saved);

export const discardAll = () => drafts.clear();

addEventListener('beforeunload', (event) => hasUnsaved() && event.preventDefault());

/**
 * The draft of a place, and what replaces it: a value, or a function that makes it from the newest draft. The third
 * part returns the newest draft. An effect that replaces it must be a layout effect. Others run a frame later, and would undo
 * a click or a key of that frame.
 */
export function useDraft(place) {
  const [draft, setDraft] = useState(drafts.get(place));
  const keep = (change) => {
    const next = typeof change === 'function' ? change(drafts.get(place)) : change;
    if (next) drafts.set(place, next);
    else drafts.delete(place);
    setDraft(next);
  };
  return [draft, keep, () => drafts.get(place)];
}
