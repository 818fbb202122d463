//! The keys and certificates of enrolled hosts: the cluster's CA, its replacement, and TLS by host keys.

mod authority;
#[doc(hidden)]
pub mod cluster_ca;
#[doc(hidden)]
pub mod host;
#[doc(hidden)]
pub mod lineage;
#[doc(hidden)]
pub mod paths;
#[doc(hidden)]
pub mod succession;
