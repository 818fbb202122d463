//! The streams and the ports of the discovery service. `tests/run xds` has the real clients.

mod client;

use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use prost::Message;
use quorate_node::xds::messages::{Address, ClusterLoadAssignment, DiscoveryResponse, LbEndpoint};
use quorate_node::xds::resources::ResourceType::{Cluster as Clusters, Endpoints, Listener};
use serde_json::{Value, json};

use self::client::AdsClient;
use super::etcd::ACL;
use crate::support::grpc::framed;
use crate::support::{Agent, Client, Cluster, free_port, quorate, request, stderr, wait_for, wait_until};

const INVALID_ARGUMENT: u8 = 3;
const NOT_FOUND: u8 = 5;
const PERMISSION_DENIED: u8 = 7;
const RESOURCE_EXHAUSTED: u8 = 8;
const UNIMPLEMENTED: u8 = 12;
const UNAVAILABLE: u8 = 14;
const UNAUTHENTICATED: u8 = 16;
const MOMENT: Duration = Duration::from_millis(500);
const CART: &[&str] = &["cart"];

fn port_flag(port: u16) -> String {
    format!("-hcl=ports {{ grpc = {port} }}")
}

/// An agent, a client with the management token if it has one, and its port for gRPC.
fn start(more: &[&str]) -> (Agent, Client, u16) {
    let port = free_port();
    let agent = Agent::start(&[&["-dev", &port_flag(port)], more].concat());
    let client = agent.client("root");
    wait_until("the first token", || client.send("GET", "/v1/agent/self", "").status == 200);
    (agent, client, port)
}

fn register(client: &Client, port: u16) {
    let service = json!({"ID": format!("cart{port}"), "Service": "cart", "Port": port});
    client.put("/v1/catalog/register", json!({"Node": "shop", "Address": "127.0.0.1", "Service": service}));
}

fn following_cart(port: u16, token: &str) -> AdsClient {
    let mut client = AdsClient::grpc(port, token);
    client.subscribe(Endpoints, CART);
    client
}

#[track_caller]
fn assert_instances(response: &DiscoveryResponse, ports: &[u16]) {
    let [resource] = &response.resources[..] else { panic!("{response:?}") };
    let localities = ClusterLoadAssignment::decode(resource.value.clone()).unwrap().endpoints;
    let expected = ports.iter().map(|port| LbEndpoint::at(Address::tcp("127.0.0.1".to_owned(), *port), None));
    assert_eq!(Vec::from_iter(localities.into_iter().flat_map(|it| it.lb_endpoints)), Vec::from_iter(expected));
}

/// The subjects and the causes of the problems of a kind.
fn problems(client: &Client, kind: &str) -> String {
    let all = client.get("/v1/agent/problems")["Problems"].take();
    all.as_array().into_iter().flatten().filter(|problem| problem["Kind"] == kind).map(Value::to_string).collect()
}

/// Creates or replaces the rules of a policy, and returns its id.
fn set_policy(root: &Client, id: &str, name: &str, rules: &str) -> String {
    let path = format!("/v1/acl/policy/{id}");
    root.put(path.trim_end_matches('/'), json!({"Name": name, "Rules": rules}))["ID"].as_str().unwrap().into()
}

fn token_with(root: &Client, name: &str, rules: &str) -> String {
    root.create_token_with(json!({"Policies": [{"ID": set_policy(root, "", name, rules)}]})).secret
}

