//! `quorate lock PREFIX CHILD…`: runs a program while it holds a lock, and never longer.
//!
//! This process keeps the lock. A supervisor runs the program ([`supervise`]). It is a separate process that stops the
//! program before the lease ends, even if this process fails. The lock is never released while the program can still
//! run.
//!
//! Start with [`run`]. [`held`] is the lock or semaphore, and [`child_monitor`] watches the running program.

mod child_monitor;
mod held;

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;

use super::argv::go_bool;
use super::context::CliContext;
use super::http_flags::HttpFlags;
use crate::api::duration::GoDuration;
use crate::client::keeper::Loss;
use crate::world::real::Signals;
use crate::world::real::supervise::{self, Exit, Job, Margins};
use child_monitor::{ChildMonitor, ChildStopReason};
use held::{HeldLockOrSlot, LockOrSemaphore};

/// The exit code if the child fails, with `-child-exit-code`.
const CHILD_FAILED: u8 = 2;

/// Runs a program while holding a distributed lock
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate lock service/leader ./run.sh            runs on one host at a time\n  \
    quorate lock -n=3 pool ./worker                 runs up to three copies at a time\n  \
    quorate lock -timeout=10s -child-exit-code job './backup.sh && ./upload.sh'\n  \
    quorate lock -shell=false job rsync -a /data/ backup:/data/\n\n\
    The key of the lock is PREFIX/.lock. All commands with the same PREFIX need the same -n. \
    Before the lock can expire, CHILD gets SIGTERM and then SIGKILL, even if this command hangs or is killed. \
    On Windows CHILD gets Ctrl-Break in \
    place of SIGTERM (only console programs receive Ctrl-Break), and CHILD's subprocesses end with CHILD.\n\n\
    CHILD's environment has CONSUL_LOCK_HELD=true, QUORATE_LOCK_KEY, QUORATE_LOCK_SESSION and QUORATE_LOCK_FENCE \
    (the fencing token). CHILD inherits CONSUL_HTTP_TOKEN unless -context is given, but not the value of -token. When run by CHILD, \
    `quorate kv put`, `delete` and `import` are refused as soon as another session holds the lock.\n\n\
    Exits with 0 if CHILD has ended, with 2 if CHILD failed and -child-exit-code is set, and with 1 if the lock was not \
    acquired or was lost.")]
pub struct LockArgs {
    /// Exit with 2 if CHILD fails
    #[arg(long)]
    child_exit_code: bool,
    /// Only for compatibility with Consul; has no effect
    #[arg(long, default_value_t = 3, value_name = "NUMBER")]
    monitor_retry: u32,
    /// The number of commands that can hold the lock at the same time
    #[arg(long, default_value_t = 1, value_name = "NUMBER")]
    n: usize,
    /// A human-readable name for the session that holds the lock [default: quorate lock PREFIX]
    #[arg(long)]
    name: Option<String>,
    /// Pass this command's standard input to CHILD; CHILD cannot read from a terminal
    #[arg(long)]
    pass_stdin: bool,
    /// Run CHILD as a command line with $SHELL or /bin/sh, on Windows with cmd.exe
    #[arg(long, default_value = "true", value_name = "true|false", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", hide_possible_values = true, action = clap::ArgAction::Set,
        value_parser = |text: &str| go_bool(text).ok_or("use true or false"))]
    shell: bool,
    /// How long to wait for the lock [default: forever]
    #[arg(long, alias = "try", value_name = "DURATION")]
    timeout: Option<GoDuration>,
    /// If this host dies, another host gets the lock after this time. CHILD survives an agent outage shorter than a
    /// third of this time
    #[arg(long, default_value = "15s", value_name = "DURATION")]
    ttl: GoDuration,
    /// Print progress messages to standard error
    #[arg(long)]
    verbose: bool,
    /// The prefix of the lock's key
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,
    /// The program and its arguments
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    child: Vec<OsString>,
    #[command(flatten)]
    http: HttpFlags,
}

/// Takes the lock, runs the child, and releases the lock.
pub async fn run(cx: &mut CliContext, lock: LockArgs) -> anyhow::Result<ExitCode> {
    // Check the arguments.
    let prefix = lock.prefix.trim_matches('/');
    if prefix.is_empty() || lock.child.is_empty() {
        bail!("PREFIX and CHILD are missing: name the lock, and the program to run");
    }
    if lock.n == 0 {
        bail!("-n must be at least 1");
    }
    let ttl = lock.ttl.to_std().filter(|ttl| !ttl.is_zero()).context("-ttl must be above 0s")?;
    let max_wait = max_wait(&lock)?;
    let client = lock.http.client(cx).await?;
    let name = lock.name.clone().unwrap_or_else(|| format!("quorate lock {prefix}"));
    let wanted = LockOrSemaphore::new(&client, prefix, lock.n, &name, ttl);
    let mut signals = Signals::new().context("cannot listen for signals")?;

    // Wait for the lock, until a signal or the timeout.
    say(cx, &lock, format_args!("Waiting for the lock at {prefix}"))?;
    let mut signal = None;
    let interrupted = async { signal = Some(signals.next().await) };
    let Some(held) = wanted.acquire(max_wait, interrupted).await? else {
        if signal.is_some() {
            bail!("Stopped while waiting for the lock at {prefix}");
        }
        bail!("Did not get the lock at {prefix} within {:?}", max_wait.unwrap_or_default());
    };
    say(cx, &lock, format_args!("Holds {}{}", held.key(), fence(&held)))?;
    warn_of_weak_guarantees(cx, &held)?;

    // Run the child until it ends, or must be stopped.
    let job = job(cx, &lock, &held, ttl)?;
    let (exit, reason) = {
        let (err, verbose) = (&cx.err, lock.verbose);
        // If standard error is closed, the message is lost.
        let mut log = |what: String| {
            if verbose {
                let _ = writeln!(err, "{what}");
            }
        };
        match ChildMonitor::begin(cx.world.clone(), &held, job, &mut log) {
            Ok(monitor) => monitor.attend(&mut signals).await,
            Err(reason) => (None, Some(reason)),
        }
    };

    // Release the lock. If it is lost already, that is the error to report, and not a failed release.
    let was_held = match give_up(cx, &lock, &wanted, held, reason.as_ref()).await {
        Err(_) if matches!(reason, Some(ChildStopReason::Lost(_))) => false,
        outcome => outcome?,
    };
    exit_code(&lock, prefix, reason, exit, was_held)
}

