//! Takes over what a Consul agent has left in its data directory: services, checks, tokens, keys and known members.
//!
//! This happens at the first start. Consul's files stay as they are, so the operator can go back. A server's raft data
//! is never read, because only a snapshot has all of it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::acl::{AgentTokenPurpose, TokensByPurpose};
use crate::agent::local::PersistedDefinition;
use crate::agent::{self, CheckStates};
use crate::api::decode::{self, Unknown};
use crate::api::definition::{CheckDefinition, ServiceDefinition};
use crate::config::Config;
use crate::error::{Error, Result};
use crate::gossip::GossipKeyring;
use crate::gossip::keyring::KEYRING_FILE;
use crate::limits::MIB;
use crate::secret::Secret;
use crate::state::catalog::CheckStatus;
use crate::storage::small;
use crate::tokens::{AgentTokenStore, TOKENS};
use crate::world::World;

/// When an agent replaces a Consul agent: the largest file that it reads from Consul's data directory, and the most
/// former members that it joins.
const CONSUL_FILE: usize = 64 * MIB;
const CONSUL_MEMBERS: usize = 64;

/// Says that the import is done. It has the digest of a file that Consul changes in each run.
pub(super) const IMPORTED: &str = "consul-imported";
/// The files that quorate has left if the operator has moved from Consul before, and then gone back.
const OUTDATED: [&str; 11] = [
    "agent",
    "cluster-id",
    "last-cluster-id",
    "left-cluster-id",
    "gossip",
    "gossip-wan",
    "members",
    super::auto_encrypt::CERTIFICATE,
    KEYRING_FILE,
    TOKENS,
    IMPORTED,
];
const GUIDE: &str = "docs/guides/migrating.md has the steps";

/// Whether the directory is Consul's, and has not been imported yet.
///
/// # Errors
/// [`Error::Operator`] with the way to migrate, if a server finds the data of a Consul server.
pub(super) async fn is_pending(world: &World, dir: &Path, server: bool) -> Result<bool> {
    let has = async |folder: &str, names: &[&str]| {
        world.disk.list(&dir.join(folder)).await.is_ok_and(|all| all.iter().any(|name| names.contains(&&**name)))
    };
    if server && (has("raft", &["raft.db", "peers.info"]).await || has("raft/wal", &["wal-meta.db"]).await) {
        let raft = dir.join("raft");
        return Err(Error::Operator(format!(
            "{0} holds the data of a Consul server, which is unchanged. To migrate, run `consul snapshot save` while Consul \
             runs, stop all its servers, rename {0} to {0}.consul on each, start quorate, and run `quorate snapshot \
             restore`. {GUIDE}",
            raft.display()
        )));
    }
    if !has("serf", &["local.snapshot", "local.keyring"]).await {
        return Ok(false);
    }
    let (source, marker) = (ConsulDataDir { world, dir }, dir.join(IMPORTED));
    match source.read(&marker).await? {
        imported if imported.is_empty() => Ok(true),
        // The operator went back to Consul, and moves again. A server that has our log goes on with it.
        imported => Ok(!has("raft", &["wal"]).await && imported != source.digest().await?.as_bytes()),
    }
}

/// Whether the directory was Consul's. A cluster that is bootstrapped in it lacks the data that its clients expect.
pub(super) async fn has_run_in(world: &World, dir: &Path) -> bool {
    world.disk.list(dir).await.is_ok_and(|names| names.iter().any(|name| name == IMPORTED || name == "raft.consul"))
}

/// Renames what an earlier move has left. A server must do this before it has a log, which would end [`is_pending`].
///
/// # Errors
/// [`Error::Operator`] with a file that cannot be renamed.
pub(super) async fn put_aside(world: &World, dir: &Path) -> Result<()> {
    let entries = world.disk.list(dir).await.unwrap_or_default();
    if !entries.iter().any(|name| name == IMPORTED) {
        return Ok(());
    }
    // `IMPORTED` is renamed last, so that a start after a crash continues here.
    for name in OUTDATED.iter().filter(|name| entries.iter().any(|entries| entries == *name)) {
        let (path, suffix) = (dir.join(name), format!("{}.old", world.clock.wall().0));
        let failed = |error| Error::io(format!("cannot put {} aside", path.display()), &error);
        world.disk.rename(&path, &path.with_added_extension(suffix)).await.map_err(failed)?;
        world.disk.sync_dir(dir).await.map_err(failed)?;
    }
    Ok(())
}

