//! Replays the log on the model, and checks each response.
//!
//! - A write in the log was requested, is executed once, and is allowed by the permissions at its position in the log.
//! - The response to a write is that of its entry. Without an entry, the model refuses it too, or it does nothing.
//! - No write fails because the permissions of other tokens change.
//! - An invalid write is refused, and takes no revision.
//! - A read equals the model at some moment that its mode and its time allow, with the permissions of that moment.
//! - The index of a read names a state with the same response. So a client that waits for a later index misses nothing.
//! - Without a fault, a blocking query ends soon after its response has changed, and not without a reason.
//!
//! `leases.rs` and `decisions.rs` check the entries that no client has requested, `watches.rs` etcd's watches,
//! `agents.rs` the API of each agent, `quotas.rs` which writes a quota refuses, and `zookeeper.rs` the connections of
//! that protocol.
//!
//! From each entry the model takes only what it cannot predict: the time and the random ids. "Soon" means within 1.5 s,
//! and clocks may drift by 2 %. Faults can delay what servers do, so deadlines apply only from 10 s after the last
//! fault.

mod agents;
mod decisions;
mod leases;
mod quotas;
#[cfg(test)]
mod tests;
mod watches;
mod zookeeper;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use crate::expected::{ExpectedResponse, status};
use crate::history::{Instant, Record, RecordedExchange};
use crate::log::{Event, ModelLogEntry, Write};
use crate::model::{Model, ModelMoment, ModelPast, WriteOutcome, at_once};
use crate::obligations::{self, Origin};
use crate::request::{HttpResponse, ModelSetup, Request, blames_revocations, number};
use crate::violation::Violation;

/// How soon a blocking query must end, and how far clocks and the engine's steps can be off.
const WAKE_UP: Duration = Duration::from_millis(1_500);
const SLACK: Duration = Duration::from_millis(30);
/// By what share the rates of two clocks can differ.
const DRIFT: f64 = 0.02;
/// Without a fault, no request takes this much longer than its wait.
const HANG: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub struct ModelVerdict {
    /// The earliest first. Later violations can follow from earlier ones.
    pub violations: Vec<Violation>,
    /// How often the model has checked each rare situation, such as `expiry in etcd`.
    pub situations: BTreeMap<String, u64>,
}

impl ModelVerdict {
    fn count(&mut self, situation: String) {
        *self.situations.entry(situation).or_default() += 1;
    }
}

struct Checker<'a> {
    setup: &'a ModelSetup,
    record: &'a Record,
    /// The attempts of each write, by its tag.
    attempts: BTreeMap<&'a str, Vec<&'a RecordedExchange>>,
    /// The model after so many entries.
    moments: Vec<ModelMoment>,
    /// The executions of each write. Only a write whose tag is no number can have several.
    executed: BTreeMap<&'a str, Vec<Execution>>,
    request_ids: BTreeSet<&'a str>,
    /// The time of each acknowledgement of a write, with the newest moment that was acknowledged by then.
    acknowledged: Vec<(Duration, usize)>,
    verdict: ModelVerdict,
}

struct Execution {
    /// The id of the row that it creates.
    id: String,
    /// The moment after it.
    position: usize,
    has_changed: bool,
    outcome: WriteOutcome,
}

pub fn check(setup: &ModelSetup, record: &Record) -> ModelVerdict {
    let mut attempts: BTreeMap<&str, Vec<&RecordedExchange>> = BTreeMap::new();
    for exchange in &record.exchanges {
        exchange.request.tag.iter().for_each(|tag| attempts.entry(tag).or_default().push(exchange));
    }
    let first = ModelMoment {
        model: Model::new(setup).into(),
        entry: ModelLogEntry { etcd_revision: 1, ..ModelLogEntry::default() },
    };
    let (executed, request_ids, acknowledged, verdict) = Default::default();
    let moments = vec![first];
    let mut checker = Checker { setup, record, attempts, moments, executed, request_ids, acknowledged, verdict };
    record.log.iter().for_each(|entry| checker.replay(entry));
    checker.index_acknowledgements();
    checker.check_leases();
    checker.check_decisions();
    checker.check_zookeeper();
    checker.check_agents();
    record.exchanges.iter().for_each(|exchange| checker.evaluate(exchange));
    checker.verdict.violations.sort_by_key(|violation| violation.at);
    checker.verdict
}

