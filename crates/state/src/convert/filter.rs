//! Lets filters test rows of the state, so that a read converts only those that it returns.
//!
//! A field that a row has as the API shows it is tested in place. For any other, the row is converted. So the types of
//! the API alone say which fields exist.

use std::sync::Arc;

use super::to_api;
use crate::api::catalog::ServiceEntry;
use crate::filter::implement::{FieldMatch, FilterSyntaxError, FilterToken, RowPredicate, inside};
use crate::filter::{Filter, Filterable};
use crate::state::Catalog;
use crate::state::catalog::{CheckRow, CheckStatus, NodeRow, ServiceRow};

/// An instance, and the catalog that has its node and its checks.
pub struct FilterableInstance<const HEALTH: bool> {
    catalog: Catalog,
    row: Arc<ServiceRow>,
}

/// An instance as `/v1/health` shows it, and as `/v1/catalog` does.
pub type HealthInstance = FilterableInstance<true>;
pub type CatalogInstance = FilterableInstance<false>;

/// Says which instances a filter selects.
pub fn selector<'a, const HEALTH: bool>(
    filter: &'a Filter<FilterableInstance<HEALTH>>,
    catalog: &'a Catalog,
) -> impl FnMut(&&Arc<ServiceRow>) -> bool + 'a
where
    FilterableInstance<HEALTH>: Filterable,
{
    let mut tested: Option<FilterableInstance<HEALTH>> = None;
    move |row| {
        filter.wants_all() || {
            let tested =
                tested.get_or_insert_with(|| FilterableInstance { catalog: catalog.clone(), row: Arc::clone(row) });
            tested.row = Arc::clone(row);
            filter.wants(tested)
        }
    }
}

fn converted<R: 'static, T: Filterable>(
    convert: fn(&R) -> Option<T>,
    path: &[FilterToken],
    condition: &FieldMatch,
) -> Result<RowPredicate<R>, FilterSyntaxError> {
    let test = T::test(path, condition)?;
    Ok(Box::new(move |row| convert(row).is_some_and(|body| test(&body))))
}

fn of_node<const HEALTH: bool>(test: RowPredicate<NodeRow>) -> RowPredicate<FilterableInstance<HEALTH>> {
    Box::new(move |FilterableInstance { catalog, row }| catalog.node(&row.node_name).is_some_and(|node| test(node)))
}

macro_rules! in_place {
    ($type:ty, $convert:expr; $($name:ident $($field:ident).+,)*) => {
        impl Filterable for $type {
            fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
                match path.split_first() {
                    $(Some((name, rest)) if name.text == stringify!($name) => {
                        inside(|row: &Self| &row.$($field).+, rest, condition)
                    })*
                    _ => converted(|row| Some($convert(row)), path, condition),
                }
            }
        }
    };
}

in_place!(NodeRow, to_api::node;
    Node node.name, Address node.address, Datacenter node.datacenter, TaggedAddresses node.tagged_addresses,
    Meta node.meta,
);

in_place!(ServiceRow, to_api::service;
    Kind service.kind, ID service.id, Service service.name, Tags service.tags, Address service.address,
    Meta service.meta, Port service.port,
);

in_place!(CheckRow, to_api::check;
    Node node_name, CheckID check.id, Name check.name, Status check.status, Notes check.notes, Output check.output,
    ServiceID check.service_id, ServiceName check.service_name, ServiceTags check.service_tags, Type check.kind,
);

impl Filterable for CheckStatus {
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
        let (test, mut wanted) =
            (String::test(path, condition)?, vec![CheckStatus::Passing, CheckStatus::Warning, CheckStatus::Critical]);
        wanted.retain(|status| test(&to_api::status(*status).into()));
        Ok(Box::new(move |status| wanted.contains(status)))
    }
}

impl Filterable for HealthInstance {
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
        match path.split_first().map(|(name, rest)| (&*name.text, rest)) {
            Some(("Service", rest)) => inside(|instance: &Self| &*instance.row, rest, condition),
            Some(("Node", rest)) => NodeRow::test(rest, condition).map(of_node),
            Some(("Checks", rest @ [_, ..])) => {
                let test = CheckRow::test(rest, condition)?;
                Ok(Box::new(move |FilterableInstance { catalog, row }| {
                    catalog.checks_of(&row.node_name, &row.service.id).any(|check| test(check))
                }))
            }
            // Only whether there are checks is left to ask, and all of them together can be very large.
            _ => converted(
                |FilterableInstance { catalog, row }| {
                    let checks = catalog.checks_of(&row.node_name, &row.service.id).take(1);
                    Some(ServiceEntry { checks: to_api::all(checks, to_api::check), ..ServiceEntry::default() })
                },
                path,
                condition,
            ),
        }
    }
}

