//! `audit { … }`: the log of all requests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::rules::SettingReader;
use crate::api::decode::{self, Unknown};
use crate::api::duration::GoDuration;
use crate::error::Result;

/// The audit log is rotated at this file size. The configuration can change it. Consul's default.
const AUDIT_BYTES: u64 = 25_165_824;
/// Old files of the audit log that are kept. The configuration can change it. Consul's default.
const AUDIT_FILES: usize = 15;

/// The settings of the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditLog {
    pub path: PathBuf,
    /// The size at which a new file begins.
    pub bytes: u64,
    /// The age at which a new file begins.
    pub age: Duration,
    /// The number of old files to keep.
    pub files: usize,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AuditSection {
    enabled: bool,
    /// Named blocks: `sink "file" { … }`.
    sink: BTreeMap<String, AuditSinkSection>,
    rpc_enabled: IgnoredAny,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AuditSinkSection {
    #[serde(rename = "type")]
    kind: String,
    format: String,
    path: String,
    delivery_guarantee: String,
    rotate_bytes: Option<u64>,
    rotate_duration: Option<GoDuration>,
    rotate_max_files: Option<usize>,
    mode: IgnoredAny,
}

/// Reads the settings. `None` if the audit log is off.
pub(super) fn read(read: &SettingReader, data_dir: Option<&Path>) -> Result<Option<AuditLog>> {
    let Some(value) = read.value("audit").filter(|value| !value.is_null()) else { return Ok(None) };
    let AuditSection { enabled, sink, .. } =
        decode::from_value(value.clone(), Unknown::Refused).map_err(|reason| read.wrong("audit", reason))?;
    if !enabled {
        return Ok(None);
    }
    let mut sinks = sink.into_iter();
    let (Some((name, one)), None) = (sinks.next(), sinks.next()) else {
        let reason =
            "needs one sink that says where to write: sink \"file\" { type = \"file\", path = \"audit/audit.json\" }";
        return Err(read.wrong("audit", reason));
    };
    let fits = |text: &str, known: &str| text.is_empty() || text == known;
    if !fits(&one.kind, "file") || !fits(&one.format, "json") || !fits(&one.delivery_guarantee, "best-effort") {
        let reason = format!(
            "sink {name:?}: there are type = \"file\", format = \"json\", delivery_guarantee = \"best-effort\""
        );
        return Err(read.wrong("audit", reason));
    }
    if one.path.is_empty() {
        return Err(read.wrong("audit", format!("sink {name:?} needs a path")));
    }
    let age = one.rotate_duration.and_then(GoDuration::to_std).filter(|age| !age.is_zero());
    Ok(Some(AuditLog {
        path: data_dir.unwrap_or(Path::new("")).join(&one.path),
        bytes: one.rotate_bytes.unwrap_or(AUDIT_BYTES).max(1),
        age: age.unwrap_or(Duration::from_secs(24 * 3600)),
        files: one.rotate_max_files.unwrap_or(AUDIT_FILES),
    }))
}
