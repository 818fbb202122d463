//! A JSON document that is encoded while it is sent.
//!
//! A list holds a small *handle* for each element, such as the `Arc` of a row, and converts one element at a time. So a
//! response of any size takes the memory of its handles and of a few chunks. Permissions and filters are applied when the
//! handles are selected, never during the encoding, because the status and the headers are sent before it.

use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;

use super::charging::MemoryReservation;
use super::reply::HttpError;
use crate::api::json::{self, Style, Writer};
use crate::budget::{BudgetAccount, BudgetResource};
use crate::busy;
use crate::world::ProblemKind;

pub type ChunkIterator = Box<dyn Iterator<Item = Vec<u8>> + Send>;

/// A body that can be encoded in chunks, any number of times.
pub trait ChunkedBody: Send {
    /// Each chunk but the last has `size` bytes, and the rest of its last element.
    fn chunks(&self, style: Style, size: usize) -> ChunkIterator;

    /// What it holds beside the rows of the state, unless it has charged that itself.
    fn memory(&self) -> usize;
}

#[derive(Clone)]
pub struct LazyJson {
    node: LazyJsonNode,
    memory: usize,
}

#[derive(Clone)]
enum LazyJsonNode {
    /// Compact JSON.
    Value(Bytes),
    Container(LazyJsonContainer),
}

/// An array or an object.
#[derive(Clone)]
struct LazyJsonContainer {
    /// `None` if its items belong to the container around it.
    brackets: Option<[u8; 2]>,
    /// The items that are not written yet.
    positions: std::ops::Range<usize>,
    write: Arc<WriteItem>,
}

/// Writes an element or a field. If its value is a container, it only opens that, and returns it.
type WriteItem = dyn Fn(usize, &mut Writer) -> Option<LazyJsonContainer> + Send + Sync;

const ARRAY: [u8; 2] = *b"[]";
const OBJECT: [u8; 2] = *b"{}";

impl LazyJson {
    /// A value whose size does not grow with the number of rows.
    pub fn value(value: &impl Serialize) -> LazyJson {
        let compact = json::to_vec(value, Style::Compact);
        LazyJson { memory: compact.capacity(), node: LazyJsonNode::Value(compact.into()) }
    }

