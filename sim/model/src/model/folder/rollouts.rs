//! Reports, canaries and rollouts (C6, docs/reference/folders.md).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::routes::edits;
use crate::expected::{ExpectedResponse, Refusable, ok, require, status};
use crate::model::permissions::Level;
use crate::model::{Model, ModelPast, Permissions, rows};
use crate::request::{Request, number, text};

const OPT_IN: &str = "Meta.QuorateCanary == yes and ";

/// By folder and name, each with its state. `None` where the manual allows several.
type Hosts<'a> = BTreeMap<(&'a str, &'a str), Option<&'static str>>;

fn overlap(a: &str, b: &str) -> bool {
    a.starts_with(b) || b.starts_with(a)
}

/// The folder and the host in the key of a row.
fn host_of(key: &str) -> (&str, &str) {
    let mut parts = key.split('\0');
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

fn result(report: &Value) -> &'static str {
    if report["Error"] == "" { "applied" } else { "failed" }
}

fn is_about(report: &Value, draft: &Value) -> bool {
    report["Draft"] == draft["Draft"] && report["Revision"] == draft["Revision"]
}

fn affects(draft: &Value, folder: &str) -> bool {
    draft["Prefix"] == folder || edits(draft).any(|(key, _)| key.starts_with(folder))
}

/// The generator's filters compare either the name or the zone.
fn names(draft: &Value, host: &str) -> bool {
    text(&draft["Canary"]).ends_with(&format!("Host == {host:?}"))
}

/// Whether a filter can give a draft to hosts that have not requested it.
pub(super) fn is_unlimited(filter: &str) -> bool {
    !filter.is_empty() && !filter.starts_with(OPT_IN)
}

impl Model {
    /// Stores a report, or ends it.
    pub(super) fn set_report(&mut self, key: &str, report: Option<&Value>) {
        let last_change = self.last_change(host_of(key).0);
        let folders = &mut self.tables.folders;
        let old = folders.reports.remove(key);
        folders.reports.extend(report.map(|report| (key.into(), report.clone().into())));
        if old.as_deref() == report {
            return;
        }
        let mut row = report.or(old.as_deref()).cloned().unwrap_or_default();
        row["At"] = self.revision.into();
        let revision = number(&row["Revision"]);
        if report.is_none() {
            row["WasCurrent"] = (row["Draft"] == "" && row["Error"] == "" && revision >= last_change).into();
            folders.dropouts.insert(key.into(), row.into());
            return;
        }
        folders.dropouts.remove(key);
        let failure = format!("{key}\0{}\0{}", text(&row["Draft"]), if row["Draft"] == "" { 0 } else { revision });
        let failed = folders.failures.get(&failure).map(|failure| number(&failure["Revision"]));
        if row["Error"] != "" {
            folders.failures.insert(failure, row.into());
        } else if failed == Some(revision) {
            folders.failures.remove(&failure);
        }
    }

    pub(super) fn retire_host(&mut self, key: &str) {
        self.tables.folders.dropouts.remove(key);
        self.tables.folders.failures.retain(|failed, _| host_of(failed) != host_of(key));
    }

    /// The draft that the host of a request gets, or null.
    pub(super) fn canary_draft(&self, request: &Request) -> &Value {
        let selects = |draft: &&Value| match (text(&draft["Canary"]), request.get("host"), request.get("host-meta")) {
            ("", ..) | (_, None, _) => false,
            (filter, _, meta) if filter.starts_with(OPT_IN) && meta != Some("QuorateCanary:yes") => false,
            (filter, _, meta) if filter.starts_with("Meta.zone") => meta == Some("zone:1"),
            (_, Some(host), _) => names(draft, host),
        };
        let drafts = rows(&self.tables.folders.drafts).filter(|draft| affects(draft, &request.name)).filter(selects);
        drafts.max_by_key(|draft| number(&draft["Revision"])).unwrap_or(&Value::Null)
    }

    pub(super) fn check_canaries(&self, request: &Request, draft: &Value) -> Refusable<()> {
        let has_failed = || self.canaries(draft).values().any(|state| *state == Some("failed"));
        require(request.has("force") || text(&draft["Canary"]).is_empty() || !has_failed(), 409)
    }

