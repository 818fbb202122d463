//! `quorate operator usage instances`: the number of services, instances and nodes.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Args, Subcommand};

use crate::api::operator::{Counts, Usage as UsageReport};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;

/// Counts services and nodes
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  quorate operator usage instances")]
pub enum UsageCommand {
    /// Counts services, their instances, and nodes
    Instances(UsageInstancesArgs),
}

/// Counts services, their instances, and nodes
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate operator usage instances\n  \
    quorate operator usage instances -billable")]
pub struct UsageInstancesArgs {
    /// Only instances outside a service mesh
    #[arg(long, conflicts_with = "connect")]
    billable: bool,
    /// Only instances in a service mesh
    #[arg(long)]
    connect: bool,
    /// Count all datacenters
    #[arg(long)]
    all_datacenters: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, usage: UsageCommand) -> anyhow::Result<ExitCode> {
    let UsageCommand::Instances(args) = usage;
    let http = args.http.client(cx).await?;
    let mut report = http.usage().await?;
    if args.all_datacenters {
        for name in http.catalog_datacenters(&args.http.read_options()).await? {
            if !report.usage.contains_key(&name) {
                let remote = http.another().in_datacenter(Some(name.clone())).usage().await;
                let cause = || format!("cannot count {name}; use -datacenter to count each of the others");
                report.usage.extend(remote.with_context(cause)?.usage);
            }
        }
    }
    cx.print_json(&report)?;
    if !args.connect {
        write!(cx.text_out(), "{}", billable(&report))?;
    }
    if !args.connect && !args.billable {
        write!(cx.text_out(), "\n\n")?;
    }
    if !args.billable {
        write!(cx.text_out(), "{}", connect(&report))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn billable(usage: &UsageReport) -> String {
    let sum = |count: fn(&Counts) -> usize| usage.usage.values().map(count).sum::<usize>();
    let instances = sum(|counts| counts.billable_service_instances);
    let mut text = format!("Billable Service Instances Total: {instances}\n");
    for (datacenter, counts) in &usage.usage {
        text += &format!("{datacenter} Billable Service Instances: {}\n", counts.billable_service_instances);
    }
    let services = sum(|counts| counts.services);
    text += "\nBillable Services\n";
    text += &table(&[("Services".into(), "Service instances".into()), (services.to_string(), instances.to_string())]);
    text += "\n\nNodes\n";
    let nodes = usage.usage.iter().map(|(datacenter, counts)| (datacenter.clone(), counts.nodes.to_string()));
    let total = [(String::new(), String::new()), ("Total".into(), sum(|counts| counts.nodes).to_string())];
    let head = ("Datacenter".to_string(), "Count".to_string());
    text + &table(&std::iter::once(head).chain(nodes).chain(total).collect::<Vec<_>>())
}

fn connect(usage: &UsageReport) -> String {
    let mut totals = BTreeMap::<&str, usize>::new();
    for (kind, count) in usage.usage.values().flat_map(|counts| &counts.connect_service_instances) {
        *totals.entry(kind).or_default() += count;
    }
    let mut rows = vec![("Type".to_string(), "Service instances".to_string())];
    rows.extend(totals.iter().map(|(kind, count)| (kind.to_string(), count.to_string())));
    format!("Connect Services\n{}", table(&rows))
}

/// Consul's space between the two columns.
const BETWEEN: usize = 6;

fn table(rows: &[(String, String)]) -> String {
    let width = rows.iter().map(|(first, _)| first.len()).max().unwrap_or_default() + BETWEEN;
    rows.iter().map(|(first, second)| format!("{}\n", format!("{first:width$}{second}").trim_end())).collect()
}
