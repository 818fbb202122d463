//! The root certificate. The cluster's first leader creates it, and it stays for ever.
//!
//! Some clients wait for it when they start. Nothing is signed with it: its private key was deleted at once, because
//! quorate has no service mesh.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::table::{self, Row, Table};
use super::{Key, Step, Subject};
use crate::codec::Stored;
use crate::error::{Error, Result};
use crate::limits::MAX_ROOT;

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

#[derive(Debug, Clone, Default)]
pub struct Authority {
    /// At most one row, with the empty key.
    pub(super) roots: Table<RootRow>,
}

impl Authority {
    pub fn root(&self) -> Option<&RootRow> {
        self.roots.get(b"").map(|row| &**row)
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
