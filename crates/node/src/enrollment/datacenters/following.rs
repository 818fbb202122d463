//! Decides when the fork of another datacenter takes its place here.
//!
//! A fork reports only if it is declared, or if this datacenter has called it. The leader then asks the addresses that it dials
//! for that datacenter which cluster responds there. [`sighting`] says what the responses mean, and
//! [`ForkSighting::may_follow`] decides, as it does for a client agent.

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use quorate_base::probe;

use super::OtherDatacenters;
use super::messages::{ClusterIdentity, DatacenterRequest, DatacenterResponse, decode};
use super::reports::unknown;
use crate::enrollment::leader::LeaderDuty;
use crate::enrollment::messages::EnrollError;
use crate::enrollment::server_name;
use crate::error::Result;
use crate::limits;
use crate::rpc::enrollment::endorsements::server_in;
use crate::rpc::enrollment::exchange::enroll_host;
use crate::rpc::lineage::ForkSighting;
use crate::state::enrollment::datacenters::{FederatedDatacenter, Report};
use crate::state::enrollment::roll::HostRoll;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::fork::{ForkChange, ForkView, is_same_cluster};
use crate::state::{Command, State};
use crate::sync::MutexExt;
use crate::tls::enrollment::host::Proof;

/// A server that has finished its handshake.
struct ContactedServer {
    proof: Proof,
    /// `None` if it has not said which cluster it belongs to.
    identity: Option<ClusterIdentity>,
}

/// What the responses say about a fork and its original. `dialed` are the responses at the known addresses of the
/// datacenter, and `offered` those at the addresses in the fork's report.
fn sighting(
    original: &HostRoll,
    fork: &HostRoll,
    rejected: Option<&HostRoll>,
    dialed: &[ContactedServer],
    offered: &[ContactedServer],
) -> ForkSighting {
    // A server with a key of the original counts for it unless it says otherwise, because it may be starting, or old.
    let is_original = |response: &ContactedServer| {
        server_in(original, &response.proof).is_some()
            && response.identity.is_none_or(|it| it.recovered_at == original.recovered_at)
    };
    let is_fork = |response: &ContactedServer| {
        server_in(fork, &response.proof).is_some()
            && response.identity.is_some_and(|it| it.recovered_at == fork.recovered_at)
    };
    ForkSighting {
        has_original: dialed.iter().any(is_original),
        is_dialed: false,
        is_declared: offered
            .iter()
            .any(|response| is_fork(response) && response.identity.is_some_and(|it| it.is_declared)),
        is_rejected: rejected.is_some_and(|roll| is_same_cluster(roll, fork)),
    }
}

pub(super) struct DatacenterForkFollower<'a>(pub &'a OtherDatacenters);

#[async_trait]
impl LeaderDuty for DatacenterForkFollower<'_> {
    const NAME: &'static str = "following the fork of another datacenter";
    const PERIOD: Duration = limits::FEDERATION_POLL;

    async fn step(&mut self, term: u64) -> Result<()> {
        let offers = std::mem::take(&mut *self.0.offers.locked());
        for report in offers.into_values() {
            self.0.consider(report, term).await?;
        }
        Ok(())
    }

    /// A fork repeats its report, so a new leader needs no old one.
    fn resign(&mut self) {
        self.0.offers.locked().clear();
    }
}

impl OtherDatacenters {
    /// Keeps the report of a fork for the leader's duty. Asking the original can take longer than the fork waits for a
    /// response, so that is done afterwards.
    pub(super) fn note_offer(&self, report: Report) {
        self.offers.locked().insert(report.sender.name.clone(), report);
    }

    /// Asks the servers of a datacenter and of the fork that has sent this report, and follows the fork if the rule
    /// allows.
    async fn consider(&self, report: Report, term: u64) -> Result<()> {
        let (known, fork) = (self.datacenters(), &report.sender);
        let Some(original) = known.get(&fork.name).map(|row| &row.datacenter) else { return Ok(()) };
        if original.roll == fork.roll {
            return Ok(()); // It has reported again while it was followed.
        }
        let (dialed, offered) =
            tokio::join!(self.identities(original, &original.wan), self.identities(fork, &fork.wan));
        let rejected = self.store.read_local(|state| ForkView::of(state).rejected(&fork.name).cloned());
        if let Err(stay) = sighting(&original.roll, &fork.roll, rejected.as_ref(), &dialed, &offered).may_follow() {
            probe!("a datacenter does not follow the fork of another one");
            tracing::debug!(datacenter = fork.name, "a fork has reported, and is not followed: {stay}");
            return Ok(());
        }
        probe!("a datacenter follows the fork of another one");
        tracing::warn!(datacenter = fork.name, addresses = ?fork.wan, "following a recovered or rebuilt cluster");
        let (seen, now) = (original.roll.version, self.now());
        self.store.raft().propose_in(term, ForkChange::Follow { report, seen, now }.into()).await.map(drop)
    }

