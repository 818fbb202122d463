//! Sessions for the protocols, on any server. The log creates and ends them, the leader renews them.

use std::time::Duration;

use quorate_base::probe;
use uuid::Uuid;

use super::{Store, WriteError};
use crate::api::phrase::INVALID_SESSION_TTL;
use crate::api::session::NewSession;
use crate::error::{Error, Result};
use crate::leader::{LeasesResponse, RenewResponse, leases, requests};
use crate::limits;
use crate::state::session::SessionBehavior;
use crate::state::{Command, CommandReply, Session, SessionQuota, SessionRow, WriteOrigin};

#[derive(Debug, Clone)]
pub struct LiveSession {
    pub id: Uuid,
    pub row: SessionRow,
    /// How long its client can rely on the session after it sent the request (G1). `None` without a TTL.
    pub lease: Option<Duration>,
}

impl LiveSession {
    /// The session, if the leader has renewed it.
    pub(super) fn after(id: Uuid, renewed: RenewResponse) -> Option<LiveSession> {
        let RenewResponse::Alive(row) = renewed else { return None };
        let lease = (!row.session.ttl.is_zero()).then(|| leases::promised(row.session.life()));
        Some(LiveSession { id, row, lease })
    }
}

impl Store {
    /// Creates a session, and returns it with its first lease. Returns `None` if the quota is used up.
    ///
    /// # Errors
    /// [`Error::Request`] if the session is invalid. [`Error::Unknown`] if it may have been created (R3).
    pub(crate) async fn open_session(
        &self,
        origin: WriteOrigin,
        new: NewSession,
        quota: Option<SessionQuota>,
    ) -> Result<Option<LiveSession>, WriteError<Error>> {
        let ttl = self.checked_ttl(&new)?;
        let session = Session {
            node_checks: new.bound_to(),
            service_checks: new.service_checks.into_iter().map(|check| check.id).collect(),
            name: new.name,
            node: if new.node.is_empty() { self.inner.identity.name.clone() } else { new.node },
            lock_delay: new.lock_delay,
            behavior: match new.behavior.as_str() {
                "" | "release" => SessionBehavior::Release,
                "delete" => SessionBehavior::Delete,
                other => {
                    let reason = format!("Invalid Behavior setting '{other}': use release or delete");
                    return Err(Error::Request(reason).into());
                }
            },
            ttl,
            exact: new.exact,
        };
        let id = self.inner.world.entropy.uuid();
        let command = match quota {
            None => Command::SessionCreate { id, session },
            Some(quota) => Command::SessionCreateWithin { id, session: session.into(), quota },
        };
        let response = self.submit(origin, command).await?;
        // Take the id from the response: a repeated request gets the session of the first one.
        let id = match response.reply.map_err(WriteError::Refused)? {
            CommandReply::Session(id) => id,
            CommandReply::Done(false) => return Ok(None),
            CommandReply::PermissionsChanged => return Err(WriteError::PermissionsChanged(response.revision)),
            other => {
                return Err(Error::Unknown(format!("the session may or may not have been created: {other:?}")).into());
            }
        };
        // The first lease is a renewal like any other, because only the current leader can grant it.
        match self.renew_session(id).await {
            Ok(Some(alive)) => Ok(Some(alive)),
            // `Error::Retry` would promise that nothing was applied (R3).
            Ok(None) => Err(Error::Unknown(format!("session {id} was created and has ended since")).into()),
            Err(error) => {
                probe!("a session is created, and no leader grants its first lease");
                Err(Error::Unknown(format!("session {id} was created, but no leader answers for it: {error}")).into())
            }
        }
    }

    fn checked_ttl(&self, new: &NewSession) -> Result<Duration> {
        let Some(ttl) = new.parsed_ttl().map_err(Error::Request)? else { return Ok(Duration::ZERO) };
        self.check_ttl(ttl, &new.ttl).map(|()| ttl)
    }

    /// Refuses a TTL outside the operator's bounds. `written` is how the client has given it.
    pub(super) fn check_ttl(&self, ttl: Duration, written: &dyn std::fmt::Display) -> Result<()> {
        let (min, max) = (self.inner.settings.session_ttl_min, limits::MAX_SESSION_TTL);
        if ttl < min || ttl > max {
            return Err(Error::Request(format!(
                "{INVALID_SESSION_TTL} '{written}', must be between [{min:?}={max:?}]"
            )));
        }
        Ok(())
    }

    /// Renews a session. Returns `None` if it does not exist or cannot be renewed.
    ///
    /// # Errors
    /// [`Error::Retry`] if no leader responds in time.
    pub async fn renew_session(&self, id: Uuid) -> Result<Option<LiveSession>> {
        Ok(LiveSession::after(id, requests::send(&self.inner.raft, requests::RenewSession(id)).await?))
    }

    /// How long each session lives without another renewal. `None` for a session that needs no renewal, and for all
    /// sessions if the leader does not respond soon. Only people use these numbers.
    pub async fn leases(&self, sessions: Vec<Uuid>) -> Vec<Option<Duration>> {
        let unknown = vec![None; sessions.len()];
        let raft = &self.inner.raft;
        if sessions.is_empty() || !raft.knows_leader() {
            return unknown;
        }
        let request = requests::SessionLeases(sessions);
        let pending = self.inner.world.timeout(limits::MEMBERS_WAIT, requests::send(raft, request));
        pending.await.and_then(Result::ok).map_or(unknown, |LeasesResponse(left)| left)
    }
}
