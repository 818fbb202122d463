// One token, policy or role: to see, to make, to change and to delete.

import { HIDDEN, changeable, idOf, isBuiltIn, mistakeIn, nameOf, route, sources, templateOf } from './acl.js';
import { Outcome, Question, say } from './action.js';
import { query } from './api.js';
import { Overtaken, Unsaved, readNewest, useEdit } from './edit.js';
import { Editor, saves } from './editor.js';
import { html, useEffect, useRef, useState } from './html.js';
import { useLive, useTask } from './live.js';
import { agentsWith, locksOut } from './lockout.js';
import { Copy } from './parts.js';
import { beside, goLater, link } from './place.js';
import { useShared } from './shared.js';
import { Sources } from './sources.js';
import { Empty } from './standing.js';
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
  // A token that does not exist gets the same refusal as a request that is made with one.
  const isAbsent = ({ status, message }) => status === 404 || (status === 403 && message.includes('ACL not found'));
  const { data } = useLive(id && query(route(kind, id), { expanded: kind === 'tokens' }), { isAbsent });
  const [fresh, setFresh] = useState(made);
  const [isNew] = useState(Boolean(made));
  useEffect(() => {
    made = undefined;
  }, []);
  // Another datacenter gets a new one only later.
  useEffect(() => void (data && setFresh(undefined)), [data]);
  const now = data ?? fresh;
  return html`
    <header class="detail-head">
      <h1 tabindex="-1">${now ? nameOf(now) : id || t(`new.${kind}`)}</h1>
      <a class="close" href=${beside(kind, '', { contains })} aria-label=${t('close')}>×</a>
    </header>
    ${data === null && !now && html`<${Empty} text=${t('access.gone')} /><${Unsaved} place=${`${kind}/${id}`} />`}
    ${now && html`<${About} of=${now} fresh=${isNew} />`}
    ${(now || !id) && html`<${Form} kind=${kind} id=${id} stored=${now} all=${all} />`}
    ${kind === 'tokens' && data && html`<${Allowed} token=${data} roles=${all.roles} />`}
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

function Form({ kind, id, stored, all }) {
  const edit = useEdit(`${kind}/${id}`, stored, (one) => changeable(kind, one), () => (id ? readNewest(route(kind, id)) : undefined));
  const { action, change, fields: of, isChanged, isOvertaken, now } = edit;
  const [asking, setAsking] = useState(false);
  const form = useRef();
  const builtIn = kind === 'policies' && isBuiltIn(id);
  const open = all.changes && !builtIn;
  const own = useShared(bearer)?.AccessorID;
  const refused = kind === 'policies' ? mistakeIn(of.Rules, action.failure?.error) : undefined;

  // Whoever makes something new begins to type at once.
  useEffect(() => {
    if (!id) form.current.querySelector('input').focus();
  }, []);

  const write = () => {
    const go = goLater();
    return edit.write(async (send, newest) => {
      // It replaces everything, also the fields that the form does not have.
      const answer = await send('PUT', route(kind, id), { ...newest, ...of });
      say(t('saved'));
      if (id) return answer;
      if (go(kind, idOf(answer))) made = answer;
      return undefined;
    });
  };
  const save = () => action.run(async () => (id && (await locksOut(own, all, id, of)) ? setAsking('lockout') : write()));
  const submit = (event) => {
    event.preventDefault();
    if (isChanged && !isOvertaken) save();
  };
  // The server lets no token delete itself.
  const deletable = id && !isBuiltIn(id) && own !== id;

  return html`
    <${Overtaken} edit=${edit} lines=${lines} onOverwrite=${save} />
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
      ${!refused && html`<${Outcome} of=${action} />`}
      ${open &&
      html`<div class="buttons">
        <button type="submit" class="first" disabled=${!isChanged || isOvertaken || action.busy}>${id ? t('save') : t('create')}</button>
        ${isChanged && !isOvertaken && html`<button type="button" onClick=${edit.discard}>${t('discard')}</button>`}
        ${deletable && html`<span class="end"><button type="button" class="quiet bad" onClick=${() => setAsking(now.ModifyIndex)}>${t('delete')}</button></span>`}
      </div>`}
    </form>
    ${asking === 'lockout' &&
    html`<${Question} title=${t('lockout.title')} action=${t('save')} disabled=${isOvertaken} onYes=${write} onNo=${() => setAsking(false)}><p>${t('lockout')}</p><//>`}
    ${asking === now?.ModifyIndex && html`<${Delete} kind=${kind} edit=${edit} all=${all} own=${own} onEnd=${() => setAsking(false)} />`}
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

function Delete({ kind, edit, all, own, onEnd }) {
  const [name, id] = [nameOf(edit.now), idOf(edit.now)];
  const users = all.users?.get(id);
  const harm = async () => (kind === 'tokens' ? { hosts: await agentsWith(edit.now) } : { isLockout: await locksOut(own, all, id) });
  const { data } = useTask(harm, []);
  const yes = async () => {
    const go = goLater();
    await edit.write(async (send) => void (await send('DELETE', route(kind, id))));
    go(kind);
    say(t('deleted', { name }));
  };
  return html`<${Question} title=${t('delete.title', { name })} action=${t('delete')} disabled=${!data} onYes=${yes} onNo=${onEnd}>
    ${data?.isLockout && html`<p class="trouble">${t('lockout')}</p>`}
    ${data?.hosts?.length > 0 && html`<p class="trouble">${t('delete.token.agent', { names: data.hosts.join(', ') })}</p>`}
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
