// The drafts that the server has for a folder: review one, try it on canaries, publish or discard it.

import { act } from './api.js';
import { addToDraft, folderPath, preview, withSkipped } from './folder.js';
import { html, useLayoutEffect, useState } from './html.js';
import { useLive, useTask } from './live.js';
import { Authored, authorColumn } from './log.js';
import { Question, Trouble, say } from './parts.js';
import { beside, goLater } from './place.js';
import { Canary, Differences } from './proposal.js';
import { Resolve } from './resolve.js';
import { Hosts } from './rollout.js';
import { useRule } from './rules.js';
import { Table, changedColumn } from './table.js';
import { t } from './texts.js';

/** @typedef {import('./folder.js').Draft} Draft */

/**
 * The list, and the open draft for the place next to it.
 * @param {{ folder: string, search: { draft?: string, contains?: string }, frame: (list: unknown, detail: unknown) => unknown }} properties
 */
export function Drafts({ folder, search, frame }) {
  const { data, error } = useLive(folderPath('drafts', folder));
  const open = data?.find((/** @type {Draft} */ one) => one.Prefix === folder && one.Name === search.draft);
  const { contains } = search;
  const name = (/** @type {Draft} */ one) => html`${one.Name} ${one.Prefix !== folder && html`<span class="mono faint">${one.Prefix}</span>`}`;
  const about = (/** @type {Draft} */ one) =>
    html`<p class="faint name">${[t('keys.n', { n: one.Keys }), one.Canary && t('canary'), one.Message].filter(Boolean).join(' · ')}</p>`;
  const columns = [
    { id: 'name', title: t('draft'), main: true, look: 'loud', cell: name, by: (one) => one.Name },
    authorColumn(),
    changedColumn((one) => one.Revision, (one) => one.Time),
  ];
  const list = html`
    <${Trouble} error=${error} />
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
  `;
  // A draft that somebody has replaced is reviewed from the start.
  const detail = html`
    <header class="detail-head">
      <h1 tabindex="-1">${search.draft}</h1>
      <a class="close" href=${beside('keys', folder, { show: 'drafts', contains })} aria-label=${t('close')}>×</a>
    </header>
    ${open ? html`<${Review} key=${`${open.Name} ${open.Revision}`} draft=${open} />` : data && html`<p class="empty">${t('draft.gone')}</p>`}
  `;
  return frame(list, search.draft && detail);
}

/** @param {{ draft: Draft }} properties */
function Review({ draft }) {
  const { Prefix: folder, Name: name } = draft;
  const { data: status, error: unknown } = useLive(folderPath('status', folder));
  const [failures, setFailures] = useState(0);
  const { data, error } = useTask(async () => (status || unknown) && preview(draft), [status?.Revision ?? Boolean(unknown), failures]);
  const [editing, setEditing] = useState();
  const [asking, setAsking] = useState('');
  const [canary, setCanary] = useState(draft.Canary);
  const rule = useRule(folder);
  const reviewed = Boolean(rule?.Review);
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

  const publish = async () => {
    const go = goLater();
    const path = folderPath('draft', folder, { name, revision: draft.Revision });
    const answer = await act('PUT', `${path}&merge=${data.merge}&force=${failed > 0}&partial=${data.changes.some(({ skipped }) => skipped)}`).catch((failure) => {
      // A token for a part of the folder gets no status, so only this tells it to look again.
      if (failure.status === 409 && unknown) {
        say(t('folder.changed'));
        setFailures(failures + 1);
      }
      throw failure;
    });
    const written = await answer.json();
    say(withSkipped(t('draft.published', { name, n: written.Revision }), written));
    go('keys', folder, { show: status?.Hosts.length ? 'rollout' : 'history' });
  };
  const discard = async () => {
    const go = goLater();
    await act('DELETE', folderPath('draft', folder, { name }));
    say(t('draft.discarded', { name }));
    go('keys', folder, { show: 'drafts' });
  };
  const store = async () => {
    try {
      await addToDraft(folder, [], { Message: draft.Message, Draft: name, Canary: canary }, { cas: draft.Revision, merge: data.merge });
    } catch (failure) {
      // The change that has won closes the question, and the error in it.
      if (failure.status === 409) say(t('folder.changed'));
      throw failure;
    }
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
    <${Trouble} error=${error} />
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
      <${Trouble} error=${unknown} />
      ${hosts.length ? html`<${Hosts} hosts=${hosts} folder=${folder} drafts=${[draft]} />` : status && html`<p class="empty">${t('canary.none')}</p>`}
    </section>`}
    ${conflicts.length > 0 &&
    html`<section class="conflict" role="alert">
      <h2>${t('draft.conflicts', { n: conflicts.length })}</h2>
      <${Differences} changes=${conflicts} titles=${titles} tools=${({ conflict }) => html`<span class="faint">· ${conflict}</span>`} />
      <p class="buttons"><button type="button" onClick=${() => setEditing(conflicts)}>${t('resolve')}</button></p>
    </section>`}
    ${(ready || data?.changes.length > 0) && html`<section><${Differences} changes=${data.changes} titles=${titles} tools=${tools} /></section>`}
    ${editing &&
    html`<${Resolve} draft=${draft} merge=${data?.merge} keys=${editing} onEnd=${() => setEditing(undefined)}>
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
      <${Canary} value=${canary} onType=${setCanary} />
      ${reviewed && !own && html`<p class="notice">${t('draft.author')}</p>`}
    <//>`}
  `;
}
