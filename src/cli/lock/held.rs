//! A lock for one holder, or a semaphore for several.

use std::time::Duration;

use crate::client::http::Http;
use crate::client::keeper::{Keeper, Loss};
use crate::client::lock::{Guard, Lock};
use crate::client::semaphore::{Place, Semaphore};
use crate::error::{Error, Result};
use crate::world::Instant;

pub enum LockOrSemaphore {
    One(Box<Lock>),
    Several(Semaphore),
}

pub enum HeldLockOrSlot {
    One(Box<Guard>),
    Several(Place),
}

impl LockOrSemaphore {
    /// A lock and a semaphore use the same key. So a command with another limit gets an error.
    pub fn new(http: &Http, prefix: &str, n: usize, name: &str, ttl: Duration) -> LockOrSemaphore {
        match n {
            1 => LockOrSemaphore::One(Lock::new(http, &format!("{prefix}/.lock")).session(name, ttl).into()),
            n => LockOrSemaphore::Several(Semaphore::new(http, prefix, n).session(name, ttl)),
        }
    }

    /// Makes a lock give this instance the tag `leader`. See [`Lock::for_instance`].
    pub fn for_instance(self, id: &str, on_unfit: impl Fn(&Error) + Send + Sync + 'static) -> LockOrSemaphore {
        let LockOrSemaphore::One(lock) = self else { unreachable!("-service is refused with -n above 1") };
        LockOrSemaphore::One(lock.for_instance(id, on_unfit).into())
    }

    /// The lock of a job that runs once in a period.
    pub fn lock(&self) -> &Lock {
        let LockOrSemaphore::One(lock) = self else { unreachable!("-every is refused with -n above 1") };
        lock
    }

    pub async fn acquire(
        &self,
        timeout: Option<Duration>,
        called_off: impl Future<Output = ()>,
    ) -> Result<Option<HeldLockOrSlot>> {
        Ok(match self {
            LockOrSemaphore::One(lock) => {
                lock.acquire_unless(timeout, called_off).await?.map(Box::new).map(HeldLockOrSlot::One)
            }
            LockOrSemaphore::Several(semaphore) => {
                semaphore.acquire_unless(timeout, called_off).await?.map(HeldLockOrSlot::Several)
            }
        })
    }

    pub async fn remove(&self) -> Result<bool> {
        match self {
            LockOrSemaphore::One(lock) => lock.remove().await,
            LockOrSemaphore::Several(semaphore) => semaphore.remove().await,
        }
    }
}

impl HeldLockOrSlot {
    /// The lock of a job that runs once in a period.
    pub fn guard(&self) -> &Guard {
        let HeldLockOrSlot::One(guard) = self else { unreachable!("-every is refused with -n above 1") };
        guard
    }

    pub fn key(&self) -> String {
        match self {
            HeldLockOrSlot::One(guard) => guard.key().to_string(),
            HeldLockOrSlot::Several(slot) => slot.key(),
        }
    }

    pub fn fence(&self) -> Option<u64> {
        match self {
            HeldLockOrSlot::One(guard) => guard.fence(),
            HeldLockOrSlot::Several(slot) => slot.fence(),
        }
    }

    pub fn keeper(&self) -> &Keeper {
        match self {
            HeldLockOrSlot::One(guard) => guard.keeper(),
            HeldLockOrSlot::Several(slot) => slot.keeper(),
        }
    }

    pub fn until(&self) -> Option<Instant> {
        self.keeper().until()
    }

    pub async fn lost(&self) -> Loss {
        match self {
            HeldLockOrSlot::One(guard) => guard.lost().await,
            HeldLockOrSlot::Several(slot) => slot.lost().await,
        }
    }

    pub async fn is_held(&self) -> Result<bool> {
        match self {
            HeldLockOrSlot::One(guard) => guard.is_held().await,
            HeldLockOrSlot::Several(slot) => slot.is_held().await,
        }
    }

    pub async fn release(self) -> Result<bool> {
        match self {
            HeldLockOrSlot::One(guard) => guard.release().await,
            HeldLockOrSlot::Several(slot) => slot.release().await,
        }
    }
}
