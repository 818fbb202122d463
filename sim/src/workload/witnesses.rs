//! A session whose end any client has seen is never renewed again (L22).
//!
//! A follower can apply the end of a session before the leader does, if the leader is busy with a heavy entry before it. The
//! leader then has a majority's confirmation, and a state in which the session still lives. It must wait for its own log.
//!
//! So each client sends a push, which is always heavy, and at the same moment ends its session: it destroys the session, or
//! deletes its lock. It waits at every server with a stale read. As soon as one of them shows the end, it sends a renewal
//! to each. The fault point `HeavyEntry` lets the servers fall far enough apart for that.

use std::pin::pin;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{Either, join, join_all, select, select_ok};
use hyper::Method;
use quorate_base::probe;
use serde_json::{Value, json};

use super::http::Reply;
use super::{Workload, WorkloadClient, WorkloadInfo};
use crate::node::NodeSetup;
use crate::rng::Rng;
use crate::trace;

/// The name of the workload.
pub const NAME: &str = "witnesses";
/// Longer than a heavy entry stalls.
const TIMEOUT: Duration = Duration::from_secs(3);

/// What the seed drew.
#[derive(Debug)]
pub struct WitnessesWorkload {
    /// Between two sessions, in milliseconds.
    longest_pause: u64,
}

#[async_trait]
impl Workload for WitnessesWorkload {
    fn draw(seed: u64) -> Self {
        WitnessesWorkload { longest_pause: Rng::named(seed, NAME).between(100, 500) }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "end a session behind a heavy entry, and renew it as soon as any server shows that it has ended";
        WorkloadInfo { name: NAME, letter: "wi", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        2
    }

    fn drawn(&self) -> String {
        format!("which pause for up to {} ms", self.longest_pause)
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.initial_servers > 1
    }

    async fn play(&self, client: WorkloadClient) {
        let servers = &client.nodes[..client.shared.setup.initial_servers];
        let [readers, renewers] = ["reader", "renewer"]
            .map(|role| Vec::from_iter(servers.iter().map(|server| client.beside(role, &[*server]))));
        let mut witness = Witness { pusher: client.beside("pusher", servers), readers, renewers, client };
        while witness.client.goes_on() {
            if witness.end_session().await.is_none() {
                witness.client.switch_server();
            }
            witness.client.pause(50, self.longest_pause).await;
        }
    }
}

/// One client with several connections, which stay open so that a renewal follows the news at once.
struct Witness {
    client: WorkloadClient,
    pusher: WorkloadClient,
    /// These two have a connection for each server.
    readers: Vec<WorkloadClient>,
    renewers: Vec<WorkloadClient>,
}

impl Witness {
    /// The life of one session. `None` if its end was not seen.
    async fn end_session(&mut self) -> Option<()> {
        let Witness { client, pusher, readers, renewers } = self;
        let began = trace::now();
        let body = json!({"Name": NAME, "TTL": "3s", "LockDelay": "0s", "Behavior": "delete", "NodeChecks": []});
        let id = client.put("/v1/session/create?exact", body).await.ok()?["ID"].as_str()?.to_owned();
        let renewal = format!("/v1/session/renew/{id}");
        let created = client.put(&renewal, Value::Null).await.ok()?[0]["CreateIndex"].as_u64()?;
        let (mut method, mut end) = (Method::PUT, format!("/v1/session/destroy/{id}"));
        if client.rng.chance(400) {
            (method, end) = (Method::DELETE, format!("/v1/kv/witnesses/{id}/lock"));
            client.put(&format!("{end}?acquire={id}"), Value::Null).await.ok()?;
        }

        let push = json!({"Set": [{"Key": "witnesses/pushed", "Flags": created}]});
        // At the same server and a little later, the end follows the push in the log.
        if pusher.http.server() != client.http.server() {
            pusher.http.switch_to(client.http.server());
        }
        let pushing = pusher.put("/v1/folder/content/witnesses/", push);
        let ending = async {
            client.pause(10, 40).await;
            client.call(method, &end, Value::Null).await
        };
        let renewing = async {
            select_ok(readers.iter_mut().map(|reader| Box::pin(await_end(reader, &id, created)))).await.ok()?;
            Some(join_all(renewers.iter_mut().map(|renewer| renewer.send(Method::PUT, &renewal, "", TIMEOUT))).await)
        };
        // A server that stalls responds to the two writes late, and the next session need not wait for that.
        let replies = match select(pin!(renewing), pin!(join(pushing, ending))).await {
            Either::Left((replies, _)) => replies?,
            Either::Right((_, renewing)) => renewing.await?,
        };
        probe!("a client renews a session whose end it has seen");
        let is_renewed = replies.iter().any(|reply| matches!(reply, Reply::Response { status: 200, .. }));
        if is_renewed && !client.shared.restored_since(began) {
            let sentence =
                format!("session {id} is renewed after a server has shown {} that it has ended", client.player);
            client.shared.contradict("L22", sentence);
        }
        Some(())
    }
}

/// Waits until this server's own state lacks a session that it has had.
async fn await_end(reader: &mut WorkloadClient, id: &str, created: u64) -> Result<(), ()> {
    let path = format!("/v1/session/info/{id}?stale&index={created}&wait=2s");
    match reader.send(Method::GET, &path, "", TIMEOUT).await {
        // A server that has not applied the creation yet has a lower index.
        Reply::Response { status: 200, index, body, .. } if index > created && &body[..] == b"[]" => Ok(()),
        _ => Err(()),
    }
}
