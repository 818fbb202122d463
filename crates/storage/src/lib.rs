//! What a node stores on its disk: the write-ahead log, checkpoints and small files.
//!
//! This crate stores bytes, and does not know the state. Start with [`storage`].
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod limits;
pub mod storage;

use quorate_base::{codec, error, meter, sync};
use quorate_budget::budget;
use quorate_world::world;
