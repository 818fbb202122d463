//! The service mesh: real proxies at a client agent whose server denies by default.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Agent, Cluster, Process, free_port, program, retry, stderr, wait_until};

struct Mesh {
    proxies: Vec<Process>,
    host: Agent,
    cluster: Cluster,
}

impl Mesh {
    fn start() -> Mesh {
        let acl = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" agent = "root" } }"#;
        let cluster = Cluster::dev(&[acl]);
        Mesh { proxies: Vec::new(), host: cluster.host("host", &[]), cluster }
    }

    fn run(&self, command: &str, rest: &[&str]) {
        let output =
            self.host.run(&Vec::from_iter(command.split(' ').chain(["-token=root"]).chain(rest.iter().copied())));
        assert!(output.status.success(), "{command}: {}", stderr(&output));
    }

    /// A token with the identity of a service.
    fn token(&self, service: &str) -> Value {
        self.host
            .put("/v1/acl/token?token=root", json!({"ServiceIdentities": [{"ServiceName": service}]}).to_string())
            .json()
    }

    /// Registers a service with its sidecar, and starts that. Returns its token.
    fn sidecar(&mut self, name: &str, port: u16, upstreams: Value) -> Value {
        let (token, check) = (self.token(name), json!({"TTL": "1h", "Status": "passing"}));
        let sidecar = json!({"Port": free_port(), "Check": check, "Proxy": {"Upstreams": upstreams, "Config": {"bind_address": "127.0.0.1"}}});
        let (secret, body) = (
            token["SecretID"].as_str().unwrap(),
            json!({"Name": name, "Port": port, "Connect": {"SidecarService": sidecar}}),
        );
        assert_eq!(self.host.put(&format!("/v1/agent/service/register?token={secret}"), body.to_string()).status, 200);
        let mut proxy = Command::new(program());
        proxy
            .args(["connect", "proxy", "-sidecar-for", name, "-token", secret])
            .arg(format!("-http-addr={}", self.host.http));
        self.proxies.push(Process::spawn(proxy.stdout(Stdio::null())));
        token
    }

    fn leaf(&self, token: &str) -> (u16, Value) {
        let response = self.host.get(&format!("/v1/agent/connect/ca/leaf/web?token={token}"));
        (response.status, serde_json::from_slice(&response.body).unwrap_or_default())
    }
}

fn echo_server() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || std::io::copy(&mut &stream, &mut &stream));
        }
    });
    port
}

/// A connection on which a byte has come back.
fn connect(port: u16) -> Option<TcpStream> {
    let stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    echoes(&stream).then_some(stream)
}

fn echoes(mut stream: &TcpStream) -> bool {
    stream.write_all(b"x").is_ok() && stream.read_exact(&mut [0]).is_ok()
}

#[test]
fn a_connection_lasts_while_an_intention_allows_it_and_outlives_roots_and_servers() {
    let (mut mesh, local) = (Mesh::start(), free_port());
    let db = mesh.sidecar("db", echo_server(), json!([]));
    mesh.sidecar("web", 1, json!([{"DestinationName": "db", "LocalBindPort": local}]));
    mesh.run("intention create", &["web", "db"]);
    wait_until("a connection", || connect(local).is_some());

    // The end of one direction is passed on, and the other one still delivers.
    let (stream, mut all) = (connect(local).unwrap(), Vec::new());
    std::thread::scope(|scope| {
        scope.spawn(|| (&stream).write_all(&vec![7; 1 << 20]).and_then(|()| stream.shutdown(Shutdown::Write)).unwrap());
        (&stream).read_to_end(&mut all).unwrap();
    });
    assert_eq!(all, vec![7; 1 << 20]);

    let (open, before) = (connect(local).unwrap(), mesh.leaf("root").1);
    mesh.run("connect ca rotate", &[]);
    wait_until("a new certificate", || {
        assert!(connect(local).is_some(), "no connection fails during a rotation");
        mesh.leaf("root").1["CertPEM"] != before["CertPEM"]
    });
    assert!(echoes(&open));
    mesh.run("connect ca rotate", &["-revoke"]);
    wait_until("the end of a connection with the revoked root", || !echoes(&open));
    wait_until("certificates of the only root", || connect(local).is_some());

    let open = retry("a connection", || connect(local).ok_or_else(String::new));
    mesh.run("intention delete", &["web", "db"]);
    wait_until("the end of the open connection", || !echoes(&open));
    assert!(connect(local).is_none(), "the default denies");
    mesh.run("intention create", &["*", "db"]);
    wait_until("a connection", || connect(local).is_some());

    let open = connect(local).unwrap();
    let path = format!("/v1/acl/token/{}?token=root", db["AccessorID"].as_str().unwrap());
    assert_eq!(mesh.cluster[0].request("DELETE", &path, b"").status, 200);
    wait_until("a proxy without a token denies", || !echoes(&open));
    assert_eq!(
        mesh.cluster[0]
            .put(
                "/v1/acl/token?token=root",
                json!({"SecretID": db["SecretID"], "ServiceIdentities": db["ServiceIdentities"]}).to_string()
            )
            .status,
        200
    );
    wait_until("a connection", || connect(local).is_some());
    mesh.cluster.kill(0);
    assert!(connect(local).is_some(), "proxies go on without servers");
}

