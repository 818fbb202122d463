//! What holds after every entry. Debug builds and the simulator check it, so they stop at the entry that breaks it.
//!
//! The checks look only at the rows that the entry has changed, so their cost does not grow with the state.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::catalog::Status;
use super::{Command, Key, LeaseEnds, State, Subject, Touched};

/// How many sessions of a changed node are checked.
const SAMPLED_SESSIONS: usize = 4;

impl State {
    /// Panics if an entry has left the state in disorder. `before` is the revision before the entry.
    pub(super) fn assert_invariants(&self, before: u64, touched: &[Touched]) {
        assert!(self.revision >= before, "the revision went back from {before} to {}", self.revision);
        assert!(self.epoch <= self.revision, "the last restore has a revision of the future");
        let history = self.kv.history();
        assert!(history.bytes() <= history.bounds().bytes, "the history is larger than history.bytes");
        assert!(history.revisions() <= history.bounds().revisions, "the history is longer than history.revisions");
        let subjects = BTreeSet::from_iter(touched.iter().map(|change| change.subject));
        assert!(subjects.iter().all(|own| subjects.contains(&own.parent())), "one of {subjects:?} lacks its parent");
        for change in touched {
            let Touched { revision, subject, key } = change;
            assert!(before < *revision && *revision == self.revision, "{change:?} has not the entry's revision");
            assert_eq!(self.index_of(*subject), *revision, "the index of {subject:?} does not show {change:?}");
            match subject {
                Subject::Kv | Subject::Lock => self.assert_key(key),
                Subject::Session => change.session().into_iter().for_each(|id| self.assert_session(id)),
                Subject::Node => self.assert_node(&String::from_utf8_lossy(key.as_bytes())),
                Subject::Etcd => self.etcd.assert_key(key),
                _ => {}
            }
        }
    }

    pub(super) fn has_leases(&self) -> bool {
        self.sessions.len() + self.etcd.lease_count() + self.zookeeper.counts().sessions > 0
    }

    /// Panics if a command has ended or condemned a lease of `before` that the leader would renew ahead of it.
    pub(super) fn assert_lease_ends(&self, before: &State, command: &Command, touched: &[Touched]) {
        let mut ends = LeaseEnds::default();
        ends.add(before, command);
        let assert = |subject, id| {
            let lives = LeaseEnds::default().spares(self, subject, id);
            assert!(lives || !ends.spares(before, subject, id), "G1.1: the end of {subject:?} {id} was not foreseen");
        };
        for Touched { subject, key, .. } in touched {
            if matches!(subject, Subject::Node | Subject::Check) {
                let key = key.to_string();
                let sessions = before.sessions.on_node(key.split('\0').next().unwrap_or_default());
                sessions.take(SAMPLED_SESSIONS).for_each(|(id, _)| assert(Subject::Session, id));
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
                assert!(holder.fence <= modified, "the fence of {key:?} is newer than its row");
                assert!(self.queues.place_of(key, holder.session).is_none(), "the holder of {key:?} waits for it");
            }
            None => assert!(first.is_none() || self.delays.until(key).is_some(), "G6: {key:?} is free and awaited"),
        }
    }

    fn assert_session(&self, id: Uuid) {
        let Some(row) = self.sessions.get(id) else {
            return assert_eq!(self.kv.held_by(id), [], "L9: session {id} has ended and holds locks");
        };
        let (session, catalog) = (&row.session, &self.catalog);
        let passes =
            |id: &String| catalog.check(&session.node, id).is_some_and(|row| row.check.status != Status::Critical);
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
