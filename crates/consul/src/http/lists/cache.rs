//! The lists of a server. Each has its encoded rows, and its recent deltas for the agents that follow it.
//!
//! Nothing runs in the background. A request brings the list up to the server's newest state, and encodes only the rows
//! that have changed. That state can be newer than the one which has authorized the request, so the request then checks
//! that its permissions have not changed in between (A1).
//!
//! Encoding each row alone costs more than encoding a list, so the rows are cached only for a list that is requested
//! again after a change, or that an agent follows. A list that is too large to be whole keeps none.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use http::HeaderMap;
use hyper::body::Body as _;
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

use super::messages::{Position, Update};
use super::rows::{self, EncodedRows, ListDelta};
use super::{ListQuery, NOT_SELECTING, RowSelection, target};
use crate::acl::{Authorizer, CatalogVisibility, FilteredByAclFlag, Permissions};
use crate::api::json::Style;
use crate::budget::BudgetResource;
use crate::error::Error;
use crate::http::ServerCall;
use crate::http::server::charging::{self, MemoryReservation};
use crate::http::server::document::ChunkedBody;
use crate::http::server::reply::{self, HttpError, Response};
use crate::http::server::{offload, take_all};
use crate::http::server_call::AuthorizedState;
use crate::limits;
use crate::lru::LruCache;
use crate::state::{Key, State};
use crate::sync::{Mutex, MutexExt};
use crate::world::{FaultPoint, Instant};

/// Deltas that a server retains of a list. An agent that has missed more gets a snapshot.
const LIST_DELTAS: usize = 1_024;

/// The simulator compares lists of up to so many rows with fresh ones.
const CHECKED_ROWS: usize = 100;

type ListKey = (String, CatalogVisibility);

pub struct ListCache(Mutex<LruCache<ListKey, Arc<AsyncMutex<CachedList>>>>);

#[derive(Default)]
struct CachedList {
    rows: EncodedRows,
    /// The selected rows that the class may not see.
    hidden: BTreeSet<Key>,
    /// `None` before the rows are first encoded.
    position: Option<Position>,
    /// The revision of the newest state that is known to have these rows.
    revision: u64,
    /// Each with the digest of the rows before it. The oldest comes first.
    deltas: VecDeque<(u64, ListDelta)>,
    delta_bytes: usize,
    snapshot: Option<ListDelta>,
    /// The index at which a client first requested it.
    first_index: Option<u64>,
    /// When it was last found to be too large.
    overflowed: Option<Instant>,
}

/// Why a list has no rows for a request.
enum ListUnavailable {
    TooLarge,
    /// The client's share has no capacity for encoding them.
    NoCapacity,
    Failed(HttpError),
}

impl From<HttpError> for ListUnavailable {
    fn from(failure: HttpError) -> ListUnavailable {
        ListUnavailable::Failed(failure)
    }
}

pub(super) fn too_large() -> HttpError {
    Error::TooLarge("The list is too large for the view of an agent".into()).into()
}

/// A list that one request has to itself. Dropping it tells the cache the new size.
struct LockedList<'a> {
    cache: &'a ListCache,
    key: ListKey,
    list: OwnedMutexGuard<CachedList>,
}

struct EncodedRow {
    key: Key,
    bytes: Bytes,
    is_hidden: bool,
}

impl ListCache {
    pub fn new(capacity: usize) -> ListCache {
        ListCache(Mutex::new(LruCache::new(usize::MAX, capacity)))
    }

    pub fn clear(&self) {
        let evicted = take_all(&mut self.0.locked());
        drop(evicted);
    }

    async fn lock(&self, key: ListKey) -> LockedList<'_> {
        let list = {
            let mut lists = self.0.locked();
            lists.get(&key).cloned().unwrap_or_else(|| {
                let list = Arc::<AsyncMutex<CachedList>>::default();
                lists.insert(key.clone(), list.clone(), limits::LIST_OVERHEAD);
                list
            })
        };
        LockedList { cache: self, key, list: list.lock_owned().await }
    }
}

