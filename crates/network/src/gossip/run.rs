//! The background tasks of gossip: datagrams, timers, and regular exchanges.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use uuid::Uuid;

use super::{GossipInner, GossipMember, MemberStatus, digest, distance};
use crate::backoff::Backoff;
use crate::budget::NodeMemory;
use crate::limits;
use crate::opaque::Opaque;
use crate::world::retry::Retry;

/// Longest delay of a node's first comparison. The interval then doubles up to `EXCHANGE_PERIOD`.
const FIRST_EXCHANGE: Duration = Duration::from_secs(3);

/// Receives datagrams and passes them to the protocol.
pub(super) async fn receive(inner: Opaque<GossipInner>) {
    // The buffer has one more byte than a datagram may have, to notice longer ones.
    let mut buffer = vec![0; limits::GOSSIP_DATAGRAM + 1];
    let max_members = NodeMemory::of(&inner.world).members();
    let mut retry = Retry::new(&inner.world, "reception of gossip", limits::ACCEPT_PAUSE);
    loop {
        let (len, from) = match inner.socket.recv_from(&mut buffer).await {
            Ok(received) => received,
            Err(error) => {
                retry.fail(error).await;
                continue;
            }
        };
        retry.succeed();

        // Drop a datagram that is too long, comes from an unwanted sender, or cannot be decrypted.
        if len > limits::GOSSIP_DATAGRAM || !accepts_sender(&inner, from, max_members) {
            continue;
        }
        let Some(datagram) = inner.decrypt(&buffer[..len]) else {
            tracing::trace!(%from, "ignored a datagram that was not encrypted with our key, or is a repeat");
            continue;
        };

        // Its first bytes say whether it is a digest or a measurement of distance. All others are SWIM's.
        if let Some(message) = datagram.strip_prefix(&digest::MARK) {
            inner.hear_digest(message, from).await;
        } else if let Some((&distance::MARK, message)) = datagram.split_first() {
            inner.hear_distance(message, from).await;
        } else if let Err(error) = inner.update(|core, now, output| core.receive(&datagram, now, output)).await {
            tracing::trace!(%from, %error, "ignored an invalid datagram");
        }

        // In a large pool each datagram takes long, so let other tasks run.
        if inner.members.borrow().len() > limits::GOSSIP_STEP {
            tokio::task::yield_now().await;
        }
    }
}

/// Whether this node reads datagrams from an address. Once it has `max_members`, it reads only those of known members,
/// so that datagrams with ever more names cannot fill the memory. Exchanges have their own bound.
fn accepts_sender(inner: &GossipInner, from: SocketAddr, max_members: usize) -> bool {
    let is_full = inner.members.borrow().len() >= max_members;
    if !inner.hears(from.ip()) {
        return false;
    }
    !is_full || inner.members.borrow().iter().any(|member| member.address == from)
}

/// Calls the protocol when its timers are due.
pub(super) async fn run_timers(inner: Opaque<GossipInner>) {
    loop {
        let now = inner.world.clock.now();
        let (due, next) = {
            let mut core = inner.core();
            let next = core.timers.first_key_value().map(|((at, _), _)| *at);
            match next {
                Some(at) if at <= now => (core.timers.pop_first().map(|(_, timer)| timer), next),
                _ => (None, next),
            }
        };
        match (due, next) {
            (Some(timer), _) => {
                if let Err(error) = inner.act(|swim, output| swim.handle_timer(timer, output)).await {
                    tracing::debug!(%error, "cannot handle a timer of gossip");
                }
            }
            (None, Some(next)) => {
                let _ = inner.world.timeout(next.since(now), inner.planned.notified()).await;
            }
            (None, None) => inner.planned.notified().await,
        }
    }
}

/// From time to time, exchanges everything with a random live member unless both know the same, and with a failed one. So
/// nodes learn what lost datagrams contained, and two halves of a cluster find each other again after a partition.
/// This begins soon after the start, because datagrams take long to name all nodes when many start together.
pub(super) async fn mend(inner: Opaque<GossipInner>) {
    let mut backoff = Backoff::new(FIRST_EXCHANGE, limits::EXCHANGE_PERIOD);
    loop {
        let period = backoff.advance();
        let jitter = Duration::from_nanos(inner.world.entropy.below(period.as_nanos() as u64 / 2));
        inner.world.sleep(period - jitter).await;
        let (local_id, members) = (inner.id(), inner.members.borrow().clone());
        for life in [MemberStatus::Alive, MemberStatus::Failed] {
            let others: Vec<&GossipMember> =
                members.iter().filter(|one| one.life == life && one.id != local_id).collect();
            let chosen = others.get(inner.world.entropy.below(others.len() as u64) as usize);
            if let Some(member) = chosen
                && !(life == MemberStatus::Alive && inner.agrees_with(member).await)
            {
                inner.reconnect(&[member.address]).await;
            }
        }
    }
}

/// Logs the changes of members.
pub(super) fn log_changes(before: &[GossipMember], now: &[GossipMember]) {
    let before: BTreeMap<Uuid, MemberStatus> = before.iter().map(|member| (member.id, member.life)).collect();
    for member in now {
        let known = before.get(&member.id).copied();
        let GossipMember { name, address, life, .. } = member;
        match life {
            _ if known == Some(*life) => {}
            MemberStatus::Alive => tracing::info!(node = %name, %address, "a node is alive"),
            MemberStatus::Left if known.is_some() => tracing::info!(node = %name, %address, "a node has left"),
            MemberStatus::Failed if known.is_some() => {
                tracing::warn!(node = %name, %address, "a node does not answer: it has failed")
            }
            _ => {}
        }
    }
}
