//! A program written against a release keeps compiling. These lists have the public names of all crates of commit
//! 58f2a5b, which include those of the releases before it: every item and variant, and the fields and methods that are
//! not generic. The compiler is the test.
//!
//! Never remove a name. If its code moves, re-export it in `src/compat.rs`.

#![allow(unused_imports, deprecated, reason = "a name only has to exist")]

/// A module can have several paths.
macro_rules! released {
    ($($kind:ident [$($($segment:ident)::+),+] $names:tt)*) => { $($(released!(@$kind [$($segment)::+] $names);)+)* };
    (@items [$($path:tt)+] {$($name:ident)*}) => { use $($path)+::{$($name as _),*}; };
    (@fields [$type:ty] {$($name:ident)*}) => { const _: fn(&$type) = |value| { $(let _ = &value.$name;)* }; };
    (@members [$type:ty] {$($name:ident)*}) => { const _: fn() = || { $(let _ = <$type>::$name;)* }; };
}

mod adapters;
mod api;
mod base;
mod client;
mod cluster;
mod program;
mod state;
mod world;

use quorate::secret::Secret;
use quorate::state::acl::{Change, MANAGEMENT};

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
