//! The lines of the product that have changed since a commit, including what is not committed yet.

use std::collections::BTreeMap;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::process::Command;

use crate::workspace;

/// By the path of a file, with today's line numbers.
pub struct ChangedLines(BTreeMap<String, Vec<Range<usize>>>);

impl ChangedLines {
    /// # Errors
    /// If git does not know the commit.
    pub fn since(commit: &str) -> io::Result<Self> {
        let format = ["--unified=0", "--no-prefix", "--no-color", "--no-ext-diff", "--find-renames", "--relative"];
        let mut changes = ChangedLines::parse(&git(&[&["diff"], &format[..], &["--end-of-options", commit]].concat())?);
        for new in git(&["ls-files", "--others", "--exclude-standard"])?.lines() {
            changes.0.entry(new.into()).or_default().push(0..usize::MAX);
        }
        Ok(changes)
    }

    fn parse(diff: &str) -> Self {
        let (mut changes, mut path) = (BTreeMap::<String, Vec<_>>::new(), "");
        for line in diff.lines() {
            if let Some(next) = line.strip_prefix("+++ ") {
                path = next;
            } else if let Some(lines) = added(line) {
                changes.entry(path.into()).or_default().push(lines);
            }
        }
        ChangedLines(changes)
    }

    /// Whether one of these lines has changed.
    pub fn touch(&self, path: &str, lines: &RangeInclusive<usize>) -> bool {
        self.0.get(path).into_iter().flatten().any(|changed| lines.clone().any(|line| changed.contains(&line)))
    }
}

/// The new lines of a hunk with a header such as `@@ -3 +4,2 @@`.
fn added(header: &str) -> Option<Range<usize>> {
    let new = header.strip_prefix("@@ ")?.split(' ').nth(1)?;
    let (first, count) = new.split_once(',').unwrap_or((new, "1"));
    let first: usize = first.parse().ok()?;
    Some(first..first + count.parse::<usize>().ok()?)
}

fn git(arguments: &[&str]) -> io::Result<String> {
    let output =
        Command::new("git").current_dir(workspace::root()).args(arguments).args(["--", "crates", "src"]).output()?;
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(format!(
            "--since needs a commit of this repository. git says: {}",
            reason.trim()
        )));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_added_lines_have_changed() {
        let changes = ChangedLines::parse(
            "+++ a.rs\n@@ -1 +2 @@ f\n+x\n@@ -5,2 +4,0 @@\n@@ -8,0 +6,2 @@\n+++ b.rs\n@@ -9 +9 @@\n",
        );
        assert_eq!(Vec::from_iter((1..10).filter(|line| changes.touch("a.rs", &(*line..=*line)))), [2, 6, 7]);
        assert!(changes.touch("b.rs", &(8..=10)) && !changes.touch("c.rs", &(8..=10)));
    }
}
