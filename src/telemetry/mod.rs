//! The logs and the metrics of a node.

pub mod audit;
pub mod log;
pub(crate) mod metrics;
pub mod readers;
