//! The client that writes the facts, and gives and revokes the tokens of their readers.

use std::sync::Mutex;
use std::time::Duration;

use hyper::Method;
use serde_json::{Value, json};

use super::facts::{Change, Fact, Ledger, NAME, Token};
use crate::trace;
use crate::workload::Client;
use crate::workload::http::Reply;
use crate::world::hold;

const PATIENCE: Duration = Duration::from_secs(4);
const RULES: &str = r#"
    acl = "read"
    key_prefix "answers/" { policy = "read" }
    node "answers" { policy = "read" }
    service "answers" { policy = "read" }
    session "answers" { policy = "read" }
    query "answers" { policy = "read" }
"#;

pub struct Writer<'a> {
    pub client: Client,
    pub ledger: &'a Mutex<Ledger>,
}

impl Writer<'_> {
    /// Changes something, and pauses for up to so many milliseconds.
    pub async fn step(&mut self, pause: u64) {
        let facts = Fact::all(self.client.shared.setup.access);
        let complete = hold(self.ledger).complete.filter(|it| !self.client.shared.restored_since(it.sent));
        let done = match complete {
            None => self.write_all(facts).await,
            Some(_) if facts.contains(&Fact::Role) && self.client.rng.chance(300) => self.replace_token().await,
            Some(_) => {
                let fact = *self.client.rng.pick(facts);
                self.write(fact).await
            }
        };
        if done.is_err() {
            self.client.turn();
        }
        self.client.pause(10, if complete.is_some() { pause } else { 200 }).await;
    }

    async fn write_all(&mut self, facts: &[Fact]) -> Result<(), String> {
        self.client.await_restores().await;
        let sent = trace::now();
        for fact in facts {
            self.write(*fact).await?;
        }
        hold(self.ledger).complete = Some(Change { sent, done: Some(trace::now()) });
        if facts.contains(&Fact::Role) { self.replace_token().await } else { Ok(()) }
    }

    async fn write(&mut self, fact: Fact) -> Result<(), String> {
        let version = hold(self.ledger).writes.len();
        let (method, path, body) = self.request(fact, version).await?;
        let older = if fact == Fact::Session { self.ids("/v1/session/node/answers").await? } else { Vec::new() };
        hold(self.ledger).writes.push((fact, Change { sent: trace::now(), done: None }));
        let body = body.as_str().map_or_else(|| body.to_string(), String::from);
        let Reply::Answer { status: 200, .. } = self.client.send(method, &path, body, PATIENCE).await else {
            return Err(format!("{fact:?} is not written"));
        };
        hold(self.ledger).writes[version].1.done = Some(trace::now());
        for id in older {
            self.client.put(&format!("/v1/session/destroy/{id}"), Value::Null).await?;
        }
        Ok(())
    }

    /// The request that writes a version. A text is the body as it is.
    async fn request(&mut self, fact: Fact, version: usize) -> Result<(Method, String, Value), String> {
        let marker = fact.marker(version);
        let register = |part: &str, value: Value| {
            let body = json!({"Node": NAME, "Address": "10.9.8.5", "SkipNodeUpdate": fact != Fact::Node, part: value});
            (Method::PUT, "/v1/catalog/register".into(), body)
        };
        Ok(match fact {
            Fact::Node => register("NodeMeta", json!({"version": marker})),
            // DNS shows the port.
            Fact::Service => register("Service", json!({"Service": NAME, "Tags": [marker], "Port": version})),
            Fact::Check => {
                register("Check", json!({"Name": NAME, "ServiceID": NAME, "Status": "passing", "Output": marker}))
            }
            Fact::Key => (Method::PUT, "/v1/kv/answers/key".into(), marker.into()),
            Fact::Session => {
                (Method::PUT, "/v1/session/create".into(), json!({"Name": marker, "Node": NAME, "Checks": []}))
            }
            Fact::Query => {
                let (path, exists) = self.path_of("/v1/query", "/v1/query").await?;
                let body = json!({"Name": NAME, "Service": {"Service": NAME, "Tags": [format!("!{marker}")]}});
                (if exists { Method::PUT } else { Method::POST }, path, body)
            }
            Fact::Policy => {
                let (path, _) = self.path_of("/v1/acl/policies", "/v1/acl/policy").await?;
                (Method::PUT, path, json!({"Name": NAME, "Description": marker, "Rules": RULES}))
            }
            Fact::Role => {
                let (path, _) = self.path_of("/v1/acl/roles", "/v1/acl/role").await?;
                (Method::PUT, path, json!({"Name": NAME, "Description": marker, "Policies": [{"Name": NAME}]}))
            }
        })
    }

    /// The ids of our rows in a list.
    async fn ids(&mut self, list: &str) -> Result<Vec<String>, String> {
        let rows: Vec<Value> = self.client.get(list).await?;
        let ours = rows.iter().filter(|row| row["Name"] == NAME || row["Node"] == NAME);
        Ok(ours.filter_map(|row| row["ID"].as_str().map(String::from)).collect())
    }

    /// The path that changes our row, or else the one that creates it; and whether the row exists.
    async fn path_of(&mut self, list: &str, base: &str) -> Result<(String, bool), String> {
        Ok(self.ids(list).await?.pop().map_or((base.into(), false), |id| (format!("{base}/{id}"), true)))
    }

    /// Creates a token, and deletes the one before it or takes its rights away.
    async fn replace_token(&mut self) -> Result<(), String> {
        let [accessor, secret] = [(); 2].map(|()| self.client.world.entropy.uuid().to_string());
        let (by, sent) = (*self.client.rng.pick(&["Policies", "Roles"]), trace::now());
        self.client
            .put("/v1/acl/token", json!({"AccessorID": accessor, "SecretID": secret, by: [{"Name": NAME}]}))
            .await?;
        let (old, path) = {
            let tokens = &mut hold(self.ledger).tokens;
            tokens.push(Token { secret, accessor, created: Change { sent, done: Some(trace::now()) }, revoked: None });
            let Some(old) = tokens.len().checked_sub(2) else { return Ok(()) };
            tokens[old].revoked = Some(Change { sent: trace::now(), done: None });
            (old, format!("/v1/acl/token/{}", tokens[old].accessor))
        };
        match self.client.rng.chance(500) {
            true => self.client.call(Method::DELETE, &path, Value::Null).await?,
            false => self.client.put(&path, json!({"Policies": [], "Roles": []})).await?,
        };
        hold(self.ledger).tokens[old].revoked.iter_mut().for_each(|revoked| revoked.done = Some(trace::now()));
        Ok(())
    }
}
