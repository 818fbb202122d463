// Locks and sessions: the holders, their leases, the waiting sessions, and the last runs of jobs.

import { Question, say } from './action.js';
import { act, keyPath, query } from './api.js';
import { useDatacenter } from './cluster.js';
import { lockCommand, lockPrefix } from './commands.js';
import { named } from './entry.js';
import { html, useEffect, useState } from './html.js';
import { useLive } from './live.js';
import { Copy, State } from './parts.js';
import { beside, link } from './place.js';
import { isOld } from './reading.js';
import { useShared } from './shared.js';
import { Empty } from './standing.js';
import { Filter, LiveTable } from './table.js';
import { t } from './texts.js';
import { When, ago, dated, exactSpan, milliseconds, number, span } from './time.js';

/** A renewal does not end a blocking query, so the page asks for leases this often, in seconds. */
const LEASES = 2;

const nameOf = (session) => session.Name || session.ID.slice(0, 8);

export function Locks({ view, name, search }) {
  const sessions = view === 'sessions';
  const keyOf = (one) => (sessions ? one.ID : one.Key);
  const close = beside(view, '', { contains: search.contains });
  return html`
    <div class="pair ${name ? 'open' : ''}">
      <div class="pair-list">
        ${name ? html`<p class="title">${t('locks')}</p>` : html`<h1 tabindex="-1">${t('locks')}</h1>`}
        <nav class="choices" aria-label=${t('show')}>
          <a href=${link('locks')} aria-current=${sessions ? undefined : 'page'}>${t('locks.held')}</a>
          <a href=${link('sessions')} aria-current=${sessions ? 'page' : undefined}>${t('sessions')}</a>
        </nav>
        <${Filter} label=${sessions ? t('sessions.search') : t('locks.search')} />
        <${LiveTable}
          key=${view}
          path=${query(sessions ? '/v1/summary/sessions' : '/v1/summary/locks', { contains: search.contains })}
          wait=${5}
          label=${sessions ? t('sessions') : t('locks')}
          columns=${sessions ? sessionColumns() : lockColumns()}
          order=${sessions ? 'id' : 'name'}
          keyOf=${keyOf}
          to=${(one) => beside(view, keyOf(one), { contains: search.contains })}
          current=${(one) => keyOf(one) === name}
          empty=${search.contains ? t('nothing.found') : sessions ? t('sessions.none') : t('locks.none')}
        />
      </div>
      ${name &&
      html`<div class="pair-detail">
        ${sessions ? html`<${Session} key=${name} id=${name} close=${close} />` : html`<${Lock} key=${name} name=${name} close=${close} />`}
      </div>`}
    </div>
  `;
}

function lockColumns() {
  const nobody = ({ Fence, RevokedSession }) => (Fence > 0 ? t('lock.hidden') : RevokedSession ? t('lock.revoked') : t('lock.free'));
  const session = (lock) => (lock.Holder ? t('lock.by', { name: nameOf(lock.Holder), node: lock.Holder.Node }) : nobody(lock));
  const holder = (lock) => (lock.Semaphore?.Holds === false ? t('semaphore.waiter', { session: session(lock) }) : session(lock));
  const queue = ({ Semaphore, Waiting: n }) =>
    Semaphore ? (Semaphore.Holds ? t('semaphore.holds') : t('semaphore.waits')) : n > 0 && t('lock.waiting', { n });
  const since = ({ Fence }) => Fence > 0 && html`<${When} index=${Fence} />`;
  const run = ({ LastRun, Overdue }) => {
    const text = LastRun && ago(LastRun.Ended);
    return Overdue ? html`<${State} of="warning" word=${t('job.overdue', { when: text })} />` : text;
  };
  return [
    { id: 'name', title: t('column.key'), main: true, look: 'mono', cell: ({ Key }) => Key, by: ({ Key }) => Key },
    { id: 'holder', title: t('lock.holder'), minor: true, cell: holder, by: holder },
    { id: 'since', title: t('lock.since'), width: 124, minor: true, look: 'faint', cell: since, by: ({ Fence }) => Fence, descending: true },
    { id: 'run', title: t('job.last'), width: 190, minor: true, named: true, look: 'faint', cell: run, by: ({ LastRun }) => LastRun?.Ended ?? Infinity },
    { id: 'waiting', title: t('column.queue'), width: 120, look: 'faint right', cell: queue, by: ({ Waiting }) => Waiting, descending: true },
  ];
}

