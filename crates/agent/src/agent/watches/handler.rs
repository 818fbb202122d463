//! Runs the handlers of an agent's watches: programs and URLs, with a limit for their time and their output.
//!
//! It uses the code for checks ([`probe`]). So a program that hangs is killed with everything that it has started.

use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;
use hyper::{Method, Uri};

use super::query::WatchResult;
use crate::agent::probe::{self, CheckProbe, CommandAbort, ProbeTarget, ProbeTlsOptions};
use crate::api::definition::{HttpHandler, WatchDefinition};
use crate::api::duration::GoDuration;
use crate::limits;
use crate::state::catalog::CheckStatus;
use crate::world::real::shell::users_shell_command;
use crate::world::{Given, World};

/// Bytes of a failed watch handler's output that are logged.
const HANDLER_OUTPUT: usize = 512;

#[derive(Debug, Clone, PartialEq)]
pub struct WatchHandler {
    whom: HandlerTarget,
    /// The longest time for one run.
    timeout: Duration,
}

#[derive(Debug, Clone, PartialEq)]
enum HandlerTarget {
    /// The program gets the JSON on its standard input, and the index in `CONSUL_INDEX`.
    Program(Vec<String>),
    /// The same for a command line, which runs in `$SHELL`.
    Line(String),
    /// The URL gets the JSON in the body, and the index in `X-Consul-Index`.
    Url(HttpHandler),
}

impl WatchHandler {
    /// Reads the handler from a definition.
    ///
    /// # Errors
    /// If there is no handler, or more than one.
    pub fn of(definition: &WatchDefinition) -> anyhow::Result<WatchHandler> {
        let WatchDefinition { handler_type, args, handler: line, http, timeout, .. } = definition;
        let timeout_or = |time: GoDuration, default| match time.to_std() {
            Some(time) if !time.is_zero() => time,
            _ => default,
        };
        if handler_type == "http" {
            if !args.is_empty() || !line.is_empty() {
                bail!("handler_type=http needs a URL: remove args and handler");
            }
            let url: Option<Uri> = http.path.parse().ok();
            let plain = |url: &Uri| matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some();
            if !url.as_ref().is_some_and(plain) {
                bail!("http_handler_config.path={:?} is not of the form http://HOST:PORT/PATH", http.path);
            }
            if Method::from_bytes(http.method.as_bytes()).is_err() && !http.method.is_empty() {
                bail!("http_handler_config.method={:?} is none", http.method);
            }
            let timeout = timeout_or(http.timeout, limits::HANDLER_TIMEOUT);
            return Ok(WatchHandler { whom: HandlerTarget::Url(http.clone()), timeout });
        }
        if !handler_type.is_empty() && handler_type != "script" {
            bail!("handler_type={handler_type}: use script or http");
        }
        let whom = match (args.as_slice(), line.as_str()) {
            ([], "") => bail!("the watch has no handler: name a program in args, or a URL in http_handler_config"),
            ([], line) => HandlerTarget::Line(line.into()),
            (words, "") => HandlerTarget::Program(words.to_vec()),
            _ => bail!("use args or handler, not both"),
        };
        Ok(WatchHandler { whom, timeout: timeout_or(*timeout, limits::WATCH_PROGRAM) })
    }

    /// Runs the handler for one result, and waits for its end.
    ///
    /// # Errors
    /// The error, with the end of the handler's output.
    pub async fn deliver(&self, world: &World, update: &WatchResult) -> Result<(), String> {
        let (index, json) = (update.index.to_string(), Bytes::from([&update.json[..], b"\n"].concat()));
        match &self.whom {
            HandlerTarget::Program(words) => self.run(world, words, index, json).await,
            HandlerTarget::Line(line) => self.run(world, &users_shell_command(world, line), index, json).await,
            HandlerTarget::Url(to) => {
                let body = String::from_utf8_lossy(&json).into_owned();
                let (target, timeout) = (request(to, &index, body), self.timeout);
                let probe = CheckProbe { target, interval: Duration::ZERO, timeout, output: HANDLER_OUTPUT };
                let result = probe::run_probe(world, &probe, &Default::default()).await;
                if result.status == CheckStatus::Passing { Ok(()) } else { Err(without_path(&result.output, &to.path)) }
            }
        }
    }

    async fn run(&self, world: &World, words: &[String], index: String, input: Bytes) -> Result<(), String> {
        let given = Given { variables: vec![("CONSUL_INDEX".into(), index)], input, ..Given::default() };
        match probe::run(world, words, &given, self.timeout, HANDLER_OUTPUT).await {
            Ok((Some(0), _)) => Ok(()),
            Ok((Some(code), said)) => Err(format!("exit code {code}: {said}")),
            Ok((None, said)) => Err(format!("ended by a signal: {said}")),
            Err(CommandAbort::Late) => Err(format!("ended after {}", GoDuration::from(self.timeout))),
            Err(CommandAbort::Failed(reason)) => Err(reason),
        }
    }
}

/// Hides the path and the query of `url` in `text`, because the path of a webhook is often its secret.
fn without_path(text: &str, url: &str) -> String {
    let rest = url.split_once("://").and_then(|(_, rest)| rest.get(rest.find(['/', '?'])?..));
    rest.filter(|rest| rest.len() > 1).map_or(text.into(), |rest| text.replace(rest, "/…"))
}

/// The request to a URL.
fn request(to: &HttpHandler, index: &str, body: String) -> ProbeTarget {
    let defaults = [("Content-Type", "application/json"), ("User-Agent", "quorate watch"), ("X-Consul-Index", index)];
    let named = |name: &str| to.header.keys().any(|other| other.eq_ignore_ascii_case(name));
    let defaults = defaults.into_iter().filter(|(name, _)| !named(name));
    let defaults = defaults.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let given = to.header.iter().flat_map(|(name, all)| all.iter().map(|one| (name.clone(), one.clone())));
    ProbeTarget::Http {
        url: to.path.clone(),
        method: if to.method.is_empty() { "POST".into() } else { to.method.clone() },
        headers: defaults.chain(given).collect(),
        body,
        redirects: true,
        tls: ProbeTlsOptions { server_name: String::new(), skip_verify: to.tls_skip_verify },
    }
}
