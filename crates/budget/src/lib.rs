//! How a node shares its memory and its threads among clients, and refuses work when it is busy.
//!
//! This crate knows neither the state nor any protocol. Start with [`budget`].
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod budget;
pub mod busy;
pub mod fair_queue;
pub mod limits;

use quorate_base::{error, sync};
use quorate_world::world;
