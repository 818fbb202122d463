//! Replicas: read-only copies of data of another datacenter, and how far each has come (D3, D4).
//!
//! A batch leads a replica from one state of its source to a later one, in one revision. A batch that is too large for
//! an entry is staged first. Each batch names the position that it follows, so one that comes late or twice is refused.
//!
//! Start at [`ReplicaChange`]. `records.rs` has the data that is copied, and `lineage.rs` whose data that is.

mod lineage;
mod records;

use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::acl::{ANONYMOUS, AclChange, INITIAL_TOKEN};
use super::table::{self, Table, TableRow};
use super::txn::{KvVerb, TxnOperation};
use super::{Command, CommandExecution, Key, State, WatchSubject};
use crate::api::config_entry::SERVICE_INTENTIONS;
use crate::codec::stored;
use crate::error::Error;
use crate::limits::MAX_REPLICAS;
use crate::state::refusal::{Refusal, Result};

pub use lineage::{DatasetAncestor, DatasetLineage};
pub use records::{ReplicaRecord, ReplicaRecordId, ReplicaUpdate};

/// A part of the refusal of a write to a replica.
pub const READ_ONLY_COPY: &str = "are a read-only copy from datacenter";

/// What a replica is a copy of.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReplicatedDataset {
    /// Policies, roles, and the tokens that are not local.
    Acl,
    /// The keys with a prefix.
    Prefix(Key),
    /// Config entries, with the intentions.
    Config,
}

impl ReplicatedDataset {
    /// What an operator does to end its replication.
    pub fn how_to_end(&self) -> &'static str {
        match self {
            ReplicatedDataset::Acl | ReplicatedDataset::Config => "name this datacenter in primary_datacenter",
            ReplicatedDataset::Prefix(_) => "set their source in replication.prefixes to \"\"",
        }
    }

    fn key(&self) -> Key {
        match self {
            ReplicatedDataset::Acl => Key::from("a"),
            ReplicatedDataset::Config => Key::from("c"),
            ReplicatedDataset::Prefix(prefix) => Key::from(&[b"k", prefix.as_bytes()].concat()[..]),
        }
    }

    /// The beginning of the keys of its staged parts.
    fn staging_key(&self) -> Vec<u8> {
        let key = self.key();
        [&(key.as_bytes().len() as u32).to_be_bytes(), key.as_bytes()].concat()
    }
}

impl std::fmt::Display for ReplicatedDataset {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ReplicatedDataset::Acl => f.write_str("tokens, policies and roles"),
            ReplicatedDataset::Config => f.write_str("config entries and intentions"),
            ReplicatedDataset::Prefix(prefix) => write!(f, "the keys under \"{prefix}\""),
        }
    }
}

/// Where a replica comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaSource {
    pub datacenter: String,
    /// Whether tokens come with the digests of their secrets only.
    pub hashed: bool,
}

/// A state of the source. Indexes of different clusters cannot be compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaPosition {
    pub cluster: Uuid,
    pub index: u64,
}

impl ReplicaPosition {
    /// Whether this state has all changes of the other one.
    pub fn includes(self, other: ReplicaPosition) -> bool {
        self.cluster == other.cluster && self.index >= other.index
    }
}

/// What a batch must follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaCursor {
    /// The number of the entry that began the replica, or began it anew.
    pub generation: u64,
    /// `None` until the first complete copy, and after a restore.
    pub position: Option<ReplicaPosition>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaRow {
    pub dataset: ReplicatedDataset,
    pub source: ReplicaSource,
    pub cursor: ReplicaCursor,
    /// The batch whose parts are staged.
    staged: Option<StagedReplicaBatch>,
}

impl ReplicaRow {
    fn refusal(&self) -> Refusal {
        let ReplicaRow { dataset, source, .. } = self;
        Refusal::ReadOnlyCopy { dataset: dataset.clone(), source: source.datacenter.clone() }
    }
}

/// A batch that comes in parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StagedReplicaBatch {
    /// The proposer drew it at random.
    pub batch: Uuid,
    /// The number of its parts so far.
    pub parts: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReplicaBatchPart(Vec<ReplicaUpdate>);

stored!(ReplicaRow, "replica row", version 1);

stored!(ReplicaBatchPart, "part of a replicated batch", version 1);

impl TableRow for ReplicaRow {
    const TABLE: u8 = table::id::REPLICAS;
}

impl TableRow for ReplicaBatchPart {
    const TABLE: u8 = table::id::REPLICA_PARTS;
}

