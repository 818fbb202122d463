// Signing in at an OIDC provider. The tab leaves for the provider, which sends it back to `oidc/callback` with a code.

import { act, get, token } from './api.js';
import { html, useEffect, useState } from './html.js';
import { place } from './place.js';
import { remembered, shared, useShared } from './shared.js';
import { t } from './texts.js';

/**
 * The login that this tab has begun, as JSON: `{ AuthMethod, ClientNonce, from }`. The server demands the nonce, so a link
 * with the code of somebody else signs nobody in.
 */
const pending = remembered('oidc', '', () => sessionStorage);

/** The secret that the last login has returned. */
const issued = remembered('oidc.issued', '', () => sessionStorage);

/** Why the last login has failed. */
const failure = shared('');

/** @param {string} path @param {object} body */
const post = async (path, body) => (await act('POST', path, JSON.stringify(body))).data;

/** @param {string} AuthMethod */
async function begin(AuthMethod) {
  // The agent can refuse the old token, also for a login.
  token.value = '';
  const ClientNonce = crypto.getRandomValues(new Uint32Array(8)).join('-');
  const RedirectURI = new URL('oidc/callback', location.href).href;
  const { AuthURL } = await post('/v1/acl/oidc/auth-url', { AuthMethod, ClientNonce, RedirectURI });
  pending.value = JSON.stringify({ AuthMethod, ClientNonce, from: location.href });
  location.assign(AuthURL);
}

/** If the provider has sent this tab back, gets the token, and returns to the view where the login began. */
export async function finishLogin() {
  if (place.value.view !== 'oidc') return;
  const { code, state, error, error_description: description } = place.value.search;
  const { from = location.href, ...login } = JSON.parse(pending.value || '{}');
  const origin = new URL(from);
  // The provider has dropped the datacenter, whose servers alone know the auth method.
  if (origin.search !== location.search) return location.replace(`${location.pathname}${origin.search}${location.hash}`);
  pending.value = '';
  location.replace((login.AuthMethod && origin.hash) || '#/');
  try {
    if (!login.AuthMethod) throw new Error(t('oidc.foreign'));
    if (error) throw new Error(description || error);
    token.value = (await post('/v1/acl/oidc/callback', { ...login, State: state, Code: code })).SecretID;
    issued.value = token.value;
    location.reload();
  } catch (refused) {
    failure.value = refused.status === 403 ? `${refused.message}. ${t('oidc.unbound')}` : refused.message;
  }
}

/** A button for each auth method of the type `oidc`. */
export function Providers() {
  const [methods, setMethods] = useState([]);
  const cause = useShared(failure);
  useEffect(() => {
    // Without the list, a token still signs in.
    get('/v1/internal/ui/oidc-auth-methods').then(({ data }) => setMethods(data ?? []), () => {});
  }, []);
  const choose = (name) => begin(name).catch((refused) => (failure.value = refused.message));
  const buttons = methods.map(
    ({ Name, DisplayName }) =>
      html`<button key=${Name} type="button" class="first" onClick=${() => choose(Name)}>${t('oidc.in', { name: DisplayName || Name })}</button>`,
  );
  return html`${buttons.length > 0 && html`<p class="buttons">${buttons}</p>`}
    ${cause && html`<p class="trouble" role="alert"><strong>${t('oidc.failed')}</strong> ${cause}</p>`}`;
}

/** Deletes the token, if a login of this tab has created it. A token that the user has typed in may be in use elsewhere. */
export async function logout() {
  if (!issued.value || issued.value !== token.value) return;
  const deletion = act('POST', '/v1/acl/logout');
  // The servers would report a later request with the deleted token as a problem.
  token.value = '';
  issued.value = '';
  // If this fails, the token lasts until it expires.
  await deletion.catch(() => {});
}
