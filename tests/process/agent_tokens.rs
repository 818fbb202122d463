//! Access control through client agents, with default deny: syncs, writes that replace something, and outages.

use std::fs;

use serde_json::{Value, json};

use crate::support::cluster::ROOT;
use crate::support::{Agent, Cluster, Response, request, stderr, wait_until};

const UNKNOWN: &str = "10000000-0000-4000-8000-00000000dead";
const SERVICE: &str = "/v1/agent/service/register";
const CHECK: &str = "/v1/agent/check/register";
const CATALOG: &str = "/v1/catalog/register";

/// One server without an agent token.
fn start() -> Cluster {
    let mut cluster = Cluster::new(1, &[]);
    start_server(&mut cluster, 0, server(1));
    wait_for_root(&cluster);
    cluster
}

fn start_server(cluster: &mut Cluster, number: usize, config: Value) {
    let flag = with_audit(cluster, &format!("s{number}"), config);
    cluster.start_with(number, &[&flag, &cluster.join()]);
    cluster[number].get("/v1/agent/version");
}

fn wait_for_root(cluster: &Cluster) {
    cluster.client().get("/v1/acl/token/self");
}

/// The flag for a configuration file with an audit log.
fn with_audit(cluster: &Cluster, name: &str, mut config: Value) -> String {
    config["audit"] = json!({"enabled": true, "sink": {"file": {"path": cluster.dir().join(format!("{name}.audit"))}}});
    let file = cluster.dir().join(format!("{name}.json"));
    fs::write(&file, config.to_string()).unwrap();
    format!("-config-file={}", file.display())
}

/// Starts a client agent, and waits only until it listens.
fn spawn_host(cluster: &Cluster, name: &str, config: Value) -> Agent {
    let agent = cluster.spawn_host(name, &[&with_audit(cluster, name, config)]);
    agent.get("/v1/agent/version");
    agent
}

fn start_host(cluster: &Cluster, name: &str, config: Value) -> Agent {
    let agent = cluster.host(name, &[&with_audit(cluster, name, config)]);
    wait_until("the node", || check_of(cluster, name, "serfHealth")["Status"] == "passing");
    agent
}

/// A token with rules such as `service:web:write`.
fn create_token(cluster: &Cluster, rules: &[&str]) -> String {
    let rule = |rule: &&str| {
        let parts: Vec<&str> = rule.split(':').collect();
        format!("{} {:?} {{ policy = {:?} }}\n", parts[0], parts[1], parts[2])
    };
    let name = rules.join("-").replace(':', "_");
    cluster.client().put("/v1/acl/policy", json!({"Name": name, "Rules": rules.iter().map(rule).collect::<String>()}));
    cluster.client().create_token_with(json!({"Policies": [{"Name": name}]})).secret
}

fn accessor_of(cluster: &Cluster, token: &str) -> String {
    cluster.client().with(token).get("/v1/acl/token/self")["AccessorID"].as_str().unwrap().into()
}

fn has(cluster: &Cluster, service: &str) -> bool {
    cluster.client().get(&format!("/v1/catalog/service/{service}")) != json!([])
}

fn check_of(cluster: &Cluster, node: &str, id: &str) -> Value {
    let checks = cluster.client().get(&format!("/v1/health/node/{node}"));
    checks.as_array().unwrap().iter().find(|check| check["CheckID"] == id).cloned().unwrap_or_default()
}

/// Waits for a line with these fields in the audit log of a node.
#[track_caller]
fn audited(cluster: &Cluster, node: &str, fields: Value) {
    wait_until(&format!("the audit line {fields}"), || {
        let log = fs::read_to_string(cluster.dir().join(format!("{node}.audit"))).unwrap();
        let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.any(|line| fields.as_object().unwrap().iter().all(|(name, value)| line[name] == *value))
    });
}

fn acl(tokens: Value) -> Value {
    let mut acl = json!({"enabled": true, "default_policy": "deny"});
    acl["tokens"] = tokens;
    acl
}

fn server(expect: u32) -> Value {
    json!({
        "bootstrap_expect": expect, "acl": acl(json!({"initial_management": ROOT})),
        "services": [{"name": "on-server"}],
    })
}

