//! Proxies in the service mesh, as users register them: `Connect.SidecarService`, and the upstreams of a proxy.
//!
//! A service with a sidecar is two definitions. Start with [`Registration::read`].

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::catalog::Proxy;
use super::config_entry::schema;
use super::decode::{self, Unknown, same_name};
use super::definition::{CheckDefinition, ServiceDefinition, check_meta_keys};
use super::{unapplied, weak};
use crate::limits::SIDECAR_CHECK_INTERVAL;

/// The kind of a service that gets the traffic of another one.
pub const PROXY: &str = "connect-proxy";
/// The name and the id of a sidecar are those of its service with this ending.
pub const SUFFIX: &str = "-sidecar-proxy";
/// The address of a service and of upstreams, unless the registration names another.
pub const LOOPBACK: &str = "127.0.0.1";

type Fields = Map<String, Value>;

/// A service, and its sidecar with all defaults but the port and the checks, which its agent chooses.
#[derive(Debug, Clone, PartialEq)]
pub struct Registration {
    pub service: ServiceDefinition,
    pub sidecar: Option<ServiceDefinition>,
}

/// A service that a proxy offers on a local port.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Upstream {
    /// `service` or `prepared_query`.
    pub destination_type: String,
    pub destination_name: String,
    pub datacenter: String,
    pub local_bind_address: String,
    pub local_bind_port: u16,
    pub local_bind_socket_path: String,
    /// In octal.
    pub local_bind_socket_mode: String,
    pub config: Map<String, Value>,
}

impl Registration {
    /// Reads the definition of a service.
    ///
    /// # Errors
    /// What is wrong with it, or with its sidecar.
    pub fn read(value: Value) -> Result<Registration, String> {
        Registration::read_with(value, None)
    }

    fn read_with(mut value: Value, mut warnings: Option<&mut Vec<String>>) -> Result<Registration, String> {
        let sidecar =
            field(&mut value, "Connect").and_then(|connect| field(connect, "SidecarService")).map(Value::take);
        let service = definition(value, warnings.as_deref_mut())?;
        let sidecar =
            sidecar.filter(|sidecar| !sidecar.is_null()).map(|sidecar| sidecar_of(&service, sidecar, warnings));
        let sidecar = sidecar.transpose().map_err(|reason| format!("Connect.SidecarService: {reason}"))?;
        Ok(Registration { service, sidecar })
    }

    /// The same for a file. There a missing warning weight is 1, and in a request it is 0, as in Consul. A passing
    /// weight of 0, an empty key of `Meta` and a proxy's field that is not applied only add to `warnings`, because 0.5.0
    /// starts with them.
    ///
    /// # Errors
    /// Those of [`Registration::read`].
    pub fn read_from_file(mut value: Value, warnings: &mut Vec<String>) -> Result<Registration, String> {
        fn add_warning_weight(service: &mut Value) {
            if let Some(Value::Object(weights)) = field(service, "Weights") {
                weights.retain(|_, weight| !weight.is_null());
                if !weights.keys().any(|name| same_name(name, "Warning")) {
                    weights.insert("Warning".into(), 1.into());
                }
            }
        }
        add_warning_weight(&mut value);
        if let Some(sidecar) = field(&mut value, "Connect").and_then(|connect| field(connect, "SidecarService")) {
            add_warning_weight(sidecar);
        }
        let mut sidecar_warnings = Vec::new();
        let read = Registration::read_with(value, Some(&mut sidecar_warnings))?;
        for proxy in [&read.service].into_iter().chain(&read.sidecar).filter(|one| one.kind == PROXY) {
            sidecar_warnings.extend(unapplied::of_registration(&proxy.proxy).iter().map(ToString::to_string));
        }
        warnings.extend(sidecar_warnings.iter().map(|reason| format!("service {:?}: {reason}", read.service.own_id())));
        Ok(read)
    }

