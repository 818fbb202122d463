//! Keeps a request from stopping one server after the other.
//!
//! A server that a request has stopped looks like one that has crashed for another reason, and of three servers the second is
//! a majority. So the request decides. A costly one goes to no other server after a crash. Any other goes to a second one
//! (R9), but to no third while those two are down. A server that refuses a connection or stops in order never counts, nor does
//! one that was healthy well after a blocking query had arrived. The same server may always be tried again.

use std::sync::Arc;

use http::request::Parts;
use percent_encoding::percent_decode_str;

use super::health::{Confirmed, Health, Status};
use super::{Content, Server};
use crate::limits;
use crate::world::Instant;

/// What a request could do to a server.
#[derive(Clone, Copy, Default)]
pub(super) struct Risk {
    /// It has a large body.
    is_costly: bool,
    /// It is a blocking query, which a server parses when it arrives.
    waits: bool,
}

impl Risk {
    pub fn of(head: &Parts, content: &Content) -> Risk {
        let query = percent_decode_str(head.uri.query().unwrap_or_default()).decode_utf8_lossy();
        let is_large = matches!(content, Content::Whole(body) if body.len() > limits::COSTLY_BODY);
        let index = query.split('&').find_map(|part| part.strip_prefix("index="));
        Risk { is_costly: is_large, waits: head.method.is_safe() && index.is_some_and(|it| it != "0") }
    }
}

/// A copy of a request at a server. That server is probed while this exists.
pub(super) struct Dispatch {
    pub server: Server,
    sent: Instant,
    confirmed: Arc<Confirmed>,
}

impl Dispatch {
    pub fn new(health: &Health, server: Server, sent: Instant) -> Dispatch {
        Dispatch { server, sent, confirmed: health.track(server) }
    }
}

/// The servers that one request may have stopped.
pub(super) struct Suspects {
    risk: Risk,
    /// The last copy that each server has lost, and when.
    lost: Vec<(Dispatch, Instant)>,
}

impl Suspects {
    pub fn new(risk: Risk) -> Suspects {
        Suspects { risk, lost: Vec::new() }
    }

    /// Whether the server has shown that this copy does it no harm.
    pub fn has_survived(&self, copy: &Dispatch) -> bool {
        self.risk.waits && copy.confirmed.is_after(copy.sent + limits::QUERY_PROBATION)
    }

    /// Notes that a copy has reached its server, and got no response.
    pub fn add(&mut self, copy: Dispatch, now: Instant) {
        if !self.has_survived(&copy) {
            self.lost.retain(|(earlier, _)| earlier.server != copy.server);
            self.lost.push((copy, now));
        }
    }

    /// Whether a server may get a copy beside the open ones. A server that runs out of memory is silent before it ends.
    pub fn allows<'a>(&'a self, server: Server, open: impl Iterator<Item = &'a Dispatch>, health: &Health) -> bool {
        let lost = self.lost.iter().filter(|(copy, at)| self.risk.is_costly || !copy.confirmed.is_after(*at));
        let silent = open.filter(|copy| health.status(copy.server) >= Status::Slow && !self.has_survived(copy));
        let suspects =
            std::collections::BTreeSet::from_iter(lost.map(|(copy, _)| copy).chain(silent).map(|it| it.server));
        suspects.contains(&server) || suspects.len() < if self.risk.is_costly { 1 } else { 2 }
    }
}
