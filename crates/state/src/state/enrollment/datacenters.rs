//! The other datacenters of a managed cluster: a copy of each one's roll, by which the WAN port admits their servers.
//!
//! The primary datacenter decides which datacenters there are, and each datacenter decides which servers it has. Both
//! arrive in a [`Report`]. The proposer has checked who sent it. Start with [`DatacenterChange`].

#[cfg(test)]
pub(in crate::state) mod tests;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::roll::{HostRoll, RollChange};
use super::{HostRow, JoinTokenRow, SecretHash, is_rebuilt, saved, tables};
use crate::codec::stored;
use crate::limits::{MAX_ADMIN_TOKENS, MAX_DATACENTERS, MAX_REVOKED_HOSTS};
use crate::state::declared::TableDeclaration;
use crate::state::lifecycle::{OnRestore, RestoreContext};
use crate::state::refusal::{Refusal, Result};
use crate::state::table::{self, Table, TableRow};
use crate::state::{Command, Key, State};

/// The servers that are joining one other datacenter at the same time.
const MAX_TICKETS: usize = 64;

/// What datacenters know of each other.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FederatedDatacenter {
    pub name: String,
    /// The node id of its first server, which tells it from a revoked one with the same name. Nil for the primary one.
    #[serde(rename = "founder")]
    pub first_server: Uuid,
    /// Without the revoked hosts. It has version 0 until the first report, and no servers after a revocation.
    pub roll: Arc<HostRoll>,
    /// The addresses of its WAN ports.
    pub wan: Vec<String>,
    /// Where further servers enroll, and the fingerprint of the CA that they find there.
    pub servers: Vec<String>,
    pub ca: [u8; 32],
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatacenterRow {
    pub datacenter: FederatedDatacenter,
    /// The servers that have left its roll, the newest last. They only take a server out of gossip.
    pub former: Vec<Uuid>,
    /// The *tickets* that the primary datacenter has issued for this one: join tokens for one further server each.
    pub issued: Vec<JoinTokenRow>,
    /// Those in its last report, so that a repeated report revives none.
    received: Vec<JoinTokenRow>,
}

impl DatacenterRow {
    pub fn is_revoked(&self) -> bool {
        self.datacenter.roll.servers.is_empty()
    }

    fn with(&self, mut datacenter: FederatedDatacenter) -> DatacenterRow {
        let servers = &datacenter.roll.servers;
        let known = self.former.iter().chain(self.datacenter.roll.servers.keys());
        let mut former = Vec::from_iter(known.copied().filter(|id| !servers.contains_key(id)));
        former.drain(..former.len().saturating_sub(MAX_REVOKED_HOSTS));
        // A leader whose own WAN port is closed knows no addresses.
        if datacenter.wan.is_empty() && datacenter.first_server == self.datacenter.first_server {
            datacenter.wan.clone_from(&self.datacenter.wan);
        }
        DatacenterRow { datacenter, former, ..self.clone() }
    }

    fn revoked(&self) -> DatacenterRow {
        let empty = FederatedDatacenter { name: self.datacenter.name.clone(), ..FederatedDatacenter::default() };
        DatacenterRow { issued: Vec::new(), ..self.with(empty) }
    }
}

/// What the leader of a datacenter tells another datacenter.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub sender: FederatedDatacenter,
    /// Only from the primary datacenter.
    pub directory: Option<Directory>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Directory {
    /// All but the sender and the receiver. Any other is revoked.
    pub others: Vec<FederatedDatacenter>,
    pub tickets: Vec<JoinTokenRow>,
    /// See [`RollRow::admins`](super::roll::RollRow::admins). A secondary datacenter needs them in a restore, and once it is promoted.
    pub admins: Vec<Uuid>,
}

impl Report {
    /// Whether it changes this state.
    pub fn is_new(&self, state: &State) -> bool {
        self.new_admins(state).is_some() || !state.enrollment().datacenters().changed_by(self).is_empty()
    }

    fn new_admins(&self, state: &State) -> Option<&[Uuid]> {
        let admins = &self.directory.as_ref()?.admins;
        let newest = &admins[admins.len().saturating_sub(MAX_ADMIN_TOKENS)..];
        (state.enrollment().roll()?.admins != newest).then_some(newest)
    }
}

/// The rows of one state.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DatacenterTable(pub(super) Table<DatacenterRow>);

