// Says what is old, hidden or unknown in the current view. reading.js knows it.

import { Refused, Unanswered, outage } from './api.js';
import { useDatacenter } from './cluster.js';
import { confirmed } from './contact.js';
import { html } from './html.js';
import { State } from './parts.js';
import { linkIn, place } from './place.js';
import { flawed, isOld, isPartial, isTransient, lacksPermission } from './reading.js';
import { useShared } from './shared.js';
import { t } from './texts.js';
import { clock } from './time.js';

/** @typedef {import('./reading.js').Reading & { hidden?: string }} Flawed */

/** @type {[RegExp, string][]} What a whole list needs, by its route. The first match counts. */
const PERMISSIONS = [
  [/^\/v1\/summary\?/, 'service:read, node:read, key:read, session:read'],
  [/^\/v1\/(summary\/(services|nodes)|health|catalog)/, 'service:read, node:read'],
  [/^\/v1\/summary\/(locks|sessions)/, 'key:read, session:read'],
  [/^\/v1\/connect/, 'service:read'],
  [/^\/v1\/(usage|quotas)/, 'key:read, etcd_key:read, znode:read'],
  [/^/, 'key:read'],
];

/** @type {(time?: number) => string} */
const confirmedAt = (time) => (time ? t('old.since', { time: clock(new Date(time)) }) : '');

/** @type {(reading: Flawed) => string} */
function permissionText({ hidden, state, error, path = '' }) {
  if (hidden) return hidden;
  if (state === 'hidden') return `${t('trouble.right')} ${error.message}`;
  return t('hidden.part', { permissions: PERMISSIONS.find(([route]) => route.test(path))[1] });
}

/** @type {(reading: Flawed) => string} */
function failureText({ state, error, since }) {
  if (state === 'old') return `${t('old.part')} ${confirmedAt(since)} ${error.message}`;
  if (isTransient(error)) return `${t('unknown.part')} ${error.message}`;
  return error instanceof Refused ? `${t('trouble.refused')} ${error.message}` : error.message;
}

/**
 * Above a view it has everything. A dialog covers that, and repeats what is `urgent`.
 * @param {{ urgent?: boolean }} properties
 */
export function Standing({ urgent }) {
  /** @type {Flawed[]} */
  const all = useShared(flawed);
  const cut = useShared(outage);
  // An outage explains why requests fail.
  const failures = all.filter(({ state, error }) => error && state !== 'hidden' && !(cut && isTransient(error)));
  const hidden = urgent ? [] : all.filter(lacksPermission);
  const lines = (/** @type {string[]} */ texts, /** @type {string} */ look) =>
    [...new Set(texts)].map((text) => html`<p key=${text} class=${look}>${text}</p>`);
  return html`<div class="standing" role="alert">
      ${cut && html`<${Outage} of=${cut} />`}
      ${lines(failures.map(failureText), failures.some(({ error }) => error instanceof Unanswered) ? 'trouble late' : 'trouble')}
    </div>
    <div class="hidden" role="status">${lines(hidden.map(permissionText), 'notice')}</div>`;
}

/** @param {{ of: import('./contact.js').Outage }} properties */
function Outage({ of: { cause, error } }) {
  const { shown, home } = useDatacenter();
  const isElsewhere = cause === 'servers' && shown !== home;
  // Consul's clients know these words, so they do not change.
  const remote = error?.message.includes('No path to datacenter') ? 'datacenter.unknown' : 'datacenter.unreachable';
  return html`<p class="lost">
    <${State} of="critical" hidden /> <strong>${isElsewhere ? t(remote, { name: shown }) : t(`outage.${cause}`)}</strong>
    ${' '}${confirmedAt(confirmed)} ${t('outage.advice')}
    ${' '}${isElsewhere && home && html`<a href=${linkIn(home, place.value)}>${t('datacenter.back', { name: home })}</a>`}
  </p>`;
}

/**
 * Says that there is nothing, if the page can know that.
 * @param {{ text: string }} properties
 */
export function Empty({ text }) {
  const [old, partial] = [useShared(isOld), useShared(isPartial)];
  return html`<p class="empty">${old ? t('empty.old') : partial ? t('empty.hidden') : text}</p>`;
}
