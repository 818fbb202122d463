//! Writes log lines to standard output, in Consul's format, as text or JSON.
//!
//! A line such as `2006-01-02T15:04:05.000Z [INFO]  agent.raft: elected: term=3` works with tools that read Consul's
//! logs. The level can change while the node runs. Libraries can repeat a message hundreds of times in a second, for
//! example about a dead server. So each of their messages is written only once in `LIBRARY_LOG_PAUSE`, with
//! the number of the omitted ones. Our own lines that a stranger can cause have a field `sender`, and get the same pause
//! for each sender after a burst. This module never logs by itself.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Map, Value};
use time::OffsetDateTime;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::{Layer, Registry, reload};

use super::escape::{is_unsafe, push_escaped};
use super::readers::{self, LogSubscribers, Reader};
use crate::config::{self, LogLevel};
use crate::error::Result;
use crate::sync::MutexExt;
use crate::world::{Clock, Instant, WallTime};

/// The same message of a library is logged only once in this time. So is a failed login of a sender that has used up its
/// burst.
const LIBRARY_LOG_PAUSE: Duration = Duration::from_secs(10);
/// Failed logins of one sender that are logged without a pause. A person who tries out an auth method stays below that.
const LOG_SENDER_BURST: u32 = 30;
/// Senders and messages of libraries whose lines are counted separately. Further senders share one count.
const LOG_SENDERS: usize = 1024;

/// A handle to the running logger.
#[derive(Clone)]
pub struct Logs {
    level: Arc<dyn Fn(Level) + Send + Sync>,
    readers: Arc<LogSubscribers>,
}

/// Creates a logger that writes to `out`, and its handle. The caller makes it the global logger.
pub fn logger<W>(level: Level, json: bool, clock: Arc<dyn Clock>, out: W) -> (impl Subscriber + Send + Sync, Logs)
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let (filter, handle) = reload::Layer::new(targets(level));
    let (taps, readers) = readers::layer(clock.clone());
    let lines = tracing_subscriber::fmt::layer().with_writer(out).event_format(LogFormatter::new(json, clock));
    let level: Arc<dyn Fn(Level) + Send + Sync> = Arc::new(move |level| {
        // This fails only after the logger was dropped. Then nothing is logged.
        let _ = handle.reload(targets(level));
    });
    (Registry::default().with(taps).with(lines.with_filter(filter)), Logs { level, readers })
}

impl Logs {
    /// Logs this level and more severe ones from now on.
    pub fn set_level(&self, level: Level) {
        (self.level)(level);
    }

    /// Creates a reader that gets all further lines of a level and more severe ones.
    ///
    /// # Errors
    /// [`Error::Busy`](crate::error::Error::Busy) if there are already `LOG_READERS`.
    pub fn read(&self, level: Level, json: bool) -> Result<Reader> {
        self.readers.read(level, json)
    }
}

/// Converts the level of a configuration.
pub fn level(level: LogLevel) -> Level {
    match level {
        LogLevel::Trace => Level::TRACE,
        LogLevel::Debug => Level::DEBUG,
        LogLevel::Info => Level::INFO,
        LogLevel::Warn => Level::WARN,
        LogLevel::Error => Level::ERROR,
    }
}

/// Parses the name of a level.
///
/// # Errors
/// The name is unknown. The error lists the known ones.
pub fn level_named(name: &str) -> std::result::Result<Level, String> {
    config::log_level(name).map(level)
}

/// Our own lines from this level on. Lines of libraries only from warnings on, except at the level `trace`.
pub(super) fn targets(level: Level) -> Targets {
    let libraries = if level == Level::TRACE { Level::TRACE } else { Level::WARN.min(level) };
    // h2 logs each line that it sends to a monitor.
    let targets = Targets::new().with_default(libraries).with_target("h2", Level::WARN.min(level));
    // openraft prints its own types, and takes a stop for an error. Our lines say what an operator must know.
    let raft = if level == Level::TRACE { LevelFilter::TRACE } else { LevelFilter::OFF };
    targets.with_target("openraft", raft).with_target(CRATE_PREFIX, level)
}

/// Formats log lines.
pub(super) struct LogFormatter {
    json: bool,
    clock: Arc<dyn Clock>,
    /// By the place that logs, and the sender. That is empty for a library, and for the senders that do not fit.
    repeated: Mutex<BTreeMap<(&'static str, String), RepeatLimiter>>,
}

/// A leaky bucket of lines.
struct RepeatLimiter {
    /// When the bucket is empty again. Each written line moves it on by `LIBRARY_LOG_PAUSE`.
    empty_at: Instant,
    /// The lines that were omitted since the last written one.
    left_out: u64,
}

impl LogFormatter {
    pub(super) fn new(json: bool, clock: Arc<dyn Clock>) -> LogFormatter {
        LogFormatter { json, clock, repeated: Mutex::default() }
    }

