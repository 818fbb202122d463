//! Many runs: as many at a time as there are cores, with progress, and a table at the end.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::screen;
use super::text::{self, ElapsedTime, Stopwatch};
use crate::nemesis::FaultKind;
use crate::reached::ProbeCounts;
use crate::run::engine::Engine;
use crate::run::{self, RunReport};
use crate::scene::SceneOptions;
use crate::world::hold;

/// Sums over many runs.
#[derive(Default)]
pub struct SweepTotals {
    /// Seeds with a violation.
    pub bad: u64,
    /// What the seeds have reached.
    pub reached: ProbeCounts,
    runs: u64,
    /// CPU time.
    busy: Duration,
    features: BTreeMap<&'static str, u64>,
    time: Duration,
    operations: usize,
    in_storm: usize,
    storm: Duration,
    completed: usize,
    /// Of the workloads, in their order.
    counts: Vec<(&'static str, u64)>,
    boots: u64,
    gave_up: usize,
    faults: BTreeMap<FaultKind, u64>,
    alarms: BTreeMap<&'static str, u64>,
    hashes: BTreeMap<u64, String>,
}

impl SweepTotals {
    /// Adds a run; `replay` is the command that runs it again.
    fn add(&mut self, report: &RunReport, replay: &str) {
        self.runs += 1;
        self.reached.add(&report.reached);
        report.scene.features.iter().for_each(|name| *self.features.entry(name).or_default() += 1);
        self.time += report.time;
        self.operations += report.operations.all;
        self.completed += report.operations.completed;
        self.in_storm += report.operations.in_storm;
        self.storm += report.scene.span;
        for (what, count) in report.counts() {
            match self.counts.iter_mut().find(|(known, _)| *known == what) {
                Some((_, sum)) => *sum += count,
                None => self.counts.push((what, count)),
            }
        }
        self.boots += u64::from(report.boots);
        self.gave_up += report.checks.gave_up();
        for (kind, count) in &report.faults {
            *self.faults.entry(*kind).or_default() += count;
        }
        for alarm in &report.alarms {
            *self.alarms.entry(alarm.checker).or_default() += 1;
        }
        if !report.alarms.is_empty() {
            self.bad += 1;
            // At once: a long sweep may be ended early.
            println!("{}", screen::violations(report, replay).trim_end());
        }
        self.hashes.insert(report.scene.seed, text::hash_line(report));
    }
}

/// Runs `count` seeds, `jobs` at a time, and prints each violation.
pub fn sweep<E: Engine>(options: &SceneOptions, from: u64, count: u64, jobs: usize) -> SweepTotals {
    let began = Stopwatch::start();
    let next = AtomicU64::new(from);
    let totals = Mutex::new(SweepTotals::default());
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= from + count {
                        return;
                    }
                    let report = run::run::<E>(seed, options, || None);
                    let mut totals = hold(&totals);
                    totals.add(&report, &options.command(E::NAME, seed));
                    // On a terminal always; in a log now and then.
                    if io::stderr().is_terminal() {
                        eprint!("\r{} ", progress(&totals, count, began.took()));
                    } else if totals.runs.is_multiple_of(50) {
                        eprintln!("{}", progress(&totals, count, began.took()));
                    }
                }
            });
        }
    });
    let totals = totals.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
    SweepTotals { busy: began.took().busy, ..totals }
}

fn progress(totals: &SweepTotals, count: u64, took: ElapsedTime) -> String {
    let rate = totals.time.as_secs_f64() / took.time.as_secs_f64();
    format!("{}/{count} seeds, {} failed, {rate:.0} virtual seconds per second", totals.runs, totals.bad)
}

impl SweepTotals {
    /// The hash of each seed's trace, a line each.
    pub fn hashes(&self) -> String {
        self.hashes.values().map(|line| format!("{line}\n")).collect()
    }

    /// What the seeds had and did.
    pub fn table(&self) -> String {
        let mut text = String::new();
        let mut section = |title: &str, rows: Vec<(String, u64)>| {
            text += &if rows.is_empty() { String::new() } else { format!("\n{title}\n") };
            rows.iter().for_each(|(name, count)| text += &format!("  {name:<56}{count:>10}\n"));
        };
        fn rows<N: ToString>(rows: impl IntoIterator<Item = (N, u64)>) -> Vec<(String, u64)> {
            rows.into_iter().map(|(name, count)| (name.to_string(), count)).collect()
        }
        let (time, storm) = (self.time.as_secs_f64(), self.storm.as_secs_f64());
        let runs = [
            ("seeds", self.runs),
            ("virtual seconds", time as u64),
            ("virtual seconds per second and core", (time / self.busy.as_secs_f64()) as u64),
            ("starts of nodes", self.boots),
            ("linearizability searches given up", self.gave_up as u64),
        ];
        section("runs", rows(runs));
        section("seeds with each feature", rows(self.features.clone()));
        section("faults", rows(self.faults.clone()));
        let registers = [
            ("reads and writes of registers", self.operations as u64),
            ("of these, answered", self.completed as u64),
            ("of these, per virtual second under faults", (self.in_storm as f64 / storm) as u64),
        ];
        section("clients", rows(registers.into_iter().chain(self.counts.iter().copied())));
        section("violations, by checker", rows(self.alarms.clone()));
        text.trim_end().to_owned()
    }

    /// The result in a sentence.
    pub fn verdict(&self) -> String {
        let (runs, faults) = (self.runs, self.faults.values().sum::<u64>());
        match self.bad {
            0 => format!("PASSED: every check held in all {runs} seeds, under {faults} faults."),
            bad => format!("FAILED: {bad} of {runs} seeds have a violation; the commands that replay them are above."),
        }
    }
}
