// Signing in with a token, and signing out. Without access control, this file shows nothing.

import { nameOf } from './acl.js';
import { calm, get, leaderless, query, token } from './api.js';
import { html, useEffect, useRef } from './html.js';
import { sleep } from './live.js';
import { Providers, finishLogin, logout } from './oidc.js';
import { remembered, shared, useShared } from './shared.js';
import { t } from './texts.js';

/** The pause before the agent is asked again who is signed in, in milliseconds. */
const PAUSE = 2500;

/** The token that is signed in with, or null. Undefined without access control. */
export const bearer = shared(undefined);

/** Set if the user wants to go on without a token. */
const guest = remembered('guest', '', () => sessionStorage);
/** Why the agent has refused the token. */
const refusal = shared(null);

/** Everything that is shown depends on the rights, so all of it is asked for anew. */
function become(secret) {
  token.value = secret;
  guest.value = '';
  location.reload();
}

// A page that "Back" revives still shows what its old token could see.
const loadedWith = token.value;
addEventListener('pageshow', ({ persisted }) => persisted && token.value !== loadedWith && location.reload());

/** Asks who is signed in, until the agent can tell. */
async function identify() {
  for (;;) {
    try {
      bearer.value = (await get(query('/v1/acl/token/self', { stale: leaderless.value, subject: true }))).data;
      return;
    } catch (failure) {
      if (failure.status === 403) [refusal.value, bearer.value] = [failure, null];
      // 401 is the answer of an agent that asks for no tokens.
      if (failure.status === 403 || failure.status === 401) return;
    }
    await sleep(PAUSE);
    await calm();
  }
}

/** Whether the sign-in stands in the place of every view. */
export function useSignIn() {
  const [own, goesOn] = [useShared(bearer), useShared(guest)];
  return own === null && (!goesOn || token.value !== '');
}

export function Token() {
  const own = useShared(bearer);
  const signingIn = useSignIn();
  useEffect(() => {
    finishLogin().then(identify);
  }, []);

  if (own === undefined || signingIn) return null;
  if (!own) return html`<button type="button" class="quiet" onClick=${() => (guest.value = '')}>${t('token.in')}</button>`;
  return html`<p class="faint">${t('token.own', { name: own.Subject ?? nameOf(own) })}</p>
    <button type="button" class="quiet" onClick=${() => logout().then(() => become(''))}>${t('token.out')}</button>`;
}

export function SignIn() {
  const secret = useRef();
  useEffect(() => secret.current.focus(), []);
  const without = () => {
    const refused = token.value !== '';
    [token.value, guest.value] = ['', 'yes'];
    if (refused) location.reload();
  };
  return html`<form class="sign-in" onSubmit=${(event) => (event.preventDefault(), become(secret.current.value.trim()))}>
    <h1 tabindex="-1">${t('token.in')}</h1>
    <${Providers} />
    <p class="empty">${t('token.lead')}</p>
    <label class="wide">${t('token.secret')}<input ref=${secret} type="password" autocomplete="current-password" required /></label>
    ${token.value !== '' && html`<p class="trouble" role="alert"><strong>${t('trouble.refused')}</strong> ${refusal.value?.message}</p>`}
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