    /// Asks the WAN ports at these addresses which cluster they belong to.
    async fn identities(&self, datacenter: &FederatedDatacenter, addresses: &[String]) -> Vec<ContactedServer> {
        let addresses = addresses.iter().take(limits::MAX_SERVERS).filter_map(|text| text.parse().ok());
        let calls = Vec::from_iter(addresses.map(|address| self.identity_at(datacenter, address)));
        join_all(calls).await.into_iter().flatten().collect()
    }

    async fn identity_at(&self, datacenter: &FederatedDatacenter, address: SocketAddr) -> Option<ContactedServer> {
        let (presented, name, proven) =
            (self.authenticators.presented(), server_name(&datacenter.name), OnceLock::new());
        // Accept any server, and keep its proof for `sighting`. The request has no secret.
        let note = |proof: &Proof| {
            proven.get_or_init(|| proof.clone());
            Ok(())
        };
        let request = serde_json::to_vec(&DatacenterRequest::Identify).ok()?;
        let response = enroll_host(
            self.store.world(),
            (&presented.certificate, (datacenter.ca, &name)),
            (address, &note),
            &request,
        )
        .await;
        let identity = match decode(response) {
            Ok(DatacenterResponse::Identity(identity)) => Some(identity),
            _ => None,
        };
        Some(ContactedServer { proof: proven.into_inner()?, identity })
    }

    /// Tells a server of another datacenter which cluster this is. It needs no leader.
    pub(super) fn identify(&self, proof: &Proof) -> Result<DatacenterResponse, EnrollError> {
        let (state, known) = (self.store.read_local(State::clone), self.datacenters());
        known.admitted().find(|row| server_in(&row.datacenter.roll, proof).is_some()).ok_or_else(unknown)?;
        let recovered_at = EnrollmentView::of(&state).roll().ok_or_else(unknown)?.roll.recovered_at;
        Ok(DatacenterResponse::Identity(ClusterIdentity {
            recovered_at,
            is_declared: ForkView::of(&state).is_declared(),
        }))
    }

    /// Records that the datacenter `name` has called this cluster. If this cluster is a fork, it may then call back.
    pub(super) async fn note_dialed_by(&self, name: &str) -> Result<(), EnrollError> {
        if !self.store.read_local(|state| ForkView::of(state).may_call_datacenter(name)) {
            self.store.submit(None, Command::from(ForkChange::DialedBy(name.into()))).await?.reply?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::rpc::lineage::ReasonNotToFollow;

    #[test]
    fn a_fork_is_told_from_its_original_although_they_share_a_key() {
        let roll = |keys: &[u8], recovered_at| HostRoll {
            servers: keys.iter().map(|key| (Uuid::from_u128((*key).into()), vec![*key])).collect(),
            recovered_at,
            ..HostRoll::default()
        };
        // By the server's key, and what it says.
        let response = |key: u8, says: Option<(u64, bool)>| ContactedServer {
            proof: Proof { key: vec![key], ..Proof::default() },
            identity: says.map(|(recovered_at, is_declared)| ClusterIdentity { recovered_at, is_declared }),
        };
        let (original, recovered, rebuilt) = (roll(&[1, 2], 0), roll(&[1], 9), roll(&[3], 0));
        let (drill, declared) = (|| vec![response(1, Some((9, false)))], || vec![response(1, Some((9, true)))]);
        let another = roll(&[1, 5], 8);
        let cases = [
            ("a drill, while the original is down", &recovered, vec![], drill(), Err(ReasonNotToFollow::Undeclared)),
            ("a recovery at an old address", &recovered, drill(), drill(), Err(ReasonNotToFollow::Undeclared)),
            (
                "a rebuild at an old address",
                &rebuilt,
                vec![response(3, Some((0, false)))],
                vec![],
                Err(ReasonNotToFollow::Undeclared),
            ),
            ("a declared recovery elsewhere", &recovered, vec![], declared(), Ok(())),
            (
                "the same key still serves",
                &recovered,
                vec![response(1, Some((0, false)))],
                declared(),
                Err(ReasonNotToFollow::OriginalResponds),
            ),
            (
                "an original is starting",
                &recovered,
                vec![response(2, None)],
                declared(),
                Err(ReasonNotToFollow::OriginalResponds),
            ),
            (
                "a stranger has the old address",
                &rebuilt,
                vec![response(4, Some((0, true)))],
                vec![],
                Err(ReasonNotToFollow::Undeclared),
            ),
            (
                "the fork names a declared stranger",
                &rebuilt,
                vec![],
                vec![response(4, Some((0, true)))],
                Err(ReasonNotToFollow::Undeclared),
            ),
        ];
        for (name, fork, dialed, offered, expected) in cases {
            let after = |rejected| sighting(&original, fork, rejected, &dialed, &offered).may_follow();
            assert_eq!((after(None), after(Some(&another))), (expected, expected), "{name}");
            assert!(after(Some(fork)).is_err(), "{name}");
        }
    }
}
