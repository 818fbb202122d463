//! What becomes of each kind of client at a server that lags, for each cause (R9).

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use quorate_model::{ok, status};
use quorate_node::world::BoxStream;
use quorate_node::zookeeper::client::ZooKeeperFrameClient as ZooKeeper;
use quorate_node::zookeeper::wire::{ConnectHandshake, opcode};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::forward::STABLE;
use crate::testbed::{THREE, Testbed, ip};
use crate::{Checked, ensure};

const PORTS: &str = "ports { dns = 8600, etcd = 2379, zookeeper = 2181 }";
/// The seconds from a fault until all clients have moved. A disk may stall for 5 s before its server refuses entries.
const BOUND: u64 = 12;
/// etcd's `YQ==` is the key `a`.
const ETCD_KEY: &str = "YQ==";

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    FullDisk,
    StalledDisk,
    CutFromLeader,
}

/// A client that waits at a server.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Waiter {
    BlockingQuery,
    EventStream,
    BoundedStream,
    StaleStream,
    Lock,
    EtcdWatch,
    EtcdObserver,
    EtcdLock,
    ZooKeeper,
}

use Waiter::{BlockingQuery, BoundedStream, EtcdLock, EtcdObserver, EtcdWatch, EventStream, Lock, StaleStream};

const WAITERS: [Waiter; 9] = [
    BlockingQuery,
    EventStream,
    BoundedStream,
    StaleStream,
    Lock,
    EtcdWatch,
    EtcdObserver,
    EtcdLock,
    Waiter::ZooKeeper,
];

