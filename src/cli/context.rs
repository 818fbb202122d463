//! The surroundings of a command: a world, three streams and the environment. Tests use their own.

use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, anyhow, bail};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_api::text;
use quorate_base::sync::MutexExt;
use quorate_client::hidden::HiddenResults;
use quorate_world::world::real::systemd::is_journal;

use super::agent::JOIN_TOKEN;
use super::fence::FENCE;
use super::journal::JournalPriorityWriter;
use super::output::JsonOutput;
use super::target::CommandTarget;
use crate::limits;
use crate::world::World;
use crate::world::real::Signals;

pub struct CliContext {
    pub world: World,
    /// Standard output, for text. With `-format=json` it is standard error, so print results with `print`.
    pub out: Box<dyn Write + Send>,
    /// Standard error, for everything else.
    pub err: SharedWriter,
    /// Standard input.
    pub input: Box<dyn Read + Send>,
    /// Whether standard error is a terminal, so that a progress bar makes sense.
    pub watched: bool,
    pub colours: bool,
    /// Whether standard output is a terminal.
    pub(super) is_terminal: bool,
    /// Whether a person reads standard output and can answer on standard input.
    pub(super) is_interactive: bool,
    /// The environment variables.
    pub var: EnvLookup,
    /// Takes these bytes of the command line out of the list of processes.
    pub(super) hide_arguments: fn(&[Range<usize>]),
    /// Waits until this process has to end.
    pub ended: StdinEndWaiter,
    /// Shared with all clients of the command. `None` once the user has been warned.
    pub(super) hidden: Option<Arc<HiddenResults>>,
    /// `None` without `-format=json`.
    pub(super) json: Option<JsonOutput>,
    pub(super) target: CommandTarget,
}

/// A stream for several owners.
#[derive(Clone)]
pub struct SharedWriter(Arc<Mutex<Box<dyn Write + Send>>>);

impl SharedWriter {
    pub(super) fn new(stream: impl Write + Send + 'static) -> SharedWriter {
        SharedWriter(Arc::new(Mutex::new(Box::new(stream))))
    }

    /// For `writeln!`, which thereby also works with a context that is lent only for reading.
    pub(super) fn write_fmt(&self, text: std::fmt::Arguments<'_>) -> io::Result<()> {
        self.0.locked().write_fmt(text)
    }
}

impl Write for SharedWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.locked().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.locked().flush()
    }
}

type StdinEndWaiter = Box<dyn Fn() -> BoxFuture<'static, ()> + Send>;

type EnvLookup = Box<dyn Fn(&str) -> Option<String> + Send>;

impl CliContext {
    /// The surroundings of this process.
    pub fn real(world: World) -> CliContext {
        let is_terminal = io::stdout().is_terminal();
        let is_plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
            || std::env::var("TERM").is_ok_and(|name| name == "dumb");
        CliContext {
            world,
            out: Box::new(io::BufWriter::new(io::stdout())),
            err: match is_journal(io::stderr()) {
                true => SharedWriter::new(JournalPriorityWriter::new(io::stderr())),
                false => SharedWriter::new(io::stderr()),
            },
            input: Box::new(io::stdin()),
            watched: io::stderr().is_terminal(),
            colours: is_terminal && io::stderr().is_terminal() && !is_plain,
            is_terminal,
            is_interactive: is_terminal && io::stdin().is_terminal(),
            var: Box::new(|name| {
                std::env::var(name).ok().filter(|value| !value.is_empty() || [JOIN_TOKEN, FENCE].contains(&name))
            }),
            hide_arguments: |_| {},
            hidden: Some(Arc::default()),
            json: None,
            target: CommandTarget::default(),
            ended: Box::new(|| {
                Box::pin(async {
                    // Without our own handlers, signals end the process.
                    let Ok(mut signals) = Signals::new() else { return std::future::pending().await };
                    signals.next().await;
                })
            }),
        }
    }

