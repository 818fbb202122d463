//! Replaces the administrator's token. The old one is deleted only after the new one is stored or printed.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use hyper::Method;
use serde_json::json;
use uuid::Uuid;

use super::send;
use crate::api::rotation::AdminToken;
use crate::cli::context::Context;
use crate::cli::contexts;
use crate::cli::http_flags::HttpFlags;
use crate::client::http::Http;
use crate::limits;
use crate::storage::small;

const ADMIN: &str = "/v1/operator/rotation/admin";
const VARIABLE: &str = "CONSUL_HTTP_TOKEN=";

#[derive(Args)]
pub struct Flags {
    /// Write the new token into this file [default: admin.env on the first server; elsewhere the token is printed]
    #[arg(long, value_name = "FILE")]
    env_file: Option<PathBuf>,
}

/// Returns a client with the new token, and its accessor id.
pub(super) async fn rotate(
    cx: &mut Context,
    flags: &Flags,
    http: &HttpFlags,
    old: &Http,
) -> anyhow::Result<(Http, Uuid)> {
    // Before a token file gets the new token.
    let token = Box::pin(http.token(cx)).await.ok().flatten();
    let file = match &flags.env_file {
        Some(path) => Some((path.clone(), read(cx, path).await?)),
        None => own_file(cx, token.as_deref()).await,
    };
    let new: AdminToken = send(old, Method::PUT, ADMIN, Vec::new()).await?;
    let advice = match file {
        Some((path, text)) => {
            let written = small::replace(&cx.world, &path, |_| with_token(&text, &new.secret_id).into_bytes()).await;
            written.with_context(|| format!("cannot write {}, so the old token stays valid", path.display()))?;
            let stored = json!({ "AccessorID": new.accessor_id, "EnvFile": path.display().to_string() });
            cx.print_line(&stored, |_| Ok(()))?;
            format!("Load {} again, and renew your copies of that file", path.display())
        }
        None => {
            let token = json!({ "AccessorID": new.accessor_id, "SecretID": new.secret_id });
            cx.print_line(&token, |out| write!(out, "{}", with_token("", &new.secret_id)))?;
            "Put it into your copies of admin.env".into()
        }
    };
    writeln!(cx.err, "==> The administrator has a new token. {advice}.")?;
    if new.replaces_caller {
        let saved = Box::pin(http.replace_saved_token(cx, Some(&new.secret_id))).await;
        for name in saved.context("cannot change the context, so the old token stays valid")? {
            writeln!(cx.err, "==> The context {name} has the new token.")?;
        }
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

/// Empty if the file is missing.
async fn read(cx: &Context, path: &Path) -> anyhow::Result<String> {
    let bytes = match cx.world.disk.read_all(path, limits::MIB).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read.with_context(|| format!("cannot read {}", path.display()))?,
    };
    String::from_utf8(bytes).with_context(|| format!("{} is no text", path.display()))
}

/// The file of `-init` with its text, if it has the token in use. It names `tls/ca.pem` of its own directory.
async fn own_file(cx: &Context, token: Option<&str>) -> Option<(PathBuf, String)> {
    let path = Path::new(&(cx.var)("CONSUL_CACERT")?).parent()?.parent()?.join("admin.env");
    let (text, token) = (read(cx, &path).await.ok()?, token?);
    text.contains(&format!("{VARIABLE}'{token}'")).then_some((path, text))
}

/// Keeps all other lines. A file with nothing but a token keeps that form.
fn with_token(text: &str, secret: &str) -> String {
    if text.trim().parse::<Uuid>().is_ok() {
        return format!("{secret}\n");
    }
    let sets_token = |line: &&str| line.trim_start().trim_start_matches("export ").starts_with(VARIABLE);
    let others = text.lines().filter(|line| !sets_token(line)).map(|line| format!("{line}\n"));
    others.chain([format!("export {VARIABLE}'{secret}'\n")]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_token_of_a_file_changes() {
        let old = "# Mine\nexport CONSUL_HTTP_TOKEN='old'\nCONSUL_HTTP_TOKEN=older\nexport CONSUL_HTTP_TOKEN_FILE=f";
        assert_eq!(with_token(old, "new"), "# Mine\nexport CONSUL_HTTP_TOKEN_FILE=f\nexport CONSUL_HTTP_TOKEN='new'\n");
        assert_eq!(with_token(&format!("{}\n", Uuid::max()), "new"), "new\n");
    }
}
