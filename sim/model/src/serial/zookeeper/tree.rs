//! A tree of znodes, with ZooKeeper's errors in the order of its checks (docs/guides/zookeeper.md).

use std::collections::BTreeMap;

use quorate_node::zookeeper::wire::opcode;

pub const BAD_ARGUMENTS: i32 = -8;
pub const NO_NODE: i32 = -101;
pub const NO_AUTH: i32 = -102;
const BAD_VERSION: i32 = -103;
const NO_CHILDREN_FOR_EPHEMERALS: i32 = -108;
const NODE_EXISTS: i32 = -110;
const NOT_EMPTY: i32 = -111;
pub const INVALID_ACL: i32 = -114;

pub const READ: i32 = 1;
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

/// It contains the address of every client.
pub const EVERYWHERE: &str = "0.0.0.0/0";
/// It makes an access list invalid.
pub const INVALID_ID: &str = "invalid";

/// Permissions, scheme and id.
pub type Grant = (i32, &'static str, String);
/// Its type, its path, and who may hear of it.
pub type Event = (i32, String, Vec<Grant>, i64);

/// A field of a request or of a reply.
#[derive(Debug, Clone)]
pub enum Field {
    Int(i32),
    Long(i64),
    /// Any number.
    Time,
    Flag(bool),
    Text(Option<String>),
}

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

/// A request for a node. Each opcode uses some of the fields.
#[derive(Debug, Clone, Default)]
pub struct Op {
    pub opcode: i32,
    pub path: String,
    pub data: Option<&'static str>,
    pub acl: Vec<Grant>,
    pub version: i32,
    pub flags: i32,
    /// In milliseconds. Only 1 ends within a run.
    pub ttl: i64,
}

#[derive(Debug, Clone, Default)]
pub struct Node {
    /// What its creation has asked for, with the data and the access list of today.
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
#[derive(Debug, Clone, Default)]
pub struct Who {
    pub session: i64,
    pub digests: Vec<String>,
    /// Whether its token may write only below `/w`, and read only there and below `/r`.
    pub is_limited: bool,
    pub is_superuser: bool,
}

impl Who {
    pub fn authorize(&self, path: &str, writes: bool) -> Result<(), i32> {
        require(!self.is_limited || path.starts_with("/w") || !writes && path.starts_with("/r"), NO_AUTH)
    }

    pub fn is_listed(&self, acl: &[Grant], wanted: i32) -> bool {
        let is_own = |id: &String| ["anyone", EVERYWHERE].contains(&&**id) || self.digests.contains(id);
        self.is_superuser || acl.iter().any(|(permissions, _, id)| permissions & wanted != 0 && is_own(id))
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

#[derive(Debug, Clone, Default)]
pub struct Tree {
    pub nodes: BTreeMap<String, Node>,
    /// Those that no watch has seen yet.
    pub events: Vec<Event>,
}

impl Tree {
    fn children(&self, path: &str) -> impl Iterator<Item = &str> {
        self.nodes.keys().map(|own| split(own)).filter(move |(parent, _)| *parent == path).map(|(_, name)| name)
    }

    fn stat(&self, path: &str) -> Vec<Field> {
        use Field::{Int, Long, Time};
        let node = &self.nodes[path];
        let (length, children) = (node.content.data.map_or(0, str::len), self.children(path).count());
        let versions = [node.version, node.cversion, node.aversion].map(Int);
        let rest = [Long(node.owner), Int(length as i32), Int(children as i32), Long(node.pzxid)];
        [&[Long(node.czxid), Long(node.mzxid), Time, Time][..], &versions, &rest].concat()
    }

    fn find(&self, who: &Who, path: &str, wanted: i32) -> Result<&Node, i32> {
        let node = self.nodes.get(path).ok_or(NO_NODE)?;
        require(who.is_listed(&node.content.acl, wanted), NO_AUTH).map(|()| node)
    }

    pub fn read(&self, who: &Who, opcode: i32, path: &str) -> Result<Vec<Field>, i32> {
        if opcode == opcode::GET_EPHEMERALS {
            let mut own = Vec::from_iter(self.owned_by(who.session).into_iter().filter(|own| own.starts_with(path)));
            own.sort_by(|one, other| split(one).cmp(&split(other)));
            return Ok(texts(own.iter().map(String::as_str)));
        }
        who.authorize(path, false)?;
        let Op { data, acl, .. } =
            &self.find(who, path, if opcode == opcode::GET_ACL { READ | ADMIN } else { READ })?.content;
        let shown = |(permissions, scheme, id): &Grant| match id.split_once(':') {
            Some((user, _)) if !who.is_listed(acl, ADMIN) => (*permissions, *scheme, format!("{user}:x")),
            _ => (*permissions, *scheme, id.clone()),
        };
        let first = match opcode {
            opcode::GET_DATA => vec![Field::Text(data.map(String::from))],
            opcode::GET_CHILDREN_WITH_STAT => texts(self.children(path)),
            opcode::GET_ACL => grants(&Vec::from_iter(acl.iter().map(shown))),
            opcode::COUNT_DESCENDANTS => {
                return Ok(vec![Field::Int(
                    self.nodes.keys().filter(|own| own.starts_with(&format!("{path}/"))).count() as i32,
                )]);
            }
            _ => Vec::new(),
        };
        Ok([first, self.stat(path)].concat())
    }

    /// Executes an operation of the write with this zxid. After an error, the caller must undo the write.
    pub fn write(&mut self, who: &Who, op: &Op, zxid: i64) -> Result<Vec<Field>, i32> {
        let (path, has_acl) = (&*op.path, ![opcode::DELETE, opcode::SET_DATA, opcode::CHECK].contains(&op.opcode));
        let acl = if has_acl { who.resolve(&op.acl)? } else { Vec::new() };
        who.authorize(path, op.opcode != opcode::CHECK)?;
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
                (node.content.data, node.version, node.mzxid) = (op.data, old.version + 1, zxid);
                self.events.push((CHANGED, path.into(), node.content.acl.clone(), zxid));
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

    fn create(&mut self, who: &Who, op: Op, zxid: i64) -> Result<Vec<Field>, i32> {
        require(is_valid(split(&op.path).0), BAD_ARGUMENTS)?;
        let parent = self.find(who, split(&op.path).0, CREATE)?;
        let path =
            if [2, 3, 6].contains(&op.flags) { format!("{}{:010}", op.path, parent.created) } else { op.path.clone() };
        require(is_valid(&path), BAD_ARGUMENTS)?;
        require(!self.nodes.contains_key(&path), NODE_EXISTS)?;
        require(parent.owner == 0, NO_CHILDREN_FOR_EPHEMERALS)?;
        let owner = if [1, 3].contains(&op.flags) { who.session } else { 0 };
        self.announce(CREATED, &path, op.acl.clone(), zxid);
        self.nodes.insert(
            path.clone(),
            Node { content: op, czxid: zxid, mzxid: zxid, pzxid: zxid, owner, ..Node::default() },
        );
        Ok([vec![text(&path)], self.stat(&path)].concat())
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
        let of_parent = (CHILDREN, split(path).0.into(), parent.content.acl.clone(), zxid);
        self.events.extend([(kind, path.into(), acl, zxid), of_parent]);
    }

    pub fn owned_by(&self, session: i64) -> Vec<String> {
        self.nodes.iter().filter(|(_, node)| node.owner == session).map(|(path, _)| path.clone()).collect()
    }

    /// A node that the leader will delete soon.
    pub fn reapable(&self) -> Option<String> {
        let is_due = |node: &Node| match node.content.flags {
            CONTAINER => node.created > 0,
            flags => WITH_TTL.contains(&flags) && node.content.ttl == 1,
        };
        self.nodes
            .iter()
            .find(|(path, node)| is_due(node) && self.children(path).count() == 0)
            .map(|(path, _)| path.clone())
    }
}
