//! Escapes the characters that control a terminal, so that the texts of users stay text in the log and on a screen.

use std::fmt::Write as _;

/// Whether it is a control character, or one that changes the direction of writing.
pub fn is_unsafe(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Appends a character. An unsafe one gets the form `\u001b`, which keeps its meaning in a string of JSON.
pub fn push_escaped(out: &mut String, c: char) {
    match is_unsafe(c) {
        true => write!(out, "\\u{:04x}", u32::from(c)).expect("a String takes every text"),
        false => out.push(c),
    }
}
