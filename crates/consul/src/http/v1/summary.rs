//! `/v1/summary` and `/v1/versions`: lists for people.
//!
//! People look at fifty of a hundred thousand rows, want to know the total, and search for a part of a name. So each
//! response counts all rows and has a part of them. This takes time in proportion to the list, so another thread does
//! it.

pub(super) mod health;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use http::HeaderMap;
use serde::Serialize;
use uuid::Uuid;

use self::health::{HealthCondition, ServiceRollup, condition_of, failing_check, health, offers};
use super::listing::{KeyListFormat, KeyListQuery};
use super::{folder, job, kv};
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::folder::KeyVersion;
use crate::api::summary::{self as api, List};
use crate::budget::BudgetAccount;
use crate::convert::filter::{CatalogInstance, selector};
use crate::convert::to_api;
use crate::http::parameters::{BELOW, FAILING, FILTER, FRESH, PART, WAIT, number, text};
use crate::http::routes::{HttpRoute, Permission, boxed};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::{AuthorizedState, BodyReuse, no_state, seen, whole};
use crate::http::{HandlerResult, HttpCall, HttpContext, ServerCall, extract};
use crate::limits;
use crate::state::catalog::{CheckStatus, NodeRow};
use crate::state::folder::{KeyVersionContent, KeyVersionRow};
use crate::state::{Key, KvRow, State, WatchSubject};
use crate::store::{ReadResponse, ReadResult, WatchScope};

/// Names in one row of a summary, such as the first waiters of a lock.
const SUMMARY_NAMES: usize = 20;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute::summary(
        "/v1/versions/{*key}",
        "Lists the versions of a key that are still stored, newest first (blocking).",
        &[FRESH, WAIT, PART],
        &[Permission::Key(AccessLevel::Read)],
        |call, _| boxed(versions(call)),
    ),
    HttpRoute::summary(
        "/v1/summary",
        "Counts services, nodes, checks, keys and locks, and lists the checks that are not passing, newest first (blocking).",
        &[FRESH, WAIT, &[number("limit", "The largest number of checks. The default is 100.")]],
        &[
            Permission::Node(AccessLevel::Read),
            Permission::Service(AccessLevel::Read),
            Permission::Key(AccessLevel::Read),
            Permission::Session(AccessLevel::Read),
        ],
        |call, _| boxed(overview(call)),
    ),
    HttpRoute::summary(
        "/v1/summary/services",
        "Counts services and lists one page of them, with the health of their instances (blocking).",
        &[FRESH, WAIT, PART, &[FAILING, FILTER]],
        &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        |call, _| boxed(services(call)),
    ),
    HttpRoute::summary(
        "/v1/summary/nodes",
        "Counts nodes and lists one page of them, with the health of each node and its services (blocking).",
        &[FRESH, WAIT, PART, &[FAILING, FILTER]],
        &[Permission::Node(AccessLevel::Read), Permission::Service(AccessLevel::Read)],
        |call, _| boxed(nodes(call)),
    ),
    HttpRoute::summary(
        "/v1/summary/keys",
        "Counts the keys with a `prefix` and lists one page of them, without values (blocking).",
        &[
            FRESH,
            WAIT,
            PART,
            &[BELOW, text("separator", "Groups names up to this string. `/` lists one folder level.")],
        ],
        &[Permission::Key(AccessLevel::Read)],
        |call, _| boxed(keys(call)),
    ),
    HttpRoute::summary(
        "/v1/summary/locks",
        "Counts locks and lists one page of them, with their holders, queues and the last runs of jobs (blocking).",
        &[FRESH, WAIT, PART, &[BELOW]],
        &[Permission::Key(AccessLevel::Read), Permission::Session(AccessLevel::Read)],
        |call, _| boxed(locks(call)),
    ),
    HttpRoute::summary(
        "/v1/summary/sessions",
        "Counts sessions and lists one page of them, with their locks and leases (blocking).",
        &[FRESH, WAIT, PART],
        &[Permission::Key(AccessLevel::Read), Permission::Session(AccessLevel::Read)],
        |call, _| boxed(sessions(call)),
    ),
];

