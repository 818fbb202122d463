//! A crowd: as many nodes as a large datacenter has hosts. They are the product's [`Gossip`] and nothing else, because whole agents
//! would take a run's time for what they have in common with a few; the servers are whole.
//!
//! While nothing goes wrong, all of them know each other within 30 s of their start (N1). In the storm they die, leave and return. In
//! calm they must agree again, the catalog must have them, and all must hear of one that dies.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use quorate::api::catalog::Check;
use quorate::config::{Encrypt, Secret};
use quorate::gossip::{Gossip, GossipKeyring, GossipSettings, MemberStatus};
use quorate::identity::{LocalNodeInfo, VERSION};
use quorate::{limits, rpc};
use uuid::Uuid;

use super::http::Reply;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};
use crate::event;
use crate::node::{KEY, NodeSetup};
use crate::record::player::RecordedClient;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How soon after their start all know each other, if nothing goes wrong.
const AGREE: Duration = Duration::from_secs(30);
/// How soon all know that a node has died. It takes 7 s, and longer if the others happen to ask everybody else first.
const HEARD: Duration = Duration::from_secs(15);
/// How long a read of the catalog may take.
const TIMEOUT: Duration = Duration::from_secs(8);
/// Between two polls.
const AGAIN: Duration = Duration::from_millis(250);
/// The port of the first node; each has its own, because some share a host.
const PORTS: u16 = 1_000;

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct CrowdWorkload {
    /// Nodes.
    pub nodes: u32,
    /// Whether they die, leave and return in the storm.
    pub mortal: bool,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    /// Those that run.
    running: BTreeMap<RecordedClient, Gossip>,
    /// The node that the audit has killed.
    dead: Option<RecordedClient>,
    /// Whether the audit is done, so that all nodes stop.
    over: bool,
    /// When all knew each other for the first time.
    agreed: Option<Duration>,
    /// How long it took until all knew of a death.
    heard: Option<Duration>,
}

impl std::fmt::Debug for Seen {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} nodes", self.running.len())
    }
}