/// A change of a replica. Add new changes at the end. The reply is `false` if a batch does not follow the last one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaChange {
    /// Makes the data read-only, or changes its source.
    Start {
        source: ReplicaSource,
        /// Whether the copy may replace data of this datacenter.
        overwrite: bool,
    },
    /// Makes the data this datacenter's own.
    Stop,
    /// Stages the part that follows `staged`. The first part of a batch drops those of another.
    Stage { staged: StagedReplicaBatch, updates: Vec<ReplicaUpdate> },
    /// Applies the staged parts, if there are any, and these updates.
    Apply {
        after: ReplicaCursor,
        position: ReplicaPosition,
        staged: Option<StagedReplicaBatch>,
        updates: Vec<ReplicaUpdate>,
    },
    /// Stores the lineage of a complete copy, if that is from this cluster.
    SetLineage { cluster: Uuid, lineage: DatasetLineage },
    /// [`ReplicaChange::Stop`], after which the lineage of the data ends with this datacenter.
    Promote(DatasetAncestor),
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReplicaTables {
    pub(super) rows: Table<ReplicaRow>,
    pub(super) parts: Table<ReplicaBatchPart>,
    pub(super) lineages: Table<DatasetLineage>,
}

impl ReplicaTables {
    pub fn get(&self, dataset: &ReplicatedDataset) -> Option<&ReplicaRow> {
        self.rows.get(dataset.key().as_bytes()).map(|row| &**row)
    }

    /// The replica of tokens, policies and roles.
    pub fn acl(&self) -> Option<&ReplicaRow> {
        self.rows.get(b"a").map(|row| &**row)
    }

    pub fn iter(&self) -> impl Iterator<Item = &ReplicaRow> {
        self.rows.prefix(b"", None).map(|(_, row)| &**row)
    }

    /// The replica that has this key, or with `tree` any key with this prefix.
    fn of_key(&self, key: &Key, tree: bool) -> Option<&ReplicaRow> {
        let key = key.as_bytes();
        self.iter().find(|row| match &row.dataset {
            ReplicatedDataset::Prefix(prefix) => {
                key.starts_with(prefix.as_bytes()) || (tree && prefix.as_bytes().starts_with(key))
            }
            ReplicatedDataset::Acl | ReplicatedDataset::Config => false,
        })
    }

    fn set(&mut self, row: ReplicaRow) {
        self.rows.insert(row.dataset.key(), row);
    }

    fn take_parts(&mut self, dataset: &ReplicatedDataset) -> Vec<ReplicaUpdate> {
        let keys: Vec<Key> = self.parts.prefix(&dataset.staging_key(), None).map(|(key, _)| key.clone()).collect();
        keys.iter().filter_map(|key| self.parts.remove(key.as_bytes())).flat_map(|part| part.0.clone()).collect()
    }

    fn stop(&mut self, dataset: &ReplicatedDataset) {
        self.take_parts(dataset);
        self.rows.remove(dataset.key().as_bytes());
    }

    /// Begins these replicas anew, because a restore has replaced their content.
    pub(super) fn restart(&mut self, replicas: &ReplicaTables, generation: u64) {
        probe!(replicas.rows.len() > 0, "a restore begins the replicas anew");
        let cursor = ReplicaCursor { generation, position: None };
        replicas.iter().for_each(|row| self.set(ReplicaRow { cursor, staged: None, ..row.clone() }));
    }
}

impl State {
    pub fn replicas(&self) -> &ReplicaTables {
        &self.replicas
    }

    /// Whether [`ReplicaChange::Start`] is possible.
    ///
    /// # Errors
    /// [`Error::Request`] with the cause and the cure.
    pub fn check_replica(&self, dataset: &ReplicatedDataset, overwrite: bool) -> Result<(), Error> {
        Ok(self.admit_replica(dataset, overwrite)?)
    }

    fn admit_replica(&self, dataset: &ReplicatedDataset, overwrite: bool) -> Result<()> {
        if self.replicas.get(dataset).is_some() {
            return Ok(());
        }
        if self.replicas.rows.len() >= MAX_REPLICAS {
            return Err(Refusal::TooManyReplicas { dataset: dataset.clone() });
        }
        if let ReplicatedDataset::Prefix(prefix) = dataset {
            if let Some(other) = self.replicas.of_key(prefix, true) {
                return Err(Refusal::ReplicaOverlaps { dataset: dataset.clone(), other: other.dataset.clone() });
            }
            let mut locks = self.kv.holds().map(|(_, key)| key.clone()).chain(self.queues.locks());
            if let Some(lock) = locks.find(|lock| lock.as_bytes().starts_with(prefix.as_bytes())) {
                return Err(Refusal::ReplicaCoversLock { dataset: dataset.clone(), lock });
            }
        }
        match self.has_own(dataset) && !overwrite {
            true => Err(Refusal::ReplicaCoversOwnData { dataset: dataset.clone() }),
            false => Ok(()),
        }
    }