const VERSIONS: &str = "/v1/versions/";

/// `GET /v1/summary`
pub async fn overview(call: ServerCall) -> HandlerResult {
    let limit = kv::page_limit(&call.query)?.unwrap_or(limits::SUMMARY_ROWS);
    let listing = KeyListPermission::new(&call, "".into());
    let overview = move |state: &State, authorizer: &Authorizer| {
        let catalog = state.catalog();
        let offers = offers(catalog, authorizer, |_| true);
        let mut failing: Vec<_> = {
            let failing =
                catalog.checks().filter(|row| row.check.status != CheckStatus::Passing && authorizer.check(row));
            failing.collect()
        };
        failing.sort_by_key(|row| Reverse(row.modify_index));
        let nodes = catalog.nodes().filter(|row| authorizer.node(&row.node.name));
        let keys = state.kv().prefix(b"").filter(|(key, _)| listing.shows(authorizer, key));
        let waiters = state.queues().locks().filter(|key| listing.shows(authorizer, key));
        let overview = api::Overview {
            services: health(offers.values().map(ServiceRollup::condition)),
            instances: offers.values().map(|offer| offer.instances).sum(),
            nodes: health(nodes.map(|row| condition_of(catalog, &row.node.name, ""))),
            checks: health(
                catalog.checks().filter(|row| authorizer.check(row)).map(|row| HealthCondition::of(&row.check)),
            ),
            keys: if authorizer.is_open() { state.kv().len() } else { keys.count() },
            sessions: state.sessions().iter().filter(|(_, row)| authorizer.session(row)).count(),
            locks: state.kv().holds().filter(|(_, key)| listing.shows(authorizer, key)).count(),
            waiting: waiters.count(),
            failing: Vec::new(),
        };
        let failing = LazyJson::rows(failing.into_iter().take(limit), failing_check);
        Ok(LazyJson::envelope(&overview, [("Failing", failing)]))
    };
    let scopes =
        [WatchSubject::NodeServices, WatchSubject::Check, WatchSubject::Kv, WatchSubject::Session, WatchSubject::Lock]
            .map(whole);
    read_offloaded(&call, &scopes, BodyReuse::Watchers, overview).await
}

/// `GET /v1/summary/services`
pub async fn services(call: ServerCall) -> HandlerResult {
    let (part, filter) = (SummaryPageQuery::of(&call)?, call.filter::<CatalogInstance>().await?);
    let only_failing = call.query.has("failing");
    let services = move |state: &State, authorizer: &Authorizer| {
        let catalog = state.catalog();
        let offered = offers(catalog, authorizer, selector(&filter, catalog));
        let wanted =
            offered.into_iter().filter(|(name, offer)| part.has(name) || offer.tags.iter().any(|tag| part.has(tag)));
        part.with_status(
            only_failing,
            wanted.map(|(name, offer)| (offer.condition().status(), (name, offer))),
            |(name, offer)| api::Service {
                name: (*name).into(),
                status: to_api::status(offer.condition().status()),
                instances: offer.instances,
                tags: offer.tags.iter().copied().map(String::from).collect(),
            },
        )
    };
    read_offloaded(&call, &[whole(WatchSubject::Service)], BodyReuse::Watchers, services).await
}

/// `GET /v1/summary/nodes`
pub async fn nodes(call: ServerCall) -> HandlerResult {
    let (part, filter) = (SummaryPageQuery::of(&call)?, call.filter::<NodeRow>().await?);
    let only_failing = call.query.has("failing");
    let nodes = move |state: &State, authorizer: &Authorizer| {
        let catalog = state.catalog();
        let wanted = catalog.nodes().filter(|row| {
            authorizer.node(&row.node.name)
                && (part.has(&row.node.name) || part.has(&row.node.address))
                && filter.wants(row)
        });
        let statuses = wanted.map(|row| (condition_of(catalog, &row.node.name, "").status(), row));
        part.with_status(only_failing, statuses, |row| {
            let name = &row.node.name;
            let services = catalog.services_on(name).filter(|row| authorizer.service(&row.service.name));
            let node_condition = condition_of(catalog, name, "");
            let instances =
                health(services.map(|row| node_condition.max(condition_of(catalog, name, &row.service.id))));
            api::Node {
                node: name.clone(),
                address: row.node.address.clone(),
                status: to_api::status(node_condition.status()),
                maintenance: node_condition == HealthCondition::Maintenance,
                instances,
            }
        })
    };
    read_offloaded(&call, &[WatchSubject::NodeServices, WatchSubject::Check].map(whole), BodyReuse::Watchers, nodes)
        .await
}

