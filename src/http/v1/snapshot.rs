//! `/v1/snapshot`: saves and restores a backup of everything (guarantees.md R4).
//!
//! A backup is compressed in memory, so that a failure is an error and not half a file. Therefore a node saves only one
//! backup at a time, and restores only one at a time. A client that reads slowly never delays the saving.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::backup;
use crate::error::{Error, Result};
use crate::http::parameters::FRESH;
use crate::http::routes::{By, Content, Handler, Right, Route, boxed};
use crate::http::server::body::{self, Limit};
use crate::http::server::reply;
use crate::http::{Outcome, ServerCall};
use crate::import;
use crate::limits;
use crate::world::World;

pub static ROUTES: &[Route] = &[
    Route {
        method: Method::GET,
        path: "/v1/snapshot",
        docs: "Returns a backup of the whole cluster, as one file.",
        parameters: &[FRESH],
        body: Content::Nothing,
        needs: &[Right::Everything],
        by: By::Server,
        handler: Handler::Server(|call, _| boxed(save(call))),
    },
    Route {
        method: Method::PUT,
        path: "/v1/snapshot",
        docs: "Replaces the content of the cluster with a backup, ends all sessions, and lets no index go back.",
        parameters: &[],
        body: Content::Bytes("A backup, or a snapshot of Consul."),
        needs: &[Right::Everything],
        by: By::Server,
        handler: Handler::Server(|call, body| boxed(restore(call, body))),
    },
];

/// Allows one backup and one restore at a time.
#[derive(Default)]
pub(crate) struct Turns {
    save: Arc<Mutex<()>>,
    restore: Arc<Mutex<()>>,
}

/// Waits for a turn, which lasts until the guard is dropped.
async fn turn(world: &World, turns: &Arc<Mutex<()>>) -> Result<OwnedMutexGuard<()>> {
    world.timeout(limits::SNAPSHOT_TURN, turns.clone().lock_owned()).await.ok_or_else(|| {
        Error::Busy("This server is busy with another backup; repeat the request later, or at another server".into())
    })
}

/// `GET /v1/snapshot`
pub async fn save(call: ServerCall) -> Outcome {
    let options = call.query.freshness()?;
    let (store, backups) = (call.store.unchecked(), &call.edge.backups);
    // The state is read after the wait, so it is not older than needed.
    let turn = turn(store.world(), &backups.save).await?;
    let answer = store.backup(&options).await?;
    // Rights can have been removed during the wait.
    call.store.authorizer_here(&call.caller)?;
    let mut headers = reply::indexed(&answer);
    let backup = answer.value.ok_or_else(|| Error::Bug("a backup without a state".into()))?;
    // The work continues if the client leaves, so it holds the turn.
    let packing = move || backup::pack(&backup).map(|packed| (Bytes::from(packed), turn));
    // The turn lasts until there is room for this backup, so that no second one waits in memory.
    let (packed, _turn) = store.world().blocking(packing).await.map_err(|error| Error::Retry(error.to_string()))??;
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-gzip"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    call.edge.held.keep(store.world(), reply::streamed(headers, Body::from(packed))).await
}

/// `PUT /v1/snapshot`
pub async fn restore(call: ServerCall, body: Body) -> Outcome {
    let store = call.store.unchecked();
    let limit = Limit {
        name: "Backup",
        bytes: limits::MAX_SNAPSHOT_UPLOAD,
        key: "this limit is fixed",
        time: limits::SNAPSHOT_TIME,
    };
    let turn = turn(store.world(), &call.edge.backups.restore).await?;
    let packed = body::read(store.world(), &call.head.headers, body, &limit).await?;
    let now = store.world().clock.wall().0;
    let unpacking = move || import::read(&mut &packed[..], now).map(|read| (read, turn));
    let ((archive, report), _turn) =
        store.world().blocking(unpacking).await.map_err(|error| Error::Retry(error.to_string()))??;
    let revision = store.restore(archive).await?;
    for (note, import::Note { count, .. }) in report.iter().flat_map(|report| &report.notes) {
        tracing::warn!("the snapshot was Consul's: {count} {note}");
    }
    let headers = HeaderMap::from_iter([(reply::INDEX, revision.into())]);
    Ok(reply::empty(StatusCode::OK, headers))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::http::testing::test_world;

    #[test]
    fn a_backup_waits_its_turn_and_not_for_ever() {
        let (world, clock) = test_world();
        let turns = Turns::default();
        let first = turn(&world, &turns.save).now_or_never().unwrap().unwrap();
        let mut second = Box::pin(turn(&world, &turns.save));
        let mut third = Box::pin(turn(&world, &turns.save));
        assert!(second.as_mut().now_or_never().is_none() && third.as_mut().now_or_never().is_none());
        assert!(turn(&world, &turns.restore).now_or_never().is_some(), "saving does not wait for a slow upload");
        drop(first);
        let _second = second.now_or_never().expect("it is its turn").unwrap();
        clock.advance(limits::SNAPSHOT_TURN);
        let refused = third.now_or_never().expect("it has waited long enough").unwrap_err();
        assert!(matches!(refused, Error::Busy(_)), "{refused}");
    }
}
