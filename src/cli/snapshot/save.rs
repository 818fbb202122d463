//! `quorate snapshot save`: writes a backup next to the file, checks it, and then renames it.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, ValueEnum};
use quorate_agent::backup::writing::{BackupEncryptor, EncryptionReceipt};
use quorate_agent::config::recipients::Recipients;
use quorate_state::archive::{BackupMeta, BackupReadPurpose};
use serde_json::json;

use super::BackupInput;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::http::Http;
use crate::client::snapshot::Download;
use crate::limits;
use crate::world::{FileType, OpenMode};

/// Saves a backup to a file
///
/// The backup is written to FILE.unverified-ID, read back and verified, and only then renamed to FILE. A corrupt backup
/// therefore never replaces an existing backup.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate snapshot save backup.snap\n  \
    quorate snapshot save -append-filename=version,dc backup.snap    to backup-VERSION-DC.snap\n  \
    quorate snapshot save -recipient=age1... backup.snap.age         encrypted\n  \
    quorate snapshot save -stale backup.snap                         works even without a leader")]
pub struct SnapshotSaveArgs {
    /// Add these details to the file name, before the extension
    #[arg(long, value_name = "FACTS", value_delimiter = ',')]
    append_filename: Vec<NamePart>,
    /// Encrypt the backup for this public key from age-keygen; can be repeated
    #[arg(long, value_name = "KEY")]
    recipient: Vec<String>,
    /// Do not encrypt the backup, although the servers encrypt theirs or FILE ends in .age
    #[arg(long, conflicts_with = "recipient")]
    plain: bool,
    /// The file for the backup
    file: PathBuf,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum NamePart {
    /// The version of the agent
    Version,
    /// The datacenter of the backup
    Dc,
}

pub async fn run(cx: &mut CliContext, save: SnapshotSaveArgs) -> anyhow::Result<ExitCode> {
    let recipients = (!save.recipient.is_empty()).then(|| Recipients::parse(&save.recipient));
    let recipients = recipients.transpose().context("-recipient")?;
    let check_plain = |is_expected: bool, reason: &str| {
        let cure = "Nothing was saved: encrypt the backup with -recipient, or pass -plain";
        ensure!(!is_expected || recipients.is_some() || save.plain, "{reason}. {cure}");
        Ok(())
    };
    check_plain(save.file.extension().is_some_and(|ending| ending == "age"), "the name ends in .age")?;
    let client = save.http.client(cx).await?;
    let path = destination(&save, &client).await?;
    check_replaceable(cx, &path).await?;
    let download = client.snapshot_download(save.http.stale, save.http.datacenter.as_deref());
    let download = super::waiting(cx, "The server measures the backup", None, download).await??;
    check_plain(download.needs_encryption(), "the servers encrypt their backups, and this one has the same secrets")?;
    let meta = Box::pin(write_backup(cx, &path, download, recipients.as_ref())).await?;
    if meta.size > limits::MAX_ARCHIVE {
        let (size, max) = (meta.size, limits::MAX_ARCHIVE);
        writeln!(cx.err, "Warning: the data takes {size} bytes, and a restore accepts {max}. Delete data.")?;
    }
    let saved = json!({ "File": path.display().to_string(), "ID": meta.id, "Index": meta.index, "Term": meta.term });
    cx.print(&saved, |out| writeln!(out, "Saved and verified snapshot to index {}", meta.index))?;
    Ok(ExitCode::SUCCESS)
}

/// The path of the file.
async fn destination(save: &SnapshotSaveArgs, client: &Http) -> anyhow::Result<PathBuf> {
    if save.file.file_name().is_none() {
        bail!("{} is not a file name", save.file.display());
    }
    if save.append_filename.is_empty() {
        return Ok(save.file.clone());
    }
    let agent_info = client.facts().await?;
    let text_of = |part: &NamePart| match part {
        NamePart::Version => agent_info.version.clone(),
        NamePart::Dc => {
            save.http.datacenter.clone().filter(|named| !named.is_empty()).unwrap_or(agent_info.datacenter.clone())
        }
    };
    Ok(extended(&save.file, &save.append_filename.iter().map(text_of).collect::<Vec<_>>()))
}

/// Refuses a path that is a pipe or a device. The final rename would replace it, and not write to it.
async fn check_replaceable(cx: &CliContext, path: &Path) -> anyhow::Result<()> {
    let disk = &cx.world.disk;
    let is_other = async |path: &Path| disk.file_type(path).await.is_ok_and(|file_type| file_type == FileType::Other);
    // `/dev/stdout` is a link, too, and can lead to a file. A link to a pipe without a name has no canonical path.
    let leads_to_file = path.parent() != Some(Path::new("/dev"))
        && match disk.canonicalize(path).await {
            Ok(target) => !is_other(&target).await,
            Err(_) => disk.read_link(path).await.is_ok() && !path.starts_with("/dev"),
        };
    if is_other(path).await && !leads_to_file {
        bail!("{} is a pipe or a device, and a backup is read back to verify it: name a file", path.display());
    }
    Ok(())
}

/// `a/b.snap` with `1` and `2` becomes `a/b-1-2.snap`.
fn extended(path: &Path, parts: &[String]) -> PathBuf {
    let mut name = path.file_stem().unwrap_or_default().to_os_string();
    for part in parts {
        name.push("-");
        name.push(part);
    }
    if let Some(ending) = path.extension() {
        name.push(".");
        name.push(ending);
    }
    path.with_file_name(name)
}

/// Writes a backup, checks it, and renames it.
async fn write_backup(
    cx: &CliContext,
    path: &Path,
    download: Download,
    recipients: Option<&Recipients>,
) -> anyhow::Result<BackupMeta> {
    let disk = &cx.world.disk;
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let prefix = format!("{}.unverified", path.file_name().unwrap_or_default().to_string_lossy());
    // Remove the temporary files that killed commands have left. A command that still runs then fails. Each name is
    // random, so no command can mistake another one's file for its own.
    for name in disk.list(dir).await.unwrap_or_default().iter().filter(|name| is_temporary(name, &prefix)) {
        let _ = disk.remove(&dir.join(name)).await;
    }
    let unverified = dir.join(format!("{prefix}-{:016x}", cx.world.entropy.u64()));
    let writing = async {
        let receipt = write(cx, &unverified, download, recipients).await?;
        let meta = read_back(cx, &unverified, receipt).await?;
        let renaming = async {
            disk.rename(&unverified, path).await?;
            disk.sync_dir(dir).await
        };
        renaming.await.with_context(|| format!("cannot rename {} to {}", unverified.display(), path.display()))?;
        Ok(meta)
    };
    let written = writing.await;
    if written.is_err() {
        // The file may not exist.
        let _ = disk.remove(&unverified).await;
    }
    written
}

/// A file that an interrupted save has left can also have no number in its name.
fn is_temporary(name: &str, prefix: &str) -> bool {
    let is_number = |text: &str| text.len() == 16 && u64::from_str_radix(text, 16).is_ok();
    name.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.strip_prefix('-').is_some_and(is_number))
}

