//! Runs programs for their result, each in a job object. So they can be killed with everything that they have started.

use std::io;
use std::os::windows::io::OwnedHandle;
use std::pin::Pin;
use std::process::{Command, Stdio};
use std::task::{Context, Poll};

use async_trait::async_trait;
use process_wrap::tokio::{ChildWrapper, CommandWrap, CreationFlags, JobObject};
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio::process::ChildStdout;
use windows_sys::Win32::System::Threading::CREATE_NEW_PROCESS_GROUP;

use super::shell::command;
use crate::world::{Given, Program};

/// A program in its own job object and process group. Ctrl-C does not reach it.
pub(super) fn in_job(command: Command) -> CommandWrap {
    let mut wrapped = CommandWrap::from(tokio::process::Command::from(command));
    wrapped.wrap(CreationFlags(CREATE_NEW_PROCESS_GROUP)).wrap(JobObject);
    wrapped
}

/// Windows cannot replace a process with another program.
pub fn replace_process(_words: &[String], _given: &Given) -> io::Error {
    io::ErrorKind::Unsupported.into()
}

pub struct Running {
    job: Box<dyn ChildWrapper>,
    /// One pipe for both outputs, so that the order stays.
    output: ChildStdout,
    ended: bool,
}

impl Running {
    pub fn start(words: &[String], given: &Given) -> io::Result<Running> {
        let [name, args @ ..] = words else { return Err(io::ErrorKind::InvalidInput.into()) };
        let (output, prints) = io::pipe()?;
        let output = ChildStdout::from_std(OwnedHandle::from(output).into())?;
        let mut command = command(name.as_ref(), args);
        given.withheld.iter().fold(&mut command, |command, name| command.env_remove(name));
        command.envs(given.variables.iter().map(|(name, value)| (name, value)));
        command.stdin(if given.input.is_empty() { Stdio::null() } else { Stdio::piped() });
        command.stdout(prints.try_clone()?).stderr(prints);
        let mut job = in_job(command).spawn()?;
        if let Some(mut stdin) = job.stdin().take() {
            let input = given.input.clone();
            // A program does not have to read its input. This task ends when the pipe is closed.
            tokio::spawn(async move { stdin.write_all(&input).await });
        }
        Ok(Running { job, output, ended: false })
    }
}

#[async_trait]
impl Program for Running {
    async fn end(&mut self) -> io::Result<Option<i32>> {
        // Waiting for the job would also wait for the children of the program.
        let status = self.job.inner_mut().wait().await?;
        self.ended = true;
        Ok(status.code())
    }

    fn kill(&mut self) {
        if !self.ended {
            // It may have ended by itself.
            let _ = self.job.start_kill();
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.kill();
    }
}

impl AsyncRead for Running {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.output).poll_read(cx, buffer)
    }
}
