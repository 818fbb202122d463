//! Without an administrator's command, no host leaves a cluster whose servers come back at their addresses, and a copy that
//! its original can reach grants no lock (N7).
//!
//! The client is an operator, who adds a second datacenter, copies disks at any time, and runs a drill on a spare machine
//! (`spare.rs`). In calm, some of these steps follow:
//!
//! - The first server boots from an old copy, while the other servers run and a client holds a lock. The copy must not
//!   grant that lock. Then the server gets its own disk back.
//! - All servers are down for 80 to 100 s, while the drill goes on and some hosts restart. No client agent and no datacenter
//!   may show the data of the drill. When the servers are back, all hosts must show their data.
//! - Before the servers return, the operator declares the drill the successor. All hosts must follow it, and go back when
//!   the operator tells them to. With join tokens, the old servers may return before that, and only one cluster may grant a lock.
//! - An only server boots from a copy for good. It grants no lock for a minute, and all hosts follow it. With join
//!   tokens, the operator declares it for that.
//! - A hypervisor clones the only server, or rolls servers back (`hypervisor.rs`).

mod hypervisor;
mod rivals;
mod spare;
mod two_leaders;

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use hyper::Method;
use quorate_base::probe;
use serde_json::{Value, json};

use super::operator::managed::{Admin, admin_token};
use super::{CalmCluster, MachineAction, SharedRunState, Workload, WorkloadClient, WorkloadInfo};
use crate::node::{DataDirPreparation, NodeSetup, SimNode};
use crate::rng::Rng;
use crate::trace;
use crate::world::{Image, hold};

/// As scenarios name it.
pub const NAME: &str = "drills";
/// How long the faults last, in which the disks are copied.
pub const STORM: Duration = Duration::from_secs(20);
/// The value of this key says which cluster responds.
const SIDE: &str = "/v1/kv/drills/side";
const SUCCESSOR: &str = "/v1/operator/successor";
const ORIGINAL: &str = "original";
const FORK: &str = "fork";
/// How long a fork delays its locks at least, on a clock that is fast.
const LOCK_DELAY: Duration = Duration::from_secs(59);
/// How soon in calm a cluster serves all its hosts.
const SOON: Duration = Duration::from_secs(60);
/// Between two polls.
const AGAIN: Duration = Duration::from_secs(1);

/// What the seed drew, and what came of it.
#[derive(Default)]
pub struct DrillsWorkload {
    /// When the first server's disk is copied, if that copy is to boot at the server's address.
    old_copy_at: Option<Duration>,
    /// When the disk is copied, or the backup saved, for the drill.
    drill_at: Duration,
    /// Whether the drill starts from a backup. That needs join tokens.
    from_backup: bool,
    /// Whether the operator declares the drill the successor, and then takes that back.
    pub declares: bool,
    /// Whether the old servers return beside that successor.
    meets: bool,
    /// Whether a hypervisor clones and rolls back whole disks in the end.
    has_hypervisor: bool,
    old_copy: Mutex<Option<Image>>,
    /// Whether all hosts have joined, and the faults are over.
    has_all_hosts: AtomicBool,
    /// Whether the client has done its part.
    is_prepared: AtomicBool,
    polls: AtomicU64,
}

