//! What a run has shown: the committed log, and each request with its response.

use std::ops::Range;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use quorate_node::raft::{StateView, StateViewObserver};
use quorate_node::state::refusal::Refusal;
use quorate_node::state::{self, Command, CommandResponse, State, TouchedRow, restore};
use quorate_node::zookeeper::client::ReplyFrame;

use crate::check::{self, ModelVerdict};
use crate::hold;
use crate::log::{self, Event, Lease, ModelLogEntry, ModelLogReader};
use crate::obligations::{self, Origin};
use crate::request::{HttpResponse, ModelSetup, Request};
use crate::violation::Violation;
use crate::zookeeper::{self, SessionConnection};

/// In entries.
const RELOAD_EVERY: u64 = 97;

/// The servers write the log into it as their [`StateViewObserver`], and the clients their requests.
pub struct ModelHistory {
    now: Box<dyn Fn() -> Duration + Send + Sync>,
    record: Mutex<Record>,
}

#[derive(Default)]
pub struct Record {
    pub log: Vec<ModelLogEntry>,
    pub exchanges: Vec<RecordedExchange>,
    pub visits: Vec<SessionConnection>,
    /// Those that are not among the exchanges, because their protocol is not HTTP.
    pub renewals: Vec<Renewal>,
    /// The times in which no fault can have delayed anything.
    pub calm: Vec<Range<Duration>>,
    /// The record is complete up to this time.
    pub end: Duration,
    reader: ModelLogReader,
    is_calm: bool,
    is_closed: bool,
    /// Whether the model replays the entry that is being applied.
    is_replayed: bool,
    is_serial: bool,
}

/// A sign of life for a session or a lease.
#[derive(Clone)]
pub struct Renewal {
    pub lease: Lease,
    pub request: String,
    /// From the request to the response, or until the client gave up.
    pub time: Range<Duration>,
    pub outcome: RenewalTarget,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RenewalTarget {
    /// For this time on the leader's clock.
    Granted(Duration),
    Refused,
    Unknown,
}

impl Renewal {
    pub fn granted(&self) -> Option<Duration> {
        if let RenewalTarget::Granted(life) = self.outcome { Some(life) } else { None }
    }
}

/// A moment of a run.
#[derive(Debug, Clone, Copy)]
pub struct Instant {
    pub at: Duration,
    /// How many entries some server had applied.
    pub entries: usize,
}

pub struct RecordedExchange {
    pub request: Request,
    pub sent: Instant,
    /// `None` if no response came.
    pub received: Option<(Instant, HttpResponse)>,
    /// When the response came, or the client gave up.
    pub ended: Option<Duration>,
    /// Whether no fault can have delayed it.
    pub undisturbed: bool,
}

impl ModelHistory {
    /// An empty history. `now` is the true time.
    pub fn new(now: impl Fn() -> Duration + Send + Sync + 'static) -> ModelHistory {
        ModelHistory { now: Box::new(now), record: Mutex::default() }
    }

    /// The true time.
    pub fn now(&self) -> Duration {
        (self.now)()
    }

    /// `None` if the history is closed.
    fn open(&self) -> Option<MutexGuard<'_, Record>> {
        let mut record = Some(hold(&self.record)).filter(|record| !record.is_closed)?;
        record.end = self.now();
        Some(record)
    }

    /// Returns the number of the exchange. `None` if the history is closed.
    pub(crate) fn sent(&self, request: Request) -> Option<usize> {
        let mut record = self.open()?;
        let sent = Instant { at: self.now(), entries: record.log.len() };
        record.exchanges.push(RecordedExchange { request, sent, received: None, ended: None, undisturbed: false });
        Some(record.exchanges.len() - 1)
    }

    /// Without a response, the client has given up.
    pub(crate) fn received(&self, number: usize, response: Option<HttpResponse>, undisturbed: bool) {
        let Some(mut record) = self.open() else { return };
        let received = Instant { at: self.now(), entries: record.log.len() };
        let exchange = &mut record.exchanges[number];
        exchange.received = response.map(|response| (received, response));
        exchange.ended = Some(received.at);
        exchange.undisturbed = undisturbed;
    }

    pub(crate) fn instant(&self) -> Instant {
        Instant { at: self.now(), entries: hold(&self.record).log.len() }
    }

    /// Returns the number of the visit. `None` if the history is closed.
    pub(crate) fn visited(&self, visit: SessionConnection) -> Option<usize> {
        let mut record = self.open()?;
        record.visits.push(visit);
        Some(record.visits.len() - 1)
    }

    pub(crate) fn requested(&self, visit: usize, request: zookeeper::Request) {
        self.extend_visit(visit, |visit, now| visit.requests.push((now, request)));
    }

    pub(crate) fn heard(&self, visit: usize, frame: ReplyFrame) {
        self.extend_visit(visit, |visit, now| visit.frames.push((now, frame)));
    }

    pub(crate) fn broken(&self, visit: usize) {
        self.extend_visit(visit, |visit, now| visit.broken = Some(now));
    }

    fn extend_visit(&self, number: usize, extend: impl FnOnce(&mut SessionConnection, Instant)) {
        let now = self.instant();
        if let Some(mut record) = self.open() {
            extend(&mut record.visits[number], now);
        }
    }

