//! The *roll*: the public keys by which the hosts of a cluster know each other, and the hosts that are revoked.
//!
//! A server leaves the roll in two steps. A revocation marks it as leaving, and the leader dismisses it once Raft no longer
//! counts on its vote. Start with [`RollChange`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::in_place::NO_ADMIN;
use super::recovery::{HostRevocations, LostRoll};
use super::{EnrollmentChange, HostRow, NewHost, SecretHash, is_rebuilt, saved, tables};
use crate::codec::stored;
use crate::limits::{MAX_ADMIN_TOKENS, MAX_REVOKED_HOSTS};
use crate::secret::Secret;
use crate::state::catalog::node_key;
use crate::state::declared::TableDeclaration;
use crate::state::lifecycle::{OnRestore, RestoreContext};
use crate::state::refusal::{Refusal, Result};
use crate::state::table::{self, Table, TableRow};
use crate::state::{Command, CommandExecution, Key, State, acl};

/// A point of the curve P-256.
pub type PublicKey = Vec<u8>;

/// What every host knows of the others. Only servers also know the keys of the client agents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRoll {
    /// Rises with each change that all hosts must learn.
    pub version: u64,
    /// By their node ids.
    pub servers: BTreeMap<Uuid, PublicKey>,
    /// The newest last. They only take a host out of gossip: a host without a row is refused whether it is here or not.
    pub revoked: Vec<RevokedRollEntry>,
    /// Endorses the first server of a cluster that is rebuilt from a backup. `None` after the revocation of a server, until
    /// the leader has made one that this server does not know.
    pub rebuild_key: Option<PublicKey>,
    /// The version with which the last recovery has begun, or 0.
    pub recovered_at: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokedRollEntry {
    pub id: Uuid,
    /// Otherwise it has expired, or was replaced, or was never enrolled.
    pub by_operator: bool,
}

impl HostRoll {
    pub fn revocation(&self, id: Uuid) -> Option<RevokedRollEntry> {
        self.revoked.iter().copied().find(|revoked| revoked.id == id)
    }

    pub(super) fn revoke(&mut self, revoked: RevokedRollEntry) {
        self.revoked.retain(|other| other.id != revoked.id);
        if self.revoked.len() >= MAX_REVOKED_HOSTS {
            let oldest = self.revoked.iter().position(|other| !other.by_operator);
            self.revoked.remove(oldest.unwrap_or(0));
        }
        self.revoked.push(revoked);
        self.version += 1;
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollRow {
    pub roll: Arc<HostRoll>,
    /// The private key of [`HostRoll::rebuild_key`], in PEM.
    pub rebuild_secret: Option<Secret>,
    /// The revoked servers that Raft may still count on, and whether an operator has revoked them.
    pub leaving: BTreeMap<Uuid, bool>,
    /// The accessors of the present and former tokens of `admin.env`, the newest last. A restore changes none of them.
    pub admins: Vec<Uuid>,
    /// The join tokens from before the last revocation. A revoked host may have them already, so they readmit none.
    pub older_tokens: Vec<SecretHash>,
    /// From a recovery until the next rotation of all secrets.
    pub lost: Option<LostRoll>,
    /// The hosts that an operator has revoked, by node id, for as long as the roll has that id.
    #[serde(default)]
    pub revoked_hosts: Arc<BTreeMap<Uuid, RevokedHost>>,
}

/// What people know a revoked host by.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokedHost {
    pub name: String,
    pub server: bool,
}

impl RollRow {
    /// The servers that are not revoked.
    pub fn staying(&self) -> Vec<Uuid> {
        self.roll.servers.keys().copied().filter(|id| !self.leaving.contains_key(id)).collect()
    }

