//! Replaces the administrator's token. The old one is deleted only after the new one is stored.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::Args;
use hyper::Method;
use quorate_storage::storage::small;
use serde_json::json;
use uuid::Uuid;

use super::send;
use super::token_file::{TokenFile, with_token};
use crate::api::acl::Token;
use crate::api::rotation::AdminToken;
use crate::cli::context::CliContext;
use crate::cli::contexts;
use crate::cli::http_flags::HttpFlags;
use crate::client::http::Http;
use crate::world::real::shell::DISCARDED_OUTPUT;

const ADMIN: &str = "/v1/operator/rotation/admin";

#[derive(Args)]
pub struct RotateAdminFlags {
    /// Write the new token into this file [default: admin.env on the first server; elsewhere the token is printed, and
    /// stored beside your contexts]
    #[arg(long, value_name = "FILE")]
    pub(super) env_file: Option<PathBuf>,
}

/// Returns a client with the new token, and its accessor id.
pub(super) async fn rotate(
    cx: &mut CliContext,
    flags: &RotateAdminFlags,
    http: &HttpFlags,
    old: &Http,
) -> anyhow::Result<(Http, Uuid)> {
    // Before a token file gets the new token.
    let token = Box::pin(http.token(cx)).await.ok().flatten();
    let env_file = match &flags.env_file {
        Some(path) => Some(named_file(cx, old, path, token.as_deref()).await?),
        None => own_file(cx, token.as_deref()).await,
    };
    let new: AdminToken = send(old, Method::PUT, ADMIN, Vec::new()).await?;
    if let Some(file) = env_file.as_ref().filter(|_| flags.env_file.is_none() && http.has_address_flag()) {
        keep_old_token(cx, file, &new).await?;
    }
    publish(cx, env_file.as_ref(), &new, token.as_deref()).await?;
    let is_renewed = new.replaces_caller && Box::pin(renew_source(cx, http, &new)).await?;
    if env_file.is_none() && !is_renewed {
        let kept = Box::pin(keep_printed_token(cx, &new)).await;
        kept.context("the new token is not stored, so the old one stays valid. Name a file with -env-file")?;
    }
    let client = http.client_with(cx, Some(&new.secret_id)).await?;
    let deleted = send::<bool>(&client, Method::DELETE, ADMIN, Vec::new()).await;
    deleted.context("the old token may still be valid: run the command again")?;
    let outcome = match new.replaces_caller {
        true => "The old token is deleted.",
        false => {
            "The administrator's former tokens are deleted. The token of this command is none of them, and stays valid."
        }
    };
    writeln!(cx.err, "==> {outcome}")?;
    if new.replaces_caller && token.is_some() {
        // The rotation does not depend on that file.
        let all = Box::pin(contexts::file::read(cx)).await.unwrap_or_default().contexts;
        for (name, _) in all.iter().filter(|(_, saved)| saved.token == token) {
            let name = name.escape_debug();
            writeln!(
                cx.err,
                "==> The context {name} still has the old token. If it is for this cluster, run: quorate context add \
                 -token-file=FILE {name}"
            )?;
        }
    }
    Ok((client, new.accessor_id))
}

/// The file of `-env-file`, unless it may have the only copy of another cluster's token.
async fn named_file(cx: &CliContext, client: &Http, path: &Path, in_use: Option<&str>) -> anyhow::Result<TokenFile> {
    let file = TokenFile::open(&cx.world, path).await.context("nothing was done")?;
    let mut unknown = file.tokens();
    unknown.retain(|token| Some(*token) != in_use);
    if !unknown.is_empty() {
        // The comparison happens here, because this cluster must not get the token of another.
        let known: Vec<Token> = send(client, Method::GET, "/v1/acl/tokens", Vec::new()).await?;
        unknown.retain(|token| known.iter().all(|it| it.secret_id != *token));
    }
    ensure!(
        unknown.is_empty(),
        "{} has a token that this cluster does not know, so nothing was done. If the file belongs to another cluster, \
         name another file. If its token is outdated, remove that token from the file",
        path.display()
    );
    Ok(file)
}

/// The file of `-init`, if it has the token in use. It names `tls/ca.pem` of its own directory.
async fn own_file(cx: &CliContext, in_use: Option<&str>) -> Option<TokenFile> {
    let path = Path::new(&(cx.var)("CONSUL_CACERT")?).parent()?.parent()?.join("admin.env");
    let file = TokenFile::open(&cx.world, &path).await.ok()?;
    (file.tokens() == [in_use?]).then_some(file)
}