    pub(crate) fn renewed(&self, lease: Lease, request: &str, sent: Duration, outcome: RenewalTarget) {
        let Some(mut record) = self.open() else { return };
        record.renewals.push(Renewal { lease, request: request.into(), time: sent..self.now(), outcome });
    }

    /// Extends the current time without faults, ends it, or begins a new one.
    pub(crate) fn track_faults(&self, undisturbed_since: &dyn Fn(Duration) -> bool) {
        let Some(mut record) = self.open() else { return };
        let now = self.now();
        let was_calm = std::mem::replace(&mut record.is_calm, undisturbed_since(now));
        match record.calm.last_mut() {
            Some(last) if was_calm && undisturbed_since(last.start) => last.end = now,
            _ => record.calm.extend(undisturbed_since(now).then_some(now..now)),
        }
    }

    /// The clients give up all requests that are under way.
    pub fn abandon_requests(&self) {
        let Some(mut record) = self.open() else { return };
        record.exchanges.iter_mut().for_each(|exchange| exchange.ended = exchange.ended.or(Some(self.now())));
    }

    /// Records nothing from now on.
    pub fn close(&self) {
        if let Some(mut record) = self.open() {
            record.is_closed = true;
        }
    }

    /// While the serial models run, they cause and check all refusals.
    pub fn set_serial(&self, is_serial: bool) {
        hold(&self.record).is_serial = is_serial;
    }

    /// The number of responses, and of those that are no failure.
    pub fn responses(&self) -> (usize, usize) {
        let record = hold(&self.record);
        let responses = || record.exchanges.iter().filter_map(|exchange| exchange.received.as_ref());
        let frames: usize = record.visits.iter().map(|visit| visit.frames.len()).sum();
        (responses().count() + frames, responses().filter(|(_, response)| !response.is_failure()).count() + frames)
    }

    /// The requests that were served, each with its status.
    pub fn requests(&self) -> Vec<(Request, u16)> {
        let with_status =
            |exchange: &RecordedExchange| Some((exchange.request.clone(), exchange.received.as_ref()?.1.status));
        hold(&self.record).exchanges.iter().filter_map(with_status).collect()
    }

    /// What the model cannot explain, the earliest first. Later violations can follow from earlier ones.
    pub fn check(&self, setup: &ModelSetup) -> Vec<Violation> {
        self.verdict(setup).violations
    }

    /// The violations, and the rare situations that the model has checked.
    pub fn verdict(&self, setup: &ModelSetup) -> ModelVerdict {
        check::check(setup, &hold(&self.record))
    }
}

impl StateViewObserver for ModelHistory {
    fn published(&self, _view: &std::sync::Arc<StateView>, _touched: Option<&[TouchedRow]>) {}

    fn applied(&self, term: u64, entry: &state::CommandEntry, response: &CommandResponse, state: &State) {
        self.record_entry(term, entry, response, state);
        self.count_obligations(entry, response.reply.as_ref().err());
    }
}

impl ModelHistory {
    /// A recovery, a rebuild and a lone server with a copy of its data begin another log. The history ends there.
    fn record_entry(&self, term: u64, entry: &state::CommandEntry, response: &CommandResponse, state: &State) {
        if state.entries().is_multiple_of(RELOAD_EVERY) {
            assert!(
                reloaded(state) == *state,
                "after entry {}, the state is not the one that its rows give",
                state.entries()
            );
        }
        let Some(mut record) = self.open() else { return };
        let (position, time, revision) = (state.entries() as usize - 1, state.log_time().0, state.revision());
        let starts_again = matches!(entry.command, Command::Restore { stage: restore::RestoreStage::Again, .. });
        if let Some(known) = record.log.get(position) {
            record.is_closed = (known.term, known.time, known.revision) != (term, time, revision);
        } else if position > record.log.len() || starts_again {
            record.is_closed = true;
        } else {
            let event = record.reader.event(entry, response, state);
            let znode_writes = record.reader.znode_writes(entry, response);
            let reaped = log::reaped(entry, record.log.last().map_or(0, |last| last.zxid), state);
            record.is_replayed = !matches!(event, Event::Other) || !znode_writes.is_empty() || !reaped.is_empty();
            let (etcd_revision, compacted) = (state.etcd().revision(), state.etcd().compacted());
            record.log.push(ModelLogEntry {
                at: self.now(),
                term,
                time,
                revision,
                etcd_revision,
                compacted,
                history_floor: state.kv().history().floor(),
                version: state.cluster_version(),
                zookeeper_sessions: state.zookeeper().sessions().map(|session| session.id).collect(),
                zxid: state.zookeeper().zxid().cast_signed(),
                znode_writes,
                reaped,
                event,
            });
        }
    }

    fn count_obligations(&self, entry: &state::CommandEntry, refusal: Option<&Refusal>) {
        let mut record = hold(&self.record);
        if std::mem::take(&mut record.is_replayed) || (record.is_serial && refusal.is_some()) {
            obligations::count_entry(
                if record.is_serial { Origin::Fixed } else { Origin::Random },
                &entry.command,
                refusal,
            );
        }
    }
}

/// The state of a server that starts from a checkpoint. It builds all indexes and counters anew.
fn reloaded(state: &State) -> State {
    let mut loader = State::loader();
    state.rows(&mut |row| loader.row(row).expect("a row can be read"));
    loader.finish().expect("the rows are a state")
}
