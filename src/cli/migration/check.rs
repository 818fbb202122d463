//! The check before the first write: sizes, conflicts, the quota, and protected data that would become open.
//!
//! `-check` also tries the later steps of an import, without their effects.

use std::collections::BTreeSet;

use quorate_state::state::Key;
use quorate_state::state::migration::{MigratedKeyOrZnode, MigrationAction, MigrationProtocol, MigrationScope};
use quorate_state::state::zookeeper::{ZnodeAcl, ZnodeKind, ZnodePermission, ZooKeeperCredentials};
use serde_json::json;

use super::source::{ImportSource, RecordsByName, SourceSnapshot};
use super::{ImportJob, fatal};

/// Problems that the check before an import lists.
const IMPORT_PROBLEMS: usize = 20;
/// Keys or znodes that the check before an import tries to read without a token.
const IMPORT_ACCESS_PROBES: usize = 200;
/// Leases that are checked for conflicts in the request that begins an import. Conflicts of further leases appear
/// during the copy.
const IMPORT_CHECKED_LEASES: usize = 400_000;

/// Both sides, checked.
pub struct ImportPlan {
    pub scope: MigrationScope,
    pub snapshot: SourceSnapshot,
    pub copy: RecordsByName,
}

impl ImportPlan {
    /// The step that begins its import.
    pub fn begin(&self, source: String) -> MigrationAction {
        let leases = BTreeSet::from_iter(self.snapshot.records.values().filter_map(MigratedKeyOrZnode::lease));
        MigrationAction::Begin {
            source,
            excluded: self.scope.excluded.clone(),
            local: self.scope.local.clone(),
            leases: leases.into_iter().take(IMPORT_CHECKED_LEASES).collect(),
        }
    }
}

impl<S: ImportSource> ImportJob<'_, S> {
    pub(super) async fn check_only(&mut self) -> anyhow::Result<()> {
        let scope = self.migration().await?.map(|migration| migration.scope);
        let is_new = scope.is_none();
        let importer = self.cx.world.entropy.uuid();
        self.target.try_write(importer).await?;
        let plan = Box::pin(self.plan(scope)).await?;
        Box::pin(self.source.poll(plan.snapshot.position)).await?;
        if is_new {
            self.target.try_begin(importer, plan.begin(self.source.identity())).await?;
        }
        let records = plan.snapshot.records;
        let bytes = footprint(&records);
        let count = records.len();
        self.cx.print(&json!({ "Records": count, "Bytes": bytes }), |out| {
            writeln!(out, "{count} {} can be imported. They take {bytes} bytes of the quota", S::RECORDS)
        })
    }

    /// Reads and checks both sides. `begun` is the scope of the migration, if there is one.
    pub(super) async fn plan(&mut self, begun: Option<MigrationScope>) -> anyhow::Result<ImportPlan> {
        let is_new = begun.is_none();
        let mut scope = begun.unwrap_or_else(|| self.endpoint.scope.clone());
        let snapshot = self.read_source().await?;
        let mut copy = self.read_copy(&scope).await?;
        let status = self.target.status().await?;
        let source = &snapshot.records;

        let mut problems = Vec::new();
        if is_new && let conflicts @ [first, ..] = &separate_local(&mut scope, source, &copy)[..] {
            let count = conflicts.len();
            let what = if scope.protocol == MigrationProtocol::Etcd { "keys of etcd" } else { "nodes of ZooKeeper" };
            problems.push(format!(
                "the cluster has {count} {what} already that conflict with the source, such as {first:?}. Delete them, \
                 or leave them out with -exclude"
            ));
        }
        copy.retain(|name, _| scope.covers(name.as_bytes()));
        let needed = footprint(source).saturating_sub(footprint(&copy));
        if let Some(free) = status.free_bytes.filter(|free| *free < needed) {
            problems.push(format!(
                "the copy needs {needed} bytes, and the storage quota leaves {free}. Raise it with quorate operator \
                 cluster set -quota-bytes"
            ));
        }
        if is_new && self.would_be_open(status.datacenter, source).await? {
            let open = "the source is secured, but anybody can read the copy. Turn on access control with \
                        default_policy = \"deny\", or accept that with -allow-open";
            problems.push(open.into());
        }
        problems.extend(source.iter().filter_map(|(name, record)| Some(record.check(name).err()?.to_string())));

        for warning in &snapshot.warnings {
            writeln!(self.cx.err, "Warning: {warning}")?;
        }
        if let more @ 1.. = problems.len().saturating_sub(IMPORT_PROBLEMS) {
            problems.splice(IMPORT_PROBLEMS.., [format!("and {more} more")]);
        }
        if !problems.is_empty() {
            return Err(fatal(format!("nothing was copied:\n  {}", problems.join("\n  "))));
        }
        Ok(ImportPlan { scope, snapshot, copy })
    }

    /// Tries a sample of the protected names without a token.
    async fn would_be_open(&self, datacenter: String, source: &RecordsByName) -> anyhow::Result<bool> {
        if self.flags.allow_open {
            return Ok(false);
        }
        let is_protected = |record: &MigratedKeyOrZnode| match record {
            MigratedKeyOrZnode::Node(node) => !node.acl.allows(&ZooKeeperCredentials::default(), ZnodePermission::Read),
            MigratedKeyOrZnode::Key { .. } => false,
        };
        let demands_login = self.endpoint.has_certificate || self.source.demands_password();
        // One permission decides about all nodes that an access list protects, so one of them is enough.
        let protected_by_list = source.iter().find(|(_, record)| is_protected(record)).map(|(name, _)| name);
        if let Some(name) = protected_by_list {
            let has_access_list = true;
            if self.target.is_open(datacenter.clone(), name, has_access_list).await? {
                return Ok(true);
            }
        }
        // The other names are protected only if the source admits nobody without a certificate or a password.
        if !demands_login {
            return Ok(false);
        }
        let protected_by_login = source.iter().filter(|(_, record)| !is_protected(record)).map(|(name, _)| name);
        let has_access_list = false;
        for name in sample(protected_by_login) {
            if self.target.is_open(datacenter.clone(), name, has_access_list).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Picks from sorted names those that share the fewest bytes with their predecessors. Each begins a new short prefix,
/// so the sample covers the prefixes that ACL rules are likely to name.
fn sample<'a>(names: impl Iterator<Item = &'a Key>) -> Vec<&'a Key> {
    let mut previous: &[u8] = &[];
    let mut ranked = Vec::new();
    for name in names {
        ranked.push((previous.iter().zip(name.as_bytes()).take_while(|(one, other)| one == other).count(), name));
        previous = name.as_bytes();
    }
    ranked.sort_by_key(|(shared, _)| *shared);
    ranked.into_iter().take(IMPORT_ACCESS_PROBES).map(|(_, name)| name).collect()
}

