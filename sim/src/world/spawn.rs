//! Tasks that a machine may hold back: a pause, a slow machine, another order.
//!
//! Every task of a machine is polled through its [`TaskGate`]. Paused, it withholds all polls, and wakes every task
//! when it opens: what `SIGSTOP` and a long garbage collection do. Slow, it lets time pass before a poll. Late, it lets
//! time pass before a new task's first poll: what a pool of busy threads does. And it may let a task wait for one more
//! turn, so that others come first: one thread then shows more of the orders that several would.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use quorate::world::{Abort, BoxTask, Sleep, Spawn};

use super::hold;
use super::primitives::Time;
use crate::rng::Rng;
use crate::trace;

/// What holds back the tasks of one machine.
pub struct TaskGate {
    name: Arc<str>,
    state: Mutex<State>,
    /// Tasks that have begun and not ended.
    tasks: AtomicUsize,
    /// How much of its memory the process seems to use.
    memory_percent: AtomicU64,
}

struct State {
    rng: Rng,
    /// Of a thousand polls, so many let others go first.
    skip_per_mille: u64,
    /// Longest time that a poll waits.
    slow: Option<Duration>,
    /// Longest time that a new task waits.
    late: Option<Duration>,
    /// `Some` while the machine is paused, with the tasks to wake when it resumes.
    paused: Option<Vec<Waker>>,
}

/// What is to happen to one poll.
enum Ruling {
    Poll,
    /// The machine is paused. The task is woken when it resumes.
    Withheld,
    /// The task yields once, so that others run first.
    Later,
    /// The task is polled after this delay.
    After(Duration),
}

impl TaskGate {
    /// An open gate.
    pub fn new(name: &str, rng: Rng) -> Self {
        TaskGate {
            name: name.into(),
            state: Mutex::new(State { rng, skip_per_mille: 0, slow: None, late: None, paused: None }),
            tasks: AtomicUsize::new(0),
            memory_percent: AtomicU64::new(0),
        }
    }

    /// Of a thousand polls, how many let other tasks go first.
    pub fn set_jitter(&self, per_mille: u64) {
        hold(&self.state).skip_per_mille = per_mille;
    }

    /// Makes a tenth of all polls wait for up to this long.
    pub fn set_slow(&self, slow: Option<Duration>) {
        hold(&self.state).slow = slow;
    }

    /// Makes half of all new tasks wait for up to this long before they begin.
    pub fn set_late(&self, late: Option<Duration>) {
        hold(&self.state).late = late;
    }

    /// Makes the process find so much of its memory in use, whatever it frees.
    pub fn set_memory_percent(&self, percent: u64) {
        self.memory_percent.store(percent, Ordering::Relaxed);
    }

    /// Withholds all polls, or lets all tasks go on that were to be polled meanwhile.
    pub fn set_paused(&self, paused: bool) {
        let held = {
            let mut state = hold(&self.state);
            if paused {
                state.paused.get_or_insert_default();
                return;
            }
            state.paused.take()
        };
        held.into_iter().flatten().for_each(Waker::wake);
    }

    /// Whether it withholds all polls.
    pub fn is_paused(&self) -> bool {
        hold(&self.state).paused.is_some()
    }

    /// Runs a future of this machine behind the gate.
    pub fn guard<F: Future>(
        self: &Arc<Self>,
        time: Arc<dyn Time>,
        future: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        self.tasks.fetch_add(1, Ordering::Relaxed);
        Gated { task: Counted(self.clone()), time, is_new: true, delay: None, future }
    }

    /// How many tasks of this machine there are.
    pub fn tasks(&self) -> usize {
        self.tasks.load(Ordering::Relaxed)
    }

    /// Decides whether a task may be polled now. `is_new` marks its first poll.
    fn rule(&self, waker: &Waker, is_new: bool) -> Ruling {
        let mut state = hold(&self.state);
        if let Some(held) = &mut state.paused {
            if !held.iter().any(|other| other.will_wake(waker)) {
                held.push(waker.clone());
            }
            return Ruling::Withheld;
        }
        if let Some(late) = state.late.filter(|_| is_new)
            && state.rng.chance(500)
        {
            return Ruling::After(state.rng.within(late));
        }
        if let Some(slow) = state.slow
            && state.rng.chance(100)
        {
            return Ruling::After(state.rng.within(slow));
        }
        let skip = state.skip_per_mille;
        if skip > 0 && state.rng.chance(skip) { Ruling::Later } else { Ruling::Poll }
    }
}

