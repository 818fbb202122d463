//! `quorate snapshot inspect`: shows the content of a backup.

use std::process::ExitCode;

use clap::Args;
use quorate_state::archive::{BackupReadPurpose, BackupSummary, DataKindSize};
use quorate_state::import::{DecodedBackup, ImportReport};
use serde::Serialize;
use uuid::Uuid;

use super::BackupFileArgs;
use crate::cli::context::CliContext;
use crate::cli::table::columns;

/// Shows the content of a backup
///
/// The command reads and verifies the whole file, as a restore does. No running agent is needed.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate snapshot inspect backup.snap\n  \
    quorate snapshot inspect -kvdetails -kvdepth=3 -kvfilter=web/ backup.snap\n  \
    quorate snapshot inspect -format=json backup.snap")]
pub struct SnapshotInspectArgs {
    /// Show the size of the keys
    #[arg(long)]
    kvdetails: bool,
    /// Group keys by this many path segments
    #[arg(long, value_name = "PARTS", default_value_t = 2, requires = "kvdetails")]
    kvdepth: usize,
    /// Only keys with this prefix
    #[arg(long, value_name = "PREFIX", default_value = "", hide_default_value = true, requires = "kvdetails")]
    kvfilter: String,
    #[command(flatten)]
    source: BackupFileArgs,
}

/// The output, with Consul's names where they exist.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct SnapshotInspection {
    meta: SnapshotMetaJson,
    stats: Vec<SizeByKind>,
    total_size: u64,
    /// `null` without -kvdetails, as in Consul.
    #[serde(rename = "StatsKV")]
    keys: Option<Vec<SizeByKind>>,
    #[serde(rename = "TotalSizeKV")]
    keys_size: u64,
    /// Only for a snapshot of Consul.
    #[serde(skip_serializing_if = "Option::is_none")]
    import: Option<ImportReport>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct SnapshotMetaJson {
    #[serde(rename = "ID")]
    id: String,
    size: u64,
    index: u64,
    term: u64,
    version: u64,
    cluster: Uuid,
    revision: u64,
    epoch: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct SizeByKind {
    name: String,
    sum: u64,
    count: u64,
}

pub async fn run(cx: &mut CliContext, inspect: SnapshotInspectArgs) -> anyhow::Result<ExitCode> {
    let summary = inspect.kvdetails.then(|| BackupSummary::with_keys(&inspect.kvfilter, inspect.kvdepth));
    let mut input = inspect.source.open(cx).await?;
    let inspection =
        to_inspection(input.check(cx, BackupReadPurpose::Inspect(summary.unwrap_or_default()), |_| Ok(())).await?);
    match cx.is_json() {
        // Three spaces, as in Consul.
        true => cx.write_json("   ", &inspection)?,
        false => write!(cx.out, "{}", pretty(&inspection))?,
    }
    Ok(ExitCode::SUCCESS)
}

fn to_inspection(DecodedBackup { archive, summary, report, .. }: DecodedBackup) -> SnapshotInspection {
    let (meta, quorate_meta) = (&archive.meta, &archive.meta.quorate);
    let (kinds, keys) = summary.into_shares();
    let size = |shares: &[DataKindSize]| shares.iter().map(|share| share.size).sum();
    SnapshotInspection {
        meta: SnapshotMetaJson {
            id: meta.id.clone(),
            size: meta.size,
            index: meta.index,
            term: meta.term,
            version: meta.version,
            cluster: quorate_meta.cluster,
            revision: quorate_meta.revision,
            epoch: quorate_meta.epoch,
        },
        import: report,
        total_size: size(&kinds),
        stats: kinds.into_iter().map(SizeByKind::from).collect(),
        keys_size: keys.as_deref().map_or(0, size),
        keys: keys.map(|keys| keys.into_iter().map(SizeByKind::from).collect()),
    }
}

impl From<DataKindSize> for SizeByKind {
    fn from(DataKindSize { name, count, size }: DataKindSize) -> SizeByKind {
        SizeByKind { name, sum: size, count }
    }
}

fn pretty(inspection: &SnapshotInspection) -> String {
    let SnapshotMetaJson { id, size, index, term, version, cluster, revision, epoch } = &inspection.meta;
    let line = |name: &str, value: &dyn ToString| vec![name.to_string(), value.to_string()];
    let mut text = columns(&[
        line("ID", id),
        line("Size", size),
        line("Index", index),
        line("Term", term),
        line("Version", version),
        line("Cluster", cluster),
        line("Revision", revision),
        line("Epoch", epoch),
    ]);
    text += &format!("\n{}", table("Type", &inspection.stats, inspection.total_size));
    if let Some(keys) = &inspection.keys {
        text += &format!("\n{}", table("Key Name", keys, inspection.keys_size));
    }
    text.extend(inspection.import.as_ref().map(|report| format!("\n{report}")));
    text
}

fn table(title: &str, kinds: &[SizeByKind], total: u64) -> String {
    let rule = || vec!["----".to_string(); 3];
    let row = |kind: &SizeByKind| vec![kind.name.clone(), kind.count.to_string(), human(kind.sum)];
    let mut rows = vec![vec![title.to_string(), "Count".into(), "Size".into()], rule()];
    rows.extend(kinds.iter().map(row));
    let count: u64 = kinds.iter().map(|kind| kind.count).sum();
    rows.extend([rule(), vec!["Total".into(), count.to_string(), human(total)]]);
    columns(&rows)
}

/// A size for people, such as `1.5KB`.
fn human(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["B", "KB", "MB", "GB"];
    let mut size = bytes as f64;
    let mut unit = 0;
    while size >= 1024.0 && unit + 1 < UNITS.len() {
        size /= 1024.0;
        unit += 1;
    }
    if unit == 0 { format!("{bytes}B") } else { format!("{size:.1}{}", UNITS[unit]) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_aligned_and_add_up() {
        let kind = |name: &str, count, sum| SizeByKind { name: name.into(), count, sum };
        let text = table("Type", &[kind("KVS", 120, 5_000_000), kind("Tombstone", 1, 900)], 5_000_900);
        assert_eq!(
            text,
            "Type       Count  Size\n----       ----   ----\nKVS        120    4.8MB\nTombstone  1      900B\n\
             ----       ----   ----\nTotal      121    4.8MB\n"
        );
    }
}
