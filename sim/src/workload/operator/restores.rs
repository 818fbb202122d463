//! Backups and restores, by the operator (R4, G1.8, L17): a backup is a read of every register, and a restore a write of all of
//! them, so the checkers of registers check both.
//!
//! No session from before a restore, or from the backup, may be alive afterwards. Indexes and fencing tokens never
//! decrease. No lock is granted while an old holder may rely on it, and readers of event streams are told of the
//! restore.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use quorate::archive::{self, BackupArchive, BackupOrigin};
use quorate::state::WatchSubject;
use quorate::state::restore::KEEPS_ACCESS_SINCE;
use uuid::Uuid;

use super::{Operator, TIMEOUT};
use crate::event;
use crate::record::history::{Call, OperationId, Outcome};
use crate::record::register::RegisterKind;
use crate::workload::RunPhase;
use crate::workload::http::Reply;
use crate::world::hold;

/// How long a restore whose response was lost may come true in calm.
const LATE: Duration = Duration::from_secs(15);

/// A backup that the operator has.
pub(super) struct Backup {
    bytes: Bytes,
    archive: BackupArchive,
}

impl Operator {
    /// Takes a backup unless it has one, lets some time go by, and restores it; whether it was restored.
    pub async fn restore(&mut self, age: Duration) -> bool {
        if self.older.is_none() {
            self.older = self.back_up().await;
        }
        let Some(backup) = self.older.take() else { return false };
        self.world.sleep(age).await;
        let Some((before, mut ended)) = self.sessions().await else { return false };
        ended.extend(backup.archive.state.sessions().iter().map(|(id, _)| id));
        let Some(revision) = self.bring_in(backup, before).await else { return false };
        if let Some((_, alive)) = self.sessions().await
            && let Some(id) = alive.intersection(&ended).next()
        {
            let sentence = format!("session {id} was there before the restore at {revision}, and is alive after it");
            self.shared.contradict("L17", sentence);
        }
        true
    }

    /// A backup is what all registers held at one moment.
    pub(super) async fn back_up(&mut self) -> Option<Backup> {
        let begin = |name: &String| hold(&self.shared.history).begin(self.player, name, Call::Get);
        let reads: Vec<OperationId> = self.shared.registers.iter().map(begin).collect();
        let reply = self.http.send(Method::GET, "/v1/snapshot", None, Bytes::new(), TIMEOUT).await;
        let Reply::Response { status: 200, body: bytes, .. } = reply else {
            reads.into_iter().for_each(|read| hold(&self.shared.history).end(read, Outcome::Failed));
            self.switch_server();
            return None;
        };
        let archive = match archive::read(&mut &bytes[..]) {
            Ok(archive) => archive,
            Err(reason) => {
                self.shared.contradict("R4", format!("a backup cannot be read: {reason}"));
                return None;
            }
        };
        let content = self.shared.registers_in(&archive.state);
        for (name, read) in self.shared.registers.iter().zip(reads) {
            let found = content[name];
            let index = match RegisterKind::of(name) {
                RegisterKind::Machine => Some(archive.state.index_of(WatchSubject::NodeServices)),
                // A backup has no index for a missing key, so such a read counts as failed.
                RegisterKind::Key | RegisterKind::Pair => found.map(|row| row.modify_index),
            };
            let outcome = index.map_or(Outcome::Failed, |index| Outcome::Read { found, index });
            hold(&self.shared.history).end(read, outcome);
        }
        event!("backup", "revision {}, {} bytes", archive.state.revision(), bytes.len());
        hold(&self.shared.restores).backups += 1;
        Some(Backup { bytes, archive })
    }

    /// Restores a backup, sometimes as another cluster's, and returns the revision of the restore if it took effect.
    /// `before` is the epoch before it.
    async fn bring_in(&mut self, backup: Backup, before: u64) -> Option<u64> {
        let foreign = self.rng.chance(250);
        let bytes = if foreign { foreign_copy(&backup.archive)? } else { backup.bytes };
        let undoes = foreign || self.rng.chance(400);
        let path = match (foreign, undoes) {
            (true, _) => "/v1/snapshot?overwrite",
            (_, true) => "/v1/snapshot?undo-revocations",
            _ => "/v1/snapshot",
        };
        let number = self.shared.begin_restore(self.player, Some(backup.archive.state.clone()));
        hold(&self.shared.restores).attempt(number).keeps_access =
            !undoes && backup.archive.state.cluster_version() >= KEEPS_ACCESS_SINCE;
        event!("restore", "of revision {}: {path}", backup.archive.state.revision());
        let reply = self.http.send(Method::PUT, path, None, bytes, TIMEOUT).await;
        let revision = match reply {
            Reply::Response { status: 200, index, .. } => Some(index),
            Reply::NotSent | Reply::Response { status: 400 | 413 | 500 | 503, .. } => None,
            _ => {
                self.switch_server();
                self.look_for(before).await
            }
        };
        event!("restore", "{revision:?}");
        self.shared.end_restore(number, revision);
        if foreign && revision.is_some() {
            self.shorten_lock_delay().await;
        }
        revision
    }

    /// The other cluster never existed, so the delay of all locks would only idle the clients. Zero would also end the
    /// delays that protect the holders of etcd's locks in this cluster.
    async fn shorten_lock_delay(&mut self) {
        loop {
            let body = Bytes::from(r#"{"LockDelay": "1ms"}"#);
            let reply = self.http.send(Method::PUT, "/v1/operator/cluster", None, body, TIMEOUT).await;
            if let Reply::Response { status: 200, .. } = reply {
                return;
            }
            self.switch_server();
            self.pause().await;
        }
    }

    /// Finds out whether a restore without a response took effect: it did if the epoch rises above `before`. Gives up
    /// after `LATE` of calm.
    async fn look_for(&mut self, before: u64) -> Option<u64> {
        let mut calm_since = None;
        loop {
            if let Some((epoch, _)) = self.sessions().await
                && epoch > before
            {
                return Some(epoch);
            }
            let now = self.world.clock.now();
            if self.shared.phase() != RunPhase::Storm && now.since(*calm_since.get_or_insert(now)) > LATE {
                return None;
            }
            self.pause().await;
        }
    }

    /// The epoch, and the sessions that are alive.
    async fn sessions(&mut self) -> Option<(u64, BTreeSet<Uuid>)> {
        let reply = self.http.send(Method::GET, "/v1/session/list", None, Bytes::new(), TIMEOUT).await;
        let Reply::Response { status: 200, epoch, body, .. } = reply else {
            self.switch_server();
            return None;
        };
        let sessions: Vec<serde_json::Value> = serde_json::from_slice(&body).ok()?;
        Some((epoch, sessions.iter().filter_map(|session| session["ID"].as_str()?.parse().ok()).collect()))
    }
}

/// The same backup, as if another cluster had made it.
fn foreign_copy(archive: &BackupArchive) -> Option<Bytes> {
    let origin = BackupOrigin {
        cluster: Uuid::from_u128(!archive.meta.quorate.cluster.as_u128()),
        index: archive.meta.index,
        term: archive.meta.term,
        servers: Vec::new(),
    };
    let mut bytes = Vec::new();
    archive::write(&archive.state, &origin, &mut bytes).ok()?;
    Some(bytes.into())
}
