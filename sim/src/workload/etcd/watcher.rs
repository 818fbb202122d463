//! A watch that resumes at any server after the last revision that it has heard of, as etcd's client does (E2, E3).

use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_base::probe;
use serde_json::{Value, json};

use super::stream::StreamMessages;
use super::{ALL, EtcdWorkload, call, decode, encode, list, number, report, revision};
use crate::trace;
use crate::workload::WorkloadClient;
use crate::world::hold;

/// How often a silent watch asks its server whether it has a leader.
const POLL: Duration = Duration::from_millis(250);
/// A server that has said no for this long must have ended its watches.
const LEADERLESS: Duration = Duration::from_secs(4);
/// A server that lives reports progress more often.
const SILENCE: Duration = Duration::from_secs(12);

struct Watcher<'a> {
    workload: &'a EtcdWorkload,
    /// `None` watches all keys.
    key: Option<&'static str>,
    /// It has had all events up to this revision.
    position: u64,
}

pub(super) async fn follow(workload: &EtcdWorkload, mut client: WorkloadClient, key: Option<&'static str>) {
    let mut watcher = Watcher { workload, key, position: 1 };
    while client.goes_on() {
        client.switch_server();
        // A watch can also begin at a revision that no server has yet.
        if client.rng.chance(250) {
            watcher.position = hold(&workload.ledger).newest() + client.rng.between(1, 12);
        }
        watcher.stream(&mut client).await;
        client.pause(20, 1_500).await;
    }
}

impl Watcher<'_> {
    /// Opens one watch after `position`, and checks its messages until it ends or it is time to switch servers.
    async fn stream(&mut self, client: &mut WorkloadClient) -> Option<()> {
        let (key, end) = self.key.map_or((ALL.into(), ALL), |key| (encode(key), ""));
        let create =
            json!({"key": key, "range_end": end, "start_revision": self.position + 1, "progress_notify": true});
        let requests = [json!({"create_request": create}), json!({"progress_request": {}})];
        let (began, stay) = (trace::now(), Duration::from_secs(*client.rng.pick(&[1, 5, 60])));
        let mut lines = StreamMessages::open(client, "watch", self.workload.is_http2, &requests).await?;
        // `denials` counts the polls in a row at which the server had no leader. Once those span `LEADERLESS`,
        // `overdue` is the server's revision, and the watch must deliver no later one.
        let (mut heard, mut denials, mut overdue) = (began, 0, None);
        while client.shared.storms()
            && (trace::now() < began + stay || denials > 0 || overdue.is_some())
            && trace::now() < heard + SILENCE
        {
            let Some(line) = client.world.timeout(POLL, lines.next()).await else {
                let is_suspect = denials > 0 || trace::now() > heard + POLL * 4;
                let leaderless_at = if is_suspect { revision_without_leader(client).await } else { None };
                denials = leaderless_at.map_or(0, |_| denials + 1);
                overdue = overdue.or(leaderless_at.filter(|_| POLL * denials > LEADERLESS));
                continue;
            };
            let line = line?;
            heard = trace::now();
            if line["error"]["message"] == "etcdserver: no leader" {
                probe!("a server without a leader ends an etcd watch");
            }
            let message = Some(&line["result"]).filter(|message| message.is_object())?;
            if let Some(last) = overdue.filter(|last| revision(message) > *last) {
                let server = client.http.server();
                let sentence =
                    format!("{server} had no leader for {LEADERLESS:?} at revision {last}, and its watch goes on");
                client.shared.contradict("E3", sentence);
                return None;
            }
            // After a compaction, the next watch starts at the compacted revision.
            if message["canceled"] == true {
                self.position = number(&message["compact_revision"]).checked_sub(1)?;
                return None;
            } else if message["created"] != true {
                self.take(client, message);
            }
        }
        None
    }

    /// Checks a message with events or with progress.
    fn take(&mut self, client: &WorkloadClient, message: &Value) {
        let events = Vec::from_iter(list(&message["events"]));
        self.workload.events.fetch_add(events.len() as u64, Ordering::Relaxed);
        if events.is_empty() {
            probe!("an etcd watch hears of progress");
            return report(client, "E3", self.move_to(client, revision(message), false));
        }
        let revision = |event: &Value| number(&event["kv"]["mod_revision"]);
        for events in events.chunk_by(|one, other| revision(one) == revision(other)) {
            report(client, "E2", self.move_to(client, revision(events[0]), true));
            let shown = |event: &&Value| {
                (decode(&event["kv"]["key"]), event["type"].is_null().then(|| decode(&event["kv"]["value"])))
            };
            if self.key.is_none() {
                let noted = hold(&self.workload.ledger).note(self.position, events.iter().map(shown).collect());
                report(client, "E2", noted);
            }
        }
    }

    /// Advances to a revision that the watch hears of, by its events or as progress. Fails if the watch has skipped
    /// events, or goes back.
    fn move_to(&mut self, client: &WorkloadClient, revision: u64, has_events: bool) -> Result<(), String> {
        // `covered` is the last revision whose events must have come before this message.
        let (position, covered) = (std::mem::replace(&mut self.position, revision), revision - u64::from(has_events));
        let ledger = hold(&self.workload.ledger);
        // A restore takes one revision without events. It compacts all before, so this one is the next of a watch.
        let is_of_restore =
            |next: u64| next == position + 1 && !ledger.knows(next) && client.shared.restored_since(Duration::ZERO);
        let missed = match self.key {
            Some(key) => ledger.change_of(key, position, covered),
            None => (position + 1..=covered).find(|next| !is_of_restore(*next)),
        };
        let what = if has_events { "events" } else { "progress" };
        match missed {
            Some(missed) => Err(format!("a watch gets {what} of revision {revision}, and has missed {missed}")),
            None if covered < position => Err(format!("a watch gets {what} of revision {revision} after {position}")),
            None => Ok(()),
        }
    }
}

/// The revision of a server that responds at once that it has no leader.
async fn revision_without_leader(client: &mut WorkloadClient) -> Option<u64> {
    let requested_at = trace::now();
    let status = call(client, "maintenance/status", json!({})).await.ok()?;
    (status["leader"].is_null() && trace::now() < requested_at + POLL).then(|| revision(&status))
}

/// Whether a new watch gets the event of a write.
pub(super) async fn sees_a_write(client: &mut WorkloadClient, is_http2: bool) -> Result<(), String> {
    let (key, server) = (encode("audit"), client.http.server());
    let mut lines = StreamMessages::open(client, "watch", is_http2, &[json!({"create_request": {"key": key}})])
        .await
        .ok_or("no etcd watch opens")?;
    client.world.timeout(LEADERLESS, lines.next()).await.flatten().ok_or("no etcd watch is created")?;
    let written = revision(&call(client, "kv/put", json!({"key": key})).await?);
    while let Some(Some(line)) = client.world.timeout(LEADERLESS, lines.next()).await {
        if list(&line["result"]["events"]).any(|event| number(&event["kv"]["mod_revision"]) == written) {
            return Ok(());
        }
    }
    Err(format!("E2: an etcd watch at {server} does not get revision {written}"))
}
