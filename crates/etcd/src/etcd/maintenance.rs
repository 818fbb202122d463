//! The service Maintenance: what an operator's scripts ask and do. A login is enough for the status and the alarms.

use axum::body::Body;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use sha2::{Digest, Sha256};

use super::messages::{
    AlarmMember, AlarmRequest, AlarmResponse, Empty, HashRequest, HashResponse, HeaderOnly, MoveLeaderRequest,
    SnapshotResponse, StatusResponse,
};
use super::status::{self, GrpcCode, GrpcStatus};
use super::{EtcdCall, short_id};
use crate::acl::{AccessLevel, Permission};
use crate::backup::AsyncBackupEncoder;
use crate::error::Error;
use crate::limits::KIB;
use crate::serve::backups;
use crate::state::State;
use crate::store::etcd::KeySpaceHash;
use crate::store::{ConfirmWithLeader, ReadOptions};

/// Bytes of a backup in one message.
const ETCD_SNAPSHOT_PIECE: usize = 64 * KIB;

/// The version of etcd whose API this is. Clients only demand a minimum: Go's client with `RejectOldCluster` the minor
/// version before its own, kubeadm 3.5.24, and kube-apiserver 3.5.13 before it trusts reports of progress. Patroni
/// accepts nothing but numbers.
pub(super) const VERSION: &str = "3.7.5";
/// Also the version of the storage, as in an etcd that has finished its upgrade.
pub(super) const CLUSTER_VERSION: &str = "3.7.0";

/// What etcd leaves to the role `root`.
const OPERATOR: &[Permission] = &[Permission::Operator(AccessLevel::Write)];

const ALARM_NO_SPACE: i32 = 1;
/// The actions on alarms, but for the one that raises them.
const LIST: i32 = 0;
const DISARM: i32 = 2;

/// etcdctl accepts a backup that is a multiple of this, followed by its SHA-256.
const SECTOR: u64 = 512;

/// Never 0, because etcdctl divides by it.
pub(super) fn db_size(state: &State) -> u64 {
    state.etcd().bytes().max(1)
}

pub(super) async fn status(call: &EtcdCall, _: Empty) -> Result<StatusResponse, GrpcStatus> {
    let store = call.service.store();
    let (servers, (raft_term, applied)) = (store.servers(true).await?, store.applied());
    let leader = servers.iter().find(|server| server.leader && store.knows_leader()).map(|server| short_id(server.id));
    let size = store.read_local(db_size).cast_signed();
    Ok(StatusResponse {
        header: call.service.current_header(),
        version: VERSION.into(),
        storage_version: CLUSTER_VERSION.into(),
        downgrade_info: Some(Empty {}),
        db_size: size,
        db_size_in_use: size,
        db_size_quota: store.read_local(State::storage_quota).unwrap_or(0).cast_signed(),
        leader: leader.unwrap_or(0),
        raft_index: applied,
        raft_term,
        raft_applied_index: applied,
        errors: leader.is_none().then(|| status::NO_LEADER.message.into()).into_iter().collect(),
        is_learner: servers.iter().any(|server| server.id == store.identity().id && !server.voter),
    })
}

/// The only alarm is that of the storage quota, and it ends by itself. So disarming finds none that it could end.
pub(super) async fn alarms(call: &EtcdCall, request: AlarmRequest) -> Result<AlarmResponse, GrpcStatus> {
    match request.action {
        LIST => call.demand_login().await?,
        _ => call.authorize(OPERATOR, ConfirmWithLeader::IfPossible).await?,
    }
    if ![LIST, DISARM].contains(&request.action) {
        let reason = "only the storage quota raises an alarm: use quorate operator cluster set -quota-bytes";
        return Err(GrpcStatus::new(GrpcCode::Unimplemented, reason));
    }
    let store = call.service.store();
    let is_full =
        store.read_local(|state: &State| state.storage_quota().is_some_and(|quota| state.stored_bytes() >= quota));
    let alarm = (is_full && request.action == LIST)
        .then(|| AlarmMember { member_id: short_id(store.identity().id), alarm: ALARM_NO_SPACE });
    Ok(AlarmResponse { header: call.service.current_header(), alarms: alarm.into_iter().collect() })
}

