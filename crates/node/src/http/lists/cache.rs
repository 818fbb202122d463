//! The lists of a server. Each has its encoded rows, and its recent deltas for the agents that follow it.
//!
//! Nothing runs in the background. A request brings the list up to the server's newest state, and encodes only the rows
//! that have changed. That state can be newer than the one which has authorized the request, so the request then checks
//! that its permissions have not changed in between (A1).

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use http::HeaderMap;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

use super::messages::{Position, Update};
use super::rows::{self, Delta, Rows};
use super::{ListQuery, NOT_SELECTING, Part, target};
use crate::acl::{Authorizer, Filtered, Rights, Visibility};
use crate::error::Error;
use crate::http::ServerCall;
use crate::http::server::offload;
use crate::http::server::reply::{self, Failure, Response};
use crate::limits;
use crate::lru::Lru;
use crate::state::{Key, State};
use crate::sync::{Mutex, MutexExt};
use crate::world::FaultPoint;

type ListKey = (String, Visibility);

pub struct ListCache(Mutex<Lru<ListKey, Arc<AsyncMutex<List>>>>);

#[derive(Default)]
struct List {
    rows: Rows,
    /// The selected rows that the class may not see.
    hidden: BTreeSet<Key>,
    /// `None` before the rows are first encoded.
    position: Option<Position>,
    /// That of the newest state that is known to have these rows.
    revision: u64,
    /// Each with the digest of the rows before it. The oldest comes first.
    deltas: VecDeque<(u64, Delta)>,
    delta_bytes: usize,
    snapshot: Option<Delta>,
}

/// A list that one request has to itself. Dropping it tells the cache the new size.
struct Locked<'a> {
    cache: &'a ListCache,
    key: ListKey,
    list: OwnedMutexGuard<List>,
}

struct EncodedRow {
    key: Key,
    bytes: Bytes,
    is_hidden: bool,
}

impl ListCache {
    pub fn new(capacity: usize) -> ListCache {
        ListCache(Mutex::new(Lru::new(usize::MAX, capacity)))
    }

    async fn lock(&self, key: ListKey) -> Locked<'_> {
        let list = {
            let mut lists = self.0.locked();
            lists.get(&key).cloned().unwrap_or_else(|| {
                let list = Arc::<AsyncMutex<List>>::default();
                lists.insert(key.clone(), list.clone(), limits::LIST_OVERHEAD);
                list
            })
        };
        Locked { cache: self, key, list: list.lock_owned().await }
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        let memory = limits::LIST_OVERHEAD + self.key.0.len() + self.key.1.bytes() + self.list.memory();
        let list = OwnedMutexGuard::mutex(&self.list).clone();
        let evicted = self.cache.0.locked().insert(self.key.clone(), list, memory);
        // Freeing takes long, so it comes after the lock.
        drop(evicted);
    }
}

impl ListQuery {
    /// Responds to a client of this server, which a state with this revision has authorized. `None` if its permissions may
    /// have changed since.
    ///
    /// # Errors
    /// 503 if the server is too busy.
    pub async fn respond(
        self: &Arc<Self>,
        call: &ServerCall,
        authorizer: &Authorizer,
        revision: u64,
        mut headers: HeaderMap,
    ) -> Result<Option<Response>, Failure> {
        let mut locked = self.lock(call, authorizer.rights()).await?;
        let position = match locked.list.position {
            // All requests that have waited for one body share the next, however fast the rows change.
            Some(position) if locked.list.revision >= revision => position,
            _ => locked.list.advance(call, self, authorizer.rights()).await?,
        };
        let body = locked.list.rows.body(&call.offload(), reply::accepts_gzip(&call.head.headers)).await?;
        drop(locked);
        if !call.store.is_authorized_since(&call.caller, authorizer, revision) {
            return Ok(None);
        }
        call.caller.filtered().set(position.is_filtered);
        headers.insert(reply::INDEX, position.index.max(1).into());
        body.respond(&call.edge, &call.account, headers).await.map(Some)
    }

    /// What brings the rows of an agent, which have this digest, up to this server's newest state.
    pub(super) async fn update(
        self: &Arc<Self>,
        call: &ServerCall,
        rights: &Rights,
        digest: Option<u64>,
    ) -> Result<Update, Failure> {
        let mut locked = self.lock(call, rights).await?;
        let list = &mut *locked.list;
        let position = list.advance(call, self, rights).await?;
        if list.rows.bytes() > limits::MAX_VIEW_BYTES {
            return Err(Error::TooLarge("The list is too large for the view of an agent".into()).into());
        }
        let deltas = digest.and_then(|digest| list.deltas_after(digest));
        let is_snapshot = deltas.is_none();
        if is_snapshot && list.snapshot.is_none() {
            list.snapshot = Some(Delta::encode(&call.offload(), &list.rows.snapshot()).await?);
        }
        let deltas = deltas.unwrap_or_else(|| Vec::from_iter(list.snapshot.clone()));
        Ok(Update { position, is_snapshot, deltas, digest: list.rows.digest() })
    }

