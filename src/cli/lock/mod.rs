//! `quorate lock PREFIX CHILD…`: runs a program while it holds a lock, and never longer.
//!
//! This process keeps the lock. A supervisor runs the program ([`supervise`]). It is a separate process that stops the
//! program before the lease ends, even if this process fails. The lock is never released while the program can still
//! run.
//!
//! Start with [`run`]. [`held`] is the lock or semaphore, and [`child_monitor`] watches the running program.
//! [`periodic`] keeps the record of a job with `-every`, and [`due`] decides whether that job runs.

mod child_monitor;
mod due;
mod held;
mod periodic;

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;

use super::argv::go_bool;
use super::context::CliContext;
use super::http_flags::HttpFlags;
use crate::api::duration::GoDuration;
use crate::client::keeper::Loss;
use crate::error::Error;
use crate::world::World;
use crate::world::real::Signals;
use crate::world::real::supervise::{self, Exit, Job, Margins};
use child_monitor::{ChildMonitor, ChildStopReason, describe_exit};
use held::{HeldLockOrSlot, LockOrSemaphore};
use periodic::{PeriodicJob, describe_skip};

/// The exit code if the child fails, with `-child-exit-code` or `-every`.
const CHILD_FAILED: u8 = 2;
/// How long a signal that was sent to this process can take to arrive in [`Signals`].
const SIGNAL_DELAY: Duration = Duration::from_millis(20);
/// How often a command says again that its instance cannot lead.
const UNFIT_REPORT: Duration = Duration::from_secs(60);

/// Runs a program while holding a distributed lock
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate lock service/leader ./run.sh            runs on one host at a time\n  \
    quorate lock -n=3 pool ./worker                 runs up to three copies at a time\n  \
    quorate lock -every=24h report ./report.sh      runs once a day, from the crontabs of all hosts\n  \
    quorate lock -service=db1 db ./primary.sh       makes the instance db1 leader.db.service.consul\n  \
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
    acquired or was lost. With -every, it exits with 0 only if CHILD was skipped, or has succeeded and that is recorded. \
    It then exits with 2 if CHILD failed, and with 1 in all other cases, such as a signal or a wrong clock.")]
pub struct LockArgs {
    /// Exit with 2 if CHILD fails
    #[arg(long)]
    child_exit_code: bool,
    /// Run CHILD once in this period, on whichever host is first: skip it if the command of its last successful run
    /// started less than half the period before this one, or later. Implies -child-exit-code
    #[arg(long, value_name = "PERIOD")]
    every: Option<GoDuration>,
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
    /// Give the agent's service instance with this id the tag "leader" while the lock is held. The command waits
    /// while the instance is unhealthy or missing, and loses the lock if it becomes so. Needs service:write
    #[arg(long, value_name = "ID")]
    service: Option<String>,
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
    let periodic = lock.every.map(|every| PeriodicJob::begin(&cx.world, every)).transpose()?;
    lock.check()?;
    let prefix = lock.prefix();
    let ttl = lock.ttl.to_std().filter(|ttl| !ttl.is_zero()).context("-ttl must be above 0s")?;
    let max_wait = max_wait(&lock)?;
    let client = lock.http.client(cx).await?;
    let name = lock.name.clone().unwrap_or_else(|| format!("quorate lock {prefix}"));
    let mut wanted = LockOrSemaphore::new(&client, prefix, lock.n, &name, ttl);
    if let Some(id) = &lock.service {
        wanted = wanted.for_instance(id, report_unfit(cx));
    }
    let mut signals = Signals::new().context("cannot listen for signals")?;

    // Wait for the lock, until a signal or the timeout.
    say(cx, &lock, format_args!("Waiting for the lock at {prefix}"))?;
    let held = acquire(&cx.world, &lock, &wanted, periodic.as_ref(), max_wait, &mut signals).await?;
    say(cx, &lock, format_args!("Holds {}{}", held.key(), fence(&held)))?;
    warn_of_weak_guarantees(cx, &held)?;

