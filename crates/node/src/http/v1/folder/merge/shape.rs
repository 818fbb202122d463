//! What the indentation and the punctuation of one line say about its place in a text. So no format needs a parser.

use encoding_rs::Encoding;

use super::setting::Setting;

/// A line encloses the deeper ones that follow it. The second number orders the lines of one indentation.
pub(super) type Depth = (usize, u8);

pub(super) struct Shape {
    indentation: usize,
    /// The line without the white space around it, and without the padding of UTF-16.
    text: Vec<u8>,
}

impl Shape {
    pub fn of(line: &[u8]) -> Shape {
        let line = Encoding::for_bom(line).map_or(line, |(_, length)| &line[length..]);
        let narrow = Vec::from_iter(line.iter().copied().filter(|byte| !is_padding(*byte)));
        Shape { indentation: narrow.len() - narrow.trim_ascii_start().len(), text: narrow.trim_ascii().to_vec() }
    }

    fn begins(&self, prefixes: &[&str]) -> bool {
        prefixes.iter().any(|prefix| self.text.starts_with(prefix.as_bytes()))
    }

    fn has_dash(&self) -> bool {
        self.text == b"-" || self.begins(&["- ", "-\t"])
    }

    /// A `[section]` encloses the settings of its own indentation, and a setting of YAML the dashes of its own.
    pub fn depth(&self) -> Depth {
        (self.indentation, if self.begins(&["["]) { 0 } else { 1 + u8::from(self.has_dash()) })
    }

    /// A blank line counts as one too.
    pub fn is_comment(&self) -> bool {
        self.text.is_empty() || self.begins(&["#", ";", "//", "/*"])
    }

    /// Whether it only ends a block or a document. The indentation shows that too.
    pub fn is_end(&self) -> bool {
        self.text == b"---" || self.begins(&["</"]) || self.text.iter().all(|byte| b"}]),;".contains(byte))
    }

    pub fn is_brace(&self) -> bool {
        self.text == b"{"
    }

    /// Whether a brace on the next line can open the block of this one.
    pub fn may_be_label(&self) -> bool {
        self.text.last().is_some_and(|byte| !b",[{}".contains(byte))
    }

    pub fn begins_document(&self) -> bool {
        self.indentation == 0 && (self.text == b"---" || self.begins(&["--- "]))
    }

    /// Whether it begins an entry of a list, even if that is the only one.
    pub fn begins_entry(&self, is_enclosed: bool) -> bool {
        let before_brace = self.text.strip_suffix(b"{").and_then(|rest| rest.trim_ascii_end().last());
        self.has_dash()
            || self.begins(&["[["])
            || (is_enclosed && (self.begins(&["{"]) || self.text == b"["))
            || matches!(before_brace, Some(b'[' | b','))
    }

    /// For TOML's `[[rule]]`, the beginning of the names of the sections that it encloses: `rule.`
    pub fn subsection_prefix(&self) -> Option<Vec<u8>> {
        self.begins(&["[["]).then(|| [self.setting().bare_name(), b".".as_slice()].concat())
    }

    pub fn is_subsection(&self, prefix: &[u8]) -> bool {
        self.begins(&["["]) && self.setting().bare_name().starts_with(prefix)
    }

    /// Whether it sets `name` or `id`, also after a dot or a keyword.
    pub fn is_identifier(&self) -> bool {
        let last = self.setting().bare_name().rsplit(|byte| b". ".contains(byte)).next().unwrap_or_default();
        last.eq_ignore_ascii_case(b"name") || last.eq_ignore_ascii_case(b"id")
    }

    pub fn setting(&self) -> Setting<'_> {
        Setting::parse(&self.text)
    }

    /// Whether it begins or ends a string that has several lines.
    pub fn has_odd_quotes(&self) -> bool {
        let count = |quote: &[u8]| self.text.windows(quote.len()).filter(|bytes| *bytes == quote).count();
        (count(b"\"") - count(b"\\\"") + count(b"'''")) % 2 == 1
    }

    pub fn continues(&self) -> bool {
        self.text.ends_with(b"\\")
    }
}

/// Whether a byte is the other half of an ASCII character in UTF-16, or a part of a byte order mark there.
fn is_padding(byte: u8) -> bool {
    matches!(byte, 0 | 0xfe | 0xff)
}
