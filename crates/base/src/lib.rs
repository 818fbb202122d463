//! What all crates of quorate use: errors, shared limits, the binary codec, and a few small types.
//!
//! Nothing here does I/O. An edit rebuilds every crate, so code that has one user belongs to that user.

#[doc(hidden)]
pub mod backoff;
pub mod codec;
pub mod coordinate;
pub mod error;
pub mod identity;
#[doc(hidden)]
pub mod internal;
pub mod limits;
#[doc(hidden)]
pub mod lru;
pub mod meter;
#[doc(hidden)]
pub mod opaque;
mod probe;
pub mod seats;
pub mod secret;
pub mod sync;
#[doc(hidden)]
pub mod visits;
