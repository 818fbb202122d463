//! What holds after every entry. Debug builds and the simulator check it, so they stop at the entry that breaks it.
//!
//! The checks look only at the rows that the entry has changed, so their cost does not grow with the state. The
//! simulator also compares each state with the one before, and now and then checks all rows. That computes the indexes
//! without the code that maintains them, which loading a state would use again.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::ClusterChange;
use super::catalog::CheckStatus;
use super::session::SessionBehavior;
use super::table::{Table, TableRow};
use super::tables::TABLES;
use super::{Command, Key, LeaseEnds, LockHolder, State, TouchedRow, WatchSubject, etcd, history, semaphore};

/// How many sessions of a changed node are checked.
const SAMPLED_SESSIONS: usize = 4;
/// The entries between two checks of all rows.
const ALL_ROWS_EVERY: u64 = 53;

impl State {
    /// Panics if an entry has left the state in disorder. `before` is the revision before the entry.
    pub(super) fn assert_invariants(&self, before: u64, touched: &[TouchedRow]) {
        assert!(self.revision >= before, "the revision went back from {before} to {}", self.revision);
        assert!(self.epoch <= self.revision, "the last restore has a revision of the future");
        let history = self.kv.history();
        assert!(history.bytes() <= history.bounds().bytes, "the history is larger than history.bytes");
        assert!(history.revisions() <= history.bounds().revisions, "the history is longer than history.revisions");
        let subjects = BTreeSet::from_iter(touched.iter().map(|change| change.subject));
        assert!(
            subjects.iter().all(|woken| subjects.contains(&woken.parent())),
            "one of {subjects:?} lacks its parent"
        );
        for change in touched {
            let TouchedRow { revision, subject, key } = change;
            assert!(before < *revision && *revision == self.revision, "{change:?} has not the entry's revision");
            assert_eq!(self.index_of(*subject), *revision, "the index of {subject:?} does not show {change:?}");
            match subject {
                WatchSubject::Kv | WatchSubject::Lock => self.assert_key(key),
                WatchSubject::Session => change.session().into_iter().for_each(|id| self.assert_session(id)),
                WatchSubject::Node => self.assert_node(&String::from_utf8_lossy(key.as_bytes())),
                WatchSubject::Etcd => self.etcd.assert_key(key),
                _ => {}
            }
        }
    }

    pub(super) fn has_leases(&self) -> bool {
        self.sessions.len() + self.etcd.lease_count() + self.zookeeper.counts().sessions > 0
    }

    /// Panics if a command has ended or condemned a lease of `before` that the leader would renew ahead of it.
    pub(super) fn assert_lease_ends(&self, before: &State, command: &Command, touched: &[TouchedRow]) {
        let mut ends = LeaseEnds::default();
        ends.add(before, command);
        let assert = |subject, id| {
            let lives = LeaseEnds::default().spares(self, subject, id);
            assert!(lives || !ends.spares(before, subject, id), "G1.1: the end of {subject:?} {id} was not foreseen");
        };
        for TouchedRow { subject, key, .. } in touched {
            if matches!(subject, WatchSubject::Node | WatchSubject::Check) {
                let key = key.to_string();
                let sessions = before.sessions.on_node(key.split('\0').next().unwrap_or_default());
                sessions.take(SAMPLED_SESSIONS).for_each(|(id, _)| assert(WatchSubject::Session, id));
            } else if let Ok(id) = Uuid::from_slice(key.as_bytes()) {
                assert(*subject, id);
            }
        }
    }

    fn assert_key(&self, key: &Key) {
        let row = self.kv.get(key.as_bytes());
        if let Some(row) = row {
            let ordered = row.create_index <= row.modify_index && row.modify_index <= self.revision;
            assert!(ordered, "the indexes of {key:?} are out of order");
        }
        let first = self.queues.of(key).next().map(|(_, waiter)| waiter.session);
        assert!(first.is_none_or(|id| self.sessions.get(id).is_some()), "an ended session waits for {key:?}");
        match row.and_then(|row| Some((row.holder?, row.modify_index))) {
            Some((holder, modified)) => {
                assert!(self.sessions.get(holder.session).is_some(), "L8: an ended session holds {key:?}");
                assert!(self.revoked_hold(key).is_none(), "G1.11: {key:?} is held during a revoked hold");
                assert!(holder.fence <= modified, "the fence of {key:?} is newer than its row");
                assert!(self.queues.position_of(key, holder.session).is_none(), "the holder of {key:?} waits for it");
            }
            None => assert!(
                first.is_none() || self.is_taken(key) || self.delays.until(key).is_some(),
                "G6: {key:?} is free and awaited"
            ),
        }
    }

