//! What all clients of a run share: its phase, the history, and the violations that clients have found.

use std::collections::BTreeSet;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::state::State;
use serde_json::Value;
use tokio::sync::Notify;

use super::WORKLOADS;
use super::errands::OperatorTasks;
use super::machines::MachineHistory;
use crate::node::{NodeSetup, SimNode};
use crate::record::evidence::{Alarm, HistoryRecorder, RunEvidence};
use crate::record::player::OBSERVER;
use crate::record::progress::RunProgress;
use crate::record::restores::RestoreHistory;
use crate::record::secrets::AcknowledgedSecrets;
use crate::record::views::Observations;
use crate::trace;
use crate::world::hold;

/// What all clients of a run share.
pub struct SharedRunState {
    /// Where the nodes serve HTTP.
    pub nodes: Vec<SocketAddr>,
    /// The nodes, in the same order.
    pub hosts: Vec<Arc<SimNode>>,
    /// The servers that are not of the cluster. No client turns to them by itself.
    pub outsiders: Vec<Arc<SimNode>>,
    /// How the nodes are set up.
    pub setup: NodeSetup,
    /// The names of all registers.
    pub registers: Vec<String>,
    /// How many operations each client begins at most.
    pub max_operations: Option<u32>,
    /// What was done to registers, and what came of it.
    pub history: Mutex<HistoryRecorder>,
    /// The violations that single clients have found, without a checker.
    pub contradictions: Mutex<Vec<Alarm>>,
    /// Restores of backups.
    pub restores: Mutex<RestoreHistory>,
    /// What the operator has revoked and replaced.
    pub secrets: Mutex<AcknowledgedSecrets>,
    /// What became of the machines of nodes, and what is to become of them.
    pub machines: MachineHistory,
    /// What the observer saw.
    pub observations: Mutex<Observations>,
    /// What the operator is to do.
    pub errands: Arc<OperatorTasks>,
    /// How far the run is.
    pub progress: Arc<RunProgress>,
    phase: AtomicU8,
    quiet: Notify,
    /// When the last fault so far ends.
    disturbed: Mutex<Duration>,
    /// What clients have asked the caches of client agents for.
    cached: Mutex<BTreeSet<(SocketAddr, String)>>,
}

/// Where a run stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RunPhase {
    /// Clients work, faults happen.
    Storm,
    /// Clients finish what they have begun, nothing goes wrong any more.
    Calm,
    /// Clients have hung up.
    Quiet,
    /// Everything has been looked at.
    Over,
}

impl SharedRunState {
    /// The beginning of a run.
    pub fn new(
        hosts: Vec<Arc<SimNode>>,
        outsiders: Vec<Arc<SimNode>>,
        registers: Vec<String>,
        max_operations: Option<u32>,
        progress: Arc<RunProgress>,
    ) -> Arc<Self> {
        let setup = hosts[0].setup.clone();
        Arc::new(SharedRunState {
            nodes: hosts.iter().map(|node| node.http_addr()).collect(),
            machines: MachineHistory::new(setup.timeouts.map(|timeouts| timeouts.reconnect)),
            hosts,
            outsiders,
            setup,
            cached: Mutex::default(),
            registers,
            max_operations,
            history: Mutex::default(),
            contradictions: Mutex::default(),
            restores: Mutex::default(),
            secrets: Mutex::default(),
            observations: Mutex::default(),
            errands: Arc::default(),
            progress,
            phase: AtomicU8::new(RunPhase::Storm as u8),
            quiet: Notify::new(),
            disturbed: Mutex::default(),
        })
    }

    /// The node with this name in the catalog.
    pub fn node(&self, name: &Value) -> Option<SocketAddr> {
        let number: usize = name.as_str()?.strip_prefix('n')?.parse().ok()?;
        self.nodes.get(number.checked_sub(1)?).copied()
    }

    /// Whether the node that serves HTTP here is a client agent.
    pub fn is_agent(&self, node: SocketAddr) -> bool {
        self.nodes[self.setup.servers..].contains(&node)
    }

