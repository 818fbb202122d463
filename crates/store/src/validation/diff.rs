//! The lines in which two texts differ, for the command line and the web UI.

use similar::TextDiff;

use crate::limits;

/// After `limits::DIFF_TIME` it marks more lines as changed than it has to, but never fewer.
pub fn diff_lines<'a>(before: &'a str, after: &'a str) -> TextDiff<'a, 'a, str> {
    TextDiff::configure().timeout(limits::DIFF_TIME).diff_lines(before, after)
}
