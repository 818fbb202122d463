//! The formats that users write and read: JSON bodies of the HTTP API, filter expressions, patterns, and HCL.
//!
//! Servers and clients share these types. Nothing here does I/O.

pub mod api;
mod compat;
pub mod filter;
pub mod hcl;
#[doc(hidden)]
pub mod internal;
pub mod limits;
pub mod pattern;
mod steps;
pub mod text;
mod validate;

use quorate_base::{coordinate, error, meter, secret};
