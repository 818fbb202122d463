//! The services and checks of one agent (docs/guides/services.md). They are in no log, so they are no part of [`Model`].
//!
//! [`Model`]: super::Model

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::filter::passes;
use super::{Level, Permissions};
use crate::expected::{ExpectedResponse, Refusable, exact, ok, require, status};
use crate::request::{Request, list, text};

/// The ids and names of the generated services and checks contain this. They reach the catalog, whose model ignores them.
pub const AGENT_MARK: &str = "own-";
const MAINTENANCE: &str = "_service_maintenance:";
/// The best first, each with its status code.
const HEALTH: [(&str, u16); 4] = [("passing", 200), ("warning", 429), ("critical", 503), ("maintenance", 503)];

/// Rows by their ids in lower case.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Agent {
    services: BTreeMap<String, Value>,
    checks: BTreeMap<String, Value>,
}

impl Agent {
    /// Executes a request. One that is refused changes nothing. `permissions` is `None` for an unknown token.
    pub fn execute(&mut self, request: &Request, permissions: Option<&Permissions>) -> ExpectedResponse {
        let mut next = self.clone();
        let outcome = permissions.ok_or(status(403)).and_then(|permissions| match request.method {
            "GET" => self.read(request, permissions),
            _ => next.write(request, permissions).map(|()| *self = next).map(|()| status(200)),
        });
        outcome.unwrap_or_else(|refusal| refusal)
    }

    fn read(&self, request: &Request, permissions: &Permissions) -> Refusable<ExpectedResponse> {
        let sees = |service: &&Value| permissions.allows("service", text(&service["Service"]), Level::Read);
        let visible = || self.services.values().filter(sees);
        match request.route {
            "/v1/agent/services" => {
                let services = visible().filter(|service| passes(request, service));
                Ok(ok(exact(&services.map(|it| (text(&it["ID"]), it.clone())).collect())))
            }
            "/v1/agent/checks" => {
                let checks =
                    visible().flat_map(|service| self.checks_of(service)).filter(|check| passes(request, check));
                Ok(ok(exact(&checks.map(|check| (text(&check["CheckID"]).to_owned(), check)).collect())))
            }
            "/v1/agent/service/{*id}" => self.service(&request.name, permissions, Level::Read).cloned().map(ok),
            "/v1/agent/health/service/id/{*id}" => {
                let (rank, health) = self.health(self.service(&request.name, permissions, Level::Read)?);
                Ok(ExpectedResponse { status: HEALTH[rank].1, ..ok(health).unordered() })
            }
            _ => {
                permissions.demand("service", &request.name, Level::Read)?;
                let named = visible().filter(|service| service["Service"] == request.name);
                let (ranks, all): (Vec<usize>, Vec<Value>) = named.map(|service| self.health(service)).unzip();
                Ok(ExpectedResponse {
                    status: ranks.iter().max().map_or(404, |rank| HEALTH[*rank].1),
                    ..ok(all).unordered()
                })
            }
        }
    }

    fn service(&self, id: &str, permissions: &Permissions, level: Level) -> Refusable<&Value> {
        let service = self.services.get(&id.to_lowercase()).ok_or(status(404))?;
        permissions.demand("service", text(&service["Service"]), level).map(|()| service)
    }

    /// Each has the name and the tags that its service has now.
    fn checks_of(&self, service: &Value) -> impl Iterator<Item = Value> {
        self.checks.values().filter(|check| check["ServiceID"] == service["ID"]).cloned().map(|mut check| {
            (check["ServiceName"], check["ServiceTags"]) = (service["Service"].clone(), service["Tags"].clone());
            check
        })
    }

    /// With its position in [`HEALTH`].
    fn health(&self, service: &Value) -> (usize, Value) {
        let rank = |check: &Value| match text(&check["CheckID"]).starts_with(MAINTENANCE) {
            true => HEALTH.len() - 1,
            false => HEALTH.iter().position(|(name, _)| check["Status"] == *name).unwrap_or_default(),
        };
        let checks = Vec::from_iter(self.checks_of(service));
        let worst = checks.iter().map(rank).max().unwrap_or_default();
        (worst, json!({"AggregatedStatus": HEALTH[worst].0, "Service": service, "Checks": checks}))
    }

