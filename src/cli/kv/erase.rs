//! `quorate kv erase`.

use std::process::ExitCode;

use anyhow::bail;
use bytes::Bytes;
use clap::Args;

use super::all_keys::AllKeysFlag;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;

/// Erases a leaked value from all versions, drafts and the history
///
/// Every old value that contains the leaked string is erased, and every draft that contains the string is discarded.
/// Write a new value first, because the current value is never erased. Existing backups still contain the leaked value,
/// so their restore needs -undo-erasures.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv erase app/db.yaml -             reads the text from standard input\n  \
    quorate kv erase -recurse app/ @leaked     from all keys below app/\n  \
    quorate kv erase -all app/password         all old values of this key")]
pub struct KvEraseArgs {
    /// Erase all old values, whatever they contain
    #[arg(long, conflicts_with = "text")]
    all: bool,
    /// Erase from every key that begins with KEY
    #[arg(long)]
    recurse: bool,
    #[command(flatten)]
    all_keys: AllKeysFlag,
    /// The key, or the prefix for -recurse
    key: String,
    /// The leaked string, @FILE, or - for standard input; a trailing newline is ignored
    #[arg(required_unless_present = "all")]
    text: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, erase: KvEraseArgs) -> anyhow::Result<ExitCode> {
    let key = super::key(&erase.key);
    if key.is_empty() && !erase.recurse {
        bail!("Missing KEY argument");
    }
    if erase.all {
        erase.all_keys.check(key)?;
    }
    let data = cx.data(erase.text.as_deref().unwrap_or("")).await?;
    // A byte order mark is no part of the leak. The leak can also be binary, such as a key.
    let text = quorate_base::text::decode(&data).map_or(data, Into::into);
    // `echo` and editors add the line break. With it, a value that has the text in the middle of a line would stay.
    let leaked = text.strip_suffix(b"\r\n").or_else(|| text.strip_suffix(b"\n")).unwrap_or(&text);
    if leaked.is_empty() && !erase.all {
        bail!("TEXT is empty: give the leaked text, or use -all");
    }
    let client = erase.http.client(cx).await?;
    let outcome = client.folder_erase(key, erase.recurse, Bytes::copy_from_slice(leaked)).await?;
    cx.print_json(&outcome)?;
    for draft in &outcome.discarded {
        writeln!(cx.text_out(), "Discarded the draft {draft:?}, which had the text: push it again without it")?;
    }
    match outcome.erased {
        0 => writeln!(cx.text_out(), "Nothing to erase: no old value matches")?,
        erased => writeln!(cx.text_out(), "Success! Old values erased: {erased}")?,
    }
    Ok(ExitCode::SUCCESS)
}
