//! DNS over real sockets: datagrams, connections, other name servers, and invalid messages.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::time::Duration;

use bytes::Bytes;
use domain::base::iana::{Rcode, Rtype};
use domain::base::name::ParsedName;
use domain::base::{Message, MessageBuilder, Name};
use domain::rdata::{A, Ptr, Srv};

use crate::support::{Agent, Cluster, free_port, quorate, stderr, stdout, wait_until};

const TIMEOUT: Duration = Duration::from_secs(20);

fn question(name: &str, kind: Rtype) -> Vec<u8> {
    let mut message = MessageBuilder::new_bytes().question();
    message.header_mut().set_id(99);
    message.push((name.parse::<Name<Bytes>>().unwrap(), kind)).unwrap();
    message.finish().to_vec()
}

/// Asks in a datagram. Repeats it, because a datagram can be lost.
pub(super) fn ask(port: u16, name: &str, kind: Rtype) -> Message<Bytes> {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut buffer = vec![0; 65_535];
    socket.send_to(&question(name, kind), ("127.0.0.1", port)).unwrap();
    let len = socket.recv(&mut buffer).unwrap();
    Message::from_octets(Bytes::copy_from_slice(&buffer[..len])).unwrap()
}

fn ask_over(stream: &mut TcpStream, name: &str, kind: Rtype) -> Message<Bytes> {
    let question = question(name, kind);
    stream.write_all(&u16::try_from(question.len()).unwrap().to_be_bytes()).unwrap();
    stream.write_all(&question).unwrap();
    let mut len = [0; 2];
    stream.read_exact(&mut len).unwrap();
    let mut reply = vec![0; usize::from(u16::from_be_bytes(len))];
    stream.read_exact(&mut reply).unwrap();
    Message::from_octets(Bytes::from(reply)).unwrap()
}

pub(super) fn addresses(reply: &Message<Bytes>) -> Vec<Ipv4Addr> {
    let mut found: Vec<_> =
        reply.answer().unwrap().limit_to::<A>().map(|record| record.unwrap().data().addr()).collect();
    found.sort();
    found
}

