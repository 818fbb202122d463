//! The resources of Envoy as the proxy of one service.
//!
//! A listener whose settings cannot be applied is left out, so its port is closed. `inbound.rs` has the way from other
//! services to this one, and `upstream.rs` the way to them.

pub(super) mod callers;
mod inbound;
mod parts;
mod tls;
mod upstream;

use quorate_api::api::catalog::Service;
use quorate_api::api::config_entry::{GLOBAL, PROXY_DEFAULTS, SERVICE_DEFAULTS};
use quorate_api::api::proxy_config::{DefaultsEntries, JsonObject};
use quorate_api::api::sidecar::PROXY;
use quorate_api::api::unapplied;

use self::upstream::UpstreamPort;
use super::reader::{Checked, InputReader};
use super::target::Target;
use super::{Input, Known, ResourceType};
use crate::xds::messages::Any;

/// A registered proxy, with its defaults.
struct Sidecar<'a> {
    registration: &'a Service,
    /// The service that it stands for.
    service: &'a str,
    defaults: DefaultsEntries,
    /// Its `Config`, with the defaults.
    config: JsonObject,
}

impl<'a> Sidecar<'a> {
    fn read(reader: &mut InputReader<'a>, id: &str) -> Checked<Sidecar<'a>> {
        let registration = match reader.required(Input::Proxy(id.into())) {
            Some(Known::Proxy(registration)) if registration.kind == PROXY => registration,
            Some(Known::Denied) => return Err(format!("the token may not read the proxy {id:?}")),
            _ => return Err(format!("the agent has no proxy with the id {id:?}: register it")),
        };
        let service = registration.proxy.destination_service_name.as_str();
        let defaults = DefaultsEntries {
            proxy: reader.entry(PROXY_DEFAULTS, GLOBAL)?.to_value(),
            service: reader.entry(SERVICE_DEFAULTS, service)?.to_value(),
        };
        let config = defaults.of_proxy(&registration.proxy.config);
        Ok(Sidecar { registration, service, defaults, config })
    }

    fn upstreams(&self) -> Checked<Vec<UpstreamPort>> {
        let checked = self.registration.proxy.checked_upstreams()?;
        Ok(checked.into_iter().map(|(_, upstream)| UpstreamPort::new(self, upstream)).collect())
    }

    fn resource(&self, reader: &mut InputReader<'_>, kind: ResourceType, name: &str) -> Checked<Option<Any>> {
        // The cluster of an upstream is `LISTENER/TARGET`.
        let (listener, target) = name.split_once('/').map_or((name, None), |(one, other)| (one, Target::parse(other)));
        let upstream = self.upstreams().unwrap_or_default().into_iter().find(|upstream| upstream.name == listener);
        Ok(match (kind, upstream, target) {
            (ResourceType::Secret, ..) => tls::secret(reader, self.service, name)?.map(|secret| secret.to_any()),
            (ResourceType::Listener, None, _) => inbound::listener(reader, self, name)?.map(|it| it.to_any()),
            (ResourceType::Cluster, None, _) => inbound::cluster(self, name)?.map(|cluster| cluster.to_any()),
            (ResourceType::Listener, Some(port), _) if name == listener => Some(port.listener(reader, self)?.to_any()),
            (ResourceType::Routes, Some(port), _) if name == listener => Some(port.routes(reader).to_any()),
            (ResourceType::Cluster, Some(port), Some(target)) => Some(port.cluster(reader, self, &target)?.to_any()),
            (ResourceType::Endpoints, Some(port), Some(target)) => Some(port.endpoints(reader, self, &target).to_any()),
            _ => None,
        })
    }

    fn names(&self, reader: &mut InputReader<'_>, kind: ResourceType) -> Vec<String> {
        for field in unapplied::of_registration(&self.registration.proxy) {
            reader.warn(format!("the registration is applied only in part: {field}"));
        }
        let mut names = inbound::names(reader, self, kind);
        for upstream in self.upstreams().inspect_err(|reason| reader.warn(reason.clone())).unwrap_or_default() {
            match kind {
                ResourceType::Listener => names.push(upstream.name),
                // Its listener has the warning.
                _ => names.extend(upstream.cluster_names(reader, self).unwrap_or_default()),
            }
        }
        names
    }
}

pub(super) fn resource(reader: &mut InputReader<'_>, id: &str, kind: ResourceType, name: &str) -> Checked<Option<Any>> {
    Sidecar::read(reader, id)?.resource(reader, kind, name)
}

/// The names of the listeners or of the clusters.
pub(super) fn names(reader: &mut InputReader<'_>, id: &str, kind: ResourceType) -> Checked<Vec<String>> {
    Ok(Sidecar::read(reader, id)?.names(reader, kind))
}
