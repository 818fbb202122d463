//! The refusals for load. Only this module makes an [`Error::Busy`], so each refusal says who has caused it.
//!
//! A client that exceeds its own share hurts nobody else, and is only told so. A refusal that can hit any client is also
//! a problem, which the operator must see.

use std::fmt::Display;

use crate::error::Error;
use crate::world::{ProblemKind, World};

/// The client has requested more than its share. That is no problem of the node.
pub fn client_excess(message: impl Into<String>) -> Error {
    Error::Busy(message.into())
}

/// The node has too much work of one kind, which is the `subject`. Reports the problem `overloaded`.
pub fn overload(world: &World, subject: impl Display, message: impl Into<String>) -> Error {
    let message = message.into();
    world.problems().report(ProblemKind::Overloaded, subject, &message);
    Error::Busy(message)
}

/// A resource is used up. Reports the problem `limit_reached`, with a `cause` that the client does not see.
pub fn limit_reached(world: &World, resource: impl Display, cause: impl Display, message: impl Into<String>) -> Error {
    world.problems().report(ProblemKind::LimitReached, resource, cause);
    Error::Busy(message.into())
}

/// Other code reports this refusal, or its cause, as the problem that is named here. That code knows more: for example,
/// `raft/obstacles.rs` sees whether the writes of several clients are refused.
pub fn reported_as(_problem: ProblemKind, message: impl Into<String>) -> Error {
    Error::Busy(message.into())
}

/// Another node has refused the request, and has decided whether that is a problem.
pub fn relayed(message: String) -> Error {
    Error::Busy(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::real;

    #[test]
    fn an_overload_and_a_limit_are_problems_and_keep_their_messages() {
        real::block_on(|world| async move {
            let world = world.with_problems();
            assert_eq!(overload(&world, "backups", "too many"), Error::Busy("too many".into()));
            assert_eq!(limit_reached(&world, "memory", "client 7", "used up"), Error::Busy("used up".into()));
            let problems = format!("{:?}", world.problems().list());
            assert!(problems.contains("too many") && problems.contains("client 7"), "{problems}");
        })
        .unwrap();
    }
}
