//! A client that sends reads and writes in bursts, watches the nodes that all clients change, and often moves on.
//!
//! Its counter is a node that only it writes, each time with the version that it expects. So a write that is repeated,
//! overtaken, or done after its connection was replaced makes a later one fail (Z1).

use std::collections::BTreeMap;

use quorate::state::zookeeper::{Code, EventKind};
use quorate::zookeeper::client::Reply;
use quorate::zookeeper::wire::{EVENT, opcode};
use quorate_base::internal::probe;

use super::ZooKeeper;
use super::ledger::{Claim, DIRECTORY, Event, Subject};
use super::session::{Broken, Connected, Connection, Session, report};
use crate::workload::Client;
use crate::world::hold;

const NODES: [&str; 3] = ["/t/a", "/t/b", "/t/rare"];
const COUNTERS: [&str; 5] = ["/c0", "/c1", "/c2", "/c3", "/c4"];
const KINDS: [EventKind; 4] = [EventKind::Created, EventKind::Deleted, EventKind::Changed, EventKind::Children];

#[derive(Debug, Clone, Copy)]
enum Request {
    Write(Event),
    /// Sets the counter, which must have this version.
    Count(i32),
    Read(Subject),
}

/// A watch that fires once.
struct Watch {
    /// It has been silent since this zxid. `None` until the next reply.
    since: Option<u64>,
    is_missing: bool,
}

struct Worker<'a> {
    session: Session<'a>,
    counter: &'static str,
    /// The first zxid of the session. A restore, which ends the session, can have undone the writes before it.
    first: u64,
    /// The least and the highest version that the counter can have.
    versions: Option<(i32, i32)>,
    watches: BTreeMap<Subject, Watch>,
    /// The events of the recursive watch since the last reply. `None` for a client without one.
    events: Option<Vec<Event>>,
}

pub async fn play(run: &ZooKeeper, mut client: Client, is_recursive: bool) {
    let counter = COUNTERS[client.player.number as usize % COUNTERS.len()];
    let new = || {
        let (session, events) = (Session::new(run), is_recursive.then(Vec::new));
        Worker { session, counter, first: 0, versions: None, watches: BTreeMap::new(), events }
    };
    let (mut worker, mut old) = (new(), None::<Connection>);
    while client.goes_on() {
        match worker.session.connect(&mut client).await {
            Ok(Connected::Yes(mut connection)) => {
                // This write comes too late, whatever its server knows.
                if let Some(mut old) = old.take() {
                    worker.session.send(&mut old, opcode::SET_DATA, |out| out.bytes(counter).data(None).int(-1));
                    let _ = client.world.timeout(super::session::TIMEOUT / 40, old.socket.flush()).await;
                }
                let _ = worker.work(&mut client, &mut connection).await;
                old = Some(connection);
            }
            Ok(Connected::Expired) => (worker, old) = (new(), None),
            Err(Broken) => {}
        }
    }
}

