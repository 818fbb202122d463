//! Shares feeds and encoded resources between all streams with the same token.
//!
//! An entry lives while a stream reads it, and a feed while an entry uses its input. When a feed delivers a change, each
//! entry that uses it is built once, and its streams are woken. Start with [`CacheReader::read`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use prost::Message;
use sha2::{Digest, Sha256};
use tokio::sync::Notify;

use super::XdsService;
use super::access::ClientIdentity;
use super::feed::{self, Feed, FeedUpdate};
use super::messages::{Any, ClusterLoadAssignment, DiscoveryResponse};
use super::resources::{self, Built, Client, Input, Inputs, Known, Outcome, ResourceType};
use crate::api::sidecar::PROXY;
use crate::budget::{BudgetAccount, BudgetPermit, BudgetResource};
use crate::error::Error;
use crate::opaque::Opaque;
use crate::serve::body::with_permit;
use crate::sync::{Mutex, MutexExt};
use crate::world::Task;

/// A resource as a field of a `DiscoveryResponse`. Two handles of the same one compare without reading it.
pub(super) type EncodedResource = Arc<Bytes>;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CacheKey {
    Resource(ResourceType, String),
    /// The names of a wildcard subscription.
    Wildcard(ResourceType),
    /// The one name of the service that a sidecar stands for.
    SidecarService,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CacheValue {
    Pending,
    Absent,
    /// The token may not read it, for this reason.
    Denied(String),
    Resource(EncodedResource),
    Names(Arc<[String]>),
}

type EntryKey = (Client, CacheKey);

/// The caches, by the hash of their token.
#[derive(Default)]
pub(super) struct CacheRegistry(Mutex<BTreeMap<[u8; 32], Weak<ResourceCache>>>);

struct ResourceCache {
    service: Opaque<XdsService>,
    /// That of the first stream, which pays for the feeds.
    identity: ClientIdentity,
    account: BudgetAccount,
    state: Mutex<CacheState>,
}

#[derive(Default)]
struct CacheState {
    inputs: Inputs,
    feeds: BTreeMap<Input, RunningFeed>,
    entries: BTreeMap<EntryKey, CacheEntry>,
}

struct RunningFeed {
    /// Tells its results from a late one of an earlier feed for the same input.
    id: u64,
    task: Task<()>,
    users: BTreeSet<EntryKey>,
    /// That of the last read.
    failure: Option<Error>,
    memory: BudgetPermit,
}

struct CacheEntry {
    value: CacheValue,
    used: BTreeSet<Input>,
    warnings: BTreeSet<String>,
    /// By the number of their stream.
    readers: BTreeMap<u64, Arc<Notify>>,
}

/// The handle of one stream.
pub(super) struct CacheReader {
    cache: Arc<ResourceCache>,
    stream: u64,
    client: Client,
    keys: BTreeSet<CacheKey>,
    changed: Arc<Notify>,
}

impl Drop for RunningFeed {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl CacheRegistry {
    fn all(&self) -> Vec<Arc<ResourceCache>> {
        self.0.locked().values().filter_map(Weak::upgrade).collect()
    }

    pub fn feeds(&self) -> u64 {
        self.all().iter().map(|cache| cache.state.locked().feeds.len() as u64).sum()
    }

    /// What is left out or cannot be read, by subject.
    pub fn warnings(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        for cache in self.all() {
            let state = cache.state.locked();
            for (key, entry) in state.entries.iter().filter(|(_, entry)| !entry.warnings.is_empty()) {
                all.insert(describe(key), Vec::from_iter(entry.warnings.iter().cloned()).join("; "));
            }
            for (input, feed) in &state.feeds {
                // An outage is a problem of its own.
                let (subject, error) = match &feed.failure {
                    Some(error @ (Error::Request(_) | Error::TooLarge(_) | Error::Bug(_))) => {
                        (feed::describe(input), error)
                    }
                    // A used budget refuses many feeds for one reason.
                    Some(error @ Error::Busy(_)) => (format!("reads for {}", cache.identity.address), error),
                    _ => continue,
                };
                all.insert(subject, error.to_string());
            }
        }
        all
    }
}

impl CacheReader {
    pub fn new(service: &Opaque<XdsService>, identity: &ClientIdentity, stream: u64, client: Client) -> CacheReader {
        let (hash, mut caches) = (Sha256::digest(&identity.token.0).into(), service.caches.0.locked());
        let cache = caches.get(&hash).and_then(Weak::upgrade).unwrap_or_else(|| {
            // The cache can outlive the connection of its first stream, so it has an account of its own.
            let account = service.context.budgets.forwarded().account(identity.budget_client());
            let (service, identity) = (service.clone(), identity.clone());
            let cache = Arc::new(ResourceCache { service, identity, account, state: Mutex::default() });
            caches.retain(|_, cache| cache.strong_count() > 0);
            caches.insert(hash, Arc::downgrade(&cache));
            cache
        });
        CacheReader { cache, stream, client, keys: BTreeSet::new(), changed: Arc::default() }
    }

    /// Lets `read` look up values, all of the same moment. From now on, this reader follows exactly those.
    pub fn read<T>(&mut self, read: impl FnOnce(&mut dyn FnMut(CacheKey) -> CacheValue) -> T) -> T {
        let CacheReader { cache, stream, client, keys, changed } = self;
        let (mut state, mut earlier) = (cache.state.locked(), std::mem::take(keys));
        let result = read(&mut |key| {
            let key = (client.clone(), key);
            if !state.entries.contains_key(&key) {
                cache.build(&mut state, &key);
            }
            let Some(entry) = state.entries.get_mut(&key) else { return CacheValue::Pending };
            if !earlier.remove(&key.1) {
                entry.readers.insert(*stream, changed.clone());
            }
            keys.insert(key.1);
            entry.value.clone()
        });
        for key in earlier {
            cache.leave(&mut state, &(client.clone(), key), *stream);
        }
        result
    }

    /// Waits until a value of the last read may have changed.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Why a value of the last read is pending, if a feed has failed.
    pub fn failure(&self) -> Option<Error> {
        let state = self.cache.state.locked();
        let entries = self.keys.iter().filter_map(|key| state.entries.get(&(self.client.clone(), key.clone())));
        let mut inputs = entries.filter(|entry| entry.value == CacheValue::Pending).flat_map(|entry| &entry.used);
        inputs.find_map(|input| state.feeds.get(input)?.failure.clone())
    }
}

impl Drop for CacheReader {
    fn drop(&mut self) {
        self.read(|_| ());
    }
}

impl ResourceCache {
    /// Creates or updates an entry, and starts and stops feeds to match.
    fn build(self: &Arc<Self>, state: &mut CacheState, key: &EntryKey) {
        let (value, used, warnings) = self.compute(key, &state.inputs);
        let entry = state.entries.entry(key.clone()).or_insert_with(|| CacheEntry {
            value: CacheValue::Pending,
            used: BTreeSet::new(),
            warnings: BTreeSet::new(),
            readers: BTreeMap::new(),
        });
        if entry.value != value {
            entry.value = value;
            entry.readers.values().for_each(|reader| reader.notify_one());
        }
        if entry.warnings != warnings {
            entry.warnings = warnings;
            self.service.problems_changed.notify_one();
        }
        let earlier = std::mem::replace(&mut entry.used, used.clone());
        for input in used.difference(&earlier) {
            state.feeds.entry(input.clone()).or_insert_with(|| self.start_feed(input)).users.insert(key.clone());
        }
        for input in earlier.difference(&used) {
            self.release(state, input, key);
        }
    }

    fn compute(&self, (client, key): &EntryKey, inputs: &Inputs) -> (CacheValue, BTreeSet<Input>, BTreeSet<String>) {
        match key {
            CacheKey::SidecarService => {
                let (value, used) = sidecar_service(client, inputs);
                (value, used, BTreeSet::new())
            }
            CacheKey::Wildcard(kind) => {
                let Built { outcome, used, warnings } = resources::wildcard(client, *kind, inputs);
                let value = if let Outcome::Ready(names) = outcome {
                    CacheValue::Names(names.into())
                } else {
                    CacheValue::Pending
                };
                (value, used, warnings)
            }
            CacheKey::Resource(kind, name) => {
                let built = resources::build(client, *kind, name, inputs);
                let is_denied = !matches!(client, Client::Sidecar(_)) && is_empty_by_denial(&built, inputs);
                let value = match built.outcome {
                    _ if is_denied => CacheValue::Denied(format!(
                        "the token may not read {name:?}: it needs service:read on the service, and node:read on its nodes"
                    )),
                    Outcome::Ready(resource) => CacheValue::Resource(self.encode(resource)),
                    Outcome::Absent => CacheValue::Absent,
                    Outcome::Pending => CacheValue::Pending,
                };
                (value, built.used, built.warnings)
            }
        }
    }

    /// The bytes stay charged until the slowest stream has dropped them.
    fn encode(&self, resource: Any) -> EncodedResource {
        self.service.counters.encodings.fetch_add(1, Relaxed);
        let bytes = DiscoveryResponse { resources: vec![resource], ..DiscoveryResponse::default() }.encode_to_vec();
        let permit = self.account.charge(BudgetResource::Watches, bytes.len());
        Arc::new(with_permit(bytes.into(), permit))
    }

    fn leave(&self, state: &mut CacheState, key: &EntryKey, stream: u64) {
        let Some(entry) = state.entries.get_mut(key) else { return };
        entry.readers.remove(&stream);
        if entry.readers.is_empty()
            && let Some(entry) = state.entries.remove(key)
        {
            entry.used.iter().for_each(|input| self.release(state, input, key));
            if !entry.warnings.is_empty() {
                self.service.problems_changed.notify_one();
            }
        }
    }

    fn release(&self, state: &mut CacheState, input: &Input, user: &EntryKey) {
        let Some(feed) = state.feeds.get_mut(input) else { return };
        feed.users.remove(user);
        if feed.users.is_empty() {
            if feed.failure.is_some() {
                self.service.problems_changed.notify_one();
            }
            state.feeds.remove(input);
            state.inputs.remove(input);
        }
    }

    fn start_feed(self: &Arc<Self>, input: &Input) -> RunningFeed {
        let (id, cache, input) = (self.service.ids.fetch_add(1, Relaxed), Arc::downgrade(self), input.clone());
        let feed = Feed {
            service: self.service.clone(),
            identity: self.identity.clone(),
            account: self.account.clone(),
            input: input.clone(),
        };
        let task = self.service.context.world.spawn(feed.run(move |update| {
            if let Some(cache) = cache.upgrade() {
                cache.deliver(&input, id, update);
            }
        }));
        RunningFeed { id, task, users: BTreeSet::new(), failure: None, memory: BudgetPermit::default() }
    }

    /// After a failure, the input keeps its last value.
    fn deliver(self: &Arc<Self>, input: &Input, id: u64, update: FeedUpdate) {
        let state = &mut *self.state.locked();
        let Some(feed) = state.feeds.get_mut(input).filter(|feed| feed.id == id) else { return };
        if feed.failure.as_ref() != update.as_ref().err() {
            feed.failure = update.as_ref().err().cloned();
            self.service.problems_changed.notify_one();
        }
        let Ok((known, memory)) = update else { return };
        feed.memory = memory;
        if state.inputs.get(input).is_none_or(|earlier| **earlier != known) {
            state.inputs.insert(input.clone(), known.into());
            for key in feed.users.clone() {
                self.build(state, &key);
            }
        }
    }
}

/// Whether a resource is missing or has no endpoints, and the token may not read one of its inputs.
fn is_empty_by_denial(built: &Built<Any>, inputs: &Inputs) -> bool {
    built.used.iter().any(|input| is_denied(inputs, input))
        && match &built.outcome {
            Outcome::Ready(resource) if resource.type_url == ResourceType::Endpoints.type_url() => {
                ClusterLoadAssignment::decode(resource.value.clone()).is_ok_and(|it| resources::is_empty(&it))
            }
            Outcome::Ready(_) | Outcome::Pending => false,
            Outcome::Absent => true,
        }
}

fn is_denied(inputs: &Inputs, input: &Input) -> bool {
    inputs.get(input).is_some_and(|known| matches!(**known, Known::Denied))
}

/// It also follows the certificate, because that read asks a server about the token even if the agent has cached it.
fn sidecar_service(client: &Client, inputs: &Inputs) -> (CacheValue, BTreeSet<Input>) {
    let Client::Sidecar(id) = client else { return (CacheValue::Absent, BTreeSet::new()) };
    let mut used = BTreeSet::from([Input::Proxy(id.clone())]);
    let value = match inputs.get(&Input::Proxy(id.clone())).map(|known| &**known) {
        None => CacheValue::Pending,
        Some(Known::Denied) => CacheValue::Denied(format!("the token has ended, or may not read the proxy {id:?}")),
        Some(Known::Proxy(registration)) if registration.kind == PROXY => {
            let service = &registration.proxy.destination_service_name;
            used.insert(Input::Leaf(service.clone()));
            if is_denied(inputs, &Input::Leaf(service.clone())) {
                CacheValue::Denied(format!("the token has ended, or lacks service:write on {service:?}"))
            } else {
                CacheValue::Names([service.clone()].into())
            }
        }
        Some(_) => CacheValue::Absent,
    };
    (value, used)
}

fn describe(key: &EntryKey) -> String {
    match key {
        (Client::Grpc | Client::GrpcJava, CacheKey::Resource(kind, name)) => format!("{kind:?} {name} of gRPC clients"),
        (Client::Sidecar(id), CacheKey::Resource(kind, name)) => format!("{kind:?} {name} of {id}"),
        (Client::Sidecar(id), _) => id.clone(),
        (Client::Grpc | Client::GrpcJava, _) => "gRPC clients".into(),
    }
}
