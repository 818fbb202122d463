//! A tree of znodes, with ZooKeeper's errors in the order of its checks (docs/guides/zookeeper.md).

use std::collections::BTreeMap;

use quorate_node::zookeeper::wire::opcode;

use super::wire::{Field, Outcome, failed, grants, multi, text, texts};
use super::{Op, Read, Request};
use crate::model::{Level, Permissions};

pub const BAD_ARGUMENTS: i32 = -8;
pub const NO_NODE: i32 = -101;
pub const NO_AUTH: i32 = -102;
const BAD_VERSION: i32 = -103;
const NO_CHILDREN_FOR_EPHEMERALS: i32 = -108;
const NODE_EXISTS: i32 = -110;
const NOT_EMPTY: i32 = -111;
pub const INVALID_ACL: i32 = -114;
pub const AUTH_FAILED: i32 = -115;
pub const NO_WATCHER: i32 = -121;
pub const QUOTA_EXCEEDED: i32 = -125;
/// The result of the operations of a multi behind the one that has failed.
const NOT_TRIED: i32 = -2;

const READ: i32 = 1;
const WRITE: i32 = 2;
const CREATE: i32 = 4;
const DELETE: i32 = 8;
const ADMIN: i32 = 16;

/// The types of events.
pub const CREATED: i32 = 1;
pub const DELETED: i32 = 2;
pub const CHANGED: i32 = 3;
pub const CHILDREN: i32 = 4;

/// The flags of a creation.
pub const CONTAINER: i32 = 4;
pub const WITH_TTL: [i32; 2] = [5, 6];
const SEQUENTIAL: [i32; 3] = [2, 3, 6];
/// In milliseconds.
pub const MAX_TTL: i64 = (1 << 40) - 1;

/// It contains the address of every client.
pub const EVERYWHERE: &str = "0.0.0.0/0";
/// It makes an access list invalid.
pub const INVALID_ID: &str = "invalid";

