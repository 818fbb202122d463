//! Timelines, which tell apart two histories with the same cluster id (N8).
//!
//! Servers that were rolled back or cloned reach the same terms and indexes again, with other entries. So each leader
//! begins a *timeline* with a random id, before it writes anything else. A [`TimelinePoint`] names an entry by its
//! timeline and its number, and a host that remembers one can ask whether a cluster still has that entry. Start with
//! [`State::evaluate_point`].

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::declared::TableDeclaration;
use super::lifecycle::{OnRestore, TableLifecycle};
use super::metadata::ClusterMetadata;
use super::refusal::Result;
use super::restore::RevisionJump;
use super::table::{self, Table, TableRow};
use super::{CommandExecution, Key, LogTime, State};
use crate::codec::stored;
use crate::limits::MAX_TIMELINES;

/// The cluster version from which on there are timelines.
pub const FIRST_VERSION: u8 = 13;

/// The entries from one leader's start to the next one's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LeaderTimeline {
    id: u64,
    /// When an operator has last accepted this history, in milliseconds since 1970. 0 for never.
    accepted: u64,
    cause: TimelineCause,
    /// When it has begun, in milliseconds since 1970 and in the time of the log.
    began: u64,
    log_time: LogTime,
}

/// Why a timeline begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TimelineCause {
    /// Its leader has taken over from one that served until moments before.
    Election,
    /// Its leader knows of no such predecessor.
    Outage,
    /// An operator accepts this history.
    Acceptance,
}

stored!(LeaderTimeline, "timeline", version 13);

impl TableRow for LeaderTimeline {
    const TABLE: u8 = table::id::TIMELINES;
}

pub(super) static TIMELINES: TableDeclaration<LeaderTimeline> = TableDeclaration {
    name: "timelines of leaders",
    kind: "Timeline",
    of: |state| &state.timelines,
    load: |state, key, row| drop(Arc::make_mut(&mut state.timelines).insert(key, row)),
    lifecycle: TableLifecycle::unsaved(
        |state| state.timelines = Table::default().into(),
        OnRestore::Keep(|state, at| state.timelines = at.current.timelines.clone()),
    ),
};

/// The key of the timeline that begins with this entry. The bits are inverted, so that the newest sorts first.
fn key_of(first_entry: u64) -> [u8; 8] {
    (!first_entry).to_be_bytes()
}

/// How far a cluster had come. The default is a point that every history has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimelinePoint {
    pub timeline: u64,
    /// The number of a committed entry. 0 for none.
    pub entry: u64,
    /// No fence up to this point was higher.
    pub revision: u64,
    /// When an operator had last accepted the history, in milliseconds since 1970. 0 for never.
    pub accepted: u64,
}

/// What a state says to a host's [`TimelinePoint`]. Only [`TimelineVerdict::Serve`] is final, because a follower may
/// just lag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimelineVerdict {
    /// The history has the point, or an operator has accepted it since.
    Serve,
    /// The same, but the host has seen higher fences in another history.
    LiftFences,
    Refuse,
}

impl State {
    /// The last entry. `None` before the first timeline.
    pub fn point(&self) -> Option<TimelinePoint> {
        let LeaderTimeline { id, accepted, .. } = self.timeline_of(self.entries)?;
        Some(TimelinePoint { timeline: id, entry: self.entries, revision: self.revision, accepted })
    }

    /// When an operator has last accepted this history, in milliseconds since 1970. 0 for never.
    pub fn accepted_at(&self) -> u64 {
        self.point().map_or(0, |point| point.accepted)
    }

    /// Whether this time lies between the last entry before an outage and the end of that outage.
    pub(super) fn was_down_at(&self, time: u64) -> bool {
        let newest_first = || self.timelines.prefix(b"", None).map(|(_, timeline)| **timeline);
        newest_first().zip(newest_first().skip(1)).any(|(next, before)| {
            // The wall-clock time of the earlier timeline's last entry. Log time stands still between two leaders, so
            // its difference is how long that timeline ran.
            let last_entry = before.began.saturating_add(next.log_time.0.saturating_sub(before.log_time.0));
            next.cause == TimelineCause::Outage && (last_entry..next.began).contains(&time)
        })
    }

