//! `PUT /v1/txn`: executes several operations, all or none.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use uuid::Uuid;

use crate::acl::{self, AccessLevel, Authorizer};
use crate::api::decode::Unknown;
use crate::api::kv::KvEntry;
use crate::api::phrase;
use crate::api::txn::{
    self as api, CheckOperation, KvOperation, NodeOperation, ServiceOperation, SessionOperation, TxnAnswer, TxnError,
    TxnResult,
};
use crate::budget::BudgetResource;
use crate::convert::{to_api, to_state};
use crate::http::middleware::fence;
use crate::http::parameters::{FRESH, UNDER};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::{ChunkedBody, LazyJson};
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::{AuthorizedState, no_state, seen};
use crate::http::{HandlerResult, HttpCall, ServerCall};
use crate::limits::{self, MAX_TXN_OPERATIONS};
use crate::state::etcd::KeyRange;
use crate::state::refusal::{FailedOperation, Refusal};
use crate::state::txn::{self, CatalogVerb, KvVerb, OperationResult, TxnOperation};
use crate::state::{Command, CommandReply, Key, KvRow, KvTable, State};
use crate::store::authorized::DenialReporter;
use crate::store::{AccessError, ReadConsistency, ReadOptions, WriteError};

/// A transaction that writes is charged this multiple of what it reads: for the results, their stored form and the JSON.
const TXN_RESULT_COPIES: usize = 4;

pub static ROUTES: &[HttpRoute] = &[HttpRoute {
    method: Method::PUT,
    path: "/v1/txn",
    docs: "Executes several operations as one atomic transaction.",
    parameters: &[FRESH, UNDER],
    body: RequestBodyKind::Json("A list of operations."),
    needs: &[Permission::EachOperation],
    by: ServedBy::Server,
    handler: Handler::Server(|call, body| boxed(put(call, body))),
}];