    /// Whether a first copy would replace more than the configuration has created.
    pub fn has_own(&self, dataset: &ReplicatedDataset) -> bool {
        match dataset {
            ReplicatedDataset::Acl => {
                let created =
                    self.acl.all_tokens().any(|(id, row)| id != ANONYMOUS && row.token.description != INITIAL_TOKEN);
                // Two policies are built in.
                created || self.acl.policies.len() > 2 || self.acl.roles.len() > 0
            }
            ReplicatedDataset::Config => !self.config.is_empty(),
            ReplicatedDataset::Prefix(prefix) => self.kv.prefix(prefix.as_bytes()).next().is_some(),
        }
    }

    /// When the first tokens were created. Copies have the same value as their source.
    pub fn acl_origin(&self) -> Option<u64> {
        self.acl.token(ANONYMOUS).map(|row| row.token.created)
    }

    /// Refuses a command that would change a replica.
    pub(super) fn check_writable(&self, command: &Command) -> Result<()> {
        let replicas = &self.replicas;
        if replicas.rows.len() == 0 {
            return Ok(());
        }
        // The replica that the command would change. With copied ACLs, a datacenter still has its own auth methods and
        // binding rules, and local tokens unless the source sends only digests of secrets.
        let written = match command {
            Command::KvSet { key, .. }
            | Command::KvDelete { key, .. }
            | Command::KvAcquire { key, .. }
            | Command::LockQueue { lock: key, .. } => replicas.of_key(key, false),
            Command::Campaign(campaign) => replicas.of_key(&campaign.terms.lock, false),
            Command::KvDeleteTree { prefix } => replicas.of_key(prefix, true),
            Command::KvFenced { key, verb, .. } => replicas.of_key(key, *verb == KvVerb::DeleteTree),
            Command::Txn(operations) => operations.iter().find_map(|operation| match operation {
                TxnOperation::Kv { key, verb } if !operation.only_reads() => {
                    replicas.of_key(key, *verb == KvVerb::DeleteTree)
                }
                _ => None,
            }),
            Command::Config(_) => replicas.get(&ReplicatedDataset::Config),
            Command::Acl(change) => replicas.acl().filter(|row| match &**change {
                AclChange::SetToken { token, .. }
                | AclChange::SetExtendedToken { token, .. }
                | AclChange::Identity(super::acl::IdentityChange::CreateToken { token, .. }) => {
                    !token.local || row.source.hashed
                }
                AclChange::SetAuthMethod(_)
                | AclChange::DropAuthMethod(_)
                | AclChange::SetBindingRule { .. }
                | AclChange::DropBindingRule(_) => false,
                AclChange::DropToken(accessor) => self.acl.token(*accessor).is_some_and(|row| !row.token.local),
                _ => true,
            }),
            _ => None,
        };
        written.map_or(Ok(()), |row| Err(row.refusal()))
    }

    /// Refuses a key of a replica.
    pub(super) fn check_own_key(&self, key: &Key) -> Result<()> {
        self.replicas.of_key(key, false).map_or(Ok(()), |row| Err(row.refusal()))
    }

