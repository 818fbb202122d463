//! Which keys can be files. A name is a key without the prefix of its folder.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;

use crate::world::real::is_file_name;

/// The beginning of the names that `kv sync` uses itself, at the top of its directory.
pub const RESERVED: &str = "..";

/// Refuses names that would leave the directory, and names that cannot exist together.
pub fn check<'a>(prefix: &str, names: impl IntoIterator<Item = &'a String>) -> anyhow::Result<()> {
    let names: BTreeSet<&str> = names.into_iter().map(String::as_str).collect();
    for name in &names {
        let reason = if let Some(part) = name.split('/').find(|part| !is_file_name(part)) {
            format!("{part:?} is not the name of a file")
        } else if name.starts_with(RESERVED) {
            format!("names that begin with {RESERVED:?} belong to kv sync")
        } else if let Some(parent) = parents(name).find(|parent| names.contains(parent)) {
            format!("its directory is the key {:?}", format!("{prefix}{parent}"))
        } else {
            continue;
        };
        bail!("the key {:?} cannot be a file, because {reason}: rename or delete it", format!("{prefix}{name}"));
    }
    Ok(())
}

/// Whether a file with this name cannot exist beside these.
pub fn collides<T>(name: &str, files: &BTreeMap<String, T>) -> bool {
    let below = format!("{name}/");
    files.contains_key(name)
        || parents(name).any(|parent| files.contains_key(parent))
        || files.range(below.clone()..).next().is_some_and(|(other, _)| other.starts_with(&below))
}

/// `a` and `a/b` for `a/b/c`.
pub fn parents(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices('/').map(|(at, _)| &name[..at])
}

/// `a` for `a/b/c`.
pub fn top(name: &str) -> &str {
    parents(name).next().unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_inside_the_directory() {
        let check = |names: &[&str]| check("app/", &Vec::from_iter(names.iter().map(ToString::to_string)));
        check(&["a", "a.b", "b/a", "b/..c", ".env", "ü x"]).unwrap();
        for name in ["", "..", "../a", "a/../../b", "/a", "a//b", "a/", "./a", "a/.", "a\0", "..data", "..data/a"] {
            assert!(check(&[name]).is_err(), "{name:?}");
        }
        let error = check(&["a", "a.b", "a/b/c"]).unwrap_err().to_string();
        assert!(error.contains(r#""app/a/b/c" cannot be a file, because its directory is the key "app/a""#), "{error}");
    }

    #[test]
    fn a_file_collides_with_its_name_its_parents_and_what_is_below_it() {
        let files = BTreeMap::from(["a.b", "a/b", "c"].map(|name| (name.to_owned(), ())));
        let collisions = ["a", "a/b", "a/b/c", "c/d", "a/c", "a.", "d"].map(|name| collides(name, &files));
        assert_eq!(collisions, [true, true, true, true, false, false, false]);
    }
}
