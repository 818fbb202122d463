//! `quorate services …`: the services of an agent, and the health of all.

mod health;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::context::CliContext;
use super::http_flags::HttpFlags;
use super::table::columns;
use crate::api::agent::AgentCheck;
use crate::api::catalog::{Check, Service, ServiceAddress};
use crate::api::definition::ServiceDefinition;
use crate::limits;
use quorate_agent::config::services_in;

/// Registers, removes and lists services, and shows their health
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate services health\n  \
    quorate services list\n  \
    quorate services register web.json\n  \
    quorate services register -name=web -port=80 -tag=v1\n  \
    quorate services deregister -id=web")]
pub enum ServicesCommand {
    /// Lists the instances on all hosts, the failing ones first
    Health(health::ServicesHealthArgs),
    /// Lists the agent's services with their health
    List(ServicesListArgs),
    /// Registers services
    Register(Box<ServicesRegisterArgs>),
    /// Removes services and their checks
    Deregister(ServicesDeregisterArgs),
}

/// Lists the agent's services with their health
///
/// The CHANGES column shows how often the service's least stable health check changed status in the last hour.
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate services list")]
pub struct ServicesListArgs {
    #[command(flatten)]
    http: HttpFlags,
}

/// Registers services from files or flags
///
/// The files use the format of an agent's configuration, with one `service` or a list of `services`. Other top-level
/// settings are ignored, so define each health check inside its service.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate services register web.json\n  \
    quorate services register -name=web -port=80 -tag=v1 -tag=eu -meta=team=red\n  \
    quorate services register -name=web -address=10.0.0.1 -tagged-address=wan=198.51.100.7:80")]
pub struct ServicesRegisterArgs {
    /// The name of the service
    #[arg(long)]
    name: Option<String>,
    /// The id of this instance [default: the name]
    #[arg(long)]
    id: Option<String>,
    /// The role in a service mesh, such as mesh-gateway [default: an ordinary service]
    #[arg(long)]
    kind: Option<String>,
    /// The address of the instance [default: the node's address]
    #[arg(long)]
    address: Option<String>,
    /// The port of the instance
    #[arg(long)]
    port: Option<u16>,
    /// The path of a Unix socket
    #[arg(long, value_name = "PATH")]
    socket: Option<String>,
    /// A tag; can be repeated
    #[arg(long)]
    tag: Vec<String>,
    /// A metadata key and its value; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    meta: Vec<(String, String)>,
    /// An additional address with a label, such as wan; can be repeated
    #[arg(long, value_name = "KEY=ADDRESS[:PORT]", value_parser = pair)]
    tagged_address: Vec<(String, String)>,
    /// Files with service definitions
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    http: HttpFlags,
}

/// Removes services by their id, or by the files that define them
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate services deregister -id=web-1\n  \
    quorate services deregister web.json")]
pub struct ServicesDeregisterArgs {
    /// The id of the service
    #[arg(long)]
    id: Option<String>,
    /// Files with service definitions
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    http: HttpFlags,
}

pub(super) fn pair(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.into(), value.into())),
        _ => Err("use KEY=VALUE"),
    }
}

