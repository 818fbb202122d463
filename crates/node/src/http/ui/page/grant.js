// One token, policy or role: to see, to make, to change and to delete.

import { HIDDEN, changeable, idOf, isBuiltIn, mistakeIn, nameOf, route, sources, templateOf } from './acl.js';
import { act, query } from './api.js';
import { Conflict } from './difference.js';
import { useDraft } from './drafts.js';
import { Editor, saves } from './editor.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from './html.js';
import { useLive } from './live.js';
import { Copy, Question, Trouble, say } from './parts.js';
import { beside, goLater, link } from './place.js';
import { useShared } from './shared.js';
import { Sources } from './sources.js';
import { t } from './texts.js';
import { When, clock, number, span } from './time.js';
import { bearer } from './token.js';

/** Users that are named; the others are counted. */
const NAMED = 20;
/** For how many days a new token may live. */
const LIVES = [1, 7, 30, 90, 365];

/** What was made last, until it is shown in its own place. */
let made;

export function Grant({ kind, id, all, contains }) {
  const live = useLive(id && query(route(kind, id), { expanded: kind === 'tokens' }));
  const [known, setKnown] = useState({ one: made });
  const [fresh] = useState(Boolean(made));
  useEffect(() => {
    made = undefined;
  }, []);
  // What a save has learnt counts until the next answer. Its index can be that of another datacenter.
  const now = (known.over === live.data && known.one) || live.data;
  const gone = live.error && all[kind] && !all[kind].some((one) => idOf(one) === id);
  return html`
    <header class="detail-head">
      <h1 tabindex="-1">${now ? nameOf(now) : id || t(`new.${kind}`)}</h1>
      <a class="close" href=${beside(kind, '', { contains })} aria-label=${t('close')}>×</a>
    </header>
    ${gone ? html`<p class="empty">${t('access.gone')}</p>` : html`<${Trouble} error=${live.error} />`}
    ${now && html`<${About} of=${now} fresh=${fresh} />`}
    ${(now || !id) && html`<${Form} kind=${kind} id=${id} now=${now} all=${all} onLearnt=${(one) => setKnown({ one, over: live.data })} />`}
    ${now && kind === 'tokens' && live.data && html`<${Allowed} token=${live.data} roles=${all.roles} />`}
    ${now && kind !== 'tokens' && html`<section aria-label=${t('users')}><h2>${t('users')}</h2><${Users} of=${all.users?.get(id)} /></section>`}
  `;
}

function About({ of, fresh }) {
  const time = (text) => clock(new Date(text));
  return html`
    <p class="lead small">
      <span class="mono">${idOf(of)}</span>
      ${of.CreateTime && html`<span>${t('token.created', { time: time(of.CreateTime) })}</span>`}
      <span>${t('changed')} <${When} index=${of.ModifyIndex} /></span>
      ${of.ExpirationTime && html`<span>${t('token.until', { time: time(of.ExpirationTime) })}</span>`}
    </p>
    ${of.SecretID && (isBuiltIn(of.AccessorID) ? html`<p>${t('token.anonymous')}</p>` : html`<${Secret} of=${of.SecretID} fresh=${fresh} />`)}
  `;
}

/** A secret is seen when it is new, and later by who asks for it. */
function Secret({ of, fresh }) {
  const [shown, setShown] = useState(fresh);
  if (of === HIDDEN) return html`<p class="empty">${t('token.hidden')}</p>`;
  if (!shown) return html`<p class="buttons"><button type="button" onClick=${() => setShown(true)}>${t('token.show')}</button></p>`;
  return html`${fresh && html`<p>${t('token.fresh')}</p>`}<${Copy} text=${of} />`;
}

