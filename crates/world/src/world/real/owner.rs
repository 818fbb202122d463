//! The owners of files.

pub use super::linux::other_owner;
