//! Catches the slips that would make a command succeed at something that nobody has meant.
//!
//! An unset variable leaves a flag empty, and a flag in the wrong place becomes a value. This module looks at every
//! command line before clap does, because clap's errors would print a secret.

use std::ffi::{OsStr, OsString};
use std::ops::Range;

use anyhow::{Result, bail, ensure};
use clap::Command;

use super::argv::{CommandLine, find_flag};

/// The flags whose values are secret.
const SECRET: &[&str] =
    &["token", "secret", "encrypt", "join-token", "install", "use", "remove", "kubernetes-service-account-jwt"];

/// The flags that may be empty, by the first words of their commands. `*` stands for all flags of a command that has its
/// own rules for empty values.
///
/// List a flag only if its empty value is harmless, or is the way to say something. Scripts pass such flags whether or
/// not they have a value for them.
const MAY_BE_EMPTY: &[(&str, &[&str])] = &[
    ("", &["token", "datacenter", "tls-server-name", "description", "message", "filter", "log-level"]),
    ("acl auth-method", &["display-name", "token-locality"]),
    ("acl auth-method", &["kubernetes-host", "kubernetes-ca-cert", "kubernetes-service-account-jwt"]),
    ("acl binding-rule list", &["method"]),
    ("acl binding-rule update", &["selector"]),
    ("acl policy create", &["rules"]),
    ("agent", &["*"]),
    ("bench", &["prefix"]),
    ("catalog", &["near", "node", "service"]),
    ("connect proxy", &["register-id"]),
    ("etcd import", &["prefix"]),
    ("kv draft publish", &["merge"]),
    ("kv get", &["separator"]),
    ("kv import", &["prefix"]),
    ("kv put", &["session"]),
    ("lock", &["name"]),
    ("login", &["type"]),
    ("maint", &["reason"]),
    ("members", &["segment"]),
    ("services register", &["id", "kind", "address", "socket", "tag"]),
    ("session create", &["name", "lock-delay"]),
    ("session list", &["node"]),
    ("snapshot inspect", &["kvfilter"]),
    ("tls", &["common-name", "cluster-id", "additional-dnsname", "additional-ipaddress"]),
    ("validate", &["data-dir"]),
    ("watch", &["*"]),
];

/// The flags whose empty value gets only a warning. It may be a slip, but it reaches nothing more than was meant, and a
/// refusal would stop services and scripts that work.
const WARNED_IF_EMPTY: &[(&str, &[&str])] = &[
    ("acl binding-rule create", &["selector"]),
    ("acl token create", &["accessor", "secret"]),
    ("doctor", &["ignore"]),
    ("kv rule set", &["format"]),
    ("kv status", &["draft"]),
    ("kv sync", &["check", "host"]),
    ("session create", &["node", "ttl"]),
    ("tls cert create", &["node"]),
];

/// The arguments that hold another program's command line, which has its own flags.
const PROGRAMS: &[&str] = &["command", "child"];

/// Returns the warnings about a command line.
///
/// # Errors
/// If a flag is empty that must not be, or if a flag would become a value.
pub fn check(line: &CommandLine) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    for flag in &line.flags {
        let name = &flag.name;
        if flag.value.is_empty() && !is_listed(MAY_BE_EMPTY, &line.path, name) {
            let slip = format!("-{name} is empty: give it a value, or leave it out");
            ensure!(is_listed(WARNED_IF_EMPTY, &line.path, name), "{slip}");
            warnings.push(slip);
        }
        if let Some(taken) = as_flag(&line.command, &flag.value).filter(|_| flag.is_separate) {
            bail!(
                "-{name} takes -{taken} as its value: give -{name} a value. If you mean this one, join the two with ="
            );
        }
    }
    // The words after the name of another program are its arguments, and may look like our flags.
    let program = line.command.get_positionals().position(|arg| PROGRAMS.contains(&arg.get_id().as_str()));
    let ours = line.arguments.iter().take(program.map_or(usize::MAX, |position| position + 1));
    for word in ours.take_while(|word| *word != "--") {
        if let Some(name) = as_flag(&line.command, word) {
            bail!(
                "-{name} follows an argument, so it would be a value and not a flag: put flags first. If you mean this \
                 value, put -- before the arguments"
            );
        }
    }
    Ok(warnings)
}

/// Where the values of secret flags are in the command line of the process, in which a zero byte ends each word.
pub fn secrets(line: &CommandLine, args: &[OsString]) -> Vec<Range<usize>> {
    let secrets =
        Vec::from_iter(line.flags.iter().filter(|flag| SECRET.contains(&&*flag.name)).map(|flag| &flag.value));
    let (mut found, mut end) = (Vec::new(), 0);
    for word in args.iter().map(|word| word.as_encoded_bytes()) {
        end += word.len();
        let is_value = |secret: &&&OsString| {
            word.strip_suffix(secret.as_encoded_bytes()).is_some_and(|flag| flag.is_empty() || flag.ends_with(b"="))
        };
        found.extend(secrets.iter().find(is_value).map(|secret| end - secret.len()..end));
        end += 1;
    }
    found
}

