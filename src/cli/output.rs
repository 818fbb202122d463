//! `-format=pretty|json`: adds the flag to every command, and prints a command's result in the chosen format.
//!
//! With `-format=json`, only JSON reaches standard output: one document, or for a stream one in each line. Whatever a
//! command writes to [`CliContext::out`] then goes to standard error. Start with [`CliContext::print`].

use std::io::{self, Write};
use std::process::ExitCode;

use anyhow::ensure;
use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{Arg, ArgMatches, Command};
use serde::Serialize;
use serde_json::Value;
use serde_json::ser::{PrettyFormatter, Serializer};

use super::context::CliContext;

/// The commands that do not get the flag, each with the reason.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("agent", "it prints a log, whose format -log-json chooses"),
    ("completion", "it prints a script for a shell"),
    ("connect envoy", "standard output belongs to Envoy, or has its bootstrap file"),
    ("connect expose", "it only says that it is not implemented"),
    ("connect proxy", "it prints a log, whose format -log-json chooses"),
    ("kv rule set", "its -format is the format of the values, and it prints no data"),
    ("kv simulate-hosts", "it is a hidden part of a benchmark"),
    ("lock", "standard output belongs to the program that it runs"),
    ("man", "it writes files, and prints no data"),
];

/// Not the flag's name, which an exception uses for another flag.
const FLAG_ID: &str = "output-format";

/// The indentation of all JSON for which no release has fixed another.
pub const INDENT: &str = "  ";
/// The indentation of the HTTP API, and of most of Consul's commands.
pub const API_INDENT: &str = "    ";

/// Adds the flag to a command of the top level, or to all commands below it.
pub fn add_flag(command: Command) -> Command {
    add_flag_below("", command)
}

fn add_flag_below(parent: &str, command: Command) -> Command {
    let path = format!("{parent}{}", command.get_name());
    if command.has_subcommands() {
        let parent = format!("{path} ");
        return command.mut_subcommands(|inner| add_flag_below(&parent, inner));
    }
    if EXCEPTIONS.iter().any(|(exception, _)| *exception == path) {
        return command;
    }
    // `bench` also takes this name, which scripts use.
    let pretty = PossibleValue::new("pretty").aliases((path == "bench").then_some("table"));
    let flag = Arg::new(FLAG_ID)
        .long("format")
        .value_name("FORMAT")
        .value_parser(PossibleValuesParser::new([pretty, PossibleValue::new("json")]))
        .default_value("pretty")
        .help("The output format")
        .help_heading(None::<&str>);
    command.arg(flag)
}

/// The output of a command with `-format=json`.
pub(super) struct JsonOutput {
    stdout: Box<dyn Write + Send>,
    sink: io::Sink,
    /// Whether the command has printed its document, or has begun its stream.
    has_begun: bool,
}

impl CliContext {
    /// Applies the flag of a whole command line.
    pub(super) fn choose_format(&mut self, mut matches: &ArgMatches) {
        while let Some((_, inner)) = matches.subcommand() {
            matches = inner;
        }
        if matches!(matches.try_get_one::<String>(FLAG_ID), Ok(Some(format)) if format == "json") {
            let stdout = std::mem::replace(&mut self.out, Box::new(self.err.clone()));
            self.json = Some(JsonOutput { stdout, sink: io::sink(), has_begun: false });
        }
    }

    pub(super) fn is_json(&self) -> bool {
        self.json.is_some()
    }

