//! Campaigns: clients follow `docs/reference/campaigns.md`, and compete with the Rust client for its locks (G7, G8).
//!
//! Beside the faults of the run, they drop responses, and send copies of their requests later. Their holds and their fenced
//! writes go into the history of [the locks](super::locks), so `check::locks` compares the two kinds of holders.
//!
//! One more lock is only theirs. It elects the leader of a service, or belongs to a job (`job.rs`). The last client checks
//! the published values and the leader's name (`reader.rs`). Start with `candidate.rs`.
//!
//! In calm, a resignation must pass the lock on at once, and all candidates must end within 20 s.

mod candidate;
mod job;
mod reader;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::api::lock::Campaigned;
use quorate_model::obligations::{self, Origin};
use serde_json::Value;

use super::locks::{self, SharedLocks};
use super::{CalmCluster, SharedRunState, Workload, WorkloadClient, WorkloadInfo};
use crate::check::{self, CheckReport};
use crate::record::book::LockHistory;
use crate::record::evidence::RunEvidence;
use crate::rng::Rng;
use crate::world::hold;

/// The name of the workload.
pub const NAME: &str = "campaigns";
/// The service whose leader is elected, and its lock.
const SERVICE: &str = "elected";
const SERVICE_LOCK: &str = "campaigns/leader";
const JOB_LOCK: &str = "campaigns/job";
/// How long calm may take to end every candidate: the longest TTL, and an election.
const ENDED: Duration = Duration::from_secs(20);

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct CampaignsWorkload {
    /// Clients that campaign.
    campaigners: u32,
    /// Longest TTL, in seconds.
    ttl: u64,
    /// The lock beside those of the Rust client: that of the service, or that of the job.
    own_lock: &'static str,
    /// Set if the Rust client's workload plays too.
    rivals: Option<SharedLocks>,
    history: Arc<Mutex<LockHistory>>,
    ledger: Mutex<CampaignLedger>,
}

/// What the clients have sent and seen, apart from their holds.
#[derive(Debug, Default)]
struct CampaignLedger {
    /// The values that a client has sent together with a candidate. No other value may be published.
    entered: BTreeSet<String>,
    /// The value of a lock's key at a revision, according to the holder with that fence or to a reader.
    values: BTreeMap<(String, u64), String>,
    /// The periods in which the job has succeeded, each with the time at which its record was sent.
    runs: BTreeMap<u64, Duration>,
    terms: u64,
    dropped: u64,
    copies: u64,
    lookups: u64,
}

impl CampaignsWorkload {
    /// Lets the clients campaign for the locks of the Rust client, whose checker then judges their holds.
    pub fn compete_with(&mut self, rivals: SharedLocks) {
        self.history = rivals.history.clone();
        self.rivals = Some(rivals);
    }

    fn pick_lock(&self, rng: &mut Rng) -> String {
        match &self.rivals {
            Some(rivals) if rng.chance(500) => locks::key(rng.below(rivals.count)),
            _ => self.own_lock.into(),
        }
    }

    /// Whether campaigns publish values in this lock. A meddler would turn them into data, which the Rust client spares.
    fn has_values(&self, lock: &str) -> bool {
        lock == self.own_lock || self.rivals.as_ref().is_some_and(|rivals| !rivals.has_meddler)
    }

    /// Notes the value of a lock's key at a revision. A grant's revision is its fence, and has its holder's value (G7).
    fn note_value(&self, shared: &SharedRunState, lock: &str, revision: u64, value: &str) {
        let earlier = hold(&self.ledger).values.insert((lock.into(), revision), value.into());
        if let Some(earlier) = earlier.filter(|earlier| earlier != value) {
            let sentence = format!("{lock} has both the values {earlier:?} and {value:?} under fence {revision}");
            shared.contradict("G7", sentence);
        }
    }
}

