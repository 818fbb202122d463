//! Regular expressions with the syntax and the meaning that they have in Go, which Consul's users write, or in JSON Schema.
//!
//! Use [`Pattern`] for what stays in memory, and [`compile`] for one search that needs the groups.

pub mod metered;
mod program;

use regex::{Regex, RegexBuilder};

use crate::limits::MIB;
use crate::{limits, steps};

pub use program::Pattern;

/// Largest product of a regular expression's compiled size and its number of capture groups. A search stores the
/// position of each group for each state.
const PATTERN_GROUP_BYTES: usize = 8 * MIB;

/// What the parser's trees take for a byte of a pattern, and for a class that it fills from the tables of Unicode.
const SYNTAX_BYTES: usize = 512;
const UNICODE_CLASS_BYTES: usize = 96 * limits::KIB;
/// The work for filling such a class, and for ignoring case in a class, which visits up to a million characters.
const UNICODE_CLASS_STEPS: usize = 100;
const FOLDED_CLASS_STEPS: usize = 4_000;

/// Compiles a pattern.
///
/// # Errors
/// It is invalid, or takes more than [`limits::FILTER_PATTERN`].
pub fn compile(text: &str) -> Result<Regex, regex::Error> {
    let text = translate(text);
    check_syntax_memory(&text)?;
    metered::spend_on_parsing(&text)?;
    let groups = 1 + text.matches('(').count() - text.matches("(?:").count();
    let size = limits::FILTER_PATTERN.min(PATTERN_GROUP_BYTES / groups);
    RegexBuilder::new(&text).octal(true).size_limit(size).dfa_size_limit(size).build()
}

/// Checks the syntax of a pattern that another program runs.
pub(crate) fn check(text: &str) -> Result<(), String> {
    let text = translate(text);
    check_syntax_memory(&text).and_then(|()| metered::spend_on_parsing(&text)).map_err(|error| cause(&error))?;
    let parsed = regex_syntax::ParserBuilder::new().octal(true).build().parse(&text);
    parsed.map(drop).map_err(|error| cause(&regex::Error::Syntax(error.to_string())))
}

impl Pattern {
    /// Compiles a pattern of a filter.
    pub(crate) fn go(text: &str) -> Result<Pattern, regex::Error> {
        let text = translate(text);
        check_syntax_memory(&text)?;
        metered::spend_on_parsing(&text)?;
        Pattern::compile(&text, true, limits::FILTER_PATTERN).inspect(|it| _ = steps::spend(it.instructions()))
    }

    /// The most memory that [`Pattern::go`] takes, with its result.
    pub(crate) fn go_memory(text: &str) -> usize {
        syntax_memory(&translate(text)).min(limits::PATTERN_SYNTAX_BYTES) + limits::FILTER_PATTERN
    }

    /// Compiles a pattern of a JSON Schema. This takes at most [`limits::PATTERN_SYNTAX_BYTES`] beside its result.
    ///
    /// # Errors
    /// It is invalid, or [`Pattern::memory`] would exceed `limit`.
    pub fn ecma(text: &str, limit: usize) -> Result<Pattern, regex::Error> {
        if text.len() > limits::PATTERN_SYNTAX_BYTES / SYNTAX_BYTES {
            return Err(regex::Error::CompiledTooBig(limits::PATTERN_SYNTAX_BYTES));
        }
        Pattern::compile(&translate_ecma(text), false, limit)
    }

    /// The work of [`Pattern::ecma`] that is out of proportion to its text and its result, in the steps of a schema.
    pub fn ecma_steps(text: &str) -> usize {
        let count = |parts: &[&str]| parts.iter().map(|part| text.matches(*part).count()).sum::<usize>();
        let named = count(&[r"\p", r"\P"]);
        let is_wide =
            named > 0 || !text.is_ascii() || count(&[r"\x", r"\u", r"\U", r"\D", r"\S", r"\W", "[^", ":^"]) > 0;
        let folded =
            if is_wide && ignores_case(text) { named + count(&["[", "&&", "--", "~~", r"\D", r"\W"]) } else { 0 };
        folded.saturating_mul(FOLDED_CLASS_STEPS).saturating_add(named * UNICODE_CLASS_STEPS)
    }
}

