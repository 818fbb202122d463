//! Which keys a command writes, and the refusal of direct writes to a folder that demands a review (C4).

use bytes::Bytes;
use uuid::Uuid;

use super::{AppliedRule, FolderChange, FolderRuleTable, KeyEdit, ValueFormat};
use crate::state::campaign::CampaignTerms;
use crate::state::refusal::{Refusal, Result};
use crate::state::session::SessionBehavior;
use crate::state::txn::{KvVerb, TxnOperation};
use crate::state::{Command, CommandExecution, CommandReply, Key, State};

/// The beginning of the refusal.
pub const REVIEW_REQUIRED: &str = "Review required";

/// What a command does to a key.
#[derive(Debug, Clone, Copy)]
pub enum KeyWrite<'a> {
    Set(&'a Key, &'a Bytes),
    /// A session takes the lock, which creates the key if it is missing.
    Lock(&'a Key, Uuid),
    Delete(&'a Key),
    DeleteTree(&'a Key),
}

impl KeyWrite<'_> {
    /// Whether it can concern a key with a rule.
    pub fn has_rule(self, rules: &FolderRuleTable) -> bool {
        let (KeyWrite::Set(key, _) | KeyWrite::Lock(key, _) | KeyWrite::Delete(key) | KeyWrite::DeleteTree(key)) = self;
        rules.of(key.as_bytes()).is_some()
            || (matches!(self, KeyWrite::DeleteTree(_)) && rules.under(key.as_bytes()).next().is_some())
    }
}

impl Command {
    /// Visits the writes of the keys that the command names.
    pub fn key_writes<'a>(&'a self, visit: &mut dyn FnMut(KeyWrite<'a>)) {
        let edit = |edit: &'a KeyEdit| match &edit.value {
            Some(value) => KeyWrite::Set(&edit.key, &value.bytes),
            None => KeyWrite::Delete(&edit.key),
        };
        match self {
            Command::KvSet { key, value, .. } | Command::KvRelease { key, value, .. } => {
                visit(KeyWrite::Set(key, value))
            }
            Command::KvAcquire { key, value, session, .. } => {
                [KeyWrite::Set(key, value), KeyWrite::Lock(key, *session)].into_iter().for_each(visit);
            }
            Command::LockQueue { lock, session, .. } => visit(KeyWrite::Lock(lock, *session)),
            Command::Campaign(campaign) => {
                let CampaignTerms { lock, value, .. } = &campaign.terms;
                value.iter().for_each(|value| visit(KeyWrite::Set(lock, value)));
                visit(KeyWrite::Lock(lock, campaign.session));
            }
            Command::KvDelete { key, .. } => visit(KeyWrite::Delete(key)),
            Command::KvDeleteTree { prefix } => visit(KeyWrite::DeleteTree(prefix)),
            Command::KvFenced { key, verb, .. } => verb_writes(key, verb, visit),
            Command::Txn(operations) => operations.iter().for_each(|operation| {
                if let TxnOperation::Kv { key, verb } = operation {
                    verb_writes(key, verb, visit);
                }
            }),
            Command::Folder(change) => match &**change {
                FolderChange::Stage { edits, .. } => edits.iter().map(edit).for_each(visit),
                FolderChange::Commit(commit) | FolderChange::Merge { merged: commit, .. } => {
                    commit.edits.iter().map(edit).for_each(visit)
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// The lock that this command requests without a value. Its grant creates a missing key with an empty one.
    pub fn lock_without_value(&self) -> Option<&Key> {
        match self {
            Command::LockQueue { lock, .. } => Some(lock),
            Command::Campaign(campaign) if campaign.terms.value.is_none() => Some(&campaign.terms.lock),
            _ => None,
        }
    }

    /// Whether a server's checks of this command depend on the rule with this prefix.
    pub(in crate::state) fn depends_on_rule(&self, rule: &[u8]) -> bool {
        let is_inside = |key: &Key| key.as_bytes().starts_with(rule);
        let overlaps = |prefix: &Key| is_inside(prefix) || rule.starts_with(prefix.as_bytes());
        let mut depends = match self.folder_change() {
            Some(FolderChange::Commit(commit)) => commit.draft.is_some() && overlaps(&commit.prefix),
            Some(FolderChange::Publish { prefix, .. }) => overlaps(prefix),
            Some(FolderChange::Merge { merged, .. }) => overlaps(&merged.prefix),
            _ => false,
        };
        self.key_writes(&mut |write| {
            depends |= match write {
                KeyWrite::Set(key, _) | KeyWrite::Lock(key, _) | KeyWrite::Delete(key) => is_inside(key),
                KeyWrite::DeleteTree(prefix) => overlaps(prefix),
            }
        });
        depends
    }

    /// Whether it names a key with a rule.
    pub fn has_rule(&self, rules: &FolderRuleTable) -> bool {
        let mut found = false;
        if !rules.is_empty() {
            self.key_writes(&mut |write| found = found || write.has_rule(rules));
        }
        found
    }
}

fn verb_writes<'a>(key: &'a Key, verb: &'a KvVerb, visit: &mut dyn FnMut(KeyWrite<'a>)) {
    match verb {
        KvVerb::Set { value, .. } | KvVerb::Cas { value, .. } | KvVerb::Unlock { value, .. } => {
            visit(KeyWrite::Set(key, value));
        }
        KvVerb::Lock { value, session, .. } => {
            [KeyWrite::Set(key, value), KeyWrite::Lock(key, *session)].into_iter().for_each(visit);
        }
        KvVerb::Delete | KvVerb::DeleteCas(_) => visit(KeyWrite::Delete(key)),
        KvVerb::DeleteTree => visit(KeyWrite::DeleteTree(key)),
        KvVerb::Get
        | KvVerb::GetOrEmpty
        | KvVerb::GetTree
        | KvVerb::CheckSession(_)
        | KvVerb::CheckIndex(_)
        | KvVerb::CheckNotExists
        | KvVerb::CheckFence(_) => {}
    }
}

impl State {
    /// [`State::dispatch_within_quota`], unless the command changes a value that needs a review.
    pub(in crate::state) fn dispatch_reviewed(
        &mut self,
        command: &Command,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        if matches!(command, Command::Folder(_)) || !command.has_rule(self.rules()) {
            return self.dispatch_within_quota(command, step);
        }
        // A lock on a missing key creates it, and a session with the behavior `Delete` deletes its keys when it ends.
        // That can happen in a later entry, which cannot be refused, so such a lock is checked now.
        let mut later = Ok(());
        command.key_writes(&mut |write| {
            if let (KeyWrite::Lock(key, session), Ok(())) = (write, &later)
                && (self.kv.get(key.as_bytes()).is_none()
                    || self.sessions.get(session).is_some_and(|row| row.session.behavior == SessionBehavior::Delete))
            {
                later = self.check_unreviewed(key);
            }
        });
        later?;
        if let Some(lock) = command.lock_without_value() {
            self.check_empty_value(lock)?;
        }
        self.all_or_nothing(step, |state, step| {
            let reply = state.dispatch_within_quota(command, step)?;
            step.under_review.iter().try_for_each(|key| state.check_unreviewed(key))?;
            Ok(reply)
        })
    }

    /// Refuses to create a key without a value under a schema, or where it must be JSON or XML. The server that has validated
    /// the command may still have seen the key.
    fn check_empty_value(&self, key: &Key) -> Result<()> {
        let refuses = |applied: &AppliedRule<'_>| {
            let has_schema = !applied.rule.schema.is_empty();
            let needs_value = |format: ValueFormat| format == ValueFormat::Json || has_schema;
            let file = applied.file(key.as_bytes()).filter(|_| !key.as_bytes().ends_with(b"/"));
            match file.map_or("", |file| file.format.as_str()) {
                "" => applied.rule.format_of(key.as_bytes(), b"").is_some_and(needs_value),
                "auto" => ValueFormat::by_ending(key.as_bytes()).is_some_and(needs_value),
                "none" => false,
                "json" | "jsonc" | "xml" => true,
                _ => has_schema,
            }
        };
        match self.rules().applying(key.as_bytes()).find(refuses) {
            Some(AppliedRule { prefix, .. }) if self.kv.get(key.as_bytes()).is_none() => {
                Err(Refusal::LockWithoutValue { key: key.clone(), prefix: prefix.clone() })
            }
            _ => Ok(()),
        }
    }

    /// Whether a rule could refuse this key with an empty value.
    pub(in crate::state) fn checks_creation(&self, key: &Key) -> bool {
        let key = key.as_bytes();
        let validates = |it: AppliedRule<'_>| it.rule.format_of(key, b"").is_some() || it.file(key).is_some();
        self.rules().review_of(key).is_some() || self.rules().applying(key).any(validates)
    }

    /// Refuses a key whose rule demands a review.
    pub(in crate::state) fn check_unreviewed(&self, key: &Key) -> Result<()> {
        let Some(prefix) = self.rules().review_of(key.as_bytes()) else { return Ok(()) };
        Err(Refusal::ReviewRequired { prefix: prefix.clone(), key: key.clone() })
    }

    /// Refuses a token that lacks a role which the rules of a key name as their publisher.
    pub(crate) fn may_publish(&self, accessor: Option<Uuid>, key: &Key) -> Result<()> {
        let token = accessor.and_then(|accessor| self.acl.token(accessor));
        for AppliedRule { prefix, extension, .. } in self.rules().protecting(key.as_bytes()) {
            let role = &extension.publisher;
            let is_linked = |id| token.is_some_and(|row| row.token.grants.roles.contains(&id));
            if !role.is_empty() && !self.acl.role_named(role).is_some_and(is_linked) {
                return Err(Refusal::NotPublisher { prefix: prefix.clone(), role: role.clone() });
            }
        }
        Ok(())
    }
}
