//! In calm, the operator promotes a secondary datacenter or rebuilds a lost one, as `docs/operate/datacenters.md` and
//! `docs/operate/recovery.md` say. No last copy is erased on the way, and afterwards all copies follow their sources (D3, D4).
//!
//! - The operator promotes dc2, and then dc1 again. After a promotion, a denying intention and the deletion of a token
//!   hold in all datacenters, and no secret is lost.
//! - Or the operator rebuilds one of them, empty or from its backup. A rebuild without data erases no replica of its
//!   keys and tokens, even if the replicating datacenter restores a backup. Replication resumes once the source has
//!   restored its backup, or with `replication.overwrite`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use quorate_base::probe;
use serde_json::{Value, json};

use super::copies::{create_token, version, works};
use super::{DatacentersWorkload, HOME, SOON, connect};
use crate::event;
use crate::node::{ConfigEdit, MANAGEMENT, SimNode};
use crate::rng::Rng;
use crate::workload::backups::{restore_into, save};
use crate::workload::{CalmCluster, MachineAction, WorkloadClient};
use crate::world::{hold, traps};

/// The datacenter whose keys dc1 copies.
const SECOND: &str = "dc2";
/// Several attempts of a replica to follow its source.
const ATTEMPTS: Duration = Duration::from_secs(4);

