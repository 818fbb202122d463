//! Evaluates each part of the cluster from what was read. A part that was not read completely is never `ok`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use indicatif::HumanBytes;
use serde::Serialize;
use serde_json::{Value, json};

use super::fetch::{FailingService, InstanceCounts, StatusReading, StatusReadings, reason};
use super::text::{HealthLevel, aligned, clip, counted, span};
use crate::api::agent::{Member, STATUS};
use crate::api::autopilot::{Health, ServerHealth};
use crate::api::datacenter::Federation;
use crate::api::phrase::NO_LEADER;
use crate::api::problem::{CertificateExpiry, Diagnosis, Problem};
use crate::api::time::unix_millis;
use crate::error::Error;
use crate::limits;
use crate::world::{ProblemKind, Severity, WallTime};

/// The servers that `quorate status` lists, and its rows of each other list. Then it has at most 23 lines.
const STATUS_SERVERS: usize = 5;
const STATUS_ROWS: usize = 3;
/// `quorate status` warns from this use of the storage quota on, as the servers do.
const STATUS_QUOTA_PERCENT: u64 = 80;
/// `quorate status` warns if the last backup is older than this and than two intervals.
const STATUS_BACKUP_AGE: Duration = Duration::from_secs(5 * 60);

/// Its texts are not yet safe for a terminal.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct StatusSection {
    pub level: HealthLevel,
    pub summary: String,
    /// The few lines below the summary.
    #[serde(skip)]
    pub lines: Vec<String>,
    /// Whether the screen leaves it out, because most clusters have nothing to say here.
    #[serde(skip)]
    pub is_hidden: bool,
    /// An object with the further fields of the JSON.
    #[serde(flatten)]
    details: Value,
}

impl StatusSection {
    fn new(level: HealthLevel, summary: String, details: Value) -> StatusSection {
        StatusSection { level, summary, lines: Vec::new(), is_hidden: false, details }
    }

    fn hidden(summary: &str) -> StatusSection {
        StatusSection { is_hidden: true, ..StatusSection::new(HealthLevel::Off, summary.into(), json!({})) }
    }

    fn unknown(error: &Error) -> StatusSection {
        StatusSection::new(HealthLevel::Unknown, reason(error), json!({}))
    }

    fn with_lines(self, lines: impl IntoIterator<Item = String>) -> StatusSection {
        StatusSection { lines: Vec::from_iter(lines), ..self }
    }

    /// Adds a reason why the data may be incomplete to the summary. The level is then at least `Unknown`.
    fn doubted(self, doubt: Option<&str>) -> StatusSection {
        let Some(doubt) = doubt else { return self };
        StatusSection {
            level: self.level.max(HealthLevel::Unknown),
            summary: format!("{}; {doubt}", self.summary),
            ..self
        }
    }
}

/// All parts with their titles, in the order of the screen.
pub fn evaluate(read: &StatusReadings, now: WallTime) -> Vec<(&'static str, StatusSection)> {
    let [last_backup, next_expiry, running_rotation, open_problems] = match &read.diagnosis {
        Ok(StatusReading { data, .. }) => [backup(data, now), certificates(data, now), rotation(data), problems(data)],
        Err(error) => [error; 4].map(StatusSection::unknown),
    };
    vec![
        ("Leader", leader(read)),
        ("Servers", servers(read)),
        ("Hosts", hosts(read)),
        ("Services", services(read)),
        ("Datacenters", datacenters(read)),
        ("Quota", quota(read)),
        ("Backup", last_backup),
        ("Certificates", next_expiry),
        ("Rotation", running_rotation),
        ("Problems", open_problems),
    ]
}

fn name(text: &str) -> String {
    clip(text, limits::STATUS_NAME)
}

/// The first few of a list.
fn names(all: &[&str]) -> String {
    let more = if all.len() > STATUS_ROWS { ", …" } else { "" };
    Vec::from_iter(all.iter().take(STATUS_ROWS).copied().map(name)).join(", ") + more
}

