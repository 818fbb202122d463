//! Stops a server that has lost data.
//!
//! A server can lose entries or votes that it has acknowledged, for example when its whole disk is reset to an old
//! state. Such a server could elect a leader without writes that clients rely on. Its own disk does not show the loss,
//! but the other servers know. Every server tells the others again and again how far each member was
//! ([`ServerLogProgress`]). A server that was once further than it is now has lost data. It stops, and its data
//! directory cannot be used again.
//!
//! Two servers exchange no message of raft before they have told each other what they know, since both of them started
//! ([`DataLossCheck::hear`]). So a server with old data learns of it before it can vote, be elected or accept entries.
//!
//! Servers also compare their states (`digests.rs`). One that differs from a majority stops in the same way. So does
//! one whose cluster was recovered without it, and a copy that meets its original (`meeting.rs`).
//!
//! All this fails if no server that knows better can be reached. A copied data directory is detected without other
//! servers ([`storage::original`](crate::storage::original)).

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use uuid::Uuid;

use super::digests::{RecentDigests, StateFingerprint};
use super::meeting::{ForeignClusterMeeting, ForeignClusterReaction};
use crate::codec::{self, stored};
use crate::error::{Error, Result};
use crate::limits;
use crate::raft::links::PeerConnections;
use crate::raft::message::WireVote;
use crate::raft::types::{LogId, RaftNodeInfo, Vote, to_vote};
use crate::raft::view::ViewPublisher;
use crate::raft::{Raft, RaftServerInfo};
use crate::rpc::{CallError, CallType, ConnectionRefusal, RpcError, TypedCall};
use crate::state::fork::{ForkView, is_unused};
use crate::storage::{CURE, Wal, small};
use crate::sync::MutexExt;
use crate::world::{ProblemKind, World};

/// How often servers exchange their records of what each member has acknowledged, to detect a server that has lost
/// data. Only the leader knows of later acknowledgements.
const DATA_LOSS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout of one exchange of acknowledgement records. The next round waits for all servers, or for this timeout.
const DATA_LOSS_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a server persists its acknowledgement records, if they have changed.
const DATA_LOSS_SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// How far a server was at some time. This never becomes wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServerLogProgress {
    /// The vote that the server had given.
    vote: WireVote,
    /// The number of committed entries that the server had on disk.
    committed: u64,
}

impl ServerLogProgress {
    /// Keeps the later vote, and the larger number of entries.
    fn advance(&mut self, other: ServerLogProgress) {
        if other.vote.vote() > self.vote.vote() {
            self.vote = other.vote;
        }
        self.committed = self.committed.max(other.committed);
    }

    /// Describes what a server has lost, if it once had this progress and now has `vote` and `entries`. `None` if
    /// nothing.
    fn is_more_than(&self, vote: Option<Vote>, entries: u64) -> Option<String> {
        if entries < self.committed {
            return Some(format!("it has {entries} entries of the log, and had {}", self.committed));
        }
        let had = self.vote.vote();
        // Two votes in one term for different servers are neither equal nor ordered.
        let remembers_vote = vote.is_some_and(|vote| vote >= had);
        (!remembers_vote)
            .then(|| format!("it had voted for server {} in term {}", had.leader_id.voted_for, had.leader_id.term))
    }
}

/// A message from one server to another, and its response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct DataLossCheckMessage {
    /// All members, with the sender.
    members: Vec<(Uuid, ServerLogProgress)>,
    /// A digest of the sender's state. The response contains the digest after the same entry, if it is known.
    state: Option<StateFingerprint>,
}

struct DataLossCheckCall;

impl TypedCall for DataLossCheckCall {
    const TYPE: CallType = CallType::DataLossCheck;
    type Request = DataLossCheckMessage;
    type Response = DataLossCheckMessage;
}

stored!(DataLossCheckMessage, "what a server remembers", version 1);

pub(crate) struct DataLossCheck {
    links: Arc<PeerConnections>,
    wal: Wal,
    published: Arc<ViewPublisher>,
    digests: Arc<RecentDigests>,
    /// How far the other members are known to be.
    known: Mutex<BTreeMap<Uuid, ServerLogProgress>>,
    /// The servers that have told this server what they know, since it started.
    heard: Mutex<BTreeSet<Uuid>>,
    /// The reason why this server has stopped.
    refused: watch::Sender<Option<Error>>,
}

/// The file with the progress of the other servers.
pub(crate) const FILE: &str = "members";
/// If this file exists, the data directory must not be used again. The file says why.
pub(crate) const REFUSED: &str = "refused";

