//! Runs random registrations on the state and on a simple model: three maps. After each command, the catalog must equal
//! the model. Every change must wake the reads that wait for it. Sessions without a TTL must end with their checks. And
//! the state must be equal after it was written to rows and loaded again.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::state::catalog::{Check, CheckRow, CheckStatus, Node, NodeRow, Service, ServiceRow, watch_key, watch_node};

/// Different spellings, so that commands affect each other.
const NODES: [&str; 4] = ["a", "A", "b", "ab"];
const SERVICES: [&str; 3] = ["web", "Web", "db"];
const IDS: [&str; 3] = ["1", "x", "X"];
const CHECKS: [&str; 3] = ["c", "C", "d"];

#[derive(Debug, Clone, Default, PartialEq)]
struct Model {
    /// By name in lower case.
    nodes: BTreeMap<String, Node>,
    /// By node and id in lower case.
    services: BTreeMap<(String, String), Service>,
    checks: BTreeMap<(String, String), Check>,
    /// The node and the check that each session depends on.
    sessions: BTreeMap<Uuid, (String, String)>,
}

fn low(name: &str) -> String {
    name.to_ascii_lowercase()
}

impl Model {
    /// The model after a command, or `None` if the command is refused.
    fn after(&self, command: &Command) -> Option<Model> {
        let mut model = self.clone();
        match command {
            Command::Register(all) => model.register(all)?,
            Command::Deregister { node, check: Some(check), .. } => {
                model.checks.remove(&(low(node), low(check)));
            }
            Command::Deregister { node, service: Some(service), .. } => {
                if model.services.remove(&(low(node), low(service))).is_some() {
                    model.checks.retain(|(on, _), check| *on != low(node) || low(&check.service_id) != low(service));
                }
            }
            Command::Deregister { node, .. } => model.remove(&low(node)),
            Command::SessionCreate { id, session } => {
                let key = (low(&session.node), low(&session.node_checks[0]));
                let check = model.checks.get(&key).filter(|_| model.nodes.contains_key(&key.0))?;
                if check.status == CheckStatus::Critical || model.sessions.contains_key(id) {
                    return None;
                }
                model.sessions.insert(*id, key);
            }
            other => panic!("not drawn: {other:?}"),
        }
        let passing = |check: &Check| check.status != CheckStatus::Critical;
        model.sessions.retain(|_, key| model.checks.get(key).is_some_and(passing));
        Some(model)
    }

    fn register(&mut self, all: &CatalogRegistration) -> Option<()> {
        let name = low(&all.node.name);
        if all.skip_node {
            self.nodes.get(&name)?;
        } else {
            let old = self.nodes.get(&name).cloned();
            if let Some(id) = all.node.id {
                let before = self.nodes.iter().find(|(_, node)| node.id == Some(id)).map(|(name, _)| name.clone());
                before.filter(|before| *before != name).into_iter().for_each(|before| self.remove(&before));
            }
            let id = all.node.id.or(old.and_then(|old| old.id));
            self.nodes.insert(name.clone(), Node { id, ..all.node.clone() });
        }
        if let Some(service) = &all.service {
            self.services.insert((name.clone(), low(&service.id)), service.clone());
        }
        for check in &all.checks {
            let mut check = check.clone();
            if !check.service_id.is_empty() {
                let of = self.services.get(&(name.clone(), low(&check.service_id)))?;
                (check.service_name, check.service_tags) = (of.name.clone(), of.tags.clone());
            }
            self.checks.insert((name.clone(), low(&check.id)), check);
        }
        Some(())
    }

    fn remove(&mut self, node: &str) {
        self.nodes.remove(node);
        self.services.retain(|(on, _), _| on != node);
        self.checks.retain(|(on, _), _| on != node);
    }
}

