//! The engine of `cargo jepsen`. It runs the simulator's scenes with real processes, in real time.
//!
//! Each node is a process of the product ([`process`]). It has its own network namespace, whose packets pass through
//! this program ([`network`]), and a simulated disk, which this program mounts ([`disk`]). Its clocks are wrong
//! ([`clock`]). The clients are tasks of this program with real sockets ([`sockets`]).
//! Scenes, clients, faults and checkers are those of the other engines.
//!
//! The same seed draws the same clients and faults, but two runs are never equal.
//!
//! Only `cargo jepsen` can start this program. It gives the program new namespaces. When the program ends, however it
//! ends, the kernel ends everything in them.

mod clock;
mod disk;
mod network;
mod process;
mod sockets;

use std::cell::Cell;
use std::io;
use std::net::IpAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate::world::{Abort, BoxTask, Sleep};
use quorate_sim::nemesis::FaultKind;
use quorate_sim::run::cluster::HostControl;
use quorate_sim::run::engine::Engine;
use quorate_sim::run::stage::RunStage;
use quorate_sim::scene::scenario::{JEPSEN, Scenario};
use quorate_sim::scene::{Scene, SceneOptions, lasting};
use quorate_sim::trace;
use quorate_sim::world::primitives::{Primitives, Time};
use quorate_sim::world::wires::SimConnections;
use rustix::mount::{MountFlags, mount};
use tokio::signal::unix::{SignalKind, signal};

use crate::network::Network;
use crate::process::Process;
use crate::sockets::Sockets;

/// How long faults happen if nobody says so.
const SPAN: Duration = Duration::from_secs(60);

/// Faults that this engine cannot make: it cannot reach the tasks, memory and checkpoint of a real process, and
/// the kernel keeps its connections.
const IMPOSSIBLE: &[FaultKind] = &[
    FaultKind::Call,
    FaultKind::Point,
    FaultKind::Slow,
    FaultKind::Late,
    FaultKind::Memory,
    FaultKind::Checkpoint,
    FaultKind::Reset,
    FaultKind::Trap,
];

/// Faults after which a checkpoint may fail.
const BAD_DISKS: &[FaultKind] =
    &[FaultKind::Eio, FaultKind::Fsync, FaultKind::Full, FaultKind::Rot, FaultKind::Misdirect];

fn main() -> ExitCode {
    if let Err(error) = prepare() {
        eprintln!("cargo jepsen: {error}");
        return ExitCode::from(2);
    }
    quorate_sim::cli::main::<Real>()
}

/// Prepares the namespaces in which `cargo jepsen` has started this program.
fn prepare() -> io::Result<()> {
    if std::process::id() != 1 {
        return Err(io::Error::other("start this program with `cargo jepsen`, which gives it namespaces of its own"));
    }
    // `ip` keeps the names of network namespaces there. This mount is private.
    mount("none", "/run", "tmpfs", MountFlags::empty(), None)?;
    network::ip("link set lo up")?;
    end_on_signals()
}

/// Ends this program at SIGINT and SIGTERM. The kernel does not do that for the first process of a namespace.
#[expect(clippy::disallowed_methods, reason = "a thread beside the runs, outside of every world")]
fn end_on_signals() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    std::thread::spawn(move || {
        runtime.block_on(async {
            let (Ok(mut interrupt), Ok(mut terminate)) =
                (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
            else {
                return;
            };
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
            eprintln!("\ncargo jepsen: stopped");
            std::process::exit(130);
        });
    });
    Ok(())
}

thread_local! {
    /// When this thread's run began.
    static BEGAN: Cell<Option<Instant>> = const { Cell::new(None) };
}

struct Real;

impl Engine for Real {
    const NAME: &'static str = "real";
    // More would compete for this machine's time.
    const JOBS: usize = 1;

    fn adapt(options: &mut SceneOptions) {
        options.scenario = options.scenario.or_else(|| Scenario::find(JEPSEN).ok());
        options.span.get_or_insert(SPAN);
        // If the scenario has none of them, the command that repeats the run is shorter without a list.
        let may_draw = |scenario: &Scenario| {
            scenario.features.contains(&lasting::FEATURE)
                || scenario.faults.iter().any(|kind| IMPOSSIBLE.contains(kind))
        };
        if options.scenario.is_some_and(may_draw) {
            options.faults.retain(|kind| !IMPOSSIBLE.contains(kind));
        }
    }

