//! Priorities for systemd's journal, so that `journalctl -p warning` shows our warnings and errors.

use std::io::{self, Write};

use tracing::Level;

/// The prefix that the journal removes from a line, and takes as its priority (sd-daemon(3)).
pub fn prefix(level: Level) -> &'static str {
    match level {
        Level::ERROR => "<3>",
        Level::WARN => "<4>",
        Level::INFO => "<6>",
        _ => "<7>",
    }
}

/// Standard error of a command that runs as a service. A line gets the priority that its first word names, and an
/// indented line keeps that of the line before it.
pub struct JournalPriorityWriter<W> {
    stream: W,
    level: Option<Level>,
    is_within_line: bool,
}

impl<W> JournalPriorityWriter<W> {
    pub fn new(stream: W) -> Self {
        JournalPriorityWriter { stream, level: None, is_within_line: false }
    }
}

impl<W: Write> Write for JournalPriorityWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(piece) = bytes.split_inclusive(|byte| *byte == b'\n').next() else { return Ok(0) };
        if !self.is_within_line {
            self.level = match piece {
                _ if piece.starts_with(b"Error! ") => Some(Level::ERROR),
                _ if piece.starts_with(b"Warning: ") => Some(Level::WARN),
                [b' ' | b'\t', ..] => self.level,
                _ => None,
            };
            self.stream.write_all(self.level.map_or("", prefix).as_bytes())?;
        }
        self.stream.write_all(piece)?;
        self.is_within_line = !piece.ends_with(b"\n");
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_beginning_of_a_line_decides() {
        let mut err = JournalPriorityWriter::new(Vec::new());
        for piece in ["Warning: ", "Error! a\nplain\n  b\n", "Error! c:\n  d\n"] {
            err.write_all(piece.as_bytes()).unwrap();
        }
        assert_eq!(String::from_utf8(err.stream).unwrap(), "<4>Warning: Error! a\nplain\n  b\n<3>Error! c:\n<3>  d\n");
    }
}
