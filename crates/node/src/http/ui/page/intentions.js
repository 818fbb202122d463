// Intentions: which service may connect to which. The list, the check of a pair, and the form for one intention.
//
// The server decides whether a pair is allowed. The page only names the intention that explains the decision.

import { act, get, leaderless, query } from './api.js';
import { Conflict } from './difference.js';
import { useDraft } from './drafts.js';
import { saves } from './editor.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from './html.js';
import { useLive } from './live.js';
import { Choices, Question, Trouble, say } from './parts.js';
import { beside, goLater, link } from './place.js';
import { Filter, Table, matching } from './table.js';
import { t } from './texts.js';
import { When, number } from './time.js';

const ROUTE = '/v1/connect/intentions';

const pairOf = (one) => ({ source: one.SourceName, destination: one.DestinationName });
const nameOf = ({ source, destination }) => `${source} → ${destination}`;
const isPair = (one, { source, destination }) => one.SourceName === source && one.DestinationName === destination;
const hasPermissions = (one) => one?.Permissions?.length > 0;

/** The proxy sees no HTTP requests, so an intention with HTTP permissions denies. */
const actionOf = (one) => (one.Action === 'allow' && !hasPermissions(one) ? 'allow' : 'deny');

export function Intentions({ search }) {
  const { data: all, index, error } = useLive(ROUTE);
  const { source, destination, contains = '' } = search;
  const pair = source && destination ? { source, destination } : undefined;
  const open = all && (pair || search.new);
  return html`
    <div class="pair ${open ? 'open' : ''}">
      <div class="pair-list">
        ${open ? html`<p class="title">${t('intentions')}</p>` : html`<h1 tabindex="-1">${t('intentions')}</h1>`}
        <${Trouble} error=${error} />
        ${all && html`<${List} all=${all} index=${index} current=${pair} contains=${contains} />`}
      </div>
      ${open &&
      html`<div class="pair-detail">
        <${Intention} key=${JSON.stringify(pair ?? '')} pair=${pair} all=${all} contains=${contains} />
      </div>`}
    </div>
  `;
}

/** The result of `ask`, which runs again when one of `inputs` changes: `{ answer }` or `{ error }`. */
function useAnswer(ask, inputs) {
  const [state, setState] = useState({});
  useEffect(() => {
    const leave = new AbortController();
    const tell = (news) => leave.signal.aborted || setState(news);
    ask(leave.signal).then(
      (answer) => tell({ answer }),
      (error) => tell({ error }),
    );
    return () => leave.abort();
  }, inputs);
  return state;
}

/** The intentions that apply to a destination, by precedence, and the decision without any. Null without the right. */
async function match(name, signal) {
  try {
    const { data, headers } = await get(query(`${ROUTE}/match`, { by: 'destination', name, stale: leaderless.value }), signal);
    return { intentions: data[name] ?? [], otherwise: headers.get('X-Quorate-Default-Intention') };
  } catch (error) {
    if (error.status === 403) return null;
    throw error;
  }
}

/** Every match names the default decision. A token that sees an intention may ask about one of its two services. */
async function defaultDecision([first], signal) {
  for (const name of first ? [first.DestinationName, first.SourceName] : ['*']) {
    const found = await match(name, signal);
    if (found) return found.otherwise;
  }
  return null;
}

function List({ all, index, current, contains }) {
  const { answer: otherwise } = useAnswer((signal) => defaultDecision(all, signal), [index]);
  const found = matching(all, contains, (one) => [one.SourceName, one.DestinationName, one.Description]);
  const name = (one) => nameOf(pairOf(one));
  const about = (one) => [hasPermissions(one) && t('intention.http'), one.Description].filter(Boolean).join(' · ');
  const columns = [
    { id: 'action', title: t('intention.action'), width: 80, cell: (one) => html`<${Action} of=${actionOf(one)} />`, by: actionOf },
    { id: 'name', title: t('column.pair'), main: true, look: 'loud', cell: name, by: name },
    { id: 'about', title: t('description'), minor: true, look: 'faint', cell: about, by: about },
    { id: 'precedence', title: t('column.precedence'), width: 112, minor: true, named: true, look: 'faint right', cell: (one) => one.Precedence, by: (one) => one.Precedence, descending: true },
  ];
  return html`
    <p class="lead">${t('intentions.lead')}</p>
    <${Check} index=${index} contains=${contains} />
    <${Filter} label=${t('intentions.search')} />
    <p class="buttons">
      <a class="button" href=${link('intentions', '', { contains, new: 'yes' })}>${t('new.intention')}</a>
      <span class="end faint">${found.length > 0 && t('here', { n: number(found.length) })}</span>
    </p>
    <${Table}
      label=${t('intentions')}
      rows=${found}
      columns=${columns}
      order="-precedence"
      keyOf=${(one) => JSON.stringify(pairOf(one))}
      to=${(one) => beside('intentions', '', { ...pairOf(one), contains })}
      current=${(one) => current && isPair(one, current)}
      empty=${contains ? t('nothing.found') : t('intentions.none')}
    />
    ${otherwise && html`<p class="otherwise"><${Action} of=${otherwise} /> ${t('intentions.otherwise')}</p>`}
  `;
}

