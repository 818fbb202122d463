//! Repeats a query, and passes each new result on once.

use std::process::ExitCode;

use super::handler::CliWatchHandler;
use crate::cli::context::CliContext;
use crate::cli::output::API_INDENT;
use crate::client::http::Http;
use crate::client::kv::ReadOptions;
use quorate_agent::agent::watches::plan::WatchRequest;
use quorate_agent::agent::watches::query::WatchPoller;

/// Runs until the handler fails. Without a handler, it ends after the first result.
pub async fn run(
    cx: &mut CliContext,
    http: &Http,
    request: &WatchRequest,
    options: ReadOptions,
    handler: Option<&CliWatchHandler>,
) -> anyhow::Result<ExitCode> {
    let mut query = WatchPoller::new(http, request, options);
    loop {
        let next = query.next().await;
        cx.warn_of_hidden_results();
        match (next, handler) {
            (Ok(update), Some(handler)) => handler.deliver(update.index, update.json).await?,
            (Ok(update), None) => {
                cx.write_json(API_INDENT, &update.result)?;
                return Ok(ExitCode::SUCCESS);
            }
            (Err(failed), _) if failed.hopeless => return Err(failed.error.into()),
            (Err(failed), _) => {
                writeln!(cx.err, "Warning: {}; asking again in {:?}", failed.error, failed.pause)?;
                cx.world.sleep(failed.pause).await;
            }
        }
    }
}
