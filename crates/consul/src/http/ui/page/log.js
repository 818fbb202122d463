// The history of a folder: who changed what and why, and the way back to any revision.

import { Outcome, useAction } from './action.js';
import { get } from './api.js';
import { changesBetween, changesToWrite, content, folderPath, locksOf, wholeContent } from './folder.js';
import { html, useState } from './html.js';
import { useLive, useTask } from './live.js';
import { Choices } from './parts.js';
import { beside } from './place.js';
import { Differences, Proposal } from './proposal.js';
import { useRule } from './rules.js';
import { Table, changedColumn } from './table.js';
import { t } from './texts.js';
import { When } from './time.js';

/**
 * @typedef {{ Revision: number, Time: string, Author: string, Accessor: string, Message: string,
 *   Keys: { Key: string, Deleted: boolean, Erased: boolean }[],
 *   Rule?: { Prefix: string, Before: string[], After: string[] } }} Commit
 * @typedef {{ before?: string, revision?: string, contains?: string }} Search
 */

/** The number of revisions on a page. */
const PAGE = 50;
/** The number of keys that a row names. */
const NAMED = 5;

/**
 * The list, and the open revision for the place next to it.
 * @param {{ folder: string, search: Search, frame: (list: unknown, detail: unknown) => unknown }} properties
 */
export function Log({ folder, search: { before, revision, contains }, frame }) {
  const { data } = useLive(folderPath('log', folder, { limit: PAGE, before, rules: true }));
  /** @type {Commit[]} */
  const commits = data ?? [];
  const to = (/** @type {Search} */ change) => beside('keys', folder, { show: 'history', before, contains, ...change });
  const title = (/** @type {Commit} */ { Message, Rule, Revision }) =>
    Message || (Rule ? t('log.rule', { prefix: Rule.Prefix || t('keys.all') }) : t('revision', { n: Revision }));
  const subject = (/** @type {Commit} */ { Keys, Rule }) => {
    const names = Keys.slice(0, NAMED).map(({ Key }) => Key.slice(folder.length) || Key);
    const more = Keys.length > NAMED ? ` ${t('more.n', { n: Keys.length - NAMED })}` : '';
    return html`<p class="faint mono name">${Rule ? settings(Rule) : names.join(', ') + more}</p>`;
  };
  const columns = [
    { id: 'message', title: t('column.message'), main: true, look: 'loud', cell: title, by: title },
    authorColumn(),
    changedColumn((one) => one.Revision, (one) => one.Time),
  ];
  const list = html`
    <${Table}
      label=${t('history')}
      rows=${commits}
      columns=${columns}
      order="-changed"
      partial=${Boolean(before) || commits.length === PAGE}
      keyOf=${(one) => one.Revision}
      to=${(one) => to({ revision: String(one.Revision) })}
      current=${(one) => String(one.Revision) === revision}
      below=${subject}
      words=${(one) => [title(one), one.Author, ...one.Keys.map(({ Key }) => Key)]}
      empty=${data && t('log.none')}
    />
    <p class="buttons">
      ${before && html`<a class="button" href=${to({ before: '' })}>${t('page.first')}</a>`}
      ${commits.length === PAGE && html`<a class="button" href=${to({ before: String(commits.at(-1).Revision) })}>${t('page.next')}</a>`}
    </p>
  `;
  const commit = commits.find((one) => String(one.Revision) === revision);
  const newest = commits[0]?.Revision;
  return frame(list, revision && html`<${Revision} key=${revision} folder=${folder} at=${Number(revision)} commit=${commit} newest=${newest} close=${to({})} />`);
}

/** @returns {import('./table.js').Column} */
export function authorColumn() {
  return { id: 'author', title: t('column.author'), width: 200, minor: true, look: 'faint', cell: (one) => one.Author, by: (one) => one.Author ?? '' };
}

/** @param {Commit['Rule']} change */
function settings({ Before, After }) {
  return [Before, After].map((side) => side.join(' ') || t('log.rule.none')).join(' → ');
}

/**
 * What a revision has changed, or what has changed since. Null if the versions are not kept.
 * @param {string} folder
 * @param {number} at
 * @param {string} against
 */
