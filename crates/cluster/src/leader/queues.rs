//! Lets time pass in the queues of locks while this server leads. Then waits end, and locks are granted after their
//! delays.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::probe;
use tokio::sync::Notify;

use crate::limits;
use crate::raft::Raft;
use crate::state::{Command, TouchedRow, WatchSubject};
use crate::world::World;
use crate::world::retry::Retry;

/// Runs until this server stops.
pub(super) async fn run_timers(world: World, raft: Raft, changed: Arc<Notify>) {
    loop {
        let term = raft.leads_in();
        tokio::select! {
            () = raft.leads_no_more_in(term) => {}
            () = pass(&world, &raft, &changed, term) => {}
        }
    }
}

/// Proposes that time has passed, whenever that has an effect. Never returns.
async fn pass(world: &World, raft: &Raft, changed: &Notify, term: Option<u64>) {
    let Some(term) = term else { return std::future::pending().await };
    let mut retry = Retry::urgent(world, "expiry of lock-delays and waits", limits::EXPIRY_RETRY);
    loop {
        let due = raft.view().state.next_due();
        let (Some(due), Some(now)) = (due, raft.log_time(term)) else {
            retry.succeed();
            changed.notified().await;
            continue;
        };
        if now < due {
            retry.succeed();
            let left = Duration::from_millis(due.0 - now.0);
            let _ = world.timeout(left, changed.notified()).await;
        } else if !raft.is_writable() {
            world.sleep(limits::FULL_DISK_RETRY).await;
        } else if let Err(error) = raft.propose_in(term, Command::LockPass).await {
            probe!("an entry that lets time pass for locks is proposed again");
            retry.fail(error).await;
        } else {
            retry.succeed();
        }
    }
}

/// Whether a change can affect when the next such entry is due.
pub(super) fn concerns(touched: Option<&[TouchedRow]>) -> bool {
    touched.is_none_or(|touched| {
        touched.iter().any(|change| matches!(change.subject, WatchSubject::Lock | WatchSubject::Acl))
    })
}
