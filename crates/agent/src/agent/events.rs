//! Selects the user events for this node by its name and its current services.

use std::collections::VecDeque;
use std::sync::Arc;

use regex::Regex;
use tokio::sync::watch;

use super::Inner;
use super::local::Local;
use crate::gossip::{Event, Recent};
use crate::limits;
use crate::opaque::Opaque;

/// The events for this node, oldest first.
pub type Events = Arc<VecDeque<Arc<Event>>>;

/// Compiles a pattern of an event.
///
/// # Errors
/// The pattern is invalid.
pub fn pattern(text: &str) -> Result<Regex, regex::Error> {
    quorate_api::pattern::compile(text)
}

/// Selects the events as they arrive. An event from before a service was registered is not for this service.
pub(super) async fn hear(agent: Opaque<Inner>, mut recent: watch::Receiver<Recent>) {
    let mut count = 0;
    loop {
        let new: Vec<Arc<Event>> = {
            let recent = recent.borrow_and_update();
            let new = usize::try_from(recent.count - count).unwrap_or(usize::MAX).min(recent.events.len());
            count = recent.count;
            recent.events.iter().skip(recent.events.len() - new).cloned().collect()
        };
        let meant: Vec<Arc<Event>> = {
            let local = agent.local();
            new.into_iter().filter(|event| is_meant(&agent.node.name, &local, event)).collect()
        };
        if !meant.is_empty() {
            agent.events.send_modify(|events| {
                let events = Arc::make_mut(events);
                events.extend(meant);
                events.drain(..events.len().saturating_sub(limits::EVENTS));
            });
        }
        if recent.changed().await.is_err() {
            return;
        }
    }
}

fn is_meant(node: &str, local: &Local, event: &Event) -> bool {
    // An invalid pattern matches nothing.
    let fits = |text: &str, name: &str| text.is_empty() || pattern(text).is_ok_and(|pattern| pattern.is_match(name));
    let tagged = |tags: &[String]| event.tag.is_empty() || tags.iter().any(|tag| fits(&event.tag, tag));
    let mut services = local.services().map(|own| &own.service);
    fits(&event.node, node)
        && (event.service.is_empty()
            || services.any(|service| fits(&event.service, &service.name) && tagged(&service.tags)))
}
