//! The bodies of requests.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use super::draw::{CHECKS, INSTANCES, KEYS, LOCKS, NODES, PREFIXES, RandomDraw, SERVICES, SPELLED_NODES};
use super::memory::name_of;
use super::types;
use super::zookeeper::{ZNODE_PREFIXES, ZNODES};
use crate::choose::Choose;
use crate::request::text;

pub const POLICIES: &[&str] = &["gen-p1", "gen-p2", "gen-p3"];
pub const ROLES: &[&str] = &["gen-web", "gen-r2"];
pub const METHODS: &[&str] = &["gen-m1", "gen-m1", "gen-m2"];
pub const QUERIES: &[&str] = &["gen-q", "gen-q-web", "gen-q-", "gen-q-db", "gen-x"];
pub const LEASES: &[u64] = &[7_001, 7_002, 7_003];
pub const KINDS: &[&str] = &["service-defaults", "service-defaults", "service-router"];
pub const MESH: &[&str] = &["gen-web", "gen-db"];

/// A token's expiry depends on wall clocks, so `serial/tokens.rs` has the short lives. This one outlasts every jump.
pub const TOKEN_LIFE: &str = "720h0m0s";
/// The templated policies, each with the name that it takes.
const TEMPLATES: &[(&str, Option<&str>)] = &[
    ("builtin/service", Some("gen-db")),
    ("builtin/node", Some("gen-b")),
    ("builtin/api-gateway", Some("gen-web")),
    ("builtin/dns", None),
    ("builtin/nomad-client", None),
    ("builtin/nomad-server", None),
];

pub const PUBLIC_KEY: &str = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAiojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w=\n-----END PUBLIC KEY-----";
/// Signed with that key. It has the claim `"job": "web"`, and never expires.
pub const JWT: &str = "eyJhbGciOiJFZERTQSJ9.\
    eyJuYmYiOjEsImV4cCI6OTAwMDAwMDAwMCwiam9iIjoid2ViIn0.kVA_ByILkwXTmSBYsqchku0_bu04TUmgBAvj3znYnYqVyhmKYt3z99e5rZskHiEEPr8IKPz3wtjTZlh5DpRGDA";

pub fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

