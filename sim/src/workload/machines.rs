//! What has happened to the machines of the nodes. Clients ask here whether something that they see has a cause.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::trace;
use crate::world::hold;

/// When machines were lost, were affected by faults, or had their nodes leave.
#[derive(Debug, Default)]
pub struct MachineHistory {
    lost: Mutex<Moments>,
    left: Mutex<Moments>,
    /// When the catalog last had the node of a lost machine under the name of the one that replaces it.
    shadowed: Mutex<Moments>,
    /// When a fault first affected each node, and when one first made it unreachable for all others.
    affected: Mutex<BTreeMap<IpAddr, (Duration, Option<Duration>)>>,
    /// Servers that autopilot has removed.
    removed: Mutex<BTreeSet<IpAddr>>,
    /// When the connections of clients last broke without a word.
    severed: Mutex<Moments>,
    wrong_clock: AtomicBool,
    /// `reconnect_timeout`
    reconnect: Option<Duration>,
    /// What audits have requested, until the run has done it.
    switched: Mutex<Vec<(IpAddr, MachineAction)>>,
}

/// What an audit can do to a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MachineAction {
    /// The machine loses its power.
    Off,
    /// The power comes back, and the node starts.
    On,
    /// The machine, which is off, loses its disk.
    Wipe,
    /// The node's process stands still.
    Pause,
    /// The process goes on.
    Resume,
    /// All messages between the node and the other nodes are lost.
    Isolate,
    /// They arrive again.
    Reconnect,
    /// Its links from the other nodes carry so many bytes a second, or any number again.
    Throttle(Option<u64>),
}

impl MachineAction {
    /// What a report says after the name of the machine.
    pub fn words(self) -> &'static str {
        match self {
            MachineAction::Off => "is switched off",
            MachineAction::On => "is switched on",
            MachineAction::Wipe => "loses its disk",
            MachineAction::Pause => "is paused",
            MachineAction::Resume => "resumes",
            MachineAction::Isolate => "is cut off",
            MachineAction::Reconnect => "is connected again",
            MachineAction::Throttle(Some(_)) => "gets slow links",
            MachineAction::Throttle(None) => "gets fast links again",
        }
    }
}

/// The last moment at which something happened to each machine; `None` while it goes on.
type Moments = BTreeMap<IpAddr, Option<Duration>>;

impl MachineHistory {
    /// Machines to which nothing has happened. The catalog forgets a failed node after `reconnect`.
    pub fn new(reconnect: Option<Duration>) -> Self {
        MachineHistory { reconnect, ..MachineHistory::default() }
    }

    /// A fault is a cause for this node to be marked as failed. If it is `bridged`, gossip must still reach the node.
    pub fn affect(&self, machine: IpAddr, bridged: bool) {
        let mut affected = hold(&self.affected);
        let (_, unreachable) = affected.entry(machine).or_insert((trace::now(), None));
        *unreachable = unreachable.or((!bridged).then(trace::now));
    }

    /// Whether no fault has affected this node so far.
    pub fn is_bystander(&self, machine: IpAddr) -> bool {
        !hold(&self.affected).contains_key(&machine) && !self.lost_since(machine, Duration::ZERO)
    }

    /// Until when no fault has affected this node. The name of a lost machine has stood for several nodes.
    pub fn unaffected_until(&self, machine: IpAddr) -> Duration {
        let first = hold(&self.affected).get(&machine).map_or(Duration::MAX, |(first, _)| *first);
        if self.lost_since(machine, Duration::ZERO) { Duration::ZERO } else { first }
    }

    /// When this node first had a cause to seem dead to all others.
    pub fn unreachable_since(&self, machine: IpAddr) -> Option<Duration> {
        hold(&self.affected).get(&machine)?.1
    }

    /// The wall clock of a node jumps.
    pub fn mislead(&self) {
        self.wrong_clock.store(true, Ordering::Relaxed);
    }

    /// Whether all wall clocks have been right so far.
    pub fn clocks_were_right(&self) -> bool {
        !self.wrong_clock.load(Ordering::Relaxed)
    }

    /// Autopilot removes this server. It joins again if it lives.
    pub fn remove(&self, machine: IpAddr) {
        hold(&self.removed).insert(machine);
    }

    /// Whether autopilot has ever removed this server.
    pub fn is_removed(&self, machine: IpAddr) -> bool {
        hold(&self.removed).contains(&machine)
    }

    /// Responses of this node may have been lost. The engines do not send them again, so a client can wait for ever.
    pub fn sever(&self, machine: IpAddr) {
        hold(&self.severed).insert(machine, Some(trace::now()));
    }

    /// Whether responses of this node may have been lost since `moment`.
    pub fn severed_since(&self, machine: IpAddr, moment: Duration) -> bool {
        is_since(&self.severed, machine, moment)
    }

    /// Marks a machine that is about to be lost. `lost_since` is true for every moment, until [`lose`](Self::lose) sets
    /// the time.
    pub fn give_up(&self, machine: IpAddr) {
        hold(&self.lost).insert(machine, None);
    }

    /// Records that the machine has lost its data now.
    pub fn lose(&self, machine: IpAddr) {
        hold(&self.lost).insert(machine, Some(trace::now()));
    }

    /// Whether the machine may have lost the data that it had at `moment`.
    pub fn lost_since(&self, machine: IpAddr, moment: Duration) -> bool {
        is_since(&self.lost, machine, moment)
    }

    /// The catalog still has the node that was lost here. Sessions with its name end when it is removed.
    pub fn shadow(&self, machine: IpAddr) {
        if self.lost_since(machine, Duration::ZERO) {
            hold(&self.shadowed).insert(machine, Some(trace::now()));
        }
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
        let affected = hold(&self.affected).get(&machine).map(|(first, _)| trace::now() - *first);
        // The catalog drops a node that has been failed for `reconnect_timeout`, at the earliest so long after its
        // first fault.
        let reaped = affected.zip(self.reconnect).is_some_and(|(affected, reconnect)| affected >= reconnect);
        reaped || self.is_removed(machine) || self.lost_since(machine, moment) || is_since(&self.left, machine, moment)
    }

    /// Whether a session of this moment may belong to the node that the machine has replaced.
    pub fn is_shadowed_since(&self, machine: IpAddr, moment: Duration) -> bool {
        is_since(&self.shadowed, machine, moment)
    }

    /// Requests a change of a machine. The run makes the change in its next step.
    pub fn switch(&self, machine: IpAddr, switch: MachineAction) {
        hold(&self.switched).push((machine, switch));
    }

    /// The changes that were requested since the last call.
    pub fn take_switched(&self) -> Vec<(IpAddr, MachineAction)> {
        std::mem::take(&mut *hold(&self.switched))
    }
}

/// Whether the machine's last event was at or after `moment`, or still goes on.
fn is_since(moments: &Mutex<Moments>, machine: IpAddr, moment: Duration) -> bool {
    hold(moments).get(&machine).is_some_and(|last| last.is_none_or(|last| last >= moment))
}
