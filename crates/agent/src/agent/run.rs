//! Runs the checks that are due, and removes services that have been critical for too long.

use std::sync::Arc;

use quorate_base::connection_limiter::affordable;
use tokio::sync::Semaphore;

use super::local::{CheckAction, DueCheck, LocalState, RegistrationId};
use super::{AgentInner, aliased_nodes, probe, status};
use crate::budget::NodeMemory;
use crate::limits;
use crate::opaque::Opaque;
use crate::state::catalog::CheckStatus;

/// Runs each check when it is due, in its own task, so that a slow check does not delay others. The number of commands
/// at the same time has its own limit, because each needs a process.
pub(super) async fn run(agent: Opaque<AgentInner>) {
    // Each running check needs an open file. The listeners may use all files that they are allowed, and the log must
    // still be able to open its next one.
    let nodes =
        affordable(agent.world.disk.open_files(), NodeMemory::of(&agent.world).connections(), limits::RPC_FILES);
    let ports = limits::HTTP_CONNECTIONS + limits::DNS_CONNECTIONS + 2 * nodes;
    let files = agent.world.disk.open_files().saturating_sub(ports + limits::RESERVED_FILES);
    let max = limits::PROBES.min(files).max(limits::COMMANDS);
    let (permits, commands) = (Arc::new(Semaphore::new(max)), Arc::new(Semaphore::new(limits::COMMANDS)));
    let mut swept = agent.world.clock.now();
    loop {
        // Waits until one more check can run. A TTL needs no permit.
        while permits.available_permits() == 0 {
            let _ = agent.world.timeout(limits::LATE_MIN / 4, permits.acquire()).await;
            let now = agent.world.clock.now();
            if now.since(swept) >= limits::LATE_MIN / 4 {
                swept = now;
                agent.change(LocalState::expire_reports);
            }
        }
        let due = agent.change(|local, now| local.due(now, permits.available_permits()));
        for due in due {
            let permit = permits.clone().try_acquire_owned();
            let (runner, commands) = (agent.clone(), commands.clone());
            agent.world.spawn(async move {
                let DueCheck { id, run, what } = due;
                let result = match what {
                    CheckAction::Probe(probe) => {
                        let _permit = if probe.target.runs_program() { commands.acquire().await.ok() } else { None };
                        probe::run_probe(&runner.world, &probe, &runner.certificates.load_full()).await
                    }
                    CheckAction::Follow { node, service } => follow(&runner, &id, &node, service.as_deref()).await,
                };
                drop(permit);
                runner.change(|local, now| local.record_result(&id, run, result, now));
            });
        }
        let next = agent.local().next_due();
        let wait = next.map_or(limits::REAP_INTERVAL, |next| next.since(agent.world.clock.now()));
        let _ = agent.world.timeout(wait, agent.planned.notified()).await;
    }
}

/// The status of the checks on another node, as far as the token of the alias check `id` may read them.
async fn follow(agent: &AgentInner, id: &str, node: &str, service: Option<&str>) -> probe::ProbeResult {
    let token = agent.local().credential(&RegistrationId::Check(id.into())).resolve(&agent.tokens);
    let view = match aliased_nodes::read(agent, node, &token).await {
        Ok(view) => view,
        Err(error) => {
            agent.local().postpone_deregistration(id, agent.world.clock.now());
            return probe::ProbeResult { status: CheckStatus::Critical, output: error.to_string() };
        }
    };
    let catalog = &view.seen.catalog;
    let there = match service {
        None => catalog.node(node).is_some(),
        Some(service) => catalog.service(node, service).is_some(),
    };
    if view.filtered && !there {
        let output = "What this check follows is not registered, or its token lacks node:read or service:read for it.";
        return probe::ProbeResult { status: CheckStatus::Critical, output: output.into() };
    }
    let checks = catalog.checks_of(node, service.unwrap_or_default()).map(|row| &row.check);
    status::together(there, checks.filter(|check| status::is_aliased(check, service)))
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
