//! A session with its connection, and the events that its watches must give it (Z2).

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_node::world::{Instant, World};
use quorate_node::zookeeper::client::{Client, Reply};
use quorate_node::zookeeper::wire::{EVENT, Hello, Writer, opcode};

use super::End;
use super::tree::{CHANGED, CHILDREN, CREATED, DELETED, Event, Field, READ, Tree, Who, text, texts};

pub const TIMEOUT: Duration = Duration::from_secs(4);

/// The kinds of watches, as a request that removes one names them.
pub const ON_CHILDREN: i32 = 1;
pub const ON_DATA: i32 = 2;
pub const ANY: i32 = 3;
pub const PERSISTENT: i32 = 4;
pub const RECURSIVE: i32 = 5;

/// That of an event which a client has missed while it was away. The client reads −1 as 0.
const NO_ZXID: i64 = 0;

pub struct Session {
    pub who: Who,
    /// What it sends with `addauth`.
    pub secrets: Vec<String>,
    pub hello: Hello,
    /// `None` while it is away.
    pub connection: Option<Client>,
    pub watches: BTreeSet<(String, i32)>,
    /// The events that must come before its next reply, and those that have come.
    due: Vec<(i32, String, i64)>,
    heard: Vec<(i32, String, i64)>,
    /// That of its last reply.
    pub zxid: u64,
    /// When its last request with a reply was sent.
    pub sent: Instant,
}

impl Session {
    pub fn new(who: Who, secrets: Vec<String>, sent: Instant) -> Session {
        let hello = Hello { timeout: TIMEOUT.as_millis() as i32, password: vec![0; 16], ..Hello::default() };
        let (watches, due, heard) = Default::default();
        Session { who, secrets, hello, connection: None, watches, due, heard, zxid: 0, sent }
    }

    /// Whether it can have expired, so that its nodes are gone.
    pub fn is_in_doubt(&self, now: Instant) -> bool {
        now.since(self.sent) > TIMEOUT.mul_f64(0.95)
    }

    /// Returns whether the server knows the session.
    pub async fn connect(&mut self, world: &World, server: SocketAddr) -> Result<bool, End> {
        let connecting = async { Client::connect(world.net.connect(server).await?, self.zxid, &self.hello).await };
        let (connection, hello) = world.timeout(TIMEOUT, connecting).await.and_then(Result::ok).ok_or(End::Broken)?;
        if hello.timeout == 0 {
            return Ok(false);
        }
        (self.who.session, self.hello, self.connection) = (hello.session, hello, Some(connection));
        for secret in self.secrets.clone() {
            if self.call(world, opcode::AUTH, &[Field::Int(0), text("digest"), text(&secret)]).await?.error != 0 {
                return Err(End::Broken);
            }
        }
        Ok(true)
    }

    pub async fn call(&mut self, world: &World, opcode: i32, fields: &[Field]) -> Result<Reply, End> {
        let (connection, sent) = (self.connection.as_mut().ok_or(End::Broken)?, world.clock.now());
        connection.queue(1, opcode, |out| fields.iter().fold(out, write));
        let heard = &mut self.heard;
        let receiving = async {
            connection.flush().await.ok()?;
            loop {
                let reply = connection.receive().await.ok()?;
                if reply.xid != EVENT {
                    return Some(reply);
                }
                heard.push(event(&reply)?);
            }
        };
        let reply = world.timeout(TIMEOUT, receiving).await.flatten().ok_or(End::Broken)?;
        (self.sent, self.zxid) = (sent, self.zxid.max(reply.zxid));
        Ok(reply)
    }

    /// Events also come to a client that sends nothing.
    pub async fn await_events(&mut self, world: &World) -> Result<(), End> {
        while let Some(connection) = self.connection.as_mut().filter(|_| self.heard.len() < self.due.len()) {
            let reply = world.timeout(TIMEOUT / 8, connection.receive()).await.and_then(Result::ok);
            let late = || End::Wrong(format!("Z2: the events {:?} wait for a request", self.due));
            self.heard.push(reply.as_ref().and_then(event).ok_or_else(late)?);
        }
        Ok(())
    }

