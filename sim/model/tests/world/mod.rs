//! Machines in memory. Their clock jumps to the next timer whenever all tasks wait, so no test waits for time.
#![allow(unexpected_cfgs, reason = "only `cargo sim` sets `tokio_unstable`")]

mod network;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_node::world::{Abort, BoxTask, Clock, Entropy, Instant, MemoryDisk, Sleep, Spawn, WallTime, World};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

pub use self::network::Link;

/// The first of January 2030.
const EPOCH_MILLIS: u64 = 1_893_456_000_000;

/// What all machines share.
#[derive(Default)]
pub struct Site {
    now: AtomicU64,
    random: AtomicU64,
    timers: Mutex<BTreeMap<Instant, Vec<oneshot::Sender<()>>>>,
    pub network: network::Switch,
}

pub struct Machine {
    site: Arc<Site>,
    pub ip: IpAddr,
    /// How far its wall clock is ahead, in seconds.
    pub clock_offset: AtomicU64,
    /// Its tasks stand still until this time.
    resumes: Arc<AtomicU64>,
    tasks: Mutex<Vec<AbortHandle>>,
}

impl Site {
    pub fn new(seed: u64) -> (Runtime, Arc<Site>) {
        let site = Arc::new(Site { random: (seed << 32).into(), ..Site::default() });
        let idle = site.clone();
        let mut runtime = Builder::new_current_thread();
        #[cfg(tokio_unstable)]
        runtime.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
        (runtime.on_thread_park(move || idle.advance()).build().unwrap(), site)
    }

    /// A machine with an empty disk.
    pub fn machine(self: &Arc<Self>, ip: IpAddr) -> (Arc<Machine>, World) {
        let (clock_offset, resumes, tasks) = Default::default();
        let own = Arc::new(Machine { site: self.clone(), ip, clock_offset, resumes, tasks });
        let (clock, net, entropy, spawn) = (own.clone(), own.clone(), self.clone(), own.clone());
        (own, World { clock, net, disk: Arc::new(MemoryDisk::default()), entropy, spawn })
    }

    fn advance(&self) {
        // The next timer may wake nobody, because its task awaits it later. Then this one brings the runtime back here.
        spawn(async {});
        loop {
            let (at, timers) = self.timers.lock().unwrap().pop_first().expect("all tasks wait for each other");
            if timers.iter().any(|timer| !timer.is_closed()) {
                self.now.fetch_max(at.0, Relaxed);
                return timers.into_iter().for_each(|timer| timer.send(()).unwrap_or_default());
            }
        }
    }

    fn now(&self) -> Instant {
        Instant(self.now.load(Relaxed))
    }

    fn sleep_until(&self, deadline: Instant) -> Sleep {
        let (timer, due) = oneshot::channel();
        self.timers.lock().unwrap().entry(deadline).or_default().push(timer);
        Box::pin(async { due.await.unwrap_or_default() })
    }

    fn sleep(&self, time: Duration) -> Sleep {
        self.sleep_until(self.now() + time)
    }
}

impl Machine {
    pub fn pause(&self, time: Duration) {
        self.resumes.store((self.now() + time).0, Relaxed);
    }

    /// Ends all its tasks, as `kill -9` does.
    pub fn kill(&self) {
        self.tasks.lock().unwrap().drain(..).for_each(|task| task.abort());
    }
}

impl Clock for Machine {
    fn now(&self) -> Instant {
        self.site.now()
    }

    fn wall(&self) -> WallTime {
        WallTime(EPOCH_MILLIS + self.clock_offset.load(Relaxed) * 1_000 + self.now().0 / 1_000_000)
    }

    fn sleep_until(&self, deadline: Instant) -> Sleep {
        self.site.sleep_until(deadline)
    }
}

impl Entropy for Site {
    /// SplitMix64.
    fn fill(&self, buffer: &mut [u8]) {
        for chunk in buffer.chunks_mut(8) {
            let mut bits = self.random.fetch_add(0x9e37_79b9_7f4a_7c15, Relaxed);
            for (shift, factor) in [(30, 0xbf58_476d_1ce4_e5b9), (27, 0x94d0_49bb_1331_11eb), (31, 1)] {
                bits = (bits ^ bits >> shift).wrapping_mul(factor);
            }
            chunk.copy_from_slice(&bits.to_le_bytes()[..chunk.len()]);
        }
    }
}

struct Spawned(AbortHandle);

impl Abort for Spawned {
    fn abort(&self) {
        self.0.abort();
    }
}

#[expect(clippy::disallowed_methods, reason = "this is a world")]
fn spawn(task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
    tokio::spawn(task).abort_handle()
}

impl Spawn for Machine {
    fn spawn(&self, mut task: BoxTask) -> Box<dyn Abort> {
        let (site, resumes, mut pause) = (self.site.clone(), self.resumes.clone(), None);
        let task = poll_fn(move |cx| match Instant(resumes.load(Relaxed)) {
            end if end > site.now() => pause.insert(site.sleep_until(end)).as_mut().poll(cx),
            _ => task.as_mut().poll(cx),
        });
        let (task, mut tasks) = (spawn(task), self.tasks.lock().unwrap());
        if tasks.len() == tasks.capacity() {
            tasks.retain(|task| !task.is_finished());
        }
        tasks.push(task.clone());
        Box::new(Spawned(task))
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }
}
