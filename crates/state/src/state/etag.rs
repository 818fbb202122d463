//! Conditional writes of tokens, policies, roles, intentions, the rules of folders, and discarded drafts.
//!
//! A client names the *ETag* of what it has read. That is a hash of the content, because a secondary datacenter has other
//! indexes than the primary one, which gets the write. A server compares the ETag in its own state, and its entry is applied only
//! if no object of that kind has changed since. Otherwise the server compares again. So no hash is a part of the log, and a later
//! release can hash in another way.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use super::acl::{self, AclExtensionOwner, AclToken};
use super::config::{ConfigChange, IntentionRef, IntentionSelector};
use super::folder::{AuthorStamp, FolderChange, StampedCommand};
use super::{Command, Key, State, WatchSubject};
use crate::api::config_entry::SERVICE_INTENTIONS;
use crate::api::intention::Intention;
use crate::codec;
use crate::error::Error;

/// The cluster version of [`Command::Conditional`].
pub(super) const FIRST_VERSION: u8 = 13;

/// The ETag of an object that does not exist.
const ABSENT: &str = "0";

/// An object that people edit as a whole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EditableObject {
    Token(Uuid),
    Policy(Uuid),
    Role(Uuid),
    /// By its prefix.
    Rule(Key),
    /// By its destination.
    Intention(String, IntentionSelector),
    /// By its folder and its name. Its ETag is its revision, because drafts are not replicated.
    Draft(Key, String),
}

/// The objects that share an index. Add new kinds at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EditableKind {
    Acl,
    Rule,
    Intention,
    Draft,
}

impl EditableKind {
    fn subject(self) -> WatchSubject {
        match self {
            EditableKind::Acl => WatchSubject::Acl,
            EditableKind::Rule => WatchSubject::Revoked,
            EditableKind::Intention => WatchSubject::Config,
            EditableKind::Draft => WatchSubject::Folder,
        }
    }
}

impl EditableObject {
    /// What a command replaces or deletes.
    pub fn of(command: &Command) -> Option<EditableObject> {
        use acl::AclChange::{
            DropPolicy, DropRole, DropToken, SetExtendedRole, SetExtendedToken, SetPolicy, SetRole, SetToken,
        };
        match command {
            Command::Acl(change) => match **change {
                SetToken { accessor, .. } | SetExtendedToken { accessor, .. } | DropToken(accessor) => {
                    Some(EditableObject::Token(accessor))
                }
                SetPolicy { id, .. } | DropPolicy(id) => Some(EditableObject::Policy(id)),
                SetRole { id, .. } | SetExtendedRole { id, .. } | DropRole(id) => Some(EditableObject::Role(id)),
                _ => None,
            },
            Command::Folder(change)
                if let FolderChange::SetRule { prefix, .. } | FolderChange::SetExtendedRule { prefix, .. } =
                    &**change =>
            {
                Some(EditableObject::Rule(prefix.clone()))
            }
            Command::Folder(change) if let FolderChange::Discard { prefix, name } = &**change => {
                Some(EditableObject::Draft(prefix.clone(), name.clone()))
            }
            Command::Config(change) if let ConfigChange::Intention { destination, old: Some(old), .. } = &**change => {
                Some(EditableObject::Intention(destination.clone(), old.clone()))
            }
            _ => None,
        }
    }

    fn kind(&self) -> EditableKind {
        match self {
            EditableObject::Token(_) | EditableObject::Policy(_) | EditableObject::Role(_) => EditableKind::Acl,
            EditableObject::Rule(_) => EditableKind::Rule,
            EditableObject::Intention(..) => EditableKind::Intention,
            EditableObject::Draft(..) => EditableKind::Draft,
        }
    }
}

fn hash(content: &impl Serialize) -> String {
    let json = serde_json::to_vec(content).expect("plain data always encodes");
    codec::hex(&Sha256::digest(json)[..12])
}

impl State {
    /// `None` while the cluster version has no conditional writes.
    pub fn etag(&self, object: &EditableObject) -> Option<String> {
        let acl = self.acl();
        let etag = match object {
            EditableObject::Token(id) => acl.token(*id).map(|row| {
                // Nothing else of a token can change, and its secret must not go into a public hash.
                let AclToken { description, grants, .. } = &row.token;
                hash(&(description, grants, acl.extension(AclExtensionOwner::Token(*id))))
            }),
            EditableObject::Policy(id) => acl.policy(*id).map(|row| hash(&row.policy)),
            EditableObject::Role(id) => {
                acl.role(*id).map(|row| hash(&(&row.role, acl.extension(AclExtensionOwner::Role(*id)))))
            }
            EditableObject::Rule(prefix) => {
                self.rules().at(prefix).map(|stored| hash(&(stored.rule, stored.extension)))
            }
            EditableObject::Intention(destination, selector) => {
                self.intention(destination, selector).map(|intention| {
                    // Its indexes are those of all intentions of the destination.
                    let Intention { id, source_name, action, permissions, description, meta, .. } = &*intention;
                    hash(&(id, source_name, action, permissions, description, meta))
                })
            }
            EditableObject::Draft(prefix, name) => self.draft(prefix, name).map(|draft| draft.revision.to_string()),
        };
        (self.cluster_version() >= FIRST_VERSION).then(|| etag.unwrap_or_else(|| ABSENT.into()))
    }

    fn intention(&self, destination: &str, selector: &IntentionSelector) -> Option<IntentionRef<'_>> {
        self.config().get(SERVICE_INTENTIONS, destination)?.intention(selector)
    }

    /// Makes a command apply only to a state in which the object is as it is in this one.
    ///
    /// # Errors
    /// As [`Command::annotated`].
    pub fn if_unchanged(
        &self,
        object: &EditableObject,
        command: Command,
        stamp: AuthorStamp,
    ) -> Result<Command, Error> {
        let (kind, inner) = (object.kind(), StampedCommand::new(command, stamp, None)?.into());
        Ok(Command::Conditional { kind, index: self.index_of(kind.subject()), inner })
    }

    pub(super) fn fails_condition(&self, command: &Command) -> bool {
        matches!(command, Command::Conditional { kind, index, .. } if self.index_of(kind.subject()) != *index)
    }
}
