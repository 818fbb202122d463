//! What a client has asked for and what it has, and from that, which responses it gets next. It does no I/O.
//!
//! Envoy's page "xDS REST and gRPC protocol" has the rules. Start with [`Subscriptions::plan`].

mod announcement;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::announcement::Preparation;
use super::cache::{CacheKey, CacheValue, EncodedResource};
use super::messages::DiscoveryRequest;
use super::resources::ResourceType;
use crate::api::xds::RejectedUpdate;
use crate::limits::{XDS_NAMES, XDS_ORDER_WAIT, XDS_SILENCE};
use crate::world::Instant;

/// The characters that are kept of the reason for a rejection.
const REASON_LENGTH: usize = 1000;
/// The time after which a sidecar gets a listener again that it has rejected. Its port may have been busy.
const LISTENER_RETRY: Duration = Duration::from_secs(10);

/// Resources by name. `None` stands for one that does not exist.
type ResourceSet = BTreeMap<String, Option<EncodedResource>>;

/// The current values of what a stream has subscribed to. A type is missing while the names of its wildcard are unknown.
pub(super) type Snapshot = BTreeMap<ResourceType, BTreeMap<String, CacheValue>>;

pub(super) struct Subscriptions {
    is_sidecar: bool,
    types: BTreeMap<ResourceType, Subscription>,
    /// Whether the last plan has covered all that the client asks for.
    is_planned: bool,
    /// The number of responses so far.
    version: u64,
    /// When the first request came, until the client answers a response. Any request before that answer may have waited
    /// unread since then, while the token was checked.
    asked_at: Option<Instant>,
}

#[derive(Default)]
struct Subscription {
    names: BTreeSet<String>,
    is_wildcard: bool,
    /// After the client has named a resource, a request without names is no wildcard.
    has_named: bool,
    sent: ResourceSet,
    has_responded: bool,
    /// The version of the response that the client has neither accepted nor rejected yet.
    awaited: Option<u64>,
    rejected: Option<RejectedUpdate>,
    /// The listeners that a sidecar has rejected. Responses lack them until they change, or until `retry_at`.
    withheld: ResourceSet,
    retry_at: Option<Instant>,
    /// Since when an update waits for acknowledgements.
    held_since: Option<Instant>,
    /// Since when the client waits for a resource that is unknown.
    silent_since: Option<Instant>,
}

/// Its version is its nonce too.
pub(super) struct PlannedResponse {
    pub kind: ResourceType,
    pub version: u64,
    pub resources: Vec<EncodedResource>,
}

impl Subscriptions {
    pub fn new(is_sidecar: bool, asked_at: Instant) -> Subscriptions {
        Subscriptions { is_sidecar, types: BTreeMap::new(), is_planned: false, version: 0, asked_at: Some(asked_at) }
    }

    /// Takes in a request. One for an unknown type gets no response.
    pub fn receive(&mut self, request: DiscoveryRequest) {
        let Some(kind) = ResourceType::from_type_url(&request.type_url) else { return };
        let subscription = self.types.entry(kind).or_default();

        // A request with a stale nonce says nothing about the last response, but its names are the newest.
        if subscription.awaited.take_if(|version| version.to_string() == request.response_nonce).is_some() {
            self.asked_at = None;
            if let Some(status) = &request.error_detail
                && self.is_sidecar
                && kind == ResourceType::Listener
            {
                subscription.withhold(&status.message);
            }
            let lasting = subscription.rejected.take().filter(|_| !subscription.withheld.is_empty());
            let rejected = request.error_detail.map(|status| {
                let mut rejected = RejectedUpdate::default();
                rejected.kind = request.type_url.rsplit('.').next().unwrap_or_default().into();
                rejected.version = request.response_nonce;
                rejected.reason = status.message.chars().take(REASON_LENGTH).collect();
                rejected
            });
            subscription.rejected = rejected.or(lasting);
        }
        let mut names = BTreeSet::from_iter(request.resource_names);
        self.is_planned &= !subscription.is_wildcard && !names.is_empty() && names == subscription.names;
        subscription.has_named |= !names.is_empty();
        subscription.is_wildcard = (names.remove("*") || !subscription.has_named) && kind.is_complete();
        if subscription.is_wildcard {
            // A new name gets a response even if the wildcard has covered it.
            subscription.has_responded &= names.is_subset(&subscription.names);
        } else {
            subscription.sent.retain(|name, _| names.contains(name));
            subscription.rejected.take_if(|_| names.is_empty());
        }
        subscription.names = names;
    }

