//! Rollouts: which hosts must apply a revision or a draft, and what has become of each (C6).
//!
//! A rollout expects the hosts that report now, and those that have dropped out since its revision (`incidents.rs`). So
//! every write of a key has a rollout, and no write costs more because hosts follow it.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use super::incidents::Incident;
use super::{FolderDraft, ReportRow, RolloutReport, escaped, row_key, split};
use crate::api::rollout::HostState;
use crate::state::table::{Table, TableRow};
use crate::state::{Key, State};

/// A host of a rollout.
pub struct ExpectedHost<'a> {
    /// The folder that it follows.
    pub prefix: Key,
    pub host: String,
    pub state: HostState,
    /// The report that decides its state.
    pub row: &'a ReportRow,
}

/// The folders under a prefix that have rows, in a table whose keys are [`row_key`]s.
fn folders_under<'a, R: TableRow>(table: &'a Table<R>, prefix: &[u8]) -> impl Iterator<Item = Key> + use<'a, R> {
    let prefix = escaped(prefix);
    let first_after = move |after: Option<&[u8]>| table.prefix(&prefix, after).next().map(|(key, _)| split(key).0);
    // No text has the byte 255.
    iter::successors(first_after(None), move |last| first_after(Some(row_key(last.as_bytes(), &[u8::MAX]).as_bytes())))
}

/// The same with the folders above the prefix.
fn folders_around<'a, R: TableRow>(table: &'a Table<R>, prefix: &[u8]) -> impl Iterator<Item = Key> + use<'a, R> {
    let mut above = Vec::new();
    let mut length = 0;
    while length < prefix.len()
        && let Some((key, _)) = table.prefix(&escaped(&prefix[..length]), None).next()
    {
        // A folder above that is shorter than the common part would have come first.
        let first = split(key).0;
        let common = first.as_bytes().iter().zip(prefix).take_while(|(a, b)| a == b).count();
        if common == first.as_bytes().len() && common < prefix.len() {
            above.push(first);
        }
        length = common + 1;
    }
    above.into_iter().chain(folders_under(table, prefix))
}

/// The state of a host that has reported on the revision.
fn result(report: &RolloutReport) -> HostState {
    if report.error.is_empty() { HostState::Applied } else { HostState::Failed }
}

impl State {
    /// The drafts of the folders that overlap a prefix.
    pub fn drafts_around<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = &'a FolderDraft> + use<'a> {
        let heads = &self.folders.drafts.heads;
        let rows = folders_around(heads, prefix).flat_map(|folder| heads.under(row_key(folder.as_bytes(), b"")));
        rows.map(|(_, draft)| &**draft)
    }

    /// Whether a draft belongs to this folder, or changes one of its keys.
    pub fn draft_affects(&self, draft: &FolderDraft, folder: &Key) -> bool {
        let edits = [&draft.id.to_be_bytes(), folder.as_bytes()].concat();
        draft.prefix == *folder || self.folders.drafts.edits.count(&edits) > 0
    }

