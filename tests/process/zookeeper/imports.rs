//! `quorate zookeeper import` between two agents. `tests/run programs imports` has a real ZooKeeper, and kills both sides.

use std::net::{Shutdown, TcpListener};
use std::process::Output;

use super::*;
use crate::support::importer::Importer;

#[test]
fn an_ensemble_moves_beside_another_once_its_clients_have_left() {
    let [source, target] = [(); 2].map(|()| Server::start(&[]));
    let [mut old, mut new] = [&source, &target].map(Server::open);
    let open = &ZnodeAcl::default();
    let import =
        Importer { target: &target.agent, protocol: "zookeeper", source: format!("-quiet-period=0s {}", source.port) };
    new.create("/solr", open, 0).unwrap();
    old.create("/kafka", open, 0).unwrap();
    let mut cancelled = import.follow();
    import.succeeds("-cancel");
    assert_eq!(cancelled.wait(), Some(1));
    assert_eq!(new.set("/kafka"), Err(ZooKeeperErrorCode::NoNode as i32));

    let mut follower = import.follow();
    assert_eq!((new.set("/kafka"), new.create("/solr/a", open, 0)), (Err(ZooKeeperErrorCode::NoAuth as i32), Ok(())));
    old.create("/kafka/n", open, 2).unwrap();
    old.create("/kafka/broker", open, 1).unwrap();
    import.fails("-cutover", "1 ephemeral nodes");
    old.call(opcode::CLOSE_SESSION, |out| out).unwrap();
    assert!(import.succeeds("-cutover -verify").starts_with("No difference in 3 nodes"));
    assert_eq!(follower.wait(), Some(0));

    new.create("/kafka/n", open, 2).unwrap();
    assert!(new.zxid > old.zxid);
    import.fails("-verify -exclude=/solr", "\"/kafka/n0000000002\": only in this cluster");
}

