//! The kinds of problems. `tests/run reference` generates docs/reference/problems.md from their table.
//!
//! The comment of a kind is for operators, and says what its summary and its cure leave out. Links start at the root of
//! the repository. The summary is also the heading of the kind's section, to which other pages link. A second
//! cure is for clusters with join tokens, whose hosts have neither `encrypt` nor `retry_join`.

use std::time::Duration;

use crate::limits::{PROBLEM_DELAY, PROBLEM_TTL};

/// Replaces [`PROBLEM_TTL`] for an operation that the node itself retries within the timeout of a call.
const PROBLEM_RETRY_TTL: Duration = Duration::from_secs(30);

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
pub(super) struct ProblemTiming {
    /// It begins with the first report that comes this long after the first of all.
    pub delay: Duration,
    /// It ends this long after its last report, unless it is resolved earlier.
    pub ttl: Option<Duration>,
    /// It is transient until its reports span this time.
    pub grace: Duration,
    /// Whether a new cause is logged too, and not only the first. Such a kind keeps its newest subjects.
    pub logs_updates: bool,
}

/// Lasts from its first report until it is resolved.
const CONDITION: ProblemTiming =
    ProblemTiming { delay: Duration::ZERO, ttl: None, grace: Duration::ZERO, logs_updates: false };
/// Lasts while it recurs.
const EVENT: ProblemTiming = ProblemTiming { ttl: Some(PROBLEM_TTL), ..CONDITION };
/// The same for what a typo or a port scan causes too.
const EXTERNAL: ProblemTiming = ProblemTiming { grace: PROBLEM_DELAY, ..EVENT };
/// The same for what a healthy cluster does all day, and an operator looks up when a client fails.
const NOTE: ProblemTiming = ProblemTiming { grace: Duration::MAX, logs_updates: true, ..EVENT };
/// The same for what the node itself tries again within seconds.
const RETRIED: ProblemTiming = ProblemTiming { ttl: Some(PROBLEM_RETRY_TTL), ..CONDITION };
/// The same for what a healthy cluster has briefly too, as during a restart.
const SUSTAINED: ProblemTiming = ProblemTiming { delay: PROBLEM_DELAY, ..RETRIED };

