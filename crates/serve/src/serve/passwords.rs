//! Hashes and verifies stored passwords with bcrypt, on blocking threads.
//!
//! Addresses take turns, so one client delays another by one hash. A password that was right before needs no hash again,
//! because programs such as etcdctl log in for each command.

use std::net::IpAddr;
use std::sync::Arc;

use bcrypt::HashParts;
use ring::hmac;
use tokio::sync::Semaphore;

use super::logins::KeyedLocks;
use crate::busy;
use crate::error::{Error, Result};
use crate::limits;
use crate::lru::LruCache;
use crate::secret::Secret;
use crate::sync::{Mutex, MutexExt};
use crate::world::World;

/// The passwords that are hashed at once. The other cores stay free for requests.
const PASSWORD_THREADS: usize = 2;

pub struct PasswordHasher {
    world: World,
    addresses: KeyedLocks<Option<IpAddr>, ()>,
    threads: Arc<Semaphore>,
    /// For each stored bcrypt hash, an HMAC of the password that has matched it. An HMAC is much faster to check.
    verified: Mutex<LruCache<String, hmac::Tag>>,
}

impl PasswordHasher {
    pub fn new(world: &World) -> PasswordHasher {
        PasswordHasher {
            world: world.clone(),
            addresses: KeyedLocks::new(),
            threads: Arc::new(Semaphore::new(PASSWORD_THREADS)),
            verified: Mutex::new(LruCache::counting(limits::LOGIN_CLIENTS)),
        }
    }

    /// Whether a hash that a client has made can be stored.
    pub fn accepts(hash: &str) -> bool {
        hash.parse::<HashParts>().is_ok_and(|parts| limits::PASSWORD_COSTS.contains(&parts.get_cost()))
    }

    pub async fn hash(&self, address: Option<IpAddr>, password: String) -> Result<Secret> {
        let mut salt = [0; 16];
        self.world.entropy.fill(&mut salt);
        let parts =
            self.compute(address, move || bcrypt::hash_with_salt(password, limits::PASSWORD_COST, salt)).await?;
        parts.map(|parts| Secret(parts.to_string())).map_err(|error| Error::Bug(error.to_string()))
    }

    pub async fn verify(&self, address: Option<IpAddr>, password: String, Secret(hash): &Secret) -> Result<bool> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, hash.as_bytes());
        let cached = self.verified.locked().get(hash).copied();
        if cached.is_some_and(|tag| hmac::verify(&key, password.as_bytes(), tag.as_ref()).is_ok()) {
            return Ok(true);
        }
        let tag = hmac::sign(&key, password.as_bytes());
        let stored = hash.clone();
        let is_right = self.compute(address, move || bcrypt::verify(password, &stored).unwrap_or(false)).await?;
        if is_right {
            self.verified.locked().insert(hash.clone(), tag, 0);
        }
        Ok(is_right)
    }

    /// Runs `work` on a blocking thread. It first waits for earlier work of the same address, and then for a thread.
    async fn compute<T: Send + 'static>(
        &self,
        address: Option<IpAddr>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        // Tells whom to blame for a timeout: the client's own queue, or the load of the server.
        let mut waits_for_others = false;
        let waiting = async {
            let of_address = self.addresses.lock(address).await;
            waits_for_others = true;
            (of_address, self.threads.clone().acquire_owned().await)
        };
        let permits = self.world.timeout(limits::LOGIN_TIMEOUT, waiting).await;
        let permits = permits.ok_or_else(|| {
            let reason = "too many passwords wait to be hashed";
            if waits_for_others {
                busy::overload(&self.world, "passwords", reason)
            } else {
                busy::client_excess(reason)
            }
        })?;
        // The thread holds the permits, because it goes on if the client leaves.
        self.world.blocking(move || (work(), permits).0).await.map_err(|lost| Error::Retry(lost.to_string()))
    }
}
