//! The result of one run on one screen: the cluster, the faults, what was checked, and the verdict.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::guarantees;
use super::text::{ElapsedTime, count};
use crate::reached;
use crate::record::evidence::Alarm;
use crate::run::RunReport;
use crate::scene::USUAL_ENGINE;

const WIDTH: usize = 100;
/// The column in which the text after a label begins.
const INDENT: usize = 11;
/// The checks with the most observations get a line. `--verbose` has all.
const SHOWN_CHECKS: usize = 10;

/// `replay` is the command that runs it again.
pub fn screen(engine: &str, report: &RunReport, took: ElapsedTime, replay: &str, verbose: bool) -> String {
    let RunReport { scene, time, alarms, .. } = report;
    let engine = if engine == USUAL_ENGINE { String::new() } else { format!(" on {engine}") };
    let mut text = format!(
        "Seed {}{engine}: {:.0} s of cluster time in {:.1} s of CPU time\n\n",
        scene.seed,
        time.as_secs_f64(),
        took.busy.as_secs_f64()
    );
    text += &cluster(report);
    text += &faults(report);
    text += &if alarms.is_empty() { checks(report, verbose) } else { violations(report, replay) };
    text + "\n" + &verdict(report)
}

fn cluster(RunReport { scene, .. }: &RunReport) -> String {
    let clients = scene.cast().iter().filter(|player| !player.is_staff()).count();
    let parts = [
        (scene.initial_servers, "server"),
        (scene.spare, "spare server"),
        (scene.agents, "client agent"),
        (scene.datacenters, "remote datacenter"),
        (clients, "client"),
    ];
    let parts = parts.into_iter().filter(|(number, _)| *number > 0).map(|(number, noun)| count(number, noun));
    let mut text = field("Cluster", &Vec::from_iter(parts).join(", "));
    if !scene.features.is_empty() {
        text += &field("Features", &scene.features.join(", "));
    }
    text
}

fn faults(report: &RunReport) -> String {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    report.faults.iter().for_each(|(kind, count)| *counts.entry(kind.category()).or_default() += count);
    if counts.is_empty() {
        return field("Faults", "none");
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));
    let counts = Vec::from_iter(counts.into_iter().map(|(noun, number)| count(number as usize, noun)));
    let seconds = report.scene.span.min(report.time).as_secs_f64();
    let mut text = field("Faults", &format!("within {seconds:.0} s: {}", counts.join(", ")));
    if let Some(after) = report.together_after {
        text += &field("Recovery", &format!("the servers agreed {:.1} s after the faults", after.as_secs_f64()));
    }
    text
}

/// What the run has shown, each with its evidence. A workload whose clients have achieved nothing has shown nothing.
fn checks(report: &RunReport, verbose: bool) -> String {
    let registers = match report.checks.gave_up() {
        0 => "reads and writes were linearizable",
        _ => "reads and writes were in the order of their revisions",
    };
    let workloads = report.scene.workloads.iter().map(|one| (one.about().verdict, one.counts().first().copied()));
    let catch_ups = ("snapshot", report.reached.count(reached::SLOW_CATCH_UP));
    let workloads = workloads.chain([("a follower caught up over a slow link", Some(catch_ups))]);
    let mut rows = Vec::from_iter(workloads.chain([(registers, Some(("operations", report.operations.all as u64)))]));
    rows.retain(|(claim, evidence)| !claim.is_empty() && evidence.is_none_or(|(_, number)| number > 0));
    rows.sort_by_key(|(_, evidence)| Reverse(evidence.map(|(_, number)| number)));
    let hidden = if verbose { 0 } else { rows.len().saturating_sub(SHOWN_CHECKS) };
    rows.truncate(rows.len() - hidden);
    let width = rows.iter().map(|(claim, _)| claim.len()).max().unwrap_or_default();
    let lines = rows.into_iter().map(|(claim, evidence)| match evidence {
        Some((unit, number)) => format!("{claim:<width$} {number:>6} {unit}"),
        None => claim.into(),
    });
    let lines = lines.chain((hidden > 0).then(|| format!("and {}", count(hidden, "more check"))));
    let mut label = "Checked";
    lines.map(|line| format!("{:<INDENT$}{line}\n", std::mem::take(&mut label))).collect()
}

/// What was wrong, and the command that shows it again. Empty if all is well.
pub fn violations(report: &RunReport, replay: &str) -> String {
    let text: String = report.alarms.iter().map(violation).collect();
    if text.is_empty() { text } else { format!("{text}\n{:<INDENT$}{replay}\n", "Replay") }
}

