//! Draws requests of ZooKeeper's protocol. All sessions share one small tree, and use the tokens of the other clients.

use quorate_node::zookeeper::wire::opcode;

use super::draw::RandomDraw;
use crate::choose::Choose;
use crate::zookeeper::tree::{CONTAINER, EVERYWHERE, Grant, INVALID_ID, MAX_TTL, WITH_TTL, open};
use crate::zookeeper::watches::{PERSISTENT, RECURSIVE, Resumed};
use crate::zookeeper::{Login, Op, Read, Request};

/// No request protects it, or changes what it is. Other clients change its parent, which no request reads.
const TOP: &str = "/gen-";
pub const ZNODES: &[&str] = &[TOP, "/gen-/a", "/gen-/a", "/gen-/ab", "/gen-/a/x", "/gen-/a/y", "/gen-/a/x/z"];
pub const ZNODE_PREFIXES: &[&str] = &[TOP, "/gen-/", "/gen-/a", "/gen-/a/", "/gen-/a/x0"];
const INVALID: &[&str] = &["/gen-/.", "/gen-/a/", "/gen-/\u{1}", "/gen-/a//b"];
/// Each with its digest.
const USERS: [(&str, &str); 2] =
    [("alice:pw", "alice:V55/p2T0OpjQ+low3NVAH4aLvm0="), ("bob:pw", "bob:ikIaKsbtGweaHnb/jKn7OHqbunM=")];

impl RandomDraw<'_> {
    pub fn login(&mut self) -> Login {
        if self.chance(40) {
            self.use_token("token");
        }
        let users = USERS.into_iter().filter(|_| self.chance(50)).map(|(secret, own)| (secret.into(), own.into()));
        Login { token: (!self.management.is_empty()).then(|| self.request.token.clone()), users: users.collect() }
    }

    /// A server does not know which watches a client has had, so any will do.
    pub fn resumed_watches(&self) -> Vec<(String, Resumed)> {
        let mut watches =
            Vec::from_iter((0..self.below(6)).map(|_| (self.pick(ZNODES).into(), self.pick(&Resumed::ALL))));
        watches.sort_by(|one: &(String, _), other| one.0.cmp(&other.0));
        watches.dedup_by(|one, other| one.0 == other.0);
        watches
    }

    pub fn zookeeper(&mut self) -> Request {
        let request = match self.below(100) {
            0..8 if let Some(last) = self.memory.znode_write.clone() => Request::Write(self.amended(last)),
            0..36 => Request::Write(self.znode_write()),
            36..46 => Request::Multi((0..self.pick(&[1, 2, 2, 3])).map(|_| self.znode_write()).collect()),
            46..72 => Request::Read(self.znode_read(&Read::WATCHING)),
            72..80 => {
                Request::Read(self.znode_read(&[opcode::GET_ACL, opcode::COUNT_DESCENDANTS, opcode::GET_EPHEMERALS]))
            }
            80..84 => {
                let reads = (0..self.below(4)).map(|_| self.znode_read(&[opcode::GET_DATA, opcode::GET_CHILDREN]));
                Request::MultiRead(reads.collect())
            }
            84..89 => Request::AddWatch((self.znode(), self.pick(&[PERSISTENT, RECURSIVE]))),
            89..97 => {
                let opcode = self.pick(&[opcode::CHECK_WATCHES, opcode::REMOVE_WATCHES]);
                Request::FindWatch { opcode, watch: (self.znode(), 1 + self.below(5) as i32) }
            }
            97 => Request::Ping,
            _ => Request::Sync,
        };
        self.memory.znode_write = request.ops().last().cloned().or(self.memory.znode_write.take());
        request
    }

    /// Often the one that was just written, or deleted.
    fn znode(&self) -> String {
        match (self.below(40), &self.memory.znode_write) {
            (0..10, Some(last)) => last.path.clone(),
            (10, _) => self.pick(INVALID).into(),
            (11..14, _) => format!("{}{:010}", self.pick(&ZNODES[1..]), self.below(12)),
            _ => self.pick(ZNODES).into(),
        }
    }

    fn znode_read(&self, opcodes: &[i32]) -> Read {
        Read { opcode: self.pick(opcodes), path: self.znode(), watches: self.chance(60) }
    }

    fn znode_write(&self) -> Op {
        let flags = match self.below(25) {
            0..3 => self.pick(&[CONTAINER, CONTAINER, 5, 6]),
            3 => self.pick(&[-1, 7]),
            _ => self.pick(&[0, 0, 0, 0, 0, 0, 1, 1, 2, 3]),
        };
        let create = match flags {
            CONTAINER => opcode::CREATE_CONTAINER,
            _ if WITH_TTL.contains(&flags) => opcode::CREATE_WITH_TTL,
            _ => self.pick(&[opcode::CREATE, opcode::CREATE_WITH_STAT]),
        };
        let (delete, set) = (opcode::DELETE, opcode::SET_DATA);
        spare_top(Op {
            opcode: self.pick(&[
                create,
                create,
                create,
                create,
                delete,
                delete,
                set,
                set,
                opcode::SET_ACL,
                opcode::CHECK,
            ]),
            path: self.znode(),
            data: self.pick(&[None, Some(""), Some("1"), Some("data")]).map(String::from),
            acl: if self.chance(65) {
                open()
            } else {
                (0..self.pick(&[0, 1, 2, 2, 3, 3])).map(|_| self.grant()).collect()
            },
            version: self.pick(&[-1, -1, -1, -1, -1, 0, 0, 1, 2, -2, i32::MAX]),
            flags,
            ttl: self.pick(&[0, 1, 1, MAX_TTL, MAX_TTL, MAX_TTL + 1]),
        })
    }

    /// The same write with one other field.
    fn amended(&self, mut op: Op) -> Op {
        let other = self.znode_write();
        match self.below(4) {
            0 => op.path = other.path,
            1 => op.data = other.data,
            2 => op.acl = other.acl,
            _ => op.version = other.version,
        }
        spare_top(op)
    }

    fn grant(&self) -> Grant {
        let known =
            [("world", "anyone"), ("digest", USERS[0].1), ("auth", ""), ("ip", EVERYWHERE), ("ip", "203.0.113.7")];
        let invalid = (self.pick(&["world", "digest", "ip", "x509", "other"]), INVALID_ID);
        let (scheme, id) = if self.chance(8) { invalid } else { self.pick(&known) };
        (self.pick(&[31, 31, 31, 1, 16, 15, 30, 29, 27, 23]), scheme, id.into())
    }
}

fn spare_top(op: Op) -> Op {
    match op.opcode {
        opcode::SET_DATA | opcode::CHECK => op,
        _ if op.path == TOP => Op { opcode: opcode::CREATE_WITH_STAT, acl: open(), flags: 0, ..op },
        _ => op,
    }
}