fn compare(state: &State, model: &Model) {
    let catalog = state.catalog();
    assert!(catalog.nodes().map(|row| &row.node).eq(model.nodes.values()));
    assert!(catalog.all_services().map(|row| &row.service).eq(model.services.values()));
    assert!(catalog.checks().map(|row| &row.check).eq(model.checks.values()));
    assert!(state.sessions().iter().map(|(id, _)| id).eq(model.sessions.keys().copied()));
    for name in SERVICES {
        let named = model.services.values().filter(|service| low(&service.name) == low(name));
        assert!(catalog.instances(name).map(|row| &row.service).eq(named), "{name}");
        for seed in 0..3 {
            let mut sample = Vec::from_iter(catalog.shuffled_instances(name, |bound| seed % bound));
            sample.sort_by_key(|row| (low(&row.node_name), low(&row.service.id)));
            assert!(sample.len() == catalog.instance_count(name) && sample.into_iter().eq(catalog.instances(name)));
        }
    }
    for address in (0..4).map(|last| std::net::IpAddr::from([10, 0, 0, last])) {
        let there = model.nodes.values().filter(|node| node.address == address.to_string());
        assert!(catalog.nodes_at(address).map(|row| &row.node).eq(there));
    }
    let mut rows = Vec::new();
    state.rows(&mut |row| rows.push(row));
    let mut loader = State::loader();
    for (position, row) in rows.iter().enumerate() {
        assert_eq!(state.rows_after(Some((row.table, &row.key))).next().as_ref(), rows.get(position + 1));
        loader.row(row.clone()).unwrap();
    }
    assert_eq!(loader.finish().unwrap().stored_bytes(), state.stored_bytes());
    let mut services: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for service in model.services.values() {
        services.entry(service.name.clone()).or_default().extend(service.tags.clone());
    }
    let services: BTreeMap<_, Vec<_>> =
        services.into_iter().map(|(name, tags)| (name, tags.into_iter().collect())).collect();
    assert_eq!(catalog.services(), services);
    for (id, node) in model.nodes.values().filter_map(|node| Some((node.id?, node))) {
        assert_eq!(catalog.node_by_id(id).map(|row| &row.node), Some(node));
    }
}

type Rows = (Vec<NodeRow>, Vec<ServiceRow>, Vec<CheckRow>);

/// Everything that a read can wait for, with its rows.
fn views(state: &State) -> BTreeMap<(WatchSubject, Key), Rows> {
    let catalog = state.catalog();
    let mut views = BTreeMap::new();
    let checks: Vec<CheckRow> = catalog.checks().map(|row| (**row).clone()).collect();
    views.insert(
        (WatchSubject::Node, "".into()),
        (catalog.nodes().map(|row| (**row).clone()).collect(), vec![], vec![]),
    );
    for status in [CheckStatus::Warning, CheckStatus::Critical] {
        let failing = Vec::from_iter(checks.iter().filter(|row| row.check.status == status).cloned());
        assert!(catalog.checks_with_status(status).map(|row| &**row).eq(&failing));
        views.insert((WatchSubject::FailingCheck, status.watch_key()), (vec![], vec![], failing));
    }
    views.insert((WatchSubject::Check, "".into()), (vec![], vec![], checks));
    for node in ["a", "b", "ab"] {
        let row = || catalog.node(node).map(|row| (**row).clone()).into_iter().collect();
        let services = catalog.services_on(node).map(|row| (**row).clone()).collect();
        let checks = catalog.checks_on(node).map(|row| (**row).clone()).collect();
        views.insert((WatchSubject::NodeServices, node.into()), (row(), services, vec![]));
        views.insert((WatchSubject::Check, watch_node(node)), (vec![], vec![], checks));
    }
    for name in ["web", "db"] {
        let instances: Vec<ServiceRow> = catalog.instances(name).map(|row| (**row).clone()).collect();
        let nodes = instances.iter().filter_map(|row| Some((**catalog.node(&row.node_name)?).clone())).collect();
        let checks = instances.iter().flat_map(|row| catalog.checks_of(&row.node_name, &row.service.id));
        let checks = checks.map(|row| (**row).clone()).collect();
        views.insert((WatchSubject::Service, watch_key(name, "", "")), (nodes, instances, checks));
    }
    views
}

