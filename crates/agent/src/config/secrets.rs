//! Secrets as automation leaves them: empty because a variable was not set, or with the line break of a file.
//!
//! An empty secret never turns security off silently. A new host refuses to start with it. It only causes a warning where
//! a refusal would stop a host that already has a cluster, or where templates for Consul write `""` for "none".
//!
//! `purpose` says which keys of the table are secrets. Start with `check`.

use std::io;
use std::path::Path;

use serde_json::Value;

use super::keys::{Fate, Key, Kind};
use super::merge::MergedSetting;
use super::rules::SettingReader;
use super::zookeeper;
use crate::error::Result;
use crate::world::World;

/// What a secret is for, and so what its absence means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SecretPurpose {
    /// It turns on TLS and access control.
    Enrollment,
    GossipKey,
    TlsKey,
    FirstToken,
    /// It replaces the default token for some clients, which can be meant to restrict them.
    ClientToken,
    /// The agent presents it. Without it, the agent has fewer permissions.
    OwnToken,
}

/// `None` unless the key has a secret, or names a file with one. A new key of a known family is covered by itself.
pub(super) fn purpose(key: &Key) -> Option<SecretPurpose> {
    Some(match key.path {
        _ if key.fate != Fate::Used => return None,
        "join_token" | "join_token_file" | "init_file" | "init_from" => SecretPurpose::Enrollment,
        "encrypt" => SecretPurpose::GossipKey,
        "acl.tokens.initial_management" => SecretPurpose::FirstToken,
        path if path.ends_with(".key_file") => SecretPurpose::TlsKey,
        path if path.ends_with(".certificate_tokens") || path == zookeeper::USERS => SecretPurpose::ClientToken,
        path if path.starts_with("acl.tokens.") || path == "init_identity" => SecretPurpose::OwnToken,
        _ if matches!(key.kind, Kind::Services | Kind::Checks | Kind::Watches) => SecretPurpose::OwnToken,
        _ => return None,
    })
}

/// The secrets in the value of a key.
fn texts<'a>(key: &Key, value: &'a mut Value) -> Vec<&'a mut Value> {
    match (purpose(key), key.kind) {
        (None, _) => Vec::new(),
        (_, Kind::Text) => vec![value],
        (_, Kind::Labels) => value.as_object_mut().into_iter().flat_map(|map| map.values_mut()).collect(),
        _ => fields(value, "token"),
    }
}

/// The fields with this name in some definitions, and in the definitions within them.
fn fields<'a>(value: &'a mut Value, wanted: &str) -> Vec<&'a mut Value> {
    const NESTED: [&str; 5] = ["check", "checks", "connect", "sidecar_service", "sidecarservice"];
    let within = |(name, value): (&String, &'a mut Value)| match name.to_ascii_lowercase() {
        name if name == wanted => vec![value],
        name if NESTED.contains(&&*name) => fields(value, wanted),
        _ => Vec::new(),
    };
    match value {
        Value::Array(list) => list.iter_mut().flat_map(|part| fields(part, wanted)).collect(),
        Value::Object(map) => map.iter_mut().flat_map(within).collect(),
        _ => Vec::new(),
    }
}

/// Removes the white space around secrets, with which no client could send a token in a header.
pub(super) fn trim(key: &Key, value: &mut Value) {
    for secret in texts(key, value) {
        if let Value::String(text) = secret {
            *text = text.trim().into();
        }
    }
}