    pub(super) fn add_admin(&mut self, accessor: Uuid) {
        if !self.admins.contains(&accessor) {
            self.admins.drain(..(self.admins.len() + 1).saturating_sub(MAX_ADMIN_TOKENS));
            self.admins.push(accessor);
        }
    }
}

/// A host by its node id. Once there is a roll, every client agent has such a row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostKeyRow {
    pub name: String,
    /// `None` while the host runs a release without host keys.
    pub key: Option<PublicKey>,
    /// The first version of the roll with this server's key. 0 for a client agent, and for the servers of the first roll.
    pub since: u64,
    /// The accessor of the host's previous ACL token, which stays valid until the host has the new one.
    pub former_token: Option<Uuid>,
}

/// The key rows of one state.
#[derive(Debug, Clone, Default)]
pub struct HostKeys(pub(super) Table<HostKeyRow>);

impl HostKeys {
    pub fn get(&self, id: Uuid) -> Option<&HostKeyRow> {
        self.0.get(id.as_bytes()).map(|row| &**row)
    }
}

/// A [`HostRoll::rebuild_key`] with its private key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RebuildKey {
    pub public: PublicKey,
    pub private: Secret,
}

/// Add new changes at the end. The reply is `false` if a change no longer applies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RollChange {
    /// From now on, hosts are admitted by their rows.
    Start(RebuildKey),
    /// [`EnrollmentChange::Join`] of a host that has proven its key.
    Join {
        token: SecretHash,
        host: NewHost,
        replaces: Option<Uuid>,
        key: PublicKey,
    },
    /// Records the node id of the host with this name and secret, and its key unless it has another.
    Identify {
        name: String,
        hash: SecretHash,
        id: Uuid,
        key: Option<PublicKey>,
    },
    /// Gives a host the accessor and the ACL token of `host`, if it still has the accessor `replaces`.
    ReplaceToken {
        host: NewHost,
        replaces: Uuid,
    },
    /// Takes a leaving server out of the roll.
    Dismiss(Uuid),
    /// Lists those of these members as revoked that have no row.
    Exclude(Vec<Uuid>),
    /// Does nothing while a server is leaving, because that server may still receive the log.
    SetRebuildKey(RebuildKey),
    Datacenter(Box<super::datacenters::DatacenterChange>),
    /// Gives a running cluster this CA, in PEM. Its roll then starts only at an operator's request.
    BeginInPlace {
        certificate: String,
        key: Secret,
    },
    /// Revokes a server, if the proposer has checked the quorum with today's [`RollRow::staying`].
    RevokeServer {
        name: String,
        staying: Vec<Uuid>,
    },
    /// Repeats what the lost servers have done before a recovery. The proposer has checked their signature.
    Repeat(HostRevocations),
}

impl From<RollChange> for Command {
    fn from(change: RollChange) -> Command {
        Command::Enrollment(EnrollmentChange::Roll(change).into())
    }
}

fn key(id: Uuid) -> Key {
    Key::from(&id.as_bytes()[..])
}

impl State {
    /// Does nothing if there is no roll.
    pub(super) fn edit_roll(&mut self, edit: impl FnOnce(&mut RollRow, &mut HostRoll)) {
        let Some(mut row) = self.enrollment().roll().cloned() else { return };
        let mut roll = HostRoll::clone(&row.roll);
        edit(&mut row, &mut roll);
        tables(self).roll.insert(Key::from(""), RollRow { roll: roll.into(), ..row });
    }

    /// Makes all hosts enroll again. They get what has changed, and can show a recovery that it has missed a change.
    pub(super) fn announce_change(&mut self) {
        self.edit_roll(|_, roll| roll.version += 1);
    }

