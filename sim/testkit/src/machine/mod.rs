//! Machines in memory. Their clock jumps to the next timer whenever all tasks wait, so no test waits for time.

mod network;

use std::backtrace::Backtrace;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use quorate_world::world::{Abort, BoxTask, Clock, Instant, MemoryDisk, Sleep, Spawn, WallTime, World};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

pub use self::network::{Link, Switch};
use crate::hold;
use crate::rng::{INCREMENT, Rng, SeededEntropy};

/// The first of January 2030.
const EPOCH_MILLIS: u64 = 1_893_456_000_000;
/// Cancelled timers are removed after this many new ones. A fuzz target can create millions before any time passes.
const PRUNE_INTERVAL: u64 = 1 << 14;

/// What all machines share.
pub struct Site {
    now: AtomicU64,
    entropy: Arc<SeededEntropy>,
    timers_created: AtomicU64,
    wakes: AtomicU64,
    timers: Mutex<BTreeMap<Instant, Vec<oneshot::Sender<()>>>>,
    pub network: Switch,
}

pub struct Machine {
    site: Arc<Site>,
    pub ip: IpAddr,
    /// How far its wall clock is ahead, in seconds.
    pub clock_offset: AtomicU64,
    /// The bytes that its process seems to use. With 0 at its start, a node has no backstop.
    pub memory_used: AtomicU64,
    /// What other programs leave to the node. 0 if there are none.
    pub memory_available: AtomicU64,
    /// Its tasks stand still until this time.
    resumes: Arc<AtomicU64>,
    tasks: Mutex<Vec<AbortHandle>>,
    /// While polls are recorded: where the task of each one was spawned.
    polls: Arc<Mutex<Option<Vec<Arc<Backtrace>>>>>,
    /// While its threads for blocking work are busy: the work that waits for them.
    backlog: Mutex<Option<Vec<BlockingWork>>>,
}

type BlockingWork = Box<dyn FnOnce() + Send>;

impl Site {
    /// A site without machines, and the runtime that moves its clock.
    pub fn new(seed: u64) -> (Runtime, Arc<Site>) {
        // The first number comes from the state `seed << 32`.
        let rng = Rng::new((seed << 32).wrapping_sub(INCREMENT));
        let site = Arc::new(Site {
            now: AtomicU64::new(0),
            entropy: Arc::new(SeededEntropy::new(rng)),
            timers_created: AtomicU64::new(0),
            wakes: AtomicU64::new(0),
            timers: Mutex::default(),
            network: Switch::default(),
        });
        let idle = site.clone();
        let mut runtime = Builder::new_current_thread();
        #[cfg(tokio_unstable)]
        runtime.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
        (runtime.on_thread_park(move || idle.advance()).build().expect("a runtime without I/O starts"), site)
    }

    /// A machine with an empty disk.
    pub fn machine(self: &Arc<Self>, ip: IpAddr) -> (Arc<Machine>, World) {
        let (clock_offset, memory_used, memory_available, resumes, tasks, polls, backlog) = Default::default();
        let site = self.clone();
        let own =
            Arc::new(Machine { site, ip, clock_offset, memory_used, memory_available, resumes, tasks, polls, backlog });
        let (clock, net, entropy, spawn) = (own.clone(), own.clone(), self.entropy.clone(), own.clone());
        (own, World { clock, net, disk: Arc::new(MemoryDisk::default()), entropy, spawn })
    }

    /// How often the tasks of all machines have run.
    pub fn wakes(&self) -> u64 {
        self.wakes.load(Relaxed)
    }

