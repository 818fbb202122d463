//! Reads of `/v1/catalog` and `/v1/health` (docs/guides/services.md, docs/reference/filters.md).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::catalog::key;
use super::filter::passes;
use super::{Model, Permissions, array, rows, under};
use crate::expected::{ExpectedResponse, Refusable, exact, ok};
use crate::request::{Request, list, text};

pub struct Instance<'a> {
    pub node: &'a Value,
    pub service: &'a Value,
    /// Those of the node, and then its own.
    pub checks: Vec<&'a Value>,
}

impl Instance<'_> {
    /// Whether it is an instance of this service, or in the mesh its proxy or an instance that needs none.
    pub fn serves(&self, name: &str, in_mesh: bool) -> bool {
        let served = match in_mesh {
            true if self.service["Connect"]["Native"] != true => &self.service["Proxy"]["DestinationServiceName"],
            _ => &self.service["Service"],
        };
        text(served).eq_ignore_ascii_case(name)
    }

    pub fn has_tag(&self, tag: &str) -> bool {
        list(&self.service["Tags"]).iter().any(|service_tag| text(service_tag).eq_ignore_ascii_case(tag))
    }

    pub fn is_seen(&self, permissions: &Permissions) -> bool {
        permissions.sees("node", text(&self.node["Node"]))
            && permissions.sees("service", text(&self.service["Service"]))
    }

    pub fn with_health(&self) -> Value {
        json!({"Node": self.node, "Service": self.service, "Checks": self.checks})
    }

    fn flat(&self) -> Value {
        let (node, service) = (self.node, self.service);
        let mut row = node.clone();
        row["NodeMeta"] = row["Meta"].take();
        for (name, field) in service.as_object().into_iter().flatten().filter(|(_, field)| !field.is_null()) {
            let name = match &**name {
                "CreateIndex" | "ModifyIndex" => name.clone(),
                "Service" => "ServiceName".into(),
                _ => format!("Service{name}"),
            };
            row[name] = field.clone();
        }
        row
    }
}

impl Model {
    pub(super) fn instances(&self) -> impl Iterator<Item = Instance<'_>> {
        self.tables.services.iter().filter_map(|(at, service)| {
            let node = self.node(at.split('\0').next()?)?;
            let of = |owner: &str| {
                let is_own = |check: &&Value| check["Node"] == node["Node"] && text(&check["ServiceID"]) == owner;
                Vec::from_iter(rows(&self.tables.checks).filter(is_own))
            };
            Some(Instance { node, service, checks: [of(""), of(text(&service["ID"]))].concat() })
        })
    }
}

fn has_meta(request: &Request, node: &Value) -> bool {
    request.all("node-meta").filter_map(|pair| pair.split_once(':')).all(|(name, value)| node["Meta"][name] == value)
}

pub fn read(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<ExpectedResponse> {
    let (name, tables) = (&*request.name, &model.tables);
    let selected = |rows: &mut dyn Iterator<Item = Value>| Value::from_iter(rows.filter(|row| passes(request, row)));
    let instances = || {
        let is_well = |instance: &Instance<'_>| instance.checks.iter().all(|check| check["Status"] == "passing");
        model.instances().filter(move |instance| {
            instance.serves(name, request.route.contains("/connect/"))
                && has_meta(request, instance.node)
                && request.all("tag").all(|tag| instance.has_tag(tag))
                && (!request.has("passing") || is_well(instance))
                && instance.is_seen(permissions)
        })
    };
    let on_node = key(name, "");
    Ok(match request.route {
        "/v1/catalog/nodes" => {
            let is_wanted = |node: &&Value| has_meta(request, node) && permissions.sees("node", text(&node["Node"]));
            ok(selected(&mut rows(&tables.nodes).filter(is_wanted).cloned())).shared()
        }
        "/v1/catalog/services" => {
            let mut tags: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
            for instance in model
                .instances()
                .filter(|instance| has_meta(request, instance.node) && passes(request, &instance.flat()))
            {
                let name = text(&instance.service["Service"]);
                if permissions.sees("service", name) {
                    tags.entry(name).or_default().extend(list(&instance.service["Tags"]).iter().map(text));
                }
            }
            ok(exact(&json!(tags))).shared()
        }
        "/v1/catalog/service/{*name}" | "/v1/catalog/connect/{*name}" => {
            ok(selected(&mut instances().map(|instance| instance.flat())))
        }
        "/v1/health/service/{*service}" | "/v1/health/connect/{*service}" => {
            ok(selected(&mut instances().map(|instance| instance.with_health())))
        }
        "/v1/health/checks/{*service}" => ok(selected(
            &mut instances()
                .flat_map(|instance| instance.checks)
                .filter(|instance| instance["ServiceID"].is_string())
                .cloned(),
        )),
        "/v1/health/node/{*node}" => {
            let checks = under(&tables.checks, &on_node).map(|(_, check)| check);
            ok(selected(&mut checks.filter(|check| permissions.sees_check(check)).cloned()))
        }
        "/v1/health/state/{*state}" => {
            let is_wanted = |check: &&Value| {
                (name == "any" || check["Status"] == name)
                    && model.node(text(&check["Node"])).is_some_and(|node| has_meta(request, node))
                    && permissions.sees_check(check)
            };
            ok(selected(&mut rows(&tables.checks).filter(is_wanted).cloned())).shared()
        }
        route => {
            let Some(node) = model.node(name).filter(|node| permissions.sees("node", text(&node["Node"]))) else {
                return Ok(ok(json!({"Node": null, "Services": null})));
            };
            let services = under(&tables.services, &on_node).map(|(_, service)| service);
            let services = services.filter(|instance| {
                permissions.sees("service", text(&instance["Service"])) && passes(request, instance)
            });
            let services = match route {
                "/v1/catalog/node/{*node}" => {
                    exact(&services.map(|instance| (text(&instance["ID"]), instance.clone())).collect())
                }
                _ => array(services),
            };
            ok(json!({"Node": node, "Services": services}))
        }
    })
}
