//! Rewrites a transaction that only reads, so that it visits only the keys that the caller may read (A7).
//!
//! Filtering the results afterwards would not do: the errors, the size and the cost of the transaction would still depend
//! on hidden keys. The rewritten operations depend on the caller's rules alone, and keep their numbers.
//!
//! A transaction that writes is refused instead, because its writes may rely on any of its reads.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

use super::AccessLevel::Read;
use super::{AclResource, PermissionDenied, Permissions};
use crate::state::Key;
use crate::state::etcd::{KeyRange, RangeEnd};
use crate::state::txn::{CatalogVerb, KvVerb, TxnOperation};

/// The operations without the reads of what is hidden. `None` if they have no such read.
pub fn restricted_reads(permissions: &Permissions, operations: &[TxnOperation]) -> Option<Vec<TxnOperation>> {
    let boundaries =
        LazyCell::new(|| permissions.boundaries(AclResource::Key).map(|key| Key::from(&key[..])).collect());
    let mut restricted = None;
    for (number, operation) in operations.iter().enumerate().filter(|(_, it)| permit_read(permissions, it).is_err()) {
        let ranges = match operation {
            TxnOperation::Kv { key, verb: KvVerb::GetTree } => readable_ranges(permissions, &boundaries, key),
            _ => Vec::new(),
        };
        restricted.get_or_insert_with(|| operations.to_vec())[number] = TxnOperation::GetRanges(ranges);
    }
    restricted
}

/// Checks the permission that a read needs to run as it is. Other operations pass.
pub(super) fn permit_read(permissions: &Permissions, operation: &TxnOperation) -> Result<(), PermissionDenied> {
    match operation {
        TxnOperation::Kv { key, verb: KvVerb::GetTree } => {
            permissions.demand_all(AclResource::Key, key.as_bytes(), Read)
        }
        TxnOperation::Kv { key, verb: KvVerb::Get | KvVerb::GetOrEmpty } => {
            permissions.demand(AclResource::Key, key.as_bytes(), Read)
        }
        // Only a row has the names that rules apply to, but no row is visible without its node.
        TxnOperation::Node { verb, .. } | TxnOperation::Service { verb, .. } | TxnOperation::Check { verb, .. }
            if *verb == CatalogVerb::Get =>
        {
            permissions.demand_any(AclResource::Node, Read)
        }
        _ => Ok(()),
    }
}

/// All keys between two neighbouring boundaries have the access of the first.
fn readable_ranges(permissions: &Permissions, boundaries: &BTreeSet<Key>, prefix: &Key) -> Vec<KeyRange> {
    let whole = KeyRange::prefix(prefix.as_bytes());
    let inner =
        boundaries.range::<Key, _>((Excluded(prefix), Unbounded)).take_while(|key| whole.contains(key.as_bytes()));
    let ends = inner.clone().cloned().map(RangeEnd::Before).chain([whole.end.clone()]);
    let ranges = [prefix].into_iter().chain(inner).zip(ends).map(|(from, end)| KeyRange { from: from.clone(), end });
    ranges.filter(|range| permissions.allows(AclResource::Key, range.from.as_bytes(), Read)).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::acl::{AccessLevel, AclRules, TokenBearer};
    use crate::state::txn::OperationResult;
    use crate::state::{Command, CommandEntry, LogTime, State};

    proptest! {
        #[test]
        fn a_restricted_tree_has_exactly_the_readable_keys(
            policy in prop::collection::vec(("[ab]{0,3}", any::<bool>(), any::<bool>()), 0..6),
            keys in prop::collection::vec("[abc\\x00]{1,4}", 0..20),
            prefix in "[ab]{0,2}",
        ) {
            let mut rules = AclRules::default();
            for (name, is_prefix, is_readable) in policy {
                let rule = if is_prefix { AclRules::beginning } else { AclRules::one };
                rules.join(&rule(AclResource::Key, &name, if is_readable { Read } else { AccessLevel::Deny }));
            }
            let permissions = Permissions::new(TokenBearer::Anonymous, rules, AccessLevel::Deny);
            let mut state = State::default();
            for key in keys {
                let command = Command::KvSet { key: key.as_str().into(), value: "v".into(), flags: 0, cas: None };
                state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
            }
            let tree = vec![TxnOperation::Kv { key: prefix.as_str().into(), verb: KvVerb::GetTree }];
            let mut expected = state.read_transaction(&tree).unwrap();
            expected.retain(|it| matches!(it, OperationResult::Kv(key, _) if permissions.allows(AclResource::Key, key.as_bytes(), Read)));
            prop_assert_eq!(state.read_transaction(&restricted_reads(&permissions, &tree).unwrap_or(tree)), Ok(expected));
        }
    }
}
