//! The declarations of the tables of folders, for the list in `state/tables.rs`.

use super::drafts::Part;
use super::expiry::Expiry;
use super::incidents::Incident;
use super::merge::Base;
use super::rules::RuleRow;
use super::trims::Trim;
use super::{AuthorStamp, FolderDraft, KeyEdit, KeyVersionRow, ReplicatedKeyProtection, ReportRow, RuleChange};
use crate::state::State;
use crate::state::declared::TableDeclaration;
use crate::state::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, RestoreContext, TableLifecycle,
};

pub(in crate::state) static RULES: TableDeclaration<RuleRow> = TableDeclaration {
    name: "rules of folders",
    kind: "FolderRule",
    of: |state| &state.kv.tracking.rules.rows,
    load: |state, key, row| state.tracking_mut().rules.load(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Replace(|row, _| Some(row.clone())),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static RULE_CHANGES: TableDeclaration<RuleChange> = TableDeclaration {
    name: "changes of rules",
    kind: "FolderRule",
    of: |state| &state.folders.rule_log.rows,
    load: |state, key, row| state.folders_mut().rule_log.load(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Replace(|row, _| Some(row.clone())),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static VERSIONS: TableDeclaration<KeyVersionRow> = TableDeclaration {
    name: "versions of keys",
    kind: "Version",
    of: |state| &state.kv.tracking.versions.rows,
    load: |state, key, row| state.tracking_mut().versions.load(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Adopt { renew: |row, _| Some(row.clone()), stamp: None, adopt: adopt_versions },
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static STAMPS: TableDeclaration<AuthorStamp> = TableDeclaration {
    name: "authors and messages of versions",
    kind: "Version",
    of: |state| &state.kv.tracking.versions.stamps,
    load: |state, key, row| state.tracking_mut().versions.load_stamp(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Adopt { renew: |row, _| Some(row.clone()), stamp: None, adopt: adopt_versions },
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static EXPIRIES: TableDeclaration<Expiry> = TableDeclaration {
    name: "expiries of keys",
    kind: "Expiry",
    of: |state| &state.kv.tracking.expiries.rows,
    load: |state, key, row| state.tracking_mut().expiries.load(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Replace(Expiry::restored),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

pub(in crate::state) static DRAFTS: TableDeclaration<FolderDraft> = TableDeclaration {
    name: "drafts",
    kind: "Draft",
    of: |state| &state.folders.drafts.heads,
    load: |state, key, row| state.folders_mut().drafts.load(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Replace(FolderDraft::restored),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static DRAFT_KEYS: TableDeclaration<KeyEdit> = TableDeclaration {
    name: "keys of drafts",
    kind: "Draft",
    of: |state| &state.folders.drafts.edits,
    load: |state, key, row| drop(state.folders_mut().drafts.edits.insert(key, row)),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Replace(|row, _| Some(row.clone())),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static DRAFT_BASES: TableDeclaration<Base> = TableDeclaration {
    name: "bases of drafts",
    kind: "Draft",
    of: |state| &state.folders.drafts.bases,
    load: |state, key, row| drop(state.folders_mut().drafts.bases.insert(key, row)),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Replace(|row, _| Some(row.clone())),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static PROTECTIONS: TableDeclaration<ReplicatedKeyProtection> = TableDeclaration {
    name: "erasures, and the secrecy of copies",
    kind: "FolderRule",
    of: |state| &state.kv.tracking.rules.protections.rows,
    load: |state, key, row| state.tracking_mut().rules.protections.load(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Merge(State::merge_erasures),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Copied(State::protection_records),
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

pub(in crate::state) static UPLOADS: TableDeclaration<Part> = TableDeclaration {
    name: "parts of a push",
    kind: "Push",
    of: |state| &state.folders.uploads.parts,
    load: |state, key, row| drop(state.folders_mut().uploads.parts.insert(key, row)),
    lifecycle: TableLifecycle {
        backup: OnBackup::Omitted(|state| state.folders_mut().uploads = Default::default()),
        restore: OnRestore::Clear,
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

pub(in crate::state) static REPORTS: TableDeclaration<ReportRow> = TableDeclaration {
    name: "reports of hosts",
    kind: "Report",
    of: |state| &state.folders.reports.rows,
    load: |state, key, row| state.folders_mut().reports.load(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Omitted(|state| state.folders_mut().reports = Default::default()),
        restore: OnRestore::Clear,
        rebuild: RebuiltBy::Agents,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

pub(in crate::state) static INCIDENTS: TableDeclaration<Incident> = TableDeclaration {
    name: "failures and dropouts of hosts",
    kind: "Report",
    of: |state| &state.folders.incidents.rows,
    load: |state, key, row| state.folders_mut().incidents.load(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Omitted(|state| state.folders_mut().incidents = Default::default()),
        restore: OnRestore::Clear,
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

pub(in crate::state) static TRIMS: TableDeclaration<Trim> = TableDeclaration {
    name: "unfinished trims of versions",
    kind: "Version",
    of: |state| &state.kv.tracking.trims,
    load: |state, key, row| drop(state.tracking_mut().trims.insert(key, row)),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Replace(|row, _| Some(row.clone())),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

fn adopt_versions(state: &mut State, at: &RestoreContext<'_>) {
    state.tracking_mut().versions = at.backup.kv.tracking.versions.clone();
}
