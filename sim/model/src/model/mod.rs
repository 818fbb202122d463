//! The reference model: what the manual says that each request does, as plain maps and loops.
//!
//! It shares no code with the product. Rows are JSON, as the API shows them. Each file has one family of routes, with up
//! to three functions: `read`; `admit`, which refuses a write before the log; and `write`, which executes it.

mod acl;
mod agent;
mod catalog;
mod config;
mod discovery;
mod etcd;
mod filter;
mod folder;
mod invalid;
mod keys;
mod locks;
mod permissions;
mod queries;
mod quotas;
mod restore;
mod revocation;
mod semaphores;
mod txn;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

pub use self::acl::links;
pub use self::agent::{AGENT_MARK, Agent};
pub use self::invalid::{MAX_KEY, MAX_OPERATIONS, MAX_PAGE};
pub use self::permissions::{ANONYMOUS, Level, Permissions};
pub use self::quotas::{SpacePrefix, StoredRows};
pub use self::semaphores::SEMAPHORE_FLAGS;
use crate::expected::{ExpectedResponse, Refusable, status};
use crate::log::{Event, Lease, ModelLogEntry, Write};
use crate::request::{HttpResponse, ModelSetup, Request};

/// Rows by their keys. Copies of the model share them.
type Table = BTreeMap<String, Arc<Value>>;

/// The response to a write. Some are made after the entry, so it depends on a later model. `None` while it is not due.
pub type WriteOutcome = Box<dyn Fn(&Model) -> Option<ExpectedResponse>>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ModelTables {
    keys: Table,
    /// The fence of each key that is locked.
    fences: BTreeMap<String, u64>,
    revoked: BTreeMap<String, revocation::RevokedHold>,
    sessions: Table,
    queues: BTreeMap<String, Vec<locks::Waiter>>,
    /// The log time until which each lock is delayed.
    delays: BTreeMap<String, u64>,
    nodes: Table,
    /// These two by node and id.
    services: Table,
    checks: Table,
    tokens: Table,
    policies: Table,
    roles: Table,
    methods: Table,
    rules: Table,
    queries: Table,
    /// By kind and name.
    entries: Table,
    /// By destination and source.
    intentions: Table,
    etcd_keys: Table,
    /// The TTL of each lease.
    leases: BTreeMap<u64, u64>,
    /// The leases whose keys a restore may have changed.
    condemned: BTreeSet<u64>,
    folders: folder::Folders,
    /// The revision of the last restore.
    epoch: u64,
}

#[derive(Debug, Clone, Default)]
pub struct Model {
    pub tables: ModelTables,
    pub timers: folder::Timers,
    /// In bytes. They are apart from the tables, because they change without a revision.
    pub quotas: BTreeMap<SpacePrefix, u64>,
    setup: Arc<ModelSetup>,
    /// The cluster version whose rules the current entry follows.
    version: u8,
    /// What the changes of the current entry get: a revision, one of etcd's, and a log time.
    revision: u64,
    etcd_revision: u64,
    time: u64,
    /// What the log of a folder must show of the current entry's author and message.
    stamp: Value,
    /// The oldest of etcd's revisions that could be read before the current entry.
    compacted: u64,
    /// The locks that this entry has granted, and those that it has freed and not handed over yet.
    granted: BTreeSet<String>,
    freed: BTreeSet<String>,
    /// The keys whose value or expiry this entry has changed, also if only for a moment.
    edited: BTreeSet<String>,
    /// The versions that they had before this entry.
    earlier_versions: folder::Versions,
}

/// Something that the leader must end when its time has come.
pub struct DueExpiry<'a> {
    /// In log time.
    pub time: u64,
    pub guarantee: &'static str,
    pub what: &'static str,
    pub name: &'a str,
}

/// The model after an entry.
pub struct ModelMoment {
    pub model: Arc<Model>,
    pub entry: ModelLogEntry,
}

/// All moments up to one. There is at least the empty model.
#[derive(Clone, Copy)]
pub struct ModelPast<'a>(pub &'a [ModelMoment]);

impl<'a> ModelPast<'a> {
    pub fn last(self) -> &'a ModelLogEntry {
        &self.0[self.0.len() - 1].entry
    }

    pub fn at_revision(self, revision: u64) -> &'a Model {
        &self.0[self.0.partition_point(|moment| moment.entry.revision <= revision).max(1) - 1].model
    }

    fn at_etcd_revision(self, revision: u64) -> &'a Model {
        &self.0[self.0.partition_point(|moment| moment.entry.etcd_revision <= revision).max(1) - 1].model
    }
}

