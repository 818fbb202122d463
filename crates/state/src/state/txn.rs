//! Transactions: several operations in one entry and one revision. Either all are done or none.
//!
//! Each operation sees the changes of those before it. After a failure, the rest are still tried, so that the client
//! learns of all errors. To undo everything, the state goes back to its clone from before. A transaction that only
//! reads needs no log entry: [`State::read_transaction`].

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::catalog::{Check, CheckRow, Node, NodeRow, Service, ServiceRow};
use super::etcd::KeyRange;
use super::kv::KvRow;
use super::refusal::{Entity, FailedOperation, Refusal, Result};
use super::{CommandExecution, CommandReply, Key, State};
use crate::codec;
use crate::limits::{MAX_TXN_OPERATIONS, MAX_TXN_RESULTS};

/// Begins the refusal of a transaction that writes, and whose results are too large.
pub const READS_TOO_MUCH: &str = "a transaction that writes may read";

/// Add new operations at the end, because logs contain their numbers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnOperation {
    Kv {
        /// The key or the prefix.
        key: Key,
        verb: KvVerb,
    },
    /// Ends a session. A missing session counts as ended.
    SessionDelete(Uuid),
    Node {
        /// Reads and deletions use its id if there is one, and otherwise its name.
        node: Node,
        verb: CatalogVerb,
    },
    Service {
        node: String,
        /// Reads and deletions use only its id.
        service: Service,
        verb: CatalogVerb,
    },
    Check {
        node: String,
        /// Reads and deletions use only its id.
        check: Check,
        verb: CatalogVerb,
    },
    /// Reads the keys of these ranges. A server puts it in the place of a read of which its caller may see only this part.
    GetRanges(Vec<KeyRange>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KvVerb {
    /// Writes the key.
    Set {
        value: Bytes,
        /// A number that only the client understands.
        flags: u64,
    },
    /// Writes the key if this is its ModifyIndex, or if it does not exist and the index is 0.
    Cas {
        value: Bytes,
        /// A number that only the client understands.
        flags: u64,
        index: u64,
    },
    /// Locks the key for a session and writes it.
    Lock {
        value: Bytes,
        /// A number that only the client understands.
        flags: u64,
        session: Uuid,
    },
    /// Releases the lock and writes the key.
    Unlock {
        value: Bytes,
        /// A number that only the client understands.
        flags: u64,
        session: Uuid,
        /// Releases only the hold with this fence (G5).
        fence: Option<u64>,
    },
    /// Reads the key, which must exist.
    Get,
    /// Reads the key if it exists.
    GetOrEmpty,
    /// Reads all keys with the prefix.
    GetTree,
    /// Deletes the key.
    Delete,
    /// Deletes the key if this is its ModifyIndex.
    DeleteCas(u64),
    /// Deletes all keys with the prefix.
    DeleteTree,
    /// Fails unless this session holds the key.
    CheckSession(Option<Uuid>),
    /// Fails unless this is the key's ModifyIndex.
    CheckIndex(u64),
    /// Fails if the key exists.
    CheckNotExists,
    /// Fails unless the key is locked with this fence (G3).
    CheckFence(u64),
}

/// What to do with a node, a service or a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatalogVerb {
    /// Registers it.
    Set,
    /// Registers it if this is its ModifyIndex, or if it does not exist and the index is 0.
    Cas(u64),
    /// Reads it. It must exist.
    Get,
    /// Deregisters it.
    Delete,
    /// Deregisters it if this is its ModifyIndex. Does nothing if it does not exist. Only old logs contain this verb.
    DeleteCas(u64),
    /// Deregisters it if it exists and this is its ModifyIndex.
    DeleteAt(u64),
}

impl TxnOperation {
    /// Whether the operation never changes anything.
    pub fn only_reads(&self) -> bool {
        match self {
            TxnOperation::Kv { verb, .. } => !matches!(
                verb,
                KvVerb::Set { .. }
                    | KvVerb::Cas { .. }
                    | KvVerb::Lock { .. }
                    | KvVerb::Unlock { .. }
                    | KvVerb::Delete
                    | KvVerb::DeleteCas(_)
                    | KvVerb::DeleteTree
            ),
            TxnOperation::GetRanges(_) => true,
            TxnOperation::SessionDelete(_) => false,
            TxnOperation::Node { verb, .. } | TxnOperation::Service { verb, .. } | TxnOperation::Check { verb, .. } => {
                *verb == CatalogVerb::Get
            }
        }
    }

