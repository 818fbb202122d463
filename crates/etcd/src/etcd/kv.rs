//! The service KV. Every call but a compaction and a plain range becomes a transaction of the state.

use std::sync::Arc;
use std::vec;

use axum::body::Body;
use bytes::Bytes;
use http::Response;

use super::chunked::{ChunkedResponse, RepeatedElement, RepeatedField};
use super::messages::{
    self, CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, HeaderOnly, KeyValue, PutRequest, PutResponse,
    RangeRequest, RangeResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};
use super::status::{self, GrpcCode, GrpcStatus};
use super::transport::{ChargedResponse, WireFormat};
use super::{EtcdCall, chunked, delay};
use crate::budget::BudgetResource;
use crate::limits;
use crate::limits::MIB;
use crate::state::Key;
use crate::state::cursor::scanned;
use crate::state::etcd::{
    CompareOperator, CompareTarget, EtcdChange, EtcdKeyRow, EtcdOp, EtcdOpResult, EtcdTxn, KeyRange, PutOp, RangePage,
    RangeQuery, RangeScan, SortTarget, TxnBlock, TxnCompare,
};
use crate::store::ReadConsistency;
use crate::store::etcd::EtcdTxnResult;

/// Most memory charged for the values of one result, because only a few chunks exist at a time. Two of the largest
/// values fit.
const ETCD_CHUNKED_VALUES: usize = 4 * MIB;

/// Serves a range as one message if it is small and the client's budget has room now, and otherwise in chunks.
pub(super) async fn range(
    call: &EtcdCall,
    format: WireFormat,
    request: RangeRequest,
) -> Result<Response<Body>, GrpcStatus> {
    let Some((scan, head)) = begin_scan(call, &request).await? else {
        return Box::pin(sorted_range(call, format, request)).await;
    };
    let keys_only = request.keys_only;
    let max = call.service.world.entropy.portion(limits::ETCD_WHOLE_LIST);
    // The memory of all rows, or `None` as soon as it exceeds `max`.
    let size = scan
        .rows()
        .try_fold(0, |size, (key, row)| Some(size + listed_size(key, row, keys_only)).filter(|size| *size <= max));
    let Some(permit) = size.and_then(|size| call.account.try_acquire(BudgetResource::Responses, size)) else {
        let rows = scanned(scan).map(move |(key, row)| Some(RepeatedElement::Row(listed(&key, &row, keys_only))));
        return Box::pin(chunked::respond(format, call, ChunkedResponse::new(head, Some(RepeatedField::new(rows)))))
            .await;
    };
    let kvs = scan.rows().map(|(key, row)| listed(key, row, keys_only)).collect();
    format.unary_response(call, ChargedResponse(RangeResponse { kvs, ..head }, Some(permit))).await
}

/// The rows of a range, and its response without them. `None` if it is sorted or filtered.
pub(super) async fn begin_scan(
    call: &EtcdCall,
    request: &RangeRequest,
) -> Result<Option<(RangeScan, RangeResponse)>, GrpcStatus> {
    // This server lags. A linearizable read would wait here until its client has no time left for another server.
    if !request.serializable && call.service.context.diversion().is_some() {
        return Err(status::LAGGING);
    }
    let query = query(request)?;
    if !RangeScan::supports(&query) {
        return Ok(None);
    }
    let consistency = if request.serializable { ReadConsistency::Stale } else { ReadConsistency::Default };
    let (scan, revision) = call.service.keys.scan(&call.caller, query, consistency).await?;
    let header = call.service.header(revision);
    let head = RangeResponse { header, kvs: Vec::new(), more: scan.more, count: scan.count.cast_signed() };
    Ok(Some((scan, head)))
}

/// A range that is sorted or filtered needs all its rows first.
async fn sorted_range(
    call: &EtcdCall,
    format: WireFormat,
    request: RangeRequest,
) -> Result<Response<Body>, GrpcStatus> {
    let range = RequestOp { request_range: Some(request.into()), ..RequestOp::default() };
    let response = one(call, range, |header, done| RangeResponse { header, ..done.response_range.unwrap_or_default() });
    chunked::respond(format, call, response.await?).await
}

pub(super) async fn put(call: &EtcdCall, request: PutRequest) -> Result<ChargedResponse<PutResponse>, GrpcStatus> {
    let put = RequestOp { request_put: Some(request.into()), ..RequestOp::default() };
    let ChunkedResponse { head, permit, .. } =
        one(call, put, |header, done| PutResponse { header, ..done.response_put.unwrap_or_default() }).await?;
    Ok(ChargedResponse(head, permit))
}

