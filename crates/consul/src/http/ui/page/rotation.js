// The progress of the rotation of the cluster's secrets, or the result of the last one.

import { html } from './html.js';
import { State } from './parts.js';
import { Empty } from './standing.js';
import { language, t } from './texts.js';
import { dated, number } from './time.js';

/**
 * @typedef {{ Secrets: string[], Compromised: boolean, Step: string, Hosts: number, HostsDone: number, WaitingFor: string[],
 *   LockedOut: string[], Leaked: boolean, OverlapEnd: string, Remaining: string[] }} Status
 */

const STEPS = ['trust', 'use', 'retire'];
const SECRETS = ['gossip', 'ca', 'hosts', 'mesh'];

/** @type {(status?: Status) => boolean} */
export const isRotating = (status) => Boolean(status) && status.Step !== 'done';

/** @param {{ status?: Status }} properties */
export function Rotation({ status }) {
  if (!status?.Secrets.length) return status && html`<${Empty} text=${t('rotation.none')} />`;
  const { Hosts: all, HostsDone: done, WaitingFor, LockedOut, OverlapEnd, Remaining } = status;
  const secrets = new Intl.ListFormat(language.value).format(status.Secrets.map((one) => (SECRETS.includes(one) ? t(`rotated.${one}`) : one)));
  const [running, at] = [isRotating(status), STEPS.indexOf(status.Step)];
  const progress = html`<p class="lease">
      <span class="bar" aria-hidden="true"><i style=${{ width: `${(100 * done) / Math.max(1, all)}%` }} /></span>
      ${t('rotation.hosts', { n: number(done), all: number(all) })}
    </p>
    ${WaitingFor.length > 0 && html`<p class="faint">${t('rotation.waiting', { names: WaitingFor.join(', ') })}</p>`}`;
  const warnings = [
    status.Leaked && t('rotation.leaked'),
    LockedOut.length > 0 && t('rotation.locked', { names: LockedOut.join(', ') }),
    ...Remaining.map((secret) => t('rotation.remaining', { secret })),
  ];
  return html`<section class="rotation" aria-labelledby="rotation">
    <h2 id="rotation" role="status">${running ? t('rotation.replaces', { secrets }) : t('rotation.replaced', { secrets })}</h2>
    ${running &&
    html`<ol>
      ${STEPS.map(
        (step, place) => html`<li class=${place === at ? '' : 'faint'} aria-current=${place === at ? 'step' : undefined}>
          ${t(`step.${step}`)} ${place < at && html`<${State} of="passing" word=${t('rotation.done')} />`} ${place === at && progress}
        </li>`,
      )}
    </ol>`}
    ${!running && all > done && html`<p>${t('rotation.behind', { n: number(all - done) })}</p>`}
    ${status.Compromised && html`<p>${t('rotation.compromised')}</p>`}
    ${status.Compromised && status.Secrets.includes('ca') && html`<p>${t('rotation.stolen')}</p>`}
    ${OverlapEnd && html`<p>${t('rotation.overlap', { time: dated(new Date(OverlapEnd)) })}</p>`}
    ${warnings.filter(Boolean).map((text) => html`<p class="trouble">${text}</p>`)}
  </section>`;
}
