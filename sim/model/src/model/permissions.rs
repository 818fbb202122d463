//! What a token allows (docs/operate/access.md). The default policy is `deny`.

use std::cell::Cell;

use serde_json::{Value, json};

use super::{Model, rows};
use crate::expected::{ExpectedResponse, Refusable, status};
use crate::request::{Request, list, text};

/// The secret of the token for requests without one.
pub const ANONYMOUS: &str = "anonymous";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Deny,
    Read,
    Write,
}

struct Rule {
    resource: String,
    name: String,
    is_prefix: bool,
    level: Level,
}

pub struct Permissions {
    /// `None` for all permissions.
    rules: Option<Vec<Rule>>,
    refusal: ExpectedResponse,
    /// `None` for a request without a token, which is not told what it misses.
    filtered: Option<Cell<bool>>,
}

/// Reads one rule, such as `key_prefix "a" { policy = "read" }` or `acl = "read"`.
fn rule(line: &str) -> Rule {
    let parts = Vec::from_iter(line.split('"'));
    let keyword = parts[0].trim_end_matches([' ', '=']);
    let level = match parts[parts.len() - 2] {
        "write" => Level::Write,
        "read" | "list" => Level::Read,
        _ => Level::Deny,
    };
    let name = if parts.len() > 3 { parts[1] } else { "" }.into();
    Rule { resource: keyword.trim_end_matches("_prefix").into(), name, is_prefix: keyword.ends_with("_prefix"), level }
}

/// The rules of a templated policy. The identity of a service or a node has those of its template.
fn templated(template: &str, name: &str) -> Vec<Rule> {
    let all = |resource: &str, level| Rule { resource: resource.into(), name: String::new(), is_prefix: true, level };
    let exact =
        |resource: &str, name: &str| Rule { name: name.into(), is_prefix: false, ..all(resource, Level::Write) };
    let mut rules = match template {
        "builtin/node" => return vec![exact("node", name), all("service", Level::Read)],
        "builtin/service" => vec![exact("service", name), exact("service", &format!("{name}-sidecar-proxy"))],
        "builtin/api-gateway" => vec![exact("service", name)],
        "builtin/dns" => vec![all("query", Level::Read)],
        "builtin/nomad-client" => vec![all("service", Level::Write), all("key", Level::Read)],
        _ => vec![all("service", Level::Write), exact("acl", "")],
    };
    rules.extend([all("service", Level::Read), all("node", Level::Read)]);
    rules
}

/// Whether a policy, an identity or a templated policy applies in this datacenter.
fn applies(row: &Value) -> bool {
    let datacenters = row.get("Datacenter").map_or(list(&row["Datacenters"]), std::slice::from_ref);
    datacenters.is_empty() || datacenters.iter().any(|name| name == "dc1")
}

impl Model {
    pub(super) fn token_with(&self, secret: &str) -> Option<&Value> {
        rows(&self.tables.tokens).find(|token| token["SecretID"] == secret)
    }

    /// What authorizes and validates the writes of a token. The generated folders overlap, so every rule counts.
    pub fn permission_sources(&self, secret: &str) -> (Vec<&Value>, u64, u64) {
        let tables = &self.tables;
        let mut found = Vec::from_iter(self.token_with(secret));
        for (field, table) in [("Roles", &tables.roles), ("Policies", &tables.policies)] {
            let ids = Vec::from_iter(found.iter().flat_map(|&row| list(&row["Links"][field])));
            found.extend(ids.into_iter().filter_map(|id| table.get(text(id))).map(|row| &**row));
        }
        (found, tables.folders.ruled, tables.epoch)
    }

    /// `None` if no token has this secret.
    pub fn permissions_of(&self, secret: &str) -> Option<Permissions> {
        self.permissions(&Request { token: secret.into(), ..Request::default() }).ok()
    }

