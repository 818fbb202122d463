//! Sends a whole state to another server: a head, then rows in chunks, then one response.
//!
//! The state is immutable, so writes can continue. The receiver builds a new state next to its old one, and checks the
//! digest (R6). openraft gets only a complete and correct state.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::alias::SnapshotOf;
use openraft::async_runtime::WatchReceiver;
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use uuid::Uuid;

use super::RaftInner;
use super::message::{self, SnapshotHead, SnapshotResponse, SnapshotRows, WireVote};
use super::offload::DropInBackground;
use super::pressure::SnapshotAttempt;
use super::types::{SnapshotMeta, TypeConfig, Vote};
use crate::budget::NodeMemory;
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::MIB;
use crate::rpc::{StreamReceiver, StreamSender};
use crate::state::memory_plan::MemoryPlan;
use crate::state::{State, StoredRow};
use crate::world::{FaultPoint, World};

/// Bytes of one chunk of a snapshot. A larger row is a chunk by itself.
const SNAPSHOT_CHUNK: usize = MIB;
/// Bytes of a snapshot that are encoded ahead of being sent. At most a quarter of the memory that is planned for the log.
const SNAPSHOT_WINDOW: usize = 64 * MIB;
/// How long the transfer of a snapshot may make no progress.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(20);
/// How long a server may take to store a whole snapshot.
const SNAPSHOT_INSTALL: Duration = Duration::from_secs(600);

type Snapshot = SnapshotOf<TypeConfig, Arc<State>>;

fn late() -> Error {
    Error::Retry("the server does not take the snapshot".into())
}

/// Sends a snapshot. Returns the vote of the server that has installed or refused it.
pub(super) async fn send(
    world: &World,
    vote: Vote,
    snapshot: Snapshot,
    sender: StreamSender,
    mut receiver: StreamReceiver,
) -> Result<Vote> {
    // Declared first, so that it is dropped last, and the rows are freed on a blocking thread.
    let _state = DropInBackground::new(world, snapshot.snapshot.clone());
    let Snapshot { meta, snapshot: state } = snapshot;
    let head = SnapshotHead::of(&vote, &meta).map_err(|e| Error::Bug(e.to_string()))?;

    // Send the head and the rows, and listen for the response meanwhile.
    let sending = async {
        send_message(world, &sender, message::encode(&head)?).await?;
        send_rows(world, &sender, &state).await
    };
    let receiving = async {
        let response = receiver.receive().await?.ok_or_else(late)?;
        Ok(message::decode::<SnapshotResponse>(&response)?.vote.vote())
    };
    let mut receiving = std::pin::pin!(receiving);
    tokio::select! {
        biased;
        // The receiver can refuse early, because it knows a newer leader.
        response = &mut receiving => return response,
        sent = sending => sent?,
    }

    // All rows are sent. The receiver responds when it has installed them.
    world.timeout(SNAPSHOT_WAIT, sender.end()).await.ok_or_else(late)??;
    world.timeout(SNAPSHOT_INSTALL, receiving).await.ok_or_else(late)?
}

/// Sends all rows of a state. It encodes one window of them at a time, which limits the memory.
async fn send_rows(world: &World, sender: &StreamSender, state: &Arc<State>) -> Result<()> {
    let mut last_sent = None;
    loop {
        let state = state.clone();
        let planned_bytes = MemoryPlan::of(NodeMemory::of(world).bytes()).log / 4;
        let max_window_bytes = planned_bytes.min(SNAPSHOT_WINDOW as u64) as usize;
        let chunk_bytes = world.entropy.portion(SNAPSHOT_CHUNK);
        let window_bytes = world.entropy.portion(max_window_bytes);
        let builder = SnapshotWindowBuilder { chunk_bytes, window_bytes, ..SnapshotWindowBuilder::default() };
        let window = world.blocking(move || encode_window(&state, last_sent, builder)).await;
        let window = window.map_err(|e| Error::Retry(e.to_string()))??;
        for chunk in window.chunks {
            send_message(world, sender, chunk).await?;
        }
        probe!(window.end.is_some(), "a leader has sent a part of a snapshot");
        if window.end.is_none() {
            return Ok(());
        }
        last_sent = window.end;
    }
}

