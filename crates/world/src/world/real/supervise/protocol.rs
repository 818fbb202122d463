//! What the owner of a job and its supervisor tell each other: arguments at the start, and then lines.
//!
//! The owner sends `until NANOS` and `stop`. The supervisor's lines are the variants of [`Event`].

use std::ffi::{OsStr, OsString};
use std::io;
use std::process::{Command, ExitCode};
use std::time::Duration;

use super::watchdog::Watchdog;
use super::{Event, Exit, Job, Margins};
use crate::world::Instant;

/// The first argument of a supervisor.
pub const SUPERVISOR: &str = "lock-supervisor";
/// The longest message, in bytes.
pub const MAX_MESSAGE: usize = 4096;
pub const STOP: &str = "stop\n";

/// Gives a supervisor its last arguments, and the variables of the job.
pub fn describe(command: &mut Command, job: &Job) {
    let margins = [job.margins.term, job.margins.kill].map(|margin| margin.as_nanos().to_string());
    command.args(margins).args(Program::of(job).args());
    for (name, value) in &job.vars {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
}

/// Reads the arguments of [`describe`], and runs a supervisor. The owner gets the job's exit code in a message.
pub fn supervisor_main(args: &[OsString], supervise: impl FnOnce(Margins, &Program) -> io::Result<()>) -> ExitCode {
    let nanos = |arg: &OsString| arg.to_str()?.parse().ok().map(Duration::from_nanos);
    let parsed = match args {
        [term, kill, program @ ..] => nanos(term).zip(nanos(kill)).zip(Program::parse(program)),
        _ => None,
    };
    let Some(((term, kill), program)) = parsed else { return not_for_users() };
    match supervise(Margins { term, kill }, &program) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error! cannot supervise what the lock protects: {error}");
            ExitCode::FAILURE
        }
    }
}

pub fn not_for_users() -> ExitCode {
    eprintln!("quorate lock starts this by itself; type: quorate lock PREFIX CHILD...");
    ExitCode::FAILURE
}

/// The part of a job that the child needs.
pub struct Program {
    pub shell: bool,
    pub words: Vec<OsString>,
}

const BY_SHELL: &str = "shell";
const DIRECTLY: &str = "exec";

impl Program {
    fn of(job: &Job) -> Program {
        Program { shell: job.shell, words: job.words.clone() }
    }

    pub fn args(&self) -> impl Iterator<Item = &OsStr> {
        let how = OsStr::new(if self.shell { BY_SHELL } else { DIRECTLY });
        std::iter::once(how).chain(self.words.iter().map(OsString::as_os_str))
    }

    pub fn parse(args: &[OsString]) -> Option<Program> {
        let (how, words) = args.split_first()?;
        let shell = how == BY_SHELL;
        (!words.is_empty() && (shell || how == DIRECTLY)).then(|| Program { shell, words: words.to_vec() })
    }
}

/// Splits data that arrives in pieces into lines.
#[derive(Default)]
pub struct Words(Vec<u8>);

impl Words {
    pub fn hear(&mut self, bytes: &[u8]) -> impl Iterator<Item = String> + use<> {
        self.0.extend_from_slice(bytes);
        let end = self.0.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let whole: Vec<u8> = self.0.drain(..end).collect();
        let lines: Vec<String> = String::from_utf8_lossy(&whole).lines().map(String::from).collect();
        lines.into_iter()
    }
}

pub fn deadline(until: Instant) -> String {
    format!("until {}\n", until.0)
}

fn until(line: &str) -> Option<Instant> {
    line.strip_prefix("until ")?.parse().ok().map(Instant)
}

/// The watchdog for the owner's first lines, which begin with the deadline. Later orders can arrive together with it.
pub fn first_orders(lines: impl IntoIterator<Item = String>, margins: Margins, now: Instant) -> Option<Watchdog> {
    let mut lines = lines.into_iter();
    let mut watchdog = Watchdog::new(margins, until(&lines.next()?)?);
    lines.for_each(|line| obey(&line, &mut watchdog, now));
    Some(watchdog)
}

/// Passes a line of the owner to the watchdog.
pub fn obey(line: &str, watchdog: &mut Watchdog, now: Instant) {
    match until(line) {
        Some(until) => watchdog.extend(until),
        None if line == STOP.trim_end() => watchdog.request_stop(now),
        None => {}
    }
}

pub fn event(line: &str) -> Option<Event> {
    let (what, rest) = line.split_once(' ')?;
    let number = || rest.parse().ok();
    Some(match what {
        "started" => Event::Started(number()?),
        "stopping" => Event::Stopping(rest.into()),
        "exited" => Event::Ended(Exit::Code(number()?)),
        "killed" => Event::Ended(Exit::Signal(number()?)),
        "failed" => Event::Failed(rest.into()),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::super::watchdog::Step;
    use super::*;

    #[test]
    fn orders_that_arrive_with_the_first_deadline_are_obeyed() {
        let (margins, now) = (Margins { term: Duration::from_nanos(10), kill: Duration::from_nanos(1) }, Instant(0));
        let first_step = |text: &str| {
            first_orders(Words::default().hear(text.as_bytes()), margins, now).map(|mut watchdog| watchdog.step(now))
        };
        assert_eq!(first_step(""), None);
        assert_eq!(first_step("until 100\n"), Some(Step::Wait(Some(Instant(90)))));
        assert_eq!(first_step("until 100\nuntil 200\n"), Some(Step::Wait(Some(Instant(190)))));
        assert_eq!(first_step("until 100\nstop\n"), Some(Step::Term));
    }
}
