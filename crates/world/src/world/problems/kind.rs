//! The kinds of problems. Each has a section in `docs/operate/troubleshooting.md`, under its summary.

use std::time::Duration;

use crate::limits::{PROBLEM_DELAY, PROBLEM_RETRY_TTL, PROBLEM_TTL};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Requests fail, or data is at risk.
    Error,
    /// Single clients fail, or an error is near.
    Warning,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Severity::Error => "error",
            Severity::Warning => "warning",
        }
    }
}

/// When a problem begins and ends.
#[derive(Clone, Copy)]
pub(super) struct Timing {
    /// It begins with the first report that comes this long after the first of all.
    pub delay: Duration,
    /// It ends this long after its last report, unless it is resolved earlier.
    pub ttl: Option<Duration>,
    /// It is transient until its reports span this time.
    pub grace: Duration,
}

/// Lasts from its first report until it is resolved.
const CONDITION: Timing = Timing { delay: Duration::ZERO, ttl: None, grace: Duration::ZERO };
/// Lasts while it recurs.
const EVENT: Timing = Timing { ttl: Some(PROBLEM_TTL), ..CONDITION };
/// The same for what a typo or a port scan causes too.
const EXTERNAL: Timing = Timing { grace: PROBLEM_DELAY, ..EVENT };
/// The same for what the node itself tries again within seconds.
const RETRIED: Timing = Timing { ttl: Some(PROBLEM_RETRY_TTL), ..CONDITION };
/// The same for what a healthy cluster has briefly too, as during a restart.
const SUSTAINED: Timing = Timing { delay: PROBLEM_DELAY, ..RETRIED };

macro_rules! kinds {
    ($($variant:ident, $name:literal, $severity:ident, $timing:ident, $summary:literal, $cure:literal;)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum ProblemKind {
            $(#[doc = $summary] $variant,)*
        }

        impl ProblemKind {
            pub const ALL: &[ProblemKind] = &[$(Self::$variant,)*];

            /// The stable name in the API, the metric and the log.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            pub fn severity(self) -> Severity {
                match self { $(Self::$variant => Severity::$severity,)* }
            }

            pub fn summary(self) -> &'static str {
                match self { $(Self::$variant => $summary,)* }
            }

            pub fn cure(self) -> &'static str {
                match self { $(Self::$variant => $cure,)* }
            }

            pub(super) fn timing(self) -> Timing {
                match self { $(Self::$variant => $timing,)* }
            }
        }
    };
}