/// `GET /v1/summary/keys`
pub async fn keys(call: ServerCall) -> HandlerResult {
    let (query, part) = (&call.query, SummaryPageQuery::of(&call)?);
    let prefix = extract::bounded(query.bytes("prefix").unwrap_or_default())?;
    let shape = KeyListFormat::Names { separator: query.bytes("separator").unwrap_or_default().to_vec() };
    let below = prefix.clone();
    let keys = move |state: &State, authorizer: &Authorizer| {
        let selection = KeyListQuery {
            prefix: below.clone(),
            shape: shape.clone(),
            start_after: None,
            authorizer: authorizer.clone(),
        };
        let (table, beyond) = (state.kv(), selection.prefix.as_bytes().len());
        let elements = selection.elements(table, None);
        let wanted = elements.filter(|element| part.has(&String::from_utf8_lossy(&element.name[beyond..])));
        part.list(wanted, |element| {
            let (key, folder) = (String::from_utf8_lossy(element.name).into_owned(), element.cut);
            match folder {
                true => {
                    api::Key { key, folder, size: 0, session: None, modify_index: table.prefix_index(element.name) }
                }
                false => {
                    let KvRow { value, holder, modify_index, .. } = element.row;
                    let session = holder.map(|holder| holder.session);
                    api::Key { key, folder, size: value.len(), session, modify_index: *modify_index }
                }
            }
        })
    };
    Box::pin(read_offloaded(&call, &[WatchScope::Prefix(WatchSubject::Kv, prefix)], BodyReuse::Watchers, keys)).await
}

/// `GET /v1/summary/locks`
pub async fn locks(call: ServerCall) -> HandlerResult {
    let part = SummaryPageQuery::of(&call)?;
    let prefix = extract::bounded(call.query.bytes("prefix").unwrap_or_default())?;
    let listing = KeyListPermission::new(&call, prefix);
    let (response, headers) = Box::pin(wait(&call, &[whole(WatchSubject::Lock)])).await?;

    // Select the page on another thread.
    let (seen, part_copy) = (response.value.clone().ok_or_else(no_state)?, part.clone());
    let select = move || {
        let (state, authorizer) = &*seen;
        select_locks(state, authorizer, &part_copy, &listing)
    };
    let page = call.offload().run(select).await?;

    // Get the leases of its sessions from the leader, and build the response.
    let leases = Box::pin(leases(&call, page.sessions.keys().copied().collect())).await;
    let now = call.context.world.clock.wall().0;
    let render =
        move |state: &State, authorizer: &Authorizer| render_locks(state, authorizer, &part, &page, &leases, now);
    call.show((response, headers), true, BodyReuse::Never, render).await
}

/// One page of locks.
struct LockPage {
    keys: List<Key>,
    /// The visible sessions that hold one of these locks or wait for it, each with all that it holds.
    sessions: BTreeMap<Uuid, HeldLocks>,
}

