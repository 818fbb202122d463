//! The settings of the service mesh.
//!
//! 0.5.0 starts with any value of these keys. So one that cannot be honoured is no error. It turns the mesh
//! off, because a mesh without it could allow more than its operator wants. Only some mistakes in `ca_config` stop
//! the start: see `check_authority`.

use std::ops::RangeInclusive;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::raw::parts;
use super::rules::SettingReader;
use crate::api::ca::{Configuration, PROVIDER};
use crate::api::config_entry::{ConfigEntry, Invalid, MESH, PROXY_DEFAULTS, SERVICE_DEFAULTS, SERVICE_INTENTIONS};
use crate::api::decode::{self, Unknown, same_name};
use crate::api::intention::{ALLOW, DENY};
use crate::error::{Error, Result};
use crate::limits;

#[derive(Debug, Clone)]
pub struct Mesh {
    /// `connect.enabled`
    pub enabled: bool,
    /// `connect.ca_config`, for a cluster whose authority has no configuration.
    pub authority: Option<Configuration>,
    /// `config_entries.bootstrap`: each new leader creates those that are missing.
    pub bootstrap: Vec<ConfigEntry>,
    /// Whether `default_intention_policy` allows. Without it, `acl.default_policy` decides.
    pub allows_by_default: Option<bool>,
    pub sidecar_ports: RangeInclusive<u16>,
}

impl Default for Mesh {
    fn default() -> Self {
        let sidecar_ports = limits::SIDECAR_PORTS;
        Mesh { enabled: true, authority: None, bootstrap: Vec::new(), allows_by_default: None, sidecar_ports }
    }
}

impl Mesh {
    /// Whether this agent denies by default, whatever its servers say.
    pub fn overrides_default(&self) -> bool {
        self.allows_by_default == Some(false)
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ConnectSection {
    enabled: Option<bool>,
    ca_provider: String,
    ca_config: Map<String, Value>,
    enable_mesh_gateway_wan_federation: bool,
}

pub(super) fn read(read: &SettingReader, server: bool, warnings: &mut Vec<String>) -> Result<Mesh> {
    let connect = decode::from_value(read.value("connect").cloned().unwrap_or_default(), Unknown::Refused)
        .map_err(|reason| read.wrong("connect", reason));
    if server && let Ok(connect) = &connect {
        check_authority(connect).map_err(|reason| wrong_authority(read, &reason))?;
    }
    Ok(connect.and_then(|connect| checked(read, connect, warnings)).unwrap_or_else(|error| {
        warnings.push(format!("{error}. Until that is corrected, the service mesh is off on this agent"));
        Mesh { enabled: false, ..Mesh::default() }
    }))
}

/// Finds the mistakes with which a server of Consul does not work either. In other fields, Consul takes more than quorate.
fn check_authority(connect: &ConnectSection) -> Result<(), String> {
    const AS_IN_CONSUL: [&str; 2] = ["LeafCertTTL", "ClusterID"];
    if connect.enabled != Some(true) || !["", PROVIDER].contains(&&*connect.ca_provider) {
        return Ok(());
    }
    let mut fields = connect.ca_config.clone();
    fields.retain(|name, _| AS_IN_CONSUL.iter().any(|strict| same_name(name, strict)));
    Configuration::of(fields).settings().map(drop)
}

fn wrong_authority(read: &SettingReader, reason: &str) -> Error {
    read.wrong("connect", format!("ca_config: {}", reason.trim_start_matches("Config: ")))
}

fn checked(read: &SettingReader, connect: ConnectSection, warnings: &mut Vec<String>) -> Result<Mesh> {
    if connect.enable_mesh_gateway_wan_federation {
        warnings.push(format!("{}: there are no gateways, so servers talk to each other", read.source_of("connect")));
    }
    let enabled = connect.enabled.unwrap_or(true);
    let mut authority = Configuration::of(connect.ca_config);
    authority.provider = if connect.ca_provider.is_empty() { PROVIDER.into() } else { connect.ca_provider };
    if enabled && let Err(reason) = authority.settings() {
        return Err(if authority.provider == PROVIDER {
            wrong_authority(read, &reason)
        } else {
            read.wrong("connect", reason)
        });
    }
    let allows_by_default = read.parsed("default_intention_policy", |text| match text {
        ALLOW | DENY => Ok(text == ALLOW),
        _ => Err(format!("is \"allow\" or \"deny\", not {text:?}")),
    })?;
    let port = |key, default: u16| read.number(key, default.into(), 0, u16::MAX.into()).map(|port| port as u16);
    let (first, last) = limits::SIDECAR_PORTS.into_inner();
    Ok(Mesh {
        enabled,
        authority: Some(authority).filter(|authority| !authority.config.is_empty()),
        bootstrap: bootstrap(read, warnings)?,
        allows_by_default,
        // As in Consul, two zeros leave no port.
        sidecar_ports: port("ports.sidecar_min_port", first)?.max(1)..=port("ports.sidecar_max_port", last)?,
    })
}

fn bootstrap(read: &SettingReader, warnings: &mut Vec<String>) -> Result<Vec<ConfigEntry>> {
    const KEY: &str = "config_entries";
    let mut entries = Vec::new();
    for (name, written) in read.value(KEY).into_iter().flat_map(parts).flatten() {
        if !name.eq_ignore_ascii_case("bootstrap") {
            return Err(read.wrong(KEY, format!("unknown key {name:?} (did you mean \"bootstrap\"?)")));
        }
        for written in parts(written) {
            match ConfigEntry::read(written.clone().into()) {
                Ok(entry) => match entry.validate() {
                    Ok(()) => entries.push(entry),
                    // These have limits and settings of TLS. They stay, and `doctor` reports the field.
                    Err(_) if [SERVICE_DEFAULTS, PROXY_DEFAULTS, MESH].contains(&&*entry.kind) => entries.push(entry),
                    // 0.5.0 runs the mesh with it, and no such entry denies anything.
                    Err(reason) => warnings.push(format!(
                        "{}: an entry is left out: {} {:?}: {reason}",
                        read.source_of(KEY),
                        entry.kind,
                        entry.name
                    )),
                },
                // Without a gateway or a peering, less is possible and not more.
                Err(Invalid::Unsupported(reason)) if !written.values().any(|value| value == SERVICE_INTENTIONS) => {
                    warnings.push(format!("{}: an entry is left out: {reason}", read.source_of(KEY)));
                }
                Err(invalid) => return Err(read.wrong(KEY, invalid)),
            }
        }
    }
    Ok(entries)
}
