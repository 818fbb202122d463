//! Prints the results of a run.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde_json::{Map, Value, json};

use super::check::DurabilityVerdict;
use super::load::{LoadResults, short};
use super::{BenchPlan, TimeSpent};
use crate::cli::context::CliContext;

/// More lost keys would not help.
const MAX_LISTED: usize = 10;

/// The quantiles, with their names for people and for programs.
const QUANTILES: [(f64, &str, &str); 4] =
    [(0.5, "p50", "p50_us"), (0.99, "p99", "p99_us"), (0.999, "p99.9", "p999_us"), (1.0, "max", "max_us")];

pub fn measured(cx: &mut CliContext, plan: &BenchPlan, tally: &LoadResults, spent: &TimeSpent) -> anyhow::Result<()> {
    let seconds = spent.wall.as_secs_f64();
    let kinds = [("write", &tally.writes), ("read", &tally.reads)];
    let used = kinds.into_iter().filter(|(_, histogram)| !histogram.is_empty());
    let per_operation = |cpu: Duration| cpu.as_secs_f64() * 1e6 / tally.operations().max(1) as f64;
    if cx.is_json() {
        let mut document = json!({
            "address": plan.address.to_string(),
            "clients": plan.clients,
            "value_size": plan.value_size,
            "keys": plan.keys,
            "seed": plan.seed,
            "seconds": seconds,
        });
        for (name, histogram) in used {
            document[name] = stats(histogram, seconds);
        }
        document["errors"] = json!(tally.errors);
        document["cpu_us_per_operation"] = json!({
            "bench": per_operation(spent.own_cpu),
            "servers": spent.server_cpu.iter().map(|cpu| per_operation(*cpu)).collect::<Vec<_>>(),
        });
        return cx.print_json(&document);
    }
    let out = cx.text_out();
    let (clients, keys, size) = (plan.clients, plan.keys, plan.value_size);
    writeln!(out, "{}: {clients} clients, {keys} keys, {size}-byte values, {seconds:.1} s\n", plan.address)?;
    writeln!(out, "{:8}{:>12}{:>12}{:>12}{:>12}{:>12}", "", "rate/s", "p50", "p99", "p99.9", "max")?;
    for (name, histogram) in used {
        write!(out, "{name:8}{:>12.0}", histogram.len() as f64 / seconds)?;
        for (quantile, ..) in QUANTILES {
            write!(out, "{:>12}", short(Duration::from_nanos(histogram.value_at_quantile(quantile))))?;
        }
        writeln!(out)?;
    }
    write!(out, "\nCPU per operation: bench {:.1} µs", per_operation(spent.own_cpu))?;
    for cpu in &spent.server_cpu {
        write!(out, ", server {:.1} µs", per_operation(*cpu))?;
    }
    writeln!(out)?;
    if tally.errors.is_empty() {
        return Ok(writeln!(out, "Errors: none")?);
    }
    writeln!(out, "Errors:")?;
    Ok(tally.errors.iter().try_for_each(|(kind, count)| writeln!(out, "{count:>12}  {kind}"))?)
}

fn stats(histogram: &Histogram<u64>, seconds: f64) -> Value {
    let mut stats = Map::new();
    stats.insert("count".into(), histogram.len().into());
    stats.insert("rate".into(), (histogram.len() as f64 / seconds).into());
    for (quantile, _, name) in QUANTILES {
        stats.insert(name.into(), (histogram.value_at_quantile(quantile) as f64 / 1e3).into());
    }
    stats.into()
}

pub fn verdict(cx: &mut CliContext, plan: &BenchPlan, verdict: &DurabilityVerdict) -> anyhow::Result<()> {
    let DurabilityVerdict { acknowledged, unknown, keys, lost } = verdict;
    if cx.is_json() {
        let document = json!({
            "address": plan.address.to_string(),
            "seed": plan.seed,
            "acknowledged": acknowledged,
            "unknown": unknown,
            "keys": keys,
            "lost": lost.len(),
            "examples": lost.iter().take(MAX_LISTED).collect::<Vec<_>>(),
        });
        return cx.print_json(&document);
    }
    let out = cx.text_out();
    writeln!(out, "{}: acknowledged {acknowledged}, lost {}", plan.address, lost.len())?;
    writeln!(out, "{keys} keys read back, {unknown} writes of unknown outcome, which may be there or not")?;
    lost.iter().take(MAX_LISTED).try_for_each(|sentence| writeln!(out, "  {sentence}"))?;
    if lost.len() > MAX_LISTED {
        writeln!(out, "  and {} more", lost.len() - MAX_LISTED)?;
    }
    Ok(())
}
