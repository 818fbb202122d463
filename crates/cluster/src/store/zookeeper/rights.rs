//! What a connection may do in one state. Its token and the access list of the node must both allow a request.

use crate::acl::{self, Access, Authorizer, Resource};
use crate::error::Error;
use crate::state::zookeeper::{Acl, Code, Credentials, Op, Permission, path};

pub struct Rights {
    token: Token,
    /// See [`Authorizer::accessor`].
    pub(super) accessor: Option<uuid::Uuid>,
}

enum Token {
    /// Access control is off.
    Unneeded,
    Known(acl::Rights),
    Unknown,
}

impl Rights {
    /// `None` stands for a token that does not exist.
    pub fn of(authorizer: Option<&Authorizer>) -> Rights {
        let token = match authorizer {
            Some(authorizer) if authorizer.is_open() => Token::Unneeded,
            Some(authorizer) => Token::Known(authorizer.rights().clone()),
            None => Token::Unknown,
        };
        Rights { token, accessor: authorizer.and_then(Authorizer::accessor) }
    }

    pub(super) fn without_tokens() -> Rights {
        Rights { token: Token::Unneeded, accessor: None }
    }

    pub(super) fn is_unknown(&self) -> bool {
        matches!(self.token, Token::Unknown)
    }

    /// Fails while the primary datacenter is away. A watch that a passing denial took would never be set again.
    pub(super) fn confirmed(&self) -> crate::error::Result<()> {
        match &self.token {
            Token::Known(rights) if rights.is_unconfirmed() => {
                Err(Error::Retry("the primary datacenter does not confirm the token".into()))
            }
            _ => Ok(()),
        }
    }

    /// A renewal needs a token that exists, and that may write all ephemeral nodes of the session (G1.10).
    pub(super) fn permits_renewal(&self, mut owned: impl Iterator<Item = String>) -> crate::error::Result<bool> {
        let Token::Known(rights) = &self.token else { return Ok(!self.is_unknown()) };
        let is_permitted = rights.allows_all(Resource::Znode, path::ROOT, Access::Write)
            || owned.all(|path| rights.allows(Resource::Znode, path, Access::Write));
        if is_permitted { Ok(true) } else { self.confirmed().map(|()| false) }
    }

    /// Whoever can change tokens can also save a backup, so no access list applies to them.
    pub fn is_superuser(&self) -> bool {
        matches!(&self.token, Token::Known(rights) if rights.allows(Resource::Acl, "", Access::Write))
    }

    /// Whether a node's access list gives a permission.
    pub fn is_listed(&self, acl: &Acl, credentials: &Credentials, wanted: Permission) -> bool {
        acl.allows(credentials, wanted) || self.is_superuser()
    }

    /// Checks the rules of the token.
    pub(super) fn demand(&self, path: &[u8], wanted: Access) -> Result<(), Code> {
        let is_allowed = match &self.token {
            Token::Unneeded => true,
            // Every client of Curator reads it, and it is empty.
            _ if wanted == Access::Read && path == path::CONFIG.as_bytes() => true,
            Token::Known(rights) => rights.allows(Resource::Znode, path, wanted),
            Token::Unknown => false,
        };
        if is_allowed { Ok(()) } else { Err(Code::NoAuth) }
    }

    /// The same for an operation. The state checks the access lists.
    pub(super) fn permit(&self, op: &Op) -> Result<(), Code> {
        match op {
            Op::Create { path, is_sequential: true, .. } => {
                self.demand(format!("{path}{:010}", 0).as_bytes(), Access::Write)
            }
            Op::Create { path, .. } | Op::Delete { path, .. } | Op::SetData { path, .. } | Op::SetAcl { path, .. } => {
                self.demand(path.as_bytes(), Access::Write)
            }
            Op::Check { path, .. } => self.demand(path.as_bytes(), Access::Read),
            Op::Refused(_) => Ok(()),
        }
    }
}