fn get(agent: &Agent, token: &str, path: &str) -> Response {
    request(agent.http, "GET", path, &[("X-Consul-Token", token)], b"").unwrap()
}

fn put(agent: &Agent, token: &str, path: &str, body: &Value) -> Response {
    request(agent.http, "PUT", path, &[("X-Consul-Token", token)], body.to_string().as_bytes()).unwrap()
}

#[track_caller]
fn allowed(agent: &Agent, token: &str, path: &str, body: Value) -> Response {
    let response = put(agent, token, path, &body);
    assert_eq!(response.status, 200, "{path} {body}: {}", response.text());
    response
}

#[track_caller]
fn denied(agent: &Agent, token: &str, path: &str, body: Value) {
    let response = put(agent, token, path, &body);
    assert!(response.text().contains("Permission denied"), "{path} {body}: {} {}", response.status, response.text());
    assert_eq!(response.status, if path.starts_with("/v1/txn") { 409 } else { 403 }, "{path} {body}");
}

#[test]
fn an_agent_syncs_only_what_its_tokens_allow() {
    let dc = start();
    let (web, node) =
        (create_token(&dc, &["service:web:write"]), create_token(&dc, &["node:c1:write", "service_prefix::read"]));
    let services = json!([{"name": "db"}, {"name": "web", "token": web, "check": {"ttl": "1h"}}]);
    let client =
        start_host(&dc, "c1", json!({"acl": acl(json!({})), "node_meta": {"rack": "7"}, "services": services}));
    let has_meta = || get(&dc[0], ROOT, "/v1/catalog/nodes?node-meta=rack:7").json() != json!([]);

    wait_until("the service with a token", || has(&dc, "web"));
    let external = json!({"Node": "c1", "SkipNodeUpdate": true, "Service": {"Service": "external"}});
    allowed(&dc[0], ROOT, CATALOG, external);
    assert!(!has(&dc, "db") && !has(&dc, "on-server"));
    for (name, agent) in [("c1", &client), ("s0", &dc[0])] {
        audited(&dc, "s0", json!({"agent": name, "path": CATALOG, "accessor": "anonymous", "status": 403}));
        wait_until("the cure", || agent.log().contains("acl.tokens.config_file_service_registration"));
    }
    audited(&dc, "s0", json!({"agent": "c1", "path": CATALOG, "accessor": accessor_of(&dc, &web), "status": 200}));
    wait_until("the cure for the node", || client.log().contains("acl.tokens.agent"));
    assert!(!has(&dc, "db") && !has(&dc, "on-server") && has(&dc, "external") && !has_meta());

    allowed(&client, ROOT, "/v1/agent/token/config_file_service_registration", json!({"Token": ROOT}));
    allowed(&dc[0], ROOT, "/v1/agent/token/default", json!({"Token": ROOT}));
    wait_until("the services from files", || has(&dc, "db") && has(&dc, "on-server"));
    allowed(&client, ROOT, "/v1/agent/token/agent", json!({"Token": node}));
    wait_until("the agent to own its node", || has_meta() && !has(&dc, "external"));
    assert!([ROOT, &web, &node].iter().all(|secret| !(client.log() + &dc[0].log()).contains(secret)));
}

#[test]
fn an_agent_takes_over_an_external_node_only_with_a_token() {
    let dc = start();
    allowed(&dc[0], ROOT, CATALOG, json!({"Node": "c1", "Address": "127.0.0.9", "Service": {"Service": "external"}}));
    let address = || get(&dc[0], ROOT, "/v1/catalog/node/c1").json()["Node"]["Address"].clone();
    let mut client = spawn_host(&dc, "c1", json!({"acl": acl(json!({}))}));
    wait_until("its sync to be denied", || client.log().contains("acl.tokens.agent"));
    client.signal("INT");
    client.wait();
    assert!(has(&dc, "external") && address() == "127.0.0.9");

    let _client = start_host(&dc, "c1", json!({"acl": acl(json!({"agent": ROOT}))}));
    wait_until("the agent to own the node", || check_of(&dc, "c1", "serfHealth").is_object() && !has(&dc, "external"));
}

