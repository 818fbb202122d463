//! Decides whether the data of a source may replace those of this datacenter (D4). The last copy is never erased unasked.

use uuid::Uuid;

use super::messages::Description;
use crate::error::{Error, Result};
use crate::rpc;
use crate::state::State;
use crate::state::replica::{Ancestor, Dataset, Lineage, Position, Source};

/// The answer of a source.
#[derive(Debug, Clone)]
pub(super) struct Offer {
    pub position: Position,
    /// [`State::acl_origin`] of the source.
    pub origin: Option<u64>,
    pub description: Option<Description>,
}

/// A datacenter, and the id of its cluster.
pub(super) type Here<'a> = (&'a str, Uuid);

/// The lineage of a dataset: that of a copy, or else this datacenter alone.
pub(super) fn of(state: &State, dataset: &Dataset, (datacenter, cluster): Here<'_>) -> Lineage {
    let own = || Ancestor { datacenter: datacenter.into(), id: state.first_cluster().unwrap_or(cluster) };
    state.replicas().lineage(dataset).cloned().unwrap_or_else(|| Lineage(vec![own()]))
}

/// The datacenter of which a dataset is a complete copy, also in a backup.
pub(super) fn owner<'a>(state: &'a State, dataset: &Dataset) -> Option<&'a str> {
    Some(&state.replicas().lineage(dataset)?.0.last()?.datacenter)
}

impl Offer {
    pub fn lineage(&self, source: &Source) -> Lineage {
        self.description.as_ref().map_or_else(|| Lineage(vec![self.cluster(source)]), |it| it.lineage.clone())
    }

    fn cluster(&self, source: &Source) -> Ancestor {
        Ancestor { datacenter: source.datacenter.clone(), id: self.position.cluster }
    }

    /// Whether the source has continued these data: it has them from a backup, a recovery or a copy.
    fn descends_from(&self, source: &Source, Lineage(own): &Lineage) -> bool {
        let mut theirs = self.lineage(source).0.into_iter().chain([self.cluster(source)]);
        own.last().is_some_and(|own| theirs.any(|it| it.datacenter == own.datacenter && continues(it.id, own.id)))
    }

    /// Checks that a copy loses nothing, without `replication.overwrite`.
    ///
    /// # Errors
    /// The reason, with the cure.
    pub fn check(&self, state: &State, dataset: &Dataset, source: &Source, here: Here<'_>) -> Result<()> {
        let (row, name) = (state.replicas().get(dataset), &source.datacenter);
        let position = row.filter(|row| row.source.datacenter == *name).and_then(|row| row.cursor.position);
        // Before lineages, only the tokens showed that a former primary datacenter follows the one that has copied it.
        let has_same_tokens = *dataset == Dataset::Acl && self.origin.is_some() && self.origin == state.acl_origin();
        if position.is_some_and(|own| continues(self.position.cluster, own.cluster))
            || self.descends_from(source, &of(state, dataset, here))
            || has_same_tokens
            || !state.has_own(dataset)
        {
            return Ok(());
        }
        let why = match (row, position, &self.description) {
            (None, ..) => return state.check_replica(dataset, false),
            (_, Some(own), _) => {
                format!("{name} is now the cluster {}, and the copy is from {}", self.position.cluster, own.cluster)
            }
            (_, None, Some(description)) if description.is_empty => {
                format!("{name} has none, and this datacenter has some")
            }
            // A source of an earlier release cannot show that it was promoted.
            (_, None, description)
                if owner(state, dataset).is_some_and(|owner| description.is_some() || owner == name) =>
            {
                format!("those of {name} do not descend from the copy here")
            }
            (_, None, _) => return Ok(()),
        };
        Err(Error::Operator(format!(
            "{why}: restore a backup in {name}, or, to lose the copy, restart the servers here with replication.overwrite"
        )))
    }
}

fn continues(cluster: Uuid, earlier: Uuid) -> bool {
    cluster == earlier || rpc::supersedes(cluster, earlier)
}
