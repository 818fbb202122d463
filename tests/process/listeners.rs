//! Sockets, and requests as other clients send them.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use crate::support::{Agent, Connection, quorate, raw_request, stdout};

#[test]
fn the_api_is_served_on_a_unix_socket_with_its_mode() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("http.sock");
    let url = format!("unix://{}", socket.display());
    let settings = json!({"addresses": {"http": format!("127.0.0.1 {url}")}, "unix_sockets": {"mode": "0660"}});
    // The second agent finds the socket of the first.
    for value in ["1", "2"] {
        let agent = Agent::start(&["-dev", &format!("-hcl={settings}")]);
        agent.put("/v1/kv/a", value);
        assert_eq!(stdout(&quorate(&["kv", "get", &format!("-http-addr={url}"), "a"])).trim(), value);
        assert_eq!(socket.metadata().unwrap().permissions().mode() & 0o777, 0o660);
    }
}

#[test]
fn a_request_may_have_quotes_and_be_followed_by_a_half_close() {
    let agent = Agent::start(&["-dev", "-node=n1"]);
    let request = b"GET /v1/agent/members?filter=Name==\"n1\" HTTP/1.1\r\nHost: localhost\r\n\r\n";
    let response = raw_request(agent.http, request).unwrap();
    assert_eq!(response.json()[0]["Name"], "n1");
    assert!(response.header("Date").unwrap().ends_with(" GMT"));

    let mut connection = Connection::open(agent.http).unwrap();
    assert_eq!(connection.request("PUT", "/v1/kv/a", b"0").unwrap().status, 200);
    assert_eq!(connection.request("GET", "/v1/agent/members?filter=Name==\"n1\"", b"").unwrap().status, 200);

    let (mut stream, mut response) = (TcpStream::connect(agent.http).unwrap(), String::new());
    stream.write_all(b"PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n1").unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200") && response.trim_end().ends_with("true"), "{response}");
}
