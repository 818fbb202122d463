//! `cargo sim minimize`: the fewest faults, clients and operations with which a seed still fails.
//!
//! Delta debugging (Zeller and Hildebrandt 2002) over what a run is made of: the clients, the faults of the plan, the length
//! of the storm, the operations of each client. A smaller run counts only if the same checker finds the same guarantee
//! violated. Each step that helps is printed; the end is a command.
//!
//! Whatever is left out shifts the timing of all the rest, so a smaller run can pass by chance. Therefore it gets several
//! attempts, in which the clients make other random choices (`--variant`).

use std::time::Duration;

use super::screen;
use super::text::count;
use crate::record::evidence::Alarm;
use crate::run;
use crate::run::engine::Engine;
use crate::scene::{Scene, SceneOptions};

/// Runs at most: enough for a plan of a hundred faults.
const RUNS: u32 = 400;
/// The attempts of each smaller run, in each pass. A later pass has fewer things left to try, and shorter runs.
const ATTEMPTS: [u32; 3] = [1, 4, 12];

/// Makes a failing seed smaller; returns false if it does not fail.
pub fn minimize<E: Engine>(seed: u64, options: &SceneOptions) -> bool {
    let first = run::run::<E>(seed, options, || None);
    let Some(alarm) = first.alarms.first() else {
        println!("seed {seed} does not fail: there is nothing to make smaller");
        return false;
    };
    println!("seed {seed} fails: [{}]\n  {}", alarm.checker, size(&first.scene));
    let mut fails = |options: &SceneOptions| {
        let report = run::run::<E>(seed, options, || None);
        let fails = report.alarms.iter().any(|other| kind(other) == kind(alarm));
        if fails {
            println!("  {}", size(&report.scene));
        }
        fails
    };
    let mut search = Search { seed, best: options.clone(), runs: 0, attempts: 1, fails: &mut fails };
    search.search(first.scene.draw.plan.len(), alarm.source);
    let last = run::run::<E>(seed, &search.best, || None);
    println!("\nafter {} runs:\n", search.runs + 1);
    last.film.happenings.iter().for_each(|happening| println!("{happening}"));
    print!("{}", screen::violations(&last, &search.best.command(E::NAME, seed)));
    true
}

/// The checker, and the guarantee if the text begins with one.
fn kind(alarm: &Alarm) -> (&str, Option<&str>) {
    (alarm.checker, alarm.text.split(' ').next().filter(|word| word.ends_with(':')))
}

struct Search<'a> {
    seed: u64,
    best: SceneOptions,
    runs: u32,
    /// How many variants a smaller run gets.
    attempts: u32,
    /// Whether a run fails in the same way.
    fails: &'a mut dyn FnMut(&SceneOptions) -> bool,
}

impl Search<'_> {
    /// Makes it as small as it gets. The first run's plan has so many faults, and the workload `source` has raised its alarm.
    fn search(&mut self, faults: usize, source: Option<&str>) {
        self.shorten();
        // Often the workload that sees a violation can also cause it, and then all later runs are short.
        self.attempts = ATTEMPTS[ATTEMPTS.len() - 1];
        if source.is_some() {
            self.leave_out(&self.clients(|workload| Some(workload) != source));
        }
        for attempts in ATTEMPTS {
            self.attempts = attempts;
            self.drop_faults(faults);
            self.drop_clients();
            self.drop_operations();
            self.shorten();
        }
    }

    /// Takes a smaller run if one of its variants fails.
    fn try_it(&mut self, mut smaller: SceneOptions) -> bool {
        for _ in 0..self.attempts.min(RUNS - self.runs) {
            self.runs += 1;
            if (self.fails)(&smaller) {
                self.best = smaller;
                return true;
            }
            smaller.variant = self.runs;
        }
        false
    }

    /// A shorter storm, by quarters, to half a second.
    fn shorten(&mut self) {
        loop {
            let span = Scene::draw(self.seed, &self.best).span;
            let shorter = [span / 2, span * 3 / 4];
            let helped = shorter.into_iter().filter(|span| *span >= Duration::from_millis(500)).any(|span| {
                let millis = Duration::from_millis(span.as_millis() as u64);
                self.try_it(SceneOptions { span: Some(millis), ..self.best.clone() })
            });
            if !helped {
                return;
            }
        }
    }

    /// The clients that are left, of the workloads with these names.
    fn clients(&self, of: impl Fn(&str) -> bool) -> Vec<String> {
        let scene = Scene::draw(self.seed, &self.best);
        let cast = scene.cast().into_iter();
        let chosen = cast.filter(|player| scene.workload_of(*player).is_some_and(|workload| of(workload.about().name)));
        chosen.map(|player| player.to_string()).collect()
    }

    fn leave_out(&mut self, clients: &[String]) -> bool {
        let mut smaller = self.best.clone();
        smaller.without.extend(clients.iter().cloned());
        smaller != self.best && self.try_it(smaller)
    }

    fn drop_clients(&mut self) {
        reduce(self.clients(|_| true), |_, dropped| self.leave_out(dropped));
    }

    fn drop_faults(&mut self, faults: usize) {
        let kept = self.best.only.clone().map_or_else(|| (0..faults).collect(), Vec::from_iter);
        reduce(kept, |rest, _| {
            self.try_it(SceneOptions { only: Some(rest.iter().copied().collect()), ..self.best.clone() })
        });
    }

    /// The smallest power of four that is enough.
    fn drop_operations(&mut self) {
        let before = self.best.max_operations.unwrap_or(u32::MAX);
        for max_operations in [1, 4, 16, 64, 256].into_iter().filter(|max_operations| *max_operations < before) {
            if self.try_it(SceneOptions { max_operations: Some(max_operations), ..self.best.clone() }) {
                return;
            }
        }
    }
}

