//! `quorate tls …`: creates an authority, and certificates for agents and people. The files have the same names as
//! Consul's.

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use quorate_world::tls::issue::{Issued, Wanted};
use quorate_world::tls::{certificates, issue, key};
use serde_json::json;

use super::context::CliContext;
use crate::world::OpenMode;

/// Creates a certificate authority (CA) and TLS certificates
#[derive(Subcommand)]
pub enum TlsCommand {
    /// Creates a certificate authority (CA)
    #[command(subcommand)]
    Ca(TlsCaCommand),
    /// Creates certificates signed by the CA
    #[command(subcommand)]
    Cert(TlsCertCommand),
}

/// Creates a certificate authority (CA)
#[derive(Subcommand)]
pub enum TlsCaCommand {
    /// Creates a certificate and its private key in the current directory
    Create(CaCreateArgs),
}

/// Creates certificates signed by the CA
#[derive(Subcommand)]
pub enum TlsCertCommand {
    /// Creates a certificate and its private key in the current directory
    Create(CertCreateArgs),
}

/// Creates a certificate authority (CA) in the current directory
///
/// Anyone with the CA's private key can sign certificates, so do not store that key on hosts that run agents.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate tls ca create                    consul-agent-ca.pem and consul-agent-ca-key.pem\n  \
    quorate tls ca create -days=3650 -name-constraint")]
pub struct CaCreateArgs {
    /// The DNS domain, as in the configuration of the agents
    #[arg(long, default_value = "consul")]
    domain: String,
    /// The number of days until the certificate expires
    #[arg(long, default_value_t = 1825)]
    days: u64,
    /// A human-readable name
    #[arg(long, value_name = "NAME")]
    common_name: Option<String>,
    /// Allow the CA to sign only for -domain and for localhost
    #[arg(long)]
    name_constraint: bool,
    /// Like -name-constraint, but also allow this domain; can be repeated
    #[arg(long, value_name = "DOMAIN")]
    additional_name_constraint: Vec<String>,
    /// A cluster id to include in the certificate
    #[arg(long, value_name = "UUID", hide = true)]
    cluster_id: Option<String>,
}

/// Creates a certificate in the current directory
///
/// Create the certificates of servers with -server. Agents that have the setting verify_server_hostname accept no other
/// certificate from a server.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate tls cert create -server          dc1-server-consul-0.pem and dc1-server-consul-0-key.pem\n  \
    quorate tls cert create -server -additional-dnsname=consul.example.com -additional-ipaddress=10.0.0.1\n  \
    quorate tls cert create -client          for a client agent\n  \
    quorate tls cert create -cli             for the command line and for browsers")]
pub struct CertCreateArgs {
    /// Create a certificate for a server
    #[arg(long)]
    server: bool,
    /// Create a certificate for a client agent
    #[arg(long)]
    client: bool,
    /// Create a certificate for the command line and other API clients
    #[arg(long)]
    cli: bool,
    /// The datacenter
    #[arg(long, default_value = "dc1")]
    dc: String,
    /// The DNS domain, as in the configuration of the agents
    #[arg(long, default_value = "consul")]
    domain: String,
    /// The number of days until the certificate expires
    #[arg(long, default_value_t = 365)]
    days: u64,
    /// With -server: the node name to include, for a certificate that only one server uses
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// An additional host name; can be repeated
    #[arg(long, value_name = "NAME")]
    additional_dnsname: Vec<String>,
    /// An additional IP address; can be repeated
    #[arg(long, value_name = "ADDRESS")]
    additional_ipaddress: Vec<String>,
    /// The CA's certificate [default: DOMAIN-agent-ca.pem]
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// The CA's private key [default: DOMAIN-agent-ca-key.pem]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
}

pub async fn run(cx: &mut CliContext, tls: TlsCommand) -> anyhow::Result<ExitCode> {
    match tls {
        TlsCommand::Ca(TlsCaCommand::Create(create)) => create_ca(cx, create).await,
        TlsCommand::Cert(TlsCertCommand::Create(create)) => create_cert(cx, create).await,
    }
}

fn days(days: u64) -> Duration {
    Duration::from_secs(days.saturating_mul(86400))
}

