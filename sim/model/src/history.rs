//! What a run has shown: the committed log, and each request with its answer.

use std::sync::Mutex;
use std::time::Duration;

use quorate_node::raft::{Observer, View};
use quorate_node::state::{self, Command, Response, State, Touched, restore};

use crate::check::{self, Violation};
use crate::hold;
use crate::log::{Entry, Reader};
use crate::request::{Answer, Request, Setup};

/// In entries.
const RELOAD_EVERY: u64 = 97;

/// The servers write the log into it as their [`Observer`], and the clients their requests.
pub struct History {
    now: Box<dyn Fn() -> Duration + Send + Sync>,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    log: Vec<Entry>,
    reader: Reader,
    exchanges: Vec<Exchange>,
    is_closed: bool,
}

/// A moment of a run.
#[derive(Debug, Clone, Copy)]
pub struct Instant {
    pub at: Duration,
    /// How many entries some server had applied.
    pub entries: usize,
}

pub struct Exchange {
    pub request: Request,
    pub sent: Instant,
    /// `None` if no answer came.
    pub received: Option<(Instant, Answer)>,
    /// Whether no fault can have delayed it.
    pub undisturbed: bool,
}

impl History {
    /// An empty history. `now` is the true time.
    pub fn new(now: impl Fn() -> Duration + Send + Sync + 'static) -> History {
        History { now: Box::new(now), inner: Mutex::default() }
    }

    pub(crate) fn now(&self) -> Duration {
        (self.now)()
    }

    /// Returns the number of the exchange. `None` if the history is closed.
    pub(crate) fn sent(&self, request: Request) -> Option<usize> {
        let mut inner = Some(hold(&self.inner)).filter(|inner| !inner.is_closed)?;
        let sent = Instant { at: self.now(), entries: inner.log.len() };
        inner.exchanges.push(Exchange { request, sent, received: None, undisturbed: false });
        Some(inner.exchanges.len() - 1)
    }

    pub(crate) fn received(&self, number: usize, answer: Answer, undisturbed: bool) {
        let Some(mut inner) = Some(hold(&self.inner)).filter(|inner| !inner.is_closed) else { return };
        let received = Instant { at: self.now(), entries: inner.log.len() };
        let exchange = &mut inner.exchanges[number];
        (exchange.received, exchange.undisturbed) = (Some((received, answer)), undisturbed);
    }

    /// Records nothing from now on.
    pub fn close(&self) {
        hold(&self.inner).is_closed = true;
    }

    /// The cluster version after the last recorded entry, or 0.
    pub fn cluster_version(&self) -> u8 {
        hold(&self.inner).log.last().map_or(0, |entry| entry.cluster_version)
    }

    /// The number of answers, and of those that are no failure.
    pub fn answers(&self) -> (usize, usize) {
        let inner = hold(&self.inner);
        let answers = || inner.exchanges.iter().filter_map(|exchange| exchange.received.as_ref());
        (answers().count(), answers().filter(|(_, answer)| !answer.is_failure()).count())
    }

    /// The requests that were answered, each with its status.
    pub fn requests(&self) -> Vec<(Request, u16)> {
        let answered = |own: &Exchange| Some((own.request.clone(), own.received.as_ref()?.1.status));
        hold(&self.inner).exchanges.iter().filter_map(answered).collect()
    }

    /// What the model cannot explain, the earliest first. Later violations can follow from earlier ones.
    pub fn check(&self, setup: &Setup) -> Vec<Violation> {
        let inner = hold(&self.inner);
        check::check(setup, &inner.log, &inner.exchanges)
    }
}

impl Observer for History {
    fn published(&self, _view: &std::sync::Arc<View>, _touched: Option<&[Touched]>) {}

    /// A recovery, a rebuild and a lone server with a copy of its data begin another log. The history ends there.
    fn applied(&self, term: u64, entry: &state::Entry, response: &Response, state: &State) {
        if state.entries().is_multiple_of(RELOAD_EVERY) {
            assert!(
                reloaded(state) == *state,
                "after entry {}, the state is not the one that its rows give",
                state.entries()
            );
        }
        let Some(mut inner) = Some(hold(&self.inner)).filter(|inner| !inner.is_closed) else { return };
        let (position, time, revision) = (state.entries() as usize - 1, state.log_time().0, state.revision());
        let starts_again = matches!(entry.command, Command::Restore { stage: restore::Stage::Again, .. });
        if let Some(known) = inner.log.get(position) {
            inner.is_closed = (known.term, known.time, known.revision) != (term, time, revision);
        } else if position > inner.log.len() || starts_again {
            inner.is_closed = true;
        } else {
            let event = inner.reader.event(entry, response, state);
            let (etcd_revision, compacted) = (state.etcd().revision(), state.etcd().compacted());
            let (at, cluster_version) = (self.now(), state.cluster_version());
            inner.log.push(Entry {
                at,
                term,
                time,
                revision,
                etcd_revision,
                compacted,
                history_floor: state.kv().history().floor(),
                cluster_version,
                event,
            });
        }
    }
}

/// The state of a server that starts from a checkpoint. It builds all indexes and counters anew.
fn reloaded(state: &State) -> State {
    let mut loader = State::loader();
    state.rows(&mut |row| loader.row(row).expect("a row can be read"));
    loader.finish().expect("the rows are a state")
}