impl<'a> Checker<'a> {
    fn report(&mut self, at: Duration, violation: Violation) {
        self.verdict.violations.push(violation.at(at));
    }

    fn evaluate(&mut self, exchange: &RecordedExchange) {
        let RecordedExchange { request, sent, .. } = exchange;
        let ended = exchange.ended.unwrap_or(self.record.end);
        let verdict = match (&exchange.received, &request.tag) {
            (Some(_), _) if request.is_for_agent() => return,
            (Some((received, response)), Some(tag)) => self.write(exchange, tag, *received, response),
            (Some((received, response)), None) if request.route == "/v3/watch" => {
                self.watch(exchange, *received, response)
            }
            (Some((received, response)), None) => self.read(exchange, *received, response),
            (None, _) if self.setup.alone && ended > sent.at + self.longest_wait(request) + HANG => {
                Err(Violation::new("R10", "a request gets no response, without a fault").with("request", request))
            }
            (None, _) => Ok(()),
        };
        if let Err(violation) = verdict {
            self.report(ended, violation.with("sent at", format!("{:.3?}", sent.at)));
        }
        if let Some((_, response)) = &exchange.received {
            obligations::count_request(Origin::Random, request.method, &request.target(), response.status);
        }
        if let Some(cause) = self.racing_change(exchange) {
            self.verdict.count(format!("race with {cause}"));
        }
    }

    /// The route of another request that has changed the permissions of this one while it was under way.
    fn racing_change(&self, RecordedExchange { request, sent, received, .. }: &RecordedExchange) -> Option<String> {
        self.setup.management.as_ref().filter(|secret| **secret != request.token)?;
        let window = &self.moments[sent.entries..=received.as_ref()?.0.entries];
        let before = window[0].model.permission_sources(&request.token).0;
        let change = window[1..].iter().find(|moment| moment.model.permission_sources(&request.token).0 != before)?;
        let Event::Write(write) = &change.entry.event else { return Some("PUT /v1/snapshot".into()) };
        let cause = &self.attempts.get(&*write.tag)?[0].request;
        (cause.tag != request.tag).then(|| format!("{} {}", cause.method, cause.route))
    }

    fn index_acknowledgements(&mut self) {
        let acknowledgement = |exchange: &RecordedExchange| {
            let (received, _) = exchange.received.as_ref().filter(|(_, response)| response.status == 200)?;
            Some((received.at, self.executed.get(exchange.request.tag.as_deref()?)?.first()?.position))
        };
        self.acknowledged = self.record.exchanges.iter().filter_map(acknowledgement).collect();
        self.acknowledged.sort_unstable();
        let mut newest = 0;
        for (_, position) in &mut self.acknowledged {
            newest = newest.max(*position);
            *position = newest;
        }
    }

    /// When a moment began. The one after the last begins at the end of the record.
    fn time_of(&self, position: usize) -> Duration {
        self.moments.get(position).map_or(self.record.end, |moment| moment.entry.at)
    }

    /// The longest part of this time without a fault.
    fn longest_calm(&self, time: Range<Duration>) -> Duration {
        let overlap = |calm: &Range<Duration>| calm.end.min(time.end).saturating_sub(calm.start.max(time.start));
        if self.setup.alone { overlap(&time) } else { self.record.calm.iter().map(overlap).max().unwrap_or_default() }
    }

    /// A server adds up to a sixteenth to a wait (R8).
    fn longest_wait(&self, request: &Request) -> Duration {
        (self.setup.wait_of(request).unwrap_or_default() * 17 / 16).mul_f64(1.0 + DRIFT)
    }

