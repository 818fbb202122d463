//! Translates arguments from the rules of Go's `flag` package to those of clap.
//!
//! Consul's users type `-data-dir=D`, `-data-dir D` or `-server=false`, and a value can begin with a dash. In Go, a
//! flag has one dash or two. A flag with a value takes the next argument, whatever it looks like. `-flag=false` turns a
//! switch off. Flags end at `--`, at `-`, and at the first other argument. clap's own description says which flags take
//! values. Beyond Go's rules, a duration can begin with days, as in `30d`.

use std::ffi::{OsStr, OsString};

use clap::{Arg, ArgAction, Command};

use crate::api::duration::GoDuration;
pub use crate::api::weak::parse_bool as go_bool;

/// The commands whose flags can also follow the argument: Consul lacks them, and the argument never begins with a dash.
pub const LATE_FLAGS: &[&str] = &["context add", "context remove", "context use", "services health"];

/// Parses the value of a switch for which `false` differs from no flag.
pub fn truth(text: &str) -> Result<bool, &'static str> {
    go_bool(text).ok_or("use true or false")
}

/// A command line for clap, and what the user has typed for it.
pub struct CommandLine {
    pub translated: Vec<OsString>,
    /// The words that name the command, such as `kv put`.
    pub path: String,
    pub command: Command,
    /// The flags that have values.
    pub flags: Vec<TypedFlag>,
    /// The words after the flags, with any `--`.
    pub arguments: Vec<OsString>,
}

pub struct TypedFlag {
    /// Without dashes, and never an alias.
    pub name: String,
    pub value: OsString,
    /// Whether the value was the next word, instead of following `=`.
    pub is_separate: bool,
}

/// Translates a command line. Its first element is the name of the program.
pub fn normalize(root: &Command, args: Vec<OsString>) -> CommandLine {
    let mut args = args.into_iter();
    let translated = args.next().into_iter().collect();
    let mut line =
        CommandLine { translated, path: String::new(), command: built(root), flags: vec![], arguments: vec![] };
    let mut command = root;
    while let Some(arg) = args.next() {
        let text = arg.to_str().unwrap_or_default();
        if let Some(flag) = flag_name(text) {
            line.push_flag(text, flag, &mut args);
        } else if let Some(subcommand) = command.find_subcommand(&arg) {
            (command, line.command) = (subcommand, built(subcommand));
            line.path = format!("{} {}", line.path, subcommand.get_name()).trim_start().to_owned();
            line.translated.push(arg);
        } else if LATE_FLAGS.contains(&&*line.path) && !text.starts_with('-') {
            line.translated.push(arg);
        } else {
            // Flags end at the first other argument, or at `--`. A group of commands has no arguments, so this is an
            // unknown command, and clap has the best message for it.
            if arg != "--" && !command.has_subcommands() {
                line.translated.push("--".into());
            }
            line.push_arguments(std::iter::once(arg).chain(args).collect());
            break;
        }
    }
    line
}

/// A command as it is built, if it has arguments. Only then does clap know their numbers of values. To build all
/// commands would take megabytes of memory.
fn built(command: &Command) -> Command {
    let mut copy = if command.get_arguments().next().is_some() { command.clone() } else { Command::default() };
    copy.build();
    copy
}

/// The name of a flag without its dashes. `None` for `-`, `--` and negative numbers.
fn flag_name(text: &str) -> Option<&str> {
    let name = text.strip_prefix("--").or_else(|| text.strip_prefix('-'))?;
    name.starts_with(|c: char| c.is_alphabetic()).then_some(name)
}

/// The flag of a command that a word names, and the value after its `=`.
pub fn find_flag<'a>(command: &'a Command, word: &'a str) -> Option<(&'a Arg, Option<&'a str>)> {
    let flag = flag_name(word)?;
    let (name, value) = flag.split_once('=').map_or((flag, None), |(name, value)| (name, Some(value)));
    Some((command.get_arguments().find(|arg| is_called(arg, name))?, value))
}

/// `None` unless the flag takes a duration and this one begins with days.
fn duration_without_days(arg: &Arg, value: &OsStr) -> Option<String> {
    let is_duration = arg.get_value_names().is_some_and(|names| names == ["DURATION"]);
    if is_duration { without_days(value.to_str()?) } else { None }
}

/// Writes a duration such as `30d` or `1d12h` in the units that the API and the settings take.
fn without_days(text: &str) -> Option<String> {
    let (days, rest) = text.split_once('d')?;
    if !days.chars().all(|c| c.is_ascii_digit() || c == '.') {
        return None;
    }
    let (GoDuration(hours), GoDuration(rest)) = (format!("{days}h").parse().ok()?, format!("0s{rest}").parse().ok()?);
    Some(GoDuration(hours.checked_mul(24)?.checked_add(rest)?).to_string())
}

impl CommandLine {
    /// Whether a flag is given, and is no switch that is turned off.
    pub fn has_flag(&self, name: &str) -> bool {
        let mut flags = self.translated.iter().take_while(|word| *word != "--").map(|word| word.to_string_lossy());
        flags.any(|word| word.strip_prefix("--").is_some_and(|flag| flag.split('=').next() == Some(name)))
    }

