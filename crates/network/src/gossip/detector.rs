//! Decides which members have failed. No other node can decide this for us.
//!
//! In foca, `Down` is final, and any peer can say it. So every update passes [`SwimCore::screen`] first, which turns
//! `Down` into a suspicion. foca's own timer for suspects is replaced, too. A suspect fails here when it has not
//! refuted within the suspicion timeout, and then does not respond to a probe over TCP.
//!
//! This file does no I/O. [`SwimCore::due`] returns the probes to make, and `probe.rs` makes them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use foca::{Header, Identity as _, Message, State, Timer};
use quorate_base::probe;
use uuid::Uuid;

use super::SwimCore;
use super::member_info::{LeaveStatus, MemberInfo};
use super::swim::{self, SwimMember, SwimOutput};
use crate::limits;
use crate::limits::MAX_MEMBERS;
use crate::world::Instant;

/// Records of members that have failed or left, also of removed ones. The oldest is dropped first.
const GOSSIP_DEPARTURES: usize = MAX_MEMBERS;
/// UDP counts as blocked if only TCP has answered this many of a node's last 32 probes.
const TCP_ONLY_PROBES: u32 = 8;

/// What this node knows about the health of members, beyond foca's states.
#[derive(Default)]
pub(super) struct FailureDetector {
    suspects: BTreeMap<Uuid, SuspectedMember>,
    /// The members that have failed or left. A record outlasts its member, so that no peer can bring the member back.
    departures: BTreeMap<Uuid, DepartedMember>,
    /// Member infos with the id of a live member and another address. The member has moved, or two hosts have one id.
    challengers: BTreeMap<Uuid, NodeIdChallenger>,
    /// An info with the id of this node and another address, until that address is probed.
    twin: Option<MemberInfo>,
    /// A node to exchange with, such as an unknown one that looks for an earlier run of this one.
    caller: Option<MemberInfo>,
    /// The ids with a running probe.
    probing: BTreeSet<Uuid>,
    /// When a member last responded to a ping.
    acked: Option<Instant>,
    /// A bit for each of the last acknowledged probes, which is set if only TCP has responded.
    tcp_only: u32,
    /// Whether [`SwimCore::due`] may have something new to do.
    pub(super) changed: bool,
}

struct SuspectedMember {
    member: SwimMember,
    since: Instant,
    /// Whether to probe at once, and not only after the timeout.
    urgent: bool,
    /// For how long a peer has listed it as failed.
    age: Duration,
}

struct DepartedMember {
    info: MemberInfo,
    noted: Instant,
    /// Its age when it was noted. The clock of this machine may be younger than that.
    age: Duration,
    /// The start of the last probe to which it did not respond.
    probed: Option<Instant>,
}

impl DepartedMember {
    fn age(&self, now: Instant) -> Duration {
        self.age.saturating_add(now.since(self.noted))
    }
}

struct NodeIdChallenger {
    member: SwimMember,
    /// Whether the member that has the id has responded to a probe, and so keeps it.
    rejected: bool,
}

/// A probe over TCP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum TcpProbe {
    /// Of a member that has missed a ping. Silence changes nothing.
    Fallback(SwimMember),
    /// Of a suspect whose time is over. Silence fails it.
    Final(SwimMember),
    /// Of a member whose id appears at another address. Silence gives the id to the challenger.
    Incumbent { incumbent: MemberInfo, challenger: SwimMember },
    /// Of another address with the id of this node.
    Twin(MemberInfo),
    /// An exchange with a node that looks for this one.
    Caller(MemberInfo),
}

impl TcpProbe {
    pub(super) fn id(&self) -> Uuid {
        match self {
            TcpProbe::Fallback(member) | TcpProbe::Final(member) => member.id().id,
            TcpProbe::Incumbent { incumbent: info, .. } | TcpProbe::Twin(info) | TcpProbe::Caller(info) => info.id,
        }
    }
}

/// Whether a suspicion still stands, given what foca has for its id (`held`). It ends when the member has refuted it,
/// or when a newer generation has replaced the suspected one.
fn stands(suspect: &SwimMember, held: Option<&SwimMember>) -> bool {
    held.is_none_or(|held| match held.state() {
        State::Alive => false,
        State::Suspect => held.id() == suspect.id() && held.incarnation() == suspect.incarnation(),
        State::Down => !held.id().win_addr_conflict(suspect.id()),
    })
}

