//! The access list of a node, and the identities of a connection that it applies to. Nothing is inherited.

use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::state::digest::RowHash;

/// A bit of [`ZnodeAclEntry::permissions`]. Creating and deleting are permissions of the parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ZnodePermission {
    Read = 1,
    Write = 2,
    Create = 4,
    Delete = 8,
    Admin = 16,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ZooKeeperIdentity {
    /// `world`, `ip`, `digest`, `sasl` or `x509`. In a request also `auth`, for the identities of its sender.
    pub scheme: String,
    pub id: String,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ZnodeAclEntry {
    pub permissions: i32,
    pub identity: ZooKeeperIdentity,
}

/// The default gives everybody all permissions, and takes no memory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZnodeAcl(Option<Arc<ZnodeAclEntries>>);

/// Grants, with what each request for their node would have to compute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<ZnodeAclEntry>", into = "Vec<ZnodeAclEntry>")]
struct ZnodeAclEntries {
    hash: u64,
    bytes: usize,
    grants: Vec<ZnodeAclEntry>,
    /// Those with the scheme `ip`, as permissions and network.
    networks: Vec<(i32, IpNet)>,
}

impl From<Vec<ZnodeAclEntry>> for ZnodeAclEntries {
    fn from(grants: Vec<ZnodeAclEntry>) -> ZnodeAclEntries {
        let mut hash = RowHash::new(0, b"");
        for ZnodeAclEntry { permissions, identity } in &grants {
            hash.number(permissions.cast_unsigned().into());
            [&identity.scheme, &identity.id].into_iter().for_each(|text| hash.bytes(text.as_bytes()));
        }
        let networks = grants.iter().filter_map(|grant| Some((grant.permissions, grant.identity.network()?))).collect();
        ZnodeAclEntries {
            hash: hash.finish().0 as u64,
            bytes: grants.iter().map(|grant| grant.identity.bytes()).sum(),
            grants,
            networks,
        }
    }
}

impl From<ZnodeAclEntries> for Vec<ZnodeAclEntry> {
    fn from(list: ZnodeAclEntries) -> Vec<ZnodeAclEntry> {
        list.grants
    }
}

/// Who a connection is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZooKeeperCredentials {
    pub address: Option<IpAddr>,
    /// Its digests, its users of SASL and its certificate.
    pub identities: Vec<ZooKeeperIdentity>,
    /// Access lists do not apply to it.
    pub is_superuser: bool,
}

static OPEN: LazyLock<[ZnodeAclEntry; 1]> = LazyLock::new(|| [ZnodeAclEntry::everybody(31)]);

impl ZnodeAclEntry {
    pub fn everybody(permissions: i32) -> ZnodeAclEntry {
        ZnodeAclEntry { permissions, identity: ZooKeeperIdentity { scheme: "world".into(), id: "anyone".into() } }
    }
}

impl ZooKeeperIdentity {
    pub const DIGEST: &str = "digest";
    pub const X509: &str = "x509";
    pub const SASL: &str = "sasl";
    pub const IP: &str = "ip";

    fn is_valid(&self) -> bool {
        match self.scheme.as_str() {
            "world" => self.id == "anyone",
            Self::IP => self.network().is_some(),
            Self::DIGEST => self.id.split_once(':').is_some_and(|(_, hash)| !hash.is_empty() && !hash.contains(':')),
            Self::X509 => self.id.contains('='),
            Self::SASL => !self.id.is_empty(),
            _ => false,
        }
    }

    fn network(&self) -> Option<IpNet> {
        let id = (self.scheme == Self::IP).then_some(&self.id)?;
        id.parse().ok().or_else(|| id.parse::<IpAddr>().ok().map(IpNet::from))
    }

    /// The size of a grant for it.
    pub fn bytes(&self) -> usize {
        12 + self.scheme.len() + self.id.len()
    }
}

impl From<Vec<ZnodeAclEntry>> for ZnodeAcl {
    fn from(grants: Vec<ZnodeAclEntry>) -> ZnodeAcl {
        ZnodeAcl((grants != *OPEN).then(|| Arc::new(grants.into())))
    }
}

impl ZnodeAcl {
    pub fn grants(&self) -> &[ZnodeAclEntry] {
        self.0.as_ref().map_or(&*OPEN, |list| &list.grants)
    }

    pub fn is_open(&self) -> bool {
        self.0.is_none()
    }

    /// The size of its texts and numbers.
    pub fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |list| list.bytes)
    }

    pub(super) fn fields(&self, hash: &mut RowHash) {
        self.0.iter().for_each(|list| hash.hashed(list.hash, list.bytes));
    }

    pub fn allows(&self, credentials: &ZooKeeperCredentials, wanted: ZnodePermission) -> bool {
        let Some(list) = self.0.as_ref().filter(|_| !credentials.is_superuser) else { return true };
        let gives = |permissions: i32| permissions & wanted as i32 != 0;
        let is_named =
            |identity: &ZooKeeperIdentity| identity.scheme == "world" || credentials.identities.contains(identity);
        let is_inside = |network: &IpNet| credentials.address.is_some_and(|address| network.contains(&address));
        list.grants.iter().any(|grant| gives(grant.permissions) && is_named(&grant.identity))
            || list.networks.iter().any(|(permissions, network)| gives(*permissions) && is_inside(network))
    }

    /// The list to store for one that a client has sent: without repeats, and with its identities in place of `auth`.
    /// `None` if it is invalid, or larger than `max` bytes.
    pub fn resolve(&self, credentials: &ZooKeeperCredentials, max_bytes: usize) -> Option<ZnodeAcl> {
        let Some(sent) = &self.0 else { return Some(ZnodeAcl::default()) };
        let (mut seen, mut grants, mut bytes) = (std::collections::BTreeSet::new(), Vec::new(), 0);
        for ZnodeAclEntry { permissions, identity } in sent.grants.iter().filter(|grant| seen.insert(*grant)) {
            let identities = match identity.scheme.as_str() {
                "auth" if !credentials.identities.is_empty() => &credentials.identities[..],
                _ if identity.is_valid() => std::slice::from_ref(identity),
                _ => return None,
            };
            for identity in identities {
                bytes += identity.bytes();
                grants.push(ZnodeAclEntry { permissions: *permissions, identity: identity.clone() });
            }
            if bytes > max_bytes {
                return None;
            }
        }
        (!grants.is_empty()).then(|| grants.into())
    }

    /// The same without the hashes of passwords.
    pub fn redacted(&self) -> ZnodeAcl {
        let redact = |grant: &ZnodeAclEntry| {
            let mut grant = grant.clone();
            if grant.identity.scheme == ZooKeeperIdentity::DIGEST {
                grant.identity.id = format!("{}:x", grant.identity.id.split(':').next().unwrap_or_default());
            }
            grant
        };
        Vec::from_iter(self.grants().iter().map(redact)).into()
    }
}
