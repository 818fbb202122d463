//! Which commands the quota of a prefix refuses.
//!
//! The rule is that of the cluster's quota (`capacity.rs`): once the quota is reached, a command that counts against it
//! is executed, and undone if it has added data. Two things differ, because a prefix must not take the room of others:
//!
//! - Locks, semaphores, the runs of jobs, drafts of deletions and replicas have only a reserve above the quota. After
//!   that, only the locks whose keys exist go on, and the queues of etcd's locks.
//! - A large command is refused before the quota is reached, if it would end far above it.
//!
//! Deletions and restores always pass, as does all that the servers do by themselves, such as handing a lock over.
//! Start at [`State::dispatch_within_prefix_quotas`].

use bytes::Bytes;

use super::{KeySpace, PrefixQuota, ScopedQuota};
use crate::limits::PREFIX_OVERSHOOT;
use crate::state::etcd::{EtcdChange, EtcdKeySpace, EtcdOp, PutOp};
use crate::state::folder::{FolderChange, FolderCommit, KeyEdit, KeyWrite};
use crate::state::migration::{MigrationAction, MigrationChange, MigrationProtocol};
use crate::state::refusal::{Refusal, Result};
use crate::state::replica::{ReplicaChange, ReplicaRecord, ReplicaUpdate, ReplicatedDataset};
use crate::state::txn::{KvVerb, TxnOperation};
use crate::state::zookeeper::ZooKeeperChange;
use crate::state::{Command, CommandExecution, CommandReply, Key, State};

/// More than the overheads of the rows that the write of one key adds.
const WRITE_OVERHEAD: u64 = 512;

/// When the reserve is used up, the value of a lock can still grow to this size. So the next holder can write its name
/// into a key that the last one has emptied.
const SHORT_LOCK_VALUE: usize = 128;

/// The longest message with which a deletion passes every quota. Under a rule, its version keeps that message.
const SHORT_MESSAGE: usize = 256;

/// An update that makes a value of etcd longer by no more than this has the reserve. The locks of Kubernetes are plain keys,
/// whose length varies from one renewal to the next, and it marks an object before it deletes it.
const SMALL_ETCD_GROWTH: usize = 256;

/// The room above the reserve for [`AdditionKind::Contender`]. One command cannot overshoot the reserve by that much.
const CONTENDER_RESERVE: u64 = 2 * PREFIX_OVERSHOOT;

/// What a write adds. A command that adds several kinds under a prefix is treated as the first of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AdditionKind {
    Data,
    /// What the cluster's quota lets pass, such as a lock. It may use the reserve.
    Reserved,
    /// The key with which a lease queues for a lock of etcd. It has room above the reserve, because any leased key that is
    /// created only if it is missing looks like a lock, and can use that reserve up.
    Contender,
}

impl AdditionKind {
    fn data_if(counts_against_quota: bool) -> AdditionKind {
        if counts_against_quota { AdditionKind::Data } else { AdditionKind::Reserved }
    }

    fn of_etcd_put(etcd: &EtcdKeySpace, put: &PutOp, is_claim: bool) -> AdditionKind {
        if put.is_of_lock(etcd, is_claim) {
            return if put.is_of_queue() { AdditionKind::Contender } else { AdditionKind::Reserved };
        }
        let size = put.value.as_ref().map_or(0, Bytes::len);
        let is_small_update = etcd.get(&put.key).is_some_and(|old| size <= old.value.len() + SMALL_ETCD_GROWTH);
        AdditionKind::data_if(!is_small_update)
    }

    /// The usage from which on such a write is refused.
    fn threshold(self, quota: PrefixQuota) -> u64 {
        match self {
            AdditionKind::Data => quota.limit,
            AdditionKind::Reserved => quota.ceiling,
            AdditionKind::Contender => quota.ceiling.saturating_add(CONTENDER_RESERVE),
        }
    }
}

/// The most that a command may leave under a prefix.
struct GrowthLimit {
    space: KeySpace,
    prefix: Key,
    quota: u64,
    max_bytes: u64,
    /// Whether the prefix may not grow at all.
    is_reached: bool,
}

