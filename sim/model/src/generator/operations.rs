//! The routes that the generator uses, with their weights, and those that it leaves to others.

use serde_json::{Value, json};

use self::Kind::{Blocking, Read, Write};
use super::agent::{CHECK_IDS, IDS, NAMES, NOTES, SPELLED_IDS};
use super::bodies::{JWT, KINDS, LEASES, MESH, METHODS, POLICIES, QUERIES, ROLES, TOKEN_LIFE, base64};
use super::draw::{CHECKS, INSTANCES, KEYS, LOCKS, PREFIXES, RandomDraw, SERVICES, SPELLED_NODES};
use super::filters::{self, Fields};
use super::folders::{DRAFTS, FOLDERS, HOSTS, RULED};
use super::memory::name_of;
use super::types;
use crate::choose::Choose;
use crate::request::list;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Any request that the checker need not find in the log.
    Read,
    /// A read that has an index, and the parameters for freshness.
    Blocking,
    Write,
}

pub struct Operation {
    pub method: &'static str,
    pub route: &'static str,
    pub kind: Kind,
    pub weight: u64,
    /// Fills in the name, the parameters and the body.
    pub draw: fn(&mut RandomDraw<'_>),
}

/// The rows of a family: method, route, kind, weight, and the statements that draw the request `d`.
macro_rules! family {
    ($d:ident; $($method:ident $route:literal $kind:ident $weight:literal { $($statement:tt)* })*) => {
        &[$(Operation {
            method: stringify!($method),
            route: $route,
            kind: $kind,
            weight: $weight,
            draw: |$d| { let _ = { let _ = &$d; $($statement)* }; },
        }),*]
    };
}

pub const OPERATIONS: &[&[Operation]] =
    &[KV, FOLDER, SESSIONS, TXN, CATALOG, ACL, LOGIN, QUERY, CONFIG, AGENT, ETCD, SNAPSHOT, QUOTA];

const KV: &[Operation] = family! { d;
    GET "/v1/kv/{*key}" Blocking 14 { read_keys(d) }
    PUT "/v1/kv/{*key}" Write 14 { put_key(d) }
    DELETE "/v1/kv/{*key}" Write 3 {
        match d.below(4) {
            0 => d.name(PREFIXES).with("recurse", ""),
            1 => with_cas(d.name(KEYS)),
            _ => d.name(KEYS),
        };
        maybe_fenced(d)
    }
    GET "/v1/kv/{*key}" Blocking 6 { d.read_semaphore() }
    PUT "/v1/kv/{*key}" Write 8 { d.write_semaphore() }
    DELETE "/v1/kv/{*key}" Write 1 { d.delete_from_semaphore() }
};

const FOLDER: &[Operation] = family! { d;
    PUT "/v1/folder/rule/{*prefix}" Write 2 { maybe_fenced(d).name(RULED).rule() }
    DELETE "/v1/folder/rule/{*prefix}" Write 1 { maybe_fenced(d).name(RULED) }
    GET "/v1/folder/rules" Blocking 1 { d.maybe(50, "extended", &[""]) }
    PUT "/v1/folder/content/{*prefix}" Write 6 { maybe_fenced(d).name(FOLDERS).with("partial", "").push(false) }
    PUT "/v1/folder/content/{*prefix}" Read 1 { maybe_fenced(d).name(FOLDERS).with("partial", "").push(true) }
    GET "/v1/folder/content/{*prefix}" Blocking 6 { d.name(FOLDERS).read_folder() }
    GET "/v1/folder/log/{*prefix}" Blocking 3 {
        let before = d.memory.index.saturating_sub(d.below(30)).to_string();
        d.name(FOLDERS).maybe(30, "limit", &["1", "2"]).maybe(30, "before", &[&before]).maybe(50, "rules", &[""])
    }
    GET "/v1/folder/drafts/{*prefix}" Blocking 1 { d.name(FOLDERS) }
    GET "/v1/folder/draft/{*prefix}" Read 2 { d.name(FOLDERS).maybe(100, "name", DRAFTS) }
    PUT "/v1/folder/draft/{*prefix}" Write 3 {
        let name = d.pick(DRAFTS);
        d.name(FOLDERS).with("name", name).with("partial", "").with_index("revision", name);
        maybe_fenced(d).maybe(70, "merge", &[""]).maybe(20, "force", &[""])
    }
    DELETE "/v1/folder/draft/{*prefix}" Write 1 { maybe_fenced(d).name(FOLDERS).maybe(100, "name", DRAFTS) }
    PUT "/v1/folder/report/{*prefix}" Write 4 { d.name(FOLDERS).report() }
    DELETE "/v1/folder/report/{*prefix}" Write 1 { d.name(FOLDERS).maybe(100, "host", HOSTS).maybe(30, "retire", &[""]) }
    GET "/v1/folder/rollout/{*prefix}" Read 3 { d.name(FOLDERS).read_rollout() }
    GET "/v1/folder/status/{*prefix}" Blocking 1 { d.name(FOLDERS) }
};

const SESSIONS: &[Operation] = family! { d;
    PUT "/v1/session/create" Write 6 {
        let name = if d.chance(30) { d.mark() } else { "gen-session".into() };
        d.maybe(50, "exact", &[""]).request.body = d.session(name);
        // Only such a session has its holds revoked.
        if d.request.has("exact") && d.chance(60) {
            d.request.body["TTL"] = d.pick(&["1s", "2s", "5s"]).into();
        }
    }
    PUT "/v1/session/destroy/{*id}" Write 2 { d.name_id("session") }
    PUT "/v1/session/renew/{*id}" Read 3 { d.name_id("session") }
    GET "/v1/session/list" Blocking 1 {}
    GET "/v1/session/info/{*id}" Blocking 2 { d.name_id("session") }
    GET "/v1/session/node/{*node}" Blocking 2 { d.name(SPELLED_NODES) }
    GET "/v1/lock/{*key}" Blocking 4 { d.name(LOCKS) }
    PUT "/v1/lock/{*key}" Write 6 {
        let session = d.id("session");
        d.name(LOCKS).with("session", session).maybe(100, "wait", &["0s", "200ms", "200ms", "1s"])
    }
    DELETE "/v1/lock/{*key}" Write 4 { with_holder(d.name(LOCKS), "session") }
};

const TXN: &[Operation] = family! { d;
    PUT "/v1/txn" Read 4 {
        maybe_fenced(d).freshness().request.body = (0..=d.below(2)).map(|_| d.operation(true)).collect()
    }
    PUT "/v1/txn" Write 16 {
        // One operation that fails is enough to refuse them all.
        let mut operations = Vec::from_iter((0..d.pick(&[1, 1, 1, 2, 3])).map(|_| d.operation(false)));
        // One that only reads would not be in the log.
        let write = json!({"KV": {"Verb": d.pick(&["set", "set", "delete"]), "Key": d.pick(KEYS)}});
        operations.insert(d.below(operations.len() as u64) as usize, write);
        maybe_fenced(d).request.body = operations.into()
    }
};

const CATALOG: &[Operation] = family! { d;
    PUT "/v1/catalog/register" Write 14 { d.request.body = d.registration() }
    PUT "/v1/catalog/deregister" Write 3 {
        let (service, check) = (d.chance(40).then(|| d.pick(INSTANCES)), d.chance(60).then(|| d.pick(CHECKS)));
        let mut body = json!({"Node": d.pick(SPELLED_NODES), "ServiceID": service, "CheckID": check});
        body["Datacenter"] = d.pick(&["", "dc1"]).into();
        d.request.body = d.vary(&types::DEREGISTRATION, body)
    }
    GET "/v1/catalog/nodes" Blocking 2 { of_nodes(d, filters::NODE) }
    GET "/v1/catalog/services" Blocking 2 { of_nodes(d, filters::INSTANCE).maybe(20, "cached", &[""]) }
    GET "/v1/catalog/service/{*name}" Blocking 3 { of_instances(d, filters::INSTANCE) }
    GET "/v1/catalog/connect/{*name}" Blocking 1 { of_instances(d, filters::INSTANCE).maybe(20, "connect", &[""]) }
    GET "/v1/catalog/node/{*node}" Blocking 2 { d.name(SPELLED_NODES).filtered(filters::SERVICE) }
    GET "/v1/catalog/node-services/{*node}" Blocking 2 { d.name(SPELLED_NODES).filtered(filters::SERVICE) }
    GET "/v1/health/node/{*node}" Blocking 2 { d.name(SPELLED_NODES).filtered(filters::CHECK) }
    GET "/v1/health/checks/{*service}" Blocking 2 { of_nodes(d.name(SERVICES), filters::CHECK) }
    GET "/v1/health/service/{*service}" Blocking 4 { of_instances(d, filters::HEALTH).maybe(40, "passing", &[""]) }
    GET "/v1/health/connect/{*service}" Blocking 1 {
        of_instances(d, filters::HEALTH).maybe(40, "passing", &[""]).maybe(20, "connect", &[""])
    }
    GET "/v1/health/state/{*state}" Blocking 2 {
        of_nodes(d.name(&["any", "passing", "warning", "critical"]), filters::CHECK)
    }
};

const ACL: &[Operation] = family! { d;
    PUT "/v1/acl/bootstrap" Write 1 { d.as_manager() }
    PUT "/v1/acl/policy" Write 6 { d.request.body = d.policy() }
    PUT "/v1/acl/policy/{*id}" Write 3 { d.request.body = d.name_id("policy").policy() }
    DELETE "/v1/acl/policy/{*id}" Write 1 { d.name_id("policy") }
    GET "/v1/acl/policy/{*id}" Blocking 1 { by_id_or_name(d, "policy", POLICIES) }
    GET "/v1/acl/policies" Blocking 1 {}
    PUT "/v1/acl/role" Write 3 { set_role(d) }
    PUT "/v1/acl/role/{*id}" Write 3 { set_role(d.name_id("role")) }
    DELETE "/v1/acl/role/{*id}" Write 1 { d.name_id("role") }
    GET "/v1/acl/role/{*id}" Blocking 1 { by_id_or_name(d, "role", ROLES) }
    GET "/v1/acl/roles" Blocking 1 { maybe_id(d, "policy") }
    PUT "/v1/acl/token" Write 6 { set_token(d) }
    PUT "/v1/acl/token/{*accessor}" Write 2 {
        set_token(d.name_id("token"));
        if d.chance(30) {
            d.request.name += "/clone";
            d.request.body = json!({"Description": d.request.body["Description"]});
        }
    }
    DELETE "/v1/acl/token/{*accessor}" Write 1 { d.name_id("token") }
    GET "/v1/acl/token/{*accessor}" Blocking 1 { d.name_id("token") }
    GET "/v1/acl/token/self" Blocking 1 { d.use_token("token") }
    GET "/v1/acl/tokens" Blocking 1 {
        maybe_id(maybe_id(d, "policy"), "role").maybe(20, "servicename", MESH).maybe(30, "authmethod", METHODS)
    }
};

const LOGIN: &[Operation] = family! { d;
    PUT "/v1/acl/auth-method" Write 2 { d.request.body = d.auth_method(d.pick(METHODS)) }
    PUT "/v1/acl/auth-method/{*name}" Write 1 { d.name(METHODS); d.request.body = d.auth_method(&d.request.name) }
    DELETE "/v1/acl/auth-method/{*name}" Write 1 { d.name(METHODS) }
    GET "/v1/acl/auth-method/{*name}" Blocking 1 { d.name(METHODS) }
    GET "/v1/acl/auth-methods" Blocking 1 {}
    PUT "/v1/acl/binding-rule" Write 3 { d.request.body = d.binding_rule() }
    PUT "/v1/acl/binding-rule/{*id}" Write 1 { d.request.body = d.name_id("binding-rule").binding_rule() }
    DELETE "/v1/acl/binding-rule/{*id}" Write 1 { d.name_id("binding-rule") }
    GET "/v1/acl/binding-rule/{*id}" Blocking 1 { d.name_id("binding-rule") }
    GET "/v1/acl/binding-rules" Blocking 1 { d.maybe(40, "authmethod", METHODS) }
    POST "/v1/acl/login" Write 3 {
        let mark = d.as_manager().mark();
        d.request.body = json!({"AuthMethod": d.pick(METHODS), "BearerToken": JWT, "Meta": {"mark": mark}})
    }
    POST "/v1/acl/logout" Write 2 { let accessor = d.use_token(d.pick(&["login", "login", "token"])); d.tag(format!("logout {accessor}")) }
};

const QUERY: &[Operation] = family! { d;
    POST "/v1/query" Write 3 { d.request.body = d.query() }
    PUT "/v1/query/{id}" Write 2 { d.request.body = d.name_id("query").query() }
    DELETE "/v1/query/{id}" Write 1 { d.name_id("query") }
    GET "/v1/query" Blocking 1 {}
    GET "/v1/query/{id}" Blocking 1 { d.name_id("query") }
    GET "/v1/query/{name}/explain" Read 1 { by_id_or_name(d, "query", QUERIES).freshness() }
    GET "/v1/query/{name}/execute" Read 4 {
        by_id_or_name(d, "query", QUERIES).maybe(15, "limit", &["1"]).maybe(15, "connect", &[""]);
        d.maybe(15, "cached", &[""]).freshness()
    }
};

const CONFIG: &[Operation] = family! { d;
    PUT "/v1/config" Write 3 {
        d.request.body = d.config_entry();
        let index = d.index(&name_of("", &d.request.body)).to_string();
        d.maybe(30, "cas", &[&index])
    }
    DELETE "/v1/config/{*entry}" Write 1 {
        let (kind, name) = (d.pick(KINDS), d.pick(MESH));
        let index = d.index(&format!("{kind}{name}")).to_string();
        d.name(&[&format!("{kind}/{name}")]).maybe(30, "cas", &[&index])
    }
    GET "/v1/config/{*entry}" Blocking 2 {
        let (kind, name) = (d.pick(KINDS), d.pick(MESH));
        if d.chance(50) { d.name(&[kind]).filtered(filters::CONFIG_ENTRY) } else { d.name(&[&format!("{kind}/{name}")]) }
    }
    PUT "/v1/connect/intentions/exact" Write 2 { d.request.body = of_pair(d).intention() }
    DELETE "/v1/connect/intentions/exact" Write 1 { of_pair(d) }
    GET "/v1/connect/intentions/exact" Read 1 { of_pair(d).freshness() }
    GET "/v1/connect/intentions/check" Read 2 { d.as_manager().maybe(100, "source", MESH).maybe(100, "destination", MESH) }
    GET "/v1/connect/intentions" Blocking 1 { d.as_manager().filtered(filters::INTENTION) }
};

const AGENT: &[Operation] = family! { d;
    PUT "/v1/agent/service/register" Read 6 { d.maybe(30, "replace-existing-checks", &[""]).request.body = d.own_service() }
    PUT "/v1/agent/service/deregister/{*id}" Read 2 { d.name(SPELLED_IDS) }
    PUT "/v1/agent/service/maintenance/{*id}" Read 2 {
        d.name(SPELLED_IDS).maybe(100, "enable", &["true", "false"]).maybe(100, "reason", NOTES)
    }
    PUT "/v1/agent/check/register" Read 2 {
        let mut check = d.own_check();
        (check["ID"], check["ServiceID"]) = (d.pick(&CHECK_IDS[..4]).into(), d.pick(IDS).into());
        d.request.body = check
    }
    PUT "/v1/agent/check/deregister/{*id}" Read 1 { d.name(CHECK_IDS) }
    PUT "/v1/agent/check/pass/{*id}" Read 1 { d.name(CHECK_IDS).maybe(50, "note", NOTES) }
    PUT "/v1/agent/check/warn/{*id}" Read 1 { d.name(CHECK_IDS).maybe(50, "note", NOTES) }
    PUT "/v1/agent/check/fail/{*id}" Read 1 { d.name(CHECK_IDS).maybe(50, "note", NOTES) }
    PUT "/v1/agent/check/update/{*id}" Read 1 {
        let status = d.pick(&["passing", "warning", "critical", "maintenance"]);
        d.name(CHECK_IDS).request.body = json!({"Status": status, "Output": d.pick(NOTES)})
    }
    GET "/v1/agent/services" Read 2 { d.filtered(filters::AGENT_SERVICE) }
    GET "/v1/agent/checks" Read 3 { d.filtered(filters::AGENT_CHECK) }
    GET "/v1/agent/service/{*id}" Read 1 { d.name(SPELLED_IDS) }
    GET "/v1/agent/health/service/id/{*id}" Read 1 { d.name(SPELLED_IDS) }
    GET "/v1/agent/health/service/name/{*name}" Read 1 { d.name(NAMES) }
};

const ETCD: &[Operation] = family! { d;
    POST "/v3/kv/range" Read 6 { d.request.body = d.etcd_range() }
    POST "/v3/kv/txn" Read 2 {
        let branch = || d.some(2, |d| json!({"request_range": d.etcd_range()}));
        d.request.body = json!({"compare": d.etcd_txn(true)["compare"], "success": branch(), "failure": branch()})
    }
    POST "/v3/kv/put" Write 6 { let mark = d.mark(); d.request.body = d.etcd_put(&mark) }
    POST "/v3/kv/deleterange" Write 1 {
        let end = format!("{}{}", d.pick(&["gen-/a/", "gen-/b"]), d.mark());
        d.request.body = json!({"key": base64(d.pick(&KEYS[..2])), "range_end": base64(&end), "prev_kv": d.chance(50)})
    }
    POST "/v3/kv/txn" Write 6 {
        let (mark, mut txn) = (d.mark(), d.etcd_txn(false));
        let is_missing = json!({"key": base64(&mark), "target": "VERSION", "version": 0});
        txn["compare"] = list(&txn["compare"]).iter().cloned().chain([is_missing]).collect();
        // One that only reads would not be in the log.
        if !["request_put", "request_delete_range"].iter().any(|kind| txn.to_string().contains(kind)) {
            txn["failure"] = json!([{"request_put": d.etcd_put(d.value())}]);
        }
        d.request.body = txn
    }
    POST "/v3/watch" Read 3 {
        let mut watch = d.etcd_keys();
        watch["start_revision"] = if d.chance(30) { 0 } else { d.etcd_revision() + d.below(2) }.into();
        watch["prev_kv"] = d.chance(50).into();
        watch["filters"] = d.subset(15, &["NOPUT", "NODELETE"]).into();
        d.request.body = json!({"create_request": watch})
    }
    POST "/v3/kv/compaction" Write 1 {
        let revision = d.etcd_revision();
        d.as_manager().tag(format!("compact {revision}"));
        d.request.body = json!({"revision": revision})
    }
    POST "/v3/lease/grant" Write 2 {
        let (id, ttl) = (d.pick(LEASES), d.pick(&[2, 5]));
        d.as_manager().tag(format!("grant {id} {ttl}"));
        d.request.body = json!({"ID": id, "TTL": ttl})
    }
    POST "/v3/lease/revoke" Write 1 {
        let id = d.pick(LEASES);
        d.as_manager().tag(format!("revoke {id}"));
        d.request.body = json!({"ID": id})
    }
    POST "/v3/lease/keepalive" Read 1 { d.as_manager().request.body = json!({"ID": d.pick(LEASES)}) }
    POST "/v3/lease/timetolive" Read 1 { d.as_manager().request.body = json!({"ID": d.pick(LEASES), "keys": true}) }
};

const SNAPSHOT: &[Operation] = family! { d;
    PUT "/v1/snapshot" Read 1 {
        match d.as_manager().memory.backup.clone() {
            backup if !backup.is_empty() && d.chance(20) => {
 d.maybe(40, "undo-revocations", &[""]).request.archive = backup
}
            _ if d.chance(20) => d.freshness().request.method = "GET",
            _ => (d.request.method, d.request.route) = ("GET", "/v1/session/list"),
        }
    }
};

const QUOTA: &[Operation] = family! { d;
    PUT "/v1/quota" Write 3 { d.set_quota() }
    DELETE "/v1/quota" Write 3 { d.delete_quota() }
    GET "/v1/quotas" Read 1 { d.read_quotas() }
    GET "/v1/usage" Read 1 { d.read_usage() }
};

fn read_keys(d: &mut RandomDraw<'_>) {
    match d.below(5) {
        0 | 1 => d.name(KEYS).maybe(25, "raw", &[""]),
        2 => d.name(PREFIXES).with("recurse", ""),
        _ => {
            let spelling = d.pick(&["separator", "separator", "seperator"]);
            d.name(PREFIXES).with("keys", "").maybe(60, spelling, &["/", "/", "c/"])
        }
    };
    if d.request.has("keys") || d.request.has("recurse") {
        d.maybe(30, "limit", &["1", "2"]).maybe(25, "start_after", &[KEYS, PREFIXES].concat());
    }
    if d.chance(15) {
        d.in_the_past();
    }
}

fn put_key(d: &mut RandomDraw<'_>) {
    d.request.body = if d.chance(30) { d.mark() } else { d.value().into() }.into();
    let session = d.id("session");
    match d.maybe(30, "flags", &["1", "2"]).maybe(15, "expire", &["100ms", "1s"]).below(10) {
        0..=2 => d.name(LOCKS).with("acquire", session),
        3 | 4 => with_holder(d.name(LOCKS), "release"),
        5 | 6 => maybe_fenced(with_cas(d.name(KEYS))),
        _ => maybe_fenced(d.name(KEYS)),
    };
}

fn with_cas<'a, 'b>(d: &'a mut RandomDraw<'b>) -> &'a mut RandomDraw<'b> {
    d.with("cas", d.index(&d.request.name))
}

fn with_holder<'a, 'b>(d: &'a mut RandomDraw<'b>, parameter: &'static str) -> &'a mut RandomDraw<'b> {
    let (session, fence) = d.holder(&d.request.name);
    d.with(parameter, session).maybe(50, "fence", &[&fence.to_string()])
}

fn maybe_fenced<'a, 'b>(d: &'a mut RandomDraw<'b>) -> &'a mut RandomDraw<'b> {
    let lock = d.pick(LOCKS);
    let (_, fence) = d.holder(lock);
    if d.chance(20) { d.with("lock", lock).with("fence", fence) } else { d }
}

fn of_nodes<'a, 'b>(d: &'a mut RandomDraw<'b>, fields: Fields) -> &'a mut RandomDraw<'b> {
    d.filtered(fields).maybe(20, "node-meta", &["rack:1", "rack:2"]).maybe(10, "node-meta", &["zone:1"])
}

fn of_instances<'a, 'b>(d: &'a mut RandomDraw<'b>, fields: Fields) -> &'a mut RandomDraw<'b> {
    of_nodes(d.name(SERVICES), fields).maybe(15, "tag", &["blue"]).maybe(15, "tag", &["green"]).maybe(
        20,
        "cached",
        &[""],
    )
}

fn of_pair<'a, 'b>(d: &'a mut RandomDraw<'b>) -> &'a mut RandomDraw<'b> {
    d.as_manager().maybe(100, "source", &["gen-web", "gen-db", "*"]).maybe(100, "destination", MESH)
}

fn maybe_id<'a, 'b>(d: &'a mut RandomDraw<'b>, kind: &'static str) -> &'a mut RandomDraw<'b> {
    let id = d.id(kind);
    d.maybe(25, kind, &[&id])
}

fn by_id_or_name<'a, 'b>(d: &'a mut RandomDraw<'b>, kind: &str, names: &[&str]) -> &'a mut RandomDraw<'b> {
    let name = format!("{}{}", if kind == "query" { "" } else { "name/" }, d.pick(names));
    if d.chance(30) { d.name_id(kind) } else { d.name(&[&name]) }
}

fn set_role(d: &mut RandomDraw<'_>) {
    d.request.body = d.vary(&types::ROLE, d.links());
    d.request.body["ID"] = d.repeated_id().into();
    d.request.body["Name"] = d.pick(ROLES).into();
}

fn set_token(d: &mut RandomDraw<'_>) {
    let mut token = d.vary(&types::TOKEN, d.links());
    token["Roles"] = Value::from_iter(d.chance(45).then(|| d.link("role", ROLES)));
    match d.below(8) {
        _ if !d.request.name.is_empty() => token["AccessorID"] = d.repeated_id().into(),
        0 => token["AccessorID"] = d.entropy.uuid().to_string().into(),
        1 => token["SecretID"] = d.entropy.uuid().to_string().into(),
        2 => token["ExpirationTTL"] = TOKEN_LIFE.into(),
        3 => token["ExpirationTime"] = "2099-01-01T00:00:00Z".into(),
        _ => {}
    }
    d.request.body = token;
    if d.chance(30) {
        d.request.body["Description"] = d.mark().into();
    }
}