    pub(super) fn deletes(&self) -> bool {
        match self {
            TxnOperation::Kv { verb, .. } => verb.deletes(),
            TxnOperation::GetRanges(_) => false,
            TxnOperation::SessionDelete(_) => true,
            TxnOperation::Node { verb, .. } | TxnOperation::Service { verb, .. } | TxnOperation::Check { verb, .. } => {
                matches!(verb, CatalogVerb::Delete | CatalogVerb::DeleteCas(_) | CatalogVerb::DeleteAt(_))
            }
        }
    }
}

impl KvVerb {
    pub(super) fn deletes(&self) -> bool {
        matches!(self, KvVerb::Delete | KvVerb::DeleteCas(_) | KvVerb::DeleteTree)
    }
}

/// The result of an operation. Deletions have none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperationResult {
    /// The row is empty if the key does not exist.
    Kv(Key, KvRow),
    Node(NodeRow),
    Service(ServiceRow),
    Check(CheckRow),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnFailure {
    /// The number of the operation, from 0.
    pub operation: u32,
    /// The reason. Consul's words where clients compare them.
    pub reason: String,
}

/// Collects the results of a transaction. Above a size, it only counts them, because the transaction will be refused.
struct TxnResultCollector {
    list: Vec<OperationResult>,
    size: usize,
    max_bytes: usize,
}

impl TxnResultCollector {
    fn up_to(max_bytes: usize) -> TxnResultCollector {
        TxnResultCollector { list: Vec::new(), size: 0, max_bytes }
    }

    fn push(&mut self, result: OperationResult) {
        self.size += size(&result);
        if self.size <= self.max_bytes {
            self.list.push(result);
        }
    }

    fn extend(&mut self, results: impl IntoIterator<Item = OperationResult>) {
        results.into_iter().for_each(|result| self.push(result));
    }
}

impl State {
    /// Executes a transaction.
    pub(super) fn transact(
        &mut self,
        operations: &[TxnOperation],
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        if operations.len() > MAX_TXN_OPERATIONS {
            return Err(Refusal::TooManyOperations { found: operations.len() });
        }
        self.all_or_nothing(step, |state, step| {
            let TxnResultCollector { list, size, .. } =
                state.attempt(operations, MAX_TXN_RESULTS, step).map_err(Refusal::RolledBack)?;
            if size > MAX_TXN_RESULTS {
                return Err(Refusal::TxnReadsTooMuch { size });
            }
            Ok(CommandReply::Committed(list))
        })
    }

    /// Executes a transaction that only reads. The state does not change.
    ///
    /// # Errors
    /// The operations that failed.
    pub fn read_transaction(&self, operations: &[TxnOperation]) -> Result<Vec<OperationResult>, Vec<TxnFailure>> {
        let mut copy = self.clone();
        copy.attempt(
            operations,
            usize::MAX,
            &mut CommandExecution::new(self.revision + 1, 0, self.log_time, &mut Vec::new()),
        )
        .map(|results| results.list)
        .map_err(|failed| failed.iter().map(TxnFailure::from).collect())
    }

    /// The size of the stored rows that the operations return. Stops counting above `max_bytes`.
    pub fn returned_bytes(&self, operations: &[TxnOperation], max_bytes: usize) -> usize {
        self.visible_bytes(operations, max_bytes, &|_| true)
    }

    /// Like `returned_bytes`, but a row of the catalog counts only if `shows` accepts it.
    pub(crate) fn visible_bytes(
        &self,
        operations: &[TxnOperation],
        max_bytes: usize,
        shows: &dyn Fn(&OperationResult) -> bool,
    ) -> usize {
        let mut bytes = 0;
        for size in operations.iter().flat_map(|operation| self.result_sizes(operation, shows)) {
            bytes += size;
            if bytes > max_bytes {
                break;
            }
        }
        bytes
    }

