//! The largest requests of every route and every call come from 50 clients at once. A server with 1 GiB and 8 workers
//! lives, and serves a client that behaves.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Barrier;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::Duration;

use quorate_agent::limits::MAX_BODY;
use quorate_node::http::routes;
use quorate_node::http::routes::RequestBodyKind;
use quorate_state::limits::MAX_ETCD_REQUEST;
use serde_json::json;

use crate::support::grpc::{Grpc, field};
use crate::support::{Agent, free_port, program, request, wait_until};

const CLIENTS: usize = 50;

/// The calls of etcd's API, with their paths at the gateway.
const CALLS: [(&str, &str); 25] = [
    ("KV/Range", "kv/range"),
    ("KV/Put", "kv/put"),
    ("KV/Txn", "kv/txn"),
    ("KV/DeleteRange", "kv/deleterange"),
    ("KV/Compact", "kv/compaction"),
    ("Watch/Watch", "watch"),
    ("Lease/LeaseGrant", "lease/grant"),
    ("Lease/LeaseRevoke", "lease/revoke"),
    ("Lease/LeaseKeepAlive", "lease/keepalive"),
    ("Lease/LeaseTimeToLive", "lease/timetolive"),
    ("Lease/LeaseLeases", "lease/leases"),
    ("Cluster/MemberList", "cluster/member/list"),
    ("Maintenance/Status", "maintenance/status"),
    ("Maintenance/Alarm", "maintenance/alarm"),
    ("Maintenance/Defragment", "maintenance/defragment"),
    ("Maintenance/Hash", "maintenance/hash"),
    ("Maintenance/HashKV", "maintenance/hashkv"),
    ("Maintenance/Snapshot", "maintenance/snapshot"),
    ("Auth/Authenticate", "auth/authenticate"),
    ("/v3lockpb.Lock/Lock", "lock/lock"),
    ("/v3lockpb.Lock/Unlock", "lock/unlock"),
    ("/v3electionpb.Election/Campaign", "election/campaign"),
    ("/v3electionpb.Election/Proclaim", "election/proclaim"),
    ("/v3electionpb.Election/Leader", "election/leader"),
    ("/v3electionpb.Election/Resign", "election/resign"),
];

/// A list of at most `count` elements between two texts, with spaces up to `size`.
fn list((before, after): (&str, &str), element: &str, count: usize, size: usize) -> Vec<u8> {
    let count = count.min((size - 100) / (element.len() + 1));
    let mut body = format!("{before}[{}]{after}", vec![element; count].join(",")).into_bytes();
    body.resize(size, b' ');
    body
}

/// As many empty objects as fit, and as many objects and values as are decoded.
fn worst_json(around: (&str, &str), size: usize) -> Vec<Vec<u8>> {
    [("{}", usize::MAX), ("{}", 21_000), ("0", 190_000)].map(|(one, count)| list(around, one, count, size)).into()
}

struct Server {
    agent: Agent,
    etcd: SocketAddr,
}

