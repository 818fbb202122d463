//! Clients of etcd's services Lock and Election, which share one queue (E5).
//!
//! A contender repeats its call at any server, as a client does after a timeout. So calls that give up race with the one
//! that is granted. Its key must be the first at the revision of the grant, and for as long as its lease cannot have ended.
//! A restore can take the key away, but even then no rival gets the lock within that time (G1.8).
//!
//! An observer of an election sees only keys that were first. In calm, every server must grant the lock.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate_base::probe;
use serde_json::{Value, json};

use super::stream::StreamMessages;
use super::{SOON, call, decode, encode, number, of_servers, report, revision};
use crate::node::NodeSetup;
use crate::rng::Rng;
use crate::trace;
use crate::workload::http::Reply;
use crate::workload::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};
use crate::world::hold;

const NAME: &str = "mutex";
/// How long a call may wait, in milliseconds. The short ones end while the server writes the key.
const TIMEOUTS: [u64; 5] = [10, 40, 150, 1_000, 4_000];
/// How often a contender calls with one lease.
const ATTEMPTS: u32 = 6;

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct EtcdLocks {
    /// The first one only observes.
    pub clients: u32,
    grants: AtomicU64,
    /// The lease of the last holder, until that gives the lock up.
    holder: Mutex<Option<Arc<Lease>>>,
}

/// A lease, as its client knows it.
#[derive(Debug)]
struct Lease {
    id: Value,
    ttl: Duration,
    requested: Duration,
    /// When the last renewal that was acknowledged was sent.
    renewed: Mutex<Duration>,
}

#[async_trait]
impl Workload for EtcdLocks {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "etcd-locks");
        let clients = if rng.chance(200) { rng.between(3, 5) as u32 } else { 0 };
        EtcdLocks { clients, ..EtcdLocks::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "call etcd's Lock and Campaign for one name, and repeat a call that fails or times out (after 10 \
                    ms to 4 s) with the same lease at any server. One observes the election";
        WorkloadInfo { name: "etcd-locks", letter: "el", what, verdict: "etcd's lock had one holder", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "one observes, and the others contend".into()
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.etcd = true;
    }

    async fn play(&self, client: WorkloadClient) {
        let mut client = of_servers(client);
        while client.goes_on() {
            if client.player.nth == 1 {
                observe(&mut client).await;
            } else {
                self.contend(&mut client).await;
            }
            client.switch_server();
            client.pause(20, 500).await;
        }
    }

    /// Every server grants the lock.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let mut client = of_servers(calm.client());
        for server in client.nodes.clone() {
            client.http.switch_to(server);
            let retry = calm.retry(SOON);
            while retry.again(lock_once(&mut client).await).await? {}
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("etcd locks acquired", self.grants.load(Ordering::Relaxed))]
    }
}

impl EtcdLocks {
    /// Acquires the lock with a new lease, holds it for a while, and gives it up in one of four ways.
    async fn contend(&self, client: &mut WorkloadClient) -> Option<()> {
        let lease = Arc::new(Lease::grant(client).await.ok()?);
        let renewer = client.beside("renewer", &client.nodes);
        let holding = async {
            let grant = acquire(client, &lease).await?;
            self.grants.fetch_add(1, Ordering::Relaxed);
            self.record_holder(client, &lease);
            verify(client, &lease, &grant).await;
            Some(grant)
        };
        let grant = tokio::select! {
            biased;
            grant = holding => grant.unwrap_or_default(),
            () = lease.keep_alive(renewer) => return None,
        };
        // Let the lease expire, unlock, resign, or revoke the lease.
        let (path, request) = match client.rng.below(10) {
            0 => return None,
            1..6 if grant["key"].is_string() => ("lock/unlock", json!({"key": grant["key"]})),
            1..6 if grant["leader"].is_object() => ("election/resign", json!({"leader": grant["leader"]})),
            _ => ("lease/revoke", json!({"ID": lease.id})),
        };
        hold(&self.holder).take_if(|holder| Arc::ptr_eq(holder, &lease));
        call(client, path, request).await.ok().map(drop)
    }

    /// Makes `lease` the last holder, and reports a previous holder whose lease cannot have ended (E5).
    fn record_holder(&self, client: &WorkloadClient, lease: &Arc<Lease>) {
        if !lease.is_valid() {
            return;
        }
        let previous = hold(&self.holder).replace(lease.clone());
        if let Some(rival) = previous.filter(|rival| rival.is_valid()) {
            report(client, "E5", Err(format!("the leases {} and {} both hold the lock", lease.id, rival.id)));
        }
    }
}

