//! `quorate rotate`: replaces the secrets of a running cluster.
//!
//! The leader drives a rotation, so the command only begins it and shows its progress. It stores nothing but the
//! administrator's token, and a second run continues the first. `admin.rs` replaces that token.
//!
//! The JSON is a stream, because a new secret must be printed before the old one ends.

mod admin;
mod datacenters;
mod overlap;
mod report;
mod stolen_ca;
mod token_file;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand};
use hyper::Method;
use quorate_world::tls::{self, pem};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::api::duration::GoDuration;
use crate::api::rotation::{RotatedSecret, RotationRequest, RotationStatus, RotationStep};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::http::{Http, Request};
use crate::error::{Error, Result};
use crate::limits;

/// How long `quorate rotate` repeats a request. That covers an election, and a restart of its agent.
const ROTATE_RETRY: Duration = Duration::from_secs(60);

const ROTATION: &str = "/v1/operator/rotation";

#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate rotate all\n  \
    quorate rotate all -compromised        after a server or a backup was stolen")]
pub enum RotateCommand {
    /// Replaces the administrator's token, and rewrites admin.env or prints the token
    #[command(after_help = "Examples:\n  \
        quorate rotate admin\n  \
        quorate rotate admin -env-file=admin.env")]
    Admin {
        #[command(flatten)]
        admin: admin::RotateAdminFlags,
        #[command(flatten)]
        common: CommonRotateFlags,
    },
    /// Replaces the administrator's token, the gossip key, the CA, the hosts' tokens and the service mesh's CA
    #[command(after_help = "Examples:\n  \
        quorate rotate all\n  \
        quorate rotate all -compromised        first revoke the stolen hosts")]
    All {
        #[command(flatten)]
        admin: admin::RotateAdminFlags,
        #[command(flatten)]
        ca: CaFlags,
        #[command(flatten)]
        common: CommonRotateFlags,
    },
    /// Replaces the CA that signs the hosts' certificates
    #[command(after_help = "Examples:\n  \
        quorate rotate ca\n  \
        quorate rotate ca -cert-file=chain.pem -key-file=key.pem        your company's intermediate CA")]
    Ca {
        #[command(flatten)]
        ca: CaFlags,
        #[command(flatten)]
        common: CommonRotateFlags,
    },
    /// Replaces the key that encrypts gossip
    #[command(after_help = "Examples:\n  quorate rotate gossip")]
    Gossip(CommonRotateFlags),
}

#[derive(Args)]
pub struct CommonRotateFlags {
    /// The old secrets were stolen: end the trust in them without waiting for slow hosts
    #[arg(long)]
    compromised: bool,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args, Default)]
pub struct CaFlags {
    /// The certificate of your own CA, followed by those of its issuers [default: the cluster creates a CA]
    #[arg(long, value_name = "FILE", requires = "key_file")]
    cert_file: Option<PathBuf>,
    /// The private key of -cert-file
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    key_file: Option<PathBuf>,
    /// Replace your intermediate CA with a CA that the cluster creates
    #[arg(long, conflicts_with = "cert_file")]
    self_signed: bool,
    /// How long clients that trust only the old CA keep working [default: 720h]
    #[arg(long, value_name = "DURATION")]
    overlap: Option<GoDuration>,
}

