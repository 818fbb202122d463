//! Combines equal blocking queries of a host.
//!
//! All instances of a service may wait for the same keys, and all proxies for the same backends. Equal queries form a
//! [`PollGroup`], whose polls fetch the whole response. So a server has only one waiting query for all of them, and a
//! change costs two queries. Each client gets a response that was read after its query arrived.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures_util::future::join_all;
use http::Response;
use http::request::Parts;
use http_body_util::{BodyExt, Limited};
use quorate_base::probe;
use tokio::sync::oneshot;

use super::poll_group::PollGroup;
use super::queries::{PlannedPoll, PollSource, WaitingQueries};
use super::read_key::{ReadKey, index_of, read_key, with_wait};
use super::{ForwardedBody, Forwarder};
use crate::error::Result;
use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::world::{FaultPoint, Instant};

/// A blocking query that returns this long before its deadline is not treated as timed out. Clock and rounding errors
/// are smaller.
const EARLY_RESPONSE: Duration = Duration::from_millis(100);

/// The waiting queries of this host.
#[derive(Default)]
pub struct SharedQueries {
    lines: Arc<PollGroups>,
}

type PollGroups = Mutex<BTreeMap<ReadKey, Arc<PollGroup<WholeResponse>>>>;

/// The source of equal queries. The index is a part of their key, so only a server can say whether it is outdated.
struct WholeResponse {
    head: Parts,
    /// Whether the first poll has been sent. That one is the client's own query, so the server's default wait applies.
    has_polled: bool,
}

struct WaitingQuery {
    arrived: Instant,
    wait: Duration,
    /// Whether a change of permissions has ended a poll since this query arrived. Such a change raises no index, so a
    /// poll that waits would miss it.
    has_new_permissions: bool,
    /// Gets the response. If this is dropped, the response was too large to be copied, and the client reads its own.
    responder: oneshot::Sender<Result<Response<Body>>>,
}

impl PollSource for WholeResponse {
    type Query = WaitingQuery;
    type Request = Parts;

    fn wait(&self, query: &WaitingQuery) -> (Instant, Duration) {
        (query.arrived, query.wait)
    }

    fn confirmation_time(&self, query: &WaitingQuery) -> Option<Instant> {
        query.has_new_permissions.then_some(query.arrived)
    }

    fn request(&mut self, _: &WaitingQueries<WaitingQuery>, wait: Option<Duration>, _: Instant) -> Parts {
        let has_polled = std::mem::replace(&mut self.has_polled, true);
        if has_polled { with_wait(&self.head, wait.unwrap_or_default()) } else { self.head.clone() }
    }
}

impl SharedQueries {
    /// Sends a blocking query to a server, alone or together with equal ones. `wait` is its longest wait.
    ///
    /// # Errors
    /// Those of [`Forwarder::send`].
    pub async fn serve(&self, forwarder: &Forwarder, head: Parts, wait: Duration) -> Result<Response<Body>> {
        let (arrived, (responder, receiver)) = (forwarder.now(), oneshot::channel());
        // Join the group of equal queries (a line). The first query creates it, and starts the task that polls for it.
        let registration = {
            let mut lines = self.lines.locked();
            let line = lines.entry(read_key(&head, &[])).or_insert_with_key(|key| {
                let line = PollGroup::new(WholeResponse { head: head.clone(), has_polled: false });
                forwarder.world().spawn(serve(self.lines.clone(), forwarder.clone(), key.clone(), line.clone()));
                line
            });
            line.join(WaitingQuery { arrived, wait, has_new_permissions: false, responder })
        };
        if let Ok(response) = receiver.await {
            return response;
        }
        drop(registration);
        // The response was too large to share, so this client reads its own. It must not wait again, or it would miss a
        // change that has raised no index, such as one of permissions.
        forwarder.send(with_wait(&head, Duration::ZERO), ForwardedBody::nothing()).await
    }
}

/// Polls a server for one group of equal queries and hands out the responses, until no query is left.
async fn serve(lines: Arc<PollGroups>, forwarder: Forwarder, key: ReadKey, line: Arc<PollGroup<WholeResponse>>) {
    let world = forwarder.world();
    loop {
        while let Some(poll) = line.next_poll(world, Duration::ZERO).await {
            let sent = forwarder.now();
            // A poll that waits is given up when a query needs a new one, or when all clients have gone.
            let response = tokio::select! {
                biased;
                response = forwarder.send(poll.request.clone(), ForwardedBody::nothing()) => response,
                () = line.alarm(world), if poll.wait.is_some() => {
                    probe!(line.queries().is_empty(), "all clients of a shared query disconnect");
                    continue;
                }
            };
            let took = forwarder.now().since(sent);
            let has_new_permissions =
                response.as_ref().is_ok_and(|response| ends_early_without_change(&poll, response, took));
            let response = world.fault_point(FaultPoint::SharedQuery).await.and(response);
            // Only the queries that had arrived when the poll was sent get its response. The others go on waiting.
            let mut clients = Vec::new();
            line.queries().settle(&poll, |_, query, is_covered| {
                if !is_covered {
                    return Some(WaitingQuery {
                        has_new_permissions: query.has_new_permissions || has_new_permissions,
                        ..query
                    });
                }
                clients.push(query.responder);
                None
            });
            let count = clients.len();
            probe!(count > 1, "several blocking queries are forwarded as one");
            // Read and copy the body, unless all these clients disconnect first.
            let responses = tokio::select! {
                biased;
                _ = join_all(clients.iter_mut().map(oneshot::Sender::closed)) => continue,
                responses = copies(response, count) => responses,
            };
            for (client, response) in clients.into_iter().zip(responses) {
                // A client that has disconnected needs no response.
                let _ = client.send(response);
            }
        }
        // Queries join under this lock, so none can join between the check and the removal.
        let mut lines = lines.locked();
        if line.queries().is_empty() {
            lines.remove(&key);
            return;
        }
    }
}

/// Whether a poll has ended before its time, with an index that is not above the one that it has waited for. That is
/// how a change of permissions shows.
fn ends_early_without_change(poll: &PlannedPoll<Parts>, response: &Response<Body>, took: Duration) -> bool {
    // The tolerance is 1% of the wait, for clocks of different speed, plus a fixed time.
    let is_early = poll.wait.is_some_and(|wait| wait.saturating_sub(took) > wait / 100 + EARLY_RESPONSE);
    let requested =
        poll.request.uri.query().and_then(|query| query.split('&').find_map(|it| it.strip_prefix("index=")));
    let returned_index = index_of(response.headers());
    is_early && returned_index.is_some() && returned_index <= requested.and_then(|index| index.parse().ok())
}

/// One response for each query, or none at all if the response is too large to be copied.
async fn copies(response: Result<Response<Body>>, count: usize) -> Vec<Result<Response<Body>>> {
    if count == 1 {
        return vec![response];
    }
    let whole = match response.map(Response::into_parts) {
        Ok((head, body)) => match Limited::new(body, limits::CARRIED_WINDOW as usize).collect().await {
            Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
            Err(_) => return Vec::new(),
        },
        Err(error) => Err(error),
    };
    (0..count).map(|_| Ok(whole.clone()?.map(Body::from))).collect()
}