impl Lease {
    async fn grant(client: &mut WorkloadClient) -> Result<Lease, String> {
        let (ttl, requested) = (client.rng.between(2, 4), trace::now());
        let id = call(client, "lease/grant", json!({"TTL": ttl})).await?["ID"].clone();
        Ok(Lease { id, ttl: Duration::from_secs(ttl), requested, renewed: Mutex::new(requested) })
    }

    async fn keep_alive(&self, mut client: WorkloadClient) {
        loop {
            client.pause(300, 900).await;
            let sent = trace::now();
            match call(&mut client, "lease/keepalive", json!({"ID": self.id})).await {
                Ok(response) if number(&response["result"]["TTL"]) > 0 => *hold(&self.renewed) = sent,
                _ => client.switch_server(),
            }
        }
    }

    /// Whether it cannot have ended. A server's clock can be 1 % fast.
    fn is_valid(&self) -> bool {
        trace::now() < *hold(&self.renewed) + self.ttl.mul_f64(0.98)
    }
}

/// Calls Lock or Campaign until one succeeds, and returns its response.
async fn acquire(client: &mut WorkloadClient, lease: &Lease) -> Option<Value> {
    for attempt in 0..ATTEMPTS {
        let (mut path, mut request) = ("/v3/lock/lock", json!({"name": encode(NAME), "lease": lease.id}));
        if client.rng.chance(400) {
            (path, request["value"]) = ("/v3/election/campaign", encode(&client.player.to_string()).into());
        }
        let timeout = Duration::from_millis(*client.rng.pick(&TIMEOUTS));
        if let Reply::Response { status: 200, body, .. } =
            client.send(Method::POST, path, request.to_string(), timeout).await
        {
            if attempt > 0 {
                probe!("a repeated call is granted an etcd lock");
            }
            return serde_json::from_slice(&body).ok();
        }
        if !client.goes_on() {
            break;
        }
        client.switch_server();
    }
    None
}

/// Reads the first key of the queue at the revision of a grant, and then a few times at the newest one.
async fn verify(client: &mut WorkloadClient, lease: &Lease, grant: &Value) {
    let own = decode(grant.get("key").unwrap_or(&grant["leader"]["key"]));
    for round in 0..client.rng.between(2, 5) {
        let at = (round == 0).then(|| revision(grant));
        match first_key(client, at).await {
            Ok(first)
                if first != own
                    && (at.is_some() || lease.is_valid())
                    && !client.shared.restored_since(lease.requested) =>
            {
                let granted = revision(grant);
                let when = if at.is_some() { "was then" } else { "is now, within its lease," };
                let sentence = format!("{own} got the lock at revision {granted}, and the first key {when} {first:?}");
                return report(client, "E5", Err(sentence));
            }
            Ok(_) => client.pause(10, 200).await,
            Err(_) => client.switch_server(),
        }
    }
}

/// Follows the election for some seconds. Each leader must be news, and must have led at the revision of its message.
async fn observe(client: &mut WorkloadClient) -> Option<()> {
    let (began, is_http2) = (trace::now(), client.rng.chance(500));
    let mut lines =
        StreamMessages::open(client, "election/observe", is_http2, &[json!({"name": encode(NAME)})]).await?;
    let (mut last, mut leader) = (0, Value::Null);
    while client.shared.storms() {
        let line = client.world.timeout(Duration::from_secs(3), lines.next()).await??;
        let message = line.get("result")?;
        let (key, at) = (decode(&message["kv"]["key"]), revision(message));
        let first = first_key(client, Some(at)).await.ok()?;
        let is_repeated = message["kv"] == leader;
        if (first != key || at <= last || is_repeated) && !client.shared.restored_since(began) {
            let what = if is_repeated { format!("{key} again") } else { key };
            let sentence = format!("observes {what} at revision {at} after {last}, and the first key was {first:?}");
            report(client, "E5", Err(sentence));
        }
        (last, leader) = (at, message["kv"].clone());
    }
    None
}

/// The oldest key of the queue, at a revision or else now. Empty if there is none.
async fn first_key(client: &mut WorkloadClient, at: Option<u64>) -> Result<String, String> {
    let (key, end) = (encode(&format!("{NAME}/")), encode(&format!("{NAME}0")));
    let range = json!({"key": key, "range_end": end, "revision": at.unwrap_or(0), "limit": 1,
        "sort_order": "ASCEND", "sort_target": "CREATE"});
    Ok(decode(&call(client, "kv/range", range).await?["kvs"][0]["key"]))
}

async fn lock_once(client: &mut WorkloadClient) -> Result<(), String> {
    let lease = Lease::grant(client).await?;
    call(client, "lock/lock", json!({"name": encode(NAME), "lease": lease.id})).await?;
    call(client, "lease/revoke", json!({"ID": lease.id})).await.map(drop)
}