    /// The names that the client has listed.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.types.values().flat_map(|subscription| &subscription.names)
    }

    pub fn rejected(&self) -> Vec<RejectedUpdate> {
        self.types.values().filter_map(|subscription| subscription.rejected.clone()).collect()
    }

    pub fn snapshot(&self, lookup: &mut dyn FnMut(CacheKey) -> CacheValue) -> Snapshot {
        let mut snapshot = Snapshot::new();
        for (&kind, subscription) in &self.types {
            let mut names = Vec::from_iter(subscription.names.iter().cloned());
            if subscription.is_wildcard {
                let CacheValue::Names(all) = lookup(CacheKey::Wildcard(kind)) else { continue };
                names.extend(all.iter().cloned());
                // A sidecar that reconnects names the endpoints of the clusters that its old routes still use.
                if self.is_sidecar && kind == ResourceType::Cluster && !subscription.has_responded {
                    names.extend(self.types.get(&ResourceType::Endpoints).iter().flat_map(|it| it.names.clone()));
                }
            }
            let values = names.into_iter().map(|name| (name.clone(), lookup(CacheKey::Resource(kind, name))));
            snapshot.insert(kind, values.collect());
        }
        snapshot
    }

    /// Whether only a changed resource can lead to a response. That spares a gRPC client's stream two of the three plans
    /// for each update: the one after sending it, and the one after its acknowledgement.
    pub fn is_idle(&self) -> bool {
        self.is_planned && !self.is_sidecar && self.next_due().is_none() && self.silence_deadline().is_none()
    }

    /// The responses to send now, in their order.
    ///
    /// A sidecar gets new clusters and their endpoints before the listeners and routes that name them, and loses old
    /// clusters after those. A gRPC client asks for each cluster that a route names, so it gets an [`announcement`].
    pub fn plan(&mut self, snapshot: &Snapshot, now: Instant) -> Vec<PlannedResponse> {
        use ResourceType::{Cluster, Endpoints, Listener, Routes};
        self.is_planned = true;
        self.types.values_mut().for_each(|subscription| subscription.retry_withheld(now));
        let mut responses = Vec::new();
        for kind in ResourceType::ALL {
            let keeps_removed = self.is_sidecar && kind == Cluster && !self.has_accepted([Listener, Routes], snapshot);
            let is_early = self.is_sidecar && kind >= Listener && !self.is_settled([Cluster, Endpoints], snapshot);
            let Some(subscription) = self.types.get_mut(&kind) else { continue };
            let values = snapshot.get(&kind);
            let is_silent = !self.is_sidecar && values.is_some_and(|values| subscription.lacks_any(values));
            subscription.silent_since = is_silent.then(|| subscription.silent_since.or(self.asked_at).unwrap_or(now));

            // An update waits for the client, so a slow one gets only the newest. The wait has a bound, because a
            // listener must bring new intentions even while a cluster is stuck.
            let Some(update) = values.and_then(|values| subscription.update(kind, values, keeps_removed)) else {
                subscription.held_since = None;
                continue;
            };
            if (is_early || subscription.awaited.is_some())
                && now < *subscription.held_since.get_or_insert(now) + XDS_ORDER_WAIT
            {
                continue;
            }
            if self.is_sidecar && kind == Cluster {
                self.forget_endpoints_of_changed(&update);
            }
            if !self.is_sidecar && kind == Listener {
                responses.extend(self.change_routes(update, now));
                continue;
            }
            responses.push(self.respond(kind, update));
        }
        responses
    }

    /// When an update that waits is due.
    pub fn next_due(&self) -> Option<Instant> {
        let times = self.types.values().flat_map(|it| [it.held_since.map(|since| since + XDS_ORDER_WAIT), it.retry_at]);
        times.flatten().min()
    }

    /// When the stream must end, unless the resources that it waits for become known.
    pub fn silence_deadline(&self) -> Option<Instant> {
        self.types.values().filter_map(|subscription| Some(subscription.silent_since? + XDS_SILENCE)).min()
    }

    /// The version of a response that is sent outside of the plan.
    pub fn next_version(&mut self) -> u64 {
        self.version += 1;
        self.version
    }

    fn respond(&mut self, kind: ResourceType, update: ResourceSet) -> PlannedResponse {
        let (version, resources) = (self.next_version(), update.values().flatten().cloned().collect());
        let subscription = self.types.entry(kind).or_default();
        if kind.is_complete() {
            subscription.sent.clear();
        }
        subscription.withheld.retain(|name, _| update.get(name) == Some(&None));
        subscription.sent.extend(update);
        (subscription.has_responded, subscription.awaited, subscription.held_since) = (true, Some(version), None);
        PlannedResponse { kind, version, resources }
    }

    /// The next step towards an update of a gRPC client's listeners. All steps together have one bound.
    fn change_routes(&mut self, update: ResourceSet, now: Instant) -> Option<PlannedResponse> {
        let (kind, none) = (ResourceType::Listener, ResourceSet::new());
        let since = *self.types.get_mut(&kind)?.held_since.get_or_insert(now);
        let [listeners, endpoints] =
            [kind, ResourceType::Endpoints].map(|kind| self.types.get(&kind).map_or(&none, |it| &it.sent));
        match announcement::preparation(&update, listeners, endpoints) {
            Preparation::Announcement(listeners) if now < since + XDS_ORDER_WAIT => {
                let response = self.respond(kind, listeners);
                self.types.get_mut(&kind)?.held_since = Some(since);
                Some(response)
            }
            Preparation::Endpoints if now < since + XDS_ORDER_WAIT => None,
            _ => Some(self.respond(kind, update)),
        }
    }

    /// Envoy uses a changed cluster only after it has received its endpoints again.
    fn forget_endpoints_of_changed(&mut self, clusters: &ResourceSet) {
        let sent = self.types.get(&ResourceType::Cluster).map(|subscription| subscription.sent.clone());
        if let Some((sent, endpoints)) = sent.zip(self.types.get_mut(&ResourceType::Endpoints)) {
            endpoints.sent.retain(|name, _| clusters.get(name).is_none_or(|cluster| sent.get(name) == Some(cluster)));
        }
    }

    /// Whether all resources of these types are known and sent, and the client has responded.
    fn is_settled(&self, kinds: [ResourceType; 2], snapshot: &Snapshot) -> bool {
        kinds.into_iter().all(|kind| match (self.types.get(&kind), snapshot.get(&kind)) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(subscription), Some(values)) => {
                subscription.awaited.is_none()
                    && !values.values().any(|value| *value == CacheValue::Pending)
                    && subscription.update(kind, values, kind == ResourceType::Cluster).is_none()
            }
        })
    }

    fn has_accepted(&self, kinds: [ResourceType; 2], snapshot: &Snapshot) -> bool {
        let has_rejected = kinds.iter().filter_map(|kind| self.types.get(kind)).any(|it| it.rejected.is_some());
        !has_rejected && self.is_settled(kinds, snapshot)
    }
}

