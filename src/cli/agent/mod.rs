//! `quorate agent`: runs a node until a signal or an error ends it.
//!
//! The exit codes are Consul's: 0 if the node has left its cluster, and 1 if it stopped without leaving, or failed. By
//! default a server does not leave, so that it can come back. Under systemd, failures have their own codes (`service`).

mod banner;
pub mod flags;
mod output;
mod owner;
mod service;

use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use quorate_agent::config::load::load_config;
use quorate_agent::config::{Config, FlagValue, Flags};
use quorate_agent::telemetry::log::{self, Logs};
use quorate_node::node::preflight::is_mistake;
use quorate_node::node::{Ask, Event, Node, start_in};
use quorate_world::world::real::systemd;
use quorate_world::world::scoped::cap_memory;
use tracing::{error, info, warn};

use self::service::{FatalConfigError, SystemdStatusLine};
use super::context::CliContext;
use crate::error::Error;
use crate::limits;
use crate::world::real::process::{
    LogOutput, discard_unused_signals, notify_ready, own_pid, raise_open_files, reap_orphans,
};
use crate::world::real::{Signal, Signals};
use crate::world::{ProblemKind, World};

/// How long an agent waits for its first certificate before it tells systemd that it is ready.
const ENROLLMENT_READY: Duration = Duration::from_secs(30);

/// Unlike other variables, it counts even if it is empty, so that the configuration can refuse it.
pub(super) const JOIN_TOKEN: &str = "QUORATE_JOIN_TOKEN";

/// Runs a server or a client agent
///
/// Three or five servers store the data and replicate it with Raft. Every other host can run a client agent (no -server
/// flag), which joins the cluster, runs the health checks of its host, and forwards the requests of local programs to
/// the servers.
///
/// Settings come from configuration files (JSON or HCL, compatible with Consul's) and from flags. A flag overrides the
/// value in a file. If the setting is a list, the flag appends to the list.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate agent -dev                                     a server in memory, to try quorate\n  \
    quorate agent -init -data-dir /var/lib/quorate         the first server of a secure cluster\n  \
    QUORATE_JOIN_TOKEN=TOKEN quorate agent -data-dir /var/lib/quorate        any other host\n  \
    quorate agent -config-dir /etc/quorate.d\n\n\
    Signals: HUP reloads the configuration. INT and TERM stop the agent gracefully, or immediately if sent twice.")]
pub struct AgentArgs {
    #[command(flatten)]
    flags: flags::AgentFlags,
}

pub async fn run(cx: &mut CliContext, agent: AgentArgs) -> anyhow::Result<ExitCode> {
    match Box::pin(configure_and_live(cx, agent)).await {
        Err(error) if systemd::is_service() => {
            super::report(cx, &error);
            Ok(service::failure(&error))
        }
        ended => ended,
    }
}

/// The exit code after a wrong command line.
pub(super) fn usage_failure() -> ExitCode {
    if systemd::is_service() { service::wrong_flags() } else { ExitCode::FAILURE }
}

async fn configure_and_live(cx: &mut CliContext, agent: AgentArgs) -> anyhow::Result<ExitCode> {
    let world = cx.world.clone();
    let mut flags = agent.flags.0;
    // In the lowest layer, so that files and flags override it.
    let variable = |token: String| FlagValue { flag: JOIN_TOKEN, key: "join_token", value: token.into() };
    flags.lists.extend((cx.var)(JOIN_TOKEN).map(variable));
    let mut signals = Signals::new().context("cannot listen for signals")?;
    discard_unused_signals().context("cannot listen for signals")?;
    reap_orphans().context("cannot listen for signals")?;
    let config = tokio::select! {
        loaded = load_config(&world, &flags) => match loaded {
            Ok(config) => config,
            Err(error) if error.may_pass() => return Err(error.into()),
            Err(error) => return Err(FatalConfigError(error).into()),
        },
        _ = signals.next_stop() => return Ok(ExitCode::FAILURE),
    };
    // Before the first file is created, which can be that of the log.
    let owner_warning = owner::check(cx, &config).await?;
    let stdout = LogOutput::start(std::io::stdout()).context("cannot start the thread of the log")?;
    let (outputs, warnings) = output::LogOutputs::open(&world, stdout, &config.log_targets).await;
    let (subscriber, logs) =
        log::logger(log::level(config.log_level), config.log_json, world.clock.clone(), outputs.clone());
    tracing::subscriber::set_global_default(subscriber).context("a logger is running already")?;
    warnings.iter().chain(&owner_warning).for_each(|warning| tracing::warn!("{warning}"));
    let ended = Box::pin(live(cx, flags, config, logs, signals)).await;
    outputs.flush(&world).await;
    // A last flush would wait for a reader that has stalled.
    cx.out = Box::new(std::io::sink());
    ended
}