pub(super) async fn delete_range(
    call: &EtcdCall,
    request: DeleteRangeRequest,
) -> Result<ChunkedResponse<DeleteRangeResponse>, GrpcStatus> {
    let delete = RequestOp { request_delete_range: Some(request.into()), ..RequestOp::default() };
    one(call, delete, |header, done| DeleteRangeResponse { header, ..done.response_delete_range.unwrap_or_default() })
        .await
}

/// Runs one operation as a transaction. `unwrap` makes the call's response from the header and the operation's result.
async fn one<M>(
    call: &EtcdCall,
    operation: RequestOp,
    unwrap: fn(Option<ResponseHeader>, ResponseOp) -> M,
) -> Result<ChunkedResponse<M>, GrpcStatus> {
    let ChunkedResponse { mut head, lists, permit } =
        txn(call, TxnRequest { success: vec![operation], ..TxnRequest::default() }).await?;
    Ok(ChunkedResponse { head: unwrap(head.header, head.responses.pop().unwrap_or_default()), lists, permit })
}

pub(super) async fn txn(call: &EtcdCall, request: TxnRequest) -> Result<ChunkedResponse<TxnResponse>, GrpcStatus> {
    delay::retry(call, || transact(call, &request)).await
}

/// Makes one attempt at a transaction, and converts its results into a response.
async fn transact(call: &EtcdCall, request: &TxnRequest) -> Result<ChunkedResponse<TxnResponse>, GrpcStatus> {
    let mut txn = EtcdTxn::default();
    add_block(&mut txn, request, call.service.keys.max_operations())?;
    let consistency = consistency(request);
    let is_keys_only = |operation: &RequestOp| operation.request_range.as_ref().is_some_and(|range| range.keys_only);
    let has_values = !request.success.iter().chain(&request.failure).all(is_keys_only);
    let size = |results: &[EtcdOpResult]| response_size(results, has_values);
    let (EtcdTxnResult { revision, results }, permit) =
        call.writer().transact_charged(&call.account, txn, consistency, &size).await?;
    // `Some` makes the rows of large results go into lists that are sent in chunks, and not into the response.
    let lists = (encoded_size(&results, has_values) > limits::ETCD_WHOLE_LIST).then(Vec::new);
    let mut results = RemainingTxnResults { rest: results.into_iter(), lists };
    // The results are a flat list in the order of execution. The first is that of the outermost transaction.
    let done = results
        .rest
        .next()
        .and_then(|operation| response(&RequestOp::default(), Some(request), operation, &mut results).response_txn);
    let head = TxnResponse { header: call.service.header(revision), ..done.unwrap_or_default() };
    Ok(ChunkedResponse { head, lists: results.lists.unwrap_or_default(), permit: Some(permit) })
}

type KeyRows = Vec<(Key, Arc<EtcdKeyRow>)>;

/// The results of a transaction that have no response yet.
struct RemainingTxnResults {
    rest: vec::IntoIter<EtcdOpResult>,
    /// The rows of the results that are converted already. `None` if the response is not sent in chunks.
    lists: Option<Vec<RepeatedField>>,
}

impl RemainingTxnResults {
    /// Converts rows for a response. If that is sent in chunks, it adds them to `lists` instead, and returns none.
    fn rows(&mut self, rows: KeyRows, keys_only: bool) -> Vec<KeyValue> {
        let message = move |(key, row): &(Key, Arc<EtcdKeyRow>)| listed(key, row, keys_only);
        let Some(lists) = &mut self.lists else { return rows.iter().map(message).collect() };
        let rows = Arc::new(rows);
        lists.push(RepeatedField::new(
            (0..rows.len()).map(move |position| Some(RepeatedElement::Row(message(&rows[position])))),
        ));
        Vec::new()
    }
}

fn rows_of(result: &EtcdOpResult) -> Option<&KeyRows> {
    match result {
        EtcdOpResult::Range { page: RangePage { rows, .. }, .. } | EtcdOpResult::Delete { old: rows, .. } => Some(rows),
        EtcdOpResult::Put { .. } | EtcdOpResult::Txn { .. } => None,
    }
}

/// The memory of results until they are sent. They point to rows of the state, and only their chunks copy those.
fn response_size(results: &[EtcdOpResult], has_values: bool) -> usize {
    let pointers: usize = results.iter().filter_map(rows_of).map(Vec::capacity).sum();
    results.len() * limits::ETCD_ROW_BYTES
        + pointers * size_of::<(Key, Arc<EtcdKeyRow>)>()
        + encoded_size(results, has_values)
}

