//! The past of the stored data. No other file of the crate knows an old form or compares a version.
//!
//! A cluster has one format at a time, its [cluster version](super::State::cluster_version). Checkpoints, logs and backups of
//! all these formats open:
//!
//! | format | what it has brought |
//! |---|---|
//! | 6 | the oldest one that opens |
//! | 7 | a header with any number of subjects |
//! | 8 | a stored cluster version and the quota, config entries, auth methods, replicas, and etcd's keys |
//! | 9 | the metadata of the cluster, semaphores, folders, and ZooKeeper's nodes |
//! | 10 | codes of refusals, the callers of entries, a quota that counts memory, join tokens, etcd's users, and imports |
//! | 11 | one ceiling for all tables, request ids that a token can only evict itself, and the roll of hosts |
//! | 12 | forks that know that they are one, and labels of join tokens |
//! | 13 | revoked holds of locks, changes of folders that obey fences and spare locks, timelines, rivals, departed services, protections that add up, campaigns, runs of jobs, quotas of prefixes, shares of tokens, and a count of revoked roots |
//!
//! Two things here must stay exactly as they are:
//!
//! - **Old rules** (`semantics.rs`, `policies.rs`). A log holds entries that were acknowledged under the rules of their time, and
//!   each server replays it from its own checkpoint. Other rules could refuse such a write, or make the servers differ.
//! - **Old encodings** (`layouts.rs`, `responses.rs`). The digest hashes the bytes of some rows. With other bytes, a sound
//!   checkpoint counts as damaged.
//!
//! `docs/internals/adding.md` has the steps for a new format.

mod layouts;
pub(crate) mod policies;
mod responses;
mod semantics;

pub use layouts::GROWN;
pub(super) use layouts::check_layout;
pub use responses::EncodedResponse;
pub(super) use semantics::Semantics;

/// The newest format of the state, and so the newest cluster version that this program supports.
pub const STATE_FORMAT: u8 = 13;

/// The format of the previous release. No node works beside an older one, or serves at a lower cluster version.
pub const OLDEST_RUNNING_FORMAT: u8 = 12;

/// The version of a cluster that has not stored one.
pub(super) const UNSTORED_FORMAT: u8 = 7;

/// The oldest format that a recovery leaves, because it is the first that stores a delay of all locks.
pub(super) const RECOVERED_FORMAT: u8 = 8;

/// The format of a backup that is built from the data of another program: the first that holds all of them.
pub(super) const IMPORTED_FORMAT: u8 = 9;
