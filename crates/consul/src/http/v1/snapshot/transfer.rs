//! The upload of a backup. It takes as long as it needs, but it must not trickle.

use axum::body::Body;
use bytes::Bytes;
use http::StatusCode;
use http_body_util::BodyExt;

use crate::backup::AsyncBackupDecoder;
use crate::budget::admission::RunningRestore;
use crate::error::{Error, Result};
use crate::http::server::reply::HttpError;
use crate::limits;
use crate::serve::backups::TransferTimeCredit;
use crate::world::World;

/// Feeds a body to a decoder.
pub async fn receive(
    world: &World,
    body: &mut Body,
    decoder: &mut AsyncBackupDecoder,
    restore: &RunningRestore,
) -> Result<(), HttpError> {
    let mut credit = TransferTimeCredit::default();
    while let Some(piece) = next(world, body, &mut credit).await? {
        restore.admit_piece().map_err(Error::from)?;
        decoder.feed(piece).await?;
    }
    Ok(())
}

/// The next piece of the upload, or `None` at its end. `credit` is how long the client may still keep the server
/// waiting: each wait lowers it, and each received byte raises it.
async fn next(world: &World, body: &mut Body, credit: &mut TransferTimeCredit) -> Result<Option<Bytes>, HttpError> {
    let began = world.clock.now();
    let Some(frame) = world.timeout(credit.timeout(), body.frame()).await else {
        let (pause, rate) = (limits::BODY_TIMEOUT.as_secs(), limits::UPLOAD_RATE);
        let text = format!(
            "Backup not received in time: it needs {rate} bytes a second, and no pause of {pause} s. Copy the file to a \
             host near the servers"
        );
        return Err(HttpError::new(StatusCode::REQUEST_TIMEOUT, text));
    };
    let frame = frame.transpose().map_err(|_| HttpError::bad_request("Backup ended early or is malformed"))?;
    // Trailers are ignored.
    let piece = frame.map(|frame| frame.into_data().unwrap_or_default());
    credit.record(world.clock.now().since(began), piece.as_ref().map_or(0, Bytes::len));
    Ok(piece)
}

#[cfg(test)]
mod tests;