/// The memory of the encoded rows of these results. It is capped, because only a few chunks exist at a time.
fn encoded_size(results: &[EtcdOpResult], has_values: bool) -> usize {
    let value = |row: &EtcdKeyRow| if has_values { value_size(row) } else { 0 };
    let rows = results.iter().filter_map(rows_of).flatten().map(|(key, row)| key_size(key) + value(row));
    let replaced = results
        .iter()
        .filter_map(|result| if let EtcdOpResult::Put { old, .. } = result { old.as_deref() } else { None });
    let add = |sum: usize, size: usize| Some(sum + size).filter(|sum| *sum < ETCD_CHUNKED_VALUES);
    rows.chain(replaced.map(value)).try_fold(0, add).unwrap_or(ETCD_CHUNKED_VALUES)
}

/// An estimate of the memory of a listed row without its value: a fixed part, and the copies of its key.
fn key_size(key: &Key) -> usize {
    limits::ETCD_ROW_BYTES + 3 * key.as_bytes().len()
}

/// Base64 makes bytes larger by a third.
fn value_size(row: &EtcdKeyRow) -> usize {
    row.value.len() / 3 * 4
}

pub(super) async fn compact(call: &EtcdCall, request: CompactionRequest) -> Result<HeaderOnly, GrpcStatus> {
    let revision = u64::try_from(request.revision).map_err(|_| status::COMPACTED)?;
    let done = call.writer().write(EtcdChange::Compact(revision)).await?;
    Ok(HeaderOnly { header: call.service.header(done.revision) })
}

/// A transaction is a stale read if it has only reads that are `serializable`.
fn consistency(request: &TxnRequest) -> ReadConsistency {
    let mut operations = request.success.iter().chain(&request.failure).peekable();
    let is_stale = operations.peek().is_some()
        && operations.all(|operation| operation.request_range.as_ref().is_some_and(|range| range.serializable));
    if is_stale { ReadConsistency::Stale } else { ReadConsistency::Default }
}

/// Adds a transaction with those nested in it, and returns its number. The decoders have limited the depth.
fn add_block(txn: &mut EtcdTxn, request: &TxnRequest, max_operations: usize) -> Result<u32, GrpcStatus> {
    let (number, TxnRequest { compare, success, failure }) = (txn.0.len(), request);
    let longest = compare.len().max(success.len()).max(failure.len());
    if longest > max_operations || number > limits::MAX_ETCD_NESTED_OPERATIONS {
        return Err(status::TOO_MANY_OPERATIONS);
    }
    // Reserve this block's number before the nested blocks take theirs.
    txn.0.push(TxnBlock::default());
    let mut branch = |requests: &[RequestOp]| -> Result<Vec<EtcdOp>, GrpcStatus> {
        requests.iter().map(|request| operation(txn, request, max_operations)).collect()
    };
    let (success, failure) = (branch(success)?, branch(failure)?);
    txn.0[number] = TxnBlock { compare: compare.iter().map(comparison).collect::<Result<_, _>>()?, success, failure };
    Ok(number as u32)
}

fn operation(txn: &mut EtcdTxn, request: &RequestOp, max_operations: usize) -> Result<EtcdOp, GrpcStatus> {
    let RequestOp { request_range, request_put, request_delete_range, request_txn } = request;
    match (request_range, request_put, request_delete_range, request_txn) {
        (Some(range), None, None, None) => query(range).map(EtcdOp::Range),
        (None, Some(put), None, None) => match &**put {
            PutRequest { key, .. } if key.is_empty() => Err(status::EMPTY_KEY),
            PutRequest { ignore_value: true, value, .. } if !value.is_empty() => Err(status::VALUE_PROVIDED),
            PutRequest { ignore_lease: true, lease, .. } if *lease != 0 => Err(status::LEASE_PROVIDED),
            put => Ok(EtcdOp::Put(PutOp {
                key: Key::from(&put.key[..]),
                // A slice would keep the whole request in memory.
                value: (!put.ignore_value).then(|| Bytes::copy_from_slice(&put.value)),
                lease: (!put.ignore_lease).then_some(put.lease),
                returns_old: put.prev_kv,
            })),
        },
        (None, None, Some(delete), None) => {
            Ok(EtcdOp::Delete { range: KeyRange::new(&delete.key, &delete.range_end), returns_old: delete.prev_kv })
        }
        (None, None, None, Some(nested)) => add_block(txn, nested, max_operations).map(EtcdOp::Txn),
        // etcd's response to an operation without a request.
        (None, None, None, None) => Err(status::KEY_NOT_FOUND),
        _ => Err(GrpcStatus::new(GrpcCode::InvalidArgument, "an operation of a transaction has only one request")),
    }
}

