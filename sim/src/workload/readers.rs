//! Readers of the event stream: each follows the keys under a prefix with the product's own client, over lost connections
//! and from server to server, and writes down what it was told and up to where. Now and then one begins anew from an earlier
//! index, which must give the same again. What the tapes prove is for `check::stream`.
//!
//! In two of five runs the history has only 20 to 400 revisions. A reader may be told of lost events only if it had not
//! yet read them. A historical read returns what a read returned at that time. In calm, every reader catches up within
//! 15 s (R5).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use quorate::client::address::Address;
use quorate::client::http::Http;
use quorate::client::kv::Pair;
use quorate::client::stream::follow::{Follower, Step};
use quorate::client::stream::{Event, WatchOptions};
use quorate::world::{Instant, World};

use super::registers::RegisterClient;
use super::{CalmCluster, SharedRunState, Workload, WorkloadClient, WorkloadInfo, display};
use crate::check::{self, CheckReport, Checker};
use crate::event;
use crate::record::evidence::RunEvidence;
use crate::record::history::Outcome;
use crate::record::player::RecordedClient;
use crate::record::tape::{StreamRecording, StreamedChange, StreamedRow};
use crate::rng::Rng;
use crate::world::hold;

/// How often a reader looks up from its stream.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a reader rests, now and then, while the stream goes on.
const REST: Duration = Duration::from_secs(3);
/// How long a reader that has lost its connection waits for the next.
const PAUSE: Duration = Duration::from_millis(150);
/// How soon readers must have read all there is, in calm: what they began in the storm may be lost.
const SOON: Duration = Duration::from_secs(15);
/// A key that all readers read.
const KEY: &str = "k0";

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct ReadersWorkload {
    /// Clients.
    pub clients: u32,
    tapes: Mutex<Tapes>,
}

const CHECKER: Checker = ("stream", "R5: the event stream has no gap, and tells everybody the same");

#[async_trait]
impl Workload for ReadersWorkload {
    fn draw(seed: u64) -> Self {
        ReadersWorkload { clients: Rng::named(seed, "readers").below(3) as u32, tapes: Mutex::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "follow the keys under a prefix by the event stream, with the product's own client";
        WorkloadInfo {
            name: "readers",
            letter: "r",
            what,
            verdict: "the event stream had no gap",
            checkers: &[CHECKER],
        }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "each follows a prefix in the event stream".into()
    }

    async fn play(&self, client: WorkloadClient) {
        let WorkloadClient { player, world, shared, mut rng, .. } = client;
        let prefix = *rng.pick(&["", "k", "k0"]);
        // Readers that have read nothing yet are behind, too.
        hold(&self.tapes).begin(player, prefix, 0);
        let mut since = Some(0);
        // Once the audit has named the running nodes, the reader is `settled`: it stays at one of them, and catches up.
        let mut settled = false;
        loop {
            let at = hold(&self.tapes).at.clone();
            settled |= at.is_some();
            let node = *rng.pick(&at.unwrap_or_else(|| shared.nodes.clone()));
            let Ok(address) = node.to_string().parse::<Address>() else { return };
            let Ok(http) = Http::new(world.clone(), address, None) else { return };
            let mut reader = Reader { player, prefix, shared: &shared, tapes: &self.tapes };
            let switch_at = world.clock.now() + Duration::from_millis(rng.between(1_000, 8_000));
            since = reader.follow(&world, &http, since, |now| now >= switch_at && !settled, settled, &mut rng).await;
            if !settled && rng.chance(250) {
                since = reader.again(&mut rng);
            }
        }
    }

    /// Every reader comes to the end soon.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        if hold(&self.tapes).tapes.is_empty() {
            return Ok(());
        }
        hold(&self.tapes).at = Some(calm.nodes.clone());
        let mut clerk = RegisterClient::new(calm.client());
        clerk.put(KEY).await;
        let Outcome::Read { found: Some(last), .. } = clerk.get(KEY).await else {
            return Err(format!("a read of {KEY} in calm was not answered"));
        };
        calm.until(SOON, || {
            let tapes = hold(&self.tapes);
            let behind = tapes.behind(last.modify_index);
            let Some(tape) = behind.first() else { return Ok(()) };
            Err(format!("{} has come to {}, and not to {}", tape.client, tape.end, last.modify_index))
        })
        .await
    }

    fn check(&self, seen: &RunEvidence, report: &mut CheckReport) {
        report.add(CHECKER.0, None, check::stream::check(&hold(&self.tapes).tapes, seen.recorder.history()));
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let Tapes { tapes, .. } = &*hold(&self.tapes);
        let records: usize = tapes.iter().map(|tape| tape.records.len()).sum();
        vec![("records of event streams", records as u64)]
    }
}

/// What all readers were told. A *tape* records one stretch of a stream without a gap.
#[derive(Debug, Default)]
struct Tapes {
    /// In the order of their beginnings.
    tapes: Vec<StreamRecording>,
    /// In calm, the nodes to read at.
    at: Option<Vec<SocketAddr>>,
    /// The reader's tape that is being written.
    current: BTreeMap<RecordedClient, usize>,
}

