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
//! longer than any lease.
//!
//! Start at [`Stage`], then read `State::switch`.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, de};
use uuid::Uuid;

use super::catalog::Catalog;
use super::delays::Delays;
use super::digest::RowHash;
use super::kv::{KvRow, KvTable};
use super::session::Behavior;
use super::subject::Indexes;
use super::table::{self, Row, Table};
use super::{Key, Loader, LogTime, Reply, State, Step, StoredRow, Subject};
use crate::codec::{self, Stored};
use crate::error::{Error, Result};
use crate::limits::{
    FOREIGN_JUMP, MAX_CHECKPOINT_KEY, MAX_RESTORE, MAX_REVISION, RESTORE_PART, RESTORE_PART_ROWS, RESTORE_PATIENCE,
    SEAL_PATIENCE,
};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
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
    /// Restores the current content as if it were a backup of another cluster. The only server of a cluster does this
    /// when its data directory is a copy, because nobody knows which fences it gave out after the copy.
    Again,
}

/// A restore that is under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    id: Uuid,
    foreign: bool,
    sealed: bool,
    /// The first moment of log time at which the restore is given up.
    until: LogTime,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Part(Bytes);

impl Stored for Part {
    const NAME: &'static str = "part of a backup";
    const VERSION: u8 = 1;
}

impl Row for Part {
    const TABLE: u8 = table::id::PARTS;

    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.bytes(&self.0);
        true
    }
}

/// The parts that are staged so far.
#[derive(Debug, Clone, Default)]
pub(super) struct Staging {
    head: Option<Head>,
    pub(super) parts: Table<Part>,
    /// Derived from the parts, not stored.
    bytes: u64,
}

impl Staging {
    pub fn head(&self) -> Option<Head> {
        self.head
    }

    /// When the restore is given up.
    pub fn until(&self) -> Option<LogTime> {
        self.head.map(|head| head.until)
    }

    /// Gives the restore up if nobody has continued it.
    pub fn drop_due(&mut self, now: LogTime) {
        if self.until().is_some_and(|until| until <= now) {
            *self = Staging::default();
        }
    }

    pub fn fields(&self, hash: &mut RowHash) {
        hash.option(self.head.as_ref().map(|head| &head.id.as_bytes()[..]));
        if let Some(Head { foreign, sealed, until, .. }) = self.head {
            [foreign.into(), sealed.into(), until.0].into_iter().for_each(|number| hash.number(number));
        }
    }

    pub fn load(&mut self, key: Key, part: Part) {
        self.bytes += part.0.len() as u64;
        self.parts.insert(key, part);
    }

    pub fn load_head(&mut self, head: Option<Head>) {
        self.head = head;
    }
}

/// A part of a backup: table, key and encoded row.
#[derive(Serialize, Deserialize)]
struct Rows(#[serde(deserialize_with = "bounded_rows")] Vec<(u8, Bytes, Bytes)>);

/// An empty row takes three bytes in a part, and 72 in memory.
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

impl Stored for Rows {
    const NAME: &'static str = "rows of a backup";
    const VERSION: u8 = 1;
}

/// Making a backup.
impl State {
    /// Passes all rows to `visit`, in parts of about [`RESTORE_PART`]. A larger row is a part of its own.
    pub fn pack(&self, visit: &mut dyn FnMut(Bytes)) {
        Parts::new(self.clone()).for_each(visit);
    }
}

/// The parts of [`State::pack`], each made when it is asked for.
pub(crate) struct Parts {
    state: State,
    /// The first row of the next part.
    next: Option<StoredRow>,
}

impl Parts {
    pub fn new(state: State) -> Parts {
        let next = state.rows_after(None).next();
        Parts { state, next }
    }
}

impl Iterator for Parts {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let first = self.next.take()?;
        let (table, key) = (first.table, first.key.clone());
        let (mut rows, mut size) = (Rows(Vec::new()), 0);
        for row in [first].into_iter().chain(self.state.rows_after(Some((table, &key)))) {
            size += row.key.len() + row.row.as_ref().map_or(0, Vec::len);
            if size > RESTORE_PART && !rows.0.is_empty() {
                self.next = Some(row);
                break;
            }
            rows.0.push((row.table, row.key.into(), row.row.unwrap_or_default().into()));
        }
        Some(table::seal(&rows).into())
    }
}

