//! The nodes of a run, servers and client agents: started, stopped, cut off, replaced and started again.
//!
//! [`SimCluster`] carries out faults on whatever engine runs the hosts. It knows what is wrong at any time, so a node
//! that ends without a reason is a violation. What only the cluster itself can do, such as removing a server, it leaves
//! to the [operator](crate::workload::operator), a client.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate::limits;
use quorate_base::probe;

use crate::event;
use crate::nemesis::{Fault, FaultKind, FaultTarget, HostCounts, Nemesis, NemesisStep, PlannedFault, RevokedBehavior};
use crate::node::{ProcessExit, RESPAWN, SimNode};
use crate::record::player::RecordedClient;
use crate::scene::Scene;
use crate::workload::{MachineAction, SharedRunState};
use crate::world::disk::{Damage, DiskFaults};
use crate::world::traps::{self, SprungTrap};
use crate::world::wires::{ConnectionFilter, SimConnections};
use crate::world::{Image, Machine, hold};

/// How long a server is away whose data are put back.
const BACK: Duration = Duration::from_millis(200);
/// How long a server may take to refuse data that went back: the others must tell it.
const TOLD: Duration = Duration::from_secs(5);

/// What an engine does with hosts. Hosts are named by their addresses.
pub trait HostControl {
    /// Ends a host's process at once; its sockets are closed if the network lets them.
    fn crash(&mut self, host: IpAddr);
    /// Its machine has also lost power, so its kernel is gone. Simulated hosts have no kernel.
    fn turn_off(&mut self, _host: IpAddr) {}
    /// Starts it again.
    fn start(&mut self, host: IpAddr);
    /// Loses messages in one direction.
    fn cut(&mut self, from: IpAddr, to: IpAddr);
    /// Ends that.
    fn heal(&mut self, from: IpAddr, to: IpAddr);
    /// Longest latency of a message.
    fn set_latency(&mut self, max_latency: Duration);
}

/// A host of clients.
#[derive(Clone)]
pub struct WorkloadHost {
    /// Its address.
    pub ip: IpAddr,
    /// The clients there, each on a machine of its own as far as clocks and pauses go.
    pub players: Vec<(Arc<Machine>, RecordedClient)>,
}

/// Something that went wrong, or a process that ended.
#[derive(Debug, Clone)]
pub struct RunIncident {
    /// When.
    pub at: Duration,
    /// When it is set right, if it lasts.
    pub until: Option<Duration>,
    /// What.
    pub what: String,
}

impl RunIncident {
    fn words(&self) -> String {
        let lasts = self.until.map(|until| until.saturating_sub(self.at));
        format!("{}{}", self.what, lasts.map(|lasts| format!(" for {:.3} s", lasts.as_secs_f64())).unwrap_or_default())
    }
}

impl fmt::Display for RunIncident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>7.3} s  {}", self.at.as_secs_f64(), self.words())
    }
}

/// Where a node's process stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Status {
    Up,
    /// Told to stop; it is started again at this time.
    Stopping(Duration),
    /// Started again at this time, unless somebody starts it before.
    Down(Duration),
}

/// A disk that is not what it should be.
#[derive(Debug, Clone, Copy)]
struct Damaged {
    /// How long its server may run before it must have refused it.
    timeout: Duration,
    /// Since when it runs.
    since: Option<Duration>,
}

/// All nodes, and what is wrong with them.
pub struct SimCluster {
    /// The outsiders come last.
    nodes: Vec<Arc<SimNode>>,
    size: HostCounts,
    status: Vec<Status>,
    /// Whether the disk of a node may have given its process a reason to end, since the process started.
    excused: Vec<bool>,
    /// For each server with a damaged or old disk, how long its process may still refuse that disk.
    damaged: Vec<Option<Damaged>>,
    /// What a server's machine kept when a fault began that will put it back, and whether the operator agrees to that.
    images: Vec<Option<(Image, bool)>>,
    sites: Vec<WorkloadHost>,
    wires: Arc<SimConnections>,
    /// How many faults cut each directed link. It heals when the last of them ends.
    cuts: BTreeMap<(IpAddr, IpAddr), u32>,
    nemesis: Nemesis,
    /// When the calm phase begins.
    span: Duration,
    shared: Arc<SharedRunState>,
    usual_latency: Duration,
    /// Faults that came to pass, by kind.
    pub happened: BTreeMap<FaultKind, u64>,
    /// What happened, in order.
    pub happenings: Vec<RunIncident>,
    /// A node that ended without a reason.
    pub violation: Option<String>,
}

