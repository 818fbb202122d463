// Tokens, policies and roles as the API gives them and takes them.

import { get } from './api.js';
import { useLive, useTask } from './live.js';

/** What can be changed in each, as it is in a new one. */
const BLANK = {
  tokens: {
    Description: '',
    Policies: [],
    Roles: [],
    ServiceIdentities: [],
    NodeIdentities: [],
    TemplatedPolicies: [],
    Local: false,
    ExpirationTTL: null,
  },
  policies: { Name: '', Description: '', Rules: '', Datacenters: [] },
  roles: { Name: '', Description: '', Policies: [], ServiceIdentities: [], NodeIdentities: [], TemplatedPolicies: [] },
};
export const KINDS = Object.keys(BLANK);

const ROUTES = { tokens: '/v1/acl/token', policies: '/v1/acl/policy', roles: '/v1/acl/role' };

/** What stands in the place of a secret for those who may not change anything. */
export const HIDDEN = '<hidden>';

/** Where one of a kind is read and written; without an id, where a new one is made. */
export function route(kind, id) {
  return id ? `${ROUTES[kind]}/${encodeURIComponent(id)}` : ROUTES[kind];
}

/** The part that can be changed. The server takes all of it at once. */
export function changeable(kind, one) {
  return Object.fromEntries(Object.entries(BLANK[kind]).map(([field, blank]) => [field, one?.[field] ?? blank]));
}

export function idOf(one) {
  return one.AccessorID ?? one.ID;
}

export function nameOf(one) {
  return one.Name || one.Description || idOf(one).slice(0, 8);
}

/** A templated policy, with the service or the node that it is for. */
export function templateOf({ TemplateName, TemplateVariables }) {
  return TemplateVariables?.name ? `${TemplateName} (${TemplateVariables.name})` : TemplateName;
}

/** The names of all that a token or a role gets its rights from. */
export function sources({ Policies = [], Roles = [], ServiceIdentities = [], NodeIdentities = [], TemplatedPolicies = [] }) {
  const links = [...Policies, ...Roles].map((link) => link.Name);
  const identities = [...ServiceIdentities.map((one) => one.ServiceName), ...NodeIdentities.map((one) => one.NodeName)];
  return [...links, ...identities, ...TemplatedPolicies.map(templateOf)];
}

/** What every cluster has from its beginning: two policies, and the token of those who send none. */
export function isBuiltIn(id) {
  return id.startsWith('00000000-0000-0000-0000-');
}

/**
 * All tokens, policies and roles. `users` has what uses a policy or a role, by its id, and `changes` says whether the token that is signed in
 * may change anything. All lists have the same index, so waiting for one is enough.
 */
export function useAll() {
  // 401 is the answer of an agent that asks for no tokens.
  const { data: tokens } = useLive('/v1/acl/tokens', { isAbsent: ({ status }) => status === 401 });
  const rest = async (signal) => {
    if (!tokens) return undefined;
    const [policies, roles] = await Promise.all(['policies', 'roles'].map(async (kind) => (await get(`/v1/acl/${kind}`, signal)).data));
    return { policies, roles, users: usersIn({ tokens, roles }) };
  };
  const { data } = useTask(rest, [tokens], { keeps: true });
  return { tokens, changes: tokens?.some((token) => token.SecretID !== HIDDEN), ...(tokens && data) };
}

function usersIn(lists) {
  const users = new Map();
  for (const [kind, list] of Object.entries(lists)) {
    for (const one of list) {
      for (const { ID } of [...(one.Policies ?? []), ...(one.Roles ?? [])]) {
        if (!users.has(ID)) users.set(ID, []);
        users.get(ID).push({ kind, one });
      }
    }
  }
  return users;
}

/** What the server found wrong with rules: `{ line, message }`. Undefined if an error is about something else. */
export function mistakeIn(rules, error) {
  const [, message] = /^The rules cannot be read: (.*)/s.exec(error?.message) ?? [];
  if (!message) return undefined;
  const line = /\bline (\d+)/.exec(message)?.[1];
  if (line) return { line: Number(line), message: message.replace(/^line \d+: | at line \d+ column \d+$/, '') };
  // Then it begins with the rule that is meant: key_prefix "web/": …
  const [rule] = /^\w+( "(\\.|[^"\\])*")?(?=: )/.exec(message) ?? [];
  return { line: rule && rules.split('\n').findIndex((text) => text.includes(rule)) + 1, message };
}
