//! What programs, templates and shells that were made for Consul send and expect.

use std::process::Command;

use serde_json::json;

use crate::support::{Agent, program, quorate, stdout, wait_until};

#[test]
fn the_tests_of_the_dotnet_client_can_start() {
    const DOMAIN: &str = "11111111-2222-3333-4444-555555555555";
    let authority = format!(r#"-hcl=connect {{ ca_config {{ cluster_id = "{DOMAIN}" }} }}"#);
    let agent = Agent::start(&["-dev", "-bootstrap", "-node=büro", &authority]);
    assert_eq!(agent.get("/v1/status/peers").json(), json!([agent.get("/v1/status/leader").json()]));
    let agent_self = agent.get("/v1/agent/self").json();
    assert_eq!(
        [&agent_self["Member"]["Tags"]["bootstrap"], &agent_self["DebugConfig"]["AdvertiseAddrLAN"]],
        ["1", "127.0.0.1"]
    );
    let shown =
        ["ClientAddrs", "BindAddr", "Bootstrap", "BootstrapExpect"].map(|name| &agent_self["DebugConfig"][name]);
    assert_eq!(json!(shown), json!([["127.0.0.1"], "127.0.0.1", true, 0]));
    wait_until("a coordinate", || agent.get("/v1/coordinate/nodes").json()[0]["Node"] == "büro");
    assert_eq!(agent.put("/v1/session/create", "{}").status, 200);
    assert_eq!(agent.get("/v1/connect/ca/roots").json()["TrustDomain"], format!("{DOMAIN}.consul"));
    let other = json!({"Provider": "consul", "Config": {"ClusterID": DOMAIN.replace('1', "9")}});
    let refused = agent.put("/v1/connect/ca/configuration", other.to_string()).text();
    assert!(refused.contains("the trust domain cannot change"), "{refused}");
}

#[test]
fn an_agent_shows_its_log_level_also_after_a_reload() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("log.hcl");
    std::fs::write(&file, r#"log_level = "warn""#).unwrap();
    let agent = Agent::start(&["-dev", &format!("-config-file={}", file.display())]);
    let level = || agent.get("/v1/agent/self").json()["DebugConfig"]["Logging"]["LogLevel"].take();
    assert_eq!(level(), "WARN");
    std::fs::write(&file, r#"log_level = "DEBUG""#).unwrap();
    assert_eq!(agent.put("/v1/agent/reload", "").status, 200);
    assert_eq!(level(), "DEBUG");
}

#[test]
fn registrations_get_defaults_or_are_refused() {
    let agent = Agent::start(&["-dev"]);
    let register = |rest: &str| agent.put("/v1/agent/service/register", format!(r#"{{"Name": "web", {rest}}}"#)).status;
    assert_eq!(register(r#""Weights": {"Warning": 2}"#), 200);
    assert_eq!(agent.get("/v1/agent/service/web").json()["Weights"], json!({"Passing": 1, "Warning": 2}));
    assert_eq!([r#""Weights": {"Passing": 0, "Warning": 1}"#, r#""Meta": {"": "a"}"#].map(register), [400; 2]);

    let meta = json!({"app.kubernetes.io/name": "c"});
    let service = |name| json!({"ID": name, "Service": name, "Meta": meta});
    let in_catalog = json!({"Node": "n", "Address": "10.0.0.1", "Service": service("a")});
    let in_transaction = json!([{"Service": {"Verb": "set", "Node": "n", "Service": service("b")}}]);
    for (name, path, body) in [("a", "/v1/catalog/register", in_catalog), ("b", "/v1/txn", in_transaction)] {
        assert_eq!(agent.put(path, body.to_string()).status, 200, "{path}");
        assert_eq!(agent.get(&format!("/v1/catalog/service/{name}")).json()[0]["ServiceMeta"], meta);
    }

    assert_eq!(register(r#""Check": {"TCP": "127.0.0.1:9", "Interval": "1s"}"#), 200);
    let output = || agent.get("/v1/health/checks/web").json()[0]["Output"].as_str().unwrap_or_default().to_owned();
    wait_until("the first output in the catalog", || output().contains("127.0.0.1:9"));

    assert!(agent.run(&["services", "register", "-name=edge", "-kind=mesh-gateway", "-port=1"]).status.success());
    assert_eq!(agent.get("/v1/agent/service/edge").json()["Kind"], "mesh-gateway");
}

#[test]
fn config_entries_are_filtered() {
    let agent = Agent::start(&["-dev"]);
    for (name, protocol) in [("api", "http"), ("db", "tcp")] {
        let entry = json!({"Kind": "service-defaults", "Name": name, "Protocol": protocol}).to_string();
        wait_until("an entry", || agent.put("/v1/config", &entry).status == 200);
    }
    let list = |filter| agent.run(&["config", "list", "-kind=service-defaults", "-filter", filter]);
    assert_eq!(stdout(&list(r#"Protocol == http and MeshGateway.Mode == """#)), "api\n");
    assert!(!list("MeshGateway.Mood == local").status.success());
}

#[test]
fn a_transaction_takes_base64_in_lines_and_may_not_read_too_much_while_it_writes() {
    let agent = Agent::start(&["-dev"]);
    let set = json!({"KV": {"Verb": "set", "Key": "a", "Value": "YWJj\nZA==\n"}});
    assert_eq!(agent.put("/v1/txn", json!([set]).to_string()).status, 200);
    assert_eq!(agent.get("/v1/kv/a?raw").text(), "abcd");
    assert_eq!(agent.put("/v1/kv/large", vec![b'x'; 500_000]).status, 200);
    let get = json!({"KV": {"Verb": "get", "Key": "large"}});
    let refused = agent.put("/v1/txn", json!([set, get, get, get, get, get]).to_string());
    assert_eq!(refused.status, 413, "{}", refused.text());
}

#[test]
fn a_missing_page_names_its_setting() {
    for (setting, named) in [("enabled = false", "-ui"), (r#"dir = "/nonexistent""#, "ui_config.dir")] {
        let response = Agent::start(&["-dev", &format!("-hcl=ui_config {{ {setting} }}")]).get("/ui/");
        assert!(response.status == 404 && response.text().contains(named), "{setting}: {}", response.text());
    }
}

#[test]
fn no_prefix_gives_two_metrics_one_name() {
    let agent = Agent::start(&["-dev", r#"-hcl=telemetry { metrics_prefix = "quorate" }"#]);
    let text = agent.get("/v1/agent/metrics?format=prometheus").text();
    let count = |name: &str| text.matches(&format!("# TYPE {name} ")).count();
    assert_eq!(["quorate_raft_applied_index", "quorate_raft_peers"].map(count), [1, 1]);
}

#[test]
fn flags_are_completed_as_they_are_typed() {
    let script = r#"source <("$0" completion bash); COMP_WORDS=(quorate kv get $1); COMP_CWORD=3
        _quorate quorate $1 get; echo "${COMPREPLY[*]}""#;
    for (typed, offered) in [("-re", "-recurse\n"), ("--re", "--recurse\n")] {
        let output = Command::new("bash").args(["-c", script]).arg(program()).arg(typed).output().unwrap();
        assert_eq!(stdout(&output), offered);
    }
    for (shell, line) in [
        ("zsh", "\n'-data-dir=["),
        ("fish", " -o data-dir "),
        ("elvish", "cand -data-dir "),
        ("powershell", "('-data-dir', "),
    ] {
        assert!(stdout(&quorate(&["completion", shell])).contains(line), "{shell}");
    }
}

#[test]
fn dash_v_prints_the_version() {
    assert_eq!(stdout(&quorate(&["-v"])), stdout(&quorate(&["version"])));
}

#[test]
fn an_accessor_keeps_the_capitals_of_macos_uuidgen() {
    const ROOT: &str = "10000000-0000-4000-8000-000000000001";
    const ACCESSOR: &str = "ABCDEF12-0000-4000-8000-00000000000a";
    let acl = format!("-hcl=acl {{ enabled = true, tokens {{ initial_management = {ROOT:?} }} }}");
    let agent = Agent::start(&["-dev", &acl]);
    let created = agent.put(&format!("/v1/acl/token?token={ROOT}"), json!({"AccessorID": ACCESSOR}).to_string()).json();
    assert_eq!(created["AccessorID"], ACCESSOR);
    let path = format!("/v1/acl/token/{}?token={ROOT}", ACCESSOR.to_lowercase());
    assert_eq!(agent.put(&path, r#"{"Description": "new"}"#).json()["AccessorID"], ACCESSOR);
    assert!(agent.get(&format!("/v1/acl/tokens?token={ROOT}")).text().contains(ACCESSOR));
    let token_self =
        agent.get(&format!("/v1/acl/token/self?subject&token={}", created["SecretID"].as_str().unwrap())).json();
    assert_eq!(json!([token_self["AccessorID"], token_self["Subject"]]), json!([ACCESSOR, null]));
    let read = agent.run(&["acl", "token", "read", &format!("-token={ROOT}"), "-accessor-id=abcdef12"]);
    assert!(stdout(&read).contains(ACCESSOR), "{read:?}");
}