    /// An array of small values.
    pub fn list<H: Send + Sync + 'static, T: Serialize>(
        handles: impl IntoIterator<Item = H>,
        convert: impl Fn(&H) -> T + Send + Sync + 'static,
    ) -> LazyJson {
        LazyJson::filter_list(handles, move |handle| Some(convert(handle)))
    }

    /// [`LazyJson::list`] for the rows of a table.
    pub fn rows<'a, R: Send + Sync + 'static, T: Serialize>(
        rows: impl Iterator<Item = &'a Arc<R>>,
        convert: impl Fn(&R) -> T + Send + Sync + 'static,
    ) -> LazyJson {
        LazyJson::list(rows.cloned(), move |row| convert(row))
    }

    /// [`LazyJson::list`] for handles that need a lookup.
    pub fn filter_list<H: Send + Sync + 'static, T: Serialize>(
        handles: impl IntoIterator<Item = H>,
        convert: impl Fn(&H) -> Option<T> + Send + Sync + 'static,
    ) -> LazyJson {
        LazyJson::container(ARRAY, handles, move |handle, writer| {
            let value = convert(handle)?;
            writer.element();
            writer.value(&value);
            None
        })
    }

    /// An array of elements that can be large themselves.
    pub fn nested<H: Send + Sync + 'static>(
        handles: impl IntoIterator<Item = H>,
        convert: impl Fn(&H) -> Option<LazyJson> + Send + Sync + 'static,
    ) -> LazyJson {
        LazyJson::container(ARRAY, handles, move |handle, writer| {
            let element = convert(handle)?;
            writer.element();
            element.begin(writer)
        })
    }

    /// One array with the elements of several, for a list that is too long to have a handle for each element.
    pub fn concat<H: Send + Sync + 'static>(
        handles: impl IntoIterator<Item = H>,
        convert: impl Fn(&H) -> LazyJson + Send + Sync + 'static,
    ) -> LazyJson {
        LazyJson::container(ARRAY, handles, move |handle, _| match convert(handle).node {
            LazyJsonNode::Container(part) => Some(LazyJsonContainer { brackets: None, ..part }),
            LazyJsonNode::Value(_) => unreachable!("a part of an array is an array"),
        })
    }

    /// An object of small values.
    pub fn map<H: Send + Sync + 'static, T: Serialize>(
        handles: impl IntoIterator<Item = H>,
        name: fn(&H) -> &str,
        convert: impl Fn(&H) -> T + Send + Sync + 'static,
    ) -> LazyJson {
        LazyJson::container(OBJECT, handles, move |handle, writer| {
            writer.name(name(handle));
            writer.value(&convert(handle));
            None
        })
    }

    pub fn object<N: AsRef<str> + Send + Sync + 'static>(fields: impl IntoIterator<Item = (N, LazyJson)>) -> LazyJson {
        let fields = Vec::from_iter(fields);
        let inner = fields.iter().map(|(name, value)| name.as_ref().len() + value.memory).sum();
        let object = LazyJson::container(OBJECT, fields, |(name, value), writer| {
            writer.name(name.as_ref());
            value.begin(writer)
        });
        object.holding(inner)
    }

    /// A struct of the API in which some fields get other values: the lists that were left empty in it.
    pub fn envelope<const N: usize>(envelope: &impl Serialize, lists: [(&str, LazyJson); N]) -> LazyJson {
        LazyJson::replace_fields(serde_json::to_value(envelope).unwrap_or_default(), &lists)
    }

    fn replace_fields(envelope: Value, lists: &[(&str, LazyJson)]) -> LazyJson {
        debug_assert!(lists.iter().all(|(name, _)| envelope.get(name).is_some()), "{envelope} lacks a field");
        let Value::Object(fields) = envelope else { return LazyJson::value(&envelope) };
        LazyJson::object(fields.into_iter().map(|(name, value)| {
            let list = lists.iter().find(|(key, _)| *key == name);
            (name, list.map_or_else(|| LazyJson::value(&value), |(_, list)| list.clone()))
        }))
    }

    /// An array of values that have no handles. They are encoded now, and charged one by one.
    ///
    /// # Errors
    /// 503 as soon as the client's share has no capacity.
    pub fn built<T: Serialize>(
        account: &BudgetAccount,
        values: impl IntoIterator<Item = T>,
    ) -> Result<LazyJson, HttpError> {
        LazyJson::charged(account, ARRAY, &mut values.into_iter().map(|value| (None, LazyJson::value(&value))))
    }

    /// [`LazyJson::built`] for an object.
    ///
    /// # Errors
    /// The same.
    pub fn built_map<T: Serialize>(
        account: &BudgetAccount,
        fields: impl IntoIterator<Item = (String, T)>,
    ) -> Result<LazyJson, HttpError> {
        let mut fields = fields.into_iter().map(|(name, value)| (Some(name), LazyJson::value(&value)));
        LazyJson::charged(account, OBJECT, &mut fields)
    }

    /// Collects encoded items, each with its name if it is a field, and charges their memory to the client as it grows.
    fn charged(
        account: &BudgetAccount,
        brackets: [u8; 2],
        items: &mut dyn Iterator<Item = (Option<String>, LazyJson)>,
    ) -> Result<LazyJson, HttpError> {
        let mut reservation = MemoryReservation::new(account, BudgetResource::Decoded);
        let (mut retained, mut bytes) = (Vec::new(), 0);
        for item in items {
            // The vector can have twice the capacity that it needs.
            bytes += 2 * size_of_val(&item) + item.0.as_ref().map_or(0, String::len) + item.1.memory;
            if !reservation.grow_to(bytes) {
                account.refuse(BudgetResource::Decoded);
                let text = "This response needs more memory than this client's share has left (limits.memory): ask for \
                            fewer rows, or repeat the request later";
                return Err(busy::reported_as(ProblemKind::LimitReached, text).into());
            }
            retained.push(item);
        }
        // The document owns the reservation, and so reports only the memory that the reservation has not charged.
        let memory = bytes.saturating_sub(reservation.bytes());
        let document = LazyJson::container(brackets, retained, move |(name, value), writer| {
            let _held = &reservation;
            match name {
                Some(name) => writer.name(name),
                None => writer.element(),
            }
            value.begin(writer)
        });
        Ok(LazyJson { memory, ..document })
    }

    /// Adds the memory that the handles own.
    pub fn holding(self, bytes: usize) -> LazyJson {
        LazyJson { memory: self.memory + bytes, ..self }
    }

    fn container<H: Send + Sync + 'static>(
        brackets: [u8; 2],
        handles: impl IntoIterator<Item = H>,
        write: impl Fn(&H, &mut Writer) -> Option<LazyJsonContainer> + Send + Sync + 'static,
    ) -> LazyJson {
        let handles = Box::<[H]>::from_iter(handles);
        let (memory, positions) = (handles.len() * size_of::<H>(), 0..handles.len());
        // `write` can hold the charge for the handles, so it is dropped after them.
        let items = (handles, write);
        let write = Arc::new(move |position: usize, writer: &mut Writer| {
            let (handles, write) = &items;
            write(&handles[position], writer)
        });
        LazyJson {
            node: LazyJsonNode::Container(LazyJsonContainer { brackets: Some(brackets), positions, write }),
            memory,
        }
    }

    fn begin(&self, writer: &mut Writer) -> Option<LazyJsonContainer> {
        match &self.node {
            LazyJsonNode::Value(compact) => {
                writer.encoded(compact);
                None
            }
            LazyJsonNode::Container(container) => {
                container.brackets.iter().for_each(|[open, _]| writer.begin(*open));
                Some(container.clone())
            }
        }
    }
}

