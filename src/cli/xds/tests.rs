//! Tests `quorate xds` and `quorate connect envoy -bootstrap` with a fake agent. `tests/run xds` has real clients.

use std::process::ExitCode;

use serde_json::{Value, json};

use crate::cli::fake::{Fake, Said};
use crate::cli::tests::Terminal;

const MANAGEMENT_ID: &str = "00000000-0000-0000-0000-000000000001";

/// An agent with the sidecar `web-proxy`. The tokens `admin` and `admin-by-role` may do everything.
fn agent(plaintext: &'static [&str], tls: &'static [&str]) -> Terminal {
    let fake = Fake::default();
    fake.script(move |request, _| {
        let request = request.replace("%2D", "-");
        let (target, token) = request.split_once(" token=").unwrap_or((request.as_str(), ""));
        let (status, body) = match (target.split('?').next()?.strip_prefix("GET /v1/")?, token) {
            ("agent/xds/addresses", _) => (200, json!({ "Plaintext": plaintext, "TLS": tls })),
            ("agent/xds", _) => (200, clients()),
            ("acl/token/self", "admin") => (200, json!({ "Policies": [{ "ID": MANAGEMENT_ID }] })),
            ("acl/token/self", "admin-by-role" | "app") => {
                (200, json!({ "AccessorID": "a", "Roles": [{ "ID": "r" }] }))
            }
            ("acl/token/a", "admin-by-role") => (200, json!({ "ExpandedPolicies": [{ "ID": MANAGEMENT_ID }] })),
            ("acl/token/self" | "acl/token/a", _) => (403, json!("Permission denied")),
            ("agent/service/web", _) => (200, json!({ "ID": "web", "Service": "web" })),
            ("agent/service/web-proxy", _) => (200, proxy(&json!({ "envoy_stats_tags": ["job=shop"] }))),
            ("agent/service/templated", _) => (200, proxy(&json!({ "envoy_bootstrap_json_tpl": "{}" }))),
            ("agent/service/traced", _) => (200, proxy(&json!({ "envoy_tracing_json": "{}" }))),
            _ => (404, Value::Null),
        };
        Some(Said::This(status, None, body.to_string()))
    });
    Terminal::at(fake.world())
}

fn proxy(config: &Value) -> Value {
    let proxy = json!({ "DestinationServiceName": "web", "Config": config });
    json!({ "ID": "web-proxy", "Kind": "connect-proxy", "Service": "web-proxy", "Proxy": proxy })
}

fn clients() -> Value {
    let rejected = json!([{ "Type": "Listener", "Version": "7", "Reason": "the port\nis in use" }]);
    json!([
        { "Node": "shop\nforged", "Kind": "grpc", "UserAgent": "Go", "Address": "::1", "Since": "noon" },
        { "Node": "web", "Kind": "sidecar", "UserAgent": "envoy", "Address": "::1", "Since": "noon", "Rejected": rejected },
    ])
}

fn plain_agent() -> Terminal {
    agent(&["127.0.0.1:8502"], &[])
}

/// The file that a command prints, and its warnings.
fn printed(terminal: &mut Terminal, line: &str) -> (Value, String) {
    let (out, err, code) = terminal.run(&Vec::from_iter(line.split(' ')));
    assert_eq!(code, ExitCode::SUCCESS, "{line}: {err}");
    (serde_json::from_str(&out).unwrap(), err)
}

fn assert_refused(terminal: &mut Terminal, line: &str, reason: &str) {
    let (out, err, code) = terminal.run(&Vec::from_iter(line.split(' ')));
    assert_eq!((out.as_str(), code), ("", ExitCode::FAILURE), "{line}");
    assert!(err.contains(reason), "{line}: {err}");
}

#[test]
fn grpcs_file_names_the_open_port_and_the_token_of_the_flag() {
    let server = json!({ "server_uri": "127.0.0.1:8502", "channel_creds": [{ "type": "insecure" }], "server_features": ["xds_v3"] });
    let expected = json!({ "xds_servers": [server], "node": { "id": "shop", "metadata": { "token": "app" } } });
    assert_eq!(printed(&mut plain_agent(), "xds bootstrap -name=shop -token=app"), (expected, String::new()));

    let (file, _) = printed(&mut agent(&[], &["0.0.0.0:8503"]), "xds bootstrap -ca-file=/etc/ca.pem");
    let server = &file["xds_servers"][0];
    assert_eq!(server["server_uri"], "127.0.0.1:8503");
    assert_eq!(server["channel_creds"], json!([{ "type": "tls", "config": { "ca_certificate_file": "/etc/ca.pem" } }]));
}

