//! The replicated state machine.
//!
//! `State::apply` takes one log entry and changes the state. It gives the same result on every node: it never reads a
//! clock, draws a random number, iterates over a hash map, does I/O, or knows its node. Time, ids and secrets come with
//! the entry. Cloning a [`State`] copies a pointer, so a consistent snapshot costs nothing.
//!
//! Start at [`Command`], the list of all changes. Then read `kv.rs`, and one script in `testscripts/`. All data is
//! rows in tables (`table.rs`), so one piece of code stores, sends and compares them (`stored.rs`, `digest.rs`).
//! `tables.rs` declares each table, and what backups, restores and the other procedures do with it. Only `formats/`
//! knows old data: other files ask about a rule that has changed by its name, through `State::semantics`.

pub mod acl;
mod authority;
mod autopilot;
mod bounds;
mod breaches;
mod builder;
mod caller;
pub mod campaign;
mod capacity;
pub mod catalog;
mod ceiling;
pub mod cluster;
mod command;
mod comparison;
pub mod config;
pub mod cursor;
mod declared;
mod delays;
mod departed;
mod digest;
mod elected;
pub mod enrollment;
pub mod etag;
pub mod etcd;
mod fence;
pub mod folder;
mod footprint;
pub mod fork;
pub(crate) mod formats;
mod growth;
pub mod history;
pub mod index;
mod invariants;
mod jobs;
mod key;
mod kv;
mod lease_ends;
mod lifecycle;
pub mod memory_plan;
mod metadata;
pub mod migration;
pub mod obstacles;
pub mod prefix_quota;
pub mod query;
mod queue;
mod quota;
mod read_only;
mod recovery;
pub mod refusal;
pub mod relocation;
pub mod replica;
mod requests;
pub mod restore;
mod revocations;
mod revoked;
pub mod rivalry;
mod semaphore;
pub mod session;
mod sizing;
mod stored;
mod subject;
mod table;
mod tables;
pub mod timeline;
mod token_share;
mod tombstones;
mod tree;
mod twins;
pub mod txn;
pub mod users;
mod work;
pub mod zookeeper;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_base::probe;
use quorate_base::probe::{expensive_check, is_observed};
use uuid::Uuid;

use crate::limits::MAX_REVISION;

use delays::LockDelayTable;
use refusal::{Refusal, Result};
use requests::{DeduplicationResult, EntryPosition, RequestIdTable};
use subject::SubjectIndexes;

pub use acl::AclTables;
pub use authority::{
    AuthorityChange, AuthorityRow, CaRoot, CaRootRotation, CertificateAuthority, RetiredRoot, RootRow,
};
pub use autopilot::{AutopilotConfig, AutopilotRow, AutopilotTable};
pub(crate) use builder::ImportedStateBuilder;
pub use caller::{EntryCaller, IdempotencyKey};
pub use capacity::QUOTA_EXCEEDED;
pub use catalog::Catalog;
pub use cluster::ClusterChange;
pub use command::{
    CatalogRegistration, Command, CommandEntry, CommandReply, CommandResponse, LogTime, RequestId, WriteOrigin,
};
pub use comparison::{RowDifference, RowMismatch};
pub use digest::StateDigest;
pub use fence::LockFence;
pub use formats::{EncodedResponse, GROWN, OLDEST_RUNNING_FORMAT, STATE_FORMAT};
pub use history::{KeyChange, KeyHistory};
pub use jobs::JobRun;
pub use key::Key;
pub use kv::{KvRow, KvTable, LockHolder};
pub use lease_ends::LeaseEnds;
pub use metadata::AclMode;
pub use query::{PreparedQuery, PreparedQueryRow, PreparedQueryTable};
pub use queue::{LockQueues, LockWaiter};
pub use quota::SessionQuota;
pub use recovery::RestoreDelay;
pub use revoked::RevokedHold;
pub use session::{Session, SessionRow, SessionStatus, SessionTable};
pub use stored::{StateLoader, StoredRow};
pub use subject::WatchSubject;