/// The quotas under which a command can add rows.
struct CommandAdditions<'a> {
    state: &'a State,
    /// Whether `quotas` also has those that are far from reached. Without them, a small write allocates nothing.
    keeps_all: bool,
    quotas: Vec<(ScopedQuota<'a>, AdditionKind)>,
    writes: usize,
    /// At least what those writes add.
    bytes: u64,
    /// Whether the command can add rows that it does not carry, such as those of a draft.
    is_indirect: bool,
}

impl State {
    /// [`State::dispatch_below_ceiling`], unless the command adds too much under a prefix with a quota.
    pub(in crate::state) fn dispatch_within_prefix_quotas(
        &mut self,
        command: &Command,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        let limits = self.growth_limits(command, step);
        // A command that cannot be refused needs no clone of the state to undo it.
        if limits.is_empty() {
            return self.dispatch_below_ceiling(command, step);
        }
        self.all_or_nothing(step, |state, step| {
            let reply = state.dispatch_below_ceiling(command, step)?;
            // A waiter adds its rows when it gets the lock, which nothing can refuse.
            let adds_later = matches!(reply, CommandReply::Queued { .. });
            for GrowthLimit { space, prefix, quota, max_bytes, is_reached } in limits {
                let bytes = state.prefix_usage(space, prefix.as_bytes()).bytes;
                if bytes > max_bytes || (adds_later && is_reached) {
                    return Err(Refusal::PrefixQuotaExceeded { space, prefix, bytes, quota });
                }
            }
            Ok(reply)
        })
    }

    /// The limits that a command could exceed, from the innermost prefix on.
    fn growth_limits(&self, command: &Command, step: &CommandExecution<'_>) -> Vec<GrowthLimit> {
        if self.prefix_quotas.is_empty() {
            return Vec::new();
        }
        let additions = CommandAdditions::of(self, command, step, false);
        let is_large = additions.is_indirect || (additions.writes > 1 && additions.bytes > PREFIX_OVERSHOOT);
        let mut quotas = if is_large { CommandAdditions::of(self, command, step, true) } else { additions }.quotas;
        // A command has only one key space.
        quotas.sort_unstable_by(|(a, a_kind), (b, b_kind)| b.prefix.cmp(a.prefix).then(a_kind.cmp(b_kind)));
        quotas.dedup_by_key(|(scoped, _)| scoped.prefix);

        let mut limits = Vec::new();
        for (ScopedQuota { space, prefix, quota }, kind) in quotas {
            let threshold = kind.threshold(quota);
            let reached = Some(self.prefix_usage(space, prefix).bytes).filter(|bytes| *bytes >= threshold);
            if reached.is_some() || is_large {
                limits.push(GrowthLimit {
                    space,
                    prefix: prefix.into(),
                    quota: quota.limit,
                    max_bytes: reached.unwrap_or(threshold.saturating_add(PREFIX_OVERSHOOT)),
                    is_reached: reached.is_some(),
                });
            }
        }
        limits
    }
}

impl<'a> CommandAdditions<'a> {
    fn of(state: &'a State, command: &Command, step: &CommandExecution<'_>, keeps_all: bool) -> Self {
        let mut additions =
            CommandAdditions { state, keeps_all, quotas: Vec::new(), writes: 0, bytes: 0, is_indirect: false };
        additions.add_command(command);
        if step.stamp.as_ref().is_some_and(|stamp| stamp.message.len() > SHORT_MESSAGE) {
            additions.add_deletions(command);
        }
        additions
    }