impl Worker<'_> {
    async fn work(&mut self, client: &mut Client, connection: &mut Connection) -> Result<(), Broken> {
        self.resume(client, connection).await?;
        let mut version = self.read_counter(client, connection).await?;
        while client.goes_on() {
            let mut requests = Vec::new();
            for _ in 0..client.rng.between(1, 8) {
                let rare = usize::from(client.rng.chance(100));
                let node = *client.rng.pick(&NODES[..2 + rare]);
                requests.push(match client.rng.below(10) {
                    0..4 => Request::Count((version, version += 1).0),
                    4..7 => Request::Write((*client.rng.pick(&KINDS[..3]), node)),
                    7..9 => Request::Read(Subject::Node(node)),
                    _ => Request::Read(Subject::Children),
                });
            }
            self.versions = self.versions.map(|(least, _)| (least, version));
            requests.iter().for_each(|request| self.send(connection, *request));
            // It leaves some replies unread.
            let moves = client.rng.chance(100);
            let unread = if moves { client.rng.below(requests.len() as u64) as usize } else { 0 };
            for request in &requests[..requests.len() - unread] {
                let reply = self.receive(client, connection).await?;
                self.judge(client, *request, &reply);
            }
            if moves {
                break;
            }
            client.pause(20, 500).await;
        }
        Ok(())
    }

    /// Sets its watches again.
    async fn resume(&mut self, client: &Client, connection: &mut Connection) -> Result<(), Broken> {
        if let Some(events) = &mut self.events {
            events.clear();
            self.session.send(connection, opcode::ADD_WATCH, |out| out.bytes(DIRECTORY).int(1));
            // It is refused until the cluster has the token.
            return if self.session.receive(client, connection).await?.error == 0 { Ok(()) } else { Err(Broken) };
        }
        let nodes = |is_missing| {
            let watched = |node: &&str| {
                self.watches.iter().any(|(subject, watch)| {
                    matches!(subject, Subject::Node(own) if own == node) && watch.is_missing == is_missing
                })
            };
            Vec::from_iter(NODES.into_iter().filter(watched))
        };
        let (data, missing) = (nodes(false), nodes(true));
        let children = Vec::from_iter(self.watches.contains_key(&Subject::Children).then_some(DIRECTORY));
        let zxid = self.session.zxid;
        self.session.send(connection, opcode::SET_WATCHES, |out| {
            out.unsigned(zxid).texts(&data).texts(&missing).texts(&children)
        });
        self.receive(client, connection).await?;
        // Such a watch misses a node that was created and deleted meanwhile.
        self.watches.values_mut().filter(|watch| watch.is_missing).for_each(|watch| watch.since = None);
        if !self.watches.is_empty() {
            probe!("a ZooKeeper session moves with its watches");
        }
        Ok(())
    }

    /// What was applied is a prefix of what was sent.
    async fn read_counter(&mut self, client: &Client, connection: &mut Connection) -> Result<i32, Broken> {
        for request in [DIRECTORY, self.counter].map(|path| Request::Write((EventKind::Created, path))) {
            self.send(connection, request);
            let reply = self.receive(client, connection).await?;
            self.first = if self.first == 0 { reply.zxid } else { self.first };
            self.judge(client, request, &reply);
        }
        self.session.send(connection, opcode::EXISTS, |out| out.bytes(self.counter).flag(false));
        // It is missing while the quota is full.
        let version = self.receive(client, connection).await?.fields().stat().map_err(|_| Broken)?.version;
        if let Some((least, most)) = self.versions.filter(|(least, most)| !(least..=most).contains(&&version)) {
            report(client, "Z1", format!("its counter has version {version}, and can only have {least} to {most}"));
        }
        self.versions = Some((version, version));
        Ok(version)
    }

    fn send(&self, connection: &mut Connection, request: Request) {
        let (session, watch) = (&self.session, self.events.is_none());
        match request {
            Request::Write((EventKind::Created, path)) => session.create(connection, path, false),
            Request::Write((EventKind::Deleted, path)) => {
                session.send(connection, opcode::DELETE, |out| out.bytes(path).int(-1))
            }
            Request::Write((_, path)) => {
                session.send(connection, opcode::SET_DATA, |out| out.bytes(path).data(None).int(-1))
            }
            Request::Count(version) => {
                session.send(connection, opcode::SET_DATA, |out| out.bytes(self.counter).data(None).int(version))
            }
            Request::Read(Subject::Node(path)) => {
                session.send(connection, opcode::EXISTS, |out| out.bytes(path).flag(watch))
            }
            Request::Read(Subject::Children) => {
                session.send(connection, opcode::GET_CHILDREN_WITH_STAT, |out| out.bytes(DIRECTORY).flag(watch))
            }
        }
        hold(&session.run.ledger).in_doubt += usize::from(matches!(request, Request::Write(_)));
    }

    /// The next reply. All events up to its zxid must have come before it.
    async fn receive(&mut self, client: &Client, connection: &mut Connection) -> Result<Reply, Broken> {
        let before = self.session.zxid;
        let reply = loop {
            match self.session.receive(client, connection).await? {
                event if event.xid == EVENT => self.fire(client, &event),
                reply => break reply,
            }
        };
        if reply.zxid > before {
            let mut ledger = hold(&self.session.run.ledger);
            for (subject, watch) in &mut self.watches {
                let since = watch.since.replace(reply.zxid).unwrap_or(reply.zxid);
                ledger.claim(format!("a watch of {}", client.player), since, reply.zxid, Claim::Unchanged(*subject));
            }
            if let Some(events) = &mut self.events {
                ledger.claim(client.player.to_string(), before, reply.zxid, Claim::Events(std::mem::take(events)));
            }
        }
        Ok(reply)
    }

    fn fire(&mut self, client: &Client, event: &Reply) {
        let mut fields = event.fields();
        let (number, _state, path) = (fields.int(), fields.int(), fields.text().unwrap_or_default());
        let kind = KINDS.into_iter().find(|kind| number == Ok(*kind as i32));
        let is_awaited =
            match (kind.zip(NODES.into_iter().chain([DIRECTORY]).find(|known| *known == path)), &mut self.events) {
                (Some(event), Some(events)) => (events.push(event), event.0 != EventKind::Children).1,
                (Some((EventKind::Children, DIRECTORY)), None) => self.watches.remove(&Subject::Children).is_some(),
                (Some((kind, path)), None) => self
                    .watches
                    .remove(&Subject::Node(path))
                    .is_some_and(|watch| watch.is_missing == (kind == EventKind::Created)),
                (None, _) => false,
            };
        if !is_awaited {
            report(client, "Z2", format!("no watch awaits the event {kind:?} of {path}"));
        }
    }

    fn judge(&mut self, client: &Client, request: Request, reply: &Reply) {
        let mut ledger = hold(&self.session.run.ledger);
        let noted = match request {
            Request::Write(event) => {
                ledger.in_doubt -= 1;
                if reply.error == 0 { ledger.note(reply.zxid, event) } else { Ok(()) }
            }
            Request::Count(version) if reply.error == 0 => {
                self.versions = self.versions.map(|(_, most)| (version + 1, most));
                ledger.note(reply.zxid, (EventKind::Changed, self.counter))
            }
            Request::Count(version) => {
                Err(format!("the write of version {version} of its counter has error {}", reply.error))
            }
            Request::Read(subject) => {
                let mut fields = reply.fields();
                let changed = match subject {
                    Subject::Node(_) => fields.stat().map(|stat| stat.mzxid),
                    Subject::Children => fields.list(|it| it.text()).and_then(|_| fields.stat()).map(|stat| stat.pzxid),
                };
                if let Ok(changed) = changed {
                    ledger.claim(
                        format!("a Stat of {}", client.player),
                        changed.max(self.first),
                        reply.zxid,
                        Claim::Unchanged(subject),
                    );
                }
                let is_missing = reply.error == Code::NoNode as i32 && subject != Subject::Children;
                if self.events.is_none() && (reply.error == 0 || is_missing) {
                    self.watches.entry(subject).or_insert(Watch { since: Some(reply.zxid), is_missing });
                }
                Ok(())
            }
        };
        drop(ledger);
        noted.unwrap_or_else(|sentence| report(client, "Z1", sentence));
    }
}
