//! `quorate xds bootstrap`: the file that tells a gRPC library where its agent is, as gRPC's proposals A27 and A65
//! define it.

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_state::state::acl::MANAGEMENT;
use serde_json::{Value, json};

use super::port::{GrpcFlags, GrpcTlsFiles};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::output::INDENT;
use crate::client::acl::{Client, OWN};
use crate::client::http::Http;

/// Prints the file with which gRPC clients find services
///
/// A program that has the file's path in GRPC_XDS_BOOTSTRAP reaches the healthy instances of the service NAME at
/// xds:///NAME. The file contains the token of -token or -token-file, which needs service:read on those services and
/// node:read on their nodes. The token of the environment or of a context never goes into the file.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate xds bootstrap > xds.json\n  \
    quorate xds bootstrap -name=shop -token-file=shop.token > xds.json\n  \
    quorate xds bootstrap -grpc-addr=https://10.0.0.1:8503 -grpc-ca-file=ca.pem -token-file=shop.token")]
pub struct XdsBootstrapArgs {
    /// The name under which `quorate xds clients` lists the program
    #[arg(long, value_name = "NAME", default_value = "grpc")]
    name: String,
    #[command(flatten)]
    grpc: GrpcFlags,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, flags: XdsBootstrapArgs) -> anyhow::Result<ExitCode> {
    let agent = flags.http.agent_client(cx).await?;
    let port = flags.grpc.port(cx, &flags.http, &agent).await?;
    let mut node = json!({ "id": flags.name });
    if let Some(token) = flags.http.token(cx).await?.filter(|token| !token.is_empty()) {
        ensure!(
            flags.http.has_token_flag(),
            "your own token does not belong in an application's file: give the application's token with \
             -token-file, or pass -token= for a file without a token"
        );
        match has_management_token(&agent).await {
            Ok(false) => {}
            Ok(true) => bail!(
                "an administrator's token does not belong in an application's file: create another with quorate acl \
                 token create -service-identity=NAME"
            ),
            Err(error) => cx.warn(&format!("the token goes into the file unchecked: {error}")),
        }
        node["metadata"] = json!({ "token": token });
    }
    let credentials = match port.tls {
        Some(files) => json!({ "type": "tls", "config": tls_config(cx, &flags.http, files).await? }),
        None => json!({ "type": "insecure" }),
    };
    let server_uri = match port.address.socket() {
        // With two slashes, gRPC would take the beginning of a relative path for a host.
        Some(path) => format!("unix:{}", path.display()),
        None => port.address.to_string(),
    };
    let server = json!({ "server_uri": server_uri, "channel_creds": [credentials], "server_features": ["xds_v3"] });
    cx.write_json(INDENT, &json!({ "xds_servers": [server], "node": node }))?;
    Ok(ExitCode::SUCCESS)
}

/// Whether the client's token has the policy that allows everything, itself or through a role.
pub async fn has_management_token(agent: &Http) -> crate::error::Result<bool> {
    let (tokens, management) = (Client::new(agent.another(), None, true), MANAGEMENT.to_string());
    let own = tokens.token(OWN).await?;
    if own.roles.is_empty() {
        return Ok(own.policies.iter().any(|policy| policy.id == management));
    }
    match tokens.expanded(&own.accessor_id).await {
        Ok(token) => Ok(token.expanded_policies.iter().flatten().any(|policy| policy.id == management)),
        // An administrator may read every token.
        Err(error) if error.is_permission_denied() => Ok(false),
        Err(error) => Err(error),
    }
}

/// gRPC reads the files itself, and again every ten minutes. Without a CA, it trusts those of its machine.
async fn tls_config(cx: &CliContext, http: &HttpFlags, files: GrpcTlsFiles) -> anyhow::Result<Value> {
    if files.ca_path.is_some() {
        bail!("gRPC cannot read the directory of -grpc-ca-path or -ca-path: give one file with -grpc-ca-file");
    }
    let mut config = json!({});
    match &files.ca_file {
        Some(file) => config["ca_certificate_file"] = absolute(cx, file).await?,
        None => ensure!(
            http.chosen(cx).await?.is_none_or(|context| context.saved.ca.is_none()),
            "gRPC cannot read the CA of a context: give its file with -grpc-ca-file"
        ),
    }
    if let Some((certificate, key)) = &files.credential {
        config["certificate_file"] = absolute(cx, certificate).await?;
        config["private_key_file"] = absolute(cx, key).await?;
    }
    Ok(config)
}

/// The program can run in another directory. An absolute path stays, because it may exist only in a container. The
/// file itself is not resolved, because a rotation can point a link elsewhere.
async fn absolute(cx: &CliContext, file: &Path) -> anyhow::Result<Value> {
    if file.is_absolute() {
        return Ok(file.to_string_lossy().into());
    }
    cx.file(file).await?;
    let here = cx.world.disk.canonicalize(Path::new(".")).await.context("cannot find the current directory")?;
    Ok(here.join(file).to_string_lossy().into())
}
