//! Decides when a view polls, and which queries a response answers. It does no I/O.
//!
//! A poll *covers* the queries that had arrived when it was sent, and only they may get its rows (R7, A1). While no query
//! is ready, the poll waits at the server. If it brings a change for queries that it does not cover, one *confirmation*
//! serves them all: a poll that does not wait. Many watchers return one by one, so their confirmations are spaced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use quorate_base::internal::{expensive_check, probe};
use tokio::sync::oneshot;

use super::messages::{Class, Grant, NewSubscription, PollRequest, PollResponse, Position};
use crate::error::Error;
use crate::http::server::shared_body::SharedBody;
use crate::limits;
use crate::secret::Secret;
use crate::world::Instant;

pub struct Query {
    pub token: Secret,
    pub index: u64,
    pub wait: Option<Duration>,
    pub gzip: bool,
    pub arrived: Instant,
    /// The first [`Grant::permissions`] that its token has had since it arrived.
    pub permissions: Option<u64>,
    /// If this is dropped, the query is forwarded as it came.
    pub reply: oneshot::Sender<Reply>,
}

pub enum Reply {
    Rows(HeaderMap, Arc<SharedBody>),
    /// The query must be forwarded with this wait.
    Forward(Duration),
    Failed(Error),
}

#[derive(Default)]
pub struct Queries {
    /// By the order of their arrival.
    queries: BTreeMap<u64, Query>,
    last_query: u64,
    subscription: NewSubscription,
    /// By their tokens.
    members: BTreeMap<String, Member>,
    last_member: u64,
    /// The former members that the server may still have.
    leaves: BTreeSet<u64>,
    positions: BTreeMap<Class, Position>,
    /// The most queries that have waited at once.
    peak: usize,
    last_confirmation: Option<Instant>,
    /// When a query needs a new poll, because no open one covers it.
    alarm: Option<Instant>,
}

struct Member {
    number: u64,
    /// `None` if the server has refused the token. Its queries are then forwarded for a while.
    grant: Option<Grant>,
    used: Instant,
}

#[derive(Default)]
pub struct Poll {
    pub request: PollRequest,
    /// Its index and its wait. `None` for a confirmation.
    pub blocks: Option<(u64, Duration)>,
    /// The last query that it covers.
    covers: u64,
}

impl Query {
    pub fn send(self, reply: Reply) {
        // A client that has disconnected needs no reply.
        let _ = self.reply.send(reply);
    }
}

impl Queries {
    pub fn is_empty(&self) -> bool {
        self.queries.is_empty()
    }

    /// That of the members. A query is charged to its client.
    pub fn memory(&self) -> usize {
        self.members.len() * (size_of::<(String, Member)>() + limits::MAX_VIEW_TOKEN)
    }

    pub fn alarm(&self) -> Option<Instant> {
        self.alarm
    }

    /// Returns the id of the query, or `None` if it must be forwarded.
    pub fn add(&mut self, mut query: Query) -> Option<u64> {
        match self.members.get(&query.token.0) {
            Some(member) => query.permissions = Some(member.grant?.permissions),
            None if self.members.len() >= limits::VIEW_MEMBERS => return None,
            None => {}
        }
        let alarm = self.confirmation_time(&query).unwrap_or_else(|| self.deadline(&query));
        self.alarm = Some(self.alarm.map_or(alarm, |earlier| earlier.min(alarm)));
        self.last_query += 1;
        self.queries.insert(self.last_query, query);
        self.peak = self.peak.max(self.queries.len());
        Some(self.last_query)
    }

    pub fn cancel(&mut self, id: u64) {
        self.queries.remove(&id);
    }

    /// The poll to send now. `None` if there is no query, or none is needed before the alarm.
    pub fn next_poll(&mut self, now: Instant) -> Option<Poll> {
        let deadline = self.queries.values().map(|query| self.deadline(query)).min()?;
        let confirmation = self.queries.values().filter_map(|query| self.confirmation_time(query)).min();
        self.alarm = confirmation.map(|time| time.min(deadline)).filter(|time| *time > now);
        if self.alarm.is_some() {
            return None;
        }
        // The server adds its jitter.
        let wait = deadline.since(now) * limits::WAIT_JITTER_FRACTION / (limits::WAIT_JITTER_FRACTION + 1);
        let index = self.positions.values().map(|position| position.index.max(1)).min();
        let blocks = index.filter(|_| confirmation.is_none() && !wait.is_zero()).map(|index| (index, wait));
        if blocks.is_none() {
            self.last_confirmation = Some(now);
        }
        let mut new_tokens = BTreeSet::new();
        for query in self.queries.values() {
            if let Some(member) = self.members.get_mut(&query.token.0) {
                member.used = now;
            } else if new_tokens.len() < limits::POLL_JOINS {
                new_tokens.insert(query.token.0.clone());
            }
        }
        let joins = BTreeMap::from_iter((self.last_member + 1..).zip(new_tokens.into_iter().map(Secret)));
        self.last_member += joins.len() as u64;
        self.remove_members(|member| now.since(member.used) > limits::VIEW_IDLE);
        let leaves = self.leaves.iter().copied().take(limits::POLL_LEAVES).collect();
        let request = PollRequest { subscription: self.subscription.id, joins, leaves, ..PollRequest::default() };
        debug_assert!(blocks.is_none() || request.joins.is_empty(), "a new token waits for a change before it joins");
        debug_assert!(request.joins.len() <= limits::POLL_JOINS, "a poll has too many joins");
        expensive_check(|| {
            debug_assert!(
                self.members.values().all(|member| !request.joins.contains_key(&member.number)),
                "A1: two tokens have one number"
            );
        });
        Some(Poll { request, blocks, covers: self.last_query })
    }