/// Permissions, scheme and id.
pub type Grant = (i32, &'static str, String);

#[derive(Debug, Clone)]
pub struct Event {
    pub kind: i32,
    pub path: String,
    /// Who may hear of it.
    pub acl: Vec<Grant>,
    pub zxid: i64,
}

/// The list that allows everybody everything.
pub fn open() -> Vec<Grant> {
    vec![(31, "world", "anyone".into())]
}

/// What tells an operation from others in the log. See [`crate::log::ZnodeWrite`].
pub fn target(op: &Op) -> String {
    match op.opcode {
        opcode::DELETE => format!("delete {} {}", op.path, op.version),
        opcode::SET_DATA => format!("setData {} {}", op.path, op.version),
        opcode::SET_ACL => format!("setACL {} {}", op.path, op.version),
        opcode::CHECK => format!("check {} {}", op.path, op.version),
        _ => format!("create {}", op.path),
    }
}

#[derive(Debug, Clone, Default)]
pub struct Node {
    /// What its creation has requested, with the data and the access list of today.
    pub content: Op,
    czxid: i64,
    pub mzxid: i64,
    pub pzxid: i64,
    pub version: i32,
    pub aversion: i32,
    cversion: i32,
    /// The number of children that were ever created.
    created: u32,
    owner: i64,
}

/// Who sends a request.
pub struct RequestSender {
    pub session: i64,
    pub digests: Vec<String>,
    /// `None` without access control, and `Some(None)` if its token does not exist.
    #[expect(clippy::option_option, reason = "each level has its own meaning")]
    pub permissions: Option<Option<Permissions>>,
}

impl RequestSender {
    pub fn is_unknown(&self) -> bool {
        matches!(self.permissions, Some(None))
    }

    pub fn authorize(&self, path: &str, writes: bool) -> Result<(), i32> {
        let allows = |permissions: &Permissions| {
            permissions.allows("znode", path, if writes { Level::Write } else { Level::Read })
        };
        require(self.permissions.as_ref().is_none_or(|permissions| permissions.as_ref().is_some_and(allows)), NO_AUTH)
    }

    pub fn may_hear(&self, event: &Event) -> bool {
        self.authorize(&event.path, false).is_ok() && self.is_listed(&event.acl, READ)
    }

    fn is_listed(&self, acl: &[Grant], wanted: i32) -> bool {
        let is_own = |id: &String| ["anyone", EVERYWHERE].contains(&&**id) || self.digests.contains(id);
        matches!(&self.permissions, Some(Some(permissions)) if permissions.allows("acl", "", Level::Write))
            || acl.iter().any(|(bits, _, id)| bits & wanted != 0 && is_own(id))
    }

    /// What a server checks before the log. Returns the access list that the operation sets.
    pub fn admit(&self, op: &Op) -> Result<Vec<Grant>, i32> {
        let has_mode = match op.opcode {
            opcode::CREATE_WITH_TTL => (1..=MAX_TTL).contains(&op.ttl),
            _ => (0..=CONTAINER).contains(&op.flags),
        };
        require(has_mode || !op.creates(), BAD_ARGUMENTS)?;
        let acl = if op.creates() || op.opcode == opcode::SET_ACL { self.resolve(&op.acl)? } else { Vec::new() };
        let number = if op.creates() && SEQUENTIAL.contains(&op.flags) { "0000000000" } else { "" };
        self.authorize(&format!("{}{number}", op.path), op.opcode != opcode::CHECK).map(|()| acl)
    }

    /// A list without repeats, and with its own digests in place of `auth`.
    fn resolve(&self, sent: &[Grant]) -> Result<Vec<Grant>, i32> {
        let mut acl = Vec::new();
        for (_, grant @ (permissions, scheme, id)) in
            sent.iter().enumerate().filter(|(at, own)| !sent[..*at].contains(own))
        {
            require(id != INVALID_ID && (*scheme != "auth" || !self.digests.is_empty()), INVALID_ACL)?;
            let own = self.digests.iter().map(|digest| (*permissions, "digest", digest.clone()));
            acl.extend(if *scheme == "auth" { own.collect() } else { vec![grant.clone()] });
        }
        require(!acl.is_empty(), INVALID_ACL).map(|()| acl)
    }
}

fn require(condition: bool, otherwise: i32) -> Result<(), i32> {
    if condition { Ok(()) } else { Err(otherwise) }
}

fn is_valid(path: &str) -> bool {
    path.split('/').skip(1).all(|name| !["", "."].contains(&name) && !name.contains('\u{1}'))
}

/// The root has the empty path here.
fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("none", ""))
}

#[derive(Debug, Clone)]
pub struct ZnodeTree {
    pub nodes: BTreeMap<String, Node>,
    /// Those of the last write.
    pub events: Vec<Event>,
}

impl ZnodeTree {
    pub fn new() -> ZnodeTree {
        let root = Node { content: Op { acl: open(), ..Op::default() }, ..Node::default() };
        ZnodeTree { nodes: [(String::new(), root)].into(), events: Vec::new() }
    }

    /// A copy for the next write.
    pub fn successor(&self) -> ZnodeTree {
        ZnodeTree { nodes: self.nodes.clone(), events: Vec::new() }
    }

    fn children(&self, path: &str) -> impl Iterator<Item = &str> {
        self.nodes.keys().map(|child| split(child)).filter(move |(parent, _)| *parent == path).map(|(_, name)| name)
    }

    fn stat(&self, path: &str) -> Vec<Field> {
        use Field::{Int, Long, Time};
        let node = &self.nodes[path];
        let (length, children) = (node.content.data.as_ref().map_or(0, String::len), self.children(path).count());
        let versions = [node.version, node.cversion, node.aversion].map(Int);
        let rest = [Long(node.owner), Int(length as i32), Int(children as i32), Long(node.pzxid)];
        [&[Long(node.czxid), Long(node.mzxid), Time, Time][..], &versions, &rest].concat()
    }

    fn find(&self, who: &RequestSender, path: &str, wanted: i32) -> Result<&Node, i32> {
        let node = self.nodes.get(path).ok_or(NO_NODE)?;
        require(who.is_listed(&node.content.acl, wanted), NO_AUTH).map(|()| node)
    }

