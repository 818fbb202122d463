//! Config entries that need each other, intentions with and without ids, and the permissions for both
//! (docs/guides/mesh.md).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Checked, Serial};
use crate::choose::Choose;
use crate::expected::{ExpectedResponse, Refusable, ok, require, status};
use crate::request::{Request, list, text};

pub const NO_ID: &str = "0e0e0e0e-0000-4000-8000-000000000000";
const SERVICES: [&str; 4] = ["mesh-a", "mesh-a", "mesh-b", "mesh-A"];
const PEERS: [&str; 5] = ["mesh-a", "mesh-a", "mesh-b", "mesh-A", "*"];
const INTENTIONS: &str = "service-intentions";
const LEVELS: [&str; 3] = ["deny", "read", "write"];
const READ: usize = 1;
const WRITE: usize = 2;

/// By kind and name.
#[derive(Clone, Default)]
struct Entries(BTreeMap<(&'static str, &'static str), Value>);

#[derive(Clone, Default)]
struct Token {
    secret: String,
    /// Each has a name or a prefix, its `policy` and its `intentions`. The first one that matches counts.
    rules: Vec<(&'static str, usize, Option<usize>)>,
    mesh: usize,
}

impl Token {
    async fn draw(s: &mut Serial) -> Checked<Token> {
        let (mut token, mut policy) = (Token::default(), json!({}));
        let level = |percent| s.chance(percent).then(|| s.pick(&[0, READ, WRITE, WRITE]));
        for (kind, name) in [("service", "mesh-a"), ("service_prefix", "mesh-"), ("service_prefix", "")] {
            let (Some(service_level), intentions) = (level(70), level(60)) else { continue };
            policy[kind][name] = json!({"policy": LEVELS[service_level], "intentions": intentions.map_or("", |service_level| LEVELS[service_level])});
            token.rules.push((name, service_level, intentions));
        }
        for (kind, service_level) in ["operator", "mesh"].into_iter().filter_map(|kind| Some((kind, level(60)?))) {
            (policy[kind], token.mesh) = (LEVELS[service_level].into(), service_level);
        }
        Ok(Token { secret: s.create_token(policy.to_string()).await?, ..token })
    }

    fn level(&self, kind: &str, name: &str) -> usize {
        let of = |(_, service_level, intentions): &(&str, usize, Option<usize>)| match kind {
            INTENTIONS => intentions.unwrap_or(READ.min(*service_level)),
            _ => *service_level,
        };
        let matches = |(service_level, ..): &&(&str, _, _)| name.starts_with(service_level);
        match (kind, name, self.rules.iter().find(matches).map_or(0, of)) {
            ("proxy-defaults", ..) => self.mesh.max(READ),
            (INTENTIONS, "*", WRITE) if self.rules.iter().all(|rule| of(rule) == WRITE) => WRITE,
            (INTENTIONS, "*", _) => self.rules.iter().map(of).max().unwrap_or(0).min(READ),
            (.., level) => level,
        }
    }

    fn demand(&self, kind: &str, name: &str, level: usize) -> Refusable<()> {
        require(self.level(kind, name) >= level, 403)
    }

    fn sees(&self, intention: &Value) -> bool {
        let [source, destination] = ["SourceName", "DestinationName"].map(|field| text(&intention[field]));
        self.level(INTENTIONS, destination) >= READ || source != "*" && self.level(INTENTIONS, source) >= READ
    }
}

impl Entries {
    fn get(&self, kind: &str, name: &str) -> &Value {
        self.0.iter().find(|(key, _)| **key == (kind, name)).map_or(&Value::Null, |(_, entry)| entry)
    }

    /// By precedence: an exact destination counts more than an exact source.
    fn intentions(&self) -> Vec<Value> {
        let of = |((_, name), entry): (&(_, &str), &Value)| {
            let to_api = |source: &Value| json!({"ID": source["LegacyID"], "SourceName": source["Name"], "DestinationName": name, "Action": source["Action"]});
            Vec::from_iter(list(&entry["Sources"]).iter().map(to_api))
        };
        let mut all = Vec::from_iter(self.0.iter().flat_map(of));
        all.sort_by_key(|source| {
            (rank(source), source["SourceName"].to_string(), source["DestinationName"].to_string())
        });
        all
    }

    /// What does not allow a connection also applies to the other spellings of its destination.
    fn intentions_to(&self, name: &str) -> Vec<Value> {
        let applies = |intention: &Value| {
            let destination = text(&intention["DestinationName"]);
            [name, "*"].contains(&destination)
                || destination.eq_ignore_ascii_case(name) && intention["Action"] != "allow"
        };
        self.intentions().into_iter().filter(applies).collect()
    }

