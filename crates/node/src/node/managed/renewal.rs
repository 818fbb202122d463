//! Keeps a running host's certificate, gossip keys and list of servers current.

use std::net::SocketAddr;
use std::sync::Arc;

use uuid::Uuid;

use super::Host;
use super::messages::EnrollError;
use crate::gossip::{Gossip, Keyring, Life, Member};
use crate::limits;
use crate::tokens::Tokens;
use crate::world::ProblemKind;

/// The servers other than this node. Failed ones count, because this node may be the one that is cut off.
pub(super) fn other_servers(members: &[Member], own: Uuid) -> Vec<SocketAddr> {
    let mut servers = Vec::from_iter(members.iter().filter(|it| it.server_port.is_some() && it.id != own));
    servers.retain(|server| server.life != Life::Left);
    servers.sort_by_key(|server| server.life != Life::Alive);
    let address = |server: &Member| Some(SocketAddr::new(server.address.ip(), server.server_port?));
    let mut addresses = Vec::from_iter(servers.into_iter().take(limits::MAX_SERVERS).filter_map(address));
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}

impl Host {
    /// Runs until it is dropped.
    pub(super) async fn renew(mut self: Box<Self>, gossip: Gossip, keyring: Keyring, tokens: Arc<Tokens>) {
        let world = self.world.clone();
        // Whether the servers have recognized this host since its start.
        let mut is_confirmed = false;
        loop {
            let secret = self.credentials.secret.clone();
            let outcome = self.renew_once(&gossip, &keyring, &mut is_confirmed).await;
            if self.credentials.secret != secret {
                tokens.set_issued(&self.agent_token());
            }
            world.problems().observe(ProblemKind::RenewalFailed, "the credentials of this host", &outcome);
            let jitter = limits::RENEWAL_POLL / 100 * world.entropy.below(50) as u32;
            world.sleep(limits::RENEWAL_POLL - jitter).await;
        }
    }

    async fn renew_once(
        &mut self,
        gossip: &Gossip,
        keyring: &Keyring,
        is_confirmed: &mut bool,
    ) -> Result<(), EnrollError> {
        let mut is_due = self.is_certificate_due().await;
        if is_due && self.credentials.identity.server {
            self.sign_own_certificate().await?;
            is_due = false;
        }
        let members = gossip.members();
        let is_isolated = !members.iter().any(|member| member.id != self.id && member.server().is_some());
        // The last server forgets those that have left. A client agent keeps them, because new ones may come there.
        let has_left = |member: &Member| member.server_port.is_some() && member.life == Life::Left;
        if !is_isolated || (self.credentials.identity.server && members.iter().any(has_left)) {
            let servers = other_servers(&members, self.id);
            self.update(|credentials| credentials.servers = servers).await?;
        }
        // An isolated host may have missed a rotation of the gossip key.
        *is_confirmed &= !is_isolated;
        if self.credentials.servers.is_empty() || (*is_confirmed && !is_due) {
            return Ok(());
        }
        match self.enroll(keyring).await {
            // Unreachable servers are a problem of their own.
            Err(EnrollError::Unavailable(_)) if !is_due => return Ok(()),
            outcome => outcome?,
        }
        *is_confirmed = true;
        let servers = Vec::from_iter(self.credentials.servers.iter().map(ToString::to_string));
        if is_isolated && let Err(error) = Box::pin(gossip.join(&servers)).await {
            tracing::debug!(%error, "cannot join the servers by gossip");
        }
        Ok(())
    }
}