/// Copies what Consul has stored into quorate's files. Files that quorate already has stay as they are. After a crash,
/// it can be repeated.
///
/// # Errors
/// [`Error::Operator`] with a file that cannot be read or written.
pub(super) async fn import(world: &World, dir: &Path, config: &Config) -> Result<()> {
    let (source, entries) = (ConsulDataDir { world, dir }, world.disk.list(dir).await.unwrap_or_default());
    let lacks = |name: &str| !entries.iter().any(|entries| entries == name);
    let (persisted, states) = source.registrations().await?;
    let count = persisted.len();
    agent::import(world, dir.join("agent"), persisted, states).await?;
    if config.acl.persist && lacks(TOKENS) {
        AgentTokenStore::import(world, source.tokens().await?, &dir.join(TOKENS)).await?;
    }
    if config.encrypt.keyring_file && lacks(KEYRING_FILE) {
        GossipKeyring::import(world, &source.keys().await?, &config.encrypt, &dir.join(KEYRING_FILE)).await?;
    }
    let (mut lan, mut wan) = (String::new(), String::new());
    if lacks("gossip") {
        lan = source.members("serf/local.snapshot", |name| name != config.node_name).await?;
    }
    // A server opens its WAN port if it finds this file. So the file gets only servers of other datacenters, although
    // Consul lists those of its own too.
    if config.server && lacks("gossip-wan") {
        let is_remote = |name: &str| {
            name.rsplit_once('.').is_some_and(|(_, datacenter)| !datacenter.eq_ignore_ascii_case(&config.datacenter))
        };
        wan = source.members("serf/remote.snapshot", is_remote).await?;
    }
    for (name, text) in [("gossip", lan), ("gossip-wan", wan), (IMPORTED, source.digest().await?)] {
        let path = dir.join(name);
        if !text.is_empty() {
            let written = small::replace(world, &path, |_| text.into_bytes()).await;
            written.map_err(|error| Error::io(format!("cannot write {}", path.display()), &error))?;
        }
    }
    tracing::info!(services_and_checks = count, dir = %dir.display(), "took over the data directory of a Consul agent");
    Ok(())
}

struct ConsulDataDir<'a> {
    world: &'a World,
    dir: &'a Path,
}

