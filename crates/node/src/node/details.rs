//! Describes the certificates and the backups of this node, and a rotation, for `?details`. It reads no file.

use std::path::Path;
use std::sync::Arc;

use super::protection::NodeSecurity;
use crate::api::problem::{CertificateExpiry, NodeDetails, RunningRotation};
use crate::api::rotation::RotationStep;
use crate::api::time::date;
use crate::backup::BackupScheduler;
use crate::backup::details::describe_backups;
use crate::config::{Config, Managed};
use crate::gossip::diagnosis::DetailSource;
use crate::state::State;
use crate::state::enrollment::view::EnrollmentView;
use crate::store::Store;
use crate::tls::expiry::Role;
use crate::world::WallTime;

pub(super) fn source(
    config: &Config,
    protection: &NodeSecurity,
    store: Option<Store>,
    backups: Option<Arc<BackupScheduler>>,
) -> Arc<DetailSource> {
    let (monitor, issued) = (protection.expiry(), protection.issued.clone());
    let managed_dir = config.managed.as_ref().map(|managed| managed.dir.clone());
    Arc::new(move || {
        let mut details = NodeDetails::default();
        let expiries = monitor.expiries();
        // The time that remains as seen from 1970 is the time of the expiry.
        for (role, file, end) in expiries.remaining(WallTime(0)) {
            let (name, is_renewed) = purpose(role, file, managed_dir.as_deref());
            details.certificates.push(expiry(name, end.as_secs(), is_renewed));
        }
        if let Some(end) = issued.end() {
            details.certificates.push(expiry("auto_encrypt certificate".into(), end.0 / 1000, true));
        }
        details.certificates.sort_by(|a, b| a.expiration_time.cmp(&b.expiration_time));
        details.backups = backups.as_deref().map(describe_backups);
        details.rotation = store.as_ref().and_then(|store| store.read_local(running_rotation));
        details
    })
}

fn running_rotation(state: &State) -> Option<RunningRotation> {
    let (row, mut running) = (EnrollmentView::of(state).rotation(), RunningRotation::default());
    (running.hosts, running.hosts_done) = (row.progress.hosts, row.progress.done);
    running.waiting_for = row.progress.waiting_for;
    (row.step != RotationStep::Done).then_some(running)
}

/// The name of a file for people, and whether quorate renews it.
fn purpose(role: Role, file: &Path, managed_dir: Option<&Path>) -> (String, bool) {
    let is_managed = |name: &str| managed_dir.is_some_and(|dir| dir.join(name).as_path() == file);
    match role {
        Role::Certificate if is_managed(Managed::CERTIFICATE) => ("host certificate".into(), true),
        Role::Authority if is_managed(Managed::CA) => ("CA".into(), false),
        Role::Certificate => (format!("certificate {}", file.display()), false),
        Role::Authority => (format!("CA {}", file.display()), false),
    }
}

fn expiry(name: String, seconds: u64, is_renewed: bool) -> CertificateExpiry {
    let mut expiry = CertificateExpiry::default();
    (expiry.name, expiry.expiration_time, expiry.renewed) = (name, date(seconds), is_renewed);
    expiry
}
