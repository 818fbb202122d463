//! A request that only a server can answer. Its handler gets the store with it, and no other handler does.

use std::ops::Deref;

use super::server::rendered::{Question, Rendered};
use super::server::reply::{self, Encoded, Failure};
use super::{Call, Outcome, extract};
use crate::acl::Authorizer;
use crate::api::json;
use crate::state::{Command, Reply, RequestId, State, Subject};
use crate::store::{Answer, AuthorizedStore, Consistency, Found, ReadOptions, Scope};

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

    /// See [`AuthorizedStore::glance`].
    pub(super) fn glance<T>(
        &self,
        options: &ReadOptions,
        evaluate: impl FnOnce(&State, &Authorizer) -> Result<T, Failure>,
    ) -> impl Future<Output = Result<Answer<T>, Failure>> {
        self.store.glance(&self.caller, options, evaluate)
    }

    /// See [`AuthorizedStore::write`].
    pub(super) async fn write(&self, command: Command) -> Result<Reply, Failure> {
        let request = self.request_id()?;
        Ok(self.store.write(&self.caller, request, command).await?)
    }

    /// The id with which the client can repeat a write (R3).
    pub(super) fn request_id(&self) -> Result<Option<RequestId>, Failure> {
        extract::request_id(&self.head.headers, self.store.unchecked().entries())
    }

    /// Answers a read of anything but keys. Its index is that of its whole subject.
    pub(super) async fn answer_subject<T: serde::Serialize>(
        &self,
        scope: Scope,
        find: impl Fn(&State, &Authorizer) -> Option<T> + Sync,
    ) -> Outcome {
        let encode = |state: &State, authorizer: &Authorizer| json::to_vec(&find(state, authorizer), self.style());
        self.answer_encoded(scope, &encode).await
    }

    /// The body of [`ServerCall::answer_subject`]. It is not generic, so that all handlers share one copy.
    async fn answer_encoded(&self, scope: Scope, encode: &(dyn Fn(&State, &Authorizer) -> Vec<u8> + Sync)) -> Outcome {
        let mut options = self.query.read_options()?;
        let subject = scope.subject();
        let discovery = !matches!(
            subject,
            Subject::Kv | Subject::Session | Subject::Root | Subject::Lock | Subject::Acl | Subject::Place
        );
        if discovery
            && subject != Subject::Query
            && options.consistency == Consistency::Default
            && !self.query.has("leader")
        {
            options.max_stale = self.edge.config.discovery_max_stale;
        }
        // Boxed, because a state is large, and the future of a waiting query would have room for it.
        let found = |state: &State, authorizer: &Authorizer| {
            Ok(Found { value: Some((Box::new(state.clone()), authorizer.clone())), index: state.index_of(subject) })
        };
        let answer = self.read(&options, scope, found).await?;
        let (state, authorizer) =
            answer.value.as_ref().ok_or_else(|| Failure::internal("bug: a state is always there"))?;
        let filtered = self.caller.filtered();
        let render = || {
            let body = Encoded::new(&self.head.headers, encode(state, authorizer).into());
            Rendered { body, hides: filtered.get() }
        };
        // The order by distance depends on the client and on coordinates, which have another index.
        let shared = subject == Subject::Service && !(self.route.declares("near") && self.query.has("near"));
        let shown = || {
            let question = || Question::of(&self.head, self.caller.token());
            let Rendered { body, hides } = match shared {
                true => self.edge.bodies.get(question(), answer.index, authorizer.rights(), render),
                false => render(),
            };
            filtered.set(hides);
            body.json(if discovery { reply::discovered(&answer) } else { reply::indexed(&answer) })
        };
        self.edge.held.make(&self.edge.world, shown).await
    }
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
