//! The functions and types of earlier releases, as adapters. The product never calls them.

pub mod dns;
pub mod http;
