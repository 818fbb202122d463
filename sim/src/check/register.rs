//! The sequential specification of one key, as far as its clients can tell.
//!
//! Revisions are names here, not numbers: that 7 comes after 5 is not used, so that the search over it is an opinion of
//! its own beside [`revision_order`](super::revision_order).

use super::versions::Versions;
use crate::record::history::{Call, Operation, Outcome};

/// What the key holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RegisterContent {
    Absent,
    /// A row that some read found.
    Revision(u64),
    /// A row that no read found. Nobody knows its revision, and nothing tells two such rows apart.
    Unread,
}

/// What must be true of the content where an operation takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RegisterStep {
    /// A read that found this.
    Read(RegisterContent),
    /// A write that took effect if its condition held, and whether it did.
    Write { condition: WriteCondition, held: bool, becomes: RegisterContent },
    /// A response that no store can give.
    Impossible,
}

/// When a write takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WriteCondition {
    cas: Option<RegisterContent>,
    /// A delete of what is absent succeeds, whatever its `cas`.
    or_absent: bool,
}

impl RegisterStep {
    /// The step of an operation that took effect or was answered.
    pub fn new(operation: &Operation, versions: &Versions) -> RegisterStep {
        let held = operation.outcome != Outcome::Written { applied: false };
        match (operation.call, operation.read()) {
            (Call::Get, Some((None, _))) => RegisterStep::Read(RegisterContent::Absent),
            (Call::Get, Some((Some(found), _))) => match versions.at(found.modify_index) {
                Some(version) if version.seen.value == found.value => {
                    RegisterStep::Read(RegisterContent::Revision(found.modify_index))
                }
                _ => RegisterStep::Impossible,
            },
            (Call::Get, None) => RegisterStep::Impossible,
            _ => {
                // To expect a revision that no read found is to expect some row that no read found. That is too
                // generous when there are several, never too strict.
                let cas = operation.cas().map(|cas| match cas {
                    0 => RegisterContent::Absent,
                    cas if versions.at(cas).is_some() => RegisterContent::Revision(cas),
                    _ => RegisterContent::Unread,
                });
                let or_absent = matches!(operation.call, Call::Delete { .. });
                let version =
                    versions.of(operation).map(|version| RegisterContent::Revision(version.seen.modify_index));
                let becomes =
                    if or_absent { RegisterContent::Absent } else { version.unwrap_or(RegisterContent::Unread) };
                RegisterStep::Write { condition: WriteCondition { cas, or_absent }, held, becomes }
            }
        }
    }

    /// The content after this step, `None` if the step is not possible here.
    pub fn apply(self, content: RegisterContent) -> Option<RegisterContent> {
        match self {
            RegisterStep::Impossible => None,
            RegisterStep::Read(found) => (found == content).then_some(content),
            RegisterStep::Write { condition, held: true, becomes } => condition.may_hold(content).then_some(becomes),
            RegisterStep::Write { condition, held: false, .. } => condition.may_fail(content).then_some(content),
        }
    }

    /// Whether it is a write with a condition.
    pub fn is_conditional(self) -> bool {
        matches!(self, RegisterStep::Write { condition: WriteCondition { cas: Some(_), .. }, .. })
    }
}

impl WriteCondition {
    /// Every condition under which a write may change this content.
    pub fn that_hold(content: RegisterContent) -> [WriteCondition; 4] {
        [(None, false), (None, true), (Some(content), false), (Some(content), true)]
            .map(|(cas, or_absent)| WriteCondition { cas, or_absent })
    }

    /// Every condition that may hold more than once. A [`RegisterContent::Revision`] does not come back once it is
    /// replaced.
    pub fn that_recur() -> [WriteCondition; 5] {
        let [put, delete, unread_put, unread_delete] = WriteCondition::that_hold(RegisterContent::Unread);
        let [_, _, create, _] = WriteCondition::that_hold(RegisterContent::Absent);
        [put, delete, unread_put, unread_delete, create]
    }

    fn may_hold(self, content: RegisterContent) -> bool {
        self.cas.is_none_or(|cas| cas == content) || (self.or_absent && content == RegisterContent::Absent)
    }

    fn may_fail(self, content: RegisterContent) -> bool {
        match content {
            RegisterContent::Absent if self.or_absent => false,
            // The row may be the one that is expected, or another.
            RegisterContent::Unread => self.cas.is_some(),
            _ => self.cas.is_some_and(|cas| cas != content),
        }
    }
}
