//! The SWIM protocol, by foca.
//!
//! Each node checks one other node after the other. If there is no response, it asks a few others to check too. These
//! messages also carry the changes of members. foca has no sockets, clocks or randomness of its own, so it runs in any
//! world. Its requests are collected in [`SwimOutput`] and executed by the caller.

use std::net::SocketAddr;
use std::num::{NonZeroU8, NonZeroUsize};
use std::time::Duration;

use foca::{Config, Foca, Header, Message, Notification, PeriodicParams, PostcardCodec, Runtime, State, Timer};
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::encryption::ENCRYPTION_OVERHEAD;
use super::events::ReceivedUserEvents;
use super::exchange::write;
use super::member_info::{LeaveStatus, MemberInfo};
use super::{GossipMember, MemberStatus};
use crate::gossip::GossipLan;
use crate::limits;

/// A member with its info and its state.
pub type SwimMember = foca::Member<MemberInfo>;
/// The state of the protocol.
pub type SwimProtocol = Foca<MemberInfo, PostcardCodec, StdRng, ReceivedUserEvents>;

/// The state of a node that does not know any others.
pub fn new(info: MemberInfo, timing: &GossipLan, seed: u64, heard: ReceivedUserEvents) -> SwimProtocol {
    Foca::with_custom_broadcast(info, config(timing, 1), StdRng::seed_from_u64(seed), PostcardCodec, heard)
}

/// The settings of foca among so many members.
pub fn config(timing: &GossipLan, members: usize) -> Config {
    let often = |frequency, members| {
        Some(PeriodicParams { frequency, num_members: NonZeroUsize::new(members).unwrap_or(NonZeroUsize::MIN) })
    };
    Config {
        probe_period: timing.probe_interval,
        probe_rtt: timing.probe_timeout,
        num_indirect_probes: NonZeroUsize::new(3).unwrap_or(NonZeroUsize::MIN),
        max_transmissions: NonZeroU8::new(timing.transmissions(members)).unwrap_or(NonZeroU8::MIN),
        // `detector` fails and removes members.
        suspect_to_down_after: Duration::ZERO,
        remove_down_after: None,
        max_packet_size: NonZeroUsize::new(limits::GOSSIP_DATAGRAM - ENCRYPTION_OVERHEAD).unwrap_or(NonZeroUsize::MIN),
        notify_down_members: true,
        // Nodes exchange everything over connections instead: see `exchange`.
        periodic_announce: None,
        periodic_announce_to_down_members: often(limits::CALL_BACK, 3),
        periodic_gossip: often(timing.gossip_interval, timing.gossip_nodes as usize),
    }
}

/// The address and the `run_id` of a receiver, and the bytes for it.
pub type OutgoingDatagram = (SocketAddr, u64, Vec<u8>);

/// What the protocol asks its caller to do.
#[derive(Default)]
pub struct SwimOutput {
    /// The datagrams to send.
    pub datagrams: Vec<OutgoingDatagram>,
    /// The timers to set.
    pub timers: Vec<(Duration, Timer<MemberInfo>)>,
    /// The members that have missed a ping.
    pub missed: Vec<SwimMember>,
    /// Whether a member has changed.
    pub members_changed: bool,
}

impl Runtime<MemberInfo> for SwimOutput {
    fn notify(&mut self, _: Notification<'_, MemberInfo>) {
        self.members_changed = true;
    }

    fn send_to(&mut self, to: MemberInfo, data: &[u8]) {
        self.datagrams.push((to.address, to.run_id, data.to_vec()));
    }

    fn submit_after(&mut self, event: Timer<MemberInfo>, after: Duration) {
        match event {
            // foca sets this timer when a member has missed a ping. `detector` runs its own timer instead.
            Timer::ChangeSuspectToDown { member_id, incarnation, .. } => {
                self.missed.push(SwimMember::new(member_id, incarnation, State::Suspect));
            }
            event => self.timers.push((after, event)),
        }
    }
}

