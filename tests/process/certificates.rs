//! Certificates that other tools have made (`certificates/make`), and those that agents get from servers.

use serde_json::json;

use crate::support::{Agent, free_port, quorate, stderr, wait_until};

fn file(name: &str) -> String {
    format!("{}/tests/process/certificates/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// An agent with this certificate, and the flag that reaches its HTTPS port. It verifies clients if `checks` is set.
fn serving(name: &str, checks: bool) -> (Agent, String) {
    let port = free_port();
    let https = json!({"cert_file": file(&format!("{name}.crt")), "key_file": file(&format!("{name}.key")),
        "ca_file": file("ca.crt"), "verify_incoming": checks});
    let settings = json!({"ports": {"https": port}, "tls": {"https": https}});
    (Agent::start(&["-dev", &format!("-hcl={settings}")]), format!("-http-addr=https://127.0.0.1:{port}"))
}

fn members(flags: &[&str]) -> Result<(), String> {
    let output = quorate(&[&["members"], flags].concat());
    if output.status.success() { Ok(()) } else { Err(stderr(&output)) }
}

#[test]
fn unusual_servers_are_accepted_only_from_their_own_authority_and_under_their_own_name() {
    for name in ["self-signed", "p521", "sha512", "policies", "no-public-part"] {
        let (_agent, address) = serving(name, false);
        let mut authorities = ["ca.crt", "self-signed.crt"].map(|name| format!("-ca-file={}", file(name)));
        authorities.rotate_left((name == "self-signed").into());
        let [own, other] = &authorities;
        assert_eq!(members(&[&address, own]), Ok(()), "{name}");
        assert!(members(&[&address, other]).is_err(), "{name}");
        assert!(members(&[&address, own, "-tls-server-name=other"]).is_err(), "{name}");
    }
}

#[test]
fn unusual_clients_are_accepted_and_weak_or_foreign_ones_are_not() {
    let (_agent, address) = serving("p521", true);
    let authorities = tempfile::tempdir().unwrap();
    std::fs::create_dir(authorities.path().join("below")).unwrap();
    std::fs::copy(file("ca.crt"), authorities.path().join("below/ca.crt")).unwrap();
    let accepted = |name: &str| {
        let shown = [format!("-client-cert={}.crt", file(name)), format!("-client-key={}.key", file(name))];
        members(&[&address, &format!("-ca-path={}", authorities.path().display()), &shown[0], &shown[1]]).is_ok()
    };
    assert_eq!(["version-1", "p521", "sha512", "policies"].map(accepted), [true; 4]);
    assert_eq!(["sha1", "unknown-extension", "self-signed"].map(accepted), [false; 3]);
}

#[test]
fn a_client_agent_gets_its_certificate_with_the_right_to_its_node() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    for args in [&["tls", "ca", "create"][..], &["tls", "cert", "create", "-server"]] {
        let mut command = std::process::Command::new(crate::support::program());
        assert!(command.current_dir(&dir).args(args).output().unwrap().status.success());
    }
    let (gossip, https, ca) = (free_port(), free_port(), path("consul-agent-ca.pem"));
    let own = json!({"ca_file": ca, "cert_file": path("dc1-server-consul-0.pem"), "key_file": path("dc1-server-consul-0-key.pem")});
    let settings = json!({
        "auto_encrypt": {"allow_tls": true},
        "acl": {"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "root"}},
        "tls": {"defaults": own, "internal_rpc": {"verify_incoming": true, "verify_outgoing": true, "verify_server_hostname": true}},
    });
    let server = Agent::start(&["-dev", &format!("-serf-lan-port={gossip}"), &format!("-hcl={settings}")]);
    let settings = json!({
        "auto_encrypt": {"tls": true}, "ports": {"https": https}, "data_dir": path("data"), "node_name": "guest",
        "bind_addr": "127.0.0.1", "retry_join": [format!("127.0.0.1:{gossip}")],
        "acl": {"enabled": true, "default_policy": "deny", "tokens": {"agent": "30000000-0000-4000-8000-000000000001"}},
        "tls": {"defaults": {"ca_file": ca}, "internal_rpc": {"verify_outgoing": true, "verify_server_hostname": true}},
    });
    let client = Agent::spawn(&[&format!("-hcl={settings}")]);
    wait_until("the refusal", || client.log().contains("this agent gets no certificate"));
    let token = json!({"SecretID": settings["acl"]["tokens"]["agent"], "NodeIdentities": [{"NodeName": "guest", "Datacenter": "dc1"}]});
    assert_eq!(server.put("/v1/acl/token?token=root", token.to_string()).status, 200);
    wait_until("a write over HTTPS", || {
        let roots = server.get("/v1/agent/connect/ca/roots").json();
        std::fs::write(path("root.pem"), roots["Roots"][0]["RootCert"].as_str().unwrap_or_default()).unwrap();
        let (address, root) =
            (format!("-http-addr=https://127.0.0.1:{https}"), format!("-ca-file={}", path("root.pem")));
        quorate(&["kv", "put", &address, &root, "-token=root", "a", "1"]).status.success()
    });
    assert!(!server.get("/v1/agent/connect/ca/roots").text().contains("PRIVATE"));
}
