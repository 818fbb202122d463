//! The health of the servers: which ones are healthy or dead, and since when.
//!
//! [`ServerHealthTracker`] is a value that gets the facts at regular intervals. It begins empty on a new leader, and
//! again after a pause of the process. So a server counts as dead only if this leader itself has missed it for the
//! whole time.

use std::collections::BTreeMap;
use std::time::Duration;

use uuid::Uuid;

use super::plan::ServerStatus;
use crate::gossip::MemberStatus;
use crate::limits;
use crate::raft::FollowerContact;
use crate::state::AutopilotConfig;
use crate::world::Instant;

/// A longer gap between two health polls means that the leader was paused. It then discards the earlier results.
const HEALTH_GAP: Duration = Duration::from_secs(3);
/// A server stays healthy if any poll within this time found it healthy, so a single late response is ignored.
const HEALTH_DOUBT: Duration = Duration::from_millis(1_750);

/// What the leader remembers of the servers.
#[derive(Debug, Default)]
pub struct ServerHealthTracker {
    servers: BTreeMap<Uuid, ServerHealthRecord>,
    polled_at: Option<Instant>,
    /// The leader's last entry at the previous look. Newer entries may still be on their way to the others.
    sent: u64,
}

/// What the leader remembers of one server.
#[derive(Debug, Clone)]
struct ServerHealthRecord {
    /// When it was last found in order.
    well: Option<Instant>,
    healthy: bool,
    /// Since when it has been healthy, or not healthy.
    since: Instant,
    /// Since when neither the leader nor gossip has seen it alive.
    missed: Option<Instant>,
    /// Whether gossip does not know it at all.
    stranger: bool,
}

/// The facts about a server.
pub struct ServerObservation<'a> {
    /// What the leader knows from its heartbeats.
    pub contact: &'a FollowerContact,
    /// What gossip says. `None` if the nodes do not gossip.
    pub life: Option<MemberStatus>,
    /// Whether it is a read replica. `None` if it has not responded yet.
    pub replica: Option<bool>,
}

