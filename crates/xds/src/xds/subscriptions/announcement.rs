//! Tells a gRPC client of new clusters before its routes lead there.
//!
//! Go's library uses new routes before its balancer has their clusters, and fails the calls in between with "unknown
//! cluster selected for RPC" (`updateResolverStateAndUnlock` in its `clientconn.go`). So a client first gets an
//! *announcement*: its old routes, followed by the new ones. No call reaches those, because the last old route takes all.

use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message;

use super::ResourceSet;
use crate::limits::KIB;
use crate::xds::cache::EncodedResource;
use crate::xds::messages::{ApiListener, DiscoveryResponse, HttpConnectionManager, Listener, Route};

/// The size of one announcement. Streams do not share it.
const ANNOUNCEMENT_BYTES: usize = 256 * KIB;

/// What a client needs before an update of its listeners.
pub(super) enum Preparation {
    Nothing,
    Announcement(ResourceSet),
    /// The client knows of all clusters, but lacks the endpoints of one.
    Endpoints,
}

struct DecodedListener {
    name: String,
    manager: HttpConnectionManager,
}

/// `listeners` and `endpoints` are what the client has.
pub(super) fn preparation(update: &ResourceSet, listeners: &ResourceSet, endpoints: &ResourceSet) -> Preparation {
    let (mut announcement, mut bytes) = (update.clone(), 0);
    let (mut has_new_clusters, mut lacks_endpoints) = (false, false);
    for (name, resource) in &mut announcement {
        let (Some(Some(old)), Some(new)) = (listeners.get(name), resource) else { continue };
        if old == new {
            continue;
        }
        bytes += old.len() + new.len();
        if bytes > ANNOUNCEMENT_BYTES {
            return Preparation::Nothing;
        }
        let Some((mut both, next)) = DecodedListener::read(old).zip(DecodedListener::read(new)) else { continue };
        let needed = next.clusters();
        has_new_clusters |= !needed.is_subset(&both.clusters());
        lacks_endpoints |= needed.iter().any(|cluster| !endpoints.contains_key(*cluster));
        both.append(next.routes());
        *new = both.encode();
    }
    if has_new_clusters {
        Preparation::Announcement(announcement)
    } else if lacks_endpoints {
        Preparation::Endpoints
    } else {
        Preparation::Nothing
    }
}

impl DecodedListener {
    fn read(encoded: &EncodedResource) -> Option<DecodedListener> {
        let resource = DiscoveryResponse::decode(&encoded[..]).ok()?.resources.pop()?;
        let Listener { name, api_listener, .. } = Listener::decode(resource.value).ok()?;
        Some(DecodedListener { name, manager: HttpConnectionManager::decode(api_listener?.api_listener?.value).ok()? })
    }

    fn routes(&self) -> impl Iterator<Item = &Route> {
        self.manager.route_config.iter().flat_map(|config| &config.virtual_hosts).flat_map(|host| &host.routes)
    }

    fn clusters(&self) -> BTreeSet<&str> {
        let mut names = BTreeSet::new();
        for action in self.routes().filter_map(|route| route.route.as_ref()) {
            names.extend(action.cluster.as_deref());
            names.extend(action.weighted_clusters.iter().flat_map(|split| &split.clusters).map(|it| it.name.as_str()));
        }
        names
    }

    fn append<'a>(&mut self, routes: impl Iterator<Item = &'a Route>) {
        if let Some(host) = self.manager.route_config.as_mut().and_then(|config| config.virtual_hosts.first_mut()) {
            host.routes.extend(routes.cloned());
        }
    }

    fn encode(self) -> EncodedResource {
        let api_listener = Some(ApiListener { api_listener: Some(self.manager.to_any()) });
        let resources = vec![Listener { name: self.name, api_listener, ..Listener::default() }.to_any()];
        Arc::new(DiscoveryResponse { resources, ..DiscoveryResponse::default() }.encode_to_vec().into())
    }
}
