//! Tells hosts with one name apart, so that the success of one never hides the failure of another (C6).
//!
//! Each process reports as a random *instance*, and names the instance of its host's last report. If the name's report is
//! from neither, another host has the name too, and this one reports under an alias: `NAME#INSTANCE`. A host without a
//! last report takes the name over, because it may have been rebuilt. If the other one lives, its next report finds out.

use super::{ReportRow, RolloutReport, check_name, row_key};
use crate::limits::MAX_NAME;
use crate::state::refusal::{Entity, Result};
use crate::state::{CommandExecution, Key, State};

fn alias(host: &str, instance: u64) -> String {
    let suffix = format!("#{instance}");
    format!("{}{suffix}", &host[..host.floor_char_boundary(MAX_NAME - suffix.len())])
}

impl ReportRow {
    /// The name that the host has sent, given the one under which this row is stored.
    pub(super) fn own_name<'a>(&self, stored: &'a str) -> &'a str {
        let split =
            stored.rsplit_once('#').filter(|(_, suffix)| self.instance != 0 && suffix.parse() == Ok(self.instance));
        split.map_or(stored, |(name, _)| name)
    }
}

impl State {
    pub(super) fn report_instance(
        &mut self,
        prefix: &Key,
        host: &str,
        (instance, previous): (u64, Option<u64>),
        report: Option<&RolloutReport>,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        check_name(Entity::Host, host)?;
        let key = |name: &str| row_key(prefix.as_bytes(), name.as_bytes());
        let holder = |name: &str| self.folders.reports.rows.get(key(name).as_bytes()).map(|row| row.instance);
        // A report without an instance may be from this host.
        let is_free = holder(host).is_none_or(|holder| holder == 0 || holder == instance || Some(holder) == previous);
        let stored_name = alias(host, instance);
        let aliases = [stored_name.clone(), alias(host, previous.unwrap_or(instance))];
        // An alias stays, or its host would hide that the other one has dropped out.
        let has_alias = aliases.iter().any(|name| holder(name).is_some());
        let Some(report) = report else {
            let name = (is_free && !has_alias).then_some(host);
            for name in aliases.iter().map(String::as_str).chain(name) {
                self.report(prefix, name, 0, None, step)?;
            }
            return Ok(());
        };
        let name = if !has_alias && (is_free || previous.is_none()) { host } else { stored_name.as_str() };
        for former in aliases.iter().filter(|former| *former != name) {
            if self.folders_mut().reports.remove(&key(former)).is_some() || self.has_incidents(prefix, former) {
                self.forget_incidents(prefix, former, step);
            }
        }
        self.report(prefix, name, instance, Some(report), step)
    }
}