impl SimCluster {
    /// Nodes that have just been started, and the sites of their clients.
    pub fn new(
        scene: &Scene,
        sites: Vec<WorkloadHost>,
        shared: Arc<SharedRunState>,
        wires: Arc<SimConnections>,
    ) -> Self {
        let nodes = [&shared.hosts[..], &shared.outsiders].concat();
        let (plan, usual_latency) = (scene.draw.plan.clone(), scene.latency);
        wires.set_latency(usual_latency);
        for PlannedFault { fault, .. } in plan.iter().filter(|planned| planned.fault.kind == FaultKind::Upgrade) {
            nodes[fault.node_index].set_old(true);
        }
        let status = |node: &Arc<SimNode>| if node.enlisted() { Status::Up } else { Status::Down(Duration::MAX) };
        SimCluster {
            status: nodes.iter().map(status).collect(),
            excused: vec![false; nodes.len()],
            damaged: vec![None; nodes.len()],
            images: nodes.iter().map(|_| None).collect(),
            size: scene.size(),
            wires,
            nodes,
            sites,
            shared,
            cuts: BTreeMap::new(),
            nemesis: Nemesis::new(plan),
            span: scene.span,
            usual_latency,
            happened: BTreeMap::new(),
            happenings: Vec::new(),
            violation: None,
        }
    }

    /// What all connections go through.
    pub fn wires(&self) -> Arc<SimConnections> {
        self.wires.clone()
    }

    /// Does what is due before the engine's next step.
    pub fn step(&mut self, hosts: &mut dyn HostControl, now: Duration) {
        // Before a fault ends, so that a node that fails in its last step has its excuse.
        (0..self.nodes.len()).for_each(|node_index| self.excuse(node_index));
        for Machine { name, checkpoint, .. } in self.nodes.iter().map(|node| &*node.machine) {
            if let Some((before, after)) = checkpoint.fell() {
                let text = format!("R2: {name}'s checkpoint went back, from entry {before} to {after}");
                self.violation.get_or_insert(text);
            }
        }
        self.wires.step(now);
        super::warnings::evaluate(&self.shared, now);
        traps::take_sprung().iter().for_each(|sprung| self.spring(hosts, now, sprung));
        let leader = || leader(&self.shared, &self.nodes);
        for step in self.nemesis.due(now, self.size.nodes, leader) {
            match step {
                NemesisStep::Begin(Fault { trap: Some(trap), .. }, _) => {
                    traps::set(trap, self.shared.hosts.iter().map(|node| node.machine.clone()).collect());
                }
                NemesisStep::Begin(fault, until) => self.begin(hosts, now, &fault, until),
                NemesisStep::End(fault) => self.end(hosts, now, &fault),
            }
        }
        for fault in self.shared.errands.take_done() {
            self.carry_out(hosts, now, &fault);
        }
        for (machine, switched) in self.shared.machines.take_switched() {
            self.switch(hosts, now, machine, switched);
        }
        for node_index in 0..self.nodes.len() {
            self.follow(hosts, now, node_index);
        }
        // A node can need seconds to stop, so its restart can outlast the plan.
        if self.status.iter().any(|status| matches!(status, Status::Stopping(_))) {
            self.shared.disturb(now);
        }
    }

    /// Sets everything right that is wrong with machines and network. The plan must be over.
    pub fn calm(&mut self, hosts: &mut dyn HostControl, now: Duration) {
        for node in &self.nodes {
            node.machine.disk.set_faults(|faults| *faults = Default::default());
            node.machine.checkpoint.set_errors(0);
            node.machine.gate.set_slow(None);
            node.machine.gate.set_late(None);
            node.machine.gate.set_memory_percent(0);
            node.machine.gate.set_paused(false);
            self.wires.thaw(node.ip, ConnectionFilter::All, now, Duration::ZERO, 0);
        }
        traps::clear();
        self.wires.calm();
        self.set_latency(hosts, self.usual_latency);
    }

