//! User events: short messages that every agent receives once. They travel with the gossip.

use std::collections::{BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use uuid::Uuid;

use super::member_info::MemberInfo;
use crate::limits;

/// How far one user event can advance the logical clock that orders events.
const EVENT_JUMP: u64 = 1 << 20;

/// A user event. Each agent that receives it decides whether it is meant for its node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GossipUserEvent {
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
pub struct ReceivedUserEvents(Arc<watch::Sender<RecentUserEvents>>);

/// The newest events.
#[derive(Debug, Clone, Default)]
pub struct RecentUserEvents {
    /// Oldest first, at most [`limits::EVENTS`].
    pub events: VecDeque<Arc<GossipUserEvent>>,
    /// The number of all events so far.
    pub count: u64,
    seen: BTreeSet<Uuid>,
    /// The events from before this process has met another node. `None` until then. They are only passed on.
    past: Option<Arc<[GossipUserEvent]>>,
    time: u64,
}

impl RecentUserEvents {
    /// Advances the logical clock to the time of an event.
    fn witness(&mut self, time: u64) {
        // By at most `EVENT_JUMP`, so that a false time cannot bring the clock to its end.
        self.time = self.time.max(time.min(self.time + EVENT_JUMP));
    }
}

impl Default for ReceivedUserEvents {
    /// Without events.
    fn default() -> ReceivedUserEvents {
        // The clock begins at the same number as Consul's.
        ReceivedUserEvents(Arc::new(watch::Sender::new(RecentUserEvents { time: 1, ..RecentUserEvents::default() })))
    }
}

impl ReceivedUserEvents {
    /// The events, and every new one.
    pub fn follow(&self) -> watch::Receiver<RecentUserEvents> {
        self.0.subscribe()
    }

    /// The time of the next event.
    pub fn next_time(&self) -> u64 {
        self.0.borrow().time + 1
    }

    /// Adds an event. Returns false if it is not new.
    pub fn hear(&self, event: GossipUserEvent) -> bool {
        self.0.send_if_modified(|recent| {
            // This agent no longer remembers events that are older than its oldest one. Others may still send them.
            let old = recent.events.len() == limits::EVENTS
                && recent.events.front().is_some_and(|oldest| event.time < oldest.time);
            let is_past = recent.past.as_ref().is_some_and(|past| past.iter().any(|past| past.id == event.id));
            let new = !old && !is_past && !recent.seen.contains(&event.id);
            if new {
                recent.seen.insert(event.id);
                recent.witness(event.time);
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

    /// Adds the events that this agent has missed. Those of its first exchange are from before it has joined, and their
    /// handlers must not run again with each start.
    pub(super) fn catch_up(&self, events: Vec<GossipUserEvent>) {
        self.0.send_if_modified(|recent| {
            if recent.past.is_none() {
                recent.past = Some(events.iter().filter(|event| !recent.seen.contains(&event.id)).cloned().collect());
                events.iter().for_each(|event| recent.witness(event.time));
            }
            // Wake no receiver, because past events are not delivered.
            false
        });
        events.into_iter().for_each(|event| _ = self.hear(event));
    }

    /// The newest events, encoded for another agent.
    pub fn written(&self) -> Vec<Vec<u8>> {
        let recent = self.0.borrow();
        let past = recent.past.as_deref().unwrap_or_default();
        // Leave out the oldest events beyond the limit.
        let surplus = (past.len() + recent.events.len()).saturating_sub(limits::EVENTS);
        past.iter().chain(recent.events.iter().map(|event| &**event)).skip(surplus).filter_map(write).collect()
    }
}

/// Encodes an event. `None` if it is too large.
pub fn write(event: &GossipUserEvent) -> Option<Vec<u8>> {
    postcard::to_vec(event).ok().filter(|bytes| bytes.len() <= limits::EVENT_BYTES)
}

/// Decodes an event. `None` if it is invalid or from a later version.
pub fn read(bytes: &[u8]) -> Option<GossipUserEvent> {
    postcard::from_bytes(bytes).ok().filter(|_| bytes.len() <= limits::EVENT_BYTES)
}

/// Identifies an event for foca. No event replaces another one.
pub struct UserEventId(Uuid);

impl foca::Invalidates for UserEventId {
    fn invalidates(&self, other: &UserEventId) -> bool {
        self.0 == other.0
    }
}

impl foca::BroadcastHandler<MemberInfo> for ReceivedUserEvents {
    type Key = UserEventId;
    type Error = Infallible;

    /// Returns the key of a new event, so that foca passes it on.
    fn receive_item(&mut self, data: &[u8], _: Option<&MemberInfo>) -> Result<Option<UserEventId>, Infallible> {
        Ok(read(data).and_then(|event| {
            let id = event.id;
            self.hear(event).then_some(UserEventId(id))
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(id: u128, time: u64) -> GossipUserEvent {
        let text = String::new;
        let (id, name) = (Uuid::from_u128(id), "deploy".into());
        GossipUserEvent { id, time, name, payload: b"7".to_vec(), node: text(), service: text(), tag: text() }
    }

    #[test]
    fn an_event_is_heard_once_and_the_oldest_are_forgotten() {
        let heard = ReceivedUserEvents::default();
        assert!(heard.hear(event(1, 1)) && !heard.hear(event(1, 1)));
        for id in 2..=limits::EVENTS as u128 + 1 {
            assert!(heard.hear(event(id, heard.next_time())));
        }
        let recent = heard.follow().borrow().clone();
        assert_eq!((recent.events.len(), recent.seen.len()), (limits::EVENTS, limits::EVENTS));
        assert_eq!((recent.events[0].id, recent.count), (Uuid::from_u128(2), limits::EVENTS as u64 + 1));
    }

    #[test]
    fn an_agent_catches_up_only_with_events_since_it_has_joined() {
        let heard = ReceivedUserEvents::default();
        heard.catch_up(vec![event(1, 7)]);
        assert_eq!(heard.next_time(), 8);
        heard.catch_up(vec![event(1, 7), event(2, 8)]);
        assert_eq!(Vec::from_iter(heard.follow().borrow().events.iter().map(|event| event.time)), [8]);
        assert_eq!(heard.written().len(), 2, "the next agent must know the past, too");
    }

    #[test]
    fn nobody_brings_the_clock_to_its_end() {
        let heard = ReceivedUserEvents::default();
        heard.hear(event(1, u64::MAX));
        assert_eq!(heard.next_time(), EVENT_JUMP + 2);
    }
}