fn select_locks(
    state: &State,
    authorizer: &Authorizer,
    part: &SummaryPageQuery,
    listing: &KeyListPermission,
) -> LockPage {
    // A key is a lock if it is held, if its hold was revoked, if a session waits for it, or if a job has run under it.
    let held = state.kv().holds().map(|(_, key)| key).chain(state.revoked_locks()).cloned();
    let of_jobs = state.job_runs(listing.prefix.as_bytes()).map(|(key, _)| key.clone());
    let all: BTreeSet<Key> = held.chain(state.queues().locks()).chain(of_jobs).collect();

    // The client's search can match the key, its holder, or the node of the last run.
    let visible = all
        .into_iter()
        .filter(|key| key.as_bytes().starts_with(listing.prefix.as_bytes()) && listing.shows(authorizer, key));
    let keys = part.page(visible.filter(|key| {
        part.has(&key.to_string())
            || holder(state, key).is_some_and(|holder| part.has_session(state, authorizer, holder))
            || state.job_run(key).is_some_and(|run| part.has(&run.node))
    }));

    // A session can appear in many rows, but its locks are collected only once.
    let mut sessions = BTreeMap::new();
    for key in &keys.rows {
        for id in holder(state, key).into_iter().chain(queue(state, authorizer, key)) {
            if is_visible(state, authorizer, id) {
                sessions.entry(id).or_insert_with(|| HeldLocks::of(state, authorizer, listing, id));
            }
        }
    }
    LockPage { keys, sessions }
}

fn render_locks(
    state: &State,
    authorizer: &Authorizer,
    part: &SummaryPageQuery,
    page: &LockPage,
    leases: &BTreeMap<Uuid, u64>,
    now: u64,
) -> Result<LazyJson, HttpError> {
    let semaphores = read_semaphores(state, authorizer, &page.keys.rows);
    let session_to_api = |id: Uuid| session(state, authorizer, page.sessions.get(&id)?, leases, id);
    part.document(&page.keys, |key| api::Lock {
        semaphore: contention(state, &semaphores, key),
        key: key.to_string(),
        fence: state.kv().get(key.as_bytes()).and_then(|row| row.holder).map_or(0, |holder| holder.fence),
        holder: holder(state, key).and_then(session_to_api),
        waiting: state.queues().of(key).count(),
        revoked_session: state.revoked_hold(key).map(|hold| hold.session),
        queue: queue(state, authorizer, key).into_iter().filter_map(session_to_api).collect(),
        last_run: state.job_run(key).map(|run| job::to_api(key, run)),
        overdue: state.job_run(key).is_some_and(|run| job::is_overdue(run, now)),
    })
}

struct SemaphoreSlots {
    limit: usize,
    /// The keys of the contenders that hold a slot.
    holders: BTreeSet<Key>,
}

/// The semaphores that these keys contend for, by the key of their list. Each is read once, if the client may read it.
fn read_semaphores(state: &State, authorizer: &Authorizer, keys: &[Key]) -> BTreeMap<Key, SemaphoreSlots> {
    let mut semaphores = BTreeMap::new();
    for list in BTreeSet::from_iter(keys.iter().filter_map(|key| state.semaphore_of(key))) {
        if authorizer.key(list.as_bytes())
            && let Some((limit, holders)) = state.slots(&list)
        {
            semaphores.insert(list, SemaphoreSlots { limit, holders });
        }
    }
    semaphores
}

/// The state of the semaphore that a key contends for, if there is one.
fn contention(state: &State, semaphores: &BTreeMap<Key, SemaphoreSlots>, key: &Key) -> Option<api::Contention> {
    let SemaphoreSlots { limit, holders } = semaphores.get(&state.semaphore_of(key)?)?;
    Some(api::Contention { limit: *limit, holders: holders.len(), holds: holders.contains(key) })
}

fn holder(state: &State, key: &Key) -> Option<Uuid> {
    Some(state.kv().get(key.as_bytes())?.holder?.session)
}

/// The first waiters for a lock that the client may see.
fn queue(state: &State, authorizer: &Authorizer, key: &Key) -> Vec<Uuid> {
    let waiters = state.queues().of(key).map(|(_, waiter)| waiter.session);
    waiters.filter(|id| is_visible(state, authorizer, *id)).take(SUMMARY_NAMES).collect()
}

fn is_visible(state: &State, authorizer: &Authorizer, session: Uuid) -> bool {
    state.sessions().get(session).is_some_and(|row| authorizer.session(row))
}

