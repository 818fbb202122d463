//! Other datacenters: one or two servers on sites of their own, whose links to the cluster are slow, lossy and cut.
//!
//! The cluster is dc1, and the primary datacenter. Clients on both sides write over the link (`visitor.rs`), and read
//! what is replicated in both directions (`copies.rs`). In calm, after all other audits, everything must work over the
//! link, also after a promotion or a rebuild (`procedures.rs`). Then the other datacenters stop, and requests for them
//! must fail at once (D2).
//!
//! In calm the replication token also loses permissions for a while. The clients check these rules:
//!
//! - A write to another datacenter is applied if it was acknowledged, and is not applied if it was refused (D1).
//! - 4 s after a datacenter has stopped, a request for it fails at once, and a prepared query fails over to the next
//!   one (D2).
//! - A replica shows whole transactions in order, and is no staler than the lag that it reports. No client's write
//!   changes a replica, and the source sends nothing that the replication token may not read (D3).
//! - A deleted token works in a secondary datacenter no longer than its lag and its `down_policy` allow (D4).
//! - Replicas converge within 60 s, even after a promotion or a rebuild.

mod copies;
mod host;
mod procedures;
mod visitor;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use serde_json::{Value, json};

use self::copies::Copies;
use self::host::{Host, Settings};
use self::procedures::Operator;
pub use self::procedures::Procedures;
use self::visitor::Visits;
use super::http::Reply;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo, display, dns};
use crate::node::NodeSetup;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// As scenarios and features name it.
pub const NAME: &str = "datacenters";
/// The datacenter of the cluster.
const HOME: &str = "dc1";
/// How soon in calm the links work. Servers that were rebuilt must first be found failed.
const SOON: Duration = Duration::from_secs(60);
/// How soon a datacenter that has stopped is known to be down (D2).
const DOWN: Duration = Duration::from_secs(4);
/// How long a request for it may take then.
const AT_ONCE: Duration = Duration::from_secs(1);

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct DatacentersWorkload {
    /// Besides dc1.
    pub others: u32,
    /// What the operator does in calm.
    pub procedures: Procedures,
    settings: [Settings; 2],
    /// The HTTP address of each other datacenter that runs.
    running: Mutex<BTreeMap<String, SocketAddr>>,
    hosts: Mutex<BTreeMap<String, Host>>,
    visits: Visits,
    copies: Copies,
}

/// The name of the other datacenter with this number, from 1.
fn name(nth: u32) -> String {
    format!("dc{}", nth + 1)
}

#[async_trait]
impl Workload for DatacentersWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, NAME);
        let others = if rng.chance(350) { 2 } else { 1 };
        let mut settings = [Settings::draw(&mut rng), Settings::draw(&mut rng)];
        let procedures = Procedures::draw(&mut rng);
        settings.iter_mut().for_each(|settings| settings.token_replication |= procedures.loses_primary());
        DatacentersWorkload {
            others,
            procedures,
            settings,
            running: Mutex::default(),
            hosts: Mutex::default(),
            visits: Visits::default(),
            copies: Copies::default(),
        }
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.federated && !setup.drills
    }

    fn about(&self) -> WorkloadInfo {
        let what = "are other datacenters, write and lock over the link in both directions, read replicated keys and \
                    tokens, and are promoted or rebuilt";
        WorkloadInfo {
            name: NAME,
            letter: "dc",
            what,
            verdict: "copies in other datacenters were whole",
            checkers: &[],
        }
    }

    /// Each other datacenter with its own clients, and then those of dc1.
    fn clients(&self) -> u32 {
        self.others + 1
    }

    fn drawn(&self) -> String {
        format!("on both sides of the links; other datacenters: {}", self.others)
    }

    async fn play(&self, client: WorkloadClient) {
        let nth = client.player.nth;
        if nth <= self.others {
            return host::run(self, client, &self.settings[nth as usize - 1]).await;
        }
        let others: Vec<String> = (1..=self.others).map(name).collect();
        let nodes = client.nodes.clone();
        tokio::join!(
            self.visits.play(client.beside("visits", &nodes), &others),
            self.copies.write(client.beside("writer", &nodes), HOME),
            self.copies.read(client.beside("reader", &nodes), &others[0]),
            self.copies.keep_tokens(client.beside("keeper", &nodes)),
        );
    }

    fn has_servers(&self) -> bool {
        true
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let others: Vec<String> = (1..=self.others).map(name).collect();
        let all_run =
            || (hold(&self.running).len() == others.len()).then_some(()).ok_or("a datacenter does not start".into());
        calm.until(SOON, all_run).await?;
        let (running, retry) = (hold(&self.running).clone(), calm.retry(SOON));
        for (datacenter, address) in &running {
            while retry.again(connect(calm, datacenter, *address).await).await? {}
        }
        for (datacenter, address) in &running {
            self.visits.audit(calm, calm.client_of(*address), datacenter).await?;
            visitor::lock(calm, datacenter).await?;
            self.copies.audit(calm, (HOME, calm.client()), calm.client_of(*address)).await?;
            self.copies.audit_tokens(calm, calm.client_of(*address)).await?;
        }
        self.visits.audit(calm, calm.client(), HOME).await?;
        self.copies.audit(calm, (&others[0], calm.client_of(running[&others[0]])), calm.client()).await?;
        Operator { of: self, calm, addresses: &running }.run(self.procedures).await?;
        self.fail_over(calm, &running).await
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("writes over a link", self.visits.count()), ("copies compared", self.copies.count())]
    }
}

