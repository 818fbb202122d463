//! Each token's share of the storage quota, for the rows that no prefix counts: sessions, candidates and etcd's leases.
//!
//! Each of them is *charged* to the token or the user that has created it. A token that has used up its share gets no new
//! ones. Nothing here ends a session or a lease, or refuses anything else.
//!
//! Rows are charged only while a prefix has a quota. In any other cluster, a team could fill the storage quota with keys
//! anyway, and one application may need all of it. Start at [`State::within_token_share`].

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::campaign::Campaign;
use super::declared::TableDeclaration;
use super::digest::RowHash;
use super::etcd::EtcdChange;
use super::footprint::row_overhead;
use super::index::OrdMap;
use super::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, TableLifecycle,
};
use super::refusal::{Refusal, Result};
use super::table::{KeySelection, Table, TableRow, id};
use super::{Command, CommandExecution, CommandReply, Key, SessionStatus, State, TouchedRow, WatchSubject};
use crate::codec::stored;
use crate::limits::{
    MAX_WAITERS, MIN_TOKEN_SHARE, MODEST_TOKEN_BYTES, RAISED_TOKEN_SHARE, RAISED_TOKEN_SHARE_DIVISOR, SPARE_WAITERS,
    TOKEN_SHARE_DIVISOR,
};

/// What a charge adds for its own row: the overhead, the longer kind of key, and the fields.
const CHARGE_FOOTPRINT: u64 = row_overhead(id::CHARGES) + 64;

/// The beginnings of the keys of the rows.
const LEASE: &[u8] = b"l";
const SESSION: &[u8] = b"s";

/// What a token is charged for.
#[derive(Debug, Clone, Copy)]
enum ChargedItem {
    Lease(i64),
    /// A session with its campaign. Its charge lasts until its revoked holds have ended too.
    Session(Uuid),
}

impl ChargedItem {
    fn key(self) -> Key {
        match self {
            ChargedItem::Lease(id) => Key::joined(&[LEASE, &id.to_be_bytes()]),
            ChargedItem::Session(id) => Key::joined(&[SESSION, id.as_bytes()]),
        }
    }

    fn of_change(change: &TouchedRow) -> Option<ChargedItem> {
        if change.subject != WatchSubject::EtcdLease {
            return change.session().map(ChargedItem::Session);
        }
        let timer = Uuid::from_slice(change.key.as_bytes()).ok()?;
        Some(ChargedItem::Lease(timer.as_u64_pair().1.cast_signed()))
    }
}

/// The key of the row is [`ChargedItem::key`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TokenCharge {
    /// The id of a user, or the [principal](super::AclTables::principal) of a token. So neither another login nor a clone
    /// brings another share.
    pub principal: Uuid,
    pub bytes: u64,
    /// Leases survive a restore, and sessions do not.
    pub is_lease: bool,
}

stored!(TokenCharge, "charge of a token", version 13);

impl TableRow for TokenCharge {
    const TABLE: u8 = id::CHARGES;

    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.bytes(self.principal.as_bytes());
        hash.number(self.bytes);
        hash.number(self.is_lease.into());
        true
    }
}

