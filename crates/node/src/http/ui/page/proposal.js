// Changes of keys before they are written: their differences, a message, and the choice to store them as a draft.

import { Difference } from './difference.js';
import { textOf } from './encoding.js';
import { addToDraft, folderPath, preview, push, skippedText, withSkipped } from './folder.js';
import { html, useMemo, useState } from './html.js';
import { useOnce, useTask } from './live.js';
import { Field, Grow, Question, Tick, say } from './parts.js';
import { goLater } from './place.js';
import { Secret, useEncoding, Unversioned, useRule } from './rules.js';
import { t } from './texts.js';
import { number } from './time.js';

/**
 * @typedef {import('./folder.js').Change} Change
 * @typedef {import('./folder.js').Draft} Draft
 */

/**
 * With `base`, the changes are written as one revision of a folder that is still at this revision, and its side `show`
 * opens. Otherwise `write` writes the change of one key. `onDone` is told whether they went into a draft. With
 * `draft`, they always do, and that is its first name. `skipped` has the keys of locks that `changes` leave out.
 *
 * @param {{ title: string, action: string, folder: string, changes: Change[], base?: number, show?: string, message?: string,
 *   write?: (message: string) => Promise<unknown>, onDone?: (drafted: boolean) => void, onEnd: () => void,
 *   draft?: string, skipped?: string[], children?: unknown }} properties
 */
export function Proposal({ title, action, folder, changes, base, show, message: first = '', draft, skipped = [], write, onDone, onEnd, children }) {
  const rule = useRule(write ? changes[0].key : folder);
  // The changes of single keys meet in the drafts of their rule.
  const home = write && rule ? rule.Prefix : folder;
  const [message, setMessage] = useState(first);
  const [wished, setWished] = useState(false);
  const [name, setName] = useState(draft ?? '');
  const [overwrite, setOverwrite] = useState(false);
  const [typed, setTyped] = useState();
  const [failures, setFailures] = useState(0);
  const drafted = wished || Boolean(draft || rule?.Review);
  /** @type {Draft[]} */
  const drafts = useOnce(drafted && folderPath('drafts', home), failures).data?.filter((/** @type {Draft} */ one) => one.Prefix === home) ?? [];
  const old = drafts.find((one) => one.Name === name);
  const { data: shown } = useTask(async () => old && preview(old), [old?.Name, old?.Revision, failures]);
  const merged = shown?.changes.filter((one) => one.merged) ?? [];
  const canary = typed ?? old?.Canary ?? '';

  const add = async () => {
    try {
      return await addToDraft(home, changes, { Message: message, Draft: name, Canary: canary }, { cas: old?.Revision ?? 0, overwrite, merge: shown?.merge });
    } catch (failure) {
      // The question stays open, and shows the draft as it is now.
      setFailures(failures + 1);
      throw failure;
    }
  };
  const yes = async () => {
    const go = goLater();
    let stored;
    if (drafted) stored = await add();
    else if (write) await write(message);
    else {
      say(withSkipped(t('saved'), await push(folder, changes, { Base: base, Message: message })));
      go('keys', folder, { show });
    }
    onDone?.(drafted);
    if (!drafted) return;
    say(withSkipped(t('draft.stored', { name }), stored));
    go('keys', home, { show: 'drafts', draft: name });
  };
  return html`<${Question} wide gentle title=${title} action=${drafted ? t('draft.store') : action} disabled=${!changes.length} onYes=${yes} onNo=${onEnd}>
    ${children}
    <${Skipped} keys=${skipped} />
    <${Differences} changes=${changes} titles=${[t('version.now'), t('version.after')]} />
    ${changes.some(({ before, after }) => before && after) && html`<p class="faint">${t('save.expiry')}</p>`}
    ${drafted || rule?.Versions > 0
      ? html`<${Field} name="message" label=${t('message')} value=${message} onType=${setMessage} autofocus />`
      : html`<${Unversioned} folder=${folder} />`}
    ${rule?.Review ? html`<p class="notice">${t('draft.needed')}</p>` : !draft && html`<${Tick} label=${t('draft.wish')} checked=${wished} onChange=${setWished} />`}
    ${drafted &&
    html`<div class="fields">
        <${Field} name="draft" label=${t('draft.name')} value=${name} onType=${setName} list="drafts" required />
        <${Canary} value=${canary} onType=${setTyped} />
      </div>
      <datalist id="drafts">${drafts.map((one) => html`<option value=${one.Name} />`)}</datalist>
      ${old &&
      html`<p class="faint" role="status">${t('draft.adds', { author: old.Author || old.Accessor })}</p>
        <${Tick} label=${t('draft.overwrite')} checked=${overwrite} onChange=${setOverwrite} />`}
      ${merged.length > 0 &&
      html`<p class="notice">${t('draft.merges')}</p>
        <${Differences} changes=${merged} titles=${[t('version.now'), t('draft')]} />`}`}
  <//>`;
}

/** @param {{ keys: string[] }} properties */
export function Skipped({ keys }) {
  return keys.length > 0 && html`<p class="notice">${skippedText([...new Set(keys)].sort())}</p>`;
}

/** @param {{ value: string, onType: (text: string) => void }} properties */
export function Canary({ value, onType }) {
  return html`<${Field} name="canary" class="mono" label=${t('canary.filter')} placeholder='Host == "web-1"' value=${value} onType=${onType} />`;
}

/**
 * `tools` draws what follows the name of a key.
 * @param {{ changes: Change[], titles: string[], tools?: (change: any) => unknown }} properties
 */
export function Differences({ changes, titles, tools }) {
  if (!changes.length) return html`<p class="empty">${t('differences.none')}</p>`;
  const count = (/** @type {string} */ kind) => number(changes.filter((change) => kindOf(change) === kind).length);
  return html`
    ${changes.length > 1 && html`<p class="lead small">${t('differences', { created: count('created'), set: count('set'), deleted: count('deleted') })}</p>`}
    <ul class="differences">
      <${Grow} items=${changes} step=${20}>${(/** @type {Change} */ change) => html`<${One} key=${change.key} change=${change} titles=${titles}>${tools?.(change)}<//>`}<//>
    </ul>
  `;
}

/** @param {Change} change */
function kindOf({ before, after }) {
  return !after ? 'deleted' : before ? 'set' : 'created';
}

/** @param {{ change: Change, titles: string[], children?: unknown }} properties */
function One({ change, titles, children }) {
  const { key, before, after } = change;
  const encoding = useEncoding(key);
  const [old, now] = useMemo(() => [before, after].map((entry) => (entry ? textOf(entry, encoding) : undefined)), [before, after, encoding]);
  const both = before && after;
  return html`<li>
    <p><span class="mono">${key}</span> <span class="faint">${t(`change.${kindOf(change)}`)}</span> ${children}</p>
    <${Secret} name=${key} secret=${before?.Secret || after?.Secret}>
      <${Difference} before=${old} after=${now} titles=${titles} />
      ${both && old === now && (before.Value ?? '') !== (after.Value ?? '') && html`<p class="faint">${t('differences.unseen')}</p>`}
    <//>
    ${both && String(before.Flags) !== String(after.Flags) && html`<p class="faint">${t('flags', { flags: `${before.Flags} → ${after.Flags}` })}</p>`}
  </li>`;
}
