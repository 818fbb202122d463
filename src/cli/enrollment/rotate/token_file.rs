//! A user's file with the administrator's token: a file of variables, such as `admin.env`, or one with only the token.
//!
//! The file is changed in place, so it keeps its links, its owner and its permissions. A token's successor has the same length,
//! so no other byte changes.

use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use quorate_storage::storage::small;
use uuid::Uuid;

use crate::limits;
use crate::world::{FileType, OpenMode, World};

const VARIABLE: &str = "CONSUL_HTTP_TOKEN=";
const BYTE_ORDER_MARK: char = '\u{feff}';

pub(super) struct TokenFile {
    /// As the user has named it.
    pub path: PathBuf,
    /// `None` if the file does not exist yet.
    text: Option<String>,
}

impl TokenFile {
    /// Fails unless the file is missing, or is a text that this user may change.
    pub async fn open(world: &World, path: &Path) -> anyhow::Result<TokenFile> {
        let (disk, name) = (&world.disk, path.display());
        let real = match disk.canonicalize(path).await {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                ensure!(disk.file_type(path).await.is_err(), "{name} is a link to no file: create that file first");
                return Ok(TokenFile { path: path.into(), text: None });
            }
            real => real.with_context(|| format!("cannot read {name}"))?,
        };
        let is_regular = disk.file_type(&real).await.is_ok_and(|file_type| file_type == FileType::File);
        ensure!(is_regular, "{name} is no regular file, so it cannot keep a token");
        disk.open(path, OpenMode::Write).await.with_context(|| format!("cannot write {name}"))?;
        let bytes = disk.read_all(path, limits::MIB).await.with_context(|| format!("cannot read {name}"))?;
        let text = String::from_utf8(bytes).with_context(|| format!("{name} is no text in UTF-8: save it as UTF-8"))?;
        Ok(TokenFile { path: path.into(), text: Some(text) })
    }

    /// The tokens that [`TokenFile::store`] overwrites.
    pub fn tokens(&self) -> Vec<&str> {
        let text = self.text.as_deref().unwrap_or_default();
        token_ranges(text).into_iter().map(|range| &text[range]).filter(|token| !token.is_empty()).collect()
    }

    /// Returns when the token is on the disk, and a program that opens the file gets it.
    pub async fn store(&self, world: &World, secret: &str) -> anyhow::Result<()> {
        let mut bytes = with_token(self.text.as_deref().unwrap_or_default(), secret).into_bytes();
        match &self.text {
            None => small::replace(world, &self.path, |_| bytes.clone()).await?,
            Some(text) => {
                let present = world.disk.read_all(&self.path, limits::MIB).await?;
                ensure!(present == text.as_bytes(), "another program has just changed it");
                // A longer token leaves a rest, which becomes empty lines.
                bytes.resize(bytes.len().max(text.len()), b'\n');
                let file = world.disk.open(&self.path, OpenMode::Write).await?;
                file.write_and_sync(0, bytes.clone()).await?;
            }
        }
        ensure!(world.disk.read_all(&self.path, limits::MIB).await? == bytes, "another program has just changed it");
        Ok(())
    }
}

/// Where a text has tokens, without their quotes.
fn token_ranges(text: &str) -> Vec<Range<usize>> {
    let is_blank = |char: char| char.is_whitespace() || char == BYTE_ORDER_MARK;
    if text.trim_matches(is_blank).parse::<Uuid>().is_ok() {
        let whole = text.len() - text.trim_start_matches(is_blank).len()..text.trim_end_matches(is_blank).len();
        return vec![whole];
    }
    let (mut ranges, mut line_end) = (Vec::new(), 0);
    for line in text.split_inclusive('\n') {
        line_end += line.len();
        let assignment = line.trim_start_matches(is_blank);
        let assignment = assignment.strip_prefix("export").map_or(assignment, str::trim_start);
        let Some(value) = assignment.strip_prefix(VARIABLE) else { continue };
        let value = value.strip_prefix(['\'', '"']).unwrap_or(value);
        let length = value.find(|char: char| char.is_whitespace() || "'\";".contains(char)).unwrap_or(value.len());
        ranges.push(line_end - value.len()..line_end - value.len() + length);
    }
    ranges
}

/// Changes only the tokens. A text without one gets a line in the form of its others, because systemd takes no `export`.
pub(super) fn with_token(text: &str, secret: &str) -> String {
    let (ranges, mut changed) = (token_ranges(text), text.to_owned());
    if ranges.is_empty() {
        let is_for_shell = !text.contains('=') || text.lines().any(|line| line.trim_start().starts_with("export "));
        let line = if is_for_shell { format!("export {VARIABLE}'{secret}'") } else { format!("{VARIABLE}{secret}") };
        let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
        let before = if text.is_empty() || text.ends_with('\n') { "" } else { newline };
        return format!("{text}{before}{line}{newline}");
    }
    for range in ranges.into_iter().rev() {
        changed.replace_range(range, secret);
    }
    changed
}
