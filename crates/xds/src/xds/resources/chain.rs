//! Follows a service's router, splitters and resolvers to the targets of each route. Consul calls this the discovery chain.

use quorate_api::api::config_entry::{SERVICE_RESOLVER, SERVICE_ROUTER, SERVICE_SPLITTER};
use quorate_api::limits::CONFIG_ENTRY_STEPS;
use quorate_api::{steps, validate};
use serde_json::Value;

use super::reader::{Checked, InputReader, items};
use super::target::Target;
use crate::limits::{XDS_CHAIN_DEPTH, XDS_ROUTE_TARGETS};

pub(super) struct PlannedRoute<'a> {
    /// An element of a router's `Routes`. The last route is null, and matches every request.
    pub route: &'a Value,
    /// Never empty.
    pub shares: Checked<Vec<Share<'a>>>,
}

pub(super) struct Share<'a> {
    pub target: Target,
    /// Of the route's requests, above 0.
    pub fraction: f64,
    /// The splits that lead here, from the outermost.
    pub splits: Vec<&'a Value>,
}

/// The routes of a service, in their order.
pub(super) fn plan<'a>(reader: &mut InputReader<'a>, service: &str) -> Checked<Vec<PlannedRoute<'a>>> {
    let routes = items(reader.entry(SERVICE_ROUTER, service)?.get("Routes"));
    let invalid = first_invalid(routes);
    let valid = &routes[..invalid.as_ref().map_or(routes.len(), |(number, _)| *number)];
    let mut walk = SplitWalk { reader, visits_left: XDS_ROUTE_TARGETS, path: Vec::new(), shares: Vec::new() };
    let mut planned = Vec::new();
    for route in valid {
        planned.push(PlannedRoute { route, shares: walk.shares_of(Target::of(service).moved(&route["Destination"])) });
    }
    // Nobody knows which requests an invalid route would take, so none may reach the routes after it.
    let shares = match invalid {
        Some((number, reason)) => Err(format!("service-router/{service}: Routes[{number}]: {reason}")),
        None => walk.shares_of(Target::of(service)),
    };
    planned.push(PlannedRoute { route: &Value::Null, shares });
    Ok(planned)
}

/// All targets that the routes have, and the other subsets of their services. A proxy that already has those can follow
/// a changed split at once.
pub(super) fn nearby_targets(reader: &mut InputReader<'_>, routes: &[PlannedRoute<'_>]) -> Vec<Target> {
    let mut targets =
        Vec::from_iter(routes.iter().flat_map(|route| route.shares.iter().flatten()).map(|share| share.target.clone()));
    let mut services = Vec::from_iter(targets.iter().map(|target| Target { subset: String::new(), ..target.clone() }));
    services.sort();
    services.dedup();
    for whole in services {
        let subsets = reader.entry(SERVICE_RESOLVER, &whole.service).ok().and_then(|it| it.get("Subsets").as_object());
        let room = XDS_ROUTE_TARGETS.saturating_sub(targets.len());
        let names = subsets.into_iter().flatten().take(room).map(|(name, _)| name.clone());
        targets.extend(names.map(|subset| Target { subset, ..whole.clone() }));
        targets.push(whole);
    }
    targets.sort();
    targets.dedup();
    targets
}

/// Only a stored entry can have such a route.
fn first_invalid(routes: &[Value]) -> Option<(usize, String)> {
    let search = || routes.iter().enumerate().find_map(|(number, route)| Some((number, validate::route(route).err()?)));
    steps::within(CONFIG_ENTRY_STEPS, search).unwrap_or_else(|| Some((0, "the patterns take too much work".into())))
}

struct SplitWalk<'r, 'a> {
    reader: &'r mut InputReader<'a>,
    /// For all routes together, because nested splitters multiply.
    visits_left: usize,
    /// The services whose splitters lead to the current one, each with the split that was taken.
    path: Vec<(String, &'a Value)>,
    shares: Vec<Share<'a>>,
}

impl<'a> SplitWalk<'_, 'a> {
    fn shares_of(&mut self, target: Target) -> Checked<Vec<Share<'a>>> {
        self.path.clear();
        self.shares.clear();
        self.visit(target, 1.0)?;
        if self.shares.is_empty() {
            return Err("no split has a weight".into());
        }
        Ok(std::mem::take(&mut self.shares))
    }

    fn visit(&mut self, target: Target, fraction: f64) -> Checked<()> {
        let too_many = || format!("the routes and splits have more than {XDS_ROUTE_TARGETS} destinations");
        self.visits_left = self.visits_left.checked_sub(1).ok_or_else(too_many)?;

        // A subset is not split again, and neither is a splitter's own service.
        let service = &target.service;
        let is_final = !target.subset.is_empty() || self.path.last().is_some_and(|(last, _)| last == service);
        let splits = if is_final { &[] } else { items(self.reader.entry(SERVICE_SPLITTER, service)?.get("Splits")) };
        if splits.is_empty() {
            let splits = self.path.iter().map(|(_, split)| *split).collect();
            self.shares.push(Share { target: target.resolve(self.reader)?, fraction, splits });
            return Ok(());
        }

        if self.path.len() >= XDS_CHAIN_DEPTH || self.path.iter().any(|(earlier, _)| earlier == service) {
            return Err(format!(
                "service-splitter/{service} is in a loop, or behind {XDS_CHAIN_DEPTH} other splitters"
            ));
        }
        for split in splits {
            let Some(percent) = split["Weight"].as_f64().filter(|percent| *percent > 0.0) else { continue };
            self.path.push((service.clone(), split));
            self.visit(target.moved(split), fraction * percent / 100.0)?;
            self.path.pop();
        }
        Ok(())
    }
}