    // A periodic job needs more steps before and after the child. Only then may the next host get the lock.
    let job = job(cx, &lock, &held, ttl)?;
    if let Some(periodic) = &periodic {
        let mut reason = None;
        let outcome = run_if_due(cx, &lock, periodic, &held, job, &mut signals, &mut reason).await;
        // The outcome is settled, and a failed release only delays the next host.
        if let Err(error) = give_up(cx, &lock, &wanted, held, reason.as_ref()).await {
            cx.warn(&format!("{error:#}"));
        }
        return outcome;
    }
    let (exit, reason) = run_child(cx, &lock, &held, job, &mut signals).await;

    // Release the lock. If it is lost already, that is the error to report, and not a failed release.
    let was_held = match give_up(cx, &lock, &wanted, held, reason.as_ref()).await {
        Err(_) if matches!(reason, Some(ChildStopReason::Lost(_))) => false,
        outcome => outcome?,
    };
    check_supervision(&lock, reason.as_ref(), exit)?;
    if !was_held {
        bail!("Lost the lock at {prefix} before CHILD ended: somebody has deleted or released it");
    }
    let has_failed = exit.is_some_and(|exit| exit != Exit::Code(0));
    Ok(if has_failed && lock.child_exit_code { ExitCode::from(CHILD_FAILED) } else { ExitCode::SUCCESS })
}

impl LockArgs {
    fn prefix(&self) -> &str {
        self.prefix.trim_matches('/')
    }

    /// Refuses missing arguments, and flags that do not fit together.
    fn check(&self) -> anyhow::Result<()> {
        // A blank CHILD may be an unset variable. It would succeed, and so keep all hosts from running a periodic job.
        if self.prefix().is_empty() || self.child.iter().all(|word| word.to_string_lossy().trim().is_empty()) {
            bail!("PREFIX and CHILD are missing: name the lock, and the program to run");
        }
        if self.n == 0 {
            bail!("-n must be at least 1");
        }
        if self.n > 1 && self.every.is_some() {
            bail!("-every runs a job on only one host: leave out -n");
        }
        if self.n > 1 && self.service.is_some() {
            bail!("-service elects only one leader: leave out -n");
        }
        if self.service.as_deref() == Some("") {
            bail!("-service is empty: give the id of a service instance at this agent");
        }
        Ok(())
    }
}

/// Says why the instance of `-service` has to wait. The request is repeated often, so it says that only now and then.
fn report_unfit(cx: &CliContext) -> impl Fn(&Error) + Send + Sync + use<> {
    let (err, world, next_report) = (cx.err.clone(), cx.world.clone(), AtomicU64::new(0));
    move |refusal: &Error| {
        let now = world.clock.now();
        if now.0 >= next_report.load(Relaxed) {
            next_report.store((now + UNFIT_REPORT).0, Relaxed);
            // If standard error is closed, the message is lost.
            let _ = writeln!(err, "Waiting for the instance of -service: {refusal}");
        }
    }
}

/// Waits for the lock. Fails after a signal or the timeout.
async fn acquire(
    world: &World,
    lock: &LockArgs,
    wanted: &LockOrSemaphore,
    periodic: Option<&PeriodicJob>,
    max_wait: Option<Duration>,
    signals: &mut Signals,
) -> anyhow::Result<HeldLockOrSlot> {
    let stopped = format!("Stopped while waiting for the lock at {}", lock.prefix());
    let timed_out = format!("Did not get the lock at {} within {:?}", lock.prefix(), max_wait.unwrap_or_default());
    let mut wait_left = max_wait;
    if let Some(periodic) = periodic {
        let start = world.clock.now();
        tokio::select! {
            biased;
            _ = signals.next() => bail!(stopped),
            checked = periodic.check(wanted.lock(), max_wait) => checked?,
        }
        wait_left = max_wait.map(|max_wait| max_wait.saturating_sub(world.clock.now().since(start)));
    }
    let mut signal = None;
    let interrupted = async { signal = Some(signals.next().await) };
    match wanted.acquire(wait_left, interrupted).await {
        Ok(Some(held)) => Ok(held),
        Ok(None) if signal.is_some() => bail!(stopped),
        Ok(None) => bail!(timed_out),
        // The instance was unfit to lead until the end of the wait.
        Err(error) if lock.service.is_some() && error.http_status() == Some(409) => Err(error).context(timed_out),
        Err(error) => Err(error.into()),
    }
}

