//! The pure parts: which commands are taken, and how a node is cut into pages.

use super::*;
use crate::acl::{AccessLevel, AclRules, FilteredByAclFlag, Permissions, TokenBearer};
use crate::state::CatalogRegistration;
use crate::state::catalog::{Check, CheckRow, Node, NodeRow, Service, ServiceRow, ServiceWeights};

fn node() -> Node {
    Node { name: "n".into(), address: "10.0.0.1".into(), datacenter: "dc1".into(), ..Node::default() }
}

fn service(id: &str) -> Service {
    Service { id: id.into(), name: id.into(), ..Service::default() }
}

fn register(change: fn(&mut CatalogRegistration)) -> Command {
    let (service, checks) = (Some(service("web")), vec![Check { id: "c".into(), ..Check::default() }]);
    let mut registration = CatalogRegistration { node: node(), skip_node: false, service, checks };
    change(&mut registration);
    Command::Register(registration.into())
}

fn deregister(node: &str, service: Option<&str>, check: Option<&str>) -> Command {
    Command::Deregister { node: node.into(), service: service.map(Into::into), check: check.map(Into::into) }
}

#[test]
fn a_command_is_taken_only_as_the_http_api_would_make_it() {
    for (command, reason) in [
        (Command::KvDeleteTree { prefix: "".into() }, "nothing but the catalog"),
        (Command::Txn(Vec::new()), "nothing but the catalog"),
        (deregister("", None, None), "Must provide node"),
        (register(|all| all.node.name.clear()), "Must provide node"),
        (register(|all| all.node.address.clear()), "Must provide address"),
        (register(|all| all.node.datacenter = "dc2".into()), "No path to datacenter"),
        (register(|all| all.service.as_mut().unwrap().address = "::".into()), "Invalid service address"),
        (register(|all| all.service.as_mut().unwrap().mesh = r#"{"Proxy": 1}"#.into()), "service mesh"),
        (register(|all| all.checks[0].definition = "{".into()), "definition"),
    ] {
        let refusal = validated(command, "dc1").unwrap_err();
        assert!(refusal.contains(reason), "{refusal}");
    }
    for (sent, taken) in [
        (register(|_| ()), register(|_| ())),
        (register(|all| all.node.datacenter.clear()), register(|_| ())),
        (
            register(|all| all.service.as_mut().unwrap().weights = ServiceWeights { passing: 0, warning: 0 }),
            register(|_| ()),
        ),
        (deregister("n", Some("web"), Some("c")), deregister("n", Some("web"), None)),
        (deregister("n", None, Some("c")), deregister("n", None, Some("c"))),
    ] {
        assert_eq!(validated(sent, "dc1"), Ok(taken));
    }
}

/// A node with the services `a` and `B`, and checks of them in turn.
fn catalog(checks: usize, output: usize) -> Catalog {
    let (create_index, modify_index) = (1, 1);
    let row = |id| ServiceRow { service: service(id), node_name: "n".into(), create_index, modify_index };
    let check = |number: usize| {
        let of = ["a", "B"][number % 2];
        let (id, output) = (format!("{of}{number}"), "x".repeat(output));
        let check = Check { id, output, service_id: of.into(), service_name: of.into(), ..Check::default() };
        CheckRow { check, node_name: "n".into(), create_index, modify_index }
    };
    let node_row = NodeRow { node: node(), node_name: "n".into(), create_index, modify_index };
    Catalog::of_node(node_row, vec![row("a"), row("B")], (0..checks).map(check).collect())
}

/// Reads all pages through their encoding. Also returns their number.
fn read_pages(catalog: &Catalog, authorizer: &Authorizer, size: usize) -> (Catalog, usize) {
    let read = |after: Option<&Cursor>| {
        let body = ReadNode::encode_response(&Response::Done(page(catalog, authorizer, "N", after, Some(size))));
        Response::result(ReadNode::decode_response(&body.unwrap())).unwrap()
    };
    let (mut all, mut pages) = (read(None), 1);
    while let Some(next) = all.next.clone() {
        (all, pages) = (all.followed_by(read(Some(&next))), pages + 1);
    }
    (all.into_view().seen.catalog, pages)
}

#[test]
fn ten_thousand_checks_with_their_output_arrive_in_pages() {
    let catalog = catalog(10_000, 4096);
    let (read, pages) = read_pages(&catalog, &Authorizer::open(), limits::NODE_PAGE);
    assert!(read.checks().eq(catalog.checks()) && read.all_services().eq(catalog.all_services()));
    assert_eq!(read.node("n"), catalog.node("n"));
    assert!(pages > 1 && pages <= limits::MAX_NODE_RESPONSE / limits::NODE_PAGE, "{pages}");
}

#[test]
fn pages_have_each_row_that_the_token_may_read_once() {
    let catalog = catalog(6, 0);
    for (rules, rows, hidden) in [
        (r#"node "n" { policy = "read" } service_prefix "" { policy = "read" }"#, (1, 2, 6), false),
        (r#"node "n" { policy = "read" } service "a" { policy = "read" }"#, (1, 1, 3), true),
        (r#"service_prefix "" { policy = "read" }"#, (0, 0, 0), true),
    ] {
        let (permissions, filtered) = (
            Permissions::new(TokenBearer::Anonymous, AclRules::parse(rules).unwrap(), AccessLevel::Deny),
            FilteredByAclFlag::default(),
        );
        let authorizer = Authorizer::new(permissions, filtered.clone());
        let (read, pages) = read_pages(&catalog, &authorizer, 1);
        let counts = read.counts();
        assert_eq!(((counts.nodes, counts.instances, counts.checks), filtered.get()), (rows, hidden), "{rules}");
        assert_eq!(pages, (rows.1 + rows.2).max(1));
        assert_eq!(delta(&catalog, &authorizer, "N", 1).is_none(), hidden, "a delta is never filtered");
    }
}