    async fn lock<'a>(&self, call: &'a ServerCall, rights: &Rights) -> Result<Locked<'a>, Error> {
        let key = (target(&call.head.uri, NOT_SELECTING), self.table.visibility(rights));
        call.edge.world.stall_point(FaultPoint::SharedList).await;
        call.edge.world.timeout(limits::OFFLOAD_WAIT * 2, call.edge.lists.lock(key)).await.ok_or_else(offload::busy)
    }

    fn encode_rows(&self, state: &State, rights: Rights, keys: BTreeSet<Key>) -> Vec<EncodedRow> {
        let filtered = Filtered::default();
        let authorizer = Authorizer::new(rights, filtered.clone());
        let encode = |key: Key| {
            let array = (self.encode)(state, &authorizer, Part(Some(&String::from_utf8_lossy(key.as_bytes()))));
            EncodedRow { key, bytes: rows::elements(&array), is_hidden: filtered.set(false) }
        };
        keys.into_iter().map(encode).collect()
    }
}

impl List {
    /// Brings the list up to this server's newest state. If the request is cancelled, the list stays as it was.
    async fn advance(
        &mut self,
        call: &ServerCall,
        query: &Arc<ListQuery>,
        rights: &Rights,
    ) -> Result<Position, Failure> {
        let store = call.store.unchecked();
        let view = store.raft().view();
        let scope = query.table.scope();
        let index = view.state.index_of(scope.subject());
        let revision = view.state.revision();
        let changes = self.position.and_then(|old| store.changes_between(&scope, old.index, index));
        if let Some(position) = &mut self.position
            && changes.as_ref().is_some_and(Vec::is_empty)
        {
            position.index = index;
            self.revision = revision;
            return Ok(*position);
        }
        let epoch = view.state.epoch();
        let last_change = store.last_change(&scope, index);
        let prefix = query.table.prefix().as_bytes().len();
        let keys: BTreeSet<Key> = match changes {
            Some(changes) => changes.iter().map(|(key, _)| Key::from(&key.as_bytes()[prefix..])).collect(),
            None => {
                self.rows.keys().chain(&self.hidden).cloned().chain(query.table.keys(view.state.catalog())).collect()
            }
        };
        let is_long = call.is_long(keys.len());
        let query = query.clone();
        let rights = rights.clone();
        let rows = call.offload().run_if(is_long, move || query.encode_rows(&view.state, rights, keys)).await?;
        let edits = Vec::from_iter(rows.iter().filter_map(|row| self.rows.edit(row.key.clone(), &row.bytes)));
        if self.position.is_some() && !edits.is_empty() {
            let delta = Delta::encode(&call.offload(), &edits).await?;
            self.record(delta, call.edge.world.entropy.portion(limits::LIST_DELTAS));
        }
        self.rows.apply(edits).map_err(|error| Error::Bug(error.to_string()))?;
        for row in rows {
            self.hidden.remove(&row.key);
            self.hidden.extend(row.is_hidden.then_some(row.key));
        }
        self.revision = revision;
        Ok(*self.position.insert(Position { index, last_change, epoch, is_filtered: !self.hidden.is_empty() }))
    }

    /// Adds the delta that is applied next. Drops old ones that together cost more than a snapshot would.
    fn record(&mut self, delta: Delta, most: usize) {
        self.snapshot = None;
        self.delta_bytes += delta.size();
        self.deltas.push_back((self.rows.digest(), delta));
        let most_bytes = limits::LIST_OVERHEAD + self.rows.bytes() / limits::LIST_COMPRESSION;
        while self.deltas.len() > most || self.delta_bytes > most_bytes {
            self.delta_bytes -= self.deltas.pop_front().map_or(0, |(_, delta)| delta.size());
        }
    }

    fn deltas_after(&self, digest: u64) -> Option<Vec<Delta>> {
        if digest == self.rows.digest() {
            return Some(Vec::new());
        }
        let first = self.deltas.iter().rposition(|(before, _)| *before == digest)?;
        Some(self.deltas.range(first..).map(|(_, delta)| delta.clone()).collect())
    }

    fn memory(&self) -> usize {
        let overhead = (self.hidden.len() + self.deltas.len()) * limits::LIST_ROW_OVERHEAD;
        self.rows.memory() + self.delta_bytes + self.snapshot.as_ref().map_or(0, Delta::size) + overhead
    }
}
