//! What the tests of this module share.

use crate::budget::{BudgetAccount, BudgetClient, ClientBudgets, ClientHost};
use crate::world::World;

/// A client on a connection of its own node.
pub fn test_account(world: &World) -> BudgetAccount {
    ClientBudgets::new(world).connection().account(BudgetClient::Host(ClientHost::new(None, "")))
}
