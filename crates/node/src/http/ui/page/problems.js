// The problems that the servers and the agent of this page report, as concerns of the overview.

import { calm, getLocal } from './api.js';
import { operates, useDatacenter } from './cluster.js';
import { useEffect, useState } from './html.js';
import { sleep } from './live.js';
import { useShared } from './shared.js';
import { t } from './texts.js';
import { span } from './time.js';

const PAUSE = 5000;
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
 * The lasting problems. An agent knows only those of its own datacenter.
 * @returns {Problem[]}
 */
export function useProblems() {
  const [problems, setProblems] = useState([]);
  const { shown, home } = useDatacenter();
  const available = useShared(operates) && shown === home;
  useEffect(() => {
    const leave = new AbortController();
    if (available) poll(leave.signal, setProblems);
    return () => leave.abort();
  }, [available]);
  return available ? problems.filter(({ Transient, Kind }) => !Transient && !COVERED.includes(Kind)) : [];
}

/**
 * One concern for each kind.
 * @param {Problem[]} problems
 */
export function concernsAbout(problems) {
  const kinds = [...new Set(problems.map(({ Kind }) => Kind))];
  return kinds.map((kind) => concern(problems.filter(({ Kind }) => Kind === kind)));
}

/** @param {Problem} problem */
function isOutage({ Kind, Subject }) {
  return OUTAGES.includes(Kind) || (Kind === 'limit_reached' && Subject === 'storage quota');
}

async function poll(signal, publish) {
  while (!signal.aborted) {
    // The overview says by itself when the agent does not respond.
    const response = await getLocal('/v1/operator/problems?servers&stale').catch(() => null);
    publish(response?.data?.Problems ?? []);
    await sleep(PAUSE);
    await calm();
  }
}

function concern(problems) {
  const [{ Severity, Summary, Cure }] = problems;
  const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);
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
