//! Copies each line of the log to standard output, to `log_file` and to syslog.

use std::io::{self, Write};
use std::sync::Arc;

use quorate_agent::config::LogTargets;
use quorate_agent::telemetry::file::{LogFile, LogFileKind};
use quorate_world::world::real::systemd::is_journal;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use crate::cli::journal;
use crate::limits;
use crate::world::World;
use crate::world::real::process::{LogOutput, Syslog};

#[derive(Clone)]
pub struct LogOutputs {
    stdout: LogOutput,
    /// Whether standard output leads to the journal of systemd.
    is_journal: bool,
    file: Option<LogFile>,
    syslog: Option<Arc<Syslog>>,
}

impl LogOutputs {
    /// Also returns warnings about the targets that cannot be used. They do not keep an agent from starting.
    pub async fn open(world: &World, stdout: LogOutput, targets: &LogTargets) -> (LogOutputs, Vec<String>) {
        let mut outputs = LogOutputs { stdout, is_journal: is_journal(io::stdout()), file: None, syslog: None };
        let mut warnings = Vec::new();
        match targets.syslog.map(Syslog::open).transpose() {
            Ok(syslog) => outputs.syslog = syslog.map(Arc::new),
            Err(error) => warnings.push(format!("enable_syslog has no effect: {error}")),
        }
        if let Some(settings) = targets.file.clone() {
            match LogFile::start(world, settings, LogFileKind::Log).await {
                Ok(file) => outputs.file = Some(file),
                Err(error) => warnings.push(format!("log_file has no effect: {error}")),
            }
        }
        (outputs, warnings)
    }

    /// Waits until the last lines are written.
    pub async fn flush(&self, world: &World) {
        self.stdout.flush(limits::SHUTDOWN_GRACE);
        if let Some(file) = &self.file {
            world.timeout(limits::SHUTDOWN_GRACE, file.flush()).await;
        }
    }
}

/// Gets a whole line in one write.
pub struct LogLineWriter<'a>(&'a LogOutputs, Level);

impl<'a> MakeWriter<'a> for LogOutputs {
    type Writer = LogLineWriter<'a>;

    fn make_writer(&'a self) -> LogLineWriter<'a> {
        LogLineWriter(self, Level::INFO)
    }

    fn make_writer_for(&'a self, meta: &Metadata<'_>) -> LogLineWriter<'a> {
        LogLineWriter(self, *meta.level())
    }
}

impl Write for LogLineWriter<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let LogLineWriter(LogOutputs { stdout, is_journal, file, syslog }, level) = self;
        file.iter().for_each(|file| _ = file.append(line.into()));
        syslog.iter().for_each(|syslog| syslog.send(*level, line));
        match is_journal {
            true => stdout.append(&[journal::prefix(*level).as_bytes(), line].concat()),
            false => stdout.append(line),
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
