//! Copies each line of the log to standard output, to `log_file` and to syslog.

use std::io::{self, Write};
use std::sync::Arc;

use quorate_agent::config::LogTargets;
use quorate_agent::telemetry::file::{Kind, LogFile};
use quorate_world::world::real::systemd::is_journal;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use crate::cli::journal;
use crate::limits;
use crate::world::World;
use crate::world::real::process::{LogOutput, Syslog};

#[derive(Clone)]
pub struct Outputs {
    stdout: LogOutput,
    /// Whether standard output leads to the journal of systemd.
    is_journal: bool,
    file: Option<LogFile>,
    syslog: Option<Arc<Syslog>>,
}

impl Outputs {
    /// Also returns warnings about the targets that cannot be used. They do not keep an agent from starting.
    pub async fn open(world: &World, stdout: LogOutput, targets: &LogTargets) -> (Outputs, Vec<String>) {
        let mut outputs = Outputs { stdout, is_journal: is_journal(io::stdout()), file: None, syslog: None };
        let mut warnings = Vec::new();
        match targets.syslog.map(Syslog::open).transpose() {
            Ok(syslog) => outputs.syslog = syslog.map(Arc::new),
            Err(error) => warnings.push(format!("enable_syslog has no effect: {error}")),
        }
        if let Some(settings) = targets.file.clone() {
            match LogFile::start(world, settings, Kind::Log).await {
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
pub struct Line<'a>(&'a Outputs, Level);

impl<'a> MakeWriter<'a> for Outputs {
    type Writer = Line<'a>;

    fn make_writer(&'a self) -> Line<'a> {
        Line(self, Level::INFO)
    }

    fn make_writer_for(&'a self, meta: &Metadata<'_>) -> Line<'a> {
        Line(self, *meta.level())
    }
}

impl Write for Line<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let Line(Outputs { stdout, is_journal, file, syslog }, level) = self;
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
