//! Executes the commands of a script, which `sim/scripts/README.md` lists.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use goldenscript::{Command, Context, Runner};
use quorate_node::codec;
use quorate_node::config::Config;
use quorate_node::state::folder::AuthorStamp;
use quorate_node::state::refusal::Refusal;
use quorate_node::state::txn::TxnFailure;
use quorate_node::state::{self, WriteOrigin, migration};
use quorate_testkit::machine::Link;
use quorate_testkit::script::{Arguments, split};
use regex::Regex;

use super::filter::Filter;
use super::http::Options;
use super::nodes::{DEV, Nodes};
use super::notation::{MacroScope, Variables};
use super::provider::{self, Provider};
use super::{HttpRunner, Request, Response, Result, ScriptTarget, dns, grpc, zookeeper};
use crate::host::Host;
use crate::obligations;

const HTTP: u16 = 8500;
/// A node has joined and registered itself after this time.
const START: Duration = Duration::from_secs(8);
/// After each command, the nodes finish what it has begun.
const PAUSE: Duration = Duration::from_millis(1);

pub struct ScriptPlayer {
    calls: BTreeMap<String, grpc::Call>,
    sessions: BTreeMap<String, zookeeper::Session>,
    provider: Provider,
    http: HttpRunner<Port>,
    nodes: Rc<Nodes>,
    /// Whether it has only the commands of [`HttpRunner`].
    is_plain: bool,
    token: String,
    variables: Variables,
    /// For all commands.
    filter: Filter,
    /// The bodies that `save` has named.
    saved: BTreeMap<String, Vec<u8>>,
}

/// Where requests go.
struct Port {
    host: Rc<Host>,
    nodes: Rc<Nodes>,
    number: u16,
    /// Whether the script shows the response.
    is_checked: bool,
}

impl ScriptTarget for Port {
    fn send(&self, request: &[u8]) -> io::Result<Box<dyn Read>> {
        self.nodes.send(&self.host, self.number, request)
    }

    fn check(&mut self, request: &Request, response: &Response) -> Result<()> {
        if self.is_checked {
            obligations::count_request(
                obligations::Origin::Fixed,
                &request.method,
                &request.target,
                response.status.parse()?,
            );
        } else if !response.is_success() {
            return Err(format!("{} {}", response.status, String::from_utf8_lossy(&response.body)).into());
        }
        Ok(())
    }
}

/// The named arguments that no part has used yet.
pub struct NamedArguments(Vec<(String, String)>);

impl NamedArguments {
    pub fn take(&mut self, key: &str) -> Option<String> {
        self.0.iter().position(|(name, _)| name == key).map(|position| self.0.remove(position).1)
    }
}

impl ScriptPlayer {
    pub fn new(seed: u64, is_plain: bool) -> Result<ScriptPlayer> {
        let nodes = Rc::new(Nodes::new(seed));
        let mut http =
            HttpRunner::new(Port { host: nodes.host(DEV), nodes: nodes.clone(), number: HTTP, is_checked: true });
        if is_plain {
            nodes.start(DEV);
            nodes.sleep(Duration::from_secs(1));
            http.count_indexes_from_here(&[])?;
        } else {
            http.longest_body = usize::MAX;
        }
        let (calls, sessions, provider, token, variables, filter, saved) = Default::default();
        Ok(ScriptPlayer { calls, sessions, provider, http, nodes, is_plain, token, variables, filter, saved })
    }

