//! `quorate status`: says on one screen whether the cluster is well.
//!
//! `fetch.rs` reads, `parts.rs` evaluates, and this file gives the verdict. What could not be read is unknown, and
//! never counts as well.

mod fetch;
mod parts;
#[cfg(test)]
mod tests;
pub(super) mod text;

use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::context::CliContext;
use super::http_flags::HttpFlags;
use crate::limits;
use parts::StatusSection;
use text::{HealthLevel, clean, clip};

/// The exit code if something is wrong, as in `quorate doctor`.
const UNHEALTHY: u8 = 2;

/// Shows on one screen whether the cluster is well
///
/// The first line is the verdict. The others show the leader, the servers with their lag in log entries, the hosts, the
/// failing services, the storage quota, the last scheduled backup, the next certificate to expire, and the problems.
/// Other datacenters and a rotation under way appear if there are any.
///
/// The command works without a leader. It needs operator:read, and the permission to read all nodes and services. A
/// part that it cannot read is shown as unknown.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate status\n  \
    quorate status -context=prod\n  \
    quorate status -format=json\n\n\
    Exits with 0 if everything is well, with 2 if something is wrong, and otherwise with 1 if a part is unknown.")]
pub struct StatusArgs {
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, status: StatusArgs) -> anyhow::Result<ExitCode> {
    let client = Box::pin(status.http.agent_client(cx)).await?;
    let readings = Box::pin(fetch::read_all(&client)).await?;
    let parts = parts::evaluate(&readings, cx.world.clock.wall());
    let datacenter = readings.members.as_ref().ok().and_then(|members| members.data.first()?.tags.get("dc"));
    let context = status.http.chosen(cx).await?.map(|chosen| chosen.name.as_str());
    let mut subject = datacenter.map_or("the cluster", String::as_str).to_owned();
    subject.extend(context.map(|name| format!(" (context {name})")));
    let (level, verdict) = verdict(&parts, &subject);

    let address = client.address().variable();
    let mut data =
        json!({ "Level": level, "Verdict": verdict, "Datacenter": datacenter, "Address": address, "Context": context });
    for (title, part) in &parts {
        data[*title] = serde_json::to_value(part)?;
    }
    let text = screen(&parts, (level, &verdict), cx.colours);
    cx.print(&data, |out| write!(out, "{text}"))?;
    Ok(match level {
        HealthLevel::Off | HealthLevel::Ok => ExitCode::SUCCESS,
        HealthLevel::Unknown => ExitCode::FAILURE,
        HealthLevel::Warning | HealthLevel::Error => UNHEALTHY.into(),
    })
}

fn verdict(parts: &[(&str, StatusSection)], subject: &str) -> (HealthLevel, String) {
    let worst = parts.iter().map(|(_, part)| part.level).fold(HealthLevel::Ok, HealthLevel::max);
    let titles = parts.iter().filter(|(_, part)| part.level == worst).map(|(title, _)| title.to_lowercase());
    let titles = Vec::from_iter(titles).join(", ");
    let verdict = match worst {
        HealthLevel::Off | HealthLevel::Ok => format!("Everything is well in {subject}."),
        HealthLevel::Unknown => format!("Cannot tell whether everything is well in {subject}. Unknown: {titles}."),
        HealthLevel::Warning => format!("Something needs attention in {subject}: {titles}."),
        HealthLevel::Error => format!("Something is broken in {subject}: {titles}."),
    };
    (worst, verdict)
}

fn screen(parts: &[(&str, StatusSection)], (level, verdict): (HealthLevel, &str), has_colours: bool) -> String {
    let mut lines = vec![level.paint(&clean(verdict), has_colours), String::new()];
    for (title, part) in parts.iter().filter(|(_, part)| !part.is_hidden) {
        let level = part.level.paint(&format!("{:<7}", part.level.name()), has_colours);
        lines.push(format!("{level}  {title:<12}  {}", clip(&part.summary, limits::STATUS_SUMMARY)));
        lines.extend(part.lines.iter().map(|line| format!("{:23}{}", "", clip(line, limits::STATUS_LINE))));
    }
    lines.join("\n") + "\n"
}
