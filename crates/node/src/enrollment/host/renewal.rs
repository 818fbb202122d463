//! Keeps a running host's certificate, roll, gossip keys and list of servers current.

use std::sync::Arc;
use std::time::Duration;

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

/// The longest time between two checks of a host's credentials.
const RENEWAL_POLL: Duration = Duration::from_secs(5);
/// The longest time after which a host enrolls again, in case it has missed a notice of the leader.
const HOST_REFRESH: Duration = Duration::from_secs(10 * 60);

impl HostEnrollment {
    /// Calls `renew_once` every few seconds, and soon after each notice of the leader. Runs until it is dropped.
    pub(super) async fn renew(
        mut self: Box<Self>,
        gossip: Gossip,
        keyring: GossipKeyring,
        tokens: Arc<AgentTokenStore>,
    ) {
        let (world, mut notices) = (self.world.clone(), self.authenticators.hosts.notices());
        notices.mark_changed();
        // Until this time, the host need not enroll with other servers again. `None` if it must.
        let mut confirmed_until = None;
        loop {
            let notice = notices.has_changed().unwrap_or_default().then(|| *notices.borrow_and_update()).flatten();
            let token = self.agent_token();
            let outcome = self.renew_once(&gossip, &keyring, notice, &mut confirmed_until).await;
            if self.agent_token() != token {
                tokens.set_issued(&self.agent_token());
            }
            if let Ok(Some(version)) = outcome {
                self.authenticators.hosts.acknowledge(version);
            }
            world.problems().observe(ProblemKind::RenewalFailed, "the credentials of this host", &outcome);
            // Always pause, because whoever has the gossip key may be able to send a flood of notices.
            world.sleep(limits::ENROLLMENT_RETRY).await;
            // Up to half of the interval, so that hosts do not act together.
            let jitter = RENEWAL_POLL / 100 * world.entropy.below(50) as u32;
            if world.timeout(RENEWAL_POLL - jitter, notices.changed()).await.is_some() {
                // `changed` has marked the notice as seen, but the next pass must find it.
                notices.mark_changed();
            }
        }
    }

    /// Renews whatever is due. Returns the version of the roll, if it has enrolled.
    async fn renew_once(
        &mut self,
        gossip: &Gossip,
        keyring: &GossipKeyring,
        notice: Option<Notice>,
        confirmed_until: &mut Option<Instant>,
    ) -> Result<Option<u64>, EnrollError> {
        let is_server = self.credentials.identity.server;
        let members = gossip.members();
        let is_isolated = !members.iter().any(|member| member.id != self.id && member.server().is_some());

        // Store the list of servers. The last server forgets those that have left. An isolated client agent keeps them,
        // because new ones may come at their addresses.
        if !is_isolated || (is_server && members.iter().any(is_server_that_left)) {
            let servers = other_servers(&members, self.id);
            // A full disk must not keep this host from hearing of a revocation.
            if let Err(error) = self.update(|credentials| credentials.servers = servers).await
                && notice.is_none()
            {
                return Err(error.into());
            }
        }

        // Decide where to enroll. An isolated host may have missed a rotation of the gossip key.
        let now = self.world.clock.now();
        if is_isolated || confirmed_until.is_some_and(|until| until <= now) {
            *confirmed_until = None;
        }
        let is_due = !is_server && self.is_certificate_due().await;
        let is_first_enrollment = self.credentials.ca.is_none();
        let has_others = is_first_enrollment || !self.credentials.servers.is_empty();
        let calls_others = has_others && (confirmed_until.is_none() || is_due || (notice.is_some() && !is_server));
        let uses_local_state = match &self.issuer {
            Some(issuer) => is_first_enrollment || notice.is_some() || issuer.is_incomplete(self.id),
            None => false,
        };

        // A server enrolls from its own state first.
        let mut outcome = Ok(None);
        if uses_local_state {
            match self.enroll(keyring, EnrollmentRoute::State).await {
                Ok(version) => outcome = Ok(Some(version)),
                // Unreachable servers are a problem of their own.
                Err(EnrollError::Unavailable(_)) if !is_due => {}
                Err(error) => outcome = Err(self.explain_revocation(error)),
            }
        }

        // Then enroll with the other servers. During a move to join tokens, a server that is current does not: those
        // that have not moved would report each attempt as that of a stranger.
        let is_current = self.credentials.ca.is_some() && (is_first_enrollment || !is_isolated);
        let needs_no_others = is_server && self.is_moving() && is_current;
        if calls_others && !needs_no_others {
            match self.enroll(keyring, EnrollmentRoute::Servers(notice.map(|notice| notice.sender))).await {
                Ok(version) => {
                    probe!(is_isolated, "a host without a live server enrolls again");
                    // Up to half of the interval, so that hosts do not enroll together.
                    let jitter = HOST_REFRESH / 100 * self.world.entropy.below(50) as u32;
                    *confirmed_until = Some(now + (HOST_REFRESH - jitter));
                    outcome = Ok(Some(version));
                }
                Err(EnrollError::Unavailable(_)) if !is_due => {}
                Err(error) => outcome = Err(self.explain_revocation(error)),
            }
        }

        // A server signs its own certificate.
        if is_server && self.is_certificate_due().await {
            probe!("a running server renews its own certificate");
            self.sign_own_certificate().await?;
            self.renew_presented().await?;
        }

        // An isolated host that has just enrolled has the current gossip keys, so it can join again.
        let servers = Vec::from_iter(self.credentials.servers.iter().map(ToString::to_string));
        if is_isolated
            && confirmed_until.is_some()
            && let Err(error) = Box::pin(gossip.join(&servers)).await
        {
            tracing::debug!(%error, "cannot join the servers by gossip");
        }
        outcome
    }

    /// Tells a revoked server of a secondary datacenter what to do. Any other error stays as it is.
    fn explain_revocation(&self, error: EnrollError) -> EnrollError {
        let is_revoked = matches!(error, EnrollError::Revoked | EnrollError::NotEnrolled);
        if is_revoked && self.credentials.identity.server && self.credentials.primary.is_some() {
            return EnrollError::Rejected(
                "this server was revoked: stop it, or restart it with a new join token that you have created on a \
                 host of its own datacenter"
                    .into(),
            );
        }
        error
    }
}

fn is_server_that_left(member: &GossipMember) -> bool {
    member.server_port.is_some() && member.life == MemberStatus::Left
}
