//! The restore of a backup (R4, G1.8): its rows get one new index, all sessions end, and their locks are delayed.
//! After a backup of another cluster, all locks are delayed (G1.9).

use std::sync::Arc;

use super::etcd::is_claim_delay;
use super::locks::{life, lock_delay};
use super::{Model, ModelTables};
use crate::log::Restore;

/// The name under which all locks are delayed.
const ALL: &str = "";

impl Model {
    /// When the delay of all locks ends. That can be in the past.
    pub(super) fn all_delayed_until(&self) -> u64 {
        self.tables.delays.get(ALL).copied().unwrap_or_default()
    }

    /// Replaces the delay of all locks. Zero also ends the delays of etcd's locks.
    pub(super) fn delay_all_locks(&mut self, duration: u64) {
        if duration == 0 {
            self.tables.delays.retain(|name, _| !is_claim_delay(name));
        }
        self.tables.delays.insert(ALL.into(), self.time + duration);
    }

    /// If the backup had no tokens, those of the cluster stay.
    pub(super) fn restore(&mut self, backup: &Model, restore: &Restore) {
        let Restore { time: then, has_tokens, is_foreign, keeps_access, lock_delay: delay_of_all, .. } = *restore;
        let (current, mut tables) = (self.clone(), backup.tables.clone());
        if !has_tokens || keeps_access {
            let ModelTables { tokens, policies, roles, methods, rules, .. } = current.tables.clone();
            tables = ModelTables { tokens, policies, roles, methods, rules, ..tables };
        }
        if keeps_access {
            tables.intentions = current.tables.intentions.clone();
            tables.folders.add_protections(&current.tables.folders);
        }
        for key in backup.tables.fences.keys() {
            let session = backup.holder(key).map(|id| &backup.tables.sessions[id]);
            if session.is_some_and(|session| session["Behavior"] == "delete") {
                tables.keys.remove(key);
            }
            tables.keys.get_mut(key).into_iter().for_each(|row| Arc::make_mut(row)["Session"] = "".into());
        }
        tables.queries.retain(|_, query| query["Session"] == "");
        let ModelTables {
            keys,
            nodes,
            services,
            checks,
            tokens,
            policies,
            roles,
            methods,
            rules,
            queries,
            entries,
            ..
        } = &mut tables;
        let all = [keys, nodes, services, checks, tokens, policies, roles, methods, rules, queries, entries];
        for row in all.into_iter().flat_map(|table| table.values_mut()).map(Arc::make_mut) {
            (row["CreateIndex"], row["ModifyIndex"]) = (self.revision.into(), self.revision.into());
        }
        let (fences, revoked, sessions, queues, delays) = Default::default();
        self.tables = ModelTables { fences, revoked, sessions, queues, delays, epoch: self.revision, ..tables };
        self.restore_leases(&current, is_foreign);
        self.restore_folders(backup, then);
        if let Some(duration) = delay_of_all {
            self.delay(ALL, duration);
        }
        // The delay of all locks replaces those of the backup, except for etcd's.
        for (from, time, is_covered) in [(&current, current.time, false), (backup, then, delay_of_all.is_some())] {
            for (lock, until) in from.tables.delays.iter().filter(|(lock, _)| !is_covered || is_claim_delay(lock)) {
                self.delay(lock, until.saturating_sub(time));
            }
            if is_covered {
                continue;
            }
            for lock in from.tables.fences.keys() {
                let id = from.holder(lock).expect("a key with a fence has a holder");
                let session = &from.tables.sessions[id];
                self.delay_hold(lock, id, life(session).max(lock_delay(session)));
            }
            for (lock, hold) in &from.tables.revoked {
                self.delay_hold(lock, &hold.session, hold.life.max(hold.lock_delay));
            }
        }
    }
}