async function differences(folder, at, against) {
  try {
    const [then, other] = await Promise.all([content(folder, { at }), content(folder, against === 'now' ? {} : { at: at - 1 })]);
    const changes = against === 'now' ? changesBetween(then.Keys, other.Keys) : changesBetween(other.Keys, then.Keys);
    return { changes, filtered: then.filtered || other.filtered };
  } catch (error) {
    if (error.status === 410) return null;
    throw error;
  }
}

/**
 * The keys whose first change after a revision was that the servers deleted them. A rollback would bring them back without an end.
 * @param {string} folder
 * @param {number} revision
 */
async function expiredSince(folder, revision) {
  const expired = new Set();
  for (let before = undefined; ; ) {
    /** @type {{ data: Commit[] }} */
    const { data: page } = await get(folderPath('log', folder, { limit: PAGE, before }));
    // The log begins with the newest change, so the oldest one decides.
    for (const { Keys, Author, Accessor } of page.filter(({ Revision }) => Revision > revision)) {
      for (const { Key, Deleted } of Keys) expired[Deleted && !Author && !Accessor ? 'add' : 'delete'](Key);
    }
    before = page.at(-1)?.Revision;
    if (!(before > revision)) return expired;
  }
}

/** @param {{ folder: string, at: number, commit?: Commit, newest?: number, close: string }} properties */
function Revision({ folder, at, commit, newest, close }) {
  const [against, setAgainst] = useState('before');
  const [rollback, setRollback] = useState();
  const action = useAction();
  const rule = useRule(folder);
  const { data } = useTask(() => differences(folder, at, against), [against, against === 'now' && newest]);
  const propose = async () => {
    const [now, then, expired] = await Promise.all([wholeContent(folder), wholeContent(folder, { at }), expiredSince(folder, at)]);
    const all = changesToWrite(now.Keys, then.Keys);
    const changes = all.filter(({ key, before }) => before || !expired.has(key));
    const skipped = [...locksOf(now), ...locksOf(then)].filter((lock) => !changes.some(({ key }) => key === lock));
    const names = all.filter((change) => !changes.includes(change)).map(({ key }) => key);
    setRollback({ base: now.Revision, changes, skipped, children: names.length > 0 && html`<p class="notice">${t('rollback.expired', { names: names.join(', ') })}</p>` });
  };
  const titles = against === 'now' ? [t('version.then'), t('version.now')] : [t('version.before'), t('version.then')];
  return html`
    <header class="detail-head">
      <h1 tabindex="-1">${t('revision', { n: at })}</h1>
      <a class="close" href=${close} aria-label=${t('close')}>×</a>
    </header>
    ${commit && html`<${Authored} of=${commit} />`}
    ${commit?.Rule && html`<p class="message mono">${settings(commit.Rule)}</p>`}
    <div class="narrow">
      <${Choices}
        label=${t('compare')}
        value=${against}
        options=${[
          ['before', t('compare.before')],
          ['now', t('compare.now')],
        ]}
        onChoose=${setAgainst}
      />
      <button type="button" class="first end" onClick=${() => action.run(propose)}>${t('rollback')}</button>
    </div>
    ${commit?.Keys.some(({ Erased }) => Erased) && html`<p class="notice">${t('log.erased')}</p>`}
    ${data === null && html`<p class="empty">${t('log.gone')}</p>`}
    <${Outcome} of=${action} />
    ${data && html`<${Differences} changes=${data.changes} titles=${titles} />`}
    ${rollback &&
    html`<${Proposal}
      ...${rollback}
      title=${t('rollback.title', { n: at })}
      action=${t('rollback.yes')}
      folder=${folder}
      message=${rule?.Versions > 0 ? t('rollback.message', { n: at }) : ''}
      show="history"
      onEnd=${() => setRollback(undefined)}
    />`}
  `;
}

/**
 * Who made a revision or a draft, when and why.
 * @param {{ of: { Revision: number, Time: string, Author: string, Accessor: string, Message: string } }} properties
 */
export function Authored({ of: { Revision: index, Time, Author, Accessor, Message } }) {
  return html`<p class="lead small">
      <${When} index=${index} time=${Time} />
      ${Author && html`<span>${Author}</span>`}
      ${Accessor && html`<span title=${Accessor}>${t('one.tokens')} ${Accessor.slice(0, 8)}</span>`}
    </p>
    ${Message && html`<p class="message">${Message}</p>`}`;
}
