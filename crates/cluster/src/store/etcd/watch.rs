//! A watch: every change of a range, once and in order, from any revision that is not compacted (E2).
//!
//! Like a reader of the event stream, it is a position in a history and a wait. Nothing is queued for it.

use std::sync::Arc;

use futures_util::stream::{self, Stream};

use super::{EtcdError, EtcdStore};
use crate::acl::{Access, Authorizer};
use crate::limits;
use crate::state::etcd::{End, Event, KeyRange, KeySpace};
use crate::state::{State, Subject};
use crate::store::watch::{Scope, Wait};
use crate::store::{AccessError, Caller, Confirm};

pub struct Watch {
    range: KeyRange,
    wait: Arc<Wait>,
    /// The client has got all changes up to this revision.
    position: u64,
    /// The revision that it begins with.
    start: u64,
    /// Whether the start is known not to be compacted.
    has_started: bool,
}

/// What a watch has found.
pub enum Batch {
    Events {
        /// Whole revisions. Can be empty.
        events: Vec<Arc<Event>>,
        /// Whether there are no more in this state.
        is_complete: bool,
    },
    /// The watch is over: the next revision is before this one, which is the oldest.
    Compacted(u64),
}

impl EtcdStore {
    /// Begins a watch at a revision, or after the newest one that this server has. Also returns that newest revision.
    ///
    /// # Errors
    /// The caller may not read the whole range, or too many reads are waiting.
    pub async fn watch(&self, caller: &Caller, range: KeyRange, start: Option<u64>) -> Result<(Watch, u64), EtcdError> {
        let may = |authorizer: &Authorizer| authorizer.rights().demand_range(&range, Access::Read);
        if self.authorized.may_enforce(caller) {
            self.authorized.authorize(&caller.clone().confirming(Confirm::IfPossible), &may).await?;
        }
        let scope = match range.end {
            End::Single => Scope::Key(Subject::Etcd, range.from.clone()),
            _ => Scope::Prefix(Subject::Etcd, range.common_prefix().into()),
        };
        let wait = Arc::new(self.store().inner.watch.wait(scope)?);
        wait.wake();
        let revision = self.store().here(|state| state.etcd().revision());
        let (has_started, start) = (start.is_none(), start.unwrap_or(revision + 1));
        Ok((Watch { range, wait, position: start.saturating_sub(1), start, has_started }, revision))
    }

    /// The next changes of a watch in a state of this server. No state may be older than the one before.
    ///
    /// # Errors
    /// The caller has lost the right to the range.
    pub fn advance(&self, caller: &Caller, watch: &mut Watch, state: &State) -> Result<Batch, AccessError> {
        self.permit(caller, state, |rights| rights.demand_range(&watch.range, Access::Read))?;
        Ok(watch.advance(state.etcd(), self.store().world().entropy.portion(limits::ETCD_WATCH_SCAN)))
    }
}

impl Watch {
    /// Has an item whenever there may be something for [`EtcdStore::advance`].
    pub fn wakes(&self) -> impl Stream<Item = ()> + Send + use<> {
        stream::unfold(self.wait.clone(), |wait| async move {
            wait.changed().await;
            Some(((), wait))
        })
    }

    /// Whether it begins later than with the revision after this one.
    pub fn is_ahead_of(&self, revision: u64) -> bool {
        self.start > revision + 1
    }

    /// Stops at the end of the revision in which it has seen `scan` changes.
    fn advance(&mut self, keys: &KeySpace, scan: usize) -> Batch {
        // Only a new watch notices a compaction of what the history still has.
        let compacted = if std::mem::replace(&mut self.has_started, true) { 0 } else { keys.compacted() };
        // So a compaction does not end a watch that has missed nothing.
        self.position = self.wait.quiet_after(self.position);
        if self.start < compacted || self.position < keys.history().floor() {
            return Batch::Compacted(keys.compacted());
        }
        if self.position >= keys.revision() {
            return Batch::Events { events: Vec::new(), is_complete: true };
        }
        // A watch that has waited for its turn must not pay for the changes of all others meanwhile.
        let (woken, published) = self.wait.quiet_etcd_span();
        let announced = keys.history().after(self.position).take_while(|event| event.revision <= woken);
        let unannounced = Some(published.max(self.position)).filter(|after| *after < keys.revision());
        let unannounced = unannounced.into_iter().flat_map(|after| keys.history().after(after));
        let (mut events, mut bytes) = (Vec::new(), 0);
        for (seen, event) in announced.chain(unannounced).enumerate() {
            let is_full = seen >= scan || bytes >= limits::ETCD_WATCH_BYTES;
            if is_full && event.revision > self.position {
                self.wait.wake();
                return Batch::Events { events, is_complete: false };
            }
            if events.len() > limits::ETCD_WATCH_EVENTS
                && keys.history().bounds().bytes == KeySpace::HISTORY_WITHIN_QUOTA
            {
                return Batch::Compacted(event.revision + 1);
            }
            self.position = event.revision;
            if self.range.contains(event.key.as_bytes()) {
                bytes += [&event.before, &event.after].into_iter().flatten().map(|row| row.value.len()).sum::<usize>();
                // As in etcd, the row before that revision is gone. Kubernetes relies on that.
                let without_old = || Arc::new(Event::clone(event).without_before());
                events.push(if event.revision == compacted { without_old() } else { event.clone() });
            }
        }
        self.position = self.position.max(keys.revision());
        Batch::Events { events, is_complete: true }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Observer, View};
    use crate::state::etcd::{Change, Op, Put, Txn};
    use crate::state::{Command, Entry};
    use crate::store::watch::WatchIndex;

    #[test]
    fn a_late_watch_skips_the_changes_of_other_keys_but_none_that_the_index_lacks() {
        let index = Arc::<WatchIndex>::default();
        index.starting_at(&View::default());
        let wait = Arc::new(index.wait(Scope::Key(Subject::Etcd, "own".into())).unwrap());
        let mut watch = Watch { range: KeyRange::new(b"own", b""), wait, position: 1, start: 2, has_started: true };
        let mut state = State::default();
        let others = std::iter::repeat_n(("other", true), limits::ETCD_WATCH_SCAN);
        for (key, is_published) in [("own", true)].into_iter().chain(others).chain([("own", false)]) {
            let put = Put { key: key.into(), value: Some("v".into()), lease: Some(0), returns_old: false };
            let command = Command::Etcd(Change::Txn(Txn::of(Op::Put(put))).into());
            let mut touched = Vec::new();
            state.apply(1, &Entry { time: state.log_time(), request: None, command, rights: None }, &mut touched);
            if is_published {
                let mut view = View::default();
                view.state.clone_from(&state);
                index.published(&Arc::new(view), Some(&touched));
            }
        }
        let Batch::Events { events, is_complete: true } = watch.advance(state.etcd(), limits::ETCD_WATCH_SCAN) else {
            panic!("it needs two turns")
        };
        assert_eq!(Vec::from_iter(events.iter().map(|event| event.revision)), [2, state.etcd().revision()]);
    }
}
