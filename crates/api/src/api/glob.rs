//! Patterns of file names. Stored rules have them, and the state evaluates them, so their meaning is a format, and cannot
//! follow the releases of a library.

/// Whether a pattern matches a relative path, or a directory on that path. It takes `pattern × path` steps.
///
/// `*` stands for any bytes but `/`, and `**` for any bytes. `**/` can also be empty. A pattern without a `/` before its
/// end matches at any depth. One that ends with `/` matches only directories.
pub fn matches(pattern: &str, path: &[u8]) -> bool {
    let name = pattern.trim_end_matches('/');
    let is_anchored = name.contains('/');
    let begins_name = |at: usize| at > 0 && path[at - 1] == b'/';
    // Where in the path the consumed part of the pattern can end.
    let mut ends = Vec::from_iter((0..=path.len()).map(|at| at == 0 || (!is_anchored && begins_name(at))));
    let mut rest = name.trim_start_matches('/').as_bytes();
    while let Some(first) = ends.iter().position(|end| *end) {
        let later = first + 1..=path.len();
        rest = match rest {
            [] => break,
            [b'*', b'*', b'/', more @ ..] => {
                later.for_each(|at| ends[at] |= begins_name(at));
                more
            }
            [b'*', b'*', more @ ..] => {
                ends[first..].fill(true);
                more
            }
            [b'*', more @ ..] => {
                later.for_each(|at| ends[at] |= ends[at - 1] && !begins_name(at));
                more
            }
            [byte, more @ ..] => {
                later.rev().for_each(|at| ends[at] = ends[at - 1] && path[at - 1] == *byte);
                ends[first] = false;
                more
            }
        };
    }
    (ends[path.len()] && name == pattern) || ends.iter().zip(path).any(|(end, byte)| *end && *byte == b'/')
}

#[cfg(test)]
mod tests {
    #[test]
    fn patterns_match_as_in_gitignore() {
        let paths = ["a.csv", "a.csv.bak", "db", "db/a.csv", "db/eu/a.csv", "eu/db/b"];
        for (pattern, expected) in [
            ("*.csv", &["a.csv", "db/a.csv", "db/eu/a.csv"][..]),
            ("/a.csv", &["a.csv"]),
            ("db", &["db", "db/a.csv", "db/eu/a.csv", "eu/db/b"]),
            ("db/", &["db/a.csv", "db/eu/a.csv", "eu/db/b"]),
            ("db/*.csv", &["db/a.csv"]),
            ("db/**/a.csv", &["db/a.csv", "db/eu/a.csv"]),
            ("eu/**", &["eu/db/b"]),
            ("csv", &[]),
        ] {
            let matched = Vec::from_iter(paths.into_iter().filter(|path| super::matches(pattern, path.as_bytes())));
            assert_eq!(matched, expected, "{pattern}");
        }
    }
}
