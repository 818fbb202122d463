//! What a client may see and do.
//!
//! A read checks the rights in the same state that answers it. If the rights change while it waits, it is answered
//! again. A write carries the index of the rights that allowed it, and the state refuses it if they have changed since.
//! So a right that was taken away before a request came never counts for it.
//!
//! Start with [`Call::read`] and [`Call::write`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::Method;

use super::routes::{By, Right};
use super::server::reply::Failure;
use super::{Call, Edge, extract, remote_rights};
use crate::acl::Purpose;
use crate::acl::{self, UnknownToken};
use crate::acl::{Access, Bearer, Denied, Resource, Rights, Rules};
use crate::error::Error;
use crate::forward::{Carrier, Data};
use crate::limits;
use crate::secret::Secret;
use crate::state::acl::ANONYMOUS;
use crate::state::catalog::{CheckRow, ServiceRow};
use crate::state::txn::{Given, Operation};
use crate::state::{Command, Origin, Reply, SessionRow, State, Subject};
use crate::store::{Answer, Consistency, Found, ReadOptions, Scope};

/// What a client may see. Cloning copies two pointers.
#[derive(Debug, Clone)]
pub struct Sight {
    rights: Rights,
    /// Whether access control is off.
    open: bool,
    /// Becomes true when something is left out of an answer.
    hidden: Arc<AtomicBool>,
}

impl Sight {
    /// Shows everything.
    #[cfg(test)]
    pub fn open() -> Sight {
        Sight { rights: Rights::everything(), open: true, hidden: Arc::default() }
    }

    /// What the client may do.
    pub fn rights(&self) -> &Rights {
        &self.rights
    }

    /// Whether access control is off, so that nothing has to be left out.
    pub fn is_open(&self) -> bool {
        self.open
    }

    fn shows(&self, resource: Resource, name: impl AsRef<[u8]>) -> bool {
        let shown = self.open || self.rights.allows(resource, name, Access::Read);
        if !shown {
            self.hidden.store(true, Ordering::Relaxed);
        }
        shown
    }

    /// Whether the client may see this key.
    pub fn key(&self, key: &[u8]) -> bool {
        self.shows(Resource::Key, key)
    }

    /// Whether the client may see this node.
    pub fn node(&self, name: &str) -> bool {
        self.shows(Resource::Node, name)
    }

    /// Whether the client may see this service.
    pub fn service(&self, name: &str) -> bool {
        self.shows(Resource::Service, name)
    }

    /// Whether the client may see this event.
    pub fn event(&self, name: &str) -> bool {
        self.shows(Resource::Event, name)
    }

    /// Whether the client may see this instance.
    pub fn instance(&self, row: &ServiceRow) -> bool {
        self.node(&row.node_name) && self.service(&row.service.name)
    }

    /// Whether the client may see this check.
    pub fn check(&self, row: &CheckRow) -> bool {
        let service = &row.check.service_name;
        self.node(&row.node_name) && (service.is_empty() || self.service(service))
    }

    /// Whether the client may see this session.
    pub fn session(&self, row: &SessionRow) -> bool {
        self.shows(Resource::Session, &row.session.node)
    }

    /// Whether the client may see this prepared query. One without a name is known only to those who have its id.
    pub fn query(&self, name: &str, template: bool) -> bool {
        match name.is_empty() && !template {
            true => self.open || self.rights.allows(Resource::Acl, "", Access::Write),
            false => self.shows(Resource::Query, name),
        }
    }

    /// Whether the client may see this result of a transaction.
    pub fn given(&self, given: &Given) -> bool {
        match given {
            Given::Kv(key, _) => self.key(key.as_bytes()),
            Given::Node(row) => self.node(&row.node.name),
            Given::Service(row) => self.instance(row),
            Given::Check(row) => self.check(row),
        }
    }

    /// Checks a right.
    ///
    /// # Errors
    /// The right is missing.
    pub fn demand(&self, resource: Resource, name: impl AsRef<[u8]>, wanted: Access) -> Result<(), Denied> {
        self.rights.demand(resource, name, wanted)
    }
}