    pub(super) fn change_roll(&mut self, change: &RollChange, step: &mut CommandExecution<'_>) -> Result<bool> {
        match change {
            RollChange::Start(_) if self.enrollment().roll().is_some() => return Ok(false),
            RollChange::Start(rebuild) => self.start_roll(rebuild),
            RollChange::BeginInPlace { certificate, key } => return Ok(self.begin_in_place(certificate, key)),
            RollChange::Join { token, host, replaces, key } => {
                return self.join_host(token, host, *replaces, Some(key), step);
            }
            RollChange::Identify { name, hash, id, key } => return self.identify_host(name, hash, *id, key.as_ref()),
            RollChange::ReplaceToken { host, replaces } => return self.replace_agent_token(host, *replaces, step),
            RollChange::Datacenter(change) => return self.change_datacenters(change),
            RollChange::Repeat(revocations) => return self.repeat_revocations(revocations, step),
            RollChange::RevokeServer { name, staying } => {
                let is_current = self.enrollment().roll().is_some_and(|row| row.staying() == *staying);
                let is_revoked = is_current && self.remove_host(name, true, step)?;
                if is_revoked {
                    self.end_join_tokens_of(None);
                }
                return Ok(is_revoked);
            }
            RollChange::Dismiss(id) => {
                let Some(&by_operator) = self.enrollment().roll().and_then(|row| row.leaving.get(id)) else {
                    return Ok(false);
                };
                self.edit_roll(|row, roll| {
                    row.leaving.remove(id);
                    roll.servers.remove(id);
                    roll.revoke(RevokedRollEntry { id: *id, by_operator });
                    (row.rebuild_secret, roll.rebuild_key) = (None, None);
                });
            }
            RollChange::Exclude(ids) => {
                let strangers = Vec::from_iter(ids.iter().filter(|id| self.is_stranger(**id)));
                if strangers.is_empty() {
                    return Ok(false);
                }
                let revoked = strangers.into_iter().map(|id| RevokedRollEntry { id: *id, by_operator: false });
                self.edit_roll(|_, roll| revoked.for_each(|revoked| roll.revoke(revoked)));
            }
            RollChange::SetRebuildKey(_) if self.enrollment().roll().is_none_or(|row| !row.leaving.is_empty()) => {
                return Ok(false);
            }
            RollChange::SetRebuildKey(RebuildKey { public, private }) => self.edit_roll(|row, roll| {
                (row.rebuild_secret, roll.rebuild_key) = (Some(private.clone()), Some(public.clone()));
                roll.version += 1;
            }),
        }
        Ok(true)
    }

    fn is_stranger(&self, id: Uuid) -> bool {
        let is_unlisted = |row: &RollRow| !row.roll.servers.contains_key(&id) && row.roll.revocation(id).is_none();
        self.enrollment().host_key(id).is_none() && self.enrollment().roll().is_some_and(is_unlisted)
    }

    fn start_roll(&mut self, rebuild: &RebuildKey) {
        let mut roll = HostRoll { version: 1, rebuild_key: Some(rebuild.public.clone()), ..HostRoll::default() };
        for (_, host) in self.enrollment.hosts.clone().prefix(b"", None) {
            match self.enrollment().key_of(host) {
                Some(key) if host.server => drop(roll.servers.insert(host.id, key.clone())),
                // A host with neither a key nor its ACL token counts as revoked.
                _ if host.server || self.enrollment().host_key(host.id).is_some() || !self.is_valid(host) => {}
                _ => self.insert_key(host, None, 0),
            }
        }
        let admins = Vec::from_iter(self.cluster_ca().map(|ca| ca.admin).filter(|admin| *admin != NO_ADMIN));
        let rebuild_secret = Some(rebuild.private.clone());
        let row = RollRow { roll: roll.into(), rebuild_secret, admins, ..RollRow::default() };
        tables(self).roll.insert(Key::from(""), row);
    }

    fn insert_key(&mut self, host: &HostRow, public: Option<&PublicKey>, since: u64) {
        let former_token = self.enrollment().key_row_of(host).and_then(|row| row.former_token);
        let row = HostKeyRow { name: host.name.clone(), key: public.cloned(), since, former_token };
        tables(self).keys.insert(key(host.id), row);
    }

