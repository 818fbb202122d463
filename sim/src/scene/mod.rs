//! What a seed draws before a run: features, nodes, hosts, clients, faults.
//!
//! Everything that differs between two runs is in a [`Scene`], so it can be printed, set by hand, and cut down. Who plays in
//! it is its [cast](Scene::cast). Start with [`Scene::draw`].

mod drills;
mod etcd;
pub mod example;
mod fault_points;
pub mod features;
mod imports;
pub mod lasting;
mod managed;
mod model;
mod patterns;
mod real;
pub mod scenario;
mod script;
mod shapes;
mod short;
mod small;
mod xds;

use std::any::{Any, type_name};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate::limits;

use clap::ValueEnum;

use self::features::FEATURES;
use self::scenario::Scenario;
use crate::nemesis::{FaultKind, HostCounts, NemesisSummary};
use crate::node::NodeSetup;
use crate::record::player::{OBSERVER, OPERATOR, RecordedClient};
use crate::record::progress::RunProgress;
use crate::rng::Rng;
use crate::workload::campaigns::CampaignsWorkload;
use crate::workload::locks::LocksWorkload;
use crate::workload::registers::RegistersWorkload;
use crate::workload::{WORKLOADS, Workload, datacenters, majority, misconfigured, quota};
use crate::world::entropy::Limits;

/// Commands and summaries name only the other engines, which a person has requested.
pub const USUAL_ENGINE: &str = "turmoil";
/// Cluster sizes, as often as they are to be drawn.
const DRAWN_NODES: &[usize] = &[1, 3, 3, 5];
/// Of a thousand seeds without lasting faults, so many draw a scenario.
const WITH_SCENARIO: u64 = 550;
/// Of a thousand workloads that such a scenario does not name, so many play all the same.
const BESIDE_SCENARIO: u64 = 350;
/// In a long run, these always do.
const ALWAYS: [&str; 4] = ["generated", "locks", "bystanders", "minority"];
/// These play whenever their features are on.
const OF_FEATURES: [&str; 4] = [datacenters::NAME, majority::NAME, quota::NAME, misconfigured::NAME];

/// What a person requested. What is not said here, the seed draws; and it draws the same whatever is said.
#[derive(Debug, Clone, PartialEq)]
pub struct SceneOptions {
    /// The kind of run: its own choice of faults and clients.
    pub scenario: Option<&'static Scenario>,
    /// Features that are on or off, whatever the seed draws.
    pub features: BTreeMap<&'static str, bool>,
    /// Servers.
    pub nodes: Option<usize>,
    /// Virtual time of the storm.
    pub span: Option<Duration>,
    /// Kinds of faults that may happen.
    pub faults: BTreeSet<FaultKind>,
    /// Of the faults that were drawn, the positions of those that happen.
    pub only: Option<BTreeSet<usize>>,
    /// Clients that do nothing, by name.
    pub without: BTreeSet<String>,
    /// How many operations each client begins at most.
    pub max_operations: Option<u32>,
    /// The longest pause between two of a client of registers, in milliseconds.
    pub pause: Option<u64>,
    /// The bug that `cargo sim` planted into this build. A run does not ask: it is for the command that replays it.
    pub sabotage: Option<String>,
    /// The example that this program is, also for that command. It brings its own scenario.
    pub example: Option<String>,
    /// Gives the clients other random choices, in the same cluster and under the same faults. The first is 0.
    pub variant: u32,
}

impl SceneOptions {
    /// Nothing is requested: the seed draws all of it.
    pub fn of_everything() -> Self {
        SceneOptions {
            scenario: None,
            features: BTreeMap::new(),
            nodes: None,
            span: None,
            faults: FaultKind::value_variants().iter().copied().collect(),
            only: None,
            without: BTreeSet::new(),
            max_operations: None,
            pause: None,
            sabotage: None,
            example: None,
            variant: 0,
        }
    }

    /// The seeds as they are if they do not belong to the model.
    #[cfg(test)]
    fn of_scripts() -> Self {
        SceneOptions { features: [(model::FEATURE, false)].into(), ..SceneOptions::of_everything() }
    }

    /// The command that runs this on an engine.
    pub fn command(&self, engine: &str, seed: u64) -> String {
        let engine = if engine == USUAL_ENGINE { String::new() } else { format!("--engine {engine} ") };
        format!("cargo sim {engine}{}", self.arguments(seed).join(" "))
    }

