//! Reads a snapshot of Consul as a backup of quorate, and reports what it leaves out.
//!
//! Its `state.bin` is a MessagePack header, and then records: one byte for the type, and one MessagePack value. Keys and
//! the catalog go into the state as they come. Access control and prepared queries wait for the end, because they refer
//! to later records. All of it passes the rules of the state, as a write would.
//!
//! This module reads no clock. Start with [`read`].

mod acl;
mod config;
mod record;
mod report;
#[cfg(test)]
mod tests;

use std::io::{BufReader, Read};
use std::time::Duration;

use sha2::{Digest, Sha256};
use uuid::Uuid;

use self::record::Record;
pub use self::report::{Note, Report};
use crate::api::duration::GoDuration;
use crate::api::query::Query;
use crate::api::register::Registration;
use crate::archive::{self, Archive, Meta, Own, Unpacked};
use crate::convert::to_state;
use crate::error::{Error, Result};
use crate::limits::{MAX_LOCK_DELAY, MAX_REVISION, MAX_SESSION_TTL};
use crate::prepared_query;
use crate::state::session::Behavior;
use crate::state::{self, AutopilotConfig, Builder, Command, Key, Session};

/// Reads a backup of quorate, or a snapshot of Consul with its report. `now` is in milliseconds since 1970, and decides
/// which tokens have expired.
///
/// # Errors
/// [`Error::Request`] with the cause and the cure, if it is neither or is damaged.
pub fn read(input: &mut dyn Read, now: u64) -> Result<(Archive, Option<Report>)> {
    let mut import = Err(String::new());
    let meta = match archive::unpack(input, &mut |content| import = Import::read(content))? {
        Unpacked::Ours(archive) => return Ok((*archive, None)),
        Unpacked::Foreign(meta) => *meta,
    };
    let unreadable = |why| {
        Error::Request(format!(
            "this is neither a backup of quorate nor a snapshot of Consul: {why}. Give a file that `snapshot save` wrote"
        ))
    };
    let (archive, report) = import.and_then(|import| import.finish(meta, now)).map_err(unreadable)?;
    Ok((archive, Some(report)))
}

#[derive(Default)]
struct Import {
    builder: Builder,
    report: Report,
    /// The highest index of the header.
    index: u64,
    acl: acl::Records,
    queries: Vec<Record>,
    config: config::Entries,
}

impl Import {
    fn read(content: &mut dyn Read) -> Result<Import, String> {
        let mut content = BufReader::new(content);
        let header = Record::read(&mut content)?;
        let index = header.get("LastIndex").and_then(rmpv::Value::as_u64).ok_or("it does not begin with LastIndex")?;
        let mut import = Import { index, ..Import::default() };
        while let Some(kind) = content.by_ref().bytes().next().transpose().map_err(|error| error.to_string())? {
            import.take(kind, Record::read(&mut content)?)?;
        }
        Ok(import)
    }

    /// `kind` is the type of the record.
    fn take(&mut self, kind: u8, record: Record) -> Result<(), String> {
        let mut skip = |what: &str, why: &str| self.report.note(&format!("{what} not imported: {why}"), None);
        match kind {
            0 => self.registration(&record),
            2 => self.key(record),
            3 => self.session(&record)?,
            7 => self.queries.push(record),
            9 => self.autopilot(&record),
            17 => self.acl.tokens.push(record),
            19 => self.acl.policies.push(record),
            23 => self.acl.roles.push(record),
            25 => self.acl.binding_rules.push(record),
            27 => self.acl.auth_methods.push(record),
            16 => self.acl.bootstrapped |= record.text("Key") == "acl-token-bootstrap",
            4 => skip("tokens from before Consul 1.4", "start Consul 1.4 or later once, and save another snapshot"),
            12 => self.config.intention(&record, &mut self.report),
            13..=15 | 21 => {
                skip("records of the certificate authority", "proxies get certificates of this cluster's root")
            }
            22 => self.config.entry(&record, &mut self.report)?,
            32 => skip("virtual addresses", "there is no transparent proxy"),
            35..=41 => skip("records of peerings", "there is no cluster peering"),
            // Tombstones, coordinates, unfinished writes and Consul's own bookkeeping.
            5 | 6 | 29..=31 | 33 => {}
            // Namespaces would fall together.
            64.. => return Err(format!("it has records of type {kind}, which belong to Consul Enterprise")),
            _ => skip(&format!("records of type {kind}"), "quorate does not know this type"),
        }
        Ok(())
    }

    fn key(&mut self, record: Record) {
        let (key, flags) = (Key::from(record.bytes("Key")), record.number("Flags"));
        let lock = (record.number("LockIndex"), Uuid::try_parse_ascii(record.bytes("Session")).ok());
        let added = self.builder.key(key.clone(), bytes::Bytes::copy_from_slice(record.bytes("Value")), flags, lock);
        self.report.count("keys", &|| key.to_string(), added);
    }

