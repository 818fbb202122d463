//! Makes the allocator return what it keeps for idle threads.
//!
//! An allocator gives each thread pages of its own, and only that thread can return them. So after a burst, each sleeping
//! worker keeps megabytes that are free.

use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::Notify;

use crate::sync::MutexExt;

/// How long a thread waits for the others of its pool. A busy one returns its memory by itself.
const RENDEZVOUS: Duration = Duration::from_millis(5);

static TRIM_THREAD: OnceLock<fn()> = OnceLock::new();
static REQUESTED: Notify = Notify::const_new();

/// Names the function of the program's allocator that returns the free memory of the calling thread.
pub fn install(trim_thread: fn()) {
    let _ = TRIM_THREAD.set(trim_thread);
}

/// Trims this thread, and tells all pools to do the same.
pub(super) fn request() {
    if let Some(trim_thread) = TRIM_THREAD.get() {
        trim_thread();
        REQUESTED.notify_waiters();
    }
}

/// Trims the threads of a pool at each request.
pub(super) async fn serve(pool: Handle, threads: usize) {
    loop {
        REQUESTED.notified().await;
        if let Some(trim_thread) = TRIM_THREAD.get() {
            on_each_thread(&pool, threads, RENDEZVOUS, *trim_thread);
        }
    }
}

/// A runtime cannot give a task to a certain thread. So each task blocks its thread until all others have one.
fn on_each_thread(pool: &Handle, threads: usize, wait: Duration, work: fn()) {
    let rendezvous = Arc::new(ThreadBarrierWithTimeout { missing: Mutex::new(threads), is_over: Condvar::new() });
    for _ in 0..threads {
        let rendezvous = rendezvous.clone();
        pool.spawn(async move {
            rendezvous.wait(wait);
            work();
        });
    }
}

/// A barrier with a timeout.
struct ThreadBarrierWithTimeout {
    missing: Mutex<usize>,
    is_over: Condvar,
}

impl ThreadBarrierWithTimeout {
    fn wait(&self, max: Duration) {
        let mut missing = self.missing.locked();
        *missing = missing.saturating_sub(1);
        let waited = self.is_over.wait_timeout_while(missing, max, |missing| *missing > 0);
        // The first timeout ends it for all, so that no thread waits twice for a busy one.
        *waited.unwrap_or_else(PoisonError::into_inner).0 = 0;
        self.is_over.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::thread;

    use super::*;

    #[test]
    fn every_sleeping_thread_of_a_pool_is_reached() {
        static REACHED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
        let pool = tokio::runtime::Builder::new_multi_thread().worker_threads(8).build().unwrap();
        let note = || _ = REACHED.locked().insert(format!("{:?}", thread::current().id()));
        on_each_thread(pool.handle(), 8, Duration::from_secs(60), note);
        while pool.metrics().num_alive_tasks() > 0 {
            thread::yield_now();
        }
        assert_eq!(REACHED.locked().len(), 8);
    }
}
