//! The rotation of the secrets of a cluster with join tokens: the one under way or the last one, and the CAs that it has replaced.
//!
//! The leader moves the row from step to step once the running hosts have followed, so any later leader can continue. The
//! state makes no keys and reads no certificates: both come with the command. Start with [`RotationAction`].

#[cfg(test)]
pub(in crate::state) mod tests;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::roll::HostKeyRow;
use super::{CaRow, EnrollmentChange, HostRow, is_rebuilt, saved, tables};
use crate::api::rotation::{RotatedSecret, RotationStep};
use crate::codec::stored;
use crate::limits::{MAX_FORMER_CAS, ROTATION_NAMES};
use crate::secret::Secret;
use crate::state::acl::{self, AclToken};
use crate::state::declared::TableDeclaration;
use crate::state::lifecycle::{OnRestore, RestoreContext};
use crate::state::refusal::Result;
use crate::state::table::{self, TableRow};
use crate::state::{AuthorityChange, Command, CommandExecution, Key, State};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RotationRow {
    pub plan: RotationPlan,
    pub step: RotationStep,
    pub progress: RotationProgress,
    /// The first names of the hosts that it has revoked.
    pub locked_out: Vec<String>,
    /// The newest first. They outlast the rotation.
    pub former: Vec<FormerCa>,
    /// Whether it has replaced a CA that another authority had issued.
    pub has_replaced_intermediate: bool,
    /// Whether a host or a datacenter was revoked while it ran, and so may have its new secrets.
    pub has_leaked: bool,
    /// Whether any rotation has replaced the mesh's root.
    has_rotated_mesh: bool,
}

/// What a rotation does.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RotationPlan {
    pub id: Uuid,
    pub secrets: Vec<RotatedSecret>,
    pub compromised: bool,
    /// In base64. The row forgets it at the end.
    pub gossip_key: Option<Secret>,
    /// Until it signs.
    pub ca: Option<NextCa>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextCa {
    /// In PEM, followed by those of its issuers.
    pub certificate: String,
    pub key: Secret,
    /// What the present CA becomes. Its overlap ends when it expires, at the latest.
    pub present: FormerCa,
    pub was_intermediate: bool,
    /// In milliseconds.
    pub overlap: u64,
}

/// A CA that signs no more, but that clients may still trust.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerCa {
    /// In PEM. Empty once a stolen CA has lost the cluster's trust.
    pub certificate: String,
    /// Its successor, signed by it.
    pub cross_signed: String,
    /// Whether hosts send that certificate behind the present CA's own. OpenSSL follows only the first path of a chain.
    pub is_fallback: bool,
    /// The end of the overlap, in milliseconds since 1970.
    pub until: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RotationProgress {
    pub hosts: u64,
    pub done: u64,
    /// At most `ROTATION_NAMES`.
    pub waiting_for: Vec<String>,
}

/// The CAs besides the one that signs, as hosts get them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherCas {
    /// In PEM. Empty unless a rotation is in its first step.
    pub next: String,
    pub former: Vec<FormerCa>,
}

/// The reply is `false` if the row has changed since the proposer read it. Add new actions at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RotationAction {
    Begin {
        /// The id and the step of the last rotation.
        seen: (Uuid, RotationStep),
        plan: RotationPlan,
        /// Proxies follow a new root by themselves, so the mesh needs no steps.
        mesh: Option<AuthorityChange>,
    },
    Report {
        seen: (Uuid, RotationStep),
        progress: RotationProgress,
    },
    /// Ends a step, at this time in milliseconds since 1970.
    Advance {
        seen: (Uuid, RotationStep),
        progress: RotationProgress,
        now: u64,
    },
    /// Forgets the former CAs whose overlap is over.
    EndOverlap {
        now: u64,
    },
    /// Creates a token of the administrator, beside the former ones.
    AddAdmin {
        accessor: Uuid,
        token: AclToken,
    },
    /// Deletes the administrator's other tokens. The reply is `false` if this is none of them.
    KeepAdmin(Uuid),
}

impl From<RotationAction> for Command {
    fn from(action: RotationAction) -> Command {
        Command::Enrollment(EnrollmentChange::Rotate(action.into()).into())
    }
}

impl EnrollmentChange {
    /// Whether it can delete a token and rewrite a row of each host.
    pub(in crate::state) fn may_change_all_hosts(&self) -> bool {
        matches!(self, EnrollmentChange::Rotate(change) if matches!(**change, RotationAction::Begin { .. } | RotationAction::Advance { .. }))
    }
}

impl RotationRow {
    pub fn position(&self) -> (Uuid, RotationStep) {
        (self.plan.id, self.step)
    }

    pub fn other_cas(&self) -> OtherCas {
        let next = self.plan.ca.as_ref().map(|next| next.certificate.clone()).unwrap_or_default();
        OtherCas { next, former: self.former.clone() }
    }

    /// Whether a host that enrolls now must get a new ACL token.
    pub fn is_token_due(&self, state: &State, host: &HostRow) -> bool {
        let is_replaceable = |key: &HostKeyRow| key.key.is_some() && key.former_token.is_none();
        self.step < RotationStep::Retire
            && self.replaces(RotatedSecret::Hosts)
            && state.enrollment().key_row_of(host).is_some_and(is_replaceable)
    }

