//! Compares the footprint of each table with what the allocator hands out for it.

use std::time::Duration;

use quorate_testkit::memory::{CountingAllocator, Measurement};

use super::lifecycle::{commands, empty, must, run};
use super::*;
use crate::state::campaign::{Campaign, CampaignInstance, CampaignTerms};
use crate::state::catalog::{Check, Node, Service};
use crate::state::tables::TABLES;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const ROWS: u32 = 200;

/// Eight bytes. The tree has the most branches for keys that look random.
fn name(number: u32) -> String {
    format!("{:08x}", number.wrapping_mul(0x9e37_79b9))
}

/// Loads each table with many rows by itself, and returns their number. The footprint may be somewhat larger, because an
/// allocator rounds up, and because the same table can have rows with more entries in indexes.
fn assert_footprints(state: &State) -> usize {
    let mut lines = Vec::new();
    let mut is_right = true;
    for table in TABLES.iter().filter(|table| table.saved().is_some()) {
        let count = table.rows_after(state, None).count() as u64;
        if count < u64::from(ROWS) / 2 {
            continue;
        }
        let mut loader = State::loader();
        let measurement = Measurement::start();
        table.rows_after(state, None).for_each(|row| loader.row(row).unwrap());
        let allocated = measurement.retained() as u64 / count;
        let counted = table.footprint(state) / count;
        loader.state.cluster = state.cluster;
        assert_eq!(table.footprint(&loader.state), table.footprint(state));
        is_right &= (allocated..=allocated * 3 / 2).contains(&counted);
        lines.push(format!("{}: a row takes {allocated} bytes, and counts {counted}", table.decisions().name));
    }
    assert!(is_right, "{lines:#?}");
    lines.len()
}

#[test]
fn each_table_counts_what_its_rows_and_indexes_take() {
    let mut state = empty();
    for (_, command) in (0..ROWS).flat_map(|number| commands(&name(number))) {
        let _ = run(&mut state, command);
    }
    assert!(assert_footprints(&state) >= 24);
}

/// Rows with long names, and with this many tags, pairs of metadata and intentions.
fn wide_rows(width: u32) -> State {
    let mut state = empty();
    let tags = Vec::from_iter((0..width).map(name));
    let meta = BTreeMap::from_iter(tags.iter().map(|tag| (tag.clone(), "v".to_owned())));
    let sources = Vec::from_iter(tags.iter().map(|tag| serde_json::json!({"Name": tag, "Action": "allow"})));
    let fields = serde_json::json!({"Sources": sources}).to_string();
    for number in 0..ROWS {
        let entry =
            config::StoredConfigEntry { kind: "service-intentions".into(), name: name(number), fields: fields.clone() };
        state.config.load(name(number).as_str().into(), config::ConfigRow { entry, create_index: 1, modify_index: 1 });
        let id = name(number).repeat(5);
        let address = format!("10.0.0.{number}");
        must(&mut state, set(&id, &"v".repeat(100)));
        let node = Node { name: id.clone(), address: address.clone(), meta: meta.clone(), ..Node::default() };
        let checks = vec![Check { id: id.clone(), service_id: id.clone(), ..Check::default() }];
        let service = Service {
            id,
            name: name(number / 20),
            address,
            tags: tags.clone(),
            meta: meta.clone(),
            ..Service::default()
        };
        must(
            &mut state,
            Command::Register(CatalogRegistration { node, skip_node: false, service: Some(service), checks }.into()),
        );
    }
    state
}

#[test]
fn long_names_and_short_lists_count() {
    assert_eq!(assert_footprints(&wide_rows(1)), 5);
}

#[test]
fn long_lists_count() {
    assert_eq!(assert_footprints(&wide_rows(30)), 5);
}

