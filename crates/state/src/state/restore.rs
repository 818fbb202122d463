//! Backup and restore of the whole state, also from one cluster to another (R4, G1.8).
//!
//! A restore is a sequence of ordinary log entries. The parts of the backup are first *staged* as rows of the state.
//! When all parts are there, the restore is *sealed*. Then one entry *switches*: it makes the staged parts the content.
//! A restore that is given up before has changed nothing, and no server has to drop its log.
//!
//! The switch never lets an index or a fence go back. Its revision is above all revisions that the cluster and the
//! backup know, and all restored rows get this revision. All sessions end, those of the backup and those of the
//! cluster. The old holder of a lock may rely on it for a while, so every lock that was held is delayed for that long.
//! From the seal on, no lease is renewed ([`State::is_sealed`]). The switch comes after the seal, so its delays are
//! longer than any lease. Another cluster may have granted any lock after its backup, so the switch to such a backup
//! delays all locks (`recovery.rs`).
//!
//! Start at [`RestoreStage`], then read `State::replace`. With a plan (`restore/plan.rs`), the parts are decoded as
//! they come.

mod access;
mod erasures;
mod plan;
mod staged;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::probe;
use serde::{Deserialize, Deserializer, Serialize, de};
use uuid::Uuid;

use super::digest::{RowHash, StateDigest};
use super::fork::BackupPosition;
use super::kv::{KvRow, KvTable};
use super::lifecycle::RestoreContext;
use super::metadata::RestoreOrigin;
use super::refusal::{DecodeDiagnostic, Refusal, Result};
use super::session::SessionBehavior;
use super::subject::SubjectIndexes;
use super::table::{self, Table, TableRow};
use super::tables::TABLES;
use super::{CommandExecution, CommandReply, Key, LogTime, State, StateLoader, StoredRow, WatchSubject, semaphore};
use crate::codec::{self, stored};
use crate::error::Error;
use crate::limits::{
    FOREIGN_JUMP, JUMP_PER_MILLISECOND, JUMP_TIMES, MAX_CHECKPOINT_KEY, MAX_RESTORE, MAX_REVISION, RESTORE_PART,
    RESTORE_PATIENCE,
};

pub(super) use self::access::Adoption;
pub use self::access::KEEPS_ACCESS_SINCE;
pub use self::plan::RestorePlan;
pub(super) use self::plan::{PLAN, Plan};
pub(super) use self::staged::StagedRows;

/// Most rows in one part of a restore, because a row's version and checksum alone take five bytes.
const RESTORE_PART_ROWS: usize = RESTORE_PART / 5;
/// Replaces [`RESTORE_PATIENCE`] in the last phase of a restore, which stops all leases. That phase needs only one more
/// log entry, so its timeout is shorter.
const SEAL_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreStage {
    /// Begins a restore, and ends any other that is under way.
    Begin {
        /// The backup is from another cluster. Nobody knows which fences that cluster gave out after the backup, so the
        /// revision jumps far ahead.
        foreign: bool,
    },
    /// The next part of the backup, as [`State::pack`] made it.
    Part {
        /// Counts from 0.
        number: u32,
        rows: Bytes,
    },
    /// The backup is complete. From here on no session is renewed.
    Seal {
        /// The number of parts.
        parts: u32,
    },
    /// Makes the staged parts the content.
    Switch,
    Abandon,
    /// Restores the current content as if it were a backup of another cluster. That ends the wait for a backup: the
    /// cluster replaces another one, and nobody knows which fences and locks that one gave out.
    Again,
}

/// A restore that is under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RestoreHeader {
    id: Uuid,
    foreign: bool,
    sealed: bool,
    /// The first moment of log time at which the restore is given up.
    until: LogTime,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StagedRestorePart(Bytes);

stored!(StagedRestorePart, "part of a backup", version 1);

impl TableRow for StagedRestorePart {
    const TABLE: u8 = table::id::PARTS;

    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.bytes(&self.0);
        true
    }
}

/// The parts that are staged so far.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct RestoreStaging {
    head: Option<RestoreHeader>,
    pub(super) parts: Table<StagedRestorePart>,
    /// Derived from the parts, not stored.
    pub(super) bytes: u64,
    /// At most one row, with the empty key.
    plan: Arc<Table<plan::Plan>>,
    /// The rows that were taken out of the parts and decoded. `None` until there is one.
    rows: Option<Arc<State>>,
}

