//! What the rules of folders demand before a write goes into the log: valid values, and an author (C1, C3).
//!
//! The entry carries the index of the rules that this server saw, like that of the permissions. If a rule of its keys
//! has changed since, the state refuses the entry, and the write is checked again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::{AccessError, AuthorizedStore, Caller};
use crate::acl::TokenBearer;
use crate::error::Error;
use crate::fair_queue::FairQueue;
use crate::state::etag::EditableObject;
use crate::state::folder::{AuthorStamp, FolderChange, FolderCommit, FolderRuleTable, KeyWrite};
use crate::state::{Command, Key, LockFence, State, WatchSubject};
use crate::store::{ReadOptions, WriteError};
use crate::{busy, limits, validation};

/// What the parsers of a server share.
pub(super) struct SharedParserState {
    /// A permit is also the reservation of [`limits::VALIDATION_MEMORY`], within which its parser stays.
    queue: FairQueue,
    schemas: Arc<validation::SchemaCache>,
}

impl SharedParserState {
    pub fn new() -> SharedParserState {
        SharedParserState { queue: FairQueue::new(limits::VALIDATIONS, 1), schemas: Arc::default() }
    }
}

/// What a client says about its write.
#[derive(Debug, Clone, Default)]
pub struct WriteOptions {
    /// Why it writes. Only versions and drafts keep it.
    pub message: String,
    /// The key is deleted after this time.
    pub expire: Option<Duration>,
    /// The [ETag](crate::state::etag) that the replaced object must have.
    pub etag: Option<String>,
}

/// A command that the rules allow.
pub(super) struct ValidatedCommand {
    /// The command wrapped with its author, expiry and fence. `None` if it needs none of them.
    pub annotated: Option<Command>,
    /// The index of the rules, if they concern the command.
    pub index: Option<u64>,
}

impl AuthorizedStore {
    /// Checks a command against the rules in this server's state, or in the newest one.
    pub(super) async fn validate(
        &self,
        caller: &Caller,
        command: &Command,
        options: &WriteOptions,
        fence: Option<&LockFence>,
        newest: bool,
    ) -> Result<ValidatedCommand, AccessError> {
        let is_folder = matches!(command, Command::Folder(_));
        let mut names_keys = is_folder;
        command.key_writes(&mut |_| names_keys = true);
        // The index of the rules, if none of them applies to the command. Changes of rules count under `Revoked`.
        let plain = |state: &State| (!command.has_rule(state.rules())).then(|| state.index_of(WatchSubject::Revoked));
        if !names_keys && fence.is_none() {
            return Ok(ValidatedCommand { annotated: None, index: None });
        }
        // The fast path: no rule applies, and the command needs no annotation.
        if !(newest || is_folder || options.expire.is_some() || fence.is_some())
            && let Some(index) = self.0.store.read_local(plain)
        {
            return Ok(ValidatedCommand { annotated: None, index: Some(index) });
        }
        // Boxed, so that the future of a write without a rule stays small.
        Box::pin(self.validate_ruled(caller, command, options, fence, newest)).await
    }

    /// Makes a validated command depend on the ETag of the object that it replaces.
    pub(super) async fn require_etag(
        &self,
        caller: &Caller,
        command: &Command,
        (etag, message): (&str, &str),
    ) -> Result<Command, WriteError> {
        let object =
            EditableObject::of(command).ok_or_else(|| Error::Request("only a replacement takes an etag".into()))?;
        let state = &self.0.store.fresh_view(&ReadOptions::default()).await?.view.state;
        let conditional = state.if_unchanged(&object, command.clone(), self.stamp(caller, state, message))?;
        self.0.store.raft().require_version(conditional.first_version()).await?;
        if state.etag(&object).is_some_and(|current| current == etag) {
            Ok(conditional)
        } else {
            Err(WriteError::Modified)
        }
    }

    /// The slow path of `validate`: checks the values, and wraps the command with its author, expiry and fence.
    async fn validate_ruled(
        &self,
        caller: &Caller,
        command: &Command,
        options: &WriteOptions,
        fence: Option<&LockFence>,
        mut newest: bool,
    ) -> Result<ValidatedCommand, AccessError> {
        let store = &self.0.store;
        // The leader sees only the cluster version that the wrapper needs, so check that of the inner command here.
        store.raft().require_version(command.first_version()).await?;
        let state = loop {
            let state = match newest {
                true => store.fresh_view(&ReadOptions::default()).await?.view.state.clone(),
                false => store.read_local(State::clone),
            };
            match self.check_values(caller, &state, command).await {
                Ok(()) => break state,
                // Another server may have just changed the rule, so only the newest state refuses a value.
                Err(Error::Request(_)) if !newest => newest = true,
                Err(error) => return Err(error.into()),
            }
        };
        let is_stamped =
            matches!(command, Command::Folder(_)) || options.expire.is_some() || command.has_rule(state.rules());
        let stamp = || self.stamp(caller, &state, &options.message);
        let annotated = match fence {
            Some(fence) => Some(fence.around(command.clone(), stamp())?),
            None if is_stamped => Some(command.clone().annotated(stamp(), options.expire)?),
            None => None,
        };
        Ok(ValidatedCommand { annotated, index: Some(state.index_of(WatchSubject::Revoked)) })
    }

    /// Checks the values of a command against the rules in this server's state.
    pub(super) async fn validate_only(&self, caller: &Caller, command: &Command) -> Result<(), Error> {
        let ruled = self.0.store.read_local(|state| command.has_rule(state.rules()).then(|| Box::new(state.clone())));
        let Some(state) = ruled else { return Ok(()) };
        Box::pin(self.check_values(caller, &state, command)).await
    }

