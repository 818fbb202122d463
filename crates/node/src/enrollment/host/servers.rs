//! Asks the servers for an enrollment, until one that this host trusts has decided. `following.rs` says which those are.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;

use quorate_base::probe;
use uuid::Uuid;

use super::HostEnrollment;
use super::following::{AcceptedCluster, EnrollmentRound, FollowStep, TrustAnchor, next_step, voucher};
use crate::enrollment::messages::{EnrollError, EnrollRequest, EnrollResponse};
use crate::enrollment::names::server_name;
use crate::error::Error;
use crate::gossip::known::FormerCluster;
use crate::rpc::enrollment::endorsements::EndorsementChain;
use crate::rpc::enrollment::exchange::enroll_host;
use crate::tls::enrollment::host::{HostCertificate, HostKey, Proof};
use crate::{limits, rpc};

type EnrollResult = Result<EnrollResponse, EnrollError>;

impl HostEnrollment {
    /// Asks the servers until one decides, first the one with this address.
    pub(super) async fn call_servers(
        &self,
        first: Option<IpAddr>,
        key: &HostKey,
        mut request: EnrollRequest,
    ) -> EnrollResult {
        let presented = HostCertificate::new(key, "", &EndorsementChain::default().encode(), true)?;
        let (mut failures, mut round) = (Vec::new(), EnrollmentRound::default());
        // Ask the addresses that this host knows, and then those to which a fork has invited it.
        let dialed = self.dialed_addresses(&mut failures).await;
        let invitation = self.authenticators.hosts.invitation();
        let invited = invitation.servers.into_iter().filter(|server| !dialed.contains(server));
        let mut servers = Vec::from_iter(dialed.iter().copied().chain(invited));
        servers.sort_by_key(|server| Some(server.ip()) != first);
        // Each round asks every server once. `next_step` decides whether another round follows, and for which cluster.
        let mut step = FollowStep::Request(AcceptedCluster::Original);
        for finished_rounds in 1.. {
            let FollowStep::Request(wanted) = step else { break };
            let last = std::mem::take(&mut round);
            request.cluster = self.cluster();
            // Ask only the forks of the last round. The request names no cluster, so that they decide it.
            if wanted == AcceptedCluster::Fork {
                (request.cluster, servers) = (None, last.forks());
            }
            for server in &servers {
                let is_dialed = invitation.is_named || dialed.contains(server);
                let Some(response) =
                    self.call_server(*server, is_dialed, &presented, &request, wanted, &mut round).await?
                else {
                    continue;
                };
                if wanted == AcceptedCluster::Fork
                    && let Err(stay) = last.may_follow(response.is_declared, self.has_rejected(&response).await)
                {
                    probe!("a client agent does not follow an undeclared fork");
                    round.failures.push(format!("{server}: {stay}"));
                    continue;
                }
                probe!(wanted == AcceptedCluster::Fork, "a client agent enrolls with the successor of its cluster");
                return Ok(response);
            }
            step = next_step(&round, finished_rounds, self.credentials.identity.server);
        }
        let failures = [failures, round.failures].concat().join("; ");
        Err(EnrollError::Unavailable(format!("{failures}. Check that a server runs there, and that its port is open")))
    }

    /// Whether `operator unfollow` has taken this host back from the cluster of the response.
    async fn has_rejected(&self, response: &EnrollResponse) -> bool {
        let Some(fork) = response.cluster else { return false };
        FormerCluster::has_rejected(&self.world, &self.settings.dir, fork).await
    }

    /// The cluster of a host that has a roll.
    fn cluster(&self) -> Option<Uuid> {
        self.authenticators.hosts.roll()?;
        self.issuer.as_ref().and_then(|issuer| issuer.cluster()).or(self.authenticators.hosts.cluster())
    }

