//! Changes of the catalog, and the permissions that they need. Names are equal if they differ only in case.

use serde_json::{Value, json};

use super::permissions::Level;
use super::{Model, Permissions, rows, upsert};
use crate::expected::{ExpectedResponse, Refusable, closed, ok, status};
use crate::log::Write;
use crate::request::{Request, list, number, text};

/// The key of a service or a check. With an empty id it is the prefix of all on a node.
pub fn key(node: &str, id: &str) -> String {
    format!("{node}\0{id}").to_ascii_lowercase()
}

/// The node of a registration, as a transaction writes it.
fn node_of(body: &Value) -> Value {
    json!({"ID": body["ID"], "Node": body["Node"], "Address": body["Address"], "Meta": body["NodeMeta"], "TaggedAddresses": body["TaggedAddresses"]})
}

fn checks_of(body: &Value) -> impl Iterator<Item = &Value> {
    Some(&body["Check"]).filter(|check| !check.is_null()).into_iter().chain(list(&body["Checks"]))
}

/// The catalog returns every field as it was sent, apart from those that it `decides`.
fn stored(sent: &Value, decides: Value) -> Value {
    let mut row = sent.clone();
    decides.as_object().into_iter().flatten().for_each(|(name, field)| row[name] = field.clone());
    closed(&row)
}