    /// Returns the queries that a response answers.
    pub fn receive(&mut self, poll: Poll, response: &PollResponse, now: Instant) -> Vec<(Query, Class, Position)> {
        for number in &poll.request.leaves {
            self.leaves.remove(number);
        }
        if let Some(subscription) = response.new_subscription {
            probe!(!self.members.is_empty(), "a server has forgotten the subscription of a view");
            self.subscription = subscription;
            self.members.clear();
            self.leaves.clear();
        }
        self.leaves.extend(&response.evicted);
        self.remove_members(|member| response.evicted.contains(&member.number));
        for (number, Secret(token)) in poll.request.joins {
            self.members.insert(token, Member { number, grant: response.grants.get(&number).copied(), used: now });
        }
        self.skip_unchanged(&poll.request.digests, response);
        self.positions = response.updates.iter().map(|(class, update)| (*class, update.position)).collect();
        let mut answered = Vec::new();
        for (id, mut query) in std::mem::take(&mut self.queries) {
            if let Some(member) = self.members.get_mut(&query.token.0) {
                member.used = now;
                let Some((grant, position)) = self.grant(&query) else {
                    // A token that was a member has lost its permissions, which ends the wait (A2).
                    if query.permissions.is_some() {
                        query.send(Reply::Forward(Duration::ZERO));
                    }
                    continue;
                };
                query.permissions.get_or_insert(grant.permissions);
                let is_ready = self.confirmation_time(&query).is_some() || self.remaining_wait(&query, now).is_zero();
                probe!(is_ready && id > poll.covers, "a change comes for a query that its poll does not cover");
                if is_ready && id <= poll.covers {
                    answered.push((query, grant.class, position));
                    continue;
                }
            }
            self.queries.insert(id, query);
        }
        answered
    }

    /// Forwards all queries after a poll has failed. If no server could serve it, those that it covers get the `error`
    /// instead, and the others stay if they wait for a change.
    pub fn fail(&mut self, poll: &Poll, error: Option<&Error>, now: Instant) {
        self.leaves.extend(poll.request.joins.keys().take(limits::VIEW_MEMBERS.saturating_sub(self.leaves.len())));
        for (id, query) in std::mem::take(&mut self.queries) {
            let has_changed = self.grant(&query).is_none_or(|(grant, _)| query.permissions != Some(grant.permissions));
            let wait = if has_changed { Duration::ZERO } else { self.remaining_wait(&query, now) };
            match error {
                Some(error) if id <= poll.covers => query.send(Reply::Failed(error.clone())),
                Some(_) if self.confirmation_time(&query).is_none() => _ = self.queries.insert(id, query),
                _ if query.permissions.is_some() => query.send(Reply::Forward(wait)),
                _ => {}
            }
        }
    }

    /// Raises the index of each query that had the rows before a response, if the response leaves them as they were. A
    /// server also reports a change for a row that the list does not select, and whenever it has forgotten what has changed.
    fn skip_unchanged(&mut self, digests: &BTreeMap<Class, u64>, response: &PollResponse) {
        let mut queries = std::mem::take(&mut self.queries);
        for query in queries.values_mut() {
            if let Some((Grant { class, .. }, old)) = self.grant(query)
                && (old.last_change.max(1)..=old.index).contains(&query.index)
                && let Some(update) = response.updates.get(&class)
                && digests.get(&class) == Some(&update.digest)
                && old.epoch == update.position.epoch
                && old.is_filtered == update.position.is_filtered
            {
                probe!(
                    query.index < update.position.last_change,
                    "a view skips a change that leaves its rows as they were"
                );
                query.index = query.index.max(update.position.index);
            }
        }
        self.queries = queries;
    }

    fn remove_members(&mut self, must_leave: impl Fn(&Member) -> bool) {
        let removed = self.members.extract_if(.., |_, member| must_leave(member));
        self.leaves.extend(removed.map(|(_, member)| member.number));
    }

    fn grant(&self, query: &Query) -> Option<(Grant, Position)> {
        let grant = self.members.get(&query.token.0)?.grant?;
        Some((grant, *self.positions.get(&grant.class)?))
    }

    /// When a query needs a confirmation. `None` if it waits for a change.
    fn confirmation_time(&self, query: &Query) -> Option<Instant> {
        let Some((grant, position)) = self.grant(query).filter(|_| query.index > 0) else { return Some(query.arrived) };
        let watchers = u32::try_from(self.peak.max(self.members.len())).unwrap_or(u32::MAX);
        let spacing = (limits::CONFIRMATION_SPACING * watchers.saturating_sub(1)).min(limits::MAX_CONFIRMATION_SPACING);
        let is_behind = query.index < position.last_change.max(1) || query.permissions != Some(grant.permissions);
        is_behind.then(|| self.last_confirmation.map_or(query.arrived, |last| last + spacing))
    }

    fn wait(&self, query: &Query) -> Duration {
        query.wait.unwrap_or(self.subscription.default_wait).min(self.subscription.max_wait)
    }

    fn remaining_wait(&self, query: &Query, now: Instant) -> Duration {
        (query.arrived + self.wait(query)).since(now)
    }

    /// The latest end of a query (R8). All queries whose wait is over by then end with it, so they share a poll.
    fn deadline(&self, query: &Query) -> Instant {
        query.arrived + self.wait(query) + self.wait(query) / limits::WAIT_JITTER_FRACTION
    }
}