pub async fn run(cx: &mut CliContext, services: ServicesCommand) -> anyhow::Result<ExitCode> {
    match services {
        ServicesCommand::Health(command) => Box::pin(health::run(cx, command)).await?,
        ServicesCommand::List(list) => {
            let client = list.http.agent_client(cx).await?;
            let (services, checks) = (client.own_services().await?, client.own_checks().await?);
            let checks: Vec<AgentCheck> = checks.into_values().collect();
            let head = ["Service", "ID", "Address", "Health", "Changes"].map(String::from).to_vec();
            let rows = services.values().map(|service| row(service, &checks));
            let data = Vec::from_iter(services.values().map(|service| described(service, &checks)));
            cx.print(&data, |out| write!(out, "{}", columns(&std::iter::once(head).chain(rows).collect::<Vec<_>>())))?;
        }
        ServicesCommand::Register(register) => {
            let client = register.http.agent_client(cx).await?;
            let definitions = match (&register.name, register.files.as_slice()) {
                (Some(name), []) => vec![register.definition(name)?],
                (None, []) => bail!("name a file, or give at least -name"),
                (Some(_), _) => bail!("give a file or flags, not both"),
                (None, files) => services_in(&cx.world, files).await?,
            };
            let (mut definitions, mut registered) = (definitions.into_iter().peekable(), Vec::new());
            while let Some(definition) = definitions.next() {
                match definitions.next_if(|next| next.connect.is_sidecar()) {
                    Some(sidecar) => client.register_with_sidecar(&definition, &sidecar).await?,
                    None => client.register_service(&definition).await?,
                }
                progress(cx, &format!("Registered service: {}", definition.name))?;
                registered.push(json!({ "ID": definition.own_id().to_string(), "Name": definition.name }));
            }
            cx.print(&json!({ "Registered": registered }), |_| Ok(()))?;
        }
        ServicesCommand::Deregister(deregister) => {
            let client = deregister.http.agent_client(cx).await?;
            let ids = match (deregister.id, deregister.files.as_slice()) {
                (Some(id), []) => vec![id],
                (None, []) => bail!("name a file, or give -id"),
                (Some(_), _) => bail!("give a file or -id, not both"),
                (None, files) => {
                    let definitions = services_in(&cx.world, files).await?;
                    // A sidecar ends with its service.
                    let services = definitions.iter().filter(|definition| !definition.connect.is_sidecar());
                    services.map(|definition| definition.own_id().to_string()).collect()
                }
            };
            for id in &ids {
                client.deregister_service(id).await?;
                progress(cx, &format!("Deregistered service: {id}"))?;
            }
            cx.print(&json!({ "Deregistered": ids }), |_| Ok(()))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints a step at once, because a later one can fail.
fn progress(cx: &mut CliContext, line: &str) -> std::io::Result<()> {
    if cx.is_json() { Ok(()) } else { writeln!(cx.out, "{line}") }
}

/// The health of an instance with these checks.
fn health_of(checks: &[&Check]) -> &'static str {
    let is = |status: &str| checks.iter().any(|check| check.status == status);
    match () {
        () if checks.iter().any(|check| check.kind == "maintenance") => "maintenance",
        () if is("critical") => "critical",
        () if is("warning") => "warning",
        () => "passing",
    }
}

/// The health of a service of this agent, and the changes of its least stable check.
fn condition(service: &Service, checks: &[AgentCheck]) -> (&'static str, Option<usize>) {
    // The checks of the node count for each of its services.
    let service_checks: Vec<&AgentCheck> = checks
        .iter()
        .filter(|service_checks| ["", &service.id].contains(&service_checks.check.service_id.as_str()))
        .collect();
    (
        health_of(&Vec::from_iter(service_checks.iter().map(|service_checks| &service_checks.check))),
        service_checks.iter().filter_map(|service_checks| service_checks.changes).max(),
    )
}

fn described(service: &Service, checks: &[AgentCheck]) -> Value {
    let (health, changes) = condition(service, checks);
    json!({
        "Service": service.service, "ID": service.id, "Address": service.address, "Port": service.port,
        "Tags": service.tags, "Health": health, "Changes": changes,
    })
}

fn row(service: &Service, checks: &[AgentCheck]) -> Vec<String> {
    let (health, changes) = condition(service, checks);
    let changes = match changes {
        Some(changes) if changes >= limits::FLAPS => format!("{changes}, flapping"),
        Some(changes) => changes.to_string(),
        None => "-".into(),
    };
    let port = if service.port == 0 { String::new() } else { format!(":{}", service.port) };
    vec![service.service.clone(), service.id.clone(), format!("{}{port}", service.address), health.into(), changes]
}

impl ServicesRegisterArgs {
    fn definition(&self, name: &str) -> anyhow::Result<ServiceDefinition> {
        let mut tagged_addresses = BTreeMap::new();
        for (key, at) in &self.tagged_address {
            // An IPv6 address has colons even without a port.
            let (address, port) = match at.rsplit_once(':') {
                Some((address, port)) if !address.contains(':') || address.ends_with(']') => {
                    let Ok(port) = port.parse() else { bail!("{at}: the port is not a number from 0 to 65535") };
                    (address.trim_matches(['[', ']']), port)
                }
                _ => (at.as_str(), 0),
            };
            tagged_addresses.insert(key.clone(), ServiceAddress { address: address.into(), port });
        }
        Ok(ServiceDefinition {
            id: self.id.clone().unwrap_or_default(),
            name: name.into(),
            kind: self.kind.clone().unwrap_or_default(),
            tags: self.tag.clone(),
            address: self.address.clone().unwrap_or_default(),
            tagged_addresses,
            meta: self.meta.iter().cloned().collect(),
            port: self.port.unwrap_or_default(),
            socket_path: self.socket.clone().unwrap_or_default(),
            ..ServiceDefinition::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_that_flaps_is_shown_so() {
        let service = |id: &str, port| Service { id: id.into(), service: "web".into(), port, ..Service::default() };
        let check = |service_id: &str, status: &str, changes| AgentCheck {
            check: Check { service_id: service_id.into(), status: status.into(), ..Check::default() },
            changes,
        };
        let checks = [
            check("", "warning", Some(1)),
            check("a", "critical", Some(limits::FLAPS)),
            check("b", "passing", Some(2)),
        ];
        assert_eq!(row(&service("a", 80), &checks), ["web", "a", ":80", "critical", "6, flapping"]);
        assert_eq!(row(&service("b", 0), &checks), ["web", "b", "", "warning", "2"]);
        assert_eq!(row(&service("c", 0), &[check("c", "passing", None)]), ["web", "c", "", "passing", "-"]);
        assert_eq!(row(&service("d", 0), &[])[3..], ["passing", "-"]);
    }
}
