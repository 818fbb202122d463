//! `quorate connect envoy`: runs Envoy as a sidecar, or prints its bootstrap file.
//!
//! This file reads the flags and asks the agent. `bootstrap` builds the file, and `absent` refuses Consul's other flags.

mod absent;
mod bootstrap;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::Args;
use http::{Method, StatusCode};
use quorate_world::tls::{self, pem};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use self::bootstrap::{AgentTls, EnvoyBootstrap};
use crate::api::catalog::Service;
use crate::api::config_entry::{GLOBAL, PROXY_DEFAULTS};
use crate::api::sidecar::PROXY;
use crate::api::unapplied;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::output::INDENT;
use crate::cli::xds::bootstrap::has_management_token;
use crate::cli::xds::port::{GrpcFlags, GrpcTlsFiles, XdsPort};
use crate::client::address::Address;
use crate::client::http::{Http, Request};
use crate::client::path::Path as ApiPath;
use crate::proxy;
use crate::world::Given;
use crate::world::real::process::replace_process;
use crate::world::real::shell::STDIN_PATH;

/// The first release of Envoy that can send the token without showing it on its admin port.
const OLDEST_ENVOY: (u32, u32) = (1, 34);

/// With one of these options, the user has decided about hot restarts.
const HOT_RESTART_OPTIONS: [&str; 5] =
    ["--disable-hot-restart", "--restart-epoch", "--base-id", "--use-dynamic-base-id", "--hot-restart-version"];

/// Runs Envoy as a sidecar proxy, or prints its bootstrap file
///
/// Envoy gets its certificates, upstreams, routes and intentions from the agent. The agent needs ports.grpc or
/// ports.grpc_tls. The ACL token needs service:write on your service.
///
/// Envoy replaces this process. It reads the token from a file without a name.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate connect envoy -sidecar-for=web\n  \
    quorate connect envoy -sidecar-for=db -admin-bind=127.0.0.1:19001 -- --log-level debug\n  \
    quorate connect envoy -proxy-id=web-sidecar-proxy -bootstrap > envoy.json")]