impl ServerHealthTracker {
    /// Takes the facts about all servers. `heartbeat` is the interval of the leader's heartbeats.
    pub fn poll(
        &mut self,
        config: &AutopilotConfig,
        heartbeat: Duration,
        observations: &[ServerObservation<'_>],
        now: Instant,
    ) {
        if self.polled_at.replace(now).is_some_and(|polled_at| now.since(polled_at) > HEALTH_GAP) {
            self.servers.clear();
        }
        let leader = observations
            .iter()
            .find(|observation| observation.contact.server.leader)
            .map(|observation| observation.contact.server.last_index);
        // Followers are measured against the leader's last entry at the previous poll, which has had time to arrive.
        let sent = std::mem::replace(&mut self.sent, leader.unwrap_or_default());
        self.servers.retain(|id, _| observations.iter().any(|observation| observation.contact.server.id == *id));
        for ServerObservation { contact, life, .. } in observations {
            let silent = |longest| contact.silence.is_none_or(|silence| silence > longest);
            let (gone, stranger) =
                (matches!(life, Some(MemberStatus::Failed | MemberStatus::Left)), *life == Some(MemberStatus::Unknown));
            let late = silent(heartbeat.saturating_add(config.last_contact_threshold));
            let behind = contact.server.last_index.saturating_add(config.max_trailing_logs) < sent;
            let well = contact.server.leader || !(late || behind || gone);
            let new = ServerHealthRecord { well: None, healthy: false, since: now, missed: None, stranger };
            let record = self.servers.entry(contact.server.id).or_insert(new);
            if well {
                record.well = Some(now);
            }
            let healthy = record.well.is_some_and(|well| now.since(well) <= HEALTH_DOUBT);
            if healthy != record.healthy {
                (record.healthy, record.since) = (healthy, now);
            }
            let missed = (gone || stranger) && silent(limits::SILENCE) && !contact.server.leader;
            record.missed = if missed { record.missed.or(Some(now)) } else { None };
            record.stranger = stranger;
        }
    }

    /// The condition of a server, for the decision.
    pub fn of(&self, ServerObservation { contact, replica, .. }: &ServerObservation<'_>, now: Instant) -> ServerStatus {
        let server = &contact.server;
        let record = self.servers.get(&server.id);
        let dead = |record: &ServerHealthRecord| {
            // After a common restart, the leader's gossip does not know all members at once.
            let grace = if record.stranger { limits::UNKNOWN_NODE_GRACE } else { Duration::ZERO };
            now.since(record.missed?).checked_sub(grace)
        };
        ServerStatus {
            id: server.id,
            leader: server.leader,
            voter: server.voter,
            replica: *replica,
            healthy: record.filter(|record| record.healthy).map(|record| now.since(record.since)),
            dead: record.and_then(dead),
        }
    }

    /// Since when a server has been healthy, or not healthy.
    pub fn since(&self, id: Uuid) -> Option<Instant> {
        self.servers.get(&id).map(|record| record.since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{RaftNodeInfo, RaftServerInfo};

    const HEARTBEAT: Duration = Duration::from_millis(100);
    const CONFIG: AutopilotConfig = AutopilotConfig {
        cleanup_dead_servers: true,
        last_contact_threshold: Duration::from_millis(200),
        max_trailing_logs: 250,
        min_quorum: 0,
        server_stabilization_time: Duration::from_secs(10),
    };

    /// A leader that gets 1,000 entries per second, and one other server.
    #[derive(Default)]
    struct Watched(ServerHealthTracker);

    impl Watched {
        /// One poll. Returns for how many seconds the server has been healthy and dead, rounded down.
        fn at(
            &mut self,
            millis: u64,
            silence: Option<u64>,
            behind: u64,
            life: Option<MemberStatus>,
        ) -> (Option<u64>, Option<u64>) {
            let last = 10_000 + millis;
            let contact = |id: u128, last_index, silence: Option<u64>| FollowerContact {
                server: RaftServerInfo {
                    id: Uuid::from_u128(id),
                    member: RaftNodeInfo::default(),
                    leader: id == 1,
                    voter: true,
                    last_index,
                },
                last_term: 1,
                silence: silence.map(Duration::from_millis),
            };
            let (leader, other) = (contact(1, last, Some(0)), contact(2, last - behind, silence));
            let observe = |contact, life| ServerObservation { contact, life, replica: Some(false) };
            let now = Instant(0) + Duration::from_millis(millis);
            let observations = [observe(&leader, life.map(|_| MemberStatus::Alive)), observe(&other, life)];
            self.0.poll(&CONFIG, HEARTBEAT, &observations, now);
            assert!(self.0.of(&observations[0], now).healthy.is_some(), "a leader is healthy");
            let ServerStatus { healthy, dead, .. } = self.0.of(&observations[1], now);
            (healthy.map(|time| time.as_secs()), dead.map(|time| time.as_secs()))
        }

        /// A poll every half second with the same facts, where only the time changes.
        fn during(
            &mut self,
            seconds: std::ops::Range<u64>,
            silence: Option<u64>,
            life: Option<MemberStatus>,
        ) -> (Option<u64>, Option<u64>) {
            (seconds.start * 2..=seconds.end * 2).map(|half| self.at(half * 500, silence, 0, life)).last().unwrap()
        }
    }

    #[test]
    fn a_server_is_healthy_while_it_answers_and_keeps_up() {
        let (alive, mut watched) = (Some(MemberStatus::Alive), Watched::default());
        assert_eq!(watched.during(0..4, Some(50), alive), (Some(4), None));
        assert_eq!(watched.at(4_500, Some(900), 0, alive), (Some(4), None), "one late answer says nothing");
        assert_eq!(
            watched.at(5_000, Some(50), 700, alive),
            (Some(5), None),
            "entries that were just sent do not count"
        );
        assert_eq!(watched.during(5..8, Some(900), alive), (None, None), "late, again and again");
        assert_eq!(watched.during(8..10, Some(50), alive), (Some(2), None), "it begins anew");
        for half in 21..30 {
            watched.at(half * 500, Some(50), 5_000, alive);
        }
        assert_eq!(watched.at(15_000, Some(50), 5_000, alive), (None, None), "it lags behind");
        assert_eq!(Watched::default().during(0..9, Some(50), None), (Some(9), None), "without gossip");
    }

    #[test]
    fn a_server_is_dead_only_if_neither_its_leader_nor_the_nodes_hear_it() {
        let dead = |silence, life| Watched::default().during(0..80, silence, life).1;
        assert_eq!(dead(None, Some(MemberStatus::Failed)), Some(80));
        assert_eq!(dead(Some(9_000), Some(MemberStatus::Failed)), Some(80));
        assert_eq!(dead(Some(9_000), Some(MemberStatus::Left)), Some(80));
        assert_eq!(dead(Some(50), Some(MemberStatus::Failed)), None, "its leader hears it");
        assert_eq!(dead(Some(9_000), Some(MemberStatus::Alive)), None, "the nodes hear it");
        assert_eq!(
            dead(None, Some(MemberStatus::Unknown)),
            Some(80 - limits::UNKNOWN_NODE_GRACE.as_secs()),
            "nobody may know it yet"
        );
        assert_eq!(dead(None, None), None, "nobody could confirm it");
    }

    #[test]
    fn what_a_leader_has_not_seen_itself_does_not_count() {
        let mut watched = Watched::default();
        assert_eq!(watched.during(0..8, None, Some(MemberStatus::Failed)), (None, Some(8)));
        assert_eq!(watched.at(60_000, None, 0, Some(MemberStatus::Failed)), (None, Some(0)), "it stood still for 52 s");
        assert_eq!(watched.during(61..65, None, Some(MemberStatus::Failed)), (None, Some(5)));
        assert_eq!(watched.at(65_500, Some(10), 0, Some(MemberStatus::Failed)).1, None, "it is back");
        assert_eq!(watched.at(66_000, Some(9_000), 0, Some(MemberStatus::Failed)).1, Some(0));
    }
}
