//! Lists that are sent in chunks.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use prost::Message;
use quorate_node::etcd::messages::{
    DeleteRangeRequest, DeleteRangeResponse, RangeRequest, RangeResponse, WatchCreateRequest, WatchResponse,
};
use serde_json::{Value, json};

use super::Etcd;
use crate::support::grpc::{Grpc, field, framed};
use crate::support::{HANG, wait_until};

#[test]
fn slow_readers_keep_their_revision_and_fail_no_other_list() {
    let etcd = Etcd::start(&[]);
    let mut healthy = Grpc::open(etcd.port, "");
    let value = |key| vec![key; 1 << 20];
    for key in 1..=16 {
        healthy.call("KV/Put", &[field(1, &[key]), field(2, &value(key))].concat()).unwrap();
    }
    let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() };
    let descending = RangeRequest { sort_order: 2, ..all.clone() };
    let keys = |response: Option<Vec<u8>>| {
        let RangeResponse { kvs, more, count, .. } = RangeResponse::decode(&response.unwrap()[..]).unwrap();
        assert!(kvs.iter().all(|row| row.value == value(row.key[0])));
        assert_eq!((count, more), (16, kvs.len() < 16));
        Vec::from_iter(kvs.iter().map(|row| row.key[0]))
    };
    let mut slow = Vec::new();
    for request in [&all, &descending].repeat(8) {
        let mut reader = Grpc::open(etcd.port, "");
        let stream = reader.begin("KV/Range");
        reader.send(stream, &framed(&request.encode_to_vec()));
        reader.wait_for_data(stream);
        slow.push((reader, stream));
    }
    assert_eq!(keys(healthy.call("KV/Range", &descending.encode_to_vec())), Vec::from_iter((1..=16).rev()));
    assert_eq!(etcd.call("kv/deleterange", json!({"key": "AA==", "range_end": "AA=="}))["deleted"], "16");
    let page = RangeRequest { revision: 17, limit: 3, ..all };
    assert_eq!(keys(healthy.call("KV/Range", &page.encode_to_vec())), [1, 2, 3]);
    let page = etcd.call("kv/range", json!({"key": "AA==", "range_end": "AA==", "revision": 17, "limit": 2}));
    assert_eq!((&page["kvs"][1]["key"], &page["more"]), (&json!("Ag=="), &json!(true)));
    let (reader, stream) = &mut slow[0];
    reader.allow(*stream);
    assert_eq!(keys(reader.message(*stream)), Vec::from_iter(1..=16));
}

#[test]
fn the_messages_of_a_range_stream_merge_to_the_range_of_one_revision() {
    let etcd = Etcd::start(&[]);
    let mut client = Grpc::open(etcd.port, "");
    for key in 1..=40 {
        Grpc::open(etcd.port, "").call("KV/Put", &[field(1, &[key]), field(2, &vec![key; 150_000])].concat()).unwrap();
    }
    let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() };
    let requests = [
        (all.clone(), 20),
        (RangeRequest { limit: 3, ..all.clone() }, 2),
        (RangeRequest { revision: 5, ..all.clone() }, 2),
        (RangeRequest { keys_only: true, ..all.clone() }, 1),
        (RangeRequest { count_only: true, ..all.clone() }, 1),
        (RangeRequest { key: "none".into(), ..RangeRequest::default() }, 1),
    ];
    let begun = requests.map(|(request, messages)| {
        let whole = client.call("KV/Range", &request.encode_to_vec()).unwrap();
        let mut reader = Grpc::open(etcd.port, "");
        let stream = reader.begin("KV/RangeStream");
        reader.send(stream, &framed(&request.encode_to_vec()));
        reader.wait_for_data(stream);
        (reader, stream, RangeResponse::decode(&whole[..]).unwrap(), messages)
    });
    wait_until("a few messages of the slow readers, and not their ranges", || (3e5..5e6).contains(&charged(&etcd)));
    etcd.call("kv/deleterange", json!({"key": "AA==", "range_end": "AA=="}));
    for (mut reader, stream, whole, messages) in begun {
        reader.allow(stream);
        let (mut merged, mut count) = (RangeResponse::default(), 0);
        while let Some(message) = reader.message(stream) {
            assert!(merged.header.is_none(), "only the last message has a header");
            // The only field has a tag of one byte.
            merged.merge_length_delimited(&message[1..]).unwrap();
            count += 1;
        }
        assert!(merged == whole, "{} rows, and not {}", merged.kvs.len(), whole.kvs.len());
        assert_eq!(count, messages);
    }
    assert_eq!(client.call("KV/RangeStream", &RangeRequest { sort_order: 2, ..all }.encode_to_vec()), None);
}