/// `GET /v1/summary/sessions`
pub async fn sessions(call: ServerCall) -> HandlerResult {
    let part = SummaryPageQuery::of(&call)?;
    let listing = KeyListPermission::new(&call, "".into());
    let (response, headers) = wait(&call, &[WatchSubject::Session, WatchSubject::Lock].map(whole)).await?;
    let (seen, part_copy) = (response.value.clone().ok_or_else(no_state)?, part.clone());
    let select = move || {
        let (state, authorizer) = &*seen;
        part_copy
            .page(state.sessions().iter().map(|(id, _)| id).filter(|id| part_copy.has_session(state, authorizer, *id)))
    };
    let page = call.offload().run(select).await?;
    let leases = Box::pin(leases(&call, page.rows.iter().copied().collect())).await;
    let sessions = move |state: &State, authorizer: &Authorizer| {
        part.document(&page, |id| {
            session(state, authorizer, &HeldLocks::of(state, authorizer, &listing, *id), &leases, *id)
        })
    };
    call.show((response, headers), true, BodyReuse::Never, sessions).await
}

/// `GET /v1/versions/:key`
pub async fn versions(call: ServerCall) -> HandlerResult {
    let part = SummaryPageQuery::of(&call)?;
    let key = extract::key_after(&call.head.uri, VERSIONS)?;
    if key.as_bytes().is_empty() {
        return Err(HttpError::bad_request("Missing key name"));
    }
    let scope = WatchScope::Key(WatchSubject::Kv, key.clone());
    let (context, now) = (call.context.clone(), call.context.world.clock.wall().0);
    let versions = move |state: &State, authorizer: &Authorizer| {
        if !authorizer.key(key.as_bytes()) {
            return part.list(std::iter::empty(), |&()| ());
        }
        part.list(list_versions(state, &key), |listed| version_to_api(state, &context, &key, listed, now))
    };
    read_offloaded(&call, &[scope, whole(WatchSubject::Folder)], BodyReuse::Never, versions).await
}

struct ListedVersion {
    version: api::Version,
    is_erased: bool,
}

/// The versions of a key, newest first: those that a folder's rule has stored, and then earlier ones from the history.
fn list_versions<'a>(state: &'a State, key: &'a Key) -> impl Iterator<Item = ListedVersion> {
    // The key of a lock has no stored versions, or only those of a file that had its name.
    let is_lock_key = state.kv().get(key.as_bytes()).is_some_and(|row| state.is_lock_key(row));
    let stored = if is_lock_key { Vec::new() } else { Vec::from_iter(state.versions().of(key.as_bytes())) };

    let earlier = match stored.first() {
        None => versions_in_history(state, key),
        // The oldest stored version is the value that the key had when the rule began. The history may still have the
        // versions before that value.
        Some(oldest) if state.rules().versioned_since(key.as_bytes()) == Some(oldest.revision) => {
            let mut earlier = versions_in_history(state, key);
            earlier.retain(|version| version.modify_index < oldest.revision);
            earlier.pop();
            earlier
        }
        Some(_) => Vec::new(),
    };

    let earlier = earlier.into_iter().rev().map(|version| ListedVersion { version, is_erased: false });
    stored.into_iter().rev().map(convert_stored_version).chain(earlier)
}

fn convert_stored_version(row: &KeyVersionRow) -> ListedVersion {
    let version = api::Version {
        index: row.revision,
        modify_index: row.revision,
        exists: row.content != KeyVersionContent::Deleted,
        size: row.value().map_or(0, |value| value.bytes.len()),
        session: None,
    };
    ListedVersion { version, is_erased: row.content == KeyVersionContent::Erased }
}

/// Adds the time, the author and the message to a version.
fn version_to_api(state: &State, context: &HttpContext, key: &Key, listed: &ListedVersion, now: u64) -> KeyVersion {
    let version = listed.version.clone();
    let stored = state.versions().get(key.as_bytes(), version.modify_index);
    let stamp = stored.and_then(|row| state.versions().stamp(row.revision)).cloned().unwrap_or_default();

    // Without a stamp, use the time at which this server noticed the revision.
    let estimated = stamp.time == 0;
    let time = folder::date(if estimated { context.activity.time_of(version.modify_index, now) } else { stamp.time });
    let accessor = stamp.accessor.map_or(String::new(), |accessor| accessor.to_string());
    let erased = listed.is_erased;
    KeyVersion { version, time, estimated, author: stamp.author, accessor, message: stamp.message, erased }
}

