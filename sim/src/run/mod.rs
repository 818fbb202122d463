//! One run: what the seed drew, the scene on the stage, and what became of it.
//!
//! First a storm: clients work, and the nemesis does what it planned. Then calm: nothing goes wrong any more, the clients
//! have stopped, and the servers must come together. Then the checkers look at all that was seen.
//!
//! Start with [`run`].

mod catch_up;
pub mod cluster;
pub mod engine;
mod isolation;
mod observer;
pub mod probe;
mod reports;
mod rest;
mod script;
pub mod stage;
mod tamper;
mod truncation;
mod warnings;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::probe::CoverageProbe;
use quorate_model::readable;

use self::cluster::RunIncident;
use self::engine::Engine;
use self::stage::RunStage;
use crate::check;
use crate::nemesis::FaultKind;
use crate::reached::{self, ProbeCounts};
use crate::record::evidence::{Alarm, RunEvidence};
use crate::record::progress::RunStep;
use crate::record::views::NodeView;
use crate::scene::{Scene, SceneOptions};
use crate::trace;
use crate::world::{hold, syscall, traps};

/// Stack of a run's thread, in bytes: the futures of a whole server are polled on it.
const STACK: usize = 16 << 20;

/// Operations of clients, counted.
#[derive(Debug, Clone, Copy, Default)]
pub struct OperationCounts {
    /// All of them.
    pub all: usize,
    /// Those that were completed.
    pub completed: usize,
    /// Those that began in the storm.
    pub in_storm: usize,
}

/// What became of a run.
pub struct RunReport {
    /// What the seed drew, and what its workloads keep.
    pub scene: Scene,
    /// Hash and number of the trace's events: the same for the same seed, always.
    pub trace: (u64, u64),
    /// Virtual time.
    pub time: Duration,
    /// What clients did with registers.
    pub operations: OperationCounts,
    /// Faults that came to pass.
    pub faults: BTreeMap<FaultKind, u64>,
    /// How long calm took to bring the servers together.
    pub together_after: Option<Duration>,
    /// Starts of nodes.
    pub boots: u32,
    /// The checkers' verdicts.
    pub checks: check::CheckReport,
    /// What was wrong: nothing, if all is well.
    pub alarms: Vec<Alarm>,
    /// What was done to registers, and restores.
    pub seen: RunEvidence,
    /// The obligations that it reached.
    pub reached: ProbeCounts,
    /// What happened, for those who want to see it.
    pub film: Film,
}

impl RunReport {
    /// What the workloads count.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.scene.workloads.iter().flat_map(|workload| workload.counts())
    }
}

/// What happened in a run, with times.
#[derive(Debug, Clone, Default)]
pub struct Film {
    /// Faults, and processes that ended.
    pub happenings: Vec<RunIncident>,
    /// What the servers said about themselves.
    pub views: Vec<NodeView>,
}