#[test]
fn grpcs_file_gets_no_token_of_an_operator() {
    let mut terminal = plain_agent();
    assert_refused(&mut terminal, "xds bootstrap -token=admin", "administrator's token");
    assert_refused(&mut terminal, "xds bootstrap -token=admin-by-role", "administrator's token");
    assert!(printed(&mut terminal, "xds bootstrap -token=unknown").1.contains("unchecked"));
    terminal.vars = vec![("CONSUL_HTTP_TOKEN".into(), "app".into())];
    assert_refused(&mut terminal, "xds bootstrap", "-token-file");
    assert_eq!(printed(&mut terminal, "xds bootstrap -token=").0["node"], json!({ "id": "grpc" }));
}

#[test]
fn a_port_is_never_guessed_and_tls_never_dropped() {
    for command in ["xds bootstrap", "connect envoy -proxy-id=web-proxy -bootstrap"] {
        assert_refused(&mut agent(&[], &[]), command, "set ports.grpc = 8502");
        for (flags, reason) in [
            ("-grpc-ca-file=ca.pem", "set ports.grpc_tls = 8503"),
            ("-grpc-ca-file=ca.pem -grpc-addr=http://a:8502", "has no TLS"),
            ("-grpc-addr=a", "has no port"),
        ] {
            assert_refused(&mut plain_agent(), &format!("{command} {flags}"), reason);
        }
    }
}

#[test]
fn clients_have_one_row_each_and_then_their_rejections() {
    let (out, err, code) = plain_agent().run(&["xds", "clients"]);
    assert_eq!((err.as_str(), code), ("", ExitCode::SUCCESS));
    let lines = Vec::from_iter(out.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")));
    let expected = [
        "Name Kind Program Address Since Rejected",
        "shop forged grpc Go ::1 noon 0",
        "web sidecar envoy ::1 noon 1",
        "",
        "web at ::1 has rejected version 7 of Listener:",
        "the port",
        "is in use",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn envoys_file_follows_nomads_command_line() {
    let line = "connect envoy -grpc-addr unix://tmp/grpc.sock -admin-bind 127.0.0.2:19001 -address 127.0.0.1:19101 \
        -proxy-id web-proxy -bootstrap -token app -namespace default";
    let (file, warnings) = printed(&mut plain_agent(), line);
    assert_eq!(warnings, "");
    assert_eq!(file["node"], json!({ "id": "web-proxy", "cluster": "web", "metadata": { "sidecar": true } }));
    assert_eq!(file["admin"]["address"]["socket_address"], json!({ "address": "127.0.0.2", "port_value": 19001 }));
    let resources = &file["static_resources"];
    let agent = &resources["clusters"][0]["load_assignment"]["endpoints"][0]["lb_endpoints"][0]["endpoint"];
    assert_eq!(agent["address"], json!({ "pipe": { "path": "tmp/grpc.sock" } }));
    assert_eq!(resources["listeners"][0]["address"]["socket_address"]["port_value"], 19101);
    assert_eq!(resources["secrets"][0]["generic_secret"]["secret"]["inline_string"], "app");
    let tags = file["stats_config"]["stats_tags"].as_array().unwrap();
    assert!(tags.contains(&json!({ "tag_name": "job", "fixed_value": "shop" })), "{tags:?}");

    let (_, warnings) = printed(&mut plain_agent(), &line.replace("-token app", "-token admin"));
    assert!(warnings.contains("administrator's token"), "{warnings}");
}

#[test]
fn what_envoy_would_not_get_is_refused_with_its_name() {
    for (flags, reason) in [
        ("-proxy-id=web-proxy -gateway=mesh", "-gateway is not supported"),
        ("-proxy-id=web-proxy -register", "-register is not supported"),
        ("-proxy-id=web-proxy -namespace=team", "-namespace is not supported"),
        ("-proxy-id=web-proxy -envoy-version=1.20.1", "too old"),
        ("-proxy-id=web-proxy -grpc-addr=https://a:8503", "-grpc-ca-file"),
        ("-proxy-id=templated", "envoy_bootstrap_json_tpl"),
        ("-proxy-id=web", "use -sidecar-for"),
        ("-proxy-id=late", "register it first"),
        ("-stale", "-sidecar-for or -proxy-id"),
    ] {
        assert_refused(&mut plain_agent(), &format!("connect envoy -bootstrap {flags}"), reason);
    }
    let (_, warning) = printed(&mut plain_agent(), "connect envoy -bootstrap -proxy-id=traced");
    assert!(warning.contains("envoy_tracing_json"), "{warning}");
    printed(&mut plain_agent(), "connect envoy -bootstrap -proxy-id=templated -no-central-config");
}