    /// Decides whether to serve a host that has seen `point`. It is refused if this history lacks the point, unless an
    /// operator has accepted this history more recently than the host knows.
    pub fn evaluate_point(&self, point: TimelinePoint) -> TimelineVerdict {
        if !self.contains(point) && self.point().is_none_or(|local| local.accepted <= point.accepted) {
            TimelineVerdict::Refuse
        } else if self.revision < point.revision && self.point().is_some() {
            TimelineVerdict::LiftFences
        } else {
            TimelineVerdict::Serve
        }
    }

    fn contains(&self, point: TimelinePoint) -> bool {
        match self.timeline_of(point.entry) {
            Some(timeline) => timeline.id == point.timeline && point.entry <= self.entries,
            // No rollback is that long, so a point before all remembered timelines is not doubted.
            None => point.entry == 0 || self.timelines.len() >= MAX_TIMELINES,
        }
    }

    /// The timeline that an entry belongs to: the newest one that began at or before it.
    fn timeline_of(&self, entry: u64) -> Option<LeaderTimeline> {
        self.timelines.starting_at(&key_of(entry)).next().map(|(_, timeline)| **timeline)
    }

    /// Begins a timeline with the current entry, and forgets the oldest beyond `MAX_TIMELINES`. It takes no revision,
    /// because no response to a client changes.
    pub(super) fn begin_timeline(&mut self, id: u64, began: u64, cause: TimelineCause, log_time: LogTime) {
        let accepted = match cause {
            // Each acceptance is later than the one before, even if the clock has gone back.
            TimelineCause::Acceptance => began.max(self.accepted_at().saturating_add(1)),
            TimelineCause::Election | TimelineCause::Outage => self.accepted_at(),
        };
        let timelines = Arc::make_mut(&mut self.timelines);
        timelines.insert(Key::from(&key_of(self.entries)[..]), LeaderTimeline { id, accepted, cause, began, log_time });
        if let Some((oldest, _)) = timelines.clone().prefix(b"", None).nth(MAX_TIMELINES) {
            timelines.remove(oldest.as_bytes());
        }
    }

    /// The revision to jump to at this time, so that it passes `seen`, which a host has seen in another history. `None`
    /// if no jump is needed, or if it would fall short. The clock decides how far it goes, and not the host, so that no
    /// host can use up the revisions.
    pub fn lifted_revision(&self, seen: u64, time: u64) -> Option<u64> {
        let jump = RevisionJump::foreign(self.metadata().jumped_at, time);
        Some(jump.beyond(0, self.revision)).filter(|lifted| jump.time > 0 && self.revision < seen && seen < *lifted)
    }

    /// Makes all later fences higher than `seen`. Returns whether it has changed the revision.
    pub(super) fn lift_fences(&mut self, seen: u64, time: u64, step: &mut CommandExecution<'_>) -> Result<bool> {
        let Some(revision) = self.lifted_revision(seen, time) else { return Ok(false) };
        self.set_metadata(ClusterMetadata {
            jumped_at: RevisionJump::foreign(self.metadata().jumped_at, time).time,
            ..self.metadata()
        })?;
        step.revision = revision;
        self.wake_timekeeper(step);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;
    use crate::state::{ClusterChange, Command, CommandEntry};

    const NOW: u64 = 1_800_000_000_000;

    fn apply(state: &mut State, command: Command) -> TimelinePoint {
        state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new()).reply.unwrap();
        state.point().unwrap_or_default()
    }

    fn begin(state: &mut State, id: u64, accepted: Option<u64>) -> TimelinePoint {
        let (time, cause) = accepted.map_or((0, TimelineCause::Election), |time| (time, TimelineCause::Acceptance));
        apply(state, Command::Cluster(ClusterChange::BeginTimeline { id, time, cause }))
    }

    fn write(state: &mut State) -> TimelinePoint {
        let key = Key::from(&*state.entries.to_string());
        apply(state, Command::KvSet { key, value: "v".into(), flags: 0, cas: None })
    }

    fn bootstrapped() -> State {
        let mut state = State::default();
        apply(&mut state, Command::Cluster(ClusterChange::Upgrade { version: FIRST_VERSION, new: true }));
        begin(&mut state, 1, None);
        state
    }