    /// What a stolen CA has signed helps no thief, and keeps clients working until they have the new CA.
    fn distrust_stolen_cas(&mut self) {
        if self.plan.compromised && self.replaces(RotatedSecret::Ca) {
            self.former.iter_mut().for_each(|former| former.certificate.clear());
        }
    }

    fn replaces(&self, secret: RotatedSecret) -> bool {
        self.plan.secrets.contains(&secret)
    }
}

impl State {
    pub(super) fn rotate(&mut self, action: &RotationAction, step: &mut CommandExecution<'_>) -> Result<bool> {
        let mut row = self.enrollment().rotation();
        match action {
            RotationAction::Begin { seen, .. }
            | RotationAction::Report { seen, .. }
            | RotationAction::Advance { seen, .. }
                if *seen != row.position() =>
            {
                return Ok(false);
            }
            RotationAction::Begin { plan, mesh, .. } => {
                if let Some(change) = mesh
                    && !self.authority.change(change, self.semantics(), step)?
                {
                    return Ok(false);
                }
                row = RotationRow { plan: plan.clone(), step: RotationStep::Trust, locked_out: Vec::new(), ..row };
                row.progress =
                    RotationProgress { hosts: self.enrolled_hosts().count() as u64, ..RotationProgress::default() };
                (row.has_replaced_intermediate, row.has_leaked) = (false, false);
                row.has_rotated_mesh |= row.replaces(RotatedSecret::Mesh);
                self.begin_rotation(&mut row, step)?;
            }
            RotationAction::AddAdmin { accessor, token } => return self.add_admin_token(*accessor, token, step),
            RotationAction::KeepAdmin(accessor) => return self.keep_admin_token(*accessor, step),
            RotationAction::Report { progress, .. } => row.progress = progress.clone(),
            RotationAction::Advance { progress, now, .. } => {
                row.progress = RotationProgress { hosts: progress.hosts, ..RotationProgress::default() };
                match row.step {
                    RotationStep::Trust => self.use_next_secrets(&mut row, *now),
                    RotationStep::Use => self.retire_former_secrets(&mut row, step)?,
                    _ => (row.step, row.progress, row.plan.gossip_key) = (RotationStep::Done, progress.clone(), None),
                }
            }
            RotationAction::EndOverlap { now } => {
                // Each CA vouches only for the next, so the path from an older one ends too.
                let valid = row.former.iter().take_while(|former| *now < former.until).count();
                row.former.truncate(valid);
            }
        }
        if !matches!(*action, RotationAction::Report { .. }) {
            self.announce_change();
        }
        tables(self).rotation.insert(Key::from(""), row);
        Ok(true)
    }

    /// Tells a running rotation of a revocation.
    pub(super) fn note_revocation(&mut self) {
        let row = self.enrollment().rotation();
        if row.step != RotationStep::Done {
            tables(self).rotation.insert(Key::from(""), RotationRow { has_leaked: true, ..row });
        }
    }

    fn begin_rotation(&mut self, row: &mut RotationRow, step: &mut CommandExecution<'_>) -> Result<()> {
        if row.plan.compromised {
            self.drop_join_tokens();
            let keyless = Vec::from_iter(self.enrollment().keyless_hosts().map(String::from));
            for name in &keyless {
                self.remove_host(name, true, step)?;
            }
            row.locked_out = keyless.into_iter().take(ROTATION_NAMES).collect();
        }
        if row.replaces(RotatedSecret::Hosts) {
            // From here on, a former token shows that this rotation has replaced the host's token.
            self.drop_agent_tokens(|_, key| key.former_token, step)?;
        }
        Ok(())
    }

    /// Deletes the chosen token of each host, and forgets its former one.
    fn drop_agent_tokens(
        &mut self,
        choose: fn(&HostRow, &HostKeyRow) -> Option<Uuid>,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        for (_, host) in self.enrollment.hosts.clone().prefix(b"", None) {
            // Of the copies of one host, only one has a key row.
            let Some(key) = self.enrollment().key_row_of(host).cloned() else {
                self.change_acl(&acl::AclChange::DropToken(host.accessor), step)?;
                continue;
            };
            if let Some(accessor) = choose(host, &key) {
                self.change_acl(&acl::AclChange::DropToken(accessor), step)?;
            }
            if key.former_token.is_some() {
                tables(self).keys.insert(Key::from(&host.id.as_bytes()[..]), HostKeyRow { former_token: None, ..key });
            }
        }
        Ok(())
    }

    fn add_admin_token(&mut self, accessor: Uuid, token: &AclToken, step: &mut CommandExecution<'_>) -> Result<bool> {
        self.edit_roll(|row, _| row.add_admin(accessor));
        self.change_acl(&acl::AclChange::SetToken { accessor, new: true, token: token.clone(), life: None }, step)
    }

