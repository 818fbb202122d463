//! What a datacenter and the source of its replica say to each other.

use serde::{Deserialize, Serialize};

use crate::codec::{self, Grown, Stored, stored};
use crate::error::{Error, Result};
use crate::limits;
use crate::rpc::call::TypedCall;
use crate::rpc::table::CallType;
use crate::rpc::{StreamReceiver, StreamSender};
use crate::secret::Secret;
use crate::state::replica::{DatasetLineage, ReplicaPosition, ReplicaUpdate, ReplicatedDataset};

/// The first message of a stream, and the request of [`SourcePosition`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename = "Subscription")]
pub(super) struct SubscribeRequest {
    pub dataset: ReplicatedDataset,
    pub hashed: bool,
    pub token: Secret,
    /// What the replica has.
    pub position: Option<ReplicaPosition>,
    /// Whether all servers of the replica end tokens by the clock. Only 0.5.0 says no, below cluster version 9.
    #[serde(default)]
    pub describe: bool,
    /// Whether it can store protections and identities. Only 0.5.0 says no, below cluster version 10.
    #[serde(default)]
    pub extended: bool,
    /// The digest of the protections that it has at its position.
    #[serde(default)]
    pub protections: u128,
}

/// The messages of the source.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum SubscribeResponse {
    /// A part of a batch that goes on.
    Part(Vec<ReplicaUpdate>),
    /// The last part of a batch.
    Batch {
        updates: Vec<ReplicaUpdate>,
        position: ReplicaPosition,
        /// Whether it is a copy of the whole dataset. Otherwise it follows the batch before it.
        complete: bool,
    },
    /// Why the stream ends.
    Failed(String),
}

/// Requests the newest change of a dataset.
pub(super) struct SourcePosition;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum SourcePositionResponse {
    /// Never sent. It keeps the numbers of the others.
    Reserved,
    /// The reason why an operator must act first.
    Refused(String),
    Described {
        position: ReplicaPosition,
        /// [`State::acl_origin`](crate::state::State::acl_origin) of the source.
        origin: Option<u64>,
        description: DatasetDescription,
    },
}

/// What a source says about a dataset.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct DatasetDescription {
    pub lineage: DatasetLineage,
    /// Whether it has nothing but what the configuration creates.
    pub is_empty: bool,
    /// Whether it has tokens of which it knows only the digests, because it was promoted without their secrets.
    pub lacks_secrets: bool,
}

impl TypedCall for SourcePosition {
    const TYPE: CallType = CallType::SourcePosition;
    type Request = SubscribeRequest;
    type Response = SourcePositionResponse;
}

impl Stored for SubscribeRequest {
    const NAME: &'static str = "subscription of a replica";
    const VERSION: u8 = 3;
    // 0.5.0 writes the oldest version that holds the value.
    const GROWN: &'static [Grown] =
        &[Grown { name: "Subscription", until: 1, fields: 4 }, Grown { name: "Subscription", until: 2, fields: 5 }];
}

stored!(SubscribeResponse, "message to a replica", version 1);

stored!(SourcePositionResponse, "position of the source of a replica", version 1);

pub(super) async fn send(stream: &StreamSender, message: &impl Stored) -> Result<()> {
    let bytes = codec::encode(message).map_err(|error| Error::TooLarge(error.to_string()))?;
    Ok(stream.send(bytes.into()).await?)
}

pub(super) async fn receive<T: Stored>(stream: &mut StreamReceiver) -> Result<T> {
    let bytes =
        stream.receive().await?.ok_or_else(|| Error::Retry("the other datacenter has ended the stream".into()))?;
    codec::decode(&bytes)
        .map_err(|error| Error::Request(format!("the other datacenter sent an invalid message: {error}")))
}

/// Splits updates into parts that fit into a message and into a log entry. There is at least one, and the last one comes
/// with `true`.
pub(super) fn parts(
    updates: impl Iterator<Item = ReplicaUpdate>,
    size: usize,
) -> impl Iterator<Item = (Vec<ReplicaUpdate>, bool)> {
    let (mut updates, mut done, size) = (updates.peekable(), false, size.min(limits::REPLICA_PART));
    std::iter::from_fn(move || {
        let (mut part, mut bytes) = (Vec::new(), 0);
        // A part takes at least one update, however large.
        while let Some(update) = updates.next_if(|update| part.is_empty() || bytes + update.size() <= size) {
            bytes += update.size();
            part.push(update);
        }
        let last = updates.peek().is_none();
        // The iterator ends one call after the last part, so even no updates give one empty part.
        (!std::mem::replace(&mut done, last)).then_some((part, last))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::replica::ReplicaRecord;

    #[test]
    fn parts_keep_their_bound_unless_one_update_is_larger() {
        let split = |sizes: &[usize]| {
            let put = |size: &usize| {
                ReplicaUpdate::Put(ReplicaRecord::Key { key: "k".into(), value: vec![0; *size].into(), flags: 0 })
            };
            parts(sizes.iter().map(put), 1_000).map(|(part, last)| (part.len(), last)).collect::<Vec<_>>()
        };
        assert_eq!(split(&[]), [(0, true)]);
        assert_eq!(split(&[400, 400]), [(2, true)]);
        assert_eq!(split(&[400, 400, 400, 5_000, 1]), [(2, false), (1, false), (1, false), (1, true)]);
    }
}
