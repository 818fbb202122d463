//! Decides whether the data of a source may replace those of this datacenter (D5). The last copy is never erased unasked.

use quorate_base::probe;
use twox_hash::XxHash3_128;
use uuid::Uuid;

use super::messages::DatasetDescription;
use crate::error::{Error, Result};
use crate::rpc;
use crate::state::State;
use crate::state::replica::{DatasetAncestor, DatasetLineage, ReplicaPosition, ReplicaSource, ReplicatedDataset};

/// The response of a source.
#[derive(Debug, Clone)]
pub(super) struct SourceOffer {
    pub position: ReplicaPosition,
    /// [`State::acl_origin`] of the source.
    pub origin: Option<u64>,
    pub description: DatasetDescription,
}

/// A datacenter, and the id of its cluster.
pub(super) type LocalCluster<'a> = (&'a str, Uuid);

/// The lineage of a dataset, which lists the datacenters that have owned it, the present owner last. It is the stored
/// one of this copy or of an enclosing prefix, or else this datacenter alone.
pub(super) fn of(
    state: &State,
    dataset: &ReplicatedDataset,
    (datacenter, cluster): LocalCluster<'_>,
) -> DatasetLineage {
    let local_ancestor =
        || DatasetAncestor { datacenter: datacenter.into(), id: state.first_cluster().unwrap_or(cluster) };
    state.replicas().inherited_lineage(dataset).cloned().unwrap_or_else(|| DatasetLineage(vec![local_ancestor()]))
}

/// This datacenter as the next owner of a copy. It is the same again after a rebuild from a backup that has the copy.
pub(super) fn successor(
    state: &State,
    dataset: &ReplicatedDataset,
    (datacenter, cluster): LocalCluster<'_>,
) -> Option<DatasetAncestor> {
    let (owner, local_id) = (state.replicas().lineage(dataset)?.0.last()?, state.first_cluster().unwrap_or(cluster));
    // The id is derived from the former owner and this cluster's first id, so a rebuild arrives at the same one.
    let id = XxHash3_128::oneshot(&[owner.id.into_bytes(), local_id.into_bytes()].concat());
    Some(DatasetAncestor { datacenter: datacenter.into(), id: Uuid::from_u128(id) })
}

/// The datacenter of which a dataset is a complete copy, also in a backup.
pub(super) fn owner<'a>(state: &'a State, dataset: &ReplicatedDataset) -> Option<&'a str> {
    Some(&state.replicas().lineage(dataset)?.0.last()?.datacenter)
}

impl SourceOffer {
    fn cluster(&self, source: &ReplicaSource) -> DatasetAncestor {
        DatasetAncestor { datacenter: source.datacenter.clone(), id: self.position.cluster }
    }

    /// Whether the source has continued these data: it has them from a backup, a recovery or a copy.
    fn descends_from(&self, source: &ReplicaSource, DatasetLineage(ancestors): &DatasetLineage) -> bool {
        let mut theirs = self.description.lineage.0.iter().cloned().chain([self.cluster(source)]);
        // The last owner of the data here must be the source itself, or one of its ancestors.
        ancestors.last().is_some_and(|last_owner| {
            theirs.any(|it| it.datacenter == last_owner.datacenter && is_same_data(it.id, last_owner.id))
        })
    }

    /// Checks that a copy loses nothing, without `replication.overwrite`.
    ///
    /// # Errors
    /// The reason, with the cure.
    pub fn check(
        &self,
        state: &State,
        dataset: &ReplicatedDataset,
        source: &ReplicaSource,
        local: LocalCluster<'_>,
    ) -> Result<()> {
        let (row, name) = (state.replicas().get(dataset), &source.datacenter);
        let position = row.filter(|row| row.source.datacenter == *name).and_then(|row| row.cursor.position);
        // The source's data are a copy of this datacenter's own (`local.0` is its name), so the direction is wrong.
        if self.description.lineage.0.last().is_some_and(|owner| owner.datacenter == local.0) && state.has_own(dataset)
        {
            return Err(Error::Operator(format!(
                "{name} has only a copy of those here: correct this server's configuration"
            )));
        }
        // A datacenter that was promoted before cluster version 9 has no lineage, and only its tokens show that it has
        // copied these. They cannot show that this one was promoted since.
        let has_same_tokens = *dataset == ReplicatedDataset::Acl
            && self.origin.is_some()
            && self.origin == state.acl_origin()
            && owner(state, dataset) != Some(local.0);
        // Nothing is lost if the source is the cluster that was copied or a recovery of it, if its data descend from
        // those here, or if there are none here.
        if position.is_some_and(|stored| continues(self.position.cluster, stored.cluster))
            || self.descends_from(source, &of(state, dataset, local))
            || has_same_tokens
            || !state.has_own(dataset)
        {
            return Ok(());
        }
        // Without a `row`, the dataset is no replica yet. Without a `position`, it has none in this source.
        let reason = match (row, position) {
            (None, _) if owner(state, dataset) == Some(local.0) => {
                return Err(Error::Operator(format!(
                    "this datacenter has its own since it was promoted. To keep them, {}. To lose them, save a backup, \
                     and restart with replication.overwrite",
                    dataset.how_to_end()
                )));
            }
            (None, _) => return state.check_replica(dataset, false),
            (_, Some(stored)) => {
                format!("{name} is now the cluster {}, and the copy is from {}", self.position.cluster, stored.cluster)
            }
            (_, None) if self.description.is_empty => {
                format!("{name} has none, and this datacenter has some")
            }
            (_, None) if owner(state, dataset).is_some() => {
                format!("those of {name} do not descend from the copy here")
            }
            (_, None) => return Ok(()),
        };
        probe!("a replica refuses a source that would erase it");
        Err(Error::Operator(format!(
            "{reason}: restore a backup in {name}, or, to lose the copy, restart the servers here with replication.overwrite"
        )))
    }
}