impl Subscription {
    /// Envoy goes on with the former version of a listener that it rejects, and so with former intentions. A response
    /// without the listener closes its port. The reason names the rejected listeners, unless all were rejected.
    fn withhold(&mut self, reason: &str) {
        let is_named = |name: &String| reason.contains(&format!("{name}: "));
        let names_any = self.sent.keys().any(is_named);
        let rejected = self.sent.iter().filter(|(name, sent)| sent.is_some() && (!names_any || is_named(name)));
        self.withheld.extend(rejected.map(|(name, sent)| (name.clone(), sent.clone())));
    }

    fn retry_withheld(&mut self, now: Instant) {
        if self.withheld.is_empty() || now >= *self.retry_at.get_or_insert(now + LISTENER_RETRY) {
            for name in std::mem::take(&mut self.withheld).into_keys() {
                self.sent.remove(&name);
            }
            self.retry_at = None;
        }
    }

    fn lacks_any(&self, values: &BTreeMap<String, CacheValue>) -> bool {
        values.iter().any(|(name, value)| *value == CacheValue::Pending && !self.sent.contains_key(name))
    }

    /// The content of the next response. `None` if nothing has changed, or if too little is known.
    fn update(
        &self,
        kind: ResourceType,
        values: &BTreeMap<String, CacheValue>,
        keeps_removed: bool,
    ) -> Option<ResourceSet> {
        if kind.is_complete() { self.complete_update(values, keeps_removed) } else { self.partial_update(values) }
    }

    /// The client deletes each resource that this response lacks.
    fn complete_update(&self, values: &BTreeMap<String, CacheValue>, keeps_removed: bool) -> Option<ResourceSet> {
        let mut update = ResourceSet::new();
        for (name, value) in values {
            let resource = match (value, self.sent.get(name)) {
                (CacheValue::Resource(resource), _) => Some(resource.clone()),
                (CacheValue::Pending, Some(sent)) => sent.clone(),
                // The client neither has it nor knows its name.
                (CacheValue::Pending, None) if self.has_responded && !self.names.contains(name) => continue,
                (CacheValue::Pending, None) => return None,
                _ => None,
            };
            let is_withheld = self.withheld.get(name) == Some(&resource);
            update.insert(name.clone(), resource.filter(|_| !is_withheld));
        }
        if keeps_removed && self.sent.len() <= XDS_NAMES {
            for (name, sent) in &self.sent {
                let kept = update.entry(name.clone()).or_default();
                *kept = kept.take().or_else(|| sent.clone());
            }
        }
        let is_first = !self.has_responded && self.is_wildcard;
        (is_first || update != self.sent).then_some(update)
    }

    /// The resources that have changed. After a rejection the others come too, because the client may have dropped all
    /// of that response.
    fn partial_update(&self, values: &BTreeMap<String, CacheValue>) -> Option<ResourceSet> {
        let (mut update, mut has_changes) = (ResourceSet::new(), false);
        for (name, value) in values {
            let CacheValue::Resource(resource) = value else { continue };
            let is_changed = self.sent.get(name).and_then(Option::as_ref) != Some(resource);
            if is_changed || self.rejected.is_some() {
                update.insert(name.clone(), Some(resource.clone()));
            }
            has_changes |= is_changed;
        }
        has_changes.then_some(update)
    }
}