thread_local! {
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Installs a panic hook that keeps the first panic of each run for its report, and prints nothing by default.
pub fn catch_panics() {
    std::panic::set_hook(Box::new(|info| {
        let text = info.to_string();
        if std::env::var_os("SIM_BACKTRACE").is_some() {
            eprintln!("{text}\n{}", std::backtrace::Backtrace::force_capture());
        }
        // The first one counts: others follow from it.
        PANIC.with_borrow_mut(|panic| {
            panic.get_or_insert(text);
        });
    }));
}

/// Runs a seed.
pub fn run<E: Engine>(
    seed: u64,
    options: &SceneOptions,
    sink: impl FnOnce() -> Option<trace::TraceSink> + Send + 'static,
) -> RunReport {
    let played = play::<E>(Scene::draw(seed, options), sink);
    played.unwrap_or_else(|alarms| failed(Scene::draw(seed, options), alarms))
}

/// Plays a scene, on a thread of its own.
///
/// # Errors
/// What kept the engine from finishing it.
///
/// # Panics
/// If the operating system gives no thread.
pub fn play<E: Engine>(
    scene: Scene,
    sink: impl FnOnce() -> Option<trace::TraceSink> + Send + 'static,
) -> Result<RunReport, Vec<Alarm>> {
    let seed = scene.seed;
    // A fresh thread: std counts the keys of its hash maps up per thread.
    let thread = std::thread::Builder::new().name(format!("seed {seed}")).stack_size(STACK).spawn(move || {
        E::enter(seed);
        trace::start(sink(), E::now);
        syscall::enter(seed);
        CoverageProbe::observe(traps::observe);
        let outcome = E::run(scene);
        let trace = trace::finish();
        (outcome.map(|stage| report(stage, trace)), PANIC.take())
    });
    let (outcome, panic) = match thread.expect("a thread").join() {
        Ok((outcome, panic)) => (outcome, panic),
        Err(_) => (Err("the engine's thread panicked".into()), None),
    };
    let panic = panic.map(|text| Alarm { source: None, checker: "panic", text: readable(&text), at: None });
    match outcome {
        Ok(mut report) => {
            report.alarms.splice(0..0, panic);
            Ok(report)
        }
        Err(text) => {
            Err(panic.into_iter().chain([Alarm { source: None, checker: "engine", text, at: None }]).collect())
        }
    }
}

fn report(stage: RunStage, trace: (u64, u64)) -> RunReport {
    let seen = stage.shared.evidence();
    let observations = std::mem::take(&mut *hold(&stage.shared.observations));
    let (mut checks, mut sources) = (check::CheckReport::default(), Vec::new());
    for (done, workload) in stage.scene.workloads.iter().enumerate() {
        stage.scene.progress.set(RunStep::Checks(done, stage.scene.workloads.len()));
        workload.check(&seen, &mut checks);
        // Credit the violations that this workload has just added to it.
        sources.resize(checks.violations().count(), workload.about().name);
    }
    checks.add("raft", None, check::raft::check(&observations.views));
    let mut alarms = Vec::new();
    let now = Some(stage.ended);
    alarms.extend(stage.violation.map(|text| Alarm { source: None, checker: "process", text, at: now }));
    alarms.extend(observations.violation.map(|text| Alarm {
        source: observations.audit,
        checker: audit_or_liveness(&text),
        text,
        at: now,
    }));
    alarms.extend(std::mem::take(&mut *hold(&stage.shared.contradictions)));
    alarms.extend(checks.violations().enumerate().map(|(nth, (checker, violation))| {
        let last = violation.proof.iter().map(|operation| operation.end.unwrap_or(operation.start)).max();
        Alarm {
            source: sources.get(nth).copied(),
            checker,
            text: violation.to_string(),
            at: violation.at.or(last.map(|event| seen.recorder.time_of(event))),
        }
    }));
    // The first one is the likeliest cause of the others.
    alarms.sort_by_key(|alarm| alarm.at.unwrap_or(stage.ended));
    for node in &stage.nodes {
        let address = node.http_addr().to_string();
        alarms.iter_mut().for_each(|alarm| alarm.text = alarm.text.replace(&address, &node.machine.name));
    }
    alarms.iter_mut().for_each(|alarm| alarm.text = readable(&alarm.text));
    let mut reached = reached::take();
    alarms.extend(stage.scene.script.and_then(script::play));
    reached.add_script(&reached::take());
    let operations = seen.recorder.history().operations();
    // Tasks and their worlds hold each other, and an engine may not drop them all: what is large is let go of here.
    stage.nodes.iter().for_each(|node| node.replace_machine());
    RunReport {
        trace,
        time: stage.ended,
        operations: OperationCounts {
            all: operations.len(),
            completed: operations.iter().filter(|operation| operation.end.is_some()).count(),
            in_storm: stage.in_storm,
        },
        faults: stage.cluster.happened,
        together_after: observations.together_after,
        boots: stage.nodes.iter().map(|node| node.machine.boots()).sum(),
        checks,
        alarms,
        reached,
        film: Film { happenings: stage.cluster.happenings, views: observations.views },
        seen,
        scene: stage.scene,
    }
}

/// An audit that has waited in vain begins its complaint with the time. All others have seen something that must not be.
fn audit_or_liveness(text: &str) -> &'static str {
    let has_waited = text.strip_prefix("after ").unwrap_or(text).starts_with(|first: char| first.is_ascii_digit());
    if has_waited { "liveness" } else { "audit" }
}

/// A run that the engine could not finish.
pub(crate) fn failed(scene: Scene, alarms: Vec<Alarm>) -> RunReport {
    RunReport {
        scene,
        trace: (0, 0),
        time: Duration::ZERO,
        operations: OperationCounts::default(),
        faults: BTreeMap::new(),
        together_after: None,
        boots: 0,
        checks: check::CheckReport::default(),
        alarms,
        seen: RunEvidence::default(),
        reached: ProbeCounts::default(),
        film: Film::default(),
    }
}