impl RandomDraw<'_> {
    pub fn value(&self) -> &'static str {
        self.pick(&["", "one", "2", "3", "true"])
    }

    fn pairs(&self) -> Value {
        self.subset(45, &["rack", "zone"]).into_iter().map(|name| (name, self.pick(&["1", "1", "2"]))).collect()
    }

    pub fn session(&self, name: String) -> Value {
        let of_services = Value::from_iter(self.subset(5, CHECKS).into_iter().map(|id| json!({"ID": id})));
        json!({
            "Name": name,
            "Node": self.pick(SPELLED_NODES),
            "TTL": self.pick(&["", "", "", "", "", "", "1s", "2s", "2s", "5s", "5s", "999ms", "86401s"]),
            "LockDelay": self.pick(&["0s", "0s", "300ms", "1s"]),
            "Behavior": self.pick(&["", "", "release", "release", "release", "delete", "delete", "delete", "keep"]),
            "NodeChecks": self.subset(12, CHECKS),
            "Checks": self.subset(5, CHECKS),
            "ServiceChecks": of_services,
        })
    }

    pub fn node(&self) -> Value {
        let ids = ["a0000000-0000-4000-8000-00000000000a", "b0000000-0000-4000-8000-00000000000b"];
        let (name, id) = (self.pick(NODES), self.chance(12).then(|| self.pick(&ids)));
        let meta = if self.chance(70) { json!({"rack": "1"}) } else { self.pairs() };
        let address = self.pick(&["10.8.0.1", "10.8.0.1", "10.8.0.2"]);
        json!({"Node": name, "ID": id, "Address": address, "Datacenter": self.pick(&["", "dc1"]), "Meta": meta})
    }

    pub fn service(&self) -> Value {
        let mut service = json!({"ID": self.pick(INSTANCES), "Service": self.pick(SERVICES), "Port": 80});
        (service["Tags"], service["Meta"]) = (self.subset(40, &["blue", "Green"]).into(), self.pairs());
        match self.below(8) {
            0 => service["Connect"] = json!({"Native": true}),
            1 => {
                (service["Kind"], service["Service"]) = ("connect-proxy".into(), "gen-proxy".into());
                service["Proxy"] = json!({"DestinationServiceName": self.pick(MESH)});
            }
            2 => service["Address"] = "10.8.1.1".into(),
            3 => service["Weights"] = json!({"Passing": self.below(3), "Warning": self.below(3)}),
            _ => {}
        }
        self.vary(&types::SERVICE, service)
    }

    pub fn check(&self, node: &Value) -> Value {
        let check = json!({
            "Node": node,
            "CheckID": self.pick(CHECKS),
            "Name": "gen-check",
            "Status": self.pick(&["passing", "passing", "passing", "warning", "critical"]),
            "Output": self.pick(&["", "", "slow"]),
            "ServiceID": if self.chance(50) { self.pick(INSTANCES) } else { "" },
        });
        self.vary(&types::CHECK, check)
    }

    pub fn registration(&self) -> Value {
        if let Some(amended) = self.chance(25).then(|| self.amended_registration()).flatten() {
            return amended;
        }
        let node = self.node();
        let registration = json!({
            "Node": node["Node"],
            "ID": node["ID"],
            "Address": node["Address"],
            "Datacenter": node["Datacenter"],
            "NodeMeta": node["Meta"],
            "SkipNodeUpdate": self.chance(20),
            "Service": self.chance(60).then(|| self.service()),
            "Checks": self.some(2, |draw| draw.check(&node["Node"])),
            "Check": self.chance(25).then(|| self.check(&node["Node"])),
        });
        self.vary(&types::REGISTRATION, registration)
    }

    /// An operation of a transaction. Those that only read come first in each list.
    pub fn operation(&self, only_reads: bool) -> Value {
        let verb = |reads: &[&'static str], writes: &[&'static str]| {
            self.pick(if only_reads || self.chance(25) { reads } else { writes })
        };
        let (kind, node) = (self.pick(&["KV", "KV", "KV", "KV", "KV", "Node", "Service", "Check"]), self.pick(NODES));
        let mut row = match kind {
            "Node" => self.vary(&types::NODE, self.node()),
            "Service" => self.service(),
            "Check" => self.check(&node.into()),
            _ if !only_reads && self.chance(4) => {
                return json!({"Session": {"Verb": "delete", "Session": {"ID": self.id("session")}}});
            }
            _ => {
                let reads = [
                    "get",
                    "get-or-empty",
                    "get-or-empty",
                    "get-tree",
                    "get-tree",
                    "check-index",
                    "check-not-exists",
                    "check-session",
                    "check-fence",
                ];
                let writes = ["set", "set", "set", "cas", "lock", "unlock", "delete", "delete-cas", "delete-tree"];
                return json!({"KV": self.key_operation(verb(&reads, &writes))});
            }
        };
        row["ModifyIndex"] = self.index(&name_of(node, &row)).into();
        let mut fields = json!({"Verb": verb(&["get"], &["set", "set", "set", "cas", "cas", "delete", "delete-cas"])});
        if kind == "Service" {
            fields["Node"] = node.into();
        }
        fields[kind] = row;
        json!({kind: fields})
    }

    fn key_operation(&self, verb: &str) -> Value {
        let uses_lock = ["lock", "unlock", "check-session", "check-fence"].contains(&verb);
        let key = self.pick(if verb.ends_with("-tree") {
            PREFIXES
        } else if uses_lock {
            LOCKS
        } else {
            KEYS
        });
        let mut fields = json!({"Verb": verb, "Key": key, "Value": base64(self.value()), "Flags": self.below(2)});
        let (session, index) = match verb {
            "lock" => (self.id("session"), 0),
            "unlock" if self.chance(50) => (self.holder(key).0, 0),
            _ if uses_lock => self.holder(key),
            _ => (String::new(), self.index(key)),
        };
        (fields["Session"], fields["Index"]) = (session.into(), index.into());
        fields
    }

    pub fn policy(&self) -> Value {
        let mut rules = String::new();
        // Each with its names, and with prefixes. All names have the first prefix.
        let keys = &[&["gen-"], PREFIXES].concat();
        let resources: [(&str, &[&str], &[&str]); 8] = [
            ("key", KEYS, keys),
            ("etcd_key", KEYS, keys),
            ("znode", ZNODES, ZNODE_PREFIXES),
            ("node", NODES, &["gen-"]),
            ("session", NODES, &["gen-"]),
            ("service", SERVICES, &["gen-", "gen-w"]),
            ("service", super::agent::NAMES, &["own-"]),
            ("query", QUERIES, &["gen-", "gen-q"]),
        ];
        for (resource, names, prefixes) in resources {
            let mut rule = |suffix: &str, name: &str, levels: &[&str]| {
                rules += &format!("{resource}{suffix} \"{name}\" {{ policy = \"{}\" }}\n", self.pick(levels));
            };
            if self.chance(80) {
                rule("_prefix", prefixes[0], &["read", "write", "write"]);
            }
            for _ in 0..self.below(3) {
                let (suffix, among) = if self.chance(50) { ("_prefix", prefixes) } else { ("", names) };
                rule(suffix, self.pick(among), &["deny", "read", "write"]);
            }
        }
        rules += self.pick(&["", "", "acl = \"read\"\n", "acl = \"write\"\n"]);
        rules += self.pick(&["", "", "operator = \"read\"\n", "operator = \"write\"\n"]);
        let policy = json!({
            "ID": self.repeated_id(),
            "Name": self.pick(POLICIES),
            "Description": self.value(),
            "Rules": rules,
            "Datacenters": self.datacenters(15),
        });
        self.vary(&types::POLICY, policy)
    }

    /// Where a permission applies. None stands for all.
    fn datacenters(&self, percent: u64) -> Vec<&'static str> {
        Vec::from_iter(self.chance(percent).then(|| self.pick(&["dc1", "dc9"])))
    }

    pub fn link(&self, kind: &str, names: &[&str]) -> Value {
        if self.chance(70) { json!({"ID": self.id(kind)}) } else { json!({"Name": self.pick(names)}) }
    }

    /// Every source of permissions that both a token and a role can have.
    pub fn links(&self) -> Value {
        let policies = [85, 20].into_iter().filter(|percent| self.chance(*percent));
        let service = |name| json!({"ServiceName": name, "Datacenters": self.datacenters(50)});
        let node = |name| json!({"NodeName": name, "Datacenter": self.pick(&["dc1", "dc1", "dc9"])});
        let (template, name) = self.pick(TEMPLATES);
        let variables = name.map(|name| json!({"name": name}));
        let template =
            json!({"TemplateName": template, "TemplateVariables": variables, "Datacenters": self.datacenters(50)});
        json!({
            "Description": "gen-links",
            "Policies": Value::from_iter(policies.map(|_| self.link("policy", POLICIES))),
            "ServiceIdentities": Value::from_iter(self.subset(20, MESH).into_iter().map(service)),
            "NodeIdentities": Value::from_iter(self.subset(20, &["gen-a"]).into_iter().map(node)),
            "TemplatedPolicies": Value::from_iter(self.chance(25).then_some(template)),
        })
    }

    pub fn auth_method(&self, name: &str) -> Value {
        let method = json!({
            "Name": name,
            "Type": "jwt",
            "Description": self.value(),
            "MaxTokenTTL": self.chance(25).then_some(TOKEN_LIFE),
            "TokenLocality": self.pick(&["", "", "local", "global"]),
            "Config": {"JWTValidationPubKeys": [PUBLIC_KEY], "ClaimMappings": {"job": "job"}},
        });
        self.vary(&types::AUTH_METHOD, method)
    }

    pub fn binding_rule(&self) -> Value {
        let kind = self.pick(&["service", "node", "role", "policy", "templated-policy"]);
        let name = match kind {
            "node" => self.pick(NODES),
            "policy" => self.pick(POLICIES),
            "templated-policy" => "builtin/service",
            _ => self.pick(&["gen-${value.job}", "gen-r2"]),
        };
        let rule = json!({
            "ID": self.repeated_id(),
            "AuthMethod": self.pick(METHODS),
            "Description": self.value(),
            "Selector": self.pick(&["", "value.job == web", "value.job == db"]),
            "BindType": kind,
            "BindName": name,
            "BindVars": (kind == "templated-policy").then(|| json!({"name": "gen-${value.job}"})),
        });
        self.vary(&types::BINDING_RULE, rule)
    }

    pub fn query(&self) -> Value {
        let name = self.pick(&["gen-q", "gen-q-", "gen-q-web", "gen-x", ""]);
        let is_template = !name.is_empty() && self.chance(40);
        let has_suffix = is_template && name == "gen-q-";
        let service = json!({
            "Service": self.pick(if has_suffix { &["gen-${name.suffix}", "gen-${match(1)}"] } else { SERVICES }),
            "OnlyPassing": self.chance(40),
            "Tags": self.subset(15, &["blue", "!green", ""]),
            "IgnoreCheckIDs": self.subset(15, CHECKS),
            "NodeMeta": self.chance(15).then(|| self.pairs()),
            "ServiceMeta": self.chance(15).then(|| self.pairs()),
        });
        let template = json!({
            "Type": if is_template { "name_prefix_match" } else { "" },
            "Regexp": if has_suffix { "^gen-q-(.*)$" } else { "" },
            "RemoveEmptyTags": self.chance(50),
        });
        let query = json!({
            "ID": self.repeated_id(),
            "Name": name,
            "Session": if self.chance(if name.is_empty() { 90 } else { 25 }) { self.id("session") } else { "".into() },
            "Token": if self.chance(20) { self.secret(&self.id("token")) } else { "" },
            "Service": service,
            "Template": template,
            "DNS": {"TTL": self.pick(&["", "10s"])},
        });
        self.vary(&types::QUERY, query)
    }

    pub fn intention(&self) -> Value {
        let mut intention = json!({
            "Action": self.pick(&["allow", "deny"]),
            "SourceNS": self.pick(&["", "default"]),
            "DestinationNS": self.pick(&["", "default"]),
            "SourceType": self.pick(&["", "consul"]),
        });
        // Intentions are few, so each has other fields.
        types::INTENTION.iter().filter(|_| self.chance(50)).for_each(|field| field.change(&mut intention));
        intention
    }

    pub fn config_entry(&self) -> Value {
        let mut entry = json!({"Kind": self.pick(KINDS), "Name": self.pick(MESH), "Meta": self.pairs()});
        if entry["Kind"] == "service-defaults" {
            entry["Protocol"] = self.pick(&["http", "grpc", "tcp"]).into();
        } else {
            entry["Routes"] = json!([{"Match": {"HTTP": {"PathPrefix": self.pick(&["/a", "/b"])}}}]);
        }
        entry
    }

    /// A key or a range of etcd's API.
    pub fn etcd_keys(&self) -> Value {
        let end = self.chance(50).then(|| base64(self.pick(&["gen-/a/y", "gen-/b", "gen-0"])));
        json!({"key": base64(self.pick(if end.is_some() { &PREFIXES[..2] } else { KEYS })), "range_end": end})
    }

    /// One of etcd's last revisions, or the next one.
    pub fn etcd_revision(&self) -> u64 {
        (self.memory.etcd_revision + 1).saturating_sub(self.below(8)).max(1)
    }

    pub fn etcd_range(&self) -> Value {
        let mut range = self.etcd_keys();
        let bound = format!("{}_{}_revision", self.pick(&["min", "max"]), self.pick(&["mod", "create"]));
        let options = [
            (30, "limit", json!(1 + self.below(2))),
            (30, "sort_target", self.pick(&["KEY", "VERSION", "CREATE", "MOD", "VALUE"]).into()),
            (30, "sort_order", self.pick(&["ASCEND", "DESCEND"]).into()),
            (10, "keys_only", true.into()),
            (10, "count_only", true.into()),
            (20, "serializable", true.into()),
            (20, "revision", self.etcd_revision().into()),
            (30, &bound, self.etcd_revision().into()),
        ];
        options
            .into_iter()
            .filter(|(percent, ..)| self.chance(*percent))
            .for_each(|(_, name, value)| range[name] = value);
        range
    }

    pub fn etcd_put(&self, value: &str) -> Value {
        let mut put = json!({"key": base64(self.pick(KEYS)), "value": base64(value), "prev_kv": self.chance(40)});
        match self.below(10) {
            0 => put["ignore_lease"] = true.into(),
            1..=3 => put["lease"] = self.pick(LEASES).into(),
            _ => {}
        }
        put
    }

    pub fn etcd_txn(&self, is_nested: bool) -> Value {
        let compare = |draw: &Self| {
            let mut compare = draw.etcd_keys();
            let index = draw.index(text(&compare["key"])).min(draw.memory.etcd_revision + 1);
            let targets = [
                ("VERSION", "version", json!(draw.below(3))),
                ("CREATE", "create_revision", index.into()),
                ("MOD", "mod_revision", index.into()),
                ("VALUE", "value", base64(draw.value()).into()),
                ("LEASE", "lease", draw.pick(&[0, LEASES[0]]).into()),
            ];
            let (target, field, value) = targets[draw.below(5) as usize].clone();
            (compare["target"], compare[field]) = (target.into(), value);
            compare["result"] = draw.pick(&["EQUAL", "EQUAL", "GREATER", "LESS", "NOT_EQUAL"]).into();
            compare
        };
        let operation = |draw: &Self| match draw.below(6) {
            0 | 1 => json!({"request_range": draw.etcd_range()}),
            2 => {
                let mut delete = draw.etcd_keys();
                delete["prev_kv"] = draw.chance(50).into();
                json!({"request_delete_range": delete})
            }
            3 => {
                let mut put = draw.etcd_put("");
                put["ignore_value"] = true.into();
                json!({"request_put": put})
            }
            _ => json!({"request_put": draw.etcd_put(draw.value())}),
        };
        let branch = || match !is_nested && self.chance(25) {
            true => json!([{"request_txn": self.etcd_txn(true)}]),
            false => self.some(if is_nested { 1 } else { 2 }, operation),
        };
        json!({"compare": self.some(2, compare), "success": branch(), "failure": branch()})
    }
}
