//! The cluster CA, the join tokens and the enrolled hosts of a cluster that `-init` has created.
//!
//! The state has only hashes of the secrets of join tokens and hosts. One entry uses a join token, records the host and
//! creates its ACL token, so no crash leaves half a host. [`EnrollmentChange`] writes these tables, and `view.rs` reads
//! them.

mod bookkeeping;
pub mod datacenters;
pub(crate) mod in_place;
pub mod recovery;
pub mod roll;
pub mod rotation;
#[cfg(test)]
pub(super) mod tests;
pub mod token_labels;
pub mod view;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use self::roll::{HostKeyRow, PublicKey, RollRow};
use self::view::EnrollmentView;
use super::acl::{self, AclExtension, AclGrants, AclToken, NodeIdentity, TemplatedPolicy};
use super::catalog::node_key;
use super::declared::TableDeclaration;
use super::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, RestoreContext, TableLifecycle,
};
use super::refusal::{Refusal, Result};
use super::table::{self, Table, TableRow};
use super::{CommandExecution, CommandReply, Key, State};
use crate::codec::{self, stored};
use crate::limits::MAX_JOIN_TOKENS;
use crate::secret::Secret;

pub use self::bookkeeping::EnrollmentBookkeepingChange;

/// The SHA-256 of a random secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretHash([u8; 32]);

impl SecretHash {
    pub fn of(secret: &Secret) -> SecretHash {
        SecretHash(Sha256::digest(&secret.0).into())
    }

    /// The public name of a join token.
    pub fn id(&self) -> String {
        codec::hex(&self.0[..8])
    }
}