#[async_trait]
impl Workload for DrillsWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, NAME);
        // Most copies are of a server that is still alone, or that others are just joining.
        let [old_copy_at, drill_at] = [(); 2].map(|()| {
            let latest = *rng.pick(&[Duration::from_millis(1), STORM / 4, STORM]);
            rng.within(latest)
        });
        let old_copy_at = rng.chance(600).then_some(old_copy_at);
        let [from_backup, declares, has_hypervisor, meets] = [400, 400, 700, 700].map(|chance| rng.chance(chance));
        DrillsWorkload {
            old_copy_at,
            drill_at,
            from_backup,
            declares,
            meets,
            has_hypervisor,
            ..DrillsWorkload::default()
        }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "copy disks, boot the copies, and run a drill on a spare machine while all servers are down";
        WorkloadInfo { name: NAME, letter: "dr", what, verdict: "all hosts stayed with their cluster", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        1
    }

    fn drawn(&self) -> String {
        format!("which takes the data for its drill at {:.1?}", self.drill_at)
    }

    /// The workload `datacenters` would bring another dc2.
    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.drills && !setup.federated
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.federated = true;
    }

    async fn play(&self, mut client: WorkloadClient) {
        let shared = client.shared.clone();
        let first = &shared.hosts[0];
        client.http.switch_to(first.http_addr());
        if shared.setup.managed {
            client.http.token = admin_token(&client, first).await;
        }
        while client.put(SIDE, ORIGINAL.into()).await.is_err() {
            client.pause(20, 50).await;
        }
        let copy = async {
            if let Some(at) = self.old_copy_at {
                client.world.sleep(at.saturating_sub(trace::now())).await;
                *hold(&self.old_copy) = Some(first.machine.image());
            }
        };
        let (fork, (), ()) = tokio::join!(spare::start(self, &client), copy, add_datacenter(&client));
        self.is_prepared.store(true, Ordering::Relaxed);
        spare::watch(fork).await;
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        self.all_show(calm, ORIGINAL).await.map_err(|reason| format!("{reason}, when the faults are over"))?;
        self.has_all_hosts.store(true, Ordering::Relaxed);
        let is_prepared = || self.is_prepared.load(Ordering::Relaxed).then_some(()).ok_or("no drill starts".into());
        calm.until(SOON, is_prepared).await?;
        let old_copy = hold(&self.old_copy).take();
        let is_alone = servers(&calm.shared).count() == 1;
        let is_replaced = is_alone && old_copy.is_some();
        if let Some(old_copy) = old_copy.filter(|_| !is_alone) {
            self.boot_old_copy(calm, old_copy).await?;
        }
        self.outage(calm).await?;
        calm.shared.machines.switch(spare(&calm.shared).ip, MachineAction::Off);
        if is_replaced {
            self.replace_only_server(calm).await?;
        } else if self.has_hypervisor {
            hypervisor::play(self, calm).await?;
        }
        // Its replicas wait at the servers, which the last audit would take for a leak.
        calm.shared.machines.switch(far(&calm.shared).ip, MachineAction::Off);
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("looks at hosts beside a copy", self.polls.load(Ordering::Relaxed))]
    }
}

impl DrillsWorkload {
    /// The first server boots from an old copy at its own address, where the other servers reach it.
    async fn boot_old_copy(&self, calm: &CalmCluster, copy: Image) -> Result<(), String> {
        let (first, second) = (&calm.shared.hosts[0], &calm.shared.hosts[1]);
        lock(&mut calm.client_of(second.http_addr()), "lock").await?;
        let own_disk = swap_disk(calm, first, copy, true).await;
        // A copy that takes itself for a fork would have ended its delay by then.
        grants_no_lock(admin_of(&calm.client(), first), LOCK_DELAY + Duration::from_secs(20)).await;
        swap_disk(calm, first, own_disk, false).await;
        probe!("an old copy has run at the address of its server");
        self.all_show(calm, ORIGINAL).await.map_err(|reason| format!("{reason}, after an old copy has run"))
    }