    fn set_latency(&self, hosts: &mut dyn HostControl, max_latency: Duration) {
        hosts.set_latency(max_latency);
        self.wires.set_latency(max_latency);
    }

    /// Ends all that runs on a host, and closes its sockets.
    fn crash(&self, hosts: &mut dyn HostControl, host: IpAddr) {
        hosts.crash(host);
        self.wires.close(host);
    }

    /// The engines do not send again what was lost, so a node that was cut off may not know that a client has hung up.
    /// Where that can be, all connections end now.
    pub fn repeat_goodbyes(&self) {
        let lossy = [
            FaultKind::Partition,
            FaultKind::Power,
            FaultKind::Brownout,
            FaultKind::Replace,
            FaultKind::Destroy,
            FaultKind::Reset,
            FaultKind::Outage,
        ];
        if self.happened.keys().any(|kind| lossy.contains(kind)) {
            self.nodes.iter().for_each(|node| self.wires.reset(node.ip));
        }
    }

    /// A disk that fails is reason enough for a node to end, until its next start. A full one can only keep it from
    /// starting.
    fn excuse(&mut self, node_index: usize) {
        let faults = self.nodes[node_index].machine.disk.faults();
        let cannot_start = faults.full && !self.nodes[node_index].has_started();
        self.excused[node_index] |= faults.errors_per_mille > 0 || faults.sync_failed || cannot_start;
    }

    /// Does to a machine what an audit has requested.
    fn switch(&mut self, hosts: &mut dyn HostControl, now: Duration, machine: IpAddr, switch: MachineAction) {
        let Some(node_index) = self.nodes.iter().position(|node| node.ip == machine) else { return };
        let label = if self.shared.storms() { "operator" } else { "final check" };
        self.note(now, None, format!("{label:<13}{} {}", self.nodes[node_index].machine.name, switch.words()));
        self.shared.machines.affect(machine, false);
        match (switch, self.status[node_index]) {
            (MachineAction::On, Status::Down(_)) => self.status[node_index] = Status::Down(now),
            // It has left, and its process is about to end.
            (MachineAction::On, _) => self.status[node_index] = Status::Stopping(now),
            (MachineAction::Off, _) => self.drop_process(hosts, node_index, Duration::MAX, FaultKind::Power),
            (MachineAction::Wipe, _) => {
                self.nodes[node_index].replace_machine();
                self.shared.machines.lose(machine);
            }
            (MachineAction::Pause, _) => self.nodes[node_index].machine.gate.set_paused(true),
            (MachineAction::Resume, _) => self.nodes[node_index].machine.gate.set_paused(false),
            (MachineAction::Throttle(bandwidth), _) => {
                let others = self.nodes.iter().filter(|node| node.ip != machine);
                others.for_each(|node| self.wires.throttle(node.ip, machine, bandwidth));
            }
            (MachineAction::Isolate, _) => {
                let fault = Fault::alone(node_index, self.size.nodes);
                fault.cuts.iter().for_each(|(from, to)| self.cut(hosts, *from, *to));
            }
            (MachineAction::Reconnect, _) => {
                self.end(hosts, now, &Fault::alone(node_index, self.size.nodes));
                // The engines do not repeat what was lost, so the connections would have gaps.
                self.wires.reset(machine);
            }
        }
    }

