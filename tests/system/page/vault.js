// Vault as an OIDC provider, with users and groups.
//
// The build from conda-forge has no web page. So a proxy in front of it serves the form for the password, and makes the two
// requests of Vault's own page. Vault checks passwords, redirect URIs and PKCE, and issues the codes and the tokens.

/*
Conda: vault=2.0.1
*/

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { text } from 'node:stream/consumers';

import { freePort } from './agent.js';
import { until } from './browser.js';

export const PASSWORD = 'correct horse';

const PROVIDER = 'identity/oidc/provider/staff';
const FORM = '<form method="post"><input name="user"><input name="password" type="password"><button>Go on</button></form>';

export class Vault {
  static async start() {
    const vault = new Vault();
    const address = `127.0.0.1:${await freePort()}`;
    // Vault also takes the next port.
    await freePort();
    vault.url = `http://${address}`;
    const flags = ['-dev', '-dev-no-store-token', '-dev-root-token-id=root', `-dev-listen-address=${address}`];
    vault.child = spawn('vault', ['server', ...flags], { stdio: 'ignore', env: { ...process.env, CHECKPOINT_DISABLE: '1' } });
    vault.gone = once(vault.child, 'exit');
    vault.proxy = createServer((incoming, response) => vault.#serve(incoming, response).catch((error) => response.end(error.message)));
    await once(vault.proxy.listen(0, '127.0.0.1'), 'listening');
    return vault;
  }

  /**
   * Creates the users and a client, and returns the `Config` of an auth method.
   * @param {Record<string, string[]>} groups The users of each group.
   * @param {string[]} redirects
   */
  async configure(groups, redirects) {
    await until('Vault', () => this.#call('sys/auth/userpass', { type: 'userpass' }).catch(() => false));
    const { accessor } = (await this.#call('sys/auth')).data['userpass/'];
    for (const [group, users] of Object.entries(groups)) {
      const members = [];
      for (const name of users) {
        await this.#call(`auth/userpass/users/${name}`, { password: PASSWORD });
        const { id } = (await this.#call('identity/entity', { name })).data;
        await this.#call('identity/entity-alias', { name, canonical_id: id, mount_accessor: accessor });
        members.push(id);
      }
      await this.#call('identity/group', { name: group, member_entity_ids: members });
    }
    const template = '{"preferred_username": {{identity.entity.name}}, "groups": {{identity.entity.groups.names}}}';
    await this.#call('identity/oidc/scope/profile', { template });
    await this.#call('identity/oidc/client/quorate', { redirect_uris: redirects, assignments: ['allow_all'] });
    const client = (await this.#call('identity/oidc/client/quorate')).data;
    const issuer = `http://127.0.0.1:${this.proxy.address().port}`;
    await this.#call(PROVIDER, { issuer, allowed_client_ids: [client.client_id], scopes_supported: ['profile'] });
    return {
      OIDCDiscoveryURL: `${issuer}/v1/${PROVIDER}`,
      OIDCClientID: client.client_id,
      OIDCClientSecret: client.client_secret,
      OIDCScopes: ['profile'],
      AllowedRedirectURIs: redirects,
      ListClaimMappings: { groups: 'groups' },
    };
  }

  async #call(path, body, token = 'root') {
    const options = { method: body ? 'POST' : 'GET', body: JSON.stringify(body), headers: { 'X-Vault-Token': token } };
    const response = await fetch(`${this.url}/v1/${path}`, options);
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return response.status === 204 ? {} : response.json();
  }

  async #serve(incoming, response) {
    const { method, headers } = incoming;
    const url = new URL(this.url + incoming.url);
    if (!url.pathname.startsWith('/ui/')) {
      const [upstream] = await once(incoming.pipe(request(url, { method, headers })), 'response');
      upstream.pipe(response.writeHead(upstream.statusCode, upstream.headers));
    } else if (method === 'GET') {
      response.writeHead(200, { 'Content-Type': 'text/html' }).end(FORM);
    } else {
      const form = new URLSearchParams(await text(incoming));
      const { auth } = await this.#call(`auth/userpass/login/${form.get('user')}`, { password: form.get('password') }, '');
      const granted = await this.#call(`${PROVIDER}/authorize${url.search}`, undefined, auth.client_token);
      response.writeHead(303, { Location: `${url.searchParams.get('redirect_uri')}?${new URLSearchParams(granted)}` }).end();
    }
  }

  async stop() {
    this.proxy.close().closeAllConnections();
    this.child.kill('SIGKILL');
    await this.gone;
  }
}
