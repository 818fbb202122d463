//! `cargo sim planted --tests`: do the ordinary tests find the bugs that they were written for?
//!
//! The patch of such a bug takes out a fix, and names the test of this fix. The test runs twice: it must pass without
//! the bug, and fail with it.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::planted::{Bug, NO_BUG, SWITCH};
use crate::workspace::Workspace;

/// The longest time for one run. Tests that wait for something give up earlier by themselves.
const LIMIT: Duration = Duration::from_secs(150);

/// Runs the tests of these bugs; returns whether each bug was found.
///
/// # Errors
/// If the copy does not build, or if a bug does not name exactly one test.
pub fn main(copy: &Workspace, bugs: &[&Bug]) -> io::Result<bool> {
    // All arguments but the name of the test. Cargo refuses a second `--lib`.
    let targets: BTreeSet<&[String]> = bugs.iter().filter_map(|bug| Some(bug.arguments.split_last()?.1)).collect();
    let mut build = copy.cargo(&[], "test");
    build.arg("--no-run").args(targets.into_iter().flatten());
    if !build.status()?.success() {
        return Err(io::Error::other("the tests do not build"));
    }
    let mut good = true;
    println!("{:<30} {:>7}  its test fails at", "bug", "seconds");
    for bug in bugs {
        let without = run(copy, NO_BUG, &bug.arguments)?;
        let began = Instant::now();
        let (found, line) = match (without, run(copy, &bug.name, &bug.arguments)?) {
            (None, Some(line)) => (true, line),
            (None, None) => (false, "MISSED".into()),
            (Some(line), _) => (false, format!("WITHOUT THE BUG: {line}")),
        };
        good &= found;
        println!("{:<30} {:>7}  {line}", bug.name, began.elapsed().as_secs());
    }
    Ok(good)
}

/// Runs a test with a bug; returns the line at which it fails, or `None` if it passes.
fn run(copy: &Workspace, bug: &str, arguments: &[String]) -> io::Result<Option<String>> {
    let began = Instant::now();
    // Also kills the agents that the test has started.
    let mut run = copy.cargo(&["timeout", "--signal=KILL", &LIMIT.as_secs().to_string()], "test");
    run.args(arguments).args(["--", "--exact", "--include-ignored"]).env(SWITCH, bug);
    let output = run.output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    // Cargo may also have spent the time waiting for another build, which says nothing about the bug.
    if began.elapsed() >= LIMIT && text.contains("\nrunning 1 test\n") {
        return Ok(Some(format!("the limit of {} s", LIMIT.as_secs())));
    }
    let Some(place) = failure(&text) else {
        let (test, errors) = (arguments.join(" "), String::from_utf8_lossy(&output.stderr));
        return Err(io::Error::other(format!("{test} is not one test that passes or fails:\n{text}{errors}")));
    };
    Ok(place.map(|place| line(&copy.root, place).unwrap_or_else(|| place.into())))
}

/// Where the only test of a run has failed, or `Some(None)` if it has passed.
fn failure(text: &str) -> Option<Option<&str>> {
    if text.contains("\ntest result: ok. 1 passed;") {
        return Some(None);
    }
    let (_, place) = text.split_once(" panicked at ")?;
    text.contains("\ntest result: FAILED. 0 passed; 1 failed;").then(|| place.lines().next())
}

/// The code at `src/a.rs:12:5:`. In the sources it has another number, because the patches add lines.
fn line(tree: &Path, place: &str) -> Option<String> {
    let mut parts = place.split(':');
    let text = fs::read_to_string(tree.join(parts.next()?)).ok()?;
    let number: usize = parts.next()?.parse().ok()?;
    Some(text.lines().nth(number.checked_sub(1)?)?.trim().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_test_that_ran_to_its_end_counts() {
        let end = |text: &str| {
            let text = format!("\nrunning some tests\n{text} 0 ignored; 9 filtered out");
            failure(&text).map(|place| place.map(String::from))
        };
        let panic = "thread 'a::b' (7) panicked at src/a.rs:12:5:\nassertion failed: b\n";
        assert_eq!(end("test result: ok. 1 passed; 0 failed;"), Some(None));
        let failed = end(&format!("{panic}test result: FAILED. 0 passed; 1 failed;"));
        assert_eq!(failed, Some(Some("src/a.rs:12:5:".into())));
        for other in ["test result: ok. 0 passed; 0 failed;", "test result: ok. 12 passed; 0 failed;", panic, ""] {
            assert_eq!(end(other), None, "{other}");
        }
    }

    #[test]
    fn the_line_of_a_panic_is_shown() {
        let tree = crate::workspace::simulator();
        assert_eq!(line(&tree, "planted/switch.rs:13:1:").as_deref(), Some("pub fn on(bug: &'static str) -> bool {"));
        assert_eq!(line(&tree, "/rustc/1234/library/core/src/none.rs:6:1:"), None);
    }
}
