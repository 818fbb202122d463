//! Requests and replies as text, with the names that ZooKeeper's clients use.

use std::fmt;

use quorate_node::zookeeper::client::ReplyFrame;
use quorate_node::zookeeper::wire::opcode;

use super::Request;
use super::wire::{Field, Outcome};

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = match self {
            Request::Multi(ops) => Vec::from_iter(ops.iter().cloned().map(Request::Write)),
            Request::MultiRead(reads) => Vec::from_iter(reads.iter().cloned().map(Request::Read)),
            _ => Vec::new(),
        };
        let (opcode, fields) = self.encode();
        match &parts[..] {
            [] => write!(f, "{}({})", name(opcode), list(&fields)),
            _ => write!(f, "{}({})", name(opcode), Vec::from_iter(parts.iter().map(Request::to_string)).join(", ")),
        }
    }
}

fn name(opcode: i32) -> String {
    let name = match opcode {
        opcode::CREATE => "create",
        opcode::CREATE_WITH_STAT => "create2",
        opcode::CREATE_CONTAINER => "createContainer",
        opcode::CREATE_WITH_TTL => "createTTL",
        opcode::DELETE => "delete",
        opcode::CHECK => "check",
        opcode::MULTI => "multi",
        opcode::MULTI_READ => "multiRead",
        opcode::EXISTS => "exists",
        opcode::GET_DATA => "getData",
        opcode::SET_DATA => "setData",
        opcode::GET_ACL => "getACL",
        opcode::SET_ACL => "setACL",
        opcode::GET_CHILDREN => "getChildren",
        opcode::GET_CHILDREN_WITH_STAT => "getChildren2",
        opcode::COUNT_DESCENDANTS => "getAllChildrenNumber",
        opcode::GET_EPHEMERALS => "getEphemerals",
        opcode::ADD_WATCH => "addWatch",
        opcode::CHECK_WATCHES => "checkWatches",
        opcode::REMOVE_WATCHES => "removeWatches",
        opcode::SYNC => "sync",
        opcode::AUTH => "addauth",
        opcode::CLOSE_SESSION => "closeSession",
        other => return format!("opcode {other}"),
    };
    name.into()
}

pub fn expected(expected: &Outcome) -> String {
    expected.as_ref().map_or_else(|code| error(*code), |fields| format!("OK ({})", list(fields)))
}

/// A reply does not describe its fields, so this reads it with the types of the expected ones.
pub fn actual(expected: &Outcome, reply: &ReplyFrame) -> String {
    if reply.error != 0 {
        return error(reply.error);
    }
    let mut reader = reply.fields();
    let next = |field: &Field| match field {
        Field::Int(_) => reader.int().ok().map(Field::Int),
        Field::Long(_) | Field::Time => reader.long().ok().map(Field::Long),
        Field::Flag(_) => reader.flag().ok().map(Field::Flag),
        Field::Text(_) => Some(Field::Text(reader.buffer().ok()?.map(|bytes| String::from_utf8_lossy(bytes).into()))),
    };
    let fields = list(&Vec::from_iter(expected.iter().flatten().map_while(next)));
    match reader.0.len() {
        0 => format!("OK ({fields})"),
        more => format!("OK ({fields}) and {more} more bytes"),
    }
}

fn list(fields: &[Field]) -> String {
    let text = |field: &Field| match field {
        Field::Int(number) => number.to_string(),
        Field::Long(number) => number.to_string(),
        Field::Time => "any time".into(),
        Field::Flag(flag) => flag.to_string(),
        Field::Text(text) => text.as_ref().map_or("null".into(), |text| format!("{text:?}")),
    };
    Vec::from_iter(fields.iter().map(text)).join(", ")
}

fn error(code: i32) -> String {
    let name = match code {
        -8 => "BadArguments",
        -101 => "NoNode",
        -102 => "NoAuth",
        -103 => "BadVersion",
        -108 => "NoChildrenForEphemerals",
        -110 => "NodeExists",
        -111 => "NotEmpty",
        -114 => "InvalidACL",
        -115 => "AuthFailed",
        -121 => "NoWatcher",
        _ => "error",
    };
    format!("{name} ({code})")
}
