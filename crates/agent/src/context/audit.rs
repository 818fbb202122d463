//! Writes the requests of all protocols to the audit log.

use std::sync::Arc;

use percent_encoding::percent_decode_str;
use uuid::Uuid;

use super::{DataBackend, ProtocolContext};
use crate::acl::TokenBearer;
use crate::secret::Secret;
use crate::store::Caller;
use crate::telemetry::audit::{AuditLogger, AuditRecord};
use crate::telemetry::log::timestamp;
use crate::world::Instant;

/// The status of a request that was refused for its token.
const FORBIDDEN: u16 = 403;

/// The status of a request that ends without a response, as nginx logs it. A write may have been done.
const CANCELLED: u16 = 499;

/// The routes that name a token in their path.
const TOKEN_ROUTE: &str = "/v1/acl/token/";

/// A request that is written to the audit log after it is completed or cancelled.
pub struct AuditedRequest(Option<PendingAuditRecord>);

struct PendingAuditRecord {
    context: Arc<ProtocolContext>,
    audit: AuditLogger,
    record: AuditRecord,
    begun: Instant,
    /// The token, if this node did not know it when the request came.
    unresolved: Option<Secret>,
}

impl ProtocolContext {
    pub fn has_audit_log(&self) -> bool {
        self.audit.is_some()
    }

    /// Begins the record of a request, if the audit log is on. `path` must not contain the request's token.
    pub fn audit(
        self: &Arc<Self>,
        caller: &Caller,
        method: &str,
        path: impl FnOnce() -> String,
    ) -> Option<AuditedRequest> {
        let audit = self.audit.clone()?;
        // Look up the accessor now, because the request can delete its own token.
        let accessor = self.user_name(caller).or_else(|| self.accessor(caller.token()));
        let unresolved = accessor.is_none().then(|| Secret(caller.token().into()));
        let record = AuditRecord {
            time: String::new(),
            accessor: accessor.unwrap_or_else(|| "unknown".into()),
            client: caller.address().map(|address| address.to_string()),
            agent: caller.agent().into(),
            method: method.into(),
            path: self.redact(path()),
            status: 0,
            took_ms: 0,
        };
        Some(AuditedRequest(Some(PendingAuditRecord {
            context: self.clone(),
            audit,
            record,
            begun: self.world.clock.now(),
            unresolved,
        })))
    }

    /// Hides the id in the path of a request about a token, unless it is a known accessor id. People give a secret in
    /// its place, and no lookup could recognize every spelling of one.
    fn redact(&self, path: String) -> String {
        let Some(rest) = path.strip_prefix(TOKEN_ROUTE) else { return path };
        let (name, query) = rest.split_at(rest.find('?').unwrap_or(rest.len()));
        let name = percent_decode_str(name).decode_utf8_lossy();
        let (id, action) = name.split_at(name.strip_suffix("/clone").unwrap_or(&name).len());
        // Only a server can tell that an id is an accessor. `self`, `anonymous` and an empty id are never secrets.
        let is_public = match (Uuid::try_parse(id), &self.backend) {
            (Ok(id), DataBackend::Server(store)) => {
                store.unchecked().read_local(|state| state.acl().token(id).is_some())
            }
            _ => matches!(id, "" | "self" | "anonymous"),
        };
        format!("{TOKEN_ROUTE}{}{action}{query}", if is_public { id } else { "<hidden>" })
    }

    /// What stands in place of an accessor id for one of etcd's users.
    fn user_name(&self, caller: &Caller) -> Option<String> {
        let DataBackend::Server(store) = &self.backend else { return None };
        store
            .unchecked()
            .read_local(|state| Some(format!("user:{}", state.users().by_id(store.user(caller, state)?.id)?.0)))
    }

    /// The accessor id of a token, as far as this node knows it.
    fn accessor(&self, secret: &str) -> Option<String> {
        let bearer = match &self.backend {
            _ if self.is_recovery_token(secret) => return Some("agent-recovery".into()),
            _ if secret.is_empty() || self.enforces_tokens() == Some(false) => TokenBearer::Anonymous,
            DataBackend::Server(store) => {
                store.unchecked().read_local(|state| self.access.permissions(state, secret).ok())?.bearer().clone()
            }
            DataBackend::Client(_) => self.token_cache.bearer(secret)?,
        };
        Some(if let TokenBearer::Token(accessor) = bearer { accessor.to_string() } else { "anonymous".into() })
    }
}

impl AuditedRequest {
    /// Writes the record, with the duration of the response and the status that it has, or would have, in HTTP.
    pub fn end(mut self, status: u16) {
        self.0.take().into_iter().for_each(|pending| pending.write(status));
    }
}

impl Drop for AuditedRequest {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(|pending| pending.write(CANCELLED));
    }
}

impl PendingAuditRecord {
    /// Completes the record and writes it. A token that was unknown when the request came is looked up again.
    fn write(self, status: u16) {
        let PendingAuditRecord { context, audit, record, begun, unresolved } = self;
        let clock = &context.world.clock;
        let took_ms = u64::try_from(clock.now().since(begun).as_millis()).unwrap_or(u64::MAX);
        let mut record = AuditRecord { time: timestamp(clock.wall()), status, took_ms, ..record };
        let Some(Secret(secret)) = unresolved else { return audit.note(&record) };
        match (context.accessor(&secret), &context.backend, audit.reserve()) {
            (Some(accessor), ..) => audit.note(&AuditRecord { accessor, ..record }),
            // A request that needs no permission has not resolved its token. A task does that and then writes the
            // record, so that the client does not wait.
            (None, DataBackend::Client(forwarder), Some(permit)) if ![FORBIDDEN, CANCELLED].contains(&status) => {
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
