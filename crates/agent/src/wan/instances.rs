//! The instances that a prepared query finds, and their JSON for another datacenter.

use std::io;
use std::sync::Arc;

use rand::SeedableRng;
use rand::rngs::StdRng;
use serde::{Serialize, Serializer};

use crate::acl::{AccessControl, Authorizer, UnknownToken};
use crate::api::catalog::{Node, Service};
use crate::api::query::Query;
use crate::convert::to_api;
use crate::error::{Error, Result};
use crate::prepared_query::{self, near::QuerySource};
use crate::state::catalog::ServiceRow;
use crate::state::{Catalog, State};
use crate::store::Caller;

/// The instances that a query finds in one state. A query can have its own token, which then decides what it finds.
pub fn find_instances(
    (state, access): (&State, &AccessControl),
    (caller, authorizer): (&Caller, &Authorizer),
    query: &Query,
    (source, seed, limit): (QuerySource<'_>, u64, usize),
) -> Result<Vec<Arc<ServiceRow>>, UnknownToken> {
    let own =
        (!query.token.is_empty()).then(|| access.authorizer(state, &query.token, caller.filtered())).transpose()?;
    let authorizer = own.as_ref().unwrap_or(authorizer);
    let instances = prepared_query::find(state, &query.service, source, &mut StdRng::seed_from_u64(seed));
    Ok(instances.into_iter().filter(|row| authorizer.instance(row)).take(limit).cloned().collect())
}

/// A [`ServiceEntry`](crate::api::catalog::ServiceEntry) that converts one check at a time.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct LazyServiceEntry<'a> {
    node: Node,
    service: Service,
    #[serde(serialize_with = "checks")]
    checks: (&'a Catalog, &'a ServiceRow),
}

fn checks<S: Serializer>((catalog, row): &(&Catalog, &ServiceRow), serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(catalog.checks_of(&row.node_name, &row.service.id).map(|row| to_api::check(row)))
}

struct BoundedBuffer {
    bytes: Vec<u8>,
    max_bytes: usize,
}

impl io::Write for BoundedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.bytes.len() + bytes.len() > self.max_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The JSON array of instances.
///
/// # Errors
/// [`Error::TooLarge`] as soon as it has more than `max_bytes` bytes.
pub(super) fn encode(catalog: &Catalog, rows: &[Arc<ServiceRow>], max_bytes: usize) -> Result<Vec<u8>> {
    let entries = rows.iter().filter_map(|row| {
        let node = to_api::node(catalog.node(&row.node_name)?);
        Some(LazyServiceEntry { node, service: to_api::service(row), checks: (catalog, row) })
    });
    let mut json = BoundedBuffer { bytes: Vec::new(), max_bytes };
    serde_json::Serializer::new(&mut json).collect_seq(entries).map_err(|_| {
        Error::TooLarge(format!(
            "The instances of this query have more than {max_bytes} bytes: execute it with a limit"
        ))
    })?;
    Ok(json.bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::catalog::{self, CheckRow, NodeRow};

    #[test]
    fn instances_have_the_bytes_of_the_api_up_to_the_bound() {
        let (node_name, create_index, modify_index) = (String::from("n"), 1, 2);
        let node = catalog::Node { name: node_name.clone(), ..Default::default() };
        let service = catalog::Service { id: "web".into(), name: "web".into(), ..Default::default() };
        let check = |service_id: &str| {
            let check =
                catalog::Check { id: format!("c{service_id}"), service_id: service_id.into(), ..Default::default() };
            CheckRow { check, node_name: node_name.clone(), create_index, modify_index }
        };
        let catalog = Catalog::of_node(
            NodeRow { node, node_name: node_name.clone(), create_index, modify_index },
            vec![ServiceRow { service, node_name: node_name.clone(), create_index, modify_index }],
            vec![check("web"), check("")],
        );
        let rows = Vec::from_iter(catalog.all_services().cloned());
        let whole = serde_json::to_vec(&[to_api::service_entry(&catalog, &rows[0])]).unwrap();
        assert!(matches!(encode(&catalog, &rows, whole.len() - 1), Err(Error::TooLarge(_))));
        assert_eq!(encode(&catalog, &rows, whole.len()).unwrap(), whole);
    }
}
