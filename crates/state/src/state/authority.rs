//! The root certificate of the cluster.
//!
//! Some clients wait for one when they start, so the first leader creates one and drops its private key. When the first
//! agent asks for a certificate (`auto_encrypt`), a root with a key replaces it. So only a cluster that needs such a key
//! has one in its backups.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::table::{self, Row, Table};
use super::{Key, Step, Subject};
use crate::codec::Stored;
use crate::error::{Error, Result};
use crate::limits::MAX_ROOT;
use crate::secret::Secret;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Root {
    /// The fingerprint: hexadecimal bytes with colons.
    pub id: String,
    /// For people.
    pub name: String,
    pub serial: u64,
    /// The fingerprint of the public key.
    pub signing_key_id: String,
    /// The part of the trust domain before `.consul`.
    pub trust_domain: Uuid,
    /// The start of its validity, in seconds since 1970.
    pub not_before: u64,
    /// The end of its validity.
    pub not_after: u64,
    /// In PEM format.
    pub certificate: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootRow {
    pub root: Root,
    /// The revision that stored it.
    pub create_index: u64,
}

impl Stored for RootRow {
    const NAME: &'static str = "root certificate";
    const VERSION: u8 = 1;
}

impl Row for RootRow {
    const TABLE: u8 = table::id::ROOTS;
}

/// The private key of the root, in PEM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RootKey(Secret);

impl Stored for RootKey {
    const NAME: &'static str = "key of the root certificate";
    const VERSION: u8 = 1;
}

impl Row for RootKey {
    const TABLE: u8 = table::id::ROOT_KEYS;
}

#[derive(Debug, Clone, Default)]
pub struct Authority {
    /// At most one row, with the empty key.
    pub(super) roots: Table<RootRow>,
    /// The same.
    pub(super) keys: Table<RootKey>,
}

impl Authority {
    pub fn root(&self) -> Option<&RootRow> {
        self.roots.get(b"").map(|row| &**row)
    }

    /// The root with its private key, if it has one.
    pub fn signer(&self) -> Option<(&Root, &Secret)> {
        Some((&self.root()?.root, &self.keys.get(b"")?.0))
    }

    /// Replaces a root that cannot sign. If two servers have each made one, the first one stays.
    pub(super) fn install(&mut self, root: &Root, key: &Secret, step: &mut Step<'_>) -> Result<bool> {
        if key.0.len().max(root.certificate.len()) > MAX_ROOT {
            return Err(Error::Request(format!("a root certificate and its key have at most {MAX_ROOT} bytes each")));
        }
        if self.signer().is_some() {
            return Ok(false);
        }
        self.roots.remove(b"");
        self.keys.insert(Key::from(""), RootKey(key.clone()));
        self.keep(root, step)
    }

    /// After a restore at this revision. Agents may have certificates of a root that can sign, so that one is preferred.
    pub(super) fn restored(&self, backup: &Authority, revision: u64) -> Authority {
        let keeps_own = backup.root().is_none() || (backup.signer().is_none() && self.signer().is_some());
        let mut restored = if keeps_own { self } else { backup }.clone();
        if let Some(row) = restored.root().cloned() {
            restored.load(Key::from(""), RootRow { create_index: revision, ..row });
        }
        restored
    }

    /// Stores a root if there is none yet. If two leaders have each made one, the first one stays.
    pub(super) fn keep(&mut self, root: &Root, step: &mut Step<'_>) -> Result<bool> {
        let len = root.certificate.len();
        if len > MAX_ROOT {
            return Err(Error::Request(format!("the root certificate has {len} bytes, the limit is {MAX_ROOT}")));
        }
        if self.root().is_some() {
            return Ok(false);
        }
        self.roots.insert(Key::from(""), RootRow { root: root.clone(), create_index: step.revision });
        step.touch(Subject::Root, Key::from(""));
        Ok(true)
    }

    pub(super) fn load(&mut self, key: Key, row: RootRow) {
        self.roots.insert(key, row);
    }
}
