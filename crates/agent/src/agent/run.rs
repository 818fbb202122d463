//! Runs the checks that are due, and removes services that have been critical for too long.

use std::sync::Arc;

use quorate_base::connection_limiter::affordable;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::local::{CheckAction, DueCheck, LocalState, RegistrationId};
use super::{AgentInner, aliased_nodes, probe, status};
use crate::budget::NodeMemory;
use crate::limits;
use crate::opaque::Opaque;
use crate::state::catalog::CheckStatus;
use crate::world::Instant;

/// Runs each check when it is due, in its own task, so that a slow check does not delay others. The number of commands
/// at the same time has its own limit, because each needs a process.
pub(super) async fn run(agent: Opaque<AgentInner>) {
    let check_permits = Arc::new(Semaphore::new(max_running_checks(&agent)));
    let command_permits = Arc::new(Semaphore::new(limits::COMMANDS));
    let mut last_expiry = agent.world.clock.now();
    loop {
        wait_for_permit(&agent, &check_permits, &mut last_expiry).await;

        // Start as many of the due checks as there are permits.
        let due_checks = agent.change(|local, now| local.due(now, check_permits.available_permits()));
        for check in due_checks {
            let permit = check_permits.clone().try_acquire_owned().ok();
            agent.world.spawn(run_check(agent.clone(), check, permit, command_permits.clone()));
        }

        // Sleep until the next check is due, or until an earlier one is planned.
        let next_due = agent.local().next_due();
        let wait = next_due.map_or(limits::REAP_INTERVAL, |due| due.since(agent.world.clock.now()));
        let _ = agent.world.timeout(wait, agent.planned.notified()).await;
    }
}

/// How many checks may run at the same time. Each needs an open file, so they get only the files that are left when all
/// listeners are full and the log has its reserve.
fn max_running_checks(agent: &AgentInner) -> usize {
    let node_connections =
        affordable(agent.world.disk.open_files(), NodeMemory::of(&agent.world).connections(), limits::RPC_FILES);
    let listener_files = limits::HTTP_CONNECTIONS + limits::DNS_CONNECTIONS + 2 * node_connections;
    let spare_files = agent.world.disk.open_files().saturating_sub(listener_files + limits::RESERVED_FILES);
    limits::PROBES.min(spare_files).max(limits::COMMANDS)
}

/// Waits until one more check can run. Meanwhile it lets TTLs expire, which needs no permit.
async fn wait_for_permit(agent: &AgentInner, permits: &Semaphore, last_expiry: &mut Instant) {
    let expiry_interval = limits::LATE_MIN / 4;
    while permits.available_permits() == 0 {
        let _ = agent.world.timeout(expiry_interval, permits.acquire()).await;
        let now = agent.world.clock.now();
        if now.since(*last_expiry) >= expiry_interval {
            *last_expiry = now;
            agent.change(LocalState::expire_reports);
        }
    }
}

/// Runs a check once, returns its permit, and records its result.
async fn run_check(
    agent: Opaque<AgentInner>,
    check: DueCheck,
    permit: Option<OwnedSemaphorePermit>,
    command_permits: Arc<Semaphore>,
) {
    let DueCheck { id, run, what } = check;
    let result = match what {
        CheckAction::Probe(probe) => {
            let _command_permit = if probe.target.runs_program() { command_permits.acquire().await.ok() } else { None };
            probe::run_probe(&agent.world, &probe, &agent.certificates.load_full()).await
        }
        CheckAction::Follow { node, service } => read_aliased_status(&agent, &id, &node, service.as_deref()).await,
    };
    drop(permit);
    agent.change(|local, now| local.record_result(&id, run, result, now));
}

/// The status of the checks on another node, as far as the token of the alias check `id` may read them.
async fn read_aliased_status(agent: &AgentInner, id: &str, node: &str, service: Option<&str>) -> probe::ProbeResult {
    let token = agent.local().credential(&RegistrationId::Check(id.into())).resolve(&agent.tokens);
    let view = match aliased_nodes::read(agent, node, &token).await {
        Ok(view) => view,
        Err(error) => {
            agent.local().postpone_deregistration(id, agent.world.clock.now());
            return probe::ProbeResult { status: CheckStatus::Critical, output: error.to_string() };
        }
    };
    let catalog = &view.seen.catalog;
    let is_registered = match service {
        None => catalog.node(node).is_some(),
        Some(service) => catalog.service(node, service).is_some(),
    };
    if view.filtered && !is_registered {
        let output = "What this check follows is not registered, or its token lacks node:read or service:read for it.";
        return probe::ProbeResult { status: CheckStatus::Critical, output: output.into() };
    }
    let checks = catalog.checks_of(node, service.unwrap_or_default()).map(|row| &row.check);
    status::together(is_registered, checks.filter(|check| status::is_aliased(check, service)))
}

/// Removes services that have been critical for longer than their checks allow.
pub(super) async fn reap(agent: Opaque<AgentInner>) {
    loop {
        agent.world.sleep(limits::REAP_INTERVAL).await;
        for id in agent.change(|local, now| local.reap(now)) {
            tracing::warn!(service = %id, "deregistered: it has been critical for longer than its check allows");
        }
        // An error is in the log, and the agent tries again.
        let _ = agent.persist().await;
    }
}
