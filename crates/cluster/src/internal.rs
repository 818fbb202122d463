//! What only quorate's own crates need. This module promises nothing: any release can change or remove its items.
//!
//! A method of a public type would be public too, so such methods are in traits here.

pub use crate::backstop::run as run_backstop;
pub use crate::budget::admission::{
    NearlyFull, RunningRestore, admit_work, is_nearly_full, is_still_late, late_connections, mark_late,
};
pub use crate::budget::backlog::{Unsent, drained, stalled_for};
pub use crate::budget::charged::charged_bytes;
pub use crate::budget::eviction::{KeptView, evicted, on_pressure};
pub use crate::budget::ext::{AccountExt, client_connections, is_free};
pub use crate::budget::pace::{must_pause, paced};
pub use crate::gossip::keyring::KEYRING_FILE;
pub use crate::raft::membership::cluster::NODE_ID_FILE;
pub use crate::raft::room::DiskNeeds;
pub use crate::rpc::call::TypedCall;
pub use crate::rpc::client::ping_now;
pub use crate::rpc::pool::forget_peer;
pub use crate::rpc::server::admit_by_memory;
pub use crate::rpc::table::{CallType, StreamType};
pub use crate::storage::wal::recover::open_server_log;
pub use crate::store::authorized::{AuthorizedStoreExt, AuthorizedStreamExt, DenialReporter, Writer};
pub use crate::store::etcd::ext::EtcdStoreExt;
pub use crate::store::etcd::lease::LeaseLeft;
pub use crate::store::etcd::watch::{Changes, LongRevision};
pub use crate::store::etcd::writer::EtcdWriter;
pub use crate::store::ext::StoreExt;
pub use crate::store::restore::{Restorer, restore_as};
pub use crate::store::stream::{LongChanges, ScanBudget, Scanned};
pub use crate::store::zookeeper::inspect::ZooKeeperStoreExt;
pub use crate::store::zookeeper::session::ZooKeeperSessionExt;
pub use crate::turns::{Turn, Turns};

/// See `storage::small::replace_in_pieces`.
///
/// # Errors
/// The errors of the disk. The old file is still there then.
pub async fn replace_in_pieces(
    world: &crate::world::World,
    path: &std::path::Path,
    pieces: &mut (dyn Iterator<Item = Vec<u8>> + Send),
) -> std::io::Result<()> {
    crate::storage::small::replace_in_pieces(world, path, pieces).await
}

/// The refusals for load.
pub mod busy {
    pub use crate::busy::{client_excess, limit_reached, overload, relayed, reported_as};
}

/// The certificates and the backups of the members.
pub mod details {
    pub use crate::gossip::diagnosis::{DetailSource, DiagnosisExt, local_details};

    /// See `limits::DETAIL_BACKUPS`.
    pub const DETAIL_BACKUPS: usize = crate::limits::DETAIL_BACKUPS;
}

/// Which peers are enrolled hosts, and the connections on which they enroll.
pub mod enrollment {
    pub use crate::gossip::enrollment::GossipExt;
    pub use crate::gossip::keyring::adopt_keys;
    pub use crate::rpc::enrollment::endorsements::{Endorsements, is_rebuilt_from, server_in};
    pub use crate::rpc::enrollment::exchange::{ServerCheck, enroll_host, invite_host};
    pub use crate::rpc::enrollment::hosts::{Federation, Hosts, Invitation, Notice, Registrar};
    pub use crate::rpc::guard::{GuardExt, InPlace};
}

/// Clusters that have started from a recovery, a copy or a backup, and the hosts that follow them.
pub mod fork {
    pub use crate::gossip::known::FormerCluster;
    pub use crate::gossip::successor::set_declared;
    pub use crate::raft::recovery::fork::{ForkCause, ForkPlan, fork};
    pub use crate::rpc::lineage::{ForkSighting, Stay};
}
