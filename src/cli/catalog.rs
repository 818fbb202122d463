//! `quorate catalog …`: datacenters, nodes and services, in Consul's tables.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::context::CliContext;
use super::http_flags::HttpFlags;
use super::table::columns;
use crate::client::catalog::{CatalogService, Filter, Node, Service};

/// Lists the registered datacenters, nodes and services
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate catalog nodes\n  \
    quorate catalog nodes -service=web -detailed\n  \
    quorate catalog services -tags\n  \
    quorate catalog datacenters")]
pub enum CatalogSubcommand {
    /// Lists the datacenters
    Datacenters(CatalogDatacentersArgs),
    /// Lists nodes
    Nodes(CatalogNodesArgs),
    /// Lists the names of services
    Services(CatalogServicesArgs),
}

/// Lists the datacenters
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate catalog datacenters")]
pub struct CatalogDatacentersArgs {
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists nodes
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate catalog nodes\n  \
    quorate catalog nodes -service=web           nodes with an instance of this service\n  \
    quorate catalog nodes -node-meta=rack=7 -detailed")]
pub struct CatalogNodesArgs {
    /// Show full ids, tagged addresses and metadata
    #[arg(long)]
    detailed: bool,
    /// Only nodes for which this filter expression is true
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,
    /// Sort by estimated round-trip time from this node; `_agent` means the agent's own node
    #[arg(long, value_name = "NODE")]
    near: Option<String>,
    /// Only nodes with this metadata; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    node_meta: Vec<(String, String)>,
    /// Only nodes with an instance of this service
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists the names of services
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate catalog services\n  \
    quorate catalog services -tags\n  \
    quorate catalog services -node=web-1")]
pub struct CatalogServicesArgs {
    /// Only services on the node with this name or id
    #[arg(long)]
    node: Option<String>,
    /// Only services on nodes with this metadata; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    node_meta: Vec<(String, String)>,
    /// Show tags
    #[arg(long)]
    tags: bool,
    #[command(flatten)]
    http: HttpFlags,
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.into(), value.into())),
        _ => Err("use KEY=VALUE"),
    }
}

pub async fn run(cx: &mut CliContext, catalog: CatalogSubcommand) -> anyhow::Result<ExitCode> {
    match catalog {
        CatalogSubcommand::Datacenters(list) => {
            let names = list.http.client(cx).await?.catalog_datacenters(&list.http.read_options()).await?;
            cx.print(&names, |out| names.iter().try_for_each(|name| writeln!(out, "{name}")))?;
        }
        CatalogSubcommand::Nodes(list) => nodes(cx, list).await?,
        CatalogSubcommand::Services(list) => services(cx, list).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn nodes(cx: &mut CliContext, list: CatalogNodesArgs) -> anyhow::Result<()> {
    let (client, options) = (list.http.client(cx).await?, list.http.read_options());
    let filter = list.filter.iter().fold(on_nodes(&list.node_meta), |filter, text| filter.expression(text));
    let filter = list.near.iter().fold(filter, |filter, node| filter.near(node));
    let mut nodes = match &list.service {
        Some(name) => client.catalog_instances(name, &filter, &options).await?.data.into_iter().map(node_of).collect(),
        None => client.catalog_nodes(&filter, &options).await?.data,
    };
    // A node can have several instances.
    nodes.dedup_by(|a, b| a.node == b.node);
    if cx.is_json() {
        cx.print_json(&Vec::from_iter(nodes.iter().map(without_indexes)))?;
    }
    if nodes.is_empty() {
        writeln!(cx.err, "No matching nodes")?;
        return Ok(());
    }
    let mut head = vec!["Node", "ID", "Address", "DC"];
    if list.detailed {
        head.extend(["TaggedAddresses", "Meta"]);
    }
    let rows = nodes.iter().map(|node| cells(node, list.detailed));
    let head = head.into_iter().map(String::from).collect();
    write!(cx.text_out(), "{}", columns(&std::iter::once(head).chain(rows).collect::<Vec<_>>()))?;
    Ok(())
}

fn on_nodes(meta: &[(String, String)]) -> Filter {
    meta.iter().fold(Filter::default(), |filter, (key, value)| filter.node_meta(key, value))
}

fn node_of(instance: CatalogService) -> Node {
    let CatalogService { id, node, address, datacenter, tagged_addresses, node_meta: meta, .. } = instance;
    Node { id, node, address, datacenter, tagged_addresses, meta, ..Node::default() }
}

/// An instance does not tell the indexes of its node.
fn without_indexes(node: &Node) -> Value {
    let mut fields = json!(node);
    if let Some(fields) = fields.as_object_mut() {
        fields.retain(|name, _| name != "CreateIndex" && name != "ModifyIndex");
    }
    fields
}

fn cells(node: &Node, detailed: bool) -> Vec<String> {
    let id = if detailed { &node.id } else { node.id.split('-').next().unwrap_or_default() };
    let mut cells = vec![node.node.clone(), id.into(), node.address.clone(), node.datacenter.clone()];
    if detailed {
        let pairs = |map: &BTreeMap<String, String>| {
            map.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ")
        };
        cells.extend([pairs(&node.tagged_addresses), pairs(&node.meta)]);
    }
    cells
}

async fn services(cx: &mut CliContext, list: CatalogServicesArgs) -> anyhow::Result<()> {
    let (client, options) = (list.http.client(cx).await?, list.http.read_options());
    let mut services: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let filter = on_nodes(&list.node_meta);
    match &list.node {
        Some(name) => {
            let node = client.catalog_node(name, &filter, &options).await?.data;
            for Service { service, tags, .. } in node.into_iter().flat_map(|node| node.services.into_values()) {
                services.entry(service).or_default().extend(tags);
            }
        }
        None => {
            let all = client.catalog_services(&filter, &options).await?.data;
            services.extend(all.into_iter().map(|(name, tags)| (name, tags.into_iter().collect())));
        }
    }
    cx.print_json(&services)?;
    if services.is_empty() {
        writeln!(cx.err, "No matching services")?;
    }
    let width = services.keys().map(|name| name.chars().count()).max().unwrap_or(0) + BEFORE_TAGS;
    for (name, tags) in services {
        let tags = if list.tags { tags.into_iter().collect::<Vec<_>>().join(",") } else { String::new() };
        writeln!(cx.text_out(), "{}", format!("{name:width$}{tags}").trim_end())?;
    }
    Ok(())
}

/// Consul's space between the longest name and the tags.
const BEFORE_TAGS: usize = 6;
