//! The declarations of the tables of folders, for the list in `state/tables.rs`.

use super::drafts::Part;
use super::expiry::Expiry;
use super::incidents::Incident;
use super::merge::Base;
use super::rules::RuleRow;
use super::trims::Trim;
use super::{AuthorStamp, FolderDraft, KeyEdit, KeyVersionRow, ReplicatedKeyProtection, ReportRow, RuleChange};
use crate::state::State;
use crate::state::declared::Rows;
use crate::state::lifecycle::{
    AtQuota, Backup, Import, Lifecycle, Promotion, Rebuild, Replication, Restore, Restoring,
};

pub(in crate::state) static RULES: Rows<RuleRow> = Rows {
    name: "rules of folders",
    kind: "FolderRule",
    of: |state| &state.kv.tracking.rules.rows,
    load: |state, key, row| state.tracking_mut().rules.load(key, row),
    lifecycle: Lifecycle {
        backup: Backup::Saved,
        restore: Restore::Replace(|row, _| Some(row.clone())),
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static RULE_CHANGES: Rows<RuleChange> = Rows {
    name: "changes of rules",
    kind: "FolderRule",
    of: |state| &state.folders.rule_log.rows,
    load: |state, key, row| state.folders_mut().rule_log.load(key, row),
    lifecycle: Lifecycle {
        backup: Backup::Saved,
        restore: Restore::Replace(|row, _| Some(row.clone())),
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static VERSIONS: Rows<KeyVersionRow> = Rows {
    name: "versions of keys",
    kind: "Version",
    of: |state| &state.kv.tracking.versions.rows,
    load: |state, key, row| state.tracking_mut().versions.load(key, row),
    lifecycle: Lifecycle {
        backup: Backup::Saved,
        restore: Restore::Adopt { renew: |row, _| Some(row.clone()), stamp: None, adopt: adopt_versions },
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static STAMPS: Rows<AuthorStamp> = Rows {
    name: "authors and messages of versions",
    kind: "Version",
    of: |state| &state.kv.tracking.versions.stamps,
    load: |state, key, row| drop(state.tracking_mut().versions.stamps.insert(key, row)),
    lifecycle: Lifecycle {
        backup: Backup::Saved,
        restore: Restore::Adopt { renew: |row, _| Some(row.clone()), stamp: None, adopt: adopt_versions },
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static EXPIRIES: Rows<Expiry> = Rows {
    name: "expiries of keys",
    kind: "Expiry",
    of: |state| &state.kv.tracking.expiries.rows,
    load: |state, key, row| state.tracking_mut().expiries.load(key, row),
    lifecycle: Lifecycle {
        backup: Backup::Saved,
        restore: Restore::Replace(Expiry::restored),
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

pub(in crate::state) static DRAFTS: Rows<FolderDraft> = Rows {
    name: "drafts",
    kind: "Draft",
    of: |state| &state.folders.drafts.heads,
    load: |state, key, row| state.folders_mut().drafts.load(key, row),
    lifecycle: Lifecycle {
        backup: Backup::Saved,
        restore: Restore::Replace(FolderDraft::restored),
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static DRAFT_KEYS: Rows<KeyEdit> = Rows {
    name: "keys of drafts",
    kind: "Draft",
    of: |state| &state.folders.drafts.edits,
    load: |state, key, row| drop(state.folders_mut().drafts.edits.insert(key, row)),
    lifecycle: Lifecycle {
        backup: Backup::Saved,
        restore: Restore::Replace(|row, _| Some(row.clone())),
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static DRAFT_BASES: Rows<Base> = Rows {
    name: "bases of drafts",
    kind: "Draft",
    of: |state| &state.folders.drafts.bases,
    load: |state, key, row| drop(state.folders_mut().drafts.bases.insert(key, row)),
    lifecycle: Lifecycle {
        backup: Backup::Saved,
        restore: Restore::Replace(|row, _| Some(row.clone())),
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Refused,
    },
};

pub(in crate::state) static PROTECTIONS: Rows<ReplicatedKeyProtection> = Rows {
    name: "secrecy and erasures for copies",
    kind: "FolderRule",
    of: |state| &state.kv.tracking.rules.protections.rows,
    load: |state, key, row| state.tracking_mut().rules.protections.load(key, row),
    lifecycle: Lifecycle {
        backup: Backup::Saved,
        restore: Restore::Replace(|row, _| Some(row.clone())),
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Copied(State::protection_records),
        promotion: Promotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

pub(in crate::state) static UPLOADS: Rows<Part> = Rows {
    name: "parts of a push",
    kind: "Push",
    of: |state| &state.folders.uploads.parts,
    load: |state, key, row| drop(state.folders_mut().uploads.parts.insert(key, row)),
    lifecycle: Lifecycle {
        backup: Backup::Omitted(|state| state.folders_mut().uploads = Default::default()),
        restore: Restore::Clear,
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

pub(in crate::state) static REPORTS: Rows<ReportRow> = Rows {
    name: "reports of hosts",
    kind: "Report",
    of: |state| &state.folders.reports.rows,
    load: |state, key, row| state.folders_mut().reports.load(key, row),
    lifecycle: Lifecycle {
        backup: Backup::Omitted(|state| state.folders_mut().reports = Default::default()),
        restore: Restore::Clear,
        rebuild: Rebuild::Agents,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

pub(in crate::state) static INCIDENTS: Rows<Incident> = Rows {
    name: "failures and dropouts of hosts",
    kind: "Report",
    of: |state| &state.folders.incidents.rows,
    load: |state, key, row| state.folders_mut().incidents.load(key, row),
    lifecycle: Lifecycle {
        backup: Backup::Omitted(|state| state.folders_mut().incidents = Default::default()),
        restore: Restore::Clear,
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

pub(in crate::state) static TRIMS: Rows<Trim> = Rows {
    name: "unfinished trims of versions",
    kind: "Version",
    of: |state| &state.kv.tracking.trims,
    load: |state, key, row| drop(state.tracking_mut().trims.insert(key, row)),
    lifecycle: Lifecycle {
        backup: Backup::Saved,
        restore: Restore::Replace(|row, _| Some(row.clone())),
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

fn adopt_versions(state: &mut State, at: &Restoring<'_>) {
    state.tracking_mut().versions = at.backup.kv.tracking.versions.clone();
}