    #[expect(clippy::disallowed_methods, reason = "this is where a world's time comes from")]
    fn enter(_seed: u64) {
        BEGAN.set(Some(Instant::now()));
    }

    fn run(scene: Scene) -> Result<RunStage, String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let run = runtime.and_then(|runtime| runtime.block_on(direct(scene)));
        run.map_err(|error| error.to_string())
    }

    fn now() -> Duration {
        BEGAN.get().map_or(Duration::ZERO, |began| began.elapsed())
    }
}

/// Starts the nodes and the clients, and goes on until the run is over.
async fn direct(scene: Scene) -> io::Result<RunStage> {
    let (names, nodes, tick) = (scene.hosts(), scene.nodes(), scene.tick);
    let ips: Vec<IpAddr> = (1..=names.len() as u8).map(|number| [10, 0, 0, number].into()).collect();
    let mut stage = RunStage::set(scene, &ips);
    let wires = stage.cluster.wires();
    let time: Arc<dyn Time> = Arc::new(RealTime(BEGAN.get().unwrap_or_else(|| unreachable!("`enter` comes first"))));
    let network = Network::new(&ips[nodes..], wires.clone(), time.clone())?;
    let mut machines = Machines { processes: Vec::new(), network, wires: wires.clone() };
    for node in &stage.nodes {
        let mut process = Process::new(node.clone(), stage.scene.draw.every.contains_key(&FaultKind::Clock))?;
        process.start(&machines.network)?;
        machines.processes.push(process);
    }
    for (ip, plays) in stage.sites() {
        let net = Arc::new(Sockets::new(ip, wires.clone(), time.clone()));
        for (machine, play) in plays {
            let world = machine.boot(Primitives { time: time.clone(), net: net.clone(), spawn });
            spawn(Box::pin(machine.gate.guard(time.clone(), play(world))));
        }
    }
    loop {
        time.sleep(tick).await;
        let now = time.elapsed();
        trace::step(now);
        machines.processes.iter_mut().try_for_each(Process::step)?;
        if stage.step(&mut machines, now) {
            // A server works without checkpoints, so no client would notice that a run has not tested them.
            if stage.violation.is_none() && !BAD_DISKS.iter().any(|kind| stage.cluster.happened.contains_key(kind)) {
                stage.violation = machines.processes.iter().find_map(Process::failed_checkpoint);
            }
            return Ok(stage);
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "this is where a world's tasks come from")]
fn spawn(task: BoxTask) -> Box<dyn Abort> {
    Box::new(Running(tokio::spawn(task).abort_handle()))
}

struct Running(tokio::task::AbortHandle);

impl Abort for Running {
    fn abort(&self) {
        self.0.abort();
    }
}

/// The time since the run began.
struct RealTime(Instant);

impl Time for RealTime {
    fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }

    #[expect(clippy::disallowed_methods, reason = "this is where a world's sleep comes from")]
    fn sleep(&self, duration: Duration) -> Sleep {
        Box::pin(tokio::time::sleep(duration))
    }
}

/// The processes and their network.
struct Machines {
    processes: Vec<Process>,
    network: Network,
    wires: Arc<SimConnections>,
}

impl Drop for Machines {
    /// Each process sees the disks of all nodes, so no disk can be unmounted before all processes have ended.
    fn drop(&mut self) {
        self.processes.iter_mut().for_each(Process::kill);
    }
}

/// The process of a node's host.
fn on(host: IpAddr, processes: &mut [Process]) -> &mut Process {
    let found = processes.iter_mut().find(|process| process.node.ip == host);
    found.unwrap_or_else(|| unreachable!("{host} is no node"))
}

impl HostControl for Machines {
    fn crash(&mut self, host: IpAddr) {
        on(host, &mut self.processes).kill();
    }

    fn turn_off(&mut self, host: IpAddr) {
        let name = &on(host, &mut self.processes).node.machine.name;
        self.network.turn_off(name).unwrap_or_else(|error| panic!("{name} cannot be turned off: {error}"));
    }

    fn start(&mut self, host: IpAddr) {
        let started = on(host, &mut self.processes).start(&self.network);
        started.unwrap_or_else(|error| panic!("{host} does not start: {error}"));
    }

    fn cut(&mut self, from: IpAddr, to: IpAddr) {
        self.wires.cut(from, to, true);
    }

    fn heal(&mut self, from: IpAddr, to: IpAddr) {
        self.wires.cut(from, to, false);
    }

    // `Cluster` tells the wires.
    fn set_latency(&mut self, _most: Duration) {}
}