    fn assert_session(&self, id: Uuid) {
        let Some(row) = self.sessions.get(id) else {
            return assert_eq!(self.kv.held_by(id), [], "L9: session {id} has ended and holds locks");
        };
        let (session, catalog) = (&row.session, &self.catalog);
        let passes =
            |id: &String| catalog.check(&session.node, id).is_some_and(|row| row.check.status != CheckStatus::Critical);
        let mut checks = session.node_checks.iter().chain(&session.service_checks);
        assert!(!session.ttl.is_zero() || checks.all(passes), "G1: session {id} outlives one of its checks");
    }

    fn assert_node(&self, name: &str) {
        if self.catalog.node(name).is_none() {
            assert!(self.catalog.services_on(name).next().is_none(), "a service outlives its node {name}");
            assert!(self.catalog.checks_on(name).next().is_none(), "a check outlives its node {name}");
            let mut sessions = self.sessions.on_node(name);
            assert!(sessions.all(|(_, row)| !row.session.ttl.is_zero()), "G1: a session outlives its node {name}");
        }
    }
}

/// The checks that only the simulator runs.
impl State {
    pub(super) fn assert_all_rows(&self) {
        if !self.entries.is_multiple_of(ALL_ROWS_EVERY) {
            return;
        }
        TABLES.iter().for_each(|table| table.assert_consistent(self));
        self.versions().assert_charges();
        self.kv.assert_consistent();
        self.sessions.assert_consistent();
        self.delays.assert_consistent();
        self.queues.assert_consistent(self);
        self.revoked.assert_consistent(self);
        self.candidacies.assert_consistent(self);
        self.charges.assert_consistent(self);
        self.requests.assert_consistent(self.entries);
        self.catalog.assert_consistent();
        self.etcd.assert_consistent();
        self.zookeeper.assert_consistent();
        self.replicas.assert_consistent();
        self.staging.assert_consistent();
        self.kv.holds().for_each(|(_, key)| self.assert_key(key));
        self.sessions.iter().for_each(|(id, _)| self.assert_session(id));
    }

    /// Compares the rows themselves, so it also sees a change that the command has not reported.
    pub(super) fn assert_transition(&self, before: &State, term: u64, command: &Command) {
        assert!(self.kv.index() >= before.kv.index(), "R4: the index of the keys went back");
        assert!(self.kv.history.floor() >= before.kv.history.floor(), "R5: the floor of the history went back");
        assert!(self.kv.tombstones.floor() >= before.kv.tombstones.floor(), "R4: the floor of the lists went back");
        assert!(self.etcd.revision() >= before.etcd.revision(), "E1: the revision went back");
        assert!(self.etcd.compacted() >= before.etcd.compacted(), "E2: a compaction was undone");
        assert!(self.zookeeper.zxid() >= before.zookeeper.zxid(), "Z1: the zxid went back");
        if self.epoch != before.epoch {
            if matches!(command, Command::Restore { .. }) {
                self.assert_restored(before);
            }
            return;
        }
        let may_jump = matches!(command, Command::Cluster(ClusterChange::LiftFences { .. }));
        assert!(may_jump || self.revision <= before.revision.max(1) + 1, "a command has skipped a revision");
        self.assert_stamps(before, |state| &state.kv.rows, |row| row.create_index);
        self.assert_stamps(before, |state| &state.catalog.nodes, |row| row.create_index);
        self.assert_stamps(before, |state| &state.catalog.services, |row| row.create_index);
        self.assert_stamps(before, |state| &state.catalog.checks, |row| row.create_index);
        self.assert_key_changes(before);
        match command {
            Command::SessionExpire { term: decided, .. } if *decided != term => {
                assert!(self.sessions.rows == before.sessions.rows, "L7: an expiry counts in another term");
            }
            Command::SessionDestroy { id } | Command::SessionExpire { id, .. } => self.assert_session_end(before, *id),
            Command::Register(_) | Command::Deregister { .. } => {
                before.sessions.rows.changes(&self.sessions.rows, &mut |_, ended| {
                    assert!(
                        ended.is_some_and(|row| row.session.ttl.is_zero()),
                        "G1.7: the catalog has cut a lease short"
                    );
                });
            }
            Command::Etcd(change) => match **change {
                etcd::EtcdChange::Expire { term: decided, .. } if decided != term => {
                    assert!(self.etcd.leases == before.etcd.leases, "E4: an expiry counts in another term");
                }
                etcd::EtcdChange::Import(_) => {}
                _ => self.assert_etcd_changes(before),
            },
            _ => {}
        }
    }