pub async fn run(cx: &mut CliContext, command: RotateCommand) -> anyhow::Result<ExitCode> {
    use RotatedSecret::{Ca, Gossip, Hosts, Mesh};
    let is_admin_only = matches!(command, RotateCommand::Admin { .. });
    let (mut secrets, mut admin, ca, CommonRotateFlags { compromised, http }) = match command {
        RotateCommand::Admin { admin, common } => (vec![], Some(admin), CaFlags::default(), common),
        RotateCommand::All { admin, ca, common } => (vec![Gossip, Ca, Hosts, Mesh], Some(admin), ca, common),
        RotateCommand::Ca { ca, common } => (vec![Ca], None, ca, common),
        RotateCommand::Gossip(common) => (vec![Gossip], None, CaFlags::default(), common),
    };
    let mut client = http.client(cx).await?;
    let is_gossip_only = secrets == [Gossip];
    // The first request is not repeated, so that a wrong address fails at once.
    let last: RotationStatus = send_once(&client, Method::GET, ROTATION, Vec::new()).await?;
    if last.ca.is_empty() && is_gossip_only {
        return rotate_keyring(cx, &client, compromised).await;
    }
    let is_admin_missing = last.admin_tokens.as_ref().is_some_and(Vec::is_empty);
    if admin.take_if(|flags| is_admin_missing && !is_admin_only && flags.env_file.is_none()).is_some() {
        writeln!(cx.err, "==> This cluster has no token of admin.env. Your own management tokens stay as they are.")?;
    }
    // What is left undone fails the command only at its end, because a theft makes the rest urgent.
    let (mut rotations, mut undone) = (Vec::new(), Vec::new());
    // The primary datacenter has the gossip key, and the join tokens that add servers to this one.
    if !last.primary.is_empty() && (secrets.contains(&Gossip) || (compromised && !secrets.is_empty())) {
        let primary = &last.primary;
        if secrets.contains(&Gossip) || datacenters::is_reachable(&client, primary).await {
            secrets.retain(|secret| *secret != Gossip);
            let path = format!("{ROTATION}?dc={primary}");
            rotations.push((path, request(cx, vec![Gossip], compromised, CaFlags::default()).await?));
        } else {
            undone.push(format!(
                "the primary datacenter {primary} does not answer, so it keeps the gossip key, and the join tokens that \
                 add servers here: run the command again when {primary} is back"
            ));
        }
    }
    if !secrets.is_empty() {
        rotations.push((ROTATION.into(), request(cx, secrets, compromised, ca).await?));
    }
    let mut new_admin = None;
    if let Some(admin) = admin {
        // The token goes first, because whoever has it can read all new secrets. A refusal must come before that.
        for (path, request) in &mut rotations {
            request.dry_run = true;
            send::<RotationStatus>(&client, Method::PUT, path, serde_json::to_vec(&request)?).await?;
            request.dry_run = false;
        }
        let accessor;
        (client, accessor) = Box::pin(admin::rotate(cx, &admin, &http, &client)).await?;
        new_admin = Some(accessor);
        for name in datacenters::with_former_admin(&client, &last.datacenters, accessor).await {
            let fact = format!("{name} has not confirmed the deletion, so the old token may still work there");
            writeln!(cx.err, "Warning: {fact}.")?;
            if compromised {
                undone
                    .push(format!("{fact}: when {name} answers again, look for unknown hosts there, and rotate again"));
            }
        }
    }
    let mut status = RotationStatus::default();
    for (path, request) in &rotations {
        if path != ROTATION {
            writeln!(cx.out, "In the primary datacenter, {}:", last.primary)?;
        } else if rotations.len() > 1 {
            writeln!(cx.out, "\nIn this datacenter:")?;
        }
        status = Box::pin(rotate(cx, &client, path, request, &last)).await?;
    }
    if compromised && status.secrets.contains(&RotatedSecret::Ca) {
        Box::pin(stolen_ca::replace_in_contexts(cx, &http, &last.ca, &status.ca)).await?;
    }
    if compromised && !is_gossip_only {
        report::remaining(cx, &client, &status, new_admin).await?;
    }
    ensure!(undone.is_empty(), "{}", undone.join("; "));
    Ok(ExitCode::SUCCESS)
}

/// Begins a rotation in one datacenter, follows it, and prints its outcome.
async fn rotate(
    cx: &mut CliContext,
    client: &Http,
    path: &str,
    request: &RotationRequest,
    before: &RotationStatus,
) -> anyhow::Result<RotationStatus> {
    // After a theft, the servers delete all join tokens.
    let keeps_join_tokens = request.secrets.contains(&RotatedSecret::Ca) && !request.compromised;
    let mut older_tokens = if keeps_join_tokens { overlap::join_tokens(client).await? } else { Vec::new() };
    let begun: RotationStatus = send(client, Method::PUT, path, serde_json::to_vec(request)?).await?;
    if begun.step != RotationStep::Trust {
        // The command has joined a rotation whose CA already signs, so these tokens may be new.
        older_tokens.clear();
    }
    let status = follow(cx, client, path, begun).await.context("cannot follow the rotation: run the command again")?;
    if status.leaked && request.compromised {
        bail!("a host was revoked during the rotation, and may have the new secrets: run the command again");
    }
    cx.print_line(&json!(status), |_| Ok(()))?;
    report::summary(cx, before, &status)?;
    overlap::end_join_tokens(cx, client, older_tokens, &status).await?;
    Ok(status)
}

