//! A session of ZooKeeper's protocol, which shows every field of its replies and events except times and session ids.

use std::time::Duration;

use quorate_node::world::BoxStream;
use quorate_node::zookeeper::wire::opcode::*;
use quorate_node::zookeeper::wire::{ConnectHandshake, EVENT, JuteReader, JuteWriter, MalformedFrame};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::Result;
use super::nodes::Nodes;
use super::notation::jute;
use crate::host::Host;
use crate::obligations::{self, Origin};

pub const PORT: u16 = 2181;
/// A server that is silent for this time has sent all that it has.
const SILENCE: Duration = Duration::from_millis(50);
const MALFORMED: &str = "a malformed frame";

type Rendered = std::result::Result<String, MalformedFrame>;

pub struct Session {
    stream: BoxStream,
    hello: ConnectHandshake,
    /// Of the requests, by their xids.
    opcodes: Vec<i32>,
}

impl Session {
    /// Begins a session, or resumes an old one on a new connection.
    pub fn open(nodes: &Nodes, host: &Host, timeout: i32, old: Option<&Session>) -> Result<(Session, String)> {
        let hello = old
            .map_or(ConnectHandshake { password: vec![0; 16], ..ConnectHandshake::default() }, |old| old.hello.clone());
        let (hello, mut out) = (ConnectHandshake { timeout, ..hello }, JuteWriter::default());
        out.frame(|out| hello.write(out.int(0).long(0)));
        let mut session = Session { stream: nodes.connect(host, PORT)?, hello, opcodes: Vec::new() };
        nodes.wait(session.stream.write_all(&out.0))??;
        let Ok(frame) = nodes.wait(session.frame())? else { return Ok((session, "closed".into())) };
        let hello = ConnectHandshake::read(&mut JuteReader(frame.get(4..).ok_or(MALFORMED)?)).map_err(|_| MALFORMED)?;
        let output = format!("timeout={} resumed={}", hello.timeout, hello.session == session.hello.session);
        Ok((Session { hello, ..session }, output))
    }

    /// Sends each pair of an opcode and its fields at once, and shows all that arrives.
    pub fn exchange(&mut self, nodes: &Nodes, requests: &[&str]) -> Result {
        let (mut out, mut output) = (JuteWriter::default(), String::new());
        for request in requests.chunks(2) {
            let opcode = request[0].split('/').next().unwrap_or_default().parse()?;
            let fields = serde_json::from_str(request.get(1).unwrap_or(&"null"))?;
            out.frame(|out| jute(out.count(self.opcodes.len()).int(opcode), "", &fields));
            self.opcodes.push(opcode);
        }
        // The output shows a closed connection.
        let _ = nodes.wait(self.stream.write_all(&out.0))?;
        while let Some(frame) = nodes.within(SILENCE, self.frame()) {
            let Ok(frame) = frame else { return Ok(output + "closed") };
            let fields = &mut JuteReader(&frame);
            output += self.show(fields).ok().filter(|_| fields.0.is_empty()).ok_or(MALFORMED)?.trim_end();
            output.push('\n');
        }
        Ok(output)
    }

    async fn frame(&mut self) -> std::io::Result<Vec<u8>> {
        let (length, mut frame) = (self.stream.read_u32().await?, Vec::new());
        (&mut self.stream).take(length.into()).read_to_end(&mut frame).await.map(|_| frame)
    }

    fn show(&self, fields: &mut JuteReader<'_>) -> Rendered {
        let (xid, zxid, error) = (fields.int()?, fields.long()?, fields.int()?);
        if xid == EVENT {
            return Ok(format!("zxid={zxid} event={} state={} {}", fields.int()?, fields.int()?, fields.text()?));
        }
        let opcode = *self.opcodes.get(xid as usize).ok_or(MalformedFrame)?;
        // A reconfiguration never succeeds.
        if error == 0 || opcode == RECONFIG {
            obligations::count_opcode(Origin::Fixed, opcode);
        }
        let status = if error == 0 { "ok".into() } else { format!("error={error}") };
        let body = if error == 0 || !fields.0.is_empty() { self.body(opcode, fields)? } else { String::new() };
        Ok(format!("zxid={zxid} {status} {body}"))
    }

    fn body(&self, opcode: i32, fields: &mut JuteReader<'_>) -> Rendered {
        Ok(match opcode {
            CREATE | SYNC | SASL => text(fields)?,
            CREATE_WITH_STAT | CREATE_CONTAINER | CREATE_WITH_TTL | GET_DATA => {
                text(fields)? + " " + &self.stat(fields)?
            }
            EXISTS | SET_DATA | SET_ACL => self.stat(fields)?,
            GET_CHILDREN | GET_EPHEMERALS => list(fields, text)?,
            GET_CHILDREN_WITH_STAT => list(fields, text)? + " " + &self.stat(fields)?,
            GET_ACL => list(fields, |it| Ok(format!("{}:{}", it.int()?, identity(it)?)))? + " " + &self.stat(fields)?,
            WHO_AM_I => list(fields, identity)?,
            COUNT_DESCENDANTS | ADD_WATCH | ERROR => fields.int()?.to_string(),
            MULTI | MULTI_READ => {
                let mut parts = String::new();
                while let (opcode, false, error) = (fields.int()?, fields.flag()?, fields.int()?) {
                    parts += format!("| opcode={opcode} error={error} {}", self.body(opcode, fields)?).trim_end();
                    parts.push(' ');
                }
                parts
            }
            _ => String::new(),
        })
    }

    fn stat(&self, fields: &mut JuteReader<'_>) -> Rendered {
        let stat = fields.stat()?;
        let owner = match stat.ephemeral_owner {
            0 => "none",
            owner if owner == self.hello.session => "self",
            _ => "other",
        };
        let (zxids, versions) = ([stat.czxid, stat.mzxid, stat.pzxid], [stat.version, stat.cversion, stat.aversion]);
        Ok(format!(
            "zxids={zxids:?} versions={versions:?} owner={owner} bytes={} children={}",
            stat.data_length, stat.children
        ))
    }
}

fn text(fields: &mut JuteReader<'_>) -> Rendered {
    Ok(fields.buffer()?.map_or("null".into(), |bytes| format!("'{}'", String::from_utf8_lossy(bytes))))
}

fn identity(fields: &mut JuteReader<'_>) -> Rendered {
    Ok(format!("{}:{}", fields.text()?, fields.text()?))
}

fn list(fields: &mut JuteReader<'_>, item: fn(&mut JuteReader<'_>) -> Rendered) -> Rendered {
    Ok(match &fields.list(item)?[..] {
        [first, between @ .., last] if between.len() > 20 => format!("[{first}, {} more, {last}]", between.len()),
        items => format!("[{}]", items.join(", ")),
    })
}