    /// Prints the result of a command: `data` as JSON, or else what `text` writes. A command has only one result.
    pub(super) fn print<T: Serialize + ?Sized>(
        &mut self,
        data: &T,
        text: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> anyhow::Result<()> {
        if self.is_json() { self.write_json(INDENT, data) } else { Ok(text(&mut self.out)?) }
    }

    /// For a command that prints its text in steps. With `-format=json` the text is dropped, and
    /// [`CliContext::print_json`] takes its place.
    pub(super) fn text_out(&mut self) -> &mut dyn Write {
        match &mut self.json {
            Some(json) => &mut json.sink,
            None => &mut self.out,
        }
    }

    /// Prints the result with `-format=json`, and otherwise nothing.
    pub(super) fn print_json<T: Serialize + ?Sized>(&mut self, data: &T) -> anyhow::Result<()> {
        if self.is_json() { self.write_json(INDENT, data) } else { Ok(()) }
    }

    /// Prints the result as JSON in either format.
    pub(super) fn write_json<T: Serialize + ?Sized>(&mut self, indent: &str, data: &T) -> anyhow::Result<()> {
        debug_assert!(!self.json.as_ref().is_some_and(|json| json.has_begun), "a command prints only one document");
        let out = self.stream();
        let mut serializer = Serializer::with_formatter(&mut *out, PrettyFormatter::with_indent(indent.as_bytes()));
        // As an `io::Error`, a closed pipe is recognized.
        data.serialize(&mut serializer).map_err(io::Error::from)?;
        writeln!(out)?;
        Ok(out.flush()?)
    }

    /// Prints one of several results at once: `data` as a line of JSON, or else what `text` writes.
    pub(super) fn print_line(
        &mut self,
        data: &Value,
        text: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let is_json = self.is_json();
        let out = self.stream();
        match is_json {
            true => writeln!(out, "{data}")?,
            false => text(&mut *out)?,
        }
        out.flush()
    }

    /// Standard output in either format, for lines that are JSON already. From now on, the command is a stream, which
    /// may also end without any line.
    pub(super) fn stream(&mut self) -> &mut dyn Write {
        match &mut self.json {
            Some(json) => {
                json.has_begun = true;
                &mut json.stdout
            }
            None => &mut self.out,
        }
    }

    /// Ends the output of a command. A success without its JSON is an error, because a script would read no data.
    pub(super) fn finish_output(&mut self, code: ExitCode) -> anyhow::Result<ExitCode> {
        let lacks_json = code == ExitCode::SUCCESS && self.json.as_ref().is_some_and(|json| !json.has_begun);
        ensure!(!lacks_json, "the command has succeeded, but has printed no JSON: please report this bug");
        self.stream().flush()?;
        Ok(code)
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;
    use serde_json::json;

    use super::*;
    use crate::cli::Cli;
    use crate::cli::context::SharedWriter;
    use crate::cli::fake::Fake;
    use crate::cli::tests::{Page, commands};

    #[test]
    fn every_command_has_the_flag_or_is_an_exception() {
        let mut without = Vec::new();
        for (path, command) in commands(&Cli::command()) {
            let Some(flag) = command.get_arguments().find(|arg| arg.get_id().as_str() == FLAG_ID) else {
                without.push(path);
                continue;
            };
            let named = command.get_arguments().filter(|arg| arg.get_long() == Some("format"));
            assert_eq!(named.count(), 1, "{path} has a -format of its own");
            let accepts = |name: &str| flag.get_possible_values().iter().any(|value| value.matches(name, false));
            assert_eq!(["pretty", "json", "table"].map(accepts), [true, true, path == "bench"], "{path}");
        }
        without.sort();
        assert_eq!(without, Vec::from_iter(EXCEPTIONS.iter().map(|(path, _)| *path)));
    }

    /// With its standard output and its standard error.
    fn context(words: &[&str]) -> (CliContext, Page, Page) {
        let (out, err) = (Page::default(), Page::default());
        let mut cx = CliContext {
            out: Box::new(out.clone()),
            err: SharedWriter::new(err.clone()),
            is_terminal: true,
            ..CliContext::real(Fake::default().world())
        };
        cx.guard_terminals(words[1]);
        cx.choose_format(&Cli::command().try_get_matches_from(words).unwrap());
        (cx, out, err)
    }

    #[test]
    fn only_json_reaches_standard_output() {
        let (mut cx, out, err) = context(&["quorate", "kv", "get", "--format=json"]);
        writeln!(cx.out, "prose").unwrap();
        writeln!(cx.text_out(), "text").unwrap();
        assert!(cx.finish_output(ExitCode::SUCCESS).unwrap_err().to_string().contains("has printed no JSON"));
        cx.print(&json!({ "Key": "k" }), |out| writeln!(out, "k")).unwrap();
        assert_eq!(cx.finish_output(ExitCode::SUCCESS).unwrap(), ExitCode::SUCCESS);
        assert_eq!((out.text().as_str(), err.text().as_str()), ("{\n  \"Key\": \"k\"\n}\n", "prose\n"));
    }

    #[test]
    fn a_stream_has_a_document_in_each_line() {
        let (mut cx, out, _) = context(&["quorate", "exec", "--format=json"]);
        for number in [1, 2] {
            cx.print_line(&json!({ "Numbers": [number] }), |out| writeln!(out, "{number}")).unwrap();
        }
        assert_eq!(out.text(), "{\"Numbers\":[1]}\n{\"Numbers\":[2]}\n");
    }

    #[test]
    fn json_does_not_control_a_terminal() {
        let (mut cx, out, _) = context(&["quorate", "members", "--format=json"]);
        cx.print_json("é\u{1b}\u{7f}\u{9b}\u{202e}").unwrap();
        assert_eq!(out.text(), "\"é\\u001b\\u007f\\u009b\\u202e\"\n");
    }

    #[test]
    fn the_format_of_a_rule_is_not_that_of_the_output() {
        assert!(!context(&["quorate", "kv", "rule", "set", "--format=json", "app/"]).0.is_json());
    }
}