kinds! {
    // Between nodes
    ServerUnreachable, "server_unreachable", Error, SUSTAINED,
        "cannot connect to a server",
        "start that server, and open its TCP port; after an error of TLS, compare the CAs and clocks of both nodes";
    UdpBlocked, "udp_blocked", Warning, RETRIED,
        "members respond over TCP, but not over UDP",
        "open the port for gossip for UDP too, in both directions";
    JoinFailed, "join_failed", Warning, CONDITION,
        "no node to join has answered",
        "check retry_join, that the port for gossip is open, and that both nodes have the same key (encrypt)";
    NoServer, "no_server", Error, SUSTAINED,
        "this agent has no server",
        "start the servers, and name them in retry_join";
    PeerRefused, "peer_refused", Warning, EXTERNAL,
        "refused a connection from a node",
        "stop that node if it was revoked. Otherwise give it the key (encrypt) and the CA of this cluster, or correct the \
         addresses that it joins";
    IdConflict, "id_conflict", Error, EVENT,
        "two hosts have one node id",
        "find out which host is the clone, and start it with an empty data directory, a node name of its own, and without node_id";
    MemberFailed, "member_failed", Warning, EVENT,
        "a member has failed",
        "start its agent and open its port for gossip, or remove it with quorate force-leave";
    HostMissing, "host_missing", Warning, CONDITION,
        "an enrolled host has not found the servers",
        "restart its agent with -retry-join and the address of a server, or revoke the host if it is gone";
    MoveUnfinished, "move_unfinished", Warning, CONDITION,
        "the move to join tokens is unfinished",
        "restart each host that has not enrolled with a join token, and then run quorate join-token enforce";
    SecretsLost, "secrets_lost", Warning, CONDITION,
        "a recovery has lost changes of hosts or secrets",
        "check quorate join-token hosts and quorate join-token list, and then run quorate rotate all";
    MemberSilent, "member_silent", Warning, EVENT,
        "cannot get the problems of a member",
        "open its port for gossip for TCP, or upgrade it if it is older; meanwhile, read its log";
    ClockSkew, "clock_skew", Warning, RETRIED,
        "the clock of this node differs from the cluster's",
        "synchronize the clocks of all hosts, for example with NTP";

    // Servers
    NoLeader, "no_leader", Error, CONDITION,
        "this server has no leader",
        "start a majority of the servers (in a new cluster: bootstrap_expect), and let them reach each other";
    ServerLags, "server_lags", Warning, CONDITION,
        "this server lags, and leaves its clients to other servers",
        "check its disk, its CPU and its network";
    NotAdmitted, "not_admitted", Error, SUSTAINED,
        "this server cannot join the cluster yet",
        "check that the cluster has a leader, and that the leader reaches this server";
    DataDiffers, "data_differs", Error, CONDITION,
        "this server's data differs from that of another, and no majority agrees",
        "start the missing servers; then the server that differs from the majority stops";
    SettingConflict, "setting_conflict", Warning, CONDITION,
        "servers differ in a setting",
        "give all servers the same value, and restart those that had another";
    UnsafeSetting, "unsafe_setting", Warning, CONDITION,
        "a setting is unsafe",
        "change the setting, and restart the agent";

    // Resources
    LimitNear, "limit_near", Warning, CONDITION,
        "a limit is nearly reached",
        "raise the limit, or lower the use";
    LimitReached, "limit_reached", Warning, EVENT,
        "a limit is reached",
        "raise the limit, or lower the use";
    DiskLow, "disk_low", Warning, CONDITION,
        "the disk is nearly full",
        "free space on it, or make it larger";
    WriteFailed, "write_failed", Error, CONDITION,
        "cannot write to the disk",
        "check its free space, its health, and the permissions of the directory";

    // Clients
    AwaitingRestore, "awaiting_restore", Error, CONDITION,
        "the cluster waits for its data",
        "run quorate snapshot restore FILE, or begin empty with quorate operator cluster set -await-restore=false";
    LocksDelayed, "locks_delayed", Error, CONDITION,
        "locks are blocked",
        "wait until their former holders can no longer rely on them";
    ImportStalled, "import_stalled", Warning, CONDITION,
        "no importer keeps an imported copy current",
        "run the import again with -follow, or end it with -cutover or -cancel";
    ImportUnfinished, "import_unfinished", Warning, EXTERNAL,
        "a client writes to an import before its cutover",
        "end the import with -cutover, or send the client back to the source";
    UpgradeUnfinished, "upgrade_unfinished", Warning, EXTERNAL,
        "a request needs a newer cluster version",
        "upgrade all servers, and remove those that are gone";
    WritesFail, "writes_fail", Error, SUSTAINED,
        "writes fail although there is a leader",
        "look for other problems of the servers, and check their disks and their network";
    Overloaded, "overloaded", Warning, EXTERNAL,
        "this node refuses requests because it is overloaded",
        "lower the load, or give the node more processors and a faster disk";
    UnknownToken, "unknown_token", Warning, EXTERNAL,
        "a client sends an unknown token",
        "give the client a token that exists and has not expired";
    WrongPassword, "wrong_password", Warning, EXTERNAL,
        "a client sends a wrong user name or password",
        "correct the credentials of the client, or set the user's password again";
    LoginsFail, "logins_fail", Warning, EVENT,
        "the logins of an auth method fail",
        "correct the auth method's settings, or repair its identity provider";
    HandshakeFailed, "handshake_failed", Warning, EXTERNAL,
        "the TLS handshake of a client has failed",
        "let the client use TLS and trust this node's CA; with verify_incoming, give it a certificate of ca_file";
    ConnectionRejected, "connection_rejected", Warning, EVENT,
        "rejected a connection",
        "have clients reuse their connections, or raise the limit";
    ConnectionClosed, "connection_closed", Warning, EXTERNAL,
        "closed the connection of a ZooKeeper client",
        "remove the cause; the client cannot be told, and only sees a lost connection";
    DnsDenied, "dns_denied", Warning, EVENT,
        "ACLs have emptied a DNS answer",
        "give that agent a token that may read the service and its nodes (acl.tokens.dns)";

    // Certificates
    CertificateExpiring, "certificate_expiring", Warning, CONDITION,
        "a certificate expires soon",
        "replace the file; the agent reads it again by itself. For the CA of a cluster of -init, run quorate rotate ca";
    CertificateExpired, "certificate_expired", Error, CONDITION,
        "a certificate is no longer valid",
        "replace the file, or correct the clock of this host";
    CertificateUnusable, "certificate_unusable", Error, CONDITION,
        "cannot use the changed certificate files",
        "correct the files; the old certificates stay in use, but a restart would fail";
    RenewalFailed, "renewal_failed", Error, CONDITION,
        "cannot obtain or renew a certificate",
        "check that this node reaches a server, and that its agent token exists and may write its node";

    // Background work
    SyncRefused, "sync_refused", Warning, EVENT,
        "the cluster refuses a registration of this agent",
        "correct the token or the registration; the agent tries again";
    BackupFailed, "backup_failed", Error, CONDITION,
        "cannot write the scheduled backup",
        "check the free space and the permissions of backup.dir; the server tries again";
    ReplicationFailed, "replication_failed", Error, SUSTAINED,
        "cannot replicate from another datacenter",
        "check that quorate members -wan lists its servers as alive, and acl.tokens.replication";
    MetricsFailed, "metrics_failed", Warning, CONDITION,
        "cannot send metrics",
        "correct telemetry.statsd_address or telemetry.dogstatsd_addr";
    RolloutFailed, "rollout_failed", Warning, CONDITION,
        "a rollout has failed",
        "push a corrected version of the folder, or run quorate kv rollback";
    TaskFailing, "task_failing", Warning, SUSTAINED,
        "a background task keeps failing",
        "remove the cause that the message names, and look for other problems of the servers; the task tries again";
}
