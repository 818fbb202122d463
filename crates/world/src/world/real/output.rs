//! Writes the log to standard output, whose reader can stall. Start with [`LogOutput::start`].
//!
//! A line is normally written before its caller goes on, so that a crash loses none.

use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::sync::MutexExt;

/// How long logging blocks on standard output. After that, lines are buffered until the reader has caught up.
const OUTPUT_WAIT: Duration = Duration::from_millis(100);
/// Bytes of log lines that are buffered for standard output. Further lines are dropped.
const OUTPUT_BACKLOG: usize = 4 << 20;

/// Cloning gives another handle.
#[derive(Clone, Default)]
pub struct LogOutput(Arc<(Mutex<LogOutputBacklog>, Condvar)>);

#[derive(Default)]
struct LogOutputBacklog {
    bytes: Vec<u8>,
    /// The numbers of the last line that was queued, and of the last that was written.
    queued: u64,
    written: u64,
    /// Whether a line has waited in vain since the backlog was last empty.
    is_stalled: bool,
    dropped: u64,
}

impl LogOutput {
    /// Starts the thread that writes.
    ///
    /// # Errors
    /// If the operating system provides no thread.
    pub fn start(mut output: impl Write + Send + 'static) -> io::Result<LogOutput> {
        let log = LogOutput::default();
        let for_thread = log.clone();
        std::thread::Builder::new().name("log".into()).spawn(move || for_thread.drain(&mut output))?;
        Ok(log)
    }

    /// Drops the line if the backlog is full.
    pub fn append(&self, line: &[u8]) {
        let mut backlog = self.backlog();
        if backlog.bytes.len() > OUTPUT_BACKLOG {
            backlog.dropped += 1;
            return;
        }
        backlog.bytes.extend_from_slice(line);
        backlog.queued += 1;
        self.0.1.notify_all();
        if !backlog.is_stalled {
            self.wait(backlog, OUTPUT_WAIT);
        }
    }

    /// Blocks until the lines so far are written, but not longer than `timeout`.
    pub fn flush(&self, timeout: Duration) {
        self.wait(self.backlog(), timeout);
    }

    fn backlog(&self) -> MutexGuard<'_, LogOutputBacklog> {
        self.0.0.locked()
    }

    fn wait(&self, backlog: MutexGuard<'_, LogOutputBacklog>, timeout: Duration) {
        let last = backlog.queued;
        let waited = self.0.1.wait_timeout_while(backlog, timeout, |backlog| backlog.written < last);
        let (mut backlog, outcome) = waited.unwrap_or_else(PoisonError::into_inner);
        backlog.is_stalled |= outcome.timed_out();
    }

    fn drain(&self, output: &mut impl Write) {
        loop {
            let waited = self.0.1.wait_while(self.backlog(), |backlog| backlog.written == backlog.queued);
            let mut backlog = waited.unwrap_or_else(PoisonError::into_inner);
            let (bytes, last) = (std::mem::take(&mut backlog.bytes), backlog.queued);
            let dropped = std::mem::take(&mut backlog.dropped);
            drop(backlog);
            // A closed output has no reader to tell.
            let _ = output.write_all(&bytes).and_then(|()| output.flush());
            let mut backlog = self.backlog();
            backlog.written = last;
            backlog.is_stalled &= last < backlog.queued || dropped > 0;
            drop(backlog);
            self.0.1.notify_all();
            if dropped > 0 {
                tracing::warn!(dropped, "the reader of standard output was too slow, and has missed lines of the log");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn a_reader_that_stalls_holds_up_nobody_and_gets_whole_lines_afterwards() {
        let (reader, writer) = io::pipe().unwrap();
        let log = LogOutput::start(writer).unwrap();
        let line = |number: usize| format!("{number:01023}");
        (0..10_000).for_each(|number| log.append(format!("{}\n", line(number)).as_bytes()));
        let queued = log.backlog().queued;
        assert!((4_000..10_000).contains(&queued), "{queued}");
        let read = BufReader::new(reader).lines().take(4_000).map(Result::unwrap);
        assert!(read.eq((0..4_000).map(line)));
    }
}
