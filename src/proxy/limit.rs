//! Counts the open connections to the service and to each upstream, for the limits that the operator has set.

use std::collections::BTreeMap;
use std::io;

use quorate_base::sync::{Mutex, MutexExt, MutexGuard};

/// Where a connection leads.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ProxyDestination {
    Service,
    Upstream(String),
    Query(String),
}

/// It outlives the ports, so a new limit counts the connections that are open.
#[derive(Default)]
pub(super) struct OpenConnections(Mutex<BTreeMap<ProxyDestination, u64>>);

/// A connection counts until this is dropped.
pub(super) struct CountedConnection<'a>(&'a OpenConnections, ProxyDestination);

impl OpenConnections {
    /// # Errors
    /// The limit is reached.
    pub fn admit(&self, destination: ProxyDestination, limit: Option<u64>) -> io::Result<CountedConnection<'_>> {
        let mut all = self.lock();
        let open = all.entry(destination.clone()).or_default();
        if let Some(limit) = limit.filter(|limit| *open >= *limit) {
            return Err(io::Error::other(format!("the limit of {limit} open connections is reached")));
        }
        *open += 1;
        Ok(CountedConnection(self, destination))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ProxyDestination, u64>> {
        self.0.locked()
    }
}

impl Drop for CountedConnection<'_> {
    fn drop(&mut self) {
        self.0.lock().get_mut(&self.1).into_iter().for_each(|open| *open -= 1);
    }
}
