//! `init` and `join_token`: the settings of a *managed* host, whose keys, certificates and token come from its cluster.
//!
//! They expand to ordinary keys, so the rest of the node needs no second mode. Start with `expand`.

pub mod in_place;
pub mod init_file;
pub mod join_token;

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::in_place::InPlaceStage;
use self::init_file::InitFile;
use super::{AutoEncrypt, address, certificates};
use crate::config::merge::MergedLayers;
use crate::config::rules::SettingReader;
use crate::error::{Error, Result};
use crate::limits;
use crate::storage::small;
use crate::tls::cluster_ca::Fingerprint;
use crate::world::World;

pub use self::join_token::JoinToken;

/// The source of the expanded keys, in messages.
pub(super) const SOURCE: &str = "the defaults of init and join_token";
const INIT_FILE: &str = "init_file";

#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Managed {
    pub dir: PathBuf,
    /// Whether an empty directory gets a new cluster.
    pub init: bool,
    /// The backup with the CA for that cluster.
    pub init_from: Option<PathBuf>,
    /// The file with the identity that decrypts that backup.
    pub init_identity: Option<PathBuf>,
    pub join_token: Option<JoinToken>,
    /// Further names in the certificate of a server.
    pub extra_names: AutoEncrypt,
    /// How long a client agent stays enrolled while the catalog lacks it. `None` is forever.
    pub absent_host_ttl: Option<Duration>,
    /// Until the host has joined. `join_token` is then this file's token for servers.
    init_file: Option<InitFile>,
    in_place: bool,
    has_implied_deny: bool,
    has_token_file: bool,
}

impl Managed {
    /// The paths of a managed host below its data directory.
    pub const CREDENTIALS: &str = "credentials";
    pub const CA: &str = "tls/ca.pem";
    /// The certificate, the CA and the key are in one file, so that one rename replaces them.
    pub const CERTIFICATE: &str = "tls/node.pem";
    pub const BACKUPS: &str = "backups";
}

/// What a host has joined as. It never changes afterwards.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostIdentity {
    pub name: String,
    pub datacenter: String,
    pub server: bool,
    pub fingerprint: Fingerprint,
}

/// The part of the credentials that decides settings. They have no CA until the host has joined.
#[derive(Deserialize)]
struct StoredIdentity {
    identity: HostIdentity,
    ca: Option<String>,
}

