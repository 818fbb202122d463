//! Logins that race with the deletion of their auth method (A5).
//!
//! Each round has its own method. Once its deletion is acknowledged, no token of it exists, whichever server has verified
//! the login.

use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use futures_util::future::join;
use hyper::Method;
use serde_json::{Value, json};

use super::{About, Client, Workload};
use crate::node::Setup;
use crate::rng::Rng;
use crate::trace;

const KEY: &str = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAiojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w=\n-----END PUBLIC KEY-----";
/// Signed with that key. It has the claim `"job": "web"`, and never expires.
const JWT: &str = "eyJhbGciOiJFZERTQSJ9.\
    eyJuYmYiOjEsImV4cCI6OTAwMDAwMDAwMCwiam9iIjoid2ViIn0.kVA_ByILkwXTmSBYsqchku0_bu04TUmgBAvj3znYnYqVyhmKYt3z99e5rZskHiEEPr8IKPz3wtjTZlh5DpRGDA";

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct Logins {
    clients: u32,
    tokens: AtomicU64,
}

#[async_trait]
impl Workload for Logins {
    fn draw(seed: u64) -> Self {
        Logins { clients: Rng::named(seed, "logins").chance(400).into(), ..Logins::default() }
    }

    fn about(&self) -> About {
        let what = "log in with a JWT while its auth method is deleted";
        About { name: "logins", letter: "j", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which logs in with a JWT".into()
    }

    fn fits(&self, setup: &Setup) -> bool {
        setup.access
    }

    async fn play(&self, mut client: Client) {
        for number in 0.. {
            if !client.goes_on() {
                return;
            }
            client.turn();
            self.tokens.fetch_add(round(&mut client, number).await.unwrap_or_default().into(), Ordering::Relaxed);
            client.pause(300, 1_500).await;
        }
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("logins", self.tokens.load(Ordering::Relaxed))]
    }
}

/// Returns whether the login got a token.
async fn round(client: &mut Client, number: u32) -> Result<bool, String> {
    let (name, began) = (format!("jobs-{number}"), trace::now());
    let config = json!({"JWTValidationPubKeys": [KEY], "ClaimMappings": {"job": "job"}});
    client.put("/v1/acl/auth-method", json!({"Name": name, "Type": "jwt", "Config": config})).await?;
    let rule = json!({"AuthMethod": name, "BindType": "service", "BindName": "${value.job}"});
    client.put("/v1/acl/binding-rule", rule).await?;
    let mut job = client.beside("job", &client.nodes);
    let login = job.call(Method::POST, "/v1/acl/login", json!({"AuthMethod": name, "BearerToken": JWT}));
    let deletion = async {
        client.pause(0, 40).await;
        client.call(Method::DELETE, &format!("/v1/acl/auth-method/{name}"), Value::Null).await
    };
    let (token, deleted) = join(login, deletion).await;
    if let Some(token) = token.as_ref().ok().filter(|token| token["ServiceIdentities"][0]["ServiceName"] != "web") {
        client.shared.contradict("A5", format!("a login has got other rights than its rule binds: {token}"));
    }
    deleted?;
    let left: Vec<Value> = client.get(&format!("/v1/acl/tokens?authmethod={name}&consistent")).await?;
    if !left.is_empty() {
        client.shared.contradict_since(began, "A5", format!("a token has outlived its auth method: {left:?}"));
    }
    Ok(token.is_ok())
}
