//! The order and the content of responses. A resource is written as its name and a digit for its version.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;

use super::ResourceType::{Cluster, Endpoints, Listener, Routes};
use super::*;
use crate::xds::messages::{
    self, ApiListener, DiscoveryResponse, HttpConnectionManager, Route, RouteAction, RouteConfiguration, Status,
};

struct TestStream {
    subscriptions: Subscriptions,
    /// The version `?` is unknown.
    resources: BTreeMap<ResourceType, &'static str>,
    nonces: BTreeMap<ResourceType, u64>,
    now: Instant,
}

impl TestStream {
    fn new(is_sidecar: bool, resources: &[(ResourceType, &'static str)]) -> TestStream {
        let (now, resources) = (Instant::default(), resources.iter().copied().collect());
        TestStream { subscriptions: Subscriptions::new(is_sidecar, now), resources, nonces: BTreeMap::new(), now }
    }

    /// A sidecar that has accepted a listener, its routes, and the cluster `a` with its endpoints.
    fn configured_sidecar() -> TestStream {
        let mut stream =
            TestStream::new(true, &[(Cluster, "a1"), (Endpoints, "a1 b1"), (Listener, "l1"), (Routes, "r1")]);
        for (kind, names) in [(Cluster, ""), (Endpoints, "a"), (Listener, ""), (Routes, "r")] {
            assert_eq!(stream.ack(kind, names).len(), 1);
            assert!(stream.ack(kind, names).is_empty());
        }
        stream
    }

    fn ack(&mut self, kind: ResourceType, names: &str) -> Vec<String> {
        self.request(kind, names, None)
    }

    fn request(&mut self, kind: ResourceType, names: &str, reason: Option<&str>) -> Vec<String> {
        self.subscriptions.receive(DiscoveryRequest {
            type_url: kind.type_url().into(),
            resource_names: names.split_whitespace().map(String::from).collect(),
            response_nonce: self.nonces.get(&kind).map(u64::to_string).unwrap_or_default(),
            error_detail: reason.map(|reason| Status { code: 3, message: reason.into() }),
            ..DiscoveryRequest::default()
        });
        self.set(&[])
    }

    fn pass(&mut self, time: Duration) -> Vec<String> {
        self.now = self.now + time;
        self.set(&[])
    }

    /// Returns the responses, as every step does.
    fn set(&mut self, changes: &[(ResourceType, &'static str)]) -> Vec<String> {
        self.resources.extend(changes.iter().copied());
        // A real stream makes no plan then.
        if changes.is_empty() && self.subscriptions.is_idle() {
            return Vec::new();
        }
        let snapshot = self.subscriptions.snapshot(&mut |key| self.lookup(key));
        let mut responses = Vec::new();
        for PlannedResponse { kind, version, resources } in self.subscriptions.plan(&snapshot, self.now) {
            self.nonces.insert(kind, version);
            let resources = Vec::from_iter(resources.iter().map(|resource| String::from_utf8_lossy(resource)));
            responses.push(format!("{kind:?} {}", resources.join(" ")).trim().into());
        }
        responses
    }

    fn lookup(&self, key: CacheKey) -> CacheValue {
        let all = |kind| self.resources[&kind].split_whitespace();
        match key {
            CacheKey::Wildcard(kind) => CacheValue::Names(all(kind).map(|resource| resource[..1].into()).collect()),
            CacheKey::Resource(kind, name) => match all(kind).find(|resource| resource.starts_with(&name)) {
                Some(resource) if resource.ends_with('?') => CacheValue::Pending,
                Some(resource) => CacheValue::Resource(Arc::new(Bytes::from(resource))),
                None => CacheValue::Absent,
            },
            CacheKey::SidecarService => CacheValue::Absent,
        }
    }
}

#[test]
fn a_sidecar_gets_a_new_cluster_before_its_route_and_loses_the_old_one_last() {
    let mut stream = TestStream::configured_sidecar();
    assert_eq!(stream.set(&[(Cluster, "b1"), (Routes, "r2")]), ["Cluster a1 b1"]);
    assert_eq!(stream.ack(Endpoints, "a b"), ["Endpoints b1"]);
    assert!(stream.ack(Cluster, "").is_empty());
    assert_eq!(stream.ack(Endpoints, "a b"), ["Routes r2"]);
    assert_eq!(stream.ack(Routes, "r"), ["Cluster b1"]);
}

#[test]
fn a_sidecar_keeps_the_clusters_of_the_routes_that_it_goes_on_with() {
    let mut stream = TestStream::configured_sidecar();
    assert_eq!(stream.set(&[(Cluster, ""), (Routes, "r2")]), ["Routes r2"]);
    assert!(stream.request(Routes, "r", Some("wrong")).is_empty());
    assert_eq!(stream.set(&[(Routes, "r3")]), ["Routes r3"]);
    assert_eq!(stream.ack(Routes, "r"), ["Cluster"]);
}

#[test]
fn a_sidecar_closes_a_listener_that_it_has_rejected_and_gets_it_again_later() {
    let mut stream = TestStream::configured_sidecar();
    let reason = Some("Error adding/updating listener(s) l: cannot bind");
    assert_eq!(stream.set(&[(Listener, "l2 m1")]), ["Listener l2 m1"]);
    assert_eq!(stream.request(Listener, "", reason), ["Listener m1"]);
    assert!(stream.ack(Listener, "").is_empty());
    assert_eq!(stream.subscriptions.rejected().len(), 1);
    assert_eq!(stream.subscriptions.next_due(), Some(stream.now + LISTENER_RETRY));
    assert_eq!(stream.pass(LISTENER_RETRY), ["Listener l2 m1"]);

    // A reason without a name stands for all, and a changed listener does not wait.
    assert_eq!(stream.request(Listener, "", Some("invalid")), ["Listener"]);
    assert!(stream.ack(Listener, "").is_empty());
    assert_eq!(stream.set(&[(Listener, "l3 m2")]), ["Listener l3 m2"]);
    assert!(stream.ack(Listener, "").is_empty());
    assert_eq!((stream.subscriptions.rejected().len(), stream.subscriptions.next_due()), (0, None));
}

#[test]
fn a_changed_cluster_brings_its_endpoints_again() {
    assert_eq!(TestStream::configured_sidecar().set(&[(Cluster, "a2")]), ["Cluster a2", "Endpoints a1"]);
}

#[test]
fn a_cluster_that_is_stuck_holds_a_listener_back_only_briefly() {
    let mut stream = TestStream::configured_sidecar();
    assert!(stream.set(&[(Cluster, "a1 b?"), (Listener, "l2 m?")]).is_empty());
    assert_eq!(stream.subscriptions.next_due(), Some(stream.now + XDS_ORDER_WAIT));
    assert_eq!(stream.pass(XDS_ORDER_WAIT), ["Listener l2"]);
    assert_eq!((stream.subscriptions.next_due(), stream.subscriptions.silence_deadline()), (None, None));
}

#[test]
fn an_unknown_resource_is_never_deleted() {
    for (is_sidecar, names) in [(true, ""), (false, "a b")] {
        let mut stream = TestStream::new(is_sidecar, &[(Listener, "a1 b?")]);
        assert!(stream.ack(Listener, names).is_empty());
        assert_eq!(stream.subscriptions.silence_deadline(), (!is_sidecar).then(|| stream.now + XDS_SILENCE));
        assert_eq!(stream.set(&[(Listener, "a1 b1")]), ["Listener a1 b1"]);
        assert!(stream.ack(Listener, names).is_empty());
        assert_eq!(stream.set(&[(Listener, "a2 b?")]), ["Listener a2 b1"]);
        assert!(stream.ack(Listener, names).is_empty());
        assert_eq!(stream.set(&[(Listener, "a2")]), ["Listener a2"]);
        assert_eq!(stream.subscriptions.silence_deadline(), None);
    }
}

#[test]
fn the_check_of_the_token_counts_as_silence() {
    let mut stream = TestStream::new(false, &[(Listener, "l1"), (Endpoints, "a? b?")]);
    let asked_at = stream.now;
    // The client has sent both requests at once.
    stream.pass(XDS_SILENCE - Duration::from_secs(1));
    assert_eq!(stream.ack(Listener, "l"), ["Listener l1"]);
    assert!(stream.ack(Endpoints, "a").is_empty());
    assert_eq!(stream.subscriptions.silence_deadline(), Some(asked_at + XDS_SILENCE));

    assert_eq!(stream.set(&[(Endpoints, "a1 b?")]), ["Endpoints a1"]);
    assert!(stream.ack(Endpoints, "a b").is_empty());
    assert_eq!(stream.subscriptions.silence_deadline(), Some(stream.now + XDS_SILENCE));
}

#[test]
fn no_names_are_a_wildcard_only_until_the_client_names_one() {
    let mut stream = TestStream::new(false, &[(Cluster, "a1 b1"), (Endpoints, "a1")]);
    assert!(stream.ack(Endpoints, "").is_empty());
    assert_eq!(stream.ack(Cluster, ""), ["Cluster a1 b1"]);
    assert_eq!(stream.ack(Cluster, "* a"), ["Cluster a1 b1"]);
    assert!(stream.ack(Cluster, "a").is_empty());
    assert!(stream.ack(Cluster, "").is_empty());
    assert!(stream.set(&[(Cluster, "a2 b2")]).is_empty());
    assert_eq!(stream.ack(Cluster, "a"), ["Cluster a2"]);
}

#[test]
fn a_rejected_response_is_not_repeated_and_a_stale_nonce_rejects_nothing() {
    let mut stream = TestStream::new(false, &[(Endpoints, "a1 b1")]);
    assert_eq!(stream.ack(Endpoints, "a b"), ["Endpoints a1 b1"]);
    assert!(stream.request(Endpoints, "a b", Some("wrong")).is_empty());
    assert_eq!(stream.subscriptions.rejected()[0].reason, "wrong");
    assert_eq!(stream.set(&[(Endpoints, "a2 b1")]), ["Endpoints a2 b1"]);
    assert!(stream.ack(Endpoints, "a b").is_empty());
    assert_eq!(stream.set(&[(Endpoints, "a3 b1")]), ["Endpoints a3"]);
    stream.nonces.insert(Endpoints, 1);
    assert!(stream.request(Endpoints, "a b", Some("late")).is_empty());
    assert!(stream.subscriptions.rejected().is_empty());
}

/// A listener of gRPC with one route to each cluster.
fn listener_to(clusters: &[&str]) -> EncodedResource {
    let actions = clusters.iter().map(|name| RouteAction { cluster: Some((*name).into()), ..RouteAction::default() });
    let routes = actions.map(|action| Route { route: Some(action), ..Route::default() }).collect();
    let route_config = Some(RouteConfiguration::of("l", routes));
    let manager = HttpConnectionManager { route_config, ..HttpConnectionManager::default() };
    let api_listener = Some(ApiListener { api_listener: Some(manager.to_any()) });
    let resources = vec![messages::Listener { name: "l".into(), api_listener, ..Default::default() }.to_any()];
    Arc::new(DiscoveryResponse { resources, ..DiscoveryResponse::default() }.encode_to_vec().into())
}

impl TestStream {
    /// Accepts all that was sent, and asks for these endpoints. Returns what it gets while the routes lead to `clusters`.
    fn follow_routes(&mut self, clusters: &[&str], endpoints: &[&str]) -> Vec<EncodedResource> {
        for (kind, names) in [(Listener, &["l"][..]), (Endpoints, endpoints)] {
            self.subscriptions.receive(DiscoveryRequest {
                type_url: kind.type_url().into(),
                resource_names: names.iter().map(ToString::to_string).collect(),
                response_nonce: self.nonces.get(&kind).map(u64::to_string).unwrap_or_default(),
                ..DiscoveryRequest::default()
            });
        }
        let snapshot = self.subscriptions.snapshot(&mut |key| match key {
            CacheKey::Resource(Listener, _) => CacheValue::Resource(listener_to(clusters)),
            key => self.lookup(key),
        });
        let responses = self.subscriptions.plan(&snapshot, self.now);
        self.nonces.extend(responses.iter().map(|response| (response.kind, response.version)));
        responses.into_iter().flat_map(|response| response.resources).collect()
    }
}

#[test]
fn a_grpc_client_has_a_new_cluster_before_its_routes_lead_there() {
    let [a, b] = ["a1", "b1"].map(|endpoints| Arc::new(Bytes::from(endpoints)));
    let mut stream = TestStream::new(false, &[(Endpoints, "a1 b1")]);
    assert_eq!(stream.follow_routes(&["a"], &["a"]), [a, listener_to(&["a"])]);
    assert_eq!(stream.follow_routes(&["b"], &["a"]), [listener_to(&["a", "b"])]);
    assert!(stream.follow_routes(&["b"], &["a"]).is_empty());
    assert_eq!(stream.follow_routes(&["b"], &["a", "b"]), [b, listener_to(&["b"])]);

    // The client may be about to drop a cluster that its routes no longer name.
    assert_eq!(stream.follow_routes(&["a"], &["a", "b"]), [listener_to(&["b", "a"])]);
    assert_eq!(stream.follow_routes(&["a"], &["a", "b"]), [listener_to(&["a"])]);
    assert_eq!(stream.follow_routes(&["a", "a"], &["a"]), [listener_to(&["a", "a"])]);

    // Further changes do not prolong the wait for a client that asks for nothing.
    assert_eq!(stream.follow_routes(&["c"], &["a"]), [listener_to(&["a", "a", "c"])]);
    let due = stream.now + XDS_ORDER_WAIT;
    stream.now = stream.now + Duration::from_secs(1);
    assert_eq!(stream.follow_routes(&["d"], &["a"]), [listener_to(&["a", "a", "c", "d"])]);
    assert_eq!(stream.subscriptions.next_due(), Some(due));
    stream.now = due;
    assert_eq!(stream.follow_routes(&["d"], &["a"]), [listener_to(&["d"])]);
    assert_eq!(stream.subscriptions.next_due(), None);
}

#[test]
fn an_acknowledgement_needs_a_plan_only_if_an_update_waits_for_it() {
    let mut stream = TestStream::new(false, &[(Endpoints, "a1 b1")]);
    assert_eq!(stream.ack(Endpoints, "a"), ["Endpoints a1"]);
    assert!(stream.subscriptions.is_idle());
    assert!(stream.set(&[(Endpoints, "a2 b1")]).is_empty());
    assert_eq!(stream.ack(Endpoints, "a"), ["Endpoints a2"]);

    stream.subscriptions.receive(DiscoveryRequest {
        type_url: Endpoints.type_url().into(),
        resource_names: vec!["a".into()],
        response_nonce: stream.nonces[&Endpoints].to_string(),
        ..DiscoveryRequest::default()
    });
    assert!(stream.subscriptions.is_idle());
    assert_eq!(stream.ack(Endpoints, "a b"), ["Endpoints b1"]);
}
