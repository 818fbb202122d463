//! How long the writes of the log take. A write that never returns counts, too, which a histogram would not show.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crate::limits;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{Clock, Instant};

/// How long a log write slower than `BUSY_SYNC` can disqualify a server as the next leader. Above
/// `SLOW_SYNC_MEMORY`, so that the leader is the first to forget a stall of all disks.
const BUSY_SYNC_MEMORY: Duration = Duration::from_secs(12);

pub(super) struct WalWriteLatency {
    clock: Arc<dyn Clock>,
    writes: Mutex<WalWriteTimes>,
}

#[derive(Default)]
struct WalWriteTimes {
    /// When the current one began.
    current: Option<Instant>,
    /// When the last one ended, and how long it took.
    last: (Instant, Duration),
    /// The same for the recent writes that no later one has exceeded, the slowest first. Quick ones are left out.
    peaks: VecDeque<(Instant, Duration)>,
}

impl WalWriteTimes {
    /// How long the current write has taken so far. Zero if there is none.
    fn stall(&self, now: Instant) -> Duration {
        self.current.map_or(Duration::ZERO, |began| now.since(began))
    }

    fn end(&mut self, now: Instant) {
        let took = self.stall(now);
        self.current = None;
        self.last = (now, took);
        if took >= limits::BUSY_SYNC {
            // An earlier write that was no slower can never be the peak again.
            self.peaks.retain(|(ended, peak)| *peak > took && now.since(*ended) < BUSY_SYNC_MEMORY);
            self.peaks.push_back(self.last);
        }
    }

    /// The time of the slowest recent write, the current one included. Zero if all were below `BUSY_SYNC`.
    fn peak(&self, now: Instant) -> Duration {
        let ended = self.peaks.iter().find(|(ended, _)| now.since(*ended) < BUSY_SYNC_MEMORY);
        let running = Some(self.stall(now)).filter(|stall| *stall >= limits::BUSY_SYNC);
        running.max(ended.map(|(_, took)| *took)).unwrap_or_default()
    }

    /// The time of the current write so far, or that of the last one if it was longer and has ended recently.
    fn recent(&self, now: Instant) -> Duration {
        let (ended, took) = self.last;
        self.stall(now).max(if now.since(ended) < limits::SLOW_SYNC_MEMORY { took } else { Duration::ZERO })
    }
}

impl WalWriteLatency {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        WalWriteLatency { clock, writes: Mutex::default() }
    }

    fn writes(&self) -> MutexGuard<'_, WalWriteTimes> {
        self.writes.locked()
    }

    pub(super) fn begin(&self) {
        self.writes().current = Some(self.clock.now());
    }

    pub(super) fn end(&self) {
        let (mut writes, now) = (self.writes(), self.clock.now());
        writes.end(now);
    }

    pub(super) fn stall(&self) -> Duration {
        self.writes().stall(self.clock.now())
    }

    pub(super) fn peak(&self) -> Duration {
        self.writes().peak(self.clock.now())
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
        let running = WalWriteTimes { current: Some(began), ..WalWriteTimes::default() };
        assert_eq!((running.stall(began + two), running.recent(began + two)), (two, two));
        let ended = WalWriteTimes { last: (began, three), ..WalWriteTimes::default() };
        assert_eq!((ended.stall(began + two), ended.recent(began + two)), (zero, three));
        assert_eq!(ended.recent(began + limits::SLOW_SYNC_MEMORY), zero);
    }
}