impl Filterable for CatalogInstance {
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
        let renamed = |name: &str| [&[FilterToken { text: name.into(), ..path[0].clone() }], &path[1..]].concat();
        let of_service = |name| inside(|instance: &Self| &*instance.row, &renamed(name), condition);
        match path.first().map_or("", |name| &name.text) {
            "ServiceName" => of_service("Service"),
            name @ ("ServiceKind" | "ServiceID" | "ServiceTags" | "ServiceAddress" | "ServiceMeta" | "ServicePort") => {
                of_service(&name["Service".len()..])
            }
            "NodeMeta" => NodeRow::test(&renamed("Meta"), condition).map(of_node),
            "Node" | "Address" | "Datacenter" | "TaggedAddresses" => NodeRow::test(path, condition).map(of_node),
            _ => {
                converted(|FilterableInstance { catalog, row }| to_api::catalog_service(catalog, row), path, condition)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::catalog::CatalogService;
    use crate::state::catalog::{Check, Node, Service};

    /// Every field has another value, so a mix-up shows.
    #[test]
    fn rows_answer_as_their_converted_forms_do() {
        let pair = |value: &str| [("k".to_owned(), value.to_owned())].into();
        let [name, address, datacenter] = ["0", "1", "2"].map(String::from);
        let node = Node { id: None, name, address, datacenter, tagged_addresses: pair("3"), meta: pair("4") };
        let [id, name, address, kind, tag] = ["5", "6", "7", "8", "9"].map(String::from);
        let service =
            Service { id, name, address, kind, tags: vec![tag], meta: pair("10"), port: 11, ..Service::default() };
        let [id, name, notes, output, kind, service_id, service_name, tag] =
            ["12", "13", "14", "15", "16", "5", "6", "9"].map(String::from);
        let check = Check {
            id,
            name,
            notes,
            output,
            kind,
            service_id,
            service_name,
            service_tags: vec![tag],
            ..Check::default()
        };
        let (node_name, create_index, modify_index) = (node.name.clone(), 1, 1);
        let service = ServiceRow { service, node_name: node_name.clone(), create_index, modify_index };
        let check = CheckRow { check, node_name: node_name.clone(), create_index, modify_index };
        let catalog =
            &Catalog::of_node(NodeRow { node, node_name, create_index, modify_index }, vec![service], vec![check]);
        let row = catalog.all_services().next().unwrap();
        let (entry, flat) =
            (to_api::service_entry(catalog, row).unwrap(), to_api::catalog_service(catalog, row).unwrap());
        let fields = "ID Node Address Datacenter TaggedAddresses.k Meta.k Kind Service Name Tags Port Weights.Passing CheckID \
                      Status Notes Output ServiceID ServiceName ServiceTags Type Unknown";
        let mut selected = 0;
        for part in ["", "Node", "Service", "Node.", "Service.", "Checks."] {
            for value in (0..17).map(|number| number.to_string()).chain(["critical".into()]) {
                for (field, relation) in
                    fields.split(' ').flat_map(|field| ["==", "!=", "contains"].map(|sign| (field, sign)))
                {
                    let text = &format!("{part}{field} {relation} {value}");
                    let on_row = Filter::<HealthInstance>::parse(text).map(|filter| selector(&filter, catalog)(&row));
                    assert_eq!(
                        on_row,
                        Filter::<ServiceEntry>::parse(text).map(|filter| filter.wants(&entry)),
                        "{text}"
                    );
                    let on_row = Filter::<CatalogInstance>::parse(text).map(|filter| selector(&filter, catalog)(&row));
                    assert_eq!(
                        on_row,
                        Filter::<CatalogService>::parse(text).map(|filter| filter.wants(&flat)),
                        "{text}"
                    );
                    selected += usize::from(relation == "==" && on_row == Ok(true));
                }
            }
        }
        assert!(selected >= 11, "{selected}");
    }
}
