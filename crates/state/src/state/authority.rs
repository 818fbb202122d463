//! The certificate authority of the cluster: the root that signs, its key, and the roots before it.
//!
//! Old data can have a root without a key, which the leader replaces. The state makes no keys and reads no certificates: both
//! come with the command.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::formats::Semantics;
use super::lifecycle::RestoreContext;
use super::refusal::{Refusal, Result};
use super::table::{self, Table, TableRow};
use super::{CommandExecution, Key, WatchSubject};
use crate::codec::stored;
use crate::limits::{MAX_RETIRED_ROOTS, MAX_ROOT};
use crate::secret::Secret;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaRoot {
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
    pub root: CaRoot,
    /// The revision that stored it.
    pub create_index: u64,
}

stored!(RootRow, "root certificate", version 1);

impl TableRow for RootRow {
    const TABLE: u8 = table::id::ROOTS;
}

/// The private key of the root, in PEM.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RootKey(Secret);

stored!(RootKey, "key of the root certificate", version 1);

impl TableRow for RootKey {
    const TABLE: u8 = table::id::ROOT_KEYS;
}

/// What the authority has besides its root.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AuthorityRow {
    /// The JSON of the operator's configuration, which can hold a key. Empty if there is none.
    pub configuration: Secret,
    /// The revisions that have set the configuration first and last.
    pub indexes: (u64, u64),
    /// The root, signed by the one before it, in PEM. Then that one, signed by the one before it, and so on.
    pub cross_signed: String,
    /// The oldest first.
    pub retired: Vec<RetiredRoot>,
    /// The longest life of leaves that any configuration has had, in seconds.
    pub longest_life: u64,
    /// How often the earlier roots were revoked. The roots alone do not tell that from ordinary rotations.
    #[serde(default)]
    pub revocations: u64,
}

/// A root that signs no more.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetiredRoot {
    pub row: RootRow,
    /// When its last certificate has expired, in seconds since 1970.
    pub until: u64,
}

impl AuthorityRow {
    pub(super) fn restored(&self, at: &RestoreContext<'_>) -> Option<AuthorityRow> {
        let indexes = if self.indexes.0 > 0 { (at.revision, at.revision) } else { self.indexes };
        Some(AuthorityRow { indexes, ..self.clone() })
    }
}

impl TableRow for AuthorityRow {
    const TABLE: u8 = table::id::AUTHORITY;
}

/// Add new changes at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthorityChange {
    /// The reply is `false` if the authority has changed since the proposer read it.
    Set {
        /// What the proposer has read: the id of the root, and the last index of the configuration.
        seen: (String, u64),
        /// A new configuration, and its life of leaves in seconds.
        configuration: Option<(Secret, u64)>,
        rotation: Option<Box<CaRootRotation>>,
    },
    /// Forgets the retired roots whose time is over at this moment, in seconds since 1970.
    Prune { now: u64 },
}

impl AuthorityChange {
    /// Revokes the retired roots, and keeps the current one.
    pub(super) const REVOKE_RETIRED: AuthorityChange = AuthorityChange::Prune { now: u64::MAX };

    fn is_revocation(&self) -> bool {
        match self {
            AuthorityChange::Set { rotation, .. } => rotation.as_ref().is_some_and(|new| new.retire_until.is_none()),
            AuthorityChange::Prune { .. } => *self == AuthorityChange::REVOKE_RETIRED,
        }
    }
}

/// A new root.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaRootRotation {
    pub root: CaRoot,
    pub key: Secret,
    /// See [`AuthorityRow::cross_signed`].
    pub cross_signed: String,
    /// [`RetiredRoot::until`] of the root before it. `None` revokes all earlier roots.
    pub retire_until: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct CertificateAuthority {
    /// At most one row, with the empty key.
    pub(super) roots: Table<RootRow>,
    /// The same.
    pub(super) keys: Table<RootKey>,
    /// The same.
    pub(super) rows: Table<AuthorityRow>,
}

impl CertificateAuthority {
    pub fn root(&self) -> Option<&RootRow> {
        self.roots.get(b"").map(|row| &**row)
    }