/// The replicated state. Cloning is O(1).
///
/// Two states are equal if their rows and all indexes of them are. So a state equals the one that is loaded from its rows.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct State {
    revision: u64,
    entries: u64,
    log_time: LogTime,
    kv: KvTable,
    sessions: SessionTable,
    delays: LockDelayTable,
    queues: LockQueues,
    revoked: Arc<revoked::RevokedHolds>,
    candidacies: Arc<campaign::CandidacyTable>,
    elected: Arc<table::Table<elected::ElectedService>>,
    job_runs: Arc<table::Table<JobRun>>,
    prefix_quotas: Arc<prefix_quota::PrefixQuotaTable>,
    charges: Arc<token_share::TokenChargeTable>,
    catalog: Catalog,
    departed: Arc<departed::DepartedServices>,
    acl: AclTables,
    authority: CertificateAuthority,
    enrollment: Arc<enrollment::EnrollmentTables>,
    fork: Arc<fork::ForkTables>,
    timelines: Arc<table::Table<timeline::LeaderTimeline>>,
    rivalry: Arc<table::Table<rivalry::RivalryRow>>,
    queries: PreparedQueryTable,
    autopilot: AutopilotTable,
    config: config::ConfigTable,
    replicas: replica::ReplicaTables,
    etcd: etcd::EtcdKeySpace,
    users: Arc<users::EtcdAuthTables>,
    indexes: SubjectIndexes,
    requests: RequestIdTable,
    revocations: table::Table<revocations::PermissionRevocation>,
    /// The revision at which a backup was last restored.
    epoch: u64,
    staging: restore::RestoreStaging,
    /// `None` until a leader has stored the cluster version.
    cluster: Option<cluster::ClusterSettings>,
    /// At most one row, with the empty key.
    metadata: table::Table<metadata::ClusterMetadata>,
    /// At most one row, with the empty key.
    sizing: Arc<table::Table<sizing::ClusterMemorySizing>>,
    migrations: Arc<table::Table<migration::Migration>>,
    originals: Arc<table::Table<migration::Original>>,
    folders: Arc<folder::FolderTables>,
    zookeeper: Arc<zookeeper::ZooKeeperTree>,
}

/// A changed row, for the reads that wait for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TouchedRow {
    pub revision: u64,
    pub subject: WatchSubject,
    /// The row's key within its subject.
    pub key: Key,
}

impl TouchedRow {
    /// The session that changed, if it is one.
    pub fn session(&self) -> Option<Uuid> {
        if self.subject == WatchSubject::Session { Uuid::from_slice(self.key.as_bytes()).ok() } else { None }
    }
}

/// One command while it is executed.
struct CommandExecution<'a> {
    /// All changes of the command have this revision.
    revision: u64,
    /// The raft term of the command's entry.
    term: u64,
    time: LogTime,
    /// See [`EntryCaller::token`].
    token: Option<Uuid>,
    changed: bool,
    /// Keys that this command locked.
    granted: BTreeSet<Key>,
    /// Locks that this command freed, and that the next waiter has not got yet.
    freed: BTreeSet<Key>,
    /// The sessions that this command has given a lock, or whose lock it has released.
    holder_changes: Vec<Uuid>,
    /// The writes that may have taken a lock or a semaphore's slot from its holder. `State::revoke_broken` handles
    /// them.
    broken: revoked::HoldEndingWrites,
    touched: &'a mut Vec<TouchedRow>,
    /// The nodes whose instances are all in `touched`. Otherwise it would grow with checks times instances.
    touched_nodes: BTreeSet<Key>,
    /// The author and the message for the versions of keys that this command makes.
    stamp: Option<Arc<folder::AuthorStamp>>,
    /// The first key under a rule with review whose value or expiry this command has changed, also if only for a moment.
    under_review: Option<Key>,
    /// The versions that this command has pushed out, by key.
    displaced: BTreeMap<Key, folder::Displaced>,
    /// [`Semantics::folders_spare_locks`](formats::Semantics::folders_spare_locks), for the table of keys.
    spares_locks: bool,
}

impl<'a> CommandExecution<'a> {
    fn new(revision: u64, term: u64, time: LogTime, touched: &'a mut Vec<TouchedRow>) -> Self {
        CommandExecution {
            revision,
            term,
            time,
            token: None,
            changed: false,
            granted: BTreeSet::new(),
            freed: BTreeSet::new(),
            holder_changes: Vec::new(),
            broken: revoked::HoldEndingWrites::default(),
            touched,
            touched_nodes: BTreeSet::new(),
            stamp: None,
            under_review: None,
            displaced: BTreeMap::new(),
            spares_locks: false,
        }
    }

    fn touch(&mut self, subject: WatchSubject, key: Key) {
        self.changed = true;
        self.touched.push(TouchedRow { revision: self.revision, subject, key });
    }

