//! ZooKeeper's protocol (Z1 to Z3). Three sessions take turns at a tree that nobody else uses, and move between servers.
//!
//! An *episode* has its own tree. It ends when an outcome is unknown, so this model also runs under faults.

mod display;
mod lease;
pub mod limits;
mod session;
mod tree;

use std::net::SocketAddr;
use std::time::Duration;

use quorate_node::zookeeper::client::Reply;
use quorate_node::zookeeper::wire::opcode;

use self::session::{ANY, ON_CHILDREN, ON_DATA, PERSISTENT, RECURSIVE, Session, explains};
use self::tree::Field::{self, Flag, Int, Long};
use self::tree::{CONTAINER, EVERYWHERE, Grant, INVALID_ID, NO_NODE, Node, Op, Tree, WITH_TTL, Who, grants, text};
use super::{Checked, Serial};
use crate::choose::Choose;
use crate::violation::Violation;

/// `zookeeper.reap_interval`
pub const REAP_INTERVAL: Duration = Duration::from_millis(500);
pub const EPISODES: usize = 6;
const STEPS: usize = 250;
/// A session that is silent for longer sends the next request.
const IDLE: Duration = Duration::from_millis(500);
const NO_WATCHER: i32 = -121;
const QUOTA_EXCEEDED: i32 = -125;
/// Each with its digest.
const USERS: [(&str, &str); 2] =
    [("alice:pw", "alice:V55/p2T0OpjQ+low3NVAH4aLvm0="), ("bob:pw", "bob:ikIaKsbtGweaHnb/jKn7OHqbunM=")];
const RULES: &str = r#"znode_prefix "/w" { policy = "write" }
znode_prefix "/r" { policy = "read" }"#;

/// Why an episode ends early.
enum End {
    Broken,
    Wrong(String),
}

struct Episode<'a> {
    s: &'a Serial,
    servers: &'a [SocketAddr],
    roots: [String; 3],
    tree: Tree,
    sessions: Vec<Session>,
    /// The session that is away, and the tree when it left.
    away: Option<(usize, Tree)>,
}

impl Serial {
    /// Plays one episode of ZooKeeper's protocol at these servers.
    ///
    /// # Errors
    /// The reply that the model does not explain.
    pub async fn use_znodes(&mut self, servers: &[SocketAddr]) -> Checked {
        if self.setup.management.is_some() && self.znode_token.is_none() {
            self.znode_token = self.create_token(RULES.into()).await.ok();
        }
        let roots = ["w", "r", "d"].map(|rights| format!("/{rights}{:x}", self.below(1 << 48)));
        let mut episode = Episode { s: self, servers, roots, tree: Tree::default(), sessions: Vec::new(), away: None };
        let (outcome, now) = (Box::pin(episode.play()).await, self.world.clock.now());
        let is_in_doubt = episode.sessions.iter().any(|session| session.is_in_doubt(now));
        // A restore can have taken the token of the second session.
        if episode.sessions.len() == 1 && outcome.is_err() {
            self.znode_token = None;
        }
        match outcome {
            Err(End::Wrong(why)) if self.setup.alone || !is_in_doubt => Err(why),
            Err(End::Broken) if self.setup.alone => Err("Z1: a connection breaks without a fault".into()),
            _ => Ok(()),
        }
    }
}

fn open() -> Vec<Grant> {
    vec![(31, "world", "anyone".into())]
}

