//! The details of one run, for `--verbose` and the report: what was drawn, and all counts.

use std::time::Duration;

use crate::node::NodeSetup;
use crate::run::{OperationCounts, RunReport};
use crate::scene::Scene;
use crate::world::entropy::Limits;

/// What the seed drew.
pub fn drawn(engine: &str, scene: &Scene) -> String {
    let Scene { seed, initial_servers, spare, agents, setup, span, tick, latency, draw, .. } = scene;
    let NodeSetup { checkpoint_every, trailing, history, .. } = setup;
    let mut text = String::new();
    let mut line = |name: &str, words: String| text += &format!("{name:<10} {words}\n");
    line("seed", format!("{seed}, on {engine} in steps of {} ms", tick.as_millis()));
    let named = |before: usize, number: usize, noun: &str| match number {
        0 => None,
        1 => Some(format!("{} (n{})", count(number, noun), before + 1)),
        _ => Some(format!("{} (n{} to n{})", count(number, noun), before + 1, before + number)),
    };
    let nodes = [
        named(0, *initial_servers, "server"),
        named(*initial_servers, *spare, "spare server"),
        named(scene.servers(), *agents, "client agent"),
    ];
    let nodes = Vec::from_iter(nodes.into_iter().flatten()).join(", ");
    line("cluster", format!("{nodes}; clients on {}, named s1, …", count(scene.sites, "host")));
    line("features", if scene.features.is_empty() { "none".into() } else { scene.features.join(", ") });
    if let Some(scenario) = scene.scenario {
        line("scenario", format!("{}: {}", scenario.name, scenario.about));
    }
    if let Some(script) = scene.script {
        line("script", format!("{script}, after the run"));
    }
    let mut timing = vec![format!("messages take up to {} ms", latency.as_millis())];
    timing.extend((scene.jitter > 0).then(|| "tasks run in a shuffled order".into()));
    timing.extend(scene.late.map(|late| format!("new tasks start up to {} ms late", late.as_millis())));
    line("timing", timing.join(", "));
    let small = if scene.limits != Limits::Real { "; small batches and caches" } else { "" };
    let every = checkpoint_every.as_secs_f64();
    line(
        "storage",
        format!(
            "a checkpoint every {every:.1} s, {trailing} trailing log entries, {history} revisions of history{small}"
        ),
    );
    for workload in &scene.workloads {
        let mut name = workload.about().name;
        for words in format!("{}, {}", count(workload.clients() as usize, "client"), workload.drawn()).lines() {
            line(std::mem::take(&mut name), words.into());
        }
    }
    line("faults", format!("planned for the first {} s: {draw}", span.as_secs_f64()));
    line("", "a fault that does not fit the moment is skipped; final checks follow when all are over".into());
    text.trim_end().to_owned()
}

/// A number with its noun.
pub fn count(number: usize, noun: &str) -> String {
    let plural = if noun.ends_with("sh") { "es" } else { "s" };
    format!("{number} {noun}{}", if number == 1 { "" } else { plural })
}

/// The trace's hash and its number of events.
pub fn hash_line(report: &RunReport) -> String {
    let (hash, events) = report.trace;
    format!("{} {hash:016x} {events}", report.scene.seed)
}

/// What came of it, and how long it took.
pub fn summary(report: &RunReport, took: ElapsedTime) -> String {
    let OperationCounts { all, completed, .. } = report.operations;
    let (hash, events) = report.trace;
    let seconds = report.time.as_secs_f64();
    let mut text = String::new();
    let mut line = |name: &str, words: String| text += &format!("{name:<10} {words}\n");
    line(
        "run",
        format!(
            "{seconds:.0} virtual seconds in {:.1} s of CPU time; trace {hash:016x} of {events} events",
            took.busy.as_secs_f64()
        ),
    );
    if let Some(after) = report.together_after {
        line(
            "recovery",
            format!("{:.1} s after the faults ended, all servers had one leader and one state", after.as_secs_f64()),
        );
    }
    line("registers", format!("{all} reads and writes, of which {completed} were answered"));
    for workload in &report.scene.workloads {
        let counts = workload.counts().into_iter().filter(|(_, count)| *count > 0);
        let counts: Vec<String> = counts.map(|(what, count)| format!("{what}: {count}")).collect();
        if !counts.is_empty() {
            line(workload.about().name, counts.join("; "));
        }
    }
    let mut title = "injected";
    for (point, count) in report.reached.fault_points().filter(|(_, count)| *count > 0) {
        line(std::mem::take(&mut title), format!("at {point}: {count}"));
    }
    let mut title = "rare";
    for (words, count) in report.reached.probes().filter(|(_, count)| *count > 0) {
        line(std::mem::take(&mut title), format!("{words}: {count}"));
    }
    text.trim_end().to_owned()
}

/// Real time and the processor's, for saying how fast it was; nothing in a run sees them.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch {
    began: std::time::Instant,
    busy: Duration,
}

/// How long something took.
#[derive(Debug, Clone, Copy)]
pub struct ElapsedTime {
    /// From its beginning to its end.
    pub time: Duration,
    /// Of all cores, whatever else the machine does.
    pub busy: Duration,
}

impl Stopwatch {
    /// Begins now.
    #[expect(clippy::disallowed_methods, reason = "the command line is outside of every world")]
    pub fn start() -> Self {
        Stopwatch { began: std::time::Instant::now(), busy: busy() }
    }

    /// Since it began.
    pub fn took(&self) -> ElapsedTime {
        ElapsedTime { time: self.began.elapsed(), busy: busy() - self.busy }
    }
}

/// Processor time of this process.
fn busy() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or_default())
}