impl Waiter {
    /// Returns when the server ends the wait, which it must do in the way that makes this client go on.
    async fn wait(self, t: &Testbed, server: &'static str) -> Checked {
        let client = t.at(server);
        let (port, line, body, words) = match self {
            BlockingQuery => {
                let query = format!("/v1/kv/a?index={}", client.index("/v1/kv/a").await);
                return client.shows(&query, json!([{"Flags": 1}])).await.map(drop);
            }
            EventStream => (8500, "GET /v1/watch?prefix=a", Value::Null, "bookmark"),
            BoundedStream => (8500, "GET /v1/watch?prefix=a&max_stale=5s", Value::Null, "bookmark"),
            StaleStream => (8500, "GET /v1/watch?prefix=a&stale", Value::Null, "bookmark"),
            Lock => {
                for expected in [200, 504] {
                    let session = client.create("/v1/session/create", json!({"TTL": "600s"})).await?;
                    client.expect(&format!("PUT /v1/lock/l?session={session}"), Value::Null, status(expected)).await?;
                }
                return Ok(());
            }
            EtcdWatch => (2379, "POST /v3/watch", json!({"create_request": {"key": ETCD_KEY}}), "lags"),
            EtcdObserver => (2379, "POST /v3/election/observe", json!({"name": ETCD_KEY}), "lags"),
            EtcdLock => {
                client.expect("POST /v3/lock/lock", json!({"name": ETCD_KEY}), status(200)).await?;
                (2379, "POST /v3/lock/lock", json!({"name": ETCD_KEY}), "lags")
            }
            Waiter::ZooKeeper => {
                let mut session = open_session(t, server).await.ok_or("no session of ZooKeeper opens")?;
                loop {
                    session.queue(-2, opcode::PING, |out| out);
                    if session.flush().await.is_err() || session.receive().await.is_err() {
                        return Ok(());
                    }
                    t.sleep(0.5).await;
                }
            }
        };
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let head = format!("Host: {}\r\nConnection: close\r\nContent-Length: {}", ip(server), body.len());
        let mut stream = connect(t, server, port).await;
        stream.write_all(format!("{line} HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        ensure!(response.contains(words), "{self:?} ends with {response}")
    }
}

async fn connect(t: &Testbed, server: &str, port: u16) -> BoxStream {
    t.world.net.connect(SocketAddr::new(ip(server), port)).await.unwrap()
}

async fn open_session(t: &Testbed, server: &str) -> Option<ZooKeeper> {
    let hello = ConnectHandshake { timeout: 40_000, password: vec![0; 16], ..ConnectHandshake::default() };
    Some(ZooKeeper::connect(connect(t, server, 2181).await, 0, &hello).await.ok()?.0)
}

/// The DNS of a node must have an address for the node `db`.
async fn resolves(t: &Testbed, node: &str) -> Checked {
    let question = b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x02db\x04node\x06consul\0\0\x01\0\x01";
    let mut stream = connect(t, node, 8600).await;
    stream.write_all(&[&[0, question.len() as u8], &question[..]].concat()).await.unwrap();
    let mut response = vec![0; stream.read_u16().await.unwrap().into()];
    stream.read_exact(&mut response).await.unwrap();
    ensure!(response.windows(4).any(|bytes| bytes == [10, 9, 8, 7]), "the DNS of {node} does not know the node")
}

async fn register(t: &Testbed, server: &'static str) -> Checked {
    t.at(server).put("/v1/catalog/register", json!({"Node": "db", "Address": "10.9.8.7"})).await.map(drop)
}

/// Has all kinds of clients wait at a server. Returns those whose waits have ended when `meanwhile` is done.
async fn ended_waits(
    t: &Testbed,
    server: &'static str,
    meanwhile: impl Future<Output = Checked>,
) -> Checked<Vec<Waiter>> {
    t.at(server).put("/v1/kv/a", Value::Null).await?;
    let meanwhile = t.sleep(1.0).then(|()| meanwhile).shared();
    let waits = WAITERS.map(async |waiter| {
        tokio::select! {
            biased;
            ended = Box::pin(waiter.wait(t, server)) => Some(ended.map(|()| waiter)),
            _ = meanwhile.clone() => None,
        }
    });
    let (ended, outcome) = join(join_all(waits), meanwhile.clone()).await;
    outcome?;
    ended.into_iter().flatten().collect()
}

async fn clients_move(t: &Testbed, fault: Fault) -> Checked {
    let disks = t.mount_disks(&THREE);
    t.bootstrap(&THREE, &[STABLE, PORTS]).await?;
    t.join("a1", &["ports { dns = 8600 }"]).await?;
    let [leader, other, server] = t.roles().await?;
    let ahead = t.at(leader);
    let behind = t.at(server);
    // It expires while the server lags. Unlike a maintenance, that needs no write to the disk.
    behind.put("/v1/agent/check/register", json!({"Name": "expiring", "TTL": "13s", "Status": "passing"})).await?;
    let strike = async {
        match fault {
            Fault::CutFromLeader => t.cut(&[leader], &[server]),
            Fault::StalledDisk => disks[server].set_faults(|faults| faults.stuck = true),
            Fault::FullDisk => {
                disks[server].set_faults(|faults| faults.full = true);
                // The log has reserved two segments.
                for _ in 0..34 {
                    ahead.grow_log(500_000).await?;
                }
            }
        }
        for second in 0..BOUND {
            ahead.put(if second == 7 { "/v1/kv/a?flags=1" } else { "/v1/kv/b" }, Value::Null).await?;
            t.sleep(1.0).await;
        }
        Ok(())
    };
    let ended = ended_waits(t, server, strike).await?;
    let waiting = Vec::from_iter(WAITERS.into_iter().filter(|waiter| !ended.contains(waiter)));

    register(t, leader).await?;
    let cause = if fault == Fault::CutFromLeader { "no_leader" } else { "disk" };
    let cause = format!("quorate_raft_lag_cause{{cause=\"{cause}\"}}");
    let range = |serializable| json!({"key": ETCD_KEY, "serializable": serializable});
    t.sleep(1.0).await;
    let is_maintained = fault == Fault::CutFromLeader;
    if is_maintained {
        behind.put("/v1/agent/maintenance?enable=true", Value::Null).await?;
    }
    let checks = ahead.get("/v1/health/state/critical").await?.to_string();
    let rows = [
        ensure!(waiting == [StaleStream], "these clients still wait: {waiting:?}"),
        ensure!(behind.metric(&cause).await? == 1.0, "{cause} is not set"),
        ensure!(t.at(other).metric("quorate_raft_lag_cause").await? == 0.0, "a healthy server lags"),
        ensure!(checks.contains("expiring"), "a failed check is not in the catalog"),
        ensure!(
            checks.contains("_node_maintenance") == is_maintained,
            "an acknowledged maintenance is not in the catalog"
        ),
        ensure!(open_session(t, server).await.is_none(), "a session of ZooKeeper opens"),
        resolves(t, server).await,
        resolves(t, "a1").await,
        behind.within(0.5, "PUT /v1/kv/c", Value::Null, ok(true)).await.map(drop),
        behind.within(0.5, "GET /v1/kv/c", Value::Null, status(200)).await.map(drop),
        behind.within(0.5, "GET /v1/kv/c?stale", Value::Null, status(404)).await.map(drop),
        t.at("a1").within(0.5, "GET /v1/kv/c?stale", Value::Null, status(200)).await.map(drop),
        behind.shows("/v1/watch?prefix=c", json!([{"Type": "bookmark"}])).await.map(drop),
        behind.shows("/v1/lock/l", json!({"Queue": [{}]})).await.map(drop),
        behind.within(0.5, "POST /v3/kv/range", range(false), status(503)).await.map(drop),
        behind.within(0.5, "POST /v3/kv/range", range(true), status(200)).await.map(drop),
    ];
    let failures = Vec::from_iter(rows.into_iter().filter_map(Result::err));
    ensure!(failures.is_empty(), "{}", failures.join("\n"))?;

    t.heal();
    disks[server].set_faults(|faults| *faults = Default::default());
    behind.soon(20.0, "GET /v1/kv/c?stale", status(200)).await?;
    t.sleep(1.0).await;
    ensure!(open_session(t, server).await.is_some(), "a server that has caught up opens no session")?;
    let watch = t.world.timeout(Duration::from_secs(2), Box::pin(EtcdWatch.wait(t, server))).await;
    ensure!(watch.is_none(), "a server that has caught up ends a watch")
}

pub async fn clients_of_a_full_disk(t: &Testbed) -> Checked {
    clients_move(t, Fault::FullDisk).await
}

pub async fn clients_of_a_stalled_disk(t: &Testbed) -> Checked {
    clients_move(t, Fault::StalledDisk).await
}

pub async fn clients_behind_a_cut(t: &Testbed) -> Checked {
    clients_move(t, Fault::CutFromLeader).await
}

/// Neither steady writes nor the replacement of a silent leader ends a wait.
pub async fn clients_in_an_election(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABLE, PORTS]).await?;
    let [leader, _, server] = t.roles().await?;
    let writes = async {
        for number in 0..100 {
            if number == 40 {
                t.cut(&[leader], &THREE);
            }
            t.at(server).grow_log(1_000).await?;
            t.sleep(0.1).await;
        }
        Ok(())
    };
    let ended = ended_waits(t, server, writes).await?;
    ensure!(ended.is_empty(), "an election ends the waits of {ended:?}")
}

/// If no server is better off, stale data is still served, and only those waits end that lose nothing by it.
pub async fn clients_without_any_leader(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABLE, PORTS]).await?;
    register(t, "s1").await?;
    let outage = async {
        t.cut(&THREE, &THREE);
        t.sleep(7.0).await;
        Ok(())
    };
    let ended = ended_waits(t, "s1", outage).await?;
    ensure!(ended == [EventStream, BoundedStream, Lock], "an outage ends the waits of {ended:?}")?;
    t.at("s1").within(0.1, "GET /v1/kv/a?stale", Value::Null, status(200)).await?;
    resolves(t, "s1").await
}