/// The versions of a key that the history of recent changes has, oldest first.
fn versions_in_history(state: &State, key: &Key) -> Vec<api::Version> {
    let history = state.kv().history();
    let mut changes = history.after(history.floor()).filter(|change| change.key == *key).peekable();
    let first = match changes.peek() {
        Some(change) => change.before.as_ref(),
        None => state.kv().get(key.as_bytes()),
    };
    let version = |row: Option<&KvRow>, changed: u64| api::Version {
        index: changed.max(history.floor()),
        modify_index: changed,
        exists: row.is_some(),
        size: row.map_or(0, |row| row.value.len()),
        session: row.and_then(|row| row.holder).map(|holder| holder.session),
    };
    // If a revision changed the key twice, only the last version counts.
    let mut versions = BTreeMap::from_iter(first.map(|row| (row.modify_index, version(Some(row), row.modify_index))));
    versions.extend(changes.map(|change| (change.revision, version(change.after.as_deref(), change.revision))));
    versions.into_values().collect()
}

/// Reads a state, after a wait if the client requests one, and evaluates it on another thread.
async fn read_offloaded(
    call: &ServerCall,
    scopes: &[WatchScope],
    reuse: BodyReuse,
    render: impl Fn(&State, &Authorizer) -> Result<LazyJson, HttpError> + Send + Sync + 'static,
) -> HandlerResult {
    call.show(wait(call, scopes).await?, true, reuse, render).await
}

async fn wait(
    call: &ServerCall,
    scopes: &[WatchScope],
) -> Result<(ReadResponse<AuthorizedState>, HeaderMap), HttpError> {
    let options = call.query.read_options()?;
    let index = |state: &State, scope: &WatchScope| match scope {
        WatchScope::Prefix(WatchSubject::Kv, prefix) => state.kv().prefix_index(prefix.as_bytes()),
        WatchScope::Key(WatchSubject::Kv, key) => state.kv().key_index(key.as_bytes()),
        other => state.index_of(other.subject()),
    };
    let evaluate = |state: &State, authorizer: &Authorizer| {
        if let [WatchScope::Prefix(WatchSubject::Kv, prefix)] = scopes {
            call.context.access.authorize_listing(authorizer, prefix.as_bytes())?;
        }
        let index = scopes.iter().map(|scope| index(state, scope)).fold(0, u64::max);
        Ok(ReadResult { value: Some(seen(state, authorizer)), index })
    };
    let response = call.read_any(&options, scopes, evaluate).await?;
    let headers = reply::indexed(&response);
    Ok((response, headers))
}

/// Decides which keys a summary of other things may name or count.
#[derive(Clone)]
pub(super) struct KeyListPermission {
    /// `acl.enable_key_list_policy`
    needs_list: bool,
    /// What the client has named itself.
    prefix: Key,
}

impl KeyListPermission {
    pub(super) fn new(call: &HttpCall, prefix: Key) -> KeyListPermission {
        KeyListPermission { needs_list: call.context.access.key_lists && call.context.access.is_on(), prefix }
    }

    pub(super) fn shows(&self, authorizer: &Authorizer, key: &Key) -> bool {
        let may_list = || authorizer.permissions().allows(AclResource::Key, key.as_bytes(), AccessLevel::List);
        authorizer.key(key.as_bytes()) && (!self.needs_list || *key == self.prefix || may_list())
    }
}

/// The part of the rows that the client wants.
#[derive(Clone)]
struct SummaryPageQuery {
    /// Only rows with this text in a name. In lower case.
    contains: String,
    /// The number of rows to skip.
    offset: usize,
    /// The largest number of rows.
    limit: usize,
    /// It is charged for them.
    account: BudgetAccount,
}