/// A datagram in foca's format. foca has no hook to drop an update, so a datagram is decoded and encoded again.
pub struct SwimDatagram<'a> {
    pub header: Header<MemberInfo>,
    pub updates: Vec<SwimMember>,
    pub events: &'a [u8],
}

impl SwimDatagram<'_> {
    pub fn decode(bytes: &[u8]) -> Option<SwimDatagram<'_>> {
        let (header, mut rest) = postcard::take_from_bytes::<Header<MemberInfo>>(bytes).ok()?;
        let mut updates = Vec::new();
        // The header is followed by a count in two bytes, that many updates, and the events. A broadcast has only
        // events.
        if header.message != Message::Broadcast && !rest.is_empty() {
            let count;
            (count, rest) = rest.split_first_chunk()?;
            for _ in 0..u16::from_be_bytes(*count) {
                let update;
                (update, rest) = postcard::take_from_bytes(rest).ok()?;
                updates.push(update);
            }
        }
        Some(SwimDatagram { header, updates, events: rest })
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::from(write(&self.header));
        if self.header.message != Message::Broadcast && !(self.updates.is_empty() && self.events.is_empty()) {
            bytes.extend((self.updates.len() as u16).to_be_bytes());
        }
        self.updates.iter().for_each(|update| bytes.extend_from_slice(&write(update)));
        bytes.extend_from_slice(self.events);
        bytes
    }
}

/// Whether a member has neither failed nor left.
pub fn lives(member: &SwimMember) -> bool {
    member.state() != State::Down && member.id().gone == LeaveStatus::No
}

/// All members, this node included, sorted by name. A rebuilt host has a new id, and the newest node of a name is the last one.
pub fn members(swim: &SwimProtocol) -> Vec<GossipMember> {
    let local = local_member(swim);
    let mut all: Vec<&SwimMember> = others(swim).chain([&local]).collect();
    all.sort_unstable_by(|a, b| {
        let (a, b) = (a.id(), b.id());
        (&a.name, a.generation, a.id).cmp(&(&b.name, b.generation, b.id))
    });
    all.into_iter().filter_map(member).collect()
}

/// The `run_id` of the node that has this address now.
pub fn run_id(swim: &SwimProtocol, address: SocketAddr) -> Option<u64> {
    let there = others(swim).map(SwimMember::id).filter(|info| info.address == address);
    there.max_by_key(|info| info.generation).map(|info| info.run_id)
}

/// The members that `force-leave -prune` has taken off the list.
pub fn pruned(swim: &SwimProtocol) -> impl Iterator<Item = GossipMember> {
    others(swim).filter(|known| known.id().gone == LeaveStatus::Forgotten).map(describe)
}

fn member(known: &SwimMember) -> Option<GossipMember> {
    (known.id().gone != LeaveStatus::Forgotten).then(|| describe(known))
}

fn describe(known: &SwimMember) -> GossipMember {
    let MemberInfo { id, address, server_port, gone, name, datacenter, version, .. } = known.id().clone();
    let life = match (known.state(), gone) {
        (_, LeaveStatus::Left | LeaveStatus::Forgotten) => MemberStatus::Left,
        (State::Alive | State::Suspect, LeaveStatus::No) => MemberStatus::Alive,
        (State::Down, LeaveStatus::No) => MemberStatus::Failed,
    };
    GossipMember { id, name, address, server_port, datacenter, version, life }
}

/// Everything that this node knows, itself included, to send it to another node.
pub fn state(swim: &SwimProtocol) -> Vec<SwimMember> {
    others(swim).cloned().chain([local_member(swim)]).collect()
}

fn local_member(swim: &SwimProtocol) -> SwimMember {
    SwimMember::alive(swim.identity().clone())
}

/// The other members. The list can contain this node with an old generation from before a restart.
fn others(swim: &SwimProtocol) -> impl Iterator<Item = &SwimMember> {
    let local_id = swim.identity().id;
    swim.iter_membership_state().filter(move |known| known.id().id != local_id)
}
