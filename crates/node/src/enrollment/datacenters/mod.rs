//! Several datacenters by join token. Each is a cluster of its own, with its own roll and CA.
//!
//! A server with the token of a new datacenter applies at the primary one (`host/bootstrap.rs`, handled by
//! `admission.rs`). The first such server creates the datacenter, and the others are referred to it. From then on, each
//! leader reports its roll and the gossip keys to all other datacenters (`reports.rs`). Both exchanges are enrollments:
//! they need only host keys, so they also work after any time apart. `following.rs` decides when the fork of a
//! datacenter takes its place. Start with [`OtherDatacenters`].

mod admission;
mod following;
pub(super) mod messages;
mod reports;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::join_all;

use self::following::DatacenterForkFollower;
use self::messages::DatacenterRequest;
use self::reports::DatacenterReporter;
use super::authenticators::PortAuthenticators;
use super::leader::while_leading;
use super::messages::{Base64Encoded, EnrollError};
use super::rivals;
use crate::gossip::{Gossip, GossipKeyring, MemberStatus};
use crate::limits;
use crate::rpc::enrollment::hosts::FederationHandler;
use crate::state::State;
use crate::state::enrollment::datacenters::{DatacenterRow, DatacenterTable, Report};
use crate::state::enrollment::view::EnrollmentView;
use crate::state::fork::ForkView;
use crate::store::{ReadOptions, Store};
use crate::sync::Mutex;
use crate::tls::enrollment::host::Proof;
use crate::wan::Wan;
use crate::wan::keyring::ListKeysResponse;
use crate::world::retry::Retry;

/// A server's part in the exchanges between datacenters.
pub(super) struct OtherDatacenters {
    store: Store,
    wan: Wan,
    keyring: GossipKeyring,
    authenticators: Arc<PortAuthenticators>,
    /// `None` in the primary datacenter.
    primary: Option<String>,
    /// The last report of a fork of each datacenter, until the leader has decided whether to follow it.
    offers: Mutex<BTreeMap<String, Report>>,
}

#[async_trait]
impl FederationHandler for OtherDatacenters {
    async fn handle(&self, proof: &Proof, request: &[u8]) -> Option<Vec<u8>> {
        let response = match serde_json::from_slice(request).ok()? {
            DatacenterRequest::Apply(application) => self.admit(proof, application).await,
            DatacenterRequest::Report(Base64Encoded((report, keys))) => self.hear(proof, report, &keys).await,
            DatacenterRequest::Identify => self.identify(proof),
            DatacenterRequest::Meet(claim) => rivals::handle(&self.store, proof, claim).await,
        };
        serde_json::to_vec(&response).ok()
    }
}

impl OtherDatacenters {
    /// Serves other datacenters for as long as it exists.
    pub(super) fn start(
        store: &Store,
        wan: &Wan,
        keyring: &GossipKeyring,
        authenticators: &Arc<PortAuthenticators>,
        primary: Option<String>,
    ) -> Arc<OtherDatacenters> {
        let datacenters = Arc::new(OtherDatacenters {
            store: store.clone(),
            wan: wan.clone(),
            keyring: keyring.clone(),
            authenticators: authenticators.clone(),
            primary,
            offers: Mutex::default(),
        });
        authenticators.hosts.set_federation(Arc::downgrade(&(datacenters.clone() as Arc<dyn FederationHandler>)));
        datacenters
    }

    /// Runs until it is dropped.
    pub(super) async fn run(&self, lan: &Gossip) {
        let reports = while_leading(&self.store, DatacenterReporter::new(self));
        let forks = while_leading(&self.store, DatacenterForkFollower(self));
        tokio::join!(reports, forks, self.join_pool(), self.exclude_revoked(), self.spread_keys(lan));
    }

    fn datacenters(&self) -> DatacenterTable {
        self.store.read_local(|state| EnrollmentView::of(state).datacenters())
    }

    /// A state that the leader has confirmed, because an older one may still have a revoked server.
    async fn newest_state(&self) -> Result<State, EnrollError> {
        let state = self.store.read_once(&ReadOptions::default(), State::clone).await?.value;
        state.ok_or_else(|| EnrollError::Unavailable("it has no state".into()))
    }