function Action({ of }) {
  return html`<span class="action ${of}">${t(`action.${of}`)}</span>`;
}

/** Asks the server about a pair, and again after each change of the intentions. */
function Check({ index, contains }) {
  const [pair, setPair] = useState();
  const { answer, error } = useAnswer(
    async (signal) => {
      if (!pair) return undefined;
      const [checked, matched] = await Promise.all([
        get(query(`${ROUTE}/check`, { ...pair, stale: leaderless.value }), signal),
        match(pair.destination, signal),
      ]);
      const by = matched?.intentions.find((one) => [pair.source, '*'].includes(one.SourceName));
      return { pair, action: checked.data.Allowed ? 'allow' : 'deny', by, byDefault: Boolean(matched) && !by };
    },
    [pair, index],
  );
  const submit = (event) => {
    event.preventDefault();
    const { source, destination } = event.target.elements;
    setPair({ source: source.value.trim(), destination: destination.value.trim() });
  };
  const field = (name) =>
    html`<input name=${name} placeholder=${t(`intention.${name}`)} aria-label=${t(`intention.${name}`)} required autocomplete="off" spellcheck=${false} />`;
  return html`<form class="pair-check" aria-label=${t('intentions.check')} onSubmit=${submit}>
    <div class="add">${field('source')} ${field('destination')} <button type="submit">${t('intentions.check')}</button></div>
    <${Trouble} error=${error} />
    <p role="status">
      ${answer &&
      html`<strong>${t(`checked.${answer.action}`, answer.pair)}</strong>${' '}
        ${answer.byDefault && t('checked.default')}
        ${answer.by &&
        html`<a href=${link('intentions', '', { ...pairOf(answer.by), contains })}>${t('checked.by', { name: nameOf(pairOf(answer.by)) })}</a>`}`}
    </p>
  </form>`;
}

/** One intention. Without a `pair`, a new one. */
function Intention({ pair, all, contains }) {
  const now = pair && all.find((one) => isPair(one, pair));
  return html`
    <header class="detail-head">
      <h1 tabindex="-1">${pair ? nameOf(pair) : t('new.intention')}</h1>
      <a class="close" href=${beside('intentions', '', { contains })} aria-label=${t('close')}>×</a>
    </header>
    ${now &&
    html`<p class="lead small">
      <span>${t('intention.precedence', { n: now.Precedence })}</span>
      <span>${t('changed')} <${When} index=${now.ModifyIndex} /></span>
    </p>`}
    ${hasPermissions(now) &&
    html`<p>${t('intention.http.text')}</p>
      <pre class="hex" tabindex="0">${JSON.stringify(now.Permissions, null, 2)}</pre>`}
    ${pair && !now ? html`<p class="empty">${t('intention.gone')}</p>` : html`<${Form} now=${now} contains=${contains} />`}
  `;
}

/** What the form edits. The action is empty while there are HTTP permissions. A new intention denies. */
function changeable(one) {
  const { SourceName = '', DestinationName = '', Description = '', Permissions } = one ?? {};
  if (hasPermissions(one)) return { SourceName, DestinationName, Description, Action: '', Permissions };
  return { SourceName, DestinationName, Description, Action: one?.Action ?? 'deny' };
}

/** The stored intention of a pair, or null. */
async function newest(pair) {
  try {
    const answer = await act('GET', query(`${ROUTE}/exact`, pair));
    return answer.ok ? await answer.json() : null;
  } catch (error) {
    if (error.status === 404) return null;
    throw error;
  }
}

