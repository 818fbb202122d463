//! Measures the memory, the longest step and the entries of all nodes of this thread.
//!
//! A *step* is one poll of a task on Raft's thread or on a worker, during which that thread serves nobody else. Blocking and
//! background work belongs to no step. Neither does an entry, which is compared with its estimate instead.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::io;
use std::sync::{Arc, Mutex};

use quorate_budget::budget::charged::charged_bytes;
use quorate_node::raft::{StateView, StateViewObserver};
use quorate_node::state::{Command, CommandEntry, CommandResponse, State, TouchedRow};
use quorate_node::visits;
use quorate_node::world::{Abort, BoxTask, Pool, Spawn};
use quorate_testkit::hold;
use quorate_testkit::memory::{Measurement, uncounted};

/// Of each server. The backstop goes by the limit of the process, and not by `limits.memory`.
pub const MEMORY: u64 = 1 << 30;
/// An entry may visit so many rows and entries of indexes for each row of `State::work`, and so many more.
const VISITS_PER_ROW: u64 = 32;
const VISITS_PER_ENTRY: u64 = 1_000;

#[derive(Debug, Clone, Default)]
pub struct Cost {
    pub peak: usize,
    /// The peak of what was allocated and not charged to a budget.
    pub uncharged: usize,
    pub retained: usize,
    /// On all threads.
    pub visits: u64,
    pub entry_visits: u64,
    /// The visits of the longest step, and its thread.
    pub step: (u64, &'static str),
    /// The visits and the estimate of the longest entry that has exceeded its estimate, and its command.
    pub underestimated: Option<(u64, usize, String)>,
    /// The commands that were applied and not refused.
    pub commands: BTreeSet<String>,
}

thread_local! {
    static COST: RefCell<Cost> = RefCell::default();
    /// The visits that belong to no step.
    static ASIDE: Cell<u64> = const { Cell::new(0) };
    /// The visits before the next entry can have begun.
    static ENTRY_START: Cell<u64> = const { Cell::new(0) };
    /// What the servers' backstops read.
    pub static MEMORY_USED: Cell<u64> = const { Cell::new(0) };
}

pub async fn measure<T>(work: impl Future<Output = T>) -> (Cost, T) {
    COST.take();
    let (start, memory) = (visits::total(), Measurement::start_with_charges(charged_bytes));
    let result = Box::pin(work).await;
    let (peak, uncharged, retained) = (memory.peak(), memory.uncharged_peak(), memory.retained());
    (Cost { peak, uncharged, retained, visits: visits::total() - start, ..COST.take() }, result)
}

/// Runs work that a real node does on a thread for which nobody waits.
pub fn aside<T>(work: impl FnOnce() -> T) -> T {
    let (start, earlier) = (visits::total(), ASIDE.get());
    ENTRY_START.set(start);
    let result = work();
    ASIDE.set(earlier + visits::total() - start);
    ENTRY_START.set(visits::total());
    result
}

fn step<T>(thread: &'static str, work: impl FnOnce() -> T) -> T {
    let start = visits::total() - ASIDE.get();
    ENTRY_START.set(visits::total());
    let result = work();
    let visits = visits::total() - ASIDE.get() - start;
    COST.with_borrow_mut(|cost| cost.step = cost.step.max((visits, thread)));
    result
}

/// The tasks of one kind of thread. `None` is Raft's.
pub struct Threads(pub Arc<dyn Spawn>, pub Option<Pool>);

impl Spawn for Threads {
    fn spawn(&self, mut task: BoxTask) -> Box<dyn Abort> {
        let pool = self.1;
        self.0.spawn(Box::pin(poll_fn(move |cx| match pool {
            None => step("Raft's thread", || task.as_mut().poll(cx)),
            Some(Pool::Workers) => step("a worker", || task.as_mut().poll(cx)),
            Some(_) => aside(|| task.as_mut().poll(cx)),
        })))
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        aside(work);
    }

    fn memory_limit(&self) -> Option<u64> {
        Some(MEMORY)
    }

    fn memory_used(&self, _limit: u64) -> Option<u64> {
        Some(MEMORY_USED.get())
    }

    fn pool(&self, pool: Pool, _threads: usize) -> io::Result<Option<Arc<dyn Spawn>>> {
        Ok(Some(Arc::new(Threads(self.0.clone(), Some(pool)))))
    }
}

/// Compares the entries of one server with their estimates. It has the state before the next entry.
#[derive(Default)]
pub struct Entries(Mutex<Option<State>>);

impl StateViewObserver for Entries {
    fn published(&self, view: &Arc<StateView>, _: Option<&[TouchedRow]>) {
        *hold(&self.0) = Some(view.state.clone());
    }

    fn applied(&self, _term: u64, entry: &CommandEntry, response: &CommandResponse, state: &State) {
        let visits = visits::total() - ENTRY_START.get();
        ASIDE.set(ASIDE.get() + visits);
        let before = hold(&self.0).replace(state.clone());
        let max = (visits / VISITS_PER_ROW) as usize + 1;
        let estimate = aside(|| before.map_or(max, |before| before.work(entry, max)));
        // The server has no such copy of the command.
        let inner = uncounted(|| name(&entry.command.without_annotation()));
        COST.with_borrow_mut(|cost| {
            cost.entry_visits += visits;
            if visits > estimate as u64 * VISITS_PER_ROW + VISITS_PER_ENTRY {
                cost.underestimated = cost.underestimated.take().max(Some((visits, estimate, inner.clone())));
            }
            if response.reply.is_ok() {
                cost.commands.extend([name(&entry.command), inner]);
            }
        });
    }
}

/// The name that the variant is serialized with, as in the inventory. Encoding stops behind it, because the rest can have
/// megabytes.
fn name(command: &Command) -> String {
    struct FirstWord(String);
    impl io::Write for FirstWord {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if !bytes.first().is_some_and(u8::is_ascii_alphabetic) {
                return Ok(bytes.len());
            }
            self.0 = String::from_utf8_lossy(bytes).into();
            Err(io::ErrorKind::Other.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let mut word = FirstWord(String::new());
    let _ = serde_json::to_writer(&mut word, command);
    word.0
}
