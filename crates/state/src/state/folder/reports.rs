//! What each host has applied of a folder. A report ends when its host stops repeating it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{check_name, row_key, split};
use crate::limits::{DUE_KEYS, MAX_NAME, MAX_REPORT_ERROR, MAX_REPORTS, REPORT_TTL, REPORTS_PER_CLIENT};
use crate::state::index::{OrdMap, OrdSet};
use crate::state::kv::check_length;
use crate::state::refusal::{Entity, Refusal, Result};
use crate::state::table::{Table, TableRow, id};
use crate::state::{CommandExecution, Key, LogTime, State, WatchSubject};

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RolloutReport {
    /// That of the folder, or of the draft.
    pub revision: u64,
    pub draft: String,
    /// Empty if the host has applied the revision.
    pub error: String,
}

impl RolloutReport {
    pub(super) fn shortened(&self) -> RolloutReport {
        RolloutReport { error: self.error[..self.error.floor_char_boundary(MAX_NAME)].into(), ..self.clone() }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportRow {
    pub report: RolloutReport,
    /// When it was last sent, in milliseconds since 1970.
    pub time: u64,
    pub(super) client: String,
    until: LogTime,
    /// The process that has sent it, or 0.
    #[serde(default)]
    pub(super) instance: u64,
}

impl TableRow for ReportRow {
    const TABLE: u8 = id::REPORTS;
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct RolloutReportTable {
    /// By prefix and host.
    pub rows: Table<ReportRow>,
    // Derived from the rows, not stored.
    by_end: OrdSet<(LogTime, Key)>,
    counts: OrdMap<String, usize>,
}

impl RolloutReportTable {
    pub fn load(&mut self, key: Key, row: ReportRow) {
        self.by_end.insert((row.until, key.clone()));
        *self.counts.entry(row.client.clone()).or_default() += 1;
        self.rows.insert(key, row);
    }

    pub fn remove(&mut self, key: &Key) -> Option<Arc<ReportRow>> {
        let row = self.rows.remove(key.as_bytes())?;
        self.by_end.remove(&(row.until, key.clone()));
        match self.counts.get_mut(&row.client) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.counts.remove(&row.client)),
        }
        Some(row)
    }

    pub fn next_end(&self) -> Option<LogTime> {
        self.by_end.get_min().map(|(until, _)| *until)
    }
}

impl State {
    pub(super) fn expire_reports(&mut self, step: &mut CommandExecution<'_>) {
        let due = self.folders.reports.by_end.iter().take_while(|(until, _)| *until <= step.time);
        for key in Vec::from_iter(due.take(DUE_KEYS).map(|(_, key)| key.clone())) {
            self.end_report(&key, step);
        }
    }

    fn end_report(&mut self, key: &Key, step: &mut CommandExecution<'_>) {
        let Some(last) = self.folders_mut().reports.remove(key) else { return };
        let (prefix, host) = split(key);
        self.track_departure(&prefix, &String::from_utf8_lossy(host), &last, step);
        step.touch(WatchSubject::Report, prefix);
    }

    /// The reports about exactly this prefix, by host.
    pub fn reports<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = (String, &'a ReportRow)> + use<'a> {
        let rows = self.folders.reports.rows.under(row_key(prefix, b""));
        rows.map(|(key, row)| (String::from_utf8_lossy(split(key).1).into_owned(), &**row))
    }

    /// A report that is only repeated takes no revision, and wakes nobody.
    pub(super) fn report(
        &mut self,
        prefix: &Key,
        host: &str,
        instance: u64,
        report: Option<&RolloutReport>,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        check_length(prefix)?;
        check_name(Entity::Host, host)?;
        let (key, until) = (row_key(prefix.as_bytes(), host.as_bytes()), step.time + REPORT_TTL);
        if let Some(RolloutReport { revision, .. }) = report {
            // The host would count as up to date in every rollout until then.
            let newest = self.revision().max(1);
            if *revision > newest {
                return Err(Refusal::ReportFromFuture { revision: *revision, newest });
            }
            self.check_name_fits(&self.folders.reports.rows, prefix)?;
            self.wake_at(until, step);
        }
        // A refusal would hide that the host has failed.
        let shortened =
            report.filter(|_| self.takes_only_short_rows(&self.folders.reports.rows)).map(RolloutReport::shortened);
        let Some(report) = shortened.as_ref().or(report) else {
            self.end_report(&key, step);
            return Ok(());
        };
        let reports = &mut self.folders_mut().reports;
        let is_new = reports.remove(&key).is_none_or(|old| old.report != *report);
        if report.error.len() > MAX_REPORT_ERROR || report.draft.len() > MAX_NAME {
            return Err(Refusal::ReportTooLarge);
        }
        let stamp = step.stamp.clone().unwrap_or_default();
        let client = stamp.client();
        if reports.rows.len() >= MAX_REPORTS || reports.counts.get(&client).is_some_and(|n| *n >= REPORTS_PER_CLIENT) {
            return Err(Refusal::TooManyReports);
        }
        let row = ReportRow { report: report.clone(), time: stamp.time, client, until, instance };
        if is_new {
            step.touch(WatchSubject::Report, prefix.clone());
            self.track_report(prefix, host, &row, step);
        }
        self.folders_mut().reports.load(key, row);
        Ok(())
    }
}
