//! Transactions, and the rules that they must keep whatever the state is.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{End, KeyRange, KeyRow, Query};
use crate::limits::{MAX_ETCD_DEPTH, MAX_ETCD_KEY, MAX_ETCD_NESTED_OPERATIONS, MAX_ETCD_OPERATIONS, MAX_ETCD_REQUEST};
use crate::state::Key;

/// A transaction, followed by those nested in it, in the order in which they are written. It is a flat list, so that no
/// input can make its decoder recurse.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Txn(pub Vec<Block>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    pub compare: Vec<Compare>,
    /// What is done if all comparisons hold.
    pub success: Vec<Op>,
    pub failure: Vec<Op>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    Range(Query),
    Put(Put),
    Delete {
        range: KeyRange,
        /// Whether the response has the deleted rows.
        returns_old: bool,
    },
    /// The block with this number.
    Txn(u32),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put {
    pub key: Key,
    /// `None` keeps the value of the key, which must exist.
    pub value: Option<Bytes>,
    /// The same for its lease. 0 is no lease.
    pub lease: Option<i64>,
    /// Whether the response has the replaced row.
    pub returns_old: bool,
}

/// A condition for all keys of a range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    pub range: KeyRange,
    pub relation: Relation,
    pub target: Target,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Relation {
    Equal,
    Greater,
    Less,
    NotEqual,
}

/// A field of a row, and what it is compared with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    Version(i64),
    Created(i64),
    Modified(i64),
    Value(Bytes),
    Lease(i64),
}

impl Compare {
    pub(super) fn holds_for(&self, row: &KeyRow) -> bool {
        let order = match &self.target {
            Target::Version(version) => row.version.cast_signed().cmp(version),
            Target::Created(revision) => row.create_revision.cast_signed().cmp(revision),
            Target::Modified(revision) => row.mod_revision.cast_signed().cmp(revision),
            Target::Value(value) => row.value.cmp(value),
            Target::Lease(lease) => row.lease.cmp(lease),
        };
        match self.relation {
            Relation::Equal => order.is_eq(),
            Relation::Greater => order.is_gt(),
            Relation::Less => order.is_lt(),
            Relation::NotEqual => order.is_ne(),
        }
    }
}

/// Why a transaction is refused in any state. Add new reasons at the end, because refusals store their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Invalid {
    EmptyKey,
    KeyTooLong,
    TooLarge,
    TooManyOperations,
    /// A branch puts a key twice, or puts and deletes it in a way that etcd refuses.
    DuplicateKey,
    /// The blocks are not numbered in their order.
    Malformed,
}

/// What a list of operations can write.
#[derive(Default)]
struct Writes<'a> {
    /// Each key, and whether a put keeps its old value or lease.
    puts: BTreeMap<&'a Key, bool>,
    deletions: Vec<&'a KeyRange>,
}

impl Writes<'_> {
    /// etcd overlooks a deletion without an end. That counts here only if it could take what the put keeps, where etcd
    /// panics.
    fn collides_with(&self, key: &Key, keeps_old: bool) -> bool {
        let deletes = |range: &&KeyRange| range.contains(key.as_bytes()) && (keeps_old || range.end != End::Open);
        self.puts.contains_key(key) || self.deletions.iter().any(deletes)
    }
}

impl Txn {
    /// A transaction with one operation and no condition.
    pub fn of(operation: Op) -> Txn {
        Txn(vec![Block { success: vec![operation], ..Block::default() }])
    }

    /// The operations of all branches.
    pub fn operations(&self) -> impl Iterator<Item = &Op> {
        self.0.iter().flat_map(|block| block.success.iter().chain(&block.failure))
    }

    pub fn comparisons(&self) -> impl Iterator<Item = &Compare> {
        self.0.iter().flat_map(|block| &block.compare)
    }

    pub fn only_reads(&self) -> bool {
        self.operations().all(|operation| matches!(operation, Op::Range(_) | Op::Txn(_)))
    }

    /// # Errors
    /// The first rule that it breaks.
    pub fn check(&self) -> Result<(), Invalid> {
        self.check_within(MAX_ETCD_OPERATIONS)
    }