/// Starts the node, serves, and stops it.
async fn live(
    cx: &mut CliContext,
    flags: Flags,
    config: Config,
    logs: Logs,
    mut signals: Signals,
) -> anyhow::Result<ExitCode> {
    let world = cx.world.clone();
    writeln!(cx.out, "==> Starting quorate agent...")?;
    cx.out.flush()?;
    for warning in &config.warnings {
        warn!(target: "quorate::agent", "{warning}");
    }
    if let Err(error) = raise_open_files() {
        warn!(target: "quorate::agent", %error, "cannot raise the limit of open files");
    }
    // The node has this process for itself, so its backstop may compare the whole process with `limits.memory`.
    let process = config.memory.map_or_else(|| world.clone(), |limit| cap_memory(&world, limit)).with_problems();
    let problems = process.problems();
    let start = start_in(process, config.clone());
    let mut node = tokio::select! {
        started = start => match started {
            Ok(node) => node,
            Err(error) if is_mistake(&world, &config, &error).await => return Err(FatalConfigError(error).into()),
            Err(error) => return Err(owner::explain(&config, error)),
        },
        never = service::follow_start(&world, &problems) => match never {},
        signal = signals.next_stop() => {
            info!(target: "quorate::agent", ?signal, "caught a signal while starting");
            return Ok(ExitCode::FAILURE);
        }
    };
    if let Some(path) = &config.pid_file
        && let Err(error) = write_pid(&world, path).await
    {
        node.shutdown().await;
        return Err(error).with_context(|| format!("cannot write pid_file {}", path.display()));
    }
    cx.out.write_all(banner::banner(&config, &node).as_bytes())?;
    cx.out.flush()?;

    let ended = match serve(&world, &flags, config.clone(), &logs, &mut signals, &mut node).await {
        ExitReason::Failed(error) => {
            error!(target: "quorate::agent", %error, "the node has failed");
            Err(anyhow::Error::new(error).context("the node has failed"))
        }
        ExitReason::Left => {
            node.shutdown().await;
            info!(target: "quorate::agent", "has left and stopped");
            SystemdStatusLine::default().set("Has left the cluster".into());
            Ok(ExitCode::SUCCESS)
        }
        ExitReason::Signal(signal) => Ok(stop(&world, &config, signal, &mut signals, node).await),
    };
    if let Some(path) = &config.pid_file
        && let Err(error) = world.disk.remove(path).await
    {
        warn!(target: "quorate::agent", %error, path = %path.display(), "cannot remove pid_file");
    }
    ended
}

/// Why a node has stopped.
enum ExitReason {
    Failed(Error),
    /// It has left its cluster at the request of a client.
    Left,
    Signal(Signal),
}

/// Handles reloads, requests to leave and signals until the node must stop. It also tells systemd when the node is
/// ready, and its status.
async fn serve(
    world: &World,
    flags: &Flags,
    mut config: Config,
    logs: &Logs,
    signals: &mut Signals,
    node: &mut Node,
) -> ExitReason {
    let (mut ready, started) = (false, world.clock.now());
    let mut status = SystemdStatusLine::default();
    loop {
        let is_enrolling = || node.is_enrolling() && world.clock.now().since(started) < ENROLLMENT_READY;
        if !ready && !node.is_joining() && !is_enrolling() {
            ready = true;
            if let Err(error) = notify_ready() {
                warn!(target: "quorate::agent", %error, "cannot tell NOTIFY_SOCKET that this agent is ready");
            }
        }
        if systemd::is_service() && (ready || world.clock.now().since(started) >= limits::SERVICE_STATUS) {
            status.set(service::describe(node));
        }
        tokio::select! {
            () = world.sleep(limits::FORWARD_RETRY), if !ready => {}
            () = world.sleep(limits::SERVICE_STATUS), if systemd::is_service() => {}
            event = node.next() => match event {
                Event::Failed(error) => return ExitReason::Failed(error),
                Event::Asked(Ask::Reload(responder)) => {
                    drop(responder.send(reload(world, flags, &mut config, logs, node).await));
                }
                Event::Asked(Ask::Leave(responder)) => {
                    let left = node.leave().await;
                    let done = left.is_ok();
                    let _ = responder.send(left);
                    if done {
                        return ExitReason::Left;
                    }
                }
                Event::Asked(Ask::Logs(responder)) => drop(responder.send(logs.clone())),
            },
            signal = signals.next() => match signal {
                Signal::Hangup => drop(reload(world, flags, &mut config, logs, node).await),
                Signal::Interrupt | Signal::Terminate => return ExitReason::Signal(signal),
            },
        }
    }
}

