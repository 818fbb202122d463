//! Reads a snapshot of Consul as a backup of quorate, and reports what it leaves out.
//!
//! Its `state.bin` is a MessagePack header, and then records: one byte for the type, and one MessagePack value. Keys and
//! the catalog go into the state as they come. Access control and prepared queries wait for the end, because they refer
//! to later records. All of it passes the rules of the state, as a write would. `fields.rs` finds what a record loses.
//!
//! This module reads no clock. Start with [`BackupDecoder`].

mod acl;
mod config;
mod fields;
mod framing;
mod record;
mod report;
#[cfg(test)]
mod tests;

use std::io::Read;
use std::time::Duration;

use sha2::{Digest, Sha256};
use uuid::Uuid;

use self::framing::MsgpackFraming;
use self::record::{ConsulRecord, DeferredRecords};
use crate::api::duration::GoDuration;
use crate::api::query::Query;
use crate::api::register::Registration;
use crate::archive::{
    self, BackupArchive, BackupMeta, BackupReadPurpose, BackupSummary, BackupUnpacker, QuorateMeta, RestoreCapacity,
    UnpackedBackup,
};
use crate::codec::hex;
use crate::convert::to_state;
use crate::error::{Error, Result};
use crate::limits::{IMPORT_CONFIG_VALUES, MAX_CHECK_OUTPUT, MAX_LOCK_DELAY, MAX_NAME, MAX_REVISION, MAX_SESSION_TTL};
use crate::prepared_query;
use crate::state::catalog::{Check, CheckStatus, Node};
use crate::state::session::SessionBehavior;
use crate::state::{self, AutopilotConfig, Command, ImportedStateBuilder, Key, Session, State};

pub use self::record::default_port;
pub use self::report::{ImportNote, ImportReport};

/// Reads a backup of quorate, or a snapshot of Consul with its report. `now` is in milliseconds since 1970, and decides
/// which tokens have expired.
///
/// # Errors
/// [`Error::Request`] with the cause and the cure, if it is neither or is damaged.
/// [`Error::TooLarge`] if no cluster could restore it.
pub fn read(input: &mut dyn Read, now: u64) -> Result<(BackupArchive, Option<ImportReport>)> {
    let mut decoder = BackupDecoder::new(BackupReadPurpose::Load);
    archive::pump(input, &mut |bytes| decoder.feed(bytes))?;
    decoder.finish(now).map(|DecodedBackup { archive, report, .. }| (archive, report))
}

/// [`read`] in bounded steps, for a file that arrives in pieces. After an error it is of no use.
///
/// A backup of quorate takes only the memory that its [`BackupReadPurpose`] needs. A snapshot of Consul is built as a
/// whole state.
pub struct BackupDecoder {
    unpacker: BackupUnpacker,
    foreign: ForeignStateFile,
}

/// A file that was read and checked.
#[derive(Debug)]
pub struct DecodedBackup {
    /// With as much of the content as the [`BackupReadPurpose`] says.
    pub archive: BackupArchive,
    /// Empty but for [`BackupReadPurpose::Inspect`].
    pub summary: BackupSummary,
    /// Only for a snapshot of Consul.
    pub report: Option<ImportReport>,
}

impl BackupDecoder {
    /// Begins a file.
    pub fn new(purpose: BackupReadPurpose) -> BackupDecoder {
        let foreign = ForeignStateFile { capacity: purpose.capacity().unwrap_or_default(), import: Ok(Box::default()) };
        BackupDecoder { unpacker: BackupUnpacker::new(purpose), foreign }
    }

    /// Takes the next bytes of the file, at least one, and returns how many. It stops when they have unpacked to about
    /// a megabyte.
    ///
    /// # Errors
    /// As [`read`]. [`Error::TooLarge`] as soon as the file exceeds its [`RestoreCapacity`].
    pub fn feed(&mut self, input: &[u8]) -> Result<usize> {
        self.unpacker.feed(input, &mut |content| self.foreign.feed(content))
    }

