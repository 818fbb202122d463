//! Limits the number of open connections, in total and for each client address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use crate::limits;
use crate::sync::{Mutex, MutexExt};

/// A port refuses an address that holds more than this many times the connections that are still free.
const CONNECTION_SHARE: usize = 7;

/// The number of connections that a port may have. It wants `wanted` of them, and `open_files` may be open. Each
/// connection is an open file, and the log stops if it cannot open its next file. So all ports together leave
/// [`limits::RESERVED_FILES`] files, and share the rest in eighths.
pub fn affordable(open_files: usize, wanted: usize, eighths: usize) -> usize {
    let reserved = limits::RESERVED_FILES.min(open_files / 2);
    wanted.min((open_files - reserved) / 8 * eighths)
}

pub struct ConnectionLimiter {
    max: usize,
    per_client: usize,
    counts: Mutex<ConnectionCounts>,
}

#[derive(Default)]
struct ConnectionCounts {
    total: usize,
    /// The number of connections of each client that has any.
    clients: BTreeMap<IpAddr, usize>,
}

/// What to do with a new connection.
pub enum ConnectionAdmission {
    Granted(ConnectionPermit),
    /// Only tell the client that it has too many connections. This message also needs a permit.
    ClientFull(ConnectionPermit),
    /// No permit is left for any client.
    Full,
}

impl ConnectionLimiter {
    pub fn new(max: usize, per_client: usize) -> Arc<Self> {
        Arc::new(ConnectionLimiter { max, per_client, counts: Mutex::default() })
    }

    pub fn capacity(&self) -> usize {
        self.max
    }

    pub fn used(&self) -> usize {
        self.counts.locked().total
    }

    /// Takes a permit for a connection, if one is free.
    pub fn admit(self: &Arc<Self>, client: IpAddr) -> ConnectionAdmission {
        // A client can use IPv4 on an IPv6 socket.
        let client = client.to_canonical();
        let mut counts = self.counts.locked();
        if counts.total >= self.max {
            return ConnectionAdmission::Full;
        }
        counts.total += 1;
        let of_client = counts.clients.get(&client).copied().unwrap_or_default();
        // With few open files, `per_client` can be more than the port has.
        if of_client >= self.per_client || of_client / CONNECTION_SHARE > self.max - counts.total {
            return ConnectionAdmission::ClientFull(ConnectionPermit { limiter: self.clone(), client: None });
        }
        counts.clients.insert(client, of_client + 1);
        ConnectionAdmission::Granted(ConnectionPermit { limiter: self.clone(), client: Some(client) })
    }
}

/// Permits one connection, until it is dropped.
pub struct ConnectionPermit {
    limiter: Arc<ConnectionLimiter>,
    /// `None` if the connection is being refused.
    client: Option<IpAddr>,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut counts = self.limiter.counts.locked();
        counts.total -= 1;
        let Some(client) = self.client else { return };
        if let Some(of_client) = counts.clients.get_mut(&client) {
            *of_client -= 1;
            if *of_client == 0 {
                counts.clients.remove(&client);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seats_are_given_back_until_nothing_is_left_to_count() {
        let limiter = ConnectionLimiter::new(10, 1);
        let (a, b): (IpAddr, IpAddr) = ([10, 0, 0, 1].into(), [10, 0, 0, 2].into());
        let taken = [limiter.admit(a), limiter.admit(b), limiter.admit(a)];
        assert!(matches!(
            taken,
            [ConnectionAdmission::Granted(_), ConnectionAdmission::Granted(_), ConnectionAdmission::ClientFull(_)]
        ));
        assert_eq!(limiter.counts.lock().unwrap().total, 3);
        drop(taken);
        let counts = limiter.counts.lock().unwrap();
        assert!(counts.total == 0 && counts.clients.is_empty());
    }

    #[test]
    fn one_address_never_gets_all_seats() {
        let limiter = ConnectionLimiter::new(80, 1000);
        let admit = |last| {
            Some(limiter.admit([10, 0, 0, last].into())).filter(|it| matches!(it, ConnectionAdmission::Granted(_)))
        };
        let taken = Vec::from_iter(std::iter::from_fn(|| admit(1)));
        assert_eq!((taken.len(), admit(2).is_some()), (70, true));
    }

    #[test]
    fn connections_over_all_clients_are_bounded() {
        let limiter = ConnectionLimiter::new(1000, 1);
        let taken: Vec<ConnectionAdmission> =
            (0..1000_u32).map(|n| limiter.admit(IpAddr::from(n.to_be_bytes()))).collect();
        assert!(taken.iter().all(|permit| matches!(permit, ConnectionAdmission::Granted(_))));
        assert!(matches!(limiter.admit([255, 0, 0, 1].into()), ConnectionAdmission::Full));
        assert!(matches!(limiter.admit([0, 0, 0, 1].into()), ConnectionAdmission::Full));
    }
}
