//! Parses the successive lists of a service's instances. One change leaves most rows as they were, so it parses only the
//! others.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use bytes::Bytes;
use serde::de::Error;
use serde_json::Deserializer;

use crate::api::catalog::ServiceEntry;

/// Instances, which successive lists share. Two handles of the same one compare without reading it.
#[derive(Debug, Clone, PartialEq)]
pub struct InstanceList(Vec<Arc<ServiceEntry>>);

impl InstanceList {
    pub fn iter(&self) -> impl Iterator<Item = &ServiceEntry> {
        self.0.iter().map(Arc::as_ref)
    }
}

impl FromIterator<ServiceEntry> for InstanceList {
    fn from_iter<I: IntoIterator<Item = ServiceEntry>>(instances: I) -> InstanceList {
        InstanceList(instances.into_iter().map(Arc::new).collect())
    }
}

#[derive(Default)]
pub(super) struct InstanceParser {
    /// The rows of the last list, by their JSON. The keys keep that list's body in memory.
    rows: BTreeMap<Bytes, Arc<ServiceEntry>>,
}

impl InstanceParser {
    pub fn parse(&mut self, body: &Bytes) -> serde_json::Result<InstanceList> {
        let malformed = || serde_json::Error::custom("it is no list");
        let elements = body.trim_ascii().strip_prefix(b"[").and_then(|rest| rest.strip_suffix(b"]"));
        let (mut rest, mut rows) = (elements.ok_or_else(malformed)?.trim_ascii_start(), Vec::new());
        while !rest.is_empty() {
            if !rows.is_empty() {
                rest = rest.strip_prefix(b",").ok_or_else(malformed)?.trim_ascii_start();
            }
            let (length, instance) = self.first_row(rest)?;
            rows.push((body.slice_ref(&rest[..length]), instance));
            rest = rest[length..].trim_ascii_start();
        }
        let instances = rows.iter().map(|(_, instance)| instance.clone()).collect();
        self.rows = BTreeMap::from_iter(rows);
        Ok(InstanceList(instances))
    }

    /// The JSON that it keeps.
    pub fn bytes(&self) -> usize {
        self.rows.keys().map(Bytes::len).sum()
    }

    /// The row with which `json` begins, and its length.
    fn first_row(&self, json: &[u8]) -> serde_json::Result<(usize, Arc<ServiceEntry>)> {
        // No row is the beginning of another. So only the last one that sorts before `json` can be its beginning.
        if let Some((row, instance)) = self.rows.range::<[u8], _>((Unbounded, Included(json))).next_back()
            && json.starts_with(row)
        {
            return Ok((row.len(), instance.clone()));
        }
        let mut values = Deserializer::from_slice(json).into_iter::<ServiceEntry>();
        let instance = values.next().ok_or_else(|| serde_json::Error::custom("the list ends with a comma"))??;
        Ok((values.byte_offset(), Arc::new(instance)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn instance(id: String) -> ServiceEntry {
        let mut instance = ServiceEntry::default();
        instance.service.id = id;
        instance
    }

    #[test]
    fn what_is_no_list_of_instances_is_an_error() {
        let mut parser = InstanceParser::default();
        assert_eq!(parser.parse(&" [ {} , {} ]\n".into()).unwrap().0.len(), 2);
        for body in ["", "null", "{}", "[", "[{}", "[{},]", "[,{}]", "[,]", "[{}{}]", "[{}]]", "[{},1]", "[{},{]"] {
            assert!(parser.parse(&body.into()).is_err(), "{body}");
        }
    }

    proptest! {
        #[test]
        fn a_list_is_read_as_written_and_only_new_rows_are_parsed(
            lists in vec(vec(r#"[a,"}\]]{0,2}"#, 0..20), 1..5),
            is_pretty: bool,
        ) {
            let (mut parser, mut earlier) = (InstanceParser::default(), Vec::<Arc<ServiceEntry>>::new());
            for ids in lists {
                let rows = Vec::from_iter(ids.into_iter().map(instance));
                let body = if is_pretty { serde_json::to_vec_pretty(&rows) } else { serde_json::to_vec(&rows) };
                let body = Bytes::from(body.unwrap());
                let whole: Vec<ServiceEntry> = serde_json::from_slice(&body).unwrap();
                let InstanceList(read) = parser.parse(&body).unwrap();
                prop_assert_eq!(read.clone(), InstanceList::from_iter(whole).0);
                for row in &read {
                    prop_assert_eq!(earlier.iter().any(|old| Arc::ptr_eq(old, row)), earlier.contains(row));
                }
                earlier = read;
            }
        }
    }
}
