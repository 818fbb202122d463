//! Collects the problems of the members. It uses their ports for gossip, so it needs neither a leader nor a server.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};

use super::exchange::PROBLEMS;
use super::{Gossip, GossipInner, GossipMember, MemberStatus};
use crate::api::problem::{Diagnosis, NodeDetails, Problem};
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::MIB;
use crate::opaque::Opaque;
use crate::rpc::{RpcClient, RpcPeer};
use crate::world::problems::Cures;
use crate::world::{Instant, ProblemKind, World};

/// Timeout for collecting the problems of all members. The command line waits 30 s.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(20);
/// Largest problem report of one member: about 2,000 problems, which is more than a node records.
const DIAGNOSIS_BYTES: usize = MIB;
/// The problems of all members that are listed. Further ones are only counted.
const DIAGNOSIS_PROBLEMS: usize = 20_000;
/// The hosts that the details name as holding up a rotation.
const DETAIL_HOSTS: usize = 3;
/// Bytes of each text in these details. A longer path is cut.
const DETAIL_TEXT: usize = 512;

/// The body of a [`PROBLEMS`] call that also requests the details.
const DETAILS: &[u8] = b"details";

/// Describes this node from what is in memory. It need not fill in the node's name, nor bound the lists.
pub type DetailSource = dyn Fn() -> NodeDetails + Send + Sync;

impl Gossip {
    /// Gives members the details of this node, for as long as the source exists.
    pub fn share_details(&self, source: &Arc<DetailSource>) {
        self.inner.details.get_or_init(|| Arc::downgrade(source));
    }

    /// [`Gossip::diagnose`] with the details of each node that has any.
    pub fn diagnose_in_detail(&self, only_servers: bool) -> BoxFuture<'_, Diagnosis> {
        Box::pin(self.collect_reports(only_servers, true))
    }
}

/// The details of this node.
pub fn local_details(source: &DetailSource, node: &str) -> NodeDetails {
    bounded(source(), node)
}

/// Names the node, and cuts the lists and texts, because the details of thousands of members are in memory together.
fn bounded(mut details: NodeDetails, node: &str) -> NodeDetails {
    details.node = node.into();
    details.certificates.truncate(limits::DETAIL_CERTIFICATES);
    details.certificates.shrink_to_fit();
    let mut texts = Vec::new();
    for certificate in &mut details.certificates {
        texts.extend([&mut certificate.name, &mut certificate.expiration_time]);
    }
    if let Some(backups) = &mut details.backups {
        backups.files.truncate(limits::DETAIL_BACKUPS);
        backups.files.shrink_to_fit();
        texts.push(&mut backups.directory);
        for file in &mut backups.files {
            texts.extend([&mut file.name, &mut file.time]);
        }
    }
    if let Some(rotation) = &mut details.rotation {
        rotation.waiting_for.truncate(DETAIL_HOSTS);
        rotation.waiting_for.shrink_to_fit();
        texts.extend(&mut rotation.waiting_for);
    }
    for text in texts {
        let end = text.floor_char_boundary(DETAIL_TEXT);
        text.truncate(end);
        text.shrink_to_fit();
    }
    details
}

/// The problems in the register of this node.
pub fn local_diagnosis(world: &World, node: &str) -> Diagnosis {
    let mut diagnosis = Diagnosis::default();
    diagnosis.nodes = 1;
    for entry in world.problems().list() {
        let mut problem = describe(world, node, entry.kind, entry.subject, entry.cause);
        problem.age_seconds = Some(entry.age.as_secs());
        problem.transient = entry.is_transient;
        diagnosis.problems.push(problem);
    }
    diagnosis
}

fn describe(world: &World, node: &str, kind: ProblemKind, subject: String, cause: String) -> Problem {
    let mut problem = Problem::default();
    problem.node = node.into();
    problem.kind = kind.name().into();
    problem.severity = kind.severity().name().into();
    problem.summary = kind.summary().into();
    problem.cure = world.problems().cure(kind).into();
    problem.subject = subject;
    problem.cause = cause;
    problem
}

impl Gossip {
    /// The problems of this node and of the other members. A member that has failed or does not respond counts as a
    /// problem too.
    pub async fn diagnose(&self, only_servers: bool) -> Diagnosis {
        self.collect_reports(only_servers, false).await
    }

