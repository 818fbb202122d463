//! `quorate watch`: prints data, or runs a handler each time the data changes. The type `events` is an addition to
//! Consul.
//!
//! [`watches`](quorate_agent::agent::watches) turns the flags into a query. [`poll`] and [`events`] read the results, and [`handler`]
//! receives them.

mod events;
pub mod handler;
mod poll;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::{ArgAction, Args};

use super::argv::truth;
use super::context::CliContext;
use super::http_flags::HttpFlags;
use crate::world::real::shell::{SHELL, SHELL_VARIABLE};
use handler::{CliWatchHandler, HttpPostHandler, ScriptHandler};
use quorate_agent::agent::watches::plan::{FLAG, WatchPlan, WatchTargetFlags, WatchType};

/// Prints keys, services or other data, or runs a command whenever the data changes
///
/// Without COMMAND, the current data is printed as JSON. Otherwise COMMAND runs immediately and after each change, with
/// the data as JSON on standard input and the data's index (revision) in CONSUL_INDEX. The watch ends when COMMAND
/// fails. If the data changes several times while COMMAND runs, the next run gets only the latest data.
///
/// -type=events streams every change, once and in order, as one line of JSON per index. Without COMMAND, the lines are
/// printed. After a lost connection, the stream resumes where it stopped. The stream omits changes that your ACL token
/// may not read at the time.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate watch -type=key -key=web/port\n  \
    quorate watch -type=keyprefix -prefix=web/ ./render.sh\n  \
    quorate watch -type=service -service=web -tag=v1 -passingonly ./reload.sh\n  \
    quorate watch -type=checks -service=web python health_watch.py\n  \
    quorate watch -type=checks -state=critical -http-handler=http://127.0.0.1:9000/alarm\n  \
    quorate watch -type=events -prefix=web/ -prev | jq .Changes\n\n\
    The JSON is null if the key does not exist, or if no key has the prefix.")]
pub struct WatchArgs {
    /// What to watch
    #[arg(long = "type", value_name = "TYPE")]
    kind: WatchType,
    #[command(flatten)]
    target: WatchTargetFlags,
    /// Send each result to this URL with a POST, instead of running a command
    #[arg(long, value_name = "URL", help_heading = "Handler")]
    http_handler: Option<String>,
    /// Run the command with $SHELL or /bin/sh, on Windows with cmd.exe [default: true]
    #[arg(long, value_name = "true|false", help_heading = "Handler", num_args = 0..=1, require_equals = true)]
    #[arg(action = ArgAction::Set, default_value = "true", default_missing_value = "true", value_parser = truth)]
    #[arg(hide_possible_values = true, hide_default_value = true)]
    shell: bool,
    /// The command to run after each change
    #[arg(value_name = "COMMAND", help_heading = "Handler")]
    command: Vec<String>,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, watch: WatchArgs) -> anyhow::Result<ExitCode> {
    let plan = watch.target.plan(watch.kind, watch.http.datacenter.as_deref(), FLAG)?;
    if matches!(plan, WatchPlan::Events(_)) && watch.http.stale {
        bail!("-stale has no effect with -type=events: every server sends the whole stream");
    }
    let mut handler = watch.handler(cx)?;
    if cx.is_json() && matches!(handler, Some(CliWatchHandler::Script(_))) {
        bail!("-format=json: standard output belongs to COMMAND, which gets JSON anyway: leave the flag out");
    }
    if handler.is_some() || matches!(plan, WatchPlan::Events(_)) {
        // Declare the output a stream now, because the command can end before its first line.
        cx.stream();
    }
    let http = match watch.kind {
        // An agent lists only the user events that it has received.
        WatchType::Event => watch.http.agent_client(cx).await?,
        _ => watch.http.client(cx).await?,
    };
    if let Some(CliWatchHandler::Script(script)) = &mut handler {
        script.variables.extend(watch.http.variables(cx)?);
    }
    // Later, a watch waits for an agent that does not respond. At the start it fails, because the address may be wrong.
    http.leader().await?;
    let ended = (cx.ended)();
    let follow = async {
        match plan {
            WatchPlan::Query(request) => {
                poll::run(cx, &http, &request, watch.http.read_options(), handler.as_ref()).await
            }
            WatchPlan::Events(options) => events::run(cx, &http, options, handler.as_ref()).await,
        }
    };
    // If the user ends the watch, this is a success.
    tokio::select! {
        done = follow => done,
        () = ended => Ok(ExitCode::SUCCESS),
    }
}

impl WatchArgs {
    fn handler(&self, cx: &CliContext) -> anyhow::Result<Option<CliWatchHandler>> {
        match &self.http_handler {
            Some(_) if !self.command.is_empty() => bail!("use -http-handler or a command, not both"),
            Some(url) => {
                let post = HttpPostHandler::to(cx.world.clone(), url).context("-http-handler")?;
                return Ok(Some(CliWatchHandler::Post(Box::new(post))));
            }
            None => {}
        }
        let script = match (self.shell, &self.command[..]) {
            (_, []) => None,
            (true, words) => {
                let shell = (cx.var)(SHELL_VARIABLE).unwrap_or_else(|| SHELL.into());
                Some(ScriptHandler::line(shell, words.join(" ")))
            }
            (false, words) => ScriptHandler::words(words.to_vec()),
        };
        Ok(script.map(CliWatchHandler::Script))
    }
}
