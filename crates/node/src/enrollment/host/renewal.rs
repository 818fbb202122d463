//! Keeps a running host's certificate, roll, gossip keys and list of servers current.

use std::sync::Arc;

use quorate_base::probe;

use super::HostEnrollment;
use super::join::EnrollmentRoute;
use crate::enrollment::messages::EnrollError;
use crate::enrollment::names::other_servers;
use crate::gossip::{Gossip, GossipKeyring, GossipMember, MemberStatus};
use crate::limits;
use crate::rpc::enrollment::hosts::Notice;
use crate::tokens::AgentTokenStore;
use crate::world::{Instant, ProblemKind};

impl HostEnrollment {
    /// Runs until it is dropped.
    pub(super) async fn renew(
        mut self: Box<Self>,
        gossip: Gossip,
        keyring: GossipKeyring,
        tokens: Arc<AgentTokenStore>,
    ) {
        let (world, mut notices) = (self.world.clone(), self.authenticators.hosts.notices());
        notices.mark_changed();
        // Until when it counts that other servers have recognized this host.
        let mut confirmed = None;
        loop {
            let notice = notices.has_changed().unwrap_or_default().then(|| *notices.borrow_and_update()).flatten();
            let token = self.agent_token();
            let outcome = self.renew_once(&gossip, &keyring, notice, &mut confirmed).await;
            if self.agent_token() != token {
                tokens.set_issued(&self.agent_token());
            }
            if let Ok(Some(version)) = outcome {
                self.authenticators.hosts.acknowledge(version);
            }
            world.problems().observe(ProblemKind::RenewalFailed, "the credentials of this host", &outcome);
            // Whoever has the gossip key may be able to send notices.
            world.sleep(limits::ENROLLMENT_RETRY).await;
            let jitter = limits::RENEWAL_POLL / 100 * world.entropy.below(50) as u32;
            if world.timeout(limits::RENEWAL_POLL - jitter, notices.changed()).await.is_some() {
                notices.mark_changed();
            }
        }
    }

    /// Returns the version of the roll, if it has enrolled.
    async fn renew_once(
        &mut self,
        gossip: &Gossip,
        keyring: &GossipKeyring,
        notice: Option<Notice>,
        confirmed: &mut Option<Instant>,
    ) -> Result<Option<u64>, EnrollError> {
        let is_server = self.credentials.identity.server;
        let members = gossip.members();
        let is_isolated = !members.iter().any(|member| member.id != self.id && member.server().is_some());
        // The last server forgets those that have left. A client agent keeps them, because new ones may come there.
        let has_left = |member: &GossipMember| member.server_port.is_some() && member.life == MemberStatus::Left;
        if !is_isolated || (is_server && members.iter().any(has_left)) {
            let servers = other_servers(&members, self.id);
            // A full disk must not keep this host from hearing of a revocation.
            if let Err(error) = self.update(|credentials| credentials.servers = servers).await {
                notice.ok_or(error)?;
            }
        }
        // An isolated host may have missed a rotation of the gossip key.
        let now = self.world.clock.now();
        confirmed.take_if(|until| is_isolated || *until <= now);
        let is_due = !is_server && self.is_certificate_due().await;
        let is_pending = self.credentials.ca.is_none();
        let has_others = is_pending || !self.credentials.servers.is_empty();
        let asks_others = has_others && (confirmed.is_none() || is_due || (notice.is_some() && !is_server));
        let asks_state =
            self.issuer.as_ref().is_some_and(|issuer| is_pending || notice.is_some() || issuer.is_incomplete(self.id));
        let vias = [
            asks_state.then_some(EnrollmentRoute::State),
            asks_others.then_some(EnrollmentRoute::Servers(notice.map(|it| it.sender))),
        ];
        let mut outcome = Ok(None);
        for via in vias.into_iter().flatten() {
            // The servers that have not moved would report each attempt as that of a stranger.
            let is_current = self.credentials.ca.is_some() && (is_pending || !is_isolated);
            let needs_no_others = is_server && self.is_moving() && is_current;
            if needs_no_others && matches!(via, EnrollmentRoute::Servers(_)) {
                continue;
            }
            match (self.enroll(keyring, via).await, via) {
                (Ok(version), EnrollmentRoute::State) => outcome = Ok(Some(version)),
                (Ok(version), EnrollmentRoute::Servers(_)) => {
                    probe!(is_isolated, "a host without a live server enrolls again");
                    let jitter = limits::HOST_REFRESH / 100 * self.world.entropy.below(50) as u32;
                    (outcome, *confirmed) = (Ok(Some(version)), Some(now + (limits::HOST_REFRESH - jitter)));
                }
                // Unreachable servers are a problem of their own.
                (Err(EnrollError::Unavailable(_)), _) if !is_due => {}
                (Err(EnrollError::Revoked | EnrollError::NotEnrolled), _)
                    if is_server && self.credentials.primary.is_some() =>
                {
                    outcome = Err(EnrollError::Rejected(
                        "this server was revoked: stop it, or restart it with a new join token that you have created on a \
                         host of its own datacenter"
                            .into(),
                    ));
                }
                (Err(error), _) => outcome = Err(error),
            }
        }
        if is_server && self.is_certificate_due().await {
            probe!("a running server renews its own certificate");
            self.sign_own_certificate().await?;
            self.renew_presented().await?;
        }
        let servers = Vec::from_iter(self.credentials.servers.iter().map(ToString::to_string));
        if is_isolated
            && confirmed.is_some()
            && let Err(error) = Box::pin(gossip.join(&servers)).await
        {
            tracing::debug!(%error, "cannot join the servers by gossip");
        }
        outcome
    }
}