pub struct ConnectEnvoyArgs {
    /// Run as the sidecar of the service instance with this id [env: CONNECT_SIDECAR_FOR]
    #[arg(long, value_name = "ID", conflicts_with = "proxy_id")]
    sidecar_for: Option<String>,
    /// Run as the proxy that is registered with this id [env: CONNECT_PROXY_ID]
    #[arg(long, value_name = "ID")]
    proxy_id: Option<String>,
    /// Print the bootstrap file instead of running Envoy. The file contains the token
    #[arg(long, conflicts_with = "options")]
    bootstrap: bool,
    /// The program to run
    #[arg(long, value_name = "FILE", default_value = "envoy")]
    envoy_binary: String,
    /// The version of your Envoy, to check that it is supported
    #[arg(long, value_name = "VERSION")]
    envoy_version: Option<String>,
    /// Do not check -envoy-version
    #[arg(long)]
    ignore_envoy_compatibility: bool,
    /// The address of Envoy's admin port. Each Envoy of a host needs its own
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:19000", value_parser = bind_address)]
    admin_bind: SocketAddr,
    /// A file to which Envoy logs the requests to its admin port
    #[arg(long, value_name = "FILE")]
    admin_access_log_path: Option<String>,
    /// An address at which GET /ready succeeds once Envoy has its configuration
    #[arg(long, value_name = "IP:PORT", value_parser = bind_address, conflicts_with = "envoy_ready_bind_port")]
    address: Option<SocketAddr>,
    /// The same as -address, with -envoy-ready-bind-port [default: 127.0.0.1]
    #[arg(long, value_name = "IP", requires = "envoy_ready_bind_port")]
    envoy_ready_bind_address: Option<IpAddr>,
    /// The port of -envoy-ready-bind-address
    #[arg(long, value_name = "PORT")]
    envoy_ready_bind_port: Option<u16>,
    /// The path of Envoy's metrics. The proxy's setting envoy_prometheus_bind_addr gives their address
    #[arg(long, value_name = "PATH", default_value = "/metrics")]
    prometheus_scrape_path: String,
    /// Ignore the settings envoy_* of the registration and of proxy-defaults
    #[arg(long)]
    no_central_config: bool,
    /// Has no effect, because Envoy's metrics have no deprecated tags
    #[arg(long, hide = true)]
    omit_deprecated_tags: bool,
    /// Further options for Envoy, after --
    #[arg(value_name = "OPTION")]
    options: Vec<String>,
    #[command(flatten)]
    absent: absent::AbsentFlags,
    #[command(flatten)]
    grpc: GrpcFlags,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, flags: ConnectEnvoyArgs) -> anyhow::Result<ExitCode> {
    flags.absent.refuse()?;
    if let Some(version) = flags.envoy_version.as_deref().filter(|_| !flags.ignore_envoy_compatibility) {
        check_version(version)?;
    }
    let agent = flags.http.agent_client(cx).await?;
    let proxy = flags.registration(cx, &agent).await?;
    let XdsPort { address, tls } = flags.grpc.port(cx, &flags.http, &agent).await?;
    let agent_tls = match tls {
        Some(files) => Some(agent_tls(cx, &flags.http, &address, files).await?),
        None => None,
    };
    let ready_ip = flags.envoy_ready_bind_address.unwrap_or(Ipv4Addr::LOCALHOST.into());
    let bootstrap = EnvoyBootstrap {
        settings: if flags.no_central_config { Map::new() } else { settings(&agent, &proxy).await? },
        proxy_id: proxy.id,
        service: proxy.proxy.destination_service_name,
        token: flags.http.token(cx).await?.filter(|token| !token.is_empty()),
        agent: address,
        agent_tls,
        admin: flags.admin_bind,
        admin_log: flags.admin_access_log_path,
        ready: flags.address.or(flags.envoy_ready_bind_port.map(|port| SocketAddr::new(ready_ip, port))),
        metrics_path: flags.prometheus_scrape_path,
    };
    let file = bootstrap.to_json()?;
    // Only stored data has these. Nomad could start no sidecar if they failed the command.
    for field in unapplied::of_config(&bootstrap.settings) {
        cx.warn(&format!("{field} from the registration or from proxy-defaults"));
    }
    if flags.bootstrap {
        if bootstrap.token.is_some() && has_management_token(&agent).await.is_ok_and(|has_it| has_it) {
            cx.warn(&format!(
                "the file has an administrator's token. Create one for the sidecar: quorate acl token create \
                 -service-identity={}",
                bootstrap.service
            ));
        }
        cx.write_json(INDENT, &file)?;
        return Ok(ExitCode::SUCCESS);
    }
    let withheld = vec!["CONSUL_HTTP_TOKEN", "CONSUL_HTTP_AUTH"];
    let given = Given { input: file.to_string().into(), withheld, ..Given::default() };
    let error = replace_process(&command_line(&flags.envoy_binary, flags.options)?, &given);
    bail!(
        "cannot run {}: {error}. Install Envoy, give its path with -envoy-binary, or use quorate connect proxy",
        flags.envoy_binary
    )
}

impl ConnectEnvoyArgs {
    /// The proxy's registration. Nomad repeats the command until the agent has it.
    async fn registration(&self, cx: &CliContext, agent: &Http) -> anyhow::Result<Service> {
        let (proxy_id, sidecar_for) = match (&self.proxy_id, &self.sidecar_for) {
            (None, None) => ((cx.var)("CONNECT_PROXY_ID"), (cx.var)("CONNECT_SIDECAR_FOR")),
            (proxy_id, sidecar_for) => (proxy_id.clone(), sidecar_for.clone()),
        };
        let id = match (proxy_id, sidecar_for) {
            (Some(id), _) => id,
            (None, Some(service)) => proxy::find_sidecar(agent, &service).await?,
            (None, None) => bail!("say which proxy this is: -sidecar-for or -proxy-id"),
        };
        let found: Option<Service> = read(agent, ApiPath::named("/v1/agent/service/", &id)).await?;
        let service = found.with_context(|| format!("the agent has no proxy with the id {id:?}: register it first"))?;
        ensure!(service.kind == PROXY, "{id:?} is no sidecar proxy: for the sidecar of a service, use -sidecar-for");
        Ok(service)
    }
}

