//! What a workload shows on the timeline of `--report`.

use std::time::Duration;

/// A row of the timeline, below those of servers and faults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimelineRow {
    /// What stands before it.
    pub name: String,
    /// What is in it.
    pub marks: Vec<TimelineMark>,
}

/// Something that a client did or believed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimelineMark {
    /// Since when.
    pub from: Duration,
    /// Until when.
    pub until: Duration,
    /// What kind of thing it is.
    pub ink: MarkStyle,
    /// What a pointer over it shows.
    pub title: String,
    /// Whether it proves a violation.
    pub is_proof: bool,
}

/// A kind of mark. The page says what each colour means that is in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MarkStyle {
    /// What it means.
    pub name: &'static str,
    /// A colour of CSS.
    pub color: &'static str,
}
