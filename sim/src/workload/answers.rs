//! Answers by any route, cache or DNS fit the age and the rights that they claim (R7, A1, A2), and blocking queries wake
//! in bounded time (R8).
//!
//! One client writes `facts` into every table. The others read them in every way that `requests` knows. They often send
//! equal requests, so that client agents share and cache them. Their queries wait through faults, snapshots and restores.

mod facts;
mod requests;
mod writer;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;

use self::facts::{Claim, Fact, Ledger};
pub use self::facts::{MARKER, NAME, plain};
use self::requests::{Mode, Request};
use self::writer::Writer;
use super::http::Reply;
use super::{About, Calm, Client, Shared, Workload, dns};
use crate::event;
use crate::node::Setup;
use crate::reached::{self, Situation};
use crate::record::player::Player;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How long a request may take besides its wait.
const PATIENCE: Duration = Duration::from_secs(20);
/// The cluster counts as settled so long after the last fault.
const SETTLED: Duration = Duration::from_secs(15);
/// How soon a query ends after a change, or after its time, if the cluster was settled all along.
const SOON: Duration = Duration::from_secs(3);
/// How soon it ends after a change and the last fault otherwise.
const RECOVERED: Duration = Duration::from_secs(30);
/// How long clients go on in a settled cluster.
const SETTLED_ROUNDS: Duration = Duration::from_secs(8);
/// Between two looks at a query that waits.
const AGAIN: Duration = Duration::from_millis(250);

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct Answers {
    clients: u32,
    /// The writer's longest pause, in milliseconds. A lost wake-up shows only if the next change does not come soon.
    pause: u64,
    fresh_names: bool,
    /// Whether the audit waits for the cluster to settle, which the tight bounds need.
    settles: bool,
    ledger: Mutex<Ledger>,
    open: Mutex<BTreeMap<Player, Open>>,
    audited: AtomicBool,
    judged: AtomicU64,
}

/// A request without an answer yet.
#[derive(Debug)]
struct Open {
    request: Request,
    index: u64,
    /// When its answer was known to have changed.
    changed: Option<Duration>,
}

#[async_trait]
impl Workload for Answers {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "answers");
        let clients = if rng.chance(850) { rng.between(4, 8) as u32 } else { 0 };
        let (pause, fresh_names) = (*rng.pick(&[200, 1_000, 4_000]), rng.chance(500));
        Answers { clients, pause, fresh_names, settles: rng.chance(300), ..Answers::default() }
    }

    fn about(&self) -> About {
        let what = "read every table by many routes, modes, caches, tokens and DNS, and wait for changes";
        let verdict = "every answer was as fresh as it claimed, every blocking query woke up";
        About { name: "answers", letter: "v", what, verdict, checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "one writes every table, and the others read by many routes, caches and DNS".into()
    }

    fn configure(&self, setup: &mut Setup) {
        setup.names.get_or_insert(self.fresh_names);
    }

    async fn play(&self, mut client: Client) {
        if client.player.nth == 1 {
            let mut writer = Writer { client, ledger: &self.ledger };
            while writer.client.goes_on() {
                writer.step(self.pause).await;
            }
            return;
        }
        while client.goes_on() {
            self.read(&mut client).await;
        }
    }

    /// Nothing is written any more, so a query that has missed a change still waits.
    async fn audit(&self, calm: &Calm) -> Result<(), String> {
        calm.world.sleep(2 * AGAIN).await;
        let late = || hold(&self.open).values().find(|open| open.changed.is_some()).map(|open| format!("{open:?}"));
        calm.until(2 * RECOVERED, || late().map_or(Ok(()), |open| Err(format!("R8: {open} still waits")))).await?;
        if self.settles {
            let unsettled = || !calm.shared.is_undisturbed_since(trace::now().saturating_sub(SETTLED));
            calm.until(4 * SETTLED, || if unsettled() { Err("faults do not end".into()) } else { Ok(()) }).await?;
            calm.world.timeout(SETTLED_ROUNDS, self.play_settled(calm)).await;
        }
        self.audited.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("answers checked for age and rights", self.judged.load(Ordering::Relaxed))]
    }
}

