//! Routes, which choose the cluster of each request.

use super::{Any, Duration, Empty, RegexMatcher, StringMatcher};

messages! {
    RouteConfiguration = "envoy.config.route.v3.RouteConfiguration" {
        1 name: String = (string),
        2 virtual_hosts: Vec<VirtualHost> = (message, repeated),
        7 validate_clusters: Option<bool> = (message, optional),
    }
    VirtualHost {
        1 name: String = (string),
        2 domains: Vec<String> = (string, repeated),
        3 routes: Vec<Route> = (message, repeated),
    }
    Route {
        1 route_match: Option<RouteMatch> = (message, optional),
        2 route: Option<RouteAction> = (message, optional),
        7 direct_response: Option<DirectResponseAction> = (message, optional),
        9 request_headers_to_add: Vec<HeaderValueOption> = (message, repeated),
        10 response_headers_to_add: Vec<HeaderValueOption> = (message, repeated),
        11 response_headers_to_remove: Vec<String> = (string, repeated),
        12 request_headers_to_remove: Vec<String> = (string, repeated),
        /// A gRPC client fails the call with `UNAVAILABLE`.
        18 non_forwarding_action: Option<Empty> = (message, optional),
    }
    DirectResponseAction {
        1 status: u32 = (uint32),
    }

    RouteMatch {
        1 prefix: Option<String> = (string, optional),
        2 path: Option<String> = (string, optional),
        4 case_sensitive: Option<bool> = (message, optional),
        6 headers: Vec<HeaderMatcher> = (message, repeated),
        7 query_parameters: Vec<QueryParameterMatcher> = (message, repeated),
        10 safe_regex: Option<RegexMatcher> = (message, optional),
    }
    HeaderMatcher {
        1 name: String = (string),
        7 present_match: Option<bool> = (bool, optional),
        8 invert_match: bool = (bool),
        13 string_match: Option<StringMatcher> = (message, optional),
    }
    QueryParameterMatcher {
        1 name: String = (string),
        5 string_match: Option<StringMatcher> = (message, optional),
        6 present_match: Option<bool> = (bool, optional),
    }

    RouteAction {
        1 cluster: Option<String> = (string, optional),
        3 weighted_clusters: Option<WeightedCluster> = (message, optional),
        5 prefix_rewrite: String = (string),
        /// Only Envoy reads it.
        8 timeout: Option<Duration> = (message, optional),
        9 retry_policy: Option<RetryPolicy> = (message, optional),
        15 hash_policy: Vec<HashPolicy> = (message, repeated),
        24 idle_timeout: Option<Duration> = (message, optional),
        /// The timeout that gRPC reads.
        36 max_stream_duration: Option<MaxStreamDuration> = (message, optional),
    }
    MaxStreamDuration {
        1 max_stream_duration: Option<Duration> = (message, optional),
    }
    WeightedCluster {
        1 clusters: Vec<ClusterWeight> = (message, repeated),
    }
    ClusterWeight {
        1 name: String = (string),
        2 weight: Option<u32> = (message, optional),
        4 request_headers_to_add: Vec<HeaderValueOption> = (message, repeated),
        5 response_headers_to_add: Vec<HeaderValueOption> = (message, repeated),
        6 response_headers_to_remove: Vec<String> = (string, repeated),
        9 request_headers_to_remove: Vec<String> = (string, repeated),
    }
    HeaderValueOption {
        1 header: Option<HeaderValue> = (message, optional),
        3 append_action: i32 = (int32),
        4 keep_empty_value: bool = (bool),
    }
    HeaderValue {
        1 key: String = (string),
        2 value: String = (string),
    }
    RetryPolicy {
        1 retry_on: String = (string),
        2 num_retries: Option<u32> = (message, optional),
        5 retry_host_predicate: Vec<RetryHostPredicate> = (message, repeated),
        6 host_selection_retry_max_attempts: i64 = (int64),
        7 retriable_status_codes: Vec<u32> = (uint32, repeated),
    }
    RetryHostPredicate {
        1 name: String = (string),
        3 typed_config: Option<Any> = (message, optional),
    }
    PreviousHostsPredicate = "envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate" {}

    HashPolicy {
        1 header: Option<HashKey> = (message, optional),
        2 cookie: Option<HashKey> = (message, optional),
        3 connection_properties: Option<ConnectionProperties> = (message, optional),
        4 terminal: bool = (bool),
        5 query_parameter: Option<HashKey> = (message, optional),
        6 filter_state: Option<HashKey> = (message, optional),
    }
    /// The name of what is hashed. Only a cookie has the other fields.
    HashKey {
        1 name: String = (string),
        2 ttl: Option<Duration> = (message, optional),
        3 path: String = (string),
    }
    ConnectionProperties {
        1 source_ip: bool = (bool),
    }
}

impl RouteConfiguration {
    /// The same routes for every host name.
    pub fn of(name: &str, routes: Vec<Route>) -> RouteConfiguration {
        let host = VirtualHost { name: name.into(), domains: vec!["*".into()], routes };
        // Otherwise Envoy rejects a listener whose own routes name a cluster that it does not have yet.
        RouteConfiguration { name: name.into(), virtual_hosts: vec![host], validate_clusters: Some(false) }
    }
}