fn register(agent: &Agent, count: u8) {
    for number in 1..=count {
        let service = r#"{"Service": "web", "Port": 80}"#;
        let body = format!(r#"{{"Node": "m{number}", "Address": "10.0.0.{number}", "Service": {service}}}"#);
        assert_eq!(agent.put("/v1/catalog/register", body).status, 200);
    }
}

#[test]
fn what_is_registered_is_found_whatever_else_is_sent() {
    let port = free_port();
    let agent = Agent::start(&["-dev", &format!("-dns-port={port}")]);
    register(&agent, 5);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for length in [0, 1, 11, 12, 40, 600, 9000] {
        for byte in [0, 0x3f, 0xc0, 0xff] {
            socket.send_to(&vec![byte; length], ("127.0.0.1", port)).unwrap();
        }
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let _ = stream.write_all(&vec![0xff; length]);
    }
    assert_eq!(addresses(&ask(port, "web.service.consul", Rtype::A)).len(), 3);
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    for _ in 0..3 {
        let all = ask_over(&mut stream, "web.service.consul", Rtype::SRV);
        let services = all.answer().unwrap().limit_to::<Srv<ParsedName<_>>>();
        assert_eq!(services.filter(|record| record.as_ref().unwrap().data().port() == 80).count(), 5);
    }
    assert_eq!(ask(port, "nobody.service.consul", Rtype::A).header().rcode(), Rcode::NXDOMAIN);
    assert!(agent.log().contains(&format!("127.0.0.1:{port} (DNS)")), "{}", agent.log());
}

#[test]
fn other_name_servers_are_asked_for_names_that_are_not_ours() {
    let (far, near) = (free_port(), free_port());
    let lab = Agent::start(&["-dev", "-domain=lab", &format!("-dns-port={far}")]);
    register(&lab, 1);
    // The first name server does not exist.
    let recursors = ["-recursor=127.0.0.1:1".into(), format!("-recursor=127.0.0.1:{far}")];
    let agent = Agent::start(&["-dev", &format!("-dns-port={near}"), &recursors[0], &recursors[1]]);
    assert_eq!(addresses(&ask(near, "m1.node.lab", Rtype::A)), [Ipv4Addr::new(10, 0, 0, 1)]);
    let mut stream = TcpStream::connect(("127.0.0.1", near)).unwrap();
    assert_eq!(addresses(&ask_over(&mut stream, "m1.node.lab", Rtype::A)), [Ipv4Addr::new(10, 0, 0, 1)]);
    assert_eq!(agent.put("/v1/catalog/register", r#"{"Node": "alias", "Address": "m1.node.lab"}"#).status, 200);
    assert_eq!(addresses(&ask(near, "alias.node.consul", Rtype::A)), [Ipv4Addr::new(10, 0, 0, 1)]);
    assert_eq!(ask(near, "example.com", Rtype::A).header().rcode(), Rcode::SERVFAIL);
}

#[test]
fn a_silent_recursor_cannot_take_the_room_of_all_questions() {
    let (recursor, port) = (UdpSocket::bind("127.0.0.1:0").unwrap(), free_port());
    recursor.set_read_timeout(Some(TIMEOUT)).unwrap();
    let flags = [format!("-dns-port={port}"), format!("-recursor={}", recursor.local_addr().unwrap())];
    let agent = Agent::start(&["-dev", &flags[0], &flags[1], r#"-hcl=dns_config { recursor_timeout = "1m" }"#]);
    agent.put("/v1/agent/service/register", r#"{"Name": "db", "Address": "db.example.com"}"#);
    let client = UdpSocket::bind("127.0.0.1:0").unwrap();
    for _ in 0..768 {
        client.send_to(&question("example.com", Rtype::A), ("127.0.0.1", port)).unwrap();
        recursor.recv(&mut [0; 512]).unwrap();
    }
    assert_eq!(ask(port, "example.com", Rtype::A).header().rcode(), Rcode::SERVFAIL);
    assert_eq!(ask(port, "db.service.consul", Rtype::A).header_counts().ancount(), 1, "the alias alone");
}

#[test]
fn settings_are_read_again_while_names_are_answered() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let file = dir.path().join("dns.json");
    let write = |ttl| std::fs::write(&file, format!(r#"{{"dns_config": {{"node_ttl": "{ttl}s"}}}}"#)).unwrap();
    write(5);
    let agent = Agent::start(&["-dev", &format!("-dns-port={port}"), "-config-file", file.to_str().unwrap()]);
    register(&agent, 1);
    let ttl = || ask(port, "m1.node.consul", Rtype::A).answer().unwrap().next().unwrap().unwrap().ttl().as_secs();
    assert_eq!(ttl(), 5);
    write(9);
    agent.signal("HUP");
    wait_until("the new time to live", || ttl() == 9);
}

#[test]
fn an_address_that_cannot_be_used_is_named_with_its_setting() {
    let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let (http, dns) = (format!("-http-port={}", free_port()), format!("-dns-port={port}"));
    let output = quorate(&["agent", "-dev", "-server-port=0", "-serf-lan-port=0", &http, &dns]);
    let text = stdout(&output) + &stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains(&format!("127.0.0.1:{port}")) && text.contains("ports.dns"), "{text}");
}

/// Starts a server, and a client agent with these flags. Also returns the DNS port of the client agent.
fn server_and_host(both: &[&str], flags: &[&str]) -> (Cluster, Agent, u16) {
    let cluster = Cluster::dev(both);
    // It waits for the server. Without one, it would send reverse lookups to its recursors at once.
    let host = cluster.host("h", flags);
    let port = host.port("dns");
    (cluster, host, port)
}

#[test]
fn the_long_settings_of_a_client_agent_count_for_every_question() {
    let ttls = r#"-hcl=dns_config { service_ttl { a = "1s", b = "2s", c = "3s", d = "4s", consul = "77s" } }"#;
    let (cluster, _host, port) = server_and_host(&[], &[ttls]);
    wait_until("the server's service", || cluster[0].get("/v1/catalog/service/consul").json() != serde_json::json!([]));
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(crate::support::HANG)).unwrap();
    let question = b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x06consul\x07service\x06consul\0\0\x01\0\x01";
    // The first question brings the settings to the server, and the second only their fingerprint.
    for _ in 0..2 {
        let mut answer = [0; 512];
        socket.send_to(question, ("127.0.0.1", port)).unwrap();
        let length = socket.recv(&mut answer).unwrap();
        let record = [0, 0, 0, 77, 0, 4, 127, 0, 0, 1];
        assert!(answer[..length].windows(record.len()).any(|bytes| bytes == record), "{:?}", &answer[..length]);
    }
}

#[test]
fn a_client_agent_needs_no_server_for_the_names_of_recursors() {
    let far = free_port();
    let lab = Agent::start(&["-dev", "-domain=lab", &format!("-dns-port={far}")]);
    register(&lab, 1);
    let (cluster, _host, port) = server_and_host(&[], &[&format!("-recursor=127.0.0.1:{far}")]);
    register(&cluster[0], 1);
    let owner = || {
        let reply = ask(port, "1.0.0.10.in-addr.arpa", Rtype::PTR);
        let record = reply.answer().unwrap().limit_to::<Ptr<ParsedName<_>>>().next();
        record.map(|record| record.unwrap().data().ptrdname().to_string())
    };
    assert_eq!(owner().as_deref(), Some("m1.node.dc1.consul"));
    assert_eq!(addresses(&ask(port, "m1.node.consul", Rtype::A)).len(), 1);
    for outage in ["STOP", "KILL"] {
        cluster[0].signal(outage);
        assert_eq!(addresses(&ask(port, "m1.node.lab", Rtype::A)), [Ipv4Addr::new(10, 0, 0, 1)]);
        assert_eq!(owner().as_deref(), Some("m1.node.dc1.lab"));
    }
    assert_eq!(ask(port, "m1.node.consul", Rtype::A).header().rcode(), Rcode::SERVFAIL, "the cache is off");
}

#[test]
fn the_cache_answers_without_a_server_but_only_for_its_token() {
    let acl = r#"-hcl=acl { enabled = true default_policy = "allow" tokens { agent_recovery = "recovery" } }"#;
    let (mut cluster, host, port) = server_and_host(&[acl], &["-hcl=dns_config { use_cache = true }"]);
    for count in [1, 2] {
        register(&cluster[0], count);
        assert_eq!(addresses(&ask(port, "web.service.consul", Rtype::A)).len(), usize::from(count));
    }
    cluster[0].signal("STOP");
    let cached = ask(port, "WeB.service.consul", Rtype::A);
    assert_eq!(addresses(&cached).len(), 2);
    assert_eq!(cached.sole_question().unwrap().qname().to_string(), "WeB.service.consul");
    cluster.kill(0);
    assert_eq!(host.put("/v1/agent/reload?token=recovery", "").status, 200);
    assert_eq!(addresses(&ask(port, "web.service.consul", Rtype::A)).len(), 2);
    assert_eq!(ask(port, "m1.node.consul", Rtype::A).header().rcode(), Rcode::SERVFAIL);
    assert_eq!(host.put("/v1/agent/token/default?token=recovery", r#"{"Token": "other"}"#).status, 200);
    assert_eq!(ask(port, "web.service.consul", Rtype::A).header().rcode(), Rcode::SERVFAIL);
}

#[test]
fn the_answer_to_a_prepared_query_is_reused_up_to_cache_max_age() {
    for (max_age, with_server, without) in [("1h", 1, 1), ("1ns", 2, 0)] {
        let cache = format!(r#"-hcl=dns_config {{ use_cache = true cache_max_age = "{max_age}" }}"#);
        let (mut cluster, _host, port) = server_and_host(&[], &[&cache]);
        let query = br#"{"Name": "web", "Service": {"Service": "web"}}"#;
        assert_eq!(cluster[0].request("POST", "/v1/query", query).status, 200);
        let found =
            || ["web.query.consul", "web.service.consul"].map(|name| addresses(&ask(port, name, Rtype::A)).len());
        register(&cluster[0], 1);
        assert_eq!(found(), [1, 1]);
        register(&cluster[0], 2);
        assert_eq!(found(), [with_server, 2], "{max_age}");
        cluster.kill(0);
        assert_eq!(found(), [without, 2], "{max_age}");
    }
}
