//! The fields that a filter can name, with Consul's names. As in Consul, indexes and the definitions of checks are not
//! among them.

use super::grammar::{FieldMatch, FilterToken};
use super::mistake::FilterSyntaxError;
use super::selected::{Filterable, RowPredicate, inside};
use crate::api::agent::{AgentService, Member};
use crate::api::catalog::{
    CatalogService, Check, Connect, Node, Proxy, Service, ServiceAddress, ServiceEntry, Weights,
};
use crate::api::folder::Host;
use crate::api::intention::Intention;
use crate::api::login::Claims;

/// A name after the semicolon is a text that is always empty.
macro_rules! fields {
    ($type:ty: $($name:ident $field:ident)* $(; $empty:ident)?) => {
        impl Filterable for $type {
            fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
                match path.split_first() {
                    $(Some((name, rest)) if name.text == stringify!($name) => {
                        inside(|row: &Self| &row.$field, rest, condition)
                    })*
                    $(Some((name, rest)) if name.text == stringify!($empty) => {
                        let holds = String::test(rest, condition)?(&String::new());
                        Ok(Box::new(move |_| holds))
                    })?
                    other => Err(condition.no_field(other.map(|(name, _)| name), &[$(stringify!($name)),*])),
                }
            }
        }
    };
}

fields!(Node: ID id Node node Address address Datacenter datacenter TaggedAddresses tagged_addresses Meta meta; PeerName);

fields!(Service:
    Kind kind ID id Service service Tags tags Address address TaggedAddresses tagged_addresses Meta meta Port port
    Weights weights EnableTagOverride enable_tag_override SocketPath socket_path Proxy proxy Connect connect;
    PeerName
);

fields!(AgentService:
    Kind kind ID id Service service Tags tags Address address TaggedAddresses tagged_addresses Meta meta Port port
    Weights weights EnableTagOverride enable_tag_override SocketPath socket_path Proxy proxy Connect connect;
    PeerName
);

fields!(ServiceAddress: Address address Port port);

fields!(Host: Host host Meta meta);

fields!(Weights: Passing passing Warning warning);

fields!(Proxy:
    DestinationServiceName destination_service_name DestinationServiceID destination_service_id
    LocalServiceAddress local_service_address LocalServicePort local_service_port
    LocalServiceSocketPath local_service_socket_path Mode mode
);

fields!(Connect: Native native);

fields!(Check:
    Node node CheckID check_id Name name Status status Notes notes Output output ServiceID service_id
    ServiceName service_name ServiceTags service_tags Type kind
    Interval interval Timeout timeout ExposedPort exposed_port; PeerName
);

fields!(ServiceEntry: Node node Service service Checks checks);

fields!(CatalogService:
    ID id Node node Address address Datacenter datacenter TaggedAddresses tagged_addresses NodeMeta node_meta
    ServiceKind service_kind ServiceID service_id ServiceName service_name ServiceTags service_tags
    ServiceAddress service_address ServiceTaggedAddresses service_tagged_addresses ServiceWeights service_weights
    ServiceMeta service_meta ServicePort service_port ServiceEnableTagOverride service_enable_tag_override
    ServiceSocketPath service_socket_path ServiceProxy service_proxy ServiceConnect service_connect; PeerName
);

fields!(Member: Name name Addr addr Port port Tags tags Status status);

impl Filterable for Claims {
    fn test(path: &[FilterToken], condition: &FieldMatch) -> Result<RowPredicate<Self>, FilterSyntaxError> {
        match path.split_first() {
            Some((name, rest)) if name.text == "value" => claims(|all| &all.value, rest, condition),
            Some((name, rest)) if name.text == "list" => claims(|all| &all.list, rest, condition),
            Some((name, rest)) if name.text == "serviceaccount" => claims(|all| &all.serviceaccount, rest, condition),
            other => Err(condition.no_field(other.map(|(name, _)| name), &["value", "list", "serviceaccount"])),
        }
    }
}

/// A missing claim is not `in` its map, and reads as empty. Otherwise `!= ""` would select it.
fn claims<T: Filterable + Default>(
    kind: fn(&Claims) -> &std::collections::BTreeMap<String, T>,
    path: &[FilterToken],
    condition: &FieldMatch,
) -> Result<RowPredicate<Claims>, FilterSyntaxError> {
    let Some((key, rest)) = path.split_first() else { return inside(kind, path, condition) };
    let (key, test) = (key.text.clone(), T::test(rest, condition)?);
    let missing = test(&T::default());
    Ok(Box::new(move |all| kind(all).get(&key).map_or(missing, &test)))
}

fields!(Intention:
    ID id Description description SourceNS source_ns SourceName source_name DestinationNS destination_ns
    DestinationName destination_name SourceType source_type Action action Meta meta Precedence precedence
);
