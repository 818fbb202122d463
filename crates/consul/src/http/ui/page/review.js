// The drafts that the server has for a folder: review one, try it on canaries, publish or discard it.

import { Question, say } from './action.js';
import { act } from './api.js';
import { writeIf } from './edit.js';
import { addToDraft, folderPath, preview, withSkipped } from './folder.js';
import { html, useLayoutEffect, useState } from './html.js';
import { useLive, useTask } from './live.js';
import { Authored, authorColumn } from './log.js';
import { beside, goLater, link } from './place.js';
import { Canary, Differences } from './proposal.js';
import { Orphaned, Resolve } from './resolve.js';
import { Hosts } from './rollout.js';
import { draftFolders, effective, useRule, useRules } from './rules.js';
import { Empty } from './standing.js';
import { Table, changedColumn } from './table.js';
import { t } from './texts.js';

/** @typedef {import('./folder.js').Draft} Draft */

/**
 * The list, and the open draft for the place next to it.
 * @param {{ folder: string, search: { draft?: string, contains?: string }, frame: (list: unknown, detail: unknown) => unknown }} properties
 */
export function Drafts({ folder, search, frame }) {
  const { data } = useLive(folderPath('drafts', folder));
  const open = data?.find((/** @type {Draft} */ one) => one.Prefix === folder && one.Name === search.draft);
  const { contains } = search;
  const outer = draftFolders(useRules() ?? [], folder).filter((one) => one !== folder);
  const name = (/** @type {Draft} */ one) => html`${one.Name} ${one.Prefix !== folder && html`<span class="mono faint">${one.Prefix}</span>`}`;
  const about = (/** @type {Draft} */ one) =>
    html`<p class="faint name">${[t('keys.n', { n: one.Keys }), one.Canary && t('canary'), one.Message].filter(Boolean).join(' · ')}</p>`;
  const columns = [
    { id: 'name', title: t('draft'), main: true, look: 'loud', cell: name, by: (one) => one.Name },
    authorColumn(),
    changedColumn((one) => one.Revision, (one) => one.Time),
  ];
  const list = html`
    <${Table}
      label=${t('drafts')}
      rows=${data ?? []}
      columns=${columns}
      order="name"
      keyOf=${(one) => `${one.Prefix} ${one.Name}`}
      to=${(one) => beside('keys', one.Prefix, { show: 'drafts', draft: one.Name, contains })}
      current=${(one) => one === open}
      below=${about}
      words=${(one) => [one.Name, one.Prefix, one.Author, one.Message]}
      empty=${data && t('drafts.none')}
    />
    ${outer.map((one) => html`<p class="notice">${t('drafts.outer')} <a class="mono" href=${link('keys', one, { show: 'drafts' })}>${one || t('keys.all')}</a></p>`)}
  `;
  const detail = html`
    <header class="detail-head">
      <h1 tabindex="-1">${search.draft}</h1>
      <a class="close" href=${beside('keys', folder, { show: 'drafts', contains })} aria-label=${t('close')}>×</a>
    </header>
    ${open
      ? html`<${Review} key=${open.Name} draft=${open} />`
      : data && html`<${Empty} text=${t('draft.gone')} /><${Orphaned} key=${search.draft} folder=${folder} name=${search.draft} />`}
  `;
  return frame(list, search.draft && detail);
}