/// A panic cannot leave the data half changed.
fn hold<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.locked()
}

/// The number of entries up to an index.
fn count(last: Option<u64>) -> u64 {
    last.map_or(0, |index| index.saturating_add(1))
}

/// What a server has stored about itself and the others.
pub struct StoredProgressRecords {
    /// Why its data must not be used again.
    pub refused: Option<String>,
    known: BTreeMap<Uuid, ServerLogProgress>,
}

impl StoredProgressRecords {
    /// The index of the last committed entry that another server is known to have had.
    pub fn committed(&self, id: Uuid) -> Option<u64> {
        self.known.get(&id)?.committed.checked_sub(1)
    }
}

/// Reads the records in a data directory.
pub async fn records(world: &World, dir: &Path) -> Result<StoredProgressRecords> {
    let read = async |name| {
        let path = dir.join(name);
        small::read(world, &path).await.map_err(|error| Error::io(format!("cannot read {}", path.display()), &error))
    };
    let refused = read(REFUSED).await?.map(|reason| String::from_utf8_lossy(&reason).into_owned());
    // If this file is missing, the other servers tell everything again.
    let persisted = read(FILE).await?.and_then(|bytes| codec::decode::<DataLossCheckMessage>(&bytes).ok());
    Ok(StoredProgressRecords {
        refused,
        known: persisted.map(|message| message.members.into_iter().collect()).unwrap_or_default(),
    })
}

impl DataLossCheck {
    /// Reads what this server knew when it last ran.
    ///
    /// # Errors
    /// [`Error::Operator`] if the data directory must not be used, or cannot be read.
    pub async fn open(
        links: Arc<PeerConnections>,
        wal: Wal,
        published: Arc<ViewPublisher>,
        digests: Arc<RecentDigests>,
    ) -> Result<Self> {
        let StoredProgressRecords { refused, known } = records(&links.world, &links.cluster.file("")).await?;
        if let Some(reason) = refused {
            return Err(Error::Operator(reason));
        }
        let (heard, refused) = (Mutex::default(), watch::Sender::new(None));
        Ok(DataLossCheck { links, wal, published, digests, known: Mutex::new(known), heard, refused })
    }

    /// The progress that this server cannot lose in a crash. `None` before its first vote.
    fn durable_progress(&self) -> Option<ServerLogProgress> {
        let durable = self.wal.durable();
        let vote = WireVote::of(&to_vote(durable.vote?));
        Some(ServerLogProgress {
            vote,
            committed: count(durable.last).min(count(self.published.view().applied_index())),
        })
    }

    fn id(&self) -> Uuid {
        self.links.cluster.identity().node
    }

    fn message(&self, state: Option<StateFingerprint>) -> DataLossCheckMessage {
        let local = self.durable_progress().map(|progress| (self.id(), progress));
        expensive_check(|| {
            assert_eq!(local.and_then(|(_, local)| self.lacks(&local)), None, "a server claims more than it has")
        });
        DataLossCheckMessage {
            members: hold(&self.known).iter().map(|(id, known)| (*id, *known)).chain(local).collect(),
            state,
        }
    }

    /// Adds what another server knows. `is_response` is true if `members` is the response to a request of this server.
    ///
    /// Anybody who reaches the server port can send such a message. So only a response from a member, at its address in
    /// the membership, can stop this server, or is passed on to others. A server without entries does not know the members,
    /// so it cannot ask them, and has at most a vote to lose.
    fn take(&self, peer: Uuid, members: &[(Uuid, ServerLogProgress)], is_response: bool) -> Result<()> {
        if members.len() > limits::MAX_SERVERS {
            return Err(Error::Request(format!("a server remembers {} others", members.len())));
        }
        let local = members.iter().find(|(id, _)| *id == self.id());
        if let Some(what) = local.and_then(|(_, known)| self.lacks(known)) {
            probe!("a server hears that it has lost acknowledged data");
            let reason = format!("this server has forgotten what it had acknowledged to others: {what}");
            let believed = is_response || self.wal.vote().is_none() || self.last().is_none();
            return Err(if believed { self.refuse(&reason) } else { Error::Retry(reason) });
        }
        if is_response {
            let others = members.iter().filter(|(id, _)| *id != self.id() && self.links.is_member(id));
            let mut all = hold(&self.known);
            others.for_each(|(id, known)| all.entry(*id).or_insert(*known).advance(*known));
        }
        hold(&self.heard).insert(peer);
        Ok(())
    }