    /// Writes the line of an event. Writes nothing if a library or a sender repeats it too often.
    pub(super) fn event(&self, out: &mut dyn fmt::Write, event: &Event<'_>) -> fmt::Result {
        let mut fields = LogFields::default();
        event.record(&mut fields);
        let sender = fields.others.iter().find(|(name, _)| *name == "sender").and_then(|(_, value)| value.as_str());
        let Some(left_out) = self.left_out(event.metadata(), sender) else { return Ok(()) };
        if left_out > 0 {
            fields.others.push(("left_out", left_out.into()));
        }
        self.line(out, *event.metadata().level(), event.metadata().target(), fields)
    }

    /// A line from the logger itself.
    pub(super) fn remark(&self, level: Level, message: &str, left_out: Option<u64>) -> String {
        let others = left_out.map(|left_out| ("left_out", left_out.into())).into_iter().collect();
        let (fields, mut line) = (LogFields { message: message.into(), others }, String::new());
        self.line(&mut line, level, "telemetry", fields).expect("a String takes every text");
        line
    }

    /// Every line passes here, so no text in it can control the terminal of its reader.
    fn line(&self, out: &mut dyn fmt::Write, level: Level, target: &str, fields: LogFields) -> fmt::Result {
        let (mut raw, mut line) = (String::new(), String::new());
        self.format(&mut raw, level, target, fields)?;
        raw.chars().for_each(|c| push_escaped(&mut line, c));
        writeln!(out, "{line}")
    }

    fn format(&self, out: &mut dyn fmt::Write, level: Level, target: &str, fields: LogFields) -> fmt::Result {
        let (time, module) = (timestamp(self.clock.wall()), module(target));
        if self.json {
            let level = level.as_str().to_ascii_lowercase();
            let head = [("@level", level), ("@message", fields.message), ("@module", module), ("@timestamp", time)];
            let mut line: Map<String, Value> = head.into_iter().map(|(k, v)| (k.to_owned(), v.into())).collect();
            line.extend(fields.others.into_iter().map(|(name, value)| (name.to_owned(), value)));
            return write!(out, "{}", Value::Object(line));
        }
        // Seven characters, so that the modules are in one column.
        let level = format!("[{level}]");
        write!(out, "{time} {level:7} {module}: {}", fields.message)?;
        for (i, (name, value)) in fields.others.iter().enumerate() {
            out.write_str(if i == 0 { ": " } else { " " })?;
            match value {
                Value::String(text)
                    if !text.is_empty() && !text.contains([' ', '"', '=']) && !text.contains(is_unsafe) =>
                {
                    write!(out, "{name}={text}")?;
                }
                // The quotes of JSON also escape line breaks, so a value cannot begin a new line.
                value => write!(out, "{name}={value}")?,
            }
        }
        Ok(())
    }

    /// Decides whether a line is written. Returns how many lines of its place and sender were omitted since the last
    /// written one, or `None` if it must be omitted, too.
    fn left_out(&self, meta: &'static Metadata<'static>, sender: Option<&str>) -> Option<u64> {
        let (sender, burst) = match (meta.target().starts_with(CRATE_PREFIX), sender) {
            // Whoever turns on debug lines wants all of them.
            _ if *meta.level() >= Level::DEBUG => return Some(0),
            (true, None) => return Some(0),
            (true, Some(sender)) => (sender, LOG_SENDER_BURST),
            (false, _) => ("", 1),
        };
        let now = self.clock.now();
        let mut repeated = self.repeated.locked();
        let mut key = (meta.name(), sender.to_owned());
        // A full table forgets the idle senders of this place, and the next line reports their counts. If it is still
        // full, the new sender shares the entry with the empty name.
        let mut inherited = 0;
        if repeated.len() >= LOG_SENDERS && !repeated.contains_key(&key) {
            repeated.retain(|(location, _), repeats| {
                let is_idle = *location == meta.name() && repeats.empty_at <= now;
                inherited += if is_idle { repeats.left_out } else { 0 };
                !is_idle
            });
            if repeated.len() >= LOG_SENDERS {
                key.1.clear();
            }
        }
        let repeats = repeated.entry(key).or_insert(RepeatLimiter { empty_at: now, left_out: 0 });
        repeats.left_out += inherited;
        // The bucket holds `burst` lines, and one leaks out in each pause. Omit the line if it does not fit.
        if repeats.empty_at.since(now) > LIBRARY_LOG_PAUSE * (burst - 1) {
            repeats.left_out += 1;
            return None;
        }
        repeats.empty_at = repeats.empty_at.max(now) + LIBRARY_LOG_PAUSE;
        Some(std::mem::take(&mut repeats.left_out))
    }
}

impl<S, N> FormatEvent<S, N> for LogFormatter
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, _: &FmtContext<'_, S, N>, mut out: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        self.event(&mut out, event)
    }
}

