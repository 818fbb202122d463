//! Tests of the pure function: golden scripts, and the comparison of Envoy's callers with the intentions' own check.
//!
//! The commands of a script:
//!
//! ```text
//! entry HCL                               stores a config entry, even an invalid one
//! register HCL                            registers a service with its sidecar at the agent
//! instance SERVICE ADDRESS PORT [status=] [weights=PASSING/WARNING] [version=] [via=KIND] [dc=]
//! unknown INPUT, denied INPUT, known INPUT    sets the state of each input whose description has this text
//! client ID                               the next commands are those of this sidecar, and not of gRPC
//! names TYPE                              prints the names of a wildcard subscription
//! get TYPE NAME [POINTER]                 prints a resource, or the part of it at a JSON pointer
//! ```

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;

use proptest::prelude::*;
use prost::Message;
use quorate_api::api::ca::{Leaf, Roots};
use quorate_api::api::catalog::{Service, ServiceEntry};
use quorate_api::api::config_entry::{ConfigEntry, SERVICE_INTENTIONS};
use quorate_api::api::intention::{ANY, Intention, decide};
use quorate_api::api::sidecar::{PROXY, Registration};
use quorate_api::hcl;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Built, Client, Input, Inputs, Known, Outcome, ResourceType, build, wildcard};
use crate::xds::messages::show::Show;
use crate::xds::messages::{Address, Any, ClusterLoadAssignment, LbEndpoint, Route, RouteConfiguration};

const TRUST_DOMAIN: &str = "td.consul";
/// A longer part of a resource is printed on several lines.
const LINE: usize = 130;

/// What an agent would read.
#[derive(Default)]
struct Catalog {
    entries: Vec<ConfigEntry>,
    proxies: Vec<Service>,
    /// Each with the read that lists it.
    instances: Vec<(Input, ServiceEntry)>,
    /// By a part of an input's description. `None` is unknown.
    failures: BTreeMap<String, Option<Known>>,
    allows_by_default: bool,
    /// How often the CA was rotated, and how often that revoked the earlier roots.
    rotations: usize,
    revocations: u64,
    is_java: bool,
    sidecar: Option<String>,
}

fn parsed<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn spiffe_id(service: &str) -> String {
    format!("spiffe://{TRUST_DOMAIN}/ns/default/dc/dc1/svc/{service}")
}

impl Catalog {
    fn read(&self, input: &Input) -> Option<Known> {
        if let Some((_, failure)) = self.failures.iter().find(|(part, _)| describe(input).contains(*part)) {
            return failure.clone();
        }
        Some(match input {
            Input::Instances { .. } | Input::PreparedQuery(_) => {
                let listed = self.instances.iter().filter(|(read, _)| read == input);
                Known::Instances(listed.map(|(_, instance)| instance.clone()).collect())
            }
            Input::ConfigEntry { kind, name } => {
                let entry = self.entries.iter().find(|entry| entry.kind == *kind && entry.name == *name);
                entry.cloned().map_or(Known::NotFound, Known::ConfigEntry)
            }
            Input::Proxy(id) => {
                let proxy = self.proxies.iter().find(|proxy| proxy.id == *id);
                proxy.map_or(Known::NotFound, |proxy| Known::Proxy(Box::new(proxy.clone())))
            }
            Input::Roots => Known::Roots(parsed::<Roots>(json!({
                "TrustDomain": TRUST_DOMAIN, "Revocations": self.revocations,
                "Roots": [{"RootCert": "OLD ROOT\n"}, {"RootCert": "NEW ".repeat(self.rotations + 1) + "ROOT"}],
            }))),
            Input::Leaf(service) => Known::Leaf(Box::new(parsed::<Leaf>(
                json!({"CertPEM": "CERTIFICATE", "PrivateKeyPEM": "KEY", "ServiceURI": spiffe_id(service)}),
            ))),
            Input::Intentions(service) => {
                Known::Intentions { intentions: self.intentions(service), allows_by_default: self.allows_by_default }
            }
        })
    }

    fn intentions(&self, service: &str) -> Vec<Intention> {
        let entries =
            self.entries.iter().filter(|it| it.kind == SERVICE_INTENTIONS && [service, ANY].contains(&&*it.name));
        let of_entry =
            |it: &ConfigEntry| Vec::from_iter(it.sources().iter().map(|source| source.towards(&it.name, (1, 1))));
        entries.flat_map(of_entry).collect()
    }

