//! Lets requests race with each change of permissions (A1, A2, A5).
//!
//! After any write to a token, a role, a policy or an auth method, the next requests use a token that depends on that
//! row. They do so once while the write is under way, and again just after its acknowledgement.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::request::{Request, list, text};

/// How many requests follow a change.
const RACERS: usize = 3;

#[derive(Default)]
pub struct Races {
    /// The accessor and the secret of each token, the newest last.
    tokens: Vec<(String, String)>,
    /// The ids of the policies, roles and auth methods that each token or role depends on.
    links: BTreeMap<String, Vec<String>>,
    /// The secrets for the next requests.
    racers: Vec<String>,
}

impl Races {
    /// Call it for each drawn request.
    pub fn begin(&mut self, request: &Request) {
        if !is_change(request) {
            return;
        }
        let is_concerned = |(accessor, secret): &&(String, String)| match request.route {
            "/v1/acl/logout" => *secret == request.token,
            _ => self.depends(accessor, &request.name),
        };
        if let Some((_, secret)) = self.tokens.iter().rfind(is_concerned) {
            self.racers = vec![secret.clone(); RACERS];
        }
    }

    /// Call it for each successful request, with the body of its response.
    pub fn learn(&mut self, request: &Request, row: &Value) {
        if !is_change(request) {
            return;
        }
        self.begin(request);
        let Some(id) = row["AccessorID"].as_str().or(row["ID"].as_str()) else { return };
        let links = list(&row["Policies"]).iter().chain(list(&row["Roles"])).map(|link| text(&link["ID"]));
        let known = self.links.insert(id.into(), links.chain(row["AuthMethod"].as_str()).map(String::from).collect());
        if let Some(secret) = row["SecretID"].as_str().filter(|_| known.is_none()) {
            self.tokens.push((id.into(), secret.into()));
            self.racers.push(secret.into());
        }
    }

    /// The secret that the next request should use.
    pub fn next_racer(&mut self) -> Option<String> {
        self.racers.pop()
    }

    fn depends(&self, id: &str, on: &str) -> bool {
        id == on || self.links.get(id).into_iter().flatten().any(|link| self.depends(link, on))
    }
}

fn is_change(request: &Request) -> bool {
    request.route.starts_with("/v1/acl/") && request.tag.is_some()
}
