//! Checks the messages of an etcd watch against the keys at each revision (E2).
//!
//! The events must be the first ones that the watch requests, in whole revisions. Without a fault, none may be missing
//! at the end, unless the server has cancelled the watch for a reason that the model knows too.

use std::time::Duration;

use serde_json::Value;

use super::Checker;
use crate::expected::ok;
use crate::history::{Instant, RecordedExchange};
use crate::log::Event;
use crate::request::{HttpResponse, list, number};
use crate::violation::Violation;

/// Without a fault, an event takes no longer from the commit to the client.
const EVENT_DELAY: Duration = Duration::from_millis(80);

impl Checker<'_> {
    pub(super) fn watch(
        &self,
        exchange: &RecordedExchange,
        received: Instant,
        response: &HttpResponse,
    ) -> Result<(), Violation> {
        let RecordedExchange { request, sent, .. } = exchange;
        let wrong = |guarantee, sentence, expected: &dyn std::fmt::Display| {
            Err(Violation::new(guarantee, sentence).exchange(request, expected, response))
        };
        let is_alone = self.setup.alone;
        let requested = &request.body["create_request"];
        let messages = Vec::from_iter(list(&response.body).iter().map(|message| &message["result"]));
        let verdicts = |first: usize| self.models(first..=received.entries).map(|(it, _)| it.may_watch(request));
        // A server can be behind when it creates a watch.
        let first = if is_alone { sent.entries } else { 0 };
        let is_denied = verdicts(first).any(|is_allowed| !is_allowed);
        let Some(created) = messages.first().filter(|it| it["created"] == true && it["canceled"] != true) else {
            return if is_denied || !is_alone { Ok(()) } else { wrong("E2", "a watch is not created", &"created") };
        };
        if !verdicts(first).any(|is_allowed| is_allowed) {
            return wrong("A1", "a watch is not refused", &"a refusal");
        }

        // The changes that the watch requests, up to a restore. The revision of a restore has no events.
        let header = number(&created["header"]["revision"]);
        let start = Some(number(&requested["start_revision"])).filter(|start| *start > 0).unwrap_or(header + 1);
        let (oldest, newest) = (&self.moments[first].entry, &self.moments[received.entries].entry);
        if number(&requested["start_revision"]) == 0 && !(oldest.etcd_revision..=newest.etcd_revision).contains(&header)
        {
            return wrong("E2", "a watch begins at a revision that is not the newest", &oldest.etcd_revision);
        }
        let from = self.moments.partition_point(|moment| moment.entry.etcd_revision < start).max(1);
        let goes_on = |at: &usize| !self.is_restore(*at) || self.moments[*at].entry.etcd_revision == start;
        let positions = (from..=received.entries).take_while(goes_on).filter(|at| !self.is_restore(*at));
        let mut changes =
            positions.map(|at| (at, self.changes(requested, at, newest.compacted))).filter(|it| !it.1.is_empty());

        let events = Vec::from_iter(messages.iter().flat_map(|message| {
            list(&message["events"]).chunk_by(|one, next| one["kv"]["mod_revision"] == next["kv"]["mod_revision"])
        }));
        for heard in events {
            let (position, due) = changes.next().unwrap_or_default();
            let expected = ok(Value::from(due)).unordered();
            if !expected.explains(&HttpResponse { status: 200, body: heard.into(), ..HttpResponse::default() }) {
                return wrong("E2", "a watch gets the wrong events", &expected);
            } else if start < oldest.compacted {
                return wrong("E2", "a watch gets events that are compacted", &"a cancellation");
            } else if !verdicts(position.max(first).min(received.entries)).any(|is_allowed| is_allowed) {
                return wrong("A2", "a watch gets an event after it has lost its permission", &"a cancellation");
            }
        }

        let next = changes.next();
        match messages.iter().find(|message| message["canceled"] == true).map(|it| number(&it["compact_revision"])) {
            Some(compacted @ 1..) if compacted <= start || compacted > newest.compacted => {
                wrong("E2", "a watch is cancelled for a compaction that does not concern it", &newest.compacted)
            }
            Some(0) if is_alone && !is_denied => wrong("E2", "a watch is cancelled without a reason", &"events"),
            None if is_alone && !is_denied && start < oldest.compacted => {
                wrong("E2", "a watch is not told of a compaction", &"a cancellation")
            }
            None if is_alone && !is_denied => {
                match next.filter(|(at, _)| self.time_of(*at) + EVENT_DELAY < received.at) {
                    Some((_, due)) => wrong("E2", "a watch misses events", &ok(Value::from(due))),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }

    fn is_restore(&self, position: usize) -> bool {
        matches!(self.moments[position].entry.event, Event::Restored(_))
    }

    /// The events of the entry that leads to a moment. A compaction takes away the previous values at its revision.
    fn changes(&self, requested: &Value, position: usize, compacted: u64) -> Vec<Value> {
        let (before, after) = (&self.moments[position - 1], &self.moments[position]);
        let revision = after.entry.etcd_revision;
        let mut events = after.model.etcd_events(&before.model, requested, revision);
        for event in events.iter_mut().filter(|_| revision <= compacted).filter_map(Value::as_object_mut) {
            event.remove("prev_kv");
        }
        events
    }
}