/// The first segment of a route after its version.
fn family(request: &Request) -> &'static str {
    if request.is_etcd() { "etcd" } else { request.route.split('/').nth(2).unwrap_or_default() }
}

impl Model {
    pub fn new(setup: &ModelSetup) -> Model {
        Model { setup: setup.clone().into(), ..Model::default() }
    }

    /// A copy for executing the entry that follows `last`. The first change has the revision 2.
    pub fn successor(&self, last: &ModelLogEntry, entry: &ModelLogEntry) -> Model {
        let (revision, etcd_revision) = (last.revision.max(1) + 1, last.etcd_revision + 1);
        let (time, compacted, (stamp, granted, edited)) = (entry.time, last.compacted, Default::default());
        Model {
            version: last.version,
            revision,
            etcd_revision,
            time,
            compacted,
            stamp,
            granted,
            edited,
            earlier_versions: Default::default(),
            ..self.clone()
        }
    }

    /// Handles a request that changes nothing, with the permissions that its token has in `permissions`.
    pub fn read(&self, request: &Request, permissions: &Model, past: ModelPast<'_>) -> ExpectedResponse {
        let response =
            invalid::check(request).and_then(|()| permissions.permissions(request)).and_then(|permissions| {
                let expected = match family(request) {
                    "kv" => keys::read(self, request, &permissions, past),
                    "lock" | "session" => locks::read(self, request, &permissions),
                    "txn" => txn::read(self, request, &permissions),
                    "catalog" | "health" => discovery::read(self, request, &permissions),
                    "acl" => acl::read(self, request, &permissions),
                    "query" => queries::read(self, request, &permissions),
                    "config" | "connect" => config::read(self, request, &permissions),
                    "folder" => folder::read(self, request, &permissions, past),
                    "quotas" | "usage" => Ok(quotas::read(self, request)),
                    "etcd" => etcd::read(self, request, &permissions, past),
                    // The log shows what a restore does.
                    _ => Ok(status(200)),
                }?;
                Ok(ExpectedResponse {
                    filtered: expected.status == 200 && request.blocks && permissions.has_filtered(),
                    ..expected
                })
            });
        let expected = response.unwrap_or_else(|refusal| refusal);
        // A dry run is refused as its write would be.
        if self.may_meet_full_quota(request) { status(500).or(expected) } else { expected }
    }

    /// Whether a server may respond that it has forgotten an index. A small history keeps at least its revisions.
    pub fn may_be_forgotten(&self, request: &Request, response: &HttpResponse, past: ModelPast<'_>) -> bool {
        let is_lost = |at| self.is_beyond_history(at, past) && !self.versions_reach(&request.name, at);
        response.status == 410 && request.number("at").is_some_and(is_lost)
    }

    fn is_beyond_history(&self, revision: u64, past: ModelPast<'_>) -> bool {
        revision < self.tables.epoch || self.may_be_trimmed(revision, past.last().revision, past.last().history_floor)
    }

    /// The model does not see the values of other clients, which can fill `history.bytes`. Beside them, it trusts the floor.
    fn may_be_trimmed(&self, revision: u64, newest: u64, floor: u64) -> bool {
        revision + self.setup.history < newest || (!self.setup.alone && revision < floor)
    }