impl RestoreStaging {
    pub fn head(&self) -> Option<RestoreHeader> {
        self.head
    }

    /// When the restore is given up.
    pub fn until(&self) -> Option<LogTime> {
        self.head.map(|head| head.until)
    }

    /// Gives the restore up if nobody has continued it.
    pub fn drop_due(&mut self, now: LogTime) {
        if self.until().is_some_and(|until| until <= now) {
            probe!("a restore that nobody continues is given up");
            *self = RestoreStaging::default();
        }
    }

    pub fn fields(&self, hash: &mut RowHash) {
        hash.option(self.head.as_ref().map(|head| &head.id.as_bytes()[..]));
        if let Some(RestoreHeader { foreign, sealed, until, .. }) = self.head {
            [foreign.into(), sealed.into(), until.0].into_iter().for_each(|number| hash.number(number));
        }
    }

    pub fn load(&mut self, key: Key, part: StagedRestorePart) {
        self.bytes += part.0.len() as u64;
        self.parts.insert(key, part);
    }

    pub fn load_head(&mut self, head: Option<RestoreHeader>) {
        self.head = head;
    }
}

/// A part of a backup: table, key and encoded row.
#[derive(Serialize, Deserialize)]
struct BackupPartRows(#[serde(deserialize_with = "bounded_rows")] Vec<(u8, Bytes, Bytes)>);

/// Decodes the rows of a part, and refuses more than `RESTORE_PART_ROWS`. An empty row takes three bytes in a part but
/// 72 in memory, so a small part could otherwise allocate much.
fn bounded_rows<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(u8, Bytes, Bytes)>, D::Error> {
    struct Bounded;

    impl<'de> de::Visitor<'de> for Bounded {
        type Value = Vec<(u8, Bytes, Bytes)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "at most {RESTORE_PART_ROWS} rows")
        }

        fn visit_seq<A: de::SeqAccess<'de>>(self, mut rows: A) -> Result<Self::Value, A::Error> {
            match rows.size_hint().unwrap_or(usize::MAX) {
                ..=RESTORE_PART_ROWS => std::iter::from_fn(|| rows.next_element().transpose()).collect(),
                len => Err(de::Error::invalid_length(len, &self)),
            }
        }
    }

    deserializer.deserialize_seq(Bounded)
}

stored!(BackupPartRows, "rows of a backup", version 1);

impl BackupPartRows {
    fn decode(part: &[u8]) -> Result<BackupPartRows, Error> {
        codec::decode(part).map_err(|e| Error::Operator(format!("a backup cannot be read: {e}")))
    }
}

/// Making a backup.
impl State {
    /// Passes all rows to `visit`, in parts of about [`RESTORE_PART`]. A larger row is a part of its own.
    pub fn pack(&self, visit: &mut dyn FnMut(Bytes)) {
        BackupParts::new(self.clone()).for_each(visit);
    }
}

/// The parts of [`State::pack`], each made when it is requested.
pub(crate) struct BackupParts {
    state: State,
    /// The first row of the next part.
    next: Option<StoredRow>,
}

impl BackupParts {
    pub fn new(state: State) -> BackupParts {
        let next = state.rows_after(None).next();
        BackupParts { state, next }
    }
}

impl Iterator for BackupParts {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let first = self.next.take()?;
        let (table, key) = (first.table, first.key.clone());
        let (mut rows, mut size) = (BackupPartRows(Vec::new()), 0);
        for row in [first].into_iter().chain(self.state.rows_after(Some((table, &key)))) {
            size += row.key.len() + row.row.as_ref().map_or(0, Vec::len);
            if size > RESTORE_PART && !rows.0.is_empty() {
                self.next = Some(row);
                break;
            }
            rows.0.push((row.table, row.key.into(), row.row.unwrap_or_default().into()));
        }
        Some(table::encode(&rows).into())
    }
}

/// Passes the rows of a part to a loader.
///
/// # Errors
/// [`Error::Operator`] if the part is damaged or from another version.
pub fn unpack(part: &[u8], loader: &mut StateLoader) -> Result<(), Error> {
    BackupPartRows::decode(part)?.0.into_iter().try_for_each(|(table, key, row)| {
        if key.len() > MAX_CHECKPOINT_KEY {
            return Err(Error::Operator(format!("a row of a backup has a key of {} bytes", key.len())));
        }
        loader.row(StoredRow { table, key: key.into(), row: Some(row.into()) })
    })
}

