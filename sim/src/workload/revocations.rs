//! After its revocation, a host gets no data, no vote and no place in a response (A8). No restore brings back a revoked
//! host or a replaced secret, and every other host stays, however many rotations it has missed (A9).
//!
//! The operator revokes and rotates. This client looks at the revoked hosts, which still run and have a valid token.
//!
//! - From 10 s after its revocation, a host is not among Raft's servers, and gets no new key of a client or of the
//!   gossip, neither in its responses nor in its log. After 10 s without a fault or an errand, no node has it in the
//!   catalog, in DNS or among its members.
//! - In calm, each rotation ends. No replaced secret is in use, no replaced token is accepted, and the administrator's
//!   newest token works. Every host that was not revoked serves requests, and has the newest gossip key.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use serde_json::Value;

use super::http::Reply;
use super::operator::managed::{Admin, SERVICE, in_raft};
use super::{CalmCluster, MachineAction, Workload, WorkloadClient, WorkloadInfo, dns};
use crate::node::{DATA, NodeSetup, SimNode};
use crate::trace;
use crate::world::hold;

/// As scenarios name it.
pub const NAME: &str = "revocations";
/// How soon a revocation takes effect.
const DEADLINE: Duration = Duration::from_secs(10);
/// How soon in calm a rotation ends, and all hosts have its secrets.
const SOON: Duration = Duration::from_secs(90);
/// How long a revoked host has to show a key.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The lists that must not have a revoked host, and where a row has its name.
const LISTS: [(&str, &str); 4] = [
    ("/v1/operator/hosts", "/Node"),
    ("/v1/catalog/nodes", "/Node"),
    ("/v1/health/service/host", "/Node/Node"),
    ("/v1/agent/members", "/Name"),
];

/// What its client has counted.
#[derive(Debug, Default)]
pub struct RevocationsWorkload {
    polls: AtomicU64,
}

#[async_trait]
impl Workload for RevocationsWorkload {
    fn draw(_: u64) -> Self {
        RevocationsWorkload::default()
    }

