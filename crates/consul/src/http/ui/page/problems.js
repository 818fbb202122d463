// The problems that the servers and the agent of this page report, as concerns of the overview.

import { useDatacenter } from './cluster.js';
import { usePolled } from './live.js';
import { t } from './texts.js';
import { span } from './time.js';

/** The problems of one kind that are shown. */
const SHOWN = 3;
/** The overview finds these itself, and has more specific advice. */
const COVERED = ['no_leader', 'member_failed', 'setting_conflict', 'replication_failed'];
/** With these, requests of all clients fail. */
const OUTAGES = ['awaiting_restore', 'data_differs', 'locks_delayed', 'no_server', 'writes_fail'];

/**
 * @typedef {{ Node: string, Kind: string, Severity: string, Summary: string, Subject: string, Cause: string, Cure: string,
 *   AgeSeconds?: number, Transient: boolean }} Problem
 */

/**
 * The reading of the lasting problems. An agent knows only those of its own datacenter.
 * @returns {{ state: string, problems: Problem[] }}
 */
export function useProblems() {
  const { shown, home } = useDatacenter();
  const { data, state } = usePolled(shown === home && '/v1/operator/problems?servers&stale', { hidden: false });
  return { state: shown === home ? state : 'elsewhere', problems: data?.Problems.filter(({ Transient }) => !Transient) ?? [] };
}

/**
 * What `quorate doctor` advises for a server that has failed, with the command that removes it.
 * @param {Problem[]} problems
 * @param {{ name: string, address: string }} server
 */
export function cureFor(problems, { name, address }) {
  const found = problems.find(({ Kind, Subject }) => Kind === 'member_failed' && Subject === name);
  if (!found) return { cure: t('concern.silent.doctor') };
  const fill = (/** @type {string} */ text) => text.replaceAll('NODE', () => name).replaceAll('HOST:8300', () => address);
  const command = found.Cure.slice(found.Cure.lastIndexOf('run ') + 'run '.length);
  // The name of a node can be any text, and the command goes into a shell.
  return { cure: `${sentence(fill(found.Cure))}.`, command: /^[\w.-]+$/.test(name) ? fill(command) : undefined };
}

/** @type {(text: string) => string} */
const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * One concern for each kind.
 * @param {Problem[]} problems
 */
export function concernsAbout(problems) {
  const kinds = [...new Set(problems.map(({ Kind }) => Kind))].filter((kind) => !COVERED.includes(kind));
  return kinds.map((kind) => concern(problems.filter(({ Kind }) => Kind === kind)));
}

/** @param {Problem} problem */
function isOutage({ Kind, Subject }) {
  return OUTAGES.includes(Kind) || (Kind === 'limit_reached' && Subject === 'storage quota');
}

function concern(problems) {
  const [{ Severity, Summary, Cure }] = problems;
  const line = ({ Node, Subject, Cause, AgeSeconds }) => `${Node}${AgeSeconds ? ` (${span(AgeSeconds)})` : ''}: ${Subject}: ${Cause}`;
  const more = problems.length > SHOWN ? [t('concern.more', { n: problems.length - SHOWN })] : [];
  return {
    isOutage: problems.some(isOutage),
    state: Severity === 'error' || problems.some(isOutage) ? 'critical' : 'warning',
    title: sentence(Summary),
    details: [...problems.slice(0, SHOWN).map(line), ...more],
    advice: `${sentence(Cure)}.`,
  };
}
