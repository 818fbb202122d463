//! What a workload shows on the timeline of `--report`.

use std::time::Duration;

/// A row of the timeline, below those of servers and faults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// What stands before it.
    pub name: String,
    /// What is in it.
    pub marks: Vec<Mark>,
}

/// Something that a client did or believed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mark {
    /// Since when.
    pub from: Duration,
    /// Until when.
    pub until: Duration,
    /// What kind of thing it is.
    pub ink: Ink,
    /// What a pointer over it shows.
    pub title: String,
    /// Whether it proves a violation.
    pub is_proof: bool,
}

/// A kind of mark. The page says what each colour means that is in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ink {
    /// What it means.
    pub name: &'static str,
    /// A colour of CSS.
    pub color: &'static str,
}