impl Call {
    /// What the client may see according to this state.
    fn sight(&self, state: &State) -> Result<Sight, Failure> {
        if !self.edge.access.is_on() {
            return self.sight_of_token(state, "");
        }
        let trusted = if self.is_exempt(state) { Some(self.exempt_rights()) } else { self.recovery_rights() };
        let sight = self.sight_of(trusted.map_or_else(|| self.edge.access.rights(state, &self.token), Ok)?);
        // A read can be answered from a newer state than the one that admitted it.
        if self.route.method == Method::GET {
            self.authorize_route(&sight)?;
        }
        Ok(sight)
    }

    /// What the client may see according to this server's state.
    pub fn sight_here(&self) -> Result<Sight, Failure> {
        self.edge.store().here(|state| self.sight(state))
    }

    /// What the owner of another token may see.
    pub fn sight_of_token(&self, state: &State, token: &str) -> Result<Sight, Failure> {
        Ok(self.sight_of(self.edge.access.rights(state, token)?))
    }

    fn sight_of(&self, rights: Rights) -> Sight {
        Sight { rights, open: self.edge.enforcement.get() != Some(true), hidden: self.hidden.clone() }
    }

    /// The rights of this agent's recovery token, if the request has it.
    pub(super) fn recovery_rights(&self) -> Option<Rights> {
        if self.token.is_empty() || self.token != self.edge.tokens.get(Purpose::Recovery) {
            return None;
        }
        let name = self.asked().to_string();
        let mut rules = Rules::beginning(Resource::Node, "", Access::Read);
        rules.join(&Rules::one(Resource::Agent, &name, Access::Write));
        Some(Rights::new(Bearer::Recovery(name), rules, Access::Deny))
    }

    /// Reads what the client may see, after a wait if the client asks for one. `look` checks the rights.
    pub async fn read<T>(
        &self,
        options: &ReadOptions,
        scope: Scope,
        look: impl Fn(&State, &Sight) -> Result<Found<T>, Failure>,
    ) -> Result<Answer<T>, Failure> {
        let judged = |state: &State| {
            self.hidden.store(false, Ordering::Relaxed);
            match self.sight(state).and_then(|sight| look(state, &sight)) {
                Ok(Found { value, index }) => Found { value: value.map(Ok), index },
                // A refusal is sent at once, also by a blocking query.
                Err(refused) => Found { value: Some(Err(refused)), index: u64::MAX },
            }
        };
        let answer = match options.index > 0 && self.edge.access.is_on() {
            false => self.edge.read(options, scope, judged).await?,
            true => {
                // A refusal does not wait for a change.
                self.judge(false, |state, sight| look(state, sight).map(drop)).await?;
                let (mut changes, before) = (self.edge.rights.subscribe(), self.rights_here());
                let changed = async {
                    while changes.changed().await.is_ok() {
                        if self.rights_here() != before {
                            return;
                        }
                    }
                    std::future::pending().await
                };
                tokio::select! {
                    biased;
                    answer = self.edge.read(options, scope.clone(), &judged) => answer?,
                    () = changed => self.edge.read(&ReadOptions { index: 0, ..options.clone() }, scope, &judged).await?,
                }
            }
        };
        settled(answer)
    }

    /// Reads one state, as fresh as the client asks for.
    pub async fn glance<T>(
        &self,
        options: &ReadOptions,
        look: impl Fn(&State, &Sight) -> Result<T, Failure>,
    ) -> Result<Answer<T>, Failure> {
        let looked = |state: &State| self.sight(state).and_then(|sight| look(state, &sight));
        settled(self.edge.store().glance(options, looked).await?)
    }

    /// The client's rights according to this server's state.
    fn rights_here(&self) -> Result<Rights, UnknownToken> {
        self.edge.store().here(|state| self.edge.access.rights(state, &self.token))
    }

    /// Looks at this server's state. If that refuses the client, looks at the newest state, because another server may
    /// have just added the right. Stale reads and requests about this node are also decided without a leader.
    pub(super) async fn judge<T>(
        &self,
        newest: bool,
        look: impl Fn(&State, &Sight) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let store = self.edge.store();
        let here = || store.here(|state| self.sight(state).and_then(|sight| look(state, &sight)));
        let stale = self.is_stale_read();
        if (!newest || stale)
            && let Ok(found) = here()
        {
            return Ok(found);
        }
        // A server that has heard no leader since its start may not have applied its own log yet.
        if stale || (self.route.by == By::Node && self.edge.leader_contact().await.is_some()) {
            Box::pin(self.edge.catch_up()).await;
            return here();
        }
        let answer = self.glance(&ReadOptions::default(), look).await?;
        answer.value.ok_or_else(|| Failure::internal("bug: a glance shows something"))
    }

