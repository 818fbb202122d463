//! Decodes the requests of a client. A request that is well-formed but wrong gets its error in its turn.

use super::wire::opcode::*;
use super::wire::{JuteReader, MalformedFrame};
use crate::state::zookeeper::{self, CreateMode, ZnodeOp, ZooKeeperErrorCode};
use crate::store::zookeeper::{ResumedWatches, ZnodeRead, ZnodeReadKind, ZnodeWatchKinds};

/// The longest TTL of a node in ZooKeeper, in milliseconds.
const MAX_TTL: i64 = (1 << 40) - 1;

pub(super) struct ZooKeeperRequest {
    pub xid: i32,
    pub opcode: i32,
    /// The opcodes of a multi's operations.
    pub parts: Vec<i32>,
    pub body: ZooKeeperRequestBody,
}

pub(super) enum ZooKeeperRequestBody {
    Write(zookeeper::ZnodeWriteRequest),
    Reads(Vec<ZnodeRead>),
    Sync(String),
    Ping,
    Auth { scheme: String, secret: Vec<u8> },
    Sasl(Vec<u8>),
    WhoAmI,
    ResumeWatches(Box<ResumedWatches>),
    AddWatch(String, ZnodeWatchKinds),
    FindWatch(String, ZnodeWatchKinds),
    Refused(ZooKeeperErrorCode),
}

impl ZooKeeperRequest {
    pub fn decode(frame: &[u8]) -> Result<ZooKeeperRequest, MalformedFrame> {
        let fields = &mut JuteReader(frame);
        let (xid, opcode, mut parts) = (fields.int()?, fields.int()?, Vec::new());
        let body = match opcode {
            MULTI => {
                ZooKeeperRequestBody::Write(zookeeper::ZnodeWriteRequest::Ops(multi(fields, &mut parts, operation)?))
            }
            MULTI_READ => ZooKeeperRequestBody::Reads(multi(fields, &mut parts, |opcode, fields| match opcode {
                // ZooKeeper sets no watches here.
                GET_DATA | GET_CHILDREN => Ok(read(opcode, fields)?.map(|read| ZnodeRead { watch: false, ..read })),
                _ => Ok(None),
            })?),
            CLOSE_SESSION => ZooKeeperRequestBody::Write(zookeeper::ZnodeWriteRequest::Close),
            SYNC => ZooKeeperRequestBody::Sync(fields.text()?),
            PING => ZooKeeperRequestBody::Ping,
            AUTH => {
                let (_kind, scheme) = (fields.int()?, fields.text()?);
                ZooKeeperRequestBody::Auth { scheme, secret: fields.buffer()?.unwrap_or_default().into() }
            }
            WHO_AM_I => ZooKeeperRequestBody::WhoAmI,
            SET_WATCHES | SET_ALL_WATCHES => ZooKeeperRequestBody::ResumeWatches(resumed(opcode, fields)?.into()),
            // The numbers are those of ZooKeeper's `AddWatchMode`.
            ADD_WATCH => match (fields.text()?, fields.int()?) {
                (path, 0) => ZooKeeperRequestBody::AddWatch(path, ZnodeWatchKinds::PERSISTENT),
                (path, 1) => ZooKeeperRequestBody::AddWatch(path, ZnodeWatchKinds::RECURSIVE),
                _ => ZooKeeperRequestBody::Refused(ZooKeeperErrorCode::BadArguments),
            },
            // The numbers are those of ZooKeeper's `WatcherType`.
            CHECK_WATCHES | REMOVE_WATCHES => match (fields.text()?, fields.int()?) {
                (path, 1) => ZooKeeperRequestBody::FindWatch(path, ZnodeWatchKinds::CHILDREN),
                (path, 2) => ZooKeeperRequestBody::FindWatch(path, ZnodeWatchKinds::DATA),
                (path, 3) => ZooKeeperRequestBody::FindWatch(path, ZnodeWatchKinds::ANY),
                (path, 4) => ZooKeeperRequestBody::FindWatch(path, ZnodeWatchKinds::PERSISTENT),
                (path, 5) => ZooKeeperRequestBody::FindWatch(path, ZnodeWatchKinds::RECURSIVE),
                _ => ZooKeeperRequestBody::Refused(ZooKeeperErrorCode::BadArguments),
            },
            RECONFIG => ZooKeeperRequestBody::Refused(ZooKeeperErrorCode::ReconfigDisabled),
            SASL => ZooKeeperRequestBody::Sasl(fields.buffer()?.unwrap_or_default().into()),
            _ => match (operation(opcode, fields)?, read(opcode, fields)?) {
                (Some(op), _) => ZooKeeperRequestBody::Write(zookeeper::ZnodeWriteRequest::Ops(vec![op])),
                (_, Some(read)) => ZooKeeperRequestBody::Reads(vec![read]),
                _ => ZooKeeperRequestBody::Refused(ZooKeeperErrorCode::Unimplemented),
            },
        };
        Ok(ZooKeeperRequest { xid, opcode, parts, body })
    }

