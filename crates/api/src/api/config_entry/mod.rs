//! Config entries: the settings of the service mesh, by kind and name.
//!
//! An entry is checked alone when it is read. What it needs of other entries is a list of [`Requirement`]s, which the
//! state checks. Start with [`ConfigEntry::read`].

pub(super) mod schema;
#[cfg(test)]
mod tests;

use serde_json::{Map, Value};

use super::decode::same_name;
use super::intention::{self, InvalidSources, Source};

pub const SERVICE_DEFAULTS: &str = "service-defaults";
pub const PROXY_DEFAULTS: &str = "proxy-defaults";
pub const SERVICE_RESOLVER: &str = "service-resolver";
pub const SERVICE_SPLITTER: &str = "service-splitter";
pub const SERVICE_ROUTER: &str = "service-router";
pub const SERVICE_INTENTIONS: &str = "service-intentions";
pub const MESH: &str = "mesh";
/// The name of the only entry of [`PROXY_DEFAULTS`].
pub const GLOBAL: &str = "global";

const KINDS: [(&str, schema::Fields); 7] = [
    (SERVICE_DEFAULTS, schema::SERVICE_DEFAULTS),
    (PROXY_DEFAULTS, schema::PROXY_DEFAULTS),
    (SERVICE_RESOLVER, schema::SERVICE_RESOLVER),
    (SERVICE_SPLITTER, schema::SERVICE_SPLITTER),
    (SERVICE_ROUTER, schema::SERVICE_ROUTER),
    (SERVICE_INTENTIONS, schema::SERVICE_INTENTIONS),
    (MESH, schema::MESH),
];

/// Consul's other kinds, by the feature that they belong to.
const UNSUPPORTED: [(&str, &[&str]); 4] = [
    (
        "gateways",
        &[
            "ingress-gateway",
            "terminating-gateway",
            "api-gateway",
            "bound-api-gateway",
            "http-route",
            "tcp-route",
            "inline-certificate",
            "file-system-certificate",
        ],
    ),
    ("cluster peering", &["exported-services", "sameness-group"]),
    ("JWT authorization in the service mesh", &["jwt-provider"]),
    ("limits as config entries (use limits.request_limits)", &["control-plane-request-limit"]),
];

/// Why an entry is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// It has an unknown kind or field, or a value of the wrong type.
    #[error("{0}")]
    Malformed(String),
    /// Its values break a rule.
    #[error("{0}")]
    Rejected(String),
    /// It needs a feature that quorate lacks.
    #[error("Not implemented: {0}")]
    Unsupported(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigEntry {
    pub kind: String,
    pub name: String,
    /// All other fields, in their normal form.
    pub fields: Map<String, Value>,
}

/// What an entry needs of the entries of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Requirement {
    /// The service has a protocol with HTTP requests.
    Http { service: String },
    /// Its resolver has this subset.
    Subset { service: String, subset: String },
}

/// # Errors
/// Entries of this kind cannot be stored.
pub fn check_kind(kind: &str) -> Result<(), Invalid> {
    fields_of(kind).map(drop)
}

/// Whether entries of a kind have a field at a path such as `MeshGateway.Mode`.
pub fn has_field(kind: &str, path: &str) -> bool {
    fields_of(kind).into_iter().chain([schema::COMMON]).any(|fields| schema::has_path(fields, path))
}

fn fields_of(kind: &str) -> Result<schema::Fields, Invalid> {
    if let Some((feature, _)) = UNSUPPORTED.iter().find(|(_, kinds)| kinds.contains(&kind)) {
        return Err(Invalid::Unsupported(format!("quorate lacks {feature}, and so the kind {kind}")));
    }
    KINDS.iter().find(|(known, _)| *known == kind).map(|(_, fields)| *fields).ok_or_else(|| {
        let kinds = KINDS.map(|(kind, _)| kind).join(", ");
        Invalid::Malformed(format!("invalid config entry kind: {kind:?}; the kinds are {kinds}"))
    })
}

/// Whether a protocol has HTTP requests.
pub fn is_http(protocol: &str) -> bool {
    ["http", "http2", "grpc"].contains(&protocol)
}