/// How long to wait for the lock. `None` is forever, and so is a `-timeout` of zero.
fn max_wait(lock: &LockArgs) -> anyhow::Result<Option<Duration>> {
    let Some(timeout) = lock.timeout else { return Ok(None) };
    let timeout = timeout.to_std().context("-timeout must not be negative")?;
    Ok(if timeout.is_zero() { None } else { Some(timeout) })
}

/// Warns if the agent or this platform cannot ensure that the child runs only while the lock is held.
fn warn_of_weak_guarantees(cx: &mut CliContext, held: &HeldLockOrSlot) -> std::io::Result<()> {
    if !held.keeper().leased() {
        writeln!(
            cx.err,
            "Warning: this agent promises no leases and gives no fences, as Consul: the session can be ended before its time, and \
             writes of a holder that was paused are not refused"
        )?;
    }
    if let Some(caveat) = supervise::CAVEAT {
        writeln!(cx.err, "Warning: {caveat}")?;
    }
    Ok(())
}

/// Decides how the command ends. Trouble with the lock or the supervisor counts before the child's own exit.
fn exit_code(
    lock: &LockArgs,
    prefix: &str,
    reason: Option<ChildStopReason>,
    exit: Option<Exit>,
    was_held: bool,
) -> anyhow::Result<ExitCode> {
    match (reason, exit) {
        (Some(ChildStopReason::Lost(loss)), _) => bail!("Lost the lock at {prefix}: {loss}. CHILD was stopped"),
        (Some(ChildStopReason::Late(cause)), _) => {
            bail!(
                "Lost the lock at {prefix}: its lease was about to end, and was not renewed: {cause}. CHILD was stopped"
            )
        }
        (Some(ChildStopReason::Unsupervised), _) => bail!("The supervisor of CHILD was killed, so CHILD was too"),
        (Some(ChildStopReason::Unstarted(cause)), _) => bail!("Cannot run CHILD: {cause}"),
        (_, Some(Exit::Code(supervise::CANNOT_RUN))) if !lock.shell => bail!("CHILD was not run"),
        _ if !was_held => bail!("Lost the lock at {prefix} before CHILD ended: somebody has deleted or released it"),
        (_, Some(Exit::Code(0))) => Ok(ExitCode::SUCCESS),
        (_, Some(_)) if lock.child_exit_code => Ok(ExitCode::from(CHILD_FAILED)),
        _ => Ok(ExitCode::SUCCESS),
    }
}

fn fence(held: &HeldLockOrSlot) -> String {
    held.fence().map_or_else(String::new, |fence| format!(" under fence {fence}"))
}

fn say(cx: &mut CliContext, lock: &LockArgs, what: std::fmt::Arguments<'_>) -> std::io::Result<()> {
    if lock.verbose { writeln!(cx.err, "{what}") } else { Ok(()) }
}

fn job(cx: &CliContext, lock: &LockArgs, held: &HeldLockOrSlot, ttl: Duration) -> anyhow::Result<Job> {
    let mut vars = vec![
        ("CONSUL_LOCK_HELD", Some("true".to_string())),
        ("QUORATE_LOCK_KEY", Some(held.key())),
        ("QUORATE_LOCK_FENCE", held.fence().map(|fence| fence.to_string())),
        ("QUORATE_LOCK_SESSION", Some(held.keeper().session().to_string())),
    ];
    vars.extend(lock.http.variables(cx)?);
    let (words, shell, pass_stdin) = (lock.child.clone(), lock.shell, lock.pass_stdin);
    Ok(Job { words, shell, pass_stdin, vars, margins: Margins::of(ttl) })
}

/// Frees the lock after the child has ended, and removes its key if nobody else uses it. Returns whether it was held.
async fn give_up(
    cx: &mut CliContext,
    lock: &LockArgs,
    wanted: &LockOrSemaphore,
    held: HeldLockOrSlot,
    reason: Option<&ChildStopReason>,
) -> anyhow::Result<bool> {
    match reason {
        // The lease is over, and perhaps the agent does not respond.
        Some(ChildStopReason::Late(_) | ChildStopReason::Lost(Loss::RanOut(_))) => return Ok(false),
        // If the hold was revoked, the successor waits for this release, or else for the end of the lease.
        Some(ChildStopReason::Lost(Loss::Ended)) => return Ok(held.release().await.unwrap_or(false)),
        _ => {}
    }
    // Ask before the release whether the lock is still held. The release cannot tell, because it also returns `false`
    // if its request was repeated.
    let (key, was_held) = (held.key(), held.is_held().await);
    let released = held.release().await;
    let released =
        released.with_context(|| format!("{key} was not released; it becomes free when its session expires"))?;
    if released {
        say(cx, lock, format_args!("Released {key}"))?;
    }
    // If another client uses the key, or the agent does not respond, the key stays.
    if wanted.remove().await.unwrap_or(false) {
        say(cx, lock, format_args!("Deleted the key: nobody uses it"))?;
    }
    Ok(released || was_held.with_context(|| format!("cannot tell whether {key} was held to the end"))?)
}
