//! A file of lines that is rotated: one that is full or old is renamed, and the oldest ones are removed.
//!
//! Nobody waits for the disk. If it is too slow, [`LogFile::append`] refuses lines.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::log::timestamp;
use crate::config::AuditLog;
use crate::error::{Error, Result};
use crate::limits;
use crate::world::{File, Instant, OpenMode, ProblemKind, World};

/// How soon the agent opens a new log file after another program, such as logrotate, has moved the file.
const LOG_REOPEN: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFileKind {
    /// Only its owner can read it. An old file is `NAME.TIME`.
    Audit,
    /// An old file is `STEM-NANOSECONDS.log`, as in Consul.
    Log,
}

enum LogFileJob {
    Append(Vec<u8>),
    /// Says when all earlier lines are written.
    Flush(oneshot::Sender<()>),
}

/// Cloning gives another handle.
#[derive(Clone)]
pub struct LogFile(mpsc::Sender<LogFileJob>);

struct LogFileWriter {
    world: World,
    settings: AuditLog,
    kind: LogFileKind,
}

/// The file that is written.
struct OpenLogFile {
    file: Arc<dyn File>,
    size: u64,
    /// Its age counts from here.
    since: Instant,
    /// When its path was last opened.
    opened: Instant,
}

impl LogFile {
    /// # Errors
    /// [`Error::Operator`] if the file cannot be written.
    pub async fn start(world: &World, settings: AuditLog, kind: LogFileKind) -> Result<LogFile> {
        let writer = LogFileWriter { world: world.clone(), settings, kind };
        let failed =
            |e| Error::io(format!("cannot write the {} {}", writer.name(), writer.settings.path.display()), &e);
        let (open, (jobs, queue)) = (writer.open().await.map_err(failed)?, mpsc::channel(limits::AUDIT_LINES));
        world.spawn(writer.run(open, queue));
        Ok(LogFile(jobs))
    }

    /// Says whether there was room for the lines.
    pub fn append(&self, lines: Vec<u8>) -> bool {
        self.0.try_send(LogFileJob::Append(lines)).is_ok()
    }

    pub async fn flush(&self) {
        let (done, flushed) = oneshot::channel();
        if self.0.send(LogFileJob::Flush(done)).await.is_ok() {
            let _ = flushed.await;
        }
    }
}

impl LogFileWriter {
    fn name(&self) -> &'static str {
        if self.kind == LogFileKind::Audit { "audit log" } else { "log file" }
    }

    fn dir(&self) -> &Path {
        self.settings.path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// Continues at the end of the file, if it exists.
    async fn open(&self) -> io::Result<OpenLogFile> {
        let (disk, path) = (&self.world.disk, &self.settings.path);
        match self.kind {
            LogFileKind::Audit => disk.create_dir_all(self.dir()).await?,
            LogFileKind::Log => disk.create_shared_dir_all(self.dir()).await?,
        }
        let file = match disk.open(path, OpenMode::Write).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Err(_) if self.kind == LogFileKind::Audit => disk.open(path, OpenMode::Create).await?,
            Err(_) => disk.create_shared(path).await?,
            Ok(file) => file,
        };
        let now = self.world.clock.now();
        Ok(OpenLogFile { size: file.size().await?, file, since: now, opened: now })
    }

    async fn run(self, mut open: OpenLogFile, mut queue: mpsc::Receiver<LogFileJob>) {
        let problems = self.world.problems();
        while let Some(first) = queue.recv().await {
            // Combine the queued jobs into one write of bounded size.
            let (mut lines, mut waiting, mut next) = (Vec::new(), Vec::new(), Some(first));
            while let Some(job) = next {
                match job {
                    LogFileJob::Append(more) => lines.extend(more),
                    LogFileJob::Flush(done) => waiting.push(done),
                }
                next = if lines.len() < limits::LIST_CHUNK { queue.try_recv().ok() } else { None };
            }
            let written = self.write(&mut open, lines).await;
            let written = written.map_err(|error| format!("cannot write or rotate the {}: {error}", self.name()));
            problems.observe(ProblemKind::WriteFailed, self.settings.path.display(), &written);
            if written.is_err() {
                self.world.sleep(limits::FULL_DISK_RETRY).await;
            }
            // Dropping the senders ends the waits of `flush`.
            drop(waiting);
        }
    }

    /// If the rotation fails, the lines go to the old file.
    async fn write(&self, open: &mut OpenLogFile, lines: Vec<u8>) -> io::Result<()> {
        // logrotate may have moved it, or truncated it.
        if self.world.clock.now().since(open.opened) >= LOG_REOPEN
            && let Ok(again) = self.open().await
        {
            *open = OpenLogFile { since: open.since, ..again };
        }
        open.size = open.size.min(open.file.size().await?);
        let is_old = self.world.clock.now().since(open.since) >= self.settings.age;
        let mut rotated = Ok(());
        if open.size > 0 && (is_old || open.size + lines.len() as u64 > self.settings.bytes) {
            rotated = self.rotate().await.map(|fresh| *open = fresh);
        }
        let length = lines.len() as u64;
        open.file.write_at(open.size, lines).await?;
        open.size += length;
        rotated
    }

    /// Renames the file, opens a new one, and removes the oldest files beyond the number to keep.
    async fn rotate(&self) -> io::Result<OpenLogFile> {
        let (disk, path, now) = (&self.world.disk, &self.settings.path, self.world.clock.wall());
        let text = |part: Option<&std::ffi::OsStr>| part.unwrap_or_default().to_string_lossy().into_owned();
        let (prefix, suffix) = match self.kind {
            LogFileKind::Audit => (text(path.file_name()) + ".", String::new()),
            LogFileKind::Log => (text(path.file_stem()) + "-", format!(".{}", text(path.extension()))),
        };
        let is_rotated = |name: &String| {
            let stamp = name.strip_prefix(&prefix).and_then(|rest| rest.strip_suffix(&suffix));
            stamp.is_some_and(|stamp| self.kind == LogFileKind::Audit || stamp.parse::<u64>().is_ok())
        };
        let mut old = Vec::from_iter(disk.list(self.dir()).await?.into_iter().filter(is_rotated));
        // `now` is in milliseconds. If a name is taken, `attempt` moves its time on by one millisecond for the audit
        // log, and by one nanosecond for the other.
        let name = |attempt: u64| match self.kind {
            LogFileKind::Audit => {
                format!("{prefix}{}", timestamp(crate::world::WallTime(now.0 + attempt)).replace(':', "-"))
            }
            LogFileKind::Log => format!("{prefix}{}{suffix}", now.0 * 1_000_000 + attempt),
        };
        let free = (0..).map(name).find(|name| !old.contains(name)).unwrap_or_default();
        match disk.rename(path, &self.dir().join(&free)).await {
            Ok(()) => old.push(free),
            // logrotate may have moved it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        let fresh = self.open().await?;
        for name in old.iter().take(old.len().saturating_sub(self.settings.files)) {
            if let Err(error) = disk.remove(&self.dir().join(name)).await {
                tracing::warn!(%error, name, "cannot remove an old {}", self.name());
            }
        }
        Ok(fresh)
    }
}
