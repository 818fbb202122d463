//! What an original and its declared successor store, so that only one of them grants locks after they have met (N9).
//!
//! The successor knows where its [`OriginalCluster`] was, and calls it. One of the two then yields to its
//! [`RivalCluster`]: it withholds all locks, until an operator accepts its history. Start with
//! [`State::yields_to_declaration`].

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::declared::TableDeclaration;
use super::enrollment::roll::HostRoll;
use super::enrollment::saved;
use super::fork::{ForkView, is_same_cluster};
use super::lifecycle::{OnRestore, RestoreContext};
use super::table::{self, TableRow};
use super::{CommandExecution, Key, LogTime, State};
use crate::codec::stored;

/// How many originals the fork of a fork remembers, and how many servers of each.
const MAX_ORIGINALS: usize = 4;
const MAX_ORIGINAL_SERVERS: usize = 32;
/// For how long one entry withholds the locks of a cluster that yields to another.
const YIELD_DELAY: Duration = Duration::from_secs(120);

/// The cluster version from which on clusters meet.
pub const FIRST_VERSION: u8 = 13;

/// The cluster whose data a fork continues.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OriginalCluster {
    pub roll: Arc<HostRoll>,
    /// The host and the port of each server.
    pub servers: Vec<(String, u16)>,
}

/// The cluster to which this one yields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RivalCluster {
    pub cluster: Uuid,
    /// Some client agents of this cluster that have followed it.
    pub taken_hosts: Vec<Uuid>,
    /// This cluster's [`State::epoch`] when it has decided. While that lasts, its old sessions still hold their locks.
    pub epoch: u64,
    /// This cluster's [`State::accepted_at`] when it has decided. A later acceptance overrules the decision.
    pub accepted: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RivalryRow {
    /// The newest first. A lost cluster can return after its successor was lost too.
    originals: Vec<OriginalCluster>,
    rival: Option<RivalCluster>,
}

stored!(RivalryRow, "rivalry row", version 13);

impl TableRow for RivalryRow {
    const TABLE: u8 = table::id::RIVALRY;
}

pub(super) static RIVALRY: TableDeclaration<RivalryRow> = TableDeclaration {
    name: "originals of a fork, and cluster to which this one yields",
    kind: "Rivalry",
    of: |state| &state.rivalry,
    load: |state, key, row| drop(Arc::make_mut(&mut state.rivalry).insert(key, row)),
    lifecycle: saved(OnRestore::Merge(State::merge_rivalry)),
};

impl State {
    fn rivalry(&self) -> Option<&RivalryRow> {
        self.rivalry.get(b"").map(|row| &**row)
    }

    fn set_rivalry(&mut self, row: RivalryRow) {
        Arc::make_mut(&mut self.rivalry).insert(Key::from(""), row);
    }

    /// Empty unless this cluster is a fork with join tokens.
    pub fn originals(&self) -> &[OriginalCluster] {
        self.rivalry().map_or(&[], |row| &row.originals)
    }

    /// The cluster to which this one yields.
    pub fn rival(&self) -> Option<&RivalCluster> {
        self.rivalry()?.rival.as_ref().filter(|rival| rival.accepted == self.accepted_at())
    }

    /// Whether this cluster yields to a successor that was declared at this time, in milliseconds since 1970. Otherwise the
    /// successor yields.
    ///
    /// A cluster that served at that time was not lost, so the declaration was a mistake or a theft. And of two decisions
    /// of operators, the later one counts. Fences jump when an operator recovers this cluster, or takes a host back to it.
    pub fn yields_to_declaration(&self, declared: u64) -> bool {
        let own_declaration = ForkView::of(self).row().and_then(|row| row.declared).unwrap_or(0);
        self.was_down_at(declared) && self.accepted_at().max(own_declaration).max(self.metadata().jumped_at) < declared
    }