    /// Warns once if permissions have hidden results so far. Every command ends with this, so only one that runs for
    /// long needs to call it.
    pub(super) fn warn_of_hidden_results(&mut self) {
        let Some(hidden) = self.hidden.take_if(|hidden| hidden.are_certain() || hidden.are_possible()) else { return };
        let warning = match hidden.are_certain() {
            true => "some results are hidden, because the token lacks the permission to read them",
            false => "results may be hidden, because the request has no token: set -token or CONSUL_HTTP_TOKEN",
        };
        self.warn(warning);
    }

    /// Asks a person, and returns whether the response is yes. Without a terminal it is no.
    pub(super) fn confirm(&mut self, question: &str) -> io::Result<bool> {
        if !self.is_interactive || self.is_json() {
            return Ok(false);
        }
        write!(self.out, "{question} [y/N] ")?;
        self.out.flush()?;
        let mut response = String::new();
        io::BufReader::new(self.input.by_ref().take(limits::KIB as u64)).read_line(&mut response)?;
        Ok(["y", "yes"].iter().any(|yes| response.trim().eq_ignore_ascii_case(yes)))
    }

    pub(super) fn warn(&self, warning: &str) {
        // A closed standard error does not fail the command.
        let _ = writeln!(self.err, "Warning: {warning}");
    }

    /// From now on, the variables that `is_hidden` chooses by their name and value count as unset.
    pub(super) fn hide_variables(&mut self, is_hidden: impl Fn(&str, &str) -> bool + Send + 'static) {
        let all = std::mem::replace(&mut self.var, Box::new(|_: &str| None));
        self.var = Box::new(move |name: &str| all(name).filter(|value| !is_hidden(name, value)));
    }

    /// The data of an argument: the argument itself, the content of `@FILE`, or standard input for `-`.
    ///
    /// # Errors
    /// If the data cannot be read, or is larger than [`limits::MAX_INPUT`].
    pub async fn data(&mut self, arg: &str) -> anyhow::Result<Bytes> {
        if arg == "-" {
            let mut bytes = Vec::new();
            // One more byte than allowed shows that there is too much data.
            let max = limits::MAX_INPUT as u64 + 1;
            self.input.by_ref().take(max).read_to_end(&mut bytes).context("cannot read standard input")?;
            if bytes.len() > limits::MAX_INPUT {
                bail!("standard input is larger than {} MiB", limits::MAX_INPUT / limits::MIB);
            }
            return Ok(bytes.into());
        }
        match arg.strip_prefix('@') {
            Some(path) => self.file(Path::new(path)).await.map(Bytes::from),
            None => Ok(Bytes::copy_from_slice(arg.as_bytes())),
        }
    }

    /// Reads data as [`CliContext::data`] does. It must be text.
    ///
    /// # Errors
    /// As [`CliContext::data`].
    pub async fn text(&mut self, arg: &str) -> anyhow::Result<String> {
        quorate_base::text::decode(&self.data(arg).await?).map_err(|reason| anyhow!("{arg} {reason}"))
    }

    /// Reads [`CliContext::text`] that is JSON, without its comments and trailing commas.
    ///
    /// # Errors
    /// As [`CliContext::data`].
    pub async fn json_text(&mut self, arg: &str) -> anyhow::Result<String> {
        Ok(text::strip_json_comments(&self.text(arg).await?))
    }

    /// Reads [`CliContext::text`] that is HCL or JSON. If it is JSON, it loses its comments and trailing commas.
    ///
    /// # Errors
    /// As [`CliContext::data`].
    pub async fn hcl_text(&mut self, arg: &str) -> anyhow::Result<String> {
        Ok(text::strip_comments_if_json(&self.text(arg).await?))
    }

    /// Reads a whole file.
    ///
    /// # Errors
    /// As [`CliContext::data`].
    pub async fn file(&self, path: &Path) -> anyhow::Result<Vec<u8>> {
        self.world
            .disk
            .read_all(path, limits::MAX_INPUT)
            .await
            .with_context(|| format!("cannot read {}", path.display()))
    }
}