#[test]
fn an_early_answer_arrives_and_a_reset_stays_a_reset() {
    let (mut mesh, local, listener) = (Mesh::start(), free_port(), TcpListener::bind("127.0.0.1:0").unwrap());
    mesh.sidecar("db", listener.local_addr().unwrap().port(), json!([]));
    mesh.sidecar("web", 1, json!([{"DestinationName": "db", "LocalBindPort": local}]));
    mesh.run("intention create", &["web", "db"]);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            // Closing with unread bytes is a reset, so only `x` gets a clean end.
            let mut first = [0];
            if stream.peek(&mut first).is_ok() && first == *b"x" {
                stream.read_exact(&mut first).unwrap();
            }
            let _ = stream.write_all(b"answer");
        }
    });
    wait_until("a connection", || connect(local).is_some());
    let ask = |request: &[u8]| {
        let (stream, mut response) = (TcpStream::connect(("127.0.0.1", local)).unwrap(), Vec::new());
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| (&stream).write_all(request));
            let end = (&stream).read_to_end(&mut response).map(drop).map_err(|error| error.kind());
            (String::from_utf8(response).unwrap(), end)
        })
    };
    assert_eq!(ask(b"x"), ("answer".into(), Ok(())));
    assert_eq!(ask(b"y"), ("answer".into(), Err(ErrorKind::ConnectionReset)));
    let upload = vec![0; 32 << 20];
    for _ in 0..30 {
        assert_eq!(ask(&upload).0, "answer");
    }
}

#[test]
fn limits_of_both_services_count_the_open_connections() {
    let (mut mesh, local) = (Mesh::start(), free_port());
    mesh.sidecar("db", echo_server(), json!([]));
    mesh.sidecar("web", 1, json!([{"DestinationName": "db", "LocalBindPort": local}]));
    mesh.run("intention create", &["web", "db"]);
    wait_until("a connection", || connect(local).is_some());
    let outbound =
        |max: u8| json!({"Name": "web", "UpstreamConfig": {"Defaults": {"Limits": {"MaxConnections": max}}}});
    let inbound = |max: u8| json!({"Name": "db", "MaxInboundConnections": max});
    let set = |mut entry: Value| {
        entry["Kind"] = "service-defaults".into();
        assert_eq!(mesh.host.put("/v1/config?token=root", entry.to_string()).status, 200);
    };
    let mut open = Vec::new();
    for (limited, unlimited) in [(inbound(2), inbound(0)), (outbound(2), outbound(0))] {
        wait_until("three connections", || {
            open.extend(connect(local));
            open.len() == 3
        });
        set(limited);
        wait_until("the limit", || (0..5).all(|_| connect(local).is_none()));
        assert!(open.iter().all(echoes), "open connections go on");
        open.truncate(1);
        wait_until("a second connection", || {
            open.extend(connect(local));
            open.len() == 2
        });
        assert!(connect(local).is_none());
        set(unlimited);
    }
}

