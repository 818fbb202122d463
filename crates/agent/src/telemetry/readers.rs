//! Sends log lines to clients that follow the log of a running node (`quorate monitor`). Each client chooses its own
//! level.
//!
//! Each reader has a short queue. If the queue is full, lines are dropped, and the next line says how many. So a slow
//! reader does not delay the node.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use tokio::sync::mpsc;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Context;
use tracing_subscriber::{Layer, Registry, reload};

use super::log::{LogFormatter, targets};
use crate::busy;
use crate::error::Result;
use crate::limits;
use crate::sync::MutexExt;
use crate::world::Clock;

/// Log lines that are buffered for each `quorate monitor` client. A burst fits. If the client is too slow, it loses
/// further lines.
const LOG_READER_LINES: usize = 512;

/// All readers of one logger.
pub(super) struct LogSubscribers {
    clock: Arc<dyn Clock>,
    taps: ArcSwap<Vec<Arc<LogTap>>>,
    /// Lets only lines through that some reader wants, so that others cost nothing. The lock also serializes changes.
    filter: Mutex<reload::Handle<Targets, Registry>>,
}

/// The side of the logger for one reader.
struct LogTap {
    level: Level,
    targets: Targets,
    lines: LogFormatter,
    queue: mpsc::Sender<String>,
    lost: AtomicU64,
}

/// The receiving side. Dropping it ends the subscription.
pub struct Reader {
    readers: Arc<LogSubscribers>,
    tap: Arc<LogTap>,
    queue: mpsc::Receiver<String>,
}

/// Creates the layer of the logger for readers, and the list of readers.
pub(super) fn layer(clock: Arc<dyn Clock>) -> (impl Layer<Registry> + Send + Sync, Arc<LogSubscribers>) {
    // Nothing passes until there is a reader.
    let (filter, handle) = reload::Layer::new(Targets::new());
    let readers = Arc::new(LogSubscribers { clock, taps: ArcSwap::default(), filter: Mutex::new(handle) });
    (LogTapLayer(readers.clone()).with_filter(filter), readers)
}

struct LogTapLayer(Arc<LogSubscribers>);

impl<S: Subscriber> Layer<S> for LogTapLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        self.0.taps.load().iter().for_each(|tap| tap.take(event));
    }
}

impl LogTap {
    fn take(&self, event: &Event<'_>) {
        if !self.targets.would_enable(event.metadata().target(), event.metadata().level()) {
            return;
        }
        let mut text = String::new();
        let lost = self.lost.swap(0, Relaxed);
        if lost > 0 {
            text = self.lines.remark(Level::WARN, "lines were left out, because they are read too slowly", Some(lost));
        }
        // Writing into a String cannot fail.
        let _ = self.lines.event(&mut text, event);
        if !text.is_empty() && self.queue.try_send(text).is_err() {
            self.lost.fetch_add(lost + 1, Relaxed);
        }
    }
}

impl LogSubscribers {
    /// Creates a reader, which begins with the next line.
    pub(super) fn read(self: &Arc<Self>, level: Level, json: bool) -> Result<Reader> {
        let (send, queue) = mpsc::channel(LOG_READER_LINES);
        let lines = LogFormatter::new(json, self.clock.clone());
        let tap = Arc::new(LogTap { level, targets: targets(level), lines, queue: send, lost: AtomicU64::new(0) });
        self.change(|taps| {
            if taps.len() >= limits::LOG_READERS {
                return Err(busy::client_excess(format!(
                    "the log has {} readers already: end one of them",
                    taps.len()
                )));
            }
            taps.push(tap.clone());
            Ok(())
        })?;
        Ok(Reader { readers: self.clone(), tap, queue })
    }

    fn change<T>(&self, change: impl FnOnce(&mut Vec<Arc<LogTap>>) -> T) -> T {
        let filter = self.filter.locked();
        let mut taps = Vec::clone(&self.taps.load());
        let done = change(&mut taps);
        let finest = taps.iter().map(|tap| tap.level).max();
        self.taps.store(Arc::new(taps));
        // This fails only after the logger was dropped. Then nothing is logged.
        let _ = filter.reload(finest.map_or_else(Targets::new, targets));
        done
    }
}

impl Reader {
    /// Waits for the next lines. Each ends with a line break.
    pub async fn next(&mut self) -> String {
        let mut lines = Vec::new();
        // `self.tap` has a sender, so the queue is never closed.
        self.queue.recv_many(&mut lines, LOG_READER_LINES).await;
        lines.concat()
    }

    /// A line that says that nothing was logged. It keeps the connection open.
    pub fn silence(&self) -> String {
        self.tap.lines.remark(Level::INFO, "nothing was logged for a while", None)
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.readers.change(|taps| taps.retain(|tap| !Arc::ptr_eq(tap, &self.tap)));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::super::log::tests::with_logger;
    use super::*;
    use crate::error::Error;

    fn lines(reader: &mut Reader) -> Vec<String> {
        let text = reader.next().now_or_never().unwrap_or_default();
        text.lines().map(|line| line.split_once("Z ").map_or(line, |(_, line)| line).to_string()).collect()
    }

    #[test]
    fn each_reader_has_its_own_level_and_form() {
        with_logger(Level::ERROR, false, Arc::default(), std::io::sink, |logs| {
            let say = |number: u64| {
                tracing::debug!(target: "quorate::raft", number, "fine");
                tracing::info!(target: "quorate::raft", number, "coarse");
            };
            say(1);
            let mut info = logs.read(Level::INFO, false).unwrap();
            say(2);
            let mut debug = logs.read(Level::DEBUG, true).unwrap();
            say(3);
            assert_eq!(
                lines(&mut info),
                ["[INFO]  agent.raft: coarse: number=2", "[INFO]  agent.raft: coarse: number=3"]
            );
            let both = lines(&mut debug);
            assert!(both[0].starts_with(r#"{"@level":"debug","@message":"fine""#), "{both:?}");
            assert!(both.len() == 2 && both[1].contains(r#""number":3"#), "{both:?}");
            drop(debug);
            assert!(!tracing::enabled!(target: "quorate::raft", Level::DEBUG), "nobody reads that any more");
            say(4);
            assert_eq!(lines(&mut info), ["[INFO]  agent.raft: coarse: number=4"]);
        });
    }

    #[test]
    fn a_slow_reader_loses_lines_and_is_told_how_many() {
        with_logger(Level::ERROR, false, Arc::default(), std::io::sink, |logs| {
            let mut reader = logs.read(Level::INFO, false).unwrap();
            let say = |number: usize| tracing::info!(target: "quorate::raft", number, "said");
            (0..LOG_READER_LINES + 7).for_each(say);
            let kept = lines(&mut reader);
            assert_eq!(kept.len(), LOG_READER_LINES);
            assert!(kept.last().unwrap().ends_with(&format!("number={}", LOG_READER_LINES - 1)));
            say(0);
            let text = "[WARN]  agent.telemetry: lines were left out, because they are read too slowly: left_out=7";
            assert_eq!(lines(&mut reader), [text, "[INFO]  agent.raft: said: number=0"]);
        });
    }

    #[test]
    fn there_is_room_for_a_few_readers_and_their_places_come_back() {
        with_logger(Level::ERROR, false, Arc::default(), std::io::sink, |logs| {
            let mut readers: Vec<Reader> =
                (0..limits::LOG_READERS).map(|_| logs.read(Level::INFO, false).unwrap()).collect();
            assert!(matches!(logs.read(Level::INFO, false), Err(Error::Busy(_))));
            readers.pop();
            assert!(logs.read(Level::INFO, false).is_ok());
        });
    }
}
