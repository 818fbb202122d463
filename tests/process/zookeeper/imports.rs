//! `quorate zookeeper import` between two agents. `tests/run programs imports` has a real ZooKeeper, and kills both sides.

use super::*;
use crate::support::importer::Importer;

#[test]
fn an_ensemble_moves_beside_another_once_its_clients_have_left() {
    let [source, target] = [(); 2].map(|()| Server::start(&[]));
    let [mut old, mut new] = [&source, &target].map(Server::open);
    let open = &Acl::default();
    let import =
        Importer { target: &target.agent, protocol: "zookeeper", source: format!("-quiet-period=0s {}", source.port) };
    new.create("/solr", open, 0).unwrap();
    old.create("/kafka", open, 0).unwrap();
    let cancelled = import.follow();
    import.succeeds("-cancel");
    assert_eq!(cancelled.exit_code(), Some(1));
    assert_eq!(new.set("/kafka"), Err(Code::NoNode as i32));

    let follower = import.follow();
    assert_eq!((new.set("/kafka"), new.create("/solr/a", open, 0)), (Err(Code::NoAuth as i32), Ok(())));
    old.create("/kafka/n", open, 2).unwrap();
    old.create("/kafka/broker", open, 1).unwrap();
    import.fails("-cutover", "1 ephemeral nodes");
    old.call(opcode::CLOSE_SESSION, |out| out).unwrap();
    assert!(import.succeeds("-cutover -verify").starts_with("No difference in 3 nodes"));
    assert_eq!(follower.exit_code(), Some(0));

    new.create("/kafka/n", open, 2).unwrap();
    assert!(new.zxid > old.zxid);
    import.fails("-verify -exclude=/solr", "\"/kafka/n0000000002\": only in this cluster");
}

#[test]
fn no_sequence_number_of_the_top_node_repeats_after_the_way_back() {
    let [source, target] = [(); 2].map(|()| Server::start(&[]));
    let [mut old, mut new] = [&source, &target].map(Server::open);
    let open = &Acl::default();
    let subtree = format!("-quiet-period=0s {}/queue", source.port);
    let import = Importer { target: &target.agent, protocol: "zookeeper", source: subtree };
    old.create("/queue", open, 0).unwrap();
    old.create("/queue/n", open, 2).unwrap();
    import.succeeds("");
    new.create("/queue/n", open, 2).unwrap();
    new.call(opcode::DELETE, |out| out.bytes("/queue/n0000000001").int(-1)).unwrap();
    import.succeeds("-copy-back -overwrite-source");
    old.create("/queue/n", open, 2).unwrap();
    assert_eq!(old.set("/queue/n0000000002"), Ok(()));
}

#[test]
fn a_node_that_only_some_addresses_may_read_is_not_followed_into_an_open_cluster() {
    let [source, target] = [(); 2].map(|()| Server::start(&[]));
    let [mut old, _] = [&source, &target].map(Server::open);
    old.create("/secret", &Acl::default(), 0).unwrap();
    let import = Importer { target: &target.agent, protocol: "zookeeper", source: source.port.to_string() };
    import.succeeds("-check");
    old.call(opcode::SET_ACL, |out| out.bytes("/secret").int(1).int(31).bytes("ip").bytes("127.0.0.1").int(-1))
        .unwrap();
    import.fails("-check", "anybody can read");
}

#[test]
fn no_access_list_stops_the_way_back_or_stays_wider_after_it() {
    let [source, target] = [(); 2].map(|()| Server::start(&[]));
    let [mut old, mut new] = [&source, &target].map(Server::open);
    let import =
        Importer { target: &target.agent, protocol: "zookeeper", source: format!("-quiet-period=0s {}", source.port) };
    let (open, read_only) = (&Acl::default(), &Acl::from(vec![Grant::everybody(1)]));
    let owner = Grant { permissions: 17, identity: Identity { scheme: "auth".into(), id: String::new() } };
    let locked = &Acl::from(vec![owner]);
    let set_acl = |session: &mut Session, path: &str, acl: &Acl| {
        session.call(opcode::SET_ACL, |out| out.bytes(path).acl(acl).int(-1)).unwrap();
    };
    let run = |flags: &str, digest: &str| {
        let output = import.command(flags).env("ZOOKEEPER_DIGEST", digest).output().unwrap();
        assert!(output.status.success(), "{}", stderr(&output));
    };
    let content = |session: &mut Session, path: &str| {
        let data = session.call(opcode::GET_DATA, |out| out.bytes(path).flag(false)).ok()?;
        let acl = session.call(opcode::GET_ACL, |out| out.bytes(path)).unwrap();
        Some((Reader(&data).data().unwrap(), Reader(&acl).acl().unwrap()))
    };
    old.log_in("app:pw").unwrap();
    new.log_in("app:pw").unwrap();
    for path in ["/relocked", "/relocked/deleted", "/closed"] {
        old.create(path, open, 0).unwrap();
    }
    set_acl(&mut old, "/relocked", locked);
    run("", "app:pw");

    set_acl(&mut new, "/relocked", open);
    new.set("/relocked").unwrap();
    for path in ["/relocked/a", "/closed/a", "/new", "/new/a", "/queue", "/queue/a", "/queue/b"] {
        new.create(path, open, 0).unwrap();
    }
    for path in ["/relocked/deleted", "/queue/a", "/queue/b"] {
        new.call(opcode::DELETE, |out| out.bytes(path).int(-1)).unwrap();
    }
    for (path, acl) in [("/relocked", locked), ("/closed", read_only), ("/new", locked), ("/queue", read_only)] {
        set_acl(&mut new, path, acl);
    }
    run("-copy-back -overwrite-source", "app:pw");
    for path in ["/relocked", "/relocked/a", "/relocked/deleted", "/closed", "/closed/a", "/new", "/new/a", "/queue"] {
        assert_eq!(content(&mut old, path), content(&mut new, path), "{path}");
    }
    let queue = old.call(opcode::EXISTS, |out| out.bytes("/queue").flag(false)).unwrap();
    assert_eq!(Reader(&queue).stat().unwrap().cversion, 4);

    for path in ["/public", "/public/a"] {
        new.create(path, open, 0).unwrap();
    }
    set_acl(&mut new, "/public", read_only);
    run("-copy-back -overwrite-source -exclude=/relocked -exclude=/new", "");
    for path in ["/public", "/public/a"] {
        assert_eq!(content(&mut old, path), content(&mut new, path), "{path}");
    }
}