fn life(member: &Member) -> &'static str {
    STATUS.get(usize::from(member.status)).copied().unwrap_or(STATUS[0])
}

/// The address of a server's port for other servers.
fn server_address(member: &Member) -> Option<String> {
    Some(SocketAddr::new(member.addr, member.tags.get("port")?.parse().ok()?).to_string())
}

/// quorate's own version follows the version of Consul that it is compatible with.
fn version(reported: &str) -> String {
    reported.split_once("+quorate.").map_or(reported, |(_, release)| release).trim_end_matches(':').into()
}

fn leader(read: &StatusReadings) -> StatusSection {
    let address = match &read.leader {
        Ok(leader) => &leader.data,
        // A client agent says so if it reaches no server.
        Err(error) if error.http_status() == Some(500) => {
            return StatusSection::new(HealthLevel::Error, reason(error), json!({}));
        }
        Err(error) => return StatusSection::unknown(error),
    };
    let failure = match &read.servers {
        Ok(health) => return quorum(address, &health.data, read.read_replicas),
        Err(error) => error,
    };
    let voters = read.voters.as_ref().ok().map(|voters| &voters.data);
    let details = json!({ "Address": address, "Voters": voters.map(Vec::len) });
    if !address.is_empty() {
        // An agent names its leader for some time after that server has lost its quorum.
        let (level, doubt) = match failure {
            error if error.is_permission_denied() => (HealthLevel::Ok, ""),
            error if error.to_string().contains(NO_LEADER) => {
                (HealthLevel::Error, " has no quorum, or cannot be reached")
            }
            _ => (HealthLevel::Unknown, " has not confirmed that it leads"),
        };
        return StatusSection::new(level, format!("the server at {address}{doubt}"), details);
    }
    let members = read.members.as_ref().ok().filter(|members| members.doubt.is_none());
    let cause = match (voters, members) {
        (None, _) => String::new(),
        (Some(voters), _) if voters.is_empty() => ": the servers have not formed a cluster yet".into(),
        (Some(voters), None) => format!(": a quorum needs {} of {} voters", voters.len() / 2 + 1, voters.len()),
        (Some(voters), Some(members)) => {
            let alive = members.data.iter().filter(|member| life(member) == "alive").filter_map(server_address);
            let alive = alive.filter(|address| voters.contains(address)).count();
            format!(": {alive} of {} voters alive, and a quorum needs {}", voters.len(), voters.len() / 2 + 1)
        }
    };
    StatusSection::new(HealthLevel::Error, format!("none{cause}"), details)
}

fn quorum(address: &str, health: &Health, read_replicas: usize) -> StatusSection {
    let leader = health.servers.iter().find(|server| server.leader).map_or(address, |server| server.name.as_str());
    let voters = health.servers.iter().filter(|server| server.voter).count();
    let healthy = health.servers.iter().filter(|server| server.voter && server.healthy).count();
    let spare = health.failure_tolerance;
    let margin = if spare == 0 { "none may fail".into() } else { format!("{spare} may fail") };
    let doubt = match health.servers.len().saturating_sub(voters + read_replicas) {
        0 if voters == 2 => "; add a third server".into(),
        0 => String::new(),
        waiting => format!("; {} without a vote yet", counted(waiting, "server")),
    };
    let level = if healthy == voters && doubt.is_empty() { HealthLevel::Ok } else { HealthLevel::Warning };
    let details = json!({
        "Node": leader, "Address": address, "Voters": voters, "HealthyVoters": healthy, "FailureTolerance": spare,
    });
    StatusSection::new(
        level,
        format!("{}; {healthy} of {voters} voters healthy, {margin}{doubt}", name(leader)),
        details,
    )
}

