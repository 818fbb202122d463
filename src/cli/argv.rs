//! Translates arguments from the rules of Go's `flag` package to those of clap.
//!
//! Consul's users type `-data-dir=D`, `-data-dir D` or `-server=false`, and a value can begin with a dash. In Go, a
//! flag has one dash or two. A flag with a value takes the next argument, whatever it looks like. `-flag=false` turns a
//! switch off. Flags end at `--`, at `-`, and at the first other argument. clap's own description says which flags take
//! values.

use std::ffi::OsString;

use clap::{Arg, ArgAction, Command};

pub use crate::api::weak::parse_bool as go_bool;

/// Translates a command line. Its first element is the name of the program.
pub fn normalize(root: &Command, args: Vec<OsString>) -> Vec<OsString> {
    let mut args = args.into_iter();
    let mut done: Vec<OsString> = args.next().into_iter().collect();
    let mut command = root;
    let mut own = built(root);
    while let Some(arg) = args.next() {
        let text = arg.to_str().unwrap_or_default();
        match flag_name(text) {
            Some(flag) => push_flag(&own, text, flag, &mut args, &mut done),
            None => match command.find_subcommand(&arg) {
                Some(found) => {
                    (command, own) = (found, built(found));
                    done.push(arg);
                }
                None => {
                    // Flags end at the first other argument, or at `--`. A group of commands has no arguments, so this
                    // is an unknown command, and clap has the best message for it.
                    if arg != "--" && !command.has_subcommands() {
                        done.push("--".into());
                    }
                    done.push(arg);
                    done.extend(args);
                    break;
                }
            },
        }
    }
    done
}

/// A command as it is built, if it has arguments. Only then does clap know their numbers of values. To build all
/// commands would take megabytes of memory.
fn built(command: &Command) -> Command {
    let mut own = if command.get_arguments().next().is_some() { command.clone() } else { Command::default() };
    own.build();
    own
}

/// The name of a flag without its dashes. `None` for `-`, `--` and negative numbers.
fn flag_name(text: &str) -> Option<&str> {
    let name = text.strip_prefix("--").or_else(|| text.strip_prefix('-'))?;
    name.starts_with(|c: char| c.is_alphabetic()).then_some(name)
}

fn push_flag(
    command: &Command,
    text: &str,
    flag: &str,
    rest: &mut impl Iterator<Item = OsString>,
    done: &mut Vec<OsString>,
) {
    let (name, value) = flag.split_once('=').map_or((flag, None), |(name, value)| (name, Some(value)));
    let Some(arg) = command.get_arguments().find(|arg| is_called(arg, name)) else {
        // clap knows one-letter flags with one dash. For an unknown flag, it suggests a similar one.
        done.push(if flag.len() == 1 { text.into() } else { format!("--{flag}").into() });
        return;
    };
    let switch = matches!(arg.get_action(), ArgAction::SetTrue);
    match (switch, value.and_then(go_bool)) {
        (true, Some(true)) => done.push(format!("--{name}").into()),
        (true, Some(false)) => {}
        _ => {
            let mut whole = OsString::from(format!("--{flag}"));
            let takes_next = value.is_none() && arg.get_num_args().is_some_and(|n| n.min_values() > 0);
            if let Some(next) = takes_next.then(|| rest.next()).flatten() {
                whole.push("=");
                whole.push(next);
            }
            done.push(whole);
        }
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
            .arg(Arg::new("dev").long("dev").action(ArgAction::SetTrue))
            .arg(Arg::new("server").long("server").num_args(0..=1).require_equals(true))
            .arg(Arg::new("words").num_args(0..));
        Command::new("q").subcommand(Command::new("kv").subcommand(run.clone())).subcommand(run)
    }

    #[test]
    fn flags_are_read_as_go_reads_them() {
        for (typed, meant) in [
            ("run -data-dir=D", "run --data-dir=D"),
            ("run -data-dir D -dev", "run --data-dir=D --dev"),
            ("run --data-dir D", "run --data-dir=D"),
            ("run -dir D", "run --dir=D"),
            ("run -data-dir -dev", "run --data-dir=-dev"),
            ("run -data-dir= x", "run --data-dir= -- x"),
            ("run -data-dir", "run --data-dir"),
            ("run -n 3 x", "run --n=3 -- x"),
            ("run -n=-3", "run --n=-3"),
            ("run -dev=true x", "run --dev -- x"),
            ("run -dev=false x", "run -- x"),
            ("run -dev=maybe", "run --dev=maybe"),
            ("run -server=false", "run --server=false"),
            ("run -server x", "run --server -- x"),
            ("run x -dev", "run -- x -dev"),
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
            let done: Vec<String> = normalize(&command(), args).into_iter().map(|a| a.into_string().unwrap()).collect();
            assert_eq!(done[1..].join(" "), meant, "{typed}");
        }
    }
}
