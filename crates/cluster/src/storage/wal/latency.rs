//! How long the writes of the log take. A write that never returns counts, too, which a histogram would not show.

use std::sync::Arc;
use std::time::Duration;

use crate::limits;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{Clock, Instant};

pub(super) struct Latency {
    clock: Arc<dyn Clock>,
    writes: Mutex<Writes>,
}

#[derive(Default)]
struct Writes {
    /// When the current one began.
    current: Option<Instant>,
    /// When the last one ended, and how long it took.
    last: (Instant, Duration),
}

impl Writes {
    fn stall(&self, now: Instant) -> Duration {
        self.current.map_or(Duration::ZERO, |began| now.since(began))
    }

    fn recent(&self, now: Instant) -> Duration {
        let (ended, took) = self.last;
        self.stall(now).max(if now.since(ended) < limits::SLOW_SYNC_MEMORY { took } else { Duration::ZERO })
    }
}

impl Latency {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Latency { clock, writes: Mutex::default() }
    }

    fn writes(&self) -> MutexGuard<'_, Writes> {
        self.writes.locked()
    }

    pub(super) fn begin(&self) {
        self.writes().current = Some(self.clock.now());
    }

    pub(super) fn end(&self) {
        let (mut writes, now) = (self.writes(), self.clock.now());
        *writes = Writes { current: None, last: (now, writes.stall(now)) };
    }

    pub(super) fn stall(&self) -> Duration {
        self.writes().stall(self.clock.now())
    }

    pub(super) fn recent(&self) -> Duration {
        self.writes().recent(self.clock.now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_write_counts_while_it_runs_and_for_a_while_after_it() {
        let [zero, two, three] = [0, 2, 3].map(Duration::from_secs);
        let began = Instant::default() + three;
        let running = Writes { current: Some(began), ..Writes::default() };
        assert_eq!((running.stall(began + two), running.recent(began + two)), (two, two));
        let ended = Writes { current: None, last: (began, three) };
        assert_eq!((ended.stall(began + two), ended.recent(began + two)), (zero, three));
        assert_eq!(ended.recent(began + limits::SLOW_SYNC_MEMORY), zero);
    }
}
