//! The queues of locks (G6). The session that came first gets the lock first.
//!
//! A session that cannot get a lock at once waits in the lock's queue. It leaves the queue when it gets the lock, when
//! its time is over, when it ends, or when its client closes the connection. The entry that frees a lock also gives it
//! to the first waiter. A session that does not queue gets no lock that another session waits for.
//!
//! Some changes only need time to pass: the end of a wait, and the end of a lock-delay. For these the leader proposes
//! an entry of its own ([`State::next_due`], [`Command::LockPass`](super::Command::LockPass)).

use std::sync::Arc;
use std::time::Duration;

use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::digest::RowHash;
use super::index::OrdSet;
use super::refusal::{Refusal, Result};
use super::table::{self, Table, TableRow};
use super::{CommandExecution, CommandReply, Key, LogTime, State, WatchSubject};
use crate::codec::stored;
use crate::limits::MAX_LOCK_WAIT;

/// Lock waits that one log entry ends, and locks that it grants to the next waiter.
const DUE_WAITERS: usize = 256;
/// How often the leader writes an entry while all locks are delayed.
const RECOVERY_TICK: Duration = Duration::from_secs(1);

/// The end of a candidate's wait.
const NEVER: LogTime = LogTime(u64::MAX);

/// A session that waits. The key of the row contains its position, which is the revision at which it came.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockWaiter {
    pub session: Uuid,
    /// The first moment of log time at which the wait is over.
    pub until: LogTime,
    /// The revision of the last request. Cancelling an older request has no effect, because the session still waits for
    /// the last one.
    #[serde(rename = "asked")]
    pub request_revision: u64,
}

stored!(LockWaiter, "waiter", version 1);

impl TableRow for LockWaiter {
    const TABLE: u8 = table::id::WAITERS;

    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.bytes(self.session.as_bytes());
        hash.number(self.until.0);
        hash.number(self.request_revision);
        true
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct LockQueues {
    pub(super) rows: Table<LockWaiter>,
    // Derived from the rows, not stored.
    by_session: OrdSet<(Uuid, Key)>,
    by_end: OrdSet<(LogTime, Key)>,
    /// Free locks with waiters, whose lock-delay is not over, by the end of the delay. The delay stays until the lock
    /// is passed on.
    parked: OrdSet<(LogTime, Key)>,
}

impl LockQueues {
    /// The keys of the rows with which a session waits.
    pub(super) fn waits_of(&self, session: Uuid) -> impl Iterator<Item = &Key> {
        let from = (session, Key::from(""));
        self.by_session.range(from..).take_while(move |(id, _)| *id == session).map(|(_, key)| key)
    }

    pub(super) fn locks_awaited_by(&self, session: Uuid) -> impl Iterator<Item = Key> {
        self.waits_of(session).map(lock_of)
    }

    /// The waiters for a lock in their order, with their positions.
    pub fn of(&self, lock: &Key) -> impl Iterator<Item = (u64, &Arc<LockWaiter>)> {
        self.rows.under(prefix(lock)).map(|(key, waiter)| (position(key), waiter))
    }

    /// The position of a session in a lock's queue.
    pub fn position_of(&self, lock: &Key, session: Uuid) -> Option<u64> {
        let prefix = prefix(lock);
        let (of, key) = self.by_session.range((session, prefix.clone())..).next()?;
        (*of == session && key.as_bytes().starts_with(prefix.as_bytes())).then(|| position(key))
    }

    pub fn waited_for(&self, lock: &Key) -> bool {
        self.of(lock).next().is_some()
    }

    /// Whether a session waits for a lock that the lock-delay with this key blocks. The empty key is the delay of all
    /// locks.
    pub(super) fn delayed_by(&self, key: &Key) -> bool {
        if key.as_bytes().is_empty() { !self.is_empty() } else { self.waited_for(key) }
    }

    /// The locks that sessions wait for. A lock comes once for each waiter.
    pub fn locks(&self) -> impl Iterator<Item = Key> {
        self.rows.prefix(b"", None).map(|(key, _)| lock_of(key))
    }

