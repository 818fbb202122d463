//! Runs the commands of `quorate exec` on this host, if its operator allows that (`disable_remote_exec = false`).
//!
//! An event announces a command. The agent reads the command from a key, and writes the output into other keys, with
//! its own HTTP API ([`api::exec`](crate::api::exec) has the format). The session of `quorate exec` must hold these
//! keys. So when `quorate exec` ends, the agent can no longer write, and kills the command with everything that it has
//! started.
//!
//! Start with [`serve`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::io::AsyncReadExt;
use tokio::sync::watch;
use uuid::Uuid;

use crate::acl::AgentTokenPurpose;
use crate::agent::UserEvents;
use crate::api::decode::{self, Unknown};
use crate::api::exec::{Call, EVENT, Job, Word};
use crate::client::address::Address;
use crate::client::http::Http;
use crate::client::kv::{PutOptions, ReadOptions, When};
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::{KIB, LOCK_TTL};
use crate::tokens::AgentTokenStore;
use crate::world::real::shell::{SHELL, STDIN_PATH, users_shell_command};
use crate::world::retry::Retry;
use crate::world::{Given, Program, Task, World};

/// Bytes of a remote command's output that are stored in one key.
const EXEC_CHUNK: usize = 64 * KIB;
/// How long an agent buffers a remote command's output before sending it. As in Consul.
const EXEC_MOMENT: Duration = Duration::from_millis(500);
/// Shortest heartbeat interval of a remote command that prints nothing.
const EXEC_HEARTBEAT_MIN: Duration = Duration::from_millis(100);
/// Longest heartbeat interval of a remote command that prints nothing. At each heartbeat, the agent learns whether the
/// caller still waits.
const EXEC_HEARTBEAT_MAX: Duration = Duration::from_secs(10);
/// How long an agent tries to send the output of a remote command. The session of the waiting client lasts as long.
const EXEC_TIMEOUT: Duration = LOCK_TTL;

/// The exit code if the command could not run, or was killed by the agent.
const FAILED: i32 = 255;
/// The exit code if a signal ended the command.
const SIGNALLED: i32 = -1;

/// Runs commands until it is dropped. Then it kills those that still run.
pub struct RemoteExecTask(Task<()>);

impl Drop for RemoteExecTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Starts running commands. `agent` is the address of this agent's own HTTP API in the network of `world`.
pub fn serve(
    world: &World,
    node: &str,
    agent: Address,
    tokens: Arc<AgentTokenStore>,
    events: watch::Receiver<UserEvents>,
) -> RemoteExecTask {
    let context = ExecContext { world: world.clone(), node: node.to_owned(), agent, tokens };
    RemoteExecTask(world.spawn(async move { follow_events(&context, events).await }))
}

/// The agent that runs commands.
struct ExecContext {
    world: World,
    node: String,
    /// Its own HTTP API.
    agent: Address,
    tokens: Arc<AgentTokenStore>,
}

/// Runs the command of each new event of `quorate exec`, up to `limits::EXECS` at a time.
async fn follow_events(context: &ExecContext, mut events: watch::Receiver<UserEvents>) {
    let (mut heard, mut running) = (BTreeSet::<Uuid>::new(), FuturesUnordered::new());
    loop {
        let now = events.borrow_and_update().clone();
        for event in now.iter().filter(|event| event.name == EVENT && !heard.contains(&event.id)) {
            if running.len() == limits::EXECS {
                tracing::warn!(running = limits::EXECS, "ignores a remote command, because too many are running");
                continue;
            }
            let event = event.clone();
            running.push(async move {
                if let Err(error) = run_event(context, &event.payload).await {
                    tracing::warn!(%error, "cannot run a remote command");
                }
            });
        }
        // Only the ids that the list still has are remembered, which bounds the set.
        heard = now.iter().map(|event| event.id).collect();
        tokio::select! {
            changed = events.changed() => if changed.is_err() {
                return;
            },
            Some(()) = running.next() => {}
        }
    }
}

