//! Executes a transaction: chooses its branches, checks them, and only then writes. So an error has changed nothing.
//!
//! The log's entry reads only within a budget, because every server waits for it and remembers its response. If that is
//! not enough, the server that was asked executes the transaction again on the keys as they were
//! ([`EtcdKeySpace::evaluate`]). A transaction that only reads takes the same way without an entry.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::range::RangeReadBudget;
use super::{
    CompareTarget, EtcdKeyRow, EtcdKeySpace, EtcdOp, EtcdOutcome, EtcdRefusal, EtcdTxn, KeySpaceSnapshot, PutOp,
    RangeEnd, RangePage, RangeQuery, TxnCompare,
};
use crate::limits::{ETCD_ROW_OVERHEAD, MAX_TXN_RESULTS, MIB};
use crate::state::table::Table;
use crate::state::{CommandExecution, Key};

/// Bytes that a transaction may read beyond the size of all keys.
const ETCD_REPEATED_READS: usize = 32 * MIB;
/// How many times the comparisons of a transaction may scan all keys, and how many keys they may visit beyond that.
const ETCD_COMPARE_PASSES: usize = 4;
const ETCD_COMPARED_KEYS: usize = 500_000;

/// What a change has done.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecutedEtcdChange {
    /// The revision after it.
    pub revision: u64,
    /// Whether it is a transaction that took this revision.
    pub has_changed: bool,
    /// The result of the transaction, followed by those of its operations. `None` if they were beyond the budget.
    pub results: Option<Vec<EtcdOpResult>>,
}

/// The result of an operation, with the revision that it has seen or made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EtcdOpResult {
    Range {
        revision: u64,
        page: RangePage,
    },
    Put {
        revision: u64,
        old: Option<Arc<EtcdKeyRow>>,
    },
    Delete {
        revision: u64,
        count: u64,
        old: Vec<(Key, Arc<EtcdKeyRow>)>,
    },
    /// The results of the branch follow.
    Txn {
        succeeded: bool,
    },
}

/// A key with its old and its new row.
pub(super) type WrittenKey = (Key, Option<Arc<EtcdKeyRow>>, Option<Arc<EtcdKeyRow>>);

/// The keys at an earlier revision, if they can be had. For a query, only those in its range must be right.
type PastRevisionLookup<'a> = &'a dyn Fn(u64, Option<&RangeQuery>) -> Option<KeySpaceSnapshot>;

/// A transaction with its branches chosen.
enum PlannedOp<'a> {
    Branch(bool),
    Do(&'a EtcdOp),
}

/// Evaluates the comparisons of the block `number`, and appends the chosen branch to `planned`, with nested blocks
/// flattened. All comparisons see the keys before the transaction.
fn plan<'a>(rows: &Table<EtcdKeyRow>, txn: &'a EtcdTxn, number: u32, planned: &mut Vec<PlannedOp<'a>>) {
    let block = &txn.0[number as usize];
    let succeeded = block.compare.iter().all(|compare| holds(rows, compare));
    planned.push(PlannedOp::Branch(succeeded));
    for operation in if succeeded { &block.success } else { &block.failure } {
        match operation {
            EtcdOp::Txn(nested) => plan(rows, txn, *nested, planned),
            other => planned.push(PlannedOp::Do(other)),
        }
    }
}

/// Whether a comparison holds for every key in its range. If there is no key, each number counts as 0, and a comparison
/// of values fails.
fn holds(rows: &Table<EtcdKeyRow>, compare: &TxnCompare) -> bool {
    let mut matching = rows.within(&compare.range).peekable();
    match matching.peek() {
        Some(_) => matching.all(|(_, row)| compare.holds_for(row)),
        None => !matches!(compare.target, CompareTarget::Value(_)) && compare.holds_for(&EtcdKeyRow::default()),
    }
}

