//! Executes a transaction: chooses its branches, checks them, and only then writes. So an error has changed nothing.
//!
//! The log's entry reads only within a budget, because every server waits for it and remembers its response. If that is
//! not enough, the server that was asked executes the transaction again on the keys as they were
//! ([`KeySpace::evaluate`]). A transaction that only reads takes the same way without an entry.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::range::Budget;
use super::{Compare, End, KeyRow, KeySpace, Op, Outcome, Page, Put, Query, Refusal, Snapshot, Target, Txn};
use crate::limits::{ETCD_COMPARE_PASSES, ETCD_COMPARED_KEYS, ETCD_REPEATED_READS, ETCD_ROW_OVERHEAD, MAX_TXN_RESULTS};
use crate::state::table::Table;
use crate::state::{Key, Step};

/// What a change has done.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Executed {
    /// The revision after it.
    pub revision: u64,
    /// Whether it is a transaction that took this revision.
    pub has_changed: bool,
    /// The result of the transaction, followed by those of its operations. `None` if they were beyond the budget.
    pub results: Option<Vec<OpResult>>,
}

/// The result of an operation, with the revision that it has seen or made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OpResult {
    Range {
        revision: u64,
        page: Page,
    },
    Put {
        revision: u64,
        old: Option<Arc<KeyRow>>,
    },
    Delete {
        revision: u64,
        count: u64,
        old: Vec<(Key, Arc<KeyRow>)>,
    },
    /// The results of the branch follow.
    Txn {
        succeeded: bool,
    },
}

/// A key with its old and its new row.
pub(super) type Written = (Key, Option<Arc<KeyRow>>, Option<Arc<KeyRow>>);

/// The keys at an earlier revision, if they can be had.
type Past<'a> = &'a dyn Fn(u64) -> Option<Snapshot>;

/// A transaction with its branches chosen.
enum Planned<'a> {
    Branch(bool),
    Do(&'a Op),
}

/// All comparisons see the keys before the transaction.
fn plan<'a>(rows: &Table<KeyRow>, txn: &'a Txn, number: u32, planned: &mut Vec<Planned<'a>>) {
    let block = &txn.0[number as usize];
    let succeeded = block.compare.iter().all(|compare| holds(rows, compare));
    planned.push(Planned::Branch(succeeded));
    for operation in if succeeded { &block.success } else { &block.failure } {
        match operation {
            Op::Txn(nested) => plan(rows, txn, *nested, planned),
            other => planned.push(Planned::Do(other)),
        }
    }
}

/// A missing key has 0 in each number, and no value to compare.
fn holds(rows: &Table<KeyRow>, compare: &Compare) -> bool {
    let mut matching = rows.within(&compare.range).peekable();
    match matching.peek() {
        Some(_) => matching.all(|(_, row)| compare.holds_for(row)),
        None => !matches!(compare.target, Target::Value(_)) && compare.holds_for(&KeyRow::default()),
    }
}

/// A transaction may read every key once, and a little more. So its response is never much larger than the data.
fn read_budget(rows: &Table<KeyRow>, txn: &Txn) -> usize {
    let all = usize::try_from(rows.bytes()).unwrap_or(usize::MAX).saturating_add(rows.len() * ETCD_ROW_OVERHEAD);
    // One operation reads no key twice, and may read an earlier revision that had more of them.
    if txn.operations().nth(1).is_none() { usize::MAX } else { all.saturating_add(ETCD_REPEATED_READS) }
}

impl KeySpace {
    pub(super) fn transact(&mut self, txn: &Txn, step: &mut Step<'_>) -> Outcome {
        let (mut planned, base) = (Vec::new(), self.revision());
        plan(&self.rows, txn, 0, &mut planned);
        self.check_plan(&planned)?;
        let (executed, written) =
            Execution::run(&mut self.rows, base, &planned, Budget::in_log(MAX_TXN_RESULTS), &|_| None);
        self.commit(written, step);
        Ok(executed)
    }

    /// Executes a [checked](Txn::check) transaction that only reads. It has no results if it would visit more than
    /// `budget` bytes, or if `past` lacks a revision.
    ///
    /// # Errors
    /// It reads a revision that is compacted or in the future.
    pub fn read(&self, txn: &Txn, budget: usize, past: Past<'_>) -> Outcome {
        let mut planned = Vec::new();
        plan(&self.rows, txn, 0, &mut planned);
        self.check_plan(&planned)?;
        Ok(Execution::run(&mut self.rows.clone(), self.revision(), &planned, Budget::of(budget), past).0)
    }

    /// Whether the comparisons could visit too many keys. The log has no budget for them, so ask before it.
    pub fn compares_too_much(&self, txn: &Txn) -> bool {
        let ranges = txn.comparisons().filter(|compare| compare.range.end != End::Single);
        let visits: usize = ranges.map(|compare| self.rows.count_within(&compare.range)).sum();
        visits > ETCD_COMPARE_PASSES * self.rows.len() + ETCD_COMPARED_KEYS
    }