    /// The number of waiters for all locks.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn put(&mut self, key: Key, waiter: LockWaiter) {
        let (session, until) = (waiter.session, waiter.until);
        if let Some(old) = self.rows.insert(key.clone(), waiter) {
            self.by_end.remove(&(old.until, key.clone()));
        }
        self.by_session.insert((session, key.clone()));
        self.by_end.insert((until, key));
    }

    fn remove(&mut self, key: &Key) -> Option<Arc<LockWaiter>> {
        let waiter = self.rows.remove(key.as_bytes())?;
        self.by_session.remove(&(waiter.session, key.clone()));
        self.by_end.remove(&(waiter.until, key.clone()));
        Some(waiter)
    }

    pub(super) fn load(&mut self, key: Key, waiter: LockWaiter) {
        self.put(key, waiter);
    }
}

/// The beginning of the row keys of a lock's waiters. The length comes first, so that no prefix is the prefix of
/// another lock's.
fn prefix(lock: &Key) -> Key {
    let bytes = lock.as_bytes();
    // Commands with a longer lock name are refused before.
    let len = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
    Key::from(&[&len.to_be_bytes()[..], bytes].concat()[..])
}

fn row_key(lock: &Key, position: u64) -> Key {
    Key::from(&[prefix(lock).as_bytes(), &position.to_be_bytes()].concat()[..])
}

/// The position of a waiter, which is the last 8 bytes of its row's key.
fn position(key: &Key) -> u64 {
    let tail = key.as_bytes().last_chunk().copied().unwrap_or_default();
    u64::from_be_bytes(tail)
}

/// The lock in a waiter's row key, which lies between 2 bytes of length and 8 bytes of position.
fn lock_of(key: &Key) -> Key {
    let bytes = key.as_bytes();
    Key::from(bytes.get(2..bytes.len().saturating_sub(8)).unwrap_or_default())
}

impl State {
    /// Gives a session the lock, or a position in its queue. A session that asks again keeps its position. With a
    /// wait of zero the session gets no position, and without a wait it stays for as long as it lives.
    pub(super) fn queue_for(
        &mut self,
        lock: &Key,
        session: Uuid,
        wait: Option<Duration>,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        super::kv::check_key(lock)?;
        self.check_lockable(lock)?;
        if let Some(wait) = wait.filter(|wait| *wait > MAX_LOCK_WAIT) {
            return Err(Refusal::LockWaitTooLong { wait });
        }
        self.existing(session)?;
        let holder = self.kv.get(lock.as_bytes()).and_then(|row| row.holder);
        if let Some(holder) = holder.filter(|holder| holder.session == session) {
            return Ok(CommandReply::Granted { fence: holder.fence });
        }
        // Only a newcomer is refused because others use the lock's twin (`K` and `K/.lock`).
        if self.queues.position_of(lock, session).is_none() {
            self.check_twins(lock, session)?;
        }
        if holder.is_none() && self.may_take(lock, session, step) {
            return Ok(CommandReply::Granted { fence: self.give(lock, session, step)? });
        }
        if wait == Some(Duration::ZERO) {
            return Ok(CommandReply::Done(false));
        }
        probe!(self.queues.position_of(lock, session).is_some(), "a waiter for a lock asks again, and keeps its place");
        // A newcomer's position is this command's revision, so the queue is in the order of the log.
        let position = match self.queues.position_of(lock, session) {
            Some(position) => position,
            None if self.queues.len() >= self.max_waiters_for(session) => {
                return Err(Refusal::TooManyWaiters);
            }
            None => self.check_name_fits(&self.queues.rows, lock).map(|()| step.revision)?,
        };
        self.queues.put(
            row_key(lock, position),
            LockWaiter { session, until: wait.map_or(NEVER, |wait| step.time + wait), request_revision: step.revision },
        );
        step.touch(WatchSubject::Lock, lock.clone());
        // The lock may be free by now, for a session that came earlier. Or only its delay runs.
        self.hand_over(lock, step)?;
        Ok(CommandReply::Queued { position })
    }

    /// Removes a session from a queue. Returns `false` if it does not wait, or has asked again since.
    pub(super) fn call_off(
        &mut self,
        lock: &Key,
        session: Uuid,
        request_revision: u64,
        step: &mut CommandExecution<'_>,
    ) -> bool {
        let Some(key) = self.queues.position_of(lock, session).map(|position| row_key(lock, position)) else {
            return false;
        };
        let latest =
            self.queues.rows.get(key.as_bytes()).is_some_and(|waiter| waiter.request_revision == request_revision);
        if latest {
            probe!("the wait for a lock is cancelled");
            self.leave(&key, step);
        }
        latest
    }

