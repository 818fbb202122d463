//! Handles a command that has no permission to enter the log (A7).
//!
//! The state machine itself runs it, on a copy that is then dropped. So the response is the one that the log would give,
//! also to the repeat of a write that the state remembers (R3).

use super::Store;
use crate::error::{Error, Result};
use crate::state::{Command, CommandEntry, CommandResponse, State, WriteOrigin};

/// The response that a command would get as the next entry.
pub(super) fn simulate(state: &State, origin: WriteOrigin, command: Command) -> CommandResponse {
    let WriteOrigin { request, permissions_index, caller } = origin;
    // The copy is dropped, so the entry needs no real term (0), and nobody needs its touched rows.
    state.clone().apply(
        0,
        &CommandEntry { time: state.log_time(), request, command, permissions_index, caller },
        &mut Vec::new(),
    )
}

/// Simulates a command that must change nothing, and fails if it would. `state` must come from a linearizable read.
pub(super) fn respond(state: &State, origin: WriteOrigin, command: Command) -> Result<CommandResponse> {
    let response = simulate(state, origin, command);
    if response.revision > state.revision() {
        return Err(Error::Request("Nothing was written: use a token that may write what this request changes".into()));
    }
    Ok(response)
}

impl Store {
    /// Writes a command that anybody may send, such as a bootstrap. It gets an entry only if it would change the state.
    ///
    /// # Errors
    /// As [`Store::submit`].
    pub async fn write_if_effective(&self, origin: WriteOrigin, command: Command) -> Result<CommandResponse> {
        let view = self.inner.raft.linearizable().await?;
        let predicted = simulate(&view.state, origin, command.clone());
        if predicted.revision > view.state.revision() { self.submit(origin, command).await } else { Ok(predicted) }
    }
}