function sessionColumns() {
  return [
    { id: 'name', title: t('session'), main: true, look: 'loud', cell: nameOf, by: nameOf },
    { id: 'node', title: t('node'), minor: true, cell: ({ Node }) => Node, by: ({ Node }) => Node },
    { id: 'id', title: 'ID', width: 100, minor: true, look: 'mono faint', cell: ({ ID }) => ID.slice(0, 8), by: ({ ID }) => ID },
    { id: 'locks', title: t('locks'), width: 100, look: 'faint right', cell: ({ Holds: n }) => t('session.holds', { n }), by: ({ Holds }) => Holds, descending: true },
  ];
}

function Head({ name, close }) {
  return html`<header class="detail-head">
    <h1 tabindex="-1" class="mono">${name}</h1>
    <a class="close" href=${close} aria-label=${t('close')}>×</a>
  </header>`;
}

function Lock({ name, close }) {
  // The lock itself comes before all locks whose names begin with its name.
  const { data } = useLive(query('/v1/summary/locks', { prefix: name, limit: 1 }), { wait: LEASES });
  const lock = data?.Rows.find((one) => one.Key === name);
  // The lock of a job is listed between its runs too, when its key can be gone.
  const isUsed = lock && (lock.Fence > 0 || lock.Waiting > 0 || Boolean(lock.RevokedSession));
  return html`
    <${Head} name=${name} close=${close} />
    ${data && !isUsed && html`<${Empty} text=${t('lock.nobody')} />`}
    ${lock?.LastRun && html`<${LastRun} run=${lock.LastRun} overdue=${lock.Overdue} />`}
    ${isUsed &&
    html`
      ${lock.Semaphore && html`<p class="notice">${t('semaphore', { n: lock.Semaphore.Holders, limit: lock.Semaphore.Limit })}</p>`}
      ${lock.Holder
        ? html`<section aria-labelledby="holder">
            <h2 id="holder">${lock.Semaphore?.Holds === false ? t('semaphore.waits') : t('lock.holder')}</h2>
            <${About} session=${lock.Holder}>
              <div><dt>${t('lock.since')}</dt><dd><${When} index=${lock.Fence} /></dd></div>
              <div><dt>${t('lock.fence')}</dt><dd class="mono">${lock.Fence}</dd></div>
            <//>
            <${End} key=${lock.Holder.ID} session=${lock.Holder} next=${lock.Queue[0]} />
          </section>`
        : html`<p class="empty">${lock.Fence > 0 ? t('lock.hidden') : lock.RevokedSession ? t('lock.revoked.why', { id: lock.RevokedSession }) : t('lock.delayed')}</p>`}
      <section aria-label=${t('lock.queue')} hidden=${Boolean(lock.Semaphore)}>
        <h2>${t('lock.queue')}</h2>
        ${!lock.Waiting && html`<${Empty} text=${t('lock.queue.none')} />`}
        <ol class="queue">
          ${lock.Queue.map(
            (session) => html`<li key=${session.ID}>
              <a href=${link('sessions', session.ID)}>${nameOf(session)}</a> <span class="faint">${session.Node}</span>
            </li>`,
          )}
        </ol>
        ${lock.Waiting > lock.Queue.length && html`<p class="faint">${t('more.n', { n: number(lock.Waiting - lock.Queue.length) })}</p>`}
      </section>
      <p><a href=${link('key', name)}>${t('lock.value')}</a></p>
      <${Take} name=${name} />
    `}
  `;
}

/** The server decides whether the job is overdue, so a wrong clock of this browser does not. */
function LastRun({ run, overdue }) {
  const moment = (time) => html`<time datetime=${new Date(time).toISOString()}>${dated(new Date(time))}</time>`;
  return html`<section aria-labelledby="last-run">
    <h2 id="last-run">${t('job.last.good')}</h2>
    ${overdue && html`<p class="notice"><${State} of="warning" hidden /> ${t('job.overdue.why')}</p>`}
    <dl class="pairs">
      <div><dt>${t('job.began')}</dt><dd>${moment(run.Began)}</dd></div>
      <div><dt>${t('job.ended')}</dt><dd>${moment(run.Ended)}</dd></div>
      <div><dt>${t('job.period')}</dt><dd>${exactSpan(run.PeriodMs)}</dd></div>
      <div><dt>${t('node')}</dt><dd><a href=${link('nodes', run.Node)}>${run.Node}</a></dd></div>
      <div><dt>${t('lock.fence')}</dt><dd class="mono">${run.Fence}</dd></div>
    </dl>
  </section>`;
}

