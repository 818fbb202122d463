//! The formats that users write and read: JSON bodies of the HTTP API, filter expressions, and HCL.
//!
//! Servers and clients share these types. Nothing here does I/O.

pub mod api;
pub mod filter;
pub mod hcl;
pub mod limits;

use quorate_base::{coordinate, error, meter};