/// Runs the command of an event, if `quorate exec` still waits.
async fn run_event(context: &ExecContext, payload: &[u8]) -> Result<()> {
    let unreadable = |error| Error::Request(format!("cannot read what is asked for: {error}"));
    let call: Call = decode::read(payload, Unknown::Ignored).map_err(unreadable)?;
    // Without a token the agent counts as a client without a token.
    let token = Some(context.tokens.get(AgentTokenPurpose::Agent)).filter(|token| !token.is_empty());
    let http = Http::new(context.world.clone(), context.agent.clone(), token.as_deref())?;
    let Some(job) = http.kv_get(&call.job(), &ReadOptions::default()).await?.data else { return Ok(()) };
    let job: Job = decode::read(&job.value, Unknown::Ignored).map_err(unreadable)?;
    let (words, input) = words(&job, |line| users_shell_command(&context.world, line)).map_err(Error::Request)?;
    let mut responses = ResponseSender { http, node: &context.node, call, printed: 0 };
    // After a restart the agent gets the event again. The key `Begins` shows that it has already run the command.
    let begun = responses.http.kv_get(&responses.key(Word::Begins, 0), &ReadOptions::default()).await?.data.is_some();
    if begun || !responses.say(Word::Begins, 0, Bytes::new()).await {
        return Ok(());
    }
    tracing::info!(?words, session = responses.call.session, "runs a remote command");
    let heartbeat = Duration::from_nanos(job.wait.max(0).unsigned_abs());
    let heartbeat = heartbeat.clamp(EXEC_HEARTBEAT_MIN, EXEC_HEARTBEAT_MAX);
    if let Some(code) = run(&context.world, &mut responses, &words, input, heartbeat).await {
        responses.say(Word::Ended, 0, code.to_string().into()).await;
    }
    Ok(())
}

/// The program with its arguments, and its standard input.
fn words(job: &Job, shell: impl Fn(&str) -> Vec<String>) -> Result<(Vec<String>, Bytes), String> {
    if let Some(script) = job.script()? {
        // The first line can name the program that runs the script. The program reads the script as a file, and no file
        // is left behind.
        let first = script.strip_prefix(b"#!").and_then(|rest| rest.split(|byte| *byte == b'\n').next());
        let program = String::from_utf8_lossy(first.unwrap_or(SHELL.as_bytes())).trim().to_owned();
        let mut words: Vec<String> = program.splitn(2, char::is_whitespace).map(|word| word.trim().into()).collect();
        words.push(STDIN_PATH.ok_or("an agent on Windows runs no script from standard input: give a command")?.into());
        return Ok((words, script.into()));
    }
    match &job.args {
        Some(words) if !words.is_empty() => Ok((words.clone(), Bytes::new())),
        _ if job.command.is_empty() => Err("the job has no command".into()),
        _ => Ok((shell(&job.command), Bytes::new())),
    }
}

/// Runs a program and sends its output. Returns the exit code, or `None` if nobody waits for it.
async fn run(
    world: &World,
    responses: &mut ResponseSender<'_>,
    words: &[String],
    input: Bytes,
    heartbeat: Duration,
) -> Option<i32> {
    let mut program = match world.spawn.program(words, &Given { input, ..Given::default() }).await {
        Ok(program) => program,
        Err(error) => {
            let name = words.first().map(String::as_str).unwrap_or_default();
            return responses.print(format!("cannot run {name:?}: {error}\n").into()).await.then_some(FAILED);
        }
    };
    let mut printed = 0;
    loop {
        match prints(world, &mut program, heartbeat).await {
            Ok(Some(text)) => {
                printed += text.len();
                if printed > limits::EXEC_OUTPUT {
                    let max = limits::EXEC_OUTPUT / limits::MIB;
                    let reason =
                        format!("\nended, because it has printed more than {max} MiB: have it write to a file\n");
                    return responses.print(reason.into()).await.then_some(FAILED);
                }
                // Dropping the program kills it.
                if !responses.print(text).await {
                    tracing::info!(?words, "kills a remote command, because nobody waits for it");
                    return None;
                }
            }
            Ok(None) => break,
            Err(error) => return responses.print(format!("\n{error}\n").into()).await.then_some(FAILED),
        }
    }
    // A program that has redirected its output can run much longer.
    loop {
        match world.timeout(heartbeat, program.end()).await {
            Some(ended) => return Some(ended.map_or(FAILED, |code| code.unwrap_or(SIGNALLED))),
            // An empty output is a heartbeat, which also shows whether the caller still waits.
            None if responses.print(Bytes::new()).await => {}
            None => {
                tracing::info!(?words, "kills a remote command, because nobody waits for it");
                return None;
            }
        }
    }
}

