//! Checks that a quota stops the growth of its prefix, and nothing else (R11).
//!
//! The log says whether a server has refused a write, and the model knows the usage of a prefix within bounds.
//!
//! - A write must be refused if it certainly adds data under a prefix that has certainly reached its quota.
//! - It may be refused only if it can add data under a prefix that can have reached its quota. So a quota never stops a
//!   neighbour, a deletion or a lock. Generated locks are too small to use up their reserve.

use quorate_node::zookeeper::wire::opcode;
use serde_json::json;

use crate::expected::{ExpectedResponse, ok, status};
use crate::log::QuotaRefusal;
use crate::model::{Model, SpacePrefix, StoredRows};
use crate::request::Request;
use crate::violation::Violation;
use crate::zookeeper::tree::{CONTAINER, ZnodeTree};
use crate::zookeeper::{self, Op};

/// gRPC's status code.
const RESOURCE_EXHAUSTED: u64 = 8;
/// A key that a lock has created has a mark of so many bytes, which a write of data frees.
const MARK_OF_LOCK: u64 = 8;
/// The flags of a creation.
const EPHEMERAL: [i32; 2] = [1, 3];

/// Each protocol has its own error.
pub fn refusal_of(request: &Request) -> ExpectedResponse {
    if request.is_etcd() {
        ExpectedResponse { status: 429, ..ok(json!({"code": RESOURCE_EXHAUSTED})) }
    } else {
        status(500)
    }
}

fn space_of(request: &Request) -> &'static str {
    if request.is_etcd() { "etcd" } else { "consul" }
}

fn unenforced(scope: &SpacePrefix, limit: u64, rows: &StoredRows) -> Violation {
    Violation::new("R11", "a prefix grows although it has reached its quota")
        .with("quota", format!("{limit} bytes for {} in {}", scope.prefix, scope.space))
        .with("usage", format!("at least {} bytes", rows.min_bytes()))
}

/// Checks a write that no quota has refused, and that leads from `before` to `after`.
pub fn check_accepted(before: &Model, after: &Model, request: &Request) -> Result<(), Violation> {
    let writes = before.data_writes(request);
    for (scope, limit) in &before.quotas {
        if !writes.iter().any(|write| !write.may_be_lock && scope.covers(space_of(request), &write.name)) {
            continue;
        }
        let (old, new) = (before.stored_rows(scope), after.stored_rows(scope));
        if old.min_bytes() >= *limit && old.fit_into(&new) && new.min_bytes() > old.min_bytes() + MARK_OF_LOCK {
            return Err(unenforced(scope, *limit, &old).with("request", request));
        }
    }
    Ok(())
}

/// Checks a write that a quota has refused. It would have led to `after`, which is `None` if it has another fault too.
pub fn check_refused(
    before: &Model,
    after: Option<&Model>,
    request: &Request,
    QuotaRefusal { scope, limit }: &QuotaRefusal,
) -> Result<(), Violation> {
    let old = before.stored_rows(scope);
    let sentence = if before.quotas.get(scope) != Some(limit) {
        "a write is refused by a quota that is not set"
    } else if !before.data_writes(request).iter().any(|write| scope.covers(space_of(request), &write.name)) {
        "a quota refuses a write that stores no data under its prefix"
    } else if old.max_bytes() < *limit {
        "a write is refused by a quota that is not reached"
    } else if after.is_some_and(|after| after.stored_rows(scope).fit_into(&old)) {
        "a quota refuses a write that adds nothing under its prefix"
    } else {
        return Ok(());
    };
    let quota = format!("{limit} bytes for {} in {}", scope.prefix, scope.space);
    Err(Violation::new("R11", sentence).with("quota", quota).with("request", request))
}

/// The rows of a subtree, with those that these operations could add to it.
fn stored_znodes(tree: &ZnodeTree, scope: &SpacePrefix, earlier: &[Op]) -> StoredRows {
    let existing = tree.nodes.iter().map(|(path, node)| (path, &node.content));
    let all = existing.chain(earlier.iter().map(|op| (&op.path, op)));
    let mut rows = StoredRows::default();
    for (number, (path, content)) in all.filter(|(path, _)| scope.covers("zookeeper", path)).enumerate() {
        rows.add(number.to_string(), path, content.data.as_ref().map_or(0, String::len));
    }
    rows
}

/// Checks a successful write of znodes on the tree before it. Only its first operation certainly meets that tree.
pub fn check_accepted_znodes(model: &Model, tree: &ZnodeTree, request: &zookeeper::Request) -> Result<(), Violation> {
    let is_data = |op: &&Op| op.creates() && op.flags != CONTAINER && !EPHEMERAL.contains(&op.flags);
    let Some((parent, _)) = request.ops().first().filter(is_data).and_then(|op| op.path.rsplit_once('/')) else {
        return Ok(());
    };
    for (scope, limit) in model.quotas.iter().filter(|(scope, _)| scope.covers("zookeeper", parent)) {
        let rows = stored_znodes(tree, scope, &[]);
        if rows.min_bytes() >= *limit {
            return Err(unenforced(scope, *limit, &rows).with("request", request));
        }
    }
    Ok(())
}

/// Whether a quota can explain that the operation at this position of a write is refused.
pub fn may_refuse_znode(model: &Model, tree: &ZnodeTree, ops: &[Op], position: usize) -> bool {
    let Some(op) = ops.get(position) else { return false };
    let adds_data = match op.opcode {
        opcode::DELETE | opcode::CHECK => false,
        opcode::SET_DATA | opcode::SET_ACL => true,
        _ => op.flags != CONTAINER && !EPHEMERAL.contains(&op.flags),
    };
    let mut covering = model.quotas.iter().filter(|(scope, _)| scope.covers("zookeeper", &op.path));
    adds_data && covering.any(|(scope, limit)| stored_znodes(tree, scope, &ops[..position]).max_bytes() >= *limit)
}