/// The names of all our crates begin with this.
const CRATE_PREFIX: &str = "quorate";

/// Converts `quorate_cluster::raft::log` to `agent.raft.log`, which is the form of Consul's module names.
fn module(target: &str) -> String {
    let inner = target.strip_prefix(CRATE_PREFIX).and_then(|rest| Some(rest.split_once("::")?.1));
    let path = inner.unwrap_or(target).replace("::", ".");
    let path = path.strip_prefix("cli.").unwrap_or(&path);
    if path.starts_with("agent") { path.to_owned() } else { format!("agent.{path}") }
}

#[derive(Default)]
struct LogFields {
    message: String,
    others: Vec<(&'static str, Value)>,
}

impl LogFields {
    fn add(&mut self, field: &Field, value: Value) {
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text.replace('\n', "\\n"),
            (name, value) => self.others.push((name, value)),
        }
    }
}

impl Visit for LogFields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, format!("{value:?}").into());
    }
    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value.into());
    }
    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value.into());
    }
    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value.into());
    }
    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value.into());
    }
    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value.into());
    }
}

/// `2006-01-02T15:04:05.000Z`.
pub fn timestamp(time: WallTime) -> String {
    // The calendar of the crate `time` ends with the year 9999, and a token can expire later. Dates repeat after 400
    // years, which are 146,097 days, here in milliseconds.
    const CYCLE: u64 = 146_097 * 86_400_000;
    let moment = OffsetDateTime::UNIX_EPOCH + std::time::Duration::from_millis(time.0 % CYCLE);
    let year = u64::from(moment.year().unsigned_abs()) + time.0 / CYCLE * 400;
    let (month, day, (hour, minute, second, millis)) = (u8::from(moment.month()), moment.day(), moment.to_hms_milli());
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z")
}

#[cfg(test)]
pub(super) mod tests {
    use std::io;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use super::*;
    use crate::world::Sleep;

    /// A clock that stands still until a test sets it.
    #[derive(Default)]
    pub struct Still(AtomicU64);
    impl Clock for Still {
        fn now(&self) -> Instant {
            Instant(self.0.load(Ordering::Relaxed))
        }
        fn wall(&self) -> WallTime {
            WallTime(1_136_214_245_007)
        }
        fn sleep_until(&self, _: Instant) -> Sleep {
            Box::pin(std::future::pending())
        }
    }

    #[derive(Clone, Default)]
    struct Page(Arc<Mutex<Vec<u8>>>);
    impl io::Write for Page {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// Runs `log` with a logger for this thread, while no other test has one.
    ///
    /// `tracing` caches the enabled levels for the whole process. A change of a filter can fill that cache from the
    /// logger of its own thread alone, and so switch off the lines of another test.
    pub fn with_logger<W>(level: Level, json: bool, clock: Arc<Still>, out: W, log: impl FnOnce(&Logs))
    where
        W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
    {
        static EXCLUSIVE: Mutex<()> = Mutex::new(());
        let _exclusive = EXCLUSIVE.locked();
        let (subscriber, logs) = logger(level, json, clock, out);
        tracing::subscriber::with_default(subscriber, || log(&logs));
    }

    fn written(level: Level, json: bool, log: impl FnOnce(&Logs)) -> String {
        written_at(level, json, Arc::default(), log)
    }

    fn written_at(level: Level, json: bool, clock: Arc<Still>, log: impl FnOnce(&Logs)) -> String {
        let page = Page::default();
        let out = page.clone();
        with_logger(level, json, clock, move || out.clone(), log);
        String::from_utf8(page.0.lock().unwrap().clone()).unwrap()
    }