#[test]
fn a_connection_that_does_not_reach_the_service_is_reset() {
    let (mut mesh, local, nowhere) = (Mesh::start(), free_port(), free_port());
    mesh.sidecar("db", echo_server(), json!([]));
    let upstream = |name, port| json!({"DestinationName": name, "LocalBindPort": port});
    mesh.sidecar("web", 1, json!([upstream("none", nowhere), upstream("db", local)]));
    mesh.run("intention create", &["web", "db"]);
    wait_until("a connection", || connect(local).is_some());
    mesh.run("intention delete", &["web", "db"]);
    wait_until("the denial", || connect(local).is_none());
    for port in [local, nowhere] {
        for _ in 0..10 {
            // A write could take the error, which is reported only once.
            let end = TcpStream::connect(("127.0.0.1", port)).and_then(|mut stream| stream.read(&mut [0]));
            assert_eq!(end.map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
        }
    }
}

#[test]
fn upstreams_go_on_through_new_settings_and_without_servers_or_agent() {
    let (mut mesh, [by_name, by_query, added]) = (Mesh::start(), [(); 3].map(|()| free_port()));
    mesh.sidecar("db", echo_server(), json!([]));
    let query = json!({"Name": "any-db", "Service": {"Service": "db"}});
    assert_eq!(mesh.host.request("POST", "/v1/query?token=root", query.to_string().as_bytes()).status, 200);
    let mut upstreams = vec![
        json!({"DestinationName": "db", "LocalBindPort": by_name}),
        json!({"DestinationName": "any-db", "DestinationType": "prepared_query", "LocalBindPort": by_query}),
    ];
    let web = mesh.sidecar("web", 1, upstreams.clone().into());
    mesh.run("intention create", &["web", "db"]);
    wait_until("connections", || connect(by_name).is_some() && connect(by_query).is_some());

    mesh.cluster.kill(0);
    upstreams[0]["Config"] = json!({"limits": {"max_connections": 1000}, "connect_timeout_ms": null});
    upstreams.push(json!({"DestinationName": "db", "LocalBindPort": added}));
    let sidecar = json!({"Port": free_port(), "Proxy": {"Upstreams": upstreams}});
    let body = json!({"Name": "web", "Port": 1, "Connect": {"SidecarService": sidecar}});
    let path = format!("/v1/agent/service/register?token={}", web["SecretID"].as_str().unwrap());
    assert_eq!(mesh.host.put(&path, body.to_string()).status, 200);
    wait_until("the new settings", || {
        assert!(connect(by_name).is_some(), "the port stays open, and its instances stay known");
        connect(added).is_some()
    });
    mesh.host.kill();
    assert!(connect(by_name).is_some() && connect(by_query).is_some());
}

#[test]
fn a_proxy_without_an_address_listens_on_all_and_stays_registered() {
    let (mut mesh, port) = (Mesh::start(), free_port());
    let mut proxy = Command::new(program());
    proxy.args(["connect", "proxy", "-service=db", "-service-addr=:1", "-register", "-token=root"]);
    proxy.args([format!("-listen=:{port}"), format!("-http-addr={}", mesh.host.http)]);
    mesh.proxies.push(Process::spawn(proxy.stdout(Stdio::null())));
    let is_registered = || mesh.host.get("/v1/agent/service/db-proxy?token=root").status == 200;
    wait_until("the registration", is_registered);
    assert!(TcpStream::connect(("127.0.0.1", port)).is_ok());
    if cfg!(target_os = "linux") && TcpListener::bind("[::1]:0").is_ok() {
        assert!(TcpStream::connect(("::1", port)).is_ok());
    }
    assert_eq!(mesh.host.put("/v1/agent/service/deregister/db-proxy?token=root", "").status, 200);
    wait_until("a new registration", is_registered);
}

#[test]
fn every_request_for_a_certificate_needs_the_right_and_its_key_stays_on_the_agent() {
    let mesh = Mesh::start();
    let secret = |service| mesh.token(service)["SecretID"].as_str().unwrap().to_owned();
    let (status, leaf) = mesh.leaf(&secret("web"));
    assert_eq!((status, &mesh.leaf("root").1), (200, &leaf));
    assert_eq!(["", "unknown", &secret("db")].map(|token| mesh.leaf(token).0), [403; 3]);
    let stolen = mesh.token("web");
    let leaf_for = || mesh.leaf(stolen["SecretID"].as_str().unwrap()).0;
    assert_eq!(leaf_for(), 200);
    mesh.run("acl token delete", &["-id", stolen["AccessorID"].as_str().unwrap()]);
    assert_eq!(leaf_for(), 403, "the agent does not rely on the rights that it has cached");
    let sign = |token: &str| {
        let body = json!({"Service": "web", "PublicKey": "AAAA"}).to_string();
        mesh.cluster[0].request("POST", &format!("/v1/connect/ca/sign?token={token}"), body.as_bytes()).status
    };
    assert_eq!([sign(&secret("db")), sign("root")], [403, 400]);
    assert_eq!(mesh.host.get("/v1/agent/connect/ca/leaf/web%2Fx?token=root").status, 400);

    let backup = mesh.cluster[0].get("/v1/snapshot?token=root").body;
    let mut content = Vec::new();
    flate2::read::GzDecoder::new(&backup[..]).read_to_end(&mut content).unwrap();
    let has = |text: &str| content.windows(text.len()).any(|part| part == text.as_bytes());
    assert!(has("BEGIN PRIVATE KEY") && !has(leaf["PrivateKeyPEM"].as_str().unwrap().lines().nth(1).unwrap()));
}
