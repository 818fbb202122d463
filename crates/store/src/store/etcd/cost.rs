//! What the results of a transaction cost, estimated from the counts of its ranges without a visit of their rows.

use crate::state::cursor::etcd_changes;
use crate::state::etcd::{
    EtcdKeySpace, EtcdOp, EtcdOpResult, EtcdTxn, ExecutedEtcdChange, KeyRange, RangeEnd, RangeQuery, RangeScan,
    TxnBlock,
};

/// Memory charged while an expensive read collects and sorts a row, and while a transaction whose results were too large
/// for the log repeats a change on a copy of the earlier keys.
const ETCD_COLLECTED_ROW: usize = 80;
const ETCD_REPEATED_CHANGE: usize = 384;

pub(super) fn count(keys: &EtcdKeySpace, range: &KeyRange) -> usize {
    if range.end == RangeEnd::Single {
        1
    } else {
        RangeScan::new(keys.snapshot(), RangeQuery::all(range.clone())).count as usize
    }
}

/// The rows that a transaction's comparisons can visit. The read budget does not limit comparisons.
pub(super) fn compared_rows(keys: &EtcdKeySpace, txn: &EtcdTxn) -> usize {
    txn.0.iter().flat_map(|block| &block.compare).map(|compare| count(keys, &compare.range)).sum()
}

/// The memory for collecting and sorting the rows of a transaction's ranges, in both branches, up to its read budget.
pub(super) fn read_bytes(keys: &EtcdKeySpace, txn: &EtcdTxn) -> usize {
    let rows =
        txn.0.iter().flat_map(|block| block.success.iter().chain(&block.failure)).map(|operation| match operation {
            EtcdOp::Range(query) if !query.count_only => count(keys, &query.range),
            _ => 0,
        });
    rows.sum::<usize>().min(keys.read_budget(txn) / ETCD_COLLECTED_ROW) * ETCD_COLLECTED_ROW
}

/// Whether a transaction is only a deletion that returns its rows. Then its revision in the history has its results.
fn is_plain_deletion(txn: &EtcdTxn) -> bool {
    let [TxnBlock { compare, success, .. }] = &txn.0[..] else { return false };
    compare.is_empty() && matches!(success[..], [EtcdOp::Delete { returns_old: true, .. }])
}

/// The memory for rebuilding the results of an executed transaction. The estimate visits the changes of its revision.
pub(super) fn evaluation_bytes(keys: &EtcdKeySpace, txn: &EtcdTxn, executed: &ExecutedEtcdChange) -> usize {
    let changes = if executed.has_changed { etcd_changes(keys.history(), executed.revision).count() } else { 0 };
    let each = if is_plain_deletion(txn) { ETCD_COLLECTED_ROW } else { ETCD_REPEATED_CHANGE };
    read_bytes(keys, txn) + changes * each
}

/// The results of a plain deletion, without a copy of the table before it. `None` for any other transaction, and if the
/// history has lost the revision.
pub(super) fn deletion_results(
    keys: &EtcdKeySpace,
    txn: &EtcdTxn,
    executed: &ExecutedEtcdChange,
) -> Option<Vec<EtcdOpResult>> {
    let revision = executed.revision;
    let is_known = executed.has_changed && keys.history().floor() < revision && revision <= keys.revision();
    let changes = (is_known && is_plain_deletion(txn)).then(|| etcd_changes(keys.history(), revision))?;
    let mut old = Vec::with_capacity(changes.clone().count());
    old.extend(changes.filter_map(|change| Some((change.key.clone(), change.before.clone()?))));
    Some(vec![EtcdOpResult::Txn { succeeded: true }, EtcdOpResult::Delete { revision, count: old.len() as u64, old }])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::etcd::{EtcdChange, PutOp};
    use crate::state::{Command, CommandEntry, CommandReply, State};

    #[test]
    fn the_history_has_the_results_of_a_deletion() {
        let mut state = State::default();
        let mut apply = |operation| {
            let command = Command::Etcd(EtcdChange::Txn(EtcdTxn::of(operation)).into());
            let entry = CommandEntry::new(state.log_time(), command);
            let Ok(CommandReply::Etcd(Ok(executed))) = state.apply(1, &entry, &mut Vec::new()).reply else {
                panic!("refused")
            };
            (state.etcd().clone(), executed)
        };
        let put = |key: &str| {
            EtcdOp::Put(PutOp { key: key.into(), value: Some("v".into()), lease: Some(0), returns_old: false })
        };
        let deletion = EtcdOp::Delete { range: KeyRange::prefix(b"a"), returns_old: true };
        let [.., (_, deleted), (keys, written)] =
            [put("a2"), put("b"), put("a1"), deletion.clone(), put("a1")].map(&mut apply);
        assert_eq!(deletion_results(&keys, &EtcdTxn::of(deletion.clone()), &deleted), deleted.results);
        assert_eq!(evaluation_bytes(&keys, &EtcdTxn::of(deletion), &deleted), 2 * ETCD_COLLECTED_ROW);
        assert_eq!(deletion_results(&keys, &EtcdTxn::of(put("a1")), &written), None);
    }
}