    /// A wrapped command comes here again by itself.
    fn add_command(&mut self, command: &Command) {
        let state = self.state;
        let kind = || AdditionKind::data_if(state.counts_against_quota(command) && !state.is_exempt(command));
        match command {
            Command::KvSet { key, value, .. } => self.add_key(key, value.len(), kind()),
            Command::KvAcquire { key, value, flags, .. } | Command::KvRelease { key, value, flags, .. } => {
                self.add_lock(key, Some(value), Some(*flags), kind());
            }
            Command::KvFenced { lock, key, verb, .. } => self.add_verb(key, verb, key == lock, kind()),
            // A waiter that asks again adds nothing.
            Command::LockQueue { lock, session, .. } if state.queues.position_of(lock, *session).is_none() => {
                self.add_lock(lock, None, None, kind());
            }
            Command::Campaign(it) if state.queues.position_of(&it.terms.lock, it.session).is_none() => {
                self.add_lock(&it.terms.lock, it.terms.value.as_ref(), None, kind());
            }
            // A job has one record, so only its first run adds a row.
            Command::RecordRun { lock, .. } if state.job_run(lock).is_none() => self.add_key(lock, 0, kind()),
            Command::Txn(operations) => operations.iter().for_each(|operation| {
                if let TxnOperation::Kv { key, verb } = operation {
                    self.add_verb(key, verb, false, AdditionKind::data_if(state.operation_counts(operation)));
                }
            }),
            Command::Folder(change) if let FolderChange::Commit(commit) = &**change => self.add_commit(commit),
            Command::Folder(change) if state.folder_may_grow(change) => self.add_folder(change),
            Command::Etcd(change) => self.add_etcd(change),
            Command::ZooKeeper(change) if let ZooKeeperChange::Import(import) = &**change => {
                for (path, node) in &import.nodes {
                    let size = node.data_length() + node.acl.bytes();
                    self.add(KeySpace::ZooKeeper, path.as_bytes(), size, AdditionKind::Data);
                }
            }
            Command::Migration(change) => self.add_migration(change),
            Command::Replica { dataset: ReplicatedDataset::Prefix(prefix), change } => self.add_replica(prefix, change),
            _ => {}
        }
    }

    /// Notes the deletions of a command with a long message, which can be far larger than the deleted keys.
    fn add_deletions(&mut self, command: &Command) {
        command.key_writes(&mut |write| {
            if let KeyWrite::Delete(key) | KeyWrite::DeleteTree(key) = write {
                self.add_key(key, 0, AdditionKind::Reserved);
            }
        });
        if let Some(change) = command.folder_change() {
            for edit in published_edits(self.state, change) {
                self.add_key(&edit.key, 0, AdditionKind::Reserved);
            }
        }
    }

    /// `is_own_lock` says that the holder of the key's lock sends the verb.
    fn add_verb(&mut self, key: &Key, verb: &KvVerb, is_own_lock: bool, kind: AdditionKind) {
        match verb {
            KvVerb::Set { value, .. } | KvVerb::Cas { value, .. } if !is_own_lock => {
                self.add_key(key, value.len(), kind)
            }
            KvVerb::Set { value, flags }
            | KvVerb::Cas { value, flags, .. }
            | KvVerb::Lock { value, flags, .. }
            | KvVerb::Unlock { value, flags, .. } => self.add_lock(key, Some(value), Some(*flags), kind),
            _ => {}
        }
    }

    /// Notes a write of a lock's key. `None` keeps the value or the flags. A lock whose key exists passes every quota,
    /// unless its value gets longer or is kept as a version.
    fn add_lock(&mut self, key: &Key, value: Option<&Bytes>, flags: Option<u64>, kind: AdditionKind) {
        if let Some(old) = self.state.kv.get(key.as_bytes()) {
            let value = value.unwrap_or(&old.value);
            let is_new_content =
                flags.is_some_and(|it| it != old.flags) || (*value != old.value && !old.belongs_to_lock());
            let makes_version = is_new_content && self.state.rules().versions_of(key.as_bytes()) > 0;
            if value.len() <= old.value.len().max(SHORT_LOCK_VALUE) && !makes_version {
                return;
            }
        }
        self.add_key(key, value.map_or(0, Bytes::len), kind);
    }

    fn add_commit(&mut self, commit: &FolderCommit) {
        let state = self.state;
        let edits = || state.staged_edits(commit).chain(&commit.edits);
        // A draft that only deletes has the reserve, because a folder that requires review needs one to free space.
        let kind = AdditionKind::data_if(edits().any(|edit| edit.value.is_some()));
        let is_draft = commit.draft.is_some();
        self.is_indirect = is_draft || kind == AdditionKind::Data;
        if is_draft {
            self.add_key(&commit.prefix, 0, kind);
        }
        // A draft also stores its deletions.
        for edit in edits().filter(|edit| is_draft || edit.value.is_some()) {
            self.add_key(&edit.key, 0, kind);
        }
    }