    #[test]
    fn text_lines_have_consuls_form() {
        let lines = written(Level::INFO, false, |_| {
            tracing::info!(target: "quorate::agent::leader", term = 3, peer = "10.0.0.1:8300", why = "a b", "elected");
            tracing::warn!(target: "quorate_cluster::raft", "slow\ndisk");
        });
        let first = "2006-01-02T15:04:05.007Z [INFO]  agent.leader: elected: term=3 peer=10.0.0.1:8300 why=\"a b\"\n";
        assert_eq!(lines, first.to_owned() + "2006-01-02T15:04:05.007Z [WARN]  agent.raft: slow\\ndisk\n");
    }

    #[test]
    fn json_lines_have_consuls_keys() {
        let line = written(Level::INFO, true, |_| tracing::error!(target: "quorate::http", code = 500, "refused"));
        let expected = r#"{"@level":"error","@message":"refused","@module":"agent.http","@timestamp":"2006-01-02T15:04:05.007Z","code":500}"#;
        assert_eq!(line, format!("{expected}\n"));
    }

    #[test]
    fn the_level_can_change_and_libraries_stay_quiet() {
        let lines = written(Level::INFO, false, |logs| {
            tracing::debug!(target: "quorate::agent", "one");
            tracing::error!(target: "openraft::core", "two");
            logs.set_level(Level::DEBUG);
            tracing::debug!(target: "quorate::agent", "three");
            tracing::info!(target: "foca::core", "four");
            logs.set_level(Level::ERROR);
            tracing::warn!(target: "foca::core", "five");
        });
        assert_eq!(lines, "2006-01-02T15:04:05.007Z [DEBUG] agent: three\n");
    }

    #[test]
    fn libraries_repeat_themselves_once_in_a_while() {
        let clock = Arc::<Still>::default();
        let lines = written_at(Level::INFO, false, clock.clone(), |_| {
            for second in [0, 1, 9, 10, 11, 25] {
                clock.0.store(Duration::from_secs(second).as_nanos() as u64, Ordering::Relaxed);
                tracing::warn!(target: "foca::core", second, "no answer");
                tracing::warn!(target: "quorate::raft", second, "ours");
            }
        });
        let lines: Vec<&str> =
            lines.lines().filter_map(|line| line.split_once("[WARN]  agent.")).map(|(_, line)| line).collect();
        let library: Vec<&str> = lines.iter().filter_map(|line| line.strip_prefix("foca.core: ")).collect();
        assert_eq!(
            library,
            ["no answer: second=0", "no answer: second=10 left_out=2", "no answer: second=25 left_out=1"]
        );
        assert_eq!(lines.len() - library.len(), 6);
    }

    fn fail(sender: &str) {
        tracing::warn!(target: "quorate::login", sender, "failed");
    }

    #[test]
    fn a_sender_that_floods_the_log_is_counted_and_hides_no_other() {
        let clock = Arc::<Still>::default();
        let lines = written_at(Level::INFO, false, clock.clone(), |_| {
            (0..LOG_SENDER_BURST + 7).for_each(|_| fail("a"));
            fail("b");
            clock.0.store(LIBRARY_LOG_PAUSE.as_nanos() as u64, Ordering::Relaxed);
            fail("a");
            fail("a");
        });
        let lines = Vec::from_iter(lines.lines().map(|line| line.split_once("sender=").unwrap().1));
        let (burst, rest) = lines.split_at(LOG_SENDER_BURST as usize);
        assert!(burst.iter().all(|line| *line == "a"));
        assert_eq!(rest, ["b", "a left_out=7"]);
    }

    #[test]
    fn too_many_senders_share_one_count_until_others_are_idle() {
        let (clock, separate) = (Arc::<Still>::default(), LOG_SENDERS + LOG_SENDER_BURST as usize);
        let lines = written_at(Level::INFO, false, clock.clone(), |_| {
            (0..separate + 7).for_each(|sender| fail(&sender.to_string()));
            clock.0.store(Duration::from_secs(3600).as_nanos() as u64, Ordering::Relaxed);
            fail("late");
        });
        assert_eq!(lines.lines().count(), separate + 1);
        assert!(lines.ends_with("sender=late left_out=7\n"));
    }

    #[test]
    fn dates_are_right_around_leap_days() {
        for (millis, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_868_799_990, "2000-02-29T23:59:59.990Z"),
            (951_868_800_000, "2000-03-01T00:00:00.000Z"),
            (1_798_761_600_000, "2027-01-01T00:00:00.000Z"),
            (253_402_304_399_000, "10000-01-01T00:59:59.000Z"),
            (u64::MAX, "584556019-04-03T14:25:51.615Z"),
        ] {
            assert_eq!(timestamp(WallTime(millis)), text);
        }
    }
}
