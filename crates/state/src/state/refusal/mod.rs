//! Why the state refuses a command. Programs decide by the variant of a [`Refusal`], and never by its sentence.
//!
//! Start at `table.rs`, which lists all refusals. `formats/responses.rs` stores them and sends them to other
//! servers. `blame.rs` says which of them an operator must see.

pub mod blame;
mod declare;
mod fields;
mod table;

use serde::{Deserialize, Serialize};

use super::txn::TxnFailure;
use crate::error::Error;

pub use fields::{DecodeDiagnostic, Entity, Field, InvalidEtcdKey, InvalidZnode, Unmet};
pub use table::Refusal;

pub(super) type Result<T, E = Refusal> = std::result::Result<T, E>;

/// An operation of a transaction that was rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedOperation {
    /// The number of the operation, from 0.
    pub operation: u32,
    pub refusal: Refusal,
}

impl Refusal {
    /// Whether a folder or a draft is no longer the one that the client has seen.
    pub fn is_conflict(&self) -> bool {
        matches!(
            self,
            Refusal::UploadLost
                | Refusal::FolderChanged { .. }
                | Refusal::DraftChanged { .. }
                | Refusal::DraftNotMerged { .. }
                | Refusal::DraftNotAsReviewed { .. }
                | Refusal::LegacyConflict(_)
        )
    }
}

impl std::error::Error for Refusal {}

/// For a caller that only reports the refusal.
impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        Error::Request(refusal.to_string())
    }
}

impl From<&FailedOperation> for TxnFailure {
    fn from(failed: &FailedOperation) -> TxnFailure {
        TxnFailure { operation: failed.operation, reason: failed.refusal.to_string() }
    }
}