#[async_trait]
impl Workload for CrowdWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "crowd");
        CrowdWorkload {
            nodes: if rng.chance(300) { rng.between(4, 12) as u32 } else { 0 },
            mortal: true,
            ..CrowdWorkload::default()
        }
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.gossip
    }

    fn about(&self) -> WorkloadInfo {
        let what = "only gossip, as the agents of many hosts do: up to 1,000 nodes on eight hosts";
        WorkloadInfo { name: "crowd", letter: "g", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.nodes
    }

    fn drawn(&self) -> String {
        if self.mortal { "which only gossip, and die, leave and return".into() } else { "which only gossip".into() }
    }

    async fn play(&self, mut client: WorkloadClient) {
        let player = client.player;
        let mut id = client.world.entropy.uuid();
        loop {
            let rests = || {
                let seen = hold(&self.seen);
                seen.over || seen.dead == Some(player)
            };
            if rests() {
                client.world.sleep(AGAIN).await;
                continue;
            }
            let Some(gossip) = start(&client, player.to_string(), id).await else {
                client.world.sleep(AGAIN).await;
                continue;
            };
            hold(&self.seen).running.insert(player, gossip.clone());
            // Run until the audit stops this node, or until its random lifetime ends during the storm.
            let lives = Duration::from_millis(client.rng.between(1_000, 40_000));
            let dies = client.world.clock.now() + lives;
            while !rests() && (!self.mortal || !client.shared.storms() || client.world.clock.now() < dies) {
                if player.nth == 1 {
                    self.poll(client.nodes.len());
                }
                client.world.sleep(AGAIN).await;
            }
            hold(&self.seen).running.remove(&player);
            if client.rng.chance(300) && client.shared.storms() {
                event!("crowd", "{player} leaves");
                gossip.leave().await;
            }
            gossip.shutdown().await;
            if client.rng.chance(500) {
                // The host was built anew.
                id = client.world.entropy.uuid();
            }
            client.pause(100, 10_000).await;
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        if self.nodes == 0 {
            return Ok(());
        }
        let all = self.nodes as usize + calm.nodes.len();
        // They may have just returned.
        let time = if self.mortal { AGREE } else { AGREE.saturating_sub(trace::now()) };
        calm.until(time, || self.agree(all, self.nodes as usize)).await?;
        self.registered(calm, all, 0).await?;

        // Kill one node. All others, and the catalog, must notice that.
        let mut rng = Rng::named(self.nodes.into(), "crowd");
        let chosen = rng.below(self.nodes.into()) as usize;
        let dead = hold(&self.seen).running.keys().nth(chosen).copied();
        let began = trace::now();
        hold(&self.seen).dead = dead;
        // A suspect has more time among more than ten nodes.
        let longer = limits::SUSPICION.mul_f64(((all as f64).log10() - 1.0).max(0.0));
        calm.until(HEARD + longer, || self.agree(all - 1, self.nodes as usize - 1)).await?;
        hold(&self.seen).heard = Some(trace::now() - began);
        self.registered(calm, all - 1, 1).await?;

        hold(&self.seen).over = true;
        calm.until(HEARD, || match hold(&self.seen).running.len() {
            0 => Ok(()),
            left => Err(format!("{left} nodes of the crowd do not end")),
        })
        .await
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let seen = hold(&self.seen);
        let millis = |time: Option<Duration>| time.map_or(0, |time| time.as_millis() as u64);
        vec![
            ("ms until a crowd knew all its members", millis(seen.agreed)),
            ("ms until it had detected a failure", millis(seen.heard)),
        ]
    }
}

impl CrowdWorkload {
    /// Notes when all know each other for the first time. `others` counts the nodes outside of the crowd.
    fn poll(&self, others: usize) {
        let all = self.nodes as usize;
        if hold(&self.seen).agreed.is_none() && self.agree(all + others, all).is_ok() {
            hold(&self.seen).agreed = Some(trace::now());
        }
    }

    /// Checks that `running` nodes of the crowd run, and that each of them sees `all` members alive.
    fn agree(&self, all: usize, running: usize) -> Result<(), String> {
        let seen = hold(&self.seen);
        if seen.running.len() != running {
            return Err(format!("{} nodes of the crowd run, and not {running}", seen.running.len()));
        }
        let alive =
            |gossip: &Gossip| gossip.members().iter().filter(|member| member.life == MemberStatus::Alive).count();
        let wrong =
            seen.running.iter().map(|(player, gossip)| (player, alive(gossip))).find(|(_, alive)| *alive != all);
        wrong
            .map_or(Ok(()), |(player, alive)| Err(format!("N1: {player} knows {alive} nodes that live, and not {all}")))
    }

    /// Waits until `serfHealth` passes for `alive` nodes of the catalog, and is critical for `dead` nodes.
    async fn registered(&self, calm: &CalmCluster, alive: usize, dead: usize) -> Result<(), String> {
        let (mut client, began) = (calm.client(), calm.world.clock.now());
        loop {
            let mut found = [0; 2];
            for (found, status) in found.iter_mut().zip(["passing", "critical"]) {
                let reply = client.send(Method::GET, &format!("/v1/health/state/{status}"), "", TIMEOUT).await;
                let Reply::Response { status: 200, body, .. } = &reply else { continue };
                let checks: Vec<Check> = serde_json::from_slice(body).unwrap_or_default();
                *found = checks.iter().filter(|check| check.check_id == "serfHealth").count();
            }
            if found == [alive, dead] {
                return Ok(());
            }
            if calm.world.clock.now().since(began) > HEARD {
                let [passing, critical] = found;
                let reason =
                    format!("{passing} nodes that live and {critical} that do not, and not {alive} and {dead}");
                return Err(format!("N2: after {HEARD:?} the catalog has {reason}"));
            }
            calm.world.sleep(AGAIN).await;
        }
    }
}

/// Starts a node that only gossips, on the host of a client.
pub(super) async fn start(client: &WorkloadClient, name: String, id: Uuid) -> Option<Gossip> {
    let WorkloadClient { player, world, shared, .. } = client;
    let advertise = world.net.interfaces().ok()?.first()?.addr;
    let own = LocalNodeInfo {
        id,
        name,
        datacenter: "dc1".into(),
        server: false,
        advertise,
        server_port: 0,
        version: VERSION,
    };
    let settings = GossipSettings {
        listen: SocketAddr::new(advertise, PORTS + player.nth as u16),
        advertise,
        join: shared.hosts.iter().map(|node| node.gossip_addr().to_string()).collect(),
        port: limits::GOSSIP_PORT,
        interval: Duration::from_secs(1),
        max_attempts: 0,
        reconnect: limits::RECONNECT,
        known: None,
        rejoin: true,
        from: Vec::new(),
        coordinates: false,
    };
    let key = STANDARD.decode(KEY).ok().filter(|_| shared.setup.encrypted).map(Secret);
    let (known_as, encrypt) = (rpc::RpcIdentity::new(id), Encrypt { key, ..Encrypt::default() });
    let keyring = GossipKeyring::open(world, vec![rpc::PeerAuthenticator::default()], &encrypt, None).await.ok()?;
    match Gossip::start(world, &own, &known_as, keyring, settings).await {
        Ok(gossip) => Some(gossip),
        Err(error) => {
            event!("crowd", "{player} does not start: {error}");
            None
        }
    }
}