    pub(super) fn permissions(&self, request: &Request) -> Refusable<Permissions> {
        let etcd = |status, code| ExpectedResponse {
            status,
            body: Some(json!({"code": code})),
            ..ExpectedResponse::default()
        };
        let (unknown, refusal) =
            if request.is_etcd() { (etcd(401, 16), etcd(403, 7)) } else { (status(403), status(403)) };
        let filtered = (request.token != ANONYMOUS).then(|| Cell::new(false));
        let mut permissions = Permissions { rules: None, refusal, filtered };
        if self.setup.management.as_ref().is_none_or(|secret| *secret == request.token) {
            return Ok(permissions);
        }
        // Nobody gives the anonymous token a permission.
        let anonymous = (request.token == ANONYMOUS).then_some(&Value::Null);
        let own = &self.token_with(&request.token).or(anonymous).ok_or(unknown)?["Links"];
        let roles = list(&own["Roles"]).iter().filter_map(|id| self.tables.roles.get(text(id)));
        let rules = permissions.rules.insert(Vec::new());
        for links in roles.map(|role| &role["Links"]).chain([own]) {
            let policies = list(&links["Policies"]).iter().filter_map(|id| self.tables.policies.get(text(id)));
            rules.extend(policies.filter(|it| applies(it)).flat_map(|it| text(&it["Rules"]).lines()).map(rule));
            let of = |field: &'static str| list(&links[field]).iter().filter(|link| applies(link));
            let services = of("ServiceIdentities").map(|it| ("builtin/service", &it["ServiceName"]));
            let nodes = of("NodeIdentities").map(|it| ("builtin/node", &it["NodeName"]));
            let others =
                of("TemplatedPolicies").map(|it| (text(&it["TemplateName"]), &it["TemplateVariables"]["name"]));
            rules.extend(
                services.chain(nodes).chain(others).flat_map(|(template, name)| templated(template, text(name))),
            );
        }
        Ok(permissions)
    }
}

impl Permissions {
    /// An exact rule wins, otherwise the longest prefix. Among equal rules `deny` wins, otherwise the highest level.
    fn level(&self, resource: &str, name: &str) -> Level {
        let Some(rules) = &self.rules else { return Level::Write };
        let applies = |rule: &&Rule| if rule.is_prefix { name.starts_with(&rule.name) } else { name == rule.name };
        let rank = |rule: &&Rule| (!rule.is_prefix, rule.name.len(), rule.level == Level::Deny, rule.level);
        match rules.iter().filter(|rule| rule.resource == resource).filter(applies).max_by_key(rank) {
            Some(rule) => rule.level,
            None if ["etcd_key", "znode"].contains(&resource) && self.allows("acl", "", Level::Write) => Level::Write,
            None => Level::Deny,
        }
    }

    pub fn allows(&self, resource: &str, name: &str, level: Level) -> bool {
        self.level(resource, name) >= level
    }

    pub fn demand(&self, resource: &str, name: &str, level: Level) -> Refusable<()> {
        if self.allows(resource, name, level) { Ok(()) } else { Err(self.refusal.clone()) }
    }

    /// The permission for every possible name from `from` on, and before `end`.
    pub fn demand_range(&self, resource: &str, range: (&str, &str), level: Level) -> Refusable<()> {
        self.boundaries(resource, range).iter().try_for_each(|name| self.demand(resource, name, level))
    }

    /// Whether any possible name with a prefix has the permission.
    pub fn allows_some(&self, resource: &str, prefix: &str, level: Level) -> bool {
        self.boundaries(resource, (prefix, &prefix_end(prefix))).iter().any(|name| self.allows(resource, name, level))
    }

    /// The names of a range at which a permission can change, because a rule begins or ends.
    fn boundaries(&self, resource: &str, (from, end): (&str, &str)) -> Vec<String> {
        let names = self.rules.iter().flatten().filter(|rule| rule.resource == resource).map(|rule| &*rule.name);
        let boundaries = names.chain([from]).flat_map(|name| [name.into(), format!("{name}\0"), prefix_end(name)]);
        boundaries.filter(|name| (from..end).contains(&&**name)).collect()
    }

    /// Whether the client sees a row of a list.
    pub fn sees(&self, resource: &str, name: &str) -> bool {
        let sees = self.allows(resource, name, Level::Read);
        self.filtered.iter().filter(|_| !sees).for_each(|filtered| filtered.set(true));
        sees
    }

    pub fn sees_check(&self, check: &Value) -> bool {
        let service = text(&check["ServiceName"]);
        self.sees("node", text(&check["Node"])) && (service.is_empty() || self.sees("service", service))
    }

    pub fn has_filtered(&self) -> bool {
        self.filtered.as_ref().is_some_and(Cell::get)
    }
}

/// The first name after all with this prefix. Names are ASCII.
pub fn prefix_end(prefix: &str) -> String {
    let mut end = String::from(prefix);
    let last = end.pop().map_or(char::MAX, |last| char::from(last as u8 + 1));
    end.push(last);
    end
}