    fn keep_admin_token(&mut self, kept: Uuid, step: &mut CommandExecution<'_>) -> Result<bool> {
        let admins = self.enrollment().roll().map(|row| row.admins.clone()).unwrap_or_default();
        if !admins.contains(&kept) || self.acl.token(kept).is_none() {
            return Ok(false);
        }
        for accessor in admins.into_iter().filter(|accessor| *accessor != kept) {
            self.change_acl(&acl::AclChange::DropToken(accessor), step)?;
        }
        self.announce_change();
        Ok(true)
    }

    fn use_next_secrets(&mut self, row: &mut RotationRow, now: u64) {
        row.step = RotationStep::Use;
        let (Some(next), Some(present)) = (row.plan.ca.take(), self.cluster_ca()) else { return };
        let ca = CaRow { certificate: next.certificate, key: next.key, admin: present.admin };
        tables(self).ca.insert(Key::from(""), ca);
        row.has_replaced_intermediate = next.was_intermediate;
        let until = next.present.until.min(now.saturating_add(next.overlap));
        row.former.insert(0, FormerCa { until, ..next.present });
        row.former.truncate(MAX_FORMER_CAS);
        if row.plan.compromised {
            // Those of the first step have the fingerprint of the stolen CA.
            self.drop_join_tokens();
        } else if self.semantics().rotation_ends_join_tokens() {
            // A join token has the fingerprint of the former CA, so it ends with the overlap.
            for token in Vec::from_iter(self.join_tokens().filter(|token| until < token.expires).cloned()) {
                tables(self)
                    .tokens
                    .insert(Key::from(&*token.hash.id()), super::JoinTokenRow { expires: until, ..token });
            }
        }
    }

    fn retire_former_secrets(&mut self, row: &mut RotationRow, step: &mut CommandExecution<'_>) -> Result<()> {
        row.step = RotationStep::Retire;
        row.distrust_stolen_cas();
        if row.plan.compromised && row.replaces(RotatedSecret::Mesh) {
            self.authority.change(&AuthorityChange::REVOKE_RETIRED, self.semantics(), step)?;
        }
        if row.replaces(RotatedSecret::Hosts) {
            // A host that was off loses its only token, and gets another when it returns.
            self.drop_agent_tokens(|host, key| key.former_token.or(Some(host.accessor)), step)?;
        }
        if row.replaces(RotatedSecret::Ca) || row.replaces(RotatedSecret::Hosts) {
            // The leader makes another, so no backup with the former secrets can rebuild a cluster that hosts follow.
            self.edit_roll(|row, roll| (row.rebuild_secret, roll.rebuild_key) = (None, None));
        }
        if row.replaces(RotatedSecret::Ca) && row.replaces(RotatedSecret::Hosts) && !row.has_leaked {
            self.edit_roll(|row, _| row.lost = None);
        }
        Ok(())
    }

    /// A backup has no gossip key, and no CA that does not sign yet.
    pub(in crate::state) fn forget_next_secrets(&mut self) {
        let mut row = self.enrollment().rotation();
        if (row.plan.gossip_key.take(), row.plan.ca.take()) != (None, None) {
            tables(self).rotation.insert(Key::from(""), row);
        }
    }

    /// A rebuilt cluster continues the overlap of the backup's CAs, because clients may still trust only a former one.
    fn keep_rotation(&mut self, at: &RestoreContext<'_>) {
        tables(self).rotation = at.current.enrollment.rotation.clone();
        let (mut current, mut saved) = (at.current.enrollment().rotation(), at.backup.enrollment().rotation());
        if at.current.cluster_ca().is_none() || !is_rebuilt(at) {
            return;
        }
        // An older backup must not bring back a root of the mesh that this one has replaced.
        if saved.has_rotated_mesh && at.current.semantics().rebuild_keeps_mesh_rotation() {
            current.has_rotated_mesh = true;
            tables(self).rotation.insert(Key::from(""), current.clone());
        }
        if !current.former.is_empty() || saved.former.is_empty() {
            return;
        }
        saved.distrust_stolen_cas();
        tables(self).rotation.insert(Key::from(""), RotationRow { former: saved.former, ..current });
        self.announce_change();
    }
}

/// Whether the backup may have a root of the mesh that a rotation has replaced.
pub(in crate::state) fn would_undo_mesh(at: &RestoreContext<'_>) -> bool {
    let trust_domain = |state: &State| state.authority.root().map(|row| row.root.trust_domain);
    let has_rotated = at.current.enrollment.rotation.get(b"").is_some_and(|row| row.has_rotated_mesh);
    has_rotated && trust_domain(at.current) == trust_domain(at.backup)
}

stored!(RotationRow, "rotation of secrets", version 11);

impl TableRow for RotationRow {
    const TABLE: u8 = table::id::ROTATION;
}

pub(in crate::state) static ROTATION: TableDeclaration<RotationRow> = TableDeclaration {
    name: "rotation of secrets",
    kind: "Rotation",
    of: |state| &state.enrollment.rotation,
    load: |state, key, row| drop(tables(state).rotation.insert(key, row)),
    lifecycle: saved(OnRestore::Keep(State::keep_rotation)),
};
