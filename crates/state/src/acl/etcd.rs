//! The permissions that etcd's calls need. A range is allowed as a whole or refused, and never filtered.

use std::collections::BTreeSet;

use super::AccessLevel::{self, Read, Write};
use super::authorization::CommandAuthorizer;
use super::{AclResource, PermissionDenied, Permissions};
use crate::state::etcd::{EtcdChange, EtcdKeySpace, EtcdOp, EtcdTxn, KeyRange};

pub(super) fn permit(
    keys: &EtcdKeySpace,
    demands: &CommandAuthorizer<'_>,
    change: &EtcdChange,
) -> Result<(), PermissionDenied> {
    match change {
        EtcdChange::Txn(txn) if txn.only_reads() => permit_txn(keys, demands.permissions, txn),
        _ => demands.exercise(|permissions| permit_write(keys, permissions, change)),
    }
}

fn permit_write(keys: &EtcdKeySpace, permissions: &Permissions, change: &EtcdChange) -> Result<(), PermissionDenied> {
    match change {
        EtcdChange::Txn(txn) => permit_txn(keys, permissions, txn),
        EtcdChange::Compact(_) | EtcdChange::Import(_) => permissions.demand_range(&KeyRange::prefix(b""), Write),
        EtcdChange::Grant { .. } => permit_empty_lease(permissions, Write),
        EtcdChange::Revoke(lease) => permit_lease(keys, permissions, *lease, Write),
        // Only servers propose these.
        EtcdChange::Expire { .. } | EtcdChange::KeepHistory(_) | EtcdChange::Advertise { .. } => {
            permissions.demand(AclResource::Acl, "", Write)
        }
    }
}

/// Checks the permissions for all branches of a transaction.
///
/// # Errors
/// A permission is missing.
pub fn permit_txn(keys: &EtcdKeySpace, permissions: &Permissions, txn: &EtcdTxn) -> Result<(), PermissionDenied> {
    txn.comparisons().try_for_each(|compare| permissions.demand_range(&compare.range, Read))?;
    // The leases that need no further check. 0 means no lease.
    let mut checked = BTreeSet::from([0]);
    txn.operations().try_for_each(|operation| match operation {
        EtcdOp::Range(query) => permissions.demand_range(&query.range, Read),
        // A user's permission to write does not include reading.
        EtcdOp::Delete { range, returns_old: true } => {
            permissions.demand_range(range, Write).and(permissions.demand_range(range, Read))
        }
        EtcdOp::Delete { range, .. } => permissions.demand_range(range, Write),
        EtcdOp::Put(put) => {
            permissions.demand(AclResource::EtcdKey, put.key.as_bytes(), Write)?;
            if put.returns_old {
                permissions.demand(AclResource::EtcdKey, put.key.as_bytes(), Read)?;
            }
            // With a key on somebody else's lease, a client could keep that one from renewing it.
            put.lease
                .filter(|lease| checked.insert(*lease))
                .map_or(Ok(()), |lease| permit_lease(keys, permissions, lease, Write))
        }
        EtcdOp::Txn(_) => Ok(()),
    })
}

/// Checks the permission to all keys of a lease. For a lease without keys, a user's login or the permission to any key
/// is enough.
///
/// # Errors
/// A permission is missing.
pub fn permit_lease(
    keys: &EtcdKeySpace,
    permissions: &Permissions,
    lease: i64,
    wanted: AccessLevel,
) -> Result<(), PermissionDenied> {
    if permissions.allows_all(AclResource::EtcdKey, "", wanted) {
        return Ok(());
    }
    permit_empty_lease(permissions, wanted)?;
    // Two keys are enough to tell whether the lease has more than one.
    let mut samples = BTreeSet::from_iter(keys.keys_of(lease).take(2));
    // All keys between two boundaries of the rules have the same access, so the first one stands for them.
    if samples.len() > 1 {
        samples.extend(permissions.boundaries(AclResource::EtcdKey).filter_map(|from| keys.key_of_from(lease, &from)));
    }
    samples.into_iter().try_for_each(|key| permissions.demand(AclResource::EtcdKey, key.as_bytes(), wanted))
}

/// Checks the permission for a lease without keys. As in etcd, every user may have one, because a client that only
/// observes an election takes a lease, too.
fn permit_empty_lease(permissions: &Permissions, wanted: AccessLevel) -> Result<(), PermissionDenied> {
    if permissions.is_ordinary_user() { Ok(()) } else { permissions.demand_any(AclResource::EtcdKey, wanted) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::{AclRules, TokenBearer};

    fn permissions(policy: &str) -> Permissions {
        AclRules::check_storable(policy).unwrap();
        Permissions::new(TokenBearer::Anonymous, AclRules::of_stored(policy), AccessLevel::Deny)
    }

    #[test]
    fn a_range_needs_the_right_to_every_key_that_it_could_have() {
        let permissions = permissions(
            r#"etcd_key_prefix "a" { policy = "read" }
               etcd_key_prefix "b" { policy = "write" }
               etcd_key "b/x" { policy = "deny" }
               etcd_key "d" { policy = "read" }
               key_prefix "" { policy = "write" }"#,
        );
        for (from, end, is_allowed) in [
            ("a", "b/x", true),
            ("a", "b/x\0", false),
            ("b/x\0", "c", true),
            ("b/y", "c\0", false),
            ("d", "", true),
            ("d", "d\0", true),
            ("d", "d\x01", false),
            ("b/y", "\0", false),
        ] {
            let range = KeyRange::new(from.as_bytes(), end.as_bytes());
            assert_eq!(permissions.demand_range(&range, Read).is_ok(), is_allowed, "{range:?}");
        }
    }

    #[test]
    fn a_manager_has_all_keys_unless_a_rule_says_otherwise() {
        let all = KeyRange::prefix(b"");
        assert!(permissions(r#"acl = "write""#).demand_range(&all, Write).is_ok());
        assert!(permissions(r#"acl = "read""#).demand_any(AclResource::EtcdKey, Read).is_err());
        assert!(permissions(r#"acl = "write" etcd_key "a" { policy = "deny" }"#).demand_range(&all, Read).is_err());
    }

    #[test]
    fn the_operator_learns_whether_one_key_a_range_or_any_key_is_needed() {
        let none = Permissions::new(TokenBearer::Anonymous, AclRules::default(), AccessLevel::Deny);
        let refusals = [
            none.demand_range(&KeyRange::new(b"/a", b""), Read),
            none.demand_range(&KeyRange::prefix(b"/a"), Read),
            permit_empty_lease(&none, Write),
        ];
        let expected = [
            r#"etcd_key:read on "/a""#,
            r#"etcd_key:read on "/a" and the rest of the requested range (etcd_key_prefix)"#,
            "etcd_key:write on at least one name",
        ];
        assert_eq!(refusals.map(|refusal| refusal.unwrap_err().missing()), expected);
    }
}
