//! Encrypted backups as an operator uses them: saved, scheduled, read by every command, and refused with a cure.

use std::fs;
use std::process::Output;

use tempfile::TempDir;

use crate::support::{Agent, Cluster, admin_token, noise, quorate, stderr, stdout, wait_until};

/// Test keys from `age-keygen`.
pub const RECIPIENTS: [&str; 2] = [
    "age1snr76c7hx6sd8er8ut8dey2f3y3mr69qmjaax3svvcelcrhp6fuqyzf3np",
    "age1n4gxycdl3yrcmmxeuygzakq0su5x90akghfwappq729wma9q590sk4m325",
];
pub const SECRETS: [&str; 2] = [
    "AGE-SECRET-KEY-1T5A6PTCAWNC3MZTX6Z8EZPAAE3Z8DWY8ANSD23GNPRJ3AF0WT4KSNYS0X7",
    "AGE-SECRET-KEY-1GAR0C6SKMLGP7WW4F4XPWS4AYUKFG3TWCS4C260D5LC0A958RE2S2YD9ZE",
];

/// A directory with the identities `key0` and `key1`.
struct Files(TempDir);

impl Files {
    fn new() -> Files {
        let files = Files(tempfile::tempdir().unwrap());
        fs::write(files.path("key0"), format!("# a comment\n{}\n", SECRETS[0])).unwrap();
        fs::write(files.path("key1"), format!("\u{feff}{}\r\n", SECRETS[1])).unwrap();
        files
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().into()
    }
}

fn succeeds(output: Output) -> String {
    assert!(output.status.success(), "{}{}", stdout(&output), stderr(&output));
    stdout(&output)
}

fn fails(output: Output, words: &str) {
    let said = stderr(&output);
    assert!(!output.status.success() && said.contains(words), "{words}: {said}");
    assert!(SECRETS.iter().all(|secret| !said.contains(&secret[16..])), "{said}");
}

#[test]
fn every_command_reads_it_with_the_identity_of_any_recipient() {
    let (files, agent, value) = (Files::new(), Agent::start(&["-dev"]), noise(1, 400_000));
    let [backup, plain, key0, key1] = ["backup", "plain", "key0", "key1"].map(|name| files.path(name));
    agent.put("/v1/kv/large", &value);
    wait_until("its node", || agent.get("/v1/health/service/consul?passing").json()[0].is_object());
    succeeds(agent.run(&["snapshot", "save", "-recipient", RECIPIENTS[0], "-recipient", RECIPIENTS[1], &backup]));
    let bytes = fs::read(&backup).unwrap();
    assert!(bytes.starts_with(b"age-encryption.org/v1\n"));
    assert!(succeeds(quorate(&["snapshot", "inspect", "-identity", &key0, &backup])).contains("KVS"));
    succeeds(agent.run(&["snapshot", "verify", "-identity", &key1, &backup]));
    for (identity, file, input) in [
        (&*key0, &*backup, &[][..]),
        (&*key1, "/dev/stdin", &bytes[..]),
        ("/dev/stdin", &*backup, SECRETS[0].as_bytes()),
    ] {
        agent.put("/v1/kv/large", "changed");
        succeeds(agent.run_with(&["snapshot", "restore", "-identity", identity, file], input));
        assert!(agent.get("/v1/kv/large?raw").body == value, "{identity} {file}");
    }
    succeeds(agent.run(&["snapshot", "save", &plain]));
    succeeds(quorate(&["snapshot", "inspect", "-identity", &key0, &plain]));
}

#[test]
fn each_mistake_has_its_cause_and_changes_nothing() {
    let (files, agent) = (Files::new(), Agent::start(&["-dev"]));
    let [backup, cut, key0, key1] = ["backup", "cut", "key0", "key1"].map(|name| files.path(name));
    let zeros = format!("age1{}5cu47z", "q".repeat(52));
    for (recipient, words) in [
        ("", "is empty"),
        (zeros.as_str(), "is not a public key"),
        (&RECIPIENTS[0][..60], "is not a public key"),
        (SECRETS[0], "is a secret identity"),
    ] {
        fails(agent.run(&["snapshot", "save", &format!("-recipient={recipient}"), &backup]), words);
        assert!(!fs::exists(&backup).unwrap());
    }
    succeeds(agent.run(&["snapshot", "save", "-recipient", RECIPIENTS[0], &backup]));
    let bytes = fs::read(&backup).unwrap();
    fs::write(&cut, &bytes[..bytes.len() - 1]).unwrap();
    fs::write(files.path("empty"), "").unwrap();
    fs::write(files.path("short"), &SECRETS[0][..70]).unwrap();
    agent.put("/v1/kv/later", "1");
    for command in ["inspect", "verify", "restore"] {
        let run = |identity: &str, file: &str| agent.run(&["snapshot", command, "-identity", identity, file]);
        fails(agent.run(&["snapshot", command, &backup]), "the backup is encrypted: name the file");
        fails(run(&key1, &backup), "is not encrypted for the identity");
        fails(run(&key0, &cut), "incomplete or damaged");
        fails(run(&files.path("empty"), &backup), "is not an identity");
        fails(run(&files.path("short"), &backup), "is not an identity");
        fails(run(&files.path("missing"), &backup), "check -identity");
    }
    let refusal = agent.put("/v1/snapshot", bytes);
    assert!(refusal.status == 400 && refusal.text().contains("servers have no key"), "{}", refusal.text());
    assert_eq!(agent.get("/v1/kv/later?raw").text(), "1");
}

#[test]
fn a_lost_cluster_is_rebuilt_from_a_scheduled_one() {
    let files = Files::new();
    let dir = files.path("backups");
    fs::create_dir(&dir).unwrap();
    let schedule = format!(r#"-hcl=backup {{ dir = "{dir}", interval = "1s", recipients = ["{}"] }}"#, RECIPIENTS[0]);
    let site = Cluster::new(0, &[]);
    let token_of = |name: &str| admin_token(&site.dir().join(name));
    let backups = || {
        let paths = fs::read_dir(&dir).unwrap().map(|file| file.unwrap().path().to_str().unwrap().to_owned());
        Vec::from_iter(paths.filter(|path| !path.ends_with(".unverified")))
    };
    let mut lost = site.spawn("lost", &["-init", &schedule]);
    assert_eq!(lost.put(&format!("/v1/kv/k?token={}", token_of("lost")), "v").status, 200);
    let earlier = backups().len();
    wait_until("a backup that began after the write", || backups().len() >= earlier + 2);
    lost.kill();
    for path in backups() {
        assert!(path.ends_with(".snap.age") && fs::read(&path).unwrap().starts_with(b"age-encryption.org/"), "{path}");
    }

    let (newest, key) = (backups().into_iter().max().unwrap(), files.path("key0"));
    for (flags, words) in [
        (["-init", schedule.as_str()], "has the backups of an earlier one"),
        (["-init-from", newest.as_str()], "with -init-identity"),
    ] {
        let mut refused = site.spawn("new", &flags);
        assert!(refused.wait() != Some(0) && refused.log().contains(words), "{}", refused.log());
    }
    let new = site.spawn("new", &["-init-from", &newest, "-init-identity", &key]);
    let token = token_of("new");
    succeeds(new.run(&["snapshot", "restore", "-token", &token, "-identity", &key, &newest]));
    assert_eq!(new.get(&format!("/v1/kv/k?raw&token={token}")).text(), "v");
}