/** @param {{ draft: Draft }} properties */
function Review({ draft }) {
  const { Prefix: folder, Name: name } = draft;
  const { data: status, state } = useLive(folderPath('status', folder), { hidden: false });
  const [failures, setFailures] = useState(0);
  const { data } = useTask(async () => (state === 'loading' ? undefined : preview(draft)), [draft.Revision, status?.Revision ?? state, failures]);
  const [editing, setEditing] = useState();
  const [asking, setAsking] = useState('');
  const [canary = draft.Canary, setCanary] = useState();
  const rule = useRule(folder);
  const rules = useRules() ?? [];
  const reviewed = Boolean(rule?.Review || data?.changes.some(({ key }) => effective(rules, key)?.Review));
  const own = data?.contributed && reviewed;
  const conflicts = data?.conflicts ?? [];
  const ready = data && !conflicts.length;
  const { data: rollout } = useLive(draft.Canary && folderPath('rollout', folder, { draft: name }));
  /** @type {import('./rollout.js').Host[]} */
  const hosts = rollout?.Hosts ?? [];
  const failed = hosts.filter((host) => host.State === 'failed').length;
  const onNo = () => setAsking('');
  // Publishing and storing are about the differences that were shown when the question was asked.
  useLayoutEffect(() => setAsking((/** @type {string} */ now) => (now === 'discard' ? now : '')), [status?.Revision, failures, failed]);
  // A draft that somebody has changed is reviewed from the start.
  useLayoutEffect(onNo, [draft.Revision]);

  const publish = async () => {
    const go = goLater();
    const path = folderPath('draft', folder, { name, revision: draft.Revision });
    const { data: written } = await act('PUT', `${path}&merge=${data.merge}&force=${failed > 0}&partial=${data.changes.some(({ skipped }) => skipped)}`).catch((failure) => {
      // A token for a part of the folder gets no status, so only this tells it to look again.
      if (failure.status === 409 && !status) setFailures(failures + 1);
      throw failure;
    });
    say(withSkipped(t('draft.published', { name, n: written.Revision }), written));
    go('keys', folder, { show: status?.Hosts.length ? 'rollout' : 'history' });
  };
  const discard = async () => {
    const go = goLater();
    await writeIf('DELETE', folderPath('draft', folder, { name }), draft.Revision);
    say(t('draft.discarded', { name }));
    go('keys', folder, { show: 'drafts' });
  };
  const store = async () => {
    await addToDraft(folder, [], { Message: '', Draft: name, Canary: canary }, { cas: draft.Revision, merge: data.merge });
    setCanary(undefined);
    say(t('draft.stored', { name }));
  };
  const titles = [t('version.now'), t('draft')];
  const tools = (/** @type {import('./folder.js').Previewed} */ change) => html`
    ${change.merged && html`<span class="faint">· ${t('draft.merged.key')}</span>`}
    ${change.skipped && html`<span class="faint">· ${t('lock.skipped.key')}</span>`}
    ${ready && html`<button type="button" class="quiet" onClick=${() => setEditing([change])}>${t('draft.edit')}</button>`}
  `;
  return html`
    <${Authored} of=${draft} />
    ${data?.merge && html`<p class="notice">${t('draft.merged')}</p>`}
    ${rule?.Publisher && html`<p class="notice">${t('draft.publisher', { role: rule.Publisher })}</p>`}
    ${own && html`<p class="notice">${t('draft.own')}</p>`}
    <p class="buttons">
      <button type="button" class="first" disabled=${!ready || own} onClick=${() => setAsking('publish')}>${t('draft.publish')}</button>
      <button type="button" disabled=${!ready} onClick=${() => setAsking('store')}>${t('canary.choose')}</button>
      <button type="button" class="quiet bad end" onClick=${() => setAsking('discard')}>${t('draft.discard')}</button>
    </p>
    ${draft.Canary &&
    html`<section aria-labelledby="canary">
      <h2 id="canary">${t('canaries')} <code class="faint">${draft.Canary}</code></h2>
      ${hosts.length ? html`<${Hosts} hosts=${hosts} folder=${folder} drafts=${[draft]} />` : rollout && html`<${Empty} text=${t('canary.none')} />`}
    </section>`}
    ${conflicts.length > 0 &&
    html`<section class="conflict" role="alert">
      <h2>${t('draft.conflicts', { n: conflicts.length })}</h2>
      <${Differences} changes=${conflicts} titles=${titles} tools=${({ conflict }) => html`<span class="faint">· ${conflict}</span>`} />
      <p class="buttons"><button type="button" onClick=${() => setEditing(conflicts)}>${t('resolve')}</button></p>
    </section>`}
    ${(ready || data?.changes.length > 0) && html`<section><${Differences} changes=${data.changes} titles=${titles} tools=${tools} /></section>`}
    ${editing &&
    html`<${Resolve} draft=${draft} preview=${data} keys=${editing} onEnd=${() => setEditing(undefined)}>
      ${reviewed && !own && html`<p class="notice">${t('draft.author')}</p>`}
    <//>`}
    ${asking === 'publish' &&
    html`<${Question} gentle=${!failed} title=${t('draft.publish.title', { name })} action=${t('draft.publish')} onYes=${publish} onNo=${onNo}>
      <p>${t('draft.publish.text', { n: draft.Keys })}</p>
      ${failed > 0 && html`<p class="trouble">${t('canary.failed', { n: failed })}</p>`}
    <//>`}
    ${asking === 'discard' &&
    html`<${Question} title=${t('draft.discard.title', { name })} action=${t('draft.discard')} onYes=${discard} onNo=${onNo}>
      <p>${t('draft.discard.text')}</p>
    <//>`}
    ${asking === 'store' &&
    html`<${Question} gentle title=${t('canary.choose')} action=${t('draft.store')} disabled=${!data} onYes=${store} onNo=${onNo}>
      <p>${t('canary.text')}</p>
      ${reviewed && html`<p>${t('canary.optin')} <code>Meta.QuorateCanary == yes and</code></p>`}
      <${Canary} value=${canary} reviewed=${reviewed} onType=${setCanary} />
      ${reviewed && !own && html`<p class="notice">${t('draft.author')}</p>`}
    <//>`}
  `;
}