/// The cause of an error in one line. The lines before it draw the pattern.
pub fn cause(error: &regex::Error) -> String {
    match error {
        regex::Error::CompiledTooBig(_) => "it would take too much memory".into(),
        error => error.to_string().lines().last().unwrap_or_default().replace("error: ", ""),
    }
}

/// An upper bound on the memory for parsing a translated pattern. The library's own limit counts only what comes after.
fn syntax_memory(text: &str) -> usize {
    let named = text.as_bytes().windows(2).filter(|pair| pair[0] == b'\\' && b"pPwWdD".contains(&pair[1])).count();
    // Ignoring case adds a range for each letter of a class. Few letters are ASCII.
    let is_ascii = text.is_ascii() && [r"\x", r"\u", r"\U", r"\7", "[^", ":^"].iter().all(|it| !text.contains(it));
    let folded = if ignores_case(text) { text.matches('[').count() } else { 0 };
    let folded_bytes = if is_ascii { UNICODE_CLASS_BYTES / 12 } else { UNICODE_CLASS_BYTES };
    (text.len() + 8) * SYNTAX_BYTES + named * UNICODE_CLASS_BYTES + folded * folded_bytes
}

/// Whether a pattern may have the flag `i`.
fn ignores_case(text: &str) -> bool {
    let sets_flag = |rest: &str| rest.chars().take_while(char::is_ascii_alphabetic).any(|flag| flag == 'i');
    text.split('?').skip(1).any(sets_flag)
}

fn check_syntax_memory(text: &str) -> Result<(), regex::Error> {
    let limit = limits::PATTERN_SYNTAX_BYTES;
    if syntax_memory(text) > limit { Err(regex::Error::CompiledTooBig(limit)) } else { Ok(()) }
}

/// A pattern of ECMA 262 for the `regex` crate. It has control escapes, and its digits and words are ASCII.
fn translate_ecma(text: &str) -> String {
    const SPACES: &str = " \t-\r\u{a0}\u{feff}\u{2003}\u{2029}]";
    let mut translated = String::new();
    let mut rest = text.chars().peekable();
    while let Some(first) = rest.next() {
        match rest.next_if(|_| first == '\\') {
            None => translated.push(first),
            Some(letter @ ('d' | 'D' | 'w' | 'W')) => translated.extend(escape(letter)),
            Some('s') => translated.extend(["[", SPACES]),
            Some('S') => translated.extend(["[^", SPACES]),
            Some('c') if let Some(letter) = rest.next_if(char::is_ascii_alphabetic) => {
                translated.push(char::from(letter as u8 % 32));
            }
            Some(other) => translated.extend([first, other]),
        }
    }
    translated
}

/// The same pattern for the `regex` crate, which reports what is invalid.
fn translate(mut rest: &str) -> String {
    let (mut translated, mut in_class) = (String::new(), false);
    // Whether the last member of a class can begin a range, and whether a range lacks its end.
    let (mut is_single, mut in_range) = (false, false);
    while let Some(first) = rest.chars().next() {
        let through = |end: &str| rest.find(end).map(|at| at + end.len());
        let mut length = first.len_utf8();
        let replacement: Option<String> = match (first, rest[length..].chars().next()) {
            ('\\', Some('Q')) => {
                length = through(r"\E").unwrap_or(rest.len());
                Some(regex::escape(rest[2..length].trim_end_matches(r"\E")))
            }
            ('\\', Some('p' | 'P' | 'x')) if rest[2..].starts_with('{') => {
                length = through("}").unwrap_or(rest.len());
                let negated = |(prefix, opposite)| Some(format!("{opposite}{}", rest[..length].strip_prefix(prefix)?));
                [(r"\p{^", r"\P{"), (r"\P{^", r"\p{")].into_iter().find_map(negated)
            }
            ('\\', Some('p' | 'P')) => {
                length = 2 + rest[2..].chars().next().map_or(0, char::len_utf8);
                None
            }
            ('\\', Some(letter)) => {
                length += letter.len_utf8();
                escape(letter).map(String::from)
            }
            ('[', next) if !in_class => {
                (in_class, length) = (true, 1 + usize::from(next == Some('^')));
                // A bracket at the beginning is a member.
                length += usize::from(rest[length..].starts_with(']'));
                None
            }
            ('[', Some(':')) if let Some(end) = through(":]") => {
                length = end;
                None
            }
            (']', _) => {
                in_class = false;
                None
            }
            // These would be operations on sets, or a range that begins with a set.
            ('[' | '&' | '~', _) if in_class => Some(format!(r"\{first}")),
            ('-', next) if in_class && (!is_single || next == Some(']')) => Some(r"\-".into()),
            ('{', _) if !in_class && !is_repetition(rest) => Some(r"\{".into()),
            _ => None,
        };
        let taken = &rest[..length];
        let is_dash = in_class && taken == "-" && replacement.is_none();
        is_single = in_class && !is_dash && !in_range && !is_set(taken, replacement.is_some());
        in_range = is_dash;
        translated += replacement.as_deref().unwrap_or(taken);
        rest = &rest[length..];
    }
    translated
}

