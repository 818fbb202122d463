//! Applies the `LoadBalancer` of a resolver, which has one part in a cluster and one in a route.

use quorate_api::api::config_entry::SERVICE_RESOLVER;
use quorate_api::api::sidecar::whole;
use quorate_api::validate;
use serde_json::Value;

use super::reader::{Checked, InputReader, duration, items, text};
use crate::xds::messages::{
    Any, BalancingChoice, CircuitBreakers, Cluster, ConfigSource, ConnectionProperties, Duration, EdsClusterConfig,
    Extension, HashKey, HashPolicy, LeastRequest, LoadBalancingPolicy, RingHashLbConfig, RoundRobin, Thresholds,
    WrrLocality,
};

/// `DiscoveryType.EDS`
const EDS: i32 = 3;
/// The values of `LbPolicy`. Round robin is 0.
const LEAST_REQUEST: i32 = 1;
const RING_HASH: i32 = 2;
const RANDOM: i32 = 3;
const MAGLEV: i32 = 5;
/// The smallest ring of Envoy and gRPC, unless a cluster has its own.
const DEFAULT_RING_SIZE: u64 = 1024;
/// Replaces the clients' default limit of 1,024. Java reads it as a signed number.
pub(super) const UNLIMITED: u32 = i32::MAX as u32;

/// A valid `LoadBalancer`, or null for round robin.
#[derive(Clone, Copy)]
pub(super) struct LoadBalancer<'a>(&'a Value);

impl<'a> LoadBalancer<'a> {
    pub const ROUND_ROBIN: LoadBalancer<'static> = LoadBalancer(&Value::Null);

    pub fn of(reader: &mut InputReader<'a>, service: &str) -> Checked<Self> {
        let written = reader.entry(SERVICE_RESOLVER, service)?.get("LoadBalancer");
        if let Err(reason) = validate::load_balancer(written) {
            reader.warn(format!("service-resolver/{service} uses round robin: LoadBalancer: {reason}"));
            return Ok(LoadBalancer::ROUND_ROBIN);
        }
        Ok(LoadBalancer(written))
    }

    pub fn is_hashed(self) -> bool {
        matches!(text(&self.0["Policy"]), "ring_hash" | "maglev")
    }

    pub fn envoy_cluster(self, name: &str) -> Cluster {
        let cluster = discovered(name);
        match text(&self.0["Policy"]) {
            "least_request" => {
                Cluster { lb_policy: LEAST_REQUEST, least_request_lb_config: Some(self.least_request()), ..cluster }
            }
            "ring_hash" => Cluster { lb_policy: RING_HASH, ring_hash_lb_config: Some(self.ring()), ..cluster },
            "random" => Cluster { lb_policy: RANDOM, ..cluster },
            "maglev" => Cluster { lb_policy: MAGLEV, ..cluster },
            _ => cluster,
        }
    }

    /// gRPC rejects a cluster with a policy that it lacks, so it gets the nearest one.
    pub fn grpc_cluster(self, name: &str) -> Cluster {
        let thresholds = vec![Thresholds { max_requests: Some(UNLIMITED), ..Thresholds::default() }];
        let mut cluster = Cluster { circuit_breakers: Some(CircuitBreakers { thresholds }), ..discovered(name) };
        if self.is_hashed() {
            (cluster.lb_policy, cluster.ring_hash_lb_config) = (RING_HASH, Some(self.ring()));
        } else if self.0["Policy"] == "least_request" {
            let picking = first_known([self.least_request().to_any(), RoundRobin {}.to_any()].into());
            let by_locality = WrrLocality { endpoint_picking_policy: Some(picking) };
            cluster.load_balancing_policy = Some(first_known(vec![by_locality.to_any()]));
        }
        cluster
    }

    fn least_request(self) -> LeastRequest {
        let count = whole(&self.0["LeastRequestConfig"]["ChoiceCount"]).and_then(|count| count.try_into().ok());
        LeastRequest { choice_count: count.or(Some(2)) }
    }

    fn ring(self) -> RingHashLbConfig {
        let [min, max] = ["MinimumRingSize", "MaximumRingSize"].map(|field| whole(&self.0["RingHashConfig"][field]));
        RingHashLbConfig {
            minimum_ring_size: min.or(max.map(|max| max.min(DEFAULT_RING_SIZE))),
            maximum_ring_size: max,
        }
    }

    /// A gRPC call has no cookie and no query, and its channel stands for its source.
    pub fn hash_policies(self, is_grpc: bool) -> Vec<HashPolicy> {
        let mut policies = Vec::new();
        for written in items(&self.0["HashPolicies"]) {
            let mut policy = HashPolicy { terminal: written["Terminal"] == true, ..HashPolicy::default() };
            let (name, cookie) = (text(&written["FieldValue"]), &written["CookieConfig"]);
            match text(&written["Field"]) {
                "header" => policy.header = Some(key(&name.to_ascii_lowercase())),
                "cookie" if !is_grpc => {
                    // With a lifetime, Envoy sets a missing cookie. A lifetime of 0 is the browser's session.
                    let session = (cookie["Session"] == true).then(Duration::default);
                    let ttl = duration(&cookie["TTL"]).map(Into::into).or(session);
                    policy.cookie = Some(HashKey { name: name.into(), ttl, path: text(&cookie["Path"]).into() });
                }
                "query_parameter" if !is_grpc => policy.query_parameter = Some(key(name)),
                _ if written["SourceIP"] != true => continue,
                _ if is_grpc => policy.filter_state = Some(key("io.grpc.channel_id")),
                _ => policy.connection_properties = Some(ConnectionProperties { source_ip: true }),
            }
            policies.push(policy);
        }
        policies
    }
}

/// A cluster with round robin, whose endpoints are a resource of the same name.
fn discovered(name: &str) -> Cluster {
    let eds_cluster_config = Some(EdsClusterConfig { eds_config: Some(ConfigSource::aggregated()) });
    Cluster { name: name.into(), discovery_type: Some(EDS), eds_cluster_config, ..Cluster::default() }
}

fn first_known(policies: Vec<Any>) -> LoadBalancingPolicy {
    let choices = policies.into_iter().map(|policy| {
        let name = policy.type_url.rsplit('.').next().unwrap_or_default().into();
        BalancingChoice { typed_extension_config: Some(Extension { name, typed_config: Some(policy) }) }
    });
    LoadBalancingPolicy { policies: choices.collect() }
}

fn key(name: &str) -> HashKey {
    HashKey { name: name.into(), ..HashKey::default() }
}