impl DatacenterTable {
    /// Also the revoked ones.
    pub fn all(&self) -> impl Iterator<Item = &DatacenterRow> {
        self.0.prefix(b"", None).map(|(_, row)| &**row)
    }

    pub fn admitted(&self) -> impl Iterator<Item = &DatacenterRow> {
        self.all().filter(|row| !row.is_revoked())
    }

    /// `None` if it is revoked.
    pub fn get(&self, name: &str) -> Option<&DatacenterRow> {
        self.0.get(name.as_bytes()).map(|row| &**row).filter(|row| !row.is_revoked())
    }

    pub fn is_full(&self) -> bool {
        self.admitted().count() >= MAX_DATACENTERS
    }

    fn replaced(&self, datacenter: FederatedDatacenter) -> DatacenterRow {
        match self.0.get(datacenter.name.as_bytes()) {
            Some(row) => row.with(datacenter),
            None => DatacenterRow { datacenter, ..DatacenterRow::default() },
        }
    }

    /// The rows that a report changes, the revoked ones first.
    fn changed_by(&self, Report { sender, directory }: &Report) -> Vec<DatacenterRow> {
        let first_server = self.get(&sender.name).map_or(sender.first_server, |row| row.datacenter.first_server);
        let (mut of_sender, mut rows) =
            (self.replaced(FederatedDatacenter { first_server, ..sender.clone() }), Vec::new());
        if let Some(Directory { others, tickets, .. }) = directory {
            of_sender.received = tickets.iter().take(MAX_TICKETS).cloned().collect();
            let is_listed = |name: &String| *name == sender.name || others.iter().any(|other| other.name == *name);
            rows.extend(self.admitted().filter(|row| !is_listed(&row.datacenter.name)).map(DatacenterRow::revoked));
            let is_new = |other: &&FederatedDatacenter| {
                let known = self.get(&other.name).map(|row| &row.datacenter);
                known.is_none_or(|known| {
                    known.first_server != other.first_server || known.roll.version < other.roll.version
                })
            };
            rows.extend(others.iter().filter(is_new).map(|other| self.replaced(other.clone())));
        }
        rows.push(of_sender);
        rows.retain(|row| self.get(&row.datacenter.name) != Some(row));
        rows
    }
}

/// The reply is `false` if the table has changed since the proposer read it. Add new changes at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DatacenterChange {
    /// Uses a join token for the first server of a datacenter.
    Bootstrap {
        token: SecretHash,
        now: u64,
        datacenter: FederatedDatacenter,
    },
    /// Uses a join token for a further server, whose ticket has this hash.
    Admit {
        token: SecretHash,
        now: u64,
        name: String,
        ticket: SecretHash,
    },
    /// `seen` is the version of the sender's roll here. It is `None` for the first report that a new datacenter gets.
    Hear {
        report: Report,
        seen: Option<u64>,
        now: u64,
    },
    Revoke(String),
    /// Raises the version of the own roll above this one, which another datacenter has from before a recovery.
    Overtake(u64),
}

impl From<DatacenterChange> for Command {
    fn from(change: DatacenterChange) -> Command {
        RollChange::Datacenter(change.into()).into()
    }
}

/// A server of another datacenter, which takes no name here.
pub(super) fn applicant(token: &SecretHash, now: u64) -> HostRow {
    HostRow { name: String::new(), id: Uuid::nil(), server: true, hash: *token, accessor: Uuid::nil(), joined: now }
}

impl State {
    pub(super) fn change_datacenters(&mut self, change: &DatacenterChange) -> Result<bool> {
        let known = self.enrollment().datacenters();
        let row = match change {
            DatacenterChange::Bootstrap { datacenter, .. }
                if known.get(&datacenter.name).is_some() || known.is_full() =>
            {
                return Ok(false);
            }
            DatacenterChange::Bootstrap { token, now, datacenter } => {
                self.use_join_token(token, &applicant(token, *now))?;
                known.replaced(datacenter.clone())
            }
            DatacenterChange::Admit { token, now, name, ticket } => {
                let row = known.get(name).filter(|row| row.issued.iter().all(|issued| issued.hash != *ticket));
                let Some(mut row) = row.cloned() else { return Ok(false) };
                let expires = self.enrollment().authorize_server(token, *now)?.expires;
                self.use_join_token(token, &applicant(token, *now))?;
                row.issued.retain(|issued| *now < issued.expires);
                row.issued.drain(..(row.issued.len() + 1).saturating_sub(MAX_TICKETS));
                row.issued.push(JoinTokenRow { hash: *ticket, server: true, expires, uses_left: Some(1) });
                row
            }
            DatacenterChange::Revoke(name) => {
                let Some(revoked) = known.get(name).map(DatacenterRow::revoked) else { return Ok(false) };
                self.end_join_tokens_of(Some(name));
                revoked
            }
            DatacenterChange::Hear { report, seen, now } => return self.hear_report(report, *seen, *now),
            DatacenterChange::Overtake(version) => {
                self.edit_roll(|_, roll| roll.version = roll.version.max(version.saturating_add(1)));
                return Ok(true);
            }
        };
        self.set_datacenter(row);
        // The version orders the directories too.
        self.announce_change();
        Ok(true)
    }