#[async_trait]
impl Workload for CampaignsWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, NAME);
        CampaignsWorkload {
            campaigners: rng.between(2, 3) as u32,
            ttl: rng.between(1, 3),
            own_lock: if rng.chance(600) { SERVICE_LOCK } else { JOB_LOCK },
            rivals: None,
            history: Arc::default(),
            ledger: Mutex::default(),
        }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "campaign for the locks of the Rust client, for the name of a service whose health flaps, or for a \
                    job. They drop responses, repeat requests late, and resign or crash. One reads the published \
                    values and the leader's name";
        WorkloadInfo { name: NAME, letter: "ca", what, verdict: "no campaign had two leaders", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.campaigners + 1
    }

    fn drawn(&self) -> String {
        let rivals = if self.rivals.is_some() { " and the Rust client's locks" } else { "" };
        format!(
            "which campaign for {}{rivals}, with TTLs of up to {} s, while the last one reads",
            self.own_lock, self.ttl
        )
    }

    async fn play(&self, mut client: WorkloadClient) {
        if client.player.nth > self.campaigners {
            return reader::play(client, self).await;
        }
        while client.goes_on() {
            client.switch_server();
            candidate::campaign(&mut client, self).await;
            client.pause(20, 400).await;
        }
    }

    fn has_clocks(&self) -> bool {
        true
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let (mut client, retry) = (calm.client(), calm.retry(ENDED));
        passes_on_at_once(&mut client).await?;
        while retry.again(has_no_candidates(&mut client).await).await? {}
        Ok(())
    }

    fn check(&self, seen: &RunEvidence, report: &mut CheckReport) {
        if self.rivals.is_none() {
            report.add(locks::CHECKER.0, None, check::locks::check(&hold(&self.history), &seen.restores));
        }
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let ledger = hold(&self.ledger);
        vec![
            ("terms of candidates", ledger.terms),
            ("responses dropped", ledger.dropped),
            ("requests repeated late", ledger.copies),
            ("lookups of a leader", ledger.lookups),
            ("runs of a job", ledger.runs.len() as u64),
        ]
    }
}

/// Counts a successful request whose response is checked, for the obligations of a sweep.
fn count_checked(method: &Method, path: &str) {
    obligations::count_request(Origin::Random, method.as_str(), path, 200);
}

/// A waiter leads as soon as the holder has resigned (G7). A cluster that grants no lock to a candidate shows nothing here.
async fn passes_on_at_once(client: &mut WorkloadClient) -> Result<(), String> {
    const LOCK: &str = "/v1/lock/campaigns/audit";
    let mut candidates = Vec::new();
    // The first request of each creates it. With the second, one gets the lock, and the other joins the queue.
    for should_lead in [true, false] {
        let Some(new) = request(client, &format!("{LOCK}?ttl=4s")).await else { return Ok(()) };
        let Some(joined) = request(client, &format!("{LOCK}?ttl=4s&candidate={}", new.candidate)).await else {
            return Ok(());
        };
        if joined.fence.is_some() != should_lead {
            return Ok(());
        }
        candidates.push(joined.candidate);
    }
    let resignation = |candidate: &str| format!("{LOCK}?candidate={candidate}");
    client.call(Method::DELETE, &resignation(&candidates[0]), Value::Null).await?;
    let next = request(client, &format!("{LOCK}?ttl=4s&candidate={}", candidates[1])).await;
    client.call(Method::DELETE, &resignation(&candidates[1]), Value::Null).await?;
    match next {
        Some(Campaigned { fence: None, .. }) => Err("G7: a waiter does not lead after the holder has resigned".into()),
        _ => Ok(()),
    }
}

async fn request(client: &mut WorkloadClient, path: &str) -> Option<Campaigned> {
    serde_json::from_value(client.put(path, Value::Null).await.ok()?).ok()
}

async fn has_no_candidates(client: &mut WorkloadClient) -> Result<(), String> {
    let sessions: Vec<Value> = client.get("/v1/session/list").await?;
    match sessions.iter().find(|session| session["Name"] == "candidate") {
        Some(session) => Err(format!("L14: a candidate lives on that nobody renews: {session}")),
        None => Ok(()),
    }
}