fn filled(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

/// Returns whether a registration leaves its node alone.
pub fn admit(model: &Model, request: &Request, permissions: &Permissions) -> Refusable<Value> {
    let (body, name) = (&request.body, text(&request.body["Node"]));
    if request.route == "/v1/catalog/deregister" {
        // Whoever may remove a node may remove its parts.
        let by_part = |denied| match (filled(&body["ServiceID"]), filled(&body["CheckID"])) {
            (Some(id), _) => {
                permissions.demand("service", text(&model.service(name, id).ok_or(denied)?["Service"]), Level::Write)
            }
            (None, Some(id)) => model.authorize_old_check(name, id, permissions),
            (None, None) => Err(denied),
        };
        return model.authorize_node("node", name, permissions).or_else(by_part).map(|()| Value::Null);
    }
    let (node, old) = (node_of(body), model.node(name));
    let skips = body["Skips"].as_bool().unwrap_or(body["SkipNodeUpdate"] == true && old.is_some());
    let is_same = |old: &Value| {
        let new = closed(&node);
        (node["ID"].is_null() || node["ID"] == old["ID"])
            && ["Address", "TaggedAddresses", "Meta"].iter().all(|field| new[field] == old[field])
    };
    if !skips && !old.is_some_and(is_same) {
        model.authorize_new_node(&node, permissions)?;
    }
    if !body["Service"].is_null() {
        model.authorize_service(name, &body["Service"], permissions)?;
    }
    checks_of(body).try_for_each(|check| model.authorize_check(name, check, &body["Service"], permissions))?;
    Ok(skips.into())
}

pub fn write(model: &mut Model, request: &Request, write: &Write) -> Refusable<ExpectedResponse> {
    let (body, name) = (&request.body, text(&request.body["Node"]));
    if request.route == "/v1/catalog/deregister" {
        model.deregister(name, filled(&body["ServiceID"]), filled(&body["CheckID"]));
        return Ok(ok(true));
    }
    if write.resolved == false {
        model.put_node(&node_of(body));
    }
    model.node(name).ok_or(status(500))?;
    if !body["Service"].is_null() {
        model.put_service(name, &body["Service"])?;
    }
    checks_of(body).try_for_each(|check| model.put_check(name, check))?;
    Ok(ok(true))
}

impl Model {
    /// A registration with the decision whether it skips its node. A server checks its permissions a moment later.
    pub fn resolve(&self, request: &Request) -> Option<Request> {
        let mut resolved = (request.body["SkipNodeUpdate"] == true).then(|| request.clone())?;
        resolved.body["Skips"] = self.node(text(&request.body["Node"])).is_some().into();
        Some(resolved)
    }

    pub(super) fn node(&self, name: &str) -> Option<&Value> {
        self.tables.nodes.get(&name.to_ascii_lowercase()).map(|row| &**row)
    }

    pub(super) fn node_with(&self, id: &Value) -> Option<&Value> {
        rows(&self.tables.nodes).find(|node| filled(id).is_some() && node["ID"] == *id)
    }

    pub(super) fn service(&self, node: &str, id: &str) -> Option<&Value> {
        self.tables.services.get(&key(node, id)).map(|row| &**row)
    }

    pub(super) fn check(&self, node: &str, id: &str) -> Option<&Value> {
        self.tables.checks.get(&key(node, id)).map(|row| &**row)
    }

    /// A node that has the id under another name is removed. Without an id, a node keeps the one that it has.
    pub(super) fn put_node(&mut self, node: &Value) {
        let name = text(&node["Node"]);
        if let Some(other) = self.node_with(&node["ID"]).filter(|other| other["Node"] != name).cloned() {
            self.deregister(text(&other["Node"]), None, None);
        }
        let id = filled(&node["ID"]).or(self.node(name).map(|old| text(&old["ID"]))).unwrap_or_default();
        let row = stored(node, json!({"ID": id, "Datacenter": "dc1"}));
        upsert(&mut self.tables.nodes, name, row, self.revision);
    }

    pub(super) fn put_service(&mut self, node: &str, service: &Value) -> Refusable<()> {
        self.node(node).ok_or(status(500))?;
        let weights = match ["Passing", "Warning"].map(|status| number(&service["Weights"][status])) {
            [0, 0] => json!({"Passing": 1, "Warning": 1}),
            [passing, warning] => json!({"Passing": passing.max(1), "Warning": warning}),
        };
        let connect = json!({"Native": service["Connect"]["Native"]});
        let row = stored(service, json!({"Weights": weights, "Connect": connect, "ContentHash": null}));
        upsert(&mut self.tables.services, &key(node, text(&service["ID"])), row, self.revision);
        Ok(())
    }

    /// A check has the name and the tags that its service has now.
    pub(super) fn put_check(&mut self, node: &str, check: &Value) -> Refusable<()> {
        let registered = &self.node(node).ok_or(status(500))?["Node"];
        let service = filled(&check["ServiceID"]).map(|id| self.service(node, id).ok_or(status(500))).transpose()?;
        let service = service.unwrap_or(&Value::Null);
        let decided = json!({
            "Node": registered,
            "ServiceName": service["Service"],
            "ServiceTags": service["Tags"],
            "ExposedPort": null,
        });
        let row = stored(check, decided);
        upsert(&mut self.tables.checks, &key(node, text(&check["CheckID"])), row, self.revision);
        self.end_unhealthy_sessions();
        Ok(())
    }

    /// Removes a service with its checks, or else a check, or else the node with all that is on it.
    pub(super) fn deregister(&mut self, node: &str, service: Option<&str>, check: Option<&str>) {
        let (tables, on_node) = (&mut self.tables, key(node, ""));
        match (service, check) {
            (Some(id), _) => {
                tables.services.remove(&key(node, id));
                tables.checks.retain(|key, check| !key.starts_with(&on_node) || check["ServiceID"] != id);
            }
            (None, Some(id)) => drop(tables.checks.remove(&key(node, id))),
            (None, None) => {
                tables.nodes.remove(&node.to_ascii_lowercase());
                tables.services.retain(|key, _| !key.starts_with(&on_node));
                tables.checks.retain(|key, _| !key.starts_with(&on_node));
            }
        }
        self.end_unhealthy_sessions();
    }

    /// Rules compare names exactly, so the given and the registered spelling both need the permission.
    pub(super) fn authorize_node(&self, resource: &str, name: &str, permissions: &Permissions) -> Refusable<()> {
        let mut names = self.node(name).map(|node| text(&node["Node"])).into_iter().chain([name]);
        names.try_for_each(|name| permissions.demand(resource, name, Level::Write))
    }

    pub(super) fn authorize_new_node(&self, node: &Value, permissions: &Permissions) -> Refusable<()> {
        let mut nodes = self.node_with(&node["ID"]).into_iter().chain([node]);
        nodes.try_for_each(|node| self.authorize_node("node", text(&node["Node"]), permissions))
    }

    /// The permission for the service, for the one that it replaces, and for the one whose proxy it is.
    pub(super) fn authorize_service(&self, node: &str, service: &Value, permissions: &Permissions) -> Refusable<()> {
        for name in [&service["Service"], &service["Proxy"]["DestinationServiceName"]].into_iter().filter_map(filled) {
            let all = rows(&self.tables.services).map(|row| text(&row["Service"]));
            let mut spellings = Vec::from_iter(all.filter(|spelling| spelling.eq_ignore_ascii_case(name)));
            // A new spelling joins the instances of the others.
            if spellings.contains(&name) {
                spellings.clear();
            }
            spellings
                .into_iter()
                .chain([name])
                .try_for_each(|name| permissions.demand("service", name, Level::Write))?;
        }
        let old = self.service(node, text(&service["ID"]));
        old.map_or(Ok(()), |old| permissions.demand("service", text(&old["Service"]), Level::Write))
    }

    /// `beside` is a service that the same request registers.
    pub(super) fn authorize_check(
        &self,
        node: &str,
        check: &Value,
        beside: &Value,
        permissions: &Permissions,
    ) -> Refusable<()> {
        let (id, owner) = (text(&check["CheckID"]), text(&check["ServiceID"]));
        if self.check(node, id).is_some() {
            self.authorize_old_check(node, id, permissions)?;
        }
        let service = Some(beside).filter(|beside| beside["ID"] == owner).or(self.service(node, owner));
        self.authorize_owner(node, service, permissions)
    }

    pub(super) fn authorize_old_check(&self, node: &str, id: &str, permissions: &Permissions) -> Refusable<()> {
        let service = self.check(node, id).and_then(|check| self.service(node, text(&check["ServiceID"])));
        self.authorize_owner(node, service, permissions)
    }

    fn authorize_owner(&self, node: &str, service: Option<&Value>, permissions: &Permissions) -> Refusable<()> {
        match service {
            Some(service) => permissions.demand("service", text(&service["Service"]), Level::Write),
            None => self.authorize_node("node", node, permissions),
        }
    }
}
