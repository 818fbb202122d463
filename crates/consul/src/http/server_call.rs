//! A request that only a server can serve. Its handler gets the store with it, and no other handler does.

use std::ops::Deref;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, select_all};
use http::HeaderMap;

use super::lists::{self, ListQuery, ListSource, RowSelection};
use super::respond::BodySharing;
use super::server::document::LazyJson;
use super::server::rendered::{RenderKey, VisibilityGroup};
use super::server::reply::{self, HttpError};
use super::{HandlerResult, HttpCall, extract};
use crate::acl::{Authorizer, CatalogVisibility};
use crate::api::json;
use crate::budget::BudgetResource;
use crate::limits;
use crate::state::{Command, CommandReply, State, WatchSubject};
use crate::store::authorized::AuthorizedWriter;
use crate::store::{AuthorizedStore, ReadConsistency, ReadOptions, ReadResponse, ReadResult, WatchScope, WriteOptions};

/// A [`HttpCall`] on a server. The methods here call the store as the client of the request.
pub(crate) struct ServerCall {
    pub(super) call: Box<HttpCall>,
    pub(super) store: AuthorizedStore,
}

impl Deref for ServerCall {
    type Target = HttpCall;

    fn deref(&self) -> &HttpCall {
        &self.call
    }
}

impl ServerCall {
    /// See [`AuthorizedStore::read`].
    // Not an `async fn`, which would hold the arguments twice.
    pub(super) fn read<T: Send + 'static>(
        &self,
        options: &ReadOptions,
        scope: WatchScope,
        evaluate: impl Fn(&State, &Authorizer) -> Result<ReadResult<T>, HttpError> + Sync,
    ) -> impl Future<Output = Result<ReadResponse<T>, HttpError>> {
        self.store.read(&self.caller, options, scope, evaluate)
    }

    /// [`ServerCall::read`] for a response that depends on one scope or more. Its index must cover all of them.
    pub(super) async fn read_any<T: Send + 'static>(
        &self,
        options: &ReadOptions,
        scopes: &[WatchScope],
        evaluate: impl Fn(&State, &Authorizer) -> Result<ReadResult<T>, HttpError> + Sync,
    ) -> Result<ReadResponse<T>, HttpError> {
        // A read that does not wait gets the same result from every scope, so one is enough.
        let scopes = if options.index > 0 { scopes } else { &scopes[..1] };
        // The request is already charged for one wait, so charge only the further ones.
        let _waits = self.account.acquire_now(BudgetResource::Waits, scopes.len() - 1)?;
        let reads = Vec::from_iter(scopes.iter().map(|scope| Box::pin(self.read(options, scope.clone(), &evaluate))));
        select_all(reads).await.0
    }

    /// See [`AuthorizedStore::read_once`].
    pub(super) fn read_once<T>(
        &self,
        options: &ReadOptions,
        evaluate: impl FnOnce(&State, &Authorizer) -> Result<T, HttpError>,
    ) -> impl Future<Output = Result<ReadResponse<T>, HttpError>> {
        self.store.read_once(&self.caller, options, evaluate)
    }

    /// Serves a read of one small value, which can be refused. All its scopes have one subject.
    pub(super) async fn respond_checked<T: serde::Serialize>(
        &self,
        scopes: &[WatchScope],
        find: impl Fn(&State, &Authorizer) -> Result<Option<T>, HttpError> + Sync,
        missing: impl FnOnce() -> HttpError,
    ) -> HandlerResult {
        let subject = scopes[0].subject();
        let read_result = |state: &State, authorizer: &Authorizer| {
            let value = find(state, authorizer)?.map(|value| json::to_vec(&value, self.style()));
            Ok(ReadResult { value, index: state.index_of(subject) })
        };
        let reply = self.read_any(&self.query.read_options()?, scopes, read_result).await?;
        let headers = if self.route.declares("cached") { reply::discovered(&reply) } else { reply::indexed(&reply) };
        let Some(body) = reply.value else {
            // A client can wait for it to appear.
            let mut response = missing().into_response();
            response.headers_mut().extend(headers);
            return Ok(response);
        };
        Ok(reply::json(&self.head.headers, headers, body))
    }

    /// Writes as the client, with the id of its request. A handler reads its body first.
    pub(super) fn writer(&self) -> Result<AuthorizedWriter<'_>, HttpError> {
        Ok(self.store.writer(&self.caller).with_request(self.request_id()?))
    }

    /// See [`AuthorizedWriter::write`]. An invalid request gets 400.
    pub(super) async fn write(&self, command: Command) -> Result<CommandReply, HttpError> {
        self.write_or(command, HttpError::bad_request).await
    }

    /// The same for an endpoint with another failure for an invalid request: see [`HttpError::refused`].
    pub(super) async fn write_or(
        &self,
        command: Command,
        invalid: fn(String) -> HttpError,
    ) -> Result<CommandReply, HttpError> {
        let written = self.writer()?.with_options(&self.write_options()?).write(command).await;
        written.map_err(|error| HttpError::of_write(error, invalid))
    }

    /// The message of a write, and the life of its key.
    pub(super) fn write_options(&self) -> Result<WriteOptions, HttpError> {
        let expire = if self.route.declares("expire") { self.query.life("expire")? } else { None };
        let etag = self.route.declares("etag").then(|| self.query.text("etag")).flatten().map(String::from);
        if etag.is_some() && self.caller.fence().is_some() {
            return Err(HttpError::bad_request("A write takes either an etag or a fence: leave one of them out"));
        }
        Ok(WriteOptions { message: extract::message(&self.head.headers)?, expire, etag })
    }

    /// Serves a read of anything but keys. Its index is that of its whole subject.
    pub(super) fn respond_with_subject(
        &self,
        scope: WatchScope,
        reuse: BodyReuse,
        select: impl Fn(&State, &Authorizer) -> LazyJson + Send + Sync + 'static,
    ) -> impl Future<Output = HandlerResult> {
        let subject = scope.subject().parent();
        self.respond_with_selected((scope, subject), reuse, Arc::new(select), None)
    }

    /// [`ServerCall::respond_with_subject`] for a list of the catalog that has the index of `subject`.
    pub(super) fn respond_with_list(
        &self,
        (scope, subject): (WatchScope, WatchSubject),
        select: impl Fn(&State, &Authorizer) -> LazyJson + Send + Sync + 'static,
    ) -> impl Future<Output = HandlerResult> {
        self.respond_with_selected((scope, subject), BodyReuse::Always, Arc::new(select), None)
    }

    /// [`ServerCall::respond_with_list`] for a list whose elements each come from one row of a table. It is maintained
    /// row by row, and client agents can poll it for deltas.
    pub(super) fn respond_with_rows(
        &self,
        table: ListSource,
        select: impl Fn(&State, &Authorizer, RowSelection<'_>) -> LazyJson + Send + Sync + 'static,
    ) -> impl Future<Output = HandlerResult> {
        let scope = table.scope();
        let subject = scope.subject();
        let list = Arc::new(ListQuery { table, select: Box::new(select) });
        let is_rearranged = lists::REARRANGING.iter().any(|name| self.query.has(name));
        if lists::is_poll(&self.head.headers) && !is_rearranged {
            return lists::poll(self, list).boxed().left_future();
        }
        let by_rows = (!is_rearranged).then(|| list.clone());
        let select = move |state: &State, authorizer: &Authorizer| (list.select)(state, authorizer, RowSelection::ALL);
        self.respond_with_selected((scope, subject), BodyReuse::Always, Arc::new(select), by_rows).right_future()
    }

    /// Waits for `scope`, and responds with the index of `subject`: from the cached rows of `list` if it is long, or
    /// else with what `select` returns. It is not generic, so that all handlers share one copy of its code.
    async fn respond_with_selected(
        &self,
        (scope, subject): (WatchScope, WatchSubject),
        reuse: BodyReuse,
        select: Arc<SelectDocument>,
        list: Option<Arc<ListQuery>>,
    ) -> HandlerResult {
        let (seen, headers) = self.read_subject(scope.clone(), subject).await?;
        // Every registration ends a wait for the list of services, as in Consul, but few change its body. So the cached
        // body depends only on the narrower scope of names and tags.
        let lists_names = (scope.subject(), subject) == (WatchSubject::NodeServices, WatchSubject::Service)
            && !self.query.has("filter")
            && !self.query.has("node-meta");
        let scope = if lists_names { whole(WatchSubject::ServiceNames) } else { scope };
        let is_long = self.is_long(rows_in(&seen.0, &scope));
        if let Some(list) = list.as_ref().filter(|_| is_long)
            && let Some(response) = Box::pin(list.respond(self, &seen, &headers)).await?
        {
            return Ok(response);
        }
        let sharing = self.shares(reuse).then(|| self.sharing((scope, subject), &seen, list.as_deref()));
        self.respond(headers, is_long, sharing, move || Ok(select(&seen.0, &seen.1))).await
    }

    fn shares(&self, reuse: BodyReuse) -> bool {
        reuse == BodyReuse::Always || (reuse == BodyReuse::Watchers && self.waits)
    }

    /// Describes which requests have the same body as this one, and for which indexes a cached body is still right.
    fn sharing(
        &self,
        (scope, subject): (WatchScope, WatchSubject),
        seen: &AuthorizedState,
        list: Option<&ListQuery>,
    ) -> BodySharing<'_> {
        let (state, authorizer) = &**seen;
        // For the catalog, only the permissions for nodes and services count, so more tokens can share a body.
        let audience = match (list, subject) {
            (Some(list), _) => VisibilityGroup::Catalog(list.table.visibility(authorizer.permissions())),
            (
                None,
                WatchSubject::Node
                | WatchSubject::NodeServices
                | WatchSubject::Service
                | WatchSubject::Check
                | WatchSubject::Coordinate,
            ) => VisibilityGroup::Catalog(CatalogVisibility::new(authorizer.permissions(), None)),
            _ => VisibilityGroup::of(authorizer),
        };
        let origin = self.route.declares("near").then(|| self.near().origin()).flatten();
        // These other subjects end no wait, but can change the body. So a cached body is outdated after any change of
        // them.
        let others: &[WatchSubject] = match subject {
            _ if origin.is_some() => &[WatchSubject::Node, WatchSubject::Coordinate],
            WatchSubject::Check | WatchSubject::Coordinate => &[WatchSubject::Node],
            _ => &[],
        };
        let others = others.iter().map(|other| state.index_of(*other)).max().unwrap_or(0);
        let (subject_index, store) = (state.index_of(scope.subject()), self.store.unchecked());
        BodySharing {
            render_key: RenderKey::of(&self.head, audience, state.epoch()).near(origin.unwrap_or_default()),
            index: state.index_of(subject).max(others),
            is_pure: true,
            unchanged: Box::new(move |from, to| {
                others <= from && (subject_index <= from || store.unchanged_between(&scope, from, to))
            }),
        }
    }

    /// Lets the blocking queries with the same permissions share a body that `index` determines.
    pub(super) fn sharing_at(
        &self,
        (epoch, index): (u64, u64),
        authorizer: &Authorizer,
    ) -> Option<BodySharing<'static>> {
        self.shares(BodyReuse::Watchers).then(|| BodySharing {
            render_key: RenderKey::of(&self.head, VisibilityGroup::of(authorizer), epoch),
            index,
            is_pure: true,
            unchanged: Box::new(|_, _| false),
        })
    }

    /// Responds with what `select` finds in the state of a response. It runs in the background if it `is_long`. It may
    /// read any table, so only requests that see the same revision share a body.
    pub(super) fn show(
        &self,
        (response, headers): (ReadResponse<AuthorizedState>, HeaderMap),
        is_long: bool,
        reuse: BodyReuse,
        select: impl Fn(&State, &Authorizer) -> Result<LazyJson, HttpError> + Send + Sync + 'static,
    ) -> BoxFuture<'_, HandlerResult> {
        let seen = response.value.as_ref().filter(|_| self.shares(reuse));
        let sharing = seen.and_then(|seen| self.sharing_at((response.epoch, seen.0.revision()), &seen.1));
        let sharing = sharing.map(|sharing| BodySharing { is_pure: false, ..sharing });
        let seen = response.value;
        self.respond(headers, is_long, sharing, move || {
            let (state, authorizer) = seen.as_deref().ok_or_else(no_state)?;
            select(state, authorizer)
        })
    }

    /// The options of a read of nodes, services or checks.
    pub(super) fn discovery_options(&self) -> Result<ReadOptions, HttpError> {
        let mut options = self.query.read_options()?;
        if options.consistency == ReadConsistency::Default && !self.query.has("leader") {
            options.max_stale = self.context.config.discovery_max_stale;
        }
        Ok(options)
    }

    /// Waits as the request says. Returns the state, and the headers of the response.
    async fn read_subject(
        &self,
        scope: WatchScope,
        subject: WatchSubject,
    ) -> Result<(AuthorizedState, HeaderMap), HttpError> {
        let discovery = !matches!(
            subject,
            WatchSubject::Kv
                | WatchSubject::Session
                | WatchSubject::Root
                | WatchSubject::Lock
                | WatchSubject::Acl
                | WatchSubject::Coordinate
                | WatchSubject::Config
        );
        let options = if discovery && subject != WatchSubject::Query {
            self.discovery_options()?
        } else {
            self.query.read_options()?
        };
        // A change of a node is no change of its checks, but it can add them to a list that selects by nodes.
        let by_nodes =
            subject == WatchSubject::Check && self.route.declares("node-meta") && self.query.has("node-meta");
        let read_result = |state: &State, authorizer: &Authorizer| {
            let index = state.index_of(subject).max(if by_nodes { state.index_of(WatchSubject::Node) } else { 0 });
            Ok(ReadResult { value: Some(seen(state, authorizer)), index })
        };
        let response = if by_nodes {
            self.read_any(&options, &[scope, whole(WatchSubject::Node)], read_result).await?
        } else {
            self.read(&options, scope, read_result).await?
        };
        let headers = if discovery { reply::discovered(&response) } else { reply::indexed(&response) };
        Ok((response.value.ok_or_else(no_state)?, headers))
    }
}

