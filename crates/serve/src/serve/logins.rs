//! Every attempt to log in with a name and a password passes here, in any protocol. It limits guesses, and reports them.
//!
//! Failures slow down only their own pair of address and user, and lock no account. An attempt waits before its password
//! is looked at, so a client that does not wait learns nothing. Start with [`LoginThrottle::admit`].

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedMutexGuard;

use crate::busy;
use crate::error::Result;
use crate::limits;
use crate::lru::LruCache;
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, ProblemKind, World};

/// A fair lock for each key. The least recently used ones are forgotten.
pub(super) struct KeyedLocks<K, V>(Mutex<LruCache<K, Arc<tokio::sync::Mutex<V>>>>);

impl<K: Ord, V: Default> KeyedLocks<K, V> {
    pub fn new() -> Self {
        KeyedLocks(Mutex::new(LruCache::counting(limits::LOGIN_CLIENTS)))
    }

    pub async fn lock(&self, key: K) -> OwnedMutexGuard<V> {
        let lock = {
            let mut all = self.0.locked();
            // Inserting it again marks the lock as the most recently used.
            let lock = all.remove(&key).unwrap_or_default();
            all.insert(key, lock.clone(), 0);
            lock
        };
        lock.lock_owned().await
    }
}

/// The logins at one port.
pub struct LoginThrottle {
    world: World,
    protocol: &'static str,
    /// Leaky buckets of failures, each as the time when it is empty. All unknown names of an address share one, so they
    /// cannot evict the others.
    buckets: KeyedLocks<(Option<IpAddr>, Option<String>), Instant>,
}

/// The permission to check one password. It counts as a failure unless it ends as a success.
pub struct PasswordAttempt<'a> {
    logins: &'a LoginThrottle,
    address: Option<IpAddr>,
    user: Option<&'a str>,
    bucket: OwnedMutexGuard<Instant>,
    before: Instant,
}

impl LoginThrottle {
    pub fn new(world: &World, protocol: &'static str) -> LoginThrottle {
        LoginThrottle { world: world.clone(), protocol, buckets: KeyedLocks::new() }
    }

    /// Waits until a client may try a password. `user` is `None` if no user has the name.
    ///
    /// # Errors
    /// [`Error::Busy`](crate::error::Error::Busy) after the timeout. The password may be right, so the client must not
    /// hear that it is wrong.
    pub async fn admit<'a>(
        &'a self,
        address: Option<IpAddr>,
        user: Option<&'a str>,
        timeout: Duration,
    ) -> Result<PasswordAttempt<'a>> {
        let world = &self.world;
        let address = address.map(|address| address.to_canonical());
        let waiting = async {
            let bucket = self.buckets.lock((address, user.map(String::from))).await;
            let delay = delay(*bucket, world.clock.now());
            if !delay.is_zero() {
                world.sleep(delay).await;
            }
            bucket
        };
        let mut bucket = world.timeout(timeout, waiting).await.ok_or_else(|| {
            let reason = "this address has too many failed or pending logins of this user: correct its password";
            busy::reported_as(ProblemKind::WrongPassword, reason)
        })?;
        // Count the attempt as a failure now, in case it is abandoned. `end` restores `before` after a success.
        let before = *bucket;
        *bucket = after_failure(before, world.clock.now());
        Ok(PasswordAttempt { logins: self, address, user, bucket, before })
    }

    /// Enters a refused login in the register of problems.
    pub fn report(&self, address: Option<IpAddr>, cause: impl std::fmt::Display) {
        let client = address.map(|address| address.to_string()).unwrap_or_default();
        self.world.problems().report(ProblemKind::WrongPassword, client, format_args!("{}: {cause}", self.protocol));
    }
}

impl PasswordAttempt<'_> {
    pub fn end(mut self, is_right: bool) {
        match self.user {
            _ if is_right => *self.bucket = self.before,
            Some(user) => self.logins.report(self.address, format_args!("wrong password of user {user:?}")),
            // People type their password in place of the name.
            None => self.logins.report(self.address, "no user has this name"),
        }
    }
}

/// A bucket is the time at which its failures are forgotten. Each failure moves that by one `LOGIN_INTERVAL`.
fn after_failure(bucket: Instant, now: Instant) -> Instant {
    bucket.max(now) + limits::LOGIN_INTERVAL
}

/// How long to wait until one more failure fits into the bucket, which holds `LOGIN_BURST` of them.
fn delay(bucket: Instant, now: Instant) -> Duration {
    after_failure(bucket, now).since(now).saturating_sub(limits::LOGIN_INTERVAL * limits::LOGIN_BURST)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use quorate_testkit::clock::test_world;

    #[tokio::test]
    async fn failures_delay_only_their_own_address_and_user() {
        let (world, clock) = test_world();
        let logins = LoginThrottle::new(&world, "test");
        let admit = |host: u8, user| {
            logins.admit(Some([127, 0, 0, host].into()), Some(user), limits::LOGIN_TIMEOUT).map(Result::unwrap)
        };
        for _ in 0..limits::LOGIN_BURST {
            admit(1, "a").now_or_never().unwrap().end(true);
            admit(1, "a").now_or_never().unwrap().end(false);
        }
        let mut delayed = Box::pin(admit(1, "a"));
        assert!(delayed.as_mut().now_or_never().is_none());
        assert!(admit(2, "a").now_or_never().is_some() && admit(1, "b").now_or_never().is_some());
        clock.advance(limits::LOGIN_INTERVAL);
        assert!(delayed.now_or_never().is_some());
        assert!(admit(1, "a").now_or_never().is_none(), "an abandoned attempt counts too");
    }
}
