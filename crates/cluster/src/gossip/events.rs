//! User events: short messages that every agent receives once. They travel with the gossip.

use std::collections::{BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use uuid::Uuid;

use super::card::Card;
use crate::limits;

/// A user event. Each agent that receives it decides whether it is meant for its node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub id: Uuid,
    /// A logical clock: higher than the time of all events that the sender knew.
    pub time: u64,
    pub name: String,
    /// The content.
    pub payload: Vec<u8>,
    /// A pattern for the names of nodes; empty for all.
    pub node: String,
    /// A pattern for the names of services on the node; empty for all.
    pub service: String,
    /// A pattern for a tag of that service; empty for all.
    pub tag: String,
}

/// The events that this agent has received. Cloning it returns another handle.
#[derive(Clone)]
pub struct Heard(Arc<watch::Sender<Recent>>);

/// The newest events.
#[derive(Debug, Clone, Default)]
pub struct Recent {
    /// Oldest first, at most [`limits::EVENTS`].
    pub events: VecDeque<Arc<Event>>,
    /// The number of all events so far.
    pub count: u64,
    seen: BTreeSet<Uuid>,
    time: u64,
}

impl Default for Heard {
    /// Without events.
    fn default() -> Heard {
        // The clock begins at the same number as Consul's.
        Heard(Arc::new(watch::Sender::new(Recent { time: 1, ..Recent::default() })))
    }
}

impl Heard {
    /// The events, and every new one.
    pub fn follow(&self) -> watch::Receiver<Recent> {
        self.0.subscribe()
    }

    /// The time of the next event.
    pub fn next_time(&self) -> u64 {
        self.0.borrow().time + 1
    }

    /// Adds an event. Returns false if it is not new.
    pub fn hear(&self, event: Event) -> bool {
        self.0.send_if_modified(|recent| {
            // This agent no longer remembers events that are older than its oldest one. Others may still send them.
            let old = recent.events.len() == limits::EVENTS
                && recent.events.front().is_some_and(|oldest| event.time < oldest.time);
            let new = !old && !recent.seen.contains(&event.id);
            if new {
                recent.seen.insert(event.id);
                // A false time must not bring the clock to its end.
                recent.time = recent.time.max(event.time.min(recent.time + limits::EVENT_JUMP));
                recent.count += 1;
                recent.events.push_back(Arc::new(event));
                if recent.events.len() > limits::EVENTS
                    && let Some(oldest) = recent.events.pop_front()
                {
                    recent.seen.remove(&oldest.id);
                }
            }
            new
        })
    }

    /// The newest events, encoded for another agent.
    pub fn written(&self) -> Vec<Vec<u8>> {
        self.0.borrow().events.iter().filter_map(|event| write(event)).collect()
    }
}

/// Encodes an event. `None` if it is too large.
pub fn write(event: &Event) -> Option<Vec<u8>> {
    postcard::to_allocvec(event).ok().filter(|bytes| bytes.len() <= limits::EVENT_BYTES)
}

/// Decodes an event. `None` if it is invalid or from a later version.
pub fn read(bytes: &[u8]) -> Option<Event> {
    postcard::from_bytes(bytes).ok().filter(|_| bytes.len() <= limits::EVENT_BYTES)
}

/// Identifies an event for foca. No event replaces another one.
pub struct Number(Uuid);

impl foca::Invalidates for Number {
    fn invalidates(&self, other: &Number) -> bool {
        self.0 == other.0
    }
}

impl foca::BroadcastHandler<Card> for Heard {
    type Key = Number;
    type Error = Infallible;

    /// Returns the key of a new event, so that foca passes it on.
    fn receive_item(&mut self, data: &[u8], _: Option<&Card>) -> Result<Option<Number>, Infallible> {
        Ok(read(data).and_then(|event| {
            let id = event.id;
            self.hear(event).then_some(Number(id))
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(id: u128, time: u64) -> Event {
        let text = String::new;
        let (id, name) = (Uuid::from_u128(id), "deploy".into());
        Event { id, time, name, payload: b"7".to_vec(), node: text(), service: text(), tag: text() }
    }

    #[test]
    fn an_event_is_heard_once_and_the_oldest_are_forgotten() {
        let heard = Heard::default();
        assert!(heard.hear(event(1, 1)) && !heard.hear(event(1, 1)));
        for id in 2..=limits::EVENTS as u128 + 1 {
            assert!(heard.hear(event(id, heard.next_time())));
        }
        let recent = heard.follow().borrow().clone();
        assert_eq!((recent.events.len(), recent.seen.len()), (limits::EVENTS, limits::EVENTS));
        assert_eq!((recent.events[0].id, recent.count), (Uuid::from_u128(2), limits::EVENTS as u64 + 1));
    }

    #[test]
    fn nobody_brings_the_clock_to_its_end() {
        let heard = Heard::default();
        heard.hear(event(1, u64::MAX));
        assert_eq!(heard.next_time(), limits::EVENT_JUMP + 2);
    }
}
