//! What an import has taken over, and what it has left out or changed.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::Serialize;

use super::fields::FieldNameTree;
use super::record::ConsulRecord;
use crate::api::duration::GoDuration;
use crate::limits::MAX_NAME;

/// The report of an import names this many kinds of problems, and for each this many examples.
const IMPORT_NOTES: usize = 100;
const IMPORT_EXAMPLES: usize = 5;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ImportReport {
    /// The number of records of each kind.
    pub imported: BTreeMap<&'static str, u64>,
    /// By a sentence that follows the count.
    pub notes: BTreeMap<String, ImportNote>,
    /// For how long a restore delays all locks, unless an operator sets another time.
    #[serde(skip)]
    pub lock_delay: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ImportNote {
    pub count: u64,
    /// The names of the first few.
    pub examples: Vec<String>,
}

/// Returns the name of a record.
type RecordNameFn<'a> = &'a dyn Fn() -> String;

impl ImportReport {
    /// [`ImportReport::count`], and the fields that an imported record loses.
    pub(super) fn record(
        &mut self,
        what: &'static str,
        (record, fields): (&ConsulRecord, &FieldNameTree),
        name: RecordNameFn<'_>,
        outcome: Result<(), String>,
    ) {
        if outcome.is_ok() {
            fields.report(record, what, name, self);
        }
        self.count(what, name, outcome);
    }

    pub(super) fn count(&mut self, what: &'static str, name: RecordNameFn<'_>, outcome: Result<(), String>) {
        match outcome {
            Ok(()) => *self.imported.entry(what).or_default() += 1,
            Err(reason) => self.note(&format!("{what} not imported: {reason}"), Some(name)),
        }
    }

    /// Counts one more record under a sentence.
    pub fn note(&mut self, sentence: &str, name: Option<&dyn Fn() -> String>) {
        let has_capacity = self.notes.len() < IMPORT_NOTES || self.notes.contains_key(sentence);
        let note =
            self.notes.entry(printable(if has_capacity { sentence } else { "more with other problems" })).or_default();
        note.count += 1;
        note.examples.extend(name.filter(|_| note.examples.len() < IMPORT_EXAMPLES).map(|name| printable(&name())));
    }
}

/// Texts of a snapshot go to terminals and logs.
fn printable(text: &str) -> String {
    text.chars().take(MAX_NAME).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

impl fmt::Display for ImportReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "This is a snapshot of Consul. It is imported with:")?;
        self.imported.iter().try_for_each(|(what, count)| writeln!(f, "{count:>9} {what}"))?;
        if !self.notes.is_empty() {
            writeln!(f, "Left out or changed:")?;
        }
        for (sentence, ImportNote { count, examples }) in &self.notes {
            let more = if *count > examples.len() as u64 { ", …" } else { "" };
            match examples.is_empty() {
                true => writeln!(f, "{count:>9} {sentence}")?,
                false => writeln!(f, "{count:>9} {sentence} ({}{more})", examples.join(", "))?,
            }
        }
        writeln!(f, "By default, no lock is granted for {} after the restore.", GoDuration::from(self.lock_delay))
    }
}
