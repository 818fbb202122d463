//! Finds the agents that the catalog has and gossip lacks. A fork has taken them over from its original.

use std::collections::BTreeSet;

use crate::gossip::{GossipMember, MemberStatus};
use crate::state::State;
use crate::state::session::SERF_HEALTH;

/// The addresses of the nodes in the catalog that have an agent, which is no live member.
pub fn missing_agents<'a>(state: &'a State, members: &[GossipMember]) -> impl Iterator<Item = &'a str> + use<'a> {
    let alive = BTreeSet::from_iter(members.iter().filter(|it| it.life == MemberStatus::Alive).map(|it| it.id));
    let agents = state
        .catalog()
        .nodes()
        .map(|row| &row.node)
        .filter(|node| state.catalog().check(&node.name, SERF_HEALTH).is_some());
    agents.filter(move |node| node.id.is_none_or(|id| !alive.contains(&id))).map(|node| &*node.address)
}
