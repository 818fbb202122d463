//! `backup { … }`: the schedule on which a server writes backups.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::recipients::Recipients;
use super::rules::SettingReader;
use crate::error::Result;

/// The default of `backup.interval`, as in Consul's snapshot agent, and its least value.
const BACKUP_INTERVAL: Duration = Duration::from_secs(3600);
const MIN_BACKUP_INTERVAL: Duration = Duration::from_secs(1);
/// The default of `backup.retain`, as in Consul's snapshot agent, and its largest value.
const BACKUPS_RETAINED: i64 = 30;
const MAX_BACKUPS_RETAINED: i64 = 100_000;

const DIR: &str = "backup.dir";
const INTERVAL: &str = "backup.interval";
const RECIPIENTS: &str = "backup.recipients";
const RETAIN: &str = "backup.retain";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupSchedule {
    pub dir: PathBuf,
    /// The longest time from one backup to the start of the next.
    pub interval: Duration,
    /// The number of backups to keep, at least 1.
    pub retain: usize,
    /// `None` for no encryption.
    pub(crate) recipients: Option<Recipients>,
    /// The file that says which backups have the present secrets of the cluster.
    pub(crate) secrets_file: PathBuf,
}

impl BackupSchedule {
    pub(crate) fn data_dir(&self) -> &Path {
        self.secrets_file.parent().unwrap_or(&self.secrets_file)
    }
}

/// Reads the settings. `None` if this node writes no backups.
pub(super) fn read(read: &SettingReader, server: bool, data_dir: Option<&Path>) -> Result<Option<BackupSchedule>> {
    let Some(dir) = read.text(DIR).filter(|dir| !dir.is_empty()).map(PathBuf::from) else {
        return match [INTERVAL, RETAIN, RECIPIENTS].into_iter().find(|key| read.value(key).is_some()) {
            Some(key) => Err(read.wrong(key, "needs backup.dir, the directory for the backups")),
            None => Ok(None),
        };
    };
    if !server {
        return Err(read.wrong(DIR, "only servers write backups: set it on the servers"));
    }
    let Some(data_dir) = data_dir else {
        return Err(read.wrong(DIR, "-dev stores nothing: run -server -bootstrap with a data directory"));
    };
    // A managed server can count on no other directory. Each one keeps its own backups.
    let is_default = read.merged.get(DIR).is_some_and(|setting| setting.source == super::enrollment::SOURCE);
    if dir.starts_with(data_dir) && !is_default {
        return Err(read.wrong(DIR, "is inside data_dir, and would be lost with it: choose another directory"));
    }
    let interval = read.duration(INTERVAL, BACKUP_INTERVAL)?;
    if interval < MIN_BACKUP_INTERVAL {
        return Err(read.wrong(INTERVAL, format!("must be at least {:?}", MIN_BACKUP_INTERVAL)));
    }
    let retain = read.number(RETAIN, BACKUPS_RETAINED, 1, MAX_BACKUPS_RETAINED)?;
    let recipients = read.value(RECIPIENTS).map(|_| Recipients::parse(&read.texts(RECIPIENTS)));
    let recipients = recipients.transpose().map_err(|reason| read.wrong(RECIPIENTS, reason))?;
    let (retain, secrets_file) = (retain.unsigned_abs() as usize, data_dir.join("backup-secrets"));
    Ok(Some(BackupSchedule { dir, interval, retain, recipients, secrets_file }))
}
