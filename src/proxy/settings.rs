//! What a proxy listens on: from its registration with the agent, or from flags.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Map, Value};
use tokio::sync::watch::{Receiver, Sender};

use super::watch::{self, changed, newest};
use crate::api::catalog::Service;
use crate::api::config_entry::{GLOBAL, PROXY_DEFAULTS};
use crate::api::sidecar::{LOOPBACK, PROXY, Upstream, whole};
use crate::client::http::Http;
use crate::client::path::Path;
use crate::error::{Error, Result};
use crate::limits;

pub(crate) enum Source {
    /// The id of a registration. The proxy follows its changes.
    Registered(String),
    /// As a registration would say it. Without a port, the proxy has only upstreams.
    Given(Box<Service>),
}

#[derive(Clone, PartialEq)]
pub(crate) struct Settings {
    pub service: String,
    pub public: Option<Public>,
    pub upstreams: Vec<Upstream>,
}

/// The port for other services.
#[derive(Clone, PartialEq)]
pub(crate) struct Public {
    pub host: String,
    pub port: u16,
    pub application: Application,
    pub connect_timeout: Duration,
    pub handshake_timeout: Duration,
}

/// Where the service listens.
#[derive(Clone, PartialEq)]
pub(crate) enum Application {
    Port(String, u16),
    Socket(PathBuf),
}

type Fields = Map<String, Value>;

fn number(config: &Fields, key: &str) -> Result<Option<u64>> {
    let parse = |value: &Value| value.as_str().map_or_else(|| whole(value), |text| text.parse().ok());
    let wrong = || Error::Operator(format!("{key} in the Config of the proxy must be a whole number"));
    config.get(key).map(|value| parse(value).ok_or_else(wrong)).transpose()
}

/// A time in milliseconds.
pub(super) fn timeout(config: &Fields, key: &str, default: Duration) -> Result<Duration> {
    Ok(number(config, key)?.filter(|millis| *millis > 0).map_or(default, Duration::from_millis))
}

impl Settings {
    /// `defaults` is the `Config` of `proxy-defaults`.
    fn of(Service { kind, id, address, port, proxy, .. }: &Service, defaults: &Fields) -> Result<Settings> {
        if kind != PROXY {
            return Err(Error::Operator(format!("the service {id:?} is no proxy: use -sidecar-for for its sidecar")));
        }
        let (mut config, or_loopback) =
            (defaults.clone(), |host: &str| if host.is_empty() { LOOPBACK } else { host }.to_owned());
        config.extend(proxy.config.clone());
        let port = number(&config, "bind_port")?.map_or(Ok(*port), u16::try_from);
        let public = Public {
            host: config
                .get("bind_address")
                .and_then(Value::as_str)
                .unwrap_or(if address.is_empty() { "0.0.0.0" } else { address })
                .into(),
            port: port.map_err(|_| Error::Operator("bind_port must be at most 65535".into()))?,
            application: match proxy.local_service_socket_path.as_str() {
                "" => Application::Port(or_loopback(&proxy.local_service_address), proxy.local_service_port),
                path => Application::Socket(path.into()),
            },
            connect_timeout: timeout(&config, "local_connect_timeout_ms", limits::PROXY_LOCAL_CONNECT)?,
            handshake_timeout: timeout(&config, "handshake_timeout_ms", limits::PROXY_HANDSHAKE)?,
        };
        let upstreams = proxy.checked_upstreams().map_err(Error::Operator)?.into_iter().map(|(_, one)| one).collect();
        Ok(Settings {
            service: proxy.destination_service_name.clone(),
            public: Some(public).filter(|own| own.port > 0),
            upstreams,
        })
    }
}

impl Source {
    pub(super) async fn follow(self, client: &Http) -> Result<Receiver<Settings>> {
        let path = match self {
            Source::Given(service) => return Ok(Sender::new(Settings::of(&service, &Fields::new())?).subscribe()),
            Source::Registered(id) => Path::named("/v1/agent/service/", &id),
        };
        let first: Service = watch::get(client, path.clone()).await?;
        let entry = Path::new(format!("/v1/config/{PROXY_DEFAULTS}/{GLOBAL}"));
        let mut defaults = watch::follow(client, entry, |client, reply| match reply.status.as_u16() {
            404 => Ok(Fields::new()),
            _ => Ok(watch::json::<Value>(client, reply)?["Config"].as_object().cloned().unwrap_or_default()),
        });
        let sender = Sender::new(Settings::of(&first, &newest(&mut defaults).await)?);
        let (receiver, mut service) = (sender.subscribe(), watch::follow(client, path, watch::json::<Service>));
        client.world().spawn(async move {
            loop {
                tokio::select! {
                    () = sender.closed() => return,
                    () = changed(&mut service) => {}
                    () = changed(&mut defaults) => {}
                }
                let (service, defaults) = (newest(&mut service).await, newest(&mut defaults).await);
                match Settings::of(&service, &defaults) {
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
    let is_its = |own: &Service| own.kind == PROXY && own.proxy.destination_service_id.eq_ignore_ascii_case(service_id);
    match &Vec::from_iter(all.into_values().filter(is_its).map(|own| own.id))[..] {
        [id] => Ok(id.clone()),
        [] => Err(Error::Operator(format!(
            "the agent shows no sidecar for the service with the id {service_id:?}: register it with \
             connect.sidecar_service, and give a token that may read it"
        ))),
        several => Err(Error::Operator(format!("it has several proxies ({}): use -proxy-id", several.join(", ")))),
    }
}