    /// What this server has lost, if it was once this far.
    fn lacks(&self, known: &ServerLogProgress) -> Option<String> {
        known.is_more_than(self.wal.vote().map(to_vote), count(self.last()))
    }

    /// The index of the last entry that this server has.
    fn last(&self) -> Option<u64> {
        self.wal.last().map(|position| position.index).max(self.published.view().applied_index())
    }

    /// Stops this server.
    fn refuse(&self, reason: &str) -> Error {
        self.stop(format!("{reason}. {CURE}"))
    }

    fn stop(&self, cause_and_cure: String) -> Error {
        let error = Error::Operator(cause_and_cure);
        self.refused.send_if_modified(|refused| {
            let first = refused.is_none();
            refused.get_or_insert_with(|| error.clone());
            first
        });
        error
    }

    /// Waits until this server has to stop, and the reason is on disk.
    pub(crate) async fn refused(&self) -> Error {
        let mut refused = self.refused.subscribe();
        let error = refused.wait_for(Option::is_some).await.ok().and_then(|error| error.clone());
        let Some(error) = error else { return std::future::pending().await };
        let path = self.links.cluster.file(REFUSED);
        if let Err(failed) = small::replace(&self.links.world, &path, |_| error.to_string().into_bytes()).await {
            tracing::error!(error = %failed, path = %path.display(), "cannot keep that this data is refused");
        }
        error
    }

    /// Waits until `peer` has told this server what it knows. All messages of raft wait for this.
    ///
    /// # Errors
    /// If the peer cannot be reached, or knows that this server has lost data.
    pub async fn hear(&self, peer: Uuid, member: &RaftNodeInfo) -> Result<()> {
        if let Some(error) = &*self.refused.borrow() {
            return Err(error.clone());
        }
        if hold(&self.heard).contains(&peer) {
            return Ok(());
        }
        self.call(peer, member, None, limits::HELLO_TIMEOUT).await.map(drop)
    }