/// Whether two cluster ids stand for the same data. Either can be the later one: a recovery changes the id of a
/// cluster, and a backup from before it has the earlier one.
fn is_same_data(one: Uuid, other: Uuid) -> bool {
    continues(one, other) || continues(other, one)
}

fn continues(cluster: Uuid, earlier: Uuid) -> bool {
    cluster == earlier || rpc::supersedes(cluster, earlier)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::replica::{ReplicaChange, ReplicaRecord, ReplicaUpdate};
    use crate::state::restore::RestoreStage;
    use crate::state::{ClusterChange, Command, CommandEntry, LogTime, STATE_FORMAT};

    fn id(number: u128) -> Uuid {
        Uuid::from_u128(number << 64)
    }

    fn lineage(ancestors: &[(&str, u128)]) -> DatasetLineage {
        DatasetLineage(
            ancestors
                .iter()
                .map(|(name, number)| DatasetAncestor { datacenter: (*name).into(), id: id(*number) })
                .collect(),
        )
    }

    fn run(state: &mut State, command: Command) {
        state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
    }

    #[test]
    fn a_copy_is_replaced_only_by_what_descends_from_it() {
        let (dataset, source) =
            (ReplicatedDataset::Prefix("g/".into()), ReplicaSource { datacenter: "dc1".into(), hashed: false });
        let replica = |change: ReplicaChange| Command::Replica { dataset: dataset.clone(), change: change.into() };
        let mut copy = State::default();
        run(&mut copy, Command::Cluster(ClusterChange::Upgrade { version: STATE_FORMAT, new: true }));
        run(&mut copy, replica(ReplicaChange::Start { source: source.clone(), overwrite: false }));
        let (after, position) =
            (copy.replicas().get(&dataset).unwrap().cursor, ReplicaPosition { cluster: id(1), index: 2 });
        let updates = vec![ReplicaUpdate::Put(ReplicaRecord::Key { key: "g/a".into(), value: "v".into(), flags: 0 })];
        run(&mut copy, replica(ReplicaChange::Apply { after, position, staged: None, updates }));
        run(&mut copy, replica(ReplicaChange::SetLineage { cluster: id(1), lineage: lineage(&[("dc1", 1)]) }));
        let (mut restored, mut promoted) = (copy.clone(), copy.clone());
        run(&mut restored, Command::Restore { id: id(7), stage: RestoreStage::Again });
        run(&mut promoted, replica(ReplicaChange::Promote(lineage(&[("dc2", 5)]).0.remove(0))));

        for (what, cluster, ancestors, expected) in [
            ("the same cluster", 1, &[("dc1", 1)][..], [true, true, false]),
            ("rebuilt from its backup", 3, &[("dc1", 1)], [true, true, false]),
            ("rebuilt without one", 3, &[("dc1", 3)], [false, false, false]),
            ("a copy of this one", 1, &[("dc1", 1), ("dc2", 5)], [false, false, false]),
            ("promoted after this one", 1, &[("dc1", 1), ("dc2", 5), ("dc1", 6)], [true, true, true]),
        ] {
            let description = DatasetDescription { lineage: lineage(ancestors), is_empty: false, lacks_secrets: false };
            let offer =
                SourceOffer { position: ReplicaPosition { cluster: id(cluster), index: 9 }, origin: None, description };
            let follows = |state| offer.check(state, &dataset, &source, ("dc2", id(2))).is_ok();
            assert_eq!([&copy, &restored, &promoted].map(follows), expected, "{what}");
        }
    }
}