    /// The key, report, wait or lock-delay that ends next. The end of a delay matters only to a queue.
    pub fn next_due(&self) -> Option<DueExpiry<'_>> {
        let ModelTables { queues, delays, .. } = &self.tables;
        let keys = self.timers.keys.iter().map(|(key, time)| (*time, "C5", "the key", key));
        let reports = self.timers.reports.iter().map(|(name, time)| (*time, "C5", "the report", name));
        let waits =
            queues.iter().flat_map(|(lock, all)| all.iter().map(move |it| (it.until, "G6", "a wait for", lock)));
        let delays = delays.iter().filter(|(lock, _)| queues.contains_key(*lock) && !self.is_taken(lock));
        let delays = delays.map(|(lock, time)| (self.all_delayed_until().max(*time), "G4", "the lock-delay of", lock));
        let (time, guarantee, what, name) = keys.chain(reports).chain(waits).chain(delays).min()?;
        Some(DueExpiry { time, guarantee, what, name })
    }

    /// The sessions and etcd's leases, each with the time that it lives after a renewal. The lease of a session that has
    /// ended goes on while it has a revoked hold.
    pub fn leases(&self) -> impl Iterator<Item = (Lease, Duration)> {
        let sessions = self.tables.sessions.iter().map(|(id, row)| (Lease::Consul(id.clone()), locks::life(row)));
        let leases = self.tables.leases.iter().map(|(id, ttl)| (Lease::Etcd(*id), ttl * 1_000));
        let revoked = BTreeSet::from_iter(self.tables.revoked.values().map(|hold| (&hold.session, hold.life)));
        let revoked = revoked.into_iter().map(|(id, life)| (Lease::Consul(id.clone()), life));
        sessions.chain(revoked).chain(leases).map(|(lease, life)| (lease, Duration::from_millis(life)))
    }

    /// Whether a session has ended, and still has a revoked hold.
    pub fn is_revoked(&self, lease: &Lease) -> bool {
        matches!(lease, Lease::Consul(id) if self.tables.revoked.values().any(|hold| hold.session == *id))
    }

    pub fn is_condemned(&self, lease: &Lease) -> bool {
        matches!(lease, Lease::Etcd(id) if self.tables.condemned.contains(id))
    }

    /// Checks a write as a server does before it proposes an entry. Returns what the server must look up for the
    /// entry, such as the ids of the policies that a token names.
    pub fn admit(&self, request: &Request) -> Refusable<Value> {
        self.admit_with(request, self)
    }

    /// The same with the permissions that its token has in `permissions`.
    pub fn admit_with(&self, request: &Request, permissions: &Model) -> Refusable<Value> {
        invalid::check(request)?;
        let permissions = permissions.permissions(request)?;
        match family(request) {
            "kv" => keys::admit(self, request, &permissions)?,
            "lock" | "session" => locks::admit(self, request, &permissions)?,
            "txn" => txn::admit(self, request, &permissions)?,
            "catalog" => return catalog::admit(self, request, &permissions),
            "acl" => return acl::admit(self, request, &permissions),
            "query" => queries::admit(self, request, &permissions)?,
            "config" | "connect" => config::admit(request, &permissions)?,
            "folder" => folder::admit(self, request, &permissions)?,
            "quota" => quotas::admit(request, &permissions)?,
            _ => etcd::admit(self, request, &permissions)?,
        }
        self.validate_values(request).map(|()| Value::Null)
    }

    /// The response to a write that gets no entry: a refusal, or that of a write which needs no permission and does
    /// nothing (A7).
    pub fn response_without_entry(&self, request: &Request, past: ModelPast<'_>) -> Option<ExpectedResponse> {
        let resolved = match self.admit(request) {
            Ok(resolved) => resolved,
            Err(refusal) => return Some(refusal),
        };
        // A server that lags may still see the key, and then leaves this refusal to the entry.
        if (request.method, request.route) == ("PUT", "/v1/lock/{*key}") {
            return self.validate_lock(&request.name).err();
        }
        if family(request) == "quota" {
            return quotas::require_version(past.last().version).err();
        }
        let mut stranger = request.clone();
        stranger.token = ANONYMOUS.into();
        // The entry of a bootstrap has no request id, so the checker cannot find it.
        let may_lack_entry =
            ["session", "query", "catalog"].contains(&family(request)) || request.route == "/v1/acl/bootstrap";
        if !may_lack_entry || self.admit(&stranger).is_err() {
            return None;
        }
        let mut after = self.clone();
        let outcome = after.write(request, &Write { resolved, ..Write::default() }, past);
        outcome(self).filter(|_| after.tables == self.tables)
    }

    /// Executes a write. One that is refused changes nothing.
    pub fn write(&mut self, request: &Request, write: &Write, past: ModelPast<'_>) -> WriteOutcome {
        let before = self.clone();
        // A write beside all rules has no stamp, also if it revokes a session and so deletes a key with versions.
        if family(request) == "folder" || (family(request) == "kv" && self.names_ruled_key(request)) {
            self.stamp["Message"] = request.tag.clone().into();
            before
                .token_with(&request.token)
                .into_iter()
                .for_each(|token| self.stamp["Accessor"] = token["AccessorID"].clone());
        }
        let mut execute = || -> Refusable<WriteOutcome> {
            self.validate_values(request)?;
            // The write of one key meets its fence only after the review.
            if family(request) != "kv" {
                self.check_fence(request)?;
            }
            self.review_before(request)?;
            let outcome = self.execute(request, write, past)?;
            self.hand_over().and_then(|()| self.review_after(request)).map(|()| outcome)
        };
        execute().unwrap_or_else(|refusal| {
            *self = before;
            at_once(refusal)
        })
    }

    fn execute(&mut self, request: &Request, write: &Write, past: ModelPast<'_>) -> Refusable<WriteOutcome> {
        match family(request) {
            "kv" => keys::write(self, request).map(at_once),
            "folder" => folder::write(self, request, write).map(at_once),
            "lock" | "session" => locks::write(self, request, write),
            "txn" => txn::write(self, request),
            "catalog" => catalog::write(self, request, write).map(at_once),
            "acl" => acl::write(self, request, write),
            "query" => queries::write(self, request, write).map(at_once),
            "config" | "connect" => config::write(self, request).map(at_once),
            "quota" => quotas::write(self, request).map(at_once),
            _ => etcd::write(self, request, past).map(at_once),
        }
    }

    /// Whether a write can take a revision although all rows end as they were.
    pub fn may_take_idle_revision(request: &Request) -> bool {
        ["txn", "connect"].contains(&family(request))
            || request.route == "/v3/kv/compaction"
            || request.has("expire")
            || request.has("retire")
    }

    /// Executes an entry that no client has sent. The checker checks whether it had a cause.
    pub fn happen(&mut self, event: &Event, entry: &ModelLogEntry, past: ModelPast<'_>) {
        match event {
            Event::Expired { lease: Lease::Consul(id), .. } => self.expire_session(id),
            Event::Expired { lease: Lease::Etcd(id), .. } => drop(self.revoke(*id)),
            Event::WaitCancelled { lock, session, request_revision } => {
                self.cancel_wait(lock, session, *request_revision)
            }
            Event::TimePassed => self.pass_time(),
            Event::Restored(restore) => {
                self.revision = entry.revision;
                let backup = &past.0[restore.entries];
                self.restore(&backup.model, restore);
                self.restore_quotas(&backup.model, backup.entry.version);
            }
            Event::LocksDelayed(duration) => self.delay_all_locks(*duration),
            Event::Expired { .. } | Event::NodeFailed(_) | Event::Other | Event::Write(_) => {}
        }
        self.hand_over().expect("only a transaction can grant a lock twice");
    }
}