pub(super) static CHARGES: TableDeclaration<TokenCharge> = TableDeclaration {
    name: "tokens of sessions and leases",
    kind: "TokenCharge",
    of: |state| &state.charges.rows,
    load: |state, key, row| Arc::make_mut(&mut state.charges).insert(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Share {
            keeps_own: None,
            share: |state, source| state.charges = source.charges.without_sessions().into(),
            renew: |row, _| row.is_lease.then_some(*row),
            stamp: |_, _| {},
        },
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct TokenChargeTable {
    rows: Table<TokenCharge>,
    /// The bytes of each principal. Derived from the rows, not stored.
    totals: OrdMap<Uuid, u64>,
}

impl TokenChargeTable {
    fn insert(&mut self, key: Key, charge: TokenCharge) {
        self.remove(&key);
        let total = self.totals.entry(charge.principal).or_default();
        *total = total.saturating_add(charge.bytes);
        self.rows.insert(key, charge);
    }

    fn remove(&mut self, key: &Key) {
        let Some(charge) = self.rows.remove(key.as_bytes()) else { return };
        match self.totals.get_mut(&charge.principal) {
            Some(total) if *total > charge.bytes => *total -= charge.bytes,
            _ => _ = self.totals.remove(&charge.principal),
        }
    }

    fn without_sessions(&self) -> TokenChargeTable {
        let mut rest = self.clone();
        self.rows.prefix(SESSION, None).for_each(|(key, _)| rest.remove(key));
        rest
    }

    pub fn assert_consistent(&self, state: &State) {
        let mut totals = BTreeMap::new();
        for (key, charge) in self.rows.prefix(b"", None) {
            *totals.entry(charge.principal).or_default() += charge.bytes;
            let id = &key.as_bytes()[1..];
            let item = match id.try_into() {
                Ok(lease) => ChargedItem::Lease(i64::from_be_bytes(lease)),
                Err(_) => ChargedItem::Session(Uuid::from_slice(id).unwrap_or_default()),
            };
            debug_assert!(!state.has_ended(item), "R11: a token is charged for {item:?}, which has ended");
        }
        self.totals.assert_entries(totals.into_iter());
    }
}

impl State {
    /// The bytes that the sessions, candidates and leases of one token may take. `None` if they have no limit.
    pub fn token_share(&self) -> Option<u64> {
        if self.prefix_quotas.is_empty() {
            return None;
        }
        let quota = self.storage_quota()?;
        let raised = (quota / RAISED_TOKEN_SHARE_DIVISOR).clamp(MIN_TOKEN_SHARE, RAISED_TOKEN_SHARE);
        Some(raised.max(quota / TOKEN_SHARE_DIVISOR))
    }

    /// The bytes that each user, and each [principal](super::AclTables::principal) of tokens, has of its share.
    pub fn charged_bytes(&self) -> impl Iterator<Item = (Uuid, u64)> {
        self.charges.totals.iter().map(|(principal, bytes)| (*principal, *bytes))
    }

    /// How many waiters the queues of all locks may have if this session is to join them. A share has room for enough
    /// candidates to fill the queues, so spare places are kept for the tokens that have few sessions.
    pub(super) fn max_waiters_for(&self, session: Uuid) -> usize {
        let charge = self.charges.rows.get(ChargedItem::Session(session).key().as_bytes());
        match charge.and_then(|charge| self.charges.totals.get(&charge.principal)) {
            Some(bytes) if *bytes <= MODEST_TOKEN_BYTES => MAX_WAITERS + SPARE_WAITERS,
            _ => MAX_WAITERS,
        }
    }

    /// [`State::dispatch_to_table`], which also charges the caller for a new session, campaign or lease.
    pub(super) fn within_token_share(
        &mut self,
        command: &Command,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        let Some((item, principal)) = self.new_charge(command, step.token) else {
            return self.dispatch_to_table(command, step);
        };
        // As with a quota, the row that reaches the share is the last one. So no command has to be undone.
        let bytes = self.charges.totals.get(&principal).copied().unwrap_or(0);
        if let Some(share) = self.token_share().filter(|share| bytes >= *share) {
            return Err(Refusal::TokenShareExceeded { bytes, share });
        }
        let reply = self.dispatch_to_table(command, step)?;
        // A client with too many sessions gets none, but no refusal either.
        if !self.has_ended(item) {
            let is_lease = matches!(item, ChargedItem::Lease(_));
            let charge = TokenCharge { principal, bytes: CHARGE_FOOTPRINT + self.footprint_of(item), is_lease };
            Arc::make_mut(&mut self.charges).insert(item.key(), charge);
        }
        Ok(reply)
    }

    /// Removes the charges of the sessions and leases that these changes have ended.
    pub(super) fn end_charges(&mut self, changes: &[TouchedRow]) {
        if self.charges.rows.len() == 0 {
            return;
        }
        for item in changes.iter().filter_map(ChargedItem::of_change) {
            if self.has_ended(item) {
                Arc::make_mut(&mut self.charges).remove(&item.key());
            }
        }
    }

    /// What a command creates or enlarges, and who is charged for it.
    fn new_charge(&self, command: &Command, token: Option<Uuid>) -> Option<(ChargedItem, Uuid)> {
        let item = match command {
            Command::SessionCreate { id, .. } | Command::SessionCreateWithin { id, .. } => ChargedItem::Session(*id),
            Command::Campaign(campaign) if self.is_new_campaign(campaign) => ChargedItem::Session(campaign.session),
            Command::Etcd(change) => match **change {
                EtcdChange::Grant { lease, .. } if self.etcd.lease(lease).is_none() => ChargedItem::Lease(lease),
                _ => return None,
            },
            _ => return None,
        };
        // Only cluster version 13 has quotas of prefixes, so the table stays empty until then.
        if self.prefix_quotas.is_empty() {
            return None;
        }
        // A campaign counts for the token of its session.
        let owner = self.charges.rows.get(item.key().as_bytes()).map(|charge| charge.principal);
        Some((item, owner.or_else(|| Some(self.acl.principal(token?)))?))
    }

    fn is_new_campaign(&self, campaign: &Campaign) -> bool {
        self.sessions.get(campaign.session).is_some() && self.candidacy(campaign.session).is_none()
    }

    fn has_ended(&self, item: ChargedItem) -> bool {
        match item {
            ChargedItem::Lease(id) => self.etcd.lease(id).is_none(),
            ChargedItem::Session(id) => self.session_status(id) == SessionStatus::Gone,
        }
    }

    fn footprint_of(&self, item: ChargedItem) -> u64 {
        match item {
            ChargedItem::Lease(id) => self.etcd.leases.usage(KeySelection::Exact(&id.to_be_bytes())).bytes,
            ChargedItem::Session(id) => {
                let key = KeySelection::Exact(id.as_bytes());
                self.sessions.rows.usage(key).bytes + self.candidacies.rows.usage(key).bytes
            }
        }
    }
}
