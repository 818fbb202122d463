//! The keys and certificates of enrolled hosts: the cluster's CA, its replacement, and TLS by host keys.

mod authority;
#[doc(hidden)]
pub mod cluster_ca;
pub(crate) mod host;
pub(crate) mod lineage;
pub(crate) mod paths;
pub(crate) mod succession;
