//! `quorate members`: the members of the cluster.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use regex::Regex;

use super::context::CliContext;
use super::http_flags::HttpFlags;
use super::table::columns;
use crate::api::agent::{Member, STATUS};

/// Lists the servers and client agents of the cluster
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate members\n  \
    quorate members -status=failed      exits with 2 if no member matches\n  \
    quorate members -status='left|failed'\n  \
    quorate members -filter='Tags.role == consul'\n  \
    quorate members -detailed")]
pub struct MembersArgs {
    /// Show all tags
    #[arg(long)]
    detailed: bool,
    /// Only members for which this filter expression is true
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,
    /// Only members whose status matches this regular expression: alive, failed, left, leaving or none
    #[arg(long, value_name = "PATTERN")]
    status: Option<Regex>,
    /// Only members of this Consul network segment; quorate has a single segment
    #[arg(long, value_name = "NAME", hide = true)]
    segment: Option<String>,
    /// List the servers of all datacenters
    #[arg(long)]
    wan: bool,
    #[command(flatten)]
    http: HttpFlags,
}

/// Consul's exit code if no member matches.
const NONE_FOUND: u8 = 2;

pub async fn run(cx: &mut CliContext, command: MembersArgs) -> anyhow::Result<ExitCode> {
    if !matches!(command.segment.as_deref(), None | Some("" | "_all")) {
        bail!("-segment: there are no network segments; leave it out to list all members");
    }
    let client = command.http.agent_client(cx).await?;
    let mut members = client.members(command.wan, command.filter.as_deref()).await?;
    members.retain(|member| command.status.as_ref().is_none_or(|wanted| wanted.is_match(status(member))));
    // Servers come first.
    members.sort_by(|a, b| (segment(a), &a.name).cmp(&(segment(b), &b.name)));
    cx.print_json(&members)?;
    if members.is_empty() {
        return Ok(ExitCode::from(NONE_FOUND));
    }
    let rows = if command.detailed { detailed(&members) } else { standard(&members) };
    write!(cx.text_out(), "{}", columns(&rows))?;
    Ok(ExitCode::SUCCESS)
}

fn status(member: &Member) -> &'static str {
    STATUS.get(usize::from(member.status)).copied().unwrap_or(STATUS[0])
}

/// Consul shows servers as members of all segments.
fn segment(member: &Member) -> &'static str {
    if member.tags.get("role").is_some_and(|role| role == "consul") { "<all>" } else { "<default>" }
}

fn address(member: &Member) -> String {
    std::net::SocketAddr::new(member.addr, member.port).to_string()
}

fn cells<const N: usize>(cells: [&str; N]) -> Vec<String> {
    cells.map(String::from).to_vec()
}

fn standard(members: &[Member]) -> Vec<Vec<String>> {
    let head = cells(["Node", "Address", "Status", "Type", "Build", "Protocol", "DC", "Partition", "Segment"]);
    let row = |member: &Member| {
        let tag = |name: &str| member.tags.get(name).map_or("", String::as_str);
        let kind = if tag("role") == "consul" { "server" } else { "client" };
        let build = tag("build").split(':').next().filter(|version| !version.is_empty()).unwrap_or("unknown");
        let address = address(member);
        cells([&member.name, &address, status(member), kind, build, tag("vsn"), tag("dc"), "default", segment(member)])
    };
    std::iter::once(head).chain(members.iter().map(row)).collect()
}

fn detailed(members: &[Member]) -> Vec<Vec<String>> {
    let row = |member: &Member| {
        let mut tags = member.tags.clone();
        tags.extend([("ap".into(), "default".into()), ("segment".into(), segment(member).into())]);
        let tags: Vec<String> = tags.iter().map(|(name, value)| format!("{name}={value}")).collect();
        cells([&member.name, &address(member), status(member), &tags.join(",")])
    };
    std::iter::once(cells(["Node", "Address", "Status", "Tags"])).chain(members.iter().map(row)).collect()
}
