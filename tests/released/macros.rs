//! Turns the lists of released names into a program that uses them.
//!
//! | line | program |
//! |---|---|
//! | `items` | imports the names from each path of a module |
//! | `all_variants` | matches an exhaustive enum, without a wildcard |
//! | `variants` | matches a `#[non_exhaustive]` enum |
//! | `all_fields` | destructures a struct, without `..` |
//! | `fields` | reads fields of any other struct |
//! | `members` | names methods and constants |
//!
//! A line that begins with `unchecked_` has names that cannot be spelled this way. The script `run` checks those.

macro_rules! released {
    ($($kind:ident [$($($segment:ident)::+),+] $names:tt)*) => { $($(released!(@$kind [$($segment)::+] $names);)+)* };
    (@items [$($path:tt)+] {$($name:ident)*}) => { use $($path)+::{$($name as _),*}; };
    (@all_variants [$($path:tt)+] {$($name:ident)*}) => {
        const _: fn(&$($path)+) = |value| {
            use $($path)+ as Enum;
            match *value { $(Enum::$name { .. } => {})* }
        };
    };
    (@variants [$($path:tt)+] {$($name:ident)*}) => {
        const _: fn(&$($path)+) = |value| {
            use $($path)+ as Enum;
            match *value { $(Enum::$name { .. } => {})* _ => {} }
        };
    };
    (@all_fields [$($path:tt)+] {$($name:tt)*}) => {
        const _: fn(&$($path)+) = |value| { let $($path)+ { $($name: _),* } = *value; };
    };
    (@fields [$type:ty] {$($name:tt)*}) => { const _: fn(&$type) = |value| { $(let _ = &value.$name;)* }; };
    (@members [$type:ty] {$($name:ident)*}) => { const _: fn() = || { $(let _ = <$type>::$name;)* }; };
    (@unchecked_variants $path:tt $names:tt) => {};
    (@unchecked_all_variants $path:tt $names:tt) => {};
    (@unchecked_fields $path:tt $names:tt) => {};
    (@unchecked_all_fields $path:tt $names:tt) => {};
    (@unchecked_members $path:tt $names:tt) => {};
}
