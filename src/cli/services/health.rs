//! `quorate services health`: the instances of the whole datacenter, the failing ones first.

use std::io::{self, Write};

use anyhow::ensure;
use clap::Args;
use futures_util::future::try_join_all;
use serde::{Serialize, Serializer};
use serde_json::json;

use super::health_of;
use crate::api::catalog::{Check, ServiceEntry};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::status::text::{HealthLevel, aligned, clean, clip, counted};
use crate::client::address::Address;
use crate::client::catalog::Filter;
use crate::client::http::Http;
use crate::client::kv::ReadOptions;

/// Connections on which `quorate services health` reads the services.
const HEALTH_READS: usize = 8;
/// Characters of a name or of a check's output that `quorate services health` prints for people.
const HEALTH_TEXT: usize = 400;

/// The statuses in the order of the list.
const STATUSES: [(&str, HealthLevel); 4] = [
    ("critical", HealthLevel::Error),
    ("warning", HealthLevel::Warning),
    ("maintenance", HealthLevel::Warning),
    ("passing", HealthLevel::Ok),
];

/// Lists the instances on all hosts, the failing ones first
///
/// Below a failing instance are its failing checks with the beginning of their output, including the checks of its
/// host. -format=json has the whole output.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate services health\n  \
    quorate services health web\n  \
    quorate services health -stale web    works without a leader")]
pub struct ServicesHealthArgs {
    /// The name of a service [default: all services]
    name: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct InstanceHealthRow {
    status: &'static str,
    service: String,
    #[serde(rename = "ID")]
    id: String,
    node: String,
    address: String,
    port: u16,
    #[serde(serialize_with = "without_definitions")]
    checks: Vec<Check>,
}

/// The definition of an external check can have passwords in its URL and its headers, and the text does not show it.
fn without_definitions<S: Serializer>(checks: &[Check], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(checks.iter().map(|check| {
        let mut fields = json!(check);
        if let Some(fields) = fields.as_object_mut() {
            fields.retain(|name, _| name != "Definition");
        }
        fields
    }))
}

impl InstanceHealthRow {
    fn of(ServiceEntry { node, service, checks }: ServiceEntry) -> InstanceHealthRow {
        InstanceHealthRow {
            status: health_of(&Vec::from_iter(&checks)),
            service: service.service,
            id: service.id,
            node: node.node,
            address: if service.address.is_empty() { node.address } else { service.address },
            port: service.port,
            checks,
        }
    }

    /// Its position in `STATUSES`.
    fn rank(&self) -> usize {
        STATUSES.iter().position(|(status, _)| *status == self.status).unwrap_or(0)
    }

    fn row(&self) -> [String; 5] {
        let address = match self.port {
            0 => self.address.clone(),
            port => Address::open(self.address.as_str(), port).to_string(),
        };
        let cells = [self.status, self.service.as_str(), self.id.as_str(), self.node.as_str(), address.as_str()];
        cells.map(|cell| clip(cell, HEALTH_TEXT))
    }
}

pub async fn run(cx: &mut CliContext, health: ServicesHealthArgs) -> anyhow::Result<()> {
    // Only a client without a token warns that results may be hidden.
    let token = health.http.token(cx).await?.filter(|token| !token.is_empty());
    let (client, options) = (health.http.client_with(cx, token.as_deref()).await?, health.http.read_options());
    let names = match &health.name {
        Some(name) => vec![name.clone()],
        None => Vec::from_iter(client.catalog_services(&Filter::default(), &options).await?.data.into_keys()),
    };
    let shares = names.chunks(names.len().div_ceil(HEALTH_READS).max(1));
    let lists = try_join_all(shares.map(|names| Box::pin(read(client.another(), names, &options)))).await?;
    if health.http.stale && lists.iter().any(|(_, has_leader)| !*has_leader) {
        writeln!(cx.err, "Warning: the server has no leader, so the health may be out of date")?;
    }
    let mut instances = Vec::from_iter(lists.into_iter().flat_map(|(instances, _)| instances));
    if let Some(name) = &health.name {
        ensure!(!instances.is_empty(), "found no instance of {name:?}: see the names with quorate catalog services");
    }
    instances.sort_by(|a, b| (a.rank(), &a.service, &a.node, &a.id).cmp(&(b.rank(), &b.service, &b.node, &b.id)));
    // Names that differ only in case have the same instances.
    instances.dedup_by(|a, b| a.node == b.node && a.id == b.id);
    let has_colours = cx.colours;
    cx.print(&instances, |out| print(out, &instances, has_colours))
}

/// Reads these services one after the other, on one connection. Also returns whether the server always knew a leader.
async fn read(
    client: Http,
    names: &[String],
    options: &ReadOptions,
) -> crate::error::Result<(Vec<InstanceHealthRow>, bool)> {
    let (mut instances, mut has_leader) = (Vec::new(), true);
    for name in names {
        let response = client.health_instances(name, &Filter::default(), options).await?;
        has_leader &= response.known_leader;
        instances.extend(response.data.into_iter().map(InstanceHealthRow::of));
    }
    Ok((instances, has_leader))
}

fn print(out: &mut dyn Write, instances: &[InstanceHealthRow], has_colours: bool) -> io::Result<()> {
    let head = ["Health", "Service", "ID", "Node", "Address"].map(String::from);
    let lines = aligned(&Vec::from_iter(std::iter::once(head).chain(instances.iter().map(InstanceHealthRow::row))));
    writeln!(out, "{}", lines[0])?;
    for (instance, line) in instances.iter().zip(&lines[1..]) {
        let (status, rest) = line.split_at(instance.status.len());
        writeln!(out, "{}{rest}", STATUSES[instance.rank()].1.paint(status, has_colours))?;
        for check in instance.checks.iter().filter(|check| check.status != "passing") {
            // Maintenance has its reason in the notes.
            let texts = [check.output.trim(), check.notes.trim()];
            let output = texts.into_iter().find(|text| !text.is_empty()).unwrap_or("no output");
            writeln!(out, "  {}: {}", clean(&check.name), clip(output, HEALTH_TEXT))?;
        }
    }
    let failing = instances.iter().filter(|instance| instance.status != "passing").count();
    writeln!(out, "\n{}, {failing} failing", counted(instances.len(), "instance"))
}