    /// [`Txn::check`] with another limit for each list of comparisons or operations.
    ///
    /// # Errors
    /// The first rule that it breaks.
    pub fn check_within(&self, max_operations: usize) -> Result<(), Invalid> {
        self.check_shape(max_operations)?;
        [&self.0[0].success, &self.0[0].failure].into_iter().try_for_each(|branch| self.writes(branch).map(drop))
    }

    /// The rules without which it cannot be executed or stored.
    pub(super) fn check_shape(&self, max_operations: usize) -> Result<(), Invalid> {
        if self.operations().count() + self.comparisons().count() > MAX_ETCD_NESTED_OPERATIONS {
            return Err(Invalid::TooManyOperations);
        }
        match self.check_block(0, max_operations, 0)? == self.0.len() {
            true => Ok(()),
            false => Err(Invalid::Malformed),
        }
    }

    /// Returns the number of the block after all that are nested in this one. As in etcd, those have only the room that
    /// this one leaves.
    fn check_block(&self, number: usize, max_ops: usize, depth: usize) -> Result<usize, Invalid> {
        let Block { compare, success, failure } = self.0.get(number).ok_or(Invalid::Malformed)?;
        let longest = compare.len().max(success.len()).max(failure.len());
        let max_ops =
            max_ops.checked_sub(longest).filter(|_| depth <= MAX_ETCD_DEPTH).ok_or(Invalid::TooManyOperations)?;
        let named = |key: &Key| if key.as_bytes().is_empty() { Err(Invalid::EmptyKey) } else { Ok(()) };
        compare.iter().try_for_each(|compare| named(&compare.range.from))?;
        let mut next = number + 1;
        for operation in success.iter().chain(failure) {
            match operation {
                Op::Range(Query { range, .. }) | Op::Delete { range, .. } => named(&range.from)?,
                Op::Put(put) if put.key.as_bytes().len() > MAX_ETCD_KEY => return Err(Invalid::KeyTooLong),
                Op::Put(Put { value: Some(value), .. }) if value.len() > MAX_ETCD_REQUEST => {
                    return Err(Invalid::TooLarge);
                }
                Op::Put(put) => named(&put.key)?,
                Op::Txn(nested) if *nested as usize == next => next = self.check_block(next, max_ops, depth + 1)?,
                Op::Txn(_) => return Err(Invalid::Malformed),
            }
        }
        Ok(next)
    }

    /// Follows etcd's rule with its gaps, because clients such as Dapr depend on them. etcd compares each put only with
    /// the writes that it has collected so far.
    fn writes<'a>(&'a self, branch: &'a [Op]) -> Result<Writes<'a>, Invalid> {
        let mut in_etcds_order = Vec::from_iter(branch);
        in_etcds_order.sort_by_key(|operation| match operation {
            Op::Range(_) | Op::Delete { .. } => 0,
            Op::Txn(_) => 1,
            Op::Put(_) => 2,
        });
        let mut all = Writes::default();
        for operation in in_etcds_order {
            let mut own = Writes::default();
            match operation {
                Op::Range(_) => {}
                Op::Put(put) => drop(own.puts.insert(&put.key, put.value.is_none() || put.lease.is_none())),
                Op::Delete { range, .. } => own.deletions.push(range),
                // Only one of its branches is taken, so they cannot collide with each other.
                Op::Txn(nested) => {
                    let Block { success, failure, .. } = &self.0[*nested as usize];
                    let failure = self.writes(failure)?;
                    own = self.writes(success)?;
                    for (key, keeps_old) in failure.puts {
                        *own.puts.entry(key).or_default() |= keeps_old;
                    }
                    own.deletions.extend(failure.deletions);
                }
            }
            if own.puts.iter().any(|(key, keeps_old)| all.collides_with(key, *keeps_old)) {
                return Err(Invalid::DuplicateKey);
            }
            all.puts.extend(own.puts);
            all.deletions.extend(own.deletions);
        }
        Ok(all)
    }
}
