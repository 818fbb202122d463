//! A client that sends generated requests over HTTP, and records them in a history.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_node::limits::TOMBSTONE_TTL;
use quorate_node::world::World;

use crate::connection::Connection;
use crate::generator::RequestGenerator;
use crate::history::ModelHistory;
use crate::request::{MAX_QUERY_TIME, Request};

/// How long it waits for a response, beside the `wait` of the request.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Longer than a server takes to give up on any request, so that the model also checks the responses to timeouts.
const LONG_TIMEOUT: Duration = MAX_QUERY_TIME.saturating_mul(2);
/// Clients that are idle for this time outlast the memory of deletions, request ids, reports, connections and waits.
pub const LONG_IDLE: Duration = TOMBSTONE_TTL.saturating_add(Duration::from_secs(60));
/// How often an idle client records whether there are faults.
const IDLE_STEP: Duration = Duration::from_secs(1);
/// Servers forget a request id after twice this time, and then execute its repeat as a new write (R3).
const REPEAT_WINDOW: Duration = Duration::from_secs(5 * 60);

pub struct Client {
    world: World,
    generator: Arc<RequestGenerator>,
    history: Arc<ModelHistory>,
    /// Whether it only reads, and follows its reads with blocking queries.
    watches: bool,
    /// A write to repeat, or a read to wait for.
    next: Option<Request>,
    drawn_at: Duration,
    /// The last request, if it has asked a cache or a view.
    cached: Option<String>,
    connection: Connection,
}

impl Client {
    pub fn new(world: World, generator: Arc<RequestGenerator>, history: Arc<ModelHistory>, watches: bool) -> Client {
        Client {
            connection: Connection::new(world.clone()),
            world,
            generator,
            history,
            watches,
            next: None,
            drawn_at: Duration::ZERO,
            cached: None,
        }
    }

    /// Sends one request to one of these addresses, that of Consul's API or that of etcd's. Returns it if it was
    /// served. `undisturbed_since` says whether there was no fault since a moment.
    pub async fn step(
        &mut self,
        addresses: [SocketAddr; 2],
        undisturbed_since: &(dyn Fn(Duration) -> bool + Sync),
    ) -> Option<Request> {
        let entropy = self.world.entropy.clone();
        let sent = self.history.now();
        let next = self.next.take().filter(|next| next.request_id.is_none() || sent < self.drawn_at + REPEAT_WINDOW);
        let mut request = next.unwrap_or_else(|| {
            self.drawn_at = sent;
            self.generator.draw(&*entropy, self.watches)
        });
        request.agent = request.is_for_agent().then(|| addresses[0].ip());
        // Now and then it gives up early, or outwaits the server.
        let timeout = match entropy.below(40) {
            0 => Duration::from_millis(entropy.below(60)),
            1..=6 => LONG_TIMEOUT,
            _ => TIMEOUT + request.duration("wait").unwrap_or_default(),
        };
        let number = self.history.sent(request.clone());
        let has_view = request.is_lookup() && request.has("index");
        self.cached = (request.has("cached") || has_view).then(|| without_wait(&request).to_string());
        let result = self.connection.send(addresses, &request, timeout).await;
        let is_open = result.as_ref().is_none_or(|(reply, _)| reply.is_unknown(&request));
        if request.request_id.is_some() && entropy.below(100) < if is_open { 70 } else { 4 } {
            self.next = Some(request.clone());
        }
        self.history.track_faults(undisturbed_since);
        let Some((reply, bytes)) = result else {
            self.history.received(number?, None, undisturbed_since(sent));
            return None;
        };
        self.generator.learn(&request, &reply, bytes);
        if let Some(index) = reply.index.filter(|_| self.watches && request.blocks && entropy.below(4) > 0) {
            let mut again = without_wait(&request);
            again.query.extend([("index", index.to_string()), ("wait", format!("{}s", 1 + entropy.below(4)))]);
            self.next = Some(again);
        }
        self.history.received(number?, Some(reply), undisturbed_since(sent));
        Some(request)
    }

    /// Changes nothing more until `end`, so that timers run out. Meanwhile it waits for a lock or in a blocking query.
    pub async fn idle_until(
        &mut self,
        end: Duration,
        addresses: [SocketAddr; 2],
        undisturbed_since: &(dyn Fn(Duration) -> bool + Sync),
    ) {
        if !self.watches {
            self.drawn_at = self.history.now();
            let entropy = &*self.world.entropy;
            let wait = (entropy.below(2) == 0).then(|| self.generator.draw_for(entropy, &["PUT"], "/v1/lock/"));
            self.next = wait.flatten().filter(|request| !request.is_invalid);
        }
        while let Some(left) = end.checked_sub(self.history.now() + IDLE_STEP) {
            // A server adds up to a sixteenth.
            for (_, wait) in self.next.iter_mut().flat_map(|next| &mut next.query).filter(|(name, _)| *name == "wait") {
                *wait = format!("{}s", (left * 9 / 10).as_secs().max(1));
            }
            if self.next.is_some() {
                self.step(addresses, undisturbed_since).await;
                self.next.take_if(|_| !self.watches);
            }
            self.history.track_faults(undisturbed_since);
            self.world.sleep(IDLE_STEP).await;
        }
        self.next = None;
        self.world.sleep(end.saturating_sub(self.history.now())).await;
    }

    /// The last request, if a client agent keeps its response in its cache, or in a view.
    pub fn cached_request(&mut self) -> Option<String> {
        self.cached.take()
    }
}

fn without_wait(request: &Request) -> Request {
    let mut request = request.clone();
    request.query.retain(|(name, _)| !["index", "wait"].contains(name));
    request
}
