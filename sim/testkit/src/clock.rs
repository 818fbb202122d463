//! A world for the tests of protocols. Its clock moves only when a test says so.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use quorate_world::world::{Clock, Instant, MemoryDisk, Sleep, WallTime, World, real};

/// A clock that stands still until a test calls [`HandClock::advance`].
pub struct HandClock(watch::Sender<u64>);

impl HandClock {
    pub fn advance(&self, duration: Duration) {
        self.0.send_modify(|now| *now += u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX));
    }
}

impl Clock for HandClock {
    fn now(&self) -> Instant {
        Instant(*self.0.borrow())
    }

    fn wall(&self) -> WallTime {
        WallTime(0)
    }

    fn sleep_until(&self, deadline: Instant) -> Sleep {
        let mut now = self.0.subscribe();
        Box::pin(async move {
            // The clock lives longer than every sleep.
            let _ = now.wait_for(|now| *now >= deadline.0).await;
        })
    }
}

/// A world whose tasks run on the tokio runtime of the test.
pub fn test_world() -> (World, Arc<HandClock>) {
    let clock = Arc::new(HandClock(watch::Sender::new(1)));
    let world = World {
        clock: clock.clone(),
        net: Arc::new(real::RealNetwork),
        disk: Arc::new(MemoryDisk::default()),
        entropy: Arc::new(real::RealEntropy),
        spawn: Arc::new(real::RealSpawn),
    };
    (world, clock)
}
