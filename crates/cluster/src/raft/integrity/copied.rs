//! A server whose data directory is a copy (`storage::original` detects this).
//!
//! The copy lacks what the server acknowledged later. In a cluster of several, other servers may depend on that, so the
//! server refuses to start. The only server of a cluster continues as a fork (`raft/recovery/fork.rs`).

use std::path::Path;

use uuid::Uuid;

use crate::error::{Error, Result};
use crate::raft::types::{Membership, to_raft_entry};
use crate::raft::view::StateView;
use crate::storage::{CURE, Wal};

/// Refuses to start if the cluster has other servers. `mark` is the file that shows that the data is a copy.
pub fn check(local_id: Uuid, wal: &Wal, stored: &StateView, mark: &Path) -> Result<()> {
    if newest(wal, stored).nodes().all(|(id, _)| *id == local_id) {
        return Ok(());
    }
    let dir = mark.parent().unwrap_or(mark).display();
    Err(Error::Operator(format!(
        "{dir} is a copy of a server's log, and that server has others in its cluster. If the server has not run since the copy \
         was made, because its data was moved while it was stopped, remove {} and start it again. Otherwise the copy lacks what \
         the server has acknowledged since, and the cluster could lose it. {CURE}",
        mark.display()
    )))
}

/// The newest membership in the log or the checkpoint, committed or not.
fn newest(wal: &Wal, stored: &StateView) -> Membership {
    let entry = wal.last_membership().map(to_raft_entry);
    match entry.map(|entry| entry.map(|entry| entry.payload)) {
        Some(Ok(openraft::EntryPayload::Membership(membership))) => membership,
        _ => stored.membership.membership().clone(),
    }
}
