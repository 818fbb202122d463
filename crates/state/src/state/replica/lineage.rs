//! Whose data a copy is. A source may replace a copy only with data that descend from it (D5).
//!
//! The id of a cluster cannot tell that. It changes when the source is rebuilt from its backup, and just as much when it
//! is rebuilt empty. A lineage is in backups, so it stays with the data.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{ReplicaTables, ReplicatedDataset};
use crate::codec::stored;
use crate::limits::{MAX_LINEAGES, MAX_NAME};
use crate::state::refusal::{Refusal, Result};
use crate::state::table::{self, TableRow};

/// Owners that a dataset's lineage records. A datacenter that has missed more promotions needs `replication.overwrite`.
const MAX_ANCESTORS: usize = 16;

/// A datacenter in which a dataset was the original.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatasetAncestor {
    pub datacenter: String,
    /// For the first one, the cluster in which its data began. A promotion makes a new id.
    pub id: Uuid,
}

/// The ancestors of a dataset. The last one has the original.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatasetLineage(pub Vec<DatasetAncestor>);

stored!(DatasetLineage, "lineage of a copy", version 9);

impl TableRow for DatasetLineage {
    const TABLE: u8 = table::id::LINEAGES;
}

impl ReplicaTables {
    /// `None` for data that have never been a complete copy.
    pub fn lineage(&self, dataset: &ReplicatedDataset) -> Option<&DatasetLineage> {
        self.lineages.get(dataset.key().as_bytes()).map(|row| &**row)
    }

    /// The same, or else the lineage of the longest prefix that contains this one.
    pub fn inherited_lineage(&self, dataset: &ReplicatedDataset) -> Option<&DatasetLineage> {
        let dataset_key = dataset.key();
        let around =
            self.lineages.prefix(b"", None).filter(|(key, _)| dataset_key.as_bytes().starts_with(key.as_bytes()));
        around.last().map(|(_, row)| &**row)
    }

    pub(super) fn set_lineage(&mut self, dataset: &ReplicatedDataset, ancestors: &[DatasetAncestor]) -> Result<()> {
        let ancestors = &ancestors[ancestors.len().saturating_sub(MAX_ANCESTORS)..];
        if ancestors.iter().any(|ancestor| ancestor.datacenter.len() > MAX_NAME) {
            return Err(Refusal::DatacenterNameTooLong);
        }
        if self.lineages.len() >= MAX_LINEAGES && self.lineage(dataset).is_none() {
            let mut keys = self.lineages.prefix(b"", None).map(|(key, _)| key);
            let ended = keys.find(|key| self.rows.get(key.as_bytes()).is_none()).cloned();
            ended.and_then(|key| self.lineages.remove(key.as_bytes()));
        }
        self.lineages.insert(dataset.key(), DatasetLineage(ancestors.into()));
        Ok(())
    }
}
