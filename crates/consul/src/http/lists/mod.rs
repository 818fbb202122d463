//! Maintains the long lists of the catalog row by row, so that a change costs what has changed.
//!
//! A server caches the encoded rows of a list for each [`CatalogVisibility`] (`cache.rs`, `rows.rs`), and joins them
//! into the body for its own clients. A client agent has a materialized view of a list that its clients watch
//! (`view.rs`). The view polls a server for deltas, and for the tokens whose permissions have changed (`messages.rs`,
//! `subscription.rs`).
//!
//! An agent never decides about permissions or freshness. It responds to a query only from the response to a poll that
//! it has sent after the query arrived (`subscriber.rs`), and forwards the query if it gets no such response.
//!
//! After a write, a server encodes every row again that the write could have touched, and sends those whose bytes
//! differ from the cache. So a query with a new filter tests each instance once, and later only those that have
//! changed. Encoding each row alone costs more than encoding the list, so a server keeps rows only for a list that an
//! agent polls, or that is requested again after a change.
//!
//! Start with [`ListQuery::respond`] for servers, and with [`MaterializedViews::respond`] for client agents.

mod cache;
mod messages;
mod rows;
mod subscriber;
mod subscription;
mod view;

use std::sync::Arc;

use http::Uri;

pub(super) use self::cache::ListCache;
pub(super) use self::messages::{POLL, is_poll};
pub(super) use self::subscription::{ListSubscriptions, poll};
pub(super) use self::view::{MaterializedViews, ViewRequest};
use crate::acl::{Authorizer, CatalogVisibility, Permissions};
use crate::http::server::document::LazyJson;
use crate::state::catalog::{NodeRow, ServiceRow, in_mesh, watch_key};
use crate::state::{Catalog, Key, State, WatchSubject};
use crate::store::WatchScope;

/// The parameters that change no row of a list.
pub(super) const NOT_SELECTING: &[&str] =
    &["index", "wait", "token", "stale", "max_stale", "consistent", "leader", "cached", "dc"];

/// With these parameters, a body is not the rows in the order of their keys.
pub(super) const REARRANGING: [&str; 2] = ["near", "pretty"];

/// The path and the query of a request, without some parameters. Each parameter ends with `&`.
pub(super) fn target(uri: &Uri, without: &[&str]) -> String {
    let parameters = parameters(uri).filter(|(name, _)| !without.contains(name));
    parameters.fold([uri.path(), "?"].concat(), |target, (_, parameter)| target + parameter + "&")
}

/// Each parameter as it was sent, after its name.
fn parameters(uri: &Uri) -> impl Iterator<Item = (&str, &str)> {
    let parameters = uri.query().unwrap_or_default().split('&').filter(|parameter| !parameter.is_empty());
    parameters.map(|parameter| (parameter.split_once('=').map_or(parameter, |(name, _)| name), parameter))
}

/// The rows that a list selects from. The key of a row is that of its changes, without the prefix of the scope.
pub(super) enum ListSource {
    /// The nodes that have these pairs in their metadata.
    Nodes(Vec<(String, String)>),
    /// The instances that the catalog lists under this name.
    Instances(String),
}

impl ListSource {
    pub fn scope(&self) -> WatchScope {
        WatchScope::Prefix(
            if matches!(self, ListSource::Nodes(_)) { WatchSubject::Node } else { WatchSubject::Service },
            self.prefix(),
        )
    }

    fn count(&self, catalog: &Catalog) -> usize {
        match self {
            ListSource::Nodes(_) => catalog.counts().nodes,
            ListSource::Instances(name) => catalog.instance_count(name),
        }
    }

    pub fn visibility(&self, permissions: &Permissions) -> CatalogVisibility {
        let service = match self {
            ListSource::Nodes(_) => Some(""),
            // The proxies of a service have any names.
            ListSource::Instances(name) => Some(name.as_str()).filter(|name| !name.contains('\0')),
        };
        CatalogVisibility::new(permissions, service)
    }

    fn prefix(&self) -> Key {
        match self {
            ListSource::Nodes(_) => "".into(),
            ListSource::Instances(name) => watch_key(name, "", ""),
        }
    }

    fn keys(&self, catalog: &Catalog) -> Vec<Key> {
        let key = |text: &str| Key::from(&*text.to_ascii_lowercase());
        match self {
            ListSource::Nodes(meta) => catalog.nodes_with_meta(meta).map(|row| key(&row.node.name)).collect(),
            ListSource::Instances(name) => {
                catalog.instances(name).map(|row| key(&format!("{}\0{}", row.node_name, row.service.id))).collect()
            }
        }
    }
}

/// The rows of a [`ListSource`] that a handler must look at: all, or the one with a key.
#[derive(Clone, Copy)]
pub(super) struct RowSelection<'a>(Option<&'a str>);

impl RowSelection<'_> {
    pub const ALL: RowSelection<'static> = RowSelection(None);

    pub fn nodes<'a>(
        self,
        catalog: &'a Catalog,
        meta: &'a [(String, String)],
    ) -> impl Iterator<Item = &'a Arc<NodeRow>> {
        let all = self.0.is_none().then(|| catalog.nodes_with_meta(meta));
        self.0.and_then(|name| catalog.node(name)).into_iter().chain(all.into_iter().flatten())
    }

    pub fn instances<'a>(self, catalog: &'a Catalog, name: &str) -> impl Iterator<Item = &'a Arc<ServiceRow>> {
        let is_listed = |row: &&Arc<ServiceRow>| {
            row.service.name.eq_ignore_ascii_case(name)
                || row.service.mesh_destination().is_some_and(|service| in_mesh(&service).eq_ignore_ascii_case(name))
        };
        let one = self.0.and_then(|key| key.split_once('\0')).and_then(|(node, id)| catalog.service(node, id));
        let all = self.0.is_none().then(|| catalog.instances(name));
        one.filter(is_listed).into_iter().chain(all.into_iter().flatten())
    }
}

/// Selects the JSON array for a part of a table.
type SelectRows = dyn Fn(&State, &Authorizer, RowSelection<'_>) -> LazyJson + Send + Sync;

/// A list, as its handler defines it.
pub(super) struct ListQuery {
    pub table: ListSource,
    pub select: Box<SelectRows>,
}
