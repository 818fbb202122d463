//! The data of a replica: how its source reads it, and how the copy writes it.
//!
//! A record has the content of a row. Indexes and locks belong to one datacenter, and are not copied.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Dataset;
use crate::state::acl::{Acl, Extension, Grants, Identity, Owner, Policy, Role, Token, TokenRow, hashed_secret, id_of};
use crate::state::config::{ConfigTable, StoredEntry};
use crate::state::folder::ReplicatedKeyProtection;
use crate::state::lifecycle::{Records, Replication};
use crate::state::refusal::{Refusal, Result};
use crate::state::tables::TABLES;
use crate::state::{Key, KvRow, State, Step};

/// The name of a record.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Item {
    Key(Key),
    Token(Uuid),
    Policy(Uuid),
    Role(Uuid),
    Extension(Owner),
    /// By kind and name.
    Config(String, String),
    /// By the accessor of its token.
    Identity(Uuid),
    Protection(ReplicatedKeyProtection),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    Key {
        key: Key,
        value: Bytes,
        flags: u64,
    },
    Token {
        accessor: Uuid,
        token: Box<Token>,
        /// The time that is left until it expires.
        life: Option<Duration>,
    },
    Policy(Uuid, Box<Policy>),
    Role(Uuid, Box<Role>),
    Extension(Owner, Box<Extension>),
    Config(Box<StoredEntry>),
    Identity(Uuid, Box<Identity>),
    Protection(ReplicatedKeyProtection),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Update {
    Put(Record),
    Delete(Item),
}

impl Record {
    fn of_key(key: &Key, row: &KvRow) -> Record {
        Record::Key { key: key.clone(), value: row.value.clone(), flags: row.flags }
    }

    pub fn item(&self) -> Item {
        match self {
            Record::Key { key, .. } => Item::Key(key.clone()),
            Record::Token { accessor, .. } => Item::Token(*accessor),
            Record::Policy(id, _) => Item::Policy(*id),
            Record::Role(id, _) => Item::Role(*id),
            Record::Extension(owner, _) => Item::Extension(*owner),
            Record::Identity(accessor, _) => Item::Identity(*accessor),
            Record::Config(entry) => Item::Config(entry.kind.clone(), entry.name.clone()),
            Record::Protection(protection) => Item::Protection(protection.clone()),
        }
    }

    fn has_content_of(&self, other: &Record) -> bool {
        match (self, other) {
            // A restore gives a token the life that it had in the backup.
            (Record::Token { life: Some(_), .. }, _) => false,
            _ => self == other,
        }
    }
}

impl Update {
    /// The update for a key that has this row now.
    pub fn of_key(key: &Key, row: Option<&KvRow>) -> Update {
        row.map_or_else(|| Update::Delete(Item::Key(key.clone())), |row| Update::Put(Record::of_key(key, row)))
    }

    /// As it leaves its source. `now` is in milliseconds since 1970: log time stands still in an idle cluster, so it
    /// can overstate the life of a token. With 0, no clock shortens it.
    pub fn exported(mut self, hashed: bool, now: u64) -> Update {
        if let Update::Put(Record::Token { token, life, .. }) = &mut self {
            *life = life.zip(token.ends).map(|(life, ends)| life.min(Duration::from_millis(ends.saturating_sub(now))));
            if hashed {
                token.secret = hashed_secret(&token.secret.0);
            }
        }
        self
    }

    pub fn is_identity(&self) -> bool {
        matches!(self, Update::Put(Record::Identity(..)) | Update::Delete(Item::Identity(_)))
    }

    /// At least its encoded size in bytes.
    pub fn size(&self) -> usize {
        const FIELDS: usize = 96;
        let texts = |texts: &[String]| texts.iter().map(|text| text.len() + 4).sum::<usize>();
        let links = |Grants { policies, roles, services, nodes }: &Grants| {
            (policies.len() + roles.len()) * 20
                + services.iter().map(|service| service.name.len() + 8 + texts(&service.datacenters)).sum::<usize>()
                + nodes.iter().map(|node| node.name.len() + node.datacenter.len() + 8).sum::<usize>()
        };
        match self {
            Update::Put(Record::Key { key, value, .. }) => key.as_bytes().len() + value.len() + 24,
            Update::Delete(Item::Key(key)) => key.as_bytes().len() + 8,
            Update::Put(Record::Config(entry)) => FIELDS + entry.name.len() + entry.fields.len(),
            Update::Delete(Item::Config(_, name)) => FIELDS + name.len(),
            Update::Put(Record::Protection(it)) | Update::Delete(Item::Protection(it)) => {
                it.key().as_bytes().len() + 24
            }
            Update::Delete(_) => FIELDS,
            Update::Put(Record::Identity(_, identity)) => FIELDS + identity.name.len(),
            Update::Put(Record::Token { token, .. }) => {
                FIELDS + token.secret.0.len() + token.description.len() + links(&token.grants)
            }
            Update::Put(Record::Policy(_, policy)) => {
                FIELDS + policy.name.len() + policy.description.len() + policy.rules.len() + texts(&policy.datacenters)
            }
            Update::Put(Record::Extension(_, extension)) => {
                let sizes = extension
                    .templates
                    .iter()
                    .map(|own| own.template.len() + own.name.len() + 12 + texts(&own.datacenters));
                FIELDS + extension.auth_method.as_ref().map_or(0, String::len) + sizes.sum::<usize>()
            }
            Update::Put(Record::Role(_, role)) => {
                FIELDS + role.name.len() + role.description.len() + links(&role.grants)
            }
        }
    }
}