    /// The hosts that must apply a published revision of a folder.
    pub fn rollout(&self, prefix: &Key, revision: u64) -> Vec<ExpectedHost<'_>> {
        let hosts = |folder: Key| self.hosts_of_revision(&folder, prefix.max(&folder).as_bytes(), revision);
        self.followed_folders(prefix).into_iter().flat_map(hosts).collect()
    }

    /// The canaries of a draft: those that have reported on it, and those that its filter `selects` by their names.
    pub fn draft_rollout(&self, draft: &FolderDraft, selects: &dyn Fn(&str) -> bool) -> Vec<ExpectedHost<'_>> {
        let has_draft = |report: &RolloutReport| report.draft == draft.name && report.revision == draft.revision;
        let hosts = |folder: Key| {
            let runs_draft = self.runs_draft(&folder);
            let state = |host: &str, report: &RolloutReport| match &*report.draft {
                _ if has_draft(report) => Some(result(report)),
                name if (name != draft.name || runs_draft(report)) && !selects(host) => None,
                // A host takes the newest draft that selects it.
                _ if runs_draft(report) && report.revision > draft.revision => Some(HostState::Canary),
                _ => Some(HostState::Behind),
            };
            self.expected_hosts(&folder, draft.revision, &state, &has_draft)
        };
        let folders = self.followed_folders(&draft.prefix).into_iter();
        folders.filter(|folder| self.draft_affects(draft, folder)).flat_map(hosts).collect()
    }

    /// The folders whose newest revision some hosts have rejected or dropped out of, with the number of these hosts.
    pub fn failed_rollouts(&self) -> impl Iterator<Item = (Key, usize)> {
        folders_under(&self.folders.incidents.rows, b"").filter_map(|folder| {
            let revision = self.folder_revision(folder.as_bytes());
            self.incidents_since(&folder, revision).next()?;
            let hosts = self.hosts_of_revision(&folder, folder.as_bytes(), revision);
            let failed = hosts.iter().filter(|host| matches!(host.state, HostState::Failed | HostState::Lost)).count();
            (failed > 0).then_some((folder, failed))
        })
    }

    fn followed_folders(&self, prefix: &Key) -> BTreeSet<Key> {
        let reported = folders_around(&self.folders.reports.rows, prefix.as_bytes());
        reported.chain(folders_around(&self.folders.incidents.rows, prefix.as_bytes())).collect()
    }

    /// Whether a report on a folder is about a stored draft. Drafts of overlapping folders can have the same name.
    pub(super) fn runs_draft<'a>(&'a self, folder: &Key) -> impl Fn(&RolloutReport) -> bool + use<'a> {
        let drafts = self.drafts_around(folder.as_bytes()).filter(|draft| self.draft_affects(draft, folder));
        let names = BTreeMap::from_iter(drafts.map(|draft| (draft.revision, &draft.name)));
        move |report| names.get(&report.revision).is_some_and(|name| **name == report.draft)
    }

    fn incidents_since<'a>(&'a self, folder: &Key, revision: u64) -> impl Iterator<Item = &'a Incident> + use<'a> {
        let prefix = row_key(folder.as_bytes(), b"");
        self.folders.incidents.rows.newer(prefix.as_bytes(), revision.saturating_sub(1)).map(|(_, row)| &**row)
    }

    /// The hosts of one folder. `shared` is the prefix of those of its keys that belong to the rollout.
    fn hosts_of_revision(&self, folder: &Key, shared: &[u8], revision: u64) -> Vec<ExpectedHost<'_>> {
        // A host with an older revision is not behind if none of these keys has changed since.
        let rows = self.reports(folder.as_bytes()).map(|(_, row)| row);
        let rows = rows.chain(self.incidents_since(folder, revision).map(|incident| &incident.last));
        let mut older = Vec::from_iter(rows.map(|row| row.report.revision).filter(|reported| *reported < revision));
        older.sort_unstable();
        older.dedup();
        let sufficient =
            older.get(older.partition_point(|reported| !self.is_unchanged(shared, *reported))).unwrap_or(&revision);

        let runs_draft = self.runs_draft(folder);
        let state = |_: &str, report: &RolloutReport| match &*report.draft {
            "" if report.revision >= *sufficient => Some(result(report)),
            _ if runs_draft(report) => Some(HostState::Canary),
            _ => Some(HostState::Behind),
        };
        // While the revision is the newest one, the last report of a host is the whole truth.
        let is_past = !self.is_unchanged(shared, revision);
        let is_failure = |report: &RolloutReport| is_past && report.draft.is_empty() && report.revision == revision;
        self.expected_hosts(folder, revision, &state, &is_failure)
    }

    /// Joins the reports of one folder with its incidents. A host without a `state` is not expected, and `is_failure`
    /// selects the failures that belong to the rollout.
    fn expected_hosts(
        &self,
        folder: &Key,
        revision: u64,
        state: &dyn Fn(&str, &RolloutReport) -> Option<HostState>,
        is_failure: &dyn Fn(&RolloutReport) -> bool,
    ) -> Vec<ExpectedHost<'_>> {
        let mut hosts = BTreeMap::new();
        for (host, row) in self.reports(folder.as_bytes()) {
            hosts.extend(state(row.own_name(&host), &row.report).map(|state| (host, (state, row))));
        }
        for Incident { host, is_dropout, last, .. } in self.incidents_since(folder, revision) {
            let state = match state(last.own_name(host), &last.report) {
                _ if !is_dropout => is_failure(&last.report).then_some(HostState::Failed),
                None | Some(HostState::Applied) => None,
                Some(HostState::Failed) => Some(HostState::Failed),
                Some(_) => Some(HostState::Lost),
            };
            // A current report has the whole error.
            if !matches!(hosts.get(host), Some((HostState::Failed, _))) {
                hosts.extend(state.map(|state| (host.clone(), (state, last))));
            }
        }
        hosts
            .into_iter()
            .map(|(host, (state, row))| ExpectedHost { prefix: folder.clone(), host, state, row })
            .collect()
    }
}