    fn advance(&self) {
        // The next timer may wake nobody, because its task awaits it later. Then this one brings the runtime back here.
        spawn(async {});
        loop {
            let (at, timers) = hold(&self.timers).pop_first().expect("all tasks wait for each other");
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
        let mut timers = hold(&self.timers);
        if self.timers_created.fetch_add(1, Relaxed).is_multiple_of(PRUNE_INTERVAL) {
            timers.retain(|_, waiting| {
                waiting.retain(|timer| !timer.is_closed());
                !waiting.is_empty()
            });
        }
        timers.entry(deadline).or_default().push(timer);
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

    /// Lets its blocking work wait until `meanwhile` has ended. Its tasks go on.
    pub async fn with_busy_threads<T>(&self, meanwhile: impl Future<Output = T>) -> T {
        *hold(&self.backlog) = Some(Vec::new());
        let result = meanwhile.await;
        let backlog = hold(&self.backlog).take();
        backlog.into_iter().flatten().for_each(|work| work());
        result
    }

    pub fn record_polls(&self) {
        *hold(&self.polls) = Some(Vec::new());
    }

    /// Ends the recording, and counts the polls by the function that has spawned their task. Without `TASK_ORIGINS`, that
    /// function is unknown.
    pub fn take_polls(&self) -> BTreeMap<String, u64> {
        let (mut spawners, mut counts) = (BTreeMap::new(), BTreeMap::new());
        for origin in hold(&self.polls).take().iter().flatten() {
            let name = spawners.entry(Arc::as_ptr(origin)).or_insert_with(|| spawner(origin));
            *counts.entry(name.clone()).or_default() += 1;
        }
        counts
    }

    /// Ends all its tasks, as `kill -9` does.
    pub fn kill(&self) {
        hold(&self.tasks).drain(..).for_each(|task| task.abort());
    }
}

/// A backtrace takes longer than most tasks.
fn origin() -> Backtrace {
    static IS_WANTED: LazyLock<bool> = LazyLock::new(|| std::env::var_os("TASK_ORIGINS").is_some());
    if *IS_WANTED { Backtrace::force_capture() } else { Backtrace::disabled() }
}

/// The innermost function that does not only pass the task on.
fn spawner(origin: &Backtrace) -> String {
    let text = origin.to_string();
    let mut functions = text.lines().filter_map(|line| Some(line.split_once(": ")?.1));
    let passes_on = |name: &str| {
        ["::spawn", "quorate_world::world::World", "LocalKey", "::origin"].iter().any(|part| name.contains(part))
    };
    functions.find(|name| !passes_on(name)).unwrap_or("unknown").into()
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
        let (polls, origin) = (self.polls.clone(), Arc::new(origin()));
        let task = poll_fn(move |cx| match Instant(resumes.load(Relaxed)) {
            end if end > site.now() => pause.insert(site.sleep_until(end)).as_mut().poll(cx),
            _ => {
                site.wakes.fetch_add(1, Relaxed);
                hold(&polls).iter_mut().for_each(|polls| polls.push(origin.clone()));
                task.as_mut().poll(cx)
            }
        });
        let (task, mut tasks) = (spawn(task), hold(&self.tasks));
        if tasks.len() == tasks.capacity() {
            tasks.retain(|task| !task.is_finished());
        }
        tasks.push(task.clone());
        Box::new(Spawned(task))
    }

    fn blocking(&self, work: BlockingWork) {
        if let Some(backlog) = &mut *hold(&self.backlog) {
            return backlog.push(work);
        }
        work();
    }

    fn memory_used(&self, _limit: u64) -> Option<u64> {
        Some(self.memory_used.load(Relaxed)).filter(|bytes| *bytes > 0)
    }

    fn memory_available(&self) -> Option<u64> {
        Some(self.memory_available.load(Relaxed)).filter(|bytes| *bytes > 0)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn cancelled_timers_do_not_pile_up_while_no_time_passes() {
        let (runtime, site) = Site::new(1);
        let awaited = site.sleep_until(Instant(5));
        (0..2 * PRUNE_INTERVAL).for_each(|deadline| drop(site.sleep_until(Instant(deadline))));
        assert!(hold(&site.timers).values().flatten().count() < PRUNE_INTERVAL as usize);
        runtime.block_on(awaited);
        assert_eq!(site.now(), Instant(5));
    }

    #[test]
    fn a_datagram_is_truncated_to_the_buffer_of_its_receiver() {
        let (runtime, site) = Site::new(1);
        let (machine, world) = site.machine(Ipv4Addr::LOCALHOST.into());
        let address = (machine.ip, 53).into();
        runtime.block_on(async {
            let socket = world.net.bind(address).await.unwrap();
            socket.send_to(b"abc", address).await.unwrap();
            let mut buffer = [0; 2];
            assert_eq!(socket.recv_from(&mut buffer).await.unwrap(), (2, address));
            assert_eq!(&buffer, b"ab");
        });
    }
}
