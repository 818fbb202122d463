//! Tests the register with a clock that the test moves.

use super::ProblemKind::{PermissionDenied, RenewalFailed, ServerUnreachable, UnknownToken};
use super::*;
use crate::world::{Sleep, WallTime};

#[derive(Default)]
struct ManualClock(Mutex<Instant>);

impl Clock for ManualClock {
    fn now(&self) -> Instant {
        *self.0.locked()
    }

    fn wall(&self) -> WallTime {
        WallTime(0)
    }

    fn sleep_until(&self, _: Instant) -> Sleep {
        Box::pin(std::future::pending())
    }
}

/// A register, and a function that lets time pass.
fn register() -> (Problems, impl Fn(Duration)) {
    let clock = Arc::new(ManualClock::default());
    (Problems::new(clock.clone()), move |time| {
        let later = clock.now() + time;
        *clock.0.locked() = later;
    })
}

fn subjects(problems: &Problems) -> Vec<String> {
    problems.list().into_iter().map(|problem| problem.subject).collect()
}

#[test]
fn an_event_ends_by_itself_and_a_condition_when_it_is_resolved() {
    let (problems, pass) = register();
    problems.report(UnknownToken, "client", "");
    problems.report(RenewalFailed, "file", "");
    assert_eq!(subjects(&problems), ["client", "file"]);
    pass(limits::PROBLEM_TTL);
    assert_eq!(subjects(&problems), ["file"]);
    problems.replace(RenewalFailed, [("other".into(), String::new())]);
    assert_eq!(subjects(&problems), ["other"]);
    problems.resolve(RenewalFailed, "other");
    assert_eq!(problems.list(), []);
}

#[test]
fn a_failure_is_a_problem_only_if_it_is_sustained() {
    let (problems, pass) = register();
    problems.report(ServerUnreachable, "a", "refused");
    pass(limits::PROBLEM_DELAY);
    assert_eq!(problems.list(), []);
    problems.report(ServerUnreachable, "a", "no\nroute");
    let problem = &problems.list()[0];
    assert_eq!((&*problem.cause, problem.age, problem.reports), ("no route", limits::PROBLEM_DELAY, 2));
    problems.resolve(ServerUnreachable, "a");
    problems.report(ServerUnreachable, "a", "refused");
    assert_eq!(problems.list(), []);
}

#[test]
fn a_flood_is_bounded_in_entries_and_lines_and_hides_no_other_kind() {
    let (problems, pass) = register();
    let logged = |kind| problems.section(kind).locked().entries.values().filter(|entry| entry.logged.is_some()).count();
    (0..1000).for_each(|client| problems.report(UnknownToken, client, ""));
    assert_eq!(problems.list().len(), limits::PROBLEM_SUBJECTS + 1);
    assert_eq!(logged(UnknownToken), limits::PROBLEM_LOG_LINES);

    (0..=limits::PROBLEM_LOG_LINES).for_each(|file| problems.report(RenewalFailed, file, ""));
    assert_eq!(logged(RenewalFailed), limits::PROBLEM_LOG_LINES);
    pass(limits::PROBLEM_LOG_WINDOW);
    problems.sweep();
    assert_eq!(logged(RenewalFailed), limits::PROBLEM_LOG_LINES + 1);
}

#[test]
fn a_client_with_many_refusals_is_logged_again_but_hides_no_other_client() {
    let (problems, pass) = register();
    let logged = |client: &str| problems.section(PermissionDenied).locked().entries[client].logged_cause.clone();
    let noisy = ["a", "b", "c", "d"];
    for round in 0..3 {
        for key in 0..100 {
            noisy.iter().for_each(|client| problems.report(PermissionDenied, client, format!("{round}/{key}")));
        }
        assert!(logged("a").ends_with(&format!("{round}/0")));
        pass(limits::PROBLEM_UPDATE);
    }
    problems.sweep();
    assert_eq!(
        [logged("a"), logged("d")],
        ["2/96; 2/97; 2/98; 2/99", "1/97; 1/98; 1/99; 2/0"],
        "the updates have used up their quota"
    );
    problems.report(PermissionDenied, "quiet", "its key");
    assert_eq!(logged("quiet"), "its key");
    assert!(problems.list().iter().all(|problem| problem.is_transient));
}

#[test]
fn a_needless_refusal_hides_no_needed_one_and_old_clients_hide_no_new_one() {
    let (problems, pass) = register();
    for client in 0..2 * limits::PROBLEM_SUBJECTS {
        problems.report(PermissionDenied, client, "some key");
        pass(Duration::from_millis(1));
    }
    ["probe", "needed", "probe"].iter().for_each(|key| problems.report(PermissionDenied, "new", key));
    let listed = problems.list();
    assert_eq!(listed.len(), limits::PROBLEM_SUBJECTS);
    assert!(
        listed.iter().any(|problem| (&*problem.subject, &*problem.cause) == ("new", "probe; needed")),
        "{listed:?}"
    );
}