    /// `flag` is `text` without its dashes.
    fn push_flag(&mut self, text: &str, flag: &str, rest: &mut impl Iterator<Item = OsString>) {
        let Some((arg, inline_value)) = find_flag(&self.command, text) else {
            // clap knows one-letter flags with one dash. For an unknown flag, it suggests a similar one.
            self.translated.push(if flag.len() == 1 { text.into() } else { format!("--{flag}").into() });
            return;
        };
        let name = arg.get_long().unwrap_or_default();
        let is_switch = matches!(arg.get_action(), ArgAction::SetTrue);

        // clap's switches take no value, so `-flag=true` becomes `--flag`, and `-flag=false` is dropped.
        if is_switch && let Some(is_on) = inline_value.and_then(go_bool) {
            if is_on {
                self.translated.push(format!("--{name}").into());
            }
            return;
        }

        // Any other flag is joined with its value by `=`, so that the value may begin with a dash.
        let mut translated = OsString::from(format!("--{flag}"));
        let mut value = inline_value.map(OsString::from);
        let is_separate = inline_value.is_none() && arg.get_num_args().is_some_and(|n| n.min_values() > 0);
        if is_separate && let Some(next_word) = rest.next() {
            translated.push("=");
            translated.push(&next_word);
            value = Some(next_word);
        }
        if let Some(duration) = value.as_deref().and_then(|value| duration_without_days(arg, value)) {
            translated = format!("--{name}={duration}").into();
        }
        self.translated.push(translated);
        if let Some(value) = value {
            self.flags.push(TypedFlag { name: name.to_owned(), value, is_separate });
        }
    }

    /// Adds the words that follow the flags, without a `--` that only marks the next word as a value.
    fn push_arguments(&mut self, arguments: Vec<OsString>) {
        // In `kv put KEY -- -token=x`, the `--` would be one argument too many, so it can only mean to mark the value.
        let takes_any = self.command.get_positionals().any(|arg| matches!(arg.get_action(), ArgAction::Append));
        let is_surplus = !takes_any && arguments.len() == self.command.get_positionals().count() + 1;
        let is_mark = |pair: &[OsString]| pair[0] == "--" && pair[1].to_str().and_then(flag_name).is_some();
        let mark = arguments.windows(2).position(is_mark).filter(|_| is_surplus && arguments[0] != "--");
        let kept = arguments.iter().enumerate().filter(|(position, _)| Some(*position) != mark);
        self.translated.extend(kept.map(|(_, word)| word.clone()));
        self.arguments = arguments;
    }
}

fn is_called(arg: &Arg, name: &str) -> bool {
    arg.get_long() == Some(name) || arg.get_all_aliases().unwrap_or_default().contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command() -> Command {
        let run = Command::new("run")
            .arg(Arg::new("data-dir").long("data-dir").alias("dir"))
            .arg(Arg::new("n").long("n"))
            .arg(Arg::new("ttl").long("ttl").value_name("DURATION"))
            .arg(Arg::new("dev").long("dev").action(ArgAction::SetTrue))
            .arg(Arg::new("server").long("server").num_args(0..=1).require_equals(true))
            .arg(Arg::new("words").num_args(0..));
        let context = Command::new("context").subcommand(run.clone().name("add"));
        Command::new("q").subcommand(context).subcommand(Command::new("kv").subcommand(run.clone())).subcommand(run)
    }

    #[test]
    fn flags_are_read_as_go_reads_them() {
        for (typed, expected) in [
            ("run -data-dir=D", "run --data-dir=D"),
            ("run -data-dir D -dev", "run --data-dir=D --dev"),
            ("run --data-dir D", "run --data-dir=D"),
            ("run -dir D", "run --dir=D"),
            ("run -data-dir -dev", "run --data-dir=-dev"),
            ("run -data-dir= x", "run --data-dir= -- x"),
            ("run -data-dir", "run --data-dir"),
            ("run -n 3 x", "run --n=3 -- x"),
            ("run -n=-3", "run --n=-3"),
            ("run -ttl=30d -n=30d", "run --ttl=720h0m0s --n=30d"),
            ("run -ttl 1.5d30m", "run --ttl=36h30m0s"),
            ("run -ttl=30days", "run --ttl=30days"),
            ("run -ttl=999999d", "run --ttl=999999d"),
            ("run -dev=true x", "run --dev -- x"),
            ("run -dev=false x", "run -- x"),
            ("run -dev=maybe", "run --dev=maybe"),
            ("run -server=false", "run --server=false"),
            ("run -server x", "run --server -- x"),
            ("run x -dev", "run -- x -dev"),
            ("context add x -dev", "context add x --dev"),
            ("run -5", "run -- -5"),
            ("run -", "run -- -"),
            ("run -- -dev", "run -- -dev"),
            ("run -h", "run -h"),
            ("run -help", "run --help"),
            ("run -nonsense=1", "run --nonsense=1"),
            ("kv run -dev kv", "kv run --dev -- kv"),
            ("kv nonsense -x", "kv nonsense -x"),
            ("-help", "--help"),
        ] {
            let args = std::iter::once("q").chain(typed.split(' ')).map(OsString::from).collect();
            let done: Vec<String> =
                normalize(&command(), args).translated.into_iter().map(|a| a.into_string().unwrap()).collect();
            assert_eq!(done[1..].join(" "), expected, "{typed}");
        }
    }
}
