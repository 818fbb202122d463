//! A request that only a server can answer. Its handler gets the store with it, and no other handler does.

use std::ops::Deref;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::select_all;
use http::HeaderMap;
use quorate_cluster::internal::{AuthorizedStoreExt, Writer};

use super::lists::{self, ListQuery, Part, Table};
use super::server::rendered::{Question, Rendered};
use super::server::reply::{self, Encoded, Failure};
use super::server::{held, offload};
use super::{Call, Outcome, extract};
use crate::acl::{Authorizer, Visibility};
use crate::api::json;
use crate::budget::Resource;
use crate::limits;
use crate::state::{Command, Reply, State, Subject};
use crate::store::{Answer, AuthorizedStore, Consistency, Found, ReadOptions, Scope, WriteOptions};

/// A [`Call`] on a server. The methods here call the store as the client of the request.
pub(crate) struct ServerCall {
    pub(super) call: Box<Call>,
    pub(super) store: AuthorizedStore,
}

impl Deref for ServerCall {
    type Target = Call;

    fn deref(&self) -> &Call {
        &self.call
    }
}

impl ServerCall {
    /// See [`AuthorizedStore::read`].
    // Not an `async fn`, which would hold the arguments twice.
    pub(super) fn read<T: Send + 'static>(
        &self,
        options: &ReadOptions,
        scope: Scope,
        evaluate: impl Fn(&State, &Authorizer) -> Result<Found<T>, Failure> + Sync,
    ) -> impl Future<Output = Result<Answer<T>, Failure>> {
        self.store.read(&self.caller, options, scope, evaluate)
    }

    /// [`ServerCall::read`] for an answer that depends on one scope or more. Its index must cover all of them.
    pub(super) async fn read_any<T: Send + 'static>(
        &self,
        options: &ReadOptions,
        scopes: &[Scope],
        evaluate: impl Fn(&State, &Authorizer) -> Result<Found<T>, Failure> + Sync,
    ) -> Result<Answer<T>, Failure> {
        let scopes = if options.index > 0 { scopes } else { &scopes[..1] };
        // The request is charged for its first wait.
        let _waits = self.account.acquire_now(Resource::Waits, scopes.len() - 1)?;
        let reads = Vec::from_iter(scopes.iter().map(|scope| Box::pin(self.read(options, scope.clone(), &evaluate))));
        select_all(reads).await.0
    }

    /// See [`AuthorizedStore::glance`].
    pub(super) fn glance<T>(
        &self,
        options: &ReadOptions,
        evaluate: impl FnOnce(&State, &Authorizer) -> Result<T, Failure>,
    ) -> impl Future<Output = Result<Answer<T>, Failure>> {
        self.store.glance(&self.caller, options, evaluate)
    }

    /// [`ServerCall::answer_subject`] for a read that can be refused. All its scopes have one subject.
    pub(super) async fn answer_checked<T: serde::Serialize>(
        &self,
        scopes: &[Scope],
        find: impl Fn(&State, &Authorizer) -> Result<Option<T>, Failure> + Sync,
        missing: impl FnOnce() -> Failure,
    ) -> Outcome {
        let subject = scopes[0].subject();
        let found = |state: &State, authorizer: &Authorizer| {
            let value = find(state, authorizer)?.map(|value| json::to_vec(&value, self.style()));
            Ok(Found { value, index: state.index_of(subject) })
        };
        let answer = self.read_any(&self.query.read_options()?, scopes, found).await?;
        let headers = if self.route.declares("cached") { reply::discovered(&answer) } else { reply::indexed(&answer) };
        let Some(body) = answer.value else {
            // A client can wait for it to appear.
            let mut response = missing().into_response();
            response.headers_mut().extend(headers);
            return Ok(response);
        };
        Ok(reply::json(&self.head.headers, headers, body))
    }

    /// Writes as the client, with the id of its request. A handler reads its body first.
    pub(super) fn writer(&self) -> Result<Writer<'_>, Failure> {
        Ok(self.store.writer(&self.caller).with_request(self.request_id()?))
    }

    /// See [`Writer::write`]. An invalid request gets 400.
    pub(super) async fn write(&self, command: Command) -> Result<Reply, Failure> {
        self.write_or(command, Failure::bad_request).await
    }

    /// The same for an endpoint with another failure for an invalid request: see [`Failure::refused`].
    pub(super) async fn write_or(&self, command: Command, invalid: fn(String) -> Failure) -> Result<Reply, Failure> {
        let written = self.writer()?.with_options(&self.write_options()?).write(command).await;
        written.map_err(|error| Failure::of_write(error, invalid))
    }

    /// The message of a write, and the life of its key.
    pub(super) fn write_options(&self) -> Result<WriteOptions, Failure> {
        let expire = if self.route.declares("expire") { self.query.life("expire")? } else { None };
        Ok(WriteOptions { message: extract::message(&self.head.headers)?, expire })
    }

    /// Answers a read of anything but keys. Its index is that of its whole subject.
    pub(super) async fn answer_subject<T: serde::Serialize>(
        &self,
        scope: Scope,
        find: impl Fn(&State, &Authorizer) -> Option<T> + Send + Sync,
    ) -> Outcome {
        let encode = |state: &State, authorizer: &Authorizer| json::to_vec(&find(state, authorizer), self.style());
        self.answer_encoded(scope, &encode).await
    }

    /// The body of [`ServerCall::answer_subject`]. It is not generic, so that all handlers share one copy.
    async fn answer_encoded(&self, scope: Scope, encode: &Encode<'_>) -> Outcome {
        let subject = scope.subject().parent();
        let (seen, headers) = self.read_subject(scope, subject).await?;
        let shown =
            || Encoded::new(&self.head.headers, encode(&seen.state, &seen.authorizer).into()).json(headers.clone());
        held::make(&self.account, shown).await
    }

    /// [`ServerCall::answer_subject`] for a list of the catalog, which can be long. It has the index of `subject`.
    pub(super) fn answer_list<T: serde::Serialize>(
        &self,
        (scope, subject): (Scope, Subject),
        find: impl Fn(&State, &Authorizer) -> T + Send + Sync + 'static,
    ) -> impl Future<Output = Outcome> {
        let style = self.style();
        self.answer_shared(
            scope,
            subject,
            Arc::new(move |state, authorizer| json::to_vec(&find(state, authorizer), style)),
            None,
        )
    }

    /// [`ServerCall::answer_list`] for a list whose elements each come from one row of a table. It is maintained row by
    /// row, and client agents can poll it for deltas.
    pub(super) fn answer_rows<T: serde::Serialize>(
        &self,
        table: Table,
        find: impl Fn(&State, &Authorizer, Part<'_>) -> Vec<T> + Send + Sync + 'static,
    ) -> impl Future<Output = Outcome> {
        let style = self.style();
        let scope = table.scope();
        let subject = scope.subject();
        let list = Arc::new(ListQuery {
            table,
            encode: Box::new(move |state, authorizer, part| json::to_vec(&find(state, authorizer, part), style)),
        });
        let is_rearranged = lists::REARRANGING.iter().any(|name| self.query.has(name));
        if lists::is_poll(&self.head.headers) && !is_rearranged {
            return lists::poll(self, list).boxed().left_future();
        }
        let by_rows = (!is_rearranged).then(|| list.clone());
        let encode = move |state: &State, authorizer: &Authorizer| (list.encode)(state, authorizer, Part::ALL);
        self.answer_shared(scope, subject, Arc::new(encode), by_rows).right_future()
    }

    async fn answer_shared(
        &self,
        scope: Scope,
        subject: Subject,
        encode: Arc<Encode<'static>>,
        list: Option<Arc<ListQuery>>,
    ) -> Outcome {
        let (seen, headers) = self.read_subject(scope.clone(), subject).await?;
        if let Some(list) = list.as_ref().filter(|list| self.is_long(list.table.count(seen.state.catalog()))) {
            let response = Box::pin(list.respond(self, &seen.authorizer, seen.state.revision(), headers.clone()));
            if let Some(response) = response.await? {
                return Ok(response);
            }
        }
        // Every registration ends a wait for the list of services, as in Consul, but few change its body.
        let lists_names =
            scope.subject() == Subject::NodeServices && !self.query.has("filter") && !self.query.has("node-meta");
        let scope = if lists_names { whole(Subject::ServiceNames) } else { scope };
        // The order by distance depends on the client and on coordinates. Lists of checks also depend on nodes.
        let shared = subject != Subject::Check && !(self.route.declares("near") && self.query.has("near"));
        let unchanged = |from, to| {
            seen.state.index_of(scope.subject()) <= from || self.store.unchecked().unchanged_between(&scope, from, to)
        };
        let shown = || async {
            let (render, index) = (self.render(&scope, &seen, &encode), seen.state.index_of(subject));
            let Rendered { body, hides } = match shared {
                true => {
                    let rights = seen.authorizer.rights();
                    let visibility = list
                        .as_ref()
                        .map_or_else(|| Visibility::new(rights, None), |list| list.table.visibility(rights));
                    let question = Question::of(&self.head, visibility);
                    let body = self.edge.bodies.get(question, (index, &unchanged), render);
                    // After a failure, each read that has waited for the body tries on its own.
                    self.edge.world.timeout(limits::OFFLOAD_WAIT * 2, body).await.ok_or_else(offload::busy)??
                }
                false => render.await?,
            };
            self.caller.filtered().set(hides);
            Ok(body.json(headers.clone()))
        };
        // Boxed, because the future of a waiting query would have room for it.
        Box::pin(held::make_with(&self.account, shown)).await
    }

    /// Makes a body here, or in the background if the scope has many rows.
    async fn render(
        &self,
        scope: &Scope,
        seen: &Arc<Seen>,
        encode: &Arc<Encode<'static>>,
    ) -> Result<Rendered, Failure> {
        let catalog = seen.state.catalog();
        let rows = match scope {
            Scope::Prefix(Subject::Service, key) if let Some(name) = key.as_bytes().strip_suffix(b"\0") => {
                catalog.instance_count(&String::from_utf8_lossy(name))
            }
            Scope::Prefix(Subject::ServiceNames, _) => catalog.names_and_tags(),
            Scope::Key(Subject::FailingCheck, _) => catalog.failing_count(),
            Scope::Prefix(Subject::Node, _) => catalog.counts().nodes,
            Scope::Prefix(Subject::Check, _) => catalog.counts().checks,
            _ => catalog.counts().instances,
        };
        let (seen, encode, filtered) = (seen.clone(), encode.clone(), self.caller.filtered().clone());
        let gzip = reply::accepts_gzip(&self.head.headers);
        let render = move || {
            let body = Encoded::accepting(gzip, encode(&seen.state, &seen.authorizer).into());
            Rendered { body, hides: filtered.get() }
        };
        self.offload().run_if(self.is_long(rows), render).await
    }

    /// Whether looking at so many rows would delay the other clients of a worker.
    pub(super) fn is_long(&self, rows: usize) -> bool {
        rows > self.edge.world.entropy.portion(limits::INLINE_ROWS)
    }

    /// The options of a read of nodes, services or checks.
    pub(super) fn discovery_options(&self) -> Result<ReadOptions, Failure> {
        let mut options = self.query.read_options()?;
        if options.consistency == Consistency::Default && !self.query.has("leader") {
            options.max_stale = self.edge.config.discovery_max_stale;
        }
        Ok(options)
    }

    /// Waits as the request says. Returns the state, and the headers of the answer.
    async fn read_subject(&self, scope: Scope, subject: Subject) -> Result<(Arc<Seen>, HeaderMap), Failure> {
        let discovery = !matches!(
            subject,
            Subject::Kv
                | Subject::Session
                | Subject::Root
                | Subject::Lock
                | Subject::Acl
                | Subject::Place
                | Subject::Config
        );
        let options = if discovery && subject != Subject::Query {
            self.discovery_options()?
        } else {
            self.query.read_options()?
        };
        // A change of a node is no change of its checks, but it can add them to a list that selects by nodes.
        let by_nodes = subject == Subject::Check && self.route.declares("node-meta") && self.query.has("node-meta");
        let found = |state: &State, authorizer: &Authorizer| {
            let seen = Seen { state: state.clone(), authorizer: authorizer.clone() };
            let index = state.index_of(subject).max(if by_nodes { state.index_of(Subject::Node) } else { 0 });
            Ok(Found { value: Some(Arc::new(seen)), index })
        };
        let answer = if by_nodes {
            self.read_any(&options, &[scope, whole(Subject::Node)], found).await?
        } else {
            self.read(&options, scope, found).await?
        };
        let headers = if discovery { reply::discovered(&answer) } else { reply::indexed(&answer) };
        Ok((answer.value.ok_or_else(|| Failure::internal("bug: a state is always there"))?, headers))
    }
}

/// All rows of a subject.
pub(super) fn whole(subject: Subject) -> Scope {
    Scope::Prefix(subject, "".into())
}

/// Writes the JSON of an answer.
type Encode<'a> = dyn Fn(&State, &Authorizer) -> Vec<u8> + Send + Sync + 'a;

/// A state, and what the client may see of it.
struct Seen {
    state: State,
    authorizer: Authorizer,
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
