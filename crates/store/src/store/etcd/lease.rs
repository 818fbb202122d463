//! Leases, on any server. The log creates and ends them, and the leader renews them (E4).

use std::time::Duration;

use super::writer::EtcdWriter;
use super::{EtcdError, EtcdStore};
use crate::acl::{self, AccessLevel, AclResource};
use crate::error::Error;
use crate::leader::{LeasesResponse, RenewResponse, guarded, requests};
use crate::limits;
use crate::state::Key;
use crate::state::cursor::{TableCursor, etcd_leases, keys_of_lease};
use crate::state::etcd::migration::check_lease_not_copied;
use crate::state::etcd::{EtcdChange, EtcdLease};
use crate::store::authorized::attempts_exhausted;
use crate::store::{Caller, ReadOptions, WriteError};

/// While a server checks the permissions for a list of all leases, it yields to other tasks after this many.
const ETCD_AUTHORIZED_LEASES: usize = 256;

/// The id that no lease has. So it has no keys.
const NO_LEASE: i64 = 0;

/// A lease, and how long it lives without another renewal.
pub struct LeaseLeft {
    pub lease: EtcdLease,
    pub left: Duration,
}

impl EtcdWriter<'_> {
    /// Creates a lease, and returns its id, its TTL and the revision. For the id 0 it draws a positive one.
    ///
    /// # Errors
    /// As [`EtcdWriter::write`].
    pub async fn grant(&self, id: i64, ttl: u64) -> Result<(i64, u64, u64), WriteError<EtcdError>> {
        // The shift clears the sign bit, and 0 is not a valid id.
        let drawn = || (self.keys.store().world().entropy.u64() >> 1).max(1).cast_signed();
        let (lease, ttl) = (if id == 0 { drawn() } else { id }, ttl.max(limits::MIN_ETCD_TTL));
        self.write(EtcdChange::Grant { lease, ttl }).await.map(|done| (lease, ttl, done.revision))
    }
}

impl EtcdStore {
    /// Gives a lease its whole TTL again. `None` if it does not exist.
    ///
    /// # Errors
    /// The caller may not write its keys, only the source of an import can renew it, or there is no leader.
    pub async fn renew(&self, caller: &Caller, id: i64) -> Result<Option<EtcdLease>, EtcdError> {
        let raft = &self.store().inner.raft;
        for attempt in self.authorized.attempts() {
            // The first attempt uses this server's state, which may lack the lease, or have an earlier one with the
            // same id. So only later attempts, which read linearizably, may refuse or report the lease as gone.
            let is_newest = attempt > 0;
            let view = if is_newest { raft.linearizable().await? } else { raft.view() };
            let keys = view.state.etcd();
            match self.permit(caller, &view.state, |permissions| {
                acl::etcd::permit_lease(keys, permissions, id, AccessLevel::Write)
            }) {
                Err(_) if !is_newest => continue,
                permitted => permitted?,
            }
            // Only the source of an import can renew a copied lease. Report an error, and not a lease that is gone: a
            // client that keeps trying can renew it again after the cutover.
            match check_lease_not_copied(&view.state, id) {
                Err(_) if !is_newest => continue,
                Err(refusal) => {
                    raft.report_refusal(&refusal);
                    return Err(Error::Request(refusal.to_string()).into());
                }
                Ok(()) => {}
            }
            let stamp = self.authorized.authorization_stamp(caller, &view.state)?;
            let renewed = match keys.lease(id) {
                Some(lease) => guarded::send(raft, Some(stamp), requests::RenewEtcd(lease.timer())).await?,
                None => Some(RenewResponse::Gone),
            };
            match renewed {
                Some(RenewResponse::Alive(lease)) => return Ok(Some(lease)),
                Some(_) if is_newest => return Ok(None),
                // The permissions have changed, or the lease seems gone in a state that may be stale: try again.
                _ => {}
            }
        }
        Err(attempts_exhausted(self.store().world()).into())
    }

    /// A lease, and its keys if they are requested. `None` if it does not exist.
    ///
    /// # Errors
    /// The caller may not use leases or read those keys, or there is no leader.
    pub async fn lease_with_keys(
        &self,
        caller: &Caller,
        id: i64,
        with_keys: bool,
    ) -> Result<Option<(LeaseLeft, impl TableCursor<Key> + use<>)>, EtcdError> {
        let view = self.authorized.fresh_view(caller, &ReadOptions::default()).await?.view;
        let space = view.state.etcd();
        // Only the keys of a lease are secret.
        let listed_lease = if with_keys { id } else { NO_LEASE };
        self.permit(caller, &view.state, |permissions| {
            acl::etcd::permit_lease(space, permissions, listed_lease, AccessLevel::Read)
        })?;
        let Some(lease) = space.lease(id) else { return Ok(None) };
        if check_lease_not_copied(&view.state, id).is_err() {
            // The lease is a copy from the source of an import, which can end it at any moment. So no time is promised.
            return Ok(Some((LeaseLeft { lease, left: Duration::ZERO }, keys_of_lease(space, listed_lease))));
        }
        let LeasesResponse(left) = requests::send(&self.store().inner.raft, requests::EtcdLease(lease.timer())).await?;
        let left = left.first().copied().flatten().unwrap_or(lease.life());
        Ok(Some((LeaseLeft { lease, left }, keys_of_lease(space, listed_lease))))
    }

    /// The ids of all leases.
    ///
    /// # Errors
    /// The caller may not read the keys of all leases, or there is no leader.
    pub async fn lease_ids(&self, caller: &Caller) -> Result<impl TableCursor<i64> + use<>, EtcdError> {
        let view = self.authorized.fresh_view(caller, &ReadOptions::default()).await?.view;
        let (keys, authorizer) = (view.state.etcd(), self.authorized.authorizer(caller, &view.state)?);
        let ids = etcd_leases(keys).map(|lease| lease.id);
        // Check each lease, and `NO_LEASE` first, so that an empty list needs the permission to use leases too.
        if !authorizer.permissions().allows_all(AclResource::EtcdKey, "", AccessLevel::Read) {
            for (seen, id) in (1_usize..).zip(std::iter::once(NO_LEASE).chain(ids.clone())) {
                acl::etcd::permit_lease(keys, authorizer.permissions(), id, AccessLevel::Read)?;
                if seen.is_multiple_of(ETCD_AUTHORIZED_LEASES) {
                    tokio::task::yield_now().await;
                }
            }
        }
        Ok(ids)
    }
}
