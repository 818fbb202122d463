//! The crate `quorate-client` against a real agent: its guide, the catalog, health, and its errors.
//!
//! To try them with Consul, start `consul agent -dev`, and put its address into `QUORATE_CLIENT_TEST_AGENT`.

#[path = "../../crates/client/examples/guide.rs"]
#[expect(dead_code, reason = "only the example itself calls its `main`")]
mod guide;
#[path = "../../crates/client/examples/worker.rs"]
#[expect(dead_code, reason = "only the example itself calls its `main`")]
mod worker;

use std::time::Duration;

use quorate::client::catalog::{Check, Deregister, Filter, Node, Registration, Service};
use quorate::client::health::{ServiceEntry, Status};
use quorate::client::http::Http;
use quorate::client::kv::{Answer, PutOptions, ReadOptions};
use quorate::client::lock::Lock;
use quorate::client::services::{CheckDefinition, ServiceDefinition};
use quorate::error::{Error, Result};
use quorate::world::real;

use crate::support::{Agent, HANG, free_port};

fn with_client(address: &str, token: Option<&str>, test: impl AsyncFnOnce(Http) -> Result<()>) {
    let run = real::block_on(async |world| {
        let client = Http::new(world.clone(), address.parse()?, token)?;
        world.timeout(HANG, Box::pin(test(client))).await.expect("the test hangs")
    });
    run.unwrap().unwrap();
}

fn with_agent(test: impl AsyncFnOnce(Http) -> Result<()>) {
    match std::env::var("QUORATE_CLIENT_TEST_AGENT") {
        Ok(address) => with_client(&address, None, test),
        Err(_) => {
            let agent = Agent::start(&["-dev"]);
            with_client(&agent.http.to_string(), None, test);
        }
    }
}

#[test]
fn the_guide_runs() {
    with_agent(async |client| {
        guide::run(&client.address().to_string(), None).await?;
        assert_eq!(client.kv_get("guide/report", &ReadOptions::default()).await?.data.unwrap().value, "done");
        Ok(())
    });
}

#[test]
fn the_backup_of_the_worker_has_its_configuration() {
    let agent = Agent::start(&["-dev"]);
    with_client(&agent.http.to_string(), None, async |client| {
        let backup = worker::work(&client).await?;
        client.kv_put("worker/config/color", "green".into(), &PutOptions::default()).await?;
        worker::restore(&client, &backup).await?;
        assert_eq!(client.kv_get("worker/config/color", &ReadOptions::default()).await?.data.unwrap().value, "red");
        Ok(())
    });
}

#[test]
fn the_front_page_has_only_code_that_runs() {
    let page = include_str!("../../crates/client/src/lib.rs").lines().map_while(|line| line.strip_prefix("//!"));
    let page = page.map(str::trim).collect::<Vec<_>>().join("\n");
    let example = include_str!("../../crates/client/examples/guide.rs").lines();
    let example = example.map(str::trim).collect::<Vec<_>>().join("\n");
    let blocks: Vec<&str> = page.split("```").skip(1).step_by(2).collect();
    assert!(!blocks.is_empty());
    for block in blocks {
        assert!(example.contains(block.split_once('\n').unwrap().1), "this is not in examples/guide.rs:\n{block}");
    }
}

/// A node without an agent, with one instance of the service `db/main`, and its check.
fn database(node: &str, tag: &str, status: &str) -> Registration {
    let meta = [("rack".into(), node.into())].into();
    let service = Service { id: "db".into(), service: "db/main".into(), port: 5432, ..Service::default() };
    let check = Check { check_id: "up".into(), service_id: "db".into(), status: status.into(), ..Check::default() };
    Registration {
        node: Node { node: node.into(), address: "127.0.0.9".into(), meta, ..Node::default() },
        service: Some(Service { tags: vec![tag.into()], ..service }),
        checks: vec![check],
        ..Registration::default()
    }
}

fn nodes_of(instances: Answer<Vec<ServiceEntry>>) -> Vec<String> {
    instances.data.into_iter().map(|instance| instance.node.node).collect()
}

