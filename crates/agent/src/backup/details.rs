//! Describes the scheduled backups of a server for `quorate status` and the web UI.

use super::BackupScheduler;
use crate::api::problem::ScheduledBackups;
use crate::config::BackupSchedule;

/// The schedule and the newest files, from memory.
pub fn describe_backups(backups: &BackupScheduler) -> ScheduledBackups {
    let mut described = ScheduledBackups::default();
    described.directory = backups.schedule.dir.display().to_string();
    described.interval = backups.schedule.interval.into();
    described.encrypted = is_encrypted(&backups.schedule);
    described.outdated = backups.is_outdated();
    described.files = Vec::from_iter(backups.status().files.iter().map(|(_, file)| file.clone()));
    described
}

/// Whether new backups are encrypted.
pub fn is_encrypted(schedule: &BackupSchedule) -> bool {
    schedule.recipients.is_some()
}
