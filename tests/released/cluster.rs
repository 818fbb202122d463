//! The released names of storage, calls, gossip, raft and the store.

released! {
    items quorate::gossip { Dismissals Event Gossip Heard Held KeyStep Keyring Life Member Members Recent Settings }
    items quorate::leader { Alive Condition Leader Left News Nodes Noted Question Renewed Report Settings ask leases
        versions }
    items quorate::leader::leases { Expiry Leases Renewal promised }
    items quorate::leader::versions { version }
    items quorate::raft { Checkpoints Cluster Contact Discovery Duties Figures Member Observer Options Raft Roster
        Server Service View checkpoint_index read_id write_id }
    items quorate::rpc { Client Guard Identity Own Peer Pool Receiver Refusal RpcError Rules Sender Server Service serve
        }
    items quorate::storage { CURE CheckpointStore Wal checkpoint lock original small wal }
    items quorate::storage::checkpoint { CheckpointRow CheckpointStore FjallCheckpoint MemoryCheckpoint Rows }
    items quorate::storage::original { file is_copy mark }
    items quorate::storage::small { read replace }
    items quorate::storage::wal { Done Durable EntryKind LogEntry Position Vote Wal }
    items quorate::store { Alive Answer Backup Condition Consistency Event Figures Forgotten Found ReadOptions Scope
        Server Settings Store Stream WatchIndex }
    fields quorate::gossip::Event { id time name payload node service tag }
    members quorate::gossip::Heard { follow next_time hear written }
    fields quorate::gossip::Recent { events count }
    members quorate::gossip::Keyring { open guard }
    items quorate::gossip::KeyStep { Install Use Remove }
    fields quorate::gossip::Member { id name address server_port datacenter version life }
    members quorate::gossip::Member { server }
    items quorate::gossip::Life { Unknown Alive Left Failed }
    fields quorate::gossip::Settings { listen advertise join port interval most reconnect known rejoin from coordinates
        }
    members quorate::gossip::Gossip { change_keys keys start members follow address events coordinate join fire dismiss
        dismissals leave gave_up shutdown }
    members quorate::gossip::Dismissals { dismiss }
    members quorate::leader::leases::Leases { follow term learn renew expire decided next left count }
    items quorate::leader::leases::Renewal { Granted Endless Gone Refused Undecided Elsewhere }
    fields quorate::leader::leases::Expiry { session term }
    fields quorate::leader::Condition { server read_replica healthy since last_contact last_term status }
    items quorate::leader::Renewed { Alive Gone Refused }
    items quorate::leader::Question { Alive Renew Leases Health Place }
    fields quorate::leader::Settings { history autopilot founded }
    fields quorate::leader::Nodes { members dismissals }
    members quorate::leader::News { new }
    members quorate::leader::Leader { start shutdown leases }
    fields quorate::raft::Checkpoints { interval trailing }
    members quorate::raft::Cluster { open identity id leave }
    fields quorate::raft::Figures { state leads knows_leader last_contact term voters committed applied last checkpoint
        log_bytes appended_bytes syncs }
    fields quorate::raft::Discovery { expect addresses port interval most rejoin members }
    fields quorate::raft::Server { id member leader voter last_index }
    fields quorate::raft::Contact { server last_term silence }
    fields quorate::raft::Roster { servers }
    members quorate::raft::Service { open }
    fields quorate::raft::Member { name address }
    fields quorate::raft::View { state }
    members quorate::raft::View { applied_index applied_term }
    fields quorate::raft::Options { cluster member bootstrap multiplier checkpoints read_replica discovery copied }
    members quorate::raft::Raft { go_on_with_copy serve ask confirmed leads_in log_time leads_no_more_in is_writable
        propose_in figures stats servers remove leave hand_over step_down versions roster change_votes alive heartbeat
        roles start linearizable last_contact knows_leader cluster view leader is_leader voters failed shutdown }
    members quorate::rpc::Client { new last_failure call stream }
    items quorate::rpc::Refusal { Version WrongCluster WrongNode TooManyConnections Open }
    items quorate::rpc::RpcError { NotSent Refused TooLarge TimedOut Unknown Answered }
    members quorate::rpc::RpcError { nothing_was_done }
    members quorate::rpc::Guard { is_closed shown }
    fields quorate::rpc::Own { certificates verify_incoming verify_outgoing server_name keyed_clients }
    fields quorate::rpc::Rules { keys accepts_plain connects_plain own }
    members quorate::rpc::Pool { new get }
    fields quorate::rpc::Server { addr }
    members quorate::rpc::Server { close shutdown }
    members quorate::rpc::Receiver { receive }
    members quorate::rpc::Sender { send end }
    fields quorate::rpc::Identity { node cluster guard }
    members quorate::rpc::Identity { new cluster }
    fields quorate::rpc::Peer { node cluster address server }
    members quorate::storage::checkpoint::FjallCheckpoint { open }
    members quorate::storage::checkpoint::MemoryCheckpoint { new }
    fields quorate::storage::checkpoint::CheckpointRow { table key row }
    fields quorate::storage::wal::Position { term index }
    fields quorate::storage::wal::Vote { term candidate committed }
    fields quorate::storage::wal::Durable { batch vote last }
    items quorate::storage::wal::EntryKind { Blank Command Membership }
    fields quorate::storage::wal::LogEntry { at kind bytes }
    members quorate::storage::wal::Wal { exists open segment_bytes vote last purged committed durable entries append
        save_vote save_committed truncate_after purge bytes appended_bytes syncs index_keeping writable failed failure
        close }
    items quorate::store::Consistency { Default Consistent Stale }
    fields quorate::store::ReadOptions { consistency max_stale index wait }
    fields quorate::store::Backup { state origin }
    fields quorate::store::Alive { id row lease }
    items quorate::store::Event { Changes Bookmark Gone Restored }
    fields quorate::store::Forgotten { oldest }
    members quorate::store::Stream { position ready changed is_over }
    items quorate::store::Scope { Key Prefix }
    members quorate::store::Scope { subject }
    members quorate::store::WatchIndex { remembering }
    fields quorate::store::Settings { default_query_time max_query_time session_ttl_min }
    fields quorate::store::Figures { raft index waiting keys sessions leases lock_waiters catalog }
    members quorate::store::Store { member health version node members backup restore create_session renew_session
        leases stream past new place leader peers servers remove_server hand_over identity entries figures stats world }
}