/// Runs the child until it ends, or must be stopped. Returns its exit, if that is known, and why it was stopped.
async fn run_child(
    cx: &mut CliContext,
    lock: &LockArgs,
    held: &HeldLockOrSlot,
    job: Job,
    signals: &mut Signals,
) -> (Option<Exit>, Option<ChildStopReason>) {
    let (err, verbose) = (&cx.err, lock.verbose);
    // If standard error is closed, the message is lost.
    let mut log = |what: String| {
        if verbose {
            let _ = writeln!(err, "{what}");
        }
    };
    match ChildMonitor::begin(cx.world.clone(), held, job, &mut log) {
        Ok(monitor) => monitor.attend(signals).await,
        Err(reason) => (None, Some(reason)),
    }
}

/// Skips the child of a periodic job, or runs it and records its success. Only those two outcomes exit with 0. It sets
/// `reason` if the child was stopped.
async fn run_if_due(
    cx: &mut CliContext,
    lock: &LockArgs,
    periodic: &PeriodicJob,
    held: &HeldLockOrSlot,
    job: Job,
    signals: &mut Signals,
    reason: &mut Option<ChildStopReason>,
) -> anyhow::Result<ExitCode> {
    // Read the record again, because the previous holder may have written it.
    let done_by = tokio::select! {
        biased;
        _ = signals.next() => bail!("Stopped before CHILD was run"),
        done_by = periodic.done_by(held.guard()) => done_by?,
    };
    if let Some(last) = done_by {
        writeln!(cx.err, "{}", describe_skip(&last))?;
        return Ok(ExitCode::SUCCESS);
    }

    let exit;
    (exit, *reason) = run_child(cx, lock, held, job, signals).await;
    check_supervision(lock, reason.as_ref(), exit)?;

    // A child that is told to stop can exit with 0, although its work is not done. systemd signals all processes at once,
    // so the child can even end before this process has seen its own signal.
    if reason.is_some() || cx.world.timeout(SIGNAL_DELAY, signals.next()).await.is_some() {
        bail!("Stopped by a signal while CHILD ran. This run does not count, so the job may run again");
    }
    let exit = exit.context("The end of CHILD is unknown. This run does not count, so the job may run again")?;
    if exit != Exit::Code(0) {
        writeln!(cx.err, "CHILD has failed: {}. The job is still due", describe_exit(exit))?;
        return Ok(ExitCode::from(CHILD_FAILED));
    }
    periodic.record(held.guard(), signals).await?;
    say(cx, lock, format_args!("Recorded the successful run"))?;
    Ok(ExitCode::SUCCESS)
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

/// Fails after trouble with the lock or the supervisor, which counts before the child's own exit.
fn check_supervision(lock: &LockArgs, reason: Option<&ChildStopReason>, exit: Option<Exit>) -> anyhow::Result<()> {
    let prefix = lock.prefix();
    match (reason, exit) {
        (Some(ChildStopReason::Lost(Loss::Ended)), _) if let Some(id) = &lock.service => bail!(
            "Lost the lock at {prefix}: the instance {id:?} is unhealthy or gone, or its session was ended. \
             CHILD was stopped"
        ),
        (Some(ChildStopReason::Lost(loss)), _) => bail!("Lost the lock at {prefix}: {loss}. CHILD was stopped"),
        (Some(ChildStopReason::Late(cause)), _) => {
            bail!(
                "Lost the lock at {prefix}: its lease was about to end, and was not renewed: {cause}. CHILD was stopped"
            )
        }
        (Some(ChildStopReason::Unsupervised), _) => bail!("The supervisor of CHILD was killed, so CHILD was too"),
        (Some(ChildStopReason::Unstarted(cause)), _) => bail!("Cannot run CHILD: {cause}"),
        (_, Some(Exit::Code(supervise::CANNOT_RUN))) if !lock.shell => bail!("CHILD was not run"),
        _ => Ok(()),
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
    // If another client uses the key, or the agent does not respond, the key stays. So does that of a service, whose
    // election would end with it.
    if lock.service.is_none() && wanted.remove().await.unwrap_or(false) {
        say(cx, lock, format_args!("Deleted the key: nobody uses it"))?;
    }
    Ok(released || was_held.with_context(|| format!("cannot tell whether {key} was held to the end"))?)
}