async fn request(
    cx: &CliContext,
    secrets: Vec<RotatedSecret>,
    compromised: bool,
    ca: CaFlags,
) -> anyhow::Result<RotationRequest> {
    let mut request = RotationRequest::default();
    (request.secrets, request.compromised) = (secrets, compromised);
    (request.self_signed, request.overlap) = (ca.self_signed, ca.overlap);
    if let Some(file) = ca.cert_file {
        request.certificate = pem::encode_certificates(&tls::certificates(&cx.world, &file).await?);
    }
    if let Some(file) = ca.key_file {
        request.key = pem::encode_key(&tls::key(&cx.world, &file).await?);
    }
    Ok(request)
}

/// Prints each change of the progress, until the rotation is done.
async fn follow(
    cx: &mut CliContext,
    client: &Http,
    path: &str,
    mut status: RotationStatus,
) -> anyhow::Result<RotationStatus> {
    let mut printed = String::new();
    while status.step != RotationStep::Done {
        let line = report::progress(&status);
        if line != printed {
            writeln!(cx.err, "{line}")?;
            printed = line;
        }
        cx.world.sleep(limits::ROTATE_POLL).await;
        status = send(client, Method::GET, path, Vec::new()).await?;
    }
    Ok(status)
}

/// The three steps of `quorate keyring`. A second run also removes the key of an interrupted one.
async fn rotate_keyring(cx: &mut CliContext, client: &Http, compromised: bool) -> anyhow::Result<ExitCode> {
    if compromised {
        bail!(
            "in a cluster without -init, agents give the new key to anybody who has the old one. Block the thief's \
             access to ports 8300 to 8302, and then run this command without -compromised"
        );
    }
    let old = BTreeSet::from_iter(client.keyring(false).await?.into_iter().flat_map(|ring| ring.keys.into_keys()));
    let mut new = [0; 32];
    cx.world.entropy.fill(&mut new);
    let new = STANDARD.encode(new);
    cx.print_line(&json!({ "Key": new }), |out| writeln!(out, "{new}"))?;
    let steps = [(Method::POST, &new, "Installing the new key"), (Method::PUT, &new, "Using the new key")];
    for (method, key, doing) in
        steps.into_iter().chain(old.iter().map(|key| (Method::DELETE, key, "Removing an old key")))
    {
        writeln!(cx.err, "==> {doing}")?;
        client.change_keyring(method, key).await.context("the rotation is incomplete: run the command again")?;
    }
    writeln!(
        cx.err,
        "Put the new key into the setting encrypt of the agents that are off, and of those that you add."
    )?;
    Ok(ExitCode::SUCCESS)
}

/// Sends a request that may be repeated, and outlasts an election or a restart of the agent.
async fn send<T: DeserializeOwned>(client: &Http, method: Method, path: &str, body: Vec<u8>) -> Result<T> {
    let (world, started) = (client.world(), client.world().clock.now());
    loop {
        match send_once(client, method.clone(), path, body.clone()).await {
            Err(error) if error.may_pass() && world.clock.now().since(started) < ROTATE_RETRY => {}
            outcome => return outcome,
        }
        world.sleep(limits::ROTATE_POLL).await;
    }
}

async fn send_once<T: DeserializeOwned>(client: &Http, method: Method, path: &str, body: Vec<u8>) -> Result<T> {
    let reply = client.send(Request { body: body.into(), ..Request::new(method, path.into()) }).await?;
    if !reply.status.is_success() {
        return Err(reply.error(client.address()));
    }
    serde_json::from_slice(&reply.body)
        .map_err(|reason| Error::Operator(format!("cannot read the response of {path}: {reason}")))
}
