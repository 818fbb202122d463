//! `quorate join-token prepare`: the secrets and join tokens of a cluster that does not exist yet. It needs no agent.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail};
use clap::Args;
use quorate_agent::config::enrollment::init_file::InitFile;
use quorate_storage::storage::small;
use serde_json::json;

use super::JsonAndText;
use crate::api::duration::GoDuration;
use crate::api::time::date;
use crate::cli::context::CliContext;
use crate::world::OpenMode;

const INIT_FILE: &str = "init-file";
/// The files that follow from it.
const DERIVED: [&str; 4] = ["server-token", "client-token", "admin-token", "ca.pem"];

#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate join-token prepare -address=10.0.0.1 -address=10.0.0.2 -address=10.0.0.3 secrets\n  \
    quorate agent -init-file secrets/init-file -data-dir /var/lib/quorate                 one server, within 24 hours\n  \
    quorate agent -join-token-file secrets/server-token -data-dir /var/lib/quorate        the other servers\n  \
    quorate agent -join-token-file secrets/client-token -data-dir /var/lib/quorate        client agents\n\n\
    The directory also gets admin-token and ca.pem, for clients. Repeating the command keeps all secrets.")]
pub struct JoinTokenPrepareArgs {
    /// Where hosts will reach a server; repeat it for each server
    #[arg(long, value_name = "HOST[:PORT]", required = true)]
    address: Vec<String>,
    /// The name of the new datacenter
    #[arg(long, value_name = "NAME", default_value = "dc1")]
    datacenter: String,
    /// How long the join tokens are valid, from now
    #[arg(long, value_name = "DURATION", default_value = "24h")]
    ttl: GoDuration,
    /// The directory for the files, which only you can read
    dir: PathBuf,
}

pub(super) async fn run(
    cx: &mut CliContext,
    JoinTokenPrepareArgs { address, datacenter, ttl, dir }: JoinTokenPrepareArgs,
) -> anyhow::Result<JsonAndText> {
    let new = InitFile::new(&cx.world, &datacenter, &address, ttl)?;
    let line = |text: Option<String>| text.map(|text| text + "\n").context("name fewer addresses");
    let (text, _) = (line(new.encode())?, line(new.for_servers.encode())?);
    cx.world.disk.create_dir_all(&dir).await.with_context(|| unwritten(&dir))?;
    let (path, mut saved) = (dir.join(INIT_FILE), Vec::new());
    let present = cx.world.disk.list(&dir).await.with_context(|| format!("cannot read {}", dir.display()))?;
    let has = |name: &str| present.iter().any(|it| it == name);
    if let Some(name) = DERIVED.into_iter().find(|name| has(name) && !has(INIT_FILE)) {
        bail!(
            "{} has the {name} of an earlier cluster, but no {INIT_FILE}. For a new cluster, name another directory",
            dir.display()
        );
    }
    // Of several commands at once, only one creates this file, from which all others follow.
    let file = match cx.world.disk.open(&path, OpenMode::Create).await {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => existing(cx, &path, &new).await?,
        opened => {
            let written = async { opened?.write_and_sync(0, text.into()).await };
            written.await.with_context(|| unwritten(&path))?;
            saved.push(path);
            new
        }
    };
    let [for_servers, for_clients] = [&file.for_servers, &file.for_clients].map(|token| line(token.encode()));
    let texts = [for_servers?, for_clients?, format!("{}\n", file.admin.0), file.ca.clone()];
    // A file that differs can have the only copy of a newer secret.
    for (name, text) in DERIVED.into_iter().zip(texts).filter(|(name, _)| !has(name)) {
        let path = dir.join(name);
        small::replace(&cx.world, &path, |_| text.into()).await.with_context(|| unwritten(&path))?;
        saved.push(path);
    }
    let saved = Vec::from_iter(saved.iter().map(|path| path.display().to_string()));
    let [window, expires] = [file.window().end, file.expires].map(|millis| date(millis / 1000));
    let data = json!({ "Saved": saved, "InitExpirationTime": window, "ExpirationTime": expires });
    let saved = String::from_iter(saved.iter().map(|path| format!("==> Saved {path}\n")));
    let times = format!("The first server can create the cluster until {window}, and hosts can join until {expires}.");
    Ok((data, format!("{saved}{times}\n")))
}

/// The file of an earlier run. Hosts may have its tokens, so it is never replaced.
async fn existing(cx: &CliContext, path: &Path, wanted: &InitFile) -> anyhow::Result<InitFile> {
    let file = quorate_base::text::decode(&cx.file(path).await?).and_then(|text| text.parse::<InitFile>());
    let file = file.map_err(|reason| anyhow!("{}: {reason}", path.display()))?;
    let arguments = |file: &InitFile| {
        let token = file.for_servers.clone();
        (token.datacenter, token.addresses, file.expires.saturating_sub(file.prepared))
    };
    if arguments(&file) != arguments(wanted) {
        bail!(
            "{} was prepared with other addresses, another datacenter or another TTL. For a new cluster, name another \
             directory. For a running cluster, use quorate join-token create",
            path.display()
        );
    }
    Ok(file)
}

fn unwritten(path: &Path) -> String {
    format!("cannot write {}", path.display())
}
