//! `/v1/session` and `/v1/lock`: sessions, locks, their queues and their delays (docs/guides/locks.md).

use serde_json::{Value, json};

use super::keys::Content;
use super::permissions::Level;
use super::{Model, Permissions, WriteOutcome, array, at_once, replace, rows};
use crate::expected::{ExpectedResponse, Refusable, ok, require, status};
use crate::log::Write;
use crate::request::{Request, list, millis, number, text};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiter {
    session: String,
    /// The revisions of its first and of its last request.
    position: u64,
    request_revision: u64,
    /// In log time.
    pub until: u64,
}

pub fn read(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<ExpectedResponse> {
    let (name, sessions) = (&*request.name, &model.tables.sessions);
    let listed = |wanted: &dyn Fn(&Value) -> bool| {
        ok(array(rows(sessions).filter(|row| wanted(row) && permissions.sees("session", text(&row["Node"])))))
    };
    match request.route {
        "/v1/session/list" => Ok(listed(&|_| true).shared()),
        "/v1/session/info/{*id}" => Ok(listed(&|row| row["ID"] == name)),
        "/v1/session/node/{*node}" => Ok(listed(&|row| text(&row["Node"]).eq_ignore_ascii_case(name))),
        "/v1/session/renew/{*id}" => {
            model.authorize_session(name, permissions)?;
            let row = sessions.get(name).filter(|row| model.is_healthy(row)).ok_or(status(404))?;
            Ok(ok(json!([**row])))
        }
        _ => {
            permissions.demand("key", name, Level::Read)?;
            let queue =
                model.queue(name).iter().map(|waiter| json!({"Session": waiter.session, "Place": waiter.position}));
            let (holder, fence) = (model.holder(name), model.tables.fences.get(name));
            require(model.users_of(name).next().is_some(), 404)?;
            Ok(ok(json!({
                "Key": name,
                "Session": holder,
                "Fence": fence,
                "RevokedSession": model.tables.revoked.get(name).map(|hold| &hold.session),
                "Queue": Value::from_iter(queue),
            })))
        }
    }
}

pub fn admit(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<()> {
    match request.route {
        "/v1/session/create" => {
            model.authorize_node("session", text(&request.body["Node"]), permissions)?;
            let ttl = millis(text(&request.body["TTL"]));
            require(ttl == 0 || (1_000..=86_400_000).contains(&ttl), 500)?;
            require(["", "release", "delete"].contains(&text(&request.body["Behavior"])), 500)
        }
        "/v1/session/destroy/{*id}" => model.authorize_session(&request.name, permissions),
        _ if request.method == "PUT" => {
            permissions.demand("key", &request.name, Level::Write)?;
            model.authorize_locker(request.get("session").unwrap_or_default(), permissions)
        }
        _ => permissions.demand("key", &request.name, Level::Write),
    }
}

pub fn write(model: &mut Model, request: &Request, write: &Write) -> Refusable<WriteOutcome> {
    let (name, session) = (&request.name, request.get("session").unwrap_or_default());
    let done = match (request.method, request.route) {
        (_, "/v1/session/create") => return create_session(model, request, write.id.clone()),
        (_, "/v1/session/destroy/{*id}") => {
            model.destroy_session(name);
            true
        }
        ("PUT", _) => {
            let wait = model.setup.wait_of(request).unwrap_or_default();
            return enqueue(model, name, session, wait.as_millis() as u64);
        }
        _ => {
            model.release_revoked(name, session, request.number("fence"));
            model.release(name, None, session, request.number("fence"))
        }
    };
    Ok(at_once(ok(done)))
}

fn create_session(model: &mut Model, request: &Request, id: String) -> Refusable<WriteOutcome> {
    let body = &request.body;
    let node = model.node(text(&body["Node"])).ok_or(status(500))?;
    let mut checks = list(&body["NodeChecks"]).to_vec();
    checks.extend(list(&body["Checks"]).iter().filter(|id| !list(&body["NodeChecks"]).contains(id)).cloned());
    let row = json!({
        "ID": id,
        "Name": body["Name"],
        "Node": node["Node"],
        "LockDelay": millis(text(&body["LockDelay"])) * 1_000_000,
        "Behavior": if body["Behavior"] == "delete" { "delete" } else { "release" },
        "TTL": text(&body["TTL"]),
        "Exact": request.has("exact"),
        "NodeChecks": checks,
        "ServiceChecks": body["ServiceChecks"],
    });
    require(model.is_healthy(&row), 500)?;
    replace(&mut model.tables.sessions, &id, row, model.revision);
    // Its first lease is a renewal.
    let is_alive =
        move |later: &Model, id: &str| later.tables.sessions.get(id).is_some_and(|row| later.is_healthy(row));
    Ok(Box::new(move |later| Some(if is_alive(later, &id) { ok(json!({"ID": id})) } else { status(504) })))
}

fn enqueue(model: &mut Model, lock: &str, session: &str, wait: u64) -> Refusable<WriteOutcome> {
    let granted = |fence: u64| ok(json!({"Fence": fence})).fenced(Some(fence));
    model.validate_lock(lock)?;
    if model.has_twin(lock, session) {
        return Err(if model.tables.sessions.contains_key(session) {
            status(400)
        } else {
            status(400).or(status(500))
        });
    }
    if let Some(fence) = model.lock(lock, None, session)? {
        return Ok(at_once(granted(fence)));
    }
    require(wait > 0, 423)?;
    let (request_revision, until) = (model.revision, model.time + wait);
    let queue = model.tables.queues.entry(lock.into()).or_default();
    match queue.iter_mut().find(|waiter| waiter.session == session) {
        Some(waiter) => (waiter.request_revision, waiter.until) = (request_revision, until),
        None => queue.push(Waiter { session: session.into(), position: request_revision, request_revision, until }),
    }
    model.freed.insert(lock.into());
    let (lock, session) = (lock.to_owned(), session.to_owned());
    let position = model.position(&lock, &session);
    Ok(Box::new(move |later| match later.holder(&lock) {
        _ if later.position(&lock, &session) == position => None,
        Some(holder) if holder == session => Some(granted(later.tables.fences[&lock])),
        _ => Some(status(if later.tables.sessions.contains_key(&session) { 423 } else { 500 })),
    }))
}

/// How long the holder of a session's lock may rely on it, in milliseconds.
pub fn life(session: &Value) -> u64 {
    millis(text(&session["TTL"])) * if session["Exact"] == true { 1 } else { 2 }
}

pub fn lock_delay(session: &Value) -> u64 {
    number(&session["LockDelay"]) / 1_000_000
}

impl Model {
    pub(super) fn holder(&self, lock: &str) -> Option<&str> {
        self.tables.keys.get(lock).map(|row| text(&row["Session"])).filter(|session| !session.is_empty())
    }

    /// Whether a lock has a holder or a revoked hold, which can be a slot of the semaphore with its key.
    pub(super) fn is_taken(&self, lock: &str) -> bool {
        self.holder(lock).is_some() || self.tables.revoked.contains_key(lock) || !self.revoked_slots(lock).is_empty()
    }

    /// The sessions that hold a lock, have a revoked hold of it, or wait for it.
    pub(super) fn users_of(&self, lock: &str) -> impl Iterator<Item = &str> {
        let revoked = self.tables.revoked.get(lock).map(|hold| &*hold.session);
        self.holder(lock).into_iter().chain(revoked).chain(self.waiters_of(lock))
    }

    pub(super) fn waiters_of(&self, lock: &str) -> impl Iterator<Item = &str> {
        self.queue(lock).iter().map(|waiter| &*waiter.session)
    }

    pub(super) fn locks_of(&self, session: &str) -> Vec<String> {
        self.tables.fences.keys().filter(|key| self.holder(key) == Some(session)).cloned().collect()
    }

    fn queue(&self, lock: &str) -> &[Waiter] {
        self.tables.queues.get(lock).map_or(&[], Vec::as_slice)
    }

    pub(super) fn position(&self, lock: &str, session: &str) -> Option<u64> {
        self.queue(lock).iter().find(|waiter| waiter.session == session).map(|waiter| waiter.position)
    }

    fn keep_waiters(&mut self, stays: impl Fn(&str, &Waiter) -> bool) {
        self.tables.queues.retain(|lock, queue| {
            queue.retain(|waiter| stays(lock, waiter));
            !queue.is_empty()
        });
    }

    pub(super) fn is_delayed(&self, lock: &str) -> bool {
        self.has_own_delay(lock) || self.all_delayed_until() > self.time
    }

    pub(super) fn has_own_delay(&self, lock: &str) -> bool {
        self.tables.delays.get(lock).is_some_and(|until| *until > self.time)
    }

    /// This model at a later log time, if a lock-delay has ended by then. Reads can see that, although no row changes.
    pub fn after_delay(&self, time: u64) -> Option<Model> {
        let has_ended = self.tables.delays.values().any(|until| self.time < *until && *until <= time);
        has_ended.then(|| Model { time, ..self.clone() })
    }

    pub(super) fn delay(&mut self, lock: &str, duration: u64) {
        let until = self.tables.delays.entry(lock.into()).or_default();
        *until = (*until).max(self.time + duration);
    }

    /// Returns the fence, if the session has the lock now. Nobody overtakes a queue.
    pub(super) fn lock(&mut self, key: &str, content: Option<Content<'_>>, session: &str) -> Refusable<Option<u64>> {
        self.lock_unless(self.is_delayed(key), key, content, session)
    }

    /// `?acquire` gives the contender for a semaphore its own key even during a delay.
    pub(super) fn acquire(&mut self, key: &str, content: Content<'_>, session: &str) -> Refusable<Option<u64>> {
        let is_contender = content.1 == super::SEMAPHORE_FLAGS && key.ends_with(session) && self.queue(key).is_empty();
        let is_closed = self.is_delayed(key) && !is_contender || self.has_leased_twin(key, session);
        self.lock_unless(is_closed, key, Some(content), session)
    }

    /// The verb `lock` of a transaction.
    pub(super) fn lock_in_txn(&mut self, key: &str, content: Content<'_>, session: &str) -> Refusable<Option<u64>> {
        let is_closed = self.is_delayed(key) || self.has_leased_twin(key, session);
        self.lock_unless(is_closed, key, Some(content), session)
    }

    fn lock_unless(
        &mut self,
        is_delayed: bool,
        key: &str,
        content: Option<Content<'_>>,
        session: &str,
    ) -> Refusable<Option<u64>> {
        require(self.tables.sessions.contains_key(session), 500)?;
        match self.holder(key) {
            Some(holder) if holder == session => self.update(key, content, |_| {}),
            _ if self.is_taken(key) => return Ok(None),
            _ if is_delayed || self.queue(key).first().is_some_and(|queued| queued.session != session) => {
                return Ok(None);
            }
            _ => {
                // Its fence would not rise.
                require(self.granted.insert(key.into()), 500)?;
                self.update(key, content, |row| {
                    (row["Session"], row["LockIndex"]) = (session.into(), (number(&row["LockIndex"]) + 1).into());
                });
                self.tables.fences.insert(key.into(), self.revision);
                self.keep_waiters(|lock, waiter| lock != key || waiter.session != session);
            }
        }
        Ok(self.tables.fences.get(key).copied())
    }

    pub(super) fn release(
        &mut self,
        key: &str,
        content: Option<Content<'_>>,
        session: &str,
        fence: Option<u64>,
    ) -> bool {
        let holds = self.holder(key) == Some(session) && fence.is_none_or(|fence| fence == self.tables.fences[key]);
        if holds {
            self.update(key, content, |row| row["Session"] = "".into());
            self.tables.fences.remove(key);
            self.freed.insert(key.into());
        }
        holds
    }

    /// Gives each lock that this entry has freed to its first waiter, unless it is revoked or delayed.
    pub(super) fn hand_over(&mut self) -> Refusable<()> {
        while let Some(lock) = self.freed.pop_first() {
            if self.is_taken(&lock) {
                continue;
            }
            if !self.tables.keys.contains_key(&lock) && !self.is_delayed(&lock) && self.checks_creation(&lock) {
                self.keep_waiters(|name, _| name != lock);
            }
            if let Some(first) = self.queue(&lock).first().cloned() {
                self.lock(&lock, None, &first.session)?;
            }
        }
        Ok(())
    }

    pub(super) fn cancel_wait(&mut self, lock: &str, session: &str, request_revision: u64) {
        self.keep_waiters(|name, waiter| {
            (name, &*waiter.session, waiter.request_revision) != (lock, session, request_revision)
        });
    }

    pub(super) fn pass_time(&mut self) {
        let now = self.time;
        self.keep_waiters(|_, waiter| waiter.until > now);
        self.freed.extend(self.tables.queues.keys().cloned());
        self.hand_over().expect("no lock was granted yet");
        self.expire();
    }

    pub(super) fn end_session(&mut self, id: &str) {
        let Some(session) = self.tables.sessions.remove(id) else { return };
        self.keep_waiters(|_, waiter| waiter.session != id);
        self.tables.queries.retain(|_, query| query["Session"] != id);
        for key in self.locks_of(id) {
            match text(&session["Behavior"]) {
                "delete" => self.delete(&key, None),
                _ => self.release(&key, None, id, None),
            };
            if !self.tables.revoked.contains_key(&key) {
                self.delay(&key, lock_delay(&session));
            }
        }
    }

    /// Whether the node of a session exists, and none of its checks is missing or critical.
    fn is_healthy(&self, session: &Value) -> bool {
        let node = text(&session["Node"]);
        let of_services = list(&session["ServiceChecks"]).iter().map(|check| &check["ID"]);
        let passes = |id: &Value| self.check(node, text(id)).is_some_and(|check| check["Status"] != "critical");
        self.node(node).is_some() && list(&session["NodeChecks"]).iter().chain(of_services).all(passes)
    }

    /// A session with a TTL outlives its checks until its lease ends (G1.7).
    pub(super) fn end_unhealthy_sessions(&mut self) {
        let ends = |row: &&Value| life(row) == 0 && !self.is_healthy(row);
        for id in Vec::from_iter(rows(&self.tables.sessions).filter(ends).map(|row| row["ID"].clone())) {
            self.end_session(text(&id));
        }
    }

    /// Whoever gives a key to an exact session with a TTL can end it, and needs the permission for that.
    pub(super) fn authorize_locker(&self, id: &str, permissions: &Permissions) -> Refusable<()> {
        self.leased(id).map_or(Ok(()), |_| self.authorize_session(id, permissions))
    }

    /// A session that does not exist needs no permission.
    pub(super) fn authorize_session(&self, id: &str, permissions: &Permissions) -> Refusable<()> {
        self.tables
            .sessions
            .get(id)
            .map_or(Ok(()), |row| self.authorize_node("session", text(&row["Node"]), permissions))
    }
}
