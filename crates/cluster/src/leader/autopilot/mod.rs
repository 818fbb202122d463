//! Autopilot: the leader gives new servers a vote and removes dead servers.
//!
//! `health.rs` remembers the health of the servers. `plan.rs` decides the next step. This file gives them their input
//! and executes the step.
//!
//! A server must not be removed by mistake. So:
//! - This leader itself must have missed the server for the whole stabilization time, and gossip must agree.
//! - The remaining voters must be a working majority.
//! - The change is made only if the membership is still the one that the decision was about ([`ServerRoster`]).
//! - A removed server that is alive joins again (`raft/membership/join.rs`).
//!
//! Start with [`plan::next`].

mod health;
mod plan;

use std::sync::Arc;
use std::time::Duration;

use quorate_base::probe;
use serde::{Deserialize, Serialize};

use super::LeaderDutiesInner;
use super::server_responses::ServerResponses;
use crate::api::NO_LEADER;
use crate::codec::stored;
use crate::error::{Error, Result};
use crate::gossip::{GossipMembers, MemberStatus};
use crate::raft::{RaftServerInfo, ServerRoster};
use crate::sync::{Mutex, MutexExt};

use health::{ServerHealthTracker, ServerObservation};
use plan::{AutopilotStep, ServerStatus};

/// How often the leader checks the health of the servers.
const HEALTH_POLL: Duration = Duration::from_millis(500);

/// The health of all servers, as their leader sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerHealthResponse(pub Vec<ServerHealthEntry>);

stored!(ServerHealthResponse, "health of the servers", version 1);

/// The health of one server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerHealthEntry {
    pub server: RaftServerInfo,
    /// Whether it is a read replica, which never votes.
    pub read_replica: bool,
    /// Whether it responds, has almost all entries, and has not failed or left.
    pub healthy: bool,
    /// Since when it has been healthy, or not healthy, in milliseconds since 1970.
    pub since: u64,
    /// The time since its last response to the leader. If it has never responded, the time that the leader has waited.
    pub last_contact: Duration,
    /// The term of its last entry.
    pub last_term: u64,
    /// The status in gossip: `alive`, `failed`, `left`, or `none` if gossip does not know it.
    pub status: String,
}

/// The last report of this leader. `None` if this server does not lead.
#[derive(Debug, Default)]
pub(super) struct LastHealthReport(Mutex<Option<ServerHealthResponse>>);

impl LastHealthReport {
    /// The last report.
    ///
    /// # Errors
    /// [`Error::Retry`] if this server does not lead, or has no report yet.
    pub(super) fn get(&self) -> Result<ServerHealthResponse> {
        let report = self.0.locked().clone();
        report.ok_or_else(|| Error::Retry(NO_LEADER.into()))
    }

    fn set(&self, report: Option<ServerHealthResponse>) {
        *self.0.locked() = report;
    }
}

/// What a leader remembers.
#[derive(Default)]
struct AutopilotState {
    health: ServerHealthTracker,
    replicas: ServerResponses<bool>,
}

/// Runs autopilot while this server leads. Ends when the node stops.
pub(super) async fn run(inner: Arc<LeaderDutiesInner>) {
    let LeaderDutiesInner { world, raft, .. } = &*inner;
    loop {
        let Some(term) = raft.leads_in() else {
            inner.reported.set(None);
            raft.leads_no_more_in(None).await;
            continue;
        };
        let mut pilot = AutopilotState::default();
        while raft.leads_in() == Some(term) {
            match pilot.poll(&inner).await {
                // The servers have changed, so the report is outdated.
                Ok(true) => continue,
                Ok(false) => {}
                Err(error) => {
                    probe!("a step of autopilot fails");
                    tracing::warn!(%error, "autopilot cannot change the servers; trying again");
                }
            }
            tokio::select! {
                () = world.sleep(HEALTH_POLL) => {}
                () = raft.leads_no_more_in(Some(term)) => {}
            }
        }
    }
}