    /// Enters a host whose row has just been written.
    pub(super) fn add_key(&mut self, host: &HostRow, public: Option<&PublicKey>) -> Result<()> {
        let Some(row) = self.enrollment().roll() else {
            if public.is_some() {
                self.insert_key(host, public, 0);
            }
            return Ok(());
        };
        let is_leaving = row.leaving.contains_key(&host.id);
        match self.enrollment().host_key(host.id) {
            Some(owner) if self.enrollment().key_row_of(host).is_none() => {
                return Err(Refusal::HostNameTaken { name: owner.name.clone() });
            }
            _ if is_leaving && !host.server => return Err(Refusal::JoinTokenForClients),
            _ => {}
        }
        let of_server = public.filter(|_| host.server);
        let mut since = 0;
        if of_server.is_some() || row.roll.revocation(host.id).is_some() {
            self.edit_roll(|row, roll| {
                roll.version += 1;
                roll.revoked.retain(|revoked| revoked.id != host.id);
                if let Some(public) = of_server {
                    since = roll.version;
                    // Its old key is revoked, and so is all that the copies of its disk know.
                    if row.leaving.remove(&host.id).is_some() {
                        (row.rebuild_secret, roll.rebuild_key) = (None, None);
                    }
                    roll.servers.insert(host.id, public.clone());
                }
            });
        }
        self.insert_key(host, public, since);
        Ok(())
    }

    /// Takes out a host whose row is gone, or has another id now. Returns its former ACL token.
    pub(super) fn remove_key(&mut self, host: &HostRow, by_operator: bool) -> Option<Uuid> {
        let is_shared = self.enrollment().host_key(host.id).is_some() && self.enrollment().key_row_of(host).is_none();
        let row = if is_shared { return None } else { tables(self).keys.remove(host.id.as_bytes()) };
        if self.enrollment().roll().is_some_and(|row| row.roll.servers.contains_key(&host.id)) {
            self.edit_roll(|row, _| _ = row.leaving.insert(host.id, by_operator));
        } else if by_operator {
            self.edit_roll(|_, roll| roll.revoke(RevokedRollEntry { id: host.id, by_operator }));
        }
        if by_operator && self.semantics().names_revoked_hosts() {
            self.edit_roll(|row, roll| {
                let hosts = Arc::make_mut(&mut row.revoked_hosts);
                hosts.insert(host.id, RevokedHost { name: host.name.clone(), server: host.server });
                hosts.retain(|id, _| row.leaving.contains_key(id) || roll.revocation(*id).is_some());
            });
        }
        row?.former_token
    }

    fn identify_host(&mut self, name: &str, hash: &SecretHash, id: Uuid, public: Option<&PublicKey>) -> Result<bool> {
        let Some(old) = self.enrollment().host_row(name).filter(|row| row.hash == *hash).cloned() else {
            return Ok(false);
        };
        if self.enrollment().key_of(&old).is_some_and(|stored| Some(stored) != public) {
            return Ok(false);
        }
        let host = HostRow { id, ..old.clone() };
        if old.id != id {
            if let Some(former) = self.remove_key(&old, false) {
                self.acl.drop_token(former);
            }
            tables(self).hosts.insert(node_key(name), host.clone());
        }
        self.add_key(&host, public).map(|()| true)
    }

    fn replace_agent_token(&mut self, new: &NewHost, replaces: Uuid, step: &mut CommandExecution<'_>) -> Result<bool> {
        let old = self.enrollment().host_row(&new.row.name).filter(|row| row.accessor == replaces);
        let Some((old, row)) = old.and_then(|old| Some((old.clone(), self.enrollment().key_row_of(old)?.clone())))
        else {
            return Ok(false);
        };
        if let Some(former) = row.former_token {
            self.change_acl(&acl::AclChange::DropToken(former), step)?;
        }
        let former_token = self.acl.token(replaces).map(|_| replaces);
        tables(self).keys.insert(key(old.id), HostKeyRow { former_token, ..row });
        tables(self).hosts.insert(node_key(&old.name), HostRow { accessor: new.row.accessor, ..old });
        let (former, extension) =
            (self.acl.token(replaces).cloned(), self.acl.extension(acl::AclExtensionOwner::Token(replaces)).cloned());
        let Some(former) = former else { return self.create_agent_token(new, step) };
        // It keeps what an operator has granted.
        let mut token =
            acl::AclToken { secret: new.agent_token.clone(), created: new.row.joined, ..former.token.clone() };
        token.grants.policies.retain(|id| self.acl.policy(*id).is_some());
        token.grants.roles.retain(|id| self.acl.role(*id).is_some());
        let create = acl::AclChange::SetToken { accessor: new.row.accessor, new: true, token, life: None };
        self.change_acl(&create.extended(extension.as_deref().cloned().unwrap_or_default()), step)
    }

