//! Responds to the polls of client agents.
//!
//! A subscription is the set of tokens for which one agent watches one list. It only spares the agent sending them with
//! each poll, so a server may forget it at any time. Its id is a secret, because it stands for the tokens.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use serde::Serialize;
use sha2::{Digest, Sha256};
use tokio::sync::{Mutex as AsyncMutex, watch};
use uuid::Uuid;

use super::cache::too_large;
use super::messages::{self, Grant, NewSubscription, POLL, PollRequest, PollResponse, VisibilityClass};
use super::rows::ListDelta;
use super::{ListQuery, ListSource};
use crate::acl::Permissions;
use crate::budget::BudgetResource;
use crate::error::Error;
use crate::http::server::charging::MemoryReservation;
use crate::http::server::reply::{self, HttpError};
use crate::http::server::take_all;
use crate::http::{HandlerResult, ServerCall};
use crate::limits::KIB;
use crate::lru::LruCache;
use crate::state::State;
use crate::store::{Caller, CallerGroup, ReadOptions, ReadResponse, ReadResult};
use crate::sync::{Mutex, MutexExt};
use crate::world::{FaultPoint, Instant};
use crate::{context, limits};

/// Memory that a server charges for each ACL token in a subscription.
const MEMBER_BYTES: usize = KIB;
/// A server drops a subscription after this time without a poll. Longer than a poll usually waits.
const SUBSCRIPTION_IDLE: Duration = Duration::from_secs(15 * 60);

type SharedSubscription = Arc<AsyncMutex<ListSubscription>>;

/// A class depends on the service, so an id counts only together with its path.
type SubscriptionKey = (Uuid, String);

/// Each with the time of its last poll.
pub struct ListSubscriptions(Mutex<LruCache<SubscriptionKey, (Instant, SharedSubscription)>>);

struct ListSubscription {
    group: CallerGroup,
    grants: BTreeMap<u64, Grant>,
    /// For each class, the permissions of one of its members, and the number of its members.
    classes: BTreeMap<VisibilityClass, (Permissions, usize)>,
    evicted: BTreeSet<u64>,
    /// The highest number that has joined. A join with no higher number comes from a repeated poll, and is ignored.
    last_join: u64,
}

impl ListSubscriptions {
    pub fn new(capacity: usize) -> ListSubscriptions {
        ListSubscriptions(Mutex::new(LruCache::new(usize::MAX, capacity)))
    }

    pub fn clear(&self) {
        let evicted = take_all(&mut self.0.locked());
        drop(evicted);
    }

    fn get(&self, key: &SubscriptionKey) -> Option<SharedSubscription> {
        self.0.locked().get(key).map(|(_, subscription)| subscription.clone())
    }

    fn insert(&self, key: SubscriptionKey, subscription: SharedSubscription, members: usize, now: Instant) {
        let memory = limits::LIST_OVERHEAD + key.1.len() + members * MEMBER_BYTES;
        let mut all = self.0.locked();
        let mut gone = all.insert(key, (now, subscription), memory);
        gone.extend(all.evict_if(|(polled, _)| now.since(*polled) > SUBSCRIPTION_IDLE));
        drop((all, gone));
    }
}

/// Responds to a request with the header [`POLL`].
///
/// # Errors
/// 501 if the agent must forward all its queries. Otherwise those of a read.
pub(in crate::http) async fn poll(call: &ServerCall, query: Arc<ListQuery>) -> HandlerResult {
    let store = call.store.unchecked();
    if call.context.has_audit_log() {
        let text = "This server sends no deltas, because it has an audit log";
        return Err(HttpError::new(StatusCode::NOT_IMPLEMENTED, text));
    }
    let request = call.head.headers.get(POLL).and_then(PollRequest::from_header);
    let request =
        request.ok_or_else(|| HttpError::bad_request("Invalid X-Quorate-Poll: only agents send this header"))?;
    // Find the agent's subscription, or begin a new one if this server does not know it.
    let known = call.context.subscriptions.get(&(request.subscription, call.head.uri.path().into()));
    let known = call.context.world.fault_point(FaultPoint::Subscription).await.ok().and(known);
    let new_subscription = known.is_none().then(|| NewSubscription {
        id: call.context.world.entropy.uuid(),
        default_wait: store.query_time(None),
        max_wait: store.query_time(Some(Duration::MAX)),
    });
    let id = new_subscription.map_or(request.subscription, |new| new.id);
    let shared = known.unwrap_or_else(|| ListSubscription::shared(CallerGroup::new(&call.store, id)));

    // Remove the tokens that leave, wait for a change, and then add the tokens that join.
    let changes = shared.lock().await.prepare_wait(&request.leaves);
    let reply = read(call, &query.table, changes).await?;

    let mut subscription = shared.lock().await;
    for (number, token) in &request.joins {
        subscription.join(*number, call.context.caller(token.clone(), None).needing(call.route.needs), &query.table);
    }
    let key = (id, call.head.uri.path().into());
    call.context.subscriptions.insert(key, shared.clone(), subscription.members(), call.context.world.clock.now());
    // Collect the deltas of each class, within the limit of a body and the agent's budget.
    let mut updates = BTreeMap::new();
    let (mut reservation, mut bytes) = (MemoryReservation::new(&call.account, BudgetResource::Responses), 0);
    for (class, (permissions, _)) in &subscription.classes {
        let update = Box::pin(query.update(call, permissions, request.digests.get(class).copied())).await?;
        bytes += update.deltas.iter().map(ListDelta::size).sum::<usize>();
        if bytes > call.context.max_whole_body {
            return Err(too_large());
        }
        if !reservation.grow_to(bytes) {
            return Err(call.account.refuse(BudgetResource::Responses).into());
        }
        updates.insert(*class, update);
    }
    // Evict only after the rows were read. Then the remaining members have had their permissions in every state that
    // the rows come from (A1).
    subscription.evict(reply.value.unwrap_or_default());
    updates.retain(|class, _| subscription.classes.contains_key(class));
    if store.read_local(State::epoch) != reply.epoch {
        return Err(Error::Retry("A backup was restored during this read; repeat it".into()).into());
    }
    expensive_check(|| subscription.assert_consistent());
    let grants = request.joins.keys().filter_map(|number| Some((*number, *subscription.grants.get(number)?))).collect();
    let response = PollResponse { new_subscription, grants, evicted: subscription.evicted.clone(), updates };
    let mut headers = reply::discovered(&reply);
    headers.insert(POLL, HeaderValue::from_static(""));
    Ok(reply::streamed(headers, Bytes::from(messages::encode(&response)).into()))
}