async fn send_message(world: &World, sender: &StreamSender, body: Bytes) -> Result<()> {
    world.timeout(SNAPSHOT_WAIT, sender.send(body)).await.ok_or_else(late)?.map_err(Error::from)
}

/// Some rows of a state, encoded.
struct SnapshotWindow {
    chunks: Vec<Bytes>,
    /// The last row. `None` if no more follow.
    end: Option<RowPosition>,
}

/// The table and the key of a row.
type RowPosition = (u8, Vec<u8>);

/// Encodes the rows behind `after`, until they reach the `window_bytes` of `filling`.
fn encode_window(
    state: &State,
    after: Option<RowPosition>,
    mut filling: SnapshotWindowBuilder,
) -> Result<SnapshotWindow> {
    let mut end = None;
    for row in state.rows_after(after.as_ref().map(|(table, key)| (*table, &key[..]))) {
        let size = row.key.len() + row.row.as_ref().map_or(0, Vec::len);
        end = (filling.total + size >= filling.window_bytes).then(|| (row.table, row.key.clone()));
        filling.add(row)?;
        if end.is_some() {
            break;
        }
    }
    filling.flush()?;
    debug_assert!(filling.rows.rows.is_empty(), "rows of a snapshot are left behind");
    debug_assert_eq!(
        end.is_some(),
        filling.total >= filling.window_bytes,
        "a window of a snapshot ends too early or too late"
    );
    Ok(SnapshotWindow { chunks: filling.chunks, end })
}

#[derive(Default)]
struct SnapshotWindowBuilder {
    /// The bounds of one chunk, and of all chunks together.
    chunk_bytes: usize,
    window_bytes: usize,
    chunks: Vec<Bytes>,
    /// The rows of the chunk that is being filled.
    rows: SnapshotRows,
    /// The size of those rows.
    bytes: usize,
    /// The size of all rows in the window.
    total: usize,
}

impl SnapshotWindowBuilder {
    fn add(&mut self, row: StoredRow) -> Result<()> {
        let content = row.row.unwrap_or_default();
        let size = row.key.len() + content.len();
        if self.bytes + size > self.chunk_bytes {
            self.flush()?;
        }
        self.rows.rows.push((row.table, row.key.into(), content.into()));
        self.bytes += size;
        self.total += size;
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        debug_assert!(
            self.bytes <= self.chunk_bytes || self.rows.rows.len() == 1,
            "a chunk of a snapshot is too large"
        );
        expensive_check(|| {
            let bytes: usize = self.rows.rows.iter().map(|(_, key, row)| key.len() + row.len()).sum();
            assert_eq!(self.bytes, bytes, "the size of a chunk is wrong");
        });
        if !self.rows.rows.is_empty() {
            self.chunks.push(message::encode(&self.rows)?);
        }
        self.rows.rows.clear();
        self.bytes = 0;
        Ok(())
    }
}

