//! Plays the golden scripts as a sweep does. `SCRIPTS=TEXT` selects those whose path contains the text.

use std::env;

use quorate_model::obligations::{self, Coverage, Lists, ObligationKind};
use quorate_model::script::Script;

/// A sweep has another seed, so a script that depends on its seed fails in one of the two.
const SEED: u64 = 2;

#[test]
#[expect(clippy::disallowed_methods, reason = "the scripts are outside of every world")]
fn the_scripts_give_their_output_and_reach_what_is_listed_for_them() {
    let (selected, mut wrong) = (env::var("SCRIPTS").unwrap_or_default(), Vec::new());
    for seed in crate::requested_seeds().unwrap_or(SEED..SEED + 1) {
        for script in Script::all().iter().filter(|script| script.to_string().contains(&selected)) {
            let outcome = match env::var_os("UPDATE_GOLDENFILES") {
                Some(_) => script.generate(seed).map(|text| std::fs::write(script.path(), text).unwrap()),
                None => script.check(seed),
            };
            wrong.extend(outcome.err().map(|error| format!("{script} with seed {seed}: {error}")));
        }
    }
    if selected.is_empty() {
        let coverage = Coverage::new(&obligations::take(), &Lists::read().unwrap());
        let missing = coverage
            .unscripted()
            .filter(|item| ![ObligationKind::Probe, ObligationKind::FaultPoint].contains(&item.kind));
        wrong.extend(missing.map(|item| format!("no script reaches the {item}")));
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}
