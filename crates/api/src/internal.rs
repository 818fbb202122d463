//! What only quorate's own crates need. This module promises nothing: any release can change or remove its items.
//!
//! A method of a public type would be public too, so such methods are in traits here.

pub use crate::api::config_entry::ext::ConfigEntryExt;
pub use crate::api::json::ext::WriterExt;
pub use crate::api::listed_join_token::ListedJoinToken;
pub use crate::api::restore::{RestoreReport, RevivedToken};
pub use crate::api::successor::SuccessorStatus;
pub use crate::pattern::metered::{metered_captures, metered_pattern};

/// The meter of patterns and filters.
pub mod steps {
    pub use crate::steps::{is_exhausted, metered, spend, within};
}

/// See `limits::REQUEST_STEPS`.
pub const REQUEST_STEPS: u64 = crate::limits::REQUEST_STEPS;
