//! `zookeeper.users`. `tests/run programs logins` tries SASL and TLS with Java's client.

use quorate_node::zookeeper::wire::opcode;
use quorate_state::state::zookeeper::{ZnodeAcl, ZnodeAclEntry, ZooKeeperErrorCode, ZooKeeperIdentity};

use super::{ACL, Server, refused};
use crate::support::{quorate, stderr};

#[test]
fn a_superuser_passes_access_lists_until_its_password_changes() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("users.hcl");
    let configure = |password: &str| {
        let user = |name, password| format!("users {{ name = {name:?}, password = {password:?}, super = true }}");
        std::fs::write(&file, format!("zookeeper {{ {} {} }}", user("super", password), user("other", "pw"))).unwrap();
    };
    configure("old");
    let server = Server::start(&["-config-file", file.to_str().unwrap()]);
    let [mut session, mut other] = [server.open(), server.open()];
    let identity = ZooKeeperIdentity { scheme: "sasl".into(), id: "kafka".into() };
    session.create("/k", &ZnodeAcl::from(vec![ZnodeAclEntry { permissions: 31, identity }]), 0).unwrap();
    assert_eq!(session.set("/k"), refused(ZooKeeperErrorCode::NoAuth));
    session.log_in("super:old").unwrap();
    other.log_in("other:pw").unwrap();
    assert_eq!([session.set("/k"), session.read(opcode::GET_DATA, "/k", false)], [Ok(()); 2]);

    configure("new");
    assert!(server.agent.run(&["reload"]).status.success());
    session.send(opcode::GET_DATA, |out| out.bytes("/k").flag(false));
    assert_eq!(session.frame(), None);
    assert_eq!(other.set("/k"), Ok(()));
    assert_eq!(server.open().log_in("super:old"), refused(ZooKeeperErrorCode::AuthFailed));
    assert_eq!(server.open().log_in("super:new"), Ok(()));
}

#[test]
fn one_digest_brings_the_token_of_its_user() {
    let users = r#"{ name = "a", password = "pw", token = "root" }, { name = "b", password = "pw", token = "gone" }"#;
    let server = Server::start(&[ACL, &format!("-hcl=zookeeper {{ users = [{users}] }}")]);
    let mut session = server.open();
    session.log_in("stranger:pw").unwrap();
    assert_eq!(session.create("/a", &ZnodeAcl::default(), 0), refused(ZooKeeperErrorCode::NoAuth));
    session.log_in("a:pw").unwrap();
    assert_eq!(session.create("/a", &ZnodeAcl::default(), 0), Ok(()));
    assert_eq!(server.open().log_in("b:pw"), refused(ZooKeeperErrorCode::AuthFailed));
    session.send(opcode::SASL, |out| out.bytes("no response"));
    assert_eq!(
        session.frame().unwrap()[12..],
        [ZooKeeperErrorCode::AuthFailed as i32, -1].map(i32::to_be_bytes).concat()
    );
}

#[test]
fn a_refused_login_closes_only_a_session_that_has_never_logged_in() {
    let server = Server::start(&[ACL]);
    let [mut new, mut old] = [server.open(), server.open()];
    assert_eq!(new.log_in("quorate:unknown"), refused(ZooKeeperErrorCode::AuthFailed));
    assert_eq!(server.connect(0, &new.hello).unwrap().hello.timeout, 0);

    old.log_in("quorate:root").unwrap();
    for _ in 0..2 {
        assert_eq!(old.log_in("quorate:unknown"), refused(ZooKeeperErrorCode::AuthFailed));
        old = server.connect(0, &old.hello).unwrap();
        assert_ne!(old.hello.timeout, 0);
    }
}

#[test]
fn a_wrong_setting_is_refused_without_its_password() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("agent.hcl");
    let users = |list: &str| format!("zookeeper {{ users = [{list}] }}");
    for (settings, words) in [
        (users(r#"{ name = "a", password = 12345678 }"#), "user 1: password:"),
        (users(r#""a:12345678""#), "needs a name and a password"),
        (users(r#"{ name = "a", password = "b" }, { name = "a", password = "c" }"#), "user 2: an earlier"),
        (users(r#"{ name = "a", password = "b", token = "12345678" }"#), "set acl.enabled"),
        (users(r#"{ name = "quorate", password = "b" }"#), "choose another"),
        ("ports { zookeeper_tls = 2281 }".into(), "TLS is off"),
    ] {
        let common = r#"data_dir = "data" bind_addr = "127.0.0.1" server = true ports { zookeeper = 2181 }"#;
        std::fs::write(&file, format!("{common} {settings}")).unwrap();
        let error = stderr(&quorate(&["validate", file.to_str().unwrap()]));
        assert!(error.contains(words) && !error.contains("12345678"), "{error}");
    }
}