macro_rules! kinds {
    ($(
        $(#[$about:meta])+
        $variant:ident, $name:literal, $severity:ident, $timing:ident, $summary:literal, $cure:literal
        $(, $with_join_tokens:literal)?;
    )*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum ProblemKind {
            $($(#[$about])+ $variant,)*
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

            pub(super) fn cure_with_join_tokens(self) -> &'static str {
                match self { $(Self::$variant => [$($with_join_tokens,)? $cure][0],)* }
            }

            pub(super) fn timing(self) -> ProblemTiming {
                match self { $(Self::$variant => $timing,)* }
            }
        }
    };
}

kinds! {
    // --- Between nodes ---

    /// For 10 s, every connection to this address has failed. A client agent reports only the servers that it tries to
    /// use. If the subject is a datacenter, requests for it fail because none of its servers responds.
    ///
    /// | cause | what to do |
    /// |---|---|
    /// | `Connection refused` | start the server, or correct its `advertise_addr` |
    /// | `no connection within 3s` | open its TCP port in the firewall: 8300, or 8302 between datacenters |
    /// | `not signed by a trusted authority` | give both nodes the same CA and gossip key |
    /// | a certificate has expired, or is not valid yet | renew the certificate, or correct the clocks |
    ///
    /// If the server is gone for good, run `quorate operator raft remove-peer -address=HOST:8300`.
    ServerUnreachable, "server_unreachable", Error, SUSTAINED,
        "cannot connect to a server",
        "start that server, and open its TCP port; after an error of TLS, compare the CAs and clocks of both nodes";

    /// At least 8 of the last 32 successful liveness probes had to fall back to TCP. No member is marked as failed
    /// because of this, but membership updates and user events spread slowly. Open UDP port 8301 in both directions, or
    /// 8302 between datacenters. In Docker, publish `8301/udp` too.
    UdpBlocked, "udp_blocked", Warning, RETRIED,
        "members respond over TCP, but not over UDP",
        "open the port for gossip for UDP too, in both directions";

    /// The agent could not join any of its addresses, and the message gives the error for each. Check TCP port 8301, or
    /// port 8302 if the message says `wan` or names a datacenter. Without join tokens, also check `encrypt`, and
    /// `retry_join` or `retry_join_wan`. The agent [keeps trying](docs/operate/without-join-tokens.md#joining).
    JoinFailed, "join_failed", Warning, CONDITION,
        "no node to join has answered",
        "check retry_join, that the port for gossip is open, and that both nodes have the same key (encrypt)",
        "start the servers, and open their ports. If they have new addresses, restart this agent with a new join token. \
         If a datacenter is gone for good, run quorate join-token revoke -whole-datacenter=NAME";

    /// For 10 s, gossip has listed no live server, so requests for the cluster's data fail.
    NoServer, "no_server", Error, SUSTAINED,
        "this agent has no server",
        "start the servers, and name them in retry_join",
        "start the servers, and open their ports. If they have new addresses, restart this agent with a new join token. \
         After a recovery or a rebuild, run quorate operator declare-successor on a server";

    /// The peer was revoked, has a different gossip key, CA or cluster id, or has opened too many connections. Run
    /// `quorate doctor -local` on that host to see its view. If the address does not belong to a node, a scanner or an
    /// HTTP client is connecting to a port for traffic between nodes (8300 to 8302).
    PeerRefused, "peer_refused", Warning, EXTERNAL,
        "refused a connection from a node",
        "stop that node if it was revoked. Otherwise give it the key (encrypt) and the CA of this cluster, or correct the \
         addresses that it joins",
        "stop that node if it was revoked or belongs to another cluster. Otherwise restart it with a new join token";

    /// A data directory was cloned, or two configurations have the same `node_id`. The first host keeps the id. Stop
    /// the agent on the other host. Start it again with an empty data directory, a node name of its own, and without
    /// `node_id`. In a cluster of `-init`, give it a join token too. To avoid this, see [machine
    /// images](docs/operate/cluster.md#machine-images).
    ///
    /// If both hosts are servers, first find out which one has the current data. A copy can be the first host, for
    /// example if it has started while the original was restarting. Stop the copy then, and erase nothing on the
    /// original.
    IdConflict, "id_conflict", Error, EVENT,
        "two hosts have one node id",
        "find out which host is the clone, and start it with an empty data directory, a node name of its own, and without node_id",
        "find out which host is the clone, and start it with an empty data directory, a node name of its own, a join \
         token, and without node_id";

    /// The other agents cannot reach this member. Remove it only if the host is gone. A failed server
    /// counts for the quorum until it is removed, and `quorate force-leave` alone does not take its vote.
    ///
    /// A failed member appears in cluster-wide reports such as `quorate doctor`, but not in the metric
    /// `quorate_problems`. In the log, look for `a node does not answer`.
    MemberFailed, "member_failed", Warning, EVENT,
        "a member has failed",
        "start its agent, and open its port for gossip. If it is gone for good, run quorate force-leave NODE. If it is a \
         server, first run quorate operator raft remove-peer -address=HOST:8300",
        "start its agent, and open its port for gossip. If it is gone for good, run quorate join-token revoke -host NODE";

    /// The leader has this host in its catalog, but has not heard of it for a minute. Usually the cluster was
    /// [rebuilt](docs/operate/recovery.md#all-servers-are-lost) at new addresses. To revoke a host that is gone, run
    /// `quorate join-token revoke -host NODE`.
    HostMissing, "host_missing", Warning, CONDITION,
        "an enrolled host has not found the servers",
        "after a rebuild, run quorate operator declare-successor. Otherwise restart that agent with a new join token, or \
         revoke the host if it is gone";

    /// The cluster has begun to [move to join
    /// tokens](docs/operate/without-join-tokens.md#move-a-running-cluster-to-join-tokens), and still admits nodes
    /// without one. The message names the hosts that have not enrolled. If one of them is gone, remove it with `quorate
    /// force-leave`.
    MoveUnfinished, "move_unfinished", Warning, CONDITION,
        "the move to join tokens is unfinished",
        "restart each host that has not enrolled with a join token, and then run quorate join-token enforce";

    /// Before a [recovery](docs/reference/backups.md#revocations-and-rotations), the lost servers had changed the hosts
    /// or the secrets of the cluster, and no survivor had those changes. So a secret that you have replaced can be
    /// valid again. The problem lasts until you run `quorate rotate all`.
    SecretsLost, "secrets_lost", Warning, CONDITION,
        "a recovery has lost changes of hosts or secrets",
        "check quorate join-token hosts and quorate join-token list, and then run quorate rotate all";

    /// The member is alive, but did not send its problems within 5 s. Either TCP port 8301 is closed, or the member
    /// runs a release without `doctor`. This problem does not appear in logs or metrics.
    MemberSilent, "member_silent", Warning, EVENT,
        "cannot get the problems of a member",
        "open its port for gossip for TCP; meanwhile, read its log";

    /// The clock is at least 30 s from the median of the servers' clocks. Locks and leases are unaffected, but the node
    /// can refuse valid certificates. If all client agents report this, suspect the servers.
    ClockSkew, "clock_skew", Warning, RETRIED,
        "the clock of this node differs from the cluster's",
        "synchronize the clocks of all hosts, for example with NTP";

    // --- Servers ---

    /// Writes and consistent reads fail on this server. Look for `server_unreachable` and `member_failed` in the same
    /// report. A new cluster has no leader until `bootstrap_expect` servers have joined. If the quorum is permanently
    /// lost, [recover the cluster](docs/operate/recovery.md).
    NoLeader, "no_leader", Error, CONDITION,
        "this server has no leader",
        "start a majority of the servers (in a new cluster: bootstrap_expect), and let them reach each other",
        "start a majority of the servers, and let them reach each other";

    /// This server cannot keep up, and sends its clients to other servers. Check its disk (`quorate_log_sync_seconds`),
    /// CPU and network. The message gives the reason:
    ///
    /// - `disk`: The server's disk is full, stalled or slow.
    /// - `behind`: The server hears from the leader, but has stale data. This is normal while a new server receives the
    ///   data.
    /// - `slow_writes`: The server forwarded a write to the leader, and that write took seconds.
    ServerLags, "server_lags", Warning, CONDITION,
        "this server lags, and leaves its clients to other servers",
        "check its disk, its CPU and its network";

    /// The server has found the others, but for 10 s the leader has not added it. The cluster needs a leader that
    /// reaches the new server on port 8300.
    NotAdmitted, "not_admitted", Error, SUSTAINED,
        "this server cannot join the cluster yet",
        "check that the cluster has a leader, and that the leader reaches this server";

    /// Two servers have different data after applying the same log entry, so one of them returns wrong results. It
    /// takes a majority of servers with equal data to decide which one is wrong, so start any servers that are down.
    /// The server that differs from the majority then stops. [Replace its
    /// data](docs/reference/servers.md#servers-with-different-data).
    DataDiffers, "data_differs", Error, CONDITION,
        "this server's data differs from that of another, and no majority agrees",
        "start the missing servers; then the server that differs from the majority stops";

    /// A setting that should be equal on all servers differs, and the message lists each server's value. This is
    /// expected during the rolling restart that changes the setting.
    SettingConflict, "setting_conflict", Warning, CONDITION,
        "servers differ in a setting",
        "give all servers the same value, and restart those that had another";

    /// The message names one of the settings below. A port that listens only on loopback is never reported as unsafe.
    ///
    /// - `encrypt`: The server port (8300) or the gossip port (8301) accepts connections without a key or a
    ///   certificate.
    /// - `ports.http`, `ports.https`, `ports.etcd`, `ports.zookeeper`, `ports.grpc`, `ports.grpc_tls`: The port has no
    ///   TLS, or is protected by neither `acl.default_policy = "deny"`, client certificates nor etcd's users.
    /// - `enable_script_checks`, `disable_remote_exec`: Clients can run commands on the host, and access control does
    ///   not deny by default.
    /// - `tls.internal_rpc.verify_server_hostname`: It is off, although `verify_outgoing` is on.
    /// - `limits.memory`: It exceeds the memory of the machine or the cgroup.
    ///
    /// The [security checklist](docs/operate/security.md) has the steps to secure a cluster.
    UnsafeSetting, "unsafe_setting", Warning, CONDITION,
        "a setting is unsafe",
        "change the setting, and restart the agent";

    // --- Resources ---

    /// At least 80 % of the resource is in use. What to do depends on the subject:
    ///
    /// - `storage quota`: Delete data, or [raise the quota](docs/operate/sizing.md#storage-quota). `quorate doctor` adds
    ///   the largest prefixes that its token may read, and `quorate usage` shows more of them.
    /// - `memory`, `streams`, `waits`, `watch_bytes`: Add [memory](docs/reference/servers.md#the-memory-plan), or
    ///   spread the clients over more nodes.
    /// - `ports.NAME`: Raise the limit of open files, or spread the clients.
    LimitNear, "limit_near", Warning, CONDITION,
        "a limit is nearly reached",
        "raise the limit, or lower the use";

    /// Prefixes of this key space have used at least 80 % of [their quotas](docs/operate/sharing.md). At 100 %, only those
    /// prefixes stop growing, so `quorate status` still counts the cluster as well. The server's message names no prefix,
    /// because keys need their own permissions. `quorate doctor` adds the fullest ones that its token may read.
    PrefixQuotaNear, "prefix_quota_near", Warning, CONDITION,
        "a prefix is near its quota, or has reached it",
        "see quorate quota list; delete keys of that prefix, or raise its quota with quorate quota set";

    /// The sessions, candidates and etcd leases of a token or a user take at least 80 % of
    /// [its share](docs/reference/quotas.md#sessions-and-leases) of the storage quota. At 100 %, only that token gets no new
    /// ones, so `quorate status` still counts the cluster as well.
    TokenShareNear, "token_share_near", Warning, CONDITION,
        "a token is near its share of sessions and leases, or has reached it",
        "end the sessions and leases that its client does not need, or raise the storage quota";

    /// A client has exceeded its [share of the node's resources](docs/reference/servers.md#a-clients-share)
    /// or its [request rate limit](docs/operate/access.md#limit-the-requests-of-a-client). The message names the last
    /// client that did so.
    ///
    /// If `limit_reached` names the `storage quota`, or a kind of data such as `drafts` or `waits for locks`, the
    /// cluster has refused a write because all clients together have used up that limit. The message says what to
    /// delete or raise.
    ///
    /// If `limit_reached` names `memory`, the node is under [memory
    /// pressure](docs/reference/servers.md#memory-pressure). The message says what it has refused, or which client it
    /// has disconnected. Reduce that client's load, delete data, or add memory.
    ///
    /// If `limit_reached` names the limit `members`, this node has too little memory to track all agents of the
    /// cluster. Raise `limits.memory`.
    LimitReached, "limit_reached", Warning, EVENT,
        "a limit is reached",
        "raise the limit, or lower the use";

    /// A server's data directory has less free space than the size of the data and its history plus 256 MiB, even after
    /// a compaction. Free some space before checkpoints and writes fail.
    ///
    /// If `disk_low` names the directory of the backups, the disk of the data has [room for fewer
    /// backups](docs/reference/backups.md#the-backup-schedule) than `backup.retain`.
    DiskLow, "disk_low", Warning, CONDITION,
        "the disk is nearly full",
        "free space on it, or make it larger";

    /// The message says what could not be written: the checkpoint (a server's data on disk), the agent's registrations,
    /// the status of its checks, the log file or the audit log. Check the free space and the file permissions. The
    /// agent keeps retrying. If it restarts before a retry succeeds, it loses the new registrations. Lines of the log
    /// file and the audit log can be lost too. If it names `new data` or the `log`, the server [refuses writes that add
    /// data](docs/reference/servers.md#a-full-disk).
    WriteFailed, "write_failed", Error, CONDITION,
        "cannot write to the disk",
        "check its free space, its health, and the permissions of the directory";

    // --- Clients ---

    /// During a [migration](docs/guides/migrating.md), the new cluster refuses requests until it has the old cluster's
    /// data.
    AwaitingRestore, "awaiting_restore", Error, CONDITION,
        "the cluster waits for its data",
        "run quorate snapshot restore FILE, or begin empty with quorate operator cluster set -await-restore=false";

    /// After a [restore](docs/operate/backups.md#restore-a-backup) or a
    /// [recovery](docs/reference/backups.md#what-clients-see), former holders can still believe in their locks, so
    /// nobody else gets them. Programs that elect a leader, such as Vault, have none meanwhile. The message says which
    /// locks are blocked, and for how much longer. One session with a long TTL can make this hours.
    ///
    /// If you know that the former holders have stopped, `quorate operator cluster set -lock-delay=0s` ends the delay
    /// of all locks, and the delays of etcd's locks. A single blocked lock of Consul's API is not reported during its
    /// last minute, because an ordinary lock-delay can last that long.
    LocksDelayed, "locks_delayed", Error, CONDITION,
        "locks are blocked",
        "wait until their former holders can no longer rely on them";

    /// An import from [etcd](docs/guides/migrating-etcd.md) or [ZooKeeper](docs/guides/migrating-zookeeper.md) is under
    /// way, and its importer has not confirmed the copy for 45 s. Readers get old data, and writers are refused. Run
    /// the import again with `-follow`, or read the importer's warnings if it still runs.
    ImportStalled, "import_stalled", Warning, CONDITION,
        "no importer keeps an imported copy current",
        "run the import again with -follow, or end it with -cutover or -cancel";

    /// The copy is read-only until the cutover, and the message names its prefix or path. Run the import with
    /// `-cutover`, or give the client the addresses of the source again. A single refused write is only a `NOTE`.
    ImportUnfinished, "import_unfinished", Warning, EXTERNAL,
        "a client writes to an import before its cutover",
        "end the import with -cutover, or send the client back to the source";

    /// Hosts run together only with hosts of their own and of the previous release. An older server gets no entries and
    /// no votes, and no requests from client agents or other datacenters. But it still serves DNS and stale
    /// reads from its old data. An older client agent may fail its clients.
    HostOutdated, "host_outdated", Warning, CONDITION,
        "a host runs a release that is too old",
        "upgrade quorate on that host. If most servers are that old, take them through 0.5.0, or stop them all first";

    /// A client uses a feature that not all servers have. `quorate operator cluster status` lists the servers that hold
    /// back the [cluster version](docs/operate/upgrading.md#the-cluster-version). A single refused request is only a
    /// `NOTE`.
    UpgradeUnfinished, "upgrade_unfinished", Warning, EXTERNAL,
        "a request needs a newer cluster version",
        "upgrade all servers, and remove those that are gone";

    /// Writes through this server have kept failing for 10 s, and the message has the last error. Usually the same
    /// report has the reason, such as `write_failed` or `server_lags` on the leader. Otherwise check the servers' disks
    /// (`quorate_log_sync_seconds`) and the network between them. If the subject is `bug`, please report it.
    WritesFail, "writes_fail", Error, SUSTAINED,
        "writes fail although there is a leader",
        "look for other problems of the servers, and check their disks and their network";

    /// A queue that all clients share is full. A single burst is only a `NOTE`.
    ///
    /// | subject | cause |
    /// |---|---|
    /// | `writes` | the log, the checkpoints or the memory cannot take the writes of several clients |
    /// | `passwords` | logins from many addresses wait for their passwords to be hashed |
    /// | `tokens` | the agent waits for the servers to resolve too many tokens |
    /// | `backups` | a backup has waited too long for other backups |
    /// | `changes of permissions` | tokens or policies change so often that a write cannot be authorized |
    Overloaded, "overloaded", Warning, EXTERNAL,
        "this node refuses requests because it is overloaded",
        "lower the load, or give the node more processors and a faster disk";

    /// The message has the client's address and the agent that it used. The token is mistyped, deleted, expired, or
    /// from another cluster. The secret is never logged.
    UnknownToken, "unknown_token", Warning, EXTERNAL,
        "a client sends an unknown token",
        "give the client a token that exists and has not expired";

    /// The message has the token's accessor id or etcd's user, the client's address, and the permission with the key,
    /// service or znode that it is needed for. The node that has refused the request reports it, which is a server for
    /// all requests about data. Many programs try what they do not need, so this is always only a `NOTE`.
    PermissionDenied, "permission_denied", Warning, NOTE,
        "a client lacks a permission",
        "if the client needs that permission, grant it in a policy of the token, a role of the user, or the znode's ACL";

    /// The same as `permission_denied`, for a client that has presented no token.
    AnonymousDenied, "anonymous_denied", Warning, NOTE,
        "a client without a token is refused",
        "if the client needs that permission, give it a token or a login that has it";

    /// An etcd or ZooKeeper login from this address was refused.
    WrongPassword, "wrong_password", Warning, EXTERNAL,
        "a client sends a wrong user name or password",
        "correct the credentials of the client, or set the user's password again";

    /// A [login](docs/operate/access.md#when-a-login-fails) has failed because of the auth method or its identity
    /// provider. The message has the provider's own words. Usual causes are an expired client secret, a provider that
    /// the servers cannot reach, and an `OIDCDiscoveryURL` that differs from the issuer by a slash. The problem ends
    /// with the next login that this server verifies, or a minute after the last failure.
    LoginsFail, "logins_fail", Warning, EVENT,
        "the logins of an auth method fail",
        "correct the auth method's settings, or repair its identity provider";

    /// The client uses no TLS, does not trust the node's CA, or lacks a certificate that `verify_incoming` accepts.
    /// `etcdctl` shows this only as `context deadline exceeded`. A health check that only opens a TCP connection is not
    /// reported.
    HandshakeFailed, "handshake_failed", Warning, EXTERNAL,
        "the TLS handshake of a client has failed",
        "let the client use TLS and trust this node's CA; with verify_incoming, give it a certificate of ca_file";

    /// The port has too many open connections, either in total or from this client's address. The message names the
    /// limit.
    ConnectionRejected, "connection_rejected", Warning, EVENT,
        "rejected a connection",
        "have clients reuse their connections, or raise the limit";

    /// The agent runs, but `ports.grpc` or `ports.grpc_tls` does not listen, so gRPC clients and Envoy cannot use it.
    /// Usually another program has the port, or the port for TLS has no certificate.
    PortClosed, "port_closed", Warning, CONDITION,
        "cannot open a port for gRPC",
        "free the port or correct its settings, or set it to -1; then restart the agent";

    /// A gRPC client or a sidecar goes on with its previous configuration, so it misses changes of instances, routes or
    /// intentions. The message has the client's reason, and `GET /v1/agent/xds` lists all such clients. The problem ends
    /// when the client accepts an update or disconnects.
    UpdateRejected, "update_rejected", Warning, CONDITION,
        "an xDS client rejects its configuration",
        "correct the config entry or the registration that the reason names, or upgrade the client";

    /// The agent has left something out of what it sends to a gRPC client or a sidecar, or cannot read what a sidecar
    /// needs. The message says what, and why.
    ResourceIncomplete, "resource_incomplete", Warning, CONDITION,
        "the configuration of an xDS client is incomplete",
        "correct the config entry, the registration or the token that the message names";

    /// The server has disconnected a client, and reports the reason here because ZooKeeper's protocol cannot tell the
    /// client. Usually a request exceeds `zookeeper.max_request_bytes`, or only one side uses TLS.
    ConnectionClosed, "connection_closed", Warning, EXTERNAL,
        "closed the connection of a ZooKeeper client",
        "remove the cause; the client cannot be told, and only sees a lost connection";

    /// The name exists, but access control hid its records. DNS queries carry no token, so the agent named in the
    /// message uses its `acl.tokens.dns`. Give that token `service:read` and `node:read`. The setting defaults to the
    /// agent's own token in a cluster created with `-init`, and otherwise to `acl.tokens.default`.
    DnsDenied, "dns_denied", Warning, EVENT,
        "ACLs have emptied a DNS answer",
        "give that agent a token that may read the service and its nodes (acl.tokens.dns)";

    // --- Certificates ---

    /// The named file contains a certificate or CA that expires in less than 30 days. [Replace the
    /// file](docs/operate/security.md#serve-your-own-certificate). In a cluster created with `-init`, give the cluster
    /// [the next intermediate CA](docs/operate/rotation.md#your-companys-ca) instead. If your certificates are always
    /// that short-lived, run `quorate doctor` with `-ignore=certificate_expiring`, and alert on the metric
    /// `quorate_agent_tls_cert_expiry_seconds` instead.
    CertificateExpiring, "certificate_expiring", Warning, CONDITION,
        "a certificate expires soon",
        "replace the file; the agent reads it again by itself",
        "for the cluster's CA, run quorate rotate ca. Replace any other file; the agent reads it again by itself";

    /// Peers refuse new connections. If the dates in the file are right, the host's clock is wrong.
    CertificateExpired, "certificate_expired", Error, CONDITION,
        "a certificate is no longer valid",
        "replace the file, or correct the clock of this host";

    /// The certificate files have changed, and the agent cannot load them: a file is missing or unreadable, or a key
    /// does not match its certificate. All ports keep their old certificates for now.
    CertificateUnusable, "certificate_unusable", Error, CONDITION,
        "cannot use the changed certificate files",
        "correct the files; the old certificates stay in use, but a restart would fail";

    /// The node asked the servers for a certificate, and the request failed. Check that the node can reach a server,
    /// and that its agent token has `node:write` for the node's name.
    ///
    /// If a `renewal_failed` message mentions a join token, the cluster no longer accepts this host's credentials. The
    /// host was [revoked](docs/operate/rotation.md#revoke-a-host), or the cluster was rebuilt from a backup that is too
    /// old for the host. Restart the host with a new [join token](docs/operate/cluster.md#join-tokens).
    RenewalFailed, "renewal_failed", Error, CONDITION,
        "cannot obtain or renew a certificate",
        "check that this node reaches a server, and that its agent token exists and may write its node",
        "check that this host reaches a server. If the servers reject the host, restart it with a new join token";

    // --- Background work ---

    /// The servers have refused to register or update this agent's node, service or check, so the catalog is out of
    /// date. The message names the missing permission, and the setting that holds the token.
    SyncRefused, "sync_refused", Warning, EVENT,
        "the cluster refuses a registration of this agent",
        "correct the token or the registration; the agent tries again";

    /// The directory `backup.dir` must exist, so create or mount it. The problem ends with the next [successful
    /// backup](docs/operate/backups.md#scheduled-backups).
    BackupFailed, "backup_failed", Error, CONDITION,
        "cannot write the scheduled backup",
        "check the free space and the permissions of backup.dir; the server tries again";

    /// This datacenter [copies data from another one](docs/operate/datacenters.md), and for 10 s the server could not
    /// confirm that the copy is current. Read the message from this datacenter's leader, which gives the most precise
    /// cause. Check that `quorate members -wan` shows the source datacenter, and that `acl.tokens.replication` has
    /// enough permissions there.
    ReplicationFailed, "replication_failed", Error, SUSTAINED,
        "cannot replicate from another datacenter",
        "check that quorate members -wan lists its servers as alive, and acl.tokens.replication",
        "check that quorate members -wan lists its servers as alive. If that datacenter is gone for good, rebuild it, or \
         promote another one";

    /// The address of statsd cannot be resolved or reached.
    MetricsFailed, "metrics_failed", Warning, CONDITION,
        "cannot send metrics",
        "correct telemetry.statsd_address or telemetry.dogstatsd_addr";

    /// Some hosts that sync this folder of keys have rejected its newest revision, or went away before applying it.
    /// `quorate kv status FOLDER` shows [their states](docs/reference/folders.md#rollouts). For a host that is
    /// gone, run `quorate kv status -forget=HOST FOLDER`.
    RolloutFailed, "rollout_failed", Warning, CONDITION,
        "a rollout has failed",
        "push a corrected version of the folder, or run quorate kv rollback";

    /// Two nested rules are older than cluster version 13, and the inner one ends the outer one's secrecy, review or
    /// publisher for its keys. These protections [add up](docs/reference/folders.md#rules) once either rule is set again.
    RuleGap, "rule_gap", Warning, CONDITION,
        "a subfolder escapes the protection of its folder",
        "run quorate kv rule set PREFIX without flags for either rule, or move the subfolder out of that folder";

    /// A config entry from an import, from `config_entries.bootstrap` or from an older release has a field that a new write
    /// could not have. The message names it. The entry stays, and [the rest of it applies](docs/reference/xds.md#refused-fields).
    ConfigNotApplied, "config_not_applied", Warning, CONDITION,
        "a part of a config entry is not applied",
        "read the entry with quorate config read, correct or remove the field, and store it with quorate config write";

    /// A task of this node, such as the expiry of sessions or a rotation of secrets, has failed again and again for 10
    /// s. The message names the task and its last error. The cause is often another problem, such as a full disk, so
    /// cure those first.
    TaskFailing, "task_failing", Warning, SUSTAINED,
        "a background task keeps failing",
        "remove the cause that the message names, and look for other problems of the servers; the task tries again";

    /// The cluster has started from a recovery, from a copy or with `-init-from`, and nobody has declared it the successor of
    /// its original. No client agent and no other datacenter follows it.
    Drill, "drill", Warning, CONDITION,
        "this cluster is a drill",
        "nothing if you only practise; if it replaces the original, run quorate operator declare-successor";

    /// Within the last day, this client agent or this datacenter has left its cluster for a
    /// [fork](docs/reference/backups.md#forks) of it. After a recovery or a rebuild, that is what you want. If the fork is a
    /// drill, [go back](docs/operate/recovery.md#a-host-has-followed-the-wrong-cluster).
    ClusterChanged, "cluster_changed", Warning, CONDITION,
        "now follows a recovered or rebuilt cluster",
        "nothing after a recovery of yours; otherwise stop that cluster, and go back with quorate operator unfollow";

    /// A client agent or another datacenter remembers a write that the servers do not have, and refuses its clients. If most agents say so, the
    /// servers [were rolled back](docs/operate/recovery.md#the-servers-were-rolled-back). A single one may have used a clone of a
    /// server. The servers go on serving all other hosts, and their own clients.
    HistoryLost, "history_lost", Error, CONDITION,
        "the servers lack writes that a host has seen",
        "if the servers were rolled back, run quorate operator declare-successor on one of them; if the host has used a clone, \
         stop the host, and run quorate operator unfollow -data-dir=DIR there, or just restart it if it is a server";

    /// A declared successor and its original both run, so their data drifts apart. One of them
    /// [withholds all locks](docs/reference/backups.md#when-the-original-returns), and the message says which.
    TwoClusters, "two_clusters", Error, RETRIED,
        "a cluster and its successor both run",
        "stop all servers of the cluster that you do not want; if the one that you keep withholds locks, run \
         quorate operator declare-successor there";

    /// The agent has refused its configuration at the last reload, and the message says why. The agent runs with its old
    /// configuration, but its next start can fail. The problem ends with the next successful reload.
    ReloadFailed, "reload_failed", Warning, CONDITION,
        "the last reload of the configuration has failed",
        "correct the configuration, and run quorate reload on that host";

    /// A reload has found a changed setting that the agent reads only when it starts, such as `backup.recipients`. The agent
    /// runs with the old value.
    RestartNeeded, "restart_needed", Warning, CONDITION,
        "a changed setting needs a restart",
        "restart the agent on that host, or undo the change and run quorate reload";
}
