//! Decides whether a request is sent again, and what its client is told. It does no I/O.
//!
//! A request goes on if nothing was done. If its outcome is unknown, it goes on only if a second copy does no harm:
//! because it changes nothing, or because it has a request id (R3). A *pass* tries each server once. The tests have the
//! rule as a table.

use quorate_base::probe;

use super::retry::{RetryPolicy, RetryRule, nobody};
use crate::error::{Error, Result};

/// What became of one copy of a request.
pub(super) enum AttemptOutcome<T> {
    Done(T),
    /// Nothing was done that matters, and another server may be able to do it.
    TryAnother(Result<T>),
    /// The server cannot reach the datacenter of the request. Each other server is asked once.
    Unreachable(Result<T>),
    /// The server has refused it.
    Refused(Result<T>),
    /// The server does not know whether it was done.
    Unknown(Result<T>),
    /// It may have been done, but the response was lost.
    Lost(Error),
    /// The response was lost, but a second copy of the request does no harm.
    Interrupted(Error),
}

/// What the forwarder does next.
pub(super) enum RetryAction<T> {
    /// Send a copy to the next server, and wait until a copy ends.
    Send,
    /// Send nothing, and wait until an open copy ends.
    AwaitOpen,
    BeginPass {
        after_pause: bool,
    },
    Return(Result<T>),
    /// Return this, because no server is left to try.
    GiveUp(Result<T>),
}

/// Which copies may still be sent. It only decreases.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RetryAllowance {
    Nothing,
    ThisPass,
    MorePasses,
}

/// The state of one request.
pub(super) struct RetryState<'a, T> {
    rule: &'a RetryRule,
    allowance: RetryAllowance,
    /// The refusal to return, if no copy may have been applied.
    refusal: Option<Result<T>>,
    /// The outcome of a copy that may have been applied. Only the success of another copy overrides it, because a
    /// server can refuse a copy before it looks at its id.
    unknown: Option<Result<T>>,
    /// Whether the last copy was a blocking query that had waited at its server.
    has_waited: bool,
    /// Whether the one extra pass is unused that a blocking query gets even after the time for passes is over.
    has_spare_pass: bool,
}

impl<'a, T> RetryState<'a, T> {
    pub fn new(rule: &'a RetryRule) -> Self {
        let allowance = match rule.retry {
            RetryPolicy::EachServerOnce => RetryAllowance::ThisPass,
            RetryPolicy::UntilLeaderWait => RetryAllowance::MorePasses,
        };
        RetryState { rule, allowance, refusal: None, unknown: None, has_waited: false, has_spare_pass: true }
    }

    /// Begins a pass over the servers. If `unreachable` says why none of them can be used, the request ends instead.
    pub fn begin_pass(&mut self, unreachable: Option<Error>) -> RetryAction<T> {
        (self.refusal, self.has_waited) = (None, false);
        match unreachable {
            Some(error) => RetryAction::Return(self.unknown.take().unwrap_or(Err(error))),
            None => RetryAction::Send,
        }
    }

    /// Takes the outcome of one copy, and decides the next step. `is_unreachable` says whether no server can be used
    /// any more.
    pub fn end_copy(
        &mut self,
        outcome: AttemptOutcome<T>,
        has_waited: bool,
        is_unreachable: impl Fn() -> bool,
    ) -> RetryAction<T> {
        let (rule, tries_all) = (self.rule, self.rule.retry == RetryPolicy::EachServerOnce);
        debug_assert!(
            rule.is_repeatable() || self.unknown.is_none(),
            "R3: a write without an id was repeated after it may have been done"
        );
        self.has_waited = has_waited;
        // Remember what the client may have to be told, and find which further copies this outcome allows.
        let allowed = match outcome {
            AttemptOutcome::Done(response) => {
                probe!(self.unknown.is_some(), "a second copy of a forwarded write succeeds");
                return RetryAction::Return(Ok(response));
            }
            AttemptOutcome::TryAnother(refusal) => self.note(refusal, RetryAllowance::MorePasses),
            AttemptOutcome::Interrupted(error) => {
                probe!(has_waited, "a forwarded blocking query loses its server");
                self.note(Err(error), RetryAllowance::MorePasses)
            }
            AttemptOutcome::Unreachable(refusal) => self.note(refusal, RetryAllowance::ThisPass),
            // A harmless request ends with its first refusal, because its open copies cannot change the outcome.
            AttemptOutcome::Refused(refusal) if rule.harmless && !tries_all => return RetryAction::Return(refusal),
            AttemptOutcome::Refused(refusal) => {
                self.refusal = Some(refusal);
                if tries_all { RetryAllowance::ThisPass } else { RetryAllowance::Nothing }
            }
            AttemptOutcome::Unknown(response) => {
                probe!("a server does not know the outcome of a forwarded write");
                self.unknown = Some(response);
                RetryAllowance::Nothing
            }
            AttemptOutcome::Lost(error) => {
                probe!(rule.has_id, "a forwarded write with a request id loses its response");
                probe!(!rule.is_repeatable(), "a forwarded write without a request id loses its response");
                self.unknown = Some(Err(error));
                if rule.is_repeatable() { RetryAllowance::MorePasses } else { RetryAllowance::Nothing }
            }
        };
        // The strictest outcome so far counts. A body that was streamed cannot be sent again.
        self.allowance =
            if rule.whole && !is_unreachable() { self.allowance.min(allowed) } else { RetryAllowance::Nothing };
        if self.allowance == RetryAllowance::Nothing { RetryAction::AwaitOpen } else { RetryAction::Send }
    }