/// Restoring a backup.
impl State {
    /// The revision of the last restore, or 0. What a client read before that can be missing now.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Whether a restore is sealed. No lease may be renewed then, until the restore has switched or is given up.
    pub fn is_sealed(&self) -> bool {
        self.staging.head.is_some_and(|head| head.sealed)
    }

    /// Executes one step of a restore. Returns `false` if the restore was given up, or another one has begun.
    pub(super) fn restore(
        &mut self,
        id: Uuid,
        stage: &RestoreStage,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        if let RestoreStage::Begin { foreign } = *stage {
            let head = RestoreHeader { id, foreign, sealed: false, until: step.time + RESTORE_PATIENCE };
            self.staging = RestoreStaging { head: Some(head), ..RestoreStaging::default() };
            self.wake_timekeeper(step);
            return Ok(CommandReply::Done(true));
        }
        if let RestoreStage::Again = stage {
            self.staging = RestoreStaging::default();
            return self
                .replace(&self.backup(), true, self.origin_of(id), None, step)
                .map(|()| CommandReply::Done(true));
        }
        let Some(mut head) = self.staging.head.filter(|head| head.id == id) else {
            return Ok(CommandReply::Done(false));
        };
        let staged = self.staging.parts.len() as u64;
        match stage {
            RestoreStage::Part { number, rows } => {
                if u64::from(*number) != staged || head.sealed {
                    return Err(Refusal::BackupPartOutOfOrder { number: *number, staged });
                }
                if self.staging.bytes + rows.len() as u64 > MAX_RESTORE {
                    return Err(Refusal::BackupTooLarge);
                }
                head.until = step.time + RESTORE_PATIENCE;
                let rest = self.stage_part(*number, rows).inspect_err(|_| self.staging = RestoreStaging::default())?;
                self.staging.load(Key::from(&number.to_be_bytes()[..]), StagedRestorePart(rest));
            }
            RestoreStage::Seal { parts } => {
                if u64::from(*parts) != staged {
                    return Err(Refusal::BackupIncomplete { parts: *parts, staged });
                }
                (head.sealed, head.until) = (true, step.time + SEAL_TIMEOUT);
                self.wake_timekeeper(step);
            }
            RestoreStage::Switch if !head.sealed => {
                return Err(Refusal::BackupNotSealed);
            }
            RestoreStage::Switch => return self.switch(head, step).map(|()| CommandReply::Done(true)),
            RestoreStage::Abandon => {
                self.staging = RestoreStaging::default();
                return Ok(CommandReply::Done(true));
            }
            RestoreStage::Begin { .. } | RestoreStage::Again => {}
        }
        self.staging.head = Some(head);
        Ok(CommandReply::Done(true))
    }

    /// Tells the leader that there is something to do when time passes, such as giving up a restore.
    pub(super) fn wake_timekeeper(&self, step: &mut CommandExecution<'_>) {
        step.touch(WatchSubject::Lock, Key::from(""));
    }

    /// Builds the backup's state from the staged parts, checks its digest, and makes it the content of the cluster.
    fn switch(
        &mut self,
        RestoreHeader { id, foreign, .. }: RestoreHeader,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        let staging = std::mem::take(&mut self.staging);
        // Every server must accept the same backups, also one that already runs a newer program.
        let mut loader = State::loader_of_format(self.semantics().newest_backup());
        let plan = staging.plan.get(b"");
        // With a plan, most rows are decoded already, and the parts have only the rest.
        if let Some((plan, rows)) = plan.zip(staging.rows) {
            loader.state = Arc::unwrap_or_clone(rows);
            loader.since = StateDigest(plan.digest_difference);
        }
        staging.parts.prefix(b"", None).try_for_each(|(_, part)| unpack(&part.0, &mut loader)).map_err(unreadable)?;
        let mut backup = loader.finish().map_err(unreadable)?;
        if let Some(plan) = plan {
            backup.rebase_drafts(plan.revision, |position| plan.outdated_drafts.contains(&position));
        }
        let keeps_access = plan.is_some_and(|plan| plan.keeps_access);
        if keeps_access {
            backup.take_access_of(self);
        }
        let saved_by = self.origin_of(id).and_then(|origin| origin.cluster);
        let position = saved_by.map(|cluster| BackupPosition { cluster, revision: backup.revision });
        // A backup from outside this cluster's history, whose access control it takes over, begins a new history. It is
        // recorded for later restores (`descends_from`).
        let adopted = position.filter(|position| !keeps_access && !self.descends_from(*position, !foreign));
        let acl_before = self.acl.clone();
        self.replace(&backup, foreign, self.origin_of(id), plan.map(|plan| plan.revision), step)?;
        if let Some(accessor) = plan.and_then(|plan| plan.kept_token) {
            self.acl.keep_token(&acl_before, accessor, step.revision);
        }
        if let Some(backup) = adopted.filter(|_| self.semantics().restore_keeps_safeguards()) {
            self.adopt_history(backup);
        }
        Ok(())
    }

