//! Says for each refusal whether its client is at fault, or which state of the cluster keeps a valid request from working.
//!
//! The `match` has no default, so a new refusal does not compile without that decision.

use super::Refusal;
use crate::limits::MAX_MIGRATIONS;
use crate::state::State;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalBlame {
    /// The request is invalid, has lost a race, or exceeds the client's own share. A healthy cluster refuses it too.
    Client,
    /// The resource with this name, which all clients share, is used up.
    Full(&'static str),
    /// The cluster has an old format.
    OldVersion,
    /// An import has not had its cutover.
    Import,
    /// A restore or a recovery delays locks.
    LockDelay,
    /// The data of another datacenter cannot be copied.
    Replication,
    Bug,
}

/// Who is to blame for a refusal that this state, or one shortly before or after it, has given.
pub fn blame(state: &State, refusal: &Refusal) -> RefusalBlame {
    state.blame(refusal)
}

impl State {
    // One variant on each line would hide the decisions.
    #[rustfmt::skip]
    fn blame(&self, refusal: &Refusal) -> RefusalBlame {
        use Refusal::*;
        let full_if = |is_full: bool, resource| if is_full { RefusalBlame::Full(resource) } else { RefusalBlame::Client };
        match refusal {
            // The ceiling also refuses one huge write to a cluster that has room for all others.
            QuotaExceeded { .. } => full_if(self.is_half_full(), "storage quota"),
            // These have a bound for each client, too.
            TooManyDrafts => full_if(self.folders.is_full_of_drafts(), "drafts"),
            TooManyUploads => full_if(self.folders.is_full_of_uploads(), "pushes"),
            TooManyReports => full_if(self.folders.is_full_of_reports(), "reports of hosts"),
            TooManyImports => full_if(self.migrations_under_way() >= MAX_MIGRATIONS, "imports"),
            TooManyWaiters => RefusalBlame::Full("waits for locks"),
            NoSpaceForLongName => RefusalBlame::Full("long names"),
            TooManyRules => RefusalBlame::Full("rules"),
            TooManyPrefixQuotas => RefusalBlame::Full("quotas of prefixes"),
            TooManyJoinTokens => RefusalBlame::Full("join tokens"),
            TooManyRetiredRoots => RefusalBlame::Full("root certificates"),
            RevisionsExhausted => RefusalBlame::Full("indexes"),
            SettingsNeedUpgrade | FactsNeedUpgrade | TagsNeedUpgrade | FoldersNeedUpgrade => RefusalBlame::OldVersion,
            ReadOnlyImport { .. } => RefusalBlame::Import,
            EtcdClaimDelayed => RefusalBlame::LockDelay,
            TooManyReplicas { .. } | ReplicaOverlaps { .. } | ReplicaCoversLock { .. }
            | ReplicaCoversOwnData { .. } | UpdateOutsideDataset { .. } => RefusalBlame::Replication,
            PartlyApplied => RefusalBlame::Bug,
            // Each failed operation has its own refusal.
            RolledBack(_) => RefusalBlame::Client,
            // A sentence does not say more.
            Legacy(_) | LegacyConflict(_) => RefusalBlame::Client,

            // In the order of `table.rs`.
            SequenceZero | IncarnationFromFuture | TooManyOpenRequests | RequestIdReused
            | RequestIdOfAnotherToken | ClusterLockDelayTooLong | ClusterYields => RefusalBlame::Client,
            PrefixQuotaExceeded { .. } | InvalidQuotaPrefix { .. } | TokenShareExceeded { .. } => RefusalBlame::Client,
            EmptyKey | KeyTooLong { .. } | ValueTooLarge { .. } | VerbNotFenceable
            | LockedTwice { .. } | LockWaitTooLong { .. } | LockHasTwin { .. } => RefusalBlame::Client,
            CampaignChanged | CampaignNeedsExactSession | CampaignValueTooLarge { .. } | InstanceCannotLead { .. }
            | ServiceHasOtherLock { .. } | LeaderTagConflict { .. } => RefusalBlame::Client,
            SessionNotFound { .. } | SessionEnded { .. } | SessionIdTaken { .. }
            | NodeNotFound { .. } | SessionCheckNotFound { .. } | SessionCheckCritical { .. }
            | SessionTtlTooLong { .. } | SessionLockDelayTooLong { .. } | TooManySessionChecks
            | SessionNameTooLong | ClientNameTooLong => RefusalBlame::Client,
            TooManyOperations { .. } | TxnReadsTooMuch { .. } | StaleSet { .. } | StaleDelete { .. }
            | LockSessionNotFound { .. } | LockDelayed { .. } | LockHeld { .. } | LockNotHeld { .. }
            | KeyNotFound { .. } | KeyExists { .. } | FenceCheckNotHeld { .. }
            | FenceCheckFailed { .. } | SessionCheckKeyNotFound { .. } | SessionCheckFailed { .. }
            | IndexCheckKeyNotFound { .. } | IndexCheckFailed { .. } | StaleCatalogSet { .. }
            | StaleCatalogDelete { .. } | CatalogRowNotFound { .. } => RefusalBlame::Client,
            NodeWithoutAddress | NodeNameTaken { .. } | ServiceNotFound { .. } | TooManyTags
            | TooManyTaggedAddresses | MeshSettingsTooLarge | CheckTooLarge | CopiesTooMuch { .. }
            | EmptyCatalogName { .. } | InvalidCatalogName { .. } | PairsTooLarge { .. } => RefusalBlame::Client,
            TooManyAclLinks | PolicyNotFound { .. } | RoleNotFound { .. } | AnonymousTokenDeleted
            | BuiltInPolicyDeleted | BuiltInPolicyChanged | InvalidSecretLength | SecretTaken
            | SecretChanged | TokenLocalityChanged | TooManyPolicyDatacenters | RoleWithRoles
            | AclIdTaken { .. } | AclRowNotFound { .. } | EmptyAclName { .. }
            | AclFieldTooLong { .. } | AclNameTaken { .. } | TooManyTemplatedPolicies
            | AuthMethodTypeChanged | BindingRuleMethodChanged | AuthMethodNotFound { .. } => RefusalBlame::Client,
            RootTooLarge { .. } | AuthorityTooLarge => RefusalBlame::Client,
            QueryNameTooLong | QueryTooLong | QueryIdTaken { .. } | QueryNotFound { .. }
            | QueryNameTaken { .. } | QueryNameIsId { .. } => RefusalBlame::Client,
            ConfigEntryTooLarge | MalformedConfigEntry | UnmetRequirement { .. }
            | MalformedIntention | IntentionIdTaken | InvalidIntentions { .. } => RefusalBlame::Client,
            BackupPartOutOfOrder { .. } | BackupTooLarge | BackupExceedsMemory { .. }
            | BackupIncomplete { .. } | BackupNotSealed | BackupExhaustsRevisions
            | UnreadableBackup { .. } => RefusalBlame::Client,
            ReadOnlyCopy { .. } | DatacenterNameTooLong => RefusalBlame::Client,
            InvalidName { .. } | RuleTooLarge | TooManyFirstVersions { .. }
            | TooManyTrimmedVersions { .. } | VersionsBeingTrimmed { .. } | LockWithoutValue { .. }
            | ReviewRequired { .. } | InvalidFileRules | PublisherWithoutReview
            | UnknownPublisher { .. } | NotPublisher { .. } | DraftNotMerged { .. }
            | KeyOutsideFolder { .. } | EditTooLarge { .. } | LossyKey { .. } | CanaryFilterTooLong
            | UploadLost | FolderChanged { .. } | DraftChanged { .. } | DraftNotAsReviewed { .. }
            | ReportFromFuture { .. } | ReportTooLarge | AnnotationNotAllowed
            | UnreadableCommand { .. } | MessageTooLong | ExpiryNotAllowed | InvalidExpiry => RefusalBlame::Client,
            InvalidJoinToken | JoinTokenForClients | HostNameTaken { .. } => RefusalBlame::Client,
            InvalidEtcdTxn { .. } | EtcdUrlTooLong | InvalidEtcdLease | EtcdRevisionTooHigh
            | EtcdImport { .. } | ReservedLock => RefusalBlame::Client,
            InvalidUserChange { .. } | UserTooLarge | RoleTooLarge | AuthenticationRequired => RefusalBlame::Client,
            InvalidHandshake | InvalidZooKeeperSession | MultiResultsTooLarge | ZxidTooHigh
            | ZnodeImport { .. } => RefusalBlame::Client,
            ImportsOverlap { .. } | ImportConflict { .. } | ImportedLeaseInUse { .. }
            | ImportedLeaseExists { .. } => RefusalBlame::Client,
        }
    }

    fn is_half_full(&self) -> bool {
        self.storage_quota().is_some_and(|quota| self.stored_bytes() >= quota / 2)
            || self.occupancy().is_some_and(|it| it.retained >= it.ceiling / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_exceeds_a_limit_of_an_empty_cluster_is_at_fault() {
        let too_large = Refusal::QuotaExceeded { bytes: 2 << 30, quota: 1 << 30 };
        let own = [Refusal::TooManyDrafts, Refusal::TooManyUploads, Refusal::TooManyReports, Refusal::TooManyImports];
        for refusal in own.iter().chain([&too_large]) {
            assert_eq!(blame(&State::default(), refusal), RefusalBlame::Client, "{refusal}");
        }
    }
}
