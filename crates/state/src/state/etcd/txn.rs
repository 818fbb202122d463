//! Transactions, and the rules that they must keep whatever the state is.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{EtcdKeyRow, KeyRange, RangeEnd, RangeQuery};
use crate::limits::{MAX_ETCD_DEPTH, MAX_ETCD_KEY, MAX_ETCD_NESTED_OPERATIONS, MAX_ETCD_OPERATIONS, MAX_ETCD_REQUEST};
use crate::state::Key;

/// A transaction, followed by those nested in it, in the order in which they are written. It is a flat list, so that no
/// input can make its decoder recurse.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdTxn(pub Vec<TxnBlock>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnBlock {
    pub compare: Vec<TxnCompare>,
    /// What is done if all comparisons hold.
    pub success: Vec<EtcdOp>,
    pub failure: Vec<EtcdOp>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EtcdOp {
    Range(RangeQuery),
    Put(PutOp),
    Delete {
        range: KeyRange,
        /// Whether the response has the deleted rows.
        returns_old: bool,
    },
    /// The block with this number.
    Txn(u32),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutOp {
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
pub struct TxnCompare {
    pub range: KeyRange,
    pub relation: CompareOperator,
    pub target: CompareTarget,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareOperator {
    Equal,
    Greater,
    Less,
    NotEqual,
}

/// A field of a row, and what it is compared with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareTarget {
    Version(i64),
    Created(i64),
    Modified(i64),
    Value(Bytes),
    Lease(i64),
}

impl TxnCompare {
    pub(super) fn holds_for(&self, row: &EtcdKeyRow) -> bool {
        let order = match &self.target {
            CompareTarget::Version(version) => row.version.cast_signed().cmp(version),
            CompareTarget::Created(revision) => row.create_revision.cast_signed().cmp(revision),
            CompareTarget::Modified(revision) => row.mod_revision.cast_signed().cmp(revision),
            CompareTarget::Value(value) => row.value.cmp(value),
            CompareTarget::Lease(lease) => row.lease.cmp(lease),
        };
        match self.relation {
            CompareOperator::Equal => order.is_eq(),
            CompareOperator::Greater => order.is_gt(),
            CompareOperator::Less => order.is_lt(),
            CompareOperator::NotEqual => order.is_ne(),
        }
    }
}

/// Why a transaction is refused in any state. Add new reasons at the end, because refusals store their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum InvalidTxn {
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
struct TxnWriteSet<'a> {
    /// Each key, and whether a put keeps its old value or lease.
    puts: BTreeMap<&'a Key, bool>,
    deletions: Vec<&'a KeyRange>,
}

impl TxnWriteSet<'_> {
    /// Whether a put of `key` conflicts with these writes. etcd overlooks a deletion of a range without an end, and so
    /// does this, unless the put keeps the key's old value or lease: etcd panics in that case.
    fn collides_with(&self, key: &Key, keeps_old: bool) -> bool {
        let deletes = |range: &&KeyRange| range.contains(key.as_bytes()) && (keeps_old || range.end != RangeEnd::Open);
        self.puts.contains_key(key) || self.deletions.iter().any(deletes)
    }
}

impl EtcdTxn {
    /// A transaction with one operation and no condition.
    pub fn of(operation: EtcdOp) -> EtcdTxn {
        EtcdTxn(vec![TxnBlock { success: vec![operation], ..TxnBlock::default() }])
    }

    /// The operations of all branches.
    pub fn operations(&self) -> impl Iterator<Item = &EtcdOp> {
        self.0.iter().flat_map(|block| block.success.iter().chain(&block.failure))
    }

    pub fn comparisons(&self) -> impl Iterator<Item = &TxnCompare> {
        self.0.iter().flat_map(|block| &block.compare)
    }

    pub fn only_reads(&self) -> bool {
        self.operations().all(|operation| matches!(operation, EtcdOp::Range(_) | EtcdOp::Txn(_)))
    }

    /// # Errors
    /// The first rule that it breaks.
    pub fn check(&self) -> Result<(), InvalidTxn> {
        self.check_within(MAX_ETCD_OPERATIONS)
    }

