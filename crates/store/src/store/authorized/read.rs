//! Reads and blocking queries of a caller.

use std::any::Any;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

use super::{AccessError, AuthorizedReadFn, AuthorizedStore, Caller, stopped};
use crate::acl::{AccessControl, Authorizer, Permissions, UnknownToken};
use crate::error::Error;
use crate::limits;
use crate::state::{Key, KvTable, State};
use crate::store::{HistoryCompacted, ReadOptions, ReadResponse, ReadResult, Store, WatchScope};

/// What a read has found, without its type.
type ErasedReadResult = Box<dyn Any + Send>;

impl AuthorizedStore {
    /// Reads what the caller may see, after a wait if `options` request one. `evaluate` checks the permissions, and can
    /// be called several times. A wait also ends when the caller's permissions change.
    ///
    /// # Errors
    /// What `evaluate` returns, an unknown token, or as [`Store::read`]. [`Error::Retry`] if the server stops.
    pub async fn read<T: Send + 'static, E: From<AccessError> + Send>(
        &self,
        caller: &Caller,
        options: &ReadOptions,
        scope: WatchScope,
        evaluate: impl Fn(&State, &Authorizer) -> Result<ReadResult<T>, E> + Sync,
    ) -> Result<ReadResponse<T>, E> {
        let erased = |state: &State, authorizer: &Authorizer| {
            let ReadResult { value, index } = evaluate(state, authorizer)?;
            Ok::<_, E>(ReadResult { value: value.map(|value| Box::new(value) as ErasedReadResult), index })
        };
        let response = self.read_erased(caller, options, &scope, &erased).await?;
        // Every value comes from `erased`, so it has this type.
        Ok(response.map(|value| value.downcast().ok().map(|value| *value)))
    }

    /// The body of [`AuthorizedStore::read`]. It is compiled once for each protocol, and not for each handler.
    async fn read_erased<E: From<AccessError> + Send>(
        &self,
        caller: &Caller,
        options: &ReadOptions,
        scope: &WatchScope,
        evaluate: AuthorizedReadFn<'_, ReadResult<ErasedReadResult>, E>,
    ) -> Result<ReadResponse<ErasedReadResult>, E> {
        // Whether the last evaluation could not look up the token yet. For example, access control is turned on a moment
        // before the first tokens exist.
        let awaits_token = AtomicBool::new(false);
        let authorized = |state: &State| {
            caller.filtered().set(false);
            let authorizer = self.authorizer(caller, state);
            awaits_token.store(matches!(authorizer, Err(AccessError::Failed(_))), Ordering::Relaxed);
            match authorizer.map_err(E::from).and_then(|authorizer| evaluate(state, &authorizer)) {
                Ok(ReadResult { value, index }) => ReadResult { value: value.map(Ok), index },
                // The highest index ends any wait, so a blocking query returns a refusal at once.
                Err(refused) => ReadResult { value: Some(Err(refused)), index: u64::MAX },
            }
        };
        let store = &self.0.store;

        // A blocking query waits until its data or the caller's permissions change.
        if options.index > 0 {
            let permissions = self.authorize_before_wait(caller, evaluate).await?;
            let changed = pin!(self.permissions_changed(caller, permissions));
            let reading = pin!(store.read(options, scope.clone(), &authorized));
            tokio::select! {
                biased;
                response = until_stopped(self.0.stopping.clone(), reading) => if !awaits_token.load(Ordering::Relaxed) {
                    return refusal_to_error(response);
                },
                () = changed => {}
            }
        }

        // A plain read comes here, and so does a blocking query whose permissions have changed or whose token could not
        // be looked up. Read without blocking, and wait a few times for such a token.
        let at_once = ReadOptions { index: 0, ..options.clone() };
        let mut waits_left = limits::TOKEN_WAITS;
        loop {
            let response = store.read(&at_once, scope.clone(), &authorized).await;
            if !awaits_token.load(Ordering::Relaxed) || waits_left == 0 {
                return refusal_to_error(response);
            }
            waits_left -= 1;
            Box::pin(self.wait_for_token(caller)).await.map_err(AccessError::from)?;
        }
    }

    /// Evaluates a blocking query once, so that a refusal does not wait for a change. Returns the permissions with which
    /// its wait begins.
    async fn authorize_before_wait<E: From<AccessError> + Send>(
        &self,
        caller: &Caller,
        evaluate: AuthorizedReadFn<'_, ReadResult<ErasedReadResult>, E>,
    ) -> Result<Result<Permissions, UnknownToken>, E> {
        let access = &self.0.access;
        if !access.may_be_on() {
            return Ok(self.0.store.read_local(|state| access.permissions(state, caller.token())));
        }
        let permissions_if_allowed = |state: &State, authorizer: &Authorizer| {
            evaluate(state, authorizer).map(|_| access.permissions(state, caller.token()))
        };
        self.decide(caller, false, &permissions_if_allowed).await
    }

    /// Waits until the permissions of the caller's token differ from these.
    async fn permissions_changed(&self, caller: &Caller, before: Result<Permissions, UnknownToken>) {
        loop {
            // Subscribe before the comparison, so that no change falls between it and the wait.
            let subscriber = self.subscribe(caller);
            if self.0.store.read_local(|state| self.0.access.permissions(state, caller.token())) != before {
                return;
            }
            subscriber.changed().await;
        }
    }

    /// Reads one state, as fresh as `options` say. `evaluate` checks the permissions.
    ///
    /// # Errors
    /// What `evaluate` returns, an unknown token, or as [`Store::read_once`].
    pub async fn read_once<T, E: From<AccessError>>(
        &self,
        caller: &Caller,
        options: &ReadOptions,
        evaluate: impl FnOnce(&State, &Authorizer) -> Result<T, E>,
    ) -> Result<ReadResponse<T>, E> {
        let fresh = self.fresh_view(caller, options).await.map_err(AccessError::from)?;
        let state = &fresh.view.state;
        let value = evaluate(state, &self.authorizer(caller, state)?)?;
        Ok(self.0.store.read_response(ReadResult { value: Some(value), index: state.revision() }, &fresh))
    }

    /// The keys under a prefix as they were at a revision, and what the caller may see of them now.
    ///
    /// # Errors
    /// An unknown token, or as [`Store::past`].
    pub async fn past(
        &self,
        caller: &Caller,
        options: &ReadOptions,
        prefix: Key,
        at: u64,
    ) -> Result<Result<(ReadResponse<KvTable>, Authorizer), HistoryCompacted>, AccessError> {
        let then = self.0.store.past(options, prefix, at).await?;
        let authorizer = self.authorizer(caller, &self.fresh_view(caller, options).await?.view.state)?;
        Ok(then.map(|then| (then, authorizer)))
    }

    /// [`Store::remembering`], and what the caller may see now.
    ///
    /// # Errors
    /// As [`AuthorizedStore::past`].
    pub async fn remembering(
        &self,
        caller: &Caller,
        options: &ReadOptions,
        at: u64,
    ) -> Result<Result<(ReadResponse<KvTable>, Authorizer), HistoryCompacted>, AccessError> {
        let now = self.0.store.remembering(options, at).await?;
        // That read has made this server's state as fresh as `options` say.
        let authorizer = self.local_authorizer(caller)?;
        Ok(now.map(|now| (now, authorizer)))
    }
}