    /// Whether the leader of a cluster that yields should extend the delay of all locks, because less than three
    /// quarters of `YIELD_DELAY` are left.
    pub fn needs_longer_yield(&self, now: LogTime) -> bool {
        self.delays.all().is_none_or(|until| until < now + YIELD_DELAY / 4 * 3)
    }

    /// Records the original in the state of a stopped server, before that becomes a fork. If a crash repeats this, the
    /// further entry only names the server itself.
    pub fn note_original(&mut self, servers: impl Iterator<Item = (String, u16)>) {
        let Some(roll) = self.enrollment().roll().map(|row| row.roll.clone()) else { return };
        self.set_originals(roll, servers, self.originals().to_vec());
    }

    fn set_originals(
        &mut self,
        roll: Arc<HostRoll>,
        servers: impl Iterator<Item = (String, u16)>,
        earlier: Vec<OriginalCluster>,
    ) {
        if self.cluster_version() >= FIRST_VERSION {
            let newest = OriginalCluster { roll, servers: servers.take(MAX_ORIGINAL_SERVERS).collect() };
            let originals = [newest].into_iter().chain(earlier).take(MAX_ORIGINALS).collect();
            self.set_rivalry(RivalryRow { originals, rival: None });
        }
    }

    /// Keeps the cluster's own rivalry in a restore. The first restore of a rebuilt cluster also records the backup's
    /// cluster as its original, followed by that cluster's own originals.
    fn merge_rivalry(&mut self, at: &RestoreContext<'_>) {
        self.rivalry = at.current.rivalry.clone();
        let is_rebuilt = ForkView::of(at.current).row().is_some_and(|row| row.rebuilt_from.is_some());
        if is_rebuilt
            && at.current.epoch() == 0
            && let Some((current, saved)) = at.current.enrollment().roll().zip(at.backup.enrollment().roll())
            && !is_same_cluster(&current.roll, &saved.roll)
        {
            let catalog = at.backup.catalog();
            let servers = saved.roll.servers.keys().filter_map(|id| {
                let node = &catalog.node_by_id(*id)?.node;
                Some((node.address.clone(), catalog.service(&node.name, "consul")?.service.port))
            });
            self.set_originals(saved.roll.clone(), servers, at.backup.originals().to_vec());
        }
    }

