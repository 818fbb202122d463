//! Everything outside the process: the clock, network, disk, randomness and tasks, and TLS on top of them.
//!
//! Only [`world::real`] calls the operating system. Start with [`world::World`].

#[cfg(not(target_os = "linux"))]
compile_error!("quorate runs only on Linux. A port provides what src/world/real/linux/mod.rs of this crate lists.");

pub mod limits;
// Left out on other platforms, so that the message above is the only error there.
#[cfg(target_os = "linux")]
pub mod tls;
#[cfg(target_os = "linux")]
pub mod world;

#[cfg(target_os = "linux")]
use quorate_base::{error, sync};