    /// The service, and then its sidecar.
    pub fn definitions(self) -> impl Iterator<Item = ServiceDefinition> {
        [self.service].into_iter().chain(self.sidecar)
    }
}

fn field<'a>(object: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    // HCL that was converted to JSON has each block in a list.
    let (_, value) = object.as_object_mut()?.iter_mut().find(|(key, _)| same_name(key, name))?;
    if let Some([block @ Value::Object(_)]) =
        value.as_array_mut().map(Vec::as_mut_slice).filter(|_| name != "Upstreams")
    {
        *value = block.take();
    }
    Some(value)
}

/// Without `warnings`, each of them is an error.
fn definition(mut value: Value, mut warnings: Option<&mut Vec<String>>) -> Result<ServiceDefinition, String> {
    if let Some(upstreams) = field(&mut value, "Proxy").and_then(|proxy| field(proxy, "Upstreams")) {
        *upstreams = schema::elements(upstreams.take()).into();
    }
    let passing = field(&mut value, "Weights").and_then(|weights| field(weights, "Passing"));
    let names_passing = passing.is_some_and(|weight| !weight.is_null());
    let mut parsed: ServiceDefinition =
        decode::from_value(value, Unknown::Refused).map_err(|error| error.to_string())?;
    let mut meta = parsed.meta.clone();
    if let Some(warnings) = &mut warnings
        && meta.remove("").is_some()
    {
        warnings.push("Meta has an empty key, which Consul refuses: name it or remove it".into());
    }
    check_meta_keys(&meta)?;
    // Programs in Go send two zeros if there are no weights.
    if parsed.weights.passing == 0 && parsed.weights.warning > 0 {
        if names_passing {
            const CURE: &str = "to take the service out of use, start its maintenance";
            let warnings = warnings.ok_or_else(|| format!("Weights.Passing must be above 0: {CURE}"))?;
            warnings.push(format!("the passing weight 0 counts as 1: {CURE}"));
        }
        parsed.weights.passing = 1;
    }
    Ok(parsed)
}

fn sidecar_of(
    service: &ServiceDefinition,
    written: Value,
    warnings: Option<&mut Vec<String>>,
) -> Result<ServiceDefinition, String> {
    let mut sidecar = definition(written, warnings)?;
    if !service.kind.is_empty() || service.connect.native {
        return Err("a proxy or a native service has no sidecar".into());
    }
    let id = format!("{}{SUFFIX}", service.own_id());
    if !sidecar.id.is_empty() && sidecar.id != id {
        return Err(format!("its ID is always {id:?}: leave it out"));
    }
    if !["", PROXY].contains(&&*sidecar.kind) {
        return Err(format!("its Kind is always {PROXY:?}: leave it out"));
    }
    (sidecar.id, sidecar.kind) = (id, PROXY.into());
    fn inherit<T: Default + PartialEq + Clone>(value: &mut T, default: &T) {
        if *value == T::default() {
            value.clone_from(default);
        }
    }
    inherit(&mut sidecar.name, &format!("{}{SUFFIX}", service.name));
    inherit(&mut sidecar.address, &service.address);
    inherit(&mut sidecar.tags, &service.tags);
    inherit(&mut sidecar.meta, &service.meta);
    inherit(&mut sidecar.token, &service.token);
    inherit(&mut sidecar.locality, &service.locality);
    let proxy = &mut sidecar.proxy;
    inherit(&mut proxy.destination_service_name, &service.name);
    inherit(&mut proxy.destination_service_id, &service.own_id().into());
    if proxy.local_service_address.is_empty() && proxy.local_service_port == 0 {
        inherit(&mut proxy.local_service_socket_path, &service.socket_path);
    }
    if proxy.local_service_socket_path.is_empty() {
        inherit(&mut proxy.local_service_address, &LOOPBACK.into());
        inherit(&mut proxy.local_service_port, &service.port);
    }
    sidecar.connect.is_sidecar = true;
    sidecar.connect.wants_checks =
        sidecar.checks.is_empty() && sidecar.check.as_ref().is_none_or(CheckDefinition::is_empty);
    sidecar.check_proxy()?;
    Ok(sidecar)
}