fn servers(read: &StatusReadings) -> StatusSection {
    let health = match &read.servers {
        Ok(health) => &health.data,
        Err(error) => return servers_of_gossip(read, error),
    };
    let newest = health.servers.iter().map(|server| server.last_index).max().unwrap_or(0);
    let mut all = Vec::from_iter(&health.servers);
    all.sort_by_key(|server| (server.healthy, !server.leader, server.name.clone()));
    let role = |server: &ServerHealth| match (server.leader, server.voter) {
        (true, _) => "leader",
        (false, true) => "follower",
        (false, false) => "non-voter",
    };
    let (mut rows, mut details) = (Vec::new(), Vec::new());
    for server in all {
        let lag = newest - server.last_index;
        let contact = span(server.last_contact.to_std().unwrap_or_default());
        let state = match server.healthy {
            true => format!("lag {lag}"),
            false => format!("lag {lag}, unhealthy, last contact {contact} ago"),
        };
        rows.push([name(&server.name), role(server).into(), version(&server.version), state]);
        details.push(json!({
            "Node": server.name, "Address": server.address, "Role": role(server), "Version": version(&server.version),
            "Healthy": server.healthy, "Lag": lag, "LastContact": server.last_contact,
        }));
    }
    let healthy = health.servers.iter().filter(|server| server.healthy).count();
    let level = if healthy == rows.len() { HealthLevel::Ok } else { HealthLevel::Warning };
    let rest = if rows.len() > STATUS_SERVERS { "; see all with quorate operator autopilot state" } else { "" };
    let summary = format!("{healthy} of {} healthy{rest}", rows.len());
    rows.truncate(STATUS_SERVERS);
    StatusSection::new(level, summary, json!({ "Servers": details })).with_lines(aligned(&rows))
}

/// Only the leader knows the lag. Gossip knows the rest.
fn servers_of_gossip(read: &StatusReadings, error: &Error) -> StatusSection {
    let Ok(members) = &read.members else { return StatusSection::unknown(error) };
    let is_server = |member: &&Member| member.tags.contains_key("port") && life(member) != "left";
    let mut all = Vec::from_iter(members.data.iter().filter(is_server));
    all.sort_by_key(|member| life(member) == "alive");
    let level =
        if all.iter().any(|member| life(member) == "failed") { HealthLevel::Warning } else { HealthLevel::Unknown };
    let (mut rows, mut details) = (Vec::new(), Vec::new());
    for member in all {
        let version = version(member.tags.get("build").map_or("unknown", String::as_str));
        details.push(json!({ "Node": member.name, "Status": life(member), "Version": version }));
        rows.push([name(&member.name), life(member).into(), version]);
    }
    let rest = if rows.len() > STATUS_SERVERS { "; see all with quorate members" } else { "" };
    rows.truncate(STATUS_SERVERS);
    let summary = format!("lag unknown: {}{rest}", reason(error));
    StatusSection::new(level, summary, json!({ "Servers": details })).with_lines(aligned(&rows))
}

fn hosts(read: &StatusReadings) -> StatusSection {
    let members = match &read.members {
        Ok(members) => members,
        Err(error) => return StatusSection::unknown(error),
    };
    let with_life = |wanted: &str| {
        Vec::from_iter(members.data.iter().filter(|member| life(member) == wanted).map(|member| member.name.as_str()))
    };
    let (alive, failed, unknown) = (with_life("alive").len(), with_life("failed"), with_life(STATUS[0]).len());
    let details = json!({ "Alive": alive, "Failed": failed, "Unknown": unknown });
    let part = if failed.is_empty() {
        StatusSection::new(HealthLevel::Ok, format!("{alive} alive"), details)
    } else {
        let summary = format!("{alive} alive, {} failed; see quorate members -status=failed", failed.len());
        StatusSection::new(HealthLevel::Warning, summary, details).with_lines([format!("failed: {}", names(&failed))])
    };
    part.doubted((unknown > 0).then_some("the status of others is unknown")).doubted(members.doubt)
}