    fn assert_stamps<R: TableRow>(&self, before: &State, table: fn(&State) -> &Table<R>, created: fn(&R) -> u64) {
        table(self).changes(table(before), &mut |key, row| {
            assert!(self.revision > before.revision, "R4: {key:?} has changed without a revision");
            let Some(row) = row else { return };
            assert_eq!(R::changed(row), self.revision, "R4: {key:?} has changed, and has an old index");
            let is_kept = table(before).get(key.as_bytes()).is_some_and(|old| created(old) == created(row));
            assert!(is_kept || created(row) == self.revision, "{key:?} has a wrong CreateIndex");
        });
    }

    fn assert_key_changes(&self, before: &State) {
        let events = history::net(self.kv.history.after(before.revision));
        let events = BTreeMap::from_iter(events.iter().map(|it| (&it.key, (it.before.as_ref(), it.after.as_ref()))));
        let is_recorded = self.kv.history.floor() < self.revision;
        self.kv.rows.changes(&before.kv.rows, &mut |key, row| {
            let old = before.kv.get(key.as_bytes());
            assert!(!is_recorded || events.get(key) == Some(&(old, row)), "R5: the history lacks a change of {key:?}");
            assert_eq!(
                self.kv.prefix_index(&key.as_bytes()[..1]),
                self.revision,
                "R4: a list hides a change of {key:?}"
            );
            let Some(row) = row else { return };
            let granted = row.holder.filter(|holder| Some(*holder) != old.and_then(|old| old.holder));
            if let Some(holder) = granted {
                let grants = old.filter(|old| old.create_index == row.create_index).map_or(0, |old| old.lock_index);
                assert_eq!(row.lock_index, grants + 1, "the LockIndex of {key:?} does not count a grant");
                self.assert_grant(before, key, holder);
            }
        });
    }

    fn assert_grant(&self, before: &State, lock: &Key, holder: LockHolder) {
        assert_eq!({ holder.fence }, self.revision, "L2: {lock:?} is granted with an old fence");
        // The key of a semaphore's contender excludes nobody.
        if semaphore::delay_key(lock, holder.session).is_some() {
            return;
        }
        assert!(!before.delays.holds(lock, self.log_time), "L10: {lock:?} is granted during its delay");
        let position = before.queues.position_of(lock, holder.session).unwrap_or(u64::MAX);
        assert!(self.queues.of(lock).all(|(other, _)| other > position), "L11: a waiter for {lock:?} was overtaken");
    }

    fn assert_session_end(&self, before: &State, id: Uuid) {
        let Some(ended) = before.sessions.get(id) else { return };
        assert!(self.sessions.get(id).is_none(), "session {id} has survived its end");
        assert!(self.queues.waits_of(id).next().is_none(), "L8: session {id} has ended and waits");
        let delay = ended.session.lock_delay;
        for key in before.kv.locks_of(id) {
            let is_kept = self.kv.get(key.as_bytes()).is_some_and(|row| row.create_index < self.revision);
            assert_eq!(
                is_kept,
                ended.session.behavior == SessionBehavior::Release,
                "L9: {key:?} ignores its session's behavior"
            );
            assert!(
                delay.is_zero() || self.is_revoked(key) || self.delays.until(key) >= Some(self.log_time + delay),
                "L10: {key:?} has no delay"
            );
        }
    }

    fn assert_etcd_changes(&self, before: &State) {
        let revision = self.etcd.revision();
        self.etcd.rows.changes(&before.etcd.rows, &mut |key, row| {
            assert_eq!(revision, before.etcd.revision() + 1, "E1: a change of {key:?} does not take one revision");
            let Some(row) = row else { return };
            assert_eq!(row.mod_revision, revision, "E1: {key:?} has changed, and has an old revision");
            let old = before.etcd.get(key).filter(|old| old.create_revision == row.create_revision);
            let follows = old.map_or(row.create_revision == revision, |old| row.version > old.version);
            assert!(follows, "E1: {key:?} is neither new nor a later version");
        });
    }

    fn assert_restored(&self, before: &State) {
        assert_eq!(self.epoch, self.revision, "the epoch is not the revision of the restore");
        assert!(self.sessions.is_empty() && self.queues.is_empty(), "L17: a session outlives a restore");
        assert!(!self.is_sealed(), "a finished restore still blocks renewals");
        for (key, row) in self.kv.prefix(b"") {
            assert!(row.holder.is_none() && row.modify_index == self.revision, "L17: {key:?} is restored as it was");
        }
        for (id, key) in before.kv.holds() {
            let lease = before.sessions.get(id).map(|row| self.log_time + row.session.life());
            assert!(self.delays.until(key) >= lease, "G1.8: {key:?} is free while its old holder may rely on it");
        }
    }
}
