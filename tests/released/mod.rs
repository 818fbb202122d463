//! A program written against a release keeps compiling. These lists have the public names of all crates of commit
//! 6f931a25, which include those of the releases before it.
//!
//! `macros.rs` turns the lists into such a program, with a full `match` on each enum. The script `run` also checks the
//! signatures, the lines that begin with `unchecked`, and the new names.
//!
//! Never remove a name. If its code moves, re-export it in `src/compat.rs`. If a `match` or a pattern of these lists no
//! longer compiles, an exhaustive type has grown: undo that, and put the addition into a new type.

#![allow(unused_imports, deprecated, reason = "a name only has to exist")]

#[macro_use]
mod macros;

mod adapters;
mod agent;
mod api;
mod base;
mod client;
mod cluster;
mod node;
mod program;
mod state;
mod world;

use quorate::secret::Secret;
use quorate::state::acl::{Change, MANAGEMENT};

// rustdoc leaves out the methods of an `impl dyn Trait`, so `run` cannot list them.
released!(@members [dyn quorate::world::Socket] { recv_from });

/// These functions are wrappers, because `acl` takes the time and the ids as arguments.
#[test]
fn the_first_tokens_are_made_from_a_world() {
    let world = quorate::world::real::world();
    let token = quorate::access::manager(Secret("one".into()), "mine", &world);
    assert_eq!((token.description.as_str(), &token.grants.policies[..]), ("mine", &[MANAGEMENT][..]));
    assert!(token.created > 0);
    let Change::Found { tokens, .. } = quorate::access::founded(Some(Secret("two".into())), &world) else { panic!() };
    assert_eq!(tokens.iter().map(|(_, token)| token.secret.0.as_str()).collect::<Vec<_>>(), ["anonymous", "two"]);
}