    fn is_stale_read(&self) -> bool {
        let has = |name: &str| self.route.declares(name) && self.query.has(name);
        self.route.method == Method::GET && (has("stale") || has("max_stale"))
    }

    /// The request id of a write, and the index of the rights that allow it.
    pub async fn origin(&self, command: &Command, newest: bool) -> Result<Origin, Failure> {
        // The log does not check again what a write to the catalog replaces, so this server must not be behind.
        let newest = newest || writes_catalog(command);
        let request = extract::request_id(&self.head.headers, self.edge.store().entries())?;
        let permitted = |state: &State, sight: &Sight| {
            acl::permit(state, &sight.rights, command)?;
            Ok(state.index_of(Subject::Revoked))
        };
        let rights = match self.edge.access.is_on() {
            true => Some(self.judge(newest, permitted).await?),
            false => None,
        };
        Ok(Origin { request, rights })
    }

    /// Writes a command, if the client has the right to.
    pub async fn write(&self, command: Command) -> Result<Reply, Failure> {
        for newest in [false].into_iter().chain([true; limits::RIGHTS_TRIES]) {
            let origin = self.origin(&command, newest).await?;
            match self.edge.store().write(origin, &command).await?.reply {
                // The rights have changed since they were checked.
                Reply::RightsChanged => {}
                reply => return Ok(reply),
            }
        }
        Err(Error::Busy("Nothing was written: rights change too often; repeat the request".into()).into())
    }

    /// The operations of a transaction that the client may not do.
    pub async fn refused_parts(
        &self,
        parts: &[crate::state::txn::Operation],
    ) -> Result<Vec<crate::state::txn::Failure>, Failure> {
        let refused = |state: &State, sight: &Sight| Ok(acl::refused_parts(state, &sight.rights, parts));
        match self.edge.access.is_on() {
            false => Ok(Vec::new()),
            true if parts.iter().all(Operation::only_reads) => {
                Ok(self.glance(&self.query.freshness()?, refused).await?.value.unwrap_or_default())
            }
            true => match self.judge(false, refused).await? {
                none if none.is_empty() => Ok(none),
                _ => self.judge(true, refused).await,
            },
        }
    }

    /// Checks the client's rights for a request that reads no state: one about this node, or about the cluster as a
    /// whole.
    pub async fn demand(&self, may: impl Fn(&Sight) -> Result<(), Denied>) -> Result<Sight, Failure> {
        let edge = &self.edge;
        if !edge.checks_tokens().await {
            return Ok(self.sight_of(Rights::everything()));
        }
        let permitted = |sight: Sight| may(&sight).map(|()| sight).map_err(Failure::from);
        if let Some(rights) = self.recovery_rights() {
            return permitted(self.sight_of(rights));
        }
        match &edge.data {
            Data::Here(_) => self.judge(self.route.by != By::Node, |_, sight| permitted(sight.clone())).await,
            Data::Elsewhere(carrier) => permitted(self.sight_of(edge.resolve_token(carrier, &self.token).await?)),
        }
    }

    /// Checks the rights that the route declares, unless they depend on a key, a node or a service.
    pub async fn admit(&self) -> Result<(), Failure> {
        if self.edge.enforcement.get() == Some(false) {
            return Ok(());
        }
        // The futures are boxed, so that the future of every other request stays small.
        if self.lacks_acl_state() {
            Box::pin(self.edge.wait_for_acl()).await?;
        }
        if self.route_rights().next().is_none() {
            return Ok(());
        }
        Box::pin(self.demand(|sight| self.authorize_route(sight))).await.map(drop)
    }

    /// Whether the request has a token that this server cannot know yet.
    fn lacks_acl_state(&self) -> bool {
        let Data::Here(store) = &self.edge.data else { return false };
        // Routes that neither need a right nor read the state, such as `/v1/status/leader`, ignore the token.
        !self.token.is_empty()
            && !self.edge.has_acl_state()
            && (!self.route.needs.is_empty() || self.route.declares("consistent"))
            && self.recovery_rights().is_none()
            && !store.here(|state| self.is_exempt(state))
    }

    fn authorize_route(&self, sight: &Sight) -> Result<(), Denied> {
        self.route_rights().try_for_each(|(resource, name, access)| sight.demand(resource, name, access))
    }