/// Makes this server's state as fresh as the poll says, and returns its revision. Only with `changes` does it wait, and
/// at most until the permissions of a member change.
async fn read(
    call: &ServerCall,
    table: &ListSource,
    changes: Option<watch::Receiver<()>>,
) -> Result<ReadResponse<u64>, HttpError> {
    let store = call.store.unchecked();
    let subject = table.scope().subject();
    let options = call.discovery_options()?;
    let evaluate = |state: &State| ReadResult { value: Some(state.revision()), index: state.index_of(subject) };
    if let Some(mut changes) = changes.filter(|_| options.index > 0) {
        tokio::select! {
            biased;
            response = store.read(&options, table.scope(), &evaluate) => return Ok(response?),
            () = call.context.stopped() => return Err(context::not_serving().into()),
            _ = changes.changed() => {}
        }
    }
    Ok(store.read(&ReadOptions { index: 0, ..options }, table.scope(), &evaluate).await?)
}

impl ListSubscription {
    fn shared(group: CallerGroup) -> SharedSubscription {
        Arc::new(AsyncMutex::new(ListSubscription {
            group,
            grants: BTreeMap::new(),
            classes: BTreeMap::new(),
            evicted: BTreeSet::new(),
            last_join: 0,
        }))
    }

    fn members(&self) -> usize {
        self.grants.len() + self.evicted.len()
    }

    /// Removes the members that leave, and returns the signal that ends the wait of a poll when permissions change.
    /// `None` if the poll must not wait: there are no members, or the agent must first learn that it has lost some.
    fn prepare_wait(&mut self, leaves: &[u64]) -> Option<watch::Receiver<()>> {
        for number in leaves {
            self.remove(*number);
            self.evicted.remove(number);
        }
        let changes = self.group.changes();
        self.evict(u64::MAX);
        (self.evicted.is_empty() && !self.grants.is_empty()).then_some(changes)
    }

    /// Adds a token as a member. One that is refused, or exceeds a limit, gets no grant, and the agent forwards its
    /// queries.
    fn join(&mut self, number: u64, caller: Caller, table: &ListSource) {
        let fits = self.members() < limits::VIEW_MEMBERS && caller.token().len() <= limits::MAX_VIEW_TOKEN;
        if number <= self.last_join || !fits {
            return;
        }
        self.last_join = number;
        let Some(permissions) = self.group.join(number, caller) else { return };
        let grant = Grant { class: hash(&table.visibility(&permissions)), permissions: hash(&permissions) };
        self.classes.entry(grant.class).or_insert((permissions, 0)).1 += 1;
        self.grants.insert(number, grant);
        if self.classes.len() > limits::VIEW_CLASSES {
            self.remove(number);
        }
    }

    /// See [`CallerGroup::outdated`].
    fn evict(&mut self, since: u64) {
        for number in self.group.outdated(since) {
            self.remove(number);
            probe!("a change of permissions evicts a token from a subscription");
            self.evicted.insert(number);
        }
    }

    fn remove(&mut self, number: u64) {
        self.group.leave(number);
        let Some(Grant { class, .. }) = self.grants.remove(&number) else { return };
        self.classes.entry(class).and_modify(|(_, members)| *members -= 1);
        self.classes.retain(|_, (_, members)| *members > 0);
    }
}

/// Cryptographic, so that nobody can name an identity in a way that gives it the class of another token.
fn hash(value: &impl Serialize) -> u64 {
    let digest = Sha256::digest(messages::encode(value));
    u64::from_le_bytes(std::array::from_fn(|position| digest[position]))
}

impl ListSubscription {
    fn assert_consistent(&self) {
        let mut members = BTreeMap::<VisibilityClass, usize>::new();
        for (number, grant) in &self.grants {
            debug_assert!(!self.evicted.contains(number), "A2: an evicted token is still a member");
            debug_assert!(*number <= self.last_join, "a copy of a join would count again");
            *members.entry(grant.class).or_default() += 1;
        }
        debug_assert!(
            self.classes.iter().map(|(class, (_, count))| (*class, *count)).eq(members),
            "A1: the classes differ from their members"
        );
        debug_assert!(self.classes.len() <= limits::VIEW_CLASSES, "a subscription has too many classes");
    }
}
