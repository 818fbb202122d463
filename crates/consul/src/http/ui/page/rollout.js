// Which host has which revision of a folder, as the hosts have reported it.

import { folderPath } from './folder.js';
import { html } from './html.js';
import { useLive } from './live.js';
import { State } from './parts.js';
import { link } from './place.js';
import { Empty } from './standing.js';
import { Table, changedColumn, healthColumn } from './table.js';
import { t } from './texts.js';

/**
 * @typedef {{ Host: string, Prefix: string, State: string, Revision: number, Draft: string, Error: string, Time: string }} Host
 * @typedef {import('./folder.js').Draft} Draft
 */

/** @param {{ folder: string }} properties */
export function Rollout({ folder }) {
  const { data } = useLive(folderPath('rollout', folder));
  const { data: drafts } = useLive(folderPath('drafts', folder));
  if (!data?.Hosts.length) return data && html`<${Empty} text=${t('rollout.none')} />`;
  /** @type {{ Hosts: Host[], Revision: number }} */
  const { Hosts: hosts, Revision: revision } = data;
  const n = hosts.filter((host) => host.State === 'applied').length;
  const failed = hosts.filter((host) => host.Error).length;
  const lost = hosts.filter((host) => host.State === 'lost').length;
  const tried = hosts.filter((host) => host.State === 'canary').length;
  const own = drafts?.filter((/** @type {Draft} */ one) => one.Prefix === folder) ?? [];
  return html`<section aria-labelledby="rollout">
    <h2 id="rollout" role="status">${t('rollout.state', { n, all: hosts.length, revision })}</h2>
    <p class="lead">
      ${failed > 0 && html`<span class="count"><${State} of="critical" hidden />${t('rollout.failed', { n: failed })}</span>`}
      ${lost > 0 && html`<span class="count"><${State} of="critical" hidden />${t('rollout.lost', { n: lost })}</span>`}
      ${tried > 0 && html`<span>${t('rollout.canaries', { n: tried })}</span>`}
    </p>
    <${Hosts} hosts=${hosts} folder=${folder} drafts=${own} />
  </section>`;
}

/**
 * Hosts with what they have applied. Those that have failed come first, then those that are behind.
 * @param {{ hosts: Host[], folder: string, drafts: Draft[] }} properties
 */
export function Hosts({ hosts, folder, drafts }) {
  const state = (/** @type {Host} */ host) => (host.Error || host.State === 'lost' ? 'critical' : host.State === 'applied' ? 'passing' : 'warning');
  /** @type {Record<string, string>} */
  const states = { applied: t('host.applied'), behind: t('host.behind'), lost: t('host.lost'), canary: t('host.canary') };
  const status = (/** @type {Host} */ host) => (host.Error ? t('host.failed') : states[host.State]);
  const has = (/** @type {Host} */ host) => {
    const draft = drafts.find((one) => one.Name === host.Draft);
    const what = host.Draft ? t('draft.named', { name: host.Draft }) : t('revision', { n: host.Revision });
    return html`${draft ? html`<a href=${link('keys', draft.Prefix, { show: 'drafts', draft: draft.Name })}>${what}</a>` : what}
      <span class="faint"> · ${status(host)}</span>
      ${host.Prefix !== folder && html`<span class="faint"> · ${host.Prefix || '/'}</span>`}`;
  };
  const columns = [
    healthColumn(state),
    { id: 'name', title: t('column.host'), main: true, look: 'loud', cell: (host) => host.Host, by: (host) => host.Host },
    { id: 'revision', title: t('column.revision'), minor: true, cell: has, by: (host) => host.Revision },
    { ...changedColumn((host) => host.Revision, (host) => host.Time), by: (host) => host.Time },
  ];
  return html`<${Table}
    id="hosts"
    label=${t('cluster.hosts')}
    rows=${hosts}
    columns=${columns}
    order="health"
    keyOf=${(host) => `${host.Prefix} ${host.Host}`}
    below=${(host) => host.Error && html`<pre class="reported" tabindex="0">${host.Error}</pre>`}
    words=${(host) => [host.Host, host.Draft, host.Error, status(host)]}
  />`;
}
