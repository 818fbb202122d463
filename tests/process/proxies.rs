//! A reverse proxy or NAT is between a client and the agent.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use quorate_agent::config::JoinToken;

use super::etcd::Etcd;
use crate::support::{Cluster, HANG, program, stderr, web_server};

#[test]
fn every_endless_response_tells_nginx_not_to_buffer_it() {
    let etcd = Etcd::start(&[]);
    let head = |to: SocketAddr, target: &str, body: &str| {
        let mut stream = TcpStream::connect(to).unwrap();
        stream.set_read_timeout(Some(HANG)).unwrap();
        write!(stream, "{target} HTTP/1.0\r\nHost: {to}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
        Vec::from_iter(BufReader::new(stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()))
    };
    for head in [
        head(etcd.agent.http, "GET /v1/watch", ""),
        head(etcd.agent.http, "GET /v1/agent/monitor", ""),
        head(etcd.port, "POST /v3/watch", r#"{"create_request": {"key": "YQ=="}}"#),
    ] {
        assert!(head.iter().any(|line| line.eq_ignore_ascii_case("x-accel-buffering: no")), "{head:?}");
    }
}

#[test]
fn a_command_gives_a_proxy_its_password_beside_the_token() {
    let proxy = web_server(|head| {
        let has = |header: &str| head.lines().any(|line| line == header);
        let is_known = has("authorization: Basic YW5uOnNlOmNyZXQ=") && has("x-consul-token: root");
        let status = if is_known { "200 OK" } else { "401 Unauthorized" };
        format!("HTTP/1.1 {status}\r\nContent-Length: 4\r\n\r\ntrue").into()
    });
    let put = |credentials: &str| {
        let mut command = Command::new(program());
        command.args(["kv", "put", &format!("-http-addr={proxy}"), "-token=root", "k", "v"]);
        command.env("QUORATE_CONTEXTS", "/dev/null").env("CONSUL_HTTP_AUTH", credentials).output().unwrap()
    };
    assert_eq!(stderr(&put("ann:se:cret")), "");
    assert!(stderr(&put("ann:wrong")).contains("401"));
}

#[test]
fn only_the_join_token_of_another_datacenter_has_the_wan_address() {
    let cluster = Cluster::init(&["-advertise-wan=127.0.3.1"]);
    let (client, port) = (cluster.client(), cluster.ports[0].server);
    let addresses = |query: &str| {
        let created = client.put(&format!("/v1/operator/join-token{query}"), r#"{"Server": true}"#);
        created["Token"].as_str().unwrap().parse::<JoinToken>().unwrap().addresses
    };
    assert_eq!(addresses(""), [format!("127.0.0.1:{port}")]);
    assert_eq!(addresses("?for-datacenter=dc2"), [format!("127.0.3.1:{port}"), format!("127.0.0.1:{port}")]);
}
