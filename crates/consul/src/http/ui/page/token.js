// Signing in with a token, and signing out. Without access control, this file shows nothing.

import { nameOf } from './acl.js';
import { Question } from './action.js';
import { doubt, get, signedOut, token } from './api.js';
import { discardAll, hasUnsaved } from './drafts.js';
import { html, useEffect, useRef, useState } from './html.js';
import { Providers, finishLogin, logout } from './oidc.js';
import { remembered, shared, sleep, useShared } from './shared.js';
import { t } from './texts.js';

/** The pause before the agent is asked again who is signed in, in milliseconds. */
const PAUSE = 2500;

/** The token that is signed in with, or null. Undefined without access control. */
export const bearer = shared(undefined);

/** Set if the user wants to go on without a token. */
const guest = remembered('guest', '', () => sessionStorage);
/** Why the agent has refused the last token. */
const refusal = shared(null);

for (const { listeners } of [bearer, guest]) listeners.add(() => (signedOut.value = bearer.value === null && !guest.value));
doubt.listeners.add(identify);

// A page that "Back" revives still shows what its old token could see.
let leftWith;
addEventListener('pagehide', () => (leftWith = token.value));
addEventListener('pageshow', ({ persisted }) => persisted && token.value !== leftWith && location.reload());

let isIdentifying = false;

/** Asks who is signed in, until the agent can tell. A token that has ended is not sent again. */
async function identify() {
  if (isIdentifying) return;
  isIdentifying = true;
  for (let isKnown = false; !isKnown; ) {
    const secret = token.value;
    const { data, error } = await get('/v1/acl/token/self?subject').catch((error) => ({ error }));
    if (secret !== token.value) continue;
    if (data) [refusal.value, bearer.value] = [null, data];
    if (error?.status === 403 && secret) [refusal.value, token.value, guest.value] = [error, '', ''];
    if (error?.status === 403) bearer.value = null;
    // 401 is the answer of an agent that asks for no tokens.
    isKnown = !error || error.status === 403 || error.status === 401;
    if (!isKnown) await sleep(PAUSE);
  }
  isIdentifying = false;
}

/** The page stays, so that nothing typed is lost when a token has expired. */
function signIn(secret) {
  [refusal.value, token.value] = [null, secret];
  identify();
}

/** The next user must find nothing of the last one. */
async function signOut() {
  discardAll();
  await logout();
  [token.value, guest.value] = ['', ''];
  location.reload();
}

export function Token() {
  const own = useShared(bearer);
  const signingIn = useShared(signedOut);
  const [asking, setAsking] = useState(false);
  useEffect(() => {
    finishLogin().then(identify);
  }, []);

  if (own === undefined || signingIn) return null;
  if (!own) return html`<button type="button" class="quiet" onClick=${() => (guest.value = '')}>${t('token.in')}</button>`;
  return html`<p class="faint">${t('token.own', { name: own.Subject ?? nameOf(own) })}</p>
    <button type="button" class="quiet" onClick=${() => (hasUnsaved() ? setAsking(true) : signOut())}>${t('token.out')}</button>
    ${asking && html`<${Question} title=${t('token.out')} action=${t('token.out')} onYes=${signOut} onNo=${() => setAsking(false)}><p>${t('unsaved.lost')}</p><//>`}`;
}

export function SignIn() {
  const secret = useRef();
  useEffect(() => secret.current.focus(), []);
  const refused = useShared(refusal);
  const [isUnsaved, setUnsaved] = useState(hasUnsaved);
  const without = () => (discardAll(), (guest.value = 'yes'));
  return html`<form class="sign-in" onSubmit=${(event) => (event.preventDefault(), signIn(secret.current.value.trim()))}>
    <h1 tabindex="-1">${t('token.in')}</h1>
    <${Providers} />
    <p class="empty">${t('token.lead')}</p>
    <label class="wide">${t('token.secret')}<input ref=${secret} type="password" autocomplete="current-password" required /></label>
    ${refused && html`<p class="trouble" role="alert"><strong>${t('token.refused')}</strong> ${refused.message}</p>`}
    ${isUnsaved &&
    html`<p class="notice">${t('unsaved.kept')} <button type="button" class="quiet" onClick=${() => (discardAll(), setUnsaved(false))}>${t('discard')}</button></p>`}
    <p class="buttons">
      <button type="submit" class="first">${t('token.in')}</button>
      <button type="button" class="quiet" onClick=${without}>${t('token.without')}</button>
    </p>
    <section aria-labelledby="first">
      <h2 id="first">${t('token.first')}</h2>
      <p class="faint">${t('token.first.init')}</p>
      <p class="empty">${t('token.first.other')}</p>
    </section>
  </form>`;
}