/// Passes the rows of a part to a loader.
///
/// # Errors
/// [`Error::Operator`] if the part is damaged or from another version.
pub fn unpack(part: &[u8], loader: &mut Loader) -> Result<()> {
    let rows: Rows = codec::open(part).map_err(|e| Error::Operator(format!("a backup cannot be read: {e}")))?;
    rows.0.into_iter().try_for_each(|(table, key, row)| {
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
    pub(super) fn restore(&mut self, id: Uuid, stage: &Stage, step: &mut Step<'_>) -> Result<Reply> {
        if let Stage::Begin { foreign } = *stage {
            let head = Head { id, foreign, sealed: false, until: step.time + RESTORE_PATIENCE };
            self.staging = Staging { head: Some(head), ..Staging::default() };
            self.wake_timekeeper(step);
            return Ok(Reply::Done(true));
        }
        if let Stage::Again = stage {
            self.staging = Staging::default();
            return self.replace(&self.backup(), true, step).map(|()| Reply::Done(true));
        }
        let Some(mut head) = self.staging.head.filter(|head| head.id == id) else { return Ok(Reply::Done(false)) };
        let staged = self.staging.parts.len() as u64;
        match stage {
            Stage::Part { number, rows } => {
                if u64::from(*number) != staged || head.sealed {
                    return Err(Error::Request(format!("part {number} of a backup came after {staged} parts")));
                }
                if self.staging.bytes + rows.len() as u64 > MAX_RESTORE {
                    return Err(Error::TooLarge(format!("a backup of more than {MAX_RESTORE} bytes")));
                }
                head.until = step.time + RESTORE_PATIENCE;
                self.staging.load(Key::from(&number.to_be_bytes()[..]), Part(rows.clone()));
            }
            Stage::Seal { parts } => {
                if u64::from(*parts) != staged {
                    return Err(Error::Request(format!("a backup of {parts} parts has {staged}")));
                }
                (head.sealed, head.until) = (true, step.time + SEAL_PATIENCE);
                self.wake_timekeeper(step);
            }
            Stage::Switch if !head.sealed => {
                return Err(Error::Request("a backup is restored only once it is sealed".into()));
            }
            Stage::Switch => return self.switch(head.foreign, step).map(|()| Reply::Done(true)),
            Stage::Abandon => {
                self.staging = Staging::default();
                return Ok(Reply::Done(true));
            }
            Stage::Begin { .. } | Stage::Again => {}
        }
        self.staging.head = Some(head);
        Ok(Reply::Done(true))
    }

    /// Tells the leader that there is something to do when time passes: a restore can be given up.
    fn wake_timekeeper(&self, step: &mut Step<'_>) {
        step.touch(Subject::Lock, Key::from(""));
    }

    fn switch(&mut self, foreign: bool, step: &mut Step<'_>) -> Result<()> {
        let parts = std::mem::take(&mut self.staging).parts;
        let mut loader = State::loader();
        parts.prefix(b"", None).try_for_each(|(_, part)| unpack(&part.0, &mut loader)).map_err(unreadable)?;
        self.replace(&loader.finish().map_err(unreadable)?, foreign, step)
    }

    /// Replaces the content with a backup.
    pub(super) fn replace(&mut self, backup: &State, foreign: bool, step: &mut Step<'_>) -> Result<()> {
        let jump = if foreign { FOREIGN_JUMP } else { 0 };
        let revision = step.revision.max(backup.revision.max(1) + 1).saturating_add(jump);
        if revision >= MAX_REVISION {
            return Err(Error::Request(format!("the backup's indexes leave none below {MAX_REVISION}")));
        }
        step.revision = revision;
        step.changed = true;

        let mut delays = Delays::default();
        delays.carry(self, step.time);
        delays.carry(backup, step.time);
        self.delays = delays;
        self.kv = KvTable::beginning(revision, self.kv.history.bounds());
        for (key, row) in backup.kv.prefix(b"") {
            let ends = |holder: super::Holder| backup.sessions.get(holder.session).map(|row| row.session.behavior);
            // All sessions of the backup have ended, so keys that end with their session are left out.
            if row.holder.and_then(ends) != Some(Behavior::Delete) {
                let row = KvRow { holder: None, create_index: revision, modify_index: revision, ..KvRow::clone(row) };
                self.kv.load(key.clone(), row);
            }
        }
        self.catalog = renewed(&backup.catalog, revision);
        self.authority = self.authority.restored(&backup.authority, revision);
        (self.sessions, self.queues) = Default::default();
        self.queries = backup.queries.renewed(revision);
        // A backup from before access control must not shut everybody out.
        let acl =
            if backup.acl.tokens.len() == 0 { (&self.acl, self.log_time) } else { (&backup.acl, backup.log_time) };
        let bootstrapped = self.bootstrapped() > 0 || backup.bootstrapped() > 0;
        self.acl = acl.0.renewed(revision, acl.1, step.time);
        self.autopilot = self.autopilot.restored(&backup.autopilot, revision);
        self.config = backup.config.renewed(revision);
        self.replicas = self.replicas.restored(self.entries);
        self.etcd.restore(&backup.etcd, revision, jump);
        self.restore_settings(backup);
        self.indexes = Indexes::all(revision);
        // Servers of an earlier release do not know these subjects, and must get the same digest.
        if self.cluster_version() < super::SETTINGS_VERSION {
            for subject in [Subject::Config, Subject::Etcd, Subject::EtcdLease] {
                self.indexes.raise(subject, 0);
            }
        }
        if !bootstrapped {
            self.indexes.raise(Subject::Bootstrap, 0);
        }
        self.epoch = revision;
        Ok(())
    }
}

/// The same catalog, with this revision in every row.
fn renewed(catalog: &Catalog, revision: u64) -> Catalog {
    let mut renewed = Catalog::default();
    let (create_index, modify_index) = (revision, revision);
    for (key, row) in catalog.nodes.prefix(b"", None) {
        renewed.load_node(key.clone(), super::catalog::NodeRow { create_index, modify_index, ..(**row).clone() });
    }
    for (key, row) in catalog.services.prefix(b"", None) {
        renewed.load_service(key.clone(), super::catalog::ServiceRow { create_index, modify_index, ..(**row).clone() });
    }
    for (key, row) in catalog.checks.prefix(b"", None) {
        renewed.load_check(key.clone(), super::catalog::CheckRow { create_index, modify_index, ..(**row).clone() });
    }
    renewed.places = catalog.places.clone();
    renewed
}

impl Delays {
    /// Adds the delays of a state that is replaced, and a delay for every lock that is held there, for as long as its
    /// holder may rely on the lock (G1.8).
    fn carry(&mut self, from: &State, now: LogTime) {
        for (key, until) in from.delays.iter() {
            let left = Duration::from_millis(until.0.saturating_sub(from.log_time.0));
            self.set(key.clone(), now + left);
        }
        for (session, key) in from.kv.holds() {
            let row = from.sessions.get(session);
            let belief = row.map_or(Duration::ZERO, |row| row.session.life().max(row.session.lock_delay));
            self.set(key.clone(), now + belief);
        }
    }
}

// The server that staged the parts has read them. So this happens only if another version made them.
fn unreadable(error: Error) -> Error {
    Error::Request(format!("the backup cannot be restored: {error}"))
}
