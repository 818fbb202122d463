//! The process that stops the job in time. It waits for messages from the owner and for the end of the child. No timer
//! counts while the machine sleeps, so it waits in short steps and looks at the clock.
//!
//! Its few messages fit the buffer of the pipe, so it never waits for the owner.

use std::ffi::{OsStr, OsString};
use std::io;
use std::process::Command;

use process_wrap::tokio::{ChildWrapper, KillOnDrop};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::windows::named_pipe::{ClientOptions, NamedPipeClient};
use tokio::signal::windows::ctrl_break;

use crate::world::Clock;
use crate::world::real::RealClock;
use crate::world::real::platform::portable::tick;
use crate::world::real::platform::windows::calls::send_break;
use crate::world::real::platform::windows::program::in_job;
use crate::world::real::platform::windows::shell::{SHELL, SHELL_FLAGS, SHELL_VARIABLE, command};
use crate::world::real::supervise::Margins;
use crate::world::real::supervise::protocol::{self, MAX_MESSAGE, Program, Words};
use crate::world::real::supervise::watchdog::{Step, Watchdog};

/// Runs until the job has ended.
pub fn supervise(pipe: &OsStr, margins: Margins, program: &Program) -> io::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        // Ctrl-Break reaches all processes of a console. If the supervisor died from it, the job would get no warning.
        let _outlived = ctrl_break()?;
        let mut owner = OwnerPipe { pipe: ClientOptions::new().open(pipe)?, words: Words::default() };
        let Some(first) = owner.hear().await else { return Ok(()) };
        let Some(watchdog) = protocol::first_orders(first, margins, RealClock.now()) else { return Ok(()) };
        match command_of(program).and_then(|command| in_job(command).wrap(KillOnDrop).spawn()) {
            Ok(job) => watch(&mut owner, job, watchdog).await?,
            Err(error) => owner.send_line(&format!("failed {error}")).await,
        }
        Ok(())
    })
}

fn command_of(program: &Program) -> io::Result<Command> {
    if program.shell {
        let shell = std::env::var_os(SHELL_VARIABLE).filter(|shell| !shell.is_empty()).unwrap_or(SHELL.into());
        let args = SHELL_FLAGS.iter().map(OsString::from).chain([program.words.join(OsStr::new(" "))]);
        return Ok(command(&shell, &Vec::from_iter(args)));
    }
    let [name, args @ ..] = program.words.as_slice() else { return Err(io::ErrorKind::InvalidInput.into()) };
    Ok(command(name, args))
}

async fn watch(owner: &mut OwnerPipe, mut job: Box<dyn ChildWrapper>, mut watchdog: Watchdog) -> io::Result<()> {
    let group = job.id().ok_or(io::ErrorKind::InvalidData)?;
    owner.send_line(&format!("started {group}")).await;
    let mut listens = true;
    let status = loop {
        let next = match watchdog.step(RealClock.now()) {
            Step::Term => {
                send_break(group);
                owner.send_line("stopping with Ctrl-Break").await;
                continue;
            }
            Step::Kill => {
                job.start_kill()?;
                owner.send_line("stopping by force").await;
                continue;
            }
            Step::Wait(next) => next,
        };
        tokio::select! {
            status = job.inner_mut().wait() => break status?,
            lines = owner.hear(), if listens => match lines {
                Some(lines) => lines.iter().for_each(|line| protocol::obey(line, &mut watchdog, RealClock.now())),
                // The owner is gone, so nobody extends the deadline any more.
                None => {
                    listens = false;
                    watchdog.request_stop(RealClock.now());
                }
            },
            () = tokio::time::sleep(tick(next)) => {}
        }
    };
    // What the child has left behind would end with this process anyway. This way it ends before the lock is released.
    job.start_kill()?;
    job.wait().await?;
    owner.send_line(&format!("exited {}", status.code().unwrap_or(-1))).await;
    Ok(())
}

struct OwnerPipe {
    pipe: NamedPipeClient,
    words: Words,
}

impl OwnerPipe {
    /// The next lines, or `None` if the owner is gone. It is safe to drop the future.
    async fn hear(&mut self) -> Option<Vec<String>> {
        let mut bytes = [0; MAX_MESSAGE];
        let read = self.pipe.read(&mut bytes).await.ok().filter(|read| *read > 0)?;
        Some(self.words.hear(&bytes[..read]).collect())
    }

    async fn send_line(&mut self, line: &str) {
        // The owner may be gone.
        let _ = self.pipe.write_all(format!("{line}\n").as_bytes()).await;
    }
}
