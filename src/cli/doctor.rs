//! `quorate doctor`: the problems of all members, with their causes and cures.

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use clap::builder::PossibleValuesParser;
use hyper::{Method, StatusCode};

use super::context::CliContext;
use super::http_flags::HttpFlags;
use super::quota::names::add_prefixes;
use crate::client::http::{Http, Request};
use crate::world::{ProblemKind, Severity};
use quorate_api::api::duration::GoDuration;
use quorate_api::api::problem::{Diagnosis, Problem};

/// Problems of one kind that `quorate doctor` prints for people.
const DOCTOR_LINES: usize = 20;

/// The exit code if there are problems. 1 means that the command has failed.
const UNHEALTHY: u8 = 2;

/// Lists the problems and unsafe settings of all agents, and how to fix them
///
/// The agent queries every other agent of its datacenter directly, so the command works without a leader.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate doctor\n  \
    quorate doctor -local -token-file=recovery.token\n  \
    quorate doctor -format=json -ignore=unknown_token\n\n\
    Exits with 0 if there are no problems, with 2 if there are problems, and with 1 if the checks could not run.")]
pub struct DoctorArgs {
    /// Examine only this agent; needs agent:read instead of operator:read
    #[arg(long)]
    local: bool,
    /// Leave out the problems of this kind; can be repeated
    #[arg(long, value_name = "KIND", hide_possible_values = true)]
    #[arg(value_parser = PossibleValuesParser::new(ProblemKind::ALL.iter().map(|kind| kind.name())))]
    ignore: Vec<String>,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, doctor: DoctorArgs) -> anyhow::Result<ExitCode> {
    let client = doctor.http.agent_client(cx).await?;
    let mut diagnosis = fetch(&client, doctor.local).await?;
    diagnosis.problems.retain(|problem| !doctor.ignore.contains(&problem.kind));
    Box::pin(add_prefixes(&client, &mut diagnosis.problems)).await;
    diagnosis.problems.sort_by_cached_key(|problem| {
        (problem.transient, problem.severity != Severity::Error.name(), problem.kind.clone())
    });
    cx.print(&diagnosis, |out| print(out, &diagnosis))?;
    Ok(if count_lasting(&diagnosis) == 0 { ExitCode::SUCCESS } else { UNHEALTHY.into() })
}

fn count_lasting(diagnosis: &Diagnosis) -> usize {
    diagnosis.problems.iter().filter(|problem| !problem.transient).count() + diagnosis.omitted
}

pub(super) async fn fetch(http: &Http, local: bool) -> anyhow::Result<Diagnosis> {
    let path = if local { "/v1/agent/problems?stale" } else { "/v1/operator/problems?stale" };
    let reply = http.send(Request::new(Method::GET, path.into())).await?;
    match reply.status {
        StatusCode::OK => serde_json::from_slice(&reply.body).context("cannot read the response of the agent"),
        StatusCode::NOT_FOUND => bail!(
            "{} is no agent of quorate, or too old for this command: check the address, or upgrade it",
            http.address()
        ),
        _ => bail!(
            "{}\nIf the agent reaches no server that can check the token, run this on a server, or use -local with \
             acl.tokens.agent_recovery. The agent's log has its problems, too",
            reply.error(http.address())
        ),
    }
}

fn print(out: &mut dyn Write, diagnosis: &Diagnosis) -> io::Result<()> {
    // Other hosts have written these texts, and must not control the terminal.
    let mut line = |text: String| writeln!(out, "{}", text.replace(char::is_control, " "));
    for group in diagnosis.problems.chunk_by(|a, b| a.kind == b.kind && a.transient == b.transient) {
        let Problem { severity, summary, kind, cure, transient, .. } = &group[0];
        let label = if *transient { "NOTE".into() } else { severity.to_uppercase() };
        line(format!("{label}: {summary} [{kind}]"))?;
        for Problem { node, subject, cause, age_seconds, .. } in group.iter().take(DOCTOR_LINES) {
            let age = age_seconds.map(|age| format!(", for {}", GoDuration::from(Duration::from_secs(age))));
            line(format!("  on {node}{}: {subject}: {cause}", age.unwrap_or_default()))?;
        }
        if group.len() > DOCTOR_LINES {
            line(format!("  and {} more, which -format=json lists", group.len() - DOCTOR_LINES))?;
        }
        line(format!("  Cure: {cure}."))?;
        line(String::new())?;
    }
    let findings = match count_lasting(diagnosis) {
        0 => "no problems".into(),
        1 => "1 problem".into(),
        count => format!("{count} problems"),
    };
    line(format!(
        "Examined {} node{}, and found {findings}.",
        diagnosis.nodes,
        if diagnosis.nodes == 1 { "" } else { "s" }
    ))
}
