//! Sources with many patches at once.
//!
//! Every hunk is looked for in the sources as they are without any patch, by its lines and not by their numbers. So
//! patches do not disturb each other, and a change elsewhere in the file disturbs none. A hunk must fit in exactly one
//! place, where `git apply` would take the nearest. Two patches may add lines in the same place, but not change the same
//! line.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The files below a directory. Nothing there is changed.
pub struct SourceTree {
    pub root: PathBuf,
    patched: BTreeMap<PathBuf, File>,
}

/// A file, and what patches make of it.
struct File {
    lines: Vec<String>,
    /// New text before the line with this number.
    added: BTreeMap<usize, String>,
    /// New text instead of the line with this number.
    changed: BTreeMap<usize, String>,
}

impl SourceTree {
    pub fn new(root: PathBuf) -> Self {
        SourceTree { root, patched: BTreeMap::new() }
    }

    /// Applies a patch as `git diff` writes it. It may change files, but not make or remove them.
    ///
    /// # Errors
    /// The reason why it does not apply. Then a part of it may be applied.
    pub fn apply(&mut self, patch: &str) -> Result<(), String> {
        for part in patch.split("\ndiff --git ").skip(1) {
            let mut hunks = part.split("\n@@ ");
            let path = hunks.next().and_then(|head| head.lines().find_map(|line| line.strip_prefix("+++ b/")));
            let path = path.ok_or("it names no file")?;
            let file = self.file(path).map_err(|error| format!("{path}: {error}"))?;
            hunks.try_for_each(|hunk| file.apply(hunk)).map_err(|reason| format!("{path}: {reason}"))?;
        }
        Ok(())
    }

    /// Gives a file another text.
    pub fn replace(&mut self, path: &str, text: &str) {
        self.patched.insert(self.root.join(path), File::new(text));
    }

    /// Adds lines at the end of a file.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn append(&mut self, path: &str, text: &str) -> io::Result<()> {
        let file = self.file(path)?;
        file.added.entry(file.lines.len()).or_default().push_str(text);
        Ok(())
    }

    /// The content of a file, with all patches.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.patched.get(path).map_or_else(|| fs::read(path), |file| Ok(file.text().into_bytes()))
    }

    fn file(&mut self, path: &str) -> io::Result<&mut File> {
        Ok(match self.patched.entry(self.root.join(path)) {
            Entry::Occupied(file) => file.into_mut(),
            Entry::Vacant(entry) => {
                let text = fs::read_to_string(entry.key())?;
                entry.insert(File::new(&text))
            }
        })
    }
}

impl File {
    fn new(text: &str) -> Self {
        File { lines: text.lines().map(str::to_owned).collect(), added: BTreeMap::new(), changed: BTreeMap::new() }
    }

    fn apply(&mut self, hunk: &str) -> Result<(), String> {
        // The first line has the numbers. Some editors cut off the space of an empty line.
        let hunk: Vec<(&str, &str)> = hunk.lines().skip(1).map(|line| line.split_at(line.len().min(1))).collect();
        let old: Vec<&str> = hunk.iter().filter(|(sign, _)| *sign != "+").map(|(_, text)| *text).collect();
        let fits = |at: &usize| self.lines[*at..].iter().take(old.len()).eq(&old);
        let positions: Vec<usize> = (0..self.lines.len()).filter(fits).collect();
        let [mut at] = positions[..] else {
            return Err(format!("{} places have these lines, not one:\n{}", positions.len(), old.join("\n")));
        };
        let mut instead = None;
        for (sign, text) in hunk {
            if sign == "+" {
                let new = match instead {
                    Some(old) => self.changed.entry(old).or_default(),
                    None => self.added.entry(at).or_default(),
                };
                *new += &format!("{text}\n");
                continue;
            }
            instead = (sign == "-").then_some(at);
            if instead.is_some() && self.changed.insert(at, String::new()).is_some() {
                return Err(format!("another patch changes this line, too; add lines instead:\n{text}"));
            }
            at += 1;
        }
        Ok(())
    }

    fn text(&self) -> String {
        let line = |at| self.changed.get(&at).cloned().or_else(|| Some(format!("{}\n", self.lines.get(at)?)));
        (0..=self.lines.len()).flat_map(|at| [self.added.get(&at).cloned(), line(at)]).flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `hunks` of a file whose lines are the letters of `text`.
    fn patched(text: &str, hunks: &[&str]) -> Result<String, String> {
        let spread = |text: &str, with: &str| {
            text.split("").filter(|part| !part.is_empty()).fold(String::new(), |all, part| all + part + with)
        };
        let mut file = File::new(&spread(text, "\n"));
        hunks.iter().try_for_each(|hunk| file.apply(&format!("-1 +1 @@\n{}", hunk.replace(',', "\n"))))?;
        Ok(file.text().replace('\n', ""))
    }

    #[test]
    fn patches_do_not_disturb_each_other() {
        let hunks = [" a,+1, b", " a,+2, b", " a,-b,+3,+4, c", " b,+5, c", "-c", " d,+6"];
        assert_eq!(patched("abcd", &hunks).unwrap(), "a12345d6");
        let backwards: Vec<&str> = hunks.iter().rev().copied().collect();
        assert_eq!(patched("abcd", &backwards).unwrap(), "a21345d6");
    }

    #[test]
    fn a_hunk_fits_in_one_place_or_not_at_all() {
        assert_eq!(patched("abcabd", &[" a, b,+1, d"]).unwrap(), "abcab1d");
        for (hunk, reason) in
            [(" a,+1, b", "2 places"), (" b,+1, a", "0 places"), (" d,+1, a", "0 places"), ("+1", "6 places")]
        {
            assert!(patched("abcabd", &[hunk]).unwrap_err().starts_with(reason), "{hunk}");
        }
    }

    #[test]
    fn two_patches_cannot_change_one_line() {
        assert!(patched("abc", &["-b,+1", " a,-b"]).unwrap_err().starts_with("another patch"));
    }
}