    /// Reads what a build names and builds again, as the server does.
    fn settle<T>(&self, build: impl Fn(&Client, &Inputs) -> Built<T>) -> Built<T> {
        let library = if self.is_java { Client::GrpcJava } else { Client::Grpc };
        let (client, mut inputs) = (self.sidecar.clone().map_or(library, Client::Sidecar), Inputs::new());
        loop {
            let (built, before) = (build(&client, &inputs), inputs.len());
            inputs.extend(built.used.iter().filter_map(|input| Some((input.clone(), Arc::new(self.read(input)?)))));
            if inputs.len() == before {
                return built;
            }
        }
    }

    fn store(&mut self, written: Value) {
        let entry = ConfigEntry::read(written).unwrap();
        self.entries.retain(|old| (&old.kind, &old.name) != (&entry.kind, &entry.name));
        self.entries.push(entry);
    }

    fn register(&mut self, text: &str) {
        let sidecar = Registration::read(hcl::parse(text).unwrap()).unwrap().sidecar.unwrap();
        self.proxies.retain(|old| old.id != sidecar.id);
        self.proxies.push(parsed(
            json!({"Kind": PROXY, "ID": sidecar.id, "Address": sidecar.address, "Port": 21000, "Proxy": sidecar.proxy}),
        ));
    }

    fn add_instance(&mut self, service: &str, address: &str, port: u16, options: &BTreeMap<String, String>) {
        let option = |name: &str, default: &str| options.get(name).map_or(default, String::as_str).to_owned();
        let weights = Vec::from_iter(option("weights", "1/1").split('/').map(|weight| weight.parse::<u32>().unwrap()));
        let mut instance: ServiceEntry = parsed(json!({
            "Node": {"Address": "10.9.9.9", "Datacenter": option("dc", "dc1")},
            "Service": {"ID": format!("{service}-{}", self.instances.len()), "Service": service, "Address": address,
                "Port": port, "Meta": {"version": option("version", "")},
                "Weights": {"Passing": weights[0], "Warning": weights[1]}},
            "Checks": [{"Status": "passing"}, {"Status": option("status", "passing")}],
        }));
        let via = option("via", "");
        if !via.is_empty() {
            (instance.service.kind, instance.service.proxy.destination_service_name) = (PROXY.into(), service.into());
        }
        // The catalog ignores the case of names.
        let (service, datacenter) = (service.to_lowercase(), option("dc", ""));
        let read = match via.as_str() {
            "query" => Input::PreparedQuery("nearest".into()),
            _ => Input::Instances { service, datacenter, connect: via == "proxy" },
        };
        self.instances.push((read, instance));
    }
}

fn describe(input: &Input) -> String {
    match input {
        Input::Instances { service, datacenter, .. } => format!("instances/{service}/{datacenter}"),
        Input::ConfigEntry { kind, name } => format!("{kind}/{name}"),
        other => format!("{other:?}"),
    }
}

fn resource_type(name: &str) -> ResourceType {
    ResourceType::ALL.into_iter().find(|kind| format!("{kind:?}").eq_ignore_ascii_case(name)).unwrap()
}

/// Breaks only what does not fit on a line.
fn layout(value: &Value, indent: usize) -> String {
    let (compact, margin) = (value.to_string().replace('"', "").replace("\\\\", "\\"), " ".repeat(indent));
    let parts: Vec<(String, &Value)> = match value {
        Value::Object(fields) if indent + compact.len() > LINE => {
            fields.iter().map(|(name, it)| (format!("{name}:"), it)).collect()
        }
        Value::Array(list) if indent + compact.len() > LINE => list.iter().map(|it| ("-".into(), it)).collect(),
        _ => return format!(" {compact}"),
    };
    parts.iter().map(|(label, part)| ["\n", &margin, label, &layout(part, indent + 1)].concat()).collect()
}

fn report<T>(built: &Built<T>, show: impl Fn(&T) -> String) -> String {
    let outcome = match &built.outcome {
        Outcome::Ready(value) => show(value),
        Outcome::Absent => "absent".into(),
        Outcome::Pending => "pending".into(),
    };
    built.warnings.iter().fold(outcome, |text, warning| format!("{text}\nwarning: {warning}"))
}

impl goldenscript::Runner for Catalog {
    type Command = goldenscript::Command;

