//! Recovery from a lost majority: the servers in `raft/peers.json` continue without the others.
//!
//! It runs before raft starts, and never merges logs. The listed servers choose the one with the newest log
//! (`election.rs`). This one becomes the only member of a cluster with a new id ([`SurvivingServerData::recover`]). The
//! others set their data aside and join it. The lost servers have the old id, so they cannot return with their data.
//!
//! Start with [`SurvivingServerData`]. `state/recovery.rs` says what happens to indexes, sessions and locks.

mod election;
pub mod fork;
mod peers;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use openraft::EntryPayload;
use quorate_base::probe;
use tokio::sync::oneshot;
use uuid::Uuid;

use super::checkpointer::Checkpointer;
use super::integrity::data_loss;
use super::membership::cluster;
use super::types::{Membership, RaftNodeInfo, StoredMembership, to_log_id, to_position, to_raft_entry};
use super::view::StateView;
use crate::error::{Error, Result};
use crate::state::{CommandEntry, State};
use crate::storage::wal::{LogPosition, WalVote, WalWriteCallback};
use crate::storage::{CheckpointStore, Wal};
use crate::world::World;
use crate::{codec, rpc};

pub(super) use election::RecoveryResponse;
pub use election::{RecoveryElection, RecoveryElectionOutcome};
pub use peers::{PeersFile, PeersFileEntry};

/// The data of a stopped server, with its whole log applied. An entry that it does not know to be committed may have
/// been acknowledged by the lost leader.
pub struct SurvivingServerData {
    view: StateView,
    checkpointer: Checkpointer,
    wal: Wal,
}

impl SurvivingServerData {
    /// Reads the data, and changes nothing.
    ///
    /// # Errors
    /// [`Error::Operator`] if it is damaged, or from a newer version.
    pub async fn load(world: &World, wal: &Wal, store: Arc<dyn CheckpointStore>) -> Result<SurvivingServerData> {
        let checkpointer = Checkpointer::open(world, store, wal.clone()).await?;
        let mut view = StateView::clone(&checkpointer.stored());
        super::check_contiguous(wal, &view)?;
        for entry in wal.read(view.applied_index().map_or(0, |index| index + 1), u64::MAX).await? {
            let LogPosition { term, index } = entry.at;
            let unreadable = |reason: String| Error::Operator(format!("raft entry {index} cannot be read: {reason}"));
            let entry = to_raft_entry(entry).map_err(|error| unreadable(error.to_string()))?;
            if Some(entry.log_id) < view.applied {
                // A snapshot of a later term has replaced this log.
                break;
            }
            view.applied = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(members) => view.membership = StoredMembership::new(view.applied, members),
                EntryPayload::Normal(proposal) => {
                    let entry: CommandEntry =
                        codec::decode(&proposal.0).map_err(|error| unreadable(error.to_string()))?;
                    view.state.apply(term, &entry, &mut Vec::new());
                    view.state.check_version()?;
                }
            }
        }
        Ok(SurvivingServerData { view, checkpointer, wal: wal.clone() })
    }

    pub fn state(&self) -> &State {
        &self.view.state
    }

    /// The last entry.
    pub fn last(&self) -> LogPosition {
        self.view.applied.as_ref().map(to_position).unwrap_or_default()
    }

    /// The servers of the old cluster.
    pub fn members(&self) -> impl Iterator<Item = (Uuid, &RaftNodeInfo)> {
        self.view.membership.membership().nodes().map(|(id, member)| (*id, member))
    }

    /// Makes this server the only member of a successor of `cluster`. After a crash, it is safe to do this again.
    ///
    /// # Errors
    /// [`Error::Operator`] if the disk fails.
    pub async fn recover(
        &mut self,
        world: &World,
        dir: &Path,
        cluster: Uuid,
        local: (Uuid, RaftNodeInfo),
    ) -> Result<()> {
        self.continue_as(world, dir, rpc::successor(cluster, &*world.entropy), local).await
    }

    /// Makes this server the only member of the cluster with this new id.
    async fn continue_as(
        &mut self,
        world: &World,
        dir: &Path,
        cluster: Uuid,
        local: (Uuid, RaftNodeInfo),
    ) -> Result<()> {
        self.view.state.recover_at(world.clock.wall().0)?;
        let last = self.last();
        let term = last.term.max(self.wal.vote().map_or(0, |vote| vote.term)) + 1;
        let position = LogPosition { term, index: last.index + 1 };
        let vote = WalVote { term, candidate: local.0.as_u128(), committed: false };
        let members = Membership::new(vec![BTreeSet::from([local.0])], BTreeMap::from([local]));
        let members = members.map_err(|error| Error::Bug(error.to_string()))?;
        self.view.applied = Some(to_log_id(position));
        self.view.membership = StoredMembership::new(self.view.applied, members);

        // The id comes first, so that the new data never meets the old cluster.
        enter_cluster(world, dir, cluster).await?;
        probe!("a recovery has stored the new cluster id, and nothing else");
        durable(|done| self.wal.save_vote(vote, done)).await?;
        self.checkpointer.install(&self.view).await;
        assert!(
            self.checkpointer.stored().applied == self.view.applied,
            "a recovery would purge the log without a checkpoint"
        );
        debug_assert_eq!(self.wal.durable().vote, Some(vote), "a recovered state is newer than the vote on disk");
        probe!("a survivor is chosen to recover the cluster");
        // Without a log, joining servers get a snapshot, and never see a membership in which they had a vote.
        durable(|done| self.wal.purge(position, done)).await
    }
}

/// Stores the id of a recovered cluster, and removes what the directory says about the old one.
///
/// # Errors
/// [`Error::Operator`] if the disk fails.
pub async fn enter_cluster(world: &World, dir: &Path, id: Uuid) -> Result<()> {
    let failed = |error| Error::io(format!("cannot store the recovered cluster in {}", dir.display()), &error);
    cluster::write_id(world, dir, cluster::FILE, id).await.map_err(failed)?;
    for name in [cluster::LEFT, data_loss::FILE, data_loss::REFUSED] {
        match world.disk.remove(&dir.join(name)).await {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(failed(error)),
            _ => {}
        }
    }
    world.disk.sync_dir(dir).await.map_err(failed)
}

/// Waits until a change of the log is on disk.
async fn durable(change: impl FnOnce(WalWriteCallback)) -> Result<()> {
    let (send, done) = oneshot::channel();
    change(Box::new(move |result| drop(send.send(result))));
    done.await.unwrap_or_else(|_| Err(Error::Bug("the log dropped an operation".into())))
}
