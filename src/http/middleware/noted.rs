//! Writes requests to the audit log.

use std::sync::Arc;

use http::StatusCode;

use crate::acl::Bearer;
use crate::forward::Data;
use crate::http::{Call, Edge, extract};
use crate::secret::Secret;
use crate::telemetry::audit::{Audit, Record};
use crate::telemetry::log::timestamp;
use crate::world::Instant;

/// A request that is written to the audit log after it is answered.
pub struct Noted {
    edge: Arc<Edge>,
    audit: Audit,
    record: Record,
    begun: Instant,
    /// The token, if this node did not know it when the request came.
    unresolved: Option<Secret>,
}

impl Call {
    /// The entry for this request, if the audit log is on.
    pub fn record(&self) -> Option<Noted> {
        let audit = self.edge.audit.clone()?;
        let caller = &self.caller;
        let accessor = match self.has_recovery_token() {
            true => Some("agent-recovery".into()),
            false => accessor(&self.edge, caller.token()),
        };
        let unresolved = accessor.is_none().then(|| Secret(caller.token().into()));
        let uri = &self.head.uri;
        let query = uri.query().unwrap_or_default().split('&').filter(|part| !extract::is_token(part));
        let query: Vec<&str> = query.filter(|part| !part.is_empty()).collect();
        let record = Record {
            time: String::new(),
            accessor: accessor.unwrap_or_else(|| "unknown".into()),
            client: caller.address().map(|address| address.to_string()),
            agent: caller.agent().into(),
            method: self.head.method.to_string(),
            path: if query.is_empty() { uri.path().into() } else { format!("{}?{}", uri.path(), query.join("&")) },
            status: 0,
            took_ms: 0,
        };
        Some(Noted { edge: self.edge.clone(), audit, record, begun: self.edge.world.clock.now(), unresolved })
    }
}

/// The accessor id of a token, as far as this node knows it.
fn accessor(edge: &Edge, secret: &str) -> Option<String> {
    let bearer = match &edge.data {
        _ if secret.is_empty() || edge.enforces_tokens() == Some(false) => Bearer::Anonymous,
        Data::Here(store) => store.here(|state| edge.access.rights(state, secret).ok())?.bearer().clone(),
        Data::Elsewhere(_) => edge.token_cache.bearer(secret)?,
    };
    Some(if let Bearer::Token(accessor) = bearer { accessor.to_string() } else { "anonymous".into() })
}

impl Noted {
    /// Writes the entry, with the status and the duration of the answer.
    pub fn end(self, status: StatusCode) {
        let clock = &self.edge.world.clock;
        let took = clock.now().since(self.begun).as_millis();
        let took_ms = u64::try_from(took).unwrap_or(u64::MAX);
        let mut record = Record { time: timestamp(clock.wall()), status: status.as_u16(), took_ms, ..self.record };
        let (edge, audit) = (self.edge, self.audit);
        let Some(Secret(secret)) = self.unresolved else { return audit.note(&record) };
        match (accessor(&edge, &secret), edge.data.clone(), audit.reserve()) {
            (Some(accessor), ..) => audit.note(&Record { accessor, ..record }),
            // A request that needs no right has not resolved its token. The line waits for that, the client does not.
            (None, Data::Elsewhere(carrier), Some(permit)) if status != StatusCode::FORBIDDEN => {
                edge.world.clone().spawn(async move {
                    tokio::select! {
                        biased;
                        _ = edge.resolve_token(&carrier, &secret) => {}
                        () = edge.stopped() => {}
                    }
                    record.accessor = accessor(&edge, &secret).unwrap_or(record.accessor);
                    audit.note(&record);
                    drop(permit);
                });
            }
            _ => audit.note(&record),
        }
    }
}
