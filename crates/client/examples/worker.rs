//! A worker that follows its configuration, and makes a backup while it holds one of two places. It writes the keys
//! `worker/…`: `cargo run -p quorate-client --example worker -- 127.0.0.1:8500 [TOKEN]`.

use std::time::Duration;

use quorate_client::api::folder::Host;
use quorate_client::error::Result;
use quorate_client::folder::Follower;
use quorate_client::http::Http;
use quorate_client::kv::{Consistency, PutOptions};
use quorate_client::semaphore::Semaphore;
use quorate_client::world::real;

const WAIT: Duration = Duration::from_secs(60);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let mut args = std::env::args().skip(1);
    let address = args.next().unwrap_or("127.0.0.1:8500".into());
    let client = Http::new(real::world(), address.parse()?, args.next().as_deref())?;
    println!("the backup has {} bytes", work(&client).await?.len());
    Ok(())
}

/// Returns the backup, or nothing if no place has become free.
pub async fn work(client: &Http) -> Result<Vec<u8>> {
    client.kv_put("worker/config/color", "red".into(), &PutOptions::default()).await?;

    // A real worker repeats `next`, which returns when the folder has changed.
    let host = Host { host: "worker-1".into(), ..Host::default() };
    let mut config = Follower::new(client, "worker/config/", host, Consistency::default());
    config.next(WAIT).await?;
    println!("revision {} has the keys {:?}", config.revision(), config.keys().keys());

    let Some(place) = Semaphore::new(client, "worker/backups", 2).acquire(Some(WAIT)).await? else {
        return Ok(Vec::new());
    };
    let backup = download(client).await;
    place.release().await?;
    backup
}

/// A real worker writes each piece to a file, so that it never holds the whole backup.
async fn download(client: &Http) -> Result<Vec<u8>> {
    let mut download = client.snapshot_download(false, None).await?;
    let mut backup = Vec::new();
    while let Some(piece) = download.next().await? {
        backup.extend_from_slice(&piece);
    }
    Ok(backup)
}

/// Replaces all data of the cluster with a backup of [`work`]. That is why `main` does not call it.
#[allow(dead_code, reason = "the tests call it")]
pub async fn restore(client: &Http, backup: &[u8]) -> Result<()> {
    let mut upload = client.snapshot_upload(backup.len() as u64, None).await?;
    for piece in backup.chunks(64 * 1024) {
        upload.send(piece.to_vec().into()).await?;
    }
    upload.finish().await.map(drop)
}