/// Drops all items, then halves, quarters, and so on down to single ones. `suffices` gets the rest and the dropped items.
fn reduce<T: Clone>(mut kept: Vec<T>, mut suffices: impl FnMut(&[T], &[T]) -> bool) {
    let mut piece = kept.len();
    while piece > 0 {
        let mut at = 0;
        while at < kept.len() {
            let mut rest = kept.clone();
            let dropped = Vec::from_iter(rest.drain(at..kept.len().min(at + piece)));
            if suffices(&rest, &dropped) {
                kept = rest;
            } else {
                at += piece;
            }
        }
        piece = if piece == 1 { 0 } else { piece.min(kept.len()).div_ceil(2) };
    }
}

fn size(scene: &Scene) -> String {
    let clients = count(scene.cast().iter().filter(|player| !player.is_staff()).count(), "client");
    let max_operations = scene
        .max_operations
        .map(|max_operations| format!(" with at most {} each", count(max_operations as usize, "operation")));
    let faults = count(scene.draw.plan.len(), "fault");
    format!("{:>6.1} s, {faults}, {clients}{}", scene.span.as_secs_f64(), max_operations.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::record::player::RecordedClient;

    fn count(scene: &Scene, role: &str) -> usize {
        scene.cast().iter().filter(|player| player.role == role).count()
    }

    /// A seed whose cast has two clients and two readers: one that is needed, and one to leave out beside it.
    fn seed() -> u64 {
        let has_both = |seed: &u64| {
            let scene = Scene::draw(*seed, &SceneOptions::of_everything());
            ["c", "r"].iter().all(|role| count(&scene, role) > 1)
        };
        (1..100).find(has_both).unwrap()
    }

    #[test]
    fn what_a_failure_does_not_need_is_left_out() {
        let seed = seed();
        // It takes two faults, far apart, a client, a reader, three operations and four seconds.
        let needed = |scene: &Scene| {
            let cast: Vec<String> = scene.cast().into_iter().map(|player| player.to_string()).collect();
            ["c2", "r1"].iter().all(|name| cast.iter().any(|player| player == name))
        };
        let mut fails = |options: &SceneOptions| {
            let kept = |fault: usize| options.only.as_ref().is_none_or(|only| only.contains(&fault));
            let scene = Scene::draw(seed, options);
            let long = scene.span >= Duration::from_secs(4)
                && options.max_operations.is_none_or(|max_operations| max_operations >= 3);
            long && kept(1) && kept(6) && needed(&scene)
        };
        assert!(fails(&SceneOptions::of_everything()));
        let mut search = Search { seed, best: SceneOptions::of_everything(), runs: 0, attempts: 1, fails: &mut fails };
        search.search(20, None);
        let best = search.best;
        assert_eq!(best.only, Some(BTreeSet::from([1, 6])));
        assert_eq!(best.max_operations, Some(4));
        assert!(best.span.is_some_and(|span| (4.0..6.0).contains(&span.as_secs_f64())), "{:?}", best.span);
        let small = Scene::draw(seed, &best);
        let names: Vec<String> = small.cast().iter().map(RecordedClient::to_string).collect();
        assert_eq!(names, ["c2", "r1", "op", "obs"]);
    }

    #[test]
    fn a_smaller_run_that_passes_by_chance_gets_other_variants() {
        let (seed, all) = (seed(), SceneOptions::of_everything());
        // The failure needs one client, and luck. Only the first run has that luck with the first variant.
        let mut fails = |options: &SceneOptions| {
            let is_lucky = options.variant % 3 == 2 && !options.without.is_empty();
            *options == all || is_lucky && !options.without.contains("c2")
        };
        let mut search = Search { seed, best: all.clone(), runs: 0, attempts: 1, fails: &mut fails };
        search.search(0, Some("registers"));
        assert_eq!((search.clients(|_| true), search.best.max_operations), (vec!["c2".into()], Some(1)));
    }

    #[test]
    fn a_failure_that_needs_everything_stays_as_it_is() {
        let mut tried = 0;
        let mut never = |_: &SceneOptions| {
            tried += 1;
            false
        };
        let mut search =
            Search { seed: 7, best: SceneOptions::of_everything(), runs: 0, attempts: 1, fails: &mut never };
        search.search(1_000, None);
        assert_eq!(search.best, SceneOptions::of_everything());
        assert_eq!(search.runs, RUNS, "it ends");
        assert_eq!(tried, RUNS);
    }
}