impl ConfigEntry {
    /// Reads an entry as a user writes it.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn read(value: Value) -> Result<ConfigEntry, Invalid> {
        let kind = value.as_object().into_iter().flatten().find(|(name, _)| same_name(name, "Kind"));
        let kind = kind.and_then(|(_, kind)| kind.as_str()).map(str::to_owned);
        let kind = kind.ok_or_else(|| Invalid::Malformed("a config entry is an object with a Kind".into()))?;
        let mut fields = schema::normalize(value, &[fields_of(&kind)?, schema::COMMON], "")?;
        fields.shift_remove("Kind");
        let name = fields.shift_remove("Name").as_ref().and_then(Value::as_str).unwrap_or_default().to_owned();
        let mut entry = ConfigEntry { kind, name, fields };
        entry.check().map_err(Invalid::Rejected)?;
        Ok(entry)
    }

    fn check(&mut self) -> Result<(), String> {
        let only = [(PROXY_DEFAULTS, GLOBAL), (MESH, MESH)].into_iter().find(|(kind, _)| *kind == self.kind);
        match (only, self.name.as_str()) {
            (Some((_, name)), "") => self.name = name.into(),
            (Some((kind, name)), other) if other != name => return Err(format!("the Name of {kind} must be {name:?}")),
            (None, "") => return Err("Name is required".into()),
            (None, name) if name.contains('*') && self.kind != SERVICE_INTENTIONS => {
                return Err("Name must be that of one service, without a wildcard".into());
            }
            _ => {}
        }
        if let Some(Value::String(protocol)) = self.fields.get_mut("Protocol") {
            protocol.make_ascii_lowercase();
        }
        if let Some(protocol) = self.protocol().filter(|protocol| *protocol != "tcp" && !is_http(protocol)) {
            return Err(format!("the protocol is tcp, http, http2 or grpc, not {protocol:?}"));
        }
        match self.kind.as_str() {
            SERVICE_INTENTIONS => self.set_sources(self.sources()),
            SERVICE_SPLITTER => {
                let sum: f64 = self.list("Splits").filter_map(|split| split["Weight"].as_f64()).sum();
                match (sum - 100.0).abs() < 0.005 {
                    true => Ok(()),
                    false => Err(format!("the sum of all split weights must be 100, not {sum}")),
                }
            }
            SERVICE_RESOLVER => match self.fields.get("DefaultSubset").and_then(Value::as_str) {
                Some(subset) if !self.has_subset(subset) => Err(format!("DefaultSubset {subset:?} is none of Subsets")),
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }

    pub(crate) fn list(&self, field: &str) -> impl Iterator<Item = &Value> + use<'_> {
        self.fields.get(field).and_then(Value::as_array).into_iter().flatten()
    }

    /// The intentions of an entry of [`SERVICE_INTENTIONS`].
    pub fn sources(&self) -> Vec<Source> {
        // The normal form has the types of `Source`. An empty source is refused when it is set.
        self.list("Sources").map(|source| serde_json::from_value(source.clone()).unwrap_or_default()).collect()
    }

    /// Replaces the intentions.
    ///
    /// # Errors
    /// Those of [`intention::complete`], or there is none.
    pub fn set_sources(&mut self, sources: Vec<Source>) -> Result<(), String> {
        self.replace_sources(sources).map_err(|invalid| invalid.to_string())
    }

    /// The protocol that defaults set.
    pub fn protocol(&self) -> Option<&str> {
        self.fields.get("Protocol").or_else(|| self.fields.get("Config")?.get("protocol"))?.as_str()
    }

    /// Whether a resolver has this subset.
    pub fn has_subset(&self, subset: &str) -> bool {
        self.fields.get("Subsets").is_some_and(|subsets| subsets.get(subset).is_some())
    }

    pub fn requirements(&self) -> Vec<Requirement> {
        let redirects = self.fields.get("Redirect").into_iter();
        let failovers = self.fields.get("Failover").and_then(Value::as_object).into_iter().flat_map(Map::values);
        let routes = self.list("Routes").map(|route| &route["Destination"]);
        let targets = self.list("Splits").chain(routes).chain(redirects).chain(failovers);
        let subsets = targets.filter_map(|target| {
            let service = target["Service"].as_str().unwrap_or(&self.name).into();
            Some(Requirement::Subset { service, subset: target["ServiceSubset"].as_str()?.into() })
        });
        let reads_requests = [SERVICE_ROUTER, SERVICE_SPLITTER].contains(&&*self.kind)
            || self.list("Sources").any(|source| source.get("Permissions").is_some());
        reads_requests.then(|| Requirement::Http { service: self.name.clone() }).into_iter().chain(subsets).collect()
    }

    /// The body of the API.
    pub fn shown(&self, (create_index, modify_index): (u64, u64)) -> Value {
        let mut body = Map::from_iter([("Kind".to_owned(), Value::from(&*self.kind))]);
        if self.kind != MESH {
            body.insert("Name".into(), self.name.clone().into());
        }
        body.extend(self.fields.clone());
        body.extend([("CreateIndex".into(), create_index.into()), ("ModifyIndex".into(), modify_index.into())]);
        Value::Object(body)
    }
}

#[doc(hidden)]
impl ConfigEntry {
    /// Replaces the intentions.
    ///
    /// # Errors
    /// One of them is invalid, or there is none. The state can store this error.
    pub fn replace_sources(&mut self, mut sources: Vec<Source>) -> Result<(), InvalidSources> {
        if sources.is_empty() {
            return Err(InvalidSources::Empty);
        }
        intention::normalize(&mut sources, &self.name)?;
        self.fields.insert("Sources".into(), serde_json::json!(sources));
        Ok(())
    }
}
