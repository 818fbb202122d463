//! `quorate operator raft recover`: shows what a stopped server has, and prepares it to continue without a majority.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::bail;
use clap::Args;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::api::duration::GoDuration;
use crate::cli::context::CliContext;
use crate::cli::table::columns;
use crate::world::real::owner::other_owner;
use crate::world::real::process::create_private_files;
use quorate_node::node::OfflineDataDirectory;

/// Recovers a cluster that has permanently lost its quorum (a majority of the servers)
#[derive(Args)]
#[command(
    after_help = "Stop all servers first. Without -keep, the command only shows this server's state and what may \
    be lost.\n\
    -keep writes raft/peers.json. Run the command with the same list on each listed server, then start the servers.\n\n\
    Examples:\n  \
    quorate operator raft recover -data-dir=/var/lib/quorate\n  \
    quorate operator raft recover -data-dir=/var/lib/quorate -keep=s1          s1 is the only survivor\n  \
    quorate operator raft recover -data-dir=/var/lib/quorate -keep=s1,s2,s3    the newest of three copies wins"
)]
pub struct RaftRecoverArgs {
    /// The data directory of the stopped server
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The servers to keep in the cluster, by name or id. Write NAME=IP:PORT for a server with a new address
    #[arg(long, value_name = "SERVER,...", value_delimiter = ',')]
    keep: Vec<String>,
}

/// Prepares to write into a data directory, of which `part` must belong to this user.
pub(super) fn require_owner(data_dir: &Path, part: &Path) -> anyhow::Result<()> {
    if let Some(owner) = other_owner(part) {
        bail!(
            "the data in {} belongs to user {owner}, who could not read what this command writes: run it as that user \
             (sudo -u '#{owner}' quorate ...)",
            data_dir.display()
        );
    }
    create_private_files();
    Ok(())
}

pub async fn run(cx: &mut CliContext, RaftRecoverArgs { data_dir, keep }: RaftRecoverArgs) -> anyhow::Result<()> {
    require_owner(&data_dir, &data_dir.join("raft"))?;
    writeln!(cx.err, "Reading {} ...", data_dir.display())?;
    let offline = OfflineDataDirectory::open(&cx.world, &data_dir).await?;
    report(cx.text_out(), &offline)?;
    if keep.is_empty() {
        writeln!(cx.text_out(), "Nothing was changed. To recover, add -keep with the servers that continue.")?;
        return cx.print_json(&document(&offline, None));
    }
    let servers = keep.iter().map(|text| resolve(&offline, text.trim())).collect::<anyhow::Result<_>>()?;
    let path = offline.write_peers(&cx.world, servers).await?;
    let next = if keep.len() == 1 { "Start this server" } else { "Do the same on each listed server, and start them" };
    writeln!(cx.text_out(), "Wrote {}. {next}. To cancel, remove the file before.", path.display())?;
    cx.print_json(&document(&offline, Some(path.as_path())))
}

/// The id and the address of an element of `-keep`.
fn resolve(offline: &OfflineDataDirectory, text: &str) -> anyhow::Result<(Uuid, String)> {
    let (name, address) = text.split_once('=').map_or((text, None), |(name, address)| (name, Some(address)));
    let id = Uuid::try_parse(name).ok();
    let matching =
        offline.survivor.members().filter(|(member_id, member)| member.name == name || Some(*member_id) == id);
    match (&matching.collect::<Vec<_>>()[..], id.zip(address)) {
        ([(id, member)], _) => Ok((*id, address.unwrap_or(&member.address).into())),
        ([], Some((id, address))) => Ok((id, address.into())),
        ([], None) => bail!("this data knows no server {name:?}: use a name of the table, or ID=IP:PORT"),
        _ => bail!("several servers have the name {name:?}: use the id"),
    }
}

/// The facts of `report` as JSON.
fn document(
    OfflineDataDirectory { id, survivor, records, is_copy, .. }: &OfflineDataDirectory,
    peers_file: Option<&Path>,
) -> Value {
    let (state, last) = (survivor.state(), survivor.last());
    let servers = Vec::from_iter(survivor.members().map(|(server, member)| {
        let index = if server == *id { Some(last.index) } else { records.committed(server) };
        json!({ "Node": member.name, "ID": server, "Address": member.address, "LastIndex": index })
    }));
    json!({
        "ID": id,
        "LastTerm": last.term,
        "LastIndex": last.index,
        "Index": state.revision(),
        "Keys": state.kv().len(),
        "Nodes": state.catalog().nodes().count(),
        "ServiceInstances": state.catalog().all_services().count(),
        "Sessions": state.sessions().len(),
        "HeldLocks": state.kv().holds().count(),
        "Servers": servers,
        "StoppedBecause": records.refused,
        "IsCopy": is_copy,
        "LockDelay": GoDuration::from(state.recovery_delay()),
        "PeersFile": peers_file.map(|path| path.display().to_string()),
    })
}

fn report(
    out: &mut dyn Write,
    OfflineDataDirectory { id, survivor, records, is_copy, .. }: &OfflineDataDirectory,
) -> io::Result<()> {
    let (state, last) = (survivor.state(), survivor.last());
    let facts = [
        ("Last entry", format!("term {}, raft index {}", last.term, last.index)),
        ("Index", state.revision().to_string()),
        ("Keys", state.kv().len().to_string()),
        ("Nodes", state.catalog().nodes().count().to_string()),
        ("Service instances", state.catalog().all_services().count().to_string()),
        ("Sessions", state.sessions().len().to_string()),
        ("Held locks", state.kv().holds().count().to_string()),
    ];
    writeln!(out, "{}", columns(&facts.map(|(name, value)| vec![name.into(), value])))?;

    let mut members: Vec<_> = survivor.members().collect();
    members.sort_by_key(|(_, member)| &member.name);
    let mut rows = vec![["Server", "ID", "Address", "Raft Index"].map(String::from).to_vec()];
    rows.extend(members.iter().map(|(server, member)| {
        let index = match records.committed(*server) {
            _ if server == id => format!("{} (this server)", last.index),
            Some(index) => format!("{index} or later"),
            None => "unknown".into(),
        };
        vec![member.name.clone(), server.to_string(), member.address.clone(), index]
    }));
    writeln!(out, "{}", columns(&rows))?;

    if let Some(reason) = &records.refused {
        writeln!(out, "This server has stopped itself: {reason}\n")?;
    }
    writeln!(out, "If the cluster continues with this data:")?;
    writeln!(out, "- Writes after raft index {} are lost, also changes of tokens and policies.", last.index)?;
    let known = members.iter().filter_map(|(server, _)| records.committed(*server)).max().unwrap_or(0);
    if known > last.index {
        writeln!(out, "  Another server had at least {} more entries.", known - last.index)?;
    }
    if *is_copy {
        writeln!(out, "  This directory is a copy, and lacks what was written since it was made.")?;
    }
    writeln!(out, "- All sessions end, and no lock is granted for {}.", GoDuration::from(state.recovery_delay()))?;
    writeln!(out, "- Indexes and fences continue far above the old ones.")?;
    writeln!(out, "- Servers that are not kept can return only with an empty data directory.\n")
}
