//! Replays the log on the model, and judges each answer.
//!
//! - A write in the log was requested, is executed once, and was allowed at some moment after it was sent.
//! - The answer to a write is that of its entry. Without an entry, the model refuses it too, or it does nothing.
//! - No write fails because the permissions of other tokens change.
//! - An invalid write is refused, and takes no revision.
//! - A read equals the model at some moment that its mode and its time allow, with the rights of that moment.
//! - The index of a read names a state with the same answer. So a client that waits for a later index misses nothing.
//! - Without a fault, a blocking query ends soon after its answer has changed, and not without a reason.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use crate::expected::Expected;
use crate::history::{Exchange, Instant};
use crate::log::{Entry, Event, Write};
use crate::model::{Model, Moment, Outcome, Past};
use crate::request::{Answer, Request, Setup, blames_revocations, number, text};

/// How soon a blocking query must end, and how far clocks and the engine's steps can be off.
const WAKE_UP: Duration = Duration::from_millis(1_500);
const SLACK: Duration = Duration::from_millis(30);

/// From this cluster version on, a revocation concerns only the clients whose permissions it changes (R10).
pub const ISOLATION_VERSION: u8 = 10;

/// Something that the model cannot explain.
#[derive(Debug, Clone)]
pub struct Violation {
    pub at: Duration,
    pub text: String,
}

struct Checker<'a> {
    setup: &'a Setup,
    exchanges: &'a [Exchange],
    /// The attempts of each write, by its tag.
    attempts: BTreeMap<&'a str, Vec<&'a Exchange>>,
    /// The model after so many entries.
    moments: Vec<Moment>,
    /// The executions of each write. Only a write whose tag is no number can have several.
    executed: BTreeMap<&'a str, Vec<Execution>>,
    request_ids: BTreeSet<&'a str>,
    violations: Vec<Violation>,
}

struct Execution {
    /// The moment after it.
    position: usize,
    has_changed: bool,
    outcome: Outcome,
}

pub fn check(setup: &Setup, log: &[Entry], exchanges: &[Exchange]) -> Vec<Violation> {
    let mut attempts: BTreeMap<&str, Vec<&Exchange>> = BTreeMap::new();
    for exchange in exchanges {
        exchange.request.tag.iter().for_each(|tag| attempts.entry(tag).or_default().push(exchange));
    }
    let first = Moment { model: Model::new(setup).into(), entry: Entry { etcd_revision: 1, ..Entry::default() } };
    let (executed, request_ids, violations) = Default::default();
    let mut checker = Checker { setup, exchanges, attempts, moments: vec![first], executed, request_ids, violations };
    log.iter().for_each(|entry| checker.replay(entry));
    for exchange in exchanges {
        let Some((received, answer)) = &exchange.received else { continue };
        let verdict = match &exchange.request.tag {
            Some(tag) => checker.write(exchange, tag, *received, answer),
            None => checker.read(exchange, *received, answer),
        };
        if let Err(why) = verdict {
            let (request, sent) = (&exchange.request, exchange.sent.at);
            checker.report(received.at, format!("{why}\n  sent at {sent:?}: {request}\n  answer: {answer:?}"));
        }
    }
    checker.violations.sort_by_key(|violation| violation.at);
    checker.violations
}

impl<'a> Checker<'a> {
    fn report(&mut self, at: Duration, text: String) {
        self.violations.push(Violation { at, text });
    }

