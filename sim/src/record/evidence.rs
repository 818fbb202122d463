//! What a run has shown: the history with its times, the restores, and the alarms.

use std::time::Duration;

use super::history::{Call, History, OperationId, Outcome};
use super::player::RecordedClient;
use super::restores::RestoreHistory;
use crate::trace;

/// Something that must not be.
#[derive(Debug, Clone)]
pub struct Alarm {
    /// The workload or the audit that has raised it, if there is one.
    pub source: Option<&'static str>,
    /// Who found it.
    pub checker: &'static str,
    /// What it is.
    pub text: String,
    /// When it was seen, if that was at some time.
    pub at: Option<Duration>,
}

/// What a run has shown, for those who check it and those who draw it.
#[derive(Debug, Default)]
pub struct RunEvidence {
    /// What was done to registers, with times.
    pub recorder: HistoryRecorder,
    /// Restores of backups.
    pub restores: RestoreHistory,
}

/// The history while it is written: it numbers the events of all clients.
#[derive(Debug, Default)]
pub struct HistoryRecorder {
    history: History,
    /// Virtual time of each event, by its number: the first is 1.
    times: Vec<Duration>,
}

impl HistoryRecorder {
    /// A client is about to send an operation.
    pub fn begin(&mut self, client: RecordedClient, key: &str, call: Call) -> OperationId {
        self.times.push(trace::now());
        self.history.invoke(self.times.len() as u64, client, key, call)
    }

    /// The client knows what came of it. Of an unknown outcome nothing is written: it may come true at any later time.
    pub fn end(&mut self, id: OperationId, outcome: Outcome) {
        self.times.push(trace::now());
        if outcome != Outcome::Unknown {
            self.history.complete(self.times.len() as u64, id, outcome);
        }
    }

    /// Names values that a restore brought back.
    pub(crate) fn rename(&mut self, restores: &RestoreHistory) {
        self.history.rename(|register, found| restores.rename(register, found));
    }

    /// What was written.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// Virtual time of an event of the history.
    pub fn time_of(&self, event: u64) -> Duration {
        self.times.get(event.saturating_sub(1) as usize).copied().unwrap_or_default()
    }
}
