//! One policy for leases (G1), as a table: each case is a row, and each of the [`RECIPES`] is a column.
//!
//! A row lets something happen to the holders of all columns. Then [`expect_handover`] checks when their rivals win.

use std::time::Duration;

use futures_util::future::{Either, join_all, select};
use quorate_model::{ok, status, text};
use serde_json::json;

use crate::contender::{Contender, RECIPES, base64};
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, MANAGEMENT, THREE, Testbed};
use crate::zookeeper::TIMEOUT;
use crate::{Checked, ensure};

const SETTINGS: [&str; 3] = [DEFAULT_DENY, AGENT_TOKEN, "ports { etcd = 2379, zookeeper = 2181 }"];
const RULES: &str = r#"key_prefix "" { policy = "write" }
    session_prefix "" { policy = "write" }
    etcd_key_prefix "" { policy = "write" }
    znode_prefix "/" { policy = "write" }"#;
/// A quarter more than the time of a lease, and the pauses of a rival.
const SOON: Duration = Duration::from_secs(8);
/// A handshake without a token sees a delay end with the next entry, and the leader writes one each second.
const RESTORE_DELAY: Duration = Duration::from_secs(9);
const ELECTION: Duration = Duration::from_secs(4);
const RECOVERY_DELAY: Duration = Duration::from_secs(60);

/// What the holders do while their rivals wait.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Holders {
    Silent,
    Renewing,
}

type Columns<'a> = Vec<Contender<'a>>;

fn contenders<'a>(t: &'a Testbed, server: &'static str, token: &str) -> Columns<'a> {
    RECIPES.map(|recipe| Contender::new(t, recipe, server, token)).into()
}

/// Reports all columns that are wrong.
fn verdict(results: Vec<Checked>) -> Checked {
    let errors =
        RECIPES.iter().zip(results).filter_map(|(recipe, result)| Some(format!("{recipe:?}: {}", result.err()?)));
    let errors = Vec::from_iter(errors);
    ensure!(errors.is_empty(), "{}", errors.join("; "))
}

async fn each<'a>(columns: &mut Columns<'a>, step: impl AsyncFn(&mut Contender<'a>) -> Checked) -> Checked {
    verdict(join_all(columns.iter_mut().map(|contender| step(contender))).await)
}

async fn open<'a>(t: &'a Testbed, server: &'static str, token: &str) -> Checked<Columns<'a>> {
    let mut columns = contenders(t, server, token);
    each(&mut columns, async |contender| contender.open().await).await.map(|()| columns)
}

async fn lock(columns: &mut Columns<'_>) -> Checked {
    each(columns, async |contender| ensure!(contender.try_lock().await, "a free lock is not granted")).await
}

async fn renew(columns: &mut Columns<'_>) -> Checked {
    each(columns, async |contender| ensure!(contender.renew().await, "a renewal fails")).await
}

async fn hold<'a>(t: &'a Testbed, server: &'static str, token: &str) -> Checked<Columns<'a>> {
    let mut columns = open(t, server, token).await?;
    lock(&mut columns).await.map(|()| columns)
}

/// Each rival gets the lock within a time from now, but not before the whole lease of its holder has passed.
async fn expect_handover(
    t: &Testbed,
    holders: Columns<'_>,
    habit: Holders,
    rivals: Columns<'_>,
    within: Duration,
) -> Checked {
    let column = async |(mut holder, mut rival): (Contender<'_>, Contender<'_>)| {
        let deadline = t.now() + within;
        let pause = within / 40;
        let holding = async {
            while t.now() < deadline {
                if habit == Holders::Renewing {
                    holder.renew().await;
                }
                t.world.sleep(pause * 2).await;
            }
        };
        let is_granted = matches!(select(Box::pin(holding), Box::pin(rival.acquire(pause))).await, Either::Right(_));
        ensure!(is_granted && t.now() <= deadline, "the lock does not pass on within {within:?}")?;
        let life = t.now().since(holder.acknowledged);
        ensure!(life >= TIMEOUT, "the lock passes on {life:?} after the holder's last sign of life")
    };
    verdict(join_all(holders.into_iter().zip(rivals).map(column)).await)
}

/// Renewals keep a lock. The last one follows another so closely that a server may serve it alone, and then dies.
pub async fn lease_at_a_server_that_dies(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &SETTINGS).await?;
    let [leader, follower, _] = t.roles().await?;
    let mut holders = hold(t, follower, &t.at(leader).create_token(RULES).await?.0).await?;
    for pause in [2.0, 2.0, 2.0, 2.0, 0.45] {
        t.sleep(pause).await;
        renew(&mut holders).await?;
    }
    t.kill(follower).await;
    expect_handover(t, holders, Holders::Silent, contenders(t, leader, MANAGEMENT), SOON).await
}

pub async fn lease_of_a_client_that_dies(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &SETTINGS).await?;
    let mut holders = hold(t, "s1", MANAGEMENT).await?;
    t.sleep(0.4).await;
    renew(&mut holders).await?;
    holders.iter_mut().for_each(Contender::disconnect);
    expect_handover(t, holders, Holders::Silent, contenders(t, "s1", MANAGEMENT), SOON).await
}

pub async fn lease_under_a_new_leader(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &SETTINGS).await?;
    let [leader, follower, other] = t.roles().await?;
    let mut holders = hold(t, follower, MANAGEMENT).await?;
    t.sleep(4.0).await;
    renew(&mut holders).await?;
    t.kill(leader).await;
    expect_handover(t, holders, Holders::Silent, contenders(t, other, MANAGEMENT), ELECTION + SOON).await
}

pub async fn lease_closed_behind_requests(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &SETTINGS).await?;
    verdict(join_all(hold(t, "s2", MANAGEMENT).await?.into_iter().map(Contender::close)).await)?;
    t.sleep(0.5).await;
    hold(t, "s1", MANAGEMENT).await.map(drop)
}

