//! The released names of the client, the world and TLS.

released! {
    items quorate::client { acl address agent election http keeper kv lock log operator path queue semaphore services
        session snapshot stream txn }
    items quorate::client::acl { Client Kind OWN }
    items quorate::client::address { Address }
    items quorate::client::agent { Facts Stats }
    items quorate::client::election { Election Leader Leadership Observer }
    items quorate::client::http { Http Reply Request connect }
    items quorate::client::keeper { Keeper KeeperOptions Loss Standing }
    items quorate::client::kv { Answer Consistency Delete Pair PutOptions ReadOptions Under When key_path typed }
    items quorate::client::lock { Guard LOCK_FLAGS Lock SEMAPHORE_FLAGS }
    items quorate::client::log { Log }
    items quorate::client::operator { Peer }
    items quorate::client::path { Path }
    items quorate::client::queue { Turn }
    items quorate::client::semaphore { Place Semaphore }
    items quorate::client::session { Lease SessionOptions }
    items quorate::client::snapshot { Saved }
    items quorate::client::stream { Action Change Event EventStream Record WatchOptions follow gone }
    items quorate::client::stream::follow { Follower Step }
    items quorate::tls { Acceptor Certificates Client Credential Files Served Trust certificates connect explain issue
        key mutual }
    items quorate::tls::issue { Issued Signer Wanted authority certificate }
    items quorate::tls::mutual { Side client is_named server }
    items quorate::world { Abort BoxListener BoxStream BoxTask Clock Disk Entropy File Given Instant Interface Listener
        Lock Machine MemoryDisk Network OpenMode Program Sleep Socket Space Spawn Stream Task TaskLost WallTime World
        real }
    items quorate::world::real { RealClock RealDisk RealEntropy RealNetwork RealSpawn Signal Signals block_on child
        process supervise world }
    items quorate::world::real::child { run }
    items quorate::world::real::process { cpu_of create_private_files own_cpu own_pid raise_open_files }
    items quorate::world::real::supervise { CANNOT_RUN Event Exit Job Margins Supervised hidden start }
    members quorate::client::acl::Client { new bootstrap token expanded clone_token set_agent_token }
    fields quorate::client::address::Address { host port tls }
    members quorate::client::address::Address { variable of }
    fields quorate::client::agent::Facts { version node datacenter }
    members quorate::client::election::Election { new ttl observe }
    members quorate::client::election::Leadership { guard resign }
    fields quorate::client::election::Leader { value session }
    members quorate::client::election::Observer { next }
    members quorate::client::http::Http { members stats facts new address another world send kv_get kv_list kv_keys
        kv_put kv_put_fenced kv_delete log join leave force_leave fire raft_configuration raft_remove_peer
        raft_transfer_leader autopilot set_autopilot autopilot_state usage keyring change_keyring lock_queue
        lock_release register_service deregister_service maintain maintained own_services own_checks reload
        session_create session_renew session_destroy session_info sessions snapshot_save snapshot_restore leader peers
        watch txn }
    fields quorate::client::http::Request { method path headers body patience }
    members quorate::client::http::Request { new }
    fields quorate::client::http::Reply { status headers body }
    members quorate::client::http::Reply { number error }
    fields quorate::client::keeper::KeeperOptions { name ttl behavior }
    members quorate::client::keeper::Keeper { start session leased watch until lost end }
    items quorate::client::keeper::Standing { Held Lost }
    items quorate::client::keeper::Loss { Ended RanOut Taken }
    fields quorate::client::kv::Pair { key value flags create_index modify_index lock_index session fence }
    items quorate::client::kv::Consistency { Default Consistent Stale }
    fields quorate::client::kv::ReadOptions { consistency index wait datacenter }
    fields quorate::client::kv::Under { lock fence }
    fields quorate::client::kv::PutOptions { flags when under datacenter }
    items quorate::client::kv::When { Always Unchanged Acquire Release }
    items quorate::client::kv::Delete { Key Unchanged Prefix }
    members quorate::client::lock::Lock { new session acquire remove }
    members quorate::client::lock::Guard { fence key keeper until under lost release }
    members quorate::client::log::Log { next }
    items quorate::client::operator::Peer { Id Address }
    members quorate::client::path::Path { new named with with_bytes }
    items quorate::client::queue::Turn { Granted Held NoQueues }
    members quorate::client::semaphore::Semaphore { new session acquire remove }
    members quorate::client::semaphore::Place { fence key keeper until under lost release }
    fields quorate::client::session::SessionOptions { name node ttl lock_delay behavior node_checks exact }
    fields quorate::client::session::Lease { until }
    fields quorate::client::snapshot::Saved { archive index }
    members quorate::client::stream::follow::Follower { new index next }
    items quorate::client::stream::follow::Step { Record Lost }
    fields quorate::client::stream::WatchOptions { prefix since prev datacenter }
    fields quorate::client::stream::Record { line event }
    items quorate::client::stream::Event { Changes Bookmark Gone Epoch }
    fields quorate::client::stream::Change { key action entry prev }
    items quorate::client::stream::Action { Set Delete }
    members quorate::client::stream::EventStream { index next }
    fields quorate::tls::issue::Wanted { name names addresses uri life }
    fields quorate::tls::issue::Issued { certificate key }
    members quorate::tls::issue::Signer { new }
    fields quorate::tls::mutual::Side { shows believes }
    members quorate::tls::Acceptor { new replace accept }
    fields quorate::tls::Served { credential clients newest }
    members quorate::tls::Credential { of_secret certificate }
    fields quorate::tls::Certificates { authorities credential }
    fields quorate::tls::Files { ca_file ca_path cert_file key_file }
    members quorate::tls::Files { read }
    fields quorate::tls::Client { trust name shows }
    items quorate::tls::Trust { Authorities These Anybody }
    fields quorate::world::real::supervise::Job { words shell pass_stdin vars margins }
    fields quorate::world::real::supervise::Margins { term kill }
    members quorate::world::real::supervise::Margins { of }
    members quorate::world::real::supervise::Supervised { extend stop next kill_group kill_all group_lives }
    items quorate::world::real::supervise::Event { Started Stopping Ended Failed Gone }
    items quorate::world::real::supervise::Exit { Code Signal }
    members quorate::world::real::RealDisk { new }
    items quorate::world::real::Signal { Interrupt Terminate Hangup }
    members quorate::world::real::Signals { new next }
    members quorate::world::Instant { since }
    items quorate::world::OpenMode { Read Write Create }
    fields quorate::world::Machine { name kernel architecture system uptime processes memory processors disk }
    fields quorate::world::Space { total free available files files_free }
    fields quorate::world::Interface { name addr }
    fields quorate::world::Given { variables input }
    fields quorate::world::World { clock net disk entropy spawn }
    members quorate::world::World { addresses sleep }
}