#[test]
fn what_is_registered_in_the_catalog_is_found_until_it_is_deregistered() {
    with_agent(async |client| {
        let (all, now, name) = (Filter::default(), ReadOptions::default(), "db/main");
        client.catalog_register(&database("one", "old", "passing")).await?;
        client.catalog_register(&database("two", "new", "warning")).await?;

        assert_eq!(client.catalog_datacenters(&now).await?, ["dc1"]);
        let nodes = client.catalog_nodes(&Filter::default().node_meta("rack", "two"), &now).await?.data;
        assert_eq!(nodes.iter().map(|node| (&*node.node, &*node.address)).collect::<Vec<_>>(), [("two", "127.0.0.9")]);
        assert_eq!(client.catalog_node("one", &all, &now).await?.data.unwrap().services["db"].port, 5432);
        let mut tags = client.catalog_services(&all, &now).await?.data.remove(name).unwrap();
        tags.sort();
        assert_eq!(tags, ["new", "old"]);
        let new = client.catalog_instances(name, &Filter::default().tag("new"), &now).await?.data;
        assert_eq!(new.iter().map(|one| (&*one.node, one.service_port)).collect::<Vec<_>>(), [("two", 5432)]);

        assert_eq!(nodes_of(client.health_instances(name, &all, &now).await?), ["one", "two"]);
        assert_eq!(nodes_of(client.passing_instances(name, &all, &now).await?), ["one"]);
        assert!(client.passing_instances(name, &Filter::default().tag("new"), &now).await?.data.is_empty());
        let second = Filter::default().expression("Node.Node == two");
        assert_eq!(nodes_of(client.health_instances(name, &second, &now).await?), ["two"]);
        assert_eq!(client.node_checks("two", &all, &now).await?.data[0].status, "warning");
        assert_eq!(client.service_checks(name, &all, &now).await?.data.len(), 2);
        let ours = Filter::default().expression("CheckID == up");
        let warning = client.checks_in_state(Some(Status::Warning), &ours, &now).await?.data;
        assert_eq!(warning.iter().map(|check| &*check.node).collect::<Vec<_>>(), ["two"]);
        assert_eq!(client.checks_in_state(None, &ours, &now).await?.data.len(), 2);

        // The query is sent before the change, and served after it.
        let waits = ReadOptions { index: client.passing_instances(name, &all, &now).await?.index, ..now.clone() };
        let other = client.another();
        let change = async {
            other.world().sleep(Duration::from_millis(200)).await;
            other.catalog_deregister("two", Deregister::Check("up")).await
        };
        let (changed, ()) = tokio::try_join!(client.passing_instances(name, &all, &waits), change)?;
        assert_eq!(nodes_of(changed), ["one", "two"]);

        assert!(matches!(client.catalog_deregister("two", Deregister::Service("")).await, Err(Error::Request(_))));
        client.catalog_deregister("two", Deregister::Service("db")).await?;
        assert!(client.catalog_node("two", &all, &now).await?.data.unwrap().services.is_empty());
        for node in ["one", "two", "two"] {
            client.catalog_deregister(node, Deregister::Node).await?;
            assert_eq!(client.catalog_node(node, &all, &now).await?.data, None);
        }
        assert!(client.catalog_instances(name, &all, &now).await?.data.is_empty());
        Ok(())
    });
}

#[test]
fn a_ttl_check_has_the_status_that_was_reported() {
    with_agent(async |client| {
        let (id, ttl) = ("cron job", Duration::from_secs(600).into());
        let check = CheckDefinition { id: id.into(), name: "cron".into(), ttl, ..CheckDefinition::default() };
        client.register_check(&check).await?;
        for (status, name) in
            [(Status::Warning, "warning"), (Status::Critical, "critical"), (Status::Passing, "passing")]
        {
            client.update_ttl(id, status, &format!("is {name}")).await?;
            let check = client.own_checks().await?.remove(id).unwrap().check;
            assert_eq!((&*check.status, check.output), (name, format!("is {name}")));
        }
        client.deregister_check(id).await?;
        assert!(client.update_ttl(id, Status::Passing, "").await.is_err());
        Ok(())
    });
}

#[test]
fn a_missing_right_differs_from_a_malformed_request() {
    let acl = r#"-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = "root" } }"#;
    let agent = Agent::start(&["-dev", acl]);
    let address = agent.http.to_string();
    crate::support::wait_until("the first token", || agent.put("/v1/kv/a?token=root", "").status == 200);
    for token in [None, Some("unknown")] {
        with_client(&address, token, async |client| {
            for error in [
                client.kv_put("a", "1".into(), &PutOptions::default()).await.unwrap_err(),
                client.catalog_register(&database("one", "old", "passing")).await.unwrap_err(),
                Lock::new(&client, "lock").acquire(Some(Duration::ZERO)).await.err().unwrap(),
            ] {
                assert!(matches!(error, Error::Request(_)) && error.is_permission_denied(), "{error:?}");
            }
            Ok(())
        });
    }
    with_client(&address, Some("root"), async |client| {
        let error = client.register_service(&ServiceDefinition::default()).await.unwrap_err();
        assert_eq!((error.http_status(), error.is_permission_denied()), (Some(400), false), "{error:?}");
        assert_eq!(client.update_ttl("unknown", Status::Passing, "").await.unwrap_err().http_status(), Some(404));
        Ok(())
    });
    with_client(&format!("127.0.0.1:{}", free_port()), None, async |client| {
        assert_eq!(client.leader().await.unwrap_err().http_status(), None);
        Ok(())
    });
}
