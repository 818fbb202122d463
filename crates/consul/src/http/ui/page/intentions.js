// Intentions: which service may connect to which. The list, the check of a pair, and the form for one intention.
//
// The server decides whether a pair is allowed. The page only names the intention that explains the decision.

import { Outcome, Question, say } from './action.js';
import { get, query } from './api.js';
import { Overtaken, Unsaved, readNewest, useEdit } from './edit.js';
import { saves } from './editor.js';
import { html, useEffect, useRef, useState } from './html.js';
import { useLive, useTask } from './live.js';
import { Choices } from './parts.js';
import { beside, goLater, link } from './place.js';
import { Empty } from './standing.js';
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
  const { data: all, index } = useLive(ROUTE);
  const { source, destination, contains = '' } = search;
  const pair = source && destination ? { source, destination } : undefined;
  const open = all && (pair || search.new);
  return html`
    <div class="pair ${open ? 'open' : ''}">
      <div class="pair-list">
        ${open ? html`<p class="title">${t('intentions')}</p>` : html`<h1 tabindex="-1">${t('intentions')}</h1>`}
        ${all && html`<${List} all=${all} index=${index} current=${pair} contains=${contains} />`}
      </div>
      ${open &&
      html`<div class="pair-detail">
        <${Intention} key=${JSON.stringify(pair ?? '')} pair=${pair} all=${all} contains=${contains} />
      </div>`}
    </div>
  `;
}

/** The intentions that apply to a destination, by precedence, and the decision without any. Null without the right. */
async function match(name, signal) {
  try {
    const { data, headers } = await get(query(`${ROUTE}/match`, { by: 'destination', name }), signal);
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
  const { data: otherwise } = useTask((signal) => defaultDecision(all, signal), [index], { keeps: true });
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
  const { data: answer } = useTask(
    async (signal) => {
      if (!pair) return undefined;
      const [checked, matched] = await Promise.all([
        get(query(`${ROUTE}/check`, pair), signal),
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
    ${pair && !now ? html`<${Empty} text=${t('intention.gone')} /><${Unsaved} place=${placeOf(pair)} />` : html`<${Form} stored=${now} contains=${contains} />`}
  `;
}

/** What the form edits. The action is empty while there are HTTP permissions. A new intention denies. */
function changeable(one) {
  const { SourceName = '', DestinationName = '', Description = '', Permissions } = one ?? {};
  if (hasPermissions(one)) return { SourceName, DestinationName, Description, Action: '', Permissions };
  return { SourceName, DestinationName, Description, Action: one?.Action ?? 'deny' };
}

const placeOf = (pair) => `intentions/${pair ? JSON.stringify(pair) : ''}`;
const pairIn = (fields) => ({ source: fields.SourceName.trim(), destination: fields.DestinationName.trim() });

function Form({ stored, contains }) {
  const read = async (fields) => {
    const newest = await readNewest(query(`${ROUTE}/exact`, stored ? pairOf(stored) : pairIn(fields)));
    if (!stored && newest.data) throw new Error(t('intention.taken'));
    return newest;
  };
  const edit = useEdit(placeOf(stored && pairOf(stored)), stored, changeable, read);
  const { action, change, fields: of, isChanged, isOvertaken, now } = edit;
  const [asking, setAsking] = useState(false);
  const form = useRef();

  useEffect(() => {
    if (!now) form.current.querySelector('input').focus();
  }, []);

  const write = () => {
    const go = goLater();
    return edit.write(async (send, newest) => {
      const pair = now ? pairOf(now) : pairIn(of);
      const body = { ...of, SourceName: pair.source, DestinationName: pair.destination, Meta: newest?.Meta };
      // An intention of the older API keeps its ID and its metadata only if it is written by that ID.
      await send('PUT', newest?.ID ? `${ROUTE}/${encodeURIComponent(newest.ID)}` : query(`${ROUTE}/exact`, pair), body);
      say(t('saved'));
      if (now) return { ...newest, Permissions: undefined, ...body };
      go('intentions', '', { contains });
      return undefined;
    });
  };
  const submit = (event) => {
    event.preventDefault();
    if (isChanged && !isOvertaken) action.run(write);
  };
  const field = (name, label, more) => html`<label class="wide">
    ${label}
    <input name=${name} value=${of[name]} autocomplete="off" ...${more} onInput=${(event) => change({ [name]: event.target.value })} />
  </label>`;
  const service = { required: true, spellcheck: false, placeholder: t('intention.service') };

  return html`
    <${Overtaken} edit=${edit} lines=${lines} onOverwrite=${() => action.run(write)} />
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
      <${Outcome} of=${action} />
      <div class="buttons">
        <button type="submit" class="first" disabled=${!isChanged || isOvertaken || action.busy}>${now ? t('save') : t('create')}</button>
        ${isChanged && !isOvertaken && html`<button type="button" onClick=${edit.discard}>${t('discard')}</button>`}
        ${now && html`<span class="end"><button type="button" class="quiet bad" onClick=${() => setAsking(now.ModifyIndex)}>${t('delete')}</button></span>`}
      </div>
    </form>
    ${asking === now?.ModifyIndex && html`<${Delete} edit=${edit} contains=${contains} onEnd=${() => setAsking(false)} />`}
  `;
}

/** All that can be changed, to compare it line by line. */
function lines(of) {
  return `${of.Action ? t(`action.${of.Action}`) : JSON.stringify(of.Permissions, null, 2)}\n${of.Description}`;
}

function Delete({ edit, contains, onEnd }) {
  const one = edit.now;
  const name = nameOf(pairOf(one));
  const yes = async () => {
    const go = goLater();
    await edit.write(async (send) => void (await send('DELETE', query(`${ROUTE}/exact`, pairOf(one)))));
    go('intentions', '', { contains });
    say(t('deleted', { name }));
  };
  return html`<${Question} title=${t('delete.title', { name })} action=${t('delete')} onYes=${yes} onNo=${onEnd}>
    <p>${t(`intention.delete.${actionOf(one)}`)}</p>
  <//>`;
}
