//! A server's first start with the join token of another datacenter than the one that has issued it.
//!
//! The first server stores all that it gets with one write, and each start repeats the other steps until they are done.

use sha2::{Digest, Sha256};
use uuid::Uuid;

use super::HostEnrollment;
use super::init::commit;
use super::join::EnrollmentRoute;
use crate::config::enrollment::join_token::primary_of;
use crate::config::{Config, JoinToken};
use crate::enrollment::datacenters::messages::{Application, DatacenterRequest, DatacenterResponse, decode};
use crate::enrollment::messages::{self, Base64Encoded, EnrollError};
use crate::enrollment::{leader, server_name};
use crate::error::{Error, Result};
use crate::gossip::GossipKeyring;
use crate::limits;
use crate::rpc::enrollment::endorsements::EndorsementChain;
use crate::rpc::enrollment::exchange::enroll_host;
use crate::secret::Secret;
use crate::state::Command;
use crate::state::enrollment::datacenters::{DatacenterChange, Report};
use crate::state::enrollment::roll::RollChange;
use crate::state::enrollment::rotation::OtherCas;
use crate::state::enrollment::{CaRow, EnrollmentChange, SecretHash};
use crate::state::refusal::Refusal;
use crate::state::replica::{ReplicaChange, ReplicaSource, ReplicatedDataset};
use crate::store::Store;
use crate::tls::cluster_ca;
use crate::tls::enrollment::host::{HostCertificate, HostKey, Proof};
use crate::tls::issue::Issued;

impl HostEnrollment {
    /// One attempt of a host to join, with any kind of token.
    pub(super) async fn try_to_join(&mut self, keyring: &GossipKeyring) -> Result<(), EnrollError> {
        let token = self.settings.join_token.clone();
        let Some((token, primary)) = token.as_ref().and_then(|token| Some((token, primary_of(token)?))) else {
            return self.enroll(keyring, EnrollmentRoute::Servers(None)).await.map(drop);
        };
        // The token is for a secondary datacenter. The *ticket* is the join token that this server will use there,
        // unless it is the first. It follows from the host's secret, so it is the same after a crash.
        let digest = Sha256::new_with_prefix("quorate ticket\0").chain_update(&self.credentials.secret.0).finalize();
        let ticket = Secret(crate::codec::hex(&digest));
        match self.apply((token, primary), SecretHash::of(&ticket)).await? {
            DatacenterResponse::Bootstrap(Base64Encoded((report, keys))) => {
                keyring.merge(&keys).await?;
                Ok(self.become_first_server(report).await?)
            }
            // The datacenter exists. Enroll with its servers, with the ticket in place of the join token.
            DatacenterResponse::Referred { servers, ca } => {
                let referral = JoinToken { fingerprint: ca, secret: ticket, addresses: servers, ..token.clone() };
                self.settings.join_token = Some(referral);
                let outcome = self.enroll(keyring, EnrollmentRoute::Servers(None)).await;
                self.settings.join_token = Some(token.clone());
                outcome.map(drop).map_err(|error| match error {
                    // The ticket reaches those servers only with the primary's next report, so try again.
                    EnrollError::Rejected(reason) if reason == Refusal::InvalidJoinToken.to_string() => {
                        EnrollError::Unavailable(format!("{primary} has not told {} of this server", token.datacenter))
                    }
                    error => error,
                })
            }
            DatacenterResponse::Stored
            | DatacenterResponse::Outdated(_)
            | DatacenterResponse::Identity(_)
            | DatacenterResponse::Met(_) => Err(Error::Bug("an application is no report".into()).into()),
        }
    }

