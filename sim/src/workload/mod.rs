//! Workloads: clients that ask the servers for something over real HTTP, misbehave, and write down what they saw.
//!
//! A workload is one file, with a type that is a [`Workload`]: what the seed draws for it, what its clients do, what must come
//! to pass in calm, how the run is checked, and what it reports. Scenes, pages, tables and `minimize` know no workload
//! by name; they ask the list, [`WORKLOADS`]. The steps for a new one are in `README.md` of this folder.
//!
//! The operator, who changes the cluster, is no workload: every run has one. The *storm* is the phase of a run in which
//! faults are injected. In the *calm* after it, each workload's *audit* checks the recovered cluster.

pub mod backups;
pub mod bystanders;
pub mod campaigns;
pub mod client;
pub mod consul_locks;
pub mod counters;
pub mod crowd;
pub mod datacenters;
pub mod display;
pub mod dns;
pub mod drills;
pub mod errands;
pub mod etcd;
pub mod freshness;
pub mod generated;
pub mod http;
pub mod locks;
pub mod machines;
pub mod majority;
pub mod meddler;
pub mod members;
pub mod mesh;
pub mod minority;
pub mod misconfigured;
pub mod operator;
pub mod outsiders;
pub mod processes;
pub mod quota;
pub mod readers;
pub mod registers;
mod restores;
pub mod revocations;
pub mod rights;
pub mod rows;
pub mod semaphores;
pub mod services;
pub mod shared;
pub mod tokens;
pub mod watchers;
pub mod witnesses;
pub mod xds;
pub mod zookeeper;

use std::any::Any;
use std::sync::Arc;

use async_trait::async_trait;

pub use client::{CalmCluster, WorkloadClient};
pub use machines::MachineAction;
pub use shared::{RunPhase, SharedRunState};

use crate::check::{CheckReport, Checker};
use crate::node::NodeSetup;
use crate::record::evidence::RunEvidence;
use crate::record::timeline::TimelineRow;

/// Draws a workload for a seed.
pub type Drawn = fn(u64) -> Arc<dyn Workload>;

/// All workloads. Their clients are numbered, and their audits run, in this order.
pub const WORKLOADS: &[Drawn] = &[
    draw::<generated::GeneratedWorkload>,
    draw::<quota::QuotaWorkload>,
    draw::<registers::RegistersWorkload>,
    draw::<locks::LocksWorkload>,
    draw::<watchers::WatchersWorkload>,
    draw::<readers::ReadersWorkload>,
    draw::<counters::CountersWorkload>,
    draw::<etcd::imports::EtcdImportsWorkload>,
    draw::<tokens::TokensWorkload>,
    draw::<services::ServicesWorkload>,
    draw::<freshness::FreshnessWorkload>,
    draw::<xds::XdsWorkload>,
    draw::<members::MembersWorkload>,
    draw::<crowd::CrowdWorkload>,
    draw::<rights::Rights>,
    draw::<outsiders::OutsidersWorkload>,
    draw::<bystanders::BystandersWorkload>,
    draw::<minority::MinorityWorkload>,
    draw::<semaphores::SemaphoresWorkload>,
    draw::<consul_locks::ConsulLocks>,
    draw::<misconfigured::MisconfiguredWorkload>,
    draw::<backups::BackupsWorkload>,
    draw::<mesh::MeshWorkload>,
    draw::<etcd::EtcdWorkload>,
    draw::<etcd::locks::EtcdLocks>,
    draw::<etcd::users::EtcdUsers>,
    draw::<zookeeper::ZooKeeperWorkload>,
    draw::<datacenters::DatacentersWorkload>,
    draw::<majority::MajorityWorkload>,
    draw::<revocations::RevocationsWorkload>,
    draw::<drills::DrillsWorkload>,
    draw::<processes::ProcessesWorkload>,
    draw::<witnesses::WitnessesWorkload>,
    draw::<campaigns::CampaignsWorkload>,
];

fn draw<W: Workload>(seed: u64) -> Arc<dyn Workload> {
    Arc::new(W::draw(seed))
}

/// What there is to say about a workload before it is drawn.
#[derive(Debug, Clone, Copy)]
pub struct WorkloadInfo {
    /// As scenarios name it.
    pub name: &'static str,
    /// What its clients' names begin with: `l` makes `l1`, `l2`.
    pub letter: &'static str,
    /// What they do, for `cargo sim list`.
    pub what: &'static str,
    /// What a run without a violation has shown, for its summary. The first of its counts is the evidence.
    pub verdict: &'static str,
    /// Checkers that only this workload calls.
    pub checkers: &'static [Checker],
}

/// Some clients of one kind, and all that concerns them. A value is drawn for each run, and keeps what its clients saw.
#[async_trait]
pub trait Workload: Any + Send + Sync {
    /// What the seed draws, from a stream of its own: `Rng::named(seed, "locks")`.
    fn draw(seed: u64) -> Self
    where
        Self: Sized;

    /// What there is to say about it.
    fn about(&self) -> WorkloadInfo;

    /// How many clients there are.
    fn clients(&self) -> u32;

    /// What else was drawn, in words.
    fn drawn(&self) -> String;

    /// Whether such a cluster has what its clients use.
    fn fits(&self, _setup: &NodeSetup) -> bool {
        true
    }

    /// Says what its clients need of the servers.
    fn configure(&self, _setup: &mut NodeSetup) {}

    /// One client, while [`WorkloadClient::goes_on`]. If it has not ended when all is to be quiet, it is dropped.
    async fn play(&self, client: WorkloadClient);

    /// Whether its clients count time on which something depends: their clocks run up to 1 % fast or slow.
    fn has_clocks(&self) -> bool {
        false
    }

    /// Whether its clients run servers, and so go on after [`SharedRunState::end_clients`].
    fn has_servers(&self) -> bool {
        false
    }

    /// Looks in calm, when all servers agree, for what must have come to pass, or soon must.
    ///
    /// # Errors
    /// With what is not so.
    async fn audit(&self, _calm: &CalmCluster) -> Result<(), String> {
        Ok(())
    }

    /// Checks the run when it is over. What a single client can tell is said at once, with
    /// [`SharedRunState::contradict`].
    fn check(&self, _seen: &RunEvidence, _report: &mut CheckReport) {}

    /// What is counted for the summary of a run and the table of a sweep: the same names in the same order, always.
    fn counts(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }

    /// Rows of the page's timeline. The report says what proves a violation.
    fn rows(&self, _seen: &RunEvidence, _report: &CheckReport) -> Vec<TimelineRow> {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::record::player;

    #[test]
    fn every_workload_and_its_clients_have_names_of_their_own() {
        let all: Vec<WorkloadInfo> = WORKLOADS.iter().map(|draw| draw(1).about()).collect();
        let names: BTreeSet<&str> = all.iter().map(|about| about.name).collect();
        let letters = all.iter().map(|about| about.letter).chain([player::OPERATOR, player::OBSERVER]);
        let letters: BTreeSet<&str> = letters.collect();
        assert_eq!((names.len(), letters.len()), (all.len(), all.len() + 2), "{names:?} {letters:?}");
    }
}
