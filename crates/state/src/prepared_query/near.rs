//! Sorts lists by distance, for `near` in requests and in prepared queries.

use std::net::IpAddr;

use crate::state::Catalog;

/// Stands for the agent that gets the request.
const AGENT: &str = "_agent";
/// Stands for the client.
pub const CLIENT: &str = "_ip";

/// Who sends a request, and who gets it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuerySource<'a> {
    /// The name of the agent.
    pub agent: &'a str,
    /// The address of the client, if it is known.
    pub client: Option<IpAddr>,
}

/// Sorts elements by their distance from the node that `near` names. See [`Catalog::sort_by_distance`]. If there is no
/// such node, the order stays the same.
pub fn sort<T>(catalog: &Catalog, near: &str, source: QuerySource<'_>, all: &mut [T], node: impl Fn(&T) -> &str) {
    let from = match near {
        "" => None,
        AGENT => Some(source.agent),
        CLIENT => source.client.and_then(|client| node_at(catalog, client)),
        named => Some(named),
    };
    if let Some(from) = from {
        catalog.sort_by_distance(from, all, node);
    }
}

fn node_at(catalog: &Catalog, client: IpAddr) -> Option<&str> {
    catalog.nodes_at(client.to_canonical()).next().map(|row| &*row.node.name)
}