/// The proxy's own `Config`, over that of `proxy-defaults`.
async fn settings(agent: &Http, proxy: &Service) -> anyhow::Result<Map<String, Value>> {
    let path = ApiPath::new(format!("/v1/config/{PROXY_DEFAULTS}/{GLOBAL}")).with("stale", None);
    let defaults: Option<Value> = read(agent, path).await.context("cannot read proxy-defaults")?;
    let mut settings = defaults.and_then(|entry| entry["Config"].as_object().cloned()).unwrap_or_default();
    settings.extend(proxy.proxy.config.clone());
    Ok(settings)
}

/// `None` for the status 404.
async fn read<T: DeserializeOwned>(agent: &Http, path: ApiPath) -> anyhow::Result<Option<T>> {
    let reply = agent.send(Request::new(Method::GET, path.into())).await?;
    match reply.status {
        StatusCode::OK => serde_json::from_slice(&reply.body).context("cannot read the agent's answer"),
        StatusCode::NOT_FOUND => Ok(None),
        _ => Err(reply.error(agent.address()).into()),
    }
}

/// Reads the certificates, because Envoy can run in a container that lacks their files. The key of `-client-key` is
/// not among them: it is Nomad's own, and must not reach a task.
async fn agent_tls(
    cx: &CliContext,
    http: &HttpFlags,
    agent: &Address,
    files: GrpcTlsFiles,
) -> anyhow::Result<AgentTls> {
    let mut paths = Vec::from_iter(files.ca_file);
    if let Some(dir) = files.ca_path {
        let names = cx.world.disk.list(&dir).await.with_context(|| format!("cannot read {}", dir.display()))?;
        paths.extend(names.iter().map(|name| dir.join(name)));
    }
    let mut authorities = String::new();
    for path in &paths {
        authorities += &certificates(cx, path).await?;
    }
    let context = http.chosen(cx).await?.map(|context| &context.saved);
    if authorities.is_empty() {
        let saved = context.and_then(|context| context.ca.clone());
        authorities = saved.context("the agent's gRPC port has TLS: give its CA with -grpc-ca-file")?;
    }
    let credential = match &files.credential {
        Some((certificate, key)) => {
            Some((certificates(cx, certificate).await?, pem::encode_key(&tls::key(&cx.world, key).await?)))
        }
        None => None,
    };
    let host = if agent.socket().is_some() { "localhost" } else { &agent.host };
    let name = http.server_name(cx).or_else(|| context?.tls_server_name.clone()).filter(|name| !name.is_empty());
    Ok(AgentTls { authorities, name: name.unwrap_or_else(|| host.into()), credential })
}

async fn certificates(cx: &CliContext, file: &Path) -> anyhow::Result<String> {
    Ok(pem::encode_certificates(&tls::certificates(&cx.world, file).await?))
}

/// Envoy reads the bootstrap file from its standard input. Hot restarts are off, because with them a second Envoy on
/// the same host fails.
fn command_line(program: &str, options: Vec<String>) -> anyhow::Result<Vec<String>> {
    let input = STDIN_PATH.context("this system cannot hand Envoy its configuration: write a file with -bootstrap")?;
    let mut words = [program, "--config-path", input].map(String::from).to_vec();
    if !options.iter().any(|option| HOT_RESTART_OPTIONS.iter().any(|name| option.starts_with(name))) {
        words.push("--disable-hot-restart".into());
    }
    words.extend(options);
    Ok(words)
}

fn check_version(text: &str) -> anyhow::Result<()> {
    let mut numbers = text.trim_start_matches('v').split('.').map(|number| number.parse::<u32>().ok());
    let version = numbers.next().flatten().zip(numbers.next().flatten());
    let version = version.ok_or_else(|| anyhow!("-envoy-version: {text:?} is no version such as 1.40.0"))?;
    let (major, minor) = OLDEST_ENVOY;
    ensure!(version >= OLDEST_ENVOY, "-envoy-version: Envoy {text} is too old: use {major}.{minor} or newer");
    Ok(())
}

/// Reads `IP:PORT`, `localhost:PORT`, or `:PORT` for all addresses.
fn bind_address(text: &str) -> Result<SocketAddr, &'static str> {
    let address = match text.rsplit_once(':') {
        Some(("localhost", port)) => format!("127.0.0.1:{port}").parse(),
        Some(("", port)) => format!("0.0.0.0:{port}").parse(),
        _ => text.parse(),
    };
    address.map_err(|_| "use IP:PORT, such as 127.0.0.1:19000")
}