    /// Supervises a node's process: judges an exit, decides whether a damaged disk was accepted, and starts the node
    /// again when its time has come.
    fn follow(&mut self, hosts: &mut dyn HostControl, now: Duration, node_index: usize) {
        let node = self.nodes[node_index].clone();
        self.excuse(node_index);
        if let Some(exit) = node.take_exit() {
            // When to start it again. `Duration::MAX` means only on request.
            let again = match self.status[node_index] {
                Status::Stopping(again) => again,
                _ if exit == ProcessExit::Left => Duration::MAX,
                _ => now + RESPAWN,
            };
            let refused = self.damaged[node_index].is_some() && exit.refuses_data();
            let label = if refused || self.excused[node_index] { "expected" } else { "" };
            // Such a refusal disturbs nobody.
            if node.may_refuse() {
                event!("refusal", "{} ended: {exit}", node.machine.name);
            } else {
                self.note(now, None, format!("{label:<13}{} ended: {exit}", node.machine.name));
            }
            if let ProcessExit::Failed(error) = &exit
                && !self.excused[node_index]
                && !refused
                && !node.may_refuse()
            {
                self.violation.get_or_insert(format!("{} ended without cause: {error}", node.machine.name));
            }
            self.crash(hosts, node.ip);
            node.machine.disk.end_process();
            node.machine.checkpoint.end_process();
            self.status[node_index] = Status::Down(again);
            if refused {
                probe!("a server refuses damaged or old data");
                // Follow the advice in the refusal, and give the server an empty disk.
                self.damaged[node_index] = None;
                node.replace_machine();
                self.shared.machines.lose(node.ip);
                self.shared.errands.damage_is_over(true);
            }
        }
        // A server that has served for `timeout` without refusing its disk has accepted it.
        if let Some(damaged) = &mut self.damaged[node_index] {
            if node.take_ready() {
                damaged.since = Some(now);
            }
            if damaged.since.is_some_and(|since| since + damaged.timeout <= now) {
                self.damaged[node_index] = None;
                self.shared.errands.damage_is_over(false);
            }
        }
        if let Status::Down(again) = self.status[node_index]
            && again <= now
        {
            self.status[node_index] = Status::Up;
            self.excused[node_index] = false;
            node.starts();
            node.machine.disk.set_faults(|faults| faults.sync_failed = false);
            self.shared.machines.starts(node.ip);
            hosts.start(node.ip);
        }
    }

    /// Begins the effect of a sprung trap, unless its node is down or stopping. The effect ends with the storm at the
    /// latest.
    fn spring(
        &mut self,
        hosts: &mut dyn HostControl,
        now: Duration,
        SprungTrap { trap, probe, node_index }: &SprungTrap,
    ) {
        let (fault, until) =
            (trap.fault(*node_index, self.size.nodes), now.saturating_add(trap.duration).min(self.span).max(now));
        if self.status[*node_index] == Status::Up {
            *self.happened.entry(FaultKind::Trap).or_default() += 1;
            self.note(now, None, format!("{:<13}at {}, {}", "trap", FaultTarget::Node(*node_index), probe.name));
            self.begin(hosts, now, &fault, until);
            self.nemesis.end_at(until, fault);
        }
    }

    fn begin(&mut self, hosts: &mut dyn HostControl, now: Duration, fault: &Fault, until: Duration) {
        if !self.applies(fault) {
            return;
        }
        if matches!(fault.kind, FaultKind::Copy | FaultKind::Rollback) {
            self.images[fault.node_index] = Some((self.nodes[fault.node_index].machine.image(), false));
        }
        if self.shared.errands.request(fault) {
            // An errand counts as a fault only when the operator reports it, in `carry_out`.
            return;
        }
        self.note(now, fault.kind.lasts().then_some(until), fault.to_string());
        self.happens(fault);
        if until.saturating_sub(now) > limits::TOMBSTONE_TTL && fault.kind != FaultKind::Freeze {
            probe!("an outage outlasts tombstones, request ids and caches");
        }
        let node_index = fault.node_index;
        match fault.kind {
            FaultKind::Power | FaultKind::Kill => self.drop_process(hosts, node_index, until, fault.kind),
            FaultKind::Restart => {
                self.status[node_index] = Status::Stopping(until);
                self.nodes[node_index].stop(false);
            }
            FaultKind::Upgrade => {
                probe!("a server of the previous release is upgraded");
                self.nodes[node_index].set_old(false);
                if self.status[node_index] == Status::Up {
                    self.status[node_index] = Status::Stopping(until);
                    self.nodes[node_index].stop(false);
                }
            }
            FaultKind::Leave => {
                self.status[node_index] = Status::Stopping(until);
                self.shared.machines.leaves(self.nodes[node_index].ip);
                self.nodes[node_index].stop(true);
            }
            FaultKind::Outage => {
                let on = |status: &Status| !matches!(status, Status::Down(_));
                let struck: Vec<usize> =
                    (0..self.nodes.len()).filter(|node_index| on(&self.status[*node_index])).collect();
                struck.into_iter().for_each(|node_index| self.drop_process(hosts, node_index, until, FaultKind::Power));
            }
            FaultKind::Move => {
                self.nodes[node_index].move_on();
                self.drop_process(hosts, node_index, until, fault.kind);
            }
            FaultKind::Partition => fault.cuts.iter().for_each(|(from, to)| self.cut(hosts, *from, *to)),
            FaultKind::Latency => self.set_latency(hosts, fault.time()),
            FaultKind::Point => {
                let (point, per_mille) = fault.point();
                self.nodes.iter().for_each(|node| node.machine.fault_points.turn_on(point, per_mille, until));
            }
            FaultKind::Reset => self.wires.reset(self.nodes[node_index].ip),
            FaultKind::Hold => self.wires.hold(self.nodes[node_index].ip, which(fault)),
            FaultKind::Fsync => self.nodes[node_index].machine.disk.set_faults(|faults| faults.fail_sync_in = Some(0)),
            _ => self.set(fault, true),
        }
    }