impl Store {
    /// [`AuthorizedStore::read_once`] for a protocol that never waits and cannot refuse, such as DNS. Only the caller's
    /// token counts, and an unknown one sees nothing.
    ///
    /// # Errors
    /// As [`Store::read_once`].
    pub async fn read_once_as<T>(
        &self,
        access: &AccessControl,
        caller: &Caller,
        options: &ReadOptions,
        evaluate: impl FnOnce(&State, &Authorizer) -> T,
    ) -> Result<T, Error> {
        if let Some(resolver) = self.read_local(|state| access.resolver_for(state, caller.token()).cloned()) {
            resolver.resolve(caller.token()).await?;
        }
        let state = &self.fresh_view(options).await?.view.state;
        Ok(evaluate(state, &access.authorizer_or_deny(state, caller.token(), caller.filtered())))
    }
}

/// Turns a refusal inside of a response into an error.
fn refusal_to_error<E: From<AccessError>>(
    response: Result<ReadResponse<Result<ErasedReadResult, E>>, Error>,
) -> Result<ReadResponse<ErasedReadResult>, E> {
    let mut refused = None;
    let response =
        response.map_err(AccessError::from)?.map(|result| result.map_err(|reason| refused = Some(reason)).ok());
    refused.map_or(Ok(response), Err)
}

/// Ends a blocking query when the server stops, and tells its client to ask another server. Otherwise a rolling restart
/// would wait for the longest query.
async fn until_stopped<T>(
    stopping: watch::Receiver<bool>,
    reading: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::select! {
        biased;
        response = reading => response,
        () = stopped(stopping) => {
            Err(Error::Retry("This server is shutting down; repeat the query at another one".into()))
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_blocking_query_is_answered_when_the_server_stops() {
        let (stop, stopping) = watch::channel(false);
        let mut waiting = pin!(until_stopped(stopping.clone(), std::future::pending::<Result<(), Error>>()));
        assert!(waiting.as_mut().now_or_never().is_none());
        stop.send_replace(true);
        let failure = waiting.now_or_never().expect("it is answered").unwrap_err();
        assert_eq!(failure, Error::Retry("This server is shutting down; repeat the query at another one".into()));
        let ready = until_stopped(stopping, async { Ok(7) });
        assert_eq!(ready.now_or_never().unwrap().unwrap(), 7, "what is there is still given");
    }
}
