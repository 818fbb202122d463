//! The methods of [`Account`] and [`Host`] that only quorate's own crates call.

use std::net::IpAddr;

use super::admission::NearlyFull;
use super::{Account, Client, Host, Memory, Permit};
use crate::limits;

pub trait AccountExt {
    /// Who is charged.
    fn client(&self) -> Client;

    /// Admits a blocking query, a watch or a stream by the measured memory. Call it before the wait is charged.
    ///
    /// # Errors
    /// The node is nearly full.
    fn admit_wait(&self) -> Result<(), NearlyFull>;

    /// What to charge for an event of this size. A small one is free only while its connection keeps up, because each of
    /// many streams can queue many.
    fn event_charge(&self, bytes: usize) -> usize;
}

impl AccountExt for Account {
    fn client(&self) -> Client {
        self.client
    }

    fn admit_wait(&self) -> Result<(), NearlyFull> {
        self.check_wait()
    }

    fn event_charge(&self, bytes: usize) -> usize {
        let is_behind = self.connection.backlog_bytes() > limits::EVENT_BACKLOG;
        if is_behind { bytes.max(limits::UNCOUNTED_BYTES + 1) } else { bytes }
    }
}

/// Whether dropping the permit gives nothing back.
pub fn is_free(permit: &Permit) -> bool {
    permit.0.is_none()
}

/// The connections of clients that one port may have.
pub fn client_connections(memory: Memory) -> usize {
    usize::try_from(memory.bytes() / limits::CONNECTION_MEMORY).unwrap_or(usize::MAX)
}

impl Host {
    /// A short form for other servers. Hosts whose ids collide only share their turns.
    pub(crate) fn id(self) -> u64 {
        let address = match self.0 {
            Some(IpAddr::V4(address)) => address.to_bits().into(),
            Some(IpAddr::V6(address)) => address.to_bits(),
            None => 0,
        };
        self.1 ^ address as u64 ^ ((address >> 64) as u64).rotate_left(32)
    }
}