    /// Checks the values that a command writes against the rules in `state`, or the schemas of a rule that it sets.
    async fn check_values(&self, caller: &Caller, state: &State, command: &Command) -> Result<(), Error> {
        let rules = state.rules();
        let mut values = written_values(state, command);
        match command.folder_change() {
            // A new rule has no values, but its schemas must compile.
            Some(change)
                if let Some((rule, files)) = change.new_rule()
                    && !(rule.schema.is_empty() && files.is_empty()) =>
            {
                let schema = rule.schema.clone();
                let files = files.to_vec();
                return self.parse(caller, move || validation::check_rule(&schema, &files)).await?;
            }
            // The rules can have changed since the draft was stored.
            Some(
                FolderChange::Publish { prefix, name, .. }
                | FolderChange::Merge { merged: FolderCommit { prefix, .. }, name, .. },
            ) => add_draft_values(state, command, prefix, name, &mut values),
            _ => {}
        }
        // A quick check runs here. Any other waits for the caller's turn, and runs on another thread.
        if validation::is_quick(rules, &values) {
            return validation::check(rules, &values);
        }
        let rules = FolderRuleTable::clone(rules);
        let schemas = self.0.parsers.schemas.clone();
        self.parse(caller, move || validation::check_cached(&schemas, &rules, &values)).await?
    }

    /// Runs a parser that takes at most a KiB for each of `bytes`, and at most the memory of a validation. Unless its text is
    /// short, it waits for the caller's turn, and runs on another thread.
    ///
    /// # Errors
    /// [`Error::Busy`] if the caller's own parsers have kept it waiting for too long.
    pub async fn run_parser<T: Send + 'static>(
        &self,
        caller: &Caller,
        bytes: usize,
        parser: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        if bytes <= limits::INLINE_VALIDATION { Ok(parser()) } else { self.parse(caller, parser).await }
    }

    /// Frees what the parsers have compiled: schemas, and the rules of tokens.
    pub(crate) fn drop_caches(&self) {
        self.0.parsers.schemas.clear();
        crate::acl::control::shed_compiled_rules(&self.0.access);
    }

    /// Runs a parser on another thread, in the caller's turn.
    pub(super) async fn parse<T: Send + 'static>(
        &self,
        caller: &Caller,
        parse: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let world = self.0.store.world();
        let permit = self.0.parsers.queue.take(self.client(caller), world.sleep(limits::VALIDATION_WAIT)).await;
        let reason = "Nothing was written: too many values wait for validation; repeat the request";
        let permit = permit.ok_or_else(|| busy::client_excess(reason))?;
        self.0.store.raft().admit_validation()?;
        // The closure holds the permit until the parser ends, also if the caller has left.
        world.blocking(move || (parse(), permit).0).await.map_err(|lost| Error::Retry(lost.to_string()))
    }

    /// The author, time and message to record with a write. The author comes from the token, or else from the
    /// connection.
    pub fn stamp(&self, caller: &Caller, state: &State, message: &str) -> AuthorStamp {
        let permissions =
            self.0.access.is_on_in(state).then(|| self.0.access.permissions(state, caller.token()).ok()).flatten();
        let accessor = permissions.and_then(|permissions| match permissions.bearer() {
            TokenBearer::Token(accessor) => Some(*accessor),
            _ => None,
        });
        let author = match (accessor, caller.address()) {
            (Some(accessor), _) => state.acl().author(accessor).into(),
            (None, Some(address)) if !address.is_loopback() => address.to_string(),
            // Every host has its own loopback address.
            (None, Some(address)) => format!("{address} on {}", caller.agent()),
            (None, None) => caller.agent().into(),
        };
        AuthorStamp { time: self.0.store.world().clock.wall().0, author, accessor, message: message.into() }
    }
}

/// The values in a command that a rule checks, with their keys.
fn written_values(state: &State, command: &Command) -> Vec<(Key, Bytes)> {
    let mut values = Vec::new();
    command.key_writes(&mut |write| match write {
        KeyWrite::Set(key, value) => add_if_checked(state, key, value, &mut values),
        // Queueing for a lock creates a missing key with an empty value.
        KeyWrite::Lock(key, _) if command.lock_without_value().is_some() => {
            if state.kv().get(key.as_bytes()).is_none() {
                add_if_checked(state, key, &Bytes::new(), &mut values);
            }
        }
        KeyWrite::Lock(..) | KeyWrite::Delete(_) | KeyWrite::DeleteTree(_) => {}
    });
    values
}

/// Adds the values of a stored draft that a rule checks, except for the keys that the command sets itself.
fn add_draft_values(state: &State, command: &Command, prefix: &Key, name: &str, values: &mut Vec<(Key, Bytes)>) {
    let mut replaced = BTreeSet::new();
    command.key_writes(&mut |write| {
        if let KeyWrite::Set(key, _) = write {
            replaced.insert(key);
        }
    });
    let Some(draft) = state.draft(prefix, name) else { return };
    for edit in state.edits_of(draft) {
        if !replaced.contains(&edit.key)
            && let Some(value) = &edit.value
        {
            add_if_checked(state, &edit.key, &value.bytes, values);
        }
    }
}

fn add_if_checked(state: &State, key: &Key, value: &Bytes, values: &mut Vec<(Key, Bytes)>) {
    if validation::is_checked(state.rules(), key, value) {
        values.push((key.clone(), value.clone()));
    }
}
