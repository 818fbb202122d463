//! What the agent tells systemd: a line for `systemctl status`, and by its exit code whether a restart can help.

use std::cmp::Reverse;
use std::convert::Infallible;
use std::fmt;
use std::process::ExitCode;

use quorate_node::node::Node;
use quorate_world::world::problems::StartupWait;
use quorate_world::world::real::systemd;

use crate::error::Error;
use crate::limits;
use crate::world::{Problems, Severity, World};

/// From sysexits.h, so systemd shows their names. `packaging/quorate.service` restarts the agent after the first.
const EX_UNAVAILABLE: u8 = 69;
const EX_CONFIG: u8 = 78;

/// An error that every further start with this configuration would have too.
#[derive(Debug)]
pub struct FatalConfigError(pub Error);

impl fmt::Display for FatalConfigError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

impl std::error::Error for FatalConfigError {}

/// Shows why a service ends, and returns its exit code. That cannot be 1, with which a server also stops normally.
pub fn failure(error: &anyhow::Error) -> ExitCode {
    SystemdStatusLine::default().set(format!("Failed: {error:#}"));
    ExitCode::from(if error.is::<FatalConfigError>() { EX_CONFIG } else { EX_UNAVAILABLE })
}

pub fn wrong_flags() -> ExitCode {
    SystemdStatusLine::default().set("Failed: the command line is wrong".into());
    ExitCode::from(EX_CONFIG)
}

/// The last line that systemd has got.
#[derive(Default)]
pub struct SystemdStatusLine(String);

impl SystemdStatusLine {
    /// If systemd is busy, the next call tries again.
    pub fn set(&mut self, status: String) {
        if status != self.0 && systemd::notify_status(&status).is_ok() {
            self.0 = status;
        }
    }
}

/// Shows what holds up a slow start.
pub async fn follow_start(world: &World, problems: &Problems) -> Infallible {
    let mut status = SystemdStatusLine::default();
    loop {
        world.sleep(limits::SERVICE_STATUS).await;
        status.set(problems.startup_wait().map_or("Loads its data".into(), |wait| format!("Waits for {wait}")));
    }
}

/// The role of a running node, and its worst problem.
pub fn describe(node: &Node) -> String {
    let role = match node.store().map(|store| (store.metrics().raft, store.leader())) {
        _ if node.is_joining() => "Looks for the other agents".into(),
        _ if node.is_enrolling() => "Waits for its first certificate".into(),
        None => "Client agent".into(),
        Some((raft, _)) if raft.knows_leader && raft.leads => "Server, the leader".into(),
        Some((raft, Some(leader))) if raft.knows_leader => format!("Server, follows {leader}"),
        Some(_) => "Server, waits for a leader".into(),
    };
    let problems = Vec::from_iter(node.problems().list().into_iter().filter(|problem| !problem.is_transient));
    // Errors come first. Of equally severe problems, the newest is the most likely reason to look here.
    let worst =
        problems.iter().max_by_key(|problem| (problem.kind.severity() == Severity::Error, Reverse(problem.age)));
    let Some(worst) = worst else { return role };
    let others =
        if problems.len() > 1 { format!(" (quorate doctor lists all {})", problems.len()) } else { String::new() };
    format!("{role}. Problem: {} ({}): {}{others}", worst.kind.summary(), worst.subject, worst.cause)
}
