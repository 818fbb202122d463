//! The shell that every machine has.

use std::ffi::OsStr;
use std::process::Command;

/// The shell, if the user names none.
pub const SHELL: &str = "/bin/sh";
/// The variable in which the user names one.
pub const SHELL_VARIABLE: &str = "SHELL";
/// The arguments of a shell before a command line.
pub const SHELL_FLAGS: &[&str] = &["-c"];
/// The path under which a program opens its standard input as a file, if there is one.
/// Envoy refuses to read `/dev/stdin`.
pub const STDIN_PATH: Option<&str> = Some("/dev/fd/0");
/// The path of standard output, and where it leads if the output is thrown away.
pub const DISCARDED_OUTPUT: Option<(&str, &str)> = Some(("/dev/stdout", "/dev/null"));

pub fn command(program: &OsStr, args: &[impl AsRef<OsStr>]) -> Command {
    let mut command = Command::new(program);
    command.args(args);
    command
}