    fn origin_of(&self, restore: Uuid) -> Option<RestoreOrigin> {
        self.metadata().restore.filter(|origin| origin.id == restore)
    }

    /// Replaces the content with a backup, each table as it is declared. `stamped` is the revision of a [`RestorePlan`].
    pub(super) fn replace(
        &mut self,
        backup: &State,
        foreign: bool,
        origin: Option<RestoreOrigin>,
        stamped: Option<u64>,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        let jump = RevisionJump::new(foreign, backup.metadata().jumped_at, origin);
        let revision = jump.revision(step.revision, backup.revision).max(stamped.unwrap_or_default());
        let is_stamped = stamped == Some(revision);
        if stamped.is_some() && !is_stamped {
            // Writes have overtaken the plan, so all rows are written a second time.
            self.check_restore_fits(backup.footprint() + backup.footprint_of_copy())?;
        }
        if revision >= MAX_REVISION {
            return Err(Refusal::BackupExhaustsRevisions);
        }
        step.revision = revision;
        step.changed = true;

        debug_assert!(revision > self.revision.max(backup.revision), "R4: a restore uses a revision again");
        probe!(self.kv.holds().next().is_some(), "a restore ends sessions that hold locks");
        // Start with an empty state that keeps the cluster's position in the log. Each table then restores itself.
        let mut restored = State {
            revision: self.revision,
            entries: self.entries,
            log_time: self.log_time,
            kv: KvTable::beginning(revision, self.kv.history.bounds()),
            indexes: SubjectIndexes::all(revision),
            epoch: revision,
            cluster: self.cluster,
            ..State::default()
        };
        let delay = if foreign { self.delay_for_restore(backup) } else { None };
        let at = RestoreContext {
            current: self,
            backup,
            revision,
            is_stamped,
            now: step.time,
            jump,
            origin,
            delay,
            is_foreign: foreign,
        };
        TABLES.iter().for_each(|table| table.restore(&mut restored, &at));
        restored.protect_etcd_holders(&at, foreign);
        restored.delay_unknown_locks(&at);
        restored.record_unrestored(backup, step);
        restored.restore_settings(backup);
        if restored.semantics().counts_size_classes() && !backup.semantics().counts_size_classes() {
            // An older backup's data counts as larger here than in its own cluster, so the quota grows with it.
            restored.convert_quota(restored.stored_bytes().saturating_sub(restored.rounding()));
        }
        // `SubjectIndexes::all` has set every index. Those that the cluster version lacks go back to 0, and so does
        // that of the ACL bootstrap if neither state has had one.
        for subject in self.semantics().unknown_subjects() {
            restored.indexes.raise(subject, 0);
        }
        if self.bootstrapped() == 0 && backup.bootstrapped() == 0 {
            restored.indexes.raise(WatchSubject::Bootstrap, 0);
        }
        *self = restored;
        Ok(())
    }

    /// Takes over the staged keys, without their locks.
    pub(super) fn adopt_keys(&mut self, at: &RestoreContext<'_>) {
        let staged = &at.backup.kv;
        self.kv.rows = staged.rows.clone();
        for (_, key) in staged.holds() {
            if let Some(row) = self.kv.rows.remove(key.as_bytes()).and_then(|row| row.restored(at)) {
                self.kv.load(key.clone(), row);
            }
        }
    }