pub fn at_once(expected: ExpectedResponse) -> WriteOutcome {
    Box::new(move |_| Some(expected.clone()))
}

/// Stores a row with its indexes, unless the table has it already.
fn upsert(table: &mut Table, key: &str, mut row: Value, revision: u64) {
    let old = table.get(key);
    for index in ["CreateIndex", "ModifyIndex"] {
        row[index] = old.map_or(revision.into(), |old| old[index].clone());
    }
    if old.is_none_or(|old| **old != row) {
        row["ModifyIndex"] = revision.into();
        table.insert(key.into(), row.into());
    }
}

/// Stores a row as changed, also if it is the same.
fn replace(table: &mut Table, key: &str, mut row: Value, revision: u64) {
    row["CreateIndex"] = table.get(key).map_or(revision.into(), |old| old["CreateIndex"].clone());
    row["ModifyIndex"] = revision.into();
    table.insert(key.into(), row.into());
}

/// The index that a check-and-set compares with. A missing row has 0.
fn modify_index(row: Option<&Arc<Value>>) -> u64 {
    row.and_then(|row| row["ModifyIndex"].as_u64()).unwrap_or_default()
}

fn rows(table: &Table) -> impl Iterator<Item = &Value> {
    table.values().map(|row| &**row)
}

/// The rows with a prefix.
fn under<'a>(table: &'a Table, prefix: &'a str) -> impl Iterator<Item = (&'a String, &'a Value)> {
    table.iter().filter(move |(key, _)| key.starts_with(prefix)).map(|(key, row)| (key, &**row))
}

fn array<'a>(rows: impl Iterator<Item = &'a Value>) -> Value {
    rows.cloned().collect()
}
