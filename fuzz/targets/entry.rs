//! Log entries as a leader could send them. The target applies each to a state that already has data.

#![no_main]

use std::sync::LazyLock;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use quorate::codec::{self, Stored};
use quorate::state::catalog::{Check, Node, Service};
use quorate::state::{CatalogRegistration, Command, CommandEntry, Key, LogTime, State};
use quorate_fuzz::{edit, state, with_header};

fn commands() -> Vec<Command> {
    let key = |text: &str| Key::from(text);
    let node = Node { name: "n".into(), address: "10.0.0.1".into(), ..Node::default() };
    let service = Service { id: "web".into(), name: "web".into(), port: 80, ..Service::default() };
    let check = Check { id: "c".into(), name: "c".into(), service_id: "web".into(), ..Check::default() };
    let all =
        CatalogRegistration { node, service: Some(service), checks: vec![check], ..CatalogRegistration::default() };
    vec![
        Command::Register(Box::new(all)),
        Command::KvSet { key: key("a/b"), value: Bytes::from_static(b"value"), flags: 7, cas: None },
        Command::KvSet { key: key("a/c"), value: Bytes::new(), flags: 0, cas: Some(0) },
        Command::KvDelete { key: key("a/b"), cas: Some(2) },
        Command::KvDeleteTree { prefix: key("a/") },
        Command::Deregister { node: "n".into(), service: Some("web".into()), check: None },
        Command::Deregister { node: "n".into(), service: None, check: None },
    ]
}

/// The state, and valid entries to change.
static KNOWN: LazyLock<(State, Vec<Vec<u8>>)> = LazyLock::new(|| {
    let encode = |command| codec::encode(&CommandEntry::new(LogTime(2), command)).expect("it is small");
    (state(commands().into_iter().take(3)), commands().into_iter().map(encode).collect())
});

fuzz_target!(|data: &[u8]| {
    let _bound = quorate_fuzz::Bound::CODEC.enforce(data.len());
    let (state, entries) = &*KNOWN;
    let Some((first, rest)) = data.split_first() else { return };
    let body = match usize::from(*first) {
        0 => rest.to_vec(),
        which => {
            let mut body = entries[which % entries.len()][5..].to_vec();
            edit(&mut body, rest);
            body
        }
    };
    // An entry without a caller has version 4.
    let decode = |version| codec::decode::<CommandEntry>(&with_header(version, &body));
    if let Ok(entry) = decode(4).or_else(|_| decode(CommandEntry::VERSION)) {
        let mut state = state.clone();
        state.apply(1, &entry, &mut Vec::new());
        // The resulting state must be fit for a checkpoint.
        state.pack(&mut drop);
    }
});