    /// Notes that a lock is free now.
    fn free(&mut self, key: &Key) {
        self.freed.insert(key.clone());
        self.touch(WatchSubject::Lock, key.clone());
    }

    /// Forgets what the command has noted, once the state is rolled back. `touched` is the length that `self.touched`
    /// had before.
    fn undo(&mut self, touched: usize) {
        self.touched.truncate(touched);
        self.touched_nodes.clear();
        self.granted.clear();
        self.freed.clear();
        self.holder_changes.clear();
        self.broken = revoked::HoldEndingWrites::default();
        self.under_review = None;
        self.displaced.clear();
        self.changed = false;
    }

    /// Notes that a lock is granted. Its fence is the revision, so one revision can grant it only once (G2).
    fn grant(&mut self, key: &Key) -> Result<()> {
        if self.granted.insert(key.clone()) {
            return Ok(());
        }
        Err(Refusal::LockedTwice { key: key.clone() })
    }
}

impl State {
    /// Applies one log entry and appends the changed rows to `touched`. The same entries give the same state and the
    /// same responses on every node.
    ///
    /// The work does not grow with the state. Only commands that delete a tree, a node or a session take as long as
    /// these are large, which [`State::work`] estimates.
    pub fn apply(&mut self, term: u64, entry: &CommandEntry, touched: &mut Vec<TouchedRow>) -> CommandResponse {
        expensive_check(|| self.assert_all_rows());
        // Every entry counts, advances log time, and removes some of what has expired by then.
        self.entries += 1;
        self.log_time = self.log_time.max(entry.time);
        self.kv.tombstones.reap_due(self.log_time);
        self.delays.end_due(self.log_time, |key| self.queues.delayed_by(key));
        self.requests.forget_due(self.log_time);
        self.staging.drop_due(self.log_time);

        let position = EntryPosition { entry: self.entries, time: self.log_time };
        let caller = entry.caller.unwrap_or_default();
        // `None` for a write without a request id, which always counts as a first copy.
        let admission = entry.request.as_ref().map(|id| (id, self.requests.deduplicate(id, caller, position)));
        let first = matches!(admission, None | Some((_, DeduplicationResult::First)));
        // A repeat gets its stored response, even if the permissions have changed since.
        if first && self.is_outdated(entry) {
            probe!("a change of permissions overtakes a write");
            // Does not store this answer, because a client that still has the permission repeats the write with the
            // same request id.
            return CommandResponse { revision: self.revision, reply: Ok(CommandReply::PermissionsChanged) };
        }
        let Some((id, admission)) = admission else { return self.execute(term, &entry.command, caller.token, touched) };
        probe!(matches!(admission, DeduplicationResult::Repeat(_)), "a repeated write gets its first response");
        probe!(admission == DeduplicationResult::Forgotten, "a write arrives after its request id is forgotten");
        self.requests.admit(id, position, &admission);
        let reply = match admission {
            DeduplicationResult::First => {
                let response = self.execute(term, &entry.command, caller.token, touched);
                self.requests.remember(id, caller, &response, self.semantics());
                return response;
            }
            DeduplicationResult::Repeat(response) => return response,
            DeduplicationResult::Forgotten => Ok(CommandReply::Forgotten),
            DeduplicationResult::Refused(refusal) => Err(refusal),
        };
        CommandResponse { revision: self.revision, reply }
    }

    /// The memory of all rows and their indexes, with the histories.
    pub fn memory(&self) -> u64 {
        self.footprint()
    }

    /// Executes a command. All its changes get the next revision. A command that changes nothing takes no revision.
    fn execute(
        &mut self,
        term: u64,
        command: &Command,
        token: Option<Uuid>,
        touched: &mut Vec<TouchedRow>,
    ) -> CommandResponse {
        // An empty store responds with index 1, because 0 means "do not wait" to clients. So the first change has index
        // 2, and wakes a client that waits for a change after 1.
        let revision = self.revision.max(1) + 1;
        let (before, previous) = (touched.len(), self.revision);
        // A copy of the old state, only for the self-checks at the end.
        let checked = (is_observed() || (cfg!(debug_assertions) && self.has_leases())).then(|| Box::new(self.clone()));
        let mut step = CommandExecution::new(revision, term, self.log_time, touched);
        step.token = token;
        step.spares_locks = self.semantics().folders_spare_locks();
        let dispatched = self.dispatch_reviewed(command, &mut step);
        debug_assert!(dispatched.is_ok() || !step.changed, "a refused command must change nothing");
        let reply = self.conclude(dispatched, &mut step);
        if step.changed {
            self.revision = step.revision;
            // The index of the last change of permissions or rules, read before this command raises it.
            let revoked = self.indexes.of(WatchSubject::Revoked);
            touched[before..].iter().for_each(|change| self.indexes.raise(change.subject, change.revision));
            self.record_revocations(revoked, &touched[before..]);
            self.end_charges(&touched[before..]);
        }
        if let Some(older) = checked {
            self.assert_lease_ends(&older, command, &touched[before..]);
            expensive_check(|| self.assert_transition(&older, term, command));
        }
        if cfg!(debug_assertions) {
            self.assert_invariants(previous, &touched[before..]);
        }
        CommandResponse { revision: self.revision, reply }
    }

