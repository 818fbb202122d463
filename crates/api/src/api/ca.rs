//! The certificate authority of the service mesh: its roots, its configuration, and the certificates of services.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::decode::{self, Unknown, same_name};
use super::duration::GoDuration;
use crate::limits::{LEAF_LIFE, LEAF_LIVES, MAX_ROOT_LIFE, ROOT_LIFE};
use crate::secret::Secret;

/// The only provider: the built-in one, under Consul's name for it.
pub const PROVIDER: &str = "consul";

/// The body of `GET /v1/connect/ca/roots`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Roots {
    /// The id of the root that signs new certificates.
    #[serde(rename = "ActiveRootID")]
    pub active_root_id: String,
    /// The host part of the cluster's SPIFFE ids.
    pub trust_domain: String,
    /// The active root, and the earlier ones whose certificates can still be valid.
    pub roots: Vec<Root>,
    /// How often earlier roots were revoked. A proxy closes its connections when this changes. Absent if it is 0.
    #[serde(skip_serializing_if = "is_zero")]
    pub revocations: u64,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Root {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// The serial number of the certificate.
    pub serial_number: u64,
    /// The id of the root's key.
    #[serde(rename = "SigningKeyID")]
    pub signing_key_id: String,
    /// The trust domain, without `.consul`.
    pub external_trust_domain: String,
    /// When the certificate becomes valid, in RFC 3339.
    pub not_before: String,
    /// When the certificate expires, in RFC 3339.
    pub not_after: String,
    /// The certificate, in PEM.
    pub root_cert: String,
    /// This root, signed by the one before it.
    pub intermediate_certs: Option<Vec<String>>,
    /// Whether this root signs new certificates.
    pub active: bool,
    /// Always `ec`.
    pub private_key_type: String,
    /// The size of the key.
    pub private_key_bits: u16,
    pub create_index: u64,
    pub modify_index: u64,
}

/// The certificate of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Leaf {
    /// The serial number, as hexadecimal bytes with colons.
    pub serial_number: String,
    /// The certificate, and then its intermediate ones.
    #[serde(rename = "CertPEM")]
    pub cert_pem: String,
    /// Empty in the answer of a server, which never sees it.
    #[serde(rename = "PrivateKeyPEM")]
    pub private_key_pem: Secret,
    pub service: String,
    /// The SPIFFE id of the service.
    #[serde(rename = "ServiceURI")]
    pub service_uri: String,
    /// When the certificate becomes valid, in RFC 3339.
    pub valid_after: String,
    /// When the certificate expires, in RFC 3339.
    pub valid_before: String,
    /// Equals `ModifyIndex`.
    pub create_index: u64,
    /// Rises with each renewal on this agent.
    pub modify_index: u64,
}

/// The body of `POST /v1/connect/ca/sign`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SignRequest {
    pub service: String,
    /// An uncompressed point of the curve P-256, in base64.
    pub public_key: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SignResponse {
    /// The signed certificate.
    pub leaf: Leaf,
    /// The root that has signed it.
    #[serde(rename = "RootID")]
    pub root_id: String,
    /// The index of the roots at that moment.
    pub roots_index: u64,
    /// For how many seconds it is valid. So the agent need not compare two clocks.
    pub lifetime: u64,
}

/// The body of `/v1/connect/ca/configuration`.
#[derive(Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Configuration {
    /// Always `consul`, the built-in provider.
    pub provider: String,
    /// The settings of the provider, such as `LeafCertTTL` and `RootCertTTL`.
    pub config: Map<String, Value>,
    /// Always null.
    pub state: Option<Map<String, Value>>,
    /// Whether a new root is not signed by the old one.
    pub force_without_cross_signing: bool,
    pub create_index: u64,
    pub modify_index: u64,
}

/// It can hold a private key.
impl std::fmt::Debug for Configuration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Configuration({:?})", self.provider)
    }
}

/// What a [`Configuration`] means.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Settings {
    pub leaf_life: Duration,
    pub root_life: Duration,
    /// `None` leaves the root as it is.
    pub key_bits: Option<u16>,
    /// The operator's own key for the root, in PEM.
    pub private_key: Option<Secret>,
    /// The operator's own certificate for that key, in PEM.
    pub root_cert: Option<String>,
    /// The trust domain of a new cluster.
    pub cluster_id: Option<Uuid>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Written {
    #[serde(rename = "LeafCertTTL")]
    leaf_cert_ttl: GoDuration,
    #[serde(rename = "RootCertTTL")]
    root_cert_ttl: GoDuration,
    private_key_type: String,
    private_key_bits: u16,
    private_key: String,
    root_cert: String,
    #[serde(rename = "ClusterID")]
    cluster_id: String,
    // The root signs by itself, and as fast as it is asked. These four have nothing to set.
    #[serde(rename = "IntermediateCertTTL")]
    _intermediate_cert_ttl: GoDuration,
    #[serde(rename = "RotationPeriod")]
    _rotation_period: GoDuration,
    #[serde(rename = "CSRMaxPerSecond")]
    _csr_max_per_second: Value,
    #[serde(rename = "CSRMaxConcurrent")]
    _csr_max_concurrent: Value,
}

