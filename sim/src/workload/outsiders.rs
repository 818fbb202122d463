//! Outsiders: a client calls every route that reads, with parameters from the product's own table of routes. So a new
//! route is called under faults without a change here, and must not panic or log a bug.
//!
//! With access control, it mostly has no permissions. Then no response may show a row of the generated requests, also
//! by a route that the model does not know, and no write of an operator may succeed (A1).

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::http::parameters::{ParameterType, QueryParameterSpec};
use quorate::http::routes::{self, HttpRoute};

use super::http::Reply;
use super::{Workload, WorkloadClient, WorkloadInfo};
use crate::rng::Rng;

/// Streams never end, so this is short.
const TIMEOUT: Duration = Duration::from_millis(1_500);
/// The secret of the token without permissions.
const ANONYMOUS: &str = "anonymous";
/// All names of the generated requests begin with it.
const MARKER: &str = "gen-";
/// One of their services.
const NAME: &str = "gen-web";
/// These show the real machine, which differs from run to run.
const REAL: [&str; 3] = ["/v1/agent/host", "/v1/agent/metrics", "/v1/agent/monitor"];
/// Writes that need a permission, and that are not generated.
static WRITES: [(Method, &str, &str); 4] = [
    (Method::PUT, "/v1/operator/autopilot/configuration", r#"{"MinQuorum": 1}"#),
    (Method::PUT, "/v1/operator/cluster", r#"{"EnforceAgentTokens": false}"#),
    (Method::PUT, "/v1/snapshot", "{}"),
    (Method::POST, "/v1/operator/raft/transfer-leader", ""),
];

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct OutsidersWorkload {
    clients: u32,
    responses: AtomicU64,
}

#[async_trait]
impl Workload for OutsidersWorkload {
    fn draw(seed: u64) -> Self {
        OutsidersWorkload { clients: Rng::named(seed, "outsiders").chance(600).into(), ..OutsidersWorkload::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "call every route with random parameters, and see and change nothing without rights";
        WorkloadInfo { name: "outsiders", letter: "x", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which calls every route with random parameters".into()
    }

    async fn play(&self, mut client: WorkloadClient) {
        let reads: Vec<&HttpRoute> =
            routes::all().filter(|route| route.method == Method::GET && !REAL.contains(&route.path)).collect();
        while client.goes_on() {
            client.switch_server();
            let outside = client.shared.setup.access && client.rng.chance(700);
            client.http.token = if outside { ANONYMOUS.into() } else { String::new() };
            let (method, path, body) = match client.rng.pick(&WRITES) {
                (method, path, body) if outside && client.rng.chance(100) => (method.clone(), (*path).into(), *body),
                _ => (Method::GET, target(client.rng.pick::<&HttpRoute>(&reads), &mut client.rng), ""),
            };
            // For the mesh, a client agent asks its own cache.
            if path.contains("cached") || path.starts_with("/v1/agent/connect/") {
                client.shared.reads_cache(&client.machine.name, client.http.server(), &format!("{path} {outside}"));
            }
            if let Reply::Response { status, body, .. } = client.send(method.clone(), &path, body, TIMEOUT).await {
                self.responses.fetch_add(1, Ordering::Relaxed);
                let text = String::from_utf8_lossy(&body);
                // A response may repeat the names of its request.
                let shows_row = text.split('"').any(|word| word.starts_with(MARKER) && !path.contains(word));
                if outside && status == 200 && (shows_row || method != Method::GET) {
                    client
                        .shared
                        .contradict("A1", format!("{method} {path} without rights is answered {status} {text}"));
                }
            }
            client.pause(20, 200).await;
        }
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("answers of random routes", self.responses.load(Ordering::Relaxed))]
    }
}

/// A path of the route with some of its parameters.
fn target(route: &HttpRoute, rng: &mut Rng) -> String {
    let mut path = match route.path.split_once('{').and_then(|(before, rest)| Some((before, rest.split_once('}')?))) {
        None => route.path.to_owned(),
        Some((before, (name, after))) => {
            let value = match name.trim_start_matches('*') {
                "key" => *rng.pick(&["gen-/a", "gen-/", "lock/0"]),
                "state" => "any",
                "node" => *rng.pick(&["gen-a", "n1"]),
                "id" | "accessor" => {
                    *rng.pick(&["00000000-0000-0000-0000-000000000001", "00000000-0000-0000-0000-000000000002"])
                }
                _ => *rng.pick(&[NAME, "consul"]),
            };
            format!("{before}{value}{after}")
        }
    };
    path.push('?');
    for QueryParameterSpec { name, kind, .. } in route.parameters.iter().copied().flatten() {
        let value = match (*name, kind) {
            _ if !rng.chance(150) => continue,
            ("filter", _) => *rng.pick(&["Node!=n1", "Name!=x", "Service.Port!=1"]),
            ("near", _) => *rng.pick(&["_agent", "n1"]),
            ("separator" | "seperator", _) => "/",
            // Without it, a query would wait for minutes.
            ("index", _) => "2&wait=100ms",
            (_, ParameterType::Flag) => "",
            (_, ParameterType::Number) => "2",
            (_, ParameterType::Duration) => "100ms",
            (_, ParameterType::Text | ParameterType::Texts) => NAME,
        };
        path += &format!("{name}={value}&");
    }
    path
}
