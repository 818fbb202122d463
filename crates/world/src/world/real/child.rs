//! Runs programs for a user. They get input, and are never killed.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::io;
use std::process::{ExitStatus, Stdio};

use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// Runs a program to its end, with additional variables and `input` on its standard input. `None` removes a variable.
/// Its output goes to the output of this process.
///
/// # Errors
/// If the program cannot be started. The status says whether the program itself failed.
pub async fn run(
    program: &OsStr,
    args: &[impl AsRef<OsStr>],
    variables: &[(&str, Option<String>)],
    input: &[u8],
) -> io::Result<ExitStatus> {
    let mut command = Command::from(super::platform::command(program, args));
    for (name, value) in variables {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    let mut child = command.stdin(Stdio::piped()).spawn()?;
    let stdin = child.stdin.take();
    let feed = async {
        if let Some(mut stdin) = stdin {
            // A program does not have to read its input, so a closed pipe is no error.
            let _ = stdin.write_all(input).await;
        }
        // The pipe is closed now, which ends the input.
        std::future::pending::<Infallible>().await
    };
    // The program can end while one of its children keeps the pipe open and never reads it.
    tokio::select! {
        status = child.wait() => status,
        never = feed => match never {},
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::real::block_on;

    fn shell(script: &str, input: &[u8]) -> ExitStatus {
        let (args, variables) = (["-c", script], [("CONSUL_INDEX", Some("7".to_string()))]);
        block_on(async |_| run(OsStr::new("/bin/sh"), &args, &variables, input).await).unwrap().unwrap()
    }

    #[test]
    fn a_program_gets_its_input_to_the_end_and_its_variables() {
        let input = vec![b'x'; 1 << 20];
        let script = r#"test "$CONSUL_INDEX" = 7 && test "$(wc -c | tr -d ' ')" = 1048576"#;
        assert!(shell(script, &input).success());
        assert_eq!(shell("exit 3", b"").code(), Some(3));
        assert_eq!(shell("kill -9 $$", b"").code(), None);
    }

    #[test]
    fn input_that_nobody_reads_holds_nothing_up() {
        let input = vec![b'x'; 1 << 20];
        assert!(shell("exit 0", &input).success());
        // The child holds the pipe open and reads nothing.
        let dir = tempfile::tempdir().unwrap();
        let pid = dir.path().join("pid");
        assert!(shell(&format!("exec 3<&0; sleep 600 <&3 & echo $! > {}", pid.display()), &input).success());
        let pid = std::fs::read_to_string(pid).unwrap();
        assert!(std::process::Command::new("kill").arg(pid.trim()).status().unwrap().success(), "it still ran");
    }

    #[test]
    fn what_cannot_be_started_is_an_error() {
        let none: [&str; 0] = [];
        let error = block_on(|_| run(OsStr::new("/no/such/program"), &none, &[], b"")).unwrap().unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }
}
