//! Requests to one node, and what their responses must be: now, soon, or for some time.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use quorate_model::{Connection, ExpectedResponse, HttpResponse, Request, ok, status, text};
use serde_json::{Value, json};

use crate::testbed::{MANAGEMENT, Testbed, ip};
use crate::{Checked, ensure};

const TIMEOUT: Duration = Duration::from_secs(120);
/// Between two polls, in seconds.
const POLL: f64 = 0.25;

/// A *line* is a method and a target, such as `GET /v1/kv/a`. A client has the token [`MANAGEMENT`] at first.
#[derive(Clone)]
pub struct Client<'a> {
    testbed: &'a Testbed,
    node: &'static str,
    /// The headers of its requests.
    template: Request,
}

impl<'a> Client<'a> {
    pub fn new(testbed: &'a Testbed, node: &'static str) -> Self {
        Client { testbed, node, template: Request::default() }.with(MANAGEMENT)
    }

    pub fn with(&self, token: &str) -> Self {
        let mut client = self.clone();
        client.template.token = token.into();
        client
    }

    pub fn cache_control(&self, value: &str) -> Self {
        let mut client = self.clone();
        client.template.cache_control = Some(value.into());
        client
    }

    pub fn request_id(&self, id: &str) -> Self {
        let mut client = self.clone();
        client.template.request_id = Some(id.into());
        client
    }

