//! Everything outside the process: the clock, network, disk, randomness and tasks, and TLS on top of them.
//!
//! Only [`world::real`] calls the operating system. Start with [`world::World`].
//!
//! This crate is a part of quorate, and any release can change its names. Programs use [`world`] through the
//! crate `quorate`.

#[cfg(not(any(target_os = "linux", target_os = "macos", windows)))]
compile_error!("quorate runs on Linux, macOS and Windows. A port provides what src/world/real/platform/mod.rs lists.");

pub mod limits;
pub mod tls;
pub mod world;

use quorate_base::{error, sync};