    /// All servers are down for longer than any timeout, and come back.
    async fn outage(&self, calm: &CalmCluster) -> Result<(), String> {
        let (shared, mut client) = (&calm.shared, calm.client());
        if shared.setup.managed {
            // As if the spare machine had been a server.
            agents(shared).for_each(|agent| agent.edit(&[("retry_join", json!([spare(shared).rpc_addr()]))]));
        }
        servers(shared).for_each(|server| shared.machines.switch(server.ip, MachineAction::Off));
        let end = trace::now() + Duration::from_secs(client.rng.between(80, 100));
        while trace::now() < end {
            calm.world.sleep(AGAIN).await;
            for (host, side) in followers(shared).zip(join_all(followers(shared).map(|it| side(calm, it))).await) {
                if side.is_ok_and(|side| side == FORK) {
                    return Err(format!("N7: while its servers are down, {} follows a drill", host.machine.name));
                }
                self.polls.fetch_add(1, Ordering::Relaxed);
                if client.rng.chance(20) {
                    calm.power_cycle(host).await;
                }
            }
        }
        probe!(side(calm, spare(shared)).await.is_ok_and(|side| side == FORK), "a drill outlasts an outage");
        if self.declares {
            self.declare_and_take_back(calm).await?;
        }
        for server in servers(shared) {
            shared.machines.switch(server.ip, MachineAction::On);
            client.pause(1, 5_000).await;
        }
        self.all_show(calm, ORIGINAL).await.map_err(|reason| format!("{reason}, after an outage beside a drill"))
    }

    /// While the servers are down, all other hosts follow the declared drill. Then the operator ends it, and takes them back.
    async fn declare_and_take_back(&self, calm: &CalmCluster) -> Result<(), String> {
        let shared = &calm.shared;
        calm.client_of(spare(shared).http_addr()).put(SUCCESSOR, Value::Null).await?;
        self.await_side(calm, followers(shared).collect(), FORK)
            .await
            .map_err(|reason| format!("{reason}, after its declaration"))?;
        probe!("all hosts follow a declared drill");
        // Without join tokens, an agent that has not stored the change yet would have nothing to undo.
        if !shared.setup.managed {
            calm.world.sleep(quorate::limits::KNOWN_PAUSE + AGAIN).await;
        }
        let meets = self.meets && shared.setup.managed;
        if meets {
            rivals::meet(calm).await?;
        }

        shared.machines.switch(spare(shared).ip, MachineAction::Off);
        for host in followers(shared) {
            if !host.is_server() {
                host.prepare(DataDirPreparation::Unfollow);
                calm.power_cycle(host).await;
            } else if shared.setup.managed {
                calm.client_of(host.http_addr()).call(Method::DELETE, &format!("{SUCCESSOR}/dc1"), Value::Null).await?;
            } else {
                // Without join tokens, a datacenter does not store which cluster it follows.
                calm.power_cycle(host).await;
            }
        }
        if meets { rivals::resume(calm).await } else { Ok(()) }
    }

    /// The only server goes on with a copy of its disk, which lacks a lock.
    async fn replace_only_server(&self, calm: &CalmCluster) -> Result<(), String> {
        let server = &calm.shared.hosts[0];
        let (copy, mut client) = (server.machine.image(), admin_of(&calm.client(), server));
        lock(&mut client, "lock").await?;
        calm.shared.end_clients();
        swap_disk(calm, server, copy, true).await;
        grants_no_lock(admin_of(&client, server), LOCK_DELAY).await;
        let retry = calm.retry(SOON);
        while retry.again(client.put(SIDE, FORK.into()).await).await? {}
        if calm.shared.setup.managed {
            client.put(SUCCESSOR, Value::Null).await?;
        }
        probe!("an only server goes on with a copy");
        self.all_show(calm, FORK)
            .await
            .map_err(|reason| format!("{reason}, after the only server has booted from a copy"))
    }

    /// Waits until all nodes and the other datacenter get their responses from the cluster `wanted`: `ORIGINAL` or
    /// `FORK`.
    async fn all_show(&self, calm: &CalmCluster, wanted: &str) -> Result<(), String> {
        self.await_side(calm, servers(&calm.shared).chain(followers(&calm.shared)).collect(), wanted).await
    }

