//! `quorate context …`: saves the address, the CA and the token of a cluster under a name.
//!
//! These commands never contact an agent, and never print a secret. `file.rs` stores the contexts, and `http_flags.rs`
//! applies them.

pub(super) mod file;

use std::process::ExitCode;

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::json;

use super::context::CliContext;
use super::http_flags::{
    ADDRESS_VARIABLES, CONTEXT_VARIABLE, DEFAULT_ADDRESS, HttpFlags, SETTING_VARIABLES, is_replaced,
};
use super::status::text::clean;
use super::table::columns;
use crate::limits;
use file::{ContextFile, SavedContext};

/// Saves the address, CA and token of a cluster under a name
///
/// A command uses the context of its flag -context, or else that of QUORATE_CONTEXT, or else that of `context use`.
/// The flag -context wins over the CONSUL_* variables, and these win over the other two. A command about this host, such
/// as `leave`, ignores `context use`. The token of a context is sent only to the context's address.
///
/// The contexts are in $QUORATE_CONTEXTS, or else in ~/.config/quorate/contexts.json. Only you can read that file.
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate context add -http-addr=https://10.0.0.1:8501 -ca-file=ca.pem -token-file=my.token prod\n  \
    quorate context use prod\n  \
    quorate status -context=staging")]
pub enum ContextCommand {
    /// Saves a context, or changes its CA or its token
    Add(Box<ContextAddArgs>),
    /// Lists the contexts, without their tokens
    #[command(after_help = "Examples:\n  quorate context list")]
    List,
    /// Deletes a context from the file; its token stays valid
    Remove(ContextRemoveArgs),
    /// Chooses the context for all commands that name none
    Use(ContextUseArgs),
}

/// Saves a context, or changes its CA or its token
///
/// The command saves the settings of the HTTP flags and the CONSUL_* variables. Of a file, it saves the content. If the
/// context exists, only flags change it: the other settings keep their values, and the address must stay the same.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate context add -http-addr=https://10.0.0.1:8501 -ca-file=ca.pem -token-file=my.token prod\n  \
    quorate context add -http-addr=https://10.0.0.1:8501 prod    with the CA and the token of admin.env\n  \
    quorate context add -ca-file=new-ca.pem prod                 after quorate rotate ca")]
pub struct ContextAddArgs {
    /// The name of the context
    name: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// Deletes a context from the file; its token stays valid
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate context remove staging")]
pub struct ContextRemoveArgs {
    /// The name of the context
    name: String,
}

/// Chooses the context for all commands that name none
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate context use prod\n  \
    quorate context use -none")]
pub struct ContextUseArgs {
    /// Use no context, so that commands go to 127.0.0.1:8500 again
    #[arg(long, conflicts_with = "name")]
    none: bool,
    /// The name of the context
    #[arg(required_unless_present = "none")]
    name: Option<String>,
}

/// A context without its secrets.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ContextSummary {
    name: String,
    address: String,
    current: bool,
    #[serde(rename = "HasCA")]
    has_ca: bool,
    has_token: bool,
    has_client_cert: bool,
}

impl ContextSummary {
    fn all(file: &ContextFile) -> Vec<ContextSummary> {
        Vec::from_iter(
            file.contexts.iter().map(|(name, saved)| ContextSummary::of(name, saved, file.current.as_deref())),
        )
    }

    fn of(name: &str, saved: &SavedContext, current: Option<&str>) -> ContextSummary {
        ContextSummary {
            name: name.into(),
            address: saved.address.clone(),
            current: current == Some(name),
            has_ca: saved.ca.is_some(),
            has_token: saved.token.is_some(),
            has_client_cert: saved.client_cert.is_some(),
        }
    }

    fn row(&self) -> Vec<String> {
        let has = [(self.has_ca, "CA"), (self.has_token, "token"), (self.has_client_cert, "client certificate")];
        let has = Vec::from_iter(has.into_iter().filter(|(is_there, _)| *is_there).map(|(_, what)| what)).join(", ");
        let mark = if self.current { "*" } else { "" };
        vec![mark.into(), clean(&self.name), clean(&self.address), has]
    }
}