    async fn collect_reports(&self, only_servers: bool, with_details: bool) -> Diagnosis {
        let inner = &self.inner;
        let local = inner.core().swim.identity().clone();
        let mut members = expected(&self.members());
        members.retain(|member| member.id != local.id && (member.server_port.is_some() || !only_servers));
        let deadline = inner.world.clock.now() + DIAGNOSIS_TIMEOUT;
        let requests =
            Vec::from_iter(members.into_iter().map(|member| request(inner.clone(), member, with_details, deadline)));
        let mut responses = stream::iter(requests).buffer_unordered(limits::DIAGNOSIS_CALLS);
        let mut all = inner.own_report(&local.name, with_details);
        while let Some((member, response)) = responses.next().await {
            all.nodes += usize::from(response.is_ok());
            let problems = match response {
                Ok(report) => {
                    all.details.extend(report.details);
                    report.problems
                }
                Err((kind, cause)) => vec![describe(&inner.world, &local.name, kind, member, cause)],
            };
            for problem in problems {
                // An omitted lasting problem makes the cluster count as unhealthy, so transient ones may fill only half
                // of the list.
                let capacity = DIAGNOSIS_PROBLEMS / if problem.transient { 2 } else { 1 };
                if all.problems.len() < capacity {
                    all.problems.push(problem);
                } else if !problem.transient {
                    all.omitted += 1;
                }
            }
        }
        all.problems.sort_by(|a, b| a.node.cmp(&b.node));
        all.details.sort_by(|a, b| a.node.cmp(&b.node));
        all
    }
}

/// The members that should run, servers first. A rebuilt host replaces the failed member of its name.
fn expected(members: &[GossipMember]) -> Vec<GossipMember> {
    let alive = BTreeSet::from_iter(members.iter().filter(|one| one.life == MemberStatus::Alive).map(|one| &one.name));
    let is_expected = |one: &&GossipMember| {
        one.life == MemberStatus::Alive || (one.life == MemberStatus::Failed && !alive.contains(&one.name))
    };
    let mut expected = Vec::from_iter(members.iter().filter(is_expected).cloned());
    expected.sort_by_key(|member| member.server_port.is_none());
    expected
}

/// The name of a member, with its report or the reason why that is unknown.
type Response = (String, Result<Diagnosis, (ProblemKind, String)>);

async fn request(inner: Opaque<GossipInner>, member: GossipMember, with_details: bool, deadline: Instant) -> Response {
    if member.life == MemberStatus::Failed {
        return (member.name, Err((ProblemKind::MemberFailed, format!("{} responds to no probe", member.address))));
    }
    let left = deadline.since(inner.world.clock.now());
    let response = match left.is_zero() {
        true => None,
        false => inner.world.timeout(left, Box::pin(inner.report_of(&member, with_details))).await,
    };
    let late = || Err(Error::Retry(format!("the members took more than {:?} together", DIAGNOSIS_TIMEOUT)));
    let failure = |error: Error| match member.is_outdated() {
        true => (ProblemKind::HostOutdated, format!("it runs quorate {}, and reports no problems", member.version)),
        false => (ProblemKind::MemberSilent, error.to_string()),
    };
    let report = response.unwrap_or_else(late).map_err(failure);
    (member.name, report)
}

impl GossipInner {
    fn own_report(&self, node: &str, with_details: bool) -> Diagnosis {
        let mut report = local_diagnosis(&self.world, node);
        let source = self.details.get().filter(|_| with_details).and_then(Weak::upgrade);
        report.details.extend(source.map(|source| local_details(&*source, node)));
        report
    }

    async fn report_of(&self, member: &GossipMember, with_details: bool) -> Result<Diagnosis> {
        let _permit = self.diagnoses.acquire().await;
        let client = RpcClient::new(&self.world, &self.identity, member.address, Some(member.id));
        let request = if with_details { Bytes::from_static(DETAILS) } else { Bytes::new() };
        let body = client.call(self.area.number(PROBLEMS), request, limits::EXCHANGE_WAIT).await?;
        if body.len() > DIAGNOSIS_BYTES {
            return Err(Error::TooLarge(format!("its response has {} bytes", body.len())));
        }
        let unreadable = |error| Error::Request(format!("cannot read its response: {error}"));
        let mut report = serde_json::from_slice::<Diagnosis>(&body).map_err(unreadable)?;
        report.problems.iter_mut().for_each(|problem| problem.node.clone_from(&member.name));
        let details = report.details.pop().filter(|_| with_details);
        report.details = Vec::from_iter(details.map(|details| bounded(details, &member.name)));
        Ok(report)
    }

    /// The response to [`PROBLEMS`]. It is JSON, so that later releases can add fields.
    pub(super) fn problems_response(&self, peer: &RpcPeer, request: &[u8]) -> Result<Bytes> {
        if self.area.is_wan() || self.core().held(peer.node).is_none() {
            return Err(Error::Request("it does not know the caller as a member of its datacenter".into()));
        }
        let body = serde_json::to_vec(&self.own_report("", request == DETAILS));
        body.map(Bytes::from).map_err(|error| Error::Bug(error.to_string()))
    }
}
