//! The methods of [`Account`] and [`Host`] that only quorate's own crates call.

use std::net::IpAddr;

use super::{Account, Client, Host};

pub trait AccountExt {
    /// Who is charged.
    fn client(&self) -> Client;
}

impl AccountExt for Account {
    fn client(&self) -> Client {
        self.client
    }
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
