//! The methods of [`State`](super::State) that only quorate's own crates call. `mod.rs` implements them.

use super::refusal::TypedResponse;
use super::{Command, Entry, Guard, Loader, Touched};
use crate::error::Result;

/// Tells a state that is only too new for this program from a damaged one, before [`Loader::finish`] refuses either.
///
/// # Errors
/// The cluster of the loaded rows has a newer version.
pub fn check_loaded_version(loader: &Loader) -> Result<()> {
    loader.check_version()
}

pub trait StateExt {
    /// Applies one log entry and appends the changed rows to `touched`. The same entries give the same state and the
    /// same answers on every node.
    ///
    /// The work does not grow with the state. Only commands that delete a tree, a node or a session take as long as
    /// these are large, which [`State::work`](super::State::work) estimates.
    fn apply_entry(
        &mut self,
        term: u64,
        entry: &Entry,
        guard: Option<Guard>,
        touched: &mut Vec<Touched>,
    ) -> TypedResponse;

    /// Whether a command can add rows or enlarge them. A server that is short of memory or disk still takes the others:
    /// deletions, releases, expiries and settings.
    fn may_grow(&self, command: &Command) -> bool;

    /// The memory of all rows and their indexes, with the histories.
    fn memory(&self) -> u64;

    /// [`State::work`](super::State::work) that is charged to the command's client. It leaves out the upkeep that any
    /// entry would do in its place, such as dropping old history.
    fn own_work(&self, command: &Command, most: usize) -> usize;
}
