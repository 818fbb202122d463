// Changes of keys before they are written: their differences, a message, and the choice to store them as a draft.

import { Question, say } from './action.js';
import { Difference } from './difference.js';
import { useDraft } from './drafts.js';
import { textOf } from './encoding.js';
import { addToDraft, folderPath, preview, push, skippedText, withSkipped } from './folder.js';
import { html, useMemo, useState } from './html.js';
import { useOnce, useTask } from './live.js';
import { Field, Grow, Tick } from './parts.js';
import { goLater } from './place.js';
import { Secret, Unversioned, draftFolders, useEncoding, useRule, useRules } from './rules.js';
import { Empty } from './standing.js';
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
  const rules = useRules() ?? [];
  const above = draftFolders(rules, write ? changes[0].key : folder).filter((prefix) => write || prefix);
  // A new draft belongs to the outermost folder under review, so that later changes in other subfolders can join it.
  const outer = above.find((prefix) => rules.some((one) => one.Prefix === prefix && one.Review)) ?? above[0] ?? folder;
  // What was typed is there again if the same change is proposed after Escape.
  const [typed = {}, keep] = useDraft(`proposal/${JSON.stringify([title, folder, changes[0]?.key, changes.length])}`);
  const { message = first, wished = false, name = draft ?? '' } = typed;
  const setter = (/** @type {string} */ field) => (/** @type {unknown} */ value) => keep({ ...typed, [field]: value, saved: true });
  const [overwrite, setOverwrite] = useState(false);
  const [failures, setFailures] = useState(0);
  const drafted = wished || Boolean(draft || rule?.Review);
  /** @type {Draft[]} */
  const all = useOnce(drafted && folderPath('drafts', above[0] ?? folder), failures, { hidden: false }).data ?? [];
  // A draft of a subfolder, as the command line stores it, can take only the keys of that subfolder.
  const drafts = all.filter((one) => changes.every(({ key }) => key.startsWith(one.Prefix)));
  const old = drafts.find((one) => one.Name === name);
  const namesake = !old && all.find((one) => one.Name === name && one.Prefix.startsWith(outer));
  const home = old?.Prefix ?? outer;
  const { data: shown } = useTask(async () => old && preview(old), [old?.Name, old?.Revision, failures]);
  const merged = shown?.changes.filter((one) => one.merged) ?? [];
  const canary = typed.canary ?? old?.Canary ?? '';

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
    keep(undefined);
    onDone?.(drafted);
    if (!drafted) return;
    say(withSkipped(t('draft.stored', { name }), stored));
    go('keys', home, { show: 'drafts', draft: name });
  };
  return html`<${Question} wide gentle title=${title} action=${drafted ? t('draft.store') : action} disabled=${!changes.length || (drafted && Boolean(namesake))} onYes=${yes} onNo=${onEnd}>
    ${children}
    <${Skipped} keys=${skipped} />
    <${Differences} changes=${changes} titles=${[t('version.now'), t('version.after')]} />
    ${changes.some(({ before, after }) => before && after) && html`<p class="faint">${t('save.expiry')}</p>`}
    ${drafted || rule?.Versions > 0
      ? html`<${Field} name="message" label=${t('message')} value=${message} onType=${setter('message')} autofocus />`
      : html`<${Unversioned} folder=${folder} />`}
    ${rule?.Review ? html`<p class="notice">${t('draft.needed')}</p>` : !draft && html`<${Tick} label=${t('draft.wish')} checked=${wished} onChange=${setter('wished')} />`}
    ${drafted &&
    html`<div class="fields">
        <${Field} name="draft" label=${t('draft.name')} value=${name} onType=${setter('name')} list="drafts" required />
        <${Canary} value=${canary} reviewed=${rule?.Review} onType=${setter('canary')} />
      </div>
      <datalist id="drafts">${drafts.map((one) => html`<option value=${one.Name} />`)}</datalist>
      ${namesake && html`<p class="trouble" role="status">${t('draft.namesake', { name, folder: namesake.Prefix })}</p>`}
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

/** @param {{ value: string, reviewed?: boolean, onType: (text: string) => void }} properties */
export function Canary({ value, reviewed, onType }) {
  const example = `${reviewed ? 'Meta.QuorateCanary == yes and ' : ''}Host == "web-1"`;
  return html`<${Field} name="canary" class="mono" label=${t('canary.filter')} placeholder=${example} title=${example} value=${value} onType=${onType} />`;
}

/**
 * `tools` draws what follows the name of a key.
 * @param {{ changes: Change[], titles: string[], tools?: (change: any) => unknown }} properties
 */
export function Differences({ changes, titles, tools }) {
  if (!changes.length) return html`<${Empty} text=${t('differences.none')} />`;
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