impl Server {
    /// Lets all clients do the same at the same moment, without a token and then with one.
    fn flood(&self, what: &str, send: impl Fn(&str) + Sync) {
        for token in ["", "root"] {
            let ready = Barrier::new(CLIENTS);
            thread::scope(|scope| {
                for _ in 0..CLIENTS {
                    scope.spawn(|| {
                        ready.wait();
                        send(token);
                    });
                }
            });
        }
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.agent.pid())).unwrap();
        let lines = status.lines().filter(|line| line.starts_with("VmHWM") || line.starts_with("VmData"));
        let memory = Vec::from_iter(lines.flat_map(str::split_whitespace)).join(" ");
        assert!(!memory.is_empty(), "{what} has ended the server: {}", self.agent.log());
        println!("{what}: {memory}");
    }

    fn flood_http(&self, to: SocketAddr, method: &str, path: &str, body: &[u8]) {
        self.flood(&format!("{method} {path:.50}"), |token| {
            let bearer = format!("Bearer {token}");
            let headers = [("Authorization", &*bearer)];
            request(to, method, path, &headers[..usize::from(!token.is_empty())], body).unwrap();
        });
    }

    fn flood_grpc(&self, name: &str, message: &[u8]) {
        self.flood(name, |token| drop(Grpc::open(self.etcd, token).call(name, message)));
    }

    fn flood_routes(&self) {
        for route in routes::all() {
            let path = route.path.split('/').map(|part| if part.starts_with('{') { "x" } else { part });
            let (path, method) = (Vec::from_iter(path).join("/"), route.method.as_str());
            let bodies = match route.body {
                // A backup is read in pieces, by one client at a time.
                _ if path == "/v1/snapshot" => continue,
                RequestBodyKind::Nothing if method != "GET" || ["/v1/watch", "/v1/agent/monitor"].contains(&&*path) => {
                    continue;
                }
                RequestBodyKind::Nothing => {
                    let query = format!("{}&", "x".repeat(120)).repeat(250);
                    self.flood_http(self.agent.http, method, &format!("{path}?{query}"), b"");
                    continue;
                }
                RequestBodyKind::Bytes(_) => vec![vec![7; MAX_BODY]],
                RequestBodyKind::Json(_) if path == "/v1/txn" => worst_json(("", ""), MAX_BODY),
                RequestBodyKind::Json(_) if path == "/v1/etcd/import" => worst_json((r#"{"Keys":"#, "}"), 3 << 20),
                RequestBodyKind::Json(_) if path == "/v1/zookeeper/import" => {
                    worst_json((r#"{"Nodes":"#, "}"), 4 << 20)
                }
                RequestBodyKind::Json(_) if path == "/v1/acl/policy" => {
                    let rules = String::from_iter((0..15_000).map(|n| format!("key \"{n}\"{{policy=\"read\"}}\n")));
                    vec![json!({"Name": "large", "Rules": rules}).to_string().into_bytes()]
                }
                RequestBodyKind::Json(_) => worst_json((r#"{"Checks":"#, "}"), MAX_BODY),
            };
            bodies.iter().for_each(|body| self.flood_http(self.agent.http, method, &path, body));
        }
    }

    fn flood_calls(&self) {
        let large = vec![b'x'; MAX_ETCD_REQUEST - 100];
        self.flood_grpc("KV/Put", &[field(1, b"large"), field(2, &large), vec![32, 1]].concat());
        self.flood_grpc("KV/Txn", &field(1, b"").repeat(large.len() / 2));
        self.flood_grpc("Watch/Watch", &field(1, &field(5, &large)));

        let mut client = Grpc::open(self.etcd, "root");
        for batch in 0..80 {
            let put = |n| field(2, &field(2, &field(1, format!("k{batch}/{n}").as_bytes())));
            Grpc::open(self.etcd, "root").call("KV/Txn", &Vec::from_iter((0..125).flat_map(put))).unwrap();
        }
        let all = field(2, &field(1, &[field(1, b"k"), field(2, b"l")].concat()));
        assert!(client.call("KV/Txn", &all).is_some());
        let nested = field(2, &field(4, &all.repeat(60))).repeat(60);
        self.flood_grpc("KV/Txn", &nested);
        self.flood_grpc("KV/Txn", &[field(2, &field(2, &field(1, b"w"))), nested].concat());
        // These are small enough to be served.
        self.flood_grpc("KV/Txn", &all.repeat(40));
        self.flood_grpc("KV/Txn", &field(2, &field(1, &field(1, b"large"))).repeat(20));

        // The first message of a stream that is malformed ends it.
        let bodies = worst_json((r#"{"create_request":1,"ID":[],"compare":"#, "}"), 3 << 20);
        for (name, path) in CALLS {
            // A stream of watches ignores an unknown field, and responds to a request for progress.
            let progress = if name == "Watch/Watch" { field(3, b"") } else { Vec::new() };
            self.flood_grpc(name, &[progress, field(15, &large)].concat());
            // All calls parse a document alike before they look at it.
            for body in if name == "KV/Txn" { &bodies[..] } else { &bodies[1..2] } {
                self.flood_http(self.etcd, "POST", &format!("/v3/{path}"), body);
            }
        }
    }

    /// Writes, reads and renews over both protocols until it is told to stop.
    fn behave(&self, token: &str, is_over: &AtomicBool) -> usize {
        let send = |to, method, path: &str, body: &[u8]| {
            let response = request(to, method, path, &[("Authorization", &format!("Bearer {token}"))], body).unwrap();
            assert_eq!(response.status, 200, "{path}: {}", response.text());
            response
        };
        let (http, mut rounds) = (self.agent.http, 0);
        let session = send(http, "PUT", "/v1/session/create", br#"{"TTL": "60s"}"#).json()["ID"].take();
        send(self.etcd, "POST", "/v3/lease/grant", br#"{"TTL": 60, "ID": 7}"#);
        while !is_over.load(Relaxed) {
            send(http, "PUT", "/v1/kv/good", &[7; 20_000]);
            send(http, "GET", "/v1/kv/good?index=1", b"");
            send(http, "PUT", &format!("/v1/session/renew/{}", session.as_str().unwrap()), b"");
            assert_eq!(send(self.etcd, "POST", "/v3/lease/keepalive", br#"{"ID": 7}"#).json()["result"]["TTL"], "60");
            Grpc::open(self.etcd, token).call("KV/Put", &[field(1, b"good"), field(2, &[7; 20_000])].concat()).unwrap();
            rounds += 1;
            thread::sleep(Duration::from_millis(200));
        }
        rounds
    }
}

#[test]
fn the_largest_requests_of_every_route_fit_into_one_gib() {
    survives(Server::flood_routes);
}

#[test]
fn the_largest_calls_of_etcd_fit_into_one_gib() {
    survives(Server::flood_calls);
}

fn survives(flood: fn(&Server)) {
    let (dir, etcd) = (tempfile::tempdir().unwrap(), free_port());
    let settings = format!("-hcl=ports {{ etcd = {etcd} serf_wan = -1 }} performance {{ worker_threads = 8 }}");
    let acl = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" } }"#;
    let flags = ["-server", "-bootstrap", "-bind=127.0.0.1", "-data-dir", dir.path().to_str().unwrap(), &settings, acl];
    let mut capped = Command::new("prlimit");
    capped.arg(format!("--data={}", 1 << 30)).arg(program());
    let server = Server { agent: Agent::spawn_by(capped, &flags), etcd: ([127, 0, 0, 1], etcd).into() };
    server.agent.wait_for_leader();
    let own = json!({"SecretID": "6ba7b810-9dad-11d1-80b4-00c04fd430c8", "Policies": [{"Name": "global-management"}]});
    let manage = |method, path, body: String| {
        request(server.agent.http, method, path, &[("X-Consul-Token", "root")], body.as_bytes()).unwrap()
    };
    wait_until("a token", || manage("PUT", "/v1/acl/token", own.to_string()).status == 200);
    wait_until("the node", || manage("GET", "/v1/health/state/passing", String::new()).json() != json!([]));

    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let behaving = scope.spawn(|| server.behave(own["SecretID"].as_str().unwrap(), &is_over));
        let flooded = scope.spawn(|| flood(&server)).join();
        is_over.store(true, Relaxed);
        assert!(flooded.is_ok(), "{}", server.agent.log());
        println!("{} rounds of the client that behaves", behaving.join().unwrap());
    });
}
