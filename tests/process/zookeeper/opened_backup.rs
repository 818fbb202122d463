//! ZooKeeper's protocol at `quorate snapshot open`.

use std::time::Duration;

use quorate_node::zookeeper::wire::{ConnectHandshake, opcode};
use quorate_state::state::zookeeper::{ZnodeAcl, ZnodeAclEntry, ZooKeeperErrorCode, ZooKeeperIdentity};

use super::Server;
use crate::process::opened_backup::OpenedBackup;
use crate::support::wait_until;

const EPHEMERAL: i32 = 1;

#[test]
fn the_token_reads_every_node_and_no_session_of_the_backup_ends() {
    let mut server = Server::start(&[r#"-hcl=zookeeper { min_session_timeout = "1s" }"#]);
    let mut owner = server.open();
    owner.log_in("team:password").unwrap();
    let identity = ZooKeeperIdentity { scheme: "auth".into(), id: String::new() };
    owner.create("/private", &vec![ZnodeAclEntry { permissions: 31, identity }].into(), 0).unwrap();
    // On a slow machine, the short session can expire before the backup is saved.
    let (mut backup, mut hello) = (Vec::new(), ConnectHandshake::default());
    wait_until("a backup with an ephemeral node", || {
        let short = ConnectHandshake { timeout: 2000, ..ConnectHandshake::default() };
        let Some(mut session) = server.connect(0, &short) else { return false };
        let is_created = session.create("/ephemeral", &ZnodeAcl::default(), EPHEMERAL).is_ok();
        (backup, hello) = (server.agent.client("").backup(), session.hello);
        is_created && owner.read(opcode::EXISTS, "/ephemeral", false).is_ok()
    });

    let for_copying = OpenedBackup::of(&backup);
    server.port = for_copying.zookeeper;
    let mut copier = server.open();
    copier.log_in(&format!("quorate:{}", for_copying.token)).unwrap();
    let found = ["/private", "/ephemeral"].map(|path| copier.read(opcode::GET_DATA, path, false));
    assert_eq!(found, [Ok(()), Err(ZooKeeperErrorCode::NoNode as i32)]);

    let opened = OpenedBackup::with(&backup, &["-ephemeral"]);
    server.port = opened.zookeeper;
    assert_eq!(server.connect(0, &hello).unwrap().hello.timeout, 0, "its owner could close a resumed session");
    let mut stranger = server.open();
    stranger.log_in("team:password").unwrap();
    for path in ["/private", "/ephemeral"] {
        assert_eq!(stranger.read(opcode::GET_DATA, path, false), Err(ZooKeeperErrorCode::NoAuth as i32));
    }
    stranger.call(opcode::CLOSE_SESSION, |out| out).unwrap();

    let mut reader = server.open();
    reader.log_in(&format!("quorate:{}", opened.token)).unwrap();
    let refused = Err(ZooKeeperErrorCode::NotReadOnly as i32);
    assert_eq!((reader.set("/private"), reader.create("/new", &ZnodeAcl::default(), EPHEMERAL)), (refused, refused));
    // Longer than the timeout of the short session.
    std::thread::sleep(Duration::from_secs(3));
    for path in ["/private", "/ephemeral"] {
        assert_eq!(reader.read(opcode::GET_DATA, path, true), Ok(()), "{path}");
    }
}