    /// The arguments that make an engine's own command line run this.
    pub fn arguments(&self, seed: u64) -> Vec<String> {
        let mut arguments = Vec::new();
        let mut add = |flag: &str, value: Option<String>| {
            arguments.extend(value.into_iter().flat_map(|value| [flag.into(), value]));
        };
        add("--sabotage", self.sabotage.clone());
        add("--example", self.example.clone());
        add("--seed", Some(seed.to_string()));
        add("--variant", (self.variant > 0).then(|| self.variant.to_string()));
        let list = |items: Vec<String>| Some(items.join(",")).filter(|list| !list.is_empty());
        if self.example.is_none() {
            add("--scenario", self.scenario.map(|scenario| scenario.name.into()));
        }
        for (flag, on) in [("--enable", true), ("--disable", false)] {
            add(
                flag,
                list(self.features.iter().filter(|(_, is)| **is == on).map(|(name, _)| (*name).into()).collect()),
            );
        }
        add("--nodes", self.nodes.map(|nodes| nodes.to_string()));
        add("--secs", self.span.map(|span| span.as_secs_f64().to_string()));
        let nothing = self.faults.is_empty() || self.only.as_ref().is_some_and(BTreeSet::is_empty);
        if self.faults.len() < FaultKind::value_variants().len() && !nothing {
            add("--faults", list(self.faults.iter().map(FaultKind::to_string).collect()));
        }
        if let Some(only) = self.only.as_ref().filter(|_| !nothing) {
            add("--only", list(only.iter().map(usize::to_string).collect()));
        }
        add("--without", list(self.without.iter().cloned().collect()));
        add("--most", self.max_operations.map(|max_operations| max_operations.to_string()));
        add("--pause", self.pause.map(|pause| pause.to_string()));
        arguments.extend(nothing.then(|| "--no-faults".into()));
        arguments
    }
}

/// What the seed drew. It is played once: its workloads keep what their clients saw.
pub struct Scene {
    /// The seed.
    pub seed: u64,
    /// See [`SceneOptions::variant`].
    pub variant: u32,
    /// Whether it is one of the many short runs.
    pub is_short: bool,
    /// Servers that bootstrap the cluster.
    pub initial_servers: usize,
    /// Servers that may join it later.
    pub spare: usize,
    /// Client agents.
    pub agents: usize,
    /// The names of the features that are on.
    pub features: Vec<&'static str>,
    /// The configuration of the nodes.
    pub setup: NodeSetup,
    /// Virtual time of the storm.
    pub span: Duration,
    /// The engine's step: how coarse the network's time is.
    pub tick: Duration,
    /// Longest latency of a message, while nothing is wrong with the network.
    pub latency: Duration,
    /// Of a thousand polls of servers' tasks, how many let others go first.
    pub jitter: u64,
    /// How long half of the servers' new tasks may wait before they begin.
    pub late: Option<Duration>,
    /// How large the limits of the nodes are.
    pub limits: Limits,
    /// What goes wrong.
    pub draw: NemesisSummary,
    /// What the clients do, in the order of the cast.
    pub workloads: Vec<Arc<dyn Workload>>,
    /// How many operations each client begins at most.
    pub max_operations: Option<u32>,
    /// Hosts that the clients share. A host costs an engine time at every step, whatever runs on it.
    pub sites: usize,
    /// So many of them, the last ones, are other datacenters.
    pub datacenters: usize,
    /// Whether operator and observer have a host of their own, to which nothing happens, or share the last site.
    pub headquarters: bool,
    /// Clients that do nothing, by name.
    pub without: BTreeSet<String>,
    /// Whether somebody changes the catalog at the end, which the nodes must repair.
    pub tampers: bool,
    /// Whether the run ends with the clients of R10. A scenario that is requested by name has only its own clients.
    pub audits_isolation: bool,
    /// Whether it ends with `run/reports.rs`, and if so, whether it waits there until all problems have ended.
    pub audits_reports: Option<bool>,
    /// The golden script that follows the run, on nodes of its own.
    pub script: Option<&'static quorate_model::script::Script>,
    /// How far the run is.
    pub progress: Arc<RunProgress>,
    /// The scenario, if there is one.
    pub scenario: Option<&'static Scenario>,
}

