//! A job that runs once in a period, by the rule of `quorate lock -every` (G8).
//!
//! A client that holds the job's lock reads the last run, and runs the job if it is due. The job must not be due again in a
//! period whose run was recorded, and a period must not get two records. Only a cluster that was rebuilt from a backup may
//! lose a record.

use std::time::Duration;

use hyper::Method;
use quorate::api::job::JobRuns;
use quorate_base::probe;
use serde_json::{Value, json};

use super::candidate::repeat_later;
use super::{CampaignsWorkload, JOB_LOCK, count_checked};
use crate::trace;
use crate::workload::WorkloadClient;
use crate::world::hold;

const PERIOD_MS: u64 = 3_000;

/// Runs the job of the period in which this host has `started`, unless the record says that it has run.
pub(super) async fn run_if_due(client: &mut WorkloadClient, of: &CampaignsWorkload, started: Duration, fence: u64) {
    // The hosts' crontabs agree on the period, and their clocks differ by up to a quarter of it.
    let period = started.as_millis() as u64 / PERIOD_MS + 1;
    let began = period * PERIOD_MS + client.rng.below(PERIOD_MS / 4);
    let known = hold(&of.ledger).runs.range(period..).next_back().map(|(_, recorded)| *recorded);
    let path = format!("/v1/job/{JOB_LOCK}{}", if client.rng.chance(200) { "?recurse" } else { "" });
    let Ok(JobRuns { runs, .. }) = client.get(&path).await else { return };
    count_checked(&Method::GET, &path);
    if runs.first().is_some_and(|last| began < last.began + PERIOD_MS / 2) {
        probe!("a host skips a job that has run");
        return;
    }
    report_second_run(client, period, known);

    // The command runs, and can fail.
    client.pause(10, 600).await;
    if client.rng.chance(200) {
        return;
    }

    let path = format!("/v1/job/{JOB_LOCK}?fence={fence}");
    let (sent, run) = (trace::now(), json!({"Began": began, "PeriodMs": PERIOD_MS}));
    repeat_later(client, of, (Method::PUT, path.clone(), run.to_string()), false);
    if client.put(&path, run).await != Ok(Value::Bool(true)) {
        return;
    }
    count_checked(&Method::PUT, &path);
    let earlier = hold(&of.ledger).runs.insert(period, sent);
    report_second_run(client, period, earlier);
    if let Some(replaced) = runs.first() {
        forget_too_late(client, replaced.fence, sent).await;
    }
}

/// Reports a run in a period for which another one was `recorded`.
fn report_second_run(client: &WorkloadClient, period: u64, recorded: Option<Duration>) {
    if let Some(recorded) = recorded.filter(|recorded| !client.shared.restored_since(*recorded)) {
        let player = client.player;
        let sentence =
            format!("{player} runs the job of period {period}, although a run was recorded at {recorded:.3?}");
        client.shared.contradict("G8", sentence);
    }
}

/// Asks to forget a run that a later one has replaced, which must forget nothing.
async fn forget_too_late(client: &mut WorkloadClient, fence: u64, replaced: Duration) {
    let path = format!("/v1/job/{JOB_LOCK}?fence={fence}");
    let Ok(is_forgotten) = client.call(Method::DELETE, &path, Value::Null).await else { return };
    count_checked(&Method::DELETE, &path);
    if is_forgotten != false && !client.shared.restored_since(replaced) {
        client.shared.contradict("G8", format!("DELETE {path} forgets a later run"));
    }
}
