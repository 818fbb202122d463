//! Selects the user events for this node by its name and its current services.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_api::limits::REQUEST_STEPS;
use quorate_api::pattern::metered::metered_pattern;
use quorate_api::steps;
use regex::Regex;
use tokio::sync::watch;

use super::AgentInner;
use crate::gossip::{GossipUserEvent, RecentUserEvents};
use crate::limits;
use crate::opaque::Opaque;

/// The events for this node, oldest first.
pub type UserEvents = Arc<VecDeque<Arc<GossipUserEvent>>>;

/// Compiles a pattern of an event.
///
/// # Errors
/// The pattern is invalid.
pub fn pattern(text: &str) -> Result<Regex, regex::Error> {
    quorate_api::pattern::compile(text)
}

/// Selects the events as they arrive. An event from before a service was registered is not for this service.
pub(super) async fn hear(agent: Opaque<AgentInner>, mut recent: watch::Receiver<RecentUserEvents>) {
    let mut count = 0;
    loop {
        let new: Vec<Arc<GossipUserEvent>> = {
            let recent = recent.borrow_and_update();
            // `recent.count` counts all events so far, but the list keeps only the latest. The new ones are at its end.
            let new = usize::try_from(recent.count - count).unwrap_or(usize::MAX).min(recent.events.len());
            count = recent.count;
            recent.events.iter().skip(recent.events.len() - new).cloned().collect()
        };
        let selected = select(&agent, new).await;
        if !selected.is_empty() {
            agent.events.send_modify(|events| {
                let events = Arc::make_mut(events);
                events.extend(selected);
                events.drain(..events.len().saturating_sub(limits::EVENTS));
            });
        }
        if recent.changed().await.is_err() {
            return;
        }
    }
}

/// The name and the tags of a service.
type TaggedService = (String, Vec<String>);

/// The events whose patterns match this node. Patterns can take long, so they run on another thread, and without the
/// lock of the services.
async fn select(agent: &AgentInner, mut events: Vec<Arc<GossipUserEvent>>) -> Vec<Arc<GossipUserEvent>> {
    let needs_services = events.iter().any(|event| !event.service.is_empty());
    if !needs_services && events.iter().all(|event| event.node.is_empty()) {
        return events;
    }
    let node = agent.node.name.clone();
    let services: Vec<TaggedService> = match needs_services {
        true => {
            agent.local().services().map(|local| (local.service.name.clone(), local.service.tags.to_vec())).collect()
        }
        false => Vec::new(),
    };
    let select = move || {
        events.retain(|event| {
            steps::within(REQUEST_STEPS, || matches_node(&node, &services, event)).unwrap_or_else(|| {
                tracing::warn!(event = %event.name, "ignored an event whose patterns take too many steps; simplify them");
                false
            })
        });
        events
    };
    agent.world.blocking(select).await.unwrap_or_default()
}

fn matches_node(node: &str, services: &[TaggedService], event: &GossipUserEvent) -> bool {
    // An empty pattern matches everything, and an invalid one nothing.
    let [Ok(nodes), Ok(names), Ok(tags)] = [&event.node, &event.service, &event.tag].map(|text| metered_pattern(text))
    else {
        return false;
    };
    let is_tagged = |own: &[String]| event.tag.is_empty() || own.iter().any(|tag| tags.is_match(tag));
    nodes.is_match(node)
        && (event.service.is_empty() || services.iter().any(|(name, own)| names.is_match(name) && is_tagged(own)))
}