    /// Turns a fault on or off, if it is only a setting of a machine or of the network.
    fn set(&self, fault: &Fault, on: bool) {
        let node = || &self.nodes[fault.node_index];
        let disk = |change: &dyn Fn(&mut DiskFaults)| node().machine.disk.set_faults(|faults| change(faults));
        let links = || fault.cuts.iter().map(|(from, to)| (self.ip(*from), self.ip(*to)));
        let (size, time) = (if on { fault.size } else { 0 }, on.then(|| fault.time()));
        match fault.kind {
            FaultKind::Pause => node().machine.gate.set_paused(on),
            FaultKind::Slow => node().machine.gate.set_slow(time),
            FaultKind::Call => node().machine.failing_calls.store(size as u64, std::sync::atomic::Ordering::Relaxed),
            FaultKind::Late => node().machine.gate.set_late(time),
            FaultKind::Memory => node().machine.gate.set_memory_percent(size.unsigned_abs()),
            FaultKind::Sync => disk(&|faults| faults.slow_sync = time.unwrap_or_default()),
            FaultKind::Stuck | FaultKind::Brownout => disk(&|faults| faults.stuck = on),
            FaultKind::Eio => disk(&|faults| faults.errors_per_mille = size.unsigned_abs()),
            FaultKind::Full => disk(&|faults| (faults.full, faults.overwrite) = (on, fault.overwrite())),
            FaultKind::Checkpoint => node().machine.checkpoint.set_errors(size.unsigned_abs()),
            FaultKind::Clock => node().machine.drift.set_wall(size),
            FaultKind::Loss => self.wires.lose(on.then_some(fault.size.unsigned_abs())),
            FaultKind::Delay => links().for_each(|(from, to)| self.wires.delay(from, to, fault.time(), on)),
            FaultKind::Bandwidth => {
                links().for_each(|(from, to)| self.wires.throttle(from, to, on.then_some(size.unsigned_abs() * 1_000)));
            }
            FaultKind::Trickle => self.wires.trickle(self.sites[fault.node_index].ip, time),
            FaultKind::Freeze => {
                self.sites[fault.node_index].players.iter().for_each(|(machine, _)| machine.gate.set_paused(on));
            }
            FaultKind::Power
            | FaultKind::Kill
            | FaultKind::Restart
            | FaultKind::Move
            | FaultKind::Partition
            | FaultKind::Latency => {}
            FaultKind::Leave | FaultKind::Outage | FaultKind::Upgrade | FaultKind::Trap => {}
            FaultKind::Reset
            | FaultKind::Hold
            | FaultKind::Fsync
            | FaultKind::Rot
            | FaultKind::Misdirect
            | FaultKind::Transfer
            | FaultKind::Point => {}
            FaultKind::Replace
            | FaultKind::Destroy
            | FaultKind::Grow
            | FaultKind::Restore
            | FaultKind::Copy
            | FaultKind::Rollback => {}
            FaultKind::Join | FaultKind::Revoke | FaultKind::Rotate => {}
        }
    }

