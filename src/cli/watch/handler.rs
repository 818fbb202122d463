//! The receivers of new results: a program or a URL.
//!
//! A handler gets the result as one line of compact JSON, with its index. The caller decides what to do after a
//! failure.

use std::ffi::OsStr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{HeaderMap, Method, Uri};
use quorate_agent::agent::probe;

use crate::client::address::Address;
use crate::client::http::{Http, Request};
use crate::limits;
use crate::world::World;
use crate::world::real::child;
use crate::world::real::shell::SHELL_FLAGS;

pub enum CliWatchHandler {
    /// The program gets the JSON on its standard input, and the index in `CONSUL_INDEX`.
    Script(ScriptHandler),
    /// The URL gets the JSON in the body, and the index in `X-Consul-Index`.
    Post(Box<HttpPostHandler>),
}

pub struct ScriptHandler {
    program: String,
    args: Vec<String>,
    /// Those that lead to the cluster of the watch. `None` removes one.
    pub variables: Vec<(&'static str, Option<String>)>,
}

pub struct HttpPostHandler {
    client: Http,
    path: String,
    pub method: Method,
    /// Additional headers.
    pub headers: HeaderMap,
    /// The longest time for the response.
    pub timeout: Duration,
}

const INDEX: HeaderName = HeaderName::from_static("x-consul-index");

impl ScriptHandler {
    /// The first word is the program.
    pub fn words(mut words: Vec<String>) -> Option<ScriptHandler> {
        if words.is_empty() {
            return None;
        }
        Some(ScriptHandler { program: words.remove(0), args: words, variables: Vec::new() })
    }

    /// A command line for a shell.
    pub fn line(shell: String, line: String) -> ScriptHandler {
        let args = SHELL_FLAGS.iter().map(ToString::to_string).chain([line]).collect();
        ScriptHandler { program: shell, args, variables: Vec::new() }
    }
}

impl HttpPostHandler {
    /// A POST to a URL.
    ///
    /// # Errors
    /// If the URL is invalid.
    pub fn to(world: World, url: &str) -> anyhow::Result<HttpPostHandler> {
        let uri: Uri = url.parse().with_context(|| format!("{url:?} is not a URL"))?;
        let (secure, host) = match (uri.scheme_str(), uri.host()) {
            (Some(scheme @ ("http" | "https")), Some(host)) if !host.is_empty() => (scheme == "https", host),
            _ => bail!("{url:?} is not of the form http://HOST:PORT/PATH"),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let port = probe::port(&uri)?;
        let address = Address { tls: secure.then(Arc::default), ..Address::open(host, port) };
        let path = uri.path_and_query().map_or("/", |path| path.as_str()).to_owned();
        let client = Http::new(world, address, None)?;
        let mut headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
        if let Some((user, _)) = uri.authority().and_then(|authority| authority.as_str().rsplit_once('@')) {
            headers.insert(AUTHORIZATION, probe::basic(user)?);
        }
        Ok(HttpPostHandler { client, path, method: Method::POST, headers, timeout: limits::HANDLER_TIMEOUT })
    }
}

impl CliWatchHandler {
    /// Passes a result to the handler, and waits until it is done.
    ///
    /// # Errors
    /// If the handler cannot be reached, or fails.
    pub async fn deliver(&self, index: u64, json: Bytes) -> anyhow::Result<()> {
        let json = Bytes::from([&json[..], b"\n"].concat());
        match self {
            CliWatchHandler::Script(ScriptHandler { program, args, variables }) => {
                let variables = [&variables[..], &[("CONSUL_INDEX", Some(index.to_string()))]].concat();
                let run = child::run(OsStr::new(program), args, &variables, &json).await;
                let status = run.with_context(|| format!("cannot run {program}"))?;
                if !status.success() {
                    bail!("the handler failed with {status}");
                }
            }
            CliWatchHandler::Post(post) => {
                let mut headers = post.headers.clone();
                headers.insert(INDEX, HeaderValue::from(index));
                let (method, path, timeout) = (post.method.clone(), post.path.clone(), post.timeout);
                let reply = post.client.send(Request { method, path, headers, body: json, patience: timeout }).await;
                let reply = reply.context("the handler failed")?;
                if !reply.status.is_success() {
                    bail!("the handler failed: {}", reply.error(post.client.address()));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::fake::block_on;
    use crate::cli::fake::scripted::Scripted;

    #[test]
    fn a_result_is_posted_with_its_index() {
        block_on(async {
            let agent = Scripted::default();
            let handler = |url: &str| CliWatchHandler::Post(Box::new(HttpPostHandler::to(agent.world(), url).unwrap()));
            agent.then_respond(204, "", "");
            handler("http://127.0.0.1:9000/hook?x=1").deliver(7, "[1]".into()).await.unwrap();
            agent.then_respond(500, "", "broken");
            let error = handler("http://[::1]").deliver(8, "null".into()).await.unwrap_err();
            assert_eq!(error.to_string(), "the handler failed: [::1]:80 answered 500: broken");
            assert_eq!(agent.requests(), ["POST /hook?x=1 index=7 [1]\n", "POST / index=8 null\n"]);
            let error = handler("http://127.0.0.1:9000").deliver(9, "null".into()).await.unwrap_err();
            assert!(format!("{error:#}").contains("no answer within 10s"), "{error:#}");
        });
    }

    #[test]
    fn what_is_no_plain_url_is_refused() {
        for (url, reason) in [
            ("127.0.0.1:80", "not of the form"),
            ("/hook", "not of the form"),
            ("http://", "not a URL"),
            ("ftp://a/", "not of the form"),
        ] {
            let error = HttpPostHandler::to(Scripted::default().world(), url).err().expect(url).to_string();
            assert!(error.contains(reason), "{url}: {error}");
        }
    }
}