    fn exchange(&self, line: &str, body: Value, archive: Bytes) -> LocalBoxFuture<'a, (HttpResponse, Bytes)> {
        let (method, target) = line.split_once(' ').expect("a line has two words");
        let mut request = self.template.clone();
        request.method = ["GET", "PUT", "POST", "DELETE"].into_iter().find(|known| *known == method).unwrap();
        (request.name, request.body, request.archive) = (target.into(), body, archive);
        let (world, ports) =
            (self.testbed.world.clone(), [8500, 2379].map(|port| SocketAddr::new(ip(self.node), port)));
        Box::pin(async move { Connection::new(world).send(ports, &request, TIMEOUT).await.unwrap_or_default() })
    }

    /// A string is sent as its bytes. The status is 0 if no response comes.
    pub async fn send(&self, line: &str, body: Value) -> HttpResponse {
        self.exchange(line, body, Bytes::new()).await.0
    }

    /// The same, with the seconds that it took.
    pub async fn timed(&self, line: &str, body: Value) -> (HttpResponse, f64) {
        let sent = self.testbed.now();
        (self.send(line, body).await, self.testbed.now().since(sent).as_secs_f64())
    }

    fn evaluate(&self, line: &str, response: HttpResponse, expected: &ExpectedResponse) -> Checked<Value> {
        let (node, ExpectedResponse { status, body, .. }, now) =
            (self.node, expected, self.testbed.now().0 / 1_000_000);
        let (wanted, found) = (body.as_ref().map(Value::to_string).unwrap_or_default(), response.body.to_string());
        let reason = format!(
            "at {now} ms, {node} answers {line} with {} {found:.3000}\n  not {status} {wanted:.900}",
            response.status
        );
        if expected.explains(&response) { Ok(response.body) } else { Err(reason) }
    }

    pub async fn expect(&self, line: &str, body: Value, expected: ExpectedResponse) -> Checked<Value> {
        self.evaluate(line, self.send(line, body).await, &expected)
    }

    /// The response must also come within so many seconds.
    pub async fn within(&self, seconds: f64, line: &str, body: Value, expected: ExpectedResponse) -> Checked<Value> {
        let (response, took) = self.timed(line, body).await;
        ensure!(took <= seconds, "{} takes {took} s for {line}", self.node)?;
        self.evaluate(line, response, &expected)
    }

    /// The request is refused with a text that contains these words.
    pub async fn refuses(&self, line: &str, body: Value, words: &str) -> Checked {
        let HttpResponse { status, body, .. } = self.send(line, body).await;
        let is_refused = status >= 400 && body.to_string().contains(words);
        ensure!(
            is_refused,
            "{} answers {line} with {status} {:.900}, and not with {words:?}",
            self.node,
            body.to_string()
        )
    }

    pub async fn get(&self, target: &str) -> Checked<Value> {
        self.expect(&format!("GET {target}"), Value::Null, status(200)).await
    }

    pub async fn get_bytes(&self, target: &str) -> (HttpResponse, Bytes) {
        self.exchange(&format!("GET {target}"), Value::Null, Bytes::new()).await
    }

    pub async fn put(&self, target: &str, body: Value) -> Checked<Value> {
        self.expect(&format!("PUT {target}"), body, status(200)).await
    }

    pub async fn delete(&self, target: &str) -> Checked<Value> {
        self.expect(&format!("DELETE {target}"), Value::Null, status(200)).await
    }

    /// Creates something, and returns its id.
    pub async fn create(&self, target: &str, body: Value) -> Checked<String> {
        Ok(text(&self.put(target, body).await?["ID"]).into())
    }

    pub async fn shows(&self, target: &str, pattern: Value) -> Checked<Value> {
        self.expect(&format!("GET {target}"), Value::Null, ok(pattern)).await
    }

    pub async fn index(&self, target: &str) -> u64 {
        self.send(&format!("GET {target}"), Value::Null).await.index.unwrap_or_default()
    }

    /// Repeats a request until it has this response.
    pub async fn soon(&self, seconds: f64, line: &str, expected: ExpectedResponse) -> Checked<Value> {
        let deadline = self.testbed.now() + Duration::from_secs_f64(seconds);
        let pause = Duration::from_secs_f64(POLL.max(seconds / 40.0));
        loop {
            match self.expect(line, Value::Null, expected.clone()).await {
                Err(_) if self.testbed.now() < deadline => self.testbed.world.sleep(pause).await,
                Ok(_) if self.testbed.now() > deadline + pause * 2 => {
                    return Err(format!("{} takes more than {seconds} s for {line}", self.node));
                }
                outcome => return outcome.map_err(|reason| format!("after {seconds} s, {reason}")),
            }
        }
    }

    /// A request has this response all the time.
    pub async fn stays(&self, seconds: f64, line: &str, expected: ExpectedResponse) -> Checked {
        let end = self.testbed.now() + Duration::from_secs_f64(seconds);
        while self.testbed.now() < end {
            self.expect(line, Value::Null, expected.clone()).await?;
            self.testbed.sleep(POLL.max(seconds / 40.0)).await;
        }
        Ok(())
    }

    /// Creates a token with a policy of its own. Returns its secret, and the target that deletes it.
    pub async fn create_token(&self, rules: &str) -> Checked<(String, String)> {
        let name = format!("policy-{}", self.testbed.world.entropy.u64());
        let policy = self.create("/v1/acl/policy", json!({"Name": name, "Rules": rules})).await?;
        let token = self.put("/v1/acl/token", json!({"Policies": [{"ID": policy}]})).await?;
        Ok((text(&token["SecretID"]).into(), format!("/v1/acl/token/{}", text(&token["AccessorID"]))))
    }

    /// Adds about so many bytes to the log, and none to the state.
    pub async fn grow_log(&self, bytes: usize) -> Checked {
        self.expect("PUT /v1/kv/filler?cas=1", "x".repeat(bytes).into(), ok(false)).await.map(drop)
    }

    pub async fn backup(&self) -> Checked<Bytes> {
        let (response, archive) = self.exchange("GET /v1/snapshot", Value::Null, Bytes::new()).await;
        self.evaluate("GET /v1/snapshot", response, &status(200)).map(|_| archive)
    }

    pub async fn try_restore(&self, archive: &Bytes) -> HttpResponse {
        self.exchange("PUT /v1/snapshot", Value::Null, archive.clone()).await.0
    }

    pub async fn restore(&self, archive: &Bytes) -> Checked {
        self.evaluate("PUT /v1/snapshot", self.try_restore(archive).await, &status(200)).map(drop)
    }

    /// Returns the report, if the query requests it.
    pub async fn restore_with(&self, query: &str, archive: &Bytes) -> Checked<Value> {
        let line = &format!("PUT /v1/snapshot?{query}");
        self.evaluate(line, self.exchange(line, Value::Null, archive.clone()).await.0, &status(200))
    }

    /// The sum of all series of a metric. A name with labels selects one.
    pub async fn metric(&self, name: &str) -> Checked<f64> {
        let all = self.get("/v1/agent/metrics?format=prometheus").await?;
        let series =
            text(&all).lines().filter(|line| line.strip_prefix(name).is_some_and(|rest| rest.starts_with([' ', '{'])));
        Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
    }
}