impl SwimCore {
    /// What foca has for this id, in any state.
    pub(super) fn held(&self, id: Uuid) -> Option<&SwimMember> {
        self.swim.iter_membership_state().find(|known| known.id().id == id)
    }

    /// Passes a datagram to foca, with its updates screened. Ignores an invalid one.
    pub(super) fn receive(
        &mut self,
        datagram: &[u8],
        now: Instant,
        output: &mut SwimOutput,
    ) -> Result<(), foca::Error> {
        let mut datagram = swim::SwimDatagram::decode(datagram).ok_or(foca::Error::MalformedPacket)?;
        let Header { src, src_incarnation, dst, message } = &datagram.header;
        // A datagram names no cluster. But a peer only knows this run if an exchange has let this node in.
        if dst.run_id != self.swim.identity().run_id {
            // An unknown node looks for an earlier run of this one. An exchange tells it of the present run.
            if *message == Message::Announce && dst.id == self.swim.identity().id && self.held(src.id).is_none() {
                self.call_back(src.clone());
            }
            return Ok(());
        }
        if matches!(message, Message::Ack(_)) {
            self.detector.acked = Some(now);
            // Shift in a 0, for a probe that was answered over UDP.
            self.detector.tcp_only <<= 1;
        }
        let sender = SwimMember::new(src.clone(), *src_incarnation, State::Alive);
        let Some(sender) = self.screen(sender, Duration::ZERO, now, output) else { return Ok(()) };
        // foca would discard the updates for an earlier generation of this node, but screening has effects.
        if dst != self.swim.identity() && *message != Message::Announce {
            return self.swim.apply_many([sender].into_iter(), true, output);
        }
        let updates = std::mem::take(&mut datagram.updates).into_iter();
        datagram.updates = updates.filter_map(|update| self.screen(update, Duration::ZERO, now, output)).collect();
        self.swim.handle_data(&datagram.encode(), output)
    }

    /// Returns what foca may see of a peer's update, or `None` if it must not see it. `age` says for how long the peer
    /// has listed the member as down.
    pub(super) fn screen(
        &mut self,
        update: SwimMember,
        age: Duration,
        now: Instant,
        output: &mut SwimOutput,
    ) -> Option<SwimMember> {
        let (info, local) = (update.id(), self.swim.identity());
        // foca itself refutes what peers say about this node.
        if info == local {
            return Some(update);
        }
        if info.id == local.id {
            // foca would declare the other info down, which may belong to a live host.
            if self.is_twin(&update) {
                self.check_twin(info.clone());
            }
            return None;
        }
        if self.revoked.contains(&info.id) {
            return None;
        }
        let held = self.held(info.id).cloned();
        if held.as_ref().is_some_and(|held| held.id().win_addr_conflict(info)) {
            // foca ignores an outdated generation, and tells its sender to announce a new one.
            return Some(update);
        }

        // A peer's claim that a member has failed counts only as a suspicion.
        let accused = update.state() == State::Down && info.gone == LeaveStatus::No;
        let suspect = SwimMember::new(info.clone(), update.incarnation(), State::Suspect);
        // A live member has this id at another address. A probe decides which of the two keeps it.
        if self.incumbent(info).is_some() {
            self.challenge(if accused { suspect } else { update });
            return None;
        }

        match held {
            // The member is live here. Start the suspicion timer, unless it runs or the member has refuted already.
            Some(held) if held.state() != State::Down => {
                if !accused && update.state() != State::Suspect {
                    return Some(update);
                }
                let is_refuted = held.id() == info && held.incarnation() > update.incarnation();
                if !is_refuted && (accused || held != suspect) {
                    self.suspect(suspect.clone(), Duration::ZERO, false, now);
                }
                Some(suspect)
            }
            // The same generation of the member is down here.
            Some(held) if held.id() == info => {
                self.reconsider_failure(held, &update, now, output);
                Some(update)
            }
            _ => self.screen_new(update, age, now, output),
        }
    }

