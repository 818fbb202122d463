//! Writes the planned routes of a service for gRPC or for Envoy. A route that cannot be applied fails its requests.

use prost::Message;
use quorate_api::api::config_entry::SERVICE_RESOLVER;
use quorate_api::api::sidecar::whole;
use quorate_api::validate;
use serde_json::Value;

use super::balancing::LoadBalancer;
use super::chain::{PlannedRoute, Share};
use super::matching;
use super::reader::{Checked, InputReader, duration, items, text};
use super::target::Target;
use crate::limits::XDS_ROUTE_BYTES;
use crate::xds::messages::{
    ClusterWeight, DirectResponseAction, Empty, HeaderValue, HeaderValueOption, MaxStreamDuration,
    PreviousHostsPredicate, RetryHostPredicate, RetryPolicy, Route, RouteAction, RouteMatch, WeightedCluster,
};

/// The sum of a route's weights. It keeps the hundredths of a percent in two nested splitters.
const TOTAL_WEIGHT: f64 = 1e8;
/// The instances that Envoy tries for a connection, as the built-in proxy does.
pub(super) const CONNECT_ATTEMPTS: u32 = 3;
/// The values of `RetryOn` that are statuses of gRPC.
const GRPC_RETRY_ON: [&str; 5] = ["cancelled", "deadline-exceeded", "internal", "resource-exhausted", "unavailable"];
/// The values of `HeaderAppendAction`.
const APPEND: i32 = 0;
const OVERWRITE: i32 = 2;

/// Who gets the routes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum RouteUser<'a> {
    Grpc,
    /// The listener of an upstream, by its name.
    Upstream(&'a str),
}

impl RouteUser<'_> {
    pub fn cluster_of(self, target: &Target) -> String {
        match self {
            RouteUser::Grpc => target.name(),
            RouteUser::Upstream(listener) => format!("{listener}/{}", target.name()),
        }
    }

    /// A route that fails its requests as unavailable.
    pub fn closed(self, matched: RouteMatch) -> Route {
        let route = Route { route_match: Some(matched), ..Route::default() };
        match self {
            RouteUser::Grpc => Route { non_forwarding_action: Some(Empty {}), ..route },
            RouteUser::Upstream(_) => Route { direct_response: Some(DirectResponseAction { status: 503 }), ..route },
        }
    }
}

