//! Applies resolvers: finds the group of instances that a name stands for, and the groups that replace it in a failover.

use quorate_api::api::config_entry::SERVICE_RESOLVER;
use serde_json::Value;

use super::reader::{Checked, InputReader, items, text};
use crate::limits::{XDS_CHAIN_DEPTH, XDS_FAILOVER_TARGETS};

/// A group of instances. An empty subset is the whole service, and an empty datacenter that of the agent.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target {
    pub service: String,
    pub subset: String,
    pub datacenter: String,
}

/// Makes a text fit between the slashes of a name.
pub(super) fn escape(part: &str) -> String {
    part.replace('%', "%25").replace('/', "%2F")
}

impl Target {
    pub fn of(service: &str) -> Target {
        Target { service: service.into(), ..Target::default() }
    }

    /// `SERVICE`, `SERVICE/SUBSET` or `SERVICE/SUBSET/DATACENTER`.
    pub fn name(&self) -> String {
        [&self.service, &self.subset, &self.datacenter].map(|part| escape(part)).join("/").trim_end_matches('/').into()
    }

    pub fn parse(name: &str) -> Option<Target> {
        let mut parts = name.split('/').map(|part| part.replace("%2F", "/").replace("%25", "%"));
        let [service, subset, datacenter] = std::array::from_fn(|_| parts.next().unwrap_or_default());
        Some(Target { service, subset, datacenter })
            .filter(|target| !target.service.is_empty() && target.name() == name)
    }

    /// Where a split, a destination, a redirect or a failover leads from here. Another service does not keep the subset.
    pub fn moved(&self, to: &Value) -> Target {
        let service = to["Service"].as_str().unwrap_or(&self.service);
        let kept_subset = if service == self.service { self.subset.as_str() } else { "" };
        Target {
            service: service.into(),
            subset: to["ServiceSubset"].as_str().unwrap_or(kept_subset).into(),
            datacenter: to["Datacenter"].as_str().unwrap_or(&self.datacenter).into(),
        }
    }

    /// Follows the redirects, and then chooses the default subset.
    pub fn resolve(mut self, reader: &mut InputReader<'_>) -> Checked<Target> {
        let start = self.service.clone();
        for _ in 0..=XDS_CHAIN_DEPTH {
            let resolver = reader.entry(SERVICE_RESOLVER, &self.service)?;
            let redirected = self.moved(resolver.get("Redirect"));
            if redirected != self {
                self = redirected;
                continue;
            }
            if self.subset.is_empty() {
                self.subset = text(resolver.get("DefaultSubset")).into();
            }
            if !self.subset.is_empty() && resolver.get("Subsets")[&self.subset].is_null() {
                return Err(format!("service-resolver/{} has no subset {:?}", self.service, self.subset));
            }
            return Ok(self);
        }
        Err(format!("the redirects of service-resolver/{start} form a loop, or are more than {XDS_CHAIN_DEPTH}"))
    }

    /// The targets that replace this resolved one, in their order. Their own failovers do not count.
    pub fn failovers(&self, reader: &mut InputReader<'_>) -> Checked<Vec<Target>> {
        let all = reader.entry(SERVICE_RESOLVER, &self.service)?.get("Failover");
        let failover = all.get(&self.subset).unwrap_or(&all["*"]);
        let moved = self.moved(failover);
        let mut listed = Vec::from_iter(items(&failover["Targets"]).iter().map(|to| self.moved(to)));
        for datacenter in items(&failover["Datacenters"]) {
            listed.push(Target { datacenter: text(datacenter).into(), ..moved.clone() });
        }
        if listed.is_empty() && moved != *self {
            listed.push(moved);
        }
        if listed.len() > XDS_FAILOVER_TARGETS {
            let name = &self.service;
            reader.warn(format!("service-resolver/{name}: only {XDS_FAILOVER_TARGETS} targets of a Failover apply"));
        }

        let mut targets = Vec::new();
        for target in listed.into_iter().take(XDS_FAILOVER_TARGETS) {
            match target.resolve(reader) {
                Ok(target) if target == *self || targets.contains(&target) => {}
                Ok(target) => targets.push(target),
                Err(reason) => reader.warn(format!("a failover of {} is left out: {reason}", self.name())),
            }
        }
        Ok(targets)
    }
}
