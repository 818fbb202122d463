//! Describes the scheduled backups of a server for `quorate status` and the web UI.

use super::Backups;
use crate::api::problem::ScheduledBackups;

/// The schedule and the newest files, from memory.
pub fn describe_backups(backups: &Backups) -> ScheduledBackups {
    let mut described = ScheduledBackups::default();
    described.directory = backups.schedule.dir.display().to_string();
    described.interval = backups.schedule.interval.into();
    described.encrypted = backups.schedule.recipients.is_some();
    described.files.clone_from(&backups.status().files);
    described
}
