//! What the agents have acknowledged of each instance, and what a reader must therefore see (S1, S2).
//!
//! A program does one thing after the other, and counts a change as under way from before it is sent. So what is certain when a
//! read begins, and has not been touched when it ends, must be what the read shows. A change without a response leaves
//! an instance of which nobody knows how it stands; its program gives it up.
//!
//! Instances are told apart by their ports: every way of looking shows these.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use quorate::state::catalog::CheckStatus;

/// An instance as it was registered and reported last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InstanceState {
    /// The worst of its own checks.
    pub status: CheckStatus,
    /// Which of its registrations it is.
    pub version: u32,
}

impl fmt::Display for InstanceState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in its registration {}", super::word(self.status), self.version)
    }
}

/// What an agent has acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcknowledgedInstance {
    /// `None` if the instance was taken back.
    pub shape: Option<InstanceState>,
    /// Since when.
    pub since: Duration,
    /// From then on its program may have been silent for too long.
    pub until: Duration,
}

/// One instance.
#[derive(Debug, Clone)]
pub struct InstanceRecord {
    /// The service.
    pub service: String,
    /// Where its agent is.
    pub agent: IpAddr,
    /// What its agent must know; `None` if nobody can say.
    pub kept: Option<AcknowledgedInstance>,
    /// Whether the cluster has heard of it.
    heard: bool,
    /// Counts the changes that were begun, so that a read can tell whether one overlapped it.
    moves: u64,
}

impl InstanceRecord {
    /// Since when its agent has known what it knows, or from a moment on if that is nothing.
    pub fn since(&self, moment: Duration) -> Duration {
        self.kept.map_or(moment, |known| known.since)
    }
}

/// All instances, by port.
#[derive(Debug, Default)]
pub struct InstanceLedger {
    entries: BTreeMap<u16, InstanceRecord>,
}

/// By port, each instance that is certain when a read begins, with its count of `moves` at that time.
pub struct LedgerSnapshot(BTreeMap<u16, (u64, AcknowledgedInstance)>);

/// How somebody looks for instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LookupKind {
    /// All instances, with their checks.
    All,
    /// Those whose checks pass, and those of their nodes.
    Passing,
    /// The names: those of which no check is critical.
    Names,
}

/// What was found: with the shape, where that is shown.
pub type ObservedInstances = BTreeMap<u16, Option<InstanceState>>;

/// Something that a reader was shown and must not be.
#[derive(Debug, PartialEq, Eq)]
pub struct WrongObservation {
    /// The promise.
    pub promise: &'static str,
    /// What it is.
    pub sentence: String,
    /// Since when it should have been otherwise.
    pub since: Duration,
    /// Whose instance it is.
    pub agent: IpAddr,
    /// Which instance it is.
    pub port: u16,
    /// How it should have been found, and how it was.
    pub certain: Option<InstanceState>,
    pub found: Option<Option<InstanceState>>,
}

impl InstanceLedger {
    /// A program is about to change an instance.
    pub fn begin(&mut self, port: u16, service: &str, agent: IpAddr) -> InstanceRecord {
        let new = || InstanceRecord { service: service.into(), agent, kept: None, heard: false, moves: 0 };
        let entry = self.entries.entry(port).or_insert_with(new);
        let before = entry.clone();
        (entry.kept, entry.heard, entry.moves) = (None, false, entry.moves + 1);
        before
    }

    /// The change was never sent.
    pub fn undo(&mut self, port: u16, before: InstanceRecord) {
        if let Some(entry) = self.entries.get_mut(&port) {
            (entry.kept, entry.heard) = (before.kept, before.heard);
        }
    }

    /// The change was acknowledged; `heard` says whether by the cluster, or by the agent alone.
    pub fn settle(&mut self, port: u16, known: AcknowledgedInstance, heard: bool) {
        if let Some(entry) = self.entries.get_mut(&port) {
            (entry.kept, entry.heard) = (Some(known), heard);
        }
    }

    /// All instances.
    pub fn entries(&self) -> impl Iterator<Item = (u16, &InstanceRecord)> {
        self.entries.iter().map(|(port, entry)| (*port, entry))
    }

    /// What is certain of a service now.
    pub fn glimpse(&self, service: &str) -> LedgerSnapshot {
        let heard = self.entries.iter().filter(|(_, entry)| entry.service == service && entry.heard);
        LedgerSnapshot(heard.filter_map(|(port, entry)| Some((*port, (entry.moves, entry.kept?)))).collect())
    }

    /// Looks for what cannot be in a response that has come now, to a request sent after the glimpse.
    pub fn evaluate(
        &self,
        glimpse: &LedgerSnapshot,
        lookup_kind: LookupKind,
        found: &ObservedInstances,
        now: Duration,
    ) -> Vec<WrongObservation> {
        let mut wrong = Vec::new();
        for (port, (moves, known)) in &glimpse.0 {
            // Skip an instance that was changed during the read, or whose TTL may have run out.
            let Some(entry) = self.entries.get(port).filter(|entry| entry.moves == *moves && now < known.until) else {
                continue;
            };
            let (certain, found) = (known.shape, found.get(port).copied());
            if let Some((promise, what)) = fault(certain, lookup_kind, found) {
                let (service, since, agent) = (&entry.service, known.since, entry.agent);
                let lookup = match lookup_kind {
                    LookupKind::All => "/v1/health/service",
                    LookupKind::Passing => "/v1/health/service?passing",
                    LookupKind::Names => "DNS",
                };
                let sentence = format!("{service} at port {port}, registered at {agent}, {what} by {lookup}");
                wrong.push(WrongObservation { promise, sentence, since, agent, port: *port, certain, found });
            }
        }
        wrong
    }
}