impl Answers {
    /// A writer and some readers, until this is dropped.
    async fn play_settled(&self, calm: &Calm) {
        let mut writer = Writer { client: calm.client(), ledger: &self.ledger };
        let write = async {
            loop {
                writer.step(400).await;
            }
        };
        let read = async || {
            let mut client = calm.client();
            loop {
                self.read(&mut client).await;
            }
        };
        tokio::join!(write, read(), read(), read(), read());
    }

    /// Draws a request, often the one that another client has open, and sends it.
    async fn read(&self, client: &mut Client) {
        let tokens = hold(&self.ledger).tokens.len();
        let open = hold(&self.open).values().next().map(|open| open.request);
        let drawn = Request::draw(&mut client.rng, &client.shared.nodes, &client.shared.setup, tokens);
        match client.rng.below(10) {
            0 => self.resolve(client, drawn).await,
            1..5 => self.follow(client, open.unwrap_or(drawn)).await,
            _ => self.follow(client, drawn).await,
        }
        client.pause(20, 300).await;
    }

    /// Asks once, and then waits for some changes.
    async fn follow(&self, client: &mut Client, request: Request) {
        let (shared, player) = (client.shared.clone(), client.player);
        client.http.turn_to(request.node);
        client.http.token =
            request.token.map(|place| hold(&self.ledger).tokens[place].secret.clone()).unwrap_or_default();
        client.http.cache_control = if let Mode::Cached(control) = request.mode { control } else { "" };
        if matches!(request.mode, Mode::Cached(_)) {
            shared.asks_cache(
                &client.machine.name,
                request.node,
                &format!("{} {}", request.view.path, client.http.token),
            );
        }
        let (mut index, mut answered) = (0, trace::now());
        for _ in 0..client.rng.between(2, 5) {
            let (sent, path) = (trace::now(), request.path(index));
            let spans = [Situation::Snapshot, Situation::Restore].map(reached::count);
            self.begin(&shared, player, request, index);
            let world = client.world.clone();
            let reply = tokio::select! {
                biased;
                reply = client.send(Method::GET, &path, "", request.wait * 2 + PATIENCE) => reply,
                () = async {
                    while self.may_wait(&shared, player, answered, sent) {
                        world.sleep(AGAIN).await;
                    }
                } => Reply::Lost,
            };
            hold(&self.open).remove(&player);
            let Reply::Answer { status, index: newer, contact, age, body, .. } = reply else { return };
            event!("answer", "{path} at {}: {status}, index {newer}, contact {contact:?}, age {age:?}", request.node);
            let exact = matches!(request.mode, Mode::Default | Mode::Consistent) && shared.setup.max_stale.is_none();
            if !(matches!(status, 200 | 404) || (status == 403 && exact)) {
                return;
            }
            let claim =
                Claim { token: request.token, as_of: sent.saturating_sub(request.age(&shared.setup, contact, age)) };
            let text = plain(&body);
            for fact in request.view.facts {
                self.judge(&shared, claim, *fact, fact.newest_in(&text), &format!("{path} at {}", request.node));
            }
            if request.mode == Mode::Cached("max-age=2") && index == 0 && age.is_some_and(|age| age.as_secs() > 2) {
                shared.contradict("R7", format!("{path} at {} has the age {age:?}, above max-age", request.node));
            }
            if matches!(request.mode, Mode::MaxStale(most) if contact > most) {
                shared.contradict("R7", format!("{path} at {} has the age {contact:?}, above max_stale", request.node));
            }
            let settled = shared.is_undisturbed_since(answered.saturating_sub(SETTLED));
            let rare = [
                (Situation::SettledWakeUp, settled && index > 0 && newer > index),
                (Situation::OldCachedAnswer, request.can_block() && age.is_some_and(|age| !age.is_zero())),
                (Situation::WaitOverSnapshot, index > 0 && reached::count(Situation::Snapshot) > spans[0]),
                (Situation::WaitOverRestore, index > 0 && reached::count(Situation::Restore) > spans[1]),
                (Situation::RevokedToken, !hold(&self.ledger).has_rights(request.token, sent)),
            ];
            rare.into_iter().filter(|(_, happened)| *happened).for_each(|(situation, _)| reached::note(situation));
            if status != 200 || !(settled || client.goes_on()) {
                return;
            }
            (index, answered) = (if request.can_block() { newer } else { 0 }, trace::now());
            if client.rng.chance(300) {
                index = 0;
                client.pause(100, 2_000).await;
            }
        }
    }