impl SummaryPageQuery {
    fn of(HttpCall { query, account, .. }: &HttpCall) -> Result<SummaryPageQuery, HttpError> {
        Ok(SummaryPageQuery {
            account: account.clone(),
            contains: query.text("contains").unwrap_or_default().to_lowercase(),
            offset: usize::try_from(query.index("offset")?.unwrap_or(0)).unwrap_or(usize::MAX),
            limit: kv::page_limit(query)?.unwrap_or(limits::SUMMARY_ROWS),
        })
    }

    fn has(&self, name: &str) -> bool {
        self.contains.is_empty() || name.to_lowercase().contains(&self.contains)
    }

    fn has_session(&self, state: &State, authorizer: &Authorizer, id: Uuid) -> bool {
        let named = |row: &crate::state::SessionRow| self.has(&row.session.name) || self.has(&row.session.node);
        state.sessions().get(id).is_some_and(|row| authorizer.session(row) && (self.has(&id.to_string()) || named(row)))
    }

    /// Counts all rows, and keeps those of the wanted part.
    fn page<R>(&self, rows: impl Iterator<Item = R>) -> List<R> {
        let (mut total, mut kept) = (0, Vec::new());
        for row in rows {
            if total >= self.offset && kept.len() < self.limit {
                kept.push(row);
            }
            total += 1;
        }
        List { total, failing: None, rows: kept }
    }

    fn document<R, T: Serialize>(&self, page: &List<R>, make: impl Fn(&R) -> T) -> Result<LazyJson, HttpError> {
        let rows = LazyJson::built(&self.account, page.rows.iter().map(make))?;
        Ok(LazyJson::envelope(
            &List::<()> { total: page.total, failing: page.failing, rows: Vec::new() },
            [("Rows", rows)],
        ))
    }

    /// Counts all rows and converts those of the wanted part.
    fn list<R, T: Serialize>(
        &self,
        rows: impl Iterator<Item = R>,
        make: impl Fn(&R) -> T,
    ) -> Result<LazyJson, HttpError> {
        self.document(&self.page(rows), make)
    }

    /// The same for rows with a status: also counts those that are not passing.
    fn with_status<R, T: Serialize>(
        &self,
        only_failing: bool,
        rows: impl Iterator<Item = (CheckStatus, R)>,
        make: impl Fn(&R) -> T,
    ) -> Result<LazyJson, HttpError> {
        let (mut total, mut failing) = (0, 0);
        let wanted = rows.filter(|(status, _)| {
            let fails = *status != CheckStatus::Passing;
            total += 1;
            failing += usize::from(fails);
            fails || !only_failing
        });
        let rows = self.page(wanted).rows;
        self.document(&List { total, failing: Some(failing), rows }, |(_, row)| make(row))
    }
}

/// The locks of a session that the client may see.
struct HeldLocks {
    count: usize,
    first: Vec<Key>,
}

impl HeldLocks {
    fn of(state: &State, authorizer: &Authorizer, listing: &KeyListPermission, session: Uuid) -> HeldLocks {
        let mut held = state.kv().held_by(session);
        held.retain(|key| listing.shows(authorizer, key));
        HeldLocks { count: held.len(), first: held.iter().take(SUMMARY_NAMES).cloned().collect() }
    }
}

/// A session with its locks, if the client may see it.
fn session(
    state: &State,
    authorizer: &Authorizer,
    holds: &HeldLocks,
    leases: &BTreeMap<Uuid, u64>,
    id: Uuid,
) -> Option<api::Session> {
    let session = to_api::session(id, state.sessions().get(id).filter(|row| authorizer.session(row))?);
    let locks = holds.first.iter().map(Key::to_string).collect();
    Some(api::Session { session, lease_ms: leases.get(&id).copied(), holds: holds.count, locks })
}

/// Asks the leader how many milliseconds of each lease are left, because only it knows.
async fn leases(call: &ServerCall, sessions: BTreeSet<Uuid>) -> BTreeMap<Uuid, u64> {
    let left = call.store.unchecked().leases(sessions.iter().copied().collect()).await;
    let millis = |left: Duration| u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
    sessions.into_iter().zip(left).filter_map(|(id, left)| Some((id, millis(left?)))).collect()
}
