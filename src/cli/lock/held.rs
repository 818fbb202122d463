//! A lock for one holder, or a semaphore for several.

use std::time::Duration;

use crate::client::http::Http;
use crate::client::keeper::{Keeper, Loss};
use crate::client::lock::{Guard, Lock};
use crate::client::semaphore::{Place, Semaphore};
use crate::error::Result;
use crate::world::Instant;

pub enum Wanted {
    One(Box<Lock>),
    Several(Semaphore),
}

pub enum Held {
    One(Box<Guard>),
    Several(Place),
}

impl Wanted {
    /// A lock and a semaphore use the same key. So a command with another limit gets an error.
    pub fn new(http: &Http, prefix: &str, n: usize, name: &str, ttl: Duration) -> Wanted {
        match n {
            1 => Wanted::One(Lock::new(http, &format!("{prefix}/.lock")).session(name, ttl).into()),
            n => Wanted::Several(Semaphore::new(http, prefix, n).session(name, ttl)),
        }
    }

    pub async fn acquire(
        &self,
        timeout: Option<Duration>,
        called_off: impl Future<Output = ()>,
    ) -> Result<Option<Held>> {
        Ok(match self {
            Wanted::One(lock) => lock.acquire_unless(timeout, called_off).await?.map(Box::new).map(Held::One),
            Wanted::Several(semaphore) => semaphore.acquire_unless(timeout, called_off).await?.map(Held::Several),
        })
    }

    pub async fn remove(&self) -> Result<bool> {
        match self {
            Wanted::One(lock) => lock.remove().await,
            Wanted::Several(semaphore) => semaphore.remove().await,
        }
    }
}

impl Held {
    pub fn key(&self) -> String {
        match self {
            Held::One(guard) => guard.key().to_string(),
            Held::Several(slot) => slot.key(),
        }
    }

    pub fn fence(&self) -> Option<u64> {
        match self {
            Held::One(guard) => guard.fence(),
            Held::Several(slot) => slot.fence(),
        }
    }

    pub fn keeper(&self) -> &Keeper {
        match self {
            Held::One(guard) => guard.keeper(),
            Held::Several(slot) => slot.keeper(),
        }
    }

    pub fn until(&self) -> Option<Instant> {
        self.keeper().until()
    }

    pub async fn lost(&self) -> Loss {
        match self {
            Held::One(guard) => guard.lost().await,
            Held::Several(slot) => slot.lost().await,
        }
    }

    pub async fn is_held(&self) -> Result<bool> {
        match self {
            Held::One(guard) => guard.is_held().await,
            Held::Several(slot) => slot.is_held().await,
        }
    }

    pub async fn release(self) -> Result<bool> {
        match self {
            Held::One(guard) => guard.release().await,
            Held::Several(slot) => slot.release().await,
        }
    }
}