/// A task, counted as long as it lives.
struct Counted(Arc<TaskGate>);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.tasks.fetch_sub(1, Ordering::Relaxed);
    }
}

pin_project_lite::pin_project! {
    struct Gated<F> {
        task: Counted,
        time: Arc<dyn Time>,
        is_new: bool,
        delay: Option<Sleep>,
        #[pin]
        future: F,
    }
}

impl<F: Future> Future for Gated<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        // `served` means that an earlier ruling delayed this poll, and that the delay is over.
        let served = match this.delay {
            Some(delay) => delay.as_mut().poll(cx).is_ready(),
            None => false,
        };
        if this.delay.is_some() && !served {
            return Poll::Pending;
        }
        *this.delay = None;
        let gate = &this.task.0;
        match gate.rule(cx.waker(), std::mem::take(this.is_new)) {
            Ruling::Withheld => return Poll::Pending,
            Ruling::Later => {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            // A poll that has waited does not wait again.
            Ruling::After(wait) if !served => {
                let mut delay = this.time.sleep(wait);
                if delay.as_mut().poll(cx).is_pending() {
                    *this.delay = Some(delay);
                    return Poll::Pending;
                }
            }
            Ruling::After(_) | Ruling::Poll => {}
        }
        let _host = trace::on(&gate.name);
        this.future.poll(cx)
    }
}

/// Tasks of one process.
pub struct SimSpawn {
    gate: Arc<TaskGate>,
    time: Arc<dyn Time>,
    run: fn(BoxTask) -> Box<dyn Abort>,
}

impl SimSpawn {
    /// Tasks behind a gate, run by the engine.
    pub fn new(gate: Arc<TaskGate>, time: Arc<dyn Time>, run: fn(BoxTask) -> Box<dyn Abort>) -> Self {
        SimSpawn { gate, time, run }
    }
}

impl Spawn for SimSpawn {
    fn spawn(&self, task: BoxTask) -> Box<dyn Abort> {
        (self.run)(Box::pin(self.gate.guard(self.time.clone(), task)))
    }

    // There are no threads in here: it is done before the next task runs, and takes no time.
    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn memory_used(&self, limit: u64) -> Option<u64> {
        Some(limit / 100 * self.gate.memory_percent.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use quorate_testkit::time::yield_now;

    use super::*;

    /// Time that the test lets pass.
    #[derive(Default)]
    struct Hand(Arc<Mutex<Duration>>);

    impl Time for Hand {
        fn elapsed(&self) -> Duration {
            *hold(&self.0)
        }

        fn sleep(&self, duration: Duration) -> Sleep {
            let (now, until) = (self.0.clone(), self.elapsed() + duration);
            Box::pin(std::future::poll_fn(move |_| if *hold(&now) >= until { Poll::Ready(()) } else { Poll::Pending }))
        }
    }

    /// How many of a hundred new tasks are through by now, and a second later.
    fn begun(gate: &Arc<TaskGate>) -> (usize, usize) {
        let time = Arc::new(Hand::default());
        let guard = |_| Box::pin(gate.guard(time.clone(), yield_now()));
        let mut tasks: Vec<_> = (0..100).map(guard).collect();
        let mut poll = || {
            let mut poll =
                || tasks.retain_mut(|task| task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
            // Each gives others one turn.
            poll();
            poll();
            100 - tasks.len()
        };
        let before = poll();
        *hold(&time.0) = Duration::from_secs(1);
        (before, poll())
    }

    #[test]
    fn half_of_the_new_tasks_are_late() {
        let gate = Arc::new(TaskGate::new("n1", Rng::new(7)));
        assert_eq!(begun(&gate), (100, 100));
        gate.set_late(Some(Duration::from_millis(400)));
        let (before, after) = begun(&gate);
        assert!((30..70).contains(&before), "{before} of 100 began at once");
        assert_eq!(after, 100, "and none waits twice");
        assert_eq!(gate.tasks(), 0);
    }

    #[test]
    fn a_task_that_lets_others_go_first_is_not_late_for_that() {
        let gate = Arc::new(TaskGate::new("n1", Rng::new(7)));
        gate.set_late(Some(Duration::from_millis(400)));
        gate.set_jitter(900);
        let late = |_: &usize| {
            let mut task = Box::pin(gate.guard(Arc::new(Hand::default()), yield_now()));
            // Time stands still: whoever is not through after this many turns waits for it.
            (0..1000).all(|_| task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending())
        };
        let late = (0..100_usize).filter(late).count();
        assert!((30..70).contains(&late), "{late} of 100 were late");
    }
}
