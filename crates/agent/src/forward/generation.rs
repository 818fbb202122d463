//! Tells the caches of a client agent when the servers' data was replaced: by a restore, a recovery or a rebuild.
//!
//! What was cached before may be untrue then, and its indexes may be above all new ones. So a cache notes the
//! generation before it sends a request, and uses the response only during that generation.
//!
//! The epoch comes from [probes](super::health) alone. Other responses may carry that of another datacenter, also
//! without `dc`, because servers pass some requests on to the primary one.

use quorate_base::probe;
use tokio::sync::watch;
use uuid::Uuid;

use super::Forwarder;

#[derive(Default)]
pub(super) struct CacheGeneration(watch::Sender<ObservedGeneration>);

#[derive(Default)]
struct ObservedGeneration {
    number: u64,
    cluster: Option<Uuid>,
    /// The highest epoch of that cluster. A server that lags still has a lower one.
    epoch: Option<u64>,
}

impl CacheGeneration {
    /// Notes the cluster that this node belongs to. A change of the cluster begins a new generation, but the first
    /// cluster does not.
    pub fn observe_cluster(&self, cluster: Option<Uuid>) {
        self.0.send_if_modified(|seen| {
            if cluster.is_none() || cluster == seen.cluster {
                return false;
            }
            let replaced = seen.cluster.is_some();
            probe!(replaced, "another cluster ends the generation of an agent's caches");
            *seen = ObservedGeneration { number: seen.number + u64::from(replaced), cluster, epoch: None };
            replaced
        });
    }

    /// Notes the epoch of a server, and begins a new generation if it has risen. `cluster` is the one that this node
    /// had when it sent the probe, so that a late response of a former cluster is ignored.
    pub fn observe_epoch(&self, cluster: Option<Uuid>, epoch: u64) {
        self.0.send_if_modified(|seen| {
            if cluster != seen.cluster {
                return false;
            }
            let replaced = seen.epoch.is_some_and(|highest| epoch > highest);
            probe!(replaced, "a restore ends the generation of an agent's caches");
            seen.epoch = seen.epoch.max(Some(epoch));
            seen.number += u64::from(replaced);
            replaced
        });
    }

    fn number(&self) -> u64 {
        self.0.borrow().number
    }
}

impl Forwarder {
    /// Rises when this agent follows another cluster, and when its cluster has a new epoch.
    pub fn generation(&self) -> u64 {
        self.inner.generation.number()
    }

    /// Waits until [`Forwarder::generation`] is above `generation`.
    pub async fn generation_ended(&self, generation: u64) {
        let mut seen = self.inner.generation.0.subscribe();
        // The sender outlives this future.
        let _ = seen.wait_for(|seen| seen.number > generation).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_higher_epoch_or_another_cluster_is_a_change() {
        let (generation, [old, new]) = (CacheGeneration::default(), [1, 2].map(|id| Some(Uuid::from_u128(id))));
        for (local, probed, epoch, number, reason) in [
            (old, old, 50, 0, "the first cluster and its first epoch"),
            (old, old, 70, 1, "a restore"),
            (old, old, 50, 1, "a server lags"),
            (old, old, 70, 1, "it has caught up"),
            (new, old, 90, 2, "a rebuild, and a late response of the old cluster"),
            (new, new, 0, 2, "the first epoch of the new cluster"),
            (new, new, 5, 3, "a restore there"),
        ] {
            generation.observe_cluster(local);
            generation.observe_epoch(probed, epoch);
            assert_eq!(generation.number(), number, "{reason}");
        }
    }
}
