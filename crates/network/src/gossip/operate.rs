//! Changes of the keys by an operator. This node makes the change and sends it to all live members. A member that is
//! away learns it when it returns.

use futures_util::StreamExt;
use futures_util::stream;

use super::ring::MergeableKeyring;
use super::{Gossip, GossipInner, GossipMember, MemberStatus};
use crate::error::{Error, Result};
use crate::opaque::Opaque;

/// Members to which a keyring change is sent concurrently.
const KEYRING_CONCURRENCY: usize = 64;

/// A change of the keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyringOperation {
    /// Accept a key, besides the others.
    Install,
    /// Encrypt with a key from now on.
    Use,
    /// Accept a key no longer.
    Remove,
}

/// The keys of a member, the one in use first.
pub type MemberGossipKeys = Result<Vec<Vec<u8>>>;

impl Gossip {
    /// Changes the keys of the datacenter. When this returns, all live members know the change.
    ///
    /// # Errors
    /// [`Error::Request`] if the change is not possible. Then nothing has changed. [`Error::Retry`] if it is done, but
    /// some members do not know it yet.
    pub async fn change_keys(&self, step: KeyringOperation, key: &[u8]) -> Result<()> {
        let keyring = &self.inner.keyring;
        if keyring.shareable_ring().is_none() {
            return Err(Error::Request(super::exchange::OPEN.into()));
        }
        let change = |ring: &mut MergeableKeyring| match step {
            KeyringOperation::Install => ring.install(key),
            KeyringOperation::Use => ring.choose(key),
            KeyringOperation::Remove => ring.remove(key),
        };
        keyring.change(change).await?;
        let all = self.keys().await;
        let deaf = all.iter().filter_map(|(member, held)| Some(format!("{}: {}", member.name, held.as_ref().err()?)));
        let deaf: Vec<String> = deaf.collect();
        if deaf.is_empty() {
            return Ok(());
        }
        Err(Error::Retry(format!(
            "done, but {} of {} members have not heard of it yet; repeat this before you go on: {}",
            deaf.len(),
            all.len(),
            deaf.join("; ")
        )))
    }

    /// The keys of each live member. The call also sends them all changes.
    pub async fn keys(&self) -> Vec<(GossipMember, MemberGossipKeys)> {
        let mut members = Vec::clone(&self.members());
        members.retain(|member| member.life == MemberStatus::Alive);
        let calls = members.into_iter().map(|member| request_keys(self.inner.clone(), member));
        stream::iter(calls).buffered(KEYRING_CONCURRENCY).collect().await
    }
}

async fn request_keys(inner: Opaque<GossipInner>, member: GossipMember) -> (GossipMember, MemberGossipKeys) {
    let ring = match member.id == inner.id() {
        true => Ok(MergeableKeyring::clone(&inner.keyring.ring())),
        false => inner.send_keys(&member).await,
    };
    let held = |ring: MergeableKeyring| ring.keys().into_iter().map(<[u8]>::to_vec).collect();
    (member, ring.map(held))
}
