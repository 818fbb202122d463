//! Guards against bad data: lost entries, copied directories, two leaders, states that differ, impossible terms, and
//! newer formats.
//!
//! Raft assumes that none of this happens. Each guard refuses the message or stops the server, and names the cure.

pub(super) mod copied;
pub(super) mod data_loss;
pub(super) mod digests;
mod meeting;
pub(super) mod terms;
pub(super) mod two_leaders;
pub(super) mod unreadable;