    fn replay(&mut self, entry: &'a Entry) {
        let last = &self.moments[self.moments.len() - 1];
        let (before, previous) = (last.model.clone(), last.entry.revision);
        let mut model = before.clone();
        if !matches!(entry.event, Event::Other) {
            let mut next = before.successor(&last.entry, entry);
            match &entry.event {
                Event::Write(write) => self.execute(&mut next, entry, write),
                event => next.happen(event, entry, Past(&self.moments)),
            }
            let has_changed = next.tables != before.tables;
            if has_changed && entry.revision == previous {
                self.report(entry.at, format!("R6: the model changes, and the revision stays: {entry:?}"));
            }
            if has_changed || next.timers != before.timers {
                model = Arc::new(next);
            }
        }
        if self.setup.alone && before.next_due().is_some_and(|due| due + (WAKE_UP.as_millis() as u64) < entry.time) {
            self.report(entry.at, "C5: a key or a wait outlives its time".into());
        }
        if let Event::SessionExpired { id, .. } = &entry.event
            && !Arc::ptr_eq(&model, &before)
        {
            self.expiry(id, entry.at);
        }
        self.moments.push(Moment { model, entry: entry.clone() });
    }

    fn execute(&mut self, model: &mut Model, entry: &Entry, write: &'a Write) {
        // Other clients have leases and tokens, too.
        let Some(attempts) = self.attempts.get(&*write.tag) else { return };
        let (request, first, position) = (&attempts[0].request, attempts[0].sent.entries, self.moments.len());
        let has_risen = entry.revision > self.moments[position - 1].entry.revision;
        if write.request_id.as_ref().is_some_and(|id| !self.request_ids.insert(id)) || request.is_invalid {
            if has_risen {
                self.report(entry.at, format!("R3: a repeated or invalid write is executed: {request}"));
            }
            return;
        }
        let window = || self.models(first.min(position - 1)..=position - 1).map(|(model, _)| model);
        let admitted = |request: &Request| window().any(|own| own.admit(request).is_ok_and(|it| it == write.resolved));
        let mut wrong = Vec::new();
        if !admitted(request) && !window().filter_map(|own| own.resolve(request)).any(|own| admitted(&own)) {
            let (now, resolved) = (model.admit(request), &write.resolved);
            wrong.push(format!("A1: a write is in the log with {resolved}, and the model admits it as {now:?}"));
        }
        let before = model.tables.clone();
        let outcome = model.write(request, write);
        let has_changed = model.tables != before;
        if has_risen && !has_changed && !Model::may_take_idle_revision(request) {
            wrong.push("R4: a write takes a revision, and changes nothing in the model".into());
        }
        let executions = self.executed.entry(&write.tag).or_default();
        if write.tag.starts_with('#') && !executions.is_empty() {
            wrong.push("R3: a write is executed twice".into());
        }
        executions.push(Execution { position, has_changed, outcome });
        wrong.into_iter().for_each(|why| self.report(entry.at, format!("{why}: {request}")));
    }

    /// No session expires within a lease that its client was given (L5).
    fn expiry(&mut self, id: &str, at: Duration) {
        for exchange in self.exchanges {
            let Some((_, answer @ Answer { lease: Some(lease), .. })) = &exchange.received else { continue };
            if (exchange.request.name == id || answer.body["ID"] == id) && at + SLACK < exchange.sent.at + *lease {
                self.report(at, format!("L5: session {id} expires within the lease of {}", exchange.request));
            }
        }
    }

    /// The different models of these moments, each with the moments up to its last one. The newest comes first.
    fn models(&self, window: RangeInclusive<usize>) -> impl Iterator<Item = (&Model, Past<'_>)> {
        let (moments, last) = (&self.moments, *window.end());
        let is_last = move |at: &usize| {
            let (own, next) = (&moments[*at], &moments[last.min(at + 1)]);
            // Other clients move etcd's revisions, too.
            let bounds = |moment: &Moment| (moment.entry.compacted, moment.entry.etcd_revision);
            *at == last || !Arc::ptr_eq(&own.model, &next.model) || bounds(own) != bounds(next)
        };
        window.rev().filter(is_last).map(move |at| (&*moments[at].model, Past(&moments[..=at])))
    }

    /// Whether a fault can explain this refusal.
    fn is_excused(&self, answer: &Answer) -> bool {
        answer.is_failure() && !self.setup.alone || answer.status == 401 && self.setup.misconfigured
    }

