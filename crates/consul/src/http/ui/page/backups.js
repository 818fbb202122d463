// The scheduled backups, as the servers have reported them: the state of each server, and all files.

import { html } from './html.js';
import { Table, healthColumn } from './table.js';
import { t } from './texts.js';
import { bytes, dated, milliseconds, span } from './time.js';

/**
 * @typedef {{ Name: string, Time: string, Size: number }} File
 * @typedef {{ Directory: string, Interval: string, Encrypted: boolean, Files?: File[] }} Schedule The newest file is the first.
 * @typedef {import('./hosts.js').Host} Host
 */

const STATES = { current: 'passing', overdue: 'critical', none: 'warning', off: 'warning', unknown: 'unknown' };

/**
 * A backup is overdue when the server has missed a whole interval.
 * @param {Host} host
 * @param {number} time When the host has responded.
 */
function statusOf({ detail }, time) {
  if (!detail) return 'unknown';
  if (!detail.Backups) return 'off';
  const newest = detail.Backups.Files?.[0];
  if (!newest) return 'none';
  return time - Date.parse(newest.Time) <= 2 * milliseconds(detail.Backups.Interval) ? 'current' : 'overdue';
}

/** @param {{ hosts: Host[], time?: number }} properties */
export function Backups({ hosts, time }) {
  const servers = hosts
    .filter((host) => host.server || host.detail?.Backups)
    .map((host) => ({ host: host.name, status: statusOf(host, time), ...host.detail?.Backups }));
  const files = servers.flatMap(({ host, Files }) => (Files ?? []).map((file) => ({ host, ...file })));
  const newest = ({ Files }) => Files?.[0]?.Time ?? '';
  const schedule = ({ Interval, Encrypted }) =>
    Interval && `${t('backups.every', { span: span(milliseconds(Interval) / 1000) })}, ${Encrypted ? t('backups.encrypted') : t('backups.plain')}`;
  const host = { id: 'host', title: t('column.host'), cell: (one) => one.host, by: (one) => one.host };
  const serverColumns = [
    healthColumn((one) => STATES[one.status], (one) => t(`backup.${one.status}`)),
    { ...host, main: true, look: 'loud' },
    { id: 'newest', title: t('column.newest'), width: 180, cell: (one) => (newest(one) ? dated(new Date(newest(one))) : t(`backups.why.${one.status}`)), by: newest, descending: true },
    { id: 'schedule', title: t('column.schedule'), minor: true, cell: schedule },
    { id: 'directory', title: t('column.directory'), minor: true, look: 'mono faint whole', cell: (one) => one.Directory },
  ];
  const fileColumns = [
    host,
    { id: 'name', title: t('column.file'), minor: true, width: 520, look: 'mono whole', cell: (one) => one.Name },
    { id: 'time', title: t('column.created'), width: 160, look: 'faint right', cell: (one) => dated(new Date(one.Time)), by: (one) => Date.parse(one.Time), descending: true },
    { id: 'size', title: t('etcd.size'), width: 76, look: 'faint right', cell: (one) => bytes(one.Size), by: (one) => one.Size, descending: true },
  ];
  return html`
    <${Table} id="servers" label=${t('servers')} rows=${servers} columns=${serverColumns} order="health" keyOf=${(one) => one.host} />
    ${files.length > 0 &&
    html`<section aria-labelledby="files">
      <h2 id="files">${t('backups.files')}</h2>
      <p class="empty">${t('backups.copy')}</p>
      <${Table} label=${t('backups.files')} rows=${files} columns=${fileColumns} order="-time" keyOf=${(one) => `${one.host} ${one.Name}`} words=${(one) => [one.host, one.Name]} />
    </section>`}
  `;
}