    /// Checks that the file is complete. `now` is as for [`read`].
    ///
    /// # Errors
    /// As [`BackupDecoder::feed`].
    pub fn finish(mut self, now: u64) -> Result<DecodedBackup> {
        let (mut meta, purpose) = match self.unpacker.finish(&mut |content| self.foreign.feed(content))? {
            UnpackedBackup::Ours(archive, summary) => {
                return Ok(DecodedBackup { archive: *archive, summary, report: None });
            }
            UnpackedBackup::Foreign(meta, purpose) => (*meta, purpose),
        };
        let ForeignStateFile { capacity, import } = self.foreign;
        let (state, report) =
            import.and_then(|import| import.finish(&mut meta, now)).map_err(ImportRefusal::into_error)?;
        capacity.check_data(state.stored_bytes())?;
        let mut chunks = Vec::new();
        if purpose.capacity().is_some() {
            state.pack(&mut |chunk| chunks.push(chunk));
            capacity.check_parts(chunks.iter().map(|chunk| chunk.len() as u64).sum())?;
        }
        let summary = purpose.summarize(&state);
        Ok(DecodedBackup { archive: BackupArchive { meta, chunks, state }, summary, report: Some(report) })
    }
}

/// The `state.bin` of another program.
struct ForeignStateFile {
    capacity: RestoreCapacity,
    /// An error is kept until the checksums are known, because damage is its likelier cause.
    import: Result<Box<ConsulSnapshotImporter>, ImportRefusal>,
}

/// Why nothing is imported.
#[derive(Debug)]
enum ImportRefusal {
    /// It does not begin as a snapshot of Consul does.
    Unknown(String),
    Content(String),
}

impl ImportRefusal {
    fn into_error(self) -> Error {
        Error::Request(match self {
            ImportRefusal::Unknown(reason) => format!(
                "this is neither a backup of quorate nor a snapshot of Consul: {reason}. Give a file that `snapshot save` \
                 wrote"
            ),
            ImportRefusal::Content(reason) => format!("this snapshot of Consul cannot be imported: {reason}"),
        })
    }
}

impl ForeignStateFile {
    fn feed(&mut self, content: &[u8]) -> Result<()> {
        let Ok(import) = &mut self.import else { return Ok(()) };
        if let Err(reason) = import.feed(content) {
            self.import = Err(if import.index.is_some() {
                ImportRefusal::Content(reason)
            } else {
                ImportRefusal::Unknown(reason)
            });
            return Ok(());
        }
        if import.config.values > IMPORT_CONFIG_VALUES {
            return Err(Error::TooLarge(format!(
                "the config entries and intentions of the snapshot have more than {IMPORT_CONFIG_VALUES} values. Delete \
                 some in Consul, save another snapshot, and write them after the restore"
            )));
        }
        let state = import.builder.state();
        // In the end, the state and its encoded rows are in memory together.
        self.capacity.check_footprint(state.footprint() + state.total_bytes() + import.deferred)?;
        self.capacity.check_data(state.stored_bytes() + import.deferred)
    }
}

/// Registers a critical check in the place of one that is refused.
fn substitute(node: String, refused: &ConsulRecord, reason: &str) -> Command {
    let check = Check {
        id: format!("not-imported:{}", &hex(&Sha256::digest(refused.bytes("CheckID")))[..16]),
        name: "A check that was not imported".into(),
        status: CheckStatus::Critical,
        output: reason.into(),
        service_id: refused.text("ServiceID"),
        ..Check::default()
    };
    let node = Node { name: node, ..Node::default() };
    Command::Register(state::CatalogRegistration { node, skip_node: true, service: None, checks: vec![check] }.into())
}

#[derive(Default)]
struct ConsulSnapshotImporter {
    builder: ImportedStateBuilder,
    report: ImportReport,
    /// What has arrived of the next record.
    pending: Vec<u8>,
    framing: MsgpackFraming,
    /// The highest index of the header, once that is read.
    index: Option<u64>,
    acl: acl::DeferredAclRecords,
    queries: DeferredRecords,
    config: config::ImportedConfigEntries,
    /// The bytes of the records that are not in the state yet.
    deferred: u64,
}

impl ConsulSnapshotImporter {
    /// Takes the next bytes, and the records that they complete.
    fn feed(&mut self, content: &[u8]) -> Result<(), String> {
        let mut pending = std::mem::take(&mut self.pending);
        pending.extend_from_slice(content);
        let mut rest = &pending[..];
        // The header has no type before it.
        while let Some((kind, value)) = rest.split_at_checked(self.index.is_some().into())
            && let Some(len) = self.framing.length(value)?
        {
            match kind.first() {
                Some(kind) => self.take(*kind, &value[..len])?,
                None => {
                    let index = ConsulRecord::read(&mut &value[..len])?.get("LastIndex").and_then(rmpv::Value::as_u64);
                    self.index = Some(index.ok_or("it does not begin with LastIndex")?);
                }
            }
            (self.framing, rest) = (MsgpackFraming::default(), &value[len..]);
        }
        pending.drain(..pending.len() - rest.len());
        self.pending = pending;
        Ok(())
    }

