//! Adds the names of prefixes to the problems about quotas.
//!
//! A server's problems reach the log and every token with `operator:read`, so they name no key. `quorate doctor` looks the
//! names up with its own token instead.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use indicatif::HumanBytes;

use super::text::{describe, share};
use crate::api::problem::Problem;
use crate::api::quota::{NEAR_QUOTA_PERCENT, PrefixQuota, percent_used};
use crate::client::hidden::HiddenResults;
use crate::client::http::Http;
use crate::client::quota::PrefixSelection;
use crate::world::ProblemKind;

/// The prefixes that one problem names.
const NAMED_PREFIXES: usize = 5;
/// How long a lookup may delay the diagnosis of a cluster that is in trouble.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The subject of the problems about the cluster's quota.
const STORAGE_QUOTA: &str = "storage quota";

/// Extends the causes of the problems about quotas. If a lookup fails, they stay as they are, and still name the command
/// that shows the prefixes.
pub async fn add_prefixes(client: &Http, problems: &mut [Problem]) {
    let everything = PrefixSelection { stale: true, ..PrefixSelection::default() };
    let hidden = Arc::new(HiddenResults::default());
    let client = client.another().noting_hidden(hidden.clone());
    let world = client.world();

    if problems.iter().any(is_about_cluster)
        && let Some(Ok(usage)) = world.timeout(LOOKUP_TIMEOUT, client.storage_usage(&everything, NAMED_PREFIXES)).await
    {
        let largest = usage.prefixes.iter();
        let names = largest.map(|row| format!("{} ({})", describe(row.space, &row.prefix), HumanBytes(row.bytes)));
        let sentences = sentences("The largest prefixes", &Vec::from_iter(names), hidden.take().is_some());
        for problem in problems.iter_mut().filter(|problem| is_about_cluster(problem)) {
            problem.cause += &sentences;
        }
    }

    for problem in problems.iter_mut().filter(|problem| problem.kind == ProblemKind::PrefixQuotaNear.name()) {
        let Ok(space) = problem.subject.parse() else { continue };
        let selection = PrefixSelection { space: Some(space), ..everything.clone() };
        let Some(Ok(quotas)) = world.timeout(LOOKUP_TIMEOUT, client.quotas(&selection)).await else { return };
        problem.cause += &sentences("The fullest", &fullest(quotas), hidden.take().is_some());
    }
}

fn is_about_cluster(problem: &Problem) -> bool {
    let kinds = [ProblemKind::LimitNear.name(), ProblemKind::LimitReached.name()];
    kinds.contains(&problem.kind.as_str()) && problem.subject == STORAGE_QUOTA
}

fn fullest(mut quotas: Vec<PrefixQuota>) -> Vec<String> {
    quotas.retain(|quota| percent_used(quota.bytes, quota.limit) >= NEAR_QUOTA_PERCENT);
    quotas.sort_by_key(|quota| Reverse(percent_used(quota.bytes, quota.limit)));
    let name = |PrefixQuota { space, prefix, bytes, limit, .. }| {
        format!("{} ({} of {})", describe(space, &prefix), share(bytes, limit), HumanBytes(limit))
    };
    quotas.into_iter().take(NAMED_PREFIXES).map(name).collect()
}

/// The text that follows a cause, which ends without a full stop.
fn sentences(title: &str, names: &[String], is_partial: bool) -> String {
    let mut text = if names.is_empty() { String::new() } else { format!(". {title}: {}", names.join(", ")) };
    if is_partial {
        text += ". This token may not read all prefixes";
    }
    text
}