fn services(read: &StatusReadings) -> StatusSection {
    let (list, doubt) = match &read.services {
        Ok(services) => (&services.data, services.doubt),
        Err(error) => return StatusSection::unknown(error),
    };
    let is_down = |service: &FailingService| service.instances.passing + service.instances.warning == 0;
    let mut failing = Vec::from_iter(&list.rows);
    failing.sort_by_key(|service| Reverse((is_down(service), service.instances.critical, service.instances.warning)));
    let rows = Vec::from_iter(failing.iter().take(STATUS_ROWS).map(|service| {
        let InstanceCounts { passing, warning, critical } = service.instances;
        [name(&service.name), format!("instances: {critical} critical, {warning} warning, {passing} passing")]
    }));
    let details = json!({ "Total": list.total, "FailingCount": list.failing, "Failing": failing });
    let level = if list.rows.iter().any(is_down) { HealthLevel::Error } else { HealthLevel::Warning };
    let is_leaderless = read.leader.as_ref().is_ok_and(|leader| leader.data.is_empty());
    let command = if is_leaderless { "quorate services health -stale" } else { "quorate services health" };
    let part = match list.failing {
        0 => StatusSection::new(HealthLevel::Ok, format!("{} passing", list.total), details),
        count => StatusSection::new(level, format!("{count} of {} failing; see {command}", list.total), details),
    };
    part.with_lines(aligned(&rows)).doubted(doubt)
}

/// This datacenter works without the others, so they cause only warnings.
fn datacenters(read: &StatusReadings) -> StatusSection {
    let Federation { links, replicas, .. } = match &read.federation {
        Ok(federation) => &federation.data,
        Err(error) => return StatusSection::unknown(error),
    };
    if links.is_empty() && replicas.is_empty() {
        return StatusSection::hidden("there are no others");
    }
    let unreachable = Vec::from_iter(links.iter().filter(|link| !link.reachable).map(|link| &link.datacenter));
    let mut lines = Vec::from_iter(unreachable.iter().map(|datacenter| format!("{} is unreachable", name(datacenter))));
    // A copy from an unreachable datacenter gets no line of its own.
    for replica in replicas.iter().filter(|it| !it.error.is_empty() && !unreachable.contains(&&it.source_datacenter)) {
        let copied = if replica.prefix.is_empty() { &replica.kind } else { &replica.prefix };
        lines.push(format!("the copy of {} from {} is not current", name(copied), name(&replica.source_datacenter)));
    }
    let (level, cure) =
        if lines.is_empty() { (HealthLevel::Ok, "") } else { (HealthLevel::Warning, "; see quorate members -wan") };
    let summary = format!("{} of {} reachable{cure}", links.len() - unreachable.len(), counted(links.len(), "other"));
    lines.truncate(STATUS_ROWS);
    StatusSection::new(level, summary, json!({ "Links": links, "Replicas": replicas })).with_lines(lines)
}

fn quota(read: &StatusReadings) -> StatusSection {
    let cluster = match &read.cluster {
        Ok(cluster) => &cluster.data,
        Err(error) => return StatusSection::unknown(error),
    };
    let (stored, quota) = (cluster.base.stored_bytes, cluster.base.quota_bytes);
    let details = json!({ "StoredBytes": stored, "QuotaBytes": quota });
    if cluster.await_restore {
        return StatusSection::new(
            HealthLevel::Error,
            "no data: the cluster waits for quorate snapshot restore".into(),
            details,
        );
    }
    let Some(percent) = stored.saturating_mul(100).checked_div(quota) else {
        return StatusSection::new(
            HealthLevel::Off,
            format!("{} stored, without a quota", HumanBytes(stored)),
            details,
        );
    };
    let (level, cure) = match percent {
        100.. => (HealthLevel::Error, "; writes that add data are refused"),
        _ if percent >= STATUS_QUOTA_PERCENT => (HealthLevel::Warning, "; see quorate doctor"),
        _ => (HealthLevel::Ok, ""),
    };
    StatusSection::new(
        level,
        format!("{percent}% used: {} of {}{cure}", HumanBytes(stored), HumanBytes(quota)),
        details,
    )
}

/// Says how many hosts have sent no details, if there are any.
fn missing_details(diagnosis: &Diagnosis) -> Option<String> {
    let kinds = [ProblemKind::MemberFailed.name(), ProblemKind::MemberSilent.name()];
    let silent = diagnosis.problems.iter().filter(|problem| kinds.contains(&problem.kind.as_str())).count();
    // A host that is still starting responds without them.
    let count = silent + diagnosis.nodes.saturating_sub(diagnosis.details.len());
    (count > 0).then(|| format!("unknown for {} with no response", counted(count, "host")))
}

