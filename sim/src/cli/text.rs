//! What a person reads of one run: what was drawn, what happened, what came of it.

use std::time::Duration;

use crate::node::Setup;
use crate::run::{Operations, Report};
use crate::scene::Scene;

/// What the seed drew.
pub fn drawn(engine: &str, scene: &Scene) -> String {
    let Scene { seed, founders, spare, agents, setup, span, tick, latency, draw, .. } = scene;
    let Setup { checkpoint_every, trailing, history, .. } = setup;
    let mut text = String::new();
    let mut line = |name: &str, words: String| text += &format!("{name:<10} {words}\n");
    line("seed", format!("{seed}, on {engine} in steps of {} ms", tick.as_millis()));
    let named = |before: usize, number: usize, noun: &str| match number {
        0 => None,
        1 => Some(format!("{} (n{})", count(number, noun), before + 1)),
        _ => Some(format!("{} (n{} to n{})", count(number, noun), before + 1, before + number)),
    };
    let nodes = [
        named(0, *founders, "server"),
        named(*founders, *spare, "spare server"),
        named(scene.servers(), *agents, "client agent"),
    ];
    let nodes = Vec::from_iter(nodes.into_iter().flatten()).join(", ");
    line("cluster", format!("{nodes}; clients on {}, named s1, …", count(scene.sites, "host")));
    line("features", if scene.features.is_empty() { "none".into() } else { scene.features.join(", ") });
    if let Some(scenario) = scene.scenario {
        line("scenario", format!("{}: {}", scenario.name, scenario.about));
    }
    let mut timing = vec![format!("messages take up to {} ms", latency.as_millis())];
    timing.extend((scene.jitter > 0).then(|| "tasks run in a shuffled order".into()));
    timing.extend(scene.late.map(|late| format!("new tasks start up to {} ms late", late.as_millis())));
    line("timing", timing.join(", "));
    let small = if scene.small_portions { "; small batches and caches" } else { "" };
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

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// The trace's hash and its number of events.
pub fn hash_line(report: &Report) -> String {
    let (hash, events) = report.trace;
    format!("{} {hash:016x} {events}", report.scene.seed)
}

/// What came of it, and how long it took.
pub fn summary(report: &Report, took: Took) -> String {
    let Operations { all, answered, .. } = report.operations;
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
    line("registers", format!("{all} reads and writes, of which {answered} were answered"));
    for workload in &report.scene.workloads {
        let counts = workload.counts().into_iter().filter(|(_, count)| *count > 0);
        let counts: Vec<String> = counts.map(|(what, count)| format!("{what}: {count}")).collect();
        if !counts.is_empty() {
            line(workload.about().name, counts.join("; "));
        }
    }
    let mut title = "rare";
    for (words, count) in report.reached.situations().filter(|(_, count)| *count > 0) {
        line(std::mem::take(&mut title), format!("{words}: {count}"));
    }
    text.trim_end().to_owned()
}

/// What was checked and whether it held, in one sentence.
pub fn verdict(report: &Report) -> String {
    if let Some(alarm) = report.alarms.first() {
        return format!(
            "FAILED: seed {} has a violation: {}",
            report.scene.seed,
            alarm.text.lines().next().unwrap_or_default()
        );
    }
    let history = match report.checks.gave_up() {
        0 => "were linearizable".into(),
        searches => format!("followed the order of their revisions ({searches} searches for another order gave up)"),
    };
    let history = format!("{} reads and writes {history}", report.operations.all);
    let others =
        report.scene.workloads.iter().filter_map(|workload| claim(workload.about().verdict, &workload.counts()));
    let held: Vec<&str> = [&*history].into_iter().chain(others).collect();
    let faults = count(report.faults.values().sum::<u64>() as usize, "fault");
    wrap(&format!("PASSED: under {faults}, {}, and the cluster recovered.", held.join(", ")))
}

/// What a workload has shown: nothing, if its clients have achieved nothing.
fn claim(verdict: &'static str, counts: &[(&str, u64)]) -> Option<&'static str> {
    let idle = !counts.is_empty() && counts.iter().all(|(_, count)| *count == 0);
    (!verdict.is_empty() && !idle).then_some(verdict)
}

/// Breaks a sentence into lines that fit a terminal.
fn wrap(sentence: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in sentence.split(' ') {
        match lines.last_mut().filter(|line| line.len() + word.len() < 100) {
            Some(line) => *line += &format!(" {word}"),
            None => lines.push(word.into()),
        }
    }
    lines.join("\n")
}

/// What was wrong, and the command that shows it again.
pub fn alarms(report: &Report, replay: &str) -> String {
    let mut text = String::new();
    for alarm in &report.alarms {
        text += &format!("\nVIOLATION [{}] {}\n", alarm.checker, alarm.text);
    }
    if !report.alarms.is_empty() {
        text += &format!("\nreplay     {replay}\n");
    }
    text
}

/// Real time and the processor's, for saying how fast it was; nothing in a run sees them.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch {
    began: std::time::Instant,
    busy: Duration,
}

/// How long something took.
#[derive(Debug, Clone, Copy)]
pub struct Took {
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
    pub fn took(&self) -> Took {
        Took { time: self.began.elapsed(), busy: busy() - self.busy }
    }
}

/// Processor time of this process.
fn busy() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::evidence::Alarm;
    use crate::run;
    use crate::scene::Options;
    use crate::scene::scenario::Scenario;

    #[test]
    fn the_verdict_names_only_what_the_run_has_checked() {
        let verdict = |scenario, alarms| {
            let options = Options { scenario: Scenario::find(scenario).ok(), ..Options::of_everything() };
            verdict(&run::failed(Scene::draw(7, &options), alarms)).replace('\n', " ")
        };
        let idle = verdict("lock-under-partition", Vec::new());
        assert!(idle.starts_with("PASSED") && !idle.contains("lock"), "{idle}");
        assert_eq!([0, 3].map(|locks| claim("held", &[("locks", locks), ("writes", 0)])), [None, Some("held")]);
        let alarm = Alarm { checker: "locks", text: "L1: two holders\ndetails".into(), at: None };
        assert_eq!(verdict("held-leaders", vec![alarm]), "FAILED: seed 7 has a violation: L1: two holders");
    }
}
