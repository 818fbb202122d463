//! Valid and invalid queries, names, and the instances that a query finds.

use rand::SeedableRng;
use serde_json::json;

use super::*;
use crate::state::catalog::{Check, Node, Service as Instance};
use crate::state::{CatalogRegistration, Command, CommandEntry, CommandReply, LogTime};

fn query(text: serde_json::Value) -> Query {
    serde_json::from_value(text).unwrap()
}

fn apply(state: &mut State, command: Command) {
    let reply = state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new()).reply.unwrap();
    assert!(matches!(reply, CommandReply::Done(true) | CommandReply::Query(_)), "{reply:?}");
}

fn template(name: &str, regexp: &str, service: serde_json::Value) -> Query {
    query(json!({"Name": name, "Template": {"Type": "name_prefix_match", "Regexp": regexp}, "Service": service}))
}

#[test]
fn a_query_that_can_never_answer_is_refused_with_the_place_of_the_mistake() {
    let service = json!({"Service": "db"});
    for (wrong, said) in [
        (query(json!({"Name": "q"})), "Service.Service is missing: which service is asked for?"),
        (query(json!({"Service": service})), "the query needs a name, or a session that it ends with"),
        (
            query(json!({"Name": "q", "Service": service, "DNS": {"TTL": "-3s"}})),
            "DNS.TTL must not be below 0, found \"-3s\"",
        ),
        (query(json!({"Name": "q", "Service": service, "Session": "s"})), "invalid session \"s\": it is not an id"),
        (
            query(json!({"Name": "q", "Service": {"Service": "db", "Peer": "p"}})),
            "Peer and SamenessGroup belong to cluster peering, which quorate lacks",
        ),
        (
            query(json!({"Name": "q", "Service": {"Service": "db", "Failover": {"NearestN": -1}}})),
            "Failover.NearestN must not be below 0, found -1",
        ),
        (
            query(json!({"Name": "q", "Service": service, "Template": {"Type": "suffix"}})),
            "Template.Type must be name_prefix_match or empty, found \"suffix\"",
        ),
        (
            template("q", "", json!({"Service": "db", "Tags": ["${name.full"]})),
            "Service.Tags: a } is missing in \"${name.full\"",
        ),
        (
            template("q", "", json!({"Service": "${name}"})),
            "Service.Service: there is no ${name}: there are name.full, name.prefix, name.suffix, agent.segment and match(N)",
        ),
    ] {
        assert_eq!(checked(wrong).unwrap_err(), said);
    }
    let pattern = checked(template("q", "((", service)).unwrap_err();
    assert!(pattern.starts_with("Template.Regexp cannot be used: "), "{pattern}");
}

#[test]
fn the_parts_of_a_name_go_into_every_text_of_the_question() {
    let texts = json!({"Service": "${match(2)}", "Tags": ["${match(1)}", "$${x}", "a${match(9)}b"],
        "NodeMeta": {"zone": "${ name.suffix }"}, "Near": "${name.prefix}", "Failover": {"Datacenters": ["${name.full}"]}});
    let template = template("in-", "^in-(.*?)-for-(.*)$", texts);
    let service = |name: &str| template::filled(&template, name).unwrap().service;
    let expected = json!({"Service": "db", "Tags": ["eu", "${x}", "ab"], "NodeMeta": {"zone": "eu-for-db"}, "Near": "in-",
        "Failover": {"Datacenters": ["in-eu-for-db"]}});
    assert_eq!(service("in-eu-for-db"), serde_json::from_value(expected).unwrap());
    assert_eq!(service("in-nowhere").service, "", "what does not match is empty");
}

#[test]
fn a_huge_expression_is_not_applied_to_a_long_name() {
    let template = template("", "(?:a?){5000}Z", json!({"Service": "db"}));
    assert!(template::filled(&template, "short").is_ok());
    let refused = template::filled(&template, &"a".repeat(512)).unwrap_err();
    assert!(refused.contains("too many steps"), "{refused}");
}

#[test]
fn what_is_filled_in_is_bounded_by_the_longest_name() {
    let mut state = State::default();
    let stored = checked(template("", "", json!({"Service": "${name.full}"}))).unwrap();
    apply(&mut state, Command::QuerySet { id: Uuid::from_u128(1), new: true, query: stored.into() });
    let responses = |length| resolve(&state, &"x".repeat(length)).unwrap().is_some();
    assert_eq!([512, 513].map(responses), [true, false]);
}

/// Three nodes with an instance of `db` each. `a` is healthy, `b` has a warning, `c` fails.
fn three() -> State {
    let mut state = State::default();
    for (name, status, tag) in [
        ("a", CheckStatus::Passing, "primary"),
        ("b", CheckStatus::Warning, "Replica"),
        ("c", CheckStatus::Critical, "replica"),
    ] {
        let node = Node {
            name: name.into(),
            address: "10.0.0.1".into(),
            meta: [("rack".into(), name.into())].into(),
            ..Node::default()
        };
        let meta = [("env".into(), tag.into())].into();
        let service =
            Instance { id: "db".into(), name: "db".into(), tags: vec![tag.into()], meta, ..Instance::default() };
        let check = Check { id: format!("{name}-db"), status, service_id: "db".into(), ..Check::default() };
        let all =
            CatalogRegistration { node, service: Some(service), checks: vec![check], ..CatalogRegistration::default() };
        apply(&mut state, Command::Register(all.into()));
    }
    state
}

#[test]
fn a_query_finds_the_instances_that_it_asks_for() {
    let state = three();
    for (requested, expected) in [
        (json!({}), "ab"),
        (json!({"OnlyPassing": true}), "a"),
        (json!({"IgnoreCheckIDs": ["c-db"]}), "abc"),
        (json!({"OnlyPassing": true, "IgnoreCheckIDs": ["b-db"]}), "ab"),
        (json!({"Tags": ["replica"]}), "b"),
        (json!({"Tags": ["!replica"]}), "a"),
        (json!({"Tags": ["replica", "!primary"]}), "b"),
        (json!({"NodeMeta": {"rack": "b"}}), "b"),
        (json!({"NodeMeta": {"row": ""}}), ""),
        (json!({"ServiceMeta": {"env": "primary"}}), "a"),
    ] {
        let requested: Service = Service { service: "DB".into(), ..serde_json::from_value(requested).unwrap() };
        let mut found: Vec<&str> = find(&state, &requested, from("other"), &mut StdRng::seed_from_u64(1))
            .into_iter()
            .map(|row| &*row.node_name)
            .collect();
        found.sort_unstable();
        assert_eq!(found.concat(), expected, "{requested:?}");
    }
}

#[test]
fn what_is_near_comes_first_and_the_others_by_luck() {
    let state = three();
    let requested = Service { service: "db".into(), near: "_agent".into(), ..Service::default() };
    let first = |agent: &str, seed| {
        find(&state, &requested, from(agent), &mut StdRng::seed_from_u64(seed))[0].node_name.clone()
    };
    assert!((0..20).all(|seed| first("B", seed) == "b"));
    let by_luck: std::collections::BTreeSet<String> = (0..20).map(|seed| first("other", seed)).collect();
    assert_eq!(by_luck.len(), 2);
}

fn from(agent: &str) -> near::QuerySource<'_> {
    near::QuerySource { agent, client: None }
}