#[test]
fn streams_share_one_encoding_of_each_change_and_a_slow_one_gets_the_newest() {
    let (mut agent, api, port) = start(&[]);
    register(&api, 1);
    let mut clients = [(); 3].map(|()| following_cart(port, ""));
    clients.iter_mut().for_each(|client| assert_instances(&client.accept(Endpoints, CART), &[1]));
    let (encodings, feeds) = (api.metric("quorate_xds_encodings_total").unwrap(), api.metric("quorate_xds_feeds"));

    register(&api, 2);
    let [fast, slow, other] = &mut clients;
    let unanswered = slow.next(Endpoints);
    assert_instances(&fast.accept(Endpoints, CART), &[1, 2]);
    assert_instances(&other.next(Endpoints), &[1, 2]);
    assert_eq!(api.metric("quorate_xds_encodings_total"), Some(encodings + 1.0));
    assert!(feeds.is_some_and(|feeds| (1.0..4.0).contains(&feeds)), "{feeds:?}");

    for instance in [3, 4] {
        register(&api, instance);
        fast.accept(Endpoints, CART);
    }
    slow.answer(&unanswered, CART, None);
    assert_instances(&slow.accept(Endpoints, CART), &[1, 2, 3, 4]);
    slow.assert_silent(MOMENT);

    drop(clients);
    wait_for("the end of the feeds", Some(0.0), || api.metric("quorate_xds_feeds"));
    wait_for("the charges", [0, 0], || ["waits", "watch_bytes"].map(|resource| api.budget_used(resource)));
    let mut last = following_cart(port, "");
    last.accept(Endpoints, CART);
    agent.stop();
    assert_eq!(last.rest().1, UNAVAILABLE);
}

#[test]
fn an_operator_sees_a_rejection_until_the_client_accepts_an_update() {
    let (agent, root, port) = start(&[ACL, "-log-level=debug"]);
    let token = root.create_token().secret;
    let mut client = following_cart(port, &token);
    let first = client.next(Endpoints);
    assert_instances(&first, &[]);
    client.answer(&first, CART, Some("too few"));
    wait_until("the problem", || problems(&root, "update_rejected").contains("ClusterLoadAssignment: too few"));
    let shown = root.get("/v1/agent/xds");
    assert_eq!([&shown[0]["Node"], &shown[0]["Kind"], &shown[0]["Address"]], ["app", "grpc", "127.0.0.1"]);
    let rejected = json!([{"Type": "ClusterLoadAssignment", "Version": first.version_info, "Reason": "too few"}]);
    assert_eq!(shown[0]["Rejected"], rejected);
    assert_eq!(root.metric("quorate_xds_rejecting_clients"), Some(1.0));
    client.assert_silent(MOMENT);

    register(&root, 1);
    assert_instances(&client.accept(Endpoints, CART), &[1]);
    wait_for("its end", "", || problems(&root, "update_rejected"));
    drop(client);
    wait_for("no client", json!([]), || root.get("/v1/agent/xds"));
    assert!(!agent.log().contains(&token) && !shown.to_string().contains(&token));
}