    /// Revives a failed member, or has it probed again, if a peer's update says that it is alive.
    fn reconsider_failure(&mut self, held: SwimMember, update: &SwimMember, now: Instant, output: &mut SwimOutput) {
        if update.state() != State::Alive || update.id().gone != LeaveStatus::No {
            return;
        }
        if update.incarnation() > held.incarnation() {
            // Only the member itself raises its incarnation, so this is a late refutation.
            self.revive(update.clone(), output);
        } else {
            self.suspect(held, Duration::ZERO, false, now);
        }
    }

    /// Screens member info that this node does not have, with an id that no live member has.
    fn screen_new(
        &mut self,
        update: SwimMember,
        age: Duration,
        now: Instant,
        output: &mut SwimOutput,
    ) -> Option<SwimMember> {
        let info = update.id();
        // This node has seen this generation or a later one depart. Only news that the member is alive counts then.
        let reaped = self.detector.departures.get(&info.id).is_some_and(|old| !info.win_addr_conflict(&old.info));
        match update.state() {
            State::Alive => {}
            _ if reaped || age >= self.reconnect => return None,
            State::Suspect => self.suspect(update.clone(), age, false, now),
            // It is listed neither as alive nor as failed until this node has probed it.
            State::Down if info.gone == LeaveStatus::No => {
                self.suspect(update, age, false, now);
                return None;
            }
            State::Down => {
                self.depart(info, age, now);
                output.members_changed = true;
            }
        }
        Some(update)
    }

    /// Starts the suspicion timer of a member, unless it runs for this incarnation. `urgent` also requests a probe at
    /// once. `age` says for how long a peer has listed the member as failed.
    fn suspect(&mut self, member: SwimMember, age: Duration, urgent: bool, now: Instant) {
        let suspects = &mut self.detector.suspects;
        let member = SwimMember::new(member.id().clone(), member.incarnation(), State::Suspect);
        let full = suspects.len() >= limits::MAX_MEMBERS;
        match suspects.get_mut(&member.id().id) {
            Some(open) if open.member == member => open.urgent |= urgent,
            None if full => {}
            _ => drop(suspects.insert(member.id().id, SuspectedMember { member, since: now, urgent, age })),
        }
        debug_assert!(suspects.len() <= limits::MAX_MEMBERS);
        self.detector.changed = true;
    }

    /// A member has responded to neither a ping of this node nor those of its helpers.
    pub(super) fn missed_ping(&mut self, member: SwimMember, now: Instant) {
        if stands(&member, self.held(member.id().id)) {
            self.suspect(member, Duration::ZERO, true, now);
        }
    }

    /// Ends the suspicion of a member that has responded over TCP.
    pub(super) fn acquit(&mut self, member: &SwimMember) {
        self.detector.suspects.remove(&member.id().id);
    }

    /// Notes that a member has missed a ping but responded over TCP. Returns whether that has happened too often in the
    /// last 32 probes to be chance.
    pub(super) fn count_tcp_only(&mut self) -> bool {
        self.detector.tcp_only = (self.detector.tcp_only << 1) | 1;
        self.detector.tcp_only.count_ones() >= TCP_ONLY_PROBES
    }

    /// Marks a suspect as failed, because it has not responded to the final probe, which began at `probed`. Does
    /// nothing if the suspicion has ended meanwhile, or if the member may have moved to another address.
    pub(super) fn convict(&mut self, member: &SwimMember, probed: Instant, now: Instant, output: &mut SwimOutput) {
        let info = member.id();
        let moving = self.detector.challengers.get(&info.id).is_some_and(|challenger| !challenger.rejected);
        let open = self.detector.suspects.get(&info.id).filter(|open| open.member == *member);
        let Some(&SuspectedMember { since, age, .. }) = open.filter(|_| !moving && stands(member, self.held(info.id)))
        else {
            return;
        };
        self.detector.suspects.remove(&info.id);
        // Without any ack since the suspicion began, this node may itself be cut off, and keeps its verdict to itself.
        let connected = self.detector.acked.is_some_and(|acked| acked > since);
        let spread = connected && self.held(info.id).is_some();
        self.depart(info, age, now).probed = Some(probed);
        probe!(spread, "a node tells the others that a member has failed");
        probe!(!connected, "a node that may be cut off keeps a failure to itself");
        self.apply(SwimMember::new(info.clone(), member.incarnation(), State::Down), spread, output);
    }