    /// `kind` is the type of the record.
    fn take(&mut self, kind: u8, encoded: &[u8]) -> Result<(), String> {
        let record = ConsulRecord::read(&mut &*encoded)?;
        if matches!(kind, 7 | 12 | 17 | 19 | 22 | 23 | 25 | 27) {
            self.deferred += encoded.len() as u64;
        }
        let mut skip = |what: &str, reason: &str| self.report.note(&format!("{what} not imported: {reason}"), None);
        match kind {
            0 => self.registration(&record),
            2 => self.key(record),
            3 => self.session(&record)?,
            7 => self.queries.push(encoded),
            9 => self.autopilot(&record),
            17 => self.acl.tokens.push(encoded),
            19 => self.acl.policies.push(encoded),
            23 => self.acl.roles.push(encoded),
            25 => self.acl.binding_rules.push(encoded),
            27 => self.acl.auth_methods.push(encoded),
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

    fn key(&mut self, record: ConsulRecord) {
        let (key, flags) = (Key::from(record.bytes("Key")), record.number("Flags"));
        let lock = (record.number("LockIndex"), Uuid::try_parse_ascii(record.bytes("Session")).ok());
        let added = self.builder.key(key.clone(), bytes::Bytes::copy_from_slice(record.bytes("Value")), flags, lock);
        self.report.record("keys", (&record, &fields::KEY), &|| key.to_string(), added);
    }

    /// An unreadable one is an error, because its locks would be free too early.
    fn session(&mut self, record: &ConsulRecord) -> Result<(), String> {
        let id = Uuid::try_parse_ascii(record.bytes("ID")).map_err(|_| "a session has no id")?;
        let ttl = match &*record.text("TTL") {
            "" => Duration::ZERO,
            ttl => ttl.parse::<GoDuration>().map_err(|error| error.to_string())?.to_std().unwrap_or_default(),
        };
        let session = Session {
            node: record.text("Node"),
            lock_delay: Duration::from_nanos(record.number("LockDelay")).min(MAX_LOCK_DELAY),
            behavior: if record.text("Behavior") == "delete" {
                SessionBehavior::Delete
            } else {
                SessionBehavior::Release
            },
            ttl: ttl.min(MAX_SESSION_TTL),
            ..Session::default()
        };
        self.builder.session(id, session);
        self.report.note("sessions end: their programs create new ones", None);
        Ok(())
    }

    /// A node, or a service or a check on it.
    fn registration(&mut self, record: &ConsulRecord) {
        let (node, service, mut check) = (record.text("Node"), record.part("Service"), record.part("Check"));
        let port = service.as_ref().and_then(|service| default_port(&service.json()));
        // Without its failing check, a service would look healthy.
        let is_renamed = check.as_mut().is_some_and(|item| item.cut("Name", MAX_NAME));
        let is_cut = check
            .as_mut()
            .is_some_and(|item| item.cut("Output", MAX_CHECK_OUTPUT) | item.cut("Notes", MAX_CHECK_OUTPUT));
        let (what, name, item) = match (&service, &check) {
            (Some(service), _) => ("services", format!("{node}/{}", service.text("ID")), (service, &fields::SERVICE)),
            (_, Some(check)) => ("checks", format!("{node}/{}", check.text("CheckID")), (check, &fields::CHECK)),
            _ => ("nodes", node, (record, &fields::NODE)),
        };
        let register = |builder: &mut ImportedStateBuilder| {
            if !record.bytes("PeerName").is_empty() {
                return Err("they belong to a peer".into());
            }
            let mut requested: Registration = record.decode()?;
            if let Some((new, item)) = requested.check.as_mut().zip(check.as_ref()) {
                new.definition = record::check_definition(new.definition.take());
                (new.name, new.output, new.notes) = (item.text("Name"), item.text("Output"), item.text("Notes"));
            }
            if let Some(new) = requested.service.as_mut().filter(|new| new.port == 0) {
                new.port = port.unwrap_or_default();
            }
            let datacenter = requested.datacenter.clone();
            // A node can lack its address.
            requested.skip_node_update = true;
            let registration =
                state::CatalogRegistration { skip_node: false, ..to_state::registration(requested, &datacenter)? };
            builder.execute(&Command::Register(registration.into()))
        };
        let (registered, name) = (register(&mut self.builder), &|| name.clone());
        if registered.is_ok() && port.is_some() {
            self.report.note("services keep only the default one of their named ports", Some(name));
        }
        if registered.is_ok() && is_cut {
            self.report.note(&format!("checks have their output or notes cut to {MAX_CHECK_OUTPUT} bytes"), Some(name));
        }
        if registered.is_ok() && is_renamed {
            self.report.note(&format!("checks have their name cut to {MAX_NAME} bytes"), Some(name));
        }
        if let (Err(reason), Some(check)) = (&registered, &check)
            && check.text("Status") != "passing"
            && record.bytes("PeerName").is_empty()
            && self.builder.execute(&substitute(record.text("Node"), check, reason)).is_ok()
        {
            self.report.note("failing checks are replaced by a critical check with the id not-imported:…", Some(name));
        }
        self.report.record(what, item, name, registered);
    }

    fn autopilot(&mut self, record: &ConsulRecord) {
        let config = AutopilotConfig {
            cleanup_dead_servers: record.get("CleanupDeadServers").and_then(rmpv::Value::as_bool).unwrap_or(false),
            last_contact_threshold: Duration::from_nanos(record.number("LastContactThreshold")),
            max_trailing_logs: record.number("MaxTrailingLogs"),
            min_quorum: record.number("MinQuorum"),
            server_stabilization_time: Duration::from_nanos(record.number("ServerStabilizationTime")),
        };
        let set = self.builder.execute(&Command::AutopilotSet { config, cas: None });
        self.report.record("settings of autopilot", (record, &fields::AUTOPILOT), &String::new, set);
    }

    fn query(&mut self, record: &ConsulRecord) {
        let store = |builder: &mut ImportedStateBuilder| {
            let id = Uuid::try_parse_ascii(record.bytes("ID")).map_err(|_| "they have no id")?;
            if !record.bytes("Session").is_empty() {
                return Err("they end with their sessions".into());
            }
            let query = prepared_query::checked(record.decode::<Query>()?)?.into();
            builder.execute(&Command::QuerySet { id, new: true, query })
        };
        self.report.record("prepared queries", (record, &fields::QUERY), &|| record.label(), store(&mut self.builder));
    }

    fn finish(self, meta: &mut BackupMeta, now: u64) -> Result<(State, ImportReport), ImportRefusal> {
        let refusal = if self.index.is_some() { ImportRefusal::Content } else { ImportRefusal::Unknown };
        self.complete(meta, now).map_err(refusal)
    }

    fn complete(mut self, meta: &mut BackupMeta, now: u64) -> Result<(State, ImportReport), String> {
        let index = self.index.filter(|_| self.pending.is_empty()).ok_or("a record ends early")?.max(meta.index);
        if index >= MAX_REVISION / 2 {
            return Err(format!("its index {index} is too high"));
        }
        std::mem::take(&mut self.acl).import(&mut self.builder, &mut self.report, now)?;
        for record in std::mem::take(&mut self.queries).iter() {
            self.query(&record?);
        }
        std::mem::take(&mut self.config).import(&mut self.builder, &mut self.report)?;
        let (state, mut report) = (self.builder.finish(index), self.report);
        report.lock_delay = state.recovery_delay();
        for (id, key) in state.kv().holds() {
            let Some(session) = state.sessions().get(id).map(|row| &row.session) else { continue };
            let fate = match session.behavior {
                SessionBehavior::Release => "locks stay blocked until their holders must have noticed",
                SessionBehavior::Delete => "keys are deleted with their sessions",
            };
            report.note(fate, Some(&|| key.to_string()));
        }
        // No cluster has this id, so every restore lets the indexes jump.
        let cluster = Uuid::from_slice(&Sha256::digest(&meta.id)[..16]).unwrap_or_default();
        meta.quorate = QuorateMeta { format: state.cluster_version(), cluster, revision: state.revision(), epoch: 0 };
        Ok((state, report))
    }
}