    /// Whether a fault makes a difference now: a process that does not run cannot be killed.
    fn applies(&self, fault: &Fault) -> bool {
        match fault.kind {
            FaultKind::Move => self.status[fault.node_index] == Status::Up && !self.shared.errands.busy(),
            FaultKind::Copy | FaultKind::Rollback => !self.shared.errands.busy(),
            FaultKind::Kill | FaultKind::Restart | FaultKind::Leave => self.status[fault.node_index] == Status::Up,
            FaultKind::Power | FaultKind::Brownout => !matches!(self.status[fault.node_index], Status::Down(_)),
            // Nobody leads yet who could be alone.
            FaultKind::Partition => !fault.cuts.is_empty(),
            _ => true,
        }
    }

    fn end(&mut self, hosts: &mut dyn HostControl, now: Duration, fault: &Fault) {
        match fault.kind {
            FaultKind::Brownout => {
                if !matches!(self.status[fault.node_index], Status::Down(_)) {
                    self.drop_process(hosts, fault.node_index, now + fault.time(), FaultKind::Power);
                }
                self.set(fault, false);
            }
            FaultKind::Partition => fault.cuts.iter().for_each(|(from, to)| self.heal(hosts, *from, *to)),
            FaultKind::Latency => self.set_latency(hosts, self.usual_latency),
            FaultKind::Hold => {
                self.wires.thaw(self.nodes[fault.node_index].ip, which(fault), now, fault.apart(), fault.order());
            }
            FaultKind::Copy | FaultKind::Rollback => {
                // Put the old data back only if the operator has agreed meanwhile that the cluster can bear it.
                if let Some((image, true)) = self.images[fault.node_index].take() {
                    self.drop_process(hosts, fault.node_index, now + BACK, FaultKind::Power);
                    self.nodes[fault.node_index].machine.put_back(image, fault.kind == FaultKind::Copy);
                    self.shared.machines.lose(self.nodes[fault.node_index].ip);
                    self.doubt(fault.node_index, TOLD);
                    self.note(
                        now,
                        None,
                        format!("{:<13}{} restarts with its old data", "", self.nodes[fault.node_index].machine.name),
                    );
                }
            }
            // Processes that are down are started again when their time has come: see `follow`.
            _ => self.set(fault, false),
        }
    }

    /// What the operator did, or has prepared: a machine is lost and an empty one starts in its place after a while, a disk
    /// is damaged, or a server starts that was not there before.
    fn carry_out(&mut self, hosts: &mut dyn HostControl, now: Duration, fault: &Fault) {
        self.note(now, None, fault.to_string());
        self.happens(fault);
        let node_index = fault.node_index;
        match fault.kind {
            FaultKind::Replace | FaultKind::Destroy => {
                self.drop_process(hosts, node_index, now + fault.time(), fault.kind);
                self.nodes[node_index].replace_machine();
                self.shared.machines.lose(self.nodes[node_index].ip);
            }
            FaultKind::Rot | FaultKind::Misdirect => {
                self.drop_process(hosts, node_index, now + fault.time(), fault.kind);
                let damage = if fault.kind == FaultKind::Rot { Damage::Rot } else { Damage::Misdirected };
                let what = self.nodes[node_index].machine.disk.damage(damage);
                self.shared.machines.lose(self.nodes[node_index].ip);
                self.note(now, None, format!("{:<13}the damage is in {}", "", what.as_deref().unwrap_or("nothing")));
                self.doubt(node_index, Duration::ZERO);
            }
            FaultKind::Copy | FaultKind::Rollback => match &mut self.images[node_index] {
                Some((_, agreed)) => *agreed = true,
                // The fault has ended before the operator agreed, so the old data are not put back.
                None => self.shared.errands.damage_is_over(false),
            },
            FaultKind::Join => {
                self.nodes[node_index].enlist();
                self.status[node_index] = Status::Down(now);
            }
            FaultKind::Revoke if fault.revoked() != RevokedBehavior::KeepsRunning => {
                self.drop_process(hosts, node_index, now + RESPAWN, FaultKind::Kill);
            }
            FaultKind::Grow => {
                while let Some(spare) = self.shared.hosts.iter().position(|node| !node.enlisted()) {
                    self.nodes[spare].enlist();
                    self.status[spare] = Status::Down(now);
                }
            }
            _ => {}
        }
    }