/// Receives a snapshot from `peer`, has openraft install it, and sends the response.
pub(super) async fn receive(
    server: &RaftInner,
    peer: Uuid,
    mut incoming: StreamReceiver,
    outgoing: StreamSender,
) -> Result<()> {
    let RaftInner { world, raft, wal, installing, links, .. } = server;
    // A disk that is full or stuck can take days. Meanwhile no further state must pile up in memory.
    while installing.try_lock().is_err() || wal.stall() >= limits::DISK_STALL {
        probe!("a snapshot waits for an earlier one, or for the disk");
        world.sleep(limits::FULL_DISK_RETRY).await;
    }

    // Check the head before any row is read.
    let head = receive_message(world, &mut incoming).await?;
    let head = head.ok_or_else(|| Error::Request("an empty snapshot".into()))?;
    let head: SnapshotHead = message::decode(&head)?;
    let committed = raft.data_metrics().borrow_watched().local_committed;
    let (vote, meta) = head.check(peer, committed)?;
    links.terms.believe(&vote)?;
    let attempt = server.begin_snapshot()?;
    tracing::info!(from = %peer, at = ?meta.last_log_id, "receiving a snapshot");
    probe!("a server catches up by a snapshot");

    // Build the new state next to the old one.
    let state = receive_state(server, attempt, &mut incoming).await?;
    probe!("a snapshot has arrived, and is not installed yet");
    world.fault_point(FaultPoint::SnapshotInstall).await?;

    // Install it, and respond with this server's vote.
    let local_vote = install_state(server, vote, meta, state).await?;
    probe!("a snapshot is installed, and the leader does not know that yet");
    world.fault_point(FaultPoint::SnapshotResult).await?;
    outgoing.send(message::encode(&SnapshotResponse { vote: WireVote::of(&local_vote) })?).await?;
    Ok(outgoing.end().await?)
}

/// Returns the leader's next message, or `None` after the last one.
async fn receive_message(world: &World, incoming: &mut StreamReceiver) -> Result<Option<Bytes>> {
    let received = world.timeout(SNAPSHOT_WAIT, incoming.receive()).await;
    received.ok_or_else(|| Error::Retry("the leader stopped sending its snapshot".into()))?.map_err(Error::from)
}

/// Builds a state from the chunks of a snapshot, and checks its digest. The work runs on blocking threads.
async fn receive_state(
    server: &RaftInner,
    attempt: SnapshotAttempt,
    incoming: &mut StreamReceiver,
) -> Result<DropInBackground<State>> {
    let world = &server.world;
    let mut loading = DropInBackground::new(world, State::loader());
    while let Some(chunk) = receive_message(world, incoming).await? {
        server.admit_snapshot_rows(attempt)?;
        let task_world = world.clone();
        let loaded = world.blocking(move || {
            let mut loader = loading.into_inner();
            for (table, key, row) in message::decode::<SnapshotRows>(&chunk)?.rows {
                loader.row(StoredRow { table, key: key.into(), row: Some(row.into()) })?;
            }
            Ok::<_, Error>(DropInBackground::new(&task_world, loader))
        });
        loading = loaded.await.map_err(|e| Error::Retry(e.to_string()))??;
    }
    let task_world = world.clone();
    let finished =
        world.blocking(move || loading.into_inner().finish().map(|state| DropInBackground::new(&task_world, state)));
    let state = finished.await.map_err(|e| Error::Retry(e.to_string()))??;
    Ok(state)
}

/// Passes a complete state to openraft. Returns this server's vote after openraft has installed or refused it.
async fn install_state(
    server: &RaftInner,
    vote: Vote,
    meta: SnapshotMeta,
    state: DropInBackground<State>,
) -> Result<Vote> {
    let world = &server.world;
    let (guard, raft) = (server.installing.clone().lock_owned().await, server.raft.clone());
    // Always grant a read lease: the leader counts this response like any other, and a snapshot does not say whether it
    // wants one.
    server.admit_message(&vote, true)?;
    // This empty call waits for openraft's queue. A snapshot has another queue, and must not overtake an admitted vote.
    raft.with_raft_state(|_| ()).await.map_err(|e| Error::Retry(e.to_string()))?;
    let state = Arc::new(state.into_inner());
    // openraft drops a snapshot that it does not need. This reference keeps the freeing off Raft's thread.
    let last_owner = DropInBackground::new(world, state.clone());
    // A task of its own holds the lock until the install ends, even if the leader gives up and this future is dropped.
    let installed = world.spawn(async move {
        let _held = (guard, last_owner);
        raft.install_full_snapshot(vote, Snapshot { meta, snapshot: state }).await
    });
    let response = installed.await.map_err(|e| Error::Retry(e.to_string()))?;
    let response = response.map_err(|e| Error::Retry(e.to_string()))?;
    Ok(response.vote)
}