/// Whether all nodes reach a datacenter, and it reaches dc1. No operator helps: `retry_join_wan` must be enough.
async fn connect(calm: &CalmCluster, datacenter: &str, address: SocketAddr) -> Result<(), String> {
    let written = calm.client_of(address).put(&format!("/v1/kv/wan/ready?dc={HOME}"), Value::Null).await;
    written.map_err(|error| format!("D1: {datacenter} does not reach {HOME}: {error}"))?;
    for node in &calm.nodes {
        calm.client_of(*node).put(&format!("/v1/kv/wan/ready?dc={datacenter}"), Value::Null).await?;
    }
    Ok(())
}

impl DatacentersWorkload {
    /// Starts or stops another datacenter, and waits for that.
    async fn switch(&self, calm: &CalmCluster, datacenter: &str, on: bool) -> Result<(), String> {
        hold(&self.hosts).entry(datacenter.into()).or_default().is_off = !on;
        let late = || format!("{datacenter} does not {}", if on { "start" } else { "stop" });
        calm.until(SOON, || (hold(&self.running).contains_key(datacenter) == on).then_some(()).ok_or_else(late)).await
    }

    /// One datacenter after the other stops. A prepared query goes on to the next, by HTTP and by DNS.
    async fn fail_over(&self, calm: &CalmCluster, running: &BTreeMap<String, SocketAddr>) -> Result<(), String> {
        let mut client = calm.client();
        for (datacenter, port) in running.keys().zip(1..) {
            let instance = json!({"Service": "far", "Port": port});
            let far = json!({"Datacenter": datacenter, "Node": "far", "Address": "10.9.9.9", "Service": instance});
            client.put("/v1/catalog/register", far).await?;
        }
        let failover = json!({"Datacenters": Vec::from_iter(running.keys())});
        let query = json!({"Name": "far", "Service": {"Service": "far", "Failover": failover}});
        client.call(Method::POST, "/v1/query", query).await?;
        for (datacenter, port) in running.keys().zip(1..) {
            let found: Value = client.get("/v1/query/far/execute").await?;
            if found["Datacenter"] != **datacenter || found["Nodes"][0]["Service"]["Port"] != port {
                return Err(format!("D2: a prepared query does not fail over to {datacenter}: {found}"));
            }
            let named = ["far.query".into(), format!("far.service.{datacenter}")];
            for name in named.iter().filter(|_| calm.shared.setup.names.is_some()) {
                let retry = calm.retry(DOWN);
                while retry.again(resolves(&mut client, name, port).await).await? {}
            }
            self.switch(calm, datacenter, false).await?;
            calm.world.sleep(DOWN).await;
            let sent = trace::now();
            match client.send(Method::PUT, &format!("/v1/kv/wan/late?dc={datacenter}"), "", AT_ONCE).await {
                Reply::Response { status: 500, .. } => {}
                reply => {
                    let took = trace::now() - sent;
                    return Err(format!(
                        "D2: {DOWN:?} after {datacenter} has stopped, a write is answered {reply} in {took:?}"
                    ));
                }
            }
        }
        Ok(())
    }
}

async fn resolves(client: &mut WorkloadClient, name: &str, port: u16) -> Result<(), String> {
    match dns::ports_of(&client.world, client.http.server(), name, &mut client.rng).await {
        Some(ports) if ports.iter().eq([&port]) => Ok(()),
        other => Err(format!("D1: DNS gives {} for {name}, and not {port}", display::ports(other))),
    }
}