impl Tapes {
    fn begin(&mut self, client: RecordedClient, prefix: &str, begin: u64) {
        self.current.insert(client, self.tapes.len());
        self.tapes.push(StreamRecording { client, prefix: prefix.into(), begin, end: begin, records: Vec::new() });
    }

    fn current(&mut self, client: RecordedClient) -> Option<&mut StreamRecording> {
        self.current.get(&client).map(|position| &mut self.tapes[*position])
    }

    /// Readers that have not come to an index.
    fn behind(&self, index: u64) -> Vec<&StreamRecording> {
        let current = self.current.values().map(|position| &self.tapes[*position]);
        current.filter(|tape| tape.end < index).collect()
    }
}

struct Reader<'a> {
    player: RecordedClient,
    prefix: &'static str,
    shared: &'a SharedRunState,
    tapes: &'a Mutex<Tapes>,
}

impl Reader<'_> {
    /// Reads at one server until it is time to switch, or the stream breaks. Returns the index to resume after.
    async fn follow(
        &mut self,
        world: &World,
        http: &Http,
        since: Option<u64>,
        is_time_to_switch: impl Fn(Instant) -> bool,
        settled: bool,
        rng: &mut Rng,
    ) -> Option<u64> {
        let options = WatchOptions { prefix: self.prefix.into(), since, prev: true, datacenter: None };
        let mut follower = Follower::new(http, options);
        loop {
            let delivered = world.timeout(POLL_INTERVAL, follower.next()).await;
            // The audit has begun, so return to let the caller choose one of the running nodes.
            let news = !settled && !self.shared.storms() && hold(self.tapes).at.is_some();
            match delivered {
                None => {}
                Some(Ok(Step::Record(record))) => {
                    if let Some(oldest) = self.delivered(record.event) {
                        return Some(oldest);
                    }
                    if !settled && rng.chance(20) {
                        let rest = rng.within(REST);
                        world.sleep(rest).await;
                    }
                }
                // In calm the server that was asked is there: the pause is the client's own.
                Some(Ok(Step::Lost { .. })) if settled => {}
                Some(Ok(Step::Lost { why: reason, .. })) => {
                    event!("stream", "{} lost: {reason}", self.player);
                    // Each connection takes a port, of which a host has so many.
                    world.sleep(PAUSE).await;
                    return follower.index();
                }
                Some(Err(refused)) => {
                    let sentence =
                        format!("{} after index {}: {refused}", self.player, display::listed(follower.index()));
                    self.shared.contradict("R5", sentence);
                    return None;
                }
            }
            if news || is_time_to_switch(world.clock.now()) {
                return follower.index();
            }
        }
    }

    /// Records an event on the reader's current tape. After a gap or a restore, it begins a new tape, and returns the
    /// index at which the stream must be opened again.
    fn delivered(&self, event: Event) -> Option<u64> {
        let mut tapes = hold(self.tapes);
        let tape = tapes.current(self.player)?;
        match event {
            Event::Changes { index, changes } => {
                event!("stream", "{} {index}: {} changes", self.player, changes.len());
                let row = |pair: Option<Pair>| pair.map(StreamedRow::from);
                let changes = changes.into_iter().map(|change| StreamedChange {
                    key: change.key,
                    before: row(change.prev),
                    after: row(change.entry),
                });
                tape.records.push((index, changes.collect()));
                tape.end = index;
            }
            Event::Bookmark { index } => {
                event!("stream", "{} bookmark {index}", self.player);
                tape.end = index;
            }
            Event::Gone { index, oldest } => {
                event!("stream", "{} at {index}: gone up to {oldest}", self.player);
                // Where nothing happened under the prefix, the server may have come further than it had told.
                if index < tape.end || oldest <= index {
                    let sentence = format!(
                        "{} has come to {}, and is told that changes from {index} to {oldest} are gone",
                        self.player, tape.end
                    );
                    self.shared.contradict("R5", sentence);
                }
                tapes.begin(self.player, self.prefix, oldest);
                return Some(oldest);
            }
            Event::Epoch { index, oldest, epoch } => {
                event!("stream", "{} at {index}: a backup was restored at {epoch}", self.player);
                if index < tape.end
                    || epoch <= index
                    || oldest < epoch
                    || !hold(&self.shared.restores).since(Duration::ZERO)
                {
                    let sentence = format!(
                        "{} has come to {}, and is told at {index} of a restore at {epoch}, and to begin at {oldest}",
                        self.player, tape.end
                    );
                    self.shared.contradict("R5", sentence);
                }
                tapes.begin(self.player, self.prefix, oldest);
                return Some(oldest);
            }
        }
        None
    }

    /// Begins a new tape at an earlier index.
    fn again(&self, rng: &mut Rng) -> Option<u64> {
        let mut tapes = hold(self.tapes);
        let end = tapes.current(self.player)?.end;
        let begin = end.saturating_sub(rng.below(60));
        tapes.begin(self.player, self.prefix, begin);
        Some(begin)
    }
}
