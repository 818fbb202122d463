//! Everything outside the process: the clock, network, disk, randomness and tasks, and TLS on top of them.
//!
//! Only [`world::real`] calls the operating system. Start with [`world::World`].

pub mod limits;
pub mod tls;
pub mod world;

use quorate_base::{error, sync};
