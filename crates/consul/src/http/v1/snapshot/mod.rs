//! `/v1/snapshot`: saves and restores a backup of everything (guarantees.md R4).
//!
//! The file is never in memory as a whole. A download names its length first, so a client can tell if it breaks off. An
//! upload is checked as it arrives, and nothing is written before its end. `transfer.rs` and `serve/backups.rs` deal
//! with slow clients.

mod transfer;

use axum::body::Body;
use http::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use hyper::body::Body as _;

use crate::api::json;
use crate::api::restore::ENCRYPTS_BACKUPS;
use crate::archive::BackupReadPurpose;
use crate::backup::{AsyncBackupDecoder, AsyncBackupEncoder};
use crate::budget::admission::RunningRestore;
use crate::error::Error;
use crate::http::parameters::{FRESH, flag};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::{body, reply};
use crate::http::{HandlerResult, ServerCall};
use crate::import::{DecodedBackup, ImportNote};
use crate::limits;
use crate::serve::backups::{self, TransferPermits};
use crate::store::restore::{RestoreCaller, restore_as};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/snapshot",
        docs: "Returns a backup of the whole cluster, as one file.",
        parameters: &[FRESH],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Everything],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(save(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/snapshot",
        docs: "Replaces the cluster's data with a backup and ends all sessions; indexes never decrease.",
        parameters: &[&[
            flag("overwrite", "Lets the backup of another cluster replace the data and the tokens of this one."),
            flag("undo-revocations", "Also brings back the tokens and permissions of the cluster's own backup."),
            flag("undo-erasures", "Accepts a backup that can have a value which was erased after it."),
            flag("keep-token", "Keeps the token of this request, also where the backup's tokens replace all others."),
            flag("report", "Responds with the revived tokens and the delay of locks. Without it, the body is empty."),
        ]],
        body: RequestBodyKind::Bytes("A backup, or a snapshot of Consul."),
        needs: &[Permission::Everything],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(restore(call, body))),
    },
];

/// Bounds the backups and the restores that run at a time.
pub(crate) struct SnapshotPermits {
    save: TransferPermits,
    restore: TransferPermits,
}

impl Default for SnapshotPermits {
    fn default() -> SnapshotPermits {
        SnapshotPermits { save: TransferPermits::new(limits::SNAPSHOT_DOWNLOADS), restore: TransferPermits::new(1) }
    }
}

/// `GET /v1/snapshot`
pub async fn save(call: ServerCall) -> HandlerResult {
    let options = call.query.freshness()?;
    let (store, permits) = (call.store.unchecked(), &call.context.backups.save);
    // The state is read after the wait, so it is not older than needed.
    let permit = permits.acquire(store.world()).await?;
    let response = store.backup(&options).await?;
    // Permissions can have been removed during the wait.
    call.store.local_authorizer(&call.caller)?;
    let mut headers = reply::indexed(&response);
    let backup = response.value.map(Box::new).ok_or_else(|| Error::Bug("a backup without a state".into()))?;
    let encoder = AsyncBackupEncoder::new(store.world(), backup).await?;
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-gzip"));
    headers.insert(CONTENT_LENGTH, encoder.size.into());
    if call.context.config.encrypts_backups {
        headers.insert(ENCRYPTS_BACKUPS, HeaderValue::from_static("true"));
    }
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(reply::streamed(headers, backups::send(store.world(), &call.account, encoder, permits, permit)))
}

/// `PUT /v1/snapshot`. The gate has checked the token.
pub async fn restore(call: ServerCall, mut body: Body) -> HandlerResult {
    let store = call.store.unchecked();
    let world = store.world();
    let (keep_token, has_report) = (call.query.switch("keep-token")?, call.query.switch("report")?);
    let accessor = call.store.local_authorizer(&call.caller).ok().and_then(|authorizer| authorizer.accessor());
    let (overwrite, undo_revocations) = (call.query.has("overwrite"), call.query.has("undo-revocations"));
    let undo_erasures = call.query.has("undo-erasures");
    let restorer = RestoreCaller { accessor, keep_token, overwrite, undo_revocations, undo_erasures };
    // Before reading the body, wait for the only permit to restore, and check that a file of the declared size fits.
    let declared = body.size_hint().lower();
    let admitted = async {
        let permit = call.context.backups.restore.acquire(world).await?;
        let capacity = store.restore_capacity().await?;
        capacity.check_file(declared).inspect_err(log_failure).map(|()| (permit, capacity))
    };
    let (_permit, capacity) = match admitted.await {
        Ok(admitted) => admitted,
        Err(refusal) => {
            body::discard(world, &call.head.headers, body);
            return Err(refusal.into());
        }
    };
    // Decode the file as it arrives. The state changes only after the whole file has been checked.
    let running = RunningRestore::new(&call.context.budgets);
    let mut decoder = AsyncBackupDecoder::new(world, BackupReadPurpose::Restore(capacity));
    if let Err(refusal) = transfer::receive(world, &mut body, &mut decoder, &running).await {
        log_failure(&refusal);
        // The client is sending already, so its `Expect` header must not count any more: pass no headers.
        body::discard(world, &HeaderMap::new(), body);
        return Err(refusal);
    }
    let DecodedBackup { archive, report, .. } = decoder.finish().await?;
    let (revision, tokens) = restore_as(store, archive, restorer).await.inspect_err(log_failure)?;
    for (note, ImportNote { count, .. }) in report.iter().flat_map(|report| &report.notes) {
        tracing::warn!("the snapshot was Consul's: {count} {note}");
    }
    let headers = HeaderMap::from_iter([(reply::INDEX, revision.into())]);
    if has_report {
        return Ok(reply::json(&call.head.headers, headers, json::to_vec(&tokens, call.style())));
    }
    Ok(reply::empty(StatusCode::OK, headers))
}

fn log_failure(error: &impl std::fmt::Display) {
    tracing::warn!(%error, "a restore has failed");
}