    /// Stores an entry, or with null removes it, unless that leaves an entry without what it needs.
    fn put(&mut self, token: &Token, (kind, name): (&'static str, &'static str), entry: Value) -> Refusable<()> {
        token.demand(kind, name, WRITE)?;
        let mut next = self.clone();
        next.0.insert((kind, name), entry);
        next.0.retain(|(kind, _), entry| !entry.is_null() && (*kind != INTENTIONS || entry["Sources"] != json!([])));
        for ((kind, name), entry) in &next.0 {
            let (own, global) = (next.get("service-defaults", name), next.get("proxy-defaults", "global"));
            let is_http = own["Protocol"].as_str().or(global["Config"]["protocol"].as_str()) == Some("http");
            let sources = list(&entry["Sources"]);
            require(
                is_http || *kind != "service-router" && sources.iter().all(|own| own["Permissions"].is_null()),
                500,
            )?;
            require(sources.iter().all(|own| sources.iter().filter(|it| it["Name"] == own["Name"]).count() == 1), 500)?;
            let target = &entry["Routes"][0]["Destination"];
            let has_subset = !next.get("service-resolver", text(&target["Service"]))["Subsets"].is_null();
            require(target["ServiceSubset"].is_null() || has_subset, 500)?;
        }
        let ids = Vec::from_iter(next.intentions().into_iter().map(|own| own["ID"].clone()).filter(Value::is_string));
        require(ids.iter().all(|id| ids.iter().filter(|own| *own == id).count() == 1), 500)?;
        *self = next;
        Ok(())
    }

