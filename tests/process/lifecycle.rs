//! Definitions that a server refuses, and still starts with.

use serde_json::json;

use crate::support::{Agent, wait_until};

#[test]
fn the_service_id_of_a_server_is_reserved() {
    let service = r#"-hcl=service { name = "consul" port = 1 } check { name = "ui" service_id = "consul" ttl = "1h" }"#;
    let server = Agent::start(&["-dev", service]);
    wait_until("the warning", || server.log().contains("give the service another ID"));
    let refused = server.put("/v1/agent/service/register", r#"{"ID": "Consul", "Name": "ui"}"#);
    assert_eq!((refused.status, refused.text().contains("another ID")), (400, true), "{}", refused.text());
    assert_eq!(server.get("/v1/agent/services").json(), json!({}));
    assert_eq!(server.put("/v1/agent/service/register", r#"{"ID": "ui", "Name": "consul"}"#).status, 200);
}

#[test]
fn an_invalid_resolver_is_refused_and_left_out_of_a_configuration() {
    let resolver = json!({"Kind": "service-resolver", "Name": "web", "LoadBalancer": {"Policy": "bogus"}});
    let entries = r#"-hcl=config_entries { bootstrap = [
        { kind = "service-resolver" name = "web" load_balancer { policy = "bogus" } },
        { kind = "service-resolver" name = "zoo" }] }"#;
    let server = Agent::start(&["-dev", entries]);
    wait_until("the valid entry", || server.get("/v1/config/service-resolver/zoo").status == 200);
    assert!(server.log().contains("an entry is left out"), "{}", server.log());
    assert_eq!(server.put("/v1/config", resolver.to_string()).status, 500);
    assert_eq!(server.get("/v1/config/service-resolver/web").status, 404);
}