    /// Ends a pass, once no copy is open: begins another one, or gives up. `is_late` says that the time for passes is
    /// over.
    pub fn end_pass(&mut self, is_late: bool) -> RetryAction<T> {
        if self.allowance == RetryAllowance::MorePasses {
            // A rolling restart ends a blocking query at each server in turn, and by then the first one is back.
            if self.has_waited && std::mem::take(&mut self.has_spare_pass) {
                return RetryAction::BeginPass { after_pause: false };
            }
            if !is_late {
                return RetryAction::BeginPass { after_pause: true };
            }
        }
        // An unknown outcome goes before a refusal, because the client must learn that its write may have been done.
        RetryAction::GiveUp(self.unknown.take().or(self.refusal.take()).unwrap_or_else(|| Err(nobody())))
    }

    /// Notes why a server has not done the request, unless an earlier outcome has ended the search. Returns `allowed`
    /// unchanged.
    fn note(&mut self, refusal: Result<T>, allowed: RetryAllowance) -> RetryAllowance {
        if self.allowance > RetryAllowance::Nothing {
            self.refusal = Some(refusal);
        }
        allowed
    }
}

#[cfg(test)]
mod tests {
    use super::super::suspects::RequestRisk;
    use super::*;
    use crate::world::Instant;

    /// A request, the events of its copies and passes, and the action after each event. A result is the event that gave it.
    const TABLE: &str = "
        write         | done                            | return:done
        write         | elsewhere done                  | send return:done
        write         | elsewhere end elsewhere late    | send pause send fail:elsewhere
        write         | late                            | fail:nobody
        write         | elsewhere end late              | send pause fail:nobody
        write         | refused end                     | await fail:refused
        write         | lost end                        | await fail:lost
        write         | unknown end                     | await fail:unknown
        write         | elsewhere lost end              | send await fail:lost
        write         | unreachable elsewhere end       | send send fail:elsewhere
        write         | elsewhere! end                  | await fail:elsewhere
        write         | elsewhere end!                  | send return:down
        write id      | lost done                       | send return:done
        write id      | lost end elsewhere late         | send pause send fail:lost
        write id      | lost refused end                | send await fail:lost
        write id      | lost end!                       | send return:lost
        write id      | unknown done                    | await return:done
        write id      | unknown refused end             | await await fail:unknown
        write id      | refused elsewhere end           | await await fail:refused
        write id      | refused lost end                | await await fail:lost
        write stream  | elsewhere end                   | await fail:elsewhere
        write stream  | lost end                        | await fail:lost
        write once    | refused elsewhere end           | send send fail:elsewhere
        write once    | lost end                        | await fail:lost
        read          | refused                         | return:refused
        read          | interrupted done                | send return:done
        read          | interrupted late                | send fail:interrupted
        read          | waited late waited late         | send again send fail:waited
        read          | waited elsewhere late           | send send fail:elsewhere
        read          | unreachable waited end          | send send fail:waited
        read once     | refused interrupted end         | send send fail:interrupted
        read once     | interrupted refused done        | send send return:done";

    /// `end` and `late` end a pass. With `!`, the datacenter is unreachable from then on.
    fn play(repetition: &mut RetryState<'_, String>, event: &str) -> String {
        let (name, is_down) = (event.trim_end_matches('!'), event.ends_with('!'));
        let error = || Error::Busy(name.into());
        let outcome = match name {
            "end" | "late" => None,
            "done" => Some(AttemptOutcome::Done(name.into())),
            "elsewhere" => Some(AttemptOutcome::TryAnother(Err(error()))),
            "unreachable" => Some(AttemptOutcome::Unreachable(Err(error()))),
            "refused" => Some(AttemptOutcome::Refused(Err(error()))),
            "unknown" => Some(AttemptOutcome::Unknown(Err(error()))),
            "lost" => Some(AttemptOutcome::Lost(error())),
            "interrupted" | "waited" => Some(AttemptOutcome::Interrupted(error())),
            _ => panic!("there is no event {name}"),
        };
        let mut action = match outcome {
            Some(outcome) => repetition.end_copy(outcome, name == "waited", || is_down),
            None => repetition.end_pass(name == "late"),
        };
        if let RetryAction::BeginPass { after_pause } = action {
            action = repetition.begin_pass(is_down.then(|| Error::Busy("down".into())));
            if matches!(action, RetryAction::Send) {
                return if after_pause { "pause" } else { "again" }.into();
            }
        }
        let text = |result| match result {
            Ok(text) | Err(Error::Busy(text)) => text,
            Err(error) if error == nobody() => "nobody".into(),
            Err(error) => panic!("{error}"),
        };
        match action {
            RetryAction::Send => "send".into(),
            RetryAction::AwaitOpen => "await".into(),
            RetryAction::Return(result) => format!("return:{}", text(result)),
            RetryAction::GiveUp(result) => format!("fail:{}", text(result)),
            RetryAction::BeginPass { .. } => panic!("a pass begins twice"),
        }
    }

    #[test]
    fn a_request_is_repeated_only_if_that_does_no_harm() {
        for row in TABLE.trim().lines() {
            let [request, events, actions] = Vec::from_iter(row.split('|').map(str::trim))[..] else { panic!("{row}") };
            let rule = RetryRule {
                harmless: request.contains("read"),
                has_id: request.contains("id"),
                whole: !request.contains("stream"),
                risk: RequestRisk::default(),
                retry: if request.contains("once") {
                    RetryPolicy::EachServerOnce
                } else {
                    RetryPolicy::UntilLeaderWait
                },
                begun: Instant::default(),
            };
            let mut repetition = RetryState::new(&rule);
            assert!(matches!(repetition.begin_pass(None), RetryAction::Send));
            let played = Vec::from_iter(events.split(' ').map(|event| play(&mut repetition, event)));
            assert_eq!(played.join(" "), actions, "{row}");
        }
    }
}
