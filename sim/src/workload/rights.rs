//! Rights: keepers give and take them while guests use them, through any node.
//!
//! Each keeper has some keys under a prefix, a policy for them, and a token at a time. It changes the rules of the policy, takes the
//! policy from the token and gives it back, deletes the token and makes a new one. Guests read, write, list, wait and follow the event
//! stream with these tokens. The ledger knows what a token allowed at which moment. So it can tell of each answer whether the token
//! allowed it after the request was sent, and of each refusal whether a right was missing (A1).
//!
//! Moments are numbered, and a value is the number of the moment at which it was sent. So whoever is shown a value must have had the
//! right to read it after that moment, however long the client has waited (A2). In calm, a client that waits must be refused soon after
//! it has lost its right.

mod ledger;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use quorate::client::address::Address;
use quorate::client::http::Http;
use quorate::client::stream::{Event, WatchOptions};
use quorate::error::Error;
use serde_json::{Value, json};
use uuid::Uuid;

use self::ledger::{Ledger, Level, MANAGER};
use super::http::Reply;
use super::registers::entries;
use super::{About, Calm, Client, Workload};
use crate::event;
use crate::node::Setup;
use crate::record::history::Outcome;
use crate::record::register::Kind;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How long one request may take: longer than a server takes to say that it does not know.
const PATIENCE: Duration = Duration::from_secs(20);
/// How long a query waits in calm: far longer than [`SOON`], so that only a change of rights ends it so soon.
const LONG: Duration = Duration::from_secs(30);
/// How soon in calm a client learns that its right is gone.
const SOON: Duration = Duration::from_secs(2);
/// How often in calm a token is deleted while it is used.
const RACES: usize = 12;
/// All keys begin with it.
const ROOT: &str = "rights/";
/// The keys of each keeper, behind its prefix. They are never deleted.
const KEYS: [&str; 2] = ["a", "b"];

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct Rights {
    /// Clients that give and take rights.
    pub keepers: u32,
    /// Clients that use them.
    pub guests: u32,
    ledger: Mutex<Ledger>,
}

