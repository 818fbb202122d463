//! etcd's users (A1): an administrator changes a permission or a password at one server, and the user meets the change at
//! once at any other. After a change with an unknown outcome, the client goes on with a new user.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use serde_json::{Value, json};

use super::{call, encode, of_servers, report};
use crate::node::NodeSetup;
use crate::rng::Rng;
use crate::trace;
use crate::workload::http::Reply;
use crate::workload::{Workload, WorkloadClient, WorkloadInfo};

/// Passwords with their hashes, which have the lowest cost.
const PASSWORDS: [(&str, &str); 2] = [
    ("first", "$2a$04$quoratequoratequorateeugKr0fkzChrzuWSiQvZqgR1HVMJ5wFa"),
    ("second", "$2a$04$quoratequoratequorateeisE7sYpGNp7P/xhdqitRSnvihzT2VMW"),
];
const TIMEOUT: Duration = Duration::from_secs(4);

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct EtcdUsers {
    clients: u32,
    checked: AtomicU64,
}

#[async_trait]
impl Workload for EtcdUsers {
    fn draw(seed: u64) -> Self {
        EtcdUsers { clients: Rng::named(seed, "etcd-users").chance(300).into(), ..EtcdUsers::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "log in as users of etcd, whose permissions and passwords change";
        WorkloadInfo { name: "etcd-users", letter: "eu", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which changes a user at one server, and tries it at another".into()
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.access
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.etcd = true;
    }

    async fn play(&self, client: WorkloadClient) {
        let mut client = of_servers(client);
        let mut number = 0;
        while client.goes_on() {
            number += 1;
            let name = format!("{}-{number}", client.player);
            // Faults end the life of a user early.
            let _ = self.use_user(&mut client, &name).await;
            client.switch_server();
            client.pause(300, 2_000).await;
        }
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("requests of etcd's users", self.checked.load(Ordering::Relaxed))]
    }
}

impl EtcdUsers {
    async fn use_user(&self, client: &mut WorkloadClient, name: &str) -> Result<(), String> {
        let began = trace::now();
        let key = encode(name);
        // Each call takes the fields that it knows.
        let mut fields = json!({"name": name, "user": name, "role": name, "key": key, "perm": {"permType": "READWRITE", "key": key}});
        for path in ["auth/user/add", "auth/role/add", "auth/user/grant"] {
            call(client, path, fields.clone()).await?;
        }
        let mut token = String::new();
        for (password, hash) in PASSWORDS {
            fields["hashedPassword"] = encode(hash).into();
            call(client, "auth/user/changepw", fields.clone()).await?;
            if !token.is_empty() {
                self.expect(client, &token, &fields, 401, began).await;
            }
            let login = call(client, "auth/authenticate", json!({"name": name, "password": password})).await?;
            token = login["token"].as_str().unwrap_or_default().into();
            for (path, status) in [("auth/role/grant", 200), ("auth/role/revoke", 403), ("auth/role/grant", 200)] {
                call(client, path, fields.clone()).await?;
                self.expect(client, &token, &fields, status, began).await;
            }
        }
        for (path, status) in [("auth/role/delete", 403), ("auth/user/delete", 401)] {
            call(client, path, fields.clone()).await?;
            self.expect(client, &token, &fields, status, began).await;
        }
        Ok(())
    }

    /// Reads or deletes the user's key at any server. The key never exists, so the other clients see no revision.
    async fn expect(&self, client: &mut WorkloadClient, token: &str, fields: &Value, wanted: u16, began: Duration) {
        client.switch_server();
        let path = if client.rng.chance(500) { "/v3/kv/range" } else { "/v3/kv/deleterange" };
        client.http.token = token.into();
        let reply = client.send(Method::POST, path, fields.to_string(), TIMEOUT).await;
        client.http.token.clear();
        let Reply::Response { status: status @ (200 | 401 | 403), .. } = reply else { return };
        self.checked.fetch_add(1, Ordering::Relaxed);
        if status != wanted && !client.shared.restored_since(began) {
            report(client, "A1", Err(format!("user {} gets {status} for {path}, and not {wanted}", fields["name"])));
        }
    }
}
