//! Connects fleets of clients in each protocol, and measures what one of their clients takes besides its charges.
//!
//! Each client has a connection and a token of its own, and all tokens share a large role. A fleet is first *idle*. Then its keys
//! change while it reads nothing, so it is *frozen*.

use std::sync::Arc;

use quorate_budget::budget::charged::charged_bytes;
use quorate_model::script::notation::protobuf;
use quorate_node::world::BoxStream;
use quorate_node::zookeeper::wire::{ConnectHandshake, JuteWriter, opcode};
use quorate_testkit::machine::Site;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::Client;
use crate::findings::Findings;
use crate::meter::measure;
use crate::script::Step;
use crate::server::Server;

const CLIENTS: usize = 50;
const WATCHES: usize = 16;
const CHANGES: usize = 300;
/// What the plan has for a connection, and for a stream or a wait: `CONNECTION_MEMORY` and `WAIT_MEMORY` of the product.
const PLANNED: [usize; 2] = [64 << 10, 8 << 10];
/// A frozen client also fills the allowances and the buffers of its connection, and the buffer of the network.
const FROZEN: usize = 384 << 10;

struct Fleet {
    name: &'static str,
    port: u16,
    /// What a client with this token sends.
    opening: fn(&str) -> Vec<u8>,
    /// The streams and waits that the budgets count for each client.
    waits: usize,
    /// The step that changes what it watches.
    change: &'static str,
}

const PUT: &str = "PUT /v1/kv/watched <n><x:1000>";
const ETCD_PUT: &str = r#"POST /v3/kv/put {"key": "<base64:watched>", "value": "<base64:<n><x:1000>>"}"#;

