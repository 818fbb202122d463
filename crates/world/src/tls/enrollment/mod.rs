//! The keys and certificates of enrolled hosts: the cluster's CA, its replacement, and TLS by host keys.

#[doc(hidden)]
pub mod cluster_ca;
pub(crate) mod host;
pub(crate) mod succession;