/// A whole number in the `Config` of a proxy. Consul stores 1000 there as 1000.0, and templates write "1000".
pub fn whole(value: &Value) -> Option<u64> {
    weak::number(value.clone()).as_u64().filter(|_| *value != "")
}

/// An address for `connect`, also of IPv6.
pub fn host_and_port(host: &str, port: u16) -> String {
    if host.contains(':') && !host.starts_with('[') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl ServiceDefinition {
    /// Checks a proxy, and gives its upstreams their normal form. Other services are left alone.
    ///
    /// # Errors
    /// What is wrong. Then nothing has changed.
    pub fn check_proxy(&mut self) -> Result<(), String> {
        if self.kind != PROXY {
            return Ok(());
        }
        match self.proxy.destination_service_name.as_str() {
            "" => return Err("Proxy.DestinationServiceName must be non-empty for Connect proxy services".into()),
            "*" => return Err("Proxy.DestinationServiceName must not be a wildcard".into()),
            _ if self.connect.native => return Err("a proxy cannot be Connect.Native".into()),
            _ => {}
        }
        self.proxy.upstreams = self.proxy.checked_upstreams()?.into_iter().map(|(normal, _)| normal).collect();
        Ok(())
    }

    /// Gives a sidecar without checks its two usual ones: its port accepts connections, and its service is healthy.
    pub fn add_sidecar_checks(&mut self) {
        if !std::mem::take(&mut self.connect.wants_checks) {
            return;
        }
        let (proxy, service) = (&self.proxy, self.id.strip_suffix(SUFFIX).unwrap_or(&self.id));
        let bound =
            proxy.config.get("bind_address").and_then(Value::as_str).filter(|at| !["0.0.0.0", "::"].contains(at));
        let host = bound.into_iter().chain([&*self.address]).find(|host| !host.is_empty()).unwrap_or(LOOPBACK);
        let port = proxy.config.get("bind_port").and_then(whole).and_then(|port| port.try_into().ok());
        let check = |name: String| CheckDefinition { name, ..CheckDefinition::default() };
        self.checks = vec![
            CheckDefinition {
                tcp: host_and_port(host, port.unwrap_or(self.port)),
                interval: SIDECAR_CHECK_INTERVAL.into(),
                ..check("Connect Sidecar Listening".into())
            },
            CheckDefinition { alias_service: service.into(), ..check(format!("Connect Sidecar Aliasing {service}")) },
        ];
    }
}

impl Proxy {
    /// The upstreams, each also in its normal form.
    ///
    /// # Errors
    /// One is invalid, or two have the same local address.
    pub fn checked_upstreams(&self) -> Result<Vec<(Fields, Upstream)>, String> {
        let mut bound = BTreeSet::new();
        let check = |(number, written): (usize, &Map<String, Value>)| {
            let path = format!("Proxy.Upstreams[{number}]");
            let normal = schema::normalize(written.clone().into(), &[schema::UPSTREAM], &format!("{path}."));
            let mut normal = normal.map_err(|error| error.to_string())?;
            normal.entry("DestinationType").or_insert("service".into());
            normal.entry("Datacenter").or_insert("".into());
            let upstream: Upstream = decode::from_value(normal.clone().into(), Unknown::Ignored)
                .map_err(|reason| format!("{path}: {reason}"))?;
            let wrong = |reason: &str| Err(format!("{path}: {reason}"));
            let has_path = !upstream.local_bind_socket_path.is_empty();
            match upstream.destination_type.as_str() {
                _ if upstream.destination_name.is_empty() => wrong("DestinationName is missing"),
                _ if has_path == (upstream.local_bind_port > 0) => wrong("set LocalBindPort or LocalBindSocketPath"),
                _ if !bound.insert(upstream.local_address()) => {
                    wrong(&format!("{:?} is specified twice: each upstream needs its own", upstream.local_address()))
                }
                "service" | "prepared_query" => Ok((normal, upstream)),
                _ => wrong("DestinationType is service or prepared_query"),
            }
        };
        self.upstreams.iter().enumerate().map(check).collect()
    }
}

impl Upstream {
    /// Whether a proxy in this datacenter can reach it. A mesh spans only one.
    pub fn is_in(&self, datacenter: &str) -> bool {
        self.datacenter.is_empty() || self.datacenter.eq_ignore_ascii_case(datacenter)
    }

    /// The host on which the proxy listens for it.
    pub fn local_host(&self) -> &str {
        if self.local_bind_address.is_empty() { LOOPBACK } else { &self.local_bind_address }
    }

    /// The host with the port, or the path of the socket.
    pub fn local_address(&self) -> String {
        match self.local_bind_socket_path.as_str() {
            "" => host_and_port(self.local_host(), self.local_bind_port),
            path => path.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Registration, String> {
        Registration::read(crate::hcl::parse(text).unwrap())
    }

    #[test]
    fn a_sidecar_inherits_from_its_service() {
        let text = r#"name = "web" id = "w1" port = 80 tags = ["v1"] token = "t" address = "fd00::1"
            connect { sidecar_service { proxy { upstreams { destination_name = "db" local_bind_port = 9191 } } } }"#;
        let mut sidecar = read(text).unwrap().sidecar.unwrap();
        assert_eq!(
            (&*sidecar.id, &*sidecar.name, &*sidecar.token, sidecar.tags.len()),
            ("w1-sidecar-proxy", "web-sidecar-proxy", "t", 1)
        );
        assert_eq!((sidecar.proxy.local_service_port, &*sidecar.proxy.destination_service_id), (80, "w1"));
        assert_eq!(sidecar.proxy.checked_upstreams().unwrap()[0].1.local_address(), "127.0.0.1:9191");
        sidecar.port = 21000;
        sidecar.add_sidecar_checks();
        assert_eq!((&*sidecar.checks[0].tcp, &*sidecar.checks[1].alias_service), ("[fd00::1]:21000", "w1"));
        assert_eq!(read(r#"{"Name": "web", "Connect": {"SidecarService": null}}"#).unwrap().sidecar, None);
    }

    #[test]
    fn a_file_keeps_a_field_that_is_not_applied() {
        let text = r#"name = "web" connect { sidecar_service { proxy { mode = "transparent" } } }"#;
        let mut warnings = Vec::new();
        let read = Registration::read_from_file(crate::hcl::parse(text).unwrap(), &mut warnings).unwrap();
        assert_eq!(read.sidecar.unwrap().proxy.mode, "transparent");
        assert_eq!(warnings, [r#"service "web": quorate lacks transparent proxies: remove Proxy.Mode"#]);
    }

    #[test]
    fn a_whole_number_can_have_a_point() {
        assert_eq!(
            [Value::from(7), 7.0.into(), 7.5.into(), (-7.0).into()].each_ref().map(whole),
            [Some(7), Some(7), None, None]
        );
    }

    #[test]
    fn a_wrong_sidecar_is_refused_with_its_place() {
        for (sidecar, said) in [
            (r#"id = "own""#, "its ID is always"),
            ("connect { sidecar_service {} }", "only in the definition"),
            (r#"proxy { upstreams { destination_name = "db" } }"#, "Upstreams[0]: set LocalBindPort"),
            (
                r#"proxy { upstreams { destination_name = "db" local_bind_port = 1 destination_peer = "p" } }"#,
                "peering",
            ),
        ] {
            let error = read(&format!("name = \"web\" connect {{ sidecar_service {{ {sidecar} }} }}")).unwrap_err();
            assert!(error.starts_with("Connect.SidecarService: ") && error.contains(said), "{error}");
        }
    }
}