impl Scene {
    /// Draws a scene.
    pub fn draw(seed: u64, options: &SceneOptions) -> Self {
        let script = script::draw(seed, options);
        let scenario = options.scenario.or_else(|| small::draw(seed, options)).or_else(|| managed::draw(seed, options));
        let scenario = scenario.or_else(|| drills::draw(seed, options));
        let options = &SceneOptions { scenario, ..options.clone() };
        let mut rng = Rng::named(seed, "scene");
        let is_short = short::is_short(seed, options);
        let (drawn_nodes, drawn_span) = match is_short {
            true => (*rng.pick(DRAWN_NODES).min(&3), rng.between(12, 20)),
            false => (*rng.pick(DRAWN_NODES), rng.between(15, 35)),
        };
        let mut swarm = Rng::named(seed, "scenarios");
        let of_model = options.scenario.is_none().then(|| model::draw(seed, options)).flatten();
        // Lasting faults take the place of a scenario, and need servers that a majority can do without.
        let lasts = of_model.is_none()
            && FEATURES.iter().any(|feature| feature.name == lasting::FEATURE && feature.draw(seed, options).0);
        let scenario = options
            .scenario
            .or(of_model)
            .or((swarm.chance(WITH_SCENARIO) && !lasts).then(|| Scenario::draw(&mut swarm)));
        let drawn_nodes = if lasts { drawn_nodes.max(3) } else { drawn_nodes };
        let initial_servers = options.nodes.or(scenario.and_then(|scenario| scenario.nodes)).unwrap_or(drawn_nodes);
        let span = if lasts { lasting::STORM } else { Duration::from_secs(drawn_span) };
        let mut logs = Rng::named(seed, "logs");
        let often = logs.chance(700);
        let spare = logs.below(2) as usize;
        let setup = NodeSetup {
            initial_servers,
            checkpoint_every: Duration::from_millis(logs.between(200, if often { 3_000 } else { 60_000 })),
            trailing: logs.between(1, if often { 100 } else { 10_000 }),
            history: if logs.chance(400) { logs.between(20, 400) } else { limits::HISTORY_REVISIONS },
            ..NodeSetup::default()
        };
        let mut scene = Scene {
            seed,
            variant: options.variant,
            is_short,
            initial_servers,
            spare,
            agents: 0,
            features: Vec::new(),
            setup,
            span,
            tick: Duration::from_millis(*rng.pick(&[2, 5, 5, 10, 10])),
            latency: Duration::from_millis(rng.between(2, 25)),
            jitter: if rng.chance(500) { rng.below(300) } else { 0 },
            late: None,
            limits: if Rng::named(seed, "portions").chance(300) { Limits::Tiny } else { Limits::Real },
            draw: NemesisSummary::default(),
            workloads: WORKLOADS.iter().map(|draw| draw(seed)).collect(),
            max_operations: options.max_operations,
            script,
            progress: Arc::default(),
            sites: Rng::named(seed, "sites").between(1, 3) as usize,
            datacenters: 0,
            headquarters: true,
            without: options.without.clone(),
            tampers: Rng::named(seed, "tamper").chance(500),
            audits_isolation: options.scenario.is_none(),
            audits_reports: options.scenario.is_none().then(|| Rng::named(seed, "reports").chance(200)),
            scenario,
        };
        scene.shape(options);
        scene.enable_features(options);
        scene.choose_workloads(options);
        scene.plan_faults(options);
        scene
    }

    /// Sets what the scenario and the options do not leave to the seed.
    fn shape(&mut self, options: &SceneOptions) {
        if self.is_short {
            short::shape(self);
        }
        if let Some(scenario) = self.scenario {
            (scenario.shape)(self);
        }
        self.span = options.span.unwrap_or(self.span);
        if let Some(pause) = options.pause {
            self.the::<RegistersWorkload>().pause = Duration::from_millis(pause);
        }
        // Large values reach the real bounds, and would take too long in small portions.
        if self.the::<RegistersWorkload>().padding > 0 {
            self.limits = Limits::Real;
        }
    }

    fn enable_features(&mut self, options: &SceneOptions) {
        let scenario = self.scenario.map_or("", |scenario| scenario.name);
        for feature in FEATURES.iter().filter(|it| options.scenario.is_some() || model::admits(scenario, it.name)) {
            if let (true, mut rng) = feature.draw(self.seed, options) {
                (feature.enable)(self, &mut rng);
                self.features.push(feature.name);
            }
        }
        if !self.features.contains(&"agents") {
            self.agents = 0;
        } else if !self.features.contains(&"gossip") {
            self.features.insert(1, "gossip");
        }
        if !self.features.contains(&lasting::FEATURE) {
            self.features.retain(|name| *name != lasting::IDLE);
        }
        if self.limits != Limits::Scaled {
            self.features.retain(|name| *name != features::SLOW_FOLLOWER);
        }
        // Without faults, the model sends the largest requests, and nothing excuses a failure.
        if self.scenario.is_some_and(|scenario| scenario.faults.is_empty()) {
            self.features.retain(|name| *name != fault_points::FEATURE);
        } else {
            self.setup.least_memory = self.limits != Limits::Real;
        }
    }

