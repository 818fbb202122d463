//! Checks the connections of ZooKeeper's protocol (Z1 to Z3).
//!
//! The log gives the order of the successful writes, so [`Replay`] knows the tree at each zxid. Each reply names a zxid.
//! [`Follower`] goes through the frames of one connection, and requires that:
//!
//! - replies come in the order of the requests, and their zxids never fall or lag behind the time of their request;
//! - a successful write is in the log, and any other reply is that of the tree at its zxid;
//! - before each reply come the events of the connection's watches up to its zxid, and no others.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_node::zookeeper::client::ReplyFrame;
use quorate_node::zookeeper::wire::{EVENT, opcode};

use super::{Checker, quotas};
use crate::history::Instant;
use crate::log::{Event, ZnodeWrite};
use crate::model::Model;
use crate::obligations::{self, Origin};
use crate::violation::Violation;
use crate::zookeeper::tree::{self, AUTH_FAILED, NO_NODE, NO_WATCHER, QUOTA_EXCEEDED, RequestSender, ZnodeTree};
use crate::zookeeper::watches::{ON_CHILDREN, ON_DATA, Resumed, Watches};
use crate::zookeeper::wire::{Field, Outcome, explains, text};
use crate::zookeeper::{self, REAP_INTERVAL, Request, SessionConnection};

/// Without a fault, an event takes no longer from the commit to a client that listens.
const EVENT_DELAY: Duration = Duration::from_millis(400);

type CheckResult<T = ()> = Result<T, Violation>;

/// What the log has done to the tree.
struct Replay {
    /// Each tree from its zxid on, with the events of that zxid, and the time.
    trees: Vec<(i64, ZnodeTree, Duration)>,
    /// The zxid and the reply of each successful write, by the numbers of its visit and its request.
    executed: BTreeMap<(usize, usize), (i64, Outcome)>,
    /// For each visit, its first request that the log has not passed yet.
    cursors: Vec<usize>,
}

impl Replay {
    fn newest(&self) -> &ZnodeTree {
        &self.trees[self.trees.len() - 1].1
    }

    fn at(&self, zxid: i64) -> &ZnodeTree {
        &self.trees[self.trees.partition_point(|(tree_zxid, ..)| *tree_zxid <= zxid) - 1].1
    }

    /// The changes after one zxid, and up to another.
    fn between(&self, after: i64, last: i64) -> &[(i64, ZnodeTree, Duration)] {
        let index = |zxid| self.trees.partition_point(|(tree_zxid, ..)| *tree_zxid <= zxid);
        &self.trees[index(after)..index(last.max(after))]
    }

    fn remove(&mut self, from: &ZnodeTree, paths: &[String], (zxid, at): (i64, Duration)) {
        let mut tree = from.successor();
        paths.iter().for_each(|path| tree.remove(path, zxid));
        self.trees.push((zxid, tree, at));
    }
}

