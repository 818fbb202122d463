//! The leader reports to every server of every other datacenter, at once after a change and else from time to time.
//!
//! A report goes only to a server of the receiver's roll, and counts only from a server of the sender's. Either may be
//! newer than the copy of its roll, if it has endorsements.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use uuid::Uuid;

use super::messages::{DatacenterRequest, DatacenterResponse, decode};
use super::{OtherDatacenters, callable};
use crate::enrollment::leader::LeaderDuty;
use crate::enrollment::messages::{Base64Encoded, EnrollError};
use crate::enrollment::server_name;
use crate::error::{Error, Result};
use crate::gossip::MemberStatus;
use crate::limits;
use crate::rpc::enrollment::endorsements::{is_rebuilt_from, server_in};
use crate::rpc::enrollment::exchange::enroll_host;
use crate::state::enrollment::datacenters::{
    DatacenterChange, DatacenterRow, DatacenterTable, Directory, FederatedDatacenter, Report,
};
use crate::state::enrollment::roll::HostRoll;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::{Command, CommandReply, State};
use crate::tls::cluster_ca;
use crate::tls::enrollment::host::Proof;
use crate::world::{Instant, ProblemKind};

/// The last report to a datacenter.
struct SentReport {
    /// What was known of the receiver, and the encoded report. If either changes, a new report is due at once.
    content: (FederatedDatacenter, Vec<u8>),
    repeat_at: Instant,
}

pub(super) struct DatacenterReporter<'a> {
    datacenters: &'a OtherDatacenters,
    /// By the name of the receiver.
    sent: BTreeMap<String, SentReport>,
}

impl<'a> DatacenterReporter<'a> {
    pub fn new(datacenters: &'a OtherDatacenters) -> Self {
        DatacenterReporter { datacenters, sent: BTreeMap::new() }
    }

    /// Forgets the reports to the datacenters that are not `known`, and their failures.
    fn retain(&mut self, known: &DatacenterTable) {
        for (name, _) in self.sent.extract_if(.., |name, _| known.get(name).is_none()) {
            self.datacenters.store.world().problems().resolve(ProblemKind::JoinFailed, subject(&name));
        }
    }
}

#[async_trait]
impl LeaderDuty for DatacenterReporter<'_> {
    const NAME: &'static str = "reports to other datacenters";
    const PERIOD: Duration = limits::FEDERATION_POLL;

    async fn step(&mut self, term: u64) -> Result<()> {
        let known = self.datacenters.datacenters();
        self.retain(&known);
        if known.admitted().next().is_none() {
            return Ok(());
        }
        self.datacenters.report_where_due(term, &mut self.sent).await
    }

    fn resign(&mut self) {
        self.retain(&DatacenterTable::default());
    }
}

impl OtherDatacenters {
    /// Sends a report to each datacenter whose last one has changed, or is due to be repeated.
    async fn report_where_due(&self, term: u64, sent: &mut BTreeMap<String, SentReport>) -> Result<()> {
        // Read the keys before the state, so that a server that was revoked before a change of the keys does not get
        // them.
        let keys = self.keyring.export()?;
        let (world, state) = (self.store.world(), self.store.read_local(State::clone));
        let (local, mut due) = (self.describe(&state).await?, Vec::new());
        for row in callable(&state) {
            let (name, now) = (&row.datacenter.name, world.clock.now());
            let request =
                DatacenterRequest::Report(Base64Encoded((self.report_to(&state, name, local.clone()), keys.clone())));
            let request = serde_json::to_vec(&request).map_err(|error| Error::Bug(error.to_string()))?;
            let content = (row.datacenter.clone(), request);
            if sent.get(name).is_none_or(|sent| sent.content != content || sent.repeat_at <= now) {
                due.push(content);
            }
        }
        let sends = Vec::from_iter(due.iter().map(|(to, request)| self.send(to, request)));
        let outcomes = join_all(sends).await;
        for (content, outcome) in due.into_iter().zip(outcomes) {
            let (name, is_stored) = (content.0.name.clone(), matches!(outcome, Ok(None)));
            world.problems().observe(ProblemKind::JoinFailed, subject(&name), &outcome);
            let repeat_at = world.clock.now() + if is_stored { limits::REPORT_PERIOD } else { limits::REPORT_RETRY };
            sent.insert(name, SentReport { content, repeat_at });
            // The receiver has a newer version of this datacenter's roll, from before a recovery, so raise ours above
            // it. An absurd version is ignored, because it would leave no room to count on.
            if let Some(version) = outcome.ok().flatten().filter(|version| *version < u64::MAX / 2) {
                self.store.raft().propose_in(term, DatacenterChange::Overtake(version).into()).await?;
            }
        }
        Ok(())
    }

    /// This datacenter, as the others are to know it.
    pub(super) async fn describe(&self, state: &State) -> Result<FederatedDatacenter> {
        let no_roll = || Error::Retry("it lacks the key of one of its servers".into());
        let (row, ca) = EnrollmentView::of(state).roll().zip(state.cluster_ca()).ok_or_else(no_roll)?;
        let servers = self.store.servers(true).await?.into_iter().map(|server| server.member.address);
        Ok(FederatedDatacenter {
            name: self.store.identity().datacenter.clone(),
            first_server: Uuid::nil(),
            wan: self.addresses_in_pool(&row.roll).iter().map(ToString::to_string).collect(),
            roll: HostRoll { revoked: Vec::new(), ..HostRoll::clone(&row.roll) }.into(),
            servers: servers.collect(),
            ca: cluster_ca::fingerprint(&ca.certificate)?,
        })
    }