    fn begin(&self, shared: &Shared, player: Player, request: Request, index: u64) {
        let mut open = hold(&self.open);
        if index > 0
            && shared.is_agent(request.node)
            && open.values().any(|it| (it.request, it.index) == (request, index))
        {
            reached::note(Situation::EqualQueries);
        }
        open.insert(player, Open { request, index, changed: None });
    }

    /// Judges an open request, whose index is from the answer at `answered`. Returns whether to go on waiting.
    fn may_wait(&self, shared: &Shared, player: Player, answered: Duration, sent: Duration) -> bool {
        let (ledger, mut open, now) = (hold(&self.ledger), hold(&self.open), trace::now());
        let Some(Open { request, index, changed }) = open.get_mut(&player) else { return false };
        if self.audited.load(Ordering::Relaxed) || shared.machines.severed_since(request.node.ip(), answered) {
            return false;
        }
        let sees = ledger.has_rights(request.token, answered)
            && ledger.complete.is_some_and(|it| !shared.restored_since(it.sent));
        let fresh = request.token.is_none_or(|place| !shared.restored_since(ledger.tokens[place].created.sent));
        *changed = ledger.changed_after(request.view.facts, answered).filter(|_| *index > 0 && sees && fresh);
        let settled = shared.is_undisturbed_since(answered.saturating_sub(SETTLED));
        let longest = shared.setup.timeouts.map_or(request.wait, |timeouts| timeouts.max_query_time.min(request.wait));
        let why = match *changed {
            Some(at) if settled && now > at.max(sent) + SOON => format!("changed at {at:?}"),
            Some(at) if now > at.max(sent) + RECOVERED && shared.is_undisturbed_since(now - RECOVERED) => {
                format!("changed at {at:?}")
            }
            _ if settled && now > sent + longest.mul_f64(1.1) + SOON => format!("may wait for {longest:?}"),
            _ => return true,
        };
        shared.contradict(
            "R8",
            format!("{} at {} since {sent:?} still waits, and {why}", request.path(*index), request.node),
        );
        false
    }

    /// Looks the service up by DNS, which has all rights.
    async fn resolve(&self, client: &mut Client, Request { node, .. }: Request) {
        let (sent, shared) = (trace::now(), &client.shared);
        let Some(ports) = dns::ports(&client.world, node, NAME, &mut client.rng).await else { return };
        let cached = shared.setup.dns_cache
            && shared.is_agent(node)
            && !shared.is_undisturbed_since(sent.saturating_sub(SETTLED));
        let age = if shared.setup.names == Some(true) { Some(Duration::ZERO) } else { shared.setup.max_stale };
        if let Some(age) = age.filter(|_| !cached) {
            let claim = Claim { token: None, as_of: sent.saturating_sub(age.mul_f64(1.011)) };
            self.judge(
                shared,
                claim,
                Fact::Service,
                ports.last().map(|port| usize::from(*port)),
                &format!("DNS at {node}"),
            );
        }
    }

    fn judge(&self, shared: &Shared, claim: Claim, fact: Fact, shown: Option<usize>, by: &str) {
        self.judged.fetch_add(1, Ordering::Relaxed);
        if let Err((guarantee, since, sentence)) = hold(&self.ledger).judge(claim, fact, shown) {
            shared.contradict_since(since, guarantee, format!("by {by}, {sentence}"));
        }
    }
}