    /// Comes after [`State::merge_hosts`]. Each host has the key row of the state that it comes from.
    fn merge_keys(&mut self, at: &RestoreContext<'_>) {
        tables(self).keys = at.current.enrollment.keys.clone();
        for (name, host) in self.enrollment.hosts.clone().prefix(b"", None) {
            if at.current.enrollment.hosts.get(name.as_bytes()).is_none()
                && self.enrollment().host_key(host.id).is_none()
            {
                let public = at.backup.enrollment().key_of(host);
                if public.is_some() || at.current.enrollment().roll().is_some() {
                    self.insert_key(host, public, 0);
                }
            }
        }
        let former_tokens = |state: &State| -> BTreeSet<Uuid> {
            state.enrollment.keys.prefix(b"", None).filter_map(|(_, row)| row.former_token).collect()
        };
        former_tokens(at.backup).into_iter().for_each(|accessor| _ = self.acl.drop_token(accessor));
        former_tokens(at.current).into_iter().for_each(|accessor| self.carry_over_token(accessor, at));
    }

    /// The tokens of `admin.env` stay as they are. Those of another cluster come with its backup, and join the list.
    fn keep_roll(&mut self, at: &RestoreContext<'_>) {
        tables(self).roll = at.current.enrollment.roll.clone();
        let Some(current) = at.current.enrollment().roll() else { return };
        // A rebuilt cluster keeps out the hosts that the backup has revoked.
        let revoked =
            at.backup.enrollment().roll().filter(|_| is_rebuilt(at)).into_iter().flat_map(|row| &row.roll.revoked);
        let is_new = |it: &&RevokedRollEntry| it.by_operator && self.is_stranger(it.id);
        let revoked = Vec::from_iter(revoked.filter(is_new).copied());
        self.edit_roll(|_, roll| revoked.into_iter().for_each(|revoked| roll.revoke(revoked)));
        let admin_of = |state: &State| state.cluster_ca().map(|ca| ca.admin);
        let saved = admin_of(at.backup)
            .into_iter()
            .chain(at.backup.enrollment().roll().into_iter().flat_map(|row| row.admins.clone()));
        let (known, foreign): (Vec<_>, Vec<_>) =
            saved.partition(|it| admin_of(at.current) == admin_of(at.backup) || current.admins.contains(it));
        for accessor in known.iter().chain(&current.admins) {
            self.acl.drop_token(*accessor);
            self.carry_over_token(*accessor, at);
        }
        let newest = current.admins.last().copied();
        self.edit_roll(|row, _| {
            row.admins.pop();
            foreign.into_iter().chain(newest).for_each(|accessor| row.add_admin(accessor));
        });
    }
}

stored!(HostKeyRow, "host key", version 11);

impl TableRow for RollRow {
    const TABLE: u8 = table::id::ROLL;
}

impl TableRow for HostKeyRow {
    const TABLE: u8 = table::id::HOST_KEYS;
}

pub(in crate::state) static ROLL: TableDeclaration<RollRow> = TableDeclaration {
    name: "roll of servers and revoked hosts",
    kind: "Roll",
    of: |state| &state.enrollment.roll,
    load: |state, key, row| drop(tables(state).roll.insert(key, row)),
    lifecycle: saved(OnRestore::Keep(State::keep_roll)),
};

pub(in crate::state) static HOST_KEYS: TableDeclaration<HostKeyRow> = TableDeclaration {
    name: "public keys of hosts",
    kind: "HostKey",
    of: |state| &state.enrollment.keys,
    load: |state, key, row| drop(tables(state).keys.insert(key, row)),
    lifecycle: saved(OnRestore::Merge(State::merge_keys)),
};
