//! The methods of [`EtcdStore`] that only quorate's own crates call.

use quorate_state::internal::Cursor;

use super::lease::LeaseLeft;
use super::watch::Changes;
use super::writer::EtcdWriter;
use super::{EtcdError, EtcdStore, Watch};
use crate::state::{Key, State};
use crate::store::{AccessError, Caller};

pub trait EtcdStoreExt {
    /// Writes with the rights of this caller.
    fn writer<'a>(&'a self, caller: &'a Caller) -> EtcdWriter<'a>;

    /// The next changes of a watch in a state of this server. No state may be older than the one before.
    ///
    /// # Errors
    /// The caller has lost the right to the range.
    fn changes(&self, caller: &Caller, watch: &mut Watch, state: &State) -> Result<Changes, AccessError>;

    /// A lease, and its keys if they are asked for. `None` if it does not exist.
    ///
    /// # Errors
    /// The caller may not use leases or read those keys, or there is no leader.
    fn lease_with_keys(
        &self,
        caller: &Caller,
        id: i64,
        with_keys: bool,
    ) -> impl Future<Output = Result<Option<(LeaseLeft, impl Cursor<Key>)>, EtcdError>> + Send;

    /// The ids of all leases.
    ///
    /// # Errors
    /// The caller may not read the keys of all leases, or there is no leader.
    fn lease_ids(&self, caller: &Caller) -> impl Future<Output = Result<impl Cursor<i64>, EtcdError>> + Send;

    /// Frees all cached earlier revisions, with the replaced rows that they keep. It can take as long as those are many.
    fn shed_caches(&self);
}

impl EtcdStoreExt for EtcdStore {
    fn writer<'a>(&'a self, caller: &'a Caller) -> EtcdWriter<'a> {
        EtcdWriter { keys: self, caller }
    }

    fn changes(&self, caller: &Caller, watch: &mut Watch, state: &State) -> Result<Changes, AccessError> {
        self.next_changes(caller, watch, state)
    }

    async fn lease_with_keys(
        &self,
        caller: &Caller,
        id: i64,
        with_keys: bool,
    ) -> Result<Option<(LeaseLeft, impl Cursor<Key>)>, EtcdError> {
        self.find_lease(caller, id, with_keys).await
    }

    async fn lease_ids(&self, caller: &Caller) -> Result<impl Cursor<i64>, EtcdError> {
        self.list_leases(caller).await
    }

    fn shed_caches(&self) {
        self.snapshots.evict(std::time::Duration::ZERO);
    }
}
