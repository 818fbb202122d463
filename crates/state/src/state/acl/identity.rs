//! Whom a token stands for, so that a second login or a clone is no second person (C4).
//!
//! A token gets its identity when it is created, and never another one. A token without an identity stands for itself.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{AclChange, AclExtension, AclExtensionOwner, AclTables, AclToken, bounded, key_of, touch};
use crate::codec::stored;
use crate::limits::MAX_DESCRIPTION;
use crate::state::refusal::{Field, Result};
use crate::state::table::{self, TableRow};
use crate::state::{CommandExecution, State};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenPrincipal {
    /// A digest of the issuer and the subject of a login, or the accessor of the first token in a line of clones.
    pub principal: Uuid,
    /// The subject, for people. Empty for a clone, and for a credential that names none. A token that stands for itself
    /// has its accessor here, as its creator has spelled it.
    pub name: String,
}

impl TokenPrincipal {
    pub fn new(principal: Uuid, name: String) -> TokenPrincipal {
        TokenPrincipal { principal, name }
    }
}

stored!(TokenPrincipal, "identity of a token", version 1);

impl TableRow for TokenPrincipal {
    const TABLE: u8 = table::id::IDENTITIES;
}

/// Add new variants at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum IdentityChange {
    CreateToken {
        accessor: Uuid,
        token: AclToken,
        life: Option<Duration>,
        extension: AclExtension,
        identity: TokenPrincipal,
    },
}

/// Creates a token whose accessor was given as `spelling`. Capitals in it are kept, because scripts compare the text.
pub fn create_token(
    (accessor, spelling): (Uuid, &str),
    token: AclToken,
    life: Option<Duration>,
    extension: AclExtension,
) -> AclChange {
    let usual = accessor.to_string();
    if spelling == usual || !spelling.eq_ignore_ascii_case(&usual) {
        return AclChange::SetToken { accessor, new: true, token, life }.extended(extension);
    }
    let identity = TokenPrincipal::new(accessor, spelling.into());
    AclChange::Identity(IdentityChange::CreateToken { accessor, token, life, extension, identity })
}

/// The accessor of a token as [`create_token`] has got it.
pub fn spelled_accessor(acl: &AclTables, accessor: Uuid) -> String {
    let usual = accessor.to_string();
    let spelling = acl.identity(accessor).filter(|identity| identity.name.eq_ignore_ascii_case(&usual));
    spelling.map_or(usual, |identity| identity.name.clone())
}

/// The subject of the login that has created a token, if it names one.
pub fn subject_of(acl: &AclTables, accessor: Uuid) -> Option<&str> {
    let identity = acl.identity(accessor).filter(|identity| identity.principal != accessor)?;
    Some(identity.name.as_str()).filter(|name| !name.is_empty())
}

impl AclTables {
    pub fn identity(&self, accessor: Uuid) -> Option<&TokenPrincipal> {
        self.identities.get(accessor.as_bytes()).map(|row| &**row)
    }

    /// The same for all logins of a subject, and for a token and its clones.
    pub fn principal(&self, accessor: Uuid) -> Uuid {
        self.identity(accessor).map_or(accessor, |identity| identity.principal)
    }

    /// The accessor of one token with this principal. It may visit the identities of all tokens.
    pub fn token_of_principal(&self, principal: Uuid) -> Option<Uuid> {
        if self.token(principal).is_some() {
            return Some(principal);
        }
        let (key, _) = self.identities.prefix(b"", None).find(|(_, identity)| identity.principal == principal)?;
        Uuid::from_slice(key.as_bytes()).ok()
    }

    /// What a log calls the bearer of a token: its subject, or else its description.
    pub fn author(&self, accessor: Uuid) -> &str {
        subject_of(self, accessor).or_else(|| Some(self.token(accessor)?.token.description.as_str())).unwrap_or("")
    }

    /// Follows the primary datacenter.
    pub(in crate::state) fn copy_identity(
        &mut self,
        accessor: Uuid,
        identity: Option<&TokenPrincipal>,
        step: &mut CommandExecution<'_>,
    ) {
        if !self.is_global(AclExtensionOwner::Token(accessor)) || self.identity(accessor) == identity {
            return;
        }
        match identity {
            Some(identity) => drop(self.identities.insert(key_of(accessor), identity.clone())),
            None => drop(self.identities.remove(accessor.as_bytes())),
        }
        touch(accessor, step);
    }
}

impl State {
    pub(super) fn change_identity(&mut self, change: &IdentityChange, step: &mut CommandExecution<'_>) -> Result<bool> {
        let IdentityChange::CreateToken { accessor, token, life, extension, identity } = change;
        bounded(Field::Description, &identity.name, MAX_DESCRIPTION)?;
        self.extend_token(*accessor, true, extension)?;
        self.set_token(*accessor, true, token, *life, step)?;
        self.acl.identities.insert(key_of(*accessor), identity.clone());
        Ok(true)
    }
}