    /// [`EtcdTxn::check`] with another limit for each list of comparisons or operations.
    ///
    /// # Errors
    /// The first rule that it breaks.
    pub fn check_within(&self, max_operations: usize) -> Result<(), InvalidTxn> {
        self.check_shape(max_operations)?;
        [&self.0[0].success, &self.0[0].failure].into_iter().try_for_each(|branch| self.writes(branch).map(drop))
    }

    /// The rules without which it cannot be executed or stored.
    pub(super) fn check_shape(&self, max_operations: usize) -> Result<(), InvalidTxn> {
        if self.operations().count() + self.comparisons().count() > MAX_ETCD_NESTED_OPERATIONS {
            return Err(InvalidTxn::TooManyOperations);
        }
        match self.check_block(0, max_operations, 0)? == self.0.len() {
            true => Ok(()),
            false => Err(InvalidTxn::Malformed),
        }
    }

    /// Checks a block and those nested in it, and returns the number of the block that must follow them. As in etcd, a
    /// nested block's limit is `max_ops` less the longest list of its parent.
    fn check_block(&self, number: usize, max_ops: usize, depth: usize) -> Result<usize, InvalidTxn> {
        let TxnBlock { compare, success, failure } = self.0.get(number).ok_or(InvalidTxn::Malformed)?;
        let longest = compare.len().max(success.len()).max(failure.len());
        let max_ops =
            max_ops.checked_sub(longest).filter(|_| depth <= MAX_ETCD_DEPTH).ok_or(InvalidTxn::TooManyOperations)?;
        let named = |key: &Key| if key.as_bytes().is_empty() { Err(InvalidTxn::EmptyKey) } else { Ok(()) };
        compare.iter().try_for_each(|compare| named(&compare.range.from))?;
        let mut next = number + 1;
        for operation in success.iter().chain(failure) {
            match operation {
                EtcdOp::Range(RangeQuery { range, .. }) | EtcdOp::Delete { range, .. } => named(&range.from)?,
                EtcdOp::Put(put) if put.key.as_bytes().len() > MAX_ETCD_KEY => return Err(InvalidTxn::KeyTooLong),
                EtcdOp::Put(PutOp { value: Some(value), .. }) if value.len() > MAX_ETCD_REQUEST => {
                    return Err(InvalidTxn::TooLarge);
                }
                EtcdOp::Put(put) => named(&put.key)?,
                EtcdOp::Txn(nested) if *nested as usize == next => next = self.check_block(next, max_ops, depth + 1)?,
                EtcdOp::Txn(_) => return Err(InvalidTxn::Malformed),
            }
        }
        Ok(next)
    }

    /// Collects what a branch can write, and refuses a key that it writes twice. It follows etcd's rule with its gaps,
    /// because clients such as Dapr depend on them: each put is compared only with the writes collected before it, in
    /// the order deletions, nested transactions, puts.
    fn writes<'a>(&'a self, branch: &'a [EtcdOp]) -> Result<TxnWriteSet<'a>, InvalidTxn> {
        let mut in_etcds_order = Vec::from_iter(branch);
        in_etcds_order.sort_by_key(|operation| match operation {
            EtcdOp::Range(_) | EtcdOp::Delete { .. } => 0,
            EtcdOp::Txn(_) => 1,
            EtcdOp::Put(_) => 2,
        });
        let mut all = TxnWriteSet::default();
        for operation in in_etcds_order {
            let mut of_branch = TxnWriteSet::default();
            match operation {
                EtcdOp::Range(_) => {}
                EtcdOp::Put(put) => drop(of_branch.puts.insert(&put.key, put.value.is_none() || put.lease.is_none())),
                EtcdOp::Delete { range, .. } => of_branch.deletions.push(range),
                // Only one of its branches is taken, so they cannot collide with each other.
                EtcdOp::Txn(nested) => {
                    let TxnBlock { success, failure, .. } = &self.0[*nested as usize];
                    let failure = self.writes(failure)?;
                    of_branch = self.writes(success)?;
                    for (key, keeps_old) in failure.puts {
                        *of_branch.puts.entry(key).or_default() |= keeps_old;
                    }
                    of_branch.deletions.extend(failure.deletions);
                }
            }
            if of_branch.puts.iter().any(|(key, keeps_old)| all.collides_with(key, *keeps_old)) {
                return Err(InvalidTxn::DuplicateKey);
            }
            all.puts.extend(of_branch.puts);
            all.deletions.extend(of_branch.deletions);
        }
        Ok(all)
    }
}
