//! The register of a node's lasting problems. The log, a metric, the web UI and `quorate doctor` all show its entries.
//!
//! Code that meets a failure reports it each time. The register decides when that begins and ends a problem, and limits
//! the log. Nothing else depends on its content. Start with [`Problems::report`]; `kind.rs` lists what can be reported.

mod kind;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

pub use self::kind::{ProblemKind, Severity};
use super::{Clock, Instant};
use crate::limits;
use crate::sync::{Mutex, MutexExt};

/// Longest subject and longest cause of a problem, in characters.
const PROBLEM_TEXT: usize = 600;
/// The different causes that are kept of such a subject.
const PROBLEM_CAUSES: usize = 4;
/// How often a persistent problem is logged again, so that it also appears after a log rotation.
const PROBLEM_REMINDER: Duration = Duration::from_secs(3600);

/// The subject of the reports beyond [`limits::PROBLEM_SUBJECTS`].
const OVERFLOW: &str = "others";

#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    pub kind: ProblemKind,
    /// The other side or the thing at fault, such as an address, a file or a limit.
    pub subject: String,
    /// That of the last report, or the last few different ones for a refused client.
    pub cause: String,
    /// The time since the first report.
    pub age: Duration,
    pub reports: u64,
    /// Anybody could have caused it, and it has not lasted yet.
    pub is_transient: bool,
}

/// A handle of the register. [`World::problems`](super::World::problems) returns it.
#[derive(Clone)]
pub struct Problems(Arc<ProblemRegister>);

struct ProblemRegister {
    clock: Arc<dyn Clock>,
    /// Each kind has its own bounds and lock, so what a stranger can cause displaces no other kind.
    sections: Vec<Mutex<ProblemsOfKind>>,
    has_join_tokens: AtomicBool,
    startup_wait: Mutex<Option<String>>,
}

/// The methods of [`Problems`] that fit the cures to the cluster, which only quorate's own crates call.
pub trait Cures {
    /// Notes that the cluster admits only hosts with join tokens. That never ends.
    fn note_join_tokens(&self);

    fn has_join_tokens(&self) -> bool;

    /// What the operator of this cluster can do.
    fn cure(&self, kind: ProblemKind) -> &'static str;
}

impl Cures for Problems {
    fn note_join_tokens(&self) {
        self.0.has_join_tokens.store(true, Relaxed);
    }

    fn has_join_tokens(&self) -> bool {
        self.0.has_join_tokens.load(Relaxed)
    }

    fn cure(&self, kind: ProblemKind) -> &'static str {
        if self.has_join_tokens() { kind.cure_with_join_tokens() } else { kind.cure() }
    }
}

/// What holds up the start of a node. No port is open yet, so only the program around the node can show it.
pub trait StartupWait {
    /// `None` ends the wait.
    fn set_startup_wait(&self, wait: Option<String>);

    fn startup_wait(&self) -> Option<String>;
}

impl StartupWait for Problems {
    fn set_startup_wait(&self, wait: Option<String>) {
        *self.0.startup_wait.locked() = wait;
    }

    fn startup_wait(&self) -> Option<String> {
        self.0.startup_wait.locked().clone()
    }
}

#[derive(Default)]
struct ProblemsOfKind {
    entries: BTreeMap<String, ProblemEntry>,
    log: LogQuotas,
}

#[derive(Default)]
struct ProblemEntry {
    cause: String,
    /// If updates are logged: the last different causes, the oldest first. `cause` has all of them.
    recent: VecDeque<String>,
    first: Instant,
    expires: Option<Instant>,
    reports: u64,
    has_begun: bool,
    is_transient: bool,
    logged: Option<Instant>,
    /// The cause in the last line.
    logged_cause: String,
}

/// Updates have their own quota, so a subject whose cause keeps changing cannot hide the start of another.
#[derive(Default)]
struct LogQuotas {
    starts: LogQuota,
    updates: LogQuota,
}