/// What a backslash and this letter mean in Go, if the crate reads them otherwise. Go's classes are ASCII.
fn escape(letter: char) -> Option<&'static str> {
    Some(match letter {
        'w' => "[[:word:]]",
        'W' => "[[:^word:]]",
        'd' => "[[:digit:]]",
        'D' => "[[:^digit:]]",
        's' => r"[\t\n\f\r[:blank:]]",
        'S' => r"[^\t\n\f\r[:blank:]]",
        'b' => r"(?-u:\b)",
        'B' => r"(?-u:\B)",
        '<' => "<",
        '>' => ">",
        _ => return None,
    })
}

/// Whether a part of a class is no single character: a set, or the class's own beginning.
fn is_set(part: &str, is_replaced: bool) -> bool {
    match part.strip_prefix('\\') {
        Some(escape) => escape.starts_with(['w', 'W', 'd', 'D', 's', 'S', 'p', 'P']),
        None => part.starts_with("[:") || (matches!(part, "[" | "[^") && !is_replaced),
    }
}

/// Whether the text begins with `{3}`, `{3,}` or `{3,5}`.
fn is_repetition(text: &str) -> bool {
    let Some((bounds, _)) = text[1..].split_once('}') else { return false };
    let (min, max) = bounds.split_once(',').unwrap_or((bounds, ""));
    !min.is_empty() && min.bytes().chain(max.bytes()).all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn patterns_mean_what_they_mean_in_go() {
        for (pattern, matching, other) in [
            (r"^\w{6}$", "web_01", "wéb_01"),
            (r"^.{1,255}$", "é", ""),
            (r"^[\w-.]+$", "a-b.c", "a,b"),
            (r"^[^\d\s]\D\S$", "٣٣\u{a0}", "1aa"),
            (r"^\Qa.b[\E+\Q*", "a.b[[*", "axb[*"),
            (r"^\pL+\p{Greek}$", "éλ", "1λ"),
            (r"^a{$|^{x}b{,2}$", "{x}b{,2}", "xb"),
            (r"^[[a&&b~~]+$", "[&~", "c"),
            (r"^[]a][^]a]$", "]b", "a]"),
            (r"^[[:alpha:]-]+[+--]$", "a-,", "a."),
            (r"^[\pL-.]+[\p{L}-_]\p{^L}$", "é-.-1", "é,-1"),
            (r"^[--a][a-c-e]$", "A-", "Ad"),
            (r"\bweb\b", "éweb", "aweb"),
            (r"^\<\101\x{42}\>$", "<AB>", "AB"),
        ] {
            let compiled = compile(pattern).unwrap_or_else(|error| panic!("{pattern}: {error}"));
            assert!(compiled.is_match(matching) && !compiled.is_match(other), "{pattern}");
            let compiled = Pattern::go(pattern).unwrap();
            assert!(compiled.is_match(matching) && !compiled.is_match(other), "{pattern}");
        }
        for invalid in ["(", "[a", r"\", r"\p{L", r"(a)\8", "(.{1000}){1000}"] {
            assert!(compile(invalid).is_err() && Pattern::go(invalid).is_err(), "{invalid}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(40), ..Default::default() })]

        #[test]
        fn quoted_text_matches_itself(text in r"[\\\[\]{}():^&~é.pQw,1-]{0,12}") {
            let _ = translate(&text);
            let quoted = compile(&format!(r"^\Q{text}\E$")).unwrap();
            prop_assert!(quoted.is_match(&text));
        }
    }
}