    fn add_folder(&mut self, change: &FolderChange) {
        let state = self.state;
        self.is_indirect = true;
        match change {
            // The keys below get their first versions.
            FolderChange::SetRule { prefix, .. } | FolderChange::SetExtendedRule { prefix, .. } => {
                self.add_tree(prefix, AdditionKind::Data);
            }
            _ => {
                for edit in published_edits(state, change).filter(|edit| edit.value.is_some()) {
                    self.add_key(&edit.key, 0, AdditionKind::Data);
                }
            }
        }
    }

    fn add_etcd(&mut self, change: &EtcdChange) {
        match change {
            EtcdChange::Txn(txn) => {
                let is_claim = txn.is_claim();
                for operation in txn.operations() {
                    if let EtcdOp::Put(put) = operation {
                        let kind = AdditionKind::of_etcd_put(&self.state.etcd, put, is_claim);
                        self.add(KeySpace::Etcd, put.key.as_bytes(), put.value.as_ref().map_or(0, Bytes::len), kind);
                    }
                }
            }
            EtcdChange::Import(import) => {
                for (key, row) in &import.rows {
                    self.add(KeySpace::Etcd, key.as_bytes(), row.value.len(), AdditionKind::Data);
                }
            }
            _ => {}
        }
    }

    fn add_migration(&mut self, change: &MigrationChange) {
        let MigrationAction::Apply { transactions, .. } = &change.action else { return };
        let space = match change.protocol {
            MigrationProtocol::Etcd => KeySpace::Etcd,
            MigrationProtocol::ZooKeeper => KeySpace::ZooKeeper,
        };
        for (name, record) in transactions.iter().flat_map(|transaction| &transaction.updates) {
            if let Some(record) = record {
                self.add(space, name.as_bytes(), record.bytes(), AdditionKind::Data);
            }
        }
    }

    /// A replica has the reserve, so that it can follow a source with the same quota, whose locks use that reserve.
    fn add_replica(&mut self, prefix: &Key, change: &ReplicaChange) {
        let ReplicaChange::Apply { staged, updates, .. } = change else { return };
        if staged.is_some() {
            return self.add_tree(prefix, AdditionKind::Reserved);
        }
        for update in updates {
            if let ReplicaUpdate::Put(ReplicaRecord::Key { key, value, .. }) = update {
                self.add_key(key, value.len(), AdditionKind::Reserved);
            }
        }
    }

    /// Notes writes of unknown size anywhere under a prefix.
    fn add_tree(&mut self, prefix: &Key, kind: AdditionKind) {
        let state = self.state;
        self.is_indirect = true;
        self.add_key(prefix, 0, kind);
        state.prefix_quotas.within(prefix.as_bytes()).for_each(|quota| self.add_quota(quota, kind));
    }

    fn add_key(&mut self, key: &Key, size: usize, kind: AdditionKind) {
        self.add(KeySpace::Consul, key.as_bytes(), size, kind);
    }

    /// Notes the write of a key or a node, whose value has this size.
    fn add(&mut self, space: KeySpace, name: &[u8], size: usize, kind: AdditionKind) {
        self.writes += 1;
        // Twice, because a folder can keep a version.
        self.bytes += 2 * ((name.len() + size) as u64 + WRITE_OVERHEAD);
        let state = self.state;
        state.prefix_quotas.visit_covering(space, name, |quota| self.add_quota(quota, kind));
    }

    fn add_quota(&mut self, scoped: ScopedQuota<'a>, kind: AdditionKind) {
        let ScopedQuota { space, prefix, quota } = scoped;
        if self.keeps_all || self.state.prefix_bytes_at_most(space, prefix) >= kind.threshold(quota) {
            self.quotas.push((scoped, kind));
        }
    }
}

/// The edits of the draft that a change publishes, if it publishes one.
fn published_edits<'a>(state: &'a State, change: &FolderChange) -> impl Iterator<Item = &'a KeyEdit> + use<'a> {
    let draft = match change {
        FolderChange::Publish { prefix, name, .. } => state.draft(prefix, name),
        FolderChange::Merge { name, merged, .. } => state.draft(&merged.prefix, name),
        _ => None,
    };
    draft.into_iter().flat_map(|draft| state.edits_of(draft))
}