    /// Whether a session can get a free lock: it is neither revoked nor delayed, and no other session waits before it.
    pub(super) fn may_take(&self, lock: &Key, session: Uuid, step: &CommandExecution<'_>) -> bool {
        !self.delays.holds(lock, step.time)
            && !self.is_revoked(lock)
            && self.queues.of(lock).next().is_none_or(|(_, first)| first.session == session)
    }

    /// Updates the queues after a session got a lock.
    pub(super) fn granted(&mut self, lock: &Key, holder: Uuid, step: &mut CommandExecution<'_>) {
        self.unpark(lock);
        // Otherwise the delay would stay for as long as the lock has any waiter.
        if self.semantics().grant_ends_lock_delay() {
            self.delays.end(lock, step.time);
        }
        if let Some(position) = self.queues.position_of(lock, holder) {
            self.leave(&row_key(lock, position), step);
        }
    }

    /// Takes a lock out of `parked`, so that the end of its lock-delay no longer passes it on.
    pub(super) fn unpark(&mut self, lock: &Key) {
        if let Some(until) = self.delays.until(lock) {
            self.queues.parked.remove(&(until, lock.clone()));
        }
    }

    /// Removes an ended session from all queues.
    pub(super) fn leave_all(&mut self, session: Uuid, step: &mut CommandExecution<'_>) {
        let keys: Vec<Key> = self.queues.waits_of(session).cloned().collect();
        probe!(!keys.is_empty(), "a session ends while it waits for a lock");
        keys.iter().for_each(|key| self.leave(key, step));
    }

    /// Removes a waiter from its queue. `key` is that of the waiter's row, and not the lock.
    fn leave(&mut self, key: &Key, step: &mut CommandExecution<'_>) {
        let Some(waiter) = self.queues.remove(key) else { return };
        self.end_idle_campaign(waiter.session, step);
        let lock = lock_of(key);
        if !self.queues.waited_for(&lock) {
            self.unpark(&lock);
        }
        step.touch(WatchSubject::Lock, lock);
    }

    /// Passes on every lock that this command freed.
    pub(super) fn hand_over_freed(&mut self, step: &mut CommandExecution<'_>) -> Result<()> {
        while let Some(lock) = step.freed.pop_first() {
            self.hand_over(&lock, step)?;
        }
        Ok(())
    }

    /// Like `hand_over_freed`, but it cannot fail. A fence is a revision, so one revision cannot grant a lock twice.
    /// Such a lock gets a delay of 1 ms instead, and a later entry passes it on with a higher fence (G2).
    pub(super) fn hand_over_or_defer(&mut self, step: &mut CommandExecution<'_>) {
        while let Some(lock) = step.freed.pop_first() {
            if self.hand_over(&lock, step).is_err() {
                let until = step.time + Duration::from_millis(1);
                self.delays.set(lock.clone(), until);
                self.queues.parked.insert((until, lock));
            }
        }
    }

    /// Gives a free lock to the first waiter, or parks it until its lock-delay ends. If the grant would create a key
    /// that its folder's rule could refuse, all waits end instead (C3, C4).
    fn hand_over(&mut self, lock: &Key, step: &mut CommandExecution<'_>) -> Result<()> {
        if self.is_taken(lock) || !self.queues.waited_for(lock) {
            return Ok(());
        }
        if let Some(until) = self.delays.until(lock).filter(|until| *until > step.time) {
            self.queues.parked.insert((until, lock.clone()));
            return Ok(());
        }
        let Some(session) = self.first_fit_waiter(lock, step) else { return Ok(()) };
        let creates_empty_key = self.kv.get(lock.as_bytes()).is_none() && self.published_value(lock, session).is_none();
        if creates_empty_key && self.checks_creation(lock) {
            let waiters = Vec::from_iter(self.queues.of(lock).map(|(position, _)| row_key(lock, position)));
            waiters.iter().for_each(|key| self.leave(key, step));
            return Ok(());
        }
        self.give(lock, session, step).map(drop)
    }