/// `PUT /v1/txn`
pub async fn put(call: ServerCall, body: Body) -> HandlerResult {
    // Base64 makes a value larger by a third. The size of each value is checked later.
    let bytes = call.context.config.max_body.max(call.context.config.max_value);
    let limit = BodyLimit::new("Request body", bytes, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    let requested: Vec<api::Operation> = body::json(&call, &body, Unknown::Refused)?;
    if requested.len() > MAX_TXN_OPERATIONS {
        let text = format!("Transaction contains too many operations ({} > {MAX_TXN_OPERATIONS})", requested.len());
        return Err(HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    }

    // An operation that is invalid, or that the caller may not execute, fails the whole transaction.
    let operations = match convert_operations(&call, requested)? {
        Ok(operations) => operations,
        Err(failures) => return Ok(respond(&call, Err(failures))),
    };
    let only_reads = operations.iter().all(TxnOperation::only_reads);
    let options = if only_reads { call.query.freshness()? } else { ReadOptions::default() };
    let refused = call.store.refused_parts(&call.caller, &options, &operations).await?;
    if !refused.is_empty() {
        report_denial(&call, operations);
        return Ok(respond(&call, Err(refused)));
    }

    if only_reads {
        execute_reads(&call, &options, &operations).await
    } else {
        execute_writes(&call, &options, &operations).await
    }
}

/// Serves a transaction that only reads from one snapshot of the state, without a log entry.
async fn execute_reads(call: &ServerCall, options: &ReadOptions, operations: &[TxnOperation]) -> HandlerResult {
    // Take the snapshot, and find out how much the operations return.
    let reading = call.read_once(options, |state: &State, authorizer: &Authorizer| {
        // The check of the fence reveals the state of the lock. The caller writes nothing here, so it needs the
        // permission to read the lock.
        if let Some(fence) = call.caller.fence() {
            authorizer.demand(acl::AclResource::Key, fence.lock.as_bytes(), AccessLevel::Read)?;
        }
        fence::check(&call.caller, state)?;
        Ok((seen(state, authorizer), make_plan(call, state, authorizer, operations)))
    });
    let read = reading.await?;
    let mut headers = reply::indexed(&read);
    // Consul does not send this header here.
    headers.remove(reply::INDEX);
    let (snapshot, plan) = read.value.ok_or_else(no_state)?;
    let plan = measure(call, Some(snapshot.clone()), plan).await?;

    // Execute the operations while the body is built. That can be on another thread, so a flag reports a failure.
    let filtered_flag = call.caller.filtered().clone();
    let is_acl_on = call.context.access.is_on();
    let is_long = plan.is_long();
    let has_failed = Arc::new(AtomicBool::new(false));
    let failure_flag = has_failed.clone();
    let build_body = move || {
        let results = read_results(&snapshot, &plan.operations);
        let filtered = if is_acl_on { Some(filtered_flag.get()) } else { None };
        failure_flag.store(results.is_err(), Relaxed);
        Ok(match results {
            Ok(results) => committed(results, filtered),
            Err(failures) => LazyJson::value(&rolled_back(failures, filtered)),
        })
    };
    let mut response = call.respond(headers, is_long, None, build_body).await?;

    // The body says whether results were filtered, so the header is not needed.
    call.caller.filtered().set(false);
    if has_failed.load(Relaxed) {
        *response.status_mut() = StatusCode::CONFLICT;
    }
    Ok(response)
}

/// Commits a transaction with at least one write through the log.
async fn execute_writes(call: &ServerCall, options: &ReadOptions, operations: &[TxnOperation]) -> HandlerResult {
    // A committed transaction must get its response. So estimate its size from the local state, and reserve it first.
    let stale = ReadOptions { consistency: ReadConsistency::Stale, ..ReadOptions::default() };
    let reading = call.read_once(&stale, |state: &State, authorizer: &Authorizer| {
        let plan = make_plan(call, state, authorizer, operations);
        let snapshot = if plan.is_long() { Some(seen(state, authorizer)) } else { None };
        Ok((snapshot, plan))
    });
    let (snapshot, plan) = reading.await?.value.ok_or_else(no_state)?;
    let size = measure(call, snapshot, plan).await?.size;
    let memory = size.min(limits::MAX_TXN_RESULTS) * TXN_RESULT_COPIES;
    let _reserved = call.account.acquire(BudgetResource::Responses, memory).await?;

    // Write, and turn the outcome into a response.
    let command = Command::Txn(operations.to_vec());
    match call.writer()?.with_options(&call.write_options()?).write(command).await {
        // The write has seen a newer state, in which a permission is gone.
        Err(WriteError::Failed(denied @ (AccessError::Denied(_) | AccessError::UnknownToken(_)))) => {
            let refused = Box::pin(call.store.refused_parts(&call.caller, options, operations)).await?;
            if refused.is_empty() { Err(denied.into()) } else { Ok(respond(call, Err(refused))) }
        }
        Err(WriteError::Refused(Refusal::RolledBack(failed))) => {
            Ok(respond(call, Err(failed.iter().map(describe_failure).collect())))
        }
        // The transaction is done. An error because other clients read slowly would be wrong.
        Ok(CommandReply::Committed(mut operation_results)) => {
            match call.store.local_authorizer(&call.caller) {
                Ok(authorizer) => operation_results.retain(|result| authorizer.shows_result(result)),
                // The token was deleted since. Its owner may see nothing, but must learn that the transaction is done.
                Err(_) => operation_results.clear(),
            }
            Ok(respond(call, Ok(operation_results)))
        }
        reply => super::kv::done(reply?),
    }
}

/// Reports the missing permission to the operator. The router does that only for an [`HttpError`], and a refused
/// transaction is none, because its response lists the operations.
fn report_denial(call: &ServerCall, operations: Vec<TxnOperation>) {
    let Ok(authorizer) = call.store.local_authorizer(&call.caller) else { return };
    let permit = |state: &State| acl::permit(state, authorizer.permissions(), &Command::Txn(operations));
    if let Err(denied) = call.store.unchecked().read_local(permit) {
        DenialReporter::new(&call.caller).missing_permission(&call.context.world, "PUT /v1/txn", &denied);
    }
}

/// What a transaction executes for its caller.
struct TxnPlan {
    operations: Vec<TxnOperation>,
    /// The bytes that the operations return. Before [`measure`], the count stops as soon as it shows that the plan is
    /// long.
    size: usize,
}

impl TxnPlan {
    fn is_long(&self) -> bool {
        self.size > limits::LIST_CHUNK
    }
}

/// Restricts the reads of a transaction to what the caller may see, and estimates the size of their results.
fn make_plan(call: &HttpCall, state: &State, authorizer: &Authorizer, operations: &[TxnOperation]) -> TxnPlan {
    let restricted = acl::restricted_reads(authorizer.permissions(), operations);
    call.caller.filtered().set(restricted.is_some());
    let operations = restricted.unwrap_or_else(|| operations.to_vec());
    TxnPlan { size: authorizer.returned_bytes(state, &operations, limits::LIST_CHUNK), operations }
}

/// Finds the size of a long plan in the background, and refuses many operations that each read a large tree.
async fn measure(call: &HttpCall, seen: Option<AuthorizedState>, plan: TxnPlan) -> Result<TxnPlan, HttpError> {
    let Some(seen) = seen.filter(|_| plan.is_long()) else { return Ok(plan) };
    let count = move || {
        let (state, authorizer) = &*seen;
        let operations = plan.operations;
        (authorizer.returned_bytes(state, &operations, limits::MAX_TXN_ANSWER), operations)
    };
    let (size, operations) = call.offload().run(count).await?;
    if size > limits::MAX_TXN_ANSWER {
        let max_mib = limits::MAX_TXN_ANSWER / limits::MIB;
        let text = format!("The keys that this transaction reads have more than {max_mib} MiB: read them in parts");
        return Err(HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    }
    Ok(TxnPlan { operations, size })
}

fn describe_failure(failed: &FailedOperation) -> txn::TxnFailure {
    match failed.refusal {
        // Go programs compare the whole text.
        Refusal::LockSessionNotFound { session, .. } if session.is_nil() => {
            txn::TxnFailure { operation: failed.operation, reason: phrase::MISSING_SESSION.into() }
        }
        _ => failed.into(),
    }
}

/// The whole response, if it is small: that of a write, or the operations that have failed.
fn respond(call: &HttpCall, outcome: Result<Vec<OperationResult>, Vec<txn::TxnFailure>>) -> reply::Response {
    let (status, body) = match outcome {
        Ok(given) => (StatusCode::OK, committed(LazyJson::list(given, result), None)),
        Err(failures) => (StatusCode::CONFLICT, LazyJson::value(&rolled_back(failures, None))),
    };
    let body = body.chunks(call.style(), usize::MAX).next().unwrap_or_default();
    let mut response = reply::json(&call.head.headers, HeaderMap::new(), body);
    *response.status_mut() = status;
    response
}

fn rolled_back(failures: Vec<txn::TxnFailure>, filtered: Option<bool>) -> TxnAnswer {
    let error = |txn::TxnFailure { operation, reason }| TxnError { op_index: operation as usize, what: reason };
    TxnAnswer { results: None, errors: Some(failures.into_iter().map(error).collect()), filtered }
}

fn committed(results: LazyJson, filtered: Option<bool>) -> LazyJson {
    LazyJson::envelope(&TxnAnswer { results: None, errors: None, filtered }, [("Results", results)])
}

/// Some consecutive results of a transaction that only reads.
enum TxnResultBatch {
    Results(LazyJson),
    /// Consecutive keys, whose rows are not read yet.
    Keys {
        first: Key,
        count: usize,
    },
}

/// Executes operations that only read. Reading a tree cannot fail, so its rows are read only when they are sent.
fn read_results(snapshot: &AuthorizedState, operations: &[TxnOperation]) -> Result<LazyJson, Vec<txn::TxnFailure>> {
    let (state, authorizer) = &**snapshot;
    let mut batches = Vec::new();
    let mut failures = Vec::new();
    let mut memory = 0;
    let mut next_position = 0;
    // A group is one read of a tree, or all operations between two such reads.
    for group in operations.chunk_by(|one, other| tree_ranges(one).is_none() && tree_ranges(other).is_none()) {
        let position = next_position;
        next_position += group.len() as u32;
        if let Some(ranges) = tree_ranges(&group[0]) {
            for range in ranges {
                push_key_batches(&mut batches, state.kv(), &range);
            }
            continue;
        }
        match state.read_transaction(group) {
            Ok(mut operation_results) => {
                operation_results.retain(|result| authorizer.shows_result(result));
                let list = LazyJson::list(operation_results, result);
                memory += list.memory() + count_copied_bytes(state, group);
                batches.push(TxnResultBatch::Results(list));
            }
            Err(group_failures) => {
                // The client counts operations from the start of the transaction.
                for failure in group_failures {
                    failures.push(txn::TxnFailure { operation: position + failure.operation, ..failure });
                }
            }
        }
    }
    if !failures.is_empty() {
        return Err(failures);
    }
    let (table, authorizer) = (state.kv().clone(), authorizer.clone());
    let results = LazyJson::concat(batches, move |batch: &TxnResultBatch| render_batch(batch, &table, &authorizer));
    Ok(results.holding(memory))
}

/// Divides the keys of a range into batches of at most [`limits::INLINE_ROWS`].
fn push_key_batches(batches: &mut Vec<TxnResultBatch>, table: &KvTable, range: &KeyRange) {
    let keys = keys_from(table, &range.from).take_while(|(key, _)| range.contains(key.as_bytes()));
    for (number, (key, _)) in keys.enumerate() {
        // Every `INLINE_ROWS`-th key begins a batch, and the others extend the last one.
        match batches.last_mut() {
            Some(TxnResultBatch::Keys { count, .. }) if number % limits::INLINE_ROWS > 0 => *count += 1,
            _ => batches.push(TxnResultBatch::Keys { first: key.clone(), count: 1 }),
        }
    }
}

/// The bytes that the results copy. Values are shared with the state, and the rows of the catalog are copies.
fn count_copied_bytes(state: &State, operations: &[TxnOperation]) -> usize {
    let copying = operations.iter().filter(|operation| !matches!(operation, TxnOperation::Kv { .. }));
    state.returned_bytes(&Vec::from_iter(copying.cloned()), limits::MAX_TXN_ANSWER)
}

/// The results of a batch, without the keys that the caller may not read.
fn render_batch(batch: &TxnResultBatch, table: &KvTable, authorizer: &Authorizer) -> LazyJson {
    match batch {
        TxnResultBatch::Results(list) => list.clone(),
        TxnResultBatch::Keys { first, count } => {
            let rows = keys_from(table, first).take(*count).filter(|(key, _)| authorizer.key(key.as_bytes()));
            let rows = rows.map(|(key, row)| (key.clone(), row.clone()));
            LazyJson::list(rows, |(key, row)| TxnResult::Kv(entry(key, row)))
        }
    }
}

/// The keys that an operation reads, if they can be many.
fn tree_ranges(operation: &TxnOperation) -> Option<Vec<KeyRange>> {
    match operation {
        TxnOperation::Kv { key, verb: KvVerb::GetTree } => Some(vec![KeyRange::prefix(key.as_bytes())]),
        TxnOperation::GetRanges(ranges) => Some(ranges.clone()),
        _ => None,
    }
}

/// All keys from `first` on, in order, with `first` itself if it exists.
fn keys_from<'a>(table: &'a KvTable, first: &'a Key) -> impl Iterator<Item = (&'a Key, &'a Arc<KvRow>)> {
    let exact = table.get(first.as_bytes()).map(|row| (first, row));
    exact.into_iter().chain(table.prefix_after(b"", first.as_bytes()))
}

fn result(operation_result: &OperationResult) -> TxnResult {
    match operation_result {
        OperationResult::Kv(key, row) => TxnResult::Kv(entry(key, row)),
        OperationResult::Node(row) => TxnResult::Node(to_api::node(row)),
        OperationResult::Service(row) => TxnResult::Service(to_api::service(row).into()),
        OperationResult::Check(row) => TxnResult::Check(to_api::check(row).into()),
    }
}

fn entry(key: &Key, row: &KvRow) -> KvEntry {
    KvEntry {
        lock_index: row.lock_index,
        key: String::from_utf8_lossy(key.as_bytes()).into_owned(),
        flags: row.flags,
        value: row.value.to_vec(),
        session: row.holder.map(|holder| holder.session),
        create_index: row.create_index,
        modify_index: row.modify_index,
    }
}

/// Converts the operations for the state, or says for each invalid one what is wrong with it.
fn convert_operations(
    call: &HttpCall,
    requested: Vec<api::Operation>,
) -> Result<Result<Vec<TxnOperation>, Vec<txn::TxnFailure>>, HttpError> {
    let (mut operations, mut failures) = (Vec::new(), Vec::new());
    for (operation, number) in requested.into_iter().zip(0..) {
        if let api::Operation::Kv(KvOperation { key, value, .. }) = &operation {
            check_size(key, value.len(), call.context.config.max_value)?;
        }
        match to_operation(operation, &call.context.identity.datacenter) {
            Ok(operation) => operations.push(operation),
            Err(reason) => failures.push(txn::TxnFailure { operation: number, reason }),
        }
    }
    Ok(if failures.is_empty() { Ok(operations) } else { Err(failures) })
}

fn check_size(key: &str, size: usize, max_bytes: usize) -> Result<(), HttpError> {
    if size <= max_bytes {
        return Ok(());
    }
    let text = format!("Value for key {key:?} is {} ({size} > {max_bytes} bytes)", phrase::TOO_LARGE);
    Err(HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, text))
}

fn to_operation(operation: api::Operation, datacenter: &str) -> Result<TxnOperation, String> {
    Ok(match operation {
        api::Operation::Kv(operation) => {
            TxnOperation::Kv { key: Key::from(&*operation.key), verb: kv_verb(operation)? }
        }
        api::Operation::Session(SessionOperation { verb, id }) => match verb.as_str() {
            // An invalid id names no session, and deleting a missing session succeeds.
            "delete" => TxnOperation::SessionDelete(Uuid::try_parse(&id).unwrap_or_default()),
            other => return Err(format!("unknown session verb {other:?}: there is delete")),
        },
        api::Operation::Node(NodeOperation { verb, node }) => {
            let verb = catalog_verb("node", &verb, node.modify_index)?;
            TxnOperation::Node { node: to_state::node(node, datacenter)?, verb }
        }
        api::Operation::Service(operation) => {
            let ServiceOperation { verb, node, service } = *operation;
            let verb = catalog_verb("service", &verb, service.modify_index)?;
            TxnOperation::Service { node, service: to_state::service(service)?, verb }
        }
        api::Operation::Check(CheckOperation { verb, check }) => {
            let (verb, node) = (catalog_verb("check", &verb, check.modify_index)?, check.node.clone());
            TxnOperation::Check { node, check: to_state::check(check), verb }
        }
    })
}

fn kv_verb(operation: KvOperation) -> Result<KvVerb, String> {
    let KvOperation { verb, key, value, flags, index, session } = operation;
    let (value, at) = (Bytes::from(value), index.unwrap_or_default());
    // An empty id names no session. The transaction fails later, together with its other errors.
    let session_id = || if session.is_empty() { Ok(Uuid::nil()) } else { Uuid::try_parse(&session) };
    Ok(match verb.as_str() {
        "set" => KvVerb::Set { value, flags },
        "cas" => KvVerb::Cas { value, flags, index: at },
        "lock" => {
            let session =
                session_id().map_err(|_| format!("failed to lock key {key:?}, invalid session {session:?}"))?;
            KvVerb::Lock { value, flags, session }
        }
        "unlock" => {
            let session =
                session_id().map_err(|_| format!("failed to unlock key {key:?}, invalid session {session:?}"))?;
            // Clients written for Consul send an index of 0, which is not a fence.
            KvVerb::Unlock { value, flags, session, fence: index.filter(|index| *index > 0) }
        }
        "get" => KvVerb::Get,
        "get-or-empty" => KvVerb::GetOrEmpty,
        "get-tree" => KvVerb::GetTree,
        "delete" => KvVerb::Delete,
        "delete-cas" => KvVerb::DeleteCas(at),
        "delete-tree" => KvVerb::DeleteTree,
        "check-session" => KvVerb::CheckSession(match session.as_str() {
            "" => None,
            // No session has an invalid id, so none with it holds the key.
            _ => Some(session_id().unwrap_or_default()),
        }),
        "check-index" => KvVerb::CheckIndex(at),
        "check-not-exists" => KvVerb::CheckNotExists,
        "check-fence" => KvVerb::CheckFence(at),
        other => return Err(format!("unknown KV verb {other:?}")),
    })
}

fn catalog_verb(kind: &str, verb: &str, index: u64) -> Result<CatalogVerb, String> {
    Ok(match verb {
        "set" => CatalogVerb::Set,
        "cas" => CatalogVerb::Cas(index),
        "get" => CatalogVerb::Get,
        "delete" => CatalogVerb::Delete,
        "delete-cas" => CatalogVerb::DeleteAt(index),
        other => return Err(format!("unknown {kind} verb {other:?}")),
    })
}