impl State {
    /// All records of a dataset.
    pub fn records<'a>(&'a self, dataset: &Dataset) -> Box<dyn Iterator<Item = Record> + Send + 'a> {
        let tables = TABLES.iter().filter_map(|table| match table.decisions().replication {
            Replication::Copied(records) => records(self, dataset),
            Replication::Local => None,
        });
        Box::new(Vec::from_iter(tables).into_iter().flatten())
    }

    pub(in crate::state) fn key_records<'a>(&'a self, dataset: &Dataset) -> Option<Records<'a>> {
        let Dataset::Prefix(prefix) = dataset else { return None };
        Some(Box::new(self.kv.prefix(prefix.as_bytes()).map(|(key, row)| Record::of_key(key, row))))
    }

    pub(in crate::state) fn config_records<'a>(&'a self, dataset: &Dataset) -> Option<Records<'a>> {
        let rows = (*dataset == Dataset::Config).then(|| self.config.rows.prefix(b"", None))?;
        Some(Box::new(rows.map(|(_, row)| Record::Config(row.entry.clone().into()))))
    }

    pub(in crate::state) fn token_records<'a>(&'a self, dataset: &Dataset) -> Option<Records<'a>> {
        let rows = (*dataset == Dataset::Acl).then(|| self.acl.all_tokens())?;
        Some(Box::new(rows.filter_map(|(id, row)| self.token_record(id, row))))
    }

    pub(in crate::state) fn policy_records<'a>(&'a self, dataset: &Dataset) -> Option<Records<'a>> {
        let rows = (*dataset == Dataset::Acl).then(|| self.acl.all_policies())?;
        Some(Box::new(rows.map(|(id, row)| Record::Policy(id, row.policy.clone().into()))))
    }

    pub(in crate::state) fn role_records<'a>(&'a self, dataset: &Dataset) -> Option<Records<'a>> {
        let rows = (*dataset == Dataset::Acl).then(|| self.acl.all_roles())?;
        Some(Box::new(rows.map(|(id, row)| Record::Role(id, row.role.clone().into()))))
    }

    pub(in crate::state) fn extension_records<'a>(&'a self, dataset: &Dataset) -> Option<Records<'a>> {
        let rows = (*dataset == Dataset::Acl).then(|| self.acl.all_extensions())?;
        Some(Box::new(rows.filter_map(|(owner, row)| self.extension_record(owner, row))))
    }

    pub(in crate::state) fn identity_records<'a>(&'a self, dataset: &Dataset) -> Option<Records<'a>> {
        let rows = (*dataset == Dataset::Acl).then(|| self.acl.identities.prefix(b"", None))?;
        Some(Box::new(rows.filter_map(|(key, row)| self.identity_record(id_of(key), row))))
    }

    fn identity_record(&self, accessor: Uuid, identity: &Identity) -> Option<Record> {
        self.acl.is_global(Owner::Token(accessor)).then(|| Record::Identity(accessor, identity.clone().into()))
    }

    /// Puts the secret in place of the digest in an update of a token whose secret this state has.
    pub fn keep_secret(&self, update: &mut Update) {
        if let Update::Put(Record::Token { accessor, token, .. }) = update
            && let Some(own) = self.acl.token(*accessor).filter(|_| token.is_hashed())
            && hashed_secret(&own.token.secret.0) == token.secret
        {
            token.secret = own.token.secret.clone();
        }
    }

    fn token_record(&self, accessor: Uuid, row: &TokenRow) -> Option<Record> {
        let life = row.until.map(|until| Duration::from_millis(until.0.saturating_sub(self.log_time.0)));
        (!row.token.local).then(|| Record::Token { accessor, token: row.token.clone().into(), life })
    }

    fn extension_record(&self, owner: Owner, extension: &Extension) -> Option<Record> {
        self.acl.is_global(owner).then(|| Record::Extension(owner, extension.clone().into()))
    }

    /// What has changed in tokens, policies and roles. It skips what the two states share.
    pub fn acl_updates(&self, older: &Acl) -> Vec<Update> {
        let (acl, mut updates) = (&self.acl, Vec::new());
        let mut push =
            |item: Item, record: Option<Record>| updates.push(record.map_or(Update::Delete(item), Update::Put));
        acl.policies.changes(&older.policies, &mut |key, row| {
            push(Item::Policy(id_of(key)), row.map(|row| Record::Policy(id_of(key), row.policy.clone().into())));
        });
        acl.roles.changes(&older.roles, &mut |key, row| {
            push(Item::Role(id_of(key)), row.map(|row| Record::Role(id_of(key), row.role.clone().into())));
        });
        let mut extended = BTreeSet::new();
        acl.tokens.changes(&older.tokens, &mut |key, row| {
            let (id, owner) = (id_of(key), Owner::Token(id_of(key)));
            push(Item::Token(id), row.and_then(|row| self.token_record(id, row)));
            // A global token can have the id and the extension of a deleted local one.
            extended.extend((!older.is_global(owner) && acl.extension(owner).is_some()).then_some(owner));
        });
        acl.extensions.changes(&older.extensions, &mut |key, _| _ = extended.insert(Owner::of(key)));
        for owner in extended {
            push(Item::Extension(owner), acl.extension(owner).and_then(|row| self.extension_record(owner, row)));
        }
        acl.identities.changes(&older.identities, &mut |key, row| {
            push(Item::Identity(id_of(key)), row.and_then(|row| self.identity_record(id_of(key), row)));
        });
        updates
    }

    /// The same for config entries.
    pub fn config_updates(&self, older: &ConfigTable) -> Vec<Update> {
        let mut updates = Vec::new();
        self.config.rows.changes(&older.rows, &mut |key, row| {
            let record = |entry: &StoredEntry| Record::Config(entry.clone().into());
            let deleted = || older.rows.get(key.as_bytes()).map(|old| Update::Delete(record(&old.entry).item()));
            updates.extend(row.map(|row| Update::Put(record(&row.entry))).or_else(deleted));
        });
        updates
    }

    /// The updates that give a dataset the content of a complete copy.
    pub fn updates_to(&self, dataset: &Dataset, copy: Vec<Update>) -> Vec<Update> {
        let mut own: BTreeMap<Item, Record> = self.records(dataset).map(|record| (record.item(), record)).collect();
        let mut updates = copy;
        updates.retain(|update| match update {
            Update::Put(record) => own.remove(&record.item()).is_none_or(|own| !own.has_content_of(record)),
            Update::Delete(_) => false,
        });
        updates.extend(own.into_keys().map(Update::Delete));
        updates
    }

    /// Applies a batch, in which each item comes once.
    pub(super) fn apply_updates<'a>(
        &mut self,
        dataset: &Dataset,
        updates: impl Iterator<Item = &'a Update>,
        step: &mut Step<'_>,
    ) -> Result<()> {
        let semantics = self.semantics();
        let mut added = Vec::new();
        let mut removed = Vec::new();
        for update in updates {
            let has = |key: &Key| matches!(dataset, Dataset::Prefix(own) if key.as_bytes().starts_with(own.as_bytes()));
            match update {
                Update::Put(Record::Key { key, value, flags }) if has(key) => {
                    self.kv.set(key, value, *flags, None, step)?;
                }
                Update::Delete(Item::Key(key)) if has(key) => {
                    self.kv.delete(key, None, step)?;
                }
                Update::Put(Record::Token { accessor, token, life }) if *dataset == Dataset::Acl => {
                    self.acl.copy_token(*accessor, token, *life, semantics, step);
                }
                Update::Put(Record::Policy(id, policy)) if *dataset == Dataset::Acl => {
                    self.acl.copy_policy(*id, policy, step);
                }
                Update::Put(Record::Role(id, role)) if *dataset == Dataset::Acl => {
                    self.acl.copy_role(*id, role, semantics, step)
                }
                Update::Put(Record::Extension(owner, extension)) if *dataset == Dataset::Acl => {
                    self.acl.copy_extension(*owner, extension, semantics, step);
                }
                Update::Put(Record::Identity(accessor, identity)) if *dataset == Dataset::Acl => {
                    self.acl.copy_identity(*accessor, Some(identity), step);
                }
                Update::Delete(
                    item @ (Item::Token(_) | Item::Policy(_) | Item::Role(_) | Item::Extension(_) | Item::Identity(_)),
                ) if *dataset == Dataset::Acl => {
                    self.acl.delete_copy(item, semantics, step);
                }
                Update::Put(Record::Config(entry)) if *dataset == Dataset::Config => self.config.put(entry, step)?,
                Update::Delete(Item::Config(kind, name)) if *dataset == Dataset::Config => {
                    self.config.remove(kind, name, step);
                }
                Update::Put(Record::Protection(new)) if has(new.key()) => added.push(new),
                Update::Delete(Item::Protection(old)) if has(old.key()) => removed.push(old),
                _ => return Err(Refusal::UpdateOutsideDataset { dataset: dataset.clone() }),
            }
        }
        self.copy_protections(&removed, &added, step);
        Ok(())
    }
}
