//! The process that becomes the job. First it ties its life to that of the supervisor, if the platform can.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use rustix::process::{Pid, getppid};

use super::os;
use crate::world::real::shell::SHELL;
use crate::world::real::supervise::CANNOT_RUN;
use crate::world::real::supervise::protocol::{Program, not_for_users};

/// Becomes the job. Returns only if this fails.
pub fn main(args: &[OsString]) -> ExitCode {
    let supervisor = args.first().and_then(|pid| pid.to_str()?.parse().ok()).and_then(Pid::from_raw);
    let Some((supervisor, program)) = supervisor.zip(Program::parse(args.get(1..).unwrap_or_default())) else {
        return not_for_users();
    };
    let error = exec(supervisor, &program);
    let name = program.words.first().map(OsString::as_os_str).unwrap_or_default();
    eprintln!("Error! cannot run {}: {error}", name.to_string_lossy());
    ExitCode::from(u8::try_from(CANNOT_RUN).unwrap_or(u8::MAX))
}

fn exec(supervisor: Pid, program: &Program) -> io::Error {
    if let Err(error) = os::die_with_parent() {
        return error;
    }
    // The supervisor may have been killed before the line above.
    if getppid() != Some(supervisor) {
        return io::Error::other("its supervisor is gone");
    }
    if program.shell {
        let shell = std::env::var_os("SHELL").filter(|shell| !shell.is_empty()).unwrap_or(SHELL.into());
        return Command::new(shell).arg("-c").arg(program.words.join(OsStr::new(" "))).exec();
    }
    let [name, args @ ..] = program.words.as_slice() else { return io::ErrorKind::InvalidInput.into() };
    Command::new(name).args(args).exec()
}
