//! `quorate intention …`: which services may connect to which.

use std::process::ExitCode;

use anyhow::{Context as _, anyhow, bail};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::config::document;
use super::context::CliContext;
use super::http_flags::HttpFlags;
use super::services::pair;
use super::table::columns;
use crate::api::decode::{self, Unknown};
use crate::api::intention::{ALLOW, DENY, Intention, service_in};
use crate::client::http::Http;

/// Manages intentions, the rules that allow or deny connections between services
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate intention create -deny '*' '*'\n  \
    quorate intention create web db\n  \
    quorate intention check web db")]
pub enum IntentionCommand {
    /// Allows or denies connections from one service to another
    Create(IntentionCreateArgs),
    /// Checks whether one service may connect to another
    Check(IntentionCheckArgs),
    /// Shows an intention
    #[command(after_help = "Examples:\n  quorate intention get web db")]
    Get(IntentionIdArgs),
    /// Deletes an intention
    #[command(after_help = "Examples:\n  quorate intention delete web db")]
    Delete(IntentionIdArgs),
    /// Lists the intentions that apply to a service, by precedence
    Match(IntentionMatchArgs),
    /// Lists all intentions, by precedence
    List(IntentionListArgs),
}

/// Allows or denies connections from one service to another
///
/// `*` matches every service. An intention that denies connections also closes existing connections.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate intention create web db\n  \
    quorate intention create -deny -replace web db")]
pub struct IntentionCreateArgs {
    /// Allow the connections; this is the default
    #[arg(long, conflicts_with = "deny")]
    allow: bool,
    /// Deny the connections
    #[arg(long)]
    deny: bool,
    /// Replace an existing intention with the same source and destination
    #[arg(long)]
    replace: bool,
    /// Treat the arguments as files, each with an intention in JSON
    #[arg(long, conflicts_with_all = ["allow", "deny", "meta"])]
    file: bool,
    /// A metadata key and its value; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    meta: Vec<(String, String)>,
    /// The source service and the destination service
    #[arg(value_name = "SERVICE", required = true)]
    names: Vec<String>,
    #[command(flatten)]
    http: HttpFlags,
}