/// Reads the configuration again and applies what can change while the node runs. If there is a mistake, nothing
/// changes.
async fn reload(world: &World, flags: &Flags, config: &mut Config, logs: &Logs, node: &Node) -> Result<(), Error> {
    let read = async {
        let new = Config::load(world, flags).await?;
        node.reload(&new).await?;
        Ok(new)
    };
    let outcome: Result<Config, Error> = read.await;
    node.problems().observe(ProblemKind::ReloadFailed, "configuration", &outcome);
    let new = outcome
        .inspect_err(|error| error!(target: "quorate::agent", %error, "cannot reload, the old configuration stays"))?;
    logs.set_level(log::level(new.log_level));
    for warning in new.warnings.iter().filter(|warning| !config.warnings.contains(warning)) {
        warn!(target: "quorate::agent", "{warning}");
    }
    let changed = config.changed_keys(&new);
    if changed.is_empty() {
        info!(target: "quorate::agent", "reloaded the configuration, nothing has changed");
    }
    let (live, waiting): (Vec<_>, Vec<_>) = changed.into_iter().partition(|key| Config::is_live(key));
    for key in live {
        info!(target: "quorate::agent", key, "reloaded");
    }
    let cause = "changed, but takes effect only after a restart";
    node.problems().replace(ProblemKind::RestartNeeded, waiting.into_iter().map(|key| (key, cause.into())));
    // Changes that need a restart are reported at each reload until the restart.
    config.take_over(&new);
    config.warnings = new.warnings;
    Ok(())
}

/// Stops the node. Gives up after a second signal, or after [`limits::LEAVE_WAIT`].
async fn stop(world: &World, config: &Config, signal: Signal, signals: &mut Signals, node: Node) -> ExitCode {
    let leaves = match signal {
        Signal::Interrupt => !config.skip_leave_on_interrupt,
        _ => config.leave_on_terminate,
    };
    let name = if signal == Signal::Interrupt { "interrupt" } else { "terminate" };
    info!(target: "quorate::agent", signal = name, leaves, "caught a signal, stopping");
    let mut status = SystemdStatusLine::default();
    status.set(if leaves { "Leaves the cluster" } else { "Stops, and stays a member" }.into());
    let left = tokio::select! {
        done = world.timeout(limits::LEAVE_WAIT, end(node, leaves)) => {
            let Some(left) = done else {
                error!(target: "quorate::agent", "did not stop within {:?}, ending at once", limits::LEAVE_WAIT);
                return ExitCode::FAILURE;
            };
            left
        }
        _ = signals.next_stop() => {
            warn!(target: "quorate::agent", "caught a second signal, ending at once");
            return ExitCode::FAILURE;
        }
    };
    info!(target: "quorate::agent", "stopped");
    status.set(if left { "Has left the cluster" } else { "Has stopped, and stays a member" }.into());
    if left { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Stops the node, and leaves the cluster first if `leaves` is set. Returns whether it has left.
async fn end(node: Node, leaves: bool) -> bool {
    let left = if leaves { node.leave().await } else { Ok(()) };
    if let Err(error) = &left {
        warn!(target: "quorate::agent", %error, "could not leave the cluster; remove this server with operator raft remove-peer");
    }
    node.shutdown().await;
    leaves && left.is_ok()
}

/// Writes this process's id to a new file. It first removes any file that a dead process has left there.
async fn write_pid(world: &World, path: &Path) -> io::Result<()> {
    match world.disk.remove(path).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let file = world.disk.create_shared(path).await?;
    file.write_at(0, format!("{}\n", own_pid()).into_bytes()).await
}
