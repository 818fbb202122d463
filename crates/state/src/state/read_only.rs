//! The state of a backup that a server shows read-only, and the few commands that such a server still needs.
//!
//! Unlike a restore, this drops and renews nothing: sessions, locks, leases and indexes stay as they were.

use std::sync::Arc;

use super::acl::AclChange;
use super::etcd::EtcdChange;
use super::metadata::ClusterMetadata;
use super::zookeeper::{ZnodeWriteRequest, ZooKeeperChange};
use super::{AclMode, Command, Key, STATE_FORMAT, State};

impl State {
    /// Removes etcd's leased keys and ZooKeeper's ephemeral nodes from the state of a backup, and returns their number. Tools
    /// that copy keys would store them for ever, and so block the locks that they stand for.
    pub fn remove_ephemeral_keys(&mut self) -> usize {
        self.etcd.remove_leased_keys() + Arc::make_mut(&mut self.zookeeper).remove_ephemerals(self.log_time)
    }

    /// Prepares the state of a backup for a read-only server. Only the tokens of `initial_acl`, which is an
    /// [`AclChange::Initialize`], are accepted from then on. The result must never be stored or restored.
    pub fn into_read_only(mut self, initial_acl: AclChange) -> State {
        self.upgrade(STATE_FORMAT, false);
        let metadata = ClusterMetadata { acl: AclMode::Deny, ..self.metadata() };
        self.metadata.insert(Key::from(""), metadata);
        self.acl.accept_only(initial_acl, self.revision);
        Arc::make_mut(&mut self.users).remove_passwords();
        // Log time stands still, so a delay after a restore would keep ZooKeeper's clients out for ever.
        if self.delays.all() > Some(self.log_time) {
            self.delays.set_all(self.log_time);
        }
        Arc::make_mut(&mut self.zookeeper).admit_only_new_sessions();
        self
    }
}

impl Command {
    /// Whether reads depend on this command, which changes none of the backup's data. ZooKeeper's clients read only
    /// within a session, and etcd's clients may ask for the server's address.
    pub fn serves_readers(&self) -> bool {
        match self {
            Command::ZooKeeper(change) => match &**change {
                // The backup's own sessions have no lease, and cannot be resumed. So these are about those of readers.
                ZooKeeperChange::Open(..)
                | ZooKeeperChange::Resume(_)
                | ZooKeeperChange::Expire { .. }
                | ZooKeeperChange::Condemn(_) => true,
                ZooKeeperChange::Write(batch) => batch.requests == [ZnodeWriteRequest::Close],
                ZooKeeperChange::Reap | ZooKeeperChange::Import(_) => false,
            },
            Command::Etcd(change) => matches!(**change, EtcdChange::Advertise { .. }),
            _ => false,
        }
    }
}