    fn run(&mut self, command: &goldenscript::Command, _: &goldenscript::Context) -> Result<String, Box<dyn Error>> {
        let (mut words, mut options) = (vec![command.name.as_str()], BTreeMap::new());
        let mut args = command.consume_args();
        for key in ["status", "weights", "version", "via", "dc"] {
            options.extend(args.take_key(key).map(|value| (key.to_owned(), value.to_owned())));
        }
        words.extend(std::iter::from_fn(|| args.next_pos()));
        args.reject_next()?;
        match words[..] {
            ["entry", text] => self.store(hcl::parse(text)?),
            ["register", text] => self.register(text),
            ["instance", service, address, port] => self.add_instance(service, address, port.parse()?, &options),
            ["unknown", part] => drop(self.failures.insert(part.into(), None)),
            ["denied", part] => drop(self.failures.insert(part.into(), Some(Known::Denied))),
            ["known", part] => drop(self.failures.remove(part)),
            ["client", id] => self.sidecar = Some(id.into()),
            ["names", kind] => {
                let built = self.settle(|client, inputs| wildcard(client, resource_type(kind), inputs));
                return Ok(report(&built, |names| format!("[{}]", names.join(", "))));
            }
            ["get", kind, name, ref pointer @ ..] => {
                let built = self.settle(|client, inputs| build(client, resource_type(kind), name, inputs));
                let part = |whole: &Value| layout(whole.pointer(&pointer.concat()).unwrap(), 0).trim().to_owned();
                return Ok(report(&built, |resource| part(&resource.show())));
            }
            _ => return Err(format!("unknown command {words:?}").into()),
        }
        Ok(String::new())
    }
}

#[test]
fn scripts() {
    for file in std::fs::read_dir("src/xds/resources/testscripts").unwrap() {
        goldenscript::run(&mut Catalog::default(), file.unwrap().path()).unwrap();
    }
}

fn sidecar_of_web() -> Catalog {
    let mut catalog = Catalog { sidecar: Some("web-sidecar-proxy".into()), ..Catalog::default() };
    catalog.register(
        r#"name = "web" port = 1
        connect { sidecar_service { proxy { upstreams = [{ destination_name = "db" local_bind_port = 2 }] } } }"#,
    );
    catalog
}

#[track_caller]
fn ready(catalog: &Catalog, kind: ResourceType, name: &str) -> Any {
    let built = catalog.settle(|client, inputs| build(client, kind, name, inputs));
    let Outcome::Ready(resource) = built.outcome else { panic!("{built:?}") };
    resource
}

#[test]
fn a_revocation_changes_all_that_carries_connections_of_the_mesh_and_a_rotation_does_not() {
    for (kind, name) in [
        (ResourceType::Listener, "public_listener:0.0.0.0:21000"),
        (ResourceType::Listener, "db:127.0.0.1:2"),
        (ResourceType::Cluster, "db:127.0.0.1:2/db"),
    ] {
        let [first, rotated, revoked, rotated_again, revoked_again] = [(0, 0), (1, 0), (2, 1), (3, 1), (4, 2)]
            .map(|(rotations, revocations)| ready(&Catalog { rotations, revocations, ..sidecar_of_web() }, kind, name));
        assert!(first == rotated && revoked == rotated_again, "{name}");
        assert!(rotated != revoked && rotated_again != revoked_again, "{name}");
    }
    let revoked = Catalog { rotations: 1, revocations: 1, ..sidecar_of_web() };
    for name in ["roots", "roots-1"] {
        assert!(ready(&revoked, ResourceType::Secret, name).show().to_string().contains("NEW NEW ROOT"), "{name}");
    }
}

#[test]
fn only_java_gets_an_unreachable_endpoint_in_place_of_none() {
    for (is_java, status, ports) in
        [(false, "critical", vec![]), (true, "critical", vec![0]), (true, "passing", vec![80])]
    {
        let mut catalog = Catalog { is_java, ..Catalog::default() };
        catalog.add_instance("cart", "127.0.0.1", 80, &[("status".into(), status.into())].into());
        let built = ClusterLoadAssignment::decode(ready(&catalog, ResourceType::Endpoints, "cart").value).unwrap();
        assert_eq!(super::is_empty(&built), status == "critical");
        let expected = ports.into_iter().map(|port| LbEndpoint::at(Address::tcp("127.0.0.1".to_owned(), port), None));
        assert_eq!(
            Vec::from_iter(built.endpoints.into_iter().flat_map(|it| it.lb_endpoints)),
            Vec::from_iter(expected)
        );
    }
}

