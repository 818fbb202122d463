//! `quorate version`. Test harnesses read its JSON form before they start an agent.

use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::context::CliContext;

/// Prints the version
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate version\n  quorate version -format=json")]
pub struct VersionArgs {}

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The oldest and the newest protocol between nodes that this program supports.
const PROTOCOL: (u32, u32) = (1, 1);

pub fn run(cx: &mut CliContext, _: &VersionArgs) -> anyhow::Result<ExitCode> {
    // Only release builds set these variables.
    let revision = option_env!("QUORATE_REVISION").unwrap_or("");
    let date = option_env!("QUORATE_BUILD_DATE");
    let (min, max) = PROTOCOL;
    if cx.is_json() {
        let document = json!({
            "Version": VERSION,
            "Revision": revision,
            "Prerelease": env!("CARGO_PKG_VERSION_PRE"),
            // Programs parse this field, so it must be a valid time.
            "BuildDate": date.unwrap_or("1970-01-01T00:00:00Z"),
            "RPC": { "Default": max, "Min": min, "Max": max },
        });
        cx.print_json(&document)?;
        return Ok(ExitCode::SUCCESS);
    }
    writeln!(cx.out, "quorate v{VERSION}")?;
    if !revision.is_empty() {
        writeln!(cx.out, "Revision {revision}")?;
    }
    if let Some(date) = date {
        writeln!(cx.out, "Build Date {date}")?;
    }
    writeln!(cx.out, "Protocol {max} spoken by default, understands {min} to {max}")?;
    Ok(ExitCode::SUCCESS)
}
