//! Keeps the texts of users from controlling a terminal, whichever command prints them.
//!
//! A stream that is a terminal gets a filter before the command runs. Pipes and files get every byte as it is.

use std::fmt::Write as _;
use std::io::{self, Write};

use quorate_agent::telemetry::escape::push_escaped;

use super::context::{CliContext, SharedWriter};

/// The commands whose colours pass the filter. They clean each text before they paint it.
const COLOURED: &[&str] = &["services health", "status"];

impl CliContext {
    /// Puts the filter before each stream that is a terminal.
    pub(super) fn guard_terminals(&mut self, command: &str) {
        self.colours &= COLOURED.contains(&command);
        if self.is_terminal {
            let stdout = std::mem::replace(&mut self.out, Box::new(io::sink()));
            self.out = Box::new(EscapingWriter { terminal: stdout, has_colours: self.colours, pending: Vec::new() });
        }
        if self.watched {
            let stderr = Box::new(self.err.clone());
            self.err = SharedWriter::new(EscapingWriter { terminal: stderr, has_colours: false, pending: Vec::new() });
        }
    }
}

/// Escapes all control characters but tabs and line breaks, and the bytes that are not UTF-8. JSON stays valid.
struct EscapingWriter {
    terminal: Box<dyn Write + Send>,
    has_colours: bool,
    /// The end of the last write, if the next one may complete it: a part of a character, or a carriage return.
    pending: Vec<u8>,
}

impl EscapingWriter {
    fn show(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut rendered = String::with_capacity(bytes.len());
        for chunk in bytes.utf8_chunks() {
            let text = chunk.valid();
            for (position, c) in text.char_indices() {
                let rest = &text[position..];
                match matches!(c, '\n' | '\t') || rest.starts_with("\r\n") || (self.has_colours && is_colour(rest)) {
                    true => rendered.push(c),
                    false => push_escaped(&mut rendered, c),
                }
            }
            for byte in chunk.invalid() {
                write!(rendered, "\\x{byte:02x}").expect("a String takes every text");
            }
        }
        self.terminal.write_all(rendered.as_bytes())
    }
}

/// Whether a text begins with a sequence that only chooses a style (SGR in ECMA-48).
fn is_colour(text: &str) -> bool {
    let is_parameter = |c: char| c.is_ascii_digit() || c == ';';
    text.strip_prefix("\x1b[").is_some_and(|rest| rest.trim_start_matches(is_parameter).starts_with('m'))
}

impl Write for EscapingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut all = std::mem::take(&mut self.pending);
        all.extend_from_slice(bytes);
        let unfinished = match all.last() {
            Some(b'\r') => 1,
            _ => all.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len()),
        };
        self.pending = all.split_off(all.len() - unfinished);
        self.show(&all).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.terminal.flush()
    }
}

impl Drop for EscapingWriter {
    fn drop(&mut self) {
        let pending = std::mem::take(&mut self.pending);
        // Nobody is left to hear of an error.
        let _ = self.show(&pending);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::tests::Page;

    fn rendered<'a>(has_colours: bool, writes: impl IntoIterator<Item = &'a [u8]>) -> String {
        let page = Page::default();
        let mut filter = EscapingWriter { terminal: Box::new(page.clone()), has_colours, pending: Vec::new() };
        writes.into_iter().for_each(|bytes| filter.write_all(bytes).unwrap());
        drop(filter);
        page.text()
    }

    #[test]
    fn only_text_passes_however_the_writes_cut_it() {
        let bytes = ["é上\t\r\n\x1b[31m\rx\u{9b}\u{202e}".as_bytes(), b"\x9b\xe4"].concat();
        for size in 1..=bytes.len() {
            assert_eq!(rendered(false, bytes.chunks(size)), "é上\t\r\n\\u001b[31m\\u000dx\\u009b\\u202e\\x9b\\xe4");
        }
    }

    #[test]
    fn colours_pass_but_no_other_sequence() {
        assert_eq!(rendered(true, [&b"\x1b[1;31ma\x1b[2K\x1b[0m"[..]]), "\x1b[1;31ma\\u001b[2K\x1b[0m");
    }
}
