// Signing in with a token, and signing out. Without access control, this file shows nothing.

import { nameOf } from './acl.js';
import { get, token } from './api.js';
import { html, useEffect, useRef, useState } from './html.js';
import { Trouble } from './parts.js';
import { shared, useShared } from './shared.js';
import { t } from './texts.js';

/** The token that is signed in with, or null. Undefined without access control. */
export const bearer = shared(undefined);

/** Everything that is shown depends on the rights, so all of it is asked for anew. */
export function become(secret) {
  token.value = secret;
  location.reload();
}

export function Token() {
  const own = useShared(bearer);
  const [error, setError] = useState(null);
  const dialog = useRef();
  const secret = useRef();
  useEffect(() => {
    const refused = (failure) => {
      // 401 is the answer of an agent that asks for no tokens.
      if (failure.status === 403) bearer.value = null;
      setError(failure);
    };
    get('/v1/acl/token/self').then(({ data }) => (bearer.value = data), refused);
  }, []);

  if (own === undefined) return null;
  if (own) {
    return html`<p class="faint">${t('token.own', { name: nameOf(own) })}</p>
      <button type="button" class="quiet" onClick=${() => become('')}>${t('token.out')}</button>`;
  }
  const known = token.value !== '';
  return html`<button type="button" class="quiet" onClick=${() => dialog.current.showModal()}>${t('token.in')}</button>
    <dialog ref=${dialog}>
      <form method="dialog" onSubmit=${() => become(secret.current.value.trim())}>
        <h2>${t('token.in')}</h2>
        <p>${t('token.lead')}</p>
        <label>${t('token.secret')}<input ref=${secret} type="password" autocomplete="current-password" required /></label>
        ${known && html`<${Trouble} error=${error} />`}
        <p class="buttons">
          <button type="submit">${t('token.in')}</button>
          <button type="button" onClick=${() => dialog.current.close()}>${t('cancel')}</button>
        </p>
      </form>
    </dialog>`;
}