/** The command that waits for this lock, if there is one. */
function Take({ name }) {
  const prefix = lockPrefix(name);
  const held = named(name, useLive(prefix && keyPath('/v1/kv/', name), { hidden: false }));
  // The limit of a semaphore is not in the key that a contender holds.
  const limit = `${prefix}/.lock`;
  const beside = named(limit, useLive(prefix && name !== limit && keyPath('/v1/kv/', limit), { hidden: false }));
  const { shown } = useDatacenter();
  const command = held && shown && lockCommand(held, beside ?? held, shown);
  return command ? html`<${Copy} text=${command} label=${t('lock.take')} />` : null;
}

function Session({ id, close }) {
  const { data } = useLive(query('/v1/summary/sessions', { contains: id, limit: 1 }), { wait: LEASES });
  const [session] = data?.Rows ?? [];
  return html`
    <${Head} name=${session ? nameOf(session) : id} close=${close} />
    ${data && !session && html`<${Empty} text=${t('session.gone')} />`}
    ${session &&
    html`
      <${About} session=${session}>
        <div><dt>${t('lock.since')}</dt><dd><${When} index=${session.CreateIndex} /></dd></div>
      <//>
      <h2>${t('session.locks')}</h2>
      ${!session.Holds && html`<${Empty} text=${t('session.holds.none')} />`}
      <ul class="queue">
        ${session.Locks.map((key) => html`<li key=${key}><a class="mono" href=${link('locks', key)}>${key}</a></li>`)}
      </ul>
      ${session.Holds > session.Locks.length && html`<p class="faint">${t('more.n', { n: number(session.Holds - session.Locks.length) })}</p>`}
      <${End} key=${session.ID} session=${session} />
    `}
  `;
}

/** How long a session lives without a renewal, in milliseconds. */
function lifeOf({ TTL, Exact }) {
  const ttl = milliseconds(TTL);
  return Exact ? ttl : 2 * ttl;
}

function About({ session, children }) {
  return html`<dl class="pairs">
    <div><dt>${t('session')}</dt><dd><a href=${link('sessions', session.ID)}>${nameOf(session)}</a></dd></div>
    <div><dt>${t('node')}</dt><dd><a href=${link('nodes', session.Node)}>${session.Node}</a></dd></div>
    ${children}
    <div><dt>${t('lease')}</dt><dd><${Lease} session=${session} /></dd></div>
    <div><dt>ID</dt><dd class="mono">${session.ID}</dd></div>
  </dl>`;
}

/** The rest of a lease. It shrinks until the next renewal. */
function Lease({ session }) {
  const [now, setNow] = useState(Date.now());
  const [until, setUntil] = useState(0);
  useEffect(() => setUntil(Date.now() + session.LeaseMs), [session]);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 500);
    return () => clearInterval(timer);
  }, []);
  const old = useShared(isOld);
  if (!session.TTL) return t('lease.endless');
  if (session.LeaseMs === null || old) return t('lease.unknown');
  const left = Math.max(0, until - now);
  const life = lifeOf(session);
  return html`<span class="lease">
    <span class="bar" aria-hidden="true"><i style=${{ width: `${(100 * left) / life}%` }} /></span>
    ${t('lease.left', { left: span(left / 1000), ttl: span(life / 1000) })}
  </span>`;
}

/** Its `key` must be the session, so that a question about one never ends another. */
function End({ session, next }) {
  const [asking, setAsking] = useState(false);
  const name = nameOf(session);
  const yes = async () => {
    await act('PUT', `/v1/session/destroy/${session.ID}`);
    say(t('session.ended', { name }));
  };
  const delay = session.LockDelay / 1e9;
  return html`
    <p class="buttons"><button type="button" class="danger" onClick=${() => setAsking(true)}>${t('session.end')}</button></p>
    ${asking &&
    html`<${Question} title=${t('session.end.title', { name, node: session.Node })} action=${t('session.end')} onYes=${yes} onNo=${() => setAsking(false)}>
      <p>${session.Holds ? t('session.end.holds', { n: session.Holds }) : t('session.end.none')}</p>
      ${session.Holds > 0 &&
      html`
        <ul class="queue">${session.Locks.map((key) => html`<li class="mono">${key}</li>`)}</ul>
        <p>
          ${session.Behavior === 'delete' ? t('session.end.delete', { n: session.Holds }) : t('session.end.release', { n: session.Holds })}
          ${' '}${session.Exact && session.TTL ? t('session.end.lease', { n: session.Holds, ttl: span(lifeOf(session) / 1000) }) : ''}
          ${' '}${delay > 0 ? t('session.end.delay', { n: session.Holds, delay: span(delay) }) : ''}
          ${' '}${next ? t('session.end.next', { name: nameOf(next), node: next.Node }) : ''}
        </p>
      `}
      <p>${t('session.end.program')}</p>
    <//>`}
  `;
}