fn command() -> impl Strategy<Value = Command> {
    let pick = |names: &'static [&'static str]| proptest::sample::select(names).prop_map(String::from);
    let node = (pick(&NODES), proptest::option::of((1..4u128).prop_map(Uuid::from_u128)), 0..2u8);
    let node =
        node.prop_map(|(name, id, address)| Node { name, id, address: format!("10.0.0.{address}"), ..Node::default() });
    // A tag can be empty, and can come twice.
    let tags = proptest::collection::vec(pick(&["", "v1", "v2"]), 0..3);
    let service = (pick(&IDS), pick(&SERVICES), 0..2u16, tags);
    let service = service.prop_map(|(id, name, port, tags)| Service { id, name, port, tags, ..Service::default() });
    let status = proptest::sample::select(&[CheckStatus::Passing, CheckStatus::Warning, CheckStatus::Critical][..]);
    let of = prop_oneof![Just(String::new()), pick(&IDS)];
    let check = (pick(&CHECKS), status, of);
    let check = check.prop_map(|(id, status, service_id)| Check { id, status, service_id, ..Check::default() });
    // Each check comes once. Otherwise there would be a state between two registrations that the model does not know.
    let checks = proptest::collection::vec(check, 0..3).prop_map(|mut checks| {
        checks.sort_by_key(|check| low(&check.id));
        checks.dedup_by_key(|check| low(&check.id));
        checks
    });
    prop_oneof![
        8 => (node, any::<bool>(), proptest::option::of(service), checks).prop_map(|(node, skip_node, service, checks)| {
            Command::Register(CatalogRegistration { node, skip_node, service, checks }.into())
        }),
        3 => (pick(&NODES), proptest::option::of(pick(&IDS)), proptest::option::of(pick(&CHECKS)))
            .prop_map(|(node, service, check)| Command::Deregister { node, service, check }),
        3 => ((1..4u128).prop_map(Uuid::from_u128), pick(&NODES), pick(&CHECKS)).prop_map(|(id, node, check)| {
            Command::SessionCreate { id, session: Session { node, node_checks: vec![check], ..Session::default() } }
        }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_delta_makes_a_copy_of_a_node_current_or_is_refused(
        earlier in proptest::collection::vec(command(), 1..12),
        later in proptest::collection::vec(command(), 0..8),
    ) {
        let mut state = State::default();
        earlier.into_iter().for_each(|command| drop(state.apply(1, &entry(command), &mut Vec::new())));
        let copy = state.clone();
        later.into_iter().for_each(|command| drop(state.apply(1, &entry(command), &mut Vec::new())));
        let node = |catalog: &Catalog| {
            let services = Vec::from_iter(catalog.services_on("a").cloned());
            (catalog.node("a").cloned(), services, Vec::from_iter(catalog.checks_on("a").cloned()))
        };
        let updated_by = |server: &State| {
            let delta = server.catalog().node_delta("A", copy.revision(), usize::MAX)?;
            copy.catalog().clone().with_node_delta("A", delta).map(|updated| node(&updated))
        };
        let has_stayed = state.catalog().node("a").is_some_and(|row| row.create_index <= copy.revision());
        assert_eq!(updated_by(&state), has_stayed.then(|| node(state.catalog())));
        let restarted = load(rows(&state)).unwrap();
        assert!(updated_by(&restarted).is_none_or(|updated| updated == node(state.catalog())));
    }

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn the_catalog_does_what_the_model_does_and_wakes_who_waits(commands in proptest::collection::vec(command(), 1..40)) {
        let (mut state, mut model) = (State::default(), Model::default());
        for command in commands {
            let (before, revision) = (views(&state), state.revision());
            let names = state.catalog().services();
            let mut touched = Vec::new();
            let response = state.apply(1, &entry(command.clone()), &mut touched);
            let expected = model.after(&command);
            let refused = response.reply.is_err();
            assert_eq!(refused, expected.is_none(), "{command:?}: {response:?}");
            let changed = expected.as_ref().is_some_and(|expected| *expected != model);
            model = expected.unwrap_or(model);
            compare(&state, &model);

            assert_eq!(state.revision() > revision, changed, "the index moves if and only if something has changed");
            for ((subject, key), view) in views(&state) {
                if before.get(&(subject, key.clone())) == Some(&view) {
                    continue;
                }
                let woken = |it: &TouchedRow| it.subject == subject && it.key.as_bytes().starts_with(key.as_bytes());
                assert!(touched.iter().any(woken), "{command:?} wakes nobody at {subject:?} {key:?}: {touched:?}");
                assert_eq!(state.index_of(subject), state.revision());
            }
            assert!(state.catalog().services() == names || touched.iter().any(|it| it.subject == WatchSubject::ServiceNames));
            let loaded = load(rows(&state)).unwrap();
            assert_eq!(loaded, state);
            compare(&loaded, &model);
            assert_eq!(loaded.digest(), state.digest());
        }
    }
}
