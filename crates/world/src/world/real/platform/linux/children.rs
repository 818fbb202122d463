//! The children of processes, and the orphans that process 1 inherits.
//!
//! In a container the agent is process 1. What a check leaves behind becomes its child, and stays a zombie until the
//! agent waits for it. Waiting for any child would also take the exit codes of the checks. So each program has a
//! [`Claim`], and the reaper waits only for children without one.

use std::fs;
use std::io;
use std::sync::{Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use rustix::process::{Pid, WaitOptions, waitpid};
use tokio::signal::unix::{SignalKind, signal};

use crate::sync::MutexExt;

/// When quorate runs as PID 1: how often it looks for orphaned processes without being signalled. The kernel's list of
/// children can miss a process while the list changes.
const ORPHAN_SWEEP: Duration = Duration::from_secs(5);

/// The children whose end somebody else waits for. A number can be there twice, if it is used again.
static CLAIMED: Mutex<Vec<u32>> = Mutex::new(Vec::new());
/// Shared by all who start a program. The reaper takes it alone, so it never sees a child before its claim.
static STARTING: RwLock<()> = RwLock::new(());

/// The time from before the start of a program to its claim.
pub struct Starting(#[expect(dead_code, reason = "held, not read")] RwLockReadGuard<'static, ()>);

impl Starting {
    pub fn begin() -> Starting {
        Starting(STARTING.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub fn claim(self, child: Option<u32>) -> Claim {
        CLAIMED.locked().extend(child);
        Claim(child)
    }
}

/// Keeps the reaper away from a child.
pub struct Claim(Option<u32>);

impl Drop for Claim {
    fn drop(&mut self) {
        let mut claimed = CLAIMED.locked();
        if let Some(at) = claimed.iter().position(|id| Some(*id) == self.0) {
            claimed.swap_remove(at);
        }
    }
}

/// If this is process 1, waits for all orphans from now on. The process must start programs only by its `World`.
///
/// # Errors
/// If the operating system refuses.
pub fn reap_orphans() -> io::Result<()> {
    if std::process::id() != 1 {
        return Ok(());
    }
    let mut ended = signal(SignalKind::child())?;
    tokio::spawn(async move {
        while tokio::task::spawn_blocking(reap).await.is_ok() {
            let _ = tokio::time::timeout(ORPHAN_SWEEP, ended.recv()).await;
        }
    });
    Ok(())
}

fn reap() {
    let all = children_of("self");
    let _alone = STARTING.write().unwrap_or_else(PoisonError::into_inner);
    let claimed = CLAIMED.locked().clone();
    for orphan in all.into_iter().filter(|child| !claimed.contains(&child.as_raw_pid().cast_unsigned())) {
        // It may still run, or be gone.
        let _ = waitpid(Some(orphan), WaitOptions::NOHANG);
    }
}

/// The processes that the threads of a process have started. If the kernel does not tell, only the group is killed.
pub fn children(process: Pid) -> Vec<Pid> {
    children_of(&process.to_string())
}

fn children_of(process: &str) -> Vec<Pid> {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let lists = threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    lists
        .flat_map(|list| list.split_whitespace().filter_map(|id| Pid::from_raw(id.parse().ok()?)).collect::<Vec<_>>())
        .collect()
}