#[test]
fn a_registration_has_its_token_until_it_is_removed() {
    let dc = start();
    let (web, config) = (create_token(&dc, &["service:web:write"]), json!({"acl": acl(json!({}))}));
    let mut client = start_host(&dc, "c1", config.clone());
    allowed(&client, &web, SERVICE, json!({"Name": "web", "Check": {"TTL": "1h"}}));
    client.kill();
    let client = start_host(&dc, "c1", config);
    allowed(&client, &web, "/v1/agent/check/pass/service:web", Value::Null);
    wait_until("the status", || check_of(&dc, "c1", "service:web")["Status"] == "passing");
    allowed(&client, ROOT, "/v1/agent/maintenance?enable=true", Value::Null);
    wait_until("the maintenance", || check_of(&dc, "c1", "_node_maintenance").is_object());
    allowed(&client, ROOT, "/v1/agent/maintenance?enable=false", Value::Null);
    allowed(&client, &web, "/v1/agent/service/deregister/web", Value::Null);
    wait_until("the removals", || !has(&dc, "web") && check_of(&dc, "c1", "_node_maintenance").is_null());
    audited(&dc, "s0", json!({"path": "/v1/catalog/deregister", "accessor": accessor_of(&dc, &web), "status": 200}));
}

#[test]
fn health_outlives_the_token_of_a_service() {
    let dc = start();
    let (web, node) =
        (create_token(&dc, &["service:web:write"]), create_token(&dc, &["node:c1:write", "service_prefix::read"]));
    let config = json!({"acl": acl(json!({"agent": node}))});
    let mut client = start_host(&dc, "c1", config.clone());
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = json!({"CheckID": "port", "TCP": listener.local_addr().unwrap(), "Interval": "24h", "FailuresBeforeCritical": 3});
    allowed(&client, &web, SERVICE, json!({"Name": "web", "Checks": [{"CheckID": "ttl", "TTL": "1h"}, port]}));
    wait_until("the first probe", || check_of(&dc, "c1", "port")["Status"] == "passing");
    let token = format!("/v1/acl/token/{}", accessor_of(&dc, &web));
    assert_eq!(request(dc[0].http, "DELETE", &token, &[("X-Consul-Token", ROOT)], b"").unwrap().status, 200);

    for (report, status) in [("pass", "passing"), ("fail", "critical")] {
        allowed(&client, ROOT, &format!("/v1/agent/check/{report}/ttl"), Value::Null);
        wait_until(status, || check_of(&dc, "c1", "ttl")["Status"] == status);
    }
    wait_until("the problem", || get(&client, ROOT, "/v1/agent/problems").text().contains("sync_refused"));
    let mut check = check_of(&dc, "c1", "ttl");
    check["Status"] = json!("passing");
    denied(&dc[0], &node, CATALOG, json!({"Node": "c1", "SkipNodeUpdate": true, "Check": check}));

    // The host reboots, and the service does not come back.
    wait_until("the stored status", || {
        fs::read_to_string(dc.dir().join("c1/agent/states.json")).is_ok_and(|text| text.contains("Success"))
    });
    client.kill();
    drop(listener);
    let _client = start_host(&dc, "c1", config);
    wait_until("a prompt probe", || check_of(&dc, "c1", "port")["Status"] == "critical");
}

#[test]
fn a_service_outlives_its_token_when_its_agent_leaves_and_returns() {
    let dc = start();
    let deployer = create_token(&dc, &["service_prefix::write"]);
    let config = json!({"acl": acl(json!({"agent": create_token(&dc, &["node:c1:write", "service_prefix::read"])}))});
    let mut client = start_host(&dc, "c1", config.clone());
    for name in ["web", "removed"] {
        allowed(&client, &deployer, SERVICE, json!({"Name": name, "Check": {"CheckID": name, "TTL": "1h"}}));
        wait_until(name, || has(&dc, name));
    }
    dc.client().must("DELETE", &format!("/v1/acl/token/{}", accessor_of(&dc, &deployer)), "");
    dc.client().put("/v1/catalog/deregister", json!({"Node": "c1", "ServiceID": "removed"}));
    client.stop();
    wait_until("the node has left", || !has(&dc, "web"));

    let client = start_host(&dc, "c1", config);
    wait_until("the service and its check", || check_of(&dc, "c1", "web")["ServiceID"] == "web");
    wait_until("the refusal", || get(&client, ROOT, "/v1/agent/problems").text().contains("sync_refused"));
    assert!(!has(&dc, "removed"), "what an operator has removed needs a token");
}

