//! Outsiders: a client calls every route that reads, with parameters from the product's own table of routes. So a new
//! route is called under faults without a change here, and must not panic or log a bug.
//!
//! With access control, it mostly has no rights. Then no answer may show a fact of `answers`, and no write may succeed (A1).

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::http::parameters::{Kind, Parameter};
use quorate::http::routes::{self, Route};
use serde_json::{Value, json};

use super::answers::{MARKER, NAME, plain};
use super::http::Reply;
use super::{About, Client, Workload};
use crate::rng::Rng;

/// Streams never end, so this is short.
const PATIENCE: Duration = Duration::from_millis(1_500);
/// The secret of the token without rights.
const ANONYMOUS: &str = "anonymous";
/// These show the real machine, which differs from run to run.
const REAL: [&str; 3] = ["/v1/agent/host", "/v1/agent/metrics", "/v1/agent/monitor"];

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct Outsiders {
    clients: u32,
    answers: AtomicU64,
}

#[async_trait]
impl Workload for Outsiders {
    fn draw(seed: u64) -> Self {
        Outsiders { clients: Rng::named(seed, "outsiders").chance(600).into(), ..Outsiders::default() }
    }

    fn about(&self) -> About {
        let what = "call every route with random parameters, and see and change nothing without rights";
        About { name: "outsiders", letter: "x", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which calls every route with random parameters".into()
    }

    async fn play(&self, mut client: Client) {
        let reads: Vec<&Route> =
            routes::all().filter(|route| route.method == Method::GET && !REAL.contains(&route.path)).collect();
        let writes = writes();
        while client.goes_on() {
            client.turn();
            let outside = client.shared.setup.access && client.rng.chance(700);
            client.http.token = if outside { ANONYMOUS.into() } else { String::new() };
            let (method, path, body) = match outside && client.rng.chance(300) {
                true => client.rng.pick(&writes).clone(),
                false => (Method::GET, target(client.rng.pick::<&Route>(&reads), &mut client.rng), Value::Null),
            };
            // For the mesh, a client agent asks its own cache.
            if path.contains("cached") || path.starts_with("/v1/agent/connect/") {
                client.shared.asks_cache(&client.machine.name, client.http.server(), &format!("{path} {outside}"));
            }
            let body = if body.is_null() { String::new() } else { body.to_string() };
            if let Reply::Answer { status, body, .. } = client.send(method.clone(), &path, body, PATIENCE).await {
                self.answers.fetch_add(1, Ordering::Relaxed);
                let text = plain(&body);
                if outside && (text.contains(MARKER) || (method != Method::GET && status == 200)) {
                    client
                        .shared
                        .contradict("A1", format!("{method} {path} without rights is answered {status} {text}"));
                }
            }
            client.pause(20, 200).await;
        }
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("answers of random routes", self.answers.load(Ordering::Relaxed))]
    }
}

/// A path of the route with some of its parameters.
fn target(route: &Route, rng: &mut Rng) -> String {
    let mut path = match route.path.split_once('{').and_then(|(before, rest)| Some((before, rest.split_once('}')?))) {
        None => route.path.to_owned(),
        Some((before, (name, after))) => {
            let value = match name.trim_start_matches('*') {
                "key" => *rng.pick(&["answers/key", "answers/", "lock/0"]),
                "state" => "any",
                "node" => *rng.pick(&[NAME, "n1"]),
                "id" | "accessor" => {
                    *rng.pick(&["00000000-0000-0000-0000-000000000001", "00000000-0000-0000-0000-000000000002"])
                }
                _ => *rng.pick(&[NAME, "consul"]),
            };
            format!("{before}{value}{after}")
        }
    };
    path.push('?');
    for Parameter { name, kind, .. } in route.parameters.iter().copied().flatten() {
        let value = match (*name, kind) {
            _ if !rng.chance(150) => continue,
            ("filter", _) => *rng.pick(&["Node==answers", "Name!=x", "Service.Port!=1"]),
            ("near", _) => *rng.pick(&["_agent", "n1"]),
            ("separator" | "seperator", _) => "/",
            // Without it, a query would wait for minutes.
            ("index", _) => "2&wait=100ms",
            (_, Kind::Flag) => "",
            (_, Kind::Number) => "2",
            (_, Kind::Duration) => "100ms",
            (_, Kind::Text | Kind::Texts) => NAME,
        };
        path += &format!("{name}={value}&");
    }
    path
}

/// Writes that need a right.
fn writes() -> Vec<(Method, String, Value)> {
    let node =
        |part: &str, value: Value| json!({"Node": NAME, "Address": "10.9.8.5", "SkipNodeUpdate": true, part: value});
    let kv = |verb: &str| json!([{"KV": {"Verb": verb, "Key": "answers/key", "Index": 1}}]);
    let (service, check) = (json!({"ID": NAME, "Service": NAME}), json!({"Node": NAME, "CheckID": NAME, "Name": NAME}));
    let puts = [
        ("/v1/kv/answers/key?flags=1", Value::Null),
        ("/v1/catalog/register", json!({"Node": NAME, "Address": "10.0.0.99"})),
        ("/v1/catalog/register", node("Service", service.clone())),
        ("/v1/catalog/register", node("Check", check.clone())),
        ("/v1/catalog/deregister", json!({"Node": NAME})),
        ("/v1/catalog/deregister", json!({"Node": NAME, "ServiceID": NAME})),
        ("/v1/catalog/deregister", json!({"Node": NAME, "CheckID": NAME})),
        ("/v1/txn", kv("set")),
        ("/v1/txn", kv("delete-tree")),
        ("/v1/txn", kv("check-index")),
        ("/v1/txn", json!([{"Node": {"Verb": "delete", "Node": {"Node": NAME}}}])),
        ("/v1/txn", json!([{"Service": {"Verb": "set", "Node": NAME, "Service": service}}])),
        ("/v1/txn", json!([{"Service": {"Verb": "delete", "Node": NAME, "Service": service}}])),
        ("/v1/txn", json!([{"Check": {"Verb": "set", "Check": check}}])),
        ("/v1/txn", json!([{"Check": {"Verb": "delete", "Check": check}}])),
        ("/v1/session/create", json!({"Node": NAME, "Checks": []})),
        ("/v1/acl/token", json!({})),
        ("/v1/acl/bootstrap", Value::Null),
        ("/v1/operator/autopilot/configuration", json!({"MinQuorum": 1})),
        ("/v1/operator/cluster", json!({"EnforceAgentTokens": false})),
        ("/v1/snapshot", json!({})),
    ];
    let others = [
        (Method::DELETE, "/v1/kv/answers/?recurse", Value::Null),
        (Method::POST, "/v1/query", json!({"Name": "outsider", "Service": {"Service": NAME}})),
        (Method::POST, "/v1/operator/raft/transfer-leader", Value::Null),
    ];
    let all = puts.into_iter().map(|(path, body)| (Method::PUT, path, body)).chain(others);
    all.map(|(method, path, body)| (method, path.to_owned(), body)).collect()
}
