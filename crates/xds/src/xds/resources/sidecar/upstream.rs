//! The way from a sidecar's service to an upstream: its local listener, its routes, and a cluster for each target.
//!
//! Each upstream has its own clusters, because its `Config` sets their limits and their protocol.

use std::collections::BTreeSet;

use quorate_api::api::catalog::ServiceEntry;
use quorate_api::api::config_entry::{SERVICE_DEFAULTS, SERVICE_RESOLVER};
use quorate_api::api::proxy_config::{JsonObject, PASSIVE_HEALTH_CHECK, limit, number, timeout};
use quorate_api::api::sidecar::Upstream;
use quorate_world::tls::mesh::ServiceId;
use serde_json::Value;

use super::parts::{self, HANDSHAKE_TIMEOUT, OUTBOUND, Protocol, setting};
use super::{Sidecar, tls};
use crate::xds::messages::{
    Address, Cluster, ClusterLoadAssignment, ConfigSource, FilterChain, HttpConnectionManager, Listener,
    OutlierDetection, Rds, Route, RouteAction, RouteConfiguration, TcpProxy,
};
use crate::xds::resources::balancing::LoadBalancer;
use crate::xds::resources::chain::{self, PlannedRoute, Share};
use crate::xds::resources::endpoints::{self, Reach, Tier};
use crate::xds::resources::reader::{Checked, InputReader, duration, text};
use crate::xds::resources::routes::{self, CONNECT_ATTEMPTS, RouteUser};
use crate::xds::resources::target::{Target, escape};
use crate::xds::resources::{Input, Known, matching};

/// The permissions that a Unix socket can have.
const SOCKET_MODES: u32 = 0o777;

pub(super) struct UpstreamPort {
    /// The name of its listener and of its routes.
    pub name: String,
    upstream: Upstream,
    is_query: bool,
    /// Its `Config`, with the defaults.
    config: JsonObject,
}

impl UpstreamPort {
    pub fn new(sidecar: &Sidecar<'_>, upstream: Upstream) -> UpstreamPort {
        let (destination, is_query) = (&upstream.destination_name, upstream.destination_type == "prepared_query");
        let name =
            escape(&format!("{destination}{}:{}", if is_query { ".query" } else { "" }, upstream.local_address()));
        let config = sidecar.defaults.of_upstream((!is_query).then_some(destination), &upstream.config);
        UpstreamPort { name, upstream, is_query, config }
    }

