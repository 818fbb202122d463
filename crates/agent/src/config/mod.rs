//! The configuration of an agent.
//!
//! It is read in two steps. A [`raw::Layer`] is one source, such as a file or a flag, with its keys and JSON types
//! checked. [`Config`] is the result of all layers, with types and default values. `merge` combines the layers by
//! Consul's rules: later values replace earlier ones, maps are merged, lists are appended. The order of the layers is:
//! defaults, `-dev` defaults, flags with lists, files and directories as given, flags with one value, `-hcl` fragments.
//!
//! Nothing is ignored silently. An unknown key is an error, which names the most similar known key. A key of Consul
//! without effect becomes one of [`Config::warnings`].
//!
//! Start with [`Config::load`], and then read the table in [`keys`].

mod acl;
mod address;
pub mod advertise;
mod audit;
mod backup;
mod certificates;
mod dns;
pub mod enrollment;
mod etcd;
mod files;
mod gossip;
mod grpc;
pub mod keys;
mod listeners;
pub mod load;
mod memory;
mod merge;
mod mesh;
mod protocol;
pub mod raw;
pub mod recipients;
mod repeated;
mod resolved;
pub mod rules;
pub mod secrets;
mod server_only;
#[doc(hidden)]
pub mod sockaddr;
mod telemetry;
mod wan;
mod zookeeper;

#[cfg(test)]
mod tests;

use std::path::PathBuf;

use serde_json::Value;

use crate::api::definition::ServiceDefinition;
use crate::error::{Error, Result};
use crate::world::World;

use merge::MergedLayers;
use raw::Format;

pub use crate::gossip::{Encrypt, Secret};
pub use acl::Acl;
pub use audit::AuditLog;
pub(crate) use backup::BackupSchedule;
pub use certificates::{AutoEncrypt, Certificates, Tls};
pub use dns::{Dns, DnsCache, RecursorStrategy, Soa};
#[doc(hidden)]
pub use enrollment::{HostIdentity, JoinToken, Managed};
pub use etcd::Etcd;
pub use grpc::{Grpc, GrpcListener};
pub use listeners::Sockets;
pub use memory::parse_size;
pub use mesh::Mesh;
pub use resolved::{
    Addresses, Autopilot, CheckRules, Checkpoints, Config, HttpRules, Join, Limits, LogLevel, Performance, Ports,
    Rates, Ui,
};
pub use rules::log_level;
pub use telemetry::{LogTargets, Telemetry};
pub use wan::Replication;
pub use zookeeper::{ZooKeeper, ZooKeeperUser};

/// The flags of the command line.
#[derive(Debug, Clone, Default)]
pub struct Flags {
    /// `-dev`: a single node that keeps its data in memory.
    pub dev: bool,
    /// `-config-file` and `-config-dir`, as given. Both accept a file or a directory.
    pub paths: Vec<PathBuf>,
    /// `-config-format`: the format of all files, whatever their names.
    pub format: Option<Format>,
    /// Flags with lists, to which files append.
    pub lists: Vec<FlagValue>,
    /// Flags with one value, which override files.
    pub scalars: Vec<FlagValue>,
    /// `-hcl` fragments, which override everything.
    pub hcl: Vec<String>,
}

/// A flag and the configuration key that it sets.
#[derive(Debug, Clone)]
pub struct FlagValue {
    /// The flag: `-http-port`.
    pub flag: &'static str,
    /// The key, as in a file: `ports.http`.
    pub key: &'static str,
    pub value: Value,
}

/// The services in configuration files, each followed by its sidecar if it has one. Other keys are ignored.
///
/// # Errors
/// Those of [`Config::load`].
pub async fn services_in(world: &World, paths: &[PathBuf]) -> Result<Vec<ServiceDefinition>> {
    let mut merged = MergedLayers::default();
    for layer in files::read(world, paths, None, &mut Vec::new()).await? {
        layer.check()?;
        merged.add(layer);
    }
    rules::services(&merged, &*world.net, &mut Vec::new())
}

impl Config {
    /// Reads and combines all sources.
    ///
    /// # Errors
    /// `Operator` for the first error, with its source and key. Unknown keys of one source are reported together.
    pub async fn load(world: &World, flags: &Flags) -> Result<Config> {
        load::load_config(world, flags).await.map_err(|error| match error {
            Error::Retry(reason) => Error::Operator(reason),
            error => error,
        })
    }
}
