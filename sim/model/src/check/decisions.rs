//! Checks what servers put into the log without a request, apart from [the ends of leases](super::leases).
//!
//! - Log time follows true time. So no key, wait, lock-delay or token ends early (C5).
//! - Without a fault, what is due ends soon, also in a log that gets no other entry (C5, G6).
//! - A session loses its position in a queue only after its client has given up (G6).
//! - The leader fails or removes only a node that a fault has affected (N5).

use std::sync::Arc;
use std::time::Duration;

use super::{Checker, DRIFT, SLACK, WAKE_UP};
use crate::history::RecordedExchange;
use crate::log::{Event, ModelLogEntry};
use crate::model::ModelMoment;
use crate::violation::Violation;

impl Checker<'_> {
    pub(super) fn check_decisions(&mut self) {
        let positions = || 1..self.moments.len();
        let verdicts = [
            self.check_log_time(),
            positions().try_for_each(|position| self.check_deadline(position)),
            positions().try_for_each(|position| self.check_cause(position)),
        ];
        self.verdict.violations.extend(verdicts.into_iter().filter_map(Result::err));
    }

    /// The leader stamps a write after it was sent, and before it is applied. Each one bounds the time of later entries.
    fn check_log_time(&self) -> Result<(), Violation> {
        let lead = |entry: &ModelLogEntry, at: Duration, rate: f64| entry.time as f64 / 1e3 - at.as_secs_f64() * rate;
        let mut ceiling = f64::INFINITY;
        let mut floor = f64::NEG_INFINITY;
        for (ModelMoment { entry: previous, .. }, ModelMoment { entry, .. }) in
            self.moments.iter().zip(&self.moments[1..])
        {
            let check = |seconds: f64, direction: &str| {
                let sentence = || format!("log time, which measures all expiries, is {seconds:.2} s {direction}");
                if seconds > SLACK.as_secs_f64() { Err(Violation::new("C5", sentence()).at(entry.at)) } else { Ok(()) }
            };
            // Time without a leader does not count.
            if entry.term != previous.term {
                floor = f64::NEG_INFINITY;
            }
            check(lead(entry, entry.at, 1.0 + DRIFT) - ceiling, "ahead")?;
            if let Event::Write(write) = &entry.event
                && write.tag.starts_with('#')
                && let Some(attempts) = self.attempts.get(&*write.tag)
            {
                check(floor - lead(entry, attempts[0].sent.at, 1.0 - DRIFT), "behind")?;
                ceiling = ceiling.min(lead(entry, attempts[0].sent.at, 1.0 + DRIFT));
                floor = floor.max(lead(entry, entry.at, 1.0 - DRIFT));
            }
        }
        Ok(())
    }

    fn check_deadline(&self, position: usize) -> Result<(), Violation> {
        let ModelMoment { model, entry } = &self.moments[position];
        let Some(due) = model.next_due() else { return Ok(()) };
        let left = Duration::from_millis(due.time.saturating_sub(entry.time)).mul_f64(1.0 + DRIFT);
        let overdue = Duration::from_millis(entry.time.saturating_sub(due.time));
        let until = self.time_of(position + 1);
        let late = self.longest_calm(entry.at.saturating_sub(overdue)..until).saturating_sub(left);
        if late <= WAKE_UP {
            return Ok(());
        }
        let sentence = format!("{} {:?} outlives its time by {late:.2?}, without a fault", due.what, due.name);
        Err(Violation::new(due.guarantee, sentence).at(until))
    }

    fn check_cause(&self, position: usize) -> Result<(), Violation> {
        let ModelMoment { model, entry } = &self.moments[position];
        let violation = match &entry.event {
            Event::WaitCancelled { lock, session, .. }
                if !Arc::ptr_eq(model, &self.moments[position - 1].model)
                    && self.longest_calm(entry.at.saturating_sub(WAKE_UP)..entry.at) == WAKE_UP
                    && !self
                        .record
                        .exchanges
                        .iter()
                        .any(|exchange| has_given_up(exchange, lock, session, entry.at)) =>
            {
                Violation::new("G6", format!("session {session} leaves the queue of {lock} while its client waits"))
            }
            Event::NodeFailed(node) if self.setup.unaffected_until.get(node).is_some_and(|until| entry.at < *until) => {
                Violation::new("N5", format!("{node} is marked as failed or removed, and no fault has affected it"))
            }
            _ => return Ok(()),
        };
        Err(violation.at(entry.at))
    }
}

fn has_given_up(
    RecordedExchange { request, received, ended, .. }: &RecordedExchange,
    lock: &str,
    session: &str,
    at: Duration,
) -> bool {
    request.name == lock
        && request.get("session") == Some(session)
        && received.as_ref().is_none_or(|(_, response)| response.is_failure())
        && ended.is_some_and(|ended| ended <= at + WAKE_UP)
}
