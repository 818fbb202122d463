//! The leader's duties in a cluster with join tokens.
//!
//! Each step is decided anew from the state, so a new leader continues where the last one has stopped.

mod expiry;
mod notices;
mod roll;
mod rotation;

use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::OptionFuture;

use self::notices::{RollAcknowledgements, RollAnnouncer};
use self::roll::RollUpdater;
use self::rotation::RotationDriver;
use super::datacenters::OtherDatacenters;
use crate::error::Result;
use crate::gossip::Gossip;
use crate::store::Store;
use crate::world::retry::Retry;

pub(super) use self::roll::{rebuild_key, rebuild_key_of_ca};

/// Work that a server repeats while it leads.
#[async_trait]
pub(crate) trait LeaderDuty: Send {
    /// For the problem that a lasting failure causes.
    const NAME: &'static str;
    const PERIOD: Duration;

    /// Its proposals must name this term, so that a deposed leader changes nothing.
    async fn step(&mut self, term: u64) -> Result<()>;

    /// Takes the place of a step while this server does not lead.
    fn resign(&mut self) {}
}

/// Runs until it is dropped.
pub(crate) async fn while_leading<D: LeaderDuty>(store: &Store, mut duty: D) {
    let mut retry = Retry::new(store.world(), D::NAME, D::PERIOD);
    loop {
        store.world().sleep(D::PERIOD).await;
        if let Some(term) = store.raft().leads_in() {
            retry.observe(duty.step(term).await).await;
        } else {
            duty.resign();
            retry.succeed();
        }
    }
}

/// Runs on every server until it is dropped.
pub(super) async fn run(
    store: &Store,
    gossip: &Gossip,
    datacenters: &OtherDatacenters,
    absent_host_ttl: Option<Duration>,
) {
    let notices = RollAcknowledgements::default();
    tokio::join!(
        OptionFuture::from(absent_host_ttl.map(|ttl| Box::pin(expiry::run(store.clone(), ttl)))),
        while_leading(store, RollUpdater::new(store, gossip)),
        while_leading(store, RollAnnouncer::new(store, gossip, &notices)),
        while_leading(store, RotationDriver::new(store, gossip, &notices, datacenters)),
    );
}