pub async fn lease_of_a_deleted_token(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &SETTINGS).await?;
    let (token, target) = t.at("s1").create_token(RULES).await?;
    let holders = hold(t, "s1", &token).await?;
    t.at("s1").delete(&target).await?;
    expect_handover(t, holders, Holders::Renewing, contenders(t, "s1", MANAGEMENT), SOON).await
}

/// The holders come back on new connections, and present the token again and again.
pub async fn lease_of_a_token_deleted_in_an_outage(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &SETTINGS).await?;
    let (token, target) = t.at("s1").create_token(RULES).await?;
    let holders = hold(t, "s1", &token).await?;
    t.join("s1", &[]).await?;
    t.at("s1").delete(&target).await?;
    expect_handover(t, holders, Holders::Renewing, contenders(t, "s1", MANAGEMENT), SOON).await
}

pub async fn lease_without_its_permission(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &SETTINGS).await?;
    let admin = t.at("s1");
    let (token, target) = admin.create_token(RULES).await?;
    let holders = hold(t, "s1", &token).await?;
    let policy = format!("/v1/acl/policy/{}", text(&admin.get(&target).await?["Policies"][0]["ID"]));
    admin.put(&policy, json!({"Name": "reader", "Rules": RULES.replace("write", "read")})).await?;
    expect_handover(t, holders, Holders::Renewing, contenders(t, "s1", MANAGEMENT), SOON).await
}

/// First the backup has the leases without their locks, and then it has neither.
pub async fn lease_after_a_restore(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &SETTINGS).await?;
    let admin = t.at("s1");
    let empty = admin.backup().await?;
    for has_leases in [true, false] {
        let mut holders = open(t, "s1", MANAGEMENT).await?;
        let backup = if has_leases { admin.backup().await? } else { empty.clone() };
        lock(&mut holders).await?;
        admin.restore(&backup).await?;
        expect_handover(t, holders, Holders::Renewing, contenders(t, "s1", MANAGEMENT), RESTORE_DELAY).await?;
        t.world.sleep(SOON).await;
    }
    Ok(())
}

/// The rivals are the holders in the backup, and their leases are still alive.
async fn restore_former_holders(t: &Testbed, is_foreign: bool) -> Checked {
    t.bootstrap(&["s1"], &SETTINGS).await?;
    let mut former = hold(t, "s1", MANAGEMENT).await?;
    let backup = t.at("s1").backup().await?;
    each(&mut former, async |holder| holder.release().await).await?;
    let holders = hold(t, "s1", MANAGEMENT).await?;
    if is_foreign {
        t.destroy("s1").await;
        t.start("s1", &[&SETTINGS[..], &["bootstrap_expect = 1"]].concat()).await?;
        t.at("s1").soon(3.0, "GET /v1/acl/tokens", status(200)).await?;
    }
    t.at("s1").restore(&backup).await?;
    let within = if is_foreign { RECOVERY_DELAY + SOON } else { RESTORE_DELAY };
    expect_handover(t, holders, Holders::Renewing, former, within).await
}

pub async fn lease_that_followed_the_backup(t: &Testbed) -> Checked {
    restore_former_holders(t, false).await
}

pub async fn lease_of_a_lost_cluster(t: &Testbed) -> Checked {
    restore_former_holders(t, true).await
}

/// The survivor knows the leases, but not their locks.
pub async fn lease_after_a_recovery(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &SETTINGS).await?;
    let [leader, follower, survivor] = t.roles().await?;
    let mut holders = open(t, leader, MANAGEMENT).await?;
    t.sleep(0.5).await;
    t.kill(survivor).await;
    lock(&mut holders).await?;
    t.kill(leader).await;
    t.kill(follower).await;
    t.prepare_recovery(survivor).await;
    t.start(survivor, &[]).await?;
    holders.iter_mut().for_each(|holder| holder.server = survivor);
    expect_handover(t, holders, Holders::Renewing, contenders(t, survivor, MANAGEMENT), RECOVERY_DELAY + SOON).await
}

/// Kubernetes writes its events at once, and their leases of an hour prolong no delay. A call for a lock waits, and so
/// does the entry of an API server, which looks like a lock.
pub async fn kubernetes_after_a_rebuild(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &SETTINGS).await?;
    let client = t.at("s1");
    let grant = async |id: u64, ttl: u64| {
        client.expect("POST /v3/lease/grant", json!({"ID": id, "TTL": ttl}), status(200)).await
    };
    let create = async |key: &str, lease: u64, seconds: f64| {
        let key = base64(&format!("/registry/{key}"));
        let txn = json!({"compare": [{"key": key, "target": "MOD", "mod_revision": 0}],
            "success": [{"request_put": {"key": key, "lease": lease}}]});
        client.within(seconds, "POST /v3/kv/txn", txn, ok(json!({"succeeded": true}))).await
    };
    grant(1, 3_660).await.and(create("events/default/a", 1, 0.5).await)?;
    grant(2, 15).await.and(create("masterleases/a", 2, 0.5).await)?;
    let backup = client.backup().await?;
    t.destroy("s1").await;
    t.bootstrap(&["s1"], &SETTINGS).await?;
    client.restore(&backup).await?;
    create("events/default/b", 1, 0.5).await?;
    grant(3, 90).await?;
    let lock = client.timed("POST /v3/lock/lock", json!({"name": base64("job"), "lease": 3}));
    let (entry, (response, took)) = futures_util::future::join(create("masterleases/b", 3, 62.0), lock).await;
    entry?;
    ensure!(response.status == 200 && (59.0..62.0).contains(&took), "a lock gets {response:?} after {took} s")
}