    /// The rights that the route needs, whatever the request names.
    fn route_rights(&self) -> impl Iterator<Item = (Resource, &str, Access)> {
        let name = &self.edge.identity.name;
        let whole = move |right: &Right| match *right {
            Right::Acl(access) => Some((Resource::Acl, "", access)),
            Right::Everything => Some((Resource::Acl, "", Access::Write)),
            Right::Keyring(access) => Some((Resource::Keyring, "", access)),
            Right::Operator(access) => Some((Resource::Operator, "", access)),
            Right::Agent(access) => Some((Resource::Agent, &**name, access)),
            // The handler checks these, because it knows the name.
            Right::Key(_)
            | Right::Session(_)
            | Right::Node(_)
            | Right::Service(_)
            | Right::Query(_)
            | Right::Event(_)
            | Right::EachOperation => None,
        };
        self.route.needs.iter().filter_map(whole)
    }
}

impl Edge {
    /// The rights of a token, on a client agent.
    pub(super) async fn resolve_token(&self, carrier: &Carrier, secret: &str) -> Result<Rights, Failure> {
        self.token_cache.rights(secret, || remote_rights::resolve(carrier.clone(), Secret(secret.into()))).await
    }

    /// Whether this server can tell that a token does not exist. One entry creates the anonymous token and the
    /// configured management token.
    pub(super) fn has_acl_state(&self) -> bool {
        !self.access.is_on() || self.store().here(|state| state.acl().token(ANONYMOUS).is_some())
    }

    /// Waits for [`Edge::has_acl_state`], as long as a request waits for a leader.
    pub(super) async fn wait_for_acl(&self) -> Result<(), Error> {
        let begun = self.world.clock.now();
        while !self.has_acl_state() {
            if self.world.clock.now().since(begun) >= limits::LEADER_WAIT || *self.stopping.borrow() {
                return Err(starting());
            }
            self.world.sleep(limits::FORWARD_RETRY).await;
        }
        Ok(())
    }

    /// Whether this server hears a leader. `None` if it has heard none since its start.
    async fn leader_contact(&self) -> Option<bool> {
        let stale = ReadOptions { consistency: Consistency::Stale, ..ReadOptions::default() };
        let answer = self.store().glance(&stale, |_| ()).await.ok()?;
        (answer.last_contact != Duration::MAX).then_some(answer.known_leader)
    }

    /// Brings this server's state up to date if a leader answers at once, and says whether it did.
    pub(super) async fn catch_up(&self) -> bool {
        let newest = async { self.store().glance(&ReadOptions::default(), |_| ()).await.is_ok() };
        self.leader_contact().await == Some(true)
            && self.world.timeout(limits::TOKEN_CONFIRM_TIMEOUT, newest).await == Some(true)
    }
}

/// The error of a server that does not have the first tokens yet.
pub(super) fn starting() -> Error {
    Error::Retry("No cluster leader has given this server the tokens yet; repeat the request".into())
}

fn writes_catalog(command: &Command) -> bool {
    match command {
        Command::Register(_) | Command::Deregister { .. } => true,
        Command::Txn(operations) => operations.iter().any(|operation| {
            matches!(operation, Operation::Node { .. } | Operation::Service { .. } | Operation::Check { .. })
        }),
        _ => false,
    }
}

/// Turns a refusal inside of an answer into an error.
fn settled<T>(answer: Answer<Result<T, Failure>>) -> Result<Answer<T>, Failure> {
    let mut refused = None;
    let answer = answer.map(|found| found.map_err(|failure| refused = Some(failure)).ok());
    refused.map_or(Ok(answer), Err)
}

/// Notes every change of tokens, policies and roles on this server, until the server stops.
pub(super) async fn follow(edge: Arc<Edge>) {
    let changes = |state: &State| Found { value: Some(()), index: state.index_of(Subject::Acl) };
    loop {
        let index = (*edge.rights.borrow()).max(1);
        let options = ReadOptions { consistency: Consistency::Stale, index, ..ReadOptions::default() };
        match edge.read(&options, Scope::Prefix(Subject::Acl, "".into()), changes).await {
            Ok(answer) => {
                edge.rights.send_if_modified(|seen| std::mem::replace(seen, answer.index) != answer.index);
            }
            Err(_) if *edge.stopping.borrow() => return,
            Err(_) => edge.world.sleep(limits::ACCEPT_PAUSE).await,
        }
    }
}
