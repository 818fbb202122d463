//! The probes of health checks, one file for each kind.
//!
//! [`run_probe`] never fails: every error is a result of the check. This module does not know to which check a probe
//! belongs, and does not decide when to run it.

mod command;
mod dial;
mod docker;
mod grpc;
mod http;
mod ping;
mod proxy;
mod service;
mod spelling;
mod tail;
#[cfg(test)]
mod tests;
mod udp;

use std::error::Error;
use std::future::Future;
use std::io;
use std::time::Duration;

use crate::api::duration::GoDuration;
use crate::state::catalog::CheckStatus;
use crate::tls::{self, Certificates, Trust};
use crate::world::World;

pub use command::{CommandAbort, run};
pub(crate) use http::{FetchedResponse, fetch_response};
pub use http::{ProbeRequest, basic, port};

/// Filters of logs and rules of firewalls compare the whole text.
const USER_AGENT: &str = "Consul Health Check";

/// The result of a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeResult {
    pub status: CheckStatus,
    /// The output, for people.
    pub output: String,
}

/// A probe, and how often it runs.
#[derive(Debug, Clone, PartialEq)]
pub struct CheckProbe {
    /// What it looks at.
    pub target: ProbeTarget,
    /// The time between two runs, at least `limits::PROBE_INTERVAL_MIN`.
    pub interval: Duration,
    /// The longest time of one run.
    pub timeout: Duration,
    /// How many bytes of the output are kept.
    pub output: usize,
}

/// The target of a probe.
#[derive(Debug, Clone, PartialEq)]
pub enum ProbeTarget {
    /// An HTTP request. 2xx means passing, 429 warning, everything else critical.
    Http {
        /// `http://` or `https://`
        url: String,
        /// `GET`
        method: String,
        /// The headers. A name can be repeated.
        headers: Vec<(String, String)>,
        body: String,
        /// Whether to follow redirects.
        redirects: bool,
        /// The settings for `https://`.
        tls: ProbeTlsOptions,
    },
    /// A TCP connection, with TLS if `tls` is given.
    Tcp {
        /// `host:port`
        address: String,
        /// `None` for no TLS.
        tls: Option<ProbeTlsOptions>,
    },
    /// A datagram. Critical if it is refused. No response means passing.
    Udp {
        /// `host:port`
        address: String,
    },
    /// A request of the gRPC health protocol.
    Grpc {
        /// `host:port`
        address: String,
        /// Empty for the server as a whole.
        service: String,
        /// `None` for no TLS.
        tls: Option<ProbeTlsOptions>,
    },
    H2Ping {
        /// `host:port`
        address: String,
        /// `None` for no TLS.
        tls: Option<ProbeTlsOptions>,
    },
    /// A command. Exit code 0 means passing, 1 warning, everything else critical.
    Command {
        /// The program and its arguments.
        words: Vec<String>,
    },
    /// A command in a container.
    Docker {
        /// The container's id or name.
        container: String,
        /// The program and its arguments.
        words: Vec<String>,
    },
    /// The state of a service of the operating system.
    OsService {
        /// Its name, as systemd knows it.
        name: String,
    },
}

/// How to check the server's certificate.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProbeTlsOptions {
    /// The name in the certificate. Empty for the name of the host.
    pub server_name: String,
    /// Whether to accept every certificate.
    pub skip_verify: bool,
}

impl ProbeTlsOptions {
    /// These settings, together with the agent's own certificates.
    fn client(&self, certificates: &Certificates) -> tls::Client {
        let trust = match &certificates.authorities {
            _ if self.skip_verify => Trust::Anybody,
            Some(authorities) => Trust::These(authorities.clone()),
            None => Trust::Authorities,
        };
        let name = Some(self.server_name.clone()).filter(|name| !name.is_empty());
        tls::Client { trust, name, shows: certificates.credential.clone() }
    }
}

impl ProbeTarget {
    /// The kind as the API calls it.
    pub fn kind(&self) -> &'static str {
        match self {
            ProbeTarget::Http { .. } => "http",
            ProbeTarget::Tcp { .. } => "tcp",
            ProbeTarget::Udp { .. } => "udp",
            ProbeTarget::Grpc { .. } => "grpc",
            ProbeTarget::H2Ping { .. } => "h2ping",
            ProbeTarget::Command { .. } => "script",
            ProbeTarget::Docker { .. } => "docker",
            ProbeTarget::OsService { .. } => "os_service",
        }
    }

    /// Whether the probe starts a process on this machine.
    pub fn runs_program(&self) -> bool {
        matches!(self, ProbeTarget::Command { .. } | ProbeTarget::Docker { .. } | ProbeTarget::OsService { .. })
    }
}

/// Runs a probe once. If the future is dropped, the connection is closed and the command is killed.
pub async fn run_probe(world: &World, probe: &CheckProbe, certificates: &Certificates) -> ProbeResult {
    let client = |tls: &Option<ProbeTlsOptions>| tls.as_ref().map(|tls| tls.client(certificates));
    let (timeout, output) = (probe.timeout, probe.output);
    match &probe.target {
        ProbeTarget::Http { url, method, headers, body, redirects, tls } => {
            let probe_request = http::ProbeRequest {
                url,
                method,
                headers,
                body,
                redirects: *redirects,
                tls: &tls.client(certificates),
            };
            http::run_probe(world, &probe_request, timeout, output).await
        }
        ProbeTarget::Tcp { address, tls } => {
            let connected =
                within(world, timeout, dial::connect(world, address, client(tls).as_ref(), None, timeout)).await;
            to_result(&format!("TCP connect {address}"), connected.map(drop))
        }
        ProbeTarget::Udp { address } => {
            to_result(&format!("UDP connect {address}"), udp::run_probe(world, address, timeout).await)
        }
        ProbeTarget::Grpc { address, service, tls } => {
            let serving =
                within(world, timeout, grpc::run_probe(world, address, service, client(tls).as_ref(), timeout)).await;
            let of = if service.is_empty() { "" } else { "/" };
            to_result(&format!("gRPC health {address}{of}{service}"), serving)
        }
        ProbeTarget::H2Ping { address, tls } => {
            let result = within(world, timeout, ping::run_probe(world, address, client(tls).as_ref(), timeout)).await;
            to_result(&format!("HTTP/2 ping {address}"), result)
        }
        ProbeTarget::Command { words } => command::run_probe(world, words, timeout, output).await,
        ProbeTarget::Docker { container, words } => docker::run_probe(world, container, words, timeout, output).await,
        ProbeTarget::OsService { name } => service::run_probe(world, name, timeout).await,
    }
}

/// Runs work with a time limit.
async fn within<T>(world: &World, timeout: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    world.timeout(timeout, work).await.unwrap_or_else(|| Err(late(timeout)))
}

fn late(timeout: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {}", GoDuration::from(timeout)))
}

/// The result of a probe that can only succeed or fail.
fn to_result(what: &str, outcome: io::Result<()>) -> ProbeResult {
    match outcome {
        Ok(()) => ProbeResult { status: CheckStatus::Passing, output: format!("{what}: Success") },
        Err(error) => critical(format!("{what}: {}", reason(&error))),
    }
}

fn critical(output: String) -> ProbeResult {
    ProbeResult { status: CheckStatus::Critical, output }
}

/// The root cause of an error, without the number of the operating system.
fn reason(error: &io::Error) -> String {
    if let Some(advice) = tls::advice(error) {
        return advice;
    }
    let mut cause: &dyn Error = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    let text = cause.to_string();
    text.split(" (os error").next().unwrap_or_default().to_owned()
}