#[async_trait]
impl Workload for Rights {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "rights");
        Rights {
            keepers: rng.between(1, 2) as u32,
            guests: rng.between(2, 4) as u32,
            ledger: Mutex::new(Ledger::new()),
        }
    }

    fn about(&self) -> About {
        let what = "give and take rights, and use them for reads, writes, lists, transactions, waits and streams";
        About { name: "rights", letter: "a", what, verdict: "no token exceeded its rights", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.keepers + self.guests
    }

    fn drawn(&self) -> String {
        "which use tokens while their rights change".into()
    }

    fn fits(&self, setup: &Setup) -> bool {
        setup.access
    }

    async fn play(&self, mut client: Client) {
        let nth = client.player.nth;
        if nth > self.keepers {
            return Guest::new(client, &self.ledger).play().await;
        }
        // A restore takes policies and tokens back to an unknown moment, so the keeper begins again.
        for life in 1.. {
            client.await_restores().await;
            let (shared, world, began) = (client.shared.clone(), client.world.clone(), trace::now());
            let mut keeper = Keeper::new(client, &self.ledger, &format!("{nth}-{life}"));
            let restored = async {
                while !shared.restored_since(began) {
                    world.sleep(Duration::from_millis(100)).await;
                }
            };
            tokio::select! {
                biased;
                () = restored => {}
                () = keeper.play() => return,
            }
            client = keeper.client;
        }
    }

    /// What was refused is not there. On every node, whoever waits learns soon that its right is gone, and so does whoever asks again.
    async fn audit(&self, calm: &Calm) -> Result<(), String> {
        if self.clients() == 0 {
            return Ok(());
        }
        // The keys come first: an empty list counts as a refusal, and the storm may have let no write through.
        let mut keeper = Keeper::new(calm.client(), &self.ledger, "calm");
        keeper.prepare().await;
        let since = hold(&self.ledger).now();
        Guest::new(calm.client(), &self.ledger).list(MANAGER, ROOT, since).await?;
        for node in calm.nodes.iter().cycle().take(RACES) {
            race(calm, &mut keeper, *node).await.map_err(|why| format!("A1: {why}"))?;
        }
        for node in &calm.nodes {
            let mut client = calm.client();
            client.http.turn_to(*node);
            client.http.token = keeper.give().await;
            let path = format!("/v1/kv/{}{}", keeper.prefix, KEYS[0]);
            let found = client.send(Method::GET, &path, "", PATIENCE).await;
            let Reply::Answer { status: 200, index, .. } = found else {
                return Err(format!("A1: a read at {node} in calm is answered {found:?}"));
            };
            let path = format!("{path}?index={index}&wait={}s", LONG.as_secs());
            let waits = async {
                let reply = client.send(Method::GET, &path, "", LONG * 2).await;
                (reply, trace::now())
            };
            let takes = async {
                calm.world.sleep(Duration::from_millis(200)).await;
                keeper.take().await;
                trace::now()
            };
            let ((first, told), taken) = tokio::join!(waits, takes);
            let second = client.send(Method::GET, &path, "", LONG * 2).await;
            let answers = [(first, told.saturating_sub(taken)), (second, trace::now().saturating_sub(told.max(taken)))];
            for (reply, late) in answers {
                if !matches!(reply, Reply::Answer { status: 403, .. }) || late > SOON {
                    let text = format!("{late:?} after its right was gone, a client that waits at {node} is answered");
                    return Err(format!("A2: {text} {reply:?}"));
                }
            }
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let Ledger { changes, allowed, refused, .. } = &*hold(&self.ledger);
        vec![("changes of rights", *changes), ("uses allowed", *allowed), ("uses refused", *refused)]
    }
}

/// A token is deleted while guests use it for transactions at this node. The node may apply a transaction and the
/// deletion in one step. It must not refuse a transaction that it has applied.
async fn race(calm: &Calm, keeper: &mut Keeper<'_>, node: SocketAddr) -> Result<(), String> {
    keeper.give().await;
    let Some((_, token)) = keeper.token else { return Ok(()) };
    let (ledger, keys) = (keeper.ledger, KEYS.map(|key| format!("{}{key}", keeper.prefix)));
    let writes = || async {
        let mut guest = Guest::new(calm.client(), ledger);
        guest.client.http.turn_to(node);
        for _ in 0..3 {
            guest.transact(token, &keys[0], &keys[1]).await?;
        }
        Ok::<(), String>(())
    };
    let (first, second, third, ()) = tokio::join!(writes(), writes(), writes(), keeper.delete());
    first.and(second).and(third)?;
    let since = hold(ledger).now();
    Guest::new(calm.client(), ledger).list(MANAGER, ROOT, since).await
}

/// A client that uses tokens.
struct Guest<'a> {
    client: Client,
    ledger: &'a Mutex<Ledger>,
    /// The index of each key when it was last read.
    indexes: BTreeMap<String, u64>,
}

impl<'a> Guest<'a> {
    fn new(client: Client, ledger: &'a Mutex<Ledger>) -> Self {
        Guest { client, ledger, indexes: BTreeMap::new() }
    }

    async fn play(mut self) {
        self.client.turn();
        while self.client.goes_on() {
            let chosen = hold(self.ledger).choose(&mut self.client.rng);
            let Some((token, prefix, born)) = chosen else {
                self.client.pause(50, 200).await;
                continue;
            };
            if let Err(sentence) = self.visit(token, &prefix).await {
                self.client.shared.contradict_since(born, "A1", format!("{}: {sentence}", self.client.player));
            }
            if self.client.rng.chance(200) {
                self.client.turn();
            }
            self.client.pause(1, 60).await;
        }
    }

    async fn visit(&mut self, token: usize, prefix: &str) -> Result<(), String> {
        let places = if self.client.rng.chance(500) { [0, 1] } else { [1, 0] };
        let [key, other] = places.map(|place| format!("{prefix}{}", KEYS[place]));
        let since = hold(self.ledger).now();
        match self.client.rng.below(10) {
            0 => {
                let whole = self.client.rng.chance(500);
                self.list(token, if whole { ROOT } else { prefix }, since).await
            }
            1 => self.transact(token, &key, &other).await,
            2 => self.follow(token, &key, since).await,
            3 => self.look_at_token(token, &key, since).await,
            4..=6 => self.write(token, &key).await,
            _ => self.read(token, &key, since).await,
        }
    }

