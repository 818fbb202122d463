//! The data of a replica: how its source reads it, and how the copy writes it.
//!
//! A record has the content of a row. Indexes and locks belong to one datacenter, and are not copied.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::ReplicatedDataset;
use crate::state::acl::{
    AclExtension, AclExtensionOwner, AclGrants, AclPolicy, AclRole, AclTables, AclToken, TokenPrincipal, TokenRow,
    hashed_secret, id_of,
};
use crate::state::config::{ConfigTable, StoredConfigEntry};
use crate::state::folder::ReplicatedKeyProtection;
use crate::state::lifecycle::{OnReplication, ReplicaRecordIter};
use crate::state::refusal::{Refusal, Result};
use crate::state::tables::TABLES;
use crate::state::{CommandExecution, Key, KvRow, State};

/// The name of a record.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReplicaRecordId {
    Key(Key),
    Token(Uuid),
    Policy(Uuid),
    Role(Uuid),
    Extension(AclExtensionOwner),
    /// By kind and name.
    Config(String, String),
    /// By the accessor of its token.
    Identity(Uuid),
    Protection(ReplicatedKeyProtection),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaRecord {
    Key {
        key: Key,
        value: Bytes,
        flags: u64,
    },
    Token {
        accessor: Uuid,
        token: Box<AclToken>,
        /// The time that is left until it expires.
        life: Option<Duration>,
    },
    Policy(Uuid, Box<AclPolicy>),
    Role(Uuid, Box<AclRole>),
    Extension(AclExtensionOwner, Box<AclExtension>),
    Config(Box<StoredConfigEntry>),
    Identity(Uuid, Box<TokenPrincipal>),
    Protection(ReplicatedKeyProtection),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaUpdate {
    Put(ReplicaRecord),
    Delete(ReplicaRecordId),
}

impl ReplicaRecord {
    fn of_key(key: &Key, row: &KvRow) -> ReplicaRecord {
        ReplicaRecord::Key { key: key.clone(), value: row.value.clone(), flags: row.flags }
    }

    pub fn item(&self) -> ReplicaRecordId {
        match self {
            ReplicaRecord::Key { key, .. } => ReplicaRecordId::Key(key.clone()),
            ReplicaRecord::Token { accessor, .. } => ReplicaRecordId::Token(*accessor),
            ReplicaRecord::Policy(id, _) => ReplicaRecordId::Policy(*id),
            ReplicaRecord::Role(id, _) => ReplicaRecordId::Role(*id),
            ReplicaRecord::Extension(owner, _) => ReplicaRecordId::Extension(*owner),
            ReplicaRecord::Identity(accessor, _) => ReplicaRecordId::Identity(*accessor),
            ReplicaRecord::Config(entry) => ReplicaRecordId::Config(entry.kind.clone(), entry.name.clone()),
            ReplicaRecord::Protection(protection) => ReplicaRecordId::Protection(protection.clone()),
        }
    }

    fn has_content_of(&self, other: &ReplicaRecord) -> bool {
        match (self, other) {
            // A restore gives a token the life that it had in the backup.
            (ReplicaRecord::Token { life: Some(_), .. }, _) => false,
            _ => self == other,
        }
    }
}

impl ReplicaUpdate {
    /// The update for a key that has this row now.
    pub fn of_key(key: &Key, row: Option<&KvRow>) -> ReplicaUpdate {
        row.map_or_else(
            || ReplicaUpdate::Delete(ReplicaRecordId::Key(key.clone())),
            |row| ReplicaUpdate::Put(ReplicaRecord::of_key(key, row)),
        )
    }

    /// As it leaves its source. `now` is in milliseconds since 1970: log time stands still in an idle cluster, so it
    /// can overstate the life of a token. With 0, no clock shortens it.
    pub fn exported(mut self, hashed: bool, now: u64) -> ReplicaUpdate {
        if let ReplicaUpdate::Put(ReplicaRecord::Token { token, life, .. }) = &mut self {
            *life = life.zip(token.ends).map(|(life, ends)| life.min(Duration::from_millis(ends.saturating_sub(now))));
            if hashed {
                token.secret = hashed_secret(&token.secret.0);
            }
        }
        self
    }

    pub fn is_identity(&self) -> bool {
        matches!(
            self,
            ReplicaUpdate::Put(ReplicaRecord::Identity(..)) | ReplicaUpdate::Delete(ReplicaRecordId::Identity(_))
        )
    }

    /// At least its encoded size in bytes.
    pub fn size(&self) -> usize {
        const FIELDS: usize = 96;
        let texts = |texts: &[String]| texts.iter().map(|text| text.len() + 4).sum::<usize>();
        let links = |AclGrants { policies, roles, services, nodes }: &AclGrants| {
            (policies.len() + roles.len()) * 20
                + services.iter().map(|service| service.name.len() + 8 + texts(&service.datacenters)).sum::<usize>()
                + nodes.iter().map(|node| node.name.len() + node.datacenter.len() + 8).sum::<usize>()
        };
        match self {
            ReplicaUpdate::Put(ReplicaRecord::Key { key, value, .. }) => key.as_bytes().len() + value.len() + 24,
            ReplicaUpdate::Delete(ReplicaRecordId::Key(key)) => key.as_bytes().len() + 8,
            ReplicaUpdate::Put(ReplicaRecord::Config(entry)) => FIELDS + entry.name.len() + entry.fields.len(),
            ReplicaUpdate::Delete(ReplicaRecordId::Config(_, name)) => FIELDS + name.len(),
            ReplicaUpdate::Put(ReplicaRecord::Protection(it))
            | ReplicaUpdate::Delete(ReplicaRecordId::Protection(it)) => it.key().as_bytes().len() + 24,
            ReplicaUpdate::Delete(_) => FIELDS,
            ReplicaUpdate::Put(ReplicaRecord::Identity(_, identity)) => FIELDS + identity.name.len(),
            ReplicaUpdate::Put(ReplicaRecord::Token { token, .. }) => {
                FIELDS + token.secret.0.len() + token.description.len() + links(&token.grants)
            }
            ReplicaUpdate::Put(ReplicaRecord::Policy(_, policy)) => {
                FIELDS + policy.name.len() + policy.description.len() + policy.rules.len() + texts(&policy.datacenters)
            }
            ReplicaUpdate::Put(ReplicaRecord::Extension(_, extension)) => {
                let sizes = extension.templates.iter().map(|templated| {
                    templated.template.len() + templated.name.len() + 12 + texts(&templated.datacenters)
                });
                FIELDS + extension.auth_method.as_ref().map_or(0, String::len) + sizes.sum::<usize>()
            }
            ReplicaUpdate::Put(ReplicaRecord::Role(_, role)) => {
                FIELDS + role.name.len() + role.description.len() + links(&role.grants)
            }
        }
    }
}

impl State {
    /// All records of a dataset.
    pub fn records<'a>(&'a self, dataset: &ReplicatedDataset) -> Box<dyn Iterator<Item = ReplicaRecord> + Send + 'a> {
        let tables = TABLES.iter().filter_map(|table| match table.decisions().replication {
            OnReplication::Copied(records) => records(self, dataset),
            OnReplication::Local => None,
        });
        Box::new(Vec::from_iter(tables).into_iter().flatten())
    }

    pub(in crate::state) fn key_records<'a>(&'a self, dataset: &ReplicatedDataset) -> Option<ReplicaRecordIter<'a>> {
        let ReplicatedDataset::Prefix(prefix) = dataset else { return None };
        Some(Box::new(self.kv.prefix(prefix.as_bytes()).map(|(key, row)| ReplicaRecord::of_key(key, row))))
    }

    pub(in crate::state) fn config_records<'a>(&'a self, dataset: &ReplicatedDataset) -> Option<ReplicaRecordIter<'a>> {
        let rows = (*dataset == ReplicatedDataset::Config).then(|| self.config.rows.prefix(b"", None))?;
        Some(Box::new(rows.map(|(_, row)| ReplicaRecord::Config(row.entry.clone().into()))))
    }

    pub(in crate::state) fn token_records<'a>(&'a self, dataset: &ReplicatedDataset) -> Option<ReplicaRecordIter<'a>> {
        let rows = (*dataset == ReplicatedDataset::Acl).then(|| self.acl.all_tokens())?;
        Some(Box::new(rows.filter_map(|(id, row)| self.token_record(id, row))))
    }

    pub(in crate::state) fn policy_records<'a>(&'a self, dataset: &ReplicatedDataset) -> Option<ReplicaRecordIter<'a>> {
        let rows = (*dataset == ReplicatedDataset::Acl).then(|| self.acl.all_policies())?;
        Some(Box::new(rows.map(|(id, row)| ReplicaRecord::Policy(id, row.policy.clone().into()))))
    }

    pub(in crate::state) fn role_records<'a>(&'a self, dataset: &ReplicatedDataset) -> Option<ReplicaRecordIter<'a>> {
        let rows = (*dataset == ReplicatedDataset::Acl).then(|| self.acl.all_roles())?;
        Some(Box::new(rows.map(|(id, row)| ReplicaRecord::Role(id, row.role.clone().into()))))
    }

    pub(in crate::state) fn extension_records<'a>(
        &'a self,
        dataset: &ReplicatedDataset,
    ) -> Option<ReplicaRecordIter<'a>> {
        let rows = (*dataset == ReplicatedDataset::Acl).then(|| self.acl.all_extensions())?;
        Some(Box::new(rows.filter_map(|(owner, row)| self.extension_record(owner, row))))
    }

    pub(in crate::state) fn identity_records<'a>(
        &'a self,
        dataset: &ReplicatedDataset,
    ) -> Option<ReplicaRecordIter<'a>> {
        let rows = (*dataset == ReplicatedDataset::Acl).then(|| self.acl.identities.prefix(b"", None))?;
        Some(Box::new(rows.filter_map(|(key, row)| self.identity_record(id_of(key), row))))
    }

    fn identity_record(&self, accessor: Uuid, identity: &TokenPrincipal) -> Option<ReplicaRecord> {
        self.acl
            .is_global(AclExtensionOwner::Token(accessor))
            .then(|| ReplicaRecord::Identity(accessor, identity.clone().into()))
    }

    /// Puts the secret in place of the digest in an update of a token whose secret this state has.
    pub fn keep_secret(&self, update: &mut ReplicaUpdate) {
        if let ReplicaUpdate::Put(ReplicaRecord::Token { accessor, token, .. }) = update
            && let Some(stored) = self.acl.token(*accessor).filter(|_| token.is_hashed())
            && hashed_secret(&stored.token.secret.0) == token.secret
        {
            token.secret = stored.token.secret.clone();
        }
    }

    fn token_record(&self, accessor: Uuid, row: &TokenRow) -> Option<ReplicaRecord> {
        let life = row.until.map(|until| Duration::from_millis(until.0.saturating_sub(self.log_time.0)));
        (!row.token.local).then(|| ReplicaRecord::Token { accessor, token: row.token.clone().into(), life })
    }

    fn extension_record(&self, owner: AclExtensionOwner, extension: &AclExtension) -> Option<ReplicaRecord> {
        self.acl.is_global(owner).then(|| ReplicaRecord::Extension(owner, extension.clone().into()))
    }

    /// What has changed in tokens, policies and roles. It skips what the two states share.
    pub fn acl_updates(&self, older: &AclTables) -> Vec<ReplicaUpdate> {
        let (acl, mut updates) = (&self.acl, Vec::new());
        let mut push = |item: ReplicaRecordId, record: Option<ReplicaRecord>| {
            updates.push(record.map_or(ReplicaUpdate::Delete(item), ReplicaUpdate::Put))
        };
        acl.policies.changes(&older.policies, &mut |key, row| {
            push(
                ReplicaRecordId::Policy(id_of(key)),
                row.map(|row| ReplicaRecord::Policy(id_of(key), row.policy.clone().into())),
            );
        });
        acl.roles.changes(&older.roles, &mut |key, row| {
            push(
                ReplicaRecordId::Role(id_of(key)),
                row.map(|row| ReplicaRecord::Role(id_of(key), row.role.clone().into())),
            );
        });
        let mut extended = BTreeSet::new();
        acl.tokens.changes(&older.tokens, &mut |key, row| {
            let (id, owner) = (id_of(key), AclExtensionOwner::Token(id_of(key)));
            push(ReplicaRecordId::Token(id), row.and_then(|row| self.token_record(id, row)));
            // A global token can have the id and the extension of a deleted local one.
            extended.extend((!older.is_global(owner) && acl.extension(owner).is_some()).then_some(owner));
        });
        acl.extensions.changes(&older.extensions, &mut |key, _| _ = extended.insert(AclExtensionOwner::of(key)));
        for owner in extended {
            push(
                ReplicaRecordId::Extension(owner),
                acl.extension(owner).and_then(|row| self.extension_record(owner, row)),
            );
        }
        acl.identities.changes(&older.identities, &mut |key, row| {
            push(ReplicaRecordId::Identity(id_of(key)), row.and_then(|row| self.identity_record(id_of(key), row)));
        });
        updates
    }

    /// The same for config entries.
    pub fn config_updates(&self, older: &ConfigTable) -> Vec<ReplicaUpdate> {
        let mut updates = Vec::new();
        self.config.rows.changes(&older.rows, &mut |key, row| {
            let record = |entry: &StoredConfigEntry| ReplicaRecord::Config(entry.clone().into());
            let deleted = || older.rows.get(key.as_bytes()).map(|old| ReplicaUpdate::Delete(record(&old.entry).item()));
            updates.extend(row.map(|row| ReplicaUpdate::Put(record(&row.entry))).or_else(deleted));
        });
        updates
    }

    /// The updates that give a dataset the content of a complete copy.
    pub fn updates_to(&self, dataset: &ReplicatedDataset, copy: Vec<ReplicaUpdate>) -> Vec<ReplicaUpdate> {
        let mut stored: BTreeMap<ReplicaRecordId, ReplicaRecord> =
            self.records(dataset).map(|record| (record.item(), record)).collect();
        let mut updates = copy;
        updates.retain(|update| match update {
            ReplicaUpdate::Put(record) => {
                stored.remove(&record.item()).is_none_or(|stored| !stored.has_content_of(record))
            }
            ReplicaUpdate::Delete(_) => false,
        });
        updates.extend(stored.into_keys().map(ReplicaUpdate::Delete));
        updates
    }

    /// Applies a batch, in which each item comes once.
    pub(super) fn apply_updates<'a>(
        &mut self,
        dataset: &ReplicatedDataset,
        updates: impl Iterator<Item = &'a ReplicaUpdate>,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        let semantics = self.semantics();
        let mut added = Vec::new();
        let mut removed = Vec::new();
        for update in updates {
            let has = |key: &Key| matches!(dataset, ReplicatedDataset::Prefix(prefix) if key.as_bytes().starts_with(prefix.as_bytes()));
            match update {
                ReplicaUpdate::Put(ReplicaRecord::Key { key, value, flags }) if has(key) => {
                    self.kv.set(key, value, *flags, None, step)?;
                }
                ReplicaUpdate::Delete(ReplicaRecordId::Key(key)) if has(key) => {
                    self.kv.delete(key, None, step)?;
                }
                ReplicaUpdate::Put(ReplicaRecord::Token { accessor, token, life })
                    if *dataset == ReplicatedDataset::Acl =>
                {
                    self.acl.copy_token(*accessor, token, *life, semantics, step);
                }
                ReplicaUpdate::Put(ReplicaRecord::Policy(id, policy)) if *dataset == ReplicatedDataset::Acl => {
                    self.acl.copy_policy(*id, policy, step);
                }
                ReplicaUpdate::Put(ReplicaRecord::Role(id, role)) if *dataset == ReplicatedDataset::Acl => {
                    self.acl.copy_role(*id, role, semantics, step)
                }
                ReplicaUpdate::Put(ReplicaRecord::Extension(owner, extension))
                    if *dataset == ReplicatedDataset::Acl =>
                {
                    self.acl.copy_extension(*owner, extension, semantics, step);
                }
                ReplicaUpdate::Put(ReplicaRecord::Identity(accessor, identity))
                    if *dataset == ReplicatedDataset::Acl =>
                {
                    self.acl.copy_identity(*accessor, Some(identity), step);
                }
                ReplicaUpdate::Delete(
                    item @ (ReplicaRecordId::Token(_)
                    | ReplicaRecordId::Policy(_)
                    | ReplicaRecordId::Role(_)
                    | ReplicaRecordId::Extension(_)
                    | ReplicaRecordId::Identity(_)),
                ) if *dataset == ReplicatedDataset::Acl => {
                    self.acl.delete_copy(item, semantics, step);
                }
                ReplicaUpdate::Put(ReplicaRecord::Config(entry)) if *dataset == ReplicatedDataset::Config => {
                    self.config.put(entry, step)?
                }
                ReplicaUpdate::Delete(ReplicaRecordId::Config(kind, name)) if *dataset == ReplicatedDataset::Config => {
                    self.config.remove(kind, name, step);
                }
                ReplicaUpdate::Put(ReplicaRecord::Protection(new)) if has(new.key()) => added.push(new),
                ReplicaUpdate::Delete(ReplicaRecordId::Protection(old)) if has(old.key()) => removed.push(old),
                _ => return Err(Refusal::UpdateOutsideDataset { dataset: dataset.clone() }),
            }
        }
        self.copy_protections(&removed, &added, step);
        Ok(())
    }
}
