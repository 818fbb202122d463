//! gRPC clients that follow a service by xDS, at servers and client agents (S2, S5).
//!
//! The first client changes the instances. Each of its transactions sets all of them, so the catalog only ever has a
//! state that this client has sent, whatever becomes of a request or a backup. The other clients subscribe.
//!
//! - Every assignment has exactly the healthy instances of one such state, with their weights. Subscribers begin after
//!   the first write, and one instance is always healthy. So an empty assignment passes for something unknown.
//! - No response deletes the listener or the cluster.
//! - In calm, every stream gets the current state without a further change, and then each new one. The last is empty.

mod instances;
mod stream;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use quorate::api::xds::XdsClient;
use quorate::state::State;
use quorate_base::probe;
use quorate_model::obligations::{self, Origin};
use serde_json::json;

use self::instances::{Assignment, Instances};
use self::stream::{DiscoveryStream, Update};
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};
use crate::event;
use crate::node::NodeSetup;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// Of the workload, the node and the service.
const NAME: &str = "xds";
/// One writes, and the others subscribe.
pub const CLIENTS: u32 = 4;
const CLIENT_LIST: &str = "/v1/agent/xds";
/// How soon a stream has a change after the last fault, and how soon it has the next ones.
const RECOVERED: Duration = Duration::from_secs(30);
const SOON: Duration = Duration::from_secs(10);
/// How often a subscriber looks whether it has a reason to leave its stream.
const TICK: Duration = Duration::from_millis(250);

/// What the seed drew, what was written, and what the subscribers have.
#[derive(Debug, Default)]
pub struct XdsWorkload {
    /// None, or [`CLIENTS`].
    pub clients: u32,
    /// The state that was sent last.
    instances: Mutex<Instances>,
    /// The assignments of all states that were sent.
    sent: Mutex<BTreeSet<Assignment>>,
    /// When the first write was acknowledged.
    registered: Mutex<Option<Duration>>,
    /// The open streams, by the id of their client.
    streams: Mutex<BTreeMap<String, OpenStream>>,
    is_over: AtomicBool,
    assignments: AtomicU64,
}

#[derive(Debug)]
struct OpenStream {
    node: SocketAddr,
    newest: Option<Assignment>,
}

#[async_trait]
impl Workload for XdsWorkload {
    fn draw(seed: u64) -> Self {
        XdsWorkload { clients: if Rng::named(seed, NAME).chance(400) { CLIENTS } else { 0 }, ..XdsWorkload::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "follow a service by xDS at servers and client agents, while its instances come, fail and go";
        WorkloadInfo { name: NAME, letter: "xd", what, verdict: "xDS sent only true sets of instances", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "one changes instances, and the others subscribe to them".into()
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.xds = true;
    }

    async fn play(&self, mut client: WorkloadClient) {
        if client.player.nth > 1 {
            return self.subscribe(client).await;
        }
        while client.goes_on() {
            hold(&self.instances).change(&mut client.rng);
            if self.write(&mut client).await.is_err() {
                client.switch_server();
            }
            client.pause(20, 700).await;
        }
    }

    /// The streams of the storm stay open, and each node gets one more.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let subscribers = calm.nodes.iter().map(|node| {
            let mut client = calm.client_of(*node);
            client.nodes = vec![*node];
            self.subscribe(client)
        });
        let checks = async {
            let verdict = self.check_streams(calm).await;
            self.is_over.store(true, Ordering::Relaxed);
            verdict
        };
        let (_, verdict) = tokio::join!(biased; join_all(subscribers), checks);
        verdict?;
        let (mut client, retry) = (calm.client(), calm.retry(SOON));
        while retry.again(client.put("/v1/catalog/deregister", json!({"Node": NAME})).await).await? {}
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("xDS assignments", self.assignments.load(Ordering::Relaxed))]
    }
}

impl XdsWorkload {
    async fn write(&self, client: &mut WorkloadClient) -> Result<(), String> {
        let instances = hold(&self.instances).clone();
        hold(&self.sent).insert(instances.assignment());
        client.put("/v1/txn", instances.transaction()).await?;
        hold(&self.registered).get_or_insert_with(trace::now);
        Ok(())
    }

    /// Opens one stream after the other, until the audit is over.
    async fn subscribe(&self, mut client: WorkloadClient) {
        // With `discovery_max_stale`, a node may show the catalog from before the first write for that long.
        let stale = client.shared.setup.max_stale.unwrap_or_default().mul_f64(1.011);
        let id = format!("{}-{}", client.player, client.player.number);
        while !self.is_over.load(Ordering::Relaxed) {
            if hold(&self.registered).is_some_and(|since| trace::now() > since + stale) {
                client.switch_server();
                self.follow(&mut client, &id).await;
                hold(&self.streams).remove(&id);
            }
            client.pause(100, 600).await;
        }
    }

