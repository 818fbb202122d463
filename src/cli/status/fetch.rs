//! Reads everything that `quorate status` shows, concurrently and within one deadline. Each read can fail by itself.

use std::sync::Arc;
use std::time::Duration;

use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
use quorate_client::hidden::{ANONYMOUS, HiddenResults};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::api::agent::Member;
use crate::api::autopilot::{self, Health};
use crate::api::cluster::{ClusterStatus, WithAgreement};
use crate::api::datacenter::Federation;
use crate::api::phrase::{ACL_NOT_FOUND, PERMISSION_DENIED};
use crate::api::problem::Diagnosis;
use crate::api::successor::HISTORY_LOST;
use crate::client::http::{Http, Request};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::Instant;

/// How long `quorate status` waits for all its responses. An agent collects the problems of its members for up to 20 s.
const STATUS_WAIT: Duration = Duration::from_secs(25);

pub struct StatusReadings {
    /// Empty if there is no leader.
    pub leader: Result<StatusReading<String>>,
    pub voters: Result<StatusReading<Vec<String>>>,
    pub servers: Result<StatusReading<Health>>,
    /// How many of the servers never vote.
    pub read_replicas: usize,
    pub members: Result<StatusReading<Vec<Member>>>,
    pub services: Result<StatusReading<FailingServices>>,
    pub cluster: Result<StatusReading<WithAgreement<ClusterStatus>>>,
    pub diagnosis: Result<StatusReading<Diagnosis>>,
    pub federation: Result<StatusReading<Federation>>,
}

pub struct StatusReading<T> {
    pub data: T,
    /// Why the data may not be the whole truth.
    pub doubt: Option<&'static str>,
}

/// What the command needs of `/v1/summary/services?failing`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FailingServices {
    /// With the passing ones.
    pub total: usize,
    pub failing: usize,
    pub rows: Vec<FailingService>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FailingService {
    pub name: String,
    pub instances: InstanceCounts,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct InstanceCounts {
    pub passing: usize,
    pub warning: usize,
    pub critical: usize,
}

/// All reads accept stale data, so that they need no leader.
///
/// # Errors
/// If the agent does not respond at all.
pub async fn read_all(http: &Http) -> Result<StatusReadings> {
    let deadline = http.world().clock.now() + STATUS_WAIT;
    let of_leader = async {
        let leader = Box::pin(read::<String>(http, "/v1/status/leader", deadline)).await;
        // The request would wait for an election.
        let servers = match &leader {
            Ok(leader) if leader.data.is_empty() => Err(Error::Retry("there is no leader".into())),
            Ok(_) => Box::pin(read::<Health>(http, "/v1/operator/autopilot/health", deadline)).await,
            Err(error) => Err(error.clone()),
        };
        let mut read_replicas = 0;
        if servers.as_ref().is_ok_and(|health| health.data.servers.iter().any(|server| !server.voter)) {
            let state = Box::pin(read::<autopilot::State>(http, "/v1/operator/autopilot/state", deadline)).await;
            read_replicas = state.map_or(0, |state| state.data.read_replicas.len());
        }
        (leader, servers, read_replicas)
    };
    let failing = format!("/v1/summary/services?stale&failing&limit={}", limits::MAX_PAGE);
    let ((leader, servers, read_replicas), voters, members, services, cluster, diagnosis, federation) = tokio::join!(
        of_leader,
        Box::pin(read::<Vec<String>>(http, "/v1/status/peers", deadline)),
        Box::pin(read::<Vec<Member>>(http, "/v1/agent/members?stale", deadline)),
        Box::pin(read::<FailingServices>(http, &failing, deadline)),
        Box::pin(read::<WithAgreement<ClusterStatus>>(http, "/v1/operator/cluster?stale", deadline)),
        Box::pin(read::<Diagnosis>(http, "/v1/operator/problems?stale&details", deadline)),
        Box::pin(read::<Federation>(http, "/v1/operator/datacenters?stale", deadline)),
    );
    // If the history is lost, every part fails for that cause. Return the whole error, because the line of a part has
    // no room for its advice.
    if let Err(error) = &leader
        && error.to_string().contains(HISTORY_LOST)
    {
        return Err(error.clone());
    }
    // Errors without an HTTP status mean that the agent does not respond at all.
    if let (Err(error), Err(other), Err(_)) = (&leader, &members, &diagnosis)
        && error.http_status().or(other.http_status()).is_none()
    {
        return Err(error.clone());
    }
    Ok(StatusReadings { leader, voters, servers, read_replicas, members, services, cluster, diagnosis, federation })
}

async fn read<T: DeserializeOwned>(http: &Http, path: &str, deadline: Instant) -> Result<StatusReading<T>> {
    let hidden = Arc::<HiddenResults>::default();
    let (client, world) = (http.another().noting_hidden(hidden.clone()), http.world());
    let mut request = Request::new(Method::GET, path.into());
    // The client asks this only without a token, but the agent also takes an empty one for none.
    request.headers.insert(ANONYMOUS, HeaderValue::from_static("true"));
    let sending = Box::pin(client.send(request));
    let late = || Error::Retry(format!("{} has not responded within {:?}", http.address(), STATUS_WAIT));
    let reply = world.timeout(deadline.since(world.clock.now()), sending).await.ok_or_else(late)??;
    // Autopilot describes unhealthy servers with the status 429. A rate limit sends a text.
    let data = match (reply.status, serde_json::from_slice::<T>(&reply.body)) {
        (StatusCode::OK | StatusCode::TOO_MANY_REQUESTS, Ok(data)) => data,
        (StatusCode::OK, Err(reason)) => {
            return Err(Error::Operator(format!("cannot read the response of {}: {reason}", http.address())));
        }
        _ => return Err(reply.error(http.address())),
    };
    let is_leaderless = reply.headers.get("x-consul-knownleader").is_some_and(|known| known.as_bytes() == b"false");
    let doubts = [
        (hidden.are_certain(), "others are hidden from the token"),
        (hidden.are_possible(), "without a token, others may be hidden"),
        (is_leaderless, "without a leader, this may be out of date"),
    ];
    Ok(StatusReading { data, doubt: doubts.into_iter().find_map(|(holds, doubt)| holds.then_some(doubt)) })
}

/// Why a read has failed, in few words.
pub fn reason(error: &Error) -> String {
    let text = error.to_string();
    match error.http_status() {
        // The lists of hosts and services hide rows, and refuse nobody.
        Some(403) if text.contains(PERMISSION_DENIED) => "needs a token with operator:read".into(),
        Some(403) if text.contains(ACL_NOT_FOUND) => "the token is unknown, or has expired".into(),
        Some(404) => "no agent of quorate, or too old: check the address, or upgrade it".into(),
        Some(_) => text.split_once(": ").map_or(text.as_str(), |(_, body)| body).to_owned(),
        None => text,
    }
}
