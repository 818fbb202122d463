//! The audit log: one line of JSON for each request, with the client, the time, the token and the result.
//!
//! A request never waits for it. If the disk is too slow, lines are dropped, and the next line says how many. A file
//! that is full or old is renamed, and the oldest files are removed. The log contains no secrets: it names a token by
//! its accessor.
//!
//! Start with [`AuditLogger::note`].

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::Serialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::file::{LogFile, LogFileKind};
use crate::config::AuditLog;
use crate::error::Result;
use crate::limits;
use crate::world::World;

/// One request and its result.
#[derive(Debug, Serialize)]
pub struct AuditRecord {
    /// When the request was served.
    pub time: String,
    /// The accessor of the token, or `anonymous` without one.
    pub accessor: String,
    /// The address of the client. Missing if an agent sent the request for itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The agent that the client asked.
    pub agent: String,
    pub method: String,
    /// The path with its parameters, without a token.
    pub path: String,
    pub status: u16,
    pub took_ms: u64,
}

/// A running audit log. Cloning gives another handle.
#[derive(Clone)]
pub struct AuditLogger {
    file: LogFile,
    missing: Arc<AtomicU64>,
    incomplete: Arc<Semaphore>,
}

impl AuditLogger {
    /// Opens the file and starts writing.
    ///
    /// # Errors
    /// `Error::Operator` if the file cannot be written. Then the node must not start, because requests would not be
    /// audited.
    pub async fn start(world: &World, sink: AuditLog) -> Result<AuditLogger> {
        let file = LogFile::start(world, sink, LogFileKind::Audit).await?;
        let audit =
            AuditLogger { file, missing: Arc::default(), incomplete: Arc::new(Semaphore::new(limits::AUDIT_LINES)) };
        Ok(audit)
    }

    /// A permit to hold back a record until it is complete. `None` if too many are held back.
    pub fn reserve(&self) -> Option<OwnedSemaphorePermit> {
        self.incomplete.clone().try_acquire_owned().ok()
    }

    /// Queues the line of a record, after a line with the number of those that were dropped before it.
    pub fn note(&self, record: &AuditRecord) {
        let missing = self.missing.swap(0, Ordering::Relaxed);
        let mut lines = Vec::new();
        if missing > 0 {
            lines.extend(format!("{{\"time\":{:?},\"missing\":{missing}}}\n", record.time).into_bytes());
        }
        if serde_json::to_writer(&mut lines, record).is_ok() {
            lines.push(b'\n');
        }
        // The queue is full, so this line is dropped too, and the earlier count is still unreported.
        if !self.file.append(lines) {
            self.missing.fetch_add(missing + 1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::world::OpenMode;
    use crate::world::real;

    fn record(path: &str) -> AuditRecord {
        let (time, accessor) = ("t".to_string(), "anonymous".into());
        let (method, path) = ("GET".into(), path.into());
        AuditRecord { time, accessor, client: None, agent: "n1".into(), method, path, status: 200, took_ms: 0 }
    }

    #[test]
    fn full_files_are_put_aside_and_the_oldest_go() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/audit.json");
        let sink = AuditLog { path: path.clone(), bytes: 200, age: Duration::from_secs(3600), files: 2 };
        real::block_on(async |world| {
            let audit = AuditLogger::start(&world, sink).await.unwrap();
            let written = async |line: &str| {
                let file = world.disk.open(&path, OpenMode::Read).await.ok()?;
                let text = file.read_at(0, 1000).await.ok()?;
                str::from_utf8(&text).unwrap().contains(line).then_some(())
            };
            for n in 0..20 {
                // One by one, because lines that wait together are one write.
                audit.note(&record(&format!("/v1/kv/{n}")));
                while written(&format!("/v1/kv/{n}\"")).await.is_none() {
                    world.sleep(Duration::from_millis(1)).await;
                }
            }
            let there = || async { world.disk.list(path.parent().unwrap()).await.unwrap() };
            assert_eq!(there().await.len(), 3);
        })
        .unwrap();
    }
}