async fn create_ca(cx: &mut CliContext, create: CaCreateArgs) -> anyhow::Result<ExitCode> {
    let CaCreateArgs {
        domain, common_name, name_constraint, additional_name_constraint: mut names, cluster_id, ..
    } = create;
    // An additional domain implies -name-constraint.
    if name_constraint || !names.is_empty() {
        names.extend([domain.clone(), "localhost".into()]);
    }
    let name = common_name.unwrap_or_else(|| format!("Agent CA {:016x}", cx.world.entropy.u64()));
    let uri = cluster_id.map(|id| format!("spiffe://{id}.{domain}"));
    let made = issue::authority(&cx.world, Wanted { name, names, uri, life: days(create.days), ..Wanted::default() })?;
    let file = |end: &str| PathBuf::from(format!("{domain}-agent-ca{end}.pem"));
    if !save(cx, &made, &file(""), &file("-key")).await? {
        bail!(
            "{} or its key is there already: it stays as it is. Make the new one in another directory",
            file("").display()
        );
    }
    Ok(ExitCode::SUCCESS)
}

async fn create_cert(cx: &mut CliContext, create: CertCreateArgs) -> anyhow::Result<ExitCode> {
    let CertCreateArgs { dc, domain, node, .. } = &create;
    let kind = match (create.server, create.client, create.cli) {
        (true, false, false) => "server",
        (false, true, false) => "client",
        (false, false, true) => "cli",
        _ => bail!("say whom it is for: -server, -client or -cli"),
    };
    if node.is_some() && kind != "server" {
        bail!("-node is the name of a server: it needs -server");
    }
    let file = |given: &Option<PathBuf>, end: &str| {
        given.clone().unwrap_or_else(|| PathBuf::from(format!("{domain}-agent-ca{end}.pem")))
    };
    let (ca, ca_key) = (file(&create.ca, ""), file(&create.key, "-key"));
    let authority = certificates(&cx.world, &ca).await.context("cannot read the authority")?.swap_remove(0);
    let authority_key = key(&cx.world, &ca_key).await.context("cannot read the key of the authority")?;
    if kind == "server" {
        writeln!(
            cx.err,
            "Whoever has this certificate can act as a server and read everything: leave it on that server alone."
        )?;
    }
    writeln!(cx.text_out(), "==> Using {} and {}", ca.display(), ca_key.display())?;

    let name = format!("{kind}.{dc}.{domain}");
    let mut names: Vec<String> = node.iter().map(|node| format!("{node}.{name}")).collect();
    names.extend([name.clone(), "localhost".into()]);
    names.extend(create.additional_dnsname.iter().cloned());
    let mut addresses = vec![IpAddr::from([127, 0, 0, 1])];
    for address in &create.additional_ipaddress {
        addresses
            .push(address.parse().with_context(|| format!("-additional-ipaddress: {address:?} is no IP address"))?);
    }
    let wanted = Wanted { name, names, addresses, life: days(create.days), uri: None };
    let made = issue::certificate(&cx.world, (&authority, authority_key), &wanted)?;
    // Take the first number whose files do not exist yet.
    for number in 0_u32.. {
        let file = |end: &str| PathBuf::from(format!("{dc}-{kind}-{domain}-{number}{end}.pem"));
        if save(cx, &made, &file(""), &file("-key")).await? {
            break;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes both files, readable only for their owner, and prints their names. Writes nothing if one of them exists.
async fn save(cx: &mut CliContext, made: &Issued, certificate: &Path, key: &Path) -> anyhow::Result<bool> {
    if !write(cx, certificate, &made.certificate).await? {
        return Ok(false);
    }
    if !write(cx, key, &made.key).await? {
        cx.world.disk.remove(certificate).await?;
        return Ok(false);
    }
    for file in [certificate, key] {
        writeln!(cx.text_out(), "==> Saved {}", file.display())?;
    }
    cx.print_json(&json!({ "CertFile": certificate.display().to_string(), "KeyFile": key.display().to_string() }))?;
    Ok(true)
}

async fn write(cx: &CliContext, path: &Path, text: &str) -> anyhow::Result<bool> {
    let file = match cx.world.disk.open(path, OpenMode::Create).await {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Ok(false),
        opened => opened.with_context(|| format!("cannot write {}", path.display()))?,
    };
    file.write_and_sync(0, text.into()).await.with_context(|| format!("cannot write {}", path.display()))?;
    Ok(true)
}
