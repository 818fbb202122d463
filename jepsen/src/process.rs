//! The process of one node. It starts with a configuration file, and signals kill, pause and continue it.
//!
//! Its data is on the simulated disk of its machine. Its configuration and its logs are real files in the directory
//! `jepsen/` next to this program. They stay there until the next run.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;

use fuser::BackgroundSession;
use quorate::error::Error;
use quorate_sim::event;
use quorate_sim::node::{ProcessExit, SimNode};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::clock::Clocks;
use crate::disk;
use crate::network::Network;

/// Where disks are mounted. This is a private mount.
const DISKS: &str = "/run/disks";
/// The product prints this when it has started.
const RUNNING: &str = "==> quorate agent running!";

/// A node, and its process while there is one.
pub struct Process {
    /// The node, as the run knows it.
    pub node: Arc<SimNode>,
    clocks: Clocks,
    /// The directory of its configuration and its logs.
    files: PathBuf,
    /// Where its disk is mounted.
    disk: PathBuf,
    _mount: BackgroundSession,
    child: Option<Child>,
    paused: bool,
    /// Whether it has started, and the run knows it.
    serves: bool,
}

impl Process {
    /// Mounts the node's disk. No process runs yet.
    pub fn new(node: Arc<SimNode>, clock_jumps: bool) -> io::Result<Self> {
        let name = &node.machine.name;
        let files = std::env::current_exe()?.with_file_name("jepsen").join(name);
        if files.exists() {
            fs::remove_dir_all(&files)?;
        }
        fs::create_dir_all(&files)?;
        let disk = Path::new(DISKS).join(name);
        fs::create_dir_all(&disk)?;
        let mount = disk::mount(node.machine.disk.clone(), &disk)?;
        Ok(Process {
            clocks: Clocks::new(&files, clock_jumps)?,
            files,
            disk,
            _mount: mount,
            child: None,
            paused: false,
            serves: false,
            node,
        })
    }

    /// Starts a process, unless the node joins the cluster later.
    pub fn start(&mut self, network: &Network) -> io::Result<()> {
        if !self.node.enlisted() {
            return Ok(());
        }
        let name = &self.node.machine.name;
        network.turn_on(name, self.node.ip)?;
        let file = self.files.join("agent.json");
        write(&file, &self.configuration().to_string())?;
        let mut command = Command::new("ip");
        command.args(["netns", "exec", name]).arg(self.program()?).args(["agent", "-config-file"]).arg(file);
        self.clocks.follow(&self.node.machine.drift)?;
        self.clocks.give(&mut command);
        // Each start has its own files, so that nobody takes the output of an earlier process for its output.
        let output = |what: &str| File::create(self.files.join(format!("{what}{}", self.node.machine.boots() + 1)));
        command.stdin(Stdio::null()).stdout(output("log")?).stderr(output("errors")?);
        self.child = Some(command.spawn()?);
        (self.paused, self.serves) = (false, false);
        // This was for the process before it.
        self.node.take_stop();
        self.node.machine.starts();
        event!("start", "{name}");
        Ok(())
    }

    fn program(&self) -> io::Result<OsString> {
        let (variable, cure) = match self.node.is_old() {
            true => ("QUORATE_OLD", "an upgrade needs the path of an older version of quorate there"),
            false => ("QUORATE", "start this program with `cargo jepsen`"),
        };
        std::env::var_os(variable).ok_or_else(|| io::Error::other(format!("{variable} names no program: {cure}")))
    }

    fn configuration(&self) -> Value {
        let mut configuration = self.node.configuration();
        let data = configuration["data_dir"].as_str().unwrap_or_default().trim_start_matches('/').to_owned();
        configuration["data_dir"] = json!(self.disk.join(data));
        // The signal decides whether it leaves: see `step`.
        configuration["leave_on_terminate"] = json!(false);
        configuration["skip_leave_on_interrupt"] = json!(false);
        configuration
    }

    /// What the newest process has written.
    fn output(&self, what: &str) -> io::Result<String> {
        fs::read_to_string(self.files.join(format!("{what}{}", self.node.machine.boots())))
    }

    /// The first line in the logs of all its processes that says that a checkpoint has failed.
    pub fn failed_checkpoint(&self) -> Option<String> {
        (1..=self.node.machine.boots()).find_map(|start| {
            let log = fs::read_to_string(self.files.join(format!("log{start}"))).ok()?;
            log.lines().find(|line| line.contains("checkpoint failed")).map(String::from)
        })
    }

    /// Ends it at once.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // This fails only if the process has ended.
            let _ = child.kill();
            // A process cannot end while it waits for its disk.
            self.node.machine.disk.end_process();
            let _ = child.wait();
        }
    }

    /// Sends the signals that the run requests, and tells the run when the process has started or ended.
    pub fn step(&mut self) -> io::Result<()> {
        let Some(child) = &mut self.child else { return Ok(()) };
        if let Some(status) = child.try_wait()? {
            self.child = None;
            let exit = self.exit(status)?;
            self.node.ended(exit);
            return Ok(());
        }
        self.clocks.follow(&self.node.machine.drift)?;
        let pid = Pid::from_child(child);
        let paused = self.node.machine.gate.is_paused();
        if std::mem::replace(&mut self.paused, paused) != paused {
            kill_process(pid, if paused { Signal::STOP } else { Signal::CONT })?;
        }
        if let Some(leaves) = self.node.take_stop() {
            kill_process(pid, if leaves { Signal::INT } else { Signal::TERM })?;
        }
        if !self.serves && self.output("log")?.contains(RUNNING) {
            self.serves = true;
            self.node.serves();
        }
        Ok(())
    }

    /// How it ended. Only a process that fails writes errors.
    fn exit(&self, status: ExitStatus) -> io::Result<ProcessExit> {
        let errors = self.output("errors")?;
        Ok(match (errors.trim(), status.signal()) {
            ("", None) if status.success() => ProcessExit::Left,
            ("", None) => ProcessExit::Stopped,
            // The run has told it to stop, and it did not listen for signals yet.
            ("", Some(signal)) if [Signal::TERM, Signal::INT].map(Signal::as_raw).contains(&signal) => {
                ProcessExit::Stopped
            }
            ("", Some(_)) => ProcessExit::Failed(Error::Operator(status.to_string())),
            (errors, _) => ProcessExit::Failed(Error::Operator(errors.into())),
        })
    }
}

#[expect(clippy::disallowed_methods, reason = "a real process reads this file")]
fn write(path: &Path, text: &str) -> io::Result<()> {
    fs::write(path, text)
}