/// The name of the command's flag that a word spells.
fn as_flag<'a>(command: &'a Command, word: &'a OsStr) -> Option<&'a str> {
    find_flag(command, word.to_str()?)?.0.get_long()
}

fn is_listed(table: &[(&str, &[&str])], path: &str, flag: &str) -> bool {
    let mut lists = table.iter().filter(|(words, _)| begins_with(path, words));
    lists.any(|(_, flags)| flags.iter().any(|listed| *listed == flag || *listed == "*"))
}

fn begins_with(path: &str, words: &str) -> bool {
    words.is_empty() || path.strip_prefix(words).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
}

#[cfg(test)]
mod tests {
    use clap::{Arg, CommandFactory as _};

    use super::*;
    use crate::cli::tests::commands;
    use crate::cli::{Cli, argv};

    fn flags_with_values(command: &Command) -> impl Iterator<Item = &str> {
        command.get_arguments().filter(|arg| arg.get_action().takes_values()).filter_map(Arg::get_long)
    }

    fn checked(root: &Command, typed: &str) -> Result<Vec<String>, String> {
        let words = std::iter::once("quorate").chain(typed.split(' ')).map(OsString::from).collect();
        check(&argv::normalize(root, words)).map_err(|error| error.to_string())
    }

    #[test]
    fn every_flag_refuses_an_empty_value_unless_it_is_listed() {
        let root = Cli::command();
        for (path, command) in commands(&root) {
            for flag in flags_with_values(&command) {
                let refusal = format!("-{flag} is empty: give it a value, or leave it out");
                let expected = if is_listed(MAY_BE_EMPTY, &path, flag) {
                    Ok(Vec::new())
                } else if is_listed(WARNED_IF_EMPTY, &path, flag) {
                    Ok(vec![refusal])
                } else {
                    Err(refusal)
                };
                assert_eq!(checked(&root, &format!("{path} -{flag}=")), expected, "{path}");
            }
        }
        // These would do nothing, or reach more than was meant. The last one has its empty value as a separate word.
        for typed in [
            "keyring -remove=",
            "exec -node= reboot",
            "maint -enable -service=",
            "kv push -draft= dir app",
            "operator raft transfer-leader -id=",
            "acl token read -id=",
            "keyring -remove ",
        ] {
            assert!(checked(&root, typed).is_err_and(|error| error.contains("is empty")), "{typed}");
        }
    }

    #[test]
    fn no_flag_of_any_command_becomes_an_argument_silently() {
        let root = Cli::command();
        for (path, command) in commands(&root) {
            let program = command.get_positionals().position(|arg| PROGRAMS.contains(&arg.get_id().as_str()));
            for flag in command.get_arguments().filter_map(Arg::get_long) {
                let typed = format!("{path} word -{flag}=hunter2");
                let outcome = checked(&root, &typed);
                assert!(!format!("{outcome:?}").contains("hunter2"), "{outcome:?}");
                let is_no_slip = program == Some(0) || argv::LATE_FLAGS.contains(&&*path);
                assert_eq!(outcome.ok(), is_no_slip.then(Vec::new), "{typed}");
            }
            assert_eq!(checked(&root, &format!("{path} -- word -token=hunter2")), Ok(Vec::new()), "{path}");
        }
    }

    #[test]
    fn only_the_flags_of_the_command_itself_count() {
        let root = Cli::command();
        for (typed, is_accepted) in [
            ("kv put key -Xmx2g", true),
            ("kv put key -secret=x", true),
            ("kv put key -- -token=x", true),
            ("kv put key -token", false),
            ("kv put key --token=x", false),
            ("join host -token x", false),
            ("kv put -message -token=x key", false),
            ("kv put -message=-token=x key", true),
            ("kv put -message -cas key", false),
            ("lock prefix -token=x program", false),
            ("lock prefix program -token=x", true),
            ("kv sync prefix dir program -token=x", true),
        ] {
            assert_eq!(checked(&root, typed).ok(), is_accepted.then(Vec::new), "{typed}");
        }
    }

    #[test]
    fn the_lists_name_flags_that_exist() {
        let all = commands(&Cli::command());
        let exists = |words: &str, flag: &str| {
            let mut commands = all.iter().filter(|(path, _)| begins_with(path, words));
            commands.any(|(_, command)| flags_with_values(command).any(|name| name == flag || flag == "*"))
        };
        for (words, flags) in MAY_BE_EMPTY.iter().chain(WARNED_IF_EMPTY).copied().chain([("", SECRET)]) {
            flags.iter().for_each(|flag| assert!(exists(words, flag), "{words} -{flag}"));
        }
    }
}