impl Checker<'_> {
    pub(super) fn check_zookeeper(&mut self) {
        let checked = self.replay_znodes().map(|replay| {
            let visits = 0..self.record.visits.len();
            Vec::from_iter(visits.filter_map(|number| Follower::new(self, &replay, number).evaluate().err()))
        });
        self.verdict.violations.extend(checked.unwrap_or_else(|violation| vec![violation]));
    }

    fn who(&self, visit: &SessionConnection, model: &Model) -> RequestSender {
        let digests = visit.login.secrets().map(|(_, digest)| digest).collect();
        RequestSender {
            session: visit.session,
            digests,
            permissions: visit.login.token.as_ref().map(|it| model.permissions_of(it)),
        }
    }

    fn replay_znodes(&self) -> CheckResult<Replay> {
        let (trees, cursors) = (vec![(0, ZnodeTree::new(), Duration::ZERO)], vec![0; self.record.visits.len()]);
        let mut replay = Replay { trees, executed: BTreeMap::new(), cursors };
        let mut due: BTreeMap<String, Duration> = BTreeMap::new();
        for (position, pair) in self.moments.windows(2).enumerate() {
            let (before, entry) = (&pair[0].entry, &pair[1].entry);
            let (changes, now) = (replay.trees.len(), (entry.zxid, entry.at));
            if let Some((path, _)) = due.iter().find(|(_, since)| entry.at > **since + REAP_INTERVAL * 5) {
                return Err(Violation::new("Z1", format!("the leader does not delete {path}")).at(entry.at));
            }
            for write in &entry.znode_writes {
                self.execute_znodes(&mut replay, write, position).map_err(|violation| violation.at(entry.at))?;
            }
            for (path, zxid) in &entry.reaped {
                let tree = replay.newest().clone();
                if !tree.reapable().any(|reapable| reapable == path) {
                    return Err(Violation::new("Z1", format!("the leader deletes {path} too early")).at(entry.at));
                }
                replay.remove(&tree, std::slice::from_ref(path), (*zxid, entry.at));
            }
            if let Event::Restored(crate::log::Restore { entries, .. }) = entry.event {
                let backup = replay.at(self.moments[entries].entry.zxid).clone();
                replay.remove(&backup, &backup.owned_by(|_| true), now);
            } else if before.zookeeper_sessions != entry.zookeeper_sessions {
                let orphans = replay.newest().owned_by(|owner| !entry.zookeeper_sessions.contains(&owner));
                if !orphans.is_empty() {
                    replay.remove(&replay.newest().clone(), &orphans, now);
                }
            }
            if self.setup.alone && replay.trees.len() > changes {
                let since = |path: &String| (path.clone(), due.get(path).copied().unwrap_or(entry.at));
                let renewed = |path: &&String| replay.newest().nodes[*path].mzxid > before.zxid;
                due = replay.newest().reapable().filter(|path| !renewed(path)).map(since).collect();
            }
        }
        Ok(replay)
    }

    /// Finds the request of a write in the entry after this moment. A server refuses some requests before the log.
    fn execute_znodes(&self, replay: &mut Replay, write: &ZnodeWrite, position: usize) -> CheckResult {
        let visits = &self.record.visits;
        let wrong = |sentence| Violation::new("Z1", sentence).with("write", write.targets.join(", "));
        let is_sender =
            |visit: &SessionConnection| (visit.session, visit.generation) == (write.session, write.generation);
        let number = visits.iter().position(is_sender).ok_or_else(|| wrong("no connection has sent a write"))?;
        let (visit, who) = (&visits[number], self.who(&visits[number], &self.moments[position].model));
        let is_same = |index: &usize| {
            let (ops, reply) = (visit.requests[*index].1.ops(), visit.reply(*index));
            ops.iter().map(tree::target).eq(write.targets.iter().cloned())
                && ops.iter().all(|op| who.admit(op).is_ok())
                && reply.is_none_or(|reply| is_success(&visit.requests[*index].1, reply) == write.is_success)
        };
        let found = (replay.cursors[number]..visit.requests.len()).find(is_same);
        replay.cursors[number] = found.map_or(replay.cursors[number], |index| index + 1);
        if !write.is_success {
            return Ok(());
        }
        let index = found.ok_or_else(|| wrong("a write is executed twice, out of order, or without permission"))?;
        let request = &visit.requests[index].1;
        let is_successor = |other: &&SessionConnection| {
            other.session == visit.session && other.generation > visit.generation && !other.is_expired
        };
        if visits.iter().find(is_successor).is_some_and(|next| next.connected.entries <= position) {
            return Err(wrong("a write takes effect after its client has reconnected"));
        }
        let (tree, outcome) = replay.newest().transact(&who, request, write.zxid);
        let Some(tree) = tree else {
            let violation = Violation::new("Z1", "a write succeeds that must fail");
            return Err(violation.exchange(request, zookeeper::expected(&outcome), "an entry that is applied"));
        };
        quotas::check_accepted_znodes(&self.moments[position].model, replay.newest(), request)?;
        if write.zxid <= replay.trees[replay.trees.len() - 1].0.max(self.moments[position].entry.zxid) {
            return Err(wrong("a write takes no new zxid"));
        }
        replay.trees.push((write.zxid, tree, self.time_of(position + 1)));
        replay.executed.insert((number, index), (write.zxid, outcome));
        Ok(())
    }
}

impl SessionConnection {
    fn reply(&self, index: usize) -> Option<&ReplyFrame> {
        self.frames.iter().map(|(_, frame)| frame).find(|frame| frame.xid == index as i32)
    }
}

/// The error of a multi is in its parts.
fn errors(request: &Request, reply: &ReplyFrame) -> Vec<i32> {
    let (mut fields, mut errors) = (reply.fields(), vec![reply.error]);
    while matches!(request, Request::Multi(_))
        && let (Ok(opcode::ERROR), Ok(false), Ok(_), Ok(error)) =
            (fields.int(), fields.flag(), fields.int(), fields.int())
    {
        errors.push(error);
    }
    errors
}

fn is_success(request: &Request, reply: &ReplyFrame) -> bool {
    errors(request, reply).iter().all(|error| *error == 0)
}

/// An event as a client sees it: its zxid, its type and its path.
type Heard = (i64, i32, String);