    /// Whether this node has found a member silent at or after `since`. If not, it probes the member again.
    pub(super) fn confirm_failure(&mut self, id: Uuid, since: Instant, now: Instant) -> bool {
        let Some(held) = self.held(id).cloned() else { return true };
        if held.state() != State::Down {
            return false;
        }
        let confirmed = self.detector.departures.get(&id).is_some_and(|departure| departure.probed >= Some(since));
        if !confirmed && !self.detector.suspects.contains_key(&id) {
            self.suspect(held, Duration::ZERO, true, now);
        }
        confirmed
    }

    /// Makes a failed member alive again. `Down` is final in foca, so the member is removed and added anew.
    fn revive(&mut self, member: SwimMember, output: &mut SwimOutput) {
        probe!("a failed member refutes its failure late");
        self.remove(member.id().clone(), output);
        self.apply(member, true, output);
    }

    /// Gives foca an update without screening it. With `spread`, foca gossips it to the other members.
    fn apply(&mut self, member: SwimMember, spread: bool, output: &mut SwimOutput) {
        // A suspicion or a challenge can be older than the revocation.
        if self.revoked.contains(&member.id().id) {
            return;
        }
        output.members_changed = true;
        if let Err(error) = self.swim.apply_many([member].into_iter(), spread, output) {
            tracing::debug!(%error, "cannot change a member");
        }
    }

    fn remove(&mut self, info: MemberInfo, output: &mut SwimOutput) {
        // foca does not report a removal.
        output.members_changed = true;
        self.detector.suspects.remove(&info.id);
        if let Err(error) = self.swim.handle_timer(Timer::RemoveDown(info), output) {
            tracing::debug!(%error, "cannot remove a member");
        }
    }

    /// The record of a member that is down. An existing record keeps its age.
    fn depart(&mut self, info: &MemberInfo, age: Duration, now: Instant) -> &mut DepartedMember {
        let departures = &mut self.detector.departures;
        if departures.len() >= GOSSIP_DEPARTURES && !departures.contains_key(&info.id) {
            let oldest = departures.iter().max_by_key(|(_, departure)| departure.age(now)).map(|(id, _)| *id);
            oldest.and_then(|id| departures.remove(&id));
        }
        debug_assert!(departures.len() <= GOSSIP_DEPARTURES);
        let new = || DepartedMember { info: info.clone(), noted: now, age, probed: None };
        let departure = departures.entry(info.id).or_insert_with(new);
        if departure.info != *info {
            *departure = new();
        }
        departure
    }

    /// Brings the records up to date after members have changed.
    pub(super) fn note_changes(&mut self, now: Instant) {
        for member in self.swim.iter_members() {
            self.detector.departures.remove(&member.id().id);
        }
        for (member, _) in self.departed(now) {
            self.depart(member.id(), Duration::ZERO, now);
            self.detector.changed = true;
        }
    }

    /// The members that have failed or left, and how long ago.
    pub(super) fn departed(&self, now: Instant) -> Vec<(SwimMember, Duration)> {
        let age = |id| self.detector.departures.get(&id).map_or(Duration::ZERO, |departure| departure.age(now));
        let down = self.swim.iter_membership_state().filter(|member| member.state() == State::Down);
        down.map(|member| (member.clone(), age(member.id().id))).collect()
    }

    /// The live member that has the id of this info at another address.
    pub(super) fn incumbent(&self, info: &MemberInfo) -> Option<&MemberInfo> {
        self.held(info.id).filter(|held| swim::lives(held) && held.id().address != info.address).map(SwimMember::id)
    }

    /// Holds a member's info back until its incumbent has been probed. Returns false if the incumbent has responded
    /// already.
    pub(super) fn challenge(&mut self, member: SwimMember) -> bool {
        let id = member.id().id;
        if let Some(known) = self.detector.challengers.get(&id).filter(|known| known.member.id() == member.id()) {
            return !known.rejected;
        }
        self.detector.challengers.insert(id, NodeIdChallenger { member, rejected: false });
        self.detector.changed = true;
        true
    }