    /// Tells a server what this one knows, and adds its response.
    async fn call(
        &self,
        peer: Uuid,
        member: &RaftNodeInfo,
        state: Option<StateFingerprint>,
        deadline: Duration,
    ) -> Result<Option<StateFingerprint>> {
        let client = self.links.client(peer, member)?;
        match client.request::<DataLossCheckCall>(&self.message(state), deadline).await {
            Ok(DataLossCheckMessage { members, state }) => self.take(peer, &members, true).map(|()| state),
            Err(CallError::Rpc(
                refusal @ RpcError::Refused { peer: at, reason: ConnectionRefusal::WrongCluster { server, .. } },
            )) => {
                self.meet(server, at, !self.links.is_only_announced(peer, at)).await?;
                Err(refusal.into())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// This server has met one of another cluster.
    ///
    /// # Errors
    /// It has to stop.
    async fn meet(&self, other_cluster: Uuid, at: SocketAddr, is_at_member_address: bool) -> Result<()> {
        let Some(own_cluster) = self.links.cluster.id() else { return Ok(()) };
        let view = self.published.view();
        let is_alone = view.membership.membership().nodes().map(|(id, _)| *id).eq([self.id()]);
        let fork = ForkView::of(&view.state);
        let is_copy_of_other = fork.row().is_some_and(|row| row.copied_from.contains(&other_cluster));
        let is_declared = fork.is_declared();
        // After a restart, the data can still be in the log.
        let is_empty = view.applied_index() == self.last() && is_unused(&view.state);
        let meeting = ForeignClusterMeeting {
            own_cluster,
            other_cluster,
            is_at_member_address,
            is_copy_of_other,
            is_alone,
            is_declared,
            is_empty,
        };
        match meeting.reaction() {
            ForeignClusterReaction::Refuse => Ok(()),
            ForeignClusterReaction::StopAsLost => {
                probe!("a server hears that the cluster was recovered without it");
                Err(self.stop(format!(
                    "the cluster was recovered without this server, and continues at {at}. Move this server's data \
                     directory away and start it again, so that it joins as a new server"
                )))
            }
            ForeignClusterReaction::AwaitRestore => {
                probe!("an empty cluster meets the cluster whose server it replaces");
                self.links.cluster.displace(other_cluster).await;
                Ok(())
            }
            ForeignClusterReaction::StopAsCopy => {
                probe!("a copy meets a server of its original");
                Err(self.stop(format!(
                    "this server has started from an old copy of its data, and the original cluster still has a server at {}. \
                     Leave the original running. To add this machine to it, move this data directory away, and join as a new \
                     server. Only if the copy is to replace the original, stop all servers of that, and run \
                     quorate operator raft recover here",
                    at.ip().to_canonical()
                )))
            }
        }
    }

    /// Notes that a follower has `committed` entries on disk. The leader knows that from replication, even before the
    /// follower has responded to a call of this module.
    fn follows(&self, id: Uuid, committed: u64) {
        if committed > 0 && id != self.id() {
            // The lowest possible vote claims nothing about the follower's real one.
            let progress = ServerLogProgress { vote: WireVote::of(&Vote::new(0, Uuid::nil())), committed };
            hold(&self.known).entry(id).or_insert(progress).advance(progress);
        }
    }

    /// Stores how far the other servers are.
    async fn persist(&self) {
        let path = self.links.cluster.file(FILE);
        let message = DataLossCheckMessage {
            members: hold(&self.known).iter().map(|(id, known)| (*id, *known)).collect(),
            state: None,
        };
        // The number and the size of the rows are limited, so encoding cannot fail.
        let bytes = codec::encode(&message).unwrap_or_default();
        if let Err(error) = small::replace(&self.links.world, &path, |_| bytes).await {
            tracing::warn!(%error, path = %path.display(), "cannot keep how far the other servers are");
        }
    }
}

impl Raft {
    /// Responds to a server that tells what it knows.
    pub(crate) fn handle_data_loss_check(&self, peer: Uuid, body: &[u8]) -> Result<bytes::Bytes> {
        let data_loss_check = &self.inner.data_loss_check;
        let DataLossCheckMessage { members, state } = DataLossCheckCall::decode_request(body)?;
        data_loss_check.take(peer, &members, false)?;
        self.notice_followers();
        let fingerprint =
            state.and_then(|state| data_loss_check.digests.like(&state, &data_loss_check.published.view()));
        DataLossCheckCall::encode_response(&data_loss_check.message(fingerprint))
    }

    /// Notes how far the followers are, if this server leads.
    fn notice_followers(&self) {
        let data = self.inner.raft.data_metrics();
        let data = data.borrow_watched();
        let index = |log_id: &Option<LogId>| count(log_id.as_ref().map(|log_id| log_id.index));
        for (id, matched) in data.replication.iter().flatten() {
            self.inner.data_loss_check.follows(*id, index(matched).min(index(&data.local_committed)));
        }
    }
}

/// Exchanges this knowledge with the other servers again and again, until this server stops.
pub(crate) async fn run(raft: Raft) {
    let data_loss_check = &raft.inner.data_loss_check;
    let world = &raft.inner.world;
    let mut persisted = hold(&data_loss_check.known).clone();
    let mut persisted_at = world.clock.now();
    loop {
        raft.notice_followers();
        // A server of another cluster may have connected since the last round.
        if let Some((cluster, at)) = data_loss_check.links.cluster.identity().authenticator.take_original() {
            // The reason to stop reaches `refused`.
            let _ = data_loss_check.meet(cluster, at, false).await;
        }

        // Forget former members, and call the current ones.
        let servers = raft.local_servers();
        hold(&data_loss_check.known).retain(|id, _| servers.iter().any(|server| server.id == *id));
        let local = data_loss_check.digests.chosen(&data_loss_check.published.view());
        let others = servers.iter().filter(|server| server.id != data_loss_check.id());
        let calls = others.map(|server| exchange_progress(data_loss_check, server, local));
        let states: Vec<_> = join_all(calls).await.into_iter().flatten().collect();

        // Stop if a majority of the voters has another state. Report the differences that no majority decides.
        let voters = servers.iter().filter(|server| server.voter).count();
        if let Some(reason) = data_loss_check.digests.find_divergence(&local, &states, voters) {
            data_loss_check.refuse(&reason);
        }
        let undecided = data_loss_check.digests.undecided();
        world.problems().replace(
            ProblemKind::DataDiffers,
            undecided.into_iter().map(|server| (server.to_string(), "one of the two gives wrong answers".into())),
        );

        // Store the progress of the others from time to time, if it has changed.
        let known = hold(&data_loss_check.known).clone();
        let now = world.clock.now();
        if known != persisted && now.since(persisted_at) >= DATA_LOSS_SAVE_INTERVAL {
            data_loss_check.persist().await;
            (persisted, persisted_at) = (known, now);
        }
        world.sleep(DATA_LOSS_CHECK_INTERVAL).await;
    }
}

/// Exchanges the progress of all members with one server. If it is a voter, returns its id and the fingerprint of its
/// state after the same entry as `local`.
async fn exchange_progress(
    data_loss_check: &DataLossCheck,
    server: &RaftServerInfo,
    local: StateFingerprint,
) -> Option<(Uuid, StateFingerprint)> {
    let response = data_loss_check.call(server.id, &server.member, Some(local), DATA_LOSS_CHECK_TIMEOUT).await;
    let fingerprint = response.ok().flatten()?;
    if server.voter { Some((server.id, fingerprint)) } else { None }
}

#[cfg(test)]
mod tests {
    use super::super::terms::TermValidator;
    use super::*;
    use crate::raft::membership::cluster::ClusterIdStore;
    use crate::raft::view::StateView;
    use crate::storage::wal;
    use crate::world::{MemoryDisk, real};

    #[test]
    fn what_a_server_had_for_certain_is_told_from_what_it_may_lose() {
        let [one, two] = [1, 2].map(Uuid::from_u128);
        let was = ServerLogProgress { vote: WireVote::of(&Vote::new(3, one)), committed: 5 };
        let forgot = |vote, entries| was.is_more_than(vote, entries).is_some();
        assert!(!forgot(Some(Vote::new(3, one)), 5));
        assert!(!forgot(Some(Vote::new(4, two)), 9));
        assert!(!forgot(Some(Vote::new_committed(3, two)), 5), "it follows the leader that others have elected");
        assert!(forgot(Some(Vote::new(4, two)), 4), "committed entries stay");
        assert!(forgot(Some(Vote::new(2, one)), 5));
        assert!(forgot(Some(Vote::new(3, two)), 5), "a second vote in one term");
        assert!(forgot(None, 0));
    }

    /// A server that has voted, and has no entries.
    async fn server(mut world: World, id: Uuid) -> DataLossCheck {
        world.disk = Arc::new(MemoryDisk::default());
        let cluster = ClusterIdStore::open(&world, Path::new(""), id).await.unwrap();
        let wal = Wal::open(&world, Path::new("wal"), limits::SEGMENT_BYTES).await.unwrap();
        let terms = TermValidator::new(world.clock.clone(), wal.clone());
        let published = Arc::new(ViewPublisher::new(StateView::default(), Vec::new()));
        let links = Arc::new(PeerConnections::new(&world, cluster, terms, published.clone()));
        wal.save_vote(wal::WalVote { term: 1, candidate: 1, committed: true }, Box::new(drop));
        DataLossCheck::open(links, wal, published, Arc::default()).await.unwrap()
    }

    #[test]
    fn a_leader_remembers_the_entries_of_a_follower_that_has_told_it_nothing() {
        real::block_on(|world| async move {
            let leader = server(world.clone(), Uuid::from_u128(1)).await;
            let follower = server(world, Uuid::from_u128(2)).await;
            leader.follows(follower.id(), 0);
            assert_eq!(follower.take(leader.id(), &leader.message(None).members, true), Ok(()));
            leader.follows(follower.id(), 9);
            let error = follower.take(leader.id(), &leader.message(None).members, true).unwrap_err();
            assert!(error.to_string().contains("0 entries of the log, and had 9"), "{error}");
        })
        .unwrap();
    }

    #[test]
    fn a_server_that_went_back_to_a_vote_stops_although_it_knows_nobody_to_ask() {
        real::block_on(|world| async move {
            let [local, peer] = [1, 2].map(Uuid::from_u128);
            let more = [(local, ServerLogProgress { vote: WireVote::of(&Vote::new(1, local)), committed: 9 })];
            assert!(matches!(server(world, local).await.take(peer, &more, false), Err(Error::Operator(_))));
        })
        .unwrap();
    }

    #[test]
    fn a_stranger_cannot_stop_a_server_that_has_data() {
        real::block_on(|world| async move {
            let [local, peer] = [1, 2].map(Uuid::from_u128);
            let data_loss_check = server(world, local).await;
            let (at, kind) = (wal::LogPosition { term: 1, index: 0 }, wal::EntryKind::Blank);
            data_loss_check.wal.append(vec![wal::LogEntry { at, kind, bytes: bytes::Bytes::new() }], Box::new(drop));
            let more = [(local, ServerLogProgress { vote: WireVote::of(&Vote::new(1, local)), committed: 9 })];

            assert!(matches!(data_loss_check.take(peer, &more, false), Err(Error::Retry(_))));
            assert!(data_loss_check.refused.borrow().is_none() && !hold(&data_loss_check.heard).contains(&peer));
            assert!(matches!(data_loss_check.take(peer, &more, true), Err(Error::Operator(_))));
            assert!(data_loss_check.refused.borrow().is_some());
        })
        .unwrap();
    }
}
