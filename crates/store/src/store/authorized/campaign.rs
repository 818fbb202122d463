//! One request of a campaign: it creates a candidate, or renews it and keeps it in the lock's queue (G7).
//!
//! A candidate is an exact session whose id is the hash of a secret. So the secret is in no log, state or backup, and the
//! id, which every reader of the lock sees, does not reveal it. No step uses a request id, because each is safe to repeat.
//! Start with [`AuthorizedWriter::campaign`].

use std::time::Duration;

use bytes::Bytes;
use quorate_base::probe;
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use super::write::{PermittedCommand, WriteAttempt, attempts_exhausted};
use super::{AuthorizedWriter, stopped};
use crate::api::duration::GoDuration;
use crate::error::Error;
use crate::leader::guarded::{self, AuthorizationStamp};
use crate::leader::requests;
use crate::secret::Secret;
use crate::state::campaign::{self, Campaign, CampaignInstance, CampaignTerms};
use crate::state::refusal::Refusal;
use crate::state::{Command, CommandReply, Key, Session, SessionQuota, State, WatchSubject};
use crate::store::{LiveSession, ReadOptions, WatchScope, WriteError};
use crate::world::Instant;

/// A waiter's request blocks for this part of its TTL, so that the next one renews it in time.
const WAITS_PER_TTL: u32 = 3;
/// Waits end on a multiple of this time, so that one wake-up of a server handles many waiters and their next requests.
/// A longer one would make bursts that delay other clients.
const WAIT_TICK: Duration = Duration::from_millis(100);
/// The name of every candidate's session. It does not have the key, which a reader of sessions may not see.
const SESSION_NAME: &str = "candidate";

/// One request of a client's loop.
pub struct CampaignRequest {
    pub lock: Key,
    /// The secret of the last response. Empty in the first request.
    pub candidate: Secret,
    pub ttl: Duration,
    pub value: Option<Bytes>,
    /// The id of an instance at the caller's agent.
    pub service: Option<String>,
    /// The node on which a new candidate's session is shown.
    pub node: String,
    pub quota: Option<SessionQuota>,
}

/// `Busy` is the protocol's refusal of a wait.
pub enum CampaignOutcome<Busy> {
    /// The request had no live candidate. This is the secret of a new one, which is not in the queue yet.
    Created(Secret),
    /// The client has too many sessions for a new candidate.
    TooManySessions,
    Waits,
    /// The candidate is renewed and in the queue, but its request may not wait.
    MayNotWait(Busy),
    /// The client may rely on the lock for `lease` after it has sent the request.
    Leads {
        fence: u64,
        lease: Duration,
    },
}

/// The id of a candidate's session. With another key, the same secret names no session.
fn session_of(lock: &Key, candidate: &Secret) -> Uuid {
    let hash = Sha256::new().chain_update(Sha256::digest(&candidate.0)).chain_update(lock.as_bytes()).finalize();
    uuid::Builder::from_random_bytes(std::array::from_fn(|at| hash[at])).into_uuid()
}

/// When a wait ends: on its last [`WAIT_TICK`], unless that would take more than half of it.
fn end_of_wait(now: Instant, longest: Duration) -> Instant {
    let Instant(latest) = now + longest;
    Instant(latest - latest % WAIT_TICK.as_nanos() as u64).max(now + longest / 2)
}

fn fence_of(state: &State, lock: &Key, session: Uuid) -> Option<u64> {
    state.kv().holder(lock).filter(|holder| holder.session == session).map(|holder| holder.fence)
}

/// Whether a candidate holds or awaits its lock with these terms, so that its request needs no entry.
fn is_campaigning(state: &State, session: Uuid, terms: &CampaignTerms) -> bool {
    let Some(candidacy) = state.candidacy(session).filter(|candidacy| candidacy.terms == *terms) else { return false };
    let waits = !candidacy.needs_validation && state.queues().position_of(&terms.lock, session).is_some();
    waits || fence_of(state, &terms.lock, session).is_some()
}

/// Whether a candidate has another TTL or other terms. Neither ever changes, so any state can tell.
fn has_other_terms(state: &State, session: Uuid, ttl: Duration, terms: &CampaignTerms) -> bool {
    state.sessions().get(session).is_some_and(|row| row.session.ttl != ttl)
        || state.candidacy(session).is_some_and(|candidacy| candidacy.terms != *terms)
}