/// For a part that none of the responding hosts has.
fn unused(diagnosis: &Diagnosis, summary: &str) -> StatusSection {
    match missing_details(diagnosis) {
        Some(missing) => StatusSection::new(HealthLevel::Unknown, missing, json!({})),
        None => StatusSection::new(HealthLevel::Off, summary.into(), json!({})),
    }
}

/// Could the operator restore now? Each backup has all data, so the best one of any server counts.
fn backup(diagnosis: &Diagnosis, now: WallTime) -> StatusSection {
    let scheduled = Vec::from_iter(diagnosis.details.iter().filter_map(|it| Some((&it.node, it.backups.as_ref()?))));
    let Some(interval) = scheduled.iter().filter_map(|(_, backups)| backups.interval.to_std()).min() else {
        return unused(diagnosis, "no server has backup.dir");
    };
    let last = scheduled.iter().filter_map(|(node, backups)| {
        let file = backups.files.first()?;
        Some((unix_millis(&file.time)?, *node, *backups, file))
    });
    let Some((time, node, backups, file)) = last.max_by_key(|(time, _, backups, _)| (!backups.outdated, *time)) else {
        let summary = "no server has a file in its backup.dir; to get one now, run quorate snapshot save FILE";
        return StatusSection::new(HealthLevel::Warning, summary.into(), json!({}))
            .doubted(missing_details(diagnosis).as_deref());
    };
    let age = Duration::from_millis(now.0.saturating_sub(time));
    let plain = Vec::from_iter(scheduled.iter().filter(|(_, it)| !it.encrypted).map(|(node, _)| node.as_str()));
    let details = json!({
        "Node": node, "Directory": backups.directory, "Name": file.name, "Time": file.time, "Size": file.size,
        "AgeSeconds": age.as_secs(), "Outdated": backups.outdated, "UnencryptedServers": plain,
    });
    let mut faults = Vec::new();
    if age > interval.saturating_mul(2).max(STATUS_BACKUP_AGE) {
        faults.push(format!("one is due every {}", span(interval)));
    }
    if backups.outdated {
        faults.push("it is older than the last rotation, or revocation of a server".into());
    }
    if !plain.is_empty() && plain.len() < scheduled.len() {
        faults.push(format!("not encrypted on {}: set backup.recipients there too", names(&plain)));
    }
    let is_encrypted = file.name.ends_with(".age");
    if backups.encrypted && !is_encrypted {
        faults.push("it is not encrypted, because it is older than backup.recipients".into());
    }
    if file.size == 0 {
        faults.push("the file is empty".into());
    }
    let level = if faults.is_empty() { HealthLevel::Ok } else { HealthLevel::Warning };
    let encryption = if plain.is_empty() && is_encrypted { ", encrypted" } else { "" };
    let summary = format!("{} ago on {}, {}{encryption}", span(age), name(node), HumanBytes(file.size));
    StatusSection::new(level, summary, details).with_lines(faults)
}

/// Until a rotation is done, the old secrets can be valid.
fn rotation(diagnosis: &Diagnosis) -> StatusSection {
    let Some(running) = diagnosis.details.iter().find_map(|details| details.rotation.as_ref()) else {
        return StatusSection::hidden("none is under way");
    };
    let summary = format!("under way; {} of {} hosts have completed this step", running.hosts_done, running.hosts);
    let waiting = Vec::from_iter(running.waiting_for.iter().map(String::as_str));
    let lines = (!waiting.is_empty()).then(|| format!("it waits for {}", names(&waiting)));
    StatusSection::new(HealthLevel::Warning, summary, json!(running)).with_lines(lines)
}

