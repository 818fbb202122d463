// Two folders side by side, such as two environments. The chosen files of one become a draft of the other.

import { query } from './api.js';
import { changesToWrite, content, locksOf } from './folder.js';
import { html, useState } from './html.js';
import { useLive, useTask } from './live.js';
import { Field, Tick } from './parts.js';
import { refine } from './place.js';
import { Differences, Proposal, Skipped } from './proposal.js';
import { effective, useRules } from './rules.js';
import { t } from './texts.js';

/** @typedef {import('./folder.js').Change} Change */

/**
 * What would make the target equal to the source.
 * @param {string} source
 * @param {string} target
 */
async function differences(source, target) {
  if (source.startsWith(target) || target.startsWith(source)) throw new Error(t('promote.overlap'));
  const [from, to] = await Promise.all([content(source), content(target)]);
  const moved = from.Keys.map((one) => ({ ...one, Key: target + one.Key.slice(source.length) }));
  // An empty key that ends with a slash only shows an empty folder.
  const isFile = (/** @type {import('./folder.js').Entry} */ { Key, Value }) => Value || !Key.endsWith('/');
  // A key that the source seems to lack can be hidden there.
  const changes = changesToWrite(to.Keys.filter(isFile), moved.filter(isFile)).filter(({ after }) => after || !from.filtered);
  const skipped = [...locksOf(from), ...locksOf(to)].filter((lock) => !changes.some(({ key }) => key === lock));
  return { revision: from.Revision, changes, skipped, filtered: from.filtered || to.filtered };
}

/** @param {{ folder: string, target?: string }} properties */
export function Compare({ folder, target }) {
  const [typed, setTyped] = useState(target ?? '');
  const [chosen, setChosen] = useState([]);
  // What the question shows does not follow later changes.
  const [asking, setAsking] = useState();
  const [reads, setReads] = useState(0);
  const rules = useRules() ?? [];
  const indexOf = (/** @type {string} */ prefix) => target && query('/v1/summary/keys', { prefix, limit: 1 });
  const indexes = [useLive(indexOf(folder)).index, useLive(indexOf(target)).index];
  const { data } = useTask(async () => target && differences(folder, target), [reads, ...indexes], { keeps: true });
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    setReads(reads + 1);
    refine({ to: typed.endsWith('/') ? typed : `${typed}/` });
  };
  const unmasks = (/** @type {Change} */ { key, after }) => after?.Secret && !effective(rules, key)?.Secret;
  const allowed = data?.changes.filter((change) => !unmasks(change)) ?? [];
  const changes = allowed.filter(({ key }) => chosen.includes(key));
  const tools = (/** @type {Change} */ change) => {
    if (unmasks(change)) return html`<span class="faint">· ${t('promote.secret', { target })}</span>`;
    const choose = (/** @type {boolean} */ on) => setChosen(on ? [...chosen, change.key] : chosen.filter((key) => key !== change.key));
    return html`<${Tick} label=${t('promote.file', { name: change.key.slice(target.length) })} checked=${chosen.includes(change.key)} onChange=${choose} />`;
  };
  return html`
    <form class="rule" onSubmit=${submit}>
      <${Field} name="target" class="mono" label=${t('promote.target')} placeholder="prod/" value=${typed} onType=${setTyped} list="folders" required />
      <datalist id="folders">${rules.map(({ Prefix }) => Prefix !== folder && html`<option value=${Prefix} />`)}</datalist>
      <p class="buttons">
        <button type="submit">${t('promote.compare')}</button>
        ${allowed.length > 0 &&
        html`<button type="button" onClick=${() => setChosen(allowed.map(({ key }) => key))}>${t('promote.all')}</button>
          <button type="button" class="first" disabled=${!changes.length} onClick=${() => setAsking({ changes, revision: data.revision })}>${t('promote', { n: changes.length })}</button>`}
      </p>
    </form>
    <${Skipped} keys=${data?.skipped ?? []} />
    ${data && html`<${Differences} changes=${data.changes} titles=${[target, folder]} tools=${tools} />`}
    ${asking &&
    html`<${Proposal}
      title=${t('promote.title', { target })}
      folder=${target}
      changes=${asking.changes}
      draft=${`promote-${asking.revision}`}
      message=${t('promote.message', { n: asking.revision, folder })}
      onEnd=${() => setAsking(undefined)}
    />`}
  `;
}
