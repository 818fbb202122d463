//! A run while it runs: the nodes, the clients on their sites, and what goes wrong.
//!
//! [`RunStage::set`] makes the machines; an engine starts the servers and what [`RunStage::sites`] says, and calls
//! [`RunStage::step`] before each step of its own.

use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use quorate::world::World;

use super::cluster::{HostControl, SimCluster, WorkloadHost};
use super::observer::{self, LastAudits};
use crate::node::SimNode;
use crate::record::player::{OBSERVER, OPERATOR, RecordedClient};
use crate::record::progress::RunStep;
use crate::rng::Rng;
use crate::scene::Scene;
use crate::workload::registers::RegistersWorkload;
use crate::workload::{RunPhase, SharedRunState, WorkloadClient, operator};
use crate::world::entropy::Limits;
use crate::world::wires::SimConnections;
use crate::world::{Machine, hold};

/// How long calm may last before the run is ended: the observer should have ended it long before.
const TIMEOUT: Duration = Duration::from_secs(900);

/// How soon after all clients have hung up the network repeats what it lost.
const GOODBYES: Duration = Duration::from_secs(3);

/// What is on the stage.
pub struct RunStage {
    /// What the seed drew.
    pub scene: Scene,
    /// The nodes, and behind them the outsiders.
    pub nodes: Vec<Arc<SimNode>>,
    /// What is wrong with them.
    pub cluster: SimCluster,
    /// What the clients saw.
    pub shared: Arc<SharedRunState>,
    /// Why the run was ended before its time.
    pub violation: Option<String>,
    /// Operations that began in the storm.
    pub in_storm: usize,
    /// Virtual time.
    pub ended: Duration,
    sites: Vec<WorkloadHost>,
    /// When the network repeats what it lost, once it is quiet; and whether it has.
    goodbyes_due: Option<Duration>,
    has_repeated_goodbyes: bool,
}

/// What a client does.
pub type ClientFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Makes a `ClientFuture`, once the client has a world.
pub type ClientFactory = Box<dyn FnOnce(World) -> ClientFuture>;

/// What an engine starts on one host: its address, and the machines and what runs on them.
pub type HostStart = (IpAddr, Vec<(Arc<Machine>, ClientFactory)>);

impl RunStage {
    /// Sets a scene up on hosts with these addresses, in the order of [`Scene::hosts`].
    pub fn set(mut scene: Scene, ips: &[IpAddr]) -> Self {
        let registers = scene.find::<RegistersWorkload>().map(|registers| registers.names()).unwrap_or_default();
        let machine = |name: &str| Machine::new(scene.seed, name, scene.limits);
        let machines: Vec<Arc<Machine>> = scene.hosts()[..scene.nodes()].iter().map(|name| machine(name)).collect();
        // Up to ρ = 1 % either way.
        let drift = |machine: &Machine| {
            let ppm = Rng::named(scene.seed, &format!("{}/drift", machine.name)).between(0, 20_000) as i64 - 10_000;
            machine.drift.set_rate(ppm);
        };
        for machine in &machines {
            drift(machine);
            machine.gate.set_jitter(scene.jitter);
            machine.gate.set_late(scene.late);
        }
        let (of_nodes, of_others) = ips.split_at(scene.nodes());
        let (of_sites, of_outsiders) = of_others.split_at(of_others.len() - scene.outsiders().len());
        let mut sites: Vec<WorkloadHost> =
            of_sites.iter().map(|ip| WorkloadHost { ip: *ip, players: Vec::new() }).collect();
        for player in scene.cast() {
            let machine = machine(&player.to_string());
            if scene.workload_of(player).is_some_and(|workload| workload.has_clocks()) {
                drift(&machine);
            }
            let site = if player.is_staff() { sites.len() - 1 } else { scene.site_of(player) };
            sites[site].players.push((machine, player));
        }
        let nodes = SimNode::all(&machines, of_nodes, &scene.setup);
        let outsiders = scene.outsiders().iter().zip(of_outsiders);
        let outsiders = Vec::from_iter(outsiders.map(|(name, ip)| SimNode::outsider(machine(name), *ip, &scene.setup)));
        let shared = SharedRunState::new(
            nodes.clone(),
            outsiders.clone(),
            registers,
            scene.max_operations,
            scene.progress.clone(),
        );
        RunStage {
            cluster: SimCluster::new(
                &scene,
                sites.clone(),
                shared.clone(),
                Arc::new(SimConnections::new(scene.seed, of_nodes[..scene.servers()].iter().copied())),
            ),
            scene,
            nodes: [nodes, outsiders].concat(),
            shared,
            sites,
            violation: None,
            goodbyes_due: None,
            has_repeated_goodbyes: false,
            in_storm: 0,
            ended: Duration::ZERO,
        }
    }