/// Only checks the permission. The storage frees the space of old data by itself, so there is nothing to defragment.
pub(super) async fn defragment(call: &EtcdCall, _: Empty) -> Result<HeaderOnly, GrpcStatus> {
    call.authorize(OPERATOR, ConfirmWithLeader::IfPossible).await?;
    Ok(HeaderOnly { header: call.service.current_header() })
}

/// Any server takes this call, not only the leader.
pub(super) async fn move_leader(call: &EtcdCall, request: MoveLeaderRequest) -> Result<Empty, GrpcStatus> {
    call.authorize(OPERATOR, ConfirmWithLeader::Always).await?;
    let store = call.service.store();
    let servers = store.servers(false).await?;
    let target = servers.iter().find(|server| server.voter && short_id(server.id) == request.target_id);
    let target = target.ok_or(status::BAD_TRANSFEREE)?;
    if !target.leader {
        Box::pin(store.hand_over(Some(target.id))).await?;
    }
    Ok(Empty {})
}

/// The calls Hash and HashKV. Only the second has a revision.
pub(super) async fn hash(call: &EtcdCall, request: HashRequest) -> Result<HashResponse, GrpcStatus> {
    let wanted = u64::try_from(request.revision).ok().filter(|revision| *revision > 0);
    let KeySpaceHash { hash, revision, compacted, .. } = call.service.keys.hash(&call.caller, wanted).await?;
    let compact_revision = if compacted == 0 { -1 } else { compacted.cast_signed() };
    Ok(HashResponse {
        header: call.service.current_header(),
        hash,
        compact_revision,
        hash_revision: revision.cast_signed(),
    })
}

/// The backup of the whole cluster, as `GET /v1/snapshot` has it.
pub(super) async fn snapshot(
    call: &EtcdCall,
    _: Empty,
) -> Result<BoxStream<'static, Result<SnapshotResponse, GrpcStatus>>, GrpcStatus> {
    const NEEDS: &[Permission] = &[Permission::Everything];
    call.authorize(NEEDS, ConfirmWithLeader::Always).await?;
    let (store, permits) = (call.service.store(), &call.service.downloads);
    let permit = permits.acquire(store.world()).await?;
    let backup = store.backup(&ReadOptions::default()).await?.value.map(Box::new);
    // Permissions can have been removed during the wait.
    call.authorize(NEEDS, ConfirmWithLeader::IfPossible).await?;
    let backup = backup.ok_or_else(|| Error::Bug("a backup without a state".into()))?;
    let header = call.service.header(backup.state.etcd().revision());
    let encoder = Box::pin(AsyncBackupEncoder::new(store.world(), backup)).await?;
    let size = encoder.size;
    let pieces = with_trailer(backups::send(store.world(), &call.account, encoder, permits, permit), size);
    let message = move |(blob, remaining_bytes)| SnapshotResponse {
        header: header.clone(),
        remaining_bytes,
        blob,
        version: CLUSTER_VERSION.into(),
    };
    Ok(pieces.map(move |piece| piece.map(&message)).boxed())
}

/// The pieces of a file, then zeros up to a whole sector, then the checksum of both. Each comes with the bytes that
/// follow it before the checksum.
fn with_trailer(file: Body, size: u64) -> BoxStream<'static, Result<(Bytes, u64), GrpcStatus>> {
    let padded = size.next_multiple_of(SECTOR);
    let padding = stream::iter([Ok(Bytes::from(vec![0; (padded - size) as usize]))]);
    // The state is the rest of the file, the unsent part of its last chunk, the checksum so far, and the bytes that are
    // left. It is `None` once the checksum is sent.
    let start = Some((file.into_data_stream().chain(padding), Bytes::new(), Sha256::new(), padded));
    let pieces = stream::try_unfold(start, |open| async {
        let Some((mut file, mut unsent, mut sum, left)) = open else { return Ok(None) };
        while unsent.is_empty() {
            let Some(next) = file.next().await else {
                return Ok(Some(((Bytes::copy_from_slice(&sum.finalize()), 0), None)));
            };
            unsent = next
                .map_err(|reason| GrpcStatus::new(GrpcCode::Unavailable, format!("{reason}: see the server's log")))?;
        }
        let piece = unsent.split_to(unsent.len().min(ETCD_SNAPSHOT_PIECE));
        sum.update(&piece);
        let left = left.saturating_sub(piece.len() as u64);
        Ok(Some(((piece, left), Some((file, unsent, sum, left)))))
    });
    pieces.boxed()
}
