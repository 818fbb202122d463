//! Lets clients take turns for work on other threads, such as long reads and validations.
//!
//! A client first waits behind its own work, and only then joins the queue of all. So however long its own queue is, it is
//! ahead of another client with no more than the permits that it may have at once.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::budget::BudgetClient;
use crate::sync::{Mutex, MutexExt};

pub struct FairQueue {
    all: Arc<Semaphore>,
    per_client: usize,
    clients: Mutex<ClientSemaphores>,
}

#[derive(Default)]
struct ClientSemaphores {
    /// The clients that have a permit or wait for one, and some that did. Those without a valid token count as one.
    semaphores: BTreeMap<Option<BudgetClient>, Weak<Semaphore>>,
    /// How many were left when the idle ones were last removed.
    active: usize,
}

/// Ends when it is dropped. Move it into the work, so that it lasts as long as that, also if the client leaves.
pub struct FairPermit {
    _permits: [OwnedSemaphorePermit; 2],
}

impl FairQueue {
    /// So many permits can be held at once, in all and for one client.
    pub fn new(all: usize, per_client: usize) -> FairQueue {
        FairQueue { all: Arc::new(Semaphore::new(all)), per_client, clients: Mutex::default() }
    }

    /// Waits for a permit. `timeout` ends only the wait behind the client's own work.
    pub async fn take(&self, client: BudgetClient, timeout: impl Future<Output = ()>) -> Option<FairPermit> {
        let of_client = tokio::select! {
            biased;
            of_client = self.of(client).acquire_owned() => of_client.ok()?,
            () = timeout => return None,
        };
        Some(FairPermit { _permits: [of_client, self.all.clone().acquire_owned().await.ok()?] })
    }

    /// The semaphore of a client, which is created if it has none. Idle clients are removed whenever the map has
    /// doubled, so that costs little for each call.
    fn of(&self, client: BudgetClient) -> Arc<Semaphore> {
        let client = Some(client).filter(|client| !matches!(client, BudgetClient::Anonymous(_)));
        let mut clients = self.clients.locked();
        clients.semaphores.get(&client).and_then(Weak::upgrade).unwrap_or_else(|| {
            if clients.semaphores.len() > 2 * clients.active {
                clients.semaphores.retain(|_, other| other.strong_count() > 0);
                clients.active = clients.semaphores.len();
            }
            let semaphore = Arc::new(Semaphore::new(self.per_client));
            clients.semaphores.insert(client, Arc::downgrade(&semaphore));
            debug_assert!(clients.semaphores.len() <= 2 * clients.active + 1, "idle clients pile up");
            semaphore
        })
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::FutureExt;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn only_its_own_queue_makes_a_client_time_out() {
        let fair_queue = FairQueue::new(2, 1);
        let take = |id| Box::pin(fair_queue.take(BudgetClient::Token(Uuid::from_u128(id)), ready(())));
        let running = [1, 2].map(|id| take(id).now_or_never().unwrap().unwrap());
        assert!(take(1).now_or_never().unwrap().is_none());
        let mut third = take(3);
        assert!((&mut third).now_or_never().is_none());
        drop(running);
        assert!(third.now_or_never().unwrap().is_some());
    }

    #[test]
    fn a_client_with_a_queue_leaves_a_turn_to_the_others() {
        let (fair_queue, [busy, other]) =
            (FairQueue::new(2, 1), [1, 2].map(|id| BudgetClient::Token(Uuid::from_u128(id))));
        let first = fair_queue.take(busy, pending()).now_or_never().unwrap();
        let mut queue = Vec::from_iter((0..10).map(|_| Box::pin(fair_queue.take(busy, pending()))));
        assert!(queue.iter_mut().all(|waiting| waiting.now_or_never().is_none()));
        assert!(fair_queue.take(other, pending()).now_or_never().is_some());
        drop(first);
        assert!(queue.remove(0).now_or_never().is_some());
    }
}