    /// An unreadable one is an error, because its locks would be free too early.
    fn session(&mut self, record: &Record) -> Result<(), String> {
        let id = Uuid::try_parse_ascii(record.bytes("ID")).map_err(|_| "a session has no id")?;
        let ttl = match &*record.text("TTL") {
            "" => Duration::ZERO,
            ttl => ttl.parse::<GoDuration>().map_err(|error| error.to_string())?.to_std().unwrap_or_default(),
        };
        let session = Session {
            node: record.text("Node"),
            lock_delay: Duration::from_nanos(record.number("LockDelay")).min(MAX_LOCK_DELAY),
            behavior: if record.text("Behavior") == "delete" { Behavior::Delete } else { Behavior::Release },
            ttl: ttl.min(MAX_SESSION_TTL),
            ..Session::default()
        };
        self.builder.session(id, session);
        self.report.note("sessions end: their programs create new ones", None);
        Ok(())
    }

    /// A node, or a service or a check on it.
    fn registration(&mut self, record: &Record) {
        let (what, name) = match (record.part("Service"), record.part("Check")) {
            (Some(service), _) => ("services", format!("{}/{}", record.text("Node"), service.text("ID"))),
            (_, Some(check)) => ("checks", format!("{}/{}", record.text("Node"), check.text("CheckID"))),
            _ => ("nodes", record.text("Node")),
        };
        let register = |builder: &mut Builder| {
            if !record.bytes("PeerName").is_empty() {
                return Err("they belong to a peer".into());
            }
            let mut asked: Registration = record.decode()?;
            for check in asked.check.iter_mut() {
                check.definition = record::check_definition(check.definition.take());
            }
            let datacenter = asked.datacenter.clone();
            // A node can lack its address.
            asked.skip_node_update = true;
            let registration = state::Registration { skip_node: false, ..to_state::registration(asked, &datacenter)? };
            builder.execute(&Command::Register(registration.into()))
        };
        self.report.count(what, &|| name.clone(), register(&mut self.builder));
    }

    fn autopilot(&mut self, record: &Record) {
        let config = AutopilotConfig {
            cleanup_dead_servers: record.get("CleanupDeadServers").and_then(rmpv::Value::as_bool).unwrap_or(false),
            last_contact_threshold: Duration::from_nanos(record.number("LastContactThreshold")),
            max_trailing_logs: record.number("MaxTrailingLogs"),
            min_quorum: record.number("MinQuorum"),
            server_stabilization_time: Duration::from_nanos(record.number("ServerStabilizationTime")),
        };
        let set = self.builder.execute(&Command::AutopilotSet { config, cas: None });
        self.report.count("settings of autopilot", &String::new, set);
    }

    fn query(&mut self, record: &Record) {
        let store = |builder: &mut Builder| {
            let id = Uuid::try_parse_ascii(record.bytes("ID")).map_err(|_| "they have no id")?;
            if !record.bytes("Session").is_empty() {
                return Err("they end with their sessions".into());
            }
            let query = prepared_query::checked(record.decode::<Query>()?)?.into();
            builder.execute(&Command::QuerySet { id, new: true, query })
        };
        self.report.count("prepared queries", &|| record.label(), store(&mut self.builder));
    }

    fn finish(mut self, mut meta: Meta, now: u64) -> Result<(Archive, Report), String> {
        let index = self.index.max(meta.index);
        if index >= MAX_REVISION / 2 {
            return Err(format!("its index {index} is too high"));
        }
        std::mem::take(&mut self.acl).import(&mut self.builder, &mut self.report, now)?;
        std::mem::take(&mut self.queries).iter().for_each(|record| self.query(record));
        std::mem::take(&mut self.config).import(&mut self.builder)?;
        let (state, mut report) = (self.builder.finish(index), self.report);
        for (id, key) in state.kv().holds() {
            let Some(session) = state.sessions().get(id).map(|row| &row.session) else { continue };
            report.longest_lock = report.longest_lock.max(session.life()).max(session.lock_delay);
            let fate = match session.behavior {
                Behavior::Release => "locks stay blocked until their holders must have noticed",
                Behavior::Delete => "keys are deleted with their sessions",
            };
            report.note(fate, Some(&|| key.to_string()));
        }
        // No cluster has this id, so every restore lets the indexes jump.
        let cluster = Uuid::from_slice(&Sha256::digest(&meta.id)[..16]).unwrap_or_default();
        meta.own = Own { format: state.cluster_version(), cluster, revision: state.revision(), epoch: 0 };
        let mut chunks = Vec::new();
        state.pack(&mut |chunk| chunks.push(chunk));
        Ok((Archive { meta, chunks, state }, report))
    }
}