    /// Sends a request with a token. The status, the index and the body, if there is an answer.
    async fn ask(&mut self, token: usize, method: Method, path: &str, body: String) -> Option<(u16, u64, Vec<u8>)> {
        self.client.http.token = hold(self.ledger).tokens[token].secret.clone();
        let reply = self.client.send(method, path, body, PATIENCE).await;
        event!("used", "token {token} {path} {reply:?}");
        hold(self.ledger).horizon = hold(&self.client.shared.restores).horizon();
        match reply {
            Reply::Answer { status, index, body, .. } => Some((status, index, body.into())),
            _ => {
                self.client.turn();
                None
            }
        }
    }

    async fn read(&mut self, token: usize, key: &str, since: u64) -> Result<(), String> {
        let rng = &mut self.client.rng;
        let query = match self.indexes.get(key) {
            Some(index) if rng.chance(600) => format!("index={index}&wait={}ms", rng.between(100, 3_000)),
            _ => (*rng.pick(&["", "consistent", "stale"])).into(),
        };
        let answer = self.ask(token, Method::GET, &format!("/v1/kv/{key}?{query}"), String::new()).await;
        // A server that is behind has old rights with its old keys.
        let since = if query == "stale" { 0 } else { since };
        let mut ledger = hold(self.ledger);
        match answer {
            Some((200, index, body)) => {
                self.indexes.insert(key.into(), index);
                entries(&body).iter().try_for_each(|entry| ledger.shows(token, &entry.key, &entry.value, since))
            }
            Some((403 | 404, ..)) => ledger.refuses(token, key, Level::Read, since),
            _ => Ok(()),
        }
    }

    async fn write(&mut self, token: usize, key: &str) -> Result<(), String> {
        let value = hold(self.ledger).send(token);
        let answer = self.ask(token, Method::PUT, &format!("/v1/kv/{key}"), value.to_string()).await;
        match answer {
            Some((200, ..)) => hold(self.ledger).allows(token, key, Level::Write, value),
            Some((403, ..)) => hold(self.ledger).refuses_write(token, key, value),
            _ => Ok(()),
        }
    }

    /// Lists all keys under a prefix, of which the token may show some.
    async fn list(&mut self, token: usize, prefix: &str, since: u64) -> Result<(), String> {
        let answer = self.ask(token, Method::GET, &format!("/v1/kv/{prefix}?recurse"), String::new()).await;
        let Some((status @ (200 | 403 | 404), _, body)) = answer else { return Ok(()) };
        let listed = if status == 200 { entries(&body) } else { Vec::new() };
        let mut ledger = hold(self.ledger);
        let own = ledger.tokens[token].prefix.clone();
        if !listed.iter().any(|entry| entry.key.starts_with(&own)) {
            ledger.refuses(token, &own, Level::Read, since)?;
        }
        listed.iter().try_for_each(|entry| ledger.shows(token, &entry.key, &entry.value, since))
    }

    /// Writes one key and reads the other.
    async fn transact(&mut self, token: usize, key: &str, other: &str) -> Result<(), String> {
        let value = hold(self.ledger).send(token);
        let body = json!([
            {"KV": {"Verb": "set", "Key": key, "Value": STANDARD.encode(value.to_string())}},
            {"KV": {"Verb": "get", "Key": other}},
        ]);
        let answer = self.ask(token, Method::PUT, "/v1/txn", body.to_string()).await;
        let mut ledger = hold(self.ledger);
        match answer {
            Some((200, _, body)) => {
                ledger.allows(token, key, Level::Write, value)?;
                let results = entries(&body);
                if !results.iter().any(|entry| entry.key == other) {
                    ledger.refuses(token, other, Level::Read, value)?;
                }
                results.iter().try_for_each(|entry| ledger.shows(token, &entry.key, &entry.value, value))
            }
            Some((403 | 409, ..)) => ledger.refuses_write(token, key, value),
            _ => Ok(()),
        }
    }

    async fn look_at_token(&mut self, token: usize, key: &str, since: u64) -> Result<(), String> {
        match self.ask(token, Method::GET, "/v1/acl/token/self", String::new()).await {
            Some((200, ..)) => hold(self.ledger).allows(token, key, Level::Nothing, since),
            Some((403, ..)) => hold(self.ledger).refuses(token, key, Level::Nothing, since),
            _ => Ok(()),
        }
    }

