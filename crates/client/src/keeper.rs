//! Keeps a session alive, and knows how long its client may rely on it (G1).
//!
//! A task renews it on the keeper's own connection. If the agent does not respond or has no leader, the session still
//! exists. So the keeper tries again until the lease ends. Then the session counts as lost for good. The lease counts
//! from the moment before the request was sent, so the client never relies on it for too long.
//!
//! Start with [`Keeper::start`].

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use uuid::Uuid;

use super::http::Http;
use super::retry::persist;
use super::session::SessionOptions;
use crate::api::duration::GoDuration;
use crate::api::session::Behavior;
use crate::error::Result;
use crate::limits;
use crate::world::{Instant, Task};

/// The options of a session.
#[derive(Debug, Clone)]
pub struct KeeperOptions {
    /// A name for people.
    pub name: String,
    /// How long the session lives without a renewal. A longer TTL survives longer outages of the agent. A shorter TTL
    /// frees the locks of a dead client sooner.
    pub ttl: Duration,
    /// What happens to the session's locks when it ends.
    pub behavior: Behavior,
}

/// Renews a session until the keeper is dropped. Then the session ends with its TTL. [`Keeper::end`] ends it at once.
pub struct Keeper {
    http: Arc<Http>,
    session: Uuid,
    leased: bool,
    standing: watch::Receiver<Standing>,
    task: Task<()>,
}

/// The status of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// The client may rely on the session.
    Held {
        /// Until this moment, if no renewal extends the lease.
        until: Instant,
        /// The error of the last renewal, if it failed.
        trouble: Option<String>,
    },
    /// The client must not rely on the session any more.
    Lost(Loss),
}

/// Why a session or a lock was lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Loss {
    /// The session no longer exists.
    Ended,
    /// The lease ended before a renewal succeeded, for this reason.
    RanOut(String),
    /// The session no longer holds the lock, or cannot know it, for this reason.
    Taken(String),
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Loss::Ended => f.write_str("its session was ended"),
            Loss::RanOut(reason) => write!(f, "its lease ended before it was renewed: {reason}"),
            Loss::Taken(what) => f.write_str(what),
        }
    }
}

impl Keeper {
    /// Creates a session and renews it. With quorate, the session depends on no check and has no lock-delay, because
    /// its client stops in time. Other agents do not promise leases. There, the session has Consul's defaults, and its
    /// TTL counts as the lease.
    ///
    /// # Errors
    /// As [`Http::session_create`].
    pub async fn start(http: &Http, options: &KeeperOptions) -> Result<Keeper> {
        let http = Arc::new(http.another());
        let ttl = Some(GoDuration(i64::try_from(options.ttl.as_nanos()).unwrap_or(i64::MAX)).to_string());
        let (name, behavior) = (Some(options.name.clone()), Some(options.behavior));
        let plain = SessionOptions { name, ttl, behavior, ..SessionOptions::default() };
        let leased = SessionOptions {
            exact: true,
            lock_delay: Some("0s".into()),
            node_checks: Some(Vec::new()),
            ..plain.clone()
        };
        let mut sent = http.now();
        let (mut session, lease) = http.session_create(&leased).await?;
        if lease.until.is_none() {
            http.session_destroy(&session.to_string()).await?;
            sent = http.now();
            (session, _) = http.session_create(&plain).await?;
        }
        let until = lease.until.unwrap_or(sent + options.ttl);
        let (status_sender, standing) = watch::channel(Standing::Held { until, trouble: None });
        let leased = lease.until.is_some();
        let renewer = SessionRenewer {
            http: http.clone(),
            session: session.to_string(),
            ttl: options.ttl,
            leased,
            status_sender,
        };
        let task = http.world().spawn(renewer.run(sent, until));
        Ok(Keeper { http, session, leased, standing, task })
    }

    /// The client of the renewals. They keep its connection open unless the TTL is very long, so it works when the agent
    /// refuses new ones. Renewals wait for its other requests.
    pub(super) fn http(&self) -> &Arc<Http> {
        &self.http
    }

    /// The id of the session.
    pub fn session(&self) -> Uuid {
        self.session
    }

    /// Whether the agent promises leases. If not, a check or an operator can end the session early.
    pub fn leased(&self) -> bool {
        self.leased
    }

