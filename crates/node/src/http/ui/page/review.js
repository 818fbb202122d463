// The drafts that the server has for a folder: review one, try it on canaries, publish or discard it.

import { act } from './api.js';
import { changesOf, folderPath, push } from './folder.js';
import { html, useLayoutEffect, useState } from './html.js';
import { arrows } from './list.js';
import { useLive, useTask } from './live.js';
import { Authored } from './log.js';
import { Grow, Question, Trouble, say } from './parts.js';
import { goLater, link } from './place.js';
import { Canary, Differences } from './proposal.js';
import { Hosts } from './rollout.js';
import { useRule } from './rules.js';
import { useShared } from './shared.js';
import { t } from './texts.js';
import { When } from './time.js';
import { bearer } from './token.js';

/** @typedef {import('./folder.js').Draft} Draft */

/**
 * The list, and the open draft for the place next to it.
 * @param {{ folder: string, search: { draft?: string }, frame: (list: unknown, detail: unknown) => unknown }} properties
 */
export function Drafts({ folder, search, frame }) {
  const { data, error } = useLive(folderPath('drafts', folder));
  const open = data?.find((/** @type {Draft} */ one) => one.Prefix === folder && one.Name === search.draft);
  const row = (/** @type {Draft} */ one) => html`<li key=${`${one.Prefix} ${one.Name}`}>
    <a href=${link('keys', one.Prefix, { show: 'drafts', draft: one.Name })} aria-current=${one === open ? 'true' : undefined}>
      <strong class="name">${one.Name} ${one.Prefix !== folder && html`<span class="mono faint">${one.Prefix}</span>`}</strong>
      <span class="faint when"><${When} index=${one.Revision} time=${one.Time} /></span>
      <span class="faint name">${[t('keys.n', { n: one.Keys }), one.Canary && t('canary'), one.Message].filter(Boolean).join(' · ')}</span>
      <span class="faint when">${one.Author}</span>
    </a>
  </li>`;
  const list = html`
    <${Trouble} error=${error} />
    ${data && !data.length && html`<p class="empty">${t('drafts.none')}</p>`}
    <ul class="rows notes" aria-label=${t('drafts')} onKeyDown=${arrows}><${Grow} items=${data ?? []}>${row}<//></ul>
  `;
  // A draft that somebody has replaced is reviewed from the start.
  const detail = html`
    <header class="detail-head">
      <h1 tabindex="-1">${search.draft}</h1>
      <a class="close" href=${link('keys', folder, { show: 'drafts' })} aria-label=${t('close')}>×</a>
    </header>
    ${open ? html`<${Review} key=${`${open.Name} ${open.Revision}`} draft=${open} />` : data && html`<p class="empty">${t('draft.gone')}</p>`}
  `;
  return frame(list, search.draft && detail);
}

/** @param {{ draft: Draft }} properties */
function Review({ draft }) {
  const { Prefix: folder, Name: name } = draft;
  const { data: status, error: unknown } = useLive(folderPath('status', folder));
  const { data, error } = useTask(async () => (status || unknown) && changesOf(draft), [status?.Revision ?? Boolean(unknown)]);
  const [asking, setAsking] = useState('');
  const [canary, setCanary] = useState(draft.Canary);
  const reviewed = Boolean(useRule(folder)?.Review);
  const own = useShared(bearer)?.AccessorID === draft.Accessor && reviewed;
  const old = data && data.revision > draft.Base;
  const hosts = status?.Hosts.filter((/** @type {import('./rollout.js').Host} */ host) => host.Draft === name) ?? [];
  const failed = hosts.filter((host) => host.Error && host.Revision === draft.Revision).length;
  const onNo = () => setAsking('');
  // Publishing and storing are about the differences that were shown when the question was asked.
  useLayoutEffect(() => setAsking((/** @type {string} */ now) => (now === 'discard' ? now : '')), [status?.Revision]);

  const publish = async () => {
    const go = goLater();
    const answer = await act('PUT', folderPath('draft', folder, { name, revision: draft.Revision }));
    say(t('draft.published', { name, n: (await answer.json()).Revision }));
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
      await push(folder, data.changes, { Base: data.revision, Message: draft.Message, Draft: name, Canary: canary }, draft.Revision);
    } catch (failure) {
      // The change that has won closes the question, and the error in it.
      if (failure.status === 409) say(t('folder.changed'));
      throw failure;
    }
    say(t('draft.stored', { name }));
  };
  return html`
    <${Authored} of=${draft} />
    <${Trouble} error=${error} />
    ${old && html`<p class="notice">${t('draft.old')}</p>`}
    ${own && html`<p class="notice">${t('draft.own')}</p>`}
    <p class="buttons">
      <button type="button" class="first" disabled=${!data || old || own} onClick=${() => setAsking('publish')}>${t('draft.publish')}</button>
      <button type="button" disabled=${!data} onClick=${() => setAsking('store')}>${old ? t('draft.again') : t('canary.choose')}</button>
      <button type="button" class="quiet bad end" onClick=${() => setAsking('discard')}>${t('draft.discard')}</button>
    </p>
    ${draft.Canary &&
    html`<section aria-labelledby="canary">
      <h2 id="canary">${t('canaries')} <code class="faint">${draft.Canary}</code></h2>
      <${Trouble} error=${unknown} />
      ${hosts.length ? html`<${Hosts} hosts=${hosts} revision=${status.Revision} drafts=${[draft]} />` : status && html`<p class="empty">${t('canary.none')}</p>`}
    </section>`}
    ${data && html`<section><${Differences} changes=${data.changes} titles=${[t('version.now'), t('draft')]} /></section>`}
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
    html`<${Question} gentle title=${old ? t('draft.again') : t('canary.choose')} action=${t('draft.store')} disabled=${!data} onYes=${store} onNo=${onNo}>
      <p>${t('canary.text')}</p>
      <${Canary} value=${canary} onType=${setCanary} />
      ${reviewed && !own && html`<p class="notice">${t('draft.author')}</p>`}
    <//>`}
  `;
}
