//! A client that wants a lock, by any protocol and recipe. `leases.rs` treats them all alike.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::future::{join, join_all};
use quorate_model::{number, status, text};
use quorate_node::world::Instant;
use quorate_node::zookeeper::wire::opcode;
use serde_json::{Value, json};

use crate::Checked;
use crate::client::Client;
use crate::testbed::Testbed;
use crate::zookeeper::{EPHEMERAL, Session, TIMEOUT};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recipe {
    Consul,
    EtcdLock,
    EtcdElection,
    /// The oldest key of a directory wins, as in `etcdctl lock`, `etcdctl elect` and the package `concurrency`.
    EtcdQueue,
    /// Whoever creates one key wins, and later recognizes it by its value, as in Patroni.
    EtcdKey,
    ZooKeeper,
}

use Recipe::{Consul, EtcdElection, EtcdKey, EtcdLock, EtcdQueue, ZooKeeper};

pub const RECIPES: [Recipe; 6] = [Consul, EtcdLock, EtcdElection, EtcdQueue, EtcdKey, ZooKeeper];

pub fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

/// Its lease lasts for [`TIMEOUT`].
pub struct Contender<'a> {
    testbed: &'a Testbed,
    recipe: Recipe,
    pub server: &'static str,
    token: String,
    name: String,
    /// The id of Consul's session, or of etcd's lease.
    id: Value,
    session: Option<Session<'a>>,
    /// When it has sent the last sign of life that was acknowledged.
    pub acknowledged: Instant,
}

impl<'a> Contender<'a> {
    pub fn new(testbed: &'a Testbed, recipe: Recipe, server: &'static str, token: &str) -> Self {
        let name = testbed.world.entropy.u64().to_string();
        Contender {
            testbed,
            recipe,
            server,
            token: token.into(),
            name,
            id: Value::Null,
            session: None,
            acknowledged: Instant(0),
        }
    }