    /// Carries over the delays of both states. Adds one for every lock and semaphore that is held there, for as long as
    /// its holder may rely on it (G1.8).
    pub(super) fn delay_held_locks(&mut self, at: &RestoreContext<'_>) {
        let knows_semaphores = self.semantics().knows_semaphores();
        // As in a recovery, the delay of all locks covers those of the backup, so that an operator can replace them too.
        for (from, is_covered) in [(at.current, false), (at.backup, at.delay.is_some())] {
            for (key, until) in from.delays.iter().filter(|(key, _)| !is_covered || from.is_claim_delay(key)) {
                // Each state has its own log time, so only the remaining duration carries over.
                let left = Duration::from_millis(until.0.saturating_sub(from.log_time.0));
                self.delays.set(key.clone(), at.now + left);
            }
            if is_covered {
                continue;
            }
            for (session, key) in from.kv.holds() {
                let row = from.sessions.get(session);
                // How long the former holder may still rely on the lock.
                let belief = row.map_or(Duration::ZERO, |row| row.session.life().max(row.session.lock_delay));
                let semaphore = semaphore::delay_key(key, session).filter(|_| knows_semaphores);
                [key.clone()].into_iter().chain(semaphore).for_each(|key| self.delays.set(key, at.now + belief));
            }
            self.delay_revoked_holds(from, at.now);
        }
    }
}

/// How far a restore moves the revisions ahead (G2).
///
/// Nobody knows how far the cluster of a foreign backup has come, nor an earlier restore of the same backup. So the
/// revisions advance with the time, faster than any cluster writes. [`FOREIGN_JUMP`] is added where the time cannot show
/// that: at the first jump of the data, and with a clock that has gone back. If every jump added it, a cluster that has
/// jumped twice would be ahead of the next one that is rebuilt from the same backup.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RevisionJump {
    current: u64,
    backup: u64,
    /// In milliseconds since 1970. 0 if it is not known.
    pub time: u64,
}

impl RevisionJump {
    fn new(foreign: bool, jumped_at: u64, origin: Option<RestoreOrigin>) -> RevisionJump {
        if foreign {
            RevisionJump::foreign(jumped_at, origin.map_or(0, |origin| origin.time))
        } else {
            RevisionJump::default()
        }
    }

    /// The jump for a foreign backup. `last` is the time of the data's previous jump, and `time` is now, both in
    /// milliseconds since 1970, or 0 if there is none.
    pub fn foreign(last: u64, time: u64) -> RevisionJump {
        let time = time.min(*JUMP_TIMES.end());
        let elapsed = time.saturating_sub(last.max(*JUMP_TIMES.start())) * JUMP_PER_MILLISECOND;
        match (elapsed, last) {
            // The time is unknown, or not later than the previous jump.
            (0, _) => RevisionJump { current: FOREIGN_JUMP, backup: FOREIGN_JUMP, time: 0 },
            // The first jump of this data.
            (_, 0) => RevisionJump { current: 0, backup: FOREIGN_JUMP + elapsed, time },
            _ => RevisionJump { current: 0, backup: elapsed, time },
        }
    }

    /// The lowest revision for a restore, from the next one of the cluster and the last one of the backup.
    fn revision(self, next: u64, backup: u64) -> u64 {
        self.beyond(next, backup.max(1).saturating_add(1))
    }

    /// The revision after the jump: the higher of the cluster's and the backup's, each moved ahead by its own distance.
    pub fn beyond(self, current: u64, backup: u64) -> u64 {
        current.saturating_add(self.current).max(backup.saturating_add(self.backup))
    }
}

impl KvRow {
    pub(super) fn restored(&self, at: &RestoreContext<'_>) -> Option<KvRow> {
        let session = self.holder.and_then(|holder| at.backup.sessions.get(holder.session));
        // All sessions of the backup have ended, so keys that end with their session are left out.
        let stays = session.is_none_or(|row| row.session.behavior != SessionBehavior::Delete);
        stays.then(|| KvRow { holder: None, create_index: at.revision, modify_index: at.revision, ..self.clone() })
    }
}

// The server that staged the parts has read them. So this happens only if another version made them.
fn unreadable(error: Error) -> Refusal {
    Refusal::UnreadableBackup { cause: DecodeDiagnostic::of(&error) }
}

impl RestoreStaging {
    pub(super) fn assert_consistent(&self) {
        debug_assert_eq!(
            self.bytes,
            self.parts.prefix(b"", None).map(|(_, part)| part.0.len() as u64).sum::<u64>(),
            "the staged parts are miscounted"
        );
        debug_assert!(
            self.head.is_some() || (self.parts.len() == 0 && self.rows.is_none()),
            "staged rows outlive their restore"
        );
    }
}