/// The bytes of responses that are charged to clients.
fn charged(etcd: &Etcd) -> f64 {
    etcd.agent.client("").budget_used("answer_bytes") as f64
}

#[test]
fn the_watchers_of_a_large_deletion_get_one_revision_and_hold_only_chunks() {
    let etcd = Etcd::start(&[]);
    let mut writer = Grpc::open(etcd.port, "");
    for key in 1..=18 {
        writer.call("KV/Put", &[field(1, &[key]), field(2, &vec![key; 700_000])].concat()).unwrap();
    }
    let all = WatchCreateRequest { key: "\x02".into(), range_end: "\x12".into(), prev_kv: true, ..Default::default() };
    let requests = [
        all.clone(),
        WatchCreateRequest { fragment: true, ..all.clone() },
        WatchCreateRequest { filters: vec![1], ..all },
    ];
    let mut watchers = requests.map(|create| {
        let mut watcher = Grpc::open(etcd.port, "");
        let stream = watcher.begin("Watch/Watch");
        watcher.send(stream, &framed(&field(1, &create.encode_to_vec())));
        watcher.message(stream).unwrap();
        (watcher, stream)
    });
    let deletion = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: true };
    let deleted = writer.call("KV/DeleteRange", &deletion.encode_to_vec()).unwrap();
    assert_eq!(DeleteRangeResponse::decode(&deleted[..]).unwrap().prev_kvs.len(), 18);
    writer.call("KV/Put", &field(1, &[2])).unwrap();
    wait_until("a chunk for each of two watchers, and not their messages", || (1e6..8e6).contains(&charged(&etcd)));

    let fragments = (2..18).step_by(2).map(|key| (if key < 16 { 19 } else { 20 }, key < 16, vec![key, key + 1]));
    let expected = [vec![(20, false, Vec::from_iter(2..18))], Vec::from_iter(fragments), Vec::new()];
    for ((watcher, stream), mut expected) in watchers.iter_mut().zip(expected) {
        expected.push((21, false, vec![2]));
        watcher.allow(*stream);
        for message in expected {
            let WatchResponse { header, fragment, events, .. } =
                WatchResponse::decode(&watcher.message(*stream).unwrap()[..]).unwrap();
            let mut old = events.iter().filter(|event| event.kind == 1).map(|event| event.prev_kv.as_ref().unwrap());
            assert!(old.all(|row| row.value == vec![row.key[0]; 700_000]));
            let keys = Vec::from_iter(events.iter().map(|event| event.kv.as_ref().unwrap().key[0]));
            assert_eq!((header.unwrap().revision, fragment, keys), message);
        }
    }

    // HTTP/1.0 has no chunks, so each line is a message.
    let create = json!({"create_request": {"key": "AA==", "range_end": "AA==", "start_revision": 20, "prev_kv": true}});
    let (mut socket, body) = (TcpStream::connect(etcd.port).unwrap(), create.to_string());
    socket.set_read_timeout(Some(HANG)).unwrap();
    write!(socket, "POST /v3/watch HTTP/1.0\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len())
        .unwrap();
    let lines = BufReader::new(socket).lines().map(Result::unwrap).filter(|line| line.starts_with('{'));
    let events =
        |line: String| serde_json::from_str::<Value>(&line).unwrap()["result"]["events"].as_array().map(Vec::len);
    assert_eq!(Vec::from_iter(lines.take(3).map(events)), [None, Some(18), Some(1)]);
}
