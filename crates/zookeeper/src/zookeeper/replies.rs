//! Encodes replies and events. A reply begins with the xid of its request, a zxid and an error. An error has no body.

use super::wire::opcode::*;
use super::wire::{EVENT, JuteWriter};
use crate::limits;
use crate::state::zookeeper::{
    FailedZnodeOp, ZnodeEvent, ZnodeOp, ZnodeOpResult, ZnodeWriteRequest, ZnodeWriteResult, ZooKeeperCredentials,
    ZooKeeperErrorCode, ZooKeeperIdentity,
};
use crate::store::zookeeper::ZnodeReadResult;

/// The state of a client that gets an event.
const CONNECTED: i32 = 3;
/// The result of the operations of a multi behind the one that has failed.
const RUNTIME_INCONSISTENCY: i32 = -2;
/// More than the header of a result and a Stat take.
const RESULT_BYTES: usize = 100;

/// What a reply must know of its request.
pub(super) struct ReplyTo {
    pub xid: i32,
    pub opcode: i32,
    /// The opcodes of a multi's operations.
    pub parts: Vec<i32>,
}

impl ReplyTo {
    /// A successful reply with a body.
    pub fn with(&self, out: &mut JuteWriter, zxid: u64, body: impl FnOnce(&mut JuteWriter) -> &mut JuteWriter) {
        out.frame(|out| _ = body(out.int(self.xid).unsigned(zxid).int(0)));
    }

    /// A reply without a body.
    pub fn status(&self, out: &mut JuteWriter, zxid: u64, status: Result<(), ZooKeeperErrorCode>) {
        out.frame(|out| _ = out.int(self.xid).unsigned(zxid).int(status.map_or_else(|code| code as i32, |()| 0)));
    }

    /// Even a refusal has a body. Without one, Java's client would take it for a broken connection, and try again for ever.
    pub fn sasl(&self, out: &mut JuteWriter, zxid: u64, message: Option<&str>) {
        let error = message.map_or(ZooKeeperErrorCode::AuthFailed as i32, |_| 0);
        out.frame(|out| _ = out.int(self.xid).unsigned(zxid).int(error).data(message.map(str::as_bytes)));
    }

    /// The reply to a write. A multi has the status 0 even if it has failed, and one result for each operation.
    pub fn written(&self, out: &mut JuteWriter, ZnodeWriteResult { zxid, result }: &ZnodeWriteResult) {
        match (self.opcode, result) {
            (MULTI, Ok(results)) => self.with(out, *zxid, |out| {
                for (opcode, result) in self.parts.iter().zip(results) {
                    let kind =
                        if matches!(*opcode, CREATE_CONTAINER | CREATE_WITH_TTL) { CREATE_WITH_STAT } else { *opcode };
                    applied(part(out, kind, 0), kind, result);
                }
                end(out)
            }),
            (MULTI, Err(FailedZnodeOp { operation, code })) => self.with(out, *zxid, |out| {
                for position in (0..).take(self.parts.len()) {
                    // The codes for the operations before the failed one, for that one, and for those after it.
                    let errors = [0, *code as i32, RUNTIME_INCONSISTENCY];
                    failed(out, errors[usize::from(position >= *operation) + usize::from(position > *operation)]);
                }
                end(out)
            }),
            (_, Ok(results)) => {
                self.with(out, *zxid, |out| results.iter().fold(out, |out, it| applied(out, self.opcode, it)))
            }
            (_, Err(failure)) => self.status(out, *zxid, Err(failure.code)),
        }
    }

    pub fn read(&self, out: &mut JuteWriter, zxid: u64, results: &[Result<ZnodeReadResult, ZooKeeperErrorCode>]) {
        match (self.opcode, results) {
            (MULTI_READ, _) => self.with(out, zxid, |out| {
                for (opcode, result) in self.parts.iter().zip(results) {
                    match result {
                        Ok(result) => write_result(part(out, *opcode, 0), *opcode, result),
                        Err(code) => failed(out, *code as i32),
                    };
                }
                end(out)
            }),
            (_, [Err(code)]) => self.status(out, zxid, Err(*code)),
            _ => self.with(out, zxid, |out| {
                results.iter().flatten().fold(out, |out, it| write_result(out, self.opcode, it))
            }),
        }
    }

    pub fn identities(
        &self,
        out: &mut JuteWriter,
        zxid: u64,
        ZooKeeperCredentials { address, identities, .. }: &ZooKeeperCredentials,
    ) {
        self.with(out, zxid, |out| {
            out.count(address.iter().count() + identities.len());
            address.iter().for_each(|address| _ = out.bytes(ZooKeeperIdentity::IP).bytes(address.to_string()));
            identities.iter().fold(out, |out, ZooKeeperIdentity { scheme, id }| {
                // A digest is `user:hash`, and only the user is shown.
                let user = id
                    .split_once(':')
                    .filter(|_| scheme == ZooKeeperIdentity::DIGEST)
                    .map_or(id.as_str(), |(user, _)| user);
                out.bytes(scheme).bytes(user)
            })
        });
    }
}