    /// Executes a change. Returns `false` if it does not follow the current state of the replica.
    pub(super) fn change_replica(
        &mut self,
        dataset: &ReplicatedDataset,
        change: &ReplicaChange,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        match (change, self.replicas.get(dataset).cloned()) {
            // The replica already copies from this source.
            (ReplicaChange::Start { source, .. }, Some(row)) if row.source == *source => {}
            (ReplicaChange::Start { source, overwrite }, _) => self.start_replica(dataset, source, *overwrite)?,
            (ReplicaChange::Stop, _) => self.replicas.stop(dataset),
            (ReplicaChange::Promote(owner), _) => self.promote_replica(dataset, owner)?,
            (ReplicaChange::SetLineage { cluster, lineage }, Some(row))
                if row.cursor.position.is_some_and(|position| position.cluster == *cluster) =>
            {
                self.replicas.set_lineage(dataset, &lineage.0)?;
            }
            // A part must begin a batch, or follow the last staged part.
            (ReplicaChange::Stage { staged, updates }, Some(row))
                if staged.parts == 0 || row.staged == Some(*staged) =>
            {
                self.stage_replica_part(dataset, row, *staged, updates);
            }
            // A batch must follow the cursor, and all its parts must be staged.
            (ReplicaChange::Apply { after, position, staged, updates }, Some(row))
                if row.cursor == *after && (staged.is_none() || row.staged == *staged) =>
            {
                self.apply_replica_batch(dataset, staged.is_some(), updates, step)?;
                self.finish_replica_batch(dataset, row, *position, step);
            }
            (ReplicaChange::Stage { .. } | ReplicaChange::Apply { .. } | ReplicaChange::SetLineage { .. }, _) => {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Begins a new generation of a replica, which has no position and no staged parts.
    fn start_replica(&mut self, dataset: &ReplicatedDataset, source: &ReplicaSource, overwrite: bool) -> Result<()> {
        self.admit_replica(dataset, overwrite)?;
        self.replicas.take_parts(dataset);
        let cursor = ReplicaCursor { generation: self.entries, position: None };
        self.replicas.set(ReplicaRow { dataset: dataset.clone(), source: source.clone(), cursor, staged: None });
        Ok(())
    }

    /// Stops a replica, and adds its new owner to the lineage, if it has one.
    fn promote_replica(&mut self, dataset: &ReplicatedDataset, owner: &DatasetAncestor) -> Result<()> {
        probe!("a replica is promoted");
        if let Some(DatasetLineage(ancestors)) = self.replicas.lineage(dataset).cloned() {
            self.replicas.set_lineage(dataset, &[ancestors, vec![owner.clone()]].concat())?;
        }
        self.replicas.stop(dataset);
        Ok(())
    }

    fn stage_replica_part(
        &mut self,
        dataset: &ReplicatedDataset,
        row: ReplicaRow,
        staged: StagedReplicaBatch,
        updates: &[ReplicaUpdate],
    ) {
        // The first part of a batch drops those of another.
        if staged.parts == 0 {
            self.replicas.take_parts(dataset);
        }
        let key = [&dataset.staging_key()[..], &staged.parts.to_be_bytes()].concat();
        self.replicas.parts.insert(Key::from(&key[..]), ReplicaBatchPart(updates.to_vec()));
        let staged = Some(StagedReplicaBatch { parts: staged.parts.saturating_add(1), ..staged });
        self.replicas.set(ReplicaRow { staged, ..row });
    }

    /// Applies the staged parts and then `updates`. If the batch has no parts, those of another batch are dropped.
    fn apply_replica_batch(
        &mut self,
        dataset: &ReplicatedDataset,
        has_parts: bool,
        updates: &[ReplicaUpdate],
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        probe!(has_parts, "a replicated batch is applied from staged parts");
        let mut parts = self.replicas.take_parts(dataset);
        if !has_parts {
            parts.clear();
        }
        self.apply_updates(dataset, parts.iter().chain(updates), step)?;
        Ok(())
    }

    /// Does what a complete copy of this dataset needs besides its rows, and moves the cursor to `position`.
    fn finish_replica_batch(
        &mut self,
        dataset: &ReplicatedDataset,
        row: ReplicaRow,
        position: ReplicaPosition,
        step: &mut CommandExecution<'_>,
    ) {
        let is_first_copy = row.cursor.position.is_none();
        match dataset {
            // Otherwise anybody could create a first token when this datacenter becomes the primary one.
            ReplicatedDataset::Acl if self.bootstrapped() == 0 => {
                step.touch(WatchSubject::Bootstrap, Key::from(""));
            }
            // A copied key ends when its source says so, also after a later promotion.
            ReplicatedDataset::Prefix(prefix) if is_first_copy => {
                self.keep_keys(prefix);
            }
            // A proxy denies until the first copy is there, so it must hear of one that changes nothing.
            ReplicatedDataset::Config if is_first_copy => {
                step.touch(WatchSubject::Config, super::config::key(SERVICE_INTENTIONS, ""));
            }
            _ => {}
        }
        let cursor = ReplicaCursor { position: Some(position), ..row.cursor };
        self.replicas.set(ReplicaRow { cursor, staged: None, ..row });
    }
}

impl ReplicaTables {
    pub(super) fn assert_consistent(&self) {
        let mut parts = 0;
        for row in self.iter() {
            let staged = row.staged.map_or(0, |staged| staged.parts as usize);
            debug_assert_eq!(
                self.parts.count(&row.dataset.staging_key()),
                staged,
                "D3: the parts of a batch are miscounted"
            );
            parts += staged;
        }
        debug_assert_eq!(self.parts.len(), parts, "staged parts outlive their replica");
    }
}
