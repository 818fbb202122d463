//! Decides the status of a check from its results, or from the status of other checks.

use super::probe::ProbeResult;
use crate::api::definition::CheckDefinition;
use crate::state::catalog::{Check, CheckStatus};

/// Decides when a check changes its status. The first result counts at once. Later ones count only after enough of them
/// in a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatusTracker {
    /// The number of good results in a row that make the check passing.
    passing: u32,
    /// The number of bad results in a row for a warning.
    warning: u32,
    /// The number of bad results in a row that make the check critical.
    critical: u32,
    good: u32,
    bad: u32,
    is_known: bool,
}

impl StatusTracker {
    /// Takes the thresholds from a definition.
    pub fn of(check: &CheckDefinition) -> StatusTracker {
        let (passing, critical) = (check.success_before_passing, check.failures_before_critical);
        let warning = if check.failures_before_warning == 0 { critical } else { check.failures_before_warning };
        // Both counters begin at their thresholds, so that the first result counts at once.
        StatusTracker { passing, warning, critical, good: passing, bad: critical, is_known: false }
    }

    /// Takes the next result, and returns the new status.
    pub fn record(&mut self, result: CheckStatus, current: CheckStatus) -> CheckStatus {
        self.is_known = true;
        if result == CheckStatus::Critical {
            (self.good, self.bad) = (0, self.bad.saturating_add(1));
            match self.bad {
                bad if bad >= self.critical => CheckStatus::Critical,
                bad if bad >= self.warning => CheckStatus::Warning,
                _ => current,
            }
        } else {
            (self.good, self.bad) = (self.good.saturating_add(1), 0);
            if self.good >= self.passing { result } else { current }
        }
    }

    /// Says that the status is from before a restart. A first failure still counts at once, but a first success does not.
    pub fn restore(&mut self) {
        self.good = 0;
        self.is_known = true;
    }

    /// Whether the status comes from a result, also from one before a restart.
    pub(super) fn is_known(&self) -> bool {
        self.is_known
    }

    /// Whether both have the same thresholds.
    pub fn like(&self, other: &StatusTracker) -> bool {
        (self.passing, self.warning, self.critical) == (other.passing, other.warning, other.critical)
    }
}

/// Whether an alias of a service, or else of the node, follows this check of that node.
pub fn is_aliased(check: &Check, service: Option<&str>) -> bool {
    check.service_id.eq_ignore_ascii_case(service.unwrap_or_default()) || counts_for_services(check)
}

/// Whether a check is one of the node that also counts for the aliases of its services. An alias check of the node does
/// not, because two of them would keep each other critical.
pub fn counts_for_services(check: &Check) -> bool {
    check.service_id.is_empty() && check.kind != "alias"
}

/// The worst status of several checks. `there` says whether their service or node exists.
pub fn together<'a>(there: bool, checks: impl Iterator<Item = &'a Check>) -> ProbeResult {
    // Of the checks with the worst status, the one with the lowest id is quoted.
    let worst = checks.max_by(|a, b| a.status.cmp(&b.status).then(b.id.cmp(&a.id)));
    let (status, output) = match worst {
        _ if !there => (CheckStatus::Critical, "The service or node that this check follows is not registered.".into()),
        None => (CheckStatus::Passing, "No checks found.".into()),
        Some(check) if check.status == CheckStatus::Passing => (CheckStatus::Passing, "All checks passing.".into()),
        Some(check) => (check.status, format!("Aliased check {:?} failing: {}", check.name, check.output)),
    };
    ProbeResult { status, output }
}

/// The output of a check whose TTL has expired.
pub fn expired(output: &str) -> String {
    // The last output of the program helps more than our text.
    match output {
        "" => "TTL expired".into(),
        output if output.starts_with("TTL expired") => output.into(),
        output => format!("TTL expired (last output before timeout follows): {output}"),
    }
}

/// The first bytes of a report, with a note if it was longer.
pub fn beginning(output: &str, max_bytes: usize) -> String {
    if output.len() <= max_bytes {
        return output.into();
    }
    let end = (0..=max_bytes).rev().find(|end| output.is_char_boundary(*end)).unwrap_or_default();
    format!("{} ... (captured {end} of {} bytes)", &output[..end], output.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use CheckStatus::{Critical, Passing, Warning};

    fn statuses_after(passing: u32, warning: u32, critical: u32, results: &[CheckStatus]) -> Vec<CheckStatus> {
        let mut tracker = StatusTracker::of(&CheckDefinition {
            success_before_passing: passing,
            failures_before_warning: warning,
            failures_before_critical: critical,
            ..CheckDefinition::default()
        });
        let mut now = Critical;
        let stand = |results: &CheckStatus| {
            now = tracker.record(*results, now);
            now
        };
        results.iter().map(stand).collect()
    }

    #[test]
    fn without_thresholds_every_result_counts() {
        let results = [Passing, Critical, Warning, Passing, Critical];
        assert_eq!(statuses_after(0, 0, 0, &results), results);
    }

    #[test]
    fn the_first_result_counts_and_later_ones_only_in_a_row() {
        let results = [Passing, Critical, Critical, Passing, Critical, Critical, Critical, Passing, Passing];
        let stands = [Passing, Passing, Passing, Passing, Passing, Passing, Critical, Critical, Passing];
        assert_eq!(statuses_after(2, 0, 3, &results), stands);
        assert_eq!(statuses_after(0, 0, 30, &[Critical, Passing, Critical]), [Critical, Passing, Passing]);
    }

    #[test]
    fn a_check_may_warn_before_it_is_critical() {
        assert_eq!(
            statuses_after(0, 1, 3, &[Passing, Critical, Critical, Critical]),
            [Passing, Warning, Warning, Critical]
        );
    }

    #[test]
    fn a_long_report_is_cut_between_letters() {
        assert_eq!(beginning("abcdefghij", 10), "abcdefghij");
        assert_eq!(beginning("abcdefghij", 5), "abcde ... (captured 5 of 10 bytes)");
        assert_eq!(beginning("aéé", 2), "a ... (captured 1 of 5 bytes)");
    }
}