    /// Does what follows every command: it revokes broken holds, passes freed locks on, and trims what has outgrown its
    /// bound. Nothing here may fail. Undoing the command would need a clone of the state from before, and with such a
    /// clone every write would have to copy the tree nodes that it changes.
    fn conclude(&mut self, dispatched: Result<CommandReply>, step: &mut CommandExecution<'_>) -> Result<CommandReply> {
        self.revoke_broken(step);
        self.end_released_candidates(step);
        self.hand_over_or_defer(step);
        self.touch_leaders(step);
        self.bound_tombstones();
        self.bound_etcd_history();
        self.evict_to_ceiling();
        // A refusal after a change is a bug, but the same on all servers. A panic would stop them all, at every start.
        dispatched.map_err(|refusal| if step.changed { Refusal::PartlyApplied } else { refusal })
    }

    /// Executes a command that the quotas and the ceilings have let through.
    fn dispatch(&mut self, command: &Command, step: &mut CommandExecution<'_>) -> Result<CommandReply> {
        if step.revision >= MAX_REVISION {
            return Err(Refusal::RevisionsExhausted);
        }
        self.check_writable(command)?;
        self.within_token_share(command, step)
    }

    /// Hands a command to the code that executes it.
    fn dispatch_to_table(&mut self, command: &Command, step: &mut CommandExecution<'_>) -> Result<CommandReply> {
        // Most commands only report whether they were done. Those with a reply of their own return it directly.
        let done = match command {
            Command::KvSet { key, value, flags, cas } => self.set_key(key, value, *flags, *cas, step)?,
            Command::KvDelete { key, cas } => self.kv.delete(key, *cas, step)?,
            Command::KvDeleteTree { prefix } => self.kv.delete_tree(prefix, step)?,
            Command::KvAcquire { key, value, flags, session } => {
                return self.acquire(key, value, *flags, *session, step);
            }
            Command::KvRelease { key, value, flags, session, fence } => {
                let released = self.kv.release(key, value, *flags, (*session, *fence), step)?;
                self.release_revoked(key, (*session, *fence), step);
                released
            }
            Command::SessionCreate { id, session } => return self.create_session(*id, session, step),
            Command::SessionCreateWithin { id, session, quota } => {
                return self.create_session_within(*id, session, quota, step);
            }
            Command::SessionDestroy { id } => self.destroy_session(*id, step)?,
            Command::SessionExpire { id, term } => self.expire_session(*id, *term, step)?,
            Command::Txn(operations) => return self.transact(operations, step),
            Command::Register(registration) => {
                return self.all_or_nothing(step, |state, step| state.register(registration, step));
            }
            Command::Deregister { node, service, check } => {
                self.deregister(node, service.as_deref(), check.as_deref(), step)
            }
            Command::KeepRoot(root) => self.authority.store_root(root, step)?,
            Command::InstallRoot { root, key } => self.authority.install(root, key, step)?,
            Command::Authority(change) => self.authority.change(change, self.semantics(), step)?,
            Command::Enrollment(change) => {
                return self.all_or_nothing(step, |state, step| state.change_enrollment(change, step));
            }
            Command::Config(change) => {
                return self
                    .all_or_nothing(step, |state, step| state.config.change(change, step).map(CommandReply::Done));
            }
            Command::Users(change) => return self.change_users(change, step),
            Command::Etcd(change) => return self.change_etcd(change, step),
            Command::ZooKeeper(change) => return self.change_zookeeper(change, step),
            Command::Migration(change) => {
                return self.all_or_nothing(step, |state, step| state.change_migration(change, step));
            }
            Command::Folder(change) => return self.change_folder(change, step),
            Command::Annotated(annotated) => return self.dispatch_annotated(annotated, step),
            Command::Conditional { inner, .. } => return self.dispatch_annotated(inner, step),
            Command::Fenced { fence, inner } => return self.dispatch_fenced(fence, inner, step),
            Command::KvFenced { lock, fence, key, verb } => {
                if let Some(reply) = self.fenced_off(lock, *fence) {
                    return Ok(reply);
                }
                self.write_key(key, verb, step)?
            }
            Command::LockQueue { lock, session, wait } => return self.queue_for(lock, *session, Some(*wait), step),
            Command::Campaign(campaign) => return self.campaign(campaign, step),
            Command::Resign { lock, session } => self.resign(lock, *session, step)?,
            Command::RecordRun { lock, run } => return self.record_run(lock, run, step),
            Command::ForgetRun { lock, fence } => self.forget_run(lock, *fence, step),
            Command::SetPrefixQuota { space, prefix, bytes } => self.set_prefix_quota(*space, prefix, *bytes)?,
            Command::LockCallOff { lock, session, request_revision } => {
                self.call_off(lock, *session, *request_revision, step)
            }
            Command::LockRelease { lock, session, fence } => {
                let released = self.kv.free(lock, (*session, *fence), step)?;
                self.release_revoked(lock, (*session, *fence), step);
                released
            }
            Command::LockPass => self.pass_locks(step)?,
            Command::KeepHistory(bounds) => {
                self.kv.history.bind(*bounds);
                true
            }
            Command::Restore { id, stage } => return self.restore(*id, stage, step),
            Command::QuerySet { id, new, query } => return self.store_query(*id, *new, query, step),
            Command::QueryDelete { id } => self.delete_query(*id, step),
            Command::Acl(change) => {
                return self.all_or_nothing(step, |state, step| state.change_acl(change, step).map(CommandReply::Done));
            }
            Command::AutopilotSet { config, cas } => self.autopilot.set(*config, *cas, step),
            Command::Coordinates(coordinates) => self.update_coordinates(coordinates, step),
            Command::Cluster(change) => self.change_cluster(*change, step)?,
            Command::Replica { dataset, change } => {
                return self.all_or_nothing(step, |state, step| {
                    state.change_replica(dataset, change, step).map(CommandReply::Done)
                });
            }
        };
        Ok(CommandReply::Done(done))
    }