type ImpliedSettings = Vec<(&'static str, Value)>;

/// How the configuration tells a host to get its cluster. At most one of `init` and `has_token_key` is true.
struct EnrollmentMode {
    init: bool,
    init_from: Option<PathBuf>,
    init_identity: Option<PathBuf>,
    /// Whether `join_token` or `join_token_file` is set.
    has_token_key: bool,
}

/// Adds the keys of a managed host. `None` for any other host.
pub(super) async fn expand(
    world: &World,
    merged: &mut MergedLayers,
    dev: bool,
    warnings: &mut Vec<String>,
) -> Result<Option<Managed>> {
    let read = SettingReader::new(merged, &*world.net);

    // A host is managed if its configuration says so, or if it has credentials from an earlier start.
    let EnrollmentMode { init, init_from, init_identity, has_token_key } = read_mode(&read, dev)?;
    let absent_host_ttl = read.optional_duration("absent_host_ttl")?;
    let dir = match read_path(&read, "data_dir") {
        Some(dir) if !dev => dir,
        _ => return accept_unmanaged(&read, absent_host_ttl),
    };
    // `validate` may lack the permission to read the file. The start of the node reports every error.
    let stored = small::read(world, &dir.join(Managed::CREDENTIALS)).await.ok().flatten();
    let stage = InPlaceStage::of(world, &dir, stored.as_deref(), has_token_key).await;
    if !init && !has_token_key && (stored.is_none() || stage == InPlaceStage::Abandoned) {
        return accept_unmanaged(&read, absent_host_ttl);
    }

    // Read the secrets with which it joins. A host that has joined can do without them.
    let stored = stored.and_then(|bytes| serde_json::from_slice::<StoredIdentity>(&bytes).ok());
    let joined = stored.filter(|stored| stored.ca.is_some());
    let has_joined = joined.is_some();
    let init_file: Option<InitFile> =
        if has_joined { None } else { secret_file(world, &read, INIT_FILE, false).await? };
    let join_token = match read_join_token(world, &read, has_joined).await {
        // People overwrite a secret that has done its job.
        Err(error) if has_joined => {
            warnings.push(format!("{error}. This host has joined, so it starts without the token"));
            None
        }
        token => token?,
    };
    let join_token = join_token.or_else(|| init_file.as_ref().map(|file| file.for_servers.clone()));
    let extra_names = certificates::extra_names(&read)?;
    let in_place = stage.is_in_place();
    let has_implied_deny = !in_place && read.text("acl.default_policy").is_none_or(str::is_empty);
    let managed = Managed {
        dir,
        init,
        init_from,
        init_identity,
        join_token,
        extra_names,
        absent_host_ttl,
        init_file,
        in_place,
        has_implied_deny,
        has_token_file: read_path(&read, "join_token_file").is_some(),
    };

    // Some keys are required: the configuration may repeat them, but not contradict them.
    let identity = identity(&read, &managed, joined)?;
    let required = if in_place {
        in_place::required(world, &read, (&managed.dir, stage), &identity, has_joined).await?
    } else {
        required(&managed.dir, &identity)
    };
    check_no_contradiction(&read, &required)?;

    // Others are only defaults. A host that moves in place gets none, and keeps the settings that it has.
    let mut unset_defaults = ImpliedSettings::new();
    if !in_place {
        let bootstraps = init && !has_joined;
        check_unsupported(&read, &identity, bootstraps)?;
        unset_defaults = defaults(&read, &managed.dir, identity.server)?;
        unset_defaults.retain(|(key, _)| is_unset(&read, key));
    }

    for (key, value) in required.into_iter().chain(unset_defaults) {
        merged.set(SOURCE, key, value);
    }
    Ok(Some(managed))
}

/// Reads the keys of `init` and the join token, and refuses those that exclude each other.
fn read_mode(read: &SettingReader, dev: bool) -> Result<EnrollmentMode> {
    let init_from = read_path(read, "init_from");
    let has_init_file = read_path(read, INIT_FILE).is_some();
    if init_from.is_some() && has_init_file {
        return Err(read.wrong(INIT_FILE, "cannot be set together with init_from"));
    }
    let init_identity = read_path(read, "init_identity");
    if init_identity.is_some() && init_from.is_none() {
        return Err(read.wrong("init_identity", "needs init_from, the backup that it decrypts"));
    }
    let init = read.flag("init", false) || init_from.is_some() || has_init_file;

    let mut set_keys = if init { vec!["init"] } else { Vec::new() };
    set_keys.extend(["join_token", "join_token_file"].into_iter().filter(|key| read_path(read, key).is_some()));
    match set_keys[..] {
        [first, second, ..] => Err(read.wrong(second, format!("cannot be set together with {first}"))),
        [key] if dev => Err(read.wrong(key, "-dev stores nothing: use -data-dir DIR instead")),
        _ => Ok(EnrollmentMode { init, init_from, init_identity, has_token_key: !init && !set_keys.is_empty() }),
    }
}

/// `None` if the key is unset or empty.
fn read_path(read: &SettingReader, key: &str) -> Option<PathBuf> {
    read.text(key).filter(|text| !text.is_empty()).map(PathBuf::from)
}

/// The result of [`expand`] for a host that is not managed, and so must not have `absent_host_ttl`.
fn accept_unmanaged(read: &SettingReader, absent_host_ttl: Option<Duration>) -> Result<Option<Managed>> {
    if absent_host_ttl.is_some() {
        return Err(read.wrong("absent_host_ttl", "needs init or a join token, and data_dir"));
    }
    Ok(None)
}

/// Refuses a configuration that gives a required key another value.
fn check_no_contradiction(read: &SettingReader, required: &[(&'static str, Value)]) -> Result<()> {
    for (key, value) in required {
        let Some(configured) = read.value(key) else { continue };
        if configured == "" || configured.to_string().eq_ignore_ascii_case(&value.to_string()) {
            continue;
        }
        // Under the stored name, a copy of a host would collide with its original.
        let cure = match *key {
            "node_name" => "for a new or copied host, start with an empty directory and a join token, or else remove",
            _ => "remove",
        };
        return Err(read.wrong(key, format!("init or the join token makes this {value}: {cure} the setting")));
    }
    Ok(())
}

/// An empty value counts as unset, so that an empty variable in a template turns no protection off. Only backups are
/// turned off in that way.
fn is_unset(read: &SettingReader, key: &str) -> bool {
    read.value(key).is_none_or(|value| value == "" && key != "backup.dir")
}

async fn read_join_token(world: &World, read: &SettingReader<'_>, has_joined: bool) -> Result<Option<JoinToken>> {
    let of_file = secret_file(world, read, "join_token_file", has_joined).await?;
    Ok(of_file.or(read.parsed("join_token", |text| text.parse().map_err(String::from))?))
}

/// Reads the file that a key names. An optional one may have been deleted or emptied.
async fn secret_file<T: FromStr<Err = &'static str>>(
    world: &World,
    read: &SettingReader<'_>,
    key: &str,
    is_optional: bool,
) -> Result<Option<T>> {
    let Some(path) = read.text(key).filter(|path| !path.is_empty()) else { return Ok(None) };
    let bytes = match world.disk.read_all(Path::new(path), limits::MIB).await {
        Err(error) if is_optional && error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        bytes => bytes.map_err(|error| read.not_yet(key, format!("cannot read {path}: {error}")))?,
    };
    let wrong = |reason: &str| read.wrong(key, format!("{path}: {reason}"));
    match quorate_base::text::decode(&bytes).map_err(wrong)?.trim() {
        "" if is_optional => Ok(None),
        "" => {
            let reason = "is empty, and this host has not joined a cluster yet: write the secret into it";
            Err(read.not_yet(key, format!("{path}: {reason}")))
        }
        text => text.parse().map(Some).map_err(wrong),
    }
}

/// What the host has joined as, or else what it will join as. The fingerprint is zero before `init` has created the CA.
fn identity(read: &SettingReader, managed: &Managed, joined: Option<StoredIdentity>) -> Result<HostIdentity> {
    let token = managed.join_token.as_ref();
    // The role that the join token or `init` asks for. `None` if neither is set.
    let server = token.map(|token| token.server).or(managed.init.then_some(true));
    let Some(StoredIdentity { identity: joined, .. }) = joined else {
        let text = |key| read.text(key).filter(|text| !text.is_empty());
        return Ok(HostIdentity {
            name: text("node_name").map_or_else(|| read.net.host_name(), String::from),
            datacenter: token.map(|token| &*token.datacenter).or(text("datacenter")).unwrap_or("dc1").into(),
            server: server.unwrap_or(read.flag("server", false)),
            fingerprint: token.map(|token| token.fingerprint).unwrap_or_default(),
        });
    };
    let owner = match server {
        Some(true) if !joined.server => "a client agent, which cannot become a server",
        Some(false) if joined.server => "a server, but the join token is for client agents",
        _ => return Ok(joined),
    };
    Err(Error::Operator(format!(
        "{} belongs to {owner}: start without init and join_token, or with an empty directory",
        managed.dir.display()
    )))
}

fn file(dir: &Path, name: &str) -> Value {
    dir.join(name).to_string_lossy().into()
}

/// The keys on which the cluster's security relies.
fn required(dir: &Path, identity: &HostIdentity) -> ImpliedSettings {
    vec![
        ("server", json!(identity.server)),
        ("node_name", json!(identity.name)),
        ("datacenter", json!(identity.datacenter)),
        ("bootstrap", json!(false)),
        ("bootstrap_expect", json!(0)),
        ("acl.enabled", json!(true)),
        ("encrypt_verify_incoming", json!(true)),
        ("encrypt_verify_outgoing", json!(true)),
        ("disable_keyring_file", json!(false)),
        ("auto_encrypt.tls", json!(false)),
        ("auto_encrypt.allow_tls", json!(identity.server)),
        ("tls.internal_rpc.ca_file", file(dir, Managed::CA)),
        ("tls.internal_rpc.cert_file", file(dir, Managed::CERTIFICATE)),
        ("tls.internal_rpc.key_file", file(dir, Managed::CERTIFICATE)),
        ("tls.internal_rpc.verify_incoming", json!(true)),
        ("tls.internal_rpc.verify_outgoing", json!(true)),
        ("tls.internal_rpc.verify_server_hostname", json!(true)),
    ]
}

/// Refuses the keys that a managed host cannot have. `bootstraps` says that this start creates the cluster.
fn check_unsupported(read: &SettingReader, identity: &HostIdentity, bootstraps: bool) -> Result<()> {
    let is_set = |key| read.value(key).is_some_and(|value| value != "" && *value != json!([]));
    let is_off = |key| read.value(key).is_some_and(|port| port == -1);
    let is_secondary = crate::config::acl::other_primary(read, &identity.datacenter.to_ascii_lowercase()).is_some();
    let refuse = |keys: &[&'static str], holds: &dyn Fn(&'static str) -> bool, reason: &str| {
        let key = keys.iter().find(|key| holds(key));
        key.map_or(Ok(()), |key| {
            Err(read.wrong(key, format!("with init or a join token, {reason}: remove the setting")))
        })
    };
    refuse(&["encrypt"], &is_set, "the cluster provides the gossip key")?;
    refuse(&["tls.defaults.ca_path", "tls.internal_rpc.ca_path"], &is_set, "nodes trust only the cluster's CA")?;
    refuse(&["ports.serf_lan", "ports.server"], &is_off, "hosts need this port")?;
    let further = "a further datacenter begins with a join token of the primary one";
    refuse(&["retry_join_wan", "start_join_wan"], &|key| bootstraps && is_set(key), further)?;
    refuse(&["primary_datacenter"], &|_| bootstraps && is_secondary, further)?;
    let names = ["auto_encrypt.dns_san", "auto_encrypt.ip_san"];
    refuse(&names, &|key| !identity.server && is_set(key), "only servers choose the names in their certificates")
}

/// The keys that the operator can override.
fn defaults(read: &SettingReader, dir: &Path, server: bool) -> Result<ImpliedSettings> {
    let localhost = IpAddr::from(Ipv4Addr::LOCALHOST);
    let clients = read.addrs("client_addr")?;
    // Listeners with TLS may face the network. Those without it (`plain`) stay on loopback.
    let encrypted = match address::bind_addr(read)? {
        _ if !clients.is_empty() => clients.clone(),
        None => vec![Ipv4Addr::UNSPECIFIED.into()],
        Some(bind) if bind.is_unspecified() || bind.is_loopback() => vec![bind],
        Some(bind) => vec![localhost, bind],
    };
    let list = |addresses: &[IpAddr]| json!(Vec::from_iter(addresses.iter().map(IpAddr::to_string)).join(" "));
    let loopback = Vec::from_iter(clients.into_iter().filter(IpAddr::is_loopback));
    let plain = if loopback.is_empty() { list(&[localhost]) } else { list(&loopback) };
    let mut defaults = vec![
        ("acl.default_policy", json!("deny")),
        ("acl.enable_token_persistence", json!(true)),
        ("require_auth", json!(true)),
        ("ui_config.enabled", json!(true)),
        ("addresses.http", plain.clone()),
        ("addresses.dns", plain),
        ("addresses.https", list(&encrypted)),
        ("ports.https", json!(8501)),
        ("tls.defaults.cert_file", file(dir, Managed::CERTIFICATE)),
        ("tls.defaults.key_file", file(dir, Managed::CERTIFICATE)),
    ];
    if server {
        defaults.extend([("backup.dir", file(dir, Managed::BACKUPS)), ("autopilot.min_quorum", json!(3))]);
        for (key, port, addresses) in
            [("ports.etcd", 2379, "addresses.etcd"), ("ports.zookeeper", 2181, "addresses.zookeeper")]
        {
            if read.port(key, Some(port))?.is_some() {
                defaults.extend([(key, json!(port)), (addresses, list(&encrypted))]);
            }
        }
    }
    Ok(defaults)
}
