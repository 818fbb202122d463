//! What a node does about forks while it runs, and how a client agent goes back from one.
//!
//! A *fork* is a cluster that has started from a recovery, from the copy of an only server, or with `-init-from`.
//! `node/recovery.rs` creates the first two. `rpc/lineage.rs` of the crate `network` has the rule by which hosts follow one.

pub mod former;
pub(crate) mod successor;

/// The files in which gossip stores the addresses of known members.
pub(crate) const LAN_MEMBERS: &str = "gossip";
pub(crate) const WAN_MEMBERS: &str = "gossip-wan";
