//! `?near=`: sorts lists by distance.

use std::net::IpAddr;
use std::sync::Arc;

use http::HeaderName;

use crate::http::{HttpCall, extract};
use crate::prepared_query::near::{CLIENT, QuerySource, sort};
use crate::state::Catalog;

/// The address of the client. Proxies and client agents add it.
pub const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");

/// How to sort a list.
pub struct DistanceSorter {
    /// See [`sort`]. Empty for the usual order.
    node: String,
    /// Decides what `_agent` and `_ip` mean, as in [`QuerySource`].
    agent: String,
    client: Option<IpAddr>,
}

impl DistanceSorter {
    /// What the order depends on, beside the parameter and the catalog. `None` for the usual order.
    pub fn origin(&self) -> Option<String> {
        match self.node.as_str() {
            "" => None,
            "_agent" => Some(self.agent.clone()),
            CLIENT => Some(self.client.map(|client| client.to_string()).unwrap_or_default()),
            _ => Some(String::new()),
        }
    }

    /// Sorts rows.
    pub fn sorted<'a, R>(
        &self,
        catalog: &Catalog,
        rows: impl Iterator<Item = &'a Arc<R>>,
        node: fn(&R) -> &str,
    ) -> std::vec::IntoIter<&'a Arc<R>> {
        let mut rows: Vec<&Arc<R>> = rows.collect();
        sort(catalog, &self.node, QuerySource { agent: &self.agent, client: self.client }, &mut rows, |row| node(row));
        rows.into_iter()
    }
}

impl HttpCall {
    /// Reads `?near=`.
    pub fn near(&self) -> DistanceSorter {
        let QuerySource { agent, client } = self.query_source();
        DistanceSorter { node: self.query.text("near").unwrap_or_default().into_owned(), agent: agent.into(), client }
    }

    /// The client of the request. A proxy names its own client.
    pub fn query_source(&self) -> QuerySource<'_> {
        let first = extract::listed(&self.head.headers, FORWARDED_FOR).next();
        let said: Option<IpAddr> = first.and_then(|address| address.trim().parse().ok());
        // A node of another datacenter has no coordinate here.
        let agent = if self.is_from_other_datacenter() { "" } else { self.caller.agent() };
        QuerySource { agent, client: said.or(self.peer) }
    }
}
