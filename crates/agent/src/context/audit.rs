//! Writes the requests of all protocols to the audit log.

use std::sync::Arc;

use super::{Backend, Context};
use crate::acl::Bearer;
use crate::secret::Secret;
use crate::store::Caller;
use crate::telemetry::audit::{Audit, Record};
use crate::telemetry::log::timestamp;
use crate::world::Instant;

/// The status of a request that was refused for its token.
const FORBIDDEN: u16 = 403;

/// The status of a request that ends without an answer, as nginx logs it. A write may have been done.
const CANCELLED: u16 = 499;

/// A request that is written to the audit log after it is answered or cancelled.
pub struct Audited(Option<Pending>);

struct Pending {
    context: Arc<Context>,
    audit: Audit,
    record: Record,
    begun: Instant,
    /// The token, if this node did not know it when the request came.
    unresolved: Option<Secret>,
}

impl Context {
    /// Begins the record of a request, if the audit log is on. `path` must not contain the request's token.
    pub fn audit(self: &Arc<Self>, caller: &Caller, method: &str, path: impl FnOnce() -> String) -> Option<Audited> {
        let audit = self.audit.clone()?;
        // The request can delete its own token.
        let accessor = self.accessor(caller.token());
        let unresolved = accessor.is_none().then(|| Secret(caller.token().into()));
        let record = Record {
            time: String::new(),
            accessor: accessor.unwrap_or_else(|| "unknown".into()),
            client: caller.address().map(|address| address.to_string()),
            agent: caller.agent().into(),
            method: method.into(),
            path: self.redact(path()),
            status: 0,
            took_ms: 0,
        };
        Some(Audited(Some(Pending { context: self.clone(), audit, record, begun: self.world.clock.now(), unresolved })))
    }

    /// Hides a known secret in the path of a request about tokens, where people mistake it for an accessor id.
    fn redact(&self, path: String) -> String {
        let id = path.strip_prefix("/v1/acl/token/").and_then(|rest| rest.split(['/', '?']).next());
        match id.filter(|id| self.accessor(id).is_some_and(|accessor| accessor != "anonymous")) {
            Some(secret) => path.replace(secret, "<hidden>"),
            None => path,
        }
    }

    /// The accessor id of a token, as far as this node knows it.
    fn accessor(&self, secret: &str) -> Option<String> {
        let bearer = match &self.backend {
            _ if self.is_recovery_token(secret) => return Some("agent-recovery".into()),
            _ if secret.is_empty() || self.enforces_tokens() == Some(false) => Bearer::Anonymous,
            Backend::Server(store) => {
                store.unchecked().here(|state| self.access.rights(state, secret).ok())?.bearer().clone()
            }
            Backend::Client(_) => self.token_cache.bearer(secret)?,
        };
        Some(if let Bearer::Token(accessor) = bearer { accessor.to_string() } else { "anonymous".into() })
    }
}

impl Audited {
    /// Writes the record, with the duration of the answer and the status that it has, or would have, in HTTP.
    pub fn end(mut self, status: u16) {
        self.0.take().into_iter().for_each(|pending| pending.write(status));
    }
}

impl Drop for Audited {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(|pending| pending.write(CANCELLED));
    }
}

impl Pending {
    fn write(self, status: u16) {
        let Pending { context, audit, record, begun, unresolved } = self;
        let clock = &context.world.clock;
        let took_ms = u64::try_from(clock.now().since(begun).as_millis()).unwrap_or(u64::MAX);
        let mut record = Record { time: timestamp(clock.wall()), status, took_ms, ..record };
        let Some(Secret(secret)) = unresolved else { return audit.note(&record) };
        match (context.accessor(&secret), &context.backend, audit.reserve()) {
            (Some(accessor), ..) => audit.note(&Record { accessor, ..record }),
            // A request that needs no right has not resolved its token. The line waits for that, the client does not.
            (None, Backend::Client(forwarder), Some(permit)) if ![FORBIDDEN, CANCELLED].contains(&status) => {
                let forwarder = forwarder.clone();
                context.world.clone().spawn(async move {
                    tokio::select! {
                        biased;
                        _ = context.resolve_token(&forwarder, &secret) => {}
                        () = context.stopped() => {}
                    }
                    record.accessor = context.accessor(&secret).unwrap_or(record.accessor);
                    audit.note(&record);
                    drop(permit);
                });
            }
            _ => audit.note(&record),
        }
    }
}