#[test]
fn no_sequence_number_of_the_top_node_repeats_after_the_way_back() {
    let [source, target] = [(); 2].map(|()| Server::start(&[]));
    let [mut old, mut new] = [&source, &target].map(Server::open);
    let open = &ZnodeAcl::default();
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
    old.create("/secret", &ZnodeAcl::default(), 0).unwrap();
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
    let import = Importer {
        target: &target.agent,
        protocol: "zookeeper",
        source: format!("-allow-open -quiet-period=0s {}", source.port),
    };
    let (open, read_only) = (&ZnodeAcl::default(), &ZnodeAcl::from(vec![ZnodeAclEntry::everybody(1)]));
    let owner =
        ZnodeAclEntry { permissions: 17, identity: ZooKeeperIdentity { scheme: "auth".into(), id: String::new() } };
    let locked = &ZnodeAcl::from(vec![owner]);
    let set_acl = |session: &mut Session, path: &str, acl: &ZnodeAcl| {
        session.call(opcode::SET_ACL, |out| out.bytes(path).acl(acl).int(-1)).unwrap();
    };
    let run = |flags: &str, digest: &str| {
        let output = import.command(flags).env("ZOOKEEPER_DIGEST", digest).output().unwrap();
        assert!(output.status.success(), "{}", stderr(&output));
    };
    let content = |session: &mut Session, path: &str| {
        let data = session.call(opcode::GET_DATA, |out| out.bytes(path).flag(false)).ok()?;
        let acl = session.call(opcode::GET_ACL, |out| out.bytes(path)).unwrap();
        Some((JuteReader(&data).data().unwrap(), JuteReader(&acl).acl().unwrap()))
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
    assert_eq!(JuteReader(&queue).stat().unwrap().cversion, 4);

    for path in ["/public", "/public/a"] {
        new.create(path, open, 0).unwrap();
    }
    set_acl(&mut new, "/public", read_only);
    // Without a login, no later run could finish that node.
    let flags = "-copy-back -overwrite-source -exclude=/relocked -exclude=/new";
    import.fails(flags, "Set ZOOKEEPER_DIGEST to a user:password of your choice");
    assert_eq!(content(&mut old, "/public"), None);
    run(flags, "operator:pw");
    for path in ["/public", "/public/a"] {
        assert_eq!(content(&mut old, path), content(&mut new, path), "{path}");
    }
}

/// Passes one connection on to a server, and cuts it in place of the write that follows the first `writes`.
fn relay(listener: &TcpListener, server: SocketAddr, mut writes: usize) {
    let stream = listener.accept().unwrap().0;
    let (mut replies, far) = (stream.try_clone().unwrap(), TcpStream::connect(server).unwrap());
    [&stream, &far].into_iter().for_each(|stream| stream.set_nodelay(true).unwrap());
    let mut near = Session { stream, hello: ConnectHandshake::default(), zxid: 0, events: Vec::new() };
    std::thread::scope(|scope| {
        scope.spawn(|| drop(std::io::copy(&mut &far, &mut replies)));
        // The handshake has zeros in the place of the opcode.
        while let Some(frame) = near.frame() {
            let code = JuteReader(&frame[4..]).int().unwrap();
            if [opcode::CREATE, opcode::DELETE, opcode::SET_DATA, opcode::SET_ACL, opcode::MULTI].contains(&code) {
                let Some(left) = writes.checked_sub(1) else { break };
                writes = left;
            }
            if (&far).write_all(&JuteWriter::default().bytes(&frame).0).is_err() {
                break;
            }
        }
        let _ = near.stream.shutdown(Shutdown::Both);
        let _ = far.shutdown(Shutdown::Both);
    });
}

/// The command sends nothing after its connection is cut, so that is the same as a kill.
#[test]
fn a_way_back_that_dies_at_any_write_gives_nobody_else_more_and_can_be_repeated() {
    let [source, target] = [(); 2].map(|()| Server::start(&[]));
    let [mut old, mut new] = [&source, &target].map(Server::open);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let everybody = |permissions| ZnodeAcl::from(vec![ZnodeAclEntry::everybody(permissions)]);
    let list = |session: &mut Session, path: &str| {
        session.call(opcode::GET_ACL, |out| out.bytes(path)).ok().map(|reply| JuteReader(&reply).acl().unwrap())
    };
    // The new node gives `admin` to everybody, or to nobody.
    for (digest, user, of_new_node) in [("", "quorate-copy-back:", 17), ("operator:pw", "operator:", 1)] {
        // What everybody may do with each node in the source and in the copy. 0 if that side lacks it.
        let nodes = [
            ("", [17, 1]),
            ("/deleted", [1, 0]),
            ("/changed", [17, 17]),
            ("/new", [0, of_new_node]),
            ("/new/child", [0, 1]),
        ];
        let mut has_warned = false;
        for writes in 0_usize.. {
            let root = format!("/{of_new_node}-{writes}");
            let nodes = nodes.map(|(name, permissions)| (format!("{root}{name}"), permissions));
            for (side, session) in [&mut old, &mut new].into_iter().enumerate() {
                let own = Vec::from_iter(nodes.iter().filter(|(_, permissions)| permissions[side] != 0));
                own.iter().for_each(|(path, _)| session.create(path, &ZnodeAcl::default(), 0).unwrap());
                if side == 1 {
                    session.set(&format!("{root}/changed")).unwrap();
                    let brief = format!("{root}/new/brief");
                    session.create(&brief, &ZnodeAcl::default(), 0).unwrap();
                    session.call(opcode::DELETE, |out| out.bytes(&brief).int(-1)).unwrap();
                }
                for (path, permissions) in own {
                    let acl = everybody(permissions[side]);
                    session.call(opcode::SET_ACL, |out| out.bytes(path).acl(&acl).int(-1)).unwrap();
                }
            }
            let run = |flags: &str, address: SocketAddr| -> Output {
                let import =
                    Importer { target: &target.agent, protocol: "zookeeper", source: format!("{address}{root}") };
                import.command(flags).env("ZOOKEEPER_DIGEST", digest).output().unwrap()
            };
            let first = std::thread::scope(|scope| {
                scope.spawn(|| relay(&listener, source.port, writes));
                run("-copy-back -overwrite-source", listener.local_addr().unwrap())
            });

            let mut is_widened = false;
            for (path, permissions) in &nodes {
                let Some(acl) = list(&mut old, path) else { continue };
                for grant in acl.grants().iter().filter(|grant| grant.permissions != 0) {
                    let is_own =
                        grant.identity.scheme == ZooKeeperIdentity::DIGEST && grant.identity.id.starts_with(user);
                    assert!(is_own || permissions.map(ZnodeAclEntry::everybody).contains(grant), "{path}: {grant:?}");
                    is_widened |= is_own;
                }
            }
            if is_widened && !has_warned {
                has_warned = true;
                for flags in ["-check", "-verify"] {
                    let warnings = stderr(&run(flags, source.port));
                    assert!(warnings.contains("an unfinished -copy-back"), "{flags}: {warnings}");
                }
            }

            if !first.status.success() {
                assert!(writes < 50 && stderr(&first).contains("connection"), "{}", stderr(&first));
                let second = run("-copy-back -overwrite-source", source.port);
                assert!(second.status.success(), "after {writes} writes: {}", stderr(&second));
            }
            for (path, _) in &nodes {
                let [ours, theirs] = [&mut old, &mut new].map(|session| {
                    let reply = session.call(opcode::GET_DATA, |out| out.bytes(path).flag(false)).ok();
                    (list(session, path), reply.map(|reply| JuteReader(&reply).data().unwrap()))
                });
                assert_eq!(ours, theirs, "{path}");
            }
            let stat = old.call(opcode::EXISTS, |out| out.bytes(format!("{root}/new")).flag(false)).unwrap();
            assert_eq!(JuteReader(&stat).stat().unwrap().cversion, 3, "two creations and a deletion");
            if first.status.success() {
                break;
            }
        }
        assert!(has_warned);
    }
}