    pub(in crate::state) fn hear_report(&mut self, report: &Report, seen: Option<u64>, now: u64) -> Result<bool> {
        let known = self.enrollment().datacenters();
        let sender = known.get(&report.sender.name);
        if sender.map(|row| row.datacenter.roll.version) != seen {
            return Ok(false);
        }
        let tickets = report.directory.iter().flat_map(|directory| &directory.tickets).take(MAX_TICKETS);
        for ticket in tickets.filter(|it| now < it.expires && sender.is_none_or(|row| !row.received.contains(it))) {
            match self.create_join_token(ticket, now) {
                // That must not hold up a revocation in the same report.
                Ok(_) | Err(Refusal::TooManyJoinTokens) => {}
                Err(refusal) => return Err(refusal),
            }
        }
        if let Some(admins) = report.new_admins(self) {
            self.edit_roll(|row, _| row.admins = admins.into());
        }
        known.changed_by(report).into_iter().for_each(|row| self.set_datacenter(row));
        Ok(true)
    }

    /// Gives a datacenter an earlier roll again, unless it was revoked or bootstrapped anew since.
    pub(in crate::state) fn put_back_datacenter(&mut self, former: FederatedDatacenter) -> bool {
        let known = self.enrollment().datacenters();
        let is_same = known.get(&former.name).is_some_and(|row| row.datacenter.first_server == former.first_server);
        if is_same {
            self.set_datacenter(known.replaced(former));
        }
        is_same
    }

    /// Also the tickets that another datacenter has not received yet.
    pub(super) fn drop_join_tokens(&mut self) {
        tables(self).tokens = Table::default();
        for row in self.enrollment().datacenters().all().filter(|row| !row.issued.is_empty()) {
            self.set_datacenter(DatacenterRow { issued: Vec::new(), ..row.clone() });
        }
    }

    /// In a full table, a new datacenter takes the place of a revoked one.
    fn set_datacenter(&mut self, row: DatacenterRow) {
        let (known, name) = (self.enrollment().datacenters(), Key::from(&*row.datacenter.name));
        if known.0.len() >= MAX_DATACENTERS && known.0.get(name.as_bytes()).is_none() {
            let Some(revoked) = known.all().find(|row| row.is_revoked()) else { return };
            tables(self).datacenters.remove(revoked.datacenter.name.as_bytes());
        }
        if known.get(&row.datacenter.name).is_some_and(|old| old.former != row.former) {
            self.note_revocation();
        }
        tables(self).datacenters.insert(name, row);
    }

    /// As with hosts, only a rebuilt cluster adds those of the backup. Their tickets may have been used since.
    fn merge_datacenters(&mut self, at: &RestoreContext<'_>) {
        tables(self).datacenters = at.current.enrollment.datacenters.clone();
        for row in at.backup.enrollment().datacenters().all().filter(|_| is_rebuilt(at)) {
            if self.enrollment.datacenters.get(row.datacenter.name.as_bytes()).is_none() {
                self.set_datacenter(DatacenterRow { issued: Vec::new(), ..row.clone() });
            }
        }
    }
}

stored!(DatacenterRow, "other datacenter", version 11);

impl TableRow for DatacenterRow {
    const TABLE: u8 = table::id::DATACENTERS;
}

pub(in crate::state) static DATACENTERS: TableDeclaration<DatacenterRow> = TableDeclaration {
    name: "rolls of other datacenters",
    kind: "Datacenter",
    of: |state| &state.enrollment.datacenters,
    load: |state, key, row| drop(tables(state).datacenters.insert(key, row)),
    lifecycle: saved(OnRestore::Merge(State::merge_datacenters)),
};
