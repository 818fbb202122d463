//! The logs and the metrics of a node.

pub mod audit;
pub(crate) mod file;
pub mod log;
pub(crate) mod metrics;
pub mod readers;
