//! Writes requests to the audit log.

use std::sync::Arc;

use http::StatusCode;

use super::{Call, Edge, extract};
use crate::carry::Data;
use crate::rights::Bearer;
use crate::telemetry::audit::{Audit, Record};
use crate::telemetry::log::timestamp;
use crate::world::Instant;

/// A request that is written to the audit log after it is answered.
pub struct Noted {
    edge: Arc<Edge>,
    audit: Audit,
    record: Record,
    begun: Instant,
}

impl Call {
    /// The entry for this request, if the audit log is on. An agent's own requests are not written, because no client
    /// sent them.
    pub fn record(&self) -> Option<Noted> {
        let audit = self.edge.audit.clone()?;
        if self.head.headers.contains_key(crate::carry::ITSELF) {
            return None;
        }
        let uri = &self.head.uri;
        let query = uri.query().unwrap_or_default().split('&').filter(|part| !extract::is_token(part));
        let query: Vec<&str> = query.filter(|part| !part.is_empty()).collect();
        let record = Record {
            time: String::new(),
            accessor: self.accessor(),
            client: self.client().map(|address| address.to_string()),
            agent: self.asked().into(),
            method: self.head.method.to_string(),
            path: if query.is_empty() { uri.path().into() } else { format!("{}?{}", uri.path(), query.join("&")) },
            status: 0,
            took_ms: 0,
        };
        Some(Noted { edge: self.edge.clone(), audit, record, begun: self.edge.world.clock.now() })
    }

    /// The accessor id of the client's token, as far as this agent knows it.
    fn accessor(&self) -> String {
        let rights = match &self.edge.data {
            Data::Here(store) => store.here(|state| self.edge.access.rights(state, &self.token).ok()),
            Data::Elsewhere(_) => None,
        };
        match rights.as_ref().map(|rights| rights.bearer()) {
            Some(Bearer::Token(accessor)) => accessor.to_string(),
            _ if self.token.is_empty() => "anonymous".into(),
            _ => "unknown".into(),
        }
    }
}

impl Noted {
    /// Writes the entry, with the status and the duration of the answer.
    pub fn end(self, status: StatusCode) {
        let clock = &self.edge.world.clock;
        let took = clock.now().since(self.begun).as_millis();
        let took_ms = u64::try_from(took).unwrap_or(u64::MAX);
        self.audit.note(&Record { time: timestamp(clock.wall()), status: status.as_u16(), took_ms, ..self.record });
    }
}