    #[test]
    fn a_history_that_was_rolled_back_lacks_a_point_however_far_it_comes() {
        let mut real = bootstrapped();
        let common = write(&mut real);
        let mut rolled_back = real.clone();
        let lost = write(&mut real);
        assert_eq!(rolled_back.evaluate_point(lost), TimelineVerdict::Refuse);
        begin(&mut real, 2, None);
        begin(&mut rolled_back, 3, None);
        (0..5).for_each(|_| _ = write(&mut rolled_back));
        for (point, verdicts) in [
            (TimelinePoint::default(), [TimelineVerdict::Serve, TimelineVerdict::Serve]),
            (common, [TimelineVerdict::Serve, TimelineVerdict::Serve]),
            (lost, [TimelineVerdict::Serve, TimelineVerdict::Refuse]),
            (rolled_back.point().unwrap(), [TimelineVerdict::Refuse, TimelineVerdict::Serve]),
        ] {
            assert_eq!([&real, &rolled_back].map(|state| state.evaluate_point(point)), verdicts, "{point:?}");
        }
    }

    #[test]
    fn an_acceptance_covers_only_what_was_lost_before_it() {
        let mut state = bootstrapped();
        let lost = write(&mut state.clone());
        begin(&mut state, 2, Some(NOW));
        assert_eq!(state.evaluate_point(lost), TimelineVerdict::LiftFences);
        write(&mut state);
        begin(&mut state, 3, None);
        assert_eq!(state.evaluate_point(lost), TimelineVerdict::Serve);

        let lost_again = write(&mut state.clone());
        begin(&mut state, 4, None);
        write(&mut state);
        assert_eq!(state.evaluate_point(lost_again), TimelineVerdict::Refuse);
        // Even with a clock that has gone back.
        begin(&mut state, 5, Some(NOW - 1));
        assert_eq!(state.evaluate_point(lost_again), TimelineVerdict::Serve);
    }

    #[test]
    fn fences_rise_only_as_far_as_the_clock_allows() {
        let mut state = bootstrapped();
        let lift = |state: &mut State, seen, time| {
            apply(state, Command::Cluster(ClusterChange::LiftFences { seen, time })).revision
        };
        let of_drill = state.lifted_revision(1, NOW).unwrap() + 100;
        assert_eq!(lift(&mut state, u64::MAX, NOW), 0);
        let lifted = lift(&mut state, of_drill, NOW + 1000);
        assert!(lifted > of_drill);
        assert_eq!(lift(&mut state, of_drill, NOW + 2000), lifted, "a repetition changes nothing");
        assert_eq!(lift(&mut state, lifted + 1, NOW), lifted, "nor does a clock that has gone back");
        assert_eq!(write(&mut state).revision, lifted + 1);
    }

    #[test]
    fn the_oldest_timelines_are_forgotten_and_their_points_pass() {
        let mut state = bootstrapped();
        let lost = write(&mut state.clone());
        for id in 2..=MAX_TIMELINES as u64 + 1 {
            state.entries += 1;
            state.begin_timeline(id, 0, TimelineCause::Election, LogTime(0));
        }
        assert!(!state.contains(lost));
        state.entries += 1;
        state.begin_timeline(0, 0, TimelineCause::Election, LogTime(0));
        assert!(state.contains(lost) && state.timelines.len() == MAX_TIMELINES);
    }

    #[test]
    fn the_row_and_the_commands_have_pinned_bytes() {
        let cause = TimelineCause::Acceptance;
        let changes =
            [ClusterChange::BeginTimeline { id: 1, time: 2, cause }, ClusterChange::LiftFences { seen: 3, time: 4 }];
        let entries =
            changes.map(|change| codec::encode(&CommandEntry::new(LogTime(0), Command::Cluster(change))).unwrap());
        let row = codec::encode(&LeaderTimeline { id: 1, accepted: 2, cause, began: 3, log_time: LogTime(4) }).unwrap();
        assert_eq!(
            [&entries[0], &entries[1], &row].map(|bytes| codec::hex(bytes)),
            ["04ce4509620000190901020200", "04c1d4e6320000190a030400", "0d5d198d510102020304"]
        );
    }
}
