//! `quorate join-token`: the tokens that add hosts to a cluster, and the move of a running cluster to them.

mod prepare;

use std::process::ExitCode;

use clap::{Args, Subcommand};
use hyper::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_api::api::join_token::{
    CreateJoinTokenRequest, EnrolledHost, EnrollmentRequest, EnrollmentStatus, JoinTokenInfo,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::api::duration::GoDuration;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::table::columns;
use crate::client::http::Request;

#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate join-token create -server\n  \
    QUORATE_JOIN_TOKEN=TOKEN quorate agent -data-dir /var/lib/quorate        on the new host")]
pub enum JoinTokenCommand {
    /// Prints a new join token, for quorate agent -join-token
    Create(JoinTokenCreateArgs),
    /// Gives up the move to join tokens, unless a host has already joined with one
    #[command(after_help = "Examples:\n  quorate join-token disable")]
    Disable(HttpFlags),
    /// Begins to move a running cluster to join tokens
    #[command(after_help = "Examples:\n  quorate join-token enable")]
    Enable(HttpFlags),
    /// Ends that move: from now on, the cluster admits only hosts that have joined with a token
    #[command(after_help = "Examples:\n  quorate join-token enforce")]
    Enforce(HttpFlags),
    /// Lists the hosts that have joined, and during a move those that have not
    #[command(after_help = "Examples:\n  quorate join-token hosts")]
    Hosts(HttpFlags),
    /// Lists the valid join tokens, without their secrets
    #[command(after_help = "Examples:\n  quorate join-token list")]
    List(HttpFlags),
    /// Writes the secrets and join tokens of a future cluster, so that all its hosts can start at once
    Prepare(prepare::JoinTokenPrepareArgs),
    /// Revokes a join token, or a host or a datacenter that has joined
    Revoke(JoinTokenRevokeArgs),
}

#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate join-token create                       for any number of client agents, within an hour\n  \
    quorate join-token create -server -uses=2\n  \
    quorate join-token create -server -datacenter=dc2        for the servers of a further datacenter\n  \
    quorate join-token create -ttl=720h -address=servers.example.com")]
pub struct JoinTokenCreateArgs {
    /// Create a token for servers instead of client agents. Anyone with this token can read and change all data
    #[arg(long)]
    server: bool,
    /// How long the join token is valid [default: 1h]
    #[arg(long, value_name = "DURATION")]
    ttl: Option<GoDuration>,
    /// How many hosts can join with the token [default: unlimited]
    #[arg(long, value_name = "NUMBER")]
    uses: Option<u32>,
    /// Where new hosts reach a server; can be repeated [default: the addresses of the current servers]
    #[arg(long, value_name = "HOST[:PORT]")]
    address: Vec<String>,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate join-token revoke 5d41402abc4b2a76      hosts that have already joined stay\n  \
    quorate join-token revoke -host web7            ends the host's connections, its vote and its services")]
pub struct JoinTokenRevokeArgs {
    /// Revoke the host with this node name
    #[arg(long, value_name = "NAME", conflicts_with = "id")]
    host: Option<String>,
    /// Revoke this secondary datacenter with all its servers
    #[arg(long, value_name = "NAME", conflicts_with_all = ["id", "host"])]
    whole_datacenter: Option<String>,
    /// The ID from join-token list, or the join token itself
    #[arg(required_unless_present_any = ["host", "whole_datacenter"])]
    id: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
}

/// A result as JSON, and as text.
type JsonAndText = (Value, String);

pub async fn run(cx: &mut CliContext, command: JoinTokenCommand) -> anyhow::Result<ExitCode> {
    let role = |server| if server { "server" } else { "client" }.to_owned();
    let (data, text) = match command {
        JoinTokenCommand::Create(JoinTokenCreateArgs { server, ttl, uses, address, mut http }) => {
            // That datacenter may not exist yet, so the request cannot go there.
            let path = match http.datacenter.take_if(|name| server && !name.is_empty()) {
                Some(name) => format!("join-token?for-datacenter={}", utf8_percent_encode(&name, NON_ALPHANUMERIC)),
                None => "join-token".into(),
            };
            let body = serde_json::to_vec(&CreateJoinTokenRequest { server, ttl, uses, addresses: address })?;
            let created: JoinTokenInfo = send(cx, &http, Method::PUT, &path, body).await?;
            (json!(created), created.token.unwrap_or_default() + "\n")
        }
        JoinTokenCommand::Disable(http) => {
            let status: EnrollmentStatus = send(cx, &http, Method::DELETE, "enrollment", Vec::new()).await?;
            (json!(status), "The cluster has no join tokens. Remove any from the settings of its hosts.\n".into())
        }
        JoinTokenCommand::Enable(http) => change_enrollment(cx, &http, false).await?,
        JoinTokenCommand::Enforce(http) => change_enrollment(cx, &http, true).await?,
        JoinTokenCommand::Prepare(prepare) => prepare::run(cx, prepare).await?,
        JoinTokenCommand::List(http) => {
            let tokens: Vec<JoinTokenInfo> = send(cx, &http, Method::GET, "join-tokens", Vec::new()).await?;
            let uses = |left: Option<u32>| left.map_or("unlimited".into(), |left| left.to_string());
            let data = json!(tokens);
            let rows = tokens.into_iter().map(|info| {
                let role = info.datacenter.map_or_else(|| role(info.server), |name| format!("server of {name}"));
                [info.id, role, info.expiration_time, uses(info.uses_left)]
            });
            (data, table(["ID", "Role", "Expires", "Uses left"], rows))
        }
        JoinTokenCommand::Hosts(http) => {
            let hosts: Vec<EnrolledHost> = send(cx, &http, Method::GET, "hosts", Vec::new()).await?;
            let data = json!(hosts);
            let rows = hosts.into_iter().map(|it| [it.node, role(it.server), it.join_time, it.accessor_id.to_string()]);
            let status: EnrollmentStatus = send(cx, &http, Method::GET, "enrollment", Vec::new()).await?;
            let advice = (status.enabled && !status.enforced).then(|| format!("\n{}", next_step(&status)));
            if cx.is_json() {
                advice.iter().try_for_each(|advice| write!(cx.err, "{}", advice.trim_start()))?;
            }
            (data, table(["Node", "Role", "Joined", "AccessorID"], rows) + &advice.unwrap_or_default())
        }
        JoinTokenCommand::Revoke(JoinTokenRevokeArgs { whole_datacenter: Some(name), http, .. }) => {
            let path = format!("datacenter/{}", utf8_percent_encode(&name, NON_ALPHANUMERIC));
            send::<bool>(cx, &http, Method::DELETE, &path, Vec::new()).await?;
            (json!({ "Datacenter": name }), format!("Revoked {name}\n"))
        }
        JoinTokenCommand::Revoke(JoinTokenRevokeArgs { host: Some(name), http, .. }) => {
            revoke_host(cx, &http, &name).await?
        }
        JoinTokenCommand::Revoke(JoinTokenRevokeArgs { id, http, .. }) => {
            let id = public_id(id.unwrap_or_default())?;
            send::<bool>(cx, &http, Method::DELETE, &format!("join-token/{id}"), Vec::new()).await?;
            (json!({ "ID": id }), format!("Revoked {id}\n"))
        }
    };
    cx.print(&data, |out| write!(out, "{text}"))?;
    Ok(ExitCode::SUCCESS)
}

async fn revoke_host(cx: &mut CliContext, flags: &HttpFlags, name: &str) -> anyhow::Result<JsonAndText> {
    let client = flags.client(cx).await?;
    let path = format!("/v1/operator/host/{}", utf8_percent_encode(name, NON_ALPHANUMERIC));
    let reply = client.send(Request::new(Method::DELETE, path)).await?;
    if !reply.status.is_success() {
        return Err(reply.error(client.address()).into());
    }
    let is_pending = reply.headers.contains_key("x-quorate-revocation-pending");
    if is_pending {
        let until = "the cluster has the keys of all servers, and any move to join tokens is finished";
        writeln!(cx.err, "Warning: {name} can still connect until {until}. Stop that host.")?;
    }
    Ok((json!({ "Node": name, "Pending": is_pending }), format!("Revoked {name}\n")))
}

async fn change_enrollment(cx: &CliContext, flags: &HttpFlags, enforce: bool) -> anyhow::Result<JsonAndText> {
    let mut request = EnrollmentRequest::default();
    request.enforce = enforce;
    let status: EnrollmentStatus = send(cx, flags, Method::PUT, "enrollment", serde_json::to_vec(&request)?).await?;
    Ok((json!(status), next_step(&status)))
}

fn next_step(status: &EnrollmentStatus) -> String {
    let more = if status.missing_count > status.missing.len() as u64 { ", …" } else { "" };
    match status.missing_count {
        _ if status.enforced => "The cluster admits only hosts that have joined with a token.\n".into(),
        0 => "All hosts have joined. To finish the move, run: quorate join-token enforce\n".into(),
        count => format!(
            "Hosts that have not joined yet ({count}): {}{more}\nRestart them one by one, the servers first, each with a \
             token.\nFor servers: quorate join-token create -server\nFor client agents: quorate join-token create\n",
            status.missing.join(", ")
        ),
    }
}

/// A URL can reach logs, so it never gets the secret.
fn public_id(text: String) -> anyhow::Result<String> {
    if text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(text);
    }
    let token = text.parse::<quorate_agent::config::JoinToken>();
    let token =
        token.map_err(|_| anyhow::anyhow!("this is neither a whole join token nor an ID of join-token list"))?;
    Ok(quorate_state::state::enrollment::SecretHash::of(&token.secret).id())
}

fn table(header: [&str; 4], rows: impl Iterator<Item = [String; 4]>) -> String {
    columns(&Vec::from_iter([header.map(String::from)].into_iter().chain(rows).map(Vec::from)))
}

async fn send<T: DeserializeOwned>(
    cx: &CliContext,
    flags: &HttpFlags,
    method: Method,
    path: &str,
    body: Vec<u8>,
) -> anyhow::Result<T> {
    let client = flags.client(cx).await?;
    let query = if flags.stale && method == Method::GET { "?stale" } else { "" };
    let request = Request { body: body.into(), ..Request::new(method, format!("/v1/operator/{path}{query}")) };
    let reply = client.send(request).await?;
    if !reply.status.is_success() {
        return Err(reply.error(client.address()).into());
    }
    Ok(serde_json::from_slice(&reply.body)?)
}
