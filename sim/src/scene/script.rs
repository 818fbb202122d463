//! The golden script that a seed of the default sweep plays after its run.
//!
//! Each seed from 10 on plays one, unless options override what it draws. The seeds take turns, so a hundred
//! consecutive seeds play all scripts.

use quorate_model::script::Script;

use super::{SceneOptions, small};

/// The seeds take turns, so a sweep with more seeds than scripts plays them all. A run with options has none.
pub(super) fn draw(seed: u64, options: &SceneOptions) -> Option<&'static Script> {
    let is_default = SceneOptions { sabotage: None, ..options.clone() } == SceneOptions::of_everything();
    (is_default && small::draw(seed, options).is_none()).then(|| &Script::all()[seed as usize % Script::all().len()])
}
