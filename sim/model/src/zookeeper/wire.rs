//! The fields of requests and replies.

use quorate_node::zookeeper::client::ReplyFrame;
use quorate_node::zookeeper::wire::JuteWriter;

use super::tree::Grant;

#[derive(Debug, Clone)]
pub enum Field {
    Int(i32),
    Long(i64),
    /// Any number.
    Time,
    Flag(bool),
    Text(Option<String>),
}

/// The fields of a reply, or its error.
pub type Outcome = Result<Vec<Field>, i32>;

pub fn text(text: &str) -> Field {
    Field::Text(Some(text.into()))
}

pub fn texts<'a>(all: impl Iterator<Item = &'a str>) -> Vec<Field> {
    let all = Vec::from_iter(all.map(text));
    [vec![Field::Int(all.len() as i32)], all].concat()
}

pub fn grants(all: &[Grant]) -> Vec<Field> {
    let fields = all.iter().flat_map(|(permissions, scheme, id)| [Field::Int(*permissions), text(scheme), text(id)]);
    [Field::Int(all.len() as i32)].into_iter().chain(fields).collect()
}

/// The parts of a multi or of its reply, each with its opcode and its error.
pub fn multi(parts: impl Iterator<Item = (i32, i32, Vec<Field>)>) -> Vec<Field> {
    use Field::{Flag, Int};
    let parts = parts.flat_map(|(opcode, error, fields)| [vec![Int(opcode), Flag(false), Int(error)], fields].concat());
    parts.chain([Int(-1), Flag(true), Int(-1)]).collect()
}

/// A part of a multi's reply that has no result.
pub fn failed(error: i32) -> (i32, i32, Vec<Field>) {
    (-1, error, vec![Field::Int(error)])
}

pub fn write<'a>(out: &'a mut JuteWriter, field: &Field) -> &'a mut JuteWriter {
    match field {
        Field::Int(number) => out.int(*number),
        Field::Long(number) => out.long(*number),
        Field::Time => out.long(0),
        Field::Flag(flag) => out.flag(*flag),
        Field::Text(text) => out.data(text.as_deref().map(str::as_bytes)),
    }
}

/// Whether a reply has these fields, or this error.
pub fn explains(expected: &Outcome, reply: &ReplyFrame) -> bool {
    let mut found = reply.fields();
    let is_next = |field: &Field| match field {
        Field::Int(number) => found.int() == Ok(*number),
        Field::Long(number) => found.long() == Ok(*number),
        Field::Time => found.long().is_ok(),
        Field::Flag(flag) => found.flag() == Ok(*flag),
        // The model does not hash the secret of a token.
        Field::Text(Some(text)) if text.starts_with("quorate:") && text.len() > 9 => {
            found.text().is_ok_and(|own| own.starts_with("quorate:") && own.len() > 9)
        }
        Field::Text(text) => found.buffer() == Ok(text.as_deref().map(str::as_bytes)),
    };
    match expected {
        Ok(fields) => reply.error == 0 && fields.iter().all(is_next) && found.0.is_empty(),
        Err(code) => reply.error == *code,
    }
}
