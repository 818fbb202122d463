//! The replicated state machine, and the functions of it: backups, access control, prepared queries, API bodies.
//!
//! This crate cannot reach a clock, a disk or the network, so all servers compute the same. Start with
//! [`state`].

pub mod acl;
pub mod archive;
mod compat;
pub mod convert;
pub mod import;
#[doc(hidden)]
pub mod internal;
pub mod limits;
pub mod prepared_query;
pub mod state;

use quorate_api::{api, filter, hcl};
use quorate_base::{codec, coordinate, error, secret, sync};
