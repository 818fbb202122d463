//! The agent's side of a subscription: which tokens have joined it, and what its responses mean for each query. It does no I/O.
//!
//! It is the [`PollSource`] of a view's polls. A *confirmation* is a poll that does not wait. A poll *covers* the
//! queries that had arrived when it was sent, and only they may get its response. Many watchers return one by one, so
//! their confirmations are spaced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use tokio::sync::oneshot;

use super::messages::{Grant, NewSubscription, PollRequest, PollResponse, Position, VisibilityClass};
use crate::error::Error;
use crate::forward::queries;
use crate::forward::queries::{PollScheduler, PollSource, WaitingQueries};
use crate::http::server::shared_body::SharedBody;
use crate::limits;
use crate::secret::Secret;
use crate::world::Instant;

/// Tokens that one poll adds to a subscription, and removes from it. Together with the URL, they fit into the poll's
/// headers.
const POLL_JOINS: usize = 256;
const POLL_LEAVES: usize = 1_024;
/// Pause between two requests that confirm that a view is current: per watcher, and at most. Sending the response to
/// one watcher takes about the first value.
const CONFIRMATION_SPACING: Duration = Duration::from_micros(100);
const MAX_CONFIRMATION_SPACING: Duration = Duration::from_millis(250);

pub struct ViewQuery {
    pub token: Secret,
    pub index: u64,
    pub wait: Option<Duration>,
    pub gzip: bool,
    pub arrived: Instant,
    /// The first [`Grant::permissions`] that its token has had since it arrived.
    pub permissions: Option<u64>,
    /// If this is dropped, the query is forwarded as it came.
    pub reply: oneshot::Sender<ViewQueryOutcome>,
}

pub enum ViewQueryOutcome {
    Rows(HeaderMap, Arc<SharedBody>),
    /// The query must be forwarded with this wait.
    Forward(Duration),
    Failed(Error),
}

#[derive(Default)]
pub struct ListSubscriber {
    subscription: NewSubscription,
    /// The tokens that have joined the subscription, by their secrets.
    members: BTreeMap<String, SubscriberToken>,
    last_member: u64,
    /// The former members that the server may still have.
    leaves: BTreeSet<u64>,
    positions: BTreeMap<VisibilityClass, Position>,
    /// The most queries that have waited at once.
    peak: usize,
    last_confirmation: Option<Instant>,
}

struct SubscriberToken {
    number: u64,
    /// `None` if the server has refused the token. Its queries are then forwarded for a while.
    grant: Option<Grant>,
    used: Instant,
}

#[derive(Default)]
pub struct IndexedPollRequest {
    pub message: PollRequest,
    /// The poll waits for a change after this index, unless it is a confirmation.
    pub index: u64,
}

pub type ListPoll = queries::PlannedPoll<IndexedPollRequest>;

impl ViewQuery {
    pub fn send(self, reply: ViewQueryOutcome) {
        // A client that has disconnected needs no reply.
        let _ = self.reply.send(reply);
    }
}

impl PollSource for ListSubscriber {
    type Query = ViewQuery;
    type Request = IndexedPollRequest;

    fn admit(&mut self, query: &mut ViewQuery, others: usize) -> bool {
        match self.members.get(&query.token.0) {
            Some(SubscriberToken { grant: Some(grant), .. }) => query.permissions = Some(grant.permissions),
            None if self.members.len() < limits::VIEW_MEMBERS => {}
            // The server has refused the token, or the subscription is full.
            _ => return false,
        }
        self.peak = self.peak.max(others + 1);
        true
    }

    fn wait(&self, query: &ViewQuery) -> (Instant, Duration) {
        (query.arrived, query.wait.unwrap_or(self.subscription.default_wait).min(self.subscription.max_wait))
    }

    fn confirmation_time(&self, query: &ViewQuery) -> Option<Instant> {
        // A token that has not joined yet, and a query that does not wait, need a confirmation at once.
        let Some((grant, position)) = self.grant(query).filter(|_| query.index > 0) else { return Some(query.arrived) };
        // The more watchers, the longer the pause between two confirmations, so that one serves many.
        let watchers = u32::try_from(self.peak.max(self.members.len())).unwrap_or(u32::MAX);
        let spacing = (CONFIRMATION_SPACING * watchers.saturating_sub(1)).min(MAX_CONFIRMATION_SPACING);
        // A query that has the newest rows and unchanged permissions waits for a change.
        let is_behind = query.index < position.last_change.max(1) || query.permissions != Some(grant.permissions);
        is_behind.then(|| self.last_confirmation.map_or(query.arrived, |last| last + spacing))
    }