    fn user(&self) -> RouteUser<'_> {
        RouteUser::Upstream(&self.name)
    }

    fn destination(&self) -> Target {
        Target::of(&self.upstream.destination_name)
    }

    /// Its own protocol, or else that of its service, or else that of all services. A query has only its own.
    fn protocol(&self, reader: &mut InputReader<'_>, sidecar: &Sidecar<'_>) -> Checked<Protocol> {
        let own = setting(&self.config, "protocol");
        if self.is_query || !text(own).is_empty() {
            return Protocol::read(own);
        }
        let of_service = reader.entry(SERVICE_DEFAULTS, &self.upstream.destination_name)?.get("Protocol");
        Protocol::read(if of_service.is_null() { &sidecar.defaults.proxy["Config"]["protocol"] } else { of_service })
    }

    /// The target of all connections, if no router and no splitter applies.
    fn only_target(&self, reader: &mut InputReader<'_>) -> Checked<Target> {
        if self.is_query { Ok(self.destination()) } else { self.destination().resolve(reader) }
    }

    pub fn listener(&self, reader: &mut InputReader<'_>, sidecar: &Sidecar<'_>) -> Checked<Listener> {
        parts::forbid_raw_envoy(&self.config)?;
        if !self.upstream.is_in(&tls::own_id(reader, sidecar.service)?.datacenter) {
            return Err("its Datacenter is another one, and a mesh spans only one".into());
        }
        let stat_prefix = format!("upstream.{}", self.upstream.destination_name);
        let filter = if self.protocol(reader, sidecar)? == Protocol::Tcp {
            let cluster = self.user().cluster_of(&self.only_target(reader)?);
            let max_connect_attempts = Some(CONNECT_ATTEMPTS);
            parts::tcp_filter(&TcpProxy { stat_prefix, cluster, max_connect_attempts, idle_timeout: None })
        } else {
            let rds =
                Some(Rds { config_source: Some(ConfigSource::aggregated()), route_config_name: self.name.clone() });
            parts::http_filter(HttpConnectionManager { stat_prefix, rds, ..HttpConnectionManager::default() })
        };
        // A changed cluster leaves busy connections open. So a revocation also changes the chain, which drains them.
        let chain = FilterChain { filters: vec![filter], name: tls::roots_name(reader)?, ..FilterChain::default() };
        let balance = setting(&self.config, "balance_outbound_connections");
        Ok(parts::listener(&self.name, self.address()?, OUTBOUND, balance, chain))
    }

    fn address(&self) -> Checked<Address> {
        let Upstream { local_bind_socket_path: path, local_bind_socket_mode: mode, .. } = &self.upstream;
        if path.is_empty() {
            return parts::bind_address(self.upstream.local_host(), self.upstream.local_bind_port);
        }
        // Envoy takes 0 for a missing mode.
        match u32::from_str_radix(mode, 8) {
            _ if mode.is_empty() => Ok(Address::unix(path, 0)),
            Ok(mode @ 1..=SOCKET_MODES) => Ok(Address::unix(path, mode)),
            _ => Err(format!("LocalBindSocketMode is an octal number from 1 to 777, not {mode:?}")),
        }
    }

    /// They always exist, because Envoy opens no port while a listener waits for its routes.
    pub fn routes(&self, reader: &mut InputReader<'_>) -> RouteConfiguration {
        if self.is_query {
            let action = RouteAction {
                cluster: Some(self.user().cluster_of(&self.destination())),
                timeout: Some(Default::default()),
                retry_policy: Some(routes::envoy_retries(&Value::Null)),
                ..RouteAction::default()
            };
            let route = Route { route_match: Some(matching::everything()), route: Some(action), ..Route::default() };
            return RouteConfiguration::of(&self.name, vec![route]);
        }
        let planned = chain::plan(reader, &self.upstream.destination_name);
        let planned = planned.unwrap_or_else(|reason| vec![PlannedRoute { route: &Value::Null, shares: Err(reason) }]);
        RouteConfiguration::of(&self.name, routes::write(reader, self.user(), &planned))
    }

    pub fn cluster_names(&self, reader: &mut InputReader<'_>, sidecar: &Sidecar<'_>) -> Checked<Vec<String>> {
        if self.is_query {
            return Ok(vec![self.user().cluster_of(&self.destination())]);
        }
        let planned = if self.protocol(reader, sidecar)? == Protocol::Tcp {
            let share = Share { target: self.only_target(reader)?, fraction: 1.0, splits: Vec::new() };
            vec![PlannedRoute { route: &Value::Null, shares: Ok(vec![share]) }]
        } else {
            chain::plan(reader, &self.upstream.destination_name)?
        };
        Ok(chain::nearby_targets(reader, &planned).iter().map(|target| self.user().cluster_of(target)).collect())
    }

    pub fn cluster(&self, reader: &mut InputReader<'_>, sidecar: &Sidecar<'_>, target: &Target) -> Checked<Cluster> {
        let (own, protocol) = (tls::own_id(reader, sidecar.service)?, self.protocol(reader, sidecar)?);
        let (mut balancer, mut connect_timeout, mut services) = (LoadBalancer::ROUND_ROBIN, None, BTreeSet::new());
        if self.is_query {
            services.extend(self.query_result(reader, &own).into_iter().map(|it| endpoints::identity(it).to_owned()));
        } else {
            balancer = LoadBalancer::of(reader, &target.service)?;
            connect_timeout = duration(reader.entry(SERVICE_RESOLVER, &target.service)?.get("ConnectTimeout"));
            services.extend(target.failovers(reader)?.into_iter().map(|failover| failover.service));
        }
        if !self.is_query || services.is_empty() {
            services.insert(target.service.clone());
        }
        let servers = Vec::from_iter(services.into_iter().map(|name| ServiceId { name, ..own.clone() }));
        let connect_timeout =
            timeout(&self.config, "connect_timeout_ms", connect_timeout.unwrap_or(HANDSHAKE_TIMEOUT))?;
        Ok(Cluster {
            connect_timeout: Some(connect_timeout.into()),
            circuit_breakers: Some(parts::circuit_breakers(&self.config)?),
            outlier_detection: outlier_detection(&self.config)?,
            transport_socket: Some(tls::connecting(reader, protocol, &servers)?),
            typed_extension_protocol_options: protocol.cluster_options(),
            ..balancer.envoy_cluster(&self.user().cluster_of(target))
        })
    }

    /// They always exist, because Envoy takes no other cluster while one waits for its endpoints.
    pub fn endpoints(
        &self,
        reader: &mut InputReader<'_>,
        sidecar: &Sidecar<'_>,
        target: &Target,
    ) -> ClusterLoadAssignment {
        let name = self.user().cluster_of(target);
        let tiers = self.tiers(reader, sidecar, target);
        let tiers = tiers.inspect_err(|reason| reader.warn(format!("{name} has no instances: {reason}")));
        endpoints::assignment(&name, tiers.unwrap_or_default(), false)
    }

    fn tiers(&self, reader: &mut InputReader<'_>, sidecar: &Sidecar<'_>, target: &Target) -> Checked<Vec<Tier>> {
        let own = tls::own_id(reader, sidecar.service)?;
        if self.is_query {
            let instances = self.query_result(reader, &own);
            return Ok(vec![endpoints::healthy(reader, target.name(), &instances, false)]);
        }
        if let Some(tiers) = endpoints::tiers(reader, target, Reach::Mesh(&own.datacenter))? {
            return Ok(tiers);
        }
        // The subset is gone, but Envoy uses its cluster until it has the new routes. No endpoints would fail requests.
        let successor = Target { subset: String::new(), ..target.clone() }.resolve(reader)?;
        Ok(endpoints::tiers(reader, &successor, Reach::Mesh(&own.datacenter))?.unwrap_or_default())
    }

    /// Without the instances of a failover to another datacenter, whose certificates have another root.
    fn query_result<'a>(&self, reader: &mut InputReader<'a>, own: &ServiceId) -> Vec<&'a ServiceEntry> {
        let name = &self.upstream.destination_name;
        let Some(Known::Instances(all)) = reader.required(Input::PreparedQuery(name.clone())) else {
            reader.warn(format!("the prepared query {name:?} does not exist, or the token may not execute it"));
            return Vec::new();
        };
        all.iter().filter(|instance| instance.node.datacenter.eq_ignore_ascii_case(&own.datacenter)).collect()
    }
}

/// `None` without a `passive_health_check`.
fn outlier_detection(config: &JsonObject) -> Checked<Option<OutlierDetection>> {
    if !PASSIVE_HEALTH_CHECK.iter().any(|(key, _)| config.contains_key(*key)) {
        return Ok(None);
    }
    Ok(Some(OutlierDetection {
        consecutive_5xx: limit(config, "max_failures")?.map(|count| count.try_into().unwrap_or(u32::MAX)),
        interval: duration(setting(config, "interval")).map(Into::into),
        base_ejection_time: duration(setting(config, "base_ejection_time")).map(Into::into),
        max_ejection_percent: percent(config, "max_ejection_percent")?,
        enforcing_consecutive_5xx: percent(config, "enforcing_consecutive_5xx")?,
    }))
}

fn percent(config: &JsonObject, key: &str) -> Checked<Option<u32>> {
    match number(config, key)? {
        Some(101..) => Err(format!("{key} in the Config of the upstream must be at most 100")),
        percent => Ok(percent.map(|percent| percent as u32)),
    }
}