    /// Checks the responses of one stream, until it ends or the client leaves it.
    async fn follow(&self, client: &mut WorkloadClient, id: &str) {
        let (node, began) = (client.http.server(), trace::now());
        let leaves_at = began + Duration::from_millis(client.rng.between(500, 20_000));
        let Some(mut stream) = DiscoveryStream::open(client, id, NAME).await else { return };
        hold(&self.streams).insert(id.into(), OpenStream { node, newest: None });
        let shared = &client.shared;
        // A real client notices by its pings that a fault has swallowed its connection.
        while !self.is_over.load(Ordering::Relaxed) && !shared.machines.severed_since(node.ip(), began) {
            match client.world.timeout(TICK, stream.next()).await {
                Some(Some(update)) => self.evaluate(client, id, update),
                Some(None) => return,
                None if shared.storms() && trace::now() > leaves_at => return,
                None => {}
            }
        }
    }

    fn evaluate(&self, client: &WorkloadClient, id: &str, update: Update) {
        let (shared, node) = (&client.shared, client.http.server());
        let may_be_gone =
            || shared.restore_explains(Duration::ZERO, |backup: &State| backup.catalog().node(NAME).is_none());
        let wrong = match update {
            Update::Present => return,
            Update::Missing(_) if may_be_gone() => return,
            Update::Missing(kind) => format!("a response without its {kind}"),
            Update::Invalid(reason) => format!("a response that gRPC rejects: {reason}"),
            Update::Endpoints(assignment) => {
                event!("xds", "{id} gets {assignment} from {node}");
                self.assignments.fetch_add(1, Ordering::Relaxed);
                if shared.storms() && shared.is_agent(node) {
                    probe!("a client agent sends endpoints by xDS");
                }
                hold(&self.streams).insert(id.into(), OpenStream { node, newest: Some(assignment.clone()) });
                if hold(&self.sent).contains(&assignment) || (assignment.is_empty() && may_be_gone()) {
                    return;
                }
                format!("{assignment}, which were never the healthy instances")
            }
        };
        shared.contradict("S2", format!("xDS at {node} sends {} {wrong}", client.player));
    }

    async fn check_streams(&self, calm: &CalmCluster) -> Result<(), String> {
        let mut client = calm.client();
        // The first write repeats the last one of the storm. If that has arrived, nothing wakes a stream that missed it.
        self.spread(calm, &mut client, RECOVERED).await?;
        hold(&self.instances).change(&mut client.rng);
        self.spread(calm, &mut client, RECOVERED).await?;
        hold(&self.instances).fail_all();
        self.spread(calm, &mut client, SOON).await?;
        for node in &calm.nodes {
            let (mut client, retry) = (calm.client_of(*node), calm.retry(SOON));
            while retry.again(self.lists_streams(&mut client).await).await? {}
        }
        Ok(())
    }

    /// Waits until all streams have the state. It is written again meanwhile, because a write of the storm can be late.
    async fn spread(&self, calm: &CalmCluster, client: &mut WorkloadClient, time: Duration) -> Result<(), String> {
        let retry = calm.retry(time);
        while retry.again(self.write(client).await.and_then(|()| self.all_are_current(&calm.nodes))).await? {}
        Ok(())
    }

    fn all_are_current(&self, nodes: &[SocketAddr]) -> Result<(), String> {
        let (current, streams) = (hold(&self.instances).assignment(), hold(&self.streams));
        if let Some(node) = nodes.iter().find(|node| streams.values().all(|stream| stream.node != **node)) {
            return Err(format!("S5: {node} keeps no stream of xDS open"));
        }
        for (id, OpenStream { node, newest }) in streams.iter().filter(|(_, stream)| nodes.contains(&stream.node)) {
            match newest {
                Some(newest) if *newest == current => {}
                Some(newest) => return Err(format!("S5: xDS at {node} leaves {id} with {newest}, and not {current}")),
                None => return Err(format!("S5: xDS at {node} sends {id} no endpoints")),
            }
        }
        Ok(())
    }

    /// Checks that the node shows its operator each open stream, and no rejection.
    async fn lists_streams(&self, client: &mut WorkloadClient) -> Result<(), String> {
        let (listed, node): (Vec<XdsClient>, _) = (client.get(CLIENT_LIST).await?, client.http.server());
        for (id, _) in hold(&self.streams).iter().filter(|(_, stream)| stream.node == node) {
            if !listed.iter().any(|shown| shown.node == *id && shown.kind == "grpc" && shown.rejected.is_empty()) {
                return Err(format!("GET {CLIENT_LIST} at {node} does not show {id} as it is: {}", json!(listed)));
            }
        }
        obligations::count_request(Origin::Random, "GET", CLIENT_LIST, 200);
        Ok(())
    }
}