impl AuthorizedWriter<'_> {
    /// Handles one request of a campaign. The writer must have no request id. Only a request that has to wait calls
    /// `admit_wait`, and keeps its result meanwhile, so no budget of waits can refuse a leader's renewal.
    ///
    /// # Errors
    /// A permission is missing, the state refuses the terms, or there is no leader. The client keeps its candidate.
    pub async fn campaign<Permit, Busy>(
        &self,
        request: &CampaignRequest,
        admit_wait: impl FnOnce() -> Result<Permit, Busy>,
    ) -> Result<CampaignOutcome<Busy>, WriteError> {
        debug_assert!(self.fence.is_none() && self.request.is_none(), "G7: a campaign would drop a fence or an id");
        let store = self.store.unchecked();
        store.raft().require_version(campaign::FIRST_VERSION).await?;
        store.check_ttl(request.ttl, &GoDuration::from(request.ttl))?;
        campaign::check_value(request.value.as_deref().unwrap_or_default()).map_err(WriteError::Refused)?;
        let (lock, session) = (&request.lock, session_of(&request.lock, &request.candidate));
        let instance = self.instance(lock, request.service.as_deref()).await?;
        let terms = CampaignTerms { lock: lock.clone(), value: request.value.clone(), instance };
        let command = Command::Campaign(Campaign { session, terms: terms.clone(), wait: None }.into());

        // A request with other terms renews nothing. Its client gets no fence, so its lock must pass on.
        if store.read_local(|state| has_other_terms(state, session, request.ttl, &terms)) {
            return Err(WriteError::Refused(Refusal::CampaignChanged));
        }

        let held_before = store.read_local(|state| fence_of(state, lock, session));

        // Renew before all else. The lease counts from here, whenever the lock is granted.
        let renewed = match request.candidate.0.is_empty() {
            true => None,
            false => self.renew_candidate(&command, session).await?,
        };
        let Some(LiveSession { row, lease: Some(lease), .. }) = renewed else {
            return self.create_candidate(request, &command, session, &terms).await;
        };
        if row.session.ttl != request.ttl {
            return Err(WriteError::Refused(Refusal::CampaignChanged));
        }

        // Whatever ends a candidate's hold also ends its renewals. So this one has confirmed a hold that began before it.
        if let Some(fence) = held_before
            && store.read_local(|state| is_campaigning(state, session, &terms))
        {
            return Ok(CampaignOutcome::Leads { fence, lease });
        }

        // Join the queue, unless this is a routine request. A server that lags only writes a needless entry.
        if !store.read_local(|state| is_campaigning(state, session, &terms)) {
            match self.write(command).await {
                // The candidate has ended since its renewal. The next request gets a new one.
                Err(WriteError::Refused(Refusal::SessionNotFound { .. })) => return Ok(CampaignOutcome::Waits),
                written => written?,
            };
            store.fresh_view(&ReadOptions::default()).await?;
        }

        // Wait for the grant, and confirm it in the newest state: this server may not have seen the hold end.
        let holds = |state: &State| fence_of(state, lock, session).is_some();
        if !store.read_local(holds) {
            let _permit = match admit_wait() {
                Ok(permit) => permit,
                Err(busy) => return Ok(CampaignOutcome::MayNotWait(busy)),
            };
            self.await_turn(lock, session, request.ttl / WAITS_PER_TTL).await?;
        }
        if !store.read_local(holds) {
            return Ok(CampaignOutcome::Waits);
        }
        let newest = store.fresh_view(&ReadOptions::default()).await?.view;
        let fence = fence_of(&newest.state, lock, session);
        Ok(fence.map_or(CampaignOutcome::Waits, |fence| CampaignOutcome::Leads { fence, lease }))
    }

    /// Ends a candidate, and passes its lock on. A candidate that has ended already counts as resigned.
    ///
    /// # Errors
    /// As [`AuthorizedWriter::write`].
    pub async fn resign(&self, lock: Key, candidate: &Secret) -> Result<CommandReply, WriteError> {
        self.store.unchecked().raft().require_version(campaign::FIRST_VERSION).await?;
        self.write(Command::Resign { session: session_of(&lock, candidate), lock }).await
    }

    /// Finds the instance with this id at the caller's agent.
    pub(super) async fn instance(&self, lock: &Key, id: Option<&str>) -> Result<Option<CampaignInstance>, WriteError> {
        let Some(id) = id else { return Ok(None) };
        let store = self.store.unchecked();
        let find =
            |state: &State| state.catalog().service(self.caller.agent(), id).map(|row| CampaignInstance::of(row));
        if let Some(instance) = store.read_local(find) {
            return Ok(Some(instance));
        }
        // Only the newest state says that it is missing, and only to a client that may use the lock.
        let release = Command::LockRelease { lock: lock.clone(), session: Uuid::nil(), fence: None };
        self.store.permit(self.caller, &release, false).await?;
        let newest = store.fresh_view(&ReadOptions::default()).await?.view;
        find(&newest.state).map(Some).ok_or_else(|| WriteError::Refused(Refusal::InstanceCannotLead { id: id.into() }))
    }

    /// Has the leader renew a session, if the caller may campaign. Returns `None` if it has ended or cannot be renewed.
    async fn renew_candidate(&self, campaign: &Command, session: Uuid) -> Result<Option<LiveSession>, WriteError> {
        let store = self.store.unchecked();
        for _ in self.store.attempts() {
            let PermittedCommand { token, permissions_index, .. } =
                self.store.permit(self.caller, campaign, false).await?;
            let stamp = permissions_index.map(|permissions_index| AuthorizationStamp { token, permissions_index });
            // `None` means that the permissions have changed since the check, so try again.
            if let Some(renewed) = guarded::send(store.raft(), stamp, requests::RenewSession(session)).await? {
                return Ok(LiveSession::after(session, renewed));
            }
        }
        Err(attempts_exhausted(store.world()).into())
    }

    /// Creates a candidate in place of `old`, which cannot be renewed. It does not join the queue, so it never wins if
    /// the response is lost.
    async fn create_candidate<Busy>(
        &self,
        request: &CampaignRequest,
        campaign: &Command,
        old: Uuid,
        terms: &CampaignTerms,
    ) -> Result<CampaignOutcome<Busy>, WriteError> {
        let store = self.store.unchecked();
        // An unhealthy instance gets no new candidate. It keeps the old one, which goes on if it recovers in time.
        if let Some(instance) = &terms.instance {
            self.store.permit(self.caller, campaign, false).await?;
            let newest = store.fresh_view(&ReadOptions::default()).await?.view;
            if !newest.state.is_fit_to_lead(instance) || newest.state.candidacy(old).is_some() {
                probe!("an unhealthy instance cannot campaign");
                return Err(WriteError::Refused(Refusal::InstanceCannotLead { id: instance.id.clone() }));
            }
        }
        probe!(!request.candidate.0.is_empty(), "a request of an ended candidate gets a new one");
        // The campaign is only authorized and validated here. The entry creates the session.
        let create = |WriteAttempt { origin, .. }| async move {
            let secret = Secret(store.world().entropy.uuid().simple().to_string());
            let id = session_of(&request.lock, &secret);
            let (name, node) = (SESSION_NAME.into(), request.node.clone());
            let session = Session { name, node, ttl: request.ttl, exact: true, ..Session::default() };
            let command = match request.quota.clone() {
                None => Command::SessionCreate { id, session },
                Some(quota) => Command::SessionCreateWithin { id, session: session.into(), quota },
            };
            let response = store.submit(origin, command).await?;
            match response.reply.map_err(WriteError::Refused)? {
                CommandReply::Session(_) => Ok(CampaignOutcome::Created(secret)),
                CommandReply::Done(false) => Ok(CampaignOutcome::TooManySessions),
                CommandReply::PermissionsChanged => Err(WriteError::PermissionsChanged(response.revision)),
                other => Err(Error::Retry(format!("no candidate was created: {other:?}")).into()),
            }
        };
        self.authorize_and_submit(campaign, false, create).await
    }

    /// Waits while a candidate is in the queue, for at most `longest`. A request that ends here, for whatever reason,
    /// leaves its candidate in the queue.
    async fn await_turn(&self, lock: &Key, session: Uuid, longest: Duration) -> Result<(), Error> {
        let store = self.store.unchecked();
        // Every grant changes the key. A wait for the queue itself would wake all waiters whenever one joins.
        let wait = store.inner.watch.wait(WatchScope::Key(WatchSubject::Kv, lock.clone()))?;
        let end = end_of_wait(store.world().clock.now(), longest);
        let leaves_queue = async {
            while store.read_local(|state| state.queues().position_of(lock, session).is_some()) {
                wait.changed().await;
            }
        };
        tokio::select! {
            biased;
            () = leaves_queue => Ok(()),
            () = store.world().clock.sleep_until(end) => Ok(()),
            () = store.raft().stale() => {
                Err(Error::Retry("this server lags, and cannot see the lock pass on: repeat the request".into()))
            }
            () = stopped(self.store.0.stopping.clone()) => {
                Err(Error::Retry("This server is shutting down; repeat the request at another one".into()))
            }
        }
    }
}