/// As in ZooKeeper, an event that a client has missed while it was away has no zxid.
pub(super) fn event(out: &mut JuteWriter, event: &ZnodeEvent) {
    let zxid = if event.zxid == 0 { -1 } else { event.zxid.cast_signed() };
    out.frame(|out| {
        _ = out.int(EVENT).long(zxid).int(0).int(event.kind as i32).int(CONNECTED).bytes(event.path.as_bytes())
    });
}

/// An upper bound on the size of the reply to these reads. `None` if it is long, and must be sent in chunks.
pub(super) fn size(results: &[Result<ZnodeReadResult, ZooKeeperErrorCode>]) -> Option<usize> {
    let children =
        |read: &ZnodeReadResult| if let ZnodeReadResult::Children(_, stat) = read { stat.children as usize } else { 0 };
    if results.len() + results.iter().flatten().map(children).sum::<usize>() > limits::ZOOKEEPER_LONG_LIST {
        return None;
    }
    let size = |result: &Result<ZnodeReadResult, ZooKeeperErrorCode>| match result {
        Ok(ZnodeReadResult::Data(node)) => node.data_length(),
        Ok(ZnodeReadResult::Children(children, _)) => children.after("").map(|(name, _)| 4 + name.len()).sum(),
        Ok(ZnodeReadResult::Acl(acl, _)) => acl.bytes(),
        Ok(ZnodeReadResult::Paths(paths)) => paths.iter().map(|path| 4 + path.len()).sum(),
        Ok(ZnodeReadResult::Stat(_) | ZnodeReadResult::Count(_)) | Err(_) => 0,
    };
    let size = RESULT_BYTES + results.iter().map(|result| RESULT_BYTES + size(result)).sum::<usize>();
    // An access list is always sent whole, because the request that has set it has bounded its size.
    (size <= limits::ZOOKEEPER_WHOLE_REPLY || matches!(results, [Ok(ZnodeReadResult::Acl(..))])).then_some(size)
}

/// At least the size of the reply to a write.
pub(super) fn written_size(request: &ZnodeWriteRequest) -> usize {
    let size = |op: &ZnodeOp| RESULT_BYTES + if let ZnodeOp::Create { path, .. } = op { path.len() } else { 0 };
    RESULT_BYTES + if let ZnodeWriteRequest::Ops(ops) = request { ops.iter().map(size).sum() } else { 0 }
}

/// The header of one result in the reply to a multi: its opcode, "not the end", and its error code.
pub(super) fn part(out: &mut JuteWriter, opcode: i32, error: i32) -> &mut JuteWriter {
    out.int(opcode).flag(false).int(error)
}

/// The result of a failed operation in a multi. The error code is in its header, and again as its body.
pub(super) fn failed(out: &mut JuteWriter, error: i32) -> &mut JuteWriter {
    part(out, ERROR, error).int(error)
}

/// The header that ends the reply to a multi.
pub(super) fn end(out: &mut JuteWriter) -> &mut JuteWriter {
    out.int(ERROR).flag(true).int(-1)
}

fn applied<'a>(out: &'a mut JuteWriter, opcode: i32, result: &ZnodeOpResult) -> &'a mut JuteWriter {
    match result {
        ZnodeOpResult::Created(path, _) if opcode == CREATE => out.bytes(path),
        ZnodeOpResult::Created(path, stat) => out.bytes(path).stat(stat),
        ZnodeOpResult::Changed(stat) => out.stat(stat),
        ZnodeOpResult::Done => out,
    }
}

pub(super) fn write_result<'a>(out: &'a mut JuteWriter, opcode: i32, result: &ZnodeReadResult) -> &'a mut JuteWriter {
    match result {
        ZnodeReadResult::Stat(stat) => out.stat(stat),
        ZnodeReadResult::Data(node) => out.data(node.data.as_deref()).stat(&node.stat()),
        ZnodeReadResult::Children(children, stat) => {
            let out = children.after("").fold(out.count(stat.children as usize), |out, (name, _)| out.bytes(name));
            if opcode == GET_CHILDREN { out } else { out.stat(stat) }
        }
        ZnodeReadResult::Acl(acl, stat) => out.acl(acl).stat(stat),
        ZnodeReadResult::Count(count) => out.count(*count),
        ZnodeReadResult::Paths(paths) => out.texts(paths),
    }
}
