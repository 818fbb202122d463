//! Changes of a whole folder, which can take several entries (C2).

use uuid::Uuid;

use super::{AccessError, AuthorizedWriter};
use crate::error::Error;
use crate::limits::MIB;
use crate::state::folder::{FolderChange, FolderCommit, FolderCommitOutcome, KeyEdit};
use crate::state::{Command, CommandEntry, CommandReply, LockFence};
use crate::store::{ReadOptions, WriteError};
use crate::world::FaultPoint;

/// Bytes of keys and values in one log entry of a folder push. A larger push is staged in parts of this size.
const PUSH_PART: usize = MIB;

impl AuthorizedWriter<'_> {
    /// Writes a change of any size as one revision, or stores it as a draft.
    ///
    /// # Errors
    /// As [`AuthorizedWriter::write`].
    pub async fn commit(&self, commit: FolderCommit) -> Result<CommandReply, WriteError> {
        self.write_staged(commit, &FolderChange::Commit).await
    }

    /// Stages the edits that do not fit into one entry, and writes the `change` with the rest.
    ///
    /// # Errors
    /// As [`AuthorizedWriter::write`].
    pub async fn write_staged(
        &self,
        mut commit: FolderCommit,
        change: &(dyn Fn(FolderCommit) -> FolderChange + Sync),
    ) -> Result<CommandReply, WriteError> {
        let world = self.store.unchecked().world();
        let mut parts = parts(std::mem::take(&mut commit.edits), world.entropy.portion(PUSH_PART));
        // The last part travels in the final entry. A change with only one part needs no staging.
        commit.edits = parts.pop().unwrap_or_default();
        if parts.is_empty() {
            return self.write(change(commit).into()).await;
        }
        let upload = Uuid::from_u64_pair(world.entropy.below(u64::MAX), world.entropy.below(u64::MAX));
        commit.upload = Some((upload, u32::try_from(parts.len()).unwrap_or(u32::MAX)));
        let mut has_staged = false;
        let written = async {
            // The request id, the options and the fence belong to the last entry. So a repeated request gets its first
            // response, also if the lock has been lost since.
            let staging = self.store.writer(self.caller).without_fence();
            for (part, edits) in (0..).zip(parts) {
                match staging.write(FolderChange::Stage { upload, part, edits }.into()).await? {
                    CommandReply::Done(true) => has_staged = true,
                    other => return Ok(other),
                }
                world.stall_point(FaultPoint::PushPart).await;
            }
            self.write(change(commit).into()).await
        };
        let written = written.await;
        // Abandon the staged parts if the change was certainly not applied. After other failures the log may be out of
        // reach, and the parts expire by themselves.
        let has_parts_left = match &written {
            // A conflict has dropped the parts.
            Err(WriteError::Refused(refusal)) => !refusal.is_conflict(),
            Err(WriteError::Failed(error)) => {
                matches!(
                    error,
                    AccessError::Denied(_)
                        | AccessError::Failed(Error::Request(_) | Error::Operator(_) | Error::Busy(_))
                )
            }
            Err(WriteError::PermissionsChanged(_) | WriteError::Modified) | Ok(CommandReply::FencedOff { .. }) => true,
            // A repeated request gets the first result, and leaves its own parts.
            Ok(_) => self.request.is_some(),
        };
        if has_parts_left && has_staged {
            let _ = self.store.unchecked().submit(None, Command::from(FolderChange::Abandon { upload })).await;
        }
        written
    }

    /// What [`AuthorizedWriter::commit`] would return now, with the revision that the folder has. It writes nothing.
    ///
    /// As `commit`.
    pub async fn dry_run(&self, commit: FolderCommit) -> Result<CommandReply, WriteError> {
        let (prefix, command) = (commit.prefix.clone(), Command::from(FolderChange::Commit(commit)));
        self.store.permit(self.caller, &command, true).await?;
        let mut state = self.store.unchecked().fresh_view(&ReadOptions::default()).await?.view.state.clone();
        self.store.validate_only(self.caller, &command).await?;
        if let Some(LockFence { lock, token }) = self.fence {
            self.store.unchecked().raft().require_version(LockFence::FIRST_VERSION).await?;
            if let Some(reply) = state.fenced_off(lock, *token) {
                return Ok(reply);
            }
        }
        // Apply the commit to a copy of the state. The reply gets the folder's present revision, because the new one
        // will never exist.
        let simulate = move || {
            let revision = state.folder_revision(prefix.as_bytes());
            let entry = CommandEntry::new(state.log_time(), command);
            match state.apply(0, &entry, &mut Vec::new()).reply {
                Ok(CommandReply::Folder(FolderCommitOutcome::Written(_))) => {
                    Ok(CommandReply::Folder(FolderCommitOutcome::Written(revision)))
                }
                Ok(CommandReply::Folder(FolderCommitOutcome::WrittenInPart(_, skipped))) => {
                    Ok(CommandReply::Folder(FolderCommitOutcome::WrittenInPart(revision, skipped)))
                }
                refused => refused,
            }
        };
        Box::pin(self.store.parse(self.caller, simulate)).await?.map_err(WriteError::Refused)
    }
}

/// Splits edits into parts of about this size. A larger edit is a part of its own.
fn parts(edits: Vec<KeyEdit>, max: usize) -> Vec<Vec<KeyEdit>> {
    let (mut parts, mut size) = (Vec::<Vec<KeyEdit>>::new(), 0);
    for edit in edits {
        size += edit.size();
        match parts.last_mut() {
            Some(part) if size <= max => part.push(edit),
            _ => {
                size = edit.size();
                parts.push(vec![edit]);
            }
        }
    }
    parts
}
