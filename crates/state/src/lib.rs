//! The replicated state machine, and the functions of it: backups, access control, prepared queries, API bodies.
//!
//! This crate cannot reach a clock, a disk or the network, so all servers compute the same. Start with
//! [`state`].
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod acl;
pub mod archive;
pub mod convert;
pub mod import;
pub mod limits;
pub mod prepared_query;
pub mod state;

use quorate_api::{api, filter, hcl};
use quorate_base::{codec, coordinate, error, secret, sync};