impl Drop for LockedList<'_> {
    fn drop(&mut self) {
        let memory = limits::LIST_OVERHEAD + self.key.0.len() + self.key.1.bytes() + self.list.memory();
        let list = OwnedMutexGuard::mutex(&self.list).clone();
        let evicted = self.cache.0.locked().insert(self.key.clone(), list, memory);
        // Freeing takes long, so it comes after the lock.
        drop(evicted);
    }
}

impl ListQuery {
    /// Responds to a client of this server, which this state has authorized. `None` if the list has no rows, or if the
    /// client's permissions may have changed since.
    ///
    /// # Errors
    /// 503 if the server is too busy.
    pub async fn respond(
        self: &Arc<Self>,
        call: &ServerCall,
        seen: &AuthorizedState,
        headers: &HeaderMap,
    ) -> Result<Option<Response>, HttpError> {
        let (state, authorizer) = &**seen;
        let (revision, index) = (state.revision(), state.index_of(self.table.scope().subject()));
        // An empty response stands for `None`. It takes no capacity.
        let response = || async {
            let Ok(mut locked) = self.lock(call, authorizer.permissions()).await else {
                return Ok(Response::default());
            };
            let list = &mut *locked.list;
            let position = match list.position {
                // The rows are at least as new as this request's state. So all requests that have waited for the lock
                // share one body, however fast the rows change.
                Some(position) if list.revision >= revision => position,
                // The list has not changed since it was first requested, so caching its rows would not pay yet.
                None if *list.first_index.get_or_insert(index) >= index => return Ok(Response::default()),
                _ => match list.advance(call, self, authorizer.permissions()).await {
                    Ok(position) => position,
                    Err(ListUnavailable::TooLarge | ListUnavailable::NoCapacity) => return Ok(Response::default()),
                    Err(ListUnavailable::Failed(failure)) => return Err(failure),
                },
            };
            let body = list.rows.body(&call.offload(), reply::accepts_gzip(&call.head.headers)).await?;
            drop(locked);
            if !call.store.is_authorized_since(&call.caller, authorizer, revision) {
                return Ok(Response::default());
            }
            call.caller.filtered().set(position.is_filtered);
            let mut headers = headers.clone();
            headers.insert(reply::INDEX, position.index.max(1).into());
            Ok(body.response(&call.context, headers))
        };
        let response = charging::make_with(&call.account, response).await?;
        Ok((!response.body().is_end_stream()).then_some(response))
    }

    /// Returns the deltas that bring an agent's rows, which have this digest, up to this server's newest state. If the
    /// deltas since that digest are unknown, it returns a snapshot.
    pub(super) async fn update(
        self: &Arc<Self>,
        call: &ServerCall,
        permissions: &Permissions,
        digest: Option<u64>,
    ) -> Result<Update, HttpError> {
        let mut locked = self.lock(call, permissions).await?;
        let list = &mut *locked.list;
        let position = list.advance(call, self, permissions).await.map_err(|reason| match reason {
            ListUnavailable::TooLarge => too_large(),
            ListUnavailable::NoCapacity => call.account.refuse(BudgetResource::Responses).into(),
            ListUnavailable::Failed(failure) => failure,
        })?;
        let deltas = digest.and_then(|digest| list.deltas_after(digest));
        let is_snapshot = deltas.is_none();
        probe!(is_snapshot && digest.is_some(), "a view is behind the deltas of its server, and gets a snapshot");
        if is_snapshot && list.snapshot.is_none() {
            list.snapshot = Some(ListDelta::encode(&call.offload(), list.rows.snapshot()).await?);
        }
        let deltas = deltas.unwrap_or_else(|| Vec::from_iter(list.snapshot.clone()));
        Ok(Update { position, is_snapshot, deltas, digest: list.rows.digest() })
    }