    /// The size of each stored row that one operation would return.
    fn result_sizes<'a>(
        &'a self,
        operation: &'a TxnOperation,
        shows: &dyn Fn(&OperationResult) -> bool,
    ) -> Box<dyn Iterator<Item = usize> + 'a> {
        let size = |(key, row): (&Key, &Arc<KvRow>)| key.as_bytes().len() + row.value.len() + size_of::<KvRow>();
        let catalog = &self.catalog;
        let encoded = match operation {
            TxnOperation::Kv { key, verb: KvVerb::GetTree } => {
                return Box::new(self.kv.prefix(key.as_bytes()).map(size));
            }
            TxnOperation::Kv { key, verb: KvVerb::Get | KvVerb::GetOrEmpty } => {
                return Box::new(self.kv.get(key.as_bytes()).map(|row| size((key, row))).into_iter());
            }
            TxnOperation::GetRanges(ranges) => return Box::new(self.keys_in(ranges).map(size)),
            // These return at most the key of the request.
            TxnOperation::Kv { .. } | TxnOperation::SessionDelete(_) => None,
            _ if operation.deletes() => None,
            TxnOperation::Node { node, .. } => {
                let row = node.id.and_then(|id| catalog.node_by_id(id)).or_else(|| catalog.node(&node.name));
                row.filter(|row| shows(&OperationResult::Node(NodeRow::clone(row)))).map(|row| codec::encode(&**row))
            }
            TxnOperation::Service { node, service, .. } => {
                let row = catalog.service(node, &service.id);
                row.filter(|row| shows(&OperationResult::Service(ServiceRow::clone(row))))
                    .map(|row| codec::encode(&**row))
            }
            TxnOperation::Check { node, check, .. } => {
                let row = catalog.check(node, &check.id);
                row.filter(|row| shows(&OperationResult::Check(CheckRow::clone(row)))).map(|row| codec::encode(&**row))
            }
        };
        Box::new(encoded.into_iter().flatten().map(|row| row.len()))
    }

    pub(super) fn keys_in<'a>(&'a self, ranges: &'a [KeyRange]) -> impl Iterator<Item = (&'a Key, &'a Arc<KvRow>)> {
        ranges.iter().flat_map(|range| {
            self.kv.rows.starting_at(range.from.as_bytes()).take_while(|(key, _)| range.contains(key.as_bytes()))
        })
    }

    /// Executes all operations, also those after a failure, and returns their results or all failures. It undoes
    /// nothing: the caller does.
    fn attempt(
        &mut self,
        operations: &[TxnOperation],
        max_bytes: usize,
        step: &mut CommandExecution<'_>,
    ) -> Result<TxnResultCollector, Vec<FailedOperation>> {
        let (mut results, mut failures) = (TxnResultCollector::up_to(max_bytes), Vec::new());
        // A freed lock goes to its next waiter after each operation, so that the following one finds it held. That
        // starts only with the last deletion, which could otherwise delete a lock before its new holder has heard of it
        // (G6).
        let last_deletion = operations.iter().rposition(TxnOperation::deletes);
        let first_hand_over =
            if self.semantics().hands_over_after_deletions() { last_deletion.unwrap_or(0) } else { 0 };
        for (number, operation) in operations.iter().enumerate() {
            let mut done = self.operate(operation, &mut results, step);
            self.revoke_broken(step);
            if number >= first_hand_over {
                done = done.and_then(|()| self.hand_over_freed(step));
            }
            if let Err(refusal) = done {
                failures.push(FailedOperation { operation: number as u32, refusal });
            }
        }
        if failures.is_empty() { Ok(results) } else { Err(failures) }
    }

    /// Executes one operation, and adds what it returns to `results`.
    fn operate(
        &mut self,
        operation: &TxnOperation,
        results: &mut TxnResultCollector,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        match operation {
            TxnOperation::Kv { key, verb } => self.operate_key(key, verb, results, step),
            TxnOperation::GetRanges(ranges) => {
                results
                    .extend(self.keys_in(ranges).map(|(key, row)| OperationResult::Kv(key.clone(), KvRow::clone(row))));
                Ok(())
            }
            TxnOperation::SessionDelete(id) => self.destroy_session(*id, step).map(drop),
            TxnOperation::Node { node, verb } => self.operate_node(node, *verb, results, step),
            TxnOperation::Service { node, service, verb } => self.operate_service(node, service, *verb, results, step),
            TxnOperation::Check { node, check, verb } => self.operate_check(node, check, *verb, results, step),
        }
    }

    fn operate_node(
        &mut self,
        node: &Node,
        verb: CatalogVerb,
        results: &mut TxnResultCollector,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        // A read or a deletion finds the node by its id, if that is known. A write uses the name in the request.
        let name = match node.id.and_then(|id| self.catalog.node_by_id(id)) {
            Some(row) if !matches!(verb, CatalogVerb::Set | CatalogVerb::Cas(_)) => row.node.name.clone(),
            _ => node.name.clone(),
        };
        self.operate_catalog(
            verb,
            (Entity::Node, &name),
            results,
            |state| state.node_result(&name),
            |state, write| match write {
                TxnWriteKind::Put => state.put_node(node, step),
                TxnWriteKind::Remove => {
                    state.remove_node(&name, step);
                    Ok(())
                }
            },
        )
    }

    fn operate_service(
        &mut self,
        node: &str,
        service: &Service,
        verb: CatalogVerb,
        results: &mut TxnResultCollector,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        self.operate_catalog(
            verb,
            (Entity::Service, &service.id),
            results,
            |state| state.service_result(node, &service.id),
            |state, write| match write {
                TxnWriteKind::Put => state.put_service(node, service, step),
                TxnWriteKind::Remove => {
                    state.remove_service(node, &service.id, step);
                    Ok(())
                }
            },
        )
    }

    fn operate_check(
        &mut self,
        node: &str,
        check: &Check,
        verb: CatalogVerb,
        results: &mut TxnResultCollector,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        self.operate_catalog(
            verb,
            (Entity::Check, &check.id),
            results,
            |state| state.check_result(node, &check.id),
            |state, write| match write {
                TxnWriteKind::Put => state.put_check(node, check, step),
                TxnWriteKind::Remove => {
                    state.remove_check(node, &check.id, step);
                    Ok(())
                }
            },
        )
    }

    fn node_result(&self, name: &str) -> Option<CatalogLookup> {
        let row = self.catalog.node(name)?;
        Some(CatalogLookup { modify_index: row.modify_index, result: OperationResult::Node(NodeRow::clone(row)) })
    }

    fn service_result(&self, node: &str, id: &str) -> Option<CatalogLookup> {
        let row = self.catalog.service(node, id)?;
        Some(CatalogLookup { modify_index: row.modify_index, result: OperationResult::Service(ServiceRow::clone(row)) })
    }

    fn check_result(&self, node: &str, id: &str) -> Option<CatalogLookup> {
        let row = self.catalog.check(node, id)?;
        Some(CatalogLookup { modify_index: row.modify_index, result: OperationResult::Check(CheckRow::clone(row)) })
    }

    /// Executes a verb on a key. Reads return rows with their values. Writes and checks return the row without its
    /// value, and deletions return nothing.
    fn operate_key(
        &mut self,
        key: &Key,
        verb: &KvVerb,
        results: &mut TxnResultCollector,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        let row = self.kv.get(key.as_bytes());
        match verb {
            KvVerb::Set { .. } | KvVerb::Cas { .. } => {
                if !self.write_key(key, verb, step)? {
                    return Err(Refusal::StaleSet { key: key.clone() });
                }
                results.extend(self.without_value(key));
            }
            KvVerb::Lock { value, flags, session } => {
                let is_held = row.is_some_and(|row| row.holder.is_some());
                self.check_lock_request(key, *session, is_held, step)?;
                if !matches!(self.acquire(key, value, *flags, *session, step)?, CommandReply::Granted { .. }) {
                    return Err(Refusal::LockHeld { key: key.clone() });
                }
                results.extend(self.without_value(key));
            }
            KvVerb::Unlock { value, flags, session, fence } => {
                if !self.kv.release(key, value, *flags, (*session, *fence), step)? {
                    return Err(Refusal::LockNotHeld { key: key.clone() });
                }
                results.extend(self.without_value(key));
            }
            KvVerb::Get => {
                let row = row.ok_or_else(|| Refusal::KeyNotFound { key: key.clone() })?;
                results.push(OperationResult::Kv(key.clone(), KvRow::clone(row)));
            }
            KvVerb::GetOrEmpty => {
                let row = row.map_or_else(KvRow::default, |row| KvRow::clone(row));
                results.push(OperationResult::Kv(key.clone(), row));
            }
            KvVerb::GetTree => {
                for (key, row) in self.kv.prefix(key.as_bytes()) {
                    results.push(OperationResult::Kv(key.clone(), KvRow::clone(row)));
                }
            }
            KvVerb::Delete | KvVerb::DeleteCas(_) | KvVerb::DeleteTree => {
                if !self.write_key(key, verb, step)? {
                    return Err(Refusal::StaleDelete { key: key.clone() });
                }
            }
            KvVerb::CheckSession(..) | KvVerb::CheckIndex(_) | KvVerb::CheckNotExists | KvVerb::CheckFence(_) => {
                check_key(key, row.map(|row| &**row), verb)?;
                if *verb != KvVerb::CheckNotExists {
                    results.extend(self.without_value(key));
                }
            }
        }
        Ok(())
    }

    /// Refuses a lock for an unknown session, and a free lock during its lock-delay.
    fn check_lock_request(&self, key: &Key, session: Uuid, is_held: bool, step: &CommandExecution<'_>) -> Result<()> {
        if self.sessions.get(session).is_none() {
            return Err(Refusal::LockSessionNotFound { key: key.clone(), session });
        }
        if !is_held && self.delays.holds(key, step.time) {
            return Err(Refusal::LockDelayed { key: key.clone() });
        }
        Ok(())
    }

    /// A key without its value, which is the result of a write.
    fn without_value(&self, key: &Key) -> Option<OperationResult> {
        let row = self.kv.get(key.as_bytes())?;
        Some(OperationResult::Kv(key.clone(), KvRow { value: Bytes::new(), ..KvRow::clone(row) }))
    }

    /// Executes a verb on a node, a service or a check. `lookup` finds its row, and `write` stores or removes it.
    fn operate_catalog(
        &mut self,
        verb: CatalogVerb,
        (kind, name): (Entity, &str),
        results: &mut TxnResultCollector,
        lookup: impl Fn(&State) -> Option<CatalogLookup>,
        write: impl FnOnce(&mut State, TxnWriteKind) -> Result<()>,
    ) -> Result<()> {
        let existing = lookup(self);
        // 0 stands for a missing row, as in a check-and-set.
        let index = existing.as_ref().map_or(0, |found| found.modify_index);
        let stale_delete = || Err(Refusal::StaleCatalogDelete { kind, name: name.into() });
        match verb {
            CatalogVerb::Cas(expected) if expected != index => {
                return Err(Refusal::StaleCatalogSet { kind, name: name.into() });
            }
            CatalogVerb::DeleteCas(expected) if existing.is_some() && expected != index => return stale_delete(),
            CatalogVerb::DeleteAt(expected) if existing.is_none() || expected != index => return stale_delete(),
            CatalogVerb::Set | CatalogVerb::Cas(_) => write(self, TxnWriteKind::Put)?,
            CatalogVerb::Delete | CatalogVerb::DeleteCas(_) | CatalogVerb::DeleteAt(_) => {
                return write(self, TxnWriteKind::Remove);
            }
            CatalogVerb::Get => {}
        }
        let found = lookup(self).ok_or_else(|| Refusal::CatalogRowNotFound { kind, name: name.into() })?;
        results.push(found.result);
        Ok(())
    }
}