    /// Yields to a rival by delaying all locks for `YIELD_DELAY`. The leader repeats this, because an endless delay
    /// would pass into every backup.
    ///
    /// Returns `false` if an operator has accepted this history since the decision.
    pub(super) fn yield_to(&mut self, rival: &RivalCluster, step: &mut CommandExecution<'_>) -> bool {
        if rival.accepted != self.accepted_at() {
            return false;
        }
        if self.rival().is_none() {
            self.set_rivalry(RivalryRow { originals: self.originals().to_vec(), rival: Some(rival.clone()) });
        }
        let running = self.delays.all().filter(|until| *until > step.time + YIELD_DELAY);
        if running.is_none() {
            self.delay_all_locks(YIELD_DELAY, step);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;
    use crate::secret::Secret;
    use crate::state::enrollment::recovery::recover_roll;
    use crate::state::enrollment::roll::{RebuildKey, RollChange};
    use crate::state::fork::ForkChange;
    use crate::state::refusal::{Refusal, Result};
    use crate::state::timeline::TimelineCause::{self, Acceptance, Election, Outage};
    use crate::state::{ClusterChange, Command, CommandEntry, CommandReply};

    fn apply(state: &mut State, log_time: u64, command: Command) -> Result<CommandReply> {
        state.apply(1, &CommandEntry::new(LogTime(log_time), command), &mut Vec::new()).reply
    }

    fn begin(state: &mut State, time: u64, cause: TimelineCause) {
        let change = ClusterChange::BeginTimeline { id: time, time, cause };
        apply(state, state.log_time.0, Command::Cluster(change)).unwrap();
    }

    /// A cluster that has started at the time 1,000, and has last written at 1,500.
    fn original() -> State {
        let mut state = State::default();
        apply(&mut state, 0, Command::Cluster(ClusterChange::Upgrade { version: FIRST_VERSION, new: true })).unwrap();
        begin(&mut state, 1_000, Outage);
        apply(&mut state, 500, Command::KvSet { key: Key::from("k"), value: "v".into(), flags: 0, cas: None }).unwrap();
        state
    }

    fn rival() -> RivalCluster {
        RivalCluster { cluster: Uuid::from_u128(1), taken_hosts: Vec::new(), epoch: 0, accepted: 0 }
    }

    #[test]
    fn an_original_yields_only_to_a_declaration_in_its_outage() {
        let verdicts = |state: &State| [900, 1_400, 1_600, 2_100].map(|time| state.yields_to_declaration(time));
        let (mut served, mut returned) = (original(), original());
        begin(&mut served, 2_000, Election);
        assert_eq!(verdicts(&served), [false; 4]);
        begin(&mut returned, 2_000, Outage);
        begin(&mut returned, 3_000, Election);
        assert_eq!(verdicts(&returned), [false, false, true, false]);
        let mut with_host_back = returned.clone();
        let lift = ClusterChange::LiftFences { seen: 1_000, time: 1_800_000_000_000 };
        assert_eq!(apply(&mut with_host_back, 500, Command::Cluster(lift)), Ok(CommandReply::Done(true)));
        assert_eq!(verdicts(&with_host_back), [false; 4]);
        begin(&mut returned, 4_000, Acceptance);
        assert_eq!(verdicts(&returned), [false; 4]);
    }

    /// No server joins or leaves between the two, so the second one finds the roll that the first has left.
    #[test]
    fn the_copy_of_a_copy_knows_both_originals() {
        let mut state = original();
        let key = RebuildKey { public: vec![1], private: Secret::default() };
        apply(&mut state, 500, RollChange::Start(key).into()).unwrap();
        for (time, host) in [(2_000, "first"), (3_000, "second")] {
            state.note_original([(host.into(), 8300)].into_iter());
            recover_roll(&mut state, &[], time).unwrap();
        }
        assert_eq!(Vec::from_iter(state.originals().iter().map(|it| &*it.servers[0].0)), ["second", "first"]);
    }

    #[test]
    fn only_an_acceptance_ends_a_yield() {
        let mut state = original();
        let end_delay = ClusterChange::Configure {
            enforce_agent_tokens: None,
            lock_delay: Some(std::time::Duration::ZERO),
            quota: None,
        };
        assert_eq!(apply(&mut state, 600, ForkChange::Yield(rival()).into()), Ok(CommandReply::Done(true)));
        assert_eq!(apply(&mut state, 600, Command::Cluster(end_delay)), Err(Refusal::ClusterYields));
        begin(&mut state, 2_000, Outage);
        assert_eq!((state.rival(), state.lock_delay()), (Some(&rival()), YIELD_DELAY));

        begin(&mut state, 3_000, Acceptance);
        assert_eq!(
            apply(&mut state, 600, ForkChange::Yield(rival()).into()),
            Ok(CommandReply::Done(false)),
            "it is late"
        );
        assert_eq!(apply(&mut state, 600, Command::Cluster(end_delay)), Ok(CommandReply::Done(true)));
        assert_eq!((state.rival(), state.lock_delay().as_secs()), (None, 0));
    }

    #[test]
    fn the_row_and_the_command_have_pinned_bytes() {
        let original = OriginalCluster { roll: HostRoll::default().into(), servers: vec![("a".into(), 2)] };
        let row = codec::encode(&RivalryRow { originals: vec![original], rival: Some(rival()) }).unwrap();
        let entry = codec::encode(&CommandEntry::new(LogTime(0), ForkChange::Yield(rival()).into())).unwrap();
        assert_eq!(
            [&row, &entry].map(|bytes| codec::hex(bytes)),
            [
                "0dbfdb67bc01000000000001016102011000000000000000000000000000000001000000",
                "045865d1fd000022080005100000000000000000000000000000000100000000"
            ]
        );
    }
}