    /// Its name and its paths for the audit log. `None` if it needs no permission and gives none.
    pub fn audited(&self) -> Option<(&'static str, impl FnOnce() -> String)> {
        let name = match self.opcode {
            CREATE | CREATE_WITH_STAT | CREATE_CONTAINER | CREATE_WITH_TTL => "create",
            DELETE => "delete",
            SET_DATA => "setData",
            SET_ACL => "setACL",
            CHECK => "check",
            MULTI => "multi",
            EXISTS => "exists",
            GET_DATA => "getData",
            GET_ACL => "getACL",
            GET_CHILDREN | GET_CHILDREN_WITH_STAT => "getChildren",
            COUNT_DESCENDANTS => "getAllChildrenNumber",
            MULTI_READ => "multiRead",
            ADD_WATCH => "addWatch",
            AUTH => "auth",
            SASL if matches!(&self.body, ZooKeeperRequestBody::Sasl(message) if !message.is_empty()) => "sasl",
            _ => return None,
        };
        let paths = || match &self.body {
            ZooKeeperRequestBody::Write(zookeeper::ZnodeWriteRequest::Ops(ops)) => {
                Vec::from_iter(ops.iter().filter_map(ZnodeOp::path)).join(" ")
            }
            ZooKeeperRequestBody::Reads(reads) => Vec::from_iter(reads.iter().map(|read| read.path.as_str())).join(" "),
            ZooKeeperRequestBody::AddWatch(path, _) => path.clone(),
            _ => String::new(),
        };
        Some((name, paths))
    }
}

/// All opcodes that a server knows. The decoder is their only table, so this tries each number.
pub fn zookeeper_opcodes() -> impl Iterator<Item = i32> {
    (-128..128).filter(|opcode: &i32| {
        let request = ZooKeeperRequest::decode(&[[0; 4], opcode.to_be_bytes()].concat());
        !matches!(
            request,
            Ok(ZooKeeperRequest { body: ZooKeeperRequestBody::Refused(ZooKeeperErrorCode::Unimplemented), .. })
        )
    })
}

/// Reads the operations of a multi. `part` returns `None` for an opcode that does not belong into it.
fn multi<T>(
    fields: &mut JuteReader<'_>,
    opcodes: &mut Vec<i32>,
    part: fn(i32, &mut JuteReader<'_>) -> Result<Option<T>, MalformedFrame>,
) -> Result<Vec<T>, MalformedFrame> {
    let mut parts = Vec::new();
    loop {
        let (opcode, is_end, _error) = (fields.int()?, fields.flag()?, fields.int()?);
        if is_end {
            return Ok(parts);
        }
        parts.push(part(opcode, fields)?.ok_or(MalformedFrame)?);
        opcodes.push(opcode);
    }
}

/// `None` if the opcode is no write.
fn operation(opcode: i32, fields: &mut JuteReader<'_>) -> Result<Option<ZnodeOp>, MalformedFrame> {
    Ok(Some(match opcode {
        CREATE | CREATE_WITH_STAT | CREATE_CONTAINER | CREATE_WITH_TTL => {
            let (path, data, acl, flags) = (fields.text()?, fields.data()?, fields.acl()?, fields.int()?);
            // `flags` is ZooKeeper's `CreateMode`, in which 2, 3 and 6 are the sequential forms of 0, 1 and 5. A
            // negative TTL means none.
            let mode = match (flags, if opcode == CREATE_WITH_TTL { fields.long()? } else { -1 }) {
                (0 | 2, ..0) => CreateMode::Persistent,
                (1 | 3, ..0) => CreateMode::Ephemeral,
                (4, ..0) => CreateMode::Container,
                (5 | 6, ttl @ 1..=MAX_TTL) => CreateMode::Ttl(ttl.unsigned_abs()),
                _ => return Ok(Some(ZnodeOp::Refused(ZooKeeperErrorCode::BadArguments))),
            };
            ZnodeOp::Create { path, data, acl, mode, is_sequential: matches!(flags, 2 | 3 | 6) }
        }
        DELETE => ZnodeOp::Delete { path: fields.text()?, version: fields.int()? },
        SET_DATA => ZnodeOp::SetData { path: fields.text()?, data: fields.data()?, version: fields.int()? },
        SET_ACL => ZnodeOp::SetAcl { path: fields.text()?, acl: fields.acl()?, version: fields.int()? },
        CHECK => ZnodeOp::Check { path: fields.text()?, version: fields.int()? },
        _ => return Ok(None),
    }))
}

/// `None` if the opcode is no read.
fn read(opcode: i32, fields: &mut JuteReader<'_>) -> Result<Option<ZnodeRead>, MalformedFrame> {
    let (query, can_watch) = match opcode {
        EXISTS => (ZnodeReadKind::Exists, true),
        GET_DATA => (ZnodeReadKind::Data, true),
        GET_CHILDREN | GET_CHILDREN_WITH_STAT => (ZnodeReadKind::Children, true),
        GET_ACL => (ZnodeReadKind::Acl, false),
        COUNT_DESCENDANTS => (ZnodeReadKind::Descendants, false),
        GET_EPHEMERALS => (ZnodeReadKind::Ephemerals, false),
        _ => return Ok(None),
    };
    Ok(Some(ZnodeRead { query, path: fields.text()?, watch: can_watch && fields.flag()? }))
}

fn resumed(opcode: i32, fields: &mut JuteReader<'_>) -> Result<ResumedWatches, MalformedFrame> {
    let zxid = fields.unsigned()?;
    let mut paths = |is_sent: bool| if is_sent { fields.list(JuteReader::text) } else { Ok(Vec::new()) };
    let (data, missing, children) = (paths(true)?, paths(true)?, paths(true)?);
    let (persistent, recursive) = (paths(opcode == SET_ALL_WATCHES)?, paths(opcode == SET_ALL_WATCHES)?);
    Ok(ResumedWatches { zxid, data, missing, children, persistent, recursive })
}