    /// Drops the workloads that this cluster or this scenario has no use for.
    fn choose_workloads(&mut self, options: &SceneOptions) {
        let only = self.scenario.map_or(&[][..], |scenario| scenario.only);
        let is_idle = self.features.contains(&lasting::IDLE);
        let has_others = options.scenario.is_none() && !self.features.contains(&model::FEATURE);
        self.setup.servers = self.servers();
        self.workloads.retain(|workload| {
            let name = workload.about().name;
            let mut rng = Rng::named(self.seed, &format!("beside/{name}"));
            let is_drawn = match self.is_short {
                true => short::plays(name, &mut rng),
                false => rng.chance(BESIDE_SCENARIO) || ALWAYS.contains(&name),
            };
            let all_play = only.is_empty() && !self.is_short;
            let is_chosen = !is_idle && (all_play || only.contains(&name) || (has_others && is_drawn));
            (is_chosen || OF_FEATURES.contains(&name)) && workload.fits(&self.setup) && workload.clients() > 0
        });
        self.workloads.iter().for_each(|workload| workload.configure(&mut self.setup));
        let locks = self.find::<LocksWorkload>().map(|locks| locks.shared());
        if let Some((locks, campaigns)) = locks.zip(self.find::<CampaignsWorkload>()) {
            campaigns.compete_with(locks);
        }
    }

    fn plan_faults(&mut self, options: &SceneOptions) {
        let (scenario, of_features) = (self.scenario, std::mem::take(&mut self.draw.plan));
        let mut faults = options.faults.clone();
        // Only the other servers notice that a disk was turned back: one that knows must be left, which a scenario sees to.
        // An upgrade needs an old node. Delays and bandwidths are among the faults that last.
        let usual = |kind: &FaultKind| {
            ![FaultKind::Rollback, FaultKind::Upgrade, FaultKind::Delay, FaultKind::Bandwidth].contains(kind)
        };
        faults.retain(|kind| scenario.map_or(usual(kind), |scenario| scenario.faults.contains(kind)));
        self.draw = NemesisSummary::new(
            self.seed,
            &self.size(),
            self.span,
            &faults,
            scenario.is_some_and(Scenario::is_focused),
        );
        if self.is_short {
            short::thin_faults(self);
        }
        if let Some(scenario) = scenario {
            (scenario.aim)(self);
        }
        self.draw.plan.extend(of_features);
        if self.setup.drills {
            drills::plan(self, &options.faults);
        } else if self.setup.managed {
            managed::plan(self, &options.faults);
        }
        if options.example.is_some() && options.faults.contains(&FaultKind::Freeze) {
            example::plan_freezes(self);
        }
        if options.faults.contains(&FaultKind::Kill) {
            patterns::boots_with_wrong_clocks(self);
        }
        if self.features.contains(&fault_points::FEATURE) && options.faults.contains(&FaultKind::Point) {
            fault_points::plan(self);
        }
        // Otherwise hardly a node would be a bystander to the end.
        if self.agents > 1 && Rng::named(self.seed, "spared").chance(400) {
            let (spared, size) = (self.nodes() - 1, self.size());
            self.draw.plan.retain(|planned| !planned.fault.affected(&size).contains(&spared));
        }
        if self.features.contains(&lasting::FEATURE) {
            lasting::plan(self, &options.faults);
        }
        if options.faults.is_empty() {
            self.draw.plan.clear();
        }
        self.draw.end_by(self.span);
        if let Some(only) = &options.only {
            self.draw.keep(only);
        }
    }

    /// How many hosts of each kind there are.
    pub fn size(&self) -> HostCounts {
        HostCounts {
            initial_servers: self.initial_servers,
            servers: self.servers(),
            nodes: self.nodes(),
            sites: self.sites,
        }
    }

    /// All servers.
    pub fn servers(&self) -> usize {
        self.initial_servers + self.spare
    }

    /// All nodes: the servers, and behind them the client agents.
    pub fn nodes(&self) -> usize {
        self.servers() + self.agents
    }