    async fn lock<'a>(&self, call: &'a ServerCall, permissions: &Permissions) -> Result<LockedList<'a>, Error> {
        let key = (target(&call.head.uri, NOT_SELECTING), self.table.visibility(permissions));
        call.context.world.stall_point(FaultPoint::SharedList).await;
        call.context
            .world
            .timeout(limits::OFFLOAD_WAIT * 2, call.context.lists.lock(key))
            .await
            .ok_or_else(offload::busy)
    }

    /// Encodes the row of each key alone. Stops as soon as the rows have more than `max_bytes`, or the reservation
    /// cannot grow.
    fn encode_rows(
        &self,
        (state, permissions, style): (&State, Permissions, Style),
        keys: BTreeSet<Key>,
        (reservation, max_bytes): (&mut MemoryReservation, usize),
    ) -> Result<Vec<EncodedRow>, ListUnavailable> {
        let filtered = FilteredByAclFlag::default();
        let authorizer = Authorizer::new(permissions, filtered.clone());
        let (mut encoded, mut bytes) = (Vec::with_capacity(keys.len()), 0);
        for key in keys {
            let document =
                (self.select)(state, &authorizer, RowSelection(Some(&String::from_utf8_lossy(key.as_bytes()))));
            let mut array = Vec::new();
            for chunk in document.chunks(style, limits::LIST_CHUNK) {
                bytes += chunk.len();
                if bytes > max_bytes {
                    return Err(ListUnavailable::TooLarge);
                }
                if !reservation.grow_to(bytes) {
                    return Err(ListUnavailable::NoCapacity);
                }
                if array.is_empty() { array = chunk } else { array.extend(chunk) }
            }
            // `set` returns whether the authorizer has hidden this row, and clears the flag for the next one.
            encoded.push(EncodedRow { key, bytes: rows::elements(&array), is_hidden: filtered.set(false) });
        }
        Ok(encoded)
    }
}

impl CachedList {
    /// Brings the list up to this server's newest state. If the request is cancelled, the list stays as it was.
    async fn advance(
        &mut self,
        call: &ServerCall,
        query: &Arc<ListQuery>,
        permissions: &Permissions,
    ) -> Result<Position, ListUnavailable> {
        let clock = &call.context.world.clock;
        if self.overflowed.is_some_and(|at| clock.now().since(at) < limits::VIEW_RETRY) {
            return Err(ListUnavailable::TooLarge);
        }
        let position = self.apply_changes(call, query, permissions).await;
        if matches!(position, Err(ListUnavailable::TooLarge)) || self.rows.bytes() > call.context.max_whole_body {
            *self = CachedList { overflowed: Some(clock.now()), ..CachedList::default() };
            return Err(ListUnavailable::TooLarge);
        }
        expensive_check(|| position.iter().for_each(|position| self.assert_fresh(call, query, permissions, position)));
        position
    }

    /// Panics unless the handler selects the same rows at once.
    fn assert_fresh(&self, call: &ServerCall, query: &ListQuery, permissions: &Permissions, position: &Position) {
        debug_assert_eq!(
            self.delta_bytes,
            self.deltas.iter().map(|(_, delta)| delta.size()).sum::<usize>(),
            "the deltas are miscounted"
        );
        debug_assert!(self.deltas.len() <= LIST_DELTAS, "a list keeps too many deltas");
        let view = call.store.unchecked().raft().view();
        // The state can have changed while the rows were encoded.
        if view.state.revision() != self.revision || self.rows.count() > CHECKED_ROWS {
            return;
        }
        debug_assert_eq!(
            position.index,
            view.state.index_of(query.table.scope().subject()),
            "R4: a list has an old index"
        );
        debug_assert_eq!(position.epoch, view.state.epoch(), "a list has missed a restore");
        let filtered = FilteredByAclFlag::default();
        let fresh =
            (query.select)(&view.state, &Authorizer::new(permissions.clone(), filtered.clone()), RowSelection::ALL);
        self.rows.assert_content(&Vec::from_iter(fresh.chunks(call.style(), limits::LIST_CHUNK)).concat());
        debug_assert_eq!(position.is_filtered, filtered.get(), "a list is wrong about its hidden rows");
    }

