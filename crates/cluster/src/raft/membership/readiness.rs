//! Whether this server is ready. Rolling updates and drains stop the next server as soon as it is, so a ready server must
//! count fully towards the majority.

use uuid::Uuid;

use crate::error::{Error, Result};
use crate::raft::types::{Membership, RaftNodeInfo};
use crate::raft::{Raft, no_leader};

impl Raft {
    /// Checks that this server has all committed entries, and its vote. A read replica needs no vote.
    ///
    /// # Errors
    /// [`Error::Retry`], with what this server waits for.
    pub async fn require_ready(&self) -> Result<()> {
        // The read would wait for a leader, longer than a probe does.
        if !self.knows_leader() {
            return Err(no_leader());
        }
        if let Some(lag) = self.lag().filter(|lag| lag.is_stale()) {
            return Err(Error::Retry(format!("This server lags: {lag}")));
        }
        let view = self.linearizable().await?;
        let joining = &self.inner.joining;
        check_role(view.membership.membership(), joining.id, &joining.member, self.inner.read_replica)
            .map_err(Error::Retry)
    }
}

/// Checks that a committed membership has a server in its final role.
fn check_role(membership: &Membership, id: Uuid, member: &RaftNodeInfo, is_read_replica: bool) -> Result<(), String> {
    if membership.get_node(&id) != Some(member) {
        return Err("This server is not a member at its address yet: wait until it has joined".into());
    }
    if is_read_replica {
        return Ok(());
    }
    // Between the two steps of a change, the former voters must have a majority too.
    if !membership.get_joint_config().iter().all(|voters| voters.contains(&id)) {
        return Err("This server has no vote yet: wait until autopilot has promoted it".into());
    }
    // A server that has lost its disk returns with another id. While both ids vote, the majority is one larger.
    let has_same_name = |other: &Uuid| {
        *other != id && membership.get_node(other).is_some_and(|other| other.name.eq_ignore_ascii_case(&member.name))
    };
    match membership.voter_ids().find(has_same_name) {
        Some(former) => Err(format!(
            "The server that this one replaces ({former}) still has a vote: wait until autopilot has removed it, or remove \
             that peer yourself"
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    /// Server 4 has the name of server 3.
    fn member(number: u128) -> RaftNodeInfo {
        RaftNodeInfo { name: format!("s{}", number.min(3)), address: format!("10.0.0.{number}:8300") }
    }

    fn membership(configs: &[&[u128]]) -> Membership {
        let configs = configs.iter().map(|voters| BTreeSet::from_iter(voters.iter().copied().map(Uuid::from_u128)));
        let members = BTreeMap::from_iter((1..=4).map(|number| (Uuid::from_u128(number), member(number))));
        Membership::new(configs.collect(), members).unwrap()
    }

    #[test]
    fn a_replacement_is_ready_only_after_the_last_step() {
        let check = |configs: &[&[u128]]| check_role(&membership(configs), Uuid::from_u128(4), &member(4), false);
        assert!(check(&[&[1, 2, 3]]).unwrap_err().contains("no vote"));
        assert!(check(&[&[1, 2, 3], &[1, 2, 4]]).unwrap_err().contains("no vote"));
        assert!(check(&[&[1, 2, 3, 4]]).unwrap_err().contains("still has a vote"));
        assert!(check(&[&[1, 2, 3, 4], &[1, 2, 4]]).unwrap_err().contains("still has a vote"));
        assert_eq!(check(&[&[1, 2, 4]]), Ok(()));
    }

    #[test]
    fn a_read_replica_needs_no_vote_and_every_server_its_address() {
        let three = membership(&[&[1, 2, 3]]);
        assert_eq!(check_role(&three, Uuid::from_u128(4), &member(4), true), Ok(()));
        let moved = RaftNodeInfo { address: "10.0.0.9:8300".into(), ..member(1) };
        assert!(check_role(&three, Uuid::from_u128(1), &moved, false).unwrap_err().contains("its address"));
    }
}