fn wrong_event(sentence: &str, (zxid, kind, path): &Heard) -> Violation {
    Violation::new("Z2", sentence).with("event", format!("type {kind} for {path} at zxid {zxid}"))
}

struct Follower<'a> {
    checker: &'a Checker<'a>,
    replay: &'a Replay,
    number: usize,
    visit: &'a SessionConnection,
    /// `None` once the model cannot know them.
    watches: Option<Watches>,
    /// Those of an earlier connection, until a reply shows in which tree the server has set them.
    resumed: Option<(i64, &'a [(String, Resumed)])>,
    /// The events since the last reply.
    heard: Vec<Heard>,
    /// The zxid of the last reply, and a moment that the server has reached.
    zxid: i64,
    reached: usize,
}

impl<'a> Follower<'a> {
    fn new(checker: &'a Checker<'a>, replay: &'a Replay, number: usize) -> Follower<'a> {
        let visit = &checker.record.visits[number];
        let (reached, watches) = (visit.began.entries, Some(Watches::default()));
        let zxid = checker.moments[reached].entry.zxid;
        Follower { checker, replay, number, visit, watches, resumed: None, heard: Vec::new(), zxid, reached }
    }

    fn evaluate(mut self) -> CheckResult {
        let visit = self.visit;
        let describe = |violation: Violation, at: &Instant| {
            let (SessionConnection { session, generation, login, .. }, at) = (visit, at.at);
            let secrets = Vec::from_iter(login.secrets().map(|(secret, _)| secret)).join(", ");
            violation.with("session", format!("{session:#x}, connection {generation}, logins: {secrets}")).at(at)
        };
        self.handshake().map_err(|violation| describe(violation, &visit.connected))?;
        let mut requests = visit.requests.iter().enumerate();
        for (received, frame) in &visit.frames {
            let checked = match frame.xid {
                EVENT => self.event(*received, frame),
                xid => match requests.next().filter(|(index, _)| *index as i32 == xid) {
                    Some((index, (sent, request))) => self.reply(index, request, [*sent, *received], frame),
                    None => Err(Violation::new("Z1", "replies do not come in the order of their requests")),
                },
            };
            checked.map_err(|violation| describe(violation, received))?;
        }
        if let Some((received, _)) = visit.frames.last() {
            let listeners = self.possible(self.reached, *received);
            self.check_plausible(&self.heard, &listeners).map_err(|violation| describe(violation, received))?;
        }
        visit.broken.iter().try_for_each(|at| self.excuse_break(*at).map_err(|violation| describe(violation, at)))
    }

    /// A session that has lost a permission exists, but nobody can resume it.
    fn handshake(&self) -> CheckResult {
        let SessionConnection { session, generation, login, is_expired, connected, .. } = self.visit;
        let exists = self.checker.moments[connected.entries].entry.zookeeper_sessions.contains(session);
        match (generation, is_expired) {
            (0, false) => Err(Violation::new("Z3", "a stranger gets a session")),
            (1.., true) if exists && login.token == self.checker.setup.management => {
                Err(Violation::new("Z3", "a client is told that its session has expired, and it has not"))
            }
            _ => Ok(()),
        }
    }

    /// Without a fault, only a restore or a restricted token ends a connection.
    fn excuse_break(&self, broken: Instant) -> CheckResult {
        let Checker { setup, moments, .. } = self.checker;
        let mut during = moments[self.visit.began.entries..=broken.entries].iter();
        let is_restored = during.any(|moment| matches!(moment.entry.event, Event::Restored(_)));
        if !setup.alone || is_restored || self.visit.login.token != setup.management {
            return Ok(());
        }
        Err(Violation::new("Z1", "a connection breaks without a fault"))
    }

    fn event(&mut self, received: Instant, frame: &ReplyFrame) -> CheckResult {
        let (zxid, mut fields) = (frame.zxid.cast_signed(), frame.fields());
        let (kind, _state) = (fields.int().unwrap_or_default(), fields.int());
        self.heard.push((zxid, kind, fields.text().unwrap_or_default()));
        match self.replay.between(zxid - 1, zxid) {
            [(1.., _, at)] if self.checker.setup.alone && received.at > *at + EVENT_DELAY => {
                Err(Violation::new("Z2", format!("an event comes {:.2?} after its change", received.at - *at)))
            }
            _ => Ok(()),
        }
    }

    fn reply(
        &mut self,
        index: usize,
        request: &'a Request,
        [sent, received]: [Instant; 2],
        reply: &ReplyFrame,
    ) -> CheckResult {
        let (moments, zxid) = (&self.checker.moments, reply.zxid.cast_signed());
        // These replies repeat the zxid of the one before.
        let is_stateless = matches!(request, Request::Ping | Request::Auth(_) | Request::SetWatches { .. });
        let is_linearizable = !is_stateless && !matches!(request, Request::FindWatch { .. });
        let first = if is_linearizable { sent.entries } else { self.reached };
        if is_stateless && zxid > self.zxid {
            let violation = Violation::new("Z2", "a reply promises the events up to a zxid that it has not seen");
            return Err(violation.exchange(request, format!("at most {}", self.zxid), zxid));
        } else if !is_stateless {
            let (min, max) = (self.zxid.max(moments[first].entry.zxid), moments[received.entries].entry.zxid);
            if !(min..=max).contains(&zxid) {
                let violation = Violation::new("Z1", "a reply has a zxid that it may not show");
                return Err(violation.exchange(request, format!("{min} to {max}"), zxid));
            }
            let listeners = self.possible(self.reached, received);
            self.compare_events(zxid, &listeners).map_err(|violation| violation.with("request", request))?;
            (self.zxid, self.reached) = (zxid, first);
        }
        // Other clients can fill the quota, or the memory for watches.
        if !self.checker.setup.alone && errors(request, reply).contains(&QUOTA_EXCEEDED) {
            self.watches.take_if(|_| request.ops().is_empty());
            return Ok(());
        }
        if self.is_refused_by_quota(request, [sent, received], reply) {
            return Ok(());
        }
        let has_watch = self.change_watches(request, reply);
        let mut expected = Vec::from_iter(self.possible(first, received).iter().filter_map(|who| match request {
            Request::FindWatch { watch: (path, _), .. } => {
                let is_found = has_watch.unwrap_or(reply.error == 0) && who.authorize(path, false).is_ok();
                Some(if is_found { Ok(Vec::new()) } else { Err(NO_WATCHER) })
            }
            _ => self.expected(index, request, who, zxid),
        }));
        if expected.iter().any(|outcome| explains(outcome, reply)) {
            if reply.error == 0 {
                obligations::count_opcode(Origin::Random, request.encode().0);
            }
            return Ok(());
        }
        let Some(expected) = expected.drain(..).next() else {
            let violation = Violation::new("Z1", "a write that must succeed is not in the log at its zxid");
            return Err(violation.with("request", request).with("actual", zookeeper::actual(&Ok(Vec::new()), reply)));
        };
        let violation = Violation::new("Z1", format!("a request gets the wrong reply at zxid {zxid}"));
        Err(violation.exchange(request, zookeeper::expected(&expected), zookeeper::actual(&expected, reply)))
    }

    /// Whether the reply is a refusal that the quota of a subtree explains.
    fn is_refused_by_quota(&self, request: &Request, [sent, received]: [Instant; 2], reply: &ReplyFrame) -> bool {
        let of_ops = &errors(request, reply)[usize::from(matches!(request, Request::Multi(_)))..];
        let Some(position) = of_ops.iter().position(|error| *error == QUOTA_EXCEEDED) else { return false };
        let (tree, mut models) = (self.replay.at(self.zxid), self.checker.models(sent.entries..=received.entries));
        models.any(|(model, _)| quotas::may_refuse_znode(model, tree, request.ops(), position))
    }

    /// The sender with the permissions of each of these moments.
    fn possible(&self, first: usize, last: Instant) -> Vec<RequestSender> {
        let token = self.visit.login.token.as_deref().unwrap_or_default();
        let models = self.checker.with_other_permissions(token, first..=last.entries);
        models.map(|model| self.checker.who(self.visit, model)).collect()
    }

    /// `None` for a write that would have succeeded, and is not in the log.
    fn expected(&self, index: usize, request: &Request, who: &RequestSender, zxid: i64) -> Option<Outcome> {
        let tree = self.replay.at(zxid);
        Some(match request {
            Request::Write(_) | Request::Multi(_) if request.ops().iter().all(|op| op.opcode == opcode::CHECK) => {
                tree.transact(who, request, zxid).1
            }
            Request::Write(_) | Request::Multi(_) => match self.replay.executed.get(&(self.number, index)) {
                Some((write_zxid, outcome)) => (*write_zxid == zxid).then(|| outcome.clone())?,
                None => Some(tree.transact(who, request, zxid)).filter(|(changed, _)| changed.is_none())?.1,
            },
            Request::Read(read) => tree.read(who, read),
            Request::MultiRead(reads) => Ok(tree.read_all(who, reads)),
            Request::Sync => Ok(vec![text("/")]),
            Request::AddWatch((path, _)) => who.authorize(path, false).map(|()| vec![Field::Int(0)]),
            Request::Auth(secret) if secret.starts_with("quorate:") && who.is_unknown() => Err(AUTH_FAILED),
            _ => Ok(Vec::new()),
        })
    }

    /// For a request that looks for a watch, returns whether there was one, if the model knows.
    fn change_watches(&mut self, request: &'a Request, reply: &ReplyFrame) -> Option<bool> {
        let watches = self.watches.as_mut()?;
        match (request, reply.error) {
            (Request::Read(read), error) if read.watches => match (read.opcode, error) {
                (opcode::EXISTS, 0 | NO_NODE) | (opcode::GET_DATA, 0) => {
                    _ = watches.0.insert((read.path.clone(), ON_DATA))
                }
                (opcode::GET_CHILDREN | opcode::GET_CHILDREN_WITH_STAT, 0) => {
                    watches.0.insert((read.path.clone(), ON_CHILDREN));
                }
                _ => {}
            },
            (Request::AddWatch(watch), 0) => _ = watches.0.insert(watch.clone()),
            (Request::SetWatches { seen, watches }, _) => self.resumed = Some((*seen, watches)),
            (Request::FindWatch { opcode, watch }, _) => {
                return Some(watches.find(watch, *opcode == opcode::REMOVE_WATCHES));
            }
            _ => {}
        }
        None
    }

    /// What holds for events whatever the watches are. A missed event has no zxid.
    fn check_plausible(&self, heard: &[Heard], listeners: &[RequestSender]) -> CheckResult {
        let live = Vec::from_iter(heard.iter().filter(|(zxid, ..)| *zxid > 0));
        if let Some(pair) = live.windows(2).find(|pair| pair[0].0 > pair[1].0) {
            return Err(wrong_event("events do not come in the order of their changes", pair[1]));
        }
        let is_plausible = |(zxid, kind, path): &Heard| {
            let mut events = self.replay.between(zxid - 1, *zxid).iter().flat_map(|(_, tree, _)| &tree.events);
            events.any(|it| (it.kind, &it.path) == (*kind, path) && listeners.iter().any(|who| who.may_hear(it)))
        };
        let wrong = live.into_iter().find(|event| !is_plausible(event) && !self.has_used_default_token());
        wrong.map_or(Ok(()), |event| Err(wrong_event("an event is not true, or not permitted", event)))
    }

    /// Before its login, a client has the default token, which the model does not know.
    fn has_used_default_token(&self) -> bool {
        matches!(self.visit.requests.first(), Some((_, Request::SetWatches { .. })))
            && self.visit.login.token != self.checker.setup.management
    }

    /// Fires the watches up to a zxid. An event is optional if only some of the `listeners` may hear of it.
    fn compare_events(&mut self, zxid: i64, listeners: &[RequestSender]) -> CheckResult {
        let (mut heard, changes) = (std::mem::take(&mut self.heard), self.replay.between(self.zxid, zxid));
        self.check_plausible(&heard, listeners)?;
        let (resumed, mut due) = (self.resumed.take(), Vec::new());
        // No reply says whether the server has set resumed watches before a change or after it.
        let is_ambiguous = !changes.is_empty() || listeners.len() > 1 || self.has_used_default_token();
        self.watches.take_if(|_| resumed.is_some() && is_ambiguous);
        let Some(watches) = &mut self.watches else { return Ok(()) };
        for (seen, (path, list)) in resumed.into_iter().flat_map(|(seen, all)| all.iter().map(move |it| (seen, it))) {
            let is_permitted = listeners[0].authorize(path, false).is_ok();
            match list.missed(path, seen, self.replay.at(zxid)).filter(|_| is_permitted) {
                Some(event) => due.push(event),
                None => _ = watches.0.insert((path.clone(), list.kind())),
            }
        }
        due.extend(changes.iter().flat_map(|(_, tree, _)| &tree.events).filter(|it| watches.fire(it)).cloned());

        for event in due {
            let allowed = listeners.iter().filter(|who| who.may_hear(&event)).count();
            let event = (event.zxid, event.kind, event.path);
            match heard.iter().position(|received| *received == event) {
                Some(index) if allowed > 0 => _ = heard.remove(index),
                None if allowed == listeners.len() => return Err(wrong_event("a reply comes before an event", &event)),
                _ => {}
            }
        }
        heard.first().map_or(Ok(()), |event| Err(wrong_event("a client gets an event that is not due to it", event)))
    }
}
