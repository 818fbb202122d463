//! `quorate connect proxy`: reads the flags, and runs the proxy until a signal.

use std::process::ExitCode;

use anyhow::{Context as _, anyhow, bail};
use clap::Args;
use http::{Method, StatusCode};
use serde_json::{Map, Value};

use crate::api::catalog::Service;
use crate::api::definition::{CheckDefinition, ServiceDefinition};
use crate::api::sidecar::{LOOPBACK, PROXY, host_and_port};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::http::{Http, Request};
use crate::client::path::Path;
use crate::limits;
use crate::proxy::{self, ProxySettingsSource};
use crate::world::Pool;
use crate::world::real::process::raise_open_files;
use quorate_agent::telemetry::log;

/// The most threads of a proxy.
const PROXY_THREADS: usize = 8;

/// Runs a TCP proxy with mutual TLS
///
/// The proxy accepts the connections from other services that the intentions (service-to-service access rules) allow,
/// and closes open connections that a new intention denies. The proxy also exposes upstreams, the services that your
/// service calls, on local ports. The ACL token needs service:write on your service.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate connect proxy -sidecar-for=web\n  \
    quorate connect proxy -service=operator -upstream=db:5432\n  \
    quorate connect proxy -service=db -service-addr=127.0.0.1:5432 -listen=:8443 -register")]
