//! Scheduled backups: a server writes verified backups to a directory, and removes its old ones.
//!
//! Each server with the setting does this by itself, whether it leads or not. So an election changes nothing, and a
//! broken directory shows at once, not when its server becomes the leader. Each backup is a linearizable read, so a
//! server that is cut off cannot replace good backups with stale ones. A failure never stops the server. A
//! rotation makes the next backup due at once (`secrets.rs`).
//!
//! Start with [`start`]. `directory.rs` has the files, and `space.rs` leaves the server's data its space. `steps.rs`
//! also serves the API and the command line, and so do `writing.rs`, which encrypts, and `reading.rs`, which decrypts.

mod buffer;
pub mod details;
mod directory;
pub mod reading;
mod secrets;
mod space;
mod steps;
#[cfg(test)]
mod tests;
pub mod writing;

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tracing::{error, info, warn};
use uuid::Uuid;

use crate::api::problem::BackupFile;
use crate::backoff::Backoff;
use crate::config::{BackupSchedule, Config};
use crate::error::{Error, Result};
use crate::store::{BackupSource, ReadConsistency, ReadOptions, Store};
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::telemetry::metrics::MetricFamily;
use crate::telemetry::metrics::MetricValue::{Counter, Gauge, Seconds};
use crate::world::{Instant, Pool, ProblemKind, WallTime, World};

use directory::{BackupDirectory, BackupListing, ProgressCallback, StoredBackup};
use secrets::{SavedSecrets, SecretsFingerprint};

pub use steps::{AsyncBackupDecoder, AsyncBackupEncoder, FileChunkReader};

/// The pause after a failed scheduled backup doubles from the first value to the second.
const BACKUP_RETRY: Duration = Duration::from_secs(1);
const MAX_BACKUP_RETRY: Duration = Duration::from_secs(10 * 60);
/// A scheduled backup fails after this time without progress, for example on a network disk that hangs.
const BACKUP_TIME: Duration = Duration::from_secs(3600);
/// How often a server looks whether its newest backups still exist, and whether a rotation has outdated them.
const BACKUP_POLL: Duration = Duration::from_secs(10);

/// The scheduled backups of one server.
pub struct BackupScheduler {
    /// Its blocking work has a thread with a low priority, which no request waits for.
    world: World,
    store: Store,
    schedule: BackupSchedule,
    status: Mutex<SchedulerStatus>,
}

#[derive(Default)]
struct SchedulerStatus {
    /// A moment, and the age of the last backup at this moment.
    last: Option<(Instant, Duration)>,
    /// The size of the last backup, if this process has written it.
    bytes: Option<u64>,
    failures: u64,
    /// The newest backups, the newest first, so that no request waits for the disk.
    files: Vec<(StoredBackup, BackupFile)>,
    saved: Option<SavedSecrets>,
}

/// Returns the source of the metrics, and the task that writes the backups.
///
/// # Errors
/// [`Error::Operator`] if there is no thread for them.
pub fn start(
    world: &World,
    store: Store,
    schedule: BackupSchedule,
) -> Result<(Arc<BackupScheduler>, BoxFuture<'static, ()>)> {
    let world = world.pool(Pool::Background, 1).map_err(|e| Error::io("cannot start the thread for backups", &e))?;
    let backups = Arc::new(BackupScheduler { world, store, schedule, status: Mutex::default() });
    Ok((backups.clone(), Box::pin(async move { backups.run().await })))
}

impl BackupScheduler {
    pub fn metrics(&self) -> Vec<MetricFamily> {
        let status = self.status();
        let age = status.last.map(|(at, age)| age + self.world.clock.now().since(at));
        let all = [
            ("quorate_backup_age_seconds", "Age of this server's last verified backup.", age.map(Seconds)),
            (
                "quorate_backup_interval_seconds",
                "The configured backup.interval.",
                Some(Seconds(self.schedule.interval)),
            ),
            ("quorate_backup_bytes", "Size of the last backup.", status.bytes.map(Gauge)),
            (
                "quorate_backup_failures_total",
                "Failed attempts to write a backup, or to remove an old one.",
                Some(Counter(status.failures)),
            ),
        ];
        all.into_iter().filter_map(|(name, help, value)| Some(MetricFamily::one(name, help, value?))).collect()
    }