    pub fn read(&self, who: &RequestSender, Read { opcode, path, watches }: &Read) -> Outcome {
        let opcode = *opcode;
        if opcode == opcode::GET_EPHEMERALS {
            let mut ephemerals = self.owned_by(|owner| owner == who.session);
            ephemerals.retain(|ephemerals| ephemerals.starts_with(path.trim()));
            ephemerals.sort_by(|one, other| split(one).cmp(&split(other)));
            return Ok(texts(ephemerals.iter().map(String::as_str)));
        }
        let tells_absence = !(*watches && opcode == opcode::EXISTS) && self.sees_absence(who, path);
        who.authorize(path, false).map_err(|denied| if tells_absence { NO_NODE } else { denied })?;
        let Op { data, acl, .. } =
            &self.find(who, path, if opcode == opcode::GET_ACL { READ | ADMIN } else { READ })?.content;
        let render = |(permissions, scheme, id): &Grant| match id.split_once(':') {
            Some((user, _)) if !who.is_listed(acl, ADMIN) => (*permissions, *scheme, format!("{user}:x")),
            _ => (*permissions, *scheme, id.clone()),
        };
        let first = match opcode {
            opcode::GET_DATA => vec![Field::Text(data.clone())],
            opcode::GET_CHILDREN => return Ok(texts(self.children(path))),
            opcode::GET_CHILDREN_WITH_STAT => texts(self.children(path)),
            opcode::GET_ACL => grants(&Vec::from_iter(acl.iter().map(render))),
            opcode::COUNT_DESCENDANTS => {
                return Ok(vec![Field::Int(
                    self.nodes.keys().filter(|ephemerals| ephemerals.starts_with(&format!("{path}/"))).count() as i32,
                )]);
            }
            _ => Vec::new(),
        };
        Ok([first, self.stat(path)].concat())
    }

    /// Whether a node is missing, and a client may list its closest ancestor.
    fn sees_absence(&self, who: &RequestSender, path: &str) -> bool {
        let mut ancestors = std::iter::successors(Some(path), |path| Some(path.rsplit_once('/')?.0));
        ancestors.find(|ancestor| self.nodes.contains_key(*ancestor)).is_some_and(|ancestor| {
            ancestor != path
                && who
                    .authorize(if ancestor.is_empty() { "/" } else { ancestor }, false)
                    .and(self.find(who, ancestor, READ))
                    .is_ok()
        })
    }

    /// The reply to a `multiRead`, which sets no watches.
    pub fn read_all(&self, who: &RequestSender, reads: &[Read]) -> Vec<Field> {
        let part =
            |read: &Read| self.read(who, &Read { watches: false, ..read.clone() }).map(|it| (read.opcode, 0, it));
        multi(reads.iter().map(|read| part(read).unwrap_or_else(failed)))
    }

    /// Executes a write with this zxid. Returns the next tree if it succeeds, and the reply.
    pub fn transact(&self, who: &RequestSender, request: &Request, zxid: i64) -> (Option<ZnodeTree>, Outcome) {
        let (mut tree, ops) = (self.successor(), request.ops());
        let mut results = Vec::from_iter(ops.iter().map(|op| tree.write(who, op, zxid)));
        let failure = results.iter().position(Result::is_err);
        let part = |(position, (op, result)): (usize, (&Op, &Outcome))| match (failure, result) {
            (None, Ok(fields)) => (op.opcode.min(opcode::CREATE_WITH_STAT), 0, fields.clone()),
            _ if Some(position) > failure => failed(NOT_TRIED),
            _ => failed(result.as_ref().err().copied().unwrap_or(0)),
        };
        let reply = match request {
            Request::Multi(_) => Ok(multi(ops.iter().zip(&results).enumerate().map(part))),
            _ => results.remove(0),
        };
        (failure.is_none().then_some(tree), reply)
    }

