//! Models of the features that one client can have for itself, such as the certificate authority.
//!
//! That client sends one request after the other, so it needs no log to know their order. Each file draws requests, keeps
//! what they must have done, and compares every response at once. A new feature needs a file, and a line in
//! [`Serial::run`].
//!
//! These models run in `cargo test --test one_node` and in `cargo sim --scenario model`. The directory also has the
//! boundary cases of limits, permissions and the quota.

mod authority;
mod drafts;
mod edge_cases;
mod elections;
mod erase;
mod limits;
mod mesh;
mod operator;
mod permissions;
mod quota;
mod request_ids;
mod rollouts;
mod tokens;
mod zookeeper;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_node::world::World;
use serde_json::{Value, json};

use crate::choose::Choose;
use crate::connection::Connection;
use crate::expected::{ExpectedResponse, status};
use crate::obligations::{self, Origin};
use crate::request::{HttpResponse, ModelSetup, Request, text};
use crate::violation::Violation;

const TIMEOUT: Duration = Duration::from_secs(5);
/// The sessions, leases and waits of the generated requests have ended after this time.
const QUIET: Duration = Duration::from_secs(12);

/// The error is the first response that the model does not explain.
type Checked<T = ()> = Result<T, String>;

pub struct Serial {
    world: World,
    setup: ModelSetup,
    /// Those of Consul's API and of etcd's.
    addresses: [SocketAddr; 2],
    connection: Connection,
    /// The last response with an index to each request.
    indexed: BTreeMap<String, HttpResponse>,
    /// Of the requests of the current model.
    origin: Origin,
}

impl Choose for Serial {
    fn below(&self, bound: u64) -> u64 {
        self.world.entropy.below(bound)
    }
}

impl Serial {
    pub fn new(world: World, setup: ModelSetup, addresses: [SocketAddr; 2]) -> Serial {
        let connection = Connection::new(world.clone());
        Serial { world, setup, addresses, connection, indexed: BTreeMap::new(), origin: Origin::Random }
    }

    /// Runs all models on a server without faults and without other clients. Returns what they do not explain.
    pub async fn run(mut self, zookeeper: SocketAddr) -> Vec<String> {
        self.world.sleep(QUIET).await;
        let mut outcomes = Vec::from([
            Box::pin(authority::run(&mut self)).await,
            Box::pin(drafts::run(&mut self)).await,
            Box::pin(elections::run(&mut self)).await,
            Box::pin(erase::run(&mut self)).await,
            Box::pin(mesh::run(&mut self)).await,
            Box::pin(operator::run(&mut self)).await,
            Box::pin(rollouts::run(&mut self)).await,
            Box::pin(request_ids::run(&mut self)).await,
        ]);
        self.origin = Origin::Fixed;
        outcomes.extend([
            Box::pin(edge_cases::run(&mut self)).await,
            Box::pin(zookeeper::limits::run(&mut self, zookeeper)).await,
        ]);
        if self.setup.management.is_some() {
            outcomes.extend([Box::pin(permissions::run(&mut self)).await, Box::pin(tokens::run(&mut self)).await]);
        }
        outcomes.extend([Box::pin(quota::run(&mut self)).await, Box::pin(limits::run(&mut self)).await]);
        outcomes.into_iter().filter_map(Result::err).collect()
    }

    /// A request with all permissions. `line` has its method and its target.
    fn request(&self, line: &str, body: Value) -> Request {
        let (method, target) = line.split_once(' ').expect("a line has two words");
        let method =
            ["GET", "PUT", "POST", "DELETE"].into_iter().find(|known| *known == method).expect("it is a method");
        let token = self.setup.management.clone().unwrap_or_default();
        Request { method, name: target.into(), body, token, ..Request::default() }
    }

    /// The status is 0 if no response comes.
    async fn send(&mut self, request: &Request) -> HttpResponse {
        self.connection.send(self.addresses, request, TIMEOUT).await.map(|(response, _)| response).unwrap_or_default()
    }

    /// Returns the body. A response that has changed must also have a higher index (R4).
    async fn evaluate(&mut self, request: &Request, expected: &ExpectedResponse) -> Checked<Value> {
        let (response, name) = (self.send(request).await, request.to_string());
        if !expected.explains(&response) {
            return Err(
                Violation::mismatch("a request gets the wrong response", request, expected, &response).to_string()
            );
        }
        obligations::count_request(self.origin, request.method, &request.target(), response.status);
        let is_indexed = request.method == "GET" && response.index.is_some() && !name.contains("at=");
        match is_indexed.then(|| self.indexed.insert(name.clone(), response.clone())).flatten() {
            Some(old)
                if old.index >= response.index
                    && without_heartbeats(&old.body) != without_heartbeats(&response.body) =>
            {
                let violation = Violation::new("R4", "a response changes, and its index does not rise");
                Err(violation.exchange(request, old, &response).to_string())
            }
            _ => Ok(response.body),
        }
    }

    async fn expect(&mut self, line: &str, body: Value, expected: ExpectedResponse) -> Checked<Value> {
        self.evaluate(&self.request(line, body), &expected).await
    }

    /// A request that must succeed.
    async fn call(&mut self, line: &str, body: Value) -> Checked<Value> {
        self.expect(line, body, status(200)).await
    }

    /// Creates a token with these rules, and returns its secret.
    async fn create_token(&mut self, rules: String) -> Checked<String> {
        let name = format!("serial-{}", self.below(u64::MAX));
        let policy = self.call("PUT /v1/acl/policy", json!({"Name": name, "Rules": rules})).await?;
        let token = self.call("PUT /v1/acl/token", json!({"Policies": [{"ID": policy["ID"]}]})).await?;
        Ok(text(&token["SecretID"]).into())
    }
}

/// A host that only repeats its report renews the report's time, and takes no revision.
fn without_heartbeats(body: &Value) -> Value {
    let mut body = body.clone();
    let hosts = body.get_mut("Hosts").and_then(Value::as_array_mut).into_iter().flatten();
    hosts.filter_map(Value::as_object_mut).for_each(|host| drop(host.remove("Time")));
    body
}

/// One error for all rows of a table that are wrong.
fn all(wrong: Vec<String>) -> Checked {
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n")) }
}
