//! The logs and the metrics of a node.

pub mod audit;
pub mod escape;
pub mod file;
pub mod log;
pub mod metrics;
pub mod problems;
pub mod readers;