pub struct ConnectProxyArgs {
    /// Run as the sidecar of the service instance with this id [env: CONNECT_SIDECAR_FOR]
    #[arg(long, value_name = "ID", conflicts_with_all = ["proxy_id", "service"])]
    sidecar_for: Option<String>,
    /// Run as the proxy that is registered with this id [env: CONNECT_PROXY_ID]
    #[arg(long, value_name = "ID", conflicts_with = "service")]
    proxy_id: Option<String>,
    /// Run as a proxy for this service, without needing a registration
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Expose a remote service on a local port; NAME.query names a prepared query; can be repeated
    #[arg(long, value_name = "NAME:[ADDRESS:]PORT", requires = "service")]
    upstream: Vec<String>,
    /// The address on which to accept connections from other services
    #[arg(long, value_name = "ADDRESS", requires_all = ["service", "service_addr"])]
    listen: Option<String>,
    /// The address of the local service, to which inbound connections are forwarded
    #[arg(long, value_name = "ADDRESS", requires = "listen")]
    service_addr: Option<String>,
    /// Keep the proxy registered with the agent until the proxy exits
    #[arg(long, requires = "listen")]
    register: bool,
    /// Add this string to the id that -register uses, to run several proxies on one host
    #[arg(long, value_name = "SUFFIX", requires = "register")]
    register_id: Option<String>,
    /// trace, debug, info, warn or error
    #[arg(long, value_name = "LEVEL", default_value = "info")]
    log_level: String,
    /// Log in JSON
    #[arg(long)]
    log_json: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, flags: ConnectProxyArgs) -> anyhow::Result<ExitCode> {
    let level = log::level_named(&flags.log_level).map_err(|reason| anyhow!("-log-level: {reason}"))?;
    let (subscriber, _logs) = log::logger(level, flags.log_json, cx.world.clock.clone(), std::io::stdout);
    tracing::subscriber::set_global_default(subscriber).context("a logger is running already")?;
    if let Err(error) = raise_open_files() {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
    // With two processors, a second thread costs more than it gives.
    let threads = Some(cx.world.spawn.processors()).filter(|processors| *processors > 2).unwrap_or(0);
    cx.world = cx.world.pool(Pool::Workers, threads.min(PROXY_THREADS)).context("cannot start threads")?;
    let (client, from_flags) =
        (flags.http.agent_client(cx).await?, flags.service.as_deref().map(|name| flags.service_from_flags(name)));
    let from_flags = from_flags.transpose()?;
    let by_flag = flags.sidecar_for.is_some() || flags.proxy_id.is_some();
    let variable = |flag: &Option<String>, name| if by_flag { flag.clone() } else { (cx.var)(name) };
    let source = match (
        &from_flags,
        variable(&flags.proxy_id, "CONNECT_PROXY_ID"),
        variable(&flags.sidecar_for, "CONNECT_SIDECAR_FOR"),
    ) {
        (Some(from_flags), ..) => ProxySettingsSource::FromFlags(from_flags.clone().into()),
        (_, Some(id), _) => ProxySettingsSource::Registered(id),
        (_, _, Some(service)) => {
            ProxySettingsSource::Registered(proxy::find_sidecar(&client.another(), &service).await?)
        }
        _ => bail!("say which proxy this is: -sidecar-for, -proxy-id or -service"),
    };
    let registration = from_flags.filter(|_| flags.register).map(registration);
    let ((ready, listening), mut registered) = (tokio::sync::oneshot::channel(), None);
    // Register only once the proxy listens, because its health check would fail before.
    let register = async {
        if let (Some(registration), Ok(())) = (&registration, listening.await) {
            client.register_service(registration).await?;
            registered = Some(&registration.id);
            stay_registered(&client, registration).await;
        }
        std::future::pending::<anyhow::Result<ExitCode>>().await
    };
    let ended = tokio::select! {
        () = (cx.ended)() => Ok(ExitCode::SUCCESS),
        failed = register => failed,
        failed = cx.world.run(Box::pin(proxy::run(client.another(), source, ready))) => match failed {
            Ok(Err(error)) => Err(error.into()),
            Err(lost) => Err(lost.into()),
        },
    };
    if let Some(id) = registered {
        client.deregister_service(id).await?;
    }
    ended
}

/// Registers again whenever the agent has lost the registration, for example with its data directory.
async fn stay_registered(client: &Http, registration: &ServiceDefinition) {
    let path = String::from(Path::named("/v1/agent/service/", &registration.id));
    loop {
        client.world().sleep(limits::SIDECAR_CHECK_INTERVAL).await;
        let reply = client.send(Request::new(Method::GET, path.clone())).await;
        if reply.is_ok_and(|reply| reply.status == StatusCode::NOT_FOUND) {
            match client.register_service(registration).await {
                Ok(()) => tracing::info!("the proxy has registered again"),
                Err(error) => tracing::warn!(%error, "the proxy is not registered; trying again"),
            }
        }
    }
}

impl ConnectProxyArgs {
    /// The registration that the flags stand for.
    fn service_from_flags(&self, service: &str) -> anyhow::Result<Service> {
        let suffix = self.register_id.as_ref().map(|id| format!("-{id}")).unwrap_or_default();
        let (id, name) = (format!("{service}-proxy{suffix}"), format!("{service}-proxy"));
        let mut registration = Service { kind: PROXY.into(), id, service: name, ..Service::default() };
        registration.proxy.destination_service_name = service.into();
        registration.proxy.upstreams = self.upstream.iter().map(|text| upstream(text)).collect::<Result<_, _>>()?;
        if let Some((listen, application)) = self.listen.as_ref().zip(self.service_addr.as_ref()) {
            (registration.address, registration.port) = address(listen).context("-listen")?;
            (registration.proxy.local_service_address, registration.proxy.local_service_port) =
                address(application).context("-service-addr")?;
        } else if self.upstream.is_empty() {
            bail!("the proxy has nothing to do: give -upstream or -listen");
        }
        Ok(registration)
    }
}

/// Reads `HOST:PORT`, `:PORT` or `PORT`.
fn address(text: &str) -> anyhow::Result<(String, u16)> {
    let (host, port) = text.rsplit_once(':').unwrap_or(("", text));
    let port = port.parse().ok().filter(|port| *port > 0);
    Ok((host.trim_matches(['[', ']']).into(), port.with_context(|| format!("{text:?} has no port from 1 to 65535"))?))
}

fn upstream(text: &str) -> anyhow::Result<Map<String, Value>> {
    let (name, local) = text.split_once(':').with_context(|| format!("-upstream {text:?}: use NAME:PORT"))?;
    let (host, port) = address(local).context("-upstream")?;
    let (name, kind) = match name.rsplit_once('.') {
        Some((name, "query")) => (name, "prepared_query"),
        Some((name, "service")) => (name, "service"),
        _ => (name, "service"),
    };
    let texts = [("DestinationName", name), ("DestinationType", kind), ("LocalBindAddress", &host)];
    Ok(texts
        .map(|(field, text)| (field.into(), text.into()))
        .into_iter()
        .chain([("LocalBindPort".into(), port.into())])
        .collect())
}

/// For `-register`. The check removes a proxy that was killed.
fn registration(Service { kind, id, service, address, port, proxy, .. }: Service) -> ServiceDefinition {
    let address = Some(address).filter(|address| !["0.0.0.0", "::"].contains(&address.as_str())).unwrap_or_default();
    let check = CheckDefinition {
        name: "Connect Proxy Listening".into(),
        tcp: host_and_port(if address.is_empty() { LOOPBACK } else { &address }, port),
        interval: limits::SIDECAR_CHECK_INTERVAL.into(),
        status: "passing".into(),
        deregister_critical_service_after: limits::DEREGISTER_MIN.into(),
        ..CheckDefinition::default()
    };
    ServiceDefinition {
        kind,
        id,
        name: service,
        address,
        port,
        proxy,
        check: Some(check),
        ..ServiceDefinition::default()
    }
}
