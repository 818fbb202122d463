//! A client with a token, which repeats requests and commands until they succeed.

use std::net::SocketAddr;
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};

use super::{Agent, Response, request, retry, stderr, stdout, without_contexts};

pub struct Token {
    pub accessor: String,
    pub secret: String,
}

/// Sends requests and commands to one agent, with one token. It outlives restarts of the agent.
#[derive(Clone)]
pub struct Client {
    pub http: SocketAddr,
    token: String,
}

impl Client {
    pub fn new(http: SocketAddr, token: &str) -> Client {
        Client { http, token: token.into() }
    }

    /// With another token. An empty one stands for none.
    pub fn with(&self, token: &str) -> Client {
        Client::new(self.http, token)
    }

    /// At another agent.
    pub fn at(&self, agent: &Agent) -> Client {
        agent.client(&self.token)
    }

    /// Sends a request once. Without a response, the status is 0.
    pub fn send(&self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Response {
        request(self.http, method, path, &[("X-Consul-Token", &self.token)], body.as_ref()).unwrap_or_default()
    }

    /// Repeats a request until it succeeds, because elections and new links take a moment.
    #[track_caller]
    pub fn must(&self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Response {
        retry(&format!("{method} {path} at {}", self.http), || match self.send(method, path, &body) {
            response if response.status == 200 => Ok(response),
            response => Err(format!("{} {}", response.status, response.text())),
        })
    }

    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        self.must("GET", path, "").json()
    }

    /// Returns null for an empty response.
    #[track_caller]
    pub fn put(&self, path: &str, body: impl ToString) -> Value {
        serde_json::from_slice(&self.must("PUT", path, body.to_string()).body).unwrap_or_default()
    }

    /// The value of a key, or else the status of the response.
    pub fn value(&self, key: &str) -> String {
        let response = self.send("GET", &format!("/v1/kv/{key}?raw"), "");
        if response.status == 200 { response.text() } else { format!("status {}", response.status) }
    }

    /// The value of the first series that begins with this text.
    #[track_caller]
    pub fn metric(&self, series: &str) -> Option<f64> {
        let text = self.must("GET", "/v1/agent/metrics?format=prometheus", "").text();
        text.lines().find_map(|line| line.strip_prefix(series)?.rsplit(' ').next()?.parse().ok())
    }

    /// How much of a resource is charged to the agent's clients.
    #[track_caller]
    pub fn budget_used(&self, resource: &str) -> usize {
        self.metric(&format!("quorate_budget_used{{resource={resource:?}}}")).unwrap() as usize
    }

    /// The status of a write with this secret.
    pub fn write_status(&self, secret: &str) -> u16 {
        self.with(secret).send("PUT", "/v1/kv/probe", "").status
    }

    /// Creates a management token.
    #[track_caller]
    pub fn create_token(&self) -> Token {
        self.create_token_with(json!({"Policies": [{"Name": "global-management"}]}))
    }

    #[track_caller]
    pub fn create_token_with(&self, fields: Value) -> Token {
        let token = self.put("/v1/acl/token", fields);
        let [accessor, secret] = ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap().to_owned());
        Token { accessor, secret }
    }

    #[track_caller]
    pub fn delete_token(&self, token: &Token) {
        self.must("DELETE", &format!("/v1/acl/token/{}", token.accessor), "");
    }

    /// Sets the intention from `web` to a service.
    #[track_caller]
    pub fn intend(&self, destination: &str, action: &str) {
        let path = format!("/v1/connect/intentions/exact?source=web&destination={destination}");
        self.put(&path, json!({"Action": action}));
    }

    /// Whether `web` may connect to a service.
    #[track_caller]
    pub fn allows(&self, destination: &str) -> bool {
        self.get(&format!("/v1/connect/intentions/check?source=web&destination={destination}"))["Allowed"] == true
    }

    /// Creates a session that outlasts the test.
    #[track_caller]
    pub fn create_session(&self, query: &str) -> String {
        let body = json!({"TTL": "10m", "LockDelay": "0s", "NodeChecks": []});
        self.put(&format!("/v1/session/create{query}"), body)["ID"].as_str().unwrap().to_owned()
    }

    #[track_caller]
    pub fn backup(&self) -> Vec<u8> {
        self.must("GET", "/v1/snapshot", "").body
    }

    /// Also over data, such as the key that has shown a new cluster to be ready.
    #[track_caller]
    pub fn restore(&self, backup: &[u8]) {
        self.must("PUT", "/v1/snapshot?overwrite", backup);
    }

    /// Gives a command the address and the token.
    pub fn output_of(&self, command: &mut Command) -> Output {
        command.env("CONSUL_HTTP_ADDR", self.http.to_string()).env("CONSUL_HTTP_TOKEN", &self.token);
        command.stdin(Stdio::null()).output().unwrap()
    }

    /// Runs the program with these words. Returns its standard output, or after a failure all its output.
    pub fn run(&self, words: &str) -> Result<String, String> {
        let output = self.output_of(without_contexts().args(words.split_whitespace()));
        if output.status.success() { Ok(stdout(&output)) } else { Err(stdout(&output) + &stderr(&output)) }
    }

    /// Repeats a command until it succeeds.
    #[track_caller]
    pub fn must_run(&self, words: &str) -> String {
        retry(words, || self.run(words))
    }
}