    fn request(
        &mut self,
        queries: &WaitingQueries<ViewQuery>,
        wait: Option<Duration>,
        now: Instant,
    ) -> IndexedPollRequest {
        if wait.is_none() {
            self.last_confirmation = Some(now);
        }
        // The tokens of new queries join, each with a new number, and idle tokens leave.
        let mut new_tokens = BTreeSet::new();
        for query in queries.values() {
            if let Some(member) = self.members.get_mut(&query.token.0) {
                member.used = now;
            } else if new_tokens.len() < POLL_JOINS {
                new_tokens.insert(query.token.0.clone());
            }
        }
        let joins = BTreeMap::from_iter((self.last_member + 1..).zip(new_tokens.into_iter().map(Secret)));
        self.last_member += joins.len() as u64;
        self.remove_members(|member| now.since(member.used) > limits::VIEW_IDLE);
        let leaves = self.leaves.iter().copied().take(POLL_LEAVES).collect();
        let message = PollRequest { subscription: self.subscription.id, joins, leaves, ..PollRequest::default() };
        debug_assert!(wait.is_none() || message.joins.is_empty(), "a new token waits for a change before it joins");
        debug_assert!(message.joins.len() <= POLL_JOINS, "a poll has too many joins");
        expensive_check(|| {
            debug_assert!(
                self.members.values().all(|member| !message.joins.contains_key(&member.number)),
                "A1: two tokens have one number"
            );
        });
        // Wait from the oldest index of all classes, so that no class misses a change.
        let index = self.positions.values().map(|position| position.index).min();
        debug_assert!(wait.is_none() || index.is_some(), "a poll waits for a list that the view does not have");
        IndexedPollRequest { message, index: index.unwrap_or(0).max(1) }
    }
}

/// Applies the response to a poll. Returns the queries that it completes, each with the class and the position of its
/// rows. The others go on waiting, or are forwarded.
pub fn receive(
    queries: &mut PollScheduler<ListSubscriber>,
    poll: &ListPoll,
    response: &PollResponse,
    now: Instant,
) -> Vec<(ViewQuery, VisibilityClass, Position)> {
    let request = &poll.request.message;
    queries.source.update_members(request, response, now);
    queries.update(|subscriber, query| subscriber.skip_unchanged(query, &request.digests, response));
    queries.source.positions = response.updates.iter().map(|(class, update)| (*class, update.position)).collect();
    let mut completed = Vec::new();
    queries.settle(poll, |subscriber, mut query, is_covered| {
        // The token is not a member now, so it joins with a later poll.
        let Some(member) = subscriber.members.get_mut(&query.token.0) else { return Some(query) };
        member.used = now;
        let Some((grant, position)) = subscriber.grant(&query) else {
            // A token that was a member has lost its permissions, which ends the wait (A2).
            if query.permissions.is_some() {
                query.send(ViewQueryOutcome::Forward(Duration::ZERO));
            }
            return None;
        };
        query.permissions.get_or_insert(grant.permissions);
        // The query is ready if it has something new to see, or its wait is over.
        let is_ready =
            subscriber.confirmation_time(&query).is_some() || subscriber.remaining_wait(&query, now).is_zero();
        probe!(is_ready && !is_covered, "a change comes for a query that its poll does not cover");
        if !is_ready || !is_covered {
            return Some(query);
        }
        completed.push((query, grant.class, position));
        None
    });
    completed
}

/// Forwards all queries after a poll has failed. If no server could serve it, those that it covers get the `error`
/// instead, and the others stay if they wait for a change.
pub fn fail(queries: &mut PollScheduler<ListSubscriber>, poll: &ListPoll, error: Option<&Error>, now: Instant) {
    // The server may have accepted the joins of the failed poll, so the next poll removes them.
    let leaves = &mut queries.source.leaves;
    leaves.extend(poll.request.message.joins.keys().take(limits::VIEW_MEMBERS.saturating_sub(leaves.len())));
    queries.settle(poll, |subscriber, query, is_covered| {
        let has_changed =
            subscriber.grant(&query).is_none_or(|(grant, _)| query.permissions != Some(grant.permissions));
        let wait = if has_changed { Duration::ZERO } else { subscriber.remaining_wait(&query, now) };
        match error {
            Some(error) if is_covered => query.send(ViewQueryOutcome::Failed(error.clone())),
            Some(_) if subscriber.confirmation_time(&query).is_none() => return Some(query),
            _ if query.permissions.is_some() => query.send(ViewQueryOutcome::Forward(wait)),
            // Dropping the query forwards it as it came.
            _ => {}
        }
        None
    });
}

impl ListSubscriber {
    /// The memory of the members. The queries do not count, because each is charged to its client.
    pub fn memory(&self) -> usize {
        self.members.len() * (size_of::<(String, SubscriberToken)>() + limits::MAX_VIEW_TOKEN)
    }

    /// Records which tokens have left, were evicted or have joined. A new subscription has none of the former members.
    fn update_members(&mut self, request: &PollRequest, response: &PollResponse, now: Instant) {
        for number in &request.leaves {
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
        for (&number, Secret(token)) in &request.joins {
            let grant = response.grants.get(&number).copied();
            self.members.insert(token.clone(), SubscriberToken { number, grant, used: now });
        }
    }

    /// Raises the index of a query that had the rows before a response, if the response leaves them as they were. A
    /// server also reports a change for a row that the list does not select, and whenever it has forgotten what has changed.
    fn skip_unchanged(&self, query: &mut ViewQuery, digests: &BTreeMap<VisibilityClass, u64>, response: &PollResponse) {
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

    fn remove_members(&mut self, must_leave: impl Fn(&SubscriberToken) -> bool) {
        let removed = self.members.extract_if(.., |_, member| must_leave(member));
        self.leaves.extend(removed.map(|(_, member)| member.number));
    }

    fn grant(&self, query: &ViewQuery) -> Option<(Grant, Position)> {
        let grant = self.members.get(&query.token.0)?.grant?;
        Some((grant, *self.positions.get(&grant.class)?))
    }
}
