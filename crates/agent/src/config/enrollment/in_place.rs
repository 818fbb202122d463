//! A host that gets a join token while it has the data of its cluster. It moves *in place*, and keeps its own settings.
//!
//! None of the defaults of `init` apply to it, now or later, so that its clients notice nothing. Start with
//! `InPlaceStage::of`.

use std::path::Path;

use serde::Deserialize;
use serde_json::json;

use super::ImpliedSettings;
use super::{HostIdentity, Managed};
use crate::config::rules::SettingReader;
use crate::config::secrets::has_met_others;
use crate::error::{Error, Result};
use crate::storage::small;
use crate::world::World;

/// How far a host has moved in place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InPlaceStage {
    /// It is not managed, or has been so from its first start.
    Never,
    /// This is its first start with a join token.
    Beginning,
    /// It has stored its credentials.
    Begun,
    /// Its join token was removed before it had enrolled, so it runs as if it never had one.
    Abandoned,
}

/// The part of the credentials that decides the stage.
#[derive(Deserialize)]
struct StoredInPlaceState {
    in_place: bool,
    ca: Option<String>,
}

impl InPlaceStage {
    /// The stage of the host with this data directory. `credentials` is the content of its file of credentials, if it
    /// has one. That file has no CA until the host has enrolled.
    pub async fn of(world: &World, dir: &Path, credentials: Option<&[u8]>, has_token: bool) -> InPlaceStage {
        match credentials.map(serde_json::from_slice) {
            Some(Ok(StoredInPlaceState { in_place: true, ca: None })) if !has_token => InPlaceStage::Abandoned,
            Some(Ok(StoredInPlaceState { in_place: true, .. })) => InPlaceStage::Begun,
            None if has_token && is_unmanaged_member(world, dir).await => InPlaceStage::Beginning,
            _ => InPlaceStage::Never,
        }
    }

    pub fn is_in_place(self) -> bool {
        matches!(self, InPlaceStage::Beginning | InPlaceStage::Begun)
    }
}

/// Whether the directory is of a host that has been in a cluster without a join token. A managed host that has lost its
/// credentials still has its certificate, so it does not count. An unreadable directory proves nothing.
async fn is_unmanaged_member(world: &World, dir: &Path) -> bool {
    let has_certificate = small::read(world, &dir.join(Managed::CERTIFICATE)).await.is_ok_and(|it| it.is_some());
    let is_readable = world.disk.list(dir).await.is_ok_and(|names| !names.iter().any(|it| it == Managed::CREDENTIALS));
    is_readable && !has_certificate && has_met_others(world, dir).await
}

/// Whether the host had its data before its join token.
pub fn is_in_place(settings: &Managed) -> bool {
    settings.in_place
}

/// Whether the host denies by default although its operator has not asked for that.
pub fn has_implied_deny(settings: &Managed) -> bool {
    settings.has_implied_deny
}

/// Whether the host's join token comes from `join_token_file`.
pub fn has_token_file(settings: &Managed) -> bool {
    settings.has_token_file
}

/// The keys that the host must keep as they are. `has_joined` says whether `identity` is stored, or is the join token's.
///
/// # Errors
/// The host cannot move with these settings.
pub(super) async fn required(
    world: &World,
    read: &SettingReader<'_>,
    (dir, stage): (&Path, InPlaceStage),
    identity: &HostIdentity,
    has_joined: bool,
) -> Result<ImpliedSettings> {
    let names = world.disk.list(dir).await.unwrap_or_default();
    let has_file = |wanted: &str| names.iter().any(|name| name == wanted);
    let is_set = |key| read.value(key).is_some_and(|value| value != "" && *value != json!([]));
    let datacenter = read.text("datacenter").unwrap_or("dc1");
    let is_federated = ["retry_join_wan", "start_join_wan"].into_iter().any(is_set)
        || crate::config::acl::other_primary(read, &identity.datacenter.to_ascii_lowercase()).is_some();
    let requires_key = ["encrypt_verify_incoming", "encrypt_verify_outgoing"].iter().all(|key| read.flag(key, true));
    let obstacle = if !has_joined && !datacenter.eq_ignore_ascii_case(&identity.datacenter) {
        "the join token is for another datacenter"
    } else if !has_joined && read.flag("server", false) != identity.server {
        "a server needs a join token for servers, and a client agent needs one for client agents"
    } else if !has_joined && is_federated {
        "it belongs to several datacenters (retry_join_wan, primary_datacenter), which cannot move in place"
    } else if !read.flag("acl.enabled", false) {
        "its ACLs are off: first set acl.enabled on all agents. The default policy can stay \"allow\""
    } else if !(requires_key && (is_set("encrypt") || has_file("keyring"))) {
        "it does not require a gossip key: first give all agents one (encrypt), and turn on both encrypt_verify settings"
    } else if read.flag("disable_keyring_file", false) {
        "it could not store the keys that the cluster sends: remove disable_keyring_file"
    } else if ["ports.serf_lan", "ports.server"].iter().any(|key| read.value(key).is_some_and(|port| port == -1)) {
        "hosts need ports.serf_lan and ports.server"
    } else if stage == InPlaceStage::Beginning && has_file("tls") {
        "it would overwrite files in the folder tls of that directory: move the folder elsewhere"
    } else {
        return Ok(vec![
            ("server", json!(identity.server)),
            ("node_name", json!(identity.name)),
            ("datacenter", json!(identity.datacenter)),
        ]);
    };
    Err(Error::Operator(match has_joined {
        true => format!("this host has moved to a join token, but {obstacle}"),
        false => format!(
            "{} has the data of a cluster, and this host cannot move to a join token in place, because {obstacle}. To \
             stay as it is, start without the token. To join another cluster, start with an empty directory",
            dir.display()
        ),
    }))
}
