//! A write on the leader: it is admitted, stamped, encoded, and handed to openraft.

use std::time::Duration;

use openraft::alias::OneshotReceiverOf;
use openraft::errors::{ClientWriteError, Fatal, ForwardReason};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use quorate_base::probe;

use super::admission::{AdmissionPermit, ProposalClient, ProposalCost};
use super::types::{Proposal, TypeConfig};
use super::{Raft, RaftInner, cause, no_leader, unknown};
use crate::error::Result;
use crate::state::{Command, CommandResponse, WriteOrigin};
use crate::world::World;
use crate::{codec, limits};

/// How long a write waits on a leader whose Raft lease has lapsed. On slow links, the next heartbeat renews the lease.
const LEASE_WAIT: Duration = Duration::from_secs(1);

type ProposalResult = ClientWriteResult<TypeConfig>;

/// Holds the permit of an entry until it is applied or discarded. Otherwise a client that leaves, or whose time is over,
/// could fill the log with any amount of work.
struct InFlightProposal<'a> {
    world: &'a World,
    permit: Option<AdmissionPermit>,
    /// While openraft has the entry.
    outcome: Option<OneshotReceiverOf<TypeConfig, ProposalResult>>,
}

impl Drop for InFlightProposal<'_> {
    fn drop(&mut self) {
        if let Some(outcome) = self.outcome.take() {
            probe!("an entry stays in flight after its writer has given up");
            let permit = self.permit.take();
            self.world.spawn(async move {
                let _permit = permit;
                let _ = outcome.await;
            });
        }
    }
}

impl InFlightProposal<'_> {
    async fn write(&mut self, inner: &RaftInner, proposal: Proposal) -> Result<ProposalResult, Fatal<TypeConfig>> {
        debug_assert!(
            self.permit.is_some() && self.outcome.is_none(),
            "an entry is proposed without a permit, or while it is in flight"
        );
        let (responder, outcome) = ProgressResponder::complete_only();
        let outcome = self.outcome.insert(outcome);
        inner.raft.write(proposal).responder(responder).await?;
        let outcome = outcome.await.ok();
        self.outcome = None;
        match outcome {
            Some(outcome) => Ok(outcome),
            // openraft has ended, and any call returns the reason.
            None => Err(Box::pin(inner.raft.is_initialized()).await.err().unwrap_or(Fatal::Stopped)),
        }
    }
}

impl Raft {
    /// [`Raft::submit`] on the leader.
    pub(super) async fn propose_as_leader(
        &self,
        client: ProposalClient,
        origin: WriteOrigin,
        command: &Command,
    ) -> Result<CommandResponse> {
        let inner = &*self.inner;
        let size = codec::size(command);
        inner.admit_growth(command, size)?;
        // Wait for log space before the permit. Otherwise writes without space would hold the permits that a deletion
        // needs.
        let _reservation = self.reserve_log(command, size).await?;
        let cost = ProposalCost::of(&self.view().state, command, size);
        let permit = inner.admission.admit(&inner.world, client, cost).await?;
        let clock = self.log_clock().await?;
        let proposal = inner.encode_entry(clock, origin, command.clone())?;
        let mut in_flight = InFlightProposal { world: &inner.world, permit: Some(permit), outcome: None };
        let began = inner.world.clock.now();
        // openraft refuses a write without logging it while no majority has responded lately. Repeat it for
        // `LEASE_WAIT`.
        let write = async {
            loop {
                match in_flight.write(inner, proposal.clone()).await {
                    Ok(Err(ClientWriteError::ForwardToLeader(refusal)))
                        if refusal.reason == ForwardReason::LeaseExpired
                            && inner.world.clock.now().since(began) < LEASE_WAIT => {}
                    outcome => return outcome,
                }
                probe!("a write waits for its leader to hear a majority again");
                inner.world.sleep(limits::FORWARD_RETRY).await;
            }
        };
        // From the outside in: `None` is the timeout, the first `Err` a stopped openraft, and the second one a failed
        // write.
        match inner.world.timeout(limits::WRITE_WAIT, write).await {
            Some(Ok(Ok(written))) => {
                inner.activity.commits.add(inner.world.clock.now().since(began));
                Ok(written.data)
            }
            Some(Ok(Err(ClientWriteError::ForwardToLeader(_)))) => Err(no_leader()),
            // The entry may have reached other servers, so a later leader decides about it.
            Some(Ok(Err(_))) => Err(unknown("the leader has changed")),
            Some(Err(fatal)) => Err(unknown(cause(&fatal))),
            None => Err(unknown("no majority of the servers answered in time")),
        }
    }
}