/// Candidates that wait for one lock. A length of zero leaves out the instance or the value.
fn candidates(service_length: usize, value_length: usize) -> State {
    let (mut state, service) = (empty(), "s".repeat(service_length));
    must(&mut state, register("n"));
    let mut terms = CampaignTerms { lock: "lock".into(), value: None, instance: None };
    terms.value = (value_length > 0).then(|| vec![0; value_length].into());
    if service_length > 0 {
        let registration = CatalogRegistration {
            node: Node { name: "n".into(), ..Node::default() },
            skip_node: true,
            service: Some(Service { id: "i".into(), name: service.clone(), ..Service::default() }),
            checks: Vec::new(),
        };
        must(&mut state, Command::Register(registration.into()));
        terms.instance = Some(CampaignInstance { node: "n".into(), id: "i".into(), service });
    }
    for number in 0..ROWS {
        let id = Uuid::from_slice(name(number).repeat(2).as_bytes()).unwrap();
        let session = Session { node: "n".into(), ttl: Duration::from_secs(15), exact: true, ..Session::default() };
        must(&mut state, Command::SessionCreate { id, session });
        must(&mut state, Command::Campaign(Campaign { session: id, terms: terms.clone(), wait: None }.into()));
    }
    state
}

#[test]
fn campaigns_count_their_values_and_the_names_of_their_services() {
    for (service, value) in [(0, 0), (0, 20), (8, 0), (8, 20), (200, 20), (8, crate::limits::MAX_CAMPAIGN_VALUE)] {
        // The sessions and the campaigns.
        assert_eq!(assert_footprints(&candidates(service, value)), 2);
    }
}

#[test]
fn the_charges_of_tokens_count() {
    use super::prefix_quota::token_share;
    let mut state = token_share::shared_cluster(1 << 30);
    for number in 0..ROWS {
        let lease = i64::from_be_bytes(name(number).as_bytes().try_into().unwrap());
        token_share::run_as(&mut state, Some(Uuid::from_u128((number % 20).into())), token_share::grant(lease))
            .unwrap();
    }
    // The leases and their charges.
    assert_eq!(assert_footprints(&state), 2);
}

#[test]
fn the_runs_of_jobs_count() {
    let mut state = empty();
    must(&mut state, register("n"));
    let session = Uuid::max();
    must(
        &mut state,
        Command::SessionCreate { id: session, session: Session { node: "n".into(), ..Session::default() } },
    );
    for number in 0..ROWS {
        let lock = Key::from(&*name(number));
        must(&mut state, Command::LockQueue { lock: lock.clone(), session, wait: Duration::ZERO });
        must(
            &mut state,
            Command::RecordRun { lock: lock.clone(), run: JobRun { node: "n".into(), ..JobRun::default() }.into() },
        );
        must(&mut state, Command::KvDelete { key: lock, cas: None });
    }
    assert_eq!(assert_footprints(&state), 1);
}

#[test]
fn a_small_row_does_not_pin_the_entry_that_wrote_it() {
    let put = |key: &str, size| txn::TxnOperation::Kv {
        key: key.into(),
        verb: txn::KvVerb::Set { value: vec![0; size].into(), flags: 0 },
    };
    let mut state = empty();
    let measurement = Measurement::start();
    {
        let bytes =
            crate::codec::encode(&entry(Command::Txn(vec![put("small", 2_000), put("large", 500_000)]))).unwrap();
        state.apply(1, &crate::codec::decode(&bytes).unwrap(), &mut Vec::new());
    }
    must(&mut state, Command::KvDelete { key: "large".into(), cas: None });
    state = state.backup();
    assert!(state.kv.len() == 1 && measurement.retained() < 20_000, "{}", measurement.retained());
}

#[test]
fn a_value_counts_as_its_size_class_from_version_13_on() {
    for (size, class) in [(512, 512), (513, 640), (65_536, 65_536), (66_000, 81_920), (520_000, 524_288)] {
        let growth = |version| {
            let mut state = State::default();
            state.upgrade(version, true);
            must(&mut state, set("k", ""));
            let before = (state.stored_bytes(), state.footprint());
            must(&mut state, set("k", &"v".repeat(size)));
            let stored = state.stored_bytes() - before.0;
            // Now the history has the value.
            must(&mut state, set("k", ""));
            let changes = 2 * (crate::limits::HISTORY_OVERHEAD as u64 + 1);
            [stored, state.footprint() - before.1 - changes]
        };
        assert_eq!([growth(12), growth(13)], [[size as u64; 2], [class; 2]]);
    }
}