impl ConsulDataDir<'_> {
    /// Empty if there is no such file.
    async fn read(&self, path: &Path) -> Result<Vec<u8>> {
        match self.world.disk.read_all(path, CONSUL_FILE).await {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::IsADirectory) => {
                Ok(Vec::new())
            }
            read => read.map_err(|error| Error::io(format!("cannot read Consul's file {}", path.display()), &error)),
        }
    }

    async fn digest(&self) -> Result<String> {
        Ok(crate::codec::hex(&Sha256::digest(self.read(&self.dir.join("serf/local.snapshot")).await?)))
    }

    /// Null for an empty file, which a power failure leaves behind.
    async fn json(&self, path: &Path) -> Result<Value> {
        let bytes = self.read(path).await?;
        if bytes.is_empty() {
            Ok(Value::Null)
        } else {
            serde_json::from_slice(&bytes).map_err(|reason| damaged(path, reason))
        }
    }

    async fn folder(&self, name: &str) -> Result<Vec<(PathBuf, Value)>> {
        let (folder, mut files) = (self.dir.join(name), Vec::new());
        let names = match self.world.disk.list(&folder).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names.map_err(|error| Error::io(format!("cannot read {}", folder.display()), &error))?,
        };
        // Other names are folders, and files that were not completed.
        for name in names.iter().filter(|name| name.bytes().all(|byte| byte.is_ascii_hexdigit())) {
            let path = folder.join(name);
            files.extend(Some(self.json(&path).await?).filter(|json| !json.is_null()).map(|json| (path, json)));
        }
        Ok(files)
    }

    /// The services and checks that were registered by Consul's API, and the last status of checks whose TTL still
    /// runs.
    async fn registrations(&self) -> Result<(Vec<PersistedDefinition>, CheckStates)> {
        let (mut persisted, mut states, now) = (Vec::new(), CheckStates::new(), self.world.clock.wall().0 / 1000);
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        for (path, mut file) in self.folder("services").await? {
            let (name, service) = (text(&file["Service"]["Service"]), file["Service"].take());
            let service: ServiceDefinition = decode::from_value(with_one_port(service, &name), Unknown::Ignored)
                .map_err(|reason| damaged(&path, reason))?;
            persisted.push(PersistedDefinition::Service(
                ServiceDefinition { name, token: text(&file["Token"]), ..service }.into(),
            ));
        }
        let mut reports = BTreeMap::new();
        for (_, state) in self.folder("checks/state").await? {
            reports.extend(
                state["Expires"]
                    .as_u64()
                    .is_some_and(|end| end > now)
                    .then(|| (text(&state["CheckID"]), state.clone())),
            );
        }
        for (path, mut file) in self.folder("checks").await? {
            let probe: Option<CheckDefinition> = decode::from_value(file["ChkType"].take(), Unknown::Ignored)
                .map_err(|reason| damaged(&path, reason))?;
            let [id, name, notes, service_id] =
                ["CheckID", "Name", "Notes", "ServiceID"].map(|key| text(&file["Check"][key]));
            let mut check = CheckDefinition {
                id,
                name,
                notes,
                service_id,
                token: text(&file["Token"]),
                ..probe.unwrap_or_default()
            };
            if let Some(report) = reports.get(&check.id) {
                check.status = text(&report["Status"]);
            }
            persisted.push(PersistedDefinition::Check(check.into()));
        }
        // Keep every status, because some belong to the checks of configuration files.
        for (id, report) in reports {
            let status = match report["Status"].as_str() {
                Some("passing") => CheckStatus::Passing,
                Some("warning") => CheckStatus::Warning,
                _ => CheckStatus::Critical,
            };
            states.insert(id.to_ascii_lowercase(), (status, text(&report["Output"])));
        }
        Ok((persisted, states))
    }

    async fn tokens(&self) -> Result<TokensByPurpose> {
        let file = self.json(&self.dir.join("acl-tokens.json")).await?;
        let token = |(name, secret): (&String, &Value)| {
            Some((AgentTokenPurpose::named(name)?, Secret(secret.as_str()?.into())))
        };
        Ok(file
            .as_object()
            .into_iter()
            .flatten()
            .filter_map(token)
            .filter(|(_, secret)| !secret.0.is_empty())
            .collect())
    }

    /// Consul's gossip keys, the one in use first.
    async fn keys(&self) -> Result<Vec<Vec<u8>>> {
        let path = self.dir.join("serf/local.keyring");
        let key = |key: &Value| quorate_api::text::decode_base64(key.as_str()?).ok();
        let keys: Option<Vec<_>> = self.json(&path).await?.as_array().into_iter().flatten().map(key).collect();
        keys.ok_or_else(|| damaged(&path, "a key is not base64"))
    }

    /// The addresses of the members with a wanted name that were alive at the end, one on each line.
    async fn members(&self, file: &str, is_wanted: impl Fn(&str) -> bool) -> Result<String> {
        let log = self.read(&self.dir.join(file)).await?;
        let (log, mut alive) = (String::from_utf8_lossy(&log), BTreeMap::new());
        // Replay Serf's log. Its lines are `alive: NAME ADDRESS`, `not-alive: NAME`, and `leave` when this agent has
        // left.
        for line in log.lines() {
            match line.split_once(": ") {
                Some(("alive", member)) => alive.extend(member.rsplit_once(' ')),
                Some(("not-alive", name)) => drop(alive.remove(name)),
                None if line == "leave" => alive.clear(),
                _ => {}
            }
        }
        alive.retain(|name: &&str, _| is_wanted(name));
        Ok(alive.values().take(CONSUL_MEMBERS).map(|address| format!("{address}\n")).collect())
    }
}

/// Gives a service that has only named ports its default one as `Port`.
fn with_one_port(mut service: Value, name: &str) -> Value {
    if let Some(port) = crate::import::default_port(&service).filter(|_| decode::says_nothing(&service["Port"])) {
        tracing::warn!(service = name, port, "a service keeps only the default one of its named ports");
        service["Port"] = port.into();
    }
    service
}

fn damaged(path: &Path, reason: impl std::fmt::Display) -> Error {
    Error::Operator(format!(
        "Consul's file {} cannot be taken over: {reason}. Correct it or move it away",
        path.display()
    ))
}