pub async fn run(cx: &mut CliContext, contexts: ContextCommand) -> anyhow::Result<ExitCode> {
    match contexts {
        ContextCommand::Add(command) => Box::pin(add(cx, &command)).await?,
        ContextCommand::List => {
            let summaries = ContextSummary::all(&file::read(cx).await?);
            let head = ["Current", "Name", "Address", "Has"].map(String::from).to_vec();
            let rows = Vec::from_iter(std::iter::once(head).chain(summaries.iter().map(ContextSummary::row)));
            cx.print(&summaries, |out| write!(out, "{}", columns(&rows)))?;
            if summaries.iter().any(|context| context.current) {
                warn_of_variables(cx)?;
            }
        }
        ContextCommand::Remove(ContextRemoveArgs { name }) => {
            let remove = |file: &mut ContextFile| -> anyhow::Result<bool> {
                file.get_mut(&name)?;
                file.contexts.remove(&name);
                Ok(file.current.take_if(|current| *current == name).is_some())
            };
            let was_current = file::update(cx, remove).await?;
            let effect = if was_current { format!(". Commands now go to {DEFAULT_ADDRESS}") } else { String::new() };
            let data = json!({ "Name": name, "WasCurrent": was_current });
            cx.print(&data, |out| writeln!(out, "Removed the context {}{effect}", clean(&name)))?;
        }
        ContextCommand::Use(ContextUseArgs { name, none }) => {
            let choose = |file: &mut ContextFile| -> anyhow::Result<String> {
                file.current.clone_from(&name);
                match &name {
                    Some(name) => Ok(file.get_mut(name)?.address.clone()),
                    None => Ok(DEFAULT_ADDRESS.into()),
                }
            };
            let address = file::update(cx, choose).await?;
            let context = name.as_ref().map_or("no context".into(), |name| format!("the context {name}"));
            let text = clean(&format!("Commands now use {context}, and go to {address}"));
            cx.print(&json!({ "Name": name, "Address": address }), |out| writeln!(out, "{text}"))?;
            if !none {
                warn_of_variables(cx)?;
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn add(cx: &mut CliContext, ContextAddArgs { name, http }: &ContextAddArgs) -> anyhow::Result<()> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    ensure!(
        name.starts_with(char::is_alphanumeric) && name.chars().all(is_allowed) && name.len() <= limits::CONTEXT_NAME,
        "{name:?} is no valid name: use up to {} letters, digits, dots, - and _, and begin with a letter or a digit",
        limits::CONTEXT_NAME
    );
    // The variables can be those of another cluster, and the context can have the only copy of its token.
    if file::read(cx).await?.contexts.contains_key(name) {
        let set = Vec::from_iter(SETTING_VARIABLES.into_iter().filter(|name| (cx.var)(name).is_some())).join(", ");
        if !set.is_empty() {
            writeln!(
                cx.err,
                "Warning: only flags change a context that exists, so these variables are ignored: {set}"
            )?;
        }
        cx.hide_variables(|name, _| is_replaced(name));
    }
    let (address, given) = Box::pin(http.to_save(cx)).await?;
    given.certificates().context("nothing was saved")?;
    let save = |file: &mut ContextFile| -> anyhow::Result<ContextSummary> {
        let old = file.contexts.remove(name).unwrap_or_else(|| SavedContext {
            address: address.clone().unwrap_or_else(|| DEFAULT_ADDRESS.into()),
            ..SavedContext::default()
        });
        // The token would otherwise go to another cluster.
        if let Some(address) = &address {
            ensure!(
                *address == old.address,
                "the context {name} has the address {}, and not {address}. To change its other settings, leave out \
                 -http-addr. To change the address, first run: quorate context remove {name}",
                clean(&old.address)
            );
        }
        let saved = SavedContext {
            address: old.address,
            ca: given.ca.or(old.ca),
            tls_server_name: given.tls_server_name.or(old.tls_server_name),
            client_cert: given.client_cert.or(old.client_cert),
            client_key: given.client_key.or(old.client_key),
            token: given.token.or(old.token).filter(|token| !token.is_empty()),
        };
        let summary = ContextSummary::of(name, &saved, file.current.as_deref());
        file.contexts.insert(name.clone(), saved);
        Ok(summary)
    };
    let summary = file::update(cx, save).await?;
    cx.print(&summary, |out| {
        writeln!(out, "Saved the context {name} for {}", clean(&summary.address))?;
        if summary.current {
            Ok(())
        } else {
            writeln!(out, "To use it for all commands, run: quorate context use {name}")
        }
    })
}

fn warn_of_variables(cx: &mut CliContext) -> std::io::Result<()> {
    let all = ADDRESS_VARIABLES.into_iter().chain([CONTEXT_VARIABLE]).chain(SETTING_VARIABLES);
    let set = Vec::from_iter(all.filter(|name| (cx.var)(name).is_some())).join(" ");
    if set.is_empty() {
        return Ok(());
    }
    writeln!(cx.err, "Warning: variables of this shell win over the current context. To use it, run: unset {set}")
}