/// The next output, collected for a moment. Empty if the program prints nothing for the time `silence`, `None` at its
/// end.
async fn prints(world: &World, program: &mut Box<dyn Program>, silence: Duration) -> std::io::Result<Option<Bytes>> {
    let mut text = BytesMut::with_capacity(EXEC_CHUNK);
    let Some(read) = world.timeout(silence, program.read_buf(&mut text)).await else { return Ok(Some(Bytes::new())) };
    if read? == 0 {
        return Ok(None);
    }
    let mut moment = std::pin::pin!(world.sleep(EXEC_MOMENT));
    while text.len() < EXEC_CHUNK {
        tokio::select! {
            read = program.read_buf(&mut text) => if read? == 0 {
                break;
            },
            () = &mut moment => break,
        }
    }
    Ok(Some(text.freeze()))
}

/// Sends responses to `quorate exec`.
struct ResponseSender<'a> {
    http: Http,
    node: &'a str,
    call: Call,
    /// The number of keys with output.
    printed: u64,
}

impl ResponseSender<'_> {
    fn key(&self, word: Word, number: u64) -> String {
        self.call.key(self.node, word, number)
    }

    /// Sends output.
    async fn print(&mut self, text: Bytes) -> bool {
        self.printed += 1;
        self.say(Word::Prints, self.printed - 1, text).await
    }

    /// Writes a key. Returns `false` if nobody waits for it.
    async fn say(&self, word: Word, number: u64, value: Bytes) -> bool {
        let (key, session, world) = (self.key(word, number), &self.call.session, self.http.world());
        let held = PutOptions { when: When::Acquire(session.clone()), ..PutOptions::default() };
        let mut retry = Retry::new(world, "output of a remote command", limits::SYNC_RETRY).within(EXEC_TIMEOUT);
        loop {
            let error = match self.http.kv_put(&key, value.clone(), &held).await {
                Ok(done) => return done,
                Err(error) => error,
            };
            let gone = matches!(self.http.session_info(session).await, Ok(None));
            if gone || !retry.has_time() {
                tracing::warn!(%error, key, "cannot send the output of a remote command");
                return false;
            }
            retry.fail(error).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::real::shell::shell_command;

    #[test]
    fn a_job_says_what_is_run() {
        let job = |json: &str| decode::read::<Job>(json.as_bytes(), Unknown::Ignored).unwrap();
        let run = |json: &str| words(&job(json), shell_command).map(|(words, input)| (words.join(" "), input));
        let line = r#"{"Command": "echo a", "Args": null, "Script": null, "Wait": 2000000000}"#;
        assert_eq!(run(line), Ok(("/bin/sh -c echo a".into(), Bytes::new())));
        assert_eq!(run(r#"{"Command": "", "Args": ["echo", "a b"]}"#), Ok(("echo a b".into(), Bytes::new())));
        for (script, program) in [
            ("echo a\n", "/bin/sh /dev/fd/0"),
            ("#!/usr/bin/env -S python3 -u\n1", "/usr/bin/env -S python3 -u /dev/fd/0"),
            ("#! /bin/bash", "/bin/bash /dev/fd/0"),
        ] {
            let (words, input) = words(&Job::of_script(script.as_bytes()), shell_command).unwrap();
            assert_eq!((words.join(" "), &input[..]), (program.into(), script.as_bytes()));
        }
        assert!(run("{}").is_err() && run(r#"{"Script": "%"}"#).is_err());
    }
}
