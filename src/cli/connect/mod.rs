//! `quorate connect …`: the proxies and the certificate authority of the service mesh.

mod envoy;
mod proxy;

use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use serde_json::json;

use super::config::document;
use super::context::CliContext;
use super::http_flags::HttpFlags;
use super::output::API_INDENT;
use crate::api::ca::Configuration;
use crate::api::decode::{self, Unknown};

/// Runs a service mesh proxy, and manages the mesh's certificate authority (CA)
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate connect proxy -sidecar-for=web\n  \
    quorate connect envoy -sidecar-for=web\n  \
    quorate connect ca rotate")]
pub enum ConnectCommand {
    /// Runs a TCP proxy with mutual TLS
    Proxy(Box<proxy::ConnectProxyArgs>),
    /// Runs Envoy as a sidecar proxy, or prints its bootstrap file
    Envoy(Box<envoy::ConnectEnvoyArgs>),
    /// Manages the certificate authority (CA) of the service mesh
    #[command(subcommand)]
    Ca(Box<ConnectCaCommand>),
    /// Consul's commands for gateways and transparent proxies
    #[command(hide = true, alias = "redirect-traffic")]
    Expose {
        /// Any
        #[arg(allow_hyphen_values = true, trailing_var_arg = true)]
        arguments: Vec<String>,
    },
}

/// Manages the certificate authority (CA) of the service mesh
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  quorate connect ca get-config\n  quorate connect ca rotate")]
pub enum ConnectCaCommand {
    /// Prints the CA's configuration
    #[command(after_help = "Examples:\n  quorate connect ca get-config")]
    GetConfig {
        #[command(flatten)]
        http: HttpFlags,
    },
    /// Sets the CA's configuration
    SetConfig(CaSetConfigArgs),
    /// Replaces the CA's root certificate and private key
    Rotate(CaRotateArgs),
}

/// Sets the configuration of the certificate authority
///
/// Changing PrivateKeyBits or PrivateKey replaces the root certificate.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    echo '{\"Provider\": \"consul\", \"Config\": {\"LeafCertTTL\": \"24h\"}}' > ca.json\n  \
    quorate connect ca set-config -config-file=ca.json")]
pub struct CaSetConfigArgs {
    /// A JSON file with the fields Provider and Config
    #[arg(long, value_name = "FILE")]
    config_file: String,
    /// Do not sign the new root certificate with the old root; connections can fail until all proxies have the new root
    #[arg(long)]
    force_without_cross_signing: bool,
    #[command(flatten)]
    http: HttpFlags,
}

/// Replaces the CA's root certificate and private key
///
/// Proxies get new certificates immediately. The old certificates stay valid until they expire, so no connection fails.
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate connect ca rotate\n  quorate connect ca rotate -revoke")]
pub struct CaRotateArgs {
    /// Stop trusting certificates of earlier roots, for example after a key was stolen; connections can fail briefly
    #[arg(long)]
    revoke: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, connect: ConnectCommand) -> anyhow::Result<ExitCode> {
    let authority = match connect {
        ConnectCommand::Proxy(proxy) => return proxy::run(cx, *proxy).await,
        ConnectCommand::Envoy(envoy) => return Box::pin(envoy::run(cx, *envoy)).await,
        ConnectCommand::Expose { .. } => {
            bail!("Not implemented: quorate lacks gateways and transparent proxies. Give the sidecar an upstream")
        }
        ConnectCommand::Ca(authority) => *authority,
    };
    match authority {
        ConnectCaCommand::GetConfig { http } => {
            let configuration = http.client(cx).await?.ca_configuration().await?;
            cx.write_json(API_INDENT, &configuration)?;
        }
        ConnectCaCommand::SetConfig(set) => {
            let read = decode::from_value(document(cx, &set.config_file).await?, Unknown::Refused);
            let mut configuration: Configuration = read.with_context(|| set.config_file.clone())?;
            configuration.force_without_cross_signing |= set.force_without_cross_signing;
            set.http.client(cx).await?.set_ca_configuration(&configuration).await?;
            // The rest can have a private key.
            cx.print(&json!({ "Provider": configuration.provider }), |out| writeln!(out, "Configuration updated!"))?;
        }
        ConnectCaCommand::Rotate(rotate) => {
            let id = rotate.http.client(cx).await?.rotate_root(rotate.revoke).await?;
            cx.print(&json!({ "ActiveRootID": id }), |out| writeln!(out, "The active root is now {id}"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
