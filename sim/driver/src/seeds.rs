//! The file `planted/seeds.txt`: the seed at which the hunt for each planted bug begins.
//!
//! A slow machine might not reach a failing seed from the first one. Many changes of the product change which seeds fail,
//! so the hunt rewrites the file.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

const HEADER: &str = "# The seed at which the hunt for each bug begins. `cargo sim planted` rewrites this file.\n";

pub struct Seeds {
    file: PathBuf,
    by_bug: BTreeMap<String, u64>,
}

impl Seeds {
    /// # Errors
    /// If the file cannot be read, or has a malformed or repeated line.
    pub fn read(file: PathBuf) -> io::Result<Self> {
        let invalid = |why: String| io::Error::other(format!("{}: {why}", file.display()));
        let text = fs::read_to_string(&file).map_err(|error| invalid(error.to_string()))?;
        let mut by_bug = BTreeMap::new();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let Some((bug, Ok(seed))) = line.split_once(' ').map(|(bug, seed)| (bug, seed.parse())) else {
                return Err(invalid(format!("expected the name of a bug and a seed, found {line:?}")));
            };
            if by_bug.insert(bug.to_owned(), seed).is_some() {
                return Err(invalid(format!("{bug} has two lines")));
            }
        }
        Ok(Seeds { file, by_bug })
    }

    /// The hunt for a new bug begins at seed 1.
    pub fn first(&self, bug: &str) -> u64 {
        self.by_bug.get(bug).copied().unwrap_or(1)
    }

    /// # Errors
    /// Unless the file has a line for each of these bugs, and no other.
    pub fn check(&self, bugs: &[&str]) -> io::Result<()> {
        let missing = bugs.iter().filter(|bug| !self.by_bug.contains_key(**bug));
        let missing = missing.map(|bug| format!("\n{bug} has no line: run `cargo sim planted {bug}`"));
        let stale = self.by_bug.keys().filter(|bug| !bugs.contains(&bug.as_str()));
        let stale = stale.map(|bug| format!("\n{bug} is no bug for the simulator: remove its line"));
        let problems: String = missing.chain(stale).collect();
        if problems.is_empty() { Ok(()) } else { Err(io::Error::other(format!("{}:{problems}", self.file.display()))) }
    }

    /// Writes a new seed at once, because a hunt takes hours and may be interrupted.
    ///
    /// # Errors
    /// If the file cannot be read or written.
    pub fn record(&mut self, bug: &str, seed: u64) -> io::Result<()> {
        // Somebody may have edited the file since the hunt began.
        *self = Seeds::read(self.file.clone())?;
        if self.by_bug.insert(bug.to_owned(), seed) == Some(seed) {
            return Ok(());
        }
        let lines: String = self.by_bug.iter().map(|(bug, seed)| format!("{bug} {seed}\n")).collect();
        fs::write(&self.file, format!("{HEADER}{lines}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct TemporaryFile(PathBuf);

    impl TemporaryFile {
        fn new(test: &str) -> Self {
            TemporaryFile(std::env::temp_dir().join(format!("quorate-seeds-{}-{test}", std::process::id())))
        }

        fn with(&self, text: &str) -> io::Result<Seeds> {
            fs::write(&self.0, text)?;
            Seeds::read(self.0.clone())
        }
    }

    impl Drop for TemporaryFile {
        fn drop(&mut self) {
            let _ = fs::remove_file(&self.0);
        }
    }

    #[test]
    fn a_recorded_seed_changes_only_the_line_of_its_bug() {
        let file = TemporaryFile::new("record");
        let mut seeds = file.with("a 21\nc 5\n").unwrap();
        assert_eq!(["a", "b"].map(|bug| seeds.first(bug)), [21, 1]);
        file.with("a 21\nc 6\n").unwrap();
        seeds.record("b", 1).unwrap();
        seeds.record("a", 30).unwrap();
        assert_eq!(fs::read_to_string(&file.0).unwrap(), format!("{HEADER}a 30\nb 1\nc 6\n"));
    }

    #[test]
    fn a_missing_and_a_stale_line_are_named() {
        let seeds = TemporaryFile::new("check").with("a 1\nb 2\n").unwrap();
        seeds.check(&["a", "b"]).unwrap();
        assert!(seeds.check(&["a", "b", "c"]).unwrap_err().to_string().contains("\nc has no line"));
        assert!(seeds.check(&["a"]).unwrap_err().to_string().contains("\nb is no bug"));
    }

    #[test]
    fn a_malformed_or_repeated_line_is_refused() {
        let file = TemporaryFile::new("read");
        for (text, why) in [("a", "found \"a\""), ("a none", "found \"a none\""), ("a 1\na 2", "a has two lines")] {
            assert!(file.with(text).map(drop).unwrap_err().to_string().ends_with(why), "{text}");
        }
    }
}