impl ChunkedBody for LazyJson {
    fn chunks(&self, style: Style, size: usize) -> ChunkIterator {
        let mut writer = Writer::new(style);
        // The stack of the containers that are begun and not closed yet, with the innermost last.
        let mut open = Vec::from_iter(self.begin(&mut writer));
        Box::new(std::iter::from_fn(move || {
            // A closing bracket never begins a chunk, so a document with one large element has a single chunk.
            while let Some(container) = open.last_mut().filter(|it| writer.len() < size || it.positions.is_empty()) {
                if let Some(position) = container.positions.next() {
                    let inner = (container.write)(position, &mut writer);
                    open.extend(inner);
                } else {
                    container.brackets.iter().for_each(|[_, close]| writer.end(*close));
                    open.pop();
                }
            }
            (!writer.is_empty()).then(|| writer.take())
        }))
    }

    fn memory(&self) -> usize {
        self.memory
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::Relaxed;

    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::budget::{BudgetClient, ClientBudgets, ClientHost};
    use crate::limits;
    use quorate_testkit::clock::test_world;

    fn any_value() -> impl Strategy<Value = Value> {
        let text = r#"[\[\]{}:,"\\\n\x08 aä]{0,4}"#;
        let leaf = prop_oneof![Just(Value::Null), any::<u64>().prop_map(Value::from), text.prop_map(Value::from)];
        leaf.prop_recursive(4, 16, 3, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
                prop::collection::vec((text, inner), 0..3).prop_map(Value::from_iter),
            ]
        })
    }

    /// Below `depth`, the values are whole.
    fn document(value: &Value, depth: usize) -> LazyJson {
        match value.clone() {
            Value::Array(all) if depth == 1 => LazyJson::list(all, Value::clone),
            Value::Object(all) if depth == 1 => LazyJson::map(all, |(name, _)| name, |(_, value)| value.clone()),
            Value::Array(all) if depth > 1 => LazyJson::nested(all, move |one| Some(document(one, depth - 1))),
            Value::Object(all) if depth > 1 => {
                LazyJson::object(all.into_iter().map(|(name, one)| (name, document(&one, depth - 1))))
            }
            _ => LazyJson::value(value),
        }
    }

    fn text(document: &LazyJson) -> String {
        String::from_utf8(document.chunks(Style::Compact, 1).flatten().collect()).unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn chunks_have_the_bytes_of_the_whole_value(value in any_value(), depth in 0..5_usize, size in 1..20_usize) {
            for style in [Style::Compact, Style::Indented, Style::Pretty] {
                let chunks = Vec::from_iter(document(&value, depth).chunks(style, size));
                prop_assert_eq!(chunks.concat(), json::to_vec(&value, style));
            }
        }
    }

    #[test]
    fn a_chunk_converts_only_its_own_elements_also_inside_a_large_one() {
        static CONVERTED: AtomicUsize = AtomicUsize::new(0);
        let inner = |_: &u32| Some(LazyJson::list(0..1000, |_| CONVERTED.fetch_add(1, Relaxed) + 100_000_000));
        let mut chunks = LazyJson::nested(0..1000, inner).chunks(Style::Compact, 100);
        assert_eq!(CONVERTED.load(Relaxed), 0);
        assert_eq!((chunks.next().unwrap().len(), CONVERTED.load(Relaxed)), (101, 10));
    }

    #[test]
    fn parts_make_one_array() {
        let parts = |parts: Vec<Vec<u8>>| LazyJson::concat(parts, |part| LazyJson::list(part.clone(), |one| *one));
        assert_eq!(text(&parts(vec![vec![], vec![1, 2], vec![], vec![3]])), "[1,2,3]");
        assert_eq!(text(&parts(vec![vec![]])), "[]");
    }

    #[test]
    fn an_envelope_keeps_the_order_of_its_fields() {
        let list = LazyJson::filter_list([1, 2, 3], |number| (*number != 1).then_some(*number));
        let document = LazyJson::envelope(&json!({"C": 1, "B": [], "A": null}), [("B", list)]);
        assert_eq!(text(&document), r#"{"C":1,"B":[2,3],"A":null}"#);
    }

    #[test]
    fn values_without_handles_are_charged_until_the_share_ends_them() {
        let budgets = ClientBudgets::new(&test_world().0.with_memory_limit(256 << 20));
        let account = budgets.connection().account(BudgetClient::Host(ClientHost::new(None, "")));
        let (value, used) = ("x".repeat(limits::LIST_CHUNK), || budgets.usage(BudgetResource::Decoded).used);
        let document = LazyJson::built(&account, std::iter::repeat_n(&value, 10)).unwrap();
        assert!(used() + document.memory() >= 10 * limits::LIST_CHUNK && used() > 0);
        let refusal = LazyJson::built(&account, std::iter::repeat(&value)).err().unwrap();
        assert!(refusal.to_string().starts_with("503 This response needs more memory"), "{refusal}");
        drop(document);
        assert_eq!(used(), 0);
        assert_eq!(text(&LazyJson::built_map(&account, [("a".into(), 1)]).unwrap()), r#"{"a":1}"#);
    }
}