/// Stores the new token in the file, or else prints it.
async fn publish(
    cx: &mut CliContext,
    file: Option<&TokenFile>,
    new: &AdminToken,
    in_use: Option<&str>,
) -> anyhow::Result<()> {
    let Some(file) = file else {
        let token = json!({ "AccessorID": new.accessor_id, "SecretID": new.secret_id });
        let printed = cx.print_line(&token, |out| write!(out, "{}", with_token("", &new.secret_id)));
        // As a text, because a closed pipe ends other commands quietly.
        printed.map_err(|error| anyhow::anyhow!("cannot print the new token, so the old one stays valid: {error}"))?;
        return Ok(writeln!(cx.err, "==> The administrator has a new token. Put it into your copies of admin.env.")?);
    };
    let name = file.path.display();
    let failure = || format!("cannot write {name}, so the old token stays valid");
    // Only those who could read the administrator's old token may read the new one.
    let had_admin = new.replaces_caller && in_use.is_some_and(|token| file.tokens().contains(&token));
    if !had_admin
        && let Ok(real) = cx.world.disk.canonicalize(&file.path).await
        && cx.world.disk.make_private(&real).await.with_context(failure)?
    {
        writeln!(cx.err, "==> From now on, only the owner of {name} can read it.")?;
    }
    file.store(&cx.world, &new.secret_id).await.with_context(failure)?;
    cx.print_line(&json!({ "AccessorID": new.accessor_id, "EnvFile": name.to_string() }), |_| Ok(()))?;
    Ok(writeln!(
        cx.err,
        "==> The administrator has a new token. Load {name} again, and renew your copies of that file."
    )?)
}

/// Nobody knows whether a pipe or a terminal keeps what was printed, so the token also goes into a private file.
async fn keep_printed_token(cx: &mut CliContext, new: &AdminToken) -> anyhow::Result<()> {
    if let Some((output, nowhere)) = DISCARDED_OUTPUT {
        let output = cx.world.disk.canonicalize(Path::new(output)).await;
        ensure!(!output.is_ok_and(|path| path == Path::new(nowhere)), "the output is thrown away");
    }
    let path = contexts::file::directory(cx).await?.join(format!("admin-{}.env", new.accessor_id));
    let (name, text) = (path.display(), with_token("", &new.secret_id));
    small::replace(&cx.world, &path, |_| text.into_bytes()).await.with_context(|| format!("cannot write {name}"))?;
    Ok(writeln!(cx.err, "==> The new token is also in {name}. Delete that file once you have stored the token.")?)
}

/// A restore gives two clusters the same token, so a file that does not name this cluster may have another one's only copy.
async fn keep_old_token(cx: &mut CliContext, file: &TokenFile, new: &AdminToken) -> anyhow::Result<()> {
    let Some(old) = file.tokens().into_iter().find(|token| *token != new.secret_id) else { return Ok(()) };
    let path = file.path.with_added_extension(format!("before-{}", new.accessor_id));
    let (name, text) = (path.display(), format!("{old}\n"));
    let kept = small::replace(&cx.world, &path, |_| text.into_bytes()).await;
    kept.with_context(|| {
        format!("cannot keep the old token in {name}, so it stays valid: name the file with -env-file")
    })?;
    Ok(writeln!(
        cx.err,
        "==> The old token is in {name}. Delete that, unless a restored copy or its original needs it."
    )?)
}

/// Gives the new token to the token file or the context from which this command has the old one. Returns whether one of
/// them has it now.
async fn renew_source(cx: &mut CliContext, http: &HttpFlags, new: &AdminToken) -> anyhow::Result<bool> {
    let (secret, mut is_stored) = (&*new.secret_id, false);
    if let Some(path) = http.token_file(cx) {
        let name = path.display();
        match TokenFile::open(&cx.world, &path).await {
            Ok(file) if file.tokens().len() == 1 => {
                keep_old_token(cx, &file, new).await?;
                let stored = file.store(&cx.world, secret).await;
                stored.with_context(|| format!("cannot write {name}, so the old token stays valid"))?;
                writeln!(cx.err, "==> The file {name} has the new token.")?;
                is_stored = true;
            }
            // Such as a pipe, or a secret that Kubernetes has mounted.
            _ => writeln!(cx.err, "==> This command cannot change {name}: put the new token there yourself.")?,
        }
    }
    let saved = http.replace_saved_token(cx, Some(secret)).await;
    for name in saved.context("cannot change the context, so the old token stays valid")? {
        writeln!(cx.err, "==> The context {name} has the new token.")?;
        is_stored = true;
    }
    Ok(is_stored)
}