    /// Asks the servers of the primary datacenter until one decides.
    async fn apply(
        &self,
        (token, primary): (&JoinToken, &str),
        ticket: SecretHash,
    ) -> Result<DatacenterResponse, EnrollError> {
        let (datacenter, join_secret) = (token.datacenter.clone(), token.secret.clone());
        let request =
            serde_json::to_vec(&DatacenterRequest::Apply(Application { datacenter, id: self.id, join_secret, ticket }));
        let request = request.map_err(|error| Error::Bug(error.to_string()))?;
        let presented = HostCertificate::new(
            &self.authenticators.presented().key,
            "",
            &EndorsementChain::default().encode(),
            true,
        )?;
        let (name, mut failures) = (server_name(primary), Vec::new());
        let check = |proof: &Proof| proof.objection.clone().map_or(Ok(()), Err);
        for text in &token.addresses {
            let servers = self.world.addresses(text, limits::SERVER_PORT).await;
            for server in servers.inspect_err(|error| failures.push(format!("{text}: {error}"))).unwrap_or_default() {
                let pin = (token.fingerprint, &*name);
                match decode(enroll_host(&self.world, (&presented, pin), (server, &check), &request).await) {
                    Err(EnrollError::Unavailable(reason)) => failures.push(format!("{server} of {primary}: {reason}")),
                    decided => return decided,
                }
            }
        }
        Err(EnrollError::Unavailable(failures.join("; ")))
    }

    /// Creates the CA of a new datacenter, and stores it with the primary's report for `commit_bootstrap`.
    async fn become_first_server(&mut self, report: Report) -> Result<()> {
        let (Issued { certificate, key }, pinned) = (cluster_ca::create(&self.world)?, self.pinned_ca());
        let stored = self.update(|credentials| {
            credentials.set_cas(certificate, OtherCas::default(), pinned);
            credentials.ca_key = Some(Secret(key));
            credentials.primary = Some(report.sender.name.clone());
            credentials.first_report = Some(Base64Encoded(report));
        });
        stored.await
    }

    /// Makes the configuration of a host that has joined that of a secondary datacenter, if it is in one. An operator's
    /// `primary_datacenter` counts more, so that a secondary can be promoted.
    pub(super) fn configure_datacenter(&mut self, config: &mut Config) {
        // Drop a join token of the primary datacenter: it names that one's CA, which vouches for no server here.
        self.settings.join_token.take_if(|token| primary_of(token).is_some());
        config.bootstrap |= self.credentials.first_report.is_some();
        if config.server && !config.replication.is_primary {
            config.other_primary = config.other_primary.take().or_else(|| self.credentials.primary.clone());
            // The hosts' own ACL tokens are local ones, which a secondary datacenter has only with token replication.
            config.replication.tokens |= config.other_primary.is_some();
        }
    }

    /// Writes the CA, this host, the roll and the other datacenters to the log of a new datacenter. It has no administrator
    /// of its own.
    pub async fn commit_bootstrap(&mut self, store: &Store) -> Result<()> {
        let (Some(Base64Encoded(report)), Some((ca, key))) =
            (self.credentials.first_report.clone(), self.credentials.signer())
        else {
            return Ok(());
        };
        let ca = CaRow { certificate: ca.into(), key: Secret(key.into()), admin: Uuid::nil() };
        let host = messages::new_host(&self.world, &self.credentials.identity, self.id, &self.credentials.secret);
        let (name, hash, key) =
            (host.row.name.clone(), host.row.hash, Some(self.authenticators.presented().key.public()));
        // Replication would not begin by itself, because it takes the hosts' tokens for data that it could overwrite.
        let source = ReplicaSource { datacenter: report.sender.name.clone(), hashed: false };
        let commands = [
            Command::Enrollment(EnrollmentChange::Init(ca, host).into()),
            RollChange::Identify { name, hash, id: self.id, key }.into(),
            RollChange::Start(leader::rebuild_key(&HostKey::generate(&self.world))).into(),
            Command::Replica {
                dataset: ReplicatedDataset::Acl,
                change: ReplicaChange::Start { source, overwrite: true }.into(),
            },
            DatacenterChange::Hear { report, seen: None, now: self.world.clock.wall().0 }.into(),
        ];
        for command in commands {
            commit(store, command).await?;
        }
        tracing::info!(datacenter = self.credentials.identity.datacenter, "created the datacenter");
        self.update(|credentials| credentials.first_report = None).await
    }
}
