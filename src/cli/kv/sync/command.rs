//! Runs the command of `kv sync`, and says why it has failed.

use std::io::Write;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::io::AsyncReadExt;

use crate::limits;
use crate::world::real::shell::users_shell_command;
use crate::world::{Given, World};

/// How often `kv sync` checks whether a command that prints nothing has ended.
const SYNC_COMMAND_POLL: Duration = Duration::from_millis(50);
/// Bytes from the end of a failed command's output that `kv sync` includes in its report.
const SYNC_OUTPUT: usize = 300;

pub struct SyncCommandFailure {
    pub cause: String,
    /// The end of what the command has printed.
    pub output: String,
}

/// A single word is a line for the shell. Several are a program and its arguments. Their output goes to `out`.
/// Errors call them by their `role`. A variable without a value is removed.
pub async fn run(
    world: &World,
    (role, words): (&str, &[String]),
    variables: Vec<(&'static str, Option<String>)>,
    timeout: Duration,
    out: &mut (dyn Write + Send),
) -> Result<(), SyncCommandFailure> {
    let words = match words {
        [line] => users_shell_command(world, line),
        words => words.to_vec(),
    };
    let mut tail = Vec::new();
    let withheld = variables.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| *name).collect();
    let variables = variables.into_iter().filter_map(|(name, value)| Some((name.into(), value?))).collect();
    let given = Given { variables, withheld, ..Given::default() };
    let cause = match world.timeout(timeout, attend(world, &words, &given, out, &mut tail)).await {
        Some(Ok(Some(0))) => return Ok(()),
        Some(Ok(Some(code))) => format!("the {role} exited with {code}"),
        Some(Ok(None)) => format!("a signal ended the {role}"),
        Some(Err(error)) => format!("cannot run {}: {error}", words[0]),
        None => format!("the {role} was killed after {timeout:?} (-command-timeout)"),
    };
    let output = String::from_utf8_lossy(&tail).split_whitespace().collect::<Vec<_>>().join(" ");
    Err(SyncCommandFailure { cause, output })
}

/// Returns the exit code. Dropping the future kills the program.
async fn attend(
    world: &World,
    words: &[String],
    given: &Given,
    out: &mut (dyn Write + Send),
    tail: &mut Vec<u8>,
) -> std::io::Result<Option<i32>> {
    let mut program = world.spawn.program(words, given).await?;
    let mut buffer = vec![0; 8 * limits::KIB];
    // The exit code, and when it was first seen. The pipe can stay open after the program has ended.
    let mut ended = None;
    loop {
        match world.timeout(SYNC_COMMAND_POLL, program.read(&mut buffer)).await.transpose()? {
            Some(0) => return program.end().await,
            Some(length) => {
                // A closed output must not fail the command.
                let _ = out.write_all(&buffer[..length]).and_then(|()| out.flush());
                tail.extend_from_slice(&buffer[..length]);
                tail.drain(..tail.len().saturating_sub(SYNC_OUTPUT));
            }
            None => {}
        }
        match ended {
            None => ended = program.end().now_or_never().transpose()?.map(|code| (code, world.clock.now())),
            // The command has started a daemon, which holds the pipe. Without a reader, its next line would kill it.
            Some((code, at)) if world.clock.now().since(at) >= SYNC_COMMAND_POLL => {
                if program.discard_output().is_err() {
                    world.spawn(async move { tokio::io::copy(&mut program, &mut tokio::io::sink()).await });
                }
                return Ok(code);
            }
            Some(_) => {}
        }
    }
}