    /// Writes a backup after each pause, for ever. New secrets of the cluster can shorten `pause`, down to `min`.
    async fn run(&self) {
        let (world, interval) = (&self.world, self.schedule.interval);
        let saved = SavedSecrets::load(world, &self.schedule.secrets_file).await;
        self.status().saved = saved;
        let (mut min, mut pause) = self.resume().await;
        let mut retry = Backoff::new(BACKUP_RETRY, MAX_BACKUP_RETRY);
        loop {
            self.wait(min, pause).await;
            let saved = self.save_while_it_moves().await;
            world.problems().observe(ProblemKind::BackupFailed, self.schedule.dir.display(), &saved);
            match saved {
                // Servers that started together drift apart, and do not need the memory at the same time.
                Ok(()) => {
                    // Up to a tenth of the interval, in random thousandths.
                    let early = interval / 1000 * u32::try_from(world.entropy.below(100)).unwrap_or_default();
                    (min, pause) = (Duration::ZERO, interval - early);
                    retry.reset();
                }
                Err(_) => {
                    self.status().failures += 1;
                    pause = retry.advance().min(interval);
                    min = pause;
                }
            }
        }
    }

    /// Waits until the pause is over, or until the cluster has new secrets and `min` is over. Meanwhile it keeps the
    /// list of the files true. A file that disappears is not replaced early, because an operator's script may move each
    /// one away.
    async fn wait(&self, min: Duration, pause: Duration) {
        let (clock, began) = (&self.world.clock, self.world.clock.now());
        loop {
            self.world.sleep(pause.saturating_sub(clock.now().since(began)).min(BACKUP_POLL)).await;
            let waited = clock.now().since(began);
            if waited >= pause || (waited >= min && self.has_new_secrets()) {
                return;
            }
            self.world.timeout(BACKUP_TIME, Box::pin(self.check_files())).await;
        }
    }

    fn has_new_secrets(&self) -> bool {
        let Some(present @ SecretsFingerprint::Settled(_)) = self.store.read_local(SecretsFingerprint::of) else {
            return false;
        };
        self.status().saved.as_ref().is_none_or(|saved| saved.secrets != present)
    }

    /// Whether the newest file lacks the present secrets of the cluster.
    fn is_outdated(&self) -> bool {
        let (present, status) = (self.store.read_local(SecretsFingerprint::of), self.status());
        let Some((present, (newest, _))) = present.zip(status.files.first()) else { return false };
        let has_present = |saved: &SavedSecrets| saved.secrets == present && saved.since <= newest.revision;
        present == SecretsFingerprint::Changing || !status.saved.as_ref().is_some_and(has_present)
    }

    /// Keeps the remembered list of the newest backups true. Listing the directory reads from every backup, so that is
    /// done only if a remembered one has changed, or there is none.
    async fn check_files(&self) {
        let Some(cluster) = self.store.raft().cluster() else { return };
        let (directory, known) = (self.directory(cluster), self.status().files.clone());
        let entries = Vec::from_iter(known.iter().rev().map(|(entry, _)| *entry));
        if known.is_empty() || directory.newest(&entries).await != known {
            // The next backup reports the error.
            let _ = self.survey(&directory).await;
        }
    }

    /// Learns from the directory where the last process has stopped. Returns the shortest and the usual time until the next
    /// backup.
    async fn resume(&self) -> (Duration, Duration) {
        let cluster = loop {
            match self.read(ReadConsistency::Stale).await {
                Ok(backup) => break backup.origin.cluster,
                // This server has not joined a cluster yet.
                Err(_) => self.world.sleep(BACKUP_RETRY).await,
            }
        };
        // If this fails, the first backup fails too, and reports the cause.
        let Some(Ok(listing)) = self.world.timeout(BACKUP_TIME, self.survey(&self.directory(cluster))).await else {
            return (Duration::ZERO, Duration::ZERO);
        };
        let (age, pause) = first_pause(&listing, self.world.clock.wall(), self.schedule.interval);
        self.status().last = age.map(|age| (self.world.clock.now(), age));
        if listing.interrupted {
            warn!(next_in = ?pause, "the last process ended while it wrote a backup");
        }
        (least_pause(&listing, self.schedule.interval), pause)
    }

    /// Saves a backup, and gives up after a whole `BACKUP_TIME` without progress.
    async fn save_while_it_moves(&self) -> Result<()> {
        let moved = AtomicBool::new(false);
        let progress = || moved.store(true, Relaxed);
        let mut saving = pin!(self.save(&progress));
        loop {
            match self.world.timeout(BACKUP_TIME, &mut saving).await {
                Some(outcome) => return outcome,
                None if moved.swap(false, Relaxed) => {}
                None => {
                    return Err(Error::Operator(format!("the disk has not answered for {:?}", BACKUP_TIME)));
                }
            }
        }
    }