    fn replay(&mut self, entry: &'a ModelLogEntry) {
        let last = &self.moments[self.moments.len() - 1];
        let (before, previous) = (last.model.clone(), last.entry.revision);
        let mut model = before.clone();
        if !matches!(entry.event, Event::Other) {
            let mut next = before.successor(&last.entry, entry);
            match &entry.event {
                Event::Write(write) => self.execute(&mut next, entry, write),
                event => next.happen(event, entry, ModelPast(&self.moments)),
            }
            let has_changed = next.tables != before.tables;
            if has_changed && entry.revision == previous {
                let sentence = format!("an entry must change the data, and the revision stays at {previous}");
                let mut violation = Violation::new("R4", sentence);
                if let Event::Write(write) = &entry.event {
                    violation = violation.with("request", &self.attempts[&*write.tag][0].request);
                }
                self.report(entry.at, violation);
            }
            if has_changed || next.timers != before.timers || next.quotas != before.quotas {
                model = Arc::new(next);
            }
        }
        let model = model.after_delay(entry.time).map_or(model, Arc::new);
        self.moments.push(ModelMoment { model, entry: entry.clone() });
    }

    fn execute(&mut self, model: &mut Model, entry: &ModelLogEntry, write: &'a Write) {
        // Other clients have leases and tokens, too.
        let Some(attempts) = self.attempts.get(&*write.tag) else { return };
        let (request, first, position) = (&attempts[0].request, attempts[0].sent.entries, self.moments.len());
        let has_risen = entry.revision > self.moments[position - 1].entry.revision;
        if write.request_id.as_ref().is_some_and(|id| !self.request_ids.insert(id)) || request.is_invalid {
            if has_risen {
                self.report(
                    entry.at,
                    Violation::new("R3", "a repeated or invalid write is executed").with("request", request),
                );
            }
            return;
        }
        let mut wrong = Vec::from_iter(self.authorize(request, write, first).err());
        let mut outcome = model.write(request, write, ModelPast(&self.moments));
        let before = &*self.moments[position - 1].model;
        if let Some(refusal) = &write.quota_refusal {
            let has_other_fault = outcome(model).is_some_and(|response| response.status != 200);
            let after = if has_other_fault { None } else { Some(&*model) };
            wrong.extend(quotas::check_refused(before, after, request, refusal).err());
            self.verdict.count(format!("refusal by a quota in {}", refusal.scope.space));
            (*model, outcome) = (before.clone(), at_once(quotas::refusal_of(request)));
        } else {
            wrong.extend(quotas::check_accepted(before, model, request).err());
        }
        let has_changed = model.tables != self.moments[position - 1].model.tables;
        if has_risen && !has_changed && !Model::may_take_idle_revision(request) {
            wrong.push(
                Violation::new("R4", "a write that must change nothing takes a revision").with("request", request),
            );
        }
        let executions = self.executed.entry(&write.tag).or_default();
        if write.tag.starts_with('#') && !executions.is_empty() {
            wrong.push(Violation::new("R3", "a write is executed twice").with("request", request));
        }
        executions.push(Execution { id: write.id.clone(), position, has_changed, outcome });
        wrong.into_iter().for_each(|violation| self.report(entry.at, violation));
    }

    /// A server admits a write by the data of any moment since `first`, but by the permissions just before its entry (A1).
    fn authorize(&self, request: &Request, write: &Write, first: usize) -> Result<(), Violation> {
        let last = self.moments.len() - 1;
        let newest = &*self.moments[last].model;
        let window = || self.models(first.min(last)..=last).map(|(model, _)| model);
        let is_admitted = |request: &Request| {
            window().any(|model| {
                // A logout needs no permission.
                let permissions = if request.route == "/v1/acl/logout" { model } else { newest };
                model.admit_with(request, permissions).is_ok_and(|resolved| resolved == write.resolved)
            })
        };
        if is_admitted(request) || window().filter_map(|model| model.resolve(request)).any(|own| is_admitted(&own)) {
            return Ok(());
        }
        Err(match newest.admit(request) {
            Ok(resolved) => {
                Violation::new("A1", "a server resolves a write wrongly").exchange(request, resolved, &write.resolved)
            }
            Err(refusal) => {
                Violation::new("A1", "a write is not refused").exchange(request, refusal, "an entry in the log")
            }
        })
    }

