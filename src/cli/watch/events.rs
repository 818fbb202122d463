//! `quorate watch -type=events`: prints each record of the event stream, or passes it to a handler (R5).

use std::process::ExitCode;

use anyhow::bail;

use super::handler::CliWatchHandler;
use crate::cli::context::CliContext;
use crate::client::http::Http;
use crate::client::stream::follow::{Follower, Step};
use crate::client::stream::{self, Event, WatchOptions};

/// Runs until the stream ends or the handler fails. The handler gets only changes.
pub async fn run(
    cx: &mut CliContext,
    http: &Http,
    options: WatchOptions,
    handler: Option<&CliWatchHandler>,
) -> anyhow::Result<ExitCode> {
    let mut follower = Follower::new(http, options);
    loop {
        let record = match follower.next().await? {
            Step::Record(record) => record,
            Step::Lost { why: reason, pause } => {
                let from = follower.index().map_or(String::new(), |index| format!(" from index {index}"));
                writeln!(cx.err, "Warning: {reason}; going on{from} in {pause:?}")?;
                continue;
            }
        };
        cx.warn_of_hidden_results();
        match (handler, &record.event) {
            (None, _) => {
                cx.stream().write_all(&record.line)?;
                cx.stream().write_all(b"\n")?;
                // A program that reads our output must get each line at once.
                cx.stream().flush()?;
            }
            (Some(handler), Event::Changes { index, .. }) => handler.deliver(*index, record.line).await?,
            (Some(_), Event::Bookmark { .. } | Event::Gone { .. } | Event::Epoch { .. }) => {}
        }
        match record.event {
            Event::Gone { index, oldest } => bail!("{}", stream::gone(index, oldest)),
            Event::Epoch { index, oldest, .. } => {
                bail!("a backup was restored after index {index}: read anew, and watch from index {oldest}")
            }
            _ => {}
        }
    }
}