    /// The status and all its changes.
    pub fn watch(&self) -> watch::Receiver<Standing> {
        self.standing.clone()
    }

    /// How long the client may rely on the session. `None` if it is lost.
    pub fn until(&self) -> Option<Instant> {
        match *self.standing.borrow() {
            Standing::Held { until, .. } => Some(until).filter(|until| *until > self.http.now()),
            Standing::Lost(_) => None,
        }
    }

    /// Waits until the session is lost. This happens at the latest when the lease ends.
    pub async fn lost(&self) -> Loss {
        let mut standing = self.standing.clone();
        let world = self.http.world();
        loop {
            // Cloned, so that nothing stays borrowed during the wait.
            let now = standing.borrow_and_update().clone();
            let (until, trouble) = match now {
                Standing::Lost(loss) => return loss,
                Standing::Held { until, trouble } => (until, trouble),
            };
            // The renewing task says the same, but perhaps it is blocked.
            if world.clock.now() >= until {
                return Loss::RanOut(trouble.unwrap_or_else(|| WAS_PAUSED.into()));
            }
            tokio::select! {
                biased;
                changed = standing.changed() => if changed.is_err() {
                    world.clock.sleep_until(until).await;
                },
                () = world.clock.sleep_until(until) => {}
            }
        }
    }

    /// Ends the session. Release its locks first, or they pass on only when its lease ends. If this fails, the session
    /// ends with its TTL.
    ///
    /// # Errors
    /// As [`Http::session_destroy`].
    pub async fn end(self) -> Result<()> {
        self.task.abort();
        let id = self.session.to_string();
        let end = self.http.now() + limits::LOCK_FAREWELL;
        persist(self.http.world(), end, || self.http.session_destroy(&id)).await
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The reason if the agent did nothing wrong.
const WAS_PAUSED: &str = "this process did not run for a while";

struct SessionRenewer {
    http: Arc<Http>,
    session: String,
    ttl: Duration,
    leased: bool,
    status_sender: watch::Sender<Standing>,
}

impl SessionRenewer {
    async fn run(self, sent: Instant, until: Instant) {
        let loss = self.renew(sent, until).await;
        self.status_sender.send_replace(Standing::Lost(loss));
    }

    /// Renews the session until it is lost. `sent` and `until` belong to the last successful request.
    async fn renew(&self, sent: Instant, mut until: Instant) -> Loss {
        let world = self.http.world();
        let part = self.ttl / limits::LEASE_PARTS;
        let mut next = sent + 2 * part;
        loop {
            world.clock.sleep_until(next.min(until)).await;
            let sent = world.clock.now();
            if sent >= until {
                return Loss::RanOut(self.trouble().unwrap_or_else(|| WAS_PAUSED.into()));
            }
            let timeout = part.min(until.since(sent));
            let response = world.timeout(timeout, self.http.session_renew(&self.session)).await;
            let now = world.clock.now();
            match response {
                Some(Ok(None)) => return Loss::Ended,
                // A lost session stays lost, even if the agent extends it. The user already knows of the loss.
                Some(Ok(Some((_, lease)))) if now < until => {
                    let promised = if self.leased { lease.until } else { Some(sent + self.ttl) };
                    until = promised.map_or(until, |promised| promised.max(until));
                    self.status_sender.send_replace(Standing::Held { until, trouble: None });
                    next = sent + 2 * part;
                }
                Some(Ok(Some(_))) => return Loss::RanOut("its renewal was answered too late".into()),
                Some(Err(error)) => {
                    self.report_trouble(until, error.to_string());
                    next = now + limits::LOCK_RETRY.min(part / 2);
                }
                None => {
                    self.report_trouble(until, format!("{} did not answer within {timeout:?}", self.http.address()));
                    next = now;
                }
            }
        }
    }

    fn report_trouble(&self, until: Instant, trouble: String) {
        self.status_sender.send_replace(Standing::Held { until, trouble: Some(trouble) });
    }

    fn trouble(&self) -> Option<String> {
        match &*self.status_sender.borrow() {
            Standing::Held { trouble, .. } => trouble.clone(),
            Standing::Lost(_) => None,
        }
    }
}