/// Whether the node of this data directory has ever known a cluster or another node. An unreadable directory may have.
pub async fn has_met_others(world: &World, dir: &Path) -> bool {
    const SIGNS: [&str; 4] = ["cluster-id", "last-cluster-id", "left-cluster-id", "gossip"];
    match world.disk.list(dir).await {
        Ok(names) => names.iter().any(|name| SIGNS.contains(&&**name)),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

/// Whether the host of this data directory has been in a cluster, also as an agent of Consul.
pub async fn has_been_member(world: &World, dir: &Path) -> bool {
    has_met_others(world, dir).await || has_run_consul(world, dir).await
}

async fn has_run_consul(world: &World, dir: &Path) -> bool {
    world.disk.list(&dir.join("serf")).await.is_ok_and(|names| !names.is_empty())
}

/// What a host is, as far as its empty secrets matter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HostStage {
    /// Its cluster provides its secrets, or it is a server of `-dev`.
    Provided,
    /// It has been in a cluster, so it must start again after an upgrade.
    Member,
    New,
}

pub(super) async fn host_stage(world: &World, read: &SettingReader<'_>, is_provided: bool) -> HostStage {
    match read.text("data_dir").map(Path::new) {
        _ if is_provided => HostStage::Provided,
        Some(dir) if has_been_member(world, dir).await => HostStage::Member,
        _ => HostStage::New,
    }
}

/// Returns a warning for each empty secret that weakens this host.
///
/// # Errors
/// A new host would run without the protection that its operator has tried to turn on.
pub(super) fn check(read: &SettingReader, stage: HostStage) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    for (key, setting) in read.merged.settings() {
        let Some(purpose) = purpose(key) else { continue };
        let (source, mut value) = (read.source_of(key.path), setting.value.clone());
        // Unlike a token, a password can have such characters on purpose.
        if fields(&mut value, "password").iter().filter_map(|it| it.as_str()).any(|text| text != text.trim()) {
            warnings.push(format!("{source}: a password begins or ends with white space, which clients must send too"));
        }
        let is_empty = texts(key, &mut value).iter().any(|text| text.as_str() == Some(""));
        let Some(risk) = risk(read, purpose, stage).filter(|_| is_empty) else { continue };
        let message = format!("{risk}: give it a value, or remove it if that is intended");
        if stage == HostStage::New && is_mistake(read, purpose, setting) {
            return Err(read.wrong(key.path, message));
        }
        warnings.push(format!("{source}: {message}"));
    }
    Ok(warnings)
}

fn is_set(read: &SettingReader, key: &str) -> bool {
    read.text(key).is_some_and(|text| !text.is_empty())
}

/// `None` if an empty secret weakens nothing.
fn risk(read: &SettingReader, purpose: SecretPurpose, stage: HostStage) -> Option<&'static str> {
    match purpose {
        SecretPurpose::ClientToken => {
            Some("has an empty token, so that client gets the rights of clients without a token")
        }
        _ if stage == HostStage::Provided => None,
        SecretPurpose::Enrollment => {
            Some("is empty, so this host gets neither TLS nor access control from a join token")
        }
        SecretPurpose::GossipKey => Some("is empty, so it does not encrypt the traffic between agents"),
        SecretPurpose::TlsKey if !is_set(read, "tls.defaults.key_file") => Some("is empty, so it turns on no TLS"),
        SecretPurpose::FirstToken if read.flag("acl.enabled", false) && read.flag("server", false) => {
            Some("is empty, so a new cluster gives its first token to whoever asks first")
        }
        SecretPurpose::TlsKey | SecretPurpose::FirstToken | SecretPurpose::OwnToken => None,
    }
}

