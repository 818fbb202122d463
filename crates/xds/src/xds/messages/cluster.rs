//! Clusters, which say how to connect to a group of instances, and their endpoints.

use std::collections::BTreeMap;

use super::{Address, Any, ConfigSource, Duration, Empty, Extension, TransportSocket};

messages! {
    Cluster = "envoy.config.cluster.v3.Cluster" {
        1 name: String = (string),
        2 discovery_type: Option<i32> = (int32, optional),
        3 eds_cluster_config: Option<EdsClusterConfig> = (message, optional),
        4 connect_timeout: Option<Duration> = (message, optional),
        6 lb_policy: i32 = (int32),
        10 circuit_breakers: Option<CircuitBreakers> = (message, optional),
        17 dns_lookup_family: i32 = (int32),
        19 outlier_detection: Option<OutlierDetection> = (message, optional),
        23 ring_hash_lb_config: Option<RingHashLbConfig> = (message, optional),
        24 transport_socket: Option<TransportSocket> = (message, optional),
        33 load_assignment: Option<ClusterLoadAssignment> = (message, optional),
        36 typed_extension_protocol_options: BTreeMap<String, Any> = (btree_map = "string, message"),
        37 least_request_lb_config: Option<LeastRequest> = (message, optional),
        41 load_balancing_policy: Option<LoadBalancingPolicy> = (message, optional),
    }
    /// The endpoints have the name of their cluster.
    EdsClusterConfig {
        1 eds_config: Option<ConfigSource> = (message, optional),
    }
    CircuitBreakers {
        1 thresholds: Vec<Thresholds> = (message, repeated),
    }
    Thresholds {
        2 max_connections: Option<u32> = (message, optional),
        3 max_pending_requests: Option<u32> = (message, optional),
        4 max_requests: Option<u32> = (message, optional),
        5 max_retries: Option<u32> = (message, optional),
    }
    OutlierDetection {
        1 consecutive_5xx: Option<u32> = (message, optional),
        2 interval: Option<Duration> = (message, optional),
        3 base_ejection_time: Option<Duration> = (message, optional),
        4 max_ejection_percent: Option<u32> = (message, optional),
        5 enforcing_consecutive_5xx: Option<u32> = (message, optional),
    }
    HttpProtocolOptions = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions" {
        3 explicit_http_config: Option<ExplicitHttpConfig> = (message, optional),
    }
    ExplicitHttpConfig {
        2 http2_protocol_options: Option<Empty> = (message, optional),
    }

    RingHashLbConfig {
        1 minimum_ring_size: Option<u64> = (message, optional),
        4 maximum_ring_size: Option<u64> = (message, optional),
    }
    /// Also a `LeastRequestLbConfig`, whose field has the same number.
    LeastRequest = "envoy.extensions.load_balancing_policies.least_request.v3.LeastRequest" {
        1 choice_count: Option<u32> = (message, optional),
    }
    RoundRobin = "envoy.extensions.load_balancing_policies.round_robin.v3.RoundRobin" {}
    WrrLocality = "envoy.extensions.load_balancing_policies.wrr_locality.v3.WrrLocality" {
        1 endpoint_picking_policy: Option<LoadBalancingPolicy> = (message, optional),
    }
    /// A client uses the first policy that it knows.
    LoadBalancingPolicy {
        1 policies: Vec<BalancingChoice> = (message, repeated),
    }
    BalancingChoice {
        4 typed_extension_config: Option<Extension> = (message, optional),
    }

    ClusterLoadAssignment = "envoy.config.endpoint.v3.ClusterLoadAssignment" {
        1 cluster_name: String = (string),
        2 endpoints: Vec<LocalityLbEndpoints> = (message, repeated),
    }
    LocalityLbEndpoints {
        1 locality: Option<Locality> = (message, optional),
        2 lb_endpoints: Vec<LbEndpoint> = (message, repeated),
        3 load_balancing_weight: Option<u32> = (message, optional),
        /// A client uses the lowest priority that it can reach.
        5 priority: u32 = (uint32),
    }
    Locality {
        2 zone: String = (string),
        3 sub_zone: String = (string),
    }
    LbEndpoint {
        1 endpoint: Option<Endpoint> = (message, optional),
        4 load_balancing_weight: Option<u32> = (message, optional),
    }
    Endpoint {
        1 address: Option<Address> = (message, optional),
    }
}

impl LbEndpoint {
    pub fn at(address: Address, weight: Option<u32>) -> LbEndpoint {
        LbEndpoint { endpoint: Some(Endpoint { address: Some(address) }), load_balancing_weight: weight }
    }
}