#[derive(Default)]
struct LogQuota {
    refill: Instant,
    lines: usize,
}

impl Problems {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Problems {
        let sections = ProblemKind::ALL.iter().map(|_| Mutex::default()).collect();
        Problems(Arc::new(ProblemRegister {
            clock,
            sections,
            has_join_tokens: AtomicBool::new(false),
            startup_wait: Mutex::default(),
        }))
    }

    /// Enters a problem, or prolongs the one with this kind and subject. Neither text may contain a secret.
    pub fn report(&self, kind: ProblemKind, subject: impl Display, cause: impl Display) {
        let subject = printable(&subject);
        let cause = printable(&cause);
        self.section(kind).locked().report(kind, subject, cause, self.cure(kind), self.0.clock.now());
    }

    /// Ends a problem, if there is one.
    pub fn resolve(&self, kind: ProblemKind, subject: impl Display) {
        let mut section = self.section(kind).locked();
        if !section.entries.is_empty()
            && let Some((subject, entry)) = section.entries.remove_entry(&printable(&subject))
        {
            entry.log_end(kind, &subject, self.0.clock.now());
        }
    }

    /// Reports an error, and resolves the problem after a success.
    pub fn observe<T>(&self, kind: ProblemKind, subject: impl Display, outcome: &Result<T, impl Display>) {
        match outcome {
            Ok(_) => self.resolve(kind, subject),
            Err(cause) => self.report(kind, subject, cause),
        }
    }

    /// Reports these subjects with their causes, and resolves all others of the kind.
    pub fn replace(&self, kind: ProblemKind, current: impl IntoIterator<Item = (String, String)>) {
        let current: BTreeMap<_, _> =
            current.into_iter().map(|(subject, cause)| (printable(&subject), cause)).collect();
        let overflows = current.len() > limits::PROBLEM_SUBJECTS;
        let now = self.0.clock.now();
        let mut section = self.section(kind).locked();
        section.retain(kind, now, |subject, _| current.contains_key(subject) || (overflows && subject == OVERFLOW));
        for (subject, cause) in current {
            section.report(kind, subject, printable(&cause), self.cure(kind), now);
        }
    }

    /// Ends the problems that no longer recur, and logs those that had to wait. A node calls this regularly.
    pub fn sweep(&self) {
        let now = self.0.clock.now();
        for &kind in ProblemKind::ALL {
            let section = &mut *self.section(kind).locked();
            section.retain(kind, now, |_, entry| !entry.has_expired(now));
            for (subject, entry) in &mut section.entries {
                entry.log(kind, subject, self.cure(kind), now, &mut section.log);
            }
        }
    }

    /// The current problems, by kind and subject.
    pub fn list(&self) -> Vec<Problem> {
        let now = self.0.clock.now();
        let mut problems = Vec::new();
        for &kind in ProblemKind::ALL {
            let section = self.section(kind).locked();
            let current = section.entries.iter().filter(|(_, entry)| entry.has_begun && !entry.has_expired(now));
            problems.extend(current.map(|(subject, entry)| Problem {
                kind,
                subject: subject.clone(),
                cause: entry.cause.clone(),
                age: now.since(entry.first),
                reports: entry.reports,
                is_transient: entry.is_transient,
            }));
        }
        problems
    }

    fn section(&self, kind: ProblemKind) -> &Mutex<ProblemsOfKind> {
        &self.0.sections[kind as usize]
    }
}

