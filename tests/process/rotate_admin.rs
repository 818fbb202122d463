//! `rotate admin` and the user's files: the old token ends only when the new one is safe, and nothing else in a file changes.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::process::{Command, Output, Stdio};

use crate::support::{Cluster, free_port, program, stderr, wait_until};

fn start() -> Cluster {
    let cluster = Cluster::init(&[&format!("-https-port={}", free_port())]);
    wait_until("the administrator's token", || accepts(&cluster, &cluster.token));
    cluster
}

/// A command that reaches the cluster by HTTPS.
fn command(cluster: &Cluster, args: &[&str]) -> Command {
    let mut command = Command::new(program());
    let address = format!("-http-addr=https://127.0.0.1:{}", cluster[0].port("https"));
    command.args(args).args([&address, "-ca-file=s0/tls/ca.pem"]).env_clear().current_dir(cluster.dir());
    command
}

fn accepts(cluster: &Cluster, token: &str) -> bool {
    command(cluster, &["acl", "token", "read", "-self", "-token", token]).output().unwrap().status.success()
}

fn rotate_into(cluster: &Cluster, file: &str) -> Output {
    command(cluster, &["rotate", "admin", "-token", &cluster.token, "-env-file", file]).output().unwrap()
}

fn token_in(text: &str) -> String {
    regex::Regex::new("[0-9a-f]{8}-[0-9a-f-]{27}").unwrap().find(text).unwrap().as_str().into()
}

#[test]
fn a_file_keeps_its_form_its_link_and_its_readers() {
    let mut cluster = start();
    let (real, link) = (cluster.dir().join("real"), cluster.dir().join("link"));
    symlink("real", &link).unwrap();
    for (before, after) in [
        ("# Mine\nexport CONSUL_HTTP_TOKEN='@' # admin\nexport CONSUL_HTTP_TOKEN_FILE=f", None),
        ("CONSUL_HTTP_TOKEN=@\r\n  CONSUL_HTTP_TOKEN=\"@\"\r\n", None),
        ("\u{feff}@", None),
        ("A=b", Some("A=b\nCONSUL_HTTP_TOKEN=@\n")),
        ("export A=b\n", Some("export A=b\nexport CONSUL_HTTP_TOKEN='@'\n")),
        ("CONSUL_HTTP_TOKEN=''\nA=b\n", Some("CONSUL_HTTP_TOKEN='@'\nA=b\n")),
    ] {
        fs::write(&real, before.replace('@', &cluster.token)).unwrap();
        fs::set_permissions(&real, Permissions::from_mode(0o640)).unwrap();
        let inode = fs::metadata(&real).unwrap().ino();
        let output = rotate_into(&cluster, "link");
        assert!(output.status.success(), "{output:?}");
        let (text, metadata) = (fs::read_to_string(&real).unwrap(), fs::metadata(&real).unwrap());
        let old = std::mem::replace(&mut cluster.token, token_in(&text));
        assert_eq!(text.replace(&cluster.token, "@"), after.unwrap_or(before));
        // The readers of a file without the old token do not get the new one.
        let mode = if after.is_none() { 0o640 } else { 0o600 };
        assert_eq!((link.is_symlink(), metadata.ino(), metadata.mode() & 0o777), (true, inode, mode), "{before}");
        assert!(accepts(&cluster, &cluster.token) && !accepts(&cluster, &old));
    }

    fs::write(&real, format!("{}\n", cluster.token)).unwrap();
    let output = command(&cluster, &["rotate", "admin", "-token-file=link"]).output().unwrap();
    assert!(stderr(&output).contains("The file link has the new token"), "{output:?}");
    assert!(accepts(&cluster, fs::read_to_string(&real).unwrap().trim()) && !accepts(&cluster, &cluster.token));
    // The file may have been for a restored copy of this cluster.
    let kept = format!("link.before-{}", token_in(&stderr(&output)));
    assert_eq!(fs::read_to_string(cluster.dir().join(kept)).unwrap().trim(), cluster.token);
}

#[test]
fn a_context_stops_trusting_a_stolen_ca() {
    let cluster = start();
    let (contexts, token) = (cluster.dir().join("contexts.json"), format!("-token={}", cluster.token));
    let add = |name| {
        command(&cluster, &["context", "add", &token, name]).env("QUORATE_CONTEXTS", &contexts).output().unwrap()
    };
    assert!(add("prod").status.success());
    let saved = || {
        let text = fs::read_to_string(&contexts).unwrap();
        regex::Regex::new("BEGIN CERTIFICATE-----[^-]*")
            .unwrap()
            .find_iter(&text)
            .map(|it| it.as_str().to_owned())
            .collect::<Vec<_>>()
    };
    let in_context = |args: &[&str]| {
        let mut command = Command::new(program());
        let output =
            command.args(args).arg("-context=prod").env_clear().env("QUORATE_CONTEXTS", &contexts).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    let stolen = saved();
    in_context(&["rotate", "ca", "-compromised"]);
    assert!(!stolen.is_empty() && saved().iter().all(|certificate| !stolen.contains(certificate)));
    in_context(&["members"]);
}

#[test]
fn the_old_token_stays_unless_the_new_one_is_safe() {
    let cluster = start();
    let path = |name: &str| cluster.dir().join(name);
    let foreign = "export CONSUL_HTTP_TOKEN='11111111-2222-3333-4444-555555555555'\n";
    fs::write(path("foreign.env"), foreign).unwrap();
    symlink("nowhere", path("dangling")).unwrap();
    for (file, words) in [
        ("foreign.env", "a token that this cluster does not know"),
        ("dangling", "a link to no file"),
        ("s0", "no regular file"),
        ("missing/admin.env", "the old token stays valid"),
    ] {
        let output = rotate_into(&cluster, file);
        assert!(!output.status.success() && stderr(&output).contains(words), "{output:?}");
    }
    assert_eq!(fs::read_to_string(path("foreign.env")).unwrap(), foreign);

    let (reader, closed_pipe) = std::io::pipe().unwrap();
    drop(reader);
    let full_disk = File::options().write(true).open("/dev/full").ok().map(Stdio::from);
    for stdout in [closed_pipe.into()].into_iter().chain(full_disk) {
        let output = command(&cluster, &["rotate", "admin", "-token", &cluster.token]).stdout(stdout).output().unwrap();
        assert!(!output.status.success() && stderr(&output).contains("the old one stays valid"), "{output:?}");
    }
    assert!(accepts(&cluster, &cluster.token));
}

#[test]
fn the_old_token_ends_only_when_a_file_has_the_new_one() {
    let cluster = start();
    let rotate = |output: Stdio| {
        let mut command = command(&cluster, &["rotate", "admin", "-token", &cluster.token]);
        command.env("QUORATE_CONTEXTS", "own/contexts.json").stdout(output).output().unwrap()
    };
    assert!(!rotate(Stdio::null()).status.success() && accepts(&cluster, &cluster.token));
    let output = rotate(Stdio::piped());
    let file =
        cluster.dir().join(format!("own/admin-{}.env", token_in(stderr(&output).split_once("also in").unwrap().1)));
    assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o600);
    assert!(accepts(&cluster, &token_in(&fs::read_to_string(file).unwrap())) && !accepts(&cluster, &cluster.token));
}
