//! What only quorate's own crates need. This module promises nothing: any release can change or remove its items.
//!
//! A method of a public type would be public too, so such methods are in traits here.

pub use crate::backup::details::{describe_backups, is_encrypted};
pub use crate::backup::reading::{BackupReader, Identity, ReadError};
pub use crate::backup::writing::{Encryption, Receipt};
pub use crate::config::advertise::{AddressChoice, AddressFacts, choose_address};
pub use crate::config::enrollment::in_place::{has_implied_deny, has_token_file, is_in_place};
pub use crate::config::enrollment::init_file::InitFile;
pub use crate::config::enrollment::join_token::{primary_of, with_primary};
pub use crate::config::load::load_config;
pub use crate::config::recipients::{RecipientError, Recipients};
pub use crate::config::rules::datacenter_name;
pub use crate::config::secrets::has_met_others;
pub use crate::forward::cache::AnswerCacheExt;
pub use crate::forward::calls::ForwarderExt;
pub use crate::login::attempt::LoginAttempt;
pub use crate::login::unbound::why_unbound;
pub use crate::telemetry::escape::{is_unsafe, push_escaped};
pub use crate::tokens::ext::TokensExt;
pub use crate::wan::found::find_instances;

/// Blocking queries that share their polls.
pub mod sharing {
    pub use crate::forward::line::{Line, Registration};
    pub use crate::forward::queries::{Poll, Queries, Source, Waiting};
}
