//! `quorate exec COMMAND…`: runs a command on many hosts, through their agents.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use serde_json::json;

use super::argv::go_bool;
use super::context::CliContext;
use super::http_flags::HttpFlags;
use crate::api::duration::GoDuration;
use crate::api::exec::{Call, EVENT, Job, PREFIX, Word};
use crate::api::session::Behavior;
use crate::client::http::Http;
use crate::client::keeper::{Keeper, KeeperOptions};
use crate::client::kv::{PutOptions, ReadOptions, When};
use crate::limits;

/// Runs a command on many hosts
///
/// Only agents configured with `disable_remote_exec = false` run the command. `quorate exec` prints the output of all
/// hosts. When `quorate exec` exits, the agents kill the command if it is still running.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate exec uptime\n  \
    quorate exec -service=web -tag=canary 'systemctl restart web'\n  \
    quorate exec -node='^db-' - <backup.sh           a script; its first line can name the interpreter\n\n\
    Exits with 0 if the command succeeded on all hosts that responded, and with 2 otherwise.")]
pub struct ExecArgs {
    /// Only nodes whose name matches this regular expression
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PATTERN")]
    node: String,
    /// Only nodes with a service whose name matches this regular expression
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PATTERN")]
    service: String,
    /// With -service: only if a tag of the service matches this regular expression
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PATTERN")]
    tag: String,
    /// Stop if no host responds for this long, or for twice as long while the command is running on a host
    #[arg(long, default_value = "2s", value_name = "DURATION")]
    wait: GoDuration,
    /// Wait this long before notifying the agents, because Consul agents may read the command from a lagging server
    #[arg(long, default_value = "0s", value_name = "DURATION")]
    wait_repl: GoDuration,
    /// Run the command with the agent's $SHELL or /bin/sh, on Windows with cmd.exe; if false, run the program directly
    #[arg(long, default_value = "true", value_name = "true|false", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", hide_possible_values = true, action = clap::ArgAction::Set,
        value_parser = |text: &str| go_bool(text).ok_or("use true or false"))]
    shell: bool,
    /// Store the command and its output under this key prefix
    #[arg(long, default_value = PREFIX, value_name = "KEY")]
    prefix: String,
    /// Print progress messages
    #[arg(long)]
    verbose: bool,
    /// The command; `-` reads a script from standard input
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
    #[command(flatten)]
    http: HttpFlags,
}

impl ExecArgs {
    fn job(&self, cx: &mut CliContext) -> anyhow::Result<Job> {
        let line = self.command.join(" ");
        let job = match (&*line, self.shell) {
            ("", _) => bail!("COMMAND is missing: what is to be run?"),
            ("-", false) => bail!("-shell=false: a script from standard input needs a shell"),
            ("-", true) => {
                let mut script = Vec::new();
                cx.input.by_ref().take(limits::MAX_VALUE as u64 + 1).read_to_end(&mut script)?;
                if script.len() > limits::MAX_VALUE {
                    bail!("the script has more than {} bytes: let it download its data", limits::MAX_VALUE);
                }
                if script.is_empty() {
                    bail!("standard input is empty: what is to be run?");
                }
                Job::of_script(&script)
            }
            (_, true) => Job { command: self.command.join(" "), ..Job::default() },
            (_, false) => Job { args: Some(self.command.clone()), ..Job::default() },
        };
        Ok(Job { wait: self.wait.0, ..job })
    }
}

pub async fn run(cx: &mut CliContext, exec: ExecArgs) -> anyhow::Result<ExitCode> {
    if !exec.tag.is_empty() && exec.service.is_empty() {
        bail!("-tag says which instances of a service are meant: name the service with -service");
    }
    let wait = exec.wait.to_std().filter(|wait| !wait.is_zero()).context("-wait must be above 0s")?;
    let pause = exec.wait_repl.to_std().context("-wait-repl must not be negative")?;
    let job = serde_json::to_vec(&exec.job(cx)?)?;
    let http = exec.http.client(cx).await?;
    let options = KeeperOptions { name: "quorate exec".into(), ttl: limits::LOCK_TTL, behavior: Behavior::Delete };
    let keeper = Keeper::start(&http, &options).await?;
    let call = Call { prefix: exec.prefix.clone(), session: keeper.session().to_string() };
    let (ended, world) = ((cx.ended)(), cx.world.clone());
    let executing = async {
        let held = PutOptions { when: When::Acquire(call.session.clone()), ..PutOptions::default() };
        if !http.kv_put(&call.job(), job.into(), &held).await? {
            bail!("the key {} is held by somebody else", call.job());
        }
        world.sleep(pause).await;
        let filters = [("node", &*exec.node), ("service", &*exec.service), ("tag", &*exec.tag)];
        let event = http.fire(EVENT, filters, serde_json::to_vec(&call)?.into()).await?;
        if exec.verbose {
            writeln!(cx.err, "Session {}, event {event}", call.session)?;
        }
        let (hosts, heard) = Default::default();
        ExecOutputReader { http: &http, call: &call, wait, verbose: exec.verbose, hosts, heard }.follow(cx).await
    };
    let outcome = tokio::select! {
        outcome = executing => outcome,
        () = ended => Err(anyhow::anyhow!("Stopped; what still runs is killed")),
    };
    // When the session ends, its keys are deleted, and the agents kill what still runs.
    let farewell = keeper.end().await;
    let code = outcome?;
    farewell?;
    Ok(code)
}

