//! The lines in which two texts differ, for the command line and the web UI.

use std::time::Duration;

use similar::TextDiff;

/// How long the search for the smallest difference of two texts may take.
const DIFF_TIME: Duration = Duration::from_secs(1);

/// After `DIFF_TIME` it marks more lines as changed than it has to, but never fewer.
pub fn diff_lines<'a>(before: &'a str, after: &'a str) -> TextDiff<'a, 'a, str> {
    TextDiff::configure().timeout(DIFF_TIME).diff_lines(before, after)
}