impl ProblemsOfKind {
    fn report(&mut self, kind: ProblemKind, mut subject: String, mut cause: String, cure: &str, now: Instant) {
        self.retain(kind, now, |_, entry| !entry.has_expired(now));
        let mut timing = kind.timing();
        let is_full = self.entries.len() >= limits::PROBLEM_SUBJECTS && !self.entries.contains_key(&subject);
        if is_full && timing.logs_updates {
            // An operator looks for the client that has just failed.
            let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.expires).map(|(oldest, _)| oldest.clone());
            self.retain(kind, now, |subject, _| Some(subject) != oldest.as_deref());
        } else if is_full {
            cause = format!("the latest is {subject}: {cause}");
            subject = OVERFLOW.into();
            // Nobody resolves this subject.
            timing.ttl = Some(limits::PROBLEM_TTL);
        }
        let entry = self
            .entries
            .entry(subject.clone())
            .or_insert_with(|| ProblemEntry { first: now, ..ProblemEntry::default() });
        entry.set_cause(cause, if timing.logs_updates { PROBLEM_CAUSES } else { 1 });
        entry.expires = timing.ttl.map(|ttl| now + ttl);
        entry.reports += 1;
        entry.has_begun = now.since(entry.first) >= timing.delay;
        entry.is_transient = now.since(entry.first) < timing.grace;
        entry.log(kind, &subject, cure, now, &mut self.log);
    }

    fn retain(&mut self, kind: ProblemKind, now: Instant, lasts: impl Fn(&str, &ProblemEntry) -> bool) {
        self.entries.retain(|subject, entry| {
            let lasts = lasts(subject, entry);
            if !lasts {
                entry.log_end(kind, subject, now);
            }
            lasts
        });
    }
}

impl ProblemEntry {
    /// Keeps so many different causes, because a client can try what it does not need right after what it needs.
    fn set_cause(&mut self, cause: String, kept: usize) {
        if kept == 1 {
            self.cause = cause;
        } else if !self.recent.contains(&cause) {
            self.recent.push_back(cause);
            self.recent.drain(..self.recent.len().saturating_sub(kept));
            self.cause = self.recent.make_contiguous().join("; ");
        }
    }

    fn has_expired(&self, now: Instant) -> bool {
        self.expires.is_some_and(|at| at <= now)
    }

    /// Logs the start, a reminder or an update, if one is due.
    fn log(&mut self, kind: ProblemKind, subject: &str, cure: &str, now: Instant, quotas: &mut LogQuotas) {
        let has_changed = kind.timing().logs_updates && self.cause != self.logged_cause;
        let quota = match self.logged.map(|at| now.since(at)) {
            Some(silence) if has_changed && silence >= limits::PROBLEM_UPDATE => &mut quotas.updates,
            Some(silence) if silence < PROBLEM_REMINDER => return,
            _ => &mut quotas.starts,
        };
        if !self.has_begun || !quota.take(now) {
            return;
        }
        self.logged = Some(now);
        self.logged_cause.clone_from(&self.cause);
        let message = format!("{} ({subject}): {}", kind.summary(), self.cause);
        let problem = kind.name();
        match kind.severity() {
            Severity::Error => tracing::error!(target: "quorate::problems", problem, cure, "{message}"),
            Severity::Warning => tracing::warn!(target: "quorate::problems", problem, cure, "{message}"),
        }
    }

    /// Only after a logged start, so the quota bounds these lines too.
    fn log_end(&self, kind: ProblemKind, subject: &str, now: Instant) {
        if self.logged.is_some() {
            let seconds = now.since(self.first).as_secs();
            let problem = kind.name();
            tracing::info!(target: "quorate::problems", problem, subject, seconds, reports = self.reports, "a problem has ended");
        }
    }
}

impl LogQuota {
    fn take(&mut self, now: Instant) -> bool {
        if now >= self.refill {
            *self = LogQuota { refill: now + limits::PROBLEM_LOG_WINDOW, lines: limits::PROBLEM_LOG_LINES };
        }
        let is_granted = self.lines > 0;
        self.lines = self.lines.saturating_sub(1);
        is_granted
    }
}

/// One bounded line. A stranger can choose parts of the text, and it reaches the operator's terminal.
fn printable(text: &dyn Display) -> String {
    text.to_string().chars().take(PROBLEM_TEXT).map(|c| if c.is_control() { ' ' } else { c }).collect()
}
