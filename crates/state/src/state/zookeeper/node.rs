//! The row of a node, and the Stat that clients see of it.

use std::ops::Deref;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use super::{ZnodeAcl, ZnodeAclEntry, ZooKeeperIdentity};
use crate::api::zookeeper as api;
use crate::codec::stored;
use crate::state::LogTime;
use crate::state::digest::RowHash;
use crate::state::footprint::CollectionFootprint;
use crate::state::lifecycle::RestoreContext;
use crate::state::table::{TableRow, id};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Znode {
    /// Null is not the same as empty.
    pub data: Option<ZnodeData>,
    pub acl: ZnodeAcl,
    pub kind: ZnodeKind,
    pub czxid: u64,
    pub mzxid: u64,
    /// The last write that created or deleted a child.
    pub pzxid: u64,
    /// In milliseconds since 1970, by the clock of the server that the client asked.
    pub ctime: u64,
    pub mtime: u64,
    pub version: i32,
    pub aversion: i32,
    pub children: u32,
    /// The number of children that were ever created. It is the number of the next sequential one.
    pub created: u64,
}

/// The data of a node with its hash. Each child changes the row of its parent, which must not cost the parent's size.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Bytes", into = "Bytes")]
pub struct ZnodeData {
    hash: u64,
    bytes: Bytes,
}

impl From<Bytes> for ZnodeData {
    fn from(bytes: Bytes) -> ZnodeData {
        ZnodeData { hash: XxHash3_128::oneshot(&bytes) as u64, bytes }
    }
}

impl From<ZnodeData> for Bytes {
    fn from(data: ZnodeData) -> Bytes {
        data.bytes
    }
}

impl Deref for ZnodeData {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ZnodeKind {
    #[default]
    Persistent,
    /// It ends with the session that has this id.
    Ephemeral(i64),
    /// It ends some time after its last child.
    Container,
    /// It ends some time after `until`, once it has no children. A change of its data moves that moment.
    Ttl { millis: u64, until: LogTime },
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZnodeStat {
    pub czxid: u64,
    pub mzxid: u64,
    pub ctime: u64,
    pub mtime: u64,
    pub version: i32,
    pub cversion: i32,
    pub aversion: i32,
    pub ephemeral_owner: i64,
    pub data_length: u32,
    pub children: u32,
    pub pzxid: u64,
}

stored!(Znode, "znode", version 1);

impl TableRow for Znode {
    const TABLE: u8 = id::ZNODES;

    fn overhead(&self) -> u64 {
        self.acl.overhead()
    }

    fn fields(&self, hash: &mut RowHash) -> bool {
        let pair = |high: u32, low: u32| u64::from(high) << 32 | u64::from(low);
        let (kind, numbers) = match self.kind {
            ZnodeKind::Persistent => (0, [None, None]),
            ZnodeKind::Ephemeral(session) => (1, [Some(session.cast_unsigned()), None]),
            ZnodeKind::Container => (2, [None, None]),
            ZnodeKind::Ttl { millis, until } => (3, [Some(millis), Some(until.0)]),
        };
        let versions = pair(self.version.cast_unsigned(), self.aversion.cast_unsigned());
        hash.hashed(self.data.as_ref().map_or(0, |data| data.hash), self.data_length());
        self.acl.fields(hash);
        [self.czxid, self.mzxid, self.pzxid, self.ctime, self.mtime, versions, self.created, pair(kind, self.children)]
            .into_iter()
            .chain(numbers.into_iter().flatten())
            .for_each(|number| hash.number(number));
        true
    }
}

impl ZnodeStat {
    /// A node with this Stat, as the HTTP API has it. A Stat does not tell its kind.
    pub fn describe(self, path: &str, data: Option<&[u8]>, acl: &ZnodeAcl) -> api::Node {
        let ZnodeStat { czxid, mzxid, pzxid, ctime, mtime, version, cversion, aversion, children, .. } = self;
        let grant = |ZnodeAclEntry { permissions, identity: ZooKeeperIdentity { scheme, id } }| api::Grant {
            scheme,
            id,
            permissions,
        };
        let (path, value, is_null) = (path.into(), data.unwrap_or_default().into(), data.is_none());
        let (acl, (kind, session)) = (acl.grants().iter().cloned().map(grant).collect(), Default::default());
        api::Node {
            path,
            value,
            is_null,
            kind,
            session,
            acl,
            czxid,
            mzxid,
            pzxid,
            ctime,
            mtime,
            version,
            cversion,
            aversion,
            children,
        }
    }
}

impl Znode {
    pub fn stat(&self) -> ZnodeStat {
        let Znode { czxid, mzxid, pzxid, ctime, mtime, version, aversion, children, .. } = *self;
        // Creations and deletions. It wraps around, as in ZooKeeper.
        let cversion = (self.created as i32).wrapping_mul(2).wrapping_sub(children.cast_signed());
        let (ephemeral_owner, data_length) = (self.owner().unwrap_or(0), self.data_length() as u32);
        ZnodeStat {
            czxid,
            mzxid,
            ctime,
            mtime,
            version,
            cversion,
            aversion,
            ephemeral_owner,
            data_length,
            children,
            pzxid,
        }
    }

    pub fn data_length(&self) -> usize {
        self.data.as_ref().map_or(0, |data| data.len())
    }

    pub(super) fn owner(&self) -> Option<i64> {
        if let ZnodeKind::Ephemeral(session) = self.kind { Some(session) } else { None }
    }

    /// From when on it can be reaped.
    pub(super) fn due(&self) -> Option<LogTime> {
        match self.kind {
            _ if self.children > 0 => None,
            // Recipes create the container first, and then its child.
            ZnodeKind::Container if self.created > 0 => Some(LogTime(0)),
            ZnodeKind::Ttl { until, .. } => Some(until),
            _ => None,
        }
    }

    /// It keeps its Stat, and the time that it had left in the backup.
    pub(super) fn restored(&self, at: &RestoreContext<'_>) -> Option<Znode> {
        let mut node = self.clone();
        if let ZnodeKind::Ttl { until, .. } = &mut node.kind {
            *until = at.now + Duration::from_millis(until.0.saturating_sub(at.backup.log_time.0));
        }
        Some(node)
    }
}
