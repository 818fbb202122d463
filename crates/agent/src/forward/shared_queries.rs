//! Combines equal blocking queries of a host.
//!
//! All instances of a service may wait for the same keys, and all proxies for the same backends. The first of several
//! equal queries goes to a server. Queries that arrive while it waits there stay here, and are sent as one when it is
//! answered. So a server has only one waiting query for all of them, and a change costs two queries. Each client gets
//! an answer that was read after its query arrived.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::Response;
use http::request::Parts;
use http_body_util::{BodyExt, Limited};
use quorate_base::internal::probe;
use tokio::sync::oneshot;

use super::question::{Question, question, with};
use super::{Content, Forwarder};
use crate::error::Result;
use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::world::{FaultPoint, Instant};

/// The waiting queries of this host.
#[derive(Default)]
pub struct SharedQueries {
    lines: Arc<Lines>,
}

/// For each running query: the equal queries that have arrived since it began.
type Lines = Mutex<BTreeMap<Question, Vec<Waiting>>>;

struct Waiting {
    /// When the client wants an answer, even without a change.
    until: Instant,
    /// Gets the answer, or `None` if the query must be sent alone.
    answer: oneshot::Sender<Option<Result<Response<Body>>>>,
}

impl SharedQueries {
    /// Sends a blocking query to a server, alone or together with equal ones. `wait` is its longest wait.
    ///
    /// # Errors
    /// Those of [`Forwarder::send`].
    pub async fn ask(&self, forwarder: &Forwarder, head: Parts, wait: Duration) -> Result<Response<Body>> {
        let (question, until) = (question(&head, &[]), forwarder.now() + wait);
        let (send, answer) = oneshot::channel();
        let waiting = Waiting { until, answer: send };
        let first = match self.lines.locked().entry(question.clone()) {
            Entry::Occupied(line) => {
                line.into_mut().push(waiting);
                false
            }
            Entry::Vacant(line) => {
                line.insert(vec![waiting]);
                true
            }
        };
        if first {
            let (lines, forwarder, head) = (self.lines.clone(), forwarder.clone(), head.clone());
            forwarder.world().spawn(serve(lines, forwarder.clone(), question, head));
        }
        match answer.await {
            Ok(Some(answer)) => answer,
            Ok(None) | Err(_) => forwarder.send(shortened(&head, until, forwarder.now()), Content::nothing()).await,
        }
    }
}

/// Sends the equal queries of one question, until none is left.
async fn serve(lines: Arc<Lines>, forwarder: Forwarder, question: Question, head: Parts) {
    let (mut first, mut rights_changed) = (true, false);
    loop {
        let mut group = {
            let mut lines = lines.locked();
            debug_assert!(lines.contains_key(&question), "two tasks serve one question");
            let mut group = lines.get_mut(&question).map(std::mem::take).unwrap_or_default();
            group.retain(|one| !one.answer.is_closed());
            if group.is_empty() {
                lines.remove(&question);
                return;
            }
            group
        };
        let now = forwarder.now();
        let until = group.iter().map(|one| one.until).min().filter(|_| !rights_changed).unwrap_or(now);
        // The time that a query has waited here counts.
        let request = if first { head.clone() } else { shortened(&head, until, now) };
        (first, rights_changed) = (false, false);
        let count = group.len();
        probe!(count > 1, "several blocking queries are forwarded as one");
        let asked = async {
            let answer = forwarder.send(request, Content::nothing()).await;
            // Other rights end a wait without raising the index, so the next group would wait for what has happened.
            let is_early = until.since(forwarder.now()) > until.since(now) / 100 + limits::EARLY_ANSWER;
            rights_changed = is_early && answer.as_ref().is_ok_and(|answer| has_old_index(&head, answer));
            copies(forwarder.world().fault_point(FaultPoint::SharedQuery).await.and(answer), count).await
        };
        let gone = async {
            for one in &mut group {
                one.answer.closed().await;
            }
        };
        let answers = tokio::select! {
            answers = asked => answers,
            () = gone => Vec::new(),
        };
        probe!(answers.is_empty(), "all clients of a shared query disconnect");
        debug_assert!(
            answers.len() == count || group.iter().all(|one| one.answer.is_closed()),
            "a waiting query gets no answer"
        );
        for (one, answer) in group.into_iter().zip(answers) {
            // A client that has disconnected needs no answer.
            let _ = one.answer.send(answer);
        }
    }
}

/// Whether the index of an answer is not above the one that its query has waited for.
fn has_old_index(head: &Parts, answer: &Response<Body>) -> bool {
    let asked = head.uri.query().and_then(|query| query.split('&').find_map(|part| part.strip_prefix("index=")));
    let given = answer.headers().get("x-consul-index").and_then(|index| index.to_str().ok());
    let [asked, given] = [asked, given].map(|index| index?.parse::<u64>().ok());
    given.is_some() && given <= asked
}

/// One answer for each query, or `None` if the answer is too large to be copied.
async fn copies(answer: Result<Response<Body>>, count: usize) -> Vec<Option<Result<Response<Body>>>> {
    if count == 1 {
        return vec![Some(answer)];
    }
    let whole = match answer {
        Ok(answer) => {
            let (head, body) = answer.into_parts();
            let body = Limited::new(body, limits::CARRIED_WINDOW as usize).collect().await;
            body.ok().map(|body| Ok((head, body.to_bytes())))
        }
        Err(error) => Some(Err(error)),
    };
    let copy = |whole: &Result<(http::response::Parts, Bytes)>| match whole {
        Ok((head, body)) => Ok(Response::from_parts(head.clone(), Body::from(body.clone()))),
        Err(error) => Err(error.clone()),
    };
    (0..count).map(|_| whole.as_ref().map(copy)).collect()
}

/// The query with the rest of its time. If no time is left, it does not wait.
pub(super) fn shortened(head: &Parts, until: Instant, now: Instant) -> Parts {
    let parameters = match until.since(now).as_millis() {
        0 => "index=0".to_string(),
        left => format!("wait={left}ms"),
    };
    // If the parameter does not fit, the query waits for its full time.
    with(head, &parameters).unwrap_or_else(|| head.clone())
}
