//! Warns before the certificates of a node expire.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use time::{Date, Month};

use super::der::{self, SEQUENCE};
use super::{Files, certificates, subject};
use crate::error::Result;
use crate::sync::{Mutex, MutexExt};
use crate::world::{ProblemKind, Problems, Task, WallTime, World};

/// The log warns about a certificate that expires within this time.
const CERTIFICATE_WARNING: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// How often the warning about an expiring certificate is repeated.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(60 * 60);

const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// What a file is used as.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Certificate,
    Authority,
}

/// For each file: when the first of its certificates expires.
#[derive(Clone, Default)]
pub struct Expiries(BTreeMap<(Role, PathBuf), WallTime>);

impl Expiries {
    /// Adds the certificates in these files.
    pub async fn read(&mut self, world: &World, files: &Files) -> Result<()> {
        let mut all: Vec<_> = files.cert_file.iter().map(|file| (Role::Certificate, file.clone())).collect();
        all.extend(files.authority_files(world).await?.into_iter().map(|file| (Role::Authority, file)));
        for (role, file) in all {
            match certificates(world, &file).await?.iter().filter_map(|one| not_after(one)).min() {
                Some(end) => drop(self.0.insert((role, file), end)),
                None => tracing::warn!(file = %file.display(), "cannot read when a certificate expires"),
            }
        }
        Ok(())
    }

    /// The time that each file has left. Zero once it has expired.
    pub fn remaining(&self, now: WallTime) -> impl Iterator<Item = (Role, &PathBuf, Duration)> {
        self.0.iter().map(move |((role, file), end)| (*role, file, Duration::from_millis(end.0.saturating_sub(now.0))))
    }

    /// Reports the files that need the operator, and returns when to do so again.
    fn report(&self, problems: &Problems, now: WallTime) -> Duration {
        let mut expired = Vec::new();
        let mut expiring = Vec::new();
        let mut pause = CERTIFICATE_CHECK_INTERVAL;
        for (role, file, left) in self.remaining(now) {
            let (file, what) = (file.display(), if role == Role::Authority { "CA certificate" } else { "certificate" });
            if left.is_zero() {
                expired.push((file.to_string(), format!("a {what} has expired")));
            } else if left <= CERTIFICATE_WARNING {
                let minutes = left.as_secs().div_ceil(60);
                let (days, hours, minutes) = (minutes / (24 * 60), minutes / 60 % 24, minutes % 60);
                expiring.push((file.to_string(), format!("a {what} expires in {days}d {hours}h {minutes}m")));
                pause = pause.min(left);
            }
        }
        problems.replace(ProblemKind::CertificateExpired, expired);
        problems.replace(ProblemKind::CertificateExpiring, expiring);
        pause
    }
}

/// Watches the certificates that are in use, until it is dropped.
#[derive(Default)]
pub struct ExpiryMonitor(Mutex<Option<WatchedCertificates>>);

struct WatchedCertificates {
    expiries: Expiries,
    task: Task<()>,
}

impl Drop for WatchedCertificates {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl ExpiryMonitor {
    /// Watches these certificates instead of the earlier ones. The first warnings are logged at once.
    pub fn watch(&self, world: &World, expiries: Expiries) {
        let problems = world.problems();
        let mut pause = expiries.report(&problems, world.clock.wall());
        let watched = (!expiries.0.is_empty()).then(|| {
            let (clock, logged) = (world.clock.clone(), expiries.clone());
            let task = world.spawn(async move {
                loop {
                    clock.sleep(pause).await;
                    pause = logged.report(&problems, clock.wall());
                }
            });
            WatchedCertificates { expiries, task }
        });
        *self.0.locked() = watched;
    }

    pub fn expiries(&self) -> Expiries {
        let watched = self.0.locked();
        watched.as_ref().map(|watched| watched.expiries.clone()).unwrap_or_default()
    }
}

/// The end of a certificate's validity (RFC 5280, section 4.1.2.5).
fn not_after(certificate: &[u8]) -> Option<WallTime> {
    validity(certificate).map(|(_, end)| end)
}

/// When a certificate begins and ends.
pub(super) fn validity(certificate: &[u8]) -> Option<(WallTime, WallTime)> {
    let mut validity = der::expect(&mut subject::from_validity(certificate)?, SEQUENCE)?;
    Some((time(der::next(&mut validity)?)?, time(der::next(&mut validity)?)?))
}

fn time((tag, text): (u8, &[u8])) -> Option<WallTime> {
    let pairs = text.strip_suffix(b"Z")?.chunks(2).map(|pair| str::from_utf8(pair).ok()?.parse().ok());
    let pairs: Vec<u8> = pairs.collect::<Option<_>>()?;
    let (year, &[month, day, hour, minute, second]) = pairs.split_last_chunk()?;
    let year = match (tag, year) {
        (UTC_TIME, &[year]) => i32::from(year) + if year < 50 { 2000 } else { 1900 },
        (GENERALIZED_TIME, &[century, year]) => i32::from(century) * 100 + i32::from(year),
        _ => return None,
    };
    let date = Date::from_calendar_date(year, Month::try_from(month).ok()?, day).ok()?;
    let seconds = date.with_hms(hour, minute, second).ok()?.assume_utc().unix_timestamp();
    Some(WallTime(u64::try_from(seconds).unwrap_or(0) * 1000))
}