    fn write(&mut self, request: &Request, permissions: &Permissions) -> Refusable<()> {
        let (body, id) = (&request.body, request.name.to_lowercase());
        match request.route.trim_start_matches("/v1/agent/").trim_end_matches("/{*id}") {
            "service/register" => self.register(body, request.has("replace-existing-checks"), permissions)?,
            "service/deregister" => {
                self.service(&id, permissions, Level::Write)?;
                self.services.remove(&id);
                self.checks.retain(|_, check| check["ServiceID"] != id);
            }
            "service/maintenance" => {
                self.service(&id, permissions, Level::Write)?;
                let maintenance_id = format!("{MAINTENANCE}{id}");
                let check = json!({"CheckID": maintenance_id, "ServiceID": id, "Status": "critical", "Notes": request.get("reason")});
                match request.get("enable") {
                    Some("true") => _ = self.checks.entry(maintenance_id).or_insert(check),
                    _ => _ = self.checks.remove(&maintenance_id),
                }
            }
            "check/register" => {
                self.may_replace(text(&body["ID"]), permissions)?;
                self.service(text(&body["ServiceID"]), permissions, Level::Write)?;
                self.put_check(text(&body["ID"]), text(&body["ServiceID"]), body);
            }
            verb => {
                self.may_replace(&id, permissions)?;
                let (status, output) = match verb {
                    "check/deregister" => return require(self.checks.remove(&id).is_some(), 404),
                    "check/update" => (text(&body["Status"]), text(&body["Output"])),
                    "check/pass" => ("passing", request.get("note").unwrap_or_default()),
                    "check/warn" => ("warning", request.get("note").unwrap_or_default()),
                    _ => ("critical", request.get("note").unwrap_or_default()),
                };
                require(HEALTH[..3].iter().any(|(name, _)| *name == status), 400)?;
                require(self.checks.contains_key(&id), 404)?;
                self.checks
                    .entry(id)
                    .and_modify(|check| (check["Status"], check["Output"]) = (status.into(), output.into()));
            }
        }
        Ok(())
    }

    /// A client needs the permission for what it creates, and for what it replaces.
    fn register(&mut self, body: &Value, replaces_checks: bool, permissions: &Permissions) -> Refusable<()> {
        let id = Some(text(&body["ID"])).filter(|id| !id.is_empty()).unwrap_or(text(&body["Name"]));
        permissions.demand("service", text(&body["Name"]), Level::Write)?;
        if self.services.contains_key(id) {
            self.service(id, permissions, Level::Write)?;
        }
        let all = list(&body["Checks"]);
        let checks = Vec::from_iter(all.iter().zip(1..).map(|(check, number)| match text(&check["CheckID"]) {
            "" if all.len() == 1 => (format!("service:{id}"), check),
            "" => (format!("service:{id}:{number}"), check),
            own => (own.into(), check),
        }));
        checks.iter().try_for_each(|(own, _)| self.may_replace(own, permissions))?;
        let is_kept = |own: &String| !replaces_checks || checks.iter().any(|(new, _)| new == own);
        self.checks.retain(|own, check| check["ServiceID"] != id || is_kept(own));
        let (name, tags, meta) = (&body["Name"], &body["Tags"], exact(&body["Meta"]));
        self.services
            .insert(id.into(), json!({"ID": id, "Service": name, "Tags": tags, "Port": body["Port"], "Meta": meta}));
        checks.iter().for_each(|(own, check)| self.put_check(own, id, check));
        Ok(())
    }

    fn may_replace(&self, check: &str, permissions: &Permissions) -> Refusable<()> {
        self.checks
            .get(check)
            .map_or(Ok(()), |old| self.service(text(&old["ServiceID"]), permissions, Level::Write).map(drop))
    }

    /// A check that is registered again keeps its status.
    fn put_check(&mut self, id: &str, service: &str, definition: &Value) {
        let first = Some(text(&definition["Status"])).filter(|status| !status.is_empty()).unwrap_or("critical");
        let check = self.checks.entry(id.into()).or_insert(json!({"CheckID": id, "Status": first, "Output": ""}));
        (check["ServiceID"], check["Notes"]) = (service.into(), definition["Notes"].clone());
    }
}
