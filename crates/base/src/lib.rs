//! What all crates of quorate use: errors, shared limits, the binary codec, and a few small types.
//!
//! Nothing here does I/O. An edit rebuilds every crate, so code that has one user belongs to that user.
//!
//! This crate is a part of quorate, and any release can change its names. Programs use [`error`] through the
//! crate `quorate`.

pub mod backoff;
pub mod codec;
pub mod connection_limiter;
pub mod coordinate;
pub mod error;
pub mod identity;
pub mod limits;
pub mod lru;
pub mod meter;
pub mod opaque;
pub mod probe;
pub mod secret;
pub mod sync;
pub mod text;
pub mod visits;