    /// Call it after a reply that is linearizable.
    pub fn compare_events(&mut self) -> Result<(), End> {
        let [mut due, mut heard] = [&mut self.due, &mut self.heard].map(std::mem::take);
        due.sort();
        heard.sort();
        if due == heard { Ok(()) } else { Err(End::Wrong(format!("Z2: watches give {heard:?}, and not {due:?}"))) }
    }

    /// One event serves all watches. Those that fire once are used up, also if the session may not hear of it.
    pub fn fire(&mut self, (kind, path, acl, zxid): &Event) {
        let mut is_fired = false;
        self.watches.retain(|(own, watch)| {
            let fires = match *watch {
                ON_DATA => own == path && *kind != CHILDREN,
                ON_CHILDREN => own == path && [CHILDREN, DELETED].contains(kind),
                PERSISTENT => own == path,
                _ => *kind != CHILDREN && (own == path || path.starts_with(&format!("{own}/"))),
            };
            is_fired |= fires;
            !fires || *watch >= PERSISTENT
        });
        if is_fired && self.who.authorize(path, false).is_ok() && self.who.is_listed(acl, READ) {
            self.due.push((*kind, path.clone(), *zxid));
        }
    }

    /// The request that sets its watches again. `then` is the tree that it has seen last. It gets what it has missed.
    pub fn resume(&mut self, then: &Tree, now: &Tree) -> Vec<Field> {
        let watches = std::mem::take(&mut self.watches);
        let of = |kind: i32, exists: Option<bool>| {
            let is_wanted = |path: &String| exists.is_none_or(|exists| then.nodes.contains_key(path) == exists);
            texts(watches.iter().filter(move |(path, own)| *own == kind && is_wanted(path)).map(|(path, _)| &**path))
        };
        let lists = [
            of(ON_DATA, Some(true)),
            of(ON_DATA, Some(false)),
            of(ON_CHILDREN, None),
            of(PERSISTENT, None),
            of(RECURSIVE, None),
        ];
        let seen = self.zxid.cast_signed();
        for (path, watch) in watches {
            let missed = match (watch, then.nodes.contains_key(&path), now.nodes.get(&path)) {
                (PERSISTENT.., ..) => None,
                (_, false, node) => node.map(|_| CREATED),
                (_, true, None) => Some(DELETED),
                (ON_DATA, _, Some(node)) => (node.mzxid > seen).then_some(CHANGED),
                (_, _, Some(node)) => (node.pzxid > seen).then_some(CHILDREN),
            };
            match missed {
                None => drop(self.watches.insert((path, watch))),
                Some(_) if now.nodes.get(&path).is_some_and(|node| !self.who.is_listed(&node.content.acl, READ)) => {}
                Some(kind) => self.due.push((kind, path, NO_ZXID)),
            }
        }
        [vec![Field::Long(seen)], lists.concat()].concat()
    }
}

/// Its type, its path and its zxid.
fn event(reply: &Reply) -> Option<(i32, String, i64)> {
    let mut fields = reply.fields();
    let (kind, _state) = (fields.int().ok()?, fields.int());
    Some((kind, fields.text().ok()?, reply.zxid.cast_signed()))
}

fn write<'a>(out: &'a mut Writer, field: &Field) -> &'a mut Writer {
    match field {
        Field::Int(number) => out.int(*number),
        Field::Long(number) => out.long(*number),
        Field::Time => out.long(0),
        Field::Flag(flag) => out.flag(*flag),
        Field::Text(text) => out.data(text.as_deref().map(str::as_bytes)),
    }
}

/// Whether a reply has these fields, or this error.
pub fn explains(expected: &Result<Vec<Field>, i32>, reply: &Reply) -> bool {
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
