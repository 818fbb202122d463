//! Watches: they repeat a query, and pass each new result to a handler.
//!
//! [`plan`] turns flags or configuration keys into a query, [`query`] sends it, and `result` converts the responses.
//! `quorate watch` has one watch. [`AgentWatches`] are those in an agent's configuration. They send their queries to
//! their own agent inside the process, and `handler` runs the programs and URLs.

mod handler;
pub mod plan;
pub mod query;
mod result;
#[cfg(test)]
mod tests;

use anyhow::bail;
use clap::ValueEnum;
use tokio::sync::watch;

use crate::api::definition::WatchDefinition;
use crate::client::address::Address;
use crate::client::http::Http;
use crate::client::kv::{Consistency, ReadOptions};
use crate::error::{Error, Result};
use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::world::World;
use handler::WatchHandler;
use plan::{KEY, WatchPlan, WatchRequest, WatchTargetFlags, WatchType};
use query::{WatchPoller, WatchResult};

/// The watches of an agent. If this is dropped, each watch ends after its current handler.
pub struct AgentWatches {
    world: World,
    /// The world for queries, and the address of the agent in it. Without them, no watch runs.
    agent: Option<(World, Address)>,
    running: Mutex<Vec<RunningWatch>>,
}

/// A watch from the configuration.
#[derive(Debug)]
pub struct ConfiguredWatch {
    definition: WatchDefinition,
    request: WatchRequest,
    handler: WatchHandler,
}

struct RunningWatch {
    definition: WatchDefinition,
    /// Tells the watch of a reload. When it is dropped, the watch ends.
    reloads: watch::Sender<()>,
    /// It closes when the watch has ended, with its handler.
    ended: watch::Receiver<()>,
}

/// Reads the definitions of watches.
///
/// # Errors
/// [`Error::Operator`] with the mistake in a definition.
pub fn read(definitions: &[WatchDefinition]) -> Result<Vec<ConfiguredWatch>> {
    if definitions.len() > limits::WATCHES {
        return Err(Error::Operator(format!(
            "watches: there are {}, more than {}",
            definitions.len(),
            limits::WATCHES
        )));
    }
    let read = |(position, definition)| {
        ConfiguredWatch::of(definition).map_err(|reason| Error::Operator(format!("watches[{position}]: {reason:#}")))
    };
    definitions.iter().enumerate().map(read).collect()
}

impl AgentWatches {
    /// Starts without watches. Handlers use `world`, and queries the world of `agent`.
    pub fn through(world: &World, agent: Option<(World, Address)>) -> AgentWatches {
        AgentWatches { world: world.clone(), agent, running: Mutex::default() }
    }

    /// Replaces the running watches. An unchanged watch continues, and runs its handler again only if the handler had
    /// failed.
    pub fn run(&self, watches: Vec<ConfiguredWatch>) {
        let Some(agent) = &self.agent else { return };
        let mut running = self.running.locked();
        let mut before = std::mem::take(&mut *running);
        let mut new = Vec::new();
        // Keep the unchanged watches. Those that remain in `before` end when it is dropped.
        for watch in watches {
            match before.iter().position(|old| old.definition == watch.definition) {
                Some(same) => {
                    before[same].reloads.send_replace(());
                    running.push(before.swap_remove(same));
                }
                None => new.push(watch),
            }
        }
        for watch in new {
            // A new watch first waits for the end of the old ones with the same subject. Otherwise an old handler could
            // finish last, with an older result.
            let replaced = before.iter().filter(|old| subject(&old.definition) == subject(&watch.definition));
            let replaced = Vec::from_iter(replaced.map(|old| old.ended.clone()));
            let (definition, reloads, (alive, ended)) =
                (watch.definition.clone(), watch::Sender::new(()), watch::channel(()));
            let following = watch.follow(self.world.clone(), agent.clone(), reloads.subscribe());
            self.world.spawn(async move {
                for mut old in replaced {
                    // Nothing is ever sent: this returns when the old task drops its `alive`.
                    let _ = old.changed().await;
                }
                following.await;
                drop(alive);
            });
            running.push(RunningWatch { definition, reloads, ended });
        }
    }
}

/// What a watch looks at.
fn subject(WatchDefinition { kind, key, prefix, service, name, .. }: &WatchDefinition) -> impl PartialEq {
    (kind, key, prefix, service, name)
}

impl ConfiguredWatch {
    fn of(definition: &WatchDefinition) -> anyhow::Result<ConfiguredWatch> {
        let Ok(kind) = WatchType::from_str(&definition.kind, true) else {
            bail!("type {:?}: there are key, keyprefix, services, nodes, service, checks and event", definition.kind);
        };
        let handler = WatchHandler::of(definition)?;
        let request = match WatchTargetFlags::from(definition).plan(kind, None, KEY)? {
            WatchPlan::Query(request) => request,
            WatchPlan::Events(_) => bail!("type=events is for the command quorate watch"),
        };
        Ok(ConfiguredWatch { definition: definition.clone(), request, handler })
    }

    /// Passes each new result to the handler, one after the other, until the watch is removed.
    async fn follow(self, world: World, (queries, agent): (World, Address), mut reloads: watch::Receiver<()>) {
        let WatchDefinition { kind, token, datacenter, stale, .. } = &self.definition;
        let http = match Http::new(queries, agent, token.as_deref()) {
            Ok(http) => http,
            Err(error) => return tracing::error!(%error, watch = kind, "a watch cannot run"),
        };
        let consistency = if *stale { Consistency::Stale } else { Consistency::Default };
        let options = ReadOptions { consistency, datacenter: datacenter.clone(), ..ReadOptions::default() };
        let mut query = WatchPoller::new(&http, &self.request, options);
        let mut undelivered: Option<WatchResult> = None;
        loop {
            // A reload passes a result to the handler again if that has failed on it. A closed channel ends the watch.
            let next = tokio::select! {
                biased;
                reloaded = reloads.changed() => match (reloaded, undelivered.take()) {
                    (Err(_), _) => return,
                    (Ok(()), None) => continue,
                    (Ok(()), Some(update)) => Ok(update),
                },
                next = query.next() => next,
            };
            match next {
                Ok(update) => {
                    let delivered = self.handler.deliver(&world, &update).await;
                    if let Err(reason) = &delivered {
                        tracing::warn!(watch = kind, index = update.index, why = %reason, "the handler of a watch has failed");
                    }
                    undelivered = delivered.err().map(|_| update);
                }
                Err(failed) => {
                    tracing::warn!(watch = kind, error = %failed.error, again_in = ?failed.pause, "a watch gets no answer");
                    // A reload repeats a failed query at once.
                    if let Some(Err(_)) = world.timeout(failed.pause, reloads.changed()).await {
                        return;
                    }
                }
            }
        }
    }
}