const FLEETS: [Fleet; 6] = [
    Fleet {
        name: "an open connection",
        port: 8500,
        opening: |it| http("GET /v1/kv/watched", it, ""),
        waits: 0,
        change: PUT,
    },
    Fleet {
        name: "a blocking query",
        port: 8500,
        opening: |token| http("GET /v1/kv/watched?index=99999999", token, ""),
        waits: 1,
        change: PUT,
    },
    Fleet {
        name: "an event stream",
        port: 8500,
        opening: |token| http("GET /v1/watch?prefix=watched", token, ""),
        waits: 1,
        change: PUT,
    },
    Fleet {
        name: "a watch of etcd's gateway",
        port: 2379,
        opening: |token| http("POST /v3/watch", token, r#"{"create_request": {"key": "d2F0Y2hlZA=="}}"#),
        waits: 2,
        change: ETCD_PUT,
    },
    Fleet { name: "16 watch streams of gRPC", port: 2379, opening: grpc, waits: 2 * WATCHES, change: ETCD_PUT },
    Fleet {
        name: "a session of ZooKeeper with 16 watches",
        port: 2181,
        opening: zookeeper,
        waits: 0,
        change: r#"ZK 1/create {"path": "/<n><x:1000>", "data": "", "acl": [{"rights": 31, "scheme": "world", "id": "anyone"}], "flags": 0}"#,
    },
];

fn http(line: &str, token: &str, body: &str) -> Vec<u8> {
    let headers = format!("Host: localhost\r\nAuthorization: Bearer {token}\r\nContent-Length: {}", body.len());
    format!("{line} HTTP/1.1\r\n{headers}\r\n\r\n{body}").into()
}

/// The bare frames, because the memory of a client library would be counted too.
fn grpc(token: &str) -> Vec<u8> {
    let frame = |[kind, flags]: [u8; 2], stream: usize, payload: &[u8]| {
        [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &(stream as u32).to_be_bytes(), payload].concat()
    };
    let [data, headers, settings] = [[0, 0], [1, 4], [4, 0]];
    // POST and http, from the static table of HPACK.
    let mut head = vec![0x83, 0x86];
    let path = "/etcdserverpb.Watch/Watch";
    for (name, value) in [(":path", path), (":authority", "a"), ("content-type", "application/grpc"), ("token", token)]
    {
        head.extend([&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat());
    }
    let message = protobuf(&json!({"1 create": {"1 key": "watched"}}));
    let message = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
    let mut bytes = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(settings, 0, &[])].concat();
    for stream in (1..2 * WATCHES).step_by(2) {
        bytes.extend([frame(headers, stream, &head), frame(data, stream, &message)].concat());
    }
    bytes
}

fn zookeeper(token: &str) -> Vec<u8> {
    let (mut out, hello) = (
        JuteWriter::default(),
        ConnectHandshake { timeout: i32::MAX, password: vec![0; 16], ..ConnectHandshake::default() },
    );
    out.frame(|out| hello.write(out.int(0).long(0)));
    out.frame(|out| _ = out.int(-4).int(opcode::AUTH).int(0).bytes("digest").bytes(format!("quorate:{token}")));
    for number in 0..WATCHES {
        let path = if number == 0 { "/".into() } else { format!("/idle{number}") };
        out.frame(|out| _ = out.int(number as i32 + 1).int(opcode::ADD_WATCH).bytes(&path).int(1));
    }
    out.0
}

fn secret(number: usize) -> String {
    format!("30000000-0000-4000-8000-{number:012}")
}

async fn create_tokens(client: &Client<'_>) {
    let rules = ["key_prefix", "etcd_key_prefix", "znode_prefix"]
        .map(|kind| format!("{kind} {:?} {{ policy = \"read\" }}\n", if kind == "znode_prefix" { "/" } else { "" }));
    let rules = rules.concat() + "<repeat:2000:service \"shared-#\" { policy = \"read\" }\n>";
    let put = |path: &str, body: serde_json::Value| Step::parse(&format!("PUT /v1/acl/{path} {body}"));
    let mut steps = vec![
        put("policy", json!({"Name": "shared", "Rules": rules})),
        put("role", json!({"Name": "fleet", "Policies": [{"Name": "shared"}]})),
    ];
    steps.extend((0..(CLIENTS + 1) * FLEETS.len()).map(|number| {
        let identity = json!([{"ServiceName": format!("app{number}")}]);
        put("token", json!({"SecretID": secret(number), "Roles": [{"Name": "fleet"}], "ServiceIdentities": identity}))
    }));
    client.load(&steps).await;
}

/// The memory that the work has left behind, and that no budget is charged for.
async fn uncharged<T>(work: impl Future<Output = T>) -> (isize, T) {
    let before = charged_bytes();
    let (cost, result) = measure(work).await;
    (cost.retained.cast_signed() - charged_bytes().wrapping_sub(before).cast_signed(), result)
}

pub async fn run(site: &Arc<Site>) -> Findings {
    let server = Server::new(site, "s1", 1);
    server.start(&[]).await;
    let (client, mut findings, mut tokens) = (Client::new(&server), Findings::default(), (0..).map(secret));
    create_tokens(&client).await;
    client.load(&[Step::parse(PUT)]).await;
    for Fleet { name, port, opening, waits, change } in FLEETS {
        let mut connect = async |clients| {
            let mut streams = Vec::<BoxStream>::new();
            for token in tokens.by_ref().take(clients) {
                let mut stream = server.local.net.connect((server.ip(), port).into()).await.unwrap();
                stream.write_all(&opening(&token)).await.unwrap();
                streams.push(stream);
            }
            server.sleep(1.0).await;
            streams
        };
        let change = Step::parse(&format!("{CHANGES} {change}"));
        let mut changes = (0..).step_by(CHANGES);
        let mut write = async || {
            client.run(&change, changes.next().unwrap()).await.unwrap();
            server.sleep(1.0).await;
        };
        // The first client and the first changes show what does not depend on the number of clients.
        let mut first = connect(1).await;
        let (state, ()) = uncharged(write()).await;
        let mut head = [0; 12];
        let has_read = server.local.timeout(std::time::Duration::from_secs(1), first[0].read_exact(&mut head)).await;
        assert!(!head.starts_with(b"HTTP") || head.ends_with(b"200"), "{name} gets {has_read:?} {head:?}");
        let (idle, _fleet) = uncharged(connect(CLIENTS)).await;
        let (frozen, ()) = uncharged(write()).await;
        let [idle, frozen] = [idle, idle + frozen - state].map(|bytes| bytes.max(0).cast_unsigned() / CLIENTS);
        println!("{name}: {} KiB while idle, {} KiB while frozen", idle >> 10, frozen >> 10);
        let planned = PLANNED[0] + waits * PLANNED[1];
        for (phase, bytes, max) in [("idle", idle, planned), ("frozen", frozen, planned + FROZEN)] {
            if bytes > max {
                let description = format!("{} KiB for each client, and {} are planned", bytes >> 10, max >> 10);
                findings.add(format!("{phase} {name}"), bytes as u64 >> 10, description);
            }
        }
    }
    findings
}
