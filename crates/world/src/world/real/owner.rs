//! The owners of files.

pub use super::platform::other_owner;
