//! What a leader does besides keeping the log. It handles requests that only a leader can handle, and proposes
//! commands that are valid only in its own term.
//!
//! A request is just bytes here. It is sent to the leader, and repeated after an election, like a read. So it must be
//! safe to repeat.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use bytes::Bytes;
use openraft::impls::ProgressResponder;
use quorate_base::probe;

use super::forward::LeaderLocation;
use super::links::PeerCallFailure;
use super::message::{LeaderPayload, call};
use super::{Raft, StateView, no_leader, stopped, unknown};
use crate::error::{Error, Result};
use crate::limits;
use crate::state::{Command, CommandResponse, LogTime};
use crate::world::FaultPoint;

/// Handles requests on the leader.
#[async_trait]
pub trait LeaderRequestHandler: Send + Sync {
    /// Handles a request from any server of the cluster.
    ///
    /// # Errors
    /// Any error for the caller. If the error says that there is no leader here, the request is repeated.
    async fn handle_leader_request(&self, request: Bytes) -> Result<Bytes>;
}

impl Raft {
    /// Sets who handles requests. It keeps only a weak reference, because `duties` holds a handle of this server.
    pub fn serve(&self, duties: &Arc<dyn LeaderRequestHandler>) {
        let _ = self.inner.duties.set(Arc::downgrade(duties));
    }

    /// Asks the leader, wherever it is.
    ///
    /// # Errors
    /// [`Error::Retry`] if no leader responds in time. Otherwise the leader's error.
    pub async fn request_leader(&self, request: Bytes) -> Result<Bytes> {
        let start = self.inner.world.clock.now();
        loop {
            let result = match self.whereabouts() {
                Some(LeaderLocation::Local) => {
                    self.handle_leader_request(request.clone()).await.map_err(PeerCallFailure::remote)
                }
                Some(LeaderLocation::Remote(id, member)) => {
                    let result =
                        self.call_leader::<call::LeaderRequest>((id, &member), &LeaderPayload(request.clone())).await;
                    result.map(|LeaderPayload(response)| response)
                }
                None => Err(no_leader().into()),
            };
            let arrived = self.inner.world.fault_point(FaultPoint::LeaderResponse).await;
            let failed = match arrived.map_err(PeerCallFailure::lost).and(result) {
                Ok(response) => return Ok(response),
                Err(failed) => failed,
            };
            // A leader that is busy, or has missed its majority for a moment, may respond the next time.
            let is_final = failed.refused && !matches!(failed.error, Error::Retry(_) | Error::Busy(_));
            if is_final || self.inner.world.clock.now().since(start) >= self.leader_wait() {
                return Err(failed.harmless());
            }
            probe!("a request to the leader is repeated");
            self.inner.world.sleep(limits::FORWARD_RETRY).await;
        }
    }

    /// Handles a request on this server, if it leads.
    pub(super) async fn handle_leader_request(&self, request: Bytes) -> Result<Bytes> {
        let duties = self.inner.duties.get().and_then(Weak::upgrade).ok_or_else(no_leader)?;
        duties.handle_leader_request(request).await
    }

    /// A state with all writes that were acknowledged before, confirmed while this server was the leader. A renewal of
    /// a session needs this (G1.1).
    ///
    /// # Errors
    /// [`Error::Retry`] if this server does not lead, or no majority follows it.
    pub async fn confirmed(&self) -> Result<Arc<StateView>> {
        self.inner.reads.confirmed().await
    }

    /// The term in which this server leads. `None` until it has applied its first entry as the leader.
    pub fn leads_in(&self) -> Option<u64> {
        self.inner.leadership.borrow().map(|clock| clock.term)
    }

    /// The current log time, if this server leads in `term`.
    pub fn log_time(&self, term: u64) -> Option<LogTime> {
        let clock = self.inner.leadership.borrow().filter(|clock| clock.term == term)?;
        Some(clock.at(self.inner.world.clock.now()))
    }

    /// Waits until [`Raft::leads_in`] is no longer `term`. Waits for ever if raft has stopped.
    pub async fn leads_no_more_in(&self, term: Option<u64>) {
        let mut leadership = self.inner.leadership.clone();
        let changed = leadership.wait_for(|clock| clock.map(|clock| clock.term) != term).await.is_ok();
        if !changed {
            // Returning here would make the caller ask again at once, in an endless loop.
            std::future::pending::<()>().await;
        }
    }

    /// Whether the log accepts writes. It does not once a full disk has no space even for deletions.
    pub fn is_writable(&self) -> bool {
        self.inner.takes_deletions()
    }

    /// Writes a command to the log only if this server still leads in `term`, and waits as long as necessary. The
    /// command is never sent to another leader and never repeated (G1.3).
    ///
    /// # Errors
    /// [`Error::Retry`] if the command was not proposed. [`Error::Unknown`] if another leader decides about it.
    pub async fn propose_in(&self, term: u64, command: Command) -> Result<CommandResponse> {
        let inner = &*self.inner;
        inner.world.fault_point(FaultPoint::LeaderProposal).await?;
        let clock = inner.leadership.borrow().filter(|clock| clock.term == term).ok_or_else(no_leader)?;
        let proposal = inner.encode_entry(clock, None.into(), command)?;
        let (responder, response) = ProgressResponder::complete_only();
        let write = inner.raft.write(proposal).with_leader(term).responder(responder);
        write.await.map_err(|fatal| stopped(&inner.wal, &fatal))?;
        inner.world.fault_point(FaultPoint::LeaderProposalResult).await?;
        match response.await {
            Ok(Ok(written)) => Ok(written.data),
            Ok(Err(_)) => Err(unknown("the leader has changed")),
            Err(_) => Err(Error::Unknown("this server has stopped".into())),
        }
    }
}