/// The guarantee that a lookup breaks, and how. `certain` is `None` for a deregistered instance. `found` is `None` if
/// the response lacks the instance, and `Some(None)` if it shows no state, as with DNS.
fn fault(
    certain: Option<InstanceState>,
    lookup_kind: LookupKind,
    found: Option<Option<InstanceState>>,
) -> Option<(&'static str, String)> {
    match (certain, found) {
        (None, Some(_)) => Some(("S1", "was taken back, and is found".into())),
        // The other lookups may leave an instance out because of its node's checks.
        (Some(shape), None) if lookup_kind == LookupKind::All => Some(("S1", format!("is {shape}, and is not found"))),
        (Some(shape), Some(_)) if lookup_kind == LookupKind::Names && shape.status == CheckStatus::Critical => {
            Some(("S2", "is critical, and is handed out".into()))
        }
        (Some(shape), Some(_)) if lookup_kind == LookupKind::Passing && shape.status != CheckStatus::Passing => {
            Some(("S2", format!("is {shape}, and is handed out")))
        }
        (Some(shape), Some(Some(other))) if shape != other => {
            Some(("S1", format!("is {shape}, and is shown as {other}")))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use CheckStatus::{Critical, Passing, Warning};

    const AGENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    fn shape(status: CheckStatus, version: u32) -> Option<InstanceState> {
        Some(InstanceState { status, version })
    }

    fn known(shape: Option<InstanceState>) -> AcknowledgedInstance {
        AcknowledgedInstance { shape, since: Duration::from_secs(1), until: Duration::from_secs(9) }
    }

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// What is wrong if an instance is so and a reader finds that.
    fn verdict(
        certain: Option<InstanceState>,
        lookup_kind: LookupKind,
        found: Option<Option<InstanceState>>,
    ) -> Option<&'static str> {
        let mut ledger = InstanceLedger::default();
        ledger.begin(80, "web", AGENT);
        ledger.settle(80, known(certain), true);
        let glimpse = ledger.glimpse("web");
        let found = found.map(|found| (80, found)).into_iter().collect();
        ledger.evaluate(&glimpse, lookup_kind, &found, at(2)).first().map(|wrong| wrong.promise)
    }

    #[test]
    fn what_is_certain_must_be_found_as_it_is() {
        let well = shape(Passing, 2);
        assert_eq!(verdict(well, LookupKind::All, Some(well)), None);
        assert_eq!(verdict(well, LookupKind::All, None), Some("S1"));
        assert_eq!(verdict(well, LookupKind::All, Some(shape(Passing, 1))), Some("S1"), "an older registration");
        assert_eq!(verdict(well, LookupKind::All, Some(shape(Critical, 2))), Some("S1"));
        assert_eq!(
            [LookupKind::Passing, LookupKind::Names].map(|lookup_kind| verdict(well, lookup_kind, None)),
            [None; 2],
            "its node may be ill"
        );
        assert_eq!(verdict(None, LookupKind::All, None), None);
        let lookup_kinds = [(LookupKind::All, well), (LookupKind::Passing, well), (LookupKind::Names, None)];
        assert_eq!(lookup_kinds.map(|(lookup_kind, found)| verdict(None, lookup_kind, Some(found))), [Some("S1"); 3]);
    }

    #[test]
    fn who_is_not_well_is_not_handed_out() {
        let (ill, weak) = (shape(Critical, 1), shape(Warning, 1));
        assert_eq!(verdict(ill, LookupKind::Passing, Some(ill)), Some("S2"));
        assert_eq!(verdict(ill, LookupKind::Names, Some(None)), Some("S2"));
        assert_eq!(verdict(weak, LookupKind::Passing, Some(weak)), Some("S2"));
        assert_eq!(verdict(weak, LookupKind::Names, Some(None)), None);
        assert_eq!(verdict(ill, LookupKind::All, Some(ill)), None);
    }

    #[test]
    fn nothing_is_said_of_what_changes_or_may_have_run_out() {
        let mut ledger = InstanceLedger::default();
        ledger.begin(80, "web", AGENT);
        assert!(ledger.glimpse("web").0.is_empty(), "it is being registered");
        ledger.settle(80, known(shape(Passing, 1)), false);
        assert!(ledger.glimpse("web").0.is_empty(), "the cluster has not heard of it");
        ledger.settle(80, known(shape(Passing, 1)), true);
        let glimpse = ledger.glimpse("web");
        let violations = |ledger: &InstanceLedger, now| {
            ledger.evaluate(&glimpse, LookupKind::All, &ObservedInstances::new(), at(now)).len()
        };
        assert_eq!((violations(&ledger, 8), violations(&ledger, 9)), (1, 0));
        let before = ledger.begin(80, "web", AGENT);
        assert_eq!(violations(&ledger, 8), 0, "it is being changed");
        ledger.undo(80, before);
        assert_eq!(violations(&ledger, 8), 0, "nor is it known of when it was not");
        assert_eq!(ledger.glimpse("web").0.len(), 1);
        assert!(ledger.glimpse("db").0.is_empty());
    }
}
