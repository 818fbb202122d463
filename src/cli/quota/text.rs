//! How the commands print prefixes and their shares of a quota.

use quorate_agent::telemetry::escape::push_escaped;

use crate::api::quota::{KeySpace, percent_used};

/// A prefix in a table. It stays on one line.
pub(super) fn prefix_cell(prefix: &str) -> String {
    if prefix.is_empty() {
        return "(all)".into();
    }
    let mut cell = String::new();
    prefix.chars().for_each(|c| push_escaped(&mut cell, c));
    cell
}

/// A prefix in a sentence.
pub(super) fn describe(space: KeySpace, prefix: &str) -> String {
    if prefix.is_empty() { format!("all of {space}") } else { format!("\"{}\" in {space}", prefix_cell(prefix)) }
}

pub(super) fn share(bytes: u64, limit: u64) -> String {
    format!("{}%", percent_used(bytes, limit))
}