impl Episode<'_> {
    async fn play(&mut self) -> Result<(), End> {
        let mut root = Node::default();
        root.content.acl = open();
        self.tree.nodes.insert(String::new(), root);
        for place in 0..3 {
            let session = self.open(place).await?;
            self.sessions.push(session);
        }
        for path in self.roots.clone() {
            self.write(0, vec![Op { opcode: opcode::CREATE_WITH_STAT, path, acl: open(), ..Op::default() }]).await?;
        }
        for _ in 0..STEPS {
            let now = self.s.world.clock.now();
            let idle = self.sessions.iter().position(|session| now.since(session.sent) > IDLE);
            self.step(idle.unwrap_or(self.s.below(3) as usize)).await?;
            if self.tree.reapable().is_some() {
                break;
            }
        }
        self.finish().await
    }

    /// The first session has the token with all rights.
    async fn open(&mut self, place: usize) -> Result<Session, End> {
        let (s, has_access) = (self.s, self.s.setup.management.is_some());
        let mut who =
            Who { is_limited: has_access && place > 0, is_superuser: has_access && place == 0, ..Who::default() };
        let token =
            if who.is_limited { Some(s.znode_token.as_ref().ok_or(End::Broken)?) } else { s.setup.management.as_ref() };
        let mut secrets = Vec::from_iter(token.map(|secret| format!("quorate:{secret}")));
        who.digests.clone_from(&secrets);
        for (secret, digest) in USERS.into_iter().filter(|_| s.chance(40)) {
            secrets.push(secret.into());
            who.digests.push(digest.into());
        }
        let mut session = Session::new(who, secrets, s.world.clock.now());
        if session.connect(&s.world, s.pick(self.servers)).await? { Ok(session) } else { Err(End::Broken) }
    }

    fn path(&self) -> String {
        let (s, known) = (self.s, Vec::from_iter(self.tree.nodes.keys().filter(|path| !path.is_empty())));
        match s.below(20) {
            0..9 if !known.is_empty() => s.pick(&known).clone(),
            9 => self.roots[0].clone() + s.pick(&["/.", "/a/", "/\u{1}", "/a//b"]),
            _ => {
                self.roots[s.pick(&[0, 0, 0, 0, 1, 2])].clone() + s.pick(&["/a", "/a", "/ab", "/a/x", "/a/y", "/a/x/z"])
            }
        }
    }

    fn operation(&self) -> Op {
        let s = self.s;
        let grant = || {
            let known =
                [("world", "anyone"), ("digest", USERS[0].1), ("auth", ""), ("ip", EVERYWHERE), ("ip", "203.0.113.7")];
            let invalid = (s.pick(&["world", "digest", "ip", "x509", "other"]), INVALID_ID);
            let (scheme, id) = if s.chance(8) { invalid } else { s.pick(&known) };
            (s.pick(&[31, 31, 1, 16, 15, 30, 29, 27, 23]), scheme, id.into())
        };
        let acl = if s.chance(60) { open() } else { (0..s.pick(&[0, 1, 1, 2, 2, 2, 3, 3])).map(|_| grant()).collect() };
        let flags =
            if s.chance(8) { s.pick(&[CONTAINER, CONTAINER, 5, 6]) } else { s.pick(&[0, 0, 0, 0, 0, 1, 1, 2, 3]) };
        let create = match flags {
            CONTAINER => opcode::CREATE_CONTAINER,
            _ if WITH_TTL.contains(&flags) => opcode::CREATE_WITH_TTL,
            _ => opcode::CREATE_WITH_STAT,
        };
        let (delete, set) = (opcode::DELETE, opcode::SET_DATA);
        let (opcode, path) = (
            s.pick(&[create, create, create, create, delete, delete, set, set, opcode::SET_ACL, opcode::CHECK]),
            self.path(),
        );
        // The roots stay as they are.
        let opcode = if self.roots.contains(&path) { s.pick(&[set, opcode::CHECK]) } else { opcode };
        let version = self.tree.nodes.get(&path).map_or(0, |node| s.pick(&[node.version, node.aversion]));
        let (version, data) =
            (s.pick(&[-1, -1, version, version, version + 1]), s.pick(&[None, Some(""), Some("data")]));
        Op { opcode, path, data, acl, version, flags, ttl: s.pick(&[1, 3_600_000, 3_600_000, 3_600_000]) }
    }

    async fn step(&mut self, at: usize) -> Result<(), End> {
        let (s, path) = (self.s, self.path());
        if let Some((_, then)) = self.away.take_if(|(away, _)| *away == at) {
            return self.come_back(at, &then).await;
        }
        if s.setup.alone && s.chance(50) {
            self.sessions[at].await_events(&s.world).await?;
        }
        match s.below(100) {
            0..35 => self.write(at, vec![self.operation()]).await,
            35..47 => self.write(at, (0..s.pick(&[2, 2, 3])).map(|_| self.operation()).collect()).await,
            47..80 => self.read(at, &path).await,
            80..94 => self.change_watches(at, path).await,
            94..98 if self.away.is_none() => {
                self.sync(at).await?;
                (self.sessions[at].connection, self.away) = (None, Some((at, self.tree.clone())));
                Ok(())
            }
            _ => {
                self.close(at).await?;
                self.sessions[at] = self.open(at).await?;
                Ok(())
            }
        }
    }

    async fn call(&mut self, at: usize, opcode: i32, fields: &[Field]) -> Result<Reply, End> {
        let reply = self.sessions[at].call(&self.s.world, opcode, fields).await?;
        // Another client has filled the quota.
        let is_full =
            reply.error == QUOTA_EXCEEDED || reply.body.windows(4).any(|it| it == QUOTA_EXCEEDED.to_be_bytes());
        if is_full && !self.s.setup.alone { Err(End::Broken) } else { Ok(reply) }
    }

    fn fire_watches(&mut self) {
        for event in std::mem::take(&mut self.tree.events) {
            self.sessions.iter_mut().filter(|own| own.connection.is_some()).for_each(|own| own.fire(&event));
        }
    }

    /// Compares a reply and the events before it with the model.
    fn judge(&mut self, at: usize, request: &str, expected: Result<Vec<Field>, i32>, reply: &Reply) -> Result<(), End> {
        self.fire_watches();
        let session = &mut self.sessions[at];
        if !explains(&expected, reply) {
            let violation = Violation::new("Z1", "a request gets the wrong reply")
                .exchange(request, display::expected(&expected), display::actual(&expected, reply))
                .with("session", format!("{:#x} with the digests {:?}", session.who.session, session.who.digests));
            return Err(End::Wrong(violation.to_string()));
        }
        session.compare_events()
    }

    /// One operation, or a multi.
    async fn write(&mut self, at: usize, ops: Vec<Op>) -> Result<(), End> {
        let header = |opcode: i32, error: i32| vec![Int(opcode), Flag(false), Int(error)];
        let (end, newest) = (vec![Int(-1), Flag(true), Int(-1)], self.sessions.iter().map(|own| own.zxid).max());
        let parts = ops.iter().flat_map(|op| [header(op.opcode, -1), fields(op)].concat());
        let reply = match &ops[..] {
            [op] => self.call(at, op.opcode, &fields(op)).await?,
            _ => self.call(at, opcode::MULTI, &[parts.collect(), end.clone()].concat()).await?,
        };
        let (mut tree, who) = (self.tree.clone(), &self.sessions[at].who);
        let results = Vec::from_iter(ops.iter().map(|op| tree.write(who, op, reply.zxid.cast_signed())));
        let request = Vec::from_iter(ops.iter().map(|op| display::request(op.opcode, &fields(op)))).join(", ");
        let failed = results.iter().position(Result::is_err);
        if failed.is_none() {
            if ops.iter().any(|op| op.opcode != opcode::CHECK) && Some(reply.zxid) <= newest {
                return Err(End::Wrong(format!("Z1: {request} takes no zxid above {}", newest.unwrap_or(0))));
            }
            self.tree = tree;
        }
        let part = |(place, (op, result)): (usize, (&Op, &Result<Vec<Field>, i32>))| match (failed, result) {
            (None, Ok(fields)) if op.opcode > opcode::CREATE_WITH_STAT => {
                [header(opcode::CREATE_WITH_STAT, 0), fields.clone()].concat()
            }
            (None, Ok(fields)) => [header(op.opcode, 0), fields.clone()].concat(),
            _ => {
                let error = if Some(place) > failed { -2 } else { result.as_ref().err().copied().unwrap_or(0) };
                [header(-1, error), vec![Int(error)]].concat()
            }
        };
        let multi = ops.iter().zip(&results).enumerate().flat_map(part).chain(end).collect();
        self.judge(at, &request, if ops.len() == 1 { results[0].clone() } else { Ok(multi) }, &reply)
    }

    async fn read(&mut self, at: usize, path: &str) -> Result<(), End> {
        let watched = [opcode::EXISTS, opcode::GET_DATA, opcode::GET_CHILDREN_WITH_STAT];
        let others = [opcode::GET_ACL, opcode::COUNT_DESCENDANTS, opcode::GET_EPHEMERALS];
        let (can_watch, watches) = (self.s.chance(70), self.s.chance(60));
        let opcode = self.s.pick(if can_watch { &watched } else { &others });
        let reply = self.call(at, opcode, &[text(path), Flag(watches)][..1 + usize::from(can_watch)]).await?;
        let expected = self.tree.read(&self.sessions[at].who, opcode, path);
        if can_watch
            && watches
            && expected.as_ref().err().is_none_or(|code| (opcode, *code) == (opcode::EXISTS, NO_NODE))
        {
            self.sessions[at].watches.insert((path.into(), if opcode == watched[2] { ON_CHILDREN } else { ON_DATA }));
        }
        self.judge(at, &display::request(opcode, &[text(path)]), expected, &reply)
    }

    /// Afterwards the server of the session has all writes.
    async fn sync(&mut self, at: usize) -> Result<(), End> {
        let reply = self.call(at, opcode::SYNC, &[text("/")]).await?;
        self.judge(at, "sync", Ok(vec![text("/")]), &reply)
    }

    async fn change_watches(&mut self, at: usize, path: String) -> Result<(), End> {
        self.sync(at).await?;
        let (s, Session { who, watches, .. }) = (self.s, &mut self.sessions[at]);
        let (opcode, kind) =
            (s.pick(&[opcode::ADD_WATCH, opcode::CHECK_WATCHES, opcode::REMOVE_WATCHES]), 1 + s.below(5) as i32);
        let (fields, expected) = if opcode == opcode::ADD_WATCH {
            let (kind, allowed) = (s.pick(&[PERSISTENT, RECURSIVE]), who.authorize(&path, false));
            watches.extend(allowed.map(|()| (path.clone(), kind)));
            ([text(&path), Int(kind - PERSISTENT)], allowed.map(|()| vec![Int(0)]))
        } else {
            let path =
                watches.iter().nth(s.below(watches.len() as u64 + 1) as usize).map_or(path, |(own, _)| own.clone());
            let is_named = |(own, watch): &(String, i32)| *own == path && [ANY, *watch].contains(&kind);
            let expected = if watches.iter().any(is_named) { Ok(Vec::new()) } else { Err(NO_WATCHER) };
            watches.retain(|watch| opcode == opcode::CHECK_WATCHES || !is_named(watch));
            ([text(&path), Int(kind)], expected)
        };
        let reply = self.call(at, opcode, &fields).await?;
        self.judge(at, &display::request(opcode, &fields), expected, &reply)
    }

    /// Nobody resumes a session with a wrong password, or with a zxid that no server has.
    async fn come_back(&mut self, at: usize, then: &Tree) -> Result<(), End> {
        let (s, session) = (self.s, &mut self.sessions[at]);
        let mut stranger = Session::new(Who::default(), Vec::new(), session.sent);
        stranger.hello = session.hello.clone();
        match s.below(4) {
            0 => stranger.hello.password[0] ^= 1,
            1 => stranger.zxid = 1 << 62,
            2 => (stranger.hello.session, stranger.zxid) = (0, 1 << 62),
            _ => stranger.hello.session ^= 1,
        }
        if stranger.connect(&s.world, s.pick(self.servers)).await? {
            return Err(End::Wrong(format!("Z3: a stranger gets a session with the zxid {}", stranger.zxid)));
        }
        let fields = session.resume(then, &self.tree);
        if !session.connect(&s.world, s.pick(self.servers)).await? {
            return Err(End::Broken);
        }
        self.call(at, opcode::SET_ALL_WATCHES, &fields).await?;
        self.sync(at).await
    }

    async fn close(&mut self, at: usize) -> Result<(), End> {
        let zxid = self.call(at, opcode::CLOSE_SESSION, &[]).await?.zxid.cast_signed();
        self.sessions[at].connection = None;
        self.tree.owned_by(self.sessions[at].who.session).iter().for_each(|path| self.tree.remove(path, zxid));
        self.fire_watches();
        Ok(())
    }

    /// All sessions end. Then the leader deletes the containers that are empty and the nodes whose TTL is over.
    async fn finish(&mut self) -> Result<(), End> {
        let paths = Vec::from_iter(self.tree.nodes.keys().skip(1).cloned());
        for at in 0..self.sessions.len() {
            if self.sessions[at].connection.is_none() {
                self.sessions[at].connect(&self.s.world, self.servers[0]).await?;
            }
            self.close(at).await?;
        }
        if !self.s.setup.alone {
            return Ok(());
        }
        while let Some(path) = self.tree.reapable() {
            self.tree.remove(&path, 0);
        }
        self.s.world.sleep(REAP_INTERVAL * 5).await;
        self.sessions = vec![self.open(0).await?];
        for path in paths {
            let exists = self.call(0, opcode::EXISTS, &[text(&path), Flag(false)]).await?.error != NO_NODE;
            if exists != self.tree.nodes.contains_key(&path) {
                return Err(End::Wrong(format!("Z3: whether {path} exists after all sessions have ended: {exists}")));
            }
        }
        self.call(0, opcode::CLOSE_SESSION, &[]).await.map(drop)
    }
}

fn fields(op: &Op) -> Vec<Field> {
    let data = Field::Text(op.data.map(String::from));
    let rest = match op.opcode {
        opcode::DELETE | opcode::CHECK => vec![Int(op.version)],
        opcode::SET_DATA => vec![data, Int(op.version)],
        opcode::SET_ACL => [grants(&op.acl), vec![Int(op.version)]].concat(),
        opcode::CREATE_WITH_TTL => [vec![data], grants(&op.acl), vec![Int(op.flags), Long(op.ttl)]].concat(),
        _ => [vec![data], grants(&op.acl), vec![Int(op.flags)]].concat(),
    };
    [vec![text(&op.path)], rest].concat()
}
