//! The turns of validations on other threads. A client has one at a time, so its queue delays nobody else.
//!
//! A turn is also the reservation of [`limits::VALIDATION_MEMORY`], within which its parser stays.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::budget::Client;
use crate::limits;
use crate::sync::{Mutex, MutexExt};

pub(super) struct Turns {
    all: Arc<Semaphore>,
    /// The clients that have a turn or wait for one. Those without a valid token count as one.
    clients: Mutex<BTreeMap<Option<Client>, Weak<Semaphore>>>,
}

impl Turns {
    pub fn new() -> Turns {
        Turns { all: Arc::new(Semaphore::new(limits::VALIDATIONS)), clients: Mutex::default() }
    }

    /// Waits for a turn. It ends when it is dropped. `timeout` ends only the wait behind the client's own turns: after
    /// those, each other client is ahead of it at most once.
    pub async fn take(&self, client: Client, timeout: impl Future<Output = ()>) -> Option<[OwnedSemaphorePermit; 2]> {
        let own = tokio::select! {
            biased;
            own = self.of(client).acquire_owned() => own.ok()?,
            () = timeout => return None,
        };
        Some([own, self.all.clone().acquire_owned().await.ok()?])
    }

    fn of(&self, client: Client) -> Arc<Semaphore> {
        let client = Some(client).filter(|client| !matches!(client, Client::Anonymous(_)));
        let mut clients = self.clients.locked();
        clients.get(&client).and_then(Weak::upgrade).unwrap_or_else(|| {
            let own = Arc::new(Semaphore::new(1));
            clients.retain(|_, other| other.strong_count() > 0);
            clients.insert(client, Arc::downgrade(&own));
            own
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
        let turns = Turns::new();
        let take = |id| Box::pin(turns.take(Client::Token(Uuid::from_u128(id)), ready(())));
        let running = [1, 2].map(|id| take(id).now_or_never().unwrap().unwrap());
        assert!(take(1).now_or_never().unwrap().is_none());
        let mut third = take(3);
        assert!((&mut third).now_or_never().is_none());
        drop(running);
        assert!(third.now_or_never().unwrap().is_some());
    }

    #[test]
    fn a_client_with_a_queue_leaves_a_turn_to_the_others() {
        let (turns, [busy, other]) = (Turns::new(), [1, 2].map(|id| Client::Token(Uuid::from_u128(id))));
        let first = turns.take(busy, pending()).now_or_never().unwrap();
        let mut queue = Vec::from_iter((0..10).map(|_| Box::pin(turns.take(busy, pending()))));
        assert!(queue.iter_mut().all(|waiting| waiting.now_or_never().is_none()));
        assert!(turns.take(other, pending()).now_or_never().is_some());
        drop(first);
        assert!(queue.remove(0).now_or_never().is_some());
    }
}