/// All rows of a subject.
pub(super) fn whole(subject: WatchSubject) -> WatchScope {
    WatchScope::Prefix(subject, "".into())
}

/// The rows that a selection looks at. It stops counting when they are many.
fn rows_in(state: &State, scope: &WatchScope) -> usize {
    let (WatchScope::Key(subject, key) | WatchScope::Prefix(subject, key)) = scope;
    let name = String::from_utf8_lossy(key.as_bytes());
    // The prefix of a scope can end with a zero byte, which is not part of the name.
    let (catalog, name, enough) = (state.catalog(), name.strip_suffix('\0').unwrap_or(&name), limits::INLINE_ROWS + 1);
    match (subject, name.is_empty()) {
        (WatchSubject::Service, _) => catalog.instance_count(name),
        (WatchSubject::ServiceNames, _) => catalog.names_and_tags(),
        (WatchSubject::FailingCheck, _) => catalog.failing_count(),
        (WatchSubject::Node | WatchSubject::Coordinate, _) => catalog.counts().nodes,
        (WatchSubject::Check, true) => catalog.counts().checks,
        (WatchSubject::Check, false) => catalog.checks_on(name).take(enough).count(),
        (WatchSubject::NodeServices, true) => catalog.counts().instances,
        (WatchSubject::NodeServices, false) => catalog.services_on(name).take(enough).count(),
        (WatchSubject::NodeSessions, _) => state.sessions().on_node(name).take(enough).count(),
        (WatchSubject::Session, _) if matches!(scope, WatchScope::Prefix(..)) => state.sessions().len(),
        (WatchSubject::Session | WatchSubject::Root, _) => 1,
        _ => usize::MAX,
    }
}

/// Which requests get a body that was encoded for another one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BodyReuse {
    Always,
    /// Blocking queries, because one change wakes all of them.
    Watchers,
    /// None. For a body that can change without its index, such as with the time.
    Never,
}

/// Selects the rows of a response.
type SelectDocument = dyn Fn(&State, &Authorizer) -> LazyJson + Send + Sync;

/// A state, and what the client may see of it.
pub(super) type AuthorizedState = Arc<(State, Authorizer)>;

pub(super) fn seen(state: &State, authorizer: &Authorizer) -> AuthorizedState {
    Arc::new((state.clone(), authorizer.clone()))
}

pub(super) fn no_state() -> HttpError {
    HttpError::internal("bug: a state is always there")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::v1::{health, kv};

    /// A server holds one for each blocking query.
    #[test]
    fn the_future_of_a_waiting_query_is_small() {
        fn size<F>(_: impl Fn(ServerCall) -> F) -> usize {
            size_of::<F>()
        }
        let sizes = [size(kv::get), size(health::service)];
        assert!(sizes.iter().all(|size| *size <= 2560), "{sizes:?} bytes");
    }
}
