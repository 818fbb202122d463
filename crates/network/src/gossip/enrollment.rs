//! Gossip in a cluster with a roll: revoked hosts are no members, and the leader tells the members when the roll changes.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_base::probe;
use uuid::Uuid;

use super::exchange::{NOTICE, read, unknown_exchange, write};
use super::member_info::LeaveStatus;
use super::{Gossip, GossipInner, GossipMember};
use crate::error::{Error, Result};
use crate::limits;
use crate::rpc::enrollment::hosts::Notice;
use crate::rpc::{RpcClient, RpcError, RpcPeer};

/// How long a host has to enroll again after the leader's notice. Then the leader repeats the notice.
const NOTICE_WAIT: Duration = Duration::from_secs(5);

impl Gossip {
    /// Uses a key and removes the `others`, whether this node knows them or not. [`Gossip::keys`] tells the members.
    ///
    /// # Errors
    /// The keys cannot be stored.
    pub fn insist_on_key<'a>(&'a self, key: &'a [u8], others: &'a [Vec<u8>]) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.inner.keyring.change(move |ring| {
            ring.insist(key, others);
            Ok(())
        }))
    }

    /// Forgets the members with these ids, and ignores them until the next call.
    pub fn exclude(&self, revoked: BTreeSet<Uuid>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let before = std::mem::replace(&mut self.inner.core().revoked, revoked.clone());
            for id in revoked.difference(&before).filter(|id| **id != self.inner.identity.node) {
                probe!("a node excludes a revoked host from gossip");
                if let Err(error) = self.inner.dismiss(|info| info.id == *id, LeaveStatus::Forgotten).await {
                    tracing::debug!(%error, "cannot forget a revoked host");
                }
            }
        })
    }

    /// Asks a member to enroll again, and waits until it uses all that was issued with this version of the roll. The result
    /// is `false` if it has not enrolled.
    ///
    /// # Errors
    /// It does not respond, or has not enrolled in time.
    pub fn notify<'a>(&'a self, member: &'a GossipMember, version: u64) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let inner = &self.inner;
            if member.id == inner.identity.node {
                return inner.hear_notice(Notice { version, sender: member.address.ip() }).await.map(|()| true);
            }
            let client = RpcClient::new(&inner.world, &inner.identity, member.address, Some(member.id));
            match client.call(NOTICE, write(&version), NOTICE_WAIT + limits::RPC_CONNECT).await {
                Err(RpcError::Remote(error)) if error == unknown_exchange(NOTICE) => Ok(false),
                response => Ok(response.map(|_| true)?),
            }
        })
    }
}

impl GossipInner {
    /// Whether only servers hand out the keys of gossip, because only they know who is still a host.
    pub(super) fn has_roll(&self) -> bool {
        self.identity.authenticator.hosts().is_some_and(|hosts| hosts.roll().is_some())
    }

    /// Handles the leader's notice of a new roll. A notice proves nothing. It only makes this host ask a server that it
    /// trusts.
    pub(super) async fn notice_response(&self, peer: &RpcPeer, body: &[u8]) -> Result<Bytes> {
        if self.area.is_wan() || !peer.server {
            return Err(Error::Request("only a server of this datacenter can send a notice".into()));
        }
        let notice = Notice { version: read(body)?, sender: peer.address.ip().to_canonical() };
        self.hear_notice(notice).await.map(|()| Bytes::new())
    }

    /// Wakes the task that renews this host's credentials, and waits until it has enrolled with this version of the
    /// roll.
    async fn hear_notice(&self, notice: Notice) -> Result<()> {
        let hosts = self.rpc_identity.authenticator.hosts().ok_or_else(|| unknown_exchange(NOTICE))?;
        let mut enrolled = hosts.shared().enrolled.subscribe();
        if *enrolled.borrow_and_update() == notice.version {
            return Ok(());
        }
        hosts.shared().notice.send_replace(Some(notice));
        probe!("a host has heard of a new roll, and has not fetched it");
        let acknowledged = async { while enrolled.changed().await.is_ok() && *enrolled.borrow() < notice.version {} };
        let late = || Error::Retry("it has not enrolled again yet: its log says why".into());
        self.world.timeout(NOTICE_WAIT, acknowledged).await.ok_or_else(late)
    }
}
