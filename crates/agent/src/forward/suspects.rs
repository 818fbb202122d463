//! Keeps a request from stopping one server after the other.
//!
//! A server that a request has crashed looks like one that has crashed for another reason, and losing two of three
//! servers loses the quorum. So the kind of request decides. A costly one goes to no other server after a crash. Any
//! other goes to a second one (R9), but to no third while those two are down. A server that refuses a connection or
//! stops in order never counts, nor does one that was healthy well after a blocking query had arrived. The same server
//! may always be tried again.

use std::sync::Arc;
use std::time::Duration;

use http::request::Parts;
use percent_encoding::percent_decode_str;

use super::health::{LastHealthyProbe, ServerProbeStatus, ServerProber};
use super::{ForwardedBody, ServerEndpoint};
use crate::limits;
use crate::world::Instant;

/// If a server is still healthy this long after it received a blocking query, the query is not blamed for a later
/// crash.
const QUERY_PROBATION: Duration = Duration::from_secs(1);

/// What a request could do to a server.
#[derive(Clone, Copy, Default)]
pub(super) struct RequestRisk {
    /// It has a large body.
    is_costly: bool,
    /// It is a blocking query, which a server parses when it arrives.
    waits: bool,
}

impl RequestRisk {
    pub fn of(head: &Parts, content: &ForwardedBody) -> RequestRisk {
        let query = percent_decode_str(head.uri.query().unwrap_or_default()).decode_utf8_lossy();
        let is_large = matches!(content, ForwardedBody::Whole(body) if body.len() > limits::COSTLY_BODY);
        let index = query.split('&').find_map(|part| part.strip_prefix("index="));
        RequestRisk { is_costly: is_large, waits: head.method.is_safe() && index.is_some_and(|it| it != "0") }
    }
}

/// A copy of a request at a server. That server is probed while this exists.
pub(super) struct DispatchedRequest {
    pub server: ServerEndpoint,
    sent: Instant,
    confirmed: Arc<LastHealthyProbe>,
}

impl DispatchedRequest {
    pub fn new(health: &ServerProber, server: ServerEndpoint, sent: Instant) -> DispatchedRequest {
        DispatchedRequest { server, sent, confirmed: health.track(server) }
    }
}

/// The servers that one request may have stopped.
pub(super) struct SuspectedServers {
    risk: RequestRisk,
    /// The last copy that each server has lost, and when.
    lost: Vec<(DispatchedRequest, Instant)>,
}

impl SuspectedServers {
    pub fn new(risk: RequestRisk) -> SuspectedServers {
        SuspectedServers { risk, lost: Vec::new() }
    }

    /// Whether the copy is a blocking query whose server was still healthy `QUERY_PROBATION` after it was sent.
    pub fn has_survived(&self, copy: &DispatchedRequest) -> bool {
        self.risk.waits && copy.confirmed.is_after(copy.sent + QUERY_PROBATION)
    }

    /// Notes that a copy has reached its server, and got no response.
    pub fn add(&mut self, copy: DispatchedRequest, now: Instant) {
        if !self.has_survived(&copy) {
            self.lost.retain(|(earlier, _)| earlier.server != copy.server);
            self.lost.push((copy, now));
        }
    }

    /// Whether `server` may get a copy of the request, while the copies in `open` still wait for their responses.
    pub fn allows<'a>(
        &'a self,
        server: ServerEndpoint,
        open: impl Iterator<Item = &'a DispatchedRequest>,
        health: &ServerProber,
    ) -> bool {
        // A server that has lost a copy is suspected until a probe finds it healthy again, and for good if the request
        // is costly.
        let lost = self.lost.iter().filter(|(copy, at)| self.risk.is_costly || !copy.confirmed.is_after(*at));
        // So is a slow or silent server with an open copy, because one that runs out of memory is silent before it
        // ends.
        let silent =
            open.filter(|copy| health.status(copy.server) >= ServerProbeStatus::Slow && !self.has_survived(copy));
        let suspects =
            std::collections::BTreeSet::from_iter(lost.map(|(copy, _)| copy).chain(silent).map(|it| it.server));
        // A costly request may put one server at risk, and any other request two.
        suspects.contains(&server) || suspects.len() < if self.risk.is_costly { 1 } else { 2 }
    }
}