/// A transaction may read every key once, and a little more. So its response is never much larger than the data.
fn read_budget(rows: &Table<EtcdKeyRow>, txn: &EtcdTxn) -> usize {
    let all = usize::try_from(rows.bytes()).unwrap_or(usize::MAX).saturating_add(rows.len() * ETCD_ROW_OVERHEAD);
    // One operation reads no key twice, and may read an earlier revision that had more of them.
    if txn.operations().nth(1).is_none() { usize::MAX } else { all.saturating_add(ETCD_REPEATED_READS) }
}

impl EtcdKeySpace {
    pub(super) fn transact(&mut self, txn: &EtcdTxn, step: &mut CommandExecution<'_>) -> EtcdOutcome {
        let (mut planned, base) = (Vec::new(), self.revision());
        plan(&self.rows, txn, 0, &mut planned);
        self.check_plan(&planned)?;
        let (executed, written) =
            TxnExecution::run(&mut self.rows, base, &planned, RangeReadBudget::in_log(MAX_TXN_RESULTS), &|_, _| None);
        self.commit(written, step);
        Ok(executed)
    }

    /// Executes a [checked](EtcdTxn::check) transaction that only reads. It has no results if it would visit more than
    /// `budget` bytes, or if `past` lacks a revision.
    ///
    /// # Errors
    /// It reads a revision that is compacted or in the future.
    pub fn read(&self, txn: &EtcdTxn, budget: usize, past: PastRevisionLookup<'_>) -> EtcdOutcome {
        let mut planned = Vec::new();
        plan(&self.rows, txn, 0, &mut planned);
        self.check_plan(&planned)?;
        Ok(TxnExecution::run(&mut self.rows.clone(), self.revision(), &planned, RangeReadBudget::of(budget), past).0)
    }

    /// Whether the comparisons could visit too many keys. The log has no budget for them, so ask before it.
    pub fn compares_too_much(&self, txn: &EtcdTxn) -> bool {
        let ranges = txn.comparisons().filter(|compare| compare.range.end != RangeEnd::Single);
        let visits: usize = ranges.map(|compare| self.rows.count_within(&compare.range)).sum();
        visits > ETCD_COMPARE_PASSES * self.rows.len() + ETCD_COMPARED_KEYS
    }

    /// The budget of [`EtcdKeySpace::read`] outside of the log.
    pub fn read_budget(&self, txn: &EtcdTxn) -> usize {
        read_budget(&self.rows, txn)
    }

    /// The results of a transaction that the log has executed without them. `None` if `past` lacks a revision, or if
    /// they exceed [`EtcdKeySpace::read_budget`].
    pub fn evaluate(
        txn: &EtcdTxn,
        executed: &ExecutedEtcdChange,
        past: PastRevisionLookup<'_>,
    ) -> Option<Vec<EtcdOpResult>> {
        // `base` is the revision before the transaction, which took one only if it changed a key.
        let (mut planned, base) = (Vec::new(), executed.revision - u64::from(executed.has_changed));
        let KeySpaceSnapshot(mut rows) = past(base, None)?;
        plan(&rows, txn, 0, &mut planned);
        let budget = read_budget(&rows, txn);
        TxnExecution::run(&mut rows, base, &planned, RangeReadBudget::of(budget), past).0.results
    }

    /// As in etcd, an error of a put comes before that of a read.
    fn check_plan(&self, planned: &[PlannedOp<'_>]) -> Result<(), EtcdRefusal> {
        for step in planned {
            let PlannedOp::Do(EtcdOp::Put(PutOp { key, value, lease, .. })) = step else { continue };
            if (value.is_none() || lease.is_none()) && self.rows.get(key.as_bytes()).is_none() {
                return Err(EtcdRefusal::KeyNotFound);
            }
            if lease.is_some_and(|lease| lease != 0 && self.lease(lease).is_none()) {
                return Err(EtcdRefusal::LeaseNotFound);
            }
        }
        planned.iter().try_for_each(|step| match step {
            PlannedOp::Do(EtcdOp::Range(RangeQuery { revision: Some(revision), .. })) => self.check_readable(*revision),
            _ => Ok(()),
        })
    }

    /// # Errors
    /// The revision is compacted or in the future.
    pub fn check_readable(&self, revision: u64) -> Result<(), EtcdRefusal> {
        match revision {
            future if future > self.revision() => Err(EtcdRefusal::FutureRevision),
            old if old < self.compacted().min(self.revision()) => Err(EtcdRefusal::Compacted),
            _ => Ok(()),
        }
    }
}

struct TxnExecution<'a> {
    rows: &'a mut Table<EtcdKeyRow>,
    /// The revision before the transaction.
    base: u64,
    written: Vec<WrittenKey>,
    budget: RangeReadBudget,
    past: PastRevisionLookup<'a>,
}