    /// The names of the servers that are not of the cluster: a spare machine, and the server of dc2.
    pub fn outsiders(&self) -> &'static [&'static str] {
        if self.setup.drills { &["spare", "far"] } else { &[] }
    }

    /// The hosts' names: nodes, the clients' sites, headquarters, outsiders.
    pub fn hosts(&self) -> Vec<String> {
        let nodes = (1..=self.nodes()).map(|number| format!("n{number}"));
        let sites = (1..=self.sites).map(|number| format!("s{number}"));
        let outsiders = self.outsiders().iter().map(|name| name.to_string());
        nodes.chain(sites).chain(self.headquarters.then(|| "hq".into())).chain(outsiders).collect()
    }

    /// A workload, to be changed before the run begins.
    ///
    /// # Panics
    /// If it is in no list, or the run has begun: a bug in the caller.
    pub fn the<W: Workload>(&mut self) -> &mut W {
        self.find().unwrap_or_else(|| panic!("no {} can be changed", type_name::<W>()))
    }

    /// The same, if it plays.
    pub fn find<W: Workload>(&mut self) -> Option<&mut W> {
        let all = self.workloads.iter_mut().filter_map(Arc::get_mut);
        all.filter_map(|workload| (workload as &mut dyn Any).downcast_mut()).next()
    }

    /// The site of a client.
    pub fn site_of(&self, player: RecordedClient) -> usize {
        let shared = self.sites - self.datacenters;
        let federates = self.workload_of(player).is_some_and(|workload| workload.about().name == datacenters::NAME);
        match player.nth as usize {
            nth if federates && nth <= self.datacenters => shared + nth - 1,
            _ => player.number as usize % shared,
        }
    }

    /// The workload of a client; the staff has none.
    pub fn workload_of(&self, player: RecordedClient) -> Option<Arc<dyn Workload>> {
        self.workloads.iter().find(|workload| workload.about().letter == player.role).cloned()
    }

    /// The clients. Operator and observer come last.
    pub fn cast(&self) -> Vec<RecordedClient> {
        let clients = self.workloads.iter().flat_map(|workload| {
            let letter = workload.about().letter;
            (1..=workload.clients()).map(move |nth| (letter, nth))
        });
        let all = clients.chain([(OPERATOR, 0), (OBSERVER, 0)]);
        let cast = all.zip(1..).map(|((role, nth), number)| RecordedClient { number, role, nth });
        cast.filter(|player| !self.without.contains(&player.to_string())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::{processes, revocations};

    #[test]
    fn every_workload_plays_with_and_without_every_feature_that_it_can_do_without() {
        let scenes: Vec<Scene> = (1..=20_000).map(|seed| Scene::draw(seed, &SceneOptions::of_scripts())).collect();
        let has = |scene: &Scene, feature: &str| scene.features.contains(&feature);
        for feature in ["agents", "gossip", "acl"] {
            assert!(scenes[..500].iter().filter(|scene| has(scene, feature)).count() >= 200, "{feature}");
        }
        // These workloads have scenarios of their own.
        let apart = [revocations::NAME, drills::NAME, processes::NAME];
        for workload in WORKLOADS.iter().map(|draw| draw(1)).filter(|one| !apart.contains(&one.about().name)) {
            let name = workload.about().name;
            let plays = || scenes.iter().filter(|scene| scene.workloads.iter().any(|one| one.about().name == name));
            for feature in
                FEATURES.iter().map(|feature| feature.name).filter(|name| ![model::FEATURE, short::LONG].contains(name))
            {
                let off = SceneOptions { features: [(feature, false)].into(), ..SceneOptions::of_everything() };
                // This feature brings its own clients.
                let own = (name, feature) == (majority::NAME, lasting::FEATURE);
                let needed = own || !(1..200).any(|seed| workload.fits(&Scene::draw(seed, &off).setup));
                let stays_away = feature == lasting::IDLE && !OF_FEATURES.contains(&name);
                assert_eq!(
                    plays().any(|scene| has(scene, feature)),
                    !stays_away,
                    "whether {name} plays with {feature}"
                );
                assert!(needed || plays().any(|scene| !has(scene, feature)), "{name} never plays without {feature}");
            }
        }
    }

    #[test]
    fn a_feature_that_is_turned_off_leaves_the_others_as_they_were_drawn() {
        // A scene draws only the fault points that its features can reach.
        let no_points = (fault_points::FEATURE, false);
        let on = SceneOptions { features: [no_points].into(), ..SceneOptions::of_everything() };
        let off = SceneOptions { features: [no_points, ("acl", false)].into(), ..SceneOptions::of_everything() };
        for seed in 1..=50 {
            let mut drawn = Scene::draw(seed, &on);
            let scene = Scene::draw(seed, &off);
            drawn.features.retain(|name| *name != "acl");
            assert_eq!((drawn.features, drawn.draw.plan, false), (scene.features, scene.draw.plan, scene.setup.access));
        }
    }

    #[test]
    fn no_two_players_have_the_same_name() {
        for seed in 1..=100 {
            let cast = Scene::draw(seed, &SceneOptions::of_everything()).cast();
            let names: BTreeSet<String> = cast.iter().map(RecordedClient::to_string).collect();
            assert_eq!(names.len(), cast.len(), "{names:?}");
        }
    }
}
