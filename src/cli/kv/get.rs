//! `quorate kv get`.

use std::io::{self, Write};
use std::process::ExitCode;

use anyhow::bail;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde::Serialize;

use super::Base64Value;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::kv::Pair;

/// Prints the value of a key, or lists the keys with a prefix
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv get web/port              prints the value\n  \
    quorate kv get -detailed web/port    prints the value and all metadata\n  \
    quorate kv get -recurse web/         prints key:value for each key below web/\n  \
    quorate kv get -keys web/            prints the names directly below web/\n\n\
    Exits with 1 if the key does not exist.")]
pub struct KvGetArgs {
    /// Print values in base64
    #[arg(long)]
    base64: bool,
    /// Also print the key's flags, its indexes, and the session that locks it
    #[arg(long)]
    detailed: bool,
    /// Print only the key names that begin with KEY, up to the next separator
    #[arg(long)]
    keys: bool,
    /// Print every key that begins with KEY
    #[arg(long)]
    recurse: bool,
    /// The separator at which -keys truncates names; empty for full names
    #[arg(long, default_value = "/")]
    separator: String,
    /// The key, or a prefix
    #[arg(default_value = "", hide_default_value = true)]
    key: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// A key as the HTTP API has it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct KvEntryJson<'a> {
    lock_index: u64,
    key: &'a str,
    flags: u64,
    value: Base64Value<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fence: Option<u64>,
    create_index: u64,
    modify_index: u64,
}

fn entry(pair: &Pair) -> KvEntryJson<'_> {
    KvEntryJson {
        lock_index: pair.lock_index,
        key: &pair.key,
        flags: pair.flags,
        value: Base64Value(&pair.value),
        session: pair.session.as_deref(),
        fence: pair.fence,
        create_index: pair.create_index,
        modify_index: pair.modify_index,
    }
}

pub async fn run(cx: &mut CliContext, get: KvGetArgs) -> anyhow::Result<ExitCode> {
    let key = super::key(&get.key);
    if key.is_empty() && !get.recurse && !get.keys {
        bail!("Missing KEY argument");
    }
    let (client, options) = (get.http.client(cx).await?, get.http.read_options());
    if get.keys {
        let names = client.kv_keys(key, &get.separator, &options).await?.data;
        cx.print(&names, |out| names.iter().try_for_each(|name| writeln!(out, "{name}")))?;
    } else if get.recurse {
        let pairs = client.kv_list(key, &options).await?.data;
        cx.print(&Vec::from_iter(pairs.iter().map(entry)), |out| list(out, &pairs, &get))?;
    } else {
        let Some(pair) = client.kv_get(key, &options).await?.data else { bail!("No key exists at: {key}") };
        cx.print(&entry(&pair), |out| match get.detailed {
            true => detailed(out, &pair, get.base64),
            false => value(out, &pair, get.base64),
        })?;
    }
    Ok(ExitCode::SUCCESS)
}

fn list(out: &mut dyn Write, pairs: &[Pair], get: &KvGetArgs) -> io::Result<()> {
    for (i, pair) in pairs.iter().enumerate() {
        if get.detailed {
            out.write_all(if i == 0 { b"" } else { b"\n" })?;
            detailed(out, pair, get.base64)?;
        } else {
            write!(out, "{}:", pair.key)?;
            value(out, pair, get.base64)?;
        }
    }
    Ok(())
}

fn value(out: &mut dyn Write, pair: &Pair, base64: bool) -> io::Result<()> {
    if base64 {
        return writeln!(out, "{}", STANDARD.encode(&pair.value));
    }
    out.write_all(&pair.value)?;
    out.write_all(b"\n")
}

fn detailed(out: &mut dyn Write, pair: &Pair, base64: bool) -> io::Result<()> {
    // Consul's column has the length of the longest name and six spaces.
    let mut row = |name: &str, value: &dyn std::fmt::Display| writeln!(out, "{name:17}{value}");
    row("CreateIndex", &pair.create_index)?;
    row("Flags", &pair.flags)?;
    row("Key", &pair.key)?;
    row("LockIndex", &pair.lock_index)?;
    row("ModifyIndex", &pair.modify_index)?;
    row("Session", &pair.session.as_deref().filter(|session| !session.is_empty()).unwrap_or("-"))?;
    write!(out, "{:17}", "Value")?;
    value(out, pair, base64)
}
