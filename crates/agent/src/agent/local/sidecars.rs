//! Sidecars: proxies that are registered with their service, get a port from the agent, and end with the service.

use std::ops::RangeInclusive;

use super::{DefinitionSource, LocalState, RegistrationError, Result};
use crate::api::definition::ServiceDefinition;
use crate::api::sidecar::{Registration, SUFFIX};
use crate::world::Instant;

impl LocalState {
    pub(crate) fn with_sidecar_ports(self, sidecar_ports: RangeInclusive<u16>) -> LocalState {
        LocalState { sidecar_ports, ..self }
    }

    /// Registers a service of a program and its sidecar, or neither.
    pub fn register_all(&mut self, all: Registration, replace_checks: bool, now: Instant) -> Result<()> {
        if all.sidecar.is_none() {
            return self.register(all.service, DefinitionSource::Program, replace_checks, now);
        }
        let mut new = self.clone();
        all.definitions().try_for_each(|one| new.register(one, DefinitionSource::Program, replace_checks, now))?;
        *self = new;
        Ok(())
    }

    /// Gives a sidecar without a port the one that it has had, or else the first free one.
    pub(super) fn assign_port(&self, definition: &mut ServiceDefinition) -> Result<()> {
        if !needs_port(definition) {
            return Ok(());
        }
        let existing = self.service(definition.own_id()).map(|existing| existing.service.port);
        let port = existing.filter(|port| self.sidecar_ports.contains(port));
        let port = port.or_else(|| self.sidecar_ports.clone().find(|port| self.by_port.group(*port).next().is_none()));
        let cure = "give it a Port, or widen ports.sidecar_min_port and ports.sidecar_max_port";
        definition.port =
            port.ok_or_else(|| RegistrationError::Invalid(format!("no port is free for the sidecar: {cure}")))?;
        Ok(())
    }

    /// The id of the sidecar of a service, if it has one.
    pub(super) fn sidecar_of(&self, id: &str) -> Option<String> {
        let existing = self.service(&format!("{id}{SUFFIX}"))?;
        existing.definition.connect.is_sidecar().then(|| existing.service.id.clone())
    }
}

pub(super) fn needs_port(definition: &ServiceDefinition) -> bool {
    definition.connect.is_sidecar() && definition.port == 0 && definition.socket_path.is_empty()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::config::CheckRules;

    fn with_sidecar(name: &str) -> Registration {
        Registration::read(json!({"Name": name, "Port": 80, "Connect": {"SidecarService": {}}})).unwrap()
    }

    #[test]
    fn a_sidecar_keeps_its_port_and_ends_with_its_service() {
        let (mut local, now) =
            (LocalState::new("n".into(), CheckRules::default()).with_sidecar_ports(7..=8), Instant::default());
        let ports = |local: &LocalState| Vec::from_iter(local.services().map(|entry| entry.service.port));
        for name in ["b", "a", "b"] {
            local.register_all(with_sidecar(name), false, now).unwrap();
        }
        assert!(local.register_all(with_sidecar("c"), false, now).unwrap_err().text().contains("no port is free"));
        assert_eq!(ports(&local), [80, 8, 80, 7]);
        assert_eq!(local.check("service:a-sidecar-proxy:1").unwrap().definition.tcp, "127.0.0.1:8");
        local.deregister("B", now).unwrap();
        assert_eq!((ports(&local), local.checks().count()), (vec![80, 8], 2));

        let fixed = ServiceDefinition { name: "d".into(), port: 7, ..ServiceDefinition::default() };
        let mut local = LocalState::new("n".into(), CheckRules::default()).with_sidecar_ports(7..=8);
        for _ in 0..2 {
            let services = with_sidecar("c").definitions().chain([fixed.clone()]).collect();
            local.reload(CheckRules::default(), services, Vec::new(), now).unwrap();
            assert_eq!((ports(&local), local.checks().count()), (vec![80, 8, 7], 2));
        }
        local.reload(CheckRules::default(), Vec::new(), Vec::new(), now).unwrap();
        assert_eq!((ports(&local), local.checks().count()), (vec![], 0));
    }
}