#[test]
fn the_services_of_an_agent_that_leaves_do_not_return() {
    let dc = start();
    let mut client = start_host(&dc, "c1", json!({"acl": acl(json!({"agent": ROOT}))}));
    allowed(&client, ROOT, SERVICE, json!({"Name": "web"}));
    wait_until("the service", || has(&dc, "web"));
    let registrations = || {
        let audit = fs::read_to_string(dc.dir().join("s0.audit")).unwrap();
        audit.lines().filter(|line| line.contains(r#""c1""#) && line.contains("/v1/catalog/register")).count()
    };
    wait_until("its audit line", || registrations() > 0);
    // The agent begins to watch its node a moment after its last sync.
    std::thread::sleep(std::time::Duration::from_secs(3));
    let before = registrations();
    client.stop();
    wait_until("the node has left", || !has(&dc, "web"));
    assert_eq!(registrations(), before);
}

#[test]
fn a_success_at_a_new_port_does_not_count_for_the_old_one() {
    let dc = start();
    let (web, node) =
        (create_token(&dc, &["service:web:write"]), create_token(&dc, &["node:c1:write", "service_prefix::read"]));
    let config = |port: u16| {
        let checks = json!([{"id": "ttl", "ttl": "1h", "status": "critical"}, {"id": "other", "ttl": "1h", "status": "passing"}]);
        json!({"acl": acl(json!({"agent": node})), "service": {"name": "web", "port": port, "token": web, "checks": checks}})
    };
    let mut client = start_host(&dc, "c1", config(8080));
    wait_until("the service", || check_of(&dc, "c1", "other")["Status"] == "passing");
    let token = format!("/v1/acl/token/{}", accessor_of(&dc, &web));
    assert_eq!(request(dc[0].http, "DELETE", &token, &[("X-Consul-Token", ROOT)], b"").unwrap().status, 200);
    client.kill();

    let client = start_host(&dc, "c1", config(9090));
    wait_until("the problem", || get(&client, ROOT, "/v1/agent/problems").text().contains("sync_refused"));
    allowed(&client, ROOT, "/v1/agent/check/pass/ttl", Value::Null);
    allowed(&client, ROOT, "/v1/agent/check/fail/other", Value::Null);
    wait_until("the failure", || check_of(&dc, "c1", "other")["Status"] == "critical");
    assert_eq!(check_of(&dc, "c1", "ttl")["Status"], "critical");
}

#[test]
fn an_agent_without_an_acl_block_checks_tokens_also_after_a_restart_without_servers() {
    let mut dc = start();
    let mut client = start_host(&dc, "c1", json!({}));
    denied(&client, "", SERVICE, json!({"Name": "web"}));
    denied(&client, "", "/v1/event/fire/deploy", Value::Null);
    allowed(&client, ROOT, "/v1/event/fire/deploy", Value::Null);
    allowed(&client, &create_token(&dc, &["service:web:write"]), SERVICE, json!({"Name": "web"}));
    wait_until("the service", || has(&dc, "web"));
    wait_until("the advice", || client.log().contains("set acl.enabled = true"));
    dc.kill(0);
    client.kill();
    let client = spawn_host(&dc, "c1", json!({}));
    assert_eq!(client.put("/v1/agent/service/deregister/web", "").status, 500);
}

#[test]
fn a_cluster_that_does_not_enforce_tokens_warns_and_exempts_only_agents() {
    let dc = start();
    let enforce = |on: bool| {
        let body = json!({"EnforceAgentTokens": on});
        wait_until("the switch", || put(&dc[0], ROOT, "/v1/operator/cluster", &body).status == 200);
    };
    enforce(false);
    let client = start_host(&dc, "c1", json!({"acl": {"token_ttl": "1s"}}));
    for port in [80, 81] {
        allowed(&client, "", SERVICE, json!({"Name": "web", "Port": port}));
        wait_until("the port", || get(&client, ROOT, "/v1/catalog/service/web").json()[0]["ServicePort"] == port);
    }
    let words = ["c1", "service:write", "web", "-enforce-agent-tokens=true"];
    let warnings = || dc[0].log().lines().filter(|line| words.iter().all(|word| line.contains(word))).count();
    wait_until("the warning", || warnings() > 0);
    assert_eq!(warnings(), 1);

    let forged = [("X-Quorate-Itself", "true"), ("x-quorate-itself", "true"), ("X-Quorate-Agent", "c1")];
    let body = json!({"Node": "c1", "SkipNodeUpdate": true, "Service": {"Service": "db"}}).to_string();
    for agent in [&client, &dc[0]] {
        assert_eq!(request(agent.http, "PUT", CATALOG, &forged, body.as_bytes()).unwrap().status, 403);
    }

    enforce(true);
    wait_until("the agent to check tokens", || put(&client, "", SERVICE, &json!({"Name": "db"})).status == 403);
    assert!(has(&dc, "web") && !has(&dc, "db"));
}

#[test]
fn a_write_needs_the_right_to_what_it_replaces() {
    let dc = start();
    let (web, client) =
        (create_token(&dc, &["service:web:write"]), start_host(&dc, "c1", json!({"acl": acl(json!({}))})));
    allowed(&client, ROOT, SERVICE, json!({"Name": "db", "Check": {"TTL": "1h"}}));
    allowed(&client, &web, SERVICE, json!({"Name": "web"}));
    wait_until("the services", || has(&dc, "web") && has(&dc, "db"));
    let requests = |id: &str| {
        let check = json!({"Node": "c1", "CheckID": id, "Name": "x", "ServiceID": "web"});
        [
            (CHECK, json!({"Name": id, "ServiceID": "web", "TTL": "1h"})),
            (SERVICE, json!({"Name": "web", "Check": {"CheckID": id, "TTL": "1h"}})),
            (CATALOG, json!({"Node": "c1", "SkipNodeUpdate": true, "Check": check})),
            ("/v1/txn", json!([{"Check": {"Verb": "set", "Check": check}}])),
        ]
    };
    let taken = ["service:db", "SERVICE:DB", "serfHealth", "_Node_Maintenance", "_service_maintenance:db"];
    for (path, body) in taken.into_iter().flat_map(requests) {
        denied(&client, &web, path, body);
    }
    for (path, body) in requests("own") {
        allowed(&client, &web, path, body);
    }
    denied(&client, &web, SERVICE, json!({"Name": "web", "ID": "DB"}));
    denied(&dc[0], &web, SERVICE, json!({"Name": "web", "ID": "consul"}));

    let (both, proxy) =
        (create_token(&dc, &["service:web:write", "service:db:write"]), json!({"DestinationServiceName": "db"}));
    let service = json!({"Service": "web", "Kind": "connect-proxy", "Port": 1, "Proxy": proxy});
    for (path, body) in [
        (SERVICE, json!({"Name": "web", "Kind": "connect-proxy", "Port": 1, "Proxy": proxy})),
        (CATALOG, json!({"Node": "c1", "SkipNodeUpdate": true, "Service": service})),
        ("/v1/txn", json!([{"Service": {"Verb": "set", "Node": "c1", "Service": service}}])),
    ] {
        denied(&client, &web, path, body.clone());
        allowed(&client, &both, path, body);
    }
}

#[test]
fn an_alias_check_reads_with_its_own_token() {
    let dc = start();
    let client = start_host(&dc, "c1", json!({"acl": acl(json!({"agent": ROOT}))}));
    let check = json!({"CheckID": "c", "Name": "c", "ServiceID": "db", "Status": "warning", "Output": "private"});
    allowed(
        &client,
        ROOT,
        CATALOG,
        json!({"Node": "db1", "Address": "127.0.0.9", "Service": {"Service": "db"}, "Check": check}),
    );
    let alias = |id: &str, node: &str, service: &str| json!({"Name": "web", "ID": id, "Check": {"CheckID": id, "AliasNode": node, "AliasService": service}});
    let shows = |id: &str, text: &str| {
        wait_until(text, || get(&client, ROOT, "/v1/agent/checks").json()[id]["Output"].to_string().contains(text));
    };
    let web = create_token(&dc, &["service:web:write"]);
    for (node, service) in [("db1", "db"), ("db1", ""), ("", "db"), ("C1", "")] {
        denied(&client, &web, SERVICE, alias("a", node, service));
    }
    allowed(&client, &create_token(&dc, &["service:web:write", "node:db1:read"]), SERVICE, alias("a", "db1", "db"));
    shows("a", "its token lacks");
    let reader = create_token(&dc, &["service:web:write", "node:db1:read", "service:db:read"]);
    allowed(&client, &reader, SERVICE, alias("b", "db1", "db"));
    shows("b", "private");

    allowed(&client, &reader, SERVICE, alias("c", "", "db"));
    allowed(&client, ROOT, SERVICE, json!({"Name": "vault", "ID": "db", "Check": {"TTL": "1h"}}));
    allowed(&client, ROOT, "/v1/agent/check/fail/service:db?note=private", Value::Null);
    shows("c", "A check of the aliased service is failing.");
}

#[test]
fn another_case_of_a_name_does_not_escape_its_rule() {
    let dc = start();
    let client = start_host(&dc, "c1", json!({"acl": acl(json!({}))}));
    allowed(&client, ROOT, CATALOG, json!({"Node": "db1", "Address": "127.0.0.9", "Service": {"Service": "db"}}));
    let node = json!({"Node": "DB1", "Address": "127.0.0.9"});
    denied(&client, "", CATALOG, node.clone());
    let all = ["node_prefix::write", "service_prefix::write", "session_prefix::write"];
    let others = create_token(&dc, &[all, ["node:db1:deny", "service:db:deny", "session:db1:deny"]].concat());
    for (path, body) in [
        (CATALOG, node.clone()),
        (CATALOG, json!({"Node": "DB1", "SkipNodeUpdate": true, "Check": {"Name": "down"}})),
        (CATALOG, json!({"Node": "other", "Address": "127.0.0.8", "Service": {"Service": "DB"}})),
        ("/v1/catalog/deregister", json!({"Node": "DB1"})),
        ("/v1/catalog/deregister", json!({"Node": "DB1", "ServiceID": "DB"})),
        ("/v1/txn", json!([{"Node": {"Verb": "set", "Node": node}}])),
        ("/v1/txn", json!([{"Node": {"Verb": "delete", "Node": node}}])),
        ("/v1/session/create", json!({"Node": "DB1", "Checks": []})),
        ("/v1/coordinate/update", json!({"Node": "DB1", "Coord": {"Vec": [0, 0, 0, 0, 0, 0, 0, 0]}})),
    ] {
        denied(&client, &others, path, body);
    }
    allowed(&client, ROOT, SERVICE, json!({"Name": "db"}));
    assert_eq!(get(&client, &others, "/v1/agent/health/service/name/DB").status, 404);
    allowed(&client, ROOT, CATALOG, node);
}

#[test]
fn a_client_agent_audits_accessors_and_does_not_remember_unknown_tokens() {
    let dc = start();
    let client = start_host(&dc, "c1", json!({"acl": acl(json!({}))}));
    assert_eq!(get(&client, UNKNOWN, "/v1/agent/services").status, 403);
    audited(&dc, "c1", json!({"path": "/v1/agent/services", "accessor": "unknown"}));
    allowed(&client, ROOT, "/v1/acl/token", json!({"SecretID": UNKNOWN}));
    for (token, path) in [(UNKNOWN, "/v1/agent/services"), (ROOT, "/v1/agent/version")] {
        assert_eq!(get(&client, token, path).status, 200);
        audited(&dc, "c1", json!({"path": path, "accessor": accessor_of(&dc, token)}));
    }
}

#[test]
fn the_initial_management_token_is_never_unknown() {
    let mut dc = Cluster::new(2, &[]);
    start_server(&mut dc, 0, server(2));
    let client = spawn_host(&dc, "c1", json!({"acl": acl(json!({}))}));
    std::thread::scope(|scope| {
        for agent in [dc.client(), client.client(ROOT)] {
            for path in ["/v1/acl/token/self", "/v1/catalog/nodes?stale", "/v1/agent/self"] {
                let agent = agent.clone();
                scope.spawn(move || {
                    wait_until(path, || {
                        let response = agent.send("GET", path, "");
                        assert!([200, 500].contains(&response.status), "{path}: {}", response.text());
                        response.status == 200
                    });
                });
            }
        }
        start_server(&mut dc, 1, server(2));
    });
}

#[test]
fn stale_reads_and_the_agent_work_without_a_leader() {
    let mut dc = Cluster::new(2, &[]);
    start_server(&mut dc, 0, server(2));
    start_server(&mut dc, 1, server(2));
    wait_for_root(&dc);
    let client = start_host(&dc, "c1", json!({"acl": acl(json!({}))}));
    allowed(&client, ROOT, "/v1/kv/a", json!(1));
    assert_eq!(get(&dc[0], ROOT, "/v1/kv/a").status, 200);
    dc.kill(1);
    let leader = || get(&dc[0], ROOT, "/v1/kv/a?stale").header("X-Consul-KnownLeader") == Some("true");
    wait_until("no leader", || !leader());

    let routes = dc[0].get("/v1/openapi.json").json();
    let stale = |route: &Value| route["get"]["parameters"].to_string().contains(r#""name":"stale""#);
    let paths = routes["paths"].as_object().unwrap().iter().filter(|(_, route)| stale(route)).map(|(path, _)| path);
    let paths: Vec<_> = paths.filter(|path| !path.contains('{') && *path != "/v1/watch").collect();
    assert!(paths.len() > 10, "{paths:?}");
    for agent in [&dc[0], &client] {
        let file = dc.dir().join("backup");
        let saved = agent.run(&["snapshot", "save", "-stale", "-token", ROOT, file.to_str().unwrap()]);
        assert!(saved.status.success(), "{}", stderr(&saved));
        for path in &paths {
            let names = if path.contains("intentions") { "&by=source&name=a&source=a&destination=b" } else { "" };
            let status = if path.ends_with("/exact") { 404 } else { 200 };
            assert_eq!(get(agent, ROOT, &format!("{path}?stale{names}")).status, status, "{path}");
        }
        for path in ["/v1/snapshot?stale", "/v1/acl/tokens?stale", "/v1/kv/a?stale&index=1", "/v1/agent/self"] {
            assert_eq!([ROOT, "", UNKNOWN].map(|token| get(agent, token, path).status), [200, 403, 403], "{path}");
        }
        denied(agent, "", "/v1/txn?stale", json!([{"KV": {"Verb": "check-index", "Key": "a", "Index": 1}}]));
        assert!(get(agent, ROOT, "/v1/agent/members").text().contains("c1"));
    }
}

#[test]
fn each_down_policy_decides_while_the_server_is_silent() {
    let dc = start();
    let (web, pass) = (create_token(&dc, &["service:web:write"]), "/v1/agent/check/pass/service:web");
    let policies =
        [("extend-cache", [200, 403]), ("async-cache", [200, 403]), ("deny", [403, 403]), ("allow", [200, 200])];
    let clients = policies.map(|(policy, _)| {
        let client =
            start_host(&dc, policy, json!({"acl": {"enabled": true, "down_policy": policy, "token_ttl": "1ns"}}));
        allowed(&client, &web, SERVICE, json!({"Name": "web", "Check": {"TTL": "1h", "Status": "passing"}}));
        denied(&client, "", pass, Value::Null);
        client
    });

    // `async-cache` answers from expired permissions first, even while the server is well.
    let revoked = create_token(&dc, &["service_prefix::write"]);
    allowed(&clients[1], &revoked, pass, Value::Null);
    let path = format!("/v1/acl/token/{}?token={ROOT}", accessor_of(&dc, &revoked));
    assert_eq!(dc[0].request("DELETE", &path, b"").status, 200);
    allowed(&clients[1], &revoked, pass, Value::Null);
    wait_until("the refresh", || put(&clients[1], &revoked, pass, &Value::Null).status == 403);

    dc[0].signal("STOP");
    std::thread::scope(|scope| {
        for (client, (policy, statuses)) in clients.iter().zip(policies) {
            for (token, status) in [web.as_str(), ""].into_iter().zip(statuses) {
                scope.spawn(move || {
                    assert_eq!(put(client, token, pass, &Value::Null).status, status, "{policy}");
                    assert_eq!(get(client, token, "/v1/agent/members").status, 200, "{policy}");
                });
            }
        }
    });
}

#[test]
fn a_client_agent_charges_the_waits_and_the_unread_answers_that_it_forwards() {
    use std::io::Write;
    let dc = start();
    let agent = start_host(&dc, "c1", json!({"acl": {"enabled": true, "tokens": {"agent": ROOT}}}));
    let used = |resource| agent.client(ROOT).budget_used(resource);
    let send = |target: &str| {
        let mut connection = std::net::TcpStream::connect(agent.http).unwrap();
        write!(connection, "GET {target} HTTP/1.1\r\nHost: localhost\r\nX-Consul-Token: {ROOT}\r\n\r\n").unwrap();
        connection
    };
    // The long URL exceeds the allowance of the connection.
    let waiting = send(&format!("/v1/kv/k?index=1000000&padding={}", "x".repeat(4096)));
    wait_until("the charge for the wait", || used("waits") == 5 * 4);
    drop(waiting);
    wait_until("the end of the wait", || used("waits") == 0);

    // More than the buffers of a socket hold.
    for key in 0..30 {
        allowed(&dc[0], ROOT, &format!("/v1/kv/large/{key}"), json!("x".repeat(500_000)));
    }
    let unread = send("/v1/kv/large?recurse");
    wait_until("the charge for the answer", || used("answer_bytes") == 1 << 20);
    drop(unread);
    wait_until("the end of the answer", || used("answer_bytes") == 0);
}

#[test]
fn tokens_that_are_set_at_once_are_all_stored_and_a_removal_outlives_a_restart() {
    let (mut dc, mut config) = (Cluster::new(1, &[]), server(1));
    config["acl"]["enable_token_persistence"] = true.into();
    config["acl"]["tokens"]["default"] = ROOT.into();
    start_server(&mut dc, 0, config.clone());
    wait_for_root(&dc);
    std::thread::scope(|scope| {
        for (purpose, token) in [("agent", ROOT), ("replication", ROOT), ("default", "")] {
            let (http, path, body) = (dc.http(0), format!("/v1/agent/token/{purpose}"), json!({"Token": token}));
            let set = move || request(http, "PUT", &path, &[("X-Consul-Token", ROOT)], body.to_string().as_bytes());
            scope.spawn(move || (0..20).for_each(|_| assert_eq!(set().unwrap().status, 200)));
        }
    });
    assert_eq!(dc[0].get("/v1/acl/tokens").status, 403);
    dc.kill(0);
    start_server(&mut dc, 0, config);
    wait_for_root(&dc);
    assert_eq!(dc[0].get("/v1/acl/tokens").status, 403, "the configured default token is back");
}

#[test]
fn a_request_whose_client_goes_away_is_audited() {
    let dc = start();
    let path = "/v1/kv/a?index=999999&wait=5m";
    let head = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nX-Consul-Token: {ROOT}\r\n\r\n");
    wait_until("a query that has begun before its connection ends", || {
        let mut stream = std::net::TcpStream::connect(dc[0].http).unwrap();
        std::io::Write::write_all(&mut stream, head.as_bytes()).unwrap();
        wait_for_root(&dc);
        fs::read_to_string(dc.dir().join("s0.audit")).unwrap().contains("index=999999")
    });
    audited(&dc, "s0", json!({"path": path, "status": 499}));
}

#[test]
fn the_audit_log_hides_a_secret_in_place_of_an_accessor_id() {
    let dc = start();
    let client = start_host(&dc, "c1", json!({"acl": acl(json!({}))}));
    let accessor = accessor_of(&dc, ROOT);
    let spellings = [ROOT.into(), format!("{ROOT}%0D"), format!("%22{ROOT}%22"), format!("/{ROOT}"), UNKNOWN.into()];
    let hidden = spellings.iter().map(|id| (id.as_str(), "<hidden>"));
    for (number, (id, logged)) in hidden.chain([&*accessor, "self", "anonymous"].map(|id| (id, id))).enumerate() {
        get(&client, ROOT, &format!("/v1/acl/token/{id}?wait={number}s"));
        audited(&dc, "s0", json!({"path": format!("/v1/acl/token/{logged}?wait={number}s")}));
    }
    // The command line escapes the hyphens.
    for (id, logged) in [(ROOT, "<hidden>"), (&accessor, &accessor)] {
        client.run(&["acl", "token", "clone", "-token", ROOT, "-accessor-id", id]);
        audited(&dc, "s0", json!({"path": format!("/v1/acl/token/{logged}/clone")}));
    }
}