    /// A client asks a node for something with `cached`. A client agent then keeps the response current for minutes,
    /// for each host of clients.
    pub fn reads_cache(&self, host: &str, node: SocketAddr, request: &str) {
        let request = format!("{host} {request}");
        hold(&self.cached).extend(self.is_agent(node).then_some((node, request)));
    }

    /// How many responses the client agents may be keeping current, as `reads_cache` has recorded.
    pub fn cached_requests(&self) -> usize {
        hold(&self.cached).len()
    }

    /// Whether a backup may have been restored since a moment. That ends every session, whatever the backup has.
    pub fn restored_since(&self, moment: Duration) -> bool {
        hold(&self.restores).since(moment)
    }

    /// Whether a backup that `has` what a client was shown may have been restored since a moment.
    pub fn restore_explains(&self, moment: Duration, has: impl Fn(&State) -> bool) -> bool {
        hold(&self.restores).explains(moment, has)
    }

    /// Reports a violation of `invariant` that a client has seen for itself.
    pub fn contradict(&self, invariant: &'static str, sentence: String) {
        crate::event!("wrong", "{invariant} {sentence}");
        let (text, at) = (format!("{invariant}: {sentence}"), Some(trace::now()));
        // Credit the finding to a workload: by the letters of the client's name, or for the observer by the running
        // audit.
        let host = trace::host();
        let letter = host.trim_end_matches(|last: char| last.is_ascii_digit());
        let own = WORKLOADS.iter().map(|draw| draw(1).about()).find(|about| about.letter == letter);
        let source =
            own.map(|about| about.name).or_else(|| hold(&self.observations).audit.filter(|_| letter == OBSERVER));
        hold(&self.contradictions).push(Alarm { source, checker: "contradiction", text, at });
    }

    /// Records that a fault lasts until this time.
    pub fn disturb(&self, until: Duration) {
        let mut disturbed = hold(&self.disturbed);
        *disturbed = until.max(*disturbed);
    }

    /// Whether all faults so far were over before this moment.
    pub fn is_undisturbed_since(&self, moment: Duration) -> bool {
        *hold(&self.disturbed) < moment && !self.errands.busy()
    }

    /// Where the run stands.
    pub fn phase(&self) -> RunPhase {
        match self.phase.load(Ordering::Relaxed) {
            0 => RunPhase::Storm,
            1 => RunPhase::Calm,
            2 => RunPhase::Quiet,
            _ => RunPhase::Over,
        }
    }

    /// Whether the run is still in the storm, the phase in which faults are injected and clients work.
    pub fn storms(&self) -> bool {
        self.phase() == RunPhase::Storm
    }

    /// The run goes on to this phase.
    pub fn enter(&self, phase: RunPhase) {
        self.phase.store(phase as u8, Ordering::Relaxed);
        if phase == RunPhase::Quiet {
            self.end_clients();
        }
    }

    /// All clients hang up, but for the observer and those that run servers.
    pub fn end_clients(&self) {
        self.quiet.notify_waiters();
    }

    /// Runs a client until it ends, or hangs up for it when all is to be quiet.
    pub async fn until_quiet(&self, has_servers: bool, client: impl Future<Output = ()>) {
        let quiet = async {
            self.quiet.notified().await;
            // `end_clients` can also be called before the quiet phase. Clients that run servers ignore that.
            while has_servers && self.phase() < RunPhase::Quiet {
                self.quiet.notified().await;
            }
        };
        tokio::select! {
            biased;
            () = quiet => {}
            () = client => {}
        }
    }

    /// Takes out what the run has shown, once it is over.
    pub fn evidence(&self) -> RunEvidence {
        let mut recorder = std::mem::take(&mut *hold(&self.history));
        let restores = std::mem::take(&mut *hold(&self.restores));
        recorder.rename(&restores);
        RunEvidence { recorder, restores }
    }
}
