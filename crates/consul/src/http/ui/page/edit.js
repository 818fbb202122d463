// The form of an object that is replaced as a whole: a token, a policy, a role, an intention or the rule of a folder.
//
// A write first reads the object with its ETag, and goes on only if it is what the user has seen. The server checks the ETag.

import { useAction } from './action.js';
import { Refused, act, query } from './api.js';
import { Conflict } from './difference.js';
import { useDraft } from './drafts.js';
import { Editor } from './editor.js';
import { html, useLayoutEffect, useState } from './html.js';
import { t } from './texts.js';

/**
 * @typedef {(method: string, path: string, body?: object) => Promise<any>} Send Writes if the object is still as it was read.
 * @typedef {(send: Send, newest: any) => Promise<any>} Write Returns the object as it is afterwards, if the form stays.
 * @typedef {ReturnType<typeof useEdit>} Edit
 */

/**
 * Reads an object from the leader. Its data is null if there is none.
 * @param {string} path
 * @returns {Promise<{ data: any, headers?: Headers, etag?: string }>}
 */
export function readNewest(path) {
  return act('GET', path).catch((error) => {
    if (error.status !== 404) throw error;
    return { data: null, etag: '0' };
  });
}

/**
 * Writes if the object has this ETag. During an upgrade the servers cannot check that, and only the page has compared.
 * @param {string} method
 * @param {string} path
 * @param {string | number | undefined} etag
 * @param {object} [body]
 */
export async function writeIf(method, path, etag, body) {
  const send = async (/** @type {string} */ to) => (await act(method, to, JSON.stringify(body))).data;
  return send(query(path, { etag })).catch((error) => (error instanceof Refused && /needs cluster version/.test(error.message) ? send(path) : Promise.reject(error)));
}

/**
 * The draft has only the fields that the user has changed, so that an overwrite leaves the others as they are stored.
 * @param {string} place Where the draft is kept.
 * @param {any} stored The object as the view has read it. Missing if it is new.
 * @param {(one: any) => any} editable The fields of the form.
 * @param {(fields: any) => Promise<{ data: any, headers?: Headers, etag?: string }> | undefined} read Reads what a write replaces.
 */
export function useEdit(place, stored, editable, read) {
  const [draft, keep, latest] = useDraft(place);
  const action = useAction();
  // What a write has learnt counts until the next answer. Its index can be that of another datacenter.
  const [learnt, setLearnt] = useState(undefined);
  useLayoutEffect(() => setLearnt(undefined), [stored]);
  const now = learnt ?? stored;
  const there = editable(now);
  const fields = { ...there, ...draft?.changes };
  const [same, text] = [JSON.stringify(there), JSON.stringify(fields)];

  // What is as it was needs no saving.
  useLayoutEffect(() => {
    if (draft && text === same) keep(undefined);
  }, [text, same]);

  /** @type {(write: Write) => Promise<void>} Writes over the version on which the user began to type, or which they have accepted. */
  const replace = async (write) => {
    const sent = latest();
    const newest = await read(fields);
    if (newest && JSON.stringify(editable(newest.data ?? undefined)) !== (sent?.base ?? same)) {
      setLearnt(newest.data);
      throw new Error(t('edit.changed'));
    }
    const etag = newest?.etag ?? newest?.headers.get('X-Quorate-ETag') ?? undefined;
    const one = await write((method, path, body) => writeIf(method, path, etag, body), newest?.data);
    setLearnt(one);
    // More may have been typed meanwhile.
    keep(one && latest() && latest() !== sent ? { ...latest(), base: JSON.stringify(editable(one)) } : undefined);
  };

  return {
    action,
    now,
    there,
    fields,
    isChanged: text !== same,
    isOvertaken: Boolean(draft) && draft.base !== same && text !== same,
    change: (/** @type {object} */ news) => (action.clear(), keep({ base: draft?.base ?? same, changes: { ...draft?.changes, ...news } })),
    discard: () => (action.clear(), keep(undefined)),
    accept: () => keep({ ...draft, base: same }),
    write: replace,
  };
}

/**
 * Somebody else has changed the object while the user was typing. `lines` is a text of the fields.
 * @param {{ edit: Edit, lines: (fields: any) => string, onOverwrite: () => void }} properties
 */
export function Overtaken({ edit, lines, onOverwrite }) {
  if (!edit.isOvertaken) return null;
  const overwrite = () => (edit.accept(), onOverwrite());
  return html`<${Conflict} title=${t('conflict')} theirs=${lines(edit.there)} yours=${lines(edit.fields)} onTake=${edit.discard} onOverwrite=${overwrite} />`;
}

/**
 * What the user has typed for an object that somebody has deleted.
 * @param {{ place: string }} properties
 */
export function Unsaved({ place }) {
  const [draft, keep] = useDraft(place);
  if (!draft) return null;
  const texts = Object.values(draft.changes).map((value) => (typeof value === 'string' ? value : JSON.stringify(value)));
  return html`<section>
    <h2>${t('conflict.yours')}</h2>
    <${Editor} text=${texts.join('\n')} label=${t('conflict.yours')} />
    <p class="buttons"><button type="button" onClick=${() => keep(undefined)}>${t('discard')}</button></p>
  </section>`;
}