    /// Follows the event stream for a while, with the product's own client.
    async fn follow(&mut self, token: usize, key: &str, since: u64) -> Result<(), String> {
        let Client { world, rng, nodes, shared, .. } = &mut self.client;
        let secret = hold(self.ledger).tokens[token].secret.clone();
        let Ok(address) = rng.pick(nodes).to_string().parse::<Address>() else { return Ok(()) };
        let Ok(http) = Http::new(world.clone(), address, Some(&*secret).filter(|secret| !secret.is_empty())) else {
            return Ok(());
        };
        let begin = self.indexes.get(key).copied().filter(|_| rng.chance(500));
        let options = WatchOptions { prefix: ROOT.into(), since: begin, ..WatchOptions::default() };
        let mut stream = match world.timeout(PATIENCE, http.watch(&options)).await {
            Some(Ok(stream)) => stream,
            Some(Err(Error::Request(why))) => {
                event!("used", "token {token} has no stream: {why}");
                return hold(self.ledger).refuses(token, key, Level::Nothing, since);
            }
            _ => return Ok(()),
        };
        let until = world.clock.now() + Duration::from_millis(rng.between(200, 5_000));
        while world.clock.now() < until {
            let left = until.since(world.clock.now());
            let Some(Ok(Some(record))) = world.timeout(left, stream.next()).await else { break };
            let Event::Changes { index, changes } = record.event else { continue };
            event!("used", "token {token} is told of {} changes at {index}", changes.len());
            for pair in changes.into_iter().filter_map(|change| change.entry) {
                hold(self.ledger).horizon = hold(&shared.restores).horizon();
                hold(self.ledger).shows(token, &pair.key, &pair.value, since)?;
            }
        }
        Ok(())
    }
}

/// A client that gives and takes rights.
struct Keeper<'a> {
    client: Client,
    ledger: &'a Mutex<Ledger>,
    prefix: String,
    /// The name and the id of its policy.
    policy: (String, String),
    /// What the policy allows.
    allows: Level,
    /// The accessor id of its token, and the place in the ledger.
    token: Option<(String, usize)>,
    /// Whether the token has the policy.
    linked: bool,
    /// Of a thousand changes that were certainly not made, so many are not tried again.
    doubts: u64,
    born: Duration,
    incarnation: Uuid,
    requests: u64,
}

impl<'a> Keeper<'a> {
    fn new(mut client: Client, ledger: &'a Mutex<Ledger>, name: &str) -> Self {
        client.turn();
        let incarnation = client.world.entropy.uuid();
        let (prefix, policy) = (format!("{ROOT}{name}/"), (format!("keeper-{name}"), String::new()));
        let (allows, token, linked) = (Level::Write, None, false);
        Keeper {
            client,
            ledger,
            prefix,
            policy,
            allows,
            token,
            linked,
            doubts: 0,
            born: trace::now(),
            incarnation,
            requests: 0,
        }
    }

    async fn play(&mut self) {
        self.doubts = 500;
        self.prepare().await;
        while self.client.goes_on() {
            self.act().await;
            self.client.pause(20, 800).await;
        }
    }

    /// Makes the keys and the policy.
    async fn prepare(&mut self) {
        for key in KEYS {
            let path = format!("/v1/kv/{}{key}", self.prefix);
            loop {
                let value = hold(self.ledger).send(MANAGER);
                if self.call(Method::PUT, &path, value.to_string()).await.is_some() {
                    break;
                }
            }
        }
        let by_name = format!("/v1/acl/policy/name/{}", self.policy.0);
        while self.policy.1.is_empty() {
            self.call(Method::PUT, "/v1/acl/policy", self.rules(self.allows)).await;
            let found = self.call(Method::GET, &by_name, String::new()).await.unwrap_or_default();
            self.policy.1 = found["ID"].as_str().unwrap_or_default().into();
        }
    }

    /// Sends a request once. After a failure it pauses and turns to another node.
    async fn call(&mut self, method: Method, path: &str, body: String) -> Option<Value> {
        if let Reply::Answer { status: 200, body, .. } = self.client.send(method, path, body, PATIENCE).await {
            return Some(serde_json::from_slice(&body).unwrap_or_default());
        }
        self.client.turn();
        self.client.pause(10, 300).await;
        None
    }

