//! A client that renews a ZooKeeper session at irregular times, and then lets it expire. The checker checks its end
//! (Z3).

use std::net::SocketAddr;
use std::time::Duration;

use super::session::Session;
use crate::choose::Choose;
use crate::history::{ModelHistory, RenewalTarget};
use crate::log::Lease;
use crate::serial::Serial;
use crate::zookeeper::{Request, TIMEOUT};

impl Serial {
    /// Opens one session, renews it a few times at these servers, and falls silent.
    pub async fn lease_zookeeper_session(&self, servers: &[SocketAddr], history: &ModelHistory) {
        let mut session = Session::new();
        for _ in 0..=self.below(4) {
            let sent = history.now();
            let (request, is_alive) = match session.connection {
                Some(_) => ("ping", session.call(self, Request::Ping.encode()).await.map(|reply| reply.error == 0)),
                None => ("connect", session.connect(self, self.pick(servers)).await),
            };
            let outcome = match is_alive {
                Some(true) => {
                    RenewalTarget::Granted(Duration::from_millis(session.hello.timeout.unsigned_abs().into()))
                }
                Some(false) => RenewalTarget::Refused,
                None => RenewalTarget::Unknown,
            };
            history.renewed(Lease::ZooKeeper(session.hello.session), request, sent, outcome);
            if !matches!(outcome, RenewalTarget::Granted(_)) || self.chance(25) {
                session.connection = None;
            }
            // Some renewals come too soon to reach the leader, and some race with the expiry.
            let longest = self.pick(&[TIMEOUT / 6, TIMEOUT / 3, TIMEOUT * 4 / 3]);
            self.world.sleep(Duration::from_millis(self.below(longest.as_millis() as u64))).await;
        }
        // An open connection alone is no sign of life.
        if self.chance(20) {
            self.world.sleep(TIMEOUT * 2).await;
        }
    }
}
