//! Lists that are sent in chunks.

use prost::Message;
use quorate_node::etcd::messages::{RangeRequest, RangeResponse};
use serde_json::json;

use super::Etcd;
use crate::support::grpc::{Grpc, field, framed};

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