    fn repetition(&mut self, command: &Command, repetition: usize) -> Result {
        let (mut words, mut named) = (Vec::new(), NamedArguments(Vec::new()));
        for (key, value) in command.args.iter().map(split) {
            let value =
                MacroScope { variables: &self.variables, repetition, item: 0 }.expand(&self.http.substitute(value)?);
            match key {
                None => words.push(value),
                Some("times") => {}
                Some(key) => named.0.push((key.into(), value)),
            }
        }
        let (filter, keep) = (self.filter.with(&mut named)?, named.take("keep"));
        let output = self.execute(&command.name, &Vec::from_iter(words.iter().map(String::as_str)), &mut named)?;
        if let Some((key, _)) = named.0.first() {
            return Err(format!("unknown argument {key}").into());
        }
        for (name, field) in keep.iter().flat_map(|keep| keep.split(',')).filter_map(|pair| pair.split_once(':')) {
            let body = String::from_utf8_lossy(&self.http.last_body);
            let found = Regex::new(&format!(r#"(?-u:\b){field}"?[:=] ?["']?([^"'&,}}\\ \n]+)"#))?.captures(&body);
            self.variables.insert(name.into(), found.ok_or_else(|| format!("no {field} in {body:.500}"))?[1].into());
        }
        Ok(filter.apply(&self.http.number_known_ids(output), &self.variables))
    }

    fn execute(&mut self, name: &str, words: &[&str], named: &mut NamedArguments) -> Result {
        let (nodes, host) = (self.nodes.clone(), self.http.target.host.clone());
        let token = named.take("token").unwrap_or_else(|| self.token.clone());
        let headers = Vec::from_iter((!token.is_empty()).then(|| format!("Authorization: Bearer {token}")));
        self.http.target.number = HTTP;
        match (name, words) {
            ("start", [node, settings @ ..]) => {
                self.http.target.host = nodes.host(node);
                self.http.target.host.configure(settings);
                nodes.start(node);
                let wait = named.take("wait").map(|seconds| seconds.parse()).transpose()?;
                nodes.sleep(wait.map_or(START, Duration::from_secs_f64));
            }
            ("stop", [node]) => {
                nodes.host(node).terminate.notify_one();
                nodes.sleep(START);
            }
            ("cut", [one, other]) => nodes.set_link(one, other, Link::Cut),
            ("heal", [one, other]) => nodes.set_link(one, other, Link::Open),
            ("pause", [seconds]) => host.machine.pause(Duration::from_secs_f64(seconds.parse()?)),
            ("clock", [seconds]) => host.machine.clock_offset.store(seconds.parse()?, Relaxed),
            ("memory", [mebibytes]) => host.machine.memory_used.store(mebibytes.parse::<u64>()? << 20, Relaxed),
            ("write", [path, text]) => nodes.wait(host.write(Path::new(path), text.as_bytes().into()))??,
            ("write", [path]) => nodes.wait(host.write(Path::new(path), self.http.last_body.clone()))??,
            ("settings", settings) => return nodes.wait(Box::pin(effect_of(&host, settings)))?,
            ("configure", [setting]) => host.configure(&[setting]),
            ("unconfigure", [text]) => host.unconfigure(text),
            ("at", [node]) => self.http.target.host = nodes.host(node),
            ("sleep", [seconds]) => nodes.sleep(Duration::from_secs_f64(seconds.parse()?)),
            ("token", [secret]) => self.token = secret.to_string(),
            ("let", [name, value]) => drop(self.variables.insert(name.to_string(), value.to_string())),
            ("jwt", [name, claims]) => drop(self.variables.insert(name.to_string(), provider::sign(claims)?)),
            ("hide", fields) => self.filter.hidden = fields.iter().map(|it| it.to_string()).collect(),
            ("base", []) => self.http.count_indexes_from_here(&headers)?,
            ("save", [name]) => drop(self.saved.insert(name.to_string(), self.http.last_body.clone())),
            ("serve", [path, status, body]) => self.provider.serve(&nodes, path, status, body)?,
            ("served", []) => return Ok(self.provider.take_requests()),
            ("file", [path]) => {
                self.http.last_body = nodes.wait(host.read(Path::new(path)))??;
                return Ok(String::from_utf8_lossy(&self.http.last_body).into());
            }
            ("command", [json]) => return self.submit(&host, json, named),
            ("dns", [name, kind]) => return dns::ask(&nodes, &host, name, kind, named),
            ("grpc", [path, messages @ ..]) => {
                let mut call = grpc::Call::open(&nodes, &host, path, &token)?;
                let name = named.take("as");
                let output = call.exchange(&nodes, messages, name.is_none());
                self.calls.extend(name.map(|name| (name, call)));
                return output;
            }
            ("stream", [name, messages @ ..]) => {
                return self.calls.get_mut(*name).ok_or("no such call")?.exchange(&nodes, messages, false);
            }
            ("word", [word]) => return Ok(io::read_to_string(nodes.send(&host, zookeeper::PORT, word.as_bytes())?)?),
            ("session", [name, timeout]) => {
                let (session, output) =
                    zookeeper::Session::open(&nodes, &host, timeout.parse()?, self.sessions.get(*name))?;
                self.sessions.insert(name.to_string(), session);
                return Ok(output);
            }
            ("zk", [name, request @ ..]) => {
                return self.sessions.get_mut(*name).ok_or("no such session")?.exchange(&nodes, request);
            }
            _ => return self.request(name, words, named, Options { headers, ..Options::default() }),
        }
        Ok(String::new())
    }

    fn request(&mut self, name: &str, words: &[&str], named: &mut NamedArguments, mut options: Options) -> Result {
        if named.take("etcd").is_some() || words.last().is_some_and(|path| path.starts_with("/v3")) {
            self.http.target.number = grpc::PORT;
        }
        if let Some(name) = named.take("saved") {
            options.body = self.saved.get(&name).ok_or("no such body")?.clone();
        }
        if let Some(json) = named.take("import") {
            options.body = codec::encode(&serde_json::from_str::<migration::MigrationChange>(&json)?)?;
        }
        named.0.drain(..).try_for_each(|(key, value)| options.set(&key, value))?;
        self.http.execute(name, words, &options)
    }

    /// Proposes a command as another server could, without the checks of a protocol.
    fn submit(&self, host: &Host, json: &str, named: &mut NamedArguments) -> Result {
        let mut command: state::Command = serde_json::from_str(json)?;
        while let Some(message) = named.take("message") {
            let expire = named.take("expire").map(|seconds| seconds.parse().map(Duration::from_secs)).transpose()?;
            command = command.annotated(AuthorStamp { message, ..AuthorStamp::default() }, expire)?;
        }
        let request = named.take("request").map(|json| serde_json::from_str(&json)).transpose()?;
        let store = host.store().ok_or("no server runs here")?;
        let submitted =
            host.world.enter(Box::pin(store.submit(WriteOrigin { request, ..WriteOrigin::default() }, &command)));
        Ok(match self.nodes.wait(submitted)?.map(|response| response.reply) {
            Ok(Ok(reply)) => format!("{reply:?}"),
            Ok(Err(Refusal::RolledBack(failed))) => {
                format!("RolledBack({:?})", Vec::from_iter(failed.iter().map(TxnFailure::from)))
            }
            Ok(Err(refusal)) if refusal.is_conflict() => format!("Folder(Conflict({:?}))", refusal.to_string()),
            Ok(Err(refusal)) => format!("Refused({:?})", refusal.to_string()),
            Err(error) => format!("error: {error}"),
        })
    }
}

/// The lines of the configuration that more settings would add or change, or why they are refused.
async fn effect_of(host: &Host, settings: &[&str]) -> Result {
    let (before, mut flags) = (format!("{:#?}", host.config().await?), host.flags.borrow().clone());
    flags.hcl.extend(settings.iter().map(|setting| setting.to_string()));
    let after = match Box::pin(Config::load(&host.world, &flags)).await {
        Ok(config) => format!("{config:#?}"),
        Err(error) => return Ok(format!("refused: {error}")),
    };
    let mut changed = Vec::from_iter(after.lines());
    for line in before.lines() {
        if let Some(position) = changed.iter().position(|other| *other == line) {
            changed.remove(position);
        }
    }
    Ok(Vec::from_iter(changed.into_iter().map(str::trim)).join(" "))
}

impl Runner for ScriptPlayer {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result {
        self.http.target.is_checked = !context.silent;
        let mut output = String::new();
        for repetition in 0..command.consume_args().parse_key("times")?.unwrap_or(1) {
            output =
                if self.is_plain { self.http.run(command, context)? } else { self.repetition(command, repetition)? };
        }
        self.nodes.sleep(PAUSE);
        Ok(output + &self.nodes.exits.take())
    }
}
