//! Parses one line as a name and a value, such as `port = 1`, `"port": 1,`, `export PORT=1` or `port 1`.

/// A line without the white space around it.
pub(super) struct Setting<'a> {
    /// With the punctuation before it, as in `- name`. Without `=` or `:`, it is the first word.
    pub name: &'a [u8],
    /// Without a comma at its end.
    pub value: &'a [u8],
    /// Whether `=` or `:` ends the name.
    is_assignment: bool,
    line: &'a [u8],
}

/// The number in a name such as `rules.0.allow`, `rule0.allow` or `allow0`.
pub(super) struct Numbering<'a> {
    /// What the names of one entry share.
    pub entry: &'a [u8],
    /// The name without the number, which the entries of one list share.
    pub field: Vec<u8>,
    /// Whether the number is a word of its own. That in `s3.bucket` is not.
    pub stands_alone: bool,
}

impl<'a> Setting<'a> {
    pub fn parse(line: &'a [u8]) -> Setting<'a> {
        let assignment = assignment(line);
        let (name, value) = assignment.unwrap_or_else(|| line.split_at(first_word_end(line)));
        let value = value.strip_suffix(b",").unwrap_or(value).trim_ascii();
        Setting { name, value, is_assignment: assignment.is_some(), line }
    }

    /// The name without the punctuation before it.
    pub fn bare_name(&self) -> &'a [u8] {
        &self.name[first_letter(self.name)..]
    }

    /// The last part of a name such as `db.port` or `DB_PORT`.
    pub fn last_word(&self) -> &'a [u8] {
        self.name.rsplit(|byte| !is_letter(*byte)).next().unwrap_or_default()
    }

    /// What the line defines, also after a keyword, as in `export DEBUG=1` or `SetEnv DEBUG 1`.
    pub fn variable(&self) -> &'a [u8] {
        if self.is_assignment {
            return self.name.strip_prefix(b"export ").unwrap_or(self.name);
        }
        &self.line[..self.name.len() + first_word_end(&self.line[self.name.len()..])]
    }

    pub fn numbering(&self) -> Option<Numbering<'a>> {
        let name = self.bare_name();
        let (before, rest) = name.split_at(name.iter().position(u8::is_ascii_digit)?);
        let (number, after) = rest.split_at(rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
        let touches_letter = [before.last(), after.first()].into_iter().flatten().any(|byte| is_letter(*byte));
        Some(Numbering {
            entry: if after.is_empty() { number } else { &name[..before.len() + number.len()] },
            field: [before, after].concat(),
            stands_alone: !before.is_empty() && !touches_letter,
        })
    }

    /// Whether the deeper lines after it are its value, as after YAML's `script: |`.
    pub fn begins_text(&self) -> bool {
        self.is_assignment && matches!(self.value.first(), Some(b'|' | b'>'))
    }

    /// Whether the line has all of its value, and is no prose.
    pub fn is_complete(&self) -> bool {
        let count = |bytes: &[u8]| self.value.iter().filter(|byte| bytes.contains(byte)).count();
        (self.is_assignment || count(b" \t") == 0) && count(b"([{") == count(b")]}") && !self.begins_text()
    }
}

/// The name and the value on the two sides of `=` or `:`.
fn assignment(line: &[u8]) -> Option<(&[u8], &[u8])> {
    let start = first_letter(line);
    let length = line[start..].iter().position(|byte| !is_in_word(*byte) && !b" \t[]\"'".contains(byte))?;
    let (words, rest) = line[start..].split_at(length);
    let value = match rest {
        [b'=', value @ ..] => value,
        // Not the colon of a URL or a port.
        [b':', value @ ..] if words.ends_with(b"\"") || value.first().is_none_or(u8::is_ascii_whitespace) => value,
        _ => return None,
    };
    let words = &words[..=words.iter().rposition(|byte| is_letter(*byte))?];
    // In `<rule id="a">` and `listen 80 backlog=5;`, the first word names the line, and the rest are its arguments.
    let is_markup = line[..start].iter().any(|byte| b"<[{(".contains(byte));
    let has_arguments = words.iter().any(u8::is_ascii_whitespace)
        && (line.ends_with(b";") || words.windows(2).any(|pair| pair[0] == b' ' && pair[1].is_ascii_digit()));
    (!is_markup && !has_arguments).then(|| (&line[..start + words.len()], value))
}

fn first_word_end(line: &[u8]) -> usize {
    let start = first_letter(line);
    start + line[start..].iter().take_while(|byte| is_in_word(**byte)).count()
}

fn first_letter(line: &[u8]) -> usize {
    line.iter().position(|byte| is_letter(*byte)).unwrap_or(line.len())
}

fn is_in_word(byte: u8) -> bool {
    is_letter(byte) || b"_-./".contains(&byte)
}

fn is_letter(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || !byte.is_ascii()
}
