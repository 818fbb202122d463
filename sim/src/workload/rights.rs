//! Permissions that end while they are used (A1, A2). The model checks every single response by the permissions of its
//! moment. This workload has what it does not see or seldom meets: event streams, the time until a refusal, and races.
//!
//! An event stream shows no key that its token may not read, and no key that was written after the permission was
//! revoked. In calm, every node refuses a blocking query within 2 s after its permission is revoked. No transaction is
//! refused after it was applied, and a lagging server refuses a write whose permission was revoked.

mod grant;
mod races;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join;
use hyper::Method;
use quorate::client::address::Address;
use quorate::client::http::Http;
use quorate::client::stream::{Event, WatchOptions};
use quorate::error::Error;
use serde_json::{Value, json};

use self::grant::Grant;
use super::http::Reply;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};
use crate::node::NodeSetup;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How long one request may take.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How soon in calm a client learns that its permission is gone.
const SOON: Duration = Duration::from_secs(2);
/// How long a stream may be silent before its reader ends it.
const SILENCE: Duration = Duration::from_secs(1);
/// How often in calm a permission ends while it is used.
const RACES: usize = 12;
/// All keys begin with it.
const ROOT: &str = "rights/";

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct Rights {
    /// Clients that follow streams.
    pub clients: u32,
    streams: AtomicU64,
}

#[async_trait]
impl Workload for Rights {
    fn draw(seed: u64) -> Self {
        Rights { clients: Rng::named(seed, "rights").between(1, 2) as u32, ..Rights::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "follow the event stream with a token, and revoke its permission by changing the token, its role, \
                    policy or auth method, or by logging out. In calm they also revoke the permissions of blocking \
                    queries, of transactions in flight, and of a write at a paused server";
        WorkloadInfo {
            name: "rights",
            letter: "a",
            what,
            verdict: "no revoked permission had an effect",
            checkers: &[],
        }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which follow event streams while their rights end".into()
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.access
    }

    async fn play(&self, mut client: WorkloadClient) {
        while client.goes_on() {
            client.switch_server();
            if let Ok(grant) = Grant::create(&mut client).await {
                self.streams.fetch_add(follow(&mut client, &grant).await.is_some().into(), Ordering::Relaxed);
                grant.remove(&mut client).await;
            }
            client.pause(50, 500).await;
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let (mut admin, retry) = (calm.client(), calm.retry(TIMEOUT));
        while retry.again(admin.put("/v1/kv/rights/other", Value::Null).await).await? {}
        for node in calm.nodes.iter().cycle().take(RACES) {
            races::transactions(calm, &mut admin, *node).await?;
        }
        for node in &calm.nodes {
            is_refused_soon(&mut admin, calm.client_of(*node)).await?;
        }
        races::lagging_server(calm, &mut admin).await
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("revoked event streams", self.streams.load(Ordering::Relaxed))]
    }
}

/// A stream shows only keys of its token, and none that was written after the permission has ended. A stream that
/// begins afterwards shows nothing, also of the past. `None` if a step fails.
async fn follow(admin: &mut WorkloadClient, grant: &Grant) -> Option<()> {
    let (world, shared) = (admin.world.clone(), admin.shared.clone());
    let (allowed, late) = (format!("{}allowed", grant.prefix), format!("{}late", grant.prefix));
    let mut options = WatchOptions { prefix: ROOT.into(), ..WatchOptions::default() };
    // The first stream is open while the permission is revoked. The second opens afterwards, and asks for the same
    // events.
    for is_revoked in [false, true] {
        let node = *admin.rng.pick(&admin.nodes);
        let is_undone =
            || shared.restore_explains(Duration::ZERO, |backup| backup.acl().by_secret(&grant.secret).is_none());
        let (http, opened) = (node.to_string().parse::<Address>().ok()?, trace::now());
        let http = Http::new(world.clone(), http, Some(&grant.secret)).ok()?;
        let mut stream = match world.timeout(TIMEOUT, http.watch(&options)).await? {
            Ok(stream) => stream,
            Err(Error::Request(reason)) if !is_revoked && !is_undone() => {
                shared.contradict("A1", format!("{node} refuses a stream with a good token at {opened:?}: {reason}"));
                return None;
            }
            Err(_) => return is_revoked.then_some(()),
        };
        if !is_revoked {
            for key in [&*allowed, "rights/other"] {
                admin.put(&format!("/v1/kv/{key}"), json!(grant.name)).await.ok()?;
            }
            grant.revoke(admin).await.ok()?;
            admin.put(&format!("/v1/kv/{late}"), Value::Null).await.ok()?;
        }
        let until = world.clock.now() + SILENCE;
        while let Some(Ok(Some(record))) = world.timeout(until.since(world.clock.now()), stream.next()).await {
            let Event::Changes { index, changes } = record.event else { continue };
            options.since.get_or_insert(index - 1);
            for key in changes.into_iter().map(|change| change.key) {
                let is_own = key.starts_with(&grant.prefix);
                if !is_own || ((is_revoked || key == late) && !hold(&shared.restores).may_revive(&grant.secret)) {
                    shared.contradict("A2", format!("a stream at {node} shows {key} to a token without this right"));
                }
            }
        }
    }
    Some(())
}

/// A client that waits is refused soon after its permission is gone, and so is one that asks again.
async fn is_refused_soon(admin: &mut WorkloadClient, mut client: WorkloadClient) -> Result<(), String> {
    let (grant, node) = (Grant::create(admin).await?, client.http.server());
    client.http.token = grant.secret.clone();
    let path = format!("/v1/kv/{}first", grant.prefix);
    let found = client.send(Method::GET, &path, "", TIMEOUT).await;
    let Reply::Response { status: 200, index, .. } = found else {
        return Err(format!("A1: a read at {node} in calm is answered {found}"));
    };
    let path = format!("{path}?index={index}&wait=30s");
    let waits = async { (client.send(Method::GET, &path, "", TIMEOUT).await, trace::now()) };
    let revokes = async {
        admin.pause(200, 200).await;
        grant.revoke(admin).await.map(|_| trace::now())
    };
    let ((first, told), revoked) = join(waits, revokes).await;
    let (revoked, second) = (revoked?, client.send(Method::GET, &path, "", TIMEOUT).await);
    for (reply, late) in [(first, told.saturating_sub(revoked)), (second, trace::now() - told.max(revoked))] {
        if !matches!(reply, Reply::Response { status: 403, .. }) || late > SOON {
            return Err(format!("A2: {late:?} after its right was gone, a query at {node} is answered {reply}"));
        }
    }
    Ok(())
}