impl Configuration {
    /// The built-in provider with these fields.
    pub fn of(config: Map<String, Value>) -> Configuration {
        Configuration { provider: PROVIDER.into(), config, ..Configuration::default() }
    }

    /// That of a cluster whose operator has set none.
    pub fn defaults() -> Configuration {
        let hours = |life: Duration| json!(format!("{}h", life.as_secs() / 3600));
        let fields =
            [("IntermediateCertTTL", *LEAF_LIVES.end()), ("LeafCertTTL", LEAF_LIFE), ("RootCertTTL", ROOT_LIFE)];
        Configuration::of(fields.into_iter().map(|(name, life)| (name.into(), hours(life))).collect())
    }

    /// The fields without the private key, which only the state keeps.
    pub fn public_fields(&self) -> Map<String, Value> {
        self.config.clone().into_iter().filter(|(name, _)| !same_name(name, "PrivateKey")).collect()
    }

    /// # Errors
    /// What is wrong, and the cure.
    pub fn settings(&self) -> Result<Settings, String> {
        if self.provider != PROVIDER {
            return Err(format!("unknown CA provider {:?}: quorate has only {PROVIDER:?}", self.provider));
        }
        let written: Written = decode::from_value_weakly(Value::Object(self.config.clone()), Unknown::Refused)
            .map_err(|error| format!("Config: {error}"))?;
        let life = |written: GoDuration, default| if written.0 == 0 { Some(default) } else { written.to_std() };
        let leaf_life = life(written.leaf_cert_ttl, LEAF_LIFE).filter(|life| LEAF_LIVES.contains(life));
        let leaf_life = leaf_life.ok_or("LeafCertTTL must be between 1h and 8760h")?;
        let root_life =
            life(written.root_cert_ttl, ROOT_LIFE).filter(|life| (leaf_life * 3..=MAX_ROOT_LIFE).contains(life));
        let root_life = root_life.ok_or("RootCertTTL must be between three times LeafCertTTL and 100 years")?;
        let key_bits = match (written.private_key_type.as_str(), written.private_key_bits) {
            ("", 0) => None,
            ("ec", 0) => Some(256),
            ("" | "ec", bits @ (256 | 384)) => Some(bits),
            _ => return Err("the key of a root has PrivateKeyType \"ec\", and 256 or 384 PrivateKeyBits".into()),
        };
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        let (private_key, root_cert) = (given(written.private_key).map(Secret), given(written.root_cert));
        let cluster_id = given(written.cluster_id).map(|id| Uuid::try_parse(&id)).transpose();
        let cluster_id = cluster_id.map_err(|_| "ClusterID must be a UUID")?;
        Ok(Settings { leaf_life, root_life, key_bits, private_key, root_cert, cluster_id })
    }
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            leaf_life: LEAF_LIFE,
            root_life: ROOT_LIFE,
            key_bits: None,
            private_key: None,
            root_cert: None,
            cluster_id: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(config: Value) -> Result<Settings, String> {
        Configuration::of(config.as_object().unwrap().clone()).settings()
    }

    #[test]
    fn settings_are_read_in_both_spellings_and_have_bounds() {
        assert_eq!(Configuration::defaults().settings(), Ok(Settings::default()));
        let read =
            settings(json!({"leaf_cert_ttl": "2h", "PrivateKeyBits": "384", "csr_max_per_second": 50.0})).unwrap();
        assert_eq!((read.leaf_life.as_secs(), read.key_bits), (7200, Some(384)));
        for (config, said) in [
            (json!({"LeafCertTTL": "59m"}), "LeafCertTTL must"),
            (json!({"LeafCertTTL": "-2h"}), "LeafCertTTL must"),
            (json!({"RootCertTTL": "100h"}), "RootCertTTL must"),
            (json!({"PrivateKeyType": "rsa", "PrivateKeyBits": 2048}), "PrivateKeyType"),
            (json!({"cluster_id": "one"}), "ClusterID must"),
            (json!({"LeafTTL": "2h"}), "unknown field"),
        ] {
            assert!(settings(config.clone()).unwrap_err().contains(said), "{config}");
        }
    }
}