    async fn await_side(&self, calm: &CalmCluster, hosts: Vec<&SimNode>, wanted: &str) -> Result<(), String> {
        let retry = calm.retry(SOON);
        for host in hosts {
            let is_wanted = |side: String| if side == wanted { Ok(()) } else { Err(format!("it is with the {side}")) };
            let wrong = |reason| format!("N7: {} is not with the {wanted}: {reason}", host.machine.name);
            while retry.again(side(calm, host).await.and_then(is_wanted).map_err(wrong)).await? {}
            self.polls.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }
}

fn servers(shared: &SharedRunState) -> impl Iterator<Item = &SimNode> {
    shared.hosts.iter().filter(|host| host.is_server() && host.enlisted()).map(|host| &**host)
}

/// The hosts that can follow a fork: the client agents, and the server of dc2.
fn followers(shared: &SharedRunState) -> impl Iterator<Item = &SimNode> {
    agents(shared).chain([far(shared)])
}

fn agents(shared: &SharedRunState) -> impl Iterator<Item = &SimNode> {
    shared.hosts.iter().filter(|host| !host.is_server()).map(|host| &**host)
}

fn spare(shared: &SharedRunState) -> &SimNode {
    &shared.outsiders[0]
}

/// The server of dc2.
fn far(shared: &SharedRunState) -> &SimNode {
    &shared.outsiders[1]
}

/// One more client, of one node. It has the administrator's token, because an early copy knows no other token.
fn admin_of(client: &WorkloadClient, node: &SimNode) -> WorkloadClient {
    let mut admin = client.beside("admin", &[node.http_addr()]);
    if client.shared.setup.managed {
        admin.http.token.clone_from(&hold(&client.shared.secrets).admin);
    }
    admin
}

async fn add_datacenter(client: &WorkloadClient) {
    let shared = &client.shared;
    let server = far(shared);
    server.edit(&[("datacenter", json!("dc2")), ("replication.prefixes", json!({"dc1/": "dc1"}))]);
    if shared.setup.managed {
        let mut admin = Admin(client.beside("datacenter", &shared.nodes[..1]));
        let path = "/v1/operator/join-token?for-datacenter=dc2";
        let created = admin.insist(Method::PUT, path, json!({"Server": true})).await;
        server.edit(&[("join_token", created["Token"].clone())]);
    } else {
        server.edit(&[("bootstrap", json!(true)), ("retry_join_wan", json!([shared.hosts[0].rpc_addr()]))]);
    }
    server.enlist();
    shared.machines.switch(server.ip, MachineAction::On);
}

/// The cluster from which a host gets its responses about dc1.
async fn side(calm: &CalmCluster, host: &SimNode) -> Result<String, String> {
    calm.client_of(host.http_addr()).get(&format!("{SIDE}?raw&consistent&dc=dc1")).await
}

/// Restarts a node with another disk, and returns the disk that it had.
async fn swap_disk(calm: &CalmCluster, node: &SimNode, disk: Image, is_copy: bool) -> Image {
    calm.shared.machines.switch(node.ip, MachineAction::Off);
    calm.world.sleep(AGAIN).await;
    let former = node.machine.image();
    node.insert_disk(disk, is_copy);
    calm.shared.machines.switch(node.ip, MachineAction::On);
    former
}

/// Acquires the lock with a new session, which never ends by itself.
async fn lock(client: &mut WorkloadClient, name: &str) -> Result<(), String> {
    let session = client.put("/v1/session/create", json!({"Checks": [], "LockDelay": "0s"})).await?;
    let id = session["ID"].as_str().unwrap_or_default();
    if client.put(&format!("/v1/kv/drills/{name}?acquire={id}"), Value::Null).await? == true {
        return Ok(());
    }
    client.put(&format!("/v1/session/destroy/{id}"), Value::Null).await?;
    Err("a free lock is not granted".into())
}

/// Asks a copy that has just been switched on for the lock, again and again. A grant within `time` violates N7.
async fn grants_no_lock(mut client: WorkloadClient, time: Duration) {
    let began = trace::now();
    while trace::now() < began + time {
        if lock(&mut client, "lock").await.is_ok() && trace::now() < began + time {
            let (copy, after) = (client.http.server(), trace::now() - began);
            return client
                .shared
                .contradict("N7", format!("the copy on {copy} grants a lock, {after:.1?} after its start"));
        }
        client.world.sleep(AGAIN).await;
    }
}
