//! The shell that every machine has.

/// The shell, if the user names none.
pub const SHELL: &str = "/bin/sh";
/// The path under which a program opens its standard input as a file.
pub const STDIN_PATH: &str = "/dev/stdin";

/// The program and the arguments that run a command line.
pub fn shell_command(line: &str) -> Vec<String> {
    [SHELL, "-c", line].map(String::from).into()
}