impl<'a> TxnExecution<'a> {
    fn run(
        rows: &'a mut Table<EtcdKeyRow>,
        base: u64,
        planned: &[PlannedOp<'_>],
        budget: RangeReadBudget,
        past: PastRevisionLookup<'a>,
    ) -> (ExecutedEtcdChange, Vec<WrittenKey>) {
        let mut this = TxnExecution { rows, base, written: Vec::new(), budget, past };
        let mut results = Some(Vec::with_capacity(planned.len()));
        // A missing result, as beyond the budget, drops all results. The remaining operations still run for their
        // writes.
        for step in planned {
            let result = match step {
                PlannedOp::Branch(succeeded) => Some(EtcdOpResult::Txn { succeeded: *succeeded }),
                PlannedOp::Do(operation) => this.perform(operation),
            };
            match (&mut results, result) {
                (Some(results), Some(result)) => results.push(result),
                _ => results = None,
            }
        }
        (ExecutedEtcdChange { revision: this.revision(), has_changed: !this.written.is_empty(), results }, this.written)
    }

    fn revision(&self) -> u64 {
        self.base + u64::from(!self.written.is_empty())
    }

    /// Executes one operation. `None` if its result exceeds the budget or needs a revision that `past` lacks. A write
    /// is done even then.
    fn perform(&mut self, operation: &EtcdOp) -> Option<EtcdOpResult> {
        match operation {
            EtcdOp::Range(query) => {
                let page = match query.revision.filter(|revision| *revision != self.revision()) {
                    None => self.rows.read(query, &mut self.budget),
                    Some(revision) => (self.past)(revision, Some(query))?.0.read(query, &mut self.budget),
                };
                Some(EtcdOpResult::Range { revision: self.revision(), page: page? })
            }
            EtcdOp::Put(put) => {
                let old = self.put(put).filter(|_| put.returns_old);
                old.iter().try_for_each(|row| self.budget.spend(&put.key, row))?;
                Some(EtcdOpResult::Put { revision: self.revision(), old })
            }
            EtcdOp::Delete { range, returns_old } => {
                let mut old: Vec<_> = self.rows.within(range).map(|(key, row)| (key.clone(), row.clone())).collect();
                let count = old.len() as u64;
                self.written.extend(old.iter().map(|(key, _)| (key.clone(), self.rows.remove(key.as_bytes()), None)));
                old.retain(|_| *returns_old);
                old.iter().try_for_each(|(key, row)| self.budget.spend(key, row))?;
                Some(EtcdOpResult::Delete { revision: self.revision(), count, old })
            }
            // The plan has its operations in its place.
            EtcdOp::Txn(_) => None,
        }
    }

    /// Returns the old row. A put of the same value is a change, too.
    fn put(&mut self, PutOp { key, value, lease, .. }: &PutOp) -> Option<Arc<EtcdKeyRow>> {
        let (revision, new) = (self.base + 1, EtcdKeyRow { create_revision: self.base + 1, ..EtcdKeyRow::default() });
        let old = self.rows.get(key.as_bytes()).map_or(&new, |old| old);
        let row = Arc::new(EtcdKeyRow {
            value: value.as_ref().unwrap_or(&old.value).clone(),
            create_revision: old.create_revision,
            mod_revision: revision,
            version: old.version + 1,
            lease: lease.unwrap_or(old.lease),
        });
        let old = self.rows.insert(key.clone(), row.clone());
        self.written.push((key.clone(), old.clone(), Some(row)));
        old
    }
}