    fn about(&self) -> WorkloadInfo {
        let what = "write secrets after a revocation, and look for them at the revoked host, and for it in answers";
        WorkloadInfo { name: NAME, letter: "rv", what, verdict: "revoked hosts stayed out", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        1
    }

    fn drawn(&self) -> String {
        "which looks at revoked hosts".into()
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.managed
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.names.get_or_insert(false);
    }

    async fn play(&self, client: WorkloadClient) {
        let mut admin = Admin(client);
        while admin.0.shared.storms() {
            admin.0.pause(500, 1_500).await;
            admin.switch_server();
            // A request that fails under faults shows nothing.
            self.poll(&mut admin.0).await.ok();
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let (shared, mut admin) = (&calm.shared, Admin(calm.client()));
        calm.until(SOON, || is_settled(&admin.0).then_some(()).ok_or("the faults do not end".into())).await?;
        let retry = calm.retry(SOON);
        for member in &calm.nodes {
            admin.0.http.switch_to(*member);
            while retry.again(self.poll(&mut admin.0).await).await? {}
        }
        while retry.again(admin.rotation_has_ended().await).await? {}
        while retry.again(none_has_returned(&mut admin).await).await? {}

        // Rotate the gossip key once more. Exactly the hosts that were not revoked must get the new key.
        let revoked = Vec::from_iter(hold(&shared.secrets).revoked.keys().copied());
        if hold(&shared.secrets).rotated.is_some() && !revoked.is_empty() {
            let retry = calm.retry(SOON);
            while retry.again(admin.rotate(&["gossip"], false).await).await? {}
            while retry.again(admin.rotation_has_ended().await).await? {}
            while retry.again(none_has_returned(&mut admin).await).await? {}
            for (_, key) in admin.gossip_keys().await? {
                let key = STANDARD.decode(key).map_err(|error| error.to_string())?;
                let has_key = |node: &SimNode| holds(node, "", "keyring", &key);
                if let Some(node) =
                    shared.hosts.iter().find(|node| node.enlisted() && has_key(node) == node.is_revoked())
                {
                    let verb = if node.is_revoked() { "was revoked, and has" } else { "lacks" };
                    return Err(format!("A8: {} {verb} the newest gossip key", node.machine.name));
                }
            }
        }
        // A new machine can take the name of each. So the audits that follow expect all hosts.
        for node_index in revoked {
            let node = &shared.hosts[node_index];
            if holds(node, "raft/wal", "", secret(node).as_bytes()) {
                return Err(format!("A8: the log of {} has a key from after its revocation", node.machine.name));
            }
            admin.switch_server();
            admin.give_join_token(node).await;
            [MachineAction::Off, MachineAction::Wipe, MachineAction::On]
                .into_iter()
                .for_each(|it| shared.machines.switch(node.ip, it));
            calm.world.sleep(TIMEOUT).await;
            node.set_revoked(false);
            let joined = calm.world.timeout(SOON, admin.register(node_index)).await;
            joined.ok_or(format!("after {SOON:?} no new machine has joined as {}", node.machine.name))?;
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("looks at revoked hosts", self.polls.load(Ordering::Relaxed))]
    }
}

impl RevocationsWorkload {
    /// Checks A8 for each host whose deadline has passed, with the help of one member.
    async fn poll(&self, client: &mut WorkloadClient) -> Result<(), String> {
        let shared = client.shared.clone();
        let revoked = hold(&shared.secrets).revoked.clone();
        for (node_index, at) in revoked.into_iter().filter(|(_, at)| *at + DEADLINE <= trace::now()) {
            let node = &shared.hosts[node_index];
            if let Some(what) = find(client, node, node_index).await? {
                let (name, at) = (&node.machine.name, at.as_secs_f64());
                shared.contradict("A8", format!("{name} was revoked at {at:.3} s, but {what}"));
            }
            self.polls.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }
}

/// Looks for a way in which a revoked host still gets data or is still listed, and describes the first one found.
async fn find(client: &mut WorkloadClient, node: &SimNode, node_index: usize) -> Result<Option<String>, String> {
    let (name, member) = (&node.machine.name, client.http.server());
    let key = format!("/v1/kv/revoked/{name}");
    client.put(&key, secret(node).into()).await?;
    let mut there = client.beside("revoked", &[node.http_addr()]);
    if let Reply::Response { status: 200, .. } = there.send(Method::GET, &format!("{key}?stale"), "", TIMEOUT).await {
        return Ok(Some(format!("it serves a key that was written at least {DEADLINE:?} later")));
    }
    if in_raft(client, node).await? {
        return Ok(Some("it is among Raft's servers".into()));
    }
    // A node that is cut off cannot know of a revocation, and a restore brings back the catalog of its backup.
    if !is_settled(client) {
        return Ok(None);
    }
    for (path, pointer) in LISTS {
        let rows: Vec<Value> = client.get(path).await?;
        if let Some(row) = rows.iter().find(|row| row.pointer(pointer).is_some_and(|found| found == name)) {
            return Ok(is_settled(client).then(|| format!("GET {path} at {member} has it: {row}")));
        }
    }
    let ports = dns::ports(&client.world, member, SERVICE, &mut client.rng).await.ok_or("DNS does not answer")?;
    // Each host's instance has the host's number as its port.
    Ok((ports.contains(&(node_index as u16 + 1)) && is_settled(client))
        .then(|| format!("DNS at {member} has its service")))
}

/// Whether the last fault or errand has ended long enough ago.
fn is_settled(client: &WorkloadClient) -> bool {
    client.shared.is_undisturbed_since(trace::now().saturating_sub(DEADLINE))
}

/// The value that is written only after the revocation of a host.
fn secret(node: &SimNode) -> String {
    format!("kept from {}.", node.machine.name)
}

/// Whether a file in a directory of a node's data has these bytes. Only names that end with `suffix` count.
fn holds(node: &SimNode, dir: &str, suffix: &str, bytes: &[u8]) -> bool {
    let (disk, dir) = (&node.machine.disk, Path::new(DATA).join(dir));
    let mut files = disk.names_in(&dir).into_iter().filter(|name| name.ends_with(suffix));
    files.any(|name| disk.bytes(&dir.join(name)).windows(bytes.len()).any(|part| part == bytes))
}

/// No retired secret is in use or accepted, and the administrator still gets in.
async fn none_has_returned(admin: &mut Admin) -> Result<(), String> {
    let secrets = hold(&admin.0.shared.secrets).clone();
    let mut present = admin.secrets().await?;
    present.extend(admin.gossip_keys().await?);
    if let Some((kind, secret)) = present.intersection(&secrets.retired).next() {
        return Err(format!("A9: the secret {secret} of the kind {kind} was replaced, and is in use"));
    }
    let tokens = secrets.retired.iter().filter(|(kind, _)| ["hosts", "admin"].contains(kind));
    let mut client = admin.0.beside("tokens", &admin.0.nodes);
    for (token, expected) in tokens.map(|(_, token)| (token, 403)).chain([(&secrets.admin, 200)]) {
        client.http.token.clone_from(token);
        match client.send(Method::GET, "/v1/acl/token/self?consistent", "", TIMEOUT).await {
            Reply::Response { status, .. } if status == expected => {}
            reply => return Err(format!("A9: the token {token} gets {reply}, and not {expected}")),
        }
    }
    Ok(())
}