    /// The different models of these moments, each with the moments up to its last one. The newest comes first.
    fn models(&self, window: RangeInclusive<usize>) -> impl Iterator<Item = (&Model, ModelPast<'_>)> {
        let (moments, last) = (&self.moments, *window.end());
        let is_last = move |at: &usize| {
            let (current, next) = (&moments[*at], &moments[last.min(at + 1)]);
            // Other clients move etcd's revisions, too.
            let bounds = |moment: &ModelMoment| (moment.entry.compacted, moment.entry.etcd_revision);
            *at == last || !Arc::ptr_eq(&current.model, &next.model) || bounds(current) != bounds(next)
        };
        window.rev().filter(is_last).map(move |at| (&*moments[at].model, ModelPast(&moments[..=at])))
    }

    /// One model for each set of permissions that a token has in these moments. The newest comes first.
    fn with_other_permissions(&self, token: &str, window: RangeInclusive<usize>) -> impl Iterator<Item = &Model> {
        let is_manager = self.setup.management.as_ref().is_none_or(|secret| secret == token);
        let max = if is_manager { 1 } else { usize::MAX };
        let mut models = Vec::from_iter(self.models(window).map(|(model, _)| model).take(max));
        models.dedup_by_key(|model| model.permission_sources(token));
        models.into_iter()
    }

    /// Whether a fault can explain this refusal.
    fn is_excused(&self, request: &Request, response: &HttpResponse) -> bool {
        // Beyond its share of streams, a client of etcd gets only the status.
        let is_bare = request.is_etcd() && response.status >= 400 && response.body == "";
        (response.is_failure() || is_bare) && !self.setup.alone || response.status == 401 && self.setup.misconfigured
    }

    /// Whether revocations may have failed this write. No fault excuses those of other clients (R10).
    fn may_be_revoked(&self, RecordedExchange { request, sent, .. }: &RecordedExchange, received: Instant) -> bool {
        let first = &self.moments[sent.entries];
        let mut window = self.models(sent.entries..=received.entries);
        window.any(|(model, _)| {
            model.permission_sources(&request.token) != first.model.permission_sources(&request.token)
        })
    }

    /// Whether a later request of a waiting session has prolonged its wait for the same lock.
    fn is_asked_again(&self, request: &Request, execution: &Execution, received: Instant) -> bool {
        let is_same = |other: &Request| {
            (other.method, other.route, &other.name) == ("PUT", "/v1/lock/{*key}", &request.name)
                && (other.route, other.get("session")) == (request.route, request.get("session"))
        };
        let same = self.executed.iter().filter(|(tag, _)| is_same(&self.attempts[**tag][0].request));
        same.flat_map(|(_, all)| all)
            .any(|other| execution.position < other.position && other.position <= received.entries)
    }

    /// Whether a compaction or a restore has come between a transaction of etcd and its read of an earlier revision, which
    /// the server does afterwards.
    fn has_lost_past(&self, request: &Request, execution: &Execution, received: Instant) -> bool {
        let reads_past = request.route == "/v3/kv/txn" && request.body.to_string().contains("\"revision\":");
        reads_past && self.moments[execution.position].entry.compacted < self.moments[received.entries].entry.compacted
    }

    /// The last moment that began before this time.
    fn position_at(&self, time: Duration) -> usize {
        self.moments.partition_point(|moment| moment.entry.at <= time).saturating_sub(1)
    }

