//! The released names of the crate `quorate-world`.

released! {
    items [quorate_world] { limits tls world }
    items [quorate_world::limits] { BOOKMARK_INTERVAL DEFAULT_QUERY_TIME FARTHEST FILES_KEPT KIB LEAST_HEIGHT LEAST_MOVE
        LOCK_KILL_MARGIN LOCK_STOP LOCK_TICK MAX_CONFIG_FILES MAX_DATAGRAM MAX_ENTRY MAX_QUERY_TIME MAX_VALUE_CEILING
        MIB ORPHAN_SWEEP PEM_FILE RESOLVE_WAIT ROOT_LEEWAY TCP_KEEPALIVE WAIT_JITTER_FRACTION WORST_ESTIMATE }
    items [quorate_world::tls, quorate_client::tls, quorate::client::tls, quorate::tls] { Acceptor Certificates Client
        Credential Files Negotiated Served Trust advice authorities_in ca certificates connect expiry explain issue key
        mesh mutual normalize provider }
    members [quorate_world::tls::Acceptor] { accept negotiate new replace }
    fields [quorate_world::tls::Certificates] { authorities credential }
    fields [quorate_world::tls::Client] { name shows trust }
    members [quorate_world::tls::Credential] { certificate of_chain of_pem of_secret }
    fields [quorate_world::tls::Files] { ca_file ca_path cert_file key_file }
    members [quorate_world::tls::Files] { read }
    fields [quorate_world::tls::Negotiated] { common_name is_http2 stream }
    fields [quorate_world::tls::Served] { clients credential newest }
    items [quorate_world::tls::Trust] { Anybody Authorities These }
    items [quorate_world::tls::ca, quorate_client::tls::ca, quorate::client::tls::ca, quorate::tls::ca] { Description
        RootKey Signer colons }
    fields [quorate_world::tls::ca::Description] { fingerprint key_bits key_id not_after not_before serial }
    members [quorate_world::tls::ca::Description] { of }
    members [quorate_world::tls::ca::RootKey] { fits from_pem generate pem self_signed }
    members [quorate_world::tls::ca::Signer] { cross_sign leaf new }
    items [quorate_world::tls::expiry, quorate_client::tls::expiry, quorate::client::tls::expiry, quorate::tls::expiry] {
        Expiries ExpiryMonitor Role }
    members [quorate_world::tls::expiry::Expiries] { read remaining }
    members [quorate_world::tls::expiry::ExpiryMonitor] { expiries watch }
    items [quorate_world::tls::expiry::Role] { Authority Certificate }
    items [quorate_world::tls::issue, quorate_client::tls::issue, quorate::client::tls::issue, quorate::tls::issue] {
        Issued KeyPair Signer Wanted authority certificate parse }
    fields [quorate_world::tls::issue::Issued] { certificate key }
    fields [quorate_world::tls::issue::KeyPair] { private public }
    members [quorate_world::tls::issue::KeyPair] { new }
    members [quorate_world::tls::issue::Signer] { new }
    fields [quorate_world::tls::issue::Wanted] { addresses life name names uri }
    items [quorate_world::tls::mesh, quorate_client::tls::mesh, quorate::client::tls::mesh, quorate::tls::mesh] { Holder
        MeshTls ServiceId }
    items [quorate_world::tls::mesh::Holder] { Agent Other Service }
    members [quorate_world::tls::mesh::Holder] { of }
    members [quorate_world::tls::mesh::MeshTls] { accept connect new }
    fields [quorate_world::tls::mesh::ServiceId] { datacenter name trust_domain }
    members [quorate_world::tls::mesh::ServiceId] { is_name parse }
    items [quorate_world::tls::mutual, quorate_client::tls::mutual, quorate::client::tls::mutual, quorate::tls::mutual] {
        Name Side client client_of is_among is_issued_by is_named server }
    items [quorate_world::tls::mutual::Name] { AnyDatacenter Exact }
    members [quorate_world::tls::mutual::Name] { parse verify }
    fields [quorate_world::tls::mutual::Side] { believes shows }
    items [quorate_world::tls::normalize, quorate_client::tls::normalize, quorate::client::tls::normalize,
        quorate::tls::normalize] { Place normalized with_chain }
    items [quorate_world::tls::normalize::Place] { Authority Leaf }
    items [quorate_world::world, quorate_client::world, quorate::client::world, quorate::world] { Abort BoxListener
        BoxStream BoxTask Clock Disk Entropy File Given Instant Interface Link Listener Lock Machine MemoryDisk Network
        OpenMode Pool Program Requester Sleep Socket SocketOwner Space Spawn Stream Task TaskLost Usage WallTime World
        real }
    fields [quorate_world::world::Given] { input variables }
    members [quorate_world::world::Instant] { since }
    fields [quorate_world::world::Interface] { addr name }
    fields [quorate_world::world::Link] { addr is_default is_point_to_point is_up name prefix }
    fields [quorate_world::world::Machine] { architecture disk kernel memory name processes processors system uptime }
    items [quorate_world::world::OpenMode] { Create Read Write }
    items [quorate_world::world::Pool] { Background Workers }
    fields [quorate_world::world::Requester] { address asked }
    fields [quorate_world::world::SocketOwner] { group mode user }
    fields [quorate_world::world::Space] { available files files_free free total }
    fields [quorate_world::world::Usage] { anonymous cpu open_files resident threads }
    fields [quorate_world::world::World] { clock disk entropy net spawn }
    members [quorate_world::world::World] { addresses pool sleep }
    items [quorate_world::world::real, quorate_client::world::real, quorate::client::world::real, quorate::world::real] {
        RealClock RealDisk RealEntropy RealNetwork RealSpawn Signal Signals block_on child owner process shell supervise
        sync_dir world }
    members [quorate_world::world::real::RealDisk] { new }
    items [quorate_world::world::real::Signal] { Hangup Interrupt Terminate }
    members [quorate_world::world::real::Signals] { new next next_stop }
    items [quorate_world::world::real::child, quorate_client::world::real::child, quorate::client::world::real::child,
        quorate::world::real::child] { run }
    items [quorate_world::world::real::owner, quorate_client::world::real::owner, quorate::client::world::real::owner,
        quorate::world::real::owner] { other_owner }
    items [quorate_world::world::real::process, quorate_client::world::real::process,
        quorate::client::world::real::process, quorate::world::real::process] { Syslog cpu_of create_private_files
        discard_unused_signals notify_ready own_cpu own_pid raise_open_files reap_orphans report_failure run_main }
    members [quorate_world::world::real::process::Syslog] { open send }
    items [quorate_world::world::real::shell, quorate_client::world::real::shell, quorate::client::world::real::shell,
        quorate::world::real::shell] { SHELL SHELL_FLAGS SHELL_VARIABLE STDIN_PATH shell_command users_shell_command }
    items [quorate_world::world::real::supervise, quorate_client::world::real::supervise,
        quorate::client::world::real::supervise, quorate::world::real::supervise] { CANNOT_RUN CAVEAT Event Exit Job
        Margins Supervised hidden start }
    items [quorate_world::world::real::supervise::Event] { Ended Failed Gone Started Stopping }
    items [quorate_world::world::real::supervise::Exit] { Code Signal }
    fields [quorate_world::world::real::supervise::Job] { margins pass_stdin shell vars words }
    fields [quorate_world::world::real::supervise::Margins] { kill term }
    members [quorate_world::world::real::supervise::Margins] { of }
    members [quorate_world::world::real::supervise::Supervised] { extend group_lives kill_all kill_group next stop }
}
