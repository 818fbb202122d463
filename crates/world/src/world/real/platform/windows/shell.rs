//! `cmd.exe`, which reads its command line by rules of its own.

use std::ffi::{OsStr, OsString};
use std::os::windows::process::CommandExt;
use std::process::Command;

/// The shell, if the user names none.
pub const SHELL: &str = "cmd.exe";
/// The variable in which the user names one.
pub const SHELL_VARIABLE: &str = "ComSpec";
/// The arguments of a shell before a command line: no commands from the registry, and only the outer quotes go.
pub const SHELL_FLAGS: &[&str] = &["/D", "/S", "/C"];
/// The path under which a program opens its standard input as a file, if there is one.
pub const STDIN_PATH: Option<&str> = None;
/// The path of standard output, and where it leads if the output is thrown away.
pub const DISCARDED_OUTPUT: Option<(&str, &str)> = None;

/// A command line after [`SHELL_FLAGS`] stays as it is. The shell would not understand escaped quotes.
pub fn command(program: &OsStr, args: &[impl AsRef<OsStr>]) -> Command {
    let mut command = Command::new(program);
    match args.split_last() {
        Some((line, flags)) if flags.iter().map(AsRef::as_ref).eq(SHELL_FLAGS.iter().map(OsStr::new)) => {
            command.args(flags).raw_arg(OsString::from_iter([OsStr::new("\""), line.as_ref(), OsStr::new("\"")]))
        }
        _ => command.args(args),
    };
    command
}
