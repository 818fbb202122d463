//! Runs a command, and evaluates its exit code.

use std::time::Duration;

use super::tail::OutputTail;
use super::{ProbeResult, critical, reason};
use crate::api::duration::GoDuration;
use crate::limits;
use crate::state::catalog::CheckStatus;
use crate::world::{Given, World};

/// How long a check waits for the end of its killed command. A process that waits for a dead disk does not end.
const COMMAND_KILLED: Duration = Duration::from_secs(5);

/// Runs the command of a check.
pub async fn run_probe(world: &World, words: &[String], timeout: Duration, output: usize) -> ProbeResult {
    let mut said = OutputTail::new(output);
    match run_into(world, words, &Given::default(), timeout, &mut said).await {
        Ok(code) => ProbeResult { status: to_status(code.map(i64::from)), output: said.report() },
        Err(CommandAbort::Late) => {
            let text = format!("Timed out ({}) running check\n\n{}", GoDuration::from(timeout), said.report());
            critical(if said.total() == 0 { text.trim_end().into() } else { text })
        }
        Err(CommandAbort::Failed(reason)) => critical(reason),
    }
}

/// Why a command did not end by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandAbort {
    /// It exceeded its time.
    Late,
    /// It could not be started, or printed too much.
    Failed(String),
}

/// Runs a command. Returns its exit code, or `None` if a signal ended it, and the last bytes of its output. After its
/// time, the command is killed with all processes that it has started.
///
/// # Errors
/// The command did not end by itself.
pub async fn run(
    world: &World,
    words: &[String],
    given: &Given,
    timeout: Duration,
    output: usize,
) -> Result<(Option<i32>, String), CommandAbort> {
    let mut said = OutputTail::new(output);
    Ok((run_into(world, words, given, timeout, &mut said).await?, said.report()))
}

async fn run_into(
    world: &World,
    words: &[String],
    given: &Given,
    timeout: Duration,
    said: &mut OutputTail,
) -> Result<Option<i32>, CommandAbort> {
    let mut program = match world.spawn.program(words, given).await {
        Ok(program) => program,
        Err(error) => {
            let name = words.first().map(String::as_str).unwrap_or_default();
            return Err(CommandAbort::Failed(format!("cannot run {name:?}: {}", reason(&error))));
        }
    };
    let run = async {
        said.read(&mut program, limits::COMMAND_PRINTS).await?;
        program.end().await
    };
    let reason = match world.timeout(timeout, run).await {
        Some(Ok(code)) => return Ok(code),
        Some(Err(error)) => CommandAbort::Failed(format!("{}\n{}", reason(&error), said.report())),
        None => CommandAbort::Late,
    };
    program.kill();
    // Waits, so that the next run does not overlap with this one.
    let _ = world.timeout(COMMAND_KILLED, program.end()).await;
    Err(reason)
}

/// The status for an exit code.
pub fn to_status(code: Option<i64>) -> CheckStatus {
    match code {
        Some(0) => CheckStatus::Passing,
        Some(1) => CheckStatus::Warning,
        _ => CheckStatus::Critical,
    }
}
