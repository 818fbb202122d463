//! `quorate session …`. Consul has no such command. The flags have the names of the API's fields.

use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};
use serde_json::json;
use uuid::Uuid;

use super::context::CliContext;
use super::http_flags::HttpFlags;
use super::table::columns;
use crate::api::session::{Behavior, Session};
use crate::client::session::SessionOptions;

/// Creates, renews and ends sessions, which hold locks
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    ID=$(quorate session create -ttl=15s -name=worker)\n  \
    quorate kv put -acquire -session=$ID web/leader me\n  \
    quorate session renew $ID\n  \
    quorate session destroy $ID")]
pub enum SessionSubcommand {
    /// Creates a session and prints its id
    Create(SessionCreateArgs),
    /// Ends a session, which loses its locks
    #[command(after_help = "The locks of an exact session, such as that of `quorate lock`, pass on when its lease \
        ends or its program releases them, because the program may still run. To force a lock to pass on at once, \
        use `quorate session release`.")]
    Destroy(SessionIdArgs),
    /// Shows one session
    Info(SessionIdArgs),
    /// Lists all sessions, or the sessions of one node
    List(SessionListArgs),
    /// Forces a lock to pass on, by releasing it in the name of its holder
    Release(SessionReleaseArgs),
    /// Renews a session that has a time to live (TTL)
    Renew(SessionIdArgs),
}

/// Creates a session and prints its id
#[derive(Args)]
pub struct SessionCreateArgs {
    /// A human-readable name
    #[arg(long)]
    name: Option<String>,
    /// The node that the session belongs to [default: the agent's node]
    #[arg(long)]
    node: Option<String>,
    /// How often the session must be renewed, 1s to 24h; an unrenewed session ends after twice this time [default:
    /// never]
    #[arg(long, value_name = "DURATION")]
    ttl: Option<String>,
    /// End an unrenewed session after one TTL instead of two
    #[arg(long)]
    exact: bool,
    /// How long the session's locks stay unavailable after the session loses them [default: 15s]
    #[arg(long, value_name = "DURATION")]
    lock_delay: Option<String>,
    /// What happens to locked keys when the session ends: `release` unlocks the keys, `delete` deletes them
    #[arg(long, default_value = "release", value_parser = ["release", "delete"])]
    behavior: String,
    /// End the session if this node health check fails; can be repeated [default: serfHealth, the node's liveness]
    #[arg(long, value_name = "ID")]
    node_check: Vec<String>,
    /// Do not tie the session to any health check
    #[arg(long, conflicts_with = "node_check")]
    no_checks: bool,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
pub struct SessionIdArgs {
    /// The id of the session
    id: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// Forces a lock to pass on, by releasing it in the name of its holder
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate session release $ID job/.lock    the lock of `quorate lock job`\n  \
    quorate session release $ID pool/$ID     a slot of `quorate lock -n=3 pool`\n\n\
    The next holder starts at once, even if the program of this session still runs. So stop that program first.\n\
    The key keeps its value and its flags.")]
pub struct SessionReleaseArgs {
    /// The id of the session that holds the lock, or whose hold is revoked
    id: Uuid,
    /// The key of the lock
    key: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists all sessions, or the sessions of one node
#[derive(Args)]
pub struct SessionListArgs {
    /// Only sessions of this node
    #[arg(long)]
    node: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, command: SessionSubcommand) -> anyhow::Result<ExitCode> {
    match command {
        SessionSubcommand::Create(create) => {
            let client = create.http.client(cx).await?;
            let (id, _) = client.session_create(&create.options()).await?;
            cx.print(&json!({ "ID": id }), |out| writeln!(out, "{id}"))?;
        }
        SessionSubcommand::Destroy(one) => {
            one.http.client(cx).await?.session_destroy(&one.id).await?;
            cx.print(&json!({ "ID": one.id }), |out| writeln!(out, "Success! Destroyed session: {}", one.id))?;
        }
        SessionSubcommand::Info(one) => match one.http.client(cx).await?.session_info(&one.id).await? {
            Some(session) => cx.print(&session, |out| write!(out, "{}", details(&session)))?,
            None => bail!("No session exists with the id {}", one.id),
        },
        SessionSubcommand::List(list) => {
            let sessions = list.http.client(cx).await?.sessions(list.node.as_deref()).await?;
            cx.print_json(&sessions)?;
            if !sessions.is_empty() {
                write!(cx.text_out(), "{}", table(&sessions))?;
            }
        }
        SessionSubcommand::Release(SessionReleaseArgs { id, key, http }) => {
            if !http.client(cx).await?.lock_force(&key, id).await? {
                bail!("Session {id} does not hold the lock {key}: the web UI lists all locks with their sessions");
            }
            cx.print(&json!({ "ID": id, "Key": key }), |out| writeln!(out, "Success! Released lock: {key}"))?;
        }
        SessionSubcommand::Renew(one) => match one.http.client(cx).await?.session_renew(&one.id).await? {
            Some((session, _)) => cx.print(&session, |out| writeln!(out, "Success! Renewed session: {}", one.id))?,
            None => bail!("No session exists with the id {}", one.id),
        },
    }
    Ok(ExitCode::SUCCESS)
}

impl SessionCreateArgs {
    fn options(&self) -> SessionOptions {
        let named = (!self.node_check.is_empty()).then(|| self.node_check.clone());
        SessionOptions {
            name: self.name.clone(),
            node: self.node.clone(),
            ttl: self.ttl.clone(),
            lock_delay: self.lock_delay.clone(),
            behavior: Some(if self.behavior == "delete" { Behavior::Delete } else { Behavior::Release }),
            node_checks: if self.no_checks { Some(Vec::new()) } else { named },
            exact: self.exact,
        }
    }
}

fn to_fields(session: &Session) -> [(&'static str, String); 7] {
    let dash = |text: &str| if text.is_empty() { "-".to_string() } else { text.to_string() };
    let behavior = if session.behavior == Behavior::Delete { "delete" } else { "release" };
    let delay = crate::api::duration::GoDuration(i64::try_from(session.lock_delay).unwrap_or(i64::MAX));
    [
        ("ID", session.id.to_string()),
        ("Name", dash(&session.name)),
        ("Node", session.node.clone()),
        ("TTL", dash(&session.ttl)),
        ("LockDelay", delay.to_string()),
        ("Behavior", behavior.into()),
        ("Checks", dash(&session.node_checks.join(","))),
    ]
}

fn details(session: &Session) -> String {
    columns(&to_fields(session).map(|(name, value)| vec![name.to_string(), value]))
}

fn table(sessions: &[Session]) -> String {
    let head = sessions.first().map(|session| to_fields(session).map(|(name, _)| name.to_string()).to_vec());
    let rows = sessions.iter().map(|session| to_fields(session).map(|(_, value)| value).to_vec());
    columns(&head.into_iter().chain(rows).collect::<Vec<_>>())
}