    fn write(&mut self, who: &RequestSender, op: &Op, zxid: i64) -> Outcome {
        let (path, acl) = (&*op.path, who.admit(op)?);
        let wanted = match op.opcode {
            opcode::DELETE | opcode::CHECK => READ,
            opcode::SET_DATA => WRITE,
            opcode::SET_ACL => ADMIN,
            _ => return self.create(who, Op { acl, ..op.clone() }, zxid),
        };
        require(is_valid(path), BAD_ARGUMENTS)?;
        let old = match op.opcode {
            opcode::DELETE => self.find(who, split(path).0, DELETE).and(self.nodes.get(path).ok_or(NO_NODE))?,
            _ => self.find(who, path, wanted)?,
        };
        let mut node = old.clone();
        require([-1, if wanted == ADMIN { old.aversion } else { old.version }].contains(&op.version), BAD_VERSION)?;
        match op.opcode {
            opcode::SET_DATA => {
                (node.content.data, node.version, node.mzxid) = (op.data.clone(), old.version + 1, zxid);
                self.events.push(Event { kind: CHANGED, path: path.into(), acl: node.content.acl.clone(), zxid });
            }
            opcode::SET_ACL => (node.content.acl, node.aversion) = (acl, old.aversion + 1),
            opcode::CHECK => return Ok(Vec::new()),
            _ => {
                require(self.children(path).count() == 0, NOT_EMPTY)?;
                self.remove(path, zxid);
                return Ok(Vec::new());
            }
        }
        self.nodes.insert(path.into(), node);
        Ok(self.stat(path))
    }

    fn create(&mut self, who: &RequestSender, op: Op, zxid: i64) -> Outcome {
        require(is_valid(split(&op.path).0), BAD_ARGUMENTS)?;
        let parent = self.find(who, split(&op.path).0, CREATE)?;
        let path =
            if SEQUENTIAL.contains(&op.flags) { format!("{}{:010}", op.path, parent.created) } else { op.path.clone() };
        require(is_valid(&path), BAD_ARGUMENTS)?;
        require(!self.nodes.contains_key(&path), NODE_EXISTS)?;
        require(parent.owner == 0, NO_CHILDREN_FOR_EPHEMERALS)?;
        let owner = if [1, 3].contains(&op.flags) { who.session } else { 0 };
        let has_stat = op.opcode != opcode::CREATE;
        self.announce(CREATED, &path, op.acl.clone(), zxid);
        self.nodes.insert(
            path.clone(),
            Node { content: op, czxid: zxid, mzxid: zxid, pzxid: zxid, owner, ..Node::default() },
        );
        Ok([vec![text(&path)], if has_stat { self.stat(&path) } else { Vec::new() }].concat())
    }

    pub fn remove(&mut self, path: &str, zxid: i64) {
        let node = self.nodes.remove(path).expect("it exists");
        self.announce(DELETED, path, node.content.acl, zxid);
    }

    /// A node was created or deleted, which also changes its parent.
    fn announce(&mut self, kind: i32, path: &str, acl: Vec<Grant>, zxid: i64) {
        let parent = self.nodes.get_mut(split(path).0).expect("a node has a parent");
        (parent.cversion, parent.pzxid) = (parent.cversion + 1, zxid);
        parent.created += u32::from(kind == CREATED);
        let of_parent = Event { kind: CHILDREN, path: split(path).0.into(), acl: parent.content.acl.clone(), zxid };
        self.events.extend([Event { kind, path: path.into(), acl, zxid }, of_parent]);
    }

    /// The ephemeral nodes of some sessions.
    pub fn owned_by(&self, is_wanted: impl Fn(i64) -> bool) -> Vec<String> {
        let owned = self.nodes.iter().filter(|(_, node)| node.owner != 0 && is_wanted(node.owner));
        owned.map(|(path, _)| path.clone()).collect()
    }

    /// The nodes that the leader will delete soon.
    pub fn reapable(&self) -> impl Iterator<Item = &String> {
        let is_due = |node: &Node| match node.content.flags {
            CONTAINER => node.created > 0,
            flags => WITH_TTL.contains(&flags) && node.content.ttl == 1,
        };
        let due = self.nodes.iter().filter(move |(_, node)| is_due(node)).map(|(path, _)| path);
        due.filter(|path| self.children(path).count() == 0)
    }
}