#[test]
fn a_client_without_permission_is_refused_and_gets_no_empty_list() {
    let (_agent, root, port) = start(&[ACL, r#"-hcl=acl { tokens { agent = "root" } }"#]);
    register(&root, 1);
    let (service, nodes) = (r#"service "cart" { policy = "read" }"#, r#"node_prefix "" { policy = "read" }"#);
    for token in [String::new(), token_with(&root, "service", service), token_with(&root, "nodes", nodes)] {
        following_cart(port, &token).assert_ends(PERMISSION_DENIED, "service:read");
    }
    following_cart(port, "unknown").assert_ends(UNAUTHENTICATED, "ACL not found");
    let mut client = AdsClient::grpc(port, "");
    client.subscribe(Listener, CART);
    client.assert_ends(PERMISSION_DENIED, "service:read");

    // The HTTP API does not tell a client without a token that it hides something.
    root.put("/v1/acl/token/00000000-0000-0000-0000-000000000002", json!({"Policies": [{"Name": "service"}]}));
    following_cart(port, "").assert_ends(PERMISSION_DENIED, "node:read");

    let policy = set_policy(&root, "", "both", &format!("{service} {nodes}"));
    let mut client = following_cart(port, &root.create_token_with(json!({"Policies": [{"ID": policy}]})).secret);
    assert_instances(&client.accept(Endpoints, CART), &[1]);
    set_policy(&root, &policy, "both", service);
    // A blocking query notices the loss with the next change, or at the end of its wait.
    register(&root, 2);
    client.assert_ends(PERMISSION_DENIED, "node:read");
}

#[test]
fn without_servers_a_client_keeps_what_it_has_and_is_not_left_in_silence() {
    let (mut cluster, port) = (Cluster::alone(), free_port());
    let _host = cluster.host("host", &[&port_flag(port)]);
    register(&cluster.client(), 1);
    let mut known = following_cart(port, "");
    assert_instances(&known.accept(Endpoints, CART), &[1]);

    cluster.kill(0);
    let (mut new, began) = (AdsClient::grpc(port, ""), Instant::now());
    new.subscribe(Listener, &["other"]);
    new.assert_ends(UNAVAILABLE, "");
    assert!(began.elapsed() < Duration::from_secs(15), "{:?}", began.elapsed());
    known.assert_silent(MOMENT);

    cluster.start_with(0, &["-bootstrap"]);
    cluster.wait_until_ready();
    register(&cluster.client(), 2);
    assert_instances(&known.next(Endpoints), &[1, 2]);
}

fn configured_sidecar(port: u16, token: &str) -> AdsClient {
    let mut sidecar = AdsClient::sidecar(port, "web-sidecar-proxy", token);
    for kind in [Clusters, Listener] {
        sidecar.subscribe(kind, &[]);
        assert_eq!(sidecar.accept(kind, &[]).resources.len(), 1);
    }
    sidecar
}

/// The stream must end with no listeners, no clusters, and one of these codes.
#[track_caller]
fn assert_denies_all(sidecar: &AdsClient, codes: &[u8], allows_earlier: bool) {
    let (responses, code, message) = sidecar.rest();
    let all = Vec::from_iter(responses.iter().map(|response| (&*response.type_url, response.resources.len())));
    assert!(all.ends_with(&[(Listener.type_url(), 0), (Clusters.type_url(), 0)]), "{all:?} {message}");
    assert!((allows_earlier || all.len() == 2) && codes.contains(&code), "{all:?} {code} {message}");
}

#[test]
fn a_sidecar_without_permission_or_registration_first_denies_all() {
    let (cluster, port) = (Cluster::dev(&[ACL, r#"-hcl=acl { tokens { agent = "root" } }"#]), free_port());
    let host = cluster.host("host", &[&port_flag(port)]);
    let root = host.client("root");
    wait_until("the first token", || root.send("GET", "/v1/acl/token/self", "").status == 200);
    let sidecar = json!({"Check": {"TTL": "1h"}});
    root.put("/v1/agent/service/register", json!({"Name": "web", "Port": 1, "Connect": {"SidecarService": sidecar}}));
    let refused = |id: &str, token: &str, code: u8| {
        let mut sidecar = AdsClient::sidecar(port, id, token);
        sidecar.subscribe(Clusters, &[]);
        assert_denies_all(&sidecar, &[code], false);
    };
    let reader = token_with(&root, "reader", r#"service_prefix "" { policy = "read" }"#);
    refused("web-sidecar-proxy", &reader, PERMISSION_DENIED);
    refused("web-sidecar-proxy", "unknown", UNAUTHENTICATED);
    refused("web", "root", NOT_FOUND);

    let token = root.create_token_with(json!({"ServiceIdentities": [{"ServiceName": "web"}]}));
    let sidecar = configured_sidecar(port, &token.secret);
    root.delete_token(&token);
    assert_denies_all(&sidecar, &[PERMISSION_DENIED, UNAUTHENTICATED], true);
    // The agent may still have the token in its cache.
    let mut reconnected = AdsClient::sidecar(port, "web-sidecar-proxy", &token.secret);
    reconnected.subscribe(Listener, &[]);
    assert_denies_all(&reconnected, &[PERMISSION_DENIED, UNAUTHENTICATED], true);

    let sidecar = configured_sidecar(port, "root");
    root.put("/v1/agent/service/deregister/web", "");
    assert_denies_all(&sidecar, &[NOT_FOUND], true);
}

#[test]
fn a_sidecar_that_keeps_only_its_read_permission_denies_all() {
    let (_agent, root, port) = start(&[ACL]);
    let sidecar = json!({"Check": {"TTL": "1h"}});
    root.put("/v1/agent/service/register", json!({"Name": "web", "Port": 1, "Connect": {"SidecarService": sidecar}}));
    let policy = set_policy(&root, "", "web", r#"service_prefix "" { policy = "write" }"#);
    let sidecar = configured_sidecar(port, &root.create_token_with(json!({"Policies": [{"ID": policy}]})).secret);
    let began = Instant::now();
    set_policy(&root, &policy, "web", r#"service_prefix "" { policy = "read" }"#);
    assert_denies_all(&sidecar, &[PERMISSION_DENIED], false);
    assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
}

#[test]
fn requests_that_are_wrong_or_beyond_a_limit_end_their_stream() {
    let (_agent, _, port) = start(&[]);
    AdsClient::call(port, "DeltaAggregatedResources", "").assert_ends(UNIMPLEMENTED, "incremental");
    let wrong = [
        (framed(b""), INVALID_ARGUMENT, "with a node"),
        (framed(b"\xff"), INVALID_ARGUMENT, "no DiscoveryRequest"),
        (b"\x01\0\0\0\0".to_vec(), INVALID_ARGUMENT, "compressed"),
        (b"\0\x10\0\0\0".to_vec(), RESOURCE_EXHAUSTED, "512 KiB"),
    ];
    for (bytes, code, words) in wrong {
        let client = AdsClient::call(port, "StreamAggregatedResources", "");
        client.send_bytes(bytes);
        client.assert_ends(code, words);
    }
    let long = "a".repeat(1025);
    for (names, words) in [(vec!["a"; 4097], "4096 resources"), (vec![&*long], "1024 bytes")] {
        let mut client = AdsClient::grpc(port, "");
        client.subscribe(Endpoints, &names);
        client.assert_ends(RESOURCE_EXHAUSTED, words);
    }
    following_cart(port, "a\nb").assert_ends(UNAUTHENTICATED, "control character");
    let foreign = [("Content-Type", "application/grpc"), ("Origin", "http://other.example")];
    assert_eq!(request(([127, 0, 0, 1], port).into(), "POST", "/", &foreign, b"").unwrap().status, 403);
}

#[cfg(target_os = "linux")]
#[test]
fn the_port_stays_on_loopback_unless_it_has_an_address_and_is_reported_only_for_sidecars() {
    let reaches = |host: &str, port| TcpStream::connect((host, port)).is_ok();
    let (_agent, api, port) = start(&["-client=127.0.0.1 127.0.0.2"]);
    assert_eq!([reaches("127.0.0.1", port), reaches("127.0.0.2", port)], [true, false]);
    let own = api.get("/v1/agent/self");
    assert_eq!([&own["DebugConfig"]["GRPCPort"], &own["xDS"]["Ports"]["TLS"]], [&json!(port), &json!(-1)]);
    assert!(own["xDS"]["SupportedProxies"]["envoy"][0].is_string());

    let (_agent, api, port) = start(&[r#"-hcl=addresses { grpc = "127.0.0.2" } connect { enabled = false }"#]);
    assert_eq!([reaches("127.0.0.1", port), reaches("127.0.0.2", port)], [false, true]);
    let own = api.get("/v1/agent/self");
    assert_eq!([&own["DebugConfig"]["GRPCPort"], &own["xDS"]], [&json!(-1), &Value::Null]);
}

#[test]
fn a_busy_port_and_a_missing_certificate_are_problems_of_a_running_agent() {
    let (busy, dir) = (TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::tempdir().unwrap());
    let ports = json!({"grpc": busy.local_addr().unwrap().port(), "grpc_tls": free_port()});
    let missing = json!({"cert_file": dir.path().join("lost.crt"), "key_file": dir.path().join("lost.key")});
    for (tls, words) in [(json!({}), "needs a certificate"), (missing, "lost.")] {
        let agent = Agent::start(&["-dev", &format!("-hcl={}", json!({"ports": ports, "tls": {"grpc": tls}}))]);
        let (api, reload) = (agent.client(""), agent.put("/v1/agent/reload", ""));
        let closed = problems(&api, "port_closed");
        assert!(closed.contains("cannot listen") && closed.contains(words), "{closed}");
        assert_eq!((reload.status, &api.get("/v1/agent/self")["xDS"]), (200, &Value::Null));
    }
}

#[test]
fn a_stored_field_that_is_not_applied_is_a_problem_and_a_new_one_is_refused() {
    let entry =
        json!({"Kind": "proxy-defaults", "Name": "global", "Config": {"envoy_dogstatsd_url": "udp://127.0.0.1:1"}});
    let (_agent, api, _) = start(&[&format!("-hcl={}", json!({"config_entries": {"bootstrap": [entry]}}))]);
    wait_until("the problem", || problems(&api, "config_not_applied").contains("remove Config.envoy_dogstatsd_url"));
    assert!(problems(&api, "config_not_applied").contains("proxy-defaults/global"));
    let refused = api.send("PUT", "/v1/config", entry.to_string());
    assert!(refused.status == 501 && refused.text().contains("envoy_dogstatsd_url"), "{}", refused.text());

    api.put("/v1/config", json!({"Kind": "proxy-defaults", "Name": "global"}));
    wait_for("its end", "", || problems(&api, "config_not_applied"));
}

#[test]
fn an_upstream_in_another_datacenter_is_refused() {
    let (_agent, api, _) = start(&[]);
    for (datacenter, status) in [("", 200), ("DC1", 200), ("dc2", 400)] {
        let upstream = json!({"DestinationName": "db", "LocalBindPort": 2, "Datacenter": datacenter});
        let sidecar = json!({"Check": {"TTL": "1h"}, "Proxy": {"Upstreams": [upstream]}});
        let service = json!({"Name": "web", "Port": 1, "Connect": {"SidecarService": sidecar}});
        let response = api.send("PUT", "/v1/agent/service/register", service.to_string());
        assert_eq!((response.status, response.text().contains("Upstreams[0].Datacenter")), (status, status == 400));
    }
}

#[test]
fn reads_beyond_the_budget_are_a_problem() {
    let (_agent, api, port) = start(&[r#"-hcl=limits { memory = "256MiB" }"#]);
    // Each needs three feeds.
    let names = Vec::from_iter((0..600).map(|number| format!("service{number}")));
    let mut client = AdsClient::grpc(port, "");
    client.subscribe(Listener, &Vec::from_iter(names.iter().map(String::as_str)));
    wait_until("the problem", || problems(&api, "resource_incomplete").contains("reads for 127.0.0.1"));
    drop(client);
    wait_for("its end", "", || problems(&api, "resource_incomplete"));
}

#[test]
fn the_port_for_tls_takes_a_replaced_certificate() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let source = |name: &str| format!("{}/tests/process/certificates/{name}", env!("CARGO_MANIFEST_DIR"));
    let install = |name: &str| {
        for end in ["crt", "key"] {
            std::fs::copy(source(&format!("{name}.{end}")), dir.path().join(end)).unwrap();
        }
    };
    // A command gets this refusal only after it has accepted the certificate.
    let trusts = |authority: &str| {
        let flags = [format!("-http-addr=https://127.0.0.1:{port}"), format!("-ca-file={}", source(authority))];
        stderr(&quorate(&["members", &flags[0], &flags[1]])).contains("This port serves xDS")
    };
    install("sha512");
    let files = json!({"cert_file": dir.path().join("crt"), "key_file": dir.path().join("key")});
    let _agent =
        Agent::start(&["-dev", &format!("-hcl={}", json!({"ports": {"grpc_tls": port}, "tls": {"grpc": files}}))]);
    assert_eq!(["ca.crt", "self-signed.crt"].map(trusts), [true, false]);
    install("self-signed");
    wait_until("the new certificate", || trusts("self-signed.crt"));
}