fn footprint(records: &RecordsByName) -> u64 {
    records.iter().map(|(name, record)| record.footprint(name)).sum()
}

/// Takes the cluster's own data out of a scope, and returns the names for which that is impossible.
fn separate_local(scope: &mut MigrationScope, source: &RecordsByName, target: &RecordsByName) -> Vec<Key> {
    let mut conflicts = Vec::new();
    for (name, record) in target {
        let is_parent = scope.shares(name.as_bytes()) && source.get(name).is_some_and(|new| can_replace(record, new));
        if scope.covers(name.as_bytes()) && !is_parent {
            match local_root(scope, source, name) {
                Some(root) => scope.local.push(root),
                None => conflicts.push(name.clone()),
            }
        }
    }
    conflicts
}

/// The widest directory around a name in which the source has nothing.
fn local_root(scope: &MigrationScope, source: &RecordsByName, name: &Key) -> Option<String> {
    let name = name.as_bytes().utf8_chunks().next()?.valid();
    if scope.protocol == MigrationProtocol::ZooKeeper {
        return (!source.contains_key(name.as_bytes())).then(|| name.into());
    }
    let is_unused = |root: &&str| {
        let next = source.range(Key::from(*root)..).next();
        root.len() > scope.root.len() && !next.is_some_and(|(key, _)| key.as_bytes().starts_with(root.as_bytes()))
    };
    name.match_indices('/').map(|(slash, _)| &name[..=slash]).chain([name]).find(is_unused).map(str::to_owned)
}

/// Whether a node loses neither data nor protection.
fn can_replace(old: &MigratedKeyOrZnode, new: &MigratedKeyOrZnode) -> bool {
    let (MigratedKeyOrZnode::Node(old), MigratedKeyOrZnode::Node(new)) = (old, new) else { return false };
    old.kind == ZnodeKind::Persistent
        && (old.data_length() == 0 || old.data == new.data)
        && (old.acl == ZnodeAcl::default() || old.acl == new.acl)
}