    /// The root with its private key, if it has one.
    pub fn signer(&self) -> Option<(&CaRoot, &Secret)> {
        Some((&self.root()?.root, &self.keys.get(b"")?.0))
    }

    pub fn row(&self) -> AuthorityRow {
        self.rows.get(b"").map(|row| AuthorityRow::clone(row)).unwrap_or_default()
    }

    pub(super) fn change(
        &mut self,
        change: &AuthorityChange,
        semantics: Semantics,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        let (mut row, Some(current)) = (self.row(), self.root().cloned()) else { return Ok(false) };
        match change {
            AuthorityChange::Prune { now } => row.retired.retain(|retired| retired.until > *now),
            AuthorityChange::Set { seen: (root, index), .. } if (root, *index) != (&current.root.id, row.indexes.1) => {
                return Ok(false);
            }
            AuthorityChange::Set { configuration, rotation, .. } => {
                if let Some((text, leaf_life)) = configuration {
                    check_sizes(&[&text.0])?;
                    let created = Some(row.indexes.0).filter(|index| *index > 0).unwrap_or(step.revision);
                    (row.configuration, row.indexes) = (text.clone(), (created, step.revision));
                    row.longest_life = row.longest_life.max(*leaf_life);
                }
                if let Some(rotation) = rotation {
                    self.rotate(current, rotation, &mut row, step)?;
                }
            }
        }
        if change.is_revocation() && semantics.counts_root_revocations() {
            row.revocations = row.revocations.wrapping_add(1);
        }
        if matches!(change, AuthorityChange::Set { rotation: Some(_), .. }) || row != self.row() {
            self.rows.insert(Key::from(""), row);
            step.touch(WatchSubject::Root, Key::from(""));
        }
        Ok(true)
    }

    fn rotate(
        &mut self,
        old: RootRow,
        new: &CaRootRotation,
        row: &mut AuthorityRow,
        step: &CommandExecution<'_>,
    ) -> Result<()> {
        check_sizes(&[&new.root.certificate, &new.key.0, &new.cross_signed])?;
        match new.retire_until {
            Some(until) => row.retired.push(RetiredRoot { row: old, until }),
            None => row.retired.clear(),
        }
        row.retired.retain(|retired| retired.row.root.id != new.root.id);
        if row.retired.len() > MAX_RETIRED_ROOTS {
            return Err(Refusal::TooManyRetiredRoots);
        }
        row.cross_signed.clone_from(&new.cross_signed);
        self.roots.insert(Key::from(""), RootRow { root: new.root.clone(), create_index: step.revision });
        self.keys.insert(Key::from(""), RootKey(new.key.clone()));
        Ok(())
    }

    /// Replaces a root that cannot sign. If two servers have each made one, the first one stays.
    pub(super) fn install(&mut self, root: &CaRoot, key: &Secret, step: &mut CommandExecution<'_>) -> Result<bool> {
        check_sizes(&[&root.certificate, &key.0])?;
        if self.signer().is_some() {
            return Ok(false);
        }
        self.roots.remove(b"");
        self.keys.insert(Key::from(""), RootKey(key.clone()));
        self.store_root(root, step)
    }

    /// Stores a root if there is none yet. If two leaders have each made one, the first one stays.
    pub(super) fn store_root(&mut self, root: &CaRoot, step: &mut CommandExecution<'_>) -> Result<bool> {
        let len = root.certificate.len();
        if len > MAX_ROOT {
            return Err(Refusal::RootTooLarge { len });
        }
        if self.root().is_some() {
            return Ok(false);
        }
        self.roots.insert(Key::from(""), RootRow { root: root.clone(), create_index: step.revision });
        step.touch(WatchSubject::Root, Key::from(""));
        Ok(true)
    }

    pub(super) fn load(&mut self, key: Key, row: RootRow) {
        self.roots.insert(key, row);
    }
}

fn check_sizes(texts: &[&str]) -> Result<()> {
    match texts.iter().all(|text| text.len() <= MAX_ROOT) {
        true => Ok(()),
        false => Err(Refusal::AuthorityTooLarge),
    }
}
