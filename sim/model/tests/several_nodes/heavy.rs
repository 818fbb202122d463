//! An entry that takes longer to apply than a lease lasts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_model::status;
use quorate_node::world::Entropy;
use serde_json::{Value, json};

use crate::contender::{Contender, RECIPES};
use crate::forward::STABLE;
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, MANAGEMENT, THREE, Testbed};
use crate::{Checked, ensure};

const APPLY_TIME: Duration = Duration::from_secs(9);

/// Makes heavy entries slow while the flag is set.
struct SlowApply(Arc<dyn Entropy>, Arc<AtomicBool>);

impl Entropy for SlowApply {
    fn fill(&self, buffer: &mut [u8]) {
        self.0.fill(buffer);
    }

    fn computation_time(&self) -> Duration {
        if self.1.load(Relaxed) { APPLY_TIME } else { Duration::ZERO }
    }
}

/// Returns the leader and a follower.
async fn bootstrap(t: &Testbed) -> Checked<[&'static str; 2]> {
    let is_slow = Arc::<AtomicBool>::default();
    for server in THREE {
        t.change_world(server, |world| world.entropy = Arc::new(SlowApply(world.entropy.clone(), is_slow.clone())));
    }
    let settings = "ports { etcd = 2379, zookeeper = 2181 }";
    t.bootstrap(&THREE, &[STABLE, DEFAULT_DENY, AGENT_TOKEN, settings]).await?;
    let [leader, follower, _] = t.roles().await?;
    let keys = Vec::from_iter((0..2_000).map(|number| json!({"Key": format!("a/{number}"), "Value": "YQ=="})));
    t.at(leader).put("/v1/folder/content/a/", json!({"Set": keys})).await?;
    t.sleep(6.0).await;
    is_slow.store(true, Relaxed);
    Ok([leader, follower])
}

async fn after<T>(t: &Testbed, seconds: f64, then: impl Future<Output = T>) -> T {
    t.sleep(seconds).await;
    then.await
}

/// Deletes the keys. That must cause no election, and no server may lag.
async fn beside_deletion(t: &Testbed, server: &'static str, meanwhile: impl Future<Output = Checked>) -> Checked {
    let term = t.at(server).metric("quorate_raft_term").await?;
    let client = t.at(server);
    let deletion = client.timed("DELETE /v1/kv/a/?recurse", Value::Null);
    let ((response, seconds), checked) = join(deletion, after(t, 0.2, Box::pin(meanwhile))).await;
    checked?;
    ensure!(response.status == 200 && seconds >= APPLY_TIME.as_secs_f64(), "{} after {seconds} s", response.status)?;
    let slow = client.metric(r#"quorate_raft_lag_cause{cause="slow_writes"}"#).await?;
    ensure!(slow + client.metric("quorate_raft_lags").await? == 0.0, "the server lags")?;
    ensure!(t.at(server).metric("quorate_raft_term").await? == term, "there was an election")
}

pub async fn renewals_beside_a_heavy_entry(t: &Testbed) -> Checked {
    let [_, follower] = bootstrap(t).await?;
    let mut holders = RECIPES.map(|recipe| Contender::new(t, recipe, follower, MANAGEMENT));
    for holder in &mut holders {
        holder.open().await?;
    }
    let renewing = async {
        for _ in 0..8 {
            t.sleep(1.5).await;
            let renewed = t.world.timeout(APPLY_TIME / 20, join_all(holders.iter_mut().map(Contender::renew))).await;
            ensure!(renewed == Some(vec![true; RECIPES.len()]), "the renewals of {RECIPES:?} give {renewed:?}")?;
        }
        Ok(())
    };
    beside_deletion(t, follower, renewing).await
}

/// The end of a session is committed and not applied, when its renewal arrives.
pub async fn lease_ends_behind_a_heavy_entry(t: &Testbed) -> Checked {
    let [leader, _] = bootstrap(t).await?;
    let client = t.at(leader);
    let id = client.create("/v1/session/create", json!({"TTL": "60s"})).await?;
    let renew = format!("PUT /v1/session/renew/{id}");
    let ending = async {
        client.expect(&renew, Value::Null, status(200)).await?;
        let renewal = after(t, 1.0, client.expect(&renew, Value::Null, status(404)));
        let (destroyed, refused) = join(client.put(&format!("/v1/session/destroy/{id}"), Value::Null), renewal).await;
        destroyed.and(refused).map(drop)
    };
    beside_deletion(t, leader, ending).await
}

/// A transaction would end the session, but is rolled back. The renewal waits for it beyond the end of the lease.
pub async fn renewal_that_waits_for_a_heavy_entry(t: &Testbed) -> Checked {
    let [leader, _] = bootstrap(t).await?;
    let client = t.at(leader);
    let id = client.create("/v1/session/create?exact", json!({"TTL": "6s"})).await?;
    let renew = format!("PUT /v1/session/renew/{id}");
    let txn = json!([{"Session": {"Verb": "delete", "Session": {"ID": id}}}, {"KV": {"Verb": "get", "Key": "none"}}]);
    let waiting = async {
        let renewal = after(t, 3.0, client.timed(&renew, Value::Null));
        let (rolled_back, (response, seconds)) = join(client.expect("PUT /v1/txn", txn, status(409)), renewal).await;
        rolled_back?;
        ensure!(response.status == 200 && seconds > 3.0, "the renewal gets {} after {seconds} s", response.status)
    };
    beside_deletion(t, leader, waiting).await
}