    /// The state of a host without the revision. Only drafts after `since` excuse it.
    fn lag(&self, folder: &str, report: &Value, since: u64) -> &'static str {
        let runs = |draft: &Value| is_about(report, draft) && number(&draft["Revision"]) > since;
        if rows(&self.tables.folders.drafts).any(|draft| runs(draft) && affects(draft, folder)) {
            "canary"
        } else {
            "behind"
        }
    }

    /// The hosts that report or have dropped out since a revision, with their last reports.
    fn followers(&self, since: u64) -> impl Iterator<Item = ((&str, &str), &Value)> {
        let folders = &self.tables.folders;
        let dropouts = folders.dropouts.iter().filter(move |(_, row)| number(&row["At"]) >= since);
        folders.reports.iter().chain(dropouts).map(|(key, row)| (host_of(key), &**row))
    }

    fn canaries(&self, draft: &Value) -> Hosts<'_> {
        let revision = number(&draft["Revision"]);
        let has_draft = |report: &Value| is_about(report, draft);
        let mut hosts = Hosts::new();
        for ((folder, host), report) in self.followers(revision) {
            let has_other = report["Draft"] != draft["Draft"] || self.lag(folder, report, 0) == "canary";
            let state = match (has_draft(report), report["At"].is_null()) {
                (true, false) if report["Error"] == "" => continue,
                (true, _) => result(report),
                _ if has_other && !names(draft, host) => continue,
                (_, true) => self.lag(folder, report, revision),
                (_, false) => "lost",
            };
            hosts.insert((folder, host), Some(state));
        }
        let failures = self.tables.folders.failures.iter().filter(|(_, report)| has_draft(report));
        hosts.extend(failures.map(|(key, _)| (host_of(key), Some("failed"))));
        hosts.retain(|(folder, _), _| affects(draft, folder));
        hosts
    }

    fn hosts(&self, prefix: &str, revision: u64, past: ModelPast<'_>) -> Hosts<'_> {
        // A server that has forgotten its history may not know that nothing has changed.
        let is_unchanged = |folder: &str, since: u64| match self.last_change(prefix.max(folder)) <= since {
            true if since == 0 || self.is_beyond_history(since, past) => None,
            is_unchanged => Some(is_unchanged),
        };
        let mut hosts = Hosts::new();
        for ((folder, host), report) in self.followers(revision) {
            let has_revision = match number(&report["Revision"]) {
                _ if report["Draft"] != "" => Some(false),
                reported if reported >= revision => Some(true),
                reported => is_unchanged(folder, reported),
            };
            let state = match (has_revision, report["At"].is_null()) {
                (None, _) => None,
                (Some(true), false) if report["Error"] == "" => continue,
                (Some(true), _) => Some(result(report)),
                (Some(false), true) => Some(self.lag(folder, report, 0)),
                (Some(false), false) => (report["WasCurrent"] != true).then_some("lost"),
            };
            hosts.insert((folder, host), state);
        }
        for (key, report) in &self.tables.folders.failures {
            let is_newest = is_unchanged(host_of(key).0, revision);
            if report["Draft"] == "" && report["Revision"] == revision && is_newest != Some(true) {
                hosts.insert(host_of(key), is_newest.map(|_| "failed"));
            }
        }
        hosts.retain(|(folder, _), _| overlap(folder, prefix));
        hosts
    }
}

/// `GET /v1/folder/rollout`, with a revision or a draft.
pub fn read(
    model: &Model,
    request: &Request,
    permissions: &Permissions,
    past: ModelPast<'_>,
) -> Refusable<ExpectedResponse> {
    let prefix = &*request.name;
    permissions.demand("key", prefix, Level::Read)?;
    let (revision, mut hosts) = if let Some(revision) = request.number("revision") {
        require(revision <= past.last().revision.max(1), 400)?;
        (revision, model.hosts(prefix, revision, past))
    } else {
        let draft = model.draft(request);
        require(!draft.is_null(), 404)?;
        (number(&draft["Revision"]), model.canaries(draft))
    };
    hosts.retain(|(folder, _), _| prefix.starts_with(folder) || permissions.allows("key", folder, Level::Read));
    let hosts = hosts
        .into_iter()
        .map(|((folder, host), state)| state.map(|state| json!({"Prefix": folder, "Host": host, "State": state})));
    Ok(hosts.collect::<Option<Value>>().map_or(status(200), |hosts| ok(json!({"Revision": revision, "Hosts": hosts}))))
}