    /// Executes a command with several parts. If one part is refused, none is done.
    fn all_or_nothing(
        &mut self,
        step: &mut CommandExecution<'_>,
        parts: impl FnOnce(&mut State, &mut CommandExecution<'_>) -> Result<CommandReply>,
    ) -> Result<CommandReply> {
        // Cloning copies a pointer.
        let (before, touched) = (self.clone(), step.touched.len());
        parts(self, step).inspect_err(|refusal| {
            // A conflict has written nothing, and the staged parts that it has dropped stay dropped.
            if !refusal.is_conflict() {
                *self = before;
                step.undo(touched);
            }
        })
    }

    /// The index of the whole store. It rises by one with every command that changes something. It is 0 before the
    /// first change and 2 after it, because clients see the empty store as 1.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The number of applied entries since the cluster began, with those that changed nothing. Two states can be
    /// compared if their numbers are equal. Request ids are [born](RequestId::born) at such a number.
    pub fn entries(&self) -> u64 {
        self.entries
    }

    /// Log time of the last entry.
    pub fn log_time(&self) -> LogTime {
        self.log_time
    }

    pub fn kv(&self) -> &KvTable {
        &self.kv
    }

    pub fn sessions(&self) -> &SessionTable {
        &self.sessions
    }

    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    pub fn authority(&self) -> &CertificateAuthority {
        &self.authority
    }

    pub fn queries(&self) -> &PreparedQueryTable {
        &self.queries
    }

    /// The config entries, with the intentions.
    pub fn config(&self) -> &config::ConfigTable {
        &self.config
    }

    /// The keys and leases of etcd's API.
    pub fn etcd(&self) -> &etcd::EtcdKeySpace {
        &self.etcd
    }

    /// The settings of autopilot.
    pub fn autopilot(&self) -> &AutopilotTable {
        &self.autopilot
    }

    /// The revision of the newest change of a subject. Reads of the subject answer it as their index. It is at least 1
    /// and never goes back (R4).
    pub fn index_of(&self, subject: WatchSubject) -> u64 {
        match subject {
            WatchSubject::Kv => self.kv.index(),
            other => self.indexes.of(other).max(1),
        }
    }
}