    /// The budget of [`KeySpace::read`] outside of the log.
    pub fn read_budget(&self, txn: &Txn) -> usize {
        read_budget(&self.rows, txn)
    }

    /// The results of a transaction that the log has executed without them. `None` if `past` lacks a revision, or if
    /// they exceed [`KeySpace::read_budget`].
    pub fn evaluate(txn: &Txn, executed: &Executed, past: Past<'_>) -> Option<Vec<OpResult>> {
        let (mut planned, base) = (Vec::new(), executed.revision - u64::from(executed.has_changed));
        let Snapshot(mut rows) = past(base)?;
        plan(&rows, txn, 0, &mut planned);
        let budget = read_budget(&rows, txn);
        Execution::run(&mut rows, base, &planned, Budget::of(budget), past).0.results
    }

    /// As in etcd, an error of a put comes before that of a read.
    fn check_plan(&self, planned: &[Planned<'_>]) -> Result<(), Refusal> {
        for step in planned {
            let Planned::Do(Op::Put(Put { key, value, lease, .. })) = step else { continue };
            if (value.is_none() || lease.is_none()) && self.rows.get(key.as_bytes()).is_none() {
                return Err(Refusal::KeyNotFound);
            }
            if lease.is_some_and(|lease| lease != 0 && self.lease(lease).is_none()) {
                return Err(Refusal::LeaseNotFound);
            }
        }
        planned.iter().try_for_each(|step| match step {
            Planned::Do(Op::Range(Query { revision: Some(revision), .. })) => self.check_readable(*revision),
            _ => Ok(()),
        })
    }

    /// # Errors
    /// The revision is compacted or in the future.
    pub fn check_readable(&self, revision: u64) -> Result<(), Refusal> {
        match revision {
            future if future > self.revision() => Err(Refusal::FutureRevision),
            old if old < self.compacted().min(self.revision()) => Err(Refusal::Compacted),
            _ => Ok(()),
        }
    }
}

struct Execution<'a> {
    rows: &'a mut Table<KeyRow>,
    /// The revision before the transaction.
    base: u64,
    written: Vec<Written>,
    budget: Budget,
    past: Past<'a>,
}

impl<'a> Execution<'a> {
    fn run(
        rows: &'a mut Table<KeyRow>,
        base: u64,
        planned: &[Planned<'_>],
        budget: Budget,
        past: Past<'a>,
    ) -> (Executed, Vec<Written>) {
        let mut this = Execution { rows, base, written: Vec::new(), budget, past };
        let mut results = Some(Vec::with_capacity(planned.len()));
        // An operation without a result has written all the same, and so must the others.
        for step in planned {
            let result = match step {
                Planned::Branch(succeeded) => Some(OpResult::Txn { succeeded: *succeeded }),
                Planned::Do(operation) => this.perform(operation),
            };
            match (&mut results, result) {
                (Some(results), Some(result)) => results.push(result),
                _ => results = None,
            }
        }
        (Executed { revision: this.revision(), has_changed: !this.written.is_empty(), results }, this.written)
    }

    fn revision(&self) -> u64 {
        self.base + u64::from(!self.written.is_empty())
    }

    fn perform(&mut self, operation: &Op) -> Option<OpResult> {
        match operation {
            Op::Range(query) => {
                let page = match query.revision.filter(|revision| *revision != self.revision()) {
                    None => self.rows.read(query, &mut self.budget),
                    Some(revision) => (self.past)(revision)?.0.read(query, &mut self.budget),
                };
                Some(OpResult::Range { revision: self.revision(), page: page? })
            }
            Op::Put(put) => {
                let old = self.put(put).filter(|_| put.returns_old);
                old.iter().try_for_each(|row| self.budget.spend(&put.key, row))?;
                Some(OpResult::Put { revision: self.revision(), old })
            }
            Op::Delete { range, returns_old } => {
                let mut old: Vec<_> = self.rows.within(range).map(|(key, row)| (key.clone(), row.clone())).collect();
                let count = old.len() as u64;
                self.written.extend(old.iter().map(|(key, _)| (key.clone(), self.rows.remove(key.as_bytes()), None)));
                old.retain(|_| *returns_old);
                old.iter().try_for_each(|(key, row)| self.budget.spend(key, row))?;
                Some(OpResult::Delete { revision: self.revision(), count, old })
            }
            // The plan has its operations in its place.
            Op::Txn(_) => None,
        }
    }

    /// Returns the old row. A put of the same value is a change, too.
    fn put(&mut self, Put { key, value, lease, .. }: &Put) -> Option<Arc<KeyRow>> {
        let (revision, new) = (self.base + 1, KeyRow { create_revision: self.base + 1, ..KeyRow::default() });
        let old = self.rows.get(key.as_bytes()).map_or(&new, |old| old);
        let row = Arc::new(KeyRow {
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