    fn rules(&self, level: Level) -> String {
        let (name, prefix) = (&self.policy.0, &self.prefix);
        let rules = match level {
            Level::Read => format!("key_prefix \"{prefix}\" {{ policy = \"read\" }}"),
            Level::Write => format!("key_prefix \"{prefix}\" {{ policy = \"write\" }}"),
            Level::Unknown | Level::Nothing => String::new(),
        };
        json!({"Name": name, "Rules": rules}).to_string()
    }

    async fn act(&mut self) {
        match self.client.rng.below(5) {
            _ if self.token.is_none() => self.issue().await,
            0 => self.delete().await,
            1 => self.link(!self.linked).await,
            _ => {
                let levels = [Level::Nothing, Level::Read, Level::Write].into_iter();
                let others: Vec<Level> = levels.filter(|level| *level != self.allows).collect();
                let level = *self.client.rng.pick(&others);
                self.rule(level).await;
            }
        }
    }

    /// Makes sure that there is a token that can read; its secret.
    async fn give(&mut self) -> String {
        if self.allows < Level::Read {
            self.rule(Level::Read).await;
        }
        if self.token.is_none() {
            self.issue().await;
        }
        if !self.linked {
            self.link(true).await;
        }
        let secret = |(_, token): &(String, usize)| hold(self.ledger).tokens[*token].secret.clone();
        self.token.as_ref().map(secret).unwrap_or_default()
    }

    /// Takes the right to read, in one of three ways.
    async fn take(&mut self) {
        match self.client.rng.below(3) {
            0 => self.delete().await,
            1 => self.link(false).await,
            _ => self.rule(Level::Nothing).await,
        }
    }

    async fn issue(&mut self) {
        let [accessor, secret] = [(); 2].map(|()| self.client.world.entropy.uuid().to_string());
        let token = hold(self.ledger).issue(secret.clone(), &self.prefix, self.born);
        let body = json!({"AccessorID": accessor, "SecretID": secret, "Policies": [{"ID": self.policy.1}]});
        if self.change(Some(token), self.allows, Method::PUT, "/v1/acl/token", body.to_string()).await {
            (self.token, self.linked) = (Some((accessor, token)), true);
        }
    }

    async fn delete(&mut self) {
        let Some((accessor, token)) = self.token.clone() else { return };
        let path = format!("/v1/acl/token/{accessor}");
        if self.change(Some(token), Level::Unknown, Method::DELETE, &path, String::new()).await {
            (self.token, self.linked) = (None, false);
        }
    }

    /// Gives the policy to the token, or takes it.
    async fn link(&mut self, linked: bool) {
        let Some((accessor, token)) = self.token.clone() else { return };
        let policies = if linked { json!([{"ID": self.policy.1}]) } else { json!([]) };
        let (path, body) = (format!("/v1/acl/token/{accessor}"), json!({"Policies": policies}).to_string());
        let level = if linked { self.allows } else { Level::Nothing };
        if self.change(Some(token), level, Method::PUT, &path, body).await {
            self.linked = linked;
        }
    }

    /// Changes the rules of the policy.
    async fn rule(&mut self, level: Level) {
        let path = format!("/v1/acl/policy/{}", self.policy.1);
        // A token without the policy does not notice.
        let token = self.token.as_ref().filter(|_| self.linked).map(|(_, token)| *token);
        if self.change(token, level, Method::PUT, &path, self.rules(level)).await {
            self.allows = level;
        }
    }

    /// Makes a change, however often it must be sent. Sometimes it believes a server that says that nothing was done.
    async fn change(&mut self, token: Option<usize>, level: Level, method: Method, path: &str, body: String) -> bool {
        if let Some(token) = token {
            hold(self.ledger).begin(token, level);
        }
        self.requests += 1;
        let id = format!("{}/{}/{}", self.incarnation, self.requests, self.requests);
        let mut undone = true;
        let done = loop {
            let reply = self.client.http.send(method.clone(), path, Some(&id), body.clone(), PATIENCE).await;
            event!("keeper", "{method} {path} {body} {reply:?}");
            if matches!(reply, Reply::Answer { status: 200, .. }) {
                break true;
            }
            // No copy may have been done, also not an earlier one.
            undone &= Kind::Key.written(&reply) == Outcome::Failed;
            if undone && self.client.rng.chance(self.doubts) {
                break false;
            }
            self.client.turn();
            self.client.pause(10, 300).await;
        };
        if let Some(token) = token {
            hold(self.ledger).end(token, done);
        }
        done
    }
}
