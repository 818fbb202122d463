//! Collects the problems of the members. It uses their ports for gossip, so it needs neither a leader nor a server.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::{StreamExt, stream};

use super::exchange::PROBLEMS;
use super::{Gossip, Inner, Life, Member};
use crate::api::problem::{Diagnosis, Problem};
use crate::error::{Error, Result};
use crate::limits;
use crate::opaque::Opaque;
use crate::rpc::{Client, Peer};
use crate::world::{Instant, ProblemKind, World};

/// The problems in the register of this node.
pub fn local_diagnosis(world: &World, node: &str) -> Diagnosis {
    let mut diagnosis = Diagnosis::default();
    diagnosis.nodes = 1;
    for entry in world.problems().list() {
        let mut problem = describe(node, entry.kind, entry.subject, entry.cause);
        problem.age_seconds = Some(entry.age.as_secs());
        problem.transient = entry.is_transient;
        diagnosis.problems.push(problem);
    }
    diagnosis
}

fn describe(node: &str, kind: ProblemKind, subject: String, cause: String) -> Problem {
    let mut problem = Problem::default();
    problem.node = node.into();
    problem.kind = kind.name().into();
    problem.severity = kind.severity().name().into();
    problem.summary = kind.summary().into();
    problem.cure = kind.cure().into();
    problem.subject = subject;
    problem.cause = cause;
    problem
}

impl Gossip {
    /// The problems of this node and of the other members. A member that has failed or does not respond is one, too.
    pub async fn diagnose(&self, only_servers: bool) -> Diagnosis {
        let inner = &self.inner;
        let own = inner.core().swim.identity().clone();
        let mut members = expected(&self.members());
        members.retain(|member| member.id != own.id && (member.server_port.is_some() || !only_servers));
        let deadline = inner.world.clock.now() + limits::DIAGNOSIS_TIMEOUT;
        let requests = Vec::from_iter(members.into_iter().map(|member| request(inner.clone(), member, deadline)));
        let mut responses = stream::iter(requests).buffer_unordered(limits::DIAGNOSIS_CALLS);
        let mut all = local_diagnosis(&inner.world, &own.name);
        while let Some((member, response)) = responses.next().await {
            all.nodes += usize::from(response.is_ok());
            let problems = response.unwrap_or_else(|(kind, cause)| vec![describe(&own.name, kind, member, cause)]);
            let capacity = limits::DIAGNOSIS_PROBLEMS.saturating_sub(all.problems.len());
            all.omitted += problems.len().saturating_sub(capacity);
            all.problems.extend(problems.into_iter().take(capacity));
        }
        all.problems.sort_by(|a, b| a.node.cmp(&b.node));
        all
    }
}

/// The members that should run, servers first. A rebuilt host replaces the failed member of its name.
fn expected(members: &[Member]) -> Vec<Member> {
    let alive = BTreeSet::from_iter(members.iter().filter(|one| one.life == Life::Alive).map(|one| &one.name));
    let is_expected =
        |one: &&Member| one.life == Life::Alive || (one.life == Life::Failed && !alive.contains(&one.name));
    let mut expected = Vec::from_iter(members.iter().filter(is_expected).cloned());
    expected.sort_by_key(|member| member.server_port.is_none());
    expected
}

/// The name of a member, with its problems or the reason why they are unknown.
type Response = (String, Result<Vec<Problem>, (ProblemKind, String)>);

async fn request(inner: Opaque<Inner>, member: Member, deadline: Instant) -> Response {
    if member.life == Life::Failed {
        return (member.name, Err((ProblemKind::MemberFailed, format!("{} responds to no probe", member.address))));
    }
    let left = deadline.since(inner.world.clock.now());
    let response = match left.is_zero() {
        true => None,
        false => inner.world.timeout(left, Box::pin(inner.problems_of(&member))).await,
    };
    let late = || Err(Error::Retry(format!("the members took more than {:?} together", limits::DIAGNOSIS_TIMEOUT)));
    (member.name, response.unwrap_or_else(late).map_err(|error| (ProblemKind::MemberSilent, error.to_string())))
}

impl Inner {
    async fn problems_of(&self, member: &Member) -> Result<Vec<Problem>> {
        let _permit = self.diagnoses.acquire().await;
        let client = Client::new(&self.world, &self.identity, member.address, Some(member.id));
        let body = client.call(self.area.number(PROBLEMS), Bytes::new(), limits::EXCHANGE_WAIT).await?;
        if body.len() > limits::DIAGNOSIS_BYTES {
            return Err(Error::TooLarge(format!("its response has {} bytes", body.len())));
        }
        let unreadable = |error| Error::Request(format!("cannot read its response: {error}"));
        let mut problems = serde_json::from_slice::<Diagnosis>(&body).map_err(unreadable)?.problems;
        problems.iter_mut().for_each(|problem| problem.node.clone_from(&member.name));
        Ok(problems)
    }

    /// The response to [`PROBLEMS`]. It is JSON, so that later releases can add fields.
    pub(super) fn problems_response(&self, peer: &Peer) -> Result<Bytes> {
        if self.area.is_wan() || self.core().held(peer.node).is_none() {
            return Err(Error::Request("it does not know the caller as a member of its datacenter".into()));
        }
        let body = serde_json::to_vec(&local_diagnosis(&self.world, ""));
        body.map(Bytes::from).map_err(|error| Error::Bug(error.to_string()))
    }
}
