//! The released names of the crate `quorate-world`. `run --release` writes this file.

released! {
    items [quorate_world] { limits tls world }
    items [quorate_world::limits, quorate_agent::limits, quorate_client::limits, quorate_cluster::limits,
        quorate_node::limits, quorate::client::limits, quorate_node::client::limits] { LOCK_KILL_MARGIN LOCK_STOP
        LOCK_TICK MAX_CONFIG_FILES MAX_DATAGRAM ORPHAN_SWEEP PEM_FILE RESOLVE_WAIT ROOT_LEEWAY TCP_KEEPALIVE }
    items [quorate_world::tls, quorate_client::tls, quorate_node::tls, quorate::client::tls, quorate_node::client::tls]
        { Acceptor Certificates Client Credential Files Names Negotiated Served Trust advice authorities_in ca
        certificates cluster_ca connect constraints expiry explain issue key mesh mutual normalize provider }
    members [quorate_world::tls::Acceptor] { accept accept_named negotiate new replace }
    all_fields [quorate_world::tls::Certificates] { authorities credential }
    all_fields [quorate_world::tls::Client] { name shows trust }
    members [quorate_world::tls::Credential] { certificate of_chain of_pem of_secret }
    all_fields [quorate_world::tls::Files] { ca_file ca_path cert_file key_file }
    members [quorate_world::tls::Files] { read }
    unchecked_members [quorate_world::tls::Files] { hash_content }
    fields [quorate_world::tls::Names] { common distinguished }
    all_fields [quorate_world::tls::Negotiated] { common_name is_http2 stream }
    all_fields [quorate_world::tls::Served] { clients credential newest }
    all_variants [quorate_world::tls::Trust] { Anybody Authorities These }
    items [quorate_world::tls::ca, quorate_client::tls::ca, quorate_node::tls::ca, quorate::client::tls::ca,
        quorate_node::client::tls::ca] { Description RootKey Signer colons }
    all_fields [quorate_world::tls::ca::Description] { fingerprint key_bits key_id not_after not_before serial }
    members [quorate_world::tls::ca::Description] { of }
    members [quorate_world::tls::ca::RootKey] { fits from_pem generate pem self_signed }
    members [quorate_world::tls::ca::Signer] { check cross_sign leaf new }
    items [quorate_world::tls::cluster_ca, quorate_client::tls::cluster_ca, quorate_node::tls::cluster_ca,
        quorate::client::tls::cluster_ca, quorate_node::client::tls::cluster_ca] { Fingerprint connect create
        fingerprint is_dns_name sign }
    items [quorate_world::tls::constraints, quorate_client::tls::constraints, quorate_node::tls::constraints,
        quorate::client::tls::constraints, quorate_node::client::tls::constraints] { check_authority without_uris }
    items [quorate_world::tls::expiry, quorate_client::tls::expiry, quorate_node::tls::expiry,
        quorate::client::tls::expiry, quorate_node::client::tls::expiry] { Expiries ExpiryMonitor Role }
    members [quorate_world::tls::expiry::Expiries] { read remaining }
    members [quorate_world::tls::expiry::ExpiryMonitor] { expiries watch }
    all_variants [quorate_world::tls::expiry::Role] { Authority Certificate }
    items [quorate_world::tls::issue, quorate_client::tls::issue, quorate_node::tls::issue, quorate::client::tls::issue,
        quorate_node::client::tls::issue] { Issued KeyPair Signer Wanted authority certificate parse }
    all_fields [quorate_world::tls::issue::Issued] { certificate key }
    all_fields [quorate_world::tls::issue::KeyPair] { private public }
    members [quorate_world::tls::issue::KeyPair] { new }
    members [quorate_world::tls::issue::Signer] { new }
    all_fields [quorate_world::tls::issue::Wanted] { addresses life name names uri }
    items [quorate_world::tls::mesh, quorate_client::tls::mesh, quorate_node::tls::mesh, quorate::client::tls::mesh,
        quorate_node::client::tls::mesh] { Holder MeshTls ServiceId }
    all_variants [quorate_world::tls::mesh::Holder] { Agent Other Service }
    members [quorate_world::tls::mesh::Holder] { of }
    members [quorate_world::tls::mesh::MeshTls] { accept connect new }
    all_fields [quorate_world::tls::mesh::ServiceId] { datacenter name trust_domain }
    members [quorate_world::tls::mesh::ServiceId] { is_name parse }
    items [quorate_world::tls::mutual, quorate_client::tls::mutual, quorate_node::tls::mutual,
        quorate::client::tls::mutual, quorate_node::client::tls::mutual] { Name Side client client_of is_among
        is_issued_by is_named server }
    all_variants [quorate_world::tls::mutual::Name] { AnyDatacenter Exact }
    members [quorate_world::tls::mutual::Name] { parse verify }
    all_fields [quorate_world::tls::mutual::Side] { believes shows }
    items [quorate_world::tls::normalize, quorate_client::tls::normalize, quorate_node::tls::normalize,
        quorate::client::tls::normalize, quorate_node::client::tls::normalize] { Place normalized with_chain }
    all_variants [quorate_world::tls::normalize::Place] { Authority Leaf }
    items [quorate_world::world, quorate::world, quorate_client::world, quorate_node::world, quorate::client::world,
        quorate_node::client::world] { Abort BoxListener BoxStream BoxTask CallFault Clock Connection Control Disk
        Entropy FaultPoint File FileType Given InjectedFault Instant Interface Link Listener Lock Machine MemoryDisk
        Network OpenMode Pool Problem ProblemKind Problems Program Requester Severity Sleep Socket SocketOwner Space
        Spawn Stream Task TaskLost Usage WallTime World real }
    unchecked_members [quorate_world::world::Abort] { abort }
    all_variants [quorate_world::world::CallFault] { RequestLost ResponseDelayed ResponseLost }
    unchecked_members [quorate_world::world::Clock] { now sleep sleep_until wall }
    all_fields [quorate_world::world::Connection] { control stream }
    unchecked_members [quorate_world::world::Control] { has_failed poll_sent set_reset_on_close }
    unchecked_members [quorate_world::world::Disk] { available_bytes canonicalize create_dir_all create_shared
        create_shared_dir_all created file_type hard_link list lock make_executable make_private mode open open_files
        read_all read_link remove remove_dir rename symlink sync_dir }
    unchecked_members [quorate_world::world::Entropy] { below call_fault computation_time fault_at fill portion timeout
        u64 uuid }
    variants [quorate_world::world::FaultPoint] { AuthorizedWrite Budget CacheRefresh DnsResponse EtcdLockWait
        ForwardedResponse HeavyEntry LeaderProposal LeaderProposalResult LeaderResponse LeafCertificate LockWait
        Proposal ProposalResult PushPart QueryRegistration QueryWait ReadRound Renewal ReplicaBatch ReplicaResult
        SharedList SharedQuery SnapshotInstall SnapshotResult StreamWait Subscription SyncComparison SyncResult
        SyncWrite TokenResolution ViewPoll ZooKeeperWatchWait }
    members [quorate_world::world::FaultPoint] { ALL can_fail }
    unchecked_members [quorate_world::world::File] { read_at read_pipe size sync write_and_sync write_at }
    all_variants [quorate_world::world::FileType] { Dir File Other }
    all_fields [quorate_world::world::Given] { input variables }
    all_variants [quorate_world::world::InjectedFault] { Failure Stall }
    all_fields [quorate_world::world::Instant] { 0 }
    members [quorate_world::world::Instant] { since }
    all_fields [quorate_world::world::Interface] { addr name }
    all_fields [quorate_world::world::Link] { addr is_default is_point_to_point is_up name prefix }
    unchecked_members [quorate_world::world::Listener] { accept accept_with_control local_addr }
    all_fields [quorate_world::world::Machine] { architecture disk kernel memory name processes processors system uptime
        }
    unchecked_members [quorate_world::world::Network] { authorities bind connect connect_path connect_with_control
        host_name interfaces links listen listen_path resolve resolve_for_check }
    all_variants [quorate_world::world::OpenMode] { Create Read Write }
    all_variants [quorate_world::world::Pool] { Background Workers }
    fields [quorate_world::world::Problem] { age cause is_transient kind reports subject }
    variants [quorate_world::world::ProblemKind] { AnonymousDenied AwaitingRestore BackupFailed CertificateExpired
        CertificateExpiring CertificateUnusable ClockSkew ClusterChanged ConnectionClosed ConnectionRejected DataDiffers
        DiskLow DnsDenied HandshakeFailed HostMissing IdConflict ImportStalled ImportUnfinished JoinFailed LimitNear
        LimitReached LocksDelayed LoginsFail MemberFailed MemberSilent MetricsFailed MoveUnfinished NoLeader NoServer
        NotAdmitted Overloaded PeerRefused PermissionDenied ReloadFailed RenewalFailed ReplicationFailed RolloutFailed
        SecretsLost ServerLags ServerUnreachable SettingConflict SyncRefused TaskFailing UdpBlocked UnknownToken
        UnsafeSetting UpgradeUnfinished WriteFailed WritesFail WrongPassword }
    members [quorate_world::world::ProblemKind] { ALL cure name severity summary }
    members [quorate_world::world::Problems] { list sweep }
    unchecked_members [quorate_world::world::Problems] { observe replace report resolve }
    unchecked_members [quorate_world::world::Program] { discard_output end kill }
    all_fields [quorate_world::world::Requester] { address asked }
    all_variants [quorate_world::world::Severity] { Error Warning }
    members [quorate_world::world::Severity] { name }
    unchecked_members [quorate_world::world::Socket] { ask local_addr poll_recv_from poll_request reply send_to }
    all_fields [quorate_world::world::SocketOwner] { group mode user }
    all_fields [quorate_world::world::Space] { available files files_free free total }
    unchecked_members [quorate_world::world::Spawn] { blocking machine memory_limit memory_used pool problems processors
        program spawn usage variable }
    unchecked_members [quorate_world::world::Task] { abort }
    all_fields [quorate_world::world::TaskLost] { }
    all_fields [quorate_world::world::Usage] { anonymous cpu open_files resident threads }
    all_fields [quorate_world::world::WallTime] { 0 }
    all_fields [quorate_world::world::World] { clock disk entropy net spawn }
    members [quorate_world::world::World] { addresses fault_point pool problems sleep stall_point with_memory_limit
        with_problems }
    unchecked_members [quorate_world::world::World] { blocking current enter run spawn timeout }
    items [quorate_world::world::real, quorate::world::real, quorate_client::world::real, quorate_node::world::real,
        quorate::client::world::real, quorate_node::client::world::real] { RealClock RealDisk RealEntropy RealNetwork
        RealSpawn Signal Signals block_on child is_file_name owner process shell supervise sync_dir world }
    all_fields [quorate_world::world::real::RealClock] { }
    members [quorate_world::world::real::RealDisk] { new }
    all_fields [quorate_world::world::real::RealEntropy] { }
    all_fields [quorate_world::world::real::RealNetwork] { }
    all_fields [quorate_world::world::real::RealSpawn] { }
    all_variants [quorate_world::world::real::Signal] { Hangup Interrupt Terminate }
    members [quorate_world::world::real::Signals] { new next next_stop }
    items [quorate_world::world::real::child, quorate::world::real::child, quorate_client::world::real::child,
        quorate_node::world::real::child, quorate::client::world::real::child, quorate_node::client::world::real::child]
        { run }
    items [quorate_world::world::real::owner, quorate::world::real::owner, quorate_client::world::real::owner,
        quorate_node::world::real::owner, quorate::client::world::real::owner, quorate_node::client::world::real::owner]
        { other_owner }
    items [quorate_world::world::real::process, quorate::world::real::process, quorate_client::world::real::process,
        quorate_node::world::real::process, quorate::client::world::real::process,
        quorate_node::client::world::real::process] { LogOutput Syslog cpu_of create_private_files
        discard_unused_signals notify_ready own_cpu own_pid raise_open_files reap_orphans report_failure run_main }
    members [quorate_world::world::real::process::LogOutput] { append flush }
    unchecked_members [quorate_world::world::real::process::LogOutput] { start }
    members [quorate_world::world::real::process::Syslog] { open send }
    items [quorate_world::world::real::shell, quorate::world::real::shell, quorate_client::world::real::shell,
        quorate_node::world::real::shell, quorate::client::world::real::shell, quorate_node::client::world::real::shell]
        { SHELL SHELL_FLAGS SHELL_VARIABLE STDIN_PATH shell_command users_shell_command }
    items [quorate_world::world::real::supervise, quorate::world::real::supervise,
        quorate_client::world::real::supervise, quorate_node::world::real::supervise,
        quorate::client::world::real::supervise, quorate_node::client::world::real::supervise] { CANNOT_RUN CAVEAT Event
        Exit Job Margins Supervised hidden start }
    all_variants [quorate_world::world::real::supervise::Event] { Ended Failed Gone Started Stopping }
    all_variants [quorate_world::world::real::supervise::Exit] { Code Signal }
    all_fields [quorate_world::world::real::supervise::Job] { margins pass_stdin shell vars words }
    all_fields [quorate_world::world::real::supervise::Margins] { kill term }
    members [quorate_world::world::real::supervise::Margins] { of }
    members [quorate_world::world::real::supervise::Supervised] { extend group_lives kill_all kill_group next stop }
}
