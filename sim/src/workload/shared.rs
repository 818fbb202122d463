//! What all clients of a run share: where it stands, the history, and what cannot be.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;
use tokio::sync::Notify;

use super::errands::Errands;
use crate::record::evidence::{Alarm, Evidence, Recorder};
use crate::record::restores::Restores;
use crate::record::views::Observations;
use crate::trace;
use crate::world::hold;

/// What all clients of a run share.
pub struct Shared {
    /// Where the nodes answer HTTP.
    pub nodes: Vec<SocketAddr>,
    /// The names of all registers.
    pub registers: Vec<String>,
    /// How many operations each client begins at most.
    pub most: Option<u32>,
    /// What was done to registers, and what came of it.
    pub history: Mutex<Recorder>,
    /// What contradicts itself already in what one client saw.
    pub contradictions: Mutex<Vec<Alarm>>,
    /// Restores of backups.
    pub restores: Mutex<Restores>,
    /// What became of the machines of nodes, and what is to become of them.
    pub machines: Machines,
    /// What the observer saw.
    pub observations: Mutex<Observations>,
    /// What the operator is to do.
    pub errands: Arc<Errands>,
    phase: AtomicU8,
    quiet: Notify,
    /// When the last fault so far ends.
    disturbed: Mutex<Duration>,
}

/// Where a run stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Clients work, faults happen.
    Storm,
    /// Clients finish what they have begun, nothing goes wrong any more.
    Calm,
    /// Clients have hung up.
    Quiet,
    /// Everything has been looked at.
    Over,
}

impl Shared {
    /// The beginning of a run.
    pub fn new(nodes: Vec<SocketAddr>, registers: Vec<String>, most: Option<u32>) -> Arc<Self> {
        Arc::new(Shared {
            nodes,
            registers,
            most,
            history: Mutex::default(),
            contradictions: Mutex::default(),
            restores: Mutex::default(),
            machines: Machines::default(),
            observations: Mutex::default(),
            errands: Arc::default(),
            phase: AtomicU8::new(Phase::Storm as u8),
            quiet: Notify::new(),
            disturbed: Mutex::default(),
        })
    }

    /// The node with this name in the catalog.
    pub fn node(&self, name: &Value) -> Option<SocketAddr> {
        let number: usize = name.as_str()?.strip_prefix('n')?.parse().ok()?;
        self.nodes.get(number.checked_sub(1)?).copied()
    }

    /// Something cannot be.
    pub fn contradict(&self, invariant: &'static str, sentence: String) {
        crate::event!("wrong", "{invariant} {sentence}");
        let (text, at) = (format!("{invariant}: {sentence}"), Some(trace::now()));
        hold(&self.contradictions).push(Alarm { checker: "contradiction", text, at });
    }

    /// Something cannot be that was otherwise at an earlier moment, unless a backup was restored since.
    pub fn contradict_since(&self, moment: Duration, invariant: &'static str, sentence: String) {
        if !hold(&self.restores).since(moment) {
            self.contradict(invariant, sentence);
        }
    }

    /// A fault lasts until this time.
    pub fn disturb(&self, until: Duration) {
        let mut disturbed = hold(&self.disturbed);
        *disturbed = until.max(*disturbed);
    }

    /// Whether all faults so far were over before this moment.
    pub fn is_undisturbed_since(&self, moment: Duration) -> bool {
        *hold(&self.disturbed) < moment && !self.errands.busy()
    }

    /// Where the run stands.
    pub fn phase(&self) -> Phase {
        match self.phase.load(Ordering::Relaxed) {
            0 => Phase::Storm,
            1 => Phase::Calm,
            2 => Phase::Quiet,
            _ => Phase::Over,
        }
    }

    /// Whether clients are to go on with what they do.
    pub fn storms(&self) -> bool {
        self.phase() == Phase::Storm
    }

    /// The run goes on to this phase.
    pub fn enter(&self, phase: Phase) {
        self.phase.store(phase as u8, Ordering::Relaxed);
        if phase == Phase::Quiet {
            self.quiet.notify_waiters();
        }
    }

    /// Runs a client until it ends, or hangs up for it when all is to be quiet.
    pub async fn until_quiet(&self, client: impl Future<Output = ()>) {
        let quiet = self.quiet.notified();
        tokio::select! {
            biased;
            () = quiet => {}
            () = client => {}
        }
    }

    /// Takes out what the run has shown, once it is over.
    pub fn evidence(&self) -> Evidence {
        let mut recorder = std::mem::take(&mut *hold(&self.history));
        let restores = std::mem::take(&mut *hold(&self.restores));
        recorder.rename(&restores);
        Evidence { recorder, restores }
    }
}

/// When machines lost what they kept, or were given something older, and when their nodes left: what was on them alone is gone then.
#[derive(Debug, Default)]
pub struct Machines {
    lost: Mutex<Moments>,
    left: Mutex<Moments>,
    /// What audits have asked for, until the run has done it.
    switched: Mutex<Vec<(IpAddr, Switch)>>,
}

/// What an audit can do to a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Switch {
    /// The machine loses its power.
    Off,
    /// The power comes back, and the node starts.
    On,
    /// The node's process stands still.
    Pause,
    /// The process goes on.
    Resume,
    /// All messages between the node and the other nodes are lost.
    Isolate,
    /// They arrive again.
    Reconnect,
}

impl Switch {
    /// What a report says after the name of the machine.
    pub fn words(self) -> &'static str {
        match self {
            Switch::Off => "is switched off",
            Switch::On => "is switched on",
            Switch::Pause => "is paused",
            Switch::Resume => "goes on",
            Switch::Isolate => "is cut off",
            Switch::Reconnect => "is connected again",
        }
    }
}

/// The last moment at which something happened to each machine; `None` while it goes on.
type Moments = BTreeMap<IpAddr, Option<Duration>>;

impl Machines {
    /// This one is on its way out. Nobody relies on it until it is [lost](Self::lose).
    pub fn give_up(&self, machine: IpAddr) {
        hold(&self.lost).insert(machine, None);
    }

    /// It was lost, now.
    pub fn lose(&self, machine: IpAddr) {
        hold(&self.lost).insert(machine, Some(trace::now()));
    }

    /// Whether it may have lost what it kept at this moment.
    pub fn lost_since(&self, machine: IpAddr, moment: Duration) -> bool {
        is_since(&self.lost, machine, moment)
    }

    /// Its node leaves for good. The catalog forgets what was registered there.
    pub fn leaves(&self, machine: IpAddr) {
        hold(&self.left).insert(machine, None);
    }

    /// Its node starts. If it had left, it is back.
    pub fn starts(&self, machine: IpAddr) {
        if let Some(left) = hold(&self.left).get_mut(&machine) {
            left.get_or_insert(trace::now());
        }
    }

    /// Whether the catalog may have forgotten, or never have had, what its node registered at this moment.
    pub fn is_forgotten_since(&self, machine: IpAddr, moment: Duration) -> bool {
        self.lost_since(machine, moment) || is_since(&self.left, machine, moment)
    }

    /// Asks for a change of a machine. The run makes the change in its next step.
    pub fn switch(&self, machine: IpAddr, switch: Switch) {
        hold(&self.switched).push((machine, switch));
    }

    /// The changes that were asked for since the last call.
    pub fn take_switched(&self) -> Vec<(IpAddr, Switch)> {
        std::mem::take(&mut *hold(&self.switched))
    }
}

fn is_since(moments: &Mutex<Moments>, machine: IpAddr, moment: Duration) -> bool {
    hold(moments).get(&machine).is_some_and(|last| last.is_none_or(|last| last >= moment))
}