/// A row of the catalog that an operation has found.
struct CatalogLookup {
    modify_index: u64,
    result: OperationResult,
}

enum TxnWriteKind {
    Put,
    Remove,
}

/// Executes a verb that only checks a key.
fn check_key(key: &Key, row: Option<&KvRow>, verb: &KvVerb) -> Result<()> {
    let Some(row) = row else {
        return match verb {
            KvVerb::CheckNotExists => Ok(()),
            KvVerb::CheckFence(fence) => Err(Refusal::FenceCheckNotHeld { key: key.clone(), fence: *fence }),
            KvVerb::CheckSession(_) => Err(Refusal::SessionCheckKeyNotFound { key: key.clone() }),
            _ => Err(Refusal::IndexCheckKeyNotFound { key: key.clone() }),
        };
    };
    let session = row.holder.map(|holder| holder.session);
    match verb {
        KvVerb::CheckNotExists => Err(Refusal::KeyExists { key: key.clone() }),
        KvVerb::CheckSession(expected) if session != *expected => {
            Err(Refusal::SessionCheckFailed { key: key.clone(), current: session, expected: *expected })
        }
        KvVerb::CheckIndex(expected) if row.modify_index != *expected => {
            let current = row.modify_index;
            Err(Refusal::IndexCheckFailed { key: key.clone(), current, expected: *expected })
        }
        KvVerb::CheckFence(expected) => match row.holder {
            Some(holder) if holder.fence == *expected => Ok(()),
            Some(holder) => {
                let current = holder.fence;
                Err(Refusal::FenceCheckFailed { key: key.clone(), current, expected: *expected })
            }
            None => Err(Refusal::FenceCheckNotHeld { key: key.clone(), fence: *expected }),
        },
        _ => Ok(()),
    }
}

/// The approximate size of a result.
fn size(result: &OperationResult) -> usize {
    match result {
        // 64 bytes stand for the row's other fields.
        OperationResult::Kv(key, row) => key.as_bytes().len() + row.value.len() + 64,
        // The body of a registration is at most this large.
        OperationResult::Node(_) | OperationResult::Service(_) | OperationResult::Check(_) => crate::limits::KIB,
    }
}