    fn addresses_in_pool(&self, roll: &HostRoll) -> BTreeSet<SocketAddr> {
        let members = self.wan.pool().map(|pool| pool.members()).unwrap_or_default();
        let servers = members.iter().filter(|it| it.life != MemberStatus::Left && roll.servers.contains_key(&it.id));
        servers.take(limits::MAX_SERVERS).map(|it| it.address).collect()
    }

    pub(super) fn report_to(&self, state: &State, receiver: &str, sender: FederatedDatacenter) -> Report {
        let known = EnrollmentView::of(state).datacenters();
        let directory = self.primary.is_none().then(|| Directory {
            others: known.admitted().map(|row| row.datacenter.clone()).filter(|it| it.name != receiver).collect(),
            tickets: known.get(receiver).map(|row| row.issued.clone()).unwrap_or_default(),
            admins: EnrollmentView::of(state).roll().map(|row| row.admins.clone()).unwrap_or_default(),
        });
        Report { sender, directory }
    }

    /// Sends a report to every server of a datacenter, and succeeds if any responds. Returns the version of this
    /// datacenter's roll there, if that is newer.
    async fn send(&self, to: &FederatedDatacenter, request: &[u8]) -> Result<Option<u64>, String> {
        let mut addresses = self.addresses_in_pool(&to.roll);
        addresses.extend(to.wan.iter().take(limits::MAX_SERVERS).filter_map(|text| text.parse::<SocketAddr>().ok()));
        let (presented, name) = (self.authenticators.presented(), server_name(&to.name));
        let check = |proof: &Proof| {
            server_in(&to.roll, proof).map(drop).ok_or_else(|| format!("it is no server of {}", to.name))
        };
        let host = (&presented.certificate, (to.ca, &*name));
        let calls =
            Vec::from_iter(addresses.iter().map(|at| enroll_host(self.store.world(), host, (*at, &check), request)));
        // `max` keeps the weightiest outcome: no response (`None`), stored (`Some(None)`), or the highest newer
        // version.
        let (mut outcome, mut failures) = (None::<Option<u64>>, Vec::new());
        for (address, response) in addresses.iter().zip(join_all(calls).await) {
            match decode(response) {
                Ok(DatacenterResponse::Outdated(version)) => outcome = outcome.max(Some(Some(version))),
                Ok(_) => outcome = outcome.max(Some(None)),
                Err(error) => failures.push(format!("{address}: {error}")),
            }
        }
        outcome.ok_or_else(|| match failures.is_empty() {
            true => "its first server has not reported yet".into(),
            false => failures.join("; "),
        })
    }

    /// Handles the report of another datacenter: verifies its sender, stores what is new, and merges its gossip keys.
    pub(super) async fn hear(
        &self,
        proof: &Proof,
        mut report: Report,
        keys: &[u8],
    ) -> Result<DatacenterResponse, EnrollError> {
        let is_primary = self.primary.as_ref() == Some(&report.sender.name);
        if !is_primary {
            report.directory = None;
        }
        // The sender must be a server of its datacenter, as far as that is known here. Only the primary one can be rebuilt.
        let state = self.newest_state().await?;
        let known = EnrollmentView::of(&state).datacenters();
        let Some(roll) = known.get(&report.sender.name).map(|row| &row.datacenter.roll) else { return Err(unknown()) };
        let is_listed = server_in(roll, proof).is_some();
        if !(is_listed || (is_primary && is_rebuilt_from(roll, proof))) {
            return Err(unknown());
        }
        // An old roll would bring back revoked servers.
        if is_listed && report.sender.roll.version < roll.version {
            return Ok(DatacenterResponse::Outdated(roll.version));
        }
        // A stolen backup can be rebuilt too, and a stolen disk recovered. So nothing of a fork counts until it is followed.
        if !is_listed || report.sender.roll.recovered_at != roll.recovered_at {
            self.note_offer(report);
            return Err(EnrollError::Unavailable(
                "it follows this fork only after quorate operator declare-successor, and while no server of the original answers"
                    .into(),
            ));
        }
        self.note_dialed_by(&report.sender.name).await?;
        // Each datacenter decides for itself whether it follows the fork of a third one. So keep the local row where
        // the primary's directory has another recovery of the same datacenter.
        for other in report.directory.iter_mut().flat_map(|directory| &mut directory.others) {
            if let Some(DatacenterRow { datacenter: local, .. }) = known.get(&other.name)
                && local.first_server == other.first_server
                && local.roll.version > 0
                && local.roll.recovered_at != other.roll.recovered_at
            {
                other.clone_from(local);
            }
        }
        if report.is_new(&state) {
            let change = DatacenterChange::Hear { report, seen: Some(roll.version), now: self.now() };
            if self.store.submit(None, Command::from(change)).await?.reply? != CommandReply::Done(true) {
                return Err(EnrollError::Unavailable("another report came in between".into()));
            }
        }
        self.keyring.merge(keys).await?;
        Ok(DatacenterResponse::Stored)
    }
}

pub(super) fn unknown() -> EnrollError {
    EnrollError::Rejected(
        "it does not know this server: the server or its datacenter was revoked, or is very new".into(),
    )
}

fn subject(datacenter: &str) -> String {
    format!("datacenter {datacenter}")
}