/// Verifies the file that was written. An encrypted one cannot be decrypted here, so it is compared with its receipt.
async fn read_back(cx: &CliContext, path: &Path, receipt: Option<EncryptionReceipt>) -> anyhow::Result<BackupMeta> {
    let Some(receipt) = receipt else {
        return Ok(BackupInput::open(cx, path, None)
            .await?
            .check(cx, BackupReadPurpose::Verify, |_| Ok(()))
            .await?
            .archive
            .meta);
    };
    let matches =
        super::waiting(cx, "Checking", Some(receipt.meta.size), receipt.matches(&cx.world, path, || {})).await?;
    if !matches.with_context(|| format!("cannot read {}", path.display()))? {
        bail!("{} was damaged when read back: check the disk", path.display());
    }
    Ok(receipt.meta)
}

/// Writes a new file. Only an encrypted one has a receipt.
async fn write(
    cx: &CliContext,
    path: &Path,
    mut download: Download,
    recipients: Option<&Recipients>,
) -> anyhow::Result<Option<EncryptionReceipt>> {
    let mut encryption = recipients.map(|recipients| BackupEncryptor::new(&cx.world, recipients)).transpose()?;
    let unwritten = || format!("cannot write {}", path.display());
    let file = cx.world.disk.open(path, OpenMode::Create).await.with_context(unwritten)?;
    let (bar, mut size) = (super::progress(cx, "Saving", download.size())?, 0);
    while let Some(piece) = download.next().await? {
        bar.inc(piece.len() as u64);
        let bytes = match &mut encryption {
            Some(encryption) => encryption.encrypt(piece).await?,
            None => piece.to_vec(),
        };
        let len = bytes.len() as u64;
        file.write_at(size, bytes).await.with_context(unwritten)?;
        size += len;
    }
    let mut receipt = None;
    if let Some(encryption) = encryption {
        let (last, of_file) = encryption.finish().await?;
        file.write_at(size, last).await.with_context(unwritten)?;
        receipt = Some(of_file);
    }
    file.sync().await.with_context(unwritten)?;
    Ok(receipt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_stand_before_the_ending_of_a_name() {
        let parts = ["1.2.3".to_string(), "dc1".to_string()];
        for (path, extended_path) in [
            ("backup.snap", "backup-1.2.3-dc1.snap"),
            ("/a.b/backup", "/a.b/backup-1.2.3-dc1"),
            ("a/b.c.snap", "a/b.c-1.2.3-dc1.snap"),
        ] {
            assert_eq!(extended(Path::new(path), &parts), Path::new(extended_path));
        }
    }
}