    /// Removes the waiters at the front of a queue that may not get the lock now, and returns the first that may.
    fn first_fit_waiter(&mut self, lock: &Key, step: &mut CommandExecution<'_>) -> Option<Uuid> {
        loop {
            let (position, session) = self.queues.of(lock).next().map(|(position, first)| (position, first.session))?;
            if self.may_be_granted(lock, session) {
                return Some(session);
            }
            probe!("a waiter that is unfit to lead loses its place");
            self.leave(&row_key(lock, position), step);
        }
    }

    /// Gives a lock to a session and returns the fence.
    fn give(&mut self, lock: &Key, session: Uuid, step: &mut CommandExecution<'_>) -> Result<u64> {
        let fence = self.kv.grant(lock, session, self.published_value(lock, session).cloned(), step)?;
        self.granted(lock, session, step);
        Ok(fence)
    }

    /// Does what is due: ends waits, and passes on locks whose delay is over, at most `DUE_WAITERS` of each. The
    /// leader proposes this command again while there are more.
    pub(super) fn pass_locks(&mut self, step: &mut CommandExecution<'_>) -> Result<bool> {
        for _ in 0..DUE_WAITERS {
            let Some((_, key)) = self.queues.by_end.get_min().filter(|(until, _)| *until <= step.time).cloned() else {
                break;
            };
            self.leave(&key, step);
        }
        for _ in 0..DUE_WAITERS {
            let Some(first) = self.queues.parked.get_min().filter(|(until, _)| *until <= step.time).cloned() else {
                break;
            };
            probe!("a lock is passed on at the end of its delay");
            self.queues.parked.remove(&first);
            self.hand_over(&first.1, step)?;
        }
        // The same entry also deletes expired ACL tokens, and what has expired in folders.
        self.end_tokens(step);
        self.pass_folders(step);
        Ok(step.changed)
    }

    /// When the next [`Command::LockPass`](super::Command::LockPass) has something to do.
    pub fn next_due(&self) -> Option<LogTime> {
        let ends = [&self.queues.by_end, &self.queues.parked]
            .map(|set| set.get_min().map(|(until, _)| *until).filter(|until| *until != NEVER));
        // Log time advances only with entries. While all locks or ZooKeeper's sessions are delayed, a regular entry
        // keeps the remaining time up to date, for operators and for the next leader.
        let is_delayed = self.delays.all() > Some(self.log_time) || self.delays_zookeeper();
        let delay = is_delayed.then(|| self.log_time + RECOVERY_TICK);
        ends.into_iter().chain([self.staging.until(), self.acl.next_end(), self.folders_due(), delay]).flatten().min()
    }

    pub fn queues(&self) -> &LockQueues {
        &self.queues
    }

    /// Fills `parked`, which depends on several tables, once all of them are loaded.
    pub(super) fn park_loaded(&mut self) {
        self.queues.parked.clear();
        let mut locks: Vec<Key> = self.queues.by_session.iter().map(|(_, key)| lock_of(key)).collect();
        locks.sort();
        locks.dedup();
        for lock in locks {
            if let Some(until) = self.delays.until(&lock).filter(|_| !self.is_taken(&lock)) {
                self.queues.parked.insert((until, lock));
            }
        }
    }
}

impl LockQueues {
    pub(super) fn assert_consistent(&self, state: &State) {
        self.by_session.assert_entries(self.rows.prefix(b"", None).map(|(key, row)| (row.session, key.clone())));
        self.by_end.assert_entries(self.rows.prefix(b"", None).map(|(key, row)| (row.until, key.clone())));
        for (key, waiter) in self.rows.prefix(b"", None) {
            let lock = lock_of(key);
            debug_assert!(state.sessions.get(waiter.session).is_some(), "L8: an ended session waits for {lock:?}");
            debug_assert_eq!(self.position_of(&lock, waiter.session), Some(position(key)), "G6: a session waits twice");
            debug_assert!(
                (position(key)..=state.revision).contains(&waiter.request_revision),
                "the revisions of a waiter are out of order"
            );
            debug_assert!(
                state.is_taken(&lock) || self.parked.iter().any(|(_, parked)| *parked == lock),
                "G6: nothing will pass on {lock:?}"
            );
        }
    }
}
