//! What a rollout must remember after a report is replaced or has ended: who has failed, and who has dropped out.
//!
//! A host has at most one dropout, one failure with the published keys, and one failure for each draft.

use serde::{Deserialize, Serialize};

use super::{ReportRow, RolloutReport, row_key, split};
use crate::limits::{INCIDENTS_PER_CLIENT, MAX_INCIDENTS};
use crate::state::index::{OrdMap, OrdSet};
use crate::state::table::{Table, TableRow, id};
use crate::state::{CommandExecution, Key, State, WatchSubject};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct Incident {
    pub host: String,
    /// Otherwise it is a failure.
    pub is_dropout: bool,
    pub last: ReportRow,
    /// The revision of the store at which it happened.
    revision: u64,
}

impl TableRow for Incident {
    const TABLE: u8 = id::INCIDENTS;

    fn changed(&self) -> u64 {
        self.revision
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct RolloutIncidentTable {
    /// By prefix, host and kind.
    pub rows: Table<Incident>,
    // Derived from the rows, not stored.
    by_client: OrdMap<String, OrdSet<(u64, Key)>>,
    by_age: OrdSet<(u64, Key)>,
}

/// It is also the beginning of the keys of the host's failures. No name has a control character.
fn dropout_key(prefix: &Key, host: &str) -> Key {
    row_key(prefix.as_bytes(), format!("{host}\0").as_bytes())
}

/// Only its revision identifies a draft, because a host can follow several folders at once.
fn failure_key(prefix: &Key, host: &str, report: &RolloutReport) -> Key {
    let draft = if report.draft.is_empty() { String::new() } else { format!("{} {}", report.revision, report.draft) };
    row_key(prefix.as_bytes(), format!("{host}\0\0{draft}").as_bytes())
}

impl RolloutIncidentTable {
    pub fn load(&mut self, key: Key, row: Incident) {
        self.by_client.entry(row.last.client.clone()).or_default().insert((row.revision, key.clone()));
        self.by_age.insert((row.revision, key.clone()));
        self.rows.insert(key, row);
    }

    fn remove(&mut self, key: &Key, step: &mut CommandExecution<'_>) {
        let Some(row) = self.rows.remove(key.as_bytes()) else { return };
        let position = (row.revision, key.clone());
        self.by_age.remove(&position);
        match self.by_client.get_mut(&row.last.client) {
            Some(positions) if positions.len() > 1 => drop(positions.remove(&position)),
            _ => drop(self.by_client.remove(&row.last.client)),
        }
        step.touch(WatchSubject::Report, split(key).0);
    }

    /// At a limit, the oldest incident goes, because a refusal would hide the newest.
    fn insert(&mut self, key: Key, row: Incident, step: &mut CommandExecution<'_>) {
        self.remove(&key, step);
        let positions =
            self.by_client.get(&row.last.client).filter(|positions| positions.len() >= INCIDENTS_PER_CLIENT);
        let full = positions.or((self.rows.len() >= MAX_INCIDENTS).then_some(&self.by_age));
        if let Some((_, oldest)) = full.and_then(|rows| rows.get_min()).cloned() {
            self.remove(&oldest, step);
        }
        self.load(key, row);
    }
}

impl State {
    /// Follows a report that differs from the host's last one.
    pub(super) fn track_report(&mut self, prefix: &Key, host: &str, row: &ReportRow, step: &mut CommandExecution<'_>) {
        let RolloutReport { revision, draft, error } = &row.report;
        if !draft.is_empty() && !error.is_empty() {
            for key in self.failures_of_former_drafts(prefix, host) {
                self.folders_mut().incidents.remove(&key, step);
            }
        }
        let incidents = &mut self.folders_mut().incidents;
        incidents.remove(&dropout_key(prefix, host), step);
        if !error.is_empty() {
            return self.record_incident(prefix, host, false, row, step);
        }
        // A successful retry ends a failure. A later published revision does not: the failure is part of its past.
        let key = failure_key(prefix, host, &row.report);
        let failed = incidents.rows.get(key.as_bytes()).map(|failure| failure.last.report.revision);
        if failed == Some(*revision) {
            incidents.remove(&key, step);
        }
    }

    fn failures_of_former_drafts(&self, prefix: &Key, host: &str) -> Vec<Key> {
        let runs_draft = self.runs_draft(prefix);
        let is_former = |report: &RolloutReport| !report.draft.is_empty() && !runs_draft(report);
        let failures = self.folders.incidents.rows.under(dropout_key(prefix, host)).filter(|(_, row)| !row.is_dropout);
        failures.filter(|(_, row)| is_former(&row.last.report)).map(|(key, _)| key.clone()).collect()
    }

    /// Follows the end of a report. A host that leaves with nothing to apply leaves no trace.
    pub(super) fn track_departure(
        &mut self,
        prefix: &Key,
        host: &str,
        last: &ReportRow,
        step: &mut CommandExecution<'_>,
    ) {
        let RolloutReport { revision, draft, error } = &last.report;
        let is_current = draft.is_empty() && error.is_empty() && *revision >= self.folder_revision(prefix.as_bytes());
        if !is_current || self.drafts_around(prefix.as_bytes()).next().is_some() {
            self.record_incident(prefix, host, true, last, step);
        }
    }

    fn record_incident(
        &mut self,
        prefix: &Key,
        host: &str,
        is_dropout: bool,
        last: &ReportRow,
        step: &mut CommandExecution<'_>,
    ) {
        let fits = self.check_name_fits(&self.folders.incidents.rows, prefix).is_ok();
        if !self.semantics().records_incidents() || !fits {
            return;
        }
        let key = if is_dropout { dropout_key(prefix, host) } else { failure_key(prefix, host, &last.report) };
        let mut last = last.clone();
        last.report = last.report.shortened();
        let incident = Incident { host: host.into(), is_dropout, last, revision: step.revision };
        self.folders_mut().incidents.insert(key, incident, step);
    }

    pub(super) fn has_incidents(&self, prefix: &Key, host: &str) -> bool {
        self.folders.incidents.rows.under(dropout_key(prefix, host)).next().is_some()
    }

    pub(super) fn forget_incidents(&mut self, prefix: &Key, host: &str, step: &mut CommandExecution<'_>) {
        step.touch(WatchSubject::Report, prefix.clone());
        let incidents = &mut self.folders_mut().incidents;
        for (key, _) in incidents.rows.clone().under(dropout_key(prefix, host)) {
            incidents.remove(key, step);
        }
    }
}