pub(super) fn write(reader: &mut InputReader<'_>, user: RouteUser<'_>, planned: &[PlannedRoute<'_>]) -> Vec<Route> {
    let mut writer = RouteWriter { reader, user, bytes_left: XDS_ROUTE_BYTES };
    let mut routes = Vec::new();
    for PlannedRoute { route, shares } in planned {
        let matched = match user {
            RouteUser::Grpc => matching::for_grpc(&route["Match"]["HTTP"]),
            RouteUser::Upstream(_) => Some(matching::for_envoy(&route["Match"]["HTTP"])),
        };
        let Some(matched) = matched else { continue };
        match shares.as_ref().map_err(String::clone).and_then(|shares| writer.forward(route, shares)) {
            Ok(route) => routes.push(Route { route_match: Some(matched), ..route }),
            Err(reason) => {
                writer.reader.warn(format!("a route fails its requests: {reason}"));
                routes.push(user.closed(matched));
            }
        }
    }
    routes
}

struct RouteWriter<'r, 'a> {
    reader: &'r mut InputReader<'a>,
    user: RouteUser<'r>,
    /// For what splitters and resolvers add, because each route repeats that.
    bytes_left: usize,
}

impl RouteWriter<'_, '_> {
    /// A route without its condition.
    fn forward(&mut self, route: &Value, shares: &[Share<'_>]) -> Checked<Route> {
        if self.user == RouteUser::Grpc {
            check_for_grpc(route, shares)?;
        }
        let destination = &route["Destination"];
        let mut action = RouteAction::default();
        match shares {
            [only] if only.splits.is_empty() => action.cluster = Some(self.user.cluster_of(&only.target)),
            _ => action.weighted_clusters = Some(self.weighted(shares)?),
        }

        // A route has one timeout and one hash for all of its targets.
        let mut longest = None;
        for Share { target, .. } in shares {
            let resolver = self.reader.entry(SERVICE_RESOLVER, &target.service)?;
            longest = longest.max(duration(resolver.get("RequestTimeout")));
            if action.hash_policy.is_empty() {
                let balancer = LoadBalancer::of(self.reader, &target.service)?;
                action.hash_policy = balancer.hash_policies(self.user == RouteUser::Grpc);
            }
        }
        self.charge(action.hash_policy.iter().map(Message::encoded_len).sum())?;
        let timeout = duration(&destination["RequestTimeout"]).or(longest);

        if self.user == RouteUser::Grpc {
            action.max_stream_duration =
                timeout.map(|time| MaxStreamDuration { max_stream_duration: Some(time.into()) });
            action.retry_policy = grpc_retries(destination);
            return Ok(Route { route: Some(action), ..Route::default() });
        }
        action.prefix_rewrite = text(&destination["PrefixRewrite"]).into();
        // 0 is no limit. Envoy's default of 15 s would end every long stream.
        action.timeout = Some(timeout.unwrap_or_default().into());
        action.idle_timeout = duration(&destination["IdleTimeout"]).map(Into::into);
        action.retry_policy = Some(envoy_retries(destination));
        Ok(Route {
            route: Some(action),
            request_headers_to_add: added(&destination["RequestHeaders"]),
            request_headers_to_remove: removed(&destination["RequestHeaders"]),
            response_headers_to_add: added(&destination["ResponseHeaders"]),
            response_headers_to_remove: removed(&destination["ResponseHeaders"]),
            ..Route::default()
        })
    }

    fn weighted(&mut self, shares: &[Share<'_>]) -> Checked<WeightedCluster> {
        let mut clusters: Vec<(ClusterWeight, u32)> = Vec::new();
        for share in shares {
            let mut cluster = ClusterWeight { name: self.user.cluster_of(&share.target), ..ClusterWeight::default() };
            for split in &share.splits {
                add_header_changes(&mut cluster, split)?;
            }
            self.charge(cluster.encoded_len())?;
            let weight = ((share.fraction * TOTAL_WEIGHT).round() as u32).max(1);
            match clusters.iter_mut().find(|(earlier, _)| *earlier == cluster) {
                Some((_, sum)) => *sum = sum.saturating_add(weight),
                None => clusters.push((cluster, weight)),
            }
        }
        // Small numbers are easier to read in a client's configuration.
        let divisor = clusters.iter().fold(0, |divisor, (_, weight)| common_divisor(divisor, *weight));
        let weighted = clusters.into_iter().map(|(it, weight)| ClusterWeight { weight: Some(weight / divisor), ..it });
        Ok(WeightedCluster { clusters: weighted.collect() })
    }

    fn charge(&mut self, bytes: usize) -> Checked<()> {
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        if self.bytes_left == 0 {
            return Err(format!("the splits and hash policies of all routes take more than {XDS_ROUTE_BYTES} bytes"));
        }
        Ok(())
    }
}

/// A call must not reach an instance with another path or other headers than its route prescribes.
fn check_for_grpc(route: &Value, shares: &[Share<'_>]) -> Checked<()> {
    if let Some(name) = matching::hidden_from_grpc(&route["Match"]["HTTP"]) {
        return Err(format!("gRPC cannot match the Header {name:?}"));
    }
    for owner in shares.iter().flat_map(|share| &share.splits).copied().chain([&route["Destination"]]) {
        let changes = ["PrefixRewrite", "RequestHeaders", "ResponseHeaders"];
        if let Some(field) = changes.into_iter().find(|field| !owner[field].is_null()) {
            return Err(format!("gRPC cannot apply {field}"));
        }
    }
    Ok(())
}

fn add_header_changes(cluster: &mut ClusterWeight, split: &Value) -> Checked<()> {
    validate::header_changes(split).map_err(|reason| format!("a split to {}: {reason}", cluster.name))?;
    cluster.request_headers_to_add.extend(added(&split["RequestHeaders"]));
    cluster.request_headers_to_remove.extend(removed(&split["RequestHeaders"]));
    cluster.response_headers_to_add.extend(added(&split["ResponseHeaders"]));
    cluster.response_headers_to_remove.extend(removed(&split["ResponseHeaders"]));
    Ok(())
}

fn common_divisor(a: u32, b: u32) -> u32 {
    if b == 0 { a } else { common_divisor(b, a % b) }
}

fn added(changes: &Value) -> Vec<HeaderValueOption> {
    let mut options = Vec::new();
    for (field, append_action) in [("Add", APPEND), ("Set", OVERWRITE)] {
        for (key, value) in changes[field].as_object().into_iter().flatten() {
            let header = Some(HeaderValue { key: key.clone(), value: text(value).into() });
            // Otherwise an empty value would leave the caller's own header in place.
            options.push(HeaderValueOption { header, append_action, keep_empty_value: true });
        }
    }
    options
}

fn removed(changes: &Value) -> Vec<String> {
    items(&changes["Remove"]).iter().map(|name| text(name).into()).collect()
}

fn num_retries(destination: &Value) -> Option<u32> {
    whole(&destination["NumRetries"]).and_then(|number| number.try_into().ok()).filter(|number| *number > 0)
}

/// gRPC itself repeats a call that has not left the client. No status stands for only that case.
fn grpc_retries(destination: &Value) -> Option<RetryPolicy> {
    let statuses =
        Vec::from_iter(items(&destination["RetryOn"]).iter().map(text).filter(|on| GRPC_RETRY_ON.contains(on)));
    let policy =
        RetryPolicy { retry_on: statuses.join(","), num_retries: num_retries(destination), ..RetryPolicy::default() };
    (!statuses.is_empty()).then_some(policy)
}

/// Without any condition, Envoy still tries other instances for a request that it could not send.
pub(super) fn envoy_retries(destination: &Value) -> RetryPolicy {
    let mut conditions = Vec::from_iter(items(&destination["RetryOn"]).iter().map(text));
    let codes = items(&destination["RetryOnStatusCodes"]).iter().filter_map(|code| whole(code)?.try_into().ok());
    let retriable_status_codes = Vec::from_iter(codes);
    if !retriable_status_codes.is_empty() {
        conditions.push("retriable-status-codes");
    }
    let default_retries = if conditions.is_empty() { CONNECT_ATTEMPTS - 1 } else { 1 };
    if conditions.is_empty() || destination["RetryOnConnectFailure"] == true {
        conditions.push("connect-failure");
    }
    let name = "envoy.retry_host_predicates.previous_hosts".into();
    RetryPolicy {
        retry_on: conditions.join(","),
        num_retries: Some(num_retries(destination).unwrap_or(default_retries)),
        retry_host_predicate: vec![RetryHostPredicate { name, typed_config: Some(PreviousHostsPredicate {}.to_any()) }],
        host_selection_retry_max_attempts: CONNECT_ATTEMPTS.into(),
        retriable_status_codes,
    }
}
