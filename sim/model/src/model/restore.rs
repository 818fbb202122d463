//! The restore of a backup (R4, G1.8): its rows get one new index, all sessions end, and their locks are delayed.

use std::sync::Arc;

use super::locks::{life, lock_delay};
use super::{Model, Tables};

impl Model {
    /// `backup` is the model at the log time `then`. If it had no tokens, those of the cluster stay.
    pub(super) fn restore(&mut self, backup: &Model, then: u64, has_tokens: bool, is_foreign: bool) {
        let (own, mut tables) = (self.clone(), backup.tables.clone());
        if !has_tokens {
            let Tables { tokens, policies, roles, methods, rules, .. } = own.tables.clone();
            tables = Tables { tokens, policies, roles, methods, rules, ..tables };
        }
        for key in backup.tables.fences.keys() {
            let session = backup.holder(key).map(|id| &backup.tables.sessions[id]);
            if session.is_some_and(|session| session["Behavior"] == "delete") {
                tables.keys.remove(key);
            }
            tables.keys.get_mut(key).into_iter().for_each(|row| Arc::make_mut(row)["Session"] = "".into());
        }
        tables.queries.retain(|_, query| query["Session"] == "");
        let Tables { keys, nodes, services, checks, tokens, policies, roles, methods, rules, queries, entries, .. } =
            &mut tables;
        let all = [keys, nodes, services, checks, tokens, policies, roles, methods, rules, queries, entries];
        for row in all.into_iter().flat_map(|table| table.values_mut()).map(Arc::make_mut) {
            (row["CreateIndex"], row["ModifyIndex"]) = (self.revision.into(), self.revision.into());
        }
        let (fences, sessions, queues, delays) = Default::default();
        self.tables = Tables { fences, sessions, queues, delays, epoch: self.revision, ..tables };
        self.restore_leases(&own, is_foreign);
        self.restore_folders(backup, then);
        for (from, time) in [(&own, own.time), (backup, then)] {
            for (lock, until) in &from.tables.delays {
                self.delay(lock, until.saturating_sub(time));
            }
            for lock in from.tables.fences.keys() {
                let session = from.holder(lock).map(|id| &from.tables.sessions[id]);
                self.delay(lock, session.map_or(0, |session| life(session).max(lock_delay(session))));
            }
        }
    }
}
