//! The methods of [`Store`] that only quorate's own crates call.

use std::borrow::Borrow;

use super::Store;
use crate::error::Result;
use crate::raft::room::DiskNeeds;
use crate::state::refusal::TypedResponse;
use crate::state::{Command, GuardedOrigin, LogTime};

pub trait StoreExt {
    /// Writes a command to the log, and returns its result. It checks no rights: the command of a client goes through a
    /// [`Writer`](super::authorized::Writer).
    ///
    /// # Errors
    /// As `Raft::submit`: `Retry` if the command was certainly not applied, `Unknown` if it may have been (R3).
    fn submit(
        &self,
        origin: impl Into<GuardedOrigin>,
        command: impl Borrow<Command>,
    ) -> impl Future<Output = Result<TypedResponse>>;

    fn disk_needs(&self) -> DiskNeeds;

    /// The log time of this moment, if this server leads.
    fn log_now(&self) -> Option<LogTime>;

    /// Checks that this server votes and has caught up, and that the cluster has its data.
    ///
    /// # Errors
    /// `Retry` or `Busy`, with what this server waits for.
    fn require_ready(&self) -> impl Future<Output = Result<()>>;
}

impl StoreExt for Store {
    fn disk_needs(&self) -> DiskNeeds {
        self.inner.raft.disk_needs()
    }

    fn log_now(&self) -> Option<LogTime> {
        self.inner.raft.log_now()
    }

    async fn require_ready(&self) -> Result<()> {
        self.inner.raft.require_ready().await?;
        self.require_data().await
    }

    // Not an `async fn`, which would hold the arguments twice.
    fn submit(
        &self,
        origin: impl Into<GuardedOrigin>,
        command: impl Borrow<Command>,
    ) -> impl Future<Output = Result<TypedResponse>> {
        self.inner.raft.submit(origin, command)
    }
}
