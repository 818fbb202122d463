//! Work on all cores. One engine uses one of them.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

/// Runs the same work on a thread for each core.
///
/// # Errors
/// The first one of the work.
pub fn on_all_cores(work: &(dyn Fn() -> io::Result<()> + Sync)) -> io::Result<()> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        workers.into_iter().try_for_each(|worker| worker.join().unwrap_or_else(|_| Err(io::Error::other("a panic"))))
    })
}

/// Checks every item, also after one has failed; returns whether all have passed.
///
/// # Errors
/// The first one of a check.
pub fn check_all<T>(
    items: impl Iterator<Item = T> + Send,
    check: impl Fn(T) -> io::Result<bool> + Sync,
) -> io::Result<bool> {
    let (items, passed) = (Mutex::new(items), AtomicBool::new(true));
    let next = || items.lock().unwrap_or_else(PoisonError::into_inner).next();
    on_all_cores(&|| {
        while let Some(item) = next() {
            passed.fetch_and(check(item)?, Ordering::Relaxed);
        }
        Ok(())
    })?;
    Ok(passed.into_inner())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU64;

    use super::*;

    #[test]
    fn each_item_is_checked_once_and_one_failure_counts() {
        for (failing, passes) in [(0, false), (39, false), (40, true)] {
            let sum = AtomicU64::new(0);
            let passed = check_all(0..40, |item| {
                sum.fetch_add(1 << item, Ordering::Relaxed);
                Ok(item != failing)
            });
            assert_eq!((passed.unwrap(), sum.into_inner()), (passes, (1 << 40) - 1));
        }
        assert!(check_all(0..4, |item| if item == 2 { Err(io::Error::other("no engine")) } else { Ok(true) }).is_err());
    }
}