    /// Ends a challenge. If the incumbent does not hold its id, the challenger replaces it without a failure between.
    pub(super) fn decide(&mut self, info: &MemberInfo, holds: bool, output: &mut SwimOutput) {
        let challengers = &mut self.detector.challengers;
        let Some(open) = challengers.get_mut(&info.id).filter(|open| open.member.id() == info) else { return };
        if holds {
            open.rejected = true;
        } else if let Some(NodeIdChallenger { member, .. }) = challengers.remove(&info.id) {
            self.apply(member, true, output);
        }
    }

    /// Whether this is a live member with the id of this node at another address.
    pub(super) fn is_twin(&self, member: &SwimMember) -> bool {
        let local = self.swim.identity();
        member.id().id == local.id && member.id().address != local.address && swim::lives(member)
    }

    /// Requests an exchange with this node.
    pub(super) fn call_back(&mut self, info: MemberInfo) {
        (self.detector.caller, self.detector.changed) = (Some(info), true);
    }

    pub(super) fn check_twin(&mut self, info: MemberInfo) {
        (self.detector.twin, self.detector.changed) = (Some(info), true);
    }

    pub(super) fn suspicion_timeout(&self) -> Duration {
        self.timing.suspicion_timeout(self.swim.num_members() + 1)
    }

    /// Removes the members whose `reconnect_timeout` is over. Returns the probes to begin, and the time until the next
    /// call. [`SwimCore::probed`] must follow for each probe.
    pub(super) fn due(&mut self, now: Instant, output: &mut SwimOutput) -> (Vec<TcpProbe>, Option<Duration>) {
        let mut waits = Vec::new();
        for (member, age) in self.departed(now) {
            match self.reconnect.saturating_sub(age) {
                Duration::ZERO => self.remove(member.id().clone(), output),
                left => waits.push(left),
            }
        }
        // Collect the probes: of another address with this node's id, of a caller, and of members whose id is
        // contested.
        let mut probes: Vec<TcpProbe> = self.detector.twin.iter().cloned().map(TcpProbe::Twin).collect();
        probes.extend(self.detector.caller.take().map(TcpProbe::Caller));
        for (id, open) in std::mem::take(&mut self.detector.challengers) {
            match self.incumbent(open.member.id()).cloned() {
                Some(incumbent) => {
                    let challenger = open.member.clone();
                    probes.extend((!open.rejected).then_some(TcpProbe::Incumbent { incumbent, challenger }));
                    self.detector.challengers.insert(id, open);
                }
                // No live member has the id at another address any more. Forget a rejected challenger, and admit any
                // other.
                None if open.rejected => {}
                None => self.apply(open.member, true, output),
            }
        }
        // A suspect gets its final probe after the timeout, and one before if it has missed a ping.
        let timeout = self.suspicion_timeout();
        let held: BTreeMap<Uuid, &SwimMember> =
            self.swim.iter_membership_state().map(|one| (one.id().id, one)).collect();
        let FailureDetector { suspects, probing, twin, .. } = &mut self.detector;
        suspects.retain(|id, open| stands(&open.member, held.get(id).copied()));
        for open in suspects.values() {
            match timeout.saturating_sub(now.since(open.since)) {
                Duration::ZERO => probes.push(TcpProbe::Final(open.member.clone())),
                _ if open.urgent => probes.push(TcpProbe::Fallback(open.member.clone())),
                left => waits.push(left),
            }
        }
        // Hosts that died long ago must not delay the probes of those that still get requests.
        probes.sort_by_key(|probe| !held.get(&probe.id()).is_some_and(|held| swim::lives(held)));
        // Begin at most one probe for each id, up to the limit. Then clear the requests that these probes serve.
        probes.retain(|probe| probing.len() < limits::TCP_PROBES && probing.insert(probe.id()));
        for probe in &probes {
            twin.take_if(|twin| twin.id == probe.id());
            suspects.entry(probe.id()).and_modify(|open| open.urgent = false);
        }
        (probes, waits.into_iter().min())
    }

    pub(super) fn probed(&mut self, id: Uuid) {
        self.detector.probing.remove(&id);
    }
}

#[cfg(test)]
mod tests;
