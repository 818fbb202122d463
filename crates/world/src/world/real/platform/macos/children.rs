//! Starts programs one at a time, and finds the children of a process.

use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::process::Pid;
use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System};

/// The time in which a program gets its pipe and starts. macOS needs a second call to keep a new pipe from being
/// inherited. A program that started between the two would keep the output of another one open.
pub struct Starting(#[expect(dead_code, reason = "held, not read")] MutexGuard<'static, ()>);

/// Nobody else waits for a child here.
pub struct Claim;

impl Starting {
    pub fn begin() -> Starting {
        static STARTING: Mutex<()> = Mutex::new(());
        Starting(STARTING.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub fn claim(self, _child: Option<u32>) -> Claim {
        Claim
    }
}

/// If the kernel does not tell, only the group is killed.
pub fn children(process: Pid) -> Vec<Pid> {
    let Ok(mut system) = System::new() else { return Vec::new() };
    system.refresh_processes_specifics(ProcessesToUpdate::All, true, ProcessRefreshKind::nothing().without_tasks());
    let parent = Some(sysinfo::Pid::from_u32(process.as_raw_pid().cast_unsigned()));
    let found = system.processes().values().filter(|other| other.parent() == parent);
    found.filter_map(|child| Pid::from_raw(child.pid().as_u32().cast_signed())).collect()
}