/// Whether an empty secret is more than the way in which a template leaves a feature off.
fn is_mistake(read: &SettingReader, purpose: SecretPurpose, setting: &MergedSetting) -> bool {
    let is_flag = setting.source.starts_with('-') && setting.source != "-hcl";
    match purpose {
        // A join token conflicts with `encrypt`. So if that is set, the empty token is meant to be off.
        SecretPurpose::Enrollment => !is_set(read, "encrypt"),
        // An empty flag, or an empty value that overrides a real one, points to a variable that was not set.
        SecretPurpose::GossipKey | SecretPurpose::TlsKey | SecretPurpose::FirstToken => {
            is_flag || setting.has_replaced_text
        }
        SecretPurpose::ClientToken | SecretPurpose::OwnToken => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::config::keys;
    use crate::config::tests::{load, load_files, message, scalar};
    use crate::config::{Flags, raw::Layer};

    fn secrets() -> impl Iterator<Item = (&'static Key, SecretPurpose)> {
        keys::all().iter().filter_map(|key| Some((key, purpose(key)?)))
    }

    /// A file that sets a key to a value with this secret.
    fn file(key: &'static Key, secret: &str) -> String {
        let value = match keys::current(key).kind {
            Kind::Text => json!(secret),
            Kind::Labels => json!({"client": secret}),
            Kind::Services => json!({"name": "a", "token": secret, "check": {"ttl": "1s", "token": secret}}),
            Kind::Checks => json!({"name": "a", "ttl": "1s", "token": secret}),
            Kind::Watches => json!({"type": "nodes", "args": ["true"], "token": secret}),
            _ => json!([{"name": "a", "password": "b", "token": secret}]),
        };
        Value::Object(Layer::of_flag(&scalar("", key.path, value)).tree).to_string()
    }

    #[test]
    fn every_key_that_is_named_like_a_secret_has_a_purpose() {
        const WORDS: [&str; 9] =
            ["token", "secret", "password", "key", "encrypt", "users", "init", "identity", "credential"];
        let is_suspect = |key: &&Key| {
            key.fate == Fate::Used
                && matches!(key.kind, Kind::Text | Kind::Texts | Kind::Labels | Kind::Any)
                && WORDS.iter().any(|word| key.path.contains(word))
                && !key.path.ends_with("_san")
        };
        let lacking = Vec::from_iter(keys::all().iter().filter(is_suspect).filter(|key| purpose(key).is_none()));
        assert!(lacking.is_empty() && secrets().count() > 20, "{lacking:?}");
    }

    #[test]
    fn no_empty_secret_weakens_a_host_silently() {
        let base = ("/base.json", r#"{"server": true, "acl": {"enabled": true}}"#);
        for key in keys::all() {
            let Some(purpose) = purpose(keys::current(key)) else { continue };
            for empty in ["", " \n"] {
                let text = file(key, empty);
                let reports = |files: &[(&str, &str)]| {
                    let warnings = load_files(files).unwrap_or_else(|error| panic!("{text}: {error}")).warnings;
                    warnings.iter().any(|it| it.contains(key.path) && it.contains("empty"))
                };
                let new = [base, ("/a.json", text.as_str())];
                match purpose {
                    SecretPurpose::Enrollment => assert!(message(load_files(&new)).contains("is empty"), "{text}"),
                    _ => assert_eq!(reports(&new), purpose != SecretPurpose::OwnToken, "{text}"),
                }
                let paths = vec!["/base.json".into(), "/a.json".into()];
                let flags = Flags { paths, hcl: vec!["data_dir = \"/d\"".into()], ..Flags::default() };
                let member = load(&[new[0], new[1], ("/d/cluster-id", "")], &flags).unwrap();
                assert!(
                    purpose == SecretPurpose::OwnToken || member.warnings.iter().any(|it| it.contains("empty")),
                    "{text}"
                );
            }
        }
    }

    #[test]
    fn no_empty_secret_changes_a_host_of_init() {
        let init = ("/init.json", r#"{"init": true}"#);
        let expected = load_files(&[init]).unwrap();
        let secrets = secrets().map(|(key, _)| key).filter(|key| key.kind == Kind::Text);
        let defaults = ["acl.default_policy", "addresses.http", "tls.defaults.cert_file"];
        for key in secrets.chain(defaults.map(|path| keys::find(path).unwrap())) {
            let config = load_files(&[init, ("/a.json", &file(key, ""))]).unwrap();
            assert_eq!((&config.acl, &config.tls), (&expected.acl, &expected.tls), "{}", key.path);
            assert_eq!((config.http_addrs(), &config.warnings), (expected.http_addrs(), &Vec::new()), "{}", key.path);
            assert!(config.etcd.unwrap().tls.is_some() && config.zookeeper.unwrap().tls.is_some(), "{}", key.path);
        }
    }

    #[test]
    fn an_empty_key_is_refused_as_a_flag_and_over_another_key() {
        let (key, empty) = (("/a.hcl", r#"encrypt = "pUqJrVyVRj5jsiYEkM/tFQ==""#), ("/b.hcl", r#"encrypt = """#));
        assert!(message(load_files(&[key, empty])).contains("/b.hcl: encrypt: is empty"));
        assert!(load_files(&[empty, key]).unwrap().warnings.is_empty());
        assert!(load_files(&[key, ("/b.hcl", r#"join_token = """#)]).is_ok());
        let scalars = vec![scalar("-data-dir", "data_dir", json!("/d")), scalar("-encrypt", "encrypt", json!(""))];
        assert!(message(load(&[], &Flags { scalars, ..Flags::default() })).contains("-encrypt: encrypt: is empty"));
    }

    #[test]
    fn white_space_around_a_secret_does_not_count() {
        for (key, _) in secrets() {
            let merged = |secret| {
                let mut merged = crate::config::MergedLayers::default();
                merged.add(Layer::new("", serde_json::from_str(&file(key, secret)).unwrap()));
                merged.values()
            };
            assert_eq!(merged(" secret\r\n"), merged("secret"), "{}", key.path);
        }
        let config = load_files(&[("/a.hcl", r#"zookeeper { users = [{ name = "a", password = "b\n" }] }"#)]).unwrap();
        assert!(config.warnings.iter().any(|it| it.contains("white space")), "{:?}", config.warnings);
    }

    #[test]
    fn a_secret_of_the_wrong_type_is_not_repeated() {
        let message = message(load_files(&[("/a.json", r#"{"acl_master_token": ["SECRET"]}"#)]));
        assert!(message.contains("must be a string") && !message.contains("SECRET"), "{message}");
    }
}