/// Checks whether one service may connect to another
///
/// Exits with 0 if the connection is allowed, with 1 if it is denied, and with 2 after an error.
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate intention check web db")]
pub struct IntentionCheckArgs {
    /// The service that opens the connection
    source: String,
    /// The service that receives the connection
    destination: String,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
pub struct IntentionIdArgs {
    /// The service that opens the connection, or the id of the intention
    source: String,
    /// The service that receives the connection
    destination: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists the intentions that apply to a service, by precedence
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate intention match db\n  quorate intention match -source web")]
pub struct IntentionMatchArgs {
    /// List the intentions for connections from the service
    #[arg(long, conflicts_with = "destination")]
    source: bool,
    /// List the intentions for connections to the service; this is the default
    #[arg(long)]
    destination: bool,
    /// The name of the service
    service: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists all intentions, by precedence
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate intention list")]
pub struct IntentionListArgs {
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, intentions: IntentionCommand) -> anyhow::Result<ExitCode> {
    match intentions {
        IntentionCommand::Create(create) => {
            let client = create.http.client(cx).await?;
            let intentions = create.intentions(cx).await?;
            for new in &intentions {
                let old = || client.intention(&new.source_name, &new.destination_name);
                if create.replace && !old().await.is_err_and(|error| error.http_status() == Some(404)) {
                    client.set_intention(new).await?;
                    continue;
                }
                client.create_intention(new).await.with_context(|| format!("cannot create {new}"))?;
                writeln!(cx.text_out(), "Created: {new}")?;
            }
            cx.print_json(&Vec::from_iter(intentions.iter().map(sent)))?;
        }
        IntentionCommand::Check(check) => {
            let checking =
                async { anyhow::Ok(check.http.client(cx).await?.is_allowed(&check.source, &check.destination).await?) };
            return match checking.await {
                Ok(allowed) => {
                    let (text, code) =
                        if allowed { ("Allowed", ExitCode::SUCCESS) } else { ("Denied", ExitCode::FAILURE) };
                    cx.print(&json!({ "Allowed": allowed }), |out| writeln!(out, "{text}")).map(|()| code)
                }
                Err(error) => Ok(writeln!(cx.err, "Error! {error:#}").map(|()| ExitCode::from(2))?),
            };
        }
        IntentionCommand::Get(one) => {
            let intention = one.find(&one.http.client(cx).await?).await?;
            cx.print_json(&intention)?;
            let known = [
                ("Source", intention.source_name),
                ("Destination", intention.destination_name),
                ("Action", intention.action),
            ];
            let more =
                [("ID", intention.id), ("Description", intention.description), ("Created At", intention.created_at)];
            let fields = known.into_iter().chain(more).filter(|(_, value)| !value.is_empty());
            let meta = intention.meta.into_iter().map(|(key, value)| vec![format!("Meta[{key}]:"), value]);
            let rows = fields.map(|(name, value)| vec![format!("{name}:"), value]).chain(meta);
            write!(cx.text_out(), "{}", columns(&Vec::from_iter(rows)))?;
        }
        IntentionCommand::Delete(one) => {
            let client = one.http.client(cx).await?;
            let (source, destination) = match &one.destination {
                Some(destination) => (one.source.clone(), destination.clone()),
                None => one.find(&client).await.map(|intention| (intention.source_name, intention.destination_name))?,
            };
            client.delete_intention(&source, &destination).await?;
            let deleted = json!({ "SourceName": source, "DestinationName": destination });
            cx.print(&deleted, |out| writeln!(out, "Intention deleted."))?;
        }
        IntentionCommand::Match(matching) => {
            let by = if matching.source { "source" } else { "destination" };
            let intentions = matching.http.client(cx).await?.matching_intentions(by, &matching.service).await?;
            cx.print(&intentions, |out| intentions.iter().try_for_each(|intention| writeln!(out, "{intention}")))?;
        }
        IntentionCommand::List(list) => {
            let row = |intention: Intention| {
                vec![
                    intention.id,
                    intention.source_name,
                    intention.action,
                    intention.destination_name,
                    intention.precedence.to_string(),
                ]
            };
            let head = ["ID", "Source", "Action", "Destination", "Precedence"].map(String::from).to_vec();
            let intentions = list.http.client(cx).await?.intentions().await?;
            cx.print_json(&intentions)?;
            let rows = intentions.into_iter().map(row);
            write!(cx.text_out(), "{}", columns(&Vec::from_iter([head].into_iter().chain(rows))))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Without the fields that only the server knows.
fn sent(intention: &Intention) -> Value {
    let Intention { source_name, destination_name, action, .. } = intention;
    json!({ "SourceName": source_name, "DestinationName": destination_name, "Action": action })
}

impl IntentionCreateArgs {
    async fn intentions(&self, cx: &mut CliContext) -> anyhow::Result<Vec<Intention>> {
        let mut all = Vec::new();
        match &self.names[..] {
            files if self.file => {
                for file in files {
                    all.push(
                        decode::from_value(document(cx, file).await?, Unknown::Refused)
                            .with_context(|| file.clone())?,
                    );
                }
            }
            [source, destination] => {
                let name = |text| service_in(text).map_err(|reason| anyhow!(reason));
                let mut new = Intention::new(name(source)?, name(destination)?, if self.deny { DENY } else { ALLOW });
                new.meta = self.meta.iter().cloned().collect();
                all.push(new);
            }
            _ => bail!("name two services: the source and the destination"),
        }
        Ok(all)
    }
}

impl IntentionIdArgs {
    async fn find(&self, client: &Http) -> anyhow::Result<Intention> {
        Ok(match &self.destination {
            Some(destination) => client.intention(&self.source, destination).await?,
            None => client.intention_by_id(&self.source).await?,
        })
    }
}