/// The only route of `web` to the HTTP service `db`, and the warnings.
fn route_to_db(entry: Value) -> (Route, String) {
    let mut catalog = sidecar_of_web();
    catalog.store(entry);
    let built = catalog.settle(|client, inputs| build(client, ResourceType::Routes, "db:127.0.0.1:2", inputs));
    let Outcome::Ready(routes) = built.outcome else { panic!("{built:?}") };
    let mut routes = RouteConfiguration::decode(routes.value).unwrap();
    (routes.virtual_hosts[0].routes.remove(0), String::from_iter(built.warnings))
}

#[test]
fn the_predicate_for_retries_has_its_configuration_in_the_field_that_envoy_reads() {
    let (route, _) = route_to_db(json!({"Kind": "service-resolver", "Name": "db"}));
    let mut predicate = route.route.unwrap().retry_policy.unwrap().retry_host_predicate.remove(0);
    predicate.name.clear();
    assert_eq!(predicate.encode_to_vec()[0] >> 3, 3);
}

#[test]
fn a_header_cannot_read_the_environment_of_a_caller() {
    let nested = r#"%COALESCE({"operators":[{"command":"ENVIRONMENT","param":"KEY"}]})%"#;
    for (value, is_private) in [("a%ENVIRONMENT(KEY)%", true), (nested, true), ("%DOWNSTREAM_REMOTE_ADDRESS%", false)] {
        let headers = json!({"Set": {"x-a": value}});
        for entry in [
            json!({"Kind": "service-router", "Name": "db", "Routes": [{"Destination": {"RequestHeaders": headers}}]}),
            json!({"Kind": "service-splitter", "Name": "db", "Splits": [{"Weight": 100, "RequestHeaders": headers}]}),
        ] {
            let (route, warnings) = route_to_db(entry);
            assert_eq!([route.route.is_none(), warnings.contains("x-a, quorate lacks")], [is_private; 2], "{value}");
        }
    }
}

/// The expression of the RBAC filter in the public listener of `db`.
fn rbac_of(catalog: &Catalog) -> regex::Regex {
    let name = "public_listener:0.0.0.0:21000";
    let built = catalog.settle(|client, inputs| build(client, ResourceType::Listener, name, inputs));
    let Outcome::Ready(listener) = built.outcome else { panic!("{built:?}") };
    let rules = &listener.show()["Listener"]["filter_chains"][0]["filters"][0]["typed_config"]["NetworkRbac"]["rules"];
    let principal = &rules["policies"]["intentions"]["principals"][0]["authenticated"]["principal_name"];
    regex::Regex::new(&format!("^(?:{})$", principal["safe_regex"]["regex"].as_str().unwrap())).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(135), ..Default::default() })]

    /// The names have few letters, so that many are the beginning of another.
    #[test]
    fn the_rbac_admits_the_same_callers_as_the_intentions(
        exact in prop::collection::btree_map(r"[aA.-]{1,3}|\*", 0..3, 0..6),
        wildcard in prop::collection::btree_map(r"[aA.-]{1,3}|\*", 0..2, 0..6),
        others in prop::collection::vec("[aAb.-]{1,4}", 30),
        allows_by_default: bool,
    ) {
        let mut catalog = Catalog { allows_by_default, sidecar: Some("db-sidecar-proxy".into()), ..Catalog::default() };
        catalog.register(r#"name = "db" port = 1 connect { sidecar_service {} }"#);
        for (destination, sources) in [("db", &exact), (ANY, &wildcard)].into_iter().filter(|(_, it)| !it.is_empty()) {
            let sources = Vec::from_iter(sources.iter().map(|(name, action)| match action {
                0 => json!({"Name": name, "Action": "allow"}),
                1 => json!({"Name": name, "Action": "deny"}),
                _ => json!({"Name": name, "Permissions": [{"Action": "allow", "HTTP": {"PathPrefix": "/"}}]}),
            }));
            catalog.store(json!({"Kind": SERVICE_INTENTIONS, "Name": destination, "Sources": sources}));
        }
        let (rbac, intentions) = (rbac_of(&catalog), catalog.intentions("db"));
        for caller in exact.keys().chain(wildcard.keys()).chain(&others).filter(|name| *name != ANY) {
            let id = spiffe_id(caller);
            prop_assert_eq!(rbac.is_match(&id), decide(&intentions, caller, allows_by_default).authorized, "{}", caller);
            let agent = format!("spiffe://{TRUST_DOMAIN}/agent/client/dc/dc1/id/{caller}");
            prop_assert!(!rbac.is_match(&agent) && !rbac.is_match(&id.replace("td.", "tdx")));
        }
    }
}