function Form({ now, contains }) {
  const [draft, keep] = useDraft(`intentions/${now ? JSON.stringify(pairOf(now)) : ''}`);
  const [error, setError] = useState();
  const [asking, setAsking] = useState(false);
  const form = useRef();
  const there = changeable(now);
  const of = draft?.of ?? there;
  const [same, text] = [JSON.stringify(there), JSON.stringify(of)];
  const others = draft && draft.base !== same && text !== same;

  useEffect(() => {
    if (!now) form.current.querySelector('input').focus();
  }, []);
  // This also ends the draft when what was saved is back.
  useLayoutEffect(() => {
    if (draft && text === same) keep(undefined);
  }, [text, same]);

  const change = (news) => {
    setError(undefined);
    keep({ base: draft?.base ?? same, of: { ...of, ...news } });
  };
  const save = async (seen) => {
    const go = goLater();
    setError(undefined);
    const pair = now ? pairOf(now) : { source: of.SourceName.trim(), destination: of.DestinationName.trim() };
    try {
      // The server replaces without a condition. If somebody was faster, their version is on its way here.
      const stored = await newest(pair);
      if (!now && stored) throw new Error(t('intention.taken'));
      if (now && (!stored || JSON.stringify(changeable(stored)) !== seen)) return;
      const body = JSON.stringify({ ...of, SourceName: pair.source, DestinationName: pair.destination, Meta: stored?.Meta });
      // An intention of the older API keeps its ID and its metadata only if it is written by that ID.
      await act('PUT', stored?.ID ? `${ROUTE}/${encodeURIComponent(stored.ID)}` : query(`${ROUTE}/exact`, pair), body);
      say(t('saved'));
      if (now) {
        // More may have been typed meanwhile.
        keep((latest) => (latest && JSON.stringify(latest.of) !== text ? { ...latest, base: text } : latest));
      } else {
        keep(undefined);
        go('intentions', '', { contains });
      }
    } catch (failure) {
      setError(failure);
    }
  };
  const submit = (event) => {
    event.preventDefault();
    if (text !== same && !others) save(draft.base);
  };
  const field = (name, label, more) => html`<label class="wide">
    ${label}
    <input name=${name} value=${of[name]} autocomplete="off" ...${more} onInput=${(event) => change({ [name]: event.target.value })} />
  </label>`;
  const service = { required: true, spellcheck: false, placeholder: t('intention.service') };

  return html`
    ${others &&
    html`<${Conflict}
      title=${t('conflict')}
      theirs=${lines(there)}
      yours=${lines(of)}
      onTake=${() => keep(undefined)}
      onOverwrite=${() => save(same)}
    />`}
    <form ref=${form} onSubmit=${submit} onKeyDown=${saves(() => form.current.requestSubmit())}>
      ${!now && field('SourceName', t('intention.source'), service)}
      ${!now && field('DestinationName', t('intention.destination'), service)}
      <fieldset class="names">
        <legend>${t('intention.action')}</legend>
        <${Choices}
          label=${t('intention.action')}
          value=${of.Action}
          options=${['allow', 'deny'].map((action) => [action, t(`action.${action}`)])}
          onChoose=${(Action) => change({ Action, Permissions: undefined })}
        />
      </fieldset>
      ${field('Description', t('description'))}
      <${Trouble} error=${error} />
      <div class="buttons">
        <button type="submit" class="first" disabled=${text === same || others}>${now ? t('save') : t('create')}</button>
        ${text !== same && !others && html`<button type="button" onClick=${() => keep(undefined)}>${t('discard')}</button>`}
        ${now && html`<span class="end"><button type="button" class="quiet bad" onClick=${() => setAsking(now.ModifyIndex)}>${t('delete')}</button></span>`}
      </div>
    </form>
    ${asking === now?.ModifyIndex && html`<${Delete} one=${now} contains=${contains} onDone=${() => keep(undefined)} onEnd=${() => setAsking(false)} />`}
  `;
}

/** All that can be changed, to compare it line by line. */
function lines(of) {
  return `${of.Action ? t(`action.${of.Action}`) : JSON.stringify(of.Permissions, null, 2)}\n${of.Description}`;
}

function Delete({ one, contains, onDone, onEnd }) {
  const name = nameOf(pairOf(one));
  const yes = async () => {
    const go = goLater();
    await act('DELETE', query(`${ROUTE}/exact`, pairOf(one)));
    onDone();
    go('intentions', '', { contains });
    say(t('deleted', { name }));
  };
  return html`<${Question} title=${t('delete.title', { name })} action=${t('delete')} onYes=${yes} onNo=${onEnd}>
    <p>${t(`intention.delete.${actionOf(one)}`)}</p>
  <//>`;
}
