//! `quorate txn`. Consul has no such command. Input and output are those of the HTTP API.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;

use super::context::CliContext;
use super::http_flags::HttpFlags;
use super::output::API_INDENT;

/// Executes several operations as one atomic transaction
///
/// The input is the body of `PUT /v1/txn`: a JSON list of operations, with values in base64. The command prints the
/// results as JSON. If an operation fails, nothing changes, and the command lists all operations that failed.
///
/// Inside `quorate lock`, a transaction writes only while the lock is held, unless -no-fence is set.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate txn @move.json\n  \
    quorate txn '[{\"KV\": {\"Verb\": \"delete\", \"Key\": \"old\"}},\n               \
    {\"KV\": {\"Verb\": \"set\", \"Key\": \"new\", \"Value\": \"aGVsbG8=\"}}]'\n  \
    make-operations | quorate txn -")]
pub struct TxnArgs {
    /// JSON, @FILE, or - for standard input
    operations: String,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, txn: TxnArgs) -> anyhow::Result<ExitCode> {
    let operations = bytes::Bytes::from(cx.json_text(&txn.operations).await?);
    if operations.trim_ascii().is_empty() {
        bail!("OPERATIONS is empty: give a JSON list, as in quorate txn -help");
    }
    let response = txn.http.client(cx).await?.txn(operations).await?;
    if let Some(hidden) = cx.hidden.as_ref().filter(|_| response.filtered == Some(true)) {
        hidden.note();
    }
    let failed = response.errors.unwrap_or_default();
    if failed.is_empty() {
        cx.write_json(API_INDENT, &response.results.unwrap_or_default())?;
        return Ok(ExitCode::SUCCESS);
    }
    writeln!(cx.err, "Error! Nothing was done:")?;
    for failure in failed {
        writeln!(cx.err, "  operation {}: {}", failure.op_index, failure.what)?;
    }
    Ok(ExitCode::FAILURE)
}
