//! How a task tries again after a failure: with a backoff, up to a deadline, and with a report to the register of problems.
//!
//! It is a value, and no function that takes the attempt, because most tasks keep state between their attempts.

use std::fmt::Display;
use std::time::Duration;

use quorate_base::backoff::Backoff;

use super::{Instant, ProblemKind, Sleep, World};

/// The pauses of a task that fails again and again double up to this. So a cure takes effect soon.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The failures of one task. Dropping it ends their problem.
pub struct Retry<'a> {
    world: &'a World,
    task: &'static str,
    backoff: Backoff,
    deadline: Option<Instant>,
    is_failing: bool,
}

impl<'a> Retry<'a> {
    /// `task` is the subject of the problem. Pauses double from `first_pause` on.
    pub fn new(world: &'a World, task: &'static str, first_pause: Duration) -> Self {
        let backoff = Backoff::new(first_pause, first_pause.max(MAX_RETRY_PAUSE));
        Retry { world, task, backoff, deadline: None, is_failing: false }
    }

    /// For a task whose delay clients feel, such as an expiry: all pauses are like the first one.
    pub fn urgent(world: &'a World, task: &'static str, pause: Duration) -> Self {
        Retry { world, task, backoff: Backoff::new(pause, pause), deadline: None, is_failing: false }
    }

    /// Sets a deadline, which no pause outlasts. The task asks [`Retry::has_time`].
    pub fn within(mut self, timeout: Duration) -> Self {
        self.deadline = Some(self.world.clock.now() + timeout);
        self
    }

    pub fn has_time(&self) -> bool {
        self.deadline.is_none_or(|deadline| self.world.clock.now() < deadline)
    }

    /// Reports a failure, and returns the pause before the next attempt.
    pub fn fail(&mut self, error: impl Display) -> Sleep {
        self.report(error);
        let left = self.deadline.map_or(Duration::MAX, |deadline| deadline.since(self.world.clock.now()));
        self.world.sleep(self.backoff.advance().min(left))
    }

    /// Ends the problem, and makes the next pause the first one. A round with nothing to do is a success too.
    pub fn succeed(&mut self) {
        if std::mem::take(&mut self.is_failing) {
            self.backoff.reset();
            self.world.problems().resolve(ProblemKind::TaskFailing, self.task);
        }
    }

    /// [`Retry::succeed`] or [`Retry::fail`], with its pause.
    pub async fn observe(&mut self, outcome: Result<(), impl Display>) {
        match outcome {
            Ok(()) => self.succeed(),
            Err(error) => self.fail(error).await,
        }
    }

    /// The same without a pause, for one of several steps in a task that has its own period.
    pub fn note(&mut self, outcome: Result<(), impl Display>) {
        match outcome {
            Ok(()) => self.succeed(),
            Err(error) => self.report(error),
        }
    }

    fn report(&mut self, error: impl Display) {
        tracing::debug!(task = self.task, %error, "a task has failed; trying again");
        self.is_failing = true;
        self.world.problems().report(ProblemKind::TaskFailing, self.task, error);
    }
}

impl Drop for Retry<'_> {
    fn drop(&mut self) {
        self.succeed();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::FutureExt;

    use super::*;
    use crate::limits;
    use crate::sync::{Mutex, MutexExt};
    use crate::world::real::block_on;
    use crate::world::{Clock, WallTime};

    /// Each sleep is over at once, and has taken its time.
    #[derive(Default)]
    struct JumpingClock(Mutex<Instant>);

    impl Clock for JumpingClock {
        fn now(&self) -> Instant {
            *self.0.locked()
        }

        fn wall(&self) -> WallTime {
            WallTime(0)
        }

        fn sleep_until(&self, end: Instant) -> Sleep {
            *self.0.locked() = end;
            Box::pin(async {})
        }
    }

    fn world() -> World {
        block_on(async |real| World { clock: Arc::new(JumpingClock::default()), ..real }.with_problems()).unwrap()
    }

    /// The milliseconds of the pause after an outcome.
    fn pause(retry: &mut Retry<'_>, outcome: Result<(), &str>) -> u128 {
        let began = retry.world.clock.now();
        retry.observe(outcome).now_or_never().unwrap();
        retry.world.clock.now().since(began).as_millis()
    }

    #[test]
    fn pauses_double_until_a_success_and_end_at_the_deadline() {
        let (world, failure) = (world(), Err("full"));
        let mut retry = Retry::new(&world, "task", Duration::from_millis(500)).within(Duration::from_millis(6_200));
        let pauses = [failure, failure, failure, failure, Ok(()), failure].map(|outcome| pause(&mut retry, outcome));
        assert_eq!((pauses, retry.has_time()), ([500, 1_000, 2_000, 2_000, 0, 500], true));
        assert_eq!((pause(&mut retry, failure), retry.has_time()), (200, false));
        let mut urgent = Retry::urgent(&world, "task", Duration::from_millis(250));
        assert_eq!([failure; 3].map(|outcome| pause(&mut urgent, outcome)), [250; 3]);
    }

    #[test]
    fn lasting_failures_are_a_problem_until_the_task_succeeds_or_ends() {
        let world = world();
        let problems = || Vec::from_iter(world.problems().list().into_iter().map(|it| (it.subject, it.cause)));
        let mut retry = Retry::new(&world, "task", limits::PROBLEM_DELAY);
        for _ in 0..2 {
            retry.succeed();
            pause(&mut retry, Err("full"));
            assert_eq!(problems(), [], "one failure is no problem");
            pause(&mut retry, Err("still full"));
            assert_eq!(problems(), [("task".into(), "still full".into())]);
        }
        drop(retry);
        assert_eq!(problems(), []);
    }
}
