//! The formats that users write and read: JSON bodies of the HTTP API, filter expressions, patterns, and HCL.
//!
//! Servers and clients share these types. Nothing here does I/O.
//!
//! This crate is a part of quorate, and any release can change its names. Programs use [`api`] through the
//! crate `quorate`.

pub mod api;
pub mod filter;
pub mod hcl;
pub mod limits;
pub mod pattern;
pub mod steps;
pub mod text;
pub mod validate;

use quorate_base::{coordinate, error, meter, secret};