    /// The data of a server are not what they should be: it must refuse them, or have lost nothing.
    fn doubt(&mut self, node_index: usize, timeout: Duration) {
        self.nodes[node_index].take_ready();
        self.damaged[node_index] = Some(Damaged { timeout, since: None });
    }

    /// Counts a fault, and records which nodes it affects, so that the checkers can excuse them.
    fn happens(&mut self, fault: &Fault) {
        *self.happened.entry(fault.kind).or_default() += 1;
        if fault.kind == FaultKind::Clock {
            self.shared.machines.mislead();
        }
        for node_index in fault.affected(&self.size) {
            self.shared.machines.affect(self.nodes[node_index].ip, fault.is_bridged(&self.size));
        }
    }

    /// Ends a node's process at once, and keeps it down until `until`. `how` decides whether the machine also loses
    /// power, and with it unsynced writes.
    fn drop_process(&mut self, hosts: &mut dyn HostControl, node_index: usize, until: Duration, how: FaultKind) {
        let node = self.nodes[node_index].clone();
        let power = matches!(how, FaultKind::Power | FaultKind::Replace | FaultKind::Destroy);
        // A machine without power says no goodbye: the engine closes the sockets of dropped tasks, so nothing may get out.
        // Its kernel says it when only the process is gone.
        let everyone = self.nodes.iter().map(|node| node.ip).chain(self.sites.iter().map(|site| site.ip));
        let others: Vec<IpAddr> = everyone.filter(|ip| power && *ip != node.ip).collect();
        others.iter().for_each(|other| hosts.cut(node.ip, *other));
        self.crash(hosts, node.ip);
        if power {
            hosts.turn_off(node.ip);
            self.shared.machines.sever(node.ip);
        }
        // Restore the links, except those that a partition still cuts.
        let healed = others.iter().filter(|other| !self.cuts.contains_key(&(node.ip, **other)));
        healed.for_each(|other| hosts.heal(node.ip, *other));
        node.machine.gate.set_paused(false);
        node.machine.checkpoint.end_process();
        if power {
            node.machine.disk.lose_power();
        } else {
            node.machine.disk.end_process();
        }
        node.take_exit();
        self.status[node_index] = Status::Down(until);
    }

    fn ip(&self, host: FaultTarget) -> IpAddr {
        match host {
            FaultTarget::Node(node_index) => self.nodes[node_index].ip,
            FaultTarget::Site(node_index) => self.sites[node_index].ip,
        }
    }

    fn cut(&mut self, hosts: &mut dyn HostControl, from: FaultTarget, to: FaultTarget) {
        let link = (self.ip(from), self.ip(to));
        let cuts = self.cuts.entry(link).or_default();
        *cuts += 1;
        if *cuts == 1 {
            hosts.cut(link.0, link.1);
            self.wires.cut(link.0, link.1, true);
        }
    }

    fn heal(&mut self, hosts: &mut dyn HostControl, from: FaultTarget, to: FaultTarget) {
        let link = (self.ip(from), self.ip(to));
        let Some(cuts) = self.cuts.get_mut(&link) else { return };
        *cuts -= 1;
        if *cuts == 0 {
            self.cuts.remove(&link);
            hosts.heal(link.0, link.1);
            self.wires.cut(link.0, link.1, false);
            if matches!((from, to), (FaultTarget::Site(_), _) | (_, FaultTarget::Site(_))) {
                [link.0, link.1].into_iter().for_each(|end| self.shared.machines.sever(end));
            }
        }
    }

    /// Adds an incident to the report, and marks the cluster as disturbed until the incident ends.
    fn note(&mut self, at: Duration, until: Option<Duration>, what: String) {
        self.shared.disturb(until.unwrap_or(at));
        let happening = RunIncident { at, until, what };
        event!("fault", "{}", happening.words());
        self.happenings.push(happening);
    }
}

fn which(fault: &Fault) -> ConnectionFilter {
    if fault.is_among_servers() { ConnectionFilter::Servers } else { ConnectionFilter::All }
}

/// Who said last that it leads.
fn leader(shared: &SharedRunState, nodes: &[Arc<SimNode>]) -> Option<usize> {
    let observations = hold(&shared.observations);
    let leads = observations.views.iter().rev().find(|view| view.state == "Leader")?;
    nodes.iter().position(|node| node.ip.to_string() == leads.node)
}