    /// Encodes the rows that have changed since the position of the list, and returns its new position.
    async fn apply_changes(
        &mut self,
        call: &ServerCall,
        query: &Arc<ListQuery>,
        permissions: &Permissions,
    ) -> Result<Position, ListUnavailable> {
        // Find the keys that have changed. `None` if the list is new, or the store has forgotten them.
        let store = call.store.unchecked();
        let view = store.raft().view();
        let scope = query.table.scope();
        let index = view.state.index_of(scope.subject());
        let revision = view.state.revision();
        let changes = self.position.and_then(|old| store.changes_between(&scope, old.index, index));

        // Without a change, only the position moves.
        if let Some(position) = &mut self.position
            && changes.as_ref().is_some_and(Vec::is_empty)
        {
            position.index = index;
            self.revision = revision;
            return Ok(*position);
        }

        // Choose the rows to encode: those that have changed, or all if the changes are unknown.
        let epoch = view.state.epoch();
        let last_change = store.last_change(&scope, index);
        let prefix_len = query.table.prefix().as_bytes().len();
        let is_rebuilt = changes.is_none();
        probe!(is_rebuilt && self.position.is_some(), "a list is rebuilt because its changes are forgotten");
        let keys: BTreeSet<Key> = match changes {
            Some(changes) => changes.iter().map(|(key, _)| Key::from(&key.as_bytes()[prefix_len..])).collect(),
            None => {
                // The keys that the table has now are added in the background.
                self.rows.keys().chain(&self.hidden).cloned().collect()
            }
        };

        // Encode them, in the background if they are many. The reservation lasts until they are in the list.
        let added_keys = if is_rebuilt { query.table.count(view.state.catalog()) } else { 0 };
        let is_long = call.is_long(keys.len() + added_keys);
        let query = query.clone();
        let permissions = permissions.clone();
        let (style, max_bytes) = (call.style(), call.context.max_whole_body);
        let mut reservation = MemoryReservation::new(&call.account, BudgetResource::Responses);
        let encode = move || {
            let mut keys = keys;
            if is_rebuilt {
                keys.extend(query.table.keys(view.state.catalog()));
            }
            let rows = query.encode_rows((&view.state, permissions, style), keys, (&mut reservation, max_bytes));
            rows.map(|rows| (rows, reservation))
        };
        let (rows, _reservation) = call.offload().run_if(is_long, encode).await??;

        self.store_rows(call, rows).await?;
        self.revision = revision;
        Ok(*self.position.insert(Position { index, last_change, epoch, is_filtered: !self.hidden.is_empty() }))
    }

    /// Puts newly encoded rows into the list, and records the difference as a delta for the agents that follow it.
    async fn store_rows(&mut self, call: &ServerCall, rows: Vec<EncodedRow>) -> Result<(), ListUnavailable> {
        let edits = Vec::from_iter(rows.iter().filter_map(|row| self.rows.edit(row.key.clone(), &row.bytes)));
        if self.position.is_some() && !edits.is_empty() {
            let delta = ListDelta::encode(&call.offload(), edits.clone()).await?;
            self.record(delta, call.context.world.entropy.portion(LIST_DELTAS));
        }
        self.rows.apply(edits).map_err(|error| HttpError::from(Error::Bug(error.to_string())))?;
        for row in rows {
            self.hidden.remove(&row.key);
            if row.is_hidden {
                self.hidden.insert(row.key);
            }
        }
        Ok(())
    }

    /// Adds the delta that is applied next. Drops old ones that together cost more than a snapshot would.
    fn record(&mut self, delta: ListDelta, max: usize) {
        self.snapshot = None;
        self.delta_bytes += delta.size();
        self.deltas.push_back((self.rows.digest(), delta));
        // About the size of a compressed snapshot.
        let max_bytes = limits::LIST_OVERHEAD + self.rows.bytes() / limits::LIST_COMPRESSION;
        while self.deltas.len() > max || self.delta_bytes > max_bytes {
            self.delta_bytes -= self.deltas.pop_front().map_or(0, |(_, delta)| delta.size());
        }
    }

    /// The deltas that lead from the rows with this digest to the current ones. `None` if they are not retained.
    fn deltas_after(&self, digest: u64) -> Option<Vec<ListDelta>> {
        if digest == self.rows.digest() {
            return Some(Vec::new());
        }
        let first = self.deltas.iter().rposition(|(before, _)| *before == digest)?;
        Some(self.deltas.range(first..).map(|(_, delta)| delta.clone()).collect())
    }

    fn memory(&self) -> usize {
        let overhead = (self.hidden.len() + self.deltas.len()) * limits::LIST_ROW_OVERHEAD;
        self.rows.memory() + self.delta_bytes + self.snapshot.as_ref().map_or(0, ListDelta::size) + overhead
    }
}