    fn client(&self) -> Client<'a> {
        self.testbed.at(self.server).with(&self.token)
    }

    async fn etcd(&self, call: &str, body: Value) -> Checked<Value> {
        self.client().expect(&format!("POST /v3/{call}"), body, status(200)).await
    }

    fn session(&mut self) -> Checked<&mut Session<'a>> {
        self.session.as_mut().ok_or("it has no session".into())
    }

    fn etcd_key(&self) -> String {
        match self.recipe {
            EtcdKey => base64("service/leader"),
            recipe => base64(&format!("{recipe:?}/{:x}", number(&self.id))),
        }
    }

    /// Begins a new lease.
    pub async fn open(&mut self) -> Checked {
        self.acknowledged = self.testbed.now();
        match self.recipe {
            Consul => {
                let body = json!({"TTL": format!("{TIMEOUT:?}"), "LockDelay": "0s", "NodeChecks": []});
                self.id = self.client().create("/v1/session/create?exact", body).await?.into();
            }
            ZooKeeper => {
                self.session.insert(Session::open(self.testbed, self.server, None).await?).log_in(&self.token).await?
            }
            _ => self.id = self.etcd("lease/grant", json!({"TTL": TIMEOUT.as_secs()})).await?["ID"].clone(),
        }
        Ok(())
    }

    pub async fn renew(&mut self) -> bool {
        let sent = self.testbed.now();
        let is_renewed = match self.recipe {
            Consul => self.client().put(&format!("/v1/session/renew/{}", text(&self.id)), Value::Null).await.is_ok(),
            ZooKeeper => self.ping().await.is_ok(),
            _ => self
                .etcd("lease/keepalive", json!({"ID": self.id}))
                .await
                .is_ok_and(|it| number(&it["result"]["TTL"]) > 0),
        };
        if is_renewed {
            self.acknowledged = sent;
        }
        is_renewed
    }

    /// Like a real client, it resumes its session whenever the connection has ended.
    async fn ping(&mut self) -> Checked {
        if self.session()?.call(opcode::PING, |out| out).await.is_some() {
            return Ok(());
        }
        let hello = self.session()?.hello.clone();
        let mut resumed = Session::open(self.testbed, self.server, Some(&hello)).await?;
        resumed.log_in(&self.token).await?;
        self.session = Some(resumed);
        Ok(())
    }

    /// Gives up in time for the next renewal.
    pub async fn try_lock(&mut self) -> bool {
        self.testbed.world.timeout(TIMEOUT / 3, self.lock()).await == Some(Ok(true))
    }

    async fn lock(&mut self) -> Checked<bool> {
        if self.id.is_null() && self.session.is_none() {
            return Err("it has no lease".into());
        }
        let request = json!({"name": base64(&format!("{:?}", self.recipe)), "lease": self.id});
        let key = self.etcd_key();
        let put = json!({"request_put": {"key": key, "value": base64(&self.name), "lease": self.id}});
        let is_missing = json!({"key": key, "target": "CREATE", "create_revision": 0});
        match self.recipe {
            Consul => {
                Ok(self.client().put(&format!("/v1/kv/lock?acquire={}", text(&self.id)), Value::Null).await? == true)
            }
            EtcdLock => self.etcd("lock/lock", request).await.map(|_| true),
            EtcdElection => self.etcd("election/campaign", request).await.map(|_| true),
            EtcdQueue => {
                let first = json!({"request_range": {"key": base64("EtcdQueue/"), "range_end": base64("EtcdQueue0"),
                    "sort_target": "CREATE", "sort_order": "ASCEND", "limit": 1}});
                let own = json!({"request_range": {"key": key}});
                let txn = json!({"compare": [is_missing], "success": [put, first], "failure": [own, first]});
                Ok(self.etcd("kv/txn", txn).await?["responses"][1]["response_range"]["kvs"][0]["key"] == key)
            }
            EtcdKey => {
                let is_own = json!({"key": key, "target": "VALUE", "value": base64(&self.name)});
                let create = json!({"request_txn": {"compare": [is_missing], "success": [put]}});
                let done =
                    self.etcd("kv/txn", json!({"compare": [is_own], "success": [put], "failure": [create]})).await?;
                Ok(done["succeeded"] == true || done["responses"][0]["response_txn"]["succeeded"] == true)
            }
            ZooKeeper => self.session()?.create(0, "/lock", EPHEMERAL).await.map(|()| true),
        }
    }

    /// Tries until it has the lock, with a new lease whenever its own is not renewed.
    pub async fn acquire(&mut self, pause: Duration) {
        while !self.try_lock().await {
            self.testbed.world.sleep(pause).await;
            if !self.renew().await {
                // ZooKeeper's port opens no session during a delay.
                let _ = self.open().await;
            }
        }
    }

    /// Gives up the lock, and keeps the lease.
    pub async fn release(&mut self) -> Checked {
        match self.recipe {
            Consul => {
                self.client().put(&format!("/v1/kv/lock?release={}", text(&self.id)), Value::Null).await.map(drop)
            }
            ZooKeeper => self.session()?.expect(0, opcode::DELETE, |out| out.bytes("/lock").int(-1)).await.map(drop),
            _ => self.etcd("kv/deleterange", json!({"key": self.etcd_key()})).await.map(drop),
        }
    }

    /// Only ZooKeeper's clients keep a connection.
    pub fn disconnect(&mut self) {
        self.session = None;
    }

    /// Ends its lease while other requests are under way. ZooKeeper's client does not wait for any reply.
    pub async fn close(mut self) -> Checked {
        let client = self.client();
        match self.recipe {
            Consul => {
                let writes = join_all([(); 3].map(|()| client.put("/v1/kv/other", Value::Null)));
                let destroy = format!("/v1/session/destroy/{}", text(&self.id));
                join(writes, client.put(&destroy, Value::Null)).await.1?;
                // The end of an exact session only revokes its lock.
                client.put(&format!("/v1/kv/lock?release={}", text(&self.id)), Value::Null).await.map(drop)
            }
            ZooKeeper => {
                let connection = &mut self.session()?.client;
                for _ in 0..3 {
                    connection.queue(1, opcode::SET_DATA, |out| out.bytes("/").bytes("").int(-1));
                    connection.queue(1, opcode::GET_DATA, |out| out.bytes("/").flag(false));
                }
                connection.queue(1, opcode::CLOSE_SESSION, |out| out);
                connection.flush().await.map_err(|error| error.to_string())
            }
            _ => {
                let writes = join_all([(); 3].map(|()| self.etcd("kv/put", json!({"key": base64("other")}))));
                join(writes, self.etcd("lease/revoke", json!({"ID": self.id}))).await.1.map(drop)
            }
        }
    }
}
