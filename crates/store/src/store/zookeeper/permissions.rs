//! What a connection may do in one state. Its token and the access list of the node must both allow a request.

use std::borrow::Cow;

use crate::acl::{self, AccessLevel, AclResource, Authorizer, TokenBearer};
use crate::error::Error;
use crate::state::zookeeper::{
    ZnodeAcl, ZnodeOp, ZnodePermission, ZooKeeperCredentials, ZooKeeperErrorCode, ZooKeeperTree, path,
};
use crate::store::Caller;
use crate::store::authorized::DenialReporter;
use crate::world::World;

pub struct Permissions {
    token: ConnectionToken,
    /// See [`Authorizer::accessor`].
    pub(super) accessor: Option<uuid::Uuid>,
}

enum ConnectionToken {
    /// Access control is off.
    Unneeded,
    Known(acl::Permissions),
    Unknown,
}

/// What a request needs.
pub(super) struct RequiredAccess<'a> {
    /// The path to which the token's rules apply.
    path: Cow<'a, str>,
    access: AccessLevel,
    /// The node whose access list applies, if one does.
    listed: Option<(&'a str, ZnodePermission)>,
}

impl<'a> RequiredAccess<'a> {
    pub fn to_read(path: &'a str) -> RequiredAccess<'a> {
        RequiredAccess { path: path.into(), access: AccessLevel::Read, listed: Some((path, ZnodePermission::Read)) }
    }

    /// `None` if the operation is refused already.
    pub fn of(op: &'a ZnodeOp) -> Option<RequiredAccess<'a>> {
        let (path, node, permission): (Cow<'a, str>, _, _) = match op {
            // The sequence number is not known yet, so the token's rules see the path with ten zeros in its place.
            ZnodeOp::Create { path, is_sequential: true, .. } => {
                (format!("{path}{:010}", 0).into(), path::parent(path), ZnodePermission::Create)
            }
            ZnodeOp::Create { path, .. } => (path.into(), path::parent(path), ZnodePermission::Create),
            ZnodeOp::Delete { path, .. } => (path.into(), path::parent(path), ZnodePermission::Delete),
            ZnodeOp::SetData { path, .. } => (path.into(), Some(path.as_str()), ZnodePermission::Write),
            ZnodeOp::SetAcl { path, .. } => (path.into(), Some(path.as_str()), ZnodePermission::Admin),
            ZnodeOp::Check { path, .. } => return Some(RequiredAccess::to_read(path)),
            ZnodeOp::Refused(_) => return None,
        };
        Some(RequiredAccess { path, access: AccessLevel::Write, listed: node.map(|node| (node, permission)) })
    }
}

impl Permissions {
    /// `None` stands for a token that does not exist.
    pub fn of(authorizer: Option<&Authorizer>) -> Permissions {
        let token = match authorizer {
            Some(authorizer) if authorizer.is_open() => ConnectionToken::Unneeded,
            Some(authorizer) => ConnectionToken::Known(authorizer.permissions().clone()),
            None => ConnectionToken::Unknown,
        };
        Permissions { token, accessor: authorizer.and_then(Authorizer::accessor) }
    }

    pub(super) fn without_tokens() -> Permissions {
        Permissions { token: ConnectionToken::Unneeded, accessor: None }
    }

    pub(super) fn is_unknown(&self) -> bool {
        matches!(self.token, ConnectionToken::Unknown)
    }

    /// Fails while the primary datacenter does not confirm the token. A denial would only be temporary then, but a
    /// client that lost a watch to it would never set that watch again.
    pub(super) fn confirmed(&self) -> crate::error::Result<()> {
        match &self.token {
            ConnectionToken::Known(permissions) if permissions.is_unconfirmed() => {
                Err(Error::Retry("the primary datacenter does not confirm the token".into()))
            }
            _ => Ok(()),
        }
    }

    /// A renewal needs a token that exists, and that may write all ephemeral nodes of the session (G1.10).
    pub(super) fn permits_renewal(&self, mut owned: impl Iterator<Item = String>) -> crate::error::Result<bool> {
        let ConnectionToken::Known(permissions) = &self.token else { return Ok(!self.is_unknown()) };
        let is_permitted = permissions.allows_all(AclResource::Znode, path::ROOT, AccessLevel::Write)
            || owned.all(|path| permissions.allows(AclResource::Znode, path, AccessLevel::Write));
        if is_permitted { Ok(true) } else { self.confirmed().map(|()| false) }
    }

    /// Whoever can change tokens can also save a backup, so no access list applies to them.
    pub fn is_superuser(&self) -> bool {
        matches!(&self.token, ConnectionToken::Known(permissions) if permissions.allows(AclResource::Acl, "", AccessLevel::Write))
    }

    /// Whether a node's access list gives a permission.
    pub fn is_listed(&self, acl: &ZnodeAcl, credentials: &ZooKeeperCredentials, wanted: ZnodePermission) -> bool {
        acl.allows(credentials, wanted) || self.is_superuser()
    }

    /// Checks the rules of the token.
    pub(super) fn demand(&self, path: &[u8], wanted: AccessLevel) -> Result<(), ZooKeeperErrorCode> {
        let is_allowed = match &self.token {
            ConnectionToken::Unneeded => true,
            // Every client of Curator reads it, and it is empty.
            _ if wanted == AccessLevel::Read && path == path::CONFIG.as_bytes() => true,
            ConnectionToken::Known(permissions) => permissions.allows(AclResource::Znode, path, wanted),
            ConnectionToken::Unknown => false,
        };
        if is_allowed { Ok(()) } else { Err(ZooKeeperErrorCode::NoAuth) }
    }

    /// Checks the rules of the token for an operation. The state checks the access lists.
    pub(super) fn permit(&self, op: &ZnodeOp) -> Result<(), ZooKeeperErrorCode> {
        RequiredAccess::of(op).map_or(Ok(()), |need| self.demand(need.path.as_bytes(), need.access))
    }

    /// Tells the operator whether the token or an access list has caused a [`ZooKeeperErrorCode::NoAuth`]. It names no
    /// identity, because that of a digest is the hash of a secret.
    pub(super) fn report_denial(
        &self,
        world: &World,
        (caller, credentials): (&Caller, &ZooKeeperCredentials),
        namespace: &ZooKeeperTree,
        need: &RequiredAccess<'_>,
    ) {
        const OPERATION: &str = "a request of ZooKeeper";
        let reporter = DenialReporter::new(caller);
        let bearer = match &self.token {
            ConnectionToken::Unknown => return reporter.unknown_token(world, OPERATION),
            ConnectionToken::Known(permissions) => {
                match permissions.demand(AclResource::Znode, need.path.as_bytes(), need.access) {
                    Ok(()) => permissions.bearer(),
                    Err(denied) => return reporter.missing_permission(world, OPERATION, &denied),
                }
            }
            ConnectionToken::Unneeded => &TokenBearer::Anonymous,
        };
        if let Some((path, permission)) = need.listed
            && namespace.get(path).is_some_and(|node| !self.is_listed(&node.acl, credentials, permission))
        {
            let reason = format_args!("the ACL of the znode {path:?} does not give it the permission {permission:?}");
            reporter.report(world, bearer, OPERATION, reason);
        }
    }
}
