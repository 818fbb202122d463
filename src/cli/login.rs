//! `quorate login` and `quorate logout`.

mod browser;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, ensure};
use clap::Args;
use quorate_storage::storage::small;
use serde_json::json;

use super::context::CliContext;
use super::contexts::file::{self, ContextFile, SelectedContext};
use super::http_flags::HttpFlags;
use crate::api::acl::Token;
use crate::api::login as api;
use crate::api::phrase::ACL_NOT_FOUND;
use crate::client::acl::Client;
use crate::error::Error;

/// Logs in with a JWT or in a browser, and writes the new ACL token to a file or a context
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate login -method=staff -context=prod\n  \
    quorate login -method=staff -token-sink-file=my.token\n  \
    quorate login -method=ci -bearer-token-file=job.jwt -token-sink-file=job.token\n  \
    quorate kv get -token-file=job.token web/port")]
pub struct LoginArgs {
    /// The name of the auth method
    #[arg(long, value_name = "NAME")]
    method: String,
    /// Has no effect, because the server knows the type of the method
    #[arg(long = "type", hide = true)]
    _kind: Option<String>,
    /// A file with the JWT. Without this flag, you sign in at the auth method's OIDC provider
    #[arg(long, value_name = "FILE")]
    bearer_token_file: Option<PathBuf>,
    /// The local address to which the OIDC provider redirects the browser after you sign in
    #[arg(long, value_name = "HOST:PORT", default_value = "localhost:8550", conflicts_with = "bearer_token_file")]
    oidc_callback_listen_addr: String,
    /// The file to write the token's secret to; only you can read the file [default: save it in the context]
    #[arg(long, value_name = "FILE")]
    token_sink_file: Option<PathBuf>,
    /// Metadata to add to the token's description; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    meta: Vec<(String, String)>,
    #[command(flatten)]
    http: HttpFlags,
}

/// Deletes an ACL token that was created by a login
///
/// If the token comes from a context, the command also removes it there.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate logout -context=prod\n  \
    quorate logout -token-file=job.token")]
pub struct LogoutArgs {
    #[command(flatten)]
    http: HttpFlags,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.into(), value.into())).ok_or("use KEY=VALUE")
}

pub async fn login(cx: &mut CliContext, login: LoginArgs) -> anyhow::Result<ExitCode> {
    let (http, sink) = (&login.http, login.token_sink_file.as_ref());
    // A script that names a file does not replace the token of the user's current context.
    let wants_context = http.names_context() || sink.is_none();
    let context = http.chosen(cx).await?.filter(|_| wants_context);
    ensure!(context.is_some() || !wants_context, "the token needs a place: give -token-sink-file or -context");
    // A login needs no token. Its file may not exist yet, and that of a context may have expired.
    let is_sink = sink.is_some() && http.token_file(cx).as_ref() == sink;
    let token = if is_sink { None } else { http.explicit_token(cx).await? };
    let acl = |client| Client::new(client, http.datacenter.clone(), false);
    let client = acl(http.client_with(cx, token.as_deref()).await?);
    let (method, meta) = (&login.method, BTreeMap::from_iter(login.meta));
    let Token { accessor_id, secret_id: secret, .. } = match &login.bearer_token_file {
        Some(file) => {
            let bearer_token = cx.text(&format!("@{}", file.display())).await?.trim().into();
            client.login(&api::Login { auth_method: method.clone(), bearer_token, meta }).await?.base
        }
        None => Box::pin(browser::login(cx, &client, method, meta, &login.oidc_callback_listen_addr)).await?,
    };
    let written = Box::pin(store(cx, &secret, sink, context)).await;
    if written.is_err() {
        // Log out again, because nobody would have the token. If that fails too, the write's error is reported.
        let _ = acl(http.client_with(cx, Some(&secret)).await?).logout().await;
    }
    written?;
    let (file, name) = (sink.map(|path| path.display().to_string()), context.map(|chosen| chosen.name.as_str()));
    let data = json!({ "AccessorID": accessor_id, "AuthMethod": method, "TokenSinkFile": file, "Context": name });
    cx.print(&data, |out| match name {
        Some(name) => writeln!(out, "Saved the token in the context {}", name.escape_debug()),
        None => Ok(()),
    })?;
    Ok(ExitCode::SUCCESS)
}

async fn store(
    cx: &CliContext,
    secret: &str,
    sink: Option<&PathBuf>,
    context: Option<&SelectedContext>,
) -> anyhow::Result<()> {
    if let Some(path) = sink {
        let written = small::replace(&cx.world, path, |_| secret.as_bytes().to_vec()).await;
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    let Some(chosen) = context else { return Ok(()) };
    let save = |contexts: &mut ContextFile| -> anyhow::Result<()> {
        let saved = contexts.get_mut(&chosen.name)?;
        ensure!(saved.address == chosen.saved.address, "the context got another address meanwhile: log in again");
        saved.token = Some(secret.into());
        Ok(())
    };
    file::update(cx, save).await
}

pub async fn logout(cx: &mut CliContext, logout: LogoutArgs) -> anyhow::Result<ExitCode> {
    let http = &logout.http;
    let outcome = Client::new(http.client(cx).await?, http.datacenter.clone(), false).logout().await;
    // A token that has expired would make every later command of its context fail.
    let is_gone = |error: &Error| error.is_permission_denied() && error.to_string().ends_with(ACL_NOT_FOUND);
    let cleared = match &outcome {
        Err(error) if !is_gone(error) => Vec::new(),
        _ => http.replace_saved_token(cx, None).await?,
    };
    let is_deleted = outcome.is_ok();
    if cleared.is_empty() {
        outcome?;
    }
    cx.print(&json!({ "Deleted": is_deleted, "Contexts": cleared }), |out| {
        cleared.iter().try_for_each(|name| writeln!(out, "Removed the token from the context {}", name.escape_debug()))
    })?;
    Ok(ExitCode::SUCCESS)
}