    /// Whether revocations may have failed this write. No fault excuses those of other clients (R10).
    fn may_be_revoked(&self, Exchange { request, sent, .. }: &Exchange, received: Instant) -> bool {
        let first = &self.moments[sent.entries];
        let mut window = self.models(sent.entries..=received.entries);
        first.entry.cluster_version < ISOLATION_VERSION
            || window.any(|(model, _)| model.permissions(&request.token) != first.model.permissions(&request.token))
    }

    /// The last moment that began before this time.
    fn position_at(&self, time: Duration) -> usize {
        self.moments.iter().rposition(|moment| moment.entry.at <= time).unwrap_or(0)
    }

    fn write(&self, exchange: &Exchange, tag: &str, received: Instant, answer: &Answer) -> Result<(), String> {
        let request = &exchange.request;
        if answer.is_failure()
            && blames_revocations(&answer.body.to_string())
            && !self.may_be_revoked(exchange, received)
        {
            return Err("R10: a write fails because the permissions of other clients change".into());
        }
        let may_fail = self.is_excused(answer);
        if may_fail && answer.is_unknown(request) {
            return Ok(());
        } else if request.is_invalid {
            return if answer.status >= 400 { Ok(()) } else { Err("R1: an invalid write is accepted".into()) };
        }
        let executions = self.executed.get(tag).map_or(&[][..], Vec::as_slice);
        let mut expected = Vec::new();
        for Execution { position, outcome, .. } in executions.iter().filter(|own| own.position <= received.entries) {
            expected.extend(self.models(*position..=received.entries).filter_map(|(model, _)| outcome(model)));
        }
        if expected.iter().any(|expected| expected.explains(answer)) {
            return Ok(());
        }
        // A wait for a lock keeps its place when its server stops.
        let is_attributed = self.attempts[tag].len() == 1 && request.route != "/v1/lock/{*key}";
        if is_attributed && executions.iter().any(|own| own.has_changed) {
            return Err(format!("R3: a write has changed the state, and its answer is not {:?}", expected.last()));
        }
        let window = self.models(exchange.sent.entries..=received.entries);
        expected.extend(window.filter_map(|(model, _)| model.answer_without_entry(request)));
        if may_fail || expected.iter().any(|expected| expected.explains(answer)) {
            return Ok(());
        }
        match expected.last() {
            Some(expected) => Err(format!("R1: the model answers this write with {expected:?}")),
            None => Err("R2: the model allows this write, and it is not in the log".into()),
        }
    }

    fn read(&self, exchange: &Exchange, received: Instant, answer: &Answer) -> Result<(), String> {
        let request = &exchange.request;
        if self.is_excused(answer) {
            return Ok(());
        }
        let (first, mut last) = (self.oldest(exchange, answer)?, received.entries);
        // A leader refuses renewals as soon as it has decided that a session has expired.
        if request.route == "/v1/session/renew/{*id}" && answer.status == 404 {
            last = self.position_at(if exchange.undisturbed { received.at + WAKE_UP } else { Duration::MAX });
        }
        let mut newest = None;
        for (model, past) in self.models(first..=last) {
            let expected = model.read(request, model, past);
            if expected.explains(answer) || model.may_be_forgotten(request, answer, past) {
                match self.index(exchange, (received, first), answer, model) {
                    Ok(()) => return Ok(()),
                    Err(why) => newest = Some(why),
                }
            }
            newest.get_or_insert_with(|| format!("R1: no state explains this read. The newest gives {expected:?}"));
        }
        Err(newest.unwrap_or_default())
    }