/// A host that runs the command, or has run it.
#[derive(Default)]
struct ExecHostState {
    /// The output after the last line break. `None` before the first output.
    line: Option<Vec<u8>>,
    code: Option<i64>,
}

/// Reads the output of all hosts.
struct ExecOutputReader<'a> {
    http: &'a Http,
    call: &'a Call,
    wait: Duration,
    verbose: bool,
    hosts: BTreeMap<String, ExecHostState>,
    /// The keys that were already read.
    heard: BTreeSet<String>,
}

impl ExecOutputReader<'_> {
    /// Prints the output until nothing more comes.
    async fn follow(mut self, cx: &mut CliContext) -> anyhow::Result<ExitCode> {
        let clock = cx.world.clock.clone();
        let (mut last, mut index) = (clock.now(), 0);
        loop {
            let running = self.hosts.values().filter(|host| host.code.is_none()).count();
            let timeout = if running > 0 { 2 * self.wait } else { self.wait };
            let left = timeout.saturating_sub(clock.now().since(last));
            if left.is_zero() {
                let all = self.hosts.len();
                let completed = all - running;
                let totals = json!({ "Completed": completed, "Acknowledged": all });
                cx.print_line(&totals, |out| writeln!(out, "{completed} / {all} node(s) completed / acknowledged"))?;
                ensure!(all > 0, "no host has answered: check the filters, and the agents' settings and tokens");
                let well = self.hosts.values().all(|host| host.code == Some(0));
                return Ok(if well { ExitCode::SUCCESS } else { ExitCode::from(2) });
            }
            let options = ReadOptions { index, wait: Some(left), ..ReadOptions::default() };
            let keys = self.http.kv_keys(&self.call.below(), "", &options).await?;
            index = keys.index;
            let mut new: Vec<(Word, String, String)> = Vec::new();
            for key in keys.data {
                if let Some((node, word)) = self.call.word(&key).filter(|_| !self.heard.contains(&key)) {
                    new.push((word, node.into(), key.clone()));
                    self.heard.insert(key);
                }
            }
            // Sorted, so that the output of a host comes before its end.
            new.sort();
            for (word, node, key) in new {
                last = clock.now();
                self.hear(cx, word, node, &key).await?;
            }
        }
    }

    async fn hear(&mut self, cx: &mut CliContext, word: Word, node: String, key: &str) -> anyhow::Result<()> {
        let said = match word {
            Word::Begins => Default::default(),
            Word::Prints | Word::Ended => match self.http.kv_get(key, &ReadOptions::default()).await?.data {
                Some(pair) => pair.value,
                None => return Ok(()),
            },
        };
        let host = self.hosts.entry(node.clone()).or_default();
        match word {
            Word::Begins if self.verbose => writeln!(cx.err, "==> {node}: acknowledged")?,
            Word::Prints if said.is_empty() && self.verbose => writeln!(cx.err, "==> {node}: still runs")?,
            Word::Prints if !said.is_empty() => {
                let text = [&host.line.take().unwrap_or_default()[..], &said[..]].concat();
                let mut lines: Vec<&[u8]> = text.split(|byte| *byte == b'\n').collect();
                host.line = lines.pop().map(<[u8]>::to_vec);
                lines.into_iter().try_for_each(|line| print(cx, &node, line))?;
            }
            Word::Ended => {
                // The text has an empty line after a last line break.
                let rest = host.line.take().filter(|line| !(line.is_empty() && cx.is_json()));
                rest.map_or(Ok(()), |line| print(cx, &node, &line))?;
                let code: Option<i64> = str::from_utf8(&said).ok().and_then(|code| code.parse().ok());
                let code = code.with_context(|| format!("{node} has ended with no exit code: {said:?}"))?;
                host.code = Some(code);
                let end = json!({ "Node": node, "ExitCode": code });
                cx.print_line(&end, |out| writeln!(out, "==> {node}: finished with exit code {code}"))?;
            }
            Word::Begins | Word::Prints => {}
        }
        Ok(())
    }
}

/// Prints a line of output with the name of its host.
fn print(cx: &mut CliContext, node: &str, line: &[u8]) -> std::io::Result<()> {
    cx.print_line(&json!({ "Node": node, "Output": String::from_utf8_lossy(line) }), |out| {
        write!(out, "    {node}: ")?;
        out.write_all(line)?;
        writeln!(out)
    })
}