fn query(request: &RangeRequest) -> Result<RangeQuery, GrpcStatus> {
    let positive = |number: i64| u64::try_from(number).ok().filter(|number| *number > 0);
    // An inclusive range of revisions. In a request, 0 means no bound.
    let bounds =
        |min, max: i64| (positive(min).unwrap_or(0), if max == 0 { u64::MAX } else { positive(max).unwrap_or(0) });
    // The arrays are in the order of etcd's enums. Those of `sort_order` are NONE, ASCEND and DESCEND.
    let sort = named(
        request.sort_target,
        [SortTarget::Key, SortTarget::Version, SortTarget::Created, SortTarget::Modified, SortTarget::Value],
    );
    Ok(RangeQuery {
        range: KeyRange::new(&request.key, &request.range_end),
        limit: positive(request.limit),
        revision: positive(request.revision),
        sort: sort.ok_or(status::INVALID_SORT)?,
        descending: named(request.sort_order, [false, false, true]).ok_or(status::INVALID_SORT)?,
        count_only: request.count_only,
        modified: bounds(request.min_mod_revision, request.max_mod_revision),
        created: bounds(request.min_create_revision, request.max_create_revision),
    })
}

fn comparison(request: &messages::Compare) -> Result<TxnCompare, GrpcStatus> {
    let messages::Compare { result, target, key, version, create_revision, mod_revision, value, lease, range_end } =
        request;
    let relation = named(
        *result,
        [CompareOperator::Equal, CompareOperator::Greater, CompareOperator::Less, CompareOperator::NotEqual],
    );
    let (created, modified) = (CompareTarget::Created(*create_revision), CompareTarget::Modified(*mod_revision));
    let target = named(
        *target,
        [
            CompareTarget::Version(*version),
            created,
            modified,
            CompareTarget::Value(value.clone()),
            CompareTarget::Lease(*lease),
        ],
    );
    let unknown = || GrpcStatus::new(GrpcCode::InvalidArgument, "a comparison has an unknown result or target");
    let (relation, target) = relation.zip(target).ok_or_else(unknown)?;
    Ok(TxnCompare { range: KeyRange::new(key, range_end), relation, target })
}

/// The variant of an enum with this number.
fn named<T, const N: usize>(number: i32, variants: [T; N]) -> Option<T> {
    variants.into_iter().nth(usize::try_from(number).ok()?)
}

/// Converts the `result` of one operation. If that is the transaction `txn`, the results of the branch that it has
/// taken come next in `results`, and are converted too.
fn response(
    request: &RequestOp,
    txn: Option<&TxnRequest>,
    result: EtcdOpResult,
    results: &mut RemainingTxnResults,
) -> ResponseOp {
    let header = |revision: u64| Some(ResponseHeader { revision: revision.cast_signed(), ..ResponseHeader::default() });
    let mut done = ResponseOp::default();
    match result {
        EtcdOpResult::Range { revision, page } => {
            let keys_only = request.request_range.as_ref().is_some_and(|range| range.keys_only);
            let kvs = results.rows(page.rows, keys_only);
            let (more, count) = (page.more, page.count.cast_signed());
            done.response_range = Some(RangeResponse { header: header(revision), kvs, more, count });
        }
        EtcdOpResult::Put { revision, old } => {
            let prev_kv = request.request_put.as_ref().zip(old).map(|(put, old)| key_value(&put.key, &old));
            done.response_put = Some(PutResponse { header: header(revision), prev_kv });
        }
        EtcdOpResult::Delete { revision, count, old } => {
            let prev_kvs = results.rows(old, false);
            let (header, deleted) = (header(revision), count.cast_signed());
            done.response_delete_range = Some(DeleteRangeResponse { header, deleted, prev_kvs });
        }
        EtcdOpResult::Txn { succeeded } => {
            let branch = txn.into_iter().flat_map(|txn| if succeeded { &txn.success } else { &txn.failure });
            let responses = branch
                .map_while(|operation| {
                    Some(response(operation, operation.request_txn.as_deref(), results.rest.next()?, results))
                })
                .collect();
            done.response_txn = Some(TxnResponse { header: header(0), succeeded, responses });
        }
    }
    done
}

/// The memory of the message for a row, and of its bytes.
pub(super) fn listed_size(key: &Key, row: &EtcdKeyRow, keys_only: bool) -> usize {
    key_size(key) + if keys_only { 0 } else { value_size(row) }
}

pub(super) fn listed(key: &Key, row: &EtcdKeyRow, keys_only: bool) -> KeyValue {
    match keys_only {
        true => key_value(key.as_bytes(), &EtcdKeyRow { value: Bytes::new(), ..*row }),
        false => key_value(key.as_bytes(), row),
    }
}

pub(super) fn key_value(key: &[u8], row: &EtcdKeyRow) -> KeyValue {
    KeyValue {
        key: Bytes::copy_from_slice(key),
        create_revision: row.create_revision.cast_signed(),
        mod_revision: row.mod_revision.cast_signed(),
        version: row.version.cast_signed(),
        value: row.value.clone(),
        lease: row.lease,
    }
}