/// The first to expire is usually one that renews itself. So a second line has the first that needs the operator.
fn certificates(diagnosis: &Diagnosis, now: WallTime) -> StatusSection {
    let mut all = Vec::<(u64, &str, &CertificateExpiry)>::new();
    for details in &diagnosis.details {
        let dated = details.certificates.iter().filter_map(|it| Some((unix_millis(&it.expiration_time)?, it)));
        all.extend(dated.map(|(end, certificate)| (end, details.node.as_str(), certificate)));
    }
    all.sort_by_key(|(end, _, certificate)| (*end, certificate.renewed));
    let Some(&(end, node, next)) = all.first() else { return unused(diagnosis, "none are in use") };
    let describe = |end: u64, node: &str, certificate: &CertificateExpiry| {
        let left = end.checked_sub(now.0).map(Duration::from_millis);
        let when = left.map_or("has expired".into(), |left| format!("expires in {}", span(left)));
        let renewal = if certificate.renewed && left.is_some() { ", and renews itself" } else { "" };
        format!("{} of {} {when}{renewal}", certificate.name, name(node))
    };
    let is_reported = |kind: ProblemKind| diagnosis.problems.iter().any(|problem| problem.kind == kind.name());
    let level = if end < now.0 {
        HealthLevel::Error
    } else if is_reported(ProblemKind::CertificateExpiring) {
        HealthLevel::Warning
    } else {
        HealthLevel::Ok
    };
    let manual = all.iter().find(|(_, _, certificate)| !certificate.renewed).filter(|_| next.renewed);
    let data =
        json!({ "Node": node, "Name": next.name, "ExpirationTime": next.expiration_time, "Renewed": next.renewed });
    let lines = manual.map(|&(end, node, certificate)| describe(end, node, certificate));
    StatusSection::new(level, describe(end, node, next), data)
        .with_lines(lines)
        .doubted(missing_details(diagnosis).as_deref())
}

/// Counts as `quorate doctor` does, but the quota of a prefix and the share of a token are only mentioned: they stop one
/// team, and not the cluster.
fn problems(diagnosis: &Diagnosis) -> StatusSection {
    let lasting = diagnosis.problems.iter().filter(|problem| !problem.transient);
    let (prefix_kind, token_kind) = (ProblemKind::PrefixQuotaNear.name(), ProblemKind::TokenShareNear.name());
    let (of_teams, of_cluster): (Vec<_>, Vec<_>) =
        lasting.partition(|problem| problem.kind == prefix_kind || problem.kind == token_kind);
    let mut kinds = BTreeMap::<(bool, &str), Vec<&Problem>>::new();
    for problem in of_cluster {
        let is_mild = problem.severity != Severity::Error.name();
        kinds.entry((is_mild, problem.kind.as_str())).or_default().push(problem);
    }
    let count = kinds.values().map(Vec::len).sum::<usize>() + diagnosis.omitted;
    let (mut lines, mut details) = (Vec::new(), Vec::new());
    for all in kinds.values() {
        let (first, nodes) = (all[0], BTreeSet::from_iter(all.iter().map(|problem| &problem.node)).len());
        let reporters = if nodes == 1 { name(&first.node) } else { counted(nodes, "host") };
        lines.push(format!("{} ({} reported by {reporters})", first.summary, all.len()));
        details.push(
            json!({ "Kind": first.kind, "Severity": first.severity, "Summary": first.summary, "Count": all.len() }),
        );
    }
    lines.truncate(STATUS_ROWS);
    let details = json!({ "Count": count, "Kinds": details });
    let level = if kinds.keys().any(|(is_mild, _)| !*is_mild) { HealthLevel::Error } else { HealthLevel::Warning };
    match count {
        0 if of_teams.is_empty() => StatusSection::new(HealthLevel::Ok, "none".into(), details),
        0 if of_teams.iter().any(|problem| problem.kind == token_kind) => {
            StatusSection::new(HealthLevel::Ok, "only limits of teams; see quorate doctor".into(), details)
        }
        0 => StatusSection::new(HealthLevel::Ok, "only quotas of prefixes; see quorate quota list".into(), details),
        _ => StatusSection::new(level, format!("{count} open; see quorate doctor"), details).with_lines(lines),
    }
}