    /// Removes the source with a name from the intentions of a destination, and adds one.
    fn replace(&mut self, token: &Token, destination: &'static str, old: &str, new: Option<Value>) -> Refusable<()> {
        let others = list(&self.get(INTENTIONS, destination)["Sources"]).iter().filter(|source| source["Name"] != old);
        self.put(token, (INTENTIONS, destination), json!({"Sources": Value::from_iter(others.cloned().chain(new))}))
    }
}

fn rank(intention: &Value) -> (bool, bool) {
    (intention["DestinationName"] == "*", intention["SourceName"] == "*")
}

/// `id` is that of an intention.
fn draw_entry(s: &Serial, id: &str) -> ((&'static str, &'static str), Value) {
    let (name, protocol) = (s.pick(&SERVICES), s.pick(&["http", "http", "tcp"]));
    match s.below(7) {
        0 | 1 => (("service-defaults", name), json!({"Protocol": protocol})),
        2 => (("proxy-defaults", "global"), json!({"Config": {"protocol": protocol}})),
        3 if s.chance(70) => (("service-resolver", name), json!({"Subsets": {"v1": {"OnlyPassing": true}}})),
        3 => (("service-resolver", name), json!({})),
        4 => {
            let mut target = json!({"Service": s.pick(&SERVICES)});
            s.chance(60).then(|| target["ServiceSubset"] = "v1".into());
            (("service-router", name), json!({"Routes": [{"Destination": target}]}))
        }
        _ => {
            let mut source = json!({"Name": s.pick(&PEERS), "Action": s.pick(&["allow", "deny"])});
            match s.below(4) {
                0 => {
                    source = json!({"Name": source["Name"], "Permissions": [{"Action": "allow", "HTTP": {"PathPrefix": "/"}}]})
                }
                1 if id != NO_ID => source["LegacyID"] = id.into(),
                _ => {}
            }
            ((INTENTIONS, name), json!({"Sources": [source]}))
        }
    }
}

/// Draws a request, and executes it on the entries. A new intention gets the id `""`.
fn step(s: &Serial, entries: &mut Entries, token: &Token) -> (String, Value, Refusable<ExpectedResponse>) {
    const ALL: &str = "/v1/connect/intentions";
    let (source, destination, action) = (s.pick(&PEERS), s.pick(&PEERS), s.pick(&["allow", "deny"]));
    let (all, pair) = (entries.intentions(), format!("?source={source}&destination={destination}"));
    let with_ids = Vec::from_iter(all.iter().filter(|own| own["ID"].is_string()));
    let old = with_ids.get(s.below(with_ids.len() as u64 + 1) as usize).copied();
    let id = old.map_or(NO_ID, |old| text(&old["ID"]));
    let visible = |found: Option<&Value>| {
        let found = found.ok_or(status(404))?;
        require(token.sees(found), 403).map(|()| found.clone())
    };
    let (key @ (kind, name), mut entry) = draw_entry(s, id);
    (entry["Kind"], entry["Name"]) = (kind.into(), name.into());
    let (done, none, mut new) = (|()| status(200), Value::Null, json!({"Name": source, "Action": action}));
    let mut body = json!({"SourceName": source, "DestinationName": destination, "Action": action});
    match s.below(16) {
        0..4 => ("PUT /v1/config".into(), entry.clone(), entries.put(token, key, entry).map(done)),
        4 => (format!("DELETE /v1/config/{kind}/{name}"), none, entries.put(token, key, Value::Null).map(done)),
        5 => {
            let found = token.demand(kind, name, READ).and_then(|()| require(entries.0.contains_key(&key), 404));
            (format!("GET /v1/config/{kind}/{name}"), none, found.map(|()| ok(json!({"Name": name}))))
        }
        6 => (format!("PUT {ALL}/exact{pair}"), body, entries.replace(token, destination, source, Some(new)).map(done)),
        7 => (format!("DELETE {ALL}/exact{pair}"), none, entries.replace(token, destination, source, None).map(done)),
        8 | 9 => {
            new["LegacyID"] = "".into();
            (format!("POST {ALL}"), body, entries.replace(token, destination, "", Some(new)).map(done))
        }
        10 | 11 => {
            let (is_put, own) = (s.chance(60), old.map_or("", |old| text(&old["DestinationName"])));
            let destination = PEERS.into_iter().find(|name| *name == own).unwrap_or(destination);
            (body["DestinationName"], new["LegacyID"]) = (destination.into(), id.into());
            let replace =
                |old: Value| entries.replace(token, destination, text(&old["SourceName"]), is_put.then_some(new));
            let outcome = visible(old).and_then(replace).map(done);
            if is_put {
                (format!("PUT {ALL}/{id}"), body, outcome)
            } else {
                (format!("DELETE {ALL}/{id}"), none, outcome)
            }
        }
        12 => (format!("GET {ALL}/{id}"), none, visible(old).map(ok)),
        13 => (format!("GET {ALL}"), none, Ok(ok(Value::from_iter(all.iter().filter(|own| token.sees(own)).cloned())))),
        14 => {
            let from =
                Vec::from_iter(all.iter().filter(|own| [source, "*"].contains(&text(&own["SourceName"]))).cloned());
            let (by, found) =
                if s.chance(50) { ("source", from) } else { ("destination", entries.intentions_to(source)) };
            let outcome = token.demand(INTENTIONS, source, READ).map(|()| ok(json!({source: found})));
            (format!("GET {ALL}/match?by={by}&name={source}"), none, outcome)
        }
        _ => {
            let mut found = entries.intentions_to(destination);
            found.retain(|own| [source, "*"].contains(&text(&own["SourceName"])));
            let best = found.iter().min_by_key(|own| (rank(own), own["Action"] == "allow"));
            let is_allowed = best.map_or(s.setup.management.is_none(), |own| own["Action"] == "allow");
            let outcome = token.demand("service", destination, READ).map(|()| ok(json!({"Allowed": is_allowed})));
            (format!("GET {ALL}/check{pair}"), none, outcome)
        }
    }
}

pub async fn run(s: &mut Serial) -> Checked {
    for other in list(&s.call("GET /v1/config/service-intentions", Value::Null).await?) {
        s.call(&format!("DELETE /v1/config/{INTENTIONS}/{}", text(&other["Name"])), Value::Null).await?;
    }
    let secret = s.setup.management.clone().unwrap_or_default();
    let (mut entries, manager) =
        (Entries::default(), Token { secret, rules: vec![("", WRITE, Some(WRITE))], mesh: WRITE });
    for _ in 0..20 {
        let limited = if s.setup.management.is_some() { Token::draw(s).await? } else { manager.clone() };
        for _ in 0..30 {
            let token = if s.chance(60) { &limited } else { &manager };
            let (line, body, outcome) = step(s, &mut entries, token);
            let request = Request { token: token.secret.clone(), ..s.request(&line, body) };
            let response = s.evaluate(&request, &outcome.unwrap_or_else(|refusal| refusal)).await?;
            let sources = entries.0.values_mut().filter_map(|entry| entry.get_mut("Sources")?.as_array_mut()).flatten();
            sources
                .filter(|source| source["LegacyID"] == "")
                .for_each(|source| source["LegacyID"] = response["ID"].clone());
        }
    }
    Ok(())
}
