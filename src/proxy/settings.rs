//! What a proxy listens on: from its registration with the agent, or from flags.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::watch::{Receiver, Sender};

use super::defaults::FollowedDefaults;
use super::limit::ProxyDestination;
use super::watch::{self, changed, newest};
use crate::api::catalog::Service;
use crate::api::proxy_config::{DefaultsEntries, LOCAL_CONNECT_TIMEOUT, limit, public_port, timeout};
use crate::api::sidecar::{LOOPBACK, PROXY, Upstream};
use crate::client::http::Http;
use crate::client::path::Path;
use crate::error::{Error, Result};
use crate::limits;

pub(crate) enum ProxySettingsSource {
    /// The id of a registration. The proxy follows its changes.
    Registered(String),
    /// As a registration would say it. Without a port, the proxy has only upstreams.
    FromFlags(Box<Service>),
}

#[derive(Clone, PartialEq)]
pub(crate) struct ProxySettings {
    pub service: String,
    pub public: Option<PublicListener>,
    pub upstreams: Vec<UpstreamListener>,
}

/// The port of an upstream.
#[derive(Clone, PartialEq)]
pub(crate) struct UpstreamListener {
    pub upstream: Upstream,
    pub connect_timeout: Duration,
    pub max_connections: Option<u64>,
}

/// The port for other services.
#[derive(Clone, PartialEq)]
pub(crate) struct PublicListener {
    /// Empty for all addresses.
    pub host: String,
    pub port: u16,
    pub application: LocalAppAddress,
    pub connect_timeout: Duration,
    pub handshake_timeout: Duration,
    pub max_connections: Option<u64>,
}

/// Where the service listens.
#[derive(Clone, PartialEq)]
pub(crate) enum LocalAppAddress {
    Port(String, u16),
    Socket(PathBuf),
}

impl UpstreamListener {
    fn of(upstream: Upstream, defaults: &DefaultsEntries) -> Result<UpstreamListener> {
        let service = (upstream.destination_type != "prepared_query").then_some(&*upstream.destination_name);
        let config = defaults.of_upstream(service, &upstream.config);
        let named = |error| Error::Operator(format!("the upstream {}: {error}", upstream.destination_name));
        let connect_timeout = timeout(&config, "connect_timeout_ms", limits::PROXY_HANDSHAKE).map_err(named)?;
        let max_connections = limit(&config, "max_connections").map_err(named)?;
        Ok(UpstreamListener { upstream, connect_timeout, max_connections })
    }

    pub(super) fn destination(&self) -> ProxyDestination {
        let name = self.upstream.destination_name.clone();
        if self.upstream.destination_type == "prepared_query" {
            ProxyDestination::Query(name)
        } else {
            ProxyDestination::Upstream(name)
        }
    }
}

impl ProxySettings {
    fn of(
        Service { kind, id, address, port, proxy, .. }: &Service,
        defaults: &DefaultsEntries,
    ) -> Result<ProxySettings> {
        if kind != PROXY {
            return Err(Error::Operator(format!("the service {id:?} is no proxy: use -sidecar-for for its sidecar")));
        }
        let config = defaults.of_proxy(&proxy.config);
        let or_loopback = |host: &str| if host.is_empty() { LOOPBACK } else { host }.to_owned();
        let public = PublicListener {
            host: config.get("bind_address").and_then(Value::as_str).unwrap_or(address).into(),
            port: public_port(&config, *port).map_err(Error::Operator)?,
            application: match proxy.local_service_socket_path.as_str() {
                "" => LocalAppAddress::Port(or_loopback(&proxy.local_service_address), proxy.local_service_port),
                path => LocalAppAddress::Socket(path.into()),
            },
            connect_timeout: timeout(&config, "local_connect_timeout_ms", LOCAL_CONNECT_TIMEOUT)
                .map_err(Error::Operator)?,
            handshake_timeout: timeout(&config, "handshake_timeout_ms", limits::PROXY_HANDSHAKE)
                .map_err(Error::Operator)?,
            max_connections: limit(&config, "max_inbound_connections").map_err(Error::Operator)?,
        };
        let upstreams = proxy.checked_upstreams().map_err(Error::Operator)?.into_iter();
        let upstreams =
            upstreams.map(|(_, upstream)| UpstreamListener::of(upstream, defaults)).collect::<Result<_>>()?;
        Ok(ProxySettings {
            service: proxy.destination_service_name.clone(),
            public: Some(public).filter(|listener| listener.port > 0),
            upstreams,
        })
    }
}

impl ProxySettingsSource {
    pub(super) async fn follow(self, client: &Http) -> Result<Receiver<ProxySettings>> {
        let is_registered = matches!(self, ProxySettingsSource::Registered(_));
        let (first, mut service) = match self {
            ProxySettingsSource::FromFlags(service) => ((*service).clone(), Sender::new(Some(*service)).subscribe()),
            ProxySettingsSource::Registered(id) => {
                let path = Path::named("/v1/agent/service/", &id);
                (watch::get(client, path.clone()).await?, watch::follow(client, path, watch::json::<Service>))
            }
        };
        // Validate the registration first. A service that is no proxy has no destination whose defaults could be read.
        ProxySettings::of(&first, &DefaultsEntries::default())?;
        let mut defaults =
            FollowedDefaults::start(client, &first.proxy.destination_service_name, is_registered).await?;
        let sender = Sender::new(ProxySettings::of(&first, &defaults.newest().await)?);
        let receiver = sender.subscribe();
        client.world().spawn(async move {
            loop {
                tokio::select! {
                    () = sender.closed() => return,
                    () = changed(&mut service) => {}
                    () = defaults.changed() => {}
                }
                let (service, defaults) = (newest(&mut service).await, defaults.newest().await);
                match ProxySettings::of(&service, &defaults) {
                    Ok(new) if *sender.borrow() == new => {}
                    Ok(new) => drop(sender.send_replace(new)),
                    Err(error) => tracing::error!(%error, "the proxy keeps its old settings"),
                }
            }
        });
        Ok(receiver)
    }
}

/// The id of the one proxy that the agent has for a service.
///
/// # Errors
/// There is none, or there are several.
pub(crate) async fn find_sidecar(client: &Http, service_id: &str) -> Result<String> {
    let all: BTreeMap<String, Service> = watch::get(client, Path::new("/v1/agent/services".into())).await?;
    let is_its = |candidate: &Service| {
        candidate.kind == PROXY && candidate.proxy.destination_service_id.eq_ignore_ascii_case(service_id)
    };
    match &Vec::from_iter(all.into_values().filter(is_its).map(|candidate| candidate.id))[..] {
        [id] => Ok(id.clone()),
        [] => Err(Error::Operator(format!(
            "the agent shows no sidecar for the service with the id {service_id:?}: register it with \
             connect.sidecar_service, and give a token that may read it"
        ))),
        several => Err(Error::Operator(format!("it has several proxies ({}): use -proxy-id", several.join(", ")))),
    }
}