function Form({ kind, id, now, all, onLearnt }) {
  const [draft, keep] = useDraft(`${kind}/${id}`);
  const [error, setError] = useState();
  const [asking, setAsking] = useState(false);
  const form = useRef();
  const saving = useRef(false);
  const there = changeable(kind, now);
  const of = draft?.of ?? there;
  const [same, text] = [JSON.stringify(there), JSON.stringify(of)];
  const others = draft && draft.base !== same && text !== same;
  const builtIn = kind === 'policies' && isBuiltIn(id);
  const open = all.changes && !builtIn;
  // The server lets no token delete itself.
  const own = useShared(bearer)?.AccessorID === id;
  const refused = kind === 'policies' ? mistakeIn(of.Rules, error) : undefined;

  // Whoever makes something new begins to type at once.
  useEffect(() => {
    if (!id) form.current.querySelector('input').focus();
  }, []);
  // What is as it was needs no saving.
  useLayoutEffect(() => {
    if (draft && text === same) keep(undefined);
  }, [text, same]);

  const change = (news) => {
    setError(undefined);
    keep({ base: draft?.base ?? same, of: { ...of, ...news } });
  };
  const save = async (seen) => {
    // A second click makes no second token.
    if (saving.current) return;
    saving.current = true;
    const go = goLater();
    setError(undefined);
    try {
      // The server does not compare. If somebody was faster, their version is shown as a conflict.
      const newest = id && (await (await act('GET', route(kind, id))).json());
      if (id && JSON.stringify(changeable(kind, newest)) !== seen) return onLearnt(newest);
      // It replaces everything, also the fields that the form does not have.
      const answer = await (await act('PUT', route(kind, id), JSON.stringify({ ...newest, ...of }))).json();
      // More may have been typed meanwhile.
      const base = JSON.stringify(changeable(kind, answer));
      keep((latest) => (latest && JSON.stringify(latest.of) !== text ? { ...latest, base } : undefined));
      say(t('saved'));
      if (id) onLearnt(answer);
      else if (go(kind, idOf(answer))) made = answer;
    } catch (failure) {
      setError(failure);
    } finally {
      saving.current = false;
    }
  };
  const submit = (event) => {
    event.preventDefault();
    if (text !== same && !others) save(draft.base);
  };

  return html`
    ${others &&
    html`<${Conflict}
      title=${t('conflict')}
      theirs=${lines(there)}
      yours=${lines(of)}
      onTake=${() => keep(undefined)}
      onOverwrite=${() => save(same)}
    />`}
    ${builtIn && html`<p>${t('policy.fixed')}</p>`}
    <form ref=${form} onSubmit=${submit} onKeyDown=${saves(() => form.current.requestSubmit())}>
      ${of.Name !== undefined &&
      html`<label class="wide">
        ${t('new.name')}
        <input value=${of.Name} readonly=${!open} required autocomplete="off" spellcheck=${false} onInput=${(event) => change({ Name: event.target.value })} />
      </label>`}
      <label class="wide">
        ${t('description')}
        <input value=${of.Description} readonly=${!open} autocomplete="off" onInput=${(event) => change({ Description: event.target.value })} />
      </label>
      ${kind === 'policies'
        ? html`<p class="label">${id ? t('rules') : t('rules.such')}</p>
            <${Editor}
              text=${of.Rules}
              language=${/^\s*\{/.test(of.Rules) ? 'json' : 'hcl'}
              label=${t('rules')}
              refused=${refused}
              onType=${open && ((Rules) => change({ Rules }))}
            />`
        : html`<${Sources} of=${of} all=${all} onChange=${open && change} />`}
      ${kind === 'tokens' && !id && html`<${Life} value=${of.ExpirationTTL} onChange=${(ExpirationTTL) => change({ ExpirationTTL })} />`}
      <${Trouble} error=${refused ? undefined : error} />
      ${open &&
      html`<div class="buttons">
        <button type="submit" class="first" disabled=${text === same || others}>${id ? t('save') : t('create')}</button>
        ${text !== same && !others && html`<button type="button" onClick=${() => keep(undefined)}>${t('discard')}</button>`}
        ${id && !isBuiltIn(id) && !own && html`<span class="end"><button type="button" class="quiet bad" onClick=${() => setAsking(now.ModifyIndex)}>${t('delete')}</button></span>`}
      </div>`}
    </form>
    ${asking === now?.ModifyIndex && html`<${Delete} kind=${kind} one=${now} users=${all.users?.get(id)} onDone=${() => keep(undefined)} onEnd=${() => setAsking(false)} />`}
  `;
}

/** All that can be changed, to compare it line by line. */
function lines(of) {
  return [of.Name, of.Description, of.Rules, ...sources(of)].filter((line) => line !== undefined).join('\n');
}

/** After what time a new token ends. The cluster counts it, so the clock of this browser does not matter. */
function Life({ value, onChange }) {
  return html`<label class="wide">
    ${t('token.ends')}
    <select value=${value ?? ''} onChange=${(event) => onChange(event.target.value || null)}>
      <option value="">${t('token.endless')}</option>
      ${LIVES.map((days) => html`<option value="${24 * days}h">${t('token.life', { span: span(86_400 * days) })}</option>`)}
    </select>
  </label>`;
}

/** `names` says that one cannot go there from here. */
function Users({ of = [], names }) {
  if (!of.length) return html`<p class="empty">${t('users.none')}</p>`;
  return html`<ul class="queue">
    ${of.slice(0, NAMED).map(
      ({ kind, one }) => html`<li key=${idOf(one)}>
        ${names ? nameOf(one) : html`<a href=${link(kind, idOf(one))}>${nameOf(one)}</a>`} <span class="faint">${t(`one.${kind}`)}</span>
      </li>`,
    )}
    ${of.length > NAMED && html`<li class="faint">${t('more.n', { n: number(of.length - NAMED) })}</li>`}
  </ul>`;
}

function Delete({ kind, one, users, onDone, onEnd }) {
  const name = nameOf(one);
  const yes = async () => {
    const go = goLater();
    await act('DELETE', route(kind, idOf(one)));
    onDone();
    go(kind);
    say(t('deleted', { name }));
  };
  return html`<${Question} title=${t('delete.title', { name })} action=${t('delete')} onYes=${yes} onNo=${onEnd}>
    ${kind === 'tokens'
      ? html`<p>${t('delete.token')}</p>`
      : html`<p>${users ? t('delete.used') : t('users.none')}</p>${users && html`<${Users} of=${users} names />`}`}
  <//>`;
}

/** What a token may do: the rules of its policies and roles, and what services and nodes need. */
function Allowed({ token, roles }) {
  // The expanded roles of a token lack their templated policies.
  const all = [token, ...roles.filter(({ ID }) => token.Roles?.some((role) => role.ID === ID))];
  const names = (field, name) => [...new Set(all.flatMap((one) => one[field] ?? []).map(name))];
  return html`<section aria-labelledby="allowed">
    <h2 id="allowed">${t('allowed')}</h2>
    ${token.ExpandedPolicies?.map(
      ({ ID, Name, Rules }) => html`<details key=${ID} open=${token.ExpandedPolicies.length === 1}>
        <summary>${Name}</summary>
        <pre class="hex" tabindex="0">${Rules}</pre>
      </details>`,
    )}
    ${names('ServiceIdentities', (one) => one.ServiceName).map((name) => html`<p class="allowed">${t('allowed.service', { name })}</p>`)}
    ${names('NodeIdentities', (one) => one.NodeName).map((name) => html`<p class="allowed">${t('allowed.node', { name })}</p>`)}
    ${names('TemplatedPolicies', templateOf).map((name) => html`<p class="allowed">${t('allowed.template', { name })}</p>`)}
    <p class="empty">${token.AgentACLDefaultPolicy === 'allow' ? t('allowed.else') : t('allowed.not')}</p>
  </section>`;
}