impl AutopilotState {
    /// Checks the servers and executes the next step. Returns whether there was one.
    async fn poll(&mut self, inner: &LeaderDutiesInner) -> Result<bool> {
        let LeaderDutiesInner { world, raft, settings, .. } = inner;
        let config = raft.view().state.autopilot().config().map_or(settings.autopilot, |row| row.config);
        let Some(roster) = raft.roster() else { return Ok(false) };
        let servers = || roster.servers.iter().map(|contact| &contact.server);
        let due = self.replicas.due(servers(), &raft.alive(), world.clock.now());
        let responses = if due.is_empty() { Vec::new() } else { raft.roles(&due).await };
        self.replicas.learn(responses, |id| servers().any(|server| server.id == *id));

        let members = inner.members.as_ref().map(|members| members.borrow().clone());
        let members = members.map(|members| match &inner.dismissals {
            Some(gossip) => gossip.with_pruned(members, |id| servers().any(|server| server.id == id)),
            None => members,
        });
        let observations = roster.servers.iter().map(|contact| ServerObservation {
            contact,
            life: members.as_ref().map(|members| life(members, &contact.server)),
            replica: self.replicas.of(contact.server.id).copied(),
        });
        let observations: Vec<ServerObservation<'_>> = observations.collect();
        let now = world.clock.now();
        self.health.poll(&config, raft.heartbeat(), &observations, now);
        let statuses: Vec<ServerStatus> =
            observations.iter().map(|observation| self.health.of(observation, now)).collect();
        inner.reported.set(Some(self.report(inner, &observations, &statuses)));
        match plan::next(&config, &statuses) {
            Some(step) => execute(inner, &roster, step).await.map(|()| true),
            None => Ok(false),
        }
    }

    fn report(
        &self,
        inner: &LeaderDutiesInner,
        observations: &[ServerObservation<'_>],
        statuses: &[ServerStatus],
    ) -> ServerHealthResponse {
        let (now, wall) = (inner.world.clock.now(), inner.world.clock.wall().0);
        let condition = |(observation, status): (&ServerObservation<'_>, &ServerStatus)| {
            let lasts = self.health.since(status.id).map(|since| now.since(since)).unwrap_or_default();
            ServerHealthEntry {
                server: observation.contact.server.clone(),
                read_replica: status.replica == Some(true),
                healthy: status.healthy.is_some(),
                since: wall.saturating_sub(lasts.as_millis() as u64),
                last_contact: observation.contact.silence.unwrap_or(lasts),
                last_term: observation.contact.last_term,
                status: match observation.life {
                    Some(MemberStatus::Failed) => "failed",
                    Some(MemberStatus::Left) => "left",
                    Some(MemberStatus::Unknown) => "none",
                    None if status.healthy.is_none() => "none",
                    Some(MemberStatus::Alive) | None => "alive",
                }
                .into(),
            }
        };
        ServerHealthResponse(observations.iter().zip(statuses).map(condition).collect())
    }
}

/// The status of a server in gossip. One that runs as a client agent now has left.
fn life(members: &GossipMembers, server: &RaftServerInfo) -> MemberStatus {
    match members.iter().find(|member| member.id == server.id) {
        Some(member) if member.server_port.is_none() && !server.leader => MemberStatus::Left,
        member => member.map_or(MemberStatus::Unknown, |member| member.life),
    }
}

async fn execute(inner: &LeaderDutiesInner, roster: &ServerRoster, step: AutopilotStep) -> Result<()> {
    let AutopilotStep::Change { promote, remove } = step else {
        tracing::info!("this leader is a read replica now: handing over to another server");
        return inner.raft.hand_over(None).await;
    };
    for RaftServerInfo { id, member, .. } in roster.servers.iter().map(|contact| &contact.server) {
        if promote.contains(id) {
            probe!("autopilot promotes a learner");
            tracing::info!(server = %id, name = %member.name, "a server gets a vote");
        }
        if remove.contains(id) {
            probe!("autopilot removes a dead server");
            tracing::warn!(server = %id, name = %member.name, "a server is removed");
        }
    }
    inner.raft.change_votes(roster, &promote, &remove).await?;
    for id in remove {
        if let Some(dismissals) = &inner.dismissals {
            dismissals.dismiss(id).await;
        }
    }
    Ok(())
}