    /// The clients' hosts.
    pub fn sites(&self) -> Vec<HostStart> {
        let plays = |site: &WorkloadHost| {
            let plays = site.players.iter().map(|(machine, player)| (machine.clone(), self.play(machine, *player)));
            (site.ip, plays.collect())
        };
        self.sites.iter().map(plays).collect()
    }

    fn play(&self, machine: &Arc<Machine>, player: RecordedClient) -> ClientFactory {
        // The upper half of a seed is free, so that no variant is another seed.
        let seed = self.scene.seed ^ u64::from(self.scene.variant) << 32;
        let (workload, workloads) = (self.scene.workload_of(player), self.scene.workloads.clone());
        let (machine, shared, nodes) = (machine.clone(), self.shared.clone(), self.shared.hosts.clone());
        let last = LastAudits {
            tamper: self.scene.tampers,
            isolation: self.scene.audits_isolation,
            catch_up: self.scene.limits == Limits::Scaled,
            reports: self.scene.audits_reports,
        };
        Box::new(move |world| {
            let rng = Rng::named(seed, &format!("{player}/choices"));
            let client = WorkloadClient::new(player, world, machine, shared.clone(), rng);
            Box::pin(async move {
                match (workload, player.role) {
                    (Some(workload), _) => shared.until_quiet(workload.has_servers(), workload.play(client)).await,
                    (None, OPERATOR) => shared.until_quiet(false, Box::pin(operator::run(client, nodes))).await,
                    (None, OBSERVER) => observer::observe(client, nodes, workloads, last).await,
                    (None, role) => unreachable!("{role} is of no workload"),
                }
            })
        })
    }

    /// Does what is due before the engine's next step; returns whether the run is over. It ends at its first violation.
    pub fn step(&mut self, hosts: &mut dyn HostControl, now: Duration) -> bool {
        self.ended = now;
        if self.shared.storms() {
            self.shared.progress.set(RunStep::Faults(now, self.scene.span));
        }
        self.cluster.step(hosts, now);
        if self.shared.phase() == RunPhase::Storm && now >= self.scene.span {
            crate::event!("calm", "");
            self.cluster.calm(hosts, now);
            self.in_storm = hold(&self.shared.history).history().operations().len();
            self.shared.enter(RunPhase::Calm);
        }
        if self.shared.phase() == RunPhase::Quiet {
            // All clients have hung up. A while after the first such step, tell the nodes that missed it, once.
            let due = *self.goodbyes_due.get_or_insert(now + GOODBYES);
            if now > due && !self.has_repeated_goodbyes {
                self.has_repeated_goodbyes = true;
                self.cluster.repeat_goodbyes();
            }
        }
        self.violation = self.cluster.violation.take();
        if now > self.scene.span + TIMEOUT {
            self.violation = Some("the observer does not come to an end".into());
        }
        let contradicted = !hold(&self.shared.contradictions).is_empty();
        self.violation.is_some() || contradicted || self.shared.phase() == RunPhase::Over
    }
}