fn violation(Alarm { checker, text, at, .. }: &Alarm) -> String {
    let mut lines = text.lines();
    let mut rendered = String::from("\n") + &field("VIOLATION", lines.next().unwrap_or_default());
    // The further lines have their own layout.
    rendered.extend(lines.map(|line| format!("{:<INDENT$}{line}\n", "")));
    rendered.extend(guarantees::named_in(text).map(|guarantee| field("Guarantee", &guarantee)));
    let when = at.map(|at| format!(" at {:.3} s", at.as_secs_f64())).unwrap_or_default();
    rendered + &field("Checker", &format!("{checker}{when}"))
}

fn verdict(report: &RunReport) -> String {
    let result = match report.alarms.len() {
        0 => "PASSED: no violation".into(),
        number => format!("FAILED: {}", count(number, "violation")),
    };
    format!("{result}. --verbose has the details, and --report run.html draws a timeline.")
}

/// A label, and beside it a text in lines that fit a terminal.
fn field(mut label: &str, text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    // A number stays with the word after it.
    let words = Vec::from_iter(text.split(' '));
    for word in words.chunk_by(|word, _| word.parse::<u64>().is_ok()).map(|words| words.join(" ")) {
        match lines.last_mut().filter(|line| INDENT + line.len() + word.len() < WIDTH) {
            Some(line) => *line += &format!(" {word}"),
            None => lines.push(word),
        }
    }
    lines.iter().map(|line| format!("{:<INDENT$}{line}\n", std::mem::take(&mut label))).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use clap::ValueEnum;

    use super::*;
    use crate::nemesis::FaultKind;
    use crate::run;
    use crate::scene::{Scene, SceneOptions};

    fn report(alarms: Vec<Alarm>) -> RunReport {
        run::failed(Scene::draw(7, &SceneOptions::of_everything()), alarms)
    }

    #[test]
    fn only_what_the_run_has_observed_counts_as_checked() {
        let mut report = report(Vec::new());
        report.scene.workloads.retain(|workload| !workload.counts().is_empty());
        assert_eq!(checks(&report, false), "");
        report.operations.all = 12;
        assert_eq!(checks(&report, false), "Checked    reads and writes were linearizable     12 operations\n");
    }

    #[test]
    fn the_readme_has_every_word_of_the_screen_of_its_seed() {
        let mut report = report(Vec::new());
        report.faults = report.scene.draw.plan.iter().map(|planned| (planned.fault.kind, 1)).collect();
        (report.together_after, report.operations.all) = (Some(Duration::ZERO), 1);
        let mut text =
            screen(USUAL_ENGINE, &report, ElapsedTime { time: Duration::ZERO, busy: Duration::ZERO }, "", false);
        // No client has run, so the screen lacks their lines.
        for workload in &report.scene.workloads {
            let unit = workload.counts().first().map_or("", |(unit, _)| unit);
            text += &format!(" {} {unit}", workload.about().verdict);
        }
        // Without the blocks of code, one of which is this screen.
        let prose = String::from_iter(include_str!("../../../README.md").split("```").step_by(2)).to_lowercase();
        let text = text.to_lowercase();
        let words = text.split(|letter: char| !letter.is_alphabetic());
        let unknown = Vec::from_iter(words.filter(|word| !prose.contains(word.trim_end_matches('s'))));
        assert!(unknown.is_empty(), "explain these in README.md, or use other words: {unknown:?}");
    }

    #[test]
    fn all_kinds_of_faults_fit_the_screen() {
        let mut report = report(Vec::new());
        report.faults = FaultKind::value_variants().iter().map(|kind| (*kind, 10)).collect();
        report.together_after = Some(Duration::ZERO);
        let screen = screen("turmoil", &report, ElapsedTime { time: Duration::ZERO, busy: Duration::ZERO }, "", false);
        assert!(screen.lines().count() + SHOWN_CHECKS < 24, "{screen}");
        assert!(screen.lines().all(|line| line.len() <= WIDTH), "{screen}");
    }

    #[test]
    fn a_violation_has_its_details_its_guarantee_and_its_replay() {
        let text = "G2: a fence fell\n  request:  PUT /v1/lock/a".into();
        let report = report(vec![Alarm { source: None, checker: "model", text, at: Some(Duration::from_secs(2)) }]);
        let expected = "
VIOLATION  G2: a fence fell
             request:  PUT /v1/lock/a
Guarantee  G2: Fences rise (docs/reference/guarantees.md)
Checker    model at 2.000 s

Replay     cargo sim --seed 7
";
        assert_eq!(violations(&report, "cargo sim --seed 7"), expected);
        assert!(verdict(&report).starts_with("FAILED: 1 violation."));
    }
}