    fn now(&self) -> u64 {
        self.store.raft().world_with_cluster_time().clock.wall().0
    }

    async fn wait_until_federated(&self) {
        loop {
            self.store.world().sleep(limits::FEDERATION_POLL).await;
            if self.store.read_local(|state| EnrollmentView::of(state).is_federated()) {
                return;
            }
        }
    }

    /// Opens the WAN port, and joins each datacenter of which no server is alive there.
    async fn join_pool(&self) {
        let mut retry =
            Retry::new(self.store.world(), "opening of the port for other datacenters", limits::REPORT_RETRY);
        loop {
            self.wait_until_federated().await;
            let pool = match self.wan.open().await {
                Ok(pool) => pool,
                Err(error) => {
                    retry.fail(error).await;
                    continue;
                }
            };
            retry.succeed();
            let (members, datacenters) = (pool.members(), self.store.read_local(callable));
            let is_missing = |row: &&DatacenterRow| {
                !members
                    .iter()
                    .any(|it| it.life == MemberStatus::Alive && row.datacenter.roll.servers.contains_key(&it.id))
            };
            let joins = Vec::from_iter(datacenters.iter().filter(is_missing).map(|it| pool.join(&it.datacenter.wan)));
            for error in join_all(joins).await.into_iter().filter_map(Result::err) {
                tracing::debug!(%error, "cannot join another datacenter");
            }
            self.store.world().sleep(limits::REPORT_RETRY).await;
        }
    }

    /// Keeps the revoked hosts of this datacenter, and the former servers of the others, out of the WAN pool.
    async fn exclude_revoked(&self) {
        let mut excluded = None;
        loop {
            self.store.world().sleep(limits::FEDERATION_POLL).await;
            let Some(pool) = self.wan.pool() else { continue };
            let known = (self.authenticators.hosts.roll(), self.datacenters());
            if excluded.as_ref() != Some(&known) {
                let mut ids = BTreeSet::from_iter(known.0.iter().flat_map(|roll| &roll.revoked).map(|it| it.id));
                ids.extend(known.1.all().flat_map(|row| &row.former));
                pool.exclude(ids).await;
                excluded = Some(known);
            }
        }
    }

    /// The leader passes on the gossip keys that a report has brought.
    async fn spread_keys(&self, lan: &Gossip) {
        let mut spread = None;
        loop {
            self.wait_until_federated().await;
            let keys = self.keyring.export().ok();
            if self.store.raft().is_leader() && keys != spread {
                // Asking the members for their keys also sends them this server's.
                lan.keys().await;
                spread = keys;
            }
        }
    }

    /// Sends this server's gossip keys to all datacenters. Returns those that have not responded, or in which a live
    /// member's keys are not complete.
    pub(super) async fn without_keys(&self, is_complete: impl Fn(&Vec<Vec<u8>>) -> bool) -> Vec<String> {
        let mut names = Vec::from_iter(self.datacenters().admitted().map(|row| row.datacenter.name.clone()));
        if names.is_empty() {
            return names;
        }
        let links = self.wan.status();
        let is_down = |name: &&String| !links.iter().any(|link| link.datacenter == **name && link.reachable);
        let down = Vec::from_iter(names.iter().filter(is_down).cloned());
        if !down.is_empty() {
            return down;
        }
        let is_done = |pool: &ListKeysResponse| pool.0.iter().all(&is_complete);
        match self.store.world().timeout(limits::COMPROMISED_STEP_WAIT, Box::pin(self.wan.keys())).await {
            // `servers` has the keys of the WAN pool, and `others` those of each other datacenter.
            Some(Ok(Some((servers, others)))) if is_done(&servers) => {
                names.retain(|name| !others.iter().any(|(other, pool)| other == name && is_done(pool)));
            }
            Some(Err(error)) => tracing::debug!(%error, "not all datacenters have the gossip keys yet"),
            _ => {}
        }
        names
    }
}

/// The datacenters that this one may call. A fork waits until they call it, unless it is declared.
fn callable(state: &State) -> Vec<DatacenterRow> {
    let all = EnrollmentView::of(state).datacenters();
    all.admitted().filter(|row| ForkView::of(state).may_call_datacenter(&row.datacenter.name)).cloned().collect()
}