    /// Sends the request to one server. `None` if that server does not decide, and then `round` has the reason.
    /// `is_dialed` says that the address comes from this host or its operator, and not only from an invitation.
    async fn call_server(
        &self,
        server: SocketAddr,
        is_dialed: bool,
        presented: &HostCertificate,
        request: &EnrollRequest,
        wanted: AcceptedCluster,
        round: &mut EnrollmentRound,
    ) -> Result<Option<EnrollResponse>, EnrollError> {
        let request = serde_json::to_vec(request).map_err(|error| Error::Bug(error.to_string()))?;
        let pin = (self.pinned_ca(), &*server_name(&self.credentials.identity.datacenter));
        // A revoked server can invite this host to any address, so there a new join token does not make the CA count.
        let trusts_ca = is_dialed && self.has_new_join_token();

        // The handshake checks the server's proof, and notes why this host trusts it.
        let anchor = OnceLock::new();
        let check_proof = |proof: &Proof| {
            let is_server = self.credentials.identity.server;
            let found = voucher(self.authenticators.hosts.roll().as_deref(), proof, is_server, trusts_ca)?;
            match (anchor.get_or_init(|| found), wanted) {
                (TrustAnchor::RebuildKey, AcceptedCluster::Original) => {
                    Err("it belongs to a rebuilt cluster".to_owned())
                }
                _ => Ok(()),
            }
        };
        let response = enroll_host(&self.world, (presented, pin), (server, &check_proof), &request).await;

        // A grant or a rejection ends the search. After anything else, the caller tries the next server.
        let error = match response.and_then(|bytes| decode_response(&bytes)) {
            Ok(Ok(response)) if self.is_from_lost_cluster(&response) => EnrollError::OtherCluster,
            Ok(Ok(response)) => return Ok(Some(response)),
            Ok(Err(error @ (EnrollError::Unavailable(_) | EnrollError::OtherCluster))) => error,
            Ok(Err(rejection)) => return Err(rejection),
            Err(reason) => EnrollError::Unavailable(reason),
        };
        record_failure(round, server, anchor.get(), &error);
        Ok(None)
    }

    /// Whether a response comes from a cluster that this host's cluster has replaced by a recovery.
    fn is_from_lost_cluster(&self, response: &EnrollResponse) -> bool {
        // Two recoveries from the same data get their ids in a random order, so their rolls tell which is the later
        // one. A `recovered_at` of 0 means that the cluster was never recovered.
        let rolls = self.authenticators.hosts.roll().zip(response.roll.as_ref());
        let is_current = rolls.is_some_and(|(ours, theirs)| theirs.0.recovered_at >= ours.recovered_at.max(1));
        !is_current && self.cluster().zip(response.cluster).is_some_and(|(ours, theirs)| rpc::supersedes(ours, theirs))
    }

    /// The last known servers from a random one on, and then the addresses from the join token and the configuration.
    async fn dialed_addresses(&self, failures: &mut Vec<String>) -> Vec<SocketAddr> {
        let mut servers = self.credentials.servers.clone();
        let first = self.world.entropy.below(servers.len().max(1) as u64);
        servers.rotate_left(first as usize);
        let configured = self.retry_join.iter().filter(|text| !text.starts_with("exec="));
        for text in self.token_addresses().iter().chain(configured) {
            match self.world.addresses(text, limits::SERVER_PORT).await {
                Ok(addresses) => servers.extend(addresses),
                Err(error) => failures.push(format!("{text}: {error}")),
            }
        }
        let mut seen = BTreeSet::new();
        servers.retain(|server| seen.insert(*server));
        servers
    }
}

/// A server that is starting responds in the format of `auto_encrypt`, which does not decode.
fn decode_response(bytes: &[u8]) -> Result<EnrollResult, String> {
    serde_json::from_slice(bytes).map_err(|_| "it is not ready".to_owned())
}

/// Notes why a server has not decided, and whether it belongs to the original cluster, a recovered or a rebuilt one.
fn record_failure(round: &mut EnrollmentRound, server: SocketAddr, anchor: Option<&TrustAnchor>, error: &EnrollError) {
    match (anchor, error) {
        (Some(TrustAnchor::Roll), EnrollError::OtherCluster) => round.recovered.push(server),
        (Some(TrustAnchor::Roll), _) => round.has_original = true,
        (Some(TrustAnchor::RebuildKey), _) | (Some(TrustAnchor::Ca), EnrollError::OtherCluster) => {
            round.rebuilt.push(server)
        }
        (Some(TrustAnchor::Ca) | None, _) => {}
    }
    round.failures.push(format!("{server}: {error}"));
}