    fn write(
        &self,
        exchange: &RecordedExchange,
        tag: &str,
        received: Instant,
        response: &HttpResponse,
    ) -> Result<(), Violation> {
        let request = &exchange.request;
        let wrong = |guarantee, sentence: &str, expected: &str| {
            Err(Violation::new(guarantee, sentence).exchange(request, expected, response))
        };
        if response.is_failure()
            && blames_revocations(&response.body.to_string())
            && !self.may_be_revoked(exchange, received)
        {
            return wrong("R10", "a write fails because the permissions of other clients change", "no failure");
        }
        let may_fail = self.is_excused(request, response);
        if may_fail && response.is_unknown(request) {
            return Ok(());
        } else if request.is_invalid {
            return if response.status >= 400 {
                Ok(())
            } else {
                wrong("R1", "an invalid write is accepted", "an error")
            };
        }
        let executions = self.executed.get(tag).map_or(&[][..], Vec::as_slice);
        let mut expected = Vec::new();
        for Execution { position, outcome, .. } in
            executions.iter().filter(|execution| execution.position <= received.entries)
        {
            expected.extend(self.models(*position..=received.entries).filter_map(|(model, _)| outcome(model)));
        }
        if expected.iter().any(|expected| expected.explains(response)) {
            return Ok(());
        }
        let lacks_result = |execution| {
            self.is_asked_again(request, execution, received) || self.has_lost_past(request, execution, received)
        };
        if response.is_unknown(request) && executions.iter().any(lacks_result) {
            return Ok(());
        }
        // A wait for a lock keeps its position when its server stops.
        let is_attributed = self.attempts[tag].len() == 1 && request.route != "/v1/lock/{*key}";
        let has_changed = is_attributed && executions.iter().any(|execution| execution.has_changed);
        let window = self.models(exchange.sent.entries..=received.entries).filter(|_| !has_changed);
        let unlogged = Vec::from_iter(window.filter_map(|(model, past)| model.response_without_entry(request, past)));
        if may_fail && !has_changed || unlogged.iter().any(|expected| expected.explains(response)) {
            return Ok(());
        }
        let is_logged = executions.iter().any(|execution| execution.position <= received.entries);
        match expected.last().or(unlogged.last().filter(|_| !is_logged)) {
            None if is_logged => wrong("G6", "a wait for a lock ends while its session is queued", "no response yet"),
            _ if has_changed && response.is_failure() => {
                wrong("R3", "a write fails, and is applied", "its result, or 504")
            }
            Some(expected) => Err(Violation::mismatch("a write gets the wrong response", request, expected, response)),
            None if response.status == 200 => wrong("R2", "an acknowledged write is not in the log", "no success"),
            None if response.is_failure() => wrong("R10", "a valid write fails without a fault", "no failure"),
            None => Err(Violation::mismatch("a valid write is refused", request, &status(200), response)),
        }
    }

    fn read(&self, exchange: &RecordedExchange, received: Instant, response: &HttpResponse) -> Result<(), Violation> {
        let request = &exchange.request;
        if self.is_excused(request, response) {
            return Ok(());
        } else if request.is_invalid {
            let accepted = Violation::new("R1", "an invalid read is accepted").exchange(request, "an error", response);
            return if response.status >= 400 { Ok(()) } else { Err(accepted) };
        }
        let (first, mut last) = (self.oldest(exchange, response)?, received.entries);
        // A leader refuses renewals as soon as it has decided that a session has expired.
        if request.route == "/v1/session/renew/{*id}" && response.status == 404 {
            last = self.position_at(if exchange.undisturbed { received.at + WAKE_UP } else { Duration::MAX });
        }
        let mut wrong_index = None;
        for (model, past) in self.models(first..=last) {
            let expected = model.read(request, model, past);
            if expected.explains(response) || model.may_be_forgotten(request, response, past) {
                match self.index(exchange, (received, first), response, model) {
                    Ok(()) => return Ok(()),
                    Err(violation) => wrong_index = Some(violation),
                }
            }
        }
        Err(wrong_index.unwrap_or_else(|| {
            let newest = &self.moments[received.entries].model;
            let expected = newest.read(request, newest, ModelPast(&self.moments[..=received.entries]));
            Violation::mismatch("no state that this read may see explains its response", request, &expected, response)
        }))
    }

    /// The oldest moment that a read may show (R1, R7).
    fn oldest(
        &self,
        RecordedExchange { request, sent, .. }: &RecordedExchange,
        response: &HttpResponse,
    ) -> Result<usize, Violation> {
        let is_default = request.is_lookup() && !["stale", "consistent", "leader"].iter().any(|mode| request.has(mode));
        let bound = request.duration("max_stale").or(self.setup.discovery_max_stale.filter(|_| is_default));
        if request.has("cached") || request.is_serializable() {
            return Ok(0);
        } else if bound.is_none() && !request.has("stale") {
            return Ok(sent.entries);
        }
        // A refusal does not say how old it is.
        let Some(age) = response.last_contact.or(bound) else { return Ok(0) };
        if let Some(bound) = bound.filter(|bound| age > *bound) {
            let expected = format!("an age of at most {bound:?}");
            return Err(Violation::new("R7", "a response is too stale").exchange(request, expected, response));
        }
        let before = sent.at.saturating_sub(age.saturating_add(age / 30).saturating_add(SLACK));
        let known = &self.acknowledged[..self.acknowledged.partition_point(|(at, _)| *at < before)];
        Ok(known.last().map_or(0, |(_, position)| *position))
    }

