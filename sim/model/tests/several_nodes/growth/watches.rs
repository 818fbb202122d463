//! Every kind of watch for one name, in three protocols. The blocking queries come from the table of routes.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::FutureExt;
use quorate_node::http::routes;
use quorate_node::world::BoxStream;
use quorate_node::zookeeper::wire::{ConnectHandshake, opcode};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::rows::base64;
use crate::Checked;
use crate::testbed::{MANAGEMENT, Testbed, ip};
use crate::zookeeper::Session;

const NO_NODE: i32 = -101;
/// No row has it.
pub const ID: &str = "0f0f0f0f-0000-4000-8000-000000000000";

/// The path of a route for the rows of a name.
pub fn path(route: &str, name: &str) -> String {
    let Some((before, rest)) = route.split_once('{') else { return route.into() };
    let (variable, after) = rest.split_once('}').unwrap();
    let value = match variable.trim_start_matches('*') {
        "prefix" => format!("{name}/"),
        "entry" => format!("service-defaults/{name}"),
        "state" => "critical".into(),
        "id" | "accessor" => ID.into(),
        _ => name.into(),
    };
    format!("{before}{value}{after}")
}

/// A watch over HTTP.
pub struct Watch {
    node: &'static str,
    pub target: String,
    /// Only requests to etcd's gateway have one.
    body: Value,
}

/// All watches over HTTP for the rows of a name.
pub fn all(name: &str) -> Vec<Watch> {
    let blocking = routes::all().filter(|route| route.method == "GET" && route.declares("index"));
    let of_name = blocking.map(|route| path(route.path, name) + "?").filter(|target| target.contains(name));
    let others = [
        format!("/v1/kv/{name}/?recurse"),
        format!("/v1/folder/content/{name}/?host={name}"),
        format!("/v1/connect/intentions/match?by=destination&name={name}"),
        format!("/v1/watch?prefix={name}/"),
    ];
    // A certificate waits for its expiry, and not for rows.
    let targets = of_name.filter(|target| !target.contains("/leaf/")).chain(others);
    let mut all = Vec::from_iter(targets.map(|target| Watch { node: "s1", target, body: Value::Null }));
    for target in [format!("/v1/health/service/{name}?passing"), format!("/v1/kv/{name}?")] {
        all.push(Watch { node: "a1", target, body: Value::Null });
    }
    let range = json!({"key": base64(&format!("{name}/")), "range_end": base64(&format!("{name}0"))});
    for (target, body) in [
        ("/v3/watch", json!({"create_request": {"key": base64(&format!("{name}/key"))}})),
        ("/v3/watch", json!({"create_request": range})),
        ("/v3/election/observe", json!({"name": base64(name)})),
    ] {
        all.push(Watch { node: "s1", target: target.into(), body });
    }
    all
}

/// The connection of a watch. Nobody reads it meanwhile, so it wakes no task of the test.
pub struct Watcher {
    pub target: String,
    stream: BoxStream,
}

impl Watch {
    pub fn get(node: &'static str, target: &str) -> Watch {
        Watch { node, target: target.into(), body: Value::Null }
    }

    /// Waits for a change after this index.
    pub async fn start(self, t: &Testbed, index: u64) -> Watcher {
        let Watch { node, target, body } = self;
        let (port, head, body) = match body {
            Value::Null => {
                (8500, format!("GET {target}&index={index}&wait=10m HTTP/1.1\r\nX-Consul-Token"), String::new())
            }
            body => (2379, format!("POST {target} HTTP/1.1\r\nAuthorization"), body.to_string()),
        };
        let address = SocketAddr::new(ip(node), port);
        let request =
            format!("{head}: {MANAGEMENT}\r\nHost: {address}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let mut stream = t.world.net.connect(address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        t.world.sleep(Duration::from_nanos(10)).await;
        let mut watcher = Watcher { target, stream };
        let first = watcher.received();
        assert!(first.is_empty() || watcher.is_stream() && first.starts_with("HTTP/1.1 200"), "{request} gets {first}");
        watcher
    }
}

impl Watcher {
    pub fn is_stream(&self) -> bool {
        self.target.starts_with("/v1/watch") || self.target.starts_with("/v3/")
    }

    /// What has arrived since the last call.
    pub fn received(&mut self) -> String {
        let mut bytes = Vec::new();
        tokio::task::coop::unconstrained(self.stream.read_to_end(&mut bytes)).now_or_never();
        String::from_utf8_lossy(&bytes).into()
    }
}

/// A session of ZooKeeper's protocol that needs no ping during the test.
pub async fn session(t: &Testbed) -> Checked<Session<'_>> {
    let hello = ConnectHandshake { timeout: i32::MAX, password: vec![0; 16], ..ConnectHandshake::default() };
    let mut session = Session::open(t, "s1", Some(&hello)).await?;
    session.log_in(MANAGEMENT).await?;
    Ok(session)
}

/// A session with each kind of watch on the znodes of a name.
pub async fn znodes<'a>(t: &'a Testbed, name: &str) -> Checked<Session<'a>> {
    let mut session = session(t).await?;
    let path = format!("/{name}");
    session.expect(NO_NODE, opcode::EXISTS, |out| out.bytes(format!("{path}/new")).flag(true)).await?;
    for read in [opcode::GET_DATA, opcode::GET_CHILDREN] {
        session.expect(0, read, |out| out.bytes(&path).flag(true)).await?;
    }
    for is_recursive in [0, 1] {
        session.expect(0, opcode::ADD_WATCH, |out| out.bytes(&path).int(is_recursive)).await?;
    }
    Ok(session)
}