/// The rules of a replication token, beside that for `acl`.
const READS: &str = r#"key_prefix "dc1/" { policy = "read" }
service_prefix "" { policy = "read" }"#;
/// A rule that hides something from that token, or none for `acl = "deny"`. Then where that is written and read, and the body of the write.
const SECRETS: [(&str, &str, &str, &str); 4] = [
    (r#"key "dc1/secret" { policy = "deny" }"#, "/v1/kv/dc1/secret", "/v1/kv/dc1/secret", "1"),
    ("", "/v1/acl/role", "/v1/acl/role/name/secret?stale", r#"{"Name": "secret"}"#),
    (r#"service "secret" { policy = "deny" }"#, "/v1/config", "/v1/config/service-defaults/secret", ENTRY),
    (
        r#"service "secret" { policy = "read" intentions = "deny" }"#,
        "/v1/config",
        "/v1/config/service-defaults/secret",
        ENTRY,
    ),
];
const ENTRY: &str = r#"{"Kind": "service-defaults", "Name": "secret"}"#;

/// What the seed drew.
#[derive(Debug, Clone, Copy, Default)]
pub struct Procedures {
    /// It needs access control.
    promotion: bool,
    /// The datacenter that loses all its servers.
    lost: Option<&'static str>,
    from_backup: bool,
    /// Whether the replication token of dc2 loses permissions for a while.
    restriction: bool,
}

impl Procedures {
    pub(super) fn draw(rng: &mut Rng) -> Procedures {
        let lost = *rng.pick(&[None, Some(HOME), Some(HOME), Some(SECOND)]);
        Procedures { promotion: rng.chance(500), lost, from_backup: rng.chance(600), restriction: rng.chance(500) }
    }

    /// Whether the secondary datacenters must know the tokens without the primary one.
    pub(super) fn loses_primary(self) -> bool {
        self.lost == Some(HOME)
    }
}

pub(super) struct Operator<'a> {
    pub of: &'a DatacentersWorkload,
    pub calm: &'a CalmCluster,
    /// The other datacenters.
    pub addresses: &'a BTreeMap<String, SocketAddr>,
}

impl Operator<'_> {
    pub async fn run(&self, procedures: Procedures) -> Result<(), String> {
        let promotion = procedures.promotion && self.calm.shared.setup.access;
        let restricts = procedures.restriction && self.calm.shared.setup.access;
        if !promotion && !restricts && procedures.lost.is_none() {
            return Ok(());
        }
        // The other clients would see an empty cluster during a rebuild.
        self.calm.shared.end_clients();
        if restricts {
            self.restrict().await.map_err(|reason| format!("with a replication token of few rights: {reason}"))?;
        }
        if promotion {
            let kept = create_token(&mut self.client(HOME)).await?;
            for (old, new) in [(HOME, SECOND), (SECOND, HOME)] {
                let promoted = self.promote(old, new, &kept).await;
                promoted.map_err(|reason| format!("after the promotion of {new}: {reason}"))?;
            }
            self.all_follow().await.map_err(|reason| format!("after two promotions: {reason}"))?;
            probe!("a secondary datacenter is promoted, and the first one again");
        }
        if let Some(lost) = procedures.lost {
            let rebuilt = self.rebuild(lost, procedures.from_backup).await;
            rebuilt.map_err(|reason| format!("after the rebuild of {lost}: {reason}"))?;
        }
        Ok(())
    }

    /// A source sends nothing that the replication token may not read, and goes on when it may.
    async fn restrict(&self) -> Result<(), String> {
        let policy =
            |acl: &str, more: &str| json!({"Name": "replication", "Rules": format!("acl = {acl:?}\n{READS}\n{more}")});
        let created = self.call(HOME, Method::PUT, "/v1/acl/policy", policy("write", "")).await?;
        let token = self.call(HOME, Method::PUT, "/v1/acl/token", json!({"Policies": [{"ID": created["ID"]}]})).await?;
        let path = format!("/v1/acl/policy/{}", created["ID"].as_str().unwrap_or_default());
        self.restart(SECOND, &[("acl.tokens.replication", token["SecretID"].clone())]).await?;
        self.all_follow().await?;

        let (denial, target, written, body) = *self.calm.client().rng.pick(&SECRETS);
        self.call(HOME, Method::PUT, &path, policy(if denial.is_empty() { "deny" } else { "read" }, denial)).await?;
        self.call(HOME, Method::PUT, target, serde_json::from_str(body).unwrap_or_default()).await?;
        self.calm.world.sleep(ATTEMPTS).await;
        if self.client(SECOND).get::<Value>(written).await.is_ok() {
            return Err(format!("D3: {SECOND} has got {written} without the right"));
        }
        self.call(HOME, Method::PUT, &path, policy("write", "")).await?;
        self.call(SECOND, Method::GET, written, Value::Null).await?;
        self.call(HOME, Method::DELETE, "/v1/kv/dc1/secret", Value::Null).await?;
        self.restart(SECOND, &[("acl.tokens.replication", json!(MANAGEMENT))]).await?;
        self.all_follow().await
    }

    /// Makes `new` the primary datacenter in place of `old`, and checks that its changes reach all others. The last
    /// argument is a token that dc1 has made, and that must survive. Without token replication, only dc1 has its
    /// secret.
    async fn promote(&self, old: &str, new: &str, (accessor, secret): &(String, String)) -> Result<(), String> {
        let pair = format!("source={old}&destination=promoted");
        let intention = format!("/v1/connect/intentions/exact?{pair}");
        let (revoked, revoked_secret) = create_token(&mut self.client(old)).await?;
        self.call(old, Method::PUT, &intention, json!({"Action": "allow"})).await?;
        self.all_show(&pair, &revoked_secret, true).await?;

        event!("procedure", "{new} becomes the primary datacenter");
        self.calm.set_trap("replication");
        for datacenter in [new].into_iter().chain(self.all_but(new)) {
            let mut edits = vec![("primary_datacenter", json!(new))];
            edits.extend((datacenter == HOME).then(|| ("acl.enable_token_replication", json!(true))));
            self.restart(datacenter, &edits).await?;
        }
        self.connect().await?;
        traps::clear();
        self.call(new, Method::PUT, &intention, json!({"Action": "deny"})).await?;
        self.call(new, Method::DELETE, &format!("/v1/acl/token/{revoked}"), Value::Null).await?;
        self.all_show(&pair, &revoked_secret, false).await?;
        for datacenter in self.names() {
            self.await_token(datacenter, secret, true).await?;
        }
        match self.call(HOME, Method::GET, &format!("/v1/acl/token/{accessor}"), Value::Null).await? {
            token if token["SecretID"] == *secret => Ok(()),
            _ => Err(format!("D4: {HOME} has lost the secret of a token")),
        }
    }

    /// Wipes the datacenter `lost`, and checks that the survivor keeps its copies. Then resumes the replication: from
    /// the backup of `lost`, or else with `replication.overwrite`.
    async fn rebuild(&self, lost: &str, from_backup: bool) -> Result<(), String> {
        let (calm, survivor) = (self.calm, if lost == HOME { SECOND } else { HOME });
        let mut secret = None;
        if calm.shared.setup.access {
            let (_, created) = create_token(&mut self.client(HOME)).await?;
            self.await_token(survivor, secret.insert(created), true).await?;
        }
        let copied = self.copied(survivor, lost).await?;
        let (backup, _) = save(&mut self.client(lost), "").await?;
        let (own_backup, _) = save(&mut self.client(survivor), "").await?;

        event!("procedure", "{lost} is rebuilt");
        self.stop(lost).await?;
        for server in self.wipe(lost) {
            let path = format!("/v1/agent/force-leave/{server}.{lost}?wan=1");
            // A server that has joined late may be unknown there.
            let _ = self.client(survivor).put(&path, Value::Null).await;
        }
        self.start(lost, &[]).await?;
        self.connect().await?;
        calm.world.sleep(ATTEMPTS).await;
        if calm.client().rng.chance(500) {
            restore_into(&mut self.client(survivor), own_backup).await?;
            calm.world.sleep(ATTEMPTS).await;
        }
        if self.copied(survivor, lost).await? != copied {
            return Err(format!("D3: the empty {lost} has replaced the last copy of its keys"));
        }
        if let Some(secret) = &secret {
            self.await_token(survivor, secret, true).await?;
        }

        if from_backup {
            restore_into(&mut self.client(lost), backup).await?;
        } else {
            for datacenter in self.all_but(lost) {
                self.restart(datacenter, &[("replication.overwrite", json!(true))]).await?;
            }
        }
        self.all_follow().await?;
        if let Some(secret) = &secret {
            for datacenter in self.names() {
                self.await_token(datacenter, secret, from_backup || lost != HOME).await?;
            }
        }
        if from_backup {
            // All clients have ended.
            self.call(lost, Method::PUT, "/v1/operator/cluster", json!({"LockDelay": "0s"})).await?;
        }
        // The tokens of the agents are lost with the data.
        for node in calm.nodes.iter().filter(|_| secret.is_some() && lost == HOME && !from_backup) {
            let (mut client, retry) = (calm.client_of(*node), calm.retry(SOON));
            while retry.again(client.put("/v1/agent/token/agent", json!({"Token": ""})).await).await? {}
        }
        probe!(from_backup, "a datacenter is rebuilt from its backup");
        probe!(!from_backup, "a datacenter is rebuilt empty");
        Ok(())
    }

    fn names(&self) -> Vec<&str> {
        [HOME].into_iter().chain(self.addresses.keys().map(String::as_str)).collect()
    }

    fn all_but(&self, datacenter: &str) -> Vec<&str> {
        self.names().into_iter().filter(|name| *name != datacenter).collect()
    }

    /// A client of a server.
    fn client(&self, datacenter: &str) -> WorkloadClient {
        self.calm.client_of(*self.addresses.get(datacenter).unwrap_or(&self.calm.nodes[0]))
    }

    /// Repeats a request until it succeeds.
    async fn call(&self, datacenter: &str, method: Method, path: &str, body: Value) -> Result<Value, String> {
        let (mut client, retry) = (self.client(datacenter), self.calm.retry(SOON));
        loop {
            let response = client.call(method.clone(), path, body.clone()).await;
            if !retry.again(response.clone()).await? {
                return response;
            }
        }
    }

    /// The version of a copy. 0 if it has no keys.
    async fn copied(&self, survivor: &str, source: &str) -> Result<u64, String> {
        self.call(survivor, Method::PUT, "/v1/kv/wan/ready", Value::Null).await?;
        Ok(version(&mut self.client(survivor), source).await?.map_or(0, |(version, _)| version))
    }

    async fn await_token(&self, datacenter: &str, secret: &str, wanted: bool) -> Result<(), String> {
        let (mut client, retry) = (self.client(datacenter), self.calm.retry(SOON));
        let wrong = || format!("D4: a token {} in {datacenter}", if wanted { "is lost" } else { "still works" });
        while retry.again(works(&mut client, secret).await.filter(|found| *found == wanted).ok_or_else(wrong)).await? {}
        Ok(())
    }

    /// Soon every datacenter allows or denies both a connection and a token.
    async fn all_show(&self, pair: &str, secret: &str, allowed: bool) -> Result<(), String> {
        let path = format!("/v1/connect/intentions/check?{pair}");
        for datacenter in self.names() {
            let (mut client, retry) = (self.client(datacenter), self.calm.retry(SOON));
            let is_right = |found: Value| {
                let wrong = format!("M1: {datacenter} does not follow an intention: {found}");
                (found["Allowed"] == allowed).then_some(()).ok_or(wrong)
            };
            while retry.again(client.get(&path).await.and_then(is_right)).await? {}
            self.await_token(datacenter, secret, allowed).await?;
        }
        Ok(())
    }

    /// Waits until the links work. New servers of dc1 know no other datacenter, so the operator joins them.
    async fn connect(&self) -> Result<(), String> {
        let server = self.servers().next().ok_or("dc1 has no server")?.rpc_addr();
        let (join, retry) = (format!("/v1/agent/join/{server}?wan=1"), self.calm.retry(SOON * 2));
        for (datacenter, address) in self.addresses {
            while retry.again(connect(self.calm, datacenter, *address).await).await? {
                let _ = self.client(datacenter).put(&join, Value::Null).await;
            }
        }
        Ok(())
    }

    async fn all_follow(&self) -> Result<(), String> {
        self.connect().await?;
        for datacenter in self.names() {
            self.call(datacenter, Method::PUT, "/v1/kv/wan/ready", Value::Null).await?;
        }
        let (calm, copies) = (self.calm, &self.of.copies);
        for datacenter in self.addresses.keys() {
            copies.audit(calm, (HOME, self.client(HOME)), self.client(datacenter)).await?;
            copies.audit_tokens(calm, self.client(datacenter)).await?;
        }
        copies.audit(calm, (SECOND, self.client(SECOND)), self.client(HOME)).await
    }

    fn servers(&self) -> impl Iterator<Item = &Arc<SimNode>> {
        self.calm.shared.hosts.iter().filter(|host| host.is_server() && host.enlisted())
    }

    fn switch(&self, switch: MachineAction) {
        self.servers().for_each(|host| self.calm.shared.machines.switch(host.ip, switch));
    }

    async fn restart(&self, datacenter: &str, edits: &[ConfigEdit]) -> Result<(), String> {
        self.stop(datacenter).await?;
        self.start(datacenter, edits).await
    }

    async fn stop(&self, datacenter: &str) -> Result<(), String> {
        if datacenter != HOME {
            return self.of.switch(self.calm, datacenter, false).await;
        }
        self.switch(MachineAction::Off);
        self.calm.client().pause(100, 2_000).await;
        Ok(())
    }

    /// Gives the servers of a datacenter empty disks, and returns their names.
    fn wipe(&self, datacenter: &str) -> Vec<String> {
        if let Some(host) = hold(&self.of.hosts).get_mut(datacenter) {
            host.disk += 1;
            return vec![host.name.clone()];
        }
        self.switch(MachineAction::Wipe);
        self.servers().map(|host| host.machine.name.clone()).collect()
    }

    async fn start(&self, datacenter: &str, edits: &[ConfigEdit]) -> Result<(), String> {
        if datacenter != HOME {
            hold(&self.of.hosts).entry(datacenter.into()).or_default().edits.extend_from_slice(edits);
            return self.of.switch(self.calm, datacenter, true).await;
        }
        self.servers().for_each(|host| host.edit(edits));
        self.switch(MachineAction::On);
        Ok(())
    }
}