    /// Checks the index of a response that the permissions of `permissions` explain, and the time of a blocking query
    /// (R4, R8).
    fn index(
        &self,
        RecordedExchange { request, sent, undisturbed, .. }: &RecordedExchange,
        (received, first): (Instant, usize),
        response: &HttpResponse,
        permissions: &Model,
    ) -> Result<(), Violation> {
        let wrong = |guarantee, sentence: &str, expected: String| {
            Err(Violation::new(guarantee, sentence).exchange(request, expected, response))
        };
        let all = ModelPast(&self.moments[..=received.entries]);
        let read = |model: &Model| ExpectedResponse { filtered: false, ..model.read(request, permissions, all) };
        if request.route == "/v3/kv/range" && response.status == 200 {
            return self.etcd_revision(request, (first, received.entries), response, &read);
        }
        let Some(index) = response.index.filter(|_| request.blocks && [200, 404].contains(&response.status)) else {
            return if request.blocks && response.status == 200 {
                wrong("R4", "a response has no index", "X-Consul-Index".into())
            } else {
                Ok(())
            };
        };
        if index == 0 || index > all.last().revision.max(1) {
            return wrong(
                "R4",
                "no state has the index of a response",
                format!("an index up to {}", all.last().revision),
            );
        }
        let then = read(all.at_revision(index));
        if !then.explains(response) {
            return wrong(
                "R4",
                "a response differs from the state at its index, so a client misses a change",
                then.to_string(),
            );
        }
        let (Some(requested), Some(wait), true) = (request.number("index"), self.setup.wait_of(request), *undisturbed)
        else {
            return Ok(());
        };
        let (took, known) = (received.at.saturating_sub(sent.at), read(all.at_revision(requested)));
        let is_manager = self.setup.management.as_ref().is_none_or(|secret| *secret == request.token);
        if index <= requested && took < wait - wait / 10 && is_manager {
            return wrong(
                "R8",
                &format!("a blocking query ends after {took:.2?} without a change"),
                format!("a wait of {wait:?}"),
            );
        }
        if took > self.longest_wait(request) + WAKE_UP {
            return wrong("R8", &format!("a blocking query ends only after {took:.2?}"), format!("a wait of {wait:?}"));
        }
        let due = self.position_at(received.at.saturating_sub(WAKE_UP)).min(received.entries);
        let mut since = self.models(due..=received.entries);
        if took > WAKE_UP
            && self.moments[due].entry.revision > requested
            && since.all(|(model, _)| read(model) != known)
        {
            return wrong(
                "R8",
                "a blocking query does not wake up",
                format!("a response within {WAKE_UP:?} after the change"),
            );
        }
        Ok(())
    }

    /// The revision in the header of a range is one of its window, and has its keys (E1).
    fn etcd_revision(
        &self,
        request: &Request,
        (first, last): (usize, usize),
        response: &HttpResponse,
        read: &dyn Fn(&Model) -> ExpectedResponse,
    ) -> Result<(), Violation> {
        let revision = number(&response.body["header"]["revision"]);
        let moment = self.moments[first..=last].iter().find(|moment| moment.entry.etcd_revision == revision);
        match moment {
            Some(moment) if number(&request.body["revision"]) > 0 || read(&moment.model).explains(response) => Ok(()),
            _ => {
                let expected = moment.map_or("another revision".into(), |moment| read(&moment.model).to_string());
                let sentence = format!("a range differs from the keys at its revision {revision}");
                Err(Violation::new("E1", sentence).exchange(request, expected, response))
            }
        }
    }
}