    async fn save(&self, progress: ProgressCallback<'_>) -> Result<()> {
        let (began, time) = (self.world.clock.now(), self.world.clock.wall());
        let backup = self.read(ReadConsistency::Consistent).await?;
        let directory = self.directory(backup.origin.cluster);
        // A lower `retain` must make room also on a full disk. An error comes again below.
        let _ = directory.prune(self.schedule.retain, None).await;
        let secrets = SecretsFingerprint::of(&backup.state);
        let (entry, bytes) = directory.write(backup, time, progress).await?;
        if let Some(secrets) = secrets {
            self.note_secrets(SavedSecrets { secrets, since: entry.revision }).await;
        }
        {
            let mut status = self.status();
            (status.last, status.bytes) = (Some((began, Duration::ZERO)), Some(bytes));
        }
        info!(file = %directory.path(entry).display(), bytes, "saved and verified a backup");
        if let Err(error) = directory.prune(self.schedule.retain, Some(entry)).await {
            self.status().failures += 1;
            error!(%error, "cannot remove an old backup");
        }
        // If the directory cannot be listed, the removal has reported that.
        if let Ok(listing) = self.survey(&directory).await {
            self.report_space(&directory, listing.entries.len(), bytes).await;
        }
        Ok(())
    }

    /// Reports it if the disk of the data has space for fewer backups of this size than the setting requests.
    async fn report_space(&self, directory: &BackupDirectory, count: usize, bytes: u64) {
        let BackupSchedule { dir, retain, .. } = &self.schedule;
        if count < *retain && directory.is_crowded(bytes).await {
            let cause = format!(
                "beside the data, the disk has room for only {count} of the {retain} backups of backup.retain, so the oldest \
                 are removed early. You can also lower that setting, or set backup.dir to another disk"
            );
            self.world.problems().report(ProblemKind::DiskLow, dir.display(), cause);
        } else {
            self.world.problems().resolve(ProblemKind::DiskLow, dir.display());
        }
    }

    async fn note_secrets(&self, new: SavedSecrets) {
        if self.status().saved.as_ref().is_none_or(|saved| saved.secrets != new.secrets) {
            new.store(&self.world, &self.schedule.secrets_file).await;
            self.status().saved = Some(new);
        }
    }

    /// Lists the directory, and remembers its newest backups.
    async fn survey(&self, directory: &BackupDirectory) -> Result<BackupListing> {
        let listing = directory.list().await.inspect_err(|_| self.status().files.clear())?;
        let files = directory.newest(&listing.entries).await;
        self.status().files = files;
        Ok(listing)
    }

    async fn read(&self, consistency: ReadConsistency) -> Result<Box<BackupSource>> {
        let response = self.store.backup(&ReadOptions { consistency, ..ReadOptions::default() }).await?;
        response.value.map(Box::new).ok_or_else(|| Error::Bug("a backup without a state".into()))
    }

    fn directory(&self, cluster: Uuid) -> BackupDirectory {
        let identity = self.store.identity();
        BackupDirectory::new(&self.world, &self.schedule.dir, &identity.datacenter, &identity.name, cluster)
            .with_recipients(self.schedule.recipients.clone())
            .beside(self.schedule.data_dir(), self.store.disk_needs())
    }

    fn status(&self) -> MutexGuard<'_, SchedulerStatus> {
        self.status.locked()
    }
}

/// The age of the last backup at a start, and the time until the next one. Only the wall clock outlives a process. If it
/// went back, the age is unknown, and a backup is due.
fn first_pause(listing: &BackupListing, now: WallTime, interval: Duration) -> (Option<Duration>, Duration) {
    let age = listing.entries.last().and_then(|last| now.0.checked_sub(last.time.0)).map(Duration::from_millis);
    let due = age.map_or(Duration::ZERO, |age| interval.saturating_sub(age));
    (age, due.max(least_pause(listing, interval)))
}

/// The shortest pause before the first backup. An unfinished one may have ended the last process by using up its
/// memory, and must not do so again at each start.
fn least_pause(listing: &BackupListing, interval: Duration) -> Duration {
    if listing.interrupted { interval.min(MAX_BACKUP_RETRY) } else { Duration::ZERO }
}

/// The directory for this server's backups, if it has some of this datacenter. For a server without data, they are those of an
/// earlier cluster.
pub async fn dir_with_backups<'a>(world: &World, config: &'a Config) -> Option<&'a Path> {
    let dir = &config.backup.as_ref()?.dir;
    let prefix = format!("{}-", config.datacenter);
    let is_backup =
        |name: &String| name.starts_with(&prefix) && (name.ends_with(".snap") || name.ends_with(".snap.age"));
    // The scheduled backups report a directory that cannot be read.
    world.disk.list(dir).await.ok()?.iter().any(is_backup).then_some(dir)
}