/// The servers sign with their own copies. This one is for a rebuild from a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaRow {
    /// In PEM, like the key.
    pub certificate: String,
    pub key: Secret,
    /// The accessor id of the first token of `admin.env`. A cluster that has moved in place has a marker here.
    pub admin: Uuid,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinTokenRow {
    pub hash: SecretHash,
    /// Whether it adds servers or client agents.
    pub server: bool,
    /// In milliseconds since 1970, like all times here.
    pub expires: u64,
    /// `None` for any number.
    pub uses_left: Option<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRow {
    pub name: String,
    pub id: Uuid,
    pub server: bool,
    pub hash: SecretHash,
    /// That of its ACL token. A host without a key is no longer enrolled if that token is deleted.
    pub accessor: Uuid,
    pub joined: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewHost {
    pub row: HostRow,
    pub datacenter: String,
    pub agent_token: Secret,
}

/// Add new changes at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EnrollmentChange {
    /// Records the CA and the first server. The reply is `false` if there is a CA.
    Init(CaRow, NewHost),
    /// Also deletes the join tokens that have expired.
    CreateToken {
        token: JoinTokenRow,
        now: u64,
    },
    /// By id. The reply is `false` if there is none, also for the next.
    RevokeToken(String),
    /// By name. Also deletes its ACL token.
    RevokeHost(String),
    /// Does nothing if the host is enrolled, so a repetition does not use the join token again.
    Join {
        token: SecretHash,
        host: NewHost,
        /// The accessor of the host with this name that the proposer has found to be dead.
        replaces: Option<Uuid>,
    },
    /// Revokes a host, unless it has returned to the catalog or its name has a new owner.
    ExpireHost {
        name: String,
        accessor: Uuid,
    },
    /// Changes the keys of the hosts, or the other datacenters.
    Roll(roll::RollChange),
    /// Takes a step of a rotation of secrets.
    Rotate(Box<rotation::RotationAction>),
    Bookkeeping(Box<EnrollmentBookkeepingChange>),
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct EnrollmentTables {
    /// At most one row, with the empty key.
    ca: Table<CaRow>,
    /// By id.
    tokens: Table<JoinTokenRow>,
    /// The same.
    token_labels: Table<token_labels::LabelRow>,
    /// By name in lower case.
    hosts: Table<HostRow>,
    /// By name.
    datacenters: Table<datacenters::DatacenterRow>,
    /// By node id.
    keys: Table<HostKeyRow>,
    /// At most one row, with the empty key.
    roll: Table<RollRow>,
    /// The same.
    rotation: Table<rotation::RotationRow>,
}

impl State {
    pub(super) fn enrollment(&self) -> EnrollmentView<'_> {
        EnrollmentView::of(self)
    }

    pub fn cluster_ca(&self) -> Option<&CaRow> {
        self.enrollment.ca.get(b"").map(|row| &**row)
    }

    /// Also some that have expired.
    pub fn join_tokens(&self) -> impl Iterator<Item = &JoinTokenRow> {
        self.enrollment.tokens.prefix(b"", None).map(|(_, row)| &**row)
    }

    pub fn enrolled_hosts(&self) -> impl Iterator<Item = &HostRow> {
        self.enrollment.hosts.prefix(b"", None).map(|(_, row)| &**row).filter(|row| self.is_valid(row))
    }

    pub fn enrolled_host(&self, name: &str) -> Option<&HostRow> {
        self.enrollment.hosts.get(node_key(name).as_bytes()).map(|row| &**row).filter(|row| self.is_valid(row))
    }

    /// A host that can prove its key gets a new ACL token.
    fn is_valid(&self, host: &HostRow) -> bool {
        self.acl.token(host.accessor).is_some() || self.enrollment().key_of(host).is_some()
    }

    /// Whether a host has joined with this name, this secret and this role.
    pub fn is_enrolled(&self, host: &HostRow) -> bool {
        self.enrolled_host(&host.name).is_some_and(|row| (row.hash, row.server) == (host.hash, host.server))
    }

    /// The join token with this hash.
    ///
    /// # Errors
    /// It does not admit this host.
    pub fn authorize_join(&self, hash: &SecretHash, host: &HostRow) -> Result<&JoinTokenRow> {
        let token = self.enrollment.tokens.get(hash.id().as_bytes());
        let token = token.filter(|token| token.hash == *hash && host.joined < token.expires);
        let token = token.ok_or(Refusal::InvalidJoinToken)?;
        let concerns_server = host.server || self.enrolled_host(&host.name).is_some_and(|old| old.server);
        if concerns_server && !token.server { Err(Refusal::JoinTokenForClients) } else { Ok(token) }
    }

    /// The caller undoes a refused change.
    pub(super) fn change_enrollment(
        &mut self,
        change: &EnrollmentChange,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        let has_changed = match change {
            EnrollmentChange::Init(..) if self.cluster_ca().is_some() => false,
            EnrollmentChange::Init(ca, host) => {
                tables(self).ca.insert(Key::from(""), ca.clone());
                self.add_host(host, None, step)?
            }
            EnrollmentChange::CreateToken { token, now } => self.create_join_token(token, *now)?,
            EnrollmentChange::RevokeToken(id) => {
                let was_valid = tables(self).tokens.remove(id.as_bytes()).is_some();
                if was_valid {
                    self.announce_change();
                }
                was_valid
            }
            EnrollmentChange::RevokeHost(name) => self.remove_host(name, true, step)?,
            EnrollmentChange::ExpireHost { name, accessor } => {
                let is_due = self.enrolled_host(name).is_some_and(|host| host.accessor == *accessor);
                is_due && self.catalog().node(name).is_none() && self.remove_host(name, false, step)?
            }
            EnrollmentChange::Join { token, host, replaces } => self.join_host(token, host, *replaces, None, step)?,
            EnrollmentChange::Roll(change) => self.change_roll(change, step)?,
            EnrollmentChange::Rotate(change) => self.rotate(change, step)?,
            EnrollmentChange::Bookkeeping(change) => self.apply_bookkeeping(change, step)?,
        };
        // No read waits for these tables.
        step.changed |= has_changed;
        Ok(CommandReply::Done(has_changed))
    }

    fn join_host(
        &mut self,
        token: &SecretHash,
        host: &NewHost,
        replaces: Option<Uuid>,
        key: Option<&PublicKey>,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        if self.is_enrolled(&host.row) {
            return Ok(false);
        }
        self.use_join_token(token, &host.row)?;
        if self.enrolled_host(&host.row.name).is_some_and(|old| Some(old.accessor) != replaces) {
            return Err(Refusal::HostNameTaken { name: host.row.name.clone() });
        }
        self.add_host(host, key, step)
    }

    fn create_join_token(&mut self, token: &JoinTokenRow, now: u64) -> Result<bool> {
        let expired =
            Vec::from_iter(self.join_tokens().filter(|token| token.expires <= now).map(|token| token.hash.id()));
        let tokens = &mut tables(self).tokens;
        for id in expired {
            tokens.remove(id.as_bytes());
        }
        if tokens.len() >= MAX_JOIN_TOKENS {
            return Err(Refusal::TooManyJoinTokens);
        }
        tokens.insert(Key::from(&*token.hash.id()), token.clone());
        Ok(true)
    }

    fn use_join_token(&mut self, hash: &SecretHash, host: &HostRow) -> Result<()> {
        let token = self.authorize_join(hash, host)?.clone();
        let key = Key::from(&*token.hash.id());
        match token.uses_left {
            None => {}
            Some(..=1) => drop(tables(self).tokens.remove(key.as_bytes())),
            Some(uses) => drop(tables(self).tokens.insert(key, JoinTokenRow { uses_left: Some(uses - 1), ..token })),
        }
        Ok(())
    }

    fn add_host(&mut self, host: &NewHost, key: Option<&PublicKey>, step: &mut CommandExecution<'_>) -> Result<bool> {
        self.remove_host(&host.row.name, false, step)?;
        tables(self).hosts.insert(node_key(&host.row.name), host.row.clone());
        self.add_key(&host.row, key)?;
        self.create_agent_token(host, step)
    }

    /// It may write its own node, and read what DNS serves.
    fn create_agent_token(&mut self, host: &NewHost, step: &mut CommandExecution<'_>) -> Result<bool> {
        let NewHost { row, datacenter, agent_token } = host;
        let nodes = vec![NodeIdentity { name: row.name.clone(), datacenter: datacenter.clone() }];
        let token = AclToken {
            secret: agent_token.clone(),
            description: format!("Agent token of {}", row.name),
            grants: AclGrants { nodes, ..AclGrants::default() },
            local: true,
            created: row.joined,
            ends: None,
        };
        let templates = vec![TemplatedPolicy { template: "builtin/dns".into(), ..TemplatedPolicy::default() }];
        let create = acl::AclChange::SetToken { accessor: row.accessor, new: true, token, life: None };
        self.change_acl(&create.extended(AclExtension { templates, ..AclExtension::default() }), step)
    }

    fn remove_host(&mut self, name: &str, by_operator: bool, step: &mut CommandExecution<'_>) -> Result<bool> {
        let Some(old) = tables(self).hosts.remove(node_key(name).as_bytes()) else { return Ok(false) };
        if by_operator {
            self.note_revocation();
            self.record_revocation(old.id);
        }
        for accessor in self.remove_key(&old, by_operator).into_iter().chain([old.accessor]) {
            self.change_acl(&acl::AclChange::DropToken(accessor), step)?;
        }
        Ok(true)
    }

    /// A restore locks out neither a running host nor `admin.env`, so their ACL tokens are carried over. Only a rebuilt
    /// cluster, which has the backup's CA with another admin, adds the backup's hosts. For any other cluster, a host that
    /// only the backup has is revoked or foreign.
    fn merge_hosts(&mut self, at: &RestoreContext<'_>) {
        let own_ca = at.current.cluster_ca();
        if is_rebuilt(at) {
            tables(self).hosts = at.backup.enrollment.hosts.clone();
            let is_decided = |host: &&HostRow| {
                let revocation = at.current.enrollment().roll().and_then(|row| row.roll.revocation(host.id));
                revocation.is_some_and(|it| it.by_operator) || at.current.enrollment().host_key(host.id).is_some()
            };
            // A host that has joined this cluster is added again below.
            for host in at.backup.enrolled_hosts().filter(is_decided) {
                tables(self).hosts.remove(node_key(&host.name).as_bytes());
                self.acl.drop_token(host.accessor);
            }
        } else {
            for host in at.backup.enrolled_hosts() {
                self.acl.drop_token(host.accessor);
            }
        }
        for host in at.current.enrolled_hosts() {
            if let Some(replaced) = tables(self).hosts.insert(node_key(&host.name), host.clone()) {
                self.acl.drop_token(replaced.accessor);
            }
            self.carry_over_token(host.accessor, at);
        }
        if let Some(ca) = own_ca {
            self.carry_over_token(ca.admin, at);
        }
    }

    fn carry_over_token(&mut self, accessor: Uuid, at: &RestoreContext<'_>) {
        let Some(row) = at.current.acl.token(accessor).and_then(|row| row.restored(at)) else { return };
        if let Some((same_secret, _)) = self.acl.by_secret(&row.token.secret.0) {
            self.acl.drop_token(same_secret);
        }
        let owner = acl::AclExtensionOwner::Token(accessor);
        self.acl.load_token(Key::from(&accessor.as_bytes()[..]), row);
        self.acl.extend(owner, at.current.acl.extension(owner).map(|it| AclExtension::clone(it)).unwrap_or_default());
    }
}

/// Also if this cluster has no CA. A backup without one has only the hosts that another backup has brought.
fn is_rebuilt(at: &RestoreContext<'_>) -> bool {
    let cas = at.current.cluster_ca().zip(at.backup.cluster_ca());
    let takes_any = at.current.cluster_ca().is_none() || !at.current.semantics().restore_needs_ca_for_hosts();
    cas.map_or(takes_any, |(current, saved)| current.certificate == saved.certificate && current.admin != saved.admin)
}

fn tables(state: &mut State) -> &mut EnrollmentTables {
    Arc::make_mut(&mut state.enrollment)
}

stored!(CaRow, "cluster CA", version 10);
stored!(JoinTokenRow, "join token row", version 10);
stored!(HostRow, "enrolled host", version 10);

impl TableRow for CaRow {
    const TABLE: u8 = table::id::CLUSTER_CA;
}

impl TableRow for JoinTokenRow {
    const TABLE: u8 = table::id::JOIN_TOKENS;
}

impl TableRow for HostRow {
    const TABLE: u8 = table::id::HOSTS;
}

pub(super) const fn saved<R>(restore: OnRestore<R>) -> TableLifecycle<R> {
    TableLifecycle {
        backup: OnBackup::Saved,
        restore,
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    }
}

pub(super) static CLUSTER_CA: TableDeclaration<CaRow> = TableDeclaration {
    name: "cluster CA",
    kind: "ClusterCA",
    of: |state| &state.enrollment.ca,
    load: |state, key, row| drop(tables(state).ca.insert(key, row)),
    lifecycle: saved(OnRestore::Keep(|state, at| tables(state).ca = at.current.enrollment.ca.clone())),
};

pub(super) static JOIN_TOKENS: TableDeclaration<JoinTokenRow> = TableDeclaration {
    name: "join tokens",
    kind: "JoinToken",
    of: |state| &state.enrollment.tokens,
    load: |state, key, row| drop(tables(state).tokens.insert(key, row)),
    lifecycle: TableLifecycle::unsaved(
        |state| tables(state).tokens = Table::default(),
        OnRestore::Keep(|state, at| tables(state).tokens = at.current.enrollment.tokens.clone()),
    ),
};

pub(super) static HOSTS: TableDeclaration<HostRow> = TableDeclaration {
    name: "enrolled hosts",
    kind: "Host",
    of: |state| &state.enrollment.hosts,
    load: |state, key, row| drop(tables(state).hosts.insert(key, row)),
    lifecycle: saved(OnRestore::Merge(State::merge_hosts)),
};