    /// The oldest moment that a read may show (R1, R7).
    fn oldest(&self, Exchange { request, sent, .. }: &Exchange, answer: &Answer) -> Result<usize, String> {
        let discovers = ["/v1/catalog/", "/v1/health/"].iter().any(|family| request.route.starts_with(family));
        let is_default = discovers && !["stale", "consistent", "leader"].iter().any(|mode| request.has(mode));
        let bound = request.duration("max_stale").or(self.setup.discovery_max_stale.filter(|_| is_default));
        if request.has("cached") || request.body["serializable"] == true {
            return Ok(0);
        } else if bound.is_none() && !request.has("stale") {
            return Ok(sent.entries);
        }
        // A refusal does not say how old it is.
        let Some(age) = answer.last_contact.or(bound) else { return Ok(0) };
        if bound.is_some_and(|bound| age > bound) {
            return Err(format!("R7: the answer may be older than {bound:?}"));
        }
        let before = sent.at.saturating_sub(age.saturating_add(age / 30).saturating_add(SLACK));
        let is_acknowledged = |own: &&Exchange| {
            own.received.as_ref().is_some_and(|(received, answer)| received.at < before && answer.status == 200)
        };
        let tags = self.exchanges.iter().filter(is_acknowledged).filter_map(|own| own.request.tag.as_deref());
        Ok(tags.filter_map(|tag| Some(self.executed.get(tag)?.first()?.position)).max().unwrap_or(0))
    }

    /// Checks the index of an answer that the rights of `rights` explain, and the time of a blocking query (R4, R8).
    fn index(
        &self,
        Exchange { request, sent, undisturbed, .. }: &Exchange,
        (received, first): (Instant, usize),
        answer: &Answer,
        rights: &Model,
    ) -> Result<(), String> {
        let all = Past(&self.moments[..=received.entries]);
        let read = |model: &Model| Expected { filtered: false, ..model.read(request, rights, all) };
        if request.route == "/v3/kv/range" && answer.status == 200 {
            return self.etcd_revision(request, (first, received.entries), answer, &read);
        }
        let Some(index) = answer.index.filter(|_| request.blocks && [200, 404].contains(&answer.status)) else {
            return if request.blocks && answer.status == 200 { Err("R4: it has no index".into()) } else { Ok(()) };
        };
        if index == 0 || index > all.last().revision.max(1) {
            return Err(format!("R4: no state has the index {index}"));
        }
        let then = read(all.at_revision(index));
        if !then.explains(answer) {
            return Err(format!("R4: a client that waits for this index misses a change. The index has {then:?}"));
        }
        let (Some(asked), Some(wait), true) = (request.number("index"), request.duration("wait"), *undisturbed) else {
            return Ok(());
        };
        let (took, known) = (received.at.saturating_sub(sent.at), read(all.at_revision(asked)));
        let is_manager = self.setup.management.as_ref().is_none_or(|secret| *secret == request.token);
        if index <= asked && took < wait - wait / 10 && is_manager {
            return Err(format!("R8: a blocking query ends after {took:?} without a change"));
        }
        let due = self.position_at(received.at.saturating_sub(WAKE_UP)).min(received.entries);
        let mut since = self.models(due..=received.entries);
        if took > WAKE_UP && self.moments[due].entry.revision > asked && since.all(|(model, _)| read(model) != known) {
            return Err(format!("R8: a blocking query sleeps on for {WAKE_UP:?} after its answer has changed"));
        }
        Ok(())
    }

    /// The revision in the header of a range is one of its window, and has its keys (E1).
    fn etcd_revision(
        &self,
        request: &Request,
        (first, last): (usize, usize),
        answer: &Answer,
        read: &dyn Fn(&Model) -> Expected,
    ) -> Result<(), String> {
        let revision = number(&answer.body["header"]["revision"]);
        let moment = self.moments[first..=last].iter().find(|moment| moment.entry.etcd_revision == revision);
        match moment {
            Some(moment) if number(&request.body["revision"]) > 0 || read(&moment.model).explains(answer) => Ok(()),
            _ => Err(format!("E1: revision {} does not have these keys", text(&answer.body["header"]["revision"]))),
        }
    }
}
