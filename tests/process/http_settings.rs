//! `http_config`: blocked paths, networks that may write, and additional headers.

use crate::support::{Agent, quorate, stderr};

#[test]
fn what_is_closed_stays_closed_and_every_answer_has_the_operators_headers() {
    let hcl = r#"http_config {
        block_endpoints = ["/v1/kv/secret", "/v1/event/"]
        response_headers = { "X-Frame-Options" = "DENY", "Content-Type" = "text/html", "X-Site" = "Zürich" }
    }"#;
    let agent = Agent::start(&["-dev", &format!("-hcl={hcl}")]);
    for (method, path, status) in [
        ("PUT", "/v1/kv/open", 200),
        ("PUT", "/v1/kv/secret/a", 403),
        ("GET", "/v1/kv/%73ecret/a", 403),
        ("PUT", "/v1/event/fire/deploy", 403),
        ("GET", "/v1/kv/open", 200),
        ("GET", "/v1/nothing", 404),
    ] {
        let response = agent.request(method, path, b"");
        assert_eq!(response.status, status, "{method} {path}: {}", response.text());
        assert_eq!(response.header("X-Frame-Options"), Some("DENY"), "{method} {path}");
    }
    assert_eq!(agent.get("/v1/kv/open").header("Content-Type"), Some("application/json"), "what it says itself counts");
    assert_eq!(agent.get("/v1/kv/open").header("X-Site"), Some("Zürich"));
}

#[test]
fn only_clients_of_some_networks_may_write() {
    let agent = Agent::start(&["-dev", "-allow-write-http-from=10.0.0.0/8"]);
    for (method, path) in [("PUT", "/v1/kv/a"), ("DELETE", "/v1/kv/a"), ("PUT", "/v1/txn"), ("POST", "/v1/query")] {
        let refused = agent.request(method, path, b"[]");
        assert!(refused.status == 403 && refused.text().contains("allow_write_http_from"), "{}", refused.text());
    }
    assert_eq!(agent.get("/v1/kv/a").status, 404, "everybody may read");
    let agent = Agent::start(&["-dev", "-allow-write-http-from=10.0.0.0/8", "-allow-write-http-from=127.0.0.1/32"]);
    assert_eq!(agent.put("/v1/kv/a", "1").status, 200);
}

#[test]
fn settings_that_would_protect_nothing_are_refused() {
    for (hcl, says) in [
        (r#"allow_write_http_from = ["10.0.0.0/33"]"#, "\"10.0.0.0/33\" is not a network, such as 10.0.0.0/8"),
        (r#"block_endpoints = ["v1/kv"]"#, "\"v1/kv\" is not the beginning of a path"),
        (r#"response_headers = { "Content-Length" = "1" }"#, "cannot be set, because it depends on the answer"),
        (r#"response_headers = { "a b" = "1" }"#, "is not the name of a header"),
    ] {
        let refused = quorate(&["agent", "-dev", "-http-port=0", &format!("-hcl=http_config {{ {hcl} }}")]);
        assert_eq!(refused.status.code(), Some(1), "{hcl}");
        assert!(stderr(&refused).contains(says), "{hcl}: {}", stderr(&refused));
    }
}
